/* transfer.h: HTTP requests with libcurl, on the gateway's libuv loop.
 *
 *     begun --name resolved--> connecting --address checked again--> sent --> done
 *
 * An address is judged after the name is resolved, when a socket is opened, and before each
 * request, also on a connection that is reused. A redirect is never followed.
 *
 * An endpoint may close an idle connection just as a request is written to it. So if a reused
 * connection ends before a response, the request is sent once more, on a new connection. Only
 * that second try decides how the transfer ends. */
#ifndef HF_BROKER_GATEWAY_PUSH_TRANSFER_H
#define HF_BROKER_GATEWAY_PUSH_TRANSFER_H

#include "broker/gateway/push/allow.h"
#include "broker/gateway/push/answer.h"
#include "broker/gateway/push/request.h"
#include "broker/gateway/push/resolver.h"

struct transfers;
struct transfer;

/* All of it is borrowed until the transfer has ended. */
struct transfer_plan {
    const struct parsed_url *url;
    const struct allow_line *line;
    const struct push_request *request;
    int64_t timeout_ms; /* from when the request leaves */
    int keep_alive_s;   /* how long the endpoint keeps an idle connection; 0: unknown */
    /* The endpoint has accepted a connection. Not called if only the response shows that.
     * Must not begin or abort a transfer. */
    void (*sent)(void *ctx);
    /* Called once, from the loop and never from transfer_begin. The transfer is then gone. */
    void (*done)(void *ctx, const struct push_answer *answer);
    void *ctx;
};

/* Borrows `resolver` and `own`, whose contents may change. Keeps at most `connections_max`
 * connections, idle ones included; the caller begins no more transfers than that.
 * NULL: libcurl cannot be started. */
struct transfers *transfers_open(struct resolver *resolver,
                                 const struct push_own_ports *own,
                                 size_t connections_max);
/* No transfer may be left. The loop must run once more. Accepts NULL. */
void transfers_close(struct transfers *set);

/* NULL: out of memory. */
struct transfer *transfer_begin(struct transfers *set,
                                const struct transfer_plan *plan);
/* End it without `done`. Returns whether its request had left. */
bool transfer_abort(struct transfer *t);

#endif
