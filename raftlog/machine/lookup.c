/* lookup.c: a message by its id alone. */
#include "raftlog/machine/lookup.h"

#include "proto/bytes.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>

/* A message whose lease is searched, and where its deadline is to be noted. */
struct wanted {
    uint64_t id;
    int64_t *deadline_ms;
};

static int by_id(const void *a, const void *b)
{
    const uint64_t x = ((const struct wanted *)a)->id;
    const uint64_t y = ((const struct wanted *)b)->id;

    return (x > y) - (x < y);
}

/* Note the deadlines of those that are among the `most` leases that end first. */
static void search_leases(struct machine *m, const struct queue *q, struct wanted *wanted,
                          uint32_t count, uint32_t most)
{
    uint8_t from[DUE_KEY_BYTES];
    uint32_t missing = count;
    struct slice key;
    struct slice value;
    bool more = store_seek(m->store, TREE_DUE,
                           due_key(from, q->number, LANE_LEASE, 0, 0), &key, &value);

    qsort(wanted, count, sizeof *wanted, by_id);
    for (uint32_t n = 0; more && key.len == DUE_KEY_BYTES && memcmp(key.data, from, 5) == 0 &&
                         !STEP_HIT(LOOKUP_LEASES, n >= most);
         n++) {
        const struct wanted lease = {.id = bytes_get_u64(key.data + 13)};
        const struct wanted *found = bsearch(&lease, wanted, count, sizeof *wanted, by_id);

        if (found != NULL) {
            *found->deadline_ms = bytes_get_i64(key.data + 5);
            if (--missing == 0) {
                return;
            }
        }
        more = store_next(m->store, TREE_DUE, &key, &value);
    }
}

/* The deadline of a message that the running transaction revokes by its id; 0 if it is not found.
 * Other leases may have ended since an earlier search, so a message that it missed gets another. */
static int64_t revoked_deadline_ms(struct machine *m, const struct queue *q, uint64_t id)
{
    const struct op_tx *tx = m->revokes->tx;
    struct wanted wanted[LIMIT_BATCH];
    const int64_t *own_ms = NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; i < tx->count; i++) {
        const struct op_cancel *cancel = tx->items[i].cancel;

        if (cancel != NULL && cancel->has_id && cancel->revoke &&
            slice_equal(tx->items[i].queue, slice_of(q->name, q->name_len))) {
            wanted[count++] = (struct wanted){cancel->id.low, &m->revokes->deadline_ms[i]};
            own_ms = cancel->id.low == id ? &m->revokes->deadline_ms[i] : own_ms;
        }
    }
    if (own_ms != NULL && *own_ms == 0) {
        search_leases(m, q, wanted, count, STEP(LOOKUP_LEASES) + count - 1);
    }
    return own_ms != NULL ? *own_ms : 0;
}

void lookup_begin_tx(struct machine *m, const struct op_tx *tx, struct lookup_revokes *revokes)
{
    revokes->tx = tx;
    memset(revokes->deadline_ms, 0, tx->count * sizeof *revokes->deadline_ms);
    m->revokes = m->level >= 7 ? revokes : NULL;
}

void lookup_end_tx(struct machine *m)
{
    m->revokes = NULL;
}

void lookup_lease(struct machine *m, const struct queue *q, uint64_t id,
                  struct lookup *out)
{
    int64_t deadline_ms = 0;
    struct slice value;

    if (m->revokes != NULL) {
        deadline_ms = revoked_deadline_ms(m, q, id);
    } else {
        search_leases(m, q, &(struct wanted){id, &deadline_ms}, 1, STEP(LOOKUP_LEASES));
    }
    if (deadline_ms != 0 && due_find(m, q->number, LANE_LEASE, deadline_ms, id, &value)) {
        out->place.due_ms = deadline_ms;
        out->exact = place_slot(m, value, &out->slot);
    }
}

static bool dead_letters_go(const struct queue *from, const struct queue *to)
{
    return slice_equal(queue_config_text(&from->config, QUEUE_dead_letter),
                       slice_of(to->name, to->name_len));
}

/* Whether a caller of `q` may learn that the message is in `to`. Ids are easy to guess, so the
 * message may be another team's. */
static bool may_name(struct machine *m, const struct queue *q, uint64_t id,
                     const struct queue *to)
{
    const struct queue *first;
    struct message message;

    if (m->level < 8 || dead_letters_go(q, to) || dead_letters_go(to, q)) {
        return true;
    }
    if (queue_is_frozen(to) || !message_peek(m->store, id, &message)) {
        return false;
    }
    first = queue_find_number(&m->queues, numbering_first_queue(m, &message));
    return first != NULL && (first == q || dead_letters_go(first, q));
}

const struct queue *lookup_refuse_dead(struct machine *m, const struct queue *q, uint64_t id,
                                       uint32_t moved_to, const char *field,
                                       struct arena *arena, struct op_error *error)
{
    const struct queue *to = queue_find_number(&m->queues, moved_to);

    error->gone = GONE_DEAD_LETTERED;
    if (to == NULL || to->name_len == 0) {
        (void)refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, field,
                     "the message was dead-lettered to a queue that has been deleted");
        return to;
    }
    if (!may_name(m, q, id, to)) {
        (void)refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, field,
                     "the message was dead-lettered to another queue");
        return NULL;
    }
    (void)refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, field,
                 "the message was dead-lettered to the queue %.*s", (int)to->name_len,
                 (const char *)to->name);
    return to;
}

static int refuse_gone(struct machine *m, struct queue *q, uint64_t id,
                       const struct message *message, struct arena *arena,
                       struct op_error *error)
{
    const struct queue *to;
    uint32_t epoch;
    uint32_t moved_to;

    error->gone = place_gone(m, q, id, &epoch, &moved_to);
    if (error->gone == GONE_PURGED && message != NULL &&
        numbering_first_queue(m, message) != q->number) {
        error->gone = GONE_UNKNOWN; /* another queue's: it was never here */
    }
    if (error->gone == GONE_DEAD_LETTERED) {
        to = lookup_refuse_dead(m, q, id, moved_to, "id", arena, error);
        if (to != NULL) {
            error->moved_to =
                slice_of(arena_copy(arena, to->name, to->name_len), to->name_len);
        }
        return HF_E_MESSAGE_NOT_FOUND;
    }
    return refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                  "there is no such message in this %s", queue_noun(q));
}

int lookup_message(struct machine *m, struct queue *q, struct message_id id,
                   struct arena *arena, struct lookup *out, struct op_error *error)
{
    struct message message;
    bool there =
        id.low != 0 && message_peek(m->store, id.low, &message) && !message.is_original;

    memset(out, 0, sizeof *out);
    if (there && id.high != 0 &&
        id.high != machine_message_id(m, message.sent_ms, id.low).high) {
        return refuse(arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                      "there is no message with this id in this %s", queue_noun(q));
    }
    if (there) {
        out->exact = place_find(m, q, id.low, &out->slot, &out->place);
        if (!out->exact && out->place.state == MESSAGE_LEASED) {
            out->slot.priority = message.priority;
            return HF_OK;
        }
        if (out->exact) {
            return HF_OK;
        }
    }
    return refuse_gone(m, q, id.low, there ? &message : NULL, arena, error);
}
