/* last_copy.h: the warning that follows any advice to remove a node's data directory.
 *
 * The code that meets damage does not know the state of the cluster, and whatever has stopped this
 * node may have stopped all of them. */
#ifndef HF_PROTO_LAST_COPY_H
#define HF_PROTO_LAST_COPY_H

#define LAST_COPY_WARNING                                                              \
    "; but do that only while the other nodes have a leader: otherwise this may be "   \
    "the last copy, so keep it, and rescue or restore the cluster"

#endif
