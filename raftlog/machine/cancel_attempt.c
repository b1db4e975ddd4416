/* cancel_attempt.c: see cancel_attempt.h. */
#include "raftlog/machine/cancel_attempt.h"

#include "proto/bytes.h"
#include "proto/crc32c.h"

#define ATTEMPT_BYTES 16U
/* A leader removes the attempt ids from cancels until it has applied level 6, which happens some
 * time after that entry's timestamp. This margin covers the delay. */
#define LEVEL_MARGIN_MS 60000

static const uint8_t *name_of(uint8_t name[GONE_CANCEL_NAME_BYTES],
                              const struct queue *q, const struct op_modify *op)
{
    uint8_t head[10] = {queue_is_holding(q), q->name_len};
    uint32_t hash;

    bytes_put_u64(head + 2,
                  op->cursor.len > 0 ? modify_cursor_id(op->cursor) : op->id.low);
    hash = crc32c(crc32c(0, head, sizeof head), q->name, q->name_len);
    memcpy(name, op->attempt.data, ATTEMPT_BYTES);
    bytes_put_u32(name + ATTEMPT_BYTES,
                  op->has_id ? hash : crc32c(hash, op->key.data, op->key.len));
    return name;
}

bool cancel_attempt_find(struct machine *m, const struct queue *q,
                         const struct op_modify *op, struct modify_result *result)
{
    uint8_t name[GONE_CANCEL_NAME_BYTES];
    const struct slice value = gone_find_cancel(m, name_of(name, q, op));
    const uint8_t *at = value.data;
    struct op_modify_reply *out = result->reply;

    if (at == NULL) {
        return false;
    }
    out->state_before = (enum message_state)at[0];
    out->count = bytes_get_u16(at + 1);
    out->id = (struct message_id){bytes_get_u64(at + 3), bytes_get_u64(at + 11)};
    result->last_id = bytes_get_u64(at + 19);
    out->more = result->last_id != 0;
    if (value.len == GONE_CANCEL_LONG_BYTES) {
        out->skipped = bytes_get_u16(at + 27);
        result->reasons = at[29];
    }
    return true;
}

void cancel_attempt_put(struct machine *m, const struct queue *q,
                        const struct op_modify *op, const struct modify_result *result)
{
    const struct op_modify_reply *reply = result->reply;
    const bool is_long = m->level >= 7 && reply->skipped > 0;
    uint8_t name[GONE_CANCEL_NAME_BYTES];
    uint8_t at[GONE_CANCEL_LONG_BYTES] = {(uint8_t)reply->state_before};

    bytes_put_u16(at + 1, (uint16_t)reply->count);
    bytes_put_u64(at + 3, reply->id.high);
    bytes_put_u64(at + 11, reply->id.low);
    bytes_put_u64(at + 19, result->last_id);
    bytes_put_u16(at + 27, (uint16_t)reply->skipped);
    at[29] = result->reasons;
    gone_put_cancel(m, name_of(name, q, op),
                    slice_of(at, is_long ? sizeof at : GONE_CANCEL_VALUE_BYTES));
}

void cancel_attempt_keys(const struct machine *m, const struct queue *q,
                         const struct op_modify *op, gone_key_fn each, void *ctx)
{
    uint8_t name[GONE_CANCEL_NAME_BYTES];

    if (op->attempt.len == ATTEMPT_BYTES) {
        gone_keys_of_cancel(m, name_of(name, q, op), each, ctx);
    }
}

int64_t cancel_attempt_window_ms(const struct machine *m)
{
    const int64_t since_ms = m->cancel_attempts_since_ms;

    if (since_ms <= m->now_ms - LIMIT_ACK_MEMORY_MS) {
        return LIMIT_ACK_MEMORY_MS;
    }
    return since_ms < m->now_ms ? m->now_ms - since_ms : 0;
}

void cancel_attempt_on_level(struct machine *m, uint32_t level)
{
    /* A cluster that never had a queue has cancelled nothing. */
    if (m->level < 6 && level >= 6 && m->next_queue > 1) {
        m->cancel_attempts_since_ms = m->now_ms + LEVEL_MARGIN_MS;
    }
}
