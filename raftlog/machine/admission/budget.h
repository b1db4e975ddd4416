/* budget.h: a policy's `max_total_bytes`, which bounds all that is stored under its names (level 7).
 *
 * Limits on single queues do not bound a team, which can create further queues, timers, rules or
 * dedup ids until the disk is full for everybody. So each queue and topic is charged for what it
 * stores (charge.h), and a budget is the sum of the charges of all names that match a pattern.
 *
 * The sums exist only in memory. They are computed when the state is opened or a budget is set, and
 * then follow the queues: queue_changed notes a queue that has a budget, and budget_book adds the
 * difference between its present charge and the one that was booked before. So code that changes a
 * counter needs to know nothing about budgets, and a queue without one costs nothing.
 *
 * Whatever adds data asks first. A message gets QueueFull, for which all clients already wait and
 * retry, and a definition gets InvalidArgument, as at other limits. Whatever consumes or deletes
 * never asks. It can still add a little, such as the error of a failed attempt, so such texts are
 * shortened once a budget is clearly exceeded. Data that can give way (expendable.h) is part of the
 * sums, but none of these questions counts it.
 *
 * A purge or deletion frees the budget at once, although its records are swept later. Those are
 * summed apart, and nothing is added while they alone exceed the budget.
 *
 * I33: a budget's sums equal the charges of the queues and topics that match it. */
#ifndef HF_RAFTLOG_BUDGET_H
#define HF_RAFTLOG_BUDGET_H

#include "raftlog/machine/queue.h"

#include "proto/op.h"

struct budget;
struct machine;
struct slot;

/* How much of an error is kept while a budget is exceeded. */
#define BUDGET_ERROR_BYTES 64U

struct budget_table {
    /* Indexed by the bits of a queue's `budgets`. Unused places are NULL. */
    struct budget **items;
    uint32_t end; /* All places from this one on are unused. */
};

/* ---- keeping the sums ---- */

/* Call this after the queues and policies are loaded. Returns the status of the store. */
int budget_load(struct machine *m);
void budget_table_done(struct budget_table *t);
/* Follow a policy that was set or removed. A new budget visits every queue and its own topics. */
void budget_follow_policy(struct machine *m, const struct op_policy_info *policy);
/* What a budget with this pattern would count. It visits every queue, and the matching topics. */
struct charge budget_count_use(struct machine *m, struct slice pattern);

void budget_add_queue(struct machine *m, struct queue *q);
void budget_remove_queue(struct machine *m, struct queue *q);
/* A topic was created, changed or deleted. A topic that does not exist has a charge of zero. */
void budget_change_topic(struct machine *m, struct slice name, struct charge before,
                         struct charge after);
/* Bring the sums up to date. Every command ends with this. */
void budget_book(struct machine *m);

/* ---- asking ---- */

/* May `more` be stored under this name? Returns HF_OK, HF_E_INVALID_ARGUMENT, or HF_E_QUEUE_FULL if
 * a publish or prepare lacks the bytes. */
int budget_check_definition(struct machine *m, struct slice name, struct charge more,
                            struct op_error *error);
/* May the queue's charge grow by these bytes? Returns HF_OK or HF_E_QUEUE_FULL. */
int budget_check_message(struct machine *m, struct queue *q, uint64_t bytes,
                         struct op_error *error);
/* Whether a SEND is running that cannot reach any budget of the queue, whatever it holds. */
bool budget_is_ample(const struct machine *m, const struct queue *q);
/* Count these bytes in all checks until budget_release. A publish asks for all its copies before
 * it stores the first. */
void budget_reserve(struct machine *m, const struct queue *q, uint64_t bytes);
void budget_release(struct machine *m, const struct queue *q);
/* A transaction that acks begins or ends (reserve.h). In between, its sends may use the credit. */
void budget_mark_tx(struct machine *m, bool begins);
void budget_credit(struct machine *m, const struct queue *q, uint64_t bytes);
/* May a charge of these bytes enter `to`? If it moves there, budgets that also cover `from` are not
 * asked. Otherwise `from` is NULL. */
bool budget_admits(struct machine *m, const struct queue *from, const struct queue *to,
                   uint64_t bytes);

/* Whether less than an eighth of a budget of the queue is left. */
bool budget_is_nearly_used(struct machine *m, const struct queue *q);
/* The same, with the place of the one that has least room, and its figures unless `policy` is NULL. */
bool budget_describe_fullest(struct machine *m, const struct queue *q, uint32_t *found,
                             struct op_policy_info *policy);
/* Whether a budget of the queue is exceeded by more than an eighth. Then commands that cannot be
 * rejected should store as little as they can. */
bool budget_is_overdrawn(struct machine *m, const struct queue *q);
/* The same among the budgets that also cover this name, unless it is absent. */
bool budget_is_overdrawn_with(struct machine *m, const struct queue *q,
                              struct slice name);
/* Shorten the slot's error to BUDGET_ERROR_BYTES if a budget of the queue is overdrawn. */
void budget_shorten_error(struct machine *m, const struct queue *q, struct slot *slot);
/* Whether a budget covers both names. */
bool budget_covers_both(const struct machine *m, struct slice a, struct slice b);

static inline bool budget_has_queue(const struct queue *q, uint32_t place)
{
    return ((q->budgets[place / 64] >> (place % 64)) & 1U) != 0;
}

/* One team or user may take a further place in a shared table while it has fewer than are free.
 * So it gets half of what the others leave, and a newcomer always finds a place. */
static inline bool budget_share_has_room(uint64_t own, uint64_t all, uint64_t places)
{
    return own == 0 || all + own < places;
}

/* Fill in the use of the policy's budget, if it has one. */
void budget_describe(const struct machine *m, struct op_policy_info *policy);
/* For machine_verify: check I33. */
bool budget_sums_hold(struct machine *m);

#endif
