/* removal.h: delete the records of a message that is gone, at a cost that does not depend on its size.
 *
 * A message of 4 MiB has a thousand parts (message.h), and one command can remove hundreds of
 * messages. Usually the parts are deleted at once. When the entry's allowance is spent, only the
 * message's record is deleted, and a FIRE deletes the parts later (deferred.h).
 *
 * A transaction can still be refused after it has removed a message. Taking that back would mean
 * copying the body to memory and writing it to new pages. So within a transaction, at every level,
 * large bodies stay where they are and are only marked. If the transaction is refused, the marks
 * are taken back with its other writes. If it succeeds, removal_finish deletes what they name.
 *
 * Both marks are records of the tree `deferred`, whose key is the kind and the message's id, u64:
 *
 *   DEFERRED_PARTS    value u16: the parts from this number on belong to no message. The number is
 *                     not 0 if a message was written again under the same id.
 *   DEFERRED_RECORD   value u16 0: the message is not in parts, and counts as deleted. */
#ifndef HF_RAFTLOG_REMOVAL_H
#define HF_RAFTLOG_REMOVAL_H

#include "raftlog/machine/state.h"

#define REMOVAL_KEY_BYTES   9U
#define REMOVAL_VALUE_BYTES 2U
/* Deleting this many parts is one unit of the allowance. */
#define REMOVAL_PARTS_PER_UNIT 8U

/* Remove a message whose slot has these flags. With the last copy of a publish, the original is
 * removed too. Returns the number of records that the message had, also if some remain for now. */
uint32_t removal_remove(struct machine *m, uint64_t id, uint16_t slot_flags);

/* Whether the running transaction has removed this message, although its record is still there. */
bool removal_hides(struct store *s, uint64_t id);

/* A removed message was written again under its id. `undo_bytes_before` is undo_bytes from before
 * that write. What it has overwritten was counted at the removal, and must not count twice. */
void removal_note_rewrite(struct machine *m, uint64_t id, uint64_t undo_bytes_before);

/* Call this after a transaction has succeeded and its undo has ended. */
void removal_finish(struct machine *m);

/* For deferred_fire: delete the parts of one message, up to `most` units. */
uint32_t removal_step(struct machine *m, uint32_t most);

/* For machine_verify: whether this part waits to be deleted. */
bool removal_covers_part(struct machine *m, uint64_t id, uint32_t part);

#endif
