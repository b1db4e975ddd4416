/* once.c: remembered dedup ids. */
#include "raftlog/machine/once.h"

#include "proto/check.h"
#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/standing.h"

#include <stdio.h>

#define HEAD_BYTES      36u
#define RECORD_VERSION  1u
#define CHARGED_VERSION 2u
#define LOOK_STEP_MS    10000
#define LOOK_AGAIN_MS   60000 /* the shortest time between two looks at a message */
#define LOOK_COST       1u
#define LOOK_KEY_PREFIX 4u

/* ---- keys ---- */

static uint64_t mix_bytes(uint64_t hash, struct slice bytes)
{
    uint32_t at = 0;

    hash = machine_mix(hash, bytes.len);
    while (at < bytes.len) {
        uint8_t word[8] = {0};
        uint32_t n = bytes.len - at < 8 ? bytes.len - at : 8;

        memcpy(word, bytes.data + at, n);
        hash = machine_mix(hash, bytes_get_u64(word));
        at += n;
    }
    return hash;
}

/* Salted, so that nobody can choose ids that all fall together; the ids are compared
 * in full. */
uint64_t once_hash(const struct queue *q, struct slice scope, struct slice id)
{
    return mix_bytes(mix_bytes(q->salt, scope), id);
}

static struct slice scope_of(const struct queue *q, const struct op_send_entry *e)
{
    static const uint8_t none[1];

    return q->config.value[QUEUE_dedup_scope] == DEDUP_SCOPE_GROUP &&
                   e->group.data != NULL
               ? e->group
               : slice_of(none, 0);
}

static struct slice once_key(uint8_t key[ONCE_KEY_BYTES], uint32_t queue, uint64_t hash,
                             uint32_t ordinal)
{
    bytes_put_u32(key, queue);
    bytes_put_u64(key + 4, hash);
    bytes_put_u32(key + 12, ordinal);
    return slice_of(key, ONCE_KEY_BYTES);
}

struct slice once_look_key(uint8_t key[ONCE_LOOK_KEY_BYTES],
                             const uint8_t once[ONCE_KEY_BYTES], int64_t look_ms)
{
    memcpy(key, once, 4);
    bytes_put_i64(key + 4, look_ms);
    memcpy(key + 12, once + 4, ONCE_KEY_BYTES - 4);
    return slice_of(key, ONCE_LOOK_KEY_BYTES);
}

struct slice once_first_key(uint8_t key[ONCE_KEY_BYTES], const struct queue *q,
                            const struct op_send_entry *e)
{
    return once_key(key, q->number, once_hash(q, scope_of(q, e), e->dedup_id), 0);
}

/* ---- records ---- */

static bool record_is(struct slice value, struct slice scope, struct slice id)
{
    return value.data[2] == scope.len && value.data[3] == id.len &&
           memcmp(value.data + HEAD_BYTES, scope.data, scope.len) == 0 &&
           memcmp(value.data + HEAD_BYTES + scope.len, id.data, id.len) == 0;
}

uint32_t once_charge_of_record(struct slice value)
{
    return value.len >= HEAD_BYTES && value.data[0] == CHARGED_VERSION
               ? CHARGE_RECORD_BYTES + value.len - HEAD_BYTES
               : 0;
}

static int once_decode(struct slice value, struct once *once)
{
    const uint8_t *at = value.data;

    if (value.len < HEAD_BYTES || (at[0] != RECORD_VERSION && at[0] != CHARGED_VERSION) ||
        value.len != HEAD_BYTES + (uint32_t)at[2] + at[3]) {
        return HF_E_CORRUPT;
    }
    once->state = (enum message_state)at[1];
    once->id = bytes_get_u64(at + 4);
    once->sent_ms = bytes_get_i64(at + 12);
    once->due_ms = bytes_get_i64(at + 20);
    once->look_ms = bytes_get_i64(at + 28);
    once->charged_bytes = once_charge_of_record(value);
    return HF_OK;
}

/* The record of this id, or the key that it would have. */
static void find_record(struct machine *m, const struct queue *q, struct slice scope,
                        struct slice id, struct once *once)
{
    uint64_t hash = once_hash(q, scope, id);
    uint8_t room[ONCE_KEY_BYTES];
    const struct slice last = once_key(room, q->number, hash, UINT32_MAX);
    struct slice key;
    struct slice value;
    uint32_t ordinal = 0;

    while (store_seek_until(m->store, TREE_ONCE, once_key(once->key, q->number, hash, ordinal),
                            last, &key, &value) &&
           key.len == ONCE_KEY_BYTES) {
        ordinal = bytes_get_u32(key.data + 12);
        if (once_decode(value, once) != HF_OK || ordinal == UINT32_MAX) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        if (record_is(value, scope, id)) {
            once->known = true;
            memcpy(once->key, key.data, ONCE_KEY_BYTES);
            return;
        }
        ordinal++;
    }
}

void once_peek(struct machine *m, const struct queue *q, const struct op_send_entry *e,
               struct once *once)
{
    once_init(once);
    find_record(m, q, scope_of(q, e), e->dedup_id, once);
}

/* Whether a message that enters the queue without a send takes its dedup id. */
static bool counts_returns(const struct machine *m, const struct queue *q)
{
    return m->level >= 7 && q->config.value[QUEUE_dedup_mode] == DEDUP_UNTIL_DONE;
}

/* The message is still in the queue. Unless returns count, one that went to a dead-letter queue
 * has left, also if it comes back. */
static bool is_there(struct machine *m, struct queue *q, struct once *once)
{
    if (!place_find(m, q, once->id, &once->slot, &once->place)) {
        return once->place.state == MESSAGE_LEASED;
    }
    if (once->slot.arrival != 0 && !counts_returns(m, q)) {
        return false;
    }
    switch (once->place.state) {
    case MESSAGE_LEASED:
        return true;
    case MESSAGE_READY:
    case MESSAGE_SCHEDULED:
    case MESSAGE_PARKED:
        return !place_is_expired(m, q, &once->slot);
    default:
        return false;
    }
}

/* Call this after is_there has found the message. */
static struct standing_rules rules_of(const struct machine *m, const struct once *once)
{
    static const struct slot unknown; /* The slot of a lease is not always found. */

    return standing_rules(m->level, once->place.state,
                          once->place.state == MESSAGE_LEASED ? &unknown : &once->slot);
}

static bool holds_id(struct machine *m, struct queue *q, struct once *once)
{
    return is_there(m, q, once) && rules_of(m, once).holds_dedup_id;
}

/* A producer that tries its transaction again must get a message that it can commit. */
static bool is_rolled_back(struct machine *m, const struct queue *q, uint64_t id)
{
    uint32_t mark;

    return (q->flags & QUEUE_PREPARED) != 0 && gone_find(m, id, &mark) == GONE_ROLLED_BACK;
}

static enum once_kind decide(struct machine *m, struct queue *q, struct once *once)
{
    switch (q->config.value[QUEUE_dedup_mode]) {
    case DEDUP_UNTIL_DONE:
        return holds_id(m, q, once) ? ONCE_DUPLICATE : ONCE_NEW;
    case DEDUP_REPLACE:
        return is_there(m, q, once) && rules_of(m, once).is_replaceable
                   ? ONCE_REPLACE
                   : ONCE_NEW;
    default:
        if (m->level >= 2 && once->id < q->floor_id) {
            return ONCE_NEW; /* it was sent before a purge */
        }
        return once->sent_ms + q->config.value[QUEUE_dedup_window] > m->now_ms &&
                       !is_rolled_back(m, q, once->id)
                   ? ONCE_DUPLICATE
                   : ONCE_NEW;
    }
}

void once_find(struct machine *m, struct queue *q, const struct op_send_entry *e,
               struct once *once)
{
    once_peek(m, q, e, once);
    if (PLANTED(dedup_dropped) && once->sent_ms < m->grace_ms) {
        once->known = false;
    }
    if (once->known && store_status(m->store) == HF_OK) {
        once->kind = decide(m, q, once);
    }
}

void once_answer(struct machine *m, const struct once *once, struct op_send_result *result)
{
    result->id = machine_message_id(m, once->sent_ms, once->id);
    result->state = once->state;
    result->due_ms = once->due_ms;
    result->duplicate = once->kind != ONCE_NEW;
    result->replaced = once->kind == ONCE_REPLACE;
}

/* ---- when to look at it ---- */

int64_t once_due_ms(int64_t look_ms)
{
    if (look_ms > INT64_MAX - LOOK_STEP_MS) {
        return INT64_MAX; /* The record is damaged. */
    }
    return (look_ms + (LOOK_STEP_MS - 1)) / LOOK_STEP_MS * LOOK_STEP_MS;
}

static int64_t look_after(const struct machine *m, int64_t at_ms)
{
    return m->level >= LEVEL_LONG_LOOKS ? at_ms + 1 : once_due_ms(at_ms + 1);
}

/* Of a message that counts as sent before as of now. */
static int64_t next_look(const struct machine *m, const struct queue *q,
                         const struct once *once)
{
    int64_t window = q->config.value[QUEUE_dedup_window];
    int64_t age = m->now_ms - once->sent_ms;
    int64_t wait = window > LOOK_AGAIN_MS ? window : LOOK_AGAIN_MS;

    if (q->config.value[QUEUE_dedup_mode] == DEDUP_WINDOW) {
        return look_after(m, once->sent_ms + window);
    }
    return look_after(m, m->now_ms + (age > wait ? age : wait));
}

static void look_drop(struct machine *m, const struct once *once)
{
    uint8_t key[ONCE_LOOK_KEY_BYTES];

    if (!store_delete(m->store, TREE_ONCE_LOOK,
                      once_look_key(key, once->key, once->look_ms))) {
        store_fail(m->store, HF_E_CORRUPT); /* I12 */
    }
}

static void look_put(struct machine *m, struct queue *q, const struct once *once)
{
    static const uint8_t nothing[1];
    uint8_t key[ONCE_LOOK_KEY_BYTES];
    uint8_t value[ONCE_LOOK_BYTES];

    bytes_put_u64(value, once->id);
    bytes_put_i64(value + 8, once->sent_ms);
    bytes_put_u16(value + 16, (uint16_t)once->charged_bytes);
    store_put(m->store, TREE_ONCE_LOOK, once_look_key(key, once->key, once->look_ms),
              m->level >= LEVEL_LONG_LOOKS ? slice_of(value, sizeof value) : slice_of(nothing, 1));
    queue_expect(&m->queues, q, LANE_CHORE, once_due_ms(once->look_ms));
}

void once_put(struct machine *m, struct queue *q, const struct op_send_entry *e,
              struct once *once)
{
    struct slice scope = scope_of(q, e);
    uint32_t len = HEAD_BYTES + scope.len + e->dedup_id.len;
    uint8_t at[HEAD_BYTES + 2 * UINT8_MAX];

    CHECK(scope.len <= UINT8_MAX && e->dedup_id.len <= UINT8_MAX);
    if (!once->known && q->config.value[QUEUE_dedup_mode] == DEDUP_WINDOW &&
        q->config.value[QUEUE_dedup_window] == 0) {
        return;
    }
    if (once->known) {
        look_drop(m, once);
        q->record_bytes -= once->charged_bytes;
    }
    once->look_ms = next_look(m, q, once);
    at[0] = m->level >= 7 ? CHARGED_VERSION : RECORD_VERSION;
    once->charged_bytes = once_charge_of_record(slice_of(at, len));
    q->record_bytes += once->charged_bytes;
    queue_changed(&m->queues, q);
    at[1] = (uint8_t)once->state;
    at[2] = (uint8_t)scope.len;
    at[3] = (uint8_t)e->dedup_id.len;
    bytes_put_u64(at + 4, once->id);
    bytes_put_i64(at + 12, once->sent_ms);
    bytes_put_i64(at + 20, once->due_ms);
    bytes_put_i64(at + 28, once->look_ms);
    memcpy(at + HEAD_BYTES, scope.data, scope.len);
    memcpy(at + HEAD_BYTES + scope.len, e->dedup_id.data, e->dedup_id.len);
    store_put(m->store, TREE_ONCE, slice_of(once->key, ONCE_KEY_BYTES), slice_of(at, len));
    look_put(m, q, once);
}

/* ---- messages that return ---- */

/* The fields of a stored message that decide about its dedup id. */
struct stored_id {
    struct op_send_entry entry;
    uint8_t dedup_id[UINT8_MAX];
    uint8_t group[LIMIT_GROUP];
};

/* Find the record for the dedup id of a stored message. False: it needs no id in this queue. */
static bool find_stored(struct machine *m, const struct queue *q, uint64_t id,
                        struct stored_id *stored, struct once *once)
{
    struct op_send_entry *e = &stored->entry;
    int rc;

    if (!counts_returns(m, q)) {
        return false;
    }
    memset(e, 0, sizeof *e);
    rc = message_field(m->store, id, FIELD_DEDUP_ID, stored->dedup_id,
                       sizeof stored->dedup_id, &e->dedup_id);
    if (rc == HF_OK && e->dedup_id.data != NULL &&
        q->config.value[QUEUE_dedup_scope] == DEDUP_SCOPE_GROUP) {
        rc = message_field(m->store, id, FIELD_GROUP, stored->group,
                           sizeof stored->group, &e->group);
    }
    if (rc != HF_OK) {
        store_fail(m->store, rc);
    }
    if (rc != HF_OK || e->dedup_id.data == NULL) {
        return false;
    }
    once_peek(m, q, e, once);
    return store_status(m->store) == HF_OK;
}

bool once_is_taken(struct machine *m, struct queue *q, uint64_t id)
{
    struct stored_id stored;
    struct queue *holder;
    struct once once;
    bool taken;

    if (!find_stored(m, q, id, &stored, &once) || !once.known || once.id == id) {
        return false;
    }
    taken = holds_id(m, q, &once);
    /* The search for the other message has moved the cursors. An acked message has no place. */
    holder = place_queue(m, id);
    if (holder != NULL) {
        (void)place_find(m, holder, id, &once.slot, &once.place);
    }
    return taken;
}

void once_take(struct machine *m, struct queue *q, uint64_t id)
{
    struct stored_id stored;
    struct message message;
    struct once once;

    if (!find_stored(m, q, id, &stored, &once) || (once.known && once.id == id) ||
        !message_peek(m->store, id, &message)) {
        return;
    }
    once.id = id;
    once.sent_ms = message.sent_ms;
    once.state = MESSAGE_READY;
    once.due_ms = m->now_ms;
    once_put(m, q, &stored.entry, &once);
}

int once_refuse_taken(struct machine *m, struct op_error *error)
{
    return refuse(&m->arena, error, HF_E_IN_USE, "id",
                  "another message in the queue has the same dedup id: try again when "
                  "that one is done");
}

/* ---- chores ---- */

void once_decode_look(struct slice key, struct slice value, struct once *once)
{
    memcpy(once->key, key.data, 4);
    memcpy(once->key + 4, key.data + 12, ONCE_KEY_BYTES - 4);
    once->look_ms = bytes_get_i64(key.data + 4);
    once->known = value.len == ONCE_LOOK_BYTES;
    if (once->known) {
        once->id = bytes_get_u64(value.data);
        once->sent_ms = bytes_get_i64(value.data + 8);
        once->charged_bytes = bytes_get_u16(value.data + 16);
    }
}

/* The earliest look of the queue from this key on, the key of its record in *once. */
static bool look_from(struct machine *m, const uint8_t from[ONCE_LOOK_KEY_BYTES],
                      struct once *once)
{
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_ONCE_LOOK, slice_of(from, ONCE_LOOK_KEY_BYTES), &key,
                    &value) ||
        key.len != ONCE_LOOK_KEY_BYTES ||
        memcmp(key.data, from, LOOK_KEY_PREFIX) != 0) {
        return false;
    }
    once_decode_look(key, value, once);
    return true;
}

static bool first_look(struct machine *m, const struct queue *q, struct once *once)
{
    uint8_t from[ONCE_LOOK_KEY_BYTES] = {0};

    bytes_put_u32(from, q->number);
    return look_from(m, from, once);
}

bool once_outdated_key(const struct machine *m, const struct queue *q, int64_t now_ms,
                       uint8_t key[ONCE_LOOK_KEY_BYTES])
{
    uint8_t first[ONCE_KEY_BYTES] = {0};

    bytes_put_u32(first, q->number);
    (void)once_look_key(key, first,
                        once_due_ms(now_ms + q->config.value[QUEUE_dedup_window] + 1) + 1);
    return m->level >= LEVEL_SHORTER_WINDOW && q->config.value[QUEUE_dedup_mode] == DEDUP_WINDOW;
}

static bool first_outdated_look(struct machine *m, const struct queue *q, struct once *once)
{
    uint8_t from[ONCE_LOOK_KEY_BYTES];

    return once_outdated_key(m, q, m->now_ms, from) && look_from(m, from, once);
}

static bool first_due_look(struct machine *m, const struct queue *q, struct once *once)
{
    return first_look(m, q, once) &&
           (once_due_ms(once->look_ms) <= m->now_ms || first_outdated_look(m, q, once));
}

static bool may_forget(struct machine *m, struct queue *q, struct once *once)
{
    if (q->config.value[QUEUE_dedup_mode] == DEDUP_WINDOW) {
        return once->sent_ms + q->config.value[QUEUE_dedup_window] <= m->now_ms;
    }
    return !holds_id(m, q, once) || PLANTED(dedup_id_forgotten_early);
}

static bool read_record(struct machine *m, struct once *once, struct slice *value)
{
    const bool found = store_get(m->store, TREE_ONCE, slice_of(once->key, ONCE_KEY_BYTES), value) &&
                       once_decode(*value, once) == HF_OK;

    store_expect(m->store, found);
    return found;
}

/* The cursor is on the look of a record: forget it, or look again later. */
static void look_at(struct machine *m, struct queue *q, struct once *once)
{
    struct slice key = slice_of(once->key, ONCE_KEY_BYTES);
    uint8_t copy[HEAD_BYTES + 2 * UINT8_MAX];
    /* An outdated look is not the first of its queue. */
    const bool is_oldest = once_due_ms(once->look_ms) <= m->now_ms;
    struct slice value;

    store_drop(m->store, TREE_ONCE_LOOK);
    if (!once->known && !read_record(m, once, &value)) {
        return;
    }
    m->chain = machine_mix(m->chain, once->id);
    if (may_forget(m, q, once)) {
        if (is_oldest) {
            store_forget_oldest(m->store, TREE_ONCE, key, (uint64_t)once->look_ms);
        } else {
            store_forget(m->store, TREE_ONCE, key);
        }
        q->record_bytes -= once->charged_bytes;
        queue_changed(&m->queues, q);
        return;
    }
    if (!read_record(m, once, &value)) {
        return;
    }
    value.data = memcpy(copy, value.data, value.len);
    once->look_ms = next_look(m, q, once);
    bytes_put_i64(copy + 28, once->look_ms);
    store_put(m->store, TREE_ONCE, key, value);
    look_put(m, q, once);
}

void once_expect(struct machine *m, struct queue *q)
{
    struct once once;

    if (first_look(m, q, &once)) {
        const int64_t due_ms = once_due_ms(once.look_ms);

        queue_expect(&m->queues, q, LANE_CHORE,
                     due_ms > m->now_ms && first_outdated_look(m, q, &once) ? m->now_ms : due_ms);
    }
}

void once_sweep(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct once once = {.known = true};

    while (*budget > 0 && store_status(m->store) == HF_OK && first_due_look(m, q, &once)) {
        look_at(m, q, &once);
        *budget -= LOOK_COST;
    }
}

bool once_any(struct machine *m, const struct queue *q)
{
    struct once once;

    return first_look(m, q, &once);
}

bool once_drop(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct once once;

    while (first_look(m, q, &once)) {
        if (*budget == 0) {
            return false;
        }
        store_drop(m->store, TREE_ONCE_LOOK);
        store_forget_oldest(m->store, TREE_ONCE, slice_of(once.key, ONCE_KEY_BYTES),
                            (uint64_t)once.look_ms);
        *budget -= LOOK_COST;
    }
    return true;
}

/* ---- verify ---- */

struct once_check {
    struct machine *m;
    char *why;
    size_t size;
    uint64_t records; /* less the looks that were seen */
};

static int wrong(struct once_check *c, const char *what)
{
    (void)snprintf(c->why, c->size, "%s", what);
    return HF_E_CORRUPT;
}

static int see_record(void *ctx, struct slice key, struct slice value)
{
    struct once_check *c = ctx;
    uint8_t look[ONCE_LOOK_KEY_BYTES];
    struct once once;
    struct once repeated;
    struct slice found;

    if (key.len != ONCE_KEY_BYTES || once_decode(value, &once) != HF_OK ||
        once.id == 0 || once.id >= c->m->next_id) {
        return wrong(c, "a record of a dedup id is damaged");
    }
    c->records++;
    key = once_look_key(look, key.data, once.look_ms);
    if (!store_get(c->m->store, TREE_ONCE_LOOK, key, &found)) {
        return wrong(c, "a dedup id has no expiry timer");
    }
    once_decode_look(key, found, &repeated);
    return !repeated.known || (repeated.id == once.id && repeated.sent_ms == once.sent_ms &&
                               repeated.charged_bytes == once.charged_bytes)
               ? HF_OK
               : wrong(c, "the expiry timer of a dedup id differs from its record");
}

static int see_look(void *ctx, struct slice key, struct slice value)
{
    struct once_check *c = ctx;
    const struct queue *q = queue_find_number(&c->m->queues, bytes_get_u32(key.data));

    (void)value;
    if (q == NULL || c->records-- == 0) {
        return wrong(c, "an expiry timer refers to a dedup id that does not exist");
    }
    return (q->flags & QUEUE_DELETED) != 0 ||
                   q->earliest_ms[LANE_CHORE] <= once_due_ms(bytes_get_i64(key.data + 4))
               ? HF_OK
               : wrong(c, "the expiry timer of a dedup id is too late");
}

int once_verify(struct machine *m, struct store_view *view, char *why, size_t size)
{
    struct once_check c = {.m = m, .why = why, .size = size};
    int rc = owner_each_unfrozen(m, view, TREE_ONCE, see_record, &c);

    return rc == HF_OK ? owner_each_unfrozen(m, view, TREE_ONCE_LOOK, see_look, &c) : rc;
}
