/* sequence.c: see sequence.h. */
#include "tests/whole/sequence.h"
#include "tests/whole/host.h"
#include "tests/whole/ledger.h"
#include "tests/whole/truth.h"

#include "proto/check.h"
#include "tests/lib/probe.h"

#define SET_BACK_MS       (400 * DAY_MS)
#define SLEEP_MS          (8 * HOUR_MS)
#define OUTAGE_MS         HOUR_MS
#define WHOLE_MS          30000
#define DATE_TOLERANCE_MS 200
#define NOTICE_MS         100 /* The leader has heard of a sleep by then. */

enum step { SET_BACK, CORRECT, SLEEP, STOP, START, CHANGE_LEADER, RESTORE, STEPS };

static const char *const step_texts[STEPS] = {
    [SET_BACK] = "most clocks are set back",
    [CORRECT] = "the clocks are corrected",
    [SLEEP] = "the machines sleep",
    [STOP] = "all nodes stop",
    [START] = "all nodes start",
    [CHANGE_LEADER] = "the leader changes",
    [RESTORE] = "a backup is restored",
};

/* ---- the numbering ---- */

struct situation {
    unsigned nodes;
    bool is_stopped;
    bool is_wrong;
};

static bool is_possible(struct situation s, enum step step)
{
    switch (step) {
    case CORRECT:
        return s.is_wrong;
    case START:
        return s.is_stopped;
    case STOP:
    case SLEEP: /* On stopped nodes, it would only make the outage longer. */
        return !s.is_stopped;
    case CHANGE_LEADER:
        return !s.is_stopped && s.nodes > 1;
    default:
        return true;
    }
}

static struct situation after(struct situation s, enum step step)
{
    s.is_wrong = step == SET_BACK || (s.is_wrong && step != CORRECT);
    s.is_stopped = step == STOP || (s.is_stopped && step != START && step != RESTORE);
    return s;
}

static uint64_t count_of_length(struct situation s, unsigned length)
{
    uint64_t count = length == 0;

    for (enum step step = 0; length > 0 && step < STEPS; step++) {
        count += is_possible(s, step) ? count_of_length(after(s, step), length - 1) : 0;
    }
    return count;
}

uint64_t sequence_count(unsigned nodes, unsigned events)
{
    uint64_t count = 0;

    for (unsigned length = 1; length <= events; length++) {
        count += count_of_length((struct situation){.nodes = nodes}, length);
    }
    return count;
}

/* Returns the length of the sequence with this number, which counts from 1. */
static unsigned find_sequence(unsigned nodes, uint64_t number,
                              enum step steps[SEQUENCE_EVENTS_MAX])
{
    struct situation s = {.nodes = nodes};
    unsigned length = 1;

    CHECK(number >= 1 && number <= sequence_count(nodes, SEQUENCE_EVENTS_MAX));
    while (number > sequence_count(nodes, length)) {
        length++;
    }
    number -= sequence_count(nodes, length - 1);
    for (unsigned i = 0; i < length; i++) {
        for (steps[i] = 0;; steps[i]++) {
            const uint64_t count =
                is_possible(s, steps[i])
                    ? count_of_length(after(s, steps[i]), length - i - 1)
                    : 0;

            if (number <= count) {
                break;
            }
            number -= count;
        }
        s = after(s, steps[i]);
    }
    return length;
}

/* ---- the events ---- */

static struct {
    struct situation situation;
    struct verdict *verdict;
    unsigned right_host; /* Its clock is never set back; 0 = all are. */
} scene;

static void await_well(void)
{
    const int64_t end = clockwork_now() + WHOLE_MS;

    while (!host_all_well() && verdict_count(scene.verdict) == 0) {
        if (clockwork_now() > end) {
            violation(scene.verdict, "the cluster does not become well");
        }
        host_restore_members();
        probe_pause(100);
    }
}

static void for_host(enum step step, unsigned host)
{
    if (step == SET_BACK && host != scene.right_host) {
        truth_set_clock(host, truth_clock_error_ms(host) - SET_BACK_MS);
    } else if (step == CORRECT) {
        truth_set_clock(host, 0);
    } else if (step == STOP) {
        host_kill(host, false);
    } else if (step == START || step == RESTORE) {
        host_start(host);
    }
}

static void happen(enum step step)
{
    const unsigned nodes = scene.situation.nodes;

    printf("%s; ", step_texts[step]);
    if (step == SLEEP) {
        truth_sleep_all(SLEEP_MS);
    } else if (step == CHANGE_LEADER) {
        host_hand_over(host_leader(), 1 + host_leader() % nodes);
        probe_pause(500);
    } else if (step == RESTORE) {
        ledger_restore();
    }
    if (step == START || step == RESTORE) {
        truth_outage(OUTAGE_MS);
    }
    for (unsigned host = 1; host <= nodes; host++) {
        for_host(step, host);
    }
    scene.situation = after(scene.situation, step);
    if (!scene.situation.is_stopped) {
        await_well();
    }
}

static void wait_a_minute(void)
{
    probe_pause(MINUTE_MS);
    if (truth_clocks_are_right()) {
        truth_settled();
        ledger_check_date(DATE_TOLERANCE_MS);
    }
}

/* A restore takes the backup from before the preceding event, or from before the stop. */
static bool is_backup_due(const enum step *steps, unsigned length, unsigned next)
{
    for (unsigned i = next; i < length && (i <= next + 1 || steps[next] == STOP); i++) {
        if (steps[i] == RESTORE && (i > next || next == 0)) {
            return true;
        }
    }
    return false;
}

void sequence_conduct(const struct run_options *o, struct cluster *c, struct verdict *v)
{
    struct chance chance = chance_of(o->seed, 's');
    enum step steps[SEQUENCE_EVENTS_MAX];
    const unsigned length = find_sequence(o->nodes, o->seed, steps);

    scene.situation.nodes = o->nodes;
    scene.verdict = v;
    scene.right_host = o->nodes > 2 ? (unsigned)chance_below(&chance, o->nodes + 1) : 0;
    truth_init(o->nodes);
    ledger_start(c, v);
    for (unsigned i = 0; i < length && verdict_count(v) == 0; i++) {
        if (!scene.situation.is_stopped && is_backup_due(steps, length, i)) {
            CHECK(ledger_take_backup());
        }
        happen(steps[i]);
        if (scene.situation.is_stopped) {
            continue;
        }
        /* The next event mostly comes before the cluster has reacted to this one. */
        if (i + 1 < length && chance_is(&chance, 200)) {
            wait_a_minute();
        }
        probe_pause((int)chance_below(&chance, 2000));
        ledger_send_each_kind();
        probe_pause(NOTICE_MS);
        ledger_check_deliveries();
    }
    if (scene.situation.is_wrong) {
        happen(CORRECT);
    }
    if (scene.situation.is_stopped) {
        happen(START);
    }
    printf("a minute passes\n");
    wait_a_minute();
    ledger_send_each_kind();
    ledger_check_messages();
}
