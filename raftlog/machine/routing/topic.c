/* topic.c: the commands that change topics and subscriptions, and their lists. */
#include "raftlog/machine/routing/topic.h"

#include "proto/bytes.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/routing/skipping.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/filter.h"
#include "raftlog/rules/filter_doubt.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/rules/keeping.h"
#include "raftlog/rules/labels.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/notice.h"
#include "raftlog/machine/routing/topic_history.h"

#include <stdio.h>
#include <stdlib.h>

/* From this level on, a filter that a request omits stays, and one that is probably a mistake is
 * rejected. */
#define LEVEL_FILTERS_KEPT 11U

#define FALLBACK    "||"
#define WITH_WHERE  "||||"
#define FILTER_AT   7u /* behind WITH_WHERE */
#define SUB_VALUE_MAX (FILTER_AT + LIMIT_FILTER + LIMIT_WHERE)

static const uint8_t count_key = 'T';

/* ---- records ---- */

int topic_decode(struct slice value, struct topic *out)
{
    bool counts = value.len >= TOPIC_LABELS_AT && value.data[0] == 3;
    uint32_t labels_at = counts ? TOPIC_LABELS_AT : TOPIC_RECORD_BYTES;

    if (value.len < labels_at || value.len > labels_at + LIMIT_TOPIC_LABELS_BYTES ||
        (!counts && value.data[0] != (value.len > labels_at ? 2 : 1))) {
        return HF_E_CORRUPT;
    }
    out->subscriptions = bytes_get_u32(value.data + 4);
    out->created_ms = bytes_get_i64(value.data + 8);
    out->published = bytes_get_u64(value.data + 16);
    out->unrouted = counts ? bytes_get_u64(value.data + TOPIC_RECORD_BYTES) : 0;
    out->labels_len = value.len - labels_at;
    memcpy(out->labels, value.data + labels_at, out->labels_len);
    return HF_OK;
}

uint32_t topic_labels_bytes(struct slice value)
{
    struct topic topic;

    return topic_decode(value, &topic) == HF_OK ? topic.labels_len : 0;
}

bool topic_find(struct machine *m, struct slice name, struct topic *out)
{
    struct slice value;

    if (name.len == 0 || name.len > LIMIT_QUEUE_NAME ||
        !store_get(m->store, TREE_TOPIC, name, &value)) {
        return false;
    }
    if (topic_decode(value, out) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

void topic_store(struct machine *m, struct slice name, const struct topic *t)
{
    uint32_t labels_at = t->unrouted > 0 ? TOPIC_LABELS_AT : TOPIC_RECORD_BYTES;
    uint8_t at[TOPIC_LABELS_AT + LIMIT_TOPIC_LABELS_BYTES] = {
        t->unrouted > 0 ? 3 : t->labels_len > 0 ? 2 : 1};

    bytes_put_u32(at + 4, t->subscriptions);
    bytes_put_i64(at + 8, t->created_ms);
    bytes_put_u64(at + 16, t->published);
    bytes_put_u64(at + TOPIC_RECORD_BYTES, t->unrouted);
    memcpy(at + labels_at, t->labels, t->labels_len);
    store_put(m->store, TREE_TOPIC, name, slice_of(at, labels_at + t->labels_len));
}

uint32_t topic_count(struct machine *m)
{
    struct slice value;

    return store_get(m->store, TREE_META, slice_of(&count_key, 1), &value) &&
                   value.len == 4
               ? bytes_get_u32(value.data)
               : 0;
}

static void set_count(struct machine *m, uint32_t topics)
{
    uint8_t value[4];

    bytes_put_u32(value, topics);
    store_put(m->store, TREE_META, slice_of(&count_key, 1), slice_of(value, 4));
}

struct slice topic_sub_key(uint8_t key[TOPIC_SUB_KEY_MAX], struct slice topic,
                            uint32_t queue)
{
    memcpy(key, topic.data, topic.len);
    key[topic.len] = 0;
    bytes_put_u32(key + topic.len + 1, queue);
    return slice_of(key, topic.len + 5);
}

static struct slice back_key(uint8_t key[TOPIC_SUB_KEY_MAX], uint32_t queue,
                             struct slice topic)
{
    bytes_put_u32(key, queue);
    memcpy(key + 4, topic.data, topic.len);
    return slice_of(key, topic.len + 4);
}

static bool is_sub_of(struct slice key, struct slice topic)
{
    return key.len == topic.len + 5 && memcmp(key.data, topic.data, topic.len) == 0 &&
           key.data[topic.len] == 0;
}

int topic_subscription_decode(struct slice value, struct topic_subscription *out)
{
    uint32_t at = value.len > 2 && memcmp(value.data, FALLBACK, 2) == 0 ? 2 : 0;
    uint32_t len;

    *out = (struct topic_subscription){
        .filter = slice_of(value.data + at, value.len - at), .fallback = at > 0};
    if (at == 0 || value.len <= FILTER_AT || memcmp(value.data, WITH_WHERE, 4) != 0) {
        return HF_OK;
    }
    len = bytes_get_u16(value.data + 5);
    if (FILTER_AT + len >= value.len) {
        return HF_E_CORRUPT;
    }
    out->fallback = value.data[4] != 0;
    out->filter = slice_of(value.data + FILTER_AT, len);
    out->where = slice_of(value.data + FILTER_AT + len, value.len - FILTER_AT - len);
    return HF_OK;
}

static struct slice encode_subscription(const struct op_topic_subscribe *op,
                                        uint8_t value[SUB_VALUE_MAX])
{
    struct slice filter = filter_is_open(op->filter) ? slice_text("*") : op->filter;
    uint32_t at = op->where.len > 0 ? FILTER_AT : op->fallback ? 2 : 0;

    memset(value, '|', 4); /* both marks */
    value[4] = op->fallback;
    bytes_put_u16(value + 5, (uint16_t)filter.len);
    memcpy(value + at, filter.data, filter.len);
    if (op->where.len > 0) {
        memcpy(value + at + filter.len, op->where.data, op->where.len);
    }
    return slice_of(value, at + filter.len + op->where.len);
}

static int load_subscription(struct machine *m, uint32_t queue, struct slice value,
                             struct arena *arena, struct topic_subscription *out)
{
    const uint8_t *copy = arena_copy(arena, value.data, value.len);
    struct where_error error;
    int rc;

    if (copy == NULL) {
        return HF_E_MEMORY_LOW;
    }
    rc = topic_subscription_decode(slice_of(copy, value.len), out);
    if (rc == HF_OK && out->where.data != NULL) {
        rc = where_cache_get(&m->wheres, out->where, &out->compiled, &error);
    }
    out->queue = queue_find_number(&m->queues, queue);
    if (out->queue == NULL || (rc != HF_OK && rc != HF_E_MEMORY_LOW)) {
        store_fail(m->store, HF_E_CORRUPT);
        return HF_E_CORRUPT;
    }
    return rc;
}

int topic_subscriptions(struct machine *m, struct slice name, struct arena *arena,
                        struct topic_subscription *out, uint32_t *found)
{
    uint8_t from[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;
    uint32_t count = 0;
    bool more =
        store_seek(m->store, TREE_TOPICSUB, topic_sub_key(from, name, 0), &key, &value);

    where_cache_trim(&m->wheres);
    while (more && is_sub_of(key, name) && count < LIMIT_SUBSCRIBERS) {
        int rc = load_subscription(m, bytes_get_u32(key.data + name.len + 1), value,
                                   arena, &out[count]);

        if (rc != HF_OK) {
            return rc;
        }
        count++;
        more = store_next(m->store, TREE_TOPICSUB, &key, &value);
    }
    *found = count;
    return HF_OK;
}

bool topic_load_subscription(struct machine *m, struct slice name, const struct queue *q,
                             struct topic_subscription *out)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;
    int rc = HF_E_CORRUPT;

    where_cache_trim(&m->wheres);
    if (store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, name, q->number), &value)) {
        rc = load_subscription(m, q->number, value, &m->arena, out);
    }
    if (rc == HF_OK) {
        rc = notice_find(m, name, q->number, &m->arena, &out->notice);
    }
    if (rc != HF_OK) {
        store_fail(m->store, rc);
    }
    return rc == HF_OK;
}

const struct queue *topic_next_subscriber(struct machine *m, struct slice name,
                                          const struct queue *after)
{
    const uint32_t number = after != NULL ? after->number + 1 : 0;
    uint8_t from[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;

    if (!queue_name_valid(name) ||
        !store_seek(m->store, TREE_TOPICSUB, topic_sub_key(from, name, number), &key, &value) ||
        !is_sub_of(key, name)) {
        return NULL;
    }
    return queue_find_number(&m->queues, bytes_get_u32(key.data + name.len + 1));
}

uint32_t topic_sum_subscriptions(struct machine *m, struct slice name,
                                 uint32_t (*each)(const struct topic_subscription *sub))
{
    uint8_t from[TOPIC_SUB_KEY_MAX];
    struct topic_subscription sub;
    struct slice key;
    struct slice value;
    uint32_t sum = 0;

    for (bool more = store_seek(m->store, TREE_TOPICSUB, topic_sub_key(from, name, 0), &key, &value);
         more && is_sub_of(key, name) && topic_subscription_decode(value, &sub) == HF_OK;
         more = store_next(m->store, TREE_TOPICSUB, &key, &value)) {
        sum += each(&sub);
    }
    return sum;
}

uint32_t topic_count_of_queue(struct machine *m, uint32_t queue)
{
    uint8_t from[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;
    uint32_t count = 0;
    bool more =
        store_seek(m->store, TREE_QUEUESUB, back_key(from, queue, slice_of("", 0)),
                   &key, &value);

    while (more && bytes_get_u32(key.data) == queue && count < LIMIT_SUBSCRIPTIONS) {
        count++;
        more = store_next(m->store, TREE_QUEUESUB, &key, &value);
    }
    return count;
}

uint32_t topic_subscription_charge(struct machine *m, uint32_t queue, struct slice topic)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice filters;

    if (topic.len > LIMIT_QUEUE_NAME ||
        !store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, topic, queue), &filters)) {
        return 0;
    }
    return CHARGE_SUBSCRIPTION_BYTES + filters.len +
           topic_subscription_labels(m, queue, topic).len;
}

/* Count a subscription in its queue after it is stored (1), or before it changes or ends (-1). */
static void count_in_queue(struct machine *m, uint32_t queue, struct slice topic, int change)
{
    struct queue *q = queue_find_number(&m->queues, queue);

    if (q != NULL) {
        q->definition_bytes += (uint64_t)change * topic_subscription_charge(m, queue, topic);
        queue_charge_changed(&m->queues, q);
    }
}

/* Delete the records of a subscription. Returns whether it was there. */
static bool remove_subscription(struct machine *m, uint32_t queue, struct slice topic)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];

    count_in_queue(m, queue, topic, -1);
    skipping_forget(m, topic, queue);
    (void)store_delete(m->store, TREE_QUEUESUB, back_key(key, queue, topic));
    return store_delete(m->store, TREE_TOPICSUB, topic_sub_key(key, topic, queue));
}

/* Seek again after deleting the record `removed`. If a damaged key is out of order, the seek can find
 * a record that the deletion has missed. The store then fails, or the caller would loop for ever. */
static bool seek_remaining(struct machine *m, enum store_tree tree, struct slice from,
                           struct slice removed, struct slice *key, struct slice *value)
{
    const bool found = store_seek(m->store, tree, from, key, value);

    if (found && slice_equal(*key, removed)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return found;
}

void topic_forget_queue(struct machine *m, uint32_t queue)
{
    uint8_t from[TOPIC_SUB_KEY_MAX];
    uint8_t removed[TOPIC_SUB_KEY_MAX];
    uint8_t name[LIMIT_QUEUE_NAME];
    struct slice key;
    struct slice value;
    struct topic topic;
    bool more =
        store_seek(m->store, TREE_QUEUESUB, back_key(from, queue, slice_of("", 0)),
                   &key, &value);

    while (more && bytes_get_u32(key.data) == queue) {
        struct slice topic_name = slice_of(name, key.len - 4);

        memcpy(name, key.data + 4, topic_name.len);
        (void)remove_subscription(m, queue, topic_name);
        if (topic_find(m, topic_name, &topic)) {
            topic.subscriptions--;
            topic_store(m, topic_name, &topic);
        }
        more = seek_remaining(m, TREE_QUEUESUB, slice_of(from, 4),
                              back_key(removed, queue, topic_name), &key, &value);
    }
}

struct slice topic_subscription_labels(struct machine *m, uint32_t queue,
                                       struct slice topic)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;

    return store_get(m->store, TREE_QUEUESUB, back_key(key, queue, topic), &value) &&
                   value.len > 1
               ? slice_of(value.data + 1, value.len - 1)
               : (struct slice){0};
}

static void store_sub_labels(struct machine *m, uint32_t queue, struct slice topic,
                             struct slice labels)
{
    uint8_t value[1 + LIMIT_TOPIC_LABELS_BYTES] = {labels.len > 0};
    uint8_t back[TOPIC_SUB_KEY_MAX];

    if (labels.len > 0) {
        memcpy(value + 1, labels.data, labels.len);
    }
    store_put(m->store, TREE_QUEUESUB, back_key(back, queue, topic),
              slice_of(value, 1 + labels.len));
}

/* The labels of a subscription after this command. */
static int subscribed_labels(struct machine *m, const struct op_topic_subscribe *op,
                             uint32_t queue, struct slice *out, struct op_error *error)
{
    return labels_change(topic_subscription_labels(m, queue, op->topic), op->labels,
                         LIMIT_TOPIC_LABELS_BYTES, &m->arena, out, error);
}

/* ---- checks ---- */

int topic_refuse(struct machine *m, struct slice name, struct op_error *error)
{
    char shown[65];

    refuse_printable(name, shown);
    return refuse(&m->arena, error, HF_E_NOT_FOUND, "topic",
                  "there is no topic %s: create it first", shown);
}

int topic_check_place(struct machine *m, struct slice name, const struct queue *q,
                      struct op_error *error)
{
    if (backfill_is_detached(name, q) && !backfill_has_place(m, name, q)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "the group must subscribe for this, but the topic or the queue has "
                      "reached its limit of subscriptions");
    }
    return HF_OK;
}

int check_topic_create(struct machine *m, const struct op_topic_create *op,
                       struct op_error *error)
{
    struct topic topic;
    uint32_t topics = topic_count(m);

    if (STEP_REACHED(MOST_TOPICS, topics) && !topic_find(m, op->topic, &topic)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "the limit of %u topics is reached: delete some", topics);
    }
    return m->budgets.end == 0 || store_get(m->store, TREE_TOPIC, op->topic, &(struct slice){0})
               ? HF_OK
               : budget_check_definition(m, op->topic, charge_of_topic(0), error);
}

int check_topic_delete(struct machine *m, const struct op_topic_delete *op,
                       struct op_error *error)
{
    const struct queue *history = topic_history_find(m, op->topic);
    struct frozen_record frozen;
    struct topic topic;

    if (frozen_find(m, FROZEN_TOPIC, op->topic, &frozen)) {
        return HF_OK; /* frozen_check has demanded `force`. */
    }
    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    topic.subscriptions += history != NULL ? backfill_count_detached(m, op->topic) : 0;
    if (topic.subscriptions != 0 && !op->force) {
        return refuse(&m->arena, error, HF_E_IN_USE, "topic",
                      "%u queues subscribe to the topic: unsubscribe them, or delete "
                      "it with force",
                      topic.subscriptions);
    }
    if (history != NULL && topic_history_protects(history) && history->acked != 0 && !op->force) {
        return refuse(&m->arena, error, HF_E_IN_USE, "topic",
                      "the topic keeps %llu messages for its first consumer group: delete it "
                      "with force",
                      (unsigned long long)history->acked);
    }
    if (history != NULL && history->acked != 0 && !op->force && m->level >= LEVEL_FORCE) {
        return refuse(&m->arena, error, HF_E_IN_USE, "topic",
                      "the topic's history has %llu messages: delete it with force",
                      (unsigned long long)history->acked);
    }
    if (holding_count(m, op->topic) != 0 && !op->force) {
        return refuse(&m->arena, error, HF_E_IN_USE, "topic",
                      "the topic holds %llu timers or undecided messages: cancel or "
                      "decide them, or delete it with force",
                      (unsigned long long)holding_count(m, op->topic));
    }
    return HF_OK;
}

/* Does the queue already subscribe exactly as the command asks? */
static bool is_subscribed_so(struct machine *m, const struct op_topic_subscribe *op,
                             uint32_t queue)
{
    uint8_t encoded[SUB_VALUE_MAX];
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;

    return store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, queue), &value) &&
           slice_equal(value, encode_subscription(op, encoded)) &&
           labels_match(topic_subscription_labels(m, queue, op->topic), op->labels);
}

static int check_unique_label(struct machine *m, const struct op_topic_subscribe *op,
                              uint32_t queue, struct op_error *error)
{
    const struct slice name = labels_get(op->labels, op->unique_label);
    uint8_t from[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;

    if (name.data == NULL) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "unique_label",
                      "unique_label must name a label that this request sets");
    }
    if (is_subscribed_so(m, op, queue)) {
        return HF_OK; /* a retry */
    }
    for (bool more = store_seek(m->store, TREE_TOPICSUB, topic_sub_key(from, op->topic, 0), &key,
                                &value);
         more && is_sub_of(key, op->topic);
         more = store_next(m->store, TREE_TOPICSUB, &key, &value)) {
        const uint32_t other = bytes_get_u32(key.data + op->topic.len + 1);

        value = labels_get(topic_subscription_labels(m, other, op->topic), op->unique_label);
        if (value.data != NULL && (other == queue || slice_equal(value, name))) {
            return refuse(&m->arena, error, HF_E_IN_USE, "unique_label", "%s",
                          other == queue
                              ? "the queue already subscribes with this label"
                              : "another subscription has this value of the label");
        }
    }
    return HF_OK;
}

/* The subscriber's budget pays for a subscription. */
static int check_subscription_budget(struct machine *m, const struct op_topic_subscribe *op,
                                     uint32_t queue, uint32_t labels_bytes,
                                     struct op_error *error)
{
    uint8_t encoded[SUB_VALUE_MAX];
    const struct charge more = charge_of_growth(
        topic_subscription_charge(m, queue, op->topic),
        CHARGE_SUBSCRIPTION_BYTES + encode_subscription(op, encoded).len + labels_bytes);

    return budget_check_definition(m, op->queue, more, error);
}

static uint32_t count_filtered(const struct topic_subscription *sub)
{
    return sub->where.len > 0 || !filter_is_open(sub->filter) ? 1 : 0;
}

/* Filters are the costliest part of routing a message, so they have a lower limit than subscribers.
 * Below level 7, a topic has too few subscribers to exceed it. */
static int check_filtered(struct machine *m, const struct op_topic_subscribe *op,
                          const struct topic *topic, uint32_t queue, struct op_error *error)
{
    struct topic_subscription sub = {.filter = op->filter, .where = op->where};
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;

    if (topic->subscriptions < STEP(MOST_SUBSCRIPTIONS) || count_filtered(&sub) == 0) {
        return HF_OK;
    }
    if (store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, queue), &value) &&
        topic_subscription_decode(value, &sub) == HF_OK && count_filtered(&sub) == 1) {
        return HF_OK; /* One filter replaces another. */
    }
    if (STEP_REACHED(MOST_SUBSCRIPTIONS, topic_sum_subscriptions(m, op->topic, count_filtered))) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "the topic has reached the limit of %u subscriptions with a filter",
                      STEP(MOST_SUBSCRIPTIONS));
    }
    return HF_OK;
}

/* Gives the request with the filters that the subscription is to have. They live in the arena. */
static struct op_topic_subscribe with_kept_filters(struct machine *m,
                                                   const struct op_topic_subscribe *op)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct op_topic_subscribe whole = *op;
    struct topic_subscription old = {0};
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;

    if (m->level < LEVEL_FILTERS_KEPT || q == NULL || op->topic.len > LIMIT_QUEUE_NAME) {
        return whole;
    }
    if (store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, q->number), &value)) {
        value.data = arena_copy(&m->arena, value.data, value.len);
        const int rc =
            value.data != NULL ? topic_subscription_decode(value, &old) : HF_E_MEMORY_LOW;

        if (rc != HF_OK) {
            store_fail(m->store, rc);
            return whole;
        }
    }
    if (op->filter.data == NULL && !filter_is_open(old.filter)) {
        whole.filter = old.filter;
    }
    if (op->where.data == NULL) {
        whole.where = old.where;
    } else if (slice_equal(op->where, slice_text("*"))) {
        whole.where = (struct slice){0};
    }
    return whole;
}

/* A subscription with such a filter would drop every message, and no producer would notice. A filter
 * that is stored already may be named again. */
static int check_filter_doubt(struct machine *m, const struct op_topic_subscribe *op,
                              struct op_error *error)
{
    const struct op_topic_subscribe unnamed = {.topic = op->topic, .queue = op->queue};
    char filter[LIMIT_FILTER + 1] = "";
    struct op_topic_subscribe stored;
    const char *doubt = NULL;

    if (m->level < LEVEL_FILTERS_KEPT || op->force || op->filter.len + op->where.len == 0) {
        return HF_OK;
    }
    stored = with_kept_filters(m, &unnamed);
    if (op->filter.len > 0 && !slice_equal(op->filter, stored.filter)) {
        (void)snprintf(filter, sizeof filter, "%.*s", (int)op->filter.len,
                       (const char *)op->filter.data);
        doubt = filter_doubt(filter);
    }
    if (doubt != NULL) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "filter",
                      "%s; if you do mean that tag, subscribe with force", doubt);
    }
    return slice_equal(op->where, stored.where)
               ? HF_OK
               : filter_check_bare_words(&m->arena, op->where, error);
}

/* `op` has the filters that are kept, and `given` only those that the request names. */
static int check_subscription(struct machine *m, const struct op_topic_subscribe *op,
                              const struct op_topic_subscribe *given, struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct topic topic;
    struct slice value;
    int rc;

    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    rc = filter_check(&m->arena, op->filter, error);
    if (rc == HF_OK) {
        rc = filter_check_where(&m->arena, op->where, error);
    }
    if (rc == HF_OK) {
        rc = check_filter_doubt(m, given, error);
    }
    if (rc == HF_OK && m->level < 5 && where_lists_numbers(op->where)) {
        rc = refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "where",
                    "IN with numbers needs cluster level 5: write n = 1 OR n = 2, or upgrade "
                    "all nodes");
    }
    if (rc == HF_OK && op->labels.data != NULL) {
        rc = subscribed_labels(m, op, q->number, &value, error);
    }
    if (rc == HF_OK && q->has_budget) {
        value = op->labels.data != NULL ? value
                                        : topic_subscription_labels(m, q->number, op->topic);
        rc = check_subscription_budget(m, op, q->number, value.len, error);
    }
    if (rc == HF_OK && op->unique_label.data != NULL) {
        rc = check_unique_label(m, op, q->number, error);
    }
    if (rc == HF_OK && op->version != 0 && op->version != q->push_version) {
        rc = refuse(&m->arena, error, HF_E_PUSH_TARGET_CHANGED, "version",
                    "another request has changed the queue's push target: try again");
    }
    if (rc == HF_OK && m->level >= 7) {
        rc = check_filtered(m, op, &topic, q->number, error);
    }
    if (rc != HF_OK || backfill_takes(m, op, q) ||
        store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, q->number),
                  &value)) {
        return rc;
    }
    if (STEP_REACHED(MOST_SUBSCRIPTIONS, topic.subscriptions) &&
        (m->level < 7 ||
         (topic.subscriptions >= STEP_MOST_SUBSCRIBERS && !backfill_has_place(m, op->topic, q)))) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "the topic has reached the limit of %u subscriptions",
                      topic.subscriptions);
    }
    if (STEP_REACHED(MOST_SUBSCRIPTIONS, topic_count_of_queue(m, q->number))) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                      "the queue has reached the limit of %u subscriptions",
                      STEP(MOST_SUBSCRIPTIONS));
    }
    return HF_OK;
}

int check_topic_subscribe(struct machine *m, const struct op_topic_subscribe *op,
                          struct op_error *error)
{
    const struct op_topic_subscribe whole = with_kept_filters(m, op);

    return check_subscription(m, &whole, op, error);
}

int check_topic_unsubscribe(struct machine *m, const struct op_topic_unsubscribe *op,
                            struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct topic topic;
    struct slice value;
    char shown[65];

    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (!(backfill_is_detached(op->topic, q) && backfill_gap_is_open(q)) &&
        !store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, q->number),
                   &value)) {
        refuse_printable(op->queue, shown);
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "queue",
                      "queue %s does not subscribe to this topic", shown);
    }
    return HF_OK;
}

/* The labels as they will be. */
static int changed_labels(struct machine *m, const struct op_topic_label *op,
                          struct slice *out, struct op_error *error)
{
    const struct queue *q = NULL;
    struct slice before;
    struct topic topic;

    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    if (op->queue.data != NULL) {
        const struct op_topic_unsubscribe same = {op->topic, op->queue};
        int rc = check_topic_unsubscribe(m, &same, error);

        if (rc != HF_OK) {
            return rc;
        }
        q = queue_find(&m->queues, op->queue);
        if (topic_check_place(m, op->topic, q, error) != HF_OK) {
            return error->status;
        }
    }
    before = q != NULL ? topic_subscription_labels(m, q->number, op->topic)
                       : slice_of(topic.labels, topic.labels_len);
    if (labels_change(before, op->labels, LIMIT_TOPIC_LABELS_BYTES, &m->arena, out, error) !=
        HF_OK) {
        return error->status;
    }
    return budget_check_definition(m, q != NULL ? op->queue : op->topic,
                                   charge_of_growth(before.len, out->len), error);
}

int check_topic_label(struct machine *m, const struct op_topic_label *op,
                      struct op_error *error)
{
    struct slice labels;

    return changed_labels(m, op, &labels, error);
}

/* ---- commands ---- */

void apply_topic_create(struct machine *m, const struct apply *a)
{
    const struct op_topic_create *op = &a->request->topic_create;
    struct topic topic = {.created_ms = m->now_ms};

    if (check_topic_create(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    a->reply->existed.existed = topic_find(m, op->topic, &topic);
    if (!a->reply->existed.existed) {
        topic_store(m, op->topic, &topic);
        set_count(m, topic_count(m) + 1);
        budget_change_topic(m, op->topic, (struct charge){0}, charge_of_topic(0));
    }
}

void apply_topic_delete(struct machine *m, const struct apply *a)
{
    const struct op_topic_delete *op = &a->request->topic_delete;
    uint8_t from[TOPIC_SUB_KEY_MAX];
    uint8_t removed[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;
    bool more;

    if (check_topic_delete(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    more =
        store_seek(m->store, TREE_TOPICSUB, topic_sub_key(from, op->topic, 0), &key, &value);
    while (more && is_sub_of(key, op->topic)) {
        const uint32_t queue = bytes_get_u32(key.data + op->topic.len + 1);

        (void)remove_subscription(m, queue, op->topic);
        more = seek_remaining(m, TREE_TOPICSUB, topic_sub_key(from, op->topic, 0),
                              topic_sub_key(removed, op->topic, queue), &key, &value);
    }
    if (store_get(m->store, TREE_TOPIC, op->topic, &value)) {
        budget_change_topic(m, op->topic, charge_of_topic(topic_labels_bytes(value)),
                            (struct charge){0});
    }
    backfill_forget_all(m, op->topic);
    holding_delete(m, op->topic);
    frozen_forget(m, FROZEN_TOPIC, op->topic);
    store_delete(m->store, TREE_TOPIC, op->topic);
    set_count(m, topic_count(m) - 1);
}

/* Does nothing if the queue does not subscribe. The caller stores the topic. */
static void unsubscribe(struct machine *m, struct slice name, struct topic *topic,
                        const struct queue *q)
{
    if (remove_subscription(m, q->number, name)) {
        topic->subscriptions--;
        timers_wake(m);
    }
}

void topic_attach(struct machine *m, struct slice name, const struct queue *q)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct topic topic;

    if (topic_find(m, name, &topic)) {
        store_put(m->store, TREE_TOPICSUB, topic_sub_key(key, name, q->number), slice_text("*"));
        store_sub_labels(m, q->number, name, (struct slice){0});
        count_in_queue(m, q->number, name, 1);
        topic.subscriptions++;
        topic_store(m, name, &topic);
    }
}

void topic_detach(struct machine *m, struct slice name, const struct queue *q)
{
    struct topic topic;

    if (topic_find(m, name, &topic)) {
        unsubscribe(m, name, &topic, q);
        topic_store(m, name, &topic);
    }
}

/* NULL if the name is absent, unknown, or that of `own`. */
static struct queue *other_queue(struct machine *m, struct slice name, const struct queue *own)
{
    struct queue *q = name.data != NULL ? queue_find(&m->queues, name) : NULL;

    return q != own ? q : NULL;
}

void apply_topic_subscribe(struct machine *m, const struct apply *a)
{
    const struct op_topic_subscribe whole = with_kept_filters(m, &a->request->topic_subscribe);
    const struct op_topic_subscribe *op = &whole;
    uint8_t encoded[SUB_VALUE_MAX];
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice labels = {0};
    struct topic topic;
    struct slice value;
    struct queue *q;

    if (check_subscription(m, op, &a->request->topic_subscribe, &a->reply->error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    if (backfill_takes(m, op, q)) {
        backfill_join(m, a, q);
        return;
    }
    backfill_make_lasting(m, op->topic, q);
    if (op->labels.data != NULL &&
        subscribed_labels(m, op, q->number, &labels, &a->reply->error) != HF_OK) {
        store_fail(m->store, HF_E_MEMORY_LOW); /* nothing else is left after the check */
        return;
    }
    count_in_queue(m, q->number, op->topic, -1);
    a->reply->existed.existed = store_get(
        m->store, TREE_TOPICSUB, topic_sub_key(key, op->topic, q->number), &value);
    store_put(m->store, TREE_TOPICSUB, slice_of(key, op->topic.len + 5),
              encode_subscription(op, encoded));
    if (!a->reply->existed.existed || op->labels.data != NULL) {
        store_sub_labels(m, q->number, op->topic, labels);
    }
    count_in_queue(m, q->number, op->topic, 1);
    if (!a->reply->existed.existed) {
        struct queue *replaced = other_queue(m, op->replaces, q);
        const struct queue *source = other_queue(m, op->copy_from, q);
        const bool is_supplied = !op->fallback && backfill_on_subscribe(m, op->topic, q, source);

        backfill_make_place(m, op->topic);
        if (!topic_find(m, op->topic, &topic)) {
            return;
        }
        if (replaced != NULL) {
            backfill_forget(m, op->topic, replaced);
            unsubscribe(m, op->topic, &topic, replaced);
        }
        if (source != NULL && !is_supplied) {
            publish_backlog(m, source, q);
        }
        topic.subscriptions++;
        topic_store(m, op->topic, &topic);
        timers_wake(m);
    }
}

void apply_topic_unsubscribe(struct machine *m, const struct apply *a)
{
    const struct op_topic_unsubscribe *op = &a->request->topic_unsubscribe;
    struct topic topic;
    struct queue *q;

    if (check_topic_unsubscribe(m, op, &a->reply->error) != HF_OK ||
        !topic_find(m, op->topic, &topic)) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    backfill_unsubscribe(m, op->topic, q);
    unsubscribe(m, op->topic, &topic, q);
    topic_store(m, op->topic, &topic);
}

void apply_topic_label(struct machine *m, const struct apply *a)
{
    const struct op_topic_label *op = &a->request->topic_label;
    struct slice labels;
    struct topic topic;

    if (changed_labels(m, op, &labels, &a->reply->error) != HF_OK) {
        return;
    }
    if (op->queue.data != NULL) {
        const uint32_t queue = queue_find(&m->queues, op->queue)->number;

        backfill_make_lasting(m, op->topic, queue_find(&m->queues, op->queue));
        count_in_queue(m, queue, op->topic, -1);
        store_sub_labels(m, queue, op->topic, labels);
        count_in_queue(m, queue, op->topic, 1);
    } else if (topic_find(m, op->topic, &topic)) {
        budget_change_topic(m, op->topic, charge_of_topic(topic.labels_len),
                            charge_of_topic(labels.len));
        topic.labels_len = labels.len;
        if (labels.len > 0) {
            memcpy(topic.labels, labels.data, labels.len);
        }
        topic_store(m, op->topic, &topic);
    }
}

/* ---- lists ---- */

static int by_queue_name(const void *a, const void *b)
{
    const struct op_subscription *x = a;
    const struct op_subscription *y = b;

    return slice_compare(x->queue, y->queue);
}

/* False: the arena is full. */
static bool show_topic(struct machine *m, struct slice name, const struct topic *topic, struct arena *arena,
                       struct op_topic_info *info)
{
    const void *copy = arena_copy(arena, name.data, name.len);

    if (copy == NULL) {
        return false;
    }
    memset(info, 0, sizeof *info);
    info->name = slice_of(copy, name.len);
    info->created_at = topic->created_ms;
    info->published = topic->published;
    info->unrouted = topic->unrouted;
    info->subscribers = topic->subscriptions;
    holding_describe(m, info);
    return frozen_describe(m, FROZEN_TOPIC, info->name, arena, &info->frozen_at,
                           &info->frozen_reason);
}

/* Nothing stays nothing. False: the arena is full. */
static bool keep(struct slice s, struct arena *arena, struct slice *out)
{
    *out = s.len > 0 ? slice_of(arena_copy(arena, s.data, s.len), s.len) : (struct slice){0};
    return s.len == 0 || out->data != NULL;
}

void machine_topic_show(struct machine *m, const struct op_topic_show *op,
                        struct arena *arena, struct op_reply *reply)
{
    struct topic_subscription subs[LIMIT_SUBSCRIBERS];
    struct op_topic_list_reply *list = &reply->topic_list;
    struct topic topic;
    uint32_t count;

    if (!topic_find(m, op->topic, &topic)) {
        reply->error.status = HF_E_NOT_FOUND;
        reply->error.element = slice_text("topic");
        return;
    }
    reply->error.status = topic_subscriptions(m, op->topic, arena, subs, &count);
    if (reply->error.status != HF_OK) {
        return;
    }
    if (op->limit != 0 && count > op->limit) {
        count = op->limit;
    }
    skipping_load(m, op->topic, subs, count);
    backfill_list_detached(m, op->topic, subs, &count, op->limit != 0 ? op->limit : LIMIT_SUBSCRIBERS);
    list->topics = arena_get(arena, sizeof *list->topics);
    if (list->topics != NULL &&
        show_topic(m, op->topic, &topic, arena, &list->topics[0])) {
        list->topics[0].subscriptions =
            arena_get(arena, (count + 1) * sizeof *list->topics[0].subscriptions);
    }
    if (list->topics == NULL || list->topics[0].subscriptions == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    if (!keep(slice_of(topic.labels, topic.labels_len), arena, &list->topics[0].labels)) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct op_subscription *sub = &list->topics[0].subscriptions[i];

        *sub = (struct op_subscription){
            .queue = slice_of(subs[i].queue->name, subs[i].queue->name_len),
            .filter = subs[i].filter,
            .fallback = subs[i].fallback,
            .where = subs[i].where,
            .skippable = subs[i].skippable,
            .skipped = subs[i].skipped,
        };
        if (!keep(topic_subscription_labels(m, subs[i].queue->number, op->topic),
                  arena, &sub->labels)) {
            reply->error.status = HF_E_MEMORY_LOW;
            return;
        }
    }
    qsort(list->topics[0].subscriptions, count, sizeof *list->topics[0].subscriptions,
          by_queue_name);
    list->topics[0].subscription_count = count;
    list->count = 1;
}

void machine_topic_list(struct machine *m, const struct op_topic_list *op,
                        struct arena *arena, struct op_reply *reply)
{
    struct op_topic_list_reply *list = &reply->topic_list;
    struct slice from = op->prefix;
    uint8_t first[1] = {1}; /* behind the sentinel */
    struct slice key;
    struct slice value;
    bool more;

    list->topics = arena_get(arena, op->limit * sizeof *list->topics);
    if (list->topics == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    if (op->after.len > 0) {
        from = op->after;
    } else if (from.len == 0) {
        from = slice_of(first, 1);
    }
    more = store_seek(m->store, TREE_TOPIC, from, &key, &value);
    if (more && op->after.len > 0 && slice_equal(key, op->after)) {
        more = store_next(m->store, TREE_TOPIC, &key, &value);
    }
    while (more && key.len >= op->prefix.len &&
           (op->prefix.len == 0 ||
            memcmp(key.data, op->prefix.data, op->prefix.len) == 0)) {
        uint8_t skipped[LIMIT_SCOPE + 1];
        struct topic topic;

        if (!user_sees(m, op->viewer, key)) {
            more = user_skip_unseen(m, op->viewer, key, skipped, &from) &&
                   store_seek(m->store, TREE_TOPIC, from, &key, &value);
            continue;
        }
        if (list->count == op->limit) {
            list->more = true;
            return;
        }
        if (topic_decode(value, &topic) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        if (!show_topic(m, key, &topic, arena, &list->topics[list->count])) {
            reply->error.status = HF_E_MEMORY_LOW;
            return;
        }
        list->count++;
        more = store_next(m->store, TREE_TOPIC, &key, &value);
    }
}
