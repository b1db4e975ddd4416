/* chore.c: see chore.h. */
#include "raftlog/machine/bundle/chore.h"

#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/bundle/cancel.h"
#include "raftlog/machine/bundle/final_job.h"
#include "raftlog/machine/bundle/repeat.h"
#include "raftlog/machine/bundle/part.h"

static void spend(uint32_t *budget, uint32_t cost)
{
    *budget -= cost < *budget ? cost : *budget;
}

/* One walk takes pending and dead parts by their ids, so that none escapes by dying or by a retry. */
static bool next_to_cancel(struct machine *m, const struct bundle *b, uint64_t *id)
{
    uint64_t dead_id = *id;
    const bool has_dead =
        m->level >= LEVEL_SAFE_BUNDLES && bundle_next_part(m, b, true, &dead_id);
    const bool has_pending = bundle_next_part(m, b, false, id);

    if (has_dead && (!has_pending || dead_id < *id)) {
        *id = dead_id;
    }
    return has_dead || has_pending;
}

static void cancel_parts(struct machine *m, struct bundle *b, uint32_t *budget)
{
    uint64_t id = b->next_to_cancel;
    bool has_more = next_to_cancel(m, b, &id);

    while (has_more && *budget > 0) {
        cancel_part(m, b->number, id++, budget);
        has_more = next_to_cancel(m, b, &id);
    }
    /* The cancels have changed the stored counts. */
    if (bundle_load(m, b->queue, b->number, b)) {
        b->is_cancelling = has_more;
        b->next_to_cancel = id;
        bundle_store(m, b);
    }
}

/* Parts that are left become ordinary messages. They count as removed, to keep I36. */
static void forget(struct machine *m, struct bundle *b, uint32_t *budget)
{
    while (*budget > 0 && b->dead + b->pending > 0) {
        const bool is_dead = b->dead > 0;
        uint64_t id = 0;

        if (!bundle_next_part(m, b, is_dead, &id)) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        store_drop(m->store, TREE_BUNDLE);
        --*(is_dead ? &b->dead : &b->pending);
        b->removed += m->level >= LEVEL_SAFE_BUNDLES ? 1 : 0;
        spend(budget, 1);
    }
    while (*budget > 0 && b->repeat_bytes > 0 && repeat_forget_one(m, b)) {
        spend(budget, 1);
    }
    if (b->dead + b->pending + b->repeat_bytes > 0) {
        bundle_store(m, b);
    } else {
        bundle_remove(m, b);
    }
}

void bundle_chores(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct bundle b;
    int64_t due_ms;
    uint64_t number;

    /* This leaves no budget unless it has counted everything. */
    if (bundle_counts_lag(m, q)) {
        part_count_late(m, q, budget);
    }
    while (*budget > 0 && bundle_first_due(m, q, &due_ms, &number) &&
           due_ms <= m->now_ms + (PLANTED(bundle_ends_early) ? 60000 : 0)) {
        if (!bundle_load(m, q, number, &b) || b.filed_ms != due_ms) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        const int64_t deadline_ms = bundle_deadline_ms(m, &b);

        if (b.state != BUNDLE_CLOSED && !b.is_cancelling && deadline_ms > m->now_ms &&
            deadline_ms > due_ms) {
            b.postponed_ms = deadline_ms;
            bundle_store(m, &b);
        } else if (b.state == BUNDLE_OPEN) {
            bundle_end(m, &b, BUNDLE_ABANDONED);
        } else if (b.state == BUNDLE_CLOSED) {
            spend(budget, final_job_cost(&b));
            final_job_send(m, &b);
        } else if (b.is_cancelling) {
            cancel_parts(m, &b, budget);
        } else {
            forget(m, &b, budget);
        }
        spend(budget, 1);
    }
}

bool bundle_drop_all(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint8_t prefix[4];
    struct slice key;
    struct slice value;

    bytes_put_u32(prefix, q->number);
    while (q->bundle_bytes != 0 &&
           store_seek(m->store, TREE_BUNDLE, slice_of(prefix, sizeof prefix), &key,
                      &value) &&
           bytes_get_u32(key.data) == q->number) {
        if (*budget == 0) {
            return false;
        }
        store_drop(m->store, TREE_BUNDLE);
        spend(budget, 1);
    }
    if (q->bundle_bytes != 0) {
        q->bundles = 0;
        q->bundle_bytes = 0;
        queue_changed(&m->queues, q);
    }
    return true;
}
