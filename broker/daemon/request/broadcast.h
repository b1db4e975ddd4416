/* broadcast.h: what `receive` on a topic allows beyond the table of permissions.
 *
 * A broadcasting RocketMQ consumer has a queue of its own, TOPIC:.b-HASH, which the gateway
 * creates and subscribes with the consumer's login. If that needed `manage`, every reader could
 * delete the topic and its groups. So a user with `receive` on the topic may do these things:
 *
 *   - Create such a queue, with exactly the attributes of GROUP_BROADCAST. With others, it could
 *     reject the topic's publishes, or stay forever.
 *   - Subscribe it to the topic, without a change to any other subscription.
 *   - Receive from it.
 *
 * The leader writes the creator's name into a label of the queue, and the last two are allowed
 * only to that user. So one reader cannot take the messages of another. A request that these
 * rules do not allow needs the usual permissions (access.h). */
#ifndef HF_BROKER_DAEMON_REQUEST_BROADCAST_H
#define HF_BROKER_DAEMON_REQUEST_BROADCAST_H

#include "broker/daemon/request/auth.h"

/* It is also true for such a queue that does not exist, so that the reader learns of that. */
bool broadcast_may_receive(struct auth *a, struct machine *m, struct slice queue);

/* Whether it is one of the first two requests above. */
bool broadcast_allows(struct auth *a, struct machine *m, const struct op_request *r,
                      struct arena *arena);

/* Whether the creation of this queue must record its user. */
bool broadcast_needs_reader(const struct auth *a, struct slice queue);
/* Adds that label to the request, in the arena. A reader who does not manage the topic also gets
 * ROOM_GUEST_LABEL, so that it cannot use up the budget of the topic's team. Fails as labels_change does. */
int broadcast_add_reader(struct auth *a, struct machine *m, struct op_queue_create *op,
                         struct arena *arena, struct op_error *error);

#endif
