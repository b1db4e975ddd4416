/* tool_item.c: see tool_item.h. */
#include "broker/tool/tool_item.h"

#include "broker/base/units.h"
#include "proto/encoding.h"
#include "proto/limits.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define KEYS_MAX 8u
#define BASE64   "_base64"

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

/* ---- values: each reader leaves `out` alone if the field is absent or null ---- */

struct fields {
    struct item_reader *reader;
    json_t *object;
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

static struct hf_bytes bytes_of(const json_t *string)
{
    return hf_data(json_string_value(string), json_string_length(string));
}

static void *allocate(const struct fields *f, const char *name, size_t bytes)
{
    void *memory = arena_get(f->reader->arena, bytes);

    if (memory == NULL) {
        (void)complain(f, name, "does not fit in memory");
    }
    return memory;
}

static bool decode(const struct fields *f, const char *name, const json_t *value,
                   struct hf_bytes *out)
{
    struct hf_bytes text = bytes_of(value);
    uint8_t *bytes = allocate(f, name, text.len + 1);
    uint32_t len;

    if (bytes == NULL) {
        return false;
    }
    if (text.data == NULL ||
        !encoding_from_base64(slice_of(text.data, text.len), bytes, &len)) {
        return complain(f, name, "is not valid padded base64");
    }
    *out = hf_data(bytes, len);
    return true;
}

static bool read_text(const struct fields *f, const char *name, struct hf_bytes *out)
{
    const json_t *value = field(f, name);

    if (json_is_string(value)) {
        *out = bytes_of(value);
    }
    return value == NULL || json_is_string(value) ||
           complain(f, name, "is not a string");
}

/* NAME, or NAME_base64. */
static bool read_bytes(const struct fields *f, const char *name, struct hf_bytes *out)
{
    char encoded[32];

    (void)snprintf(encoded, sizeof encoded, "%s" BASE64, name);
    if (field(f, encoded) == NULL) {
        return read_text(f, name, out);
    }
    return field(f, name) != NULL ? complain(f, name, "is given twice, once in base64")
                                  : decode(f, encoded, field(f, encoded), out);
}

/* A whole number, also if it is written as 3.0. Milliseconds may have any fraction, which is
 * rounded up. */
static bool is_whole(const json_t *value, bool milliseconds, int64_t *out)
{
    double real = json_real_value(value);

    if (json_is_integer(value)) {
        *out = json_integer_value(value);
        return true;
    }
    if (!json_is_real(value) || real < (double)INT64_MIN ||
        real >= -(double)INT64_MIN) {
        return false;
    }
    *out = (int64_t)real + (milliseconds && real > (double)(int64_t)real);
    return (milliseconds && real > 0) || real == (double)*out;
}

static bool read_number(const struct fields *f, const char *name, int64_t high,
                        int64_t *out)
{
    const json_t *value = field(f, name);
    char why[80];

    (void)snprintf(why, sizeof why, "is not an integer from 1 to %" PRId64, high);
    return value == NULL ||
           (is_whole(value, false, out) && *out >= 1 && *out <= high) ||
           complain(f, name, why);
}

/* Programs write a number of milliseconds, but people mean seconds: the first one is told. */
static bool read_duration(const struct fields *f, const char *name, int *has,
                          int64_t *ms)
{
    const json_t *value = field(f, name);
    const char *text = c_string(value);

    if (value == NULL) {
        return true;
    }
    *has = 1;
    if (!is_whole(value, true, ms)) {
        return (text != NULL && unit_read_duration(text, ms)) ||
               complain(f, name, unit_duration_problem(text));
    }
    if (*ms != 0 && !f->reader->told_ms) {
        f->reader->told_ms = true;
        (void)fprintf(stderr,
                      "holdfast: tx: %s: \"%s\" is read as %" PRId64 " ms: for "
                      "seconds, write \"%" PRId64 "s\"\n",
                      f->reader->place, name, *ms, *ms);
    }
    return true;
}

static bool read_time(const struct fields *f, const char *name, int *has, int64_t *ms)
{
    const json_t *value = field(f, name);
    const char *text = c_string(value);
    const char *doubt = text != NULL ? unit_time_doubt(text) : NULL;
    char why[160];

    if (value == NULL) {
        return true;
    }
    *has = 1;
    if (text != NULL ? unit_read_time(text, ms)
                     : is_whole(value, true, ms) && !unit_is_seconds(*ms)) {
        return true;
    }
    (void)snprintf(why, sizeof why, "is not a time: %s",
                   doubt != NULL
                       ? doubt
                       : "write \"2031-01-01T00:00:00Z\" or Unix milliseconds (not "
                         "seconds)");
    return complain(f, name, why);
}

static bool read_flag(const struct fields *f, const char *name, int *out)
{
    const json_t *value = field(f, name);

    *out = json_is_true(value);
    return value == NULL || json_is_boolean(value) ||
           complain(f, name, "must be true or false");
}

/* Of two names for one thing, the one that is used. NULL: both are. */
static const char *either(const struct fields *f, const char *name, const char *other)
{
    char why[80];

    if (field(f, name) == NULL || field(f, other) == NULL) {
        return field(f, name) != NULL ? name : other;
    }
    (void)snprintf(why, sizeof why,
                   "and \"%s\" are the same field: use only one of "
                   "them",
                   other);
    (void)complain(f, name, why);
    return NULL;
}

/* ---- keys and attributes. The marker "encoded" (docs/messages.md) is undone. ---- */

static json_t *marked(const struct fields *f, const char *what)
{
    return json_object_get(field(f, "encoded"), what);
}

static bool read_keys(const struct fields *f, struct hf_send_entry *e)
{
    static const char wrong[] = "is not a list of up to 8 strings";
    const json_t *list = field(f, "keys");
    const json_t *encoded = marked(f, "keys");
    struct hf_bytes *keys;

    if (list == NULL) {
        return true;
    }
    if (!json_is_array(list) || json_array_size(list) > KEYS_MAX) {
        return complain(f, "keys", wrong);
    }
    e->key_count = json_array_size(list);
    e->keys = keys = allocate(f, "keys", KEYS_MAX * sizeof *keys);
    for (size_t i = 0; keys != NULL && i < e->key_count; i++) {
        keys[i] = bytes_of(json_array_get(list, i));
        if (keys[i].data == NULL) {
            return complain(f, "keys", wrong);
        }
    }
    for (size_t i = 0; keys != NULL && i < json_array_size(encoded); i++) {
        size_t at = (size_t)json_integer_value(json_array_get(encoded, i));

        if (at < e->key_count &&
            !decode(f, "keys", json_array_get(list, at), &keys[at])) {
            return false;
        }
    }
    return keys != NULL;
}

static bool read_scalar(const struct fields *f, const char *name, const json_t *value,
                        struct hf_attribute *a)
{
    if (json_is_string(value)) {
        a->type = HF_TEXT;
        a->bytes = bytes_of(value);
    } else if (json_is_integer(value) || json_is_boolean(value)) {
        a->type = json_is_integer(value) ? HF_INT : HF_BOOL;
        a->integer = json_integer_value(value) + json_is_true(value);
    } else if (json_is_real(value)) {
        a->type = HF_REAL;
        a->real = json_real_value(value);
    } else if (json_is_null(value)) {
        a->type = HF_NIL;
    } else if (json_object_size(value) == 1 &&
               json_object_get(value, "base64") != NULL) {
        a->type = HF_DATA;
        return decode(f, name, json_object_get(value, "base64"), &a->bytes);
    } else {
        return complain(
            f, name, "is not a string, number, boolean, null or {\"base64\": \"...\"}");
    }
    return true;
}

static bool read_attribute(const struct fields *f, const char *name,
                           const json_t *value, struct hf_attribute *a)
{
    const char *how = c_string(json_object_get(marked(f, "values"), name));
    const json_t *original = json_object_get(marked(f, "names"), name);
    const char *text = c_string(value);
    size_t stem = a->name.len - strlen(BASE64);

    if (how != NULL && strcmp(how, "base64") == 0) {
        if (a->name.len > strlen(BASE64) && strcmp(name + stem, BASE64) == 0) {
            a->name.len = stem;
        }
        a->type = HF_DATA;
        if (!decode(f, name, value, &a->bytes)) {
            return false;
        }
    } else if (how != NULL && strcmp(how, "number") == 0 && text != NULL) {
        a->type = isdigit((unsigned char)text[0]) ? HF_UINT : HF_REAL;
        a->unsigned_integer = strtoull(text, NULL, 10);
        a->real = strtod(text, NULL); /* NaN or infinity */
    } else if (!read_scalar(f, name, value, a)) {
        return false;
    }
    return original == NULL || decode(f, name, original, &a->name);
}

/* A retry policy has the retry attributes of a queue, without "retry_". */
static bool read_retry(const struct fields *f, const char *name, const json_t *value,
                       struct hf_attribute *a)
{
    const char *text = c_string(value);
    char setting[LIMIT_ATTRIBUTE_NAME];
    enum unit_kind kind;
    char *waits;

    (void)snprintf(setting, sizeof setting, "retry_%s", name);
    kind = unit_kind_of(setting, strlen(setting));
    if (text != NULL ? unit_read_amount(text, kind, &a->integer)
                     : is_whole(value, kind == UNIT_MS, &a->integer)) {
        a->type = HF_INT;
        return true;
    }
    if (!read_scalar(f, name, value, a)) {
        return false;
    }
    if (text == NULL || strcmp(name, "steps") != 0) {
        return true;
    }
    waits = allocate(f, name, LIMIT_RETRY_STEPS_TEXT + 1);
    if (waits != NULL && unit_simplify_waits(text, waits, LIMIT_RETRY_STEPS_TEXT + 1)) {
        a->bytes = hf_text(waits);
    }
    return waits != NULL;
}

static bool read_map(const struct fields *f, const char *name,
                     bool (*read)(const struct fields *f, const char *name,
                                  const json_t *value, struct hf_attribute *a),
                     const struct hf_attribute **out, size_t *count)
{
    json_t *map = field(f, name);
    struct hf_attribute *a;
    const char *key;
    json_t *value;

    if (map == NULL) {
        return true;
    }
    if (!json_is_object(map)) {
        return complain(f, name, "is not an object of names and values");
    }
    *count = json_object_size(map);
    *out = a = allocate(f, name, (*count + 1) * sizeof *a);
    if (a == NULL) {
        return false;
    }
    json_object_foreach(map, key, value)
    {
        *a = (struct hf_attribute){.name = hf_text(key)};
        if (!read(f, key, value, a++)) {
            return false;
        }
    }
    return true;
}

/* ---- the three sorts of item ---- */

static bool read_settle(const struct fields *f, struct hf_tx_item *item)
{
    const char *delay = item->kind == HF_EXTEND ? either(f, "lease", "delay") : "delay";
    unsigned char *receipt = allocate(f, "receipt", HF_RECEIPT_BYTES);
    const char *text = c_string(field(f, "receipt"));
    struct hf_settle_entry *e = &item->settle;

    if (delay == NULL || receipt == NULL || !read_text(f, "reason", &e->reason) ||
        !read_duration(f, delay, &e->has_delay, &e->delay_ms)) {
        return false;
    }
    e->receipt = hf_data(receipt, HF_RECEIPT_BYTES);
    return (text != NULL && format_read_receipt(text, receipt)) ||
           complain(f, "receipt", "is not a receipt of 62 hex digits");
}

static bool read_send(const struct fields *f, struct hf_tx_item *item)
{
    const char *at = either(f, "at", "deliver_at");
    struct hf_send_entry *e = &item->send;
    int64_t priority = 0;

    if (at == NULL || !read_bytes(f, "body", &e->body) ||
        !read_bytes(f, "tag", &e->tag) || !read_bytes(f, "group", &e->group) ||
        !read_text(f, "dedup_id", &e->dedup_id) ||
        !read_duration(f, "delay", &e->has_delay, &e->delay_ms) ||
        !read_time(f, at, &e->has_deliver_at, &e->deliver_at_ms) ||
        !read_duration(f, "ttl", &e->has_ttl, &e->ttl_ms) || !read_keys(f, e) ||
        !read_number(f, "priority", LIMIT_PRIORITY, &priority) ||
        !read_map(f, "attributes", read_attribute, &e->attributes,
                  &e->attribute_count) ||
        !read_map(f, "retry_policy", read_retry, &e->retry, &e->retry_count)) {
        return false;
    }
    e->priority = (unsigned)priority;
    return e->body.data != NULL ||
           complain(f, "body", "is missing: for an empty message write \"body\": \"\"");
}

static bool read_cancel(const struct fields *f, struct hf_tx_item *item)
{
    const json_t *id = field(f, "id");
    int64_t version = 0;

    if (!read_text(f, "key", &item->key) ||
        !read_flag(f, "include_ready", &item->include_ready) ||
        !read_flag(f, "revoke", &item->revoke) ||
        !read_number(f, "if_version", INT64_MAX, &version)) {
        return false;
    }
    item->if_version = (uint64_t)version;
    if ((id == NULL) == (item->key.data == NULL)) {
        return complain(f, "id", "or \"key\" is required, but not both");
    }
    return id == NULL ||
           (c_string(id) != NULL && format_read_id(c_string(id), &item->id)) ||
           complain(f, "id", "is not a message ID");
}

/* ---- names: lists of words, each followed by a space ---- */

/* What format_json_message prints, apart from the same names with BASE64. */
static const char printed[] =
    "id queue receipt body attributes keys encoded tag group follows priority "
    "deliveries "
    "failures state retry sent_at first_received_at next_visible_at topic_message_id "
    "leased_since version consumer last_error dead_letters ";

static const struct sort {
    const char *member; /* that holds the fields in the HTTP API's form */
    const char *names;
    bool (*read)(const struct fields *f, struct hf_tx_item *item);
} settling = {"settle", "receipt delay reason ", read_settle},
  extending = {"settle", "receipt lease delay reason ", read_settle},
  sending =
      {"send",
       "body body_base64 attributes delay deliver_at at ttl priority tag tag_base64 "
       "keys group group_base64 dedup_id retry_policy ",
       read_send},
  cancelling = {"cancel", "id key include_ready revoke if_version ", read_cancel};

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
    int64_t number;

    for (int i = 1; i < KINDS; i++) {
        if (c_string(value) != NULL ? strcmp(c_string(value), kinds[i]) == 0
                                    : is_whole(value, false, &number) && number == i) {
            return i;
        }
    }
    return 0;
}

bool tool_item_read(struct item_reader *r, json_t *object, struct hf_tx_item *out)
{
    struct fields f = {r, object};
    bool flat = field(&f, "do") != NULL || field(&f, "kind") == NULL;
    const struct sort *sort;
    char outer[32];

    out->kind = kind_of(field(&f, flat ? "do" : "kind"));
    out->queue = c_string(field(&f, "queue"));
    if (out->kind == 0) {
        return complain(
            &f, flat ? "do" : "kind",
            "is not ack, extend, release, fail, reject, park, send or cancel");
    }
    if (out->queue == NULL) {
        return complain(&f, "queue",
                        field(&f, "queue") == NULL ? "is missing"
                                                   : "is not a queue name");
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
    return check_names(&f, sort->names, flat) && sort->read(&f, out);
}
