/* client_cluster.c: the calls of holdfast.h about the cluster: ping, node status,
 * members, transfer. */
#include "proto/client/client.h"
#include "proto/slice_ops.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Programs that were compiled with release 0.1.0 give arrays of struct hf_node. */
_Static_assert(offsetof(struct hf_node, cluster_id) ==
                   (offsetof(struct hf_node, cluster) + 65 + 7) / 8 * 8,
               "what came later lies where there was nothing");

/* ---- calls that only succeed or fail ---- */

int hf_ping(struct hf_client *c, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_PING);

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->read = true;
    return client_ask_numbers(c, call, NULL, error);
}

/* ---- status ---- */

#define LARGE_STATE_BYTES (16u << 20)

static void convert_member(const struct op_member *from, struct hf_member *to)
{
    to->node = from->node;
    to->role = (int)from->role;
    slice_copy_text(to->peer_address, sizeof to->peer_address, from->peer_address);
    slice_copy_text(to->client_address, sizeof to->client_address, from->client_address);
    to->security = (unsigned char)from->security;
    to->match = from->match;
    to->reachable = from->reachable;
    to->condition = (int)from->condition;
}

static unsigned char refill_percent(const struct op_node_status_reply *from)
{
    double percent;

    if (from->refill_total == 0) {
        return 0;
    }
    percent = 100.0 * (double)from->refill_bytes / (double)from->refill_total;
    return (unsigned char)(percent < 1 ? 1 : percent > 100 ? 100 : percent);
}

static void convert_status(const struct op_node_status_reply *from, struct hf_node *to)
{
    to->node = from->node;
    slice_copy_text(to->cluster, sizeof to->cluster, from->cluster);
    to->level = (unsigned char)from->level;
    to->level_highest = (unsigned char)from->level_highest;
    to->refill_percent = refill_percent(from);
    to->large_state = from->state_bytes > LARGE_STATE_BYTES;
    to->cluster_id = from->cluster_id;
    slice_copy_text(to->version, sizeof to->version, from->version);
    slice_copy_text(to->state, sizeof to->state, from->state);
    to->has_problem = from->problem.len > 0;
    to->term = from->term;
    to->leader_id = from->leader_id;
    slice_copy_text(to->leader, sizeof to->leader, from->leader);
    to->applied = from->applied;
    to->commit = from->commit;
    to->last_index = from->last_index;
    to->first_index = from->first_index;
    to->digest_index = from->digest_index;
    to->digest = from->digest;
    to->cluster_ms = from->cluster_ms;
    to->disk_free = from->disk_free;
    slice_copy_text(to->disk_low, sizeof to->disk_low, from->disk_low);
    to->member_count =
        from->member_count < HF_MEMBERS_MAX ? from->member_count : HF_MEMBERS_MAX;
    for (size_t i = 0; i < to->member_count; i++) {
        convert_member(&from->members[i], &to->members[i]);
    }
}

/* The answer of one node, for hf_node_status, hf_node_refill and hf_node_problem. */
struct node_answer {
    struct hf_node node; /* first, because on_status takes it for the whole */
    struct hf_refill refill;
    struct hf_problem problem;
};

static void on_status(struct client_call *call, const struct hf_error *error,
                      const struct op_reply *reply, struct client_answer *kept)
{
    struct hf_node *node = call->ctx;

    (void)kept; /* not asked for */
    node->error = *error;
    if (reply != NULL) {
        convert_status(&reply->node_status, node);
    }
}

static void on_node_answer(struct client_call *call, const struct hf_error *error,
                           const struct op_reply *reply, struct client_answer *kept)
{
    struct node_answer *answer = call->ctx;

    on_status(call, error, reply, kept);
    if (reply != NULL) {
        answer->refill = (struct hf_refill){
            .bytes = reply->node_status.refill_bytes,
            .total_bytes = reply->node_status.refill_total,
            .bytes_per_second = reply->node_status.refill_rate,
            .remaining_seconds = reply->node_status.refill_seconds,
        };
        slice_copy_text(answer->problem.text, sizeof answer->problem.text,
                        reply->node_status.problem);
    }
}

/* NULL when out of memory. */
static struct client_call *status_call(struct hf_client *c, int index, int digest,
                                       struct hf_node *node)
{
    struct client_call *call = client_call_new(OP_NODE_STATUS);

    if (call == NULL) {
        return NULL;
    }
    memset(node, 0, sizeof *node);
    snprintf(node->address, sizeof node->address, "%s", c->finder.nodes[index].address);
    node->node = c->finder.nodes[index].node;
    node->error.status = HF_E_CLOSED; /* until it has ended */
    call->request.node_status.digest = digest != 0;
    call->node = index;
    call->read = true;
    call->done = on_status;
    call->ctx = node;
    return call;
}

/* Any of `node`, `refill` and `problem` may be NULL. */
static int ask_node(struct hf_client *c, const char *address, int digest,
                    struct hf_node *node, struct hf_refill *refill, struct hf_problem *problem,
                    struct hf_error *error)
{
    int index = finder_add(&c->finder, slice_text(address), false);
    struct node_answer *answer;
    struct client_call *call;
    int rc;

    if (index < 0) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "'%.80s' is not HOST:PORT",
                            address);
    }
    answer = calloc(1, sizeof *answer);
    call = answer != NULL ? status_call(c, index, digest, &answer->node) : NULL;
    if (call == NULL) {
        free(answer);
        return client_out_of_memory(error);
    }
    call->done = on_node_answer;
    rc = client_run(c, call, error);
    if (rc == HF_OK) {
        rc = answer->node.error.status;
        if (error != NULL) {
            *error = answer->node.error;
        }
    }
    if (rc == HF_OK && node != NULL) {
        *node = answer->node;
    }
    if (rc == HF_OK && refill != NULL) {
        *refill = answer->refill;
    }
    if (rc == HF_OK && problem != NULL) {
        *problem = answer->problem;
    }
    free(answer);
    return rc;
}

int hf_node_status(struct hf_client *c, const char *address, int digest,
                   struct hf_node *out, struct hf_error *error)
{
    return ask_node(c, address, digest, out, NULL, NULL, error);
}

int hf_node_refill(struct hf_client *c, const char *address, struct hf_refill *out,
                   struct hf_error *error)
{
    return ask_node(c, address, 0, NULL, out, NULL, error);
}

int hf_node_problem(struct hf_client *c, const char *address, struct hf_problem *out,
                    struct hf_error *error)
{
    return ask_node(c, address, 0, NULL, NULL, out, error);
}

void client_node_status_begin(struct hf_client *c, const char *address, int64_t timeout_ms,
                              struct hf_node *out)
{
    int index = finder_add(&c->finder, slice_text(address), false);
    struct client_call *call = index >= 0 ? status_call(c, index, 0, out) : NULL;

    if (call != NULL) {
        call->deadline_ms = client_now_ms() + timeout_ms;
        client_begin(c, call);
    } else if (index >= 0) {
        (void)client_out_of_memory(&out->error);
    } else {
        (void)client_error(&out->error, HF_E_INVALID_ARGUMENT, "'%.80s' is not HOST:PORT",
                           address);
    }
}

/* Ask those of the finder's nodes that were not asked yet, all at once. Returns how
 * many are asked in all. */
static size_t ask_new(struct hf_client *c, int digest, bool asked[FINDER_NODES_MAX],
                      struct hf_node *nodes, size_t count, size_t capacity)
{
    for (int i = 0; i < (int)FINDER_NODES_MAX && count < capacity; i++) {
        const struct finder_node *n = &c->finder.nodes[i];
        struct client_call *call;

        if (!n->used || n->relay || asked[i]) {
            continue;
        }
        call = status_call(c, i, digest, &nodes[count]);
        if (call == NULL) {
            break;
        }
        asked[i] = true;
        count++;
        if (!n->named && n->dropped_ms != 0 &&
            client_now_ms() - n->dropped_ms < FINDER_HELLO_MS) {
            call->deadline_ms = client_now_ms(); /* do not wait for it again so soon */
        }
        client_begin(c, call);
    }
    return count;
}

/* A node that runs and does not take the login has said who it is, and whether it leads,
 * before it asked for one. */
static void add_refused(const struct hf_client *c, struct hf_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        for (unsigned k = 0; k < FINDER_NODES_MAX; k++) {
            const struct finder_node *n = &c->finder.nodes[k];

            if (nodes[i].error.status != HF_OK && n->used && n->shut &&
                strcmp(n->address, nodes[i].address) == 0) {
                nodes[i].node = n->node;
                nodes[i].leader_id = n->leads ? n->node : 0;
                slice_copy_text(nodes[i].state, sizeof nodes[i].state,
                          slice_text("login refused"));
            }
        }
    }
}

static bool all_ended(const struct hf_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].error.status == HF_E_CLOSED) {
            return false;
        }
    }
    return true;
}

/* One that refuses us runs, and says what is wrong with us. Else who was asked, and why each
 * did not answer, as far as there is room. */
static int nobody_answered(const struct hf_client *c, const struct hf_node *nodes,
                           size_t count, struct hf_error *error)
{
    char reasons[HF_SENTENCE_BYTES - 24] = "";
    size_t len = 0;

    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        const struct finder_node *n = &c->finder.nodes[i];

        if (n->used && n->refusal != HF_OK) {
            return client_error(error, n->refusal, "%s: %s", n->address, n->why);
        }
    }

    for (size_t i = 0; i < count && len + 1 < sizeof reasons; i++) {
        len += (size_t)snprintf(reasons + len, sizeof reasons - len, "%s%s: %s",
                                i > 0 ? ", " : "", nodes[i].address,
                                nodes[i].error.sentence);
    }
    (void)client_error(error, HF_E_NO_LEADER, "no node responded (%s)", reasons);
    if (error != NULL) {
        error->unreachable = 1;
    }
    return HF_E_NO_LEADER;
}

/* A member named under two addresses answers twice: keep the first answer. One that did
 * not answer but whose id did under another address is no news either. */
static size_t without_twins(struct hf_node *nodes, size_t count)
{
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        bool twin = false;

        for (size_t j = 0; j < count && !twin; j++) {
            twin = j != i && nodes[i].node != 0 && nodes[j].node == nodes[i].node &&
                   (nodes[j].error.status == HF_OK ? j < i || nodes[i].error.status != HF_OK
                                                   : j < i && nodes[i].error.status != HF_OK);
        }
        if (!twin && kept != i) {
            nodes[kept] = nodes[i];
        }
        kept += twin ? 0 : 1;
    }
    return kept;
}

/* The member at this address, as the first node that lists one sees it. */
static const struct hf_member *member_at(const struct hf_node *nodes, size_t count,
                                         const char *address)
{
    for (size_t i = 0; i < count; i++) {
        for (size_t m = 0; m < nodes[i].member_count; m++) {
            if (strcmp(nodes[i].members[m].client_address, address) == 0) {
                return &nodes[i].members[m];
            }
        }
    }
    return NULL;
}

static void set_misrouted(struct hf_node *n, const struct hf_member *m)
{
    *n = (struct hf_node){.node = m->node};
    memcpy(n->address, m->client_address, sizeof n->address);
    (void)client_error(&n->error, HF_E_UNAVAILABLE, "from here, this address leads to another node");
    n->error.unreachable = 1;
}

/* Give ids to the nodes that did not answer. A node of another cluster is left out if the member
 * with that address is known to run: then the address means something else on this machine. */
static void identify(struct hf_client *c, struct hf_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct hf_member *m = member_at(nodes, count, nodes[i].address);
        int index = finder_add(&c->finder, slice_text(nodes[i].address), false);

        if (m != NULL && nodes[i].error.status != HF_OK) {
            nodes[i].node = m->node;
        } else if (m != NULL && m->reachable && index >= 0 &&
                   finder_is_foreign(&c->finder, (unsigned)index)) {
            const struct hf_member copy = *m; /* it may be a part of nodes[i] */

            set_misrouted(&nodes[i], &copy);
        }
    }
}

static bool has_node(const struct hf_node *nodes, size_t count, uint64_t id, bool running)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].node == id && (!running || nodes[i].state[0] != '\0')) {
            return true;
        }
    }
    return false;
}

/* Ask a leader that did not answer through a node that follows it, and list the leader's members
 * whose address led to another node. Returns the new count. */
static size_t add_missing(struct hf_client *c, int digest, struct hf_node *nodes, size_t count,
                          size_t capacity)
{
    for (size_t i = 0; i < count && count < capacity; i++) {
        const struct hf_node *n = &nodes[i];
        int relay = n->leader_id != 0 && !has_node(nodes, count, n->leader_id, true)
                        ? finder_add_relay(&c->finder, n->address)
                        : -1;

        count += relay >= 0 && hf_node_status(c, c->finder.nodes[relay].address, digest,
                                              &nodes[count], NULL) == HF_OK;
        for (size_t m = 0; n->leader_id == n->node && m < n->member_count; m++) {
            if (count < capacity && !has_node(nodes, count, n->members[m].node, false)) {
                set_misrouted(&nodes[count++], &n->members[m]);
            }
        }
    }
    return count;
}

int hf_cluster_status(struct hf_client *c, int digest, struct hf_node *nodes,
                      size_t capacity, size_t *count, struct hf_error *error)
{
    bool asked[FINDER_NODES_MAX] = {false};
    size_t known = 0;
    size_t before;

    if (c->in_callback) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "a callback must not block");
    }
    /* Whoever answers names its members, and those that are new to us are asked too. */
    do {
        before = known;
        known = ask_new(c, digest, asked, nodes, known, capacity);
        while (!all_ended(nodes, known)) {
            /* Keep the links: behind a balancer, a new one may lead to another node. */
            for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
                c->finder.nodes[i].needed_ms = client_now_ms();
            }
            if (hf_poll(c, NULL, 0, -1) != HF_OK) {
                return client_error(error, HF_E_INTERNAL,
                                    "waiting for the nodes failed");
            }
        }
        identify(c, nodes, known);
        for (size_t i = before; i < known; i++) {
            for (size_t m = 0;
                 nodes[i].error.status == HF_OK && m < nodes[i].member_count; m++) {
                (void)finder_add(&c->finder,
                                 slice_text(nodes[i].members[m].client_address), false);
            }
        }
    } while (known > before);
    add_refused(c, nodes, known);
    for (size_t i = 0; i < known; i++) {
        if (nodes[i].error.status == HF_OK) {
            *count = without_twins(nodes, add_missing(c, digest, nodes, known, capacity));
            return client_error(error, HF_OK, "%s", "");
        }
    }
    return nobody_answered(c, nodes, known, error);
}
