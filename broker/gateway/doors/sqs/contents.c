/* contents.c: see contents.h. */
#include "broker/gateway/doors/sqs/contents.h"

#include "broker/gateway/doors/sqs/settings.h"
#include "broker/gateway/codec/xml.h"
#include "proto/limits.h"

#include <ctype.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <wctype.h>

#define TYPES      "AWS.Types"
#define LONG_NAME  "AWS.Name."
#define ATTRIBUTES 10u /* of a message in SQS */
#define NAME_MAX   256u

struct item {
    struct slice name;
    struct slice type;
    struct slice value;
    bool binary;
};

/* ---- digests ---- */

static int by_name(const void *a, const void *b)
{
    const struct slice *x = &((const struct item *)a)->name;
    const struct slice *y = &((const struct item *)b)->name;
    int order = memcmp(x->data, y->data, x->len < y->len ? x->len : y->len);

    return order != 0 ? order : (x->len > y->len) - (x->len < y->len);
}

static void add_counted(struct op_buffer *b, struct slice s)
{
    uint8_t len[4] = {(uint8_t)(s.len >> 24), (uint8_t)(s.len >> 16),
                      (uint8_t)(s.len >> 8), (uint8_t)s.len};

    op_buffer_append(b, len, sizeof len);
    op_buffer_append(b, s.data, s.len);
}

/* The items must be in the order of their names. */
static void digest_of(const struct item *items, uint32_t count,
                      char out[MD5_TEXT_BYTES])
{
    struct op_buffer b = {0};

    for (uint32_t i = 0; i < count; i++) {
        add_counted(&b, items[i].name);
        add_counted(&b, items[i].type);
        op_buffer_append(&b, items[i].binary ? "\2" : "\1", 1);
        add_counted(&b, items[i].value);
    }
    out[0] = '\0';
    if (!b.failed && count > 0) {
        md5_write(slice_of(b.data, b.len), out);
    }
    op_buffer_done(&b);
}

/* ---- from SQS ---- */

static bool wrong(struct sqs_refusal *refusal, const char *name, const char *why)
{
    return sqs_fault_set(refusal, FAULT_VALUE, "Message (user) attribute '%.64s' %s",
                         name, why);
}

/* A letter or digit of any script, at the start of sound UTF-8 of several bytes. A system
 * without the tables of Unicode takes every character. */
static bool is_letter(const char *text)
{
    static locale_t unicode;
    uint32_t code = 0;

    (void)encoding_utf8_next(slice_of(text, strnlen(text, 4)),
                             &code); /* 0 is no letter */
    if (unicode == NULL) {
        unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    }
    return unicode == NULL || iswalnum_l(code, unicode) != 0;
}

static bool check_name(const char *name, struct sqs_refusal *refusal)
{
    size_t len = strlen(name);

    if (len == 0 || encoding_utf8_count(slice_of(name, len)) > NAME_MAX ||
        name[0] == '.' || name[len - 1] == '.' || strstr(name, "..") != NULL) {
        return wrong(
            refusal, name,
            "needs a name of 1 to 256 characters, without a dot at either end");
    }
    if (strncasecmp(name, "AWS.", 4) == 0 || strncasecmp(name, "Amazon.", 7) == 0) {
        return wrong(
            refusal, name,
            "is invalid: names beginning with 'AWS.' or 'Amazon.' are reserved");
    }
    for (size_t i = 0; i < len; i++) {
        unsigned char at = (unsigned char)name[i];

        if ((at < 0x80 && strchr("_-.", at) == NULL && isalnum(at) == 0) ||
            (at >= 0xc0 && !is_letter(name + i))) {
            return wrong(refusal, name,
                         "may have letters, digits, _ - and . in its name");
        }
    }
    return true;
}

static bool has_type(struct slice type, const char *name)
{
    size_t len = strlen(name);

    return type.len >= len && memcmp(type.data, name, len) == 0 &&
           (type.len == len || type.data[len] == '.');
}

static bool is_number(struct slice value)
{
    char text[64];
    char *end;

    if (value.len == 0 || value.len >= sizeof text) {
        return false;
    }
    memcpy(text, value.data, value.len);
    text[value.len] = '\0';
    (void)strtod(text, &end); /* which reads "0x1f" and "nan", too */
    return *end == '\0' && strspn(text, "+-.0123456789eE") == value.len;
}

static bool read_item(struct sqs_call *c, const char *name, const json_t *value,
                      struct item *item, struct sqs_refusal *refusal)
{
    item->name = slice_text(name);
    item->type = sqs_text(value, "DataType");
    item->binary = has_type(item->type, "Binary");
    if (item->type.len == 0 || item->type.len > NAME_MAX || !xml_holds(item->type) ||
        strpbrk((const char *)item->type.data, "\t\r\n") != NULL ||
        (!item->binary && !has_type(item->type, "String") &&
         !has_type(item->type, "Number"))) {
        return sqs_fault_set(
            refusal, FAULT_VALUE,
            "The type of message (user) attribute '%.64s' is invalid. You "
            "must use only the following supported type prefixes: Binary, "
            "Number, String.",
            name);
    }
    item->value = sqs_text(value, item->binary ? "BinaryValue" : "StringValue");
    if (item->binary && !base64_read(item->value, c->call.arena, &item->value)) {
        return wrong(refusal, name, "has a BinaryValue that is not base64");
    }
    if (item->value.len == 0) {
        return sqs_fault_set(
            refusal, FAULT_VALUE,
            "Message (user) attribute '%.64s' must contain a non-empty value "
            "of type '%.6s'.",
            name, (const char *)item->type.data);
    }
    if (!item->binary && !xml_holds(item->value)) {
        return wrong(refusal, name,
                     "has an invalid character, the set of allowed characters "
                     "is " CONTENTS_CHARACTERS);
    }
    return !has_type(item->type, "Number") || is_number(item->value) ||
           sqs_fault_set(
               refusal, FAULT_VALUE,
               "Can't cast the value of message (user) attribute '%.64s' to a "
               "number.",
               name);
}

static bool read_items(struct sqs_call *c, const json_t *map, bool system,
                       struct item items[ATTRIBUTES], uint32_t *count,
                       struct sqs_refusal *refusal)
{
    const char *name;
    json_t *value;

    if (json_object_size(map) > ATTRIBUTES) {
        return sqs_fault_set(
            refusal, FAULT_VALUE,
            "Number of message attributes [%zu] exceeds the allowed maximum "
            "[%u].",
            json_object_size(map), ATTRIBUTES);
    }
    json_object_foreach((json_t *)(uintptr_t)map, name, value)
    {
        if (system && strcmp(name, "AWSTraceHeader") != 0) {
            return wrong(
                refusal, name,
                "is no message system attribute: AWSTraceHeader is the only one");
        }
        if ((!system && !check_name(name, refusal)) ||
            !read_item(c, name, value, &items[*count], refusal)) {
            return false;
        }
        if (system && !has_type(items[*count].type, "String")) {
            return wrong(refusal, name, "must have the type String");
        }
        (*count)++;
    }
    qsort(items, *count, sizeof *items, by_name);
    return true;
}

static void add_extra(struct pairs *map, const char *name, struct slice text)
{
    if (text.data != NULL) {
        pairs_text(map, name, text);
    }
}

static void store_item(struct pairs *map, const struct item *item, uint32_t number,
                       struct op_buffer *types)
{
    const char *usual = item->binary ? "Binary" : "String";
    struct slice key = item->name;
    char long_name[16];

    if (key.len > LIMIT_ATTRIBUTE_NAME) {
        (void)snprintf(long_name, sizeof long_name, LONG_NAME "%u", number);
        key = slice_text(long_name);
    }
    pack_text(&map->bytes, key);
    if (item->binary) {
        pack_bytes(&map->bytes, item->value);
    } else {
        pack_text(&map->bytes, item->value);
    }
    map->count++;
    if (key.data != item->name.data || !slice_equal(item->type, slice_text(usual))) {
        op_buffer_append(types, key.data, key.len);
        op_buffer_append(types, "\t", 1);
        op_buffer_append(types, item->type.data, item->type.len);
        if (key.data != item->name.data) {
            op_buffer_append(types, "\t", 1);
            op_buffer_append(types, item->name.data, item->name.len);
        }
        op_buffer_append(types, "\n", 1);
    }
}

bool sqs_contents_write(struct sqs_call *c, const json_t *entry, struct slice dedup_id,
                        struct slice group_id, struct contents *out,
                        struct sqs_refusal *refusal)
{
    const json_t *given = sqs_member(entry, "MessageAttributes");
    const json_t *given_system = sqs_member(entry, "MessageSystemAttributes");
    const char *trace = http_header(c->call.http, "X-Amzn-Trace-Id");
    struct item items[ATTRIBUTES], system[ATTRIBUTES];
    uint32_t count = 0, system_count = 0;
    struct pairs map = {0};
    struct op_buffer types = {0};
    bool failed = false;

    *out = (struct contents){0};
    for (const char *at = trace; at != NULL && *at != '\0'; at++) {
        if (*at < ' ' || *at > '~') {
            trace = NULL; /* it is not ours to complain of a header */
            break;
        }
    }
    if ((given != NULL && !read_items(c, given, false, items, &count, refusal)) ||
        (given_system != NULL &&
         !read_items(c, given_system, true, system, &system_count, refusal))) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        store_item(&map, &items[i], i, &types);
        out->bytes += items[i].name.len + items[i].type.len + items[i].value.len;
    }
    if (types.len > 0) {
        pairs_text(&map, TYPES, slice_of(types.data, types.len));
    }
    add_extra(&map, CONTENTS_DEDUP_ID, dedup_id);
    add_extra(&map, CONTENTS_GROUP_ID, group_id);
    if (system_count > 0) {
        pairs_text(&map, CONTENTS_TRACE, system[0].value);
    } else if (trace != NULL) {
        pairs_text(&map, CONTENTS_TRACE, slice_text(trace));
    }
    failed = types.failed;
    op_buffer_done(&types);
    digest_of(items, count, out->digest);
    digest_of(system, system_count, out->system_digest);
    out->attributes = pairs_close(&map, c->call.arena, &failed);
    return !failed || sqs_fault_set(refusal, FAULT_UNAVAILABLE, "out of memory");
}

/* ---- to SQS ---- */

/* "foo.*", "All", or a name. */
static bool is_asked(const json_t *names, struct slice name)
{
    const json_t *item;
    size_t i;

    json_array_foreach(names, i, item)
    {
        struct slice pattern = sqs_slice(item);

        if (slice_equal(pattern, slice_text("All")) ||
            slice_equal(pattern, slice_text("*")) || slice_equal(pattern, name)) {
            return true;
        }
        if (pattern.len >= 2 && memcmp(pattern.data + pattern.len - 2, ".*", 2) == 0 &&
            name.len >= pattern.len - 2 &&
            memcmp(name.data, pattern.data, pattern.len - 2) == 0) {
            return true;
        }
    }
    return false;
}

/* Find the line of a stored name, and set type and full name from it. */
static void read_type(struct slice types, struct item *item)
{
    uint32_t at = 0;

    while (at < types.len) {
        const uint8_t *line = types.data + at;
        const uint8_t *end = memchr(line, '\n', types.len - at);
        uint32_t len = end != NULL ? (uint32_t)(end - line) : types.len - at;
        uint32_t name = item->name.len;

        if (len > name + 1 && memcmp(line, item->name.data, name) == 0 &&
            line[name] == '\t') {
            const uint8_t *type = line + name + 1;
            uint32_t left = len - name - 1;
            const uint8_t *tab = memchr(type, '\t', left);

            item->type = slice_of(type, tab != NULL ? (size_t)(tab - type) : left);
            if (tab != NULL) {
                item->name = slice_of(tab + 1, left - item->type.len - 1);
            }
            return;
        }
        at += len + 1;
    }
}

/* What native producers sent: numbers and flags become text. */
static bool read_value(const struct pack_scalar *value, struct item *item,
                       char text[32])
{
    item->binary = value->type == PACK_BYTES;
    item->type = slice_text(item->binary ? "Binary" : "String");
    item->value = value->bytes;
    switch (value->type) {
    case PACK_INT:
        (void)snprintf(text, 32, value->number.negative ? "%lld" : "%llu",
                       (unsigned long long)value->number.value);
        break;
    case PACK_DOUBLE:
        (void)snprintf(text, 32, "%.17g", value->real);
        break;
    case PACK_BOOL:
        item->value = slice_text(value->boolean ? "true" : "false");
        return true;
    default:
        return value->type == PACK_TEXT || item->binary;
    }
    item->type = slice_text("Number");
    item->value = slice_text(text);
    return true;
}

static json_t *show_items(const struct item *items, uint32_t count)
{
    json_t *shown = json_object();

    for (uint32_t i = 0; i < count; i++) {
        const struct item *item = &items[i];
        struct slice value = item->value;
        char *base64 = item->binary ? malloc(BASE64_BYTES(value.len)) : NULL;
        char name[4 * NAME_MAX + 1];

        if (base64 != NULL) {
            value = slice_of(base64, encoding_to_base64(value, base64));
        }
        (void)snprintf(name, sizeof name, "%.*s", (int)item->name.len,
                       (const char *)item->name.data);
        /* One that is no text is left out. */
        (void)json_object_set_new(
            shown, name,
            json_pack("{s:s%, s:s%}", "DataType", item->type.data,
                      (size_t)item->type.len,
                      item->binary ? "BinaryValue" : "StringValue", value.data,
                      (size_t)value.len));
        free(base64);
    }
    return shown;
}

json_t *sqs_contents_show(const struct op_message *message, const json_t *names,
                          char digest[MD5_TEXT_BYTES])
{
    struct item items[LIMIT_ATTRIBUTES];
    char texts[LIMIT_ATTRIBUTES][32];
    struct pack_scalar types, value;
    struct pack_reader r;
    uint32_t stored = 0, count = 0;

    digest[0] = '\0';
    pack_reader_init(&r, message->attributes);
    if (names == NULL || message->attributes.len == 0 ||
        pack_read_map(&r, &stored) != HF_OK) {
        return NULL;
    }
    if (!pairs_find(message->attributes, TYPES, &types)) {
        types.bytes = (struct slice){0};
    }
    for (uint32_t i = 0; i < stored && i < LIMIT_ATTRIBUTES; i++) {
        struct item *item = &items[count];

        if (pack_read_bytes(&r, &item->name) != HF_OK ||
            pack_read_scalar(&r, &value) != HF_OK) {
            break;
        }
        if (!read_value(&value, item, texts[count])) {
            continue;
        }
        read_type(types.bytes, item);
        /* Also "AWS.Name.1", unless its line has named it. */
        if ((item->name.len < 4 || memcmp(item->name.data, "AWS.", 4) != 0) &&
            is_asked(names, item->name)) {
            count++;
        }
    }
    if (count == 0) {
        return NULL;
    }
    qsort(items, count, sizeof *items, by_name);
    digest_of(items, count, digest);
    return show_items(items, count);
}
