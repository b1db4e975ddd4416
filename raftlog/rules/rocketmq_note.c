/* rocketmq_note.c: see rocketmq_note.h. */
#include "raftlog/rules/rocketmq_note.h"

#include "proto/pack.h"
#include "proto/status.h"
#include "raftlog/rules/protobuf.h"

#include <ctype.h>

#define SHORTEST_ID 32U

/* Fields of the message Properties in the gateway's rocketmq.proto. */
enum { PROPERTIES_KEYS = 2, PROPERTIES_MESSAGE_ID = 3 };

struct slice rocketmq_note_find(struct slice attributes)
{
    struct pack_reader reader;
    struct pack_scalar value;
    struct slice name;
    uint32_t count = 0;

    pack_reader_init(&reader, attributes);
    if (attributes.len == 0 || pack_read_map(&reader, &count) != HF_OK) {
        return (struct slice){0};
    }
    while (count-- > 0 && pack_read_bytes(&reader, &name) == HF_OK &&
           pack_read_scalar(&reader, &value) == HF_OK) {
        if (value.type == PACK_BYTES && slice_equal(name, slice_text(NOTE_ROCKETMQ))) {
            return value.bytes;
        }
    }
    return (struct slice){0};
}

struct slice rocketmq_note_id(struct slice note)
{
    struct wire_field field;

    while (wire_field_next(&note, &field)) {
        if (field.number == PROPERTIES_MESSAGE_ID) {
            return field.bytes;
        }
    }
    return (struct slice){0};
}

bool rocketmq_note_next_key(struct slice *rest, struct slice *key)
{
    struct wire_field field;

    while (wire_field_next(rest, &field)) {
        if (field.number == PROPERTIES_KEYS && field.bytes.len > 0) {
            *key = field.bytes;
            return true;
        }
    }
    return false;
}

bool rocketmq_note_has_key(struct slice note, struct slice key)
{
    struct slice next;

    while (rocketmq_note_next_key(&note, &next)) {
        if (slice_equal(next, key)) {
            return true;
        }
    }
    return false;
}

bool rocketmq_note_is_id(struct slice text)
{
    for (uint32_t i = 0; i < text.len; i++) {
        if (!isxdigit(text.data[i])) {
            return false;
        }
    }
    return text.len >= SHORTEST_ID;
}
