/* owner.h: which queue a record belongs to, for code that must not trust that queue.
 *
 * The indexes of a frozen queue may be inconsistent (frozen.h). Its records can still be told from
 * those of other queues, in one of two ways. In the indexes, the key begins with the queue's number.
 * The other trees are keyed by the id of a message, and the message belongs to the queue in its
 * `moved` record, or else to the one in its header.
 *
 * Nothing here decodes a value or fails the store, whatever the records hold. */
#ifndef HF_RAFTLOG_OWNER_H
#define HF_RAFTLOG_OWNER_H

#include "raftlog/machine/state.h"

/* Recurring rules, subscriptions, pauses, push targets and bundles are settings, and are in neither
 * group. */
enum owner_key { OWNER_NONE, OWNER_BY_QUEUE, OWNER_BY_MESSAGE };

enum owner_key owner_key_of(enum store_tree tree);

/* The number of the queue in this key of an index; 0 for other trees and for the machine's chores. */
uint32_t owner_of_index_key(enum store_tree tree, struct slice key);

/* The number of the queue that has this message. `record` is its value in `msg`. The original of a
 * publish belongs to queue 0. */
uint32_t owner_of_message(struct store *s, uint64_t id, struct slice record);

/* As store_view_each, but without the records of frozen queues. While there is such a queue, this
 * also leaves out the records whose message is missing, because they may be its records. */
int owner_each_unfrozen(struct machine *m, struct store_view *view,
                        enum store_tree tree,
                        int (*each)(void *ctx, struct slice key, struct slice value),
                        void *ctx);

/* Whether any queue is frozen, including one that is deleted and not yet swept. */
bool owner_any_frozen(const struct machine *m);

#endif
