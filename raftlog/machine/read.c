/* read.c: what the leader answers from the applied state: show, list, stats, peek,
 * get. Nothing here changes a record. */
#include "raftlog/machine/read.h"

#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/lease/tenant.h"
#include "raftlog/machine/bundle/show.h"
#include "raftlog/machine/lease/attempt.h"
#include "proto/bytes.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/delivery.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/dead_count.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/status.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/state.h"
#include "raftlog/machine/unused.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/rules/labels.h"
#include "raftlog/machine/frozen/quarantine.h"
#include "raftlog/machine/routing/history_read.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/task_name.h"

/* One of the moves that a message remembers, in an answer, without its error. */
#define DEAD_LETTER_BYTES (LIMIT_QUEUE_NAME + LIMIT_ACTOR + 64u)

/* Entries that a purge has left, which a count of overdue messages passes over. */
#define OVERDUE_PURGED 65536u

/* ---- what changed ---- */

static void describe_queue(const struct machine *m, const struct queue *q,
                           struct machine_queue *out)
{
    uint64_t limit = (uint64_t)q->config.value[QUEUE_max_inflight];
    uint64_t room = limit == 0 ? UINT64_MAX : q->leased < limit ? limit - q->leased : 0;

    out->number = q->number;
    out->ready = tenant_available(q) < room ? tenant_available(q) : room;
    if (pause_stops_deliveries(m, q) || queue_is_frozen(q)) {
        out->ready = 0;
    }
    out->rate = rate_rule(q);
    out->bucket = q->rate.bucket;
    out->wait_ms = q->config.value[QUEUE_wait];
    out->routes = (q->flags & (QUEUE_TIMERS | QUEUE_DELETED)) == QUEUE_TIMERS;
    out->ends_unused = unused_is_watched(q);
    out->next_due_ms = due_next_ms(m, q);
    out->next_ttl_ms = q->earliest_ms[LANE_EXPIRE];
    out->deadlines = q->deadlines;
    out->backfills = group_state_has_gap(q);
    out->deleted = (q->flags & QUEUE_DELETED) != 0;
    out->frozen = queue_is_frozen(q) && !out->deleted;
    out->purged = (q->flags & QUEUE_SWEEPING) != 0 && queue_messages(q) == 0;
    out->single = q->config.value[QUEUE_single_active_consumer] != 0;
    out->prompt = q->config.value[QUEUE_delay] == 0 && limit == 0 && !out->single &&
                  out->rate.step_ns == 0 && !pause_stops_deliveries(m, q) &&
                  !queue_is_frozen(q);
    out->held = out->single && q->leased > 0;
    out->stalled = q->stalled;
    out->has_rate = queue_has_rate(q);
    out->awaits_acks = q->ready > out->ready && q->leased > 0 && !out->single && !out->has_rate &&
                       !pause_stops_deliveries(m, q) && !queue_is_frozen(q);
    out->leased = q->leased;
    out->received = q->received;
    out->acked = q->acked_total;
    out->active = q->active;
}

static void describe_chores(const struct machine *m, struct machine_queue *out)
{
    *out = (struct machine_queue){
        .number = 0, .next_due_ms = due_next_chore_ms(m), .deadlines = m->chore_deadlines};
}

size_t machine_take_touched(struct machine *m, struct machine_queue *out,
                            size_t capacity)
{
    struct number_list *list = &m->queues.touched;
    size_t n = 0;

    if (m->chores_touched && capacity > 0) {
        m->chores_touched = false;
        describe_chores(m, &out[n++]);
    }
    while (n < capacity && list->count > 0) {
        uint32_t number = list->numbers[--list->count];
        struct queue *q = queue_find_number(&m->queues, number);

        if (q != NULL) {
            q->touched = false;
            describe_queue(m, q, &out[n++]);
        } else {
            /* Swept and gone; an empty one in the very step that deleted it. */
            out[n++] = (struct machine_queue){
                .number = number, .next_due_ms = INT64_MAX, .deleted = true};
        }
    }
    return n;
}

void machine_each_queue(struct machine *m,
                        void (*each)(void *ctx, const struct machine_queue *q),
                        void *ctx)
{
    struct machine_queue described;

    describe_chores(m, &described);
    each(ctx, &described);
    for (uint32_t i = 0; i < m->queues.count; i++) {
        describe_queue(m, m->queues.all[i], &described);
        each(ctx, &described);
    }
}

int machine_find_queue(struct machine *m, struct slice name, struct machine_queue *out)
{
    const struct queue *q = queue_find(&m->queues, name);

    if (q == NULL) {
        return HF_E_QUEUE_NOT_FOUND;
    }
    describe_queue(m, q, out);
    return HF_OK;
}

struct slice machine_queue_label(struct machine *m, struct slice queue, struct slice label)
{
    const struct queue *q = queue_find(&m->queues, queue);

    return q != NULL ? labels_get(q->config.labels, label) : (struct slice){0};
}

uint32_t machine_count_queues(struct machine *m, struct slice prefix, uint32_t most)
{
    uint8_t name[LIMIT_QUEUE_NAME];
    uint8_t previous[LIMIT_QUEUE_NAME];
    struct slice after = prefix;
    uint32_t count = 0;
    uint32_t len;
    uint32_t number;

    while (count < most && queue_next_name(m->store, after, name, &len, &number) &&
           slice_starts_with(slice_of(name, len), prefix)) {
        memcpy(previous, name, len);
        after = slice_of(previous, len);
        count++;
    }
    return count;
}

bool machine_find_checks(struct machine *m, struct slice topic, struct machine_queue *out)
{
    const struct queue *q = queue_find_holding(&m->queues, topic, QUEUE_PREPARED);

    if (q != NULL) {
        describe_queue(m, q, out);
    }
    return q != NULL;
}

void machine_note_empty_receive(struct machine *m, uint32_t queue)
{
    struct queue *q = queue_find_number(&m->queues, queue);

    if (q != NULL) {
        q->empty_receives++;
    }
}

bool machine_count_dead_letters(struct machine *m, uint32_t budget)
{
    return dead_count_step(m, budget);
}

uint64_t machine_queue_memory(const struct machine *m)
{
    return (uint64_t)m->queues.count * sizeof(struct queue);
}

void machine_queue_churn(const struct machine *m, uint64_t *made, uint64_t *deleted)
{
    *made = m->next_queue - 1;
    *deleted = *made - m->queues.count;
}

/* ---- answers ---- */

uint64_t machine_read_mark(const struct machine *m)
{
    return store_work(m->store).reads;
}

bool machine_read_is_spent(const struct machine *m, uint64_t mark)
{
    return machine_read_mark(m) - mark >= MACHINE_READ_RECORDS;
}

static void out_of_memory(struct op_reply *reply)
{
    reply->error.status = HF_E_MEMORY_LOW;
}

/* Only what was there before a purge is looked into. */
static bool is_purged(const struct queue *q, uint64_t id, struct slice value)
{
    struct slot slot;

    return id < q->floor_id && slot_decode(value, &slot) == HF_OK &&
           place_is_purged(q, id, &slot);
}

/* The scheduled messages with a time from `from_ms` to `to_ms`; `most` if there are more.
 * It may find fewer until a large purge is swept. */
static uint64_t count_scheduled(struct machine *m, const struct queue *q, int64_t from_ms,
                                int64_t to_ms, uint64_t most)
{
    uint8_t from[DUE_KEY_BYTES];
    struct slice key;
    struct slice value;
    uint64_t count = 0;
    uint64_t left = most + OVERDUE_PURGED;
    bool more = store_seek(m->store, TREE_DUE,
                           due_key(from, q->number, LANE_SCHEDULED, from_ms, 0), &key,
                           &value);

    while (more && count < most && left-- > 0 && memcmp(key.data, from, 5) == 0 &&
           bytes_get_i64(key.data + 5) <= to_ms) {
        count += !is_purged(q, bytes_get_u64(key.data + 13), value);
        more = store_next(m->store, TREE_DUE, &key, &value);
    }
    return count;
}

/* Only what is scheduled and due waits to be fired: normally nothing. When it is much, the
 * leader is busy and people look often: then the others are counted, if they are few. */
static uint64_t count_overdue(struct machine *m, const struct queue *q, int64_t now_ms,
                              bool brief)
{
    uint64_t count;

    if (q->scheduled == 0 || q->earliest_ms[LANE_SCHEDULED] > now_ms) {
        return 0;
    }
    count = count_scheduled(m, q, 0, now_ms, STEP(OVERDUE_GLANCE));
    if (!STEP_REACHED(OVERDUE_GLANCE, count)) {
        return count;
    }
    /* What a purge has left would be walked through without being counted. */
    if ((q->flags & QUEUE_SWEEPING) == 0) {
        count = count_scheduled(m, q, now_ms + 1, INT64_MAX, STEP(OVERDUE_GLANCE));
    }
    if (count == STEP(OVERDUE_GLANCE)) {
        count = brief ? count : count_scheduled(m, q, 0, now_ms, STEP(OVERDUE_COUNTED));
    } else {
        count = q->scheduled - count;
    }
    return STEP_REACHED(OVERDUE_COUNTED, count) ? STEP(OVERDUE_COUNTED) : count;
}

/* The figures that need the store. Every node gathers them for all queues, so a failure here must
 * not count against the request. */
static void search_figures(struct machine *m, const struct queue *q, int64_t now_ms, bool brief,
                           struct op_queue_info *info)
{
    const struct activity_scope scope = activity_begin_side_work(m, ACTIVITY_STATISTICS, q->number);
    const bool searches = !brief || (q->flags & QUEUE_SWEEPING) == 0;
    int64_t oldest;

    if (searches && (queue_is_frozen(q) ? frozen_oldest_ready : oldest_ready)(m, q, &oldest)) {
        info->oldest_ready_ms = now_ms > oldest ? now_ms - oldest : 0;
    }
    if (searches && !queue_is_frozen(q)) {
        oldest = oldest_deletion_ms(m, q);
        info->first_deletion_ms = oldest != INT64_MAX ? oldest : 0;
        info->overdue = count_overdue(m, q, now_ms, brief);
    }
    info->stuck_bundles = bundle_count_stuck(m, q);
    activity_end(m, &scope);
}

void read_figures(struct machine *m, const struct queue *q, int64_t now_ms, bool brief,
                  struct op_queue_info *info)
{
    info->created_at = q->config.created_ms;
    info->changed_at =
        q->config.changed_ms != 0 ? q->config.changed_ms : q->config.created_ms;
    info->ready = q->ready;
    info->leased = q->leased;
    info->scheduled = q->scheduled;
    info->retrying = q->retrying;
    info->postponed = q->postponed;
    info->parked = q->parked;
    info->parked_expired = q->awaiting_deletion.messages;
    info->parked_expired_bytes = q->awaiting_deletion.bytes;
    info->dead = q->parked + q->dead_away;
    info->dead_held = q->dead_held;
    info->acked = q->acked;
    info->bytes = q->bytes;
    if (!quarantine_stops(m, ACTIVITY_STATISTICS, q)) {
        search_figures(m, q, now_ms, brief, info);
    }
    info->sent = q->sent;
    info->received = q->received;
    info->redelivered = q->redelivered;
    info->empty_receives = q->empty_receives;
    info->acks_done = q->acks_done;
    info->acks_failed = q->acks_failed;
    info->run_ms = q->run_ms;
    info->run_buckets = q->run_buckets;
    info->runs = 0;
    for (unsigned i = 0; i < RUN_BUCKETS; i++) {
        info->runs += q->run_buckets[i];
    }
    info->displaced = q->displaced;
    info->rate_limited_until = rate_limited_until(q, now_ms);
    info->rate_limited_ms = rate_limited_ms(q, now_ms);
    info->rate_limited_groups = q->rate.groups_waiting;
    info->acked_total = q->acked_total;
    info->failed = q->failed;
    info->dead_lettered = q->dead_lettered;
    info->expired = q->expired;
    info->purged = q->purged;
    info->acked_bytes = q->acked_bytes;
    info->finished = history_count(q);
    info->history_bytes = q->history.bytes;
    info->active_bundles = q->bundles;
    info->lag = backfill_lag(m, q);
    info->ready += backfill_ready(m, q);
    info->may_rest = group_state_has(q, GROUP_MAY_REST);
    info->paused = (enum pause_mode)(pause_holds(m, q, PAUSE_BOTH) ? q->paused : 0);
}

static bool describe(struct machine *m, const struct queue *q, int64_t now_ms,
                     struct arena *arena, struct op_queue_info *info)
{
    struct op_buffer *packed = &m->scratch;
    struct queue_config config = q->config;
    const void *copy;

    packed->len = 0;
    config.level = m->level;
    config.value[QUEUE_temporary] = unused_is_temporary(m, q);
    queue_config_pack(&config, packed);
    copy = arena_copy(arena, q->name, q->name_len);
    info->name = slice_of(copy, q->name_len);
    info->attributes =
        slice_of(arena_copy(arena, packed->data, packed->len), packed->len);
    if (packed->failed) {
        op_buffer_done(packed); /* the next one tries anew */
        return false;
    }
    if (copy == NULL || info->attributes.data == NULL) {
        return false;
    }
    info->labels = slice_of(
        arena_copy(arena, q->config.labels.data, q->config.labels.len),
        q->config.labels.len);
    if (q->config.labels.len > 0 && info->labels.data == NULL) {
        return false;
    }
    read_figures(m, q, now_ms, false, info);
    info->recurring = q->rules;
    const struct queue *former = dead_count_former_holder(m, q);

    if (former != NULL) {
        info->former_dead_letter =
            slice_of(arena_copy(arena, former->name, former->name_len), former->name_len);
        if (info->former_dead_letter.data == NULL) {
            return false;
        }
    }
    if (queue_is_frozen(q) && !frozen_describe(m, FROZEN_QUEUE, info->name, arena,
                                               &info->frozen_at, &info->frozen_reason)) {
        return false;
    }
    if (pause_holds(m, q, PAUSE_BOTH)) {
        const void *reason = arena_copy(arena, q->pause_reason, q->pause_reason_len);

        info->paused_until = q->paused_until;
        info->pause_reason = slice_of(reason, q->pause_reason_len);
        return reason != NULL;
    }
    return true;
}

static void show_one(struct machine *m, struct slice name, int64_t now_ms,
                     struct arena *arena, struct op_reply *reply)
{
    const struct queue *q = queue_find(&m->queues, name);

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, name);
        return;
    }
    /* The daemon takes the further steps. */
    (void)STEP_HIT(DEAD_COUNTED, machine_count_dead_letters(m, STEP(DEAD_COUNTED)));
    reply->queue_list.queues = arena_get(arena, sizeof *reply->queue_list.queues);
    if (reply->queue_list.queues == NULL ||
        !describe(m, q, now_ms, arena, reply->queue_list.queues)) {
        out_of_memory(reply);
        return;
    }
    reply->queue_list.count = 1;
}

void machine_queue_show(struct machine *m, const struct op_queue_show *op,
                        int64_t now_ms, struct arena *arena, struct op_reply *reply)
{
    show_one(m, op->queue, now_ms, arena, reply);
}

static bool comes_before(struct slice a, struct slice b)
{
    return slice_compare(a, b) < 0;
}

/* A page of names that begin with `prefix`, after `after`. */
static void list_page(struct machine *m, const struct op_queue_list *op, int64_t now_ms,
                      struct arena *arena, struct op_reply *reply)
{
    const struct slice prefix = op->prefix;
    const uint32_t limit = op->limit;
    const uint64_t mark = machine_read_mark(m);
    const size_t used_before = arena->used_bytes;
    struct slice after = op->after;
    uint8_t skipped[LIMIT_SCOPE + 1];
    struct op_queue_list_reply *list = &reply->queue_list;
    uint8_t name[LIMIT_QUEUE_NAME];
    uint32_t len = 0;
    uint32_t number;
    const struct queue *q = NULL;

    if (limit == 0 || limit > LIMIT_LIST) {
        (void)refuse_bounds(arena, &reply->error, HF_E_INVALID_ARGUMENT, "limit", 1,
                            LIMIT_LIST);
        return;
    }
    /* The daemon takes the further steps. */
    (void)STEP_HIT(DEAD_COUNTED, machine_count_dead_letters(m, STEP(DEAD_COUNTED)));
    list->queues = arena_get(arena, limit * sizeof *list->queues);
    if (list->queues == NULL) {
        out_of_memory(reply);
        return;
    }
    if (after.len > LIMIT_QUEUE_NAME || prefix.len > LIMIT_QUEUE_NAME) {
        return; /* no name is that long: an empty page */
    }
    if (prefix.len != 0 && comes_before(after, prefix)) {
        /* The prefix itself may be a name, so the first look is at it. */
        after = prefix;
        q = queue_find(&m->queues, prefix);
    }
    if (q != NULL && user_sees(m, op->viewer, prefix)) {
        if (!describe(m, q, now_ms, arena, &list->queues[list->count++])) {
            out_of_memory(reply);
            return;
        }
    }
    while (queue_next_name(m->store, after, name, &len, &number)) {
        if (prefix.len != 0 &&
            (len < prefix.len || memcmp(name, prefix.data, prefix.len) != 0)) {
            break;
        }
        if (!user_sees(m, op->viewer, slice_of(name, len))) {
            if (!user_skip_unseen(m, op->viewer, slice_of(name, len), skipped, &after)) {
                break;
            }
            continue;
        }
        if (list->count == limit ||
            (list->count > 0 && (machine_read_is_spent(m, mark) ||
                                 arena->used_bytes - used_before > MACHINE_PAGE_BYTES))) {
            list->more = true;
            break;
        }
        q = queue_find_number(&m->queues, number);
        if (q == NULL) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        if (!describe(m, q, now_ms, arena, &list->queues[list->count++])) {
            out_of_memory(reply);
            return;
        }
        after = slice_of(q->name, q->name_len);
    }
}

/* The queue that holds a message, if it belongs on this page. */
static void list_holder(struct machine *m, const struct op_queue_list *op, int64_t now_ms,
                        struct arena *arena, struct op_reply *reply)
{
    struct queue *q = place_queue(m, op->id.low);
    struct op_error missing = {0};
    struct lookup found;
    struct slice name;

    if (q == NULL || lookup_message(m, q, op->id, arena, &found, &missing) != HF_OK) {
        return;
    }
    name = slice_of(q->name, q->name_len);
    if (user_sees(m, op->viewer, name) && comes_before(op->after, name) && name.len >= op->prefix.len &&
        (op->prefix.len == 0 || memcmp(name.data, op->prefix.data, op->prefix.len) == 0)) {
        show_one(m, name, now_ms, arena, reply);
    }
}

void machine_queue_list(struct machine *m, const struct op_queue_list *op,
                        int64_t now_ms, struct arena *arena, struct op_reply *reply)
{
    if (op->has_id) {
        list_holder(m, op, now_ms, arena, reply);
    } else {
        list_page(m, op, now_ms, arena, reply);
    }
}

void machine_stats(struct machine *m, const struct op_stats *op, int64_t now_ms,
                   struct arena *arena, struct op_reply *reply)
{
    const struct op_queue_list all = {
        .after = op->after, .limit = op->limit, .viewer = op->viewer};

    if (op->queue.data != NULL) {
        show_one(m, op->queue, now_ms, arena, reply);
    } else {
        list_page(m, &all, now_ms, arena, reply);
    }
}

/* ---- peek ---- */

/* Where the entries of a state are. */
struct range {
    enum store_tree tree;
    uint8_t prefix[12];
    uint32_t prefix_len;
    uint32_t key_len;
    int64_t from_ms; /* due times; the whole of a state unless asked for */
    int64_t to_ms;
};

static bool range_of(const struct queue *q, enum message_state state, struct range *r)
{
    bytes_put_u32(r->prefix, q->number);
    r->prefix_len = 4;
    r->from_ms = 0;
    r->to_ms = INT64_MAX;
    switch (state) {
    case MESSAGE_READY:
        r->tree = TREE_READY;
        r->key_len = READY_KEY_BYTES;
        return true;
    case MESSAGE_PARKED:
        r->tree = TREE_PARKED;
        r->key_len = PARKED_KEY_BYTES;
        return true;
    case MESSAGE_ACKED:
        r->tree = TREE_ACKED;
        r->key_len = ACKED_KEY_BYTES;
        return true;
    case MESSAGE_LEASED:
    case MESSAGE_SCHEDULED:
        r->tree = TREE_DUE;
        r->key_len = DUE_KEY_BYTES;
        r->prefix[4] = state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED;
        r->prefix_len = 5;
        return true;
    default:
        return false;
    }
}

static bool in_range(const struct range *r, struct slice key)
{
    return key.len == r->key_len && memcmp(key.data, r->prefix, r->prefix_len) == 0 &&
           (r->tree != TREE_DUE || bytes_get_i64(key.data + 5) < r->to_ms);
}

/* Copies out of the store's pages: the answer may be sent long after the next write.
 * What was put together from parts is in the arena already, which has no room for the
 * largest message twice. */
static bool own(struct arena *arena, struct slice *s)
{
    if (s->data == NULL || arena_holds(arena, s->data)) {
        return true;
    }
    s->data = arena_copy(arena, s->data, s->len);
    return s->data != NULL;
}

int read_message(struct machine *m, const struct queue *q, uint64_t id,
                            const struct slot *slot, struct place place,
                            struct arena *arena, struct op_message *out)
{
    int rc = delivery_describe(m, q, id, slot, place, arena, out);

    if (rc != HF_OK) {
        return rc;
    }
    out->version = (uint64_t)slot->version + 1; /* 0 stands for "absent" */
    return own(arena, &out->queue) && own(arena, &out->body) &&
                   own(arena, &out->attributes) && own(arena, &out->tag) &&
                   own(arena, &out->keys) && own(arena, &out->group)
               ? HF_OK
               : HF_E_MEMORY_LOW;
}

bool read_page_is_full(const struct op_receive_reply *page, uint32_t limit, uint64_t bytes)
{
    return page->count == limit || STEP_HIT(RESPONSE_BYTES, bytes > STEP(RESPONSE_BYTES));
}

bool read_page_takes(struct op_receive_reply *page, uint64_t *bytes)
{
    const struct op_message *last = &page->messages[page->count];

    *bytes += (uint64_t)last->body.len + last->attributes.len + last->tag.len +
              last->keys.len + last->group.len + last->consumer.len +
              last->last_error.len + last->dead_letter_count * DEAD_LETTER_BYTES;
    for (uint32_t i = 0; i < last->dead_letter_count; i++) {
        *bytes += last->dead_letters[i].last_error.len;
    }
    if (page->count > 0 && STEP_HIT(RESPONSE_BYTES, *bytes > STEP(RESPONSE_BYTES))) {
        return false;
    }
    page->count++;
    return true;
}

/* The page ends behind the entry `last`, and others may follow. */
static void page_ends(struct op_reply *reply, struct arena *arena, const uint8_t *last,
                      uint32_t len)
{
    reply->receive.cursor = slice_of(arena_copy(arena, last, len), len);
    if (reply->receive.cursor.data == NULL) {
        out_of_memory(reply);
    }
}

static int peek_one(struct machine *m, const struct queue *q, enum message_state state,
                    struct slice key, struct slice value, struct arena *arena,
                    struct op_message *out)
{
    struct place place = {.state = state};
    uint64_t id = bytes_get_u64(key.data + key.len - 8);
    struct slot slot;

    if (state == MESSAGE_LEASED || state == MESSAGE_SCHEDULED) {
        place.due_ms = bytes_get_i64(key.data + 5);
    }
    if (slot_decode(value, &slot) != HF_OK) {
        return HF_E_CORRUPT;
    }
    if (state == MESSAGE_ACKED) {
        out->acked_at = bytes_get_i64(key.data + 4);
    }
    return read_message(m, q, id, &slot, place, arena, out);
}

/* Whether this part of a peek looks for the ready messages that have left their group. */
static bool seeks_left_group(const struct op_peek *op, const struct range *r)
{
    return op->state == MESSAGE_READY && op->group.len > 0 && r->key_len == READY_KEY_BYTES;
}

static bool peek_first(struct machine *m, const struct queue *q, const struct op_peek *op,
                       const struct range *r, struct slice from, struct slice *key,
                       struct slice *value)
{
    if (seeks_left_group(op, r)) {
        return returned_seek(m, q, RETURNED_LEFT_GROUP, from, key, value);
    }
    return op->retry ? retrying_seek(m, q, from, key, value)
                     : store_seek(m->store, r->tree, from, key, value);
}

/* The entry after `after`, under the cursor. */
static bool peek_next(struct machine *m, const struct queue *q, const struct op_peek *op,
                      const struct range *r, const uint8_t *after, struct slice *key,
                      struct slice *value)
{
    uint8_t from[GROUPED_KEY_BYTES];

    if (!op->retry && !seeks_left_group(op, r)) {
        return store_next(m->store, r->tree, key, value);
    }
    memcpy(from, after, r->key_len);
    bytes_put_u64(from + r->key_len - 8, bytes_get_u64(after + r->key_len - 8) + 1);
    return peek_first(m, q, op, r, slice_of(from, r->key_len), key, value);
}

static bool is_retry(const struct machine *m, struct slice value)
{
    struct slot slot;

    return slot_decode(value, &slot) != HF_OK ||
           standing_of(m->level, MESSAGE_SCHEDULED, &slot) == STANDING_RETRYING;
}

static bool is_selected(struct machine *m, const struct op_peek *op, uint64_t id,
                        struct slice value)
{
    struct slot slot;

    return (!op->retry || is_retry(m, value)) &&
           (op->group.len + op->tag.len == 0 || slot_decode(value, &slot) != HF_OK ||
            (tags_match(m, id, &slot, op->tag) &&
             (op->group.len == 0 || group_select_covers(m, op->group, id, &slot))));
}

/* What the page of a peek has met so far. */
struct peek_tally {
    uint64_t bytes;
    uint64_t lost; /* Damaged messages that it leaves out: see damage.h. */
};

static void peek_range(struct machine *m, const struct queue *q,
                       const struct op_peek *op, const struct range *r,
                       struct slice cursor, struct peek_tally *tally, struct arena *arena,
                       struct op_reply *reply)
{
    struct op_receive_reply *page = &reply->receive;
    struct slice start = slice_of(r->prefix, r->prefix_len);
    uint8_t from[DUE_KEY_BYTES];
    uint8_t last[GROUPED_KEY_BYTES] = {0};
    uint32_t skipped = 0;
    struct slice key;
    struct slice value;
    bool more;

    if (cursor.data != NULL) {
        start = cursor;
    } else if (r->from_ms != 0 || op->retry) {
        start = due_key(from, q->number, LANE_SCHEDULED, r->from_ms, 0);
    }
    memcpy(last, r->prefix, r->prefix_len);
    more = peek_first(m, q, op, r, start, &key, &value);
    if (more && cursor.data != NULL && slice_equal(key, cursor)) {
        more = peek_next(m, q, op, r, cursor.data, &key, &value);
    }
    while (more && in_range(r, key)) {
        uint64_t id = bytes_get_u64(key.data + r->key_len - 8);

        if (read_page_is_full(page, op->limit, tally->bytes) || STEP_REACHED(PEEK_SKIPPED, skipped)) {
            page_ends(reply, arena, last, r->key_len);
            return;
        }
        struct task_name_match task = {0};

        if (!is_purged(q, id, value) && is_selected(m, op, id, value)) {
            task = task_name_match(m, id, op->task);
            skipped += task.extra_visits;
        }
        if (task.status != HF_OK) {
            out_of_memory(reply);
            return;
        }
        if (!task.is_selected) {
            skipped++;
        } else {
            int rc = peek_one(m, q, op->state, key, value, arena,
                              &page->messages[page->count]);

            if (rc == DAMAGE_BEYOND_REPAIR) {
                skipped++;
                tally->lost++;
            } else if (rc != HF_OK) {
                damage_refuse_read(m, id, rc, arena, &reply->error);
                return;
            } else if (!read_page_takes(page, &tally->bytes)) {
                page_ends(reply, arena, last, r->key_len);
                return;
            }
        }
        memcpy(last, key.data, r->key_len);
        more = peek_next(m, q, op, r, last, &key, &value);
    }
}

/* The ready messages of one group have a part of `grouped` to themselves. Those that have left their
 * group follow. */
static void peek_ready_of_group(struct machine *m, const struct queue *q, const struct op_peek *op,
                                struct range grouped, struct arena *arena, struct op_reply *reply)
{
    const bool is_past_groups = op->cursor.len == READY_KEY_BYTES;
    const uint64_t reached = is_past_groups            ? UINT64_MAX
                             : op->cursor.data != NULL ? bytes_get_u64(op->cursor.data + 4)
                                                       : 0;
    struct range plain;
    struct peek_tally tally = {0};
    struct group_selection selection;

    group_select(m, q, op->group, &selection);
    grouped.prefix_len = 12;
    for (uint32_t i = 0; i < selection.count && reply->error.status == HF_OK &&
                         reply->receive.cursor.data == NULL;
         i++) {
        const uint64_t number = selection.groups[i].number;

        bytes_put_u64(grouped.prefix + 4, number);
        if (number >= reached) {
            peek_range(m, q, op, &grouped, number == reached ? op->cursor : (struct slice){0},
                       &tally, arena, reply);
        }
    }
    if (m->level >= LEVEL_ONE_CUSTOMER && reply->error.status == HF_OK &&
        reply->receive.cursor.data == NULL && range_of(q, MESSAGE_READY, &plain)) {
        peek_range(m, q, op, &plain, is_past_groups ? op->cursor : (struct slice){0}, &tally, arena,
                   reply);
    }
}

/* Everything in a state was looked at: the queue counts as many (I1, I20). */
static void expect_counted(struct machine *m, const struct queue *q,
                           enum message_state state, uint64_t found)
{
    const uint64_t counted[] = {
        [MESSAGE_READY] = q->ready,         [MESSAGE_LEASED] = q->leased,
        [MESSAGE_SCHEDULED] = q->scheduled, [MESSAGE_PARKED] = q->parked,
        [MESSAGE_ACKED] = q->acked,
    };

    store_expect(m->store, found == counted[state]);
}

void machine_peek(struct machine *m, const struct op_peek *op, int64_t now_ms,
                  struct arena *arena, struct op_reply *reply)
{
    const struct queue *q = queue_find(&m->queues, op->queue);

    (void)now_ms; /* a peek shows what the log decided, not what the clock says */
    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    read_peek(m, q, op, arena, reply);
}

void read_peek(struct machine *m, const struct queue *q, const struct op_peek *op,
               struct arena *arena, struct op_reply *reply)
{
    struct range r;
    struct range grouped = {.prefix_len = 0};
    struct peek_tally tally = {0};

    if (op->limit == 0 || op->limit > LIMIT_LIST) {
        (void)refuse_bounds(arena, &reply->error, HF_E_INVALID_ARGUMENT, "limit", 1,
                            LIMIT_LIST);
        return;
    }
    if (!range_of(q, op->state, &r)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "state",
                     "state must be ready, leased, scheduled, parked or acked");
        return;
    }
    if ((op->from.set || op->to.set) && op->state != MESSAGE_SCHEDULED) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT,
                     op->from.set ? "from" : "to",
                     "only SCHEDULED messages have a due time to select by");
        return;
    }
    if (op->retry && (op->state != MESSAGE_SCHEDULED || m->level < 5)) {
        (void)refuse(arena, &reply->error, m->level < 5 ? HF_E_UNSUPPORTED : HF_E_INVALID_ARGUMENT,
                     "retry", "listing retries needs the state scheduled, and cluster level 5");
        return;
    }
    r.from_ms = op->from.set ? op->from.value : 0;
    r.to_ms = op->to.set ? op->to.value : INT64_MAX;
    if (op->state == MESSAGE_READY) {
        grouped = r;
        bytes_put_u32(grouped.prefix, q->number | GROUPED_BIT);
        grouped.key_len = GROUPED_KEY_BYTES;
    }
    if (op->state == MESSAGE_READY &&
        (op->cursor.len == GROUPED_KEY_BYTES || (op->group.len > 0 && op->cursor.data == NULL))) {
        r = grouped;
    }
    if (op->cursor.data != NULL &&
        (!in_range(&r, op->cursor) ||
         (r.from_ms != 0 && bytes_get_i64(op->cursor.data + 5) < r.from_ms))) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not from a peek of this queue and state");
        return;
    }
    reply->receive.messages =
        arena_get(arena, op->limit * sizeof *reply->receive.messages);
    if (reply->receive.messages == NULL) {
        out_of_memory(reply);
        return;
    }
    if (op->state == MESSAGE_READY && op->group.len > 0) {
        peek_ready_of_group(m, q, op, grouped, arena, reply);
        return;
    }
    peek_range(m, q, op, &r, op->cursor, &tally, arena, reply);
    if (op->state == MESSAGE_READY && r.key_len != GROUPED_KEY_BYTES &&
        reply->error.status == HF_OK && reply->receive.cursor.data == NULL &&
        q->grouped > 0) {
        const struct slice none = {NULL, 0};

        peek_range(m, q, op, &grouped, none, &tally, arena, reply); /* group after group */
    }
    if (reply->error.status == HF_OK && op->cursor.data == NULL &&
        reply->receive.cursor.data == NULL && !op->from.set && !op->to.set && !op->retry &&
        op->group.len + op->tag.len + op->task.len == 0) {
        expect_counted(m, q, op->state, reply->receive.count + tally.lost);
    }
}

void read_peek_ranges(const struct queue *q, const struct op_peek *op, struct place_ranges *out)
{
    uint8_t from[DUE_KEY_BYTES];
    struct range r;

    if (!range_of(q, op->state, &r)) {
        return;
    }
    if (op->retry) {
        const struct slice due =
            op->cursor.len == DUE_KEY_BYTES
                ? op->cursor
                : due_key(from, q->number, LANE_SCHEDULED, op->from.set ? op->from.value : 0, 0);

        place_ranges_add(out, q, TREE_RETRYING,
                         retrying_key_of_due((uint8_t[RETRYING_KEY_BYTES]){0}, due));
        return;
    }
    if (op->state == MESSAGE_READY && op->group.len > 0) { /* Those that have left their group. */
        returned_add_range(q, RETURNED_LEFT_GROUP,
                           op->cursor.len == READY_KEY_BYTES ? op->cursor
                                                             : slice_of(r.prefix, r.prefix_len),
                           out);
        return;
    }
    place_ranges_add(out, q, r.tree,
                     op->cursor.data != NULL ? op->cursor
                     : op->from.set ? due_key(from, q->number, LANE_SCHEDULED, op->from.value, 0)
                                    : slice_of(r.prefix, r.prefix_len));
    if (op->state == MESSAGE_READY && op->cursor.len != GROUPED_KEY_BYTES) {
        bytes_put_u32(from, q->number | GROUPED_BIT);
        place_ranges_add(out, q, TREE_READY, slice_of(from, 4));
    }
}

/* ---- get ---- */

/* One message, behind those that the page has; refusals go to reply->error. */
static bool get_one(struct machine *m, struct queue *q, struct message_id id,
                    struct arena *arena, struct op_reply *reply)
{
    struct op_message *out = &reply->receive.messages[reply->receive.count];
    struct lookup found;
    int rc;

    if (lookup_message(m, q, id, arena, &found, &reply->error) != HF_OK) {
        return false;
    }
    if (!found.exact) {
        lookup_lease(m, q, id.low, &found);
    }
    rc = read_message(m, q, id.low, &found.slot, found.place, arena, out);
    if (rc != HF_OK) {
        damage_refuse_read(m, id.low, rc, arena, &reply->error);
        return false;
    }
    if (!found.exact) {
        out->version = 0; /* it stands with the lease, which only the receipt finds */
    }
    return true;
}

/* False: the queue keeps no acked message with this id, and the reply is unchanged. */
static bool get_acked(struct machine *m, struct queue *q, struct message_id id,
                      struct arena *arena, struct op_reply *reply)
{
    struct op_message *out = reply->receive.messages;
    struct message message;
    struct slot slot;
    int rc;

    if (!acked_find(m, q, id.low, &slot) || place_is_purged(q, id.low, &slot) ||
        !message_peek(m->store, id.low, &message) ||
        (id.high != 0 && id.high != machine_message_id(m, message.sent_ms, id.low).high)) {
        return false;
    }
    (void)acked_when(m, q, id.low, &out->acked_at);
    rc = read_message(m, q, id.low, &slot, (struct place){.state = MESSAGE_ACKED}, arena, out);
    if (rc != HF_OK) {
        damage_refuse_read(m, id.low, rc, arena, &reply->error);
    }
    reply->receive.count = rc == HF_OK;
    return true;
}

static void refuse_key(struct machine *m, const struct queue *q, struct slice key,
                       struct arena *arena, struct op_error *error)
{
    uint64_t id;
    const struct queue *to = failed_find_key(m, q, key, &id);
    char shown[65];

    refuse_printable(key, shown);
    if (to == NULL) {
        (void)refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, "key",
                     "no message in this %s has the key %s", queue_noun(q), shown);
        return;
    }
    error->gone = GONE_DEAD_LETTERED;
    error->moved_to = refuse_text(arena, "%.*s", (int)to->name_len, (const char *)to->name);
    (void)refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, "key",
                 "the message with the key %s was dead-lettered to the queue %.*s", shown,
                 (int)to->name_len, (const char *)to->name);
}

/* A page of the messages of a key; those that were purged are passed over. */
static void get_keyed(struct machine *m, struct queue *q, const struct op_get *op,
                      struct arena *arena, struct op_reply *reply)
{
    struct op_receive_reply *page = &reply->receive;
    uint64_t id = op->cursor.data != NULL ? bytes_get_u64(op->cursor.data) : 0;
    uint64_t bytes = 0;
    uint8_t last[8];

    for (uint32_t seen = 0; keys_next(m, q->number, op->key, &id); seen++) {
        if (read_page_is_full(page, op->limit, bytes) || STEP_REACHED(GET_KEYED, seen)) {
            page_ends(reply, arena, last, sizeof last);
            return;
        }
        if (get_one(m, q, (struct message_id){0, id}, arena, reply)) {
            if (!read_page_takes(page, &bytes)) {
                page_ends(reply, arena, last, sizeof last);
                return;
            }
        } else if (reply->error.status != HF_E_MESSAGE_NOT_FOUND) {
            return;
        }
        bytes_put_u64(last, id);
        memset(&reply->error, 0, sizeof reply->error);
    }
    if (page->count == 0 && op->cursor.data == NULL) {
        refuse_key(m, q, op->key, arena, &reply->error);
    }
}

void machine_get(struct machine *m, const struct op_get *op, struct arena *arena,
                 struct op_reply *reply)
{
    struct queue *q = queue_find(&m->queues, op->queue);

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    read_get(m, q, op, arena, reply);
}

void read_get(struct machine *m, struct queue *q, const struct op_get *op,
              struct arena *arena, struct op_reply *reply)
{
    uint32_t limit = op->has_id ? 1 : op->limit;

    if (limit == 0 || limit > LIMIT_LIST) {
        (void)refuse_bounds(arena, &reply->error, HF_E_INVALID_ARGUMENT, "limit", 1,
                            LIMIT_LIST);
        return;
    }
    if (op->cursor.data != NULL && op->cursor.len != 8) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    reply->receive.messages = arena_get(arena, limit * sizeof *reply->receive.messages);
    if (reply->receive.messages == NULL) {
        out_of_memory(reply);
        return;
    }
    if (op->has_id && op->include_acked && get_acked(m, q, op->id, arena, reply)) {
        return;
    }
    if (op->has_id) {
        reply->receive.count = get_one(m, q, op->id, arena, reply);
    } else {
        get_keyed(m, q, op, arena, reply);
    }
}

bool machine_knows_attempt(struct machine *m, const struct op_receive *op)
{
    const struct queue *q = queue_find(&m->queues, op->queues[0]);

    return q != NULL && op->attempt.data != NULL &&
           attempt_known(m, q->number, op->attempt);
}

/* Without a default, so that the compiler names a read that has no row. */
static void answer_read(struct machine *m, const struct op_request *request, int64_t now_ms,
                        struct arena *arena, struct op_reply *reply)
{
    if (frozen_check(m, request, arena, &reply->error) != HF_OK ||
        quarantine_check(m, request, arena, &reply->error) != HF_OK) {
        return;
    }
    if (op_is_dry_run(request)) {
        machine_change_failed(m, request, arena, reply);
        return;
    }
    switch (request->op) {
#define ROW(name, function, ...)                                                       \
    case OP_##name:                                                                    \
        function(m, __VA_ARGS__, arena, reply);                                        \
        return
        ROW(QUEUE_SHOW, machine_queue_show, &request->queue_show, now_ms);
        ROW(QUEUE_LIST, machine_queue_list, &request->queue_list, now_ms);
        ROW(QUEUE_CONTENTS, machine_queue_contents, &request->queue_contents);
        ROW(QUEUE_GROUPS, machine_queue_groups, &request->queue_groups, now_ms);
        ROW(QUEUE_KINDS, machine_queue_kinds, &request->queue_kinds);
        ROW(STATS, machine_stats, &request->stats, now_ms);
        ROW(PEEK, machine_peek, &request->peek, now_ms);
        ROW(GET, machine_get, &request->get);
        ROW(JOB_STATUS, status_read, &request->job_status);
        ROW(JOB_WAIT, status_read_for_wait, &request->job_wait);
        ROW(JOB_LIST, status_list, &request->job_list);
        ROW(BUNDLE_SHOW, bundle_show, &request->bundle_show);
        ROW(BUNDLE_LIST, bundle_list, &request->bundle_list);
        ROW(FAILED_LIST, machine_failed_list, &request->failed_list);
        ROW(RETRYING_LIST, machine_retrying_list, &request->retrying_list);
        ROW(SCHEDULE_COUNT, machine_schedule_count, &request->schedule_count);
        ROW(RECUR_LIST, machine_recur_list, &request->recur_list);
        ROW(REDRIVE_LIST, machine_redrive_list, &request->redrive_list);
        ROW(TOPIC_SHOW, machine_topic_show, &request->topic_show);
        ROW(TOPIC_PEEK, machine_topic_peek, &request->topic_peek);
        ROW(TOPIC_SEARCH, history_read, &request->topic_search);
        ROW(TOPIC_LIST, machine_topic_list, &request->topic_list);
        ROW(USER_LIST, machine_user_list, &request->user_list, now_ms);
        ROW(TOKEN_LIST, machine_token_list, &request->token_list);
        ROW(GRANT_LIST, machine_grant_list, &request->grant_list);
        ROW(GRANT_DEPENDENTS, machine_grant_dependents, &request->grant_dependents);
        ROW(PUSH_LIST, machine_push_list, &request->push_list, now_ms);
        ROW(FROZEN_LIST, frozen_list, &request->frozen_list);
        ROW(FROZEN_EXPORT, frozen_export, &request->frozen_export);
#undef ROW
    case OP_POLICY_LIST:
        machine_policy_list(m, &request->policy_list, arena, reply);
        return;
    case OP_EXPLAIN: /* the daemon answers, from machine_explain and its consumers */
#define CASE_READ(name)
#define CASE_LOGGED(name)     case OP_##name:
#define CASE_OTHER(name)      case OP_##name:
#define X(name, number, kind) CASE_##kind(name)
        OP_MAP(X)
#undef X
        break;
    }
    reply->error.status = HF_E_UNSUPPORTED;
}

void machine_read(struct machine *m, const struct op_request *request, int64_t now_ms,
                  struct arena *arena, struct op_reply *reply)
{
    const struct activity_scope scope = activity_begin(m, request);

    answer_read(m, request, now_ms, arena, reply);
    activity_end(m, &scope);
}
