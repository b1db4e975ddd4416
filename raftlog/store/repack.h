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
    struct key_copy next;        /* Where the pass goes on; len 0: there is no pass. */
    struct key_copy end;         /* len 0: at the end of the tree. */
    struct store_view *view;     /* Open from repack_begin to repack_end. */
    struct key_copy first, last; /* The stretch that was found; len 0: none. */
};

/* Loop. False: too little was removed for another pass, or no view can be opened. */
bool repack_begin(struct store *s, struct repack *p);
/* Any thread. It reads a few MiB at most. */
void repack_search(struct repack *p);
/* Loop, where store_trim may be called. True: a stretch was rewritten. */
bool repack_end(struct store *s, struct repack *p);

#endif
