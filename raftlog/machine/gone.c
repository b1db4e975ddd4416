/* gone.c: tombstones. */
#include "raftlog/machine/gone.h"

#include "proto/planted.h"
#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/machine/state.h"
#include "raftlog/machine/cost/steps.h"

#define LEVEL_MOVE_ENDS_ACK 11u

#define BUCKET_MS 60000
#define KIND_BITS 1u
#define KIND_ONE  2u
#define KIND_ENDINGS 4u
#define IDS_PER_RECORD 32u /* of KIND_ENDINGS */
#define ROW_BYTES 32u
#define ROW_WITH_QUEUE_BYTES 36u

static uint32_t present_bucket(const struct machine *m)
{
    return (uint32_t)(seen_time_at(MACHINE_GAPS(m, gap_ends_ack_memory), m->now_ms) / BUCKET_MS);
}

/* The cluster time that lies `later_ms` of seen time after the start of a bucket. */
static int64_t bucket_time_ms(const struct machine *m, uint32_t bucket, int64_t later_ms)
{
    return seen_time_reached(MACHINE_GAPS(m, gap_ends_ack_memory),
                             (int64_t)bucket * BUCKET_MS + later_ms);
}

static int64_t forget_ms(const struct machine *m, uint32_t bucket)
{
    return bucket_time_ms(m, bucket,
                          BUCKET_MS + (PLANTED(ack_forgotten_early) ? 0 : LIMIT_ACK_MEMORY_MS));
}

static struct slice gone_key(uint8_t key[13], uint32_t bucket, uint8_t kind,
                             uint64_t number)
{
    bytes_put_u32(key, bucket);
    key[4] = kind;
    bytes_put_u64(key + 5, number);
    return slice_of(key, 13);
}

static void row_write(struct machine *m, struct gone_row *row)
{
    uint8_t key[13];
    uint8_t value[ROW_WITH_QUEUE_BYTES];

    memcpy(value, row->bits, ROW_BYTES);
    bytes_put_u32(value + ROW_BYTES, row->queue);
    store_put(m->store, TREE_GONE, gone_key(key, row->bucket, KIND_BITS, row->number),
              slice_of(value, row->queue != 0 ? ROW_WITH_QUEUE_BYTES : ROW_BYTES));
    row->dirty = false;
}

/* The row in memory for (bucket, number), loaded from the store or empty. */
static struct gone_row *row_get(struct machine *m, uint32_t bucket, uint64_t number)
{
    uint64_t hash = machine_mix(bucket, number);
    struct gone_row *row = &m->gone.rows[hash % STEP(GONE_CACHE_ROWS)];
    struct slice value;
    uint8_t key[13];

    if (row->used && row->bucket == bucket && row->number == number) {
        return row;
    }
    if (row->dirty) {
        row_write(m, row);
    }
    row->used = true;
    row->bucket = bucket;
    row->number = number;
    row->queue = 0;
    memset(row->bits, 0, sizeof row->bits);
    if (store_get(m->store, TREE_GONE, gone_key(key, bucket, KIND_BITS, number),
                  &value)) {
        if (!gone_is_sound(slice_of(key, sizeof key), value)) {
            store_fail(m->store, HF_E_CORRUPT);
        } else {
            memcpy(row->bits, value.data, sizeof row->bits);
            row->queue = value.len > ROW_BYTES ? bytes_get_u32(value.data + ROW_BYTES) : 0;
        }
    }
    return row;
}

static void mark_dirty(struct machine *m, struct gone_row *row)
{
    if (!row->dirty) {
        row->dirty = true;
        /* A row can leave and come back dirty within one transaction; then it is
         * listed already, and the list is only a hint of where to look. */
        if (m->gone.dirty_count < STEP(GONE_CACHE_ROWS)) {
            m->gone.dirty[m->gone.dirty_count++] = (uint32_t)(row - m->gone.rows);
        }
    }
}

static void expect(struct machine *m, uint32_t bucket)
{
    machine_expect_chore(m, &m->gone_due_ms, forget_ms(m, bucket));
}

static void put_one(struct machine *m, uint64_t id, enum gone_reason reason,
                    uint32_t word)
{
    uint32_t bucket = present_bucket(m);
    uint8_t key[13];
    uint8_t value[5] = {(uint8_t)reason};

    bytes_put_u32(value + 1, word);
    store_put(m->store, TREE_GONE, gone_key(key, bucket, KIND_ONE, id),
              slice_of(value, 5));
    m->chore_deadlines++;
    expect(m, bucket);
}

void gone_put(struct machine *m, uint64_t id, enum gone_reason reason)
{
    put_one(m, id, reason, 0);
}

void gone_put_marked(struct machine *m, uint64_t id, enum gone_reason reason, uint32_t mark)
{
    put_one(m, id, reason, mark);
}

static bool has_bit(const struct gone_row *row, uint64_t id)
{
    return (row->bits[(id & 0xff) >> 3] & (1u << (id & 7))) != 0;
}

void gone_moved(struct machine *m, uint64_t id, uint32_t queue)
{
    /* An ack in this minute, before a replay, would be taken for one after the move. */
    if (m->level >= LEVEL_MOVE_ENDS_ACK) {
        struct gone_row *row = row_get(m, present_bucket(m), id >> 8);

        if (has_bit(row, id)) {
            row->bits[(id & 0xff) >> 3] &= (uint8_t)~(1u << (id & 7));
            mark_dirty(m, row);
        }
    }
    put_one(m, id, GONE_DEAD_LETTERED, queue);
}

void gone_acked(struct machine *m, uint64_t id, uint32_t epoch)
{
    uint32_t bucket = present_bucket(m);
    struct gone_row *row;

    if (epoch != 1) {
        put_one(m, id, GONE_ACKED, epoch);
        return;
    }
    row = row_get(m, bucket, id >> 8);
    row->bits[(id & 0xff) >> 3] |= (uint8_t)(1u << (id & 7));
    mark_dirty(m, row);
    expect(m, bucket);
}

static bool find_in_bucket(struct machine *m, uint32_t bucket, uint64_t id,
                           enum gone_reason *reason, uint32_t *word)
{
    struct slice value;
    uint8_t key[13];
    const struct gone_row *row = row_get(m, bucket, id >> 8);
    bool acked = has_bit(row, id);
    bool one = store_get(m->store, TREE_GONE, gone_key(key, bucket, KIND_ONE, id), &value);

    if (one && value.len != 5) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    /* Both: a move came before the ack; anything else came after it, when the message
     * had been replayed. */
    if (acked && (!one || value.data[0] == GONE_DEAD_LETTERED)) {
        *reason = GONE_ACKED;
        *word = 1;
        return true;
    }
    if (one) {
        *reason = (enum gone_reason)value.data[0];
        *word = bytes_get_u32(value.data + 1);
    }
    return one;
}

enum gone_reason gone_find(struct machine *m, uint64_t id, uint32_t *word)
{
    int64_t minute_ms;

    return gone_find_when(m, id, word, &minute_ms);
}

enum gone_reason gone_find_when(struct machine *m, uint64_t id, uint32_t *word,
                                int64_t *minute_ms)
{
    enum gone_reason reason;
    uint32_t bucket = present_bucket(m);
    bool more = true;

    while (more && forget_ms(m, bucket) > m->now_ms) {
        if (find_in_bucket(m, bucket, id, &reason, word)) {
            *minute_ms = bucket_time_ms(m, bucket, 0);
            return reason;
        }
        more = bucket != 0;
        bucket--;
    }
    *word = 0;
    *minute_ms = 0;
    return GONE_UNKNOWN;
}

/* Is this the queue of the id's row? An empty row is given to it. */
static bool claim_row(struct machine *m, uint64_t id, uint32_t queue)
{
    static const uint8_t empty[ROW_BYTES];
    struct gone_row *row = row_get(m, present_bucket(m), id >> 8);

    if (row->queue == 0 && memcmp(row->bits, empty, ROW_BYTES) == 0) {
        row->queue = queue;
        mark_dirty(m, row);
    }
    return row->queue == queue;
}

/* The record of endings that an id belongs to. */
struct endings {
    uint8_t key[13];
    struct slice value;
    uint32_t at; /* Where the id's ending in the queue is; value.len if it has none. */
    struct gone_endings *cached; /* Its place in the cache, which another record may hold. */
    bool has_id; /* It has an ending in some queue. */
};

static struct endings load_endings(struct machine *m, uint32_t bucket, uint64_t id,
                                   uint32_t queue)
{
    struct endings e = {.cached = &m->gone.endings[id / IDS_PER_RECORD % GONE_CACHED_ENDINGS]};
    const struct slice key = gone_key(e.key, bucket, KIND_ENDINGS, id / IDS_PER_RECORD);
    struct slice value = slice_of(e.cached->value, e.cached->len);

    if ((value.len == 0 || memcmp(e.cached->key, e.key, sizeof e.key) != 0) &&
        !store_get(m->store, TREE_GONE, key, &value)) {
        return e;
    }
    if (!gone_is_sound(key, value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return e;
    }
    for (e.value = value; e.at < value.len; e.at += GONE_ENDING_BYTES) {
        if (value.data[e.at] == id % IDS_PER_RECORD) {
            e.has_id = true;
            if (bytes_get_u32(value.data + e.at + 1) == queue) {
                break;
            }
        }
    }
    return e;
}

static void write_endings(struct machine *m, struct gone_endings *cached)
{
    if (cached->len > 0) {
        store_put(m->store, TREE_GONE, slice_of(cached->key, sizeof cached->key),
                  slice_of(cached->value, cached->len));
        cached->len = 0;
    }
}

/* The value is borrowed from the store, so it is copied before the evicted record is written. */
static void cache_endings(struct machine *m, const struct endings *e)
{
    struct gone_endings evicted = *e->cached;

    memcpy(e->cached->key, e->key, sizeof e->key);
    e->cached->len = e->value.len;
    if (e->value.len > 0) {
        memcpy(e->cached->value, e->value.data, e->value.len);
    }
    write_endings(m, &evicted);
}

void gone_put_ending(struct machine *m, uint64_t id, uint32_t queue, uint8_t how,
                     bool is_ordinary_ack)
{
    struct endings e;

    if (is_ordinary_ack && claim_row(m, id, queue)) {
        return;
    }
    e = load_endings(m, present_bucket(m), id, queue);
    if (e.at == GONE_VALUE_BYTES_MAX) {
        return;
    }
    if (e.value.data != e.cached->value) {
        cache_endings(m, &e);
    }
    e.cached->value[e.at] = (uint8_t)(id % IDS_PER_RECORD);
    bytes_put_u32(e.cached->value + e.at + 1, queue);
    e.cached->value[e.at + 5] = how;
    e.cached->len += e.at == e.cached->len ? GONE_ENDING_BYTES : 0;
    expect(m, present_bucket(m));
}

uint8_t gone_find_ending(struct machine *m, uint64_t id, uint32_t queue, int64_t *minute_ms)
{
    for (int64_t b = present_bucket(m); b >= 0 && forget_ms(m, (uint32_t)b) > m->now_ms; b--) {
        const struct gone_row *row = row_get(m, (uint32_t)b, id >> 8);
        const struct endings e = load_endings(m, (uint32_t)b, id, queue);

        *minute_ms = bucket_time_ms(m, (uint32_t)b, 0);
        if (e.at < e.value.len) {
            return e.value.data[e.at + 5];
        }
        if (e.value.len == GONE_VALUE_BYTES_MAX) {
            break; /* Its ending may have found no room. */
        }
        if (!e.has_id && row->queue == queue && has_bit(row, id)) {
            return GONE_HOW_ACKED;
        }
    }
    *minute_ms = 0;
    return 0;
}

static struct slice cancel_key(uint8_t key[GONE_CANCEL_KEY_BYTES], uint32_t bucket,
                               const uint8_t name[GONE_CANCEL_NAME_BYTES])
{
    bytes_put_u32(key, bucket);
    key[4] = GONE_KIND_CANCEL;
    memcpy(key + 5, name, GONE_CANCEL_NAME_BYTES);
    return slice_of(key, GONE_CANCEL_KEY_BYTES);
}

void gone_put_cancel(struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES],
                     struct slice value)
{
    uint8_t key[GONE_CANCEL_KEY_BYTES];

    store_put(m->store, TREE_GONE, cancel_key(key, present_bucket(m), name), value);
    m->chore_deadlines++;
    expect(m, present_bucket(m));
}

struct slice gone_find_cancel(struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES])
{
    uint8_t key[GONE_CANCEL_KEY_BYTES];
    struct slice value;

    for (int64_t b = present_bucket(m); b >= 0 && forget_ms(m, (uint32_t)b) > m->now_ms; b--) {
        if (store_get(m->store, TREE_GONE, cancel_key(key, (uint32_t)b, name), &value)) {
            store_expect(m->store, gone_is_cancel_length(value.len));
            return gone_is_cancel_length(value.len) ? value : (struct slice){0};
        }
    }
    return (struct slice){0};
}

void gone_keys_of_ending(const struct machine *m, uint64_t id, gone_key_fn each, void *ctx)
{
    uint8_t key[13];

    each(ctx, gone_key(key, present_bucket(m), KIND_ONE, id));
    each(ctx, gone_key(key, present_bucket(m), KIND_ENDINGS, id / IDS_PER_RECORD));
}

void gone_keys_of_cancel(const struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES],
                         gone_key_fn each, void *ctx)
{
    uint8_t key[GONE_CANCEL_KEY_BYTES];

    for (int64_t b = present_bucket(m); b >= 0 && forget_ms(m, (uint32_t)b) > m->now_ms; b--) {
        each(ctx, cancel_key(key, (uint32_t)b, name));
    }
}

void gone_flush(struct machine *m)
{
    for (uint32_t i = 0; i < GONE_CACHED_ENDINGS; i++) {
        write_endings(m, &m->gone.endings[i]);
    }
    if (STEP_REACHED(GONE_CACHE_ROWS, m->gone.dirty_count)) {
        for (uint32_t i = 0; i < STEP(GONE_CACHE_ROWS); i++) {
            if (m->gone.rows[i].dirty) {
                row_write(m, &m->gone.rows[i]);
            }
        }
    } else {
        for (uint32_t i = 0; i < m->gone.dirty_count; i++) {
            struct gone_row *row = &m->gone.rows[m->gone.dirty[i]];

            if (row->dirty) {
                row_write(m, row);
            }
        }
    }
    m->gone.dirty_count = 0;
}

uint32_t gone_sweep(struct machine *m, uint32_t budget)
{
    uint8_t from[13];
    struct slice key;
    struct slice value;
    uint32_t done = 0;
    bool more;

    if (m->gone_due_ms > m->now_ms) {
        return 0;
    }
    gone_flush(m);
    m->gone_due_ms = INT64_MAX;
    more = store_seek(m->store, TREE_GONE, gone_key(from, 0, 0, 1), &key, &value);
    while (more) {
        uint32_t bucket;

        CHECK(key.len >= 13);
        bucket = bytes_get_u32(key.data);
        if (forget_ms(m, bucket) > m->now_ms || done == budget) {
            machine_expect_chore(m, &m->gone_due_ms, forget_ms(m, bucket));
            break;
        }
        if (key.data[4] == KIND_BITS) {
            struct gone_row *row =
                &m->gone.rows[machine_mix(bucket, bytes_get_u64(key.data + 5)) %
                              STEP(GONE_CACHE_ROWS)];

            if (row->bucket == bucket && row->number == bytes_get_u64(key.data + 5)) {
                row->used = false;
            }
        }
        store_drop(m->store, TREE_GONE);
        done++;
        more = store_next(m->store, TREE_GONE, &key, &value);
    }
    return done;
}

bool gone_is_sound(struct slice key, struct slice value)
{
    switch (key.data[4]) {
    case GONE_KIND_CANCEL:
        return key.len == GONE_CANCEL_KEY_BYTES && gone_is_cancel_length(value.len);
    case KIND_BITS:
        return key.len == 13 && (value.len == ROW_BYTES || value.len == ROW_WITH_QUEUE_BYTES);
    case KIND_ENDINGS:
        return key.len == 13 && value.len % GONE_ENDING_BYTES == 0 &&
               value.len <= GONE_VALUE_BYTES_MAX;
    default:
        return key.len == 13 && value.len == 5;
    }
}
