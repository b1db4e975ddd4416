/* finish.c: the end of a drill: drain the queues, and run the checks that need the whole
 * history or a quiet cluster. */
#include "broker/tool/drill/drill.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define SENDS_MIN 50u
/* A drill that has stopped early still looks for lost messages, but not for long. */
#define SHORT_DRAIN_MS (2 * QUEUES_LEASE_MS)
/* After a jump of the cluster's clock, no lease expires for a minute. */
#define STUCK_MS         75000
#define LOOK_MS          100
#define DIGEST_MS        30000
#define LARGE_DIGESTS    3 /* Tries if each reads a large store. */
#define LARGE_TIMEOUT_MS 3600000

static void idle(struct drill *d, int64_t ms)
{
    int64_t end_ms = drill_now_ms(d) + ms;

    do {
        (void)drill_step(d);
    } while (drill_now_ms(d) < end_ms);
}

/* False: `state` says nothing, because requests were open or the cluster did not answer. */
static bool drain(struct drill *d, struct queues_state *state, struct hf_error *error)
{
    int64_t began_ms = drill_now_ms(d);
    int64_t active_ms = began_ms;
    uint64_t activity = 0;

    workload_drain(d->workload);
    d->draining = true;
    while (!drill_is_impatient()) {
        bool known;

        idle(d, LOOK_MS);
        known = d->view.idle && d->monitor.leader != 0 &&
                queues_inspect(&d->queues, drill_client(d), state, error) == HF_OK;
        (void)drill_step(d);
        if (known && (state->missing || (state->messages == 0 && d->view.idle))) {
            return true;
        }
        if (!known || activity != d->view.deliveries + d->leader_changes) {
            activity = d->view.deliveries + d->leader_changes;
            active_ms = drill_now_ms(d);
        }
        /* Messages count as stuck only if a working cluster has long delivered none. */
        if (drill_now_ms(d) - active_ms >= STUCK_MS) {
            return true;
        }
        if (drill_now_ms(d) - began_ms >=
            (drill_goes_on(d) ? DRILL_PATIENCE_MS : SHORT_DRAIN_MS)) {
            break;
        }
    }
    return false;
}

static void judge_messages(struct drill *d)
{
    struct queues_state state = {0};
    struct hf_error error = {0};
    bool known = drain(d, &state, &error);

    workload_stop(d->workload);
    d->workload = NULL;
    if (state.altered[0] != '\0') {
        journal_doubt(&d->journal, "%s", state.altered);
        checker_forget_violations(&d->checker);
        d->altered = true;
    } else if (known && state.missing && d->queues.unused_ms > 0 &&
               d->longest_gap_ms > d->queues.unused_ms / 2) {
        journal_doubt(&d->journal, "the drill was out of contact for so long that its "
                                   "queues have deleted themselves");
    } else if (known && (state.messages == 0 || !state.missing)) {
        d->drained = state.messages == 0;
        checker_end(&d->checker, state.messages);
    } else if (drill_goes_on(d)) {
        journal_doubt(&d->journal, "the drill could not receive its last messages%s%s",
                      error.status != HF_OK ? ": " : "", error.sentence);
    }
    if (state.purged > 0) {
        journal_warn(&d->journal,
                     "somebody has purged %" PRIu64 " of the drill's messages",
                     state.purged);
    }
    if (d->checker.out_of_memory) {
        journal_doubt(&d->journal, "the checker ran out of memory");
    }
}

/* Nodes are asked at slightly different moments, so a busy cluster needs several tries. */
static void compare_digests(struct drill *d)
{
    struct hf_node *nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    int64_t end_ms =
        drill_now_ms(d) + (d->options.local ? DRILL_PATIENCE_MS : DIGEST_MS);
    bool large = false;
    struct hf_error error = {0};
    size_t count;

    for (size_t i = 0; i < d->monitor.count; i++) {
        large |= d->monitor.nodes[i].answer.large_state != 0;
    }
    d->digests = DIGESTS_UNKNOWN;
    for (int tries = 1; nodes != NULL && drill_goes_on(d); tries++) {
        hf_client_set_timeout(d->monitor.client,
                              large ? LARGE_TIMEOUT_MS : d->t->timeout_ms);
        if (hf_cluster_status(d->monitor.client, 1, nodes, HF_MEMBERS_MAX, &count,
                              &error) == HF_OK &&
            checker_digests(&d->checker, nodes, tool_health_sort(nodes, count))) {
            d->digests = d->checker.violations[VIOLATION_different_digests] > 0
                             ? DIGESTS_DIFFERENT
                             : DIGESTS_SAME;
            break;
        }
        if (large ? tries == LARGE_DIGESTS : drill_now_ms(d) >= end_ms) {
            break;
        }
        idle(d, LOOK_MS);
    }
    if (d->digests == DIGESTS_UNKNOWN && drill_goes_on(d)) {
        journal_doubt(&d->journal, "the digests could not be compared: %s",
                      error.status != HF_OK
                          ? error.sentence
                          : "the nodes did not respond at the same log "
                            "index; try again when the cluster is idle");
    }
    free(nodes);
}

bool drill_run_check(struct drill *d, const char *when)
{
    char cluster[sizeof d->sandbox.cluster + 32];
    const char *set[] = {cluster, NULL};
    struct process_setup local = {
        .set = set, .drop = sandbox_foreign_variables, .janitor = &d->sandbox.janitor};
    struct process check = {0};
    char end[PROCESS_END_TEXT];
    int error;

    (void)snprintf(cluster, sizeof cluster, "HOLDFAST_CLUSTER=%s", d->sandbox.cluster);
    error = process_start_shell(&check, d->options.check,
                                d->options.local ? local : (struct process_setup){0});
    if (error != 0) {
        return journal_doubt(&d->journal, "cannot run --check: %s", strerror(error));
    }
    while (process_runs(&check) && drill_step(d)) {
    }
    d->check_ran = !process_runs(&check);
    d->check_passed = process_succeeded(&check);
    if (d->check_passed) {
        journal_note(&d->journal, "--check succeeded%s", when);
    } else if (d->check_ran) {
        journal_fail(&d->journal, "--check %s%s: %s", process_end_text(&check, end),
                     when, d->options.check);
    }
    process_print_output(&check, d->journal.out, "--check");
    process_kill(&check);
    return drill_goes_on(d);
}

static void judge_pauses(struct drill *d)
{
    char longest[FORMAT_SPAN];
    char limit[FORMAT_SPAN];

    if (d->options.max_pause_ms >= 0 &&
        d->pauses.longest_ms > d->options.max_pause_ms) {
        format_span(d->pauses.longest_ms, longest);
        format_span(d->options.max_pause_ms, limit);
        journal_fail(&d->journal, "sends paused for %s, and --max-pause is %s", longest,
                     limit);
    }
}

void drill_finish(struct drill *d)
{
    judge_messages(d);
    d->view.violated = d->checker.first != NULL;
    if (drill_goes_on(d) && d->checker.confirmed < SENDS_MIN) {
        journal_doubt(&d->journal,
                      "too little was sent: %" PRIu64
                      " sends were confirmed, and a verdict "
                      "needs %u",
                      d->checker.confirmed, SENDS_MIN);
    }
    if (drill_goes_on(d) && d->options.digest) {
        compare_digests(d);
    }
    if (d->checker.first != NULL) {
        journal_fail(&d->journal, "check %d: %s",
                     (int)json_integer_value(json_object_get(d->checker.first, "rule")),
                     json_string_value(json_object_get(d->checker.first, "text")));
    }
    if (drill_goes_on(d) && d->options.check != NULL) {
        (void)drill_run_check(d, "");
    }
    judge_pauses(d);
}
