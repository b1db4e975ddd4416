/* summary.c: the verdict in words, for the terminal and the report. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/fields.h"

#include <inttypes.h>

#define LISTED_MAX 10u /* Lines of one kind. --json has the rest. */

/* Text by value, so that several can be arguments of one call. */
struct words {
    char text[FORMAT_SPAN];
};

static struct words span(int64_t ms)
{
    struct words w;

    format_span(ms, w.text);
    return w;
}

/* 1,260 */
static struct words number(const json_t *object, const char *key)
{
    char digits[24];
    int len = snprintf(digits, sizeof digits, "%" PRId64, field_number(object, key));
    struct words w = {""};

    for (int i = 0, at = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0) {
            w.text[at++] = ',';
        }
        w.text[at++] = digits[i];
    }
    return w;
}

#define SAY(lines, ...) json_array_append_new(lines, journal_text(__VA_ARGS__))

static void say_rest(json_t *lines, const json_t *list)
{
    if (json_array_size(list) > LISTED_MAX) {
        SAY(lines, "and %zu more", json_array_size(list) - LISTED_MAX);
    }
}

static void say_violation(json_t *lines, const json_t *violation)
{
    const json_t *history = json_object_get(violation, "history");

    if (history == NULL) {
        return;
    }
    SAY(lines,
        "history of message %" PRId64 ", id %s:", field_number(violation, "message"),
        json_object_get(violation, "id") != NULL ? field_text(violation, "id")
                                                 : "unknown");
    for (size_t i = 0; i < json_array_size(history); i++) {
        const json_t *step = json_array_get(history, i);

        SAY(lines, "%9.3f s  %s", (double)field_number(step, "at_ms") / 1000,
            field_text(step, "text"));
    }
}

static bool has_checked(const json_t *result)
{
    const json_t *checks = json_object_get(result, "checks");

    for (size_t i = 0; i < json_array_size(checks); i++) {
        if (!field_is(json_array_get(checks, i), "result", "not checked")) {
            return true;
        }
    }
    return false;
}

static void say_counts(json_t *lines, const json_t *result)
{
    const json_t *c = json_object_get(result, "counts");
    bool drained = field_true(result, "drained");
    const char *digests =
        field_is(result, "digests", "same")        ? "all nodes have the same state"
        : field_is(result, "digests", "different") ? "the nodes have different states"
        : field_is(result, "digests", "skipped") && field_is(result, "verdict", "PASS")
            ? "digests skipped (--digest compares them)"
            : "digests not compared";

    if (has_checked(result)) {
        SAY(lines,
            "%s confirmed sends: %s%s, %s stored twice, %s delivered after an ack, "
            "%s early, %s out of order",
            number(c, "confirmed").text, drained ? number(c, "lost").text : "",
            drained ? " lost" : "losses not checked", number(c, "stored_twice").text,
            number(c, "delivered_after_ack").text, number(c, "early").text,
            number(c, "out_of_order").text);
    } else {
        SAY(lines, "%s confirmed sends: not checked", number(c, "confirmed").text);
    }
    SAY(lines, "longest pause %s; %s",
        span(field_number(result, "longest_pause_ms")).text, digests);
    if (field_number(c, "unknown") + field_number(c, "rejected") > 0) {
        SAY(lines, "unconfirmed sends: %s with an unknown outcome, %s rejected",
            number(c, "unknown").text, number(c, "rejected").text);
    }
    if (field_number(c, "redelivered") > 0) {
        SAY(lines, "%s redelivered after an expired lease, which is allowed",
            number(c, "redelivered").text);
    }
    if (field_number(result, "stalled_ms") >= DRILL_TOLD_STALL_MS) {
        SAY(lines, "the drill itself stalled for %s in all, which counts as no pause",
            span(field_number(result, "stalled_ms")).text);
    }
}

static void say_faults(json_t *lines, const json_t *faults)
{
    for (size_t i = 0; i < json_array_size(faults); i++) {
        const json_t *f = json_array_get(faults, i);
        char node[32] = "";

        if (field_is(f, "fault", "sigterm") || field_is(f, "fault", "sigkill")) {
            continue; /* They are steps of the worker. */
        }
        if (field_number(f, "node") != 0) {
            (void)snprintf(node, sizeof node, " of node %" PRId64,
                           field_number(f, "node"));
        }
        if (json_object_get(f, "handover_ms") != NULL) {
            SAY(lines,
                "slow leader: node %" PRId64 " handed over after %s; longest pause %s",
                field_number(f, "node"), span(field_number(f, "handover_ms")).text,
                span(field_number(f, "pause_ms")).text);
        } else if (field_true(f, "observed")) {
            SAY(lines, "%s%s: longest pause %s", field_text(f, "fault"), node,
                span(field_number(f, "pause_ms")).text);
        } else {
            SAY(lines, "%s%s: no effect was observed", field_text(f, "fault"), node);
        }
    }
}

static void say_observed(json_t *lines, const json_t *result)
{
    const json_t *outages = json_object_get(result, "outages");
    int64_t changes = field_number(result, "leader_changes");

    SAY(lines, "observed: %s%" PRId64 " leader change%s",
        json_array_size(outages) == 0 ? "no node failed; " : "", changes,
        changes == 1 ? "" : "s");
    for (size_t i = 0; i < json_array_size(outages) && i < LISTED_MAX; i++) {
        const json_t *o = json_array_get(outages, i);
        bool ended = json_object_get(o, "ended_ms") != NULL;

        SAY(lines, "node %" PRId64 " failed at %.1f s, and %s%s",
            field_number(o, "node"), (double)field_number(o, "at_ms") / 1000,
            ended ? "was back after " : "did not return",
            ended ? span(field_number(o, "ended_ms") - field_number(o, "at_ms")).text
                  : "");
    }
    say_rest(lines, outages);
}

static void say_others(json_t *lines, const json_t *result)
{
    const json_t *others = json_object_get(result, "other_clients");
    const json_t *missing = json_object_get(others, "missing");

    if (field_true(result, "other_clients_denied")) {
        SAY(lines,
            "other clients: not checked, because that needs the permission cluster");
    } else if (json_is_object(others) && field_number(others, "consumers") == 0) {
        if (field_number(others, "unchecked") == 0) {
            SAY(lines, "other clients: none was receiving");
        }
    } else if (json_is_object(others) && field_number(others, "reconnected") == 0) {
        SAY(lines, "other clients: 0 of %s reconnected",
            number(others, "consumers").text);
    } else if (json_is_object(others)) {
        /* They are listed a few times a second, so a finer time would mislead. */
        SAY(lines, "other clients: %s of %s reconnected within %" PRId64 " s",
            number(others, "reconnected").text, number(others, "consumers").text,
            field_number(others, "within_ms") / 1000 + 1);
    }
    for (size_t i = 0; i < json_array_size(missing) && i < LISTED_MAX; i++) {
        const json_t *c = json_array_get(missing, i);

        SAY(lines, "not seen again: %s (%s), which was receiving from %s",
            field_is(c, "name", "") ? "a client without a name" : field_text(c, "name"),
            field_text(c, "host"), field_text(c, "queue"));
    }
    say_rest(lines, missing);
    if (field_number(others, "unchecked") > 0) {
        SAY(lines,
            "other clients: %s not checked, because the new leader was not seen for "
            "long enough",
            number(others, "unchecked").text);
    }
}

/* One line with the items of a list, or with one field of each. */
static json_t *joined(const char *title, const json_t *list, const char *key)
{
    json_t *line = json_string(title);
    const char *separator = "";

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        json_t *before = line;

        if (key == NULL || field_true(item, "passed")) {
            line = journal_text("%s%s%s", json_string_value(before), separator,
                                key != NULL ? field_text(item, key)
                                            : json_string_value(item));
            separator = ", ";
            json_decref(before);
        }
    }
    return line;
}

static void say_worker(json_t *lines, const json_t *result)
{
    const json_t *worker = json_object_get(result, "worker");
    const json_t *steps = json_object_get(worker, "steps");

    if (field_true(json_array_get(steps, 0), "passed")) {
        json_array_append_new(lines, joined("the worker passed: ", steps, "step"));
    }
    if (field_true(result, "check_passed")) {
        SAY(lines, "--check succeeded");
    } else if (json_is_object(worker) &&
               json_is_null(json_object_get(result, "check_passed"))) {
        SAY(lines, "side effects were not checked%s",
            field_is(result, "verdict", "PASS") ? ": use --check" : "");
    }
}

json_t *drill_summary(const json_t *result)
{
    const json_t *counts = json_object_get(result, "counts");
    const json_t *warnings = json_object_get(result, "warnings");
    json_t *lines = json_deep_copy(json_object_get(result, "reasons"));

    say_violation(lines, json_object_get(result, "violation"));
    if (field_number(counts, "confirmed") + field_number(counts, "unknown") +
            field_number(counts, "rejected") >
        0) {
        say_counts(lines, result);
        say_faults(lines, json_object_get(result, "faults"));
        if (field_is(result, "mode", "watch")) {
            say_observed(lines, result);
        }
    }
    say_others(lines, result);
    say_worker(lines, result);
    for (size_t i = 0; i < json_array_size(warnings) && i < LISTED_MAX; i++) {
        SAY(lines, "warning: %s", json_string_value(json_array_get(warnings, i)));
    }
    say_rest(lines, warnings);
    json_array_append_new(
        lines, joined("not tested: ", json_object_get(result, "not_tested"), NULL));
    if (!field_is(result, "verdict", "PASS") && field_is(result, "mode", "local")) {
        SAY(lines, "to repeat these faults, add --seed %" PRId64,
            field_number(result, "seed"));
    }
    return lines;
}
