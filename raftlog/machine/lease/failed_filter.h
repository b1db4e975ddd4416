/* failed_filter.h: which failed messages a request selects. failed.c applies the filter. */
#ifndef HF_RAFTLOG_FAILED_FILTER_H
#define HF_RAFTLOG_FAILED_FILTER_H

#include "proto/slice.h"

#include <stdbool.h>
#include <sys/param.h>

/* An absent field lets every message pass. */
struct failed_filter {
    struct slice error_id;
    struct slice error;
    bool partial; /* An error that contains `error` passes too. */
    struct slice tag;
    struct slice key;
    struct slice group;
    int64_t
        since_ms; /* Only those that are known to have failed since then; 0 = all. */
    struct slice task; /* Only a list can have this, and failed_list.c applies it. */
};

#define FAILED_FILTER_FIELDS(op)                                                       \
    .error_id = (op)->error_id, .error = (op)->last_error, .partial = (op)->partial,   \
    .tag = (op)->tag, .key = (op)->key, .group = (op)->group,                          \
    .since_ms = (op)->since.set ? MAX((op)->since.value, 1) : 0
#define FAILED_FILTER_OF(op) ((struct failed_filter){FAILED_FILTER_FIELDS(op)})
#define FAILED_LIST_FILTER_OF(op)                                                      \
    ((struct failed_filter){FAILED_FILTER_FIELDS(op), .task = (op)->task})

/* Whether the filter needs the record of each message, and not only its slot. */
static inline bool failed_filter_reads_records(struct failed_filter filter)
{
    return filter.tag.len + filter.key.len + filter.group.len + filter.task.len > 0;
}

#endif
