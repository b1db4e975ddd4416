/* target.c: see target.h. */
#include "raftlog/machine/push/target.h"

#include "proto/bytes.h"

#include <stdio.h>

#define SET_BYTES 12u

static const uint8_t set_key = 'H';

struct target_set target_set_get(struct machine *m)
{
    struct slice value;

    if (!store_get(m->store, TREE_META, slice_of(&set_key, 1), &value) ||
        value.len != SET_BYTES) {
        return (struct target_set){0};
    }
    return (struct target_set){bytes_get_u64(value.data),
                               bytes_get_u32(value.data + 8)};
}

static void set_put(struct machine *m, struct target_set set)
{
    uint8_t value[SET_BYTES];

    bytes_put_u64(value, set.version);
    bytes_put_u32(value + 8, set.count);
    store_put(m->store, TREE_META, slice_of(&set_key, 1),
              slice_of(value, sizeof value));
}

uint64_t target_set_advance(struct machine *m)
{
    struct target_set set = target_set_get(m);

    set.version++;
    set_put(m, set);
    return set.version;
}

static uint32_t head_bytes(uint8_t format)
{
    return TARGET_HEAD_BYTES + (format == 2 ? TARGET_REVIEW_BYTES : 0);
}

/* The end of the hold or the next review, whichever is first; 0 = neither. */
static int64_t due_ms(const struct target *t)
{
    return t->until_ms == 0 || (t->review_ms != 0 && t->review_ms < t->until_ms)
               ? t->review_ms
               : t->until_ms;
}

static bool decode(struct slice value, struct target *t)
{
    const uint8_t *at = value.data;
    uint32_t head;
    uint32_t texts;

    if (value.len < TARGET_HEAD_BYTES || at[0] < 1 || at[0] > 2 ||
        at[1] < PUSH_ACTIVE || at[1] > PUSH_STOPPED) {
        return false;
    }
    head = head_bytes(at[0]);
    t->error_len = bytes_get_u16(at + 144);
    t->gateway_len = at[3];
    t->user_len = at[146];
    texts = head + t->error_len + t->gateway_len + t->user_len;
    if (t->error_len > sizeof t->error || t->gateway_len > sizeof t->gateway ||
        t->user_len > sizeof t->user || value.len < texts ||
        value.len - texts > sizeof t->settings) {
        return false;
    }
    t->state = (enum push_state)at[1];
    t->gone_count = at[2];
    t->holds = bytes_get_u32(at + 4);
    t->version = bytes_get_u64(at + 8);
    t->created_ms = bytes_get_i64(at + 16);
    t->changed_ms = bytes_get_i64(at + 24);
    memcpy(t->salt, at + 32, PUSH_SALT_BYTES);
    memcpy(t->previous_salt, at + 48, PUSH_SALT_BYTES);
    t->previous_until_ms = bytes_get_i64(at + 64);
    t->until_ms = bytes_get_i64(at + 72);
    t->since_ms = bytes_get_i64(at + 80);
    t->first_window = bytes_get_u64(at + 88);
    t->settled_before = bytes_get_u64(at + 96);
    t->probe = (struct spot){.id = bytes_get_u64(at + 104),
                             .at = bytes_get_i64(at + 112),
                             .priority = bytes_get_u32(at + 120)};
    t->probe_epoch = bytes_get_u32(at + 124);
    t->probe_deadline_ms = bytes_get_i64(at + 128);
    t->error_ms = bytes_get_i64(at + 136);
    t->review_ms = at[0] == 2 ? bytes_get_i64(at + 147) : 0;
    t->probes = at[0] == 2 ? bytes_get_u32(at + 155) : 0;
    t->settings_len = (uint16_t)(value.len - texts);
    memcpy(t->error, at + head, t->error_len);
    memcpy(t->gateway, at + head + t->error_len, t->gateway_len);
    memcpy(t->user, at + texts - t->user_len, t->user_len);
    memcpy(t->settings, at + texts, t->settings_len);
    return t->version != 0 && t->probe.at >= 0 && t->probe_deadline_ms >= 0 &&
           t->review_ms >= 0 &&
           (t->state == PUSH_HELD ? t->until_ms > 0 : t->until_ms == 0);
}

static uint32_t encode(const struct target *t, uint8_t at[TARGET_BYTES_MAX])
{
    const uint8_t format = t->review_ms != 0 || t->probes != 0 ? 2 : 1;
    const uint32_t head = head_bytes(format);
    const uint32_t texts = head + t->error_len + t->gateway_len + t->user_len;

    at[0] = format;
    at[1] = (uint8_t)t->state;
    at[2] = t->gone_count;
    at[3] = t->gateway_len;
    bytes_put_u32(at + 4, t->holds);
    bytes_put_u64(at + 8, t->version);
    bytes_put_i64(at + 16, t->created_ms);
    bytes_put_i64(at + 24, t->changed_ms);
    memcpy(at + 32, t->salt, PUSH_SALT_BYTES);
    memcpy(at + 48, t->previous_salt, PUSH_SALT_BYTES);
    bytes_put_i64(at + 64, t->previous_until_ms);
    bytes_put_i64(at + 72, t->until_ms);
    bytes_put_i64(at + 80, t->since_ms);
    bytes_put_u64(at + 88, t->first_window);
    bytes_put_u64(at + 96, t->settled_before);
    bytes_put_u64(at + 104, t->probe.id);
    bytes_put_i64(at + 112, t->probe.at);
    bytes_put_u32(at + 120, t->probe.priority);
    bytes_put_u32(at + 124, t->probe_epoch);
    bytes_put_i64(at + 128, t->probe_deadline_ms);
    bytes_put_i64(at + 136, t->error_ms);
    bytes_put_u16(at + 144, t->error_len);
    at[146] = t->user_len;
    if (format == 2) {
        bytes_put_i64(at + 147, t->review_ms);
        bytes_put_u32(at + 155, t->probes);
    }
    memcpy(at + head, t->error, t->error_len);
    memcpy(at + head + t->error_len, t->gateway, t->gateway_len);
    memcpy(at + texts - t->user_len, t->user, t->user_len);
    memcpy(at + texts, t->settings, t->settings_len);
    return texts + t->settings_len;
}

bool target_get(struct machine *m, const struct queue *q, struct target *out)
{
    struct slice value;

    if (q->push_version == 0) {
        return false;
    }
    if (!store_get(m->store, TREE_PUSH, slice_of(q->name, q->name_len), &value) ||
        !decode(value, out)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

void target_settings(const struct target *t, struct push_settings *out)
{
    /* target_load and target_is_sound have checked them. */
    (void)push_settings_read(slice_of(t->settings, t->settings_len), out);
}

void target_put(struct machine *m, struct queue *q, const struct target *t)
{
    uint8_t value[TARGET_BYTES_MAX];

    if (q->push_version == 0) {
        struct target_set set = target_set_get(m);

        set.count++;
        set_put(m, set);
    }
    store_put(m->store, TREE_PUSH, slice_of(q->name, q->name_len),
              slice_of(value, encode(t, value)));
    q->push_version = t->version;
    q->push_due_ms = due_ms(t);
    queue_charge_changed(&m->queues, q);
    queue_touch(&m->queues, q);
    m->chain = machine_mix(machine_mix(m->chain, t->version << 8 | t->state),
                           (uint64_t)t->until_ms);
}

void target_forget(struct machine *m, struct queue *q)
{
    struct target_set set;

    if (q->push_version == 0) {
        return;
    }
    set = target_set_get(m);
    set_put(m, (struct target_set){set.version + 1, set.count - 1});
    store_expect(m->store,
                 store_delete(m->store, TREE_PUSH, slice_of(q->name, q->name_len)));
    m->chain = machine_mix(m->chain, q->push_version);
    q->push_version = 0;
    q->push_due_ms = 0;
    queue_charge_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

bool target_is_sound(struct slice value)
{
    struct push_settings settings;
    struct target t;

    return decode(value, &t) &&
           push_settings_read(slice_of(t.settings, t.settings_len), &settings);
}

static int load_one(void *ctx, struct slice key, struct slice value)
{
    struct machine *m = ctx;
    struct queue *q = queue_find(&m->queues, key);
    struct target t;

    if (q == NULL || !target_is_sound(value) || !decode(value, &t)) {
        return HF_E_CORRUPT;
    }
    q->push_version = t.version;
    q->push_due_ms = due_ms(&t);
    return HF_OK;
}

int target_load(struct machine *m)
{
    struct store_view *view;
    int rc = store_view_open(m->store, &view);

    if (rc == HF_OK) {
        rc = store_view_each(view, TREE_PUSH, load_one, m);
        store_view_close(view);
    }
    return rc;
}

struct census {
    struct machine *m;
    struct target_set set;
    uint32_t stored;
};

static int count_one(void *ctx, struct slice key, struct slice value)
{
    struct census *c = ctx;
    const struct queue *q = queue_find(&c->m->queues, key);
    struct target t;

    c->stored++;
    return q != NULL && decode(value, &t) && t.version <= c->set.version &&
                   t.version == q->push_version && due_ms(&t) == q->push_due_ms
               ? HF_OK
               : HF_E_CORRUPT;
}

int target_verify(struct machine *m, struct store_view *view, char *why, size_t size)
{
    struct census c = {.m = m, .set = target_set_get(m)};
    uint32_t mirrored = 0;
    int rc = store_view_each(view, TREE_PUSH, count_one, &c);

    if (rc != HF_OK) {
        (void)snprintf(why, size, "a push target disagrees with its queue or its set");
        return rc;
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        mirrored += m->queues.all[i]->push_version != 0;
    }
    if (c.stored != c.set.count || c.stored != mirrored) {
        (void)snprintf(why, size,
                       "%u push targets are stored, %u counted, %u in memory", c.stored,
                       c.set.count, mirrored);
        return HF_E_CORRUPT;
    }
    return HF_OK;
}
