/* client_push.c: the calls of holdfast.h about push targets. */
#include "proto/client/client.h"
#include "proto/push_secret.h"

_Static_assert(HF_PUSH_SECRET_BYTES == PUSH_SECRET_TEXT_BYTES, "one size");
_Static_assert((int)HF_PUSH_UNREACHABLE == (int)PUSH_UNREACHABLE,
               "the states are those of the wire");

static int change(struct hf_client *c, const char *queue,
                  const struct hf_attribute *settings, size_t count, bool rotate,
                  int *changed, struct hf_error *error)
{
    struct client_call *call = NULL;
    struct client_answer *answer;
    int rc = client_call_about(OP_PUSH_SET, queue, &call, error);

    if (call == NULL) {
        return rc;
    }
    call->request.push_set = (struct op_push_set){
        .queue = slice_text(queue),
        .attributes = client_pack_attributes(&call->bytes, settings, count),
        .rotate = rotate};
    if (call->bytes.failed) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    rc = client_ask(c, call, NULL, &answer, error);
    if (rc == HF_OK) {
        if (changed != NULL) {
            *changed = answer->reply.push_set.changed;
        }
        client_answer_free(answer);
    }
    return rc;
}

int hf_push_set(struct hf_client *c, const char *queue,
                const struct hf_attribute *settings, size_t count, int *changed,
                struct hf_error *error)
{
    return change(c, queue, settings, count, false, changed, error);
}

int hf_push_rotate(struct hf_client *c, const char *queue, struct hf_error *error)
{
    return change(c, queue, NULL, 0, true, NULL, error);
}

static int control(struct hf_client *c, const char *queue, enum push_control kind,
                   struct hf_error *error)
{
    struct client_call *call = NULL;
    struct client_answer *answer;
    int rc = client_call_about(OP_PUSH_CONTROL, queue, &call, error);

    if (call == NULL) {
        return rc;
    }
    call->request.push_control =
        (struct op_push_control){.queue = slice_text(queue), .kind = kind, .count = 1};
    rc = client_ask(c, call, NULL, &answer, error);
    if (rc == HF_OK) {
        client_answer_free(answer);
    }
    return rc;
}

int hf_push_stop(struct hf_client *c, const char *queue, struct hf_error *error)
{
    return control(c, queue, PUSH_CONTROL_STOP, error);
}

int hf_push_resume(struct hf_client *c, const char *queue, struct hf_error *error)
{
    return control(c, queue, PUSH_CONTROL_RESUME, error);
}

static int convert_target(const struct op_push_target *from, struct arena *arena,
                          struct hf_push_target *to)
{
    struct hf_push_gateway *gateways =
        arena_get(arena, (from->gateway_count + 1) * sizeof *gateways);

    if (gateways == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < from->gateway_count; i++) {
        const struct op_push_gateway *g = &from->gateways[i];

        gateways[i] = (struct hf_push_gateway){.name = client_bytes(g->name),
                                               .active = g->active,
                                               .reason = client_bytes(g->reason),
                                               .secret = client_bytes(g->secret)};
    }
    *to = (struct hf_push_target){.queue = client_bytes(from->queue),
                                  .version = from->version,
                                  .salt = client_bytes(from->salt),
                                  .previous_until_ms = from->previous_until,
                                  .max_inflight = from->max_inflight,
                                  .state = (int)from->state,
                                  .until_ms = from->until,
                                  .since_ms = from->since,
                                  .holds = from->holds,
                                  .window = from->window,
                                  .last_error = client_bytes(from->last_error),
                                  .last_error_gateway = client_bytes(from->gateway),
                                  .last_error_ms = from->last_error_at,
                                  .created_ms = from->created_at,
                                  .changed_ms = from->changed_at,
                                  .served_by = from->served_by,
                                  .gateways = gateways,
                                  .gateway_count = from->gateway_count};
    return client_read_attributes(from->attributes, arena, &to->settings,
                                  &to->setting_count);
}

static int convert(struct client_answer *kept)
{
    const struct op_push_list_reply *reply = &kept->reply.push_list;
    struct hf_push_target *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);
    int rc = items != NULL ? HF_OK : HF_E_MEMORY_LOW;

    for (uint32_t i = 0; rc == HF_OK && i < reply->count; i++) {
        rc = convert_target(&reply->targets[i], &kept->arena, &items[i]);
    }
    kept->push_targets = (struct hf_push_targets){items, reply->count, reply->more};
    return rc;
}

static int list(struct hf_client *c, struct op_push_list request,
                struct hf_push_targets **out, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_PUSH_LIST);
    struct client_answer *answer;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->read = true;
    call->request.push_list = request;
    call->request.push_list.limit = LIMIT_BATCH;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->push_targets;
    }
    return rc;
}

int hf_push_list(struct hf_client *c, const char *prefix, const char *after,
                 struct hf_push_targets **out, struct hf_error *error)
{
    const struct op_push_list request = {
        .prefix = slice_text(prefix != NULL ? prefix : ""),
        .after = slice_text(after != NULL ? after : "")};

    return list(c, request, out, error);
}

int hf_push_show(struct hf_client *c, const char *queue, struct hf_push_targets **out,
                 struct hf_error *error)
{
    struct hf_push_targets *targets = NULL;
    int rc = client_check_name(queue, error);

    if (rc == HF_OK) {
        rc =
            list(c, (struct op_push_list){.queue = slice_text(queue)}, &targets, error);
    }
    if (targets == NULL) {
        return rc;
    }
    if (targets->count == 0) {
        hf_push_targets_free(targets);
        return client_error(error, HF_E_NOT_FOUND,
                            "the queue has no push target: create one with "
                            "'holdfast push set'");
    }
    *out = targets;
    return HF_OK;
}

void hf_push_targets_free(struct hf_push_targets *targets)
{
    client_answer_free((struct client_answer *)targets);
}

void hf_push_secret(const struct hf_push_target *target, const char *key_secret,
                    char out[HF_PUSH_SECRET_BYTES])
{
    push_secret_text(key_secret, client_slice(target->queue),
                     client_slice(target->salt), out);
}
