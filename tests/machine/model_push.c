/* model_push.c: push targets and their circuit breaker. */
#include "proto/pack.h"
#include "tests/machine/model_inside.h"

/* ---- state ---- */

static enum push_state state_of(const struct model *m, const struct model_push *p)
{
    return p->stopped                ? PUSH_STOPPED
           : p->holds == 0           ? PUSH_ACTIVE
           : p->until_ms > m->now_ms ? PUSH_HELD
                                     : PUSH_TRYING;
}

static uint64_t window_of(const struct model_queue *q)
{
    uint64_t window = q->push.window + q->acked_total + q->failed - q->push.settled;

    if (q->config.max_inflight != 0 && window >= (uint64_t)q->config.max_inflight) {
        return 0;
    }
    return q->push.window != 0 ? window : 0;
}

static void activate(struct model_push *p)
{
    *p = (struct model_push){
        .version = p->version, .url = p->url, .breaker = p->breaker};
}

void model_push_drop(struct model *m, int queue)
{
    m->push_version += m->queues[queue].push.version != 0;
    m->queues[queue].push = (struct model_push){0};
}

/* ---- commands ---- */

/* The driver sets a `url` that ends in a digit, where 0 is invalid, and `breaker`. */
static void read_settings(struct slice attributes, int *url, bool *breaker)
{
    struct pack_reader r;
    struct pack_scalar value;
    struct slice name;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    (void)pack_read_map(&r, &count);
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        if (value.type == PACK_TEXT) {
            *url = value.bytes.data[value.bytes.len - 1] - '0';
        } else {
            *breaker = value.type == PACK_NIL || value.boolean;
        }
    }
}

static bool set(struct model *m, int queue, const struct op_push_set *op,
                const struct op_reply *reply)
{
    struct model_queue *q = &m->queues[queue];
    struct model_push *p = &q->push;
    const bool existed = p->version != 0;
    bool breaker = !existed || p->breaker;
    int url = p->url;
    bool changed;

    if (!existed && op->rotate && op->attributes.len <= 1) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    read_settings(op->attributes, &url, &breaker);
    if (url == 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    changed = op->rotate || url != p->url || breaker != p->breaker;
    if (changed && !p->stopped && (url != p->url || !breaker)) {
        activate(p);
    }
    if (changed && q->config.max_inflight == 0) {
        q->config.max_inflight = 16;
        m->push_version += existed;
    }
    p->version = changed ? ++m->push_version : p->version;
    p->url = url;
    p->breaker = breaker;
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->push_set.existed == existed && reply->push_set.changed == changed &&
             reply->push_set.version == p->version) ||
            model_differ(m, "the target should have version %llu",
                         (unsigned long long)p->version));
}

static void hold(const struct model *m, struct model_push *p,
                 const struct op_push_control *op)
{
    static const int64_t lengths[] = {1000, 2000, 4000, 8000, 16000, 32000};
    int64_t ms = p->holds < 6 ? lengths[p->holds] : 60000;

    if (op->retry_after_ms != 0) {
        ms = op->retry_after_ms < 1000      ? 1000
             : op->retry_after_ms > 3600000 ? 3600000
                                            : op->retry_after_ms;
    }
    p->gone = op->http_status == 410 ? p->gone + op->count : 0;
    p->stopped = p->gone >= 5;
    p->holds += !p->stopped;
    p->until_ms = m->now_ms + ms;
    p->probe_epoch = 0;
    p->window = 0;
}

static bool control(struct model *m, int queue, const struct op_push_control *op,
                    const struct op_reply *reply)
{
    struct model_queue *q = &m->queues[queue];
    struct model_push *p = &q->push;
    const bool of_probe =
        op->has_id && p->probe_epoch != 0 && op->id.low == p->probe.id;
    const uint64_t leased = model_count_state(m, queue, MESSAGE_LEASED);

    if (op->version != 0 && op->version != p->version) {
        return model_same_status(m, reply->error.status, HF_E_PUSH_TARGET_CHANGED);
    }
    if (p->version == 0) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    if (op->kind == PUSH_CONTROL_HOLD && p->breaker &&
        (of_probe || (!op->has_id && state_of(m, p) == PUSH_ACTIVE))) {
        hold(m, p, op);
    } else if ((op->kind == PUSH_CONTROL_RECOVER && of_probe) ||
               (op->kind == PUSH_CONTROL_RESUME && p->stopped)) {
        activate(p);
        p->window = leased > 0 ? leased : 1;
        p->settled = q->acked_total + q->failed;
    } else if (op->kind == PUSH_CONTROL_RESUME) {
        p->until_ms = 0;
    } else if (op->kind == PUSH_CONTROL_STOP) {
        p->stopped = true;
        p->probe_epoch = 0;
        p->window = 0;
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->push_control.state == state_of(m, p) ||
            model_differ(m, "the target's state is %d, should be %d",
                         reply->push_control.state, state_of(m, p)));
}

bool model_push(struct model *m, const struct op_request *q,
                const struct op_reply *reply)
{
    const int i = model_queue_of(m, q->op == OP_PUSH_SET      ? q->push_set.queue
                                    : q->op == OP_PUSH_REMOVE ? q->push_remove.queue
                                                              : q->push_control.queue);
    bool existed;

    if (i < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (q->op != OP_PUSH_REMOVE) {
        return q->op == OP_PUSH_SET ? set(m, i, &q->push_set, reply)
                                    : control(m, i, &q->push_control, reply);
    }
    existed = m->queues[i].push.version != 0;
    model_push_drop(m, i);
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->existed.existed == existed || model_differ(m, "existed is wrong"));
}

bool model_check_push(struct model *m, const struct op_push_list_reply *page)
{
    uint32_t count = 0;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        count += m->queues[i].push.version != 0;
    }
    if (page->count != count || page->version != m->push_version + 1) {
        return model_differ(m, "%u targets, should be %u; or their version",
                            page->count, count);
    }
    for (uint32_t i = 0; i < page->count; i++) {
        const struct op_push_target *got = &page->targets[i];
        const int queue = model_queue_of(m, got->queue);
        const struct model_push *p = queue >= 0 ? &m->queues[queue].push : NULL;

        if (p == NULL || got->version != p->version || got->state != state_of(m, p) ||
            got->holds != p->holds || got->window != window_of(&m->queues[queue]) ||
            got->until != (got->state == PUSH_HELD ? p->until_ms : 0)) {
            return model_differ(m, "the target of queue %d differs", queue);
        }
    }
    return true;
}

/* ---- receives ---- */

int model_push_verdict(const struct model *m, const struct op_receive *op)
{
    if (op->queue_count != 1 || op->filter.data != NULL) {
        return HF_E_INVALID_ARGUMENT;
    }
    return m->queues[model_queue_of(m, op->queues[0])].push.version == op->push_version
               ? HF_OK
               : HF_E_PUSH_TARGET_CHANGED;
}

bool model_push_probes(const struct model *m, int queue)
{
    return state_of(m, &m->queues[queue].push) == PUSH_TRYING;
}

bool model_push_is_probe(const struct model *m, const struct model_message *msg)
{
    const struct model_push *p = &m->queues[msg->queue].push;

    return p->probe_epoch != 0 && p->probe.id == msg->id &&
           p->probe_epoch == msg->epoch;
}

bool model_push_admits(struct model *m, int queue)
{
    const struct model_queue *q = &m->queues[queue];
    const struct model_message *probe = model_find(m, q->push.probe.id);

    if (model_push_probes(m, queue)) {
        return probe == NULL || probe->queue != queue ||
               probe->state != MESSAGE_LEASED || !model_push_is_probe(m, probe);
    }
    return state_of(m, &q->push) == PUSH_ACTIVE &&
           (window_of(q) == 0 ||
            model_count_state(m, queue, MESSAGE_LEASED) < window_of(q));
}

static bool is_before(const struct model_spot *a, const struct model_spot *b)
{
    return a->priority != b->priority ? a->priority < b->priority
           : a->at != b->at           ? a->at < b->at
                                      : a->id < b->id;
}

static struct model_message *last_before(struct model *m, int queue,
                                         const struct model_spot *bound,
                                         struct model_spot *found)
{
    struct model_message *const messages = m->messages;
    struct model_message *last = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &messages[i];
        struct model_spot spot;

        if (msg->queue == queue && model_line_spot(m, msg, &spot) &&
            (bound == NULL || is_before(&spot, bound)) &&
            (last == NULL || is_before(found, &spot))) {
            last = msg;
            *found = spot;
        }
    }
    return last;
}

struct model_message *model_push_next_probe(struct model *m, int queue,
                                            struct model_spot *spot)
{
    const struct model_spot *previous = &m->queues[queue].push.probe;
    struct model_message *msg =
        previous->id != 0 ? last_before(m, queue, previous, spot) : NULL;

    return msg != NULL ? msg : last_before(m, queue, NULL, spot);
}

void model_push_probed(struct model *m, const struct model_message *msg,
                       struct model_spot spot)
{
    spot.id = msg->id;
    m->queues[msg->queue].push.probe = spot;
    m->queues[msg->queue].push.probe_epoch = msg->epoch;
}
