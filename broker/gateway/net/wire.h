/* wire.h: a client's socket, which speaks TLS or plain text: its first byte tells.
 *
 * Nothing here waits: what cannot be written yet is kept. */
#ifndef HF_BROKER_GATEWAY_NET_WIRE_H
#define HF_BROKER_GATEWAY_NET_WIRE_H

#include "proto/tls.h"

struct wire {
    int fd;
    struct tls_context *context; /* borrowed until the first byte */
    bool plain;                  /* plain text is taken, too */
    bool heard;
    struct tls *tls;           /* NULL: it is plain text, or nothing is known yet */
    struct op_buffer unsealed; /* for TLS, so that many frames share one record */
    struct op_buffer out;
    size_t written; /* of it */
};

/* Takes the socket, which does not block. */
void wire_open(struct wire *w, int fd, struct tls_context *context, bool plain);
void wire_close(struct wire *w);

/* Read once, and hand it over in pieces. *more: further bytes may wait. HF_E_CLOSED and others:
 * the connection is over. So it is when `take` is not content. */
typedef bool (*wire_take_fn)(void *ctx, const uint8_t *data, size_t len);
int wire_read(struct wire *w, wire_take_fn take, void *ctx, bool *more);

/* May something be added? Not before it is known what is spoken. */
bool wire_ready(const struct wire *w);
/* HF_E_MEMORY_LOW: the connection is over. */
int wire_add(struct wire *w, const void *data, size_t len);
/* Write what the socket takes now. */
int wire_write(struct wire *w);
/* Bytes that were added and wait. */
size_t wire_unsent(const struct wire *w);

#endif
