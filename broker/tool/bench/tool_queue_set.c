/* tool_queue_set.c: see tool_queue_set.h. */
#include "broker/tool/bench/tool_queue_set.h"

#include "proto/queue_attributes.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#define WORKERS_MAX       64u
#define QUEUES_PER_WORKER 16u /* fewer are not worth another connection */
#define NUMBER_DIGITS     6u

struct job {
    const struct tool *t;
    const char *prefix;
    unsigned count;
    bool create;
    size_t body_bytes;
    atomic_uint next;
    atomic_bool failed; /* the worker that sets it writes the two fields below */
    char failed_queue[QUEUE_SET_NAME_BYTES];
    struct hf_error error;
};

/* This runs for every send, where snprintf would show in the profile. */
void queue_set_name(const char *prefix, unsigned number, char *name)
{
    size_t len = strnlen(prefix, QUEUE_SET_NAME_BYTES - NUMBER_DIGITS - 2);

    memcpy(name, prefix, len);
    name[len] = '-';
    for (size_t digit = NUMBER_DIGITS; digit > 0; digit--, number /= 10) {
        name[len + digit] = (char)('0' + number % 10);
    }
    name[len + NUMBER_DIGITS + 1] = '\0';
}

int queue_set_create_one(struct hf_client *client, const char *name, size_t body_bytes,
                         struct hf_error *error)
{
    const struct hf_attribute limit = {.name = hf_text("max_message_bytes"),
                                       .type = HF_INT,
                                       .integer = (int64_t)body_bytes};

    return hf_queue_create(client, name, &limit,
                           body_bytes > QUEUE_MESSAGE_BYTES_DEFAULT ? 1 : 0, NULL,
                           error);
}

static int change_queue(const struct job *job, struct hf_client *client,
                        const char *name, struct hf_error *error)
{
    int rc;

    if (job->create) {
        return queue_set_create_one(client, name, job->body_bytes, error);
    }
    rc = hf_queue_delete(client, name, 1, NULL, error);
    return rc == HF_E_QUEUE_NOT_FOUND ? HF_OK : rc;
}

static void *work(void *arg)
{
    struct job *job = arg;
    char name[QUEUE_SET_NAME_BYTES] = "";
    struct hf_client *client = NULL;
    struct hf_options options;
    struct hf_error error;
    int rc;

    hf_options_init(&options);
    options.name = "bench setup";
    rc = tool_open_client(job->t, &options, &client, &error);
    while (rc == HF_OK && !atomic_load(&job->failed)) {
        unsigned number = atomic_fetch_add(&job->next, 1);

        if (number >= job->count) {
            break;
        }
        queue_set_name(job->prefix, number, name);
        rc = change_queue(job, client, name, &error);
    }
    if (rc != HF_OK && !atomic_exchange(&job->failed, true)) {
        memcpy(job->failed_queue, name, sizeof name);
        job->error = error;
    }
    hf_client_close(client);
    return NULL;
}

static int run_job(struct tool *t, struct job *job)
{
    pthread_t threads[WORKERS_MAX];
    unsigned started = 0;

    /* The calling thread works too, so the job ends even if no other thread starts. */
    while (started + 1 < WORKERS_MAX && started < job->count / QUEUES_PER_WORKER &&
           pthread_create(&threads[started], NULL, work, job) == 0) {
        started++;
    }
    (void)work(job); /* it returns nothing */
    while (started > 0) {
        (void)pthread_join(threads[--started], NULL); /* they are ours and joinable */
    }
    return atomic_load(&job->failed) ? tool_refused(t, job->failed_queue, &job->error)
                                     : TOOL_DONE;
}

int queue_set_create(struct tool *t, const char *prefix, unsigned count,
                     size_t body_bytes, unsigned *tried)
{
    struct job job = {.t = t,
                      .prefix = prefix,
                      .count = count,
                      .create = true,
                      .body_bytes = body_bytes};
    int code = run_job(t, &job);
    unsigned next = atomic_load(&job.next);

    *tried = next < count ? next : count;
    return code;
}

int queue_set_delete(struct tool *t, const char *prefix, unsigned count)
{
    struct job job = {.t = t, .prefix = prefix, .count = count};

    return run_job(t, &job);
}
