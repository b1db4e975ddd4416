/* dead_count.c: see dead_count.h. */
#include "raftlog/machine/lease/dead_count.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/lease/dead_letter.h"

#define ALL_COUNTED UINT64_MAX
/* The `stray_holder` of a queue whose messages went to more than one. */
#define SEVERAL_HOLDERS UINT32_MAX

#define FORMER_HOLDERS (sizeof((struct queue *)0)->former_holders / sizeof(uint32_t))

static void note_former_holder(struct queue *source, const struct queue *holder)
{
    for (size_t i = 0; i < FORMER_HOLDERS; i++) {
        if (source->former_holders[i] == 0 ||
            source->former_holders[i] == holder->number) {
            source->former_holders[i] = holder->number;
            return;
        }
    }
}

static void add(struct machine *m, struct queue *holder, uint64_t id, int64_t change)
{
    struct dead_letter letter;
    struct queue *source;

    if (id >= m->dead_counted_below || !dead_letter_last(m, id, holder, &letter)) {
        return;
    }
    source = queue_find_number(&m->queues, letter.queue);
    if (source != NULL && (source->flags & QUEUE_DELETED) == 0 &&
        dead_letter_queue(m, source) == holder) {
        source->dead_away += (uint64_t)change;
        holder->dead_held += (uint64_t)change;
        m->dead_changes++;
        return;
    }
    holder->strays_held += (uint64_t)change;
    if (source != NULL && source->stray_holder != holder->number) {
        source->stray_holder =
            source->stray_holder == 0 ? holder->number : SEVERAL_HOLDERS;
        note_former_holder(source, holder);
    }
}

const struct queue *dead_count_former_holder(const struct machine *m,
                                             const struct queue *source)
{
    for (size_t i = 0; i < FORMER_HOLDERS && source->former_holders[i] != 0; i++) {
        const struct queue *holder =
            queue_find_number(&m->queues, source->former_holders[i]);

        if (holder != NULL && holder->strays_held != 0 && holder->name_len != 0) {
            return holder;
        }
    }
    return NULL;
}

bool dead_count_may_have_strays(const struct queue *holder, const struct queue *source)
{
    return holder->strays_held != 0 && (source->stray_holder == holder->number ||
                                        source->stray_holder == SEVERAL_HOLDERS);
}

void dead_count_enter(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot)
{
    if (slot->arrival != 0) {
        add(m, q, id, 1);
    }
}

void dead_count_leave(struct machine *m, struct queue *q, enum message_state state)
{
    struct slice key;
    struct slice value;

    if ((q->dead_held > 0 || q->strays_held > 0) &&
        store_here(m->store, place_tree(state), &key, &value)) {
        add(m, q, bytes_get_u64(key.data + key.len - 8), -1);
    }
}

void dead_count_purged(struct machine *m, struct queue *q)
{
    struct queue *source =
        queue_find_source(&m->queues, slice_of(q->name, q->name_len));

    for (; source != NULL && q->dead_held > 0; source = source->next_source) {
        if (dead_letter_queue(m, source) == q) {
            source->dead_away = 0;
        }
    }
    q->dead_held = 0;
    q->strays_held = 0;
}

void dead_count_restart(struct machine *m)
{
    m->dead_counted_below = 0;
}

/* Only a queue that is being swept has purged messages, so the others need no search. */
static bool is_live(struct machine *m, struct queue *q, uint64_t id)
{
    struct slot slot;
    struct place place;

    return (q->flags & QUEUE_SWEEPING) != 0 ? place_find(m, q, id, &slot, &place)
                                            : !acked_holds(m, q, id);
}

bool dead_count_step(struct machine *m, uint32_t budget)
{
    if (m->dead_counted_below == 0) {
        for (uint32_t i = 0; i < m->queues.count; i++) {
            m->queues.all[i]->dead_away = 0;
            m->queues.all[i]->dead_held = 0;
            m->queues.all[i]->strays_held = 0;
            m->queues.all[i]->stray_holder = 0;
            memset(m->queues.all[i]->former_holders, 0,
                   FORMER_HOLDERS * sizeof(uint32_t));
        }
        m->dead_counted_below = 1;
    }
    for (; budget > 0 && m->dead_counted_below != ALL_COUNTED; budget--) {
        uint8_t from[8];
        struct queue *holder;
        struct slice key;
        struct slice value;
        uint64_t id;

        bytes_put_u64(from, m->dead_counted_below);
        if (!store_seek(m->store, TREE_DEAD, slice_of(from, sizeof from), &key,
                        &value)) {
            m->dead_counted_below = ALL_COUNTED;
            break;
        }
        id = bytes_get_u64(key.data);
        m->dead_counted_below = id < ALL_COUNTED ? id + 1 : id;
        holder = place_moved_to(m, id);
        if (holder != NULL && is_live(m, holder, id)) {
            add(m, holder, id, 1);
        }
    }
    return m->dead_counted_below != ALL_COUNTED;
}
