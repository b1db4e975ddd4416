/* hasher.c: see hasher.h. */
#include "broker/gateway/call/hasher.h"

#include "broker/gateway/call/threads.h"
#include "proto/check.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

struct hash_job {
    uv_work_t work;
    struct hasher *hasher; /* NULL: it is gone */
    struct hash_job *prev, *next;
    hasher_fn done; /* NULL: cancelled */
    void *ctx;
    struct scram_keys keys;
    char password[];
};

static void job_free(struct hash_job *job)
{
    secret_wipe(job, sizeof *job + strlen(job->password));
    free(job);
}

static void derive(uv_work_t *work)
{
    struct hash_job *job = work->data;

    if (!scram_derive(slice_text(job->password), &job->keys)) {
        memset(&job->keys, 0, sizeof job->keys);
    }
}

static void start(struct hash_job *job);

static void on_derived(uv_work_t *work, int status)
{
    struct hash_job *job = work->data;
    struct hasher *h = job->hasher;

    CHECK(status == 0);
    if (h != NULL) {
        DL_DELETE(h->jobs, job);
        if (h->jobs != NULL) {
            start(h->jobs);
        }
    }
    if (job->done != NULL) {
        job->done(job->ctx, &job->keys);
    }
    job_free(job);
}

static void start(struct hash_job *job)
{
    threads_queue_work(job->hasher->loop, &job->work, derive, on_derived);
}

bool hasher_add(struct hasher *h, const char *password,
                const struct scram_verifier *wanted, hasher_fn done, void *ctx)
{
    size_t bytes = strlen(password) + 1;
    struct hash_job *job = calloc(1, sizeof *job + bytes);

    if (job == NULL) {
        return false;
    }
    job->work.data = job;
    job->hasher = h;
    job->done = done;
    job->ctx = ctx;
    job->keys.verifier = *wanted;
    memcpy(job->password, password, bytes);
    DL_APPEND(h->jobs, job);
    if (h->jobs == job) {
        start(job);
    }
    return true;
}

void hasher_cancel(struct hasher *h, const void *ctx)
{
    struct hash_job *job = h->jobs;

    while (job != NULL && (job->ctx != ctx || job->done == NULL)) {
        job = job->next;
    }
    if (job != NULL && job == h->jobs) {
        job->done = NULL;
    } else if (job != NULL) {
        DL_DELETE(h->jobs, job);
        job_free(job);
    }
}

void hasher_done(struct hasher *h)
{
    if (h->jobs != NULL) {
        CHECK(h->jobs->done == NULL);
        CHECK(h->jobs->next == NULL);
        h->jobs->hasher = NULL;
    }
}
