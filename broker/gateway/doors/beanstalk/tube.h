/* tube.h: tubes and their queues.
 *
 * A tube is the queue of the same name. What queues cannot have in their names is written as
 * a colon and two hexadecimal digits, which tubes cannot have in theirs: a+b is a:2Bb. A name
 * that could not begin a queue's has _: before it. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_TUBE_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_TUBE_H

#include "broker/gateway/doors/beanstalk/connection.h"

/* Letters, digits and -+/;.$_() and no - at the beginning. */
bool beanstalk_tube_is_name(struct slice name);
/* The queue's name, in the arena of the command. It may be longer than queues can have.
 * When memory is short: ends the command and returns false. */
bool beanstalk_tube_queue(struct connection *c, const char *tube, struct slice *queue);
/* False: no tube has this queue, as with `orders:mail`; `out` is then the queue's name. */
bool beanstalk_tube_of_queue(struct slice queue, char out[LIMIT_QUEUE_NAME + 1]);

/* Is it used or watched by somebody? */
bool beanstalk_tube_is_wanted(const struct connection *c, const char *tube);
bool beanstalk_tube_has_jobs(const struct op_queue_info *queue);

/* Send a request about one queue. `on_reply` gets NULL if the queue is missing, or cannot
 * exist because its name is too long. Other errors end the command. */
void beanstalk_tube_ask(struct connection *c, const struct op_request *request,
                        struct slice queue, call_reply_fn on_reply);

/* Create the queue of a tube, which a request has found missing; see call_ensure_queue. */
void beanstalk_tube_make(struct connection *c, struct slice queue, call_done_fn done,
                         void *ctx);
/* Like call_try with `c` as the context. If the queue is missing, create it and send the
 * request again. */
void beanstalk_tube_try(struct connection *c, const struct op_request *request,
                        struct slice queue, call_done_fn done);

#endif
