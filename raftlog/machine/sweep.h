/* sweep.h: what is left to do in a queue after a purge or a deletion, and retention:
 * bounded steps.
 *
 * A purge raises the floor id of the queue: messages below it are in no counter and
 * are dropped by whoever meets them. The sweep walks `ready`, `due` and `parked` of
 * the queue once and removes what it finds below the floor. Where it goes on is kept
 * in `meta`, key 'S', queue u32: u8 phase, then the key. */
#ifndef HF_RAFTLOG_SWEEP_H
#define HF_RAFTLOG_SWEEP_H

#include "raftlog/machine/state.h"

/* Begin anew: the floor rose. */
void sweep_restart(struct machine *m, struct queue *q);

/* While a sweep or a walk of lease/stranded.h is under way, the queue is due at once. */
void sweep_expect(struct machine *m, struct queue *q);

/* Look at no more than *budget records. True when the sweep is finished. */
bool sweep_step(struct machine *m, struct queue *q, uint32_t *budget);

/* Remove ready and parked messages whose retention is over, and make the bound exact.
 */
void sweep_retention(struct machine *m, struct queue *q, uint32_t *budget);

#define SWEEP_KEY_MAX (4u + LIMIT_GROUP + 1u)

/* Where the next sweep_step begins. False if that is not an index of messages. */
bool sweep_position(struct machine *m, const struct queue *q, enum store_tree *tree,
                    uint8_t key[SWEEP_KEY_MAX], struct slice *out);

/* The key in `meta` under which the progress of a queue's sweep is stored. */
#define SWEEP_RECORD_KEY_BYTES 5u
struct slice sweep_record_key(uint8_t key[SWEEP_RECORD_KEY_BYTES], uint32_t queue);

#endif
