/* requests.c: draws the requests of the model's episodes, and enlarges and repeats them. */
#include "tests/machine/steps/run.h"

#include "proto/check.h"
#include "proto/field.h"
#include "proto/crc32c.h"
#include "proto/pack.h"
#include "tests/machine/model_simple.h"

/* When the log is this long, bodies stay small, so that the episode stays short. */
#define LOG_BYTES_MAX (24U << 20)
/* What a message may have beside its body. */
#define FIELDS_BYTES 1024U
#define DRAWS_MAX    1000U

static const enum op_code logged[] = {
#define X(name, ...) OP_##name,
    COMMAND_MAP(X)
#undef X
};

static enum op_code any_operation(struct episode *e)
{
    return logged[below(e, sizeof logged / sizeof logged[0])];
}

static void choose_rare(struct run *run)
{
    struct episode *e = &run->episode;
    struct habits *h = &run->habits;
    const uint32_t share = ONE_OF(e, 0, 50, 90);

    for (size_t i = 0; i < sizeof logged / sizeof logged[0]; i++) {
        h->rare[logged[i]] = in_percent(e, share);
    }
    for (uint32_t i = 0; i < FAVORITES; i++) {
        h->rare[h->favorites[i]] = false;
    }
    h->rare[OP_SEND] = h->rare[OP_QUEUE_CREATE] = h->rare[OP_TOPIC_CREATE] = false;
    h->rare[OP_THAW] = false;
    h->rare[OP_RECEIVE] = one_in(e, 6);
    h->rare[OP_SETTLE] = one_in(e, 6);
}

void requests_choose_habits(struct run *run, uint32_t size_divisor)
{
    struct episode *e = &run->episode;
    struct habits *h = &run->habits;

    h->largest_bytes = LIMIT_MESSAGE_BYTES / size_divisor - FIELDS_BYTES;
    h->large_share = ONE_OF(e, 0, 0, 0, 0, 3, 30, 95, 95);
    h->group_share = ONE_OF(e, 0, 50, 100);
    h->groups = ONE_OF(e, 1, 3, 8, 50);
    h->key_share = ONE_OF(e, 0, 30, 95);
    h->retry_share = ONE_OF(e, 0, 30, 95);
    h->rank_share = ONE_OF(e, 0, 20, 90);
    h->delay_share = ONE_OF(e, 0, 0, 20, 90);
    h->plain_share = ONE_OF(e, 0, 70, 95);
    h->focus_share = ONE_OF(e, 0, 50, 90);
    h->order_share = ONE_OF(e, 0, 0, 30, 90);
    h->fire_share = ONE_OF(e, 2, 20, 60, 100);
    h->pace_ms = ONE_OF(e, 3, 50, 1000, 5000);
    h->word_share = ONE_OF(e, 10, 20, 30, 60);
    h->attributes = draw(e);
    for (uint32_t i = 0; i < FAVORITES; i++) {
        h->favorites[i] = any_operation(e);
    }
    /* Only these two together get anywhere with the messages that a topic holds. */
    if (one_in(e, 3)) {
        h->favorites[1] = one_in(e, 2) ? OP_TOPIC_PREPARE : OP_PUBLISH;
        h->favorites[2] = one_in(e, 2) ? OP_TOPIC_DECIDE : OP_TOPIC_MODIFY;
    }
    /* By chance alone, hardly any episode would commit a large message that has subscribers. */
    if (h->large_share >= 30 && h->attributes % 5 == 0) {
        h->favorites[1] = OP_TOPIC_PREPARE;
        h->favorites[2] = OP_TOPIC_DECIDE;
        h->plain_share = h->focus_share = 90;
    }
    choose_rare(run);
    h->set_share = ONE_OF(e, 2, 10, 25, 40);
    h->jumps = one_in(e, 3);
}

static void *allocate(struct episode *e, size_t count, size_t size)
{
    void *memory = arena_get(&e->rig.arena, count * size);

    CHECK(memory != NULL);
    return memory;
}

/* Takes the buffer, and gives its bytes in the rig's arena. */
static struct slice keep(struct episode *e, struct op_buffer *buffer)
{
    const struct slice kept =
        slice_of(arena_copy(&e->rig.arena, buffer->data, buffer->len), buffer->len);

    CHECK(kept.data != NULL);
    op_buffer_done(buffer);
    return kept;
}

/* ---- drawing ---- */

static void draw_simple(struct episode *e, struct op_request *q)
{
    while (!simple_draw(e, below(e, 20), q)) {
    }
}

static void draw_any(struct episode *e, struct op_request *q)
{
    struct model_config ignored;

    draw_request(e, q, &ignored);
}

static void draw_any_policy(struct episode *e, struct op_request *q)
{
    struct model_config ignored;

    draw_policy(e, q, &ignored);
}

/* The first one can draw everything, but the others reach their operations much sooner. */
static void (*const sources[])(struct episode *e, struct op_request *q) = {
    draw_any,  draw_simple,  draw_any_policy, draw_topic, draw_user, draw_held,
    draw_push, draw_redrive, draw_recur,      draw_purge, draw_pause};

#define SOURCES (sizeof sources / sizeof sources[0])

/* Returns false if the operation is not drawn at this level or in this state. */
static bool draw_operation(struct run *run, enum op_code op, struct op_request *q)
{
    for (uint32_t i = 0; i < DRAWS_MAX; i++) {
        const size_t source = run->sources[op] != 0 && i % 4 != 3
                                  ? run->sources[op] - 1U
                                  : below(&run->episode, SOURCES);

        *q = (struct op_request){.op = OP_NOOP};
        sources[source](&run->episode, q);
        if (q->op == op) {
            run->sources[op] = (uint8_t)(source + 1);
            return true;
        }
    }
    return false;
}

/* ---- enlarging ---- */

static bool is_ever_set(const struct habits *h, struct slice name)
{
    if (slice_equal(name, slice_text("max_message_bytes"))) {
        return h->large_share == 0 && h->attributes % 8 == 0;
    }
    /* Attributes that act together share a word, so words are selected. */
    for (uint32_t begin = 0, end = 0; end <= name.len; end++) {
        if (end == name.len || name.data[end] == '_') {
            if (mix(h->attributes + crc32c(0, name.data + begin, end - begin)) % 100 <
                h->word_share) {
                return true;
            }
            begin = end + 1;
        }
    }
    return false;
}

/* With all attributes at work, one of them nearly always holds the queue back. */
static struct slice select_attributes(struct run *run, struct slice all)
{
    struct op_buffer pairs = {0};
    struct op_buffer map = {0};
    struct pack_reader reader;
    uint32_t count = 0;
    uint32_t selected = 0;

    if (all.data == NULL) {
        return all;
    }
    pack_reader_init(&reader, all);
    CHECK(pack_read_map(&reader, &count) == HF_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct slice name;
        struct slice value;

        CHECK(pack_read_bytes(&reader, &name) == HF_OK);
        CHECK(pack_read_raw(&reader, &value) == HF_OK);
        if (is_ever_set(&run->habits, name)) {
            pack_text(&pairs, name);
            op_buffer_append(&pairs, value.data, value.len);
            selected++;
        }
    }
    pack_map(&map, selected);
    op_buffer_append(&map, pairs.data, pairs.len);
    op_buffer_done(&pairs);
    return keep(&run->episode, &map);
}

static void enlarge_body(struct run *run, struct op_send_entry *entry, bool alone)
{
    static const uint8_t zeros[LIMIT_MESSAGE_BYTES];
    struct episode *e = &run->episode;
    const uint32_t largest = run->habits.largest_bytes;

    if (in_percent(e, run->habits.large_share) && e->log.len < LOG_BYTES_MAX) {
        /* A batch may hold a quarter of the largest message. */
        const uint32_t most = alone ? largest : largest / 16;

        entry->body = slice_of(zeros, most - below(e, one_in(e, 4) ? most : most / 16));
    } else if (entry->body.len > largest) {
        entry->body.len = largest;
    }
}

static void enlarge_message(struct run *run, struct op_send_entry *entry, bool alone)
{
    struct episode *e = &run->episode;
    const struct habits *h = &run->habits;

    enlarge_body(run, entry, alone);
    if (in_percent(e, h->plain_share)) {
        entry->delay.set = entry->deliver_at.set = entry->ttl.set = false;
        entry->dedup_id = (struct slice){0};
    }
    if (in_percent(e, h->group_share)) {
        entry->group = slice_text(
            arena_print(&e->rig.arena, "g%u", (unsigned)below(e, h->groups)));
    }
    if (in_percent(e, h->key_share)) {
        entry->keys = slice_text("\x91\xa2k0");
    }
    if (in_percent(e, h->retry_share)) {
        struct op_buffer policy = {0};

        model_retry_pack(1 + (int)below(e, MODEL_RETRIES - 1), &policy);
        entry->retry = keep(e, &policy);
    }
    if (e->model.level >= 2 && in_percent(e, h->rank_share)) {
        entry->has_rank = true;
        entry->rank = (int64_t)below(e, 200);
    }
    if (in_percent(e, h->delay_share)) {
        entry->deliver_at.set = false;
        entry->delay =
            (struct optional_ms){true, (int64_t)below(e, 30ULL * h->pace_ms)};
    }
}

static void enlarge_batch(struct run *run, struct op_send_entry **entries,
                          uint32_t *count)
{
    struct episode *e = &run->episode;
    const struct op_send_entry *drawn = *entries;
    const uint32_t drawn_count = *count;

    if (in_percent(e, run->habits.large_share)) {
        *count = 1;
    } else if (one_in(e, 30)) {
        *count = 1 + (uint32_t)below(e, one_in(e, 10) ? LIMIT_BATCH : 32);
    }
    *entries = allocate(e, *count, sizeof **entries);
    for (uint32_t i = 0; i < *count; i++) {
        (*entries)[i] = drawn[i % drawn_count];
        enlarge_message(run, &(*entries)[i], *count == 1);
    }
}

/* Settle the latest deliveries of a queue all at once, or only the first of them. */
static void enlarge_settle(struct episode *e, struct op_settle *op)
{
    const uint64_t known = e->receipt_count < RECEIPTS ? e->receipt_count : RECEIPTS;
    const uint64_t window = 1 + below(e, known);
    struct op_settle_entry *entries = allocate(e, window, sizeof *entries);
    uint32_t count = 0;

    /* The draws prefer acks, which do the least. */
    if (op->kind == SETTLE_ACK && one_in(e, 2)) {
        op->kind =
            (enum settle_kind)ONE_OF(e, SETTLE_RELEASE, SETTLE_FAIL, SETTLE_REJECT);
        op->any_delivery = false;
    }
    for (uint64_t i = e->receipt_count - window; i < e->receipt_count; i++) {
        const struct receipt_seen *seen = &e->receipts[i % RECEIPTS];

        if (slice_equal(op->queue, slice_text(e->model.queues[seen->queue].name))) {
            entries[count] = op->entries[0];
            entries[count++].receipt = slice_of(seen->bytes, RECEIPT_BYTES);
        }
    }
    if (count > 0) {
        op->entries = entries;
        op->count = one_in(e, 8) ? 1 : count;
    }
}

static void enlarge_receive(struct run *run, struct op_receive *op)
{
    struct episode *e = &run->episode;

    if (op->queue_count == 1 && in_percent(e, run->habits.focus_share)) {
        op->queues[0] = slice_text("q0");
        op->filter = (struct slice){0};
        op->whole = false;
    }
    if (one_in(e, 8)) {
        op->max = 1 + (uint32_t)below(e, LIMIT_BATCH);
    }
    if (e->model.level < 6 || !in_percent(e, run->habits.order_share)) {
        return;
    }
    op->partitioned = true;
    if (e->receipt_count > 0 && one_in(e, 2)) {
        op->receipt = slice_of(e->receipts[(e->receipt_count - 1) % RECEIPTS].bytes,
                               RECEIPT_BYTES);
        op->max_run = 0;
    }
}

static void enlarge_tx(struct run *run, struct op_tx *op)
{
    struct episode *e = &run->episode;

    /* Most drawn items are rejected, and the first of them ends the transaction. */
    if (one_in(e, 2)) {
        op->count = 1;
    }
    for (uint32_t i = 0; i < op->count; i++) {
        struct op_tx_item *item = &op->items[i];

        if (item->kind == TX_SEND) {
            enlarge_message(run, item->send, op->count == 1);
        } else if (item->kind == TX_CANCEL && in_percent(e, run->habits.key_share)) {
            item->queue = slice_text("q0");
            *item->cancel = (struct op_cancel){.key = slice_text("k0"),
                                               .include_ready = one_in(e, 2),
                                               .revoke = one_in(e, 2)};
        }
    }
}

/* Decide the noted messages one after the other, from the latest on. */
static void enlarge_decide(struct run *run, struct op_topic_decide *op)
{
    const struct model *m = &run->episode.model;

    if (m->held_count > 0) {
        const struct model_held *held =
            &m->held[m->held_count - 1 - run->next_held++ % m->held_count];

        op->id = (struct message_id){(uint64_t)held->sent_ms << 16, held->id};
    }
}

static void replace_name(struct op_request *q, enum op_field field, const char *name)
{
    struct slice *value = request_field(q, field);

    if (value != NULL && value->len != 0) {
        *value = slice_text(name);
    }
}

static bool has_id(struct op_request *q)
{
    const struct message_id *id = request_field(q, FIELD_ID);

    return id != NULL && id->low != 0;
}

static void focus(struct run *run, struct op_request *q)
{
    struct episode *e = &run->episode;

    if (in_percent(e, run->habits.focus_share)) {
        replace_name(q, FIELD_TOPIC, "t0");
        if (q->op != OP_SETTLE && q->op != OP_QUEUE_CREATE && !has_id(q)) {
            replace_name(q, FIELD_QUEUE, "q0");
        }
    }
    if (q->op != OP_RECUR_SET && in_percent(e, run->habits.key_share)) {
        replace_name(q, FIELD_KEY, "k0");
    }
}

static void enlarge(struct run *run, struct op_request *q)
{
    struct episode *e = &run->episode;

    switch (q->op) {
    case OP_QUEUE_CREATE:
        q->queue_create.attributes = select_attributes(run, q->queue_create.attributes);
        break;
    case OP_QUEUE_SET:
        q->queue_set.attributes = select_attributes(run, q->queue_set.attributes);
        break;
    case OP_QUEUE_PURGE_GROUP:
        if (one_in(e, 2)) {
            q->queue_purge_group.group = slice_text("g0");
        }
        break;
    case OP_SEND:
        enlarge_batch(run, &q->send.entries, &q->send.count);
        break;
    case OP_PUBLISH:
        enlarge_batch(run, &q->publish.entries, &q->publish.count);
        break;
    case OP_TOPIC_PREPARE:
        enlarge_message(run, q->topic_prepare.send, true);
        q->topic_prepare.send->delay.set = false;
        break;
    case OP_RECOVER:
        for (uint32_t i = 0; i < q->recover.count; i++) {
            enlarge_message(run, &q->recover.entries[i], q->recover.count == 1);
        }
        break;
    case OP_RECUR_SET:
        /* Without a count, a rule that has fallen behind has much to make up for. */
        q->recur_set.count *= 1 + below(e, 10);
        if (run->habits.large_share != 0) {
            q->recur_set.template->body =
                slice_of(allocate(e, 1, 8192), below(e, 8192));
        }
        break;
    case OP_RECEIVE:
        enlarge_receive(run, &q->receive);
        break;
    case OP_SETTLE:
        if (one_in(e, 4)) {
            enlarge_settle(e, &q->settle);
        }
        break;
    case OP_TX:
        enlarge_tx(run, &q->tx);
        break;
    case OP_TOPIC_DECIDE:
        enlarge_decide(run, &q->topic_decide);
        break;
    case OP_SIGN_IN_SET: {
        uint8_t *hash = allocate(e, 1, q->sign_in_set.hash.len);

        hash[0] = (uint8_t)below(e, 8);
        q->sign_in_set.hash.data = hash;
        break;
    }
    default:
        break;
    }
}

/* ---- submitting ---- */

/* Send a request several times, as a busy client would. Each one is enlarged anew. */
static void submit_series(struct run *run, struct op_request *drawn, uint32_t count)
{
    uint64_t *sequence = request_field(drawn, FIELD_SEQUENCE);
    struct slice *attempt = request_field(drawn, FIELD_ATTEMPT);

    run->next_held = 0;
    run->rejected = false;
    for (uint32_t i = 0; i < count && (i < 4 || !run->rejected); i++) {
        struct op_request q = *drawn;

        enlarge(run, &q);
        run_submit(run, &q);
        if (sequence != NULL && *sequence != 0) {
            (*sequence)++;
        }
        if (attempt != NULL && drawn->op != OP_RECEIVE_CANCEL) {
            *attempt = (struct slice){0};
        }
    }
}

/* The request that meets what this one has left behind; OP_NOOP if there is none. */
static enum op_code sequel_of(enum op_code op)
{
    switch (op) {
    case OP_SEND:
    case OP_PUBLISH:
    case OP_QUEUE_SET:
        return OP_RECEIVE;
    case OP_RECEIVE:
        return OP_SETTLE;
    case OP_TOPIC_PREPARE:
        return OP_TOPIC_DECIDE;
    default:
        return OP_NOOP;
    }
}

static void submit_sequels(struct run *run, enum op_code op, uint32_t count)
{
    struct episode *e = &run->episode;
    struct op_request q;

    for (op = sequel_of(op);
         op != OP_NOOP && !one_in(e, 3) && draw_operation(run, op, &q);
         op = sequel_of(op)) {
        focus(run, &q);
        if (op == OP_SETTLE) {
            enlarge_settle(e, &q.settle);
            run_submit(run, &q);
        } else {
            submit_series(run, &q, count);
        }
    }
}

static void submit_drawn(struct run *run, struct op_request *q)
{
    struct episode *e = &run->episode;
    uint32_t count = 1;

    if (run->habits.rare[q->op] && !one_in(e, 20)) {
        return;
    }
    if (q->op != OP_SETTLE && q->op != OP_QUEUE_SET && one_in(e, 20)) {
        count += (uint32_t)below(e, ONE_OF(e, 8, 8, 40, 80));
    }
    focus(run, q);
    submit_series(run, q, count);
    if (count > 1) {
        submit_sequels(run, q->op, count);
    }
}

/* Change attributes of the first queue while its work is under way, or undo the last change, as
 * an operator would. Records from before that change may still be there. */
static void submit_change(struct run *run)
{
    struct episode *e = &run->episode;
    const struct slice name = slice_text("q0");
    struct op_request q = {.op = OP_QUEUE_SET, .queue_set.queue = name};
    struct op_reply shown = {.op = OP_QUEUE_SHOW};
    struct model_config ignored;
    struct slice present;

    machine_queue_show(e->rig.machine, &(struct op_queue_show){name}, e->rig.now_ms,
                       &e->rig.arena, &shown);
    if (shown.error.status != HF_OK) {
        run_submit(run, &(struct op_request){.op = OP_QUEUE_CREATE,
                                             .queue_create.queue = name});
        return;
    }
    if (run->earlier_attributes.len > 0 && one_in(e, 2)) {
        q.queue_set.attributes = keep(e, &run->earlier_attributes);
    }
    for (int i = 0; i < 8 && q.queue_set.attributes.len <= 1; i++) {
        q.queue_set.attributes = select_attributes(run, draw_attributes(e, &ignored));
    }
    present = select_attributes(run, shown.queue_list.queues->attributes);
    run->earlier_attributes.len = 0;
    op_buffer_append(&run->earlier_attributes, present.data, present.len);
    run_submit(run, &q);
    if (one_in(e, 2)) {
        submit_sequels(run, q.op, 1);
    }
}

void requests_submit(struct run *run)
{
    struct episode *e = &run->episode;
    const uint64_t dice = below(e, 100);
    struct op_request q = {.op = OP_NOOP};

    if (in_percent(e, run->habits.set_share)) {
        submit_change(run);
    } else if (dice < 25) {
        if (draw_operation(run, run->habits.favorites[below(e, FAVORITES)], &q)) {
            submit_drawn(run, &q);
        }
    } else if (dice < 35) {
        const enum op_code op = any_operation(e);

        for (uint64_t n = 1 + below(e, 4); n > 0 && draw_operation(run, op, &q); n--) {
            submit_drawn(run, &q);
        }
    } else {
        draw_any(e, &q);
        submit_drawn(run, &q);
    }
}

/* The draws seldom set at once all the attributes that these kinds of queue need. */
static void specialize(struct run *run, struct slice queue)
{
    struct episode *e = &run->episode;
    struct rig *rig = &e->rig;
    struct slice attributes[3];

    if (one_in(e, 2)) {
        attributes[0] = rig_attribute(rig, "max_messages", ONE_OF(e, 1, 2, 3, 20));
        attributes[2] = rig_attribute(rig, "max_bytes", ONE_OF(e, 0, 150, 300000));
        attributes[1] = rig_attribute_text(
            rig, "on_full", one_in(e, 4) ? "dead_letter_oldest" : "delete_oldest");
    } else {
        attributes[0] = rig_attribute(rig, "retain_acked", 3600000);
        attributes[1] = rig_attribute_text(rig, "retain_acked_low_disk", "delete");
        attributes[2] =
            rig_attribute(rig, "retain_acked_bytes", ONE_OF(e, 0, 300, 300000));
    }
    for (size_t i = 0; i < 3; i++) {
        run_submit(run,
                   &(struct op_request){
                       .op = OP_QUEUE_SET,
                       .queue_set = {.queue = queue, .attributes = attributes[i]}});
    }
}

void requests_prepare(struct run *run)
{
    struct episode *e = &run->episode;
    const struct slice topic = slice_text("t0");

    run_submit(
        run, &(struct op_request){.op = OP_TOPIC_CREATE, .topic_create.topic = topic});
    run_submit(run, &(struct op_request){.op = OP_USER_SET,
                                         .user_set.user = slice_text("u0")});
    for (int i = 2; i >= 0; i--) {
        const struct slice name = slice_text(e->model.queues[i].name);
        struct op_request q = {.op = OP_QUEUE_CREATE, .queue_create.queue = name};

        if (i < 2 && one_in(e, 2)) {
            q.queue_create.attributes =
                rig_attribute_text(&e->rig, "dead_letter", e->model.queues[i + 1].name);
        }
        run_submit(run, &q);
        if (one_in(e, 3)) {
            specialize(run, name);
        }
        if (i == 0 || one_in(e, 2)) {
            run_submit(run, &(struct op_request){
                                .op = OP_TOPIC_SUBSCRIBE,
                                .topic_subscribe = {.topic = topic, .queue = name}});
        }
    }
}
