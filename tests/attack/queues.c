/* queues.c: see queues.h. */
#include "tests/attack/queues.h"
#include "tests/attack/actor.h"
#include "tests/lib/probe.h"

#include <stdio.h>

#define RETRY_SLOW "retry_initial=200 retry_max=1000"
#define RETRY_FAST "retry_initial=100 retry_max=500"

const struct workload_queue workload_queues[WORKLOAD_QUEUES] = {
    [QUEUE_PLAIN] = {"plain", RETRY_SLOW, 0},
    [QUEUE_STRICT] = {"strict", "strict_receipts=true " RETRY_FAST, RULE_STRICT | RULE_STATUS},
    [QUEUE_PARK] = {"park", "max_failures=3 " RETRY_FAST, RULE_KICK | RULE_STATUS},
    [QUEUE_CAP] = {"cap", "max_inflight=40 " RETRY_FAST, 0},
    [QUEUE_LOOSE] = {"loose", RETRY_SLOW, RULE_LOOSE | RULE_STATUS},
    [QUEUE_WAKE] = {"wake", "", RULE_WAKE},
    [QUEUE_ORDERS] = {"orders", RETRY_SLOW, RULE_STATUS},
    [QUEUE_BILLS] = {"bills", RETRY_SLOW, 0},
    [QUEUE_ONCE] = {"once", "dedup_window=2500 " RETRY_SLOW, RULE_ONCE},
    [QUEUE_UNTIL] = {"until", "dedup_mode=until_done " RETRY_SLOW, RULE_UNTIL},
    [QUEUE_GRAVE] = {"grave", RETRY_SLOW, RULE_GRAVE, .group_leases = 1},
    [QUEUE_RISEN] = {"risen", RETRY_FAST, RULE_RISEN, .group_leases = 1},
    [QUEUE_GROUPS] = {"groups", RETRY_FAST, 0, .group_leases = 1},
    [QUEUE_PAIRS] = {"pairs",
                     "max_inflight_per_group=2 fair=group max_failures=3 " RETRY_FAST,
                     RULE_LETTERS | RULE_STATUS, .group_leases = 2},
    [QUEUE_BLOCK] = {"block", "on_group_dead=block max_failures=2 " RETRY_FAST,
                     RULE_KICK, .group_leases = 1},
    [QUEUE_NEWS] = {"news", RETRY_SLOW, 0},
    [QUEUE_RED] = {"red", RETRY_FAST, RULE_STATUS},
    [QUEUE_WARM] = {"warm", RETRY_SLOW, 0},
    [QUEUE_PLANS] = {"plans", RETRY_FAST, RULE_LOOSE | RULE_STATUS},
    [QUEUE_KEPT] = {"kept", RETRY_FAST, 0},
    [QUEUE_PUSH] = {"push", "lease=1500 " RETRY_FAST, 0},
    [QUEUE_AGAIN] = {"again", "retain_acked=3600000 " RETRY_FAST,
                     RULE_AGAIN | RULE_KICK},
    [QUEUE_TICKS] = {"ticks", "", 0},
};

_Static_assert(WORKLOAD_QUEUES <= JUDGE_QUEUES, "the judge counts them by number");

static int subscribe(struct workload *w, struct caller *k, uint8_t queue,
                     const char *filter)
{
    struct op_request r = {.op = OP_TOPIC_SUBSCRIBE,
                           .topic_subscribe = {.topic = slice_text(w->topic),
                                               .queue = slice_text(w->queues[queue]),
                                               .filter = slice_text(filter)}};
    struct answer a = {0};
    int rc = caller_call(k, &r, true, &a);

    answer_done(&a);
    return rc;
}

static int topic_make(struct workload *w, struct caller *k)
{
    struct op_request r = {.op = OP_TOPIC_CREATE};
    struct answer a = {0};
    int rc;

    snprintf(w->topic, sizeof w->topic, "topic-%u", w->o.round);
    r.topic_create.topic = slice_text(w->topic);
    rc = caller_call(k, &r, true, &a);
    answer_done(&a);
    rc = rc != HF_OK ? rc : subscribe(w, k, QUEUE_NEWS, "*");
    rc = rc != HF_OK ? rc : subscribe(w, k, QUEUE_RED, "red");
    return rc != HF_OK ? rc : subscribe(w, k, QUEUE_WARM, "red || blue");
}

static void topic_delete(struct workload *w, struct caller *k)
{
    struct op_request r = {.op = OP_TOPIC_DELETE,
                           .topic_delete = {.topic = slice_text(w->topic),
 .force = w->level >= 4}}; /* undecided messages */
    struct answer a = {0};
    int rc = caller_call(k, &r, true, &a);

    if (rc != HF_OK && rc != HF_E_NOT_FOUND) { /* its repeat may find none */
        violation(w->v, "%s, without queues, cannot be deleted: %s", w->topic,
                  status_name(rc));
    }
    answer_done(&a);
}

/* The rates delay batches and the backlog after a fault, but let the queues drain. */
struct judge_limits queues_limits(const struct workload *w, int queue)
{
    struct judge_limits limits = {.burst = 1 + (int64_t)(w->o.seed % 4)};

    if (w->level < 4) {
        return limits;
    }
    if (queue == QUEUE_CAP || queue == QUEUE_PUSH) {
        limits.rate = w->o.rate;
    }
    if (queue == QUEUE_GROUPS || queue == QUEUE_PAIRS) {
        limits.group_rate = 1 + w->o.rate / 4;
    }
    limits.backoff_ms = queue == QUEUE_CAP ? 80 : 0; /* RETRY_FAST, less its jitter */
    return limits;
}

bool queues_keep_history(const struct workload *w, int queue)
{
    return w->o.status && w->level >= 7 && (workload_queues[queue].rules & RULE_STATUS) != 0;
}

/* Dead letters go to a queue of the same round, which is made before. */
static int make(struct workload *w, struct caller *k, int i)
{
    struct judge_limits limits = queues_limits(w, i);
    char attributes[256];
    size_t len;

    snprintf(w->queues[i], sizeof w->queues[i], "%s-%u", workload_queues[i].name,
             w->o.round);
    snprintf(attributes, sizeof attributes, "%s", workload_queues[i].attributes);
    if ((workload_queues[i].rules & RULE_LETTERS) != 0) {
        snprintf(attributes, sizeof attributes, "%s dead_letter=%s",
                 workload_queues[i].attributes, w->queues[QUEUE_GRAVE]);
    }
    len = strlen(attributes);
    if (limits.rate != 0 || limits.group_rate != 0) {
        snprintf(attributes + len, sizeof attributes - len,
                 " rate=%lld group_rate=%lld rate_burst=%lld lease_backoff=%s", (long long)limits.rate,
                 (long long)limits.group_rate, (long long)limits.burst,
                 limits.backoff_ms != 0 ? "true" : "false");
    }
    len = strlen(attributes);
    if (queues_keep_history(w, i)) {
        snprintf(attributes + len, sizeof attributes - len, " keep_finished=86400000");
    }
    return queue_create(k, w->queues[i], attributes);
}

static int find_level(struct workload *w, struct caller *k)
{
    struct op_request r = {.op = OP_NODE_STATUS};
    struct answer a = {0};
    int rc = caller_call(k, &r, true, &a);

    w->level = rc == HF_OK ? a.reply.node_status.level : 0;
    answer_done(&a);
    return rc;
}

bool queues_make(struct workload *w)
{
    struct caller k;
    int i, rc;

    cluster_caller(w->c, &k, "attack");
    k.timeout_ms = PATIENCE_MS;
    /* The first queue has no limits, and leads the caller to the leader. */
    rc = make(w, &k, QUEUE_PLAIN);
    rc = rc != HF_OK ? rc : find_level(w, &k);
    for (i = QUEUE_PLAIN + 1; i < WORKLOAD_QUEUES && rc == HF_OK; i++) {
        rc = make(w, &k, i);
    }
    rc = rc != HF_OK ? rc : topic_make(w, &k);
    caller_done(&k);
    if (rc != HF_OK) {
        violation(w->v, "a queue could not be made on a cluster that is well: %s",
                  status_name(rc));
    }
    return rc == HF_OK;
}

static void check_exact(struct workload *w, int i, const struct op_queue_info *q,
                        const struct judge_counts *known)
{
    bool letters = (workload_queues[i].rules & RULE_LETTERS) != 0;
    bool again = (workload_queues[i].rules & RULE_AGAIN) != 0;
    uint64_t acked = known->stored - known->left + known->came;

    if (q->sent != known->stored || q->bytes != 0 ||
        (again ? q->acked_total < acked : q->acked_total != acked) ||
        (letters && q->dead_lettered != known->left)) {
        violation(w->v,
                  "I6: %s: %llu sent, %llu acked, %llu given up, %llu bytes left; the "
                  "clients know of %llu messages, %llu that left and %llu that came as "
                  "dead letters",
                  w->queues[i], (unsigned long long)q->sent,
                  (unsigned long long)q->acked_total,
                  (unsigned long long)q->dead_lettered, (unsigned long long)q->bytes,
                  (unsigned long long)known->stored, (unsigned long long)known->left,
                  (unsigned long long)known->came);
    } else if ((workload_queues[i].rules & (RULE_KICK | RULE_LETTERS | RULE_GRAVE)) ==
                   0 &&
               workload_queues[i].group_leases != 1 && /* runs that are put back */
               q->received != known->received) {
        violation(w->v, "I6: %s: %llu received; the delivery counts add up to %llu",
                  w->queues[i], (unsigned long long)q->received,
                  (unsigned long long)known->received);
    }
}

/* Messages may have gone without having been seen. */
static void check_bounds(struct workload *w, int i, const struct op_queue_info *q,
                         const struct judge_counts *known)
{
    if (q->sent < known->stored || q->sent > known->stored + known->perhaps ||
        q->acked_total < known->acked ||
        q->acked_total > known->acked + known->unsure || q->bytes != 0) {
        violation(w->v,
                  "I6: %s: %llu sent, %llu acked, %llu bytes left; the clients know of "
                  "%llu messages and perhaps %llu more, of %llu acks and perhaps %llu "
                  "more",
                  w->queues[i], (unsigned long long)q->sent,
                  (unsigned long long)q->acked_total, (unsigned long long)q->bytes,
                  (unsigned long long)known->stored, (unsigned long long)known->perhaps,
                  (unsigned long long)known->acked, (unsigned long long)known->unsure);
    }
}

void workload_counters(struct workload *w, const struct judge_counts *counts)
{
    struct caller k;

    cluster_caller(w->c, &k, "attack");
    for (int i = 0; i < WORKLOAD_QUEUES; i++) {
        int rc;
        struct op_queue_info q = queue_stats(&k, w->queues[i], &rc);

        if (rc != HF_OK) {
            violation(w->v, "stats of %s: %s", w->queues[i], status_name(rc));
        } else if (i == QUEUE_TICKS) {
            /* Rules are judged by themselves. */
        } else if ((workload_queues[i].rules & RULE_LOOSE) != 0) {
            check_bounds(w, i, &q, &counts[i]);
        } else {
            check_exact(w, i, &q, &counts[i]);
        }
        rc = queue_delete(&k, w->queues[i], i == QUEUE_GRAVE || i == QUEUE_AGAIN);
        if (rc != HF_OK) {
            violation(w->v, "%s, drained, cannot be deleted: %s", w->queues[i],
                      status_name(rc));
        }
    }
    topic_delete(w, &k);
    caller_done(&k);
}
