/* faults_real.c: the faults of a real cluster: a transfer of leadership, and the
 * operator's own --break and --repair. */
#include "broker/tool/drill/drill.h"

#include "proto/host_port.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define BEFORE_MS      2000
#define TRANSFER_TRIES 5
/* A command that returns before it takes effect gets at least this long. */
#define EFFECT_MS 3000

/* ---- confirmation ---- */

static void tell_plan(struct drill *d)
{
    const struct drill_options *o = &d->options;
    char hold[FORMAT_SPAN];

    format_span(o->hold_ms, hold);
    if (o->mode == MODE_TRANSFER) {
        journal_note(
            &d->journal,
            "plan for cluster %s: transfer leadership to another node, and back",
            d->monitor.cluster);
        return;
    }
    journal_note(&d->journal,
                 "plan for cluster %s: break the leader, now node %" PRIu64
                 ", with: %s",
                 d->monitor.cluster, d->monitor.leader, o->breaks);
    if (o->repair != NULL) {
        journal_note(&d->journal, "and repair it after %s with: %s", hold, o->repair);
    } else {
        journal_note(&d->journal,
                     "there is no --repair: a node without a supervisor that "
                     "restarts it stays down");
    }
}

/* Reads byte by byte, and keeps the monitor going meanwhile. */
static bool read_yes(struct drill *d)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    char answer[8] = "";
    size_t len = 0;
    char c = 0;

    while (c != '\n' && len < sizeof answer - 1) {
        if (poll(&input, 1, 0) != 1) {
            if (!drill_step(d)) {
                return false;
            }
        } else if (read(STDIN_FILENO, &c, 1) != 1) {
            break;
        } else if (strchr(" \t\r\n", c) == NULL) {
            answer[len++] = c;
        }
    }
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

bool drill_confirm(struct drill *d)
{
    const struct health *voters = &d->monitor.health.voters;
    bool yes;

    if (d->options.mode == MODE_TRANSFER && voters->voters < 2) {
        return journal_doubt(
            &d->journal,
            "cluster %s has only one voting node, so it cannot fail over: "
            "try --local",
            d->monitor.cluster);
    }
    if (d->options.mode == MODE_BREAK && health_may_fail(voters) == 0) {
        return journal_doubt(&d->journal,
                             "cluster %s cannot lose a node, so nothing was broken: it "
                             "needs three voting nodes, and has %u",
                             d->monitor.cluster, (unsigned)voters->voters);
    }
    tell_plan(d);
    if (d->options.yes) {
        return true;
    }
    format_print(stderr, "Run this drill on cluster %s? [y/N] ", d->monitor.cluster);
    yes = read_yes(d);
    if (!isatty(STDIN_FILENO)) {
        fputc('\n', stderr);
    }
    return drill_goes_on(d) &&
           (yes ||
            journal_doubt(&d->journal, "the plan was not confirmed, so nothing was "
                                       "done: answer yes, or use --yes"));
}

static bool prepare_fault(struct drill *d)
{
    if (!drill_await_health(d, "before a fault")) {
        return false;
    }
    others_refresh(&d->others);
    return true;
}

bool drill_await_others(struct drill *d)
{
    while (drill_step(d) && d->others.searching && d->monitor.leader != 0) {
    }
    return drill_goes_on(d);
}

/* ---- a transfer of leadership ---- */

static bool transfer(struct drill *d, uint64_t to)
{
    uint64_t from = d->monitor.leader;
    json_t *fault = drill_begin_fault(d, "transfer", from);
    struct hf_error error = {0};
    bool observed = false;

    journal_note(&d->journal,
                 "transfer leadership from node %" PRIu64 " to node %" PRIu64, from,
                 to);
    /* On a busy machine a transfer can time out, or a third node can win. */
    for (int i = 0; i < TRANSFER_TRIES && !observed; i++) {
        if (hf_transfer(drill_client(d), to, &error) == HF_E_ACCESS_DENIED ||
            !drill_await_recovery(d)) {
            break;
        }
        observed = d->monitor.leader == to;
    }
    drill_end_fault(d, fault, observed);
    if (!observed && drill_goes_on(d)) {
        journal_doubt(&d->journal, "the transfer to node %" PRIu64 " had no effect%s%s",
                      to, error.status != HF_OK ? ": " : "", error.sentence);
    }
    return drill_goes_on(d);
}

static uint64_t other_voter(const struct drill *d)
{
    uint64_t ids[HF_MEMBERS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < d->monitor.count; i++) {
        if (d->monitor.nodes[i].voter && d->monitor.nodes[i].id != d->monitor.leader) {
            ids[count++] = d->monitor.nodes[i].id;
        }
    }
    return count > 0 ? ids[(uint64_t)d->options.seed % count] : 0;
}

bool drill_transfer(struct drill *d)
{
    uint64_t first;

    if (!drill_pause(d, BEFORE_MS) || !prepare_fault(d)) {
        return false;
    }
    first = d->monitor.leader;
    return transfer(d, other_voter(d)) && drill_await_others(d) &&
           drill_pause(d, d->options.hold_ms) && prepare_fault(d) &&
           (d->monitor.leader == first || transfer(d, first)) && drill_await_others(d);
}

/* ---- the operator's commands ---- */

struct breaking {
    const struct monitor_node *node;
    uint64_t term;
    uint64_t failures;
    bool failed_over; /* Another node has confirmed a send, before any repair. */
    char variables[3][HF_ADDRESS_BYTES + 16];
    struct process breaks;
    struct process repair;
};

static bool start_command(struct drill *d, struct breaking *b, struct process *p,
                          const char *command)
{
    const char *set[] = {b->variables[0], b->variables[1], b->variables[2], NULL};
    int error = process_start_shell(p, command, (struct process_setup){.set = set});

    return error == 0 ||
           journal_doubt(&d->journal, "cannot run '%s': %s", command, strerror(error));
}

/* Tell how the command has ended, if it has. What it has started keeps running. */
static void collect(struct drill *d, struct process *p, const char *flag)
{
    char end[PROCESS_END_TEXT];

    if (p->pid == 0 || process_runs(p)) {
        return;
    }
    if (!process_succeeded(p)) {
        journal_warn(&d->journal, "%s %s", flag, process_end_text(p, end));
    }
    process_print_output(p, d->journal.out, flag);
    process_release(p);
}

/* An election alone is no effect, because it may have any cause. */
static bool has_effect(const struct breaking *b)
{
    return b->node->failures != b->failures;
}

static void notice_failover(const struct drill *d, struct breaking *b)
{
    b->failed_over |= drill_has_failed_over(d, b->node->id, b->term);
}

static const struct monitor_node *other_down(const struct drill *d,
                                             const struct breaking *b)
{
    for (size_t i = 0; i < d->monitor.count; i++) {
        const struct monitor_node *n = &d->monitor.nodes[i];

        if (n != b->node && n->voter && n->down) {
            return n;
        }
    }
    return NULL;
}

/* The hold begins when the command ends or takes effect. One that cuts its own
 * connection may never end. */
static void hold(struct drill *d, struct breaking *b)
{
    int64_t from_ms = drill_now_ms(d);

    while (b->breaks.pid != 0 && !has_effect(b) &&
           drill_now_ms(d) - from_ms < DRILL_PATIENCE_MS && drill_step(d)) {
        collect(d, &b->breaks, "--break");
    }
    from_ms = drill_now_ms(d);
    while (drill_step(d)) {
        int64_t held_ms = drill_now_ms(d) - from_ms;
        const struct monitor_node *other = other_down(d, b);

        collect(d, &b->breaks, "--break");
        notice_failover(d, b);
        if (other != NULL && d->options.repair != NULL) {
            journal_warn(&d->journal,
                         "node %" PRIu64 " failed too, so the repair ran early",
                         other->id);
            return;
        }
        if (d->options.repair == NULL && has_effect(b) && b->failed_over) {
            return;
        }
        if (held_ms >= d->options.hold_ms &&
            (d->options.repair != NULL || held_ms >= EFFECT_MS)) {
            return;
        }
    }
}

/* It runs however the drill has stopped. */
static void repair(struct drill *d, struct breaking *b)
{
    int64_t end_ms = drill_now_ms(d) + DRILL_PATIENCE_MS;

    collect(d, &b->breaks, "--break");
    if (b->breaks.pid != 0) {
        /* It must not take effect after the repair. */
        journal_warn(&d->journal, "--break was still running, and was killed");
        process_print_output(&b->breaks, d->journal.out, "--break");
        process_kill(&b->breaks);
    }
    journal_note(&d->journal, "repair node %" PRIu64, b->node->id);
    (void)start_command(d, b, &b->repair, d->options.repair);
    while (b->repair.pid != 0 && drill_now_ms(d) < end_ms && !drill_is_impatient()) {
        (void)drill_step(d);
        collect(d, &b->repair, "--repair");
    }
}

static void leave(struct drill *d, struct process *p, const char *flag)
{
    collect(d, p, flag);
    if (p->pid != 0) {
        journal_warn(&d->journal, "%s is still running, as process %d", flag,
                     (int)p->pid);
        process_release(p);
    }
}

static void aim(struct drill *d, struct breaking *b)
{
    char host[HF_ADDRESS_BYTES] = "";
    uint16_t port = 0;

    b->node = monitor_node(&d->monitor, d->monitor.leader);
    b->term = d->monitor.term;
    b->failures = b->node->failures;
    (void)host_port_split(b->node->address, 7400, host, sizeof host, &port);
    (void)snprintf(b->variables[0], sizeof b->variables[0], "DRILL_NODE=%" PRIu64,
                   b->node->id);
    (void)snprintf(b->variables[1], sizeof b->variables[1], "DRILL_HOST=%s", host);
    (void)snprintf(b->variables[2], sizeof b->variables[2], "DRILL_PORT=%u", port);
}

/* The cluster has recovered. That shows a failover only if another node took over. */
static void judge_break(struct drill *d, struct breaking *b)
{
    bool repaired = d->options.repair != NULL;

    if (!repaired) {
        notice_failover(d, b);
    }
    if (!has_effect(b)) {
        journal_doubt(&d->journal,
                      "--break had no effect: node %" PRIu64 " was not seen to fail%s",
                      b->node->id,
                      d->monitor.term != b->term
                          ? ", and an election alone may have another cause"
                          : "");
    } else if (!b->failed_over) {
        journal_doubt(
            &d->journal, "no other node took over from node %" PRIu64 " before %s",
            b->node->id,
            repaired ? "the repair: check the other nodes, or use a longer --hold"
                     : "it returned: use a fault that lasts longer");
    }
}

bool drill_break(struct drill *d)
{
    struct breaking b = {0};
    json_t *fault;

    if (!drill_pause(d, BEFORE_MS) || !prepare_fault(d)) {
        return false;
    }
    aim(d, &b);
    if (d->options.repair != NULL) {
        journal_note(&d->journal, "if the drill dies, set %s %s %s and run: %s",
                     b.variables[0], b.variables[1], b.variables[2], d->options.repair);
    }
    fault = drill_begin_fault(d, "break", b.node->id);
    journal_note(&d->journal, "break node %" PRIu64 " at %s", b.node->id,
                 b.node->address);
    if (start_command(d, &b, &b.breaks, d->options.breaks)) {
        hold(d, &b);
        if (d->options.repair != NULL) {
            drill_mark(d, fault, "repaired_ms");
            repair(d, &b);
        }
    }
    if (drill_await_recovery(d)) {
        judge_break(d, &b);
    }
    drill_end_fault(d, fault, has_effect(&b));
    (void)drill_await_others(d);
    leave(d, &b.breaks, "--break");
    leave(d, &b.repair, "--repair");
    return drill_goes_on(d);
}
