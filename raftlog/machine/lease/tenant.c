/* tenant.c: see tenant.h. */
#include "raftlog/machine/lease/tenant.h"

#include "proto/pack.h"

#define TENANT_ATTRIBUTE "AWS.GroupId"

/* Absent if the attributes name no tenant. */
static struct slice find_id(struct slice attributes)
{
    struct pack_reader r;
    struct pack_scalar value;
    struct slice name;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    if (attributes.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return (struct slice){0};
    }
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        if (value.type == PACK_TEXT &&
            slice_equal(name, slice_text(TENANT_ATTRIBUTE))) {
            return value.bytes;
        }
    }
    return (struct slice){0};
}

struct slice tenant_of_entry(const struct machine *m, const struct queue *q,
                             const struct op_send_entry *e, uint8_t room[LIMIT_GROUP])
{
    struct slice id;

    if (m->level < 7 || q->config.value[QUEUE_fair] == FAIR_NONE ||
        queue_is_holding(q) || e->group.data != NULL || e->dedup_id.data != NULL) {
        return (struct slice){0};
    }
    id = find_id(e->attributes);
    if (id.len == 0 || id.len > LIMIT_GROUP) {
        return (struct slice){0};
    }
    memcpy(room, id.data, id.len);
    room[0] ^= 0x80;
    return slice_of(room, id.len);
}
