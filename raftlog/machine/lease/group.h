/* group.h: groups: messages that are handed out one after the other.
 *
 * A message with a group is counted and leased like any other, but while it is READY it
 * waits behind the others of its group, and only the first of a group that may be
 * served now stands in the line of the queue:
 *
 *   `ready`  of a grouped message, key: queue u32 with the highest bit set, number of
 *            the group u64, position i64, id u64; value: its slot
 *   `head`   key: queue u32, priority u32, at i64, id u64 of the first message of an
 *            open group; value: u64 floor, name of the group. `at` is its position, or
 *            with fair=group the turn of the group: from when it opened or was served
 *   `group`  key: queue u32, name: the record below; only while it holds anything
 *   `held`   key: queue u32, number u64, position i64, id u64 of a leased message;
 *            value: u64 floor, i64 its deadline
 *   `due`    lane CHORE, position, id of a grouped READY message; value: u64 what
 *            tells its age to a purge. It finds the oldest for the retention.
 *
 * group record:
 *     0  u8 version = 1    1  u8 1 = open, 2 = open and `at` is its turn
 *     2  u8 1 = its head has a tag (tags.h)    3  u8 1 = independent (level 4),
 *        2 = the rest of a run is returning (run_return.h, level 7),
 *        4 = its leases were handed out as a run (level 10)
 *     4  u32 ready   8  u32 leased   12  u32 waiting for a retry   16  u32 parked
 *    20  u32 priority of its head    24  u64 number    32  u64 floor
 *    40  i64 at, of its head    48  u64 id of its head
 *    56  u32 how many of the parked ones are set aside    60  u64 its mix (candidate.h)
 *        These two are from level 11, and are left out if both are 0.
 *
 * A group is open, and has a head, when it has a READY message and nothing holds it
 * back: no message of it blocks it (standing.h); fewer leases are out than
 * max_inflight_per_group; with on_group_dead=block none of it is parked; it does not wait
 * for its rate limit or a pause (group_rate.h), or for the rest of a run to return.
 *
 * A group is `independent` from a receive with that field until another kind of receive
 * finds it without leases. Then the end of one lease leaves the others alone. So the group
 * is also open, whatever its leases, while its first READY message precedes all leased
 * ones. And whenever it opens or is served, `at` becomes the next millisecond, which puts
 * it behind everything that waits.
 *
 * With group_order=none, only the limits close a group: messages that wait for a retry or are parked
 * do not, and there are no runs. A consumer may still hold a run from before the attribute was set,
 * and forgets the rest of it when one message fails. So such a run still returns as a whole, and its
 * group stays closed until the run has ended. From level 11 on, receives can also take other messages
 * of such a group than its head (candidate.h).
 *
 * A purge raises the floor of the queue; records with a lower floor mean nothing any
 * more, and a group that is met again gets a new number. The sweep removes the rest.
 *
 * I14: a slot carries SLOT_GROUPED exactly when its message has a group, except as in partition.h.
 *      A message of a tenant has no group, but is in one while it is READY (tenant.h).
 * I18: a group record counts its messages exactly, and is open exactly when it should
 *      be: a group never waits for something that does not come. */
#ifndef HF_RAFTLOG_GROUP_H
#define HF_RAFTLOG_GROUP_H

#include "raftlog/machine/place.h"

#define GROUPED_KEY_BYTES 28u
#define GROUPED_BIT 0x80000000u
#define GROUP_RECORD_BYTES 56u
#define GROUP_RECORD_BYTES_MAX 68u
#define GROUP_KEY_MAX (4u + LIMIT_GROUP)
#define HELD_KEY_BYTES 28u

#define LEVEL_UNORDERED_GROUPS 10U

struct group {
    uint8_t key[GROUP_KEY_MAX];
    uint32_t key_len;
    bool known; /* it has a record that counts */
    bool open;
    bool in_turn; /* head_at is its turn */
    bool head_tagged;
    bool independent;
    bool returning;
    bool has_run;
    uint32_t ready, leased, waiting, parked;
    uint32_t set_aside; /* These count in `parked` too. */
    uint64_t number;
    uint32_t head_priority;
    int64_t head_at;
    uint64_t head_id;
    uint64_t mix; /* What its READY messages have in common (candidate.h). */
};

/* The key of its record, and its name. Both borrow from `g`. */
static inline struct slice group_key(const struct group *g)
{
    return slice_of(g->key, g->key_len);
}

static inline struct slice group_name(const struct group *g)
{
    return slice_of(g->key + 4, g->key_len - 4);
}

static inline bool group_keeps_order(const struct queue *q)
{
    return q->config.value[QUEUE_group_order] == GROUP_ORDER_FIFO;
}

/* Can a receive take a run from this queue? */
static inline bool group_allows_runs(const struct queue *q)
{
    return group_keeps_order(q) && q->config.value[QUEUE_max_inflight_per_group] == 1;
}

/* Are the leases of this group one run, which ends with the first of them that fails? */
static inline bool group_is_in_run(const struct queue *q, const struct group *g)
{
    return group_keeps_order(q) ? group_allows_runs(q) : g->has_run;
}

/* What the indexes of a group need to know of a message. */
struct group_member {
    uint64_t id;
    int64_t position_ms;
    uint32_t rank;
    bool is_tagged;
};

static inline struct group_member group_member_of(uint64_t id, const struct slot *slot)
{
    return (struct group_member){id, slot->position_ms, slot->priority,
                                 (slot->flags & SLOT_TAGGED) != 0};
}

/* What a message leaves behind in its group; filled before its entry is dropped. */
struct group_exit {
    struct group_member message;
    bool blocks; /* See standing_rules. */
};

/* False: damaged, or below the floor of the queue. */
bool group_decode(const struct queue *q, struct slice value, struct group *out);
/* By name; a group that is not there is empty and has no number. */
void group_load(struct machine *m, const struct queue *q, struct slice name,
                struct group *g);
/* Load the group of a message, which its record names. False: the store has failed. */
bool group_load_of(struct machine *m, const struct queue *q, uint64_t id, struct group *g);
/* Bring the head up to date, then write the record, or remove an empty one. `to_the_end`:
 * an independent group that stays open does not keep its place. */
void group_update(struct machine *m, struct queue *q, struct group *g, bool to_the_end);
/* The next message of the group that is leased, behind (*position_ms, after). */
bool group_next_held(struct machine *m, const struct queue *q, const struct group *g,
                     int64_t *position_ms, uint64_t after, uint64_t *id,
                     int64_t *deadline_ms);
/* The name of a grouped message's group, in `copy` or in the store. False: the store failed. */
bool group_name_of(struct machine *m, uint64_t id, uint8_t copy[LIMIT_GROUP],
                   struct slice *name);
struct slice grouped_key(uint8_t key[GROUPED_KEY_BYTES], uint32_t queue, uint64_t group,
                         int64_t position_ms, uint64_t id);
struct slice head_key(uint8_t key[READY_KEY_BYTES], uint32_t queue, const struct group *g);

/* The key of a grouped READY message; false: there is no such group. */
bool group_find_ready(struct machine *m, const struct queue *q, uint64_t id,
                      int64_t position_ms, uint8_t key[GROUPED_KEY_BYTES]);

/* A message of a group enters or leaves a place. For READY, group_enter writes the
 * entry itself. */
void group_enter(struct machine *m, struct queue *q, uint64_t id, const struct slot *slot,
                 struct place place, struct slice value);
/* The cursor of the place's tree is on the entry. False: it has no group. */
bool group_exit_begin(struct machine *m, const struct queue *q, enum message_state state,
                      struct group_exit *x);
void group_leave(struct machine *m, struct queue *q, enum message_state state,
                 const struct group_exit *x);

/* A lease of a run has ended: which one ends first, *id or an earlier one of its group that
 * is over, too. From level 7 on, only the first RUN_SEARCHED are looked at. Returns how many were. */
uint32_t group_first_lapsed(struct machine *m, const struct queue *q, uint64_t *id,
                            int64_t *deadline_ms);

/* May a message that is READY be leased again by who held it? This and group_admits look only
 * at the order, not at `group_rate`. If the result is true, a cursor that stood on the message still
 * does, as place_drop requires. */
bool group_allows(struct machine *m, const struct queue *q, uint64_t id);

/* Would the order of its group let a SCHEDULED or PARKED message be leased if it became READY? */
bool group_admits(struct machine *m, const struct queue *q, uint64_t id,
                  const struct slot *slot, enum message_state state);

/* Is this the group's last leased message, and does only its run keep the group closed? */
bool group_run_ends_with(struct machine *m, const struct queue *q, const struct group *g,
                         uint64_t id, int64_t position_ms);

/* What one receive may take of a group that it finds open: at most `count` messages, and
 * only those that precede the message at (position_ms, id). It begins at (from_ms, from_id). */
struct group_room {
    uint32_t count;
    int64_t position_ms;
    uint64_t id;
    int64_t from_ms;
    uint64_t from_id;
    bool is_single; /* No other message takes the place of one that has expired. */
};

struct group_room group_room(struct machine *m, const struct queue *q,
                             const struct group *g, bool independent);
/* For the key of a grouped READY message. */
bool group_room_covers(const struct group_room *room, struct slice key);

/* With fair: where the messages without a group stand among the groups. */
void group_plain_turn(struct queue *q);
/* One of the group was handed out: with fair, or if it is independent, it goes to the end
 * of the line. */
void group_served(struct machine *m, struct queue *q, struct slice name);
/* The position of the first message of an open group, whose entry in the line has `head_id`. */
int64_t group_head_position(struct machine *m, const struct queue *q, struct slice name,
                            uint64_t head_id);

/* Remove what is over its retention. */
void group_expire(struct machine *m, struct queue *q, uint32_t *budget);
/* It waits for a message of it that is parked. */
bool group_is_blocked(const struct queue *q, const struct group *g);
/* By its messages and the attributes of the queue. */
bool group_should_open(struct machine *m, const struct queue *q, const struct group *g);
/* It is open only because the sweep has not yet reviewed it after a change of attributes. */
bool group_should_close(struct machine *m, const struct queue *q, const struct group *g);
/* Open or close again by the present attributes. */
void group_review(struct machine *m, struct queue *q, struct slice name);
/* The first REVIEW_GROUPS groups of the queue; false: there are more. */
bool group_review_all(struct machine *m, struct queue *q);

#endif
