/* conn_ping.c: answer the pings behind a costly request that waits for its turn at the log.
 *
 * A connection that waits is normally not read, so its client would take the leader for hung. Once
 * such a request is late (share.h), its connection is read a little further, and pings overtake the
 * waiting requests. Those keep their order. */
#include "broker/daemon/request/conn_inside.h"

#include <string.h>

/* A ping behind more bytes than this is not found, and its connection becomes overdue. */
#define READ_AHEAD_BYTES LIMIT_BATCH_BYTES
#define PING_BYTES_MAX   64U

void conn_ping_on_late(struct share_account *account)
{
    struct conn *c = conn_of_account(account);
    struct slice message;

    (void)frame_reader_peek(&c->reader, &message);
    if (c->state == CONN_OPEN &&
        dispatch_multiplies(c->set->dispatch, &c->session, message)) {
        c->expects_pings = true;
        conn_mark(c);
    }
}

bool conn_ping_reads_ahead(const struct conn *c)
{
    struct slice waiting;

    return c->expects_pings && !c->input_ended &&
           c->set->readers <= CONN_READERS_BYTES &&
           c->reader.end - c->reader.start <
               frame_reader_peek(&c->reader, &waiting) + READ_AHEAD_BYTES;
}

bool conn_ping_move_first(struct conn *c)
{
    struct frame_reader ahead = c->reader;
    uint8_t ping[FRAME_HEADER_BYTES + PING_BYTES_MAX];
    uint8_t *first = c->reader.data + c->reader.start;
    struct slice message;

    while (frame_reader_next(&ahead, &message) == HF_OK && message.data != NULL) {
        if (message.len <= PING_BYTES_MAX && op_of_request(message) == OP_PING) {
            const uint8_t *frame = message.data - FRAME_HEADER_BYTES;
            const size_t len = FRAME_HEADER_BYTES + message.len;

            memcpy(ping, frame, len);
            memmove(first + len, first, (size_t)(frame - first));
            memcpy(first, ping, len);
            return true;
        }
    }
    return false;
}
