/* inflate.c: see inflate.h. Each method writes into one buffer that is a byte larger than the
 * limit, so no input can make it use more memory or time than the largest message. */
#include "broker/gateway/doors/rocketmq/remoting/inflate.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <stdlib.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#define ZLIB_OR_GZIP (MAX_WBITS + 32)

/* Each returns whether it reached the end of the input. *len is `size` if it ran out of room. */

static bool from_zlib(struct slice in, uint8_t *room, size_t size, size_t *len)
{
    z_stream z = {.next_in = in.data,
                  .avail_in = in.len,
                  .next_out = room,
                  .avail_out = (uInt)size};
    int rc;

    if (inflateInit2(&z, ZLIB_OR_GZIP) != Z_OK) {
        return false;
    }
    rc = inflate(&z, Z_FINISH);
    *len = z.total_out;
    (void)inflateEnd(&z);
    return rc == Z_STREAM_END && z.avail_in == 0;
}

static bool from_lz4(struct slice in, uint8_t *room, size_t size, size_t *len)
{
    LZ4F_dctx *context;
    size_t taken = in.len;
    size_t wanted;

    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION))) {
        return false;
    }
    *len = size;
    wanted = LZ4F_decompress(context, room, len, in.data, &taken, NULL);
    *len = LZ4F_isError(wanted) ? 0 : *len;
    (void)LZ4F_freeDecompressionContext(context);
    return wanted == 0 && taken == in.len;
}

static bool from_zstd(struct slice in, uint8_t *room, size_t size, size_t *len)
{
    size_t rc = ZSTD_decompress(room, size, in.data, in.len);

    if (ZSTD_isError(rc)) {
        *len = ZSTD_getErrorCode(rc) == ZSTD_error_dstSize_tooSmall ? size : 0;
        return false;
    }
    *len = rc;
    return true;
}

enum inflate_result inflate_body(enum inflate_method method, struct slice *body,
                                 size_t max_bytes, struct arena *arena)
{
    const size_t size = max_bytes + 1;
    uint8_t *room = malloc(size);
    const uint8_t *copy = NULL;
    size_t len = 0;
    bool whole;

    if (room == NULL) {
        arena->failed = true;
        return INFLATE_MALFORMED;
    }
    whole = method == INFLATE_ZLIB   ? from_zlib(*body, room, size, &len)
            : method == INFLATE_LZ4  ? from_lz4(*body, room, size, &len)
            : method == INFLATE_ZSTD ? from_zstd(*body, room, size, &len)
                                     : false;
    if (whole && len < size && (copy = arena_copy(arena, room, len)) != NULL) {
        *body = slice_of(copy, len);
    }
    free(room);
    return copy != NULL  ? INFLATE_OK
           : len == size ? INFLATE_TOO_LARGE
                         : INFLATE_MALFORMED;
}
