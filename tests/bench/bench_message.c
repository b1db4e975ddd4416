/* bench_message.c: send, receive and ack 10,000 messages in the state machine, for a count of its
 * instructions:
 *
 *     valgrind --tool=callgrind --callgrind-out-file=/dev/null --toggle-collect=machine_apply \
 *         build/bench_message plain|limit|budget|history
 *
 * The queue has no limit, a max_messages, a budget, or a budget and keep_finished. */
#include "proto/check.h"
#include "raftlog/level.h"
#include "tests/lib/rig.h"

#include <stdio.h>
#include <string.h>

#define MESSAGES 10000U
#define BATCH    10U

static void run_batch(struct rig *r)
{
    static const uint8_t body[100];
    struct op_send_entry sends[BATCH] = {0};
    struct op_settle_entry acks[BATCH] = {0};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = sends, .count = BATCH}};
    const struct op_request settle = {.op = OP_SETTLE,
                                      .settle = {.queue = slice_text("q"),
                                                 .kind = SETTLE_ACK,
                                                 .entries = acks,
                                                 .count = BATCH}};
    const struct op_receive_reply *got;

    for (uint32_t i = 0; i < BATCH; i++) {
        sends[i].body = slice_of(body, sizeof body);
    }
    (void)rig_apply(r, &send);
    got = rig_receive(r, "q", BATCH);
    CHECK(got->count == BATCH);
    for (uint32_t i = 0; i < BATCH; i++) {
        acks[i].receipt = got->messages[i].receipt;
    }
    (void)rig_apply(r, &settle);
    rig_fresh(r);
}

int main(int argc, char **argv)
{
    const char *kind = argc == 2 ? argv[1] : "";
    const bool has_limit = strcmp(kind, "limit") == 0;
    const bool has_history = strcmp(kind, "history") == 0;
    const bool has_budget = has_history || strcmp(kind, "budget") == 0;
    const struct op_request policy = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text("*"),
                       .attributes = slice_text("\x80"),
                       .max_total_bytes = has_budget ? 1U << 30 : 0}};
    static struct rig r;

    if (!has_limit && !has_budget && strcmp(kind, "plain") != 0) {
        (void)fputs("usage: bench_message plain|limit|budget|history\n", stderr);
        return 2;
    }
    rig_open_sized(&r, LEVEL_LOWEST,
                   256U << 20); /* valgrind cannot map the default size. */
    rig_level(&r, LEVEL_HIGHEST);
    CHECK(rig_apply(&r, &policy)->error.status == HF_OK);
    CHECK(rig_create_with(&r, "q", "max_messages", has_limit ? 1000LL : 0LL,
                          "keep_finished", has_history ? 3600000LL : 0LL,
                          NULL) == HF_OK);
    for (uint32_t i = 0; i < MESSAGES / BATCH; i++) {
        run_batch(&r);
    }
    CHECK(rig_stats(&r, "q")->acked_total == MESSAGES);
    rig_done(&r);
    return 0;
}
