/* ledger.h: a light client that remembers every confirmed send, and judges by the real time
 * (truth.h) whether the cluster has kept it.
 *
 * Its messages have no limit, a retention, a ttl, a delay or a dedup id, and nobody consumes them.
 * It knows them by their bodies, because a leader with a damaged index may give a wrong id.
 *
 *  - No message, and nothing of keepsakes.h, is deleted before nodes have run for its period.
 *  - No message is delivered after its ttl.
 *  - Delays and dedup ids follow cluster time. That is never ahead of the real time by more than most
 *    clocks were, or behind by more than truth_behind_ms. */
#ifndef HF_TESTS_WHOLE_LEDGER_H
#define HF_TESTS_WHOLE_LEDGER_H

#include "tests/attack/judge.h"
#include "tests/lib/cluster.h"

#define LEDGER_OLD_MESSAGES 40U

/* All functions are called from a task. This one creates the queues and sends the old messages. */
void ledger_start(struct cluster *c, struct verdict *v);
/* Send one message of each kind now. */
void ledger_send_each_kind(void);
/* From now on, send a message every `pause_ms` in the background. 0 leaves the cluster idle. */
void ledger_pace(int pause_ms);
/* The id of one of the first messages, which every node has and nothing ever deletes. */
uint64_t ledger_old_message(unsigned number);
/* Let the leader read each of those messages once, so that it notices their damage. */
void ledger_read_old_messages(void);
uint64_t ledger_confirmed(void);

/* Take a backup. False: there was no leader, or it failed. */
bool ledger_take_backup(void);
/* Stop and wipe all nodes, and put the last backup on node 1. The later sends are forgotten. */
void ledger_restore(void);

/* On a cluster that is whole: every confirmed message is there and no delay is over, unless its
 * time has really passed. */
void ledger_check_messages(void);
/* Send a message with a ttl, and judge the oldest such message that can be received. */
void ledger_check_deliveries(void);
/* On a cluster whose clocks have been right for a minute: a new date is on time. */
void ledger_check_date(int64_t tolerance_ms);

#endif
