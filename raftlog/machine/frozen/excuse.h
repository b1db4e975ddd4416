/* excuse.h: the EXCUSE command, for leases that a bug has kept from their consumers.
 *
 * If a leader fails while it responds to a receive, the messages are leased, but nobody has them.
 * The consumer cannot ask for them again either, because that meets the same bug or its quarantine.
 * So the restarted node reports the time of its failure, and the leader logs it (lost_leases.c).
 * A lease that began around that time is then excused when it expires, as that of a waiting suspect
 * is (lease/suspect.h): it counts no failure, and does not trigger `max_failures`.
 *
 * The leases do not end early, because nobody knows which responses still left the failing process.
 *
 * The body of the command: i64 the cluster time of the failure.
 * `meta`, key 'E'. Value: EXCUSE_TIMES such times, the latest first; 0 = none. */
#ifndef HF_RAFTLOG_EXCUSE_H
#define HF_RAFTLOG_EXCUSE_H

#include "proto/slice.h"

#define LEVEL_EXCUSES 8U

#define EXCUSE_TAG          'E'
#define EXCUSE_TIMES        64U
#define EXCUSE_BODY_BYTES   8U
#define EXCUSE_RECORD_BYTES (EXCUSE_TIMES * sizeof(int64_t))
/* The responses to the entries just before and after the failing one are lost too. */
#define EXCUSE_MARGIN_MS 1000

struct cost;
struct machine;

/* Whether an EXCUSE with this time can be logged, and would change the state. */
bool excuse_is_needed(const struct machine *m, int64_t failed_ms);
/* Whether a lease that began at this time is excused. */
bool excuse_covers(const struct machine *m, int64_t leased_ms);

/* Apply an EXCUSE, and set `worst` to its worst case. Returns false if it is malformed. */
bool excuse_apply(struct machine *m, struct slice body, struct cost *worst);
/* After a start. Returns the status of the store. */
int excuse_load(struct machine *m);

#endif
