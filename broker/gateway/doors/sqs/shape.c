/* shape.c: see shape.h. */
#include "broker/gateway/doors/sqs/shape.h"

#include "broker/gateway/codec/xml.h"
#include "broker/message/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEPTH 8u /* Entry.n.MessageAttribute.m.Value.DataType has 6 */

/* A list or map of the JSON protocol, and how its elements are called in the other one.
 * `key`: it is a map, and each element has its key and value under these names. */
struct shape {
    const char *json;
    const char *element;
    const char *key, *value;
};

/* For requests the first row with the element counts, for answers that with the name. */
static const struct shape shapes[] = {
    {"Attributes", "Attribute", "Name", "Value"},
    {"Tags", "Tag", "Key", "Value"},
    {"MessageAttributes", "MessageAttribute", "Name", "Value"},
    {"MessageSystemAttributes", "MessageSystemAttribute", "Name", "Value"},
    {"AttributeNames", "AttributeName", NULL, NULL},
    {"MessageAttributeNames", "MessageAttributeName", NULL, NULL},
    {"MessageSystemAttributeNames", "MessageSystemAttributeName", NULL, NULL},
    {"TagKeys", "TagKey", NULL, NULL},
    {"AWSAccountIds", "AWSAccountId", NULL, NULL},
    {"Actions", "ActionName", NULL, NULL},
    {"Entries", "SendMessageBatchRequestEntry", NULL, NULL},
    {"Entries", "DeleteMessageBatchRequestEntry", NULL, NULL},
    {"Entries", "ChangeMessageVisibilityBatchRequestEntry", NULL, NULL},
    {"QueueUrls", "QueueUrl", NULL, NULL},
    {"queueUrls", "QueueUrl", NULL, NULL},
    {"Messages", "Message", NULL, NULL},
    {"Failed", "BatchResultErrorEntry", NULL, NULL},
    {"Results", "ListMessageMoveTasksResultEntry", NULL, NULL},
    {"Tags", "Tags", "Key", "Value"}, /* so TagQueue of the Java SDK */
};

#define SHAPES (sizeof shapes / sizeof shapes[0])

/* ---- requests ---- */

/* Null, and an empty list or map, stand for an absent member: PHP writes an empty map as []. */
static bool fits(const json_t *value, bool is_map)
{
    if (json_is_array(value)) {
        return !is_map || json_array_size(value) == 0;
    }
    if (json_is_object(value)) {
        return is_map || json_object_size(value) == 0;
    }
    return value == NULL || json_is_null(value);
}

static const char *find_mismatch(const json_t *object)
{
    for (size_t i = 0; i < SHAPES; i++) {
        if (!fits(json_object_get(object, shapes[i].json), shapes[i].key != NULL)) {
            return shapes[i].json;
        }
    }
    return fits(json_object_get(object, "tags"), true) ? NULL : "tags";
}

const char *sqs_shape_find_mismatch(const json_t *input)
{
    const json_t *entries = json_object_get(input, "Entries");
    const char *name = find_mismatch(input);

    for (size_t i = 0; name == NULL && i < json_array_size(entries); i++) {
        name = find_mismatch(json_array_get(entries, i));
    }
    return name;
}

struct reading {
    json_t *flat; /* objects in objects: a name is split at its dots */
    unsigned count;
    bool failed;
};

static void put(void *ctx, const char *name, const char *text, size_t len)
{
    struct reading *r = ctx;
    json_t *at = r->flat;
    json_t *value = json_stringn(text, len);
    char part[128];

    for (unsigned depth = 0; !r->failed; depth++) {
        size_t part_len = strcspn(name, ".");
        json_t *inner;

        if (part_len >= sizeof part || depth == DEPTH) {
            break; /* nobody knows such a name */
        }
        memcpy(part, name, part_len);
        part[part_len] = '\0';
        if (name[part_len] == '\0') {
            r->failed = json_object_set(at, part, value) != 0;
            break;
        }
        inner = json_object_get(at, part);
        if (!json_is_object(inner)) {
            inner = json_object();
            r->failed = json_object_set_new(at, part, inner) != 0;
        }
        at = inner;
        name += part_len + 1;
    }
    r->failed = r->failed || value == NULL || ++r->count > SHAPE_PARAMETERS;
    json_decref(value);
}

static json_t *reshape(const json_t *flat);

struct numbered {
    unsigned long number;
    json_t *value;
};

static int by_number(const void *a, const void *b)
{
    const struct numbered *x = a;
    const struct numbered *y = b;

    return (x->number > y->number) - (x->number < y->number);
}

/* Add one element of a list or map. */
static bool add(json_t *whole, const struct shape *shape, const json_t *element)
{
    json_t *inner = json_is_object(element) ? reshape(element)
                                            : json_incref((json_t *)(uintptr_t)element);
    const char *key;
    bool added;

    if (shape->key == NULL) {
        return json_array_append_new(whole, inner) == 0;
    }
    key = json_string_value(json_object_get(inner, shape->key));
    if (key != NULL &&
        strlen(key) != json_string_length(json_object_get(inner, shape->key))) {
        json_decref(inner);
        return false; /* the name would be cut at its NUL */
    }
    /* A name without a value stays visible: as null it is refused like any wrong value. */
    added = key == NULL || json_object_set(whole, key,
                                           json_object_get(inner, shape->value) != NULL
                                               ? json_object_get(inner, shape->value)
                                               : json_null()) == 0;
    json_decref(inner);
    return added;
}

/* {"2": b, "1": a}: [a, b]. Some programs leave the number of a single element out; of a
 * list of texts it is no object then. */
static json_t *gather(const json_t *elements, const struct shape *shape)
{
    size_t count = json_object_size(elements);
    struct numbered *list = calloc(count + 1, sizeof *list);
    json_t *whole = shape->key != NULL ? json_object() : json_array();
    const char *name;
    json_t *value;
    size_t i = 0;
    bool sound = list != NULL && whole != NULL;

    if (list == NULL) {
        json_memory_count_failure();
    }
    json_object_foreach((json_t *)(uintptr_t)elements, name, value)
    {
        char *end;

        if (!sound) {
            break;
        }
        list[i] = (struct numbered){strtoul(name, &end, 10), value};
        if (end == name || *end != '\0') {
            list[0].value = (json_t *)(uintptr_t)elements;
            count = 1;
            break;
        }
        i++;
    }
    if (sound) {
        qsort(list, count, sizeof *list, by_number);
    }
    for (i = 0; sound && i < count; i++) {
        sound = add(whole, shape, list[i].value);
    }
    free(list);
    if (!sound) {
        json_decref(whole);
        whole = NULL;
    }
    return whole;
}

static const struct shape *by_element(const char *element)
{
    for (size_t i = 0; i < SHAPES; i++) {
        if (strcmp(shapes[i].element, element) == 0) {
            return &shapes[i];
        }
    }
    return NULL;
}

/* Gives what a request in JSON would have had; NULL: no memory. The depth is that of the
 * names: DEPTH at most. */
static json_t *reshape(const json_t *flat)
{
    json_t *object = json_object();
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)flat, name, value)
    {
        const struct shape *shape = by_element(name);
        int rc;

        if (json_is_object(value) && shape != NULL) {
            rc = json_object_set_new(object, shape->json, gather(value, shape));
        } else if (shape != NULL && shape->key == NULL &&
                   strcmp(name, "QueueUrl") != 0) {
            /* An empty list is written as its name without a value. */
            rc = json_object_set_new(
                object, shape->json,
                json_string_length(value) > 0 ? json_pack("[O]", value) : json_array());
        } else if (json_is_object(value)) {
            rc = json_object_set_new(object, name, reshape(value));
        } else {
            rc = json_object_set(object, name, value);
        }
        if (rc != 0) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

json_t *sqs_shape_read(const struct http_request *request)
{
    struct reading r = {.flat = json_object()};
    json_t *object = NULL;

    if (r.flat != NULL) {
        http_query(request, put, &r);
    }
    r.failed = r.flat == NULL || !http_form(request, put, &r) || r.failed;
    if (!r.failed) {
        object = reshape(r.flat);
    }
    json_decref(r.flat);
    return object;
}

/* ---- answers ---- */

static void write_value(struct op_buffer *out, const char *element, const json_t *value,
                        const char *operation)
{
    if (json_is_object(value)) {
        xml_open(out, element);
        sqs_shape_write(out, value, operation);
        xml_close(out, element);
    } else if (json_is_integer(value)) {
        xml_number(out, element, json_integer_value(value));
    } else if (json_is_string(value)) {
        xml_text(out, element,
                 slice_of(json_string_value(value), json_string_length(value)));
    } else {
        xml_open(out, element);
        xml_raw(out, json_is_true(value) ? "true" : "false");
        xml_close(out, element);
    }
}

static const struct shape *by_name(const char *name)
{
    for (size_t i = 0; i < SHAPES; i++) {
        if (strcmp(shapes[i].json, name) == 0) {
            return &shapes[i];
        }
    }
    return NULL;
}

static void write_map(struct op_buffer *out, const struct shape *shape,
                      const json_t *map, const char *operation)
{
    const char *key;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)map, key, value)
    {
        xml_open(out, shape->element);
        xml_text(out, shape->key, slice_text(key));
        write_value(out, shape->value, value, operation);
        xml_close(out, shape->element);
    }
}

void sqs_shape_write(struct op_buffer *out, const json_t *object, const char *operation)
{
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        char entry[64];
        const char *element = name;
        const struct shape *shape = by_name(name);
        json_t *item;
        size_t i;

        if (shape != NULL && shape->key != NULL) {
            write_map(out, shape, value, operation);
            continue;
        }
        if (!json_is_array(value)) {
            write_value(out, name, value, operation);
            continue;
        }
        if (shape != NULL) {
            element = shape->element;
        } else if (strcmp(name, "Successful") == 0) {
            (void)snprintf(entry, sizeof entry, "%sResultEntry", operation);
            element = entry;
        }
        json_array_foreach(value, i, item)
        {
            write_value(out, element, item, operation);
        }
    }
}

/* A map becomes a list of pairs, as in the XML. */
static json_t *member_json(json_t *value, const struct shape *shape)
{
    bool is_map = shape != NULL && shape->key != NULL;
    bool whole = true;
    const char *key;
    json_t *list, *item;
    size_t i;

    if (!is_map && !json_is_array(value)) {
        return json_incref(value);
    }
    list = json_array();
    if (is_map) {
        json_object_foreach(value, key, item)
        {
            whole = whole &&
                    json_array_append_new(list, json_pack("{s:s, s:O}", shape->key, key,
                                                          shape->value, item)) == 0;
        }
    }
    json_array_foreach(value, i, item)
    {
        whole = whole && json_array_append_new(list, json_is_object(item)
                                                         ? sqs_shape_json(item)
                                                         : json_incref(item)) == 0;
    }
    if (!whole) {
        json_decref(list);
        return NULL;
    }
    return list;
}

json_t *sqs_shape_json(const json_t *object)
{
    json_t *shown = json_object();
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        /* Amazon writes these two in lower case here. */
        const char *own = strcmp(name, "Messages") == 0    ? "messages"
                          : strcmp(name, "QueueUrls") == 0 ? "queueUrls"
                                                           : name;

        if (json_object_set_new(shown, own, member_json(value, by_name(name))) != 0) {
            json_decref(shown);
            return NULL;
        }
    }
    return shown;
}
