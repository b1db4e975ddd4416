/* candidate.h: priorities and filters within groups that have no order (level 11).
 *
 * The head of a group is its oldest ready message. With group_order=none, a receive may want any
 * other one. So the ready messages of a group are sorted into classes: one for each priority, and
 * one for each pair of a tag and a priority. A message with a tag is in two. The first message of a
 * class is its candidate, and a receive searches the candidates beside the heads (line.h).
 *
 * A message needs no record in its classes if it is the first of its group, or if the one before it
 * has the same rank and tag, which then always goes first. So a group whose ready messages are all
 * alike has no records, and costs what an ordered one does. The `mix` in the group's record is then a
 * hash of that rank and tag, or 0 without a ready message. The first message that differs makes the
 * group MIXED until none is ready. Each message that enters a mixed group becomes a member of its
 * classes, and so does the next message of the group whenever one enters or leaves.
 *
 * A group can have any number of tags, so its candidates do not follow it when it closes or gets a
 * new turn. They stay where they are, which is never too far back. A receive that meets an outdated
 * one moves it to the group's present turn, or lets it rest if the group is closed. So only the tags
 * that receives ask for cause work. A group that opens wakes a few resting candidates itself, and
 * leaves a reminder for the next receive if there are more.
 *
 * The records are in the tree `head`. Each key begins with the queue u32 with its highest bit set
 * and a kind u8, and each value with the u64 floor of the queue. A tag is a length u8 and the bytes,
 * and is empty in the classes for receives without a filter.
 *
 *   1  member     key: number of the group u64, tag, rank u32, position i64, id u64
 *                 value: i64 `at` of the candidate; -1 = it is no candidate, -2 = it rests
 *   2  candidate  key: tag, rank u32, at i64, id u64; value: i64 position, name of the group
 *                 `at` is its position, or with fair=group the turn of its group
 *   3  resting    key: as of the member
 *   4  reminder   key: number of the group u64; value: name of the group
 *
 * A queue with these records is QUEUE_CANDIDATES. If it gets an order again, it keeps them until
 * none of its grouped messages is ready. A backlog without them is indexed when `group_order` is set,
 * or by the first receive at level 11. What exceeds the entry's allowance is left to a sweep.
 * Meanwhile the queue is QUEUE_CANDIDATES_PARTIAL, and receives search only its heads.
 *
 * I38: each member is a ready message of a mixed group. Unless the index is partial, none that needs
 *      a record lacks it, and each `mix` is right. Exactly the first member of each class is a
 *      candidate. One that rests has a closed group or a reminder, and only open groups have
 *      reminders. */
#ifndef HF_RAFTLOG_CANDIDATE_H
#define HF_RAFTLOG_CANDIDATE_H

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/line.h"

#define LEVEL_CANDIDATES    11U
#define CANDIDATE_MIXED     1U /* No hash has this value. */
#define CANDIDATE_KEY_MAX   (4U + 1U + 8U + 1U + LIMIT_TAG + 20U)
#define CANDIDATE_VALUE_MAX (16U + LIMIT_GROUP)

/* Do receives search the candidates of this queue beside its heads? */
static inline bool candidate_is_in_use(const struct queue *q)
{
    return !group_keeps_order(q) &&
           (q->flags & (QUEUE_CANDIDATES | QUEUE_CANDIDATES_PARTIAL)) ==
               QUEUE_CANDIDATES;
}

/* ---- keeping the index ---- */

/* A message has become READY in its group, or is no longer. `g` and the queue count it so already,
 * and the message still has its record. These three may change `g`, which the caller stores. */
void candidate_enter(struct machine *m, struct queue *q, struct group *g,
                     const struct group_member *message);
void candidate_leave(struct machine *m, struct queue *q, struct group *g,
                     const struct group_member *message);
/* Make a READY message a member even if it needs no record. */
void candidate_include(struct machine *m, const struct queue *q, struct group *g,
                       const struct group_member *message);
/* The group has just opened or closed. */
void candidate_follow_group(struct machine *m, const struct queue *q,
                            const struct group *g);

/* Index the backlog if the queue needs candidates and has none. A change of `fair` also renews those
 * that it has. */
void candidate_prepare(struct machine *m, struct queue *q, bool has_fair_changed);
/* For the sweep of a partial index: add or renew one grouped READY message that is not purged. */
void candidate_index(struct machine *m, struct queue *q, uint64_t id,
                     const struct slot *slot);

/* ---- receives ---- */

/* Wake the candidates of all groups that have a reminder. This and candidate_first draw on the
 * entry's allowance, and set `cut_short` of the line if that is spent. */
void candidate_wake(struct line *l);
/* The first candidate of an open group with this tag, from a priority on. Without a tag, the first
 * of all. */
struct spot candidate_first(struct line *l, struct slice tag, uint32_t priority);
/* Does a candidate of this group still stand where it should? */
bool candidate_is_current(const struct queue *q, const struct group *g,
                          const struct spot *spot);
/* Might a receive with this filter get a candidate? This only reads. */
bool candidate_may_pass(struct machine *m, const struct queue *q, struct slice filter);

/* ---- for preload/ ---- */

/* The start of the keys of the candidates with this tag. */
struct slice candidate_prefix(uint8_t key[CANDIDATE_KEY_MAX], uint32_t queue,
                              struct slice tag);
struct slice candidate_member_key(uint8_t key[CANDIDATE_KEY_MAX], const struct queue *q,
                                  uint64_t group, struct slice tag,
                                  const struct group_member *message);

/* ---- checks ---- */

/* Whether a record that came from outside has the right form (image/shape.c). */
bool candidate_is_sound(struct slice key, struct slice value);
/* Check I38. Returns HF_E_CORRUPT with the reason in `why`. */
int candidate_verify(struct machine *m, struct store_view *view, char *why,
                     size_t size);

/* As tags_next, for the tags of the queue's candidates. */
bool candidate_next_tag(struct machine *m, const struct queue *q,
                        uint8_t copy[LIMIT_TAG], struct slice *tag);

#endif
