/* tool_summary.c: see tool_summary.h.
 *
 * The tables list the keys of all scenarios in the order of the output. A row is printed
 * if the result has its key. */
#include "broker/tool/bench/tool_summary.h"

#include "broker/tool/tool_format.h"

#include <string.h>

#define LABEL_COLUMNS 26
#define NUMBER_BYTES  32

enum unit {
    COUNT,
    COUNT_IF_ANY,
    PER_SECOND,
    BYTES,
    BYTES_PER_SECOND,
    SPAN,
    YES_NO,
    TEXT
};

struct row {
    const char *key;
    const char *label;
    enum unit unit;
};

struct latency {
    const char *key;
    const char *label;
    double per_ms; /* units of the histogram in a millisecond */
};

static const struct row settings[] = {
    {"scenario", "Scenario", TEXT},
    {"producers", "Producers", COUNT_IF_ANY},
    {"consumers", "Consumers", COUNT_IF_ANY},
    {"connections", "Connections", COUNT},
    {"queues", "Queues", COUNT},
    {"groups", "Message groups", COUNT},
    {"subscribers", "Subscribers", COUNT},
    {"size", "Body size", BYTES},
    {"batch", "Messages per request", COUNT},
    {"receive", "Messages per receive", COUNT},
    {"slots", "Slots of each worker", COUNT},
    {"inflight", "Requests per connection", COUNT},
    {"window", "Most messages in flight", COUNT},
    {"backlog", "Backlog", COUNT},
    {"ms", "Duration", SPAN},
    {NULL, NULL, COUNT},
};

static const struct row outcomes[] = {
    {"rate", "Throughput", PER_SECOND},
    {"byte_rate", "Throughput of bodies", BYTES_PER_SECOND},
    {"send_rate", "Send rate", PER_SECOND},
    {"fill_rate", "Send rate of the backlog", PER_SECOND},
    {"release_rate", "Release rate", PER_SECOND},
    {"ack_rate", "Ack rate", PER_SECOND},
    {"released_ms", "All released after", SPAN},
    {"routed_ms", "All routed after", SPAN},
    {"held", "Timers held", COUNT},
    {"routed", "Timers routed", COUNT},
    {"sent", "Sent", COUNT},
    {"received", "Received", COUNT},
    {"acked", "Acked", COUNT},
    {"sent_in_time", "All sent before due", YES_NO},
    {"drained", "All acked at the end", YES_NO},
    {"leader_changed", "Leader changed", YES_NO},
    {"early", "Early", COUNT},
    {"early_by_own_clock", "Early by the local clock", COUNT_IF_ANY},
    {"missing", "Missing", COUNT},
    {"out_of_order", "Out of order", COUNT},
    {"duplicates", "Duplicates", COUNT_IF_ANY},
    {"other_queue_errors", "Errors in another queue", COUNT_IF_ANY},
    {"errors", "Errors", COUNT},
    {"first_error", "First error", TEXT},
    {NULL, NULL, COUNT},
};

static const struct latency latencies[] = {
    {"latency_us", "Send", 1000},
    {"send_us", "Send", 1000},
    {"receive_us", "Receive", 1000},
    {"ack_us", "Ack", 1000},
    {"end_to_end_us", "From send to receive", 1000},
    {"round_trip_us", "From send to ack", 1000},
    {"late_ms", "From due time to receive", 1},
    {"reschedule_us", "Reschedule", 1000},
    {"cancel_us", "Cancel", 1000},
    {"list_us", "List 100", 1000},
    {"count_us", "Count a span", 1000},
    {"count_by_hour_us", "Count a span by hour", 1000},
    {"other_queue_calm_us", "Another queue, before", 1000},
    {"other_queue_during_us", "Another queue, meanwhile", 1000},
    {NULL, NULL, 1},
};

static double number_at(const json_t *object, const char *key)
{
    return json_number_value(json_object_get(object, key));
}

/* 1234567 as "1,234,567". */
static void print_grouped(FILE *out, double value)
{
    char digits[NUMBER_BYTES];
    size_t len;

    snprintf(digits, sizeof digits, "%.0f", value);
    len = strlen(digits);
    for (size_t i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0) {
            fputc(',', out);
        }
        fputc(digits[i], out);
    }
}

static void print_value(FILE *out, const json_t *value, enum unit unit)
{
    double number = json_number_value(value);
    char span[FORMAT_SPAN];

    switch (unit) {
    case COUNT:
    case COUNT_IF_ANY:
        print_grouped(out, number);
        break;
    case PER_SECOND:
        print_grouped(out, number);
        fputs(" messages/s", out);
        break;
    case BYTES:
        print_grouped(out, number);
        fputs(" bytes", out);
        break;
    case BYTES_PER_SECOND:
        fprintf(out, "%.*f MB/s", number < 1e6 ? 3 : 1, number / 1e6);
        break;
    case SPAN:
        format_span((int64_t)number, span);
        fputs(span, out);
        break;
    case YES_NO:
        fputs(json_is_true(value) ? "yes" : "no", out);
        break;
    case TEXT:
        format_text(out, hf_data(json_string_value(value), json_string_length(value)));
        break;
    }
}

static void print_rows(FILE *out, const json_t *result, const struct row *rows)
{
    for (const struct row *row = rows; row->key != NULL; row++) {
        const json_t *value = json_object_get(result, row->key);

        if (value != NULL &&
            (row->unit != COUNT_IF_ANY || json_number_value(value) > 0)) {
            fprintf(out, "%-*s", LABEL_COLUMNS, row->label);
            print_value(out, value, row->unit);
            fputc('\n', out);
        }
    }
}

static void print_latencies(FILE *out, const json_t *result)
{
    static const char *const columns[] = {"p50", "p99", "p99.9", "max"};
    bool first = true;

    for (const struct latency *row = latencies; row->key != NULL; row++) {
        const json_t *histogram = json_object_get(result, row->key);

        if (number_at(histogram, "count") == 0) {
            continue;
        }
        if (first) {
            fprintf(out, "\n%-*s%10s%10s%10s%10s\n", LABEL_COLUMNS, "Latency in ms",
                    columns[0], columns[1], columns[2], columns[3]);
            first = false;
        }
        fprintf(out, "%-*s", LABEL_COLUMNS, row->label);
        for (size_t i = 0; i < sizeof columns / sizeof *columns; i++) {
            fprintf(out, "%10.*f", row->per_ms > 1 ? 2 : 0,
                    number_at(histogram, columns[i]) / row->per_ms);
        }
        fputc('\n', out);
    }
}

static void print_costs(FILE *out, const json_t *costs)
{
    if (costs == NULL) {
        return;
    }
    fputs("\nCost per message, summed over the nodes of --http\n", out);
    fprintf(out, "%-*s%.1f microseconds\n", LABEL_COLUMNS, "CPU time",
            number_at(costs, "cpu_us"));
    fprintf(out, "%-*s", LABEL_COLUMNS, "Written to disk");
    print_value(out, json_object_get(costs, "disk_bytes"), BYTES);
    fprintf(out, "\n%-*s%.3f\n", LABEL_COLUMNS, "Log syncs",
            number_at(costs, "log_syncs"));
}

static void print_node(FILE *out, const json_t *node)
{
    const json_t *longest =
        json_object_get(json_object_get(node, "loop_turn"), "max_below_ms");

    fputs("Node ", out);
    print_value(out, json_object_get(node, "http"), TEXT);
    fprintf(out, ": %.0f elections won, ", number_at(node, "terms_served"));
    if (json_is_number(longest)) {
        fprintf(out, "longest event loop turn below %g ms\n",
                json_number_value(longest));
    } else {
        fputs("longest event loop turn above the largest bucket\n", out);
    }
}

/* The steps of a growing schedule. The bytes are those of the node that wrote the most. */
static void print_steps(FILE *out, const json_t *steps)
{
    static const char *const probes[] = {"reschedule_us", "cancel_us", "list_us",
                                         "count_us"};

    if (json_array_size(steps) > 0) {
        fprintf(out, "\n%12s%12s%12s%12s%12s%12s%12s\n", "Scheduled", "Sends/s",
                "MB written", "Reschedule", "Cancel", "List", "Count");
    }
    for (size_t i = 0; i < json_array_size(steps); i++) {
        const json_t *step = json_array_get(steps, i);
        const json_t *nodes = json_object_get(step, "nodes");
        char written[NUMBER_BYTES] = "-";
        double most = 0;

        for (size_t n = 0; n < json_array_size(nodes); n++) {
            const double bytes = number_at(json_array_get(nodes, n), "written_bytes");

            most = bytes > most ? bytes : most;
            snprintf(written, sizeof written, "%.0f", most / 1e6);
        }
        fprintf(out, "%12.0f%12.0f%12s", number_at(step, "scheduled"),
                number_at(step, "send_rate"), written);
        for (size_t p = 0; p < sizeof probes / sizeof *probes; p++) {
            const json_t *histogram = json_object_get(step, probes[p]);

            if (histogram != NULL) {
                fprintf(out, "%9.2f ms", number_at(histogram, "p50") / 1000);
            }
        }
        fputc('\n', out);
    }
}

void summary_print(FILE *out, const json_t *result)
{
    const json_t *nodes = json_object_get(result, "nodes");

    print_rows(out, result, settings);
    fputc('\n', out);
    print_rows(out, result, outcomes);
    print_latencies(out, result);
    print_steps(out, json_object_get(result, "steps"));
    print_costs(out, json_object_get(result, "per_message"));
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        fputs(i == 0 ? "\n" : "", out);
        print_node(out, json_array_get(nodes, i));
    }
}
