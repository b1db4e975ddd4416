/* level.c: who raises the level of the cluster (level.h), and when.
 *
 * Each node says in its reports which levels its program knows. The leader raises the
 * level to the highest one that every member knows, also those that do not vote: at once
 * when an operator asks for it; by itself when all of them have answered and known it for
 * NODE_LEVEL_MS, or when the cluster is new, because then there is nothing to go back to.
 *
 * No level below LEVEL_SERVED is served. A leader whose state is that old raises it before it
 * serves, and waits for no member: the handshake admits only programs that know that level. */
#include "raftlog/node/node.h"

#include "proto/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The highest level that every member knows, and the member that limits it. */
struct known_level {
    uint32_t highest;
    /* The member that knows the fewest levels, or 0 if this node's own program is the limit. */
    uint64_t node;
    bool silent; /* That member has not reported which levels it knows. */
    bool all_alive;
};

static struct known_level level_known(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    struct known_level known = {.highest = LEVEL_HIGHEST, .all_alive = true};

    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t id = m->members[i].raft_id;
        const struct peer_report *p = report_of(r, id);
        uint32_t highest = p == NULL ? 0 : p->level_highest;

        if (id == r->raft_id) {
            continue;
        }
        known.all_alive = known.all_alive && node_alive(r, id);
        if (highest < known.highest) {
            known.highest = highest;
            known.node = identity_node_of(id);
            known.silent = highest == 0;
        }
    }
    return known;
}

struct raise {
    struct raftlog *log;
    /* NULL if the leader raises the level by itself, without an operator's request. */
    raftlog_member_fn done;
    void *ctx;
    uint32_t level;
};

static void raise_on_done(void *ctx, int status, const struct op_reply *reply)
{
    struct raise raise = *(struct raise *)ctx;

    (void)reply;
    free(ctx);
    raise.log->level_raising = false;
    if (status == HF_OK) {
        node_note(raise.log, RAFTLOG_INFO,
                  "the cluster is at level %" PRIu32 " now: versions that do not "
                  "support it can no longer join",
                  raise.level);
    }
    if (raise.done != NULL) {
        raise.done(raise.ctx, status, "");
    }
}

static int level_raise(struct raftlog *r, uint32_t level, raftlog_member_fn done,
                       void *ctx)
{
    struct raise *raise = malloc(sizeof *raise);
    struct command command = {.type = COMMAND_LEVEL};
    uint8_t body[4];
    int rc;

    if (raise == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *raise = (struct raise){.log = r, .done = done, .ctx = ctx, .level = level};
    command_pack_level(level, body);
    command.body = slice_of(body, sizeof body);
    rc = raftlog_propose(r, &command, raise_on_done, raise);
    if (rc != HF_OK) {
        free(raise);
        return rc;
    }
    r->level_raising = true;
    return HF_OK;
}

void raftlog_raise_level(struct raftlog *r, raftlog_member_fn done, void *ctx)
{
    struct known_level known;
    char why[256];
    int rc;

    if (!raftlog_serving(r)) {
        done(ctx,
             r->leader_id != 0 && r->leader_id != r->raft_id ? HF_E_NOT_LEADER
                                                             : HF_E_NO_LEADER,
             "this node is not the leader");
        return;
    }
    known = level_known(r);
    if (machine_level(r->machine) >= LEVEL_HIGHEST) {
        done(ctx, HF_OK, "");
        return;
    }
    if (known.highest <= machine_level(r->machine)) {
        (void)snprintf(
            why, sizeof why,
            known.silent
                ? "node %" PRIu64 " has not reported which levels it supports: start "
                  "it, or remove it"
                : "node %" PRIu64 " runs a version that supports no higher level: "
                  "upgrade it first",
            known.node);
        done(ctx, HF_E_CONFLICT, why);
        return;
    }
    rc = level_raise(r, known.highest, done, ctx);
    if (rc != HF_OK) {
        done(ctx, rc, "");
    }
}

void level_tick(struct raftlog *r, int64_t now)
{
    struct known_level known;

    if (!r->serving || r->level_raising || machine_level(r->machine) >= LEVEL_HIGHEST) {
        r->level_since_ms = 0;
        return;
    }
    known = level_known(r);
    if (known.highest <= machine_level(r->machine) || !known.all_alive) {
        r->level_since_ms = 0;
        return;
    }
    if (r->level_since_ms == 0) {
        r->level_since_ms = now;
    }
    if (machine_is_new(r->machine) || now - r->level_since_ms >= NODE_LEVEL_MS) {
        /* If this fails, the next tick tries again. */
        (void)level_raise(r, known.highest, NULL, NULL);
    }
}

/* The first queue would keep a new cluster from the highest level for NODE_LEVEL_MS. */
static bool awaits_first_raise(struct raftlog *r, int64_t now)
{
    if (!machine_is_new(r->machine) || machine_level(r->machine) >= LEVEL_HIGHEST) {
        return false;
    }
    level_tick(r, now);
    return r->level_raising ||
           (level_known(r).silent && now - r->opening_ms < NODE_LEVEL_WAIT_MS);
}

bool level_comes_first(struct raftlog *r, int64_t now)
{
    if (awaits_first_raise(r, now)) {
        return true;
    }
    if (machine_level(r->machine) >= LEVEL_SERVED) {
        return false;
    }
    if (!r->level_raising) {
        /* If this fails, the next turn of the loop tries again. */
        (void)level_raise(r, LEVEL_SERVED, NULL, NULL);
    }
    return true;
}
