/* client_failure.c: the calls of holdfast.h about a cluster that a failure has halted. */
#include "proto/client/client.h"
#include "proto/slice_ops.h"

struct answer {
    struct hf_failure failure;
    struct hf_error error;
};

static void on_answer(struct client_call *call, const struct hf_error *error,
                      const struct op_reply *reply, struct client_answer *kept)
{
    struct answer *answer = call->ctx;
    struct hf_failure *to = &answer->failure;
    struct op_cluster_recover_reply from;

    (void)kept;
    answer->error = *error;
    if (reply == NULL) {
        return;
    }
    if (call->request.op == OP_NODE_STATUS) {
        const struct op_node_status_reply *status = &reply->node_status;

        from =
            (struct op_cluster_recover_reply){.failure = status->failure,
                                              .failed_entry = status->failed_entry,
                                              .failed_command = status->failed_command,
                                              .advice = status->advice};
    } else {
        from = reply->cluster_recover;
    }
    to->entry = from.failed_entry;
    to->command = from.failed_command;
    slice_copy_text(to->description, sizeof to->description, from.failure);
    slice_copy_text(to->advice, sizeof to->advice, from.advice);
}

/* Takes `call`, which may be NULL for lack of memory. */
static int ask(struct hf_client *c, const char *address, struct client_call *call,
               struct hf_failure *out, struct hf_error *error)
{
    struct answer answer = {0};
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->node = finder_add(&c->finder, slice_text(address), false);
    if (call->node < 0) {
        client_call_free(call);
        return client_error(error, HF_E_INVALID_ARGUMENT, "'%.80s' is not HOST:PORT",
                            address);
    }
    call->done = on_answer;
    call->ctx = &answer;
    rc = client_run(c, call, error);
    if (rc != HF_OK) {
        return rc;
    }
    if (error != NULL) {
        *error = answer.error;
    }
    if (answer.error.status == HF_OK) {
        *out = answer.failure;
    }
    return answer.error.status;
}

int hf_node_failure(struct hf_client *c, const char *address, struct hf_failure *out,
                    struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_NODE_STATUS);

    if (call != NULL) {
        call->read = true;
    }
    return ask(c, address, call, out, error);
}

int hf_cluster_recover(struct hf_client *c, const char *address, unsigned flags,
                       struct hf_failure *out, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_CLUSTER_RECOVER);

    if (call != NULL) {
        call->request.cluster_recover.force = (flags & HF_RECOVER_FORCE) != 0;
        call->request.cluster_recover.accept_loss =
            (flags & HF_RECOVER_ACCEPT_LOSS) != 0;
        call->request.cluster_recover.all_queues = (flags & HF_RECOVER_ALL_QUEUES) != 0;
    }
    return ask(c, address, call, out, error);
}
