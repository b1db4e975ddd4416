/* group_delay.c: see group_delay.h.
 *
 * Scheduled messages are not indexed by group. So the queue remembers when the last
 * message with the longer delay can be due, and a send searches the schedule up to that
 * time. If that part is too long to search, the message waits until that time. */
#include "raftlog/machine/lease/group_delay.h"

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/standing.h"

void group_delay_configure(struct machine *m, struct queue *q,
                           const struct queue_config *config)
{
    int64_t old_ms = q->config.value[QUEUE_delay];

    if (m->level >= 4 && q->scheduled > 0 && config->value[QUEUE_delay] < old_ms &&
        m->now_ms + old_ms > q->old_delay_until_ms) {
        q->old_delay_until_ms = m->now_ms + old_ms;
        queue_changed(&m->queues, q);
    }
}

/* Whether this scheduled message belongs to the group. One that waits for a retry does not count,
 * because it blocks its group anyway. */
static bool is_of_group(struct machine *m, const struct queue *q, uint64_t id,
                        struct slice value, struct slice group)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;
    struct slot slot;

    if (!place_slot(m, value, &slot) || place_is_purged(q, id, &slot) ||
        (slot.flags & SLOT_GROUPED) == 0 || standing_is_between_attempts(&slot)) {
        return false;
    }
    return group_name_of(m, id, copy, &name) && slice_equal(name, group);
}

/* Returns the group's last due time between from_ms and until_ms, or 0 if it has none. If the
 * search is cut short, it returns until_ms. */
static int64_t last_due_ms(struct machine *m, const struct queue *q, struct slice group,
                           int64_t from_ms, int64_t until_ms)
{
    int64_t last_ms = 0;
    int64_t at_ms = from_ms;
    uint64_t id = 0;
    struct slice value;

    for (uint32_t seen = 0;
         due_first(m, q->number, LANE_SCHEDULED, at_ms, id, &at_ms, &id, &value) &&
         at_ms <= until_ms;
         seen++, id++) {
        if (STEP_REACHED(ORDER_SEARCHED, seen)) {
            return until_ms;
        }
        last_ms = is_of_group(m, q, id, value, group) ? at_ms : last_ms;
    }
    return last_ms;
}

static int64_t later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

void group_delay_keep_order(struct machine *m, const struct queue *q,
                            struct op_send_entry *e)
{
    /* An earlier message may be due and not READY yet. The new message stays behind it only if it
     * is scheduled too, so it is due in the next millisecond at the earliest. */
    int64_t next_ms = m->now_ms + 1;
    int64_t latest_ms = m->now_ms + q->config.value[QUEUE_max_delay];
    struct op_error ignored = {0}; /* The send itself reports this error. */
    int64_t last_ms;
    int64_t due_ms;

    if (e->group.data == NULL || q->scheduled == 0 ||
        (e->delay.set && e->deliver_at.set) ||
        send_decide_due(m, q, e, &due_ms, &ignored) != HF_OK) {
        return;
    }
    last_ms = last_due_ms(m, q, e->group, due_ms > m->now_ms ? due_ms + 1 : 0,
                          later(q->old_delay_until_ms, next_ms));
    if (last_ms != 0) {
        last_ms = later(last_ms, next_ms);
        e->delay.set = false;
        e->deliver_at =
            (struct optional_ms){true, last_ms < latest_ms ? last_ms : latest_ms};
    }
}
