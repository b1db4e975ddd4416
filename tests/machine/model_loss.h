/* model_loss.h: whether a change of settings needs `force`. */
#ifndef HF_TESTS_MODEL_LOSS_H
#define HF_TESTS_MODEL_LOSS_H

#include "tests/machine/model.h"

/* Each tells whether the request must be rejected. Where the model does not know what the machine
 * still stores, as with old statuses, it follows the reply. */
bool model_loss_of_queue(struct model *m, int queue, const struct model_config *wanted,
                         const struct op_reply *reply);
bool model_loss_of_history(const struct model *m, const struct model_topic *t,
                           int64_t keep_ms);
bool model_loss_of_topic_ids(const struct model *m, const struct model_topic *t,
                             int64_t window_ms, const struct op_reply *reply);

#endif
