/* cancel.c: see cancel.h. */
#include "raftlog/machine/bundle/cancel.h"

#include "proto/bytes.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/modify.h"
#include "raftlog/machine/place.h"

#include <sys/param.h>

/* Cancelling a part is this many units of the budget, because it may have many keys. */
#define CANCEL_COST 4U

/* The message's queue if that is frozen, and otherwise NULL. This tolerates damaged records. */
static struct queue *frozen_queue_of(struct machine *m, uint64_t id)
{
    uint8_t key[8];
    struct slice record;
    struct queue *q;

    bytes_put_u64(key, id);
    if (!store_get(m->store, TREE_MSG, slice_of(key, sizeof key), &record)) {
        return NULL;
    }
    q = queue_find_number(&m->queues, owner_of_message(m->store, id, record));
    return q != NULL && queue_is_frozen(q) ? q : NULL;
}

static void put_late(struct machine *m, struct queue *q, uint64_t bundle, uint64_t id)
{
    uint8_t key[BUNDLE_KEY_BYTES];
    uint8_t value[8];

    bytes_put_u64(value, bundle);
    store_put(m->store, TREE_BUNDLE, bundle_key(key, q->number, BUNDLE_KEY_CANCEL, id),
              slice_of(value, sizeof value));
    q->flags |= QUEUE_CANCELLING;
    queue_changed(&m->queues, q);
}

static void cancel_now(struct machine *m, uint64_t id)
{
    struct queue *q = place_queue(m, id);
    struct op_error ignored = {0};
    struct op_modify_reply reply;
    struct op_modify op = {.kind = MODIFY_CANCEL,
                           .has_id = true,
                           .id.low = id,
                           .include_ready = true,
                           .revoke = true};

    if (q != NULL) {
        op.queue = slice_of(q->name, q->name_len);
        (void)modify_do(m, q, &op, (struct slice){0}, &reply, &ignored);
    }
}

void cancel_part(struct machine *m, uint64_t bundle, uint64_t id, uint32_t *budget)
{
    struct queue *frozen =
        m->level >= LEVEL_FROZEN_BUNDLES ? frozen_queue_of(m, id) : NULL;

    if (frozen == NULL) {
        cancel_now(m, id);
    } else if ((frozen->flags & QUEUE_DELETED) == 0) {
        put_late(m, frozen, bundle, id);
    }
    *budget -= MIN(*budget, CANCEL_COST);
}

/* Since the thaw, the part may have ended, or a send may have replaced it with another job. */
static bool is_still_part(struct machine *m, uint64_t bundle, uint64_t id)
{
    uint8_t copy[PART_FIELD_BYTES];
    struct slice field = {0};

    return message_field(m->store, id, FIELD_PART_OF, copy, sizeof copy, &field) ==
               HF_OK &&
           field.len == PART_FIELD_BYTES && bytes_get_u64(field.data + 4) == bundle;
}

bool cancel_late_parts(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint8_t from[BUNDLE_KEY_BYTES];
    struct slice key;
    struct slice value;

    if ((q->flags & QUEUE_CANCELLING) == 0) {
        return true;
    }
    while (store_seek(m->store, TREE_BUNDLE,
                      bundle_key(from, q->number, BUNDLE_KEY_CANCEL, 0), &key,
                      &value) &&
           key.len == sizeof from && memcmp(key.data, from, BUNDLE_PREFIX_BYTES) == 0) {
        const uint64_t id = bytes_get_u64(key.data + BUNDLE_PREFIX_BYTES);
        const uint64_t bundle = value.len == 8 ? bytes_get_u64(value.data) : 0;

        if (*budget == 0) {
            return false;
        }
        --*budget;
        store_drop(m->store, TREE_BUNDLE);
        if (is_still_part(m, bundle, id)) {
            cancel_part(m, bundle, id, budget);
        }
    }
    q->flags &= ~QUEUE_CANCELLING;
    queue_changed(&m->queues, q);
    return true;
}

bool cancel_awaits(struct machine *m, const struct queue *q, uint64_t id)
{
    uint8_t key[BUNDLE_KEY_BYTES];
    struct slice value;

    return (q->flags & QUEUE_CANCELLING) != 0 &&
           store_get(m->store, TREE_BUNDLE,
                     bundle_key(key, q->number, BUNDLE_KEY_CANCEL, id), &value) &&
           value.len == 8 && is_still_part(m, bytes_get_u64(value.data), id);
}
