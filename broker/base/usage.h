/* usage.h: what one connection does with which queues and topics, for people who look for
 * the program that floods a queue, or keeps its messages.
 *
 * The USAGE_PLACES that were used last are remembered. */
#ifndef HF_BROKER_BASE_USAGE_H
#define HF_BROKER_BASE_USAGE_H

#include "proto/op.h"

#define USAGE_PLACES 16u
/* The name that a gateway gives in HELLO. */
#define USAGE_GATEWAY "gateway"

struct usage_place;

/* Zero-initialise. */
struct usage {
    struct usage_place *places;
    uint32_t count;
    uint64_t uses; /* so far */
};

void usage_done(struct usage *u);

/* A request that may be done: what it sends and settles, and where it wants to receive. */
void usage_request(struct usage *u, const struct op_request *request);
/* What a receive or a subscription brought. `consumer`: see machine_receiver. */
void usage_receive(struct usage *u, uint64_t consumer,
                   const struct op_receive_reply *got);

/* A receive or subscription begins. Only usage_receiver needs this. */
void usage_ask(struct usage *u, const struct op_request *request, int64_t now_ms);

/* How a connection has received from one queue. Slices are borrowed until the next call
 * above. */
struct usage_receiver {
    int64_t asked_ms;    /* its last receive or subscription began */
    struct slice filter; /* of that one */
    bool whole;
    bool was_served; /* that one has brought messages */
    bool holds;      /* it has received more than it has settled */
    int64_t first_ms,
        last_ms;           /* when its first and last leases began; 0 = it had none */
    struct slice consumer; /* the name on the last one */
    bool has_many_names;
};

/* False: it has never asked for messages of this queue. */
bool usage_receiver(const struct usage *u, struct slice queue,
                    struct usage_receiver *out);

/* Up to USAGE_PLACES records; their names are borrowed until the next call above. Returns
 * how many. */
uint32_t usage_list(const struct usage *u, struct op_connection_use *out);
/* The consumer that received last in this record of usage_list. */
uint64_t usage_consumer(const struct usage *u, uint32_t index);

#endif
