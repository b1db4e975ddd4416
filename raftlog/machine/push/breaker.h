/* breaker.h: the circuit breaker of a push target. It limits only receives for push.
 *
 * When an endpoint is down, pushing on would use up the attempts of every message in the queue.
 * So a gateway puts the target on hold, after which a single message tests the endpoint, and
 * deliveries then resume gradually. The state is replicated, so all gateways obey it.
 *
 *            hold           time, resume
 *   ACTIVE --------> HELD ---------------> TRYING --recover--> ACTIVE, with a window
 *                     ^                      |
 *                     `--hold of the probe---'
 *
 *   any state --stop, or a hold for the fifth 410--> STOPPED --resume--> ACTIVE, with a window
 *
 * A trying target gets one lease at a time, the probe, which probe.h chooses. Below level 5 the
 * first probe is the last message, and each further one is the message before the previous
 * probe, in a ring.
 *
 * The window limits the leases of the queue. It starts at those that are out, at least one, and
 * grows by one with each ack or failure. It follows from the queue's totals, so a settle does
 * not write the target.
 *
 * From level 5 on, a FIRE reviews each wait every 3 s, so that bad messages cannot keep others
 * waiting for long. If a message that was never delivered is ready, a hold ends, unless the
 * endpoint asked for it, and a probe without a result no longer keeps the next one back. A
 * window doubles. */
#ifndef HF_RAFTLOG_PUSH_BREAKER_H
#define HF_RAFTLOG_PUSH_BREAKER_H

#include "raftlog/machine/lease/attempt.h"
#include "raftlog/machine/push/target.h"

/* A hold is over at its time, even before a FIRE has stored that. */
enum push_state breaker_state(const struct target *t, int64_t now_ms);
/* The most leases that a recovering target may have, or 0 if there is no such limit. */
uint64_t breaker_window(const struct queue *q, const struct target *t);
/* Make the target active without a window, unless it is stopped. The caller stores it. */
void breaker_reset(struct target *t);
/* Store the end of a hold that is over, or review a wait. This wakes the receives that wait.
 * Returns what it cost of the FIRE's limit. */
uint32_t breaker_sweep(struct machine *m, struct queue *q);
/* Fill `error` for a queue that has no push target, and return HF_E_NOT_FOUND. */
int breaker_refuse_missing(struct machine *m, struct op_error *error);

/* ---- for a receive with `push_version` ---- */

/* Check such a receive, whose queues must exist. Returns HF_OK, HF_E_PUSH_TARGET_CHANGED or
 * HF_E_INVALID_ARGUMENT. */
int breaker_check_receive(struct machine *m, const struct op_receive *op,
                          struct op_error *error);
/* How many messages the receive may take. Sets *probes if it may take only one, as a probe. */
uint64_t breaker_room(struct machine *m, struct queue *q, bool *probes);
/* Choose the next probe. If this returns false, use breaker_next_probe: either the level is below
 * 5, or purged and expired messages are in the way and must be removed. */
bool breaker_choose_probe(struct machine *m, const struct queue *q, struct spot *out);
/* The message before the previous probe. False: the line is empty. */
bool breaker_next_probe(struct machine *m, const struct queue *q, struct line *line,
                        struct spot *out);
/* The message at `spot` was leased as a probe. */
void breaker_note_probe(struct machine *m, const struct spot *spot,
                        const struct claim *claim);
bool breaker_is_probe(struct machine *m, const struct claim *claim);

#endif
