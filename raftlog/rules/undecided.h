/* undecided.h: queues in which a message expires unless its sender confirms it.
 *
 * MNS counts the retention from the send. Its TransactionQueue relies on that: the queue's delay
 * exceeds its retention, so a message is delivered only if the sender makes it visible in time. The
 * gateway gives such a queue this label. A message whose delay exceeds the retention then gets a ttl of
 * zero, which no sender can ask for, and a change of its due time removes that ttl. */
#ifndef HF_RAFTLOG_RULES_UNDECIDED_H
#define HF_RAFTLOG_RULES_UNDECIDED_H

#define UNDECIDED_LABEL         "holdfast.expire_undecided"
#define LEVEL_UNDECIDED_EXPIRES 8U

#endif
