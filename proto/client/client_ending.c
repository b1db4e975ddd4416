/* client_ending.c: blocking calls: wait until the call has ended, and give its answer.
 *
 * Every call of holdfast.h that waits goes through here, but for the status of nodes,
 * which are asked all at once. */
#include "proto/client/client.h"

#include <string.h>

struct ending {
    struct hf_error error;
    client_convert_fn convert; /* may be NULL */
    struct client_answer *answer;
    struct op_reply *reply; /* may be NULL */
    void *results;
    bool has_results;
};

struct client_answer *client_convert(struct client_answer *answer,
                                     client_convert_fn convert, struct hf_error *error)
{
    int rc = answer != NULL && convert != NULL ? convert(answer) : HF_OK;

    if (rc == HF_OK) {
        return answer;
    }
    (void)client_error(error, rc, "cannot decode the response: %s", status_text(rc));
    client_answer_free(answer);
    return NULL;
}

static void on_end(struct client_call *call, const struct hf_error *error,
                   const struct op_reply *reply, struct client_answer *kept)
{
    struct ending *ending = call->ctx;

    ending->error = *error;
    ending->answer = client_convert(kept, ending->convert, &ending->error);
    if (reply != NULL && ending->reply != NULL) {
        *ending->reply = *reply;
    }
}

static int run(struct hf_client *c, struct client_call *call, struct ending *ending,
               struct hf_error *error)
{
    int rc;

    call->ctx = ending;
    rc = client_run(c, call, error);
    if (rc != HF_OK) {
        return rc;
    }
    if (error != NULL) {
        *error = ending->error;
    }
    return ending->error.status;
}

int client_ask(struct hf_client *c, struct client_call *call, client_convert_fn convert,
               struct client_answer **out, struct hf_error *error)
{
    struct ending ending = {.convert = convert};
    int rc;

    call->keep = true;
    call->done = on_end;
    rc = run(c, call, &ending, error);
    if (rc == HF_OK) {
        *out = ending.answer;
    }
    return rc;
}

int client_ask_numbers(struct hf_client *c, struct client_call *call,
                       struct op_reply *reply, struct hf_error *error)
{
    struct ending ending = {.reply = reply};

    call->keep = false;
    call->done = on_end;
    return run(c, call, &ending, error);
}

int client_ask_results(struct hf_client *c, struct client_call *call, void *results,
                       struct hf_error *error)
{
    struct ending ending = {.results = results};

    return run(c, call, &ending, error);
}

int client_ask_batch(struct hf_client *c, struct client_call *call, void *results,
                     bool *has_results, struct hf_error *error)
{
    struct ending ending = {.results = results};
    const int rc = run(c, call, &ending, error);

    *has_results = ending.has_results;
    return rc;
}

void client_give_results(struct client_call *call, const struct hf_error *error,
                         const void *results, size_t bytes)
{
    struct ending *ending = call->ctx;

    ending->error = *error;
    if (results != NULL) {
        memcpy(ending->results, results, bytes);
        ending->has_results = true;
    }
}
