/* request_names.h: the queues and the topic that any request names in its own fields.
 *
 * They are found through the table of the request's fields, so a new operation needs no line here.
 * Names inside lists, such as the items of a TX, are not included. */
#ifndef HF_RAFTLOG_REQUEST_NAMES_H
#define HF_RAFTLOG_REQUEST_NAMES_H

#include "proto/op.h"

/* Each name is borrowed from the request, and is absent if the request does not have it. */
struct request_names {
    struct slice queue;
    struct slice other_queue; /* The `target` of a redrive, or `copy_from`. */
    struct slice topic;
};

struct request_names request_names(const struct op_request *request);

#endif
