/* search.h: find messages by what no index has, such as the id that their producer got.
 *
 * An index for every message would slow down all sends for the sake of a rare question. So a search
 * visits the messages one by one, and a request ends after a step with a cursor. It only reads. Going
 * backwards through a history, it skips the blocks that cannot match (history_filter.h).
 *
 * A search has *parts*, each of which is one index of one queue. They stand in the order in which a
 * message passes through them, so that one that moves on between two requests is still met. Only the
 * timers of a topic are looked up instead of visited, because a RocketMQ id is among their keys,
 * and so is ROCKETMQ_MORE_KEYS if a key is too long.
 *
 * A topic's timers and its history can be searched *backwards*, from the newest message.
 *
 * A cursor is the position of a part, one byte, and then the next key without its prefix. In a part that
 * is searched backwards, the position is followed by the id below which it goes on. */
#ifndef HF_RAFTLOG_SEARCH_H
#define HF_RAFTLOG_SEARCH_H

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/routing/history_walk.h"

/* Ready messages with a group have an index of their own. */
#define SEARCH_LIVE_PARTS 5U

enum search_position {
    SEARCH_TIMERS,
    SEARCH_PREPARED,
    SEARCH_QUEUE = SEARCH_PREPARED + SEARCH_LIVE_PARTS,
    SEARCH_DEAD_LETTERS = SEARCH_QUEUE + SEARCH_LIVE_PARTS,
    SEARCH_ACKED = SEARCH_DEAD_LETTERS + SEARCH_LIVE_PARTS,
    SEARCH_HISTORY,
    SEARCH_PARTS
};

enum search_result {
    SEARCH_FOUND,
    SEARCH_PAUSED, /* The request has done its step. */
    SEARCH_ENDED
};

struct search_part {
    struct queue *queue; /* NULL: the search leaves this part out. */
    enum message_state state;
    uint32_t bit; /* It is added to the queue's number in the keys. */
};

struct search {
    struct machine *m;
    struct search_part parts[SEARCH_PARTS];
    /* What is wanted. An absent text matches all messages. */
    struct slice key;
    struct slice id_text;
    bool takes_either; /* A message need not match both texts. */
    bool newest_first;
    int64_t from_ms;
    int64_t to_ms;
    /* The number of the publish that `id_text` names, or 0. */
    uint64_t published;
    bool
        is_certain; /* Otherwise a producer may have chosen the same text as its own id. */
    /* Where it goes on. */
    uint32_t position;
    uint8_t next[GROUPED_KEY_BYTES];
    bool has_next;    /* Otherwise the part begins. */
    bool is_on_index; /* The store's cursor is on the key before `next`. */
    uint64_t
        below; /* It takes the place of `next` in a part that is searched backwards. */
    struct history_walk walk;
    bool is_walking; /* `walk` is open, and goes on below `below`. */
    /* The work of this request. */
    uint32_t visited;
    uint64_t bytes;
    /* The message that search_next has found in parts[position]. */
    uint64_t id;
    struct slot slot;
    int64_t time_ms; /* When it is due, or was acked or routed. */
    uint8_t id_room[LIMIT_KEY];
};

/* Prepare a search of a topic's timers and history. It borrows from the request. These two functions
 * read no message. They return false if the request's cursor is not valid. */
bool search_open_topic(struct search *s, struct machine *m,
                       const struct op_topic_search *op);
/* The same for a queue and its dead letters, and for the topic if the queue is one of its groups. The
 * topic is searched backwards. */
bool search_open_queue(struct search *s, struct machine *m, struct queue *q,
                       const struct op_explain *op);
/* Whether EXPLAIN must search for a message that the queue's indexes do not have. That is also so
 * for the id of a publish that is still stored, which search_resolve finds out. */
bool search_may_help(struct machine *m, const struct queue *q,
                     const struct op_explain *op);
/* Look the id up, in case it is one of this cluster's. Call this before search_next. */
void search_resolve(struct search *s);

/* Between two calls, only the records of messages may be read, unless `is_on_index` is cleared. */
enum search_result search_next(struct search *s);
/* Make the next call, or the cursor, begin with the message that was just found. */
void search_take_back(struct search *s);
/* The cursor for the next request. It is absent if the arena has no memory. */
struct slice search_cursor(const struct search *s, struct arena *arena);

/* When the oldest message of the search's history was routed; 0 if there is none. */
int64_t search_history_since_ms(struct search *s);
/* List the first index ranges that search_next will read, so that they can be preloaded. */
void search_ranges(const struct search *s, struct place_ranges *out);
/* If the search goes backwards through a history, prepare the walk that it will take there. */
bool search_open_walk(const struct search *s, struct history_walk *walk);

#endif
