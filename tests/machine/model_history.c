/* model_history.c: the messages of a topic's history. See model_history.h. */
#include "tests/machine/model_history.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_loss.h"

#define DAY_MS 86400000LL

void model_history_begin(struct model *m, struct model_topic *t)
{
    if (t->history == 0) {
        t->history = m->next_queue++;
        t->is_protected = model_count_subscribers(t) == 0;
        t->absent_after_ms = 300000;
        t->kept = arena_reserve(&m->arena, MODEL_KEPT * sizeof *t->kept);
        CHECK(t->kept != NULL);
    }
}

int64_t model_history_keep_ms(const struct model_topic *t)
{
    return t->keep_ms != 0 ? t->keep_ms : 3 * DAY_MS;
}

void model_history_add(struct model *m, struct model_topic *t,
                       const struct op_send_entry *sent, struct message_id publish,
                       int64_t due_ms)
{
    struct model_kept *kept = &t->kept[t->kept_count];

    CHECK(t->kept_count++ < MODEL_KEPT);
    *kept = (struct model_kept){.id = m->next_id++,
                                .publish = publish,
                                .sent = model_keep_entry(m, sent),
                                .routed_ms = m->now_ms,
                                .due_ms = due_ms};
    kept->has_rank = sent->has_rank || sent->priority != 0;
    kept->rank = sent->has_rank ? (uint32_t)sent->rank : sent->priority;
    if (sent->has_rank && sent->rank == 0 && m->level < 11) {
        kept->rank = 1;
    }
    for (int i = 0; i < MODEL_QUEUES; i++) {
        const struct model_backfill *b = &m->queues[i].backfill;

        if (model_backfill_topic(m, i) != t || !b->has_gap) {
            continue;
        }
        if (b->state == BACKFILL_DETACHED) {
            kept->debts[i] = DEBT_OWED;
            kept->is_claimed[i] = true;
        } else if (m->now_ms < b->until_ms) {
            kept->debts[i] = DEBT_UNDECIDED;
        }
    }
}

struct model_kept *model_history_find(const struct model_topic *t, uint64_t id)
{
    for (uint32_t i = 0; i < t->kept_count; i++) {
        if (t->kept[i].id == id) {
            return &t->kept[i];
        }
    }
    return NULL;
}

static void drop_oldest(struct model *m, struct model_topic *t)
{
    model_reach(m, ACT_DROP_KEPT, MESSAGE_ACKED, t->kept[0].sent);
    for (int i = 0; i < MODEL_QUEUES; i++) {
        struct model_backfill *b = &m->queues[i].backfill;

        if (model_backfill_topic(m, i) == t &&
            (t->kept[0].debts[i] == DEBT_OWED || (b->has_gap && b->is_rough))) {
            b->missed++;
        }
    }
    memmove(t->kept, t->kept + 1, --t->kept_count * sizeof *t->kept);
}

void model_history_fire(struct model *m, struct model_topic *t)
{
    const int64_t keep_ms =
        t->keep_ms == 0 && t->is_protected ? 7 * DAY_MS : model_history_keep_ms(t);

    while (t->kept_count > 0 && model_age_ms(m, t->kept[0].routed_ms) >= keep_ms) {
        drop_oldest(m, t);
    }
}

void model_history_drop(struct model *m, struct model_topic *t)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        model_backfill_forget(m, t, i);
    }
    for (uint32_t i = 0; i < t->kept_count; i++) {
        model_reach(m, ACT_DROP_KEPT, MESSAGE_ACKED, t->kept[i].sent);
    }
}

static int recall(struct model *m, const struct model_topic *t,
                  const struct op_topic_history *op)
{
    const struct slice ids = op->recalled;
    const bool may_be_due = op->force && m->level >= 11;
    int status = HF_E_MESSAGE_NOT_FOUND;

    for (uint32_t at = 0; at < ids.len; at += 8) {
        struct model_kept *kept = model_history_find(t, bytes_get_u64(ids.data + at));

        if (kept != NULL && (may_be_due || kept->due_ms > m->now_ms) &&
            !kept->is_recalled) {
            model_reach(m, ACT_RECALL, MESSAGE_ACKED, kept->sent);
            kept->is_recalled = true;
            status = HF_OK;
        }
    }
    return status;
}

/* An absent group keeps its messages until it has been absent for the history's whole period. */
static bool is_claimed(const struct model *m, const struct model_topic *t,
                       const struct model_kept *kept)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        const struct model_queue *q = &m->queues[i];

        if (kept->is_claimed[i] && kept->debts[i] == DEBT_OWED &&
            q->backfill.state == BACKFILL_DETACHED && !q->backfill.may_lack_claim &&
            model_age_ms(m, q->backfill.seen_ms) < model_history_keep_ms(t)) {
            return true;
        }
    }
    return false;
}

/* Claims end some time after their groups have caught up, so with groups, more messages may stay. */
static bool give_way(struct model *m, struct model_topic *t, int64_t before_ms)
{
    const uint64_t left = model_follow_history_count(m, t);

    while (t->kept_count > 0 && !t->is_protected && t->kept[0].routed_ms < before_ms &&
           !is_claimed(m, t, &t->kept[0]) && (!t->had_groups || t->kept_count > left)) {
        drop_oldest(m, t);
    }
    return t->kept_count == left ||
           model_differ(m, "the history keeps %llu messages, should be %u",
                        (unsigned long long)left, t->kept_count);
}

bool model_history_change(struct model *m, struct model_topic *t,
                          const struct op_topic_history *op,
                          const struct op_reply *reply)
{
    if (!t->exists) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    if (op->recalled.data != NULL) {
        return model_same_status(m, reply->error.status, recall(m, t, op));
    }
    if (!op->force && t->history != 0 && model_loss_of_history(m, t, op->keep_ms)) {
        return model_same_status(m, reply->error.status, HF_E_FORCE_REQUIRED);
    }
    if (!op->before.set) {
        model_history_begin(m, t);
    }
    if (t->history != 0 && op->keep_ms != 0) {
        t->keep_ms = op->keep_ms;
    }
    if (t->history != 0 && op->absent_after.set) {
        t->absent_after_ms = op->absent_after.value;
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (t->history == 0 || !op->before.set || give_way(m, t, op->before.value));
}

bool model_history_check(struct model *m, const struct model_topic *t,
                         const struct op_receive_reply *all)
{
    uint32_t count = 0;

    for (const struct model_kept *kept = t->kept; kept < t->kept + t->kept_count;
         kept++) {
        struct op_message wanted = model_describe_sent(
            kept->sent, (int64_t)(kept->publish.high >> 16), kept->id, kept->rank);

        if (kept->is_recalled) {
            continue;
        }
        if (!kept->has_rank) {
            wanted.priority = 0;
            wanted.has_rank = false;
        }
        wanted.queue = slice_text(model_topic_names[t - m->topics]);
        wanted.state = MESSAGE_ACKED;
        wanted.acked_at = kept->routed_ms;
        wanted.topic_message_id = kept->publish;
        wanted.version = 1;
        if (count == all->count) {
            return model_differ(m, "the history lacks message %llu",
                                (unsigned long long)kept->id);
        }
        if (!model_same_message(m, &wanted, &all->messages[count++])) {
            return false;
        }
    }
    return count == all->count ||
           model_differ(m, "the history shows %u messages, should be %u", all->count,
                        count);
}
