/* session.c: see session.h. */
#include "broker/gateway/doors/rocketmq/session.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "proto/bytes.h"
#include "proto/secret.h"

#define SESSION_BYTES GRPC_NOTE_BYTES /* 8 of the client's hash, and its salt */

/* The first two bytes of a client's hash choose a set, which is kept in the order of last use. So a
 * new client replaces the one that has been silent for longest. Returns NULL for an unknown client,
 * unless `adds` is set. */
static struct known_session *use_entry(struct rocketmq *door, const uint8_t *hash,
                                       bool adds)
{
    struct known_session *set = door->sessions[bytes_get_u16(hash) % DOOR_SESSION_SETS];
    struct known_session entry = {.client = bytes_get_u64(hash)};
    size_t at = 0;

    while (at < DOOR_SESSIONS_PER_SET - 1 && set[at].client != entry.client) {
        at++;
    }
    if (set[at].client == entry.client) {
        entry = set[at];
    } else if (!adds) {
        return NULL;
    }
    memmove(set + 1, set, at * sizeof *set);
    set[0] = entry;
    return set;
}

/* The same for the client of this call. Returns NULL also if it does not say who it is. */
static struct known_session *entry_of(const struct rocketmq_call *c,
                                      const Rmq__Resource *group, bool adds)
{
    const char *client = c->grpc->headers[GRPC_CLIENT_ID];
    uint8_t hash[SECRET_HASH_BYTES];

    if (client == NULL || client[0] == '\0' || group == NULL ||
        group->name[0] == '\0') {
        return NULL;
    }
    secret_hmac(slice_text(client), slice_text(group->name), hash);
    return use_entry(c->door, hash, adds);
}

struct slice rocketmq_session_of(struct rocketmq_call *c, const Rmq__Resource *group)
{
    struct known_session *entry = entry_of(c, group, true);
    uint8_t *session = entry != NULL ? arena_get(c->call.arena, SESSION_BYTES) : NULL;
    uint64_t number[2];

    if (session == NULL) {
        return (struct slice){0};
    }
    if (entry->salt == 0) {
        unique_number(number);
        entry->salt = number[0] ^ number[1];
    }
    bytes_put_u64(session, entry->client);
    bytes_put_u64(session + 8, entry->salt);
    return slice_of(session, SESSION_BYTES);
}

void rocketmq_session_abandon(void *door, struct slice session)
{
    struct known_session *entry = session.data != NULL && session.len == SESSION_BYTES
                                      ? use_entry(door, session.data, false)
                                      : NULL;

    if (entry != NULL && entry->salt == bytes_get_u64(session.data + 8)) {
        entry->salt = 0;
    }
}

static void answer_ok(struct rocketmq_call *c)
{
    Rmq__Answer answer = RMQ__ANSWER__INIT;

    answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
    rocketmq_answer(c, &answer.base);
}

static void on_extended(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;

    if (reply->heartbeat.more) {
        call_send(&c->call, c->state, on_extended);
    } else {
        answer_ok(c);
    }
}

/* What a client says that it is does not count: the push consumer for Go calls itself a simple
 * one. A client that never asked for a push has no entry. */
void rocketmq_heartbeat(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;
    const struct known_session *entry = entry_of(c, in->group, false);
    struct op_request *request;

    if (in->group != NULL) {
        rocketmq_consumers_heard(c, slice_text(in->group->name));
    }
    if (entry == NULL || entry->salt == 0) {
        answer_ok(c);
        return;
    }
    request = call_alloc(&c->call, sizeof *request);
    if (request != NULL) {
        *request = (struct op_request){
            .op = OP_HEARTBEAT,
            .heartbeat = {.session = rocketmq_session_of(c, in->group),
                          .lease = {true, SESSION_LEASE_MS}}};
        c->state = request;
        call_send(&c->call, request, on_extended);
    }
}

/* What it holds comes back at the end of the leases, and no sooner: clients for Java say this
 * while their listeners still work. */
void rocketmq_client_termination(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;

    if (in->group != NULL) {
        rocketmq_consumers_forget(c, slice_text(in->group->name));
    }
    rocketmq_producers_forget(c);
    answer_ok(c);
}
