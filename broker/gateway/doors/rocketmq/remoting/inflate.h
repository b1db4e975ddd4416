/* inflate.h: decompress a message body. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_INFLATE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_INFLATE_H

#include "proto/arena.h"
#include "proto/slice.h"

/* With the numbers of a send's `sysFlag`. zlib includes gzip. */
enum inflate_method { INFLATE_LZ4 = 1, INFLATE_ZSTD = 2, INFLATE_ZLIB = 3 };

enum inflate_result { INFLATE_OK, INFLATE_MALFORMED, INFLATE_TOO_LARGE };

/* Replace *body by its content, in the arena. When memory is short, the result is
 * INFLATE_MALFORMED and the arena has failed. */
enum inflate_result inflate_body(enum inflate_method method, struct slice *body,
                                 size_t max_bytes, struct arena *arena);

#endif
