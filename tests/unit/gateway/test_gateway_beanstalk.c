/* test_gateway_beanstalk.c: beanstalkd commands over a fake cluster whose requests fail one
 * by one. This file takes the place of connection.c. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "tests/lib/fake_cluster.h"
#include "tests/lib/test.h"

#define JOB 7u

static struct {
    unsigned requests, failing; /* the request of this number fails; 0: none */
    int failure;
    unsigned released;
    const char *left_after_first_page; /* a wanted tube; then the list has two pages */
    char answer[1024];
    char data[1024];
    struct statistics statistics;
    struct wanted wanted;
} t;

/* The queue "jobs" holds a message of another protocol, and has a lease of 900 s. */
static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    struct op_message job = {.id.low = JOB,
                             .queue = slice_text("jobs"),
                             .receipt = slice_text("receipt"),
                             .body = slice_text("body"),
                             .state = MESSAGE_SCHEDULED};
    struct op_queue_info queue = {
        .name = job.queue,
        .scheduled = 1,
        .attributes = slice_of("\x81\xa5lease\xce\x00\x0d\xbb\xa0", 12)};
    struct op_settle_result settled = {0};
    struct op_send_result sent = {.id = job.id};
    struct op_reply reply = {.op = request->op};

    if (++t.requests == t.failing) {
        done(ctx, &(struct op_error){.status = t.failure}, NULL);
        return;
    }
    if (request->op == OP_GET && !slice_equal(request->get.queue, job.queue)) {
        done(ctx, &(struct op_error){.status = HF_E_MESSAGE_NOT_FOUND}, NULL);
        return;
    }
    if (request->op == OP_QUEUE_LIST && t.left_after_first_page != NULL) {
        if (t.requests == 1) {
            reply.queue_list.queues = &queue;
            reply.queue_list.count = 1;
            reply.queue_list.more = true;
        } else {
            beanstalk_wanted_remove(&t.wanted, t.left_after_first_page);
            t.left_after_first_page = NULL;
        }
    } else if (request->op == OP_GET || request->op == OP_PEEK ||
               request->op == OP_RECEIVE) {
        reply.receive = (struct op_receive_reply){.messages = &job, .count = 1};
    } else if (request->op == OP_QUEUE_SHOW || request->op == OP_QUEUE_LIST) {
        reply.queue_list.queues = &queue;
        reply.queue_list.count = request->op == OP_QUEUE_SHOW ||
                                 !request->queue_list.has_id ||
                                 request->queue_list.id.low == JOB;
    } else if (request->op == OP_SETTLE) {
        t.released += request->settle.kind == SETTLE_RELEASE;
        reply.settle.results = &settled;
        reply.settle.count = 1;
    } else if (request->op == OP_SEND) {
        assert_non_null(request->send.queue.data);
        assert_true(slice_equal(request->send.entries[0].body, job.body));
        reply.send.results = &sent;
        reply.send.count = 1;
    } else if (request->op == OP_MODIFY) {
        reply.modify.receipt = job.receipt;
    }
    done(ctx, NULL, &reply);
}

/* ---- what connection.c provides ---- */

void beanstalk_answer(struct connection *c, const char *format, ...)
{
    va_list args;

    call_close(&c->call);
    va_start(args, format);
    (void)vsnprintf(t.answer, sizeof t.answer, format, args);
    va_end(args);
}

void beanstalk_answer_data(struct connection *c, struct slice data, const char *format,
                           ...)
{
    (void)snprintf(t.data, sizeof t.data, "%.*s", (int)data.len,
                   (const char *)data.data);
    beanstalk_answer(c, "%s", format);
}

void beanstalk_answer_error(void *ctx, const struct op_error *error)
{
    (void)error;
    beanstalk_answer(ctx, "error");
}

struct statistics *beanstalk_statistics_of(const struct connection *c)
{
    (void)c;
    return &t.statistics;
}

struct wanted *beanstalk_wanted_of(const struct connection *c)
{
    (void)c;
    return &t.wanted;
}

bool beanstalk_is_stopping(const struct connection *c)
{
    (void)c;
    return false;
}

bool beanstalk_is_draining(const struct connection *c)
{
    return beanstalk_is_stopping(c);
}

void beanstalk_each_connection(const struct connection *c,
                               void (*visit)(void *ctx, const struct connection *other),
                               void *ctx)
{
    visit(ctx, c);
}

/* ---- tests ---- */

/* Run one command on a new connection that watches two tubes. */
static const char *run(const char *line, unsigned failing, int failure)
{
    static const bool no = false;
    char watched[2][TUBE_MAX + 1] = {"default", "other"};
    struct connection c = {
        .used = "default", .watched = watched, .watched_count = 2, .last_ttr_ms = 1000};
    const struct command *command;
    const char *refusal;

    c.call = (struct call){.refuse = beanstalk_answer_error,
                           .arena = &c.arena,
                           .cluster = &fake_client,
                           .gone = &no,
                           .stopping = &no};
    arena_init(&c.arena, 1u << 20);
    t.requests = t.released = 0;
    t.failing = failing;
    t.failure = failure;
    command = beanstalk_command_read(slice_text(line), &c.words, &refusal);
    assert_non_null(command);
    c.words.body = slice_text("body");
    command->run(&c);
    assert_true(c.call.ended);
    if (c.held_count > 0) {
        assert_int_equal(c.held[0].ttr_ms, 900000);
    }
    free(c.held);
    arena_done(&c.arena);
    return t.answer;
}

static void any_request_that_fails_fails_its_command(void **state)
{
    static const char *const lines[] = {
        "put 1 0 60 4", "reserve",    "reserve-job 7", "delete 7",   "peek 7",
        "kick 5",       "kick-job 7", "stats-job 7",   "list-tubes", "stats"};

    (void)state;
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        unsigned requests;

        assert_string_not_equal(run(lines[i], 0, HF_OK), "error");
        assert_string_not_equal(t.answer, "NOT_FOUND");
        requests = t.requests;
        for (unsigned n = 1; n <= requests; n++) {
            if (strcmp(run(lines[i], n, HF_E_TIMEOUT), "error") != 0) {
                fail_msg("%s: %s, although request %u failed", lines[i], t.answer, n);
            }
        }
    }
    assert_string_equal(run("kick 5", 0, HF_OK), "KICKED 1");
    assert_string_equal(run("peek 7", 1, HF_E_AUTH_FAILED), "error");
}

/* Two peeks, the receive, the queue's lease, the extension. */
static void a_job_that_the_client_does_not_get_is_released(void **state)
{
    (void)state;
    for (unsigned n = 4; n <= 5; n++) {
        assert_string_equal(run("reserve", n, HF_E_TIMEOUT), "error");
        assert_int_equal(t.released, 1);
    }
}

static void an_unknown_job_costs_one_request_beyond_the_own_tubes(void **state)
{
    (void)state;
    assert_string_equal(run("delete 8", 0, HF_OK), "NOT_FOUND");
    assert_int_equal(t.requests, 3);
}

/* By the cluster's clock, the queue "jobs" was created in 1970. */
static void a_tube_keeps_its_place_when_it_gets_a_queue(void **state)
{
    (void)state;
    assert_true(beanstalk_wanted_add(&t.wanted, "first"));
    assert_true(beanstalk_wanted_add(&t.wanted, "jobs"));
    run("list-tubes", 0, HF_OK);
    assert_string_equal(t.data, "---\n- default\n- jobs\n- first\n");
    assert_string_equal(run("pause-tube jobs 0", 1, HF_E_QUEUE_NOT_FOUND), "PAUSED");
    run("list-tubes", 0, HF_OK);
    assert_string_equal(t.data, "---\n- default\n- first\n- jobs\n");
    beanstalk_wanted_remove(&t.wanted, "first");
    beanstalk_wanted_remove(&t.wanted, "jobs");
}

static void a_tube_with_jobs_is_listed_if_its_last_user_leaves_meanwhile(void **state)
{
    (void)state;
    assert_true(beanstalk_wanted_add(&t.wanted, "jobs"));
    beanstalk_wanted_lacks_queue(&t.wanted, "jobs");
    t.left_after_first_page = "jobs";
    run("list-tubes", 0, HF_OK);
    assert_string_equal(t.data, "---\n- default\n- jobs\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_request_that_fails_fails_its_command),
        cmocka_unit_test(a_job_that_the_client_does_not_get_is_released),
        cmocka_unit_test(an_unknown_job_costs_one_request_beyond_the_own_tubes),
        cmocka_unit_test(a_tube_keeps_its_place_when_it_gets_a_queue),
        cmocka_unit_test(a_tube_with_jobs_is_listed_if_its_last_user_leaves_meanwhile),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
