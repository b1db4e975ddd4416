/* unserved.c: see unserved.h.
 *
 * A frame of the remoting protocol:
 *     0  u32 length of the rest    4  u8 form of the header: 0 = JSON, 1 = binary
 *     5  u24 length of the header  8  the header, then a body
 * The binary header begins with u16 code, u8 language, u16 version and u32 `opaque`, the
 * number that the response repeats. Clients read responses in either form. */
#include "broker/gateway/net/unserved.h"

#include "broker/base/log.h"
#include "broker/message/json_memory.h"
#include "proto/bytes.h"

#include <jansson.h>
#include <stdio.h>

#define HEADER_AT           8u
#define BINARY_OPAQUE_AT    5u
#define BINARY_HEADER_BYTES 21u /* at least */
#define REMOTING_CAUSE                                                                 \
    "this port does not serve RocketMQ's remoting protocol: connect to the gateway's " \
    "remoting-listen address, or use a gRPC client"

/* False: this does not begin with the whole header of a request. */
static bool read_opaque(struct slice first, int32_t *out)
{
    const uint8_t *header;
    uint32_t len;
    json_t *json;
    bool found;

    if (first.len <= HEADER_AT || first.data[0] != 0 || first.data[4] > 1) {
        return false;
    }
    header = first.data + HEADER_AT;
    len = bytes_get_u32(first.data + 4) & 0xffffff;
    if (len > first.len - HEADER_AT || len + 4 > bytes_get_u32(first.data)) {
        return false;
    }
    if (first.data[4] == 1) {
        found = len >= BINARY_HEADER_BYTES;
        *out = found ? (int32_t)bytes_get_u32(header + BINARY_OPAQUE_AT) : 0;
        return found;
    }
    json = json_memory_load((const char *)header, len, 0, NULL);
    found = json_is_integer(json_object_get(json, "code"));
    *out = (int32_t)json_integer_value(json_object_get(json, "opaque"));
    json_decref(json);
    return found;
}

/* Code 3 is REQUEST_CODE_NOT_SUPPORTED, and flag 1 marks a response. */
static void reject_remoting(int32_t opaque, struct op_buffer *out)
{
    uint8_t frame[HEADER_AT + 256];
    uint32_t len = (uint32_t)snprintf(
        (char *)frame + HEADER_AT, sizeof frame - HEADER_AT,
        "{\"code\":3,\"flag\":1,\"language\":\"OTHER\",\"opaque\":%d,\"version\":0,"
        "\"remark\":\"" REMOTING_CAUSE "\"}",
        (int)opaque);

    bytes_put_u32(frame, len + 4);
    bytes_put_u32(frame + 4, len);
    op_buffer_append(out, frame, HEADER_AT + len);
}

bool net_unserved(struct slice first, const char *port, const char *host,
                  struct op_buffer *out)
{
    const char *cause;
    int32_t opaque;

    if (first.len >= 8 && memcmp(first.data, "AMQP", 4) == 0 && first.data[4] <= 3) {
        cause = "Holdfast does not serve AMQP";
    } else if (read_opaque(first, &opaque)) {
        cause = REMOTING_CAUSE;
        reject_remoting(opaque, out);
    } else {
        return false;
    }
    log_line(LOG_WARN, "gateway", "rejected a client: %s port=%s from=%s", cause, port,
             host);
    return true;
}
