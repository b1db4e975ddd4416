/* attribute.h: what is set on a queue, as proto/queue_attributes.h lists it. */
#ifndef HF_RAFTLOG_ATTRIBUTE_H
#define HF_RAFTLOG_ATTRIBUTE_H

#include "proto/buffer.h"
#include "proto/limits.h"
#include "proto/op.h"
#include "proto/queue_attributes.h"

enum attribute_type {
    ATTRIBUTE_MS,      /* integer, milliseconds */
    ATTRIBUTE_BYTES,   /* integer */
    ATTRIBUTE_COUNT,   /* integer */
    ATTRIBUTE_PERCENT, /* integer */
    ATTRIBUTE_BOOL,    /* boolean */
    ATTRIBUTE_ENUM,    /* text, one of `choices`, separated by | */
    ATTRIBUTE_TEXT     /* text of low to high bytes; the default is empty */
};

enum queue_attribute {
#define X(name, number, type, fallback, low, high, choices, level, help) QUEUE_##name,
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
        QUEUE_ATTRIBUTES
};

enum { OVERFLOW_REFUSE = 0, OVERFLOW_CLAMP = 1, OVERFLOW_DELIVER_NOW = 2 };
enum { RETRY_EXPONENTIAL = 0, RETRY_FIXED = 1, RETRY_LINEAR = 2, RETRY_STEPS = 3 };
enum { FAIR_NONE = 0, FAIR_GROUP = 1 };
enum { GROUP_CONTINUES = 0, GROUP_BLOCKS = 1 };
enum { GROUP_ORDER_FIFO = 0, GROUP_ORDER_NONE = 1 };
enum { EXPIRE_DELETES = 0, EXPIRE_DEAD_LETTERS = 1 };
enum { FULL_REFUSES = 0, FULL_DEAD_LETTERS = 1, FULL_DELETES = 2 };
enum { UNUSED_IF_EMPTY = 0, UNUSED_WITH_MESSAGES = 1 };
enum { BY_FAILURES = 0, BY_DELIVERIES = 1 };
enum { DEDUP_SCOPE_QUEUE = 0, DEDUP_SCOPE_GROUP = 1 };
enum { DEDUP_WINDOW = 0, DEDUP_UNTIL_DONE = 1, DEDUP_REPLACE = 2 };

/* The max_message_bytes that the gateway gives to the queue of a beanstalkd tube. */
#define TUBE_MESSAGE_BYTES ((1 << 20) + 4096)


struct queue_attribute_info {
    const char *name;
    uint16_t number;
    enum attribute_type type;
    int64_t fallback, low, high;
    const char *choices;
    unsigned level; /* of the cluster, from which on it can be set */
    const char *help;
};

const struct queue_attribute_info *queue_attribute_info(enum queue_attribute a);

/* The value of a text is its length; bytes beyond it are 0. */
struct queue_config {
    /* Attributes that came with a higher level of the cluster are neither set, nor
     * stored, nor shown. */
    uint32_t level;
    /* From level 2 on, 0 before; and labels.h, in memory of the queue that has them, or of
     * whoever changes them. None of these makes two configurations differ. */
    int64_t created_ms, changed_ms;
    struct slice labels;
    int64_t value[QUEUE_ATTRIBUTES];
    uint8_t dead_letter[LIMIT_QUEUE_NAME];
    uint8_t retry_steps[LIMIT_RETRY_STEPS_TEXT];
};

/* A text attribute; borrowed from the config. */
struct slice queue_config_text(const struct queue_config *c, enum queue_attribute a);
/* False when it is longer than the attribute may be. */
bool queue_config_set_text(struct queue_config *c, enum queue_attribute a,
                           struct slice text);

/* The retention of a queue that was made at level 1 and told nothing. */
#define RETENTION_OF_LEVEL_1_MS 345600000ll
/* The default of `retry_max` below level 11. */
#define RETRY_MAX_OF_LEVEL_10_MS 60000LL

/* What a queue has that is made at this level of the cluster and told nothing. */
void queue_config_defaults(struct queue_config *c, uint32_t level);

/* Read a msgpack map {name: value}; an absent slice changes nothing, nil sets what
 * `unset` has. HF_E_INVALID_ARGUMENT: `error` names the attribute, its bounds, or near
 * names; the config is unchanged. */
int queue_config_parse(struct slice attributes, const struct queue_config *unset,
                       struct arena *arena, struct queue_config *c,
                       struct op_error *error);
/* HF_E_INVALID_ARGUMENT: group_order=none contradicts the queue's name or another attribute. */
int queue_config_check_order(struct slice queue, const struct queue_config *c, struct arena *arena,
                             struct op_error *error);

/* Copy the attributes that a map names which queue_config_parse has taken. */
void queue_config_copy_named(struct slice attributes, const struct queue_config *from,
                             struct queue_config *to);
/* All that its level has, as a msgpack map, in the order of the table. */
void queue_config_pack(const struct queue_config *c, struct op_buffer *out);
/* The first attribute that differs, or QUEUE_ATTRIBUTES. */
enum queue_attribute queue_config_differs(const struct queue_config *a,
                                          const struct queue_config *b);
/* "30000", "true", "clamp", "orders-dead"; "nothing" for an empty text. */
const char *queue_attribute_format(const struct queue_config *c, enum queue_attribute a,
                                   struct arena *arena);

#endif
