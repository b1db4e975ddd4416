/* redis.c: the load on a Redis stream with a consumer group.
 *
 * Each pipeline of sends or acks ends with one WAIT for one replica. WAIT blocks its
 * connection in the server, so a link has one pipeline under way. A consumer reads a
 * window of messages with one request, acks each, and deletes them all with one XDEL. */
#include "tests/bench/peer/load.h"

#include <hiredis/hiredis.h>

struct link {
    redisContext *redis;
    int port;
    unsigned window;
    unsigned unreported;
};

static struct link *connect_to(int port)
{
    struct link *link = load_allocate(sizeof *link);

    link->port = port;
    link->redis = redisConnect(LOAD_HOST, port);
    if (link->redis == NULL || link->redis->err != 0) {
        load_fail("redis", "no connection");
    }
    return link;
}

/* Write what is buffered; gives the next reply. A failure to buffer shows here too. */
static redisReply *next_reply(struct link *link)
{
    void *next;

    if (redisGetReply(link->redis, &next) != REDIS_OK) {
        load_fail("redis", link->redis->errstr);
    }
    redisReply *reply = next;
    if (reply->type == REDIS_REPLY_ERROR) {
        load_fail("redis", reply->str);
    }
    return reply;
}

static void finish_pipeline(struct link *link, unsigned commands)
{
    redisAppendCommand(link->redis, "WAIT 1 %d", LOAD_PATIENCE_MS);
    for (unsigned i = 0; i < commands; i++) {
        freeReplyObject(next_reply(link));
    }
    redisReply *replicas = next_reply(link);
    if (replicas->integer < 1) {
        load_fail("redis", "no replica answered");
    }
    freeReplyObject(replicas);
}

struct link *peer_create_queue(int port, bool light)
{
    struct link *admin = connect_to(port);

    (void)light; /* this client never holds a request back */
    redisAppendCommand(admin->redis, "XGROUP CREATE " LOAD_QUEUE " all 0 MKSTREAM");
    finish_pipeline(admin, 1);
    return admin;
}

void peer_delete_queue(struct link *admin)
{
    redisAppendCommand(admin->redis, "DEL " LOAD_QUEUE);
    finish_pipeline(admin, 1);
}

struct link *peer_open_producer(const struct link *admin)
{
    return connect_to(admin->port);
}

struct link *peer_open_consumer(const struct link *admin, unsigned window)
{
    struct link *link = connect_to(admin->port);

    link->window = window;
    return link;
}

void peer_send(struct link *link, const struct body *bodies, unsigned count)
{
    const size_t lens[] = {4, sizeof LOAD_QUEUE - 1, 1, 1, LOAD_BODY_BYTES};

    for (unsigned i = 0; i < count; i++) {
        const char *words[] = {"XADD", LOAD_QUEUE, "*", "b", bodies[i].bytes};

        redisAppendCommandArgv(link->redis, 5, words, lens);
    }
    finish_pipeline(link, count);
    link->unreported += count;
}

unsigned peer_confirmed(struct link *link, int64_t wait_us)
{
    unsigned count = link->unreported;

    (void)wait_us; /* peer_send has waited */
    link->unreported = 0;
    return count;
}

/* An entry is [id, [field, body]]. */
static unsigned ack(struct link *link, struct runner *runner, const redisReply *entries)
{
    const char *removal[2 + LOAD_WINDOW_MAX] = {"XDEL", LOAD_QUEUE};
    unsigned count = (unsigned)entries->elements;

    for (unsigned i = 0; i < count; i++) {
        const char *id = entries->element[i]->element[0]->str;
        const redisReply *body = entries->element[i]->element[1]->element[1];
        const char *words[] = {"XACK", LOAD_QUEUE, "all", id};

        load_received(runner, body->str, body->len);
        redisAppendCommandArgv(link->redis, 4, words, NULL);
        removal[2 + i] = id;
    }
    redisAppendCommandArgv(link->redis, (int)(2 + count), removal, NULL);
    finish_pipeline(link, count + 1);
    return count;
}

unsigned peer_consume(struct link *link, struct runner *runner)
{
    unsigned count = 0;

    redisAppendCommand(link->redis,
                       "XREADGROUP GROUP all c%d COUNT %u BLOCK %d STREAMS %s >",
                       link->redis->fd, link->window, LOAD_WAIT_MS, LOAD_QUEUE);
    redisReply *streams = next_reply(link);
    if (streams->type == REDIS_REPLY_ARRAY) {
        count = ack(link, runner, streams->element[0]->element[1]);
    }
    freeReplyObject(streams);
    return count;
}
