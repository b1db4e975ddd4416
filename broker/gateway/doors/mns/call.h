/* call.h: one MNS request: its parameters, its response, and URLs. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_CALL_H
#define HF_BROKER_GATEWAY_DOORS_MNS_CALL_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/mns/fault.h"
#include "broker/gateway/doors/mns/mns.h"
#include "broker/gateway/codec/mns_document.h"
#include "broker/gateway/codec/xml.h"
#include "broker/gateway/net/http.h"

struct mns_call {
    struct call call;
    struct mns_endpoints endpoints;
    const struct xml *input;      /* the root of the body; NULL without a body */
    struct slice name;            /* queue or topic; absent in a listing */
    struct slice subscription;    /* absent in a listing */
    void *state;                  /* owned by the operation */
    struct mns_call *prev, *next; /* owned by changes.c */
    void (*start)(struct mns_call *c);
};

/* Each of these ends the call. mns_done sends no body; mns_answer takes `body`. */
void mns_done(struct mns_call *c, unsigned code);
void mns_answer(struct mns_call *c, unsigned code, struct op_buffer *body);
void mns_refuse(struct mns_call *c, const struct mns_refusal *refusal);
void mns_refuse_with(struct mns_call *c, enum mns_fault fault, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Callbacks for call/call.h: respond with a cluster error, or with 204. */
void mns_refuse_error(void *ctx, const struct op_error *error);
void mns_answer_empty(void *ctx, const struct op_reply *reply);

/* A query parameter, matched without regard to case; absent if it is missing.
 * When memory is short it is absent too, and the call will end with that error. */
struct slice mns_parameter(struct mns_call *c, const char *name);
/* Read an integer within these bounds. If the text is blank, *out is unchanged. */
bool mns_number(struct slice text, const char *name, int64_t low, int64_t high,
                int64_t *out, struct mns_refusal *refusal);

/* "http://HOST/queues/NAME", where `kind` is "queues" or "topics". In the arena. */
const char *mns_url(struct mns_call *c, const char *kind, struct slice name);
/* The URL of a subscription of this call's topic. */
const char *mns_subscription_url(struct mns_call *c, struct slice name);

#endif
