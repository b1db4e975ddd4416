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
    bool time_was_hidden;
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

/* Once every node has stopped, cluster time resumes from the earliest clock of the first majority.
 * The stops need not overlap: the last node that knows the time may stop before another hears it. */
static void look_at_restart(void)
{
    bool all_have_stopped = true;
    bool one_is_behind = false;

    for (unsigned host = 1; host <= truth.nodes; host++) {
        truth.has_stopped[host] =
            host_leader() == 0 && (truth.has_stopped[host] || host_log(host) == NULL);
        all_have_stopped &= truth.has_stopped[host];
        one_is_behind |= host_log(host) != NULL && truth.error_ms[host] < 0;
    }
    truth.time_was_hidden |= all_have_stopped && one_is_behind;
}

static void look(void)
{
    int64_t errors_ms[HOSTS_MAX];
    const unsigned deciding = truth.one_clock_decides ? 1 : truth.nodes / 2 + 1;

    memcpy(errors_ms, truth.recent_error_ms, sizeof errors_ms);
    qsort(errors_ms, truth.nodes, sizeof *errors_ms, probe_compare_i64);
    for (unsigned period = 0; period <= truth.period; period++) {
        truth.ahead_ms[period] =
            MAX(truth.ahead_ms[period], errors_ms[truth.nodes - deciding]);
    }
    truth.time_was_hidden |= wrong_clocks() >= MIN(deciding, 2) && host_leader() == 0;
    look_at_restart();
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
    truth.time_was_hidden = true;
}

void truth_sleep(unsigned host, int64_t ms)
{
    host_sleep(host, ms);
    truth.time_was_hidden = true;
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

bool truth_time_was_hidden(void)
{
    return truth.time_was_hidden;
}

void truth_settled(void)
{
    truth.period++;
    CHECK(truth.period < PERIODS_MAX);
    memset(truth.recent_error_ms, 0, sizeof truth.recent_error_ms);
    truth.one_clock_decides = truth.time_was_hidden = false;
}
