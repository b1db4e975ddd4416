/* queue_rig.h: fixtures with queues, and the steps that most tests of the state machine take.
 * Unlike the shorthands of rig.h, these fail only the running case. */
#ifndef HF_TESTS_UNIT_RAFTLOG_QUEUE_RIG_H
#define HF_TESTS_UNIT_RAFTLOG_QUEUE_RIG_H

#include "tests/lib/rig.h"
#include "tests/lib/test.h"

/* A rig with the queue "q". */
static inline int setup_q(void **state)
{
    return rig_setup(state) == 0 && rig_create(*state, "q") == HF_OK ? 0 : -1;
}

static inline int setup_q_and_p(void **state)
{
    return setup_q(state) == 0 && rig_create(*state, "p") == HF_OK ? 0 : -1;
}

/* The request must be accepted, but its entry may be rejected. */
static inline struct op_send_result *offer(struct rig *r, const char *queue,
                                           struct op_send_entry entry)
{
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text(queue), .entries = &entry, .count = 1}};
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    return reply->send.results;
}

/* The entry must be accepted too. Returns its id. */
static inline uint64_t send_one(struct rig *r, const char *queue,
                                struct op_send_entry entry)
{
    const struct op_send_result *result = offer(r, queue, entry);

    assert_int_equal(result->error.status, HF_OK);
    return result->id.low;
}

/* NULL becomes an absent slice. */
static inline struct slice optional_text(const char *text)
{
    return text != NULL ? slice_text(text) : (struct slice){0};
}

static inline struct op_message *only_message(struct op_receive_reply *got)
{
    assert_int_equal(got->count, 1);
    return got->messages;
}

/* Receive the first message of a queue, and return its receipt. */
static inline struct slice take_next(struct rig *r, const char *queue)
{
    return only_message(rig_receive(r, queue, 1))->receipt;
}

static inline struct slice take_for(struct rig *r, const char *queue, int64_t lease_ms)
{
    return only_message(rig_receive_for(r, queue, 1, lease_ms))->receipt;
}

/* The first character of each body; valid until the next call. Also verifies the state. */
static inline const char *initials(struct rig *r, const struct op_receive_reply *got)
{
    static char text[LIMIT_BATCH + 1];

    for (uint32_t i = 0; i < got->count; i++) {
        text[i] = (char)got->messages[i].body.data[0];
    }
    text[got->count] = '\0';
    rig_verify(r);
    return text;
}

static inline void expect_state(struct rig *r, const char *queue, uint64_t ready,
                                uint64_t leased, uint64_t scheduled, uint64_t parked)
{
    struct op_queue_info *info = rig_stats(r, queue);

    assert_int_equal(info->ready, ready);
    assert_int_equal(info->leased, leased);
    assert_int_equal(info->scheduled, scheduled);
    assert_int_equal(info->parked, parked);
}

#endif
