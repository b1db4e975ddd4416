/* plan.c: see plan.h. */
#include "raftlog/machine/preload/plan.h"

#include "proto/crc32c.h"
#include "raftlog/machine/merged.h"
#include "raftlog/machine/lease/partition.h"
#include "raftlog/machine/preload/reads.h"
#include "raftlog/machine/frozen/quarantine.h"
#include "raftlog/machine/preload/results.h"

#define SMALL_STATE_BYTES (32U << 20)
#define WINDOW_MAX        64U
#define DEMANDS_MAX       64U
#define DECODE_BYTES      (1U << 20)

/* The examination of one command, or of all commands of an entry. */
struct examination {
    struct preload_plan *plan;
    struct reads reads;
    struct arena arena;
    struct activity_scope scope;
    uint32_t demand_count;
    struct demand demands[DEMANDS_MAX];
};

/* `op` is 0 for the commands of a consumer, which all read the front of the queue. */
static uint32_t hash_of(struct slice name, uint32_t op)
{
    return crc32c(op, name.data, name.len) | 1U << 31; /* an unused place has 0 */
}

static bool is_cached(const struct preload_plan *p, struct slice name, uint32_t op)
{
    const uint32_t hash = hash_of(name, op);
    const struct cached_queue *c = &p->cached[hash % PLAN_CACHED_QUEUES];

    return !p->reads_disk && c->name_hash == hash &&
           requests_is_recent(&p->requests, c->epoch);
}

static void note_name(struct examination *x, struct slice name, uint32_t op)
{
    const uint32_t hash = hash_of(name, op);

    if (x->reads.ticket == 0 && !x->plan->reads_disk) {
        x->plan->cached[hash % PLAN_CACHED_QUEUES] =
            (struct cached_queue){hash, x->plan->requests.epoch};
    }
}

static void note_examined(struct examination *x, const struct queue *q, uint32_t op)
{
    note_name(x, slice_of(q->name, q->name_len), op);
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
        note_examined(x, d->queue, 0);
    }
    x->demand_count = 0;
}

/* The receives of an entry take one after the other, so their demands add up. */
static struct demand *demand_of(struct examination *x, const struct queue *q,
                                struct slice filter)
{
    for (uint32_t i = 0; i < x->demand_count; i++) {
        if (x->demands[i].queue == q && slice_equal(x->demands[i].filter, filter)) {
            return &x->demands[i];
        }
    }
    if (x->demand_count == DEMANDS_MAX) {
        examine_demands(x);
    }
    x->demands[x->demand_count] = (struct demand){.queue = q, .filter = filter};
    return &x->demands[x->demand_count++];
}

static void examine_receive(struct examination *x, const struct op_receive *op)
{
    const uint32_t run = op->push_version != 0 ? 1
                         : op->max_run != 0    ? op->max_run
                                               : op->max;
    uint32_t left = op->max < LIMIT_BATCH ? op->max : LIMIT_BATCH;

    for (uint32_t i = 0; i < op->queue_count && left > 0; i++) {
        const struct queue *q = queue_reach(&x->reads.m->queues, op->queues[i]);
        struct demand *d;

        if (q == NULL || q->ready == 0) {
            continue;
        }
        d = demand_of(x, q, op->filter);
        d->whole_groups |= op->whole;
        d->messages += op->partitioned && q->ready > q->grouped ? PARTITION_STEP : left;
        d->receives++;
        d->longest_run = run > d->longest_run ? run : d->longest_run;
        if (op->filter.len == 0) {
            left -= q->ready < left ? (uint32_t)q->ready : left;
        }
    }
}

static void examine_settle(struct examination *x, struct slice queue,
                           const struct op_settle_entry *entries, uint32_t count)
{
    const struct queue *q =
        is_cached(x->plan, queue, 0) ? NULL : queue_reach(&x->reads.m->queues, queue);

    for (uint32_t i = 0; q != NULL && i < count; i++) {
        reads_of_settle(&x->reads, q, entries[i].receipt);
    }
}

static bool is_send(const struct command *c)
{
    return c->type == OP_SEND || c->type == OP_PUBLISH || c->type == OP_TOPIC_PREPARE;
}

static void examine_entries(struct examination *x, const struct queue *q,
                            const struct op_send_entry *entries, uint32_t count)
{
    if (x->plan->reads_disk && q != NULL && !queue_is_frozen(q) && entries != NULL) {
        reads_of_sends(&x->reads, q, entries, count);
    }
}

/* Of a message that is routed at once, the topic stores only the dedup id. */
static void examine_published_ids(struct examination *x, const struct queue *timers,
                                  const struct op_publish *op)
{
    for (uint32_t i = 0; op->entries != NULL && i < op->count; i++) {
        if (op->entries[i].dedup_id.data != NULL) {
            examine_entries(
                x, timers, &(struct op_send_entry){.dedup_id = op->entries[i].dedup_id},
                1);
        }
    }
}

static void examine_send(struct examination *x, const struct op_request *r)
{
    struct queue_table *queues = &x->reads.m->queues;

    if (r->op == OP_SEND) {
        examine_entries(x, queue_find(queues, r->send.queue), r->send.entries,
                        r->send.count);
    } else if (r->op == OP_TOPIC_PREPARE) {
        examine_entries(
            x, queue_find_holding(queues, r->topic_prepare.topic, QUEUE_PREPARED),
            r->topic_prepare.send, 1);
    } else {
        const struct queue *timers =
            queue_find_holding(queues, r->publish.topic, QUEUE_TIMERS);

        if (r->publish.route_when_due) {
            examine_entries(x, timers, r->publish.entries, r->publish.count);
        } else if (timers != NULL) {
            examine_published_ids(x, timers, &r->publish);
        }
    }
}

/* Where the requests that reads_of_request knows have the name of their queue or topic. */
static const size_t names[UINT8_MAX + 1] = {
    [OP_MODIFY] = offsetof(struct op_request, modify.queue),
    [OP_TOPIC_MODIFY] = offsetof(struct op_request, topic_modify.topic),
    [OP_QUEUE_PURGE] = offsetof(struct op_request, queue_purge.queue),
    [OP_QUEUE_PURGE_GROUP] = offsetof(struct op_request, queue_purge_group.queue),
    [OP_REDRIVE_START] = offsetof(struct op_request, redrive_start.queue),
    [OP_REPLAY] = offsetof(struct op_request, replay.queue),
    [OP_KICK] = offsetof(struct op_request, kick.queue),
    [OP_FAILED_RETRY] = offsetof(struct op_request, failed_retry.queue),
    [OP_FAILED_DELETE] = offsetof(struct op_request, failed_delete.queue),
    [OP_FAILED_LIST] = offsetof(struct op_request, failed_list.queue),
    [OP_PEEK] = offsetof(struct op_request, peek.queue),
    [OP_GET] = offsetof(struct op_request, get.queue),
    [OP_QUEUE_CONTENTS] = offsetof(struct op_request, queue_contents.queue),
    [OP_SCHEDULE_COUNT] = offsetof(struct op_request, schedule_count.queue),
    [OP_RECLAIM] = offsetof(struct op_request, reclaim.queue),
    [OP_RETRYING_LIST] = offsetof(struct op_request, retrying_list.queue),
    [OP_RETRYING_CHANGE] = offsetof(struct op_request, retrying_change.queue),
    [OP_TOPIC_PEEK] = offsetof(struct op_request, topic_peek.topic),
    [OP_TOPIC_SEARCH] = offsetof(struct op_request, topic_search.topic),
    [OP_JOB_STATUS] = offsetof(struct op_request, job_status.queue),
    [OP_JOB_WAIT] = offsetof(struct op_request, job_wait.queue),
    [OP_JOB_LIST] = offsetof(struct op_request, job_list.queue),
    [OP_EXPLAIN] = offsetof(struct op_request, explain.queue),
    [OP_BUNDLE_OPEN] = offsetof(struct op_request, bundle_open.queue),
    [OP_BUNDLE_CLOSE] = offsetof(struct op_request, bundle_close.queue),
    [OP_BUNDLE_CANCEL] = offsetof(struct op_request, bundle_cancel.queue),
    [OP_BUNDLE_SHOW] = offsetof(struct op_request, bundle_show.queue),
};

static void examine_other(struct examination *x, const struct op_request *r)
{
    const struct slice name =
        *(const struct slice *)(const void *)((const char *)r + names[r->op]);
    struct queue_table *queues = &x->reads.m->queues;
    const bool prepared = r->op == OP_TOPIC_PEEK && r->topic_peek.prepared;
    struct queue *q =
        r->op == OP_TOPIC_MODIFY || r->op == OP_TOPIC_PEEK
            ? queue_find_holding(queues, name, prepared ? QUEUE_PREPARED : QUEUE_TIMERS)
        : r->op == OP_TOPIC_SEARCH ? queue_find_holding(queues, name, QUEUE_ROUTED)
                                   : queue_find(queues, name);

    if (q != NULL && !queue_is_frozen(q) && !is_cached(x->plan, name, r->op)) {
        reads_of_request(&x->reads, q, r);
        note_examined(x, q, r->op);
    }
}

static void examine_session(struct examination *x, const struct op_request *r)
{
    if (r->op == OP_SEND) {
        for (uint32_t i = 0; i < merged_count(r); i++) {
            results_of_sequence(&x->reads, r->send.session, r->send.sequence + i);
        }
    } else if (r->op == OP_PUBLISH) {
        results_of_sequence(&x->reads, r->publish.session, r->publish.sequence);
    } else if (r->op == OP_TOPIC_PREPARE) {
        results_of_sequence(&x->reads, r->topic_prepare.session,
                            r->topic_prepare.sequence);
    } else if (r->op == OP_TX) {
        results_of_sequence(&x->reads, r->tx.session, r->tx.sequence);
    } else if (r->op == OP_SESSION_CLOSE) {
        results_of_close(&x->reads, r->session_close.session);
    }
}

static void examine_request(struct examination *x, const struct command *c)
{
    struct op_error ignored = {0};
    struct op_request request;
    struct slice queue;

    if ((command_peek_queue(c, &queue) && is_cached(x->plan, queue, 0)) ||
        op_decode_logged(c->body, (enum op_code)c->type, x->reads.m->level, &x->arena,
                         &request, &ignored) != HF_OK) {
        return;
    }
    if (x->plan->reads_disk) {
        examine_session(x, &request);
    }
    if (c->type == OP_RECEIVE) {
        for (uint32_t i = merged_count(&request); i > 0; i--) {
            examine_receive(x, &request.receive);
        }
    } else if (c->type == OP_SETTLE && request.settle.kind != SETTLE_EXTEND) {
        examine_settle(x, request.settle.queue, request.settle.entries,
                       request.settle.count);
    } else if (c->type == OP_QUEUE_LIST && request.queue_list.has_id) {
        reads_of_holder(&x->reads, request.queue_list.id.low);
    } else if (is_send(c)) {
        examine_send(x, &request);
    } else if (names[c->type] != 0) {
        examine_other(x, &request);
    }
    for (uint32_t i = 0; c->type == OP_TX && i < request.tx.count; i++) {
        const struct op_tx_item *item = &request.tx.items[i];

        examine_settle(x, item->queue, item->settle, item->settle != NULL);
        if (item->send != NULL) {
            examine_entries(x, queue_find(&x->reads.m->queues, item->queue), item->send,
                            1);
        }
        if (item->cancel != NULL) {
            const struct op_modify cancel = {.queue = item->queue,
                                             .kind = MODIFY_CANCEL,
                                             .id = item->cancel->id,
                                             .key = item->cancel->key};

            examine_other(x, &(struct op_request){.op = OP_MODIFY, .modify = cancel});
        }
    }
}

/* All redrives count as one queue without a name. */
static void examine_redrives(struct examination *x, uint32_t limit)
{
    const struct slice name = slice_text("");

    if (!is_cached(x->plan, name, OP_REDRIVE_START) &&
        reads_of_redrives(&x->reads, limit)) {
        note_name(x, name, OP_REDRIVE_START);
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
        const struct queue *q =
            queue_reach_number(&x->reads.m->queues, queues[i] & ~FIRE_SAVES_SPACE);

        if (queues[i] == FIRE_SAVES_SPACE) {
            results_of_fire(&x->reads, limit);
        } else if (queues[i] == 0) {
            results_of_fire(&x->reads, limit);
            examine_redrives(x, limit);
        } else if (q != NULL &&
                   !is_cached(x->plan, slice_of(q->name, q->name_len), 0)) {
            const uint32_t met = reads_of_fire(&x->reads, q, limit);

            limit -= met < limit ? met : limit;
            note_examined(x, q, 0);
        }
    }
}

static void examine(struct examination *x, const struct command *c)
{
    x->reads.in_transaction = c->type == OP_TX;
    if (c->type == COMMAND_FIRE) {
        examine_fire(x, c);
    } else if (c->type == OP_RECEIVE || c->type == OP_SETTLE || c->type == OP_TX ||
               names[c->type] != 0 ||
               (x->plan->reads_disk && (is_send(c) || c->type == OP_QUEUE_LIST ||
                                        c->type == OP_SESSION_CLOSE))) {
        examine_request(x, c);
    } else {
        return;
    }
    arena_reset(&x->arena);
}

static bool begin(struct examination *x, struct preload_plan *p, struct machine *m,
                  int64_t now_ms, bool answers)
{
    preloads_set_cold(m->store, p->reads_disk);
    if (!p->reads_disk && store_file_bytes(m->store) < SMALL_STATE_BYTES) {
        return false;
    }
    if (quarantine_stops(m, ACTIVITY_PRELOAD, NULL)) {
        return false;
    }
    x->scope = activity_begin_side_work(m, ACTIVITY_PRELOAD, 0);
    x->plan = p;
    x->reads =
        (struct reads){m, &p->requests, now_ms, answers, p->reads_disk, 0, false};
    x->demand_count = 0;
    arena_init(&x->arena, DECODE_BYTES);
    return true;
}

static uint64_t finish(struct examination *x)
{
    examine_demands(x);
    arena_done(&x->arena);
    activity_end(x->reads.m, &x->scope);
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
