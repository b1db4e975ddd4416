/* apply.c: check a file, and make its changes.
 *
 * The changes are separate commands, so a failure can come halfway. Nothing is rolled back:
 * each change leaves a valid cluster, and the next run plans only what is left.
 *
 * Independent changes are sent in batches, so that they share log entries. A batch has at most a
 * quarter as many as were made before it, so a mistake that concerns many of them stops early. */
#include "broker/definitions/definitions.h"
#include "broker/json/json_fields.h"

#include <sys/param.h>

#define BATCH_MAX 256U

bool definitions_prepare(struct definitions *d, FILE *in)
{
    if (!source_read(&d->source, in, d->values_max)) {
        json_array_append_new(d->problems,
                              json_pack("[i, o]", (int)d->source.error_line,
                                        json_string_nocheck(d->source.error)));
        return false;
    }
    definitions_index(d);
    if (json_array_size(d->problems) > 0) {
        return false;
    }
    if (!remote_fetch(d)) {
        return false;
    }
    definitions_plan(d);
    return json_array_size(d->problems) == 0;
}

static enum op_code op_of(const json_t *request)
{
    return (enum op_code)json_integer_value(json_array_get(request, 0));
}

static json_t *fields_of(struct definitions *d, const json_t *request)
{
    const enum op_code op = op_of(request);
    json_t *fields = definitions_keep(d, json_copy(json_array_get(request, 1)));

    if (d->force && (op == OP_QUEUE_SET || op == OP_POLICY_SET || op == OP_TOPIC_SET ||
                     op == OP_TOPIC_HISTORY || op == OP_TOPIC_SUBSCRIBE)) {
        json_object_set_new(fields, "force", json_true());
    }
    return fields;
}

/* A response with `after` asks for the same request again, from there on. */
static bool send_request(struct definitions *d, const struct change *c, json_t *request)
{
    const enum op_code op = op_of(request);
    json_t *fields = fields_of(d, request);

    if (!user_check_removal(d, &c->object, op, fields)) {
        return false;
    }
    for (;;) {
        json_t *reply = definitions_keep(d, remote_call(d, op, json_incref(fields)));

        if (reply == NULL && d->error.status == HF_E_HAS_DEPENDENTS) {
            user_report_dependents(d, &c->object, op, fields);
            return op == OP_USER_SET; /* The user is disabled all the same. */
        }
        if (json_integer_value(json_object_get(reply, "skipped")) > 0) {
            definitions_warn(d,
                             "%s %s: it was not applied to some queues, whose "
                             "attributes would be invalid",
                             c->object.kind->name, c->object.id);
        }
        if (json_object_get(reply, "after") == NULL) {
            return reply != NULL;
        }
        json_object_set(fields, "after", json_object_get(reply, "after"));
    }
}

bool change_make(struct definitions *d, struct change *c)
{
    json_t *request;
    size_t i;

    json_array_foreach(c->requests, i, request)
    {
        if (!send_request(d, c, request)) {
            return false;
        }
    }
    c->is_made = true;
    return true;
}

/* Policies affect each other, and the responses about them and about users must be read. */
static bool may_join(const struct change *first, const struct change *c)
{
    const struct kind *kind = c->object.kind;

    return kind != kinds[KIND_POLICY] && kind != kinds[KIND_USER] &&
           kind != kinds[KIND_GRANT] && kind == first->object.kind &&
           c->step == first->step && c->rank == first->rank &&
           json_array_size(c->requests) == 1;
}

/* Decode the requests of the batch that begins at `from`. Returns how many there are. */
static size_t fill_batch(struct definitions *d, size_t from,
                         struct op_request *requests, size_t most, struct arena *arena)
{
    const struct change *first = &d->changes[from];
    size_t count = 0;

    for (; count < most && may_join(first, first + count); count++) {
        const json_t *request = json_array_get(first[count].requests, 0);
        struct op_error error;

        if (api_read_request(fields_of(d, request), op_of(request), arena,
                             &requests[count], &error) != HF_OK) {
            break; /* It is sent alone, which reports the error. */
        }
    }
    return count;
}

static bool note_outcomes(struct definitions *d, struct change *changes,
                          const struct hf_error *outcomes, size_t count)
{
    bool all_made = true;

    for (size_t i = 0; i < count; i++) {
        changes[i].is_made = outcomes[i].status == HF_OK;
        if (all_made && !changes[i].is_made) {
            d->error = outcomes[i];
            all_made = false;
        }
    }
    return all_made;
}

bool changes_make(struct definitions *d, size_t *next)
{
    const size_t from = *next;
    const size_t most = MIN(MIN(from / 4, BATCH_MAX), d->change_count - from);
    struct op_request *requests;
    struct hf_error *outcomes;
    struct arena arena;
    size_t count = 0;
    bool all_made;

    arena_init(&arena, REMOTE_ARENA_BYTES);
    requests = arena_get(&arena, (most + 1) * sizeof *requests);
    outcomes = arena_get(&arena, (most + 1) * sizeof *outcomes);
    if (d->ask_all != NULL && requests != NULL && outcomes != NULL) {
        count = fill_batch(d, from, requests, most, &arena);
    }
    if (count > 1) {
        d->ask_all(d, requests, outcomes, count);
        all_made = note_outcomes(d, &d->changes[from], outcomes, count);
    } else {
        all_made = change_make(d, &d->changes[from]);
    }
    *next += MAX(count, 1);
    arena_done(&arena);
    return all_made;
}
