/* result.c: the result of a drill as one object. docs/failover-testing.md lists its keys,
 * and programs rely on them. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/worker.h"
#include "proto/clock.h"

#include <string.h>

static json_t *count(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *versions(const struct drill *d)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < d->monitor.count; i++) {
        const struct monitor_node *n = &d->monitor.nodes[i];

        json_array_append_new(nodes,
                              json_pack("{s:o, s:o, s:o}", "node", count(n->id),
                                        "address", journal_text("%s", n->address),
                                        "version", journal_text("%s", n->version)));
    }
    return json_pack("{s:s, s:o}", "cli", HOLDFAST_VERSION, "nodes", nodes);
}

static json_t *counts(const struct checker *c)
{
    json_t *all = json_pack("{s:o, s:o, s:o, s:o}", "confirmed", count(c->confirmed),
                            "unknown", count(c->unknown), "rejected",
                            count(c->rejected), "redelivered", count(c->redelivered));

    for (int i = 0; i < VIOLATION_KINDS; i++) {
        json_object_set_new(all, checker_violation_name((enum checker_violation)i),
                            count(c->violations[i]));
    }
    return all;
}

static json_t *checks(const struct drill *d)
{
    json_t *all = json_array();

    for (unsigned rule = 1; rule <= CHECKER_RULES; rule++) {
        /* Rules 1, 6 and 7 can be judged only when the queues are empty. */
        bool judged = d->checker.confirmed > 0 && !d->altered &&
                      !d->checker.out_of_memory &&
                      (d->drained || (rule >= 2 && rule <= 5));
        const char *result = checker_rule_violations(&d->checker, rule) > 0 ? "broken"
                             : !judged ? "not checked"
                             : rule == 7 && d->digests != DIGESTS_SAME
                                 ? "held without digests"
                                 : "held";

        json_array_append_new(all,
                              json_pack("{s:i, s:s, s:s}", "rule", (int)rule, "text",
                                        checker_rule_text(rule), "result", result));
    }
    return all;
}

static json_t *latency(const struct pauses *p)
{
    json_t *points = json_array();
    size_t used = PAUSES_POINTS;

    while (used > 0 && p->points[used - 1] == 0) {
        used--;
    }
    for (size_t i = 0; i < used; i++) {
        json_array_append_new(points, p->points[i] != 0 ? json_integer(p->points[i] - 1)
                                                        : json_null());
    }
    return json_pack("{s:I, s:o}", "interval_ms", (json_int_t)pauses_interval_ms(p),
                     "max_ms", points);
}

static bool was_observed(const struct drill *d, const char *name)
{
    for (size_t i = 0; i < json_array_size(d->faults); i++) {
        const json_t *fault = json_array_get(d->faults, i);

        if (json_is_true(json_object_get(fault, "observed")) &&
            strcmp(json_string_value(json_object_get(fault, "fault")), name) == 0) {
            return true;
        }
    }
    return false;
}

static json_t *not_tested(const struct drill *d)
{
    static const char *const local[FAULTS] = {"a crashed leader",     "a frozen leader",
                                              "a network partition",  "a lost disk",
                                              "a crash of all nodes", "a slow leader"};
    json_t *all = json_pack("[s, s]", "power loss", "disk failure");
    enum drill_mode mode = d->options.mode;

    for (int fault = 0; fault < FAULTS && d->options.local; fault++) {
        if (!was_observed(d, drill_fault_names[fault])) {
            json_array_append_new(all, json_string(local[fault]));
        }
    }
    if (mode == MODE_TRANSFER) {
        json_array_append_new(all, json_string("a crashed, frozen or isolated node"));
    } else if (mode == MODE_BREAK) {
        json_array_append_new(all, json_string("faults other than that of --break"));
    } else if (mode == MODE_WATCH && d->leader_changes == 0) {
        json_array_append_new(all, json_string("failover"));
    }
    if (mode == MODE_WORKER) {
        worker_not_tested(d, all);
    }
    return all;
}

json_t *drill_result(struct drill *d)
{
    static const char *const digests[] = {"skipped", "same", "different",
                                          "not comparable"};
    json_t *reasons = json_copy(d->journal.failures);
    json_t *result;

    json_array_extend(reasons, d->journal.doubts);
    /* clang-format off */
    result = json_pack(
        "{s:s, s:o, s:s, s:o, s:I, s:I, s:I, s:o, s:o, s:b, s:o, s:O?, s:I, s:I, s:O, s:O,"
        " s:I, s:s, s:o?, s:b, s:o?, s:o?, s:o, s:O, s:O, s:o, s:o}",
        "verdict", journal_verdict(&d->journal),
        "reasons", reasons,
        "mode", drill_mode_names[d->options.mode],
        "cluster", journal_text("%s", d->monitor.cluster),
        "seed", (json_int_t)d->options.seed,
        "started_at", (json_int_t)d->started_at,
        "duration_ms", (json_int_t)journal_at_ms(&d->journal),
        "versions", versions(d),
        "counts", counts(&d->checker),
        "drained", d->drained,
        "checks", checks(d),
        "violation", d->checker.first,
        "longest_pause_ms", (json_int_t)d->pauses.longest_ms,
        "stalled_ms", (json_int_t)stopwatch_stalled_ms(&d->stopwatch, clock_mono_ms()),
        "faults", d->faults,
        "outages", d->monitor.outages,
        "leader_changes", (json_int_t)d->leader_changes,
        "digests", digests[d->digests],
        "other_clients", others_json(&d->others),
        "other_clients_denied", d->others.denied,
        "worker", d->worker != NULL ? worker_json(d->worker) : NULL,
        "check_passed", d->check_ran ? json_boolean(d->check_passed) : NULL,
        "not_tested", not_tested(d),
        "warnings", d->journal.warnings,
        "timeline", d->journal.timeline,
        "timeline_omitted", count(d->journal.omitted),
        "latency", latency(&d->pauses));
    /* clang-format on */
    json_object_set_new(result, "summary", drill_summary(result));
    return result;
}
