/* statistics.h: what the commands `stats` and `stats-tube` count of one gateway. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_STATISTICS_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_STATISTICS_H

#include <stdint.h>

/* X(name, words as beanstalkd shows them), in its order. */
#define BEANSTALK_COUNTED(X)                                                           \
    X(put, "put")                                                                      \
    X(peek, "peek")                                                                    \
    X(peek_ready, "peek-ready")                                                        \
    X(peek_delayed, "peek-delayed")                                                    \
    X(peek_buried, "peek-buried")                                                      \
    X(reserve, "reserve")                                                              \
    X(reserve_with_timeout, "reserve-with-timeout")                                    \
    X(delete, "delete")                                                                \
    X(release, "release")                                                              \
    X(use, "use")                                                                      \
    X(watch, "watch")                                                                  \
    X(ignore, "ignore")                                                                \
    X(bury, "bury")                                                                    \
    X(kick, "kick")                                                                    \
    X(touch, "touch")                                                                  \
    X(stats, "stats")                                                                  \
    X(stats_job, "stats-job")                                                          \
    X(stats_tube, "stats-tube")                                                        \
    X(list_tubes, "list-tubes")                                                        \
    X(list_tube_used, "list-tube-used")                                                \
    X(list_tubes_watched, "list-tubes-watched")                                        \
    X(pause_tube, "pause-tube")

enum beanstalk_counted {
#define X(name, words) COUNTED_##name,
    BEANSTALK_COUNTED(X)
#undef X
        COUNTED
};

struct statistics {
    uint64_t commands[COUNTED];
    uint64_t jobs;        /* that were put here */
    uint64_t connections; /* that ever were */
    int64_t since_ms;
};

#endif
