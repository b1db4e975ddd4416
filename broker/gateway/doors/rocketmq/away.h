/* away.h: absent groups give their place among a topic's subscribers to a live one.
 *
 * A topic can have LIMIT_SUBSCRIPTIONS subscribers, and some services name a new group at each
 * start. When the topic is full, the group that has been absent longest is set aside. It keeps its
 * queue, but the queue `T:.away` subscribes in place of all such groups. A group that returns
 * subscribes with copies of the messages there (group.c). One that does not is deleted after its
 * retention. Only groups that a gateway has subscribed are set aside.
 *
 * If no group is absent, the new one is set aside itself, and rejected until one is.
 *
 * WEAK: `T:.away` is bounded and shared, so a group that returns can miss the older messages, or
 * get some twice. Absence is inferred, so a live group on another gateway can be set aside while
 * its queue is empty. It returns when that gateway next looks at it, after about a minute. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_AWAY_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_AWAY_H

#include "broker/gateway/doors/rocketmq/names.h"

/* From this number of subscribers on, a new one calls rocketmq_away_make_room first. */
#define AWAY_CROWDED 192u

/* Warn the operator, and make room for the queue of `names` if the topic is full. `done` also runs
 * if the caller lacks the permissions for that. Otherwise the call is refused. `names` is borrowed
 * until then. `is_away` tells whether this group has been set aside. */
void rocketmq_away_make_room(struct rocketmq_call *c, const struct names *names,
                             bool is_away, void (*done)(struct rocketmq_call *c));

/* Mark a group's queue as set aside, so that it is deleted unless it is used, or undo that. */
void rocketmq_away_mark(struct rocketmq_call *c, struct slice queue, bool away,
                        call_done_fn done, void *ctx);

#endif
