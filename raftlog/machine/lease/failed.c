/* failed.c: finding the dead letters of a queue, or its messages that wait for a retry. */
#include "raftlog/machine/lease/failed.h"

#include "proto/bytes.h"
#include "proto/error_search.h"
#include "proto/error_text.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/group_select.h"

#include <sys/param.h>

#define CURSOR_HEAD     (1U + FAILED_ORIGIN_BYTES)
#define BYTES_PER_VISIT 512u
#define CRASH_NAME      "lease_expired: the job crashed its worker"

/* For dead letters, the first phase is in the queue itself, and the next five are in its
 * dead-letter queue. Then come the queue's waiting retries, and its ready messages. A walk for one
 * key has only the last two phases, one for each queue. */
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
    {MESSAGE_READY, 0, 0, READY_KEY_BYTES},
    {MESSAGE_READY, GROUPED_BIT, 0, GROUPED_KEY_BYTES},
    {.key_len = sizeof(uint64_t)},
    {.key_len = sizeof(uint64_t)},
};

#define PHASES         (sizeof phases / sizeof phases[0])
#define PHASE_RETRYING 6U
#define PHASE_KEYED    9U

/* The name of an error below LEVEL_ERROR_NAMES. */
static struct slice line_of(const struct machine *m, struct slice error, bool masked,
                            uint8_t room[ERROR_NAME_BYTES])
{
    const struct slice line = error_text_line(error);

    return masked && m->level >= 7
               ? error_text_mask(error_text_head(line, LIMIT_ERROR), room)
               : line;
}

struct slice failed_error_name(const struct machine *m, const struct failed *f,
                               bool masked, uint8_t room[ERROR_NAME_BYTES])
{
    if (m->level < LEVEL_ERROR_NAMES) {
        return line_of(m, f->error, masked, room);
    }
    if (f->has_crashed) {
        return slice_text(CRASH_NAME);
    }
    const struct error_name name = error_name_of(f->error);

    return m->level >= LEVEL_FULL_ERROR_NAMES
               ? error_name_write_full(&name, masked, room)
               : error_name_write(&name, masked, room);
}

static bool contains(struct slice text, struct slice part)
{
    return part.len > 0 && text.len >= part.len &&
           memmem(text.data, text.len, part.data, part.len) != NULL;
}

static bool mentions(const struct machine *m, struct slice error, struct slice part)
{
    return m->level >= LEVEL_FULL_ERROR_NAMES ? error_search_finds(error, part)
                                              : contains(error, part);
}

/* From LEVEL_ERROR_NAMES on, an id selects exactly the group that is listed with it. A text also
 * selects what it did before that level, because scripts contain such texts. */
static bool has_error(const struct failed_walk *w, const struct failed *f)
{
    const struct failed_filter *filter = &w->filter;
    const bool by_id = filter->error_id.len == ERROR_TEXT_ID_BYTES;
    const struct slice part = filter->partial && !by_id && w->m->level >= 7
                                  ? filter->error
                                  : (struct slice){0};
    uint8_t room[ERROR_NAME_BYTES];
    struct slice name;
    uint64_t hash;

    if ((!by_id && filter->error.data == NULL) || mentions(w->m, f->error, part)) {
        return true;
    }
    hash =
        by_id ? bytes_get_u64(filter->error_id.data) : error_text_hash(filter->error);
    if (w->m->level >= LEVEL_ERROR_NAMES) {
        name = failed_error_name(w->m, f, true, room);
        if (error_text_hash(name) == hash || contains(name, part)) {
            return true;
        }
        if (by_id) {
            return false;
        }
        name = failed_error_name(w->m, f, false, room);
        if (slice_equal(name, filter->error) || contains(name, part)) {
            return true;
        }
    }
    name = line_of(w->m, f->error, true, room);
    return error_text_hash(name) == hash || contains(name, part) ||
           error_text_hash(error_text_line(f->error)) == hash ||
           error_text_hash(f->error) == hash;
}

static bool has_key(struct machine *m, const struct failed *f, struct slice key)
{
    uint8_t copy[MESSAGE_KEYS_MAX];
    uint32_t count;

    return (f->slot.flags & SLOT_KEYED) != 0 &&
           keys_include(keys_of(m, f->id, copy), key, &count);
}

static bool has_group(struct machine *m, const struct failed *f, struct slice group)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if (m->level >= LEVEL_ONE_CUSTOMER) {
        return group_select_covers(m, group, f->id, &f->slot);
    }
    if ((f->slot.flags & SLOT_GROUPED) != 0) {
        return group_name_of(m, f->id, copy, &name) && slice_equal(name, group);
    }
    store_expect(m->store, message_field(m->store, f->id, FIELD_GROUP, copy,
                                         sizeof copy, &name) == HF_OK);
    return slice_equal(name, group);
}

static bool passes(const struct failed_walk *w, const struct failed *f)
{
    const struct failed_filter *filter = &w->filter;

    return f->failed_ms >= filter->since_ms && has_error(w, f) &&
           tags_match(w->m, f->id, &f->slot, filter->tag) &&
           (filter->key.len == 0 || has_key(w->m, f, filter->key)) &&
           (filter->group.len == 0 || has_group(w->m, f, filter->group));
}

/* Complete `f`, whose error and time are set, from the counts of its life in the queue. */
static void note_counts(struct failed *f, uint32_t failures, uint32_t crashes,
                        int64_t first_received_ms)
{
    f->first_ms =
        failures > 1 && first_received_ms != 0 ? first_received_ms : failed_shown_ms(f);
    f->has_crashed = crashes > 0 && slice_equal(f->error, slice_text("lease_expired"));
}

/* For a message that is still in the queue in which it failed. */
static bool is_in_set(const struct machine *m, enum failed_set set,
                      const struct failed *f)
{
    switch (standing_rules(m->level, f->place.state, &f->slot).selected) {
    case SELECTED_AS_DEAD:
        return set == FAILED_DEAD;
    case SELECTED_AS_RETRY:
        return set != FAILED_DEAD;
    case SELECTED_AS_DUE_RETRY:
        return set == FAILED_RETRYING_OR_READY;
    default:
        return false;
    }
}

/* Does this message, whose holder, id, slot and place are set, belong to this set of q? */
static bool recognise(struct machine *m, const struct queue *q, enum failed_set set,
                      struct failed *f)
{
    struct dead_letter letter;

    if (f->holder == q) {
        f->error = slice_of(f->slot.error, f->slot.error_len);
        f->failed_ms = standing_failed_ms(f->place.state, &f->slot);
        f->at_ms = MAX(f->slot.since_ms, slot_first_position_ms(&f->slot));
        note_counts(f, f->slot.failures, f->slot.crashes, f->slot.first_received_ms);
        return is_in_set(m, set, f);
    }
    if (set != FAILED_DEAD || f->slot.arrival == 0 ||
        !dead_letter_last(m, f->id, f->holder, &letter) || letter.queue != q->number) {
        return false;
    }
    f->error = letter.reason == DEAD_EXPIRED || letter.reason == DEAD_DISPLACED
                   ? slice_text(dead_reason_name(letter.reason))
                   : letter.error;
    f->failed_ms = letter.failed_ms;
    f->at_ms = letter.at_ms;
    note_counts(f, letter.failures, letter.crashes, letter.first_received_ms);
    return true;
}

/* ---- the walk ---- */

static struct queue *holder_of(const struct failed_walk *w)
{
    return w->phase == 0 || (w->phase >= PHASE_RETRYING && w->phase <= PHASE_KEYED)
               ? w->q
               : w->dead_letter_queue;
}

static bool can_follow_keys(const struct failed_walk *w)
{
    return w->filter.key.len > 0 && w->m->level >= LEVEL_FAILED_BY_KEY;
}

static bool has_phase(const struct failed_walk *w, uint8_t phase)
{
    if (phase >= PHASE_KEYED) {
        return can_follow_keys(w) && phase < PHASES &&
               (phase == PHASE_KEYED || w->dead_letter_queue != NULL);
    }
    if (w->set == FAILED_RETRYING) {
        return phase == PHASE_RETRYING;
    }
    if (w->set == FAILED_RETRYING_OR_READY) {
        return phase >= PHASE_RETRYING;
    }
    return phase == 0 || (phase < PHASE_RETRYING && w->dead_letter_queue != NULL);
}

static void begin_phase(struct failed_walk *w, uint8_t phase)
{
    w->phase = has_phase(w, phase) ? phase : (uint8_t)PHASES;
    if (w->phase >= PHASES) {
        return;
    }
    memset(w->key, 0, sizeof w->key);
    w->key_len = phases[phase].key_len;
    if (phase < PHASE_KEYED) {
        bytes_put_u32(w->key, holder_of(w)->number | phases[phase].bit);
        w->key[4] = phases[phase].lane;
    }
}

/* A walk that began below LEVEL_FAILED_BY_KEY ends with the places, although it has a key. */
static void end_phase(struct failed_walk *w)
{
    begin_phase(w, w->phase + 1U == PHASE_KEYED ? (uint8_t)PHASES
                                                : (uint8_t)(w->phase + 1));
}

static bool is_in_phase(const struct failed_walk *w, struct slice key)
{
    return key.len == w->key_len &&
           (w->phase >= PHASE_KEYED ||
            memcmp(key.data, w->key, phases[w->phase].lane != 0 ? 5 : 4) == 0);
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

/* False: the cursor is not from such a walk. */
static bool begin_walk(struct failed_walk *w, struct machine *m, struct queue *q,
                       enum failed_set set, struct failed_filter filter,
                       struct slice cursor)
{
    const bool dead = set == FAILED_DEAD;

    *w =
        (struct failed_walk){.m = m,
                             .q = q,
                             .set = set,
                             .filter = filter,
                             .dead_letter_queue = dead ? dead_letter_queue(m, q) : NULL,
                             .began = dead ? m->next_id : (uint64_t)m->now_ms};
    if (can_follow_keys(w)) {
        begin_phase(w, PHASE_KEYED);
    } else {
        begin_phase(w, dead ? 0 : PHASE_RETRYING);
    }
    return cursor.len == 0 || resume(w, cursor);
}

int failed_walk_open(struct failed_walk *w, struct machine *m, struct queue *q,
                     enum failed_set set, struct failed_filter filter,
                     struct slice cursor, struct arena *arena, struct op_error *error)
{
    if (!begin_walk(w, m, q, set, filter, cursor)) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "this cursor is not for the %s: start again without it",
                      set == FAILED_DEAD
                          ? "dead letters of this queue, or its dead-letter queue has "
                            "changed"
                          : "retries of this queue");
    }
    return HF_OK;
}

void failed_ranges(struct machine *m, struct queue *q, enum failed_set set,
                   struct failed_filter filter, struct slice cursor,
                   struct failed_ranges *out)
{
    uint8_t room[RETRYING_KEY_BYTES];
    struct failed_walk w;

    if (!begin_walk(&w, m, q, set, filter, cursor)) {
        return;
    }
    for (; w.phase < PHASES; end_phase(&w)) {
        const struct slice from = slice_of(w.key, w.key_len);

        if (w.phase >= PHASE_KEYED) {
            out->keyed[out->keyed_count++] =
                (struct failed_keyed_range){holder_of(&w), bytes_get_u64(w.key)};
        } else if (w.phase == PHASE_RETRYING) {
            place_ranges_add(&out->places, q, TREE_RETRYING,
                             retrying_key_of_due(room, from));
        } else if (w.phase > PHASE_RETRYING) {
            returned_add_range(q, RETURNED_RETRIES, from, &out->places);
        } else {
            place_ranges_add(&out->places, holder_of(&w),
                             place_tree(phases[w.phase].state), from);
        }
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

    if (w->phase < PHASE_RETRYING) {
        return store_seek(w->m->store, place_tree(phases[w->phase].state), from, key,
                          value);
    }
    return w->phase == PHASE_RETRYING
               ? retrying_seek(w->m, w->q, from, key, value)
               : returned_seek(w->m, w->q, RETURNED_RETRIES, from, key, value);
}

/* A message that this walk has retried may fail again, and must not be met a second time. */
static bool failed_before(const struct failed_walk *w, const struct failed *f)
{
    return w->set == FAILED_DEAD ? place_came(f->id, &f->slot) < w->began
                                 : (uint64_t)f->slot.since_ms <= w->began;
}

/* What a walk finds at its position. */
enum visit { VISIT_END_OF_PHASE, VISIT_NOTHING, VISIT_MESSAGE };

static void spend(struct failed_walk *w, uint32_t cost)
{
    w->budget -= MIN(cost, w->budget);
}

static enum visit visit_place(struct failed_walk *w, struct failed *out)
{
    const struct phase *phase = &phases[w->phase];
    struct slice key;
    struct slice value;

    if (!seek(w, &key, &value) || !is_in_phase(w, key) ||
        !place_slot(w->m, value, &out->slot)) {
        return VISIT_END_OF_PHASE;
    }
    spend(w, 1 + value.len / BYTES_PER_VISIT);
    memcpy(w->key, key.data, key.len);
    out->id = bytes_get_u64(key.data + key.len - 8);
    out->place =
        (struct place){.state = phase->state,
                       .due_ms = phase->lane != 0 ? bytes_get_i64(key.data + 5) : 0};
    return place_is_purged(out->holder, out->id, &out->slot) ? VISIT_NOTHING
                                                             : VISIT_MESSAGE;
}

static enum visit visit_key(struct failed_walk *w, struct failed *out)
{
    out->id = MAX(bytes_get_u64(w->key), 1) - 1;
    if (!keys_next(w->m, out->holder->number, w->filter.key, &out->id)) {
        return VISIT_END_OF_PHASE;
    }
    spend(w, 1);
    bytes_put_u64(w->key, out->id);
    if (!place_find(w->m, out->holder, out->id, &out->slot, &out->place)) {
        return VISIT_NOTHING;
    }
    spend(w, out->slot.error_len / BYTES_PER_VISIT);
    return VISIT_MESSAGE;
}

bool failed_walk_next(struct failed_walk *w, struct failed *out)
{
    while (w->phase < PHASES && w->budget > 0) {
        enum visit visit;

        out->holder = holder_of(w);
        visit = w->phase >= PHASE_KEYED ? visit_key(w, out) : visit_place(w, out);
        if (visit == VISIT_END_OF_PHASE) {
            end_phase(w);
        } else if (visit == VISIT_MESSAGE && failed_before(w, out) &&
                   recognise(w->m, w->q, w->set, out) && passes(w, out)) {
            return true;
        } else {
            failed_walk_pass(w);
        }
    }
    return false;
}

bool failed_walk_has_ended(const struct failed_walk *w)
{
    return w->phase >= PHASES;
}

bool failed_walk_cursor(const struct failed_walk *w, struct arena *arena,
                        struct slice *out)
{
    uint8_t *at;

    *out = (struct slice){0};
    if (failed_walk_has_ended(w)) {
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
