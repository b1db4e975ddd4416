/* cost_rig.h: large messages, entries of several commands, and the cost of a request. */
#ifndef HF_TESTS_UNIT_RAFTLOG_COST_RIG_H
#define HF_TESTS_UNIT_RAFTLOG_COST_RIG_H

#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/cost/steps.h"
#include "tests/unit/raftlog/queue_rig.h"

#define MIB   (1U << 20)
#define KEY_K slice_text("\x91\xa1k")

/* A body of this length, which begins with `first`. It is valid until the next call. */
static inline struct slice large_body(uint32_t bytes, char first)
{
    static uint8_t room[LIMIT_MESSAGE_BYTES];

    for (uint32_t i = 0; i < bytes; i += 1000) {
        room[i] = (uint8_t)((uint8_t)first + i / 1000);
    }
    return slice_of(room, bytes);
}

static inline void create_for_large(struct rig *r, const char *queue)
{
    assert_int_equal(rig_create_with(r, queue, "max_message_bytes",
                                     (long long)LIMIT_MESSAGE_BYTES, NULL),
                     HF_OK);
}

/* What the commands since `before` was taken with cost_total have cost. */
static inline struct cost cost_since(const struct rig *r, struct cost before)
{
    const struct cost now = cost_total(r->machine);

    return (struct cost){.reads = now.reads - before.reads,
                         .writes = now.writes - before.writes,
                         .read_bytes = now.read_bytes - before.read_bytes,
                         .written_bytes = now.written_bytes - before.written_bytes,
                         .memory_bytes = now.memory_bytes - before.memory_bytes};
}

static inline void add_request(struct entry_builder *entry,
                               const struct op_request *request)
{
    struct op_buffer fields = {0};
    struct command command = {.type = (uint8_t)request->op,
                              .actor = slice_text("test")};

    assert_int_equal(op_encode_fields(request, &fields), HF_OK);
    command.body = slice_of(fields.data, fields.len);
    assert_int_equal(entry_add(entry, &command), HF_OK);
    op_buffer_done(&fields);
}

static inline struct slice sealed(const struct rig *r, struct entry_builder *entry)
{
    entry_seal(entry, r->now_ms);
    return slice_of(entry->buffer.data, entry->buffer.len);
}

/* Send `count` copies of an entry, in as few requests as possible. */
static inline void send_many(struct rig *r, const char *queue,
                             struct op_send_entry entry, uint32_t count)
{
    static struct op_send_entry entries[LIMIT_BATCH];

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = entry;
    }
    while (count > 0) {
        const uint32_t n = count < LIMIT_BATCH ? count : LIMIT_BATCH;
        const struct op_reply *reply =
            rig_apply(r, &(struct op_request){.op = OP_SEND,
                                              .send = {.queue = slice_text(queue),
                                                       .entries = entries,
                                                       .count = n}});

        assert_int_equal(reply->error.status, HF_OK);
        assert_int_equal(reply->send.results[n - 1].error.status, HF_OK);
        count -= n;
    }
}

#endif
