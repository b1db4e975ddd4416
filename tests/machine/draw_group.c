/* draw_group.c: requests that concentrate on one group of one queue. Ordinary draws seldom
 * build a run with gaps, or shorten a delay between two sends to a group. */
#include "proto/check.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_one_group.h"

static void draw_group_send(struct episode *e, struct slice queue, bool of_tenants,
                            bool is_mixed, struct op_request *q)
{
    uint32_t count = 1 + (uint32_t)below(e, 4);
    struct op_send_entry *entries = arena_get(&e->rig.arena, count * sizeof *entries);

    CHECK(entries != NULL);
    for (uint32_t i = 0; i < count; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("g")};
        if (!of_tenants || one_in(e, 8)) {
            entries[i].group = slice_text(model_groups[1]);
        }
        if (of_tenants) {
            entries[i].attributes =
                model_tenant_attributes(MODEL_TENANT + (int)below(e, 2));
            entries[i].delay = (struct optional_ms){one_in(e, 6), 0};
            entries[i].delay.value = entries[i].delay.set ? 3000 : 0;
            entries[i].tag = one_in(e, 6) ? slice_text(model_tags[1]) : entries[i].tag;
        }
        if (is_mixed) {
            entries[i].tag =
                one_in(e, 4) ? entries[i].tag : slice_text(model_tags[1 + below(e, 2)]);
            entries[i].priority = (uint32_t)below(e, 4);
        }
    }
    q->op = OP_SEND;
    q->send = (struct op_send){
        .queue = queue, .entries = entries, .count = count, .in_order = true};
}

static void draw_group_receive(struct episode *e, struct slice queue, bool is_mixed,
                               struct op_request *q)
{
    q->op = OP_RECEIVE;
    q->receive =
        (struct op_receive){.queues = arena_copy(&e->rig.arena, &queue, sizeof queue),
                            .queue_count = 1,
                            .max = 8,
                            .independent = !one_in(e, 6)};
    if (e->model.level >= 10 && one_in(e, 3)) {
        q->receive.independent = false;
    }
    if (is_mixed && one_in(e, 2)) {
        q->receive.filter = slice_text(model_filters[4 + below(e, 3)].text);
    }
    CHECK(q->receive.queues != NULL);
}

/* Give back some of the latest deliveries, at once or after a delay. */
static void draw_group_release(struct episode *e, struct op_request *q)
{
    uint64_t window = e->receipt_count < 6 ? e->receipt_count : 6;
    struct op_settle_entry *entries = arena_get(&e->rig.arena, 2 * sizeof *entries);
    bool delayed = one_in(e, 4);

    CHECK(entries != NULL);
    q->op = OP_SETTLE;
    q->settle =
        (struct op_settle){.kind = SETTLE_RELEASE, .entries = entries, .count = 2};
    for (uint32_t i = 0; i < 2; i++) {
        const struct receipt_seen *r =
            &e->receipts[(e->receipt_count - 1 - below(e, window)) % RECEIPTS];

        q->settle.queue = slice_text(e->model.queues[r->queue].name);
        entries[i] = (struct op_settle_entry){
            .receipt = slice_of(arena_copy(&e->rig.arena, r->bytes, RECEIPT_BYTES),
                                RECEIPT_BYTES),
            .delay = {delayed, delayed ? 20000 : 0}};
    }
    draw_job_control(e, &q->settle);
}

/* The oldest message of the group that is in a state drawn at random. */
static void draw_group_take(struct episode *e, int queue, struct op_request *q)
{
    enum message_state state = (enum message_state)(1 + below(e, 4));
    uint64_t id = e->model.next_id;

    for (uint32_t i = 0; i < e->model.count; i++) {
        const struct model_message *msg = &e->model.messages[i];

        if (msg->queue == queue && msg->group == 1 && msg->state == state &&
            msg->id < id) {
            id = msg->id;
        }
    }
    q->op = OP_MODIFY;
    q->modify = (struct op_modify){.queue = slice_text(e->model.queues[queue].name),
                                   .kind = MODIFY_TAKE,
                                   .has_id = true,
                                   .id.low = id,
                                   .lease = {true, 2000}};
}

static void draw_group_delay(struct episode *e, int queue, struct op_request *q,
                             struct model_config *config)
{
    *config = e->model.queues[queue].config;
    config->temporary = 0;
    config->delay = config->delay == 0 && one_in(e, 2) ? 200000 : 0;
    q->op = OP_QUEUE_SET;
    q->queue_set.queue = slice_text(e->model.queues[queue].name);
    q->queue_set.attributes = rig_attribute(&e->rig, "delay", config->delay);
}

/* Ordinary draws seldom change the order while the group has leases, retries and a backlog. */
static void draw_group_order(struct episode *e, int queue, struct op_request *q,
                             struct model_config *config)
{
    *config = e->model.queues[queue].config;
    config->temporary = 0;
    config->unordered = !config->unordered;
    q->op = OP_QUEUE_SET;
    q->queue_set.queue = slice_text(e->model.queues[queue].name);
    q->queue_set.attributes =
        slice_text(config->unordered ? "\x81\xabgroup_order\xa4none"
                                     : "\x81\xabgroup_order\xa4"
                                       "fifo");
}

/* The candidates of a group stand by its turn or by their positions. */
static void draw_group_fair(struct episode *e, int queue, struct op_request *q,
                            struct model_config *config)
{
    *config = e->model.queues[queue].config;
    config->temporary = 0;
    config->fair = !config->fair;
    q->op = OP_QUEUE_SET;
    q->queue_set.queue = slice_text(e->model.queues[queue].name);
    q->queue_set.attributes =
        rig_attribute_text(&e->rig, "fair", config->fair ? "group" : "none");
}

void draw_group(struct episode *e, struct op_request *q, struct model_config *config)
{
    int queue = e->model.queues[0].exists ? 0 : 1;
    struct slice name = slice_text(e->model.queues[queue].name);
    const bool is_mixed = model_offers_all(&e->model, queue);
    uint64_t dice = below(e, 10);

    if (e->model.level >= 10 && one_in(e, 12)) {
        draw_group_order(e, queue, q, config);
    } else if (e->model.level >= 10 && one_in(e, 30)) {
        draw_purge_group(e, q);
    } else if (e->model.level >= 11 && one_in(e, 20)) {
        draw_resume_group(e, q);
        q->queue_resume_group.queue = name;
    } else if (is_mixed && one_in(e, 12)) {
        draw_group_fair(e, queue, q, config);
    } else if (dice < 2) {
        draw_group_send(e, name,
                        e->model.queues[queue].config.fair != 0 && !one_in(e, 3),
                        is_mixed, q);
    } else if (dice < 5 || e->receipt_count == 0) {
        draw_group_receive(e, name, is_mixed, q);
    } else if (dice < 8) {
        draw_group_release(e, q);
    } else if (dice < 9) {
        draw_group_take(e, queue, q);
    } else {
        draw_group_delay(e, queue, q, config);
    }
}
