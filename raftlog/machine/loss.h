/* loss.h: a change of settings must not delete stored data unless its request says `force` (level 11).
 *
 * Every command that changes the attributes of a queue asks here first, also for the queues that hold
 * a topic's history and dedup ids. rules/keeping.h names the attributes that keep less than before. For
 * each of them, this file counts what the queue would lose:
 *
 *   - A shorter period or a lower limit loses what it would delete within LOSS_SOON_MS, or at the next
 *     send. Without that margin, a message could be deleted just after the check.
 *   - An attribute that ends a protection, as `on_expire=delete` does, loses all that it protected.
 *
 * One check visits at most LOSS_COUNTED records. Most indexes have the oldest records first, so the
 * count is then a lower bound. Leases and timers are in another order. If the check cannot see them all,
 * it rejects the change although it has found no loss. */
#ifndef HF_RAFTLOG_MACHINE_LOSS_H
#define HF_RAFTLOG_MACHINE_LOSS_H

#include "raftlog/machine/state.h"
#include "raftlog/rules/keeping.h"

#define LOSS_SOON_MS 60000

/* Returns HF_E_FORCE_REQUIRED, with a text that says how much would go, or HF_OK. It adds the number of
 * records that it has visited to *visited, which may be NULL. */
int loss_check(struct machine *m, const struct queue *q,
               const struct queue_config *config, uint32_t *visited,
               struct op_error *error);

/* The same for a policy whose budget is too small for its expendable data (admission/expendable.h). */
int loss_check_budget(struct machine *m, const struct op_policy_info *policy,
                      struct op_error *error);

#endif
