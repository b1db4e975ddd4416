/* repeat.h: the dedup ids of a bundle's parts, which make it safe to send a bundle twice.
 *
 * A queue forgets a dedup id after minutes, or when its message is done. A producer may start again
 * much later, so the bundle keeps the ids of its parts for as long as it is known itself.
 *
 * Key, after BUNDLE_KEY_REPEAT and the bundle's number: u32 the queue that the part was sent to,
 * u8 length and bytes of its group if that is the scope of its id, and the dedup id. A group of
 * more than 32 bytes is replaced by its SHA-256, so that the key fits the store.
 * Value, the result of the first send: u64 and u64 message id, i64 due, u8 state. */
#ifndef HF_RAFTLOG_BUNDLE_REPEAT_H
#define HF_RAFTLOG_BUNDLE_REPEAT_H

#include "raftlog/machine/bundle/bundle.h"

/* The key for a part that is sent to `q`. It is absent if the bundle would not remember it. */
struct slice repeat_key(uint8_t at[BUNDLE_REPEAT_KEY_BYTES], const struct bundle *b,
                        const struct queue *q, const struct op_send_entry *e);
/* What its record adds to the charge of the bundle. */
uint64_t repeat_charge(struct slice key);
/* If the part was sent before, fill in the result of a duplicate. */
bool repeat_find(struct machine *m, struct slice key, struct op_send_result *result);

/* These two change the charge of the bundle and its queue. The caller stores the bundle. */
void repeat_remember(struct machine *m, struct bundle *b, struct slice key,
                     const struct op_send_result *result);
/* The bundle must have a record left. Returns false if the store has failed. */
bool repeat_forget_one(struct machine *m, struct bundle *b);

#endif
