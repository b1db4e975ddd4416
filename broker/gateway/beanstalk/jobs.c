/* jobs.c: put jobs, and end them one way or the other. */
#include "broker/gateway/beanstalk/commands.h"
#include "broker/gateway/beanstalk/job.h"
#include "broker/gateway/beanstalk/tube.h"
#include "broker/gateway/encode.h"
#include "broker/gateway/pairs.h"
#include "proto/bytes.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <string.h>

#define TAG_BYTES 10u
#define KICK_MAX  1000u

static const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};

/* ---- put ---- */

static void on_put(struct connection *c, const struct op_error *error,
                   const struct op_reply *reply)
{
    if (error == NULL && reply->send.results[0].error.status != HF_OK) {
        error = &reply->send.results[0].error;
    }
    if (error == NULL) {
        statistics_of(c)->jobs++;
        answer(c, "INSERTED %" PRIu64, reply->send.results[0].id.low);
    } else if (error->status == HF_E_TOO_LARGE) {
        answer(c, "JOB_TOO_BIG");
    } else {
        answer_error(c, error);
    }
}

/* Tags count up from a random start: the nodes keep them in order, and neighbours share a
 * page. */
static struct slice new_tag(char text[HEX_BYTES(TAG_BYTES)])
{
    uint64_t number[2];
    uint8_t bytes[sizeof number];

    unique_number(number);
    bytes_put_u64(bytes, number[0]);
    bytes_put_u64(bytes + sizeof number[0], number[1]);
    return slice_of(
        text, hex_write(slice_of(bytes + sizeof bytes - TAG_BYTES, TAG_BYTES), text));
}

void command_put(struct connection *c)
{
    const uint64_t *n = c->words.numbers;
    struct op_send_entry *entry = arena_get(&c->arena, sizeof *entry);
    struct op_request request = {.op = OP_SEND};
    struct pairs attributes = {0};
    char *tag = arena_get(&c->arena, HEX_BYTES(TAG_BYTES));
    bool failed = false;

    c->producer = true;
    if (n[0] > UINT32_MAX || n[1] > UINT32_MAX || n[2] > UINT32_MAX) {
        answer(c, "BAD_FORMAT");
        return;
    }
    if (is_draining(c)) {
        answer(c, "DRAINING");
        return;
    }
    pairs_number(&attributes, JOB_PRIORITY, (int64_t)n[0]);
    pairs_number(&attributes, JOB_TTR, n[2] == 0 ? 1 : (int64_t)n[2]);
    if (entry == NULL || tag == NULL) {
        pairs_drop(&attributes);
        answer_error(c, &no_memory);
        return;
    }
    entry->attributes = pairs_close(&attributes, &c->arena, &failed);
    entry->body = c->words.body;
    entry->priority = job_priority(n[0]);
    entry->delay = (struct optional_ms){true, (int64_t)n[1] * 1000};
    entry->tag = new_tag(tag);
    request.send =
        (struct op_send){.queue = tube_queue(c, c->used), .entries = entry, .count = 1};
    tube_ask(c, &request, request.send.queue, on_put);
}

/* ---- settle: jobs that this connection has reserved ---- */

struct settling {
    enum settle_kind kind;
    const char *words; /* of the answer */
    uint64_t id;
    struct slice queue;
    uint32_t priority; /* the new one; 0 = as it was */
};

static void on_priority(struct connection *c, const struct op_error *error,
                        const struct op_reply *reply)
{
    const struct settling *s = c->state;

    (void)error; /* somebody has it already, who does not mind its priority */
    (void)reply;
    answer(c, "%s", s->words);
}

static void on_settled(struct connection *c, const struct op_error *error,
                       const struct op_reply *reply)
{
    const struct settling *s = c->state;
    struct held *held = held_find(c, s->id);
    struct op_request request = {.op = OP_MODIFY};

    if (error != NULL) {
        answer_error(c, error);
        return;
    }
    if (s->kind != SETTLE_EXTEND && held != NULL) {
        held_drop(c, held);
    }
    if (reply->settle.results[0].error.status != HF_OK) {
        answer(c, "NOT_FOUND");
    } else if (s->priority != 0) {
        request.modify = (struct op_modify){.queue = s->queue,
                                            .kind = MODIFY_SET_PRIORITY,
                                            .has_id = true,
                                            .id = {.low = s->id},
                                            .priority = s->priority};
        ask(c, &request, on_priority);
    } else {
        answer(c, "%s", s->words);
    }
}

static void settle(struct connection *c, const struct held *held, enum settle_kind kind,
                   struct optional_ms delay, uint32_t priority, const char *words)
{
    struct settling *s = arena_get(&c->arena, sizeof *s);
    struct op_settle_entry *entry = arena_get(&c->arena, sizeof *entry);
    struct op_request request = {.op = OP_SETTLE};

    if (s == NULL || entry == NULL) {
        answer_error(c, &no_memory);
        return;
    }
    *s = (struct settling){
        .kind = kind,
        .words = words,
        .id = held->id,
        .queue = slice_of(arena_copy(&c->arena, held->queue, sizeof held->queue),
                          strlen(held->queue)),
        .priority = priority != held->priority ? priority : 0};
    *entry = (struct op_settle_entry){
        .receipt = slice_of(arena_copy(&c->arena, held->receipt, sizeof held->receipt),
                            held->receipt_len),
        .delay = delay};
    c->state = s;
    request.settle = (struct op_settle){
        .queue = s->queue, .kind = kind, .entries = entry, .count = 1};
    ask(c, &request, on_settled);
}

void command_release(struct connection *c)
{
    const uint64_t *n = c->words.numbers;
    const struct held *held = held_find(c, n[0]);

    if (n[1] > UINT32_MAX || n[2] > UINT32_MAX) {
        answer(c, "BAD_FORMAT");
    } else if (held == NULL) {
        answer(c, "NOT_FOUND");
    } else {
        settle(c, held, SETTLE_RELEASE,
               (struct optional_ms){n[2] > 0, (int64_t)n[2] * 1000}, job_priority(n[1]),
               "RELEASED");
    }
}

void command_bury(struct connection *c)
{
    const struct held *held = held_find(c, c->words.numbers[0]);

    if (held == NULL) {
        answer(c, "NOT_FOUND");
    } else {
        settle(c, held, SETTLE_PARK, (struct optional_ms){0}, 0, "BURIED");
    }
}

void command_touch(struct connection *c)
{
    struct held *held = held_find(c, c->words.numbers[0]);

    if (held == NULL) {
        answer(c, "NOT_FOUND");
        return;
    }
    held->until_ms = clock_mono_ms() + held->ttr_ms;
    settle(c, held, SETTLE_EXTEND, (struct optional_ms){true, held->ttr_ms}, 0,
           "TOUCHED");
}

/* ---- delete: also jobs that wait ---- */

static void on_taken(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        answer(c, "NOT_FOUND");
    } else if (!held_add(c, m, job_ttr(m) * 1000)) {
        answer_error(c, &no_memory);
    } else {
        settle(c, held_find(c, m->id.low), SETTLE_ACK, (struct optional_ms){0}, 0,
               "DELETED");
    }
}

static void on_found(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        answer(c, "NOT_FOUND");
    } else {
        job_take(c, m, on_taken);
    }
}

void command_delete(struct connection *c)
{
    const struct held *held = held_find(c, c->words.numbers[0]);

    if (held != NULL) {
        settle(c, held, SETTLE_ACK, (struct optional_ms){0}, 0, "DELETED");
    } else {
        job_find(c, c->words.numbers[0], on_found);
    }
}

/* ---- kick: buried jobs; if there are none, delayed ones ---- */

struct kicking {
    struct slice queue;
    uint64_t left;
    uint64_t kicked;
    struct message_id *ids; /* of delayed jobs */
    uint32_t count, next;
};

static void fire_next(struct connection *c);

static void on_fired(struct connection *c, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct kicking *k = c->state;

    (void)reply;
    k->kicked += error == NULL;
    fire_next(c);
}

static void fire_next(struct connection *c)
{
    struct kicking *k = c->state;
    struct op_request request = {.op = OP_MODIFY};

    if (k->next == k->count) {
        answer(c, "KICKED %" PRIu64, k->kicked);
        return;
    }
    request.modify = (struct op_modify){.queue = k->queue,
                                        .kind = MODIFY_FIRE_NOW,
                                        .has_id = true,
                                        .id = k->ids[k->next++]};
    ask(c, &request, on_fired);
}

static void on_delayed(struct connection *c, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct kicking *k = c->state;

    if (error == NULL) {
        k->ids = arena_get(&c->arena, (reply->receive.count + 1) * sizeof *k->ids);
        for (; k->ids != NULL && k->count < reply->receive.count; k->count++) {
            k->ids[k->count] = reply->receive.messages[k->count].id;
        }
    }
    fire_next(c);
}

static void kick_on(struct connection *c);

static void on_kicked(struct connection *c, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct kicking *k = c->state;
    struct op_request request = {.op = OP_PEEK};

    if (error != NULL && error->status != HF_E_QUEUE_NOT_FOUND) {
        answer_error(c, error);
        return;
    }
    if (reply != NULL && reply->count.count > 0) {
        k->kicked += reply->count.count;
        k->left -= reply->count.count < k->left ? reply->count.count : k->left;
        kick_on(c);
    } else if (k->kicked > 0 || error != NULL) {
        answer(c, "KICKED %" PRIu64, k->kicked);
    } else {
        request.peek = (struct op_peek){.queue = k->queue,
                                        .state = MESSAGE_SCHEDULED,
                                        .limit = k->left < KICK_MAX ? (uint32_t)k->left
                                                                    : KICK_MAX};
        ask(c, &request, on_delayed);
    }
}

static void kick_on(struct connection *c)
{
    const struct kicking *k = c->state;
    struct op_request request = {.op = OP_KICK};

    if (k->left == 0) {
        answer(c, "KICKED %" PRIu64, k->kicked);
        return;
    }
    request.kick = (struct op_kick){
        .queue = k->queue, .count = k->left < KICK_MAX ? (uint32_t)k->left : KICK_MAX};
    ask(c, &request, on_kicked);
}

void command_kick(struct connection *c)
{
    struct kicking *k = arena_get(&c->arena, sizeof *k);

    if (k == NULL) {
        answer_error(c, &no_memory);
        return;
    }
    *k = (struct kicking){.queue = tube_queue(c, c->used), .left = c->words.numbers[0]};
    c->state = k;
    kick_on(c);
}

static void on_job_kicked(struct connection *c, const struct op_error *error,
                          const struct op_reply *reply)
{
    (void)reply;
    answer(c, error == NULL ? "KICKED" : "NOT_FOUND");
}

static void kick_found(struct connection *c, const struct op_message *m)
{
    struct op_request request = {.op = OP_KICK};

    if (m != NULL && m->state == MESSAGE_PARKED) {
        request.kick = (struct op_kick){.queue = m->queue, .has_id = true, .id = m->id};
    } else if (m != NULL && m->state == MESSAGE_SCHEDULED) {
        request.op = OP_MODIFY;
        request.modify = (struct op_modify){
            .queue = m->queue, .kind = MODIFY_FIRE_NOW, .has_id = true, .id = m->id};
    } else {
        answer(c, "NOT_FOUND");
        return;
    }
    ask(c, &request, on_job_kicked);
}

void command_kick_job(struct connection *c)
{
    job_find(c, c->words.numbers[0], kick_found);
}
