/* move.c: see move.h. Several clients may start the move at once: each redrive ends only when
 * nothing is left to move. */
#include "broker/gateway/doors/rocketmq/move.h"

#include "broker/gateway/codec/encode.h"
#include "proto/clock.h"

#include <inttypes.h>

/* Each look takes memory of the call. Beyond this the client is made to ask anew. */
#define LOOKS_BYTES (1u << 20)

struct move {
    struct rocketmq_call *call;
    const struct names *names;
    uint64_t redrive;
    int64_t until_ms;
    move_fn done;
};

/* True: the cluster did not decide, and the call was refused. */
static bool has_failed(const struct move *m, const struct op_error *error)
{
    if (error == NULL || error_is_client(error_kind_of(error->status))) {
        return false;
    }
    call_refuse(&m->call->call, error);
    return true;
}

/* Write the number of the redrive into the label; 0 removes the label. */
static void note(struct move *m, uint64_t redrive, call_done_fn done)
{
    struct rocketmq_call *c = m->call;
    struct pairs labels = {0};

    if (redrive != 0) {
        pairs_text(&labels, MOVE_LABEL,
                   slice_text(arena_print(c->call.arena, "%" PRIu64, redrive)));
    } else {
        pairs_nil(&labels, MOVE_LABEL);
    }
    rocketmq_set_labels(c, m->names->queue, &labels, done, m);
}

static void on_ended(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    const struct move *m = ctx;

    (void)reply;
    if (!has_failed(m, error)) {
        m->done(m->call, false);
    }
}

static void look(struct move *m);

/* The cluster does not tell when a redrive ends, so it is asked again and again. That
 * happens once in the life of a topic, and for seconds at most. */
static void on_seen(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct move *m = ctx;
    const struct call *call = &m->call->call;

    if (has_failed(m, error)) {
        return;
    }
    if (reply == NULL || reply->redrive_list.count == 0 ||
        reply->redrive_list.redrives[0].state != REDRIVE_RUNNING) {
        note(m, 0, on_ended);
    } else if (clock_mono_ms() < m->until_ms && !*call->gone && !*call->stopping &&
               call->arena->used_bytes < LOOKS_BYTES) {
        look(m);
    } else {
        m->done(m->call, true);
    }
}

static void look(struct move *m)
{
    const struct op_request request = {
        .op = OP_REDRIVE_LIST,
        .redrive_list = {.redrive = m->redrive, .queue = m->names->held}};

    call_try(&m->call->call, &request, on_seen, m);
}

static void on_noted(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    (void)reply;
    if (!has_failed(ctx, error)) {
        look(ctx);
    }
}

static void on_started(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct move *m = ctx;

    if (has_failed(m, error)) {
        return;
    }
    if (reply == NULL || reply->redrive_list.count == 0) {
        note(m, 0, on_ended);
        return;
    }
    m->redrive = reply->redrive_list.redrives[0].redrive;
    note(m, m->redrive, on_noted);
}

void rocketmq_move_go_on(struct rocketmq_call *c, const struct names *names,
                         struct slice label, int64_t until_ms, move_fn done)
{
    const struct op_request request = {
        .op = OP_REDRIVE_START,
        .redrive_start = {.queue = names->held, .target = names->queue, .whole = true}};
    struct move *m = call_alloc(&c->call, sizeof *m);

    if (m == NULL) {
        return;
    }
    *m = (struct move){c, names, 0, until_ms, done};
    if (unsigned_read(label, &m->redrive) && m->redrive != 0) {
        look(m);
    } else {
        call_try(&c->call, &request, on_started, m);
    }
}
