/* push_settings.c: see push_settings.h. */
#include "proto/push_settings.h"

#include "proto/pack.h"
#include "proto/push_url.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TOKEN_CHARACTERS                                                               \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$&^_.+-"

static const struct push_setting_info infos[PUSH_SETTINGS] = {
#define X(name, type) {#name, type},
    PUSH_SETTING_MAP(X)
#undef X
};

static const char *const formats[] = {"raw", "cloudevents", "mns_xml", "mns_json",
                                      "mns_simplified"};

const struct push_setting_info *push_setting_info(enum push_setting setting)
{
    return &infos[setting];
}

enum push_setting push_setting_find(struct slice name)
{
    enum push_setting setting = 0;

    while (setting < PUSH_SETTINGS &&
           !slice_equal(name, slice_text(infos[setting].name))) {
        setting++;
    }
    return setting;
}

const char *push_format_name(enum push_format format)
{
    return formats[format];
}

void push_settings_init(struct push_settings *s)
{
    *s = (struct push_settings){.timeout_ms = PUSH_TIMEOUT_MS, .breaker = true};
}

/* Read a status from 300 to 599 and the spaces around it; 0 if there is none. */
static unsigned read_status(const char **at)
{
    const char *digits = *at + strspn(*at, " ");

    if (strspn(digits, "0123456789") != 3 || digits[0] < '3' || digits[0] > '5') {
        return 0;
    }
    *at = digits + 3 + strspn(digits + 3, " ");
    return (unsigned)((digits[0] - '0') * 100 + (digits[1] - '0') * 10 + digits[2] -
                      '0');
}

/* False: the list is malformed. */
static bool search_statuses(const char *list, unsigned status, bool *found)
{
    *found = false;
    while (*list != '\0') {
        unsigned low = read_status(&list);
        unsigned high = low;

        if (*list == '-') {
            list++;
            high = read_status(&list);
        }
        if (low == 0 || high < low || (*list != ',' && *list != '\0')) {
            return false;
        }
        list += *list == ',';
        *found = *found || (status >= low && status <= high);
    }
    return true;
}

bool push_settings_rejects(const struct push_settings *s, unsigned status)
{
    bool found;

    return search_statuses(s->reject_on, status, &found) && found;
}

static bool is_media_type(const char *text)
{
    size_t type = strspn(text, TOKEN_CHARACTERS);
    size_t subtype = text[type] == '/' ? strspn(text + type + 1, TOKEN_CHARACTERS) : 0;

    if (type == 0 || subtype == 0) {
        return false;
    }
    text += type + 1 + subtype;
    return *text == '\0' || text[strspn(text, " ")] == ';';
}

/* False: the text is too long, or is not printable ASCII. */
static bool copy_text(char *to, size_t size, struct slice text)
{
    if (text.len >= size) {
        return false;
    }
    for (uint32_t i = 0; i < text.len; i++) {
        if (text.data[i] < ' ' || text.data[i] > '~') {
            return false;
        }
        to[i] = (char)text.data[i];
    }
    to[text.len] = '\0';
    return true;
}

bool push_is_media_type(struct slice text)
{
    char copy[2 * LIMIT_PUSH_TEXT];

    return copy_text(copy, sizeof copy, text) && is_media_type(copy);
}

static const char *set_format(struct push_settings *s, struct slice name)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (slice_equal(name, slice_text(formats[i]))) {
            s->format = (enum push_format)i;
            return NULL;
        }
    }
    return "format must be raw, cloudevents, mns_xml, mns_json or mns_simplified";
}

static struct pack_scalar value_of(const struct push_settings *s,
                                   enum push_setting setting)
{
    struct pack_scalar value = {.type = PACK_TEXT};

    switch (setting) {
    case PUSH_SETTING_url:
        value.bytes = slice_text(s->url);
        break;
    case PUSH_SETTING_timeout:
        value.type = PACK_INT;
        value.number.value = (uint64_t)s->timeout_ms;
        break;
    case PUSH_SETTING_format:
        value.bytes = slice_text(formats[s->format]);
        break;
    case PUSH_SETTING_content_type:
        value.bytes = slice_text(s->content_type);
        break;
    case PUSH_SETTING_reject_on:
        value.bytes = slice_text(s->reject_on);
        break;
    default:
        value.type = PACK_BOOL;
        value.boolean = setting == PUSH_SETTING_breaker ? s->breaker : s->is_unsigned;
        break;
    }
    return value;
}

/* The value has the setting's type. */
static const char *set_value(struct push_settings *s, enum push_setting setting,
                             const struct pack_scalar *value)
{
    bool found;

    switch (setting) {
    case PUSH_SETTING_url:
        (void)copy_text(s->url, sizeof s->url, value->bytes); /* a valid URL fits */
        return push_url_problem(value->bytes);
    case PUSH_SETTING_timeout:
        s->timeout_ms = (int64_t)value->number.value;
        return s->timeout_ms >= 1 && s->timeout_ms <= LIMIT_LEASE_MAX_MS
                   ? NULL
                   : "timeout must be from 1 ms to 12 h";
    case PUSH_SETTING_format:
        return set_format(s, value->bytes);
    case PUSH_SETTING_content_type:
        return copy_text(s->content_type, sizeof s->content_type, value->bytes) &&
                       (value->bytes.len == 0 || is_media_type(s->content_type))
                   ? NULL
                   : "content_type must be a media type of at most 128 bytes, such as "
                     "text/plain";
    case PUSH_SETTING_reject_on:
        return copy_text(s->reject_on, sizeof s->reject_on, value->bytes) &&
                       search_statuses(s->reject_on, 0, &found)
                   ? NULL
                   : "reject_on must list statuses from 300 to 599 in at most 128 "
                     "bytes, "
                     "such as 400,422 or 400-404";
    case PUSH_SETTING_breaker:
        s->breaker = value->boolean;
        return NULL;
    default:
        s->is_unsigned = value->boolean;
        return NULL;
    }
}

static const char *change_one(struct push_settings *s, enum push_setting setting,
                              struct pack_scalar value)
{
    static const struct push_settings defaults = {.timeout_ms = PUSH_TIMEOUT_MS,
                                                  .breaker = true};
    const struct pack_scalar fallback = value_of(&defaults, setting);
    char status[24];

    if (value.type == PACK_NIL) {
        value = fallback;
    } else if (setting == PUSH_SETTING_reject_on && value.type == PACK_INT) {
        (void)snprintf(status, sizeof status, "%" PRIu64, value.number.value);
        value = (struct pack_scalar){.type = PACK_TEXT, .bytes = slice_text(status)};
    }
    if (value.type == fallback.type) {
        return set_value(s, setting, &value);
    }
    return fallback.type == PACK_BOOL  ? "this setting must be true or false"
           : fallback.type == PACK_INT ? "timeout must be a number of milliseconds"
                                       : "this setting must be text";
}

const char *push_settings_change(struct push_settings *s, struct slice attributes,
                                 const char **element)
{
    const char *problem = NULL;
    struct pack_reader r;
    uint32_t count = 0;

    *element = "attributes";
    pack_reader_init(&r, attributes);
    if (attributes.len > 0 && pack_read_map(&r, &count) != HF_OK) {
        return "the settings must be a map";
    }
    for (uint32_t i = 0; i < count && problem == NULL; i++) {
        enum push_setting setting;
        struct pack_scalar value;
        struct slice name;

        *element = "attributes";
        if (pack_read_bytes(&r, &name) != HF_OK ||
            pack_read_scalar(&r, &value) != HF_OK) {
            return "the settings must be a map of names and plain values";
        }
        setting = push_setting_find(name);
        if (setting == PUSH_SETTINGS) {
            return "unknown setting: a push target has url, timeout, format, "
                   "content_type, "
                   "reject_on, breaker and unsigned";
        }
        *element = infos[setting].name;
        problem = change_one(s, setting, value);
    }
    if (problem == NULL && s->url[0] == '\0') {
        *element = "url";
        return "a new push target needs a url";
    }
    return problem;
}

bool push_settings_read(struct slice attributes, struct push_settings *out)
{
    const char *element;

    push_settings_init(out);
    return push_settings_change(out, attributes, &element) == NULL;
}

void push_settings_pack(const struct push_settings *s, struct op_buffer *out)
{
    pack_map(out, PUSH_SETTINGS);
    for (enum push_setting setting = 0; setting < PUSH_SETTINGS; setting++) {
        struct pack_scalar value = value_of(s, setting);

        pack_text(out, slice_text(infos[setting].name));
        if (value.type == PACK_TEXT) {
            pack_text(out, value.bytes);
        } else if (value.type == PACK_BOOL) {
            pack_bool(out, value.boolean);
        } else {
            pack_uint(out, value.number.value);
        }
    }
}
