/* faults_local.c: the faults of `drill --local`, in an order that the seed decides. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/worker.h"
#include "proto/client/backoff.h"

#define BETWEEN_MS 1000
/* A slow node is paused for less than the election timeout, so only it can end its term. */
#define SLOW_PAUSE_MS 150
#define SLOW_RUN_MS   15

static bool inject(struct drill *d, enum drill_fault fault, unsigned node)
{
    struct sandbox *s = &d->sandbox;

    switch (fault) {
    case FAULT_CRASH:
        journal_note(&d->journal, "crash node %u", node);
        sandbox_kill(s, node, node);
        return true;
    case FAULT_FREEZE:
        journal_note(&d->journal, "freeze node %u", node);
        sandbox_freeze(s, node, true);
        return true;
    case FAULT_ISOLATE:
        journal_note(&d->journal, "isolate node %u from the other nodes", node);
        links_isolate(s->links, node);
        return true;
    case FAULT_SLOW:
        journal_note(&d->journal, "slow node %u down: it runs for %d ms in every %d",
                     node, SLOW_RUN_MS, SLOW_RUN_MS + SLOW_PAUSE_MS);
        return true;
    case FAULT_WIPE:
        journal_note(&d->journal, "crash node %u, a follower, and wipe its disk", node);
        sandbox_kill(s, node, node);
        return sandbox_wipe(s, node);
    default:
        journal_note(&d->journal, "crash all nodes at once");
        sandbox_kill(s, 1, SANDBOX_NODES);
        return true;
    }
}

/* One period of a slow node. It runs afterwards. */
static bool throttle(struct drill *d, unsigned node)
{
    d->hurries = true;
    sandbox_freeze(&d->sandbox, node, true);
    (void)drill_pause(d, SLOW_PAUSE_MS);
    sandbox_freeze(&d->sandbox, node, false);
    (void)drill_pause(d, SLOW_RUN_MS);
    d->hurries = false;
    return drill_goes_on(d);
}

static bool await_handover(struct drill *d, unsigned node, uint64_t term, json_t *entry)
{
    int64_t began_ms = drill_now_ms(d);
    int64_t took_ms;
    const struct health_condition *condition;
    char span[FORMAT_SPAN];

    do {
        (void)throttle(d, node);
        took_ms = drill_now_ms(d) - began_ms;
    } while (drill_goes_on(d) && !drill_has_failed_over(d, node, term) &&
             took_ms < d->options.recover_ms);
    format_span(took_ms, span);
    if (!drill_has_failed_over(d, node, term)) {
        return drill_goes_on(d) &&
               journal_fail(
                   &d->journal,
                   "the slow node %u did not hand over within %s (--recover-within)",
                   node, span);
    }
    condition = tool_health_condition(&d->monitor.health, node);
    if (condition->grade != HEALTH_SLOW) {
        return journal_doubt(
            &d->journal,
            "node %u lost an election before it was found slow: try a quieter machine",
            node);
    }
    journal_note(&d->journal, "node %u handed over after %s, because it is %s", node,
                 span, condition->text);
    json_object_set_new(entry, "handover_ms", json_integer(took_ms));
    return true;
}

static bool hold(struct drill *d, enum drill_fault fault, unsigned node)
{
    int64_t end_ms = drill_now_ms(d) + d->options.hold_ms;

    while ((fault == FAULT_SLOW ? throttle(d, node) : drill_step(d)) &&
           drill_now_ms(d) < end_ms) {
    }
    return drill_goes_on(d);
}

static void repair(struct drill *d, enum drill_fault fault, unsigned node)
{
    struct sandbox *s = &d->sandbox;

    if (fault == FAULT_SLOW) {
        journal_note(&d->journal, "node %u runs at full speed", node);
        return;
    }
    if (fault == FAULT_FREEZE) {
        journal_note(&d->journal, "resume node %u", node);
        sandbox_freeze(s, node, false);
    } else if (fault == FAULT_ISOLATE) {
        journal_note(&d->journal, "reconnect node %u", node);
        links_isolate(s->links, 0);
    } else if (fault == FAULT_CRASH_ALL) {
        journal_note(&d->journal, "start all nodes");
    } else {
        journal_note(&d->journal, "start node %u", node);
    }
    for (unsigned i = 1; i <= SANDBOX_NODES; i++) {
        if (i != node && fault != FAULT_CRASH_ALL) {
            continue;
        }
        if (fault != FAULT_FREEZE && fault != FAULT_ISOLATE) {
            (void)sandbox_start(s, i); /* A failure stops the drill. */
        }
        monitor_expect_return(&d->monitor, i);
    }
}

static bool run_fault(struct drill *d, enum drill_fault fault, struct backoff *random)
{
    const char *name = drill_fault_names[fault];
    unsigned leader = (unsigned)d->monitor.leader;
    unsigned follower =
        (leader + (unsigned)backoff_draw(random, 1)) % SANDBOX_NODES + 1;
    unsigned node = fault == FAULT_CRASH_ALL ? 0
                    : fault == FAULT_WIPE    ? follower
                                             : leader;
    uint64_t term = d->monitor.term;
    json_t *entry = drill_begin_fault(d, name, node);
    bool observed;

    d->monitor.tells = false; /* The next line says it. */
    observed = inject(d, fault, node);
    if (d->worker != NULL) {
        worker_continue(d->worker);
    }
    observed =
        observed &&
        (fault == FAULT_SLOW ? await_handover(d, node, term, entry)
                             : node != leader || drill_await_failover(d, leader, term));
    if (observed && hold(d, fault, node) && d->worker != NULL && node != 0) {
        (void)worker_after_fault(d, name);
    }
    repair(d, fault, node);
    drill_mark(d, entry, "repaired_ms");
    d->monitor.tells = true;
    if (drill_await_recovery(d) && d->worker != NULL && node == 0) {
        (void)worker_after_fault(d, name);
    }
    drill_end_fault(d, entry, observed);
    return drill_goes_on(d);
}

bool drill_local_faults(struct drill *d)
{
    enum drill_fault order[FAULTS];
    struct backoff random;
    int count = 0;

    backoff_init(&random, (uint64_t)d->options.seed);
    for (int fault = 0; fault < FAULTS; fault++) {
        if (d->options.faults[fault]) {
            /* A worker meets them in the order of the manual. */
            int place = d->worker != NULL ? count : (int)backoff_draw(&random, count);

            order[count] = (enum drill_fault)fault;
            order[count++] = order[place];
            order[place] = (enum drill_fault)fault;
        }
    }
    for (int i = 0; i < count; i++) {
        if (!drill_pause(d, BETWEEN_MS) || !drill_await_health(d, "before a fault") ||
            (d->worker != NULL && (!worker_catch(d, drill_fault_names[order[i]]) ||
                                   !drill_await_health(d, "before a fault"))) ||
            !run_fault(d, order[i], &random)) {
            return false;
        }
    }
    return true;
}
