/* frame.c: see frame.h. */
#include "broker/gateway/doors/rocketmq/remoting/frame.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/codec/json_write.h"
#include "proto/bytes.h"

enum { FORM_JSON = 0, FORM_BINARY = 1 };

/* That of RocketMQ 4.9.4. Clients send no SQL filter to a broker below 4.1. */
#define BROKER_RELEASE 401

static uint32_t header_bytes(const uint8_t *prefix)
{
    return bytes_get_u32(prefix + 4) & 0xffffff;
}

bool frame_measure(const uint8_t prefix[FRAME_PREFIX_BYTES], struct frame_sizes *out)
{
    uint32_t rest = bytes_get_u32(prefix);

    out->header = header_bytes(prefix);
    out->body = rest - 4 - out->header;
    return prefix[4] <= FORM_BINARY && out->header <= FRAME_HEADER_MAX &&
           rest >= 4 + out->header && rest <= INT32_MAX;
}

/* ---- reading ---- */

static bool add_field(struct frame *f, struct arena *arena, struct slice name,
                      struct slice value)
{
    uint8_t *room = arena_get(arena, (size_t)name.len + value.len + 2);

    if (room == NULL) {
        return false;
    }
    memcpy(room, name.data, name.len);
    memcpy(room + name.len + 1, value.data, value.len);
    f->fields[f->field_count++] = (struct frame_field){
        slice_of(room, name.len), slice_of(room + name.len + 1, value.len)};
    return true;
}

/* Some clients for other languages write numbers and booleans without quotes. */
static bool read_json_fields(json_t *fields, struct arena *arena, struct frame *out)
{
    const char *name;
    json_t *value;

    if (json_object_size(fields) > FRAME_FIELDS) {
        return false;
    }
    out->fields =
        arena_get(arena, (json_object_size(fields) + 1) * sizeof *out->fields);
    json_object_foreach(fields, name, value)
    {
        struct slice text =
            slice_of(json_string_value(value), json_string_length(value));

        if (json_is_integer(value)) {
            text = slice_text(arena_print(arena, "%lld", json_integer_value(value)));
        } else if (json_is_boolean(value)) {
            text = slice_text(json_is_true(value) ? "true" : "false");
        }
        if (out->fields == NULL ||
            (text.data != NULL && !add_field(out, arena, slice_text(name), text))) {
            return false;
        }
    }
    return true;
}

static bool read_json(struct slice header, struct arena *arena, struct frame *out)
{
    json_t *json = json_read(header, JSON_ALLOW_NUL, NULL);
    const json_t *code = json_object_get(json, "code");
    bool ok = json_is_integer(code) &&
              read_json_fields(json_object_get(json, "extFields"), arena, out);

    out->code = (int32_t)json_integer_value(code);
    out->opaque = (int32_t)json_integer_value(json_object_get(json, "opaque"));
    out->flags = (uint32_t)json_integer_value(json_object_get(json, "flag"));
    json_decref(json);
    return ok;
}

static uint16_t read_u16(struct bytes_reader *r)
{
    const uint8_t *at = bytes_take(r, 2);

    return at != NULL ? bytes_get_u16(at) : 0;
}

static struct slice read_slice(struct bytes_reader *r, uint32_t len)
{
    const uint8_t *at = bytes_take(r, len);

    return at != NULL ? slice_of(at, len) : slice_text("");
}

static bool read_binary(struct slice header, struct arena *arena, struct frame *out)
{
    struct bytes_reader r = {.data = header.data, .len = header.len};
    struct slice fields;

    out->code = read_u16(&r);
    (void)bytes_take(&r, 3); /* language and version */
    out->opaque = (int32_t)bytes_read_u32(&r);
    out->flags = bytes_read_u32(&r);
    (void)bytes_take(&r, bytes_read_u32(&r)); /* the remark */
    fields = read_slice(&r, bytes_read_u32(&r));
    out->fields = arena_get(arena, FRAME_FIELDS * sizeof *out->fields);
    if (r.failed || out->fields == NULL) {
        return false;
    }
    r = (struct bytes_reader){.data = fields.data, .len = fields.len};
    while (r.at < r.len) {
        struct slice name = read_slice(&r, read_u16(&r));
        struct slice value = read_slice(&r, bytes_read_u32(&r));

        if (r.failed || out->field_count == FRAME_FIELDS ||
            !add_field(out, arena, name, value)) {
            return false;
        }
    }
    return true;
}

bool frame_read_header(const uint8_t *data, struct arena *arena, struct frame *out)
{
    struct slice header = slice_of(data + FRAME_PREFIX_BYTES, header_bytes(data));

    *out = (struct frame){0};
    return data[4] == FORM_JSON ? read_json(header, arena, out)
                                : read_binary(header, arena, out);
}

const struct frame_field *frame_find(const struct frame *f, const char *name)
{
    const struct slice wanted = slice_text(name);

    for (uint32_t i = 0; i < f->field_count; i++) {
        if (slice_equal(f->fields[i].name, wanted)) {
            return &f->fields[i];
        }
    }
    return NULL;
}

const char *frame_text(const struct frame *f, const char *name)
{
    const struct frame_field *field = frame_find(f, name);

    return field != NULL ? (const char *)field->value.data : "";
}

int64_t frame_number(const struct frame *f, const char *name, int64_t absent)
{
    (void)signed_read(slice_text(frame_text(f, name)), &absent);
    return absent;
}

/* ---- writing ---- */

static bool set_text(json_t *object, const char *name, struct slice text)
{
    return json_object_set_new_nocheck(
               object, name, json_stringn_nocheck((const char *)text.data, text.len)) ==
           0;
}

void frame_write_header(struct op_buffer *out, const struct frame *f)
{
    const uint8_t prefix[FRAME_PREFIX_BYTES] = {0};
    const size_t start = out->len;
    json_t *json = json_pack("{s:i,s:i,s:s,s:i,s:i,s:{}}", "code", f->code, "flag",
                             (int)f->flags, "language", "OTHER", "opaque", f->opaque,
                             "version", BROKER_RELEASE, "extFields");
    json_t *fields = json_object_get(json, "extFields");
    bool whole = f->remark == NULL || set_text(json, "remark", slice_text(f->remark));

    for (uint32_t i = 0; i < f->field_count; i++) {
        whole = whole && set_text(fields, (const char *)f->fields[i].name.data,
                                  f->fields[i].value);
    }
    op_buffer_append(out, prefix, sizeof prefix);
    json_write(out, whole ? json : NULL);
    json_decref(json);
    if (!out->failed) {
        uint32_t header = (uint32_t)(out->len - start - sizeof prefix);

        bytes_put_u32(out->data + start, 4 + header + f->body.len);
        bytes_put_u32(out->data + start + 4, header);
    }
}
