/* queue.c: queue records and the table that mirrors them. */
#include "raftlog/machine/queue.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/bytes.h"

#include <stdlib.h>

#define CONFIG_BYTES_MAX                                                               \
    (2u + 4u + LIMIT_QUEUE_NAME + QUEUE_ATTRIBUTES * 12u + LIMIT_QUEUE_NAME +     \
     LIMIT_RETRY_STEPS_TEXT + 4u + LIMIT_LABELS_BYTES + 2u * 12u)
#define CACHE_LINE     64u
#define NUMBER_LABELS  1000u
#define NUMBER_CREATED 1001u
#define NUMBER_CHANGED 1002u

bool queue_name_valid(struct slice name)
{
    if (name.data == NULL || name.len == 0 || name.len > LIMIT_QUEUE_NAME) {
        return false;
    }
    for (uint32_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i];
        bool word = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                    (c >= '0' && c <= '9') || c == '_';

        if (!word && (i == 0 || (c != '.' && c != '-' && c != ':' && c != '/'))) {
            return false;
        }
    }
    return true;
}

/* ---- records ---- */

static struct slice number_key(uint8_t key[4], uint32_t number)
{
    bytes_put_u32(key, number);
    return slice_of(key, 4);
}

static void hot_encode(const struct queue *q, uint8_t at[QUEUE_HOT_BYTES])
{
    const uint64_t words[] = {q->ready,       q->leased,  q->scheduled,     q->parked,
                              q->acked,       q->bytes,   q->sent,          q->received,
                              q->acked_total, q->failed,  q->dead_lettered, q->expired,
                              q->purged,      q->floor_id};

    memset(at, 0, QUEUE_HOT_BYTES);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        bytes_put_u64(at + 8 * i, words[i]);
    }
    for (int lane = LANE_LEASE; lane < LANES; lane++) {
        bytes_put_i64(at + 104 + 8 * lane, q->earliest_ms[lane]);
    }
    bytes_put_u64(at + 144, q->salt);
    bytes_put_u32(at + 152, q->flags);
    bytes_put_u32(at + 156, q->config_version);
    bytes_put_u64(at + 160, q->grouped);
    bytes_put_u64(at + 168, q->heads);
    bytes_put_u64(at + 176, q->turn);
    bytes_put_u64(at + 184, q->groups);
    bytes_put_u64(at + 192, q->acked_bytes);
    bytes_put_u64(at + 200, q->plain_turn);
    bytes_put_u64(at + 208, q->active);
    bytes_put_i64(at + 216, q->active_since_ms);
    bytes_put_u64(at + 224, q->displaced);
    bytes_put_i64(at + 232, q->old_delay_until_ms);
    bytes_put_i64(at + 240, q->unpark_ms);
    bytes_put_u64(at + 248, q->unpark_id);
}

static void hot_decode(struct queue *q, const uint8_t at[QUEUE_HOT_BYTES])
{
    uint64_t *const words[] = {
        &q->ready,         &q->leased,  &q->scheduled, &q->parked,      &q->acked,
        &q->bytes,         &q->sent,    &q->received,  &q->acked_total, &q->failed,
        &q->dead_lettered, &q->expired, &q->purged,    &q->floor_id};

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        *words[i] = bytes_get_u64(at + 8 * i);
    }
    for (int lane = LANE_LEASE; lane < LANES; lane++) {
        q->earliest_ms[lane] = bytes_get_i64(at + 104 + 8 * lane);
    }
    q->salt = bytes_get_u64(at + 144);
    q->flags = bytes_get_u32(at + 152);
    q->config_version = bytes_get_u32(at + 156);
    q->grouped = bytes_get_u64(at + 160);
    q->heads = bytes_get_u64(at + 168);
    q->turn = bytes_get_u64(at + 176);
    q->groups = bytes_get_u64(at + 184);
    q->acked_bytes = bytes_get_u64(at + 192);
    q->plain_turn = bytes_get_u64(at + 200);
    q->active = bytes_get_u64(at + 208);
    q->active_since_ms = bytes_get_i64(at + 216);
    q->displaced = bytes_get_u64(at + 224);
    q->old_delay_until_ms = bytes_get_i64(at + 232);
    q->unpark_ms = bytes_get_i64(at + 240);
    q->unpark_id = bytes_get_u64(at + 248);
}

bool queue_record_is_frozen(struct slice hot)
{
    return queue_is_hot_length(hot.len) && (bytes_get_u32(hot.data + 152) & QUEUE_FROZEN) != 0;
}

/* Returns the length of the hot record: without a rate limit it keeps its older form. */
static size_t rate_encode(const struct queue_rate *rate, uint8_t at[QUEUE_HOT_RATE_BYTES])
{
    bytes_put_i64(at + 256, rate->bucket.at_ms);
    bytes_put_i64(at + 264, rate->bucket.credit_ns);
    bytes_put_i64(at + 272, rate->limited_since_ms);
    bytes_put_u64(at + 280, rate->limited_ms);
    bytes_put_i64(at + 288, rate->group_due_ms);
    bytes_put_u64(at + 296, rate->groups_waiting);
    bytes_put_u32(at + 304, rate->group_generation);
    bytes_put_u32(at + 308, 0);
    return rate->bucket.at_ms != 0 || rate->limited_ms != 0 || rate->group_due_ms != 0 ||
                   rate->group_generation != 0
               ? QUEUE_HOT_RATE_BYTES
               : QUEUE_HOT_BYTES;
}

static void backfill_encode(const struct queue_backfill *b, uint8_t at[QUEUE_HOT_BYTES_MAX])
{
    bytes_put_u32(at + 440, b->history);
    bytes_put_u32(at + 444, b->flags);
    bytes_put_i64(at + 448, b->next_ms);
    bytes_put_u64(at + 456, b->next_id);
    bytes_put_u64(at + 464, b->number);
    bytes_put_i64(at + 472, b->until_ms);
    bytes_put_u64(at + 480, b->until_number);
    bytes_put_i64(at + 488, b->seen_ms);
    bytes_put_i64(at + 496, b->due_ms);
    bytes_put_u64(at + 504, b->copied);
    bytes_put_u64(at + 512, b->whole_from_id);
    bytes_put_i64(at + 520, b->due_from_ms);
    bytes_put_i64(at + 528, b->longest_delay_ms);
}

static void backfill_decode(struct queue_backfill *b, const uint8_t at[QUEUE_HOT_BYTES_MAX])
{
    b->history = bytes_get_u32(at + 440);
    b->flags = bytes_get_u32(at + 444);
    b->next_ms = bytes_get_i64(at + 448);
    b->next_id = bytes_get_u64(at + 456);
    b->number = bytes_get_u64(at + 464);
    b->until_ms = bytes_get_i64(at + 472);
    b->until_number = bytes_get_u64(at + 480);
    b->seen_ms = bytes_get_i64(at + 488);
    b->due_ms = bytes_get_i64(at + 496);
    b->copied = bytes_get_u64(at + 504);
    b->whole_from_id = bytes_get_u64(at + 512);
    b->due_from_ms = bytes_get_i64(at + 520);
    b->longest_delay_ms = bytes_get_i64(at + 528);
}

/* Write the members after the rate. Returns the length of the shortest form that has all of those
 * that are not 0, which is `len` if there are none. */
static size_t tail_encode(const struct queue *q, uint8_t at[QUEUE_HOT_BYTES_MAX], size_t len)
{
    bytes_put_u64(at + 312, q->retrying);
    bytes_put_u64(at + 320, q->history.first);
    bytes_put_u64(at + 328, q->history.next);
    bytes_put_u64(at + 336, q->history.notes);
    bytes_put_u64(at + 344, q->history.bytes);
    bytes_put_u64(at + 352, q->side_bytes);
    bytes_put_u64(at + 360, q->record_bytes);
    bytes_put_u64(at + 368, q->unswept_bytes);
    bytes_put_u64(at + 376, q->bundles);
    bytes_put_u64(at + 384, q->bundle_bytes);
    if (q->finished_job_bytes != 0 || q->ended_bundle_bytes != 0 || q->unused_mark != 0 ||
        q->indexed_lease_id != 0 || q->backfill.history != 0 ||
        q->awaiting_deletion.messages != 0 || q->postponed != 0) {
        bytes_put_u64(at + 392, q->finished_job_bytes);
        bytes_put_u64(at + 400, q->ended_bundle_bytes);
        bytes_put_i64(at + 408, q->unused_ms);
        bytes_put_u64(at + 416, q->unused_mark);
        bytes_put_i64(at + 424, q->indexed_lease_ms);
        bytes_put_u64(at + 432, q->indexed_lease_id);
        backfill_encode(&q->backfill, at);
        bytes_put_u64(at + 536, q->awaiting_deletion.messages);
        bytes_put_u64(at + 544, q->awaiting_deletion.bytes);
        bytes_put_u64(at + 552, q->postponed);
        if (q->awaiting_deletion.messages != 0 || q->postponed != 0) {
            return QUEUE_HOT_BYTES_MAX;
        }
        return q->backfill.history != 0 ? QUEUE_HOT_BACKFILL_BYTES : QUEUE_HOT_USE_BYTES;
    }
    if (q->history.next != 0 || q->history.notes != 0 || q->side_bytes != 0 ||
        q->record_bytes != 0 || q->unswept_bytes != 0 || q->bundle_bytes != 0) {
        return QUEUE_HOT_CHARGE_BYTES;
    }
    return q->retrying != 0 ? QUEUE_HOT_RETRY_BYTES : len;
}

static void tail_decode(struct queue *q, struct slice hot)
{
    if (hot.len >= QUEUE_HOT_RETRY_BYTES) {
        q->retrying = bytes_get_u64(hot.data + 312);
    }
    if (hot.len >= QUEUE_HOT_CHARGE_BYTES) {
        q->history.first = bytes_get_u64(hot.data + 320);
        q->history.next = bytes_get_u64(hot.data + 328);
        q->history.notes = bytes_get_u64(hot.data + 336);
        q->history.bytes = bytes_get_u64(hot.data + 344);
        q->side_bytes = bytes_get_u64(hot.data + 352);
        q->record_bytes = bytes_get_u64(hot.data + 360);
        q->unswept_bytes = bytes_get_u64(hot.data + 368);
        q->bundles = bytes_get_u64(hot.data + 376);
        q->bundle_bytes = bytes_get_u64(hot.data + 384);
    }
    if (hot.len >= QUEUE_HOT_USE_BYTES) {
        q->finished_job_bytes = bytes_get_u64(hot.data + 392);
        q->ended_bundle_bytes = bytes_get_u64(hot.data + 400);
        q->unused_ms = bytes_get_i64(hot.data + 408);
        q->unused_mark = bytes_get_u64(hot.data + 416);
        q->indexed_lease_ms = bytes_get_i64(hot.data + 424);
        q->indexed_lease_id = bytes_get_u64(hot.data + 432);
    }
    if (hot.len >= QUEUE_HOT_BACKFILL_BYTES) {
        backfill_decode(&q->backfill, hot.data);
    }
    if (hot.len >= QUEUE_HOT_BYTES_MAX) {
        q->awaiting_deletion.messages = bytes_get_u64(hot.data + 536);
        q->awaiting_deletion.bytes = bytes_get_u64(hot.data + 544);
        q->postponed = bytes_get_u64(hot.data + 552);
    }
}

static bool rate_decode(struct queue_rate *rate, const uint8_t at[QUEUE_HOT_RATE_BYTES])
{
    rate->bucket = (struct bucket){bytes_get_i64(at + 256), bytes_get_i64(at + 264)};
    rate->limited_since_ms = bytes_get_i64(at + 272);
    rate->limited_ms = bytes_get_u64(at + 280);
    rate->group_due_ms = bytes_get_i64(at + 288);
    rate->groups_waiting = bytes_get_u64(at + 296);
    rate->group_generation = bytes_get_u32(at + 304);
    return rate->bucket.at_ms >= 0 && rate->bucket.at_ms < INT64_MAX / 2 &&
           rate->limited_since_ms >= 0 && rate->group_due_ms >= 0;
}

static uint8_t *encode_time(uint8_t *p, uint16_t number, int64_t ms)
{
    if (ms == 0) {
        return p;
    }
    bytes_put_u16(p, number);
    bytes_put_u16(p + 2, 8);
    bytes_put_i64(p + 4, ms);
    return p + 12;
}

static size_t config_encode(const struct queue *q, uint8_t at[CONFIG_BYTES_MAX])
{
    uint8_t *p = at;

    bytes_put_u16(p, 1);
    p += 2;
    bytes_put_u16(p, 0);
    bytes_put_u16(p + 2, q->name_len);
    memcpy(p + 4, q->name, q->name_len);
    p += 4 + q->name_len;
    for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
        enum queue_attribute a = (enum queue_attribute)i;
        const struct queue_attribute_info *info = queue_attribute_info(a);

        if (info->level > q->config.level) {
            continue;
        }
        bytes_put_u16(p, info->number);
        if (info->type == ATTRIBUTE_TEXT) {
            struct slice text = queue_config_text(&q->config, a);

            bytes_put_u16(p + 2, (uint16_t)text.len);
            memcpy(p + 4, text.data, text.len);
            p += 4 + text.len;
            continue;
        }
        bytes_put_u16(p + 2, 8);
        bytes_put_i64(p + 4, q->config.value[i]);
        p += 12;
    }
    if (q->config.labels.len > 0) {
        CHECK(q->config.labels.len <= LIMIT_LABELS_BYTES);
        bytes_put_u16(p, NUMBER_LABELS);
        bytes_put_u16(p + 2, (uint16_t)q->config.labels.len);
        memcpy(p + 4, q->config.labels.data, q->config.labels.len);
        p += 4 + q->config.labels.len;
    }
    p = encode_time(p, NUMBER_CREATED, q->config.created_ms);
    p = encode_time(p, NUMBER_CHANGED, q->config.changed_ms);
    return (size_t)(p - at);
}

/* The queue owns its labels; `from` may be anybody's. False: out of memory. */
static bool own_labels(struct queue *q, struct slice from)
{
    uint8_t *copy = NULL;

    if (from.len > 0) {
        copy = malloc(from.len);
        if (copy == NULL) {
            return false;
        }
        memcpy(copy, from.data, from.len);
    }
    q->config.labels = slice_of(copy, from.len);
    return true;
}

static void queue_free(struct queue *q)
{
    free((uint8_t *)(uintptr_t)q->config.labels.data);
    free(q);
}

static int decode_other(struct queue *q, uint16_t number, struct slice value)
{
    if (number == NUMBER_LABELS) {
        return own_labels(q, value) ? HF_OK : HF_E_MEMORY_LOW;
    }
    if (number != NUMBER_CREATED && number != NUMBER_CHANGED) {
        return HF_OK;
    }
    if (value.len != 8) {
        return HF_E_CORRUPT;
    }
    *(number == NUMBER_CREATED ? &q->config.created_ms : &q->config.changed_ms) =
        bytes_get_i64(value.data);
    return HF_OK;
}

static int config_decode(struct queue *q, struct slice value)
{
    const uint8_t *p = value.data + 2;
    const uint8_t *end = value.data + value.len;

    if (value.len < 2 || bytes_get_u16(value.data) != 1) {
        return HF_E_CORRUPT;
    }
    queue_config_defaults(&q->config, 1);
    while (p != end) {
        uint16_t number;
        uint16_t len;

        if (end - p < 4) {
            return HF_E_CORRUPT;
        }
        number = bytes_get_u16(p);
        len = bytes_get_u16(p + 2);
        p += 4;
        if (end - p < len) {
            return HF_E_CORRUPT;
        }
        if (number == 0) {
            if (len > LIMIT_QUEUE_NAME) {
                return HF_E_CORRUPT;
            }
            memcpy(q->name, p, len);
            q->name_len = (uint8_t)len;
        }
        if (number >= NUMBER_LABELS) {
            int rc = decode_other(q, number, slice_of(p, len));

            if (rc != HF_OK) {
                return rc;
            }
        }
        for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
            enum queue_attribute a = (enum queue_attribute)i;
            const struct queue_attribute_info *info = queue_attribute_info(a);

            if (info->number != number) {
                continue;
            }
            if (info->level > q->config.level) {
                q->config.level = info->level;
            }
            if (info->type == ATTRIBUTE_TEXT) {
                if (!queue_config_set_text(&q->config, a, slice_of(p, len))) {
                    return HF_E_CORRUPT;
                }
            } else if (len != 8 || bytes_get_i64(p) < info->low ||
                       bytes_get_i64(p) > info->high) {
                return HF_E_CORRUPT; /* bounds only ever widen */
            } else {
                q->config.value[i] = bytes_get_i64(p);
            }
        }
        p += len;
    }
    return HF_OK;
}

static void config_store(struct queue *q, struct store *s)
{
    uint8_t key[4];
    uint8_t value[CONFIG_BYTES_MAX];
    size_t len = config_encode(q, value);

    store_put(s, TREE_QCONF, number_key(key, q->number), slice_of(value, len));
}

/* ---- the table ---- */

static uint32_t hash_number(uint32_t number)
{
    return number * 2654435761u;
}

static uint32_t hash_name(struct slice name)
{
    uint32_t h = hash_number(crc32c(0, name.data, name.len));

    return h ^ (h >> 15);
}

static struct slice name_of(const struct queue *q)
{
    return slice_of(q->name, q->name_len);
}

static struct queue **bucket_by_number(const struct queue_table *t, uint32_t number)
{
    return &t->by_number[(hash_number(number) >> 7) & (t->buckets - 1)];
}

static struct queue **bucket_by_name(const struct queue_table *t, struct slice name)
{
    return &t->by_name[hash_name(name) & (t->buckets - 1)];
}

static void link_source(struct queue_table *t, struct queue *q)
{
    struct slice target = queue_config_text(&q->config, QUEUE_dead_letter);
    struct queue **bucket;

    q->next_source = NULL;
    q->source_link = NULL;
    if (q->name_len == 0 || target.len == 0) {
        return;
    }
    bucket = &t->by_dead_letter[hash_name(target) & (t->buckets - 1)];
    q->next_source = *bucket;
    q->source_link = bucket;
    if (*bucket != NULL) {
        (*bucket)->source_link = &q->next_source;
    }
    *bucket = q;
}

static void unlink_source(struct queue *q)
{
    if (q->source_link != NULL) {
        *q->source_link = q->next_source;
        if (q->next_source != NULL) {
            q->next_source->source_link = q->source_link;
        }
        q->next_source = NULL;
        q->source_link = NULL;
    }
}

struct queue *queue_find_source(const struct queue_table *t, struct slice name)
{
    struct queue *q;

    if (t->buckets == 0 || name.len == 0) {
        return NULL;
    }
    q = t->by_dead_letter[hash_name(name) & (t->buckets - 1)];
    while (q != NULL &&
           !slice_equal(queue_config_text(&q->config, QUEUE_dead_letter), name)) {
        q = q->next_source;
    }
    return q;
}

static void link_queue(struct queue_table *t, struct queue *q)
{
    struct queue **bucket = bucket_by_number(t, q->number);

    q->next_by_number = *bucket;
    *bucket = q;
    if (q->name_len != 0) {
        bucket = bucket_by_name(t, name_of(q));
        q->next_by_name = *bucket;
        *bucket = q;
    }
    link_source(t, q);
}

static int table_grow(struct queue_table *t)
{
    uint32_t capacity = t->capacity != 0 ? 2 * t->capacity : 64;
    struct queue **all = realloc(t->all, capacity * sizeof(struct queue *));
    struct queue **by_number;
    struct queue **by_name;
    struct queue **by_dead_letter;

    if (all == NULL) {
        return HF_E_MEMORY_LOW;
    }
    t->all = all;
    by_number = calloc(2 * capacity, sizeof(struct queue *));
    by_name = calloc(2 * capacity, sizeof(struct queue *));
    by_dead_letter = calloc(2 * capacity, sizeof(struct queue *));
    if (by_number == NULL || by_name == NULL || by_dead_letter == NULL) {
        free(by_number);
        free(by_name);
        free(by_dead_letter);
        return HF_E_MEMORY_LOW;
    }
    free(t->by_number);
    free(t->by_name);
    free(t->by_dead_letter);
    t->by_number = by_number;
    t->by_name = by_name;
    t->by_dead_letter = by_dead_letter;
    t->buckets = 2 * capacity;
    t->capacity = capacity;
    for (uint32_t i = 0; i < t->count; i++) {
        link_queue(t, t->all[i]);
    }
    return HF_OK;
}

static int table_insert(struct queue_table *t, struct queue *q)
{
    if (t->count == t->capacity) {
        int rc = table_grow(t);

        if (rc != HF_OK) {
            return rc;
        }
    }
    q->position = t->count;
    t->all[t->count++] = q;
    link_queue(t, q);
    return HF_OK;
}

static void unlink_name(struct queue_table *t, struct queue *q)
{
    struct queue **at = bucket_by_name(t, name_of(q));

    while (*at != q) {
        CHECK(*at != NULL);
        at = &(*at)->next_by_name;
    }
    *at = q->next_by_name;
    q->next_by_name = NULL;
    t->found_last = NULL;
}

/* This many queues stay in the processor's cache, so a lookup need not prefetch. */
#define CACHED_QUEUES 32u

/* Inlined, or GCC takes it for a function without effect and drops the call. */
__attribute__((always_inline)) static inline void prefetch_queue(const struct queue *q)
{
#pragma GCC unroll 32
    for (size_t at = 0; at < offsetof(struct queue, config.dead_letter); at += CACHE_LINE) {
        __builtin_prefetch((const uint8_t *)q + at);
    }
}

uint32_t queue_prefetch_bucket(const struct queue_table *t, struct slice name)
{
    uint32_t hash = hash_name(name);

    __builtin_prefetch(&t->by_name[hash & (t->buckets - 1)]);
    return hash;
}

void queue_prefetch(const struct queue_table *t, uint32_t hash)
{
    const struct queue *q = t->by_name[hash & (t->buckets - 1)];

    if (q != NULL) {
        prefetch_queue(q);
    }
}

static bool has_name(const struct queue *q, struct slice name, uint32_t kind)
{
    return (q->flags & QUEUE_HOLDING) == kind && slice_equal(name_of(q), name);
}

struct queue *queue_find_holding(const struct queue_table *t, struct slice name,
                                 uint32_t kind)
{
    struct queue *q = t->found_last;

    if (t->buckets == 0 || name.data == NULL || name.len == 0) {
        return NULL;
    }
    if (q != NULL && has_name(q, name, kind)) {
        return q;
    }
    q = *bucket_by_name(t, name);
    if (q != NULL && t->count > CACHED_QUEUES) {
        prefetch_queue(q);
    }
    while (q != NULL && !has_name(q, name, kind)) {
        q = q->next_by_name;
    }
    ((struct queue_table *)t)->found_last = q;
    return q;
}

struct queue *queue_find(const struct queue_table *t, struct slice name)
{
    return queue_find_holding(t, name, 0);
}

struct queue *queue_find_number(const struct queue_table *t, uint32_t number)
{
    struct queue *q;

    if (t->buckets == 0) {
        return NULL;
    }
    q = *bucket_by_number(t, number);
    while (q != NULL && q->number != number) {
        q = q->next_by_number;
    }
    return q;
}

struct queue *queue_reach(const struct queue_table *t, struct slice name)
{
    struct queue *q = queue_find(t, name);

    return q != NULL && !queue_is_frozen(q) ? q : NULL;
}

struct queue *queue_reach_number(const struct queue_table *t, uint32_t number)
{
    struct queue *q = queue_find_number(t, number);

    return q != NULL && !queue_is_frozen(q) ? q : NULL;
}

static void list_add(struct queue_table *t, struct number_list *list, uint32_t number)
{
    if (list->count == list->capacity) {
        size_t capacity = list->capacity != 0 ? 2 * list->capacity : 64;
        uint32_t *numbers = realloc(list->numbers, capacity * sizeof *numbers);

        if (numbers == NULL) {
            t->out_of_memory = true; /* the end of the entry fails the store */
            return;
        }
        list->numbers = numbers;
        list->capacity = capacity;
    }
    list->numbers[list->count++] = number;
}

void queue_charge_changed(struct queue_table *t, struct queue *q)
{
    if (q->has_budget && !q->is_unbooked) {
        q->is_unbooked = true;
        list_add(t, &t->unbooked, q->number);
    }
}

void queue_changed(struct queue_table *t, struct queue *q)
{
    queue_charge_changed(t, q);
    if (!q->dirty) {
        q->dirty = true;
        list_add(t, &t->dirty, q->number);
    }
}

void queue_touch(struct queue_table *t, struct queue *q)
{
    if (!q->touched) {
        q->touched = true;
        list_add(t, &t->touched, q->number);
    }
}

void queue_touch_number(struct queue_table *t, uint32_t number)
{
    list_add(t, &t->touched, number);
}

void queue_expect(struct queue_table *t, struct queue *q, enum lane lane,
                  int64_t due_ms)
{
    q->deadlines += lane != LANE_LEASE && due_ms != INT64_MAX;
    if (due_ms < q->earliest_ms[lane]) {
        q->earliest_ms[lane] = due_ms;
        queue_changed(t, q);
        queue_touch(t, q);
    }
}

static int load_one(struct queue_table *t, struct store *s, uint32_t number,
                    struct slice hot)
{
    struct queue *q;
    struct slice config;
    uint8_t key[4];
    int rc;

    if (!queue_is_hot_length(hot.len)) {
        return HF_E_CORRUPT;
    }
    q = calloc(1, sizeof *q);
    if (q == NULL) {
        return HF_E_MEMORY_LOW;
    }
    q->number = number;
    hot_decode(q, hot.data);
    tail_decode(q, hot);
    if ((hot.len >= QUEUE_HOT_RATE_BYTES && !rate_decode(&q->rate, hot.data)) ||
        !store_get(s, TREE_QCONF, number_key(key, number), &config)) {
        queue_free(q);
        return HF_E_CORRUPT;
    }
    rc = config_decode(q, config);
    if (rc == HF_OK && (q->flags & QUEUE_DELETED) != 0) {
        q->former_name_len = q->name_len;
        q->name_len = 0;
    }
    if (rc == HF_OK) {
        rc = table_insert(t, q);
    }
    if (rc != HF_OK) {
        queue_free(q);
    }
    return rc;
}

int queue_table_load(struct queue_table *t, struct store *s)
{
    uint8_t first[4];
    struct slice key;
    struct slice value;
    bool more;

    memset(t, 0, sizeof *t);
    more = store_seek(s, TREE_QUEUE, number_key(first, 1), &key, &value);
    while (more) {
        int rc = key.len == 4 ? load_one(t, s, bytes_get_u32(key.data), value)
                              : HF_E_CORRUPT;

        if (rc != HF_OK) {
            return rc;
        }
        more = store_next(s, TREE_QUEUE, &key, &value);
    }
    return store_status(s);
}

void queue_table_done(struct queue_table *t)
{
    for (uint32_t i = 0; i < t->count; i++) {
        queue_free(t->all[i]);
    }
    free(t->all);
    free(t->by_number);
    free(t->by_name);
    free(t->by_dead_letter);
    free(t->dirty.numbers);
    free(t->flushing.numbers);
    free(t->touched.numbers);
    free(t->unbooked.numbers);
    memset(t, 0, sizeof *t);
}

struct queue *queue_add_holding(struct queue_table *t, struct store *s, uint32_t number,
                                struct slice name, uint32_t kind,
                                const struct queue_config *config, uint64_t salt)
{
    struct queue *q = calloc(1, sizeof *q);
    uint8_t value[4];

    CHECK(queue_name_valid(name));
    if (q == NULL) {
        return NULL;
    }
    q->number = number;
    q->flags = kind;
    q->config = *config;
    q->config.labels = (struct slice){0};
    if (!own_labels(q, config->labels)) {
        queue_free(q);
        return NULL;
    }
    q->config_version = 1;
    q->salt = salt;
    for (int lane = 0; lane < LANES; lane++) {
        q->earliest_ms[lane] = INT64_MAX;
    }
    memcpy(q->name, name.data, name.len);
    q->name_len = (uint8_t)name.len;
    if (table_insert(t, q) != HF_OK) {
        queue_free(q);
        return NULL;
    }
    if (!queue_is_holding(q)) {
        store_put(s, TREE_QNAME, name, number_key(value, number));
    }
    config_store(q, s);
    queue_changed(t, q);
    queue_touch(t, q);
    return q;
}

struct queue *queue_add(struct queue_table *t, struct store *s, uint32_t number,
                        struct slice name, const struct queue_config *config,
                        uint64_t salt)
{
    return queue_add_holding(t, s, number, name, 0, config, salt);
}

void queue_configure(struct queue_table *t, struct store *s, struct queue *q,
                     const struct queue_config *config)
{
    struct slice before = q->config.labels;

    unlink_source(q);
    q->config = *config;
    if (config->labels.data != before.data) {
        if (!own_labels(q, config->labels)) {
            store_fail(s, HF_E_MEMORY_LOW); /* nobody may see it without its labels */
            q->config.labels = (struct slice){0};
        }
        free((uint8_t *)(uintptr_t)before.data);
    }
    link_source(t, q);
    q->config_version++;
    config_store(q, s);
    queue_changed(t, q);
}

int64_t queue_largest(const struct queue *q)
{
    int64_t one = q->config.value[QUEUE_max_message_bytes];
    int64_t all = q->config.value[QUEUE_max_bytes];

    return all != 0 && all < one ? all : one;
}

uint64_t queue_size_limit(const struct queue *q)
{
    uint64_t one = (uint64_t)q->config.value[QUEUE_max_message_bytes];

    return one < LIMIT_MESSAGE_BYTES ? one : one + LIMIT_UNCOUNTED_BYTES;
}

static uint64_t above_limit(uint64_t use, int64_t limit)
{
    return limit != 0 && use > (uint64_t)limit ? use - (uint64_t)limit : 0;
}

struct queue_amount queue_excess(const struct queue *q, uint64_t messages, uint64_t bytes)
{
    const struct queue_amount use = queue_limit_use(q);

    return (struct queue_amount){
        above_limit(use.messages + messages, q->config.value[QUEUE_max_messages]),
        above_limit(use.bytes + bytes, q->config.value[QUEUE_max_bytes])};
}

bool queue_has_room(const struct queue *q, uint64_t messages, uint64_t bytes)
{
    const struct queue_amount excess = queue_excess(q, messages, bytes);

    return excess.messages == 0 && excess.bytes == 0;
}

void queue_unname(struct queue_table *t, struct store *s, struct queue *q)
{
    if (q->name_len != 0) {
        if (!queue_is_holding(q)) {
            (void)store_delete(s, TREE_QNAME, name_of(q));
        }
        unlink_name(t, q);
        unlink_source(q);
        q->former_name_len = q->name_len;
        q->name_len = 0;
    }
    q->flags |= QUEUE_DELETED;
    queue_changed(t, q);
    queue_touch(t, q);
}

void queue_remove(struct queue_table *t, struct store *s, struct queue *q)
{
    struct queue **at = bucket_by_number(t, q->number);
    uint8_t key[4];

    CHECK(q->name_len == 0);
    while (*at != q) {
        CHECK(*at != NULL);
        at = &(*at)->next_by_number;
    }
    *at = q->next_by_number;
    t->count--;
    t->all[q->position] = t->all[t->count];
    t->all[q->position]->position = q->position;
    (void)store_delete(s, TREE_QUEUE,
                       number_key(key, q->number)); /* absent when never committed */
    (void)store_delete(s, TREE_QCONF, number_key(key, q->number));
    if (!q->touched) {
        queue_touch_number(t, q->number);
    }
    queue_free(q);
}

bool queue_next_name(struct store *s, struct slice after,
                     uint8_t name[LIMIT_QUEUE_NAME], uint32_t *len, uint32_t *number)
{
    static const uint8_t first = 1; /* beyond the sentinel */
    struct slice key;
    struct slice value;
    bool more;

    more = store_seek(s, TREE_QNAME, after.len != 0 ? after : slice_of(&first, 1), &key,
                      &value);
    if (more && slice_equal(key, after)) {
        more = store_next(s, TREE_QNAME, &key, &value);
    }
    if (!more) {
        return false;
    }
    if (key.len > LIMIT_QUEUE_NAME || value.len != 4) {
        store_fail(s, HF_E_CORRUPT);
        return false;
    }
    memcpy(name, key.data, key.len);
    *len = key.len;
    *number = bytes_get_u32(value.data);
    return true;
}

static int compare_falling(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;

    return (x < y) - (x > y);
}

void queue_table_flush_some(struct queue_table *t, struct store *s, size_t count)
{
    struct number_list *list = &t->flushing;

    if (list->count == 0 && t->dirty.count > 0) {
        struct number_list empty = *list;

        *list = t->dirty;
        t->dirty = empty;
        qsort(list->numbers, list->count, sizeof *list->numbers, compare_falling);
    }
    for (; count > 0 && list->count > 0; count--) {
        struct queue *q = queue_find_number(t, list->numbers[--list->count]);
        uint8_t key[4];
        uint8_t hot[QUEUE_HOT_BYTES_MAX];
        size_t len;

        if (q == NULL || !q->dirty) {
            continue;
        }
        hot_encode(q, hot);
        len = rate_encode(&q->rate, hot);
        store_put(s, TREE_QUEUE, number_key(key, q->number),
                  slice_of(hot, tail_encode(q, hot, len)));
        q->dirty = false;
    }
}

void queue_table_flush(struct queue_table *t, struct store *s)
{
    if (t->out_of_memory) {
        store_fail(s, HF_E_MEMORY_LOW);
        return;
    }
    while (queue_table_dirty(t) > 0) {
        queue_table_flush_some(t, s, SIZE_MAX);
    }
}
