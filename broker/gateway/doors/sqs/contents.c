/* contents.c: see contents.h. */
#include "broker/gateway/doors/sqs/contents.h"

#include "broker/gateway/doors/sqs/settings.h"
#include "broker/gateway/codec/xml.h"
#include "broker/message/text.h"
#include "broker/message/view.h"
#include "broker/message/view_json.h"
#include "proto/limits.h"
#include "proto/slice_ops.h"

#include <ctype.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <wctype.h>

#define ATTRIBUTES 10u /* of a message in SQS */
#define NAME_MAX   256u

struct item {
    struct slice name;
    struct slice type;
    struct slice value;
    struct slice text; /* in a response: the value, or its base64 */
    bool binary;
};

/* ---- digests ---- */

static int by_name(const void *a, const void *b)
{
    return slice_compare(((const struct item *)a)->name,
                         ((const struct item *)b)->name);
}

static void add_counted(struct op_buffer *b, struct slice s)
{
    uint8_t len[4] = {(uint8_t)(s.len >> 24), (uint8_t)(s.len >> 16),
                      (uint8_t)(s.len >> 8), (uint8_t)s.len};

    op_buffer_append(b, len, sizeof len);
    op_buffer_append(b, s.data, s.len);
}

/* The items must be in the order of their names. False: out of memory. */
static bool digest_of(const struct item *items, uint32_t count,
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
    return count == 0 || out[0] != '\0';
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
                         "can contain only letters, digits, _ - and . in its name");
        }
    }
    return true;
}

/* The API reserves these members, and Amazon rejects them too. Some SDKs send them empty. */
static bool has_list_values(const json_t *value)
{
    return json_array_size(json_object_get(value, "StringListValues")) > 0 ||
           json_array_size(json_object_get(value, "BinaryListValues")) > 0 ||
           json_object_size(json_object_get(value, "StringListValue")) > 0 ||
           json_object_size(json_object_get(value, "BinaryListValue")) > 0;
}

static bool read_item(struct sqs_call *c, const char *name, const json_t *value,
                      struct item *item, struct sqs_refusal *refusal)
{
    if (has_list_values(value)) {
        return sqs_fault_set(refusal, FAULT_UNSUPPORTED,
                             "Message attribute list values in SendMessage operation "
                             "are not supported.");
    }
    item->name = slice_text(name);
    item->type = sqs_text(value, "DataType");
    item->binary = notes_sqs_type_is(item->type, "Binary");
    if (item->type.len == 0 || item->type.len > NAME_MAX || !xml_holds(item->type) ||
        strpbrk((const char *)item->type.data, "\t\r\n") != NULL ||
        (!item->binary && !notes_sqs_type_is(item->type, "String") &&
         !notes_sqs_type_is(item->type, "Number"))) {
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
    return !notes_sqs_type_is(item->type, "Number") || text_is_number(item->value) ||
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
                "is not a message system attribute: only AWSTraceHeader is supported");
        }
        if ((!system && !check_name(name, refusal)) ||
            !read_item(c, name, value, &items[*count], refusal)) {
            return false;
        }
        if (system && !notes_sqs_type_is(items[*count].type, "String")) {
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
    char long_name[sizeof NOTE_SQS_LONG_NAME "4294967295"];

    if (key.len > LIMIT_ATTRIBUTE_NAME) {
        (void)snprintf(long_name, sizeof long_name, NOTE_SQS_LONG_NAME "%u", number);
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
        pairs_text(&map, NOTE_SQS_TYPES, slice_of(types.data, types.len));
    }
    add_extra(&map, NOTE_SQS_DEDUP_ID, dedup_id);
    add_extra(&map, NOTE_SQS_GROUP_ID, group_id);
    if (system_count > 0) {
        pairs_text(&map, NOTE_SQS_TRACE, system[0].value);
    } else if (trace != NULL) {
        pairs_text(&map, NOTE_SQS_TRACE, slice_text(trace));
    }
    failed = types.failed;
    op_buffer_done(&types);
    failed |= !digest_of(items, count, out->digest);
    failed |= !digest_of(system, system_count, out->system_digest);
    out->attributes = pairs_close(&map, c->call.arena, &failed);
    return !failed || sqs_fault_set(refusal, FAULT_UNAVAILABLE, "out of memory");
}

/* ---- to SQS ---- */

/* "foo.*", "All", or a name. */
static bool is_asked(const void *ctx, struct slice name)
{
    const json_t *names = ctx;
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

static struct item item_of(const struct view_attribute *a)
{
    bool binary = a->type == VIEW_BINARY;
    const char *type = binary ? "Binary" : a->type == VIEW_NUMBER ? "Number" : "String";

    return (struct item){.name = a->name,
                         .type = a->declared.len > 0 ? a->declared : slice_text(type),
                         .value = binary ? a->value.bytes : a->text,
                         .text = a->text,
                         .binary = binary};
}

static json_t *show_items(const struct item *items, uint32_t count)
{
    json_t *shown = json_object();

    for (uint32_t i = 0; i < count; i++) {
        const struct item *item = &items[i];
        json_t *value = sqs_with(json_object(), "DataType", view_json_text(item->type));

        value = sqs_with(value, item->binary ? "BinaryValue" : "StringValue",
                         view_json_text(item->text));
        if (json_object_setn_new_nocheck(shown, (const char *)item->name.data,
                                         item->name.len, value) != 0) {
            json_decref(shown);
            return NULL;
        }
    }
    return shown;
}

struct slice sqs_contents_note(const struct op_message *m, const char *name)
{
    struct pack_scalar value;

    return pairs_find(m->attributes, name, &value) && value.type == PACK_TEXT &&
                   xml_holds(value.bytes)
               ? value.bytes
               : (struct slice){0};
}

json_t *sqs_contents_show(const struct sqs_call *c, json_t *shown,
                          const struct op_message *message, struct slice *group)
{
    const struct view_request request = {
        .protocol = PROTOCOL_SQS,
        .wanted = is_asked,
        .ctx = sqs_member(c->input, "MessageAttributeNames")};
    struct op_message m = *message;
    char digest[MD5_TEXT_BYTES];
    struct message_view view;
    struct item *items;

    m.group = *group;
    if (!message_view(&m, &request, c->call.arena, &view) ||
        (items = arena_get(c->call.arena, (view.count + 1) * sizeof *items)) == NULL) {
        json_decref(shown);
        return NULL;
    }
    *group = view.group;
    md5_write(view.body, digest);
    shown = sqs_with_ascii(shown, "MD5OfBody", digest);
    shown = sqs_with(shown, "Body", view_json_text(view.body));
    if (view.count == 0) {
        return shown;
    }
    for (uint32_t i = 0; i < view.count; i++) {
        items[i] = item_of(&view.attributes[i]);
    }
    qsort(items, view.count, sizeof *items, by_name);
    if (!digest_of(items, view.count, digest)) {
        json_decref(shown);
        return NULL;
    }
    shown = sqs_with_ascii(shown, "MD5OfMessageAttributes", digest);
    return sqs_with(shown, "MessageAttributes", show_items(items, view.count));
}
