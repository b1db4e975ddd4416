/* model_job.c: see model_job.h. The model remembers the last MODEL_JOBS endings. */
#include "tests/machine/model_job.h"

#include "raftlog/machine/history/history.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

#include <stdio.h>

static int64_t keep_ms(const struct model *m, int queue)
{
    const struct model_config *c = &m->queues[queue].config;

    if (m->level < 7) {
        return 0;
    }
    return c->keep_finished > c->retain_acked ? c->keep_finished : c->retain_acked;
}

static struct model_job *latest(struct model *m)
{
    return &m->jobs[(m->job_count - 1) % MODEL_JOBS];
}

void model_job_ends(struct model *m, const struct model_message *msg,
                    enum gone_reason reason)
{
    const uint32_t number = m->queues[msg->queue].number;

    for (int i = 0; i < MODEL_JOBS; i++) {
        if (m->jobs[i].id == msg->id && m->jobs[i].queue == number) {
            m->jobs[i].id = 0; /* Only its latest ending is compared. */
        }
    }
    m->job_count++;
    *latest(m) = (struct model_job){
        .id = msg->id,
        .queue = number,
        .level = m->level,
        .reason = reason,
        .memory = keep_ms(m, msg->queue) != 0 ? MODEL_JOB_KEPT : MODEL_JOB_NOT_KEPT,
        .ended_ms = m->now_ms,
        .deliveries = msg->deliveries,
        .failures = msg->failures,
        .keys = msg->keys,
        .result_len = -1};
    if (reason == GONE_UNKNOWN && latest(m)->memory == MODEL_JOB_NOT_KEPT) {
        latest(m)->memory =
            MODEL_JOB_UNCERTAIN; /* The sweep may come at a later level. */
    }
}

void model_job_result(struct model *m, const struct op_settle_entry *ack)
{
    const struct slice result = ack->result;

    latest(m)->means = ack->means;
    latest(m)->result_len = result.data != NULL ? (int64_t)result.len : -1;
    latest(m)->result_fill = result.data != NULL && result.len > 0 ? result.data[0] : 0;
}

/* Those that ended before this time are forgotten. Nobody knows when a purged one ended. */
static void forget(struct model *m, int queue, int64_t before_ms)
{
    for (int i = 0; i < MODEL_JOBS; i++) {
        struct model_job *job = &m->jobs[i];

        if (job->queue == m->queues[queue].number && job->memory == MODEL_JOB_KEPT &&
            job->ended_ms < before_ms) {
            job->memory =
                job->reason == GONE_UNKNOWN ? MODEL_JOB_UNCERTAIN : MODEL_JOB_FORGOTTEN;
        }
    }
}

void model_job_configure(struct model *m, int queue)
{
    for (int i = 0; i < MODEL_JOBS; i++) {
        if (m->jobs[i].queue == m->queues[queue].number &&
            m->jobs[i].reason == GONE_UNKNOWN) {
            m->jobs[i].memory = MODEL_JOB_UNCERTAIN;
        }
    }
}

void model_job_fire(struct model *m, int queue)
{
    const struct model_config *c = &m->queues[queue].config;

    forget(m, queue, model_younger_from(m, keep_ms(m, queue)));
    /* The model does not count the bytes of a history, so it cannot tell which of these are left. */
    for (int i = 0;
         c->keep_finished == 0 && c->retain_acked_bytes != 0 && i < MODEL_JOBS; i++) {
        struct model_job *job = &m->jobs[i];

        if (job->queue == m->queues[queue].number && job->memory == MODEL_JOB_KEPT &&
            model_age_ms(m, job->ended_ms) >= HISTORY_SHORT_MS) {
            job->memory = MODEL_JOB_UNCERTAIN;
        }
    }
}

void model_job_purge(struct model *m, int queue, const struct op_queue_purge *op)
{
    forget(m, queue, op->before.set ? op->before.value : INT64_MAX);
}

/* ---- drawing ---- */

/* The checkpoints are beginnings of this, so their lengths tell them apart. */
static const uint8_t checkpoint_bytes[LIMIT_CHECKPOINT] = "row 1234";

struct slice model_job_checkpoint(struct slice drawn)
{
    return drawn.len > 0 ? slice_of(checkpoint_bytes, drawn.len) : (struct slice){0};
}

void draw_job_control(struct episode *e, struct op_settle *op)
{
    static const uint32_t lengths[] = {0, 5, 5, 6, 8, LIMIT_CHECKPOINT};

    for (uint32_t i = 0; e->model.level >= 11 && i < op->count; i++) {
        struct op_settle_entry *entry = &op->entries[i];

        if (op->kind == SETTLE_EXTEND && entry->delay.value > 0 && !op->any_delivery &&
            !one_in(e, 3)) {
            entry->checkpoint = slice_of(checkpoint_bytes, lengths[below(e, 6)]);
        } else if (op->kind == SETTLE_RELEASE && entry->delay.set) {
            entry->pause_group = one_in(e, 2);
        } else if (op->kind == SETTLE_FAIL && one_in(e, 4)) {
            entry->max_failures = 1 + (uint32_t)below(e, 3);
        }
    }
}

void draw_job_report(struct episode *e, enum settle_kind kind,
                     struct op_settle_entry *entry)
{
    static const char *const progress[] = {"", "10%", "page 7 of 9"};
    static const uint32_t lengths[] = {0, 1, 30, 30, 5000, LIMIT_RESULT};

    if (e->model.level < 7 || !one_in(e, 2)) {
        return;
    }
    if (kind == SETTLE_EXTEND) {
        entry->progress = slice_text(progress[below(e, 3)]);
    } else if (kind == SETTLE_ACK) {
        const uint32_t len = lengths[below(e, one_in(e, 10) ? 6 : 4)];
        uint8_t *bytes = arena_get(&e->rig.arena, len + 1);

        memset(bytes, (int)below(e, 256), len);
        entry->result = slice_of(bytes, len);
        if (e->model.level >= 8 && one_in(e, 3)) {
            entry->means = (enum ack_meaning)(1 + below(e, ACK_MEANS_UNREPORTED));
            entry->last_error = one_in(e, 2) ? slice_text("raised") : (struct slice){0};
        }
    }
}

/* ---- comparing ---- */

static const struct op_job *status_of(struct episode *e, int queue, uint64_t id,
                                      struct slice key)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text(e->model.queues[queue].name),
                       .has_id = id != 0,
                       .id.low = id,
                       .key = key}};
    struct op_reply reply = {.op = OP_JOB_STATUS};

    machine_read(e->rig.machine, &request, e->rig.now_ms, &e->rig.arena, &reply);
    if (reply.error.status != HF_OK) {
        (void)model_same_status(&e->model, reply.error.status, HF_OK);
        return NULL;
    }
    (void)rig_answer(&reply);
    return reply.job.job;
}

static enum job_state state_of(const struct model *m, const struct model_message *msg)
{
    static const enum job_state states[MODEL_STANDINGS] = {
        [MODEL_WAITING] = JOB_WAITING,
        [MODEL_RUNNING] = JOB_RUNNING,
        [MODEL_POSTPONED] = JOB_WAITING,
        [MODEL_RETRYING] = JOB_RETRYING,
        [MODEL_DUE_FOR_RETRY] = JOB_RETRYING,
        [MODEL_SET_ASIDE] = JOB_DEAD,
        [MODEL_DEAD] = JOB_DEAD};

    /* Below level 11, a job with failures is retrying even if a replacement has delayed it. */
    if (m->level < 11 && msg->state == MESSAGE_SCHEDULED && msg->failures > 0) {
        return JOB_RETRYING;
    }
    return states[model_standing(m, msg)];
}

static bool check_live(struct episode *e, const struct model_message *msg)
{
    const struct op_job *got = status_of(e, msg->queue, msg->id, (struct slice){0});
    const bool has_progress = msg->progress_epoch == msg->epoch;

    if (got == NULL) {
        return false;
    }
    model_reach_job(&e->model, msg);
    if (got->state != state_of(&e->model, msg) || got->deliveries != msg->deliveries ||
        got->failures != msg->failures || got->sent_at != msg->sent_ms ||
        got->result.data != NULL || model_keys(got->keys) != msg->keys) {
        return model_differ(&e->model, "job %llu is in state %d, should be %d",
                            (unsigned long long)msg->id, (int)got->state,
                            (int)state_of(&e->model, msg));
    }
    if (!slice_equal(got->checkpoint, msg->checkpoint)) {
        return model_differ(&e->model, "job %llu has another checkpoint",
                            (unsigned long long)msg->id);
    }
    return got->progress.len == (has_progress ? msg->progress_len : 0) ||
           model_differ(&e->model, "job %llu has another progress",
                        (unsigned long long)msg->id);
}

static bool fits_reason(const struct op_job *got, enum gone_reason reason)
{
    const bool is_removed = got->state == JOB_REMOVED;

    switch (reason) {
    case GONE_ACKED:
        return got->state == JOB_DONE;
    case GONE_EXPIRED:
        return got->state == JOB_EXPIRED;
    case GONE_CANCELLED:
        return got->state == JOB_CANCELLED ||
               (is_removed && slice_equal(got->reason, slice_text("deleted")));
    case GONE_DEAD_LETTERED:
        return got->moved_to.len > 0 && (got->state == JOB_DEAD || is_removed);
    default:
        return is_removed && got->moved_to.len == 0;
    }
}

static bool has_result(const struct op_job *got, const struct model_job *job)
{
    if (job->result_len < 0) {
        return got->result.data == NULL;
    }
    return got->result.data != NULL && got->result.len == job->result_len &&
           (got->result.len == 0 ||
            got->result.data[got->result.len - 1] == job->result_fill);
}

static bool is_as_recorded(const struct op_job *got, const struct model_job *job)
{
    if (!fits_reason(got, job->reason) || model_keys(got->keys) != job->keys) {
        return false;
    }
    if (job->reason == GONE_UNKNOWN) {
        return true;
    }
    if (job->reason == GONE_ACKED &&
        (got->attempt_count == 0 ||
         got->attempts[got->attempt_count - 1].outcome != JOB_ATTEMPT_DONE)) {
        return false;
    }
    return got->kept_until != 0 && got->ended_at == job->ended_ms &&
           got->deliveries == job->deliveries && got->failures == job->failures &&
           has_result(got, job);
}

/* Page through the history, which must be in order and have this job. */
static bool is_listed(struct episode *e, int queue, const struct model_job *job)
{
    struct op_request request = {
        .op = OP_JOB_LIST,
        .job_list = {.queue = slice_text(e->model.queues[queue].name),
                     .before = {true, job->ended_ms + 1},
                     .limit = 1 + (uint32_t)below(e, 10)}};
    struct op_reply reply;
    char key[3] = "k0";

    if (job->keys != 0 && one_in(e, 2)) {
        key[1] = (char)('0' + __builtin_ctz(job->keys));
        request.job_list.key = slice_text(key);
    }
    do {
        reply = (struct op_reply){.op = OP_JOB_LIST};
        machine_read(e->rig.machine, &request, e->rig.now_ms, &e->rig.arena, &reply);
        for (uint32_t i = 0; i < reply.job_list.count; i++) {
            if (reply.job_list.jobs[i].ended_at != job->ended_ms) {
                return false;
            }
            if (reply.job_list.jobs[i].id.low == job->id) {
                return true;
            }
        }
        request.job_list.cursor = reply.job_list.cursor;
    } while (reply.job_list.cursor.data != NULL);
    return false;
}

/* From level 8 on, a queue knows for some minutes whether a job has succeeded, history or not. */
static bool is_remembered(const struct model *m, const struct op_job *got,
                          const struct model_job *job)
{
    static const enum job_state acked[] = {[0] = JOB_DONE,
                                           [ACK_MEANS_FAILED] = JOB_DEAD,
                                           [ACK_MEANS_SKIPPED] = JOB_CANCELLED,
                                           [ACK_MEANS_CONTINUED] = JOB_REMOVED,
                                           [ACK_MEANS_UNREPORTED] = JOB_UNKNOWN};

    if (job->level < 8 || (got->state == JOB_UNKNOWN &&
                           model_age_ms(m, job->ended_ms) >= LIMIT_ACK_MEMORY_MS)) {
        return true;
    }
    return job->reason == GONE_ACKED
               ? got->state == acked[job->means]
               : got->state != JOB_DONE && got->state != JOB_UNKNOWN;
}

static bool check_ended(struct episode *e, const struct model_job *job)
{
    const struct model_message *msg = model_find(&e->model, job->id);
    const struct op_job *got;
    bool is_right = true;
    int queue = 0;

    while (queue < MODEL_QUEUES && !(e->model.queues[queue].exists &&
                                     e->model.queues[queue].number == job->queue)) {
        queue++;
    }
    if (job->id == 0 || queue == MODEL_QUEUES || e->model.queues[queue].frozen ||
        (msg != NULL && msg->queue == queue)) {
        return true;
    }
    got = status_of(e, queue, job->id, (struct slice){0});
    if (got == NULL) {
        return false;
    }
    if (job->means == ACK_MEANS_CONTINUED && got->id.low > job->id) {
        return (model_keys(got->keys) & job->keys) != 0 || job->keys == 0 ||
               model_differ(&e->model, "a job is continued by one without its key");
    }
    if (!is_remembered(&e->model, got, job)) {
        is_right = false;
    } else if (job->memory == MODEL_JOB_KEPT && job->means == 0) {
        is_right = is_as_recorded(got, job) &&
                   (job->reason == GONE_UNKNOWN || is_listed(e, queue, job));
    } else if (job->memory == MODEL_JOB_FORGOTTEN) {
        is_right = got->kept_until == 0;
    }
    return (is_right && (got->state == JOB_UNKNOWN || got->state >= JOB_DEAD)) ||
           model_differ(&e->model,
                        "job %llu ended for reason %d (memory %d), but is in state %d",
                        (unsigned long long)job->id, (int)job->reason, (int)job->memory,
                        (int)got->state);
}

/* A key leads to the oldest of its jobs that has not ended, if there is one. */
static bool check_key(struct episode *e, int queue)
{
    const struct slice key = draw_key(e);
    const struct op_job *got = status_of(e, queue, 0, key);
    uint64_t oldest = UINT64_MAX;

    for (uint32_t i = 0; i < e->model.count; i++) {
        const struct model_message *msg = &e->model.messages[i];

        if (msg->queue == queue && msg->state != MESSAGE_PARKED && msg->id < oldest &&
            (msg->keys & 1U << (key.data[1] - '0')) != 0) {
            oldest = msg->id;
        }
    }
    return got != NULL && ((oldest != UINT64_MAX ? got->id.low == oldest
                                                 : got->state == JOB_UNKNOWN ||
                                                       got->state >= JOB_DEAD) ||
                           model_differ(&e->model, "the key leads to job %llu",
                                        (unsigned long long)got->id.low));
}

bool compare_jobs(struct episode *e)
{
    const struct model *m = &e->model;

    for (int i = 0; i < 8 && m->count > 0; i++) {
        const struct model_message *msg = &m->messages[below(e, m->count)];

        if (!m->queues[msg->queue].frozen &&
            (!check_live(e, msg) || !check_key(e, msg->queue))) {
            return episode_fail(e, "status of a live job");
        }
    }
    for (int i = 0; i < MODEL_JOBS; i++) {
        if (!check_ended(e, &m->jobs[i])) {
            return episode_fail(e, "status of a job that has ended");
        }
    }
    return true;
}
