/* kind_counts.c: see kind_counts.h. */
#include "raftlog/machine/lease/kind_counts.h"

#include "proto/slice_ops.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>

#define IDLE_MS        (24 * 3600000LL)
#define SWEEP_EVERY_MS 60000

struct kind {
    uint32_t queue;
    uint32_t tag_len;
    uint8_t tag[LIMIT_TAG];
    int64_t used_ms;
    uint64_t succeeded;
    uint64_t failed;
    uint64_t runs;
    uint64_t run_ms;
};

struct kind_counts {
    struct kind kinds[LIMIT_KINDS]; /* They are sorted by queue and tag. */
    uint32_t count;
    int64_t swept_ms;
    uint64_t uncounted;
    bool is_in_tx;
    /* An item of a transaction can also end an expired lease of its run. */
    struct kind pending[2 * LIMIT_BATCH];
    uint32_t pending_count;
};

struct kind_counts *kind_counts_create(void)
{
    return calloc(1, sizeof(struct kind_counts));
}

static struct slice tag_of(const struct kind *kind)
{
    return slice_of(kind->tag, kind->tag_len);
}

/* The position of the first kind that does not come before this one. */
static uint32_t seek(const struct kind_counts *c, uint32_t queue, struct slice tag)
{
    uint32_t low = 0;
    uint32_t high = c->count;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        const struct kind *kind = &c->kinds[middle];

        if (kind->queue != queue ? kind->queue < queue
                                 : slice_compare(tag_of(kind), tag) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static uint32_t first_of_queue(const struct kind_counts *c, uint32_t queue)
{
    return seek(c, queue, slice_text(""));
}

static bool has_room(const struct kind_counts *c, uint32_t queue)
{
    return c->count < LIMIT_KINDS &&
           first_of_queue(c, queue + 1) - first_of_queue(c, queue) < LIMIT_QUEUE_KINDS;
}

static void drop_unused(struct machine *m)
{
    struct kind_counts *c = m->kinds;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < c->count; i++) {
        const struct queue *q = queue_find_number(&m->queues, c->kinds[i].queue);

        if (q != NULL && (q->flags & QUEUE_DELETED) == 0 &&
            m->now_ms - c->kinds[i].used_ms < IDLE_MS) {
            c->kinds[kept++] = c->kinds[i];
        }
    }
    c->count = kept;
    c->swept_ms = m->now_ms;
}

/* Returns NULL if the kind is new and there is no room. */
static struct kind *find_or_add(struct machine *m, const struct kind *wanted)
{
    struct kind_counts *c = m->kinds;
    struct kind *kind = &c->kinds[seek(c, wanted->queue, tag_of(wanted))];

    if (kind < c->kinds + c->count && kind->queue == wanted->queue &&
        slice_equal(tag_of(kind), tag_of(wanted))) {
        return kind;
    }
    if (!has_room(c, wanted->queue) && m->now_ms - c->swept_ms >= SWEEP_EVERY_MS) {
        drop_unused(m);
        kind = &c->kinds[seek(c, wanted->queue, tag_of(wanted))];
    }
    if (!has_room(c, wanted->queue)) {
        return NULL;
    }
    memmove(kind + 1, kind, (size_t)(c->kinds + c->count++ - kind) * sizeof *kind);
    *kind = (struct kind){.queue = wanted->queue, .tag_len = wanted->tag_len};
    memcpy(kind->tag, wanted->tag, wanted->tag_len);
    return kind;
}

static void count(struct machine *m, const struct kind *attempt)
{
    struct kind *kind = find_or_add(m, attempt);

    if (kind == NULL) {
        m->kinds->uncounted++;
        return;
    }
    kind->used_ms = m->now_ms;
    kind->succeeded += attempt->succeeded;
    kind->failed += attempt->failed;
    kind->runs += attempt->runs;
    kind->run_ms += attempt->run_ms;
}

void kind_counts_add(struct machine *m, const struct queue *q, uint64_t id,
                     const struct slot *slot, enum kind_outcome outcome, int64_t run_ms)
{
    struct kind_counts *c = m->kinds;
    struct slice tag;

    if ((slot->flags & SLOT_TAGGED) == 0 || queue_is_holding(q)) {
        return;
    }
    struct kind attempt = {.queue = q->number,
                           .succeeded = outcome == KIND_SUCCEEDED,
                           .failed = outcome == KIND_FAILED,
                           .runs = run_ms >= 0,
                           .run_ms = run_ms >= 0 ? (uint64_t)run_ms : 0};

    if (message_field(m->store, id, FIELD_TAG, attempt.tag, LIMIT_TAG, &tag) != HF_OK ||
        tag.len == 0) {
        return;
    }
    attempt.tag_len = tag.len;
    if (!c->is_in_tx) {
        count(m, &attempt);
    } else if (c->pending_count < sizeof c->pending / sizeof *c->pending) {
        c->pending[c->pending_count++] = attempt;
    }
}

void kind_counts_begin_tx(struct machine *m)
{
    m->kinds->is_in_tx = true;
    m->kinds->pending_count = 0;
}

void kind_counts_end_tx(struct machine *m, bool has_succeeded)
{
    m->kinds->is_in_tx = false;
    for (uint32_t i = 0; has_succeeded && i < m->kinds->pending_count; i++) {
        count(m, &m->kinds->pending[i]);
    }
}

uint64_t machine_kinds_uncounted(const struct machine *m)
{
    return m->kinds->uncounted;
}

void machine_queue_kinds(struct machine *m, const struct op_queue_kinds *op,
                         struct arena *arena, struct op_reply *reply)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct op_queue_kinds_reply *out = &reply->queue_kinds;

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    const uint32_t first = first_of_queue(m->kinds, q->number);
    const uint32_t total = first_of_queue(m->kinds, q->number + 1) - first;

    out->kinds = total > 0 ? arena_get(arena, total * sizeof *out->kinds) : NULL;
    for (out->count = 0; out->kinds != NULL && out->count < total; out->count++) {
        const struct kind *kind = &m->kinds->kinds[first + out->count];

        out->kinds[out->count] = (struct op_kind_info){
            .tag = slice_of(arena_copy(arena, kind->tag, kind->tag_len), kind->tag_len),
            .succeeded = kind->succeeded,
            .failed = kind->failed,
            .runs = kind->runs,
            .run_ms = kind->run_ms};
    }
    if (arena->failed) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
