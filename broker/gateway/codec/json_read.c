/* json_read.c: see json_read.h. A callback that returns 0 leaves the text to jansson. */
#include "broker/gateway/codec/json_read.h"

#include <string.h>
#include <yajl/yajl_parse.h>

#define DEPTH_MAX 16u
#define KEY_BYTES 256u

struct reading {
    json_t *root;
    json_t *open[DEPTH_MAX]; /* containers that have not ended; borrowed from root */
    unsigned depth;
    bool ascii;          /* the whole text is, so no string needs a check for UTF-8 */
    char key[KEY_BYTES]; /* of the next value; a copy, as yajl reuses its buffer */
    size_t key_len;
};

/* Takes the value, which may be NULL. Fails for a key that the object has already. */
static int add(struct reading *r, json_t *value)
{
    json_t *parent = r->depth > 0 ? r->open[r->depth - 1] : NULL;
    size_t members = json_object_size(parent);
    int rc;

    if (parent == NULL) {
        r->root = value;
        return json_is_object(value);
    }
    if (json_is_array(parent)) {
        return json_array_append_new(parent, value) == 0;
    }
    rc = r->ascii ? json_object_setn_new_nocheck(parent, r->key, r->key_len, value)
                  : json_object_setn_new(parent, r->key, r->key_len, value);
    return rc == 0 && json_object_size(parent) > members;
}

static int on_null(void *ctx)
{
    return add(ctx, json_null());
}

static int on_boolean(void *ctx, int value)
{
    return add(ctx, json_boolean(value));
}

/* Numbers are few and short, and their bounds are jansson's. */
static int on_number(void *ctx, const char *text, size_t len)
{
    return add(ctx, json_loadb(text, len, JSON_DECODE_ANY, NULL));
}

static int on_string(void *ctx, const unsigned char *text, size_t len)
{
    struct reading *r = ctx;

    return add(r, r->ascii ? json_stringn_nocheck((const char *)text, len)
                           : json_stringn((const char *)text, len));
}

static int on_key(void *ctx, const unsigned char *text, size_t len)
{
    struct reading *r = ctx;

    if (len > sizeof r->key || memchr(text, '\0', len) != NULL) {
        return 0;
    }
    memcpy(r->key, text, len);
    r->key_len = len;
    return 1;
}

static int begin(struct reading *r, json_t *container)
{
    if (!add(r, container) || r->depth == DEPTH_MAX) {
        return 0;
    }
    r->open[r->depth++] = container;
    return 1;
}

static int on_object(void *ctx)
{
    return begin(ctx, json_object());
}

static int on_array(void *ctx)
{
    return begin(ctx, json_array());
}

static int on_end(void *ctx)
{
    struct reading *r = ctx;

    r->depth--;
    return 1;
}

static bool is_ascii(struct slice text)
{
    uint64_t bits = 0;
    size_t at = 0;

    for (uint64_t word; text.len - at >= sizeof word; at += sizeof word) {
        memcpy(&word, text.data + at, sizeof word);
        bits |= word;
    }
    for (; at < text.len; at++) {
        bits |= text.data[at];
    }
    return (bits & 0x8080808080808080u) == 0;
}

/* yajl takes \v and \f for spaces, and half of a surrogate pair for a question mark. */
static bool suits_yajl(struct slice text)
{
    return text.len > 0 && memchr(text.data, '\v', text.len) == NULL &&
           memchr(text.data, '\f', text.len) == NULL &&
           (memchr(text.data, '\\', text.len) == NULL ||
            (memmem(text.data, text.len, "\\ud", 3) == NULL &&
             memmem(text.data, text.len, "\\uD", 3) == NULL));
}

/* NULL: the text is left to jansson. */
static json_t *read_by_yajl(struct slice text)
{
    static const yajl_callbacks callbacks = {.yajl_null = on_null,
                                             .yajl_boolean = on_boolean,
                                             .yajl_number = on_number,
                                             .yajl_string = on_string,
                                             .yajl_start_map = on_object,
                                             .yajl_map_key = on_key,
                                             .yajl_end_map = on_end,
                                             .yajl_start_array = on_array,
                                             .yajl_end_array = on_end};
    struct reading r = {.ascii = is_ascii(text)};
    /* WEAK: yajl does not check its allocations, which are as large as the longest string.
     * A gateway that ends there loses nothing that it confirmed. */
    yajl_handle parser = yajl_alloc(&callbacks, NULL, &r);
    size_t len = text.len - (text.data[text.len - 1] == '\n');
    /* yajl's own checks of UTF-8 and of the text behind the value let too much pass. */
    bool whole = yajl_config(parser, yajl_dont_validate_strings, 1) != 0 &&
                 yajl_config(parser, yajl_allow_trailing_garbage, 1) != 0 &&
                 yajl_parse(parser, text.data, len) == yajl_status_ok && r.depth == 0 &&
                 yajl_get_bytes_consumed(parser) == len;

    yajl_free(parser);
    if (!whole) {
        json_decref(r.root);
        return NULL;
    }
    return r.root;
}

json_t *json_read(struct slice text, size_t flags, json_error_t *error)
{
    json_t *value = suits_yajl(text) ? read_by_yajl(text) : NULL;

    return value != NULL ? value
                         : json_loadb((const char *)text.data, text.len,
                                      flags | JSON_ALLOW_NUL, error);
}
