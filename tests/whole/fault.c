/* fault.c: see fault.h. */
#include "tests/whole/fault.h"
#include "tests/whole/damage.h"
#include "tests/whole/discards.h"
#include "tests/whole/disk.h"
#include "tests/whole/ledger.h"
#include "tests/whole/net.h"
#include "tests/whole/truth.h"

#include "tests/lib/probe.h"

#include <inttypes.h>

struct scene scene;

static void say(const struct fault *f, const char *what)
{
    if (scene.options.verbose) {
        printf("%8" PRId64 " *** %s %s, node %u\n",
               clockwork_now() - CLOCKWORK_BEGIN_MS, f->kind->text, what, f->host);
    }
}

static void run_fault(void *ctx)
{
    struct fault *f = ctx;

    say(f, "begins");
    f->kind->run(f);
    say(f, "ends");
}

struct task *fault_start(struct fault *f)
{
    return task_start(run_fault, f);
}

void fault_await(const struct task *task)
{
    while (!task_ended(task)) {
        probe_pause(100);
    }
}

static void hold_all(bool held)
{
    for (unsigned host = 1; host <= scene.nodes; host++) {
        host_hold(host, held);
    }
}

/* One node, about half of them or all. Bit n stands for host n. */
static unsigned draw_hosts(struct fault *f)
{
    static const unsigned shares[] = {0, 500, 1000};
    const unsigned permille = PICK(&f->chance, shares);
    unsigned hosts = 1U << f->host;

    for (unsigned host = 1; host <= scene.nodes; host++) {
        hosts |= chance_is(&f->chance, permille) ? 1U << host : 0;
    }
    return hosts;
}

/* A node that was away knows least, so it is the most interesting leader. */
static void maybe_let_it_lead(struct fault *f)
{
    if (scene.nodes == 1 || !chance_is(&f->chance, 500)) {
        return;
    }
    for (int tries = 0; tries < 10 && host_leader() != f->host; tries++) {
        probe_pause(300);
        if (host_leader() != 0) {
            host_hand_over(host_leader(), f->host);
        }
    }
}

/* ---- processes and links ---- */

void fault_kill(struct fault *f)
{
    host_hold(f->host, true);
    host_kill(f->host, chance_is(&f->chance, 300));
    probe_pause(f->lasts_ms);
    host_hold(f->host, false);
    maybe_let_it_lead(f);
}

void fault_stop_all(struct fault *f)
{
    static const int64_t outages_ms[] = {0, 0, MINUTE_MS, HOUR_MS, 3 * DAY_MS};
    const bool is_orderly = chance_is(&f->chance, 300);
    const bool loses_power = chance_is(&f->chance, 300);

    hold_all(true);
    for (unsigned host = 1; is_orderly && host <= scene.nodes; host++) {
        host_term(host);
    }
    probe_pause(is_orderly ? 2000 : 0);
    for (unsigned host = 1; host <= scene.nodes; host++) {
        host_kill(host, loses_power);
    }
    truth_outage(PICK(&f->chance, outages_ms));
    probe_pause(f->lasts_ms);
    for (unsigned i = 0; i < scene.nodes; i++) {
        host_hold(1 + (f->host + i) % scene.nodes, false);
        probe_pause((int)chance_below(&f->chance, 1500));
    }
}

void fault_freeze(struct fault *f)
{
    host_freeze(f->host, f->lasts_ms);
    probe_pause(f->lasts_ms);
}

static void cut(unsigned from, unsigned to, bool begins)
{
    scene.cuts[from][to] += begins ? 1 : -1U;
    net_cut(from, to, scene.cuts[from][to] > 0);
}

void fault_cut_links(unsigned host, unsigned inward, unsigned outward, bool begins)
{
    for (unsigned other = 1; other <= scene.nodes; other++) {
        if (other != host && (inward >> other & 1) != 0) {
            cut(other, host, begins);
        }
        if (other != host && (outward >> other & 1) != 0) {
            cut(host, other, begins);
        }
    }
}

void fault_partition(struct fault *f)
{
    const unsigned others =
        chance_is(&f->chance, 500) ? ~0U : (unsigned)chance_draw(&f->chance);
    const unsigned inward = chance_is(&f->chance, 800) ? others : 0;
    const unsigned outward = chance_is(&f->chance, 800) ? others : 0;

    fault_cut_links(f->host, inward, outward, true);
    probe_pause(f->lasts_ms);
    fault_cut_links(f->host, inward, outward, false);
    maybe_let_it_lead(f);
}

/* The node answers in time, but the others commit entries long before it has them. */
void fault_slow_disk(struct fault *f)
{
    disk_delay(f->host, 1 + chance_below(&f->chance, scene.election_ms / 2), 0);
    probe_pause(f->lasts_ms);
    disk_delay(f->host, 0, 0);
}

void fault_change_leader(struct fault *f)
{
    if (host_leader() != 0) {
        host_hand_over(host_leader(), f->host);
    }
}

/* ---- time ---- */

void fault_wrong_clocks(struct fault *f)
{
    static const int64_t errors_ms[] = {
        -400 * DAY_MS, -400 * DAY_MS, -5 * DAY_MS, -3 * HOUR_MS, -MINUTE_MS,
        -1500,         1500,          MINUTE_MS,   8 * HOUR_MS,  10 * DAY_MS};
    const unsigned hosts = draw_hosts(f);
    const bool agree = chance_is(&f->chance, 800);
    int64_t error_ms = PICK(&f->chance, errors_ms);

    scene.has_moved_time = true;
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if ((hosts >> host & 1) != 0) {
            truth_set_clock(host, error_ms);
            error_ms = agree ? error_ms : PICK(&f->chance, errors_ms);
        }
    }
    /* Cluster time follows clocks that are ahead only after 30 s. */
    probe_pause(f->lasts_ms + (chance_is(&f->chance, 300) ? 35000 : 0));
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if ((hosts >> host & 1) != 0) {
            truth_set_clock(host, 0);
        }
    }
}

void fault_sleep_all(struct fault *f)
{
    static const int64_t sleeps_ms[] = {10000, 8 * HOUR_MS, 3 * DAY_MS};

    scene.has_moved_time = true;
    truth_sleep_all(PICK(&f->chance, sleeps_ms));
}

void fault_sleep_one(struct fault *f)
{
    scene.has_moved_time = true;
    truth_sleep(f->host, f->lasts_ms);
    probe_pause(f->lasts_ms);
    maybe_let_it_lead(f);
}

/* ---- data ---- */

/* A node with a damaged body may be told to discard its state at any moment, so it counts too. */
bool fault_take_data(unsigned host, enum harm harm)
{
    unsigned harmed = 1;

    for (unsigned other = 1; other <= scene.nodes; other++) {
        harmed += scene.harms[other] != HARM_NONE;
    }
    if (scene.has_restored || scene.harms[host] != HARM_NONE ||
        2 * harmed >= scene.nodes) {
        return false;
    }
    scene.harms[host] = harm;
    return true;
}

bool fault_may_damage_bodies(void)
{
    for (unsigned host = 1; host <= scene.nodes; host++) {
        /* Two states that differ, beside an empty third node, need an operator: see "Damage on
         * several nodes" in docs/operations/damage.md. */
        if (scene.harms[host] == HARM_INDEX) {
            return false;
        }
    }
    return !scene.has_restored &&
           scene.next_message + scene.nodes < LEDGER_OLD_MESSAGES;
}

/* Whether this node's copy of a message is certain to survive, if all of `hosts` lose theirs. */
static bool keeps_copy(unsigned host, unsigned hosts)
{
    /* A node that is damaged already may have discarded its state, or have the permission. */
    if (scene.harms[host] == HARM_BODY) {
        return hosts != ~(1U << host) && discards_log_of(host).index != 0;
    }
    return scene.harms[host] != HARM_LOST;
}

void fault_damage_next_message(unsigned hosts)
{
    unsigned copies = 0;

    for (unsigned host = 1; host <= scene.nodes; host++) {
        copies += keeps_copy(host, hosts);
    }
    for (unsigned host = 1; host <= scene.nodes && copies > 1; host++) {
        if ((hosts >> host & 1) != 0 && scene.harms[host] != HARM_LOST &&
            damage_body(host, ledger_old_message(scene.next_message))) {
            scene.harms[host] = HARM_BODY;
            copies--;
        }
    }
    scene.has_shared_damage |= (hosts & (hosts - 1)) != 0;
    scene.next_message++;
}

/* Each node that notices its damage has it in another message. All the others may share one that
 * they do not notice yet. */
void fault_damage_bodies(struct fault *f)
{
    const unsigned hosts = draw_hosts(f);

    if (!fault_may_damage_bodies()) {
        return;
    }
    if (chance_is(&f->chance, 400)) {
        fault_damage_next_message(~(1U << f->host));
    }
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if ((hosts >> host & 1) != 0) {
            fault_damage_next_message(1U << host);
        }
    }
    for (unsigned host = 1; host <= scene.nodes; host++) {
        probe_pause((int)chance_below(&f->chance, f->lasts_ms / 8));
        if ((hosts >> host & 1) != 0) {
            damage_verify(host);
        }
    }
}

/* The damaged node stores a repeated send, which the others drop. */
void fault_damage_index(struct fault *f)
{
    char id[24];
    struct op_send_entry fields = {0};
    struct caller caller;
    struct sent sent;

    if (!fault_take_data(f->host, HARM_INDEX)) {
        return;
    }
    (void)snprintf(id, sizeof id, "%" PRIu64, chance_draw(&f->chance));
    fields.dedup_id = slice_text(id);
    cluster_caller(scene.cluster, &caller, "repeater");
    sent = queue_send(&caller, "repeats", "", 0, &fields);
    probe_pause(100 + scene.election_ms / 5);
    if (sent.status == HF_OK && damage_index(f->host, sent.id.low)) {
        say(f, "is in place");
        while (queue_send(&caller, "repeats", "", 0, &fields).status != HF_OK) {
            probe_pause(100);
        }
    }
    caller_done(&caller);
}

void fault_lose_disk(struct fault *f)
{
    if (!fault_take_data(f->host, HARM_LOST)) {
        return;
    }
    damage_take_copy(
        f->host); /* The disk may only be unmounted, and come back in a later round. */
    host_hold(f->host, true);
    host_wipe(f->host);
    probe_pause(f->lasts_ms / 4);
    host_hold(f->host, false);
}

/* Nobody may notice an older copy, and then a vote or an entry that only it and a minority had is
 * lost, as the manual says. So the copy returns when the others no longer depend on that disk. */
static bool others_have_passed(unsigned host)
{
    const struct disk_log own = discards_log_of(host);
    unsigned passed = 0;

    for (unsigned other = 1; other <= scene.nodes; other++) {
        const struct disk_log log = discards_log_of(other);

        passed += other != host && scene.harms[other] != HARM_LOST &&
                  log.term >= own.term && log.index >= own.index;
    }
    return host_leader() != 0 && passed > scene.nodes / 2;
}

void fault_put_copy_back(struct fault *f)
{
    const int64_t end = clockwork_now() + PATIENCE_OF_FAULT_MS;

    probe_pause(f->lasts_ms);
    while (!others_have_passed(f->host) && clockwork_now() < end) {
        probe_pause(1 + (int)chance_below(&f->chance, 3000));
    }
    if (damage_has_copy(f->host) && others_have_passed(f->host)) {
        say(f, "is in place");
        damage_put_copy_back(f->host);
    }
}

void fault_roll_back(struct fault *f)
{
    if (!fault_take_data(f->host, HARM_LOST)) {
        return;
    }
    if (!damage_has_copy(f->host) || chance_is(&f->chance, 600)) {
        damage_take_copy(f->host);
        probe_pause((int)chance_below(&f->chance, 3000));
    }
    host_hold(f->host, true);
    host_kill(f->host, false);
    fault_put_copy_back(f);
    host_hold(f->host, false);
}

void fault_break_state(struct fault *f)
{
    if (fault_take_data(f->host, HARM_LOST)) {
        host_spoil_state(f->host, true);
        fault_kill(f);
    }
}

/* As after an upgrade to a release with a bug. Those that lose their majority must keep their data. */
void fault_fail_to_load(struct fault *f)
{
    const unsigned hosts = draw_hosts(f);

    if (scene.has_restored || scene.has_shared_damage) {
        return;
    }
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if (scene.harms[host] == HARM_INDEX || scene.harms[host] == HARM_LOST) {
            return;
        }
    }
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if ((hosts >> host & 1) != 0) {
            scene.harms[host] = HARM_LOST;
            host_spoil_state(host, true);
            host_kill(host, false);
            host_start(host);
        }
    }
    probe_pause(f->lasts_ms);
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if ((hosts >> host & 1) != 0) {
            host_spoil_state(host, false);
        }
    }
}

void fault_restore(struct fault *f)
{
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if (scene.harms[host] != HARM_NONE) {
            return;
        }
    }
    if (scene.has_restored) {
        return;
    }
    scene.has_restored = scene.has_moved_time = true;
    if (!ledger_take_backup()) {
        return;
    }
    probe_pause(f->lasts_ms);
    say(f, "is in place");
    hold_all(true);
    ledger_restore();
    damage_forget_copies();
    truth_outage(chance_below(&f->chance, 2 * DAY_MS));
    hold_all(false);
}
