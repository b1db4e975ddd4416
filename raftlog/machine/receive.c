/* receive.c: the receive command: take the first ready messages of a queue and lease
 * them. */
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/apply.h"
#include "proto/planted.h"
#include "raftlog/machine/lease/active.h"
#include "raftlog/machine/lease/attempt.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/delivery.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/partition.h"
#include "raftlog/machine/line.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/push/breaker.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/lease/tenant.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/publisher.h"

int check_receive(struct machine *m, const struct op_receive *op,
                  struct op_error *error)
{
    struct arena *arena = &m->arena;

    if (op->queue_count == 0 || op->queue_count > LIMIT_RECEIVE_QUEUES) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "queues", 1,
                             LIMIT_RECEIVE_QUEUES);
    }
    for (uint32_t i = 0; i < op->queue_count; i++) {
        const struct queue *q = queue_find(&m->queues, op->queues[i]);

        if (q == NULL) {
            return refuse_queue(arena, error, op->queues[i]);
        }
        if (op->partitioned && !group_keeps_order(q)) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "partitioned",
                          "the consumer asks for messages in order, but the queue has "
                          "group_order=none");
        }
    }
    if (op->max == 0 || op->max > LIMIT_BATCH) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "max", 1,
                             LIMIT_BATCH);
    }
    if (op->lease.set &&
        (op->lease.value < 0 || op->lease.value > LIMIT_LEASE_MAX_MS)) {
        return refuse_spans(arena, error, HF_E_INVALID_ARGUMENT, "lease", 0,
                            LIMIT_LEASE_MAX_MS, "");
    }
    if (op->attempt.data != NULL && op->attempt.len != ATTEMPT_ID_BYTES) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "attempt",
                      "an attempt id must be 16 bytes");
    }
    if (op->session.data != NULL && !consumer_is_id(op->session)) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "session",
                      "a session id must be 16 random bytes, not all zero");
    }
    if (op->push_version != 0) {
        return breaker_check_receive(m, op, error);
    }
    return m->level >= 11 ? filter_check_long(arena, op->filter, error)
                          : filter_check(arena, op->filter, error);
}

static uint64_t free_leases(const struct queue *q)
{
    uint64_t limit = (uint64_t)q->config.value[QUEUE_max_inflight];

    if (limit == 0) {
        return UINT64_MAX;
    }
    return q->leased < limit ? limit - q->leased : 0;
}

/* What one receive takes, queue after queue. */
struct taking {
    struct machine *m;
    const struct apply *a;
    uint64_t session; /* number of the consumer session; 0 = none */
    uint64_t consumer; /* machine_receiver */
    struct claim *claims;
    uint32_t capacity;
    uint32_t count;
    uint64_t bytes;   /* of bodies and attributes */
    uint32_t removed; /* expired and purged ones met on the way */
    bool cut_short;   /* The entry's allowance does not cover a further removal. */
    bool full;        /* the bytes of one answer, or `assigned`, are reached */
    struct group_room assigned; /* with `partitioned`: from partition_assign */
    int64_t barrier_ms; /* From backfill_barrier_ms, for the present queue. */
    bool is_barred;     /* The first message of the line is behind that barrier. */
};

static bool may_go_on(const struct taking *t)
{
    return t->count < t->capacity && !t->full && !t->cut_short && !t->is_barred &&
           t->removed < STEP(RECEIVE_REMOVED) && store_status(t->m->store) == HF_OK;
}

/* Moving the keys of a message takes several times as long as the rest. */
#define KEYED_UNITS 8u

static void count_removed(struct taking *t, uint32_t records, uint16_t slot_flags)
{
    t->removed += records;
    t->cut_short = !allowance_take(t->m, (slot_flags & SLOT_KEYED) != 0 ? KEYED_UNITS : 1);
}

/* The line holds what passes the filter, but of a group only the head. */
static bool passes(const struct taking *t, const struct queue *q, const struct claim *claim)
{
    struct slice filter = t->a->request->receive.filter;
    uint8_t copy[LIMIT_TAG];
    struct slice tag;

    if (!slot_is_in_group(claim->slot.flags, MESSAGE_READY) || filter_is_open(filter) ||
        tenant_allows_whole(q, t->a->request->receive.whole) || PLANTED(run_unfiltered)) {
        return true;
    }
    return (claim->slot.flags & SLOT_TAGGED) != 0 &&
           message_field(t->m->store, claim->id, FIELD_TAG, copy, sizeof copy, &tag) ==
               HF_OK &&
           filter_takes(filter, tag);
}

/* The READY entry under the cursor: claim it, or remove it when it is over its time.
 * False: order goes before filling up with smaller ones, or with others of a group. */
static bool take_here(struct taking *t, struct queue *q, struct slice key,
                      struct slice value)
{
    const struct op_receive *op = &t->a->request->receive;
    int64_t lease_ms = op->lease.set ? op->lease.value : q->config.value[QUEUE_lease];
    struct claim *claim = &t->claims[t->count];

    claim->id = bytes_get_u64(key.data + key.len - 8);
    if (!place_slot(t->m, value, &claim->slot)) {
        return false;
    }
    if (place_is_purged(q, claim->id, &claim->slot)) {
        store_drop(t->m->store, TREE_READY);
        count_removed(t, place_sweep(t->m, q, claim->id, &claim->slot), claim->slot.flags);
        return true;
    }
    if (place_is_expired(t->m, q, &claim->slot)) {
        place_drop(t->m, q, MESSAGE_READY);
        count_removed(t, place_expire(t->m, q, claim->id, &claim->slot), claim->slot.flags);
        return true;
    }
    t->is_barred = slot_first_position_ms(&claim->slot) >= t->barrier_ms;
    if (t->is_barred || !passes(t, q, claim)) {
        return false;
    }
    if (STEP_HIT(RECEIVE_BYTES,
                 t->count > 0 && t->bytes + claim->slot.bytes > STEP(RECEIVE_BYTES)) ||
        (op->partitioned && (!slot_is_in_group(claim->slot.flags, MESSAGE_READY) ||
                             !group_room_covers(&t->assigned, key)))) {
        t->full = true;
        return false;
    }
    t->bytes += claim->slot.bytes;
    t->full = STEP_REACHED(RECEIVE_BYTES, t->bytes);
    if (!slot_is_in_group(claim->slot.flags, MESSAGE_READY)) {
        group_plain_turn(q);
    }
    claim->slot.flags &= (uint16_t)~SLOT_INDEPENDENT;
    group_select_note_first_epoch(t->m, &claim->slot);
    if (op->unordered && !op->partitioned && q->config.value[QUEUE_group_rate] == 0 &&
        group_keeps_order(q)) {
        group_select_take_out(&claim->slot);
    }
    if (op->independent && (claim->slot.flags & SLOT_GROUPED) != 0) {
        claim->slot.flags |= SLOT_INDEPENDENT;
    }
    suspect_on_lease(&claim->slot, op->isolate);
    claim->queue = q;
    place_drop(t->m, q, MESSAGE_READY);
    active_begin(t->m, q, t->consumer);
    claim->deadline_ms = lease_claim(t->m, q, claim->id, &claim->slot,
                                     t->a->command->actor, lease_ms, t->session);
    claim->first_deadline_ms = claim->deadline_ms;
    t->count++;
    return true;
}

/* In order of the line; nothing in it has a group. */
static void take_plain(struct taking *t, struct queue *q, uint64_t limit)
{
    uint32_t begin = t->count;
    const uint32_t only_priority = (q->flags & QUEUE_SWEEPING) == 0 ? q->front.priority : 0;
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;
    bool more = store_seek_within(t->m->store, TREE_READY,
                                  ready_key(from, q->number, 0, 0, 0), &key, &value);

    while (more && may_go_on(t) && t->count - begin < limit) {
        uint32_t removed = t->removed;

        if (!take_here(t, q, key, value)) {
            break;
        }
        /* One that expired may have gone to the line of another queue, and the cursor
         * with it. What was taken or removed is gone: begin again. */
        more = t->removed == removed
                   ? store_next_within(t->m->store, TREE_READY, &key, &value)
                   : store_seek_within(t->m->store, TREE_READY,
                                       ready_key(from, q->number, 0, 0, 0), &key, &value);
    }
    if (!more) {
        store_expect(t->m->store, q->ready == 0); /* I1 */
    } else if (key.len == READY_KEY_BYTES && bytes_get_u32(key.data + 4) == only_priority) {
        q->front = (struct queue_front){bytes_get_i64(key.data + 8), only_priority};
    }
}

/* The rest of a run waits at the consumer. Meanwhile it holds leases and rate that other groups
 * could use. */
static uint64_t longest_run(const struct op_receive *op, const struct queue *q)
{
    if (!group_allows_runs(q) || (op->push_version == 0 && op->max_run == 0)) {
        return UINT64_MAX;
    }
    return op->push_version != 0 || queue_has_rate(q) || q->config.value[QUEUE_max_inflight] != 0
               ? 1
               : op->max_run;
}

/* A run of one group: from the start of its room on, as long as what follows passes the filter. */
static void take_of_group(struct taking *t, struct queue *q, const struct group *group,
                          struct group_room room, uint64_t limit)
{
    const struct slice name = slice_of(group->key + 4, group->key_len - 4);
    const uint64_t longest = longest_run(&t->a->request->receive, q);
    const uint32_t begin = t->count;
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;
    struct group g = *group;
    uint64_t rate;

    limit = room.count < limit ? room.count : limit;
    limit = longest < limit ? longest : limit;
    rate = group_rate_room(t->m, q, name);
    limit = rate < limit ? rate : limit;
    while (may_go_on(t) && t->count - begin < limit &&
           store_seek_within(t->m->store, TREE_READY,
                             grouped_key(from, q->number, g.number, room.from_ms, room.from_id),
                             &key, &value) &&
           key.len == GROUPED_KEY_BYTES && memcmp(key.data, from, 12) == 0 &&
           group_room_covers(&room, key)) {
        uint32_t removed = t->removed;

        if (!take_here(t, q, key, value)) {
            break;
        }
        if (room.is_single) {
            break;
        }
        if (t->count > begin && (t->claims[t->count - 1].slot.flags & SLOT_TENANT) != 0) {
            break; /* A tenant has no runs, so a queue without `fair` delivers by age. */
        }
        if (t->removed != removed) {
            /* One that expired may be parked here, and hold its group. */
            group_load(t->m, q, name, &g);
            if (!g.known || group_is_blocked(q, &g)) {
                break;
            }
        }
    }
    if (t->count != begin) {
        t->is_barred = false; /* Other groups may still have earlier messages. */
        group_served(t->m, q, name);
    }
}

/* In a line with candidates, each message is taken alone, because the next may be that of any
 * group. */
static struct group_room room_of(const struct taking *t, const struct queue *q,
                                 const struct group *g, const struct spot *head)
{
    if (!head->is_single) {
        return group_room(t->m, q, g, t->a->request->receive.independent);
    }
    return (struct group_room){.count = 1,
                               .from_ms = head->position_ms,
                               .from_id = head->group != 0 ? head->id : 0,
                               .position_ms = INT64_MAX,
                               .is_single = true};
}

static void take_run(struct taking *t, struct queue *q, struct line *line,
                     const struct spot *head, uint64_t limit)
{
    uint32_t begin = t->count;
    uint32_t before = t->removed;
    uint8_t copy[LIMIT_GROUP];
    struct slice name;
    struct group g = {.known = false};
    bool should_close;

    if (head->group != 0 ? group_name_of(t->m, head->id, copy, &name)
                         : line_group(t->m, q, head, copy, &name)) {
        group_load(t->m, q, name, &g);
    }
    if (!g.known || !g.open || (head->group == 0 && g.head_id != head->id)) {
        line_drop(line, head);
        count_removed(t, 1, 0);
        return;
    }
    should_close = group_should_close(t->m, q, &g);
    if (!should_close || t->m->level < 6) {
        take_of_group(t, q, &g, room_of(t, q, &g, head), limit);
    }
    t->full = t->full || (t->a->request->receive.partitioned && t->count > 0);
    if (t->count == begin && t->removed == before && !t->full && !t->is_barred) {
        /* No FIRE has applied the queue's new attributes to this group yet. Closing it needs no
         * level: releases up to 0.4.0 stop here, so they have no other result. */
        if (should_close) {
            group_review(t->m, q, name);
        } else if (group_rate_room(t->m, q, name) == 0 && !PLANTED(group_rate_unreviewed)) {
            group_rate_review(t->m, q, name);
        } else {
            store_fail(t->m->store, HF_E_CORRUPT); /* its head does not lead to it */
        }
        count_removed(t, 1, 0);
    }
    line_moved(line, name);
}

/* A message of the line, or a run of its group. False: stop taking. */
static bool take_spot(struct taking *t, struct queue *q, struct line *line,
                      const struct spot *spot, uint64_t limit)
{
    uint8_t at[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (spot->is_head) {
        take_run(t, q, line, spot, limit);
        return true;
    }
    if (!store_seek(t->m->store, TREE_READY,
                    ready_key(at, q->number, spot->priority, spot->at, spot->id), &key,
                    &value) ||
        !slice_equal(key, slice_of(at, sizeof at))) {
        store_fail(t->m->store, HF_E_CORRUPT);
        return false;
    }
    return take_here(t, q, key, value);
}

/* The search for the next probe goes backwards, which takes about 640 lookups (line_before). */
#define PROBE_UNITS 5u

/* The one message that tests a push target (push/breaker.h). */
static void take_probe(struct taking *t, struct queue *q)
{
    struct line line;
    struct spot spot;
    bool more = line_open(&line, t->m, q, (struct slice){0}, false);

    if (more && breaker_choose_probe(t->m, q, &spot)) {
        more = take_spot(t, q, &line, &spot, 1);
    }
    while (more && may_go_on(t) && t->count == 0) {
        allowance_charge(t->m, PROBE_UNITS);
        more = breaker_next_probe(t->m, q, &line, &spot) && take_spot(t, q, &line, &spot, 1);
    }
    if (t->count > 0) {
        breaker_note_probe(t->m, &spot, t->claims);
    }
}

/* One after the other, groups and others by whose turn it is. */
static void take_ordered(struct taking *t, struct queue *q, uint64_t limit)
{
    uint32_t begin = t->count;
    struct slice filter = t->a->request->receive.filter;
    struct line line;
    struct spot first;

    candidate_prepare(t->m, q, false);
    if (!line_open(&line, t->m, q, filter,
                   tenant_allows_whole(q, t->a->request->receive.whole))) {
        return;
    }
    while (may_go_on(t) && t->count - begin < limit) {
        if (!line_next(&line, &first)) {
            /* I1. A filter leaves some of them out. */
            store_expect(t->m->store,
                         !filter_is_open(filter) || queue_available(q) == 0 || line.cut_short);
            t->cut_short = line.cut_short;
            return;
        }
        if (!take_spot(t, q, &line, &first, limit - (t->count - begin))) {
            return;
        }
    }
}

static void take_partition(struct taking *t, struct queue *q, uint64_t limit)
{
    const struct slice receipt = t->a->request->receive.receipt;
    struct group g;

    t->assigned = partition_assign(t->m, q, t->capacity);
    if (receipt.data == NULL) {
        take_ordered(t, q, limit);
    } else if (partition_find_run(t->m, q, receipt, &g)) {
        take_of_group(t, q, &g, (struct group_room){.count = LIMIT_BATCH, .position_ms = INT64_MAX},
                      limit);
        t->full = t->full || t->count > 0;
    }
}

static void take(struct taking *t, struct queue *q)
{
    BLAME(t->m, q->number);
    const struct op_receive *op = &t->a->request->receive;
    const bool continues = op->partitioned && op->receipt.data != NULL;
    uint64_t limit = free_leases(q);
    uint64_t rate = rate_room(t->m, q);
    bool probes = false;

    limit = rate < limit ? rate : limit;
    if (t->a->request->receive.push_version != 0) {
        uint64_t room = breaker_room(t->m, q, &probes);

        limit = room < limit ? room : limit;
    }
    if (pause_stops_deliveries(t->m, q) || (!continues && !active_admits(q, t->consumer))) {
        limit = 0;
    }
    t->barrier_ms = backfill_barrier_ms(t->m, q);
    if (op->partitioned && limit > 0) {
        take_partition(t, q, limit);
    } else if (probes && limit > 0) {
        take_probe(t, q);
    } else if (q->groups == 0 && q->config.value[QUEUE_priority_aging] == 0 &&
        filter_is_open(t->a->request->receive.filter)) {
        take_plain(t, q, limit);
    } else {
        take_ordered(t, q, limit);
    }
    if (t->is_barred) {
        backfill_note_barred(t->m, q);
        t->is_barred = false;
    }
    /* The leader offers an untouched queue only once to a receive that got nothing. */
    if (STEP_REACHED(RECEIVE_REMOVED, t->removed) || t->cut_short || rate == 0) {
        queue_touch(&t->m->queues, q);
    }
}

/* Of a run of one group, it is not the first: whoever has it works on the others before
 * it, which stand just before it. */
static bool follows(const struct claim *claims, const struct op_message *messages,
                    uint32_t i)
{
    const struct queue *q = claims[i].queue;

    return i > 0 && (claims[i].slot.flags & SLOT_GROUPED) != 0 && claims[i - 1].queue == q &&
           group_allows_runs(q) && slice_equal(messages[i - 1].group, messages[i].group);
}

/* A message that is new to every consumer has none, so most deliveries need no lookup. */
static struct slice checkpoint_of(struct machine *m, const struct claim *c)
{
    const bool is_new = c->slot.epoch == 1 && (c->slot.flags & SLOT_REPEATED) == 0;
    struct slice checkpoint = is_new ? (struct slice){0} : notes_checkpoint(m, c->queue, c->id);

    if (checkpoint.len > 0) {
        checkpoint.data = arena_copy(&m->arena, checkpoint.data, checkpoint.len);
    }
    return checkpoint;
}

/* Describe the claimed message, with its receipt. Returns HF_OK or a status of damage.h; anything
 * else has failed the store. */
static int describe_claim(struct machine *m, const struct claim *c, struct op_message *out)
{
    const struct place place = {.state = MESSAGE_LEASED, .due_ms = c->deadline_ms};
    const int rc = delivery_describe(m, c->queue, c->id, &c->slot, place, &m->arena, out);
    const uint8_t *receipt;

    if (rc != HF_OK && !damage_is_known(rc)) {
        /* This node stops before it answers, and the others deliver the message later. */
        store_fail(m->store, rc);
        return rc;
    }
    receipt =
        delivery_receipt(m, c->queue, c->id, c->slot.epoch, c->first_deadline_ms, &m->arena);
    out->checkpoint = checkpoint_of(m, c);
    if (receipt == NULL || (out->checkpoint.len > 0 && out->checkpoint.data == NULL)) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return HF_E_MEMORY_LOW;
    }
    out->receipt = slice_of(receipt, RECEIPT_BYTES);
    return rc;
}

/* Leave a message out of the response. The lease of a topic's check is only the time until the next
 * check, so it stays. */
static void withhold(struct machine *m, const struct claim *c, int status, struct op_message *out)
{
    const struct withheld_lease lease = {
        .queue = slice_of(c->queue->name, c->queue->name_len),
        .receipt = out->receipt,
        .id = c->id,
        .is_repeated = (c->slot.flags & SLOT_REPEATED) != 0,
        .reason = status == DAMAGE_UNDER_REPAIR    ? WITHHELD_DAMAGED
                  : status == DAMAGE_BEYOND_REPAIR ? WITHHELD_LOST
                                                   : WITHHELD_FOLLOWER};

    if (!queue_is_holding(c->queue)) {
        m->lease_withheld(m->owner, &lease);
    }
    *out = (struct op_message){0};
}

/* Afterwards, `claims` begins with those of the messages in the response. */
static void answer(struct machine *m, struct claim *claims, uint32_t count, bool isolate,
                   struct op_receive_reply *reply)
{
    /* The group of a damaged message is not known, so no later message of any group may pass it. */
    bool withholds_groups = false;

    reply->messages = apply_array(m, count, sizeof *reply->messages);
    if (reply->messages == NULL) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        BLAME(m, claims[i].queue->number);
        const struct claim *c = &claims[i];
        const bool is_ordered = (c->slot.flags & SLOT_GROUPED) != 0 && group_keeps_order(c->queue);
        struct op_message *out = &reply->messages[reply->count];
        const int rc = describe_claim(m, c, out);

        if (rc != HF_OK && !damage_is_known(rc)) {
            return;
        }
        if (rc != HF_OK || (is_ordered && withholds_groups)) {
            withholds_groups |= is_ordered;
            withhold(m, c, rc, out);
            continue;
        }
        if (reply->count != i) {
            claims[reply->count] = *c;
        }
        out->follows = follows(claims, reply->messages, reply->count);
        out->suspect = isolate ? c->slot.suspicion : SUSPECT_NONE;
        reply->count++;
    }
}

void apply_receive(struct machine *m, const struct apply *a)
{
    const struct op_receive *op = &a->request->receive;
    struct taking t = {
        .m = m, .a = a, .consumer = machine_receiver(op), .capacity = op->max};
    struct claim *claims;
    struct queue *first;
    uint32_t count = 0;

    if (check_receive(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    first = queue_find(&m->queues, op->queues[0]);
    if (op->after_attempt.data != NULL && !attempt_known(m, first->number, op->after_attempt)) {
        return;
    }
    if (op->session.data != NULL) {
        t.session = consumer_number(m, op->session, op->user, &a->reply->error);
        if (t.session == 0) {
            return;
        }
    }
    claims = arena_reserve(&m->arena, op->max * sizeof *claims); /* over 2 KiB each */
    if (claims == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return;
    }
    if (op->attempt.data != NULL && !PLANTED(attempt_forgotten)) {
        count = m->level >= 4 && (op->partial || op->session.data != NULL)
                    ? attempt_salvage(m, first->number, op->attempt, claims, op->max,
                                      a->command->random)
                    : attempt_find(m, first->number, op->attempt, claims, op->max);
    }
    if (count == 0) {
        t.claims = claims;
        for (uint32_t i = 0; i < op->queue_count && may_go_on(&t); i++) {
            struct queue *q = queue_reach(&m->queues, op->queues[i]);

            if (q != NULL) {
                take(&t, q);
            }
        }
        count = t.count;
        if (op->attempt.data != NULL && count > 0) {
            attempt_put(m, first->number, op->attempt, claims, count);
        }
        if (t.session != 0 && count > 0) {
            consumer_used(m, op->session, op->user);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        m->chain = machine_mix(m->chain, claims[i].id);
        m->chain = machine_mix(m->chain, ((uint64_t)claims[i].slot.epoch << 48) ^
                                             (uint64_t)claims[i].deadline_ms);
    }
    if (a->wanted) {
        const struct activity_scope scope = activity_begin(m, a->request);

        answer(m, claims, count, op->isolate, &a->reply->receive);
        a->reply->receive.probe =
            op->push_version != 0 && count == 1 && breaker_is_probe(m, claims);
        for (uint32_t i = 0; i < a->reply->receive.count; i++) {
            a->reply->receive.messages[i].last_try =
                lease_is_last_try(claims[i].queue, &claims[i].slot);
        }
        activity_end(m, &scope);
    }
}

void receive_checks(struct machine *m, const struct apply *a, struct queue *q, struct slice publisher)
{
    const struct slice filter = a->request->topic_check.filter;
    const uint32_t max = a->request->topic_check.max;
    const struct op_request plain = {.op = OP_RECEIVE, .receive.filter = filter};
    struct publisher_search search = {.user = publisher, .check = &a->request->topic_check};
    const bool searches = publisher.data != NULL || search.check->checker.data != NULL;
    const struct apply receive = {.command = a->command, .request = &plain};
    struct taking t = {.m = m, .a = &receive, .capacity = max,
                       .barrier_ms = INT64_MAX};

    t.claims = apply_array(m, max, sizeof *t.claims);
    if (t.claims == NULL) {
        return;
    }
    if (!searches) {
        take(&t, q);
    }
    while (searches && may_go_on(&t) && publisher_find_check(m, q, &search) &&
           take_spot(&t, q, NULL, &search.spot, 1)) {
    }
    for (uint32_t i = 0; i < t.count; i++) {
        m->chain = machine_mix(m->chain, t.claims[i].id);
    }
    if (a->wanted) {
        const struct activity_scope scope = activity_begin(m, a->request);

        answer(m, t.claims, t.count, false, &a->reply->receive);
        activity_end(m, &scope);
    }
    for (uint32_t i = 0; i < a->reply->receive.count; i++) {
        a->reply->receive.messages[i].receipt = (struct slice){0};
        a->reply->receive.messages[i].follows = false;
    }
}

/* ---- before it becomes a command ---- */

uint64_t machine_receiver(const struct op_receive *op)
{
    uint64_t number = 0;

    if (op->session.len == CONSUMER_ID_BYTES) {
        number = machine_mix(machine_mix(1, bytes_get_u64(op->session.data)),
                             bytes_get_u64(op->session.data + 8));
    } else if (op->attempt.len == ATTEMPT_ID_BYTES) {
        number = machine_mix(2, bytes_get_u64(op->attempt.data));
    }
    return number;
}

bool machine_may_continue(struct machine *m, const struct op_receive *op)
{
    for (uint32_t i = 0; i < op->queue_count; i++) {
        struct queue *q = queue_reach(&m->queues, op->queues[i]);
        struct group g;

        if (q != NULL && q->ready > 0 && free_leases(q) > 0 &&
            !pause_stops_deliveries(m, q) &&
            partition_find_run(m, q, op->receipt, &g) && (g.ready > 0 || q->ready > q->grouped)) {
            return true;
        }
    }
    return false;
}

bool machine_may_receive(struct machine *m, uint32_t queue, struct slice filter,
                         bool whole)
{
    BLAME(m, queue);
    const struct queue *q = queue_find_number(&m->queues, queue);

    if (q != NULL && queue_is_frozen(q)) {
        return false;
    }
    return filter_is_open(filter) ||
           (q != NULL && tenant_allows_whole(q, whole) && q->heads > 0) ||
           tags_any(m, queue, filter) || (q != NULL && candidate_may_pass(m, q, filter));
}
