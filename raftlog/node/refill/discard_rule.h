/* discard_rule.h: when a node may discard its state, in order to be refilled by the others.
 *
 * No rule is more dangerous, because two nodes that follow it together leave one copy. So a node
 * never decides alone. It reports a cause, the leader gives its permission, and the node then checks
 * that it may still act on that. discard_rule.c has one row for each cause, with what the leader
 * must know first.
 *
 * For every cause, the leader permits it only if a majority of the voters confirms entries without
 * that node, and only for one node at a time. That majority must also keep every committed entry:
 *
 *  - A node that is rolled back, cannot load its state or is full takes no entries. So the leader
 *    waits until the others have all that is committed.
 *  - Any other node goes on confirming entries, and in a busy cluster the others would never be
 *    level with it. So the leader waits only until they are at most a second behind, and the
 *    permission says up to which entry they keep the log. If the node has later entries, it pauses:
 *    it takes no more, and the next permission then covers them.
 *
 * A permission soon expires, because the leader cannot answer for what happens after it.
 *
 * These functions are pure. discard.c collects the facts, and carries the decision out. */
#ifndef HF_RAFTLOG_DISCARD_RULE_H
#define HF_RAFTLOG_DISCARD_RULE_H

#include "raftlog/log/membership.h"

/* A permission holds for this long, counted from the node's report that it answers. */
#define DISCARD_VALID_MS 3000
/* For this long after a permission, the node may have discarded its state and still count as
 * alive. */
#define DISCARD_TURN_MS 5000

/* If a node has several causes, the first one counts. */
enum discard_cause {
    DISCARD_NONE,
    DISCARD_ROLLED_BACK, /* Its disk is older than what it has reported: see witness.h. */
    DISCARD_UNLOADABLE, /* Its state or log cannot be loaded: see unloadable.c. */
    DISCARD_OVERTAKEN,  /* It is halted, and another node got further: see halt.h. */
    DISCARD_DIVERGED,   /* Its state differs from the majority's: see compare.h. */
    DISCARD_REPAIRED,   /* It has replaced damaged messages: see repair.h. */
    DISCARD_OUTGROWN,   /* It has no room to catch up: see outgrown.h. */
    DISCARD_CAUSES
};

/* ---- the leader ---- */

struct discard_voter {
    uint64_t raft_id;
    /* It answers the leader and takes entries. A damaged or halted voter does. */
    bool confirms;
    bool is_healthy; /* It is also neither damaged, halted, full nor far behind. */
    uint64_t stored; /* The last entry that it is known to have on disk. */
};

struct discard_view {
    uint64_t raft_id; /* The node in question. */
    enum discard_cause cause;
    int64_t now_ms;
    int64_t refused_ms; /* When its disk was last found to be too old; 0 = never. */
    /* The leader has verified its own messages since that node asked for a refill. */
    bool is_verified;
    bool state_fits; /* The leader's state would fit on that node's emptied disk. */

    bool is_followed; /* This node serves as the leader, and a majority follows it. */
    int64_t led_ms;   /* For how long it has served. */
    int64_t woke_ms;  /* When its machine may last have woken from sleep; 0 = never. */
    bool lacks_message; /* It waits for a sound copy of one of its own messages. */
    uint64_t commit;
    uint64_t earlier_commit; /* The same at least a second ago. */
    /* The last node that it has permitted to discard its state, and when. */
    uint64_t permitted_id;
    int64_t permitted_ms;

    uint32_t voter_count;
    struct discard_voter voters[MEMBERS_MAX];
};

/* The last entry that a majority of the voters keeps without that node, or 0 if no majority confirms
 * entries. */
uint64_t discard_kept_index(const struct discard_view *v);
bool discard_is_permitted(const struct discard_view *v);
/* Whether a permission for this cause makes all other nodes wait for DISCARD_TURN_MS. */
bool discard_takes_turn(enum discard_cause cause);

/* ---- the node ---- */

struct discard_permission {
    /* Since the node sent the newest report or request to join that the leader had. */
    int64_t age_ms;
    /* The node's machine may have slept in that time, which age_ms does not count. */
    bool spans_sleep;
    uint64_t term; /* Of the leader. */
    /* See discard_kept_index. */
    uint64_t kept_index;
};

/* The end of the node's own log. A node that cannot load its state has all zeros. */
struct discard_log {
    uint64_t term; /* The node's current term, not that of the entry. */
    uint64_t last_index;
};

enum discard_action { DISCARD_IGNORE, DISCARD_PAUSE, DISCARD_NOW };

enum discard_action discard_action_for(enum discard_cause cause,
                                       const struct discard_permission *permission,
                                       struct discard_log own);

/* The texts of the error with which the process ends. */
struct discard_texts {
    const char *what, *why, *remedy;
};

const struct discard_texts *discard_texts_of(enum discard_cause cause);

#endif
