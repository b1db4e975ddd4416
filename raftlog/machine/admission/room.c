/* room.c: the report of room.h. Its other functions are in the files of their rules. */
#include "raftlog/machine/admission/room.h"

#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/topic_history.h"

#include <inttypes.h>
#include <stdio.h>

static void report_limit(const struct queue *q, struct room_report *out)
{
    const struct queue_amount use = queue_limit_use(q);
    const struct queue_amount excess =
        queue_excess(q, 1, use.messages > 0 ? use.bytes / use.messages : 0);

    if (excess.messages > 0) {
        out->limit_name = "max_messages";
        out->limit = (uint64_t)q->config.value[QUEUE_max_messages];
        out->limit_use = use.messages;
    } else if (excess.bytes > 0) {
        out->limit_name = "max_bytes";
        out->limit = (uint64_t)q->config.value[QUEUE_max_bytes];
        out->limit_use = use.bytes;
    }
}

/* The buckets of `group_rate` have the same counter as dedup ids, so such a queue is not judged. */
static int64_t window_that_fills(const struct queue *q, uint64_t bytes)
{
    const int64_t *value = q->config.value;

    return value[QUEUE_dedup_mode] == DEDUP_WINDOW && value[QUEUE_group_rate] == 0 &&
                   q->record_bytes > bytes / 2
               ? value[QUEUE_dedup_window]
               : 0;
}

bool room_blame_group(const struct machine *m, const struct op_request *request,
                      uint64_t room_bytes, char text[ROOM_BLAME_BYTES])
{
    if (request == NULL ||
        (request->op != OP_PUBLISH && request->op != OP_TOPIC_PREPARE)) {
        return false;
    }
    const struct slice topic = request->op == OP_PUBLISH ? request->publish.topic
                                                         : request->topic_prepare.topic;
    const struct queue *q =
        topic_history_claimant(m, topic_history_find(m, topic), room_bytes);

    if (q != NULL) {
        (void)snprintf(
            text, ROOM_BLAME_BYTES,
            "the topic keeps %" PRIu64
            " messages for the group %.*s: start its consumers, or delete that queue",
            backfill_lag(m, q), (int)q->name_len, (const char *)q->name);
    }
    return q != NULL;
}

void room_report(struct machine *m, uint32_t queue, bool cluster_is_full,
                 struct room_report *out)
{
    const struct queue *q = queue_find_number(&m->queues, queue);
    const struct queue *largest = NULL;
    uint32_t place = 0;
    bool in_budget;

    *out = (struct room_report){0};
    if (q->config.value[QUEUE_on_full] == FULL_REFUSES) {
        report_limit(q, out);
    }
    in_budget = budget_describe_fullest(m, q, &place, &out->budget);
    for (uint32_t i = 0; (in_budget || cluster_is_full) && i < m->queues.count; i++) {
        const struct queue *other = m->queues.all[i];

        if (!in_budget || budget_has_queue(other, place)) {
            const struct charge charge = charge_of_queue(other);

            if (charge.bytes - charge.expendable_bytes > out->largest_bytes) {
                largest = other;
                out->largest = slice_of(other->name, other->name_len);
                out->largest_bytes = charge.bytes - charge.expendable_bytes;
                out->largest_window_ms = window_that_fills(other, out->largest_bytes);
                out->largest_is_topic = queue_is_holding(other);
            }
        }
    }
    const struct queue *claimant = topic_history_claimant(m, largest, 0);

    if (claimant != NULL) {
        out->claimant = slice_of(claimant->name, claimant->name_len);
    }
}
