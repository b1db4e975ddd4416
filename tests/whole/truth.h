/* truth.h: the real time, the errors of the machines' clocks, and what a cluster can know of both.
 *
 * The judges of disaster.h and sequence.h ask this file, and never the nodes, what time it is. */
#ifndef HF_TESTS_WHOLE_TRUTH_H
#define HF_TESTS_WHOLE_TRUTH_H

#include <stdbool.h>
#include <stdint.h>

#define MINUTE_MS 60000LL
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)

void truth_init(unsigned nodes);
/* Set a machine's wall clock so far ahead of the real time. 0 corrects it. */
void truth_set_clock(unsigned host, int64_t error_ms);
int64_t truth_clock_error_ms(unsigned host);
bool truth_clocks_are_right(void);
/* All machines sleep: real time and the wall clocks go on, and the monotonic clocks do not. */
void truth_sleep_all(int64_t ms);
/* One machine sleeps for this long from now on, while the others run. */
void truth_sleep(unsigned host, int64_t ms);
/* All nodes have just been stopped, and stay down for this long. */
void truth_outage(int64_t ms);
/* A restored node is the only voter for a while, so its clock alone is the majority. */
void truth_note_restore(void);

/* The first period has the number 0, and truth_settled begins the next. */
unsigned truth_period(void);
/* The most by which a majority of the clocks has been ahead since then. Delays and dedup ids follow them. */
int64_t truth_ahead_ms(unsigned since_period);
/* The most by which the nodes' own clocks can have left cluster time behind, in this period. */
int64_t truth_behind_ms(void);
bool truth_a_clock_was_wrong(void);
/* Whether data may be deleted for a period that began at this time of the clockwork. That time leaves
 * out what was skipped in sleeps and outages, and no clock matters. Cluster time may run 0.1% fast. */
bool truth_has_run_for(int64_t since_ms, int64_t period_ms);
/* The clocks have been right, and the cluster whole, for a minute. */
void truth_settled(void);

#endif
