/* tool_health.c: see tool_health.h. */
#include "proto/op.h" /* Before holdfast.h, which would define the statuses again. */

#include "broker/tool/tool_health.h"

#include "broker/tool/tool_format.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

bool tool_health_refused(const struct hf_node *n)
{
    return n->error.status != HF_OK && strcmp(n->state, "login refused") == 0;
}

static bool answered(const struct hf_node *n)
{
    return n->error.status == HF_OK;
}

bool tool_health_is_halted(const struct hf_node *n)
{
    return answered(n) && strcmp(n->state, "halted") == 0;
}

/* ---- who is a member ---- */

/* Does a know more than b? Who has no leader may belong to a cluster that is gone. */
static bool knows_more(const struct hf_node *a, const struct hf_node *b)
{
    bool led = a->leader_id != 0;

    return led != (b->leader_id != 0) ? led : a->applied > b->applied;
}

static const struct hf_node *best_informed(const struct hf_node *nodes, size_t count)
{
    const struct hf_node *best = NULL;

    for (size_t i = 0; i < count; i++) {
        if (answered(&nodes[i]) && (best == NULL || knows_more(&nodes[i], best))) {
            best = &nodes[i];
        }
    }
    return best;
}

/* A member of another cluster of the same name, left behind by a rescue or a restore. */
static bool is_foreign(const struct hf_node *n, const struct hf_node *best)
{
    return n->cluster_id != 0 && best->cluster_id != 0 &&
           n->cluster_id != best->cluster_id;
}

/* A node that does not answer may be known by its address only. */
static const struct hf_member *member_of(const struct hf_node *best,
                                         const struct hf_node *n)
{
    for (size_t i = 0; best != NULL && i < best->member_count; i++) {
        const struct hf_member *m = &best->members[i];

        if (n->node != 0 ? m->node == n->node
                         : strcmp(m->client_address, n->address) == 0) {
            return m;
        }
    }
    return NULL;
}

const char *tool_health_role(const struct tool_health *h, const struct hf_node *n)
{
    const struct hf_member *m = member_of(h->best, n);

    if (h->best != NULL && is_foreign(n, h->best)) {
        return "foreign";
    }
    return m != NULL ? format_role(m->role) : "none";
}

/* A node that was removed may run on and answer; its state is nobody's. */
static bool is_member(const struct hf_node *best, const struct hf_node *n)
{
    if (best == NULL || best->member_count == 0) {
        return true; /* nobody knows */
    }
    return !is_foreign(n, best) && member_of(best, n) != NULL;
}

static int by_id(const void *a, const void *b)
{
    const struct hf_node *x = a;
    const struct hf_node *y = b;

    return x->node < y->node ? -1 : x->node > y->node;
}

size_t tool_health_sort(struct hf_node *nodes, size_t count)
{
    const struct hf_node *found = best_informed(nodes, count);
    struct hf_node *best = NULL; /* a copy: the nodes move */
    size_t members = 0;

    if (found != NULL) {
        best = malloc(sizeof *best);
        if (best == NULL) {
            return count;
        }
        *best = *found;
    }
    for (size_t i = 0; i < count; i++) {
        const struct hf_member *m = member_of(best, &nodes[i]);

        if (nodes[i].node == 0 && m != NULL) {
            nodes[i].node = m->node;
        }
        if (is_member(best, &nodes[i])) {
            struct hf_node other = nodes[members];

            nodes[members] = nodes[i];
            nodes[i] = other;
            members++;
        }
    }
    qsort(nodes, members, sizeof *nodes, by_id);
    qsort(nodes + members, count - members, sizeof *nodes, by_id);
    free(best);
    return members;
}

/* ---- who leads ---- */

/* The leader is who says so itself, in the highest term. */
static void find_leader(const struct hf_node *nodes, struct tool_health *h)
{
    for (size_t i = 0; i < h->members; i++) {
        const struct hf_node *n = &nodes[i];

        if (answered(n) && n->node != 0 && n->leader_id == n->node &&
            (h->leader == NULL || n->term > h->leader->term)) {
            h->leader = n;
        }
    }
    if (h->leader != NULL) {
        h->leader_id = h->leader->node;
        h->leader_address = h->leader->address;
        h->term = h->leader->term;
        return;
    }
    for (size_t i = 0; i < h->members; i++) {
        const struct hf_node *n = &nodes[i];

        /* Others may name one that has just died. */
        if (tool_health_refused(n) && n->leader_id != 0 && n->leader_id == n->node) {
            h->leader_id = n->node;
            h->leader_address = n->address;
            h->term = h->best != NULL ? h->best->term : 0;
        }
    }
}

/* ---- who works ---- */

static bool is_fit(const char *state)
{
    return strcmp(state, "leader") == 0 || strcmp(state, "follower") == 0 ||
           strcmp(state, "candidate") == 0;
}

static const struct hf_node *find_node(const struct hf_node *nodes, size_t count,
                                       uint64_t node)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].node == node) {
            return &nodes[i];
        }
    }
    return NULL;
}

/* Does a node that answered say that it hears this member? */
static bool is_heard(const struct hf_node *nodes, size_t count, uint64_t node)
{
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; answered(&nodes[i]) && k < nodes[i].member_count; k++) {
            if (nodes[i].members[k].node == node && nodes[i].members[k].reachable) {
                return true;
            }
        }
    }
    return false;
}

static const struct hf_member *named_by(const struct hf_node *n, uint64_t node)
{
    for (size_t i = 0; i < n->member_count; i++) {
        if (n->members[i].node == node) {
            return &n->members[i];
        }
    }
    return NULL;
}

/* The worse of two views: the leader's may be a moment old. */
const struct health_condition *tool_health_condition(const struct tool_health *h,
                                                     uint64_t node)
{
    const struct hf_node *views[] = {find_node(h->nodes, h->members, node), h->best};
    const struct hf_member *listed =
        h->leader != NULL ? named_by(h->leader, node) : NULL;
    /* After a quick restart, the leader may not have missed the node yet. */
    bool unnoticed = listed != NULL && listed->reachable &&
                     listed->role == HF_ROLE_VOTER && views[0] != NULL &&
                     answered(views[0]) && views[0]->leader_id == 0 &&
                     strcmp(views[0]->state, "follower") == 0;
    const struct health_condition *worst =
        health_condition(unnoticed ? CONDITION_CATCHING_UP : CONDITION_OK);

    for (size_t i = 0; i < 2; i++) {
        const struct hf_member *m =
            views[i] != NULL && answered(views[i]) ? named_by(views[i], node) : NULL;

        if (m != NULL &&
            health_condition((unsigned)m->condition)->grade > worst->grade) {
            worst = health_condition((unsigned)m->condition);
        }
    }
    return worst;
}

static bool lags(const struct tool_health *h, const struct hf_member *m)
{
    return tool_health_condition(h, m->node)->grade > HEALTH_SLOW;
}

static bool works(const struct hf_node *nodes, const struct tool_health *h,
                  const struct hf_member *m)
{
    const struct hf_node *n = find_node(nodes, h->members, m->node);

    if ((n != NULL && answered(n) && !is_fit(n->state)) || lags(h, m)) {
        return false;
    }
    if (h->leader != NULL) {
        return m->reachable;
    }
    return (n != NULL && (answered(n) || tool_health_refused(n))) ||
           is_heard(nodes, h->members, m->node);
}

/* ---- what is wrong ---- */

static void say(struct tool_health *h, bool is_wrong, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void say(struct tool_health *h, bool is_wrong, const char *format, ...)
{
    va_list args;

    h->well = h->well && !is_wrong;
    if (h->count < HEALTH_FINDINGS_MAX) {
        va_start(args, format);
        (void)vsnprintf(h->findings[h->count++], HEALTH_FINDING, format, args);
        va_end(args);
    }
}

static size_t count_halted(const struct tool_health *h)
{
    size_t halted = 0;

    for (size_t i = 0; i < h->members; i++) {
        halted += tool_health_is_halted(&h->nodes[i]);
    }
    return halted;
}

/* A node that another has overtaken still stores entries while it waits for its refill. */
static bool serves_with_damaged(const struct tool_health *h)
{
    struct health storing = h->voters;

    for (size_t i = 0; h->leader != NULL && i < h->members; i++) {
        const struct hf_node *n = &h->nodes[i];
        const struct hf_member *m = named_by(h->leader, n->node);

        storing.working += answered(n) && strcmp(n->state, "damaged") == 0 &&
                           m != NULL && m->role == HF_ROLE_VOTER &&
                           n->leader_id == h->leader_id;
    }
    return !health_serves(&h->voters) && health_serves(&storing);
}

static void judge_voters(struct tool_health *h, size_t count)
{
    char sentence[HEALTH_SENTENCE];
    /* Nobody has named another node: it was founded alone, and is meant to be. */
    bool is_alone = h->voters.voters == 1 && h->voters.working == 1 && count == 1;

    if (h->voters.voters == 0) {
        say(h, true,
            "NO SERVICE: the nodes that answered have empty data directories: mount "
            "their disks, or start all nodes of a new cluster");
        return;
    }
    /* The usual sentence would advise a rescue. */
    if (serves_with_damaged(h)) {
        say(h, true,
            "DEGRADED: the cluster serves, but most nodes need a refill, one after the "
            "other: "
            "do not stop or wipe the leader");
        return;
    }
    if (!health_serves(&h->voters) && count_halted(h) > 0) {
        say(h, true,
            "NO SERVICE: %zu of %zu nodes are halted after a failure of the state "
            "machine: "
            "do not wipe any node",
            count_halted(h), h->members);
        return;
    }
    health_sentence(&h->voters, sentence, sizeof sentence);
    if (sentence[0] != '\0' && !is_alone) {
        say(h, true, "%s", sentence);
    }
    if (h->leader_id == 0 && health_serves(&h->voters)) {
        say(h, true,
            "NO SERVICE: the cluster has no leader at the moment: check again in a "
            "second");
    }
}

/* Whether the CLI runs outside the nodes' network, behind one address, and relays serve it. */
static bool is_outside(const struct tool_health *h)
{
    size_t reached = 0;

    for (size_t i = 0; i < h->members; i++) {
        const struct hf_node *n = &h->nodes[i];
        const struct hf_member *m = named_by(h->best, n->node);

        reached +=
            answered(n) && m != NULL && strcmp(m->client_address, n->address) == 0;
    }
    return h->leader != NULL && reached <= 1;
}

static void judge_member(const struct hf_node *nodes, struct tool_health *h,
                         const struct hf_member *m)
{
    const struct hf_node *n = find_node(nodes, h->members, m->node);
    const struct health_condition *condition = tool_health_condition(h, m->node);

    if (condition->grade != HEALTH_OK &&
        (n == NULL || !answered(n) || is_fit(n->state))) {
        say(h, lags(h, m), "node %" PRIu64 " is %s", m->node, condition->text);
        h->doubt |= condition->grade == HEALTH_CATCHING_UP;
        if (lags(h, m)) {
            return;
        }
    }
    if (n != NULL && answered(n) && h->leader != NULL &&
        n->level_highest < h->leader->level) {
        say(h, true,
            "node %" PRIu64 " runs version %s, which does not support level %u of the "
            "cluster: upgrade it, and do not remove its data",
            m->node, n->version, h->leader->level);
    } else if (works(nodes, h, m) && m->role != HF_ROLE_VOTER) {
        say(h, true,
            "node %" PRIu64 " does not vote yet: it will when it has caught up",
            m->node);
    } else if (works(nodes, h, m)) {
        if (n != NULL && !answered(n) && !tool_health_refused(n)) {
            h->doubt = true;
            say(h, !is_outside(h),
                "node %" PRIu64
                " is healthy, but cannot be reached from here at %s: %s",
                m->node, n->address,
                is_outside(h) ? "if it becomes the leader, another node relays to it"
                              : "check its address (option advertise) and the network");
        }
    } else if (h->leader_id == 0) {
        return; /* nobody could do anything for it */
    } else if (n != NULL && answered(n) && strcmp(n->state, "blank") == 0) {
        say(h, true,
            "node %" PRIu64 " has an empty disk: the leader will add and resync it; if "
            "auto-rejoin is off, run 'holdfast cluster add %" PRIu64 "'",
            m->node, m->node);
    } else if (n != NULL && answered(n) && n->refill_percent != 0) {
        say(h, true, "node %" PRIu64 " is receiving a snapshot: %u %% received",
            m->node, (unsigned)n->refill_percent);
    } else if (n != NULL && answered(n) && strcmp(n->state, "joining") == 0) {
        say(h, true, "node %" PRIu64 " is receiving a snapshot", m->node);
    } else if (n != NULL && answered(n) && !is_fit(n->state)) {
        say(h, true, "node %" PRIu64 " is %s: see its log for what to do", m->node,
            n->state);
    } else if (n != NULL && tool_health_refused(n)) {
        say(h, true,
            "node %" PRIu64 " is running, but the leader does not count it as healthy: "
            "see its log for the reason",
            m->node);
    } else if (h->leader != NULL) {
        say(h, true,
            "node %" PRIu64 " does not respond to the leader: start it, or check the "
            "network between the nodes; if it is permanently lost, start a new "
            "machine with node-id %" PRIu64
            " and an empty data directory (use 'holdfast "
            "cluster remove %" PRIu64 "' only to shrink the cluster)",
            m->node, m->node, m->node);
    }
}

/* Does one that works say that it misses the other? One that does not count itself as
 * reachable is no witness. */
static bool misses(const struct hf_node *nodes, const struct tool_health *h,
                   uint64_t node, uint64_t other)
{
    const struct hf_node *n = find_node(nodes, h->members, node);
    const struct hf_member *self = NULL;
    const struct hf_member *m = NULL;

    if (n != NULL && answered(n)) {
        self = named_by(n, node);
        m = named_by(n, other);
    }
    return self != NULL && self->reachable && m != NULL && !m->reachable &&
           m->condition == CONDITION_OK;
}

/* The leader hears both, so nothing is missing now. But they could not elect another one. */
static void judge_pair(const struct hf_node *nodes, struct tool_health *h,
                       const struct hf_member *a, const struct hf_member *b)
{
    if (h->leader != NULL && a->role == HF_ROLE_VOTER && b->role == HF_ROLE_VOTER &&
        works(nodes, h, a) && works(nodes, h, b) &&
        (misses(nodes, h, a->node, b->node) || misses(nodes, h, b->node, a->node))) {
        say(h, true,
            "nodes %" PRIu64 " and %" PRIu64
            " cannot reach each other: service may stop "
            "if the leader fails: check the network between them",
            a->node, b->node);
    }
}

/* Writes "1, 3": the members whose `setting` has this value. Returns how many there are. */
static size_t list_members(const struct hf_node *view, unsigned setting, bool is_on,
                           char out[HEALTH_FINDING])
{
    size_t count = 0;
    size_t len = 0;

    for (size_t i = 0; i < view->member_count && len < HEALTH_FINDING; i++) {
        const struct hf_member *m = &view->members[i];

        if (m->security != 0 && ((m->security & setting) != 0) == is_on) {
            len += (size_t)snprintf(out + len, HEALTH_FINDING - len, "%s%" PRIu64,
                                    count++ > 0 ? ", " : "", m->node);
        }
    }
    return count;
}

/* The nodes tell each other their settings, because the CLI often cannot log in to a node
 * whose settings differ. */
static void judge_security(struct tool_health *h)
{
    static const struct {
        enum health_security bit;
        const char *name;
    } settings[] = {{SECURITY_LOGINS, "auth"},
                    {SECURITY_TLS, "TLS for clients (tls-cert)"},
                    {SECURITY_CLIENT_CERTIFICATES, "tls-client-auth = require"},
                    {SECURITY_OPEN, "remote access without a login (allow-insecure)"}};
    char on[HEALTH_FINDING];
    char off[HEALTH_FINDING];

    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const size_t with = list_members(h->best, settings[i].bit, true, on);
        const size_t without = list_members(h->best, settings[i].bit, false, off);

        if (with > 0 && without > 0) {
            say(h, true,
                "SECURITY SETTINGS DIFFER: %s is on for node%s %s and off for node%s "
                "%s: "
                "give all nodes the same setting",
                settings[i].name, with > 1 ? "s" : "", on, without > 1 ? "s" : "", off);
        }
    }
    for (size_t i = 0; i < h->best->member_count; i++) {
        if ((h->best->members[i].security & SECURITY_BAD_CERTIFICATE) != 0) {
            say(h, true,
                "node %" PRIu64
                " has TLS files that cannot be used: repair them before "
                "it restarts; its log names the fault",
                h->best->members[i].node);
        }
    }
}

/* Nodes that are no members: what is sent to another leader is lost to this cluster. */
static void judge_stranger(struct tool_health *h, const struct hf_node *n)
{
    if (answered(n) && n->leader_id != 0 && is_foreign(n, h->best)) {
        say(h, true,
            "TWO CLUSTERS: node %" PRIu64 " at %s belongs to another cluster with this "
            "name, which has a leader: clients that connect to it use that cluster: "
            "stop it, and empty its data directory if this cluster is the right one",
            n->node, n->address);
    }
}

void tool_health_judge(struct hf_node *nodes, size_t count, struct tool_health *out)
{
    memset(out, 0, sizeof *out);
    out->well = true;
    out->nodes = nodes;
    out->members = tool_health_sort(nodes, count);
    out->best = best_informed(nodes, count);
    out->leader_address = "";
    find_leader(nodes, out);
    if (out->leader != NULL) {
        out->best = out->leader;
    }
    for (size_t i = 0; i < out->members; i++) {
        if (answered(&nodes[i]) && nodes[i].disk_low[0] != '\0') {
            say(out, true, "DISK LOW: %s: drain or purge queues, or free space there",
                nodes[i].disk_low);
        }
    }
    if (out->best == NULL) {
        return; /* the caller says so */
    }
    for (size_t i = 0; i < out->best->member_count; i++) {
        const struct hf_member *m = &out->best->members[i];

        out->voters.voters += m->role == HF_ROLE_VOTER;
        out->voters.working += m->role == HF_ROLE_VOTER && works(nodes, out, m);
        out->voters.lagging += m->role == HF_ROLE_VOTER && lags(out, m);
    }
    out->serves = out->leader_id != 0 &&
                  (health_serves(&out->voters) || serves_with_damaged(out));
    judge_voters(out, count);
    for (size_t i = 0; i < out->best->member_count; i++) {
        judge_member(nodes, out, &out->best->members[i]);
        for (size_t k = 0; k < i; k++) {
            judge_pair(nodes, out, &out->best->members[k], &out->best->members[i]);
        }
    }
    judge_security(out);
    for (size_t i = out->members; i < count; i++) {
        judge_stranger(out, &nodes[i]);
    }
}

void tool_health_add_problems(struct tool_health *h, struct hf_client *client)
{
    for (size_t i = 0; i < h->members; i++) {
        const struct hf_node *n = &h->nodes[i];
        struct hf_problem problem = {"has a problem: see its log"};

        if (!answered(n) || !n->has_problem) {
            continue;
        }
        (void)hf_node_problem(client, n->address, &problem,
                              NULL); /* The text stays if it fails. */
        if (problem.text[0] != '\0') {
            say(h, true, "node %" PRIu64 " %s", n->node, problem.text);
        }
    }
}
