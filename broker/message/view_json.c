/* view_json.c: see view_json.h. */
#include "broker/message/view_json.h"

#include "broker/message/json_memory.h"
#include "broker/message/text.h"
#include "broker/message/view.h"
#include "proto/encoding.h"

#include <stdio.h>
#include <stdlib.h>

/* Ample for the largest message in base64, with its names once more in the marker. */
#define ARENA_BYTES (16 * (size_t)LIMIT_MESSAGE_BYTES)

json_t *view_json_text(struct slice text)
{
    return json_stringn_nocheck(text.len > 0 ? (const char *)text.data : "", text.len);
}

static json_t *json_of_value(const struct view_attribute *a)
{
    switch (a->type) {
    case VIEW_NULL:
        return json_null();
    case VIEW_BOOLEAN:
        return json_boolean(a->value.boolean);
    case VIEW_NUMBER:
        return a->value.type == PACK_DOUBLE
                   ? json_real(a->value.real)
                   : json_integer((json_int_t)a->value.number.value);
    default:
        return view_json_text(a->text);
    }
}

static json_t *json_of_attributes(const struct message_view *view)
{
    json_t *object = json_object();

    for (uint32_t i = 0; i < view->count; i++) {
        const struct view_attribute *a = &view->attributes[i];

        if (json_object_setn_new_nocheck(object, (const char *)a->name.data,
                                         a->name.len, json_of_value(a)) != 0) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

static json_t *json_of_keys(const struct message_view *view)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < view->key_count; i++) {
        if (json_array_append_new(list, view_json_text(view->keys[i])) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

bool view_json_add(json_t *message, struct slice attributes, struct slice keys)
{
    const struct op_message m = {.attributes = attributes, .keys = keys};
    const struct view_request request = {.protocol = PROTOCOL_JSON};
    struct message_view view;
    struct arena arena;
    bool added;

    if (attributes.data == NULL && keys.data == NULL) {
        return true;
    }
    arena_init(&arena, ARENA_BYTES);
    added = message_view(&m, &request, &arena, &view);
    if (added && attributes.data != NULL) {
        added =
            json_object_set_new(message, "attributes", json_of_attributes(&view)) == 0;
    }
    if (added && keys.data != NULL) {
        added = json_object_set_new(message, "keys", json_of_keys(&view)) == 0;
    }
    if (added && view.marker.data != NULL) {
        json_t *marker =
            json_memory_load((const char *)view.marker.data, view.marker.len, 0, NULL);

        added = json_object_set_new(message, VIEW_JSON_MARKER, marker) == 0;
    }
    if (arena.failed) {
        json_memory_count_failure();
    }
    arena_done(&arena);
    return added;
}

bool view_json_add_bytes(json_t *object, const char *name, struct slice bytes)
{
    char with_suffix[LIMIT_ATTRIBUTE_NAME + sizeof VIEW_BASE64_SUFFIX];
    char *text;
    json_t *json;

    if (text_fits(TEXT_UTF8, bytes)) {
        return json_object_set_new_nocheck(object, name, view_json_text(bytes)) == 0;
    }
    text = malloc(BASE64_BYTES(bytes.len));
    if (text == NULL) {
        json_memory_count_failure();
        return false;
    }
    json = view_json_text(slice_of(text, encoding_to_base64(bytes, text)));
    free(text);
    (void)snprintf(with_suffix, sizeof with_suffix, "%s" VIEW_BASE64_SUFFIX, name);
    return json_object_set_new_nocheck(object, with_suffix, json) == 0;
}
