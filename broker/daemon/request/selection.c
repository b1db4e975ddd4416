/* selection.c: the steps of the `failed` commands, of a purge by tag or group, of a reclaim, and
 * of a redrive's dry run.
 *
 * A selection may cover few messages of a large backlog. So the leader first looks whether a step
 * would change anything. If not, it responds as to a read, and nothing is logged. Otherwise the
 * request is logged, and selects again when it is applied. A message that has changed in between is
 * therefore left alone.
 *
 * The first step of a change is always logged, because it must follow the earlier requests of its
 * connection. `archive recover` finds a deletion by its logged steps (archive/extract.c). It must see
 * that the deletion is still running, and that it has ended. So a deletion also logs its last step,
 * and one step every few seconds. */
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>

/* This is less than STEP_RECENT_MS of archive/extract.c. */
#define DELETION_SILENCE_NS UINT64_C(3000000000)

bool selection_may_be_idle(const struct op_request *request)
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
    case OP_QUEUE_PURGE:
        return request->queue_purge.cursor.len > 0 && request->queue_purge.tag.len > 0;
    case OP_QUEUE_PURGE_GROUP:
        return request->queue_purge_group.cursor.len > 0;
    case OP_RECLAIM:
        return request->reclaim.cursor.len > 0;
    case OP_REDRIVE_START:
        return request->redrive_start.in_steps;
    default:
        return false;
    }
}

/* Whether the archive needs this idle step, whose response would be `reply`. */
static bool archive_needs_step(struct dispatch_session *s,
                               const struct op_request *request,
                               const struct op_reply *reply, uint64_t start_ns)
{
    const bool is_purge =
        request->op == OP_QUEUE_PURGE || request->op == OP_QUEUE_PURGE_GROUP;

    if (!is_purge && request->op != OP_FAILED_DELETE &&
        (request->op != OP_RETRYING_CHANGE ||
         request->retrying_change.kind != RETRYING_DELETE)) {
        return false;
    }
    if (s->deletion_log_due_ns == 0) {
        s->deletion_log_due_ns = start_ns + DELETION_SILENCE_NS;
    }
    if ((is_purge ? reply->count.more : reply->failed.cursor.len > 0) &&
        start_ns < s->deletion_log_due_ns) {
        return false;
    }
    s->deletion_log_due_ns = 0;
    return true;
}

static void propose_step(struct dispatch *d, struct dispatch_session *s,
                         struct op_request request, struct slice fields,
                         uint64_t start_ns)
{
    struct op_error error = {0};
    const int rc = rewrite_for_log(d, s, &request, &fields, &error);

    if (rc == HF_OK) {
        propose_request(d, s, &request, fields, start_ns);
    } else {
        session_refuse(d, s, &request, rc, &error, start_ns);
    }
}

void selection_step(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct slice fields,
                    uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);

    if (!machine_answer_step(raftlog_machine(d->log), request, reply.stamp.cluster_ms,
                             &d->arena, &reply) ||
        archive_needs_step(s, request, &reply, start_ns)) {
        propose_step(d, s, *request, fields, start_ns);
        return;
    }
    if (reply.error.status == HF_OK) {
        free(d->audit); /* The audit log has only the logged steps. */
        d->audit = NULL;
    } else {
        reply_refuse(d, &reply, reply.error.status);
    }
    (void)session_send(d, s, &reply, start_ns);
}
