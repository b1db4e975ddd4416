/* truth.c: see truth.h. */
#include "tests/whole/truth.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"

#include "proto/check.h"
#include "tests/lib/probe.h"

#include <stdlib.h>
#include <sys/param.h>

#define LOOK_MS     100
#define PERIODS_MAX 16U

static struct {
    unsigned nodes;
    int64_t error_ms[HOSTS_MAX + 1];
    /* The largest errors since the cluster last settled. A node remembers the reported clock of a
     * silent peer, so errors can form a majority although they did not overlap. */
    int64_t recent_error_ms[HOSTS_MAX];
    unsigned period;
    int64_t ahead_ms[PERIODS_MAX]; /* Since the start of each period. */
    bool one_clock_decides;
    bool a_clock_was_wrong;
    /* Since the cluster last settled. */
    int64_t slept_ms;
    int64_t slowest_clock_ms; /* Of those from which a new leader may have begun. */
    bool has_stopped[HOSTS_MAX + 1]; /* Since there last was a leader. */
} truth;

static unsigned wrong_clocks(void)
{
    unsigned count = 0;

    for (unsigned host = 1; host <= truth.nodes; host++) {
        count += truth.error_ms[host] != 0;
    }
    return count;
}

/* Only then does cluster time resume from the earliest clock of the first majority. The stops need
 * not overlap: the last node that knows the time may stop before another hears it. */
static bool all_have_stopped(void)
{
    bool all = true;

    for (unsigned host = 1; host <= truth.nodes; host++) {
        truth.has_stopped[host] =
            host_leader() == 0 && (truth.has_stopped[host] || host_log(host) == NULL);
        all &= truth.has_stopped[host];
    }
    return all;
}

static void look(void)
{
    int64_t errors_ms[HOSTS_MAX];
    const unsigned deciding = truth.one_clock_decides ? 1 : truth.nodes / 2 + 1;
    /* One wrong clock must not hold cluster time back in an ordinary failover. */
    const bool clocks_decide =
        all_have_stopped() ||
        (host_leader() == 0 && wrong_clocks() >= MIN(deciding, 2));

    memcpy(errors_ms, truth.recent_error_ms, sizeof errors_ms);
    qsort(errors_ms, truth.nodes, sizeof *errors_ms, probe_compare_i64);
    for (unsigned period = 0; period <= truth.period; period++) {
        truth.ahead_ms[period] =
            MAX(truth.ahead_ms[period], errors_ms[truth.nodes - deciding]);
    }
    for (unsigned host = 1; host <= truth.nodes && clocks_decide; host++) {
        truth.slowest_clock_ms = MIN(truth.slowest_clock_ms, truth.error_ms[host]);
    }
}

static void on_look(void *ctx)
{
    look();
    clockwork_after(LOOK_MS, on_look, ctx);
}

void truth_init(unsigned nodes)
{
    truth.nodes = nodes;
    on_look(NULL);
}

void truth_set_clock(unsigned host, int64_t error_ms)
{
    truth.error_ms[host] = error_ms;
    truth.a_clock_was_wrong |= error_ms != 0;
    truth.recent_error_ms[host - 1] = MAX(truth.recent_error_ms[host - 1], error_ms);
    host_skew(host, error_ms, 0);
    look();
}

int64_t truth_clock_error_ms(unsigned host)
{
    return truth.error_ms[host];
}

bool truth_clocks_are_right(void)
{
    return wrong_clocks() == 0;
}

void truth_sleep_all(int64_t ms)
{
    host_skip_time(ms);
    truth.slept_ms += ms;
}

void truth_sleep(unsigned host, int64_t ms)
{
    host_sleep(host, ms);
    truth.slept_ms += ms;
}

void truth_outage(int64_t ms)
{
    host_skip_time(ms);
    look();
}

void truth_note_restore(void)
{
    truth.one_clock_decides = true;
    look();
}

unsigned truth_period(void)
{
    return truth.period;
}

int64_t truth_ahead_ms(unsigned since_period)
{
    return truth.ahead_ms[since_period];
}

int64_t truth_behind_ms(void)
{
    return truth.slept_ms - truth.slowest_clock_ms;
}

bool truth_a_clock_was_wrong(void)
{
    return truth.a_clock_was_wrong;
}

bool truth_has_run_for(int64_t since_ms, int64_t period_ms)
{
    return clockwork_now() - since_ms >= period_ms - period_ms / 1000;
}

void truth_settled(void)
{
    truth.period++;
    CHECK(truth.period < PERIODS_MAX);
    memset(truth.recent_error_ms, 0, sizeof truth.recent_error_ms);
    truth.one_clock_decides = false;
    truth.slept_ms = truth.slowest_clock_ms = 0;
}
