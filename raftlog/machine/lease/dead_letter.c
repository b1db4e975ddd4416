/* dead_letter.c: moving what is given up, and what is remembered of it. */
#include "raftlog/machine/lease/dead_letter.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/place.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/standing.h"

#include <stdio.h>

#define DEAD_KEY_BYTES 12u
#define HEAD_BYTES     24u
#define RECORD_BYTES_MAX                                                               \
    (HEAD_BYTES + 4u + LIMIT_QUEUE_NAME + LIMIT_ACTOR + LIMIT_ERROR + 16u)
/* Queues behind one another that a check follows; a longer way is refused. */
#define CHAIN_MAX LIMIT_DEAD_LETTER_CHAIN

const char *dead_reason_name(enum dead_reason reason)
{
    static const char *const names[] = {"unknown", "max_failures", "max_deliveries",
                                        "rejected",
                                        "expired", "displaced", "max_crashes"};

    return (unsigned)reason < sizeof names / sizeof names[0] ? names[reason]
                                                             : "unknown";
}

/* ---- who may point at whom ---- */

static struct slice target_of(const struct queue_config *c)
{
    return queue_config_text(c, QUEUE_dead_letter);
}

struct queue *dead_letter_queue(const struct machine *m, const struct queue *q)
{
    return queue_reach(&m->queues, target_of(&q->config));
}

/* "a -> b -> a" for the message of a refusal; cut when it is long. */
struct way {
    char text[256];
    size_t len;
};

static void way_add(struct way *w, struct slice name)
{
    char shown[65];
    int n;

    refuse_printable(name, shown);
    n = snprintf(w->text + w->len, sizeof w->text - w->len, "%s%s",
                 w->len != 0 ? " -> " : "", shown);
    if (n > 0 && w->len + (size_t)n < sizeof w->text) {
        w->len += (size_t)n;
    } else {
        w->text[w->len] = '\0';
    }
}

/* By names, not queues: the queue itself need not exist yet. */
static int check_ring(struct machine *m, struct slice queue, struct slice target,
                      struct op_error *error)
{
    struct way way = {.len = 0};
    struct slice at = target;

    way_add(&way, queue);
    for (uint32_t n = 0; at.len != 0; n++) {
        const struct queue *q = queue_find(&m->queues, at);

        way_add(&way, at);
        if (slice_equal(at, queue)) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "dead_letter",
                          "the dead-letter queues would form a cycle: %s", way.text);
        }
        if (n == CHAIN_MAX) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "dead_letter",
                          "dead letters would pass through more than %u queues: %s "
                          "...",
                          CHAIN_MAX, way.text);
        }
        at = q != NULL ? target_of(&q->config) : slice_of(NULL, 0);
    }
    return HF_OK;
}

int dead_letter_check(struct machine *m, struct slice queue,
                      const struct queue_config *config, struct op_error *error)
{
    struct slice target = target_of(config);
    char shown[65];

    if (target.len == 0) {
        return HF_OK;
    }
    if (slice_equal(target, queue)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "dead_letter",
                      "a queue cannot be its own dead-letter queue");
    }
    if (queue_find(&m->queues, target) == NULL) {
        refuse_printable(target, shown);
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "dead_letter",
                      "there is no queue %s: create it first", shown);
    }
    return check_ring(m, queue, target, error);
}

/* ---- what is remembered ---- */

static struct slice dead_key(uint8_t key[DEAD_KEY_BYTES], uint64_t id, uint32_t number)
{
    bytes_put_u64(key, id);
    bytes_put_u32(key + 8, number);
    return slice_of(key, DEAD_KEY_BYTES);
}

static bool first_of(struct machine *m, uint64_t id, struct slice *key,
                     struct slice *value)
{
    uint8_t from[DEAD_KEY_BYTES];

    return store_seek(m->store, TREE_DEAD, dead_key(from, id, 0), key, value) &&
           key->len == DEAD_KEY_BYTES && bytes_get_u64(key->data) == id;
}

static bool next_of(struct machine *m, uint64_t id, struct slice *key,
                    struct slice *value)
{
    return store_next(m->store, TREE_DEAD, key, value) && key->len == DEAD_KEY_BYTES &&
           bytes_get_u64(key->data) == id;
}

/* The time of the last failure, for a record that does not store it. */
static int64_t implied_failed_ms(enum dead_reason reason, int64_t at_ms)
{
    return reason == DEAD_EXPIRED || reason == DEAD_DISPLACED ? 0 : at_ms;
}

static void remember(struct machine *m, const struct queue *q, uint64_t id,
                     struct slot *slot, enum dead_reason reason)
{
    BLAME(m, q->number);
    /* A stranded message moves from `parked`. */
    const int64_t failed_ms = standing_failed_ms(
        (slot->flags & SLOT_STRANDED) != 0 ? MESSAGE_PARKED : MESSAGE_READY, slot);
    const bool stores_failure = m->level >= LEVEL_STANDINGS &&
                                failed_ms != implied_failed_ms(reason, m->now_ms);
    uint8_t at[RECORD_BYTES_MAX] = {1, (uint8_t)reason, slot->crashes};
    uint8_t *p = at + HEAD_BYTES;
    uint8_t key[DEAD_KEY_BYTES];
    struct slice k;
    struct slice value;
    uint32_t number = 0;
    uint32_t count = 0;

    for (bool more = first_of(m, id, &k, &value); more;
         more = next_of(m, id, &k, &value)) {
        number = bytes_get_u32(k.data + 8);
        count++;
    }
    if (count >= (budget_is_overdrawn(m, q) ? 1 : LIMIT_DEAD_LETTERS) &&
        first_of(m, id, &k, &value)) {
        charge_change_slot(m, slot, -(int64_t)(CHARGE_RECORD_BYTES + value.len));
        store_drop(m->store, TREE_DEAD);
    }
    budget_shorten_error(m, q, slot);
    bytes_put_u32(at + 4, q->number);
    bytes_put_i64(at + 8, m->now_ms);
    bytes_put_u32(at + 16, slot->failures);
    bytes_put_u32(at + 20, slot->deliveries);
    *p++ = q->name_len;
    memcpy(p, q->name, q->name_len);
    p += q->name_len;
    *p++ = slot->consumer_len;
    memcpy(p, slot->consumer, slot->consumer_len);
    p += slot->consumer_len;
    bytes_put_u16(p, slot->error_len);
    memcpy(p + 2, slot->error, slot->error_len);
    p += 2 + slot->error_len;
    if (stores_failure ||
        (m->level >= LEVEL_FIRST_RECEIVE_KEPT && slot->first_received_ms != 0)) {
        bytes_put_i64(p, slot->first_received_ms);
        p += 8;
    }
    if (stores_failure) {
        bytes_put_i64(p, failed_ms);
        p += 8;
    }
    charge_change_slot(m, slot, CHARGE_RECORD_BYTES + (p - at));
    store_put(m->store, TREE_DEAD, dead_key(key, id, number + 1),
              slice_of(at, (size_t)(p - at)));
}

/* The next `len` bytes of a record, or false. */
static bool cut_text(struct slice *rest, uint32_t len, struct slice *out)
{
    if (rest->len < len) {
        return false;
    }
    *out = slice_of(rest->data, len);
    *rest = slice_of(rest->data + len, rest->len - len);
    return true;
}

int dead_letter_decode(struct slice value, struct dead_letter *out)
{
    const uint8_t *at = value.data;
    struct slice rest;
    struct slice len;

    if (value.len < HEAD_BYTES || at[0] != 1) {
        return HF_E_CORRUPT;
    }
    out->reason = (enum dead_reason)at[1];
    out->crashes = at[2];
    out->queue = bytes_get_u32(at + 4);
    out->at_ms = bytes_get_i64(at + 8);
    out->failures = bytes_get_u32(at + 16);
    out->deliveries = bytes_get_u32(at + 20);
    rest = slice_of(at + HEAD_BYTES, value.len - HEAD_BYTES);
    if (!cut_text(&rest, 1, &len) || !cut_text(&rest, len.data[0], &out->name) ||
        !cut_text(&rest, 1, &len) || !cut_text(&rest, len.data[0], &out->consumer) ||
        !cut_text(&rest, 2, &len) || !cut_text(&rest, bytes_get_u16(len.data), &out->error)) {
        return HF_E_CORRUPT;
    }
    out->first_received_ms = rest.len >= 8 ? bytes_get_i64(rest.data) : 0;
    out->failed_ms = rest.len == 16 ? bytes_get_i64(rest.data + 8)
                                    : implied_failed_ms(out->reason, out->at_ms);
    return rest.len == 0 || rest.len == 8 || rest.len == 16 ? HF_OK : HF_E_CORRUPT;
}

uint32_t dead_letter_list(struct machine *m, uint64_t id,
                          struct dead_letter out[LIMIT_DEAD_LETTERS])
{
    struct slice key;
    struct slice value;
    uint32_t count = 0;

    for (bool more = first_of(m, id, &key, &value); more && count < LIMIT_DEAD_LETTERS;
         more = next_of(m, id, &key, &value)) {
        if (dead_letter_decode(value, &out[count]) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT);
            return 0;
        }
        if (numbering_find(m, out[count].queue, out[count].at_ms) == NULL) {
            out[count].queue = 0; /* Its queue is gone, and another may have the number. */
        }
        count++;
    }
    return count;
}

bool dead_letter_last(struct machine *m, uint64_t id, const struct queue *holder,
                      struct dead_letter *out)
{
    struct dead_letter letters[LIMIT_DEAD_LETTERS];

    for (uint32_t i = dead_letter_list(m, id, letters); i > 0; i--) {
        if (letters[i - 1].queue != holder->number) {
            *out = letters[i - 1];
            return true;
        }
    }
    return false;
}

bool dead_letter_from(struct machine *m, uint64_t id, const struct queue *q,
                      struct dead_letter *out)
{
    struct dead_letter letters[LIMIT_DEAD_LETTERS];

    for (uint32_t i = dead_letter_list(m, id, letters); i > 0; i--) {
        if (letters[i - 1].queue == q->number) {
            *out = letters[i - 1];
            return true;
        }
    }
    return false;
}

uint32_t dead_letter_forget(struct machine *m, uint64_t id)
{
    struct slice key;
    struct slice value;
    uint32_t gone = 0;

    for (bool more = first_of(m, id, &key, &value); more;
         more = next_of(m, id, &key, &value)) {
        store_drop(m->store, TREE_DEAD);
        gone++;
    }
    return gone;
}

/* ---- moving ---- */

/* As if it had just come: nothing that it went through before counts here. Its last
 * consumer and error stay visible. */
static void begin_anew(struct machine *m, struct slot *slot, int64_t position_ms)
{
    standing_forget_delivery(slot);
    slot->position_ms = position_ms;
    slot->first_received_ms = 0;
    slot->since_ms = 0;
    slot->expires_ms = 0;
    slot->deliveries = 0;
    slot->failures = 0;
    standing_start_anew(slot);
    suspect_clear(slot);
    slot->arrival = m->next_id++;
}

/* Its notes in q end with the move, so call this first. */
static void pass_checkpoint(struct machine *m, const struct queue *q, struct queue *to,
                            uint64_t id, const struct slot *slot)
{
    const struct slice stored = notes_checkpoint(m, q, id);
    uint8_t copy[LIMIT_CHECKPOINT];

    if (stored.len > 0) {
        BLAME(m, to->number);

        memcpy(copy, stored.data, stored.len);
        (void)notes_set_checkpoint(m, to, id, slot, slice_of(copy, stored.len));
    }
}

/* Out of the counts and indexes of q. `reason` is DEAD_NOT unless it becomes a dead letter. */
static void leave(struct machine *m, struct queue *q, struct queue *to, uint64_t id,
                  struct slot *slot, enum dead_reason reason)
{
    BLAME(m, q->number);
    const struct ending ending = {.kind = reason != DEAD_NOT ? ENDING_DEAD : ENDING_MOVED,
                                  .dead_reason = (uint8_t)reason,
                                  .to = to};
    struct slice value;

    pass_checkpoint(m, q, to, id, slot);
    slot->part = (uint8_t)ending_note(m, q, id, slot, &ending);
    store_expect(m->store, q->bytes >= slot->bytes);
    if (slot->expires_ms != 0 &&
        due_find(m, q->number, LANE_EXPIRE, slot->expires_ms, id, &value)) {
        store_drop(m->store, TREE_DUE);
    }
    if ((slot->flags & SLOT_KEYED) != 0) {
        keys_move(m, q->number, to->number, id);
    }
    q->bytes -= slot->bytes;
    queue_changed(&m->queues, q);
}

/* Out of one queue and into another, as if it had just come. */
static void carry(struct machine *m, struct queue *q, struct queue *to, uint64_t id,
                  struct slot *slot, int64_t position_ms, enum dead_reason reason)
{
    const struct place ready = {.state = MESSAGE_READY};

    leave(m, q, to, id, slot, reason);
    begin_anew(m, slot, position_ms);
    to->bytes += slot->bytes;
    place_put(m, to, id, slot, ready);
    gone_moved(m, id, to->number);
}

void dead_letter_put(struct machine *m, struct queue *q, struct queue *to, uint64_t id,
                     struct slot *slot, enum dead_reason reason)
{
    BLAME(m, to->number);

    remember(m, q, id, slot, reason);
    carry(m, q, to, id, slot, m->now_ms, reason);
}

bool dead_letter_move(struct machine *m, struct queue *q, uint64_t id,
                      struct slot *slot, enum dead_reason reason)
{
    struct slice target = target_of(&q->config);
    struct queue *to = dead_letter_queue(m, q);
    BLAME(m, to != NULL ? to->number : q->number);

    if (to == NULL || to == q ||
        admit_stored(m, to, SOURCE_DEAD_LETTER, q, id, slot) != ADMIT_YES) {
        if (m->level >= 4 && to == NULL && target.len != 0) {
            slot->flags |= SLOT_STRANDED;
        }
        m->letters_parked += target.len != 0;
        m->letters_parked_in = target.len != 0 ? q->number : m->letters_parked_in;
        return false;
    }
    dead_letter_put(m, q, to, id, slot, reason);
    return true;
}

void dead_letter_bring(struct machine *m, struct queue *q, struct queue *to,
                       uint64_t id, struct slot *slot, int64_t position_ms)
{
    CHECK(q != to);
    CHECK(queue_has_room(to, 1, slot->bytes));
    group_select_note_first_epoch(m, slot);
    counter_renew(m, &slot->epoch); /* receipts from before are of another life */
    if (m->level >= 4) {
        slot->redriven_ms = m->now_ms;
    }
    carry(m, q, to, id, slot, position_ms, DEAD_NOT);
    once_take(m, to, id);
}

struct queue *dead_letter_untouched(struct machine *m, const struct queue *q,
                                    uint32_t moved_to, uint64_t id, struct slot *slot,
                                    uint32_t *deliveries)
{
    struct queue *to = queue_reach_number(&m->queues, moved_to);
    struct dead_letter letters[LIMIT_DEAD_LETTERS];
    uint32_t count = dead_letter_list(m, id, letters);
    const struct dead_letter *last = &letters[count > 0 ? count - 1 : 0];
    struct place place;

    if (to == NULL || count == 0 || last->queue != q->number ||
        (last->reason != DEAD_FAILURES && last->reason != DEAD_DELIVERIES) ||
        !place_find(m, to, id, slot, &place) || place.state != MESSAGE_READY ||
        slot->deliveries != 0 || slot->position_ms != last->at_ms ||
        slot->redriven_ms >= last->at_ms) {
        return NULL;
    }
    *deliveries = last->deliveries;
    return to;
}

void dead_letter_undo(struct machine *m, struct queue *from, struct queue *q,
                      uint64_t id, struct slot *slot)
{
    struct dead_letter last = {.at_ms = 0};
    uint8_t key[DEAD_KEY_BYTES];
    struct slice k;
    struct slice value;
    uint32_t number = 0;

    for (bool more = first_of(m, id, &k, &value); more;
         more = next_of(m, id, &k, &value)) {
        number = bytes_get_u32(k.data + 8);
        store_expect(m->store, dead_letter_decode(value, &last) == HF_OK);
    }
    (void)store_delete(m->store, TREE_DEAD, dead_key(key, id, number));
    leave(m, from, q, id, slot, DEAD_NOT);
    slot->arrival = m->next_id++;
    slot->deliveries = last.deliveries;
    slot->failures = last.failures;
    /* The original times are lost with the move. */
    slot->first_received_ms = last.at_ms;
    slot->since_ms = last.at_ms;
    standing_set_failed_ms(m->level, slot, last.failed_ms);
    q->bytes += slot->bytes;
    gone_moved(m, id, q->number);
}

void dead_letter_carry(struct machine *m, struct queue *q, struct queue *to,
                       uint64_t id, struct slot *slot, struct place place)
{
    static const uint8_t nothing[1];

    CHECK(q != to);
    CHECK(queue_has_room(to, 1, slot->bytes));
    leave(m, q, to, id, slot, DEAD_NOT);
    group_select_note_first_epoch(m, slot);
    counter_renew(m, &slot->epoch);
    slot->arrival = m->next_id++;
    standing_forget_lapse(slot);
    slot->flags &= (uint16_t)~SLOT_REPEATED;
    if (slot->expires_ms != 0) {
        due_put(m, to, LANE_EXPIRE, slot->expires_ms, id, slice_of(nothing, 1));
    }
    to->bytes += slot->bytes;
    place_put(m, to, id, slot, place);
    gone_moved(m, id, to->number);
    once_take(m, to, id);
}

uint64_t machine_letters_parked(const struct machine *m, char *queue, size_t size)
{
    const struct queue *q = queue_find_number(&m->queues, m->letters_parked_in);

    (void)snprintf(queue, size, "%.*s", q != NULL ? (int)q->name_len : 0,
                   q != NULL ? (const char *)q->name : "");
    return m->letters_parked;
}
