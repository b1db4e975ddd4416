/* bench_native.c: the load of lives.h without a gateway: what a door is measured against.
 *
 * usage: bench_native HOST:PORT,... [CONNECTIONS] [SECONDS] [BYTES] */
#include "proto/check.h"
#include "proto/holdfast.h"
#include "tests/bench/lives.h"

#include <stdlib.h>

static const char *const queue = "bench-native";

struct connection {
    struct hf_client *client;
    struct hf_send_entry entries[LIVES_BATCH];
};

static void need(int status, const struct hf_error *error)
{
    if (status != HF_OK) {
        lives_fail("the cluster refuses", error->sentence);
    }
}

static void *open_connection(const char *address, const char *body)
{
    struct connection *c = calloc(1, sizeof *c);
    struct hf_error error;
    int existed;

    CHECK(c != NULL);
    need(hf_client_open(address, NULL, &c->client, &error), &error);
    need(hf_queue_create(c->client, queue, NULL, 0, &existed, &error), &error);
    for (unsigned i = 0; i < LIVES_BATCH; i++) {
        c->entries[i].body = hf_text(body);
    }
    return c;
}

static unsigned one_round(void *connection)
{
    const struct hf_receive receive = {
        .queues = &queue, .queue_count = 1, .max = LIVES_BATCH};
    struct connection *c = connection;
    struct hf_send_result sent[LIVES_BATCH];
    struct hf_settle_entry acks[LIVES_BATCH];
    struct hf_settle_result acked[LIVES_BATCH];
    struct hf_messages *got;
    struct hf_error error;
    unsigned count;

    need(hf_send_batch(c->client, queue, c->entries, LIVES_BATCH, sent, &error),
         &error);
    need(hf_receive(c->client, &receive, &got, &error), &error);
    for (count = 0; count < got->count; count++) {
        acks[count] = (struct hf_settle_entry){.receipt = got->items[count].receipt};
    }
    if (count > 0) {
        need(hf_settle(c->client, queue, HF_ACK, acks, count, acked, &error), &error);
    }
    for (unsigned i = 0; i < count; i++) {
        need(acked[i].error.status, &acked[i].error);
    }
    hf_messages_free(got);
    return count;
}

int main(int argc, char **argv)
{
    return lives_main(argc, argv, &(struct lives_protocol){open_connection, one_round});
}
