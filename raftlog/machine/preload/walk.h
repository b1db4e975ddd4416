/* walk.h: follow an index as a command will, and request the records of the messages that it names. */
#ifndef HF_RAFTLOG_PRELOAD_WALK_H
#define HF_RAFTLOG_PRELOAD_WALK_H

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/preload/reads.h"

/* What the command does with each message. */
enum walk_kind {
    WALK_RECEIVE,
    WALK_DUE,
    WALK_PURGED,
    WALK_EXPIRED,
    /* With this and the following kinds, the command takes every message that it meets. */
    WALK_REMOVE,
    WALK_MOVE, /* The command moves the message to another state or queue. */
    WALK_SHOW,
    WALK_SEARCH, /* The command reads only the fields of each message. */
    /* The command reads only the slot and the history of a dead letter. */
    WALK_COUNT
};

/* A command that takes only some of the messages that it visits. An absent field selects all. */
struct walk_narrowing {
    struct slice tag;
    struct slice group;
    struct slice task;
    uint32_t left; /* After this many selected messages, it reads only the fields. */
    struct slice filter; /* A tag filter. */
};

struct walk {
    struct reads *reads;
    const struct queue *queue;
    enum walk_kind kind;
    uint64_t needed_messages;
    uint64_t needed_bytes;
    uint32_t window;
    /* For WALK_RECEIVE: the most messages that are taken from one group. */
    uint32_t longest_run;
    /* For WALK_MOVE: the target queue. With 0, the queue to which each message was first sent is
     * assumed. */
    uint32_t target;
    bool filtered; /* WALK_MOVE: the command reads every message, to select some. */
    /* The rest of a message is requested only if its fields select it. */
    bool is_narrowed;
    struct walk_narrowing narrowing;
    /* If set, the walk ends at the first key with a later time. */
    struct optional_ms until;
    /* The tree that walk_index is walking. Nothing else may move its cursor. */
    enum store_tree tree;
    /* For an index that names no messages, walk_index calls this. False ends the walk. */
    bool (*visit)(struct walk *w, struct slice key, struct slice value);
    uint64_t messages; /* Messages visited so far. */
    uint64_t bytes;
    /* The walk has asked for a range that no worker has taken yet. */
    bool requested;
};

/* Whether the range can be read without waiting for the disk. If not, it is requested. `bytes` is the
 * size of its large values. */
bool walk_load(struct walk *w, const struct preload_range *range, uint64_t bytes);
/* The same for one record, and for a group, which is then read. */
bool walk_key(struct walk *w, enum store_tree tree, struct slice key,
              enum preload_depth depth);
bool walk_group(struct walk *w, struct slice name, struct group *g);

/* Visit at most `limit` records from the key `from` on. */
void walk_index(struct walk *w, enum store_tree tree, struct slice from,
                uint32_t prefix_bytes, uint64_t limit);
/* Visit the open groups in the order in which they are served, and the first messages of each.
 * `tree` is `head` or `tagged`. */
void walk_groups(struct walk *w, enum store_tree tree, struct slice prefix);
/* Request the records of one message, of which only the id is known. */
void walk_id(struct walk *w, uint64_t id);
/* The same for a message of a topic's history whose fields a search reads. */
void walk_kept(struct walk *w, uint64_t id);
void walk_lease(struct walk *w, uint64_t id, int64_t deadline_ms);

#endif
