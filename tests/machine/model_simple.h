/* model_simple.h: the random requests and the model of operations that need only a few
 * lines of each. A new logged operation starts as a row of the table in model_simple.c. */
#ifndef HF_TESTS_MACHINE_MODEL_SIMPLE_H
#define HF_TESTS_MACHINE_MODEL_SIMPLE_H

#include "proto/op.h"

struct episode;
struct model;

/* Draw a request of the row that `dice` selects. Each row has two values of `dice`, from 0
 * on. Returns false if there is no such row, or the cluster is below its level. */
bool simple_draw(struct episode *e, uint64_t dice, struct op_request *q);

/* Apply a request to the model. Returns false, with the reason in m->why, if the reply is
 * not the expected one or the operation has no row. */
bool simple_apply(struct model *m, const struct op_request *q,
                  const struct op_reply *reply);

#endif
