/* explain.c: see explain.h. The tests for a ready message follow those of receive.c. */
#include "raftlog/machine/history/explain.h"

#include "raftlog/machine/bundle/show.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/machine/history/status.h"
#include "proto/bytes.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/backfill_copy.h"
#include "raftlog/machine/routing/search.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/rules/rocketmq_note.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/standing.h"

/* The entries of each index in which EXPLAIN looks for a job that crashes its worker. */
#define CRASHER_SEARCHED 1024U

struct explaining {
    struct machine *m;
    struct queue *q;
    struct arena *arena;
    struct explanation *out;
    int64_t now_ms;
    bool out_of_memory;
};

static struct slice keep(struct explaining *x, const uint8_t *data, uint32_t len)
{
    const void *copy = len > 0 ? arena_copy(x->arena, data, len) : NULL;

    x->out_of_memory |= len > 0 && copy == NULL;
    return copy != NULL ? slice_of(copy, len) : (struct slice){0};
}

static struct slice field_of(struct explaining *x, uint64_t id, enum message_field kind)
{
    uint8_t copy[LIMIT_GROUP > LIMIT_TAG ? LIMIT_GROUP : LIMIT_TAG];
    struct slice field;

    return message_field(x->m->store, id, kind, copy, sizeof copy, &field) == HF_OK
               ? keep(x, field.data, field.len)
               : (struct slice){0};
}

/* Describe a live message of the queue. False: it is not there. */
static bool describe(struct explaining *x, struct message_id id, struct lookup *found,
                     struct explain_message *out)
{
    struct op_error ignored = {0};
    struct message message;

    if (lookup_message(x->m, x->q, id, x->arena, found, &ignored) != HF_OK ||
        !message_peek(x->m->store, id.low, &message)) {
        return false;
    }
    if (!found->exact) {
        lookup_lease(x->m, x->q, id.low, found);
    }
    *out = (struct explain_message){
        .id = machine_message_id(x->m, message.sent_ms, id.low),
        .state = found->place.state,
        .retry = standing_is_between_attempts(&found->slot),
        .is_postponed = standing_of(x->m->level, found->place.state, &found->slot) ==
                        STANDING_POSTPONED,
        .awaits_deletion = slot_awaits_deletion(&found->slot),
        .failures = found->slot.failures,
        .due_ms = found->place.due_ms,
        .since_ms = found->slot.since_ms,
        .consumer = keep(x, found->slot.consumer, found->slot.consumer_len),
        .error = keep(x, found->slot.error, found->slot.error_len),
        .tag = field_of(x, id.low, FIELD_TAG),
    };
    return true;
}

static void describe_other(struct explaining *x, enum message_state state, uint64_t id)
{
    struct lookup found;

    if (id == 0 || !describe(x, (struct message_id){0, id}, &found, &x->out->other)) {
        x->out->other.state = state;
    }
}

/* ---- searching ---- */

/* The live entries of one place of the queue, in the order of their keys. */
struct scan {
    struct explaining *x;
    enum store_tree tree;
    uint8_t prefix[12];
    uint32_t prefix_len;
    uint32_t seen;
    uint64_t id;
    struct slot slot;
};

static void scan_open(struct scan *s, struct explaining *x, enum message_state state,
                      uint32_t bit)
{
    s->x = x;
    s->tree = place_tree(state);
    s->seen = 0;
    bytes_put_u32(s->prefix, x->q->number | bit);
    s->prefix[4] = state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED;
    s->prefix_len = s->tree == TREE_DUE ? 5 : 4;
}

static bool scan_next(struct scan *s)
{
    struct store *store = s->x->m->store;
    struct slice key;
    struct slice value;

    while (!STEP_REACHED(EXPLAIN_SEARCHED, s->seen) &&
           (s->seen++ == 0
                ? store_seek(store, s->tree, slice_of(s->prefix, s->prefix_len), &key,
                             &value)
                : store_next(store, s->tree, &key, &value)) &&
           key.len >= 20 && memcmp(key.data, s->prefix, s->prefix_len) == 0 &&
           place_slot(s->x->m, value, &s->slot)) {
        s->id = bytes_get_u64(key.data + key.len - 8);
        if (!place_is_purged(s->x->q, s->id, &s->slot)) {
            return true;
        }
    }
    return false;
}

/* The id of the first message that scan_open finds for this state and bit, or 0. */
static uint64_t first_in(struct explaining *x, enum message_state state, uint32_t bit)
{
    struct scan s;

    scan_open(&s, x, state, bit);
    return scan_next(&s) ? s.id : 0;
}

/* The group's first message in this state. No index has that order, so this scans the state. */
static uint64_t first_of_group(struct explaining *x, enum message_state state,
                               bool must_block)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;
    struct scan s;

    scan_open(&s, x, state, 0);
    for (uint32_t read = 0; !STEP_REACHED(EXPLAIN_READ, read) && scan_next(&s);) {
        if ((s.slot.flags & SLOT_GROUPED) == 0 ||
            (must_block && !standing_rules(x->m->level, state, &s.slot).blocks_group)) {
            continue;
        }
        read++;
        if (group_name_of(x->m, s.id, copy, &name) &&
            slice_equal(name, x->out->group)) {
            return s.id;
        }
    }
    return 0;
}

/* The first entry of a group in `ready` or in `held`. */
static uint64_t first_by_number(struct explaining *x, enum store_tree tree,
                                uint32_t bit, const struct group *g)
{
    uint8_t prefix[12];
    struct slice key;
    struct slice value;

    bytes_put_u32(prefix, x->q->number | bit);
    bytes_put_u64(prefix + 4, g->number);
    return store_seek(x->m->store, tree, slice_of(prefix, sizeof prefix), &key,
                      &value) &&
                   key.len == GROUPED_KEY_BYTES && memcmp(key.data, prefix, 12) == 0
               ? bytes_get_u64(key.data + 20)
               : 0;
}

static bool precedes(const struct scan *s, uint64_t id, const struct slot *slot)
{
    if (s->slot.priority != slot->priority) {
        return s->slot.priority < slot->priority;
    }
    return s->slot.position_ms != slot->position_ms
               ? s->slot.position_ms < slot->position_ms
               : s->id < id;
}

static void count_ahead(struct explaining *x, uint64_t id, const struct slot *slot)
{
    struct explanation *out = x->out;
    struct scan s;

    for (scan_open(&s, x, MESSAGE_READY, 0); scan_next(&s) && precedes(&s, id, slot);) {
        out->ahead++;
    }
    for (scan_open(&s, x, MESSAGE_READY, GROUPED_BIT);
         out->ahead < STEP(EXPLAIN_SEARCHED) && scan_next(&s);) {
        out->ahead += precedes(&s, id, slot);
    }
    out->ahead_is_capped = out->ahead >= STEP(EXPLAIN_SEARCHED);
    /* Groups are delivered in runs or in turns, and some may be held back. */
    out->ahead_is_rough =
        out->ahead > 0 &&
        (x->q->grouped > 0 || x->q->config.value[QUEUE_priority_aging] != 0);
}

/* ---- a live message ---- */

/* False: its group does not hold it back. */
static bool explain_closed_group(struct explaining *x, const struct group *g)
{
    struct explanation *out = x->out;
    int64_t most = x->q->config.value[QUEUE_max_inflight_per_group];

    if (g->open) {
        return false;
    }
    out->reason = EXPLAIN_BEHIND_GROUP;
    out->until_ms = group_rate_paused_until(x->m, x->q, out->group);
    if (out->until_ms != 0) {
        out->reason = EXPLAIN_GROUP_PAUSED;
    } else if (group_is_blocked(x->q, g)) {
        describe_other(x, MESSAGE_PARKED,
                       first_of_group(x, MESSAGE_PARKED, g->set_aside > 0));
    } else if (g->waiting > 0 && group_keeps_order(x->q)) {
        describe_other(x, MESSAGE_SCHEDULED,
                       first_of_group(x, MESSAGE_SCHEDULED, true));
        out->other.retry = true;
    } else if ((int64_t)g->leased >= most || (g->has_run && !group_keeps_order(x->q))) {
        describe_other(x, MESSAGE_LEASED, first_by_number(x, TREE_HELD, 0, g));
        out->reason = group_is_in_run(x->q, g) ? EXPLAIN_BEHIND_GROUP
                                               : EXPLAIN_GROUP_INFLIGHT_LIMIT;
        out->leased = g->leased;
        out->limit = most;
    } else {
        out->reason = EXPLAIN_GROUP_RATE_LIMIT;
        out->until_ms = group_rate_waits_until(x->m, x->q, out->group);
        out->limit = x->q->config.value[QUEUE_group_rate];
        return out->until_ms != 0;
    }
    return true;
}

/* False: the queue does not hold its ready messages back. */
static bool explain_limits(struct explaining *x)
{
    const struct queue *q = x->q;
    struct explanation *out = x->out;

    out->limit = q->config.value[QUEUE_max_inflight];
    if (out->limit != 0 && q->leased >= (uint64_t)out->limit) {
        out->reason = EXPLAIN_INFLIGHT_LIMIT;
    } else if (rate_limited_until(q, x->now_ms) != 0) {
        out->reason = EXPLAIN_RATE_LIMIT;
        out->until_ms = rate_limited_until(q, x->now_ms);
        out->limit = q->config.value[QUEUE_rate];
    } else if (q->config.value[QUEUE_single_active_consumer] != 0 && q->leased > 0) {
        out->reason = EXPLAIN_SINGLE_ACTIVE_CONSUMER;
        describe_other(x, MESSAGE_LEASED, first_in(x, MESSAGE_LEASED, 0));
    } else {
        return false;
    }
    return true;
}

static bool explain_pause(struct explaining *x)
{
    if (!pause_holds(x->m, x->q, PAUSE_RECEIVE)) {
        return false;
    }
    x->out->reason = EXPLAIN_PAUSED;
    x->out->until_ms = x->q->paused_until;
    x->out->pause_reason = keep(x, x->q->pause_reason, x->q->pause_reason_len);
    return true;
}

/* A worker runs such a message alone for however long it takes, and leaves its other slots idle. */
static void find_repeated_suspect(struct explaining *x)
{
    struct message message;
    struct scan leases;

    scan_open(&leases, x, MESSAGE_LEASED, 0);
    while (x->out->suspect.low == 0 && scan_next(&leases)) {
        if (leases.slot.suspicion == SUSPECT_REPEATED && !leases.slot.excused &&
            message_peek(x->m->store, leases.id, &message)) {
            x->out->suspect = machine_message_id(x->m, message.sent_ms, leases.id);
        }
    }
}

static void note_crasher(struct explaining *x, uint64_t id, const struct slot *slot)
{
    struct message message;

    if (slot->crashes > x->out->crashes && message_peek(x->m->store, id, &message)) {
        x->out->crasher = machine_message_id(x->m, message.sent_ms, id);
        x->out->crashes = slot->crashes;
    }
}

/* Such a job keeps its place in line, so it is leased, near the front, or waits for a retry. */
static void find_crasher(struct explaining *x)
{
    static const struct {
        enum message_state state;
        uint32_t bit;
    } places[] = {
        {MESSAGE_LEASED, 0}, {MESSAGE_READY, 0}, {MESSAGE_READY, GROUPED_BIT}};
    struct op_error ignored = {0};
    struct failed_walk retries;
    struct failed retry;
    struct scan s;

    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        scan_open(&s, x, places[i].state, places[i].bit);
        while (s.seen < CRASHER_SEARCHED && scan_next(&s)) {
            note_crasher(x, s.id, &s.slot);
        }
    }
    /* Without a cursor, the walk cannot be rejected. */
    (void)failed_walk_open(&retries, x->m, x->q, FAILED_RETRYING,
                           (struct failed_filter){0}, (struct slice){0}, x->arena,
                           &ignored);
    for (retries.budget = CRASHER_SEARCHED; failed_walk_next(&retries, &retry);
         failed_walk_pass(&retries)) {
        note_crasher(x, retry.id, &retry.slot);
    }
}

static void explain_ready(struct explaining *x, uint64_t id, const struct slot *slot)
{
    struct group g = {.known = false};
    uint64_t head = id;
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if ((slot->flags & SLOT_GROUPED) != 0 && group_name_of(x->m, id, copy, &name)) {
        x->out->group = keep(x, name.data, name.len);
    }
    if (x->out->group.len > 0) {
        group_load(x->m, x->q, x->out->group, &g);
        head = first_by_number(x, TREE_READY, GROUPED_BIT, &g);
    }
    if (explain_pause(x) || (g.known && explain_closed_group(x, &g))) {
        return;
    }
    count_ahead(x, id, slot);
    if (explain_limits(x)) {
        return;
    }
    if (head != id && !candidate_is_in_use(x->q)) {
        x->out->reason = EXPLAIN_BEHIND_GROUP;
        describe_other(x, MESSAGE_READY, head);
        return;
    }
    find_repeated_suspect(x);
    x->out->reason = EXPLAIN_READY;
}

/* A message that was retried or redriven since its death is no dead letter any more. */
static void note_death(struct explaining *x, uint64_t id, const struct slot *slot)
{
    struct dead_letter letter;

    if (slot->arrival != 0 && dead_letter_last(x->m, id, x->q, &letter) &&
        slot->redriven_ms < letter.at_ms) {
        x->out->died_in = keep(x, letter.name.data, letter.name.len);
    }
}

static bool explain_live(struct explaining *x, struct message_id id)
{
    struct explanation *out = x->out;
    struct lookup found;

    if (!describe(x, id, &found, &out->message)) {
        return false;
    }
    note_crasher(x, id.low, &found.slot);
    switch (found.place.state) {
    case MESSAGE_READY:
        note_death(x, id.low, &found.slot);
        explain_ready(x, id.low, &found.slot);
        break;
    case MESSAGE_SCHEDULED:
        out->reason = out->message.retry ? EXPLAIN_RETRYING : EXPLAIN_SCHEDULED;
        break;
    case MESSAGE_LEASED:
        out->reason = EXPLAIN_LEASED;
        break;
    default:
        out->reason = EXPLAIN_PARKED;
        break;
    }
    return true;
}

/* ---- a message that has left ---- */

static void explain_gone(struct explaining *x, struct message_id id)
{
    struct explanation *out = x->out;
    struct outcome outcome;
    const struct history_job *job = &outcome.job;

    if (id.low == 0 || !outcome_find(x->m, x->q, id, &outcome)) {
        return;
    }
    out->reason = outcome_words(job->kind)->explain_reason;
    out->ending = outcome_words(job->kind)->phrase;
    out->message.id = id;
    out->message.failures =
        job->dead_reason == DEAD_DELIVERIES ? job->deliveries : job->failures;
    out->message.error = keep(x, job->error.data, job->error.len);
    out->moved_to = outcome.holder != NULL
                        ? keep(x, outcome.holder->name, outcome.holder->name_len)
                        : keep(x, job->moved_to.data, job->moved_to.len);
    out->is_retriable =
        outcome.holder != NULL && outcome.holder == dead_letter_queue(x->m, x->q);
    out->dead_reason = dead_reason_name((enum dead_reason)job->dead_reason);
    out->gone_is_exact = job->ended_ms != 0;
    out->gone_ms = out->gone_is_exact ? job->ended_ms : outcome.minute_ms;
}

/* ---- the three questions ---- */

static void explain_bundle(struct explaining *x, const struct bundle *b)
{
    struct op_bundle_reply shown = {.parts = &x->out->part};

    x->out->reason = EXPLAIN_BUNDLE;
    if (!bundle_describe(x->m, b, x->arena, &x->out->bundle) ||
        !bundle_show_parts(x->m, b, 1, x->arena, &shown)) {
        x->out_of_memory = true;
    }
}

static void count_with_key(struct explaining *x, struct slice key)
{
    uint64_t id = 0;
    struct slot slot;
    struct place place;

    for (uint32_t n = 0;
         !STEP_REACHED(EXPLAIN_PEERS, n) && keys_next(x->m, x->q->number, key, &id);
         n++) {
        x->out->peers += place_find(x->m, x->q, id, &slot, &place) ? 1 : 0;
    }
}

/* The status selects the job, so that both always speak of the same one. */
static void explain_job(struct explaining *x, const struct op_explain *op)
{
    const struct op_job_status question = {
        .queue = op->queue, .has_id = op->has_id, .id = op->id, .key = op->key};
    struct op_reply status = {.op = OP_JOB_STATUS};
    struct message_id id;
    struct bundle b;

    status_read(x->m, &question, x->arena, &status);
    if (status.error.status != HF_OK) {
        x->out_of_memory = true;
        return;
    }
    id = status.job.job->id;
    x->out->job_state = status.job.job->state;
    if (!op->has_id) {
        count_with_key(x, op->key);
    }
    if (bundle_find_by_id(x->m, x->q, id, &b)) {
        explain_bundle(x, &b);
    } else if (id.low != 0 && !explain_live(x, id)) {
        explain_gone(x, id);
    }
}

/* Explain the message that the search has found. False: it is a dead letter of another queue. */
static bool explain_found(struct explaining *x, const struct op_explain *op,
                          const struct search *s)
{
    struct explanation *out = x->out;
    struct message message;

    if (!message_peek(x->m->store, s->id, &message)) {
        return false;
    }
    const struct message_id id = machine_message_id(x->m, message.sent_ms, s->id);

    if (s->position >= SEARCH_QUEUE && s->position < SEARCH_HISTORY) {
        explain_job(x,
                    &(struct op_explain){.queue = op->queue, .has_id = true, .id = id});
        return out->reason != EXPLAIN_UNKNOWN;
    }
    out->message.id = id;
    if (s->position == SEARCH_HISTORY) {
        out->search.routed_ms = s->time_ms;
        out->reason = backfill_will_copy(x->q, s->id, &s->slot, s->time_ms)
                          ? EXPLAIN_GROUP_BEHIND
                          : EXPLAIN_IN_HISTORY;
    } else if (s->position == SEARCH_TIMERS) {
        out->until_ms = s->time_ms;
        out->reason = EXPLAIN_TOPIC_TIMER;
    } else {
        out->reason = EXPLAIN_UNDECIDED;
    }
    return true;
}

/* Use the rest of the step to look for another match. An id is expected to have none. */
static enum explain_older find_older(struct search *s, const struct op_explain *op)
{
    const bool is_id = op->has_id || rocketmq_note_is_id(op->key);
    const enum search_result result = search_next(s);

    if (result == SEARCH_FOUND) {
        return OLDER_FOUND;
    }
    return result == SEARCH_PAUSED && !is_id ? OLDER_POSSIBLE : OLDER_NONE;
}

/* Take a step of the search for a message that the indexes do not know. False: the cursor is not
 * valid. */
static bool explain_by_search(struct explaining *x, const struct op_explain *op)
{
    struct explain_search *out = &x->out->search;
    enum search_result result;
    struct search s;

    if (!search_open_queue(&s, x->m, x->q, op)) {
        return false;
    }
    search_resolve(&s);
    if (s.published == 0 && !search_may_help(x->m, x->q, op)) {
        return true;
    }
    while ((result = search_next(&s)) == SEARCH_FOUND && !explain_found(x, op, &s)) {
        s.is_on_index = false;
    }
    if (result == SEARCH_PAUSED) {
        out->cursor = search_cursor(&s, x->arena);
        x->out_of_memory |= out->cursor.data == NULL;
    } else if (result == SEARCH_FOUND && s.position == SEARCH_HISTORY) {
        out->older = find_older(&s, op);
    }
    out->visited = s.visited;
    out->topic = backfill_whole_topic(x->m, x->q);
    out->has_history = s.parts[SEARCH_HISTORY].queue != NULL;
    out->history_since_ms = search_history_since_ms(&s);
    return true;
}

/* A ready message that could be delivered, if there is one; else any ready one. */
static uint64_t first_ready(struct explaining *x)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;
    uint64_t id = first_in(x, MESSAGE_READY, 0);
    bool more =
        id == 0 && store_seek(x->m->store, TREE_HEAD,
                              ready_key(from, x->q->number, 0, 0, 0), &key, &value);

    for (uint32_t n = 0;
         more && n < STEP(EXPLAIN_SEARCHED) && bytes_get_u32(key.data) == x->q->number;
         n++) {
        if (value.len >= 8 && bytes_get_u64(value.data) == x->q->floor_id) {
            return bytes_get_u64(key.data + 16);
        }
        more = store_next(x->m->store, TREE_HEAD, &key, &value);
    }
    return id != 0 ? id : first_in(x, MESSAGE_READY, GROUPED_BIT);
}

static void explain_queue(struct explaining *x)
{
    const struct queue *q = x->q;
    struct explanation *out = x->out;
    const uint64_t ready = q->ready + backfill_ready(x->m, q);
    enum message_state state = ready > 0          ? MESSAGE_READY
                               : q->leased > 0    ? MESSAGE_LEASED
                               : q->scheduled > 0 ? MESSAGE_SCHEDULED
                                                  : MESSAGE_PARKED;
    const uint64_t counts[] = {[MESSAGE_READY] = ready,
                               [MESSAGE_LEASED] = q->leased,
                               [MESSAGE_SCHEDULED] = q->scheduled,
                               [MESSAGE_PARKED] = q->parked};
    uint64_t id;

    out->peers = counts[state];
    if (explain_pause(x)) {
        return;
    }
    if (out->peers == 0) {
        out->reason = EXPLAIN_EMPTY;
        return;
    }
    if (state == MESSAGE_READY && q->ready == 0) { /* All are in its topic's history. */
        out->reason = EXPLAIN_READY;
        return;
    }
    id = state == MESSAGE_READY ? first_ready(x) : first_in(x, state, 0);
    (void)explain_live(x, (struct message_id){0, id}); /* else the reason is unknown */
}

/* Returns whether there is room for another. */
static bool note_ready_tag(struct explaining *x, struct slice tag)
{
    struct explanation *out = x->out;
    uint32_t i = 0;

    while (i < out->ready_tag_count && !slice_equal(out->ready_tags[i], tag)) {
        i++;
    }
    if (i == out->ready_tag_count && i < LIMIT_QUEUE_KINDS) {
        out->ready_tags[out->ready_tag_count++] = keep(x, tag.data, tag.len);
    }
    return out->ready_tag_count < LIMIT_QUEUE_KINDS && !x->out_of_memory;
}

/* The indexes still have the tags of purged messages while the queue is swept. */
static void find_ready_tags(struct explaining *x)
{
    const uint32_t numbers[] = {x->q->number, x->q->number | GROUPED_BIT};
    uint8_t copy[LIMIT_TAG];
    uint8_t prefix[4];
    struct slice tag;

    if (x->q->ready == 0 || (x->q->flags & QUEUE_SWEEPING) != 0) {
        return;
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        bytes_put_u32(prefix, numbers[i]);
        tag = (struct slice){0};
        while (
            tags_next(x->m, TREE_TAGGED, slice_of(prefix, sizeof prefix), copy, &tag) &&
            note_ready_tag(x, tag)) {
        }
    }
    tag = (struct slice){0};
    while (candidate_is_in_use(x->q) && candidate_next_tag(x->m, x->q, copy, &tag) &&
           note_ready_tag(x, tag)) {
    }
}

int machine_explain(struct machine *m, const struct op_explain *op, int64_t now_ms,
                    struct arena *arena, struct explanation *out,
                    struct op_error *error)
{
    struct explaining x = {m,    queue_find(&m->queues, op->queue), arena, out, now_ms,
                           false};

    if (x.q == NULL) {
        return refuse_queue(arena, error, op->queue);
    }
    if (queue_is_frozen(x.q)) {
        return frozen_refuse_queue(m, x.q, arena, error);
    }
    /* The daemon takes the further steps. */
    (void)STEP_HIT(DEAD_COUNTED, machine_count_dead_letters(m, STEP(DEAD_COUNTED)));
    *out = (struct explanation){.queue = x.q->number,
                                .leased = x.q->leased,
                                .period_ms = x.q->config.value[QUEUE_rate_period],
                                .keeps_history = history_keep_ms(m, x.q) != 0,
                                .budget_is_nearly_used = budget_is_nearly_used(m, x.q),
                                .bundles = x.q->bundles,
                                .dead = x.q->parked + x.q->dead_away};
    if (op->has_id || op->key.data != NULL) {
        if (op->key.len <= LIMIT_KEY) { /* No index has a longer one. */
            explain_job(&x, op);
        }
        if (out->reason == EXPLAIN_UNKNOWN && !explain_by_search(&x, op)) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                          "the cursor is not valid for this request");
        }
    } else {
        explain_queue(&x);
        find_ready_tags(&x);
    }
    if (out->crashes == 0 &&
        (out->reason == EXPLAIN_READY || (!op->has_id && op->key.data == NULL))) {
        find_crasher(&x);
    }
    error->status = x.out_of_memory ? HF_E_MEMORY_LOW : HF_OK;
    return error->status;
}
