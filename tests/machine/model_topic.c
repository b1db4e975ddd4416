/* model_topic.c: topics: who subscribes, and publishes that reach all or none. */
#include "proto/pack.h"
#include "tests/machine/model_inside.h"
#include "proto/check.h"

const char *const model_wheres[MODEL_WHERES] = {
    "",
    "k > 50000",
    "k IS NULL OR k BETWEEN 1e4 AND 70000.5",
    "NOT k < 30000 OR TAGS = 'a'",
    "TAGS NOT IN ('a', 'b c')",
    "k ENDSWITH '0' OR TAGS > 1 OR TRUE",
    "KEYS IS NOT NULL",
    "k >",
    "k = 1 k",
};

static int where_of(struct slice text)
{
    int i = 0;

    while (!slice_equal(text, slice_text(model_wheres[i]))) {
        i++;
    }
    return i;
}

/* The meaning of each expression, without the evaluator. */
static bool where_holds(int where, const struct op_send_entry *e)
{
    struct pack_reader r;
    struct slice name;
    uint32_t count;
    uint64_t k = 0;
    int tag = e->tag.len > 0 ? model_tag_of(e->tag) : 0;
    bool has_k;

    pack_reader_init(&r, e->attributes);
    has_k = e->attributes.len > 0 && pack_read_map(&r, &count) == HF_OK &&
            pack_read_bytes(&r, &name) == HF_OK && pack_read_u64(&r, &k) == HF_OK;
    switch (where) {
    case 1:
        return has_k && k > 50000;
    case 2:
        return !has_k || (k >= 10000 && k <= 70000);
    case 3:
        return (has_k && k >= 30000) || tag == 1;
    case 4:
        return tag == 2;
    case 5:
        return (has_k && k % 10 == 0) || tag == 0; /* a tag is no number: an error */
    case 6:
        return model_keys(e->keys) != 0;
    default:
        return true;
    }
}

static struct model_topic *topic_of(struct model *m, struct slice name)
{
    return &m->topics[name.data[1] - '0'];
}

uint32_t model_count_subscribers(const struct model_topic *t)
{
    uint32_t n = 0;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        n += t->filter[i] != 0;
    }
    return n;
}

bool model_lacks_audience(const struct model *m, const struct model_topic *t)
{
    return m->level >= 11 && model_count_subscribers(t) == 0 && t->history == 0;
}

/* A group that reads the history counts, although publishes pass it by. */
static bool is_listed(const struct model *m, const struct model_topic *t, int queue)
{
    return t->filter[queue] != 0 || model_backfill_is_detached(m, t, queue);
}

void model_subscription_begin(struct model_topic *t, int queue)
{
    t->filter[queue] = 1;
    t->fallback[queue] = t->skippable[queue] = t->has_notice[queue] = false;
    t->skipped[queue] = 0;
    t->where[queue] = 0;
    t->name[queue] = 0;
}

void model_mark_copy(struct model *m, const struct model_topic *t, struct model_message *msg,
                     struct message_id publish)
{
    msg->publish_id = publish.low;
    msg->sent_ms = (int64_t)(publish.high >> 16);
    msg->notice = model_notice(m, t, msg->queue);
}

int model_count_routed(struct model *m, struct model_topic *t, const struct op_send_entry *e,
                       struct message_id publish, int64_t due_ms, int copies)
{
    t->published++;
    if (t->history != 0) {
        model_history_add(m, t, e, publish, due_ms);
        return copies > 0 ? copies : 1;
    }
    t->unrouted += m->level >= 2 && copies == 0;
    return copies;
}

void model_topic_drop_queue(struct model *m, int queue)
{
    for (int i = 0; i < MODEL_TOPICS; i++) {
        model_backfill_forget(m, &m->topics[i], queue);
        m->topics[i].filter[queue] = 0;
    }
}

static bool is_name_taken(const struct model_topic *t, int queue, uint8_t name,
                          const struct op_topic_subscribe *sub)
{
    /* The first two filters, "*" and "", are stored alike. */
    const int filter = 1 + (int)(model_filter_of(sub->filter) - model_filters);

    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (i != queue && t->filter[i] != 0 && t->name[i] == name) {
            return true;
        }
    }
    return t->filter[queue] != 0 && t->name[queue] != 0 &&
           (t->name[queue] != name || t->fallback[queue] != sub->fallback ||
            t->where[queue] != where_of(sub->where) ||
            (filter != t->filter[queue] && (filter > 2 || t->filter[queue] > 2)));
}

/* The oldest ready message with an id above `after` and below `end`, or NULL. */
static const struct model_message *next_ready(const struct model *m, int queue, uint64_t after,
                                              uint64_t end)
{
    const struct model_message *next = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == MESSAGE_READY && msg->id > after &&
            msg->id < end && msg->arrival < end && (next == NULL || msg->id < next->id)) {
            next = msg;
        }
    }
    return next;
}

/* The copies follow the settings of their queue. */
static void copy_ready(struct model *m, int from, int to)
{
    const uint64_t end = m->next_id;
    const struct model_message *next;

    for (uint64_t after = 0; (next = next_ready(m, from, after, end)) != NULL;) {
        struct op_send_entry e = {.body = next->sent->body,
                                  .attributes = next->sent->attributes,
                                  .tag = next->sent->tag,
                                  .keys = next->sent->keys,
                                  .partition = next->partition};
        int64_t due_ms;

        after = next->id;
        e.group = next->own_group != 0 ? slice_text(model_groups[next->own_group]) : e.group;
        if (model_send_verdict(m, to, &e, &due_ms) == HF_OK) {
            model_meet(m, ACT_COPY_BACKLOG, next);
            (void)model_add_message(m, to, &e, due_ms);
        }
    }
}

static int delete_topic(struct model *m, struct model_topic *t, bool force)
{
    bool is_used = model_count_subscribers(t) != 0 ||
                   ((t->is_protected || m->level >= 11) && t->kept_count > 0) ||
                   model_held_count(m, t->holder[0], 0) != 0 ||
                   model_held_count(m, t->holder[1], 0) != 0;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        is_used = is_used || (model_backfill_topic(m, i) == t &&
                              m->queues[i].backfill.state != BACKFILL_OUTSIDE);
    }
    if (is_used && !force) {
        return HF_E_IN_USE;
    }
    model_held_drop(m, t);
    model_history_drop(m, t);
    memset(t, 0, sizeof *t);
    return HF_OK;
}

/* -1 if the name is absent, unknown, or that of the subscriber itself. */
static int other_queue(const struct model *m, struct slice name, int subscriber)
{
    const int queue = name.data != NULL ? model_queue_of(m, name) : -1;

    return queue != subscriber ? queue : -1;
}

static void add_subscriber(struct model *m, struct model_topic *t, int queue,
                           const struct op_topic_subscribe *sub)
{
    const int replaced = other_queue(m, sub->replaces, queue);
    const int source = other_queue(m, sub->copy_from, queue);
    const bool is_supplied = !sub->fallback && model_backfill_subscribe(m, t, queue, source);

    model_subscription_begin(t, queue);
    if (replaced >= 0) {
        model_backfill_forget(m, t, replaced);
        t->filter[replaced] = 0;
    }
    if (source >= 0 && !is_supplied) {
        copy_ready(m, source, queue);
    }
}

/* From level 11 on, a subscription keeps the filters that a request omits. */
static struct op_topic_subscribe with_old_filters(const struct model *m,
                                                  const struct model_topic *t, int queue,
                                                  struct op_topic_subscribe sub)
{
    if (m->level < 11) {
        return sub;
    }
    if (sub.filter.data == NULL && t->filter[queue] != 0 &&
        model_filters[t->filter[queue] - 1].tags != model_filters[0].tags) {
        sub.filter = slice_text(model_filters[t->filter[queue] - 1].text);
    }
    if (sub.where.data == NULL && t->filter[queue] != 0 && t->where[queue] != 0) {
        sub.where = slice_text(model_wheres[t->where[queue]]);
    } else if (slice_equal(sub.where, slice_text("*"))) {
        sub.where = (struct slice){0};
    }
    return sub;
}

static int subscribe(struct model *m, struct model_topic *t, int queue,
                     const struct op_topic_subscribe *given, bool *existed)
{
    const struct op_topic_subscribe whole = with_old_filters(m, t, queue, *given);
    const struct op_topic_subscribe *sub = &whole;
    const bool is_named = sub->unique_label.data != NULL;
    const uint8_t name = is_named ? sub->labels.data[sub->labels.len - 1] : 0;

    if (model_filter_of(sub->filter)->refused || where_of(sub->where) >= MODEL_WHERES_VALID) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (is_named && is_name_taken(t, queue, name, sub)) {
        return HF_E_IN_USE;
    }
    if (model_backfill_takes(m, t, queue, sub)) {
        *existed = model_backfill_join(m, t, queue, sub->from_first);
        return HF_OK;
    }
    model_backfill_make_lasting(m, t, queue);
    *existed = t->filter[queue] != 0;
    if (!*existed) {
        add_subscriber(m, t, queue, sub);
    }
    t->name[queue] = is_named ? name : t->name[queue];
    t->has_notice[queue] |= slice_equal(sub->labels, slice_text(MODEL_NOTICE_LABELS));
    t->filter[queue] = 1 + (int)(model_filter_of(sub->filter) - model_filters);
    t->fallback[queue] = sub->fallback;
    t->where[queue] = where_of(sub->where);
    return HF_OK;
}

/* TOPIC_LABEL, TOPIC_SKIP and TOPIC_UNSUBSCRIBE. */
static int change_subscription(struct model *m, struct model_topic *t, int queue,
                               const struct op_request *q)
{
    if (!is_listed(m, t, queue)) {
        return HF_E_NOT_FOUND;
    }
    if (q->op == OP_TOPIC_UNSUBSCRIBE) {
        model_backfill_unsubscribe(m, t, queue);
        t->filter[queue] = 0;
        return HF_OK;
    }
    model_backfill_make_lasting(m, t, queue);
    if (q->op == OP_TOPIC_SKIP) {
        t->skippable[queue] = !q->topic_skip.off;
        t->skipped[queue] = t->skippable[queue] ? t->skipped[queue] : 0;
    }
    return HF_OK;
}

bool model_topic(struct model *m, const struct op_request *q,
                 const struct op_reply *reply)
{
    const struct op_topic_subscribe *sub = &q->topic_subscribe;
    struct model_topic *t;
    bool existed = false;
    int queue;

    if (q->op == OP_TOPIC_HISTORY) {
        return model_history_change(m, topic_of(m, q->topic_history.topic), &q->topic_history,
                                    reply);
    }
    if (q->op == OP_TOPIC_CREATE) {
        t = topic_of(m, q->topic_create.topic);
        existed = t->exists;
        t->exists = true;
        t->created_ms = existed ? t->created_ms : m->now_ms;
        return model_same_status(m, reply->error.status, HF_OK) &&
               (reply->existed.existed == existed ||
                model_differ(m, "the topic existed: %d", existed));
    }
    t = topic_of(m, q->op == OP_TOPIC_DELETE      ? q->topic_delete.topic
                    : q->op == OP_TOPIC_SUBSCRIBE ? sub->topic
                    : q->op == OP_TOPIC_LABEL     ? q->topic_label.topic
                    : q->op == OP_TOPIC_SKIP      ? q->topic_skip.topic
                                                  : q->topic_unsubscribe.topic);
    if (!t->exists) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    if (q->op == OP_TOPIC_DELETE) {
        return model_same_status(m, reply->error.status,
                                 delete_topic(m, t, q->topic_delete.force));
    }
    if (q->op == OP_TOPIC_LABEL && q->topic_label.queue.data == NULL) {
        return model_same_status(m, reply->error.status, HF_OK);
    }
    queue = model_queue_of(m, q->op == OP_TOPIC_SUBSCRIBE ? sub->queue
                              : q->op == OP_TOPIC_LABEL   ? q->topic_label.queue
                              : q->op == OP_TOPIC_SKIP    ? q->topic_skip.queue
                                                          : q->topic_unsubscribe.queue);
    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (q->op != OP_TOPIC_SUBSCRIBE) {
        return model_same_status(m, reply->error.status, change_subscription(m, t, queue, q));
    }
    return model_same_status(m, reply->error.status, subscribe(m, t, queue, sub, &existed)) &&
           (reply->existed.existed == existed ||
            model_differ(m, "the subscription existed: %d", existed));
}

bool model_subscription_wants(const struct model_topic *t, int queue,
                              const struct op_send_entry *e)
{
    return (model_filters[t->filter[queue] - 1].tags & 1u << model_tag_of(e->tag)) != 0 &&
           where_holds(t->where[queue], e);
}

static bool is_skipped(const struct model *m, const struct model_topic *t, int queue,
                       const struct op_send_entry *e)
{
    const struct model_queue *q = &m->queues[queue];
    int64_t due_ms;

    return t->skippable[queue] && model_send_verdict(m, queue, e, &due_ms) != HF_OK &&
           (q->frozen || model_retry_fits(&q->config, model_retry_of(e->retry)));
}

void model_count_skipped(struct model_topic *t, uint32_t skipped)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        t->skipped[i] += (skipped >> i) & 1u;
    }
}

int model_targets(const struct model *m, const struct model_topic *t,
                  const struct op_send_entry *e, int *targets, int64_t *due_ms, int *status,
                  uint32_t *skipped)
{
    uint32_t after = 0;
    int count = 0;
    bool taken = false;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        taken = taken || (t->filter[i] != 0 && !t->fallback[i] &&
                          model_subscription_wants(t, i, e));
    }
    for (;;) {
        int next = -1;

        for (int i = 0; i < MODEL_QUEUES; i++) {
            if (t->filter[i] != 0 && model_subscription_wants(t, i, e) &&
                t->fallback[i] != taken && m->queues[i].number > after &&
                (next < 0 || m->queues[i].number < m->queues[next].number)) {
                next = i;
            }
        }
        if (next < 0) {
            return count;
        }
        after = m->queues[next].number;
        if (is_skipped(m, t, next, e)) {
            *skipped |= 1u << next;
            continue;
        }
        if (status != NULL &&
            (*status = model_send_verdict(m, next, e, &due_ms[count])) != HF_OK) {
            return -1;
        }
        targets[count++] = next;
    }
}

const struct op_publish_result *model_first_publish(const struct model *m,
                                                    const struct model_topic *t,
                                                    const struct op_send_entry *e)
{
    const int64_t window_ms = t->dedup_window_ms != 0 ? t->dedup_window_ms : MODEL_MEMORY_MS;
    const struct op_publish_result *first =
        e->dedup_id.data != NULL ? &t->first[e->dedup_id.data[1] - '0'] : NULL;

    return first != NULL && first->duplicate &&
                   (int64_t)(first->topic_message_id.high >> 16) + window_ms > m->now_ms
               ? first
               : NULL;
}

void model_note_publish(struct model_topic *t, const struct op_send_entry *e,
                        const struct op_publish_result *result)
{
    if (e->dedup_id.data != NULL) {
        t->first[e->dedup_id.data[1] - '0'] = *result;
        t->first[e->dedup_id.data[1] - '0'].duplicate = true;
    }
}

static bool check_duplicate(struct model *m, const struct op_publish_result *first,
                            const struct op_publish_result *got)
{
    return model_same_status(m, got->error.status, HF_OK) &&
           ((got->duplicate && got->topic_message_id.low == first->topic_message_id.low &&
             got->topic_message_id.high == first->topic_message_id.high &&
             got->queues == first->queues && got->due_ms == first->due_ms) ||
            model_differ(m, "a publish with a known dedup id is no duplicate of the first"));
}

static bool publish_one(struct model *m, struct model_topic *t, bool force,
                        const struct op_send_entry *e,
                        const struct op_publish_result *got, bool *accepted)
{
    int targets[MODEL_QUEUES];
    int64_t due_ms[MODEL_QUEUES];
    int status = HF_E_INVALID_ARGUMENT;
    uint32_t skipped = 0;
    int count = e->dedup_id.data != NULL && m->level < 9
                    ? -1
                    : model_targets(m, t, e, targets, due_ms, &status, &skipped);
    struct op_send_entry copy = *e;
    uint64_t original;

    if (m->level >= 9 && model_first_publish(m, t, e) != NULL) {
        *accepted = true;
        return check_duplicate(m, model_first_publish(m, t, e), got);
    }
    if (model_lacks_audience(m, t) && !force) {
        return model_same_status(m, got->error.status, HF_E_NO_SUBSCRIBER);
    }
    if (count < 0) {
        return model_same_status(m, got->error.status, status);
    }
    if (t->history != 0 && !model_retry_fits(&(struct model_config){0}, model_retry_of(e->retry))) {
        return model_same_status(m, got->error.status, HF_E_INVALID_ARGUMENT);
    }
    model_count_skipped(t, skipped);
    original = m->next_id++;
    copy.dedup_id = (struct slice){0};
    for (int i = 0; i < count; i++) {
        struct model_message *msg = model_add_message(m, targets[i], &copy, due_ms[i]);

        model_mark_copy(m, t, msg, model_id(m->now_ms, original));
        model_reach(m, ACT_STORE, msg->state, e);
    }
    count = model_count_routed(m, t, &copy, model_id(m->now_ms, original),
                               model_due_ms(m, e->delay, e->deliver_at), count);
    if (count > 0) {
        model_note_publish(t, e, got); /* It is compared below. */
    }
    *accepted = true;
    return model_same_status(m, got->error.status, HF_OK) &&
           ((got->topic_message_id.low == original &&
             got->topic_message_id.high == (uint64_t)m->now_ms << 16 &&
             got->queues == (uint32_t)count && !got->duplicate) ||
            model_differ(m, "published as %llu to %u, should be %llu to %d",
                         (unsigned long long)got->topic_message_id.low, got->queues,
                         (unsigned long long)original, count));
}

static bool check_repeat(struct model *m, const struct model_result *r,
                         const struct op_publish_reply *got)
{
    for (uint32_t i = 0; i < r->count; i++) {
        const struct op_publish_result *g = &got->results[i];

        if (got->count != r->count || g->error.status != r->entries[i].status ||
            (g->error.status == HF_OK &&
             (g->topic_message_id.low != r->entries[i].id ||
              g->queues + g->due_ms != r->entries[i].due_ms || !g->duplicate))) {
            return model_differ(m, "result %u of a repeated publish differs", i);
        }
    }
    return true;
}

bool model_publish(struct model *m, const struct op_publish *op,
                   const struct op_reply *reply)
{
    struct model_topic *t = topic_of(m, op->topic);
    const struct op_publish_reply *got = &reply->publish;
    struct model_session *s = NULL;
    struct model_result *known = NULL;
    bool accepted = false;
    int rc = HF_OK;

    if (op->session.data != NULL) {
        rc = model_number(m, op->session, op->epoch, op->sequence, MODEL_PUBLISH, &s,
                          &known);
    }
    if (!t->exists && known == NULL) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    if (rc != HF_OK || reply->error.status != HF_OK) {
        return model_same_status(m, reply->error.status, rc);
    }
    if (known != NULL) {
        return check_repeat(m, known, got);
    }
    for (uint32_t i = 0; m->level >= 9 && i < op->count; i++) {
        if (op->entries[i].dedup_id.data != NULL) {
            model_open_timers(m, t);
        }
    }
    if (op->history) {
        model_history_begin(m, t);
    }
    if (got->count != op->count) {
        return model_differ(m, "%u results for %u entries", got->count, op->count);
    }
    for (uint32_t i = 0; i < op->count; i++) {
        struct op_send_entry entry = op->entries[i];

        entry.publisher = op->user;
        if (!(op->route_when_due
                  ? model_hold_timer(m, t, &entry, &got->results[i], &accepted)
                  : publish_one(m, t, op->force, &entry, &got->results[i], &accepted))) {
            return false;
        }
    }
    if (s == NULL) {
        return true;
    }
    s->used_ms = m->now_ms;
    if (accepted) {
        known = model_keep_number(s, op->sequence, op->count);
    }
    for (uint32_t i = 0; known != NULL && i < op->count; i++) {
        known->kind = MODEL_PUBLISH;
        known->entries[i].status = got->results[i].error.status;
        known->entries[i].id = got->results[i].topic_message_id.low;
        known->entries[i].due_ms = got->results[i].queues + got->results[i].due_ms;
    }
    return true;
}

bool model_check_topics(struct model *m, const struct op_topic_list_reply *page)
{
    uint32_t n = 0;

    for (int i = 0; i < MODEL_TOPICS; i++) {
        const struct model_topic *t = &m->topics[i];
        const struct op_topic_info *got = &page->topics[n];

        if (!t->exists) {
            continue;
        }
        if (n++ == page->count || got->name.data[1] - '0' != i ||
            got->scheduled != model_held_count(m, t->holder[0], 0) ||
            got->undecided != model_held_count(m, t->holder[1], 0) ||
            got->parked != model_held_count(m, t->holder[1], MESSAGE_PARKED) ||
            got->unrouted != t->unrouted || got->history_messages != t->kept_count ||
            got->dedup_window_ms != t->dedup_window_ms ||
            got->published != t->published || got->subscribers != model_count_subscribers(t)) {
            return model_differ(m, "topic t%d is not shown as it is", i);
        }
    }
    return n == page->count ||
           model_differ(m, "%u topics, should be %u", page->count, n);
}

bool model_check_topic(struct model *m, int topic, const struct op_reply *reply)
{
    static const int by_name[MODEL_QUEUES] = {0, 1, 10, 11, 2, 3, 4, 5, 6, 7, 8, 9};
    struct model_topic shown = m->topics[topic]; /* Detached groups look like subscribers. */
    struct model_topic *t = &shown;
    const struct op_topic_info *got = &reply->topic_list.topics[0];
    uint32_t n = 0;

    if (!t->exists) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    for (int i = 0; i < MODEL_QUEUES; i++) {
        const struct op_subscription *one = &got->subscriptions[n];
        int queue = by_name[i];

        if (model_backfill_is_detached(m, &m->topics[topic], queue)) {
            model_subscription_begin(t, queue);
        }
        if (t->filter[queue] != 0 &&
            (n++ == got->subscription_count || one->fallback != t->fallback[queue] ||
             where_of(one->where) != t->where[queue] ||
             one->skippable != t->skippable[queue] || one->skipped != t->skipped[queue] ||
             !slice_equal(one->queue, slice_text(m->queues[queue].name)) ||
             model_filter_of(one->filter)->tags !=
                 model_filters[t->filter[queue] - 1].tags)) {
            return model_differ(m, "topic t%d does not show its subscription %s", topic,
                                m->queues[queue].name);
        }
    }
    return n == got->subscription_count ||
           model_differ(m, "topic t%d shows %u subscriptions, should be %u", topic,
                        got->subscription_count, n);
}
