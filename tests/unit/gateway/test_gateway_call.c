/* test_gateway_call.c: a call ends exactly once, whatever the cluster answers and however
 * little memory is left; messages of a client that left are released. */
#include "broker/gateway/call/release.h"
#include "tests/lib/fake_cluster.h"
#include "tests/lib/test.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define ARENA_BYTES 4096u

static struct {
    struct call call;
    struct arena arena;
    bool gone, stopping;
    unsigned refusals, replies, releases;
    int status;     /* of the last refusal or release */
    bool has_reply; /* the last reply was not NULL */
    struct {
        const struct op_request *request;
        call_done_fn done;
        void *ctx;
    } sent[8];
    unsigned sent_count;
} t;

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    assert_true(t.sent_count < 8);
    t.sent[t.sent_count].request = request;
    t.sent[t.sent_count].done = done;
    t.sent[t.sent_count++].ctx = ctx;
}

static void reply_to(unsigned i, struct op_reply reply)
{
    assert_true(i < t.sent_count);
    reply.op = t.sent[i].request->op;
    t.sent[i].done(t.sent[i].ctx, NULL, &reply);
}

static void reject(unsigned i, int status)
{
    assert_true(i < t.sent_count);
    t.sent[i].done(t.sent[i].ctx, &(struct op_error){.status = status}, NULL);
}

static void on_refused(void *ctx, const struct op_error *error)
{
    call_close(ctx);
    t.refusals++;
    t.status = error->status;
}

static void on_reply(void *ctx, const struct op_reply *reply)
{
    assert_ptr_equal(ctx, &t.call);
    t.replies++;
    t.has_reply = reply != NULL;
}

static void on_done(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    assert_true((error == NULL) != (reply == NULL));
    if (error != NULL) {
        on_refused(ctx, error);
    } else {
        on_reply(ctx, reply);
    }
}

static void on_released(void *ctx, int status)
{
    (void)ctx;
    t.releases++;
    t.status = status;
}

/* Start again with a new call whose arena holds `bytes`. */
static void begin(size_t bytes)
{
    arena_done(&t.arena);
    memset(&t, 0, sizeof t);
    arena_init(&t.arena, bytes);
    t.call = (struct call){.refuse = on_refused,
                           .arena = &t.arena,
                           .cluster = &fake_client,
                           .gone = &t.gone,
                           .stopping = &t.stopping};
}

static void expect_refusal(int status)
{
    assert_int_equal(t.refusals, 1);
    assert_int_equal(t.replies, 0);
    assert_int_equal(t.status, status);
}

static void expect_settle(unsigned i, const char *queue, enum settle_kind kind,
                          uint32_t count, bool untouched)
{
    const struct op_settle *settle;

    assert_true(i < t.sent_count);
    assert_int_equal(t.sent[i].request->op, OP_SETTLE);
    settle = &t.sent[i].request->settle;
    assert_true(slice_equal(settle->queue, slice_text(queue)));
    assert_int_equal(settle->kind, kind);
    assert_int_equal(settle->count, count);
    assert_int_equal(settle->untouched, untouched);
}

static const struct op_request show = {.op = OP_QUEUE_SHOW};
static const struct op_request waiting = {.op = OP_RECEIVE, .receive.wait_ms = 1000};

static void keep_makes_a_copy(void **state)
{
    char text[] = "receipt";
    struct slice s = slice_text(text);

    (void)state;
    begin(ARENA_BYTES);
    assert_true(call_keep(&t.call, &s));
    text[0] = 'x';
    assert_true(slice_equal(s, slice_text("receipt")));
    assert_int_equal(t.refusals, 0);
}

/* Memory runs out at each allocation in turn. */
static void short_memory_refuses_the_call_once(void **state)
{
    static const uint8_t body[100];
    size_t bytes = 0;

    (void)state;
    for (;; bytes += 8) {
        struct op_message m = {.queue = slice_text("q"),
                               .body = slice_of(body, sizeof body)};
        struct pairs pairs = {0};
        struct slice map;

        begin(bytes);
        pairs_number(&pairs, "delay", 1);
        if (call_keep_pairs(&t.call, &pairs, &map) && call_alloc(&t.call, 40) != NULL &&
            call_keep_message(&t.call, &m)) {
            call_send(&t.call, &show, on_reply);
        }
        assert_non_null(m.body.data);
        if (t.sent_count > 0) {
            break;
        }
        expect_refusal(HF_E_MEMORY_LOW);
    }
    assert_true(bytes > sizeof body);
    reply_to(0, (struct op_reply){0});
    assert_int_equal(t.replies, 1);
    assert_int_equal(t.refusals, 0);
}

/* A copy that failed earlier may have left a field of the request empty. */
static void no_request_follows_a_failed_copy(void **state)
{
    (void)state;
    begin(ARENA_BYTES);
    assert_string_equal(arena_print(&t.arena, "%*s", (int)ARENA_BYTES, "name"), "");
    call_send(&t.call, &show, on_reply);
    assert_int_equal(t.sent_count, 0);
    expect_refusal(HF_E_MEMORY_LOW);
}

static void only_the_expected_status_reaches_the_door(void **state)
{
    (void)state;
    begin(ARENA_BYTES);
    call_expect(&t.call, &show, HF_E_QUEUE_NOT_FOUND, on_reply);
    reject(0, HF_E_QUEUE_NOT_FOUND);
    assert_int_equal(t.replies, 1);
    assert_false(t.has_reply);

    begin(ARENA_BYTES);
    call_expect(&t.call, &show, HF_E_QUEUE_NOT_FOUND, on_reply);
    reject(0, HF_E_NO_LEADER);
    expect_refusal(HF_E_NO_LEADER);
}

static void an_existing_queue_is_no_error_for_ensure(void **state)
{
    (void)state;
    begin(ARENA_BYTES);
    call_ensure_queue(&t.call, slice_text("q"), NULL, &(struct pairs){0},
                      &(struct pairs){0}, on_done, &t.call);
    reject(0, HF_E_QUEUE_EXISTS);
    assert_int_equal(t.replies, 1);

    begin(ARENA_BYTES);
    call_ensure_queue(&t.call, slice_text("q"), NULL, &(struct pairs){0},
                      &(struct pairs){0}, on_done, &t.call);
    reject(0, HF_E_ACCESS_DENIED);
    expect_refusal(HF_E_ACCESS_DENIED);
}

static void a_shutdown_ends_a_waiting_receive_without_an_error(void **state)
{
    (void)state;
    begin(ARENA_BYTES);
    call_send(&t.call, &waiting, on_reply);
    t.stopping = true;
    reject(0, HF_E_CLOSED);
    assert_true(t.has_reply);

    begin(ARENA_BYTES);
    call_send(&t.call, &show, on_reply);
    t.stopping = true;
    reject(0, HF_E_CLOSED);
    expect_refusal(HF_E_CLOSED);
}

/* One request for each queue, and the call ends after the last. */
static void messages_of_a_client_that_left_are_released(void **state)
{
    struct op_message messages[] = {
        {.queue = slice_text("a"), .receipt = slice_text("1")},
        {.queue = slice_text("a"), .receipt = slice_text("2")},
        {.queue = slice_text("b"), .receipt = slice_text("3")}};

    (void)state;
    begin(ARENA_BYTES);
    call_send(&t.call, &waiting, on_reply);
    t.gone = true;
    reply_to(0, (struct op_reply){.receive = {.messages = messages, .count = 3}});
    expect_settle(1, "a", SETTLE_RELEASE, 2, true);
    expect_settle(2, "b", SETTLE_RELEASE, 1, true);
    assert_true(
        slice_equal(t.sent[1].request->settle.entries[1].receipt, slice_text("2")));
    reject(2, HF_E_TIMEOUT);
    assert_int_equal(t.refusals, 0);
    reply_to(1, (struct op_reply){0});
    expect_refusal(HF_E_INVALID_ARGUMENT);
}

static void a_release_splits_by_mode_and_batch_size(void **state)
{
    struct release *r = release_open(&fake_client);

    (void)state;
    begin(0);
    release_add(r, slice_text("q"), slice_text("r"), RELEASE_ACK);
    for (unsigned i = 0; i <= LIMIT_BATCH; i++) {
        release_add(r, slice_text("q"), slice_text("r"), RELEASE_SEEN);
    }
    release_close(r, on_released, NULL);
    expect_settle(0, "q", SETTLE_ACK, 1, false);
    expect_settle(1, "q", SETTLE_RELEASE, LIMIT_BATCH, false);
    expect_settle(2, "q", SETTLE_RELEASE, 1, false);
    reject(0, HF_E_TIMEOUT);
    reply_to(1, (struct op_reply){0});
    assert_int_equal(t.releases, 0);
    reply_to(2, (struct op_reply){0});
    assert_int_equal(t.releases, 1);
    assert_int_equal(t.status, HF_E_TIMEOUT);
}

static void only_a_forced_release_is_repeated_when_the_lease_stays(void **state)
{
    struct op_settle_result leased = {
        .error = {.status = HF_E_STALE_RECEIPT, .state = MESSAGE_LEASED}};

    (void)state;
    for (int forced = 0; forced < 2; forced++) {
        struct release *r = release_open(&fake_client);

        begin(0);
        release_add(r, slice_text("q"), slice_text("r"),
                    forced ? RELEASE_FORCED : RELEASE_UNSEEN);
        release_close(r, on_released, NULL);
        expect_settle(0, "q", SETTLE_RELEASE, 1, true);
        reply_to(0, (struct op_reply){.settle = {&leased, 1}});
        if (forced) {
            expect_settle(1, "q", SETTLE_RELEASE, 1, false);
            reply_to(1, (struct op_reply){0});
        }
        assert_int_equal(t.releases, 1);
        assert_int_equal(t.status, forced ? HF_OK : HF_E_IN_FLIGHT);
    }
}

static void misuse(int which)
{
    begin(ARENA_BYTES);
    if (which == 0) {
        call_send(&t.call, &show, on_reply);
    }
    call_close(&t.call);
    if (which == 1) {
        call_close(&t.call);
    } else if (which == 2) {
        call_send(&t.call, &show, on_reply);
    } else if (which == 3) {
        (void)call_alloc(&t.call, 1);
    }
}

/* A response while a request is pending; a second response; a request or an allocation
 * after the response. */
static void misuse_of_a_call_stops_the_program(void **state)
{
    (void)state;
    for (int which = 0; which < 4; which++) {
        pid_t child = fork();
        int status;

        if (child == 0) {
            (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
            (void)close(STDERR_FILENO);
            misuse(which);
            _exit(0);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFSIGNALED(status));
        assert_int_equal(WTERMSIG(status), SIGABRT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keep_makes_a_copy),
        cmocka_unit_test(short_memory_refuses_the_call_once),
        cmocka_unit_test(no_request_follows_a_failed_copy),
        cmocka_unit_test(only_the_expected_status_reaches_the_door),
        cmocka_unit_test(an_existing_queue_is_no_error_for_ensure),
        cmocka_unit_test(a_shutdown_ends_a_waiting_receive_without_an_error),
        cmocka_unit_test(messages_of_a_client_that_left_are_released),
        cmocka_unit_test(a_release_splits_by_mode_and_batch_size),
        cmocka_unit_test(only_a_forced_release_is_repeated_when_the_lease_stays),
        cmocka_unit_test(misuse_of_a_call_stops_the_program),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
