/* grpc_watch.c: find out whether an answer has reached its client.
 *
 * A PING with the number of the stream follows the answer's last frame. A connection keeps the
 * order, so the PING's ACK proves that the client has the answer; and the reset of a client that
 * gave up before comes before that ACK.
 *
 *     watched --last frame, PING, ACK--> forgotten
 *        `-- reset, end of the connection, or CONFIRM_MS without an ACK --> lost */
#include "broker/gateway/net/grpc_inside.h"

#include "proto/bytes.h"
#include "proto/clock.h"

#include <stdlib.h>

#define CONFIRM_MS  20000
#define WATCHED_MAX 1024u /* of one connection; beyond it the oldest counts as lost */

struct watched {
    struct watched *next;
    int32_t stream;
    int64_t until_ms;
    uint8_t note[GRPC_NOTE_BYTES];
};

/* The place in the list that has this stream, or the end of the list. */
static struct watched **place_of(struct h2_connection *c, int64_t stream)
{
    struct watched **at = &c->watched;

    while (*at != NULL && (*at)->stream != stream) {
        at = &(*at)->next;
    }
    return at;
}

static void end_watch(struct h2_connection *c, struct watched **at, bool arrived)
{
    struct watched *w = *at;

    if (w == NULL) {
        return;
    }
    *at = w->next;
    if (!arrived) {
        c->port->config.lost(c->port->config.ctx, slice_of(w->note, sizeof w->note));
    }
    free(w);
}

void grpc_watch(struct grpc_call *call, const uint8_t note[GRPC_NOTE_BYTES])
{
    const struct h2_call *x = (const struct h2_call *)call;
    struct h2_connection *c = x->connection;
    struct watched *w = c != NULL ? malloc(sizeof *w) : NULL;
    struct watched **end;
    unsigned count = 0;

    if (w == NULL) {
        x->port->config.lost(x->port->config.ctx, slice_of(note, GRPC_NOTE_BYTES));
        return;
    }
    *w = (struct watched){.stream = x->id, .until_ms = clock_mono_ms() + CONFIRM_MS};
    memcpy(w->note, note, sizeof w->note);
    for (end = &c->watched; *end != NULL; end = &(*end)->next) {
        count++;
    }
    *end = w;
    if (count == WATCHED_MAX) {
        end_watch(c, &c->watched, false);
    }
}

void h2_watch_sent(struct h2_connection *c, int32_t stream)
{
    uint8_t data[8];

    if (*place_of(c, stream) != NULL) {
        bytes_put_i64(data, stream);
        /* Without memory no ACK comes, and the answer counts as lost. */
        (void)nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, data);
    }
}

void h2_watch_frame(struct h2_connection *c, const nghttp2_frame *frame)
{
    if (frame->hd.type == NGHTTP2_RST_STREAM) {
        end_watch(c, place_of(c, frame->hd.stream_id), false);
    } else if (frame->hd.type == NGHTTP2_PING &&
               (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        end_watch(c, place_of(c, bytes_get_i64(frame->ping.opaque_data)), true);
    }
}

void h2_watch_expire(struct h2_connection *c, int64_t at_ms)
{
    while (c->watched != NULL && c->watched->until_ms <= at_ms) {
        end_watch(c, &c->watched, false);
    }
}
