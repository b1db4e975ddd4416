/* bundle.c: see bundle.h. */
#include "raftlog/machine/bundle/bundle.h"

#include "proto/bytes.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/rules/refuse.h"

#define VERSION           1U
#define VERSION_REMEMBERS 2U
#define HEAD_BYTES        88U
#define HEAD_BYTES_MAX    104U
#define FLAG_CANCELLING   1U
#define FLAG_STUCK        2U
#define FLAG_POSTPONED    4U
#define POSTPONED_BYTES   8U
#define RECORD_BYTES_MAX  (HEAD_BYTES_MAX + POSTPONED_BYTES + LIMIT_KEY)
/* A bundle that has ended is kept at least this long, and so is its name. */
#define KEPT_MS 86400000LL

static const uint8_t nothing[1];

static bool is_held_by_failures(const struct bundle *b)
{
    return (b->dead > 0 && b->on_dead != ON_DEAD_CONTINUE) ||
           (b->removed > 0 && b->on_dead == ON_DEAD_REQUIRE_SUCCESS);
}

bool bundle_is_complete(const struct bundle *b)
{
    return b->state == BUNDLE_CLOSED && b->pending == 0 && !is_held_by_failures(b);
}

bool bundle_is_stuck(const struct bundle *b)
{
    return bundle_has_ended(b) ? b->state == BUNDLE_ABANDONED : is_held_by_failures(b);
}

int64_t bundle_deadline_ms(const struct machine *m, const struct bundle *b)
{
    const int64_t since_ms = bundle_has_ended(b) ? b->ended_ms : b->opened_ms;

    return seen_time_end_of(MACHINE_GAPS(m, gap_ends_bundle), since_ms,
                            b->deadline_ms - since_ms);
}

int64_t bundle_due_ms(const struct bundle *b)
{
    if (b->state == BUNDLE_CLOSED) {
        return bundle_is_complete(b) ? b->closed_ms : 0;
    }
    if (b->is_cancelling) {
        return b->ended_ms;
    }
    return b->postponed_ms != 0 ? b->postponed_ms : b->deadline_ms;
}

uint64_t bundle_charge(const struct bundle *b)
{
    return CHARGE_BUNDLE_BYTES + 2 * (uint64_t)b->name_len + b->final_bytes +
           b->repeat_bytes;
}

/* ---- keys ---- */

static void put_prefix(uint8_t *at, uint32_t queue, enum bundle_key_kind kind)
{
    bytes_put_u32(at, queue);
    at[4] = (uint8_t)kind;
}

struct slice bundle_key(uint8_t at[BUNDLE_KEY_BYTES], uint32_t queue,
                        enum bundle_key_kind kind, uint64_t number)
{
    put_prefix(at, queue, kind);
    bytes_put_u64(at + BUNDLE_PREFIX_BYTES, number);
    return slice_of(at, BUNDLE_KEY_BYTES);
}

struct slice bundle_name_key(uint8_t at[BUNDLE_NAME_KEY_BYTES], uint32_t queue,
                             enum bundle_key_kind kind, struct slice name)
{
    put_prefix(at, queue, kind);
    if (name.len > 0) {
        memcpy(at + BUNDLE_PREFIX_BYTES, name.data, name.len);
    }
    return slice_of(at, BUNDLE_PREFIX_BYTES + name.len);
}

struct slice bundle_part_key(uint8_t at[BUNDLE_PART_KEY_BYTES], const struct bundle *b,
                             bool is_dead, uint64_t id)
{
    (void)bundle_key(at, b->queue->number, BUNDLE_KEY_PART, b->number);
    at[BUNDLE_KEY_BYTES] = is_dead ? 0 : 1;
    bytes_put_u64(at + BUNDLE_KEY_BYTES + 1, id);
    return slice_of(at, BUNDLE_PART_KEY_BYTES);
}

struct slice bundle_due_key(uint8_t at[BUNDLE_DUE_KEY_BYTES], uint32_t queue,
                            int64_t due_ms, uint64_t number)
{
    (void)bundle_key(at, queue, BUNDLE_KEY_DUE, (uint64_t)due_ms);
    bytes_put_u64(at + BUNDLE_KEY_BYTES, number);
    return slice_of(at, BUNDLE_DUE_KEY_BYTES);
}

/* ---- the record ---- */

static struct slice encode(const struct bundle *b, uint8_t at[RECORD_BYTES_MAX])
{
    uint32_t head = b->remembers_parts ? HEAD_BYTES_MAX : HEAD_BYTES;

    at[0] = b->remembers_parts ? VERSION_REMEMBERS : VERSION;
    at[1] = (uint8_t)b->state;
    at[2] = (uint8_t)b->on_dead;
    at[3] = (uint8_t)((b->is_cancelling ? FLAG_CANCELLING : 0) |
                      (b->is_filed_as_stuck ? FLAG_STUCK : 0) |
                      (b->postponed_ms != 0 ? FLAG_POSTPONED : 0));
    bytes_put_u32(at + 4, b->final_bytes);
    bytes_put_i64(at + 8, b->opened_ms);
    bytes_put_i64(at + 16, b->closed_ms);
    bytes_put_i64(at + 24, b->ended_ms);
    bytes_put_i64(at + 32, b->deadline_ms);
    bytes_put_u64(at + 40, b->pending);
    bytes_put_u64(at + 48, b->dead);
    bytes_put_u64(at + 56, b->succeeded);
    bytes_put_u64(at + 64, b->removed);
    bytes_put_u64(at + 72, b->final_id);
    bytes_put_u64(at + 80, b->next_to_cancel);
    bytes_put_u64(at + 88, b->repeat_bytes);
    bytes_put_u64(at + 96, b->duplicates);
    if (b->postponed_ms != 0) {
        bytes_put_i64(at + head, b->postponed_ms);
        head += POSTPONED_BYTES;
    }
    memcpy(at + head, b->name, b->name_len);
    return slice_of(at, head + b->name_len);
}

static bool decode(struct slice value, struct bundle *b)
{
    const uint8_t *at = value.data;
    const bool remembers_parts = value.len > 0 && at[0] == VERSION_REMEMBERS;
    const bool is_postponed = value.len > 3 && (at[3] & FLAG_POSTPONED) != 0;
    const uint32_t head = (remembers_parts ? HEAD_BYTES_MAX : HEAD_BYTES) +
                          (is_postponed ? POSTPONED_BYTES : 0);

    if (value.len <= head || value.len > head + LIMIT_KEY ||
        (at[0] != VERSION && !remembers_parts) || at[1] < BUNDLE_OPEN ||
        at[1] > BUNDLE_ABANDONED || at[2] < ON_DEAD_WAIT ||
        at[2] > ON_DEAD_REQUIRE_SUCCESS) {
        return false;
    }
    b->state = (enum bundle_state)at[1];
    b->on_dead = (enum bundle_on_dead)at[2];
    b->is_cancelling = (at[3] & FLAG_CANCELLING) != 0;
    b->is_filed_as_stuck = (at[3] & FLAG_STUCK) != 0;
    b->remembers_parts = remembers_parts;
    b->final_bytes = bytes_get_u32(at + 4);
    b->opened_ms = bytes_get_i64(at + 8);
    b->closed_ms = bytes_get_i64(at + 16);
    b->ended_ms = bytes_get_i64(at + 24);
    b->deadline_ms = bytes_get_i64(at + 32);
    b->pending = bytes_get_u64(at + 40);
    b->dead = bytes_get_u64(at + 48);
    b->succeeded = bytes_get_u64(at + 56);
    b->removed = bytes_get_u64(at + 64);
    b->final_id = bytes_get_u64(at + 72);
    b->next_to_cancel = bytes_get_u64(at + 80);
    b->repeat_bytes = remembers_parts ? bytes_get_u64(at + 88) : 0;
    b->duplicates = remembers_parts ? bytes_get_u64(at + 96) : 0;
    b->postponed_ms = is_postponed ? bytes_get_i64(at + head - POSTPONED_BYTES) : 0;
    b->name_len = value.len - head;
    memcpy(b->name, at + head, b->name_len);
    b->filed_ms = bundle_due_ms(b);
    return b->filed_ms >= 0;
}

bool bundle_is_sound(struct slice key, struct slice value)
{
    struct bundle b;

    switch (key.data[4]) {
    case BUNDLE_KEY_RECORD:
        return key.len == BUNDLE_KEY_BYTES && decode(value, &b);
    case BUNDLE_KEY_NAME:
    case BUNDLE_KEY_STUCK:
    case BUNDLE_KEY_TOTALS:
        return key.len <= BUNDLE_NAME_KEY_BYTES && value.len == 8;
    case BUNDLE_KEY_REPEAT:
        return key.len > BUNDLE_KEY_BYTES && value.len == BUNDLE_REPEAT_BYTES;
    case BUNDLE_KEY_CANCEL:
        return key.len == BUNDLE_KEY_BYTES && value.len == 8;
    case BUNDLE_KEY_FINAL:
        return key.len == BUNDLE_KEY_BYTES;
    case BUNDLE_KEY_PART:
        return key.len == BUNDLE_PART_KEY_BYTES && key.data[BUNDLE_KEY_BYTES] <= 1 &&
               value.len == 1;
    case BUNDLE_KEY_LATE:
        return key.len == BUNDLE_LATE_KEY_BYTES && value.len == 1 &&
               value.data[0] <= COUNT_REMOVED;
    case BUNDLE_KEY_DUE:
        return key.len == BUNDLE_DUE_KEY_BYTES &&
               bytes_get_i64(key.data + BUNDLE_PREFIX_BYTES) > 0 && value.len == 1;
    default:
        return false;
    }
}

/* ---- finding ---- */

static int read_record(struct machine *m, struct queue *q, uint64_t number,
                       struct bundle *b)
{
    uint8_t key[BUNDLE_KEY_BYTES];
    struct slice value;

    if (q->bundle_bytes == 0 ||
        !store_get(m->store, TREE_BUNDLE,
                   bundle_key(key, q->number, BUNDLE_KEY_RECORD, number), &value)) {
        return HF_E_NOT_FOUND;
    }
    b->queue = q;
    b->number = number;
    return decode(value, b) ? HF_OK : HF_E_CORRUPT;
}

bool bundle_load(struct machine *m, struct queue *q, uint64_t number, struct bundle *b)
{
    const int rc = read_record(m, q, number, b);

    store_expect(m->store, rc != HF_E_CORRUPT);
    return rc == HF_OK;
}

bool bundle_peek(struct machine *m, struct queue *q, uint64_t number, struct bundle *b)
{
    return read_record(m, q, number, b) == HF_OK;
}

bool bundle_find(struct machine *m, struct queue *q, struct slice name,
                 struct bundle *b)
{
    uint8_t key[BUNDLE_NAME_KEY_BYTES];
    struct slice value;

    if (q->bundle_bytes == 0 || name.len == 0 || name.len > LIMIT_KEY ||
        !store_get(m->store, TREE_BUNDLE,
                   bundle_name_key(key, q->number, BUNDLE_KEY_NAME, name), &value)) {
        return false;
    }
    if (value.len != 8 || !bundle_load(m, q, bytes_get_u64(value.data), b)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

bool bundle_find_by_id(struct machine *m, struct queue *q, struct message_id id,
                       struct bundle *b)
{
    return bundle_load(m, q, id.low, b) && outcome_id_matches(m, id, b->opened_ms);
}

int bundle_require(struct machine *m, struct queue *q, struct slice name,
                   struct arena *arena, struct bundle *b, struct op_error *error)
{
    char shown[65];

    if (q != NULL && bundle_find(m, q, name, b)) {
        return HF_OK;
    }
    refuse_printable(name, shown);
    if (q == NULL) {
        (void)refuse(arena, error, HF_E_NOT_FOUND, "bundle_queue",
                     "the queue of the bundle %s does not exist", shown);
    } else {
        (void)refuse(
            arena, error, HF_E_NOT_FOUND, "bundle",
            "the queue %.*s has no bundle %s: open it first, or name its queue",
            (int)q->name_len, (const char *)q->name, shown);
    }
    return HF_E_NOT_FOUND;
}

int bundle_refuse_ended(const struct bundle *b, struct arena *arena,
                        struct op_error *error)
{
    static const char *const endings[] = {
        [BUNDLE_FINISHED] = "has finished",
        [BUNDLE_CANCELLED] = "was cancelled",
        [BUNDLE_ABANDONED] = "was abandoned, because it was not closed in time"};
    char shown[65];

    refuse_printable(bundle_name(b), shown);
    return refuse(arena, error, HF_E_BUNDLE_ENDED, "bundle",
                  "the bundle %s %s: a new bundle needs another name", shown,
                  endings[b->state]);
}

bool bundle_next_part(struct machine *m, const struct bundle *b, bool is_dead,
                      uint64_t *id)
{
    uint8_t from[BUNDLE_PART_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_BUNDLE, bundle_part_key(from, b, is_dead, *id), &key,
                    &value) ||
        key.len != sizeof from || memcmp(key.data, from, sizeof from - 8) != 0) {
        return false;
    }
    *id = bytes_get_u64(key.data + sizeof from - 8);
    return true;
}

bool bundle_first_due(struct machine *m, const struct queue *q, int64_t *due_ms,
                      uint64_t *number)
{
    uint8_t from[BUNDLE_DUE_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (q->bundle_bytes == 0 ||
        !store_seek(m->store, TREE_BUNDLE, bundle_due_key(from, q->number, 0, 0), &key,
                    &value) ||
        key.len != sizeof from || memcmp(key.data, from, BUNDLE_PREFIX_BYTES) != 0) {
        return false;
    }
    *due_ms = bytes_get_i64(key.data + BUNDLE_PREFIX_BYTES);
    *number = bytes_get_u64(key.data + BUNDLE_KEY_BYTES);
    return true;
}

uint64_t bundle_count_stuck(struct machine *m, const struct queue *q)
{
    uint8_t key[BUNDLE_KEY_BYTES];
    struct slice value;

    if (q->bundle_bytes == 0 ||
        !store_get(m->store, TREE_BUNDLE,
                   bundle_key(key, q->number, BUNDLE_KEY_TOTALS, 0), &value)) {
        return 0;
    }
    return value.len == 8 ? bytes_get_u64(value.data) : 0;
}

/* ---- changing ---- */

/* Store a number, or delete its record if it is 0. */
static void put_number(struct machine *m, struct slice key, uint64_t number)
{
    uint8_t value[8];

    bytes_put_u64(value, number);
    if (number != 0) {
        store_put(m->store, TREE_BUNDLE, key, slice_of(value, sizeof value));
    } else {
        (void)store_delete(m->store, TREE_BUNDLE, key);
    }
}

static void file_as_stuck(struct machine *m, struct bundle *b, bool is_stuck)
{
    const uint32_t queue = b->queue->number;
    uint8_t key[BUNDLE_NAME_KEY_BYTES];
    uint64_t count;

    if (is_stuck == b->is_filed_as_stuck) {
        return;
    }
    count = bundle_count_stuck(m, b->queue);
    store_expect(m->store, is_stuck || count > 0);
    put_number(m, bundle_key(key, queue, BUNDLE_KEY_TOTALS, 0),
               is_stuck ? count + 1 : count - 1);
    put_number(m, bundle_name_key(key, queue, BUNDLE_KEY_STUCK, bundle_name(b)),
               is_stuck ? b->number : 0);
    b->is_filed_as_stuck = is_stuck;
}

static void unfile_chore(struct machine *m, const struct bundle *b)
{
    uint8_t key[BUNDLE_DUE_KEY_BYTES];

    if (b->filed_ms != 0) {
        store_expect(m->store, store_delete(m->store, TREE_BUNDLE,
                                            bundle_due_key(key, b->queue->number,
                                                           b->filed_ms, b->number)));
    }
}

void bundle_store(struct machine *m, struct bundle *b)
{
    const int64_t due_ms = bundle_due_ms(b);
    uint8_t key[BUNDLE_DUE_KEY_BYTES];
    uint8_t value[RECORD_BYTES_MAX];

    file_as_stuck(m, b, m->level >= LEVEL_SAFE_BUNDLES && bundle_is_stuck(b));
    store_put(m->store, TREE_BUNDLE,
              bundle_key(key, b->queue->number, BUNDLE_KEY_RECORD, b->number),
              encode(b, value));
    if (due_ms == b->filed_ms) {
        return;
    }
    unfile_chore(m, b);
    if (due_ms != 0) {
        store_put(m->store, TREE_BUNDLE,
                  bundle_due_key(key, b->queue->number, due_ms, b->number),
                  slice_of(nothing, sizeof nothing));
    }
    b->filed_ms = due_ms;
}

void bundle_expect(struct machine *m, struct queue *q)
{
    int64_t due_ms;
    uint64_t number;

    if ((q->flags & QUEUE_RECOUNTING) != 0) {
        queue_expect(&m->queues, q, LANE_CHORE, m->now_ms);
    }
    if (bundle_first_due(m, q, &due_ms, &number)) {
        queue_expect(&m->queues, q, LANE_CHORE, due_ms);
    }
}

void bundle_create(struct machine *m, struct bundle *b)
{
    uint8_t key[BUNDLE_NAME_KEY_BYTES];

    put_number(m,
               bundle_name_key(key, b->queue->number, BUNDLE_KEY_NAME, bundle_name(b)),
               b->number);
    bundle_store(m, b);
    b->queue->bundles++;
    b->queue->bundle_bytes += bundle_charge(b);
    queue_changed(&m->queues, b->queue);
    bundle_expect(m, b->queue);
}

void bundle_end(struct machine *m, struct bundle *b, enum bundle_state state)
{
    struct queue *q = b->queue;
    const int64_t history_ms = history_keep_ms(m, q);
    uint8_t key[BUNDLE_KEY_BYTES];

    (void)store_delete(m->store, TREE_BUNDLE,
                       bundle_key(key, q->number, BUNDLE_KEY_FINAL, b->number));
    store_expect(m->store, q->bundles > 0 && q->bundle_bytes > b->final_bytes);
    q->bundles--;
    q->bundle_bytes -= b->final_bytes;
    queue_changed(&m->queues, q);
    b->final_bytes = 0;
    expendable_add(m, &q->ended_bundle_bytes, bundle_charge(b));
    b->state = state;
    b->ended_ms = m->now_ms;
    b->deadline_ms = m->now_ms + (history_ms > KEPT_MS ? history_ms : KEPT_MS);
    b->postponed_ms = 0;
    bundle_store(m, b);
    bundle_expect(m, q);
    ending_announce(m, q, b->number);
    m->chain = machine_mix(m->chain, b->number ^ ((uint64_t)state << 56));
}

/* The parts of an abandoned bundle go on running, so it can still be cancelled. */
void bundle_cancel(struct machine *m, struct bundle *b)
{
    b->is_cancelling =
        b->pending > 0 || (m->level >= LEVEL_SAFE_BUNDLES && b->dead > 0);
    b->next_to_cancel = 0;
    if (bundle_has_ended(b)) {
        b->state = BUNDLE_CANCELLED;
        bundle_store(m, b);
        bundle_expect(m, b->queue);
    } else {
        bundle_end(m, b, BUNDLE_CANCELLED);
    }
}

void bundle_remove(struct machine *m, struct bundle *b)
{
    uint8_t key[BUNDLE_NAME_KEY_BYTES];
    struct queue *q = b->queue;

    unfile_chore(m, b);
    file_as_stuck(m, b, false);
    (void)store_delete(
        m->store, TREE_BUNDLE,
        bundle_name_key(key, q->number, BUNDLE_KEY_NAME, bundle_name(b)));
    (void)store_delete(m->store, TREE_BUNDLE,
                       bundle_key(key, q->number, BUNDLE_KEY_RECORD, b->number));
    store_expect(m->store, q->bundle_bytes >= bundle_charge(b));
    q->bundle_bytes -= bundle_charge(b);
    expendable_subtract(&q->ended_bundle_bytes, bundle_charge(b));
    queue_changed(&m->queues, q);
}
