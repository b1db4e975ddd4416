/* numbering.h: which number a new queue gets.
 *
 * Records name a queue by a number of 31 bits; the top bit is a flag in keys and in FIRE. Programs
 * that create 100 temporary queues a second use up these numbers in eight months.
 *
 * The first 2^31 - 1 queues are numbered in order. From level 7 on, each later one gets a free
 * number that is chosen by a hash. Nearly all numbers are free, so the first try usually succeeds.
 * If all tries fail, the request is rejected as retriable.
 *
 * A number is free when its queue has been swept, and LIMIT_ACK_MEMORY_MS have passed since (a
 * tombstone in gone.h). By then the leader and the tombstones of messages have forgotten it. What
 * can remember a number for longer must tell the two queues apart:
 *
 * - A receipt is checked with the queue's salt.
 * - Remembered receives and consumer sessions also name a delivery, which the new queue never made.
 * - The history of a dead letter and a redrive know a time, and use numbering_find.
 * - A message that has moved still names its first queue: see numbering_first_queue.
 *
 * A recurring rule cannot tell them apart, so from level 8 on a number that has a rule is not free. */
#ifndef HF_RAFTLOG_NUMBERING_H
#define HF_RAFTLOG_NUMBERING_H

#include "raftlog/machine/state.h"

/* Whether the next two queues would get numbers, since a TOPIC_SET creates two. Returns HF_OK, or
 * HF_E_RATE_LIMITED with `error`. */
int numbering_check(struct machine *m, struct op_error *error);
/* The number of the next queue. numbering_check must have passed in this command. */
uint32_t numbering_take(struct machine *m);
/* Forget a deleted queue that has no records left. Frees `q`. */
void numbering_release(struct machine *m, struct queue *q);

/* The named queue that had this number at that time. NULL if it has been swept. */
struct queue *numbering_find(const struct machine *m, uint32_t number, int64_t at_ms);
/* The number of the queue that first stored this message. From level 8 on, it is 0 if that number
 * may have passed to a newer queue. */
uint32_t numbering_first_queue(const struct machine *m, const struct message *message);

#endif
