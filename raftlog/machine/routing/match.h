/* match.h: whether a subscription wants a message, by its tag filter and its expression. */
#ifndef HF_RAFTLOG_MATCH_H
#define HF_RAFTLOG_MATCH_H

#include "raftlog/machine/routing/topic.h"

/* One message. Its attributes are read when the first expression needs them. */
struct match {
    const struct op_send_entry *entry;
    bool is_read;
    /* For indexes of its values, or NULL. The arena is reset when the message is read. */
    struct arena *indexes;
    struct where_message message;
    uint8_t keys[WHERE_KEYS_BYTES];
};

/* Borrows the entry. */
void match_init(struct match *match, const struct op_send_entry *entry);
/* Whether the subscription wants the message. Adds the effort of deciding that to *work, in units
 * that are the same on every node. */
bool match_wants(struct match *match, const struct topic_subscription *sub,
                 uint64_t *work);
/* This much work takes about as long as the change of one message. */
#define MATCH_WORK_PER_RECORD 2048U

/* The most that a subscription adds to the routing of a message, in the unit of a FIRE's budget:
 * 1 for its copy, and more for compiling and running its expression. */
uint32_t match_records(const struct topic_subscription *sub);
/* The part of match_records that is for compiling, and so is needed only once for all messages of
 * a command. */
uint32_t match_compile_records(const struct topic_subscription *sub);

#endif
