/* nats.c: the load on JetStream work queues in files, each a stream with three replicas.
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

#define PULL "$JS.API.CONSUMER.MSG.NEXT.%s.all"

struct link {
    natsConnection *nats;
    natsSubscription *answers;
    natsInbox *inbox;
    jsCtx *jetstream;
    int leader_port;
    bool light;
    unsigned window;
    struct share share;
    unsigned
        *pulled; /* by queue of the share: messages asked for that have not come yet */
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

struct link *peer_create_queues(int port, unsigned count, bool light)
{
    struct link *admin = connect_to(port, light);
    jsStreamConfig config;
    jsStreamInfo *info;
    jsOptions options;

    jsOptions_Init(&options);
    options.Wait = LOAD_PATIENCE_MS;
    must(natsConnection_JetStream(&admin->jetstream, admin->nats, &options), "open");
    jsStreamConfig_Init(&config);
    config.Retention = js_WorkQueuePolicy;
    config.Storage = js_FileStorage;
    config.Replicas = 3;
    for (unsigned i = 0; i < count; i++) {
        config.Name = load_queue_name(i);
        must(js_AddStream(&info, admin->jetstream, &config, NULL, NULL),
             "add a stream");
        admin->leader_port = i == 0 ? leader_port(info->Cluster) : admin->leader_port;
        jsStreamInfo_Destroy(info);
    }
    return admin;
}

void peer_purge(struct link *admin, const char *queue)
{
    must(js_PurgeStream(admin->jetstream, queue, NULL, NULL), "purge a stream");
}

void peer_delete_queues(struct link *admin, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        must(js_DeleteStream(admin->jetstream, load_queue_name(i), NULL, NULL),
             "delete a stream");
    }
}

struct link *peer_open_producer(const struct link *admin)
{
    return connect_to(admin->leader_port, admin->light);
}

/* Refill the window of the share's queue number `at`. */
static void pull(struct link *link, unsigned at)
{
    char subject[sizeof PULL + LOAD_NAME_BYTES];
    char text[32];
    int len =
        snprintf(text, sizeof text, "{\"batch\":%u}", link->window - link->pulled[at]);

    snprintf(subject, sizeof subject, PULL, load_queue_name(link->share.first + at));
    request(link, subject, text, len);
    link->pulled[at] = link->window;
}

/* The links of a stream share one consumer of JetStream, which has a leader of its own. */
struct link *peer_open_consumer(const struct link *admin, struct share share,
                                unsigned window)
{
    jsConsumerConfig config;
    jsConsumerInfo *info;
    int port = 0;

    jsConsumerConfig_Init(&config);
    config.Durable = "all";
    config.AckPolicy = js_AckExplicit;
    config.MaxAckPending = 1000000; /* the load loop has the bound */
    for (unsigned i = 0; i < share.count; i++) {
        must(js_AddConsumer(&info, admin->jetstream, load_queue_name(share.first + i),
                            &config, NULL, NULL),
             "add a consumer");
        port = i == 0 ? leader_port(info->Cluster) : port;
        jsConsumerInfo_Destroy(info);
    }
    struct link *link = connect_to(port, admin->light);
    link->window = window;
    link->share = share;
    link->pulled = load_allocate(share.count * sizeof *link->pulled);
    for (unsigned i = 0; i < share.count; i++) {
        pull(link, i);
    }
    return link;
}

void peer_send(struct link *link, struct runner *runner, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct message message = load_next_message(runner);

        request(link, message.queue, message.body, (int)message.len);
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

/* Count a message against the pulls of its queue, which is its subject. */
static void count_delivery(struct link *link, const natsMsg *message)
{
    unsigned number = 0;

    if (sscanf(natsMsg_GetSubject(message), LOAD_QUEUE, &number) != 1 ||
        number - link->share.first >= link->share.count) {
        load_fail("pull", "the message is from another stream");
    }
    unsigned at = number - link->share.first;
    if (--link->pulled[at] <= link->window / 2) {
        pull(link, at);
    }
}

unsigned peer_consume(struct link *link, struct runner *runner)
{
    natsMsg *messages[LOAD_WINDOW_MAX];
    unsigned count = 0;
    unsigned acked = 0;
    const char *status;

    for (natsMsg *m = next_answer(link, LOAD_WAIT_MS); m != NULL;
         m = count < LOAD_WINDOW_MAX ? next_answer(link, 0) : NULL) {
        if (natsMsg_GetDataLength(m) > 0) {
            load_received(runner, natsMsg_GetData(m), (size_t)natsMsg_GetDataLength(m));
            messages[count++] = m;
        } else if (natsMsgHeader_Get(m, "Status", &status) == NATS_OK) {
            load_fail("pull", status);
        } else {
            acked++;
            natsMsg_Destroy(m);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        request(link, natsMsg_GetReply(messages[i]), "+ACK", 4);
        count_delivery(link, messages[i]);
        natsMsg_Destroy(messages[i]);
    }
    return acked;
}
