/* run.h: one seed: nodes, clients and trouble, and what is to be said of it. */
#ifndef HF_TESTS_WHOLE_RUN_H
#define HF_TESTS_WHOLE_RUN_H

#include "tests/whole/mechanism.h"
#include "tests/whole/speed.h"
#include "tests/whole/trouble.h"

#include <stdio.h>

#define RUN_FIGURES_MAP(X)                                                             \
    X(begun) /* faults that were drawn */                                              \
    X(events)                                                                          \
    X(sends)                                                                           \
    X(unknown)                                                                         \
    X(deliveries)                                                                      \
    X(acked)                                                                           \
    X(time_lost) /* not judged: see exact.h */                                         \
    X(discards) /* states that nodes have discarded */                                 \
    X(terms)                                                                           \
    X(fast) /* seeds on such machines: speed.h */                                      \
    X(slow)                                                                            \
    X(virtual_s)

struct run_figures {
#define X(name) uint64_t name;
    RUN_FIGURES_MAP(X)
#undef X
    uint64_t faults[TROUBLES];
    uint64_t mechanisms[MECHANISMS];
};

struct run_options {
    uint64_t seed;
    unsigned nodes;
    enum speed_name speed;
    int64_t trouble_ms;       /* how long there may be faults */
    uint64_t faults;          /* at most so many of them */
    uint32_t without_faults;  /* bits of enum trouble */
    uint64_t without_clients; /* bits: which of the workload's */
    bool clocks;              /* instead of trouble: clocks.h */
    bool rates;               /* or rates.h */
    bool space;               /* or space.h */
    bool slow;                /* or slow.h */
    bool disasters;           /* or disaster.h */
    bool guards;              /* with `disasters`: only one ambush of guards.h */
    bool no_operator;         /* with `disasters`: nobody takes the manual's step of disaster.h */
    bool sequences;           /* or sequence.h */
    bool verbose;
    const char *dir; /* empty; for the states of the nodes */
    FILE *out;       /* violations, with the histories of their messages */
};

/* In a process of its own, which ends with it. Returns how many violations there were.
 */
uint64_t run_seed(const struct run_options *o, struct run_figures *figures);

#endif
