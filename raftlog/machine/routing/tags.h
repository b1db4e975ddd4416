/* tags.h: what can be handed out, by its tag, for receives with a filter.
 *
 * `tagged`, key: queue u32, length u8, tag, priority u32, at i64, id u64. The length
 * comes before the tag, so that a tag and a longer one that begins with it do not mix.
 *
 *   of a READY message without a group
 *       `at` is its position; value: one zero byte
 *   of the head of an open group, under the queue with its highest bit set
 *       `at` as in `head` (group.h); value: u64 floor, as there
 *
 * A message without a tag has no record; nor has one that waits behind the head of its
 * group, because its turn has not come.
 *
 * I19: a slot carries SLOT_TAGGED exactly when its message has a tag, and then it is
 *      filed here exactly when it is READY and without a group, or the head of one. */
#ifndef HF_RAFTLOG_TAGS_H
#define HF_RAFTLOG_TAGS_H

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/line.h"

#define TAGS_KEY_MAX (4u + 1u + LIMIT_TAG + 20u)

/* The index of publisher.h has keys of the same form, and shares these two. */
struct slice tags_key(uint8_t key[TAGS_KEY_MAX], uint32_t queue, struct slice tag,
                      uint32_t priority, int64_t at, uint64_t id);
/* The first with this tag that is not before `start`. */
struct spot tags_seek(struct machine *m, enum store_tree tree, uint32_t queue, struct slice tag,
                      const struct spot *start);

/* The same among the ready messages without a group, for any tag of a filter that is not open. */
struct spot tags_seek_filter(struct machine *m, uint32_t queue, struct slice filter,
                             const struct spot *start);

/* Whether a message has this tag. An absent one lets every message pass. */
bool tags_match(struct machine *m, uint64_t id, const struct slot *slot, struct slice tag);

void tags_put(struct machine *m, uint32_t queue, uint64_t id, uint32_t priority,
              int64_t position_ms);
/* It may be gone already. */
void tags_remove(struct machine *m, uint32_t queue, uint64_t id, uint32_t priority,
                 int64_t position_ms);

/* The head of a group whose message has a tag. */
void tags_put_head(struct machine *m, const struct queue *q, const struct group *g);
void tags_remove_head(struct machine *m, const struct queue *q, const struct group *g);
/* One that is left over from before a purge. */
void tags_drop_head(struct machine *m, const struct queue *q, struct slice tag,
                    const struct spot *head);

/* The first with this tag, from a priority on: among the heads of groups, or among the
 * messages without a group. */
struct spot tags_first(struct machine *m, uint32_t queue, struct slice tag, bool heads,
                       uint32_t priority);

/* Find the tag that follows *tag in an index whose keys are `prefix`, a length and a tag. An empty
 * *tag finds the first. The result is in `copy`. */
bool tags_next(struct machine *m, enum store_tree tree, struct slice prefix,
               uint8_t copy[LIMIT_TAG], struct slice *tag);

/* Is there anything that passes the filter? */
bool tags_any(struct machine *m, uint32_t queue, struct slice filter);

#endif
