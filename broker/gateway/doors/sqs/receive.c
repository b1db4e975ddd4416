/* receive.c: ReceiveMessage. */
#include "broker/gateway/doors/sqs/contents.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/settings.h"
#include "proto/limits.h"
#include "proto/secret.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MESSAGES_MAX  10
#define WAIT_MAX      20
#define LEASE_MAX     43200
#define ATTEMPT_BYTES 16u

/* What a program may ask for beside the body. */
struct asked {
    const json_t *names, *newer_names;
};

static bool is_asked(const struct asked *asked, const char *name)
{
    const json_t *lists[] = {asked->names, asked->newer_names};

    for (int k = 0; k < 2; k++) {
        const json_t *item;
        size_t i;

        json_array_foreach(lists[k], i, item)
        {
            const char *text = json_string_value(item);

            if (text != NULL && (strcmp(text, "All") == 0 || strcmp(text, name) == 0)) {
                return true;
            }
        }
    }
    return false;
}

static void show_text(json_t *shown, const struct asked *asked, const char *name,
                      struct slice text)
{
    if (text.len > 0 && is_asked(asked, name)) {
        (void)json_object_set_new(shown, name,
                                  json_stringn((const char *)text.data, text.len));
    }
}

static void show_number(json_t *shown, const struct asked *asked, const char *name,
                        int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRId64, number);
    show_text(shown, asked, name, slice_text(text));
}

/* The group, if the request asks for it. */
static struct slice group_of(const struct sqs_call *c, const struct op_message *m,
                             const struct asked *asked)
{
    struct slice noted = sqs_contents_note(m, NOTE_SQS_GROUP_ID);

    if (!is_asked(asked, "MessageGroupId")) {
        return (struct slice){0};
    }
    return c->fifo || noted.len == 0 ? m->group : noted;
}

/* In SQS a move task makes a new message, so the dead-letter moves before it do not count.
 * Returns the first move that does. A redrive before release 0.3.0 did not store its time, but a
 * message that is in a queue for the second time has had one. */
static uint32_t first_move(const struct sqs_call *c, const struct op_message *m)
{
    uint32_t first = m->dead_letter_count;

    for (; first > 0; first--) {
        const struct op_dead_letter *move = &m->dead_letters[first - 1];
        bool undone = move->dead_lettered_at <= m->redriven_at ||
                      slice_equal(move->queue, c->queue);

        for (uint32_t later = first; later < m->dead_letter_count; later++) {
            undone = undone || slice_equal(move->queue, m->dead_letters[later].queue);
        }
        if (undone) {
            break;
        }
    }
    return first;
}

/* The upper half of an id holds the time of the send above 16 other bits. A redriven message
 * shows the time of its redrive there. */
static void write_id(const struct op_message *m, char out[UUID_BYTES])
{
    uint64_t high = m->redriven_at != 0
                        ? (uint64_t)m->redriven_at << 16 | (m->id.high & 0xffff)
                        : m->id.high;

    sqs_uuid(high, m->id.low, out);
}

/* Counts begin anew in a dead-letter queue; in SQS they go on. */
static int64_t deliveries_of(const struct sqs_call *c, const struct op_message *m)
{
    int64_t deliveries = m->deliveries;

    for (uint32_t i = first_move(c, m); i < m->dead_letter_count; i++) {
        deliveries += m->dead_letters[i].deliveries;
    }
    return deliveries;
}

static int64_t first_receive_of(const struct sqs_call *c, const struct op_message *m)
{
    for (uint32_t i = first_move(c, m); i < m->dead_letter_count; i++) {
        if (m->dead_letters[i].first_received_at != 0) {
            return m->dead_letters[i].first_received_at;
        }
    }
    return m->first_received_at;
}

static json_t *show_system(const struct sqs_call *c, const struct op_message *m,
                           const struct asked *asked, struct slice group)
{
    json_t *shown = json_object();
    char sequence[SEQUENCE_BYTES];

    show_text(shown, asked, "SenderId", slice_text(SQS_ACCOUNT));
    show_number(shown, asked, "SentTimestamp",
                m->redriven_at != 0 ? m->redriven_at : m->sent_at);
    show_number(shown, asked, "ApproximateFirstReceiveTimestamp",
                first_receive_of(c, m));
    show_number(shown, asked, "ApproximateReceiveCount", deliveries_of(c, m));
    show_text(shown, asked, "AWSTraceHeader", sqs_contents_note(m, NOTE_SQS_TRACE));
    show_text(shown, asked, "MessageGroupId", group);
    if (c->fifo) {
        sqs_sequence(m->id.low, sequence);
        show_text(shown, asked, "SequenceNumber", slice_text(sequence));
        show_text(shown, asked, "MessageDeduplicationId",
                  sqs_contents_note(m, NOTE_SQS_DEDUP_ID));
    }
    if (first_move(c, m) < m->dead_letter_count &&
        is_asked(asked, "DeadLetterQueueSourceArn")) {
        (void)json_object_set_new(
            shown, "DeadLetterQueueSourceArn",
            sqs_arn(c, m->dead_letters[m->dead_letter_count - 1].queue));
    }
    return shown;
}

static json_t *show_message(const struct sqs_call *c, const struct op_message *m,
                            const struct asked *asked)
{
    char id[UUID_BYTES];
    char receipt[HEX_BYTES(LIMIT_RECEIPT)];
    struct slice group = group_of(c, m, asked);
    json_t *attributes, *shown;

    write_id(m, id);
    (void)encoding_to_hex(m->receipt, receipt);
    shown = sqs_with_ascii(json_object(), "MessageId", id);
    shown = sqs_with_ascii(shown, "ReceiptHandle", receipt);
    shown = sqs_contents_show(c, shown, m, &group);
    if (asked->names != NULL || asked->newer_names != NULL) {
        attributes = show_system(c, m, asked, group);
        if (json_object_size(attributes) > 0) {
            (void)json_object_set(shown, "Attributes", attributes);
        }
        json_decref(attributes);
    }
    return shown;
}

/* ---- a VisibilityTimeout of 0 ----
 *
 * The messages are ready again when the program has its answer: their leases are ended
 * first. If the receive named no time, the queue is asked whether it has this one. */

struct giving_back {
    struct op_request settle;
    json_t *output;
    struct op_settle_entry entries[];
};

static void on_given_back(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct giving_back *g = c->state;

    (void)error; /* their leases end by themselves */
    (void)reply;
    sqs_answer(c, g->output);
}

static void on_queue_shown(void *ctx, const struct op_error *error,
                           const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct giving_back *g = c->state;

    if (error == NULL && sqs_settings_has_no_lease(&reply->queue_list.queues[0])) {
        call_try(&c->call, &g->settle, on_given_back, c);
    } else {
        sqs_answer(c, g->output);
    }
}

static void give_back(struct sqs_call *c, const struct op_receive_reply *received,
                      json_t *output)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};
    struct giving_back *g =
        call_alloc(&c->call, sizeof *g + received->count * sizeof *g->entries);

    if (g == NULL) {
        json_decref(output);
        return;
    }
    for (uint32_t i = 0; i < received->count; i++) {
        g->entries[i] = (struct op_settle_entry){
            .receipt = received->messages[i].receipt, .delay.set = true};
        if (!call_keep(&c->call, &g->entries[i].receipt)) {
            json_decref(output);
            return;
        }
    }
    g->settle = (struct op_request){.op = OP_SETTLE,
                                    .settle = {.queue = c->queue,
                                               .kind = SETTLE_EXTEND,
                                               .entries = g->entries,
                                               .count = received->count}};
    g->output = output;
    c->state = g;
    if (sqs_member(c->input, "VisibilityTimeout") == NULL) {
        call_try(&c->call, &show, on_queue_shown, c);
    } else {
        call_try(&c->call, &g->settle, on_given_back, c);
    }
}

static bool may_have_no_lease(const struct sqs_call *c, const struct op_reply *reply)
{
    int64_t left_ms =
        reply->receive.messages[0].next_visible_at - reply->stamp.cluster_ms;
    int64_t seconds;

    return sqs_whole(json_object_get(c->input, "VisibilityTimeout"), &seconds)
               ? seconds == 0
               : left_ms <= SETTINGS_NO_LEASE_MS;
}

/* ---- the call ---- */

static void on_received(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct asked asked = {sqs_member(c->input, "AttributeNames"),
                          sqs_member(c->input, "MessageSystemAttributeNames")};
    json_t *messages = json_array();
    bool whole = messages != NULL;

    for (uint32_t i = 0; i < reply->receive.count && whole; i++) {
        whole =
            json_array_append_new(
                messages, show_message(c, &reply->receive.messages[i], &asked)) == 0;
    }
    if (!whole) {
        json_decref(messages);
        sqs_answer(c, NULL);
    } else if (json_array_size(messages) == 0) {
        json_decref(messages);
        sqs_answer(c, json_object());
    } else if (may_have_no_lease(c, reply)) {
        give_back(c, &reply->receive, json_pack("{s:o}", "Messages", messages));
    } else {
        sqs_answer(c, json_pack("{s:o}", "Messages", messages));
    }
}

/* Of a FIFO queue: the same attempt gets the same messages again. */
static bool read_attempt(struct sqs_call *c, uint8_t hash[SECRET_HASH_BYTES],
                         struct op_receive *receive, struct sqs_refusal *refusal)
{
    struct slice id = sqs_text(c->input, "ReceiveRequestAttemptId");

    if (id.len > 128) {
        return sqs_fault_value(refusal, id, "ReceiveRequestAttemptId",
                               "It can have at most 128 characters.");
    }
    if (id.len > 0 && c->fifo) {
        secret_hmac(c->queue, id, hash);
        receive->attempt = slice_of(hash, ATTEMPT_BYTES);
    }
    return true;
}

void sqs_receive_message(struct sqs_call *c)
{
    struct op_request request = {.op = OP_RECEIVE};
    struct op_receive *receive = &request.receive;
    struct sqs_refusal refusal;
    int64_t max = 1, wait = -1, lease = -1;
    uint8_t hash[SECRET_HASH_BYTES];

    if (!sqs_number(c->input, "MaxNumberOfMessages", 1, MESSAGES_MAX, &max, &refusal) ||
        !sqs_number(c->input, "WaitTimeSeconds", 0, WAIT_MAX, &wait, &refusal) ||
        !sqs_number(c->input, "VisibilityTimeout", 0, LEASE_MAX, &lease, &refusal) ||
        !read_attempt(c, hash, receive, &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    receive->queues = &c->queue;
    receive->queue_count = 1;
    receive->max = (uint32_t)max;
    receive->wait_ms = wait < 0 ? OP_WAIT_QUEUE : wait * 1000;
    receive->lease = (struct optional_ms){lease >= 0, lease * 1000};
    receive->independent = c->fifo;
    if (receive->attempt.data == NULL || call_keep(&c->call, &receive->attempt)) {
        call_send(&c->call, &request, on_received);
    }
}
