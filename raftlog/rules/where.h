/* where.h: filter expressions over the attributes of a message, such as
 * `region = 'eu' AND amount > 100`. docs/topics.md describes the language.
 *
 * Subscriptions store the text of an expression, and every node evaluates it. So neither
 * the texts that are valid nor their results may change without a new cluster level;
 * tests/unit/raftlog/where_vectors.txt pins both. No result depends on an allocation. */
#ifndef HF_PROTO_WHERE_H
#define HF_PROTO_WHERE_H

#include "raftlog/rules/decimal.h"
#include "raftlog/rules/substring.h"
#include "proto/limits.h"
#include "proto/pack.h"

#include <stddef.h>

/* ---- expressions ---- */

struct where;

struct where_error {
    uint32_t position; /* in characters, from 1 */
    char text[256];    /* "at position 5: expected a number, found 'x'" */
};

/* Returns the number of bytes that where_compile needs, or 0 with `error` filled. */
size_t where_check(struct slice text, struct where_error *error);

/* Whether the expression is valid and uses IN with numbers, which needs cluster level 5. */
bool where_lists_numbers(struct slice text);

/* Compile a text that where_check accepted. The result lives in `memory`, which is aligned
 * like that of malloc. It does not borrow from the text. */
const struct where *where_compile(struct slice text, void *memory);

/* ---- messages ---- */

/* Enough for a RocketMQ message, whose properties do not all fit into attributes. */
#define WHERE_ATTRIBUTES 192u

/* A value is converted when an expression first needs it in another form. */
struct where_value {
    struct slice text; /* Absent until the value has been converted to text. */
    struct decimal number;
    enum { WHERE_UNREAD, WHERE_NUMBER, WHERE_NO_NUMBER } as_number;
};

struct where_attribute {
    struct slice name;
    struct pack_scalar stored;
    struct where_value value;
    struct substring_searches searches;
    uint8_t room[DECIMAL_TEXT_BYTES];
};

/* What expressions can see of one message. It borrows everything that it is given, and
 * serves any number of evaluations. */
struct where_message {
    struct where_attribute tag, keys;
    /* Each evaluation adds its steps, and 1 for every 8 bytes that it searches. Timers are
     * budgeted by this number, so it must not change when an evaluation becomes cheaper. */
    uint64_t work;
    /* Set this before many evaluations, so that they can index the values that they search. */
    struct arena *indexes;
    uint32_t count;
    /* The keys of the attributes' names in rising order, and their indexes in `attributes`. In a
     * hash table, a sender could choose names that make every lookup slow. */
    uint64_t name_keys[WHERE_ATTRIBUTES];
    uint8_t places[WHERE_ATTRIBUTES];
    struct where_attribute attributes[WHERE_ATTRIBUTES];
};

#define WHERE_KEYS_BYTES (LIMIT_KEYS * (LIMIT_KEY + 1))

/* Join the packed keys of a message by spaces. */
struct slice where_join_keys(struct slice packed, uint8_t room[WHERE_KEYS_BYTES]);

/* `keys` are joined by spaces. An empty tag, and empty keys, count as missing. */
void where_message_init(struct where_message *m, struct slice tag, struct slice keys);
/* Ignores a null, a name that it already has, and attributes beyond WHERE_ATTRIBUTES. */
void where_message_add(struct where_message *m, struct slice name,
                       const struct pack_scalar *value);

/* Only WHERE_TRUE selects a message. */
enum where_result { WHERE_FALSE, WHERE_UNKNOWN, WHERE_TRUE, WHERE_ERROR };

enum where_result where_evaluate(const struct where *w, struct where_message *m);

#endif
