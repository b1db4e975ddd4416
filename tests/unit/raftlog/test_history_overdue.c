/* test_history_overdue.c: a topic's history has a message that is due, but that no FIRE has reached. */
#include "tests/unit/raftlog/frozen_rig.h"

#define TOPIC    slice_text("t")
#define GROUP    "t:g"
#define DELAY_MS 1000

/* Give the topic a group, and publish one delayed message with the key "k". Returns its time. */
static int64_t publish_delayed(struct rig *r)
{
    struct op_send_entry entry = {.body = slice_text("x"),
                                  .keys = slice_text("\x91\xa1k"),
                                  .delay = {true, DELAY_MS}};

    MUST(r, TOPIC_CREATE, topic_create, .topic = TOPIC);
    assert_int_equal(rig_create(r, GROUP), HF_OK);
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
         .queue = slice_text(GROUP));
    MUST(r, PUBLISH, publish, .topic = TOPIC, .entries = &entry, .count = 1,
         .history = true);
    return r->now_ms++;
}

static void reset(struct rig *r, int64_t to_ms)
{
    MUST(r, REPLAY, replay, .queue = slice_text(GROUP), .from = {true, to_ms},
         .due_from = {true, to_ms});
}

static uint64_t count_ready(struct rig *r)
{
    r->now_ms++;
    (void)rig_fire_due(r);
    return rig_stats(r, GROUP)->ready;
}

/* ---- resets ---- */

/* A purge that spares the message makes the reset's copy of it, without a FIRE. */
static uint64_t count_after_reset(struct rig *r)
{
    const int64_t sent_ms = publish_delayed(r);

    reset(r, sent_ms);
    r->now_ms += DELAY_MS;
    MUST(r, QUEUE_PURGE, queue_purge, .queue = slice_text(GROUP),
         .before = {true, sent_ms + DELAY_MS});
    return count_ready(r);
}

static void a_reset_replaces_the_overdue_copy(void **state)
{
    assert_int_equal(count_after_reset(*state), 1);
}

static void a_reset_leaves_both_copies_below_level_11(void **state)
{
    assert_int_equal(count_after_reset(*state), 2);
}

/* ---- recalls ---- */

struct commands {
    struct op_request cancels;
    struct op_request marks;
};

/* Find what to recall, as the leader does. */
static struct commands search(struct rig *r, struct arena *arena)
{
    const struct op_topic_recall op = {.topic = TOPIC, .key = slice_text("k")};
    struct commands found = {
        .cancels = {.op = OP_TX},
        .marks = {.op = OP_TOPIC_HISTORY,
                  .topic_history = {.topic = TOPIC, .force = true}}};
    struct op_error error = {0};

    assert_int_equal(machine_recall_cancels(r->machine, &op, (struct slice){0}, arena,
                                            &found.cancels.tx, &error),
                     HF_OK);
    assert_int_equal(machine_recall_kept(r->machine, &op, (struct slice){0}, arena,
                                         &found.marks.topic_history.recalled, &error),
                     HF_OK);
    return found;
}

static void a_recall_after_the_due_time_finds_nothing(void **state)
{
    struct rig *r = *state;

    r->now_ms = publish_delayed(r) + DELAY_MS;
    MUST(r, NOOP, noop, .body = slice_text(""));
    assert_int_equal(rig_stats(r, GROUP)->scheduled, 1);
    const struct commands found = search(r, &r->arena);

    assert_int_equal(found.cancels.tx.count, 0);
    assert_int_equal(found.marks.topic_history.recalled.len, 0);
}

/* The message becomes due between the leader's search and its commands. Then the group is reset. */
static uint64_t count_after_late_recall(struct rig *r, int status_of_marks)
{
    const int64_t sent_ms = publish_delayed(r);
    struct arena arena;

    arena_init(&arena, SIZE_MAX);
    const struct commands found = search(r, &arena);

    r->now_ms += DELAY_MS;
    assert_int_equal(rig_apply(r, &found.cancels)->error.status, HF_OK);
    assert_int_equal(rig_apply(r, &found.marks)->error.status, status_of_marks);
    arena_done(&arena);
    reset(r, sent_ms);
    return count_ready(r);
}

static void a_late_recall_also_reaches_the_history(void **state)
{
    assert_int_equal(count_after_late_recall(*state, HF_OK), 0);
}

static void a_late_recall_misses_the_history_below_level_11(void **state)
{
    assert_int_equal(count_after_late_recall(*state, HF_E_MESSAGE_NOT_FOUND), 1);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(11, a_reset_replaces_the_overdue_copy),
        AT_LEVEL(10, a_reset_leaves_both_copies_below_level_11),
        AT_LEVEL(11, a_recall_after_the_due_time_finds_nothing),
        AT_LEVEL(11, a_late_recall_also_reaches_the_history),
        AT_LEVEL(10, a_late_recall_misses_the_history_below_level_11),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
