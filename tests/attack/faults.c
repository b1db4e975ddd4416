/* faults.c: see faults.h. */
#include "tests/attack/faults.h"

#include "proto/check.h"
#include "raftlog/node/propose/voter_clocks.h"
#include "tests/lib/probe.h"
#include "tests/lib/rot.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define TERM_MS TIMELY_MS(30000) /* 10 s are promised */
#define REFILL_WAIT_MS 6000
#define HOLD_MS 4000
#define NOTICE_MS 15000 /* after this long, a check that passes must be true */
#define SERVICE_MS 30000
#define DISK_NOTICE_MS 2000 /* A node looks at its disk once a second. */
#define STARVE_RUN_MS 2
#define STARVE_PAUSE_MS 198

const char *const fault_texts[FAULTS] = {
#define X(name, weight, text) text,
    FAULT_MAP(X)
#undef X
};

static const unsigned fault_weights[FAULTS] = {
#define X(name, weight, text) weight,
    FAULT_MAP(X)
#undef X
};

static int64_t below(struct nemesis *n, int64_t limit)
{
    return limit > 0 ? (int64_t)(probe_random(&n->random) % (uint64_t)limit) : 0;
}

static int any_node(struct nemesis *n)
{
    return 1 + (int)below(n, n->c->count);
}

static bool runs(const struct nemesis *n, int node)
{
    return n->c->node[node].pid > 0;
}

static void note(struct nemesis *n, enum fault fault, int node, bool ends)
{
    struct event e = {.kind = EVENT_FAULT,
                      .sender = EVENT_NO_SENDER,
                      .asked_ms = probe_mono_ms(),
                      .got_ms = probe_mono_ms(),
                      .node = (uint8_t)node,
                      .state = (uint8_t)fault,
                      .flags = ends ? EVENT_ENDS : 0};

    history_add(n->h, &e);
    if (!ends) {
        n->counts[fault]++;
    }
}

/* The node that believes to lead in the highest term; 0 = none does. */
static int find_leader(struct nemesis *n)
{
    uint64_t term = 0;
    int leader = 0;

    for (int i = 1; i <= n->c->count; i++) {
        struct answer a = {0};

        if (node_status(n->c, i, false, &a) == HF_OK &&
            slice_equal(a.reply.node_status.state, slice_text("leader")) &&
            a.reply.node_status.term >= term) {
            term = a.reply.node_status.term;
            leader = i;
        }
        answer_done(&a);
    }
    return leader;
}

static int leader_or_any(struct nemesis *n)
{
    int leader = find_leader(n);

    return leader != 0 ? leader : any_node(n);
}

/* ---- processes ---- */

static void forget_process(struct nemesis *n, int node)
{
    n->c->node[node].pid = 0;
    n->c->node[node].paused = false;
}

static void show_stacks(struct nemesis *n, int node)
{
    char pid[16];
    const char *argv[] = {"/usr/bin/gdb",           "-p", pid, "-batch", "-ex",
                          "thread apply all bt 12", NULL};
    struct run r;

    snprintf(pid, sizeof pid, "%d", (int)n->c->node[node].pid);
    run_program(argv, NULL, 0, 20000, &r);
    printf("--- stacks of node %d\n%s\n", node, r.exit_code == 0 ? r.out : "(no gdb)");
    run_done(&r);
}

static void kill_node(struct nemesis *n, int node)
{
    if (runs(n, node)) {
        node_kill(n->c, node);
    }
}

static int code_of(int status)
{
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* A reaped node ended because of what its disk holds: do what it says. */
static bool obey_rotten(struct nemesis *n, int node, int status)
{
    char words[4096];
    bool wiped = false;

    return node == n->rotten && rot_obey(n->c, node, code_of(status), &wiped, words);
}

static bool ran_out_of_space(const struct nemesis *n, int node, int status)
{
    return n->no_space[node] && code_of(status) == 1;
}

static void term_node(struct nemesis *n, int node)
{
    int status;

    if (!runs(n, node) || n->c->node[node].paused) {
        return;
    }
    node_signal_term(n->c, node);
    status = probe_wait(n->c->node[node].pid, TERM_MS);
    if (status == -1) {
        violation(n->v, "node %d did not end within %d ms of SIGTERM", node, TERM_MS);
        show_stacks(n, node);
        node_kill(n->c, node);
        return;
    }
    forget_process(n, node);
    if (code_of(status) != 0 && !ran_out_of_space(n, node, status) &&
        !obey_rotten(n, node, status)) {
        violation(n->v, "node %d ended with %s %d after SIGTERM", node,
                  WIFEXITED(status) ? "code" : "signal",
                  WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
        cluster_show_logs(n->c);
    }
}

static void start_node(struct nemesis *n, int node)
{
    if (!runs(n, node)) {
        node_start(n->c, node);
        if (n->clock_right_ms[node] == INT64_MAX) {
            n->clock_right_ms[node] = probe_mono_ms() + VOTER_CLOCKS_FRESH_MS;
        }
    }
}

static void pause_node(struct nemesis *n, int node)
{
    if (runs(n, node) && !n->c->node[node].paused) {
        node_pause(n->c, node);
    }
}

/* The node gets a short turn now and then, for 2 to 10 seconds. It is left paused. */
static void starve_node(struct nemesis *n, int node)
{
    for (int64_t turns = 10 + below(n, 40); turns > 0 && runs(n, node); turns--) {
        node_resume(n->c, node);
        probe_pause(STARVE_RUN_MS);
        node_pause(n->c, node);
        probe_pause(STARVE_PAUSE_MS);
    }
}

static void wipe_node(struct nemesis *n, int node)
{
    kill_node(n, node);
    node_wipe(n->c, node);
    n->wiped = node;
    probe_pause((int)below(n, 1500));
    start_node(n, node);
}

/* Only what has a checksum, and not the end of the log: a damaged last record looks
 * like one that was never whole, which is more than one lost disk when all are killed.
 */
static void rot_node(struct nemesis *n, int node)
{
    static const enum rot_file files[] = {ROT_LOG_OLDER, ROT_VOTE,    ROT_SNAPSHOT,
                                          ROT_IDENTITY,  ROT_WITNESS, ROT_CURRENT,
                                          ROT_ROOTS};
    enum rot_file file = files[below(n, sizeof files / sizeof *files)];
    char path[4200];

    kill_node(n, node);
    n->wiped = n->rotten = node;
    if (rot_find(n->c->node[node].data, file, &n->random, path, sizeof path)) {
        (void)rot_flip(path, 1 + (int)below(n, 4), &n->random);
    }
    start_node(n, node);
}

static int member_call(struct nemesis *n, enum op_code op, int node)
{
    struct op_request r = {.op = op};
    struct answer a = {0};
    struct caller k;
    int rc;

    r.member_add.node = (uint64_t)node; /* the same field in all three */
    cluster_caller(n->c, &k, "nemesis");
    k.timeout_ms = 3000;
    rc = caller_call(&k, &r, false, &a);
    caller_done(&k);
    answer_done(&a);
    return rc;
}

/* Take it out of the membership, then let it come back as a new machine would. Whether
 * the removal succeeds is left open: the wiped disk is taken in again either way. */
static void replace_node(struct nemesis *n, int node)
{
    n->removed = member_call(n, OP_MEMBER_REMOVE, node) != HF_E_NO_LEADER;
    wipe_node(n, node);
}

/* Ask for what is missing until it is a voter again; refusals are part of it. */
static void member_restore(struct nemesis *n)
{
    if (n->wiped != 0 && n->removed) {
        if (member_call(n, OP_MEMBER_ADD, n->wiped) != HF_OK) {
            (void)member_call(n, OP_MEMBER_PROMOTE, n->wiped);
        }
    }
}

/* The cluster's date follows a majority of wrong clocks, but the judge needs dates that never go
 * back. The lasting fault `clocks` has that case. */
static bool may_skew(const struct nemesis *n, int node)
{
    int wrong = 1;

    for (int i = 1; i <= n->c->count; i++) {
        wrong += i != node && n->clock_right_ms[i] > probe_mono_ms();
    }
    return 2 * wrong < n->c->count;
}

/* Start it again with a wall clock that is wrong by up to an hour, if most clocks stay right. */
static void skew_node(struct nemesis *n, int node)
{
    static const int seconds[] = {2, 10, 60, 3600};
    int by = seconds[below(n, 4)];
    char offset[32];

    kill_node(n, node);
    snprintf(offset, sizeof offset, "%c%ds", below(n, 2) == 0 ? '+' : '-', by);
    if (!may_skew(n, node)) {
        start_node(n, node);
        return;
    }
    setenv("LD_PRELOAD", n->skew_library, 1);
    setenv("FAKETIME", offset, 1);
    setenv("FAKETIME_DONT_FAKE_MONOTONIC", "1", 1);
    start_node(n, node);
    unsetenv("LD_PRELOAD");
    unsetenv("FAKETIME");
    unsetenv("FAKETIME_DONT_FAKE_MONOTONIC");
    n->clock_right_ms[node] = INT64_MAX;
    n->skewed = true;
}

bool nemesis_check_alive(struct nemesis *n)
{
    bool alive = true;

    for (int i = 1; i <= n->c->count; i++) {
        int status;

        if (n->supervisor != NULL && supervisor_starts(n->supervisor, i)) {
            start_node(n, i);
        }
        if (!runs(n, i) || probe_alive(n->c->node[i].pid)) {
            continue;
        }
        status = probe_wait(n->c->node[i].pid, 1000);
        forget_process(n, i);
        if (n->supervisor != NULL && code_of(status) == 1) {
            supervisor_note_exit(n->supervisor, i);
            continue;
        }
        if (ran_out_of_space(n, i, status)) {
            continue;
        }
        if (obey_rotten(n, i, status)) {
            start_node(n, i);
            continue;
        }
        violation(n->v, "node %d ended by itself: %s %d", i,
                  WIFEXITED(status) ? "code" : "signal",
                  WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
        alive = false;
    }
    if (!alive) {
        cluster_show_logs(n->c);
    }
    return alive;
}

/* ---- links ---- */

static void cut_both(struct nemesis *n, int node, bool in, bool out)
{
    for (int i = 1; i <= n->c->count; i++) {
        if (i != node && in) {
            link_cut_one_way(n->c, i, node);
        }
        if (i != node && out) {
            link_cut_one_way(n->c, node, i);
        }
    }
}

static void delay_node(struct nemesis *n, int node, int ms)
{
    for (int i = 1; i <= n->c->count; i++) {
        if (i != node) {
            link_delay(n->c, i, node, ms);
            link_delay(n->c, node, i, ms);
        }
    }
}

static void transfer(struct nemesis *n, int from, int to)
{
    struct op_request r = {.op = OP_TRANSFER, .transfer = {.node = (uint64_t)to}};
    struct wire *w;
    struct answer a = {0};

    if (!runs(n, from) || n->c->node[from].paused) {
        return;
    }
    w = wire_open(n->c->node[from].client_port, "nemesis");
    if (w != NULL) {
        (void)wire_call(w, &r, 3000, &a); /* whether it works out is not the point */
        wire_close(w);
    }
    answer_done(&a);
}

/* ---- disks ---- */

static void delay_syncs(struct nemesis *n, int node, int ms)
{
    char path[4200];
    FILE *file;

    if (n->slow_disks && runs(n, node)) {
        snprintf(path, sizeof path, "%s/sync-delay.%d", n->c->dir, (int)n->c->node[node].pid);
        file = fopen(path, "w");
        CHECK(file != NULL && fprintf(file, "%d", ms) > 0 && fclose(file) == 0);
    }
}

/* Leave less than disk-refuse-bytes, but most of the node's reserve, so it must keep running. */
static void fill_disk(struct nemesis *n, int node)
{
    image_fill(&n->disks[node], (uint64_t)(170 + below(n, 60)) << 20);
}

static void free_disk(struct nemesis *n, int node)
{
    if (n->no_space[node]) {
        kill_node(n, node); /* It may be about to exit. */
        n->no_space[node] = false;
    }
    if (n->disks != NULL) {
        (void)unlink(n->disks[node].ballast);
    }
}

static void expect_send(struct nemesis *n, const char *when)
{
    int64_t end_ms = probe_mono_ms() + SERVICE_MS;
    struct caller k;
    int rc;

    cluster_caller(n->c, &k, "nemesis");
    k.attempt_ms = 10000;
    do {
        rc = queue_text(&k, "probe", "m").status;
        if (rc == HF_E_QUEUE_NOT_FOUND) {
            (void)queue_create(&k, "probe", "");
        }
    } while (rc != HF_OK && probe_mono_ms() < end_ms);
    caller_done(&k);
    if (rc != HF_OK) {
        violation(n->v, "the check passed, but a send %s ended with %s", when, status_name(rc));
        nemesis_describe(n);
    }
}

static void passing_check_is_true(struct nemesis *n)
{
    int victim = any_node(n);
    struct run r;

    probe_pause(NOTICE_MS);
    cluster_cli(cluster_addresses(n->c), "cluster status --check", NULL, 0, &r);
    printf("  after 15 s of disk faults the check %s\n", r.exit_code == 0 ? "passes" : "fails");
    if (r.exit_code == -1) {
        violation(n->v, "the check did not end within %lld ms", (long long)r.took_ms);
    }
    if (r.exit_code == 0) {
        expect_send(n, "with all nodes");
        note(n, FAULT_KILL, victim, false);
        kill_node(n, victim);
        expect_send(n, "without one node");
        note(n, FAULT_KILL, victim, true);
    }
    run_done(&r);
}

/* ---- steps ---- */

static enum fault draw_fault(struct nemesis *n)
{
    unsigned total = 0, at;
    int i;

    for (i = 0; i < FAULTS; i++) {
        total += fault_weights[i];
    }
    for (;;) {
        at = (unsigned)below(n, total);
        for (i = 0; at >= fault_weights[i]; i++) {
            at -= fault_weights[i];
        }
        if (((i != FAULT_WIPE && i != FAULT_REPLACE && i != FAULT_ROT) ||
             n->wiped == 0) &&
            (i != FAULT_SKEW || n->skew_library != NULL)) {
            return (enum fault)i;
        }
    }
}

/* This draws no random number for faults that are turned off, so that known seeds keep theirs. */
static enum fault draw_step_fault(struct nemesis *n, bool disks)
{
    static const enum fault full[] = {FAULT_FULL_DISK, FAULT_FULL_DISKS, FAULT_NO_SPACE};

    if (n->disks != NULL && below(n, 4) == 0) {
        return full[below(n, sizeof full / sizeof *full)];
    }
    if (n->starves && below(n, 4) == 0) {
        return FAULT_STARVE;
    }
    return !disks ? draw_fault(n) : below(n, 3) == 0 ? FAULT_HUNG_DISK : FAULT_SLOW_DISK;
}

/* Returns whom it befell. */
static int begin(struct nemesis *n, enum fault fault)
{
    bool leads = fault == FAULT_KILL_LEADER || fault == FAULT_TERM_LEADER ||
                 fault == FAULT_PAUSE_LEADER || fault == FAULT_ISOLATE_LEADER ||
                 fault == FAULT_TRANSFER || below(n, 3) == 0;
    int node = leads ? leader_or_any(n) : any_node(n);
    int other = node % n->c->count + 1, i;

    if (n->c->count > 2 && below(n, 2) == 0) {
        other = other % n->c->count + 1;
    }
    note(n, fault, node, false);
    switch (fault) {
    case FAULT_KILL:
    case FAULT_KILL_LEADER:
        kill_node(n, node);
        break;
    case FAULT_KILL_TWO:
        kill_node(n, node);
        probe_pause((int)below(n, 200));
        kill_node(n, other);
        break;
    case FAULT_KILL_ALL:
        for (i = 1; i <= n->c->count; i++) {
            kill_node(n, i);
        }
        break;
    case FAULT_TERM:
    case FAULT_TERM_LEADER:
        term_node(n, node);
        break;
    case FAULT_PAUSE:
    case FAULT_PAUSE_LEADER:
        pause_node(n, node);
        break;
    case FAULT_PAUSE_TWO:
        pause_node(n, node);
        pause_node(n, other);
        break;
    case FAULT_STARVE:
        starve_node(n, node);
        break;
    case FAULT_CUT:
        link_cut(n->c, node, other);
        break;
    case FAULT_CUT_ONE_WAY:
        link_cut_one_way(n->c, node, other);
        break;
    case FAULT_ISOLATE:
    case FAULT_ISOLATE_LEADER:
        cut_both(n, node, true, true);
        break;
    case FAULT_DEAF:
        cut_both(n, node, true, false);
        break;
    case FAULT_MUTE:
        cut_both(n, node, false, true);
        break;
    case FAULT_DELAY:
        delay_node(n, node, 5 + (int)below(n, 400));
        break;
    case FAULT_DELAY_ALL:
        for (i = 1; i <= n->c->count; i++) {
            delay_node(n, i, 5 + (int)below(n, 150));
        }
        break;
    case FAULT_RESET:
        cut_both(n, node, true, true);
        link_heal_all(n->c);
        break;
    case FAULT_CLIENTS_CUT:
        client_link_cut(n->c, node, true, true);
        break;
    case FAULT_CLIENTS_MUTE:
        client_link_cut(n->c, node, false, true);
        break;
    case FAULT_TRANSFER:
        transfer(n, node, below(n, 2) == 0 ? 0 : other);
        break;
    case FAULT_WIPE:
        wipe_node(n, node);
        break;
    case FAULT_REPLACE:
        replace_node(n, node);
        break;
    case FAULT_ROT:
        rot_node(n, node);
        break;
    case FAULT_SKEW:
        skew_node(n, node);
        break;
    case FAULT_SLOW_DISK:
        delay_syncs(n, node, 20 + (int)below(n, 500));
        break;
    case FAULT_HUNG_DISK:
        delay_syncs(n, node, INT32_MAX);
        break;
    case FAULT_FULL_DISK:
        fill_disk(n, node);
        probe_pause(DISK_NOTICE_MS);
        break;
    case FAULT_FULL_DISKS:
        for (i = 1; i <= n->c->count; i++) {
            fill_disk(n, i);
        }
        probe_pause(DISK_NOTICE_MS);
        break;
    case FAULT_NO_SPACE:
        n->no_space[node] = true;
        image_fill(&n->disks[node], 0);
        probe_pause(DISK_NOTICE_MS);
        break;
    case FAULT_ANY:
    case FAULTS:
        CHECK(!"no fault of its own");
    }
    return node;
}

static void heal(struct nemesis *n)
{
    int first = any_node(n);
    bool links_first = below(n, 2) == 0;

    if (links_first) {
        link_heal_all(n->c);
    }
    for (int i = 0; i < n->c->count; i++) {
        int node = 1 + (first + i) % n->c->count;

        delay_syncs(n, node, 0);
        free_disk(n, node);
        if (runs(n, node) && n->c->node[node].paused) {
            node_resume(n->c, node);
        } else if (!runs(n, node)) {
            start_node(n, node);
        } else {
            continue;
        }
        if (below(n, 2) == 0) {
            probe_pause((int)below(n, 400));
        }
    }
    link_heal_all(n->c);
}

/* Faults by chance rarely meet a refill, so these come on top of them. They have their own random
 * numbers, because it depends on timing whether there is a refill. */
static void interrupt_refill(struct nemesis *n)
{
    static const enum fault faults[] = {FAULT_KILL_LEADER, FAULT_KILL, FAULT_RESET,
                                        FAULT_RESET, FAULT_TRANSFER};
    uint64_t random = n->random;

    n->random ^= 0x9e3779b97f4a7c15ull;
    for (int i = 0; i < 2 && cluster_wait_refill(n->c, REFILL_WAIT_MS) != 0; i++) {
        enum fault fault = faults[below(n, sizeof faults / sizeof *faults)];
        int node;

        probe_pause((int)below(n, 500));
        node = begin(n, fault);
        heal(n);
        note(n, fault, node, true);
        n->refills_interrupted++;
    }
    n->random = random;
}

bool nemesis_step(struct nemesis *n)
{
    int count = below(n, 3) == 0 ? 2 : 1, i;
    bool disks = n->slow_disks && below(n, 2) == 0;
    enum fault faults[2];
    int nodes[2];

    if (!nemesis_check_alive(n)) {
        return false;
    }
    if (!n->troubled) {
        note(n, FAULT_ANY, 0, false);
        n->troubled = true;
    }
    for (i = 0; i < count; i++) {
        faults[i] = draw_step_fault(n, disks);
        nodes[i] = begin(n, faults[i]);
        /* Mostly short: what is half done when the next thing happens. */
        probe_pause((int)below(n, below(n, 3) == 0 ? HOLD_MS : HOLD_MS / 6));
    }
    if (disks) {
        passing_check_is_true(n);
    }
    if (!nemesis_check_alive(n)) {
        return false;
    }
    heal(n);
    for (i = 0; i < count; i++) {
        note(n, faults[i], nodes[i], true);
    }
    interrupt_refill(n);
    return true;
}

void nemesis_kill_all(struct nemesis *n)
{
    note(n, FAULT_KILL_ALL, 0, false);
    for (int i = 1; i <= n->c->count; i++) {
        kill_node(n, i);
    }
    for (int i = 1; i <= n->c->count; i++) {
        start_node(n, i);
    }
}

/* ---- wellness ---- */

/* As far as this node knows. */
static bool all_vote_for(struct nemesis *n, int node)
{
    const struct op_node_status_reply *s;
    struct answer a = {0};
    int voters = 0, members = 0;

    if (node_status(n->c, node, false, &a) == HF_OK) {
        s = &a.reply.node_status;
        for (uint32_t i = 0; i < s->member_count; i++) {
            voters += s->members[i].role == NODE_VOTER;
            members++;
        }
    }
    answer_done(&a);
    return voters == n->c->count && members == n->c->count;
}

/* A leader knows it before it is committed: if it lost its disk then, nobody would, and
 * of the disks that count two were lost. */
static bool all_vote(struct nemesis *n)
{
    bool all = find_leader(n) != 0;

    for (int i = 1; i <= n->c->count && all; i++) {
        all = all_vote_for(n, i);
    }
    return all;
}

void nemesis_describe(struct nemesis *n)
{
    for (int i = 1; i <= n->c->count; i++) {
        struct answer a = {0};
        char ready[512];
        int rc = node_status(n->c, i, false, &a);

        if (probe_http(n->c->node[i].http_port, "/readyz", ready, sizeof ready) == 0) {
            snprintf(ready, sizeof ready, "no answer");
        }
        printf("  node %d (pid %d): %s; readyz: %s\n", i, (int)n->c->node[i].pid,
               status_name(rc), ready);
        if (rc == HF_OK) {
            const struct op_node_status_reply *s = &a.reply.node_status;

            printf("    %.*s, term %llu, leader %llu, applied %llu, commit %llu, log "
                   "%llu..%llu\n",
                   (int)s->state.len, (const char *)s->state.data,
                   (unsigned long long)s->term, (unsigned long long)s->leader_id,
                   (unsigned long long)s->applied, (unsigned long long)s->commit,
                   (unsigned long long)s->first_index,
                   (unsigned long long)s->last_index);
            for (uint32_t m = 0; m < s->member_count; m++) {
                printf("    member %llu role %d match %llu%s\n",
                       (unsigned long long)s->members[m].node, s->members[m].role,
                       (unsigned long long)s->members[m].match,
                       s->members[m].reachable ? "" : " unreachable");
            }
        }
        answer_done(&a);
    }
    fflush(stdout);
}

bool nemesis_wait_well(struct nemesis *n)
{
    int64_t end = probe_mono_ms() + n->patience_ms;

    for (;;) {
        bool well = true;

        if (!nemesis_check_alive(n)) {
            return false;
        }
        for (int i = 1; i <= n->c->count && well; i++) {
            well = node_ready(n->c, i);
        }
        if (well && all_vote(n)) {
            n->wiped = n->rotten = 0;
            n->removed = false;
            if (n->troubled) {
                note(n, FAULT_ANY, 0, true);
                n->troubled = false;
            }
            return true;
        }
        member_restore(n);
        if (probe_mono_ms() > end) {
            break;
        }
        probe_pause(20);
    }
    violation(n->v, "%d ms after all faults had ended the cluster is not well",
              n->patience_ms);
    nemesis_describe(n);
    for (int i = 1; i <= n->c->count; i++) {
        show_stacks(n, i);
    }
    cluster_show_logs(n->c);
    return false;
}
