/* attribute.c: queue attributes. */
#include "raftlog/rules/attribute.h"

#include "proto/check.h"
#include "proto/pack.h"
#include "raftlog/rules/edit_distance.h"
#include "raftlog/rules/retry.h"
#include "raftlog/rules/refuse.h"

#include <ctype.h>
#include <stdio.h>

static const struct queue_attribute_info attribute_table[QUEUE_ATTRIBUTES] = {
#define X(name, number, type, fallback, low, high, choices, level, help)               \
    {#name, number, ATTRIBUTE_##type, fallback, low, high, choices, level, help},
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
};

const struct queue_attribute_info *queue_attribute_info(enum queue_attribute a)
{
    CHECK((unsigned)a < QUEUE_ATTRIBUTES);
    return &attribute_table[a];
}

/* Where the bytes of a text are. */
static uint8_t *text_of(struct queue_config *c, enum queue_attribute a)
{
    CHECK(a == QUEUE_dead_letter || a == QUEUE_retry_steps);
    return a == QUEUE_dead_letter ? c->dead_letter : c->retry_steps;
}

struct slice queue_config_text(const struct queue_config *c, enum queue_attribute a)
{
    CHECK(a == QUEUE_dead_letter || a == QUEUE_retry_steps);
    return slice_of(a == QUEUE_dead_letter ? c->dead_letter : c->retry_steps,
                    (size_t)c->value[a]);
}

bool queue_config_set_text(struct queue_config *c, enum queue_attribute a,
                           struct slice text)
{
    uint8_t *at = text_of(c, a);
    size_t room = (size_t)attribute_table[a].high;

    if (text.len > room) {
        return false;
    }
    memset(at, 0, room);
    if (text.len > 0) {
        memcpy(at, text.data, text.len);
    }
    c->value[a] = text.len;
    return true;
}

void queue_config_defaults(struct queue_config *c, uint32_t level)
{
    memset(c, 0, sizeof *c);
    c->level = level;
    for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
        c->value[i] = attribute_table[i].fallback;
    }
    if (level < 2) {
        c->value[QUEUE_retention] = RETENTION_OF_LEVEL_1_MS;
    }
    if (level < 11) {
        c->value[QUEUE_retry_max] = RETRY_MAX_OF_LEVEL_10_MS;
    }
}

/* Are they one word, but for case and what joins its parts? */
static bool same_word(struct slice a, const char *b)
{
    uint32_t i = 0;

    for (;;) {
        while (i < a.len && memchr("-_.", a.data[i], 3) != NULL) {
            i++;
        }
        b += strspn(b, "-_.");
        if (i == a.len || *b == '\0') {
            return i == a.len && *b == '\0';
        }
        if (tolower(a.data[i]) != tolower((unsigned char)*b)) {
            return false;
        }
        i++;
        b++;
    }
}

/* Our name for what another broker calls so, or NULL. */
static const char *foreign_name(struct slice name)
{
    static const char *const words[][2] = {
#define X(word, attribute) {word, #attribute},
        QUEUE_ATTRIBUTE_WORDS(X)
#undef X
    };

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (same_word(name, words[i][0])) {
            return words[i][1];
        }
    }
    return NULL;
}

/* The attribute that a plausible guess stands for, or NULL. */
static const char *guessed_name(struct slice name)
{
    static const char *const guesses[][2] = {
        {"max_retries", "max_failures"}, {"retries", "max_failures"},
        {"max_attempts", "max_failures"}, {"attempts", "max_failures"},
        {"max_tries", "max_failures"}, {"max_deliveries", "max_failures"},
        {"dlq", "dead_letter"}, {"dead_letter_queue", "dead_letter"},
        {"timeout", "lease"}, {"visibility", "lease"},
        {"retry_delay", "retry_initial"}, {"concurrency", "max_inflight"},
        {"max_length", "max_messages"}, {"max_age", "retention"},
    };

    for (size_t i = 0; i < sizeof guesses / sizeof guesses[0]; i++) {
        if (same_word(name, guesses[i][0])) {
            return guesses[i][1];
        }
    }
    return NULL;
}

static int refuse_name(struct slice name, struct arena *arena, struct op_error *error)
{
    const char *foreign = foreign_name(name);
    const char *guessed = guessed_name(name);
    char shown[65];
    char near[256] = "";
    size_t used = 0;

    refuse_printable(name, shown);
    error->status = HF_E_INVALID_ARGUMENT;
    error->element = name;
    if (foreign != NULL) {
        error->message = refuse_text(
            arena, "there is no attribute %s; in Holdfast it is called %s", shown, foreign);
        return HF_E_INVALID_ARGUMENT;
    }
    for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
        const char *known = attribute_table[i].name;
        bool contains =
            name.len >= 4 && memmem(known, strlen(known), name.data, name.len) != NULL;

        if (guessed != NULL ? strcmp(guessed, known) == 0
                            : contains || edit_distance(name, slice_text(known),
                                                        EDIT_SWAP_IS_TWO, 3) <= 3) {
            int n = snprintf(near + used, sizeof near - used, "%s%s",
                             used != 0 ? ", " : "", known);

            used = n > 0 && used + (size_t)n < sizeof near ? used + (size_t)n : used;
        }
    }
    near[used] = '\0';
    error->message =
        used != 0 ? refuse_text(arena, "there is no attribute %s; did you mean %s?",
                                shown, near)
                  : refuse_text(arena, "there is no attribute %s", shown);
    return HF_E_INVALID_ARGUMENT;
}

/* With the status that nodes give which do not know the attribute. */
static int refuse_level(const struct queue_attribute_info *info, struct arena *arena,
                        struct op_error *error)
{
    error->status = HF_E_INVALID_ARGUMENT;
    error->element = slice_text(info->name);
    error->message =
        refuse_text(arena,
                    "not every node supports the attribute %s yet: upgrade them all, "
                    "then run 'holdfast cluster upgrade'",
                    info->name);
    return HF_E_INVALID_ARGUMENT;
}

static int refuse_value(const struct queue_attribute_info *info, uint32_t level,
                        struct arena *arena, struct op_error *error)
{
    char low[REFUSE_SPAN];
    char high[REFUSE_SPAN];

    error->status = HF_E_INVALID_ARGUMENT;
    error->element = slice_text(info->name);
    switch (info->type) {
    case ATTRIBUTE_BOOL:
        error->message =
            refuse_text(arena, "attribute %s must be true or false", info->name);
        break;
    case ATTRIBUTE_ENUM:
        error->message = refuse_text(arena, "attribute %s must be one of %s",
                                     info->name, info->choices);
        break;
    case ATTRIBUTE_TEXT:
        if (info->number == attribute_table[QUEUE_retry_steps].number) {
            error->message = refuse_text(
                arena,
                "attribute %s must be a list of 1 to %u delays of 0 to %lld ms, as "
                "in 1s 10s 5m (units ms, s, m, h, d; at most %lld bytes)",
                info->name, LIMIT_RETRY_STEPS, (long long)LIMIT_DELAY_HARD_MS,
                (long long)info->high);
            break;
        }
        error->message =
            refuse_text(arena,
                        "attribute %s must be a string of %lld to %lld bytes",
                        info->name, (long long)info->low, (long long)info->high);
        error->has_bounds = true;
        error->low = info->low;
        error->high = info->high;
        break;
    case ATTRIBUTE_MS:
        if (info->number == attribute_table[QUEUE_retention].number) {
            error->has_bounds = true;
            error->low = level >= 2 ? info->low : LIMIT_RETENTION_MIN_MS;
            error->high = info->high;
            error->message = refuse_text(
                arena,
                "attribute %s must be from 1m to 365d, an integer from %d to %lld ms%s",
                info->name, LIMIT_RETENTION_MIN_MS, (long long)info->high,
                error->low == 0 ? ", or 0 = no limit" : "");
            break;
        }
        refuse_span(info->low, low);
        refuse_span(info->high, high);
        error->message = refuse_text(
            arena, "attribute %s must be from %s to %s, an integer from %lld to %lld ms",
            info->name, low, high, (long long)info->low, (long long)info->high);
        error->has_bounds = true;
        error->low = info->low;
        error->high = info->high;
        break;
    default:
        error->message =
            refuse_text(arena, "attribute %s must be an integer from %lld to %lld%s",
                        info->name, (long long)info->low, (long long)info->high,
                        info->type == ATTRIBUTE_BYTES     ? " bytes"
                        : info->type == ATTRIBUTE_PERCENT ? " percent"
                                                          : "");
        error->has_bounds = true;
        error->low = info->low;
        error->high = info->high;
        break;
    }
    return HF_E_INVALID_ARGUMENT;
}

/* The position of `text` among "a|b|c", or -1. */
static int choice_of(const char *choices, struct slice text)
{
    int n = 0;

    while (*choices != '\0') {
        size_t len = strcspn(choices, "|");

        if (slice_equal(text, slice_of(choices, len))) {
            return n;
        }
        choices += len;
        choices += *choices == '|';
        n++;
    }
    return -1;
}

/* One wait alone may be a number: it looks like one on a command line. */
static int read_steps(const struct pack_scalar *scalar, struct queue_config *c)
{
    int64_t steps[LIMIT_RETRY_STEPS];
    struct slice text = scalar->bytes;
    char number[24];
    uint32_t count;

    if (scalar->type == PACK_INT && !scalar->number.negative) {
        (void)snprintf(number, sizeof number, "%llu",
                       (unsigned long long)scalar->number.value);
        text = slice_text(number);
    } else if (scalar->type != PACK_TEXT && scalar->type != PACK_BYTES) {
        return HF_E_INVALID_ARGUMENT;
    }
    return (text.len == 0 || retry_read_steps(text, steps, &count)) &&
                   queue_config_set_text(c, QUEUE_retry_steps, text)
               ? HF_OK
               : HF_E_INVALID_ARGUMENT;
}

static int read_value(const struct pack_scalar *scalar, enum queue_attribute a,
                      struct queue_config *c)
{
    const struct queue_attribute_info *info = &attribute_table[a];
    int64_t *value = &c->value[a];

    switch (info->type) {
    case ATTRIBUTE_BOOL:
        if (scalar->type != PACK_BOOL) {
            return HF_E_INVALID_ARGUMENT;
        }
        *value = scalar->boolean ? 1 : 0;
        return HF_OK;
    case ATTRIBUTE_ENUM:
        if (scalar->type != PACK_TEXT && scalar->type != PACK_BYTES) {
            return HF_E_INVALID_ARGUMENT;
        }
        *value = choice_of(info->choices, scalar->bytes);
        return *value >= 0 ? HF_OK : HF_E_INVALID_ARGUMENT;
    case ATTRIBUTE_TEXT:
        if (a == QUEUE_retry_steps) {
            return read_steps(scalar, c);
        }
        return (scalar->type == PACK_TEXT || scalar->type == PACK_BYTES) &&
                       queue_config_set_text(c, a, scalar->bytes)
                   ? HF_OK
                   : HF_E_INVALID_ARGUMENT;
    default:
        if (scalar->type != PACK_INT ||
            (!scalar->number.negative && scalar->number.value > INT64_MAX)) {
            return HF_E_INVALID_ARGUMENT;
        }
        *value = (int64_t)scalar->number.value;
        if (a == QUEUE_retention && *value < LIMIT_RETENTION_MIN_MS) {
            return *value == 0 && c->level >= 2 ? HF_OK : HF_E_INVALID_ARGUMENT;
        }
        return *value >= info->low && *value <= info->high ? HF_OK
                                                           : HF_E_INVALID_ARGUMENT;
    }
}

static int malformed(struct arena *arena, struct op_error *error)
{
    error->status = HF_E_INVALID_ARGUMENT;
    error->element = slice_text("attributes");
    error->message =
        refuse_text(arena, "attributes must be a map of names to single values");
    return HF_E_INVALID_ARGUMENT;
}

/* QUEUE_ATTRIBUTES: there is none. */
static enum queue_attribute attribute_named(struct slice name)
{
    unsigned a = 0;

    while (a < QUEUE_ATTRIBUTES && !slice_equal(name, slice_text(attribute_table[a].name))) {
        a++;
    }
    return (enum queue_attribute)a;
}

void queue_config_copy_named(struct slice attributes, const struct queue_config *from,
                             struct queue_config *to)
{
    struct pack_scalar scalar;
    struct pack_reader r;
    struct slice name;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    (void)pack_read_map(&r, &count); /* it was parsed before */
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK &&
           pack_read_scalar(&r, &scalar) == HF_OK) {
        enum queue_attribute a = attribute_named(name);

        if (queue_attribute_info(a)->type == ATTRIBUTE_TEXT) {
            (void)queue_config_set_text(to, a, queue_config_text(from, a)); /* it fits */
        } else {
            to->value[a] = from->value[a];
        }
    }
}

int queue_config_parse(struct slice attributes, const struct queue_config *unset,
                       struct arena *arena, struct queue_config *c,
                       struct op_error *error)
{
    struct queue_config parsed = *c;
    struct pack_reader r;
    uint32_t count;

    if (attributes.data == NULL) {
        return HF_OK;
    }
    pack_reader_init(&r, attributes);
    if (pack_read_map(&r, &count) != HF_OK) {
        return malformed(arena, error);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct slice name;
        struct pack_scalar scalar;
        unsigned a;

        if (pack_read_bytes(&r, &name) != HF_OK ||
            pack_read_scalar(&r, &scalar) != HF_OK) {
            return malformed(arena, error);
        }
        a = attribute_named(name);
        if (a == QUEUE_ATTRIBUTES) {
            return refuse_name(name, arena, error);
        }
        if (attribute_table[a].level > c->level) {
            return refuse_level(&attribute_table[a], arena, error);
        }
        if (scalar.type == PACK_NIL) {
            parsed.value[a] = unset->value[a];
            if (attribute_table[a].type == ATTRIBUTE_TEXT) {
                (void)queue_config_set_text(&parsed, (enum queue_attribute)a,
                                            slice_of(NULL, 0)); /* empty always fits */
            }
        } else if (read_value(&scalar, (enum queue_attribute)a, &parsed) != HF_OK) {
            return refuse_value(&attribute_table[a], c->level, arena, error);
        }
    }
    if (parsed.value[QUEUE_retry] == RETRY_STEPS &&
        parsed.value[QUEUE_retry_steps] == 0) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "retry_steps",
                      "retry = steps requires retry_steps, a list of delays such as "
                      "1s 10s 5m");
    }
    if (parsed.value[QUEUE_delete_unused_after] != 0 &&
        parsed.value[QUEUE_delete_unused_after] < LIMIT_UNUSED_MIN_MS) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "delete_unused_after",
                      "attribute delete_unused_after must be at least 1s, or 0 = never");
    }
    *c = parsed;
    return HF_OK;
}

int queue_config_check_order(struct slice queue, const struct queue_config *c, struct arena *arena,
                             struct op_error *error)
{
    const struct slice fifo = slice_text(".fifo");

    if (c->value[QUEUE_group_order] == GROUP_ORDER_FIFO) {
        return HF_OK;
    }
    if (c->value[QUEUE_on_group_dead] != GROUP_CONTINUES) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "group_order",
                      "group_order=none cannot be combined with on_group_dead=block, which stops a "
                      "group to keep its order");
    }
    if (queue.len >= fifo.len &&
        slice_equal(slice_of(queue.data + queue.len - fifo.len, fifo.len), fifo)) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "group_order",
                      "a queue whose name ends in .fifo is a FIFO queue of SQS, and cannot have "
                      "group_order=none; in a policy, exclude it with !*.fifo");
    }
    return HF_OK;
}

static struct slice choice_name(const char *choices, int64_t n)
{
    while (n > 0) {
        choices += strcspn(choices, "|") + 1;
        n--;
    }
    return slice_of(choices, strcspn(choices, "|"));
}

void queue_config_pack(const struct queue_config *c, struct op_buffer *out)
{
    uint32_t count = 0;

    for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
        count += attribute_table[i].level <= c->level;
    }
    pack_map(out, count);
    for (unsigned i = 0; i < QUEUE_ATTRIBUTES; i++) {
        const struct queue_attribute_info *info = &attribute_table[i];

        if (info->level > c->level) {
            continue;
        }
        pack_text(out, slice_text(info->name));
        switch (info->type) {
        case ATTRIBUTE_BOOL:
            pack_bool(out, c->value[i] != 0);
            break;
        case ATTRIBUTE_ENUM:
            pack_text(out, choice_name(info->choices, c->value[i]));
            break;
        case ATTRIBUTE_TEXT:
            pack_text(out, queue_config_text(c, (enum queue_attribute)i));
            break;
        default:
            pack_int(out, c->value[i]);
            break;
        }
    }
}

enum queue_attribute queue_config_differs(const struct queue_config *a,
                                          const struct queue_config *b)
{
    unsigned i = 0;

    while (i < QUEUE_ATTRIBUTES && a->value[i] == b->value[i] &&
           (attribute_table[i].type != ATTRIBUTE_TEXT ||
            slice_equal(queue_config_text(a, (enum queue_attribute)i),
                        queue_config_text(b, (enum queue_attribute)i)))) {
        i++;
    }
    return (enum queue_attribute)i;
}

/* In the largest unit in which it is a whole number. */
static void format_duration(int64_t ms, char *out, size_t size)
{
    static const struct {
        const char *name;
        int64_t ms;
    } units[] = {{"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
    size_t i = 0;

    while (ms % units[i].ms != 0) {
        i++;
    }
    (void)snprintf(out, size, "%lld%s", (long long)(ms / units[i].ms), ms != 0 ? units[i].name : "");
}

const char *queue_attribute_format(const struct queue_config *c, enum queue_attribute a,
                                   struct arena *arena)
{
    const struct queue_attribute_info *info = queue_attribute_info(a);
    int64_t value = c->value[a];
    char text[LIMIT_QUEUE_NAME + 1];
    struct slice choice;
    const char *copy;

    switch (info->type) {
    case ATTRIBUTE_BOOL:
        return value != 0 ? "true" : "false";
    case ATTRIBUTE_ENUM:
        choice = choice_name(info->choices, value);
        (void)snprintf(text, sizeof text, "%.*s", (int)choice.len,
                       (const char *)choice.data);
        break;
    case ATTRIBUTE_TEXT:
        if (value == 0) {
            return "nothing";
        }
        choice = queue_config_text(c, a);
        (void)snprintf(text, sizeof text, "%.*s", (int)choice.len,
                       (const char *)choice.data);
        break;
    case ATTRIBUTE_MS:
        format_duration(value, text, sizeof text);
        break;
    default:
        (void)snprintf(text, sizeof text, "%lld", (long long)value);
        break;
    }
    copy = arena_copy(arena, text, strlen(text) + 1);
    return copy != NULL ? copy : "?";
}
