/* progress.h: how many messages a lane may take.
 *
 * A push consumer would buffer thousands, which other consumers then lack. So a lane holds only a
 * small window of unfinished messages. But a commit names the lowest unfinished offset, and thus
 * hides all work behind one slow job. While a lane is full, the gateway therefore asks the client
 * what it still has, as `mqadmin consumerStatus` does. The same report has the offsets of a
 * broadcasting consumer, which sends no commits. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_PROGRESS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_PROGRESS_H

#include "broker/gateway/doors/rocketmq/remoting/lane.h"

/* The size of the next response to a client that asks for this many; 0: the lane is full. */
uint32_t progress_room(struct lane *lane, int64_t asked, int64_t now_ms);
/* Ask for a report on the lane's group, unless that was done lately. */
void progress_ask(struct lane *lane, int64_t now_ms);
void progress_read(struct remoting_connection *c, struct slice report);
/* The client does not answer, so only its own limits apply. */
bool progress_is_unknown(const struct remoting_connection *c, int64_t now_ms);

#endif
