/* redis.c: the load on Redis streams, each with a consumer group.
 *
 * Each pipeline of sends or acks ends with one WAIT for one replica. WAIT blocks its
 * connection in the server, so a link has one pipeline under way. A consumer reads a
 * window of each of its streams with one request, acks each message, and deletes them with
 * one XDEL per stream. */
#include "tests/bench/peer/load.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct link {
    redisContext *redis;
    int port;
    char *read_command; /* the XREADGROUP of a consumer, encoded once */
    size_t read_len;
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

struct link *peer_create_queues(int port, unsigned count, bool light)
{
    struct link *admin = connect_to(port);

    (void)light; /* this client never holds a request back */
    for (unsigned i = 0; i < count; i++) {
        redisAppendCommand(admin->redis, "XGROUP CREATE %s all 0 MKSTREAM",
                           load_queue_name(i));
    }
    finish_pipeline(admin, count);
    return admin;
}

void peer_purge(struct link *admin, const char *queue)
{
    redisAppendCommand(admin->redis, "UNLINK %s", queue);
    finish_pipeline(admin, 1);
}

void peer_delete_queues(struct link *admin, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        redisAppendCommand(admin->redis, "DEL %s", load_queue_name(i));
    }
    finish_pipeline(admin, count);
}

struct link *peer_open_producer(const struct link *admin)
{
    return connect_to(admin->port);
}

struct link *peer_open_consumer(const struct link *admin, struct share share,
                                unsigned window)
{
    struct link *link = connect_to(admin->port);
    char name[16], count[16], wait[16];
    const char *head[] = {"XREADGROUP", "GROUP", "all", name,     "COUNT",
                          count,        "BLOCK", wait,  "STREAMS"};
    size_t head_count = sizeof head / sizeof *head;
    size_t word_count = head_count + 2 * (size_t)share.count;
    const char **words = load_allocate(word_count * sizeof *words);

    snprintf(name, sizeof name, "c%d", link->redis->fd);
    snprintf(count, sizeof count, "%u", window);
    snprintf(wait, sizeof wait, "%d", LOAD_WAIT_MS);
    memcpy(words, head, sizeof head);
    for (unsigned i = 0; i < share.count; i++) {
        words[head_count + i] = load_queue_name(share.first + i);
        words[head_count + share.count + i] = ">";
    }
    long long len =
        redisFormatCommandArgv(&link->read_command, (int)word_count, words, NULL);
    if (len < 0) {
        load_fail("redis", "out of memory");
    }
    link->read_len = (size_t)len;
    free(words);
    return link;
}

void peer_send(struct link *link, struct runner *runner, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct message message = load_next_message(runner);
        const char *words[] = {"XADD", message.queue, "*", "b", message.body};
        const size_t lens[] = {4, strlen(message.queue), 1, 1, message.len};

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

/* A stream is [name, entries], and an entry is [id, [field, body]]. */
static unsigned ack(struct link *link, struct runner *runner, const redisReply *stream)
{
    const char *queue = stream->element[0]->str;
    const redisReply *entries = stream->element[1];
    const char *removal[2 + LOAD_WINDOW_MAX] = {"XDEL", queue};
    unsigned count = (unsigned)entries->elements;

    for (unsigned i = 0; i < count; i++) {
        const char *id = entries->element[i]->element[0]->str;
        const redisReply *body = entries->element[i]->element[1]->element[1];
        const char *words[] = {"XACK", queue, "all", id};

        load_received(runner, body->str, body->len);
        redisAppendCommandArgv(link->redis, 4, words, NULL);
        removal[2 + i] = id;
    }
    redisAppendCommandArgv(link->redis, (int)(2 + count), removal, NULL);
    return count;
}

unsigned peer_consume(struct link *link, struct runner *runner)
{
    unsigned count = 0;

    redisAppendFormattedCommand(link->redis, link->read_command, link->read_len);
    redisReply *streams = next_reply(link);
    if (streams->type == REDIS_REPLY_ARRAY) {
        for (size_t i = 0; i < streams->elements; i++) {
            count += ack(link, runner, streams->element[i]);
        }
        finish_pipeline(link, count + (unsigned)streams->elements);
    }
    freeReplyObject(streams);
    return count;
}
