/* halted.c: what a halted node tells clients, and the request that recovers its cluster. */
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/dispatch_inside.h"

/* The description names a queue, which may be another team's. */
static bool may_see_failure(struct dispatch *d, struct dispatch_session *s)
{
    struct op_error ignored = {0};

    return !d->rules.config.required ||
           (s->auth.known &&
            access_check(&s->auth, raftlog_machine(d->log),
                         &(struct op_request){.op = OP_CLUSTER_RECOVER}, &d->arena,
                         &ignored) == HF_OK);
}

void halted_add_status(struct dispatch *d, struct dispatch_session *s,
                       struct raftlog_failure *failure,
                       struct op_node_status_reply *reply)
{
    if (s != NULL && raftlog_failure(d->log, failure) && may_see_failure(d, s)) {
        reply->failure = slice_text(failure->description);
        reply->failed_entry = failure->entry;
        reply->failed_command = failure->command;
        reply->advice = slice_text(failure->advice);
    }
}

static void on_recovered(void *ctx, int status, const struct raftlog_failure *result)
{
    struct request *r = ctx;
    struct op_reply reply = reply_begin(r->dispatch, r->id, r->op);

    if (status == HF_OK) {
        reply.cluster_recover = (struct op_cluster_recover_reply){
            .failure = slice_text(result->description),
            .failed_entry = result->entry,
            .failed_command = result->command,
            .advice = slice_text(result->advice)};
    } else {
        if (result->advice[0] != '\0') {
            reply.error.message = slice_text(result->advice);
        }
        reply_refuse(r->dispatch, &reply, status);
    }
    request_answer(r, &reply);
}

void halted_recover(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, uint64_t start_ns)
{
    const struct raftlog_recovery how = {
        .force = request->cluster_recover.force,
        .accept_loss = request->cluster_recover.accept_loss,
        .whole_feature = request->cluster_recover.all_queues};
    struct request *r = request_new(d, s, request, start_ns);

    if (r != NULL) {
        raftlog_recover(d->log, how, on_recovered, r);
    }
}
