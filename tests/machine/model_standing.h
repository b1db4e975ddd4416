/* model_standing.h: the table "The states of a job" and the section "Retries wait their turn" of
 * docs/semantics.md. Both apply from level 11 on. */
#ifndef HF_TESTS_MACHINE_MODEL_STANDING_H
#define HF_TESTS_MACHINE_MODEL_STANDING_H

#include "tests/machine/model.h"

#define MODEL_TUBE_BYTES 1052672 /* the `max_message_bytes` of a beanstalkd tube */

/* The row of the table. Below level 11, a job is never postponed or set aside. */
enum model_standing model_standing(const struct model *m,
                                   const struct model_message *msg);
void model_end_attempt(const struct model *m, struct model_message *msg,
                       bool has_failed);
/* The job was replaced, or its counts start again. */
void model_forget_attempt(const struct model *m, struct model_message *msg);
/* The time that `since` selects by, as "Select by time" in docs/troubleshooting.md has it; 0 if it
 * is unknown. */
int64_t model_failed_ms(const struct model_message *msg, bool is_parked);
void model_set_failed_ms(const struct model *m, struct model_message *msg,
                         int64_t failed_ms);
bool model_last_attempt_failed(const struct model *m, const struct model_message *msg);

/* The message has left its place and is about to become ready. If it is a retry, it goes behind
 * those that were ready before `ready_ms`. */
void model_wait_turn(const struct model *m, struct model_message *msg,
                     int64_t ready_ms);
/* The time from which its retention counts. */
int64_t model_first_position(const struct model_message *msg);
/* Give it a position from which its retention counts too. */
void model_set_position(struct model_message *msg, int64_t position_ms);

#endif
