/* test_level.c: the level of the cluster: what the state machine does at which level, and
 * when a cluster of real nodes raises it. */
#include "raftlog/level.h"

#include "proto/pack.h"
#include "tests/lib/nodes.h"
#include "tests/lib/op_random.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static int setup(void **state)
{
    struct rig *r = malloc(sizeof *r);

    assert_non_null(r);
    rig_open_at(r, LEVEL_LOWEST);
    *state = r;
    return 0;
}

static int teardown(void **state)
{
    rig_done(*state);
    free(*state);
    return 0;
}

static int create(struct rig *r, const char *name, struct slice attributes)
{
    struct op_request request = {
        .op = OP_QUEUE_CREATE,
        .queue_create = {.queue = slice_text(name), .attributes = attributes}};

    return rig_apply(r, &request)->error.status;
}

static int64_t wait_of(struct rig *r, const char *name)
{
    struct machine_queue q;

    assert_int_equal(machine_find_queue(r->machine, slice_text(name), &q), HF_OK);
    return q.wait_ms;
}

/* Every state begins as release 0.1.0 made it. */
static void a_new_state_is_at_level_1(void **state)
{
    struct rig *r = *state;

    assert_int_equal(machine_level(r->machine), 1);
    assert_true(machine_is_new(r->machine));
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_false(machine_is_new(r->machine));
}

/* A command raises it, from the next command on; it is there after a restart. */
static void the_level_rises_and_never_falls(void **state)
{
    struct rig *r = *state;

    rig_level(r, LEVEL_HIGHEST);
    assert_int_equal(machine_level(r->machine), LEVEL_HIGHEST);
    rig_level(r, 1);
    assert_int_equal(machine_level(r->machine), LEVEL_HIGHEST);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(machine_level(r->machine), LEVEL_HIGHEST);
}

/* A node that does not know a level stops before it, and nothing of it is stored. */
static void an_unknown_level_stops_the_node(void **state)
{
    struct rig *r = *state;
    struct entry_builder b = {0};
    uint8_t body[4] = {0};
    struct command c = {.type = COMMAND_LEVEL, .body = slice_of(body, sizeof body)};

    rig_checkpoint(r);
    command_pack_level(LEVEL_HIGHEST + 1, body);
    assert_int_equal(entry_add(&b, &c), HF_OK);
    entry_seal(&b, r->now_ms);
    assert_int_equal(rig_apply_entry(r, slice_of(b.buffer.data, b.buffer.len)),
                     HF_E_VERSION_UNSUPPORTED);
    rig_reopen(r);
    assert_int_equal(machine_level(r->machine), 1);
    op_buffer_done(&b.buffer);
}

/* At level 1 `wait` is refused with the status of nodes that do not know it; at level 2 it
 * is in force, and a queue of before can be given it. */
static void an_attribute_waits_for_its_level(void **state)
{
    struct rig *r = *state;
    struct slice wait = rig_attribute(r, "wait", 5000);
    struct op_request set = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = slice_text("old"), .attributes = wait}};

    assert_int_equal(create(r, "q", wait), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "old"), HF_OK);
    assert_int_equal(rig_apply(r, &set)->error.status, HF_E_INVALID_ARGUMENT);
    rig_level(r, 2);
    assert_int_equal(wait_of(r, "old"), 0);
    assert_int_equal(create(r, "q", wait), HF_OK);
    assert_int_equal(rig_apply(r, &set)->error.status, HF_OK);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(wait_of(r, "q"), 5000);
    assert_int_equal(wait_of(r, "old"), 5000);
}

/* A consumer that gave its message back, to have it again later, and then acks it: the
 * message was deleted; from level 2 on it stays. What the leader took back, because the
 * connection ended, may still be acked. */
static void a_message_that_was_given_back_outlives_an_ack(void **state)
{
    static const enum settle_kind kinds[] = {SETTLE_RELEASE, SETTLE_FAIL, SETTLE_PARK};
    struct rig *r = *state;
    struct op_settle_result *result;
    struct op_request closed = {.op = OP_SETTLE};
    struct op_settle_entry entry;
    uint8_t receipt[RECEIPT_BYTES];

    assert_int_equal(rig_create(r, "q"), HF_OK);
    for (uint32_t level = 1; level <= 2; level++) {
        rig_level(r, level);
        for (int i = 0; i < 3; i++) {
            (void)rig_send(r, "q", "later");
            memcpy(receipt, rig_receive(r, "q", 1)->messages[0].receipt.data,
                   sizeof receipt);
            (void)rig_settle(r, "q", kinds[i], slice_of(receipt, sizeof receipt),
                             kinds[i] == SETTLE_PARK ? -1 : 60000);
            result =
                rig_settle(r, "q", SETTLE_ACK, slice_of(receipt, sizeof receipt), -1);
            assert_int_equal(result->error.status,
                             level < 2 ? HF_OK : HF_E_STALE_RECEIPT);
        }
    }
    assert_int_equal(rig_stats(r, "q")->scheduled, 2);
    assert_int_equal(rig_stats(r, "q")->parked, 1);
    (void)rig_send(r, "q", "done");
    memcpy(receipt, rig_receive(r, "q", 1)->messages[0].receipt.data, sizeof receipt);
    entry = (struct op_settle_entry){.receipt = slice_of(receipt, sizeof receipt)};
    closed.settle = (struct op_settle){.queue = slice_text("q"),
                                       .kind = SETTLE_RELEASE,
                                       .entries = &entry,
                                       .count = 1,
                                       .closed = true};
    assert_int_equal(rig_apply(r, &closed)->settle.results[0].error.status, HF_OK);
    result = rig_settle(r, "q", SETTLE_ACK, slice_of(receipt, sizeof receipt), -1);
    assert_int_equal(result->error.status, HF_OK);
    assert_true(result->late);
}

/* The next delivery of such a message is acked as any other. */
static void a_message_that_was_given_back_is_acked_the_next_time(void **state)
{
    struct rig *r = *state;
    uint8_t receipt[RECEIPT_BYTES];

    assert_int_equal(rig_create(r, "q"), HF_OK);
    rig_level(r, 2);
    (void)rig_send(r, "q", "again");
    for (int i = 0; i < 2; i++) {
        memcpy(receipt, rig_receive(r, "q", 1)->messages[0].receipt.data,
               sizeof receipt);
        assert_int_equal(rig_settle(r, "q", i == 0 ? SETTLE_RELEASE : SETTLE_ACK,
                                    slice_of(receipt, sizeof receipt), i == 0 ? 0 : -1)
                             ->error.status,
                         HF_OK);
    }
    assert_int_equal(rig_stats(r, "q")->acked_total, 1);
}

/* The same refusal as for a topic in use. */
static void a_dead_letter_queue_in_use_is_in_use(void **state)
{
    struct rig *r = *state;
    struct op_request delete = {.op = OP_QUEUE_DELETE,
                                .queue_delete = {.queue = slice_text("dead")}};

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(create(r, "q", rig_attribute_text(r, "dead_letter", "dead")),
                     HF_OK);
    assert_int_equal(rig_apply(r, &delete)->error.status, HF_E_INVALID_ARGUMENT);
    rig_level(r, 2);
    assert_int_equal(rig_apply(r, &delete)->error.status, HF_E_IN_USE);
}

/* ---- recurring messages ---- */

static struct op_reply *set_rule(struct rig *r, const char *key, const char *body,
                                 int64_t every_ms, const char *cron)
{
    struct op_send_entry entry = {.body = slice_text(body)};
    struct op_request q = {.op = OP_RECUR_SET,
                           .recur_set = {.queue = slice_text("q"),
                                         .key = slice_text(key),
                                         .template = &entry,
                                         .every_ms = every_ms,
                                         .catch_up = CATCH_UP_SKIP,
                                         .overlap = OVERLAP_ALLOW}};

    if (cron != NULL) {
        q.recur_set.cron = slice_text(cron);
    }
    return rig_apply(r, &q);
}

/* Each deploy sets the rule with the name of its build, more often than it comes. */
static void a_rule_with_another_body_keeps_its_times(void **state)
{
    struct rig *r = *state;
    int64_t began = r->now_ms;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    for (uint32_t level = 1; level <= 2; level++) {
        rig_level(r, level);
        for (int build = 0; build < 6; build++) {
            char body[20];

            (void)snprintf(body, sizeof body, "build %u%d", level, build);
            assert_int_equal(set_rule(r, "sync", body, 5000, NULL)->error.status,
                             HF_OK);
            r->now_ms += 3000;
            (void)rig_fire_due(r);
        }
        assert_int_equal(rig_stats(r, "q")->sent, level == 1 ? 0 : 4);
    }
    assert_int_equal(r->now_ms, began + 36000);
    /* Another interval is another rule. */
    assert_int_equal(set_rule(r, "sync", "x", 7000, NULL)->recur_set.due_ms,
                     r->now_ms + 7000);
}

/* A rule of level 1 that would be refused now goes on as it was; one of a day step with
 * weekdays has its right meaning from the next firing on; five fields are taken. */
static void calendars_are_read_as_in_a_crontab(void **state)
{
    struct rig *r = *state;
    int64_t friday = 1797552000000; /* 2026-12-18T00:00:00Z */
    struct op_reply *reply;

    r->now_ms = friday;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(set_rule(r, "a", "x", 0, "0 */90 * * * *")->recur_set.due_ms,
                     friday + 3600000);
    assert_int_equal(set_rule(r, "b", "x", 0, "0 0 14 */10 * 1-5")->recur_set.due_ms,
                     friday + 14 * 3600000);
    assert_int_equal(set_rule(r, "c", "x", 0, "30 8 * * mon")->error.status,
                     HF_E_INVALID_ARGUMENT);
    rig_level(r, 2);
    r->now_ms = friday + 3600000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->sent, 1);
    reply = set_rule(r, "d", "x", 0, "0 */90 * * * *");
    assert_int_equal(reply->error.status, HF_E_INVALID_ARGUMENT);
    assert_non_null(
        memmem(reply->error.message.data, reply->error.message.len, "every", 5));
    assert_int_equal(set_rule(r, "b", "y", 0, "0 0 14 */10 * 1-5 ")->recur_set.due_ms,
                     friday + (3 * 24 + 14) * 3600000ll); /* Monday the 21st */
    assert_int_equal(set_rule(r, "c", "x", 0, "30 8 * * mon")->recur_set.due_ms,
                     friday + (3 * 24 + 8) * 3600000ll + 1800000);
}

/* The logged operations of release 0.1.0. */
static const unsigned of_level_1[] = {OP_QUEUE_CREATE,
                                      OP_QUEUE_SET,
                                      OP_QUEUE_DELETE,
                                      OP_QUEUE_PURGE,
                                      OP_PAUSE,
                                      OP_SESSION_OPEN,
                                      OP_SEND,
                                      OP_RECEIVE,
                                      OP_SETTLE,
                                      OP_KICK,
                                      OP_MODIFY,
                                      OP_TX,
                                      OP_HEARTBEAT,
                                      OP_REPLAY,
                                      OP_PUBLISH,
                                      OP_NOOP,
                                      OP_TOPIC_CREATE,
                                      OP_TOPIC_DELETE,
                                      OP_TOPIC_SUBSCRIBE,
                                      OP_TOPIC_UNSUBSCRIBE,
                                      OP_REDRIVE_START,
                                      OP_REDRIVE_CONTROL,
                                      OP_RECUR_SET,
                                      OP_RECUR_REMOVE,
                                      OP_USER_SET,
                                      OP_USER_REMOVE,
                                      OP_TOKEN_CREATE,
                                      OP_TOKEN_REVOKE,
                                      OP_GRANT_SET};

static bool is_of_level_1(unsigned op)
{
    for (size_t i = 0; i < sizeof of_level_1 / sizeof of_level_1[0]; i++) {
        if (of_level_1[i] == op) {
            return true;
        }
    }
    return false;
}

/* Its nodes stop at a command that they do not know: such a one is logged only when there
 * are none of them any more. */
static void a_new_command_waits_for_its_level(void **state)
{
    struct rig *r = *state;

    for (uint32_t i = 0; i < op_all_count; i++) {
        unsigned op = op_all[i];
        struct dice dice = {.state = 1 + i};
        struct op_buffer bytes = {0};
        struct op_request made;
        struct op_request request;
        struct op_error error;

        op_random_request(&dice, op, OP_FILL_REQUIRED, &r->arena, &made);
        assert_int_equal(op_encode_request(&made, &bytes), HF_OK);
        assert_int_equal(op_decode_request(slice_of(bytes.data, bytes.len), &r->arena,
                                           &request, NULL, &error),
                         HF_OK);
        if (op_is_logged((enum op_code)op) && !is_of_level_1(op)) {
            assert_in_range(request.level, 2, LEVEL_HIGHEST);
            assert_int_equal(machine_check(r->machine, &request, &error),
                             HF_E_UNSUPPORTED);
        }
        op_buffer_done(&bytes);
    }
}

/* A first wait of ten minutes was cut to the one minute that is the default of retry_max. */
static void the_first_wait_is_as_it_was_set(void **state)
{
    struct rig *r = *state;

    assert_int_equal(
        rig_create_with(r, "q", "retry_initial", 600000ll, "retry_jitter", 0ll, NULL),
        HF_OK);
    for (uint32_t level = 1; level <= 2; level++) {
        const struct op_settle_result *failed;

        rig_level(r, level);
        (void)rig_send(r, "q", "x");
        failed = rig_settle(r, "q", SETTLE_FAIL,
                            rig_receive(r, "q", 1)->messages[0].receipt, -1);
        assert_int_equal(failed->next_visible_at - r->now_ms,
                         level == 1 ? 60000 : 600000);
    }
}

/* {name: nil} */
static struct slice unset(struct rig *r, const char *name)
{
    struct op_buffer b = {0};
    struct slice map;

    pack_map(&b, 1);
    pack_text(&b, slice_text(name));
    pack_nil(&b);
    map = slice_of(arena_copy(&r->arena, b.data, b.len), b.len);
    op_buffer_done(&b);
    return map;
}

/* What was asked of queues and nobody fetched was deleted after four days, and nobody was
 * told. A queue that is made at level 2 keeps it; one of before keeps its four days, and
 * making it again still finds it as it should be. */
static void a_queue_keeps_its_messages_unless_told_otherwise(void **state)
{
    const struct slice none = {NULL, 0};
    struct op_buffer log = {0};
    struct rig *r = *state;
    struct op_request zero = {.op = OP_QUEUE_CREATE,
                              .queue_create = {.queue = slice_text("no")}};
    const struct op_reply *refused;
    struct rig again;

    r->log = &log;
    assert_int_equal(create(r, "old", none), HF_OK);
    zero.queue_create.attributes = rig_attribute(r, "retention", 0);
    refused = rig_apply(r, &zero);
    assert_int_equal(refused->error.status, HF_E_INVALID_ARGUMENT);
    assert_int_equal(refused->error.low, 60000);
    (void)rig_send(r, "old", "work");
    rig_level(r, 2);
    assert_int_equal(create(r, "old", none), HF_OK);
    assert_int_equal(create(r, "old", unset(r, "retention")), HF_OK);
    assert_int_equal(create(r, "old", rig_attribute(r, "retention", 0)),
                     HF_E_QUEUE_EXISTS);
    assert_int_equal(create(r, "new", none), HF_OK);
    assert_int_equal(create(r, "new", rig_attribute(r, "retention", 0)), HF_OK);
    assert_int_equal(create(r, "new", rig_attribute(r, "retention", 345600000)),
                     HF_E_QUEUE_EXISTS);
    (void)rig_send(r, "new", "work");
    r->now_ms += 400ll * 86400000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "old")->ready, 0);
    assert_int_equal(rig_stats(r, "old")->expired, 1);
    assert_int_equal(rig_stats(r, "new")->ready, 1);
    assert_int_equal(rig_set(r, "new", "retention", 60000), HF_OK);
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "new")->ready, 0);

    rig_open_at(&again, LEVEL_LOWEST);
    again.commit_every = 2;
    rig_replay(&again, &log);
    assert_int_equal(rig_digest(r), rig_digest(&again));
    rig_done(&again);
    r->log = NULL;
    op_buffer_done(&log);
}

/* A log that crosses the level decides the same when it is applied again, by a node that
 * commits and restarts elsewhere. */
static void a_log_that_crosses_the_level_is_replayed_alike(void **state)
{
    struct rig *r = *state;
    struct op_buffer log = {0};
    struct rig again;
    struct slice wait = rig_attribute(r, "wait", 5000);
    struct slice single = rig_attribute_bool(r, "single_active_consumer", true);
    uint8_t receipt[RECEIPT_BYTES];

    r->log = &log;
    (void)create(r, "early", wait);
    assert_int_equal(create(r, "single", single), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "plain"), HF_OK);
    rig_level(r, LEVEL_HIGHEST);
    (void)create(r, "early", wait);
    assert_int_equal(rig_create(r, "later"), HF_OK);
    (void)rig_send(r, "later", "given back");
    memcpy(receipt, rig_receive(r, "later", 1)->messages[0].receipt.data,
           sizeof receipt);
    (void)rig_settle(r, "later", SETTLE_FAIL, slice_of(receipt, sizeof receipt), 0);
    (void)rig_settle(r, "later", SETTLE_ACK, slice_of(receipt, sizeof receipt), -1);
    assert_int_equal(rig_stats(r, "later")->ready, 1);
    assert_int_equal(create(r, "single", single), HF_OK);
    (void)rig_send(r, "single", "first");
    (void)rig_send(r, "single", "second");
    assert_int_equal(rig_receive(r, "single", 1)->count, 1);
    assert_int_equal(rig_receive(r, "single", 1)->count, 0);
    rig_open_at(&again, LEVEL_LOWEST);
    again.commit_every = 2;
    rig_replay(&again, &log);
    rig_checkpoint(&again);
    rig_reopen(&again);
    assert_int_equal(rig_digest(r), rig_digest(&again));
    rig_done(&again);
    r->log = NULL;
    op_buffer_done(&log);
}

/* ---- real nodes ---- */

static int setup_nodes(void **state)
{
    struct nodes *n = calloc(1, sizeof *n);

    assert_non_null(n);
    nodes_init(n, 3, 3);
    *state = n;
    return 0;
}

static int teardown_nodes(void **state)
{
    nodes_done(*state);
    free(*state);
    return 0;
}

static bool all_are_at(struct nodes *n, uint32_t count, uint32_t level)
{
    for (uint32_t i = 1; i <= count; i++) {
        struct raftlog_status status;

        raftlog_status(n->node[i].r, &status);
        if (status.level != level) {
            return false;
        }
    }
    return true;
}

/* There is nothing to go back to: a new cluster begins with all that its nodes know. */
static void a_new_cluster_begins_at_the_highest_level(void **state)
{
    struct nodes *n = *state;

    nodes_start_all(n, 3);
    (void)nodes_leader(n);
    while (!all_are_at(n, 3, LEVEL_HIGHEST)) {
        uv_run(&n->loop, UV_RUN_ONCE);
    }
    (void)nodes_agree(n);
}

static void a_list_of_numbers_in_a_filter_needs_level_5(void **state)
{
    struct rig *r = *state;
    struct op_request topic = {.op = OP_TOPIC_CREATE,
                               .topic_create.topic = slice_text("t")};
    struct op_request subscribe = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = slice_text("t"),
                            .queue = slice_text("q"),
                            .where = slice_text("n IN (1, 2)")}};

    rig_level(r, 4);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_apply(r, &topic)->error.status, HF_OK);
    assert_int_equal(rig_apply(r, &subscribe)->error.status, HF_E_INVALID_ARGUMENT);
    rig_level(r, 5);
    assert_int_equal(rig_apply(r, &subscribe)->error.status, HF_OK);
}

static void a_fire_that_saves_space_needs_level_6(void **state)
{
    struct rig *r = *state;
    struct machine_queue q;

    rig_level(r, 5);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    (void)rig_send_delayed(r, "q", "x", 1000);
    r->now_ms += 1001;
    (void)rig_fire(r, q.number | FIRE_SAVES_SPACE);
    assert_int_equal(rig_stats(r, "q")->ready, 0);
    rig_level(r, 6);
    (void)rig_fire(r, q.number | FIRE_SAVES_SPACE);
    assert_int_equal(rig_stats(r, "q")->ready, 1);
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_new_state_is_at_level_1),
        T(the_level_rises_and_never_falls),
        T(an_unknown_level_stops_the_node),
        T(an_attribute_waits_for_its_level),
        T(a_message_that_was_given_back_outlives_an_ack),
        T(a_message_that_was_given_back_is_acked_the_next_time),
        T(a_dead_letter_queue_in_use_is_in_use),
        T(a_rule_with_another_body_keeps_its_times),
        T(calendars_are_read_as_in_a_crontab),
        T(a_new_command_waits_for_its_level),
        T(the_first_wait_is_as_it_was_set),
        T(a_queue_keeps_its_messages_unless_told_otherwise),
        T(a_list_of_numbers_in_a_filter_needs_level_5),
        T(a_fire_that_saves_space_needs_level_6),
        T(a_log_that_crosses_the_level_is_replayed_alike),
        cmocka_unit_test_setup_teardown(a_new_cluster_begins_at_the_highest_level,
                                        setup_nodes, teardown_nodes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
