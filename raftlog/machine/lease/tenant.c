/* tenant.c: see tenant.h. */
#include "raftlog/machine/lease/tenant.h"

#include "raftlog/machine/lease/group.h"

#define TENANT_ATTRIBUTE "AWS.GroupId"

/* Absent if the message has no valid id, or cannot have a tenant. */
static struct slice id_of_entry(const struct queue *q, const struct op_send_entry *e)
{
    struct slice id;

    if (queue_is_holding(q) || e->group.data != NULL || e->dedup_id.data != NULL) {
        return (struct slice){0};
    }
    id = message_text_attribute(e->attributes, TENANT_ATTRIBUTE);
    return id.len > 0 && id.len <= LIMIT_GROUP ? id : (struct slice){0};
}

struct slice tenant_convert_name(struct slice name, uint8_t room[LIMIT_GROUP])
{
    memmove(room, name.data, name.len);
    room[0] ^= 0x80;
    return slice_of(room, name.len);
}

struct slice tenant_of_entry(const struct machine *m, const struct queue *q,
                             const struct op_send_entry *e, uint8_t room[LIMIT_GROUP])
{
    struct slice id;

    if (m->level < 7 || q->config.value[QUEUE_fair] == FAIR_NONE) {
        return (struct slice){0};
    }
    id = id_of_entry(q, e);
    return id.data != NULL ? tenant_convert_name(id, room) : id;
}

struct slice tenant_as_group(const struct queue *q, const struct op_send_entry *e)
{
    return group_keeps_order(q) ? (struct slice){0} : id_of_entry(q, e);
}
