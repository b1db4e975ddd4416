/* test_group_life.c: the states of a consumer group, and its moves (routing/group_state.h).
 *
 *     test_group_life                 run the tests
 *     test_group_life write SEED FILE write the log of a walk at level 8, if it makes every move
 *
 * A walk applies random commands to three groups, and ignores rejections. test_backfill.c checks what
 * groups deliver. stored/groups.log.xz is the walk of seed 35, and groups.digests is what
 * `replay apply` of release 0.7.0 prints for it. Never write them again. */
#include "raftlog/level.h"
#include "raftlog/machine/routing/backfill.h"
#include "tests/lib/rig.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define STEPS        6000U
#define DIGEST_EVERY 64U
#define ABSENT_MS    (LIMIT_ABSENT_AFTER_DEFAULT_MS + 1)
#define WEEK_MS      (7 * 86400000LL)
#define TOPIC        slice_text("t")

#define ASK(code, member, ...)                                                         \
    rig_apply(&rig, &(struct op_request){.op = OP_##code, .member = {__VA_ARGS__}})

static struct rig rig;
static bool was_made[GROUP_STATES][GROUP_STATES];

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names
void __real_group_state_enter(struct queue *q, enum group_state state);
void __wrap_group_state_enter(struct queue *q, enum group_state state);

void __wrap_group_state_enter(struct queue *q, enum group_state state)
{
    const enum group_state from = group_state_of(q);

    assert_in_range(from, 0, GROUP_STATES - 1);
    if (!group_state_permits(from, state)) {
        fail_msg("entry %" PRIu64 " moves a group from state %d to %d", rig.index + 1,
                 from, state);
    }
    was_made[from][state] = true;
    __real_group_state_enter(q, state);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static void assert_all_valid(void)
{
    for (uint32_t i = 0; i < rig.machine->queues.count; i++) {
        assert_true(group_state_is_valid(rig.machine->queues.all[i]));
    }
}

static void assert_every_move_was_made(void)
{
    for (enum group_state from = GROUP_SUBSCRIBED; from < GROUP_STATES; from++) {
        for (enum group_state to = GROUP_OUTSIDE; to < GROUP_STATES; to++) {
            if (to != from && group_state_permits(from, to) && !was_made[from][to]) {
                fail_msg("no group has moved from state %d to %d", from, to);
            }
        }
    }
}

/* ---- the walk ---- */

static uint32_t below(unsigned *seed, uint32_t end)
{
    return (uint32_t)rand_r(seed) % end;
}

static void pass(int64_t ms)
{
    rig.now_ms += ms;
    ASK(NOOP, noop, .body = slice_text(""));
}

static void publish(uint32_t count)
{
    struct op_send_entry entries[LIMIT_BATCH];

    for (uint32_t i = 0; i < count; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("m")};
    }
    ASK(PUBLISH, publish, .topic = TOPIC, .entries = entries, .count = count,
        .history = true);
}

static void consume(const char *name, uint32_t most)
{
    const struct op_receive_reply *got = rig_receive(&rig, name, most);
    struct op_settle_entry acks[LIMIT_BATCH];

    for (uint32_t i = 0; i < got->count; i++) {
        acks[i] = (struct op_settle_entry){.receipt = got->messages[i].receipt};
    }
    if (got->count > 0) {
        ASK(SETTLE, settle, .queue = slice_text(name), .kind = SETTLE_ACK,
            .entries = acks, .count = got->count);
    }
}

static void act_as_operator(unsigned *seed, const char *name)
{
    const struct slice queue = slice_text(name);
    const struct optional_ms from = {true, rig.now_ms - below(seed, 20 * ABSENT_MS)};

    switch (below(seed, 12)) {
    case 0:
        ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = queue);
        break;
    case 1:
    case 2:
        ASK(TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = TOPIC, .queue = queue);
        break;
    case 3:
        ASK(QUEUE_DELETE, queue_delete, .queue = queue, .force = true);
        break;
    case 4:
    case 9:
        (void)rig_set(&rig, name, "max_messages", below(seed, 2) * 3LL);
        ASK(REPLAY, replay, .queue = queue, .from = from, .due_from = from);
        break;
    case 5:
        ASK(QUEUE_PURGE, queue_purge, .queue = queue,
            .states = below(seed, 2) << MESSAGE_READY);
        break;
    case 6:
        ASK(REDRIVE_START, redrive_start, .queue = queue, .whole = true,
            .target = slice_text("target"));
        break;
    case 7:
        ASK(SEND, send, .queue = queue, .count = 1,
            .entries = &(struct op_send_entry){.body = slice_text("u"), .priority = 1});
        break;
    case 8:
        ASK(TOPIC_HISTORY, topic_history, .topic = TOPIC, .before = from);
        break;
    default:
        (void)rig_set(&rig, name, "max_messages", 0);
    }
}

static void step(unsigned *seed)
{
    const char *const names[] = {"t:a", "t:b", "t:c"};
    const char *name = names[below(seed, 3)];
    const struct slice queue = slice_text(name);
    const uint32_t dice = below(seed, 100);
    struct machine_queue found;

    rig_fresh(&rig);
    if (machine_find_queue(rig.machine, queue, &found) != HF_OK) {
        (void)rig_create_with(&rig, name, "retention", WEEK_MS, NULL);
    } else if (dice < 12) {
        publish(below(seed, 30) == 0 ? LIMIT_BATCH : 1 + below(seed, 5));
    } else if (dice < 22) {
        consume(name, 1 + below(seed, LIMIT_BATCH));
    } else if (dice < 50) {
        (void)rig_fire(&rig, found.number);
    } else if (dice < 53) {
        (void)rig_fire_due(&rig);
    } else if (dice < 70) {
        pass(dice < 62 ? ABSENT_MS : 1 + below(seed, 2) * 1000);
    } else if (dice < 72) {
        ASK(QUEUE_CREATE, queue_create, .queue = queue, .ensure = true,
            .from_first = machine_level(rig.machine) >= 9);
    } else if (dice < 80) {
        ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = queue,
            .history = true, .from_first = below(seed, 2) == 0);
    } else {
        act_as_operator(seed, name);
    }
}

/* Random commands seldom end a rest in these ways. */
static void end_rest(bool unsubscribes, bool wakes, bool purges, bool rejoins)
{
    const struct slice queue = slice_text("t:z");

    (void)rig_create_with(&rig, "t:z", "retention", WEEK_MS, NULL);
    ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = queue,
        .history = true);
    (void)rig_fire_due(&rig);
    pass(ABSENT_MS);
    (void)rig_fire_due(&rig);
    publish(3);
    (void)rig_fire_due(&rig);
    if (unsubscribes) {
        ASK(TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = TOPIC, .queue = queue);
    }
    if (wakes) {
        consume("t:z", 1);
    }
    if (purges) {
        ASK(QUEUE_PURGE, queue_purge, .queue = queue);
    }
    if (purges || !wakes) {
        ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = queue,
            .history = rejoins);
    }
    assert_all_valid();
    ASK(QUEUE_DELETE, queue_delete, .queue = queue, .force = true);
}

static void walk(unsigned seed, uint32_t level)
{
    rig_level(&rig, level);
    ASK(TOPIC_CREATE, topic_create, .topic = TOPIC);
    ASK(TOPIC_HISTORY, topic_history, .topic = TOPIC, .keep_ms = 40 * ABSENT_MS);
    (void)rig_create_with(&rig, "target", "retention", 60000LL, NULL);
    (void)rig_create(&rig, "t:y");
    ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = slice_text("t:y"));
    for (uint32_t ways = 0; ways < 16; ways++) {
        end_rest((ways & 1) != 0, (ways & 2) != 0, (ways & 4) != 0, (ways & 8) != 0);
    }
    ASK(QUEUE_DELETE, queue_delete, .queue = slice_text("t:y"), .force = true);
    for (uint32_t i = 0; i < STEPS; i++) {
        step(&seed);
        assert_all_valid();
    }
}

static int write_log(unsigned seed, const char *path)
{
    struct op_buffer log = {0};
    FILE *file = fopen(path, "w");

    if (file == NULL) {
        perror(path);
        return 1;
    }
    rig_open_at(&rig, LEVEL_LOWEST);
    rig.log = &log;
    walk(seed, 8);
    const bool is_written = fwrite(log.data, 1, log.len, file) == log.len;

    assert_every_move_was_made();
    rig_done(&rig);
    op_buffer_done(&log);
    return fclose(file) == 0 && is_written ? 0 : 1;
}

/* ---- tests ---- */

static void a_stored_log_makes_every_move_and_keeps_its_digests(void **state)
{
    static uint8_t entry[65536];
    FILE *log = popen("xz -dc '" STORED "/groups.log.xz'", "r"); // NOLINT(cert-env33-c)
    FILE *digests = fopen(STORED "/groups.digests", "r");
    char expected[64];
    char line[64];
    uint32_t len;

    (void)state;
    assert_true(log != NULL && digests != NULL);
    rig_open_at(&rig, LEVEL_LOWEST);
    while (fread(&len, sizeof len, 1, log) == 1) {
        assert_in_range(len, 1, sizeof entry);
        assert_int_equal(fread(entry, 1, len, log), len);
        rig_fresh(&rig);
        assert_int_equal(rig_apply_entry(&rig, slice_of(entry, len)), HF_OK);
        assert_all_valid();
        if (rig.index % DIGEST_EVERY == 0) {
            (void)snprintf(line, sizeof line, "%" PRIu64 " %016" PRIx64 "\n", rig.index,
                           rig_digest(&rig));
            assert_non_null(fgets(expected, sizeof expected, digests));
            assert_string_equal(line, expected);
        }
    }
    assert_int_equal(pclose(log), 0);
    assert_int_equal(fclose(digests), 0);
    assert_every_move_was_made();
    rig_verify(&rig);
    rig_done(&rig);
}

/* HOLDFAST_SEED sets the seed. */
static void groups_stay_within_the_table(void **state)
{
    const char *given = getenv("HOLDFAST_SEED");

    (void)state;
    rig_open_at(&rig, LEVEL_LOWEST);
    walk(given != NULL ? (unsigned)strtoul(given, NULL, 10) : 2, LEVEL_HIGHEST);
    rig_verify(&rig);
    rig_done(&rig);
}

static void verify_rejects_flags_that_the_table_lacks(void **state)
{
    /* Filling without a gap, resting with a subscription, left, a claim without a gap, an unknown bit. */
    const uint32_t wrong[] = {4, 1 | 16, 2048, GROUP_CLAIMS, 1U << 20};
    char why[256];

    (void)state;
    rig_open_at(&rig, LEVEL_LOWEST);
    rig_level(&rig, LEVEL_HIGHEST);
    ASK(TOPIC_CREATE, topic_create, .topic = TOPIC);
    assert_int_equal(rig_create(&rig, "t:a"), HF_OK);
    ASK(TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = slice_text("t:a"),
        .history = true);
    rig_verify(&rig);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct queue *q = queue_find(&rig.machine->queues, slice_text("t:a"));

        q->backfill.flags = wrong[i];
        queue_changed(&rig.machine->queues, q);
        assert_int_not_equal(machine_verify(rig.machine, why, sizeof why), HF_OK);
        assert_non_null(strstr(why, "no state of a group"));
    }
    rig_done(&rig);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stored_log_makes_every_move_and_keeps_its_digests),
        cmocka_unit_test(groups_stay_within_the_table),
        cmocka_unit_test(verify_rejects_flags_that_the_table_lacks),
    };

    if (argc == 4) {
        return write_log((unsigned)strtoul(argv[2], NULL, 10), argv[3]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
