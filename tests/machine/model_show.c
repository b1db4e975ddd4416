/* model_show.c: what can be looked at: lists of messages, and schedules. */
#include "tests/machine/model_inside.h"

bool model_check_schedule(struct model *m, int queue,
                          const struct op_schedule_count *op,
                          const struct op_schedule_count_reply *got)
{
    int64_t from = op->from.set ? op->from.value : 0;
    int64_t to = op->to.set ? op->to.value : INT64_MAX;
    uint64_t total = 0;
    uint64_t sum = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        total += msg->queue == queue && msg->state == MESSAGE_SCHEDULED &&
                 msg->due_ms >= from && msg->due_ms < to;
    }
    for (uint32_t b = 0; b < got->bucket_count; b++) {
        int64_t start = got->buckets[b].start_ms;
        uint64_t n = 0;

        for (uint32_t i = 0; i < m->count; i++) {
            const struct model_message *msg = &m->messages[i];

            n += msg->queue == queue && msg->state == MESSAGE_SCHEDULED &&
                 msg->due_ms >= from && msg->due_ms < to && msg->due_ms >= start &&
                 msg->due_ms < start + got->bucket_ms;
        }
        if (n == 0 || n != got->buckets[b].count || (start - m->date_offset_ms) % op->bucket_ms != 0 ||
            (b > 0 && start <= got->buckets[b - 1].start_ms)) {
            return model_differ(
                m, "bucket %lld holds %llu, should be %llu", (long long)start,
                (unsigned long long)got->buckets[b].count, (unsigned long long)n);
        }
        sum += n;
    }
    if ((!got->more && got->total != total) || (got->more && got->total > total) ||
        (op->bucket_ms != 0 && sum != got->total)) {
        return model_differ(m, "%llu scheduled, %llu in buckets, should be %llu",
                            (unsigned long long)got->total, (unsigned long long)sum,
                            (unsigned long long)total);
    }
    return true;
}

/* Index order of a state: among those that are READY, groups come last, one after the
 * other. */
static bool listed_before(const struct model_message *a, const struct model_message *b)
{
    if (a->state == MESSAGE_READY && a->group == 0) {
        return model_comes_before(a, b);
    }
    if (a->state == MESSAGE_READY || a->state == MESSAGE_PARKED) {
        return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                                : a->id < b->id;
    }
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->id < b->id;
}

/* What is listed after `last`. Which group comes when is the machine's to say: `group`
 * is the one it shows. */
static struct model_message *next_listed(struct model *m, int queue,
                                         enum message_state state, int group,
                                         const struct model_message *last)
{
    bool grouped = state == MESSAGE_READY;
    struct model_message *next = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == state &&
            (!grouped || msg->group == group) &&
            (last == NULL || listed_before(last, msg)) &&
            (next == NULL || listed_before(msg, next))) {
            next = msg;
        }
    }
    return next;
}

bool model_check_peek(struct model *m, int queue, enum message_state state,
                      const struct op_receive_reply *page)
{
    bool seen[MODEL_GROUPS] = {false};
    const struct model_message *last = NULL;
    const struct model_message *next;
    int group = 0;

    for (uint32_t n = 0; n < page->count; n++) {
        const struct model_message *msg = model_find(m, page->messages[n].id.low);
        int shown = state == MESSAGE_READY && msg != NULL ? msg->group : 0;

        if (shown != group) {
            next = next_listed(m, queue, state, group, last);
            if (next != NULL || seen[shown] || shown == 0) {
                return model_differ(m, "a peek mixes group %s with others",
                                    model_groups[shown]);
            }
            seen[group] = true;
            group = shown;
            last = NULL;
        }
        next = next_listed(m, queue, state, group, last);
        if (next == NULL) {
            return model_differ(m, "a peek of state %d shows message %llu too many",
                                (int)state,
                                (unsigned long long)page->messages[n].id.low);
        }
        if (!model_check_shown(m, next, &page->messages[n])) {
            return false;
        }
        last = next;
    }
    return page->cursor.data != NULL ||
           page->count == model_count_state(m, queue, state) ||
           model_differ(m, "a peek of state %d shows %u messages, should be %llu",
                        (int)state, page->count,
                        (unsigned long long)model_count_state(m, queue, state));
}
