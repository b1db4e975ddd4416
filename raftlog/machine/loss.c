/* loss.c: see loss.h. */
#include "raftlog/machine/loss.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/lease/requeue.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/rules/refuse.h"

#include <stdio.h>
#include <sys/param.h>

#define ADVICE ": repeat it with force to accept that"
/* Finding a message by its id counts as this many visits, because it reads random pages. */
#define LOOKUP_VISITS 16U

struct count {
    struct machine *m;
    const struct queue *q;
    const struct queue_config *config; /* The new attributes. */
    uint32_t visited;
    bool is_cut_short; /* Some records were not visited. */
    /* What the change would take so far. Each kind of data is named once. */
    uint32_t kinds;
    const char *first_setting;
    char text[256];
};

enum kind { MESSAGES, ACKED, RESULTS, RULES, BUNDLES, DEDUP_IDS };

/* What one attribute would take. */
struct loss {
    uint64_t amount;
    enum kind kind;
    enum { LOSS_EXACT, LOSS_AT_LEAST, LOSS_UP_TO } precision;
};

static bool may_visit(struct count *c, uint32_t records)
{
    c->is_cut_short = c->is_cut_short || STEP_REACHED(LOSS_COUNTED, c->visited);
    c->visited += c->is_cut_short ? 0 : records;
    return !c->is_cut_short;
}

/* The result of a walk that has found `found` of at most `most` records. */
static struct loss walked(const struct count *c, uint64_t found, uint64_t most,
                          enum kind kind)
{
    if (c->is_cut_short && found == 0) {
        return (struct loss){most, kind, LOSS_UP_TO};
    }
    return (struct loss){found, kind, c->is_cut_short ? LOSS_AT_LEAST : LOSS_EXACT};
}

/* Add a loss to the text of the error. */
static void note(struct count *c, enum queue_attribute a, struct loss loss)
{
    static const char *const verbs[] = {[LOSS_EXACT] = "would delete",
                                        [LOSS_AT_LEAST] = "would delete at least",
                                        [LOSS_UP_TO] = "could delete up to"};
    static const char *const nouns[] = {
        [MESSAGES] = "message",   [ACKED] = "acked message",
        [RESULTS] = "job result", [RULES] = "recurring rule",
        [BUNDLES] = "bundle",     [DEDUP_IDS] = "dedup id"};
    const char *setting =
        (c->q->flags & QUEUE_ROUTED) != 0 ? "keep" : queue_attribute_info(a)->name;
    const size_t len = strlen(c->text);

    if (loss.amount == 0 || (c->kinds & 1U << loss.kind) != 0) {
        return;
    }
    (void)snprintf(c->text + len, sizeof c->text - len, "%s%s=%s %s %llu %s%s",
                   len > 0 ? ", and " : "", setting,
                   queue_attribute_format(c->config, a, &c->m->arena),
                   verbs[loss.precision], (unsigned long long)loss.amount,
                   nouns[loss.kind], loss.amount == 1 ? "" : "s");
    c->first_setting = c->kinds == 0 ? setting : c->first_setting;
    c->kinds |= 1U << loss.kind;
}

static bool ends_soon(const struct count *c, int64_t from_ms, int64_t period_ms)
{
    return seen_time_end_of(seen_time_gaps(c->m), from_ms, period_ms) <=
           c->m->now_ms + LOSS_SOON_MS;
}

/* ---- messages and their retention ---- */

static bool is_old(const struct count *c, int64_t position_ms)
{
    return ends_soon(c, position_ms, c->config->value[QUEUE_retention]);
}

/* The keys that share the first `prefix` bytes with `from` end with a time and an id, and the values
 * are slots. With `by_position`, that time is the position, so the walk can end early. */
static uint64_t count_slots(struct count *c, enum store_tree tree, struct slice from,
                            uint32_t prefix, bool by_position)
{
    struct slice key;
    struct slice value;
    struct slot slot;
    uint64_t found = 0;

    for (bool more = store_seek(c->m->store, tree, from, &key, &value);
         more && key.len == from.len && memcmp(key.data, from.data, prefix) == 0 &&
         (!by_position || is_old(c, bytes_get_i64(key.data + prefix))) &&
         may_visit(c, 1) && place_slot(c->m, value, &slot);
         more = store_next(c->m->store, tree, &key, &value)) {
        found += !place_is_purged(c->q, bytes_get_u64(key.data + key.len - 8), &slot) &&
                 is_old(c, slot_first_position_ms(&slot));
    }
    return found;
}

static uint64_t count_ungrouped(struct count *c)
{
    uint8_t from[READY_KEY_BYTES];
    struct age_entry entry = {0};
    struct slot slot;
    uint64_t found = 0;

    for (uint32_t rank = 0; rank <= LIMIT_PRIORITY; rank++) {
        found += count_slots(c, TREE_READY, ready_key(from, c->q->number, rank, 0, 0),
                             8, true);
    }
    while (age_first(c->m, c->q, entry.position_ms, entry.id + 1, &entry) &&
           is_old(c, entry.position_ms) && may_visit(c, 2) &&
           age_find_ready(c->m, c->q, &entry, &slot)) {
        found += !place_is_purged(c->q, entry.id, &slot);
    }
    return found;
}

static uint64_t count_grouped(struct count *c)
{
    int64_t position_ms = 0;
    uint64_t id = 0;
    uint64_t found = 0;
    struct slice value;

    while (due_first(c->m, c->q->number, LANE_CHORE, position_ms, id + 1, &position_ms,
                     &id, &value) &&
           is_old(c, position_ms) && may_visit(c, 1)) {
        found += value.len != 8 || bytes_get_u64(value.data) >= c->q->floor_id;
    }
    return found;
}

/* The ready messages that are old only by the position that they had before a retry. */
static uint64_t count_requeued(struct count *c)
{
    struct queue *q = queue_find_number(&c->m->queues, c->q->number);
    int64_t first_ms = 0;
    uint64_t id = 0;
    uint64_t found = 0;
    struct place place;
    struct slot slot;

    while (requeue_first(c->m, c->q, first_ms, id + 1, &first_ms, &id) &&
           is_old(c, first_ms) && may_visit(c, LOOKUP_VISITS)) {
        found += place_find(c->m, q, id, &slot, &place) && !is_old(c, slot.position_ms);
    }
    return found;
}

/* The messages that wait for a consumer group in its topic's history. */
static uint64_t count_lag(struct count *c)
{
    const uint64_t lag = backfill_lag(c->m, c->q);
    const struct queue *history =
        queue_find_number(&c->m->queues, c->q->backfill.history);
    int64_t routed_ms = c->q->backfill.next_ms;
    uint64_t id = c->q->backfill.next_id;
    uint64_t found = 0;
    struct slot slot;

    if (lag > 0 && queue_is_frozen(history)) { /* Its records must not be read. */
        c->is_cut_short = true;
        return 0;
    }
    for (uint64_t seen = 0;
         seen < lag &&
         acked_oldest(c->m, history, routed_ms, id, &routed_ms, &id, &slot) &&
         is_old(c, routed_ms) && may_visit(c, 1);
         seen++, id++) {
        found += is_old(c, slot.position_ms);
    }
    return found;
}

static uint64_t count_lane(struct count *c, enum lane lane)
{
    uint8_t from[DUE_KEY_BYTES];

    return count_slots(c, TREE_DUE, due_key(from, c->q->number, lane, 0, 0), 5, false);
}

/* Leased and scheduled messages count too, because they expire when they return. */
static struct loss loss_by_retention(struct count *c)
{
    const struct queue *q = c->q;
    uint8_t from[PARKED_KEY_BYTES];
    uint64_t found = 0;

    if (backfill_messages_with_lag(c->m, q) == 0) {
        return (struct loss){0};
    }
    found += count_ungrouped(c);
    found += count_grouped(c);
    found += count_slots(c, TREE_PARKED, parked_key(from, q->number, 0, 0), 4, true);
    found += count_lag(c);
    found += count_requeued(c);
    found += count_lane(c, LANE_LEASE);
    /* A message that was never delivered has no age before it is due. */
    if (q->received > 0 || queue_between_attempts(q) > 0 ||
        q->scheduled < STEP(LOSS_COUNTED)) {
        found += count_lane(c, LANE_SCHEDULED);
    }
    return walked(c, found, backfill_messages_with_lag(c->m, q), MESSAGES);
}

static struct loss loss_by_expiry(struct count *c)
{
    int64_t due_ms;
    uint64_t id;
    struct slice value;
    const bool can_expire =
        c->config->value[QUEUE_retention] != 0 ||
        due_first(c->m, c->q->number, LANE_EXPIRE, 0, 0, &due_ms, &id, &value);

    return (struct loss){can_expire ? backfill_messages_with_lag(c->m, c->q) : 0,
                         MESSAGES, LOSS_UP_TO};
}

/* A consumer group that deletes its oldest messages also has no claim on its topic's history. */
static struct loss loss_by_limit(struct count *c, enum queue_attribute a)
{
    const uint64_t max_messages = (uint64_t)c->config->value[QUEUE_max_messages];
    const uint64_t max_bytes = (uint64_t)c->config->value[QUEUE_max_bytes];
    const struct queue_amount use = queue_limit_use(c->q);
    const uint64_t messages = use.messages + backfill_lag(c->m, c->q);
    const bool is_full = (max_messages != 0 && messages >= max_messages) ||
                         (max_bytes != 0 && use.bytes >= max_bytes);
    const uint64_t unclaimed = a == QUEUE_on_full ? backfill_lag(c->m, c->q) : 0;

    return (struct loss){is_full ? messages : unclaimed, MESSAGES, LOSS_UP_TO};
}

/* ---- what remains after an ack ---- */

static enum kind kind_of_acked(const struct queue *q)
{
    return (q->flags & QUEUE_ROUTED) != 0 ? MESSAGES : ACKED;
}

static struct loss loss_of_acked(struct count *c, enum queue_attribute a)
{
    const int64_t limit = c->config->value[a];
    uint64_t bytes = c->q->acked_bytes;
    int64_t acked_ms = 0;
    uint64_t id = 0;
    uint64_t found = 0;
    struct slot slot;

    if (ends_soon(c, c->m->now_ms, limit) && a == QUEUE_retain_acked) {
        return (struct loss){c->q->acked, kind_of_acked(c->q), LOSS_EXACT};
    }
    while (found < c->q->acked &&
           acked_oldest(c->m, c->q, acked_ms, id + 1, &acked_ms, &id, &slot) &&
           (a == QUEUE_retain_acked ? ends_soon(c, acked_ms, limit)
                                    : bytes > (uint64_t)limit) &&
           may_visit(c, 1)) {
        if (!place_is_purged(c->q, id, &slot)) {
            bytes -= slot.bytes;
            found++;
        }
    }
    return walked(c, found, c->q->acked, kind_of_acked(c->q));
}

static int64_t status_ms(const struct queue_config *config)
{
    return MAX(config->value[QUEUE_keep_finished], config->value[QUEUE_retain_acked]);
}

static struct loss loss_of_statuses(struct count *c)
{
    const struct queue *q = c->q;
    uint64_t low = q->history.first;
    uint64_t high =
        status_ms(c->config) < status_ms(&q->config) ? q->history.next : low;
    struct history_job job;

    while (low < high && history_get(c->m, q, low + (high - low) / 2, &job)) {
        if (ends_soon(c, job.ended_ms, status_ms(c->config))) {
            low += (high - low) / 2 + 1;
        } else {
            high = low + (high - low) / 2;
        }
    }
    if (low == q->history.first && history_exceeds_bytes(q, c->config)) {
        return (struct loss){history_count(q), RESULTS, LOSS_UP_TO};
    }
    return (struct loss){low - q->history.first, RESULTS, LOSS_EXACT};
}

/* Celery's transport gives an auto-delete queue this period, and lets it go with its messages once it
 * has had a consumer. Its owner has asked for just that, so it is no side effect. */
#define AUTO_DELETE_MS 60000

static bool stays_auto_delete(const struct count *c)
{
    return c->q->config.value[QUEUE_delete_unused_after] == AUTO_DELETE_MS &&
           c->config->value[QUEUE_delete_unused_after] == AUTO_DELETE_MS;
}

/* A queue that is deleted only while it is empty still takes the results of its jobs with it. */
static void note_disuse(struct count *c, enum queue_attribute a)
{
    const struct queue *q = c->q;
    const uint64_t messages = backfill_messages_with_lag(c->m, q);
    const bool takes_all =
        c->config->value[QUEUE_delete_unused_after] != 0 &&
        c->config->value[QUEUE_delete_unused] == UNUSED_WITH_MESSAGES;
    const bool is_empty = messages + q->acked + q->rules + q->bundles == 0;

    if (takes_all && stays_auto_delete(c)) {
        return;
    }
    if (takes_all) {
        note(c, a, (struct loss){messages, MESSAGES, LOSS_UP_TO});
        note(c, a, (struct loss){q->acked, ACKED, LOSS_UP_TO});
        note(c, a, (struct loss){q->rules, RULES, LOSS_UP_TO});
        note(c, a, (struct loss){q->bundles, BUNDLES, LOSS_UP_TO});
    }
    if (takes_all ||
        (is_empty && keeping_unused_ms(c->config) < status_ms(c->config))) {
        note(c, a, (struct loss){history_count(q), RESULTS, LOSS_UP_TO});
    }
}

/* ---- dedup ids ---- */

/* Outside the mode `window`, only the messages in the queue hold ids. */
static struct loss loss_of_ids(struct count *c, enum queue_attribute a)
{
    const struct queue *q = c->q;
    const int64_t window_ms = q->config.value[QUEUE_dedup_window];
    const int64_t new_ms = c->config->value[QUEUE_dedup_window];
    uint8_t from[ONCE_LOOK_KEY_BYTES] = {0};
    struct slice key;
    struct slice value;
    struct once once;
    uint64_t found = 0;

    if (q->config.value[QUEUE_dedup_mode] != DEDUP_WINDOW) {
        return (struct loss){once_any(c->m, q) ? queue_messages(q) : 0, DEDUP_IDS,
                             LOSS_UP_TO};
    }
    bytes_put_u32(from, q->number);
    for (bool more = store_seek(c->m->store, TREE_ONCE_LOOK,
                                slice_of(from, sizeof from), &key, &value);
         more && key.len == sizeof from && bytes_get_u32(key.data) == q->number &&
         may_visit(c, 1);
         more = store_next(c->m->store, TREE_ONCE_LOOK, &key, &value)) {
        once_decode_look(key, value, &once);
        const int64_t sent_ms = once.known ? once.sent_ms : once.look_ms - window_ms;

        /* Ids follow cluster time, whatever gaps that has. */
        found += (!once.known || once.id >= q->floor_id) &&
                 sent_ms + window_ms > c->m->now_ms &&
                 (a != QUEUE_dedup_window ||
                  sent_ms + new_ms <= c->m->now_ms + LOSS_SOON_MS);
    }
    return walked(c, found, MAX(q->sent, c->visited), DEDUP_IDS);
}

/* ---- the rule ---- */

static void note_losses(struct count *c, enum queue_attribute a)
{
    switch (a) {
    case QUEUE_retention:
        note(c, a, loss_by_retention(c));
        break;
    case QUEUE_on_expire:
        note(c, a, loss_by_expiry(c));
        break;
    case QUEUE_max_messages:
    case QUEUE_max_bytes:
    case QUEUE_on_full:
        note(c, a, loss_by_limit(c, a));
        break;
    case QUEUE_retain_acked:
    case QUEUE_retain_acked_bytes:
        note(c, a, loss_of_acked(c, a));
        note(c, a, loss_of_statuses(c));
        break;
    case QUEUE_keep_finished:
        note(c, a, loss_of_statuses(c));
        break;
    case QUEUE_retain_acked_low_disk:
        note(c, a, (struct loss){c->q->acked, ACKED, LOSS_UP_TO});
        break;
    case QUEUE_delete_unused_after:
    case QUEUE_delete_unused:
    case QUEUE_temporary:
        note_disuse(c, a);
        break;
    case QUEUE_dedup_window:
    case QUEUE_dedup_mode:
    case QUEUE_dedup_scope:
        note(c, a, loss_of_ids(c, a));
        break;
    default:
        break;
    }
}

int loss_check(struct machine *m, const struct queue *q,
               const struct queue_config *config, uint32_t *visited,
               struct op_error *error)
{
    BLAME(m, q->number);
    struct count c = {.m = m, .q = q, .config = config};

    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES && m->level >= LEVEL_FORCE;
         a++) {
        if (keeping_is_reduced(&q->config, config, a)) {
            note_losses(&c, a);
        }
    }
    if (visited != NULL) {
        *visited += c.visited;
    }
    if (c.kinds == 0) {
        return HF_OK;
    }
    return refuse(&m->arena, error, HF_E_FORCE_REQUIRED, c.first_setting,
                  "%s of %s %.*s" ADVICE, c.text,
                  (q->flags & QUEUE_ROUTED) != 0 ? "the history of topic"
                  : queue_is_holding(q)          ? "topic"
                                                 : "queue",
                  (int)q->name_len, (const char *)q->name);
}

int loss_check_budget(struct machine *m, const struct op_policy_info *policy,
                      struct op_error *error)
{
    const struct policy *old =
        policy_table_find(&m->policies, policy->pattern, policy->override);
    const uint64_t before = old != NULL ? old->info.max_total_bytes : 0;
    const uint64_t after = policy->max_total_bytes;

    if (m->level < LEVEL_FORCE || /* alike at level 10, where nothing calls this */
        after == 0 || (before != 0 && before <= after)) {
        return HF_OK;
    }
    const struct charge use = budget_count_use(m, policy->pattern);
    const uint64_t lost = MIN(use.expendable_bytes, use.bytes - MIN(after, use.bytes));

    return lost == 0 ? HF_OK
                     : refuse(&m->arena, error, HF_E_FORCE_REQUIRED, "max_total_bytes",
                              "this budget would delete %llu bytes of job results, "
                              "acked messages "
                              "and histories of topics" ADVICE,
                              (unsigned long long)lost);
}
