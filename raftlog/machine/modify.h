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

/* What a response is made from, and what is stored for the repeat of a cancel. */
struct modify_result {
    struct op_modify_reply *reply; /* without its cursor and explanation */
    uint64_t last_id;              /* with `more`: the next command continues after this id */
    uint8_t reasons;               /* a bit for each reason why messages were left */
};

bool modify_cursor_is_valid(const struct machine *m, struct slice cursor);
/* The id after which a request by key continues; 0 if it has no valid cursor. */
uint64_t modify_cursor_id(struct slice cursor);

#endif
