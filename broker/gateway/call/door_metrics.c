/* door_metrics.c: see door_metrics.h. */
#include "broker/gateway/call/door_metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char *const names[DOORS] = {
#define X(name) [DOOR_##name] = #name,
    GATEWAY_DOORS(X)
#undef X
};

void gateway_metrics_request(struct gateway_metrics *m, enum gateway_door door,
                             unsigned code, bool waited, bool gone, uint64_t us)
{
    struct door_metrics *d = &m->doors[door];

    d->unsupported += code == 501;
    if (gone) {
        d->gone++;
    } else if (code < 400) {
        d->done++;
    } else if (code < 500) {
        d->refused++;
    } else {
        d->failed++;
    }
    histogram_add(waited ? &d->waits : &d->calls, us);
}

static void add_line(struct op_buffer *out, const char *name, const char *label,
                     int64_t value)
{
    char line[256];
    int len =
        snprintf(line, sizeof line, "holdfast_%s%s %" PRId64 "\n", name, label, value);

    op_buffer_append(out, line, (size_t)len);
}

static void add_outcomes(const struct door_metrics *d, const char *door,
                         struct op_buffer *out)
{
    const struct {
        const char *name;
        uint64_t value;
    } outcomes[] = {{"done", d->done},
                    {"refused", d->refused},
                    {"failed", d->failed},
                    {"gone", d->gone}};

    for (size_t i = 0; i < sizeof outcomes / sizeof outcomes[0]; i++) {
        char label[96];

        (void)snprintf(label, sizeof label, "{door=\"%s\",outcome=\"%s\"}", door,
                       outcomes[i].name);
        add_line(out, "gateway_requests_total", label, (int64_t)outcomes[i].value);
    }
}

static void add_times(const struct gateway_metrics *m, bool waits, const char *name,
                      struct op_buffer *out)
{
    for (int i = DOOR_NONE + 1; i < DOORS; i++) {
        char label[64];

        (void)snprintf(label, sizeof label, "door=\"%s\",", names[i]);
        metrics_histogram(out, name, label,
                          waits ? &m->doors[i].waits : &m->doors[i].calls);
    }
}

void gateway_metrics_text(const struct gateway_metrics *m,
                          const struct gateway_gauges *gauges, struct op_buffer *out)
{
#define X(field, name, help)                                                           \
    metrics_head(out, name, "gauge", help);                                            \
    add_line(out, name, "", gauges->field);
    GATEWAY_GAUGES(X)
#undef X
    metrics_head(
        out, "gateway_requests_total", "counter",
        "Requests by protocol (door) and outcome: done, refused (HTTP 4xx), failed "
        "(5xx), or gone (the client disconnected first)");
    for (int i = DOOR_NONE + 1; i < DOORS; i++) {
        add_outcomes(&m->doors[i], names[i], out);
    }
    metrics_head(out, "gateway_unsupported_total", "counter",
                 "Requests for a feature that is not supported, by protocol (door)");
    for (int i = DOOR_NONE + 1; i < DOORS; i++) {
        char label[64];

        (void)snprintf(label, sizeof label, "{door=\"%s\"}", names[i]);
        add_line(out, "gateway_unsupported_total", label,
                 (int64_t)m->doors[i].unsupported);
    }
    metrics_head(out, "gateway_request_seconds", "histogram",
                 "Time from a complete request to its response, by protocol (door), "
                 "excluding long polls");
    add_times(m, false, "gateway_request_seconds", out);
    metrics_head(out, "gateway_receive_seconds", "histogram",
                 "Time from a complete request to its response, for long polls");
    add_times(m, true, "gateway_receive_seconds", out);
}
