/* level_check.h: which part of a request needs a higher cluster level.
 *
 * A node skips the fields that it does not know, so such a request must not be sent. The tables are
 * generated from proto/spec, and link_request checks every request with them. */
#ifndef HF_PROTO_LEVEL_CHECK_H
#define HF_PROTO_LEVEL_CHECK_H

#include "proto/slice.h"

#include <stdint.h>

/* An operation, a field or a queue attribute. A rule without a name ends its table. */
struct level_rule {
    uint16_t key; /* Its number; 0 for a queue attribute, whose name is its key. */
    const char *name;
    uint16_t level;
    uint16_t highest; /* The highest level of this rule and of those in its table. */
    uint16_t table;   /* The rules for what it contains; 0 if there are none. */
};

/* Table 0 has the operations. */
extern const struct level_rule *const level_tables[];
/* At this level, every request passes. */
extern const uint32_t level_needed;

/* The first part of an encoded request that needs more than `level`, or NULL. */
const struct level_rule *level_find_excess(struct slice request, uint32_t level);

#endif
