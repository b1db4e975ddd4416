/* monitored.c: choose the queues that get metrics.
 *
 * The first by name always do, so that dashboards and autoscalers can rely on them. The other
 * places go to the queues that an alert is most likely to concern, judged from memory alone.
 *
 * Metrics have no pages. If the figures of some queues take long searches, those of the
 * remaining ones are brief (read.h). */
#include "proto/slice_ops.h"
#include "raftlog/machine/read.h"
#include "raftlog/machine/steps.h"

#include <sys/param.h>

#define QUEUES_BY_NAME 200U
#define QUEUES_MAX     500U
#define DAY_MS         86400000

enum urgency { EXPIRING, UNATTENDED, DEAD_LETTERS, BACKLOG, USED, UNUSED, URGENCIES };

/* Returns URGENCIES for a queue that does not compete for a place. */
static enum urgency urgency_of(const struct queue *q, struct slice last_by_name,
                               int64_t now_ms)
{
    if ((q->flags & QUEUE_DELETED) != 0 || queue_is_holding(q) ||
        slice_compare(slice_of(q->name, q->name_len), last_by_name) <= 0) {
        return URGENCIES;
    }
    if (q->ready + q->parked > 0 && q->config.value[QUEUE_retention] != 0 &&
        q->earliest_ms[LANE_CHORE] < now_ms + DAY_MS) {
        return EXPIRING;
    }
    if (q->ready > q->dead_held && q->leased == 0) {
        return UNATTENDED;
    }
    if (q->parked + q->dead_away > 0) {
        return DEAD_LETTERS;
    }
    return q->ready > 0 ? BACKLOG : q->sent > 0 ? USED : UNUSED;
}

static struct slice add(struct machine *m, const struct queue *q, int64_t now_ms,
                        uint64_t mark, struct op_queue_list_reply *list)
{
    struct op_queue_info *info = &list->queues[list->count++];

    info->name = slice_of(q->name, q->name_len);
    read_figures(m, q, now_ms, machine_read_is_spent(m, mark), info);
    return info->name;
}

bool machine_monitored(struct machine *m, int64_t now_ms, struct arena *arena,
                       struct machine_monitored *out)
{
    const uint64_t mark = machine_read_mark(m);
    uint32_t places[URGENCIES + 1] = {0};
    uint8_t name[LIMIT_QUEUE_NAME];
    struct slice last = slice_text("");
    uint32_t len;
    uint32_t number;

    *out = (struct machine_monitored){
        .list.queues = arena_get(arena, QUEUES_MAX * sizeof *out->list.queues)};
    if (out->list.queues == NULL) {
        return false;
    }
    /* Take one step of counting dead letters. The daemon takes any further steps in later turns. */
    (void)STEP_HIT(DEAD_COUNTED, machine_count_dead_letters(m, STEP(DEAD_COUNTED)));
    while (out->list.count < QUEUES_BY_NAME &&
           queue_next_name(m->store, last, name, &len, &number) &&
           queue_find_number(&m->queues, number) != NULL) {
        last = add(m, queue_find_number(&m->queues, number), now_ms, mark, &out->list);
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        places[urgency_of(m->queues.all[i], last, now_ms)]++;
    }
    for (uint32_t u = 0, left = QUEUES_MAX - out->list.count; u < URGENCIES; u++) {
        const uint32_t omitted = places[u] - MIN(places[u], left);

        out->omitted += omitted;
        out->omitted_waiting += u < USED ? omitted : 0;
        places[u] -= omitted;
        left -= places[u];
    }
    for (uint32_t i = 0; i < m->queues.count && out->list.count < QUEUES_MAX; i++) {
        const enum urgency u = urgency_of(m->queues.all[i], last, now_ms);

        if (u < URGENCIES && places[u] > 0) {
            places[u]--;
            (void)add(m, m->queues.all[i], now_ms, mark, &out->list);
        }
    }
    return true;
}
