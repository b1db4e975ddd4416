/* nats.c: the load on a JetStream work queue in files, with three replicas.
 *
 * Sends, pulls and acks are plain requests that are answered to one inbox: the
 * library's calls for JetStream wait for each pull and each confirmed ack.
 * A consumer pulls again when half of its window has come. The name of each
 * server must be its port: the leaders are found by that. */
#include "tests/bench/peer/load.h"

#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PULL "$JS.API.CONSUMER.MSG.NEXT." LOAD_QUEUE ".all"

struct link {
    natsConnection *nats;
    natsSubscription *answers;
    natsInbox *inbox;
    jsCtx *jetstream;
    int leader_port;
    bool light;
    unsigned window;
    unsigned pulled; /* messages asked for that have not come yet */
};

static void must(natsStatus status, const char *what)
{
    if (status != NATS_OK) {
        const char *why = nats_GetLastError(NULL);

        load_fail(what, why != NULL ? why : natsStatus_GetText(status));
    }
}

/* The library gathers requests for a millisecond, unless it is told not to. */
static struct link *connect_to(int port, bool light)
{
    struct link *link = load_allocate(sizeof *link);
    natsOptions *options;
    char url[64];

    snprintf(url, sizeof url, "nats://" LOAD_HOST ":%d", port);
    link->light = light;
    must(natsOptions_Create(&options), "options");
    must(natsOptions_SetURL(options, url), "options");
    must(natsOptions_SetSendAsap(options, light), "options");
    must(natsConnection_Connect(&link->nats, options), "connect");
    natsOptions_Destroy(options);
    must(natsInbox_Create(&link->inbox), "name an inbox");
    must(natsConnection_SubscribeSync(&link->answers, link->nats, link->inbox),
         "subscribe");
    must(natsConnection_Flush(link->nats), "subscribe");
    return link;
}

static int leader_port(const jsClusterInfo *cluster)
{
    if (cluster == NULL || cluster->Leader == NULL || cluster->ReplicasLen != 2) {
        load_fail("nats", "there is no leader with two followers");
    }
    return atoi(cluster->Leader);
}

static void request(struct link *link, const char *subject, const char *data, int len)
{
    must(natsConnection_PublishRequest(link->nats, subject, link->inbox, data, len),
         subject);
}

/* Gives the next message of the inbox, or NULL. */
static natsMsg *next_answer(struct link *link, int64_t wait_ms)
{
    natsMsg *message = NULL;
    natsStatus status = natsSubscription_NextMsg(&message, link->answers, wait_ms);

    if (status != NATS_TIMEOUT) {
        must(status, "read");
    }
    return message;
}

struct link *peer_create_queue(int port, bool light)
{
    struct link *admin = connect_to(port, light);
    jsStreamConfig config;
    jsStreamInfo *info;
    jsOptions options;

    jsOptions_Init(&options);
    options.Wait = LOAD_PATIENCE_MS;
    must(natsConnection_JetStream(&admin->jetstream, admin->nats, &options), "open");
    jsStreamConfig_Init(&config);
    config.Name = LOAD_QUEUE;
    config.Retention = js_WorkQueuePolicy;
    config.Storage = js_FileStorage;
    config.Replicas = 3;
    must(js_AddStream(&info, admin->jetstream, &config, NULL, NULL), "add the stream");
    admin->leader_port = leader_port(info->Cluster);
    jsStreamInfo_Destroy(info);
    return admin;
}

void peer_delete_queue(struct link *admin)
{
    must(js_DeleteStream(admin->jetstream, LOAD_QUEUE, NULL, NULL),
         "delete the stream");
}

struct link *peer_open_producer(const struct link *admin)
{
    return connect_to(admin->leader_port, admin->light);
}

/* All links share one consumer of JetStream, which has a leader of its own. */
struct link *peer_open_consumer(const struct link *admin, unsigned window)
{
    jsConsumerConfig config;
    jsConsumerInfo *info;

    jsConsumerConfig_Init(&config);
    config.Durable = "all";
    config.AckPolicy = js_AckExplicit;
    config.MaxAckPending = 1000000; /* the load loop has the bound */
    must(js_AddConsumer(&info, admin->jetstream, LOAD_QUEUE, &config, NULL, NULL),
         "add the consumer");
    struct link *link = connect_to(leader_port(info->Cluster), admin->light);
    link->window = window;
    jsConsumerInfo_Destroy(info);
    return link;
}

void peer_send(struct link *link, const struct body *bodies, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        request(link, LOAD_QUEUE, bodies[i].bytes, LOAD_BODY_BYTES);
    }
}

unsigned peer_confirmed(struct link *link, int64_t wait_us)
{
    unsigned count = 0;
    natsMsg *answer;

    /* The library waits whole milliseconds: too coarse for even spacing. */
    if (wait_us > 0 && wait_us < 1000) {
        usleep((useconds_t)wait_us);
    }
    while ((answer = next_answer(link, count == 0 ? wait_us / 1000 : 0)) != NULL) {
        const char *text =
            natsMsg_GetDataLength(answer) > 0 ? natsMsg_GetData(answer) : "no stream";

        if (strstr(text, "\"seq\"") == NULL || strstr(text, "\"error\"") != NULL) {
            load_fail("publish", text);
        }
        natsMsg_Destroy(answer);
        count++;
    }
    return count;
}

static void pull(struct link *link)
{
    char text[32];
    int len =
        snprintf(text, sizeof text, "{\"batch\":%u}", link->window - link->pulled);

    request(link, PULL, text, len);
    link->pulled = link->window;
}

unsigned peer_consume(struct link *link, struct runner *runner)
{
    natsMsg *messages[LOAD_WINDOW_MAX];
    unsigned count = 0;
    unsigned acked = 0;
    const char *status;

    if (link->pulled <= link->window / 2) {
        pull(link);
    }
    for (natsMsg *m = next_answer(link, LOAD_WAIT_MS); m != NULL;
         m = next_answer(link, 0)) {
        if (natsMsg_GetDataLength(m) > 0 && count < link->pulled) {
            load_received(runner, natsMsg_GetData(m), (size_t)natsMsg_GetDataLength(m));
            messages[count++] = m;
        } else if (natsMsg_GetDataLength(m) > 0) {
            load_fail("pull", "more messages came than were asked for");
        } else if (natsMsgHeader_Get(m, "Status", &status) == NATS_OK) {
            load_fail("pull", status);
        } else {
            acked++;
            natsMsg_Destroy(m);
        }
    }
    link->pulled -= count;
    for (unsigned i = 0; i < count; i++) {
        request(link, natsMsg_GetReply(messages[i]), "+ACK", 4);
        natsMsg_Destroy(messages[i]);
    }
    return acked;
}
