/* inventory.c: see inventory.h. */
#include "raftlog/machine/undo/inventory.h"

#include "proto/bytes.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/standing.h"

struct walk {
    struct machine *m;
    const struct queue *q;
    void (*visit)(const struct walk *w, uint64_t id, const struct slot *slot,
                  struct place place);
    int64_t now_ms;
    struct machine_outlook *outlook;
};

static void walk_entry(const struct walk *w, uint64_t id, struct slice value,
                       struct place place)
{
    struct slot slot;

    if (place_slot(w->m, value, &slot) && !place_is_purged(w->q, id, &slot)) {
        w->visit(w, id, &slot, place);
    }
}

/* The keys of these trees begin with `prefix` and end with the id. */
static void walk_tree(const struct walk *w, enum message_state state, uint32_t prefix)
{
    enum store_tree tree = place_tree(state);
    uint8_t from[4];
    struct slice key;
    struct slice value;
    bool more;

    bytes_put_u32(from, prefix);
    more = store_seek(w->m->store, tree, slice_of(from, sizeof from), &key, &value);
    while (more && bytes_get_u32(key.data) == prefix) {
        walk_entry(w, bytes_get_u64(key.data + key.len - 8), value,
                   (struct place){.state = state});
        more = store_next(w->m->store, tree, &key, &value);
    }
}

static void walk_lane(const struct walk *w, enum message_state state, enum lane lane)
{
    int64_t due_ms = 0;
    uint64_t id = 0;
    struct slice value;

    while (due_first(w->m, w->q->number, lane, due_ms, id, &due_ms, &id, &value)) {
        walk_entry(w, id++, value, (struct place){.state = state, .due_ms = due_ms});
    }
}

static void walk_queue(const struct walk *w)
{
    if (queue_is_frozen(w->q)) {
        return;
    }
    walk_tree(w, MESSAGE_READY, w->q->number);
    walk_tree(w, MESSAGE_READY, w->q->number | GROUPED_BIT);
    walk_tree(w, MESSAGE_PARKED, w->q->number);
    walk_lane(w, MESSAGE_LEASED, LANE_LEASE);
    walk_lane(w, MESSAGE_SCHEDULED, LANE_SCHEDULED);
}

/* ---- purges ---- */

static struct op_send_entry content_of(const struct message *message,
                                       const struct slot *slot)
{
    struct slice ttl = message->field[FIELD_TTL];
    bool ranked = rank_priority(slot->priority) != slot->priority;

    return (struct op_send_entry){
        .body = message->body.data != NULL ? message->body : slice_text(""),
        .attributes = message->field[FIELD_ATTRIBUTES],
        .tag = message->field[FIELD_TAG],
        .keys = message->field[FIELD_KEYS],
        .group = message->field[FIELD_GROUP],
        .partition = message->partition,
        .retry = message->field[FIELD_RETRY],
        .priority = ranked ? 0 : slot->priority,
        .has_rank = ranked,
        .rank = ranked ? slot->priority : 0,
        .ttl = {.set = ttl.len == 8,
                .value = ttl.len == 8 ? bytes_get_i64(ttl.data) : 0},
    };
}

void inventory_report(struct machine *m, uint64_t id, const struct slot *slot,
                      struct place place)
{
    struct message message;
    struct arena arena;
    int rc;

    if (m->on_purged == NULL || place.state == MESSAGE_ACKED) {
        return;
    }
    arena_init(&arena, STEP(MESSAGE_ARENA_BYTES));
    rc = message_read(m->store, id, &arena, &message);
    if (rc == HF_OK) {
        m->on_purged(m->on_purged_ctx, &(struct machine_purged){
                                           .id = id,
                                           .state = place.state,
                                           .retry = standing_is_between_attempts(slot),
                                           .position_ms = slot->position_ms,
                                           .due_ms = place.due_ms,
                                           .content = content_of(&message, slot),
                                       });
    } else {
        store_fail(m->store, rc == HF_E_MESSAGE_NOT_FOUND ? HF_E_CORRUPT : rc);
    }
    arena_done(&arena);
}

static void report(const struct walk *w, uint64_t id, const struct slot *slot,
                   struct place place)
{
    inventory_report(w->m, id, slot, place);
}

void inventory_report_all(struct machine *m, const struct queue *q)
{
    if (m->on_purged != NULL) {
        walk_queue(&(struct walk){.m = m, .q = q, .visit = report});
    }
}

void machine_observe_purges(struct machine *m, machine_purged_fn on_purged, void *ctx)
{
    m->on_purged = on_purged;
    m->on_purged_ctx = ctx;
}

/* ---- the outlook ---- */

static void count(const struct walk *w, uint64_t id, const struct slot *slot,
                  struct place place)
{
    (void)id;
    w->outlook->messages++;
    /* The time since the last stamp will be a gap, which ends only a ttl. */
    if (place_is_expired(w->m, w->q, slot) ||
        (slot->expires_ms != 0 && slot->expires_ms <= w->now_ms)) {
        w->outlook->expired++;
    } else {
        w->outlook->due +=
            place.state == MESSAGE_SCHEDULED && place.due_ms <= w->now_ms;
        w->outlook->leased += place.state == MESSAGE_LEASED;
    }
}

int machine_outlook(struct machine *m, int64_t now_ms, struct machine_outlook *out)
{
    *out = (struct machine_outlook){0};
    for (uint32_t i = 0; i < m->queues.count; i++) {
        const struct queue *q = m->queues.all[i];

        if ((q->flags & QUEUE_DELETED) == 0) {
            out->queues += !queue_is_holding(q);
            out->messages += queue_is_frozen(q) ? queue_messages(q) : 0;
            out->push_targets += q->push_version != 0;
            walk_queue(&(struct walk){
                .m = m, .q = q, .visit = count, .now_ms = now_ms, .outlook = out});
        }
    }
    return store_status(m->store);
}
