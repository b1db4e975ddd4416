/* model_push.c: push targets and their circuit breaker. */
#include "proto/check.h"
#include "proto/pack.h"
#include "tests/machine/model_inside.h"

#include <stdlib.h>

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

    if (window >= (q->config.max_inflight != 0 ? (uint64_t)q->config.max_inflight
                                               : LIMIT_CREDIT)) {
        return 0;
    }
    return q->push.window != 0 ? window : 0;
}

static void activate(struct model_push *p)
{
    *p = (struct model_push){
        .version = p->version, .url = p->url, .breaker = p->breaker};
}

static int64_t next_review_ms(const struct model *m)
{
    return m->level >= 5 ? m->now_ms + 3000 : 0;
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
    p->review_ms = op->retry_after_ms == 0 ? next_review_ms(m) : 0;
    p->probe_epoch = 0;
    p->window = 0;
}

static bool control(struct model *m, int queue, const struct op_push_control *op,
                    const struct op_reply *reply)
{
    struct model_queue *q = &m->queues[queue];
    struct model_push *p = &q->push;
    const bool of_probe =
        op->has_id && (m->level < 5 ? p->probe_epoch != 0 && op->id.low == p->probe.id
                                    : state_of(m, p) == PUSH_TRYING ||
                                          (state_of(m, p) == PUSH_HELD &&
                                           op->kind == PUSH_CONTROL_RECOVER));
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
        p->review_ms = next_review_ms(m);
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

static bool probe_is_leased(struct model *m, int queue)
{
    const struct model_message *probe = model_find(m, m->queues[queue].push.probe.id);

    return probe != NULL && probe->queue == queue && probe->state == MESSAGE_LEASED &&
           model_push_is_probe(m, probe);
}

bool model_push_admits(struct model *m, int queue)
{
    const struct model_queue *q = &m->queues[queue];

    if (model_push_probes(m, queue)) {
        return !probe_is_leased(m, queue);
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

struct candidate {
    struct model_message *msg;
    struct model_spot spot;
};

static int by_spot(const void *one, const void *other)
{
    const struct candidate *a = one, *b = other;

    return is_before(&b->spot, &a->spot) - is_before(&a->spot, &b->spot);
}

/* From level 5 on. The model's lines are shorter than the machine's limit on candidates. */
static struct candidate choose_probe(struct model *m, int queue)
{
    const struct model_push *p = &m->queues[queue].push;
    struct candidate *line = calloc(m->count + 1, sizeof *line);
    struct candidate best = {0};
    uint32_t count = 0;
    uint32_t passed = 0;

    CHECK(line != NULL);
    for (uint32_t i = 0; i < m->count; i++) {
        struct candidate one = {.msg = &m->messages[i]};

        if (one.msg->queue == queue && model_line_spot(m, one.msg, &one.spot) &&
            !model_is_expired(m, one.msg)) {
            line[count++] = one;
            passed += !is_before(&p->probe, &one.spot);
        }
    }
    qsort(line, count, sizeof *line, by_spot);
    for (uint32_t i = 0; i < count; i++) {
        const struct candidate one = line[(passed + count * 3 / 8 + i) % count];

        best = i == 0 || one.msg->deliveries < best.msg->deliveries ? one : best;
    }
    if (count > 0 && p->probes % 2 == 0 && line[count - 1].msg->deliveries == 0) {
        best = line[count - 1];
    }
    free(line);
    return best;
}

void model_push_fire(struct model *m, int queue)
{
    struct model_queue *q = &m->queues[queue];
    struct model_push *p = &q->push;

    if (p->review_ms == 0 || p->review_ms > m->now_ms) {
        return;
    }
    p->review_ms = 0;
    if (window_of(q) != 0) {
        p->window += window_of(q);
        p->review_ms = next_review_ms(m);
    } else if (state_of(m, p) == PUSH_HELD || probe_is_leased(m, queue)) {
        const struct model_message *next = choose_probe(m, queue).msg;

        if (next != NULL && next->deliveries == 0) {
            p->until_ms = 0;
            p->probe_epoch = 0;
        } else {
            p->review_ms = next_review_ms(m);
        }
    }
}

struct model_message *model_push_next_probe(struct model *m, int queue,
                                            struct model_spot *spot)
{
    const struct model_spot *previous = &m->queues[queue].push.probe;
    const struct candidate chosen =
        m->level >= 5 ? choose_probe(m, queue) : (struct candidate){0};
    struct model_message *msg = chosen.msg;

    *spot = chosen.spot;
    if (msg == NULL && previous->id != 0) {
        msg = last_before(m, queue, previous, spot);
    }
    return msg != NULL ? msg : last_before(m, queue, NULL, spot);
}

void model_push_probed(struct model *m, const struct model_message *msg,
                       struct model_spot spot)
{
    spot.id = msg->id;
    m->queues[msg->queue].push.probe = spot;
    m->queues[msg->queue].push.probe_epoch = msg->epoch;
    m->queues[msg->queue].push.probes += m->level >= 5;
    m->queues[msg->queue].push.review_ms = next_review_ms(m);
}
