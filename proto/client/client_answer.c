/* client_answer.c: what an answer does to its call: end it, send it out again, or send
 * it elsewhere. */
#include "proto/client/client.h"
#include "proto/planted.h"

#include <string.h>

#include <stdlib.h>

#define ANSWER_BYTES (64u << 20)
#define WAIT_AGAIN_MS                                                                  \
    1000 /* an empty answer this long before the end of a wait is asked again */

/* Time that a retry must have left for its answer. A change that is still on its way at
 * the deadline ends as UnknownOutcome, although the last refusal was certain. */
static int64_t answer_reserve_ms(const struct hf_client *c, const struct client_call *call)
{
    int64_t tenth_ms = c->timeout_ms / 10;

    return call->read ? 0 : tenth_ms < 1000 ? tenth_ms : 1000;
}

/* Only a consumer or an operator ends these conditions, which can take any time. */
static bool is_lasting(int status)
{
    return status == HF_E_QUEUE_FULL || status == HF_E_PAUSED || status == HF_E_DISK_LOW ||
           status == HF_E_FROZEN;
}

/* A receive with the queue's own wait allows for the longest one, but a rejected one does not wait. */
static int64_t retry_until_ms(const struct hf_client *c, const struct client_call *call)
{
    const int64_t until_ms = call->first_rejected_ms + c->timeout_ms;

    return call->queue_until_ms != 0 && until_ms < call->deadline_ms ? until_ms : call->deadline_ms;
}

/* Try again later; false: its time will be over by then, or its caller does not wait. */
static bool retry_later(struct hf_client *c, struct client_call *call,
                        const struct op_error *error, int64_t now_ms)
{
    int64_t delay_ms = backoff_delay_ms(&c->backoff, call->tries++);
    bool certain = client_rejection_is_certain(call, error);
    bool is_last;

    if (call->tries == 1) {
        call->first_rejected_ms = now_ms;
    }
    if ((call->forwarded && certain && is_lasting(error->status)) || call->is_given_up ||
        client_is_out_of_sessions(call, error)) {
        return false;
    }
    client_error_from_op(&call->refusal, error);
    delay_ms = delay_ms > error->retry_after_ms ? delay_ms : error->retry_after_ms;
    is_last = delay_ms >= retry_until_ms(c, call) - now_ms - answer_reserve_ms(c, call);
    if (client_reserve_on_rejection(c, call, error, is_last)) {
        delay_ms = 0;
    } else if (is_last) {
        return false;
    }
    client_reserve_on_pause(c, call, delay_ms);
    client_land(c, call);
    call->unstored = certain;
    call->retry_ms = now_ms + delay_ms;
    if (call->retry_ms < c->scan_ms) {
        c->scan_ms = call->retry_ms;
    }
    return true;
}

/* The refusal of the nth message of a batch; NULL: there are not so many. */
static const struct op_error *error_of(const struct client_call *call,
                                       const struct op_reply *reply, uint32_t n)
{
    switch (call->request.op) {
    case OP_SEND:
        return n < reply->send.count ? &reply->send.results[n].error : NULL;
    case OP_PUBLISH:
        return n < reply->publish.count ? &reply->publish.results[n].error : NULL;
    default:
        return NULL;
    }
}

/* The first message of a batch that was refused for now; *all: each was. */
static const struct op_error *refused_for_now(const struct client_call *call,
                                              const struct op_reply *reply, bool *all)
{
    const struct op_error *first = NULL;
    const struct op_error *error;

    *all = true;
    for (uint32_t n = 0; (error = error_of(call, reply, n)) != NULL; n++) {
        if (status_class(error->status) != STATUS_CLASS_RETRIABLE) {
            *all = false;
        } else if (first == NULL) {
            first = error;
        }
    }
    return first;
}

/* Of a batch what may be stored later goes out again. With nothing stored the cluster has
 * not noted its number, so it goes as it was. */
static bool try_rest(struct hf_client *c, struct client_call *call,
                     const struct op_reply *reply, int64_t now_ms)
{
    bool all;
    const struct op_error *error = refused_for_now(call, reply, &all);

    return error != NULL && (all || !call->whole) &&
           retry_later(c, call, error, now_ms) &&
           (all || client_batch_split(call, reply));
}

static void end_with(struct hf_client *c, struct client_call *call,
                     const struct op_error *error)
{
    struct hf_error converted;

    client_error_from_op(&converted, error);
    if (error->status != HF_E_UNKNOWN_OUTCOME &&
        !client_rejection_is_certain(call, error)) {
        call->retry_status = error->status;
        (void)client_error(&converted, HF_E_UNKNOWN_OUTCOME,
                           "the first response was lost, so the request may have "
                           "succeeded; its retry was rejected: %s",
                           status_text(error->status));
    } else {
        call->moved_to = error->moved_to;
    }
    client_end_failed(c, call, &converted);
}

/* The node does not lead (any more), or not yet. */
static void redirect_call(struct hf_client *c, struct client_call *call, unsigned node,
                          const struct op_error *error, int64_t now_ms)
{
    client_land(c, call);
    finder_refused(&c->finder, node, now_ms);
    finder_hint(&c->finder, error->leader, now_ms);
}

static void on_unknown(struct hf_client *c, struct client_call *call, unsigned node,
                       const struct op_error *error, int64_t now_ms)
{
    if (!client_may_repeat(&call->request)) {
        end_with(c, call, error);
        return;
    }
    call->doubt = true;
    redirect_call(c, call, node, error, now_ms);
}

/* What the cluster knew of this number is gone, and it may have been stored. */
static void end_forgotten(struct hf_client *c, struct client_call *call)
{
    struct hf_error unknown;

    (void)client_error(&unknown, HF_E_UNKNOWN_OUTCOME,
                       "the producer session expired or was taken over while a "
                       "response was outstanding");
    client_end_failed(c, call, &unknown);
}

static void on_refusal(struct hf_client *c, struct client_call *call, unsigned node,
                       const struct op_error *error, int64_t now_ms)
{
    switch (login_judge_status(&c->login, error->status)) {
    case HF_E_NOT_LEADER:
    case HF_E_NO_LEADER:
    case HF_E_UNAVAILABLE:
        if (call->node < 0) {
            redirect_call(c, call, node, error, now_ms);
        } else {
            end_with(c, call, error);
        }
        return;
    case HF_E_SEQUENCE_TOO_OLD:
        if (call->numbered && client_renumber_send(c, call)) {
            client_land(c, call);
        } else if (call->numbered) {
            end_forgotten(c, call);
        } else {
            end_with(c, call, error);
        }
        return;
    case HF_E_INVALID_ARGUMENT:
        if (!call->numbered || !slice_equal(error->element, slice_text("epoch"))) {
            break;
        }
        /* A session that the caller named stays with the producer that took it over. */
        if (!c->session_given && client_renumber_send(c, call)) {
            client_land(c, call);
        } else if (call->doubt) {
            end_forgotten(c, call);
        } else {
            end_with(c, call, error);
        }
        return;
    case HF_E_ACCESS_DENIED:
        if (client_reserve_on_denial(call)) {
            client_land(c, call);
            return;
        }
        break;
    case HF_E_DISK_LOW:
        if (call->request.op == OP_BACKUP_READ) { /* it has come to nothing */
            end_with(c, call, error);
            return;
        }
        break;
    default:
        break;
    }
    switch (status_class(error->status)) {
    case STATUS_CLASS_RETRIABLE:
        if (!retry_later(c, call, error, now_ms)) {
            end_with(c, call, error);
        }
        break;
    case STATUS_CLASS_UNKNOWN:
        on_unknown(c, call, node, error, now_ms);
        break;
    default:
        end_with(c, call, error);
        break;
    }
}

/* Nothing was ready and the wait is longer than one request may wait: ask again, as a
 * new attempt. */
static bool wait_again(struct hf_client *c, struct client_call *call,
                       const struct op_reply *reply, int64_t now_ms)
{
    if (!client_is_poll(call) || !op_polls(call->request.op) || reply->receive.count > 0 ||
        call->wait_until_ms - now_ms < WAIT_AGAIN_MS) {
        return false;
    }
    client_attempt(c, call->session);
    call->doubt = false;
    client_land(c, call);
    return true;
}

int client_decode_kept(struct slice message, enum op_code op,
                       struct client_answer **out)
{
    struct client_answer *kept = calloc(1, sizeof *kept);
    const void *copy;
    int rc;

    if (kept == NULL) {
        return HF_E_MEMORY_LOW;
    }
    arena_init(&kept->arena, ANSWER_BYTES);
    copy = arena_copy(&kept->arena, message.data, message.len);
    if (copy == NULL) {
        client_answer_free(kept);
        return HF_E_MEMORY_LOW;
    }
    rc = op_decode_reply(slice_of(copy, message.len), op, &kept->arena, &kept->reply);
    if (rc != HF_OK) {
        client_answer_free(kept);
        return rc;
    }
    *out = kept;
    return HF_OK;
}

/* A reply was stamped after its request was written and before now, which bounds the offset
 * between the two clocks. The estimate moves only as far as these bounds demand, so a reply
 * that lay in a buffer while this process was stopped does not set it back. */
static void note_clock(struct hf_client *c, int64_t cluster_ms, int64_t written_ms)
{
    int64_t least_ms = cluster_ms - client_now_ms();

    if (written_ms != 0 && (!c->knows_clock || c->clock_offset_ms > cluster_ms - written_ms)) {
        c->clock_offset_ms = cluster_ms - written_ms;
    } else if (!c->knows_clock || c->clock_offset_ms < least_ms ||
               PLANTED(client_believes_old_stamp)) {
        /* Cluster time has jumped ahead, so the age of the reply is a guess. */
        c->clock_offset_ms = least_ms + (PLANTED(client_believes_old_stamp) ? 0 : c->late_ms);
        if (written_ms != 0 && c->clock_offset_ms > cluster_ms - written_ms) {
            c->clock_offset_ms = cluster_ms - written_ms;
        }
    }
    c->knows_clock = true;
}

void client_note_stamp(struct hf_client *c, unsigned node, const struct op_reply *reply,
                       int64_t written_ms)
{
    if (reply->error.status == HF_OK && c->finder.leader == (int)node) {
        note_clock(c, reply->stamp.cluster_ms, written_ms);
    }
    c->stamp.term = reply->stamp.term;
    c->stamp.index = reply->stamp.index;
    c->stamp.cluster_ms = reply->stamp.cluster_ms;
}

/* HF_E_PROTOCOL, HF_E_MEMORY_LOW: the answer cannot be read; the link is lost. */
static int on_answer(struct hf_client *c, struct client_call *call, unsigned node,
                     struct slice message, int64_t now_ms)
{
    struct client_answer *kept = NULL;
    struct op_reply own;
    struct op_reply *reply;
    int rc;

    arena_reset(&c->arena);
    rc = call->keep ? client_decode_kept(message, call->request.op, &kept)
                    : op_decode_reply(message, call->request.op, &c->arena, &own);
    if (rc != HF_OK) {
        return rc;
    }
    reply = kept != NULL ? &kept->reply : &own;
    client_note_stamp(c, node, reply, call->written_ms);
    if (client_is_send(call) && reply->error.status == HF_OK) {
        /* The time in which the program did not poll is not the cluster's. */
        admission_measure(&c->admission, call->open_sends, now_ms - c->late_ms - call->written_ms, true);
    }
    client_judge_repeat(call, reply);
    if (reply->error.status != HF_OK) {
        on_refusal(c, call, node, &reply->error, now_ms);
        client_answer_free(kept);
    } else if (try_rest(c, call, reply, now_ms) || wait_again(c, call, reply, now_ms) ||
               (PLANTED(client_awaits_more) && reply->op == OP_STATS &&
                reply->queue_list.more)) {
        client_answer_free(kept);
    } else {
        struct hf_error ok;

        memset(&ok, 0, sizeof ok);
        client_end(c, call, &ok, reply, kept);
    }
    return HF_OK;
}

int client_on_message(struct hf_client *c, unsigned node, struct slice message,
                      int64_t now_ms)
{
    struct client_call *call;
    uint64_t id;

    if (op_decode_reply_id(message, &id) != HF_OK) {
        return HF_E_PROTOCOL;
    }
    if (finder_on_message(&c->finder, node, id, message, now_ms)) {
        return HF_OK;
    }
    call = client_find(c, id);
    if (call == NULL) {
        return client_subscriptions_on_message(c, node, id, message, now_ms);
    }
    if (call->link != (int)node) {
        return HF_OK; /* the late answer to a call that has ended, or was asked
                         elsewhere since */
    }
    return on_answer(c, call, node, message, now_ms);
}
