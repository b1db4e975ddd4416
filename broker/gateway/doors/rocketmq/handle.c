/* handle.c: see handle.h. */
#include "broker/gateway/doors/rocketmq/handle.h"

#include "broker/gateway/codec/encode.h"
#include "proto/limits.h"

char *rocketmq_handle_write(struct rocketmq_call *c, const struct handle *handle)
{
    char text[2 + HEX_BYTES(LIMIT_RECEIPT)];

    text[0] = handle->renewed ? 'p' : 's';
    text[1] = handle->held ? 'h' : 'q';
    (void)encoding_to_hex(handle->receipt, text + 2);
    return rocketmq_text(c, slice_text(text));
}

bool rocketmq_handle_read(struct rocketmq_call *c, const char *text, struct handle *out)
{
    if ((text[0] != 'p' && text[0] != 's') || (text[1] != 'h' && text[1] != 'q')) {
        return false;
    }
    out->renewed = text[0] == 'p';
    out->held = text[1] == 'h';
    return hex_read(slice_text(text + 2), c->call.arena, &out->receipt) &&
           out->receipt.len > 0 && out->receipt.len <= LIMIT_RECEIPT;
}
