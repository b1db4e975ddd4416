/* filter.h: refuse a tag filter (proto/tag_filter.h) or a filter expression (raftlog/rules/where.h)
 * that is not well-formed. */
#ifndef HF_RAFTLOG_FILTER_H
#define HF_RAFTLOG_FILTER_H

#include "proto/limits.h"
#include "proto/op.h"
#include "proto/tag_filter.h"

/* HF_E_INVALID_ARGUMENT, with `error` filled: an empty tag, one of more than LIMIT_TAG
 * bytes, or more than LIMIT_FILTER bytes in all. */
int filter_check(struct arena *arena, struct slice filter, struct op_error *error);
/* The same with the limits of a receive: LIMIT_RECEIVE_FILTER and LIMIT_RECEIVE_TAGS. */
int filter_check_long(struct arena *arena, struct slice filter, struct op_error *error);
/* The length by which the cost of a filter is estimated. A long filter has no more tags than one of
 * LIMIT_FILTER bytes can have. */
static inline uint32_t filter_cost_bytes(struct slice filter)
{
    return filter.len < LIMIT_FILTER ? filter.len : LIMIT_FILTER;
}
/* The same for an expression, with the position of the mistake. An absent one is valid. */
int filter_check_where(struct arena *arena, struct slice where, struct op_error *error);
/* Reject a valid expression that compares an attribute with a bare word. In `region = eu`, eu names an
 * attribute, so that matches nothing. */
int filter_check_bare_words(struct arena *arena, struct slice where, struct op_error *error);

#endif
