/* recovery.h: RECOVER (level 6): the progress of `holdfast archive recover`.
 *
 * An undo sends many messages in batches, and may be interrupted or started twice. So each
 * RECOVER command stores its messages together with the number of those stored so far. A command
 * whose offset or epoch does not match stores nothing, and its response tells the CLI where to
 * continue. No message is therefore sent twice.
 *
 * `meta`, key: 'V', the 32 bytes of `hash`, the name of the queue or topic; value:
 *      0  u64  index of the entry that changed it last
 *      8  u64  total
 *     16  u64  offset
 *     24  u32  epoch
 *     28  u8   done
 *
 * The name is part of the key, so only those who manage it can change the record. A record outlives
 * its queue. Beyond RECOVERIES_MAX, a new record replaces the one that changed longest ago. */
#ifndef HF_RAFTLOG_RECOVERY_H
#define HF_RAFTLOG_RECOVERY_H

#include "proto/slice.h"
#include "raftlog/machine/cost/steps.h"

#define RECOVERY_TAG 'V'

bool recovery_is_sound(struct slice key, struct slice value);

#endif
