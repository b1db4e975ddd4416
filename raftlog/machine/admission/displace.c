/* displace.c: see displace.h.
 *
 * Ready messages stand by age in several lines: one for each priority, one for all higher
 * ranks (age.h), and one for all that have a group (group.h). The oldest ones are found by merging these lines. */
#include "raftlog/machine/admission/displace.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/history/ending.h"

#include "proto/bytes.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"

#include <sys/param.h>

#define GROUPED 0u /* the line of messages with a group */
#define RANKED  1u /* the line of the index by age */
#define LINES   (2u + RANKS_SEARCHED)

/* The first entry of a line that was not chosen yet. */
struct head {
    int64_t position_ms;
    uint64_t id; /* 0: the line has ended */
    uint32_t rank;
};

struct choice {
    uint64_t ids[SHORT_QUEUE];
    uint32_t count;
    uint64_t bytes;
    uint32_t seen; /* The entries that were examined, purged ones included. */
};

/* Why a search for the oldest messages has ended. */
enum search_end {
    FOUND_ENOUGH,
    FOUND_ALL, /* The queue has no further ready message. */
    AT_LIMIT,  /* It has examined as many as it may. */
    OUT_OF_ALLOWANCE
};

/* What a queue still has to displace for sends that it has accepted. */
struct debt {
    uint64_t bytes;
    uint64_t messages;
    uint64_t before_id; /* Only messages with a lower id are displaced for it. */
};

/* The ready message without a group that follows `last` in the index, or zeros if there is none. */
static struct head next_plain(struct machine *m, const struct queue *q,
                              struct head last)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(
            m->store, TREE_READY,
            ready_key(from, q->number, last.rank, last.position_ms, last.id + 1), &key,
            &value) ||
        bytes_get_u32(key.data) != q->number) {
        return (struct head){0};
    }
    return (struct head){bytes_get_i64(key.data + 8), bytes_get_u64(key.data + 16),
                         bytes_get_u32(key.data + 4)};
}

static struct head next_in_line(struct machine *m, const struct queue *q, uint32_t line,
                                struct head last)
{
    struct head next = {0};
    struct age_entry entry;
    struct slice value;

    if (line == RANKED) {
        if (age_first(m, q, last.position_ms, last.id + 1, &entry)) {
            next = (struct head){.position_ms = entry.position_ms, .id = entry.id};
        }
    } else if (line != GROUPED) {
        next = next_plain(m, q, last);
    } else if (q->grouped > 0) {
        /* Without an entry the id stays 0. */
        (void)due_first(m, q->number, LANE_CHORE, last.position_ms, last.id + 1,
                        &next.position_ms, &next.id, &value);
    }
    return next.rank == last.rank ? next : (struct head){0};
}

/* Returns how many lines there are. */
static uint32_t find_heads(struct machine *m, const struct queue *q,
                           struct head heads[LINES])
{
    uint32_t count = 2;

    heads[GROUPED] = next_in_line(m, q, GROUPED, (struct head){0});
    heads[RANKED] = next_in_line(m, q, RANKED, (struct head){0});
    for (uint64_t rank = 0; age_needs_search(q, rank, count - 2); count++) {
        heads[count] = next_plain(m, q, (struct head){.rank = (uint32_t)rank});
        if (heads[count].id == 0) {
            break;
        }
        rank = (uint64_t)heads[count].rank + 1;
    }
    return count;
}

static bool is_older(const struct head *a, const struct head *b)
{
    if (a->id == 0 || b->id == 0) {
        return a->id != 0;
    }
    if (PLANTED(newer_message_displaced)) {
        return a->id > b->id;
    }
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static uint64_t bytes_to_free(const struct queue *q, uint64_t bytes)
{
    const uint64_t excess = queue_excess(q, 0, bytes).bytes;

    return excess < bytes ? excess : bytes;
}

static uint32_t most_displaced(const struct machine *m, const struct queue *q)
{
    const int64_t length = q->config.value[QUEUE_max_messages];
    const bool is_short = length > 0 && length <= STEP(SHORT_QUEUE);

    return m->level >= 6 && is_short && q->config.value[QUEUE_on_full] == FULL_DELETES
               ? STEP(SHORT_QUEUE)
               : STEP(DISPLACED_MESSAGES);
}

/* Choose the oldest messages, at least one, until they have `bytes`. Entries that a purge has left
 * count against `most`; the sweep removes them within moments. */
static enum search_end search(struct machine *m, struct queue *q, uint64_t bytes,
                              uint64_t before_id, uint32_t most, bool takes_allowance,
                              struct choice *c)
{
    struct head heads[LINES];
    uint32_t lines = find_heads(m, q, heads);

    c->count = 0;
    c->bytes = 0;
    for (c->seen = 0; c->seen < most;) {
        uint32_t oldest = 0;
        struct place place;
        struct slot slot;

        for (uint32_t line = 1; line < lines; line++) {
            oldest = is_older(&heads[line], &heads[oldest]) ? line : oldest;
        }
        if (heads[oldest].id == 0 || heads[oldest].id >= before_id) {
            return FOUND_ALL;
        }
        if (takes_allowance && c->seen > 0 && !allowance_take(m, 1)) {
            return OUT_OF_ALLOWANCE;
        }
        c->seen++;
        if (place_find(m, q, heads[oldest].id, &slot, &place)) {
            c->ids[c->count++] = heads[oldest].id;
            c->bytes += slot.bytes;
            if (c->bytes >= bytes) {
                return FOUND_ENOUGH;
            }
        }
        /* A message in RANKED may also head a later line. */
        for (uint32_t line = lines; line-- > oldest;) {
            if (heads[line].id == heads[oldest].id) {
                heads[line] = next_in_line(m, q, line, heads[line]);
            }
        }
    }
    return AT_LIMIT;
}

/* Choose the messages that make room for a send of this many bytes. */
static enum search_end choose(struct machine *m, struct queue *q, uint64_t bytes,
                              struct choice *c)
{
    const uint32_t most = most_displaced(m, q);
    const enum search_end end =
        search(m, q, bytes_to_free(q, bytes), UINT64_MAX, most, true, c);

    (void)STEP_HIT(SHORT_QUEUE, end == AT_LIMIT && most == STEP(SHORT_QUEUE));
    (void)STEP_HIT(DISPLACED_MESSAGES,
                   end == AT_LIMIT && most == STEP(DISPLACED_MESSAGES));
    return end;
}

static bool is_paid(struct debt debt)
{
    return debt.bytes == 0 && debt.messages == 0;
}

static bool has_destination(struct machine *m, const struct queue *q,
                            const struct choice *c)
{
    const struct arrival letters = {.source = SOURCE_DEAD_LETTER,
                                    .messages = c->count > 0 ? c->count : 1,
                                    .bytes = c->bytes,
                                    .charge = c->bytes +
                                              (uint64_t)c->count * CHARGE_MESSAGE_BYTES,
                                    .from = q};
    struct queue *to = dead_letter_queue(m, q);

    return q->config.value[QUEUE_on_full] == FULL_DELETES ||
           (to != NULL && admit(m, to, &letters) == ADMIT_YES);
}

bool displace_is_possible(struct machine *m, struct queue *q, uint64_t bytes)
{
    struct choice c;

    if (q->config.value[QUEUE_on_full] == FULL_REFUSES) {
        return false;
    }
    switch (choose(m, q, bytes, &c)) {
    case FOUND_ENOUGH:
        return has_destination(m, q, &c);
    case OUT_OF_ALLOWANCE:
        return q->ready > 0 && has_destination(m, q, &c) &&
               ((q->flags & QUEUE_OVERFULL) == 0 || queue_has_room(q, 0, 0));
    default:
        return false;
    }
}

static void displace_chosen(struct machine *m, struct queue *q, const struct choice *c)
{
    struct queue *to = dead_letter_queue(m, q);
    struct place place;
    struct slot slot;

    for (uint32_t i = 0; i < c->count; i++) {
        if (!place_find(m, q, c->ids[i], &slot, &place) ||
            place.state != MESSAGE_READY) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        place_drop(m, q, MESSAGE_READY);
        q->displaced++;
        if (q->config.value[QUEUE_on_full] == FULL_DELETES) {
            /* The search bounds the cost. */
            (void)ending_remove(m, q, c->ids[i], &slot,
                                &(struct ending){.kind = ENDING_DISPLACED});
        } else {
            q->dead_lettered++;
            dead_letter_put(m, q, to, c->ids[i], &slot, DEAD_DISPLACED);
        }
        m->chain = machine_mix(m->chain, c->ids[i]);
    }
}

/* ---- what is left for later ---- */

static struct slice debt_key(uint8_t key[DISPLACE_KEY_BYTES], uint32_t queue)
{
    key[0] = DEFERRED_DISPLACE;
    bytes_put_u32(key + 1, queue);
    return slice_of(key, DISPLACE_KEY_BYTES);
}

static struct debt debt_decode(struct slice value)
{
    return (struct debt){bytes_get_u64(value.data), bytes_get_u64(value.data + 8),
                         bytes_get_u64(value.data + 16)};
}

static void debt_store(struct machine *m, uint32_t queue, struct debt debt)
{
    uint8_t key[DISPLACE_KEY_BYTES];
    uint8_t value[DISPLACE_VALUE_BYTES];

    if (is_paid(debt)) {
        (void)store_delete(m->store, TREE_DEFERRED, debt_key(key, queue));
        return;
    }
    bytes_put_u64(value, debt.bytes);
    bytes_put_u64(value + 8, debt.messages);
    bytes_put_u64(value + 16, debt.before_id);
    deferred_put(m, debt_key(key, queue), slice_of(value, sizeof value));
}

static void debt_add(struct machine *m, uint32_t queue, struct debt debt)
{
    uint8_t key[DISPLACE_KEY_BYTES];
    struct slice value;

    if (store_get(m->store, TREE_DEFERRED, debt_key(key, queue), &value) &&
        value.len == DISPLACE_VALUE_BYTES) {
        debt.bytes += debt_decode(value).bytes;
        debt.messages += debt_decode(value).messages;
    }
    debt_store(m, queue, debt);
}

static struct debt debt_after(struct debt debt, const struct choice *c)
{
    return (struct debt){.bytes = debt.bytes - MIN(debt.bytes, c->bytes),
                         .messages = debt.messages - MIN(debt.messages, c->count),
                         .before_id = debt.before_id};
}

void displace_oldest(struct machine *m, struct queue *q, uint64_t bytes)
{
    const struct debt needed = {
        .bytes = bytes_to_free(q, bytes), .messages = 1, .before_id = m->next_id};
    enum search_end end;
    struct choice c;

    /* Dead letters of the same publish may have filled a queue after its check. */
    if (q->config.value[QUEUE_on_full] != FULL_DELETES &&
        dead_letter_queue(m, q) == NULL) {
        return;
    }
    if ((q->flags & QUEUE_OVERFULL) != 0 && queue_has_room(q, 0, 0)) {
        q->flags &= ~QUEUE_OVERFULL;
        queue_changed(&m->queues, q);
    }
    end = choose(m, q, bytes, &c);
    if (end == FOUND_ENOUGH || end == OUT_OF_ALLOWANCE) {
        displace_chosen(m, q, &c);
    }
    if (end == OUT_OF_ALLOWANCE) {
        debt_add(m, q->number, debt_after(needed, &c));
    }
}

/* Displace some of what the queue owes, and return the rest. Consumers may have made room meanwhile,
 * and the queue's attributes may have changed. */
static struct debt pay(struct machine *m, struct queue *q, struct debt debt,
                       uint32_t most, uint32_t *seen)
{
    const struct queue_amount excess = queue_excess(q, 0, 0);
    struct choice c;

    debt.bytes = MIN(debt.bytes, excess.bytes);
    debt.messages = MIN(debt.messages, excess.messages);
    if (is_paid(debt) || q->config.value[QUEUE_on_full] == FULL_REFUSES) {
        return (struct debt){0};
    }
    (void)search(m, q, debt.bytes, debt.before_id, most, false, &c);
    *seen = c.seen;
    if (c.count == 0 || !has_destination(m, q, &c)) {
        q->flags |= QUEUE_OVERFULL;
        queue_changed(&m->queues, q);
        return (struct debt){0};
    }
    displace_chosen(m, q, &c);
    return debt_after(debt, &c);
}

uint32_t displace_step(struct machine *m, uint32_t most)
{
    struct debt left = {0};
    struct slice key;
    struct slice value;
    uint32_t seen = 0;
    uint32_t number;
    struct queue *q;

    if (!deferred_first(m, DEFERRED_DISPLACE, &key, &value)) {
        return 0;
    }
    number = bytes_get_u32(key.data + 1);
    q = queue_reach_number(&m->queues, number);
    /* A frozen queue comes here only when it is deleted. */
    if (q != NULL) {
        BLAME(m, number);

        left = pay(m, q, debt_decode(value), most, &seen);
    }
    debt_store(m, number, left);
    return MAX(seen, 1);
}
