/* entry.c: apply a log entry: decode each command, pass it to its function, and report its
 * outcome. */
#include "proto/check.h"
#include "proto/planted.h"
#include "raftlog/level.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/cancel_attempt.h"
#include "raftlog/machine/prefetch.h"
#include "raftlog/machine/steps.h"

/* A command that cannot be decoded: the leader had checked it, so a later version wrote
 * it. Skipping it would fork the replicas. */
static void stop_at_command(struct machine *m)
{
    store_fail(m->store, HF_E_VERSION_UNSUPPORTED);
}

static void apply_fire_command(struct machine *m, const struct command *c,
                               struct op_reply *reply)
{
    uint32_t capacity = c->body.len / 4 + 1;
    uint32_t *queues = apply_array(m, capacity, sizeof *queues);
    uint32_t count;
    uint32_t limit;

    if (queues == NULL) {
        return; /* the store's status tells */
    }
    if (command_unpack_fire(c->body, &limit, queues, capacity, &count) != HF_OK) {
        stop_at_command(m);
        return;
    }
    reply->count.count = apply_fire(m, limit, queues, count);
}

static void apply_grace_command(struct machine *m, const struct command *c)
{
    int64_t until_ms;

    if (command_unpack_grace(c->body, &until_ms) != HF_OK) {
        stop_at_command(m);
    } else if (until_ms > m->grace_ms) {
        m->grace_ms = until_ms;
    }
}

/* It never falls: two leaders may have asked for the same one. */
static void apply_level_command(struct machine *m, const struct command *c)
{
    uint32_t level;

    if (command_unpack_level(c->body, &level) != HF_OK || level > LEVEL_HIGHEST) {
        stop_at_command(m);
    } else if (level > m->level) {
        cancel_attempt_on_level(m, level);
        m->level = level;
        machine_allow_runs(m);
        age_touch_queues(m);
    }
}

/* A NOOP is only logged. */
int check_noop(struct machine *m, const struct op_noop *op, struct op_error *error)
{
    (void)m;
    (void)op;
    (void)error;
    return HF_OK;
}

void apply_noop(struct machine *m, const struct apply *a)
{
    (void)m;
    (void)a;
}

static bool apply_request(struct machine *m, const struct apply *a)
{
    switch (a->request->op) {
#define X(name, member, ...)                                                           \
    case OP_##name:                                                                    \
        apply_##member(m, a);                                                          \
        return true;
        COMMAND_MAP(X)
#undef X
    default:
        return false;
    }
}

static void apply_command(struct machine *m, const struct command *c,
                          struct op_reply *reply, bool wanted)
{
    struct op_request request;
    struct apply a = {
        .command = c, .request = &request, .reply = reply, .wanted = wanted};
    int rc;

    switch (c->type) {
    case COMMAND_FIRE:
        apply_fire_command(m, c, reply);
        return;
    case COMMAND_GRACE:
        apply_grace_command(m, c);
        return;
    case COMMAND_LEVEL:
        apply_level_command(m, c);
        return;
    default:
        break;
    }
    if (op_name(c->type) == NULL || !op_is_logged((enum op_code)c->type)) {
        stop_at_command(m);
        return;
    }
    reply->op = (enum op_code)c->type;
    rc = op_decode_logged(c->body, reply->op, m->level, &m->arena, &request,
                          &reply->error);
    if (rc == HF_E_MEMORY_LOW) {
        store_fail(m->store, rc);
        return;
    }
    if (rc != HF_OK) {
        stop_at_command(m);
        return;
    }
    request.op = reply->op;
    if (!apply_request(m, &a)) {
        store_fail(m->store, HF_E_VERSION_UNSUPPORTED);
    } else if (reply->error.status == HF_E_MEMORY_LOW) {
        store_fail(m->store, HF_E_MEMORY_LOW); /* the other nodes had some, and go on */
    }
}

static void apply_entry(struct machine *m, struct slice entry,
                        machine_outcome_fn outcome, void *ctx)
{
    struct entry_reader reader;
    struct prefetch prefetch;
    struct op_reply reply;
    uint32_t number = 0;
    int rc = entry_open(entry, &reader);

    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return;
    }
    if (reader.stamp_ms > m->now_ms) {
        m->now_ms = reader.stamp_ms;
    }
    if (PLANTED(clock_in_apply)) {
        m->now_ms += planted_wall_ms() % 2;
    }
    prefetch_begin(&prefetch, &m->queues, &reader);
    while (reader.count > 0) {
        struct command command;

        prefetch_step(&prefetch, &m->queues);
        memset(&reply, 0, sizeof reply);
        rc = entry_next(&reader, &command);
        if (rc != HF_OK) {
            store_fail(m->store, rc);
            return;
        }
        apply_command(m, &command, &reply, outcome != NULL);
        if (store_status(m->store) != HF_OK) {
            return;
        }
        m->chain = machine_mix(m->chain, ((uint64_t)reply.op << 32) ^
                                             (uint64_t)-reply.error.status);
        if (outcome != NULL) {
            reply.stamp.term = m->term;
            reply.stamp.index = m->applied;
            reply.stamp.cluster_ms = m->now_ms;
            outcome(ctx, number, &reply);
        }
        number++;
        arena_reset(&m->arena);
    }
}

int machine_apply(struct machine *m, uint64_t index, uint64_t term, struct slice entry,
                  machine_outcome_fn outcome, void *ctx)
{
    if (store_status(m->store) != HF_OK) {
        return store_status(m->store);
    }
    if (index <= m->applied && !PLANTED(apply_again)) {
        return HF_OK;
    }
    CHECK(index == m->applied + 1 || PLANTED(apply_again));
    m->applied = index;
    m->term = term;
    m->dirty = true;
    m->chain = machine_mix(m->chain, index);
    if (entry.len != 0) {
        apply_entry(m, entry, outcome, ctx);
    }
    while (STEP_HIT(DIRTY_QUEUES, queue_table_dirty(&m->queues) > STEP(DIRTY_QUEUES))) {
        queue_table_flush_some(&m->queues, m->store, STEP(FLUSH_QUEUES));
    }
    if (m->queues.out_of_memory) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    return store_trim(m->store);
}
