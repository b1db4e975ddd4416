/* tool_item.c: see tool_item.h.
 *
 * An item is rewritten in the form of the HTTP API, and broker/json/ reads its values. The
 * result becomes an item of holdfast.h. */
#include "proto/client/client.h" /* before holdfast.h, which then takes its statuses */

#include "broker/json/json_fields.h"
#include "broker/tool/tool_item.h"
#include "proto/encoding.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define BASE64 "_base64"

static const char *const kinds[] = {
    [HF_ACK] = "ack",      [HF_EXTEND] = "extend",    [HF_RELEASE] = "release",
    [HF_FAIL] = "fail",    [HF_REJECT] = "reject",    [HF_PARK] = "park",
    [HF_TX_SEND] = "send", [HF_TX_CANCEL] = "cancel",
};

#define KINDS ((int)(sizeof kinds / sizeof kinds[0]))

const char *tool_item_kind(int kind)
{
    return kinds[kind];
}

struct fields {
    struct item_reader *reader;
    json_t *object;
    struct hf_part_of *part_of; /* gets the bundle that a send joins */
};

static bool complain(const struct fields *f, const char *name, const char *why)
{
    (void)tool_usage(f->reader->tool, "%s: \"%.200s\" %s", f->reader->place, name, why);
    return false;
}

static json_t *field(const struct fields *f, const char *name)
{
    json_t *value = json_object_get(f->object, name);

    return json_is_null(value) ? NULL : value;
}

/* NULL if it is not a string, or has a zero byte. */
static const char *c_string(const json_t *value)
{
    const char *text = json_string_value(value);

    return text != NULL && strlen(text) == json_string_length(value) ? text : NULL;
}

/* ---- names: lists of words, each followed by a space ---- */

/* What format_json_message prints, apart from the same names with BASE64. */
static const char printed[] =
    "id queue receipt body attributes keys encoded tag group follows priority "
    "deliveries "
    "failures state retry sent_at first_received_at next_visible_at topic_message_id "
    "leased_since version consumer last_error dead_letters bundle bundle_queue ";

static const struct sort {
    const char *member; /* that holds the fields in the HTTP API's form */
    const char *names;
} settling = {"settle", "receipt delay reason "},
  extending = {"settle", "receipt lease delay reason "},
  sending =
      {"send",
       "body body_base64 attributes delay deliver_at at ttl priority tag tag_base64 "
       "keys group group_base64 dedup_id retry_policy bundle bundle_queue "},
  cancelling = {"cancel", "id key include_ready revoke if_version "};

/* Without case, "_" and "-", and without a unit at the end: delay_ms, delaySeconds. */
static void simplify(const char *name, size_t name_len, char out[32])
{
    static const char *const units[] = {"milliseconds", "seconds", "millis", "secs",
                                        "ms"};
    size_t len = 0;

    for (size_t i = 0; i < name_len && len < 31; i++) {
        if (name[i] != '_' && name[i] != '-' && name[i] != ' ') {
            out[len++] = (char)tolower((unsigned char)name[i]);
        }
    }
    out[len] = '\0';
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        size_t unit = strlen(units[i]);

        if (len > unit && strcmp(out + len - unit, units[i]) == 0) {
            out[len - unit] = '\0';
            return;
        }
    }
}

static bool is_listed(const char *list, const char *name, const char *suffix)
{
    for (; *list != '\0'; list += strcspn(list, " ") + 1) {
        size_t len = strcspn(list, " ");

        if (strncmp(name, list, len) == 0 && strcmp(name + len, suffix) == 0) {
            return true;
        }
    }
    return false;
}

static bool complain_unknown(const struct fields *f, const char *name, const char *list)
{
    char simple[32];
    char other[32];
    char why[300];

    simplify(name, strlen(name), simple);
    (void)snprintf(why, sizeof why, "is not a known field; use one of: %.*s",
                   (int)strlen(list) - 1, list);
    for (; *list != '\0'; list += strcspn(list, " ") + 1) {
        simplify(list, strcspn(list, " "), other);
        if (strcmp(simple, other) == 0) {
            (void)snprintf(why, sizeof why, "is called \"%.*s\" here",
                           (int)strcspn(list, " "), list);
        }
    }
    return complain(f, name, why);
}

/* `flat`: the form with "do". */
static bool check_names(const struct fields *f, const char *list, bool flat)
{
    const char *name;
    json_t *value;

    json_object_foreach(f->object, name, value)
    {
        /* A received message has "retry": true; anything else is meant as a setting. */
        bool ignored = strcmp(name, "do") == 0 || is_listed(printed, name, BASE64) ||
                       (is_listed(printed, name, "") &&
                        (strcmp(name, "retry") != 0 || json_is_boolean(value)));

        if (!is_listed(list, name, "") && !(flat && ignored)) {
            return complain_unknown(f, name, list);
        }
    }
    return true;
}

/* 0: there is no such kind. The HTTP API also takes its number. */
static int kind_of(const json_t *value)
{
    for (int i = 1; i < KINDS; i++) {
        if (c_string(value) != NULL ? strcmp(c_string(value), kinds[i]) == 0
                                    : json_number_value(value) == i) {
            return i;
        }
    }
    return 0;
}

/* ---- to the form of the HTTP API: each function changes `entry`, a copy of the fields ---- */

static bool replace_alias(const struct fields *f, json_t *entry, const char *alias,
                          const char *name)
{
    json_t *value = json_object_get(entry, alias);

    if (value != NULL && json_object_get(entry, name) != NULL) {
        return complain(
            f, alias,
            arena_print(f->reader->arena,
                        "and \"%s\" are the same field: use only one of them", name));
    }
    (void)json_object_set(entry, name, value); /* nothing without a value */
    (void)json_object_del(entry, alias);
    return true;
}

/* These may be written as on the command line: with spaces or quotes around them, and an ID
 * also in the form of another protocol. */
static void normalize_receipt_and_id(json_t *entry)
{
    const char *receipt = c_string(json_object_get(entry, "receipt"));
    const char *given = c_string(json_object_get(entry, "id"));
    char room[FORMAT_PASTED];
    char text[HF_ID_TEXT];
    struct hf_id id;

    if (receipt != NULL) {
        json_object_set_new(entry, "receipt",
                            json_string(format_pasted(receipt, room)));
    }
    if (given != NULL && format_read_id(given, &id)) {
        hf_id_format(id, text);
        json_object_set_new(entry, "id", json_string(text));
    }
}

/* Gives a string with the decoded bytes, or NULL. */
static json_t *decode(const struct fields *f, const json_t *text)
{
    struct slice bytes;

    return json_is_string(text) && base64_read(slice_of(json_string_value(text),
                                                        json_string_length(text)),
                                               f->reader->arena, &bytes)
               ? json_stringn_nocheck(bytes.len > 0 ? (const char *)bytes.data : "",
                                      bytes.len)
               : NULL;
}

/* A part of the marker "encoded" of a received message: see docs/messages.md. */
static json_t *marked(const struct fields *f, const char *what)
{
    return json_object_get(field(f, "encoded"), what);
}

static bool is_marked(const struct fields *f, const char *name, const char *how)
{
    const char *text = c_string(json_object_get(marked(f, "values"), name));

    return text != NULL && strcmp(text, how) == 0;
}

static bool restore_keys(const struct fields *f, json_t *keys)
{
    json_t *position;
    size_t i;

    json_array_foreach(marked(f, "keys"), i, position)
    {
        size_t at = (size_t)json_integer_value(position);

        if (at < json_array_size(keys) &&
            json_array_set_new(keys, at,
                               decode(f, json_array_get(field(f, "keys"), at))) != 0) {
            return complain(f, "keys", "is not valid padded base64");
        }
    }
    return true;
}

static bool restore_attribute(const struct fields *f, json_t *attributes,
                              const char *name, json_t *value)
{
    const json_t *renamed = json_object_get(marked(f, "names"), name);
    const bool binary = is_marked(f, name, "base64");
    json_t *original = decode(f, renamed);
    const char *key = original != NULL ? json_string_value(original) : name;
    size_t len = original != NULL ? json_string_length(original) : strlen(name);
    const size_t count = json_object_size(attributes);

    if (renamed != NULL && original == NULL) {
        return complain(f, name, "is not valid padded base64");
    }
    if (binary && original == NULL && len > strlen(BASE64) &&
        strcmp(name + len - strlen(BASE64), BASE64) == 0) {
        len -= strlen(BASE64);
    }
    json_object_setn_new_nocheck(attributes, key, len,
                                 binary ? json_pack("{s:O}", "base64", value)
                                        : json_incref(value));
    json_decref(original);
    return json_object_size(attributes) > count || complain(f, name, "is given twice");
}

static bool restore_attributes(const struct fields *f, json_t *entry)
{
    json_t *attributes = json_object_get(entry, "attributes");
    const char *name;
    json_t *value;

    (void)json_object_clear(attributes); /* the reader rejects any other type */
    json_object_foreach(field(f, "attributes"), name, value)
    {
        if (!restore_attribute(f, attributes, name, value)) {
            return false;
        }
    }
    return true;
}

static bool convert(const struct fields *f, const struct sort *sort, json_t *entry)
{
    const char *name;
    json_t *value;

    json_object_foreach(f->object, name, value)
    {
        if (!json_is_null(value) && is_listed(sort->names, name, "")) {
            json_object_set_new(entry, name, json_deep_copy(value));
        }
    }
    normalize_receipt_and_id(entry);
    return replace_alias(f, entry, "at", "deliver_at") &&
           replace_alias(f, entry, "lease", "delay") &&
           (sort != &sending || (restore_keys(f, json_object_get(entry, "keys")) &&
                                 restore_attributes(f, entry)));
}

/* ---- to an item of holdfast.h ---- */

/* JSON has no NaN and no infinity, so marked numbers come through as strings. */
static void restore_numbers(const struct fields *f, struct hf_attribute *a)
{
    const char *name;
    json_t *value;

    json_object_foreach(field(f, "attributes"), name, value)
    {
        const char *text = c_string(value);

        if (text != NULL && is_marked(f, name, "number")) {
            a->type = isdigit((unsigned char)text[0]) ? HF_UINT : HF_REAL;
            a->unsigned_integer = strtoull(text, NULL, 10);
            a->real = strtod(text, NULL);
        }
        a++;
    }
}

static bool take_send(const struct fields *f, const struct op_send_entry *from,
                      struct hf_send_entry *e)
{
    struct arena *arena = f->reader->arena;

    *e = (struct hf_send_entry){.body = client_bytes(from->body),
                                .tag = client_bytes(from->tag),
                                .group = client_bytes(from->group),
                                .dedup_id = client_bytes(from->dedup_id),
                                .priority = from->priority,
                                .has_delay = from->delay.set,
                                .delay_ms = from->delay.value,
                                .has_deliver_at = from->deliver_at.set,
                                .deliver_at_ms = from->deliver_at.value,
                                .has_ttl = from->ttl.set,
                                .ttl_ms = from->ttl.value};
    if (client_read_attributes(from->attributes, arena, &e->attributes,
                               &e->attribute_count) != HF_OK ||
        client_read_attributes(from->retry, arena, &e->retry, &e->retry_count) !=
            HF_OK ||
        client_read_texts(from->keys, arena, &e->keys, &e->key_count) != HF_OK) {
        return complain(f, "attributes", "does not fit in memory");
    }
    restore_numbers(f, (struct hf_attribute *)(uintptr_t)e->attributes);
    return true;
}

static bool take(const struct fields *f, const struct op_tx_item *from,
                 struct hf_tx_item *out)
{
    if (from->settle != NULL) {
        out->settle =
            (struct hf_settle_entry){.receipt = client_bytes(from->settle->receipt),
                                     .reason = client_bytes(from->settle->reason),
                                     .has_delay = from->settle->delay.set,
                                     .delay_ms = from->settle->delay.value};
        return out->settle.receipt.len == HF_RECEIPT_BYTES ||
               complain(f, "receipt", "is not a receipt of 62 hex digits");
    }
    if (from->cancel != NULL) {
        out->id =
            (struct hf_id){.high = from->cancel->id.high, .low = from->cancel->id.low};
        out->key = client_bytes(from->cancel->key);
        out->include_ready = from->cancel->include_ready;
        out->revoke = from->cancel->revoke;
        out->if_version = from->cancel->if_version;
        return true;
    }
    *f->part_of = (struct hf_part_of){client_bytes(from->send->bundle),
                                      client_bytes(from->send->bundle_queue)};
    return take_send(f, from->send, &out->send);
}

/* Programs write a number of milliseconds, but people mean seconds: the first one is told. */
static void tell_ms(const struct fields *f, const char *name, int64_t ms)
{
    if (ms != 0 && json_is_number(field(f, name)) && !f->reader->told_ms) {
        f->reader->told_ms = true;
        (void)fprintf(stderr,
                      "holdfast: tx: %s: \"%s\" is read as %" PRId64 " ms: for "
                      "seconds, write \"%" PRId64 "s\"\n",
                      f->reader->place, name, ms, ms);
    }
}

/* The reader saw a transaction of this one item, so its path to a field would mislead. */
static void explain(const struct fields *f, const struct sort *sort,
                    const struct op_error *error)
{
    const char *paths[] = {"items[0].", sort->member, "."};
    struct hf_error failure;
    const char *why = failure.sentence;

    client_error_from_op(&failure, error);
    for (size_t i = 0; i < 3 && strncmp(why, paths[i], strlen(paths[i])) == 0; i++) {
        why += strlen(paths[i]);
    }
    (void)tool_usage(f->reader->tool, "%s: %s", f->reader->place, why);
}

static bool read_item(const struct fields *f, const struct sort *sort, json_t *queue,
                      struct hf_tx_item *out)
{
    json_t *entry = json_object();
    json_t *tx = json_pack("{s:[{s:i, s:O*, s:O}]}", "items", "kind", out->kind,
                           "queue", queue, sort->member, entry);
    struct op_request request;
    struct op_error error;
    bool ok = convert(f, sort, entry);
    int rc =
        ok ? api_read_request(tx, OP_TX, f->reader->arena, &request, &error) : HF_OK;

    json_decref(entry);
    json_decref(tx);
    if (rc != HF_OK) {
        error.status = rc;
        explain(f, sort, &error);
    }
    if (!ok || rc != HF_OK || !take(f, request.tx.items, out)) {
        return false;
    }
    out->queue = json_string_value(queue);
    tell_ms(f, "lease", out->settle.delay_ms);
    tell_ms(f, "delay",
            out->settle.delay_ms + out->send.delay_ms); /* one of them is 0 */
    tell_ms(f, "ttl", out->send.ttl_ms);
    return true;
}

bool tool_item_read(struct item_reader *r, json_t *object, struct hf_tx_item *out,
                    struct hf_part_of *part_of)
{
    struct fields f = {r, object, part_of};
    bool flat = field(&f, "do") != NULL || field(&f, "kind") == NULL;
    const struct sort *sort;
    char outer[32];

    *out = (struct hf_tx_item){.kind = kind_of(field(&f, flat ? "do" : "kind"))};
    if (out->kind == 0) {
        return complain(
            &f, flat ? "do" : "kind",
            "is not ack, extend, release, fail, reject, park, send or cancel");
    }
    sort = out->kind == HF_TX_SEND     ? &sending
           : out->kind == HF_TX_CANCEL ? &cancelling
           : out->kind == HF_EXTEND    ? &extending
                                       : &settling;
    if (!flat) {
        static const char *const members[] = {"settle", "send", "cancel"};

        for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
            if (field(&f, members[i]) == NULL) {
                (void)json_object_del(object, members[i]); /* null: generated clients */
            }
        }
        (void)snprintf(outer, sizeof outer, "kind queue %s ", sort->member);
        if (!check_names(&f, outer, false)) {
            return false;
        }
        if (!json_is_object(field(&f, sort->member))) {
            return complain(&f, sort->member, "is missing, or is not an object");
        }
        f.object = field(&f, sort->member);
    }
    return check_names(&f, sort->names, flat) &&
           read_item(&f, sort, json_object_get(object, "queue"), out);
}
