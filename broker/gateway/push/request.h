/* request.h: the headers and the body of the POST that delivers a message.
 *
 * Every request has the Holdfast- and webhook- headers. The rest depends on the target's format.
 * To add a format, write a push_format_fn and add it to the table in request.c. */
#ifndef HF_BROKER_GATEWAY_PUSH_REQUEST_H
#define HF_BROKER_GATEWAY_PUSH_REQUEST_H

#include "broker/gateway/push/sign.h"
#include "broker/gateway/push/url.h"
#include "proto/status.h" /* before holdfast.h, which then leaves its copy out */
#include "proto/holdfast.h"
#include "proto/op.h"
#include "proto/push_settings.h"

#define PUSH_HEADERS_BYTES_MAX 8192u

/* What a request is built from. All of it is borrowed. */
struct push_source {
    const struct hf_message *message;
    const struct op_message *received; /* the same, as the cluster sent it */
    const struct push_settings *settings;
    const struct parsed_url *url;
    const struct push_keys *keys;
    const struct mns_key *mns_key; /* NULL: no signature of MNS */
    struct slice more_headers;     /* of the allow-list's line */
    struct hf_part_of part_of;
    bool last_try;
    int64_t now_ms; /* cluster time */
};

struct push_request {
    struct op_buffer headers; /* a list of headers.h */
    struct op_buffer body;
    /* Unless it is empty, its signature by `mns_key` must be added as Authorization. */
    struct op_buffer to_sign;
};

/* Write the body, Content-Type and the format's own headers. */
typedef void (*push_format_fn)(const struct push_source *from,
                               struct push_request *out);

/* Can this gateway write the format? */
bool push_format_is_known(enum push_format format);

/* HF_E_TOO_LARGE: the headers exceed PUSH_HEADERS_BYTES_MAX. HF_E_MEMORY_LOW. Call
 * push_request_done in any case. */
int push_request_init(struct push_request *r, const struct push_source *from);
void push_request_done(struct push_request *r);

#endif
