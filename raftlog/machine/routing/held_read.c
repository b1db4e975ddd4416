/* held_read.c: TOPIC_PEEK: a peek or get in one of the topic's holding queues.
 *
 * A list of prepared messages goes through their states. Its cursor is the position in `states`,
 * one byte, and then the cursor of the peek within that state. */
#include "raftlog/machine/read.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/topic.h"

static const enum message_state states[] = {MESSAGE_PARKED, MESSAGE_LEASED,
                                            MESSAGE_READY, MESSAGE_SCHEDULED};

#define STATES (sizeof states / sizeof states[0])

/* The first position from `at` on whose state has messages; STATES if there is none. */
static uint8_t next_filled(const struct queue *q, uint8_t at)
{
    const uint64_t counts[STATES] = {q->parked, q->leased, q->ready, q->scheduled};

    while (at < STATES && counts[at] == 0) {
        at++;
    }
    return at;
}

static void list_prepared(struct machine *m, const struct queue *q,
                          const struct op_topic_peek *op, struct arena *arena,
                          struct op_reply *reply)
{
    struct op_peek peek = {.limit = op->limit};
    uint8_t at = op->cursor.len > 0 ? op->cursor.data[0] : 0;
    struct slice inner;
    uint8_t *cursor;

    if (at >= STATES) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    if (op->cursor.len > 1) {
        peek.cursor = slice_of(op->cursor.data + 1, op->cursor.len - 1);
    } else if ((at = next_filled(q, at)) == STATES) {
        return;
    }
    peek.state = states[at];
    read_peek(m, q, &peek, arena, reply);
    inner = reply->receive.cursor;
    if (reply->error.status != HF_OK ||
        (inner.len == 0 && (at = next_filled(q, at + 1)) == STATES)) {
        return;
    }
    cursor = arena_get(arena, 1 + inner.len);
    if (cursor == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    cursor[0] = at;
    if (inner.len > 0) {
        memcpy(cursor + 1, inner.data, inner.len);
    }
    reply->receive.cursor = slice_of(cursor, 1 + inner.len);
}

void machine_topic_peek(struct machine *m, const struct op_topic_peek *op,
                        struct arena *arena, struct op_reply *reply)
{
    struct queue *q = queue_find_holding(&m->queues, op->topic,
                                         op->prepared ? QUEUE_PREPARED : QUEUE_TIMERS);
    bool named = op->has_id || op->key.data != NULL;
    struct topic topic;

    if (!topic_find(m, op->topic, &topic)) {
        (void)refuse(arena, &reply->error, HF_E_NOT_FOUND, "topic",
                     "there is no topic %.*s", (int)op->topic.len,
                     (const char *)op->topic.data);
    } else if (q == NULL) {
        if (named) {
            (void)refuse(arena, &reply->error, HF_E_MESSAGE_NOT_FOUND,
                         op->has_id ? "id" : "key",
                         "there is no such message in this topic");
        }
    } else if (named) {
        read_get(m, q,
                 &(struct op_get){.has_id = op->has_id,
                                  .id = op->id,
                                  .key = op->key,
                                  .cursor = op->cursor,
                                  .limit = op->limit},
                 arena, reply);
    } else if (op->prepared) {
        list_prepared(m, q, op, arena, reply);
    } else {
        read_peek(m, q,
                  &(struct op_peek){.state = MESSAGE_SCHEDULED,
                                    .cursor = op->cursor,
                                    .limit = op->limit,
                                    .from = op->from,
                                    .to = op->to},
                  arena, reply);
    }
}
