/* leader_space.c: purge expendable data when the disk, the quota or a budget is short of room.
 *
 * raftlog/machine/admission/expendable.h has the rule. For the disk and the quota, the leader
 * removes as much as the last look asked for, and then waits for a checkpoint, which frees the
 * pages. Budgets show the effect at once, and take turns. */
#include "broker/base/log.h"
#include "broker/daemon/leader/leader_inside.h"
#include "raftlog/machine/admission/room.h"

#include <stdio.h>
#include <sys/param.h>

#define LOOK_MS 20
/* The pause after a search that found nothing to remove. */
#define IDLE_MS 1000
#define LOG_MS  60000
/* For the disk and the quota, an eighth of the state is spared, and at most this much. */
#define SPARED_BYTES (16U << 20)

static void warn(struct leader *l, const struct shortage *shortage,
                 const struct expendable *found)
{
    static const struct {
        const char *what, *why;
    } words[EXPENDABLE_KINDS] = {
        [EXPENDABLE_JOBS] = {"finished jobs from the history", ""},
        [EXPENDABLE_BUNDLES] = {"ended bundles", ""},
        [EXPENDABLE_ACKED] = {"acked messages", " (retain_acked_low_disk)"},
        [EXPENDABLE_GUEST] = {"unread messages", " (" ROOM_GUEST_LABEL ")"}};
    const size_t places = sizeof l->space.logged_ms / sizeof l->space.logged_ms[0];
    int64_t *logged_ms =
        &l->space.logged_ms[(found->queue * EXPENDABLE_KINDS + found->kind) % places];
    const int64_t clock_ms = raftlog_clock_ms(l->log);
    char cause[LIMIT_PATTERN + 32] = "disk space is low";

    if (*logged_ms != 0 && clock_ms - *logged_ms < LOG_MS) {
        return;
    }
    *logged_ms = clock_ms;
    if (shortage->pattern.data != NULL) {
        (void)snprintf(cause, sizeof cause, "the budget of %.*s is full",
                       (int)shortage->pattern.len,
                       (const char *)shortage->pattern.data);
    }
    if (found->is_of_topic) {
        log_line(LOG_WARN, "topic",
                 "%s: deleting the oldest history of the topic %.*s early", cause,
                 (int)found->purge.queue.len, (const char *)found->purge.queue.data);
        return;
    }
    log_line(LOG_WARN, "queue", "%s: deleting the oldest %s of %.*s early%s", cause,
             words[found->kind].what, (int)found->purge.queue.len,
             (const char *)found->purge.queue.data, words[found->kind].why);
}

/* Propose a purge, and return about what it frees. 0: nothing should go, or the log is busy. */
static uint64_t purge(struct leader *l, const struct shortage *shortage,
                      void (*done)(void *ctx, int status, const struct op_reply *reply))
{
    struct op_request request = {.op = OP_QUEUE_PURGE};
    struct expendable found;

    if (!room_find_expendable(raftlog_machine(l->log), shortage, raftlog_now_ms(l->log),
                              &found)) {
        return 0;
    }
    warn(l, shortage, &found);
    request.queue_purge = found.purge;
    if (found.is_of_topic) {
        request = (struct op_request){.op = OP_TOPIC_HISTORY,
                                      .topic_history = {.topic = found.purge.queue,
                                                        .before = found.purge.before}};
    }
    return leader_propose_request(l, &request, done, l) == HF_OK ? found.bytes : 0;
}

/* ---- the disk and the quota ---- */

static void on_disk_purged(void *ctx, int status, const struct op_reply *reply)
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

static void relieve_disk(struct leader *l, int64_t clock_ms)
{
    struct shortage shortage;
    uint64_t freed;

    if (l->space.left_bytes == 0 && clock_ms >= l->space.look_ms) {
        l->space.look_ms = clock_ms + LOOK_MS;
        l->space.left_bytes = raftlog_excess_bytes(l->log);
    }
    if (l->space.left_bytes == 0) {
        return;
    }
    shortage = (struct shortage){.bytes = l->space.left_bytes,
                                 .is_precaution =
                                     !raftlog_lacks_space(l->log, SPACE_FOR_SEND)};
    if (!raftlog_lacks_space(l->log, SPACE_FOR_DRAIN)) {
        shortage.spared_bytes =
            MIN(machine_store_bytes(raftlog_machine(l->log)) / 8, SPARED_BYTES);
    }
    freed = purge(l, &shortage, on_disk_purged);
    l->space.purging = freed > 0;
    l->space.look_ms = clock_ms + (freed > 0 ? LOOK_MS : IDLE_MS);
    l->space.left_bytes = freed > 0 ? shortage.bytes - MIN(freed, shortage.bytes) : 0;
}

/* ---- budgets ---- */

static void on_budget_purged(void *ctx, int status, const struct op_reply *reply)
{
    struct leader *l = ctx;

    l->space.purging_budget = false;
    if (status == HF_OK && reply->error.status == HF_OK &&
        (reply->op == OP_TOPIC_HISTORY || reply->count.count > 0)) {
        l->space.budget_look_ms = 0;
        leader_free_space(l);
    }
}

static bool find_budget(struct leader *l, uint32_t place, int64_t clock_ms,
                        struct shortage *out)
{
    for (; room_find_shortage(raftlog_machine(l->log), place, out);
         place = out->budget + 1) {
        if (out->is_urgent || clock_ms >= l->space.budget_idle_ms[out->budget]) {
            return true;
        }
    }
    return false;
}

static void relieve_budget(struct leader *l, int64_t clock_ms)
{
    struct shortage shortage;

    l->space.budget_look_ms = clock_ms + LOOK_MS;
    if (find_budget(l, l->space.budget, clock_ms, &shortage) ||
        find_budget(l, 0, clock_ms, &shortage)) {
        l->space.budget = shortage.budget + 1;
        l->space.purging_budget = purge(l, &shortage, on_budget_purged) > 0;
        l->space.budget_idle_ms[shortage.budget] =
            l->space.purging_budget ? 0 : clock_ms + IDLE_MS;
    }
}

void leader_free_space(struct leader *l)
{
    int64_t clock_ms;

    if (l->log == NULL) {
        return;
    }
    clock_ms = raftlog_clock_ms(l->log);
    if (!l->space.purging) {
        relieve_disk(l, clock_ms);
    }
    if (!l->space.purging_budget && clock_ms >= l->space.budget_look_ms) {
        relieve_budget(l, clock_ms);
    }
}
