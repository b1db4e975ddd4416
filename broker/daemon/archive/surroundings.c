/* surroundings.c: see surroundings.h. */
#include "broker/daemon/archive/surroundings.h"

#include "broker/archive/plan.h"
#include "broker/daemon/archive/replay.h"
#include "broker/definitions/definitions.h"

#include <stdlib.h>

bool surroundings_write_queue(struct machine *m, struct slice queue, struct slice into,
                              FILE *out)
{
    struct op_request create = {.op = OP_QUEUE_CREATE, .queue_create = {.queue = into}};
    struct op_reply reply;
    struct arena arena;
    bool ok;
    int rc;

    arena_init(&arena, REPLAY_ARENA_BYTES);
    rc = replay_read(
        m, &(struct op_request){.op = OP_QUEUE_SHOW, .queue_show = {.queue = queue}},
        &arena, &reply);
    if (rc == HF_OK) {
        create.queue_create.attributes = reply.queue_list.queues[0].attributes;
        create.queue_create.labels = reply.queue_list.queues[0].labels;
    }
    ok =
        (rc == HF_OK || rc == HF_E_QUEUE_NOT_FOUND) && plan_write_request(out, &create);
    arena_done(&arena);
    return ok;
}

/* Its next firing becomes its first, so an interval keeps its phase. */
static bool write_rule(const struct op_recur_info *rule, struct slice into, FILE *out)
{
    struct op_send_entry message = *rule->template;

    message.deliver_at = (struct optional_ms){.set = true, .value = rule->due_ms};
    return plan_write_request(
        out,
        &(struct op_request){
            .op = OP_RECUR_SET,
            .recur_set =
                {
                    .queue = into,
                    .key = rule->key,
                    .template = &message,
                    .every_ms = rule->every_ms,
                    .cron = rule->cron.len > 0 ? rule->cron : slice_of(NULL, 0),
                    .zone = rule->zone.len > 0 ? rule->zone : slice_of(NULL, 0),
                    .catch_up = rule->catch_up,
                    .overlap = rule->overlap,
                    .until = {.set = rule->until_ms != 0, .value = rule->until_ms},
                    .count = rule->count > rule->fired ? rule->count - rule->fired : 0,
                },
        });
}

bool surroundings_write_rules(struct machine *m, struct slice queue, struct slice into,
                              FILE *out, uint64_t *count)
{
    struct op_request list = {.op = OP_RECUR_LIST,
                              .recur_list = {.queue = queue, .limit = LIMIT_LIST}};
    uint8_t after[LIMIT_KEY];
    bool more = true;
    bool ok = true;

    while (ok && more) {
        struct op_reply reply;
        struct arena arena;
        int rc;

        arena_init(&arena, REPLAY_ARENA_BYTES);
        rc = replay_read(m, &list, &arena, &reply);
        ok = rc == HF_OK || rc == HF_E_QUEUE_NOT_FOUND;
        more = rc == HF_OK && reply.recur_list.more;
        for (uint32_t i = 0; rc == HF_OK && ok && i < reply.recur_list.count; i++) {
            const struct op_recur_info *rule = &reply.recur_list.recurs[i];

            ok = rule->due_ms == 0 || write_rule(rule, into, out);
            *count += rule->due_ms != 0;
            memcpy(after, rule->key.data, rule->key.len);
            list.recur_list.after = slice_of(after, rule->key.len);
        }
        arena_done(&arena);
    }
    return ok;
}

/* ---- definitions ---- */

/* The state stands in for a cluster without logins. */
static bool answer(struct definitions *d, const struct op_request *request,
                   struct op_buffer *out)
{
    struct op_reply reply = {.op = request->op};
    struct arena arena;
    bool ok;

    arena_init(&arena, REPLAY_ARENA_BYTES);
    if (request->op == OP_NODE_STATUS) {
        reply.node_status.level = machine_level(d->ctx);
    } else {
        (void)replay_read(d->ctx, request, &arena, &reply);
    }
    d->error.status = reply.error.status;
    (void)snprintf(d->error.sentence, sizeof d->error.sentence, "%s",
                   status_text(reply.error.status));
    ok = reply.error.status == HF_OK && op_encode_reply(&reply, out) == HF_OK;
    arena_done(&arena);
    return ok;
}

/* Gives those entries of a section that are of the queue, under its new name. */
static json_t *entries_of(json_t *section, const char *queue, const char *into)
{
    json_t *found = json_array();
    json_t *entry;
    size_t i;

    json_array_foreach(section, i, entry)
    {
        if (strcmp(definitions_text(entry, "queue"), queue) == 0) {
            json_object_set_new(entry, "queue", json_string(into));
            json_array_append(found, entry);
        }
    }
    return found;
}

static void add_narrowed(json_t *all, const char *queue, const char *into,
                         json_t *summary)
{
    json_t *push = entries_of(json_object_get(all, kind_push.section), queue, into);
    json_t *topics = json_array();
    json_t *topic;
    size_t i;

    json_array_foreach(json_object_get(all, kind_topic.section), i, topic)
    {
        json_t *own =
            entries_of(json_object_get(topic, kind_subscription.section), queue, into);

        if (json_array_size(own) > 0) {
            json_object_set(topic, kind_subscription.section, own);
            json_array_append(topics, topic);
        }
        json_decref(own);
    }
    if (json_array_size(push) + json_array_size(topics) > 0) {
        json_object_set_new(summary, "definitions",
                            json_pack("{s:i, s:O, s:O}", DEFINITIONS_FORMAT_KEY,
                                      DEFINITIONS_FORMAT, kind_topic.section, topics,
                                      kind_push.section, push));
    }
    json_decref(push);
    json_decref(topics);
}

void surroundings_add_definitions(struct machine *m, const char *queue,
                                  const char *into, json_t *summary)
{
    struct definitions d;
    json_t *all;
    char *text;

    definitions_init(&d, answer, m);
    text = definitions_export(&d, JSON_COMPACT);
    all = text != NULL ? json_loads(text, JSON_ALLOW_NUL, NULL) : NULL;
    if (all != NULL) {
        add_narrowed(all, queue, into, summary);
    } else {
        json_t *problem = json_array_get(json_array_get(d.problems, 0), 1);

        json_object_set_new(summary, "definitions_problem",
                            problem != NULL ? json_incref(problem)
                                            : json_string(d.error.sentence));
    }
    json_decref(all);
    free(text);
    definitions_done(&d);
}
