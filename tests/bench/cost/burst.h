/* burst.h: run a scenario on three real nodes, from many connections at once.
 *
 * The scenario's state seeds a cluster whose nodes then have 300 MiB of free disk space and 512 MiB
 * of memory each. 32 connections each send all requests of the scenario's entry at the same moment.
 * The timers are frozen until that moment, so a scenario of a timer fires then. Every request must
 * get a response, no node may exit, and the term must stay the same. */
#ifndef HF_TESTS_BENCH_COST_BURST_H
#define HF_TESTS_BENCH_COST_BURST_H

#include "tests/bench/cost/scene.h"

/* Call this once. False: this process may not mount file systems. */
bool burst_prepare(void);
/* Builds the scenario, runs it, and prints a line. */
bool burst_run(const struct scenario *s);

#endif
