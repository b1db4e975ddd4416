/* view.c: see view.h. */
#include "broker/message/view.h"

#include "broker/message/text.h"
#include "proto/encoding.h"

#include <inttypes.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>

#define ADDED_MAX 3u /* VIEW_TAG, VIEW_KEYS, VIEW_MARKER */

/* What a protocol can carry. */
static const struct rules {
    enum text_set text; /* in values, tags, keys and groups */
    enum text_set names;
    bool binary_body;
    bool binary_type; /* of attributes */
    bool tag, keys;   /* it has such fields */
} protocols[] = {
    /* Body, tag and group are left to the caller, whose member names say "base64". */
    [PROTOCOL_JSON] = {TEXT_UTF8, TEXT_NO_NUL, .tag = true, .keys = true},
    /* Its JSON form allows the same characters as its XML form. */
    [PROTOCOL_SQS] = {TEXT_XML, TEXT_XML, .binary_type = true},
    [PROTOCOL_MNS] = {TEXT_XML, TEXT_XML, .binary_type = true, .tag = true},
    [PROTOCOL_ROCKETMQ] = {TEXT_NO_NUL, TEXT_NO_NUL, .binary_body = true, .tag = true,
                           .keys = true},
};

struct builder {
    const struct view_request *request;
    const struct rules *rules;
    bool json;
    struct arena *arena;
    struct message_view view;
    json_t *marker;   /* NULL while there is nothing to say */
    unsigned renames; /* makes replacement names unique */
    bool failed;      /* out of memory */
};

/* ---- memory ---- */

static struct slice keep(struct builder *b, const char *text)
{
    const char *copy = arena_copy(b->arena, text, strlen(text) + 1);

    b->failed = b->failed || copy == NULL;
    return slice_text(copy != NULL ? copy : "");
}

static struct slice base64_of(struct builder *b, struct slice bytes)
{
    char *text = arena_get(b->arena, BASE64_BYTES(bytes.len));

    b->failed = b->failed || text == NULL;
    return text != NULL ? slice_of(text, encoding_to_base64(bytes, text))
                        : slice_text("");
}

static json_t *json_of(struct slice text)
{
    return json_stringn((const char *)text.data, text.len);
}

/* Takes the value. */
static struct slice json_text(struct builder *b, json_t *value)
{
    size_t len = json_dumpb(value, NULL, 0, JSON_COMPACT);
    char *text = len > 0 ? arena_get(b->arena, len) : NULL;

    if (text == NULL || json_dumpb(value, text, len, JSON_COMPACT) != len) {
        b->failed = true;
    }
    json_decref(value);
    return b->failed ? slice_text("") : slice_of(text, len);
}

/* ---- the marker ---- */

/* Takes the value. */
static void mark(struct builder *b, const char *member, json_t *value)
{
    if (b->marker == NULL) {
        b->marker = json_object();
    }
    b->failed = json_object_set_new(b->marker, member, value) != 0 || b->failed;
}

static void mark_attribute(struct builder *b, const char *member, struct slice name,
                           struct slice text)
{
    if (json_object_get(b->marker, member) == NULL) {
        mark(b, member, json_object());
    }
    if (json_object_setn_new(json_object_get(b->marker, member),
                             (const char *)name.data, name.len, json_of(text)) != 0) {
        b->failed = true;
    }
}

/* ---- values ---- */

static const char *show_bytes(struct builder *b, const struct sent_attribute *sent,
                              struct view_attribute *a)
{
    struct slice bytes = sent->value.bytes;
    bool number = notes_sqs_type_is(sent->sqs_type, "Number") ||
                  slice_equal(sent->mns_type, slice_text("NUMBER"));

    if (text_fits(b->rules->text, bytes) &&
        (sent->value.type == PACK_TEXT || !b->rules->binary_type)) {
        /* JSON readers would round "1.50" or a long number, so it stays a string. */
        a->type = number && !b->json ? VIEW_NUMBER : VIEW_TEXT;
        a->text = bytes;
        return NULL;
    }
    a->text = base64_of(b, bytes);
    a->type = b->rules->binary_type ? VIEW_BINARY : VIEW_TEXT;
    return b->rules->binary_type ? NULL : "base64";
}

static const char *show_number(struct builder *b, struct view_attribute *a)
{
    const struct pack_number *whole = &a->value.number;
    char text[TEXT_NUMBER_BYTES];
    bool fits;

    if (a->value.type == PACK_DOUBLE) {
        text_of_real(a->value.real, text);
        fits = isfinite(a->value.real);
    } else {
        (void)snprintf(text, sizeof text, "%s%" PRIu64, whole->negative ? "-" : "",
                       whole->negative ? 0 - whole->value : whole->value);
        fits = !b->json || whole->negative || whole->value <= INT64_MAX;
    }
    a->text = keep(b, text);
    a->type = fits ? VIEW_NUMBER : VIEW_TEXT;
    return fits ? NULL : "number";
}

/* Set everything but the name. Returns the word for the marker, or NULL. */
static const char *show_value(struct builder *b, const struct sent_attribute *sent,
                              struct view_attribute *a)
{
    a->value = sent->value;
    if (b->request->protocol == PROTOCOL_SQS) {
        a->declared = sent->sqs_type;
    } else if (b->request->protocol == PROTOCOL_MNS) {
        a->declared = sent->mns_type;
    }
    switch (sent->value.type) {
    case PACK_TEXT:
    case PACK_BYTES:
        return show_bytes(b, sent, a);
    case PACK_INT:
    case PACK_DOUBLE:
        return show_number(b, a);
    case PACK_BOOL:
        a->type = VIEW_BOOLEAN;
        a->text = slice_text(sent->value.boolean ? "true" : "false");
        return NULL;
    default:
        a->type = b->json ? VIEW_NULL : VIEW_TEXT;
        a->text = slice_text("null");
        return b->json ? NULL : "null";
    }
}

/* ---- names ---- */

static bool is_taken(const struct builder *b, struct slice name)
{
    for (uint32_t i = 0; i < b->view.count; i++) {
        struct slice other = b->view.attributes[i].name;

        if (other.data != NULL && slice_equal(other, name)) {
            return true;
        }
    }
    return false;
}

static bool is_usable(const struct builder *b, struct slice name)
{
    return name.len > 0 && text_fits(b->rules->names, name) &&
           (b->json || (!slice_equal(name, slice_text(VIEW_MARKER)) &&
                        !slice_equal(name, slice_text(VIEW_TAG)) &&
                        !slice_equal(name, slice_text(VIEW_KEYS))));
}

/* Choose a free name that ends with the suffix. Returns true if the rest of it differs from
 * the original. */
static bool choose_name(struct builder *b, struct slice original, const char *suffix,
                        struct slice *out)
{
    size_t room = sizeof "_4294967295" + strlen(suffix);
    char *name = arena_get(b->arena, original.len + room);
    bool changed = !is_usable(b, original);

    if (name == NULL) {
        b->failed = true;
        return false;
    }
    memcpy(name, original.data, original.len);
    text_mend(b->rules->names, name, original.len, '_');
    memcpy(name + original.len, suffix, strlen(suffix) + 1);
    while (!is_usable(b, slice_text(name)) || is_taken(b, slice_text(name))) {
        (void)snprintf(name + original.len, room, "_%u%s", ++b->renames, suffix);
        changed = true;
    }
    *out = slice_text(name);
    return changed;
}

/* ---- attributes ---- */

static bool is_wanted(const struct builder *b, struct slice name)
{
    return b->request->wanted == NULL || b->request->wanted(b->request->ctx, name);
}

/* How an attribute differs from the one that was sent. */
struct change {
    const char *value;
    struct slice original; /* its name */
    bool renamed;
};

static bool has_suffix(const struct builder *b, const struct change *change)
{
    return b->json && change->value != NULL && strcmp(change->value, "base64") == 0;
}

/* Names are chosen before the selection, so they do not depend on it. Attributes that can
 * keep their names choose first. */
static void name_attributes(struct builder *b, const struct sent_attributes *sent,
                            struct change *changes)
{
    for (uint32_t i = 0; i < sent->count; i++) {
        const struct sent_attribute *s = &sent->items[i];
        struct view_attribute *a = &b->view.attributes[b->view.count];
        struct change *change = &changes[b->view.count];

        if (!b->json && s->note_of == b->request->protocol && !b->request->with_notes) {
            continue;
        }
        *change = (struct change){.value = show_value(b, s, a), .original = s->name};
        if (is_usable(b, s->name) && !(sent->renamed && is_taken(b, s->name)) &&
            !has_suffix(b, change)) {
            a->name = s->name;
        }
        b->view.count++;
    }
    for (uint32_t i = 0; i < b->view.count; i++) {
        struct view_attribute *a = &b->view.attributes[i];

        if (a->name.data == NULL) {
            changes[i].renamed = choose_name(
                b, changes[i].original,
                has_suffix(b, &changes[i]) ? VIEW_BASE64_SUFFIX : "", &a->name);
        }
    }
}

static void select_attributes(struct builder *b, const struct change *changes)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < b->view.count; i++) {
        const struct view_attribute *a = &b->view.attributes[i];

        if (!is_wanted(b, a->name) &&
            !(changes[i].renamed && is_wanted(b, changes[i].original))) {
            continue;
        }
        if (changes[i].value != NULL) {
            mark_attribute(b, "values", a->name, slice_text(changes[i].value));
        }
        if (changes[i].renamed) {
            mark_attribute(b, "names", a->name, base64_of(b, changes[i].original));
        }
        b->view.attributes[count++] = *a;
    }
    b->view.count = count;
}

static void add_text(struct builder *b, const char *name, struct slice text)
{
    b->view.attributes[b->view.count++] =
        (struct view_attribute){.name = slice_text(name), .text = text};
}

/* ---- the other fields ---- */

static struct slice show_field(struct builder *b, const char *member,
                               struct slice bytes)
{
    if (b->json || text_fits(b->rules->text, bytes)) {
        return bytes;
    }
    mark(b, member, json_string("base64"));
    return base64_of(b, bytes);
}

static void show_keys(struct builder *b, struct slice keys)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, keys);
    if (keys.len == 0 || pack_read_array(&r, &count) != HF_OK) {
        return;
    }
    for (uint32_t i = 0; i < count && i < LIMIT_KEYS; i++) {
        struct slice *key = &b->view.keys[i];

        if (pack_read_bytes(&r, key) != HF_OK) {
            return;
        }
        b->view.key_count++;
        if (text_fits(b->rules->text, *key)) {
            continue;
        }
        *key = base64_of(b, *key);
        if (json_object_get(b->marker, "keys") == NULL) {
            mark(b, "keys", json_array());
        }
        if (json_array_append_new(json_object_get(b->marker, "keys"),
                                  json_integer(i)) != 0) {
            b->failed = true;
        }
    }
}

static void add_keys(struct builder *b)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < b->view.key_count; i++) {
        if (json_array_append_new(list, json_of(b->view.keys[i])) != 0) {
            b->failed = true;
        }
    }
    add_text(b, VIEW_KEYS, json_text(b, list));
}

static void show_fields(struct builder *b, const struct op_message *m)
{
    b->view.body = b->rules->binary_body ? m->body : show_field(b, "body", m->body);
    /* RocketMQ has a field for it. */
    if (b->view.gzip && b->request->protocol != PROTOCOL_ROCKETMQ) {
        mark(b, "compression", json_string("gzip"));
    }
    b->view.group = show_field(b, "group", m->group);
    if (b->rules->tag) {
        b->view.tag = show_field(b, "tag", m->tag);
    } else if (m->tag.len > 0 && is_wanted(b, slice_text(VIEW_TAG))) {
        add_text(b, VIEW_TAG, show_field(b, "tag", m->tag));
    }
    if (b->rules->keys || (m->keys.len > 0 && is_wanted(b, slice_text(VIEW_KEYS)))) {
        show_keys(b, m->keys);
    }
    if (!b->rules->keys && b->view.key_count > 0) {
        add_keys(b);
    }
}

bool message_view(const struct op_message *m, const struct view_request *request,
                  struct arena *arena, struct message_view *out)
{
    struct builder b = {.request = request,
                        .rules = &protocols[request->protocol],
                        .json = request->protocol == PROTOCOL_JSON,
                        .arena = arena};
    struct sent_attributes sent;
    struct change *changes;

    if (!notes_read(m->attributes, arena, &sent)) {
        return false;
    }
    b.view.gzip = sent.gzip;
    b.view.attributes =
        arena_get(arena, (sent.count + ADDED_MAX) * sizeof *b.view.attributes);
    changes = arena_get(arena, (sent.count + 1) * sizeof *changes);
    if (b.view.attributes == NULL || changes == NULL) {
        return false;
    }
    name_attributes(&b, &sent, changes);
    if (b.failed) {
        return false;
    }
    select_attributes(&b, changes);
    show_fields(&b, m);
    if (request->protocol == PROTOCOL_ROCKETMQ && sent.rocketmq_tag.len > 0) {
        b.view.tag = show_field(&b, "tag", sent.rocketmq_tag);
    }
    if (b.marker != NULL) {
        b.view.marker = json_text(&b, b.marker);
    }
    if (b.view.marker.data != NULL && !b.json) {
        add_text(&b, VIEW_MARKER, b.view.marker);
    }
    if (!b.failed) {
        *out = b.view;
    }
    return !b.failed;
}
