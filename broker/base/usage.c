/* usage.c: a short list. One that comes when all places are taken gets that of the one whose
 * last use is longest ago. */
#include "broker/base/usage.h"

#include "proto/limits.h"

#include <stdlib.h>
#include <string.h>

struct usage_place {
    bool topic;
    uint8_t len;
    char name[LIMIT_QUEUE_NAME];
    uint64_t sent;
    uint64_t received;
    uint64_t settled;
    uint64_t consumer;
    uint64_t last; /* number of its last use */
    struct usage_receiver
        receiver; /* its filter is owned, and its consumer is unused */
    uint8_t consumer_name_len;
    uint8_t consumer_name[LIMIT_ACTOR];
};

static void free_filter(struct usage_place *p)
{
    free((void *)(uintptr_t)p->receiver.filter.data);
    p->receiver.filter = (struct slice){0};
}

void usage_done(struct usage *u)
{
    for (uint32_t i = 0; i < u->count; i++) {
        free_filter(&u->places[i]);
    }
    free(u->places);
    *u = (struct usage){0};
}

static bool is_of(const struct usage_place *p, bool topic, struct slice name)
{
    return p->topic == topic && p->len == name.len &&
           memcmp(p->name, name.data, name.len) == 0;
}

/* A place that may be given away; NULL: there is no memory. */
static struct usage_place *make_room(struct usage *u)
{
    struct usage_place *oldest = u->places;

    if (u->count < USAGE_PLACES) {
        struct usage_place *more = realloc(u->places, (u->count + 1) * sizeof *more);

        if (more == NULL) {
            return NULL;
        }
        u->places = more;
        return &more[u->count++];
    }
    for (uint32_t i = 1; i < u->count; i++) {
        oldest = u->places[i].last < oldest->last ? &u->places[i] : oldest;
    }
    free_filter(oldest);
    return oldest;
}

/* NULL: there is no memory, or it is no name. */
static struct usage_place *find(struct usage *u, bool topic, struct slice name)
{
    struct usage_place *p = NULL;

    if (name.len == 0 || name.len > LIMIT_QUEUE_NAME) {
        return NULL;
    }
    for (uint32_t i = 0; i < u->count && p == NULL; i++) {
        p = is_of(&u->places[i], topic, name) ? &u->places[i] : NULL;
    }
    if (p == NULL) {
        p = make_room(u);
        if (p == NULL) {
            return NULL;
        }
        *p = (struct usage_place){.topic = topic, .len = (uint8_t)name.len};
        memcpy(p->name, name.data, name.len);
    }
    p->last = ++u->uses;
    return p;
}

static void add(struct usage *u, bool topic, struct slice name, uint64_t sent,
                uint64_t settled)
{
    struct usage_place *p = find(u, topic, name);

    if (p != NULL) {
        p->sent += sent;
        p->settled += settled;
    }
}

void usage_request(struct usage *u, const struct op_request *request)
{
    switch (request->op) {
    case OP_SEND:
        add(u, false, request->send.queue, request->send.count, 0);
        break;
    case OP_PUBLISH:
        add(u, true, request->publish.topic, request->publish.count, 0);
        break;
    case OP_TOPIC_PREPARE:
        add(u, true, request->topic_prepare.topic, 1, 0);
        break;
    case OP_SETTLE:
        add(u, false, request->settle.queue, 0,
            request->settle.kind != SETTLE_EXTEND ? request->settle.count : 0);
        break;
    case OP_TX:
        for (uint32_t i = 0; i < request->tx.count; i++) {
            const struct op_tx_item *item = &request->tx.items[i];

            add(u, false, item->queue, item->send != NULL,
                item->settle != NULL && item->kind != TX_EXTEND);
        }
        break;
    case OP_RECEIVE:
        for (uint32_t i = 0; i < request->receive.queue_count; i++) {
            add(u, false, request->receive.queues[i], 0, 0);
        }
        break;
    case OP_SUBSCRIBE:
        add(u, false, request->subscribe.queue, 0, 0);
        break;
    default:
        break;
    }
}

static void note_ask(struct usage *u, struct slice queue, struct slice filter,
                     bool whole, int64_t now_ms)
{
    struct usage_place *p = find(u, false, queue);
    void *copy;

    if (p == NULL) {
        return;
    }
    p->receiver.asked_ms = now_ms;
    p->receiver.whole = whole;
    p->receiver.was_served = false;
    if (!slice_equal(p->receiver.filter, filter)) {
        free_filter(p);
        copy = filter.len > 0 ? malloc(filter.len) : NULL;
        if (copy != NULL) {
            p->receiver.filter =
                slice_of(memcpy(copy, filter.data, filter.len), filter.len);
        }
    }
}

void usage_ask(struct usage *u, const struct op_request *request, int64_t now_ms)
{
    const struct op_receive *receive = &request->receive;

    if (request->op == OP_SUBSCRIBE) {
        note_ask(u, request->subscribe.queue, request->subscribe.filter, false, now_ms);
        return;
    }
    for (uint32_t i = 0; i < receive->queue_count; i++) {
        note_ask(u, receive->queues[i], receive->filter, receive->whole, now_ms);
    }
}

static void note_lease(struct usage_place *p, const struct op_message *message)
{
    struct usage_receiver *r = &p->receiver;
    struct slice name = message->consumer;

    if (name.len <= LIMIT_ACTOR &&
        !slice_equal(name, slice_of(p->consumer_name, p->consumer_name_len))) {
        r->has_many_names = r->first_ms != 0;
        p->consumer_name_len = (uint8_t)name.len;
        if (name.len > 0) {
            memcpy(p->consumer_name, name.data, name.len);
        }
    }
    r->first_ms = r->first_ms != 0 ? r->first_ms : message->leased_since;
    r->last_ms =
        message->leased_since > r->last_ms ? message->leased_since : r->last_ms;
    r->was_served = true;
}

void usage_receive(struct usage *u, uint64_t consumer,
                   const struct op_receive_reply *got)
{
    for (uint32_t i = 0; i < got->count; i++) {
        struct usage_place *p = find(u, false, got->messages[i].queue);

        if (p != NULL) {
            p->received++;
            p->consumer = consumer;
            note_lease(p, &got->messages[i]);
        }
    }
}

bool usage_receiver(const struct usage *u, struct slice queue,
                    struct usage_receiver *out)
{
    for (uint32_t i = 0; i < u->count; i++) {
        const struct usage_place *p = &u->places[i];

        if (is_of(p, false, queue) && p->receiver.asked_ms != 0) {
            *out = p->receiver;
            out->holds = p->received > p->settled;
            out->consumer = slice_of(p->consumer_name, p->consumer_name_len);
            return true;
        }
    }
    return false;
}

uint32_t usage_list(const struct usage *u, struct op_connection_use *out)
{
    for (uint32_t i = 0; i < u->count; i++) {
        const struct usage_place *p = &u->places[i];
        struct slice name = slice_of(p->name, p->len);

        out[i] = (struct op_connection_use){
            .sent = p->sent,
            .received = p->received,
            .held = p->received > p->settled ? p->received - p->settled : 0};
        if (p->topic) {
            out[i].topic = name;
        } else {
            out[i].queue = name;
        }
    }
    return u->count;
}

uint64_t usage_consumer(const struct usage *u, uint32_t index)
{
    return u->places[index].consumer;
}
