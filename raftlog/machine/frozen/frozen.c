/* frozen.c: the records of what is frozen, and the commands FREEZE and THAW. See frozen.h. */
#include "raftlog/machine/frozen/frozen.h"

#include "proto/bytes.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/lease/dead_count.h"
#include "raftlog/machine/lease/stranded.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/routing/backfill.h"

#include <stdio.h>

#define NAME_AT    2U
#define KEY_BYTES  (NAME_AT + LIMIT_QUEUE_NAME)
#define HEAD_BYTES 9U

/* What a FREEZE or a THAW names. */
struct subject {
    enum frozen_kind kind;
    struct slice name;
};

/* ---- features ---- */

static const struct {
    const char *name;
    const char *effect;
} timers[FROZEN_TIMERS] = {
#define X(upper, name, effect) {name, effect},
    FROZEN_TIMER_MAP(X)
#undef X
};

/* Returns FROZEN_TIMERS if no timer has this name. */
static enum frozen_timer timer_of(struct slice feature)
{
    unsigned timer = 0;

    while (timer < FROZEN_TIMERS &&
           !slice_equal(feature, slice_text(timers[timer].name))) {
        timer++;
    }
    return (enum frozen_timer)timer;
}

/* Returns 0 if no logged operation has this name. */
static unsigned operation_of(struct slice feature)
{
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        if (op_name(op) != NULL && op_is_logged((enum op_code)op) &&
            slice_equal(feature, slice_text(op_name(op)))) {
            return op;
        }
    }
    return 0;
}

const char *frozen_timer_name(enum frozen_timer timer)
{
    return timers[timer].name;
}

bool frozen_feature_effect(struct slice feature, char effect[FROZEN_EFFECT_BYTES])
{
    const enum frozen_timer timer = timer_of(feature);
    const unsigned op = operation_of(feature);

    effect[0] = '\0';
    if (timer != FROZEN_TIMERS) {
        (void)snprintf(effect, FROZEN_EFFECT_BYTES, "%s", timers[timer].effect);
    } else if (op == OP_SESSION_OPEN) {
        (void)snprintf(
            effect, FROZEN_EFFECT_BYTES,
            "Every SESSION_OPEN request is rejected, so clients that have no producer "
            "session yet cannot send.");
    } else if (op != 0) {
        (void)snprintf(effect, FROZEN_EFFECT_BYTES, "Every %s request is rejected.",
                       op_name(op));
    }
    return effect[0] != '\0';
}

bool frozen_stops_timer(const struct machine *m, enum frozen_timer timer)
{
    return (m->frozen.timers & (1U << timer | 1U << FROZEN_TIMER_ALL)) != 0;
}

bool frozen_stops_queue(const struct machine *m, const struct queue *q)
{
    if ((q->flags & QUEUE_DELETED) != 0) {
        return frozen_stops_timer(m, FROZEN_TIMER_SWEEP);
    }
    return queue_is_frozen(q) || frozen_stops_timer(m, FROZEN_TIMER_ALL);
}

/* ---- the records ---- */

static struct slice key_of(uint8_t key[KEY_BYTES], struct subject subject)
{
    key[0] = FROZEN_TAG;
    key[1] = (uint8_t)subject.kind;
    memcpy(key + NAME_AT, subject.name.data, subject.name.len);
    return slice_of(key, NAME_AT + subject.name.len);
}

static struct subject subject_of_key(struct slice key)
{
    return (struct subject){(enum frozen_kind)key.data[1],
                            slice_of(key.data + NAME_AT, key.len - NAME_AT)};
}

static struct frozen_record decode(struct slice value)
{
    return (struct frozen_record){
        .since_ms = bytes_get_i64(value.data + 1),
        .reason = slice_of(value.data + HEAD_BYTES, value.len - HEAD_BYTES)};
}

bool frozen_is_sound(struct slice key, struct slice value)
{
    return key.len > NAME_AT && key.len <= KEY_BYTES && key.data[1] >= FROZEN_QUEUE &&
           key.data[1] <= FROZEN_FEATURE && value.len >= HEAD_BYTES &&
           value.len <= HEAD_BYTES + FROZEN_REASON_BYTES && value.data[0] == 1;
}

/* Whether a cursor of `meta` is still on one of our records. */
static bool is_record(struct machine *m, struct slice key, struct slice value)
{
    if (key.data[0] != FROZEN_TAG) {
        return false;
    }
    store_expect(m->store, frozen_is_sound(key, value));
    return store_status(m->store) == HF_OK;
}

static void summarize(struct frozen_summary *summary, struct subject subject,
                      bool frozen)
{
    const uint32_t change = frozen ? 1 : UINT32_MAX;
    enum frozen_timer timer;

    summary->count[0] += change;
    summary->count[subject.kind] += change;
    if (subject.kind != FROZEN_FEATURE) {
        return;
    }
    timer = timer_of(subject.name);
    if (timer == FROZEN_TIMERS) {
        summary->operations[operation_of(subject.name)] = frozen;
    } else if (frozen) {
        summary->timers |= 1U << timer;
    } else {
        summary->timers &= ~(1U << timer);
    }
}

int frozen_load(struct machine *m)
{
    const uint8_t tag = FROZEN_TAG;
    struct slice key;
    struct slice value;

    for (bool more = store_seek(m->store, TREE_META, slice_of(&tag, 1), &key, &value);
         more && is_record(m, key, value);
         more = store_next(m->store, TREE_META, &key, &value)) {
        summarize(&m->frozen, subject_of_key(key), true);
    }
    return store_status(m->store);
}

bool frozen_find(struct machine *m, enum frozen_kind kind, struct slice name,
                 struct frozen_record *out)
{
    uint8_t bytes[KEY_BYTES];
    struct slice key;
    struct slice value;

    if (m->frozen.count[kind] == 0 || name.len == 0 || name.len > LIMIT_QUEUE_NAME) {
        return false;
    }
    key = key_of(bytes, (struct subject){kind, name});
    if (!store_get(m->store, TREE_META, key, &value) || !is_record(m, key, value)) {
        return false;
    }
    *out = decode(value);
    return true;
}

uint32_t frozen_count(const struct machine *m, enum frozen_kind kind)
{
    return m->frozen.count[kind];
}

static bool is_frozen(struct machine *m, struct subject subject)
{
    struct frozen_record record;

    return frozen_find(m, subject.kind, subject.name, &record);
}

static void record_put(struct machine *m, struct subject subject, struct slice reason)
{
    uint8_t value[HEAD_BYTES + FROZEN_REASON_BYTES] = {1};
    const uint32_t len =
        reason.len < FROZEN_REASON_BYTES ? reason.len : FROZEN_REASON_BYTES;
    uint8_t key[KEY_BYTES];

    bytes_put_i64(value + 1, m->now_ms);
    if (len > 0) {
        memcpy(value + HEAD_BYTES, reason.data, len);
    }
    store_put(m->store, TREE_META, key_of(key, subject),
              slice_of(value, HEAD_BYTES + len));
    summarize(&m->frozen, subject, true);
}

void frozen_forget(struct machine *m, enum frozen_kind kind, struct slice name)
{
    const struct subject subject = {kind, name};
    uint8_t key[KEY_BYTES];

    if (m->frozen.count[kind] > 0 &&
        store_delete(m->store, TREE_META, key_of(key, subject))) {
        summarize(&m->frozen, subject, false);
    }
}

/* ---- FREEZE and THAW ---- */

static struct subject subject_of(struct slice queue, struct slice topic,
                                 struct slice feature)
{
    if (queue.data != NULL) {
        return (struct subject){FROZEN_QUEUE, queue};
    }
    return topic.data != NULL ? (struct subject){FROZEN_TOPIC, topic}
                              : (struct subject){FROZEN_FEATURE, feature};
}

static int check_exists(struct machine *m, struct subject subject,
                        struct op_error *error)
{
    char effect[FROZEN_EFFECT_BYTES];
    char shown[65];

    switch (subject.kind) {
    case FROZEN_QUEUE:
        return queue_find(&m->queues, subject.name) != NULL
                   ? HF_OK
                   : refuse_queue(&m->arena, error, subject.name);
    case FROZEN_TOPIC:
        /* The record is not decoded, because it may be what is damaged. */
        return store_get(m->store, TREE_TOPIC, subject.name, &(struct slice){0})
                   ? HF_OK
                   : topic_refuse(m, subject.name, error);
    default:
        break;
    }
    if (frozen_feature_effect(subject.name, effect)) {
        return HF_OK;
    }
    refuse_printable(subject.name, shown);
#define X(upper, name, effect) ", " name
    return refuse(
        &m->arena, error, HF_E_INVALID_ARGUMENT, "feature",
        "there is no feature %s: name a logged operation such as USER_SET, or "
        "one of these timers:%s",
        shown, &(FROZEN_TIMER_MAP(X))[1]);
#undef X
}

/* Only the leader makes the second test. A FREEZE that replaces a failing command can therefore name
 * any operation, although frozen_check never rejects FREEZE and THAW. */
int check_freeze(struct machine *m, const struct op_freeze *op, struct op_error *error)
{
    const unsigned operation = operation_of(op->feature);

    if (check_exists(m, subject_of(op->queue, op->topic, op->feature), error) !=
        HF_OK) {
        return error->status;
    }
    if (operation == OP_FREEZE || operation == OP_THAW || operation == OP_SIGN_IN_SET) {
        return refuse(
            &m->arena, error, HF_E_INVALID_ARGUMENT, "feature",
            "%s cannot be frozen, because an administrator needs it to sign in "
            "or to thaw",
            op_name(operation));
    }
    return HF_OK;
}

int check_thaw(struct machine *m, const struct op_thaw *op, struct op_error *error)
{
    return check_exists(m, subject_of(op->queue, op->topic, op->feature), error);
}

/* Holders of leases could neither settle nor extend them meanwhile. They get the time for that
 * which they also get after an outage. */
static void resume_leases(struct machine *m, const struct queue *q)
{
    if (q->leased > 0 && m->grace_ms < m->now_ms + LIMIT_GRACE_MS) {
        m->grace_ms = m->now_ms + LIMIT_GRACE_MS;
    }
}

/* `q` may be NULL. */
static void mark_queue(struct machine *m, struct queue *q, bool frozen)
{
    if (q == NULL) {
        return;
    }
    q->flags = frozen ? q->flags | QUEUE_FROZEN : q->flags & ~QUEUE_FROZEN;
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
    if (frozen) {
        ending_announce(m, q, 0);
        return;
    }
    resume_leases(m, q);
    if (m->level >= LEVEL_FROZEN_BUNDLES && /* alike at level 7: no late counts */
        q->bundle_bytes != 0) {
        part_count_late(m, q, &(uint32_t){PART_COUNTED_AT_THAW});
    }
    if ((q->flags & QUEUE_ROUTED) != 0) {
        backfill_wake_all(m, q);
    }
    if (!queue_is_holding(q)) {
        stranded_target_created(m, q);
    }
}

/* Bring the queues and the leader's timers in line with a record that was written or removed. */
static void take_effect(struct machine *m, struct subject subject, bool frozen)
{
    if (subject.kind == FROZEN_QUEUE) {
        mark_queue(m, queue_find(&m->queues, subject.name), frozen);
        dead_count_restart(m);
        timers_wake(m);
    } else if (subject.kind == FROZEN_TOPIC) {
        mark_queue(m, queue_find_holding(&m->queues, subject.name, QUEUE_TIMERS),
                   frozen);
        mark_queue(m, queue_find_holding(&m->queues, subject.name, QUEUE_PREPARED),
                   frozen);
        mark_queue(m, queue_find_holding(&m->queues, subject.name, QUEUE_ROUTED),
                   frozen);
    } else if (timer_of(subject.name) == FROZEN_TIMER_SWEEP ||
               timer_of(subject.name) == FROZEN_TIMER_ALL) {
        for (uint32_t i = 0; i < m->queues.count; i++) {
            queue_touch(&m->queues, m->queues.all[i]);
        }
    }
    deferred_review(m);
    m->chores_touched = true;
    m->chain = machine_mix(m->chain, m->frozen.count[0]);
}

void apply_freeze(struct machine *m, const struct apply *a)
{
    const struct op_freeze *op = &a->request->freeze;
    const struct subject subject = subject_of(op->queue, op->topic, op->feature);

    if (check_exists(m, subject, &a->reply->error) != HF_OK) {
        return;
    }
    a->reply->existed.existed = is_frozen(m, subject);
    if (!a->reply->existed.existed) {
        record_put(m, subject, op->reason);
        take_effect(m, subject, true);
    }
}

void apply_thaw(struct machine *m, const struct apply *a)
{
    const struct op_thaw *op = &a->request->thaw;
    const struct subject subject = subject_of(op->queue, op->topic, op->feature);

    if (check_thaw(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    a->reply->existed.existed = is_frozen(m, subject);
    if (a->reply->existed.existed) {
        frozen_forget(m, subject.kind, subject.name);
        take_effect(m, subject, false);
    }
}

/* ---- reads ---- */

static bool copy_text(struct arena *arena, struct slice text, struct slice *out)
{
    if (text.len > 0) {
        *out = slice_of(arena_copy(arena, text.data, text.len), text.len);
    }
    return text.len == 0 || out->data != NULL;
}

bool frozen_describe(struct machine *m, enum frozen_kind kind, struct slice name,
                     struct arena *arena, int64_t *since_ms, struct slice *reason)
{
    struct frozen_record record;

    if (!frozen_find(m, kind, name, &record)) {
        return true;
    }
    *since_ms = record.since_ms;
    return copy_text(arena, record.reason, reason);
}

/* Returns false if the arena is full. */
static bool describe(struct slice key, struct slice value, struct arena *arena,
                     struct op_frozen_info *info)
{
    const struct subject subject = subject_of_key(key);
    const struct frozen_record record = decode(value);
    struct slice *name = &info->feature;
    char effect[FROZEN_EFFECT_BYTES] = "";

    if (subject.kind == FROZEN_QUEUE) {
        name = &info->queue;
    } else if (subject.kind == FROZEN_TOPIC) {
        name = &info->topic;
    } else {
        (void)frozen_feature_effect(subject.name, effect);
    }
    info->frozen_at = record.since_ms;
    return copy_text(arena, subject.name, name) &&
           copy_text(arena, record.reason, &info->frozen_reason) &&
           copy_text(arena, slice_text(effect), &info->explanation);
}

/* The cursor is the key of the next record. */
void frozen_list(struct machine *m, const struct op_frozen_list *op,
                 struct arena *arena, struct op_reply *reply)
{
    struct op_frozen_list_reply *list = &reply->frozen_list;
    const uint8_t tag = FROZEN_TAG;
    struct slice key = op->cursor.len > 0 ? op->cursor : slice_of(&tag, 1);
    struct slice value;
    bool fits;

    if (key.data[0] != FROZEN_TAG || key.len > KEY_BYTES) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    list->frozen = arena_get(arena, op->limit * sizeof *list->frozen);
    fits = list->frozen != NULL;
    for (bool more = store_seek(m->store, TREE_META, key, &key, &value);
         fits && more && is_record(m, key, value);
         more = store_next(m->store, TREE_META, &key, &value)) {
        if (list->count == op->limit) {
            fits = copy_text(arena, key, &list->cursor);
            break;
        }
        fits = describe(key, value, arena, &list->frozen[list->count++]);
    }
    if (!fits) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
