/* stranded.c: see stranded.h. */
#include "raftlog/machine/lease/stranded.h"

#include "proto/bytes.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/sweep.h"
#include "raftlog/machine/standing.h"

#include <sys/param.h>

static struct slice target_of(const struct queue_config *config)
{
    return queue_config_text(config, QUEUE_dead_letter);
}

static void begin(struct machine *m, struct queue *q)
{
    if (m->level < 4 || q->parked == 0) {
        return;
    }
    q->flags |= QUEUE_UNPARKING;
    q->unpark_ms = 0;
    q->unpark_id = 0;
    sweep_expect(m, q);
    queue_changed(&m->queues, q);
}

void stranded_target_created(struct machine *m, const struct queue *to)
{
    struct slice name = slice_of(to->name, to->name_len);

    /* The order differs between nodes, but begin changes only its own queue. */
    for (struct queue *q = queue_find_source(&m->queues, name); q != NULL;
         q = q->next_source) {
        if (slice_equal(target_of(&q->config), name)) {
            begin(m, q);
        }
    }
}

void stranded_reconfigure(struct machine *m, struct queue *q,
                          const struct queue_config *config)
{
    struct slice old = target_of(&q->config);

    if (old.len != 0 && !slice_equal(old, target_of(config)) &&
        dead_letter_queue(m, q) == NULL) {
        begin(m, q);
    }
}

/* Why a parked message was given up; DEAD_NOT if it is not stranded. A message that was
 * parked below level 4 has no flag. It is recognized by its counts, unless its consumer may
 * have asked for the parking or its group is meant to wait for it. */
static enum dead_reason reason_of(const struct queue *q, const struct slot *slot)
{
    const int64_t *value = q->config.value;
    bool by_deliveries = value[QUEUE_max_failures_by] == BY_DELIVERIES;
    bool used_up = value[QUEUE_max_failures] != 0 &&
                   (by_deliveries ? slot->deliveries : slot->failures) >=
                       value[QUEUE_max_failures];

    if ((slot->flags & SLOT_STRANDED) == 0 &&
        (!used_up || (slot->flags & SLOT_GIVEN_BACK) != 0 ||
         ((slot->flags & SLOT_GROUPED) != 0 &&
          value[QUEUE_on_group_dead] != GROUP_CONTINUES))) {
        return DEAD_NOT;
    }
    if (slice_equal(slice_of(slot->error, slot->error_len), slice_text("expired"))) {
        return DEAD_EXPIRED;
    }
    if (lease_has_crashed_too_often(q, slot)) {
        return DEAD_CRASHES;
    }
    return !used_up ? DEAD_REJECTED : by_deliveries ? DEAD_DELIVERIES : DEAD_FAILURES;
}

/* A message that has freed its dedup id must take it again, and stays parked if it cannot. */
static void make_ready(struct machine *m, struct queue *q, uint64_t id,
                       struct slot *slot)
{
    const bool needs_id =
        !standing_rules(m->level, MESSAGE_PARKED, slot).holds_dedup_id;

    if (needs_id && once_is_taken(m, q, id)) {
        return;
    }
    place_drop(m, q, MESSAGE_PARKED);
    place_put(m, q, id, slot, (struct place){.state = MESSAGE_READY});
    if (needs_id) {
        once_take(m, q, id);
    }
}

/* The cursor of `parked` is on the message. */
static void move_on(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    struct queue *to = dead_letter_queue(m, q);
    enum dead_reason reason = reason_of(q, slot);

    if (reason == DEAD_NOT || place_is_purged(q, id, slot) ||
        slot_awaits_deletion(slot) ||
        standing_of(m->level, MESSAGE_PARKED, slot) == STANDING_SET_ASIDE) {
        return;
    }
    if (to != NULL && to != q &&
        admit_stored(m, to, SOURCE_DEAD_LETTER, q, id, slot) == ADMIT_YES) {
        place_drop(m, q, MESSAGE_PARKED);
        dead_letter_put(m, q, to, id, slot, reason);
    } else if (q->config.value[QUEUE_dead_letter] == 0 &&
               q->config.value[QUEUE_max_failures] == 0 && reason != DEAD_EXPIRED &&
               reason != DEAD_CRASHES) {
        make_ready(m, q, id, slot);
    }
    m->chain = machine_mix(m->chain, id);
}

void stranded_step(struct machine *m, struct queue *q, uint32_t *budget)
{
    for (; (q->flags & QUEUE_UNPARKING) != 0 && *budget > 0; --*budget) {
        uint8_t from[PARKED_KEY_BYTES];
        struct slice key;
        struct slice value;
        struct slot slot;

        queue_changed(&m->queues, q);
        if (!store_seek(m->store, TREE_PARKED,
                        parked_key(from, q->number, q->unpark_ms, q->unpark_id), &key,
                        &value) ||
            bytes_get_u32(key.data) != q->number || !place_slot(m, value, &slot)) {
            q->flags &= ~QUEUE_UNPARKING;
            q->unpark_ms = 0;
            q->unpark_id = 0;
            return;
        }
        q->unpark_ms = bytes_get_i64(key.data + 4);
        q->unpark_id = bytes_get_u64(key.data + 12) + 1;
        *budget -= MIN(keys_cost(m, q->unpark_id - 1, &slot), *budget - 1);
        move_on(m, q, q->unpark_id - 1, &slot);
    }
}
