/* final_job.h: send the final job of a bundle when its last part has ended.
 *
 * A part ends in the middle of a command, which may be walking an index or may still be taken back.
 * So that only makes a note, and final_job_after_command sends the job. Both are one step of the
 * log. Sending draws on the entry's allowance. If that is spent, or if the bundle's queue is frozen,
 * the bundle's chore is already due, and a FIRE sends the job.
 *
 * A bundle becomes finished in the step that sends its final job, so that happens only once. */
#ifndef HF_RAFTLOG_BUNDLE_FINAL_JOB_H
#define HF_RAFTLOG_BUNDLE_FINAL_JOB_H

#include "raftlog/machine/bundle/bundle.h"

/* Could the bundle's queue take a final job like this one, with what is added to it? */
int final_job_check(struct machine *m, const struct bundle *b,
                    const struct op_send_entry *template, struct op_error *error);

/* Remember that the bundle is complete. Its final job is sent at the end of the command, unless a
 * further part joins before that. */
void final_job_note(struct machine *m, const struct bundle *b);
/* Every command ends with this. */
void final_job_after_command(struct machine *m);

/* What final_job_send costs, in units of a step's budget or of the allowance. */
uint32_t final_job_cost(const struct bundle *b);
/* Finish a bundle that is complete. */
void final_job_send(struct machine *m, struct bundle *b);

#endif
