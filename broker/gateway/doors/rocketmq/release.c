/* release.c: see release.h.
 *
 * A release first asks that the deliveries are not counted. The cluster refuses that after
 * a receive was repeated, as it is at a new leader; then a plain release follows. But a client
 * that left may have the messages by its own repeat. In that case, and when the cluster does
 * not answer, the session is abandoned, and the leases run out. */
#include "broker/gateway/doors/rocketmq/release.h"

#include "broker/gateway/doors/rocketmq/session.h"

#include <stdlib.h>

#define ARENA_BYTES (1u << 20)

struct release {
    struct arena arena;
    struct hf_client *cluster;
    struct slice session;
    bool insists; /* also after a repeated receive */
    struct op_request request;
    struct op_settle_entry entries[];
};

static void ask(struct release *r);

static void release_free(struct release *r)
{
    arena_done(&r->arena);
    free(r);
}

static void on_released(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct release *r = ctx;
    bool leased = false;

    for (uint32_t i = 0; reply != NULL && i < reply->settle.count; i++) {
        leased = leased || reply->settle.results[i].error.state == MESSAGE_LEASED;
    }
    if (leased && r->insists && r->request.settle.untouched) {
        r->request.settle.untouched = false;
        ask(r);
        return;
    }
    if (error != NULL || leased) {
        rocketmq_session_abandon(r->session);
    }
    release_free(r);
}

static void ask(struct release *r)
{
    static const bool no = false;
    const struct asker asker = {.arena = &r->arena, .gone = &no, .stopping = &no};

    forward_for(&asker, r->cluster, &r->request, on_released, r);
}

static bool keep(struct release *r, struct slice s, struct slice *out)
{
    *out = slice_of(arena_copy(&r->arena, s.data, s.len), s.len);
    return out->data != NULL;
}

/* Messages of one queue. */
struct run {
    const struct op_message *messages;
    const enum fate *fates;
    uint32_t count;
};

/* Settle those with this fate. False: out of memory. */
static bool release_run(struct rocketmq_call *c, struct run run, enum fate fate,
                        struct slice session)
{
    struct release *r = calloc(1, sizeof *r + run.count * sizeof *r->entries);
    struct op_settle *op;
    bool kept;

    if (r == NULL) {
        return false;
    }
    arena_init(&r->arena, ARENA_BYTES);
    r->cluster = c->cluster;
    r->insists = !c->grpc->gone;
    r->request.op = OP_SETTLE;
    op = &r->request.settle;
    *op =
        (struct op_settle){.kind = fate == FATE_RELEASED ? SETTLE_RELEASE : SETTLE_ACK,
                           .entries = r->entries,
                           .untouched = fate == FATE_RELEASED};
    kept = keep(r, session, &r->session) && keep(r, run.messages[0].queue, &op->queue);
    for (uint32_t i = 0; i < run.count && kept; i++) {
        if (run.fates[i] == fate) {
            kept = keep(r, run.messages[i].receipt, &r->entries[op->count++].receipt);
        }
    }
    if (kept && op->count > 0) {
        ask(r);
    } else {
        release_free(r);
    }
    return kept;
}

/* The first group of a topic receives from two queues, and a release names one. */
void rocketmq_release_unsent(struct rocketmq_call *c,
                             const struct op_receive_reply *received,
                             const enum fate *fates, struct slice session)
{
    const struct op_message *m = received->messages;

    for (uint32_t first = 0, end = 1; end <= received->count; end++) {
        if (end == received->count || !slice_equal(m[first].queue, m[end].queue)) {
            const struct run run = {m + first, fates + first, end - first};

            /* Acks first: a release takes the later messages of its group with it. */
            if (!release_run(c, run, FATE_PASSED_OVER, session) ||
                !release_run(c, run, FATE_RELEASED, session)) {
                rocketmq_session_abandon(session);
            }
            first = end;
        }
    }
}
