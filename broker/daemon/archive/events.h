/* events.h: the commands that destroy messages in bulk. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_EVENTS_H
#define HF_BROKER_DAEMON_ARCHIVE_EVENTS_H

#include "broker/archive/plan.h"
#include "broker/daemon/archive/replay.h"

/* For a struct replay_filter. */
#define EVENT_OPS                                                                      \
    OP_QUEUE_DELETE, OP_QUEUE_PURGE, OP_TOPIC_DELETE, OP_FAILED_DELETE, OP_MODIFY,     \
        OP_TOPIC_MODIFY

/* The numbers are part of the hash by which a cluster remembers an undo. */
enum event_kind {
    EVENT_QUEUE = PLAN_KIND_QUEUE,
    EVENT_TOPIC = 2,
    EVENT_FAILED = 3,
    EVENT_CANCEL = 4, /* By key, as is the next. Programs do this all the time. */
    EVENT_TOPIC_CANCEL = 5,
    EVENT_NONE = 255
};

struct event {
    enum event_kind kind;
    struct slice name;   /* Of the queue or topic. */
    struct slice cursor; /* Present in a further step of an earlier command. */
};

/* Borrows from the request. */
struct event event_of(const struct op_request *r);

/* After a replay up to a time: warn on stderr if its last millisecond has destroyed messages. */
void events_warn_of_last(const struct replay *r, struct machine *m);

#endif
