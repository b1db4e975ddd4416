/* model_job.h: what became of a job, as JOB_STATUS and JOB_LIST must tell it. */
#ifndef HF_TESTS_MACHINE_MODEL_JOB_H
#define HF_TESTS_MACHINE_MODEL_JOB_H

#include "tests/machine/model.h"

struct episode;

/* The message leaves its queue, where it still is. GONE_UNKNOWN stands for a purge of the whole
 * queue, whose messages the machine records at some time before the next FIRE has ended. */
void model_job_ends(struct model *m, const struct model_message *msg,
                    enum gone_reason reason);
/* The ack of the job that has just ended carried this. */
void model_job_result(struct model *m, const struct op_settle_entry *ack);
/* The queue gets other attributes. */
void model_job_configure(struct model *m, int queue);
void model_job_fire(struct model *m, int queue);
void model_job_purge(struct model *m, int queue, const struct op_queue_purge *op);

/* The constant that equals this drawn checkpoint, and outlives its request. */
struct slice model_job_checkpoint(struct slice drawn);
/* Add a checkpoint, a pause of the group or a limit on failures to a settle, or do not. */
void draw_job_control(struct episode *e, struct op_settle *op);
/* Add a result or a progress to a settle entry, or do not. */
void draw_job_report(struct episode *e, enum settle_kind kind,
                     struct op_settle_entry *entry);
bool compare_jobs(struct episode *e);

#endif
