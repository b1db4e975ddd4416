/* tool_recover.c: `cluster recover`, which brings a halted cluster back.
 *
 * Any halted voter takes the request, and fetches the leadership if it lacks it. The nodes may still be
 * restarting or reading their logs, so the command repeats a request that comes too early. It then
 * waits until the cluster serves, because a later entry may hit a bug again. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_health.h"
#include "proto/clock.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define PAUSE_MS 100
/* Without --timeout, the command waits this long for restarting nodes, and again for the replay. */
#define PATIENCE_MS 30000
/* A reason for waiting is shown once it has lasted this long. */
#define NOTICE_MS 2000

struct recovery {
    struct tool *tool;
    struct hf_client *client;
    struct hf_node nodes[HF_MEMBERS_MAX];
    struct tool_health health;
    struct hf_error error; /* Why the last step failed. */
    uint64_t
        leader_term; /* The leader of this term serves once it has applied `leader_goal`. */
    uint64_t leader_goal;
    struct hf_failure result;
};

static int64_t patience_ms(const struct tool *t)
{
    return tool_flag(t, "timeout") != NULL ? t->timeout_ms : PATIENCE_MS;
}

static bool survey(struct recovery *r)
{
    size_t count = 0;

    if (hf_cluster_status(r->client, 0, r->nodes, HF_MEMBERS_MAX, &count, &r->error) !=
        HF_OK) {
        return false;
    }
    tool_health_judge(r->nodes, count, &r->health);
    return true;
}

/* A node calls itself the leader before it has applied its log. */
static bool serves(struct recovery *r)
{
    const struct hf_node *leader = r->health.leader;

    if (leader == NULL) {
        return false;
    }
    if (leader->term != r->leader_term) {
        r->leader_term = leader->term;
        r->leader_goal = leader->last_index;
    }
    return leader->applied >= r->leader_goal;
}

static const struct hf_node *halted_voter(const struct recovery *r)
{
    for (size_t i = 0; i < r->health.members; i++) {
        if (tool_health_is_halted(&r->nodes[i]) &&
            strcmp(tool_health_role(&r->health, &r->nodes[i]), "voter") == 0) {
            return &r->nodes[i];
        }
    }
    return NULL;
}

static bool may_pass(int status)
{
    return status == HF_E_UNAVAILABLE || status == HF_E_NO_LEADER ||
           status == HF_E_UNKNOWN_OUTCOME || status == HF_E_TIMEOUT;
}

/* Returns HF_OK also if the cluster serves without a recovery. The result is then empty. */
static int try_once(struct recovery *r)
{
    const unsigned flags =
        (tool_flag(r->tool, "force") != NULL ? HF_RECOVER_FORCE : 0U) |
        (tool_flag(r->tool, "accept-loss") != NULL ? HF_RECOVER_ACCEPT_LOSS : 0U) |
        (tool_flag(r->tool, "all-queues") != NULL ? HF_RECOVER_ALL_QUEUES : 0U);
    const struct hf_node *node;

    if (!survey(r)) {
        return r->error.status;
    }
    if (serves(r)) {
        return HF_OK;
    }
    node = halted_voter(r);
    if (node == NULL) {
        r->error = (struct hf_error){
            .status = HF_E_UNAVAILABLE,
            .sentence =
                "the cluster does not serve, but no node is halted: start all nodes, "
                "and see 'holdfast cluster status'"};
        return r->error.status;
    }
    return hf_cluster_recover(r->client, node->address, flags, &r->result, &r->error);
}

static int decide(struct recovery *r)
{
    const int64_t end_ms = clock_mono_ms() + patience_ms(r->tool);
    int64_t notice_ms = 0;
    char reason[sizeof r->error.sentence] = "";
    int rc = try_once(r);

    while (may_pass(rc) && clock_mono_ms() < end_ms) {
        if (strcmp(reason, r->error.sentence) != 0) {
            memcpy(reason, r->error.sentence, sizeof reason);
            notice_ms = clock_mono_ms() + NOTICE_MS;
        }
        if (clock_mono_ms() >= notice_ms) {
            notice_ms = INT64_MAX;
            format_print(stderr, "holdfast: cluster recover: waiting: %s\n",
                         r->error.sentence);
        }
        (void)poll(NULL, 0, PAUSE_MS);
        rc = try_once(r);
    }
    return rc;
}

/* A node that failed at an earlier entry is only waiting to be refilled. */
static bool has_halted_again(struct recovery *r, struct hf_failure *next)
{
    for (size_t i = 0; i < r->health.members && r->result.entry != 0; i++) {
        if (tool_health_is_halted(&r->nodes[i]) &&
            hf_node_failure(r->client, r->nodes[i].address, next, NULL) == HF_OK &&
            (next->entry > r->result.entry ||
             (next->entry == r->result.entry && next->command > r->result.command))) {
            return true;
        }
    }
    return false;
}

static int await_service(struct recovery *r)
{
    const int64_t end_ms = clock_mono_ms() + patience_ms(r->tool);
    struct hf_failure next;

    do {
        if (survey(r) && serves(r)) {
            return TOOL_DONE;
        }
        if (r->error.status == HF_OK && has_halted_again(r, &next)) {
            format_print(stderr, "holdfast: cluster recover: then %s\n",
                         next.description);
            return tool_failed(
                r->tool, "the cluster has halted again",
                "run 'holdfast cluster recover' again; if the same line fails for "
                "one queue after the other, add --all-queues");
        }
        (void)poll(NULL, 0, PAUSE_MS);
    } while (clock_mono_ms() < end_ms);
    (void)tool_failed(
        r->tool, "the recovery is committed, but the cluster does not serve yet",
        "the nodes may still be applying their logs: watch 'holdfast cluster status'");
    return TOOL_UNREACHABLE;
}

static int run(struct recovery *r)
{
    bool recovered;
    int code;

    if (decide(r) != HF_OK) {
        return tool_refused(r->tool, NULL, &r->error);
    }
    recovered = r->result.description[0] != '\0';
    if (recovered && !r->tool->json) {
        format_print(stdout, "%s\n", r->result.description);
        format_print(stdout, "%s\n", r->result.advice);
        (void)fflush(stdout);
    }
    code = recovered ? await_service(r) : TOOL_DONE;
    if (r->tool->json) {
        tool_print(json_pack("{s:b, s:b, s:s, s:s}", "recovered", recovered, "serves",
                             code == TOOL_DONE, "failure", r->result.description,
                             "action", r->result.advice));
    } else if (code == TOOL_DONE && recovered) {
        printf("The cluster serves again. Please report this bug, with the first line "
               "above.\n"
               "Requests for what is frozen fail, and so do publishes to the topics "
               "that a frozen "
               "queue subscribes to. The manual's page \"When a bug halts the "
               "cluster\" has the next "
               "steps.\n");
    } else if (code == TOOL_DONE) {
        printf("The cluster serves, so there is nothing to recover.\n");
    }
    return code;
}

int tool_cluster_recover(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct recovery *r;
    int code;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    r = calloc(1, sizeof *r);
    if (r == NULL) {
        return tool_failed(t, "out of memory", "free some memory and try again");
    }
    r->tool = t;
    r->client = client;
    code = run(r);
    free(r);
    return code;
}
