/* filter.h: a consumer's filter expression, read as RocketMQ reads it.
 *
 * By tags: `*` alone, or nothing, takes every message. Otherwise the expression is tags with
 * `||` between them: blanks around a tag and empty parts do not count, and `*` is a tag like
 * any other. The gateway judges messages itself, so the cluster's limits do not apply.
 *
 * By SQL92: the language of raftlog/rules/where.h. The filter belongs to the consumer and also applies
 * to the group's backlog, so it is not stored in the subscription. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_FILTER_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_FILTER_H

#include "broker/gateway/doors/rocketmq/call.h"

enum { FILTER_BY_TAG = 1, FILTER_BY_SQL = 2 };

/* With neither `tags` nor `sql`, it takes every message. */
struct rocketmq_filter {
    struct slice tags; /* joined by `||` */
    struct slice sql;
    uint32_t digest;    /* the same for the same tags in any order */
    bool cluster_takes; /* the cluster can apply it to a receive too */
};

/* `in` may be NULL. The result lives until the response. False: the call was refused. */
bool rocketmq_filter_read(struct rocketmq_call *c, const Rmq__Filter *in,
                          struct rocketmq_filter *out);

/* Unmatched messages must stay in the queue, so the cluster has to apply the filter.
 * False: it cannot, and the call was refused. */
bool rocketmq_filter_fits_cluster(struct rocketmq_call *c,
                                  const struct rocketmq_filter *f);

enum filter_verdict { FILTER_TAKES, FILTER_SKIPS, FILTER_NO_MEMORY };

enum filter_verdict rocketmq_filter_judge(const struct rocketmq_call *c,
                                          const struct rocketmq_filter *f,
                                          const struct op_message *m);
enum filter_verdict rocketmq_filter_judge_tag(struct slice tags, struct slice tag);

#endif
