/* tube.c: see tube.h. */
#include "broker/gateway/doors/beanstalk/tube.h"

#include "broker/base/creator.h"
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/codec/pairs.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define BEGINS           "_:"
#define ENCODED_BYTES    (sizeof BEGINS + 3 * TUBE_MAX + 1)
#define ATTRIBUTES_BYTES 4096u /* room for what is stored with a job */

bool beanstalk_tube_is_name(struct slice name)
{
    bool sound = name.len > 0 && name.len <= TUBE_MAX && name.data[0] != '-';

    for (uint32_t i = 0; i < name.len && sound; i++) {
        sound = isalnum(name.data[i]) ||
                (name.data[i] != '\0' && strchr("-+/;.$_()", name.data[i]) != NULL);
    }
    return sound;
}

static struct slice encode(const char *tube, char name[ENCODED_BYTES])
{
    size_t len = 0;

    if (!isalnum((unsigned char)tube[0]) && tube[0] != '_') {
        len = strlen(BEGINS);
        memcpy(name, BEGINS, len);
    }
    for (; *tube != '\0'; tube++) {
        if (isalnum((unsigned char)*tube) || strchr("-/._", *tube) != NULL) {
            name[len++] = *tube;
        } else {
            len += (size_t)snprintf(name + len, 4, ":%02X", (unsigned char)*tube);
        }
    }
    return slice_of(name, len);
}

bool beanstalk_tube_queue(struct connection *c, const char *tube, struct slice *queue)
{
    char name[ENCODED_BYTES];
    struct slice encoded = encode(tube, name);

    if (!call_keep(&c->call, &encoded)) {
        return false;
    }
    *queue = encoded;
    return true;
}

static int digit_of(uint8_t c)
{
    return isdigit(c) ? c - '0' : c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

static void decode(struct slice queue, char *out)
{
    uint32_t i = queue.len > 2 && memcmp(queue.data, BEGINS, 2) == 0 &&
                         (queue.data[2] == ':' || !isalnum(queue.data[2]))
                     ? 2
                     : 0;

    while (i < queue.len) {
        int high = queue.data[i] == ':' && i + 2 < queue.len
                       ? digit_of(queue.data[i + 1])
                       : -1;
        int low = high >= 0 ? digit_of(queue.data[i + 2]) : -1;

        *out++ = low >= 0 ? (char)(high * 16 + low) : (char)queue.data[i];
        i += low >= 0 ? 3 : 1;
    }
    *out = '\0';
}

bool beanstalk_tube_of_queue(struct slice queue, char out[LIMIT_QUEUE_NAME + 1])
{
    char name[ENCODED_BYTES];

    decode(queue, out);
    if (beanstalk_tube_is_name(slice_text(out)) &&
        slice_equal(encode(out, name), queue)) {
        return true;
    }
    (void)snprintf(out, LIMIT_QUEUE_NAME + 1, "%.*s", (int)queue.len,
                   (const char *)queue.data);
    return false;
}

bool beanstalk_tube_is_wanted(const struct connection *c, const char *tube)
{
    return beanstalk_wanted_has(beanstalk_wanted_of(c), tube);
}

bool beanstalk_tube_has_jobs(const struct op_queue_info *queue)
{
    return queue->ready + queue->leased + queue->scheduled + queue->parked > 0;
}

void beanstalk_tube_ask(struct connection *c, const struct op_request *request,
                        struct slice queue, call_reply_fn on_reply)
{
    if (queue.len > LIMIT_QUEUE_NAME) {
        on_reply(c, NULL);
    } else {
        call_expect(&c->call, request, HF_E_QUEUE_NOT_FOUND, on_reply);
    }
}

/* ---- queues are created when they are needed ---- */

/* Jobs stay until somebody deletes them, however often they fail. The label lets a job
 * keep its place when its TTR runs out (raftlog/machine/lease/requeue.h). */
void beanstalk_tube_make(struct connection *c, struct slice queue, call_done_fn done,
                         void *ctx)
{
    const bool stays = slice_equal(queue, slice_text(DEFAULT_TUBE));
    struct pairs attributes = {0}, labels = {0};
    char tube[ENCODED_BYTES];

    decode(queue, tube);
    beanstalk_wanted_lacks_queue(beanstalk_wanted_of(c), tube);
    pairs_number(&attributes, "retention", 0);
    pairs_number(&attributes, "max_failures", 0);
    pairs_number(&attributes, "max_message_bytes",
                 BEANSTALK_JOB_BYTES + ATTRIBUTES_BYTES);
    if (!stays) {
        pairs_flag(&attributes, "temporary", true);
    }
    call_ensure_queue(&c->call, queue, CREATOR_BEANSTALK, &attributes, &labels, done,
                      ctx);
}

struct retry {
    struct connection *connection;
    struct op_request request;
    struct slice queue;
    call_done_fn done;
};

static void on_created(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    const struct retry *r = ctx;

    if (reply == NULL) {
        r->done(r->connection, error, NULL);
    } else {
        call_try(&r->connection->call, &r->request, r->done, r->connection);
    }
}

static void on_first_try(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct retry *r = ctx;

    if (error != NULL && error->status == HF_E_QUEUE_NOT_FOUND) {
        beanstalk_tube_make(r->connection, r->queue, on_created, r);
    } else {
        r->done(r->connection, error, reply);
    }
}

void beanstalk_tube_try(struct connection *c, const struct op_request *request,
                        struct slice queue, call_done_fn done)
{
    struct retry *r = call_alloc(&c->call, sizeof *r);

    if (r != NULL) {
        *r = (struct retry){c, *request, queue, done};
        call_try(&c->call, request, on_first_try, r);
    }
}
