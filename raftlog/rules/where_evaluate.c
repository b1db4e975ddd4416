/* where_evaluate.c: run a compiled filter expression on a message.
 *
 * Every attribute is compared by its text. A number has the text of its digits and a boolean
 * that of its name, as a RocketMQ consumer would get them. */
#include "proto/limits.h"
#include "raftlog/rules/suffix_array.h"
#include "raftlog/rules/where_inside.h"

_Static_assert(LIMIT_WHERE_SEARCHED <= SUFFIX_ARRAY_TEXT_BYTES,
               "a searched value can be indexed");

/* ---- messages ---- */

struct slice where_join_keys(struct slice packed, uint8_t room[WHERE_KEYS_BYTES])
{
    struct pack_reader r;
    struct slice key;
    uint32_t count = 0, len = 0;

    pack_reader_init(&r, packed);
    if (packed.len == 0 || pack_read_array(&r, &count) != HF_OK) {
        return (struct slice){0};
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &key) == HF_OK &&
                         len + 1 + key.len <= WHERE_KEYS_BYTES;
         i++) {
        if (i > 0) {
            room[len++] = ' ';
        }
        memcpy(room + len, key.data, key.len);
        len += key.len;
    }
    return slice_of(room, len);
}

static void set_attribute(struct where_attribute *a, const struct pack_scalar *stored)
{
    a->stored = *stored;
    a->value.text = (struct slice){0};
    a->value.as_number = WHERE_UNREAD;
    a->searches = (struct substring_searches){0};
}

void where_message_init(struct where_message *m, struct slice tag, struct slice keys)
{
    set_attribute(&m->tag, &(struct pack_scalar){.type = PACK_TEXT, .bytes = tag});
    set_attribute(&m->keys, &(struct pack_scalar){.type = PACK_TEXT, .bytes = keys});
    m->work = 0;
    m->count = 0;
    m->indexes = NULL;
}

/* The first position in `name_keys` whose key is not below this one. */
static inline uint32_t position_of(const struct where_message *m, uint64_t key)
{
    uint32_t at = 0;

    for (uint32_t count = m->count + 1; count > 1; count -= count / 2) {
        at += m->name_keys[at + count / 2 - 1] < key ? count / 2 : 0;
    }
    return at;
}

static inline struct where_attribute *find_name(struct where_message *m,
                                                struct slice name, uint64_t key)
{
    for (uint32_t at = position_of(m, key); at < m->count && m->name_keys[at] == key;
         at++) {
        struct where_attribute *a = &m->attributes[m->places[at]];

        if (name.len <= WHERE_SHORT_NAME || slice_equal(a->name, name)) {
            return a;
        }
    }
    return NULL;
}

void where_message_add(struct where_message *m, struct slice name,
                       const struct pack_scalar *value)
{
    const uint64_t key = where_name_key(name);
    uint32_t at = m->count;

    if (value->type == PACK_NIL || m->count == WHERE_ATTRIBUTES ||
        find_name(m, name, key) != NULL) {
        return;
    }
    for (; at > 0 && m->name_keys[at - 1] > key; at--) {
        m->name_keys[at] = m->name_keys[at - 1];
        m->places[at] = m->places[at - 1];
    }
    m->name_keys[at] = key;
    m->places[at] = (uint8_t)m->count;
    m->attributes[m->count].name = name;
    set_attribute(&m->attributes[m->count++], value);
}

static struct slice text_of(struct where_attribute *a)
{
    const struct pack_scalar *s = &a->stored;
    uint64_t bits;

    switch (s->type) {
    case PACK_BOOL:
        return slice_text(s->boolean ? "true" : "false");
    case PACK_INT:
        return decimal_of_integer(
            s->number.negative, s->number.negative ? -s->number.value : s->number.value,
            a->room);
    case PACK_DOUBLE:
        memcpy(&bits, &s->real, sizeof bits);
        return decimal_of_double(bits, a->room);
    default:
        return s->bytes.data != NULL ? s->bytes : slice_text("");
    }
}

/* Returns the attribute, tag or keys that an operand names, or NULL if the message has none. */
static inline struct where_attribute *find(struct where_message *m,
                                           const struct operand *o)
{
    struct where_attribute *a;

    if (o->kind == OPERAND_ATTRIBUTE) {
        return find_name(m, o->name, o->name_key);
    }
    a = o->kind == OPERAND_TAG ? &m->tag : &m->keys;
    return a->stored.bytes.len > 0 ? a : NULL;
}

/* Returns an operand's value with its text filled in, or NULL if the message lacks that
 * attribute. */
static inline struct where_value *value_of(struct where_message *m, struct operand *o)
{
    struct where_attribute *a;

    if (o->kind > OPERAND_KEYS) {
        return &o->value;
    }
    a = find(m, o);
    if (a == NULL) {
        return NULL;
    }
    if (a->value.text.data == NULL) {
        a->value.text = text_of(a);
    }
    return &a->value;
}

static inline bool is_number(struct where_value *v)
{
    if (v->as_number == WHERE_UNREAD) {
        v->as_number =
            v->text.len > 0 && decimal_read(v->text, &v->number) == v->text.len
                ? WHERE_NUMBER
                : WHERE_NO_NUMBER;
    }
    return v->as_number == WHERE_NUMBER;
}

/* ---- steps that read the message ---- */

struct run {
    struct where_message *message;
    struct operand *operands;
    uint64_t searched_bytes;
};

static enum where_result result_of(const struct step *s, unsigned order)
{
    return (s->accepts & order) != 0 ? WHERE_TRUE : WHERE_FALSE;
}

static enum where_result result_of_match(const struct step *s, bool match)
{
    return result_of(s, match ? ORDER_EQUAL : ORDER_LESS);
}

/* Count work that grows with the message and not with the expression. Without this limit,
 * one publish could keep every node busy for minutes. */
static bool may_search(struct run *r, uint32_t bytes)
{
    r->searched_bytes += bytes;
    return r->searched_bytes <= LIMIT_WHERE_SEARCHED;
}

static inline enum where_result compare_values(struct run *r, const struct step *s,
                                               struct where_value *a,
                                               struct where_value *b)
{
    int order;

    if (a == NULL || b == NULL) {
        return WHERE_UNKNOWN;
    }
    /* A comparison counts towards the limit too. An expression is too short for its constants
     * alone to reach that limit. */
    if (!may_search(r, a->text.len < b->text.len ? a->text.len : b->text.len)) {
        return WHERE_ERROR;
    }
    if (s->code == STEP_COMPARE_STRINGS) {
        return result_of_match(s, slice_equal(a->text, b->text));
    }
    if (!is_number(a) || !is_number(b)) {
        return WHERE_ERROR;
    }
    order = decimal_compare(&a->number, &b->number);
    return result_of(s, order < 0   ? ORDER_LESS
                        : order > 0 ? ORDER_GREATER
                                    : ORDER_EQUAL);
}

static enum where_result compare(struct run *r, const struct step *s)
{
    return compare_values(r, s, value_of(r->message, &r->operands[s->left]),
                          value_of(r->message, &r->operands[s->right]));
}

static enum where_result compare_with_list(struct run *r, const struct step *s,
                                           struct where_value *v)
{
    enum where_result result = WHERE_FALSE;

    for (uint32_t i = 0; i < s->count && result == WHERE_FALSE; i++) {
        result = compare_values(r, s, v, &r->operands[s->right + i].value);
    }
    return result;
}

static bool contains(struct where_message *m, const struct operand *o,
                     struct slice text, struct slice pattern)
{
    if (o->kind == OPERAND_STRING) {
        return memmem(text.data, text.len, pattern.data, pattern.len) != NULL;
    }
    return substring_find(&find(m, o)->searches, text, pattern, m->indexes);
}

static enum where_result search(struct run *r, const struct step *s, struct slice text)
{
    struct slice pattern = r->operands[s->right].value.text;
    uint32_t at = s->code == STEP_ENDSWITH ? text.len - pattern.len : 0;

    if (pattern.len == 0) {
        return WHERE_FALSE;
    }
    if (pattern.len > text.len) {
        return result_of_match(s, false);
    }
    if (s->code != STEP_CONTAINS) {
        return result_of_match(s,
                               memcmp(text.data + at, pattern.data, pattern.len) == 0);
    }
    if (!may_search(r, text.len)) {
        return WHERE_ERROR;
    }
    return result_of_match(s,
                           contains(r->message, &r->operands[s->left], text, pattern));
}

static bool is_listed(const struct run *r, const struct step *s, struct slice text)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (slice_equal(text, r->operands[s->right + i].value.text)) {
            return true;
        }
    }
    return false;
}

static enum where_result test(struct run *r, const struct step *s)
{
    struct where_value *v = value_of(r->message, &r->operands[s->left]);
    const struct pack_scalar *stored;

    if (s->code == STEP_IS_NULL) {
        return result_of_match(s, v == NULL);
    }
    if (s->code >= STEP_CONTAINS && s->code <= STEP_ENDSWITH) {
        return v != NULL ? search(r, s, v->text) : WHERE_FALSE;
    }
    if (v == NULL) {
        return WHERE_UNKNOWN;
    }
    if (s->code == STEP_IN) {
        return result_of_match(s, is_listed(r, s, v->text));
    }
    if (s->code == STEP_IN_NUMBERS) {
        return compare_with_list(r, s, v);
    }
    if (s->code == STEP_AS_TRUTH) {
        return result_of_match(s, where_is_word(v->text, "TRUE"));
    }
    stored = &find(r->message, &r->operands[s->left])->stored;
    return result_of_match(s, stored->type == PACK_BOOL && stored->boolean);
}

/* ---- the program ---- */

/* With false < unknown < true, AND is the minimum and OR the maximum. */
static enum where_result combine(const struct step *s, enum where_result a,
                                 enum where_result b)
{
    if (s->code == STEP_COMPARE_TRUTHS) {
        return a == WHERE_UNKNOWN || b == WHERE_UNKNOWN ? WHERE_UNKNOWN
                                                        : result_of_match(s, a == b);
    }
    return (a < b) == (s->code == STEP_AND) ? a : b;
}

enum where_result where_evaluate(const struct where *w, struct where_message *m)
{
    struct run r = {.message = m, .operands = w->operands};
    const struct step *s = w->steps, *end = s + w->step_count;
    uint8_t below[WHERE_PENDING + 2]; /* the stack without its top */
    uint32_t depth = 0;
    enum where_result top = WHERE_FALSE;

    while (s < end && top != WHERE_ERROR) {
        if (s->code < STEP_SKIP_IF_FALSE) {
            below[depth++] = (uint8_t)top;
            top = s->code <= STEP_COMPARE_STRINGS ? compare(&r, s) : test(&r, s);
        } else if (s->code <= STEP_SKIP_IF_TRUE) {
            if (top == (s->code == STEP_SKIP_IF_TRUE ? WHERE_TRUE : WHERE_FALSE)) {
                s = &w->steps[s->right];
                continue;
            }
        } else if (s->code == STEP_NOT) {
            top = WHERE_TRUE - top;
        } else if (s->code == STEP_IS_UNKNOWN) {
            top = result_of_match(s, top == WHERE_UNKNOWN);
        } else if (depth > 0) { /* Always true, but static analysis cannot tell. */
            top = combine(s, below[--depth], top);
        }
        s++;
    }
    m->work += w->step_count + w->saved_steps + w->operand_count +
               (r.searched_bytes < LIMIT_WHERE_SEARCHED ? r.searched_bytes
                                                        : LIMIT_WHERE_SEARCHED) /
                   8;
    return top;
}
