/* call.h: one client request in a door, from its arrival to its response.
 *
 * A door puts `struct call` first in its own request struct, so callbacks get that struct
 * as `ctx`. The door signs in, sends any number of requests to the cluster, and responds
 * exactly once, calling call_close just before.
 *
 * A response never releases the call's memory: the struct, its arena and its input stay valid
 * until the door has returned to the loop (net/deferred.h). So `c->x = call_alloc(...)` is
 * safe. A call that has ended must not respond again or send further requests.
 *
 * Every function here may run its callback, or refuse the call, before it returns.
 *
 * The client library follows the leader and retries what is safe to retry. This layer adds
 * three rules: a waiting receive is withdrawn when its client leaves, messages received for
 * such a client are released, and a waiting receive ends with no messages when the gateway
 * stops. */
#ifndef HF_BROKER_GATEWAY_CALL_CALL_H
#define HF_BROKER_GATEWAY_CALL_CALL_H

#include "broker/gateway/call/error.h"
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/net/gone.h"

struct hf_client;
struct http_request;
struct logins;
struct visitor;

/* Errors and replies are borrowed until the callback returns. */
typedef void (*call_refuse_fn)(void *ctx, const struct op_error *error);
typedef void (*call_reply_fn)(void *ctx, const struct op_reply *reply);
/* Exactly one of `error` and `reply` is NULL. */
typedef void (*call_done_fn)(void *ctx, const struct op_error *error,
                             const struct op_reply *reply);

/* Everything that a call points to lives until its response. */
struct call {
    call_refuse_fn refuse; /* responds with an error in the door's protocol */
    struct arena *arena;
    struct hf_client *cluster;     /* set by the door or by call_sign_in */
    struct http_request *http;     /* NULL on the other ports */
    const struct visitor *visitor; /* NULL: the call is not counted */
    const bool *gone;              /* the client has left */
    struct gone_hook *on_gone;     /* runs when it leaves; NULL: it never does */
    const bool *stopping;          /* the gateway is shutting down */
    bool
        door_releases; /* the door itself releases the messages of a client that left */
    bool key_ignored;  /* it is signed, but the gateway has no key secret */
    bool ended;
    bool retried;           /* the last answer came after an earlier one was lost */
    uint32_t pending;       /* requests to the cluster that have no answer yet */
    uint64_t json_failures; /* json_memory_failures when the call was opened */
};

/* Allocate a door's zeroed request struct in the arena of `http`, and set up its call.
 * When memory is short: responds with 503 and returns NULL. */
void *call_open_http(struct http_request *http, size_t bytes, call_refuse_fn refuse);
/* Checks that this is the only response and that no request is pending. */
void call_close(struct call *call);

/* Respond with an error. */
void call_refuse(struct call *call, const struct op_error *error);
void call_refuse_memory(struct call *call);

/* Choose the cluster client: that of `key`, the token of an access key whose signature the
 * door has verified; if `key` is "", that of `token`; if that is NULL, the gateway's own.
 * On error: refuses the call and returns false. If credentials were needed and none were
 * given, the error's element is CALL_NO_CREDENTIALS. */
#define CALL_NO_CREDENTIALS "credentials"
bool call_sign_in(struct call *call, struct logins *logins, const char *key,
                  const char *token);

/* ---- requests to the cluster ----
 *
 * The request is copied, but what it points to must live until the callback runs. After a
 * failed allocation in the call's arena a request may be incomplete, and is not sent: it ends
 * with HF_E_MEMORY_LOW. */

/* An error refuses the call. */
void call_send(struct call *call, const struct op_request *request,
               call_reply_fn on_reply);
/* The same, but for the status `expected` on_reply runs with a NULL reply. */
void call_expect(struct call *call, const struct op_request *request, int expected,
                 call_reply_fn on_reply);
/* `done` runs once, and handles errors itself. */
void call_try(struct call *call, const struct op_request *request, call_done_fn done,
              void *ctx);
/* Like call_try: create a queue if it is missing. An existing queue counts as success,
 * whatever its attributes. A new queue gets the label of `creator` (base/creator.h), unless
 * that is NULL. Takes both maps. */
void call_ensure_queue(struct call *call, struct slice queue, const char *creator,
                       struct pairs *attributes, struct pairs *labels,
                       call_done_fn done, void *ctx);

/* ---- memory that lives as long as the call ----
 *
 * When memory is short, these refuse the call and return NULL or false. */

/* Zeroed. */
void *call_alloc(struct call *call, size_t bytes);
/* Replace *s by a copy. An absent slice becomes an empty one. */
bool call_keep(struct call *call, struct slice *s);
/* The same for the queue, receipt, body, attributes, group and tag of a message. */
bool call_keep_message(struct call *call, struct op_message *m);
/* Encode a map, which is absent if it has no pairs. Takes `pairs`, also on error. */
bool call_keep_pairs(struct call *call, struct pairs *pairs, struct slice *out);

/* False if a JSON allocation, of any call, has failed since call_open_http. */
bool call_json_is_whole(const struct call *call);

#endif
