/* cancel_attempt.h: a cancel that is repeated after a lost response gets its first result (level 6).
 *
 * Remembering the key would not be enough. The key may have been used again since an earlier cancel,
 * and of two callers that cancel one message, only one may be told that it did.
 *
 * Only successes are recorded, in `gone` (gone.h), which forgets them after five to six minutes.
 *     name:  the attempt, then a u32 CRC-32C of the queue's name and of the selection
 *     value: u8 previous state, u16 count, u64 u64 the first id, u64 cursor (0 = none);
 *            from level 7 on, if messages were left: u16 their number, u8 the reasons (modify.c) */
#ifndef HF_RAFTLOG_CANCEL_ATTEMPT_H
#define HF_RAFTLOG_CANCEL_ATTEMPT_H

#include "raftlog/machine/modify.h"

/* True: this cancel has already succeeded, and *result is filled in. */
bool cancel_attempt_find(struct machine *m, const struct queue *q,
                         const struct op_modify *op, struct modify_result *result);
void cancel_attempt_put(struct machine *m, const struct queue *q,
                        const struct op_modify *op, const struct modify_result *result);
/* For a preload: the keys that cancel_attempt_find reads, if the request has an attempt id. */
void cancel_attempt_keys(const struct machine *m, const struct queue *q,
                         const struct op_modify *op, gone_key_fn each, void *ctx);
/* How far back a missing record proves that a cancel has not succeeded. */
int64_t cancel_attempt_window_ms(const struct machine *m);
/* Call this before the cluster rises to `level`. It notes from when on cancels are recorded. */
void cancel_attempt_on_level(struct machine *m, uint32_t level);

#endif
