/* mechanism.h: which of a node's mechanisms ran in a seed. A run that never reaches one proves
 * nothing about it, so a default run fails then. Each look at a node also compares its counts of
 * free pages with LMDB's own lists. */
#ifndef HF_TESTS_WHOLE_MECHANISM_H
#define HF_TESTS_WHOLE_MECHANISM_H

#include "tests/attack/judge.h"

/* The kinds of runs that must reach a mechanism, as bits. */
enum { IN_TROUBLE = 1, IN_SPACE = 2, IN_BOTH = 3 };

/* X(name, runs, the part of a node's log line that shows it) */
#define MECHANISM_MAP(X)                                                               \
    X(backup, IN_BOTH, NULL)                                                           \
    X(digest, IN_BOTH, NULL)                                                           \
    X(periodic_digest, IN_TROUBLE, NULL)                                               \
    X(replay, IN_BOTH, NULL)                                                           \
    X(sorted_run, IN_BOTH, NULL)                                                       \
    X(filter, IN_BOTH, NULL)                                                           \
    X(fragment, IN_BOTH, NULL)                                                         \
    X(preload, IN_BOTH, NULL)                                                          \
    X(entry_in_steps, IN_TROUBLE, NULL)                                                \
    X(checkpoint_in_entry, 0, NULL)                                                    \
    X(large_buffer, IN_SPACE, NULL)                                                    \
    X(refill, IN_BOTH, "installed the snapshot")                                       \
    X(resumed_refill, IN_SPACE, "MiB for the next sender")                             \
    X(failed_refill, IN_SPACE, "was not installed")                                    \
    X(rejection, IN_SPACE, "sends are rejected")                                       \
    X(stall, IN_SPACE, "writes wait until")                                            \
    X(ended_reader, IN_SPACE, "a digest was cancelled")                                \
    X(repack, IN_SPACE, NULL)                                                          \
    X(hole, IN_SPACE, NULL)                                                            \
    X(shrink, IN_SPACE, "the data file was shrunk")

enum mechanism {
#define X(name, runs, text) MECHANISM_##name,
    MECHANISM_MAP(X)
#undef X
        MECHANISMS
};

/* Look at the nodes from now on, and set ran[mechanism] to 1. */
void mechanism_watch(uint64_t ran[MECHANISMS], unsigned nodes, struct verdict *v);
void mechanism_ran(enum mechanism which);
bool mechanism_has_run(enum mechanism which);
void mechanism_note(const char *text);
/* Print in how many seeds each has run. False: one that `runs` must reach has not. */
bool mechanism_report(const uint64_t seeds[MECHANISMS], unsigned runs);

#endif
