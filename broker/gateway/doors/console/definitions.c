/* definitions.c: see definitions.h. broker/definitions/ blocks, so it runs on a worker. */
#include "broker/gateway/doors/console/definitions.h"

#include "broker/definitions/definitions.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/console/answer.h"

#include <stdlib.h>
#include <string.h>

#define PROBLEMS_SHOWN 3u
/* Enough for 10,000 queues with a dozen attributes each. The parsed file stays below 50 MiB. */
#define IMPORT_VALUES_MAX 150000u

struct job {
    struct call *call; /* only the loop uses it */
    struct slice file;
    char prefix[LIMIT_QUEUE_NAME + 1];
    bool with_users;
    json_t *answer; /* NULL: it failed, and for want of memory if `status` is HF_OK */
    int status;
    char message[2048];
};

/* ---- on the worker ---- */

static bool ask(struct definitions *d, const struct op_request *request,
                struct op_buffer *reply)
{
    return worker_ask(d->ctx, request, reply, d->login, &d->error);
}

/* Add a sentence to the error. The message is cut off when it is full. */
static void explain(struct job *job, int status, json_int_t line, const char *text)
{
    const size_t len = strlen(job->message);
    char place[32] = "";

    if (line > 0) {
        (void)snprintf(place, sizeof place, "Line %lld: ", line);
    }
    job->status = status;
    (void)snprintf(job->message + len, sizeof job->message - len, "%s%s%s",
                   len > 0 ? ". " : "", place, text);
}

static void explain_failure(struct job *job, const struct definitions *d)
{
    if (d->arena.failed) {
        return; /* a job without a status has run out of memory */
    }
    for (size_t i = 0; i < json_array_size(d->problems) && i < PROBLEMS_SHOWN; i++) {
        const json_t *problem = json_array_get(d->problems, i);

        explain(job, HF_E_INVALID_ARGUMENT,
                json_integer_value(json_array_get(problem, 0)),
                json_string_value(json_array_get(problem, 1)));
    }
    if (job->status == HF_OK) {
        explain(job, d->error.status, 0, d->error.sentence);
    }
}

static void export(void *ctx, struct worker *w)
{
    struct job *job = ctx;
    struct definitions d;
    char *text;

    definitions_init(&d, ask, w);
    d.prefix = job->prefix;
    d.with_users = job->with_users;
    text = definitions_export(&d, JSON_INDENT(2));
    if (text != NULL) {
        job->answer = json_pack("{s:s+}", "file", text, "\n");
    } else {
        explain_failure(job, &d);
    }
    free(text);
    definitions_done(&d);
}

static void make_changes(struct job *job, struct definitions *d)
{
    json_t *created = definitions_keep(d, json_object());
    json_int_t changed = 0; /* Only queues, by a new policy. */

    for (size_t i = 0; i < d->change_count; i++) {
        struct change *change = &d->changes[i];
        const struct object *o = &change->object;
        json_int_t count =
            json_integer_value(json_object_get(created, o->kind->section));

        if (!change_make(d, change)) {
            explain(job, d->error.status, source_line(&d->source, o->entry, NULL),
                    arena_print(&d->arena,
                                "%s %s: %s. The import stopped here, after %zu of %zu "
                                "changes, which are kept",
                                o->kind->name, o->id, d->error.sentence, i,
                                d->change_count));
            return;
        }
        json_object_set_new(created, o->kind->section,
                            json_integer(count + (change->before == NULL)));
        changed += change->before != NULL;
    }
    job->answer = json_pack("{s:O, s:I, s:O}", "created", created, "changed", changed,
                            "warnings", d->warnings);
}

/* The login is checked first, because a large file takes much memory to parse. */
static void import(void *ctx, struct worker *w)
{
    struct job *job = ctx;
    FILE *in = fmemopen((void *)(uintptr_t)job->file.data, job->file.len, "rb");
    struct definitions d;

    if (in == NULL) {
        return;
    }
    definitions_init(&d, ask, w);
    d.keep_existing = true;
    d.values_max = IMPORT_VALUES_MAX;
    if (remote_learn_caller(&d) && definitions_prepare(&d, in)) {
        make_changes(job, &d);
    } else {
        explain_failure(job, &d);
    }
    definitions_done(&d);
    (void)fclose(in); /* it was only read */
}

/* ---- on the loop ---- */

static void respond(void *ctx)
{
    struct job *job = ctx;

    if (job->answer != NULL) {
        console_answer(job->call, 200, job->answer);
    } else if (job->status != HF_OK) {
        console_refuse(job->call, job->status, slice_text(job->message));
    } else {
        call_refuse_memory(job->call);
    }
}

void console_export(struct call *call, struct workers *workers, const char *login)
{
    struct job *job = call_alloc(call, sizeof *job);
    json_t *given;
    const char *prefix = "";
    int users = 0;
    bool valid;

    if (job == NULL) {
        return;
    }
    given = json_read(call->http->body, 0, NULL);
    valid = json_unpack(given, "{s?s, s?b}", "prefix", &prefix, "users", &users) == 0 &&
            (prefix[0] == '\0' || op_queue_name_valid(slice_text(prefix)));
    *job = (struct job){.call = call, .with_users = users};
    (void)snprintf(job->prefix, sizeof job->prefix, "%s", prefix);
    json_decref(given);
    if (!valid) {
        console_refuse(call, HF_E_INVALID_ARGUMENT,
                       slice_text("the prefix must be the beginning of a name, such as "
                                  "shop/"));
    } else {
        worker_start(workers, call, login, export, respond, job);
    }
}

void console_import(struct call *call, struct workers *workers, const char *login)
{
    struct job *job = call_alloc(call, sizeof *job);

    if (job != NULL) {
        /* fmemopen needs at least one byte. */
        *job = (struct job){.call = call,
                            .file = call->http->body.len > 0 ? call->http->body
                                                             : slice_text(" ")};
        worker_start(workers, call, login, import, respond, job);
    }
}
