/* settle.c: AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue. */
#include "broker/gateway/doors/rocketmq/handle.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "proto/limits.h"

/* ---- ack ----
 *
 * Most handles are of the group's own queue; those of the one that held messages for it are
 * acked after them. */

struct acking {
    struct names names;
    struct handle *handles;
    struct op_settle_entry *entries;
    size_t *places; /* in the request, of the entries */
    uint32_t count;
    bool held;
    Rmq__Acked **acked;
    enum code code; /* of all; 0: there is none yet */
    const char *why;
};

static void ack_next(struct rocketmq_call *c);

static void answer_acked(struct rocketmq_call *c)
{
    const Rmq__AckRequest *in = (const Rmq__AckRequest *)c->input;
    const struct acking *a = c->state;
    Rmq__AckAnswer answer = RMQ__ACK_ANSWER__INIT;

    answer.status = rocketmq_status(c, a->code, slice_text(a->why));
    answer.n_entries = in->n_entries;
    answer.entries = a->acked;
    c->code = a->code;
    rocketmq_answer(c, &answer.base);
}

static void note(struct acking *a, size_t place, Rmq__Status *status)
{
    a->acked[place]->status = status;
    if (a->code == 0 || (int32_t)a->code == status->code) {
        a->code = (enum code)status->code;
        a->why = status->message;
    } else {
        a->code = CODE_MULTIPLE_RESULTS;
        a->why = "the entries have different results";
    }
}

static void on_acked(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct acking *a = c->state;

    for (uint32_t i = 0; i < a->count; i++) {
        note(a, a->places[i], rocketmq_status_of(c, &reply->settle.results[i].error));
    }
    ack_next(c);
}

/* What is of one queue; then of the other. */
static void ack_next(struct rocketmq_call *c)
{
    const Rmq__AckRequest *in = (const Rmq__AckRequest *)c->input;
    struct acking *a = c->state;
    struct op_request request = {.op = OP_SETTLE};

    a->count = 0;
    for (size_t i = 0; i < in->n_entries; i++) {
        if (a->acked[i]->status == NULL && a->handles[i].held == a->held) {
            a->entries[a->count].receipt = a->handles[i].receipt;
            a->places[a->count++] = i;
        }
    }
    request.settle =
        (struct op_settle){.queue = a->held ? a->names.held : a->names.queue,
                           .kind = SETTLE_ACK,
                           .entries = a->entries,
                           .count = a->count};
    if (a->count > 0) {
        call_send(&c->call, &request, on_acked);
    } else if (!a->held) {
        a->held = true;
        ack_next(c);
    } else {
        answer_acked(c);
    }
}

static bool prepare(struct rocketmq_call *c, struct acking *a)
{
    const Rmq__AckRequest *in = (const Rmq__AckRequest *)c->input;

    for (size_t i = 0; i < in->n_entries; i++) {
        a->acked[i] = arena_get(c->call.arena, sizeof *a->acked[i]);
        if (a->acked[i] == NULL) {
            call_refuse_memory(&c->call);
            return false;
        }
        rmq__acked__init(a->acked[i]);
        a->acked[i]->message_id = in->entries[i]->message_id;
        a->acked[i]->receipt = in->entries[i]->receipt;
        if (!rocketmq_handle_read(c, in->entries[i]->receipt, &a->handles[i])) {
            note(a, i,
                 rocketmq_status(c, CODE_INVALID_RECEIPT,
                                 slice_text("the receipt handle is not valid")));
        }
    }
    return true;
}

void rocketmq_ack_message(struct rocketmq_call *c)
{
    const Rmq__AckRequest *in = (const Rmq__AckRequest *)c->input;
    struct acking *a;
    size_t n = in->n_entries;

    if (n == 0 || n > LIMIT_BATCH || in->group == NULL) {
        rocketmq_refuse(c, CODE_BAD_REQUEST,
                        "an ack must have a group and 1 to %u "
                        "entries",
                        LIMIT_BATCH);
        return;
    }
    a = call_alloc(&c->call, sizeof *a + n * (sizeof *a->acked + sizeof *a->handles +
                                              sizeof *a->entries + sizeof *a->places));
    if (a == NULL) {
        return;
    }
    c->state = a;
    a->acked = (Rmq__Acked **)(a + 1);
    a->handles = (struct handle *)(a->acked + n);
    a->entries = (struct op_settle_entry *)(a->handles + n);
    a->places = (size_t *)(a->entries + n);
    if (rocketmq_names_read(c, in->topic, in->group, &a->names) && prepare(c, a)) {
        ack_next(c);
    }
}

/* ---- one message ---- */

static void settle_one(struct rocketmq_call *c, const Rmq__Resource *topic,
                       const Rmq__Resource *group, const char *receipt,
                       struct op_settle_entry *entry, enum settle_kind kind,
                       call_reply_fn done)
{
    struct op_request request = {.op = OP_SETTLE};
    struct handle handle = {0};
    struct names names;

    if (!rocketmq_names_read(c, topic, group, &names)) {
        return;
    }
    if (!rocketmq_handle_read(c, receipt, &handle)) {
        rocketmq_refuse(c, CODE_INVALID_RECEIPT, "the receipt handle is not valid");
        return;
    }
    entry->receipt = handle.receipt;
    request.settle = (struct op_settle){.queue = handle.held ? names.held : names.queue,
                                        .kind = kind,
                                        .entries = entry,
                                        .count = 1};
    call_send(&c->call, &request, done);
}

static void on_changed(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const Rmq__InvisibleRequest *in = (const Rmq__InvisibleRequest *)c->input;
    const struct op_settle_result *r = &reply->settle.results[0];
    Rmq__InvisibleAnswer answer = RMQ__INVISIBLE_ANSWER__INIT;

    if (r->error.status != HF_OK) {
        call_refuse(&c->call, &r->error);
        return;
    }
    answer.status = rocketmq_status_of(c, &r->error);
    answer.receipt = in->receipt;
    rocketmq_answer(c, &answer.base);
}

/* A push consumer means that its listener has failed, and when it wants to try again: its
 * handles begin with a p. Others want to hold the message for longer. */
void rocketmq_change_invisible_duration(struct rocketmq_call *c)
{
    const Rmq__InvisibleRequest *in = (const Rmq__InvisibleRequest *)c->input;
    struct op_settle_entry *entry = call_alloc(&c->call, sizeof *entry);
    int64_t ms = rocketmq_ms(in->invisible);
    bool failed = in->receipt[0] == 'p';

    if (entry == NULL) {
        return;
    }
    if (ms < 0 || ms > (failed ? LIMIT_DELAY_HARD_MS : LIMIT_LEASE_MAX_MS)) {
        rocketmq_refuse(c, CODE_ILLEGAL_INVISIBLE_TIME,
                        "the invisible duration can be at most 12 hours");
        return;
    }
    entry->delay = (struct optional_ms){true, ms};
    settle_one(c, in->topic, in->group, in->receipt, entry,
               failed ? SETTLE_FAIL : SETTLE_EXTEND, on_changed);
}

static void on_moved(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct op_settle_result *r = &reply->settle.results[0];
    Rmq__Answer answer = RMQ__ANSWER__INIT;

    if (r->error.status != HF_OK) {
        call_refuse(&c->call, &r->error);
        return;
    }
    answer.status = rocketmq_status_of(c, &r->error);
    rocketmq_answer(c, &answer.base);
}

void rocketmq_forward_to_dead_letters(struct rocketmq_call *c)
{
    const Rmq__DeadLetterRequest *in = (const Rmq__DeadLetterRequest *)c->input;
    struct op_settle_entry *entry = call_alloc(&c->call, sizeof *entry);

    if (entry != NULL) {
        settle_one(c, in->topic, in->group, in->receipt, entry, SETTLE_REJECT,
                   on_moved);
    }
}
