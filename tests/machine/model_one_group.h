/* model_one_group.h: the requests that name one group: its purge, its counts and its messages. */
#ifndef HF_TESTS_MACHINE_MODEL_ONE_GROUP_H
#define HF_TESTS_MACHINE_MODEL_ONE_GROUP_H

#include "proto/op.h"

struct episode;
struct model;

void draw_purge_group(struct episode *e, struct op_request *q);
bool model_purge_group(struct model *m, const struct op_request *q,
                       const struct op_reply *reply);

void draw_resume_group(struct episode *e, struct op_request *q);
bool model_resume_group(struct model *m, const struct op_request *q,
                        const struct op_reply *reply);

/* Compare QUEUE_GROUPS, and PEEK with `group`, with the model. */
bool compare_groups(struct episode *e, int queue);

#endif
