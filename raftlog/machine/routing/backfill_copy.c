/* backfill_copy.c: see backfill_copy.h. */
#include "raftlog/machine/routing/backfill_copy.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/routing/match.h"
#include "raftlog/machine/routing/notice.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/lease/requeue.h"

#include <sys/param.h>

/* How far a queue that is short of room is kept ahead of its consumers, by the charge. */
#define FEW_BYTES (128U << 10)
/* Below this level, a detached group with AMPLE_MESSAGES ready ones takes a step only after a sign of
 * life. But all of those may wait behind one failing message. */
#define LEVEL_COPIES_FREELY 9U
#define AMPLE_MESSAGES      1024U
/* A detached group copies freely if its budget has room for this many gaps of its size. */
#define GAPS_PER_BUDGET 4U
/* An old copy is searched among this many messages of its position. */
#define NEIGHBOURS 4U
/* From this level on, an old copy is also found while it is due but still scheduled. */
#define LEVEL_REPLACES_OVERDUE 11U
/* A purge has space for removals only, so a copy counts as this many of them. */
#define REMOVALS_PER_COPY 8U

struct step {
    struct machine *m;
    struct queue *q;
    struct queue *history;
    struct topic_subscription subscription; /* It is empty for a detached queue. */
    uint32_t cost;
    bool ignores_room;
};

/* ---- how much ---- */

static bool gap_fits(const struct step *s)
{
    if (!s->q->has_budget || s->history->acked == 0) {
        return true;
    }
    if (!group_state_lacks_subscription(s->q)) {
        return !budget_is_nearly_used(s->m, s->q);
    }
    const uint64_t mean = queue_retained_bytes(s->history) / s->history->acked;

    return budget_admits(s->m, NULL, s->q,
                         GAPS_PER_BUDGET * mean * backfill_lag(s->m, s->q));
}

/* The charge that this step should add. The last message may exceed it. */
static uint64_t wanted_bytes(const struct step *s, bool saves_space)
{
    const struct queue *q = s->q;
    /* All ready messages may wait for others of their message groups. A filter may match none of
     * them either, and then only the renewals of its consumers show that they want more. */
    const bool starves = (queue_available(q) == 0 && q->leased == 0) ||
                         group_state_has(q, GROUP_RENEWED);

    if (group_state_rests(q)) {
        return q->ready == 0 ? 1 : 0;
    }
    if (saves_space || !gap_fits(s)) {
        const uint64_t mean = queue_backlog_bytes(q) / MAX(queue_messages(q), 1);

        return starves || mean * q->ready < FEW_BYTES ? FEW_BYTES : 0;
    }
    return s->m->level >= LEVEL_COPIES_FREELY || starves || q->ready < AMPLE_MESSAGES ||
                   group_state_has(q, GROUP_DELIVERED) ||
                   !group_state_lacks_subscription(q)
               ? UINT64_MAX
               : 0;
}

/* The charge that this step must add even without room, so that the consumers can go on. */
static uint64_t needed_bytes(const struct step *s, bool saves_space)
{
    struct queue *q = s->q;
    int64_t oldest_ms;

    /* During a sweep, the result of oldest_ready depends on what this node remembers. */
    if (group_state_lacks_subscription(q) || (q->flags & QUEUE_SWEEPING) != 0 ||
        !oldest_ready(s->m, q, &oldest_ms)) {
        return 0;
    }
    const bool is_tight =
        saves_space || (q->has_budget && budget_is_overdrawn(s->m, q));

    if (oldest_ms >= backfill_barrier_ms(s->m, q)) {
        return is_tight && q->leased > 0 ? 0 : FEW_BYTES;
    }
    /* A priority, a turn or a filter has put a later message first. */
    return group_state_has(q, GROUP_STUCK) && !is_tight ? UINT64_MAX : 0;
}

/* An empty queue takes any message, so that none can stop it for ever. */
static bool has_room(const struct step *s, const struct slot *kept)
{
    return s->ignores_room || queue_messages(s->q) == 0 ||
           (admit_stored(s->m, s->q, SOURCE_REPLAY, NULL, 0, kept) == ADMIT_YES &&
            !(s->q->has_budget && budget_is_overdrawn(s->m, s->q)));
}

/* ---- messages that the queue still has ----
 *
 * A reset meets messages that were never consumed. Such a copy is replaced, because messages with
 * one position are delivered in the order of their ids. The old copies are met in that order too, so
 * the one that is wanted is among the first of its position. */

/* `from` is a key that ends with the id 0. Returns the id of the copy, or 0. */
static uint64_t find_copy(struct machine *m, enum store_tree tree, struct slice from,
                          uint64_t original)
{
    const uint32_t prefix = from.len - 8;
    struct message message;
    struct slice key;
    struct slice value;
    bool more = store_seek(m->store, tree, from, &key, &value);

    for (uint32_t i = 0; i < NEIGHBOURS && more && key.len == from.len &&
                         memcmp(key.data, from.data, prefix) == 0;
         i++) {
        const uint64_t id = bytes_get_u64(key.data + prefix);

        if (message_peek(m->store, id, &message) && message.original == original) {
            return id;
        }
        more = store_next(m->store, tree, &key, &value);
    }
    return 0;
}

/* Returns whether the queue had a copy that is ready or scheduled. */
static bool remove_old_copy(const struct step *s, const struct message *copy)
{
    struct machine *m = s->m;
    struct queue *q = s->q;
    const enum lane lane = copy->position_ms > m->now_ms ? LANE_SCHEDULED : LANE_CHORE;
    uint8_t ready[READY_KEY_BYTES];
    uint8_t due[DUE_KEY_BYTES];
    struct place place;
    struct slot slot;
    uint64_t id =
        find_copy(m, TREE_READY,
                  ready_key(ready, q->number, copy->priority, copy->position_ms, 0),
                  copy->original);

    if (id == 0) { /* LANE_CHORE lists the ready messages that have a group. */
        id = find_copy(m, TREE_DUE, due_key(due, q->number, lane, copy->position_ms, 0),
                       copy->original);
    }
    if (id == 0) {
        id = find_copy(m, TREE_AGE, requeue_key(ready, q->number, copy->position_ms, 0),
                       copy->original);
    }
    if (id == 0 && m->level >= LEVEL_REPLACES_OVERDUE && lane != LANE_SCHEDULED &&
        q->scheduled > 0) { /* No FIRE may have reached it yet. */
        id = find_copy(m, TREE_DUE,
                       due_key(due, q->number, LANE_SCHEDULED, copy->position_ms, 0),
                       copy->original);
    }
    if (id == 0 || !place_find(m, q, id, &slot, &place) ||
        place.state == MESSAGE_LEASED) {
        return false;
    }
    place_drop(m, q, place.state);
    (void)ending_remove(m, q, id, &slot, &(struct ending){.kind = ENDING_PURGED});
    q->purged++;
    return true;
}

/* ---- one message ---- */

bool backfill_lacks(const struct queue *q, uint64_t id, const struct slot *kept)
{
    return !topic_history_is_recalled(kept) &&
           (id >= q->backfill.whole_from_id ||
            kept->position_ms >= q->backfill.due_from_ms);
}

bool backfill_will_copy(const struct queue *q, uint64_t id, const struct slot *kept,
                        int64_t routed_ms)
{
    const struct queue_backfill *b = &q->backfill;

    return group_state_has_gap(q) && backfill_reaches(q, routed_ms) &&
           (routed_ms != b->next_ms ? routed_ms > b->next_ms : id >= b->next_id) &&
           backfill_lacks(q, id, kept);
}

static bool is_wanted(struct step *s, const struct op_send_entry *e)
{
    struct match match;
    uint64_t work = 0;

    match_init(&match, e);
    const bool wanted =
        s->subscription.queue == NULL || match_wants(&match, &s->subscription, &work);

    s->cost += (uint32_t)(work / MATCH_WORK_PER_RECORD);
    return wanted;
}

/* A message without a delay of its own gets that of the queue. */
static int64_t position_in(const struct queue *q, int64_t position_ms,
                           int64_t routed_ms)
{
    return position_ms != routed_ms ? position_ms
                                    : routed_ms + MIN(q->config.value[QUEUE_delay],
                                                      q->config.value[QUEUE_max_delay]);
}

/* Give the header of the history's copy what depends on the queue, except for its position. */
static void adapt_copy(const struct step *s, struct message *copy,
                       const struct slot *kept, const struct op_send_entry *e)
{
    if (!topic_history_has_priority(kept)) {
        copy->priority = (uint32_t)s->q->config.value[QUEUE_priority_default];
    }
    copy->notice = s->subscription.notice.len > 0 ? s->subscription.notice
                                                  : notice_plain(e->attributes);
}

/* `copy` begins as the header of the history's copy. Returns false if the queue has no room. */
static bool add_copy(struct step *s, struct message *copy, const struct slot *kept,
                     const struct op_send_entry *e, int64_t routed_ms)
{
    struct queue *q = s->q;
    struct slice keys[LIMIT_KEYS];

    adapt_copy(s, copy, kept, e);
    copy->position_ms = position_in(q, copy->position_ms, routed_ms);
    const bool replaces =
        !group_state_lacks_subscription(q) && remove_old_copy(s, copy);

    if (!replaces && !has_room(s, kept)) {
        return false;
    }
    send_late_copy(s->m, q, e, copy);
    q->backfill.copied += !replaces;
    s->cost += (replaces ? 2 : 1) * (1 + keys_distinct(e->keys, keys) / KEYS_PER_UNIT);
    return true;
}

static int read_kept(const struct step *s, uint64_t id, struct arena *arena,
                     struct message *header, struct op_send_entry *e, bool *is_damaged)
{
    BLAME(s->m, s->history->number);
    struct publish_source source = {0};
    const int rc = message_peek(s->m->store, id, header)
                       ? publish_read(s->m, header->original, arena, e, &source)
                       : HF_E_CORRUPT;

    if (rc != HF_OK) {
        store_fail(s->m->store, rc);
    }
    header->sent_ms = source.sent_ms;
    *is_damaged = source.checksum_error != 0;
    return rc;
}

/* A damaged message fails the store instead, because the filter may have rejected the damage. */
static bool pass_over(const struct step *s, bool is_damaged)
{
    BLAME(s->m, s->history->number);

    if (is_damaged) {
        store_fail(s->m->store, HF_E_CORRUPT);
    }
    return !is_damaged;
}

/* Returns false if the step must end before this message. */
static bool visit(struct step *s, uint64_t id, const struct slot *kept,
                  int64_t routed_ms)
{
    struct op_send_entry e;
    struct message header;
    struct arena arena;
    bool is_damaged;

    arena_init(&arena, STEP(MESSAGE_ARENA_BYTES));
    const bool passed = read_kept(s, id, &arena, &header, &e, &is_damaged) == HF_OK &&
                        (is_wanted(s, &e) ? add_copy(s, &header, kept, &e, routed_ms)
                                          : pass_over(s, is_damaged));

    arena_done(&arena);
    s->cost += 1 + (kept->bytes + kept->side_bytes) / STORE_PAGE;
    return passed;
}

/* ---- the step ---- */

static void count_missed(struct queue *q, const struct queue *history)
{
    const uint64_t oldest = history->sent - history->acked;
    const uint64_t end =
        backfill_gap_is_open(q) ? oldest : MIN(oldest, q->backfill.until_number);

    if (q->backfill.number < end) {
        q->expired += group_state_has(q, GROUP_BY_TIME) ? 0 : end - q->backfill.number;
        q->backfill.number = end;
    }
}

/* Returns false if the store has failed. */
static bool begin_step(struct step *s)
{
    const struct slice topic = slice_of(s->history->name, s->history->name_len);

    count_missed(s->q, s->history);
    return group_state_lacks_subscription(s->q) ||
           topic_load_subscription(s->m, topic, s->q, &s->subscription);
}

static bool find_next(struct machine *m, const struct queue *q,
                      const struct queue *history, int64_t *routed_ms, uint64_t *id,
                      struct slot *kept)
{
    BLAME(m, history->number);
    const struct queue_backfill *b = &q->backfill;

    return acked_oldest(m, history, b->next_ms, b->next_id, routed_ms, id, kept) &&
           backfill_reaches(q, *routed_ms);
}

int64_t backfill_copy_next_position_ms(struct machine *m, const struct queue *q,
                                       const struct queue *history)
{
    int64_t routed_ms = q->backfill.next_ms;
    struct slot kept;
    uint64_t id;

    return queue_is_frozen(history) || find_next(m, q, history, &routed_ms, &id, &kept)
               ? position_in(q, routed_ms, routed_ms)
               : INT64_MAX;
}

static void advance(struct queue *q, int64_t routed_ms, uint64_t id)
{
    q->backfill.next_ms = routed_ms;
    q->backfill.next_id = id + 1;
    q->backfill.number++;
}

static bool must_complete(const struct queue *q, int64_t routed_ms)
{
    return !group_state_lacks_subscription(q) && q->backfill.next_id != 0 &&
           q->backfill.next_ms == routed_ms;
}

static enum backfill_end walk(struct step *s, bool saves_space, uint32_t budget)
{
    const uint64_t wanted = wanted_bytes(s, saves_space);
    const uint64_t needed = needed_bytes(s, saves_space);
    uint64_t added = 0;
    struct slot kept;
    int64_t routed_ms;
    uint64_t id;

    while (find_next(s->m, s->q, s->history, &routed_ms, &id, &kept)) {
        const bool lacks = backfill_lacks(s->q, id, &kept);

        s->ignores_room = added < needed || must_complete(s->q, routed_ms);
        if (lacks && added >= wanted && !s->ignores_room) {
            return BACKFILL_WAITS;
        }
        if (s->cost >= budget) {
            return BACKFILL_GOES_ON;
        }
        if (lacks && !visit(s, id, &kept, routed_ms)) {
            return BACKFILL_WAITS;
        }
        s->cost += !lacks;
        added += lacks ? charge_of_message(&kept) : 0;
        advance(s->q, routed_ms, id);
    }
    return BACKFILL_COMPLETE;
}

enum backfill_end backfill_copy(struct machine *m, struct queue *q,
                                struct queue *history, bool saves_space,
                                uint32_t *budget)
{
    struct step s = {.m = m, .q = q, .history = history};

    if (!begin_step(&s)) {
        return BACKFILL_WAITS;
    }
    const enum backfill_end end = walk(&s, saves_space, *budget);

    *budget -= MIN(*budget, 1 + s.cost + match_compile_records(&s.subscription));
    m->chain = machine_mix(m->chain, q->backfill.next_id);
    return end;
}

uint64_t backfill_copy_unpurged(struct machine *m, struct queue *q,
                                struct queue *history,
                                const struct backfill_purge *purge, uint32_t *budget)
{
    struct step s = {.m = m, .q = q, .history = history, .ignores_room = true};
    uint64_t purged = 0;
    struct slot kept;
    int64_t routed_ms;
    uint64_t id;

    if (!begin_step(&s)) {
        return 0;
    }
    while (*budget > 0 && find_next(m, q, history, &routed_ms, &id, &kept) &&
           id < purge->floor_id && routed_ms < purge->before_ms) {
        const bool lacks = backfill_lacks(q, id, &kept);

        s.cost = 0;
        if (position_in(q, kept.position_ms, routed_ms) < purge->before_ms) {
            purged += lacks;
        } else if (lacks && !visit(&s, id, &kept, routed_ms)) {
            break;
        }
        advance(q, routed_ms, id);
        *budget -= MIN(*budget, 1 + s.cost * REMOVALS_PER_COPY);
    }
    return purged;
}

/* ---- one message again ---- */

struct queue *backfill_copy_source(struct machine *m, const struct queue *q)
{
    const struct slice topic = m->level >= LEVEL_REPLAY_FROM_HISTORY
                                   ? backfill_whole_topic(m, q)
                                   : (struct slice){0};

    return topic.data != NULL ? topic_history_find(m, topic) : NULL;
}

static int check_again(const struct step *s, struct message_id id, struct slot *kept,
                       struct op_error *error)
{
    struct machine *m = s->m;
    BLAME(m, s->history->number);
    struct message header;

    if (queue_is_frozen(s->history)) {
        return frozen_refuse_queue(m, s->history, &m->arena, error);
    }
    if (!acked_find(m, s->history, id.low, kept) || topic_history_is_recalled(kept) ||
        !message_peek(m->store, id.low, &header) ||
        !outcome_id_matches(m, id, header.sent_ms)) {
        return refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                      "neither the queue nor the history of its topic keeps a message "
                      "with this id: 'holdfast topic search' shows the ids");
    }
    return HF_OK;
}

int backfill_copy_again(struct machine *m, struct queue *q, struct queue *history,
                        struct message_id id, struct op_error *error)
{
    struct step s = {.m = m, .q = q, .history = history};
    struct op_send_entry e;
    struct message copy;
    struct arena arena;
    struct slot kept;
    bool is_damaged;

    if (check_again(&s, id, &kept, error) != HF_OK) {
        return error->status;
    }
    const struct arrival arrival = {.source = SOURCE_REPLAY,
                                    .messages = 1,
                                    .bytes = kept.bytes,
                                    .charge = charge_of_message(&kept)};

    if (admit_status(m, q, &arrival, admit(m, q, &arrival), error) != HF_OK) {
        return error->status;
    }
    if (!group_state_lacks_subscription(q) &&
        !topic_load_subscription(m, slice_of(history->name, history->name_len), q,
                                 &s.subscription)) {
        return store_status(m->store);
    }
    arena_init(&arena, STEP(MESSAGE_ARENA_BYTES));
    const int rc = read_kept(&s, id.low, &arena, &copy, &e, &is_damaged);

    if (rc == HF_OK) {
        adapt_copy(&s, &copy, &kept, &e);
        /* A message with a delay is in the history before it is due, and must not come early. */
        copy.position_ms = MAX(copy.position_ms, m->now_ms);
        e.ttl.set = false;
        send_late_copy(m, q, &e, &copy);
        m->chain = machine_mix(m->chain, id.low);
    }
    arena_done(&arena);
    return rc;
}
