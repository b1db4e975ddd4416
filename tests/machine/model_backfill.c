/* model_backfill.c: what requests do to a consumer group of a topic. See model_history.h. */
#include "tests/machine/model_history.h"
#include "tests/machine/model_inside.h"

#include <sys/param.h>

/* The first bytes of the cursors with which a reset goes on. */
#define CURSOR_NOT_BEGUN 1
#define CURSOR_BEGUN     2

struct model_topic *model_backfill_topic(struct model *m, int queue)
{
    const char *name = m->queues[queue].name;

    return name[0] == 't' ? &m->topics[name[1] - '0'] : NULL;
}

static bool is_group_of(const struct model *m, const struct model_topic *t, int queue)
{
    const char *name = m->queues[queue].name;

    return name[0] == 't' && &m->topics[name[1] - '0'] == t;
}

static bool is_in(const struct model *m, const struct model_topic *t, int queue,
                  enum backfill_state state)
{
    return is_group_of(m, t, queue) && m->queues[queue].backfill.state == state;
}

bool model_backfill_is_detached(const struct model *m, const struct model_topic *t,
                                int queue)
{
    return is_in(m, t, queue, BACKFILL_DETACHED);
}

bool model_backfill_has_peer(struct model *m, const struct model_topic *t, int queue)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (i != queue && is_group_of(m, t, i) && t->filter[i] != 0) {
            return true;
        }
    }
    return false;
}

static void clear_debts(struct model_topic *t, int queue)
{
    for (uint32_t i = 0; i < t->kept_count; i++) {
        t->kept[i].debts[queue] = DEBT_NONE;
        t->kept[i].is_claimed[queue] = false;
    }
}

/* ---- subscriptions ---- */

/* A new group gets the whole history, unless the topic is old and has another group. A queue that
 * has had messages gets it only if nobody else has had them. */
static void begin(struct model *m, struct model_topic *t, int queue, bool from_first)
{
    struct model_queue *q = &m->queues[queue];
    const bool is_young = t->published == t->kept_count ||
                          model_age_ms(m, t->created_ms) < model_history_keep_ms(t);
    const bool gets_all =
        t->is_protected || (q->sent == 0 && (from_first || is_young ||
                                             !model_backfill_has_peer(m, t, queue)));

    t->had_groups = true;
    q->backfill = (struct model_backfill){.state = BACKFILL_DETACHED,
                                          .has_gap = true,
                                          .seen_ms = m->now_ms,
                                          .roomy_since_ms = m->now_ms};
    for (uint32_t i = 0; gets_all && i < t->kept_count; i++) {
        t->kept[i].debts[queue] = DEBT_OWED;
    }
}

/* The gap ends with this millisecond, and a subscriber fills it only afterwards. */
static void close_gap(struct model *m, int queue, enum backfill_state state)
{
    struct model_backfill *b = &m->queues[queue].backfill;

    b->state = state;
    b->has_gap = true;
    b->until_ms = m->now_ms + 1;
    b->roomy_since_ms = m->now_ms;
}

/* A group that had left is owed what was routed meanwhile, unless a purge has passed it. */
static void reopen_gap(const struct model *m, struct model_topic *t, int queue)
{
    const struct model_backfill *b = &m->queues[queue].backfill;

    for (uint32_t i = 0; i < t->kept_count; i++) {
        if (t->kept[i].id >= MAX(b->left_at_id, b->cursor_id)) {
            t->kept[i].debts[queue] = DEBT_OWED;
        }
    }
}

void model_backfill_attach(struct model *m, struct model_topic *t, int queue)
{
    m->queues[queue].backfill.state = BACKFILL_SUBSCRIBED;
    model_subscription_begin(t, queue);
}

static void attach_with_gap(struct model *m, struct model_topic *t, int queue)
{
    if (is_in(m, t, queue, BACKFILL_LEAVING)) {
        reopen_gap(m, t, queue);
        m->queues[queue].backfill.is_rough = true;
    }
    if (t->filter[queue] == 0) {
        model_backfill_attach(m, t, queue);
    }
    close_gap(m, queue, BACKFILL_SUBSCRIBED);
}

bool model_backfill_takes(struct model *m, const struct model_topic *t, int queue,
                          const struct op_topic_subscribe *op)
{
    return op->history && is_group_of(m, t, queue) && op->filter.data == NULL &&
           op->where.data == NULL && !op->fallback && op->labels.data == NULL &&
           op->replaces.data == NULL && op->copy_from.data == NULL;
}

bool model_backfill_join(struct model *m, struct model_topic *t, int queue,
                         bool from_first)
{
    struct model_backfill *b = &m->queues[queue].backfill;

    if (b->state == BACKFILL_LEAVING) {
        reopen_gap(m, t, queue);
        b->state = BACKFILL_DETACHED;
        b->may_rest = true;
        b->is_rough = true;
    }
    if (b->state != BACKFILL_OUTSIDE || t->filter[queue] != 0) {
        return true;
    }
    model_history_begin(m, t);
    begin(m, t, queue, from_first);
    b->may_rest = true;
    return false;
}

bool model_backfill_subscribe(struct model *m, struct model_topic *t, int queue,
                              int source)
{
    if (t->history == 0) {
        return false;
    }
    if (!is_group_of(m, t, queue) ||
        (source >= 0 && model_count_state(m, source, MESSAGE_READY) > t->kept_count)) {
        t->is_protected = false;
        return false;
    }
    begin(m, t, queue, source >= 0);
    close_gap(m, queue, BACKFILL_SUBSCRIBED);
    return true;
}

void model_backfill_make_lasting(struct model *m, struct model_topic *t, int queue)
{
    if (is_in(m, t, queue, BACKFILL_DETACHED) || is_in(m, t, queue, BACKFILL_LEAVING)) {
        attach_with_gap(m, t, queue);
    }
    if (is_group_of(m, t, queue)) {
        m->queues[queue].backfill.may_rest = false;
    }
}

void model_backfill_forget(struct model *m, struct model_topic *t, int queue)
{
    if (is_group_of(m, t, queue)) {
        clear_debts(t, queue);
        m->queues[queue].backfill = (struct model_backfill){0};
    }
}

void model_backfill_unsubscribe(struct model *m, struct model_topic *t, int queue)
{
    struct model_backfill *b = &m->queues[queue].backfill;

    if (is_in(m, t, queue, BACKFILL_DETACHED) && b->lag > 0) {
        close_gap(m, queue, BACKFILL_LEAVING);
        b->left_at_id = m->next_id;
        b->may_rest = false;
    } else {
        model_backfill_forget(m, t, queue);
    }
}

/* ---- copies ---- */

int64_t model_backfill_position_ms(const struct model *m, int queue,
                                   const struct model_kept *kept)
{
    const struct model_config *c = &m->queues[queue].config;

    return kept->due_ms > kept->routed_ms
               ? kept->due_ms
               : kept->routed_ms + MIN(c->delay, c->max_delay);
}

struct model_message *model_backfill_store(struct model *m, int queue,
                                           const struct model_kept *kept,
                                           int64_t position_ms)
{
    struct op_send_entry e = *kept->sent;
    struct model_message *msg;

    e.has_rank = kept->has_rank;
    e.rank = kept->rank;
    msg = model_store_message(m, queue, &e, position_ms);
    msg->sent = kept->sent;
    model_mark_copy(m, model_backfill_topic(m, queue), msg, kept->publish);
    return msg;
}

/* ---- purges ---- */

uint64_t model_backfill_purge_all(struct model *m, int queue)
{
    struct model_backfill *b = &m->queues[queue].backfill;

    if (b->has_gap) {
        clear_debts(model_backfill_topic(m, queue), queue);
        b->missed = 0;
        b->is_rough = true;
    }
    return b->ready;
}

uint64_t model_backfill_purge_some(struct model *m, int queue, int64_t before_ms,
                                   uint64_t before_id)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    uint64_t purged = 0;

    for (uint32_t i = 0; m->queues[queue].backfill.lag > 0 && i < t->kept_count; i++) {
        struct model_kept *kept = &t->kept[i];
        const bool is_owed = kept->debts[queue] != DEBT_NONE && !kept->is_recalled;

        if (kept->id >= before_id || kept->routed_ms >= before_ms) {
            break;
        }
        kept->debts[queue] = DEBT_NONE;
        if (is_owed && model_backfill_position_ms(m, queue, kept) < before_ms) {
            model_reach(m, ACT_DROP_KEPT, MESSAGE_ACKED, kept->sent);
            purged++;
        } else if (is_owed && !model_follow_copy(m, queue, kept)) {
            m->has_met_impossible = true;
        }
    }
    return purged;
}

/* ---- resets ---- */

/* The group is owed what was due since `from_ms` and routed before `to_ms`. If it was behind, it may
 * also get later messages again, to keep their order. */
static void reset(struct model *m, struct model_topic *t, int queue, int64_t from_ms,
                  int64_t to_ms)
{
    struct model_backfill *b = &m->queues[queue].backfill;
    const bool was_behind = b->has_gap;

    t->had_groups = true;
    attach_with_gap(m, t, queue);
    for (struct model_kept *kept = t->kept; kept < t->kept + t->kept_count; kept++) {
        if (kept->due_ms >= from_ms && kept->routed_ms < to_ms) {
            kept->debts[queue] = DEBT_OWED;
        } else if (was_behind && kept->debts[queue] == DEBT_NONE) {
            kept->debts[queue] = DEBT_UNDECIDED;
        }
    }
    b->until_ms = was_behind ? b->until_ms : MIN(b->until_ms, to_ms);
    b->was_reset = true;
    b->is_rough = true;
}

static bool is_in_progress(const struct model *m, int queue)
{
    for (const struct model_message *msg = m->messages; msg < m->messages + m->count;
         msg++) {
        if (msg->queue == queue &&
            (msg->state == MESSAGE_LEASED || msg->state == MESSAGE_PARKED ||
             (msg->state == MESSAGE_SCHEDULED && msg->retry && msg->listed))) {
            return true;
        }
    }
    return false;
}

void model_backfill_note_life(struct model *m, int queue)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    struct model_backfill *b = &m->queues[queue].backfill;

    if (t != NULL && model_age_ms(m, b->seen_ms) >= model_history_keep_ms(t)) {
        b->may_lack_claim = true;
    }
    b->seen_ms = m->now_ms;
}

void model_backfill_start_from_first(struct model *m, int queue)
{
    struct model_topic *t = model_backfill_topic(m, queue);
    const struct model_queue *q = &m->queues[queue];
    const uint64_t count = model_count_all(m, queue);

    if (t != NULL && t->history != 0 && !t->frozen && !q->backfill.was_reset &&
        !is_in_progress(m, queue) && count == q->sent && q->purged == 0 &&
        count + q->backfill.lag < t->kept_count && !q->backfill.is_filling &&
        (t->filter[queue] != 0 || q->backfill.state == BACKFILL_DETACHED)) {
        reset(m, t, queue, 1, INT64_MAX);
    }
}

static bool has_begun(const struct model_backfill *b, const struct op_replay *op)
{
    return op->cursor.len > 0 ? op->cursor.data[0] == CURSOR_BEGUN
                              : op->to.set && b->is_replaying;
}

/* A reset uses the group's acked messages if they reach further back than the history. */
static bool history_suffices(struct model *m, const struct model_topic *t, int queue,
                             int64_t from_ms)
{
    const struct model_acked *own = model_acked_oldest(m, queue, from_ms);

    return !t->frozen && t->kept_count > 0 &&
           (t->kept[0].routed_ms < from_ms || own == NULL ||
            own->message.first_due_ms >= t->kept[0].routed_ms);
}

static bool gets_everything(const struct model *m, const struct model_topic *t,
                            int queue)
{
    if (t->filter[queue] == 0) {
        return model_backfill_is_detached(m, t, queue);
    }
    return t->filter[queue] <= 2 && t->where[queue] == 0 && !t->fallback[queue];
}

bool model_backfill_takes_replay(struct model *m, int queue, const struct op_replay *op)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    const struct model_backfill *b = &m->queues[queue].backfill;
    uint64_t bytes;

    if (t == NULL || t->history == 0 || b->state == BACKFILL_LEAVING) {
        return false;
    }
    if (op->has_id) {
        return m->level >= 10 && gets_everything(m, t, queue) &&
               model_acked_find(m, queue, op->id.low) == NULL;
    }
    if (m->queues[queue].config.retain_acked == 0 &&
        model_count_acked(m, queue, &bytes) == 0) {
        return b->state != BACKFILL_OUTSIDE || t->filter[queue] != 0;
    }
    if (b->state == BACKFILL_OUTSIDE || op->due_from.value == 0 ||
        op->due_from.value < op->from.value) {
        return false;
    }
    if (op->cursor.len > 0) {
        return op->cursor.data[0] != 0;
    }
    return has_begun(b, op) ||
           (!op->to.set && history_suffices(m, t, queue, op->due_from.value));
}

/* The copy stands behind the backlog, and has no ttl. */
static int resend(struct model *m, const struct model_topic *t, int queue,
                  struct message_id id)
{
    const struct model_kept *kept = model_history_find(t, id.low);

    if (t->frozen) {
        return HF_E_FROZEN;
    }
    if (kept == NULL || kept->is_recalled ||
        (id.high != 0 && id.high != kept->publish.high)) {
        return HF_E_MESSAGE_NOT_FOUND;
    }
    if (model_is_full(m, queue,
                      (uint64_t)kept->sent->body.len + kept->sent->attributes.len)) {
        return HF_E_QUEUE_FULL;
    }
    model_reach(m, ACT_RESEND, MESSAGE_ACKED, kept->sent);
    model_backfill_store(m, queue, kept, MAX(kept->due_ms, m->now_ms))->expires_ms = 0;
    return HF_OK;
}

static bool check_progress(struct model *m, const struct op_replay *op,
                           const struct op_reply *reply, uint64_t count, int cursor)
{
    const struct op_count_reply *got = &reply->count;
    const int got_cursor = got->cursor.len > 0 ? got->cursor.data[0] : 0;

    return model_same_status(m, reply->error.status, HF_OK) &&
           ((got->count == count && got->more == (cursor != 0) &&
             got_cursor == (op->due_from.set ? cursor : 0)) ||
            model_differ(m, "the reset reports %llu copies and more=%d, should be %llu",
                         (unsigned long long)got->count, (int)got->more,
                         (unsigned long long)count));
}

bool model_backfill_replay(struct model *m, int queue, const struct op_replay *op,
                           const struct op_reply *reply)
{
    struct model_topic *t = model_backfill_topic(m, queue);
    struct model_backfill *b = &m->queues[queue].backfill;
    const bool can_fill = !t->frozen && !model_timer_is_frozen(m, "timers");

    if (op->has_id) {
        return model_same_status(m, reply->error.status, resend(m, t, queue, op->id)) &&
               (reply->error.status != HF_OK || check_progress(m, op, reply, 1, 0));
    }
    if (!has_begun(b, op) && b->is_filling && can_fill) {
        return op->due_from.set
                   ? check_progress(m, op, reply, 0, CURSOR_NOT_BEGUN)
                   : model_same_status(m, reply->error.status, HF_E_IN_USE);
    }
    if (!has_begun(b, op)) {
        if (t->frozen || (b->has_gap && op->to.set && op->to.value <= b->cursor_ms)) {
            return model_same_status(m, reply->error.status,
                                     t->frozen ? HF_E_FROZEN : HF_E_IN_USE);
        }
        reset(m, t, queue, MAX(op->from.value, op->due_from.value),
              op->to.set ? op->to.value : INT64_MAX);
        b->copied = 0;
        b->is_replaying = true;
        if (!model_follow_groups(m)) {
            return false;
        }
    }
    const uint64_t copied = b->copied;
    const bool has_more = b->is_filling && can_fill;

    b->copied = 0;
    b->is_replaying = b->is_replaying && has_more;
    return check_progress(m, op, reply, copied, has_more ? CURSOR_BEGUN : 0);
}
