/* leader_space.c: when space is short, remove what has ended before sends are rejected.
 *
 * The oldest jobs of the largest history go first. Then acked messages follow, but only in queues
 * with retain_acked_low_disk=delete. Disks differ between nodes, so the leader decides, and logs
 * ordinary purges. It removes as much as the last look asked for, and then waits for a checkpoint,
 * which frees the pages. */
#include "broker/base/log.h"
#include "broker/daemon/leader/leader_inside.h"

#define LOOK_MS 20
/* The pause after a search that found nothing to remove. */
#define IDLE_MS    1000
#define LOG_MS     60000
#define STEP_BYTES (8u << 20)

static void on_purged(void *ctx, int status, const struct op_reply *reply)
{
    struct leader *l = ctx;

    (void)reply;
    l->space.purging = false;
    if (status == HF_OK && l->log != NULL) {
        raftlog_note_removal(l->log);
    } else {
        l->space.left_bytes = 0;
    }
    leader_free_space(l);
}

static void warn(struct leader *l, const struct machine_expendable *found,
                 int64_t clock_ms)
{
    int64_t *logged_ms =
        found->is_history ? &l->space.history_logged_ms : &l->space.logged_ms;

    if (*logged_ms != 0 && clock_ms - *logged_ms < LOG_MS) {
        return;
    }
    *logged_ms = clock_ms;
    log_line(LOG_WARN, "queue",
             "disk space is low: deleting the oldest %s of %.*s early%s",
             found->is_history ? "finished jobs from the history" : "acked messages",
             (int)found->queue.len, (const char *)found->queue.data,
             found->is_history ? "" : " (retain_acked_low_disk)");
}

/* False: there is nothing to remove, or the log is busy. */
static bool purge(struct leader *l, int64_t clock_ms)
{
    struct op_request request = {.op = OP_QUEUE_PURGE};
    uint64_t left = l->space.left_bytes;
    struct machine_expendable found;

    if (!machine_find_expendable(raftlog_machine(l->log),
                                 left < STEP_BYTES ? left : STEP_BYTES, &found)) {
        return false;
    }
    warn(l, &found, clock_ms);
    request.queue_purge =
        (struct op_queue_purge){.queue = found.queue,
                                .states = found.is_history ? 0 : 1u << MESSAGE_ACKED,
                                .history = found.is_history,
                                .before = {true, found.before_ms}};
    l->space.left_bytes -= found.bytes < left ? found.bytes : left;
    return leader_propose_request(l, &request, on_purged, l) == HF_OK;
}

void leader_free_space(struct leader *l)
{
    int64_t clock_ms;

    if (l->log == NULL || l->space.purging) {
        return;
    }
    clock_ms = raftlog_clock_ms(l->log);
    if (l->space.left_bytes == 0 && clock_ms >= l->space.look_ms) {
        l->space.look_ms = clock_ms + LOOK_MS;
        l->space.left_bytes = raftlog_excess_bytes(l->log);
    }
    if (l->space.left_bytes > 0) {
        l->space.purging = purge(l, clock_ms);
        l->space.look_ms = clock_ms + (l->space.purging ? LOOK_MS : IDLE_MS);
        l->space.left_bytes = l->space.purging ? l->space.left_bytes : 0;
    }
}
