/* settings.h: queue attributes between JSON and the nodes' struct, and what policies
 * make of them. */
#ifndef HF_BROKER_DEFINITIONS_SETTINGS_H
#define HF_BROKER_DEFINITIONS_SETTINGS_H

#include "broker/base/creator.h"
#include "broker/definitions/definitions.h"
#include "raftlog/rules/attribute.h"

struct policy {
    struct op_policy_info info;
    json_t *attributes;
    bool changed; /* it differs from the one in the cluster */
};

/* The weakest first. */
struct policies {
    size_t count;
    struct policy items[];
};

/* Lay attributes (may be NULL) over a config. False: problems are reported for `o`. */
bool settings_read(struct definitions *d, const struct object *o, json_t *attributes,
                   struct queue_config *config);
/* The defaults with these attributes, which are valid. Unknown ones, of a newer node, are
 * skipped. */
void settings_load(struct definitions *d, json_t *attributes,
                   struct queue_config *config);
/* Warn of the entry's attributes that will have no effect. */
void settings_warn_ineffective(struct definitions *d, const struct change *c);

bool settings_equal(const struct queue_config *a, const struct queue_config *b,
                    enum queue_attribute attribute);
void settings_copy(const struct queue_config *from, enum queue_attribute attribute,
                   struct queue_config *to);
/* Gives a value in its canonical form. */
json_t *settings_value(const struct queue_config *config,
                       enum queue_attribute attribute);
/* Gives the attributes that differ from those of `base`, or NULL if none does. */
json_t *settings_difference(const struct queue_config *config,
                            const struct queue_config *base);

/* The policies of this table of canonical objects. */
const struct policies *policies_compile(struct definitions *d, json_t *table);
/* Lay the ordinary, or the overriding, policies of a queue over a config. */
void policies_lay(struct definitions *d, const struct policies *policies, bool override,
                  const char *queue, struct queue_config *config);
/* The attributes of a queue that is created without any. */
void policies_baseline(struct definitions *d, const struct policies *policies,
                       const char *queue, struct queue_config *config);
/* Does an overriding policy, or one that the file changes, set this attribute of a queue? */
bool policies_override(const struct policies *policies, bool changed_only,
                       const char *queue, enum queue_attribute attribute);

/* ---- queues (kind_queue.c) ---- */

/* The attributes that a queue will have. False: it will not exist, or its entry is wrong. */
bool queue_planned(struct definitions *d, const char *name,
                   struct queue_config *config);
/* Report a problem at this field unless the queue will exist. */
bool queue_check_reference(struct definitions *d, const struct object *o,
                           const char *field, const char *name);
/* Did the gateway create it for a RocketMQ group or an MNS subscription? Then its
 * subscriptions and their topics are not pruned. */
bool queue_is_of_gateway(struct definitions *d, const char *name);

#endif
