/* group_rate.c: see group_rate.h. */
#include "raftlog/machine/lease/group_rate.h"

#include "proto/bytes.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/frozen/owner.h"

#include <stdio.h>

enum kind { KIND_BUCKET, KIND_TIMER };

#define KEY_BYTES_MAX (GROUP_RATE_TIMER_BYTES + LIMIT_GROUP)
/* Full buckets are removed at whole seconds, so that one FIRE removes many. */
#define REMOVE_EVERY_MS 1000
#define BIT_WAITS       1u
#define BIT_CHARGED     2u

struct record {
    struct bucket bucket;
    uint32_t generation;
    int64_t due_ms; /* 0 = there is no record */
    int64_t
        paused_until_ms; /* 0 = not paused. A FIRE ends the pause, as it does any wait. */
    bool waits;
    bool is_charged;
};

static struct bucket_rule rule_of(const struct queue_config *config)
{
    return bucket_rule(config->value[QUEUE_group_rate],
                       config->value[QUEUE_rate_period],
                       config->value[QUEUE_rate_burst]);
}

/* ---- records ---- */

static struct slice bucket_key(uint8_t key[KEY_BYTES_MAX], uint32_t queue,
                               struct slice name)
{
    bytes_put_u32(key, queue);
    key[4] = KIND_BUCKET;
    memcpy(key + 5, name.data, name.len);
    return slice_of(key, 5 + name.len);
}

static struct slice timer_key(uint8_t key[KEY_BYTES_MAX], uint32_t queue,
                              const struct record *r, struct slice name)
{
    bytes_put_u32(key, queue);
    key[4] = KIND_TIMER;
    bytes_put_u32(key + 5, r->generation);
    bytes_put_i64(key + 9, r->due_ms);
    memcpy(key + GROUP_RATE_TIMER_BYTES, name.data, name.len);
    return slice_of(key, GROUP_RATE_TIMER_BYTES + name.len);
}

static struct slice timer_name(struct slice key)
{
    return slice_of(key.data + GROUP_RATE_TIMER_BYTES,
                    key.len - GROUP_RATE_TIMER_BYTES);
}

static bool has_length_of_bucket(struct slice value)
{
    return value.len == GROUP_RATE_RECORD_BYTES ||
           value.len == GROUP_RATE_RECORD_BYTES_MAX;
}

bool group_rate_is_sound(struct slice key, struct slice value)
{
    if (key.data[4] == KIND_TIMER) {
        return key.len > GROUP_RATE_TIMER_BYTES && key.len <= KEY_BYTES_MAX &&
               bytes_get_i64(key.data + 9) > 0 && value.len == 1;
    }
    return key.data[4] == KIND_BUCKET && key.len <= 5 + LIMIT_GROUP &&
           has_length_of_bucket(value) &&
           bytes_get_i64(value.data) >=
               (value.len == GROUP_RATE_RECORD_BYTES ? 1 : 0) &&
           bytes_get_i64(value.data) < INT64_MAX / 2 &&
           bytes_get_i64(value.data + 20) > 0;
}

static struct record decode(struct slice value)
{
    const uint8_t *at = value.data;

    return (struct record){.bucket = {bytes_get_i64(at), bytes_get_i64(at + 8)},
                           .generation = bytes_get_u32(at + 16),
                           .due_ms = bytes_get_i64(at + 20),
                           .paused_until_ms = value.len == GROUP_RATE_RECORD_BYTES_MAX
                                                  ? bytes_get_i64(at + 29)
                                                  : 0,
                           .waits = (at[28] & BIT_WAITS) != 0,
                           .is_charged = (at[28] & BIT_CHARGED) != 0};
}

/* The group's name is in the bucket and in its timer. */
static uint32_t charge_of_bucket(const struct record *r, uint32_t name_len)
{
    return r->due_ms != 0 && r->is_charged ? CHARGE_RECORD_BYTES + 2 * name_len : 0;
}

uint32_t group_rate_charge_of_record(struct slice key, struct slice value)
{
    struct record r = {.due_ms = 0};

    if (key.data[4] == KIND_BUCKET && has_length_of_bucket(value)) {
        r = decode(value);
    }
    return charge_of_bucket(&r, key.len - 5);
}

static struct record load(struct machine *m, const struct queue *q, struct slice name)
{
    uint8_t key[KEY_BYTES_MAX];
    struct slice value;

    if (q->rate.group_due_ms != 0 &&
        store_get(m->store, TREE_GROUP_RATE, bucket_key(key, q->number, name),
                  &value)) {
        if (has_length_of_bucket(value)) {
            return decode(value);
        }
        store_fail(m->store, HF_E_CORRUPT);
    }
    return (struct record){.due_ms = 0};
}

/* Find the queue's first timer of this generation or a higher one. */
static bool seek_timer(struct machine *m, const struct queue *q, uint32_t generation,
                       struct slice *key, struct slice *value)
{
    uint8_t from[9] = {[4] = KIND_TIMER};

    bytes_put_u32(from, q->number);
    bytes_put_u32(from + 5, generation);
    return store_seek(m->store, TREE_GROUP_RATE, slice_of(from, sizeof from), key,
                      value) &&
           memcmp(key->data, from, 5) == 0;
}

/* Once the counter has passed its end, the timers of old generations can sort last. */
static bool may_have_wrapped(const struct queue *q)
{
    return q->rate.group_generation >= COUNTER_UPPER_HALF;
}

/* When the queue's first timer is due, with its key; 0: there is none. */
static int64_t first_timer(struct machine *m, const struct queue *q, struct slice *key)
{
    struct slice value;

    if (!(may_have_wrapped(q) &&
          seek_timer(m, q, q->rate.group_generation + 1, key, &value)) &&
        !seek_timer(m, q, 0, key, &value)) {
        return 0;
    }
    if (!group_rate_is_sound(*key, value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return 0;
    }
    return bytes_get_u32(key->data + 5) == q->rate.group_generation
               ? bytes_get_i64(key->data + 9)
               : m->now_ms;
}

/* The time is exact: a FIRE that came too early would be a log entry for nothing. */
static void expect_first_timer(struct machine *m, struct queue *q)
{
    struct slice key;

    q->rate.group_due_ms = first_timer(m, q, &key);
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

/* The record that a bucket needs now; none if it is full and its group is not paused. */
static struct record record_for(const struct machine *m, const struct queue *q,
                                struct bucket bucket, int64_t paused_until_ms)
{
    struct bucket_rule rule = rule_of(&q->config);
    struct record r = {.bucket = bucket,
                       .generation = q->rate.group_generation,
                       .is_charged = m->level >= 7};
    int64_t full_ms = bucket_full_ms(bucket, rule);

    if (rule.step_ns != 0 && full_ms > m->now_ms && (q->flags & QUEUE_DELETED) == 0) {
        r.waits = bucket_room(bucket, rule, m->now_ms) == 0;
        r.due_ms = r.waits ? bucket_allows_ms(bucket, rule, 1)
                           : (full_ms / REMOVE_EVERY_MS + 1) * REMOVE_EVERY_MS;
    } else {
        r.bucket = (struct bucket){0};
    }
    if (paused_until_ms > m->now_ms && (q->flags & QUEUE_DELETED) == 0) {
        r.waits = true;
        r.due_ms = r.paused_until_ms = paused_until_ms;
    }
    return r;
}

static void replace(struct machine *m, struct queue *q, struct slice name,
                    const struct record *was, const struct record *r)
{
    static const uint8_t nothing[1];
    uint8_t at[GROUP_RATE_RECORD_BYTES_MAX] = {
        [28] = (r->waits ? BIT_WAITS : 0) | (r->is_charged ? BIT_CHARGED : 0)};
    uint8_t key[KEY_BYTES_MAX];

    if (r->due_ms == 0) {
        (void)store_delete(m->store, TREE_GROUP_RATE, bucket_key(key, q->number, name));
    } else {
        bytes_put_i64(at, r->bucket.at_ms);
        bytes_put_i64(at + 8, r->bucket.credit_ns);
        bytes_put_u32(at + 16, r->generation);
        bytes_put_i64(at + 20, r->due_ms);
        bytes_put_i64(at + 29, r->paused_until_ms);
        store_put(m->store, TREE_GROUP_RATE, bucket_key(key, q->number, name),
                  slice_of(at, r->paused_until_ms != 0 ? sizeof at
                                                       : GROUP_RATE_RECORD_BYTES));
    }
    q->rate.groups_waiting = q->rate.groups_waiting - was->waits + r->waits;
    q->record_bytes += charge_of_bucket(r, name.len);
    q->record_bytes -= charge_of_bucket(was, name.len);
    queue_changed(&m->queues, q);
    if (was->due_ms == r->due_ms && was->generation == r->generation) {
        return;
    }
    if (was->due_ms != 0) {
        (void)store_delete(m->store, TREE_GROUP_RATE,
                           timer_key(key, q->number, was, name));
    }
    if (r->due_ms != 0) {
        store_put(m->store, TREE_GROUP_RATE, timer_key(key, q->number, r, name),
                  slice_of(nothing, 1));
    }
    expect_first_timer(m, q);
}

/* The same, and open or close the group if its wait ends or begins. */
static void renew(struct machine *m, struct queue *q, struct slice name,
                  const struct record *was, const struct record *r)
{
    replace(m, q, name, was, r);
    if (was->waits != r->waits) {
        group_review(m, q, name);
    }
}

/* ---- deliveries and time ---- */

uint64_t group_rate_room(struct machine *m, const struct queue *q, struct slice name)
{
    const struct record r = load(m, q, name);

    return r.paused_until_ms != 0
               ? 0
               : bucket_room(r.bucket, rule_of(&q->config), m->now_ms);
}

int64_t group_rate_waits_until(struct machine *m, const struct queue *q,
                               struct slice name)
{
    struct record r = {.waits = false};

    if (q->rate.groups_waiting > 0) {
        r = load(m, q, name);
    }
    return r.waits ? r.due_ms : 0;
}

void group_rate_charge(struct machine *m, struct queue *q, struct slice name)
{
    struct record was = load(m, q, name);
    struct record r =
        record_for(m, q, bucket_take(was.bucket, rule_of(&q->config), m->now_ms),
                   was.paused_until_ms);

    replace(m, q, name, &was, &r);
}

void group_rate_refund(struct machine *m, struct queue *q, struct slice name,
                       int64_t taken_ms)
{
    struct record was = load(m, q, name);
    struct record r =
        record_for(m, q, bucket_refund(was.bucket, rule_of(&q->config), taken_ms),
                   was.paused_until_ms);

    if (was.due_ms != 0) {
        renew(m, q, name, &was, &r);
    }
}

void group_rate_configure(struct machine *m, struct queue *q,
                          const struct queue_config *config)
{
    struct bucket_rule was = rule_of(&q->config);
    struct bucket_rule rule = rule_of(config);

    if (q->rate.group_due_ms != 0 &&
        (was.step_ns != rule.step_ns || was.depth_ns != rule.depth_ns)) {
        counter_renew(m, &q->rate.group_generation);
        expect_first_timer(m, q);
    }
}

void group_rate_review(struct machine *m, struct queue *q, struct slice name)
{
    const struct record was = load(m, q, name);
    const struct record r = record_for(m, q, was.bucket, was.paused_until_ms);

    renew(m, q, name, &was, &r);
}

bool group_rate_fire(struct machine *m, struct queue *q, uint32_t *budget)
{
    if ((q->flags & QUEUE_DELETED) != 0 && q->rate.group_due_ms != 0) {
        counter_renew(m, &q->rate.group_generation);
        expect_first_timer(m, q);
    }
    while (q->rate.group_due_ms != 0 && q->rate.group_due_ms <= m->now_ms) {
        uint8_t copy[LIMIT_GROUP];
        struct record was = {.due_ms = 0};
        struct record r;
        struct slice name;

        if (*budget == 0) {
            return false;
        }
        --*budget;
        if (first_timer(m, q, &name) != 0) {
            name = timer_name(name);
            name = slice_of(memcpy(copy, name.data, name.len), name.len);
            was = load(m, q, name);
        }
        if (was.due_ms == 0) {
            store_fail(m->store, HF_E_CORRUPT); /* I24 */
            return false;
        }
        r = record_for(m, q, was.bucket, was.paused_until_ms);
        renew(m, q, name, &was, &r);
    }
    return true;
}

/* ---- pauses ---- */

int64_t group_rate_paused_until(struct machine *m, const struct queue *q,
                                struct slice name)
{
    return q->rate.groups_waiting > 0 ? load(m, q, name).paused_until_ms : 0;
}

int64_t group_rate_pause(struct machine *m, struct queue *q, struct slice name,
                         int64_t until_ms)
{
    const struct record was = load(m, q, name);
    const struct record r =
        record_for(m, q, was.bucket,
                   until_ms > was.paused_until_ms ? until_ms : was.paused_until_ms);

    renew(m, q, name, &was, &r);
    return r.paused_until_ms;
}

void apply_queue_resume_group(struct machine *m, const struct apply *a)
{
    const struct op_queue_resume_group *op = &a->request->queue_resume_group;
    struct queue *q = queue_find(&m->queues, op->queue);

    if (check_queue_resume_group(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    const struct record was = load(m, q, op->group);
    const struct record r = record_for(m, q, was.bucket, 0);

    if (was.paused_until_ms != 0) {
        renew(m, q, op->group, &was, &r);
    }
    m->chain = machine_mix(m->chain, (uint64_t)was.paused_until_ms);
}

/* ---- I24 ---- */

struct check {
    struct machine *m;
    uint64_t buckets, timers, waiting;
    uint32_t queue; /* of the last record */
};

static int check_record(void *ctx, struct slice key, struct slice value)
{
    struct check *c = ctx;
    const struct queue *q = queue_find_number(&c->m->queues, bytes_get_u32(key.data));
    uint8_t at[KEY_BYTES_MAX];
    struct slice timer;
    struct record r;

    c->queue = bytes_get_u32(key.data);
    if (key.data[4] == KIND_TIMER) {
        c->timers++;
        return HF_OK;
    }
    r = decode(value);
    c->buckets++;
    c->waiting +=
        r.waits ? machine_mix(1, c->queue) : 0; /* one sum checks every queue */
    return q != NULL &&
                   (r.generation <= q->rate.group_generation || may_have_wrapped(q)) &&
                   (r.paused_until_ms == 0 ||
                    (r.waits && r.due_ms == r.paused_until_ms)) &&
                   (r.waits || r.generation != q->rate.group_generation ||
                    bucket_room(r.bucket, rule_of(&q->config), c->m->now_ms) > 0) &&
                   store_get(c->m->store, TREE_GROUP_RATE,
                             timer_key(at, q->number, &r,
                                       slice_of(key.data + 5, key.len - 5)),
                             &timer)
               ? HF_OK
               : HF_E_CORRUPT;
}

int group_rate_verify(struct machine *m, struct store_view *view, char *why,
                      size_t size)
{
    struct check c = {.m = m};
    int rc = owner_each_unfrozen(m, view, TREE_GROUP_RATE, check_record, &c);

    for (uint32_t i = 0; i < m->queues.count && rc == HF_OK; i++) {
        const struct queue *q = m->queues.all[i];
        struct slice key;
        int64_t due_ms;

        if (queue_is_frozen(q)) {
            continue;
        }
        due_ms = first_timer(m, q, &key);
        c.queue = q->number;
        c.waiting -= q->rate.groups_waiting * machine_mix(1, q->number);
        if (due_ms != q->rate.group_due_ms &&
            (due_ms != m->now_ms || q->rate.group_due_ms == 0 ||
             q->rate.group_due_ms > m->now_ms)) {
            rc = HF_E_CORRUPT;
        }
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size,
                       "the group rates of queue %u and their timers disagree",
                       c.queue);
    } else if (c.buckets != c.timers || c.waiting != 0) {
        (void)snprintf(why, size,
                       "the timers or waits of group rates are not as counted");
        rc = HF_E_CORRUPT;
    }
    return rc;
}
