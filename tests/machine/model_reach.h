/* model_reach.h: which optional fields of a message each command has met, and in which states.
 *
 * A fault often needs a combination, such as a replay of a message that has a `ttl`. So the model
 * reports each message that a command acts on. The table in model_reach.c says which states each
 * action accepts, and the fields are those of `send_entry` in proto/spec. A long run fails unless it
 * has reached every combination at LEVEL_SERVED or above. Any run fails if it reaches one that the
 * table calls impossible. */
#ifndef HF_TESTS_MACHINE_MODEL_REACH_H
#define HF_TESTS_MACHINE_MODEL_REACH_H

#include "proto/op.h"

struct model;
struct model_message;

/* What a command does to a message. An action that stores a message counts in the state that the
 * message enters, and any other in the state that it finds. A timer of a topic is scheduled, and a
 * message of a history is acked, as the reads show them. */
enum act {
    ACT_NONE,
    ACT_STORE,
    ACT_REPLACE,
    ACT_DISPLACE,
    ACT_DELIVER,
    ACT_DELIVER_AGAIN,
    ACT_GIVE_BACK,
    ACT_RETURN_WITH_RUN,
    ACT_ACK, /* These six are in the order of enum settle_kind. */
    ACT_EXTEND,
    ACT_RELEASE,
    ACT_FAIL,
    ACT_REJECT,
    ACT_PARK,
    ACT_CANCEL, /* These five are in the order of enum modify_kind. */
    ACT_RESCHEDULE,
    ACT_FIRE_NOW,
    ACT_SET_PRIORITY,
    ACT_TAKE,
    ACT_DEAD_LETTER,
    ACT_SETTLE_DEAD_LETTER,
    ACT_RETRY,
    ACT_DELETE,
    ACT_PURGE_SOME,
    ACT_REDRIVE,
    ACT_MOVE,
    ACT_REPLAY_ONE,
    ACT_REPLAY_RANGE,
    ACT_LAPSE,
    ACT_LAPSE_EXCUSED,
    ACT_COME_DUE,
    ACT_EXPIRE,
    ACT_UNSTRAND,
    ACT_FORGET_ACKED,
    ACT_RECUR,
    ACT_FINAL_JOB,
    ACT_CANCEL_PART,
    ACT_COPY_BACKLOG,
    ACT_EXPORT,
    ACT_HOLD,
    ACT_ROUTE,
    ACT_ROLL_BACK,
    ACT_CHECK,
    ACT_CHECK_DUE,
    ACT_DROP_HELD,
    ACT_BACKFILL,
    ACT_RESET,
    ACT_REPLACE_COPY,
    ACT_RESEND,
    ACT_RECALL,
    ACT_DROP_KEPT,
    ACTS
};

/* The rows of the table "The states of a job" in docs/semantics.md. */
enum model_standing {
    MODEL_WAITING,
    MODEL_RUNNING,
    MODEL_POSTPONED,
    MODEL_RETRYING,
    MODEL_DUE_FOR_RETRY,
    MODEL_SET_ASIDE,
    MODEL_DEAD,
    MODEL_STANDINGS
};

#define REACH_ROWS   128U
#define REACH_STATES (MESSAGE_ACKED + 1U)
#define REACH_FIELDS 24U
#define REACH_TRAITS 3U

struct reach_counts {
    uint64_t met[REACH_ROWS][REACH_STATES][REACH_FIELDS];
    /* The jobs that were compared from level 11 on, by whether they were in an ordered group,
     * had a dedup id and were parts of a bundle. */
    uint64_t jobs[MODEL_STANDINGS][REACH_TRAITS];
};

/* The model is about to apply a command of this type. */
void model_reach_begin(struct model *m, unsigned command);
/* The running command acts on a message that was sent as `sent`. If the table forbids that, this
 * sets m->has_met_impossible, with the reason in m->why. */
void model_reach(struct model *m, enum act act, enum message_state state,
                 const struct op_send_entry *sent);
/* The same for a message of a queue, in its present state. */
void model_meet(struct model *m, enum act act, const struct model_message *msg);
/* The status of this job has been compared. */
void model_reach_job(struct model *m, const struct model_message *msg);
/* The running command changes a message, which the table must allow it. */
void model_reach_change(struct model *m);
/* The fields that a message has, one bit each. */
uint64_t model_reach_fields(const struct op_send_entry *sent);
/* The fields that the action has not met in this episode; none if it does not accept the state. */
uint64_t model_reach_unmet(const struct model *m, unsigned command, enum act act,
                           enum message_state state);

/* Name the logged commands that the table lacks, and return their number. */
uint32_t reach_print_unknown_commands(void);
/* Name the combinations that were never reached, and return their number. */
uint32_t reach_print_missing(const struct reach_counts *counts);

#endif
