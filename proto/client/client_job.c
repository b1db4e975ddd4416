/* client_job.c: the status of a job, the wait for its end, and the list of finished jobs.
 *
 * A wait is a series of long polls. The first one does not wait: it finds the job's id, so that a
 * repeat cannot select another job with the same key, and it fails early if there is no leader. From
 * then on, an outage ends the wait only if it lasts beyond the caller's timeout. */
#include "proto/client/client.h"

#define LONG_POLL_MS 30000

_Static_assert((int)HF_JOB_REMOVED == (int)JOB_REMOVED,
               "holdfast.h has the protocol's states");
_Static_assert((int)HF_ATTEMPT_INTERRUPTED == (int)JOB_ATTEMPT_INTERRUPTED,
               "and its outcomes");

void hf_jobs_free(struct hf_jobs *jobs)
{
    client_answer_free((struct client_answer *)jobs);
}

static int convert_job(const struct op_job *from, struct arena *arena,
                       struct hf_job *to)
{
    struct hf_job_attempt *attempts =
        arena_get(arena, (from->attempt_count + 1) * sizeof *attempts);

    if (attempts == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < from->attempt_count; i++) {
        const struct op_job_attempt *a = &from->attempts[i];

        attempts[i] =
            (struct hf_job_attempt){.outcome = (int)a->outcome,
                                    .started_at = a->started_at,
                                    .ended_at = a->ended_at,
                                    .consumer = client_bytes(a->consumer),
                                    .last_error = client_bytes(a->last_error)};
    }
    *to = (struct hf_job){.id = {from->id.high, from->id.low},
                          .state = (int)from->state,
                          .reason = client_bytes(from->reason),
                          .moved_to = client_bytes(from->moved_to),
                          .sent_at = from->sent_at,
                          .due_ms = from->due,
                          .started_at = from->started_at,
                          .ended_at = from->ended_at,
                          .kept_until = from->kept_until,
                          .consumer = client_bytes(from->consumer),
                          .deliveries = from->deliveries,
                          .failures = from->failures,
                          .last_error = client_bytes(from->last_error),
                          .attempts = attempts,
                          .attempt_count = from->attempt_count,
                          .progress = client_bytes(from->progress),
                          .result = client_bytes(from->result)};
    return client_read_texts(from->keys, arena, &to->keys, &to->key_count);
}

struct hf_bytes hf_job_checkpoint(const struct hf_jobs *jobs, size_t which)
{
    const struct op_reply *reply = &((const struct client_answer *)jobs)->reply;

    (void)
        which; /* Only a list has several jobs, and those have all left their queue. */
    return reply->op != OP_JOB_LIST && reply->job.job != NULL
               ? client_bytes(reply->job.job->checkpoint)
               : hf_data(NULL, 0);
}

static int convert_jobs(struct client_answer *kept, const struct op_job *jobs,
                        uint32_t count)
{
    struct hf_job *items = arena_get(&kept->arena, (count + 1) * sizeof *items);
    int rc = items != NULL ? HF_OK : HF_E_MEMORY_LOW;

    for (uint32_t i = 0; i < count && rc == HF_OK; i++) {
        rc = convert_job(&jobs[i], &kept->arena, &items[i]);
    }
    kept->jobs = (struct hf_jobs){.items = items, .count = count};
    return rc;
}

static int convert_one(struct client_answer *kept)
{
    const struct op_job *job = kept->reply.job.job;

    return job != NULL ? convert_jobs(kept, job, 1) : HF_E_PROTOCOL;
}

static int convert_list(struct client_answer *kept)
{
    const struct op_job_list_reply *reply = &kept->reply.job_list;
    int rc = convert_jobs(kept, reply->jobs, reply->count);

    kept->jobs.cursor = client_bytes(reply->cursor);
    return rc;
}

static int ask(struct hf_client *c, struct client_call *call, client_convert_fn convert,
               struct hf_jobs **out, struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->jobs;
    }
    return rc;
}

static struct slice optional_text(const char *text)
{
    return client_slice(hf_text(text));
}

static struct message_id optional_id(const struct hf_id *id)
{
    return id != NULL ? (struct message_id){id->high, id->low} : (struct message_id){0};
}

int hf_job_status(struct hf_client *c, const char *queue, const struct hf_id *id,
                  const char *key, struct hf_jobs **out, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_call_about(OP_JOB_STATUS, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.job_status = (struct op_job_status){.queue = slice_text(queue),
                                                      .has_id = id != NULL,
                                                      .id = optional_id(id),
                                                      .key = optional_text(key)};
    return ask(c, call, convert_one, out, error);
}

static int wait_once(struct hf_client *c, const char *queue, const struct hf_id *id,
                     int64_t wait_ms, struct hf_jobs **out, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_call_about(OP_JOB_WAIT, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.job_wait = (struct op_job_wait){.queue = slice_text(queue),
                                                  .has_id = true,
                                                  .id = optional_id(id),
                                                  .wait_ms = wait_ms};
    return ask(c, call, convert_one, out, error);
}

static bool is_unfinished(const struct hf_job *job)
{
    return job->state != HF_JOB_UNKNOWN && job->state < HF_JOB_DEAD;
}

int hf_job_wait(struct hf_client *c, const char *queue, const struct hf_id *id,
                const char *key, int64_t timeout_ms, struct hf_jobs **out,
                struct hf_error *error)
{
    const int64_t began_ms = client_now_ms();
    const int64_t until_ms = timeout_ms < 0 || timeout_ms > INT64_MAX - began_ms
                                 ? INT64_MAX
                                 : began_ms + timeout_ms;
    struct hf_jobs *latest = NULL;
    int rc = hf_job_status(c, queue, id, key, &latest, error);
    int64_t left_ms;

    if (rc != HF_OK) {
        return rc;
    }
    while ((rc == HF_OK || rc == HF_E_NO_LEADER || rc == HF_E_TIMEOUT) &&
           is_unfinished(latest->items) && (left_ms = until_ms - client_now_ms()) > 0) {
        struct hf_jobs *next;

        rc = wait_once(c, queue, &latest->items->id,
                       left_ms < LONG_POLL_MS ? left_ms : LONG_POLL_MS, &next, error);
        if (rc == HF_OK) {
            hf_jobs_free(latest);
            latest = next;
        }
    }
    if (rc == HF_OK) {
        *out = latest;
    } else {
        hf_jobs_free(latest);
    }
    return rc;
}

int hf_job_list(struct hf_client *c, const char *queue,
                const struct hf_job_filter *filter, struct hf_jobs **out,
                struct hf_error *error)
{
    const struct hf_job_filter f = filter != NULL ? *filter : (struct hf_job_filter){0};
    struct client_call *call;
    int rc = client_call_about(OP_JOB_LIST, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.job_list =
        (struct op_job_list){.queue = slice_text(queue),
                             .key = optional_text(f.key),
                             .state = (enum job_state)f.state,
                             .before = client_optional(f.has_before, f.before_ms),
                             .cursor = client_slice(f.cursor),
                             .limit = f.limit != 0 ? f.limit : LIMIT_LIST_DEFAULT};
    return ask(c, call, convert_list, out, error);
}
