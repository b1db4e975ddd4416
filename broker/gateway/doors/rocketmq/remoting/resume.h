/* resume.h: lanes outlive their connection, so that a reconnect repeats nothing.
 *
 * A client goes on with its buffered messages when its connection breaks. So the gateway keeps
 * the broken connection for a while, and moves its lanes and subscriptions to the connection that
 * names one of its offsets or its client id, with the same login. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_RESUME_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_RESUME_H

#include "broker/gateway/doors/rocketmq/remoting/lane.h"

/* The lane that the request names, after resuming the one that owns `offset`. NULL: none. */
struct lane *resume_by_offset(struct remoting_request *r, int64_t offset);
/* Only for a connection that has had no heartbeat. */
void resume_by_client_id(struct remoting_request *r, const char *id);
/* Is a consumer of this group expected to come back? */
bool resume_is_awaited(const struct remoting *server, const char *group);
/* Give up what a broken connection has kept for too long; with `now_ms` INT64_MAX, everything. */
void resume_expire(struct remoting_connection *c, int64_t now_ms);

#endif
