/* clock_watch.c: what a node does when the wall clocks and cluster time are far apart.
 *
 * cluster_time.h has the rules. The leader changes the offset of dates at once, because a date
 * that is set with a wrong offset stays wrong, and because that change can be undone. It steps
 * cluster time only after a wait. Every node logs a difference that lasts, with its cause.
 *
 * Cluster time can jump only at such a step and at the start of a term. The first entry after
 * either says how much of the time since the last stamp is a gap (raftlog/machine/seen_time.h). */
#include "raftlog/node/node.h"

#include "proto/planted.h"

#include <inttypes.h>
#include <stdlib.h>

#define TIME_IS_AHEAD                                                                  \
    "finds cluster time far ahead of most clocks, so messages for a date can come "    \
    "early: the cluster's date follows the clocks, so if they are wrong, correct them"

#define TIME_IS_BEHIND                                                                 \
    "finds the cluster's date behind most clocks, so messages for a date come late: "  \
    "it follows them within a minute, so if they are wrong, correct them now"

static int64_t applied_offset_ms(const struct raftlog *r)
{
    return r->machine != NULL ? date_offset_ms(r->machine) : 0;
}

int64_t raftlog_date_offset_ms(const struct raftlog *r)
{
    return r->serving ? r->time.offset_ms : applied_offset_ms(r);
}

int64_t raftlog_time_lag_ms(const struct raftlog *r)
{
    return cluster_time_lag_ms(&r->time);
}

/* The gap to the clocks of the majority that the applied offset leaves, if it is large. */
static int64_t far_ahead_ms(const struct raftlog *r)
{
    struct cluster_time copy = r->time;

    return cluster_time_far_ahead(&copy, applied_offset_ms(r), node_wall(r),
                                  node_mono(r));
}

const char *clock_watch_problem(const struct raftlog *r)
{
    const int64_t ahead_ms = far_ahead_ms(r);

    if (ahead_ms == 0) {
        return "";
    }
    return ahead_ms > 0 ? TIME_IS_AHEAD : TIME_IS_BEHIND;
}

void clock_watch_adjust_offset(struct raftlog *r, int64_t now)
{
    const int64_t by_ms = cluster_time_adjust_offset(&r->time, node_wall(r), now);

    if (by_ms != 0) {
        node_note(r, RAFTLOG_WARN,
                  "the cluster's date moves %s by %lld ms to follow the clocks of most "
                  "nodes: "
                  "if those are right, nothing needs to be done",
                  by_ms > 0 ? "back" : "forward", llabs(by_ms));
    }
}

static void on_time_logged(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)status; /* After a failure, the next tick still finds the difference. */
    (void)reply;
}

static bool counts_gaps(const struct raftlog *r)
{
    return machine_level(r->machine) >= LEVEL_SEEN_TIME;
}

static int64_t since_last_stamp_ms(const struct raftlog *r)
{
    return raftlog_now_ms(r) - machine_cluster_ms(r->machine);
}

/* Every entry carries the time and the offset, so only an idle leader must add one. */
static void log_time(struct raftlog *r)
{
    static const uint8_t no_fields = 0x80;
    const struct command noop = {.type = OP_NOOP, .body = slice_of(&no_fields, 1)};

    if (r->may_owe_gap || r->propose.in_flight != 0 || r->propose.waiting != NULL) {
        return;
    }
    if (r->time.offset_ms != applied_offset_ms(r) ||
        (counts_gaps(r) && since_last_stamp_ms(r) >= SEEN_TIME_IDLE_MS &&
         !PLANTED(idle_time_uncounted))) {
        (void)raftlog_propose(r, &noop, on_time_logged, NULL);
    }
}

void clock_watch_note_stamp(struct raftlog *r, int64_t stamp_ms)
{
    if (stamp_ms != r->last_stamp_ms) {
        r->last_stamp_ms = stamp_ms;
        r->last_stamp_mono_ms = node_mono(r);
    }
}

/* Only the node's own monotonic clock counts as a witness. The time that it has heard from others
 * may include a jump that was never committed. */
static int64_t gap_before_term_ms(const struct raftlog *r, int64_t now)
{
    const int64_t applied_ms = machine_cluster_ms(r->machine);
    const int64_t seen_ms =
        r->last_stamp_ms == applied_ms ? now - r->last_stamp_mono_ms : 0;
    const int64_t gap_ms = since_last_stamp_ms(r) - seen_ms;

    /* A smaller difference is the entry's way to this node, so a change of leader delays nothing. */
    return applied_ms > 0 && gap_ms > CLUSTER_TIME_NEAR_MS ? gap_ms : 0;
}

static void on_gap_logged(void *ctx, int status, const struct op_reply *reply)
{
    struct raftlog *r = ctx;

    (void)reply;
    r->is_logging_gap = false;
    r->may_owe_gap = r->may_owe_gap && status != HF_OK;
}

bool clock_watch_gap_comes_first(struct raftlog *r, int64_t now)
{
    uint8_t body[16] = {0};
    const struct command command = {.type = COMMAND_GRACE,
                                    .body = slice_of(body, sizeof body)};

    if (!r->may_owe_gap || r->is_logging_gap) {
        return r->may_owe_gap;
    }
    const int64_t gap_ms = gap_before_term_ms(r, now);

    r->may_owe_gap = gap_ms > 0 && counts_gaps(r) && !PLANTED(outage_is_no_gap);
    if (r->may_owe_gap) {
        command_pack_grace_with_gap(0, gap_ms, body);
        /* If this fails, the next turn of the loop tries again. */
        r->is_logging_gap =
            propose_add_first(&r->propose, &command, on_gap_logged, r) == HF_OK;
    }
    return r->may_owe_gap;
}

void clock_watch_tick(struct raftlog *r, int64_t now)
{
    const int64_t clock_ms = node_wall(r) - node_mono(r);

    /* The leader should not have to wait a second to hear that this clock has jumped. */
    if (llabs(clock_ms - r->own_clock_ms) > CLUSTER_TIME_GAP_MS &&
        r->own_clock_ms != 0) {
        report_clocks(r);
        report_all(r);
    }
    r->own_clock_ms = clock_ms;
    if (r->serving) {
        clock_watch_adjust_offset(r, now);
        log_time(r);
    }
}

static void on_step_grace(void *ctx, int status, const struct op_reply *reply)
{
    struct raftlog *r = ctx;

    (void)reply;
    cluster_time_stepped(&r->time, status == HF_OK);
}

/* Most clocks have agreed for a while that cluster time is behind. Who holds a lease sees
 * nothing of the step, so no lease ends by itself right after it. What was proposed before
 * keeps its time, and the grace is the first that is decided by the new one. */
static void step_forward(struct raftlog *r, int64_t now)
{
    int64_t by_ms = r->serving ? cluster_time_owes(&r->time, node_wall(r), now) : 0;
    struct command command = {.type = COMMAND_GRACE};
    uint8_t body[16];

    /* The command's form depends on the level at which it is applied. */
    if (by_ms == 0 || r->level_raising || r->may_owe_gap) {
        return;
    }
    propose_flush(&r->propose);
    if (r->propose.waiting != NULL || r->propose.in_flight == LIMIT_ENTRIES_IN_FLIGHT) {
        return; /* tried again in a second */
    }
    command_pack_grace_with_gap(raftlog_now_ms(r) + by_ms + LIMIT_STEP_GRACE_MS, by_ms,
                                body);
    command.body = slice_of(body, counts_gaps(r) && !PLANTED(step_is_no_gap) ? 16 : 8);
    /* raftlog_propose may delay a command, and let others be stamped before it. */
    if (node_check_propose(r) != HF_OK ||
        propose_add(&r->propose, &command, on_step_grace, r) != HF_OK) {
        return;
    }
    cluster_time_step(&r->time, by_ms);
    propose_flush(&r->propose);
    node_note(r, RAFTLOG_WARN,
              "cluster time steps forward by %" PRId64
              " ms, because the clocks of most nodes agree that it is behind",
              by_ms);
}

static void warn_of_gap(struct raftlog *r)
{
    const int64_t ahead_ms = far_ahead_ms(r);
    const int64_t own_ms =
        node_wall(r) - (raftlog_now_ms(r) - raftlog_date_offset_ms(r));
    const bool is_far =
        ahead_ms > 0 || (r->time.known && llabs(own_ms) > CLUSTER_TIME_GAP_MS);

    /* A gap of less than a second may only mean that a new offset is on its way. */
    r->gap_seconds = is_far ? r->gap_seconds + 1 : 0;
    if (r->gap_seconds != 2) {
        return;
    }
    if (ahead_ms > 0) {
        node_note(r, RAFTLOG_WARN,
                  "this node " TIME_IS_AHEAD " (the gap is %" PRId64 " ms)", ahead_ms);
    } else if (ahead_ms < 0) {
        node_note(r, RAFTLOG_WARN,
                  "this machine's wall clock differs by %" PRId64
                  " ms from cluster time, which is "
                  "behind most clocks and will follow them: if they are wrong, correct "
                  "them now",
                  own_ms);
    } else {
        node_note(r, RAFTLOG_WARN,
                  "this machine's wall clock differs by %" PRId64 " ms from cluster "
                  "time: check its time service",
                  own_ms);
    }
}

void clock_watch_second(struct raftlog *r, int64_t now)
{
    report_clocks(r);
    step_forward(r, now);
    warn_of_gap(r);
}
