/* group_select.c: see group_select.h. */
#include "raftlog/machine/lease/group_select.h"

#include "raftlog/machine/lease/tenant.h"

bool group_select_first_ready(struct machine *m, const struct queue *q,
                              const struct group *g, struct slot *slot)
{
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;

    return g->ready > 0 &&
           store_seek(m->store, TREE_READY,
                      grouped_key(from, q->number, g->number, 0, 0), &key, &value) &&
           place_slot(m, value, slot);
}

bool group_select_is_tenant(struct machine *m, const struct queue *q,
                            const struct group *g)
{
    struct slot slot;

    return (q->flags & QUEUE_HAD_TENANTS) != 0 &&
           group_select_first_ready(m, q, g, &slot) && (slot.flags & SLOT_TENANT) != 0;
}

void group_select(struct machine *m, const struct queue *q, struct slice name,
                  struct group_selection *out)
{
    uint8_t room[LIMIT_GROUP];
    struct group tenant;

    group_load(m, q, name, &out->groups[0]);
    out->count = out->groups[0].known && !group_select_is_tenant(m, q, &out->groups[0]);
    group_load(m, q, tenant_convert_name(name, room), &tenant);
    if (!group_select_is_tenant(m, q, &tenant)) {
        return;
    }
    if (out->count == 1 && tenant.number < out->groups[0].number) {
        out->groups[1] = out->groups[0];
        out->groups[0] = tenant;
    } else {
        out->groups[out->count] = tenant;
    }
    out->count++;
}

/* The name under which a user knows the group of a message; absent if it has none. */
static struct slice customer_of(struct machine *m, uint64_t id, const struct slot *slot,
                                uint8_t room[LIMIT_GROUP])
{
    struct slice name = {0};

    if (slot_is_in_group(slot->flags, MESSAGE_READY)) {
        if (!group_name_of(m, id, room, &name)) {
            return (struct slice){0};
        }
        return (slot->flags & SLOT_TENANT) != 0 ? tenant_convert_name(name, room)
                                                : name;
    }
    /* A delivery (partition.h) or an expiry (place.h) may have taken it out of its group. */
    if (m->level >= LEVEL_ONE_CUSTOMER && group_select_may_have_left(slot)) {
        store_expect(m->store, message_field(m->store, id, FIELD_GROUP, room,
                                             LIMIT_GROUP, &name) == HF_OK);
    }
    return name;
}

bool group_select_covers(struct machine *m, struct slice name, uint64_t id,
                         const struct slot *slot)
{
    uint8_t room[LIMIT_GROUP];

    return slice_equal(name, customer_of(m, id, slot, room));
}
