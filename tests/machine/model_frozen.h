/* model_frozen.h: frozen queues, topics and features: how they are drawn, and what they reject. */
#ifndef HF_TESTS_MACHINE_MODEL_FROZEN_H
#define HF_TESTS_MACHINE_MODEL_FROZEN_H

#include "tests/machine/model.h"

struct episode;

/* The features that are drawn. */
extern const char *const model_features[MODEL_FEATURES];

/* Now and then, draw a FREEZE, or a request that ends one. Returns false if it has drawn nothing. */
bool draw_frozen(struct episode *e, struct op_request *q);

/* Whether the request must fail with Frozen, before anything else is checked. */
bool model_frozen_rejects(struct model *m, const struct op_request *q);
/* FREEZE and THAW. */
bool model_freeze(struct model *m, const struct op_request *q,
                  const struct op_reply *reply);
/* A SKIP freezes the queue, or the feature if there is no such queue. */
void model_skip(struct model *m, struct slice queue, struct slice feature);
/* Make the request that thaws something. Returns false if nothing is frozen. */
bool model_next_thaw(struct model *m, struct op_request *q);

/* Whether this timer is frozen, by itself or with all others. */
bool model_timer_is_frozen(const struct model *m, const char *name);
bool model_number_is_frozen(const struct model *m, uint32_t queue_number);
bool model_has_frozen_subscriber(const struct model *m, const struct model_topic *t);
/* A message that has moved to a frozen queue is reported as a dead letter, also if it was acked or
 * purged there. The model has forgotten where such a message was. */
bool model_may_be_in_frozen_queue(const struct model *m, enum gone_reason reported);
/* The queue that takes this one's dead letters; -1 if it is missing or frozen. */
int model_dead_letter_queue(const struct model *m, int queue);

/* Compare all pages of FROZEN_EXPORT with the model. */
bool compare_export(struct episode *e, int queue);

#endif
