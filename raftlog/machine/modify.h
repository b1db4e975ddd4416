/* modify.h: schedule control: change what is planned, or take it back. */
#ifndef HF_RAFTLOG_MODIFY_H
#define HF_RAFTLOG_MODIFY_H

#include "raftlog/machine/state.h"

/* Of a message without changes by MODIFY; 0 stands for "absent" on the wire. */
#define VERSION_FIRST 1u

/* Do it. HF_OK: at least one message was changed, or there are more to be looked at, and
 * `out` tells; else a refusal in `error`. `actor` holds the lease of a take. */
int modify_do(struct machine *m, struct queue *q, const struct op_modify *op,
              struct slice actor, struct op_modify_reply *out, struct op_error *error);

#endif
