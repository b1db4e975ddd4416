/* trouble.h: what goes wrong in a run, all of it from the seed.
 *
 * The n-th fault has a stream of chance of its own, so that leaving others out does not
 * change it: that is how a failing seed is made smaller. */
#ifndef HF_TESTS_WHOLE_TROUBLE_H
#define HF_TESTS_WHOLE_TROUBLE_H

#include "tests/attack/history.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/speed.h"

/* X(name, weight, text). ANY is the whole of it: outside all is well. */
#define TROUBLE_MAP(X)                                                                 \
    X(ANY, 0, "trouble")                                                               \
    X(KILL, 8, "process killed")                                                       \
    X(KILL_LEADER, 10, "process of the leader killed")                                 \
    X(KILL_ALL, 2, "all processes killed")                                             \
    X(POWER, 6, "power lost")                                                          \
    X(POWER_ALL, 2, "power lost everywhere")                                           \
    X(TERM, 4, "orderly stop")                                                         \
    X(FREEZE, 8, "process frozen")                                                     \
    X(ISOLATE, 8, "cut off from the other nodes")                                      \
    X(ONE_WAY, 6, "hears the others and is not heard, or the reverse")                 \
    X(LINK, 6, "one link cut")                                                         \
    X(CLIENTS, 5, "cut off from the clients")                                          \
    X(LOSS, 6, "packets lost and late")                                                \
    X(SLOW_DISK, 5, "slow disks")                                                      \
    X(FAIL_WRITE, 4, "a write fails")                                                  \
    X(TORN, 4, "dies in the middle of a write")                                        \
    X(CLOCK, 5, "wall clock wrong")                                                    \
    X(SLOW, 4, "little processor time")                                                \
    X(HAND_OVER, 6, "leadership handed over")                                          \
    X(WIPE, 4, "disk lost, node comes back empty")                                     \
    X(REPLACE, 3, "removed from the cluster, comes back as a new machine")             \
    X(RESET, 0, "connections reset")

enum trouble {
#define X(name, weight, text) TROUBLE_##name,
    TROUBLE_MAP(X)
#undef X
        TROUBLES
};

extern const char *const trouble_texts[TROUBLES];

struct trouble_options {
    uint64_t seed;
    unsigned nodes;
    int64_t begin_ms; /* at which time, and until when, faults may begin */
    int64_t end_ms;
    uint64_t count;   /* at most so many */
    uint32_t without; /* bits: kinds that are left out */
    const struct speed *speed;
    struct history *history;
    bool verbose;
};

/* Begin; the first faults come after begin_ms. */
void trouble_start(const struct trouble_options *o);
/* End every fault that still is one; all nodes run again. */
void trouble_heal(void);
/* And all is well again. */
void trouble_over(void);
/* Some wall clock was wrong: the clients' clock proves little. */
bool trouble_skewed(void);
/* How many were drawn, also those that were left out. */
uint64_t trouble_begun(void);
/* Faults of each kind so far. */
const uint64_t *trouble_counts(void);

#endif
