/* recur.c: recurring messages: setting rules, firing them, looking at them. */
#include "raftlog/machine/schedule/recur.h"

#include "raftlog/machine/keys.h"
#include "proto/pack.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/admission/charge.h"
#include "proto/bytes.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/calendar.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/place.h"
#include "raftlog/rules/refuse.h"

#include <stdio.h>
#include <sys/param.h>

#define RECUR_BYTES     64u
#define YEAR_MS         (365 * 86400000ll)
#define RECUR_KEY_BYTES (4u + LIMIT_KEY)

struct recur {
    uint32_t queue;
    uint8_t key_len;
    uint8_t key[LIMIT_KEY];
    uint32_t made_up;
    uint64_t number;
    int64_t due_ms;
    uint64_t fired;
    uint64_t skipped;
    int64_t last_ms;
    uint64_t last_id;
    int64_t postponed_ms;
};

/* ---- records ---- */

static struct slice recur_key(uint8_t at[RECUR_KEY_BYTES], uint32_t queue,
                              struct slice key)
{
    bytes_put_u32(at, queue);
    memcpy(at + 4, key.data, key.len);
    return slice_of(at, 4 + key.len);
}

static struct slice rule_key(uint8_t at[8], uint64_t number)
{
    bytes_put_u64(at, number);
    return slice_of(at, 8);
}

static bool recur_decode(struct slice key, struct slice value, struct recur *r)
{
    if (key.len <= 4 || key.len > RECUR_KEY_BYTES || value.len != RECUR_BYTES ||
        value.data[0] != 1) {
        return false;
    }
    r->queue = bytes_get_u32(key.data);
    r->key_len = (uint8_t)(key.len - 4);
    memcpy(r->key, key.data + 4, r->key_len);
    r->made_up = bytes_get_u32(value.data + 4);
    r->number = bytes_get_u64(value.data + 8);
    r->due_ms = bytes_get_i64(value.data + 16);
    r->fired = bytes_get_u64(value.data + 24);
    r->skipped = bytes_get_u64(value.data + 32);
    r->last_ms = bytes_get_i64(value.data + 40);
    r->last_id = bytes_get_u64(value.data + 48);
    r->postponed_ms = bytes_get_i64(value.data + 56);
    return true;
}

static bool recur_load(struct machine *m, uint32_t queue, struct slice key,
                       struct recur *r)
{
    uint8_t at[RECUR_KEY_BYTES];
    struct slice value;

    if (key.len == 0 || key.len > LIMIT_KEY ||
        !store_get(m->store, TREE_RECUR, recur_key(at, queue, key), &value)) {
        return false;
    }
    if (!recur_decode(slice_of(at, 4 + key.len), value, r)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static void recur_store(struct machine *m, const struct recur *r)
{
    uint8_t at[RECUR_KEY_BYTES];
    uint8_t value[RECUR_BYTES] = {1};

    bytes_put_u32(value + 4, r->made_up);
    bytes_put_u64(value + 8, r->number);
    bytes_put_i64(value + 16, r->due_ms);
    bytes_put_u64(value + 24, r->fired);
    bytes_put_u64(value + 32, r->skipped);
    bytes_put_i64(value + 40, r->last_ms);
    bytes_put_u64(value + 48, r->last_id);
    bytes_put_i64(value + 56, r->postponed_ms);
    store_put(m->store, TREE_RECUR,
              recur_key(at, r->queue, slice_of(r->key, r->key_len)),
              slice_of(value, sizeof value));
}

/* The time of its record in `due`. */
static int64_t filed_ms(const struct recur *r)
{
    return r->postponed_ms != 0 ? r->postponed_ms : r->due_ms;
}

static void file_due(struct machine *m, const struct recur *r)
{
    uint8_t at[DUE_KEY_BYTES];
    uint8_t value[RECUR_KEY_BYTES];

    if (r->due_ms == 0) {
        return;
    }
    store_put(m->store, TREE_DUE, due_key(at, 0, LANE_SCHEDULED, filed_ms(r), r->number),
              recur_key(value, r->queue, slice_of(r->key, r->key_len)));
    machine_expect_chore(m, &m->recur_due_ms, filed_ms(r));
}

static void unfile_due(struct machine *m, const struct recur *r)
{
    struct slice value;

    if (r->due_ms != 0 &&
        due_find(m, 0, LANE_SCHEDULED, filed_ms(r), r->number, &value)) {
        store_drop(m->store, TREE_DUE);
    }
}

static uint64_t charge_of_rule(struct machine *m, uint64_t number)
{
    struct slice fields = {0};
    uint8_t at[8];

    return CHARGE_RULE_BYTES +
           (store_get(m->store, TREE_RULE, rule_key(at, number), &fields) ? fields.len : 0);
}

uint64_t recur_charge_of_record(struct machine *m, struct slice value)
{
    return value.len == RECUR_BYTES ? charge_of_rule(m, bytes_get_u64(value.data + 8)) : 0;
}

/* Count a rule in its queue after it is stored (1), or before it is removed (-1). */
static void count_in_queue(struct machine *m, const struct recur *r, int change)
{
    struct queue *q = queue_find_number(&m->queues, r->queue);

    if (q != NULL) {
        q->rules += (uint32_t)change;
        q->definition_bytes += (uint64_t)change * charge_of_rule(m, r->number);
        queue_charge_changed(&m->queues, q);
    }
}

static void recur_remove(struct machine *m, const struct recur *r)
{
    uint8_t at[RECUR_KEY_BYTES];

    count_in_queue(m, r, -1);
    unfile_due(m, r);
    (void)store_delete(m->store, TREE_RULE, rule_key(at, r->number));
    (void)store_delete(m->store, TREE_RECUR,
                       recur_key(at, r->queue, slice_of(r->key, r->key_len)));
    store_expect(m->store, m->recurs > 0);
    m->recurs--;
}

/* The request that set the rule, as it was. HF_E_MEMORY_LOW: the arena is full; the
 * store has not failed for that. */
static int rule_load(struct machine *m, uint64_t number, struct arena *arena,
                     struct op_recur_set *op)
{
    struct op_request request;
    struct op_error error = {0};
    struct slice value;
    uint8_t at[8];
    const void *copy;
    int rc;

    memset(&request, 0, sizeof request);
    if (!store_get(m->store, TREE_RULE, rule_key(at, number), &value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return HF_E_CORRUPT;
    }
    copy = arena_copy(arena, value.data, value.len);
    if (copy == NULL) {
        return HF_E_MEMORY_LOW;
    }
    request.op = OP_RECUR_SET;
    rc = op_decode_fields(slice_of(copy, value.len), OP_RECUR_SET, arena, &request,
                          &error);
    if (rc != HF_OK && rc != HF_E_MEMORY_LOW) {
        store_fail(m->store, HF_E_CORRUPT);
    }
    *op = request.recur_set;
    op->catch_up = op->catch_up != 0 ? op->catch_up : CATCH_UP_SKIP;
    return rc;
}

/* Write a rule as it is stored. Every release reads an absent `catch_up` there as skip. */
static int rule_encode(const struct op_recur_set *op, struct op_buffer *fields)
{
    struct op_request request = {.op = OP_RECUR_SET, .recur_set = *op};

    if (op->catch_up == CATCH_UP_SKIP) {
        request.recur_set.catch_up = 0;
    }
    return op_encode_fields(&request, fields);
}

/* ---- when ---- */

/* An interval counts in cluster time, and a calendar in dates. Returns what must be added to the
 * times of this rule to get cluster time. */
static int64_t offset_of(const struct machine *m, const struct op_recur_set *op)
{
    return op->every_ms != 0 ? 0 : m->date_offset_ms;
}

/* The cluster time of the next firing, or 0. */
static int64_t next_firing_ms(const struct machine *m, const struct recur *r,
                              const struct op_recur_set *op)
{
    return r->due_ms != 0 ? r->due_ms + offset_of(m, op) : 0;
}

/* Store and file a rule whose next firing has just been computed. */
static void schedule(struct machine *m, struct recur *r, const struct op_recur_set *op)
{
    r->postponed_ms = offset_of(m, op) != 0 ? next_firing_ms(m, r, op) : 0;
    recur_store(m, r);
    file_due(m, r);
}

/* A rule in the form that calculations use. For a calendar, the times are dates. */
struct pace {
    int64_t now_ms;
    int64_t every_ms;
    int64_t until_ms; /* INT64_MAX = no end */
    struct optional_ms first;
    struct calendar calendar;
    struct zone zone;
};

/* is_new: it is being set. One that is there goes on, whatever would be refused today. */
static int pace_of(struct machine *m, const struct op_recur_set *op, bool is_new,
                   struct pace *p, struct op_error *error)
{
    unsigned reading =
        m->level < 2 ? 0 : CALENDAR_CRONTAB | (is_new ? CALENDAR_NEW : 0);
    char why[CALENDAR_WHY];

    p->every_ms = op->every_ms;
    p->now_ms = m->now_ms - offset_of(m, op);
    p->until_ms = op->until.set ? op->until.value - offset_of(m, op) : INT64_MAX;
    p->first = op->template->deliver_at;
    p->first.value -= offset_of(m, op);
    if (op->every_ms != 0) {
        return HF_OK;
    }
    if (!calendar_parse(op->cron, reading, &p->calendar, why)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cron", "%s", why);
    }
    if (!zone_decode(op->zone_data, &p->zone)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "zone",
                      "the time zone data is damaged, or from a later version");
    }
    return HF_OK;
}

/* The firing after `after_ms`, itself one (every) or any time (calendar); 0: none. */
static int64_t pace_next(const struct pace *p, int64_t after_ms)
{
    int64_t next = p->every_ms != 0 ? after_ms + p->every_ms
                                    : calendar_next(&p->calendar, &p->zone, after_ms);

    return next > p->until_ms ? 0 : next;
}

/* The first one of a rule that is set now. An interval is counted from the time that was given
 * for the first, also when that is past: set again and again, the rule keeps its beat. */
static int64_t pace_first(const struct pace *p)
{
    const int64_t now_ms = p->now_ms;
    int64_t after_ms = now_ms;

    if (p->first.set && p->first.value > now_ms) {
        after_ms = p->first.value - (p->every_ms != 0 ? p->every_ms : 1);
    } else if (p->first.set && p->every_ms != 0) {
        after_ms = now_ms - (now_ms - p->first.value) % p->every_ms;
    }
    return pace_next(p, after_ms);
}

/* Past the firings before `to_ms`, from *due_ms, which is one of them. Returns how
 * many; of a calendar's, those that are counted. */
static uint64_t pace_skip(const struct pace *p, int64_t to_ms, int64_t *due_ms)
{
    uint64_t count = 0;

    if (p->every_ms != 0) {
        int64_t last_ms = to_ms - 1 < p->until_ms ? to_ms - 1 : p->until_ms;

        count = (uint64_t)((last_ms - *due_ms) / p->every_ms) + 1;
        *due_ms += (int64_t)count * p->every_ms;
        *due_ms = *due_ms > p->until_ms ? 0 : *due_ms;
        return count;
    }
    while (*due_ms != 0 && *due_ms < to_ms) {
        count++;
        *due_ms = pace_next(p, STEP_REACHED(RECUR_COUNTED, count) ? to_ms - 1 : *due_ms);
    }
    return count;
}

/* ---- setting and removing ---- */

/* The message as it is sent, without the time of the first one. */
static struct op_send_entry message_of(const struct op_recur_set *op)
{
    struct op_send_entry message = *op->template;

    message.partition = 0;
    message.deliver_at.set = false;
    message.counted_bytes = 0;
    return message;
}

static int check_first(struct machine *m, struct optional_ms first, struct op_error *error)
{
    int64_t latest_ms = m->now_ms + LIMIT_DELAY_HARD_MS;

    if (first.set && m->level < 2) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "template.deliver_at",
                      "not every node supports a first time yet: leave it out, or "
                      "upgrade them");
    }
    return first.set && first.value > latest_ms
               ? refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT,
                               "template.deliver_at", 0, latest_ms - m->date_offset_ms)
               : HF_OK;
}

int check_recur_set(struct machine *m, const struct op_recur_set *op,
                    struct op_error *error)
{
    struct op_send_entry message;
    struct queue *q = queue_find(&m->queues, op->queue);
    struct pace pace;
    uint32_t keys;
    int rc;

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->template == NULL) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "template",
                      "a rule needs the message to send");
    }
    if ((uint64_t)op->template->body.len + op->template->attributes.len >
        LIMIT_TEMPLATE_BYTES) {
        return refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "template", 0,
                             LIMIT_TEMPLATE_BYTES);
    }
    if (!keys_include(op->template->keys, op->key, &keys) && keys >= LIMIT_KEYS) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "keys",
                      "the rule's key counts as one of the %u keys of its messages: "
                      "specify at most %u others",
                      LIMIT_KEYS, LIMIT_KEYS - 1);
    }
    message = message_of(op);
    rc = send_check(m, q, &message, error);
    if (rc == HF_OK) {
        rc = check_first(m, op->template->deliver_at, error);
    }
    if (rc == HF_OK) {
        rc = pace_of(m, op, true, &pace, error);
    }
    if (rc == HF_OK && op->every_ms == 0 &&
        calendar_next(&pace.calendar, &pace.zone, pace.now_ms) == 0) {
        rc = refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cron",
                    "there is no such day in the next nine years");
    }
    return rc;
}

/* The same rule is there already: nothing changes, not even its pace. */
static bool is_same(struct machine *m, const struct recur *r, struct slice fields)
{
    struct slice value;
    uint8_t at[8];

    return store_get(m->store, TREE_RULE, rule_key(at, r->number), &value) &&
           slice_equal(value, fields);
}

/* Does the rule that is there come at the same times? */
static bool has_same_times(struct machine *m, const struct recur *old,
                           const struct op_recur_set *op)
{
    struct op_recur_set before;
    int rc;

    arena_reset(&m->check_arena); /* rules are large, and this one is free meanwhile */
    rc = rule_load(m, old->number, &m->check_arena, &before);
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return false;
    }
    return before.every_ms == op->every_ms && slice_equal(before.cron, op->cron) &&
           slice_equal(before.zone_data, op->zone_data) &&
           before.template->deliver_at.set == op->template->deliver_at.set &&
           before.template->deliver_at.value == op->template->deliver_at.value;
}

/* From level 2 on another message at the same times keeps them: a rule that is set with
 * each deploy, and names the build, would never come if each setting began a new interval.
 * And the message of the last firing is still seen, for those that must not overlap. */
static void take_over(struct machine *m, const struct recur *old, struct recur *r,
                      const struct op_recur_set *op, const struct pace *pace)
{
    if (m->level < 2) {
        return;
    }
    r->last_ms = old->last_ms;
    r->last_id = old->last_id;
    /* Since the clocks were set back, the calendar may have an earlier date than the stored one. */
    if (offset_of(m, op) != 0 && old->due_ms > r->due_ms) {
        return;
    }
    if (old->due_ms != 0 && has_same_times(m, old, op)) {
        r->due_ms = old->due_ms > pace->until_ms ? 0 : old->due_ms;
    }
}

/* `fields` is the rule as it is to be stored. */
static void set_rule(struct machine *m, const struct apply *a, const struct op_recur_set *op,
                     struct slice fields)
{
    struct op_recur_set_reply *out = &a->reply->recur_set;
    struct op_error *error = &a->reply->error;
    struct recur old;
    struct recur r = {.key_len = (uint8_t)op->key.len};
    struct charge more;
    struct pace pace;
    uint8_t at[8];

    if (check_recur_set(m, op, error) != HF_OK ||
        pace_of(m, op, true, &pace, error) != HF_OK) {
        return;
    }
    if (fields.len > RECUR_RULE_BYTES) {
        (void)refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "template", 0,
                            RECUR_RULE_BYTES);
        return;
    }
    r.queue = queue_find(&m->queues, op->queue)->number;
    out->existed = recur_load(m, r.queue, op->key, &old);
    if (out->existed && is_same(m, &old, fields)) {
        out->due_ms = next_firing_ms(m, &old, op);
        return;
    }
    if (!out->existed && STEP_REACHED(MOST_RECURRING, m->recurs)) {
        (void)refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "key",
                     "the limit of %u rules is reached: remove some", STEP(MOST_RECURRING));
        return;
    }
    more = charge_of_growth(out->existed ? charge_of_rule(m, old.number) : 0,
                            CHARGE_RULE_BYTES + fields.len);
    more.rules = !out->existed;
    if (budget_check_definition(m, op->queue, more, error) != HF_OK) {
        return;
    }
    memcpy(r.key, op->key.data, op->key.len);
    r.number = m->next_recur++;
    r.due_ms = pace_first(&pace);
    if (out->existed) {
        take_over(m, &old, &r, op, &pace);
        recur_remove(m, &old);
    }
    m->recurs++;
    store_put(m->store, TREE_RULE, rule_key(at, r.number), fields);
    count_in_queue(m, &r, 1);
    schedule(m, &r, op);
    out->due_ms = next_firing_ms(m, &r, op);
    m->chain = machine_mix(m->chain, r.number ^ (uint64_t)r.due_ms);
}

/* A calendar without a zone keeps that of the rule which it replaces. */
static int keep_zone(struct machine *m, struct op_recur_set *op)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct op_recur_set stored;
    struct recur old;

    if (q == NULL || op->cron.data == NULL || op->zone.data != NULL ||
        !recur_load(m, q->number, op->key, &old)) {
        return HF_OK;
    }
    const int rc = rule_load(m, old.number, &m->arena, &stored);

    if (rc == HF_OK) {
        op->zone = stored.zone;
        op->zone_data = stored.zone_data;
    }
    return rc;
}

void apply_recur_set(struct machine *m, const struct apply *a)
{
    struct op_recur_set op = a->request->recur_set;
    struct op_buffer fields = {0};
    int rc;

    if (m->level < LEVEL_FIRINGS_KEPT) {
        set_rule(m, a, &op, a->command->body);
        return;
    }
    op.catch_up = op.catch_up != 0 ? op.catch_up : CATCH_UP_ONE;
    rc = keep_zone(m, &op);
    rc = rc == HF_OK ? rule_encode(&op, &fields) : rc;
    if (rc == HF_OK) {
        set_rule(m, a, &op, slice_of(fields.data, fields.len));
    } else if (rc == HF_E_MEMORY_LOW) {
        store_fail(m->store, rc);
    } else {
        (void)refuse(&m->arena, &a->reply->error, rc, "template", "the rule cannot be stored");
    }
    op_buffer_done(&fields);
}

int check_recur_remove(struct machine *m, const struct op_recur_remove *op,
                       struct op_error *error)
{
    return queue_find(&m->queues, op->queue) != NULL
               ? HF_OK
               : refuse_queue(&m->arena, error, op->queue);
}

static bool find_rule(struct machine *m, const struct queue *q, struct slice key,
                      struct recur *r, struct op_error *error)
{
    char shown[65];

    if (recur_load(m, q->number, key, r)) {
        return true;
    }
    refuse_printable(key, shown);
    (void)refuse(&m->arena, error, HF_E_NOT_FOUND, "key",
                 "this queue has no recurring message with the key %s", shown);
    return false;
}

void apply_recur_remove(struct machine *m, const struct apply *a)
{
    const struct op_recur_remove *op = &a->request->recur_remove;
    struct op_error *error = &a->reply->error;
    struct recur r;

    if (check_recur_remove(m, op, error) != HF_OK ||
        !find_rule(m, queue_find(&m->queues, op->queue), op->key, &r, error)) {
        return;
    }
    recur_remove(m, &r);
    m->chain = machine_mix(m->chain, r.number);
}

/* ---- firing ---- */

/* The keys of a message: those of the template, and that of its rule. */
static struct slice keys_with_rule(struct machine *m, struct slice keys, struct slice key)
{
    const struct slice merged = keys_with(keys, key, &m->arena);

    if (merged.data == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    return merged;
}

/* The message of the last firing is still in the queue. From level 5 on a parked one does not
 * count, just as one in the dead-letter queue does not. */
static bool is_there(struct machine *m, struct queue *q, const struct recur *r)
{
    struct slot slot;
    struct place place;

    return r->last_id != 0 &&
           (place_find(m, q, r->last_id, &slot, &place) || place.state == MESSAGE_LEASED) &&
           (place.state != MESSAGE_PARKED || m->level < 5);
}

/* Send the firing that was planned for this time of the rule. False: the queue is paused or full,
 * and the firing is to stay due. */
static bool fire_one(struct machine *m, struct queue *q, struct recur *r,
                     const struct op_recur_set *op, int64_t planned_ms)
{
    const bool keeps = m->level >= LEVEL_FIRINGS_KEPT;
    struct op_send_entry entry = message_of(op);
    struct op_send_result result;

    memset(&result, 0, sizeof result);
    if (pause_holds(m, q, PAUSE_SEND)) {
        r->skipped++;
        return !keeps;
    }
    if (op->overlap == OVERLAP_SKIP && is_there(m, q, r)) {
        r->skipped++;
        return true;
    }
    entry.keys = keys_with_rule(m, entry.keys, slice_of(r->key, r->key_len));
    send_message_as_of(m, q, &entry, keeps ? planned_ms + offset_of(m, op) : m->now_ms,
                       &result);
    if (result.error.status != HF_OK) {
        r->skipped++; /* the queue is full, or does not take it any more */
        return !keeps || result.error.status != HF_E_QUEUE_FULL;
    }
    r->fired++;
    r->last_ms = m->now_ms;
    r->last_id = result.id.low;
    return true;
}

/* The rule remembers the message, so that with `overlap` skip no firing runs beside it. */
void apply_recur_run(struct machine *m, const struct apply *a)
{
    const struct op_recur_run *op = &a->request->recur_run;
    struct queue *q = queue_find(&m->queues, op->queue);
    struct op_error *error = &a->reply->error;
    struct op_send_result result = {.duplicate = false};
    struct op_send_entry entry;
    struct op_recur_set rule;
    struct recur r;
    int rc;

    if (check_recur_run(m, op, error) != HF_OK || !find_rule(m, q, op->key, &r, error)) {
        return;
    }
    rc = rule_load(m, r.number, &m->arena, &rule);
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return;
    }
    if (rule.overlap == OVERLAP_SKIP && is_there(m, q, &r)) {
        (void)refuse(&m->arena, error, HF_E_IN_USE, "key",
                     "the rule has overlap skip, and its previous message is not done yet");
        return;
    }
    entry = message_of(&rule);
    entry.keys = keys_with_rule(m, entry.keys, op->key);
    send_entry(m, q, &entry, &result);
    *error = result.error;
    if (result.error.status == HF_OK) {
        r.last_ms = m->now_ms;
        r.last_id = result.id.low;
        recur_store(m, &r);
        a->reply->recur_run.id = result.id;
    }
}

/* What a firing costs beyond a small message: its bytes, and the search of a calendar whose next
 * time is far away. */
static uint32_t extra_cost(const struct machine *m, const struct recur *r,
                           const struct op_recur_set *op)
{
    const uint32_t bytes = op->template->body.len + op->template->attributes.len;
    const int64_t ahead_ms = next_firing_ms(m, r, op) - m->now_ms;
    const bool searched = op->every_ms == 0 && ahead_ms > 0;

    return bytes / STORE_PAGE + (searched ? (uint32_t)(ahead_ms / YEAR_MS) : 0);
}

/* Try the firing of an unfiled rule again after this time. */
static void postpone(struct machine *m, struct recur *r, int64_t wait_ms)
{
    r->postponed_ms = m->now_ms + wait_ms;
    recur_store(m, r);
    file_due(m, r);
}

/* Make one firing, or pass those that were missed, and file the rule again. Returns the cost. */
static uint32_t step(struct machine *m, struct queue *q, struct recur *r,
                     const struct op_recur_set *op, const struct pace *pace)
{
    int64_t on_time_ms = pace->now_ms - RECUR_ON_TIME_MS;
    bool missed = r->due_ms < on_time_ms;
    const struct recur before = *r;
    bool is_done = true;
    uint32_t cost = 1;

    if (r->due_ms > pace->now_ms) {
        /* The clocks were set back after it was filed. The calendar goes on from their date. */
        r->due_ms = pace_first(pace);
    } else if (missed && (op->catch_up == CATCH_UP_SKIP || op->catch_up == CATCH_UP_ONE ||
                          STEP_REACHED(RECUR_MAKE_UP_MAX, r->made_up))) {
        uint64_t passed = pace_skip(pace, on_time_ms, &r->due_ms);

        r->skipped += passed;
        cost += pace->every_ms != 0 ? 0 : (uint32_t)passed / 16;
        if (op->catch_up == CATCH_UP_ONE) {
            r->skipped--;
            is_done = fire_one(m, q, r, op, before.due_ms);
        }
    } else {
        r->made_up = missed ? r->made_up + 1 : 0;
        is_done = fire_one(m, q, r, op, r->due_ms);
        r->due_ms = pace_next(pace, r->due_ms);
    }
    cost += m->level >= 7 ? extra_cost(m, r, op) : 0;
    if (!is_done) {
        *r = before;
        postpone(m, r,
                 MIN(MAX(pace->now_ms - r->due_ms, RECUR_POSTPONED_MIN_MS), RECUR_POSTPONED_MS));
        return cost;
    }
    if (op->count != 0 && r->fired >= op->count) {
        r->due_ms = 0;
    }
    m->firings_skipped += r->skipped - before.skipped;
    schedule(m, r, op);
    return cost;
}

/* The rule that is due first; false: none is. The cursor is on its record. */
static bool first_due(struct machine *m, struct recur *r)
{
    uint64_t number;
    int64_t due_ms;
    struct slice value;
    uint8_t at[RECUR_KEY_BYTES];

    m->recur_due_ms = INT64_MAX;
    if (!due_first(m, 0, LANE_SCHEDULED, 0, 0, &due_ms, &number, &value)) {
        return false;
    }
    m->recur_due_ms = due_ms;
    if (due_ms > m->now_ms) {
        return false;
    }
    if (value.len <= 4 || value.len > sizeof at) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    memcpy(at, value.data, value.len);
    if (!recur_load(m, bytes_get_u32(at), slice_of(at + 4, value.len - 4), r) ||
        r->number != number || filed_ms(r) != due_ms) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static uint32_t fire_due(struct machine *m, uint32_t budget)
{
    uint32_t spent = 0;
    struct recur r;

    while (spent < budget && first_due(m, &r)) {
        BLAME(m, r.queue);
        struct queue *q = queue_find_number(&m->queues, r.queue);
        struct op_error ignored = {0};
        struct op_recur_set op;
        struct pace pace;
        int rc;

        if (q == NULL || (q->flags & QUEUE_DELETED) != 0) {
            recur_remove(m, &r);
            spent++;
            continue;
        }
        if (queue_is_frozen(q)) {
            /* The rule itself is not read, because it may be why its queue is frozen. */
            unfile_due(m, &r);
            postpone(m, &r, RECUR_POSTPONED_MS);
            spent++;
            continue;
        }
        rc = rule_load(m, r.number, &m->arena, &op);
        if (rc != HF_OK) {
            store_fail(m->store, rc);
            break;
        }
        if (pace_of(m, &op, false, &pace, &ignored) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT); /* it was sound when it was set */
            break;
        }
        unfile_due(m, &r);
        spent += step(m, q, &r, &op, &pace);
        m->chain = machine_mix(m->chain, r.number ^ (uint64_t)r.due_ms);
        arena_reset(&m->arena);
    }
    (void)first_due(m, &r); /* the bound */
    return spent;
}

/* Rules are large, and the command's own arena must stay as it is: another one is
 * emptied after each. */
uint32_t recur_fire(struct machine *m, uint32_t budget)
{
    struct arena applying = m->arena;
    uint32_t spent;

    if (m->recur_due_ms > m->now_ms || budget == 0) {
        return 0;
    }
    m->arena = m->check_arena;
    arena_reset(&m->arena);
    spent = fire_due(m, budget);
    m->check_arena = m->arena;
    m->arena = applying;
    return spent;
}

uint64_t machine_firings_skipped(const struct machine *m)
{
    return m->firings_skipped;
}

/* ---- moving ---- */

bool recur_after(struct machine *m, const struct queue *q, struct slice after,
                 uint8_t key[LIMIT_KEY], uint8_t *len)
{
    uint8_t from[RECUR_KEY_BYTES + 1] = {0};
    struct slice found;
    struct slice value;

    bytes_put_u32(from, q->number);
    if (after.len > 0) {
        memcpy(from + 4, after.data, after.len); /* and a zero: right behind it */
    }
    if (!store_seek(m->store, TREE_RECUR, slice_of(from, 4 + after.len + (after.len > 0)),
                    &found, &value) ||
        found.len <= 4 || bytes_get_u32(found.data) != q->number) {
        return false;
    }
    *len = (uint8_t)(found.len - 4);
    memcpy(key, found.data + 4, *len);
    return true;
}

static int bring(struct machine *m, const struct queue *q, struct queue *to,
                 struct slice key, bool dry_run)
{
    struct op_request request = {.op = OP_RECUR_SET};
    struct op_send_entry message;
    struct op_error ignored = {0};
    struct op_buffer fields = {0};
    struct recur r;
    uint8_t at[RECUR_KEY_BYTES];
    int rc;

    if (recur_load(m, to->number, key, &r)) {
        return HF_E_IN_USE;
    }
    if (!recur_load(m, q->number, key, &r)) {
        store_fail(m->store, HF_E_CORRUPT);
        return HF_E_CORRUPT;
    }
    rc = rule_load(m, r.number, &m->arena, &request.recur_set);
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return rc;
    }
    message = message_of(&request.recur_set);
    rc = send_check(m, to, &message, &ignored);
    if (rc == HF_OK && !budget_admits(m, q, to, charge_of_rule(m, r.number))) {
        rc = HF_E_QUEUE_FULL;
    }
    if (rc != HF_OK || dry_run) {
        return rc;
    }
    request.recur_set.queue = slice_of(to->name, to->name_len);
    rc = rule_encode(&request.recur_set, &fields);
    if (rc == HF_OK) {
        unfile_due(m, &r);
        (void)store_delete(m->store, TREE_RECUR, recur_key(at, r.queue, key));
        count_in_queue(m, &r, -1);
        r.queue = to->number;
        store_put(m->store, TREE_RULE, rule_key(at, r.number),
                  slice_of(fields.data, fields.len));
        count_in_queue(m, &r, 1);
        recur_store(m, &r);
        file_due(m, &r);
        m->chain = machine_mix(m->chain, r.number);
    } else {
        store_fail(m->store, rc);
    }
    op_buffer_done(&fields);
    return rc;
}

int recur_bring(struct machine *m, const struct queue *q, struct queue *to,
                struct slice key, bool dry_run)
{
    struct arena applying = m->arena;
    int rc;

    m->arena = m->check_arena;
    arena_reset(&m->arena);
    rc = bring(m, q, to, key, dry_run);
    m->check_arena = m->arena;
    m->arena = applying;
    return rc;
}

bool recur_any(struct machine *m, uint32_t queue)
{
    uint8_t from[4];
    struct slice key;
    struct slice value;

    bytes_put_u32(from, queue);
    return store_seek(m->store, TREE_RECUR, slice_of(from, sizeof from), &key, &value) &&
           bytes_get_u32(key.data) == queue;
}

bool recur_sweep(struct machine *m, const struct queue *q, uint32_t *budget)
{
    uint8_t from[4];
    struct slice key;
    struct slice value;
    struct recur r;

    bytes_put_u32(from, q->number);
    while (store_seek(m->store, TREE_RECUR, slice_of(from, 4), &key, &value) &&
           bytes_get_u32(key.data) == q->number) {
        if (*budget == 0) {
            return false;
        }
        if (!recur_decode(key, value, &r)) {
            store_fail(m->store, HF_E_CORRUPT);
            return false;
        }
        recur_remove(m, &r);
        --*budget;
    }
    return store_status(m->store) == HF_OK;
}

/* ---- looking ---- */

static int describe(struct machine *m, const struct recur *r, struct arena *arena,
                    struct op_recur_info *out)
{
    struct op_recur_set op;
    int rc = rule_load(m, r->number, arena, &op);

    if (rc != HF_OK) {
        return rc;
    }
    out->key = op.key;
    out->template = op.template;
    out->every_ms = op.every_ms;
    out->cron = op.cron;
    out->zone = op.zone;
    out->catch_up = op.catch_up;
    out->overlap = op.overlap;
    out->until_ms = op.until.set ? op.until.value : 0;
    out->count = op.count;
    out->fired = r->fired;
    out->skipped = r->skipped;
    out->last_fired_at = r->last_ms;
    out->due_ms = next_firing_ms(m, r, &op);
    return HF_OK;
}

void machine_recur_list(struct machine *m, const struct op_recur_list *op,
                        struct arena *arena, struct op_reply *reply)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct op_recur_list_reply *page = &reply->recur_list;
    const struct slice first = op->key.len > 0 ? op->key : op->after;
    uint8_t from[RECUR_KEY_BYTES];
    uint64_t bytes = 0;
    struct slice key;
    struct slice value;
    bool more;

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (op->limit == 0 || op->limit > LIMIT_LIST || first.len > LIMIT_KEY) {
        (void)refuse_bounds(arena, &reply->error, HF_E_INVALID_ARGUMENT, "limit", 1,
                            LIMIT_LIST);
        return;
    }
    page->recurs = arena_get(arena, op->limit * sizeof *page->recurs);
    if (page->recurs == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    bytes_put_u32(from, q->number);
    if (first.len > 0) {
        memcpy(from + 4, first.data, first.len);
    }
    more = store_seek(m->store, TREE_RECUR, slice_of(from, 4 + first.len), &key, &value);
    if (more && op->key.len == 0 && first.len > 0 &&
        slice_equal(key, slice_of(from, 4 + first.len))) {
        more = store_next(m->store, TREE_RECUR, &key, &value);
    }
    while (more && bytes_get_u32(key.data) == q->number &&
           (op->key.len == 0 || slice_equal(key, slice_of(from, 4 + first.len)))) {
        const size_t used_before = arena->used_bytes;
        struct recur r;

        if (page->count == op->limit || STEP_REACHED(RESPONSE_BYTES, bytes)) {
            page->more = true;
            return;
        }
        if (!recur_decode(key, value, &r)) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        reply->error.status = describe(m, &r, arena, &page->recurs[page->count]);
        if (reply->error.status != HF_OK) {
            return;
        }
        bytes += arena->used_bytes - used_before; /* the whole rule, not only its body */
        page->count++;
        more = store_next(m->store, TREE_RECUR, &key, &value);
    }
}

/* ---- checking ---- */

struct recur_check {
    struct machine *m;
    uint64_t recurs;
    uint64_t rules;
    uint64_t dues;
    uint64_t due_wanted;
    char *why;
    size_t size;
};

static int wrong(struct recur_check *c, const char *what)
{
    (void)snprintf(c->why, c->size, "recurring messages: %s", what);
    return HF_E_CORRUPT;
}

static int see_recur(void *ctx, struct slice key, struct slice value)
{
    struct recur_check *c = ctx;
    struct slice record;
    struct recur r;
    uint8_t at[8];

    if (!recur_decode(key, value, &r)) {
        return wrong(c, "a record is damaged");
    }
    if (!store_get(c->m->store, TREE_RULE, rule_key(at, r.number), &record)) {
        return wrong(c, "one has no rule");
    }
    if (r.due_ms != 0 &&
        !due_find(c->m, 0, LANE_SCHEDULED, filed_ms(&r), r.number, &record)) {
        return wrong(c, "one is due but not indexed");
    }
    if (r.due_ms != 0 && filed_ms(&r) < c->m->recur_due_ms) {
        return wrong(c, "one is due before the bound");
    }
    c->recurs++;
    c->due_wanted += r.due_ms != 0;
    return HF_OK;
}

static int see_rule(void *ctx, struct slice key, struct slice value)
{
    struct recur_check *c = ctx;

    (void)key;
    (void)value;
    c->rules++;
    return HF_OK;
}

static int see_due(void *ctx, struct slice key, struct slice value)
{
    struct recur_check *c = ctx;

    (void)value;
    c->dues += bytes_get_u32(key.data) == 0 && key.data[4] == LANE_SCHEDULED;
    return HF_OK;
}

int recur_verify(struct machine *m, struct store_view *view, char *why, size_t size)
{
    struct recur_check c = {.m = m, .why = why, .size = size};
    int rc = store_view_each(view, TREE_RECUR, see_recur, &c);

    if (rc == HF_OK) {
        rc = store_view_each(view, TREE_RULE, see_rule, &c);
    }
    if (rc == HF_OK) {
        rc = store_view_each(view, TREE_DUE, see_due, &c);
    }
    if (rc == HF_OK &&
        (c.recurs != m->recurs || c.rules != c.recurs || c.dues != c.due_wanted)) {
        rc = wrong(&c, "counts of records differ");
    }
    return rc;
}
