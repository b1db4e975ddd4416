/* faults_local.c: the faults of `drill --local`, in an order that the seed decides. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/worker.h"
#include "proto/client/backoff.h"

#define BETWEEN_MS 1000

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

static void repair(struct drill *d, enum drill_fault fault, unsigned node)
{
    struct sandbox *s = &d->sandbox;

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
    observed = observed && (node != leader || drill_await_failover(d, leader, term));
    if (observed && drill_pause(d, d->options.hold_ms) && d->worker != NULL &&
        node != 0) {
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
