/* clock_watch.c: what a node does when the wall clocks and cluster time are far apart.
 *
 * cluster_time.h has the rules. The leader changes the offset of dates at once, because a date
 * that is set with a wrong offset stays wrong, and because that change can be undone. It steps
 * cluster time only after a wait. Every node logs a gap that lasts, with its cause. */
#include "raftlog/node/node.h"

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

static void on_offset_logged(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)status; /* After a failure, the next tick still finds the difference. */
    (void)reply;
}

/* Every entry carries the offset, so only an idle leader must add one. */
static void log_offset(struct raftlog *r)
{
    static const uint8_t no_fields = 0x80;
    const struct command noop = {.type = OP_NOOP, .body = slice_of(&no_fields, 1)};

    if (r->time.offset_ms != applied_offset_ms(r) && r->propose.in_flight == 0 &&
        r->propose.waiting == NULL) {
        (void)raftlog_propose(r, &noop, on_offset_logged, NULL);
    }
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
        log_offset(r);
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
    uint8_t body[8];

    if (by_ms == 0) {
        return;
    }
    propose_flush(&r->propose);
    if (r->propose.waiting != NULL) {
        return; /* tried again in a second */
    }
    command_pack_grace(raftlog_now_ms(r) + by_ms + LIMIT_STEP_GRACE_MS, body);
    command.body = slice_of(body, sizeof body);
    if (raftlog_propose(r, &command, on_step_grace, r) != HF_OK) {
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
