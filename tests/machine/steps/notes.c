/* notes.c: keeps what replies have said where the draws look for it, in the struct of the model. */
#include "tests/machine/steps/run.h"

#include "proto/check.h"
#include "proto/field.h"
#include "raftlog/machine/frozen/frozen.h"
#include "tests/machine/model_frozen.h"

#include <stdlib.h>

/* The draws search these lists from end to end, so they are short. */
#define MESSAGES_NOTED 48U
#define HELD_NOTED     256U
#define OTHERS_NOTED   8U

static void *field_in(const struct record *record, void *base, enum op_field number)
{
    for (uint32_t i = 0; record != NULL && i < record->count; i++) {
        if (record->fields[i].number == number) {
            return (uint8_t *)base + record->fields[i].offset;
        }
    }
    return NULL;
}

void *request_field(struct op_request *request, unsigned number)
{
    return field_in(record_of_request(request->op), &request->hello, number);
}

void notes_open(struct run *run)
{
    struct model *m = &run->episode.model;

    model_init(m);
    m->now_ms = run->episode.rig.now_ms;
    m->messages = calloc(MESSAGES_NOTED, sizeof *m->messages);
    m->held = calloc(HELD_NOTED, sizeof *m->held);
    m->acked = calloc(OTHERS_NOTED, sizeof *m->acked);
    m->recurs = calloc(1, sizeof *m->recurs);
    m->redrives = calloc(1, sizeof *m->redrives);
    CHECK(m->messages != NULL && m->held != NULL && m->acked != NULL);
    CHECK(m->recurs != NULL && m->redrives != NULL);
    for (uint32_t i = 0; i < MODEL_TOPICS; i++) {
        m->topics[i].holder[0] = 2 * i + 1;
        m->topics[i].holder[1] = 2 * i + 2;
    }
}

/* The number in a name such as q11, t0 or u2. */
static int number_in(struct slice name, int count)
{
    int number = 0;

    for (uint32_t i = 1; i < name.len && i < 3; i++) {
        number = number * 10 + name.data[i] - '0';
    }
    return number >= 0 && number < count ? number : 0;
}

/* A new place in a list, or a random one if the list is full. */
static uint32_t place_in(struct episode *e, uint32_t *count, uint32_t capacity)
{
    return *count < capacity ? (*count)++ : (uint32_t)below(e, capacity);
}

static void note_message(struct episode *e, struct slice queue, struct message_id id,
                         enum message_state state)
{
    struct model *m = &e->model;
    struct model_message *message = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        if (m->messages[i].id == id.low) {
            message = &m->messages[i];
        }
    }
    if (message == NULL) {
        message = &m->messages[place_in(e, &m->count, MESSAGES_NOTED)];
    }
    message->id = id.low;
    message->sent_ms = (int64_t)(id.high >> 16);
    message->queue = number_in(queue, MODEL_QUEUES);
    message->state = state;
    message->version = 1;
    if (id.low >= m->next_id) {
        m->next_id = id.low + 1;
    }
}

static void note_deliveries(struct episode *e, const struct op_receive_reply *reply)
{
    for (uint32_t i = 0; i < reply->count; i++) {
        const struct op_message *message = &reply->messages[i];
        const int queue = number_in(message->queue, MODEL_QUEUES);

        note_message(e, message->queue, message->id, message->state);
        if (message->receipt.len == RECEIPT_BYTES) {
            struct receipt_seen *seen = &e->receipts[e->receipt_count++ % RECEIPTS];

            seen->queue = queue;
            memcpy(seen->bytes, message->receipt.data, RECEIPT_BYTES);
        }
        if (reply->probe) {
            e->model.queues[queue].push.probe.id = message->id.low;
            e->model.queues[queue].push.probe_epoch = 1;
        }
    }
}

static void note_settled(struct episode *e, const struct op_settle *op,
                         const struct op_settle_reply *reply)
{
    struct model *m = &e->model;

    for (uint32_t i = 0; i < reply->count; i++) {
        struct model_message *message =
            model_find_receipt(m, op->entries[i].receipt.data);

        if (message == NULL || reply->results[i].error.status != HF_OK) {
            continue;
        }
        message->state = reply->results[i].state;
        if (op->kind == SETTLE_ACK) {
            const uint32_t at = place_in(e, &m->acked_count, OTHERS_NOTED);

            m->acked[at] =
                (struct model_acked){.message = *message, .acked_ms = m->now_ms};
            m->acked[at].message.first_due_ms = message->sent_ms;
        }
    }
}

/* The draws prefer the end of this list. All count as gone, so that they never hold back. */
static void note_held(struct model *m, uint32_t holder, struct message_id id)
{
    if (m->held_count == HELD_NOTED) {
        m->held_count /= 2;
        memcpy(m->held, m->held + m->held_count, m->held_count * sizeof *m->held);
    }
    m->held[m->held_count++] = (struct model_held){
        .id = id.low, .sent_ms = (int64_t)(id.high >> 16), .queue = holder};
}

static struct model_session *session_of(struct model *m, struct slice id)
{
    for (int i = 0; i < MODEL_SESSIONS; i++) {
        uint8_t known[16];

        model_session_id(i, known);
        if (slice_equal(id, slice_of(known, sizeof known))) {
            return &m->sessions[i];
        }
    }
    return NULL;
}

static void note_sequence(struct episode *e, struct op_request *request)
{
    const uint64_t *sequence = request_field(request, FIELD_SEQUENCE);
    const struct slice *id = request_field(request, FIELD_SESSION);
    struct model_session *session =
        sequence != NULL && id != NULL ? session_of(&e->model, *id) : NULL;

    if (session != NULL && *sequence > session->highest) {
        session->highest = *sequence;
        session->results[place_in(e, &session->result_count, OTHERS_NOTED)].sequence =
            *sequence;
    }
}

/* A reply with a cursor is continued later, after other requests have changed the state. */
static void note_cursor(struct run *run, struct op_request *request,
                        struct op_reply reply)
{
    static const enum op_field numbers[] = {FIELD_CURSOR, FIELD_AFTER};

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        const struct slice *next =
            field_in(record_of_reply(reply.op), &reply.hello, numbers[i]);
        struct slice *cursor = request_field(request, numbers[i]);

        if (next != NULL && next->len != 0 && cursor != NULL) {
            *cursor = *next;
            run->unfinished.len = 0;
            run->unfinished_op = request->op;
            CHECK(op_encode_fields(request, &run->unfinished) == HF_OK);
        }
    }
}

static void note_topic(struct model *m, const struct op_request *q,
                       const struct op_reply *reply)
{
    if (q->op == OP_TOPIC_CREATE) {
        m->topics[number_in(q->topic_create.topic, MODEL_TOPICS)].exists = true;
    } else if (q->op == OP_TOPIC_DELETE) {
        m->topics[number_in(q->topic_delete.topic, MODEL_TOPICS)].exists = false;
    } else if (q->op == OP_TOPIC_PREPARE) {
        note_held(m,
                  m->topics[number_in(q->topic_prepare.topic, MODEL_TOPICS)].holder[1],
                  reply->topic_prepare.id);
    } else if (q->op == OP_PUBLISH && q->publish.route_when_due) {
        note_held(m, m->topics[number_in(q->publish.topic, MODEL_TOPICS)].holder[0],
                  reply->publish.results[0].topic_message_id);
    }
}

static void note_user(struct model *m, const struct op_request *q)
{
    if (q->op == OP_USER_SET) {
        m->users[number_in(q->user_set.user, MODEL_USERS)].exists = true;
    } else if (q->op == OP_USER_REMOVE) {
        m->users[number_in(q->user_remove.user, MODEL_USERS)].exists = false;
    } else if (q->op == OP_TOKEN_CREATE) {
        m->users[number_in(q->token_create.user, MODEL_USERS)]
            .tokens[number_in(q->token_create.name, MODEL_TOKENS)]
            .hash = q->token_create.hash.data[0] - 0x10;
    }
}

static void note_recovery(struct model *m, struct slice name,
                          const struct op_recover_reply *progress)
{
    for (size_t i = 0; i < sizeof m->recoveries / sizeof m->recoveries[0]; i++) {
        if (slice_equal(name, slice_text(m->recoveries[i].name))) {
            m->recoveries[i].progress = *progress;
        }
    }
}

void notes_take(struct run *run, const struct op_request *request,
                const struct op_reply *reply)
{
    struct episode *e = &run->episode;
    struct model *m = &e->model;
    struct op_request q = *request;

    if (reply->error.status != HF_OK) {
        return;
    }
    switch (q.op) {
    case OP_SEND:
        for (uint32_t i = 0; i < reply->send.count; i++) {
            const struct op_send_result *result = &reply->send.results[i];

            if (result->error.status == HF_OK) {
                note_message(e, q.send.queue, result->id, result->state);
            }
        }
        break;
    case OP_RECEIVE:
    case OP_PEEK:
    case OP_GET:
        note_deliveries(e, &reply->receive);
        break;
    case OP_SETTLE:
        note_settled(e, &q.settle, &reply->settle);
        break;
    case OP_SESSION_OPEN:
        *session_of(m, q.session_open.session) =
            (struct model_session){.exists = true, .epoch = reply->session_open.epoch};
        break;
    case OP_RECUR_SET:
        m->recur_count = 1;
        m->recurs[0].queue = number_in(q.recur_set.queue, MODEL_QUEUES);
        m->recurs[0].key = (uint8_t)number_in(q.recur_set.key, MODEL_KEYS);
        break;
    case OP_REDRIVE_START:
        m->redrive_count = 1;
        m->redrives[0].number = reply->redrive_list.redrives[0].redrive;
        break;
    case OP_RECOVER:
        note_recovery(m, q.recover.queue, &reply->recover);
        break;
    default:
        note_topic(m, &q, reply);
        note_user(m, &q);
    }
    note_sequence(e, &q);
    note_cursor(run, &q, *reply);
}

void notes_refresh(struct run *run)
{
    struct episode *e = &run->episode;
    struct machine *machine = e->rig.machine;
    struct model *m = &e->model;
    struct machine_queue touched[16];
    struct frozen_record frozen;

    m->level = machine_level(machine);
    m->now_ms = machine_cluster_ms(machine);
    for (int i = 0; i < MODEL_QUEUES; i++) {
        struct model_queue *noted = &m->queues[i];
        struct machine_queue q;

        noted->exists =
            machine_find_queue(machine, slice_text(noted->name), &q) == HF_OK;
        noted->number = noted->exists ? q.number : 0;
        noted->push.version =
            noted->exists ? machine_push_version(machine, q.number) : 0;
        noted->frozen = noted->exists && q.frozen;
    }
    for (int i = 0; i < MODEL_TOPICS; i++) {
        const char name[] = {'t', (char)('0' + i), 0};

        m->topics[i].frozen =
            frozen_find(machine, FROZEN_TOPIC, slice_text(name), &frozen);
    }
    for (int i = 0; i < MODEL_FEATURES; i++) {
        m->frozen_features[i] = frozen_find(machine, FROZEN_FEATURE,
                                            slice_text(model_features[i]), &frozen);
    }
    /* The draw starts a redrive only if the last one has ended. Here several may run. */
    m->redrives[0].ended_ms = (int64_t)(e->rig.index % 2);
    while (machine_take_touched(machine, touched, 16) == 16) {
    }
}
