/* properties.c: see properties.h. */
#include "broker/gateway/doors/mns/properties.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/pairs.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- from MNS ---- */

/* Written back it is the same text. */
static bool is_plain_number(struct slice text, int64_t *out)
{
    char again[24];

    if (!signed_read(text, out)) {
        return false;
    }
    (void)snprintf(again, sizeof again, "%" PRId64, *out);
    return slice_equal(text, slice_text(again));
}

static void add_type(struct op_buffer *types, struct slice name, struct slice type)
{
    op_buffer_append(types, name.data, name.len);
    op_buffer_append(types, "\t", 1);
    op_buffer_append(types, type.data, type.len);
    op_buffer_append(types, "\n", 1);
}

static bool add_value(struct mns_call *c, struct slice name, struct slice value,
                      struct slice type, struct pairs *map, struct op_buffer *types)
{
    int64_t number;

    pack_text(&map->bytes, name);
    map->count++;
    if (slice_equal(type, slice_text("BINARY"))) {
        struct slice bytes;

        if (!base64_read(value, c->call.arena, &bytes)) {
            return false;
        }
        pack_bytes(&map->bytes, bytes);
    } else if (slice_equal(type, slice_text("NUMBER")) &&
               is_plain_number(value, &number)) {
        pack_int(&map->bytes, number);
    } else if (slice_equal(type, slice_text("BOOLEAN")) &&
               (slice_equal(value, slice_text("true")) ||
                slice_equal(value, slice_text("false")))) {
        pack_bool(&map->bytes, value.len == 4);
    } else {
        pack_text(&map->bytes, value);
        if (!slice_equal(type, slice_text("STRING"))) {
            add_type(types, name, type);
            return notes_mns_type_fits(type, value);
        }
    }
    return true;
}

static bool read_one(struct mns_call *c, const struct xml *property, const char *prefix,
                     struct pairs *map, struct op_buffer *types,
                     struct mns_refusal *refusal)
{
    static const char *const known[] = {"STRING", "NUMBER", "BOOLEAN", "BINARY"};
    struct slice given = xml_find_text(property, "Name");
    struct slice type = xml_find_text(property, "Type");
    struct slice name = slice_text(arena_print(
        c->call.arena, "%s%.*s", prefix, (int)given.len, (const char *)given.data));
    bool sound = type.len == 0;

    if (given.len == 0 || name.len > LIMIT_ATTRIBUTE_NAME ||
        strpbrk((const char *)name.data, "\t\n") != NULL ||
        (*prefix == '\0' && name.len >= 4 && memcmp(name.data, "MNS.", 4) == 0)) {
        return mns_fault_set(
            refusal, MNS_FAULT_ARGUMENT,
            "the Name of a property must have 1 to %zu bytes, no tab or line feed, "
            "and must not begin with MNS.",
            LIMIT_ATTRIBUTE_NAME - strlen(prefix));
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        sound = sound || slice_equal(type, slice_text(known[i]));
    }
    if (!sound || !add_value(c, name, xml_find_text(property, "Value"),
                             type.len > 0 ? type : slice_text("STRING"), map, types)) {
        return mns_fault_set(
            refusal, MNS_FAULT_ARGUMENT,
            "the property %.*s needs a Type of STRING, NUMBER, BOOLEAN or BINARY, "
            "and a Value of that type",
            (int)given.len, (const char *)given.data);
    }
    return true;
}

static bool read_all(struct mns_call *c, const struct xml *properties,
                     const char *prefix, struct pairs *map, struct op_buffer *types,
                     struct mns_refusal *refusal)
{
    const struct xml *one = properties != NULL ? properties->first : NULL;

    for (; one != NULL; one = one->next) {
        if (map->count + 2 > LIMIT_ATTRIBUTES) {
            return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                                 "a message can have at most %u properties",
                                 LIMIT_ATTRIBUTES - 2);
        }
        if (!read_one(c, one, prefix, map, types, refusal)) {
            return false;
        }
    }
    return true;
}

bool mns_properties_read(struct mns_call *c, const struct xml *message,
                         struct slice topic, struct slice *out,
                         struct mns_refusal *refusal)
{
    struct op_buffer types = {0};
    struct pairs map = {0};
    bool failed = false;

    *out = (struct slice){0};
    if (!read_all(c, xml_find(message, "UserProperties"), "", &map, &types, refusal) ||
        !read_all(c, xml_find(message, "SystemProperties"), NOTE_MNS_SYSTEM, &map,
                  &types, refusal)) {
        op_buffer_done(&types);
        pairs_drop(&map);
        return false;
    }
    if (types.len > 0) {
        pairs_text(&map, NOTE_MNS_TYPES, slice_of(types.data, types.len));
    }
    if (topic.data != NULL) {
        pairs_text(&map, NOTE_MNS_TOPIC, topic);
    }
    failed = types.failed;
    op_buffer_done(&types);
    *out = pairs_close(&map, c->call.arena, &failed);
    return !failed || mns_fault_set(refusal, MNS_FAULT_UNAVAILABLE, "out of memory");
}

/* ---- to MNS ---- */

static struct slice type_of(const struct view_attribute *a)
{
    static const char *const names[] = {[VIEW_TEXT] = "STRING",
                                        [VIEW_NUMBER] = "NUMBER",
                                        [VIEW_BOOLEAN] = "BOOLEAN",
                                        [VIEW_BINARY] = "BINARY"};

    return a->declared.len > 0 ? a->declared : slice_text(names[a->type]);
}

static bool is_system(struct slice name)
{
    size_t len = strlen(NOTE_MNS_SYSTEM);

    return name.len > len && memcmp(name.data, NOTE_MNS_SYSTEM, len) == 0;
}

void mns_properties_value(struct op_buffer *body, const char *name, struct slice text)
{
    if (text.len > 0) {
        xml_text(body, name, text);
        return;
    }
    /* The Python client takes an element without a child node for a missing one, and then
     * rejects a whole batch. It reads an empty comment as the empty text. */
    xml_open(body, name);
    xml_raw(body, "<!---->");
    xml_close(body, name);
}

/* The PHP SDK loses properties, and the later messages of a batch, unless white space follows each
 * field of a property and the system properties come first. */
static void write_list(const struct message_view *view, bool system,
                       struct op_buffer *body)
{
    const char *list = system ? "SystemProperties" : "UserProperties";
    const char *item = system ? "SystemPropertyValue" : "PropertyValue";
    size_t skip = system ? strlen(NOTE_MNS_SYSTEM) : 0;
    bool begun = false;

    for (uint32_t i = 0; i < view->count; i++) {
        const struct view_attribute *a = &view->attributes[i];

        if (is_system(a->name) != system) {
            continue;
        }
        if (!begun) {
            xml_open(body, list);
            begun = true;
        }
        xml_open(body, item);
        xml_text(body, "Name", slice_of(a->name.data + skip, a->name.len - skip));
        op_buffer_append(body, "\n", 1);
        mns_properties_value(body, "Value", a->text);
        op_buffer_append(body, "\n", 1);
        xml_text(body, "Type", type_of(a));
        op_buffer_append(body, "\n", 1);
        xml_close(body, item);
    }
    if (begun) {
        xml_close(body, list);
    }
}

bool mns_properties_view(struct mns_call *c, const struct op_message *m,
                         struct message_view *out)
{
    const struct view_request request = {.protocol = PROTOCOL_MNS};

    if (!message_view(m, &request, c->call.arena, out)) {
        call_refuse_memory(&c->call);
        return false;
    }
    return true;
}

void mns_properties_write(const struct message_view *view, struct op_buffer *body)
{
    if (view->group.len > 0) {
        xml_text(body, "MessageGroupId", view->group);
    }
    if (view->tag.len > 0) {
        xml_text(body, "MessageTag", view->tag);
    }
    write_list(view, true, body);
    write_list(view, false, body);
}
