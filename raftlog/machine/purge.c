/* purge.c: removing a part of a queue: some states, what was ready before a moment, one tag or
 * one group; about PURGE_RECORDS records in one command.
 *
 * A walk over the places of a queue, one state after the other, in an order in which
 * messages mostly move: one that becomes ready meanwhile is met there. Each command
 * says where the next one goes on, and where the log was when the first one was
 * applied: what came to the queue since stays, whenever it is due.
 *
 * Cursor: u8 phase, u64 floor id, i64 when it began, then the next entry: u64 priority,
 * i64 time, u64 id. */
#include "raftlog/machine/purge.h"

#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/acked.h"
#include "proto/bytes.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/gone.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/undo/inventory.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/rules/refuse.h"

#include <sys/param.h>

enum phase {
    PHASE_SCHEDULED,
    PHASE_PARKED,
    PHASE_READY,
    PHASE_GROUPED,
    PHASE_ACKED,
    PHASES
};

static const enum message_state states_of[PHASES] = {
    [PHASE_SCHEDULED] = MESSAGE_SCHEDULED, [PHASE_PARKED] = MESSAGE_PARKED,
    [PHASE_READY] = MESSAGE_READY,         [PHASE_GROUPED] = MESSAGE_READY,
    [PHASE_ACKED] = MESSAGE_ACKED,
};

/* The next entry to look at, in the order of its tree. */
struct next {
    uint64_t priority; /* With PHASE_READY. With GROUP_READY, it is the number of the group. */
    int64_t time_ms;
    uint64_t id;
};

struct purge {
    struct machine *m;
    struct queue *q;
    uint32_t states;
    struct slice group; /* If it is present, the messages of other groups stay. */
    struct slice tag;   /* The same for other tags. */
    uint8_t phase;
    uint64_t floor_id; /* what came to the queue from here on stays */
    int64_t began_ms;
    bool goes_on; /* this is not its first step */
    struct next next;
    int64_t before_ms;
    uint32_t left;    /* of the work this command may do */
    uint64_t removed; /* messages */
    bool only_looks;  /* It changes nothing, and ends at the first record that it would remove. */
    bool has_work;    /* It has ended there. */
};

static void spend(struct purge *p, uint32_t cost)
{
    p->left -= cost < p->left ? cost : p->left;
}

/* Whether the record under the cursor may be removed. */
static bool may_remove(struct purge *p)
{
    if (p->only_looks) {
        p->has_work = true;
        p->left = 0;
    }
    return !p->only_looks;
}

/* What became so only since it began is not meant. */
static int64_t before_of(const struct purge *p)
{
    return !p->goes_on || p->before_ms <= p->began_ms ? p->before_ms : p->began_ms + 1;
}

/* One that was scheduled then is, if scheduled ones are. */
static int64_t before_ready(const struct purge *p)
{
    return (p->states & 1u << MESSAGE_SCHEDULED) != 0 ? p->before_ms : before_of(p);
}

/* A consumer group can copy an earlier message from its topic's history between two steps. */
static bool is_late_copy(const struct purge *p, enum message_state state, uint64_t id,
                         const struct slot *slot)
{
    struct message message;

    return p->q->backfill.history != 0 && (slot->flags & SLOT_COPY) != 0 && slot->arrival == 0 &&
           (state == MESSAGE_SCHEDULED || slot_first_position_ms(slot) <= p->began_ms) &&
           message_peek(p->m->store, id, &message) && message.original < p->floor_id;
}

/* The entry under the cursor of this state; the next one is behind it. False: the store
 * has failed. */
static bool visit(struct purge *p, enum message_state state, int64_t time_ms,
                  uint64_t id, struct slice value)
{
    struct slot slot;

    p->next.time_ms = time_ms;
    p->next.id = id + 1;
    if (!place_slot(p->m, value, &slot)) {
        return false;
    }
    if (place_is_purged(p->q, id, &slot)) {
        /* The sweep of an earlier purge has not come by yet. */
        if (may_remove(p)) {
            store_drop(p->m->store, place_tree(state));
            spend(p, 1 + place_sweep(p->m, p->q, id, &slot) / 16);
        }
        return store_status(p->m->store) == HF_OK;
    }
    if ((place_came(id, &slot) >= p->floor_id && !is_late_copy(p, state, id, &slot)) ||
        !tags_match(p->m, id, &slot, p->tag) ||
        (p->group.len > 0 && !group_select_covers(p->m, p->group, id, &slot))) {
        spend(p, 1);
        return true;
    }
    if (!may_remove(p)) {
        return true;
    }
    inventory_report(p->m, id, &slot, (struct place){.state = state, .due_ms = time_ms});
    place_drop(p->m, p->q, state);
    spend(p, 1 + ending_remove(p->m, p->q, id, &slot,
                               &(struct ending){.kind = ENDING_PURGED}) / 16);
    p->q->purged++;
    p->removed++;
    p->m->chain = machine_mix(p->m->chain, id);
    return store_status(p->m->store) == HF_OK;
}

static void purge_lane(struct purge *p, enum lane lane, enum message_state state)
{
    int64_t due_ms;
    uint64_t id;
    struct slice value;

    while (p->left > 0 &&
           due_first(p->m, p->q->number, lane, p->next.time_ms, p->next.id, &due_ms, &id, &value) &&
           due_ms < p->before_ms && visit(p, state, due_ms, id, value)) {
    }
}

static void purge_scheduled(struct purge *p)
{
    purge_lane(p, LANE_SCHEDULED, MESSAGE_SCHEDULED);
}

static void purge_parked(struct purge *p)
{
    uint8_t from[PARKED_KEY_BYTES];
    struct slice key;
    struct slice value;

    while (p->left > 0 &&
           store_seek(p->m->store, TREE_PARKED,
                      parked_key(from, p->q->number, p->next.time_ms, p->next.id), &key,
                      &value) &&
           bytes_get_u32(key.data) == p->q->number &&
           bytes_get_i64(key.data + 4) < p->before_ms &&
           visit(p, MESSAGE_PARKED, bytes_get_i64(key.data + 4),
                 bytes_get_u64(key.data + 12), value)) {
    }
}

static void purge_ready(struct purge *p)
{
    int64_t before_ms = before_ready(p);

    while (p->left > 0 && p->next.priority <= UINT32_MAX) {
        uint8_t from[READY_KEY_BYTES];
        struct slice key;
        struct slice value;

        if (!store_seek(p->m->store, TREE_READY,
                        ready_key(from, p->q->number, (uint32_t)p->next.priority,
                                  p->next.time_ms, p->next.id),
                        &key, &value) ||
            bytes_get_u32(key.data) != p->q->number) {
            return;
        }
        p->next.priority = bytes_get_u32(key.data + 4);
        if (bytes_get_i64(key.data + 8) >= before_ms) {
            p->next = (struct next){.priority = p->next.priority + 1};
            spend(p, age_covers(p->m, bytes_get_u32(key.data + 4))); /* ranks are many */
        } else if (!visit(p, MESSAGE_READY, bytes_get_i64(key.data + 8),
                          bytes_get_u64(key.data + 16), value)) {
            return;
        }
    }
}

/* Grouped ones are found by their chores, in the order of their positions. */
static void purge_grouped(struct purge *p)
{
    int64_t before_ms = before_ready(p);
    int64_t position_ms;
    uint64_t id;
    struct slice value;

    while (p->left > 0 && p->q->grouped > 0 &&
           due_first(p->m, p->q->number, LANE_CHORE, p->next.time_ms, p->next.id,
                     &position_ms, &id, &value) &&
           position_ms < before_ms) {
        uint8_t key[GROUPED_KEY_BYTES];
        struct slice found;
        struct slice entry;

        if (value.len == 8 && bytes_get_u64(value.data) < p->q->floor_id) {
            if (may_remove(p)) {
                store_drop(p->m->store, TREE_DUE);
            }
            spend(p, 1);
            continue;
        }
        if (!group_find_ready(p->m, p->q, id, position_ms, key) ||
            !store_seek(p->m->store, TREE_READY, slice_of(key, sizeof key), &found,
                        &entry) ||
            !visit(p, MESSAGE_READY, position_ms, id, entry)) {
            store_fail(p->m->store, HF_E_CORRUPT);
            return;
        }
    }
}

static void purge_acked(struct purge *p)
{
    int64_t before_ms = before_of(p);
    uint64_t before = p->q->acked;

    /* What an earlier purge left is dropped on the way, and is in no count. */
    while (p->left > 0 && p->q->acked > 0 && acked_drop_oldest(p->m, p->q, before_ms)) {
        spend(p, 1);
    }
    p->q->purged += before - p->q->acked;
    p->removed += before - p->q->acked;
}

static void purge_history(struct purge *p)
{
    const int part = p->m->level >= LEVEL_EXPENDABLE ? p->phase : PURGE_JOBS;

    if (part != PURGE_BUNDLES) {
        p->removed += history_forget(p->m, p->q, before_of(p), &p->left);
    }
    if (part != PURGE_JOBS) {
        p->removed += expendable_expire_bundles(p->m, p->q, before_of(p),
                                                &p->next.time_ms, &p->next.id, &p->left);
    }
}

/* The messages that wait for a consumer group in its topic's history count as ready. */
static bool covers_lag(const struct op_queue_purge *op)
{
    return !op->history && op->tag.len == 0 &&
           (op->states == 0 || (op->states & 1u << MESSAGE_READY) != 0);
}

static void purge_lag(struct purge *p)
{
    struct backfill_purge covered = {.floor_id = p->floor_id, .before_ms = p->before_ms};

    if ((p->states & 1u << MESSAGE_SCHEDULED) == 0) {
        covered.before_ms = MIN(p->before_ms, MIN(p->began_ms, p->m->now_ms) + 1);
    }
    p->removed += backfill_purge_some(p->m, p->q, &covered, &p->left);
}

/* ---- steps ---- */

static struct slice encode_cursor(const struct purge *p, uint8_t at[PURGE_CURSOR_BYTES])
{
    at[0] = p->phase;
    bytes_put_u64(at + 1, p->floor_id);
    bytes_put_i64(at + 9, p->began_ms);
    bytes_put_u64(at + 17, p->next.priority);
    bytes_put_i64(at + 25, p->next.time_ms);
    bytes_put_u64(at + 33, p->next.id);
    return slice_of(at, PURGE_CURSOR_BYTES);
}

struct slice purge_history_cursor(const struct machine *m, enum purge_history part,
                                  int64_t due_ms, uint64_t bundle,
                                  uint8_t at[PURGE_CURSOR_BYTES])
{
    const struct purge p = {.phase = (uint8_t)part,
                            .began_ms = m->now_ms,
                            .next = {.time_ms = due_ms, .id = bundle}};

    return encode_cursor(&p, at);
}

static bool is_cursor(struct slice cursor, uint8_t phases)
{
    return cursor.len == PURGE_CURSOR_BYTES && cursor.data[0] < phases &&
           bytes_get_i64(cursor.data + 9) >= 0 && bytes_get_i64(cursor.data + 25) >= 0;
}

static int refuse_cursor(struct machine *m, struct op_error *error)
{
    return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                  "the cursor is not valid for this request");
}

static int refuse_lag(struct machine *m, const char *field, struct op_error *error)
{
    return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, field,
                  "messages wait for this queue in its topic's history, where they cannot be "
                  "selected by %s: try again when its consumers have caught up",
                  field);
}

static uint32_t states_of_request(const struct op_queue_purge *op)
{
    if (op->states != 0) {
        return op->states;
    }
    return op->tag.len > 0 ? PURGE_STATES & ~(1u << MESSAGE_ACKED) : PURGE_STATES;
}

int purge_check(struct machine *m, const struct op_queue_purge *op,
                struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct slice cursor = op->cursor;

    if (op->tag.len > 0 && cursor.data == NULL && backfill_lag(m, q) > 0) {
        return refuse_lag(m, "tag", error);
    }
    if (!purge_is_whole(op) && covers_lag(op) && backfill_lag(m, q) > 0) {
        const struct queue *history = queue_find_number(&m->queues, q->backfill.history);

        if (queue_is_frozen(history)) {
            return frozen_refuse_queue(m, history, &m->arena, error);
        }
    }
    if (cursor.data == NULL || (!purge_is_whole(op) && is_cursor(cursor, PHASES))) {
        return HF_OK;
    }
    return refuse_cursor(m, error);
}

static void begin(struct purge *p, struct slice cursor)
{
    if (cursor.data == NULL) {
        p->floor_id = p->m->next_id;
        p->began_ms = p->m->now_ms;
        return;
    }
    p->goes_on = true;
    p->phase = cursor.data[0];
    p->floor_id = bytes_get_u64(cursor.data + 1);
    p->began_ms = bytes_get_i64(cursor.data + 9);
    p->next = (struct next){.priority = bytes_get_u64(cursor.data + 17),
                            .time_ms = bytes_get_i64(cursor.data + 25),
                            .id = bytes_get_u64(cursor.data + 33)};
}

/* False: the arena is full. */
static bool describe_step(const struct purge *p, struct arena *arena,
                          struct op_count_reply *reply)
{
    uint8_t at[PURGE_CURSOR_BYTES];

    reply->count = p->removed;
    reply->more = STEP_HIT(PURGE_RECORDS, p->left == 0);
    if (reply->more) {
        reply->cursor = encode_cursor(p, at);
        reply->cursor.data = arena_copy(arena, at, sizeof at);
    }
    return !reply->more || reply->cursor.data != NULL;
}

static void end_step(struct purge *p, struct op_count_reply *reply)
{
    queue_touch(&p->m->queues, p->q);
    if (!describe_step(p, &p->m->arena, reply)) {
        store_fail(p->m->store, HF_E_MEMORY_LOW);
    }
}

static struct purge take_step(struct machine *m, struct queue *q,
                              const struct op_queue_purge *op, bool only_looks)
{
    static void (*const walks[PHASES])(struct purge *) = {
        [PHASE_SCHEDULED] = purge_scheduled, [PHASE_PARKED] = purge_parked,
        [PHASE_READY] = purge_ready,         [PHASE_GROUPED] = purge_grouped,
        [PHASE_ACKED] = purge_acked,
    };
    struct purge p = {.m = m,
                      .q = q,
                      .states = states_of_request(op),
                      .tag = op->tag,
                      .before_ms = op->before.set ? op->before.value : INT64_MAX,
                      .left = STEP(PURGE_RECORDS),
                      .only_looks = only_looks};

    begin(&p, op->cursor);
    if (covers_lag(op)) {
        purge_lag(&p);
    }
    if (op->history) {
        purge_history(&p);
    }
    while (!op->history && p.phase < PHASES) {
        if ((p.states & 1u << states_of[p.phase]) != 0) {
            walks[p.phase](&p);
        }
        if (p.left == 0) {
            break;
        }
        p.phase++;
        p.next = (struct next){0};
    }
    return p;
}

void purge_some(struct machine *m, struct queue *q, const struct op_queue_purge *op,
                struct op_count_reply *reply)
{
    struct purge p = take_step(m, q, op, false);

    end_step(&p, reply);
}

/* A purge by tag covers neither the lag, nor the history, nor acked messages. */
bool purge_step_is_idle(struct machine *m, const struct op_queue_purge *op, struct arena *arena,
                        struct op_count_reply *reply)
{
    if (op->tag.len == 0 || op->history || (op->states & 1u << MESSAGE_ACKED) != 0) {
        return false;
    }
    const struct purge p = take_step(m, queue_find(&m->queues, op->queue), op, true);

    return !p.has_work && describe_step(&p, arena, reply);
}

void purge_ranges(struct machine *m, const struct queue *q, const struct op_queue_purge *op,
                  struct place_ranges *out)
{
    struct purge p = {.m = m, .states = states_of_request(op)};
    const struct next *n = &p.next;
    uint8_t key[READY_KEY_BYTES];

    if (purge_is_whole(op) || op->history ||
        (op->cursor.data != NULL && op->cursor.len != PURGE_CURSOR_BYTES)) {
        return;
    }
    for (begin(&p, op->cursor); p.phase < PHASES; p.phase++, p.next = (struct next){0}) {
        const enum lane lane = p.phase == PHASE_GROUPED ? LANE_CHORE : LANE_SCHEDULED;

        if ((p.states & 1u << states_of[p.phase]) == 0 || n->time_ms < 0) {
            continue;
        }
        if (p.phase == PHASE_READY) {
            place_ranges_add(out, q, TREE_READY,
                             ready_key(key, q->number, (uint32_t)n->priority, n->time_ms, n->id));
        } else if (p.phase == PHASE_PARKED) {
            place_ranges_add(out, q, TREE_PARKED, parked_key(key, q->number, n->time_ms, n->id));
        } else if (p.phase == PHASE_ACKED) {
            place_ranges_add(out, q, TREE_ACKED, acked_key(key, q->number, 0, 0));
        } else {
            place_ranges_add(out, q, TREE_DUE, due_key(key, q->number, lane, n->time_ms, n->id));
        }
    }
}

/* ---- one group ---- */

/* The ready messages go first, so that consumers stop getting them. Between two steps, a retry can
 * still become due, and so move to a state that the purge has passed. A purge of several steps
 * therefore makes further passes while the group has messages. The cursor's phase counts through
 * all passes. */
enum group_phase { GROUP_READY, GROUP_LEASED, GROUP_SCHEDULED, GROUP_PARKED, GROUP_PHASES };

#define GROUP_PASSES 3
/* After the passes, one phase visits the ready messages that have left their groups. */
#define GROUP_LEFT (GROUP_PASSES * GROUP_PHASES)

static bool is_group_cursor(const struct machine *m, struct slice cursor)
{
    return is_cursor(cursor, m->level >= LEVEL_ONE_CUSTOMER ? GROUP_LEFT + 1 : GROUP_LEFT);
}

static void purge_group_ready(struct purge *p, const struct group *g)
{
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (g->number < p->next.priority) {
        return;
    }
    if (g->number > p->next.priority) {
        p->next = (struct next){.priority = g->number};
    }
    while (p->left > 0 &&
           store_seek(p->m->store, TREE_READY,
                      grouped_key(from, p->q->number, g->number, p->next.time_ms, p->next.id), &key,
                      &value) &&
           key.len == GROUPED_KEY_BYTES && memcmp(key.data, from, 12) == 0 &&
           visit(p, MESSAGE_READY, bytes_get_i64(key.data + 12), bytes_get_u64(key.data + 20),
                 value)) {
    }
}

static void purge_left_group(struct purge *p)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    while (p->left > 0 &&
           returned_seek(p->m, p->q, RETURNED_LEFT_GROUP,
                         ready_key(from, p->q->number, (uint32_t)p->next.priority,
                                   p->next.time_ms, p->next.id),
                         &key, &value) &&
           bytes_get_u32(key.data) == p->q->number) {
        p->next.priority = bytes_get_u32(key.data + 4);
        if (!visit(p, MESSAGE_READY, bytes_get_i64(key.data + 8), bytes_get_u64(key.data + 16),
                   value)) {
            return;
        }
    }
}

/* Returns false if no further pass is needed. */
static bool purge_group_phase(struct purge *p)
{
    struct group_selection selection;

    switch ((enum group_phase)(p->phase % GROUP_PHASES)) {
    case GROUP_READY:
        group_select(p->m, p->q, p->group, &selection);
        if (p->phase > 0 && (selection.count == 0 || !p->goes_on)) {
            return false;
        }
        for (uint32_t i = 0; i < selection.count && p->left > 0; i++) {
            purge_group_ready(p, &selection.groups[i]);
        }
        break;
    case GROUP_LEASED:
        purge_lane(p, LANE_LEASE, MESSAGE_LEASED);
        break;
    case GROUP_SCHEDULED:
        purge_scheduled(p);
        break;
    default:
        purge_parked(p);
        break;
    }
    return true;
}

int check_queue_purge_group(struct machine *m, const struct op_queue_purge_group *op,
                            struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->cursor.data != NULL) {
        return is_group_cursor(m, op->cursor) ? HF_OK : refuse_cursor(m, error);
    }
    if (backfill_lag(m, q) > 0) {
        return refuse_lag(m, "group", error);
    }
    return HF_OK;
}

static struct purge take_group_step(struct machine *m, const struct op_queue_purge_group *op,
                                    bool only_looks)
{
    struct purge p = {.m = m,
                      .q = queue_find(&m->queues, op->queue),
                      .group = op->group,
                      .before_ms = INT64_MAX,
                      .left = STEP(PURGE_RECORDS),
                      .only_looks = only_looks};

    begin(&p, op->cursor);
    while (p.phase < GROUP_LEFT && purge_group_phase(&p) && p.left > 0) {
        p.phase++;
        p.next = (struct next){0};
    }
    if (m->level >= LEVEL_ONE_CUSTOMER && p.left > 0) {
        p.phase = GROUP_LEFT;
        purge_left_group(&p);
    }
    return p;
}

void apply_queue_purge_group(struct machine *m, const struct apply *a)
{
    const struct op_queue_purge_group *op = &a->request->queue_purge_group;

    if (check_queue_purge_group(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    struct purge p = take_group_step(m, op, false);

    end_step(&p, &a->reply->count);
    m->chain = machine_mix(m->chain, p.removed);
}

bool purge_group_step_is_idle(struct machine *m, const struct op_queue_purge_group *op,
                              struct arena *arena, struct op_count_reply *reply)
{
    const struct purge p = take_group_step(m, op, true);

    return !p.has_work && describe_step(&p, arena, reply);
}

static void add_group_range(const struct queue *q, uint32_t phase, const struct next *n,
                            struct place_ranges *out)
{
    uint8_t key[GROUPED_KEY_BYTES];

    if (phase == GROUP_LEFT) {
        returned_add_range(q, RETURNED_LEFT_GROUP,
                           ready_key(key, q->number, (uint32_t)n->priority, n->time_ms, n->id), out);
    } else if (phase % GROUP_PHASES == GROUP_READY) {
        place_ranges_add(out, q, TREE_READY,
                         grouped_key(key, q->number, n->priority, n->time_ms, n->id));
    } else if (phase % GROUP_PHASES == GROUP_PARKED) {
        place_ranges_add(out, q, TREE_PARKED, parked_key(key, q->number, n->time_ms, n->id));
    } else {
        const enum lane lane = phase % GROUP_PHASES == GROUP_LEASED ? LANE_LEASE : LANE_SCHEDULED;

        place_ranges_add(out, q, TREE_DUE, due_key(key, q->number, lane, n->time_ms, n->id));
    }
}

void purge_group_ranges(struct machine *m, const struct queue *q,
                        const struct op_queue_purge_group *op, struct place_ranges *out)
{
    static const uint32_t searches[] = {GROUP_LEASED, GROUP_SCHEDULED, GROUP_PARKED, GROUP_LEFT};
    struct purge p = {.m = m};

    if (op->cursor.data != NULL && is_group_cursor(m, op->cursor)) {
        begin(&p, op->cursor);
        add_group_range(q, p.phase, &p.next, out);
    }
    /* The step goes on with the later searches, from their beginnings. */
    for (size_t i = 0; i < sizeof searches / sizeof searches[0]; i++) {
        if (p.phase < GROUP_LEFT && p.phase % GROUP_PHASES < searches[i]) {
            add_group_range(q, searches[i], &(struct next){0}, out);
        }
    }
}
