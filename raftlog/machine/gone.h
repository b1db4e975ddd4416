/* gone.h: what is remembered of messages that are no more, for LIMIT_ACK_MEMORY_MS.
 *
 * A repeated ack is answered "already", and a receipt of a message that is gone is
 * told why. Acks of first deliveries, the ordinary case, cost one bit; everything else
 * has a record of its own.
 *
 * `gone`, key: bucket u32 (minute of the event, in seen time: seen_time.h), kind u8, number u64
 *     kind 1: number = id / 256; value: 32 bytes, one bit per id: acked with epoch 1.
 *             From level 8 on, the row's queue may follow as u32.
 *     kind 2: number = id; value: u8 reason (enum gone_reason), u32 epoch of the
 *             ack, number of the queue it moved to (GONE_DEAD_LETTERED), mark of a
 *             decision (routing/prepared.c), or 0
 *             With the top bit set, the id is the number of a swept queue (numbering.h).
 *     kind 3: the result of a cancel, with a longer key (cancel_attempt.h)
 *     kind 4: number = id / 32; value: endings, each of 6 bytes: u8 id % 32, u32 queue, u8 how
 *
 * Kinds 1 and 2 answer receipts, and do not say in which queue a message has ended. From level 8
 * on, kind 4 does, for the status of jobs. The ordinary ack still costs only its bit: the first
 * queue that acks in a row becomes the row's queue, and a bit without an ending is that queue's.
 *
 * Buckets are in time order: forgetting is a bounded delete at the low end. A record
 * is forgotten when LIMIT_ACK_MEMORY_MS have passed since the end of its minute.
 *
 * Bits and endings are gathered in memory, and written when they leave the cache, at the
 * latest at commit. */
#ifndef HF_RAFTLOG_GONE_H
#define HF_RAFTLOG_GONE_H

#include "proto/op.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/store/store.h"

struct machine;

#define GONE_ENDING_BYTES 6u
/* A record has room for four endings of each of its ids. Further ones are unknown. */
#define GONE_VALUE_BYTES_MAX (32u * 4u * GONE_ENDING_BYTES)

#define GONE_KIND_CANCEL        3u
#define GONE_CANCEL_NAME_BYTES  20u
#define GONE_CANCEL_KEY_BYTES   (5u + GONE_CANCEL_NAME_BYTES)
#define GONE_CANCEL_VALUE_BYTES 27u
#define GONE_CANCEL_LONG_BYTES  30u

static inline bool gone_is_cancel_length(size_t len)
{
    return len == GONE_CANCEL_VALUE_BYTES || len == GONE_CANCEL_LONG_BYTES;
}

struct gone_row {
    bool used;
    bool dirty;
    uint32_t bucket;
    uint64_t number;
    uint8_t bits[32];
    uint32_t queue; /* 0 = none */
};

#define GONE_CACHED_ENDINGS 8u

/* A record of endings that has changed since it was last written. */
struct gone_endings {
    uint8_t key[13];
    uint32_t len; /* 0 = unused */
    uint8_t value[GONE_VALUE_BYTES_MAX];
};

struct gone_cache {
    struct gone_endings endings[GONE_CACHED_ENDINGS];
    struct gone_row rows[GONE_CACHE_ROWS];
    uint32_t dirty[GONE_CACHE_ROWS]; /* rows to write */
    uint32_t dirty_count;
};

void gone_acked(struct machine *m, uint64_t id, uint32_t epoch);
void gone_put(struct machine *m, uint64_t id, enum gone_reason reason);
void gone_put_marked(struct machine *m, uint64_t id, enum gone_reason reason, uint32_t mark);
void gone_moved(struct machine *m, uint64_t id, uint32_t queue);

/* GONE_UNKNOWN: nothing is remembered. *word is the epoch of the ack, the
 * queue it moved to, or the mark; 0 for other reasons. */
enum gone_reason gone_find(struct machine *m, uint64_t id, uint32_t *word);
/* The same, with the start of the minute in which it happened; else *minute_ms is 0. */
enum gone_reason gone_find_when(struct machine *m, uint64_t id, uint32_t *word,
                                int64_t *minute_ms);

/* The `how` of an ack. Its other values belong to the caller, and 0 means unknown. */
#define GONE_HOW_ACKED 1u

/* Remember how a message has left this queue. `is_ordinary_ack` promises that it has ended nowhere
 * before, and that gone_acked follows with epoch 1. */
void gone_put_ending(struct machine *m, uint64_t id, uint32_t queue, uint8_t how,
                     bool is_ordinary_ack);
/* How it left this queue last, and the start of that minute. */
uint8_t gone_find_ending(struct machine *m, uint64_t id, uint32_t queue, int64_t *minute_ms);

void gone_put_cancel(struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES],
                     struct slice value);
/* Borrows the value until the next write; absent if there is none. */
struct slice gone_find_cancel(struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES]);

/* For a preload: the keys that are read when a message ends without an ack, and by gone_find_cancel. */
typedef void (*gone_key_fn)(void *ctx, struct slice key);
void gone_keys_of_ending(const struct machine *m, uint64_t id, gone_key_fn each, void *ctx);
void gone_keys_of_cancel(const struct machine *m, const uint8_t name[GONE_CANCEL_NAME_BYTES],
                         gone_key_fn each, void *ctx);

/* Forget what is old: at most `budget` records. Returns how many. */
uint32_t gone_sweep(struct machine *m, uint32_t budget);

void gone_flush(struct machine *m);

bool gone_is_sound(struct slice key, struct slice value);

#endif
