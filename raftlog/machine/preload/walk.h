/* walk.h: follow an index as a command will, and request the records of the messages that it names. */
#ifndef HF_RAFTLOG_PRELOAD_WALK_H
#define HF_RAFTLOG_PRELOAD_WALK_H

#include "raftlog/machine/place.h"
#include "raftlog/machine/preload/reads.h"

/* What the command does with each message. */
enum walk_kind {
    WALK_RECEIVE,
    WALK_DUE,
    WALK_PURGED,
    WALK_EXPIRED,
    WALK_REMOVE, /* From here on, the command takes every message that it meets. */
    WALK_MOVE,   /* To another place or queue. */
    WALK_SHOW,
    WALK_COUNT /* It reads only the slot and the history of a dead letter. */
};

struct walk {
    struct reads *reads;
    const struct queue *queue;
    enum walk_kind kind;
    uint64_t needed_messages;
    uint64_t needed_bytes;
    uint32_t window;
    uint32_t longest_run; /* WALK_RECEIVE: of one group. */
    uint32_t
        target; /* WALK_MOVE: the queue; 0 = probably the one that a message was sent to. */
    bool filtered; /* WALK_MOVE: the command reads every message, to select some. */
    struct optional_ms until; /* It ends at a key with a later time. */
    enum store_tree tree;     /* Of walk_index, which needs its cursor. */
    uint64_t messages;        /* Passed so far. */
    uint64_t bytes;
    bool requested; /* It has requested something. */
};

/* Visit at most `limit` records from the key `from` on. */
void walk_index(struct walk *w, enum store_tree tree, struct slice from,
                uint32_t prefix_bytes, uint64_t limit);
/* The open groups in the order in which they are served, from `head` or `tagged`, and a run of each. */
void walk_groups(struct walk *w, enum store_tree tree, struct slice prefix);
/* One message, of which only the id is known. */
void walk_id(struct walk *w, uint64_t id);
void walk_lease(struct walk *w, uint64_t id, int64_t deadline_ms);

#endif
