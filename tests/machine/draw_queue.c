/* draw_queue.c: random attributes, pauses and purges. */
#include "proto/check.h"
#include "proto/pack.h"
#include "proto/bytes.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_standing.h"

#include <stddef.h>
#include <stdio.h>

struct attribute_draw {
    const char *name;
    size_t field; /* in model_config */
    long long values[4];
    uint32_t level; /* of the cluster, from which on it can be set to these */
};

#define FIELD_OF(name) offsetof(struct model_config, name)

static const struct attribute_draw attribute_draws[] = {
    {"lease", FIELD_OF(lease), {1000, 30000, 60000, 30000}, 1},
    {"delay", FIELD_OF(delay), {0, 0, 50, 3000}, 1},
    {"max_delay", FIELD_OF(max_delay), {31536000000ll, 100000, 0, 31536000000ll}, 1},
    {"max_message_bytes", FIELD_OF(max_message_bytes), {262144, 40, 4194304, 100000}, 1},
    {"max_messages", FIELD_OF(max_messages), {0, 0, 5, 40}, 1},
    {"max_bytes", FIELD_OF(max_bytes), {0, 0, 2000, 500000}, 1},
    {"retention", FIELD_OF(retention), {345600000, 345600000, 60000, 3600000}, 1},
    {"max_failures", FIELD_OF(max_failures), {0, 1, 3, 3}, 1},
    {"max_lease_total", FIELD_OF(max_lease_total), {43200000, 43200000, 10000, 40000}, 1},
    {"max_inflight", FIELD_OF(max_inflight), {0, 0, 3, 20}, 1},
    {"priority_default", FIELD_OF(priority), {8, 8, 1, 16}, 1},
    {"retry_initial", FIELD_OF(retry_initial), {1000, 0, 10, 50000}, 1},
    {"retry_multiplier", FIELD_OF(retry_multiplier), {2, 1, 3, 100}, 1},
    {"retry_max", FIELD_OF(retry_max), {60000, 100, 1000000, 3600000}, 1},
    {"retry_jitter", FIELD_OF(retry_jitter), {20, 0, 100, 7}, 1},
    {"dedup_window", FIELD_OF(dedup_window), {300000, 0, 5000, 100000}, 1},
    {"max_push_back", FIELD_OF(max_push_back), {0, 1, 10000, 300000}, 1},
    {"retain_acked", FIELD_OF(retain_acked), {0, 5000, 300000, 86400000}, 1},
    {"retain_acked_bytes", FIELD_OF(retain_acked_bytes), {0, 0, 100, 200000}, 1},
    {"max_inflight_per_group", FIELD_OF(per_group), {1, 1, 2, 5}, 1},
    {"priority_aging", FIELD_OF(aging), {0, 0, 1000, 20000}, 1},
    {"wait", FIELD_OF(wait), {0, 0, 5000, 20000}, 2},
    {"delete_unused_after", FIELD_OF(unused_after), {0, 1000, 5000, 60000}, 2},
    {"rate", FIELD_OF(rate), {0, 3, 70, 1000000000}, 4},
    {"rate_period", FIELD_OF(rate_period), {1000, 1, 7000, 86400000}, 4},
    {"rate_burst", FIELD_OF(rate_burst), {1, 1, 3, 50}, 4},
    {"group_rate", FIELD_OF(group_rate), {0, 1, 3, 200}, 4},
    {"keep_finished", FIELD_OF(keep_finished), {0, 5000, 86400000, 86400000}, 7},
    {"max_crashes", FIELD_OF(max_crashes), {0, 1, 2, 4}, 10},
};

struct choice_draw {
    const char *name;
    size_t field;
    uint32_t one_in, count;
    const char *values[4];
};

#define CHOICES_OF_LEVEL_2 2u

static const struct choice_draw choice_draws[] = {
    {"on_delay_overflow", FIELD_OF(overflow), 6, 3, {"refuse", "clamp", "deliver_now"}},
    {"retry", FIELD_OF(retry), 6, 4, {"exponential", "fixed", "linear", "steps"}},
    {"max_failures_by", FIELD_OF(by_deliveries), 6, 2, {"failures", "deliveries"}},
    {"dedup_mode", FIELD_OF(dedup_mode), 3, 3, {"window", "until_done", "replace"}},
    {"dedup_scope", FIELD_OF(dedup_scope), 6, 2, {"queue", "group"}},
    {"on_expire", FIELD_OF(on_expire), 3, 2, {"delete", "dead_letter"}},
    {"fair", FIELD_OF(fair), 4, 2, {"none", "group"}},
    {"on_group_dead", FIELD_OF(on_group_dead), 4, 2, {"continue", "block"}},
    /* The last CHOICES_OF_LEVEL_2: */
    {"on_full", FIELD_OF(on_full), 2, 3, {"refuse", "dead_letter_oldest", "delete_oldest"}},
    {"delete_unused", FIELD_OF(unused_with_messages), 2, 2, {"if_empty", "with_messages"}},
};

/* A few attributes, in the wire's words and in the model's. */
struct slice draw_attributes(struct episode *e, struct model_config *config)
{
    struct op_buffer pairs = {0};
    size_t unknown = e->model.level < 2 ? CHOICES_OF_LEVEL_2 : 0;
    struct op_buffer map = {0};
    uint32_t count = 0;
    struct slice slice;

    for (size_t i = 0; i < sizeof attribute_draws / sizeof attribute_draws[0]; i++) {
        const struct attribute_draw *a = &attribute_draws[i];
        int64_t value = a->values[below(e, 4)];

        if (a->level > e->model.level) {
            continue;
        }
        if (a->field == FIELD_OF(retention) && e->model.level >= 2 && one_in(e, 2)) {
            value = 0; /* no limit: from level 2 on */
        }
        if (a->field == FIELD_OF(max_message_bytes) && e->model.level >= 11 && one_in(e, 5)) {
            value = MODEL_TUBE_BYTES;
        }
        if (one_in(e, 4)) {
            pack_text(&pairs, slice_text(a->name));
            pack_int(&pairs, value);
            memcpy((uint8_t *)config + a->field, &value, sizeof value);
            count++;
        }
    }
    for (size_t i = 0; i < sizeof choice_draws / sizeof choice_draws[0] - unknown; i++) {
        const struct choice_draw *c = &choice_draws[i];
        int64_t value = (int64_t)below(e, c->count);

        if (!one_in(e, c->one_in)) {
            continue;
        }
        memcpy((uint8_t *)config + c->field, &value, sizeof value);
        if (c->field == FIELD_OF(retry) && value == 3) {
            config->retry_steps = 1 + (int64_t)below(e, MODEL_STEPS - 1);
            pack_text(&pairs, slice_text("retry_steps"));
            pack_text(&pairs, slice_text(model_steps[config->retry_steps].text));
            count++;
        }
        pack_text(&pairs, slice_text(c->name));
        pack_text(&pairs, slice_text(c->values[value]));
        count++;
    }
    if (one_in(e, 8)) {
        config->strict = (int64_t)below(e, 2);
        pack_text(&pairs, slice_text("strict_receipts"));
        pack_bool(&pairs, config->strict != 0);
        count++;
    }
    if (e->model.level >= 2 && one_in(e, 4)) {
        config->single = (int64_t)below(e, 2);
        pack_text(&pairs, slice_text("single_active_consumer"));
        pack_bool(&pairs, config->single != 0);
        count++;
    }
    if (e->model.level >= 4 && one_in(e, 2)) {
        config->lease_backoff = !one_in(e, 3);
        pack_text(&pairs, slice_text("lease_backoff"));
        pack_bool(&pairs, config->lease_backoff != 0);
        count++;
    }
    if (e->model.level >= 4 && one_in(e, 3)) {
        config->temporary = !one_in(e, 4);
        pack_text(&pairs, slice_text("temporary"));
        pack_bool(&pairs, config->temporary != 0);
        count++;
    }
    if (e->model.level >= 4 && one_in(e, 8)) {
        config->acked_expendable = (int64_t)below(e, 2);
        pack_text(&pairs, slice_text("retain_acked_low_disk"));
        pack_text(&pairs, slice_text(config->acked_expendable ? "delete" : "keep"));
        count++;
    }
    if (e->model.level >= 10 && one_in(e, 2)) {
        config->unordered = !one_in(e, 3);
        pack_text(&pairs, slice_text("group_order"));
        pack_text(&pairs, slice_text(config->unordered ? "none" : "fifo"));
        count++;
    }
    if (one_in(e, 3)) {
        const char *target =
            one_in(e, 4) ? "" : e->model.queues[below(e, one_in(e, 4) ? 12 : 5)].name;

        memset(config->dead_letter, 0, sizeof config->dead_letter);
        (void)snprintf(config->dead_letter, sizeof config->dead_letter, "%s", target);
        pack_text(&pairs, slice_text("dead_letter"));
        if (*target == '\0' && one_in(e, 2)) {
            pack_nil(&pairs);
        } else {
            pack_text(&pairs, slice_text(target));
        }
        count++;
    }
    pack_map(&map, count);
    op_buffer_append(&map, pairs.data, pairs.len);
    slice = slice_of(arena_copy(&e->rig.arena, map.data, map.len), map.len);
    op_buffer_done(&map);
    op_buffer_done(&pairs);
    return slice;
}

/* They change nothing else. */
struct slice draw_labels(struct episode *e)
{
    struct op_buffer map = {0};
    struct slice slice;

    pack_map(&map, 1);
    pack_text(&map, slice_text("team"));
    if (one_in(e, 4)) {
        pack_nil(&map); /* removed */
    } else {
        pack_text(&map, slice_text(one_in(e, 2) ? "mail" : "billing"));
    }
    slice = slice_of(arena_copy(&e->rig.arena, map.data, map.len), map.len);
    op_buffer_done(&map);
    return slice;
}

/* One attribute as a queue shows it. */
static bool is_as_set(const struct model_config *config, struct slice name,
                      const struct pack_scalar *shown)
{
    int64_t value;

    for (size_t i = 0; i < sizeof attribute_draws / sizeof attribute_draws[0]; i++) {
        if (slice_equal(name, slice_text(attribute_draws[i].name))) {
            memcpy(&value, (const uint8_t *)config + attribute_draws[i].field,
                   sizeof value);
            return shown->type == PACK_INT && shown->number.value == (uint64_t)value;
        }
    }
    for (size_t i = 0; i < sizeof choice_draws / sizeof choice_draws[0]; i++) {
        if (slice_equal(name, slice_text(choice_draws[i].name))) {
            memcpy(&value, (const uint8_t *)config + choice_draws[i].field,
                   sizeof value);
            return slice_equal(shown->bytes, slice_text(choice_draws[i].values[value]));
        }
    }
    if (slice_equal(name, slice_text("strict_receipts"))) {
        return shown->boolean == (config->strict != 0);
    }
    if (slice_equal(name, slice_text("single_active_consumer"))) {
        return shown->boolean == (config->single != 0);
    }
    if (slice_equal(name, slice_text("lease_backoff"))) {
        return shown->boolean == (config->lease_backoff != 0);
    }
    if (slice_equal(name, slice_text("temporary"))) {
        return shown->boolean == (config->temporary != 0);
    }
    if (slice_equal(name, slice_text("retain_acked_low_disk"))) {
        return slice_equal(shown->bytes,
                           slice_text(config->acked_expendable ? "delete" : "keep"));
    }
    if (slice_equal(name, slice_text("group_order"))) {
        return slice_equal(shown->bytes, slice_text(config->unordered ? "none" : "fifo"));
    }
    if (slice_equal(name, slice_text("dead_letter"))) {
        return slice_equal(shown->bytes, slice_text(config->dead_letter));
    }
    if (slice_equal(name, slice_text("retry_steps"))) {
        return slice_equal(shown->bytes,
                           slice_text(model_steps[config->retry_steps].text));
    }
    /* No episode sets the others, which came with level 2. */
    return shown->type == PACK_BOOL ? !shown->boolean : shown->number.value == 0;
}

bool attributes_match(struct episode *e, const struct model_config *config,
                      struct slice shown)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, shown);
    CHECK(pack_read_map(&r, &count) == HF_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct pack_scalar scalar;
        struct slice name;

        CHECK(pack_read_bytes(&r, &name) == HF_OK);
        CHECK(pack_read_scalar(&r, &scalar) == HF_OK);
        if (!is_as_set(config, name, &scalar)) {
            (void)snprintf(e->model.why, sizeof e->model.why,
                           "%.*s is not as it was set", (int)name.len,
                           (const char *)name.data);
            return false;
        }
    }
    return count >= sizeof attribute_draws / sizeof attribute_draws[0];
}

void draw_policy(struct episode *e, struct op_request *q, struct model_config *config)
{
    uint64_t len = below(e, MODEL_POLICIES);

    config->lease = one_in(e, 2) ? 0 : 10000 * (1 + (int64_t)below(e, 5));
    q->op = OP_POLICY_SET;
    q->policy_set.pattern = slice_text(len == 0 ? "*" : len == 1 ? "q*" : "q1*");
    q->policy_set.priority = (uint32_t)below(e, 2);
    q->policy_set.override = one_in(e, 3);
    q->policy_set.existing = one_in(e, 2);
    if (one_in(e, 3)) {
        q->policy_set.after = slice_text("q1");
    }
    q->policy_set.queues_max = one_in(e, 4) ? 2 + (uint32_t)below(e, 6) : 0;
    if (e->model.level >= 7 && q->policy_set.queues_max == 0 && one_in(e, 2)) {
        q->policy_set.max_total_bytes = INT64_MAX;
    }
    q->policy_set.attributes = config->lease != 0 ? rig_attribute(&e->rig, "lease", config->lease)
                                                  : slice_text("\x80");
}

void draw_pause(struct episode *e, struct op_request *q)
{
    static const char *const reasons[] = {"", "upgrade", "r"};

    q->op = OP_PAUSE;
    q->pause.queue = draw_queue_name(e);
    /* Seldom for long, and seldom both: else nothing else is tested. */
    q->pause.mode = (enum pause_mode)below(e, 3);
    q->pause.reason = slice_text(reasons[below(e, 3)]);
    if (one_in(e, 20)) {
        q->pause.mode = PAUSE_BOTH;
    }
    if (q->pause.mode != PAUSE_NONE && !one_in(e, 6)) {
        q->pause.until = (struct optional_ms){
            true, e->rig.now_ms - 2 + (int64_t)below(e, one_in(e, 3) ? 5000 : 200)};
    }
}

/* As if another step had been some commands ago, and had taken nothing: purge.c has the
 * layout. */
static void draw_cursor(struct episode *e, struct op_request *q)
{
    uint8_t *at = arena_get(&e->rig.arena, 41);

    CHECK(at != NULL);
    memset(at, 0, 41);
    bytes_put_u64(at + 1, e->model.next_id - below(e, 8));
    bytes_put_i64(at + 9, e->rig.now_ms - (int64_t)below(e, 3000));
    q->queue_purge.cursor = slice_of(at, 41);
}

void draw_purge(struct episode *e, struct op_request *q)
{
    static const unsigned states[] = {MESSAGE_READY, MESSAGE_SCHEDULED, MESSAGE_PARKED,
                                      MESSAGE_ACKED};

    q->op = OP_QUEUE_PURGE;
    q->queue_purge.queue = draw_queue_name(e);
    if (one_in(e, 3)) {
        return;
    }
    q->queue_purge.history = e->model.level >= 7 && one_in(e, 6);
    if (q->queue_purge.history) {
        q->queue_purge.before = (struct optional_ms){one_in(e, 2), e->rig.now_ms - 2000};
        return;
    }
    for (int i = 0; i < 4; i++) {
        q->queue_purge.states |= one_in(e, 4) ? 1u << states[i] : 0;
    }
    if (e->model.level >= 11 && one_in(e, 3)) {
        q->queue_purge.tag = slice_text(model_tags[1 + below(e, 3)]);
        q->queue_purge.states &= ~(1u << MESSAGE_ACKED);
    }
    if ((q->queue_purge.states == 0 && q->queue_purge.tag.len == 0) || one_in(e, 2)) {
        q->queue_purge.before =
            (struct optional_ms){true, e->rig.now_ms - 5000 + (int64_t)below(e, 10000)};
    }
    if (one_in(e, 2)) {
        draw_cursor(e, q);
    }
}
