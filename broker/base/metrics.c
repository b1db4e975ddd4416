/* metrics.c: plain numbers, and the exposition format of Prometheus. */
#include "broker/base/metrics.h"
#include "proto/encoding.h"
#include "proto/health.h"
#include "proto/run_buckets.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define METRICS_LINE_BYTES 1024u

static const uint64_t bounds_us[METRICS_BUCKETS] = {
    10,     20,      50,      100,     200,      500,      1000,
    2000,   5000,    10000,   20000,   50000,    100000,   200000,
    500000, 1000000, 2000000, 5000000, 10000000, 20000000, 50000000};

void histogram_add(struct histogram *h, uint64_t us)
{
    unsigned low = 0;
    unsigned high = METRICS_BUCKETS;

    while (low < high) {
        unsigned middle = (low + high) / 2;

        if (us <= bounds_us[middle]) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    h->buckets[low]++;
    h->count++;
    h->sum_us += us;
}

uint64_t histogram_quantile(const struct histogram *h, double fraction)
{
    double wanted = fraction * (double)h->count;
    uint64_t seen = 0;

    if (h->count == 0) {
        return 0;
    }
    for (unsigned i = 0; i < METRICS_BUCKETS; i++) {
        seen += h->buckets[i];
        if ((double)seen >= wanted && seen > 0) {
            return bounds_us[i];
        }
    }
    return UINT64_MAX;
}

void metrics_request(struct metrics *m, unsigned op, int status, uint64_t us)
{
    if (op < METRICS_OPS) {
        histogram_add(&m->requests[op], us);
    }
    if (status != HF_OK && -status < 64) {
        m->refusals[-status]++;
    }
}

static void text(struct op_buffer *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void text(struct op_buffer *out, const char *format, ...)
{
    char line[METRICS_LINE_BYTES];
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(line, sizeof line, format, args);
    va_end(args);
    if (len > 0 && (size_t)len < sizeof line) {
        op_buffer_append(out, line, (size_t)len);
    }
}

void metrics_head(struct op_buffer *out, const char *name, const char *type,
                  const char *help)
{
    text(out, "# HELP holdfast_%s %s.\n# TYPE holdfast_%s %s\n", name, help, name,
         type);
}

void metrics_histogram(struct op_buffer *out, const char *name, const char *label,
                       const struct histogram *h)
{
    size_t label_len = strlen(label);
    int bare = label_len > 0 ? (int)label_len - 1 : 0; /* without its comma */
    uint64_t seen = 0;

    for (unsigned i = 0; i < METRICS_BUCKETS; i++) {
        seen += h->buckets[i];
        text(out, "holdfast_%s_bucket{%sle=\"%g\"} %" PRIu64 "\n", name, label,
             (double)bounds_us[i] / 1e6, seen);
    }
    text(out, "holdfast_%s_bucket{%sle=\"+Inf\"} %" PRIu64 "\n", name, label, h->count);
    text(out, "holdfast_%s_sum{%.*s} %.6f\n", name, bare, label,
         (double)h->sum_us / 1e6);
    text(out, "holdfast_%s_count{%.*s} %" PRIu64 "\n", name, bare, label, h->count);
}

static const char *gauge_type(const char *name)
{
    size_t len = strlen(name);

    return len > 6 && strcmp(name + len - 6, "_total") == 0 ? "counter" : "gauge";
}

static void text_requests(const struct metrics *m, struct op_buffer *out)
{
    metrics_head(out, "request_seconds", "histogram",
                 "Time from reading a request to its response, by op");
    for (unsigned op = 0; op < METRICS_OPS; op++) {
        char label[64];

        if (m->requests[op].count == 0 || op_name(op) == NULL) {
            continue;
        }
        snprintf(label, sizeof label, "op=\"%s\",", op_name(op));
        metrics_histogram(out, "request_seconds", label, &m->requests[op]);
    }
    metrics_head(out, "refusals_total", "counter",
                 "Requests that returned an error, by status");
    for (unsigned wire = 1; wire < 64; wire++) {
        if (m->refusals[wire] > 0) {
            text(out, "holdfast_refusals_total{status=\"%s\"} %" PRIu64 "\n",
                 status_name(-(int)wire), m->refusals[wire]);
        }
    }
}

/* A queue name as a label value: quotes, backslashes and bytes that do not print are
 * replaced. */
static void label_clean(struct slice name, char *label, size_t size)
{
    size_t len = name.len < size - 1 ? name.len : size - 1;

    for (size_t i = 0; i < len; i++) {
        uint8_t c = name.data[i];

        label[i] = (char)(c < 0x20 || c >= 0x7f || c == '"' || c == '\\' ? '_' : c);
    }
    label[len] = '\0';
}

/* One figure of every queue. */
static void text_queue_figure(const struct op_queue_list_reply *queues,
                              struct op_buffer *out, const char *name, const char *type,
                              const char *help, size_t offset)
{
    metrics_head(out, name, type, help);
    for (uint32_t i = 0; i < queues->count; i++) {
        const struct op_queue_info *q = &queues->queues[i];
        char label[LIMIT_QUEUE_NAME + 1];
        uint64_t value;

        memcpy(&value, (const uint8_t *)q + offset, sizeof value);
        label_clean(q->name, label, sizeof label);
        text(out, "holdfast_%s{queue=\"%s\"} %" PRIu64 "\n", name, label, value);
    }
}

/* A queue has no series until a run has ended, because they are twelve for each queue. */
static void text_run_times(const struct op_queue_list_reply *queues, struct op_buffer *out)
{
    metrics_head(out, "queue_run_seconds", "histogram",
                 "Time from a delivery to its ack or failure, since this node started");
    for (uint32_t i = 0; i < queues->count; i++) {
        const struct op_queue_info *q = &queues->queues[i];
        char label[LIMIT_QUEUE_NAME + 1];
        uint64_t seen = 0;

        if (q->runs == 0) {
            continue;
        }
        label_clean(q->name, label, sizeof label);
        for (unsigned bucket = 0; bucket < RUN_BUCKETS - 1; bucket++) {
            seen += q->run_buckets[bucket];
            text(out, "holdfast_queue_run_seconds_bucket{queue=\"%s\",le=\"%g\"} %" PRIu64 "\n",
                 label, (double)run_bucket_limit_ms(bucket) / 1000, seen);
        }
        text(out, "holdfast_queue_run_seconds_bucket{queue=\"%s\",le=\"+Inf\"} %" PRIu64 "\n",
             label, q->runs);
        text(out, "holdfast_queue_run_seconds_sum{queue=\"%s\"} %.3f\n", label,
             (double)q->run_ms / 1000);
        text(out, "holdfast_queue_run_seconds_count{queue=\"%s\"} %" PRIu64 "\n", label,
             q->runs);
    }
}

static void text_queues(const struct op_queue_list_reply *queues, struct op_buffer *out)
{
    static const char *const states[] = {"ready", "leased", "scheduled", "parked",
                                         "acked"};
    static const struct {
        const char *name, *type, *help;
        size_t offset;
    } figures[] = {
        {"queue_bytes", "gauge", "Bytes of the messages of a queue",
         offsetof(struct op_queue_info, bytes)},
        {"queue_acked_bytes", "gauge", "Bytes of the acked messages that a queue keeps",
         offsetof(struct op_queue_info, acked_bytes)},
        {"queue_retrying", "gauge", "Scheduled messages that wait for a retry",
         offsetof(struct op_queue_info, retrying)},
        {"queue_postponed", "gauge", "Scheduled messages that a consumer has postponed",
         offsetof(struct op_queue_info, postponed)},
        {"queue_bundles_stuck", "gauge",
         "Bundles that are abandoned, or held up by parts that did not succeed",
         offsetof(struct op_queue_info, stuck_bundles)},
        {"queue_overdue", "gauge", "Scheduled messages that are due but not yet ready",
         offsetof(struct op_queue_info, overdue)},
        {"queue_dead_letters_held", "gauge",
         "Dead letters of other queues that a queue holds",
         offsetof(struct op_queue_info, dead_held)},
        {"queue_sent_total", "counter", "Messages sent to a queue",
         offsetof(struct op_queue_info, sent)},
        {"queue_received_total", "counter", "Deliveries of a queue",
         offsetof(struct op_queue_info, received)},
        {"queue_acked_total", "counter", "Acks of a queue",
         offsetof(struct op_queue_info, acked_total)},
        {"queue_acks_done_total", "counter",
         "Acks that reported a success or no outcome, since this node loaded its state",
         offsetof(struct op_queue_info, acks_done)},
        {"queue_acks_failed_total", "counter",
         "Acks that reported a job's final failure, as Celery's do, since this node loaded its state",
         offsetof(struct op_queue_info, acks_failed)},
        {"queue_failed_total", "counter", "Failed attempts of a queue",
         offsetof(struct op_queue_info, failed)},
        {"queue_dead_lettered_total", "counter", "Messages that a queue dead-lettered",
         offsetof(struct op_queue_info, dead_lettered)},
        {"queue_expired_total", "counter", "Messages of a queue that expired",
         offsetof(struct op_queue_info, expired)},
        {"queue_purged_total", "counter", "Messages of a queue that were purged",
         offsetof(struct op_queue_info, purged)},
        {"queue_displaced_total", "counter", "Messages displaced from a full queue",
         offsetof(struct op_queue_info, displaced)},
    };

    metrics_head(out, "queue_messages", "gauge",
                 "Messages by state: ready, leased, scheduled, parked or acked");
    for (uint32_t i = 0; i < queues->count; i++) {
        const struct op_queue_info *q = &queues->queues[i];
        const uint64_t values[] = {q->ready, q->leased, q->scheduled, q->parked,
                                   q->acked};
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(q->name, label, sizeof label);
        for (unsigned s = 0; s < sizeof states / sizeof states[0]; s++) {
            text(out,
                 "holdfast_queue_messages{queue=\"%s\",state=\"%s\"} %" PRIu64 "\n",
                 label, states[s], values[s]);
        }
    }
    for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
        text_queue_figure(queues, out, figures[i].name, figures[i].type, figures[i].help,
                          figures[i].offset);
    }
    metrics_head(out, "queue_paused", "gauge",
                 "What is paused: 0 nothing, 1 deliveries, 2 sends, 3 both");
    for (uint32_t i = 0; i < queues->count; i++) {
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(queues->queues[i].name, label, sizeof label);
        text(out, "holdfast_queue_paused{queue=\"%s\"} %d\n", label,
             (int)queues->queues[i].paused);
    }
    metrics_head(out, "queue_rate_limited_seconds_total", "counter",
                 "Time that a queue spent at its rate limit");
    for (uint32_t i = 0; i < queues->count; i++) {
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(queues->queues[i].name, label, sizeof label);
        text(out, "holdfast_queue_rate_limited_seconds_total{queue=\"%s\"} %.3f\n", label,
             (double)queues->queues[i].rate_limited_ms / 1000);
    }
    metrics_head(out, "queue_first_deletion_seconds", "gauge",
                 "Unix time when the retention deletes the first message, 0 = none");
    for (uint32_t i = 0; i < queues->count; i++) {
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(queues->queues[i].name, label, sizeof label);
        text(out, "holdfast_queue_first_deletion_seconds{queue=\"%s\"} %.3f\n", label,
             (double)queues->queues[i].first_deletion_ms / 1000);
    }
    metrics_head(out, "queue_oldest_ready_seconds", "gauge",
                 "Age of the oldest ready message");
    for (uint32_t i = 0; i < queues->count; i++) {
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(queues->queues[i].name, label, sizeof label);
        text(out, "holdfast_queue_oldest_ready_seconds{queue=\"%s\"} %.3f\n", label,
             (double)queues->queues[i].oldest_ready_ms / 1000);
    }
    text_run_times(queues, out);
}

void metrics_text(const struct metrics *m, const struct metrics_gauges *gauges,
                  uint64_t node, const struct op_queue_list_reply *queues,
                  struct op_buffer *out)
{
    metrics_head(out, "node_info", "gauge", "This node's id, in the label node");
    text(out, "holdfast_node_info{node=\"%" PRIu64 "\"} 1\n", node);
#define X(field, name, help)                                                           \
    metrics_head(out, name, gauge_type(name), help);                                   \
    text(out, "holdfast_%s %" PRId64 "\n", name, gauges->field);
    METRICS_GAUGES(X)
#undef X
#define X(field, name, help)                                                           \
    metrics_head(out, name, "counter", help);                                          \
    text(out, "holdfast_%s %" PRIu64 "\n", name, m->field);
    METRICS_COUNTERS(X)
#undef X
#define X(field, name, help)                                                           \
    metrics_head(out, name, "histogram", help);                                        \
    metrics_histogram(out, name, "", &m->field);
    METRICS_HISTOGRAMS(X)
#undef X
    text_requests(m, out);
    if (queues != NULL && queues->count > 0) {
        text_queues(queues, out);
    }
}

static const struct {
    const char *name, *help;
} leader_figures[METRICS_LEADER_FIGURES] = {
    {"push_target_state", "1 active, 2 held, 3 trying, 4 stopped, 5 unreachable; only on the leader"},
    {"push_target_gateways", "Gateways that deliver a push target; only on the leader"},
    {"queue_consumers", "Waiting receives and subscriptions of a queue; only on the leader"},
    {"queue_oldest_lease_seconds", "Age of the oldest of the 64 leases that end first; only on the leader"},
};

void metrics_leader_head(struct op_buffer *out, enum metrics_leader figure)
{
    metrics_head(out, leader_figures[figure].name, "gauge", leader_figures[figure].help);
}

void metrics_leader_value(struct op_buffer *out, enum metrics_leader figure, struct slice queue,
                          uint32_t value)
{
    char label[LIMIT_QUEUE_NAME + 1];

    label_clean(queue, label, sizeof label);
    text(out, "holdfast_%s{queue=\"%s\"} %" PRIu32 "\n", leader_figures[figure].name, label,
         value);
}

void metrics_members(const struct op_member *members, uint32_t count, struct op_buffer *out)
{
    metrics_head(out, "member_condition", "gauge",
                 "1 for each running member, with its state (ok, slow, catching_up, stuck) and the cause");
    for (const struct op_member *m = members; m < members + count; m++) {
        const struct health_condition *c = health_condition(m->condition);

        if (m->reachable || c->grade != HEALTH_OK) {
            text(out, "holdfast_member_condition{member=\"%" PRIu64 "\",state=\"%s\",cause=\"%s\"} 1\n",
                 m->node, c->state, c->cause);
        }
    }
}

void metrics_token(struct slice user, struct slice token, int64_t expires_s, bool is_first,
                   struct op_buffer *out)
{
    if (is_first) {
        metrics_head(out, "token_expires_seconds", "gauge",
                     "Unix time when a user's next token or access key expires; absent if none will");
    }
    /* A valid name has no character that a label must escape. */
    text(out, "holdfast_token_expires_seconds{user=\"%.*s\",token=\"%.*s\"} %" PRId64 "\n",
         (int)user.len, (const char *)user.data, (int)token.len, (const char *)token.data, expires_s);
}

void metrics_retention(struct slice queue, int64_t retention_ms, bool is_first,
                       struct op_buffer *out)
{
    char label[LIMIT_QUEUE_NAME + 1];

    if (is_first) {
        metrics_head(out, "queue_retention_seconds", "gauge",
                     "The retention of a queue, 0 = unlimited");
    }
    label_clean(queue, label, sizeof label);
    text(out, "holdfast_queue_retention_seconds{queue=\"%s\"} %.3f\n", label,
         (double)retention_ms / 1000);
}

/* A tag can be any bytes, and two tags must never share a series. So what a label cannot hold is
 * percent-encoded, and so is the percent sign. */
static void label_of_tag(struct slice tag, char label[3 * LIMIT_TAG + 1])
{
    while (tag.len > 0) {
        uint32_t code = 0;
        unsigned len = encoding_utf8_next(tag, &code);

        if (len == 0 || code < 0x20 || code == 0x7f || code == '"' || code == '\\' || code == '%') {
            label += snprintf(label, 4, "%%%02X", tag.data[0]);
            len = 1;
        } else {
            memcpy(label, tag.data, len);
            label += len;
        }
        tag = slice_of(tag.data + len, tag.len - len);
    }
    *label = '\0';
}

enum kind_figure { KIND_DONE, KIND_FAILURES, KIND_RUNS, KIND_RUN_SECONDS, KIND_FIGURES };

static void text_kind(struct op_buffer *out, const char *name, enum kind_figure figure,
                      struct slice queue, const struct op_kind_info *kind)
{
    const uint64_t counts[KIND_FIGURES] = {kind->succeeded, kind->failed, kind->runs};
    char label[LIMIT_QUEUE_NAME + 1];
    char tag[3 * LIMIT_TAG + 1];

    label_clean(queue, label, sizeof label);
    label_of_tag(kind->tag, tag);
    text(out, "holdfast_%s{queue=\"%s\",kind=\"%s\"} ", name, label, tag);
    if (figure == KIND_RUN_SECONDS) {
        text(out, "%.3f\n", (double)kind->run_ms / 1000);
    } else {
        text(out, "%" PRIu64 "\n", counts[figure]);
    }
}

void metrics_kinds(const struct op_queue_list_reply *queues,
                   const struct op_queue_kinds_reply *kinds, struct op_buffer *out)
{
    static const struct {
        const char *name, *help;
    } figures[KIND_FIGURES] = {
        {"kind_done_total", "Jobs of a kind that were done, since this node loaded its state"},
        {"kind_failed_total", "Failed attempts of a kind, since this node loaded its state"},
        {"kind_runs_total", "Attempts of a kind that an ack or a failure has ended"},
        {"kind_run_seconds_total", "Time from the delivery to the end of those attempts"},
    };

    for (enum kind_figure f = 0; f < KIND_FIGURES; f++) {
        bool has_head = false;

        for (uint32_t i = 0; i < queues->count; i++) {
            if (!has_head && kinds[i].count > 0) {
                metrics_head(out, figures[f].name, "counter", figures[f].help);
                has_head = true;
            }
            for (uint32_t k = 0; k < kinds[i].count; k++) {
                text_kind(out, figures[f].name, f, queues->queues[i].name, &kinds[i].kinds[k]);
            }
        }
    }
}

void metrics_budgets(const struct op_policy_info *policies, uint32_t count, struct op_buffer *out)
{
    static const struct {
        const char *name, *help;
    } figures[] = {
        {"budget_used_bytes", "Bytes that count towards the budget of a policy"},
        {"budget_max_bytes", "The budget of a policy: its max_total_bytes"},
        {"budget_queues", "Queues and topics that count towards the budget of a policy"},
        {"budget_expendable_bytes", "Used bytes of a budget that give way to new messages"},
    };

    for (size_t f = 0; f < sizeof figures / sizeof figures[0]; f++) {
        bool has_head = false;

        for (uint32_t i = 0; i < count; i++) {
            const struct op_policy_info *p = &policies[i];
            const uint64_t values[] = {p->total_bytes, p->max_total_bytes, p->total_queues,
                                       p->expendable_bytes};

            if (p->max_total_bytes == 0) {
                continue;
            }
            if (!has_head) {
                metrics_head(out, figures[f].name, "gauge", figures[f].help);
                has_head = true;
            }
            /* A valid pattern has no character that a label must escape. */
            text(out, "holdfast_%s{pattern=\"%.*s\",override=\"%s\"} %" PRIu64 "\n",
                 figures[f].name, (int)p->pattern.len, (const char *)p->pattern.data,
                 p->override ? "true" : "false", values[f]);
        }
    }
}

void metrics_topics(const struct op_topic_info *topics, uint32_t count, struct op_buffer *out)
{
    static const char *const states[] = {"scheduled", "prepared", "parked"};

    if (count == 0) {
        return;
    }
    metrics_head(out, "topic_messages", "gauge",
                 "Messages that a topic holds: scheduled, prepared, or parked after their last check");
    for (const struct op_topic_info *t = topics; t < topics + count; t++) {
        const uint64_t values[] = {t->scheduled, t->undecided - t->parked, t->parked};
        char label[LIMIT_QUEUE_NAME + 1];

        label_clean(t->name, label, sizeof label);
        for (unsigned s = 0; s < sizeof states / sizeof states[0]; s++) {
            text(out, "holdfast_topic_messages{topic=\"%s\",state=\"%s\"} %" PRIu64 "\n",
                 label, states[s], values[s]);
        }
    }
}
