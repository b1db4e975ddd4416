/* repack.h: merge the partly empty pages of the tree of messages, in place.
 *
 * All queues share these pages, and LMDB merges one only when it is three quarters empty. New
 * messages are appended, so they never fill the gaps. Without this, removing every other message
 * would free no page at all.
 *
 * A pass covers the keys among which messages were removed. A worker searches them for a sparse
 * stretch, which also reads it into memory, and the loop rewrites it. No record changes. */
#ifndef HF_RAFTLOG_REPACK_H
#define HF_RAFTLOG_REPACK_H

#include "raftlog/store/key_copy.h"

/* Zero-initialise. */
struct repack {
    /* The key at which the pass continues. Empty if no pass is under way. */
    struct key_copy next;
    /* The last key of the pass. Empty for the end of the tree. */
    struct key_copy end;
    struct store_view *view; /* Open from repack_begin to repack_end. */
    /* The sparse range of keys that the search found. `first` is empty if it found none. */
    struct key_copy first, last;
};

/* On the event loop: open a view for the next search. Returns false if too little was removed for
 * another pass, or no view can be opened. */
bool repack_begin(struct store *s, struct repack *p);
/* On any thread: search for a sparse stretch. This reads a few MiB at most. */
void repack_search(struct repack *p);
/* On the event loop, where store_trim may be called: close the view, and rewrite the stretch that
 * was found. Returns true if there was one. */
bool repack_end(struct store *s, struct repack *p);

#endif
