/* failed.c: finding the dead letters of a queue, or its messages that wait for a retry. */
#include "raftlog/machine/lease/failed.h"

#include "proto/bytes.h"
#include "proto/error_text.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/schedule/due.h"

#define CURSOR_HEAD     13u
#define BYTES_PER_VISIT 512u

/* The first phase is in the queue itself, and the next five are in its dead-letter queue. The last
 * one is the whole walk of FAILED_RETRYING. */
static const struct phase {
    enum message_state state;
    uint32_t bit;
    uint8_t lane;
    uint8_t key_len;
} phases[] = {
    {MESSAGE_PARKED, 0, 0, PARKED_KEY_BYTES},
    {MESSAGE_LEASED, 0, LANE_LEASE, DUE_KEY_BYTES},
    {MESSAGE_SCHEDULED, 0, LANE_SCHEDULED, DUE_KEY_BYTES},
    {MESSAGE_READY, 0, 0, READY_KEY_BYTES},
    {MESSAGE_READY, GROUPED_BIT, 0, GROUPED_KEY_BYTES},
    {MESSAGE_PARKED, 0, 0, PARKED_KEY_BYTES},
    {MESSAGE_SCHEDULED, 0, LANE_SCHEDULED, DUE_KEY_BYTES},
};

#define PHASES         (sizeof phases / sizeof phases[0])
#define PHASE_RETRYING (PHASES - 1)

struct failed_filter failed_filter_of(const struct machine *m, struct slice error_id,
                                      struct slice error, bool partial)
{
    if (error_id.len == ERROR_TEXT_ID_BYTES) {
        return (struct failed_filter){.error_id = bytes_get_u64(error_id.data)};
    }
    return (struct failed_filter){.any = error.data == NULL,
                                  .error_id = error_text_hash(error),
                                  .part = partial && m->level >= 7 ? error
                                                                   : (struct slice){0}};
}

struct slice failed_group_text(const struct machine *m, struct slice error,
                               uint8_t room[LIMIT_ERROR])
{
    const struct slice line = error_text_line(error);

    return m->level >= 7 ? error_text_mask(error_text_head(line, LIMIT_ERROR), room)
                         : line;
}

static bool contains(struct slice text, struct slice part)
{
    return part.len > 0 && text.len >= part.len &&
           memmem(text.data, text.len, part.data, part.len) != NULL;
}

static bool passes(const struct failed_walk *w, struct slice error)
{
    const struct failed_filter *filter = &w->filter;
    uint8_t room[LIMIT_ERROR];
    struct slice shared;

    if (filter->any || contains(error, filter->part)) {
        return true;
    }
    shared = failed_group_text(w->m, error, room);
    return error_text_hash(shared) == filter->error_id ||
           contains(shared, filter->part) ||
           error_text_hash(error_text_line(error)) == filter->error_id ||
           error_text_hash(error) == filter->error_id;
}

/* Does this message, whose holder, id, slot and place are set, belong to this set of q? */
static bool recognise(struct machine *m, const struct queue *q, enum failed_set set,
                      struct failed *f)
{
    struct dead_letter letter;

    if (f->holder == q) {
        f->error = slice_of(f->slot.error, f->slot.error_len);
        f->at_ms = f->slot.since_ms > f->slot.position_ms ? f->slot.since_ms
                                                          : f->slot.position_ms;
        return set == FAILED_DEAD ? f->place.state == MESSAGE_PARKED
                                  : f->place.state == MESSAGE_SCHEDULED &&
                                        (f->slot.flags & SLOT_RETRY) != 0;
    }
    if (set != FAILED_DEAD || f->slot.arrival == 0 ||
        !dead_letter_last(m, f->id, f->holder, &letter) || letter.queue != q->number) {
        return false;
    }
    f->error = letter.reason == DEAD_EXPIRED || letter.reason == DEAD_DISPLACED
                   ? slice_text(dead_reason_name(letter.reason))
                   : letter.error;
    f->at_ms = letter.at_ms;
    return true;
}

/* ---- the walk ---- */

static struct queue *holder_of(const struct failed_walk *w)
{
    return w->phase == 0 || w->phase == PHASE_RETRYING ? w->q : w->dead_letter_queue;
}

static bool has_phase(const struct failed_walk *w, uint8_t phase)
{
    if (w->set == FAILED_RETRYING) {
        return phase == PHASE_RETRYING;
    }
    return phase == 0 || (phase < PHASE_RETRYING && w->dead_letter_queue != NULL);
}

static void begin_phase(struct failed_walk *w, uint8_t phase)
{
    w->phase = has_phase(w, phase) ? phase : (uint8_t)PHASES;
    if (w->phase < PHASES) {
        memset(w->key, 0, sizeof w->key);
        bytes_put_u32(w->key, holder_of(w)->number | phases[phase].bit);
        w->key[4] = phases[phase].lane;
        w->key_len = phases[phase].key_len;
    }
}

static bool is_in_phase(const struct failed_walk *w, struct slice key)
{
    return key.len == w->key_len &&
           memcmp(key.data, w->key, phases[w->phase].lane != 0 ? 5 : 4) == 0;
}

static uint32_t target_number(const struct failed_walk *w)
{
    return w->dead_letter_queue != NULL ? w->dead_letter_queue->number : 0;
}

static bool resume(struct failed_walk *w, struct slice cursor)
{
    struct slice key;

    if (cursor.len < CURSOR_HEAD ||
        bytes_get_u32(cursor.data + 1) != target_number(w)) {
        return false;
    }
    key = slice_of(cursor.data + CURSOR_HEAD, cursor.len - CURSOR_HEAD);
    begin_phase(w, cursor.data[0]);
    if (w->phase >= PHASES || !is_in_phase(w, key)) {
        return false;
    }
    w->began = bytes_get_u64(cursor.data + 5);
    memcpy(w->key, key.data, key.len);
    return true;
}

int failed_walk_open(struct failed_walk *w, struct machine *m, struct queue *q,
                     enum failed_set set, struct slice cursor, struct arena *arena,
                     struct op_error *error)
{
    const bool dead = set == FAILED_DEAD;

    *w =
        (struct failed_walk){.m = m,
                             .q = q,
                             .set = set,
                             .dead_letter_queue = dead ? dead_letter_queue(m, q) : NULL,
                             .filter.any = true,
                             .began = dead ? m->next_id : (uint64_t)m->now_ms};
    begin_phase(w, dead ? 0 : PHASE_RETRYING);
    if (cursor.len > 0 && !resume(w, cursor)) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "this cursor is not for the %s: start again without it",
                      dead ? "dead letters of this queue, or its dead-letter queue has "
                             "changed"
                           : "retries of this queue");
    }
    return HF_OK;
}

void failed_ranges(struct machine *m, struct queue *q, struct slice cursor,
                   struct place_ranges *out)
{
    struct failed_walk w = {
        .m = m, .q = q, .dead_letter_queue = dead_letter_queue(m, q)};

    begin_phase(&w, 0);
    if (cursor.len > 0 && !resume(&w, cursor)) {
        return;
    }
    for (; w.phase < PHASES; begin_phase(&w, (uint8_t)(w.phase + 1))) {
        place_ranges_add(out, holder_of(&w), place_tree(phases[w.phase].state),
                         slice_of(w.key, w.key_len));
    }
}

/* Step past the current entry. Keys end with the id, so adding 1 gives the smallest greater key. */
void failed_walk_pass(struct failed_walk *w)
{
    uint8_t *id = w->key + w->key_len - 8;

    bytes_put_u64(id, bytes_get_u64(id) + 1);
}

static bool seek(const struct failed_walk *w, struct slice *key, struct slice *value)
{
    const struct slice from = slice_of(w->key, w->key_len);

    return w->phase == PHASE_RETRYING
               ? retrying_seek(w->m, w->q, from, key, value)
               : store_seek(w->m->store, place_tree(phases[w->phase].state), from, key,
                            value);
}

/* A message that this walk has retried may fail again, and must not be met a second time. */
static bool failed_before(const struct failed_walk *w, const struct failed *f)
{
    return w->set == FAILED_DEAD ? place_came(f->id, &f->slot) < w->began
                                 : (uint64_t)f->slot.since_ms <= w->began;
}

bool failed_walk_next(struct failed_walk *w, struct failed *out)
{
    while (w->phase < PHASES && w->budget > 0) {
        const struct phase *phase = &phases[w->phase];
        struct slice key;
        struct slice value;
        uint32_t cost;

        if (!seek(w, &key, &value) || !is_in_phase(w, key) ||
            !place_slot(w->m, value, &out->slot)) {
            begin_phase(w, (uint8_t)(w->phase + 1));
            continue;
        }
        cost = 1 + value.len / BYTES_PER_VISIT;
        w->budget -= cost < w->budget ? cost : w->budget;
        memcpy(w->key, key.data, key.len);
        out->holder = holder_of(w);
        out->id = bytes_get_u64(key.data + key.len - 8);
        out->place = (struct place){
            .state = phase->state,
            .due_ms = phase->lane != 0 ? bytes_get_i64(key.data + 5) : 0};
        if (!place_is_purged(out->holder, out->id, &out->slot) &&
            failed_before(w, out) && recognise(w->m, w->q, w->set, out) &&
            passes(w, out->error)) {
            return true;
        }
        failed_walk_pass(w);
    }
    return false;
}

bool failed_walk_cursor(const struct failed_walk *w, struct arena *arena,
                        struct slice *out)
{
    uint8_t *at;

    *out = (struct slice){0};
    if (w->phase >= PHASES) {
        return true;
    }
    at = arena_get(arena, CURSOR_HEAD + w->key_len);
    if (at == NULL) {
        return false;
    }
    at[0] = w->phase;
    bytes_put_u32(at + 1, target_number(w));
    bytes_put_u64(at + 5, w->began);
    memcpy(at + CURSOR_HEAD, w->key, w->key_len);
    *out = slice_of(at, CURSOR_HEAD + w->key_len);
    return true;
}

/* ---- one message ---- */

bool failed_find(struct machine *m, struct queue *q, enum failed_set set,
                 struct message_id id, struct failed *out)
{
    struct message message;

    out->id = id.low;
    out->holder = place_queue(m, id.low);
    return out->holder != NULL &&
           (out->holder == q || out->holder == dead_letter_queue(m, q)) &&
           message_peek(m->store, id.low, &message) && !message.is_original &&
           (id.high == 0 ||
            id.high == machine_message_id(m, message.sent_ms, id.low).high) &&
           place_find(m, out->holder, id.low, &out->slot, &out->place) &&
           recognise(m, q, set, out);
}

struct queue *failed_find_key(struct machine *m, const struct queue *q,
                              struct slice key, uint64_t *id)
{
    struct queue *holder = dead_letter_queue(m, q);
    uint32_t budget = STEP(DEAD_KEYED);

    for (uint32_t n = 0; holder != NULL && n < LIMIT_DEAD_LETTERS; n++) {
        struct dead_letter letter;
        struct slot slot;
        struct place place;

        for (*id = 0; !STEP_HIT(DEAD_KEYED, budget == 0) &&
                      keys_next(m, holder->number, key, id);
             budget--) {
            if (dead_letter_from(m, *id, q, &letter) &&
                place_find(m, holder, *id, &slot, &place)) {
                return holder;
            }
        }
        holder = dead_letter_queue(m, holder);
    }
    return NULL;
}
