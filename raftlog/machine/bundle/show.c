/* show.c: see show.h. */
#include "raftlog/machine/bundle/show.h"

#include "proto/bytes.h"
#include "raftlog/machine/history/status.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/rules/refuse.h"

static struct slice copy_of(struct arena *arena, struct slice text)
{
    return slice_of(arena_copy(arena, text.data, text.len), text.len);
}

bool bundle_describe(struct machine *m, const struct bundle *b, struct arena *arena,
                     struct op_bundle_info *info)
{
    *info = (struct op_bundle_info){
        .bundle = copy_of(arena, bundle_name(b)),
        .state = b->state,
        /* Released clients know only two values. */
        .on_dead = b->on_dead == ON_DEAD_CONTINUE ? ON_DEAD_CONTINUE : ON_DEAD_WAIT,
        .require_success = b->on_dead == ON_DEAD_REQUIRE_SUCCESS,
        .stuck = bundle_is_stuck(b),
        .duplicates = b->duplicates,
        .total = b->pending + b->succeeded + b->dead + b->removed,
        .pending = b->pending,
        .succeeded = b->succeeded,
        .dead = b->dead,
        .removed = b->removed,
        .created_at = b->opened_ms,
        .expires_at = b->state == BUNDLE_OPEN ? bundle_deadline_ms(m, b) : 0,
        .closed_at = b->closed_ms,
        .ended_at = b->ended_ms};
    if (b->final_id != 0) {
        info->final_id = machine_message_id(m, b->ended_ms, b->final_id);
    }
    return info->bundle.data != NULL;
}

bool bundle_show_reply(struct machine *m, const struct bundle *b, struct arena *arena,
                       struct op_bundle_reply *reply)
{
    reply->bundle_info = arena_get(arena, sizeof *reply->bundle_info);
    return reply->bundle_info != NULL &&
           bundle_describe(m, b, arena, reply->bundle_info);
}

/* ---- BUNDLE_SHOW ---- */

static bool describe_part(struct machine *m, uint64_t id, struct arena *arena,
                          struct op_bundle_part *part)
{
    struct queue *q = place_queue(m, id);
    struct dead_letter letter;
    struct place place;
    struct slot slot;
    struct message message;

    part->id = (struct message_id){.low = id};
    if (q == NULL || !message_peek(m->store, id, &message)) {
        return true;
    }
    part->id = machine_message_id(m, message.sent_ms, id);
    part->queue = copy_of(arena, slice_of(q->name, q->name_len));
    if (part->is_dead) {
        const bool has_moved = place_find(m, q, id, &slot, &place) &&
                               slot.part == PART_DEAD_LETTER &&
                               dead_letter_last(m, id, q, &letter);

        part->died_in = has_moved ? copy_of(arena, letter.name) : part->queue;
    }
    return part->queue.data != NULL && (!part->is_dead || part->died_in.data != NULL);
}

static bool add_parts(struct machine *m, const struct bundle *b, bool is_dead,
                      uint64_t from_id, uint32_t limit, struct arena *arena,
                      struct op_bundle_reply *reply)
{
    for (uint64_t id = from_id;
         reply->count < limit && bundle_next_part(m, b, is_dead, &id); id++) {
        struct op_bundle_part *part = &reply->parts[reply->count++];

        part->is_dead = is_dead;
        if (!describe_part(m, id, arena, part)) {
            return false;
        }
    }
    return true;
}

bool bundle_show_parts(struct machine *m, const struct bundle *b, uint32_t limit,
                       struct arena *arena, struct op_bundle_reply *reply)
{
    /* Dead parts come first, unless they hold nothing back. */
    const bool dead_first = b->on_dead != ON_DEAD_CONTINUE;

    return add_parts(m, b, dead_first, 0, limit, arena, reply) &&
           add_parts(m, b, !dead_first, 0, limit, arena, reply);
}

void bundle_show(struct machine *m, const struct op_bundle_show *op,
                 struct arena *arena, struct op_reply *reply)
{
    struct queue *q = queue_find(&m->queues, op->queue);
    struct op_bundle_reply *out = &reply->bundle;
    struct bundle b;

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (bundle_require(m, q, op->bundle, arena, &b, &reply->error) != HF_OK) {
        return;
    }
    out->parts = arena_get(arena, op->limit * sizeof *out->parts);
    if (out->parts == NULL || !bundle_show_reply(m, &b, arena, out) ||
        !(op->has_dead_after
              ? add_parts(m, &b, true, op->dead_after.low + 1, op->limit, arena, out)
              : bundle_show_parts(m, &b, op->limit, arena, out))) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    out->bundle_info->job_state = status_of_bundle(m, &b);
}

/* ---- BUNDLE_LIST ---- */

/* Load the first bundle whose name comes after this one. */
static bool load_next(struct machine *m, struct queue *q, enum bundle_key_kind index,
                      struct slice after, struct bundle *b)
{
    uint8_t from[BUNDLE_NAME_KEY_BYTES + 1];
    const uint32_t len = bundle_name_key(from, q->number, index, after).len;
    struct slice key;
    struct slice value;

    from[len] = 0;
    return store_seek(m->store, TREE_BUNDLE, slice_of(from, len + 1), &key, &value) &&
           memcmp(key.data, from, BUNDLE_PREFIX_BYTES) == 0 && value.len == 8 &&
           bundle_load(m, q, bytes_get_u64(value.data), b);
}

void bundle_list(struct machine *m, const struct op_bundle_list *op,
                 struct arena *arena, struct op_reply *reply)
{
    struct queue *q = queue_find(&m->queues, op->queue);
    struct op_bundle_list_reply *page = &reply->bundle_list;
    struct slice after = op->after;
    struct bundle b;

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    page->bundles = arena_get(arena, op->limit * sizeof *page->bundles);
    if (page->bundles == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    while (!page->more &&
           load_next(m, q, op->stuck ? BUNDLE_KEY_STUCK : BUNDLE_KEY_NAME, after, &b)) {
        if (page->count == op->limit) {
            page->more = true;
        } else if (bundle_describe(m, &b, arena, &page->bundles[page->count])) {
            page->bundles[page->count].job_state = status_of_bundle(m, &b);
            after = page->bundles[page->count++].bundle;
        } else {
            reply->error.status = HF_E_MEMORY_LOW;
            return;
        }
    }
}
