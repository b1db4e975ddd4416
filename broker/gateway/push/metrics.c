/* metrics.c: the gateway's push metrics. A queue appears once it has had a request. Queue names
 * need no escaping in a label. */
#include "broker/gateway/push/inside.h"

#include <inttypes.h>
#include <stdarg.h>

#define REQUESTS "gateway_push_requests_total"
#define SECONDS  "gateway_push_seconds_total"
#define OPEN     "gateway_push_requests_open"
#define LATENCY  "gateway_push_request_seconds"

__attribute__((format(printf, 2, 3))) static void add_line(struct op_buffer *out,
                                                           const char *format, ...)
{
    char line[LIMIT_QUEUE_NAME + 128];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    op_buffer_append(out, line, strlen(line));
}

static const struct push_target *used_from(const struct push_target *t)
{
    while (t != NULL && t->history.open == 0 && t->history.latency.count == 0) {
        t = t->hh.next;
    }
    return t;
}

void pusher_metrics(const struct pusher *p, struct op_buffer *out)
{
    const struct push_target *first = used_from(p->targets);
    const struct push_target *t;

    metrics_head(
        out, REQUESTS, "counter",
        "Push requests by queue and outcome: ack, fail, release, reject, unsent "
        "or aborted");
    for (t = first; t != NULL; t = used_from(t->hh.next)) {
        for (enum push_outcome o = 0; o < PUSH_OUTCOME_COUNT; o++) {
            add_line(out,
                     "holdfast_" REQUESTS "{queue=\"%s\",outcome=\"%s\"} %" PRIu64 "\n",
                     t->queue, push_outcome_label(o), t->history.outcomes[o]);
        }
    }
    metrics_head(out, SECONDS, "counter", "Total duration of those requests, by queue");
    for (t = first; t != NULL; t = used_from(t->hh.next)) {
        add_line(out, "holdfast_" SECONDS "{queue=\"%s\"} %.6f\n", t->queue,
                 (double)t->history.latency.sum_us / 1e6);
    }
    metrics_head(out, OPEN, "gauge",
                 "Push requests that wait for a response, by queue");
    for (t = first; t != NULL; t = used_from(t->hh.next)) {
        add_line(out, "holdfast_" OPEN "{queue=\"%s\"} %zu\n", t->queue,
                 t->history.open);
    }
    metrics_head(out, LATENCY, "histogram", "Duration of push requests, of all queues");
    metrics_histogram(out, LATENCY, "", &p->latency);
}
