/* publish.c: one message to every queue that subscribes and wants it: all of them, or
 * none.
 *
 * The dedup id of a publish belongs to the topic, not to its subscribers. So a repeat is dropped
 * as a whole, for the history and for all queues that subscribe by then. It costs one record however
 * many copies there are, and never collides with an id of another topic or of a direct send. */
#include "raftlog/machine/routing/publish.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/damage.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/routing/skipping.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/routing/match.h"
#include "raftlog/machine/routing/notice.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/removal.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/routing/topic_history.h"

#include <stdlib.h>

/* The work of routing a held message, in scheduled messages that a FIRE makes ready. */
#define HELD_COST 3u
#define COPY_COST 1u
/* The records that a copy writes, and those that its group adds. Each key adds one more. */
#define COPY_RECORDS  2u
#define GROUP_RECORDS 2u
/* Room for the texts of one rejection. */
#define REJECTION_ARENA_BYTES (1u << 20)

/* A send as far as producer sessions see it. */
static struct op_send as_send(const struct op_publish *op)
{
    return (struct op_send){.session = op->session,
                            .epoch = op->epoch,
                            .sequence = op->sequence,
                            .entries = op->entries,
                            .count = op->count};
}

/* Up to level 6, every topic took LIMIT_SMALL_PUBLISH messages at once, and programs rely on that.
 * So such a publish may exceed LIMIT_COPIES, if it writes no more records than that many copies
 * with a group and all their keys. */
static bool is_small(const struct op_publish *op, uint32_t subscribers)
{
    struct slice keys[LIMIT_KEYS];
    uint32_t records = 0;

    if (op->count > LIMIT_SMALL_PUBLISH) {
        return false;
    }
    for (uint32_t i = 0; i < op->count; i++) {
        const struct op_send_entry *e = &op->entries[i];

        records += COPY_RECORDS;
        records += e->group.data != NULL ? GROUP_RECORDS : 0;
        records += keys_any(e->keys) ? keys_distinct(e->keys, keys) : 0;
    }
    return records * subscribers <= LIMIT_COPIES * (COPY_RECORDS + GROUP_RECORDS + LIMIT_KEYS);
}

/* Whether the publish needs the topic's queue of timers, which also has its dedup ids. */
static bool needs_timers(const struct machine *m, const struct op_publish *op)
{
    const struct op_send send = as_send(op);

    return op->route_when_due || (m->level >= LEVEL_PUBLISH_ONCE && send_has_dedup_id(&send));
}

int check_publish(struct machine *m, const struct op_publish *op,
                  struct op_error *error)
{
    const struct session_number number = {op->session, op->epoch, op->sequence};
    struct op_send send = as_send(op);
    struct topic topic;
    uint64_t copies;

    if (session_knows(m, &number)) {
        return check_entries(m, &send, error); /* whatever has changed since */
    }
    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    if (needs_timers(m, op) && holding_check(m, op->topic, QUEUE_TIMERS, error) != HF_OK) {
        return error->status;
    }
    copies = (uint64_t)op->count * topic.subscriptions;
    if (copies > LIMIT_COPIES && !is_small(op, topic.subscriptions)) {
        return refuse(&m->arena, error, HF_E_TOO_LARGE, "entries",
                      "%u messages to %u queues are %llu copies, and the limit for "
                      "one publish is %u: publish %u at a time",
                      op->count, topic.subscriptions, (unsigned long long)copies,
                      LIMIT_COPIES, LIMIT_COPIES / topic.subscriptions);
    }
    return check_entries(m, &send, error);
}

/* Where one entry goes. */
struct target {
    struct queue *queue;
    int64_t due_ms;
    struct slice notice;
    bool is_skipped;
};

/* Whether the queue rejects a copy for a reason of its own, and not because the message is invalid.
 * Nobody reads the error, so it must not fill the command's arena. */
static bool must_skip(struct machine *m, struct target *t, const struct op_send_entry *e)
{
    const struct arena applying = m->arena;
    struct op_error error = {0};
    bool skips;

    arena_init(&m->arena, REJECTION_ARENA_BYTES);
    skips = queue_is_frozen(t->queue) ||
            (send_check_copy(m, t->queue, e, &t->due_ms, &error) != HF_OK &&
             send_check(m, t->queue, e, &error) != HF_E_INVALID_ARGUMENT);
    arena_done(&m->arena);
    m->arena = applying;
    return skips;
}

static int check_target(struct machine *m, struct target *t, const struct op_send_entry *e,
                        struct op_error *error)
{
    const struct slice name = slice_of(t->queue->name, t->queue->name_len);
    char shown[65];

    if (queue_is_frozen(t->queue)) {
        (void)frozen_refuse_queue(m, t->queue, &m->arena, error);
    } else if (send_check_copy(m, t->queue, e, &t->due_ms, error) != HF_OK) {
        refuse_printable(name, shown);
        error->message = refuse_text(&m->arena, "queue %s: %.*s", shown,
                                     (int)error->message.len,
                                     (const char *)error->message.data);
    } else {
        return HF_OK;
    }
    error->element = name;
    return error->status;
}

/* Every queue that wants the entry can take it? The number of them, or -1 with `error`
 * filled. Without `error`, only the queues that may be skipped are asked. Those that are skipped
 * stay among the targets until drop_skipped. */
static int find_targets(struct machine *m, const struct topic_subscription *subs,
                        uint32_t count, bool fallback, const struct op_send_entry *e,
                        struct target *targets, struct op_error *error)
{
    struct match match;
    int found = 0;
    int rc = HF_OK;

    match_init(&match, e);
    for (uint32_t i = 0; i < count && rc == HF_OK; i++) {
        struct target *t = &targets[found];

        if (subs[i].fallback != fallback ||
            !match_ahead_wants(m, &match, subs, i)) {
            continue;
        }
        found++;
        t->queue = subs[i].queue;
        t->notice = subs[i].notice;
        t->is_skipped = subs[i].skippable && must_skip(m, t, e);
        if (!t->is_skipped && error != NULL) {
            rc = check_target(m, t, e, error);
        }
        if (!t->is_skipped && t->queue->has_budget) {
            budget_reserve(m, t->queue, charge_of_entry(e) + t->notice.len);
        }
    }
    for (int i = 0; i < found; i++) {
        budget_release(m, targets[i].queue);
    }
    return rc == HF_OK ? found : -1;
}

/* Count the targets that are skipped, and remove them. Returns the number of the others. */
static int drop_skipped(struct machine *m, struct slice topic, struct target *targets,
                        int count)
{
    int kept = 0;

    for (int i = 0; i < count; i++) {
        if (targets[i].is_skipped) {
            skipping_count(m, topic, targets[i].queue->number);
        } else {
            targets[kept++] = targets[i];
        }
    }
    return kept;
}

/* The same, with the fallback subscriptions if no other one wants the entry. */
static int route(struct machine *m, const struct topic_subscription *subs, uint32_t count,
                 const struct op_send_entry *e, struct target *targets,
                 struct op_error *error)
{
    int found = find_targets(m, subs, count, false, e, targets, error);

    return found != 0 ? found : find_targets(m, subs, count, true, e, targets, error);
}

/* Give every target the notice that its copy stores. Returns whether any has one. */
static bool complete_notices(const struct op_send_entry *e, struct target *targets,
                             int count)
{
    struct slice plain = notice_plain(e->attributes);
    bool any = false;

    for (int i = 0; i < count; i++) {
        if (targets[i].notice.len == 0) {
            targets[i].notice = plain;
        }
        any = any || targets[i].notice.len > 0;
    }
    return any;
}

int publish_check_audience(struct machine *m, const struct audience *audience,
                           struct op_error *error)
{
    if (m->level < LEVEL_NEEDS_SUBSCRIBER || audience->count > 0 || audience->history != NULL ||
        audience->may_be_empty) {
        return HF_OK;
    }
    return error == NULL
               ? HF_E_NO_SUBSCRIBER
               : refuse(&m->arena, error, HF_E_NO_SUBSCRIBER, "topic",
                        "no queue subscribes to the topic, so the message would be lost: "
                        "subscribe a queue first");
}

static void publish_one(struct machine *m, const struct audience *audience,
                        const struct op_send_entry *e, struct op_publish_result *result)
{
    const struct slice topic = audience->topic;
    const struct topic_subscription *subs = audience->subs;
    const uint32_t count = audience->count;
    const bool is_kept = audience->history != NULL;
    struct op_send_entry smaller = *e;
    struct target targets[LIMIT_SUBSCRIBERS];
    int found;
    uint64_t original;
    bool shared;

    if (e->dedup_id.data != NULL) {
        (void)refuse(&m->arena, &result->error, HF_E_INVALID_ARGUMENT, "dedup_id",
                     "a dedup id requires route_when_due until the cluster has level %u, "
                     "and it has level %u",
                     LEVEL_PUBLISH_ONCE, m->level);
        return;
    }
    if (e->body.data == NULL) {
        (void)refuse(&m->arena, &result->error, HF_E_INVALID_ARGUMENT, "body",
                     "a message needs a body; it may be empty");
        return;
    }
    if (publish_check_audience(m, audience, &result->error) != HF_OK) {
        return;
    }
    found = route(m, subs, count, e, targets, &result->error);
    /* The attribute that the gateway adds must not make a message too large. */
    if (m->level >= 4 && result->error.status == HF_E_TOO_LARGE &&
        notice_drop_topic(m, topic, &smaller.attributes)) {
        e = &smaller;
        match_ahead_select_smaller(&m->match_ahead);
        result->error = (struct op_error){0};
        found = route(m, subs, count, e, targets, &result->error);
    }
    if (found < 0 ||
        (is_kept && topic_history_check(m, audience->history, e, &result->error) != HF_OK)) {
        return;
    }
    found = drop_skipped(m, topic, targets, found);
    original = m->next_id++;
    shared = found > 1 || m->level < 3 || is_kept;
    if (m->level >= 4 && complete_notices(e, targets, found)) {
        shared = true; /* only the record of a copy has room for a notice */
    }
    if (found + is_kept > 0 && shared) {
        message_put_original(m->store, original, m->now_ms, (uint32_t)found + is_kept, e);
    }
    for (int i = 0; i < found; i++) {
        send_copy(m, targets[i].queue, e, targets[i].due_ms, original, shared,
                  targets[i].notice);
    }
    if (is_kept) {
        topic_history_add(m, audience->history, audience->draft, e, m->now_ms, original);
    }
    result->topic_message_id = machine_message_id(m, m->now_ms, original);
    /* Callers take 0 to mean that the message is lost, and may publish it again. */
    result->queues = found > 0 ? (uint32_t)found : is_kept;
}

/* Sessions and dedup ids remember a publish as a send. Unless the state says that the topic holds
 * the message, its due time is the number of queues that got it. */
static struct op_publish_result result_of(const struct op_send_result *sent)
{
    const bool is_timer = sent->state == MESSAGE_SCHEDULED;

    return (struct op_publish_result){.error = sent->error,
                                      .topic_message_id = sent->id,
                                      .duplicate = sent->duplicate,
                                      .due_ms = is_timer ? sent->due_ms : 0,
                                      .queues = is_timer ? 0 : (uint32_t)sent->due_ms};
}

/* Publish a message unless the topic knows its dedup id. The copies do not have that id. */
static void publish_once(struct machine *m, struct queue *timers, const struct audience *audience,
                         const struct op_send_entry *e, struct op_publish_result *result)
{
    struct op_send_entry copy = *e;
    struct once once;

    once_find(m, timers, e, &once);
    if (once.kind == ONCE_DUPLICATE) {
        struct op_send_result first = {0};

        once_answer(m, &once, &first);
        *result = result_of(&first);
        return;
    }
    if (timers->has_budget && !once.known &&
        budget_check_message(m, timers, CHARGE_RECORD_BYTES + e->dedup_id.len,
                             &result->error) != HF_OK) {
        return;
    }
    copy.dedup_id = (struct slice){0};
    publish_one(m, audience, &copy, result);
    if (result->queues > 0) { /* A message that nobody has got may be published again. */
        once.id = result->topic_message_id.low;
        once.sent_ms = m->now_ms;
        once.state = MESSAGE_READY;
        once.due_ms = result->queues;
        once_put(m, timers, e, &once);
    }
}

bool publish_audience(struct machine *m, struct slice topic, struct audience *out)
{
    struct topic_subscription *subs = out->subs;
    int rc = topic_subscriptions(m, topic, &m->arena, subs, &out->count);

    for (uint32_t i = 0; m->level >= 4 && rc == HF_OK && i < out->count; i++) {
        rc = notice_find(m, topic, subs[i].queue->number, &m->arena, &subs[i].notice);
    }
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return false;
    }
    out->topic = topic;
    out->may_be_empty = false;
    out->draft = NULL;
    out->history = topic_history_find(m, topic);
    skipping_load(m, topic, subs, out->count);
    out->count -= PLANTED(publish_short) && out->count > 1;
    return true;
}

/* ---- messages that the topic holds ---- */

const struct queue *publish_frozen_subscriber(const struct audience *audience)
{
    for (uint32_t i = 0; i < audience->count; i++) {
        if (queue_is_frozen(audience->subs[i].queue) && !audience->subs[i].skippable) {
            return audience->subs[i].queue;
        }
    }
    return NULL;
}

struct queue *publish_overdrawn_subscriber(struct machine *m, const struct audience *audience)
{
    const struct slice team = m->level >= LEVEL_OWN_TIMERS ? audience->topic : (struct slice){0};

    for (uint32_t i = 0; i < audience->count; i++) {
        struct queue *q = audience->subs[i].queue;

        if (q->has_budget && !audience->subs[i].skippable && queue_messages(q) > 0 &&
            budget_is_overdrawn_with(m, q, team)) {
            return q;
        }
    }
    return NULL;
}

void publish_hold(struct machine *m, struct queue *q, const struct audience *audience,
                  const struct op_send_entry *e, struct op_send_result *result)
{
    struct target targets[LIMIT_SUBSCRIBERS];
    struct op_send_entry copy = *e;
    struct once once;

    once_init(&once);
    if (e->dedup_id.data != NULL) {
        once_find(m, q, e, &once); /* a repeat needs no room */
    }
    copy.delay.set = copy.deliver_at.set = false;
    if (once.kind == ONCE_DUPLICATE ||
        route(m, audience->subs, audience->count, &copy, targets, &result->error) >= 0) {
        send_message(m, q, e, result);
    }
}

int publish_read(struct machine *m, uint64_t id, struct arena *arena,
                 struct op_send_entry *e, struct publish_source *source)
{
    struct message held;
    struct slice *const parts[] = {&e->body,  &e->attributes, &e->tag,      &e->keys,
                                   &e->group, &e->retry,      &e->publisher};
    const uint8_t *own;
    int rc = damage_read_anyway(m, id, arena, &held);

    if (rc != HF_OK) {
        return rc == HF_E_MESSAGE_NOT_FOUND ? HF_E_CORRUPT : rc;
    }
    *source = (struct publish_source){held.sent_ms, held.checksum_error};
    *e = (struct op_send_entry){.body = held.body,
                                .attributes = held.field[FIELD_ATTRIBUTES],
                                .tag = held.field[FIELD_TAG],
                                .keys = held.field[FIELD_KEYS],
                                .group = held.field[FIELD_GROUP],
                                .retry = held.field[FIELD_RETRY],
                                .publisher = held.field[FIELD_PUBLISHER],
                                .partition = held.partition,
                                .has_rank = !held.unranked,
                                .rank = held.priority};
    if (held.field[FIELD_TTL].len == 8) {
        e->ttl.set = true;
        e->ttl.value = bytes_get_i64(held.field[FIELD_TTL].data);
    }
    if (held.cut || held.payload.len == 0) {
        e->body = held.cut ? e->body : slice_text("");
        return HF_OK;
    }
    own = arena_copy(arena, held.payload.data, held.payload.len);
    for (size_t i = 0; own != NULL && i < sizeof parts / sizeof parts[0]; i++) {
        if (parts[i]->data != NULL) {
            parts[i]->data = own + (parts[i]->data - held.payload.data);
        }
    }
    return own != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

/* Make a held message the original of its copies. Its parts stay in place unless it loses a field,
 * such as its dedup id, which moves the rest of the payload. */
static void make_original(struct machine *m, struct queue *q, uint64_t id,
                          const struct slot *slot, uint32_t copies, struct publish_source source,
                          const struct op_send_entry *e)
{
    struct message held;
    const bool has_parts = message_peek(m->store, id, &held) && message_has_parts_of(&held, e);
    const bool keeps_parts = has_parts && !PLANTED(commit_rewrites_body);

    if ((slot->flags & SLOT_CUT) != 0 && !has_parts) {
        allowance_charge(m, 1 + slot->bytes / COST_ALLOWANCE_BYTES);
    }
    if (keeps_parts) {
        place_forget_but_parts(m, q, id, slot);
    } else {
        (void)place_forget(m, q, id, slot);
    }
    message_put_original_again(m->store, id, source.sent_ms, copies, e, keeps_parts,
                               source.checksum_error);
    removal_note_rewrite(m, id, 0);
}

uint32_t publish_held(struct machine *m, struct queue *q, const struct audience *audience,
                      struct topic *topic, uint64_t id, const struct slot *slot,
                      uint32_t *cost)
{
    struct target targets[LIMIT_SUBSCRIBERS];
    struct op_send_entry e;
    struct arena arena;
    struct publish_source source = {0};
    int found;
    int rc;

    arena_init(&arena, STEP(MESSAGE_ARENA_BYTES));
    rc = publish_read(m, id, &arena, &e, &source);
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        arena_done(&arena);
        *cost += LIMIT_FIRE;
        return 0;
    }
    /* A timer has had its delay; a commit is a publish without one. */
    e.delay.set = (q->flags & QUEUE_TIMERS) != 0;
    found = route(m, audience->subs, audience->count, &e, targets, NULL);
    if (source.checksum_error != 0 && (uint32_t)found != audience->count) {
        store_fail(m->store, HF_E_CORRUPT); /* A filter may have rejected the damage. */
        arena_done(&arena);
        return 0;
    }
    *cost += (uint32_t)found * COPY_COST;
    found = drop_skipped(m, audience->topic, targets, found);
    (void)complete_notices(&e, targets, found);
    if (found > 0 || audience->history != NULL) {
        make_original(m, q, id, slot, (uint32_t)found + (audience->history != NULL), source, &e);
    } else {
        (void)place_forget(m, q, id, slot); /* counted below, by its bytes */
    }
    for (int i = 0; i < found; i++) {
        *cost += send_held_copy(m, targets[i].queue, &e, source.sent_ms, id, targets[i].notice);
    }
    if (audience->history != NULL) {
        struct history_draft draft = {0};

        topic_history_add(m, audience->history, &draft, &e, source.sent_ms, id);
        history_filter_store(m, audience->history, &draft);
        *cost += COPY_COST;
        found += found == 0; /* as in publish_one */
    }
    *cost += HELD_COST + audience->count / 8 + slot->bytes / STORE_PAGE;
    topic->published++;
    topic->unrouted += found == 0;
    m->held_unrouted += found == 0;
    m->chain = machine_mix(m->chain, id ^ ((uint64_t)found << 48));
    arena_done(&arena);
    return (uint32_t)found;
}

uint64_t machine_take_unrouted(struct machine *m)
{
    uint64_t count = m->held_unrouted;

    m->held_unrouted = 0;
    return count;
}

static void hold_one(struct machine *m, struct queue *timers,
                     const struct audience *audience, const struct op_send_entry *e,
                     struct op_publish_result *result)
{
    struct op_send_result sent = {0};

    publish_hold(m, timers, audience, e, &sent);
    *result = result_of(&sent);
}

/* ---- earlier messages for a new subscriber ---- */

struct backlog_item {
    uint64_t id;
    uint32_t bytes;
};

static int newest_first(const void *a, const void *b)
{
    return ((const struct backlog_item *)a)->id < ((const struct backlog_item *)b)->id ? 1 : -1;
}

/* Returns their number, at most BACKLOG_MESSAGES. */
static uint32_t list_ready(struct machine *m, const struct queue *q, struct backlog_item *items)
{
    uint32_t count = 0, seen = 0;

    for (uint32_t grouped = 0; grouped < 2; grouped++) {
        uint8_t from[READY_KEY_BYTES];
        struct slice key = ready_key(from, q->number | grouped * GROUPED_BIT, 0, 0, 0), value;
        struct slot slot;

        for (bool more = store_seek_within(m->store, TREE_READY, key, &key, &value);
             more && !STEP_REACHED(BACKLOG_MESSAGES, seen++) && place_slot(m, value, &slot);
             more = store_next_within(m->store, TREE_READY, &key, &value)) {
            const uint64_t id = bytes_get_u64(key.data + key.len - 8);

            if (!place_is_purged(q, id, &slot)) {
                items[count++] = (struct backlog_item){id, slot.bytes};
            }
        }
    }
    return count;
}

void publish_backlog(struct machine *m, const struct queue *from, struct queue *to)
{
    struct backlog_item *items = apply_array(m, STEP(BACKLOG_MESSAGES), sizeof *items);
    uint32_t count, left = 0;

    if (items == NULL) {
        return;
    }
    count = list_ready(m, from, items);
    qsort(items, count, sizeof *items, newest_first);
    for (uint64_t bytes = 0; left < count; left++) {
        bytes += items[left].bytes;
        if (STEP_HIT(BACKLOG_BYTES, bytes > STEP(BACKLOG_BYTES))) {
            break;
        }
    }
    while (left-- > 0 && store_status(m->store) == HF_OK) {
        struct op_send_result result = {0};
        struct op_send_entry e;
        struct arena arena;
        struct publish_source source;
        int rc;

        arena_init(&arena, STEP(MESSAGE_ARENA_BYTES));
        rc = publish_read(m, items[left].id, &arena, &e, &source);
        if (rc == HF_OK && source.checksum_error != 0) {
            rc = HF_E_CORRUPT; /* The new message would get a valid checksum. */
        }
        if (rc == HF_OK) {
            e.has_rank = e.ttl.set = false; /* a copy follows the settings of its queue */
            e.retry = (struct slice){0};
            /* Only a sender that counts just the body can have stored more. */
            e.counted_bytes = items[left].bytes > LIMIT_MESSAGE_BYTES ? e.body.len : 0;
            send_entry(m, to, &e, &result);
        } else {
            store_fail(m->store, rc);
        }
        arena_done(&arena);
    }
}

/* ---- the command ---- */

/* The reverse of result_of, for the memory of a session. */
static void remember(const struct op_publish_reply *from, struct op_send_reply *to)
{
    for (uint32_t i = 0; i < from->count; i++) {
        to->results[i].error.status = from->results[i].error.status;
        to->results[i].id = from->results[i].topic_message_id;
        to->results[i].due_ms = from->results[i].queues;
        to->results[i].duplicate = from->results[i].duplicate;
        if (from->results[i].due_ms != 0) {
            to->results[i].state = MESSAGE_SCHEDULED;
            to->results[i].due_ms = from->results[i].due_ms;
        }
    }
    to->count = from->count;
}

static void recall(const struct op_send_reply *from, struct op_publish_reply *to)
{
    for (uint32_t i = 0; i < from->count; i++) {
        to->results[i] = result_of(&from->results[i]);
        to->results[i].error = (struct op_error){.status = from->results[i].error.status};
    }
    to->count = from->count;
}

void apply_publish(struct machine *m, const struct apply *a)
{
    const struct op_publish *op = &a->request->publish;
    const struct session_number number = {op->session, op->epoch, op->sequence};
    struct op_publish_reply *reply = &a->reply->publish;
    struct session_results known = {.count = 0};
    struct op_send_reply memory = {.count = 0};
    struct queue *timers = NULL;
    struct history_draft draft = {0};
    struct audience audience;
    struct session session;
    struct topic topic;

    if (check_publish(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (op->session.data != NULL &&
        session_begin(m, &number, SESSION_PUBLISH, &session, &known,
                      &a->reply->error) != HF_OK) {
        return;
    }
    reply->results = apply_array(m, known.items.data != NULL ? LIMIT_BATCH : op->count,
                                 sizeof *reply->results);
    if (reply->results == NULL) {
        return;
    }
    if (known.items.data != NULL) {
        session_read_sent(m, &known, &memory);
        recall(&memory, reply);
        return;
    }
    memory.results = apply_array(m, op->count, sizeof *memory.results);
    if (memory.results == NULL || !topic_find(m, op->topic, &topic)) {
        return; /* it was there when it was checked */
    }
    if (needs_timers(m, op)) {
        timers = holding_open(m, op->topic, QUEUE_TIMERS, a->command->random);
    }
    if (op->history && !topic_history_begin(m, a, op->topic)) {
        return;
    }
    if (!publish_audience(m, op->topic, &audience) || store_status(m->store) != HF_OK) {
        return;
    }
    audience.may_be_empty = op->force;
    audience.draft = &draft;
    reply->count = op->count;
    for (uint32_t i = 0; i < op->count; i++) {
        struct op_publish_result *r = &reply->results[i];
        struct op_send_entry e = op->entries[i];

        e.publisher = op->user;
        match_ahead_select(&m->match_ahead, i);
        if (op->route_when_due) {
            hold_one(m, timers, &audience, &e, r);
        } else if (timers != NULL && e.dedup_id.data != NULL) {
            publish_once(m, timers, &audience, &e, r);
        } else {
            publish_one(m, &audience, &e, r);
        }
        if (!op->route_when_due && r->error.status == HF_OK && !r->duplicate) {
            topic.published++;
            topic.unrouted += m->level >= 2 && r->queues == 0;
        }
        m->chain = machine_mix(m->chain, r->topic_message_id.low ^
                                             ((uint64_t)(-r->error.status) << 56));
    }
    history_filter_store(m, audience.history, &draft);
    topic_store(m, op->topic, &topic);
    if (op->session.data != NULL) {
        remember(reply, &memory);
        session_keep_sent(m, &session, op->sequence, SESSION_PUBLISH, &memory);
    }
}
