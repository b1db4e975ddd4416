/* job.h: what a job is as a message, and how one is found by its number.
 *
 * Its number is the lower half of the message's id. Its priority is the message's rank, and
 * its time to run an attribute. A message without that attribute has its queue's lease. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_JOB_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_JOB_H

#include "broker/gateway/doors/beanstalk/connection.h"

#define JOB_TTR       "beanstalk.ttr"
#define JOB_TTR_USUAL 60    /* for a lease that is taken before the TTR is known */
#define JOB_TTR_MAX   43200 /* the longest lease there is */

uint32_t beanstalk_job_rank(const struct op_message *m);

/* Find the time to run of a job. `m` must live until the command ends, unless it has a TTR
 * of its own. If the cluster cannot tell, `error` says why; else it is NULL. */
typedef void (*job_timed_fn)(struct connection *c, const struct op_error *error,
                             const struct op_message *m, int64_t ttr_ms);
void beanstalk_job_time(struct connection *c, const struct op_message *m,
                        job_timed_fn timed);
/* 0: it has none of its own. */
int64_t beanstalk_job_own_ttr_ms(const struct op_message *m);

/* After an extend: the job is still reserved, if only up to its queue's max_lease_total. */
bool beanstalk_job_is_kept(const struct op_settle_result *extended);

/* A copy that lives until the command ends. When memory is short: ends the command and
 * returns NULL. */
const struct op_message *beanstalk_job_keep(struct connection *c,
                                            const struct op_message *m);

/* Look for a job in the tubes that the connection uses and watches, then in any other.
 * `found` gets NULL if there is none; the message lives until the command ends. If the
 * cluster cannot tell, the command ends with that error instead. */
typedef void (*job_found_fn)(struct connection *c, const struct op_message *m);
void beanstalk_job_find(struct connection *c, uint64_t id, job_found_fn found);

/* Reserve exactly this one, wherever it waits. `taken` gets NULL if somebody else was faster.
 * `out_of_turn` runs instead if its group or a single active consumer forbids it. Other
 * refusals end the command. */
void beanstalk_job_take(struct connection *c, const struct op_message *m,
                        int64_t lease_ms, job_found_fn taken, job_found_fn out_of_turn);

#endif
