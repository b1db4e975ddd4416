/* plan.c: see plan.h. */
#include "raftlog/machine/preload/plan.h"

#include "proto/crc32c.h"
#include "raftlog/machine/preload/reads.h"

#define SMALL_STATE_BYTES (32U << 20)
#define WINDOW_MAX        64U
#define DEMANDS_MAX       64U
#define DECODE_BYTES      (1U << 20)

/* The examination of one command, or of all commands of an entry. */
struct examination {
    struct preload_plan *plan;
    struct reads reads;
    struct arena arena;
    uint32_t demand_count;
    struct demand demands[DEMANDS_MAX];
};

static uint32_t hash_of(struct slice name)
{
    return crc32c(0, name.data, name.len) | 1U << 31; /* an unused place has 0 */
}

static bool is_cached(const struct preload_plan *p, struct slice name)
{
    const uint32_t hash = hash_of(name);
    const struct cached_queue *c = &p->cached[hash % PLAN_CACHED_QUEUES];

    return !p->reads_disk && c->name_hash == hash &&
           requests_is_recent(&p->requests, c->epoch);
}

static void note_examined(struct examination *x, const struct queue *q)
{
    const uint32_t hash = hash_of(slice_of(q->name, q->name_len));

    if (x->reads.ticket == 0) {
        x->plan->cached[hash % PLAN_CACHED_QUEUES] =
            (struct cached_queue){hash, x->plan->requests.epoch};
    }
}

static struct preload_stream *stream_of(struct preload_plan *p, const struct queue *q)
{
    struct preload_stream *s = &p->streams[q->number % PLAN_STREAMS];

    if (s->queue != q->number || s->window == 0 ||
        !requests_is_recent(&p->requests, s->epoch)) {
        s->window = 1;
        s->read_ahead_at = 0;
    } else if (s->received != q->received && s->window < WINDOW_MAX) {
        s->window *= 2;
    }
    s->queue = q->number;
    s->received = q->received;
    s->epoch = p->requests.epoch;
    return s;
}

static void examine_demands(struct examination *x)
{
    for (uint32_t i = 0; i < x->demand_count; i++) {
        const struct demand *d = &x->demands[i];
        struct preload_stream *s = stream_of(x->plan, d->queue);

        /* Read ahead only after each quarter of the window, so preloads are few and large. */
        if (s->received >= s->read_ahead_at) {
            s->read_ahead_at =
                s->received + reads_of_receives(&x->reads, d, s->window) / 4;
        } else {
            (void)reads_of_receives(&x->reads, d, 1);
        }
        note_examined(x, d->queue);
    }
    x->demand_count = 0;
}

/* The receives of an entry take one after the other, so their demands add up. */
static struct demand *demand_of(struct examination *x, const struct queue *q)
{
    for (uint32_t i = 0; i < x->demand_count; i++) {
        if (x->demands[i].queue == q) {
            return &x->demands[i];
        }
    }
    if (x->demand_count == DEMANDS_MAX) {
        examine_demands(x);
    }
    x->demands[x->demand_count] = (struct demand){.queue = q};
    return &x->demands[x->demand_count++];
}

static void examine_receive(struct examination *x, const struct op_receive *op)
{
    const uint32_t run = op->push_version != 0 ? 1
                         : op->max_run != 0    ? op->max_run
                                               : op->max;
    uint32_t left = op->max < LIMIT_BATCH ? op->max : LIMIT_BATCH;

    for (uint32_t i = 0; i < op->queue_count && left > 0; i++) {
        const struct queue *q = queue_find(&x->reads.m->queues, op->queues[i]);
        struct demand *d;

        if (q == NULL || q->ready == 0) {
            continue;
        }
        d = demand_of(x, q);
        d->messages += left;
        d->receives++;
        d->longest_run = run > d->longest_run ? run : d->longest_run;
        left -= q->ready < left ? (uint32_t)q->ready : left;
    }
}

static void examine_settle(struct examination *x, struct slice queue,
                           const struct op_settle_entry *entries, uint32_t count)
{
    const struct queue *q =
        is_cached(x->plan, queue) ? NULL : queue_find(&x->reads.m->queues, queue);

    for (uint32_t i = 0; q != NULL && i < count; i++) {
        reads_of_settle(&x->reads, q, entries[i].receipt);
    }
}

static void examine_request(struct examination *x, const struct command *c)
{
    struct op_error ignored = {0};
    struct op_request request;
    struct slice queue;

    if ((command_peek_queue(c, &queue) && is_cached(x->plan, queue)) ||
        op_decode_logged(c->body, (enum op_code)c->type, x->reads.m->level, &x->arena,
                         &request, &ignored) != HF_OK) {
        return;
    }
    if (c->type == OP_RECEIVE) {
        examine_receive(x, &request.receive);
    } else if (c->type == OP_SETTLE && request.settle.kind != SETTLE_EXTEND) {
        examine_settle(x, request.settle.queue, request.settle.entries,
                       request.settle.count);
    }
    for (uint32_t i = 0; c->type == OP_TX && i < request.tx.count; i++) {
        const struct op_tx_item *item = &request.tx.items[i];

        examine_settle(x, item->queue, item->settle, item->settle != NULL);
    }
}

/* The queues share the limit in their order, so the later ones may not get their turn. */
static void examine_fire(struct examination *x, const struct command *c)
{
    const uint32_t capacity = c->body.len / 4 + 1;
    uint32_t *queues = arena_get(&x->arena, capacity * sizeof *queues);
    uint32_t count;
    uint32_t limit;

    if (queues == NULL ||
        command_unpack_fire(c->body, &limit, queues, capacity, &count) != HF_OK) {
        return;
    }
    for (uint32_t i = 0; i < count && limit > 0; i++) {
        const struct queue *q = queue_find_number(&x->reads.m->queues, queues[i]);

        if (q != NULL && !is_cached(x->plan, slice_of(q->name, q->name_len))) {
            const uint32_t met = reads_of_fire(&x->reads, q, limit);

            limit -= met < limit ? met : limit;
            note_examined(x, q);
        }
    }
}

static void examine(struct examination *x, const struct command *c)
{
    if (c->type == COMMAND_FIRE) {
        examine_fire(x, c);
    } else if (c->type == OP_RECEIVE || c->type == OP_SETTLE || c->type == OP_TX) {
        examine_request(x, c);
    } else {
        return;
    }
    arena_reset(&x->arena);
}

static bool begin(struct examination *x, struct preload_plan *p, struct machine *m,
                  int64_t now_ms, bool answers)
{
    if (!p->reads_disk && store_file_bytes(m->store) < SMALL_STATE_BYTES) {
        return false;
    }
    x->plan = p;
    x->reads = (struct reads){m, &p->requests, now_ms, answers, 0};
    x->demand_count = 0;
    arena_init(&x->arena, DECODE_BYTES);
    return true;
}

static uint64_t finish(struct examination *x)
{
    examine_demands(x);
    arena_done(&x->arena);
    return x->reads.ticket;
}

uint64_t preload_plan_command(struct preload_plan *p, struct machine *m,
                              const struct command *command, int64_t now_ms)
{
    struct examination x;

    if (!begin(&x, p, m, now_ms, true)) {
        return 0;
    }
    examine(&x, command);
    return finish(&x);
}

uint64_t preload_plan_entry(struct preload_plan *p, struct machine *m,
                            struct slice entry, bool answers)
{
    struct entry_reader reader;
    struct examination x;
    struct command command;

    if (entry_peek(entry, &reader) != HF_OK ||
        !begin(&x, p, m, reader.stamp_ms, answers)) {
        return 0;
    }
    while (reader.count > 0 && entry_next(&reader, &command) == HF_OK) {
        examine(&x, &command);
    }
    return finish(&x);
}
