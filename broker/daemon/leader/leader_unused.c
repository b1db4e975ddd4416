/* leader_unused.c: delete the queues that were unused for their `delete_unused_after`.
 *
 * The leader looks at such a queue a few times in that span. Any sign of use since the last
 * look begins the span anew. A new leader goes on from what its predecessors have recorded, so a
 * queue may go late, but not early. The span is measured by the node's own clock, since cluster
 * time can step forward.
 * raftlog/machine/unused.h has the other half. */
#include "broker/daemon/leader/leader_inside.h"
#include "broker/base/log.h"
#include "proto/planted.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define LOOKS_PER_SPAN 8
#define LOOK_MS_MAX    10000
#define LOOKS_PER_TURN 256u
/* The unused time is recorded after each eighth of the span, within these bounds. */
#define RECORD_MS_MIN 1000
#define RECORD_MS_MAX 3600000

struct deletion {
    struct metrics *metrics;
    char queue[LIMIT_QUEUE_NAME + 1];
};

static void on_deleted(void *ctx, int status, const struct op_reply *reply)
{
    struct deletion *d = ctx;

    if (status == HF_OK && reply->error.status == HF_OK) {
        d->metrics->queues_unused++;
        log_line(reply->count.count > 0 ? LOG_WARN : LOG_INFO, "queue",
                 "deleting %s with %" PRIu64 " messages, because it is temporary or "
                 "has delete_unused_after set",
                 d->queue, reply->count.count);
    }
    free(d);
}

/* Propose the deletion of an unused queue. If that fails, the next look at the queue
 * tries again. */
static void propose(struct leader *l, const struct machine_use *use)
{
    const struct op_request request = {
        .op = OP_QUEUE_DELETE,
        .queue_delete = {.queue = use->name, .force = true, .if_use = use->mark}};
    struct deletion *d = calloc(1, sizeof *d);

    if (d == NULL) {
        return;
    }
    d->metrics = l->metrics;
    memcpy(d->queue, use->name.data, use->name.len);
    if (leader_propose_request(l, &request, on_deleted, d) != HF_OK) {
        free(d);
    }
}

static void on_recorded(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)status;
    (void)reply; /* The next look compares again. */
}

/* Log the unused time if it has grown by a step, or has begun anew. */
static void record(struct leader *l, struct leader_queue *q,
                   const struct machine_use *use, int64_t unused_ms)
{
    const int64_t step_ms =
        MAX(MIN(use->after_ms / LOOKS_PER_SPAN, RECORD_MS_MAX), RECORD_MS_MIN);
    const struct op_request request = {.op = OP_QUEUE_SET,
                                       .queue_set = {.queue = use->name,
                                                     .attributes = slice_text("\x80"),
                                                     .if_use = MAX(use->mark, 1),
                                                     .unused_ms = (uint64_t)unused_ms}};

    if (unused_ms < use->unused_ms || unused_ms - use->unused_ms >= step_ms ||
        (unused_ms == 0 && q->has_unused_time)) {
        (void)leader_propose_request(l, &request, on_recorded, NULL);
        q->has_unused_time = unused_ms > 0;
    }
}

/* A receive that finds nothing is not logged, but must keep a consumer group from resting. */
static void renew(struct leader *l, const struct machine_use *use)
{
    const struct op_request request = {
        .op = OP_QUEUE_CREATE,
        .queue_create = {.queue = use->name, .ensure = true, .existed = true}};

    (void)leader_propose_request(l, &request, on_recorded, NULL);
}

static void look(struct leader *l, struct leader_queue *q, int64_t now_ms)
{
    bool awaited = q->line.count > 0 || q->aside.count > 0 || q->claimed > 0;
    int64_t clock_ms =
        PLANTED(gap_ends_unused_queue) ? now_ms : raftlog_clock_ms(l->log);
    struct machine_use use = {0};
    int64_t step_ms;

    if (!machine_queue_use(raftlog_machine(l->log), q->number, &use)) {
        return;
    }
    if (!q->was_looked_at) {
        q->was_looked_at = true;
        q->use_mark = use.mark;
        q->unused_since_ms = clock_ms - MIN(use.unused_ms, use.after_ms);
        q->has_unused_time = use.unused_ms > 0;
    }
    if (awaited || q->asked || use.mark == 0 || use.mark != q->use_mark) {
        q->unused_since_ms = clock_ms;
    }
    if (clock_ms - q->unused_since_ms > use.after_ms) {
        propose(l, &use);
    } else if ((awaited || q->asked) && use.renew_from_ms != 0 &&
               now_ms >= use.renew_from_ms) {
        renew(l, &use);
    } else if (use.is_recorded) {
        record(l, q, &use, clock_ms - q->unused_since_ms);
    }
    /* A receive that waits now may leave just before the next look, so it counts as a use then
     * too. */
    q->asked = awaited;
    q->use_mark = use.mark;
    step_ms = use.after_ms / LOOKS_PER_SPAN;
    wheel_arm(&l->looks, &q->look,
              now_ms + (step_ms < LOOK_MS_MAX ? step_ms : LOOK_MS_MAX));
}

void leader_delete_unused(struct leader *l, int64_t now_ms)
{
    struct wheel_item *item;

    for (uint32_t n = 0;
         n < LOOKS_PER_TURN && (item = wheel_pop(&l->looks, now_ms)) != NULL; n++) {
        look(l, OWNER(item, struct leader_queue, look), now_ms);
    }
}
