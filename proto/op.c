/* op.c: messages to bytes and back, by the tables of records.gen.c.
 *
 * Encoding looks twice at each field of a record: once to count those that are there,
 * because a msgpack map begins with its length, and once to write them. Decoding walks
 * the map once, in whatever order the fields come, and checks each value against the
 * bounds of its row; what no row can say (fields that exclude or need each other, sums)
 * is checked once per operation at the end.
 *
 * A refusal of content (InvalidArgument, TooLarge) leaves the stream usable: the frame
 * is cut already and the request id is known. Only bytes that are no message at all are
 * a ProtocolError. */
#include "proto/op.h"
#include "proto/check.h"
#include "proto/error_text.h"
#include "proto/field.h"
#include "proto/limits.h"
#include "proto/pack.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static const struct {
    const char *name;
    enum { OTHER, LOGGED, READ } kind;
} ops[OP_NUMBERS] = {
#define X(name, number, kind) [number] = {#name, kind},
    OP_MAP(X)
#undef X
};

const char *op_name(unsigned op)
{
    return op < OP_NUMBERS ? ops[op].name : NULL;
}

bool op_is_logged(enum op_code op)
{
    return op < OP_NUMBERS && ops[op].kind == LOGGED;
}

bool op_is_dry_run(const struct op_request *request)
{
    return (request->op == OP_FAILED_RETRY && request->failed_retry.dry_run) ||
           (request->op == OP_FAILED_DELETE && request->failed_delete.dry_run) ||
           (request->op == OP_RETRYING_CHANGE && request->retrying_change.dry_run);
}

bool op_is_read(enum op_code op)
{
    return op < OP_NUMBERS && ops[op].kind == READ;
}

bool op_queue_name_valid(struct slice name)
{
    enum { LATER = 1, FIRST = 2, ANYWHERE = FIRST | LATER };
    static const uint8_t places[256] = {
        ['a' ... 'z'] = ANYWHERE, ['A' ... 'Z'] = ANYWHERE, ['0' ... '9'] = ANYWHERE,
        ['_'] = ANYWHERE, ['.'] = LATER, ['-'] = LATER, [':'] = LATER, ['/'] = LATER};
    unsigned allowed = LATER;

    if (name.data == NULL || name.len == 0 || name.len > LIMIT_QUEUE_NAME) {
        return false;
    }
    for (uint32_t i = 1; i < name.len; i++) {
        allowed &= places[name.data[i]];
    }
    return allowed != 0 && (places[name.data[0]] & FIRST) != 0;
}

bool op_scope_valid(struct slice scope)
{
    if (scope.data == NULL || scope.len == 0 || scope.len > LIMIT_SCOPE) {
        return false;
    }
    if (scope.data[scope.len - 1] == '*') {
        scope.len--;
        return scope.len == 0 || op_queue_name_valid(scope);
    }
    return op_queue_name_valid(scope);
}

/* ---- encoding ---- */

static void encode_text(struct op_buffer *out, const struct field *f, struct slice text)
{
    uint8_t room[LIMIT_ERROR];

    if ((f->flags & FIELD_CUT_MIDDLE) != 0) {
        text = error_text_shorten(text, sizeof room, room);
    } else if ((f->flags & FIELD_CUT) != 0) {
        text = error_text_head(text, (uint32_t)f->high);
    }
    pack_text(out, text);
}

static int64_t shift_time(int64_t time_ms, int64_t by_ms)
{
    if (by_ms == 0 || time_ms <= 0) {
        return time_ms;
    }
    if (by_ms > 0 && time_ms > LIMIT_TIME_MAX_MS - by_ms) {
        return LIMIT_TIME_MAX_MS;
    }
    return time_ms + by_ms > 0 ? time_ms + by_ms : 1;
}

static void encode_int(struct op_buffer *out, const struct field *f, int64_t value,
                       int64_t shift_ms)
{
    pack_int(out, shift_ms != 0 && (f->flags & FIELD_TIME) != 0 ? shift_time(value, shift_ms)
                                                                : value);
}

static void encode_record(struct op_buffer *out, const struct record *record,
                          const uint8_t *base, int64_t shift_ms);

static void encode_id(struct op_buffer *out, struct message_id id)
{
    uint8_t bytes[MESSAGE_ID_BYTES];

    message_id_pack(id, bytes);
    pack_bytes(out, slice_of(bytes, sizeof bytes));
}

static void encode_texts(struct op_buffer *out, const struct slice *texts,
                         uint32_t count)
{
    pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_text(out, texts[i]);
    }
}

static void encode_records(struct op_buffer *out, const struct record *record,
                           const uint8_t *items, uint32_t count, int64_t shift_ms)
{
    pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        encode_record(out, record, items + (size_t)i * record->bytes, shift_ms);
    }
}

static void encode_field(struct op_buffer *out, const struct field *f,
                         const uint8_t *base, int64_t shift_ms)
{
    const void *at = base + f->offset;
    const void *more = base + f->offset_more;
    struct slice text;

    pack_uint(out, f->number);
    switch ((enum field_kind)f->kind) {
    case KIND_U32:
        pack_uint(out, *(const uint32_t *)at);
        break;
    case KIND_U64:
        pack_uint(out, *(const uint64_t *)at);
        break;
    case KIND_I64:
    case KIND_BOUND:
        encode_int(out, f, *(const int64_t *)at, shift_ms);
        break;
    case KIND_BOOL:
        pack_bool(out, *(const bool *)at);
        break;
    case KIND_STATUS:
        pack_uint(out, (uint64_t) - (int64_t) * (const int *)at);
        break;
    case KIND_OPTIONAL_MS:
        encode_int(out, f, ((const struct optional_ms *)at)->value, shift_ms);
        break;
    case KIND_TEXT:
        encode_text(out, f, *(const struct slice *)at);
        break;
    case KIND_BYTES:
        pack_bytes(out, *(const struct slice *)at);
        break;
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        encode_id(out, *(const struct message_id *)at);
        break;
    case KIND_MAP:
    case KIND_TEXTS_RAW:
        text = *(const struct slice *)at;
        op_buffer_append(out, text.data, text.len);
        break;
    case KIND_TEXTS:
        encode_texts(out, *(const struct slice *const *)at, *(const uint32_t *)more);
        break;
    case KIND_RECORDS:
        encode_records(out, f->record, *(const uint8_t *const *)at,
                       *(const uint32_t *)more, shift_ms);
        break;
    case KIND_RECORD:
        encode_record(out, f->record, *(const uint8_t *const *)at, shift_ms);
        break;
    }
}

/* `origin` comes first, so that a node has it even if it rejects a later field. */
static void encode_map(struct op_buffer *out, const struct record *record,
                       const uint8_t *base, struct slice origin, int64_t shift_ms)
{
    uint64_t there = record->count > 0 ? record->present(base) : 0;

    pack_map(out, (uint32_t)__builtin_popcountll(there) + (origin.len > 0));
    if (origin.len > 0) {
        pack_uint(out, FIELD_ORIGIN);
        pack_text(out, origin);
    }
    while (there != 0) {
        uint32_t i = (uint32_t)__builtin_ctzll(there);

        encode_field(out, &record->fields[i], base, shift_ms);
        there &= there - 1;
    }
}

static void encode_record(struct op_buffer *out, const struct record *record,
                          const uint8_t *base, int64_t shift_ms)
{
    encode_map(out, record, base, (struct slice){0}, shift_ms);
}

/* Take back what was appended unless it is whole and fits into a frame. */
static int encode_end(struct op_buffer *out, size_t start)
{
    if (out->failed) {
        out->len = start;
        return HF_E_MEMORY_LOW;
    }
    if (out->len - start > LIMIT_FRAME_BYTES) {
        out->len = start;
        return HF_E_TOO_LARGE;
    }
    return HF_OK;
}

/* All members of the union begin at the same place. */
static const uint8_t *request_union(const struct op_request *request)
{
    return (const uint8_t *)&request->hello;
}

int op_encode_request(const struct op_request *request, struct op_buffer *out)
{
    const struct record *record = record_of_request(request->op);
    size_t start = out->len;

    CHECK(record != NULL);
    pack_array(out, 3);
    pack_uint(out, request->id);
    pack_uint(out, request->op);
    encode_map(out, record, request_union(request), request->origin, 0);
    return encode_end(out, start);
}

int op_encode_fields(const struct op_request *request, struct op_buffer *out)
{
    return op_encode_fields_shifted(request, 0, out);
}

int op_encode_fields_shifted(const struct op_request *request, int64_t by_ms,
                             struct op_buffer *out)
{
    const struct record *record = record_of_request(request->op);
    size_t start = out->len;

    CHECK(record != NULL);
    encode_record(out, record, request_union(request), by_ms);
    return encode_end(out, start);
}

/* A buffer that grew body by body would copy the earlier ones again. */
static void reserve_messages(const struct op_message *messages, uint32_t count,
                             struct op_buffer *out)
{
    const size_t usual_fields_bytes = 128;
    size_t bytes = 0;

    for (uint32_t i = 0; i < count; i++) {
        bytes += usual_fields_bytes + messages[i].body.len + messages[i].attributes.len;
    }
    if (bytes <= LIMIT_FRAME_BYTES) {
        (void)op_buffer_reserve(out, bytes); /* the buffer remembers a failure */
    }
}

int op_encode_reply(const struct op_reply *reply, struct op_buffer *out)
{
    return op_encode_reply_shifted(reply, 0, out);
}

int op_encode_reply_shifted(const struct op_reply *reply, int64_t by_ms, struct op_buffer *out)
{
    size_t start = out->len;

    CHECK(reply->error.status <= 0);
    pack_array(out, 4);
    pack_uint(out, reply->id);
    pack_uint(out, (uint64_t) - (int64_t)reply->error.status);
    pack_array(out, 3);
    pack_uint(out, reply->stamp.term);
    pack_uint(out, reply->stamp.index);
    pack_int(out, shift_time(reply->stamp.cluster_ms, by_ms));
    if (reply->error.status != HF_OK) {
        encode_record(out, record_of_error(), (const uint8_t *)&reply->error, by_ms);
    } else {
        const struct record *record = record_of_reply(reply->op);

        CHECK(record != NULL);
        if (reply->op == OP_RECEIVE) {
            reserve_messages(reply->receive.messages, reply->receive.count, out);
        } else if (reply->op == OP_SUBSCRIBE) {
            reserve_messages(reply->subscribe.messages, reply->subscribe.count, out);
        }
        encode_record(out, record, (const uint8_t *)&reply->hello, by_ms);
    }
    return encode_end(out, start);
}

/* ---- decoding ---- */

struct decode {
    struct pack_reader reader;
    struct arena *arena;
    struct op_error *error; /* NULL: nobody wants the sentence */
    bool from_log;
    uint32_t level; /* fields of a higher one are skipped */
    uint32_t needs; /* the highest level of a field that was there */
    bool has_times;
    bool skipped;   /* something was there that is not in the struct, or said otherwise */
    struct slice origin; /* see op_request */
    const char *list;   /* name of the list we are in, or NULL; */
    uint32_t index;     /* and which of its elements */
    const char *inside; /* name of the single record we are in, or NULL */
    bool allows_parts; /* The messages of this request can join a bundle. */
};

static struct slice arena_text(struct arena *arena, const char *text)
{
    size_t len = strlen(text);
    const void *copy = arena_copy(arena, text, len);

    /* Without memory for the details the general sentence of the status has to do. */
    return copy == NULL ? (struct slice){0} : slice_of(copy, len);
}

/* "name", or where the record at hand is: "items[3].send.name". */
static void element_of(const struct decode *d, const char *name, char *out, size_t size)
{
    int len = 0;

    if (d->list != NULL) {
        len = snprintf(out, size, "%s[%u]", d->list, d->index);
    }
    if (d->inside != NULL) {
        len += snprintf(out + len, size - (size_t)len, "%s%s", len > 0 ? "." : "",
                        d->inside);
    }
    if (len == 0 || name[0] != '\0') {
        snprintf(out + len, size - (size_t)len, "%s%s", len > 0 ? "." : "", name);
    }
}

/* Fill the error: the element is `name` in the record at hand, the sentence begins with
 * it. */
__attribute__((format(printf, 4, 5))) static int
refuse(struct decode *d, int status, const char *name, const char *format, ...)
{
    char element[96];
    char why[256];
    char sentence[360];
    va_list args;

    if (d->error == NULL) {
        return status;
    }
    element_of(d, name, element, sizeof element);
    va_start(args, format);
    vsnprintf(why, sizeof why, format, args);
    va_end(args);
    snprintf(sentence, sizeof sentence, "%s %s", element, why);
    d->error->status = status;
    d->error->element = arena_text(d->arena, element);
    d->error->message = arena_text(d->arena, sentence);
    return status;
}

static void refuse_bounds(struct decode *d, int64_t low, int64_t high)
{
    if (d->error != NULL) {
        d->error->has_bounds = true;
        d->error->low = low;
        d->error->high = high;
    }
}

/* The bytes are no message: there is no element to name. */
static int refuse_bytes(struct decode *d, const char *why)
{
    if (d->error != NULL) {
        d->error->status = HF_E_PROTOCOL;
        d->error->message = slice_text(why);
    }
    return HF_E_PROTOCOL;
}

static int refuse_memory(struct decode *d)
{
    if (d->error != NULL) {
        d->error->status = HF_E_MEMORY_LOW;
        d->error->message =
            slice_text("the request exceeds the memory limit for one request");
    }
    return HF_E_MEMORY_LOW;
}

/* A reader of pack.h has refused: sound msgpack of another type, or no msgpack at all.
 */
static int refuse_type(struct decode *d, int rc, const char *name, const char *expected)
{
    enum pack_type type;

    if (rc != HF_E_INVALID_ARGUMENT || pack_peek(&d->reader, &type) != HF_OK) {
        return refuse_bytes(
            d, "the message is not valid msgpack, is truncated, or is nested too "
               "deeply: check the encoder");
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, name,
                  "is %s but must be %s: see the field table", pack_type_name(type),
                  expected);
}

static int refuse_length(struct decode *d, const struct field *f, uint64_t len)
{
    int status =
        (f->flags & FIELD_TOO_LARGE) != 0 ? HF_E_TOO_LARGE : HF_E_INVALID_ARGUMENT;

    refuse_bounds(d, f->low, f->high);
    if (f->low == f->high) {
        return refuse(d, status, field_name(f->number),
                      "has %" PRIu64 " bytes but must have exactly %" PRId64 ": use a "
                      "value of that length",
                      len, f->high);
    }
    if (len < (uint64_t)f->low) {
        return refuse(d, status, field_name(f->number),
                      "is empty but must have 1 to %" PRId64 " bytes: omit the field "
                      "or set a value",
                      f->high);
    }
    return refuse(d, status, field_name(f->number),
                  "has %" PRIu64 " bytes but may have at most %" PRId64 ": shorten it",
                  len, f->high);
}

static int refuse_count(struct decode *d, const struct field *f, uint32_t count)
{
    refuse_bounds(d, f->low, f->high);
    if (count < f->low) {
        return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                      "has no elements but must have 1 to %" PRId64 ": add at least one",
                      f->high);
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                  "has %u elements but may have at most %" PRId64 ": split the request",
                  count, f->high);
}

static int refuse_number(struct decode *d, const struct field *f, struct pack_number n)
{
    refuse_bounds(d, f->low, f->high);
    if (n.negative) {
        return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                      "is %" PRId64 " but must be %" PRId64 " to %" PRId64 ": use a value "
                      "in this range",
                      (int64_t)n.value, f->low, f->high);
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                  "is %" PRIu64 " but must be %" PRId64 " to %" PRId64 ": use a value in "
                  "this range",
                  n.value, f->low, f->high);
}

/* ---- what libraries of other languages make of numbers ----
 *
 * JavaScript knows only text as the key of an object, and floating point for numbers above 32
 * bits. Both mean here what they look like. They are not logged so: older nodes would not know
 * them, which `skipped` sees to. */

#define WHOLE_MAX 9007199254740992.0 /* up to there each whole number has its own double */

static int read_whole(struct decode *d, struct pack_number *n)
{
    struct pack_reader ahead;
    struct pack_scalar s;
    int rc = pack_read_number(&d->reader, n);

    if (rc != HF_E_INVALID_ARGUMENT || d->from_log) {
        return rc;
    }
    ahead = d->reader;
    if (pack_read_scalar(&ahead, &s) != HF_OK || s.type != PACK_DOUBLE ||
        !(s.real >= -WHOLE_MAX && s.real <= WHOLE_MAX) ||
        (double)(int64_t)s.real != s.real) {
        return rc;
    }
    d->reader = ahead;
    d->skipped = true;
    *n = (struct pack_number){.negative = s.real < 0, .value = (uint64_t)(int64_t)s.real};
    return HF_OK;
}

static int read_field_number(struct decode *d, uint64_t *number)
{
    struct pack_reader ahead;
    struct pack_scalar s;
    int rc = pack_read_u64(&d->reader, number);

    if (rc != HF_E_INVALID_ARGUMENT || d->from_log) {
        return rc;
    }
    ahead = d->reader;
    if (pack_read_scalar(&ahead, &s) != HF_OK || s.type != PACK_TEXT || s.bytes.len == 0 ||
        s.bytes.len > 9) {
        return rc;
    }
    *number = 0;
    for (uint32_t i = 0; i < s.bytes.len; i++) {
        if (s.bytes.data[i] < '0' || s.bytes.data[i] > '9') {
            return rc;
        }
        *number = *number * 10 + (uint64_t)(s.bytes.data[i] - '0');
    }
    d->reader = ahead;
    d->skipped = true;
    return HF_OK;
}

/* A whole number within the row's bounds. Numbers above INT64_MAX are out of every
 * bound but FIELD_ANY's. */
static int decode_number(struct decode *d, const struct field *f, int64_t *value)
{
    struct pack_number n;
    int rc;

    rc = read_whole(d, &n);
    if (rc != HF_OK) {
        return refuse_type(d, rc, field_name(f->number), "an integer");
    }
    if ((f->flags & FIELD_ANY) != 0) {
        if (n.negative) {
            refuse_bounds(d, 0, INT64_MAX);
            return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                          "is negative: use 0 or more");
        }
        *value = (int64_t)n.value;
        return HF_OK;
    }
    if (!n.negative && n.value > INT64_MAX) {
        return refuse_number(d, f, n);
    }
    *value = (int64_t)n.value;
    if ((*value < f->low || *value > f->high) && (f->flags & FIELD_BY_KIND) == 0) {
        return refuse_number(d, f, n);
    }
    return HF_OK;
}

static int check_queue_name(struct decode *d, const struct field *f, struct slice name)
{
    if (op_queue_name_valid(name)) {
        return HF_OK;
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                  "is not a name: use 1 to %u letters, digits and . _ - : /, "
                  "starting with a letter, a digit or _",
                  LIMIT_QUEUE_NAME);
}

static int decode_bytes(struct decode *d, const struct field *f, struct slice *out)
{
    struct slice bytes;
    int rc;

    rc = pack_read_bytes(&d->reader, &bytes);
    if (rc != HF_OK) {
        return refuse_type(d, rc, field_name(f->number), "a string or bytes");
    }
    if ((f->flags & FIELD_CUT_MIDDLE) != 0 && bytes.len > LIMIT_ERROR) {
        uint8_t *room = arena_get(d->arena, LIMIT_ERROR);

        if (room == NULL) {
            return HF_E_MEMORY_LOW;
        }
        bytes = error_text_shorten(bytes, LIMIT_ERROR, room);
    } else if ((f->flags & FIELD_CUT) != 0) {
        bytes = error_text_head(bytes, (uint32_t)f->high);
    }
    if (bytes.len < f->low || bytes.len > f->high) {
        return refuse_length(d, f, bytes.len);
    }
    if ((f->flags & FIELD_QUEUE_NAME) != 0) {
        rc = check_queue_name(d, f, bytes);
        if (rc != HF_OK) {
            return rc;
        }
    }
    *out = bytes;
    return HF_OK;
}

static int decode_id(struct decode *d, const struct field *f, struct message_id *id)
{
    struct slice bytes;
    int rc;

    rc = pack_read_bytes(&d->reader, &bytes);
    if (rc != HF_OK) {
        return refuse_type(d, rc, field_name(f->number), "an id of 16 bytes");
    }
    if (bytes.len != MESSAGE_ID_BYTES) {
        refuse_bounds(d, MESSAGE_ID_BYTES, MESSAGE_ID_BYTES);
        return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                      "has %u bytes but must have %u: pass the ID exactly as it was "
                      "received",
                      bytes.len, MESSAGE_ID_BYTES);
    }
    *id = message_id_unpack(bytes.data);
    return HF_OK;
}

/* A list of whole numbers >= 0 within a map: the steps of a retry policy. */
static int check_steps(struct decode *d, const char *name)
{
    uint32_t count;
    int rc;

    rc = pack_read_array(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "an array");
    }
    if (count > LIMIT_RETRY_STEPS) {
        refuse_bounds(d, 0, LIMIT_RETRY_STEPS);
        return refuse(d, HF_E_INVALID_ARGUMENT, name,
                      "has a list of %u numbers but may have at most %u: shorten the "
                      "list",
                      count, LIMIT_RETRY_STEPS);
    }
    for (uint32_t i = 0; i < count; i++) {
        int64_t step;

        rc = pack_read_i64(&d->reader, &step);
        if (rc != HF_OK) {
            return refuse_type(d, rc, name, "made of lists of whole milliseconds");
        }
        if (step < 0 || step > LIMIT_DELAY_HARD_MS) {
            refuse_bounds(d, 0, LIMIT_DELAY_HARD_MS);
            return refuse(d, HF_E_INVALID_ARGUMENT, name,
                          "has a step of %" PRId64 " ms, outside the range 0 to %lld: "
                          "change the step",
                          step, LIMIT_DELAY_HARD_MS);
        }
    }
    pack_leave(&d->reader);
    return HF_OK;
}

static int check_map_name(struct decode *d, const char *name, struct slice *names,
                          uint32_t i)
{
    int rc;

    rc = pack_read_bytes(&d->reader, &names[i]);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "a map with string keys");
    }
    if (names[i].len == 0 || names[i].len > LIMIT_ATTRIBUTE_NAME) {
        refuse_bounds(d, 1, LIMIT_ATTRIBUTE_NAME);
        return refuse(
            d, HF_E_INVALID_ARGUMENT, name,
            "has a name of %u bytes, but names must have 1 to %u: rename it",
            names[i].len, LIMIT_ATTRIBUTE_NAME);
    }
    for (uint32_t j = 0; j < i; j++) {
        if (slice_equal(names[j], names[i])) {
            return refuse(d, HF_E_INVALID_ARGUMENT, name,
                          "has the same name twice (pairs %u and %u): remove one", j,
                          i);
        }
    }
    return HF_OK;
}

static int check_map_value(struct decode *d, const char *name, uint32_t types,
                           uint32_t i)
{
    struct pack_scalar scalar;
    enum pack_type type;
    int rc;

    rc = pack_peek(&d->reader, &type);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "a map");
    }
    if ((types >> type & 1u) == 0) {
        return refuse(
            d, HF_E_INVALID_ARGUMENT, name,
            "has %s at pair %u, which is not allowed there: see the field table",
            pack_type_name(type), i);
    }
    if (type == PACK_ARRAY) {
        return check_steps(d, name);
    }
    rc = pack_read_scalar(&d->reader, &scalar);
    return rc == HF_OK ? rc : refuse_type(d, rc, name, "a map");
}

static int decode_map(struct decode *d, const struct field *f, struct slice *out)
{
    const char *name = field_name(f->number);
    const uint8_t *start = d->reader.at;
    struct slice names[LIMIT_ATTRIBUTES];
    uint32_t count;
    int rc;

    rc = pack_read_map(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "a map");
    }
    if (count > f->high) {
        return refuse_count(d, f, count);
    }
    for (uint32_t i = 0; i < count; i++) {
        rc = check_map_name(d, name, names, i);
        if (rc != HF_OK) {
            return rc;
        }
        rc = check_map_value(d, name, f->types, i);
        if (rc != HF_OK) {
            return rc;
        }
    }
    pack_leave(&d->reader);
    *out = slice_of(start, (size_t)(d->reader.at - start));
    return HF_OK;
}

static int decode_texts_raw(struct decode *d, const struct field *f, struct slice *out)
{
    const char *name = field_name(f->number);
    const uint8_t *start = d->reader.at;
    uint32_t count;
    int rc;

    rc = pack_read_array(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "an array of strings");
    }
    if (count > f->high) {
        return refuse_count(d, f, count);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct slice text;

        rc = pack_read_bytes(&d->reader, &text);
        if (rc != HF_OK) {
            return refuse_type(d, rc, name, "made of strings");
        }
        if (text.len == 0 || text.len > f->item_bytes_max) {
            refuse_bounds(d, 1, f->item_bytes_max);
            return refuse(
                d, HF_E_INVALID_ARGUMENT, name,
                "has a string of %u bytes, but strings must have 1 to %u: change it",
                text.len, f->item_bytes_max);
        }
    }
    pack_leave(&d->reader);
    *out = slice_of(start, (size_t)(d->reader.at - start));
    return HF_OK;
}

static int decode_texts(struct decode *d, const struct field *f, struct slice **out,
                        uint32_t *out_count)
{
    const char *name = field_name(f->number);
    struct slice *texts;
    uint32_t count;
    int rc;

    rc = pack_read_array(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, name, "an array of strings");
    }
    if (count < f->low || count > f->high) {
        return refuse_count(d, f, count);
    }
    texts = arena_get(d->arena, count * sizeof *texts);
    if (texts == NULL) {
        return refuse_memory(d);
    }
    for (uint32_t i = 0; i < count; i++) {
        rc = pack_read_bytes(&d->reader, &texts[i]);
        if (rc != HF_OK) {
            return refuse_type(d, rc, name, "made of strings");
        }
        rc = check_queue_name(d, f, texts[i]);
        if (rc != HF_OK) {
            return rc;
        }
    }
    pack_leave(&d->reader);
    *out = texts;
    *out_count = count;
    return HF_OK;
}

static int decode_record(struct decode *d, const struct record *record, uint8_t *base);

static int decode_records(struct decode *d, const struct field *f, void **out,
                          uint32_t *out_count)
{
    const char *outer = d->list;
    uint32_t outer_index = d->index;
    uint8_t *items;
    uint32_t count;
    int rc;

    rc = pack_read_array(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, field_name(f->number), "an array of maps");
    }
    if (count < f->low || count > f->high) {
        return refuse_count(d, f, count);
    }
    items = arena_get(d->arena, (size_t)count * f->record->bytes);
    if (items == NULL) {
        return refuse_memory(d);
    }
    d->list = field_name(f->number);
    for (uint32_t i = 0; i < count; i++) {
        d->index = i;
        rc = decode_record(d, f->record, items + (size_t)i * f->record->bytes);
        if (rc != HF_OK) {
            return rc;
        }
    }
    d->list = outer;
    d->index = outer_index;
    pack_leave(&d->reader);
    *out = items;
    *out_count = count;
    return HF_OK;
}

static int decode_inner(struct decode *d, const struct field *f, void **out)
{
    const char *outer = d->inside;
    uint8_t *inner;
    int rc;

    inner = arena_get(d->arena, f->record->bytes);
    if (inner == NULL) {
        return refuse_memory(d);
    }
    d->inside = field_name(f->number);
    rc = decode_record(d, f->record, inner);
    if (rc != HF_OK) {
        return rc;
    }
    d->inside = outer;
    *out = inner;
    return HF_OK;
}

static void note_presence(const struct field *f, bool *flag)
{
    if (f->offset_more != 0) {
        *flag = true;
    }
}

static int decode_field(struct decode *d, const struct field *f, uint8_t *base)
{
    void *at = base + f->offset;
    void *more = base + f->offset_more;
    struct optional_ms *ms = at;
    int64_t number = 0;
    int rc;

    switch ((enum field_kind)f->kind) {
    case KIND_U32:
        rc = decode_number(d, f, &number);
        *(uint32_t *)at = (uint32_t)number;
        note_presence(f, more);
        return rc;
    case KIND_U64:
        rc = decode_number(d, f, &number);
        *(uint64_t *)at = (uint64_t)number;
        note_presence(f, more);
        return rc;
    case KIND_I64:
        return decode_number(d, f, at);
    case KIND_BOUND:
        *(bool *)more = true;
        return decode_number(d, f, at);
    case KIND_OPTIONAL_MS:
        ms->set = true;
        d->has_times |= (f->flags & FIELD_TIME) != 0;
        return decode_number(d, f, &ms->value);
    case KIND_STATUS:
        rc = decode_number(d, f, &number);
        *(int *)at = status_from_wire((unsigned)number);
        return rc;
    case KIND_BOOL:
        rc = pack_read_bool(&d->reader, at);
        return rc == HF_OK ? rc
                           : refuse_type(d, rc, field_name(f->number), "a boolean");
    case KIND_TEXT:
    case KIND_BYTES:
        return decode_bytes(d, f, at);
    case KIND_OPTIONAL_ID:
        *(bool *)more = true;
        return decode_id(d, f, at);
    case KIND_ID:
        return decode_id(d, f, at);
    case KIND_MAP:
        return decode_map(d, f, at);
    case KIND_TEXTS_RAW:
        return decode_texts_raw(d, f, at);
    case KIND_TEXTS:
        return decode_texts(d, f, at, more);
    case KIND_RECORDS:
        return decode_records(d, f, at, more);
    case KIND_RECORD:
        return decode_inner(d, f, at);
    }
    return HF_E_INTERNAL;
}

/* Senders write fields in the order of the table, so the next one is nearly always
 * right behind the last. */
static const struct field *record_find(const struct record *record, uint64_t number,
                                       uint32_t *next)
{
    for (uint32_t i = *next; i < record->count; i++) {
        if (record->fields[i].number == number) {
            *next = i + 1;
            return &record->fields[i];
        }
    }
    for (uint32_t i = 0; i < *next; i++) {
        if (record->fields[i].number == number) {
            *next = i + 1;
            return &record->fields[i];
        }
    }
    return NULL;
}

static int decode_missing(struct decode *d, const struct record *record, uint64_t seen,
                          uint8_t *base)
{
    for (uint64_t missing = record->required_or_default & ~seen; missing != 0;
         missing &= missing - 1) {
        const struct field *f = &record->fields[__builtin_ctzll(missing)];

        if ((f->flags & FIELD_REQUIRED) != 0) {
            return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                          "is missing: this operation requires it");
        }
        if (f->absent != 0 && f->kind == KIND_I64) {
            *(int64_t *)(void *)(base + f->offset) = f->absent;
        } else if (f->absent != 0) {
            *(uint32_t *)(void *)(base + f->offset) = (uint32_t)f->absent;
        }
    }
    return HF_OK;
}

/* One field and its value; a value of nil is the same as no field. */
static int decode_pair(struct decode *d, const struct record *record, uint32_t *next,
                       uint64_t *seen, uint8_t *base)
{
    const struct field *f;
    uint64_t number;
    uint64_t bit;
    int rc;

    rc = read_field_number(d, &number);
    if (rc != HF_OK) {
        return refuse_type(d, rc, "", "a map with field numbers as keys");
    }
    f = record_find(record, number, next);
    if (f == NULL || FIELD_LEVEL(f) > d->level ||
        (!pack_at_end(&d->reader) && *d->reader.at == 0xc0)) {
        struct pack_reader value = d->reader;

        if (number == FIELD_ORIGIN && pack_read_bytes(&value, &d->origin) != HF_OK) {
            d->origin = (struct slice){0};
        }
        d->skipped = true;
        rc = pack_skip(&d->reader);
        return rc == HF_OK ? rc : refuse_type(d, rc, "", "sound");
    }
    bit = UINT64_C(1) << (f - record->fields);
    if ((*seen & bit) != 0) {
        return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                      "appears twice: send each field once");
    }
    if ((f->flags & FIELD_LOG_ONLY) != 0 && !d->from_log) {
        return refuse(d, HF_E_INVALID_ARGUMENT, field_name(f->number),
                      "is reserved for use between nodes: omit it");
    }
    *seen |= bit;
    if (FIELD_LEVEL(f) > d->needs && (f->flags & FIELD_HARMLESS_BELOW) == 0) {
        d->needs = FIELD_LEVEL(f);
    }
    return decode_field(d, f, base);
}

/* Recursion follows our tables (three levels), never the input. */
static int decode_record(struct decode *d, const struct record *record, uint8_t *base)
{
    uint64_t seen = 0;
    uint32_t next = 0;
    uint32_t count;
    int rc;

    rc = pack_read_map(&d->reader, &count);
    if (rc != HF_OK) {
        return refuse_type(d, rc, "", "a map of fields");
    }
    if (count > LIMIT_ITEMS) {
        return refuse_bytes(d, "a map has too many fields");
    }
    for (uint32_t i = 0; i < count; i++) {
        rc = decode_pair(d, record, &next, &seen, base);
        if (rc != HF_OK) {
            return rc;
        }
    }
    pack_leave(&d->reader);
    return decode_missing(d, record, seen, base);
}

/* ---- what no table says ---- */

static int check_hello(struct decode *d, const struct op_hello *hello)
{
    if (hello->version_low > hello->version_high) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "version_low",
                      "is %u, above version_high (%u): swap them", hello->version_low,
                      hello->version_high);
    }
    return HF_OK;
}

static int check_from_to(struct decode *d, struct optional_ms from,
                         struct optional_ms to)
{
    if (from.set && to.set && from.value >= to.value) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "to",
                      "is %" PRId64 " but must be later than from (%" PRId64 "): swap "
                      "them",
                      to.value, from.value);
    }
    return HF_OK;
}

static int check_send_entry(struct decode *d, const struct op_send_entry *entry)
{
    uint64_t bytes = (uint64_t)entry->body.len + entry->attributes.len;

    if (entry->bundle_queue.data != NULL && entry->bundle.data == NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "bundle_queue",
                      "is not allowed here: it requires bundle");
    }
    if (entry->bundle.data != NULL && !d->allows_parts) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "bundle",
                      "is not allowed here: only a message that is sent to a queue, "
                      "alone or in a transaction, can be a part of a bundle");
    }
    if (entry->delay.set && entry->deliver_at.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "deliver_at",
                      "cannot be combined with delay: use only one of them");
    }
    if (bytes > LIMIT_MESSAGE_BYTES + (entry->counted_bytes != 0 ? LIMIT_UNCOUNTED_BYTES : 0)) {
        refuse_bounds(d, 0, LIMIT_MESSAGE_BYTES);
        return refuse(d, HF_E_TOO_LARGE, "body",
                      "and attributes have %" PRIu64 " bytes but may have at most %u: "
                      "store the data elsewhere and send a reference to it",
                      bytes, LIMIT_MESSAGE_BYTES);
    }
    return HF_OK;
}

static int check_numbering(struct decode *d, struct slice session, uint32_t epoch,
                           uint64_t sequence)
{
    bool numbered = session.data != NULL;

    if (numbered && (epoch == 0 || sequence == 0)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, epoch == 0 ? "epoch" : "sequence",
                      "is missing: a send with a session requires epoch and sequence");
    }
    if (!numbered && (epoch != 0 || sequence != 0)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "session",
                      "is missing: epoch and sequence require a session");
    }
    return HF_OK;
}

/* The bodies and attributes of `count` messages in the list `name`. */
static int check_batch_bytes(struct decode *d, const char *name, uint32_t count,
                             uint64_t sum)
{
    if (count > 1 && sum > LIMIT_BATCH_BYTES) {
        refuse_bounds(d, 0, LIMIT_BATCH_BYTES);
        return refuse(d, HF_E_TOO_LARGE, name,
                      "have %" PRIu64 " bytes of bodies and attributes but may have at "
                      "most %u in total: split the batch, or send a large message "
                      "separately",
                      sum, LIMIT_BATCH_BYTES);
    }
    return HF_OK;
}

static uint64_t entry_bytes(const struct op_send_entry *entry)
{
    return (uint64_t)entry->body.len + entry->attributes.len;
}

static int check_send_entries(struct decode *d, const struct op_send_entry *entries,
                              uint32_t count)
{
    bool is_counted = false;
    uint64_t sum = 0;

    d->list = "entries";
    for (uint32_t i = 0; i < count; i++) {
        int rc;

        d->index = i;
        rc = check_send_entry(d, &entries[i]);
        if (rc != HF_OK) {
            return rc;
        }
        sum += entry_bytes(&entries[i]);
        is_counted |= entries[i].counted_bytes != 0;
    }
    d->list = NULL;
    /* As with one message, there is room for what the sender's protocol does not count. A node below
     * level 11 cannot read such a batch from the log. */
    if (is_counted && count > 1 && sum > LIMIT_BATCH_BYTES &&
        sum <= LIMIT_BATCH_BYTES + LIMIT_UNCOUNTED_BYTES) {
        d->needs = d->needs < 11 ? 11 : d->needs;
        return HF_OK;
    }
    return check_batch_bytes(d, "entries", count, sum);
}

static int check_send(struct decode *d, const struct op_send *send)
{
    int rc = check_numbering(d, send->session, send->epoch, send->sequence);

    return rc == HF_OK ? check_send_entries(d, send->entries, send->count) : rc;
}

static int check_publish(struct decode *d, const struct op_publish *publish)
{
    int rc = check_numbering(d, publish->session, publish->epoch, publish->sequence);

    return rc == HF_OK ? check_send_entries(d, publish->entries, publish->count) : rc;
}

static int check_queue_purge(struct decode *d, const struct op_queue_purge *purge)
{
    if ((purge->states & ~PURGE_STATES) != 0) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "states",
                      "is %u but must be a sum of 2 (READY), 8 (SCHEDULED), 16 "
                      "(PARKED) and 32 (ACKED): omit other states",
                      purge->states);
    }
    if (purge->history && purge->states != 0) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "states",
                      "cannot be combined with history: omit it");
    }
    if (purge->tag.len > 0 && (purge->history || (purge->states & 1u << MESSAGE_ACKED) != 0)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "tag",
                      "selects only ready, scheduled and parked messages: omit history and "
                      "the state acked");
    }
    return HF_OK;
}

static int check_peek(struct decode *d, const struct op_peek *peek)
{
    if ((peek->from.set || peek->to.set) && peek->state != MESSAGE_SCHEDULED) {
        return refuse(d, HF_E_INVALID_ARGUMENT, peek->from.set ? "from" : "to",
                      "limits due times: it requires the state SCHEDULED");
    }
    return check_from_to(d, peek->from, peek->to);
}

static int check_queues(struct decode *d, const struct slice *queues, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        for (uint32_t j = 0; j < i; j++) {
            if (slice_equal(queues[i], queues[j])) {
                return refuse(d, HF_E_INVALID_ARGUMENT, "queues",
                              "contains the same queue twice (%u and %u): remove one", j,
                              i);
            }
        }
    }
    return HF_OK;
}

static int check_job_control(struct decode *d, enum settle_kind kind,
                             const struct op_settle_entry *entry)
{
    if (entry->checkpoint.data != NULL && (kind != SETTLE_EXTEND || entry->delay.value == 0)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "checkpoint",
                      "is not allowed here: it applies only to an extend by more than 0");
    }
    if (entry->pause_group && (kind != SETTLE_RELEASE || !entry->delay.set)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "pause_group",
                      "is not allowed here: it applies only to a release with a delay");
    }
    if (entry->max_failures != 0 && kind != SETTLE_FAIL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "max_failures",
                      "is not allowed here: it applies only to fail");
    }
    return HF_OK;
}

static int check_settle_entry(struct decode *d, enum settle_kind kind,
                              const struct op_settle_entry *entry)
{
    bool takes_delay =
        kind == SETTLE_EXTEND || kind == SETTLE_RELEASE || kind == SETTLE_FAIL;
    bool takes_reason = kind != SETTLE_ACK && kind != SETTLE_EXTEND;
    int64_t longest = kind == SETTLE_EXTEND ? LIMIT_LEASE_MAX_MS : LIMIT_DELAY_HARD_MS;

    if (kind == SETTLE_EXTEND && !entry->delay.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "delay",
                      "is missing: extend requires the new lease duration, counted "
                      "from now");
    }
    if (entry->delay.set && !takes_delay) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "delay",
                      "is not allowed here: it applies only to extend, release and "
                      "fail");
    }
    if (entry->delay.set && (entry->delay.value < 0 || entry->delay.value > longest)) {
        refuse_bounds(d, 0, longest);
        return refuse(d, HF_E_INVALID_ARGUMENT, "delay",
                      "is %" PRId64 " but must be 0 to %" PRId64 ": %s",
                      entry->delay.value, longest,
                      kind == SETTLE_EXTEND ? "a lease can last at most 12 hours"
                                            : "use a value in this range");
    }
    if (entry->has_rank && kind != SETTLE_RELEASE && kind != SETTLE_PARK) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "rank",
                      "is not allowed here: it applies only to release and park");
    }
    if (entry->result.data != NULL && kind != SETTLE_ACK) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "result",
                      "is not allowed here: it applies only to ack");
    }
    if ((entry->means != 0 || entry->last_error.data != NULL) && kind != SETTLE_ACK) {
        return refuse(d, HF_E_INVALID_ARGUMENT, entry->means != 0 ? "means" : "last_error",
                      "is not allowed here: it applies only to ack");
    }
    if (entry->progress.data != NULL && kind != SETTLE_EXTEND) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "progress",
                      "is not allowed here: it applies only to extend");
    }
    if (entry->reason.data != NULL && !takes_reason) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "reason",
                      "is not allowed here: it applies only to release, fail, reject "
                      "and park");
    }
    if (entry->reason.data != NULL && kind == SETTLE_RELEASE && d->needs < 5) {
        d->needs = 5;
    }
    return check_job_control(d, kind, entry);
}

/* A node below level 11 cannot read a longer filter from the log. */
static void note_long_filter(struct decode *d, struct slice filter)
{
    if (filter.len > LIMIT_FILTER && d->needs < 11) {
        d->needs = 11;
    }
}

static int check_settle(struct decode *d, const struct op_settle *settle)
{
    if (settle->undelivered && settle->kind != SETTLE_RELEASE) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "undelivered",
                      "applies only to release");
    }
    if (settle->closed && settle->kind != SETTLE_RELEASE) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "closed", "applies only to release");
    }
    if (settle->untouched && settle->kind != SETTLE_RELEASE) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "untouched", "applies only to release");
    }
    if (settle->any_delivery && settle->kind > SETTLE_EXTEND) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "any_delivery",
                      "applies only to ack and extend");
    }
    d->list = "entries";
    for (uint32_t i = 0; i < settle->count; i++) {
        int rc;

        d->index = i;
        rc = check_settle_entry(d, settle->kind, &settle->entries[i]);
        if (rc != HF_OK) {
            return rc;
        }
        if (settle->any_delivery && settle->entries[i].checkpoint.data != NULL) {
            return refuse(d, HF_E_INVALID_ARGUMENT, "checkpoint",
                          "is not allowed with any_delivery: only the latest delivery may save one");
        }
    }
    d->list = NULL;
    return HF_OK;
}

static int check_kick(struct decode *d, struct op_kick *kick)
{
    if (kick->has_id && kick->count != 0) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "count",
                      "cannot be combined with id: use only one of them");
    }
    if (!kick->has_id && kick->count == 0) {
        kick->count = 1;
    }
    return HF_OK;
}

static int check_pause(struct decode *d, const struct op_pause *pause)
{
    if (pause->mode == PAUSE_NONE && pause->until.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "until",
                      "is not allowed here: it applies only when pausing a queue");
    }
    return HF_OK;
}

/* A message is named by its id, or by a key that the sender gave it. */
static int check_named(struct decode *d, bool has_id, struct slice key)
{
    if (has_id && key.data != NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "key",
                      "cannot be combined with id: use only one of them");
    }
    if (!has_id && key.data == NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "id",
                      "is missing: specify the message by id or by key");
    }
    return HF_OK;
}

static int check_when(struct decode *d, const struct op_modify *modify)
{
    bool wanted = modify->kind == MODIFY_RESCHEDULE;

    if (!wanted && (modify->delay.set || modify->deliver_at.set)) {
        return refuse(d, HF_E_INVALID_ARGUMENT,
                      modify->delay.set ? "delay" : "deliver_at",
                      "is not allowed here: it applies only to reschedule");
    }
    if (wanted && !modify->delay.set && !modify->deliver_at.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "deliver_at",
                      "is missing: reschedule requires either this field or delay");
    }
    if (modify->delay.set && modify->deliver_at.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "deliver_at",
                      "cannot be combined with delay: use only one of them");
    }
    return HF_OK;
}

static int check_modify(struct decode *d, const struct op_modify *modify)
{
    bool cancels = modify->kind == MODIFY_CANCEL;
    bool takes = modify->kind == MODIFY_TAKE;
    bool ranks = modify->kind == MODIFY_SET_PRIORITY;
    int rc;

    if (modify->has_id && (modify->cursor.data != NULL || modify->tag.data != NULL)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, modify->tag.data != NULL ? "tag" : "cursor",
                      "cannot be combined with id: omit it");
    }
    rc = check_named(d, modify->has_id, modify->key);
    if (rc == HF_OK) {
        rc = check_when(d, modify);
    }
    if (rc != HF_OK) {
        return rc;
    }
    if (takes != modify->lease.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "lease",
                      takes ? "is missing: take requires it"
                            : "is not allowed here: it applies only to take");
    }
    if (takes && !modify->has_id) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "id", "is missing: take requires it");
    }
    if (ranks != (modify->priority != 0)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "priority",
                      ranks ? "is missing: set_priority requires it"
                            : "is not allowed here: it applies only to set_priority");
    }
    if (!cancels &&
        (modify->include_ready || modify->revoke || modify->include_returned)) {
        return refuse(d, HF_E_INVALID_ARGUMENT,
                      modify->include_ready ? "include_ready"
                      : modify->revoke      ? "revoke"
                                            : "include_returned",
                      "is not allowed here: it applies only to cancel");
    }
    return HF_OK;
}

static int check_get(struct decode *d, const struct op_get *get)
{
    if (get->has_id && get->cursor.data != NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "cursor",
                      "cannot be combined with id: omit it");
    }
    return check_named(d, get->has_id, get->key);
}

/* The part that belongs to the kind is there, and no other. */
static int check_tx_part(struct decode *d, const char *name, bool wanted, bool there)
{
    if (wanted == there) {
        return HF_OK;
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, name,
                  wanted ? "is missing: this kind of item requires it"
                         : "is not allowed here: it applies to another kind of item");
}

static int check_tx_item(struct decode *d, const struct op_tx_item *item)
{
    int rc;

    rc = check_tx_part(d, "settle", item->kind < TX_SEND, item->settle != NULL);
    if (rc == HF_OK) {
        rc = check_tx_part(d, "send", item->kind == TX_SEND, item->send != NULL);
    }
    if (rc == HF_OK) {
        rc = check_tx_part(d, "cancel", item->kind == TX_CANCEL, item->cancel != NULL);
    }
    if (rc != HF_OK) {
        return rc;
    }
    switch (item->kind) {
    case TX_SEND:
        d->inside = "send";
        rc = check_send_entry(d, item->send);
        break;
    case TX_CANCEL:
        d->inside = "cancel";
        rc = check_named(d, item->cancel->has_id, item->cancel->key);
        break;
    default:
        d->inside = "settle";
        rc = check_settle_entry(d, (enum settle_kind)item->kind, item->settle);
        break;
    }
    d->inside = NULL;
    return rc;
}

static int check_tx(struct decode *d, const struct op_tx *tx)
{
    uint32_t sends = 0;
    uint64_t sum = 0;
    int rc;

    rc = check_numbering(d, tx->session, tx->epoch, tx->sequence);
    if (rc != HF_OK) {
        return rc;
    }
    d->list = "items";
    for (uint32_t i = 0; i < tx->count; i++) {
        d->index = i;
        rc = check_tx_item(d, &tx->items[i]);
        if (rc != HF_OK) {
            return rc;
        }
        if (tx->items[i].kind == TX_SEND) {
            sends++;
            sum += entry_bytes(tx->items[i].send);
        }
    }
    d->list = NULL;
    return check_batch_bytes(d, "items", sends, sum);
}

/* What a recurring message is made of cannot say when each one is due: its rule does. Only when
 * the first is. */
static int check_template(struct decode *d, const struct op_send_entry *template)
{
    const char *odd = template->delay.set               ? "delay"
                      : template->dedup_id.data != NULL ? "dedup_id"
                                                        : NULL;
    int rc;

    d->inside = "template";
    rc = odd == NULL ? check_send_entry(d, template)
                     : refuse(d, HF_E_INVALID_ARGUMENT, odd,
                              "is not allowed here: the rule determines the time and "
                              "identity of a recurring message");
    d->inside = NULL;
    return rc;
}

static int check_recur_set(struct decode *d, const struct op_recur_set *recur)
{
    bool has_every = recur->every_ms != 0;
    bool has_cron = recur->cron.data != NULL;

    if (has_every == has_cron) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "every",
                      has_every ? "cannot be combined with cron: use only one of them"
                                : "is missing: specify either every or cron");
    }
    if (recur->zone.data != NULL && !has_cron) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "zone",
                      "is not allowed here: it requires cron");
    }
    if (recur->zone_data.data != NULL && recur->zone.data == NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "zone_data",
                      "is not allowed here: it requires zone");
    }
    return check_template(d, recur->template);
}

/* A verifier is whole or absent. */
static int check_user_set(struct decode *d, const struct op_user_set *user)
{
    const char *missing = user->salt.data == NULL         ? "salt"
                          : user->iterations == 0         ? "iterations"
                          : user->stored_key.data == NULL ? "stored_key"
                          : user->server_key.data == NULL ? "server_key"
                                                          : NULL;
    bool none = user->salt.data == NULL && user->iterations == 0 &&
                user->stored_key.data == NULL && user->server_key.data == NULL;

    if (missing != NULL && !none) {
        return refuse(d, HF_E_INVALID_ARGUMENT, missing,
                      "is missing: salt, iterations, stored_key and server_key must "
                      "be set together");
    }
    return HF_OK;
}

static int check_grant_set(struct decode *d, const struct op_grant_set *grant)
{
    if (!op_scope_valid(grant->scope)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "scope",
                      "is neither a name nor a prefix followed by a star: use, for "
                      "example, orders, orders/* or *");
    }
    if ((grant->rights & RIGHT_CLUSTER) != 0 &&
        !slice_equal(grant->scope, slice_text("*"))) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "rights",
                      "include 8 (cluster), which does not apply to a queue: grant "
                      "it with the scope *");
    }
    if ((grant->rights & RIGHT_BACKUP) != 0 && !slice_equal(grant->scope, slice_text("*"))) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "rights",
                      "include 32 (backup), which does not apply to a queue: grant "
                      "it with the scope *");
    }
    return HF_OK;
}

static int check_replay(struct decode *d, const struct op_replay *replay)
{
    if (replay->has_id == replay->from.set) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "from",
                      replay->has_id
                          ? "cannot be combined with id: use only one of them"
                          : "is missing: specify a start time or an id");
    }
    if (replay->has_id && (replay->to.set || replay->due_from.set)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, replay->to.set ? "to" : "due_from",
                      "cannot be combined with id: omit it");
    }
    return HF_OK;
}

static int check_redrive_start(struct decode *d, const struct op_redrive_start *redrive)
{
    if (redrive->whole && redrive->target.data == NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "target",
                      "is missing: moving a whole queue requires a target queue");
    }
    if (redrive->in_steps && !redrive->dry_run) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "in_steps", "requires dry_run: add that, or leave it out");
    }
    if (redrive->cursor.data != NULL && !redrive->in_steps) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "cursor", "requires in_steps: add that, or leave it out");
    }
    return HF_OK;
}

static int check_explain(struct decode *d, const struct op_explain *explain)
{
    return explain->has_id ? check_named(d, true, explain->key) : HF_OK;
}

/* FAILED_LIST and RETRYING_LIST. */
static int check_error_filter(struct decode *d, struct slice error_id, struct slice error)
{
    if (error_id.data != NULL && error.data != NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "error_id",
                      "cannot be combined with last_error: give one of them");
    }
    return HF_OK;
}

/* FAILED_RETRY, FAILED_DELETE and RETRYING_CHANGE. */
static int check_selection(struct decode *d, uint32_t entries, struct slice error_id,
                           struct slice error, bool all, bool is_narrowed,
                           struct slice cursor)
{
    const int ways = (entries > 0) + (error_id.data != NULL) + (error.data != NULL) + all;

    if (ways > 1 || (ways == 0 && !is_narrowed)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "entries",
                      "or error_id, last_error or all must select the messages: give "
                      "exactly one of them, or only tag, key, group or since");
    }
    if (entries > 0 && is_narrowed) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "entries",
                      "cannot be combined with tag, key, group or since: leave those out");
    }
    if (entries > 0 && cursor.data != NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "cursor",
                      "cannot be combined with entries: leave it out");
    }
    return HF_OK;
}

#define CHECK_SELECTION(d, op)                                                         \
    check_selection((d), (op)->count, (op)->error_id, (op)->last_error, (op)->all,     \
                    (op)->tag.len + (op)->key.len + (op)->group.len > 0 ||             \
                        (op)->since.set,                                               \
                    (op)->cursor)

static int check_retrying_kind(struct decode *d, const struct op_retrying_change *change)
{
    if (change->include_ready && change->kind != RETRYING_PARK) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "include_ready",
                      "is only for park: park the messages, and then retry or delete them");
    }
    return CHECK_SELECTION(d, change);
}

static int check_reclaim(struct decode *d, const struct op_reclaim *reclaim)
{
    if (reclaim->has_id == (reclaim->consumer.data != NULL)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "consumer",
                      reclaim->has_id
                          ? "cannot be combined with id: use only one of them"
                          : "is missing: specify a consumer or a message id");
    }
    if (reclaim->has_id && reclaim->cursor.data != NULL) {
        return refuse(d, HF_E_INVALID_ARGUMENT, "cursor",
                      "cannot be combined with id: omit it");
    }
    return HF_OK;
}

static int check_topic_prepare(struct decode *d, const struct op_topic_prepare *prepare)
{
    const struct op_send_entry *e = prepare->send;
    int rc = check_numbering(d, prepare->session, prepare->epoch, prepare->sequence);

    if (rc != HF_OK) {
        return rc;
    }
    d->inside = "send";
    rc = e->delay.set || e->deliver_at.set
             ? refuse(d, HF_E_INVALID_ARGUMENT, e->delay.set ? "delay" : "deliver_at",
                      "has no meaning here: a prepared message is routed at its commit")
             : check_send_entry(d, e);
    d->inside = NULL;
    return rc;
}

static int check_topic_peek(struct decode *d, const struct op_topic_peek *peek)
{
    bool named = peek->has_id || peek->key.data != NULL;

    if ((peek->from.set || peek->to.set) && (named || peek->prepared)) {
        return refuse(d, HF_E_INVALID_ARGUMENT, peek->from.set ? "from" : "to",
                      "bounds a list of timers: leave out id, key and prepared");
    }
    return named ? check_get(d, &(struct op_get){.has_id = peek->has_id,
                                                 .key = peek->key,
                                                 .cursor = peek->cursor})
                 : check_from_to(d, peek->from, peek->to);
}

struct op_modify op_as_modify(const struct op_topic_modify *op)
{
    return (struct op_modify){.queue = op->topic,
                              .kind = op->kind,
                              .has_id = op->has_id,
                              .id = op->id,
                              .key = op->key,
                              .deliver_at = op->deliver_at,
                              .delay = op->delay,
                              .if_version = op->if_version,
                              .attempt = op->attempt,
                              .cursor = op->cursor};
}

static int check_topic_modify(struct decode *d, const struct op_topic_modify *op)
{
    const struct op_modify modify = op_as_modify(op);

    return check_modify(d, &modify);
}

/* FREEZE, THAW and FROZEN_EXPORT. `fields` lists the alternatives for the error. */
static int check_one_subject(struct decode *d, struct slice queue, struct slice topic,
                             struct slice feature, const char *fields)
{
    const int given = (queue.data != NULL) + (topic.data != NULL) + (feature.data != NULL);

    if (given == 1) {
        return HF_OK;
    }
    return refuse(d, HF_E_INVALID_ARGUMENT, given == 0 || queue.data != NULL ? "queue" : "topic",
                  "%s: specify exactly one of %s",
                  given == 0 ? "is missing" : "cannot be combined with another name", fields);
}

static int check_final_job(struct decode *d, const struct op_send_entry *job)
{
    const char *odd = NULL;
    int rc;

    if (job == NULL) {
        return HF_OK;
    }
    if (job->delay.set || job->deliver_at.set) {
        odd = job->delay.set ? "delay" : "deliver_at";
    } else if (job->dedup_id.data != NULL) {
        odd = "dedup_id";
    }
    d->inside = "final_job";
    rc = odd == NULL ? check_send_entry(d, job)
                     : refuse(d, HF_E_INVALID_ARGUMENT, odd,
                              "is not allowed here: a final job is sent once, when the "
                              "last part of its bundle has ended");
    d->inside = NULL;
    return rc;
}

static int check_request(struct decode *d, struct op_request *request)
{
    d->allows_parts = request->op == OP_SEND || request->op == OP_TX;
    switch (request->op) {
    case OP_FREEZE:
        return check_one_subject(d, request->freeze.queue, request->freeze.topic,
                                 request->freeze.feature, "queue, topic and feature");
    case OP_THAW:
        return check_one_subject(d, request->thaw.queue, request->thaw.topic,
                                 request->thaw.feature, "queue, topic and feature");
    case OP_FROZEN_EXPORT:
        return check_one_subject(d, request->frozen_export.queue, request->frozen_export.topic,
                                 (struct slice){0}, "queue and topic");
    case OP_HELLO:
        return check_hello(d, &request->hello);
    case OP_QUEUE_PURGE:
        return check_queue_purge(d, &request->queue_purge);
    case OP_PAUSE:
        return check_pause(d, &request->pause);
    case OP_SEND:
        return check_send(d, &request->send);
    case OP_RECEIVE:
        note_long_filter(d, request->receive.filter);
        return check_queues(d, request->receive.queues, request->receive.queue_count);
    case OP_SETTLE:
        return check_settle(d, &request->settle);
    case OP_KICK:
        return check_kick(d, &request->kick);
    case OP_PEEK:
        return check_peek(d, &request->peek);
    case OP_MODIFY:
        return check_modify(d, &request->modify);
    case OP_GET:
        return check_get(d, &request->get);
    case OP_SUBSCRIBE:
        note_long_filter(d, request->subscribe.filter);
        return request->subscribe.credit > 0 || request->subscribe.report_cancels
                   ? HF_OK
                   : refuse(d, HF_E_INVALID_ARGUMENT, "credit",
                            "is 0, so nothing would be delivered: give at least 1");
    case OP_BUNDLE_CLOSE:
        return check_final_job(d, request->bundle_close.final_job);
    case OP_JOB_STATUS:
        return check_named(d, request->job_status.has_id, request->job_status.key);
    case OP_JOB_WAIT:
        return check_named(d, request->job_wait.has_id, request->job_wait.key);
    case OP_SCHEDULE_COUNT:
        return check_from_to(d, request->schedule_count.from,
                             request->schedule_count.to);
    case OP_TX:
        return check_tx(d, &request->tx);
    case OP_REPLAY:
        return check_replay(d, &request->replay);
    case OP_EXPLAIN:
        return check_explain(d, &request->explain);
    case OP_FAILED_LIST:
        return check_error_filter(d, request->failed_list.error_id,
                                  request->failed_list.last_error);
    case OP_RETRYING_LIST:
        return check_error_filter(d, request->retrying_list.error_id,
                                  request->retrying_list.last_error);
    case OP_RETRYING_CHANGE:
        return check_retrying_kind(d, &request->retrying_change);
    case OP_FAILED_RETRY:
        return CHECK_SELECTION(d, &request->failed_retry);
    case OP_FAILED_DELETE:
        return CHECK_SELECTION(d, &request->failed_delete);
    case OP_RECLAIM:
        return check_reclaim(d, &request->reclaim);
    case OP_REDRIVE_START:
        return check_redrive_start(d, &request->redrive_start);
    case OP_RECOVER:
        return check_send_entries(d, request->recover.entries, request->recover.count);
    case OP_PUBLISH:
        return check_publish(d, &request->publish);
    case OP_TOPIC_PREPARE:
        return check_topic_prepare(d, &request->topic_prepare);
    case OP_TOPIC_PEEK:
        return check_topic_peek(d, &request->topic_peek);
    case OP_TOPIC_MODIFY:
        return check_topic_modify(d, &request->topic_modify);
    case OP_HEARTBEAT:
        return check_queues(d, request->heartbeat.queues,
                            request->heartbeat.queue_count);
    case OP_RECUR_SET:
        return check_recur_set(d, &request->recur_set);
    case OP_USER_SET:
        return check_user_set(d, &request->user_set);
    case OP_GRANT_SET:
        return check_grant_set(d, &request->grant_set);
    default:
        return HF_OK;
    }
}

/* ---- whole messages ---- */

static struct decode decode_of(struct slice bytes, struct arena *arena,
                               struct op_error *error)
{
    struct decode d = {.arena = arena, .error = error, .level = UINT32_MAX};

    pack_reader_init(&d.reader, bytes);
    if (error != NULL) {
        *error = (struct op_error){0};
    }
    return d;
}

static int decode_request_fields(struct decode *d, const struct record *record,
                                 struct op_request *request)
{
    int rc;

    rc = decode_record(d, record, (uint8_t *)&request->hello);
    if (rc != HF_OK) {
        return rc;
    }
    return check_request(d, request);
}

static int decode_envelope(struct decode *d, uint32_t elements, uint64_t *id)
{
    uint32_t count;

    if (pack_read_array(&d->reader, &count) != HF_OK || count != elements) {
        return refuse_bytes(
            d, "a message must be an array that starts with the request id and the "
               "operation: see docs/protocol.md");
    }
    if (pack_read_u64(&d->reader, id) != HF_OK) {
        return refuse_bytes(d, "the request id must be an integer of 0 or more");
    }
    return HF_OK;
}

int op_decode_request(struct slice message, struct arena *arena,
                      struct op_request *request, struct slice *fields,
                      struct op_error *error)
{
    struct decode d = decode_of(message, arena, error);
    const struct record *record;
    const uint8_t *start;
    uint64_t op;
    int rc;

    CHECK(error != NULL);
    *request = (struct op_request){0};
    rc = decode_envelope(&d, 3, &request->id);
    if (rc != HF_OK) {
        return rc;
    }
    if (pack_read_u64(&d.reader, &op) != HF_OK) {
        return refuse_bytes(&d, "the operation must be an integer of 0 or more");
    }
    record = op > UINT32_MAX ? NULL : record_of_request((unsigned)op);
    if (record == NULL) {
        return refuse(&d, HF_E_UNSUPPORTED, "operation",
                      "%" PRIu64
                      " is not known to this node: use another, or upgrade the node",
                      op);
    }
    request->op = (enum op_code)op;
    start = d.reader.at;
    rc = decode_request_fields(&d, record, request);
    request->origin = d.origin;
    if (rc != HF_OK) {
        return rc;
    }
    if (!pack_at_end(&d.reader)) {
        return refuse_bytes(&d, "unexpected bytes after the end of the message");
    }
    request->level = d.needs;
    request->skipped = d.skipped;
    request->has_times = d.has_times;
    if (fields != NULL) {
        *fields = slice_of(start, (size_t)(d.reader.at - start));
    }
    return HF_OK;
}

int op_decode_fields(struct slice fields, enum op_code op, struct arena *arena,
                     struct op_request *request, struct op_error *error)
{
    return op_decode_logged(fields, op, UINT32_MAX, arena, request, error);
}

int op_decode_logged(struct slice fields, enum op_code op, uint32_t level,
                     struct arena *arena, struct op_request *request,
                     struct op_error *error)
{
    struct decode d = decode_of(fields, arena, error);
    const struct record *record = record_of_request(op);
    int rc;

    CHECK(error != NULL);
    *request = (struct op_request){0};
    if (record == NULL) {
        return refuse(&d, HF_E_UNSUPPORTED, "operation",
                      "%u is not known to this node: upgrade the node", (unsigned)op);
    }
    request->op = op;
    d.from_log = true;
    d.level = level;
    d.reader.depth = 1; /* the same room for nesting as inside a request */
    rc = decode_request_fields(&d, record, request);
    if (rc != HF_OK) {
        return rc;
    }
    if (!pack_at_end(&d.reader)) {
        return refuse_bytes(&d, "unexpected bytes after the last field");
    }
    request->level = d.needs;
    return HF_OK;
}

static int decode_stamp(struct decode *d, struct op_stamp *stamp)
{
    uint32_t count;

    if (pack_read_array(&d->reader, &count) != HF_OK || count != 3 ||
        pack_read_u64(&d->reader, &stamp->term) != HF_OK ||
        pack_read_u64(&d->reader, &stamp->index) != HF_OK ||
        pack_read_i64(&d->reader, &stamp->cluster_ms) != HF_OK) {
        return HF_E_PROTOCOL;
    }
    pack_leave(&d->reader);
    return HF_OK;
}

static int decode_status(struct decode *d, int *status)
{
    uint64_t wire;

    if (pack_read_u64(&d->reader, &wire) != HF_OK) {
        return HF_E_PROTOCOL;
    }
    *status = wire > UINT32_MAX ? HF_E_INTERNAL : status_from_wire((unsigned)wire);
    return HF_OK;
}

int op_decode_reply(struct slice message, enum op_code op, struct arena *arena,
                    struct op_reply *reply)
{
    struct decode d = decode_of(message, arena, NULL);
    const struct record *record = record_of_reply(op);
    int status = HF_OK;
    int rc;

    CHECK(record != NULL);
    *reply = (struct op_reply){.op = op};
    rc = decode_envelope(&d, 4, &reply->id);
    if (rc != HF_OK) {
        return rc;
    }
    rc = decode_status(&d, &status);
    if (rc != HF_OK) {
        return rc;
    }
    rc = decode_stamp(&d, &reply->stamp);
    if (rc != HF_OK) {
        return rc;
    }
    if (status != HF_OK) {
        rc = decode_record(&d, record_of_error(), (uint8_t *)&reply->error);
    } else {
        rc = decode_record(&d, record, (uint8_t *)&reply->hello);
    }
    reply->error.status = status;
    if (rc == HF_E_MEMORY_LOW) {
        return rc;
    }
    /* A server that breaks a bound does not speak this protocol. */
    return rc == HF_OK && pack_at_end(&d.reader) ? HF_OK : HF_E_PROTOCOL;
}

enum op_code op_of_request(struct slice message)
{
    struct decode d = decode_of(message, NULL, NULL);
    uint64_t id;
    uint64_t op;

    if (decode_envelope(&d, 3, &id) != HF_OK || pack_read_u64(&d.reader, &op) != HF_OK ||
        op > UINT32_MAX || record_of_request((unsigned)op) == NULL) {
        return 0;
    }
    return (enum op_code)op;
}

int op_decode_reply_id(struct slice message, uint64_t *id)
{
    struct decode d = decode_of(message, NULL, NULL);

    return decode_envelope(&d, 4, id);
}
