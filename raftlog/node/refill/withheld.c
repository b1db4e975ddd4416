/* withheld.c: end the leases that a response has left out because a message is damaged
 * (machine/damage.h).
 *
 * No consumer has their receipts. Left alone, each lease would count a failure when it expires, or
 * a consumer's heartbeats would extend it for hours. */
#include "raftlog/node/node.h"

#include <inttypes.h>

/* A sound copy arrives within a round trip, unless the voter that has it is down. */
#define REPAIR_DELAY_MS 1000

static void on_settled(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)
        status; /* If this has failed, the lease stays like one that its consumer has forgotten. */
    (void)reply;
}

void withheld_settle(void *raftlog, const struct withheld_lease *lease)
{
    struct raftlog *r = raftlog;
    struct op_settle_entry entry = {.receipt = lease->receipt};
    struct op_request request = {
        .op = OP_SETTLE,
        .settle = {.queue = lease->queue, .entries = &entry, .count = 1}};
    struct op_buffer fields = {0};

    if (lease->reason == WITHHELD_LOST) {
        request.settle.kind = SETTLE_PARK;
        entry.reason =
            slice_text("the message is damaged, and no node has a sound copy");
        node_note(r, RAFTLOG_ERROR,
                  "message %" PRIu64
                  " in queue \"%.*s\" is parked, because no node has a sound "
                  "copy: remove it with 'holdfast job cancel'",
                  lease->id, (int)lease->queue.len, (const char *)lease->queue.data);
    } else {
        request.settle.kind = SETTLE_RELEASE;
        request.settle.undelivered = !lease->is_repeated;
    }
    if (lease->reason == WITHHELD_DAMAGED) {
        entry.delay.set = true;
        entry.delay.value = REPAIR_DELAY_MS;
        /* This cuts the delay to the queue's max_delay, which would reject it otherwise. */
        request.settle.backoff = true;
    }
    if (op_encode_fields(&request, &fields) == HF_OK) {
        const struct command command = {.type = OP_SETTLE,
                                        .body = slice_of(fields.data, fields.len)};

        (void)raftlog_propose(r, &command, on_settled, NULL);
    }
    op_buffer_done(&fields);
}
