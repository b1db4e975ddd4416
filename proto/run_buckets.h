/* run_buckets.h: the buckets of the histogram of run times, which the state machine fills and the
 * metrics show. There are few, because each is a series for every monitored queue. */
#ifndef HF_PROTO_RUN_BUCKETS_H
#define HF_PROTO_RUN_BUCKETS_H

#include <stdint.h>

#define RUN_BUCKETS 10U

/* The longest run of a bucket. The last one has no limit. */
static inline int64_t run_bucket_limit_ms(unsigned bucket)
{
    static const int64_t limits[RUN_BUCKETS] = {
        10, 50, 250, 1000, 5000, 15000, 60000, 300000, 1800000, INT64_MAX};

    return limits[bucket];
}

static inline unsigned run_bucket_of(int64_t ms)
{
    unsigned bucket = 0;

    while (ms > run_bucket_limit_ms(bucket)) {
        bucket++;
    }
    return bucket;
}

#endif
