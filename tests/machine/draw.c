/* draw.c: random requests: which one, and those about messages. */
#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/pack.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_bundle.h"
#include "tests/machine/model_job.h"
#include "tests/machine/model_simple.h"
#include "tests/machine/model_frozen.h"

#define BODY_MAX 300000u

struct slice draw_queue_name(struct episode *e)
{
    uint64_t i;

    /* Most traffic goes to few queues, so that they fill up, and little to such as are
     * not there. */
    do {
        i = one_in(e, 4) ? below(e, MODEL_QUEUES) : below(e, 3);
    } while (!e->model.queues[i].exists && !one_in(e, 20));
    return slice_text(e->model.queues[i].name);
}

static struct slice draw_new_name(struct episode *e)
{
    return slice_text(e->model.queues[below(e, one_in(e, 2) ? MODEL_QUEUES : 3)].name);
}

struct slice draw_key(struct episode *e)
{
    char *key = arena_get(&e->rig.arena, 3);

    CHECK(key != NULL);
    key[0] = 'k';
    key[1] = (char)('0' + below(e, MODEL_KEYS));
    return slice_of(key, 2);
}

/* None, one or several, now and then one of them twice. */
struct slice draw_keys(struct episode *e)
{
    struct op_buffer list = {0};
    uint32_t count = one_in(e, 3) ? (uint32_t)below(e, LIMIT_KEYS + 1) : 1;
    struct slice keys;

    pack_array(&list, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_text(&list, draw_key(e));
    }
    keys = slice_of(arena_copy(&e->rig.arena, list.data, list.len), list.len);
    op_buffer_done(&list);
    return keys;
}

static void draw_rank(struct episode *e, bool *has_rank, int64_t *rank)
{
    static const uint32_t ranks[] = {0, 1, 8, 16, 17, 1024, UINT32_MAX - 1, UINT32_MAX};

    *has_rank = e->model.level >= 2 && one_in(e, 4);
    *rank = *has_rank ? ranks[below(e, sizeof ranks / sizeof ranks[0])] : 0;
}

static uint32_t draw_body_bytes(struct episode *e)
{
    uint32_t len = one_in(e, 300)  ? (uint32_t)below(e, BODY_MAX)
                   : one_in(e, 10) ? 0
                                   : (uint32_t)below(e, 120);

    /* Some bodies have up to a little more than a page, so that they are filed in fragments. */
    return e->model.level >= 7 && len < 120 && len % 16 == 15 ? len * 41 : len;
}

struct slice draw_retry(struct episode *e)
{
    struct op_buffer policy = {0};
    struct slice retry;

    model_retry_pack(1 + (int)below(e, MODEL_RETRIES - 1), &policy);
    retry = slice_of(arena_copy(&e->rig.arena, policy.data, policy.len), policy.len);
    op_buffer_done(&policy);
    return retry;
}

static void draw_entry(struct episode *e, struct op_send_entry *entry)
{
    uint32_t len = draw_body_bytes(e);
    uint8_t *body = arena_get(&e->rig.arena, len + 1);

    CHECK(body != NULL);
    memset(body, (int)(1 + below(e, 255)), len);
    entry->body = slice_of(body, len);
    if (one_in(e, 5)) {
        entry->priority = 1 + (uint32_t)below(e, 16);
    }
    draw_rank(e, &entry->has_rank, &entry->rank);
    if (e->model.level >= 4 && one_in(e, 8)) {
        entry->counted_bytes = 1 + (uint32_t)below(e, 80);
    }
    if (one_in(e, 4)) {
        entry->delay.set = true;
        entry->delay.value = one_in(e, 8) ? 0
                                          : (int64_t)below(e, one_in(e, 20)  ? 400000000
                                                              : one_in(e, 5) ? 5000000
                                                                             : 20000);
    } else if (one_in(e, 8)) {
        entry->deliver_at.set = true;
        entry->deliver_at.value = e->rig.now_ms - 5000 + (int64_t)below(e, 20000);
        entry->deliver_at.value = one_in(e, 10) ? 1 : entry->deliver_at.value;
    }
    if (one_in(e, 8)) {
        entry->ttl.set = true;
        entry->ttl.value = 1 + (int64_t)below(e, 60000);
    }
    if (one_in(e, 6)) {
        entry->attributes = rig_attribute(&e->rig, "k", (long long)below(e, 100000));
    }
    if (one_in(e, 3)) {
        entry->group = slice_text(model_groups[1 + below(e, MODEL_TENANT - 1)]);
    }
    entry->partition = e->model.level >= 6 ? entry->body.len % 2 : 0;
    if (one_in(e, 3)) {
        entry->tag = slice_text(model_tags[1 + below(e, MODEL_TAGS - 1)]);
    }
    if (one_in(e, 5)) {
        entry->keys = draw_keys(e);
    }
    if (one_in(e, 8)) {
        entry->retry = draw_retry(e);
    }
    if (one_in(e, 4)) {
        static const char *const ids[] = {"d0", "d1", "d2", "d3", "d4", "d5"};

        entry->dedup_id = slice_text(ids[below(e, 6)]);
    }
}

/* No episode uses up a share, but machine_verify checks its counts. */
static struct slice draw_session_owner(struct episode *e)
{
    if (e->model.level < 7 || one_in(e, 4)) {
        return (struct slice){0};
    }
    return slice_text(one_in(e, 2) ? "u0" : "u1");
}

/* The next number of a session, one of the last again, one behind the window, or a jump
 * ahead. */
static uint64_t draw_number(struct episode *e, struct slice *id, uint32_t *epoch)
{
    int first = (int)below(e, MODEL_SESSIONS);
    int s = e->model.sessions[first].exists ? first : (int)below(e, MODEL_SESSIONS);
    const struct model_session *session = &e->model.sessions[s];
    uint8_t *bytes = arena_get(&e->rig.arena, 16);
    bool full = session->result_count + 2 >= MODEL_RESULTS;

    model_session_id(s, bytes);
    *id = slice_of(bytes, 16);
    *epoch = one_in(e, 20) ? 1 + (uint32_t)below(e, 5) : session->epoch;
    if (*epoch == 0) {
        *epoch = 1;
    }
    if (one_in(e, 4) && session->result_count > 0) {
        return session->results[below(e, session->result_count)].sequence;
    }
    if (one_in(e, 20) && session->highest > LIMIT_SESSION_WINDOW + 2) {
        return session->highest + 1 - LIMIT_SESSION_WINDOW - below(e, 3);
    }
    if (one_in(e, 10) || full) {
        return session->highest + 1 +
               (one_in(e, 2) || full ? LIMIT_SESSION_WINDOW : below(e, 50));
    }
    return session->highest + 1;
}

void draw_send(struct episode *e, struct op_request *q)
{
    struct op_send *op = &q->send;

    q->op = OP_SEND;
    op->queue = draw_queue_name(e);
    op->count = one_in(e, 3) ? 1 + (uint32_t)below(e, 8) : 1;
    op->entries = arena_get(&e->rig.arena, op->count * sizeof *op->entries);
    for (uint32_t i = 0; i < op->count; i++) {
        draw_entry(e, &op->entries[i]);
    }
    if (one_in(e, 3)) {
        op->sequence = draw_number(e, &op->session, &op->epoch);
    }
    op->in_order = e->model.level >= 4 && one_in(e, 2);
    op->park = e->model.level >= 5 && one_in(e, 12);
    op->reserve = e->model.level >= 7 && one_in(e, 8);
    op->overfill = op->reserve && one_in(e, 2);
}

struct slice draw_filter(struct episode *e)
{
    return slice_text(model_filters[below(e, one_in(e, 6) ? MODEL_FILTERS : 7)].text);
}

void draw_receive(struct episode *e, struct op_request *q)
{
    struct op_receive *op = &q->receive;

    q->op = OP_RECEIVE;
    op->queue_count = one_in(e, 5) ? 1 + (uint32_t)below(e, 4) : 1;
    op->queues = arena_get(&e->rig.arena, op->queue_count * sizeof *op->queues);
    for (uint32_t i = 0; i < op->queue_count; i++) {
        op->queues[i] = draw_queue_name(e);
        for (uint32_t k = 0; k < i; k++) {
            if (slice_equal(op->queues[k], op->queues[i])) {
                op->queue_count = i; /* naming a queue twice is refused on the wire */
            }
        }
    }
    op->max = one_in(e, 3) ? 1 + (uint32_t)below(e, 20) : 1;
    if (one_in(e, 4)) {
        op->filter = draw_filter(e);
        op->whole = e->model.level >= 3 && one_in(e, 3);
    }
    if (op->max == 2) {
        op->consumer = slice_text("ignored"); /* the command's actor counts */
    }
    op->independent = e->model.level >= 4 && one_in(e, 2);
    op->isolate = e->model.level >= 5 && one_in(e, 2);
    op->max_run = e->model.level >= 5 && one_in(e, 3) ? 1 + (uint32_t)below(e, 3) : 0;
    op->wait_ms = one_in(e, 20) ? 1000 : 0; /* is over when it is a command */
    if (one_in(e, 3)) {
        op->lease.set = true;
        op->lease.value = one_in(e, 8) ? 0 : (int64_t)below(e, 20000);
    }
    if (one_in(e, 4)) {
        uint8_t *id = arena_get(&e->rig.arena, 16);

        model_attempt_id((uint8_t)below(e, 5), id);
        op->attempt = slice_of(id, 16);
        op->partial = e->model.level >= 4 && one_in(e, 2);
    }
    if (e->model.level >= 7 && op->max >= 18) {
        uint8_t *id = arena_get(&e->rig.arena, 16);

        model_attempt_id((uint8_t)(op->max % 5), id);
        op->after_attempt = slice_of(id, 16);
    }
    if (one_in(e, 3)) {
        uint8_t *id = arena_get(&e->rig.arena, 16);

        model_consumer_id((int)below(e, MODEL_CONSUMERS), id);
        op->session = slice_of(id, 16);
        op->user = draw_session_owner(e);
    }
}

static void draw_heartbeat(struct episode *e, struct op_request *q)
{
    struct op_heartbeat *op = &q->heartbeat;
    uint8_t *id = arena_get(&e->rig.arena, 16);

    q->op = OP_HEARTBEAT;
    model_consumer_id((int)below(e, MODEL_CONSUMERS), id);
    op->session = slice_of(id, 16);
    if (one_in(e, 3)) {
        op->lease.set = true;
        op->lease.value = one_in(e, 6) ? 0 : (int64_t)below(e, 40000);
    }
    if (one_in(e, 4)) {
        op->queues = arena_get(&e->rig.arena, sizeof *op->queues);
        op->queues[0] = draw_queue_name(e);
        op->queue_count = 1;
    }
    if (one_in(e, 2)) {
        uint8_t *attempt = arena_get(&e->rig.arena, 16);

        model_attempt_id((uint8_t)below(e, 3), attempt);
        op->attempt = slice_of(attempt, 16);
    }
}

/* Of the last ones; mostly of a message that is held. */
static const struct receipt_seen *draw_receipt(struct episode *e, uint64_t window)
{
    const struct receipt_seen *r;
    const struct model_message *msg;
    int tries = 0;

    do {
        r = &e->receipts[(e->receipt_count - 1 - below(e, window)) % RECEIPTS];
        msg = model_find_receipt(&e->model, r->bytes);
    } while ((msg == NULL || msg->state != MESSAGE_LEASED) && ++tries < 20 &&
             !one_in(e, 20));
    return r;
}

/* The model moves all messages of a queue into their partitions at once.
 * test_partition has longer backlogs. */
static void draw_order(struct episode *e, struct op_receive *op)
{
    if (e->model.level < 6 || e->model.count > 200 || !one_in(e, 4)) {
        return;
    }
    op->unordered = one_in(e, 2);
    op->partitioned = one_in(e, 2);
    if (op->partitioned && e->receipt_count > 0 && one_in(e, 2)) {
        const struct receipt_seen *r = draw_receipt(e, e->receipt_count < 8 ? e->receipt_count : 8);

        op->receipt = slice_of(arena_copy(&e->rig.arena, r->bytes, RECEIPT_BYTES), RECEIPT_BYTES);
        op->max_run = 0;
    }
}

static void draw_settle(struct episode *e, struct op_request *q)
{
    static const char *const reasons[] = {"no", "broken pipe", "", "no order 17",
                                          "no order 4711"};
    struct op_settle *op = &q->settle;
    uint64_t window = e->receipt_count < 40 ? e->receipt_count : 40;
    const struct receipt_seen *first;

    if (one_in(e, 6)) {
        window = e->receipt_count < RECEIPTS ? e->receipt_count : RECEIPTS;
    }
    first = draw_receipt(e, window);
    if (e->receipt_count % 8 == 0) {
        /* Only the leader reads these, so the state machine must ignore them. */
        op->stream = slice_text("a stream");
        op->credit = 1;
    }
    q->op = OP_SETTLE;
    op->kind = one_in(e, 2) ? SETTLE_ACK : (enum settle_kind)(1 + below(e, 6));
    op->queue = one_in(e, 20) ? draw_queue_name(e)
                              : slice_text(e->model.queues[first->queue].name);
    op->count = one_in(e, 4) ? 1 + (uint32_t)below(e, 6) : 1;
    op->entries = arena_get(&e->rig.arena, op->count * sizeof *op->entries);
    for (uint32_t i = 0; i < op->count; i++) {
        struct op_settle_entry *entry = &op->entries[i];
        const struct receipt_seen *r = i == 0 ? first : draw_receipt(e, window);

        entry->receipt =
            slice_of(arena_copy(&e->rig.arena, r->bytes, RECEIPT_BYTES), RECEIPT_BYTES);
        if (op->kind == SETTLE_EXTEND || (op->kind <= SETTLE_FAIL && one_in(e, 2))) {
            entry->delay.set = op->kind != SETTLE_ACK;
            entry->delay.value = one_in(e, 5) ? 0 : (int64_t)below(e, 30000);
        }
        if (op->kind == SETTLE_FAIL || op->kind == SETTLE_REJECT ||
            op->kind == SETTLE_PARK ||
            (op->kind == SETTLE_RELEASE && e->model.level >= 5 && one_in(e, 2))) {
            entry->reason = slice_text(reasons[below(e, 5)]);
        }
        if (op->kind == SETTLE_RELEASE || op->kind == SETTLE_PARK) {
            draw_rank(e, &entry->has_rank, &entry->rank);
        }
        draw_job_report(e, op->kind, entry);
    }
    op->any_delivery = e->model.level >= 4 && op->kind <= SETTLE_EXTEND && one_in(e, 3);
    op->isolation = e->model.level >= 5 ? (enum isolation)below(e, 3) : 0;
    op->undelivered = op->kind == SETTLE_RELEASE && one_in(e, 4);
    op->backoff = e->model.level >= 4 && !op->undelivered && one_in(e, 4);
    op->closed = op->kind == SETTLE_RELEASE && !op->undelivered && one_in(e, 4);
    /* The leader logs it as undelivered: here it says nothing. */
    op->untouched = op->kind == SETTLE_RELEASE && one_in(e, 8);
    draw_job_control(e, op);
}

static void draw_kick(struct episode *e, struct op_request *q)
{
    q->op = OP_KICK;
    q->kick.queue = draw_queue_name(e);
    q->kick.has_id = one_in(e, 2) && e->model.count > 0;
    if (q->kick.has_id) {
        const struct model_message *msg = &e->model.messages[below(e, e->model.count)];

        q->kick.id.low = msg->id;
        q->kick.id.high = one_in(e, 2) ? (uint64_t)msg->sent_ms << 16 : 0;
        if (!one_in(e, 4)) {
            q->kick.queue = slice_text(e->model.queues[msg->queue].name);
        }
    } else {
        q->kick.count = 1 + (uint32_t)below(e, 10);
    }
}

/* Mostly what is scheduled, close to its time: FIRE may be first, or this. */
static void draw_id(struct episode *e, struct op_modify *op)
{
    op->has_id = true;
    op->id.low = 1 + below(e, e->model.next_id + 1);
    if (e->model.gone_count > 0 && one_in(e, 4)) {
        uint32_t last = e->model.gone_count < 8 ? e->model.gone_count : 8;

        op->id.low = e->model.gone[e->model.gone_count - 1 - below(e, last)].id;
        return;
    }
    for (int tries = 0; tries < 4 && e->model.count > 0 && !one_in(e, 8); tries++) {
        const struct model_message *msg = &e->model.messages[below(e, e->model.count)];

        op->id.low = msg->id;
        op->id.high = one_in(e, 2) ? (uint64_t)msg->sent_ms << 16 : 0;
        op->queue = slice_text(e->model.queues[msg->queue].name);
        op->if_version = op->if_version != 0 ? msg->version + below(e, 2) : 0;
        if (msg->state == MESSAGE_SCHEDULED) {
            break;
        }
    }
}

/* There are only two, so that cancels of the same key are often repeats. */
struct slice draw_cancel_attempt(struct episode *e)
{
    if (e->model.level < 6 || e->model.cancel_count == MODEL_CANCELS || one_in(e, 3)) {
        return (struct slice){0};
    }
    return slice_text(one_in(e, 4) ? "another attempt." : "the same attempt");
}

static void draw_modify(struct episode *e, struct op_request *q)
{
    struct op_modify *op = &q->modify;

    q->op = OP_MODIFY;
    op->queue = draw_queue_name(e);
    op->kind = one_in(e, 3) ? MODIFY_CANCEL : (enum modify_kind)(1 + below(e, 4));
    op->if_version = one_in(e, 6) ? 1 + below(e, 3) : 0;
    op->attempt = draw_cancel_attempt(e);
    if (one_in(e, 3)) {
        op->key = draw_key(e);
        /* The index chooses it, so that the recorded seeds keep their other draws. */
        if (e->model.level >= 11 && e->rig.index % 3 == 0) {
            op->tag = slice_text(model_tags[1 + e->rig.index % 2]);
        }
        if (one_in(e, 10)) {
            uint8_t *after = arena_get(&e->rig.arena, 8); /* an id */

            after[6] = (uint8_t)below(e, e->model.next_id / 256 + 1);
            after[7] = (uint8_t)below(e, 256);
            op->cursor = slice_of(after, 8);
        }
    } else {
        draw_id(e, op);
        op->kind = e->model.level >= 2 && one_in(e, 4) ? MODIFY_TAKE : op->kind;
    }
    switch (op->kind) {
    case MODIFY_TAKE:
        op->consumer = slice_text("ignored"); /* the command's actor counts */
        op->lease = (struct optional_ms){true, (int64_t)below(e, 20000)};
        break;
    case MODIFY_CANCEL:
        op->include_ready = one_in(e, 3);
        op->revoke = one_in(e, 5);
        op->include_returned = e->model.level >= 4 && one_in(e, 3);
        break;
    case MODIFY_RESCHEDULE:
        if (one_in(e, 2)) {
            op->delay = (struct optional_ms){true, (int64_t)below(e, 30000)};
        } else {
            op->deliver_at = (struct optional_ms){true, e->rig.now_ms - 3000 +
                                                            (int64_t)below(e, 20000)};
        }
        break;
    case MODIFY_SET_PRIORITY:
        op->priority = 1 + (uint32_t)below(e, LIMIT_PRIORITY);
        break;
    default:
        break;
    }
}

static void draw_item(struct episode *e, struct op_tx_item *item)
{
    struct op_request q = {.op = OP_NOOP};
    uint64_t dice = below(e, 10);

    if (dice < 4) {
        draw_send(e, &q);
        item->queue = q.send.queue;
        item->kind = TX_SEND;
        item->send = q.send.entries;
    } else if (dice < 8 && e->receipt_count > 0) {
        draw_settle(e, &q);
        item->queue = q.settle.queue;
        item->kind = (enum tx_kind)q.settle.kind;
        item->settle = q.settle.entries;
    } else {
        draw_modify(e, &q);
        item->queue = q.modify.queue;
        item->kind = TX_CANCEL;
        item->cancel = arena_get(&e->rig.arena, sizeof *item->cancel);
        item->cancel->has_id = q.modify.has_id;
        item->cancel->id = q.modify.id;
        item->cancel->key = q.modify.key;
        item->cancel->include_ready = one_in(e, 2);
        item->cancel->revoke = one_in(e, 3);
        item->cancel->if_version = q.modify.if_version;
    }
}

static void draw_tx(struct episode *e, struct op_request *q)
{
    struct op_tx *op = &q->tx;

    q->op = OP_TX;
    op->count = 1 + (uint32_t)below(e, 5);
    op->items = arena_get(&e->rig.arena, op->count * sizeof *op->items);
    for (uint32_t i = 0; i < op->count; i++) {
        draw_item(e, &op->items[i]);
    }
    if (one_in(e, 3)) {
        op->sequence = draw_number(e, &op->session, &op->epoch);
    }
}

static void draw_replay(struct episode *e, struct op_request *q)
{
    const struct model *m = &e->model;

    q->op = OP_REPLAY;
    q->replay.queue = draw_queue_name(e);
    q->replay.has_id = one_in(e, 2) && m->acked_count > 0;
    if (m->acked_count > 0 && !one_in(e, 4)) {
        const struct model_acked *a = &m->acked[below(e, m->acked_count)];

        q->replay.queue = slice_text(m->queues[a->message.queue].name);
        q->replay.id.low = a->message.id;
        q->replay.from.value = a->acked_ms - 1 + (int64_t)below(e, 3);
    }
    if (q->replay.has_id) {
        q->replay.id.low = one_in(e, 8) ? 1 + below(e, m->next_id) : q->replay.id.low;
        q->replay.id.low += q->replay.id.low == 0;
        q->replay.from.value = 0;
        return;
    }
    q->replay.id.low = 0;
    q->replay.from.set = true;
    if (m->level >= 4 && m->acked_count > 0 && one_in(e, 2)) {
        const struct model_acked *a = &m->acked[below(e, m->acked_count)];
        uint8_t *cursor = arena_get(&e->rig.arena, 16);

        q->replay.due_from =
            (struct optional_ms){true, a->message.first_due_ms + (int64_t)below(e, 2)};
        if (one_in(e, 3)) {
            bytes_put_i64(cursor, a->acked_ms);
            q->replay.cursor = slice_of(cursor, 16);
        }
    }
    if (one_in(e, 2)) {
        q->replay.to =
            (struct optional_ms){true, q->replay.from.value + (int64_t)below(e, 5000)};
    }
}

/* Mostly the right one; where the machine has none, the model must agree. */
static uint64_t draw_mark(struct episode *e, struct slice name)
{
    struct machine_queue q;
    struct machine_use use;

    if (one_in(e, 5) || machine_find_queue(e->rig.machine, name, &q) != HF_OK) {
        return MODEL_OLD_MARK;
    }
    return machine_queue_use(e->rig.machine, q.number, &use) && use.mark != 0 ? use.mark : 1;
}

static void draw_reclaim(struct episode *e, struct op_request *q)
{
    const struct model *m = &e->model;

    q->op = OP_RECLAIM;
    q->reclaim.queue = draw_queue_name(e);
    if (one_in(e, 3)) {
        q->reclaim.consumer = slice_text(one_in(e, 4) ? "nobody" : e->rig.actor);
        if (one_in(e, 4)) {
            q->reclaim.cursor = slice_of(arena_get(&e->rig.arena, 16), 16);
        }
        return;
    }
    q->reclaim.has_id = true;
    q->reclaim.id.low = 1 + below(e, m->next_id + 1);
    for (int tries = 0; tries < 8 && m->count > 0; tries++) {
        const struct model_message *msg = &m->messages[below(e, m->count)];

        q->reclaim.id.low = msg->id;
        q->reclaim.queue = slice_text(m->queues[msg->queue].name);
        if (msg->state == MESSAGE_LEASED) {
            break;
        }
    }
}

/* A queue of an earlier level is asked for again with what were the defaults then. */
static void draw_old_defaults(const struct episode *e, struct slice name,
                              struct model_config *config)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        const struct model_queue *q = &e->model.queues[i];

        if (q->exists && slice_equal(name, slice_text(q->name)) &&
            q->config.retention == 345600000) {
            config->retention = 345600000;
        }
        if (q->exists && slice_equal(name, slice_text(q->name)) &&
            q->config.retry_max == 60000) {
            config->retry_max = 60000;
        }
    }
}

/* For a queue that exists, config->temporary is -1 unless the request names it. */
static void draw_ensure(struct episode *e, struct op_request *q, struct model_config *config)
{
    const struct slice name = draw_queue_name(e);
    const struct model_queue *queue = e->model.queues;

    while (!slice_equal(name, slice_text(queue->name))) {
        queue++;
    }
    if (queue->exists) {
        *config = queue->config;
        config->temporary = -1;
    } else {
        model_policy_start(&e->model, name, config);
    }
    q->op = OP_QUEUE_CREATE;
    q->queue_create = (struct op_queue_create){
        .queue = name, .ensure = true, .update = true, .existed = one_in(e, 4)};
    if (!one_in(e, 4)) {
        q->queue_create.attributes = draw_attributes(e, config);
    }
}

static void draw_any(struct episode *e, struct op_request *q, struct model_config *config)
{
    uint64_t dice = below(e, 1000);

    model_config_defaults(config, e->model.level);
    if (!e->model.queues[0].exists && !e->model.queues[1].exists) {
        dice = one_in(e, 2) ? 925 : dice; /* there is little to do without */
    }
    if (e->model.level >= 7 && draw_frozen(e, q)) {
        return;
    }
    if (e->model.level >= 4 && one_in(e, 8)) {
        draw_group(e, q, config);
    } else if (e->model.level >= 4 && one_in(e, 8)) {
        draw_push(e, q);
    } else if (e->model.level >= 4 && one_in(e, 8)) {
        draw_held(e, q);
    } else if (dice < 25) {
        draw_heartbeat(e, q);
    } else if (dice < 60) {
        draw_tx(e, q);
    } else if (dice < 70) {
        draw_publish(e, q);
    } else if (dice < 340) {
        draw_send(e, q);
    } else if (dice < 600) {
        draw_receive(e, q);
        draw_order(e, &q->receive);
    } else if (dice < 880 && e->receipt_count > 0) {
        draw_settle(e, q);
    } else if (dice < 893) {
        draw_modify(e, q);
    } else if (dice < 896) {
        draw_user(e, q);
    } else if (dice < 899) {
        draw_topic(e, q);
    } else if (dice < 905) {
        draw_redrive(e, q);
    } else if (dice < 908) {
        draw_recur(e, q);
    } else if (dice < 913) {
        draw_pause(e, q);
    } else if (dice < 919) {
        draw_replay(e, q);
    } else if (dice < 922 && e->model.level >= 2) {
        draw_reclaim(e, q);
    } else if (dice < 930 && e->model.level >= 11 && one_in(e, 3)) {
        draw_ensure(e, q, config);
    } else if (dice < 930) {
        q->op = OP_QUEUE_CREATE;
        q->queue_create.queue = draw_new_name(e);
        draw_old_defaults(e, q->queue_create.queue, config);
        model_policy_start(&e->model, q->queue_create.queue, config);
        q->queue_create.attributes = draw_attributes(e, config);
        if (e->model.level >= 2 && one_in(e, 4)) {
            q->queue_create.labels = draw_labels(e);
        }
        q->queue_create.ensure = e->model.level >= 5 && one_in(e, 3);
        q->queue_create.existed = q->queue_create.ensure && one_in(e, 4);
        q->queue_create.from_first = q->queue_create.ensure && e->model.level >= 9;
        q->queue_create.reserve = e->model.level >= 7 && one_in(e, 8);
    } else if (dice < 932 && e->model.level >= 2) {
        draw_policy(e, q, config);
    } else if (dice < 950) {
        int i;

        q->op = OP_QUEUE_SET;
        q->queue_set.queue = draw_queue_name(e);
        for (i = 0;
             !slice_equal(q->queue_set.queue, slice_text(e->model.queues[i].name));
             i++) {
        }
        *config = e->model.queues[i].config;
        config->temporary = 0;
        q->queue_set.attributes = draw_attributes(e, config);
        if (e->model.level >= 2 && one_in(e, 4)) {
            q->queue_set.labels = e->model.level < 11 || one_in(e, 2)
                                      ? draw_labels(e)
                                      : slice_text(one_in(e, 2) ? MODEL_TUBE_LABELS
                                                                : MODEL_NO_TUBE_LABELS);
        } else if (e->model.level >= 5 && one_in(e, 4)) {
            /* No queue has this label: it is absent, or the command fails. */
            q->queue_set.if_labels = slice_text(one_in(e, 2) ? "\x81\xa1x\xc0" : "\x81\xa1x\xa1y");
        } else if (e->model.level >= 8 && one_in(e, 8)) {
            q->queue_set.if_use = MODEL_OLD_MARK;
            q->queue_set.unused_ms = below(e, 100000);
        }
    } else if (dice < 955) {
        draw_purge(e, q);
    } else if (dice < 962) {
        q->op = OP_QUEUE_DELETE;
        q->queue_delete.queue = draw_queue_name(e);
        q->queue_delete.force = one_in(e, 2);
        if (e->model.level >= 2 && one_in(e, 2)) {
            q->queue_delete.if_use = draw_mark(e, q->queue_delete.queue);
        }
    } else if (dice < 972) {
        uint8_t *id = arena_get(&e->rig.arena, 16);

        model_session_id((int)below(e, MODEL_SESSIONS), id);
        q->op = OP_SESSION_OPEN;
        q->session_open.session = slice_of(id, 16);
        q->session_open.user = draw_session_owner(e);
    } else if (!simple_draw(e, 999 - dice, q)) {
        draw_kick(e, q);
    }
}

/* The limit of queues in a policy with a budget is a part of that budget, and the model's budgets
 * are never reached. A request can combine the two with what the policy already has. */
static void keep_budget_out_of_reach(const struct model *m, struct op_policy_set *op)
{
    const struct model_policy *old = &m->policies[op->pattern.len - 1 + (op->override ? MODEL_POLICIES : 0)];
    const bool has_budget = op->max_total_bytes != 0 || (old->has_budget && !op->has_max_total_bytes);
    const uint32_t limit = op->queues_max != 0 || op->has_queues_max ? op->queues_max : old->queues_max;

    if (has_budget && limit != 0 && limit < 1000) {
        op->queues_max = 1000;
    }
}

/* Half of the changes say `force`, which any level accepts. Some name a value that removes a setting. */
static void draw_consent(const struct episode *e, struct op_request *q)
{
    const uint64_t dice = e->rig.index * 2654435761U >> 8;
    const bool force = dice % 2 == 0;

    switch (q->op) {
    case OP_QUEUE_CREATE:
        q->queue_create.force = force && q->queue_create.update;
        break;
    case OP_QUEUE_SET:
        q->queue_set.force = force;
        break;
    case OP_TOPIC_SET:
        q->topic_set.force = force;
        break;
    case OP_TOPIC_HISTORY:
        q->topic_history.force = force;
        break;
    case OP_POLICY_SET:
        q->policy_set.force = force;
        q->policy_set.has_queues_max = dice % 3 == 0;
        q->policy_set.has_priority = dice % 5 < 2;
        q->policy_set.has_max_total_bytes = e->model.level >= 7 && dice % 7 < 3;
        keep_budget_out_of_reach(&e->model, &q->policy_set);
        break;
    case OP_PUBLISH:
        q->publish.force = force;
        break;
    case OP_TOPIC_SUBSCRIBE:
        q->topic_subscribe.force = force;
        if (e->model.level >= 11 && q->topic_subscribe.where.data == NULL && dice % 3 == 0) {
            q->topic_subscribe.where = slice_text("*");
        }
        break;
    default:
        break;
    }
}

void draw_request(struct episode *e, struct op_request *q, struct model_config *config)
{
    draw_any(e, q, config);
    draw_consent(e, q);
    draw_bundles(e, q);
}
