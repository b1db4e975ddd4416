/* model_bundle.h: bundles in the model.
 *
 * The model stores no count of pending or dead parts, but looks at its messages. It cannot know when
 * the machine sweeps purged parts. So it does not predict the command that sends a final job. After
 * each command it asks the machine, and checks that the answer is allowed: never early, never twice,
 * and at once if nothing is left to sweep. */
#ifndef HF_TESTS_MACHINE_MODEL_BUNDLE_H
#define HF_TESTS_MACHINE_MODEL_BUNDLE_H

#include "tests/machine/model.h"

struct episode;

/* Sometimes replace the request by one on a bundle, or make parts of its messages. */
void draw_bundles(struct episode *e, struct op_request *q);
/* Make the message a part of a bundle that takes parts, if one is found. */
void draw_open_part(struct episode *e, struct op_send_entry *entry);

bool model_bundle_apply(struct model *m, const struct op_request *q,
                        const struct op_reply *reply);
/* The status of a send to `queue` with regard to the bundle that it names. */
int model_bundle_verdict(struct model *m, int queue, const struct op_send_entry *e);
/* The id that the first send of this part returned; 0 if its bundle knows of none. */
uint64_t model_bundle_first_send(struct model *m, int queue,
                                 const struct op_send_entry *e);
/* A send with a dedup id had this result, which has been checked. */
bool model_bundle_sent(struct model *m, int queue, const struct op_send_entry *e,
                       const struct op_send_result *got);
/* The message was stored or replaced by this entry. */
void model_bundle_join(struct model *m, struct model_message *msg,
                       const struct op_send_entry *e);
/* As model_job_ends. */
void model_bundle_leave(struct model *m, struct model_message *msg,
                        enum gone_reason reason);
/* Fill in the bundle of a part. */
void model_bundle_describe(const struct model *m, const struct model_message *msg,
                           struct op_message *out);
bool model_has_bundles(const struct model *m, int queue);
void model_bundle_cancel_late(struct model *m, uint32_t queue_number);
void model_bundle_fire(struct model *m, int queue);
/* Every queue has been fired, so no purged part is left unless something is frozen. */
void model_bundle_swept(struct model *m);

/* Compare all bundles, and add the final jobs that were sent. */
bool follow_bundles(struct episode *e);

#endif
