/* preload.h: bring records into memory on a worker thread, before the event loop reads them.
 *
 * The loop lists ranges of keys. The worker finds them in the last committed state, and reads
 * first all their leaves and then all their large values, each with one batch of requests to the
 * disk. A preload changes no result: it only decides which thread waits for the disk.
 *
 * A preload also drops the pages of large values that were deleted since the one before. Otherwise
 * a drain would fill the page cache with them, and push out the pages that every commit uses.
 *
 * The store may be closed or exchange its file at any time. That waits for a preload that is
 * running, and one that has not begun does nothing. */
#ifndef HF_RAFTLOG_PRELOAD_H
#define HF_RAFTLOG_PRELOAD_H

#include "raftlog/store/store.h"

/* How much of a value that has pages of its own is read. */
enum preload_depth {
    PRELOAD_FORGET = -2, /* Only the leaves that store_forget reads, if any. */
    PRELOAD_INSERT = -1, /* The same for store_insert. */
    PRELOAD_KEYS = 0,
    PRELOAD_HEADS, /* The first page, which LMDB also reads to delete the record. */
    PRELOAD_VALUES
};

/* The records from the key `from` on that share its first `prefix_bytes`. */
struct preload_range {
    enum store_tree tree;
    struct slice from;
    uint32_t prefix_bytes;
    uint32_t records; /* Roughly the most that are wanted. */
    enum preload_depth depth;
    struct slice until; /* The last key that is wanted; it may be absent. */
};

struct preload;

/* Whether all records of the range have one id, so that only the tables with that id are read. */
bool preload_is_one_id(const struct preload_range *range);
/* False if it is known, without reading a page, that LMDB has no record of this range. */
bool preload_is_useful(struct store *s, const struct preload_range *range);
/* Whether store_forget may search for this key after all, because its id has tombstones already. Ask
 * this once the key is loaded with PRELOAD_FORGET. */
bool preload_forget_searches(struct store *s, enum store_tree tree, struct slice key);

/* False if store_forget_oldest reads no record of this tree. */
bool preload_oldest_is_read(struct store *s, enum store_tree tree);

/* Say whether the state is being read from disk. Preloads then also drop freed pages (free_list.h),
 * and ask the kernel to keep the leaves of ids. */
void preloads_set_cold(struct store *s, bool is_cold);

/* On the event loop: create an empty preload. Returns NULL if memory is short. */
struct preload *preload_new(struct store *s);
/* On the event loop: add a range. Returns false if the preload is full. */
bool preload_add(struct preload *p, const struct preload_range *range);
/* On any thread: read the ranges into the page cache, and wait until they are there. */
void preload_run(struct preload *p);
/* Call this on the event loop. Accepts NULL. */
void preload_free(struct preload *p);

/* For a start, when nobody waits for the event loop yet: read one range on this thread. */
void preload_now(struct store *s, const struct preload_range *range);

#endif
