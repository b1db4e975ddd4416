/* group_rate.h: the attribute `group_rate` (level 4): a bucket (bucket.h) for each group.
 *
 * A group that has used up its bucket waits: it is closed (group.h) until a FIRE ends the wait.
 * The bucket is kept apart from the group's record, because it must outlive the group's messages
 * and a purge. A FIRE removes it when it is full again.
 *
 * From level 11 on, a release can pause a group, in any queue. That is such a wait too, so the group
 * gets a bucket for it, even a full one.
 *
 * `group_rate` has two records for each bucket:
 *
 *   key: queue u32, u8 0, name of the group
 *       0  i64 last delivery   8  i64 credit   16  u32 generation   20  i64 due
 *      28  u8 bits: 1 = the group waits, 2 = the bucket is charged (charge.h, level 7)
 *      29  i64 end of its pause; left out if it is not paused
 *   key: queue u32, u8 1, generation u32, due i64, name of the group; value: one zero byte
 *
 * The second is its timer. A change of the limit starts a new generation of the queue's timers.
 * Those of older generations sort first and are due at once, so FIREs recompute them in steps.
 *
 * I24: each bucket has one timer; the queue knows the first one, and counts the waiting groups.
 *      A group that does not wait has room for a delivery, unless its generation is old. */
#ifndef HF_RAFTLOG_GROUP_RATE_H
#define HF_RAFTLOG_GROUP_RATE_H

#include "raftlog/machine/state.h"

#define GROUP_RATE_RECORD_BYTES     29u
#define GROUP_RATE_RECORD_BYTES_MAX 37u
/* The length of a timer's key without the group's name. */
#define GROUP_RATE_TIMER_BYTES 17u

/* How many deliveries `group_rate` allows this group now; UINT64_MAX without a limit, and 0
 * while the group is paused. */
uint64_t group_rate_room(struct machine *m, const struct queue *q, struct slice name);
/* When the wait of the group ends; 0: it does not wait. */
int64_t group_rate_waits_until(struct machine *m, const struct queue *q,
                               struct slice name);
/* When the pause of the group ends; 0: it is not paused. */
int64_t group_rate_paused_until(struct machine *m, const struct queue *q,
                                struct slice name);
/* Pause the group until at least this time, which is in the future. Returns when the pause ends. */
int64_t group_rate_pause(struct machine *m, struct queue *q, struct slice name,
                         int64_t until_ms);
/* Count one delivery. The caller then updates the group. */
void group_rate_charge(struct machine *m, struct queue *q, struct slice name);
/* Take back the delivery that was counted at `taken_ms`. This may open the group. */
void group_rate_refund(struct machine *m, struct queue *q, struct slice name,
                       int64_t taken_ms);
/* Call before the queue gets these attributes. */
void group_rate_configure(struct machine *m, struct queue *q,
                          const struct queue_config *config);
/* Apply a changed limit to one group now, without waiting for the FIRE that would do it. This may
 * close the group. */
void group_rate_review(struct machine *m, struct queue *q, struct slice name);
/* End the waits that are over, and remove the buckets that are full again. For a deleted queue,
 * remove all buckets. Returns false if the budget ran out first. */
bool group_rate_fire(struct machine *m, struct queue *q, uint32_t *budget);

/* What this record adds to its queue's `record_bytes`. */
uint32_t group_rate_charge_of_record(struct slice key, struct slice value);
bool group_rate_is_sound(struct slice key, struct slice value);
/* Check I24. HF_E_CORRUPT with the reason in `why`. */
int group_rate_verify(struct machine *m, struct store_view *view, char *why,
                      size_t size);

#endif
