/* monitor.c: see monitor.h. */
#include "proto/client/embed.h" /* Before holdfast.h. */

#include "broker/tool/drill/monitor.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <string.h>

#define POLL_MS    50
#define TIMEOUT_MS 2000
/* A new leader needs a moment to hear from everybody. */
#define UNHEARD_MS 1000

static int64_t stalled_ms(struct monitor *m)
{
    return stopwatch_stalled_ms(m->stopwatch, clock_mono_ms());
}

struct monitor_node *monitor_node(struct monitor *m, uint64_t id)
{
    for (size_t i = 0; i < m->count; i++) {
        if (m->nodes[i].id == id) {
            return &m->nodes[i];
        }
    }
    return NULL;
}

static const struct hf_member *member_of(const struct hf_node *status, uint64_t id)
{
    for (size_t i = 0; status != NULL && i < status->member_count; i++) {
        if (status->members[i].node == id) {
            return &status->members[i];
        }
    }
    return NULL;
}

static void learn_members(struct monitor *m, const struct hf_node *status)
{
    memcpy(m->cluster, status->cluster, sizeof m->cluster);
    for (size_t i = 0; i < status->member_count; i++) {
        const struct hf_member *member = &status->members[i];
        struct monitor_node *n = monitor_node(m, member->node);

        if (n == NULL && m->count < HF_MEMBERS_MAX) {
            n = &m->nodes[m->count++];
            n->id = member->node;
            n->answer.error.status = HF_E_TIMEOUT;
        }
        if (n != NULL && member->client_address[0] != '\0' &&
            strcmp(n->advertised, member->client_address) != 0) {
            memcpy(n->advertised, member->client_address, sizeof n->advertised);
            memcpy(n->address, member->client_address, sizeof n->address);
        }
    }
    for (struct monitor_node *n = m->nodes; n < m->nodes + m->count; n++) {
        const struct hf_member *member = member_of(status, n->id);

        n->member = member != NULL;
        n->voter = member != NULL && member->role == HF_ROLE_VOTER;
    }
}

int monitor_discover(struct monitor *m, int64_t timeout_ms, struct hf_error *error)
{
    size_t count = 0;
    int rc;

    hf_client_set_timeout(m->client, timeout_ms);
    rc = hf_cluster_status(m->client, 0, m->sorted, HF_MEMBERS_MAX, &count, error);
    if (rc != HF_OK) {
        return rc;
    }
    tool_health_judge(m->sorted, count, &m->health);
    if (m->health.best == NULL || m->health.best->member_count == 0) {
        return client_error(error, HF_E_NO_LEADER,
                            "the nodes have not formed a cluster");
    }
    learn_members(m, m->health.best);
    /* An address that works is better than the advertised one, as with a mapped port. */
    for (size_t i = 0; i < m->health.members; i++) {
        struct monitor_node *n = monitor_node(m, m->sorted[i].node);

        if (n != NULL && m->sorted[i].error.status == HF_OK) {
            memcpy(n->address, m->sorted[i].address, sizeof n->address);
        }
    }
    m->leaderless_ms = stopwatch_now_ms(m->stopwatch);
    return HF_OK;
}

static bool has_answered(const struct monitor_node *n)
{
    return n->answer.error.status == HF_OK;
}

/* True: there is a new answer. */
static bool poll_node(struct monitor *m, struct monitor_node *n, int64_t now_ms)
{
    bool news = false;

    if (n->asking && n->reply.error.status != HF_E_CLOSED) {
        n->asking = false;
        /* A request that timed out during a stall of the drill says nothing. */
        news = n->reply.error.status == HF_OK ||
               stalled_ms(m) - n->asked_stalled_ms < TIMEOUT_MS / 4;
    }
    if (news) {
        n->answer = n->reply;
        n->answer_ms = n->asked_ms;
        if (has_answered(n) && n->answer.node != n->id) {
            (void)client_error(&n->answer.error, HF_E_CONFLICT,
                               "node %" PRIu64 " responds at its address",
                               n->answer.node);
        }
        n->answer.node = n->id;
        if (has_answered(n)) {
            memcpy(n->version, n->answer.version, sizeof n->version);
        }
    }
    if (!n->asking && n->member && now_ms - n->asked_ms >= POLL_MS) {
        n->asking = true;
        n->asked_ms = now_ms;
        n->asked_stalled_ms = stalled_ms(m);
        client_node_status_begin(m->client, n->address, TIMEOUT_MS, &n->reply);
    }
    return news;
}

static void judge_cluster(struct monitor *m, int64_t now_ms)
{
    const struct hf_node *leader;
    size_t count = 0;

    for (size_t i = 0; i < m->count; i++) {
        if (m->nodes[i].member) {
            m->sorted[count++] = m->nodes[i].answer;
        }
    }
    tool_health_judge(m->sorted, count, &m->health);
    leader = m->health.leader;
    /* A deposed leader may not know it yet. */
    if (leader != NULL && leader->term >= m->term) {
        for (size_t i = 0; i < m->count && leader->term > m->term; i++) {
            m->nodes[i].unheard_ms = 0;
        }
        m->leader = leader->node;
        m->term = leader->term;
        learn_members(m, leader);
    } else if (m->leader != 0) {
        m->leader = 0;
        m->leaderless_ms = now_ms;
    }
}

static bool is_working(const struct monitor_node *n)
{
    return has_answered(n) && (strcmp(n->answer.state, "leader") == 0 ||
                               strcmp(n->answer.state, "follower") == 0 ||
                               strcmp(n->answer.state, "candidate") == 0);
}

static bool is_heard(const struct monitor *m, const struct monitor_node *n)
{
    const struct hf_member *member = member_of(m->health.leader, n->id);

    return n->id == m->leader || (member != NULL && member->reachable);
}

static void describe(const struct monitor_node *n, char why[HEALTH_FINDING])
{
    if (!has_answered(n)) {
        (void)snprintf(why, HEALTH_FINDING, "node %" PRIu64 " does not respond%s%s",
                       n->id, n->answer.error.sentence[0] != '\0' ? ": " : "",
                       n->answer.error.sentence);
    } else if (!is_working(n)) {
        (void)snprintf(why, HEALTH_FINDING, "node %" PRIu64 " is %s", n->id,
                       n->answer.state);
    } else {
        (void)snprintf(why, HEALTH_FINDING,
                       "node %" PRIu64 " is not following the leader", n->id);
    }
}

static void mark_down(struct monitor_node *n, int64_t now_ms)
{
    n->down = true;
    n->down_ms = now_ms;
    n->catch_up = 0;
}

static void see_failure(struct monitor *m, struct monitor_node *n, int64_t now_ms)
{
    char why[HEALTH_FINDING];

    mark_down(n, now_ms);
    n->failures++;
    if (!m->tells) {
        return;
    }
    describe(n, why);
    journal_note(m->journal, "%s", why);
    if (json_array_size(m->outages) < JOURNAL_LIST_MAX) {
        json_t *outage = json_pack("{s:I, s:I}", "node", (json_int_t)n->id, "at_ms",
                                   (json_int_t)journal_at_ms(m->journal));

        n->outage = json_array_append_new(m->outages, outage) == 0 ? outage : NULL;
    }
}

static void see_return(struct monitor *m, struct monitor_node *n)
{
    n->down = false;
    if (n->outage != NULL) {
        json_object_set_new(n->outage, "ended_ms",
                            json_integer(journal_at_ms(m->journal)));
    }
    n->outage = NULL;
    if (m->tells) {
        journal_note(m->journal, "node %" PRIu64 " is back and has caught up", n->id);
    }
}

static void judge_node(struct monitor *m, struct monitor_node *n, int64_t now_ms)
{
    bool follows = m->leader != 0 && is_heard(m, n) && n->answer.leader_id == m->leader;

    if (m->leader == 0 || follows) {
        n->unheard_ms = 0;
    } else if (n->unheard_ms == 0) {
        n->unheard_ms = now_ms;
    }
    if (!n->down) {
        /* The last answer of a frozen leader says nothing about the election after it. */
        if (!is_working(n) ||
            (n->unheard_ms != 0 &&
             monitor_node(m, m->leader)->answer_ms - n->unheard_ms > UNHEARD_MS)) {
            see_failure(m, n, now_ms);
        }
    } else if (is_working(n) && follows && n->answer_ms >= n->down_ms) {
        n->catch_up = n->catch_up != 0 ? n->catch_up : m->health.leader->commit;
        if (n->answer.applied >= n->catch_up) {
            see_return(m, n);
        }
    }
}

void monitor_step(struct monitor *m)
{
    int64_t now_ms = stopwatch_now_ms(m->stopwatch);
    bool news = false;

    for (size_t i = 0; i < m->count; i++) {
        news |= poll_node(m, &m->nodes[i], now_ms);
    }
    if (!news) {
        return;
    }
    judge_cluster(m, now_ms);
    for (struct monitor_node *n = m->nodes; n < m->nodes + m->count; n++) {
        if (n->member && n->answer_ms != 0) {
            judge_node(m, n, now_ms);
        }
    }
}

void monitor_expect_return(struct monitor *m, uint64_t id)
{
    struct monitor_node *n = monitor_node(m, id);

    if (n != NULL) {
        mark_down(n, stopwatch_now_ms(m->stopwatch));
    }
}

static bool node_problem(const struct monitor *m, const struct monitor_node *n,
                         int64_t since_ms, uint64_t index, char why[HEALTH_FINDING])
{
    if (!is_working(n) || !is_heard(m, n) || n->answer.leader_id != m->leader) {
        describe(n, why);
    } else if (n->answer_ms < since_ms) {
        (void)snprintf(why, HEALTH_FINDING, "node %" PRIu64 " does not respond", n->id);
    } else if (n->down || n->answer.applied < index) {
        (void)snprintf(why, HEALTH_FINDING, "node %" PRIu64 " has not caught up",
                       n->id);
    } else {
        return false;
    }
    return true;
}

bool monitor_problem(struct monitor *m, int64_t since_ms, uint64_t *index,
                     char why[HEALTH_FINDING])
{
    const struct monitor_node *leader = monitor_node(m, m->leader);

    if (leader == NULL) {
        (void)snprintf(why, HEALTH_FINDING, "the cluster has no leader");
        return true;
    }
    if (*index == 0 && leader->answer_ms >= since_ms) {
        *index = leader->answer.commit;
    }
    for (const struct monitor_node *n = m->nodes; n < m->nodes + m->count; n++) {
        if (n->member && node_problem(m, n, since_ms, *index, why)) {
            return true;
        }
    }
    /* Fewer than three voters are always a finding, but they can be watched. */
    if (!m->health.well && m->health.voters.voters >= 3) {
        memcpy(why, m->health.findings[0], HEALTH_FINDING);
        return true;
    }
    return false;
}
