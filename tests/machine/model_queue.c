/* model_queue.c: queues: creating, setting, purging and deleting them; their counts. */
#include "tests/machine/model_failed.h"
#include "raftlog/machine/admission/charge.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_loss.h"

/* May the queue have this dead_letter? */
static int dead_letter_verdict(const struct model *m, struct slice queue,
                               const struct model_config *config)
{
    struct slice at = slice_text(config->dead_letter);

    if (at.len == 0) {
        return HF_OK;
    }
    if (model_queue_of(m, at) < 0) {
        return HF_E_INVALID_ARGUMENT;
    }
    for (int n = 0; at.len != 0; n++) {
        int i = model_queue_of(m, at);

        if (slice_equal(at, queue) || n > MODEL_QUEUES) {
            return HF_E_INVALID_ARGUMENT;
        }
        at = i >= 0 ? slice_text(m->queues[i].config.dead_letter) : slice_text("");
    }
    return HF_OK;
}

static bool policy_fits(const struct model *m, uint32_t p, struct slice name)
{
    return (m->policies[p].lease != 0 || m->policies[p].queues_max != 0 ||
            m->policies[p].has_budget) &&
           memcmp(name.data, "q1", p % MODEL_POLICIES) == 0;
}

static bool has_policy(const struct model *m, struct slice name)
{
    for (uint32_t p = 0; p < 2 * MODEL_POLICIES; p++) {
        if (policy_fits(m, p, name)) {
            return true;
        }
    }
    return false;
}

/* The lease that the strongest policy of one kind says, else `lease`. */
static int64_t policy_lease(const struct model *m, struct slice name, bool override, int64_t lease)
{
    uint32_t first = override ? MODEL_POLICIES : 0;
    uint32_t priority = 0;

    for (uint32_t p = first; p < first + MODEL_POLICIES; p++) {
        if (policy_fits(m, p, name) && m->policies[p].lease != 0 &&
            m->policies[p].priority >= priority) {
            priority = m->policies[p].priority;
            lease = m->policies[p].lease;
        }
    }
    return lease;
}

/* From level 11 on, what a request omits stays, unless it omits everything. */
static struct model_policy changed_policy(const struct model *m, uint32_t p,
                                          const struct op_policy_set *op, int64_t lease)
{
    const bool names_limit = op->has_queues_max || op->queues_max != 0;
    const bool names_priority = op->has_priority || op->priority != 0;
    const bool names_budget = op->has_max_total_bytes || op->max_total_bytes != 0;
    struct model_policy policy = m->policies[p];

    if (m->level < 11 || (policy.lease == 0 && policy.queues_max == 0 && !policy.has_budget) ||
        (lease == 0 && !names_limit && !names_priority && !names_budget)) {
        policy = (struct model_policy){0};
    }
    policy.lease = lease;
    policy.queues_max = names_limit ? op->queues_max : policy.queues_max;
    policy.priority = names_priority ? op->priority : policy.priority;
    policy.has_budget = names_budget ? op->max_total_bytes != 0 : policy.has_budget;
    return policy;
}

bool model_policy_set(struct model *m, const struct op_policy_set *op, int64_t lease,
                      const struct op_reply *reply)
{
    uint32_t p = op->pattern.len - 1 + (op->override ? MODEL_POLICIES : 0);
    uint32_t changed = 0;

    m->policies[p] = changed_policy(m, p, op, lease);
    for (int i = op->after.len > 0 ? 2 : 0; i < MODEL_QUEUES; i++) { /* after q1 */
        struct model_queue *q = &m->queues[i];
        struct slice name = slice_text(q->name);
        int64_t wanted = policy_lease(m, name, true, policy_lease(m, name, false, 0));

        if (lease != 0 && (op->existing || op->override) && q->exists && !q->frozen &&
            policy_fits(m, p, name) && q->config.lease != wanted) {
            q->config.lease = wanted;
            q->of_policy = true;
            model_groups_changed(m, i, false);
            changed++;
        }
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->policy_set.changed == changed ||
            model_differ(m, "the policy should change %u queues", changed));
}

/* The least that the names under a budget are charged: the model does not keep every field. */
static uint64_t least_charge(const struct model *m, uint32_t p, uint32_t *queues)
{
    uint64_t bytes = 0;

    *queues = 0;
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && policy_fits(m, p, slice_text(m->queues[i].name))) {
            ++*queues;
            bytes += CHARGE_QUEUE_BYTES;
        }
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (policy_fits(m, p, slice_text(m->queues[msg->queue].name))) {
            bytes += CHARGE_MESSAGE_BYTES + msg->bytes;
        }
    }
    for (int i = 0; i < MODEL_TOPICS && policy_fits(m, p, slice_text("t0")); i++) {
        const struct model_topic *t = &m->topics[i];

        *queues += (uint32_t)t->exists + (t->holder[0] != 0) + (t->holder[1] != 0) + (t->history != 0);
        bytes += CHARGE_MESSAGE_BYTES * (model_held_count(m, t->holder[0], 0) +
                                         model_held_count(m, t->holder[1], 0));
    }
    return bytes;
}

bool model_check_budgets(struct model *m, const struct op_policy_list_reply *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        const struct op_policy_info *got = &list->policies[i];
        const uint32_t p = got->pattern.len - 1 + (got->override ? MODEL_POLICIES : 0);
        uint32_t queues = 0;
        const uint64_t least = m->policies[p].has_budget ? least_charge(m, p, &queues) : 0;

        if ((got->max_total_bytes != 0) != m->policies[p].has_budget ||
            got->total_queues != queues || got->total_bytes < least ||
            (queues == 0 && got->total_bytes != 0)) {
            return model_differ(m, "budget %u has %u queues and %llu bytes, should be %u and "
                                   "at least %llu",
                                p, got->total_queues, (unsigned long long)got->total_bytes,
                                queues, (unsigned long long)least);
        }
    }
    return true;
}

static bool policy_refuses(const struct model *m, struct slice name)
{
    for (uint32_t p = 0; p < 2 * MODEL_POLICIES; p++) {
        uint32_t max = m->policies[p].queues_max;
        uint32_t count = 0;

        for (int i = 0; i < MODEL_QUEUES; i++) {
            count += m->queues[i].exists && policy_fits(m, p, slice_text(m->queues[i].name));
        }
        if (policy_fits(m, p, name) && max != 0 && count >= max) {
            return true;
        }
    }
    return false;
}

void model_policy_start(const struct model *m, struct slice name, struct model_config *config)
{
    int i = model_queue_of(m, name);

    config->lease = policy_lease(m, name, false, config->lease);
    if (i >= 0 && (m->queues[i].of_policy || has_policy(m, name))) {
        *config = m->queues[i].config;
    }
}

/* Apply the attributes of an `ensure` to a queue that exists. */
static bool update(struct model *m, int i, const struct op_queue_create *op,
                   struct model_config wanted, const struct op_reply *reply)
{
    const struct model_queue *q = &m->queues[i];
    const bool names_temporary = wanted.temporary >= 0;

    wanted.temporary = names_temporary ? wanted.temporary : q->config.temporary;
    wanted.lease = policy_lease(m, op->queue, true, 0) != 0 ? q->config.lease : wanted.lease;
    if (memcmp(&q->config, &wanted, sizeof wanted) == 0) {
        return model_same_status(m, reply->error.status, HF_OK);
    }
    if (op->existed || q->frozen) {
        return model_same_status(m, reply->error.status, op->existed ? HF_E_CONFLICT : HF_E_FROZEN);
    }
    wanted.temporary = names_temporary ? wanted.temporary : 0;
    return model_queue_set(m, &(struct op_queue_set){.queue = op->queue, .force = op->force},
                           &wanted, reply);
}

bool model_queue_create(struct model *m, const struct op_queue_create *op,
                        const struct model_config *config, const struct op_reply *reply)
{
    int i = model_queue_of(m, op->queue);
    int64_t overridden = policy_lease(m, op->queue, true, 0);
    struct model_config own = *config;

    if (op->update && i >= 0) {
        const bool same = update(m, i, op, *config, reply);

        if (!same || reply->error.status != HF_OK) {
            return same;
        }
    }
    if (op->ensure && i >= 0 && !m->queues[i].frozen) {
        if (op->from_first) {
            model_backfill_start_from_first(m, i);
        }
        model_backfill_note_life(m, i);
    }
    if (op->ensure && (i >= 0 || op->existed)) {
        return model_same_status(m, reply->error.status, HF_OK) &&
               (reply->queue_create.existed || model_differ(m, "existed is not set"));
    }
    if (overridden != 0) {
        own.lease = i >= 0 ? m->queues[i].config.lease : overridden;
        config = &own;
    }
    if (i >= 0) {
        if (memcmp(&m->queues[i].config, config, sizeof *config) != 0) {
            return model_same_status(m, reply->error.status, HF_E_QUEUE_EXISTS);
        }
        return model_same_status(m, reply->error.status, HF_OK) &&
               (reply->queue_create.existed || model_differ(m, "existed is not set"));
    }
    if (config->unordered && config->on_group_dead != 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (policy_refuses(m, op->queue) || dead_letter_verdict(m, op->queue, config) != HF_OK) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (!model_same_status(m, reply->error.status, HF_OK)) {
        return false;
    }
    for (i = 0; !slice_equal(op->queue, slice_text(m->queues[i].name)); i++) {
    }
    m->queues[i].exists = true;
    m->queues[i].had_tenants = false;
    m->queues[i].has_tube_label = false;
    m->queues[i].of_policy = has_policy(m, op->queue);
    m->queues[i].config = *config;
    m->queues[i].number = m->next_queue++;
    m->queues[i].floor_id = 0;
    m->queues[i].sent = 0;
    m->queues[i].received = 0;
    m->queues[i].acked_total = 0;
    m->queues[i].failed = 0;
    m->queues[i].dead_lettered = 0;
    m->queues[i].expired = 0;
    m->queues[i].purged = 0;
    m->queues[i].displaced = 0;
    m->queues[i].turn = 0;
    m->queues[i].old_delay_until_ms = 0;
    m->queues[i].unparking = false;
    for (int source = 0; source < MODEL_QUEUES; source++) {
        if (m->queues[source].exists &&
            strcmp(m->queues[source].config.dead_letter, m->queues[i].name) == 0) {
            model_stranded_begin(m, source);
        }
    }
    m->queues[i].active = 0;
    m->queues[i].active_since_ms = 0;
    memset(m->queues[i].groups, 0, sizeof m->queues[i].groups);
    memset(m->queues[i].rates, 0, sizeof m->queues[i].rates);
    return !reply->queue_create.existed ||
           model_differ(m, "existed is set for a new queue");
}

bool model_queue_set(struct model *m, const struct op_queue_set *op,
                     const struct model_config *config, const struct op_reply *reply)
{
    int i = model_queue_of(m, op->queue);
    bool fair;

    if (i < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->if_use != 0) { /* Only a later leader reads what this records. */
        return model_same_status(m, reply->error.status, HF_OK);
    }
    if (op->if_labels.len > 0 && op->if_labels.data[op->if_labels.len - 1] == 'y') {
        return model_same_status(m, reply->error.status, HF_E_VERSION_MISMATCH);
    }
    if (!op->force && model_loss_of_queue(m, i, config, reply)) {
        return model_same_status(m, reply->error.status, HF_E_FORCE_REQUIRED);
    }
    if (memcmp(m->queues[i].config.dead_letter, config->dead_letter,
               sizeof config->dead_letter) != 0 &&
        dead_letter_verdict(m, op->queue, config) != HF_OK) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (config->unordered && config->on_group_dead != 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (config->lease != m->queues[i].config.lease && policy_lease(m, op->queue, true, 0) != 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (m->queues[i].config.dead_letter[0] != '\0' &&
        strcmp(m->queues[i].config.dead_letter, config->dead_letter) != 0 &&
        model_dead_letter_queue(m, i) < 0) {
        model_stranded_begin(m, i);
    }
    fair = config->fair != 0 && m->queues[i].config.fair == 0;
    if (config->single != m->queues[i].config.single) {
        m->queues[i].active = 0;
        m->queues[i].active_since_ms = 0;
    }
    if (m->level >= 4 && config->delay < m->queues[i].config.delay &&
        model_count_state(m, i, MESSAGE_SCHEDULED) > 0 &&
        m->now_ms + m->queues[i].config.delay > m->queues[i].old_delay_until_ms) {
        m->queues[i].old_delay_until_ms = m->now_ms + m->queues[i].config.delay;
    }
    model_rate_configure(m, i, config);
    model_job_configure(m, i);
    m->push_version += m->queues[i].push.version != 0 &&
                       m->queues[i].config.max_inflight != config->max_inflight;
    m->queues[i].config = *config;
    m->queues[i].has_tube_label |= slice_equal(op->labels, slice_text(MODEL_TUBE_LABELS));
    m->queues[i].has_tube_label &= !slice_equal(op->labels, slice_text(MODEL_NO_TUBE_LABELS));
    model_groups_changed(m, i, fair);
    return model_same_status(m, reply->error.status, HF_OK);
}

static uint64_t empty(struct model *m, int queue)
{
    uint64_t n = model_backfill_purge_all(m, queue) +
                 model_acked_purge(m, queue, INT64_MAX, ACT_DELETE);

    for (uint32_t i = m->count; i > 0; i--) {
        if (m->messages[i - 1].queue == queue) {
            model_meet(m, ACT_DELETE, &m->messages[i - 1]);
            model_bundle_leave(m, &m->messages[i - 1], GONE_UNKNOWN);
            model_take_away(m, &m->messages[i - 1]);
            n++;
        }
    }
    return n;
}

bool model_queue_purge(struct model *m, const struct op_queue_purge *op,
                       const struct op_reply *reply)
{
    int i = model_queue_of(m, op->queue);
    uint64_t n;

    if (i < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->history) {
        model_job_purge(m, i, op);
        model_bundle_purge(m, i, op->before.set ? op->before.value : INT64_MAX);
        return model_same_status(m, reply->error.status, HF_OK);
    }
    if (op->tag.len > 0 && op->cursor.data == NULL && m->queues[i].backfill.lag > 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (op->states != 0 || op->before.set || op->tag.len > 0) {
        if (m->queues[i].backfill.lag > 0 && model_backfill_topic(m, i)->frozen &&
            op->tag.len == 0 &&
            (op->states == 0 || (op->states & 1u << MESSAGE_READY) != 0)) {
            return model_same_status(m, reply->error.status, HF_E_FROZEN);
        }
        n = model_purge_some(m, i, op);
    } else {
        for (uint32_t k = 0; k < m->count; k++) {
            if (m->messages[k].queue == i) {
                model_job_ends(m, &m->messages[k], GONE_UNKNOWN);
            }
        }
        n = empty(m, i);
        m->queues[i].purged += n;
        m->queues[i].floor_id = m->next_id;
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->count.count == n ||
            model_differ(m, "%llu purged, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)n));
}

static bool may_go_unused(const struct model *m, int queue)
{
    const struct model_queue *q = &m->queues[queue];
    uint64_t bytes;
    uint64_t held = model_count_all(m, queue) + model_count_acked(m, queue, &bytes);
    bool temporary = q->config.temporary != 0 &&
                     (q->config.dead_letter[0] == '\0' || q->dead_lettered == 0);

    held += model_has_bundles(m, queue) + q->backfill.lag;
    for (uint32_t i = 0; i < m->recur_count; i++) {
        held += m->recurs[i].queue == queue;
    }
    for (int k = 0; k < MODEL_QUEUES; k++) {
        if (m->queues[k].exists && strcmp(m->queues[k].config.dead_letter, q->name) == 0) {
            return false;
        }
    }
    for (int k = 0; k < MODEL_TOPICS; k++) {
        temporary = temporary && m->topics[k].filter[queue] == 0;
    }
    return (q->config.unused_after != 0 || (temporary && held == 0)) && q->paused == PAUSE_NONE &&
           q->push.version == 0 && model_count_state(m, queue, MESSAGE_LEASED) == 0 &&
           (held == 0 || q->config.unused_with_messages != 0);
}

bool model_queue_delete(struct model *m, const struct op_queue_delete *op,
                        const struct op_reply *reply)
{
    int i = model_queue_of(m, op->queue);
    uint64_t bytes;
    uint64_t n;

    if (i < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->if_use != 0 && (op->if_use == MODEL_OLD_MARK || !may_go_unused(m, i))) {
        return model_same_status(m, reply->error.status, HF_E_IN_USE);
    }
    if (!op->force &&
        (model_count_all(m, i) != 0 || model_count_acked(m, i, &bytes) != 0 ||
         model_has_bundles(m, i) || m->queues[i].backfill.lag != 0)) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_EMPTY);
    }
    for (uint32_t k = 0; k < m->recur_count && !op->force && m->level >= 11; k++) {
        if (m->recurs[k].queue == i) {
            return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_EMPTY);
        }
    }
    for (int k = 0; k < MODEL_QUEUES && !op->force; k++) {
        if (m->queues[k].exists &&
            strcmp(m->queues[k].config.dead_letter, m->queues[i].name) == 0) {
            return model_same_status(m, reply->error.status,
                                     m->level >= 2 ? HF_E_IN_USE
                                                   : HF_E_INVALID_ARGUMENT);
        }
    }
    n = empty(m, i);
    model_once_drop(m, i);
    m->queues[i].exists = false;
    m->queues[i].frozen = false;
    model_pause_end(&m->queues[i]);
    model_push_drop(m, i);
    model_recur_drop(m, i);
    model_topic_drop_queue(m, i);
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->count.count == n ||
            model_differ(m, "%llu deleted, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)n));
}

bool model_check_stats(struct model *m, int queue, const struct op_queue_info *info)
{
    const struct model_queue *q = &m->queues[queue];
    uint64_t acked;
    uint64_t bytes;
    uint64_t retrying = 0;
    uint64_t postponed = 0;
    uint64_t recurring = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        retrying += msg->queue == queue && msg->state == MESSAGE_SCHEDULED && msg->retry &&
                    msg->listed && (msg->is_old_retry || model_last_attempt_failed(m, msg));
        postponed += msg->queue == queue && msg->state == MESSAGE_SCHEDULED && msg->retry &&
                     !msg->is_old_retry && !model_last_attempt_failed(m, msg);
    }
    for (uint32_t i = 0; i < m->recur_count; i++) {
        recurring += m->recurs[i].queue == queue;
    }
    if (info->recurring != recurring) {
        return model_differ(m, "%s shows the wrong number of recurring rules", q->name);
    }
    if ((info->frozen_at != 0) != q->frozen) {
        return model_differ(m, "%s is wrongly shown as frozen, or as not frozen", q->name);
    }
    if (info->lag != q->backfill.lag || info->may_rest != q->backfill.may_rest) {
        return model_differ(m, "%s shows the wrong lag, or whether it may rest", q->name);
    }
    if (info->postponed != postponed) {
        return model_differ(m, "%s counts %llu postponed messages, should be %llu", q->name,
                            (unsigned long long)info->postponed, (unsigned long long)postponed);
    }
    if (info->retrying != retrying) {
        return model_differ(m, "%s counts %llu retries, should be %llu", q->name,
                            (unsigned long long)info->retrying, (unsigned long long)retrying);
    }
    if (info->ready != model_count_state(m, queue, MESSAGE_READY) + q->backfill.ready ||
        info->leased != model_count_state(m, queue, MESSAGE_LEASED) ||
        info->scheduled != model_count_state(m, queue, MESSAGE_SCHEDULED) ||
        info->parked != model_count_state(m, queue, MESSAGE_PARKED) ||
        info->parked_expired != model_count_all(m, queue) - model_limit_use(m, queue).messages ||
        info->bytes - info->parked_expired_bytes != model_limit_use(m, queue).bytes ||
        info->bytes != model_count_bytes(m, queue)) {
        return model_differ(
            m,
            "%s counts %llu %llu %llu %llu, %llu bytes; should be %llu %llu "
            "%llu %llu, %llu",
            q->name, (unsigned long long)info->ready, (unsigned long long)info->leased,
            (unsigned long long)info->scheduled, (unsigned long long)info->parked,
            (unsigned long long)info->bytes,
            (unsigned long long)model_count_state(m, queue, MESSAGE_READY),
            (unsigned long long)model_count_state(m, queue, MESSAGE_LEASED),
            (unsigned long long)model_count_state(m, queue, MESSAGE_SCHEDULED),
            (unsigned long long)model_count_state(m, queue, MESSAGE_PARKED),
            (unsigned long long)model_count_bytes(m, queue));
    }
    if (info->sent != q->sent || info->received != q->received ||
        info->acked_total != q->acked_total || info->failed != q->failed ||
        info->dead_lettered != q->dead_lettered) {
        return model_differ(
            m, "%s totals %llu %llu %llu %llu %llu; should be %llu %llu %llu %llu %llu",
            q->name, (unsigned long long)info->sent, (unsigned long long)info->received,
            (unsigned long long)info->acked_total, (unsigned long long)info->failed,
            (unsigned long long)info->dead_lettered, (unsigned long long)q->sent,
            (unsigned long long)q->received, (unsigned long long)q->acked_total,
            (unsigned long long)q->failed, (unsigned long long)q->dead_lettered);
    }
    if (!model_check_dead(m, queue, info)) {
        return false;
    }
    if (info->displaced != q->displaced) {
        return model_differ(m, "%s should have displaced %llu", q->name,
                            (unsigned long long)q->displaced);
    }
    acked = model_count_acked(m, queue, &bytes);
    if (info->expired != q->expired || info->purged != q->purged ||
        info->acked != acked || info->acked_bytes != bytes) {
        return model_differ(
            m,
            "%s expired %llu purged %llu acked %llu, %llu bytes; should be %llu %llu "
            "%llu, %llu",
            q->name, (unsigned long long)info->expired,
            (unsigned long long)info->purged, (unsigned long long)info->acked,
            (unsigned long long)info->acked_bytes, (unsigned long long)q->expired,
            (unsigned long long)q->purged, (unsigned long long)acked,
            (unsigned long long)bytes);
    }
    return model_check_pause(m, queue, info);
}

/* Those of the names q0, q1, q10, ... in their order. */
bool model_check_names(struct model *m, const struct op_queue_list *op,
                       const struct op_queue_list_reply *page)
{
    char last[16] = "";
    uint32_t n = 0;

    if (op->after.data != NULL) {
        memcpy(last, op->after.data, op->after.len);
    }
    for (;;) {
        const char *next = NULL;

        for (int i = 0; i < MODEL_QUEUES; i++) {
            const char *name = m->queues[i].name;

            if (m->queues[i].exists && strcmp(name, last) > 0 &&
                strncmp(name, (const char *)op->prefix.data, op->prefix.len) == 0 &&
                (next == NULL || strcmp(name, next) < 0)) {
                next = name;
            }
        }
        if (next == NULL || n == op->limit) {
            return (n == page->count && page->more == (next != NULL)) ||
                   model_differ(m, "%u queues are listed, more %d, should be %u",
                                page->count, page->more, n);
        }
        if (n == page->count || !slice_equal(page->queues[n].name, slice_text(next))) {
            return model_differ(m, "queue %s is not listed", next);
        }
        memcpy(last, next, strlen(next) + 1);
        n++;
    }
}
