/* reads.c: see reads.h. */
#include "raftlog/machine/preload/reads.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/preload/ids.h"
#include "raftlog/machine/preload/results.h"
#include "raftlog/machine/purge.h"
#include "raftlog/machine/read.h"
#include "raftlog/machine/routing/search.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/sweep.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/routing/backfill.h"

#include <sys/param.h>

/* Read ahead for two commands, because a sweep, a burst of timers or a redrive continues with the
 * next one. */
#define FIRE_WINDOW 2U
/* A count of the schedule is expected to meet this many messages in a part of a minute. */
#define EDGE_RECORDS 2048U

static struct walk walk_of(struct reads *r, const struct queue *q, enum walk_kind kind,
                           uint32_t messages, uint32_t window)
{
    return (struct walk){.reads = r,
                         .queue = q,
                         .kind = kind,
                         .needed_messages = messages,
                         .needed_bytes = LIMIT_BATCH_BYTES,
                         .window = window};
}

static void narrow(struct walk *w, struct walk_narrowing n)
{
    w->is_narrowed = n.tag.len + n.group.len + n.task.len + n.filter.len > 0;
    w->narrowing = n;
}

/* The start of the keys of a queue, or of one of its tags. */
static struct slice prefix_of(uint8_t key[TAGS_KEY_MAX], uint32_t queue,
                              struct slice tag)
{
    bytes_put_u32(key, queue);
    return tag.len == 0
               ? slice_of(key, 4)
               : slice_of(tags_key(key, queue, tag, 0, 0, 0).data, 5 + tag.len);
}

static uint32_t walk_line(struct reads *r, const struct demand *demand,
                          struct slice tag, uint32_t window)
{
    const struct queue *q = demand->queue;
    struct walk plain = walk_of(r, q, WALK_RECEIVE, demand->messages, window);
    struct walk grouped;
    struct walk candidates;
    uint8_t key[TAGS_KEY_MAX];
    const struct slice prefix = prefix_of(key, q->number, tag);

    plain.needed_bytes *= demand->receives;
    plain.longest_run = demand->longest_run;
    grouped = plain;
    candidates = plain;
    if (q->ready > q->grouped) {
        walk_index(&plain, tag.len > 0 ? TREE_TAGGED : TREE_READY, prefix, prefix.len,
                   UINT64_MAX);
    }
    if (q->heads > 0 && candidate_is_in_use(q)) {
        walk_groups(&candidates, TREE_HEAD,
                    candidate_prefix((uint8_t[CANDIDATE_KEY_MAX]){0}, q->number,
                                     demand->whole_groups ? (struct slice){0} : tag));
    }
    if (q->heads > 0 && tag.len > 0 && !demand->whole_groups) {
        walk_groups(&grouped, TREE_TAGGED,
                    prefix_of(key, q->number | GROUPED_BIT, tag));
    } else if (q->heads > 0) {
        walk_groups(&grouped, TREE_HEAD, slice_of(key, 4));
    }
    return (uint32_t)(plain.messages + MAX(grouped.messages, candidates.messages));
}

uint32_t reads_of_receives(struct reads *r, const struct demand *demand,
                           uint32_t window)
{
    struct slice rest = demand->filter;
    struct slice tag = {0};
    uint32_t tags = 0;
    uint32_t covered = 0;

    if (filter_is_open(rest)) {
        return walk_line(r, demand, tag, window);
    }
    while (filter_next(&rest, &tag)) {
        tags++;
    }
    /* Any one tag may supply the whole demand, so each is walked. The tags share the window for
     * reading ahead. */
    for (rest = demand->filter;
         tags > 0 && filter_next(&rest, &tag) && tag.len <= LIMIT_TAG;) {
        covered += walk_line(r, demand, tag, MAX(window / tags, MIN(window, 2))) / tags;
    }
    return covered;
}

void reads_of_sends(struct reads *r, const struct queue *q,
                    const struct op_send_entry *entries, uint32_t count)
{
    struct walk w = walk_of(r, q, WALK_MOVE, 1, 1);

    for (uint32_t i = 0; i < count; i++) {
        ids_of_send(&w, &entries[i]);
    }
}

void reads_of_settle(struct reads *r, const struct queue *q, struct slice bytes)
{
    struct walk w = walk_of(r, q, WALK_DUE, 1, 1);
    struct receipt receipt;

    if (receipt_unpack(bytes, q->salt, &receipt) == HF_OK) {
        walk_lease(&w, receipt.message, receipt.deadline_ms);
    }
}

static void walk_retention(struct walk *w)
{
    const struct queue *q = w->queue;
    uint8_t from[DUE_KEY_BYTES];

    (void)due_key(from, q->number, LANE_CHORE, 0, 0);
    w->kind = WALK_EXPIRED;
    walk_index(w, TREE_READY, slice_of(from, 4), 4, UINT64_MAX);
    if (q->parked > 0) {
        walk_index(w, TREE_PARKED, slice_of(from, 4), 4, UINT64_MAX);
    }
    w->kind = WALK_REMOVE;
    w->until.set = true;
    if (q->grouped > 0 && q->config.value[QUEUE_retention] != 0) {
        w->until.value = seen_time_latest_start(&w->reads->m->gaps, w->reads->now_ms,
                                                q->config.value[QUEUE_retention]);
        walk_index(w, TREE_DUE, slice_of(from, 5), 5, UINT64_MAX);
    }
    if (q->acked > 0) {
        w->until.value = seen_time_latest_start(&w->reads->m->gaps, w->reads->now_ms,
                                                q->config.value[QUEUE_retain_acked]);
        walk_index(w, TREE_ACKED, slice_of(from, 4), 4, UINT64_MAX);
    }
}

static uint64_t walk_old_ids(struct reads *r, const struct queue *q, uint32_t limit)
{
    struct walk w = walk_of(r, q, WALK_MOVE, limit, FIRE_WINDOW);

    if ((q->flags & QUEUE_DELETED) != 0) {
        ids_of_old_jobs(&w, INT64_MAX);
        ids_of_old_dedup_ids(&w);
    } else if (q->earliest_ms[LANE_CHORE] <= r->now_ms) {
        ids_of_old_dedup_ids(&w);
        ids_of_old_jobs(&w, r->now_ms - history_keep_ms(r->m, q) + 1);
    }
    return w.messages;
}

static uint64_t walk_backfill(struct reads *r, const struct queue *q, uint32_t limit)
{
    const struct queue *history =
        queue_reach_number(&r->m->queues, q->backfill.history);
    uint8_t from[ACKED_KEY_BYTES];

    if (history == NULL || backfill_due_ms(r->m, q) > r->now_ms) {
        return 0;
    }
    struct walk w = walk_of(r, history, WALK_SHOW, 1 + limit / 2, FIRE_WINDOW);

    w.needed_bytes = (uint64_t)limit * STORE_PAGE;
    walk_index(
        &w, TREE_ACKED,
        acked_key(from, history->number, q->backfill.next_ms, q->backfill.next_id), 4,
        UINT64_MAX);
    return w.messages;
}

uint32_t reads_of_fire(struct reads *r, const struct queue *q, uint32_t limit)
{
    static const enum lane timed[] = {LANE_LEASE, LANE_SCHEDULED, LANE_EXPIRE};
    struct walk w = walk_of(r, q, WALK_DUE, limit, FIRE_WINDOW);
    uint8_t from[SWEEP_KEY_MAX];
    enum store_tree tree;
    struct slice position;

    w.until = (struct optional_ms){true, r->now_ms};
    for (size_t i = 0; i < sizeof timed / sizeof *timed; i++) {
        if (q->earliest_ms[timed[i]] <= r->now_ms && (q->flags & QUEUE_DELETED) == 0) {
            (void)due_key(from, q->number, timed[i], 0, 0);
            walk_index(&w, TREE_DUE, slice_of(from, 5), 5, UINT64_MAX);
        }
    }
    w.until.set = false;
    if ((q->flags & (QUEUE_SWEEPING | QUEUE_DELETED)) != 0) {
        w.kind = WALK_PURGED;
        if (sweep_position(r->m, q, &tree, from, &position)) {
            walk_index(&w, tree, position, 4, UINT64_MAX);
        }
    } else if (q->earliest_ms[LANE_CHORE] <= r->now_ms) {
        walk_retention(&w);
    }
    if (r->reads_disk) {
        w.messages += walk_old_ids(r, q, limit);
    }
    if (group_state_has_gap(q)) {
        w.messages += walk_backfill(r, q, limit);
    }
    return (uint32_t)MIN(w.messages, limit);
}

/* A record of retrying.h or returned.h leads to the entry that has the slot. */
static bool visit_retry(struct walk *w, struct slice key, struct slice value)
{
    const uint64_t id = bytes_get_u64(key.data + key.len - 8);
    uint8_t room[GROUPED_KEY_BYTES];

    (void)value;
    if (returned_is_key(key)) {
        (void)walk_key(w, TREE_READY, returned_ready_key(room, key), PRELOAD_KEYS);
    } else if (key.len == RETRYING_KEY_BYTES && bytes_get_i64(key.data + 4) >= 0) {
        (void)walk_key(w, TREE_DUE,
                       due_key(room, w->queue->number, LANE_SCHEDULED,
                               bytes_get_i64(key.data + 4), id),
                       PRELOAD_KEYS);
    } else {
        return false;
    }
    if (w->kind != WALK_COUNT) {
        walk_id(w, id);
    }
    return true;
}

static void walk_ranges(struct walk *w, const struct place_ranges *ranges)
{
    for (const struct place_range *at = ranges->items;
         at < ranges->items + ranges->count; at++) {
        const bool has_sections =
            at->tree == TREE_DUE ||
            (at->tree == TREE_RETRYING && (bytes_get_u32(at->from) & GROUPED_BIT) != 0);

        w->queue = at->queue;
        w->visit = at->tree == TREE_RETRYING ? visit_retry : NULL;
        walk_index(w, at->tree, slice_of(at->from, at->len), has_sections ? 5 : 4,
                   UINT64_MAX);
    }
}

/* Any one tag may supply the whole step, so each is walked. */
static void walk_redrive_tags(const struct walk *w, const struct redrive_step *step)
{
    const struct spot *from = &step->tagged_from;
    struct slice rest = slice_of(step->filter, step->filter_len);
    uint8_t key[TAGS_KEY_MAX];
    struct slice tag;

    while (filter_next(&rest, &tag) && tag.len <= LIMIT_TAG) {
        struct walk one = *w;

        one.queue = step->tagged_queue;
        one.needed_messages =
            howmany(w->needed_messages, 1 + redrive_filter_cost(step->filter_len));
        walk_index(
            &one, TREE_TAGGED,
            tags_key(key, one.queue->number, tag, from->priority, from->at, from->id),
            5 + tag.len, UINT64_MAX);
    }
}

static void walk_redrive(struct reads *r, const struct redrive_step *step,
                         uint32_t messages)
{
    struct walk w = walk_of(r, NULL, WALK_MOVE, messages, FIRE_WINDOW);

    w.target = step->target;
    w.filtered = step->filter_len > 0;
    narrow(&w,
           (struct walk_narrowing){.filter = slice_of(step->filter, step->filter_len),
                                   .left = UINT32_MAX});
    if (step->dry_run) { /* It reads only the fields and the history of each message. */
        w.is_narrowed = true;
        w.narrowing.left = 0;
    }
    if (step->tagged_queue != NULL) {
        walk_redrive_tags(&w, step);
    }
    walk_ranges(&w, &step->ranges);
}

static void walk_redrive_count(struct reads *r, const struct op_redrive_start *op)
{
    struct redrive_step step;

    if (redrive_count_step(r->m, op, &step)) {
        walk_redrive(r, &step, step.messages);
    }
}

bool reads_of_redrives(struct reads *r, uint32_t limit)
{
    struct redrive_step step = {0};
    uint32_t due = 0;

    while (redrive_next_step(r->m, r->now_ms, &step)) {
        due++;
    }
    for (step.number = 0; due > 0 && redrive_next_step(r->m, r->now_ms, &step);) {
        walk_redrive(r, &step, MIN(step.messages, 1 + limit / due));
    }
    return due > 0;
}

static void walk_keyed(struct walk *w, struct slice key, uint64_t first_id)
{
    uint8_t at[KEYED_BYTES_MAX];

    key = keys_index_key(at, w->queue->number, key, first_id);
    walk_index(w, TREE_KEY, key, key.len - 8, UINT64_MAX);
}

static void walk_named(struct walk *w, uint64_t id, struct slice key,
                       struct slice cursor)
{
    if (key.len == 0) {
        walk_id(w, id);
    } else {
        walk_keyed(w, key, (cursor.len >= 8 ? bytes_get_u64(cursor.data) : 0) + 1);
    }
}

static void walk_modify(struct reads *r, const struct queue *q, struct op_modify op)
{
    struct walk w = walk_of(r, q, op.kind == MODIFY_CANCEL ? WALK_REMOVE : WALK_MOVE,
                            LIMIT_BATCH, FIRE_WINDOW);

    results_of_cancel(&w, &op);
    walk_named(&w, op.id.low, op.key, op.cursor);
}

static void walk_selection(struct walk *w, struct queue *q, enum failed_set set,
                           struct failed_filter filter, struct slice cursor)
{
    struct failed_ranges ranges = {0};

    narrow(w, (struct walk_narrowing){.tag = filter.tag,
                                      .group = filter.group,
                                      .task = filter.task,
                                      .left = w->kind == WALK_SHOW ? w->narrowing.left
                                                                   : UINT32_MAX});
    failed_ranges(w->reads->m, q, set, filter, cursor, &ranges);
    for (uint32_t i = 0; i < ranges.keyed_count; i++) {
        w->queue = ranges.keyed[i].queue;
        walk_keyed(w, filter.key, ranges.keyed[i].next_id);
    }
    walk_ranges(w, &ranges.places);
}

static void walk_failed(struct walk *w, struct queue *q,
                        const struct op_failed_entry *entries, uint32_t count,
                        struct failed_filter filter, struct slice cursor)
{
    const struct queue *holder = dead_letter_queue(w->reads->m, q);

    w->queue = holder != NULL ? holder : q;
    for (uint32_t i = 0; i < count; i++) {
        walk_id(w, entries[i].id.low);
    }
    if (count == 0) {
        walk_selection(w, q, FAILED_DEAD, filter, cursor);
    }
}

/* The walk for a page of a list. It allows for more bytes, because the list also reads the first
 * message that no longer fits. */
static struct walk page_of(struct reads *r, const struct queue *q, uint32_t limit)
{
    struct walk w = walk_of(r, q, WALK_SHOW, limit, 1);

    w.needed_bytes += w.needed_bytes / 8;
    return w;
}

/* One more is read, because the cursor names the last message of the previous page. */
static struct walk peek_page_of(struct reads *r, const struct queue *q,
                                const struct op_peek *op)
{
    struct walk w = page_of(r, q, op->limit + 1);

    narrow(&w, (struct walk_narrowing){.tag = op->tag,
                                       .group = op->group,
                                       .task = op->task,
                                       .left = op->limit + 1});
    w.needed_messages += w.is_narrowed ? STEP(PEEK_SKIPPED) : 0;
    return w;
}

static void walk_job(struct reads *r, const struct queue *q, uint64_t id,
                     struct slice key)
{
    struct walk w = page_of(r, q, 1);

    ids_of_job(&w, id, key, 1);
    (void)ids_of_bundle(&w, key);
    walk_named(&w, id, key, (struct slice){0});
}

/* Request a part of an index whose messages are not read. */
static void load_index(struct walk *w, enum store_tree tree, struct slice from,
                       uint32_t records)
{
    (void)walk_load(w,
                    &(struct preload_range){.tree = tree,
                                            .from = from,
                                            .prefix_bytes = tree == TREE_DUE ? 5 : 4,
                                            .records = records},
                    0);
}

static void walk_contents(struct walk *w, const struct op_queue_contents *op)
{
    struct place_ranges ranges = {0};

    read_peek_ranges(
        w->queue, &(struct op_peek){.state = op->state, .cursor = op->cursor}, &ranges);
    for (uint32_t i = 0; i < ranges.count; i++) {
        load_index(w, ranges.items[i].tree,
                   slice_of(ranges.items[i].from, ranges.items[i].len),
                   STEP(CONTENTS_RECORDS));
    }
}

/* Whole minutes are counted in advance. The messages of other spans are counted one by one. */
static void walk_schedule(struct walk *w, const struct op_schedule_count *op)
{
    const struct queue *q = w->queue;
    const int64_t from_ms = op->from.set ? op->from.value : 0;
    uint8_t key[DUE_KEY_BYTES];

    if (op->bucket_ms != 0 || op->from.set || op->to.set) {
        load_index(w, TREE_PLAN,
                   plan_key(key, q->number, q->floor_id, PLAN_MINUTE,
                            (uint32_t)(from_ms / PLAN_MINUTE_MS)),
                   LIMIT_BUCKETS);
    }
    if (from_ms % PLAN_MINUTE_MS != 0 || op->bucket_ms % PLAN_MINUTE_MS != 0) {
        load_index(w, TREE_DUE, due_key(key, q->number, LANE_SCHEDULED, from_ms, 0),
                   EDGE_RECORDS);
    }
    if (op->to.set && op->to.value % PLAN_MINUTE_MS != 0) {
        load_index(w, TREE_DUE,
                   due_key(key, q->number, LANE_SCHEDULED,
                           op->to.value - op->to.value % PLAN_MINUTE_MS, 0),
                   EDGE_RECORDS);
    }
}

static void walk_reclaim(struct walk *w, const struct op_reclaim *op)
{
    const int64_t from_ms = op->cursor.len >= 8 ? bytes_get_i64(op->cursor.data) : 0;
    uint8_t key[DUE_KEY_BYTES];

    if (op->has_id) {
        walk_id(w, op->id.low);
    } else if (from_ms >= 0) {
        load_index(w, TREE_DUE, due_key(key, w->queue->number, LANE_LEASE, from_ms, 0),
                   STEP(RECLAIM_LEASES));
    }
}

static void walk_retrying_change(struct walk *w, struct queue *q,
                                 const struct op_retrying_change *op)
{
    w->kind = WALK_REMOVE;
    for (uint32_t i = 0; i < op->count; i++) {
        walk_id(w, op->entries[i].id.low);
    }
    if (op->count == 0) {
        walk_selection(w, q, failed_retrying_set(w->reads->m, op->include_ready),
                       FAILED_FILTER_OF(op), op->cursor);
    }
}

static struct walk failed_page_of(struct reads *r, const struct queue *q,
                                  struct failed_filter filter, bool by_error,
                                  uint32_t limit)
{
    if (failed_filter_reads_records(filter)) {
        struct walk w = page_of(r, q, failed_list_visits(filter));

        w.narrowing.left = by_error ? 0 : limit + 1;
        return w;
    }
    return by_error ? walk_of(r, q, WALK_COUNT, failed_list_visits(filter), 1)
                    : page_of(r, q, limit + 1);
}

static void walk_held(struct reads *r, const struct queue *q,
                      const struct op_topic_peek *op)
{
    struct walk w = page_of(r, q, op->limit + 1);
    struct place_ranges ranges = {0};

    if (op->has_id || op->key.len > 0) {
        walk_named(&w, op->id.low, op->key, op->cursor);
    } else if (!op->prepared) {
        read_peek_ranges(q,
                         &(struct op_peek){.state = MESSAGE_SCHEDULED,
                                           .cursor = op->cursor,
                                           .from = op->from},
                         &ranges);
        walk_ranges(&w, &ranges);
    }
}

/* Returns whether the filters that the walk will test are in memory. */
static bool load_filters(struct walk *w, const struct history_walk *kept)
{
    uint8_t from[HISTORY_FILTER_KEY_BYTES];

    return kept->filters_left == 0 || kept->high == 0 ||
           walk_load(w,
                     &(struct preload_range){.tree = TREE_ACKED_AT,
                                             .from = history_filter_key(
                                                 from, kept->history, kept->high - 1),
                                             .prefix_bytes = 4,
                                             .records = kept->filters_left},
                     0);
}

/* A preload cannot go backwards, so the few pages of ids that a step needs are read on the loop. */
static void walk_history_backwards(struct walk *w, const struct search *s)
{
    struct history_walk kept;
    uint64_t id;

    if (!search_open_walk(s, &kept) || !load_filters(w, &kept)) {
        return;
    }
    w->queue = kept.history;
    while (w->messages < w->needed_messages && w->bytes < w->needed_bytes &&
           history_walk_next(&kept, &id) == HISTORY_MESSAGE) {
        walk_kept(w, id);
    }
}

/* A search that wants every message ends with its page. */
static void walk_search(struct reads *r, const struct search *s, uint32_t limit)
{
    const struct queue *timers = s->parts[SEARCH_TIMERS].queue;
    const struct slice name = s->key.len > 0 ? s->key : s->id_text;
    struct walk w = name.len > 0 ? walk_of(r, NULL, WALK_SEARCH, STEP(PEEK_SKIPPED), 1)
                                 : page_of(r, NULL, limit + 1);
    struct place_ranges ranges = {0};

    if (timers != NULL && s->position == SEARCH_TIMERS && name.len <= LIMIT_KEY) {
        struct walk held = page_of(r, timers, limit);

        walk_named(&held, 0, name, (struct slice){0});
    }
    search_ranges(s, &ranges);
    walk_ranges(&w, &ranges);
    walk_history_backwards(&w, s);
}

static void walk_topic_search(struct reads *r, const struct op_topic_search *op)
{
    struct search s;

    if (search_open_topic(&s, r->m, op)) {
        walk_search(r, &s, op->limit);
    }
}

static void walk_explain(struct reads *r, struct queue *q, const struct op_explain *op)
{
    struct search s;

    if (op->key.len <= LIMIT_KEY) {
        walk_job(r, q, op->id.low, op->key);
    }
    if (search_may_help(r->m, q, op) && search_open_queue(&s, r->m, q, op)) {
        walk_search(r, &s, 1);
    }
}

void reads_of_holder(struct reads *r, uint64_t id)
{
    struct walk w = page_of(r, NULL, 1);
    uint8_t key[8];
    bool knows_move;

    bytes_put_u64(key, id);
    knows_move = walk_key(&w, TREE_MOVED, slice_of(key, sizeof key), PRELOAD_KEYS);
    if (walk_key(&w, TREE_MSG, slice_of(key, sizeof key), PRELOAD_HEADS) &&
        knows_move) {
        w.queue = place_queue(r->m, id);
    }
    if (w.queue != NULL) {
        walk_id(&w, id);
    }
}

void reads_of_request(struct reads *r, struct queue *q, const struct op_request *op)
{
    struct walk w = walk_of(r, q, WALK_MOVE, LIMIT_FIRE, FIRE_WINDOW);
    struct place_ranges ranges = {0};

    switch (op->op) {
    case OP_MODIFY:
    case OP_TOPIC_MODIFY:
        walk_modify(r, q,
                    op->op == OP_MODIFY ? op->modify : op_as_modify(&op->topic_modify));
        break;
    case OP_QUEUE_PURGE:
        w.kind = WALK_REMOVE;
        if (op->queue_purge.history) {
            ids_of_old_jobs(&w, op->queue_purge.before.set
                                    ? op->queue_purge.before.value
                                    : INT64_MAX);
        } else {
            narrow(&w, (struct walk_narrowing){.tag = op->queue_purge.tag,
                                               .left = UINT32_MAX});
            purge_ranges(r->m, q, &op->queue_purge, &ranges);
        }
        break;
    case OP_QUEUE_PURGE_GROUP:
        w.kind = WALK_REMOVE;
        purge_group_ranges(r->m, q, &op->queue_purge_group, &ranges);
        break;
    case OP_REDRIVE_START:
        walk_redrive_count(r, &op->redrive_start);
        break;
    case OP_REPLAY:
        w.filtered = op->replay.due_from.set;
        acked_replay_ranges(q, &op->replay, &ranges);
        break;
    case OP_KICK:
        if (op->kick.has_id) {
            walk_id(&w, op->kick.id.low);
        }
        w.needed_messages = op->kick.has_id ? 0 : op->kick.count;
        read_peek_ranges(q, &(struct op_peek){.state = MESSAGE_PARKED}, &ranges);
        break;
    case OP_FAILED_RETRY:
        walk_failed(&w, q, op->failed_retry.entries, op->failed_retry.count,
                    FAILED_FILTER_OF(&op->failed_retry), op->failed_retry.cursor);
        break;
    case OP_FAILED_DELETE:
        w.kind = WALK_REMOVE;
        walk_failed(&w, q, op->failed_delete.entries, op->failed_delete.count,
                    FAILED_FILTER_OF(&op->failed_delete), op->failed_delete.cursor);
        break;
    case OP_FAILED_LIST:
        w = failed_page_of(r, q, FAILED_LIST_FILTER_OF(&op->failed_list),
                           op->failed_list.by_error, op->failed_list.limit);
        walk_selection(&w, q, FAILED_DEAD, FAILED_LIST_FILTER_OF(&op->failed_list),
                       op->failed_list.cursor);
        break;
    case OP_PEEK:
        w = peek_page_of(r, q, &op->peek);
        read_peek_ranges(q, &op->peek, &ranges);
        break;
    case OP_GET:
        w = page_of(r, q, op->get.limit);
        walk_named(&w, op->get.id.low, op->get.key, op->get.cursor);
        break;
    case OP_QUEUE_CONTENTS:
        walk_contents(&w, &op->queue_contents);
        break;
    case OP_SCHEDULE_COUNT:
        walk_schedule(&w, &op->schedule_count);
        break;
    case OP_RECLAIM:
        walk_reclaim(&w, &op->reclaim);
        break;
    case OP_RETRYING_LIST:
        w = failed_page_of(r, q, FAILED_LIST_FILTER_OF(&op->retrying_list),
                           op->retrying_list.by_error, op->retrying_list.limit);
        walk_selection(
            &w, q, failed_retrying_set(r->m, op->retrying_list.include_ready),
            FAILED_LIST_FILTER_OF(&op->retrying_list), op->retrying_list.cursor);
        break;
    case OP_RETRYING_CHANGE:
        walk_retrying_change(&w, q, &op->retrying_change);
        break;
    case OP_TOPIC_PEEK:
        walk_held(r, q, &op->topic_peek);
        break;
    case OP_JOB_STATUS:
        walk_job(r, q, op->job_status.id.low, op->job_status.key);
        break;
    case OP_JOB_WAIT:
        walk_job(r, q, op->job_wait.id.low, op->job_wait.key);
        break;
    case OP_EXPLAIN:
        walk_explain(r, q, &op->explain);
        break;
    case OP_TOPIC_SEARCH:
        walk_topic_search(r, &op->topic_search);
        break;
    case OP_JOB_LIST:
        ids_of_job_list(&w, &op->job_list);
        break;
    case OP_BUNDLE_OPEN:
        (void)ids_of_bundle(&w, op->bundle_open.bundle);
        break;
    case OP_BUNDLE_CLOSE:
        (void)ids_of_bundle(&w, op->bundle_close.bundle);
        break;
    case OP_BUNDLE_CANCEL:
        (void)ids_of_bundle(&w, op->bundle_cancel.bundle);
        break;
    case OP_BUNDLE_SHOW:
        (void)ids_of_bundle(&w, op->bundle_show.bundle);
        break;
    default:
        break;
    }
    walk_ranges(&w, &ranges);
}
