/* batch.c: see batch.h. */
#include "broker/gateway/doors/sqs/batch.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/sqs/operations.h"

#include <stdio.h>
#include <string.h>

#define ID_BYTES 80u

/* The names are those of the form-encoded protocol, whichever is spoken. */
static bool refuse_missing(const struct sqs_call *c, size_t at, const char *name,
                           struct sqs_refusal *refusal)
{
    char full[96];

    (void)snprintf(full, sizeof full, "%sRequestEntry.%zu.%s", c->operation->name,
                   at + 1, name);
    return sqs_fault_missing(refusal, full);
}

static bool check_id(const struct batch *b, const char *id, struct sqs_refusal *refusal)
{
    if (*id == '\0' || strlen(id) > ID_BYTES || !is_word(id)) {
        return sqs_fault_set(
            refusal, FAULT_BATCH_ID,
            "A batch entry id can only contain alphanumeric characters, "
            "hyphens and underscores. It can be at most %u letters long.",
            ID_BYTES);
    }
    for (uint32_t i = 0; i < b->count; i++) {
        if (strcmp(b->entries[i].id, id) == 0) {
            return sqs_fault_set(refusal, FAULT_BATCH_TWICE, "Id %s repeated.", id);
        }
    }
    return true;
}

static bool read_entries(const struct sqs_call *c, struct batch *b, const char *needed,
                         struct sqs_refusal *refusal)
{
    const json_t *entries = sqs_member(c->input, "Entries");
    const json_t *entry;
    size_t i;

    if (json_array_size(entries) == 0) {
        return sqs_fault_set(
            refusal, FAULT_BATCH_EMPTY,
            "There should be at least one %sRequestEntry in the request.",
            c->operation->name);
    }
    if (json_array_size(entries) > BATCH_MAX) {
        return sqs_fault_set(
            refusal, FAULT_BATCH_ENTRIES,
            "Maximum number of entries per request are %u. You have sent "
            "%zu.",
            BATCH_MAX, json_array_size(entries));
    }
    json_array_foreach(entries, i, entry)
    {
        const char *id = json_string_value(json_object_get(entry, "Id"));

        if (id == NULL || sqs_text(entry, needed).len == 0) {
            return refuse_missing(c, i, id == NULL ? "Id" : needed, refusal);
        }
        if (!check_id(b, id, refusal)) {
            return false;
        }
        b->entries[b->count++] = (struct batch_entry){.input = entry, .id = id};
    }
    return true;
}

static void on_queue_checked(void *ctx, const struct op_error *error,
                             const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct batch *b = c->state;

    (void)reply;
    if (error != NULL && error->status != HF_E_ACCESS_DENIED) {
        call_refuse(&c->call, error);
    } else if (b->refusal.fault != FAULT_NONE) {
        sqs_refuse(c, &b->refusal);
    } else {
        sqs_batch_answer(c, b);
    }
}

void sqs_batch_fail(struct sqs_call *c, struct batch *b)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};

    c->state = b;
    call_try(&c->call, &show, on_queue_checked, c);
}

struct batch *sqs_batch_open(struct sqs_call *c, bool single, const char *needed)
{
    struct batch *b = call_alloc(&c->call, sizeof *b);
    bool sound;

    if (b == NULL) {
        return NULL;
    }
    if (single) {
        b->entries[b->count++].input = c->input;
        sound = sqs_text(c->input, needed).len > 0 ||
                sqs_fault_missing(&b->refusal, needed);
    } else {
        sound = read_entries(c, b, needed, &b->refusal);
    }
    if (!sound) {
        sqs_batch_fail(c, b);
        return NULL;
    }
    return b;
}

static void drop_outputs(struct batch *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        json_decref(b->entries[i].output);
        b->entries[i].output = NULL;
    }
}

void sqs_batch_refuse(struct sqs_call *c, struct batch *b,
                      const struct sqs_refusal *refusal)
{
    drop_outputs(b);
    sqs_refuse(c, refusal);
}

/* Could the same entry succeed later? A full or paused queue is not the sender's fault. */
static bool is_transient(enum sqs_fault fault)
{
    return fault == FAULT_THROTTLED || !sqs_fault_of_sender(fault);
}

/* SDKs neither retry nor raise an error for the entries in `Failed`, and many programs never
 * read them. So a batch fails as a whole if nothing was done and a retry could help. Returns
 * that error, or NULL. */
static const struct sqs_refusal *refusal_of_all(const struct batch *b)
{
    const struct sqs_refusal *transient = NULL;

    for (uint32_t i = 0; i < b->count; i++) {
        const struct sqs_refusal *refusal = &b->entries[i].refusal;

        if (refusal->fault == FAULT_NONE) {
            return NULL;
        }
        transient = is_transient(refusal->fault) ? refusal : transient;
    }
    return transient;
}

static json_t *failure_of(const struct batch_entry *e)
{
    return json_pack("{s:s, s:s, s:s, s:b}", "Id", e->id, "Code",
                     sqs_fault_code(e->refusal.fault), "Message", e->refusal.message,
                     "SenderFault", !is_transient(e->refusal.fault));
}

static json_t *success_of(const struct batch_entry *e)
{
    return sqs_with_ascii(e->output != NULL ? json_incref(e->output) : json_object(),
                          "Id", e->id);
}

static void answer_entries(struct sqs_call *c, struct batch *b)
{
    json_t *output = json_object();
    json_t *successful = json_array();
    json_t *failed = json_array();
    bool whole = true;

    if (b->entries[0].id == NULL) { /* a single operation */
        struct batch_entry *e = &b->entries[0];

        json_decref(successful);
        json_decref(failed);
        if (e->refusal.fault != FAULT_NONE) {
            json_decref(output);
            sqs_batch_refuse(c, b, &e->refusal);
            return;
        }
        whole = e->output == NULL || json_object_update(output, e->output) == 0;
    } else {
        for (uint32_t i = 0; i < b->count; i++) {
            const struct batch_entry *e = &b->entries[i];
            bool done = e->refusal.fault == FAULT_NONE;

            whole = json_array_append_new(done ? successful : failed,
                                          done ? success_of(e) : failure_of(e)) == 0 &&
                    whole;
        }
        if (json_array_size(successful) > 0) {
            whole = json_object_set(output, "Successful", successful) == 0 && whole;
        }
        if (json_array_size(failed) > 0) {
            whole = json_object_set(output, "Failed", failed) == 0 && whole;
        }
        json_decref(successful);
        json_decref(failed);
    }
    drop_outputs(b);
    if (!whole) {
        json_decref(output);
        output = NULL;
    }
    sqs_answer(c, output);
}

void sqs_batch_answer(struct sqs_call *c, struct batch *b)
{
    const struct sqs_refusal *refusal = refusal_of_all(b);

    if (refusal != NULL) {
        sqs_batch_refuse(c, b, refusal);
    } else {
        answer_entries(c, b);
    }
}
