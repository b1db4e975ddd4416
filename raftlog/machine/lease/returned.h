/* returned.h: an index of the ready messages that have returned from a delivery, and that a command
 * must find among any number of others (level 11).
 *
 * These are the retries that are due (failed.h), and the messages that may have left their group
 * (group_select.h). The index repeats their keys in `ready`, so it has the same order, and a cursor
 * of one also fits the other. It shares the tree of retrying.h:
 *
 *   `retrying`   key: queue u32 with the highest bit set, u8 section, then the key in `ready`
 *                without its queue; value: u64 floor id of the queue at that time
 *
 * Section 1 has the messages that may have left their group. Section 2 has the due retries that are
 * in no group, and section 3 those that are in one. The sweep removes the records of older floors.
 *
 * Messages that became ready below level 11 are added by a sweep, which the queue's first FIRE at
 * that level begins. Until it has ended, readers visit all ready messages instead.
 *
 * Each record of the current floor belongs to a ready message of its kind. In a queue that is
 * QUEUE_RETURNED_INDEXED, no record is missing. */
#ifndef HF_RAFTLOG_RETURNED_H
#define HF_RAFTLOG_RETURNED_H

#include "raftlog/machine/lease/group.h"

#define LEVEL_RETURNED 11U

#define RETURNED_PREFIX_BYTES 5U
#define RETURNED_KEY_MAX      (GROUPED_KEY_BYTES + 1U)

enum returned_kind { RETURNED_LEFT_GROUP, RETURNED_RETRIES, RETURNED_KINDS };

/* Whether a ready message belongs in the index. */
bool returned_is_of_kind(const struct machine *m, const struct slot *slot,
                         enum returned_kind kind);

/* Convert a key of `ready` to one of this index, and back. The result is written to `key`. */
struct slice returned_key(uint8_t key[RETURNED_KEY_MAX], enum returned_kind kind,
                          struct slice ready);
struct slice returned_ready_key(uint8_t key[GROUPED_KEY_BYTES], struct slice indexed);
/* Whether a key of the tree `retrying` is from this index, and has the length of its section. */
bool returned_is_key(struct slice indexed);
enum returned_kind returned_kind_of(struct slice indexed);

/* Call this before a ready message is counted. With the first one, the index is complete. */
void returned_note_ready(const struct machine *m, struct queue *q);
/* A message enters `ready` under this key, or leaves it. */
void returned_enter(struct machine *m, struct queue *q, struct slice ready,
                    const struct slot *slot);
void returned_leave(struct machine *m, struct slice ready, const struct slot *slot);

/* Like store_seek in `ready`, from a key of q, but passes over the messages that are not of
 * this kind. It may still stop at any entry, so the caller checks what it finds. */
bool returned_seek(struct machine *m, const struct queue *q, enum returned_kind kind,
                   struct slice from, struct slice *key, struct slice *value);
/* Add the range that such seeks will read, so that it can be preloaded. */
void returned_add_range(const struct queue *q, enum returned_kind kind,
                        struct slice from, struct place_ranges *out);

/* Whether the queue still needs returned_begin_sweep, which makes it due at once. */
bool returned_needs_sweep(const struct machine *m, const struct queue *q);
void returned_begin_sweep(struct machine *m, struct queue *q);
/* The level was raised: have the leader look at the queues that need a sweep. */
void returned_touch_queues(struct machine *m);
/* Call this when any sweep of the queue has ended. */
void returned_end_sweep(struct queue *q);

#endif
