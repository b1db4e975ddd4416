/* jobs.c: the commands status, wait and finished, and cancel with a report. */
#include "tests/clients/drivers/c/driver.h"

#include "proto/check.h"

#include <string.h>

/* By the numbers of enum hf_job_state. */
static const char *const states[] = {"unknown",   "waiting", "running",
                                     "retrying",  "dead",    "done",
                                     "cancelled", "expired", "removed"};

static json_t *text_json(struct hf_bytes text)
{
    return json_stringn(text.data != NULL ? text.data : "", text.len);
}

static json_t *job_json(const struct hf_job *job)
{
    return json_pack("{sosssososi}", "id", id_json(job->id), "state",
                     states[job->state], "result", text_json(job->result), "progress",
                     text_json(job->progress), "attempts", (int)job->attempt_count);
}

json_t *jobs_status(struct hf_client *client, const json_t *command,
                    struct hf_error *error)
{
    const char *queue = text_in(command, "queue");
    const char *key = text_in(command, "key");
    struct hf_jobs *got;
    struct hf_id id;
    json_t *job;
    int rc;

    CHECK(key != NULL || hf_id_parse(text_in(command, "job"), &id) == HF_OK);
    rc = strcmp(text_in(command, "do"), "wait") == 0
             ? hf_job_wait(client, queue, key == NULL ? &id : NULL, key,
                           number_in(command, "timeout_ms"), &got, error)
             : hf_job_status(client, queue, key == NULL ? &id : NULL, key, &got, error);
    if (rc != HF_OK) {
        return NULL;
    }
    job = job_json(got->items);
    hf_jobs_free(got);
    return job;
}

json_t *jobs_finished(struct hf_client *client, const json_t *command,
                      struct hf_error *error)
{
    const char *state = text_in(command, "state");
    struct hf_job_filter filter = {.key = text_in(command, "key"),
                                   .has_before = number_in(command, "before_ms") != 0,
                                   .before_ms = number_in(command, "before_ms"),
                                   .limit = (unsigned)number_in(command, "limit")};
    struct hf_jobs *got;
    json_t *list;

    while (state != NULL && strcmp(states[filter.state], state) != 0) {
        CHECK(filter.state < HF_JOB_REMOVED);
        filter.state++;
    }
    if (hf_job_list(client, text_in(command, "queue"), &filter, &got, error) != HF_OK) {
        return NULL;
    }
    list = json_array();
    for (size_t i = 0; i < got->count; i++) {
        json_array_append_new(list, job_json(&got->items[i]));
    }
    hf_jobs_free(got);
    return json_pack("{so}", "jobs", list);
}

json_t *jobs_cancel(struct hf_client *client, const json_t *command,
                    struct hf_error *error)
{
    const struct hf_change change = {
        .kind = HF_CHANGE_CANCEL,
        .key = text_in(command, "key"),
        .revoke = json_is_true(json_object_get(command, "revoke"))};
    struct hf_change_report report;
    struct hf_changed changed;

    if (hf_change_with_report(client, text_in(command, "queue"), &change, &changed,
                              &report, error) != HF_OK) {
        return NULL;
    }
    return json_pack("{sisiss}", "cancelled", (int)changed.count, "left",
                     (int)report.left, "explanation", report.explanation);
}
