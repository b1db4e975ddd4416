/* test_budget.c: budgets, each user's share of the sessions, and subscriptions that may be skipped.
 * The model checks the sums under random commands, and tests/doors/access/teams.py a whole cluster. */
#include "proto/bytes.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/reserve.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/admission/session_share.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#define NO_ATTRIBUTES slice_text("\x80")
#define T(text)       slice_text(text)
#define APPLY(r, NAME, member, ...)                                                    \
    rig_apply(r, &(struct op_request){.op = OP_##NAME, .member = {__VA_ARGS__}})
#define STATUS(r, NAME, member, ...) (APPLY(r, NAME, member, __VA_ARGS__)->error.status)
#define MUST(r, NAME, member, ...)                                                     \
    assert_int_equal(STATUS(r, NAME, member, __VA_ARGS__), HF_OK)

#define KIB    UINT64_C(1024)
#define BUDGET (64 * KIB)

static struct slice filler(uint32_t len)
{
    static uint8_t bytes[BUDGET];

    return slice_of(memset(bytes, 'x', sizeof bytes), len);
}

static void set_budget(struct rig *r, uint64_t bytes, uint32_t queues)
{
    MUST(r, POLICY_SET, policy_set, .pattern = T("a-*"), .attributes = NO_ATTRIBUTES,
         .max_total_bytes = bytes, .queues_max = queues, .has_max_total_bytes = true,
         .has_queues_max = true);
}

/* The team has the queue a-q, and another team has b-q. */
static struct rig *begin(void **state)
{
    struct rig *r = *state;

    set_budget(r, BUDGET, 0);
    assert_int_equal(rig_create(r, "a-q"), HF_OK);
    assert_int_equal(rig_create(r, "b-q"), HF_OK);
    return r;
}

static uint64_t used(struct rig *r)
{
    struct op_reply reply = {0};

    machine_policy_list(r->machine, &(struct op_policy_list){0}, &r->arena, &reply);
    return reply.policy_list.policies[0].total_bytes;
}

static void restart(struct rig *r)
{
    const uint64_t before = used(r);

    rig_verify(r);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(used(r), before);
}

static struct op_error send_one(struct rig *r, const char *queue,
                                struct op_send_entry e)
{
    const struct op_reply *reply =
        APPLY(r, SEND, send, .queue = T(queue), .entries = &e, .count = 1);

    return reply->error.status != HF_OK ? reply->error : reply->send.results[0].error;
}

static int send_bytes(struct rig *r, const char *queue, uint32_t bytes)
{
    return send_one(r, queue, (struct op_send_entry){.body = filler(bytes)}).status;
}

static uint32_t fill(struct rig *r, const char *queue)
{
    uint32_t count = 0;

    while (send_bytes(r, queue, 0) == HF_OK) {
        assert_true(++count <= BUDGET);
    }
    return count;
}

static struct op_publish_result *publish(struct rig *r, const char *topic,
                                         uint32_t bytes, int64_t timer_ms)
{
    struct op_send_entry e = {.body = filler(bytes), .delay = {timer_ms > 0, timer_ms}};
    struct op_reply *reply =
        APPLY(r, PUBLISH, publish, .topic = T(topic), .entries = &e, .count = 1,
              .route_when_due = timer_ms > 0);

    assert_int_equal(reply->error.status, HF_OK);
    return reply->publish.results;
}

static void subscribe(struct rig *r, const char *topic, const char *queue)
{
    assert_int_equal(rig_create(r, queue), HF_OK);
    MUST(r, TOPIC_CREATE, topic_create, .topic = T(topic));
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = T(topic), .queue = T(queue));
}

static int set_rule(struct rig *r, const char *queue, const char *key, uint32_t bytes)
{
    return STATUS(r, RECUR_SET, recur_set, .queue = T(queue), .key = T(key),
                  .every_ms = 3600000, .catch_up = CATCH_UP_SKIP,
                  .overlap = OVERLAP_SKIP,
                  .template = &(struct op_send_entry){.body = filler(bytes)});
}

/* ---- bytes ---- */

static void empty_messages_fill_a_budget_and_an_ack_makes_room(void **state)
{
    struct rig *r = begin(state);
    struct op_error error;

    assert_int_equal(fill(r, "a-q"),
                     (BUDGET - CHARGE_QUEUE_BYTES) / CHARGE_MESSAGE_BYTES);
    error = send_one(r, "a-q", (struct op_send_entry){.body = T("")});
    assert_int_equal(error.status, HF_E_QUEUE_FULL);
    assert_non_null(memmem(error.message.data, error.message.len, "budget of a-*", 13));
    assert_int_equal(send_bytes(r, "b-q", BUDGET), HF_OK);
    restart(r);
    rig_settle(r, "a-q", SETTLE_ACK, rig_receive(r, "a-q", 1)->messages[0].receipt, -1);
    assert_int_equal(fill(r, "a-q"), 1);
}

static const struct op_send_result *send_with_id(struct rig *r, uint32_t id)
{
    struct op_send_entry e = {.body = T(""), .dedup_id = slice_of(&id, sizeof id)};

    return APPLY(r, SEND, send, .queue = T("a-q"), .entries = &e, .count = 1)
        ->send.results;
}

static void a_shorter_window_frees_the_older_dedup_ids_from_level_9_on(void **state)
{
    const int64_t minute_ms = 60000;
    struct rig *r = begin(state);
    struct room_report report;
    uint32_t count = 0;
    uint64_t full;

    assert_int_equal(rig_set(r, "a-q", "dedup_window", 1440 * minute_ms), HF_OK);
    for (; send_with_id(r, count)->error.status == HF_OK;
         count++, r->now_ms += minute_ms) {
        rig_settle(r, "a-q", SETTLE_ACK, rig_receive(r, "a-q", 1)->messages[0].receipt,
                   -1);
    }
    full = used(r);
    room_report(r->machine, 1, false, &report);
    assert_int_equal(report.largest_window_ms, 1440 * minute_ms);
    assert_int_equal(rig_set(r, "a-q", "dedup_window", 20 * minute_ms), HF_OK);
    rig_fire_due(r);
    assert_int_equal(used(r), full);

    rig_cross(r, 9);
    assert_int_equal(rig_set(r, "a-q", "dedup_window", 10 * minute_ms), HF_OK);
    /* This id is looked at before the old ones, and must not hide them. */
    set_budget(r, 2 * BUDGET, 0);
    assert_int_equal(send_with_id(r, count)->error.status, HF_OK);
    rig_fire_due(r);
    assert_int_equal(used(r), CHARGE_QUEUE_BYTES + CHARGE_MESSAGE_BYTES +
                                  charge_of_field(slice_of(&count, sizeof count)) +
                                  10 * (CHARGE_RECORD_BYTES + sizeof count));
    assert_true(send_with_id(r, count - 9)->duplicate);
    assert_false(send_with_id(r, count - 10)->duplicate);
    restart(r);
}

static void a_full_budget_rejects_definitions_but_not_their_repeats(void **state)
{
    struct rig *r = begin(state);
    const struct slice label = rig_attribute_text(r, "name", "value");

    subscribe(r, "a-t", "a-q");
    MUST(r, TOPIC_CREATE, topic_create, .topic = T("b-t"));
    assert_int_equal(set_rule(r, "a-q", "k", 100), HF_OK);
    set_budget(r, used(r), 0);

    const int statuses[] = {
        rig_create(r, "a-new"),
        set_rule(r, "a-q", "new", 0),
        set_rule(r, "a-q", "k", 101),
        STATUS(r, TOPIC_CREATE, topic_create, .topic = T("a-new")),
        STATUS(r, TOPIC_SET, topic_set, .topic = T("a-t"), .check_max = 1),
        STATUS(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = T("b-t"),
               .queue = T("a-q")),
        STATUS(r, TOPIC_LABEL, topic_label, .topic = T("a-t"), .labels = label),
        STATUS(r, TOPIC_LABEL, topic_label, .topic = T("a-t"), .queue = T("a-q"),
               .labels = label),
        STATUS(r, QUEUE_SET, queue_set, .queue = T("a-q"), .attributes = NO_ATTRIBUTES,
               .labels = label),
        STATUS(r, PUSH_SET, push_set, .queue = T("a-q"),
               .attributes = rig_attribute_text(r, "url", "https://example.com/")),
    };
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        assert_int_equal(statuses[i], HF_E_INVALID_ARGUMENT);
    }
    subscribe(r, "a-t", "a-q");
    assert_int_equal(set_rule(r, "a-q", "k", 99), HF_OK);
    assert_int_equal(rig_set(r, "a-q", "lease", 5000), HF_OK);
    restart(r);
    MUST(r, TOPIC_DELETE, topic_delete, .topic = T("a-t"), .force = true);
    MUST(r, QUEUE_DELETE, queue_delete, .queue = T("a-q"), .force = true);
    assert_int_equal(used(r), 0);
    rig_fire_due(r);
    assert_int_equal(r->machine->recurs, 0);
}

static void a_dedup_id_counts_until_it_is_forgotten(void **state)
{
    struct rig *r = begin(state);
    const struct op_send_entry e = {.body = T(""), .dedup_id = T("order")};

    assert_int_equal(send_one(r, "a-q", e).status, HF_OK);
    rig_settle(r, "a-q", SETTLE_ACK, rig_receive(r, "a-q", 1)->messages[0].receipt, -1);
    assert_int_equal(used(r), CHARGE_QUEUE_BYTES + CHARGE_RECORD_BYTES + 5);
    set_budget(r, 1, 0);
    assert_int_equal(send_one(r, "a-q", e).status, HF_OK);
    restart(r);
    r->now_ms += 3600000;
    rig_fire_due(r);
    assert_int_equal(used(r), CHARGE_QUEUE_BYTES);
}

static void the_dedup_ids_of_a_deleted_queue_do_not_block_its_team(void **state)
{
    struct rig *r = begin(state);

    for (int i = 0; i < 40; i++) {
        const char *id = arena_print(&r->arena, "%d", i);

        send_one(r, "a-q", (struct op_send_entry){.body = T(""), .dedup_id = T(id)});
        rig_settle(r, "a-q", SETTLE_ACK, rig_receive(r, "a-q", 1)->messages[0].receipt,
                   -1);
    }
    MUST(r, QUEUE_DELETE, queue_delete, .queue = T("a-q"));
    set_budget(r, 4 * KIB, 0);
    rig_fire_due(r);
    assert_int_equal(rig_create(r, "a-q"), HF_OK);
}

/* Ten jobs a minute, for much longer than their history would fit. */
static void work_for_hours(struct rig *r, const char *queue)
{
    for (int i = 0; i < 1000; i++) {
        assert_int_not_equal(rig_send(r, queue, "x"), 0);
        rig_settle(r, queue, SETTLE_ACK, rig_receive(r, queue, 1)->messages[0].receipt,
                   -1);
        r->now_ms += 6000;
        rig_fire_due(r);
    }
}

static void below_level_8_the_history_ends_as_jobs_finish(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_set(r, "a-q", "keep_finished", 86400000), HF_OK);
    work_for_hours(r, "a-q");
    assert_in_range(used(r), BUDGET * 3 / 4, BUDGET);
}

static void
the_limit_of_retained_messages_bounds_the_history_that_they_imply(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_set(r, "b-q", "retain_acked", 86400000), HF_OK);
    assert_int_equal(rig_set(r, "b-q", "retain_acked_bytes", 16 * KIB), HF_OK);
    work_for_hours(r, "b-q");
    assert_in_range(rig_stats(r, "b-q")->history_bytes, 14 * KIB, 18 * KIB);
}

static void data_from_before_level_7_is_counted_and_leaves_nothing_behind(void **state)
{
    struct rig *r = *state;

    subscribe(r, "a-t", "a-q");
    assert_int_equal(set_rule(r, "a-q", "k", 1000), HF_OK);
    send_one(r, "a-q",
             (struct op_send_entry){
                 .body = filler(1000), .tag = T("t"), .dedup_id = T("d")});
    rig_cross(r, 7);
    set_budget(r, BUDGET, 0);
    assert_true(used(r) > CHARGE_QUEUE_BYTES + 2000 + 1024);
    rig_settle(r, "a-q", SETTLE_ACK, rig_receive(r, "a-q", 1)->messages[0].receipt, -1);
    MUST(r, RECUR_REMOVE, recur_remove, .queue = T("a-q"), .key = T("k"));
    MUST(r, TOPIC_DELETE, topic_delete, .topic = T("a-t"), .force = true);
    r->now_ms += 3600000;
    rig_fire_due(r);
    assert_int_equal(used(r), CHARGE_QUEUE_BYTES);
}

static void a_purge_frees_the_budget_but_cannot_outrun_its_sweep(void **state)
{
    struct rig *r = begin(state);

    for (int i = 0; i < 2; i++) {
        assert_true(fill(r, "a-q") > 200);
        MUST(r, QUEUE_PURGE, queue_purge, .queue = T("a-q"));
        assert_int_equal(used(r), CHARGE_QUEUE_BYTES);
    }
    MUST(r, QUEUE_DELETE, queue_delete, .queue = T("a-q"));
    restart(r);
    assert_int_equal(rig_create(r, "a-q"), HF_E_INVALID_ARGUMENT);
    rig_fire_due(r);
    assert_int_equal(rig_create(r, "a-q"), HF_OK);
}

static void a_rejected_transaction_takes_its_charge_back(void **state)
{
    struct rig *r = begin(state);
    struct op_send_entry e = {.body = filler(40 * KIB), .tag = T("t")};
    struct op_tx_item items[] = {{.queue = T("a-q"), .kind = TX_SEND, .send = &e},
                                 {.queue = T("a-q"), .kind = TX_SEND, .send = &e}};

    assert_int_equal(STATUS(r, TX, tx, .items = items, .count = 2), HF_E_QUEUE_FULL);
    assert_int_equal(used(r), CHARGE_QUEUE_BYTES);
    MUST(r, TX, tx, .items = items, .count = 1);
}

static void long_errors_cannot_multiply_what_is_stored(void **state)
{
    struct rig *r = begin(state);
    uint32_t count;

    assert_int_equal(rig_create(r, "a-dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "a-q", "dead_letter", "a-dead"), HF_OK);
    count = fill(r, "a-q");
    for (uint32_t i = 0; i < count; i++) {
        struct op_settle_entry e = {.receipt =
                                        rig_receive(r, "a-q", 1)->messages[0].receipt,
                                    .reason = filler(LIMIT_ERROR)};

        MUST(r, SETTLE, settle, .queue = T("a-q"), .kind = SETTLE_REJECT, .entries = &e,
             .count = 1);
    }
    assert_int_equal(rig_stats(r, "a-dead")->ready, count);
    assert_in_range(used(r), BUDGET + BUDGET / 8,
                    BUDGET + BUDGET / 8 + count * UINT64_C(512));
}

static void
dead_letters_of_another_team_are_parked_when_the_budget_is_full(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_set_text(r, "b-q", "dead_letter", "a-q"), HF_OK);
    fill(r, "a-q");
    rig_send(r, "b-q", "x");
    rig_settle(r, "b-q", SETTLE_REJECT, rig_receive(r, "b-q", 1)->messages[0].receipt,
               -1);
    assert_int_equal(rig_stats(r, "b-q")->parked, 1);
    MUST(r, REDRIVE_START, redrive_start, .queue = T("b-q"), .target = T("a-q"),
         .whole = true);
    rig_fire_due(r);
    assert_int_equal(rig_stats(r, "b-q")->parked, 1);
}

/* ---- topics ---- */

static void the_copies_of_a_publish_must_fit_together(void **state)
{
    struct rig *r = begin(state);

    subscribe(r, "b-t", "a-q");
    subscribe(r, "b-t", "a-r");
    assert_int_equal(publish(r, "b-t", 40 * KIB, 0)->error.status, HF_E_QUEUE_FULL);
    assert_int_equal(publish(r, "b-t", 20 * KIB, 0)->queues, 2);
}

static void timers_fill_a_budget_and_their_copies_wait_for_room(void **state)
{
    static const char *const queues[] = {"a-q", "a-r", "a-s", "a-u"};
    struct rig *r = begin(state);
    uint32_t timers = 0;
    uint32_t acked = 0;

    for (size_t i = 0; i < 4; i++) {
        subscribe(r, "a-t", queues[i]);
    }
    while (publish(r, "a-t", KIB, 1000)->error.status == HF_OK) {
        assert_true(++timers < 64);
    }
    for (int round = 0; round < 64; round++) {
        r->now_ms += 1000;
        rig_fire_due(r);
        assert_true(used(r) <= BUDGET + BUDGET / 8 + 8 * KIB);
        for (size_t i = 0; i < 4; i++) {
            const struct op_receive_reply *got = rig_receive(r, queues[i], 64);

            for (uint32_t k = 0; k < got->count; k++, acked++) {
                rig_settle(r, queues[i], SETTLE_ACK, got->messages[k].receipt, -1);
            }
        }
    }
    assert_int_equal(acked, 4 * timers);
}

static void the_limit_of_queues_counts_topics_only_with_a_budget(void **state)
{
    struct rig *r = begin(state);

    set_budget(r, BUDGET, 3);
    subscribe(r, "a-t", "a-q");
    assert_int_equal(STATUS(r, TOPIC_SET, topic_set, .topic = T("a-t"),
                            .has_max_held = true, .max_held = 1),
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(publish(r, "a-t", 1, 1000)->error.status, HF_OK);
    assert_int_equal(rig_create(r, "a-r"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(STATUS(r, TOPIC_CREATE, topic_create, .topic = T("a-u")),
                     HF_E_INVALID_ARGUMENT);
    set_budget(r, 0, 3);
    subscribe(r, "a-u", "a-r");
}

static void a_marked_subscription_is_skipped_and_counted(void **state)
{
    struct rig *r = begin(state);
    struct op_reply shown = {0};

    subscribe(r, "b-t", "a-q");
    subscribe(r, "b-t", "b-q");
    fill(r, "a-q");
    assert_int_equal(publish(r, "b-t", 1, 0)->error.status, HF_E_QUEUE_FULL);
    MUST(r, FREEZE, freeze, .queue = T("a-q"));
    MUST(r, TOPIC_SKIP, topic_skip, .topic = T("b-t"), .queue = T("a-q"));
    assert_int_equal(publish(r, "b-t", 1, 1000)->error.status, HF_OK);
    r->now_ms += 1000;
    rig_fire_due(r);
    MUST(r, THAW, thaw, .queue = T("a-q"));
    subscribe(r, "b-t", "a-q");
    assert_int_equal(publish(r, "b-t", 1, 0)->queues, 1);
    MUST(r, QUEUE_PURGE, queue_purge, .queue = T("a-q"));
    assert_int_equal(publish(r, "b-t", 1, 0)->queues, 2);
    assert_int_equal(rig_stats(r, "b-q")->ready, 3);
    machine_topic_show(r->machine, &(struct op_topic_show){.topic = T("b-t")},
                       &r->arena, &shown);
    assert_int_equal(shown.topic_list.topics->subscriptions[0].skipped, 2);
}

/* ---- shared tables ---- */

static void a_team_gets_half_of_the_rules_and_redrives(void **state)
{
    struct rig *r = begin(state);
    uint32_t count = 0;

    set_budget(r, UINT32_MAX, 0);
    while (set_rule(r, "a-q", arena_print(&r->arena, "%u", count), 0) == HF_OK) {
        rig_fresh(r);
        count++;
    }
    assert_int_equal(count, LIMIT_RECURRING / 2);
    assert_int_equal(set_rule(r, "b-q", "k", 0), HF_OK);
    for (count = 0;
         STATUS(r, REDRIVE_START, redrive_start, .queue = T("a-q")) == HF_OK;) {
        assert_true(++count <= LIMIT_REDRIVES);
    }
    assert_int_equal(count, LIMIT_REDRIVES / 2);
    MUST(r, REDRIVE_START, redrive_start, .queue = T("b-q"));
}

static struct slice session_id(uint64_t number)
{
    static uint8_t id[16] = {1};

    bytes_put_u64(id + 8, number);
    return slice_of(id, sizeof id);
}

static int open_producer(struct rig *r, const char *user, uint64_t number)
{
    rig_fresh(r);
    return STATUS(r, SESSION_OPEN, session_open, .session = session_id(number),
                  .user = T(user));
}

static int open_consumer(struct rig *r, const char *user, uint64_t number)
{
    struct slice queue = T("b-q");

    rig_fresh(r);
    rig_send(r, "b-q", "");
    return STATUS(r, RECEIVE, receive, .queues = &queue, .queue_count = 1, .max = 1,
                  .session = session_id(number), .user = T(user));
}

static void a_user_gets_half_of_the_sessions(void **state)
{
    int (*const opens[])(struct rig *, const char *, uint64_t) = {open_producer,
                                                                  open_consumer};
    struct rig *r = begin(state);

    MUST(r, USER_SET, user_set, .user = T("a"));
    MUST(r, USER_SET, user_set, .user = T("b"));
    for (size_t kind = 0; kind < 2; kind++) {
        for (uint64_t i = 0; i < LIMIT_SESSIONS / 2; i++) {
            assert_int_equal(opens[kind](r, "a", i), HF_OK);
        }
        assert_int_equal(opens[kind](r, "a", LIMIT_SESSIONS), HF_E_RATE_LIMITED);
        assert_int_equal(opens[kind](r, "a", 0), HF_OK);
        assert_int_equal(opens[kind](r, "b", LIMIT_SESSIONS), HF_OK);
    }
}

/* Duplicates store no message, so only the window bounds their results. */
static int send_duplicates(struct rig *r, uint64_t session, uint64_t sequence)
{
    struct op_send_entry entries[LIMIT_BATCH];

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = (struct op_send_entry){.body = T(""), .dedup_id = T("d")};
    }
    rig_fresh(r);
    return STATUS(r, SEND, send, .queue = T("a-q"), .entries = entries,
                  .count = LIMIT_BATCH, .session = session_id(session),
                  .epoch = (uint32_t)session, .sequence = sequence);
}

static void a_user_with_too_many_results_gets_a_shorter_window(void **state)
{
    const struct session_share others = {
        .result_units = (SESSION_SHARE_RESULT_BYTES + 7 * SESSION_SHARE_HALVING_BYTES) /
                        SESSION_SHARE_UNIT_BYTES};
    struct rig *r = begin(state);
    uint64_t owner;

    MUST(r, USER_SET, user_set, .user = T("a"));
    assert_int_equal(open_producer(r, "a", 1), HF_OK);
    owner = session_share_owner(r->machine, T("a"));
    for (uint64_t sequence = 1; sequence <= 20; sequence++) {
        assert_int_equal(send_duplicates(r, 1, sequence), HF_OK);
    }
    assert_int_equal(send_duplicates(r, 1, 1), HF_OK);

    /* The user's other sessions are only pretended, because filling them takes seconds. */
    session_share_add(r->machine, owner, others);
    assert_int_equal(send_duplicates(r, 1, 21), HF_OK);
    session_share_add(r->machine, owner,
                      (struct session_share){.result_units = -others.result_units});
    assert_int_equal(send_duplicates(r, 1, 17), HF_E_SEQUENCE_TOO_OLD);
    assert_int_equal(send_duplicates(r, 1, 18), HF_OK);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define AT_LEVEL(level, f)   rig_test_at(level, f, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

/* Returns how many messages the queue took before it rejected one. */
static uint32_t fill_as_worker(struct rig *r, const char *queue, bool reserve,
                               bool overfill)
{
    struct op_send_entry e = {.body = T("x")};

    for (uint32_t count = 0;; count++) {
        const struct op_reply *reply =
            APPLY(r, SEND, send, .queue = T(queue), .entries = &e, .count = 1,
                  .reserve = reserve, .overfill = overfill);

        if (reply->send.results[0].error.status == HF_E_QUEUE_FULL) {
            return count;
        }
        assert_true(count < BUDGET);
        rig_fresh(r);
    }
}

static void workers_exceed_a_budget_by_an_eighth(void **state)
{
    struct rig *r = begin(state);

    (void)fill(r, "a-q");
    assert_int_equal(fill_as_worker(r, "a-q", false, true), 0);
    assert_int_equal(STATUS(r, QUEUE_CREATE, queue_create, .queue = T("a-results")),
                     HF_E_INVALID_ARGUMENT);
    MUST(r, QUEUE_CREATE, queue_create, .queue = T("a-results"), .reserve = true);
    assert_true(fill_as_worker(r, "a-results", true, false) > 0);
    assert_in_range(used(r), BUDGET + BUDGET / 8 - KIB, BUDGET + BUDGET / 8);
    restart(r);
}

static void workers_overfill_a_queue_within_a_bound(void **state)
{
    struct rig *r = begin(state);

    MUST(r, QUEUE_SET, queue_set, .queue = T("b-q"),
         .attributes = T("\x81\xacmax_messages\x04"));
    assert_int_equal(fill_as_worker(r, "b-q", true, false), 4);
    assert_int_equal(fill_as_worker(r, "b-q", false, true), RESERVE_MESSAGES);
    restart(r);
}

/* ---- draining ---- */

static struct rig *begin_with_three_queues(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_create(r, "a-r"), HF_OK);
    assert_int_equal(rig_create(r, "a-s"), HF_OK);
    return r;
}

/* Finish a job with up to three empty messages, and the ack last. If that fails, it is released. */
static bool finish(struct rig *r, const char *from, const char *to, uint32_t sends)
{
    const struct op_receive_reply *got = rig_receive(r, from, 1);
    struct op_send_entry next = {.body = T("")};
    struct op_settle_entry ack = {0};
    struct op_tx_item items[4];
    int rc;

    if (got->count == 0) {
        return false;
    }
    ack.receipt = got->messages[0].receipt;
    for (uint32_t i = 0; i < sends; i++) {
        items[i] = (struct op_tx_item){.queue = T(to), .kind = TX_SEND, .send = &next};
    }
    items[sends] =
        (struct op_tx_item){.queue = T(from), .kind = TX_ACK, .settle = &ack};
    rc = STATUS(r, TX, tx, .items = items, .count = sends + 1);
    if (rc != HF_OK) {
        assert_int_equal(rc, HF_E_QUEUE_FULL);
        rig_settle(r, from, SETTLE_RELEASE, ack.receipt, 0);
    }
    rig_fresh(r);
    return rc == HF_OK;
}

static void a_growing_pipeline_drains_although_earlier_stages_go_first(void **state)
{
    struct rig *r = begin_with_three_queues(state);
    const uint64_t pages = fill(r, "a-q");

    while (finish(r, "a-q", "a-r", 3) || finish(r, "a-r", "a-s", 3) ||
           finish(r, "a-s", "", 0)) {
        assert_true(used(r) <= BUDGET + BUDGET / 4);
    }
    assert_int_equal(rig_stats(r, "a-s")->acked_total, 9 * pages);
}

static void a_transaction_has_the_reserve_from_level_8_on(void **state)
{
    struct rig *r = begin(state);

    (void)fill(r, "a-q");
    assert_false(finish(r, "a-q", "a-q", 2));
    rig_cross(r, 8);
    assert_true(finish(r, "a-q", "a-q", 2));
    assert_int_equal(send_bytes(r, "a-q", 0), HF_E_QUEUE_FULL);
}

static void far_above_a_budget_a_job_may_send_what_it_frees(void **state)
{
    struct rig *r = begin_with_three_queues(state);

    (void)fill(r, "a-q");
    set_budget(r, BUDGET / 4, 0);
    assert_false(finish(r, "a-q", "a-r", 2));
    assert_true(finish(r, "a-q", "a-r", 1));
}

static void only_a_full_queue_of_the_same_team_lets_its_jobs_overfill(void **state)
{
    static const char *const full[] = {"a-q", "a-r", "b-q"};
    struct rig *r = begin_with_three_queues(state);

    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(rig_set(r, full[i], "max_messages", 2), HF_OK);
        assert_int_equal(fill(r, full[i]), 2);
    }
    (void)rig_send(r, "a-s", "");
    assert_false(finish(r, "a-s", "a-r", 1));
    assert_false(finish(r, "b-q", "a-r", 1));
    assert_true(finish(r, "a-q", "a-r", 1));
}

/* ---- what gives way ---- */

static void run_jobs(struct rig *r, const char *queue, int count, uint32_t result_bytes)
{
    for (int i = 0; i < count; i++) {
        struct op_settle_entry ack = {.result = filler(result_bytes)};

        r->now_ms++;
        assert_int_equal(send_bytes(r, queue, 100), HF_OK);
        ack.receipt = rig_receive(r, queue, 1)->messages[0].receipt;
        MUST(r, SETTLE, settle, .queue = T(queue), .kind = SETTLE_ACK, .entries = &ack,
             .count = 1);
    }
}

/* Do what the leader does after this time. */
static void give_way(struct rig *r, int64_t later_ms)
{
    struct shortage shortage;
    struct expendable found;

    r->now_ms += later_ms;
    rig_fire_due(r);
    while (room_find_shortage(r->machine, 0, &shortage) &&
           room_find_expendable(r->machine, &shortage, r->now_ms, &found)) {
        const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                         .queue_purge = found.purge};

        assert_true(rig_apply(r, &purge)->count.count > 0);
        rig_fire_due(r);
    }
}

static void the_history_gives_way_before_sends_do(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_set(r, "a-q", "keep_finished", 86400000), HF_OK);
    work_for_hours(r, "a-q");
    give_way(r, 0);
    assert_in_range(used(r), BUDGET * 3 / 4, BUDGET);
}

static void the_largest_history_gives_way_and_only_as_far_as_needed(void **state)
{
    struct rig *r = begin_with_three_queues(state);
    uint64_t small_bytes;

    assert_int_equal(rig_set(r, "a-r", "keep_finished", 86400000), HF_OK);
    assert_int_equal(rig_set(r, "a-s", "keep_finished", 86400000), HF_OK);
    run_jobs(r, "a-s", 10, 1);
    small_bytes = rig_stats(r, "a-s")->history_bytes;
    run_jobs(r, "a-r", 100, KIB);
    assert_int_equal(send_bytes(r, "a-q", BUDGET / 2), HF_OK);
    restart(r);
    give_way(r, 600000);
    assert_in_range(used(r), BUDGET - 2 * KIB, BUDGET);
    assert_int_equal(rig_stats(r, "a-s")->history_bytes, small_bytes);
}

static void a_result_outlasts_a_full_budget_for_a_minute(void **state)
{
    struct rig *r = begin_with_three_queues(state);

    assert_int_equal(rig_set(r, "a-r", "keep_finished", 86400000), HF_OK);
    run_jobs(r, "a-r", 1, KIB);
    (void)fill(r, "a-q");
    give_way(r, 59000);
    assert_true(rig_stats(r, "a-r")->history_bytes > KIB);
    give_way(r, 2000);
    assert_int_equal(rig_stats(r, "a-r")->history_bytes, 0);
}

static void no_kind_of_expendable_data_takes_room_from_a_send(void **state)
{
    struct rig *r = begin(state);
    uint64_t room;

    assert_int_equal(rig_create(r, "a-r"), HF_OK);
    assert_int_equal(rig_set(r, "a-r", "retain_acked", 86400000), HF_OK);
    assert_int_equal(rig_set_text(r, "a-r", "retain_acked_low_disk", "delete"), HF_OK);
    MUST(r, QUEUE_CREATE, queue_create, .queue = T("a-guest"),
         .attributes = rig_attribute_text(r, "on_full", "delete_oldest"),
         .labels = rig_attribute_text(r, ROOM_GUEST_LABEL, "yes"));
    room = (BUDGET - used(r)) / CHARGE_MESSAGE_BYTES;
    run_jobs(r, "a-r", 20, 100);
    for (uint32_t i = 1; i <= 20; i++) {
        r->now_ms++;
        MUST(r, BUNDLE_OPEN, bundle_open, .queue = T("a-r"), .bundle = filler(i),
             .on_dead = ON_DEAD_WAIT, .close_within_ms = 86400000);
        MUST(r, BUNDLE_CANCEL, bundle_cancel, .queue = T("a-r"), .bundle = filler(i));
    }
    (void)fill(r, "a-guest");
    assert_int_equal(fill(r, "a-q"), 0);
    rig_cross(r, 8);
    assert_int_equal(fill(r, "a-q"), room);
    restart(r);
    give_way(r, 61000);
    assert_true(used(r) <= BUDGET);
    assert_int_equal(rig_stats(r, "a-q")->ready, room);
}

static void another_teams_budget_stops_no_timer_from_level_8_on(void **state)
{
    struct rig *r = begin(state);

    subscribe(r, "b-t", "a-q");
    subscribe(r, "b-t", "b-q");
    assert_int_equal(publish(r, "b-t", 1, 1000)->error.status, HF_OK);
    (void)fill(r, "a-q");
    set_budget(r, BUDGET / 2, 0);
    give_way(r, 2000);
    assert_int_equal(rig_stats(r, "b-q")->ready, 0);
    rig_cross(r, 8);
    give_way(r, 60000);
    assert_int_equal(rig_stats(r, "b-q")->ready, 1);
}

static void a_topics_first_held_message_lacks_room_from_level_8_on(void **state)
{
    struct rig *r = begin(state);
    struct op_send_entry e = {.body = T("x")};
    struct op_request prepare = {.op = OP_TOPIC_PREPARE,
                                 .topic_prepare = {.topic = T("a-t"), .send = &e}};
    struct op_request timer = {
        .op = OP_PUBLISH,
        .publish = {
            .topic = T("a-t"), .entries = &e, .count = 1, .route_when_due = true}};

    subscribe(r, "a-t", "a-q");
    (void)fill(r, "a-q");
    assert_int_equal(rig_apply(r, &prepare)->error.status, HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_apply(r, &timer)->error.status, HF_E_INVALID_ARGUMENT);
    rig_cross(r, 8);
    assert_int_equal(rig_apply(r, &prepare)->error.status, HF_E_QUEUE_FULL);
    assert_int_equal(rig_apply(r, &timer)->error.status, HF_E_QUEUE_FULL);
    prepare.topic_prepare.reserve = true;
    assert_int_equal(rig_apply(r, &prepare)->error.status, HF_OK);
    restart(r);
}

static void only_workers_open_bundles_in_a_full_budget_and_within_a_bound(void **state)
{
    struct rig *r = begin(state);
    uint32_t opened = 0;

    (void)fill(r, "a-q");
    assert_int_equal(STATUS(r, BUNDLE_OPEN, bundle_open, .queue = T("a-q"),
                            .bundle = T("b"), .on_dead = ON_DEAD_WAIT,
                            .close_within_ms = 60000),
                     HF_E_QUEUE_FULL);
    while (STATUS(r, BUNDLE_OPEN, bundle_open, .queue = T("a-q"),
                  .bundle = filler(opened + 1), .on_dead = ON_DEAD_WAIT,
                  .close_within_ms = 60000, .reserve = true) == HF_OK) {
        assert_true(++opened < 64);
    }
    assert_in_range(used(r), BUDGET + 1, BUDGET + BUDGET / 8);
    restart(r);
}

static void the_reserve_admits_no_prepare_whose_commit_would_fail(void **state)
{
    struct rig *r = begin(state);
    struct op_send_entry e = {.body = filler(12 * KIB)};
    struct op_request prepare = {
        .op = OP_TOPIC_PREPARE,
        .topic_prepare = {.topic = T("a-t"), .send = &e, .reserve = true}};
    const struct op_reply *reply;

    subscribe(r, "a-t", "a-r");
    assert_int_equal(send_bytes(r, "a-r", 0), HF_OK);
    (void)fill(r, "a-q");
    assert_int_equal(rig_apply(r, &prepare)->error.status, HF_E_QUEUE_FULL);
    e.body = filler(KIB);
    reply = rig_apply(r, &prepare);
    assert_int_equal(reply->error.status, HF_OK);
    MUST(r, TOPIC_DECIDE, topic_decide, .topic = T("a-t"), .has_id = true,
         .id = reply->topic_prepare.id, .kind = DECISION_COMMIT);
    assert_int_equal(rig_stats(r, "a-r")->ready, 2);
}

static void a_workers_bundle_counts_as_a_later_stage_without_a_backlog(void **state)
{
    struct rig *r = begin(state);
    struct op_request opening = {.op = OP_BUNDLE_OPEN, .bundle_open.queue = T("b-q")};
    struct op_request closing = {.op = OP_BUNDLE_CLOSE, .bundle_close.queue = T("b-q")};

    assert_false(room_serves_drain(r->machine, &opening));
    assert_false(room_serves_drain(r->machine, &closing));
    opening.bundle_open.reserve = true;
    closing.bundle_close.reserve = true;
    assert_true(room_serves_drain(r->machine, &opening));
    assert_true(room_serves_drain(r->machine, &closing));
    for (int i = 0; i < 17; i++) {
        assert_int_equal(send_bytes(r, "b-q", 64 * KIB), HF_OK);
    }
    assert_false(room_serves_drain(r->machine, &opening));
    assert_false(room_serves_drain(r->machine, &closing));
}

static void a_replay_enters_a_queue_that_is_paused_for_sends(void **state)
{
    struct rig *r = begin(state);

    assert_int_equal(rig_set(r, "b-q", "retain_acked", 86400000), HF_OK);
    run_jobs(r, "b-q", 1, 0);
    MUST(r, PAUSE, pause, .queue = T("b-q"), .mode = PAUSE_SEND);
    MUST(r, REPLAY, replay, .queue = T("b-q"), .from = {true, 0});
    assert_true(finish(r, "b-q", "", 0));
    rig_cross(r, 8);
    MUST(r, REPLAY, replay, .queue = T("b-q"), .from = {true, 0});
    assert_int_equal(rig_stats(r, "b-q")->ready, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(empty_messages_fill_a_budget_and_an_ack_makes_room),
        FROM_LEVEL(8, a_shorter_window_frees_the_older_dedup_ids_from_level_9_on),
        TEST(workers_exceed_a_budget_by_an_eighth),
        TEST(workers_overfill_a_queue_within_a_bound),
        TEST(a_full_budget_rejects_definitions_but_not_their_repeats),
        TEST(a_dedup_id_counts_until_it_is_forgotten),
        TEST(the_dedup_ids_of_a_deleted_queue_do_not_block_its_team),
        AT_LEVEL(7, below_level_8_the_history_ends_as_jobs_finish),
        TEST(the_history_gives_way_before_sends_do),
        TEST(the_limit_of_retained_messages_bounds_the_history_that_they_imply),
        FROM_LEVEL(6, data_from_before_level_7_is_counted_and_leaves_nothing_behind),
        TEST(a_purge_frees_the_budget_but_cannot_outrun_its_sweep),
        TEST(a_rejected_transaction_takes_its_charge_back),
        TEST(long_errors_cannot_multiply_what_is_stored),
        TEST(dead_letters_of_another_team_are_parked_when_the_budget_is_full),
        TEST(the_copies_of_a_publish_must_fit_together),
        TEST(timers_fill_a_budget_and_their_copies_wait_for_room),
        TEST(the_limit_of_queues_counts_topics_only_with_a_budget),
        TEST(a_marked_subscription_is_skipped_and_counted),
        TEST(a_team_gets_half_of_the_rules_and_redrives),
        TEST(a_user_gets_half_of_the_sessions),
        TEST(a_user_with_too_many_results_gets_a_shorter_window),
        TEST(a_growing_pipeline_drains_although_earlier_stages_go_first),
        FROM_LEVEL(7, a_transaction_has_the_reserve_from_level_8_on),
        TEST(far_above_a_budget_a_job_may_send_what_it_frees),
        TEST(only_a_full_queue_of_the_same_team_lets_its_jobs_overfill),
        TEST(the_largest_history_gives_way_and_only_as_far_as_needed),
        TEST(a_result_outlasts_a_full_budget_for_a_minute),
        FROM_LEVEL(7, no_kind_of_expendable_data_takes_room_from_a_send),
        FROM_LEVEL(7, another_teams_budget_stops_no_timer_from_level_8_on),
        FROM_LEVEL(7, a_topics_first_held_message_lacks_room_from_level_8_on),
        TEST(only_workers_open_bundles_in_a_full_budget_and_within_a_bound),
        TEST(the_reserve_admits_no_prepare_whose_commit_would_fail),
        TEST(a_workers_bundle_counts_as_a_later_stage_without_a_backlog),
        FROM_LEVEL(7, a_replay_enters_a_queue_that_is_paused_for_sends),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
