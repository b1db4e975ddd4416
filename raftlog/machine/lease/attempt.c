/* attempt.c: remembered receives. */
#include "raftlog/machine/lease/attempt.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/store/preload.h"

#define HEAD_BYTES  10u
#define ENTRY_BYTES 24u
#define LEAST_BYTES (ATTEMPT_KEY_BYTES + HEAD_BYTES + ENTRY_BYTES) /* that a record counts */

_Static_assert(LIMIT_ATTEMPT_BYTES / LEAST_BYTES <= ATTEMPT_SERIAL_MAX, "the index holds a bucket");

static uint32_t present_bucket(const struct machine *m)
{
    return (uint32_t)(m->now_ms / LIMIT_ACK_MEMORY_MS) + m->attempt_turns;
}

/* When the bucket after next begins, unless buckets are filled until then. */
static int64_t forget_ms(const struct machine *m, uint32_t bucket)
{
    return ((int64_t)bucket + 2 - m->attempt_turns) * LIMIT_ACK_MEMORY_MS;
}

/* Room for so many bytes in the present bucket; else the next one begins. */
static uint32_t bucket_for(struct machine *m, uint32_t bytes)
{
    if (m->attempt_bucket != present_bucket(m)) {
        m->attempt_bucket = present_bucket(m);
        m->attempt_bytes = 0;
    }
    if (STEP_HIT(ATTEMPT_BUCKET_BYTES, m->attempt_bytes + bytes > STEP(ATTEMPT_BUCKET_BYTES))) {
        m->attempt_turns++;
        m->attempt_bucket++;
        m->attempt_bytes = 0;
        machine_expect_chore(m, &m->attempt_due_ms, m->now_ms);
    }
    m->attempt_bytes += bytes;
    return m->attempt_bucket;
}

/* Serial number 0 gives the form without one. */
static struct slice attempt_key(uint8_t key[ATTEMPT_NUMBERED_KEY_BYTES], uint32_t bucket,
                                uint32_t serial, uint32_t queue, const uint8_t *attempt)
{
    uint8_t *at = key + 4;

    bytes_put_u32(key, bucket);
    if (serial != 0) {
        bytes_put_u32(at, ATTEMPT_NUMBERED + serial);
        at += 4;
    }
    bytes_put_u32(at, queue);
    memcpy(at + 4, attempt, ATTEMPT_ID_BYTES);
    return slice_of(key, serial != 0 ? ATTEMPT_NUMBERED_KEY_BYTES : ATTEMPT_KEY_BYTES);
}

/* The index of a bucket that gets records. It replaces that of a forgotten bucket. */
static struct attempt_index *index_to_fill(struct machine *m, uint32_t bucket)
{
    struct attempt_index *index = &m->attempts[bucket % 2];

    if (index->bucket != bucket) {
        attempt_index_reset(index, bucket, m->chain);
    }
    return index;
}

/* A search for the record of an attempt in one bucket. */
struct search {
    const struct attempt_index *index; /* NULL: the bucket has no records */
    struct attempt_probe probe;
    uint32_t queue;
    const uint8_t *attempt;
    uint32_t serial; /* of the record that was found */
};

static struct search search_begin(const struct machine *m, uint32_t bucket, uint32_t queue,
                                  const uint8_t *attempt)
{
    struct search s = {.queue = queue, .attempt = attempt};

    if (m->attempts[bucket % 2].bucket == bucket) {
        s.index = &m->attempts[bucket % 2];
        s.probe = attempt_index_probe(s.index, queue, attempt);
    }
    return s;
}

static bool search_record(struct machine *m, struct search *s, struct slice *value)
{
    uint8_t key[ATTEMPT_NUMBERED_KEY_BYTES];

    if (s->index == NULL) {
        return false;
    }
    do {
        s->serial = attempt_index_next(s->index, &s->probe);
        if ((s->serial != 0 || s->index->has_unnumbered) &&
            store_get(m->store, TREE_ATTEMPT,
                      attempt_key(key, s->index->bucket, s->serial, s->queue, s->attempt),
                      value)) {
            return true;
        }
    } while (s->serial != 0);
    return false;
}

static bool find_in_bucket(struct machine *m, struct search *s, struct slice *value)
{
    if (!search_record(m, s, value)) {
        return false;
    }
    if (value->len < HEAD_BYTES ||
        value->len != HEAD_BYTES + bytes_get_u16(value->data + 8) * ENTRY_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return bytes_get_i64(value->data) + LIMIT_ACK_MEMORY_MS > m->now_ms;
}

static struct receipt receipt_of(const struct machine *m, const uint8_t *entry)
{
    return (struct receipt){.shard = m->shard,
                            .queue = bytes_get_u32(entry),
                            .message = bytes_get_u64(entry + 4),
                            .epoch = bytes_get_u32(entry + 12),
                            .deadline_ms = bytes_get_i64(entry + 16)};
}

static bool still_held(struct machine *m, const uint8_t *at, struct claim *claim)
{
    struct receipt receipt = receipt_of(m, at);
    struct hold hold;

    claim->queue = queue_reach_number(&m->queues, receipt.queue);
    if (claim->queue == NULL) {
        return false;
    }
    lease_locate(m, claim->queue, &receipt, &hold);
    if (hold.kind != HOLD_CURRENT || hold.place.state != MESSAGE_LEASED ||
        run_return_is_due(m, claim->queue, receipt.message, &hold.slot)) {
        return false;
    }
    claim->id = receipt.message;
    claim->first_deadline_ms = receipt.deadline_ms;
    claim->deadline_ms = hold.place.due_ms;
    claim->slot = hold.slot;
    return true;
}

/* From now on this lease is another connection's: see settle.c. */
static void mark_repeated(struct machine *m, struct claim *claim)
{
    struct receipt receipt = {.queue = claim->queue->number,
                              .message = claim->id,
                              .epoch = claim->slot.epoch,
                              .deadline_ms = claim->first_deadline_ms};
    struct hold hold;

    if ((claim->slot.flags & SLOT_REPEATED) != 0) {
        return;
    }
    lease_locate(m, claim->queue, &receipt, &hold);
    if (hold.kind != HOLD_CURRENT) {
        return; /* the store has failed */
    }
    place_drop(m, claim->queue, MESSAGE_LEASED);
    claim->slot.flags |= SLOT_REPEATED;
    place_put(m, claim->queue, claim->id, &claim->slot, hold.place);
}

static bool find(struct machine *m, uint32_t queue, struct slice attempt, struct slice *value)
{
    uint32_t bucket = present_bucket(m);
    struct search present;
    struct search former;

    if (attempt.len != ATTEMPT_ID_BYTES) {
        return false;
    }
    /* Both begin at once, so that their cache misses overlap. */
    present = search_begin(m, bucket, queue, attempt.data);
    former = search_begin(m, bucket - 1, queue, attempt.data);
    return find_in_bucket(m, &present, value) ||
           (bucket > 0 && find_in_bucket(m, &former, value));
}

void attempt_prefetch(struct machine *m, uint32_t queue, struct slice attempts)
{
    const uint32_t bucket = present_bucket(m);

    for (uint32_t at = 0; at + ATTEMPT_ID_BYTES <= attempts.len; at += ATTEMPT_ID_BYTES) {
        (void)search_begin(m, bucket, queue, attempts.data + at);
        (void)search_begin(m, bucket - 1, queue, attempts.data + at);
    }
}

bool attempt_known(struct machine *m, uint32_t queue, struct slice attempt)
{
    struct slice value;

    return find(m, queue, attempt, &value);
}

/* The consumer never saw this delivery. If its lease has expired already, the session must
 * still forget it, because a heartbeat would revive it. */
static void give_back(struct machine *m, const uint8_t *at, uint64_t random)
{
    struct receipt receipt = receipt_of(m, at);
    BLAME(m, receipt.queue);
    struct queue *q = queue_find_number(&m->queues, receipt.queue);
    struct op_settle settle = {.kind = SETTLE_RELEASE};
    struct op_settle_result result = {.late = false};
    uint8_t bytes[RECEIPT_BYTES];
    struct hold hold;

    if (q == NULL || !queue_is_in_service(q)) {
        return;
    }
    lease_locate(m, q, &receipt, &hold);
    if (hold.kind != HOLD_CURRENT) {
        return;
    }
    consumer_disown(m, receipt.message, receipt.epoch);
    if (hold.place.state == MESSAGE_LEASED) {
        settle.undelivered = (hold.slot.flags & SLOT_REPEATED) == 0; /* see settle.c */
        receipt_pack(&receipt, q->salt, bytes);
        settle_entry(m, q, &settle,
                     &(struct op_settle_entry){.receipt = slice_of(bytes, sizeof bytes)},
                     random, &result);
    }
    m->chain = machine_mix(m->chain, receipt.message);
}

uint32_t attempt_salvage(struct machine *m, uint32_t queue, struct slice attempt,
                         struct claim *claims, uint32_t capacity, uint64_t random)
{
    uint8_t entries[LIMIT_BATCH * ENTRY_BYTES];
    struct slice value;
    uint32_t count = 0;

    if (!find(m, queue, attempt, &value)) {
        return 0;
    }
    value.len -= HEAD_BYTES;
    if (value.len > sizeof entries) {
        store_fail(m->store, HF_E_CORRUPT);
        return 0;
    }
    memcpy(entries, value.data + HEAD_BYTES, value.len);
    for (const uint8_t *at = entries; at < entries + value.len; at += ENTRY_BYTES) {
        if (count < capacity && still_held(m, at, &claims[count])) {
            mark_repeated(m, &claims[count++]);
        } else {
            give_back(m, at, random);
        }
    }
    return count;
}

void apply_receive_cancel(struct machine *m, const struct apply *a)
{
    const struct op_receive_cancel *op = &a->request->receive_cancel;

    if (check_receive_cancel(m, op, &a->reply->error) == HF_OK) {
        (void)attempt_salvage(m, queue_find(&m->queues, op->queue)->number, op->attempt, NULL,
                              0, a->command->random);
    }
}

uint32_t attempt_find(struct machine *m, uint32_t queue, struct slice attempt,
                      struct claim *claims, uint32_t capacity)
{
    struct slice value;
    uint32_t count;

    CHECK(attempt.len == ATTEMPT_ID_BYTES);
    if (!find(m, queue, attempt, &value)) {
        return 0;
    }
    count = bytes_get_u16(value.data + 8);
    if (count > capacity) {
        return 0;
    }
    /* Reads only: `value` stays valid. */
    for (uint32_t i = 0; i < count; i++) {
        if (!still_held(m, value.data + HEAD_BYTES + i * ENTRY_BYTES, &claims[i])) {
            return 0;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        mark_repeated(m, &claims[i]);
    }
    return count;
}

static void index_record(struct machine *m, uint32_t bucket, uint32_t serial, uint32_t queue,
                         const uint8_t *attempt)
{
    int rc = attempt_index_add(index_to_fill(m, bucket), queue, attempt, serial);

    if (rc != HF_OK) {
        store_fail(m->store, rc);
    }
}

/* The serial number for a record that bucket_for has just counted. An id that is used again
 * keeps its key. */
static uint32_t serial_for(struct machine *m, uint32_t bucket, uint32_t queue,
                           const uint8_t *attempt)
{
    uint32_t serial = (uint32_t)(m->attempt_bytes / LEAST_BYTES);
    struct search s;
    struct slice value;

    if (m->level < 4) {
        index_to_fill(m, bucket)->has_unnumbered = true;
        return 0;
    }
    s = search_begin(m, bucket, queue, attempt);
    if (search_record(m, &s, &value)) {
        return s.serial;
    }
    index_record(m, bucket, serial, queue, attempt);
    return serial;
}

void attempt_put(struct machine *m, uint32_t queue, struct slice attempt,
                 const struct claim *claims, uint32_t count)
{
    uint32_t bytes = HEAD_BYTES + count * ENTRY_BYTES;
    uint32_t bucket = bucket_for(m, ATTEMPT_KEY_BYTES + bytes); /* in either form */
    uint32_t serial = serial_for(m, bucket, queue, attempt.data);
    uint8_t key[ATTEMPT_NUMBERED_KEY_BYTES];
    uint8_t *at =
        store_put_space(m->store, TREE_ATTEMPT,
                        attempt_key(key, bucket, serial, queue, attempt.data), bytes, false);

    if (at == NULL) {
        return;
    }
    bytes_put_i64(at, m->now_ms);
    bytes_put_u16(at + 8, (uint16_t)count);
    at += HEAD_BYTES;
    for (uint32_t i = 0; i < count; i++) {
        bytes_put_u32(at, claims[i].queue->number);
        bytes_put_u64(at + 4, claims[i].id);
        bytes_put_u32(at + 12, claims[i].slot.epoch);
        bytes_put_i64(at + 16, claims[i].first_deadline_ms);
        at += ENTRY_BYTES;
    }
    m->chore_deadlines++;
    machine_expect_chore(m, &m->attempt_due_ms, forget_ms(m, bucket));
}

uint32_t attempt_sweep(struct machine *m, uint32_t budget)
{
    static const uint8_t none[ATTEMPT_ID_BYTES];
    uint8_t from[ATTEMPT_NUMBERED_KEY_BYTES];
    struct slice key;
    struct slice value;
    uint32_t done = 0;
    bool more;

    if (m->attempt_due_ms > m->now_ms) {
        return 0;
    }
    m->attempt_due_ms = INT64_MAX;
    more =
        store_seek(m->store, TREE_ATTEMPT, attempt_key(from, 0, 0, 1, none), &key, &value);
    while (more) {
        int64_t forget = forget_ms(m, bytes_get_u32(key.data));

        if (forget > m->now_ms || done == budget) {
            machine_expect_chore(m, &m->attempt_due_ms, forget);
            break;
        }
        store_drop(m->store, TREE_ATTEMPT);
        done++;
        more = store_next(m->store, TREE_ATTEMPT, &key, &value);
    }
    return done;
}

static void load_bucket(struct machine *m, uint32_t bucket)
{
    uint8_t from[8] = {0};
    struct slice key;
    struct slice value;
    bool more;

    bytes_put_u32(from, bucket);
    preload_now(m->store, &(struct preload_range){.tree = TREE_ATTEMPT,
                                                  .from = slice_of(from, 4),
                                                  .prefix_bytes = 4,
                                                  .records = ATTEMPT_SERIAL_MAX});
    if (store_seek_within(m->store, TREE_ATTEMPT, slice_of(from, sizeof from), &key, &value)) {
        index_to_fill(m, bucket)->has_unnumbered = key.len == ATTEMPT_KEY_BYTES;
    }
    bytes_put_u32(from + 4, ATTEMPT_NUMBERED);
    more = store_seek_within(m->store, TREE_ATTEMPT, slice_of(from, sizeof from), &key, &value);
    while (more) {
        if (key.len != ATTEMPT_NUMBERED_KEY_BYTES) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        index_record(m, bucket, bytes_get_u32(key.data + 4) - ATTEMPT_NUMBERED,
                     bytes_get_u32(key.data + 8), key.data + 12);
        more = store_next_within(m->store, TREE_ATTEMPT, &key, &value);
    }
}

int attempt_load(struct machine *m)
{
    uint32_t bucket = present_bucket(m);

    if (bucket > 0) {
        load_bucket(m, bucket - 1);
    }
    load_bucket(m, bucket);
    return store_status(m->store);
}
