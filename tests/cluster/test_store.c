/* test_store.c: a node whose store fails while somebody looks at it: nobody is answered
 * with what such a store seems to hold (nothing), and the node ends with a sentence and
 * exit code 1. */
#include "tests/lib/cases.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

static char shared_file[64] = "/tmp/holdfast-fail-XXXXXX";
static volatile unsigned *left; /* failing_store.c */

static int group_setup(void **state)
{
    const struct cluster_options options = {.nodes = 1, .program = "holdfastd_failing"};
    int fd = mkstemp(shared_file);

    assert_true(fd >= 0);
    assert_int_equal(ftruncate(fd, sizeof *left), 0);
    left = mmap(NULL, sizeof *left, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_true(left != MAP_FAILED);
    close(fd);
    setenv("HOLDFAST_FAIL", shared_file, 1);
    *state = cluster_start(&options);
    return 0;
}

static int group_teardown(void **state)
{
    cluster_stop(*state);
    unlink(shared_file);
    return 0;
}

/* Something to be found, so that "nothing" is not true. */
static void fill(struct cluster *c)
{
    static const uint8_t hash[32] = {1};
    struct op_request user = {.op = OP_USER_SET};
    struct op_request token = {.op = OP_TOKEN_CREATE};
    struct answer a = {.bytes = NULL};
    struct caller k;

    cluster_caller(c, &k, "filler");
    assert_status(queue_create(&k, "q", ""), HF_OK);
    assert_status(queue_text(&k, "q", "x").status, HF_OK);
    assert_status(queue_later(&k, "q", "y", 3600000).status, HF_OK);
    user.user_set.user = slice_text("ann");
    assert_status(caller_call(&k, &user, true, &a), HF_OK);
    token.token_create = (struct op_token_create){.user = slice_text("ann"),
                                                  .name = slice_text("t"),
                                                  .hash = slice_of(hash, sizeof hash)};
    assert_status(caller_call(&k, &token, true, &a), HF_OK);
    answer_done(&a);
    caller_done(&k);
}

/* A digest brings all records from memory into LMDB, so that a question has to call it. */
static void fail_next_call(struct cluster *c)
{
    cluster_agree_running(c, PATIENCE_MS);
    *left = 1;
}

static void ended_with_a_sentence(struct cluster *c)
{
    assert_int_equal(node_reap(c, 1, PATIENCE_MS), 1);
    assert_true(
        node_log_contains(c, 1, "holdfast: the state cannot be read or written") ||
        node_log_contains(c, 1, "holdfast: the state machine has failed"));
    *left = 0;
    node_start(c, 1);
    assert_int_equal(cluster_leader(c, PATIENCE_MS), 1);
}

static void no_question_is_answered_by_a_failed_store(void **state)
{
    static struct slice queue = {(const uint8_t *)"q", 1};
    struct op_request questions[] = {
        {.op = OP_STATS, .stats = {.limit = 10}},
        {.op = OP_QUEUE_LIST, .queue_list = {.limit = 10}},
        {.op = OP_PEEK, .peek = {.queue = queue, .state = MESSAGE_READY, .limit = 10}},
        {.op = OP_GET,
         .get = {.queue = queue, .has_id = true, .id = {0, 1}, .limit = 1}},
        {.op = OP_SCHEDULE_COUNT,
         .schedule_count = {.queue = queue, .bucket_ms = 60000}},
        {.op = OP_USER_LIST, .user_list = {.limit = 10}},
        {.op = OP_AUTH_TOKEN,
         .auth_token = {slice_text("0123456789abcdef0123456789abcdef")}},
        {.op = OP_RECEIVE,
         .receive = {.queues = &queue,
                     .queue_count = 1,
                     .max = 1,
                     .filter = slice_text("tag")}},
    };
    struct cluster *c = *state;

    fill(c);
    for (size_t i = 0; i < sizeof questions / sizeof *questions; i++) {
        struct wire *w = wire_open(c->node[1].client_port, "asker");
        struct answer a = {.bytes = NULL};
        int rc;

        assert_non_null(w);
        fail_next_call(c);
        rc = wire_call(w, &questions[i], PATIENCE_MS, &a);
        if (rc != HF_E_CLOSED) {
            fail_msg("%s: the failed store's answer is %s", op_name(questions[i].op),
                     status_name(rc));
        }
        ended_with_a_sentence(c);
        answer_done(&a);
        wire_close(w);
    }
    cluster_agree(c);
}

static void metrics_are_not_made_of_a_failed_store(void **state)
{
    struct cluster *c = *state;
    char body[256];

    fail_next_call(c);
    assert_int_equal(probe_http(c->node[1].http_port, "/metrics", body, sizeof body),
                     0);
    ended_with_a_sentence(c);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(no_question_is_answered_by_a_failed_store),
        cluster_unit_test(metrics_are_not_made_of_a_failed_store),
    };

    return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
