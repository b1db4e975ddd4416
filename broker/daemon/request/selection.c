/* selection.c: the further steps of a FAILED_RETRY, FAILED_DELETE or RETRYING_CHANGE.
 *
 * A selection may cover few messages of a large backlog. So the leader first tries each step as a
 * dry run. If that selects nothing, its response is that of the step, and nothing is logged.
 * Otherwise the request is logged as it came, and selects again when it is applied. A message that
 * has changed in between is therefore left alone.
 *
 * The first step is always logged, because it must follow the earlier requests of its connection. */
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>

bool selection_continues(const struct op_request *request)
{
    if (op_is_dry_run(request)) {
        return false;
    }
    switch (request->op) {
    case OP_FAILED_RETRY:
        return request->failed_retry.cursor.len > 0;
    case OP_FAILED_DELETE:
        return request->failed_delete.cursor.len > 0;
    case OP_RETRYING_CHANGE:
        return request->retrying_change.cursor.len > 0;
    default:
        return false;
    }
}

static struct op_request dry_run_of(struct op_request request)
{
    if (request.op == OP_FAILED_RETRY) {
        request.failed_retry.dry_run = true;
    } else if (request.op == OP_FAILED_DELETE) {
        request.failed_delete.dry_run = true;
    } else {
        request.retrying_change.dry_run = true;
    }
    return request;
}

void selection_step(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct slice fields,
                    uint64_t start_ns)
{
    const struct op_request dry_run = dry_run_of(*request);
    struct op_reply reply = reply_begin(d, request->id, request->op);

    read_state(d, s, &dry_run, &reply);
    if (reply.error.status == HF_OK && reply.failed.count + reply.failed.skipped > 0) {
        propose_request(d, s, request, fields, start_ns);
        return;
    }
    if (reply.error.status == HF_OK) {
        free(d->audit); /* The audit log has only the steps that select something. */
        d->audit = NULL;
    }
    (void)session_send(d, s, &reply, start_ns);
}
