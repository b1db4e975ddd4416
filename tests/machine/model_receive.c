/* model_receive.c: the order of the line, receives, and receives that are repeated. */
#include "proto/bytes.h"
#include "tests/machine/model_inside.h"

uint32_t model_priority(const struct model_message *msg)
{
    return msg->priority < 1 ? 1 : msg->priority > 16 ? 16 : msg->priority;
}

bool model_comes_before(const struct model_message *a, const struct model_message *b)
{
    if (a->priority != b->priority) {
        return a->priority < b->priority;
    }
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static struct model_attempt *find_attempt(struct model *m, struct slice attempt,
                                          uint32_t number)
{
    for (uint32_t i = m->attempt_count; i > 0; i--) {
        struct model_attempt *a = &m->attempts[i - 1];

        if (a->id + 1 == attempt.data[0] && a->queue == number) {
            return a;
        }
    }
    return NULL;
}

static bool attempt_holds(struct model *m, const struct model_attempt *a, uint32_t max)
{
    if (a == NULL || a->at_ms + MODEL_MEMORY_MS <= m->now_ms || a->count > max) {
        return false;
    }
    for (uint32_t i = 0; i < a->count; i++) {
        const struct model_message *msg = model_find(m, a->entries[i].id);

        if (msg == NULL || msg->state != MESSAGE_LEASED || m->queues[msg->queue].frozen ||
            msg->epoch != a->entries[i].epoch) {
            return false;
        }
    }
    return true;
}

/* Like any other receive, this one can end the independence of the message's group. */
static void mark_repeated(struct model *m, struct model_message *msg)
{
    if (!msg->repeated) {
        model_leave(m, msg);
        msg->repeated = true;
        model_enter(m, msg, MESSAGE_LEASED);
    }
}

static bool check_attempt(struct model *m, const struct op_receive *op,
                          const struct model_attempt *a, const struct op_receive_reply *got)
{
    if (got->count != a->count) {
        return model_differ(m, "a repeated receive gives %u, should be %u", got->count,
                            a->count);
    }
    for (uint32_t i = 0; i < a->count; i++) {
        struct model_message *msg = model_find(m, a->entries[i].id);

        model_meet(m, ACT_DELIVER_AGAIN, msg);
        if (!model_check_received(m, msg, op, got, i)) {
            return false;
        }
        mark_repeated(m, msg);
    }
    return true;
}

/* Returns the first `max` messages of the attempt that are still leased; releases the others. */
static struct model_attempt salvage(struct model *m, const struct model_attempt *a,
                                    uint32_t max)
{
    struct model_attempt left = {.count = 0};

    for (uint32_t i = 0; a != NULL && a->at_ms + MODEL_MEMORY_MS > m->now_ms && i < a->count;
         i++) {
        struct model_message *msg = model_find(m, a->entries[i].id);

        if (msg == NULL || msg->epoch != a->entries[i].epoch || m->queues[msg->queue].frozen ||
            m->queues[msg->queue].number != a->entries[i].queue) {
            continue;
        }
        if (msg->state == MESSAGE_LEASED && left.count < max) {
            left.entries[left.count++] = a->entries[i];
            mark_repeated(m, msg);
            continue;
        }
        model_settled(m, msg);
        if (msg->state == MESSAGE_LEASED) {
            const struct op_settle release = {
                .kind = SETTLE_RELEASE, .count = 1, .undelivered = !msg->repeated};

            (void)model_settle_current(m, msg, &release, &(struct op_settle_entry){0}, NULL);
        }
    }
    return left;
}

bool model_receive_cancel(struct model *m, const struct op_request *q,
                          const struct op_reply *reply)
{
    int i = model_queue_of(m, q->receive_cancel.queue);

    if (i >= 0) {
        (void)salvage(m, find_attempt(m, q->receive_cancel.attempt, m->queues[i].number), 0);
    }
    return model_same_status(m, reply->error.status, i >= 0 ? HF_OK : HF_E_QUEUE_NOT_FOUND);
}

static void keep_attempt(struct model *m, const struct op_receive *op, uint32_t number,
                         const struct op_receive_reply *got)
{
    struct model_attempt *a = find_attempt(m, op->attempt, number);

    if (a == NULL) {
        if (m->attempt_count == MODEL_ATTEMPTS) {
            return; /* the driver uses fewer */
        }
        a = &m->attempts[m->attempt_count++];
        a->id = (uint8_t)(op->attempt.data[0] - 1);
        a->queue = number;
    }
    a->at_ms = m->now_ms;
    a->count = got->count;
    for (uint32_t i = 0; i < got->count; i++) {
        const struct model_message *msg = model_find(m, got->messages[i].id.low);

        a->entries[i].id = msg->id;
        a->entries[i].epoch = msg->epoch;
        a->entries[i].queue = m->queues[msg->queue].number;
    }
}

/* The attempts of a model differ in each byte. */
static int consumer_of(const struct op_receive *op)
{
    if (op->session.data != NULL) {
        return 1 + op->session.data[0];
    }
    return op->attempt.data != NULL ? 1000 + op->attempt.data[0] : 0;
}

void model_lease(struct model *m, struct model_message *msg, int64_t lease)
{
    struct model_queue *q = &m->queues[msg->queue];

    model_set_failed_ms(m, msg, model_failed_ms(msg, false));
    msg->epoch++;
    msg->deliveries++;
    msg->was_held = true;
    model_backfill_note_life(m, msg->queue);
    msg->since_ms = m->now_ms;
    msg->first_received_ms =
        msg->first_received_ms != 0 ? msg->first_received_ms : m->now_ms;
    msg->due_ms =
        m->now_ms +
        (lease < q->config.max_lease_total ? lease : q->config.max_lease_total);
    msg->first_deadline_ms = msg->due_ms;
    msg->excused = false;
    msg->alone = false;
    msg->lapsed = false;
    msg->ended = false;
    msg->retry = false;
    msg->repeated = false;
    q->received++;
    model_rate_charge(m, msg->queue, 0);
    if (msg->group != 0) {
        model_rate_charge(m, msg->queue, msg->group);
    }
    model_enter(m, msg, MESSAGE_LEASED);
}

/* A consumer group has yet to copy earlier messages from its topic's history. */
static bool is_barred(const struct model *m, const struct model_message *msg)
{
    const struct model_backfill *b = &m->queues[msg->queue].backfill;

    return b->has_gap && model_first_position(msg) >= b->barrier_ms;
}

/* From level 7 on, a receive stops when expired messages have used up the entry's allowance. A
 * few hundred can be enough, because a message with keys counts more. */
#define ALLOWANCE   2048u
#define KEYED_UNITS 8u

struct receive_work {
    uint32_t used;
    bool is_cut_short;
};

static void expire_on_the_way(struct model *m, struct model_message *msg,
                              struct receive_work *work)
{
    work->is_cut_short = m->level >= 7 && work->used >= ALLOWANCE;
    work->used += msg->keys != 0 ? KEYED_UNITS : 1;
    model_expire(m, msg);
}

static bool take_from(struct model *m, int queue, const struct op_receive *op,
                      const struct op_receive_reply *got, uint32_t *n, uint64_t *bytes,
                      struct receive_work *work)
{
    struct model_queue *q = &m->queues[queue];
    int64_t lease = op->lease.set ? op->lease.value : q->config.lease;
    uint32_t tags = model_filter_of(op->filter)->tags;
    uint32_t group_tags = op->whole && !q->had_tenants ? UINT32_MAX : tags;
    struct model_run run = {.left = 0};
    struct model_message *msg;
    int consumer = consumer_of(op);
    const bool probes = op->push_version != 0 && model_push_probes(m, queue);
    struct model_spot spot = {0};
    const bool continues = op->partitioned && op->receipt.data != NULL;
    bool assigned = false;
    uint32_t run_begin = *n;

    if (q->frozen || q->has_late_cancels || (op->partitioned && *n > 0)) {
        return true;
    }
    if (!continues && q->config.single && model_count_state(m, queue, MESSAGE_LEASED) > 0 &&
        (consumer == 0 || consumer != q->active)) {
        return true;
    }
    while (*n < op->max && *bytes < LIMIT_BATCH_BYTES && !work->is_cut_short &&
           !model_paused(m, queue, PAUSE_RECEIVE) && model_rate_allows(m, queue, 0)) {
        if (q->config.max_inflight != 0 &&
            model_count_state(m, queue, MESSAGE_LEASED) >=
                (uint64_t)q->config.max_inflight) {
            break;
        }
        if (op->push_version != 0 && !model_push_admits(m, queue)) {
            break;
        }
        if (op->partitioned && !assigned) {
            assigned = true;
            model_assign_partitions(m, queue);
            msg = continues ? model_find_receipt(m, op->receipt.data) : NULL;
            if (msg != NULL && msg->queue == queue && msg->state == MESSAGE_LEASED &&
                msg->epoch == bytes_get_u32(op->receipt.data + 15) && model_ends_run(m, msg)) {
                run = (struct model_run){.group = msg->group, .left = LIMIT_BATCH};
            }
        }
        msg = model_offers_all(m, queue) && !probes ? NULL : model_run_next(m, queue, &run);
        if (msg != NULL && !model_is_expired(m, msg) &&
            (is_barred(m, msg) ? *n > run_begin : (group_tags & 1u << msg->tag) == 0)) {
            run.left = 0; /* what does not pass holds those behind it */
            msg = NULL;
        }
        if (msg == NULL && (continues || (op->partitioned && *n > 0))) {
            break;
        }
        if (msg == NULL) {
            msg = probes ? model_push_next_probe(m, queue, &spot)
                         : model_line_first(m, queue, tags, group_tags);
            if (msg == NULL) {
                break;
            }
            if (msg->group != 0 && !model_rate_allows(m, queue, msg->group)) {
                model_rate_review(m, queue, msg->group);
                continue;
            }
            model_run_begin(m, msg, op->independent, &run);
            run_begin = *n;
            if (op->push_version != 0 && model_has_runs(&q->config)) {
                run.left = 1;
            }
            if (op->max_run != 0 && model_has_runs(&q->config) && run.left > 1) {
                bool limited = q->config.rate || q->config.group_rate || q->config.max_inflight;

                run.left = limited ? 1 : op->max_run;
            }
        }
        if (model_is_expired(m, msg)) {
            expire_on_the_way(m, msg, work);
            continue;
        }
        if (is_barred(m, msg)) {
            break;
        }
        if (*n > 0 && *bytes + msg->bytes > LIMIT_BATCH_BYTES) {
            *bytes = LIMIT_BATCH_BYTES;
            break;
        }
        *bytes += msg->bytes;
        if (model_count_state(m, queue, MESSAGE_LEASED) == 0 &&
            (consumer == 0 || consumer != q->active)) {
            q->active = consumer;
            q->active_since_ms = m->now_ms;
        }
        model_meet(m, ACT_DELIVER, msg);
        model_leave(m, msg);
        if (op->unordered && !op->partitioned && !q->config.group_rate && !q->config.unordered) {
            msg->group = 0;
        }
        msg->independent = op->independent && msg->group != 0;
        model_lease(m, msg, lease);
        msg->excused = op->isolate && msg->expiries > 0;
        model_served(m, msg, &run);
        if (probes) {
            model_push_probed(m, msg, spot);
        }
        if (*n >= got->count) {
            return model_differ(m, "message %llu was not received",
                                (unsigned long long)msg->id);
        }
        if (!model_check_received(m, msg, op, got, *n) ||
            !model_lend(m, op->session, msg)) {
            return false;
        }
        ++*n;
    }
    return true;
}

bool model_receive(struct model *m, const struct op_receive *op,
                   const struct op_reply *reply)
{
    const struct op_receive_reply *got = &reply->receive;
    struct receive_work work = {0};
    uint32_t number;
    uint64_t bytes = 0;
    uint32_t n = 0;

    for (uint32_t i = 0; i < op->queue_count; i++) {
        if (model_queue_of(m, op->queues[i]) < 0) {
            return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
        }
        if (op->partitioned && m->queues[model_queue_of(m, op->queues[i])].config.unordered) {
            return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
        }
    }
    if (op->push_version != 0 && model_push_verdict(m, op) != HF_OK) {
        return model_same_status(m, reply->error.status, model_push_verdict(m, op));
    }
    if (model_filter_of(op->filter)->refused) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (!model_same_status(m, reply->error.status, HF_OK)) {
        return false;
    }
    number = m->queues[model_queue_of(m, op->queues[0])].number;
    if (op->after_attempt.data != NULL) {
        const struct model_attempt *a = find_attempt(m, op->after_attempt, number);

        if (a == NULL || a->at_ms + MODEL_MEMORY_MS <= m->now_ms) {
            return got->count == 0 || model_differ(m, "a receive followed an unknown attempt");
        }
    }
    if (op->attempt.data != NULL) {
        const struct model_attempt *a = find_attempt(m, op->attempt, number);

        if (m->level >= 4 && (op->partial || op->session.data != NULL)) {
            struct model_attempt left = salvage(m, a, op->max);

            if (left.count > 0) {
                return check_attempt(m, op, &left, got);
            }
        } else if (attempt_holds(m, a, op->max) && a->count > 0) {
            return check_attempt(m, op, a, got);
        }
    }
    for (uint32_t i = 0; i < op->queue_count; i++) {
        if (!take_from(m, model_queue_of(m, op->queues[i]), op, got, &n, &bytes, &work)) {
            return false;
        }
    }
    if (n != got->count) {
        return model_differ(m, "%u messages received, should be %u", got->count, n);
    }
    if (got->probe != (op->push_version != 0 && n == 1 &&
                       model_push_is_probe(m, model_find(m, got->messages[0].id.low)))) {
        return model_differ(m, "the mark of a probe is wrong");
    }
    if (op->attempt.data != NULL && n > 0) {
        keep_attempt(m, op, number, got);
    }
    return true;
}
