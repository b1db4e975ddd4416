/* compact.h: move a store into a new file without free pages, while it is in use.
 *
 * LMDB reuses free pages but never gives them back to the file system. A compaction copies the
 * filed records in rounds. The first round copies all of them from a view. Meanwhile the store
 * notes the key of every filed record that it changes, and each later round copies only those
 * records. When few changes are left, the loop copies them and exchanges the two files.
 * Young records stay in memory and belong to neither file.
 *
 *     compaction_open
 *     compaction_round_begin, compaction_round_run, compaction_round_end     once or more
 *     compaction_exchange                                                    unless given up
 *     compaction_detach, compaction_close
 *
 * Nothing here is synced. After the exchange the former directory stays at its last checkpoint,
 * and the new one is complete when the store has written its next checkpoint. A failure of the
 * copy never fails the store. */
#ifndef HF_RAFTLOG_COMPACT_H
#define HF_RAFTLOG_COMPACT_H

#include "raftlog/store/store.h"

struct compaction;

/* On the event loop: begin a compaction into `dir`, which must not exist and which the first
 * round creates. The copy may get a smaller map than the store if address space is short, but
 * below `least_map_bytes` the round fails. Returns HF_E_MEMORY_LOW or HF_E_INVALID_ARGUMENT. */
int compaction_open(struct store *s, const char *dir, uint64_t least_map_bytes,
                    struct compaction **out);

/* On the event loop, where store_trim may be called: begin a round. Returns HF_E_MEMORY_LOW if
 * more keys have changed since the last round began than can be noted. */
int compaction_round_begin(struct compaction *c);
/* Any thread. HF_E_CLOSED when *stop becomes true; HF_E_NO_SPACE, HF_E_IO, HF_E_CORRUPT,
 * HF_E_MEMORY_LOW. After a failure the compaction can only be given up. */
int compaction_round_run(struct compaction *c, const atomic_bool *stop);
/* On the event loop: end the round, and close its view. */
void compaction_round_end(struct compaction *c);

/* Between rounds: whether so little is left to copy that the event loop can do it. */
bool compaction_is_ready(const struct compaction *c);
/* On the event loop, between rounds: copy the last changes and switch to the new file. No view or
 * checkpoint may be open. With HF_OK the store works in the new directory, and otherwise it has
 * not changed. */
int compaction_exchange(struct compaction *c);

/* On the event loop, between rounds: make the store stop noting its changes. */
void compaction_detach(struct compaction *c);
/* Any thread, after compaction_detach: close the file that the store does not use, and free
 * `c`. The caller removes that directory. */
void compaction_close(struct compaction *c);

#endif
