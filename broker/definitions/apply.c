/* apply.c: check a file, and make its changes.
 *
 * The changes are separate commands, so a failure can come halfway. Nothing is rolled back:
 * each change leaves a valid cluster, and the next run plans only what is left. */
#include "broker/definitions/definitions.h"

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

/* A response with `after` asks for the same request again, from there on. */
static bool send_request(struct definitions *d, const struct change *c, json_t *request)
{
    enum op_code op = (enum op_code)json_integer_value(json_array_get(request, 0));
    json_t *fields = definitions_keep(d, json_copy(json_array_get(request, 1)));

    if (d->force && (op == OP_QUEUE_SET || op == OP_POLICY_SET || op == OP_TOPIC_SET ||
                     op == OP_TOPIC_HISTORY || op == OP_TOPIC_SUBSCRIBE)) {
        json_object_set_new(fields, "force", json_true());
    }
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

bool change_make(struct definitions *d, const struct change *c)
{
    json_t *request;
    size_t i;

    json_array_foreach(c->requests, i, request)
    {
        if (!send_request(d, c, request)) {
            return false;
        }
    }
    return true;
}
