/* advice.c: what a node tells the operator about a failure of its state machine. See halt.h.
 *
 * Wrong advice can destroy data here: wiping a node is right after a fault of one machine, and wrong
 * after a bug. So a node names a cause only when the reports of the other nodes show it. */
#include "raftlog/node/node.h"

#include <inttypes.h>
#include <stdio.h>

#define NODE_LIST_BYTES (MEMBERS_MAX * 12U)

void advice_fail_inconsistent(struct raftlog *r, const char *description)
{
    const bool is_alone =
        r->driver == NULL || membership_voters(driver_membership(r->driver)) <= 1;
    const char *remedy = RAFTLOG_AFTER_FAILURE;

    if (!r->halt.file.is_written) {
        remedy =
            "this failure could not be recorded in the data directory: check the disk, "
            "then restart the node, and keep its data directory";
    } else if (is_alone && machine_failure(r->machine)->in_command) {
        remedy =
            "keep the data directory and restart the node: there is no other node to "
            "resync from, so it tries once more, and then halts and says what to do";
    } else if (is_alone) {
        remedy = "there is no other node to resync from: restart the node; if it fails "
                 "again, "
                 "freeze the queue that is named here, or restore the newest backup "
                 "into another, empty directory";
    }
    node_fatal(r, "the state machine has failed", description, remedy);
}

struct witnesses {
    uint32_t voters;
    uint32_t halted;
    uint32_t same;              /* The voters that failed at the place in question. */
    char list[NODE_LIST_BYTES]; /* Their ids, as in "1, 2 and 3". */
};

static void list_nodes(const uint64_t *nodes, uint32_t count,
                       char list[NODE_LIST_BYTES])
{
    size_t len = 0;

    list[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        const char *separator = i + 1 == count ? " and " : ", ";

        len += (size_t)snprintf(list + len, NODE_LIST_BYTES - len, "%s%" PRIu64,
                                i > 0 ? separator : "", nodes[i]);
    }
}

static struct witnesses find_witnesses(const struct raftlog *r, const struct failure *f)
{
    const struct membership *m = driver_membership(r->driver);
    struct witnesses w = {0};
    uint64_t nodes[MEMBERS_MAX];

    for (uint32_t i = 0; i < m->count; i++) {
        const struct failure *theirs = halt_failure_of(r, m->members[i].raft_id);

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        w.voters++;
        if (theirs == NULL) {
            continue;
        }
        w.halted++;
        if (failure_is_same_place(f, theirs)) {
            nodes[w.same++] = identity_node_of(m->members[i].raft_id);
        }
    }
    list_nodes(nodes, w.same, w.list);
    return w;
}

static void advise_refill(const struct raftlog *r, uint64_t overtaker,
                          char text[RAFTLOG_ADVICE_BYTES])
{
    const struct witnesses w = find_witnesses(r, &r->halt.failure);
    const char *repair =
        r->config.auto_rejoin
            ? "This node will resync from the others by itself."
            : "To resync this node, stop it, remove its data directory, start "
              "it, and run 'holdfast cluster add'. Do that for one node at a "
              "time, and only while the cluster has a leader.";

    if (w.same > 1) {
        (void)snprintf(
            text, RAFTLOG_ADVICE_BYTES,
            "Nodes %s failed at the same place, so this is a bug in Holdfast: please "
            "report it. Node %" PRIu64 " got past that place, so nothing needs to be "
            "frozen. Do not wipe node %" PRIu64 ". %s",
            w.list, identity_node_of(overtaker), identity_node_of(overtaker), repair);
    } else {
        (void)snprintf(
            text, RAFTLOG_ADVICE_BYTES,
            "Node %" PRIu64 " got past that place, so the state in %s is probably "
            "damaged: check this machine's disk and memory. %s If other nodes later "
            "fail at the same line, it is a bug in Holdfast.",
            identity_node_of(overtaker), r->config.dir, repair);
    }
}

static void advise_recovery(const struct failure *target, const struct witnesses *w,
                            const char *obstacle, char text[RAFTLOG_ADVICE_BYTES])
{
    const struct skip skip = skip_for_failure(target, false);
    char effect[SKIP_EFFECT_BYTES];
    char verdict[NODE_LIST_BYTES + 200];

    if (w->same > 1) {
        (void)snprintf(
            verdict, sizeof verdict,
            "Nodes %s failed at the same place, so this is a bug in Holdfast, and not "
            "a fault of a machine.",
            w->list);
    } else if (w->voters == 1) {
        (void)snprintf(
            verdict, sizeof verdict,
            "This node failed twice at the same place. The cause is a bug in Holdfast, "
            "or damaged data, which only restoring a backup repairs.");
    } else {
        (void)snprintf(verdict, sizeof verdict,
                       "All nodes have failed, the last one in entry %" PRIu64
                       ", so this is probably a bug in Holdfast.",
                       target->index);
    }
    skip_describe(&skip, effect);
    (void)snprintf(
        text, RAFTLOG_ADVICE_BYTES,
        "%s Do not wipe any node. Run 'holdfast cluster recover', which %s The cluster "
        "does %s%s.",
        verdict, effect,
        obstacle != NULL ? "not do that by itself, because " : "that by itself ",
        obstacle != NULL ? obstacle : "only if all voters halt there and agree");
}

void advice_for_halt(const struct raftlog *r, char text[RAFTLOG_ADVICE_BYTES])
{
    const uint64_t overtaker = halt_overtaker(r);
    const struct failure *target = recover_target(r);
    const struct witnesses w = find_witnesses(r, target);

    if (overtaker != 0 && r->life.trust == NODE_OVERTAKEN) {
        advise_refill(r, overtaker, text);
    } else if (overtaker != 0) {
        (void)snprintf(
            text, RAFTLOG_ADVICE_BYTES,
            "Another node got past that place. This node is reading the log to find "
            "out how. Keep its data directory.");
    } else if (target->in_skip && w.same * 2 > w.voters) {
        (void)snprintf(
            text, RAFTLOG_ADVICE_BYTES,
            "The recovery itself has failed, which is a bug in Holdfast. Do not wipe "
            "any node. Install a release that corrects it, or restore the archive.");
    } else if (recover_may_lose(r, target)) {
        (void)snprintf(
            text, RAFTLOG_ADVICE_BYTES,
            "An earlier process applied that entry, and may have confirmed it. Do not "
            "wipe any node. Start every node that is down. If the nodes were upgraded, "
            "the new version has a bug: stop all of them, and start the previous one.");
    } else if (w.same > 1 || w.halted == w.voters) {
        advise_recovery(target, &w, recover_obstacle(r), text);
    } else {
        (void)snprintf(text, RAFTLOG_ADVICE_BYTES,
                       "It is not known yet whether the cause is this machine or a bug "
                       "in Holdfast, "
                       "because no other node has reached that place. Start all nodes, "
                       "and do not wipe any. "
                       "If most disks are lost for good, see 'holdfastd --rescue'.");
    }
}

void advice_describe(const struct failure *f, struct raftlog_failure *out)
{
    out->entry = f->in_command ? f->index : 0;
    out->command = f->in_command ? f->command + 1 : 0;
    failure_describe(f, out->description);
}

bool raftlog_is_halted(const struct raftlog *r)
{
    return node_is_halted(r) && r->driver != NULL;
}

bool raftlog_failure(const struct raftlog *r, struct raftlog_failure *out)
{
    if (!raftlog_is_halted(r)) {
        return repair_describe(r, out) ||
               avoid_describe(&r->halt.avoid, node_mono(r), out);
    }
    advice_describe(&r->halt.failure, out);
    advice_for_halt(r, out->advice);
    return true;
}
