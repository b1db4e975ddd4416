/* bench_groups.c: send, receive and ack 100,000 jobs in a queue with limits for each group, for a
 * count of the state machine's instructions:
 *
 *     valgrind --tool=callgrind --callgrind-out-file=/dev/null --collect-atstart=no \
 *         --toggle-collect=measured_jobs build/bench_groups GROUPS
 *
 * The backlog is 200,000 jobs, spread evenly over the groups. The count includes the timers of
 * `group_rate`, the commits, and the encoding of the requests. */
#include "proto/check.h"
#include "raftlog/level.h"
#include "tests/lib/rig.h"

#include <stdio.h>
#include <stdlib.h>

#define BACKLOG 200000U
#define JOBS    100000U
#define BATCH   10U
/* With 100 groups, each then gets 10 jobs a second, which is half of its rate. */
#define BATCH_MS 10

static void send_batch(struct rig *r, uint32_t first, uint32_t groups)
{
    static const uint8_t body[100];
    struct op_send_entry sends[BATCH] = {0};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = sends, .count = BATCH}};

    for (uint32_t i = 0; i < BATCH; i++) {
        /* The factor scatters the names, so that successive jobs do not share a page. */
        const uint32_t name = ((first + i) % groups) * 2654435761U;

        sends[i].body = slice_of(body, sizeof body);
        sends[i].group = slice_text(arena_print(&r->arena, "customer-%08x", name));
    }
    CHECK(rig_apply(r, &send)->error.status == HF_OK);
    rig_fresh(r);
}

static void finish_batch(struct rig *r)
{
    struct op_settle_entry acks[BATCH] = {0};
    const struct op_request settle = {.op = OP_SETTLE,
                                      .settle = {.queue = slice_text("q"),
                                                 .kind = SETTLE_ACK,
                                                 .entries = acks,
                                                 .count = BATCH}};
    const struct op_receive_reply *got = rig_receive(r, "q", BATCH);

    CHECK(got->count == BATCH);
    for (uint32_t i = 0; i < BATCH; i++) {
        acks[i].receipt = got->messages[i].receipt;
    }
    (void)rig_apply(r, &settle);
}

__attribute__((noinline)) static void measured_jobs(struct rig *r, uint32_t groups)
{
    for (uint32_t i = 0; i < JOBS; i += BATCH) {
        r->now_ms += BATCH_MS;
        (void)rig_fire_due(r);
        finish_batch(r);
        send_batch(r, BACKLOG + i, groups);
    }
}

int main(int argc, char **argv)
{
    const unsigned long groups = argc == 2 ? strtoul(argv[1], NULL, 10) : 0;
    static struct rig r;

    if (groups < 100 || groups > BACKLOG) {
        (void)fprintf(stderr, "usage: bench_groups GROUPS, from 100 to %u\n", BACKLOG);
        return 2;
    }
    rig_open_sized(&r, LEVEL_LOWEST,
                   1U << 30); /* valgrind cannot map the default size. */
    rig_level(&r, LEVEL_HIGHEST);
    r.commit_every = 3000; /* About every ten seconds. */
    CHECK(rig_create_with(&r, "q", "group_rate", 20LL, "max_inflight_per_group", 4LL,
                          NULL) == HF_OK);
    CHECK(rig_set_text(&r, "q", "group_order", "none") == HF_OK);
    CHECK(rig_set_text(&r, "q", "fair", "group") == HF_OK);
    for (uint32_t i = 0; i < BACKLOG; i += BATCH) {
        send_batch(&r, i, (uint32_t)groups);
    }
    measured_jobs(&r, (uint32_t)groups);
    CHECK(rig_stats(&r, "q")->acked_total == JOBS);
    rig_done(&r);
    return 0;
}
