/* partition.c: see partition.h. */
#include "raftlog/machine/lease/partition.h"

#include "proto/bytes.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/cost/steps.h"

#include <stdio.h>

struct slice partition_name(uint16_t partition, uint8_t room[LIMIT_GROUP])
{
    return slice_of(room,
                    (size_t)snprintf((char *)room, LIMIT_GROUP, "queue-%u", partition));
}

struct group_room partition_assign(struct machine *m, struct queue *q, uint32_t wanted)
{
    uint8_t from[READY_KEY_BYTES];
    const struct slice first = ready_key(from, q->number, 0, 0, 0);
    struct slice key, value;
    struct slot slot;

    for (uint32_t moved = 0;
         store_seek_within(m->store, TREE_READY, first, &key, &value) &&
         place_slot(m, value, &slot);
         moved++) {
        const uint64_t id = bytes_get_u64(key.data + key.len - 8);

        if (STEP_REACHED(PARTITION_STEP, moved) ||
            (moved >= wanted && !allowance_take(m, 1))) {
            /* Messages are left, so have the leader offer this queue to waiting receives again. */
            queue_touch(&m->queues, q);
            return (struct group_room){.position_ms = slot.position_ms, .id = id};
        }
        if (place_is_purged(q, id, &slot)) {
            store_drop(m->store, TREE_READY);
            (void)place_sweep(m, q, id, &slot);
        } else {
            place_drop(m, q, MESSAGE_READY);
            slot.flags |= SLOT_GROUPED;
            place_put(m, q, id, &slot, (struct place){.state = MESSAGE_READY});
        }
    }
    return (struct group_room){.position_ms = INT64_MAX};
}

bool partition_find_run(struct machine *m, struct queue *q, struct slice receipt,
                        struct group *g)
{
    uint8_t copy[LIMIT_GROUP];
    struct receipt last;
    struct slice name;
    struct hold hold;

    if (receipt_unpack(receipt, q->salt, &last) != HF_OK || last.queue != q->number) {
        return false;
    }
    lease_locate(m, q, &last, &hold);
    if (hold.kind != HOLD_CURRENT || hold.place.state != MESSAGE_LEASED ||
        (hold.slot.flags & SLOT_GROUPED) == 0 ||
        !group_name_of(m, last.message, copy, &name)) {
        return false;
    }
    group_load(m, q, name, g);
    return group_run_ends_with(m, q, g, last.message, hold.slot.position_ms);
}
