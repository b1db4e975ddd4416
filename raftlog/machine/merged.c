/* merged.c: see merged.h. */
#include "raftlog/machine/merged.h"

#include "raftlog/machine/lease/attempt.h"

_Static_assert(MERGED_ATTEMPT_BYTES == ATTEMPT_ID_BYTES, "the ids stand side by side");

uint32_t merged_count(const struct op_request *request)
{
    if (request->op == OP_SEND && request->send.merged) {
        return request->send.count;
    }
    if (request->op == OP_SETTLE && request->settle.merged) {
        return request->settle.count;
    }
    if (request->op == OP_RECEIVE && request->receive.merged_attempts.data != NULL) {
        return request->receive.merged_attempts.len / ATTEMPT_ID_BYTES;
    }
    return 1;
}

void merged_first(struct op_request *request)
{
    if (request->op == OP_SEND && request->send.merged) {
        request->send.merged = false;
        request->send.count = 1;
    } else if (request->op == OP_SETTLE && request->settle.merged) {
        request->settle.merged = false;
        request->settle.count = 1;
    } else if (request->op == OP_RECEIVE &&
               request->receive.merged_attempts.data != NULL) {
        request->receive.attempt =
            slice_of(request->receive.merged_attempts.data, ATTEMPT_ID_BYTES);
        request->receive.merged_attempts = (struct slice){0};
    }
}

void merged_next(struct op_request *request)
{
    if (request->op == OP_SEND) {
        request->send.entries++;
        request->send.sequence += request->send.session.data != NULL;
    } else if (request->op == OP_SETTLE) {
        request->settle.entries++;
    } else {
        request->receive.attempt.data += ATTEMPT_ID_BYTES;
    }
}
