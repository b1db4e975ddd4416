/* delivered.h: the messages that one stream has delivered, in their order.
 *
 * A message is kept while its client has not read it, or may still hold its lease. The leader
 * reports the end of each lease. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_DELIVERED_H
#define HF_BROKER_GATEWAY_DOORS_API_DELIVERED_H

#include "proto/client/embed.h"

struct delivered_message;

/* Zero-initialise. */
struct delivered {
    struct delivered_message *table; /* by receipt, and in the order of delivery */
    struct delivered_message *first_unread;
    uint32_t unread;
    uint32_t held; /* leases that have not ended */
};

void api_delivered_done(struct delivered *d);

/* `line_end` is the offset in the response at which its line ends. False: out of memory. */
bool api_delivered_add(struct delivered *d, const struct op_message *m,
                       uint64_t line_end);
/* The client has read the response up to the offset `taken`. */
void api_delivered_read(struct delivered *d, uint64_t taken);
/* The leases of these concatenated receipts have ended. */
void api_delivered_end(struct delivered *d, struct slice receipts);

/* Append the receipts of the leases that have not ended. */
void api_delivered_list(const struct delivered *d, struct op_buffer *receipts);

/* Release and forget the unread messages; with `all`, also the others. */
void api_delivered_release(struct delivered *d, struct hf_client *cluster,
                           struct slice queue, bool all);

#endif
