/* model_failed.h: FAILED_RETRY, FAILED_DELETE and RETRYING_CHANGE, and the counts of dead letters. */
#ifndef HF_TESTS_MACHINE_MODEL_FAILED_H
#define HF_TESTS_MACHINE_MODEL_FAILED_H

#include "tests/machine/model.h"

struct episode;

void draw_failed(struct episode *e, struct op_request *q);
bool model_failed(struct model *m, const struct op_request *q,
                  const struct op_reply *reply);
bool model_check_dead(struct model *m, int queue, const struct op_queue_info *info);

#endif
