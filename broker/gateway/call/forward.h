/* forward.h: one call to the cluster for somebody's request, and its answer.
 *
 * The client library follows the leader and repeats what may be repeated. What is added
 * here: messages that were received for somebody who has gone away are given back; and when
 * the gateway stops, receives that wait end with nothing. */
#ifndef HF_BROKER_GATEWAY_CALL_FORWARD_H
#define HF_BROKER_GATEWAY_CALL_FORWARD_H

#include "broker/gateway/net/http.h"
#include "proto/op.h"

struct hf_client;
struct hf_error;

/* One of `error` and `reply` is NULL. Both are borrowed for the call. */
typedef void (*forward_done_fn)(void *ctx, const struct op_error *error,
                                const struct op_reply *reply);

/* Whose request it is. All of it lives until `done` has run. */
struct asker {
    struct arena *arena;
    const bool *gone;              /* nobody is there any more to read the answer */
    const bool *stopping;          /* the gateway ends */
    const struct visitor *visitor; /* NULL: it is not counted */
    bool gives_back; /* the door itself releases messages of a client that is gone */
};

/* Send the request to the cluster. Its slices must live until `done` runs: keep them in
 * the arena of `http`. `done` runs exactly once, perhaps before this returns. */
void forward(struct http_request *http, struct hf_client *cluster,
             const struct op_request *request, forward_done_fn done, void *ctx);

/* The same for a port that is not HTTP. */
void forward_for(const struct asker *asker, struct hf_client *cluster,
                 const struct op_request *request, forward_done_fn done, void *ctx);

/* The client library's error in the words of the protocol; borrows from it. */
struct op_error forward_error(const struct hf_error *error);

#endif
