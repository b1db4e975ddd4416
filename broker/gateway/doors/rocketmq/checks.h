/* checks.h: ask connected producers what became of undecided transactions.
 *
 * The cluster keeps the time and the count of the checks. The gateway takes a check only while
 * it has a producer of the message's group, and writes it to that producer's connection. The
 * answer is an ordinary EndTransaction. Without one, the cluster offers the message again.
 *
 * A team (producers.h) with a member that sends transactions always has a poll waiting, so it
 * gets a check the moment it is due. Other teams look at random intervals, and so share what
 * is left.
 *
 * If senders of one topic use several gateways or logins, any of these teams may get a
 * check, and asks one of its own members. RocketMQ also asks any producer of the group. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CHECKS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CHECKS_H

struct rocketmq;

/* In each turn: start the polls that are due. */
void rocketmq_checks_turn(struct rocketmq *door);

#endif
