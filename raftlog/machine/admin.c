/* admin.c: commands on queues: create, set, delete, purge, kick. */
#include "raftlog/machine/acked.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/ensure.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/active.h"
#include "raftlog/machine/lease/dead_count.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/stranded.h"
#include "raftlog/machine/loss.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/group_delay.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/labels.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/admission/policy.h"
#include "raftlog/machine/undo/inventory.h"
#include "raftlog/machine/purge.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/sweep.h"
#include "raftlog/machine/unused.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/frozen/discard.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/standing.h"

static int refuse_different(struct machine *m, const struct queue *q,
                            const struct queue_config *wanted, struct op_error *error)
{
    enum queue_attribute a = queue_config_differs(&q->config, wanted);
    const char *name = queue_attribute_info(a)->name;

    return refuse(&m->arena, error, HF_E_QUEUE_EXISTS, name,
                  "the queue exists with %s = %s, not %s: use queue set to change it",
                  name, queue_attribute_format(&q->config, a, &m->arena),
                  queue_attribute_format(wanted, a, &m->arena));
}

/* Gives the attributes the queue would have. A queue that was made at level 1 may have the
 * retention that was the default then: also that is what somebody wants who says none. */
static int check_create(struct machine *m, const struct op_queue_create *op,
                        struct queue_config *config, struct op_error *error)
{
    const struct queue *q;
    struct queue_config unset;

    if (!queue_name_valid(op->queue)) {
        error->has_bounds = true;
        error->low = 1;
        error->high = LIMIT_QUEUE_NAME;
        return refuse(
            &m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
            "a queue name must have 1 to %u letters, digits and . _ - : / and begin "
            "with a letter, a digit or _",
            LIMIT_QUEUE_NAME);
    }
    q = queue_find(&m->queues, op->queue);
    queue_config_defaults(&unset, m->level);
    if (q != NULL && q->config.value[QUEUE_retention] == RETENTION_OF_LEVEL_1_MS) {
        unset.value[QUEUE_retention] = RETENTION_OF_LEVEL_1_MS;
    }
    if (q != NULL && q->config.value[QUEUE_retry_max] == RETRY_MAX_OF_LEVEL_10_MS) {
        unset.value[QUEUE_retry_max] = RETRY_MAX_OF_LEVEL_10_MS;
    }
    *config = unset;
    if (q == NULL && policy_admit(m, op->queue, config, error) != HF_OK) {
        return error->status;
    }
    /* A program that makes its queue at each start must outlive a change of policy: only
     * the attributes that it names are compared. */
    if (q != NULL && ((q->flags & QUEUE_OF_POLICY) != 0 || policy_covers(m, op->queue))) {
        *config = q->config;
        config->level = m->level;
        config->labels = unset.labels;
    }
    config->created_ms = m->level >= 2 ? m->now_ms : 0;
    if (queue_config_parse(op->attributes, &unset, &m->arena, config, error) != HF_OK ||
        labels_change(config->labels, op->labels, LIMIT_LABELS_BYTES, &m->arena,
                      &config->labels, error) !=
            HF_OK) {
        return error->status;
    }
    if (q != NULL) {
        policy_keep_overridden(m, q, config);
    } else if (policy_override(m, op->queue, config, error) != HF_OK) {
        return error->status;
    }
    if (q != NULL && queue_config_differs(&q->config, config) != QUEUE_ATTRIBUTES) {
        return refuse_different(m, q, config, error);
    }
    if (queue_config_check_order(op->queue, config, &m->arena, error) != HF_OK) {
        return error->status;
    }
    if (q == NULL &&
        budget_check_definition(
            m, op->queue,
            (struct charge){.bytes = CHARGE_QUEUE_BYTES + config->labels.len, .queues = 1},
            error) != HF_OK) {
        return error->status;
    }
    if (q == NULL && STEP_REACHED(MOST_QUEUES, m->queues.count)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                      "the limit of %u queues is reached: delete some", m->queues.count);
    }
    if (q == NULL && numbering_check(m, error) != HF_OK) {
        return error->status;
    }
    return q == NULL ? dead_letter_check(m, op->queue, config, error) : HF_OK;
}

static bool is_ensured(struct machine *m, const struct op_queue_create *op)
{
    return op->ensure && (op->existed || queue_find(&m->queues, op->queue) != NULL);
}

/* Gives the attributes of a new queue, or of an existing one that is ensured. */
static int check_create_or_ensure(struct machine *m, const struct op_queue_create *op,
                                  struct queue_config *config, struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);

    if (!is_ensured(m, op)) {
        return check_create(m, op, config, error);
    }
    return q != NULL ? ensure_check(m, q, op, config, error) : HF_OK;
}

int check_queue_create(struct machine *m, const struct op_queue_create *op,
                       struct op_error *error)
{
    struct queue_config config;

    return check_create_or_ensure(m, op, &config, error);
}

void apply_queue_create(struct machine *m, const struct apply *a)
{
    const struct op_queue_create *op = &a->request->queue_create;
    struct queue_config config;
    struct queue *q = queue_find(&m->queues, op->queue);
    const bool ensured = is_ensured(m, op);

    if (check_create_or_ensure(m, op, &config, &a->reply->error) != HF_OK) {
        return;
    }
    if (ensured && q != NULL && queue_config_differs(&q->config, &config) != QUEUE_ATTRIBUTES) {
        admin_configure(m, q, &config);
    }
    if (q != NULL && !queue_is_frozen(q)) {
        unused_renew(m, q);
        if (op->ensure && op->from_first) {
            backfill_start_from_first(m, q);
        }
        backfill_note_life(m, q, GROUP_RENEWED);
    }
    if (ensured || q != NULL) {
        a->reply->queue_create.existed = true;
        return;
    }
    q = queue_add(&m->queues, m->store, numbering_take(m), op->queue, &config,
                  a->command->random);
    if (q == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return;
    }
    policy_table_count_queue(&m->policies, op->queue, 1);
    budget_add_queue(m, q);
    if (policy_covers(m, op->queue)) {
        q->flags |= QUEUE_OF_POLICY;
        queue_changed(&m->queues, q);
    }
    stranded_target_created(m, q);
    if (m->level >= 4) {
        q->flags |= QUEUE_AGE_INDEXED;
        queue_changed(&m->queues, q);
    }
    m->chain = machine_mix(m->chain, q->number);
}

static int check_set(struct machine *m, const struct op_queue_set *op,
                     struct queue_config *config, struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct queue_config unset;

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->if_use != 0) {
        *config = q->config;
        return HF_OK;
    }
    /* The second test lets the retry of a change that was made succeed. */
    if (!labels_match(q->config.labels, op->if_labels) &&
        (op->labels.len == 0 || !labels_match(q->config.labels, op->labels))) {
        return refuse(&m->arena, error, HF_E_VERSION_MISMATCH, "if_labels",
                      "the queue's labels have changed: read them again");
    }
    queue_config_defaults(&unset, m->level);
    *config = q->config;
    config->level = m->level;
    config->changed_ms = m->level >= 2 ? m->now_ms : 0;
    if (config->value[QUEUE_temporary] != 0) { /* a queue that somebody changes is kept */
        config->value[QUEUE_temporary] = 0;
        policy_keep_overridden(m, q, config);
    }
    if (queue_config_parse(op->attributes, &unset, &m->arena, config, error) != HF_OK ||
        (op->labels.len > 0 &&
         labels_change(q->config.labels, op->labels, LIMIT_LABELS_BYTES, &m->arena, &config->labels,
                       error) != HF_OK)) {
        return error->status;
    }
    /* This comes first, so that a dry run shows a loss before a policy or another queue is ready. */
    if (!op->force && loss_check(m, q, config, NULL, error) != HF_OK) {
        return error->status;
    }
    if (queue_config_check_order(op->queue, config, &m->arena, error) != HF_OK ||
        policy_check_change(m, q, config, error) != HF_OK ||
        budget_check_definition(m, op->queue,
                                charge_of_growth(q->config.labels.len, config->labels.len),
                                error) != HF_OK) {
        return error->status;
    }
    /* What stays as it is may name a queue that was deleted since. */
    return slice_equal(queue_config_text(&q->config, QUEUE_dead_letter),
                       queue_config_text(config, QUEUE_dead_letter))
               ? HF_OK
               : dead_letter_check(m, op->queue, config, error);
}

int check_queue_set(struct machine *m, const struct op_queue_set *op,
                    struct op_error *error)
{
    struct queue_config config;

    return check_set(m, op, &config, error);
}

void admin_configure(struct machine *m, struct queue *q, const struct queue_config *config)
{
    const bool has_fair_changed = q->config.value[QUEUE_fair] != config->value[QUEUE_fair];
    bool takes_turns;
    bool regroup;
    bool single;

    takes_turns = q->config.value[QUEUE_fair] == FAIR_NONE;
    regroup = q->groups != 0 &&
        (q->config.value[QUEUE_max_inflight_per_group] !=
             config->value[QUEUE_max_inflight_per_group] ||
         q->config.value[QUEUE_group_order] != config->value[QUEUE_group_order] ||
         has_fair_changed ||
         q->config.value[QUEUE_on_group_dead] != config->value[QUEUE_on_group_dead]);
    single = q->config.value[QUEUE_single_active_consumer] != 0;
    if (q->push_version != 0 &&
        q->config.value[QUEUE_max_inflight] != config->value[QUEUE_max_inflight]) {
        (void)target_set_advance(m); /* gateways size their consumers by it */
    }
    group_delay_configure(m, q, config);
    rate_configure(m, q, config);
    group_rate_configure(m, q, config);
    stranded_reconfigure(m, q, config);
    if (!slice_equal(queue_config_text(&q->config, QUEUE_dead_letter),
                     queue_config_text(config, QUEUE_dead_letter)) &&
        q->dead_lettered > 0) {
        dead_count_restart(m);
    }
    queue_configure(&m->queues, m->store, q, config);
    if (single != (config->value[QUEUE_single_active_consumer] != 0)) {
        active_forget(q);
    }
    if (regroup && !group_review_all(m, q)) {
        q->flags |= QUEUE_SWEEPING; /* its walk reviews the others */
        sweep_restart(m, q);
    }
    candidate_prepare(m, q, has_fair_changed);
    if (takes_turns) {
        group_plain_turn(q);
    }
    place_settle_retention(m, q);
    acked_expect(m, q);
    sweep_expect(m, q);
    m->chain = machine_mix(m->chain, q->config_version);
}

void apply_queue_set(struct machine *m, const struct apply *a)
{
    const struct op_queue_set *op = &a->request->queue_set;
    struct queue_config config;
    struct queue *q = queue_find(&m->queues, op->queue);

    if (q != NULL && op->if_use != 0) { /* See unused.h. */
        q->unused_mark = op->if_use;
        q->unused_ms = (int64_t)op->unused_ms;
        queue_changed(&m->queues, q);
        return;
    }
    if (check_set(m, op, &config, &a->reply->error) != HF_OK) {
        return;
    }
    if (queue_config_differs(&q->config, &config) == QUEUE_ATTRIBUTES &&
        slice_equal(q->config.labels, config.labels) &&
        unused_is_temporary(m, q) == (config.value[QUEUE_temporary] != 0)) {
        return;
    }
    admin_configure(m, q, &config);
}

/* Everything in the queue falls below a floor: gone for every reader at once, swept
 * later. */
static uint64_t raise_floor(struct machine *m, struct queue *q, uint64_t floor_id)
{
    uint64_t count = queue_messages(q) + q->acked;

    inventory_report_all(m, q);
    if (q->leased > 0 && m->on_lease != NULL) {
        m->on_lease(m->on_lease_ctx, q->number, 0);
    }
    ending_announce(m, q, 0);
    dead_count_purged(m, q);
    q->purged += count;
    q->unswept_bytes += m->level >= 7 && count != 0 ? queue_purgeable_bytes(q) : 0;
    q->side_bytes = 0;
    q->ready = 0;
    q->leased = 0;
    q->scheduled = 0;
    q->retrying = 0;
    q->postponed = 0;
    q->parked = 0;
    q->awaiting_deletion = (struct queue_amount){0};
    q->bytes = 0;
    q->grouped = 0;
    q->heads = 0;
    q->groups = 0;
    q->acked = 0;
    q->acked_bytes = 0;
    q->floor_id = floor_id;
    if (count != 0 || (q->flags & QUEUE_SWEEPING) != 0) {
        q->flags |= QUEUE_SWEEPING;
        sweep_restart(m, q);
    }
    sweep_expect(m, q);
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
    return count;
}

int check_queue_purge(struct machine *m, const struct op_queue_purge *op,
                      struct op_error *error)
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    return purge_check(m, op, error);
}

void apply_queue_purge(struct machine *m, const struct apply *a)
{
    const struct op_queue_purge *op = &a->request->queue_purge;
    struct queue *q;

    if (check_queue_purge(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    if (purge_is_whole(op)) {
        a->reply->count.count = backfill_purge_all(m, q);
        a->reply->count.count += raise_floor(m, q, m->next_id);
    } else {
        purge_some(m, q, op, &a->reply->count);
    }
    m->chain = machine_mix(m->chain, a->reply->count.count);
}

int check_queue_delete(struct machine *m, const struct op_queue_delete *op,
                       struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    const struct queue *source;

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->if_use != 0 && op->if_use != unused_mark(m, q)) {
        return refuse(&m->arena, error, HF_E_IN_USE, "queue", "the queue is in use");
    }
    const uint64_t messages = backfill_messages_with_lag(m, q);

    if (!op->force && messages == 0 && q->acked != 0) {
        return refuse(
            &m->arena, error, HF_E_QUEUE_NOT_EMPTY, "queue",
            "the queue keeps %llu acked messages: delete it with force, or purge them "
            "first",
            (unsigned long long)q->acked);
    }
    if (!op->force && messages != 0) {
        return refuse(
            &m->arena, error, HF_E_QUEUE_NOT_EMPTY, "queue",
            "the queue holds %llu messages: delete it with force, or empty it first",
            (unsigned long long)messages);
    }
    if (!op->force && q->bundles != 0) {
        return refuse(&m->arena, error, HF_E_QUEUE_NOT_EMPTY, "queue",
                      "the queue has %llu bundles that have not ended: delete it with "
                      "force, or cancel them first",
                      (unsigned long long)q->bundles);
    }
    if (!op->force && q->rules != 0 && m->level >= LEVEL_FORCE) {
        return refuse(&m->arena, error, HF_E_QUEUE_NOT_EMPTY, "queue",
                      "the queue has %llu recurring rule%s: delete it with force, or "
                      "remove its rules first",
                      (unsigned long long)q->rules, q->rules == 1 ? "" : "s");
    }
    source = queue_find_source(&m->queues, op->queue);
    if (!op->force && source != NULL) {
        return refuse(&m->arena, error,
                      m->level >= 2 ? HF_E_IN_USE : HF_E_INVALID_ARGUMENT, "queue",
                      "this is the dead-letter queue of %.*s: change dead_letter "
                      "there first, or delete with force to have its dead letters "
                      "parked",
                      (int)source->name_len, (const char *)source->name);
    }
    return HF_OK;
}

uint64_t admin_delete(struct machine *m, struct queue *q)
{
    uint64_t count = backfill_ready(m, q);

    target_forget(m, q);
    if (q->dead_away + q->dead_held > 0) {
        dead_count_restart(m);
    }
    if (!queue_is_holding(q)) {
        policy_table_count_queue(&m->policies, slice_of(q->name, q->name_len), -1);
    }
    if (queue_is_frozen(q) && !queue_is_holding(q)) {
        frozen_forget(m, FROZEN_QUEUE, slice_of(q->name, q->name_len));
    }
    backfill_forget_queue(m, q);
    queue_unname(&m->queues, m->store, q);
    topic_forget_queue(m, q->number);
    pause_forget(m, q);
    count += raise_floor(m, q, UINT64_MAX);
    m->chain = machine_mix(m->chain, count);
    if (queue_is_frozen(q)) {
        discard_begin(m, q);
        deferred_review(m);
        timers_wake(m);
    }
    /* Below level 7, the rules and dedup ids of an empty queue stayed until they were due. */
    if (q->rate.group_due_ms != 0 || history_count(q) != 0 || q->bundle_bytes != 0 ||
        (q->flags & QUEUE_CANCELLING) != 0 ||
        (m->level >= 7 && (q->rules > 0 || (!queue_is_frozen(q) && once_any(m, q))))) {
        q->flags |= QUEUE_SWEEPING;
        sweep_expect(m, q);
    }
    if ((q->flags & QUEUE_SWEEPING) == 0 && !once_any(m, q)) {
        numbering_release(m, q);
    }
    return count;
}

void apply_queue_delete(struct machine *m, const struct apply *a)
{
    const struct op_queue_delete *op = &a->request->queue_delete;

    if (check_queue_delete(m, op, &a->reply->error) == HF_OK) {
        a->reply->count.count = admin_delete(m, queue_find(&m->queues, op->queue));
    }
}

/* ---- kick ---- */

int check_kick(struct machine *m, const struct op_kick *op, struct op_error *error)
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (!op->has_id && (op->count == 0 || op->count > LIMIT_FIRE)) {
        return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "count", 1,
                             LIMIT_FIRE);
    }
    return HF_OK;
}

uint64_t admin_unpark(struct machine *m, struct queue *q, uint64_t id,
                       struct slot *slot)
{
    struct place place = {.state = MESSAGE_READY};

    if (slot_awaits_deletion(slot)) {
        return 0;
    }
    place_drop(m, q, MESSAGE_PARKED);
    if (place_is_expired(m, q, slot)) {
        (void)place_expire(m, q, id, slot); /* counted as one by the caller's bound */
        return 0;
    }
    slot->deliveries = 0;
    slot->failures = 0;
    standing_start_anew(slot);
    suspect_clear(slot);
    standing_forget_lapse(slot);
    place_put(m, q, id, slot, place);
    once_take(m, q, id);
    return 1;
}

static uint64_t kick_one(struct machine *m, struct queue *q, struct message_id id,
                         struct op_error *error)
{
    struct message message;
    struct slot slot;
    struct place place = {.state = MESSAGE_DELETED};
    uint32_t word;
    uint32_t moved_to;

    if (id.low != 0 && message_peek(m->store, id.low, &message) &&
        (id.high == 0 ||
         id.high == machine_message_id(m, message.sent_ms, id.low).high)) {
        if (place_find(m, q, id.low, &slot, &place) && place.state == MESSAGE_PARKED) {
            if (once_is_taken(m, q, id.low)) {
                (void)once_refuse_taken(m, error);
                return 0;
            }
            return admin_unpark(m, q, id.low, &slot);
        }
        if (place.state != MESSAGE_DELETED) {
            error->state = place.state;
            (void)refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                         "the message is not parked: there is nothing to kick");
            return 0;
        }
    }
    error->gone = place_gone(m, q, id.low, &word, &moved_to);
    (void)refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                 "there is no such message in this queue");
    return 0;
}

static uint64_t kick_oldest(struct machine *m, struct queue *q, uint32_t count,
                            uint64_t *skipped)
{
    uint8_t from[PARKED_KEY_BYTES];
    struct slice key;
    struct slice value;
    uint64_t kicked = 0;
    uint32_t seen = 0;
    bool more = store_seek(m->store, TREE_PARKED, parked_key(from, q->number, 0, 0),
                           &key, &value);

    while (more && kicked < count && !STEP_REACHED(KICK_RECORDS, seen) &&
           bytes_get_u32(key.data) == q->number) {
        uint64_t id = bytes_get_u64(key.data + 12);
        struct slot slot;

        if (!place_slot(m, value, &slot)) {
            break;
        }
        seen++;
        if (place_is_purged(q, id, &slot)) {
            store_drop(m->store, TREE_PARKED);
            seen += place_sweep(m, q, id, &slot) / 16;
        } else if (slot_awaits_deletion(&slot) || once_is_taken(m, q, id)) {
            ++*skipped;
            (void)parked_key(from, q->number, slot.position_ms, id + 1);
        } else {
            kicked += admin_unpark(m, q, id, &slot);
        }
        /* One that was over its time may have been parked anew, at the end. */
        more = store_seek(m->store, TREE_PARKED, slice_of(from, sizeof from), &key, &value);
    }
    if (*skipped == 0 && (!more || bytes_get_u32(key.data) != q->number)) {
        store_expect(m->store, q->parked == 0); /* I1 */
    }
    return kicked;
}

void apply_kick(struct machine *m, const struct apply *a)
{
    const struct op_kick *op = &a->request->kick;
    struct queue *q;

    if (check_kick(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    a->reply->count.count = op->has_id
                                ? kick_one(m, q, op->id, &a->reply->error)
                                : kick_oldest(m, q, op->count, &a->reply->count.skipped);
    m->chain = machine_mix(m->chain, a->reply->count.count);
}
