/* unloadable.c: a member whose state or log is too damaged to be loaded discards its state by itself.
 *
 * Such a node can take no part in Raft. It shows its state to nobody, knocks
 * as a blank node does, and admits no connection. If the leader permits it, the node discards its
 * state (discard.h). Otherwise it ends with the error of the load, and changes nothing: the cause
 * may be a bug that keeps every node from loading its state. */
#include "raftlog/node/node.h"

#include "proto/planted.h"

#include <stdio.h>

/* Long enough for the links to open, and for an election among the others. */
#define ANSWER_MS DISCARD_VALID_MS
/* A node that has stopped together with this one counts as alive for less than this time. */
#define SETTLE_MS (2 * NODE_UNLINKED_MS)

static bool may_rejoin(const struct raftlog *r)
{
    return r->identity.state == IDENTITY_MEMBER && r->config.auto_rejoin &&
           r->config.peer_count >= 2;
}

static void begin_waiting(struct raftlog *r, const char *part, const char *why)
{
    (void)snprintf(r->unloadable.why, sizeof r->unloadable.why, "%s", why);
    r->unloadable.part = part;
    r->unloadable.until_ms = node_mono(r) + ANSWER_MS;
    discard_notice_sleep(r);
    r->config.bootstrap = false;
    node_set_trust(r, NODE_DIVERGED);
}

bool unloadable_open(struct raftlog *r, const char *why)
{
    char path[STATEDIR_PATH_BYTES];
    char ignored[256];
    struct machine_config config;

    if (!may_rejoin(r)) {
        return false;
    }
    /* CURRENT does not name this directory, so the next start removes it. */
    statedir_path(r->config.dir, r->state_number + 1, path);
    config = applier_machine_config(r, path);
    if (machine_open(&config, &r->machine, ignored, sizeof ignored) != HF_OK) {
        return false;
    }
    begin_waiting(r, "state", why);
    return true;
}

bool unloadable_open_without_log(struct raftlog *r, const char *why)
{
    if (!may_rejoin(r)) {
        return false;
    }
    begin_waiting(r, "log", why);
    return true;
}

bool unloadable_waits(const struct raftlog *r)
{
    return r->unloadable.until_ms != 0;
}

void unloadable_hear_leader(struct raftlog *r)
{
    /* The knock that was answered is not older than this process. */
    const struct discard_permission permission = {
        .age_ms = node_mono(r) - (r->unloadable.until_ms - ANSWER_MS)};

    if (permission.age_ms < SETTLE_MS && !PLANTED(unloadable_discards_at_once)) {
        return;
    }
    node_note(r, RAFTLOG_ERROR, "the %s in %s is damaged: it cannot be loaded: %s",
              r->unloadable.part, r->config.dir, r->unloadable.why);
    discard_hear_permission(r, &permission);
}

void unloadable_tick(struct raftlog *r, int64_t now)
{
    char what[64];

    if (now >= r->unloadable.until_ms) {
        (void)snprintf(what, sizeof what, "the %s cannot be loaded",
                       r->unloadable.part);
        node_fatal(
            r, what, r->unloadable.why,
            "if you restart the node while they have one, it does that by itself");
    }
}
