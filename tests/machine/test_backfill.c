/* test_backfill.c: consumer groups and the history of their topic (routing/backfill.h).
 *
 * The model is RocketMQ's: the topic is a log, and a group has an offset for each key. The body of a
 * message is its place in that log, and every delivery must be the next one of its key. */
#include "proto/bytes.h"
#include "raftlog/level.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/history/explain.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define KEYS      3U
#define GROUPS    5U
#define LOG_MAX   65536U
#define DAY_MS    86400000LL
#define ABSENT_MS (LIMIT_ABSENT_AFTER_DEFAULT_MS + 1)
#define TOPIC     slice_text("t")

#define ASK(code, member, ...)                                                         \
    rig_apply(&w.rig, &(struct op_request){.op = OP_##code, .member = {__VA_ARGS__}})
#define MUST(...) succeeded(ASK(__VA_ARGS__))

struct group {
    char queue[16];
    uint32_t number;
    uint32_t next[KEYS];
};

static struct {
    struct rig rig;
    int64_t routed_ms[LOG_MAX];
    uint32_t count;
    uint32_t body_bytes;
    int64_t retain_ms; /* The `retain_acked` of new groups. */
} w;

static struct op_reply *succeeded(struct op_reply *reply)
{
    if (reply->error.status != HF_OK) {
        fail_msg("%s: %.*s", op_name(reply->op), (int)reply->error.message.len,
                 (const char *)reply->error.message.data);
    }
    return reply;
}

static void open_at_level(uint32_t level)
{
    memset(&w, 0, sizeof w);
    w.body_bytes = 4;
    rig_open_at(&w.rig, LEVEL_LOWEST);
    rig_level(&w.rig, level);
    MUST(TOPIC_CREATE, topic_create, .topic = TOPIC);
}

static int open_topic(void **state)
{
    (void)state;
    open_at_level(LEVEL_HIGHEST);
    return 0;
}

static int close_topic(void **state)
{
    (void)state;
    rig_verify(&w.rig);
    MUST(TOPIC_DELETE, topic_delete, .topic = TOPIC, .force = true);
    (void)rig_fire_due(&w.rig);
    rig_verify(&w.rig);
    rig_done(&w.rig);
    return 0;
}

static void pass(int64_t ms)
{
    w.rig.now_ms += ms;
    MUST(NOOP, noop, .body = slice_text(""));
    (void)rig_fire_due(&w.rig);
}

static struct op_topic_info *shown_topic(void)
{
    struct op_reply reply = {.op = OP_TOPIC_SHOW};

    machine_topic_show(w.rig.machine, &(struct op_topic_show){.topic = TOPIC},
                       &w.rig.arena, &reply);
    return succeeded(&reply)->topic_list.topics;
}

/* ---- producers ---- */

/* The messages of key 0 have no message group. */
static struct op_send_entry next_entry(void)
{
    static const char *const names[KEYS] = {NULL, "one", "two"};
    static uint8_t body[8192];
    const char *name = names[w.count % KEYS];

    assert_true(w.count < LOG_MAX);
    bytes_put_u32(body, w.count);
    w.routed_ms[w.count] = w.rig.now_ms;
    return (struct op_send_entry){.body = slice_of(body, w.body_bytes),
                                  .tag = slice_text(name != NULL ? name : "none"),
                                  .keys = slice_text("\x91\xa1k"),
                                  .group = name != NULL ? slice_text(name)
                                                        : (struct slice){0}};
}

/* Returns how many were accepted. Room is made as the leader does. */
static uint32_t publish(uint32_t count)
{
    struct shortage shortage;
    struct expendable found;

    for (uint32_t i = 0; i < count; i++, w.count++) {
        struct op_send_entry e = next_entry();

        rig_fresh(&w.rig);
        if (MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1,
                 .history = true)
                ->publish.results->error.status != HF_OK) {
            return i;
        }
        if (room_find_shortage(w.rig.machine, 0, &shortage) &&
            room_find_expendable(w.rig.machine, &shortage, w.rig.now_ms, &found)) {
            assert_true(found.is_of_topic);
            MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC,
                 .before = found.purge.before);
        }
    }
    return count;
}

static void publish_slowly(uint32_t count)
{
    for (uint32_t i = 0; i < count; i += 10) {
        assert_int_equal(publish(10), 10);
        w.rig.now_ms++;
    }
}

static void transact(bool commits)
{
    struct op_send_entry e = next_entry();
    const struct message_id id =
        MUST(TOPIC_PREPARE, topic_prepare, .topic = TOPIC, .send = &e, .history = true)
            ->topic_prepare.id;

    MUST(TOPIC_DECIDE, topic_decide, .topic = TOPIC, .has_id = true, .id = id,
         .kind = commits ? DECISION_COMMIT : DECISION_ROLLBACK);
    w.count += commits;
}

static void schedule(void)
{
    struct op_send_entry e = next_entry();

    e.delay = (struct optional_ms){true, 5};
    MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1, .history = true,
         .route_when_due = true);
    pass(10);
    w.routed_ms[w.count++] = w.rig.now_ms;
}

static void publish_delayed(int64_t delay_ms)
{
    struct op_send_entry e = next_entry();

    e.delay = (struct optional_ms){true, delay_ms};
    assert_int_equal(MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1,
                          .history = true)
                         ->publish.results->error.status,
                     HF_OK);
    w.routed_ms[w.count++] += delay_ms;
}

/* Take back the last publish, as the leader does. */
static void recall(void)
{
    const struct op_topic_recall op = {.topic = TOPIC, .key = slice_text("k")};
    struct op_request tx = {.op = OP_TX};
    struct op_error error = {0};
    struct slice ids;

    assert_int_equal(machine_recall_cancels(w.rig.machine, &op, (struct slice){0},
                                            &w.rig.arena, &tx.tx, &error),
                     HF_OK);
    assert_int_equal(machine_recall_kept(w.rig.machine, &op, (struct slice){0},
                                         &w.rig.arena, &ids, &error),
                     HF_OK);
    assert_int_equal(ids.len, 8);
    if (tx.tx.count > 0) {
        succeeded(rig_apply(&w.rig, &tx));
    }
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .recalled = ids);
    w.count--;
}

/* ---- groups ---- */

static uint32_t first_of_key(uint32_t key, uint32_t from)
{
    return from + (key + KEYS - from % KEYS) % KEYS;
}

static void expect_from(struct group *g, uint32_t from)
{
    for (uint32_t key = 0; key < KEYS; key++) {
        g->next[key] = first_of_key(key, from);
    }
}

static struct group join_as(uint32_t name, struct op_topic_subscribe how)
{
    struct machine_queue found;
    struct group g = {0};

    (void)snprintf(g.queue, sizeof g.queue, "t:g%u", name);
    assert_int_equal(rig_create_with(&w.rig, g.queue, "retention", 7 * DAY_MS,
                                     "retain_acked", w.retain_ms, NULL),
                     HF_OK);
    how.topic = TOPIC;
    how.reserve = true;
    how.queue = slice_text(g.queue);
    succeeded(rig_apply(&w.rig, &(struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                                     .topic_subscribe = how}));
    assert_int_equal(machine_find_queue(w.rig.machine, how.queue, &found), HF_OK);
    g.number = found.number;
    expect_from(&g, 0);
    return g;
}

static struct group join(uint32_t name)
{
    return join_as(name, (struct op_topic_subscribe){.history = true});
}

static uint32_t consume(struct group *g, uint32_t most)
{
    rig_fresh(&w.rig);
    const struct op_receive_reply *got = rig_receive(&w.rig, g->queue, most);

    for (uint32_t i = 0; i < got->count; i++) {
        const uint32_t place = bytes_get_u32(got->messages[i].body.data);

        assert_int_equal(place, g->next[place % KEYS]);
        g->next[place % KEYS] += KEYS;
        assert_int_equal(
            rig_settle(&w.rig, g->queue, SETTLE_ACK, got->messages[i].receipt, -1)
                ->error.status,
            HF_OK);
    }
    return got->count;
}

static void drain(struct group *g)
{
    do {
        pass(1000);
    } while (consume(g, LIMIT_BATCH) > 0);
    for (uint32_t key = 0; key < KEYS; key++) {
        assert_int_equal(g->next[key], first_of_key(key, w.count));
    }
    assert_int_equal(rig_stats(&w.rig, g->queue)->ready, 0);
}

static void reset(struct group *g, int64_t to_ms)
{
    uint32_t from = 0;

    while (from < w.count && w.routed_ms[from] < to_ms) {
        from++;
    }
    for (uint32_t key = 0; key < KEYS; key++) {
        if (first_of_key(key, from) < g->next[key]) {
            g->next[key] = first_of_key(key, from);
        }
    }
    /* The cursor 1 says that the reset waits for an earlier one. */
    for (;;) {
        const struct slice cursor =
            MUST(REPLAY, replay, .queue = slice_text(g->queue), .from = {true, to_ms},
                 .due_from = {true, to_ms})
                ->count.cursor;

        if (cursor.len == 0 || cursor.data[0] != 1) {
            return;
        }
        w.rig.now_ms++;
        (void)rig_fire(&w.rig, g->number);
    }
}

/* ---- random histories ---- */

static uint32_t below(unsigned *seed, uint32_t end)
{
    return (uint32_t)rand_r(seed) % end;
}

static void disturb(unsigned *seed, const struct group *g)
{
    const bool of_topic = below(seed, 2) == 0;
    const struct slice topic = of_topic ? TOPIC : (struct slice){0};
    const struct slice queue = of_topic ? (struct slice){0} : slice_text(g->queue);

    MUST(FREEZE, freeze, .topic = topic, .queue = queue);
    pass(ABSENT_MS);
    rig_checkpoint(&w.rig);
    rig_reopen(&w.rig);
    MUST(THAW, thaw, .topic = topic, .queue = queue);
    pass(1);
    rig_verify(&w.rig);
}

/* The group has no room during its reset, and while it consumes the first messages. */
static void reset_when_full(unsigned *seed, struct group *g)
{
    assert_int_equal(rig_set(&w.rig, g->queue, "max_messages", 1), HF_OK);
    for (uint32_t i = 0; i < 8; i++) {
        if (i % 4 == 0) {
            reset(g, w.routed_ms[below(seed, w.count)]);
        }
        pass(1);
        (void)consume(g, 1 + below(seed, LIMIT_BATCH));
    }
    assert_int_equal(rig_set(&w.rig, g->queue, "max_messages", 0), HF_OK);
}

static void act(unsigned *seed, struct group *g)
{
    const uint32_t dice = below(seed, 100);

    if (dice < 20) {
        (void)publish(1 + below(seed, below(seed, 8) == 0 ? 700 : 10));
    } else if (dice < 25) {
        transact(below(seed, 3) != 0);
    } else if (dice < 28) {
        schedule();
    } else if (dice < 31) {
        publish_delayed(5);
        pass(5 + below(seed, 2));
    } else if (dice < 34) {
        publish_delayed(2 * ABSENT_MS);
        pass(below(seed, 2) * ABSENT_MS);
        recall();
    } else if (dice < 36) {
        reset_when_full(seed, g);
    } else if (dice < 60) {
        (void)consume(g, 1 + below(seed, LIMIT_BATCH));
    } else if (dice < 78) {
        w.rig.now_ms += below(seed, 2);
        (void)rig_fire(&w.rig, g->number);
    } else if (dice < 84) {
        w.rig.now_ms++;
    } else if (dice < 90) {
        pass(ABSENT_MS);
    } else if (dice < 93) {
        MUST(QUEUE_CREATE, queue_create, .queue = slice_text(g->queue), .ensure = true);
    } else if (dice < 97) {
        reset(g, w.routed_ms[below(seed, w.count)]);
    } else if (dice < 98) {
        MUST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
             .queue = slice_text(g->queue));
    } else {
        disturb(seed, g);
    }
}

/* HOLDFAST_SEED sets the first seed. */
static void every_group_gets_the_log_once_and_in_order(void **state)
{
    const char *given = getenv("HOLDFAST_SEED");
    const unsigned first = given != NULL ? (unsigned)strtoul(given, NULL, 10) : 1;

    for (unsigned episode = first; episode < first + 8; episode++) {
        struct group groups[GROUPS];
        unsigned seed = episode;

        printf("replay with HOLDFAST_SEED=%u\n", episode);
        (void)open_topic(state);
        (void)publish(1 + below(&seed, 1500));
        for (uint32_t i = 0; i < GROUPS; i++) {
            w.retain_ms = (i + episode) % 2 * 3 * DAY_MS;
            groups[i] = join_as(
                i, (struct op_topic_subscribe){.history = below(&seed, 3) != 0});
            for (uint32_t n = 0; n < 40; n++) {
                act(&seed, &groups[below(&seed, i + 1)]);
            }
        }
        for (uint32_t i = 0; i < GROUPS; i++) {
            drain(&groups[i]);
        }
        (void)close_topic(state);
    }
}

/* ---- single rules ---- */

static void absent_groups_take_no_copies_and_no_places(void **state)
{
    struct group first = join(0);

    (void)state;
    for (uint32_t i = 1; i < LIMIT_SUBSCRIBERS + 50; i++) {
        w.rig.now_ms++;
        (void)join(i);
    }
    struct group lasting = join_as(9999, (struct op_topic_subscribe){0});

    assert_int_equal(shown_topic()->subscribers, LIMIT_SUBSCRIBERS);
    pass(ABSENT_MS);
    assert_int_equal(shown_topic()->subscribers, 1);
    (void)publish(100);
    pass(1000);
    assert_int_equal(rig_stats(&w.rig, first.queue)->sent, 1);
    assert_int_equal(shown_topic()->subscription_count, LIMIT_SUBSCRIBERS);
    assert_int_equal(rig_stats(&w.rig, first.queue)->ready, 100);
    drain(&first);
    drain(&lasting);
    assert_int_equal(shown_topic()->subscribers, 2);
}

static void
age_takes_messages_from_a_resting_group_unless_its_retention_was_raised(void **state)
{
    struct group usual = join(0);
    struct group raised = join(1);

    (void)state;
    (void)join_as(2, (struct op_topic_subscribe){0});
    pass(ABSENT_MS);
    (void)publish(3000);
    pass(1000);
    assert_int_equal(rig_set(&w.rig, raised.queue, "retention", 30 * DAY_MS), HF_OK);
    pass(1000);
    pass(3 * DAY_MS);
    (void)publish(30);
    drain(&raised);
    assert_int_equal(consume(&usual, 10), 1);
    expect_from(&usual, 3000);
    drain(&usual);
    assert_int_equal(rig_stats(&w.rig, usual.queue)->expired, 2999);
}

static void on_an_old_topic_a_group_starts_where_its_consumer_asks(void **state)
{
    (void)state;
    (void)publish(10);
    pass(6 * DAY_MS);
    struct group first = join(0);

    drain(&first);
    (void)publish(10);
    struct group from_last = join(1);
    struct group from_first =
        join_as(2, (struct op_topic_subscribe){.history = true, .from_first = true});

    expect_from(&from_last, 20);
    expect_from(&from_first, 10);
    drain(&from_last);
    drain(&from_first);
}

static void ask_for_first(const struct group *g)
{
    MUST(QUEUE_CREATE, queue_create, .queue = slice_text(g->queue), .ensure = true,
         .from_first = true);
}

static void a_group_gets_the_history_later_if_it_is_still_unused(void **state)
{
    struct group groups[GROUPS];

    (void)state;
    (void)join_as(9, (struct op_topic_subscribe){0});
    (void)publish(10);
    pass(4 * DAY_MS);
    publish_slowly(30);
    for (uint32_t i = 0; i < GROUPS; i++) {
        groups[i] = join_as(i, (struct op_topic_subscribe){.history = i == 0});
        expect_from(&groups[i], i < 2 ? 10 : 40);
    }
    pass(1);
    (void)publish(5);
    assert_int_equal(consume(&groups[2], 1), 1);
    reset(&groups[3], w.routed_ms[30]);
    MUST(QUEUE_PURGE, queue_purge, .queue = slice_text(groups[4].queue));
    expect_from(&groups[4], 45);
    pass(ABSENT_MS); /* The first group rests. */
    (void)publish(5);
    for (uint32_t i = 0; i < GROUPS; i++) {
        ask_for_first(&groups[i]);
        ask_for_first(&groups[i]);
        pass(1);
        (void)consume(&groups[i], 3);
        ask_for_first(&groups[i]);
        drain(&groups[i]);
    }
}

/* A group that has begun after the first messages of the history, and has one ready message. */
static struct group join_late(void)
{
    (void)join_as(9, (struct op_topic_subscribe){0});
    (void)publish(10);
    pass(4 * DAY_MS);
    publish_slowly(30);
    const struct group g = join_as(0, (struct op_topic_subscribe){0});

    pass(1);
    (void)publish(1);
    return g;
}

static void a_message_in_progress_is_not_copied_again_with_the_history(void **state)
{
    const struct group g = join_late();

    (void)state;
    assert_int_equal(rig_receive(&w.rig, g.queue, 1)->count, 1);
    ask_for_first(&g);
    pass(1000);
    assert_int_equal(rig_stats(&w.rig, g.queue)->sent, 1);
}

static void postpone_one(const struct group *g)
{
    const struct op_receive_reply *got = rig_receive(&w.rig, g->queue, 1);

    assert_int_equal(got->count, 1);
    assert_int_equal(
        rig_settle(&w.rig, g->queue, SETTLE_RELEASE, got->messages[0].receipt, 60000)
            ->error.status,
        HF_OK);
    assert_int_equal(rig_stats(&w.rig, g->queue)->postponed, 1);
}

static void a_postponed_message_is_not_copied_again_with_the_history(void **state)
{
    const struct group g = join_late();

    (void)state;
    postpone_one(&g);
    ask_for_first(&g);
    pass(1000);
    assert_int_equal(rig_stats(&w.rig, g.queue)->sent, 1);
}

static void a_blocked_key_does_not_stop_the_copying_from_level_9(void **state)
{
    open_at_level(8);
    (void)publish(5000);
    const struct group g = join(0);

    assert_int_equal(rig_receive(&w.rig, g.queue, 1)->count, 1);
    pass(1000);
    pass(1000);
    assert_int_not_equal(rig_stats(&w.rig, g.queue)->lag, 0);
    rig_level(&w.rig, 9);
    pass(1000);
    assert_int_equal(rig_stats(&w.rig, g.queue)->lag, 0);
    (void)close_topic(state);
}

/* The id in the history of the message with this place, which is found page by page. */
static struct message_id id_in_history(uint32_t place)
{
    struct op_request request = {.op = OP_TOPIC_SEARCH,
                                 .topic_search = {.topic = TOPIC, .limit = 7}};

    for (uint32_t seen = 0;;) {
        struct op_reply reply = {.op = OP_TOPIC_SEARCH};

        machine_read(w.rig.machine, &request, w.rig.now_ms, &w.rig.arena, &reply);
        const struct op_topic_search_reply *page = &succeeded(&reply)->topic_search;

        for (uint32_t i = 0; i < page->count; i++, seen++) {
            assert_int_equal(bytes_get_u32(page->messages[i].body.data), seen);
            if (seen == place) {
                return page->messages[i].id;
            }
        }
        assert_int_not_equal(page->cursor.len, 0);
        request.topic_search.cursor = page->cursor;
    }
}

static void one_message_of_the_history_is_replayed_from_level_10(void **state)
{
    open_at_level(9);
    struct group g = join(0);
    struct group other = join(1);

    (void)publish(30);
    drain(&g);
    drain(&other);
    const struct op_request replay = {.op = OP_REPLAY,
                                      .replay = {.queue = slice_text(g.queue),
                                                 .has_id = true,
                                                 .id = id_in_history(22)}};

    assert_int_equal(rig_apply(&w.rig, &replay)->error.status, HF_E_INVALID_ARGUMENT);
    rig_level(&w.rig, 10);
    pass(2 * DAY_MS);
    assert_int_equal(succeeded(rig_apply(&w.rig, &replay))->count.count, 1);
    rig_verify(&w.rig);
    pass(2 * DAY_MS); /* The copy outlives the history's. */
    assert_int_equal(rig_apply(&w.rig, &replay)->error.status, HF_E_MESSAGE_NOT_FOUND);
    g.next[22 % KEYS] = 22;
    assert_int_equal(consume(&g, LIMIT_BATCH), 1);
    assert_int_equal(consume(&other, LIMIT_BATCH), 0);
    (void)close_topic(state);
}

static void the_history_keeps_the_rank_0_from_level_11(void **state)
{
    open_at_level(10);
    for (uint32_t level = 10; level <= 11; level++) {
        struct op_send_entry e = next_entry();

        e.has_rank = true;
        rig_level(&w.rig, level);
        MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1,
             .history = true);
        w.count++;
    }
    const struct group g = join(0);
    const struct op_receive_reply *got = rig_receive(&w.rig, g.queue, 2);

    assert_int_equal(got->count, 2);
    assert_int_equal(bytes_get_u32(got->messages[0].body.data), 1);
    assert_true(got->messages[0].has_rank && got->messages[0].rank == 0);
    assert_true(!got->messages[1].has_rank && got->messages[1].priority == 1);
    (void)close_topic(state);
}

static void a_replayed_message_of_the_history_outlives_its_ttl(void **state)
{
    struct op_send_entry e = next_entry();
    struct group g = join(0);

    (void)state;
    e.ttl = (struct optional_ms){true, DAY_MS};
    MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1, .history = true);
    w.count++;
    drain(&g);
    const struct message_id id = id_in_history(0);

    MUST(REPLAY, replay, .queue = slice_text(g.queue), .has_id = true, .id = id);
    rig_verify(&w.rig);
    pass(2 * DAY_MS);
    g.next[0] = 0;
    assert_int_equal(consume(&g, LIMIT_BATCH), 1);
}

static void assert_blames(const struct group *asked, const struct group *blamed)
{
    struct op_send_entry e = next_entry();
    struct room_report report;
    const struct slice error =
        MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1)
            ->publish.results->error.message;

    assert_non_null(
        memmem(error.data, error.len, blamed->queue, strlen(blamed->queue)));
    room_report(w.rig.machine, asked->number, false, &report);
    assert_true(slice_equal(report.claimant, slice_text(blamed->queue)));
}

static void only_what_every_group_has_got_gives_way_to_a_budget(void **state)
{
    (void)state;
    w.body_bytes = 8000;
    MUST(POLICY_SET, policy_set, .pattern = slice_text("t*"),
         .attributes = slice_text("\x80"), .max_total_bytes = 4 << 20);
    assert_in_range(publish(1000), 450, 500);
    struct group live = join(0);

    drain(&live);
    struct group nightly = join(1);

    for (uint32_t i = 0; i < 30; i++) {
        drain(&nightly);
        drain(&live);
        assert_int_equal(publish(50), 50);
    }
    drain(&nightly);
    pass(ABSENT_MS / 2);
    drain(&live);
    pass(ABSENT_MS / 2);
    assert_int_equal(shown_topic()->subscribers, 1);
    const uint32_t before = w.count;

    while (publish(50) > 0) {
        drain(&live);
    }
    assert_in_range(w.count - before, 450, 500);
    assert_blames(&live, &nightly);
    drain(&nightly);
    assert_int_equal(publish(50), 50);
}

static void a_purge_and_an_unsubscribe_reach_a_resting_group(void **state)
{
    struct group purged = join(0);
    const struct group left = join(1);

    (void)state;
    (void)join_as(2, (struct op_topic_subscribe){0});
    pass(ABSENT_MS);
    MUST(TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = TOPIC,
         .queue = slice_text(left.queue));
    (void)publish(10);
    pass(1000);
    MUST(QUEUE_PURGE, queue_purge, .queue = slice_text(purged.queue));
    (void)publish(10);
    expect_from(&purged, 10);
    drain(&purged);
    assert_int_equal(rig_stats(&w.rig, left.queue)->ready, 0);
}

static void a_replay_can_end_before_the_present(void **state)
{
    struct group g = join(0);

    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        (void)publish(10);
        drain(&g);
    }
    MUST(REPLAY, replay, .queue = slice_text(g.queue), .from = {true, w.routed_ms[10]},
         .to = {true, w.routed_ms[20]});
    pass(1);
    expect_from(&g, 10);
    assert_int_equal(consume(&g, LIMIT_BATCH), 10);
}

static void the_filter_of_a_subscription_applies_to_the_history(void **state)
{
    (void)state;
    (void)publish(30);
    const struct group g =
        join_as(0, (struct op_topic_subscribe){.filter = slice_text("one")});

    pass(1);
    assert_int_equal(rig_stats(&w.rig, g.queue)->ready, 10);
}

static void the_checks_of_an_absent_producer_group_block_no_others(void **state)
{
    struct op_send_entry e = {.body = slice_text("half")};

    (void)state;
    for (uint32_t i = 0; i < LIMIT_CONTENTS + 2; i++) {
        const struct slice checker =
            slice_text(i < LIMIT_CONTENTS ? "absent" : "present");

        rig_fresh(&w.rig);
        MUST(TOPIC_PREPARE, topic_prepare, .topic = TOPIC, .send = &e,
             .check_after = {true, 0},
             .checker = i <= LIMIT_CONTENTS ? checker : (struct slice){0});
    }
    for (int unassigned = 0; unassigned < 2; unassigned++) {
        assert_int_equal(MUST(TOPIC_CHECK, topic_check, .topic = TOPIC, .max = 8,
                              .checker = slice_text("present"),
                              .unassigned = unassigned)
                             ->receive.count,
                         1);
    }
}

/* ---- commands on a group that has a lag ---- */

static struct group rest_with(uint32_t backlog)
{
    const struct group g = join(0);

    (void)join_as(1, (struct op_topic_subscribe){0});
    pass(ABSENT_MS);
    (void)publish(backlog);
    pass(1000);
    return g;
}

static void a_group_keeps_its_claim_when_it_must_subscribe(void **state)
{
    struct group g = rest_with(0);

    (void)state;
    publish_slowly(50);
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 5), HF_OK);
    MUST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
         .queue = slice_text(g.queue));
    pass(1000);
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .before = {true, w.rig.now_ms});
    drain(&g);
    pass(1000);
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .before = {true, w.rig.now_ms});
    assert_int_equal(shown_topic()->history_messages, 0);
}

static void a_gap_of_time_ends_no_claim(void **state)
{
    struct group g = rest_with(0);

    (void)state;
    publish_slowly(50);
    rig_gap(&w.rig, 30 * DAY_MS);
    pass(1000);
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .before = {true, w.rig.now_ms});
    drain(&g);
}

static void a_group_with_only_a_lag_is_not_empty(void **state)
{
    const struct group g = rest_with(0);
    const struct op_explain op = {.queue = slice_text(g.queue)};
    struct explanation explanation;
    struct machine_use use;

    (void)state;
    assert_int_equal(rig_set(&w.rig, g.queue, "delete_unused_after", DAY_MS), HF_OK);
    (void)publish(5);
    assert_int_equal(rig_stats(&w.rig, g.queue)->lag, 5);
    assert_int_equal(ASK(QUEUE_DELETE, queue_delete, .queue = op.queue)->error.status,
                     HF_E_QUEUE_NOT_EMPTY);
    assert_true(machine_queue_use(w.rig.machine, g.number, &use));
    assert_int_equal(use.mark, 0);
    assert_int_equal(machine_explain(w.rig.machine, &op, w.rig.now_ms, &w.rig.arena,
                                     &explanation, &(struct op_error){0}),
                     HF_OK);
    assert_int_equal(explanation.reason, EXPLAIN_READY);
    assert_int_equal(explanation.peers, 5);
    assert_int_equal(
        MUST(QUEUE_DELETE, queue_delete, .queue = op.queue, .force = true)->count.count,
        5);
}

static void the_export_of_a_frozen_group_includes_its_lag(void **state)
{
    const struct group g = rest_with(50);
    struct op_frozen_export op = {.queue = slice_text(g.queue), .limit = 7};
    uint32_t count = 0;

    (void)state;
    publish_delayed(5000);
    recall();
    MUST(FREEZE, freeze, .queue = op.queue);
    do {
        struct op_reply reply = {.op = OP_FROZEN_EXPORT};

        frozen_export(w.rig.machine, &op, &w.rig.arena, &reply);
        for (uint32_t i = 0; i < reply.frozen_export.count; i++, count++) {
            assert_int_equal(bytes_get_u32(reply.frozen_export.messages[i].body.data),
                             count);
            assert_int_equal(reply.frozen_export.messages[i].state, MESSAGE_READY);
        }
        op.cursor = succeeded(&reply)->frozen_export.cursor;
    } while (op.cursor.data != NULL);
    assert_int_equal(count, 50);
    MUST(THAW, thaw, .queue = op.queue);
}

static void
a_purge_of_ready_messages_counts_the_lag_and_spares_delayed_ones(void **state)
{
    struct group g = rest_with(5000);
    struct op_send_entry e = next_entry();
    struct slice cursor = {0};
    uint64_t purged = 0;

    (void)state;
    e.delay = (struct optional_ms){true, 500};
    MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e, .count = 1);
    w.count++;
    do {
        const struct op_count_reply step =
            MUST(QUEUE_PURGE, queue_purge, .queue = slice_text(g.queue),
                 .states = 1U << MESSAGE_READY, .cursor = cursor)
                ->count;

        purged += step.count;
        cursor = step.cursor;
        /* The group copies some messages between the steps. */
        MUST(QUEUE_CREATE, queue_create, .queue = slice_text(g.queue), .ensure = true);
        (void)rig_fire(&w.rig, g.number);
    } while (cursor.data != NULL);
    assert_int_equal(purged, 5000);
    expect_from(&g, 5000);
    drain(&g);
}

static void the_lag_stays_exact_after_a_purge_by_time(void **state)
{
    struct group g = rest_with(5);

    (void)state;
    (void)publish(50);
    MUST(QUEUE_PURGE, queue_purge, .queue = slice_text(g.queue),
         .before = {true, w.routed_ms[5]});
    assert_int_equal(rig_stats(&w.rig, g.queue)->ready, 50);
    expect_from(&g, 5);
    drain(&g);
}

static void a_move_takes_the_lag_or_fails(void **state)
{
    const struct group g = rest_with(1500);
    struct group target = {.queue = "target"};

    (void)state;
    MUST(QUEUE_CREATE, queue_create, .queue = slice_text(target.queue));
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 1000), HF_OK);
    for (uint32_t i = 0; i < 2; i++) {
        struct op_reply reply = {.op = OP_REDRIVE_LIST};

        MUST(REDRIVE_START, redrive_start, .queue = slice_text(g.queue),
             .target = slice_text(target.queue), .whole = true);
        pass(1);
        pass(500);
        machine_redrive_list(w.rig.machine, &(struct op_redrive_list){0}, &w.rig.arena,
                             &reply);
        assert_int_equal(reply.redrive_list.redrives[i].state,
                         i == 0 ? REDRIVE_FAILED : REDRIVE_DONE);
    }
    expect_from(&target, 0);
    drain(&target);
}

static void the_last_group_stops_resting(void **state)
{
    struct group g = rest_with(50);

    (void)state;
    MUST(QUEUE_DELETE, queue_delete, .queue = slice_text("t:g1"), .force = true);
    pass(1000);
    (void)publish(50);
    pass(4 * DAY_MS);
    drain(&g);
}

static void an_unsubscribed_group_keeps_its_lag_and_gets_nothing_later(void **state)
{
    const struct group g = rest_with(50);

    (void)state;
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 5), HF_OK);
    MUST(TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = TOPIC,
         .queue = slice_text(g.queue));
    pass(1000);
    (void)publish(10);
    assert_int_equal(rig_stats(&w.rig, g.queue)->ready, 50);
    assert_int_equal(
        rig_apply(&w.rig,
                  &(struct op_request){
                      .op = OP_TOPIC_SKIP,
                      .topic_skip = {.topic = TOPIC, .queue = slice_text(g.queue)}})
            ->error.status,
        HF_E_NOT_FOUND);
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .before = {true, w.rig.now_ms});
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 0), HF_OK);
    pass(2000);
    (void)publish(10);
    pass(2000);
    assert_int_equal(rig_stats(&w.rig, g.queue)->ready, 50);
    assert_int_equal(rig_stats(&w.rig, g.queue)->lag, 0);
}

/* ---- resets without room ---- */

/* Its queue is full of messages that are newer than the 300 that it has consumed. */
static struct group fill_after_consuming(void)
{
    struct group g = join(0);

    w.body_bytes = 8000;
    publish_slowly(300);
    drain(&g);
    publish_slowly(20);
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 20), HF_OK);
    return g;
}

static void a_full_group_is_reset_in_order_and_in_small_steps(void **state)
{
    struct group g = fill_after_consuming();

    (void)state;
    for (uint32_t i = 0; i < 40; i++) {
        if (i % 20 == 0) {
            reset(&g, 0);
        }
        pass(1000);
        assert_in_range(rig_stats(&w.rig, g.queue)->ready, 21, 60);
        assert_int_not_equal(consume(&g, 7), 0);
    }
    drain(&g);
}

static void a_reset_keeps_the_order_in_a_full_budget(void **state)
{
    struct group g = fill_after_consuming();

    (void)state;
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 0), HF_OK);
    MUST(POLICY_SET, policy_set, .pattern = slice_text("t:*"),
         .attributes = slice_text("\x80"), .max_total_bytes = 1 << 20);
    assert_in_range(publish(200), 50, 150);
    reset(&g, 0);
    drain(&g);
}

static void an_urgent_new_message_does_not_stop_a_reset(void **state)
{
    struct group g = fill_after_consuming();

    (void)state;
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 21), HF_OK);
    MUST(SEND, send, .queue = slice_text(g.queue), .count = 1,
         .entries =
             &(struct op_send_entry){.body = slice_text("urgent"), .priority = 1});
    reset(&g, 0);
    pass(1);
    assert_int_equal(consume(&g, 1), 0);
    pass(1);
    assert_int_equal(rig_receive(&w.rig, g.queue, 1)->messages->body.len, 6);
    drain(&g);
}

/* A stuck group copies beyond its limits. This one only waits for its consumer. */
static void a_group_with_a_postponed_message_is_not_stuck_at_its_barrier(void **state)
{
    struct group g = fill_after_consuming();

    (void)state;
    postpone_one(&g);
    assert_int_equal(rig_set(&w.rig, g.queue, "max_messages", 21), HF_OK);
    MUST(SEND, send, .queue = slice_text(g.queue), .count = 1,
         .entries =
             &(struct op_send_entry){.body = slice_text("urgent"), .priority = 1});
    reset(&g, 0);
    pass(1);
    const uint64_t copied = rig_stats(&w.rig, g.queue)->sent;

    assert_int_equal(consume(&g, 1), 0);
    pass(1);
    assert_int_equal(rig_stats(&w.rig, g.queue)->sent, copied);
}

/* ---- publishes with a delay ---- */

static void a_reset_selects_delayed_messages_by_their_due_time(void **state)
{
    struct group g = join(0);

    (void)state;
    (void)join_as(1, (struct op_topic_subscribe){0});
    (void)publish(2000);
    for (int64_t i = 0; i < 20; i++) {
        publish_delayed(i < 10 ? 100 : 500);
    }
    drain(&g);
    reset(&g, w.routed_ms[2010]);
    rig_checkpoint(&w.rig);
    rig_reopen(&w.rig);
    drain(&g);
    pass(ABSENT_MS);
    (void)publish(10);
    reset(&g, w.rig.now_ms + 1); /* It still gets what it has missed while it rested. */
    drain(&g);
}

static void a_recalled_message_reaches_no_resting_late_or_reset_group(void **state)
{
    struct group resting = rest_with(0);

    (void)state;
    publish_delayed(5000);
    pass(1000);
    assert_int_equal(rig_stats(&w.rig, resting.queue)->scheduled, 1);
    recall();
    pass(5000);
    struct group late = join(2);

    drain(&late);
    drain(&resting);
    reset(&resting, 0);
    drain(&resting);
    pass(4 * DAY_MS);
    publish_delayed(
        5000); /* Its keys must also go when the topic is deleted while frozen. */
    MUST(FREEZE, freeze, .topic = TOPIC);
}

static void
a_group_replays_its_own_acked_messages_where_the_history_cannot(void **state)
{
    (void)state;
    w.retain_ms = 30 * DAY_MS;
    struct group g = join(0);

    (void)publish(10);
    pass(5000);
    const int64_t before_acks_ms = w.rig.now_ms;

    drain(&g);
    MUST(REPLAY, replay, .queue = slice_text(g.queue), .from = {true, before_acks_ms},
         .due_from = {true, 0});
    expect_from(&g, 0);
    drain(&g);
    pass(4 * DAY_MS);
    (void)publish(10);
    drain(&g);
    reset(&g, w.routed_ms[0]);
    drain(&g);
}

#define RULE(name) cmocka_unit_test_setup_teardown(name, open_topic, close_topic)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_group_gets_the_log_once_and_in_order),
        RULE(absent_groups_take_no_copies_and_no_places),
        RULE(age_takes_messages_from_a_resting_group_unless_its_retention_was_raised),
        RULE(on_an_old_topic_a_group_starts_where_its_consumer_asks),
        RULE(a_group_gets_the_history_later_if_it_is_still_unused),
        RULE(a_message_in_progress_is_not_copied_again_with_the_history),
        RULE(a_postponed_message_is_not_copied_again_with_the_history),
        cmocka_unit_test(a_blocked_key_does_not_stop_the_copying_from_level_9),
        cmocka_unit_test(one_message_of_the_history_is_replayed_from_level_10),
        cmocka_unit_test(the_history_keeps_the_rank_0_from_level_11),
        RULE(a_replayed_message_of_the_history_outlives_its_ttl),
        RULE(only_what_every_group_has_got_gives_way_to_a_budget),
        RULE(a_purge_and_an_unsubscribe_reach_a_resting_group),
        RULE(a_replay_can_end_before_the_present),
        RULE(the_filter_of_a_subscription_applies_to_the_history),
        RULE(the_checks_of_an_absent_producer_group_block_no_others),
        RULE(a_group_keeps_its_claim_when_it_must_subscribe),
        RULE(a_gap_of_time_ends_no_claim),
        RULE(a_group_with_only_a_lag_is_not_empty),
        RULE(the_export_of_a_frozen_group_includes_its_lag),
        RULE(a_purge_of_ready_messages_counts_the_lag_and_spares_delayed_ones),
        RULE(the_lag_stays_exact_after_a_purge_by_time),
        RULE(a_move_takes_the_lag_or_fails),
        RULE(the_last_group_stops_resting),
        RULE(a_group_replays_its_own_acked_messages_where_the_history_cannot),
        RULE(a_recalled_message_reaches_no_resting_late_or_reset_group),
        RULE(a_full_group_is_reset_in_order_and_in_small_steps),
        RULE(a_reset_keeps_the_order_in_a_full_budget),
        RULE(an_urgent_new_message_does_not_stop_a_reset),
        RULE(a_group_with_a_postponed_message_is_not_stuck_at_its_barrier),
        RULE(a_reset_selects_delayed_messages_by_their_due_time),
        RULE(an_unsubscribed_group_keeps_its_lag_and_gets_nothing_later),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
