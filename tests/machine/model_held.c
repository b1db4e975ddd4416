/* model_held.c: messages that topics hold: timers and prepared messages. Nothing leaves the list;
 * a message that is gone stays in it with the reason. */
#include "proto/check.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_loss.h"

#include <stdlib.h>

static struct model_topic *topic_of(struct model *m, struct slice name)
{
    return &m->topics[name.data[1] - '0'];
}

/* The number of the holding queue, which is created at its first use. */
static uint32_t holder(struct model *m, struct model_topic *t, bool prepared)
{
    if (t->holder[prepared] == 0) {
        t->holder[prepared] = m->next_queue++;
    }
    return t->holder[prepared];
}

void model_open_timers(struct model *m, struct model_topic *t)
{
    (void)holder(m, t, false);
}

static bool is_in(const struct model_held *h, uint32_t queue)
{
    return h->queue == queue && h->state != MESSAGE_DELETED;
}

uint64_t model_held_count(const struct model *m, uint32_t queue,
                          enum message_state state)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < m->held_count; i++) {
        n += is_in(&m->held[i], queue) && (state == 0 || m->held[i].state == state);
    }
    return n;
}

void model_held_drop(struct model *m, const struct model_topic *t)
{
    for (const struct model_held *h = m->held; h < m->held + m->held_count; h++) {
        if (is_in(h, t->holder[0]) || is_in(h, t->holder[1])) {
            model_reach(m, h->queue == t->holder[0] ? ACT_DELETE : ACT_DROP_HELD,
                        h->state, &h->entry);
        }
    }
}

static struct model_held *add(struct model *m, const struct op_send_entry *e)
{
    struct model_held *h;

    m->held = realloc(m->held, (m->held_count + 1) * sizeof *m->held);
    CHECK(m->held != NULL);
    h = &m->held[m->held_count++];
    *h = (struct model_held){
        .id = m->next_id++, .sent_ms = m->now_ms, .entry = *model_keep_entry(m, e)};
    return h;
}

static struct model_held *sent_before(struct model *m, uint32_t queue,
                                      const struct op_send_entry *e)
{
    for (uint32_t i = 0; e->dedup_id.data != NULL && i < m->held_count; i++) {
        struct model_held *h = &m->held[i];

        if (h->queue == queue && h->sent_ms + MODEL_MEMORY_MS > m->now_ms &&
            slice_equal(h->entry.dedup_id, e->dedup_id)) {
            return h;
        }
    }
    return NULL;
}

/* The status; on success `wanted` has the id, the due time and whether it is a duplicate. */
static int hold(struct model *m, struct model_topic *t, bool prepared,
                const struct op_send_entry *e, int64_t due_ms,
                struct op_publish_result *wanted)
{
    const struct model_config none = {0};
    uint32_t queue = holder(m, t, prepared);
    struct model_held *h = prepared ? sent_before(m, queue, e) : NULL;
    const struct op_publish_result *first =
        prepared ? NULL : model_first_publish(m, t, e);
    struct op_send_entry copy = *e;
    int targets[MODEL_QUEUES];
    int64_t due[MODEL_QUEUES];
    int status = HF_OK;

    copy.delay.set = copy.deliver_at.set = false;
    if (h == NULL && first == NULL &&
        model_targets(m, t, &copy, targets, due, &status, &(uint32_t){0}) < 0) {
        return status;
    }
    if (!model_retry_fits(&none, model_retry_of(e->retry))) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (first != NULL) {
        *wanted = *first;
        return HF_OK;
    }
    wanted->duplicate = h != NULL;
    if (h == NULL && t->max_held != 0 && model_held_count(m, queue, 0) >= t->max_held) {
        return HF_E_QUEUE_FULL;
    }
    if (h == NULL) {
        h = add(m, e);
        h->queue = queue;
        h->due_ms = h->position_ms = h->first_due_ms = due_ms;
        h->state = prepared && due_ms <= m->now_ms ? MESSAGE_READY : MESSAGE_SCHEDULED;
        model_reach(m, ACT_HOLD, h->state, e);
    }
    wanted->topic_message_id = (struct message_id){(uint64_t)h->sent_ms << 16, h->id};
    wanted->due_ms = h->first_due_ms;
    if (!prepared) {
        model_note_publish(t, e, wanted);
    }
    return HF_OK;
}

static bool same_id(struct model *m, struct message_id got, struct message_id wanted)
{
    return (got.high == wanted.high && got.low == wanted.low) ||
           model_differ(m, "held as %llu, should be %llu", (unsigned long long)got.low,
                        (unsigned long long)wanted.low);
}

int64_t model_due_ms(const struct model *m, struct optional_ms delay,
                     struct optional_ms at)
{
    return delay.set                        ? m->now_ms + delay.value
           : at.set && at.value > m->now_ms ? at.value
                                            : m->now_ms;
}

bool model_hold_timer(struct model *m, struct model_topic *t,
                      const struct op_send_entry *e,
                      const struct op_publish_result *got, bool *accepted)
{
    struct op_publish_result wanted = {0};
    int status =
        hold(m, t, false, e, model_due_ms(m, e->delay, e->deliver_at), &wanted);

    *accepted = *accepted || status == HF_OK;
    if (status != HF_OK || got->error.status != HF_OK) {
        return model_same_status(m, got->error.status, status);
    }
    return same_id(m, got->topic_message_id, wanted.topic_message_id) &&
           ((got->due_ms == wanted.due_ms && got->duplicate == wanted.duplicate &&
             got->queues == wanted.queues) ||
            model_differ(m, "the timer is due at %lld, should be %lld",
                         (long long)got->due_ms, (long long)wanted.due_ms));
}

static void leave(struct model *m, struct model_held *h, enum gone_reason why)
{
    h->state = MESSAGE_DELETED;
    if (why == GONE_ROLLED_BACK) {
        h->entry.dedup_id = (struct slice){0};
    }
    model_remember(m, h->id, why, 0);
}

/* Every matching subscriber takes it, whatever its limits. */
static uint32_t route(struct model *m, struct model_topic *t, struct model_held *h)
{
    bool timer = h->queue == t->holder[0];
    int targets[MODEL_QUEUES];
    const struct message_id publish = model_id(h->sent_ms, h->id);
    struct op_send_entry copy = h->entry;
    struct op_send_entry stored = h->entry;
    uint32_t skipped = 0;
    int count;

    model_reach(m, ACT_ROUTE, h->state, &h->entry);
    stored.dedup_id = (struct slice){0};
    copy.delay.set = copy.deliver_at.set = false;
    copy.counted_bytes = 0;
    count = model_targets(m, t, &copy, targets, NULL, NULL, &skipped);
    model_count_skipped(t, skipped);
    for (int i = 0; i < count; i++) {
        struct model_config *c = &m->queues[targets[i]].config;
        int64_t delay = timer ? 0 : c->delay < c->max_delay ? c->delay : c->max_delay;
        int64_t on_full = c->on_full;

        if (!model_can_displace(m, targets[i],
                                h->entry.body.len + h->entry.attributes.len)) {
            c->on_full = 0;
        }
        model_mark_copy(m, t,
                        model_add_message(m, targets[i], &stored, m->now_ms + delay),
                        publish);
        c->on_full = on_full;
    }
    count = model_count_routed(m, t, &stored, publish, m->now_ms, count);
    leave(m, h, GONE_ROUTED);
    return (uint32_t)count;
}

static uint32_t rank_of(const struct model_held *h)
{
    return h->entry.has_rank        ? (uint32_t)h->entry.rank
           : h->entry.priority != 0 ? h->entry.priority
                                    : 8;
}

/* The first in a state whose time has come: by priority if it is ready, then by time. */
static bool may_act(const struct model_topic *t, const struct model_held *h,
                    struct slice user)
{
    return !t->restricted || user.data == NULL || slice_equal(user, h->entry.publisher);
}

static bool is_offered(const struct model_topic *t, const struct model_held *h,
                       const struct op_topic_check *op)
{
    int tag = MODEL_TAGS - 1;

    while (tag > 0 && !slice_equal(h->entry.tag, slice_text(model_tags[tag]))) {
        tag--;
    }
    return may_act(t, h, op->user) &&
           (op->checker.data == NULL || slice_equal(op->checker, h->entry.checker) ||
            (op->unassigned && h->entry.checker.data == NULL)) &&
           (model_filter_of(op->filter)->tags & 1u << tag) != 0;
}

/* `check` is NULL for a timer. */
static struct model_held *first(struct model *m, const struct model_topic *t,
                                const struct op_topic_check *check)
{
    const uint32_t queue = t->holder[check != NULL];
    const enum message_state state = check != NULL ? MESSAGE_READY : MESSAGE_SCHEDULED;
    struct model_held *best = NULL;

    for (uint32_t i = 0; i < m->held_count; i++) {
        struct model_held *h = &m->held[i];

        if (h->queue != queue || h->state != state || h->position_ms > m->now_ms ||
            (check != NULL && !is_offered(t, h, check))) {
            continue;
        }
        if (best == NULL || (state == MESSAGE_READY && rank_of(h) != rank_of(best)
                                 ? rank_of(h) < rank_of(best)
                                 : h->position_ms < best->position_ms)) {
            best = h;
        }
    }
    return best;
}

bool model_timers_wait(const struct model *m, const struct model_topic *t)
{
    return model_has_frozen_subscriber(m, t) || model_lacks_audience(m, t);
}

static void fire_timers(struct model *m, struct model_topic *t)
{
    struct model_held *h;

    while (!model_timers_wait(m, t) && (h = first(m, t, NULL)) != NULL) {
        (void)route(m, t, h);
    }
}

void model_held_fire(struct model *m, int topic)
{
    struct model_topic *t = &m->topics[topic];

    if (t->frozen || model_timer_is_frozen(m, "timers")) {
        return;
    }
    fire_timers(m, t);
    for (uint32_t i = 0; i < m->held_count; i++) {
        struct model_held *h = &m->held[i];

        if (!is_in(h, t->holder[1]) || h->due_ms > m->now_ms) {
            continue;
        }
        if (h->state == MESSAGE_SCHEDULED) {
            model_reach(m, ACT_CHECK_DUE, h->state, &h->entry);
            h->state = MESSAGE_READY;
        } else if (h->state == MESSAGE_LEASED && m->grace_ms <= m->now_ms) {
            const bool is_excused = model_is_excused(m, h->checked_ms);

            model_reach(m, ACT_CHECK_DUE, h->state, &h->entry);
            h->has_lapsed = true;
            h->failures += !is_excused;
            h->state =
                !is_excused && h->failures >= (t->check_max != 0 ? t->check_max : 15)
                    ? MESSAGE_PARKED
                    : MESSAGE_READY;
        }
    }
}

static bool prepare(struct model *m, struct model_topic *t,
                    const struct op_topic_prepare *op, const struct op_reply *reply)
{
    int64_t after_ms = op->check_after.set  ? op->check_after.value
                       : t->check_after.set ? t->check_after.value
                                            : 6000;
    struct op_publish_result wanted = {0};
    struct model_session *s = NULL;
    struct model_result *known = NULL;
    int status = HF_OK;

    if (op->send->delay.set || op->send->deliver_at.set) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (op->session.data != NULL) {
        status = model_number(m, op->session, op->epoch, op->sequence, MODEL_PREPARE,
                              &s, &known);
    }
    if (!t->exists && known == NULL) {
        status = HF_E_NOT_FOUND;
    } else if (status == HF_OK && known != NULL) {
        wanted.topic_message_id = (struct message_id){
            (uint64_t)known->entries[0].sent_ms << 16, known->entries[0].id};
        wanted.duplicate = true;
    } else if (status == HF_OK) {
        struct op_send_entry entry = *op->send;

        entry.publisher = op->user;
        entry.checker = op->checker;
        m->overfills = op->overfill;
        status = hold(m, t, true, &entry, m->now_ms + after_ms, &wanted);
        m->overfills = false;
        if (op->history) {
            model_history_begin(m, t);
        }
        if (s != NULL) {
            s->used_ms = m->now_ms;
        }
        if (s != NULL && status == HF_OK &&
            (known = model_keep_number(s, op->sequence, 1)) != NULL) {
            known->kind = MODEL_PREPARE;
            known->entries[0].id = wanted.topic_message_id.low;
            known->entries[0].sent_ms = (int64_t)(wanted.topic_message_id.high >> 16);
        }
    }
    if (status != HF_OK || reply->error.status != HF_OK) {
        return model_same_status(m, reply->error.status, status);
    }
    return same_id(m, reply->topic_prepare.id, wanted.topic_message_id) &&
           (reply->topic_prepare.duplicate == wanted.duplicate ||
            model_differ(m, "duplicate should be %d", wanted.duplicate));
}

static struct model_held *find(struct model *m, uint32_t queue, struct message_id id)
{
    for (uint32_t i = 0; i < m->held_count; i++) {
        if (m->held[i].queue == queue && m->held[i].id == id.low &&
            (uint64_t)m->held[i].sent_ms << 16 == id.high) {
            return &m->held[i];
        }
    }
    return NULL;
}

static bool decide(struct model *m, struct model_topic *t,
                   const struct op_topic_decide *op, const struct op_reply *reply)
{
    struct model_held *h = find(m, t->holder[1], op->id);
    enum gone_reason wanted =
        op->kind == DECISION_COMMIT ? GONE_ROUTED : GONE_ROLLED_BACK;
    bool already = h != NULL && h->state == MESSAGE_DELETED;
    uint32_t queues = 0;
    uint32_t word;
    enum gone_reason gone = model_recall(m, op->id.low, &word);

    if (h == NULL || (already && gone == GONE_UNKNOWN)) {
        return model_same_status(m, reply->error.status, HF_E_MESSAGE_NOT_FOUND);
    }
    if (already && gone != wanted) {
        return model_same_status(m, reply->error.status, HF_E_ALREADY_DECIDED) &&
               (reply->error.gone == gone ||
                model_differ(m, "gone should be %d", (int)gone));
    }
    if (!already && !may_act(t, h, op->user)) {
        return model_same_status(m, reply->error.status, HF_E_ACCESS_DENIED);
    }
    if (!already && op->kind == DECISION_COMMIT && model_has_frozen_subscriber(m, t)) {
        return model_same_status(m, reply->error.status, HF_E_FROZEN);
    }
    if (!already && op->kind == DECISION_COMMIT && model_lacks_audience(m, t)) {
        return model_same_status(m, reply->error.status, HF_E_NO_SUBSCRIBER);
    }
    if (!already && op->kind == DECISION_COMMIT) {
        queues = route(m, t, h);
    } else if (!already) {
        model_reach(m, ACT_ROLL_BACK, h->state, &h->entry);
        leave(m, h, GONE_ROLLED_BACK);
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->topic_decide.queues == queues &&
             reply->topic_decide.already == already) ||
            model_differ(m, "decided for %u queues, should be %u; already %d",
                         reply->topic_decide.queues, queues, already));
}

static bool shows(struct model *m, const struct model_topic *t,
                  const struct model_held *h, const struct op_message *got)
{
    struct op_message wanted =
        model_describe_sent(&h->entry, h->sent_ms, h->id, rank_of(h));
    const bool has_time = h->state == MESSAGE_SCHEDULED || h->state == MESSAGE_LEASED;

    wanted.queue = slice_text(model_topic_names[t - m->topics]);
    wanted.topic_message_id = wanted.id;
    wanted.state = h->state;
    wanted.deliveries = h->checks;
    wanted.failures = h->failures;
    wanted.first_received_at = h->first_checked_ms;
    wanted.next_visible_at = has_time ? h->due_ms : 0;
    wanted.leased_since = h->state == MESSAGE_LEASED ? h->checked_ms : 0;
    wanted.consumer = slice_text(h->checks > 0 ? MODEL_ACTOR : "");
    wanted.last_error = slice_text(h->has_lapsed ? "lease_expired" : "");
    wanted.version = m->command == OP_TOPIC_CHECK ? 0 : h->version + 1u;
    return model_same_message(m, &wanted, got);
}

static bool check(struct model *m, struct model_topic *t,
                  const struct op_topic_check *op, const struct op_reply *reply)
{
    struct model_held *h;
    uint32_t n = 0;

    if (model_filter_of(op->filter)->refused) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    (void)holder(m, t, true);
    for (; n < op->max && (h = first(m, t, op)) != NULL; n++) {
        model_reach(m, ACT_CHECK, h->state, &h->entry);
        h->state = MESSAGE_LEASED;
        h->checked_ms = m->now_ms;
        h->first_checked_ms = h->checks == 0 ? m->now_ms : h->first_checked_ms;
        h->due_ms =
            m->now_ms + (t->check_interval_ms != 0 ? t->check_interval_ms : 30000);
        h->checks++;
        if (n < reply->receive.count && !shows(m, t, h, &reply->receive.messages[n])) {
            return false;
        }
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (n == reply->receive.count ||
            model_differ(m, "%u checks, should be %u", reply->receive.count, n));
}

static bool is_named(const struct model_held *h, const struct op_topic_modify *op)
{
    if (op->has_id) {
        return h->id == op->id.low && (uint64_t)h->sent_ms << 16 == op->id.high;
    }
    return (model_keys(h->entry.keys) & 1u << (op->key.data[1] - '0')) != 0 &&
           (op->cursor.data == NULL || h->id > op->cursor.data[7]);
}

static bool modify(struct model *m, struct model_topic *t,
                   const struct op_topic_modify *op, const struct op_reply *reply)
{
    int64_t due_ms = model_due_ms(m, op->delay, op->deliver_at);
    const struct op_modify as_modify = op_as_modify(op);
    bool same;
    int status = HF_E_MESSAGE_NOT_FOUND;
    uint64_t count = 0;

    if (t->holder[0] != 0 && model_cancel_repeats(m, true, &as_modify, reply, &same)) {
        return same;
    }
    for (uint32_t i = 0; i < m->held_count; i++) {
        struct model_held *h = &m->held[i];

        if (!is_in(h, t->holder[0]) || !is_named(h, op)) {
            continue;
        }
        if (!may_act(t, h, op->user) ||
            (op->if_version != 0 && op->if_version != h->version + 1u)) {
            if (status == HF_E_MESSAGE_NOT_FOUND) {
                status = may_act(t, h, op->user) ? HF_E_VERSION_MISMATCH
                                                 : HF_E_ACCESS_DENIED;
            }
            continue;
        }
        if (op->kind != MODIFY_FIRE_NOW) {
            model_reach(m, op->kind == MODIFY_CANCEL ? ACT_CANCEL : ACT_RESCHEDULE,
                        h->state, &h->entry);
        }
        count++;
        h->version++;
        h->due_ms = h->position_ms = due_ms;
        if (op->kind == MODIFY_CANCEL) {
            leave(m, h, GONE_CANCELLED);
        }
    }
    if (count > 0 && op->kind != MODIFY_CANCEL && due_ms <= m->now_ms) {
        fire_timers(m, t);
    }
    return model_same_status(m, reply->error.status, count > 0 ? HF_OK : status) &&
           (reply->modify.count == count ||
            model_differ(m, "%llu timers changed, should be %llu",
                         (unsigned long long)reply->modify.count,
                         (unsigned long long)count));
}

static bool set(struct model *m, struct model_topic *t, const struct op_topic_set *op,
                const struct op_reply *reply)
{
    if (!op->force && model_loss_of_topic_ids(m, t, op->dedup_window_ms, reply)) {
        return model_same_status(m, reply->error.status, HF_E_FORCE_REQUIRED);
    }
    (void)holder(m, t, true);
    if (op->has_max_held) {
        (void)holder(m, t, false);
        t->max_held = (uint64_t)op->max_held;
    }
    if (op->dedup_window_ms != 0) {
        (void)holder(m, t, false);
        t->dedup_window_ms = op->dedup_window_ms;
    }
    t->restricted =
        op->access != 0 ? op->access == TOPIC_ACCESS_PUBLISHER : t->restricted;
    t->check_after = op->check_after.set ? op->check_after : t->check_after;
    t->check_interval_ms =
        op->check_interval_ms != 0 ? op->check_interval_ms : t->check_interval_ms;
    t->check_max = op->check_max != 0 ? op->check_max : t->check_max;
    return model_same_status(m, reply->error.status, HF_OK);
}

bool model_held(struct model *m, const struct op_request *q,
                const struct op_reply *reply)
{
    struct model_topic *t =
        topic_of(m, q->op == OP_TOPIC_PREPARE  ? q->topic_prepare.topic
                    : q->op == OP_TOPIC_DECIDE ? q->topic_decide.topic
                    : q->op == OP_TOPIC_CHECK  ? q->topic_check.topic
                    : q->op == OP_TOPIC_MODIFY ? q->topic_modify.topic
                                               : q->topic_set.topic);

    if (q->op == OP_TOPIC_PREPARE) {
        return prepare(m, t, &q->topic_prepare, reply);
    }
    if (!t->exists) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    switch (q->op) {
    case OP_TOPIC_DECIDE:
        return decide(m, t, &q->topic_decide, reply);
    case OP_TOPIC_CHECK:
        return check(m, t, &q->topic_check, reply);
    case OP_TOPIC_MODIFY:
        return modify(m, t, &q->topic_modify, reply);
    default:
        return set(m, t, &q->topic_set, reply);
    }
}

bool model_check_held(struct model *m, int topic, bool prepared,
                      const struct op_receive_reply *all)
{
    uint32_t queue = m->topics[topic].holder[prepared];

    for (uint32_t i = 0; i < all->count; i++) {
        const struct model_held *h = find(m, queue, all->messages[i].id);

        if (h == NULL) {
            return model_differ(m, "t%d shows a message that it never held", topic);
        }
        if (!shows(m, &m->topics[topic], h, &all->messages[i])) {
            return false;
        }
    }
    return all->count == model_held_count(m, queue, 0) ||
           model_differ(m, "t%d shows %u held messages, should be %llu", topic,
                        all->count, (unsigned long long)model_held_count(m, queue, 0));
}
