/* tool_cluster.c: cluster status, digest, add, promote, remove, transfer, upgrade. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/base/units.h"
#include "broker/tool/tool_frozen.h"
#include "broker/tool/tool_health.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define PAUSE_MS 50
/* How long status looks for an index at which all can be compared. */
#define LOOKS_MS 500
/* And how long until the leader misses a node that has died: a little more than it takes. */
#define DOUBT_MS 1000

/* A node that has not answered counts as knowing level 1. */
static unsigned level_known_to(const struct hf_node *n)
{
    return n->level_highest != 0 ? n->level_highest : 1;
}

/* All 0 unless the node is being refilled, and answers once more. */
static struct hf_refill ask_refill(struct tool *t, const struct hf_node *n)
{
    struct hf_refill refill = {0};

    if (n->error.status == HF_OK && n->refill_percent != 0) {
        (void)hf_node_refill(tool_client(t), n->address, &refill, NULL);
    }
    return refill;
}

static void print_refill(const struct hf_refill *refill)
{
    char bytes[FORMAT_SPAN];
    char total[FORMAT_SPAN];
    char rate[FORMAT_SPAN];
    char left[FORMAT_SPAN];

    format_bytes(refill->bytes, bytes);
    format_bytes(refill->total_bytes, total);
    printf("     refill %s of about %s", bytes, total);
    if (refill->bytes_per_second != 0 && refill->remaining_seconds <= INT64_MAX / 1000) {
        format_bytes(refill->bytes_per_second, rate);
        format_span((int64_t)refill->remaining_seconds * 1000, left);
        printf(" at %s/s, about %s left", rate, left);
    }
    printf("\n");
}

/* It is empty unless the node has a failure to report, and answers once more. */
static struct hf_failure ask_failure(struct tool *t, const struct hf_node *n)
{
    struct hf_failure failure = {0};

    if (n->error.status == HF_OK) {
        (void)hf_node_failure(tool_client(t), n->address, &failure, NULL);
    }
    return failure;
}

/* Nodes that failed at the same place give the same advice, which is printed once. */
static void print_advice(const struct hf_failure *failures, const struct hf_node *nodes,
                         size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;

        while (strcmp(failures[first].advice, failures[i].advice) != 0) {
            first++;
        }
        if (first == i && failures[i].advice[0] != '\0') {
            format_print(stdout, "node %" PRIu64 " advises: %s\n", nodes[i].node,
                         failures[i].advice);
        }
    }
}

static void print_node(struct tool *t, const struct hf_node *n, const struct tool_health *h,
                       const struct hf_failure *failure)
{
    const struct health_condition *condition = tool_health_condition(h, n->node);
    const char *role = tool_health_role(h, n);
    struct hf_refill refill = ask_refill(t, n);
    char digest[17];
    char cluster[17];
    char room[FORMAT_SPAN];

    format_bytes(n->disk_free, room);
    snprintf(digest, sizeof digest, "%016" PRIx64, n->digest);
    snprintf(cluster, sizeof cluster, "%016" PRIx64, n->cluster_id);
    if (t->json && n->error.status == HF_OK) {
        tool_print(json_pack(
            "{s:I, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:s, s:s, s:s, s:I, s:s, "
            "s:i, s:i, s:I, s:I, s:I, s:I, s:s, s:s, s:s*, s:s*}",
            "id",
            (json_int_t)n->node, "address", n->address, "role", role, "state", n->state,
            "term", (json_int_t)n->term, "applied", (json_int_t)n->applied, "commit",
            (json_int_t)n->commit, "last_index", (json_int_t)n->last_index,
            "first_index", (json_int_t)n->first_index, "digest_index",
            (json_int_t)n->digest_index, "digest", digest, "version", n->version, "cluster_id",
            cluster, "disk_free_bytes", (json_int_t)n->disk_free, "disk_low",
            n->disk_low, "level_highest", (int)level_known_to(n), "refill_percent",
            (int)n->refill_percent, "refill_bytes", (json_int_t)refill.bytes,
            "refill_total_bytes", (json_int_t)refill.total_bytes, "refill_bytes_per_second",
            (json_int_t)refill.bytes_per_second, "refill_remaining_seconds",
            (json_int_t)refill.remaining_seconds, "condition", condition->state, "cause",
            condition->cause, "failure",
            failure->description[0] != '\0' ? failure->description : NULL, "advice",
            failure->advice[0] != '\0' ? failure->advice : NULL));
    } else if (t->json) {
        tool_print(json_pack("{s:I, s:s, s:s, s:s, s:s}", "id", (json_int_t)n->node,
                             "address", n->address, "role", role, "state",
                             tool_health_refused(n) ? n->state : "unreachable", "error",
                             n->error.sentence));
    } else if (n->error.status == HF_OK) {
        format_print(stdout, "%-4" PRIu64 " %-21s %-8s %-10s applied %" PRIu64 "  commit %" PRIu64
               "  last %" PRIu64 "  digest %s at %" PRIu64 "  disk free %s%s  version %s\n",
               n->node, n->address, role, n->state, n->applied, n->commit,
               n->last_index, digest, n->digest_index, room,
               n->disk_low[0] != '\0' ? " LOW" : "", n->version);
        if (refill.total_bytes != 0) {
            print_refill(&refill);
        }
        if (failure->description[0] != '\0') {
            format_print(stdout, "     %s\n", failure->description);
        }
    } else {
        format_print(stdout, "%-4" PRIu64 " %-21s %-8s %s: %s\n", n->node, n->address, role,
               tool_health_refused(n) ? "runs, refuses this login" : "unreachable",
               n->error.sentence);
    }
}

/* A digest reads the whole state, so a status computes one only if that is small. */
static bool has_large_state(const struct hf_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].large_state) {
            return true;
        }
    }
    return false;
}

enum agreement { AGREE, DIFFER, NOT_COMPARABLE };

/* Digests prove something only at the same index. Of those that answered, unless
 * `strict`: then who does not answer does not agree. */
static enum agreement compare(const struct hf_node *nodes, size_t count, bool strict)
{
    enum agreement result = AGREE;
    size_t answered = 0;

    for (size_t i = 0; i < count; i++) {
        if (nodes[i].error.status != HF_OK || nodes[i].digest_index == 0) {
            if (strict || nodes[i].error.status == HF_OK) {
                result = result == AGREE ? NOT_COMPARABLE : result;
            }
            continue;
        }
        answered++;
        for (size_t j = 0; j < i; j++) {
            if (nodes[j].error.status != HF_OK || nodes[j].digest_index == 0) {
                continue;
            }
            if (nodes[i].digest_index != nodes[j].digest_index) {
                result = result == AGREE ? NOT_COMPARABLE : result;
            } else if (nodes[i].digest != nodes[j].digest) {
                result = DIFFER;
            }
        }
    }
    return answered > 0 ? result : NOT_COMPARABLE;
}

static bool is_well(const struct tool_health *h, enum agreement agreement)
{
    return h->serves && h->well && agreement != DIFFER;
}

/* The level, as the leader has it; and in the middle of an upgrade what comes next. */
static void print_level(const struct hf_node *best, const struct hf_node *nodes,
                        size_t count)
{
    unsigned level = best->level;
    unsigned common = UINT8_MAX; /* the highest level that every node knows */
    const struct hf_node *behind = NULL; /* who keeps the level from being raised */
    unsigned highest = 1;

    for (size_t i = 0; i < count; i++) {
        highest = level_known_to(&nodes[i]) > highest ? level_known_to(&nodes[i])
                                                      : highest;
        common = level_known_to(&nodes[i]) < common ? level_known_to(&nodes[i]) : common;
        if (nodes[i].error.status != HF_OK || level_known_to(&nodes[i]) <= level) {
            behind = behind != NULL ? behind : &nodes[i];
        }
    }
    if (highest <= level) {
        printf("level %u of the cluster\n", level);
    } else if (behind == NULL) {
        printf("level %u of the cluster: every node supports level %u, which takes "
               "effect ten minutes after the last upgrade or when you run 'holdfast "
               "cluster upgrade'; until then you can go back to the previous "
               "version\n",
               level, common);
    } else if (tool_health_refused(behind)) {
        printf("level %u of the cluster: node %" PRIu64 " rejects this login, so it is "
               "unknown whether it supports level %u\n",
               level, behind->node, highest);
    } else if (behind->error.status != HF_OK) {
        printf("level %u of the cluster: node %" PRIu64 " does not respond: start it, "
               "so that level %u can be used\n",
               level, behind->node, highest);
    } else {
        printf("level %u of the cluster: node %" PRIu64 " runs version %s: upgrade it, so "
               "that level %u can be used\n",
               level, behind->node, behind->version, highest);
    }
}

static json_t *json_findings(const struct tool_health *h)
{
    json_t *findings = json_array();

    for (size_t i = 0; i < h->count; i++) {
        json_array_append_new(findings, json_string(h->findings[i]));
    }
    return findings;
}

static void print_summary(const struct tool *t, const struct tool_health *h,
                          enum agreement agreement, size_t answered, bool earlier)
{
    static const char *const words[] = {"same digest", "DIFFERENT DIGESTS",
                                        "digests not comparable now"};
    static const char *const json_words[] = {"same", "different", "not comparable"};
    const struct hf_node *leader = h->leader != NULL ? h->leader : h->best;

    if (t->json) {
        tool_print(json_pack("{s:I, s:s, s:I, s:I, s:I, s:s, s:b, s:b, s:I, s:i, s:o}", "leader",
                             (json_int_t)h->leader_id, "leader_address", h->leader_address,
                             "term", (json_int_t)h->term, "nodes", (json_int_t)h->members,
                             "answered", (json_int_t)answered, "digests",
                             json_words[agreement], "compared_now", !earlier, "well", is_well(h, agreement),
                             "may_fail", (json_int_t)health_may_fail(&h->voters), "level",
                             h->leader_id == 0 ? 0 : leader->level,
                             "findings", json_findings(h)));
        return;
    }
    if (h->leader_id != 0) {
        printf("leader %" PRIu64 " (%s), term %" PRIu64, h->leader_id, h->leader_address,
               h->term);
    } else {
        printf("no leader");
    }
    printf(", %zu of %zu nodes answered, %s\n", answered, h->members,
           !earlier || agreement == DIFFER ? words[agreement]
           : agreement == AGREE            ? "same digest at the last comparison"
                                           : "digests not compared ('holdfast cluster digest' does it)");
    for (size_t i = 0; i < h->count; i++) {
        format_print(stdout, "%s\n", h->findings[i]);
    }
    if (h->leader_id != 0) {
        print_level(leader, h->nodes, h->members);
    }
}

/* Replace what the nodes said by what they say now, with a fresh digest if `strict` or the
 * state is small. A node whose response is late keeps its earlier one: it may be busy hashing. */
static void ask_again(struct tool *t, struct hf_client *client, struct hf_node *nodes,
                      size_t count, bool strict)
{
    bool digest = strict || !has_large_state(nodes, count);
    struct hf_node *fresh = calloc(HF_MEMBERS_MAX, sizeof *fresh);
    struct hf_error ignored; /* the nodes' last digests stay */
    size_t found = 0;

    if (fresh == NULL) {
        return;
    }
    hf_client_set_timeout(client, t->timeout_ms / 2 > 0 ? t->timeout_ms / 2 : 1);
    if (hf_cluster_status(client, digest, fresh, HF_MEMBERS_MAX, &found, &ignored) ==
        HF_OK) {
        for (size_t i = 0; i < count; i++) {
            for (size_t j = 0; j < found; j++) {
                if (fresh[j].node == nodes[i].node && fresh[j].error.status == HF_OK) {
                    nodes[i] = fresh[j];
                }
            }
        }
    }
    hf_client_set_timeout(client, t->timeout_ms);
    free(fresh);
}

/* What is compared and counted are the members: those first `count`. */
static bool all_answered(const struct hf_node *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].error.status != HF_OK) {
            return false;
        }
    }
    return true;
}

/* Nodes are asked at slightly different moments: while commands come in, they hash
 * states of different indexes. A few more looks usually find them at one. */
static void look_again(struct tool *t, struct hf_client *client, struct hf_node *nodes,
                       size_t count, bool strict)
{
    int64_t end_ms = clock_mono_ms() + (strict ? t->timeout_ms : LOOKS_MS);

    while ((strict || !has_large_state(nodes, count)) &&
           all_answered(nodes, tool_health_sort(nodes, count)) &&
           compare(nodes, tool_health_sort(nodes, count), strict) == NOT_COMPARABLE &&
           clock_mono_ms() < end_ms) {
        (void)poll(NULL, 0, PAUSE_MS); /* a pause; cut short by a signal is fine */
        ask_again(t, client, nodes, count, strict);
    }
}

/* Does a node that does not answer work for the leader, or was it not missed yet? */
static void settle_doubt(struct tool *t, struct hf_client *client, struct hf_node *nodes,
                         size_t count, bool strict)
{
    int64_t end_ms = clock_mono_ms() + DOUBT_MS;
    struct tool_health health;

    for (;;) {
        tool_health_judge(nodes, count, &health);
        if (!health.doubt || clock_mono_ms() >= end_ms) {
            return;
        }
        (void)poll(NULL, 0, PAUSE_MS); /* a pause; cut short by a signal is fine */
        ask_again(t, client, nodes, count, strict);
    }
}

static int show_nodes(struct tool *t, struct hf_node *nodes, size_t count, bool strict)
{
    struct hf_failure failures[HF_MEMBERS_MAX];
    struct tool_health health;
    enum agreement agreement;
    bool earlier = !strict && has_large_state(nodes, count);
    size_t answered = 0;

    tool_health_judge(nodes, count, &health);
    tool_health_add_problems(&health, tool_client(t));
    agreement = compare(nodes, health.members, strict);
    for (size_t i = 0; i < health.members; i++) {
        answered += nodes[i].error.status == HF_OK;
    }
    /* Scripts read the first line. */
    if (t->json) {
        print_summary(t, &health, agreement, answered, earlier);
    }
    for (size_t i = 0; i < count; i++) {
        failures[i] = ask_failure(t, &nodes[i]);
        print_node(t, &nodes[i], &health, &failures[i]);
    }
    if (!t->json) {
        print_summary(t, &health, agreement, answered, earlier);
        print_advice(failures, nodes, count);
    }
    if (!t->json && health.serves && health.leader != NULL) {
        tool_mention_frozen(t);
    }
    for (size_t i = 0; i < count && agreement == DIFFER; i++) {
        if (failures[i].description[0] != '\0') {
            return tool_failed(t, failures[i].description, "follow that node's advice");
        }
    }
    if (agreement == DIFFER) {
        return tool_failed(t, "nodes at the same log index have different states",
                           "keep their data directories and report this as a bug");
    }
    if (strict && agreement == NOT_COMPARABLE) {
        return tool_failed(t, "not all nodes responded at the same log index",
                           "try again when all nodes are running and the cluster is "
                           "idle");
    }
    if (!health.serves) {
        return TOOL_UNREACHABLE;
    }
    return tool_flag(t, "check") != NULL && !is_well(&health, agreement)
               ? TOOL_REFUSED
               : TOOL_DONE;
}

/* `strict`: not being able to compare is a failure (digest), not only news (status). */
static int show_cluster(struct tool *t, bool strict)
{
    struct hf_client *client = tool_client(t);
    struct hf_node *nodes;
    struct hf_error error;
    size_t count = 0;
    int rc;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    if (nodes == NULL) {
        return tool_failed(t, "out of memory", "free some memory and try again");
    }
    if (hf_cluster_status(client, strict, nodes, HF_MEMBERS_MAX, &count, &error) !=
        HF_OK) {
        rc = tool_refused(t, NULL, &error);
        goto done;
    }
    if (!strict) {
        ask_again(t, client, nodes, count, false);
    }
    look_again(t, client, nodes, count, strict);
    settle_doubt(t, client, nodes, count, strict);
    rc = show_nodes(t, nodes, count, strict);
done:
    free(nodes);
    return rc;
}

int tool_cluster_status(struct tool *t)
{
    return show_cluster(t, false);
}

int tool_cluster_digest(struct tool *t)
{
    return show_cluster(t, true);
}

static int change(struct tool *t,
                  int (*call)(struct hf_client *, uint64_t, struct hf_error *),
                  const char *word)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int64_t node = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (t->word_count > 0 && !unit_read_number(t->words[0], 1, 65535, &node)) {
        return tool_usage(t, "'%s' is not a node ID", t->words[0]);
    }
    if (call(client, (uint64_t)node, &error) != HF_OK) {
        return tool_refused(t, t->word_count > 0 ? t->words[0] : NULL, &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:I, s:s}", "id", (json_int_t)node, "done", word));
    } else if (node != 0) {
        printf("node %" PRId64 " %s\n", node, word);
    } else {
        printf("%s\n", word);
    }
    return TOOL_DONE;
}

int tool_cluster_add(struct tool *t)
{
    return change(t, hf_member_add, "added");
}

int tool_cluster_promote(struct tool *t)
{
    return change(t, hf_member_promote, "promoted");
}

int tool_cluster_remove(struct tool *t)
{
    return change(t, hf_member_remove, "removed");
}

/* The one that leads now; 0: none is known. */
static uint64_t who_leads(struct hf_client *client)
{
    struct hf_node *nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    struct hf_error ignored;
    uint64_t leader = 0;
    uint64_t term = 0;
    size_t count = 0;

    if (nodes != NULL && hf_ping(client, &ignored) == HF_OK &&
        hf_cluster_status(client, 0, nodes, HF_MEMBERS_MAX, &count, &ignored) == HF_OK) {
        for (size_t i = 0; i < count; i++) {
            if (nodes[i].error.status == HF_OK && nodes[i].leader_id == nodes[i].node &&
                nodes[i].term >= term) {
                leader = nodes[i].node;
                term = nodes[i].term;
            }
        }
    }
    free(nodes);
    return leader;
}

/* Only the leader gets this request. 0: it has failed, and `error` says why. */
static uint64_t leader_id(struct hf_client *client, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_NODE_STATUS);
    struct op_reply reply;

    if (call == NULL) {
        (void)client_out_of_memory(error);
        return 0;
    }
    return client_ask_numbers(client, call, &reply, error) == HF_OK ? reply.node_status.node : 0;
}

/* The client may find the new leader before the old one has responded, and then drops that
 * connection. It repeats a transfer to a named node. Any other would move the leadership twice, so
 * its outcome is read from who leads afterwards. */
static bool transfer(struct hf_client *client, uint64_t node, struct hf_error *error)
{
    struct hf_error ignored;
    uint64_t before;
    uint64_t after;

    if (node != 0) {
        return hf_transfer(client, node, error) == HF_OK;
    }
    before = leader_id(client, error);
    if (before == 0) {
        return false;
    }
    if (hf_transfer(client, 0, error) == HF_OK) {
        return true;
    }
    after = error->status == HF_E_UNKNOWN_OUTCOME ? leader_id(client, &ignored) : 0;
    return after != 0 && after != before;
}

int tool_cluster_transfer(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int64_t node = 0;
    int64_t end_ms;
    uint64_t leader;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (t->word_count > 0 && !unit_read_number(t->words[0], 1, 65535, &node)) {
        return tool_usage(t, "'%s' is not a node ID", t->words[0]);
    }
    if (!transfer(client, (uint64_t)node, &error)) {
        return tool_refused(t, t->word_count > 0 ? t->words[0] : NULL, &error);
    }
    /* The old leader responds when it has stepped down, which may be before the election ends. */
    end_ms = clock_mono_ms() + t->timeout_ms;
    while ((leader = who_leads(client)) == 0 && clock_mono_ms() < end_ms) {
        (void)poll(NULL, 0, PAUSE_MS);
    }
    if (t->json) {
        tool_print(json_pack("{s:I, s:s, s:I}", "id", (json_int_t)node, "done",
                             "asked to lead", "leader", (json_int_t)leader));
    } else if (leader != 0) {
        printf("node %" PRIu64 " leads\n", leader);
    } else {
        printf("leadership was handed over; no node leads yet\n");
    }
    return TOOL_DONE;
}

static int upgrade(struct hf_client *client, uint64_t node, struct hf_error *error)
{
    (void)node; /* it concerns all of them */
    return hf_cluster_upgrade(client, error);
}

int tool_cluster_upgrade(struct tool *t)
{
    return change(t, upgrade, "upgraded");
}
