/* model_recur.c: recurring messages: rules by an interval, and by calendars so plain
 * that their next time is found by trying one second after the other. */
#include "tests/machine/model_inside.h"

#include <stdio.h>
#include <stdlib.h>

#define ON_TIME_MS 60000
#define MAKE_UP    1000u
#define COUNTED    1000u

/* "*" or "*" "/n", as the calendars of the test are. */
static int step_of(struct slice cron, int field)
{
    const char *at = (const char *)cron.data;
    int n;

    while (field-- > 0) {
        at = memchr(at, ' ', cron.len - (size_t)(at - (const char *)cron.data));
        at++;
    }
    return sscanf(at, "*/%d", &n) == 1 ? n : 1;
}

/* The first time after this one; 0: none within `until`. */
static int64_t next_of(const struct model *m, const struct model_recur *r, int64_t after_ms)
{
    int64_t next = r->due_ms;

    if (r->every_ms != 0) {
        next = after_ms + r->every_ms;
    } else {
        const int64_t date_ms = after_ms - m->date_offset_ms;

        for (next = date_ms - date_ms % 1000 + 1000;
             next / 1000 % 60 % r->second_step != 0 ||
             (next + r->zone_ms) / 60000 % 60 % r->minute_step != 0;
             next += 1000) {
        }
        next += m->date_offset_ms;
    }
    return next > r->until_ms ? 0 : next;
}

/* The first one at all: with a time for it, one that is some intervals before or behind. */
static int64_t first_of(const struct model *m, const struct model_recur *r, int64_t now_ms)
{
    int64_t at = r->first.value;

    if (!r->first.set) {
        return next_of(m, r, now_ms);
    }
    if (r->every_ms == 0) {
        return next_of(m, r, at > now_ms ? at - 1 : now_ms);
    }
    at += at > now_ms ? 0 : ((now_ms - at) / r->every_ms + 1) * r->every_ms;
    return at > r->until_ms ? 0 : at;
}

static struct model_recur *find_rule(struct model *m, int queue, uint8_t key)
{
    for (uint32_t i = 0; i < m->recur_count; i++) {
        if (m->recurs[i].queue == queue && m->recurs[i].key == key) {
            return &m->recurs[i];
        }
    }
    return NULL;
}

/* The template, and the whole request in the words of the wire. */
static void note_template(struct model *m, struct model_recur *r, const struct op_recur_set *op)
{
    struct op_send_entry *e = model_keep_entry(m, op->template);
    struct op_request request = {.op = OP_RECUR_SET};
    struct op_buffer bytes = {0};

    e->keys = model_keys_with(m, e->keys, op->key);
    r->template = e;
    request.recur_set = *op;
    request.recur_set.catch_up = r->catch_up;
    request.recur_set.queue = slice_text("q"); /* it may move to another one */
    (void)op_encode_fields(&request, &bytes);
    r->request_len = bytes.len < sizeof r->request ? bytes.len : sizeof r->request;
    memcpy(r->request, bytes.data, r->request_len);
    op_buffer_done(&bytes);
}

static bool same_rule(const struct model_recur *a, const struct model_recur *b)
{
    return a->request_len == b->request_len &&
           memcmp(a->request, b->request, a->request_len) == 0;
}

/* The rule's own key is one of at most LIMIT_KEYS. */
static bool has_room_for_key(const struct op_recur_set *op)
{
    struct slice keys = op->template->keys;

    return keys.data == NULL || (keys.data[0] & 0xfu) < LIMIT_KEYS ||
           (model_keys(keys) & 1u << (op->key.data[1] - '0')) != 0;
}

static int template_verdict(const struct model *m, int queue,
                            const struct op_recur_set *op)
{
    const struct op_send_entry *e = op->template;
    const struct model_config *c = &m->queues[queue].config;

    if (!has_room_for_key(op) || !model_retry_fits(c, model_retry_of(e->retry))) {
        return HF_E_INVALID_ARGUMENT;
    }
    return model_is_too_large(m, queue, (uint64_t)e->body.len + e->attributes.len)
               ? HF_E_TOO_LARGE
               : HF_OK;
}

/* Another rule at the same times keeps them. */
static void take_over(const struct model_recur *old, struct model_recur *r)
{
    r->last_ms = old->last_ms;
    r->last_id = old->last_id;
    if (old->due_ms != 0 && old->every_ms == r->every_ms &&
        old->second_step == r->second_step && old->minute_step == r->minute_step &&
        old->zone_ms == r->zone_ms && old->zoned == r->zoned &&
        old->first.set == r->first.set && (!r->first.set || old->first.value == r->first.value)) {
        r->due_ms = old->due_ms > r->until_ms ? 0 : old->due_ms;
    }
}

/* From level 11 on, a calendar without a zone keeps that of the rule which it replaces. */
static struct op_recur_set with_old_zone(struct model *m, struct op_recur_set op)
{
    const struct model_recur *old =
        find_rule(m, model_queue_of(m, op.queue), (uint8_t)(op.key.data[1] - '0'));

    if (m->level >= 11 && old != NULL && op.cron.data != NULL && op.zone.data == NULL) {
        op.zone = old->zone;
        op.zone_data = old->zone_data;
    }
    return op;
}

bool model_recur_set(struct model *m, const struct op_recur_set *given,
                     const struct op_reply *reply)
{
    const struct op_recur_set whole = with_old_zone(m, *given);
    const struct op_recur_set *op = &whole;
    int queue = model_queue_of(m, op->queue);
    struct model_recur wanted = {
        .queue = queue,
        .key = (uint8_t)(op->key.data[1] - '0'),
        .every_ms = op->every_ms,
        .second_step = op->cron.data != NULL ? step_of(op->cron, 0) : 1,
        .minute_step = op->cron.data != NULL ? step_of(op->cron, 1) : 1,
        .zoned = op->zone_data.data != NULL,
        .zone = op->zone,
        .zone_data = op->zone_data,
        .first = op->template->deliver_at,
        .catch_up = op->catch_up != 0 ? op->catch_up
                    : m->level >= 11  ? CATCH_UP_ONE
                                      : CATCH_UP_SKIP,
        .overlap = op->overlap,
        .until_ms = op->until.set ? op->until.value : INT64_MAX,
        .count = op->count,
    };
    struct model_recur *r;
    bool existed;
    int rc;

    if (op->template->delay.set || op->template->dedup_id.data != NULL) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    rc = template_verdict(m, queue, op);
    if (rc == HF_OK && wanted.first.set && m->level < 2) {
        rc = HF_E_INVALID_ARGUMENT;
    }
    if (rc != HF_OK) {
        return model_same_status(m, reply->error.status, rc);
    }
    for (uint32_t i = 4; op->zone_data.data != NULL && i < 8; i++) {
        wanted.zone_ms = wanted.zone_ms << 8 | op->zone_data.data[i];
    }
    wanted.zone_ms *= 1000;
    note_template(m, &wanted, op);
    r = find_rule(m, queue, wanted.key);
    existed = r != NULL;
    if (existed && same_rule(r, &wanted)) {
        wanted = *r;
    } else {
        wanted.due_ms = first_of(m, &wanted, m->now_ms);
        wanted.number = m->next_recur++;
        if (existed && m->level >= 2) {
            take_over(r, &wanted);
        }
    }
    if (!existed) {
        m->recurs = realloc(m->recurs, (m->recur_count + 1) * sizeof *m->recurs);
        r = &m->recurs[m->recur_count++];
    }
    *r = wanted;
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->recur_set.existed == existed &&
             reply->recur_set.due_ms == r->due_ms) ||
            model_differ(m, "rule k%d is due %lld, should be %lld, existed %d",
                         wanted.key, (long long)reply->recur_set.due_ms,
                         (long long)r->due_ms, existed));
}

bool model_recur_remove(struct model *m, const struct op_recur_remove *op,
                        const struct op_reply *reply)
{
    int queue = model_queue_of(m, op->queue);
    struct model_recur *r;

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    r = find_rule(m, queue, (uint8_t)(op->key.data[1] - '0'));
    if (r == NULL) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    *r = m->recurs[--m->recur_count];
    return model_same_status(m, reply->error.status, HF_OK);
}

void model_recur_drop(struct model *m, int queue)
{
    for (uint32_t i = m->recur_count; i > 0; i--) {
        if (m->recurs[i - 1].queue == queue) {
            m->recurs[i - 1] = m->recurs[--m->recur_count];
        }
    }
}

/* ---- moving ---- */

bool model_recur_next(struct model *m, int queue, int *key)
{
    while (*key < MODEL_KEYS && find_rule(m, queue, (uint8_t)*key) == NULL) {
        ++*key;
    }
    return *key < MODEL_KEYS;
}

bool model_recur_bring(struct model *m, int queue, int to, int key, bool dry_run)
{
    struct model_recur *r = find_rule(m, queue, (uint8_t)key);

    if (find_rule(m, to, (uint8_t)key) != NULL ||
        !model_retry_fits(&m->queues[to].config, model_retry_of(r->template->retry)) ||
        model_is_too_large(m, to, (uint64_t)r->template->body.len + r->template->attributes.len)) {
        return false;
    }
    r->queue = dry_run ? queue : to;
    return true;
}

/* ---- firing ---- */

static bool is_there(struct model *m, const struct model_recur *r)
{
    const struct model_message *msg = model_find(m, r->last_id);

    return r->last_id != 0 && msg != NULL && msg->queue == r->queue &&
           (msg->state != MESSAGE_PARKED || m->level < 5);
}

/* Returns the status of the send. */
static int send_one(struct model *m, struct model_recur *r)
{
    struct op_send_entry e = *r->template;
    struct model_message *msg;
    int64_t due_ms = 0;
    int rc;

    /* The time is that of the first firing, and a rule ignores the other two. */
    e.deliver_at.set = false;
    e.counted_bytes = e.partition = 0;
    rc = r->overlap == OVERLAP_SKIP && is_there(m, r)
             ? HF_E_IN_USE
             : model_send_verdict(m, r->queue, &e, &due_ms);
    if (rc != HF_OK) {
        return rc;
    }
    msg = model_add_message(m, r->queue, &e, due_ms);
    model_reach(m, m->command == OP_RECUR_RUN ? ACT_STORE : ACT_RECUR, msg->state, r->template);
    r->last_ms = m->now_ms;
    r->last_id = msg->id;
    return HF_OK;
}

/* Fire for the rule's due time. False: the firing stays due, and nothing is counted. */
static bool fire_one(struct model *m, struct model_recur *r)
{
    const bool may_wait = m->level >= 11;
    const int rc =
        may_wait && model_paused(m, r->queue, PAUSE_SEND) ? HF_E_PAUSED : send_one(m, r);
    const int64_t late_ms = m->now_ms - r->due_ms;

    if (may_wait && (rc == HF_E_PAUSED || rc == HF_E_QUEUE_FULL)) {
        r->postponed_ms = m->now_ms + (late_ms < 1000 ? 1000 : late_ms > 30000 ? 30000 : late_ms);
        return false;
    }
    if (rc == HF_OK && m->level >= 11) {
        model_find(m, r->last_id)->sent_ms = r->due_ms;
    }
    r->fired += rc == HF_OK;
    r->skipped += rc != HF_OK;
    return true;
}

bool model_recur_run(struct model *m, const struct op_recur_run *op,
                     const struct op_reply *reply)
{
    const int queue = model_queue_of(m, op->queue);
    struct model_recur *r =
        queue >= 0 ? find_rule(m, queue, (uint8_t)(op->key.data[1] - '0')) : NULL;
    int rc;

    if (r == NULL) {
        return model_same_status(m, reply->error.status,
                                 queue < 0 ? HF_E_QUEUE_NOT_FOUND : HF_E_NOT_FOUND);
    }
    rc = send_one(m, r);
    return model_same_status(m, reply->error.status, rc) &&
           (rc != HF_OK || reply->recur_run.id.low == r->last_id ||
            model_differ(m, "the rule's message has another id"));
}

static void pass_missed(const struct model *m, struct model_recur *r)
{
    int64_t to_ms = m->now_ms - ON_TIME_MS;
    uint64_t count = 0;

    while (r->due_ms != 0 && r->due_ms < to_ms) {
        count++;
        r->due_ms =
            next_of(m, r, r->every_ms != 0 || count < COUNTED ? r->due_ms : to_ms - 1);
    }
    r->skipped += count;
}

static void step(struct model *m, struct model_recur *r)
{
    bool missed = r->due_ms < m->now_ms - ON_TIME_MS;

    if (missed && (r->catch_up != CATCH_UP_ALL || r->made_up >= MAKE_UP)) {
        if (r->catch_up == CATCH_UP_ONE && !fire_one(m, r)) {
            return;
        }
        pass_missed(m, r);
        r->skipped -= r->catch_up == CATCH_UP_ONE;
    } else {
        if (!fire_one(m, r)) {
            return;
        }
        r->made_up = missed ? r->made_up + 1 : 0;
        r->due_ms = next_of(m, r, r->due_ms);
    }
    if (r->count != 0 && r->fired >= r->count) {
        r->due_ms = 0;
    }
}

static int64_t look_ms(const struct model_recur *r)
{
    return r->postponed_ms != 0 ? r->postponed_ms : r->due_ms;
}

void model_recur_fire(struct model *m)
{
    while (!model_timer_is_frozen(m, "recurring")) {
        struct model_recur *first = NULL;

        for (uint32_t i = 0; i < m->recur_count; i++) {
            struct model_recur *r = &m->recurs[i];

            if (r->due_ms != 0 && look_ms(r) <= m->now_ms &&
                (first == NULL || look_ms(r) < look_ms(first) ||
                 (look_ms(r) == look_ms(first) && r->number < first->number))) {
                first = r;
            }
        }
        if (first == NULL) {
            return;
        }
        first->postponed_ms = m->queues[first->queue].frozen ? m->now_ms + 30000 : 0;
        if (first->postponed_ms == 0) {
            step(m, first);
        }
    }
}

bool model_check_recurs(struct model *m, int queue,
                        const struct op_recur_list_reply *page)
{
    uint32_t n = 0;

    for (uint8_t key = 0; key < MODEL_KEYS; key++) {
        const struct model_recur *r = find_rule(m, queue, key);
        const struct op_recur_info *got = &page->recurs[n];

        if (r == NULL) {
            continue;
        }
        if (n++ == page->count) {
            return model_differ(m, "rule k%d is not listed", key);
        }
        if (got->key.data[1] - '0' != key || got->fired != r->fired ||
            got->skipped != r->skipped || got->due_ms != r->due_ms ||
            got->last_fired_at != r->last_ms || got->every_ms != r->every_ms) {
            return model_differ(
                m,
                "rule k%d fired %llu skipped %llu due %lld, should be %llu %llu %lld",
                key, (unsigned long long)got->fired, (unsigned long long)got->skipped,
                (long long)got->due_ms, (unsigned long long)r->fired,
                (unsigned long long)r->skipped, (long long)r->due_ms);
        }
    }
    return n == page->count ||
           model_differ(m, "%u rules, should be %u", page->count, n);
}
