/* status.h: does the history of jobs agree with what the clients saw?
 *
 * After a round, the queues with RULE_STATUS are empty, and each lists the jobs that have ended in
 * it. The clients that speak the protocol directly give the epoch of their receipt as the result of
 * an ack, so a result tells which attempt has stored it. The rules:
 *
 *   - Every message that a client knows to be stored has ended exactly once.
 *   - It is done if an ack was confirmed, and only if an ack may have succeeded. The same holds
 *     for a cancel.
 *   - A confirmed result is there, and no other attempt has stored one.
 *   - It is dead, expired or removed only in a queue where that can happen. */
#ifndef HF_TESTS_ATTACK_STATUS_H
#define HF_TESTS_ATTACK_STATUS_H

#include "proto/op.h"
#include "tests/attack/judge.h"

#define STATUS_RESULT_BYTES 4U

struct status_job {
    uint64_t id;
    enum job_state state;
    uint32_t result_epoch; /* 0 = it has no result. */
};

struct status_list {
    uint8_t queue;
    unsigned rules;         /* Of enum judge_rule. */
    bool may_be_incomplete; /* A full disk may have removed jobs. */
    struct status_job *jobs;
    size_t count;
};

/* Sender s has given out the numbers below counts[s]. This sorts the list. */
void status_judge(const struct history *h, const uint32_t *counts, uint32_t senders,
                  struct status_list *list, struct verdict *v);

struct workload;

/* Fetch the list of each queue with RULE_STATUS, and judge it. Returns the number of jobs. */
uint64_t status_check(struct workload *w, bool may_be_incomplete);

#endif
