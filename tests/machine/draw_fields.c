/* draw_fields.c: messages with nearly all optional fields, so that few of them reach many of the
 * combinations in model_reach.h. */
#include "raftlog/level.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

#define DAY_MS 86400000

static bool mostly(struct episode *e)
{
    return !one_in(e, 8);
}

static void add_time(struct episode *e, struct op_send_entry *entry)
{
    const int64_t delay_ms =
        one_in(e, 3) ? 0 : (int64_t)below(e, one_in(e, 2) ? 600000 : 8000);
    const uint64_t dice = below(e, 5);

    entry->delay = (struct optional_ms){dice < 2, dice < 2 ? delay_ms : 0};
    entry->deliver_at =
        (struct optional_ms){dice > 2, dice > 2 ? e->rig.now_ms + delay_ms : 0};
}

static void add_fields(struct episode *e, struct op_send_entry *entry)
{
    static const char *const ids[MODEL_DEDUP_IDS] = {"d0", "d1", "d2",
                                                     "d3", "d4", "d5"};

    entry->attributes = rig_attribute(&e->rig, "k", (long long)below(e, 100000));
    entry->tag = slice_text(model_tags[1 + below(e, 3)]);
    entry->keys = draw_keys(e);
    entry->priority = 1 + (uint32_t)below(e, LIMIT_PRIORITY);
    entry->counted_bytes = 1 + (uint32_t)below(e, 40);
    entry->partition = mostly(e) ? 1 : 0;
    entry->retry = draw_retry(e);
    if (!one_in(e, 3)) {
        entry->group = slice_text(model_groups[1 + below(e, MODEL_TENANT - 1)]);
    }
    if (one_in(e, 2)) {
        entry->has_rank = true;
        entry->rank = (int64_t)below(e, 20);
    }
    if (mostly(e)) {
        entry->ttl = (struct optional_ms){true, one_in(e, 4) ? 60000 : DAY_MS};
    }
    if (one_in(e, 2)) {
        entry->dedup_id = slice_text(ids[below(e, MODEL_DEDUP_IDS)]);
    }
    add_time(e, entry);
}

/* Now and then, a field that the operation must reject stays. */
static void remove_forbidden(struct episode *e, enum op_code op,
                             struct op_send_entry *entry)
{
    if (op == OP_SEND || op == OP_TX) {
        draw_open_part(e, entry);
    } else if (one_in(e, 40)) {
        entry->bundle = slice_text("b00");
        entry->bundle_queue = slice_text("q0");
    }
    if (one_in(e, 20)) {
        return;
    }
    if (op == OP_RECUR_SET || op == OP_BUNDLE_CLOSE) {
        entry->dedup_id = (struct slice){0};
    }
    if (op == OP_RECUR_SET || op == OP_BUNDLE_CLOSE || op == OP_TOPIC_PREPARE) {
        entry->delay.set = false;
        entry->deliver_at.set = entry->deliver_at.set && op == OP_RECUR_SET;
    }
}

static void enrich(struct episode *e, enum op_code op, struct op_send_entry *entries,
                   uint32_t count)
{
    for (uint32_t i = 0; entries != NULL && i < count; i++) {
        const bool is_tenants = model_tenant_of(entries[i].attributes) != 0;

        if (!is_tenants && (op == OP_BUNDLE_CLOSE ? mostly(e) : one_in(e, 2))) {
            add_fields(e, &entries[i]);
            remove_forbidden(e, op, &entries[i]);
        }
    }
}

void draw_more_fields(struct episode *e, struct op_request *q)
{
    if (e->model.level < LEVEL_SERVED) {
        return;
    }
    if (q->op == OP_SEND) {
        enrich(e, q->op, q->send.entries, q->send.count);
    } else if (q->op == OP_PUBLISH) {
        enrich(e, q->op, q->publish.entries, q->publish.count);
        /* The model numbers one new queue at a time. */
        q->publish.history &=
            e->model.topics[q->publish.topic.data[1] - '0'].holder[0] != 0;
    } else if (q->op == OP_RECOVER) {
        enrich(e, q->op, q->recover.entries, q->recover.count);
    } else if (q->op == OP_TOPIC_PREPARE) {
        enrich(e, q->op, q->topic_prepare.send, 1);
    } else if (q->op == OP_RECUR_SET) {
        enrich(e, q->op, q->recur_set.template, 1);
    } else if (q->op == OP_BUNDLE_CLOSE) {
        enrich(e, q->op, q->bundle_close.final_job, 1);
    }
    for (uint32_t i = 0; q->op == OP_TX && i < q->tx.count; i++) {
        enrich(e, q->op, q->tx.items[i].send, 1);
    }
}
