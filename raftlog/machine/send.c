/* send.c: the send command: check each entry, number it, write it, place it. */
#include "raftlog/machine/apply.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/admission/displace.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/removal.h"
#include "raftlog/store/undo.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/lease/group_delay.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/lease/tenant.h"
#include "raftlog/rules/labels.h"
#include "raftlog/rules/retry.h"
#include "raftlog/rules/undecided.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/standing.h"

#include <sys/param.h>

void *apply_array(struct machine *m, size_t count, size_t size)
{
    void *array = arena_get(&m->arena, count * size);

    if (array == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    return array;
}

int check_entries(struct machine *m, const struct op_send *op, struct op_error *error)
{
    const struct session_number number = {op->session, op->epoch, op->sequence};
    uint64_t bodies = 0;

    if (op->count == 0 || op->count > LIMIT_BATCH) {
        return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "entries", 1,
                             LIMIT_BATCH);
    }
    for (uint32_t i = 0; i < op->count; i++) {
        bodies += op->entries[i].body.len;
    }
    if (op->count > 1 && STEP_HIT(SEND_BYTES, bodies > STEP(SEND_BYTES))) {
        return refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "bodies", 0,
                             STEP(SEND_BYTES));
    }
    return session_check(m, &number, error);
}

/* The whole request: what makes every entry fail alike. */
int check_send_request(struct machine *m, const struct op_send *op,
                       struct op_error *error)
{
    const struct session_number number = {op->session, op->epoch, op->sequence};

    return queue_find(&m->queues, op->queue) != NULL || session_knows(m, &number)
               ? check_entries(m, op, error)
               : refuse_queue(&m->arena, error, op->queue);
}

static uint64_t bytes_of(const struct op_send_entry *e)
{
    return (uint64_t)e->body.len + e->attributes.len;
}

bool send_has_dedup_id(const struct op_send *op)
{
    for (uint32_t i = 0; i < op->count; i++) {
        if (op->entries[i].dedup_id.data != NULL) {
            return true;
        }
    }
    return false;
}

/* Reject a send of which not even the smallest entry would be admitted. */
static int preview(struct machine *m, struct queue *q, const struct op_send *op,
                   struct op_error *error)
{
    const uint64_t most = (uint64_t)q->config.value[QUEUE_max_bytes];
    struct arrival a = {.source = SOURCE_PREVIEW,
                        .messages = 1,
                        .bytes = UINT64_MAX,
                        .charge = CHARGE_MESSAGE_BYTES};
    enum admission answer;

    for (uint32_t i = 0; i < op->count; i++) {
        a.bytes = MIN(a.bytes, bytes_of(&op->entries[i]));
    }
    answer = admit(m, q, &a);
    if (answer == ADMIT_FULL && (q->config.value[QUEUE_on_full] != FULL_REFUSES ||
                                 (most != 0 && a.bytes > most))) {
        return HF_OK; /* It may displace others, or must be told that it is too large. */
    }
    return admit_status(m, q, &a, answer, error);
}

int check_send(struct machine *m, const struct op_send *op, struct op_error *error)
{
    int rc = check_send_request(m, op, error);
    struct queue *q;

    /* Numbered sends and dedup ids go through, because a repeat needs no room. */
    if (rc != HF_OK || op->session.data != NULL || send_has_dedup_id(op)) {
        return rc;
    }
    q = queue_find(&m->queues, op->queue);
    return admit_is_certain(m, q, bytes_of(op->entries)) ? HF_OK : preview(m, q, op, error);
}

static int check_fields(struct machine *m, const struct queue *q,
                        const struct op_send_entry *e, struct op_error *error)
{
    struct arena *arena = &m->arena;

    if (e->body.data == NULL) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "body",
                      "a message needs a body; it may be empty");
    }
    if (e->priority > LIMIT_PRIORITY) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "priority", 1,
                             LIMIT_PRIORITY);
    }
    if (e->delay.set && e->deliver_at.set) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "delay",
                      "specify delay or deliver_at, not both");
    }
    if (e->ttl.set && (e->ttl.value < 1 || e->ttl.value > LIMIT_DELAY_HARD_MS)) {
        return refuse_spans(arena, error, HF_E_INVALID_ARGUMENT, "ttl", 1,
                            LIMIT_DELAY_HARD_MS, "");
    }
    if (e->group.data != NULL && (e->group.len == 0 || e->group.len > LIMIT_GROUP)) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "group", 1, LIMIT_GROUP);
    }
    if (e->retry.data != NULL) {
        struct queue_config policy = q->config;

        return retry_parse(e->retry, arena, &policy, error);
    }
    return HF_OK;
}

int send_decide_due(struct machine *m, const struct queue *q,
                    const struct op_send_entry *e, int64_t *due_ms,
                    struct op_error *error)
{
    static const char whose[] = ", because of the queue's max_delay";
    int64_t max_delay = q->config.value[QUEUE_max_delay];
    int64_t delay = q->config.value[QUEUE_delay];

    if (e->delay.set) {
        delay = e->delay.value;
        if (delay < 0) {
            return refuse_spans(&m->arena, error, HF_E_INVALID_ARGUMENT, "delay", 0,
                                max_delay, whose);
        }
    } else if (e->deliver_at.set) {
        delay = e->deliver_at.value > m->now_ms ? e->deliver_at.value - m->now_ms : 0;
    } else {
        delay = delay < max_delay ? delay : max_delay;
    }
    if (delay > max_delay) {
        switch (q->config.value[QUEUE_on_delay_overflow]) {
        case OVERFLOW_CLAMP:
            delay = max_delay;
            break;
        case OVERFLOW_DELIVER_NOW:
            delay = 0;
            break;
        default:
            if (e->delay.set) {
                return refuse_spans(&m->arena, error, HF_E_INVALID_ARGUMENT, "delay", 0,
                                    max_delay, whose);
            }
            return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "deliver_at",
                                 0, m->now_ms - m->date_offset_ms + max_delay);
        }
    }
    *due_ms = m->now_ms + delay;
    return HF_OK;
}

/* A replacement puts the message off to at most max_push_back after its first send. */
static int64_t push_back(const struct queue *q, const struct once *once, int64_t due_ms)
{
    int64_t most = q->config.value[QUEUE_max_push_back];
    int64_t now_due =
        once->place.state == MESSAGE_SCHEDULED ? once->place.due_ms : once->slot.position_ms;

    if (most == 0 || due_ms <= now_due || due_ms <= once->sent_ms + most) {
        return due_ms;
    }
    return now_due > once->sent_ms + most ? now_due : once->sent_ms + most;
}

/* The message that is to be replaced leaves whole; what it went through stays. Receipts
 * of it count no more: whoever held it has not seen the new content. */
static void make_room(struct machine *m, struct queue *q, struct once *once,
                      struct slot *slot)
{
    place_drop(m, q, once->place.state);
    if (once->slot.part != PART_NONE) {
        part_discard(m, once->id);
    }
    (void)notes_set_checkpoint(m, q, once->id, &once->slot, (struct slice){0});
    (void)place_forget(m, q, once->id, &once->slot);
    *slot = once->slot;
    slot->part = PART_NONE;
    slot->flags = 0;
    standing_start_anew(slot);
    standing_set_cause(m->level, slot, CAUSE_NO_FAILURE);
    slot->side_bytes = 0;
    slot->expires_ms = 0;
    slot->ttl_has_ended = false;
    if (slot->epoch != 0) {
        counter_renew(m, &slot->epoch);
    }
    counter_renew(m, &slot->version);
}

static bool write_message(struct machine *m, const struct queue *q,
                          const struct once *once, int64_t due_ms, uint32_t priority,
                          struct slice tenant, const struct op_send_entry *e)
{
    if (queue_is_holding(q)) { /* Such a queue never replaces a message. */
        return message_put_held(m->store, once->id, q->number, once->sent_ms, due_ms,
                                priority, e);
    }
    if (once->kind == ONCE_REPLACE) {
        const uint64_t undo_before = undo_bytes(m->store);
        const bool cut = message_put_again(m->store, once->id, q->number, once->sent_ms,
                                           due_ms, priority, e);

        removal_note_rewrite(m, once->id, undo_before);
        return cut;
    }
    return message_put_for_tenant(m->store, once->id, q->number, once->sent_ms, due_ms,
                                  priority, tenant, e);
}

/* What the queue's charge grows by, at most. */
static uint64_t added_charge(const struct op_send_entry *e, const struct once *once)
{
    const bool adds_id = e->dedup_id.data != NULL && !once->known;

    return charge_of_growth(
               once->kind == ONCE_REPLACE ? charge_of_message(&once->slot) : 0,
               charge_of_entry(e) +
                   (adds_id ? CHARGE_RECORD_BYTES + e->dedup_id.len + e->group.len : 0))
        .bytes;
}

static int check_size(struct machine *m, const struct queue *q,
                      const struct op_send_entry *e, struct op_error *error)
{
    uint64_t counted = e->counted_bytes;
    uint64_t bytes = bytes_of(e);
    uint64_t all = (uint64_t)q->config.value[QUEUE_max_bytes];
    int64_t limit = queue_largest(q); /* beyond it waiting for room is of no use */

    if (counted == 0) {
        counted = bytes;
    } else if (counted + UNCOUNTED_BYTES_MAX < bytes) {
        counted = bytes - UNCOUNTED_BYTES_MAX;
    }
    if (counted <= queue_size_limit(q) && (all == 0 || bytes <= all)) {
        return HF_OK;
    }
    (void)refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "body", 0, limit);
    return refuse(&m->arena, error, HF_E_TOO_LARGE, "body",
                  "body and attributes are larger than the queue's %s, which is %lld bytes",
                  limit == q->config.value[QUEUE_max_message_bytes] ? "max_message_bytes"
                                                                    : "max_bytes",
                  (long long)limit);
}

int send_check(struct machine *m, const struct queue *q, const struct op_send_entry *e,
               struct op_error *error)
{
    int rc = check_fields(m, q, e, error);

    return rc == HF_OK ? check_size(m, q, e, error) : rc;
}

/* With the time at which it becomes ready; full or not. */
static int check_whole(struct machine *m, const struct queue *q,
                       const struct op_send_entry *e, int64_t *due_ms,
                       struct op_error *error)
{
    int rc = check_fields(m, q, e, error);

    if (rc == HF_OK) {
        rc = send_decide_due(m, q, e, due_ms, error);
    }
    return rc == HF_OK ? check_size(m, q, e, error) : rc;
}

/* Ask for admission, and displace older messages if that is the way in. */
static int gain_entry(struct machine *m, struct queue *q, const struct op_send_entry *e,
                      const struct once *once, struct slice tenant, struct op_error *error)
{
    const bool replaces = once->kind == ONCE_REPLACE;
    const struct arrival a = {
        .source = replaces ? SOURCE_REPLACEMENT : SOURCE_SEND,
        .messages = replaces ? 0 : 1,
        .bytes = bytes_of(e),
        .replaced_bytes = replaces ? once->slot.bytes : 0,
        .charge = q->has_budget ? added_charge(e, once) + charge_of_field(tenant) : 0};
    const enum admission answer = admit(m, q, &a);

    if (answer == ADMIT_DISPLACING) {
        displace_oldest(m, q, a.bytes);
    }
    return admit_status(m, q, &a, answer, error);
}

static uint32_t priority_of(const struct queue *q, const struct op_send_entry *e)
{
    if (e->has_rank) {
        return (uint32_t)e->rank;
    }
    return e->priority != 0 ? e->priority
                            : (uint32_t)q->config.value[QUEUE_priority_default];
}

static bool is_undecided(const struct machine *m, const struct queue *q, int64_t due_ms)
{
    return due_ms > m->now_ms && m->level >= LEVEL_UNDECIDED_EXPIRES &&
           due_ms > place_retention_end(m, q, m->now_ms) &&
           labels_get(q->config.labels, slice_text(UNDECIDED_LABEL)).data != NULL;
}

/* The record is written: index, ttl, place and counters. Returns the state. The group and ttl
 * of a held message are for its copies. */
static enum message_state enter(struct machine *m, struct queue *q, uint64_t id,
                                const struct op_send_entry *e, int64_t due_ms,
                                struct slot *slot)
{
    static const uint8_t nothing[1];
    struct place place = {.state = MESSAGE_READY};

    slot->bytes = e->body.len + e->attributes.len;
    charge_change_slot(m, slot, charge_of_fields(e));
    slot->position_ms = due_ms;
    slot->flags |= e->retry.data != NULL ? SLOT_OWN_RETRY : 0;
    slot->flags |= e->group.data != NULL && !queue_is_holding(q) ? SLOT_GROUPED : 0;
    slot->flags |= e->tag.data != NULL ? SLOT_TAGGED : 0;
    if (keys_any(e->keys)) {
        slot->flags |= SLOT_KEYED;
        keys_put(m, q->number, id, e->keys);
    }
    if ((e->ttl.set || is_undecided(m, q, due_ms)) && !queue_is_holding(q)) {
        slot->expires_ms = due_ms + (e->ttl.set ? e->ttl.value : 0);
        due_put(m, q, LANE_EXPIRE, slot->expires_ms, id, slice_of(nothing, 1));
    }
    if (due_ms > m->now_ms || (q->flags & QUEUE_TIMERS) != 0) {
        place.state = MESSAGE_SCHEDULED;
        place.due_ms = due_ms;
    } else if (e->park) {
        place.state = MESSAGE_PARKED;
    }
    if (e->part_of.data != NULL) {
        part_join(m, id, slot, e->part_of);
    }
    q->bytes += slot->bytes;
    place_put(m, q, id, slot, place);
    return place.state;
}

static void store_entry(struct machine *m, struct queue *q, const struct op_send_entry *e,
                        int64_t sent_ms, struct op_send_result *result)
{
    BLAME(m, q->number);
    int64_t due_ms = m->now_ms;
    uint8_t room[LIMIT_GROUP];
    const struct slice tenant = tenant_of_entry(m, q, e, room);
    struct slot slot;
    struct once once;

    slot_init(&slot);
    once_init(&once);
    if (check_whole(m, q, e, &due_ms, &result->error) != HF_OK) {
        return;
    }
    if (e->dedup_id.data != NULL) {
        once_find(m, q, e, &once);
        if (once.known && run_return_by_id(m, q, once.id)) {
            once_find(m, q, e, &once);
        }
        if (once.kind == ONCE_DUPLICATE) {
            once_answer(m, &once, result);
            return;
        }
        if (once.kind == ONCE_REPLACE) {
            due_ms = push_back(q, &once, due_ms);
        }
    }
    if (!admit_is_certain(m, q, bytes_of(e)) &&
        gain_entry(m, q, e, &once, tenant, &result->error) != HF_OK) {
        return;
    }

    if (once.kind == ONCE_REPLACE) {
        make_room(m, q, &once, &slot);
    } else {
        once.id = m->next_id++;
        once.sent_ms = sent_ms;
    }
    slot.priority = priority_of(q, e);
    if (write_message(m, q, &once, due_ms, slot.priority, tenant, e)) {
        slot.flags |= SLOT_CUT;
    }
    if (tenant.data != NULL) {
        slot.flags |= SLOT_TENANT;
        charge_change_slot(m, &slot, charge_of_field(tenant));
    }
    once.state = enter(m, q, once.id, e, due_ms, &slot);
    once.due_ms = due_ms;
    q->sent += once.kind == ONCE_NEW;
    if (e->dedup_id.data != NULL) {
        once_put(m, q, e, &once);
    }
    once_answer(m, &once, result);
}

void send_message_as_of(struct machine *m, struct queue *q, const struct op_send_entry *e,
                        int64_t sent_ms, struct op_send_result *result)
{
    const struct slice group = tenant_as_group(q, e);
    struct op_send_entry grouped;

    if (group.data != NULL) {
        grouped = *e;
        grouped.group = group;
        e = &grouped;
    }
    store_entry(m, q, e, sent_ms, result);
}

void send_message(struct machine *m, struct queue *q, const struct op_send_entry *e,
                  struct op_send_result *result)
{
    send_message_as_of(m, q, e, m->now_ms, result);
}

int send_check_copy(struct machine *m, struct queue *q,
                    const struct op_send_entry *e, int64_t *due_ms,
                    struct op_error *error)
{
    BLAME(m, q->number);
    int rc = check_whole(m, q, e, due_ms, error);

    if (rc == HF_OK && !admit_is_certain(m, q, bytes_of(e))) {
        const struct arrival a = {.source = SOURCE_SEND,
                                  .messages = 1,
                                  .bytes = bytes_of(e),
                                  .charge = q->has_budget ? charge_of_entry(e) : 0};

        rc = admit_status(m, q, &a, admit(m, q, &a), error);
    }
    return rc;
}

void send_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
               int64_t due_ms, uint64_t original, bool shared, struct slice notice)
{
    BLAME(m, q->number);
    uint64_t bytes = bytes_of(e);
    struct slot slot;
    uint64_t id;

    slot_init(&slot);
    slot.priority = priority_of(q, e);
    if (q->config.value[QUEUE_on_full] != FULL_REFUSES && !queue_has_room(q, 1, bytes)) {
        displace_oldest(m, q, bytes);
    }
    id = m->next_id++;
    if (shared) {
        slot.flags = SLOT_COPY;
        charge_change_slot(m, &slot, notice.len);
        message_put_copy(m->store, id, q->number, m->now_ms, due_ms, slot.priority,
                         original, notice, e);
    } else if (message_put_published(m->store, id, q->number, m->now_ms, due_ms,
                                     slot.priority, original, e)) {
        slot.flags = SLOT_CUT;
    }
    (void)enter(m, q, id, e, due_ms, &slot);
    q->sent++;
}

uint32_t send_held_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
                        int64_t sent_ms, uint64_t original, struct slice notice)
{
    BLAME(m, q->number);
    struct slot slot;
    const struct arrival a = {.source = SOURCE_HELD_COPY, .messages = 1, .bytes = bytes_of(e)};
    uint64_t displaced = q->displaced;
    struct op_error none = {0};
    int64_t due_ms = m->now_ms;
    uint64_t id;

    slot_init(&slot);
    slot.flags = SLOT_COPY;
    charge_change_slot(m, &slot, notice.len);
    slot.priority = priority_of(q, e);
    (void)send_decide_due(m, q, e, &due_ms, &none); /* its delay is absent or 0 */
    if (admit(m, q, &a) == ADMIT_DISPLACING) {
        displace_oldest(m, q, a.bytes);
    }
    id = m->next_id++;
    message_put_copy(m->store, id, q->number, sent_ms, due_ms, slot.priority, original,
                     notice, e);
    (void)enter(m, q, id, e, due_ms, &slot);
    q->sent++;
    return (uint32_t)(q->displaced - displaced);
}

void send_late_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
                    const struct message *copy)
{
    const uint64_t id = m->next_id++;
    struct slot slot;

    slot_init(&slot);
    slot.flags = SLOT_COPY;
    slot.priority = copy->priority;
    charge_change_slot(m, &slot, copy->notice.len);
    message_add_reference(m->store, copy->original);
    message_put_copy(m->store, id, q->number, copy->sent_ms, copy->position_ms, slot.priority,
                     copy->original, copy->notice, e);
    (void)enter(m, q, id, e, copy->position_ms, &slot);
    q->sent++;
}

uint64_t send_regardless(struct machine *m, struct queue *q, const struct op_send_entry *e)
{
    const uint64_t id = m->next_id++;
    struct op_error none = {0};
    int64_t due_ms = m->now_ms;
    struct slot slot;

    slot_init(&slot);
    slot.priority = priority_of(q, e);
    (void)send_decide_due(m, q, e, &due_ms, &none); /* It has no delay of its own. */
    if (message_put(m->store, id, q->number, m->now_ms, due_ms, slot.priority, e)) {
        slot.flags = SLOT_CUT;
    }
    (void)enter(m, q, id, e, due_ms, &slot);
    q->sent++;
    return id;
}

void send_entry(struct machine *m, struct queue *q, const struct op_send_entry *e,
                struct op_send_result *result)
{
    BLAME(m, q->number);
    if (e->bundle.data != NULL) {
        part_send(m, q, e, result);
    } else {
        send_message(m, q, e, result);
    }
    m->chain = machine_mix(m->chain, result->id.low ^
                                         ((uint64_t)(-result->error.status) << 56) ^
                                         ((uint64_t)result->duplicate << 55));
}

void apply_send(struct machine *m, const struct apply *a)
{
    const struct op_send *op = &a->request->send;
    struct op_reply *reply = a->reply;
    const struct session_number number = {op->session, op->epoch, op->sequence};
    bool numbered = op->session.data != NULL;
    struct session_results known;
    struct session session;
    struct queue *q;

    if (check_send_request(m, op, &reply->error) != HF_OK) {
        return;
    }
    if (numbered && session_begin(m, &number, SESSION_SEND, &session, &known,
                                  &reply->error) != HF_OK) {
        return;
    }
    if (numbered && known.items.data != NULL) {
        session_read_sent(m, &known, &reply->send);
        return;
    }
    q = queue_find(&m->queues, op->queue);
    reply->send.results = apply_array(m, op->count, sizeof *reply->send.results);
    if (reply->send.results == NULL) {
        return;
    }
    reply->send.count = op->count;
    for (uint32_t i = 0; i < op->count; i++) {
        struct op_send_entry e = op->entries[i];

        if (op->in_order) {
            group_delay_keep_order(m, q, &e);
        }
        e.park = op->park && e.dedup_id.data == NULL;
        send_entry(m, q, &e, &reply->send.results[i]);
    }
    if (numbered) {
        session_keep_sent(m, &session, op->sequence, SESSION_SEND, &reply->send);
    }
}
