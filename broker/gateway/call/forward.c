/* forward.c: see forward.h. */
#include "broker/gateway/call/forward.h"

#include "proto/client/client.h"

#include <stdlib.h>
#include <string.h>

struct forwarded {
    struct asker asker;
    bool waits;
    uint32_t releases; /* under way, for a client that left */
    struct hf_client *cluster;
    const char *user; /* of a client, which knows it when the answer comes */
    forward_done_fn done;
    void *ctx;
};

struct op_error forward_error(const struct hf_error *e)
{
    return (struct op_error){.status = e->status,
                             .message = slice_text(e->sentence),
                             .element = slice_text(e->element),
                             .has_bounds = e->has_bounds != 0,
                             .low = e->low,
                             .high = e->high,
                             .retry_after_ms = e->retry_after_ms,
                             .state = (enum message_state)e->message_state,
                             .gone = (enum gone_reason)e->gone,
                             .has_item = e->has_item != 0,
                             .item = (int64_t)e->item};
}

static bool forward_waits(const struct op_request *request)
{
    return request->op == OP_RECEIVE && request->receive.wait_ms != 0;
}

static void end(const struct forwarded *f, int status)
{
    struct op_error error = {.status = status,
                             .message = slice_text(status_text(status))};

    f->done(f->ctx, &error, NULL);
}

static void on_released(struct client_call *call, const struct hf_error *error,
                        const struct op_reply *reply, struct client_answer *kept)
{
    struct forwarded *f = call->ctx;

    (void)error; /* if it did not happen, the leases run out by themselves */
    (void)reply;
    (void)kept;
    if (--f->releases == 0) {
        end(f, HF_E_CLOSED);
    }
}

static struct slice keep(struct forwarded *f, struct slice s)
{
    return slice_of(arena_copy(f->asker.arena, s.data, s.len), s.len);
}

/* Release messages of one queue. False: no memory. */
static bool release(struct forwarded *f, const struct op_message *messages,
                    uint32_t count)
{
    struct op_request request = {.op = OP_SETTLE};
    struct op_settle_entry *entries =
        arena_get(f->asker.arena, count * sizeof *entries);

    if (entries == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        entries[i].receipt = keep(f, messages[i].receipt);
    }
    request.settle = (struct op_settle){.queue = keep(f, messages[0].queue),
                                        .kind = SETTLE_RELEASE,
                                        .entries = entries,
                                        .count = count,
                                        .untouched = true};
    return client_forward(f->cluster, &request, on_released, f) == HF_OK;
}

/* Release the messages for others, queue by queue. False: nothing is being released. */
static bool give_back(struct forwarded *f, const struct op_receive_reply *received)
{
    const struct op_message *all = received->messages;
    uint32_t first = 0;

    for (uint32_t i = 1; i <= received->count; i++) {
        if (i == received->count || !slice_equal(all[i].queue, all[first].queue)) {
            f->releases += release(f, all + first, i - first);
            first = i;
        }
    }
    return f->releases > 0;
}

/* An ack that was asked for twice, because the first answer was lost, finds its message acked:
 * by itself. */
static void forget_repeat(const struct op_settle_reply *settled)
{
    for (uint32_t i = 0; i < settled->count; i++) {
        settled->results[i].already = false;
    }
}

static void on_done(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    const struct op_reply nothing = {.op = OP_RECEIVE};
    struct forwarded *f = call->ctx;

    (void)kept; /* not asked for */
    if (reply != NULL && !*f->asker.gone) {
        visitor_note(f->asker.visitor, f->user, &call->request,
                     reply->op == OP_RECEIVE ? &reply->receive : NULL);
    }
    if (reply != NULL && reply->op == OP_SETTLE && call->doubt) {
        forget_repeat(&reply->settle);
    }
    if (reply == NULL && f->waits && *f->asker.stopping &&
        (error->status == HF_E_CLOSED || error->status == HF_E_UNKNOWN_OUTCOME)) {
        f->done(f->ctx, NULL, &nothing); /* another gateway is asked next */
    } else if (reply == NULL) {
        struct op_error refusal = forward_error(error);

        refusal.moved_to = call->moved_to;
        f->done(f->ctx, &refusal, NULL);
    } else if (!*f->asker.gone || f->asker.gives_back || reply->op != OP_RECEIVE ||
               !give_back(f, &reply->receive)) {
        f->done(f->ctx, NULL, reply);
    }
}

void forward_for(const struct asker *asker, struct hf_client *cluster,
                 const struct op_request *request, forward_done_fn done, void *ctx)
{
    struct forwarded *f = arena_get(asker->arena, sizeof *f);
    struct forwarded none = {.done = done, .ctx = ctx};

    if (f == NULL) {
        end(&none, HF_E_MEMORY_LOW);
        return;
    }
    *f = (struct forwarded){.asker = *asker,
                            .waits = forward_waits(request),
                            .cluster = cluster,
                            .done = done,
                            .ctx = ctx};
    /* When a token only ever waits, only its lanes log in. */
    f->user = visitor_user(cluster);
    if (f->waits && cluster->login.token != NULL && *f->user == '\0') {
        f->user = visitor_user(client_lane(cluster));
    }
    if (f->waits && !*asker->gone) {
        visitor_waits(asker->visitor, f->user);
    }
    if (client_forward(cluster, request, on_done, f) != HF_OK) {
        end(f, HF_E_MEMORY_LOW);
    }
}

void forward(struct http_request *http, struct hf_client *cluster,
             const struct op_request *request, forward_done_fn done, void *ctx)
{
    const struct asker asker = {&http->arena, &http->gone, http_stops(http),
                                &http->visitor, false};

    if (forward_waits(request)) {
        http_wait(http);
    }
    forward_for(&asker, cluster, request, done, ctx);
}
