/* request_names.c: see request_names.h. */
#include "raftlog/rules/request_names.h"

#include "proto/field.h"

static struct slice *place_of(struct request_names *names, const struct field *f)
{
    switch (f->number) {
    case FIELD_QUEUE:
        return &names->queue;
    case FIELD_TOPIC:
        return &names->topic;
    case FIELD_TARGET:
    case FIELD_COPY_FROM:
        return &names->other_queue;
    default:
        return NULL;
    }
}

struct request_names request_names(const struct op_request *request)
{
    const struct record *record = record_of_request(request->op);
    struct request_names names = {0};

    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];
        struct slice *name = place_of(&names, f);

        if (name != NULL) {
            memcpy(name, (const uint8_t *)&request->hello + f->offset, sizeof *name);
        }
    }
    if (request->op == OP_RECOVER && request->recover.route_when_due) {
        return (struct request_names){.topic = names.queue};
    }
    return names;
}
