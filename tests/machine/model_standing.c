/* model_standing.c: see model_standing.h. */
#include "tests/machine/model_standing.h"

#include "tests/machine/model_inside.h"

bool model_last_attempt_failed(const struct model *m, const struct model_message *msg)
{
    if (m->level < 11) {
        return msg->retry || msg->failures > 0;
    }
    if (msg->last_attempt == ATTEMPT_UNRECORDED) {
        return msg->lapsed || (msg->failures > 0 && msg->failures >= msg->deliveries);
    }
    return msg->last_attempt == ATTEMPT_FAILED;
}

void model_end_attempt(const struct model *m, struct model_message *msg,
                       bool has_failed)
{
    if (m->level >= 11) {
        msg->last_attempt = has_failed ? ATTEMPT_FAILED : ATTEMPT_NOT_FAILED;
    }
    if (has_failed) {
        model_set_failed_ms(m, msg, m->now_ms);
    }
}

void model_set_failed_ms(const struct model *m, struct model_message *msg,
                         int64_t failed_ms)
{
    msg->failed_ms = m->level >= 11 ? failed_ms : 0;
}

int64_t model_failed_ms(const struct model_message *msg, bool is_parked)
{
    const bool is_certain = msg->lapsed || (is_parked && msg->version == 0) ||
                            (msg->failures > 0 && msg->failures >= msg->deliveries);

    return msg->failed_ms == 0 && msg->last_attempt != ATTEMPT_NOT_FAILED && is_certain
               ? msg->since_ms
               : msg->failed_ms;
}

void model_forget_attempt(const struct model *m, struct model_message *msg)
{
    model_end_attempt(m, msg, false);
    msg->failed_ms = 0;
}

enum model_standing model_standing(const struct model *m,
                                   const struct model_message *msg)
{
    const bool has_failed = model_last_attempt_failed(m, msg);

    if (msg->state == MESSAGE_LEASED) {
        return MODEL_RUNNING;
    }
    if (msg->state == MESSAGE_PARKED) {
        return msg->is_set_aside ? MODEL_SET_ASIDE : MODEL_DEAD;
    }
    if (msg->state == MESSAGE_READY) {
        return has_failed ? MODEL_DUE_FOR_RETRY : MODEL_WAITING;
    }
    if (!msg->retry) {
        return MODEL_WAITING;
    }
    return has_failed ? MODEL_RETRYING : MODEL_POSTPONED;
}

void model_wait_turn(const struct model *m, struct model_message *msg, int64_t ready_ms)
{
    const struct model_config *c = &m->queues[msg->queue].config;
    const bool is_tube = m->queues[msg->queue].has_tube_label ||
                         (c->temporary && c->max_message_bytes == MODEL_TUBE_BYTES);
    const bool keeps_position =
        (model_is_ordered(msg) && !c->unordered) || c->single || is_tube;

    if (m->level >= 11 && model_last_attempt_failed(m, msg) && !keeps_position &&
        ready_ms > msg->position_ms) {
        msg->first_position_ms = model_first_position(msg);
        msg->position_ms = ready_ms;
    }
}

int64_t model_first_position(const struct model_message *msg)
{
    return msg->first_position_ms != 0 ? msg->first_position_ms : msg->position_ms;
}

void model_set_position(struct model_message *msg, int64_t position_ms)
{
    msg->position_ms = position_ms;
    msg->first_position_ms = 0;
}
