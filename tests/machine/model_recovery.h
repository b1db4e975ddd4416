/* model_recovery.h: RECOVER, with one undo for each name. */
#ifndef HF_TESTS_MACHINE_MODEL_RECOVERY_H
#define HF_TESTS_MACHINE_MODEL_RECOVERY_H

#include "tests/machine/model.h"

struct episode;

void draw_recover(struct episode *e, struct op_request *q);
bool model_recover(struct model *m, const struct op_request *q,
                   const struct op_reply *reply);

#endif
