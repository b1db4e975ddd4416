/* subscription.h: the state of a subscription, which two files share.
 *
 * subscription_requests.c handles the client's requests, and changes the credit or marks the end.
 * subscription.c then waits for messages, claims them through the log and delivers them. A
 * subscription is freed only when none of its commands is in flight. */
#ifndef HF_BROKER_DAEMON_REQUEST_SUBSCRIPTION_H
#define HF_BROKER_DAEMON_REQUEST_SUBSCRIPTION_H

#include "broker/daemon/request/dispatch_inside.h"

#define SUBSCRIPTION_ATTEMPT_BYTES 16U

struct subscription {
    /* The first two members are those of struct waiting. */
    struct request request;
    struct waiter waiter;
    /* It is listed until the subscription ends or is replaced. */
    struct attempts_entry stream;
    /* It ends because another connection has its stream. */
    bool replaced;
    /* How many messages the client accepts, and how many of them the claims in flight may take. */
    uint32_t credit;
    uint32_t claimed_credit;
    /* How many commands of this subscription await their outcome, and how many of them are claims. */
    uint32_t in_flight;
    uint32_t claims;
    /* The subscription waits in its queue's line for an offer of messages. */
    bool in_line;
    /* No claim is made until those in flight have ended, and their messages are released. */
    bool discarding;
    /* The discarding began with a claim for which the queue had nothing. */
    bool found_nothing;
    /* The next attempt may have been claimed on another connection. */
    bool resuming;
    /* The attempt that is being cancelled. */
    uint8_t cancelled[SUBSCRIPTION_ATTEMPT_BYTES];
    /* The error that ends the subscription when nothing is in flight any more, or HF_OK. */
    int failure;
    /* An UNSUBSCRIBE that waits for the same moment, or NULL. */
    struct request *end;
    /* These two are in use if the client has asked for `watch` or `report_cancels`. */
    struct lease_watch watch;
    struct cancel_listener cancels;
    /* The request. Its slices point into `bytes`, which begins with the next delivery's attempt. */
    struct op_subscribe wanted;
    uint8_t bytes[];
};

/* The receive that a subscription stands for. */
struct op_receive subscription_receive(const struct op_subscribe *op,
                                       struct slice *queue, uint32_t max);

/* Send a response with `more`. In the first response, `got` and `stamp` are NULL. */
void subscription_send(struct subscription *sub, const struct op_receive_reply *got,
                       const struct op_stamp *stamp);

/* Take the next step after any change: wait, claim or end. The subscription may be freed on return. */
void subscription_go_on(struct subscription *sub);

/* End the subscription with this error. It may be freed on return. */
void subscription_fail(struct subscription *sub, int status);

/* Leave the line, and release the messages of all claims in flight instead of delivering them. */
void subscription_discard_claims(struct subscription *sub);

/* Whether the subscription delivers nothing more, and only waits for its commands in flight. */
bool subscription_is_ending(const struct subscription *sub);

#endif
