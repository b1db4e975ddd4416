/* frame.h: the frames of the remoting protocol. Numbers are big-endian.
 *
 *     0  u32 length of the rest    4  u8 form of the header: 0 = JSON, 1 = binary
 *     5  u24 length of the header  8  the header, then the body
 *
 * A binary header is u16 code, u8 language, u16 version, u32 opaque, u32 flags, u32 length and
 * remark, and u32 length of the fields. A field is u16 length and name, u32 length and value.
 * Clients read both forms, so the gateway writes only JSON. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_FRAME_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_FRAME_H

#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/slice.h"

#define FRAME_PREFIX_BYTES 8u
#define FRAME_HEADER_MAX   (256u << 10)
#define FRAME_FIELDS       64u

enum { FRAME_RESPONSE = 1, FRAME_ONE_WAY = 2 };

/* A zero follows each name and value, but they may contain zeros too. */
struct frame_field {
    struct slice name, value;
};

struct frame {
    int32_t code;
    int32_t opaque; /* the number that the response repeats */
    uint32_t flags;
    const char *remark; /* only written; may be NULL */
    struct frame_field *fields;
    uint32_t field_count;
    struct slice body;
};

struct frame_sizes {
    uint32_t header, body;
};

/* False: no frame begins with these bytes, or its header is too large. */
bool frame_measure(const uint8_t prefix[FRAME_PREFIX_BYTES], struct frame_sizes *out);
/* `data` has the prefix and the header that frame_measure found. The fields are copied into the
 * arena. False: the header is malformed, or memory is short. */
bool frame_read_header(const uint8_t *data, struct arena *arena, struct frame *out);

/* NULL: the frame has no such field. */
const struct frame_field *frame_find(const struct frame *f, const char *name);
/* "" if it is absent. */
const char *frame_text(const struct frame *f, const char *name);
/* `absent` also stands for a value that is not a whole number. */
int64_t frame_number(const struct frame *f, const char *name, int64_t absent);

/* Append the prefix and the header. The caller sends the body after them. */
void frame_write_header(struct op_buffer *out, const struct frame *f);

#endif
