/* shape.h: what a record of each tree looks like: how long its key and value are, and
 * what in them says how to read the rest.
 *
 * The layouts stand at the top of the header of each noun. Records come from two
 * places: this program wrote them, or a stream brought them (stream.c), from another
 * node or a backup. A stream is held against this before any of it is stored, so
 * whoever reads a record may trust its shape. What it says may still be wrong: that is
 * met where it matters, and fails the store. */
#ifndef HF_RAFTLOG_SHAPE_H
#define HF_RAFTLOG_SHAPE_H

#include "raftlog/store/store.h"

bool shape_is_sound(enum store_tree tree, struct slice key, struct slice value);
/* The weaker test for an index entry of a frozen queue, whose value nothing reads. The cursors of other
 * queues can still meet its key. */
bool shape_is_sound_if_frozen(enum store_tree tree, struct slice key);

#endif
