/* fake_cluster.h: replaces the client library and the logins below gateway/call/, so that a
 * test decides what the cluster answers.
 *
 * Include it in one file of a program and define fake_cluster there. The linker then takes
 * these functions instead of the real ones. */
#ifndef HF_TESTS_LIB_FAKE_CLUSTER_H
#define HF_TESTS_LIB_FAKE_CLUSTER_H

#include "broker/base/log.h"
#include "broker/gateway/call/call.h"
#include "broker/gateway/call/logins.h"
#include "proto/client/client.h"

#include <stdlib.h>

/* Call `done` once, now or later. Of an error, only the status reaches the gateway. */
static void fake_cluster(const struct op_request *request, call_done_fn done,
                         void *ctx);

static struct hf_client fake_client;

/* No log level drops audit lines, and a fuzzer causes one with each wrong signature. */
__attribute__((constructor)) static void fake_discard_log(void)
{
    log_setup(fopen("/dev/null", "we"), NULL);
}

static void fake_done(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    const struct hf_error failure = {.status = error != NULL ? error->status : HF_OK};
    struct client_call *sent = ctx;

    sent->done(sent, &failure, reply, NULL);
    free(sent);
}

int client_forward(struct hf_client *c, const struct op_request *request,
                   client_done_fn done, void *ctx, struct client_ticket *ticket)
{
    struct client_call *sent = malloc(sizeof *sent);

    (void)c;
    (void)ticket;
    if (sent == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *sent = (struct client_call){.request = *request, .done = done, .ctx = ctx};
    fake_cluster(&sent->request, fake_done, sent);
    return HF_OK;
}

void client_withdraw(struct client_ticket ticket)
{
    (void)ticket;
}

struct hf_client *client_lane(struct hf_client *c)
{
    return c;
}

struct hf_client *logins_find(struct logins *l, const char *token,
                              struct hf_error *error)
{
    (void)l;
    (void)token;
    (void)error;
    return &fake_client;
}

#endif
