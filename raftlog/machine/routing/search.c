/* search.c: see search.h. */
#include "raftlog/machine/routing/search.h"

#include "proto/bytes.h"
#include "proto/receipt.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/rules/rocketmq_note.h"

#include <ctype.h>
#include <stdlib.h>
#include <sys/param.h>

/* The attributes of most messages fit into this much of the stack. */
#define USUAL_FIELD_BYTES 4096U
/* The only copy of a publish has one of the next ids. Messages that it displaces can take some. */
#define NEAR_IDS 4U

/* ---- parts ---- */

/* The keys of a part. Each ends with a message's id. */
struct index {
    enum store_tree tree;
    uint32_t prefix_len;
    uint32_t key_len;
    uint8_t prefix[5];
};

static struct index index_of(const struct search_part *part)
{
    struct index index = {.prefix_len = 4};

    bytes_put_u32(index.prefix, part->queue->number | part->bit);
    switch (part->state) {
    case MESSAGE_READY:
        index.tree = TREE_READY;
        index.key_len = part->bit != 0 ? GROUPED_KEY_BYTES : READY_KEY_BYTES;
        break;
    case MESSAGE_PARKED:
        index.tree = TREE_PARKED;
        index.key_len = PARKED_KEY_BYTES;
        break;
    case MESSAGE_ACKED:
        index.tree = TREE_ACKED;
        index.key_len = ACKED_KEY_BYTES;
        break;
    default:
        index.tree = TREE_DUE;
        index.key_len = DUE_KEY_BYTES;
        index.prefix[index.prefix_len++] =
            part->state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED;
        break;
    }
    return index;
}

static void add_part(struct search *s, uint32_t position, struct queue *q,
                     enum message_state state, uint32_t bit)
{
    s->parts[position] =
        (struct search_part){.queue = q != NULL && !queue_is_frozen(q) ? q : NULL,
                             .state = state,
                             .bit = bit};
}

static void add_live_parts(struct search *s, uint32_t first, struct queue *q)
{
    add_part(s, first, q, MESSAGE_SCHEDULED, 0);
    add_part(s, first + 1, q, MESSAGE_READY, 0);
    add_part(s, first + 2, q, MESSAGE_READY, GROUPED_BIT);
    add_part(s, first + 3, q, MESSAGE_LEASED, 0);
    add_part(s, first + 4, q, MESSAGE_PARKED, 0);
}

static void add_topic_parts(struct search *s, struct slice topic)
{
    if (s->key.data != NULL || s->id_text.data != NULL) {
        add_part(s, SEARCH_TIMERS,
                 queue_find_holding(&s->m->queues, topic, QUEUE_TIMERS),
                 MESSAGE_SCHEDULED, 0);
    }
    add_part(s, SEARCH_HISTORY, topic_history_find(s->m, topic), MESSAGE_ACKED, 0);
}

static bool is_empty(const struct search_part *part)
{
    const struct queue *q = part->queue;

    if (q == NULL) {
        return true;
    }
    const uint64_t counts[] = {[MESSAGE_READY] = part->bit != 0 ? q->grouped : q->ready,
                               [MESSAGE_LEASED] = q->leased,
                               [MESSAGE_SCHEDULED] = q->scheduled,
                               [MESSAGE_PARKED] = q->parked,
                               [MESSAGE_ACKED] = q->acked};

    return counts[part->state] == 0;
}

static bool is_backwards(const struct search *s, uint32_t position)
{
    return s->newest_first && (position == SEARCH_TIMERS || position == SEARCH_HISTORY);
}

/* The id below which a part that is searched backwards goes on, or begins. */
static uint64_t end_of(const struct search *s, uint32_t position)
{
    return position == s->position && s->has_next ? s->below : s->m->next_id;
}

/* The key at which a part goes on, or begins. */
static struct slice start_of(const struct search *s, uint32_t position,
                             uint8_t room[GROUPED_KEY_BYTES])
{
    const struct index index = index_of(&s->parts[position]);

    memset(room, 0, GROUPED_KEY_BYTES);
    if (position == s->position && s->has_next) {
        memcpy(room, s->next, sizeof s->next);
    } else if (position == SEARCH_HISTORY) {
        bytes_put_i64(room + index.prefix_len, s->from_ms);
    }
    memcpy(room, index.prefix, index.prefix_len);
    return slice_of(room, index.key_len);
}

void search_ranges(const struct search *s, struct place_ranges *out)
{
    uint8_t room[GROUPED_KEY_BYTES];

    for (uint32_t at = MAX(s->position, SEARCH_TIMERS + 1);
         at < SEARCH_PARTS && out->count < sizeof out->items / sizeof *out->items;
         at++) {
        if (!is_empty(&s->parts[at]) && !is_backwards(s, at)) {
            place_ranges_add(out, s->parts[at].queue, index_of(&s->parts[at]).tree,
                             start_of(s, at, room));
        }
    }
}

bool search_open_walk(const struct search *s, struct history_walk *walk)
{
    const struct search_part *part = &s->parts[SEARCH_HISTORY];

    if (!s->newest_first || is_empty(part)) {
        return false;
    }
    history_walk_open(walk, s->m, part->queue, s->from_ms, s->to_ms,
                      end_of(s, SEARCH_HISTORY));
    if (s->key.data != NULL || s->id_text.data != NULL) {
        history_walk_skip_by(walk,
                             history_filter_terms(s->key, s->id_text, s->published));
    }
    return true;
}

int64_t search_history_since_ms(struct search *s)
{
    const struct queue *history = s->parts[SEARCH_HISTORY].queue;
    struct slot slot;
    int64_t routed_ms = 0;
    uint64_t id = 0;

    s->is_on_index = false;
    return history != NULL && acked_oldest(s->m, history, 0, 0, &routed_ms, &id, &slot)
               ? routed_ms
               : 0;
}

/* ---- cursors ---- */

/* How many bytes of a cursor say where its part goes on. */
static uint32_t place_bytes(const struct search *s)
{
    return is_backwards(s, s->position) ? sizeof s->below : sizeof s->next - 4;
}

/* start_of replaces the prefix, so no cursor leads into another queue. */
static bool read_cursor(struct search *s, struct slice cursor)
{
    if (cursor.len == 0) {
        return true;
    }
    s->position = cursor.data[0];
    s->has_next = cursor.len == 1 + place_bytes(s);
    if (s->has_next && is_backwards(s, s->position)) {
        s->below = bytes_get_u64(cursor.data + 1);
    } else if (s->has_next) {
        memcpy(s->next + 4, cursor.data + 1, cursor.len - 1);
    }
    return s->position < SEARCH_PARTS && (s->has_next || cursor.len == 1);
}

struct slice search_cursor(const struct search *s, struct arena *arena)
{
    const uint32_t len = s->has_next ? 1 + place_bytes(s) : 1;
    uint8_t *cursor = arena_get(arena, len);

    if (cursor == NULL) {
        return (struct slice){0};
    }
    cursor[0] = (uint8_t)s->position;
    if (s->has_next && is_backwards(s, s->position)) {
        bytes_put_u64(cursor + 1, s->below);
    } else {
        memcpy(cursor + 1, s->next + 4, len - 1);
    }
    return slice_of(cursor, len);
}

/* The part goes on between this id and the one before it. Forwards, that is in the key that `next` has. */
static void go_on_at(struct search *s, uint64_t id)
{
    if (is_backwards(s, s->position)) {
        s->below = id;
    } else {
        bytes_put_u64(s->next + index_of(&s->parts[s->position]).key_len - 8, id);
    }
    s->has_next = true;
}

void search_take_back(struct search *s)
{
    go_on_at(s, is_backwards(s, s->position) ? s->id + 1 : s->id);
    s->is_on_index = false;
    s->is_walking = false;
}

/* ---- what is wanted ---- */

/* Clients write hex digits in upper case, and people may paste them in either. */
static void set_id_text(struct search *s, struct slice text)
{
    s->id_text = text;
    if (rocketmq_note_is_id(text) && text.len <= sizeof s->id_room) {
        for (uint32_t i = 0; i < text.len; i++) {
            s->id_room[i] = (uint8_t)toupper(text.data[i]);
        }
        s->id_text.data = s->id_room;
    }
}

bool search_open_topic(struct search *s, struct machine *m,
                       const struct op_topic_search *op)
{
    *s = (struct search){.m = m,
                         .key = op->key,
                         .newest_first = op->newest_first,
                         .from_ms = op->from.set ? MAX(op->from.value, 0) : 0,
                         .to_ms = op->to.set ? op->to.value : INT64_MAX};
    set_id_text(s, op->producer_id);
    add_topic_parts(s, op->topic);
    return read_cursor(s, op->cursor);
}

bool search_open_queue(struct search *s, struct machine *m, struct queue *q,
                       const struct op_explain *op)
{
    const struct slice topic = backfill_whole_topic(m, q);
    struct queue *dead_letters = dead_letter_queue(m, q);
    char id[MESSAGE_ID_TEXT];

    *s = (struct search){.m = m,
                         .key = op->key,
                         .takes_either = true,
                         .newest_first = true,
                         .to_ms = INT64_MAX};
    message_id_format(op->id, id);
    set_id_text(s, op->has_id ? slice_text(id) : op->key);
    add_live_parts(s, SEARCH_QUEUE, q);
    add_live_parts(s, SEARCH_DEAD_LETTERS, dead_letters != q ? dead_letters : NULL);
    add_part(s, SEARCH_ACKED, q, MESSAGE_ACKED, 0);
    if (topic.data != NULL) {
        add_topic_parts(s, topic);
        add_live_parts(s, SEARCH_PREPARED,
                       queue_find_holding(&m->queues, topic, QUEUE_PREPARED));
    }
    return read_cursor(s, op->cursor);
}

bool search_may_help(struct machine *m, const struct queue *q,
                     const struct op_explain *op)
{
    if (!op->has_id && op->key.data == NULL) {
        return false;
    }
    const int64_t sent_ms = (int64_t)(op->id.high >> 16);
    const bool is_foreign =
        op->has_id ? sent_ms > m->now_ms || !outcome_id_matches(m, op->id, sent_ms)
                   : rocketmq_note_is_id(op->key);

    return is_foreign || op->key.len > LIMIT_KEY || op->cursor.len > 0 ||
           backfill_whole_topic(m, q).data != NULL;
}

static bool parse_id(struct slice text, struct message_id *id)
{
    char terminated[LIMIT_KEY + 1] = "";

    if (text.len == 0 || text.len > LIMIT_KEY) {
        return false;
    }
    memcpy(terminated, text.data, text.len);
    return message_id_parse(terminated, id) == HF_OK && id->low != 0;
}

/* A publish that only one queue has got has no record of its own. */
static bool has_only_copy(struct machine *m, struct message_id id)
{
    struct message copy;

    for (uint32_t distance = 1; distance <= NEAR_IDS; distance++) {
        if (message_peek(m->store, id.low + distance, &copy)) {
            return copy.since_publish == distance &&
                   outcome_id_matches(m, id, copy.sent_ms);
        }
    }
    return false;
}

static bool is_held(const struct search *s, const struct message *message)
{
    const struct queue *timers = s->parts[SEARCH_TIMERS].queue;
    const struct queue *prepared = s->parts[SEARCH_PREPARED].queue;

    return (timers != NULL && message->queue == timers->number) ||
           (prepared != NULL && message->queue == prepared->number);
}

/* A remoting producer's offset id begins with the broker's IPv4 address, and its port in four bytes. */
static bool is_offset_id(struct message_id id)
{
    const uint32_t port = (uint32_t)id.high;

    return port > 0 && port <= UINT16_MAX;
}

void search_resolve(struct search *s)
{
    struct message message;
    struct message_id id;

    if (!parse_id(s->id_text, &id)) {
        return;
    }
    /* Only a request that asks for an id can mean its short form, which has no time. Digits with
     * leading zeros, or a key such as the number of an order, are the producer's own. */
    if (id.high == 0 && (s->takes_either || rocketmq_note_is_id(s->id_text))) {
        return;
    }
    if (!message_peek(s->m->store, id.low, &message)) {
        s->published = has_only_copy(s->m, id) ? id.low : 0;
        return;
    }
    const bool is_own = outcome_id_matches(s->m, id, message.sent_ms);

    if (message.is_original || is_held(s, &message)) {
        s->published = is_own || is_offset_id(id) ? id.low : 0;
    } else if (is_own && s->parts[SEARCH_HISTORY].queue != NULL) {
        s->published = message.original;
    }
    s->is_certain = is_own && s->published != 0;
    if (s->is_certain) {
        s->from_ms = MAX(s->from_ms, message.sent_ms);
    }
}

/* ---- one message ---- */

static bool has_id_text(const struct search *s, struct slice note)
{
    const struct slice id = rocketmq_note_id(note);

    if (id.len != s->id_text.len) {
        return false;
    }
    for (uint32_t i = 0; i < id.len; i++) {
        if (id.data[i] != s->id_text.data[i] &&
            !(isxdigit(id.data[i]) && toupper(id.data[i]) == s->id_text.data[i])) {
            return false;
        }
    }
    return true;
}

/* A RocketMQ message can have more keys than its record, and longer ones. */
static bool has_key(const struct search *s, uint64_t record, struct slice note)
{
    uint8_t room[MESSAGE_KEYS_MAX];
    struct slice keys;
    uint32_t count = 0;

    return rocketmq_note_has_key(note, s->key) ||
           (message_field(s->m->store, record, FIELD_KEYS, room, sizeof room, &keys) ==
                HF_OK &&
            keys_any(keys) && keys_include(keys, s->key, &count));
}

/* Returns HF_OK or HF_E_MEMORY_LOW. Only the fields are read, so no checksum is verified. */
static int match_fields(struct search *s, uint64_t record, bool *has_id, bool *is_keyed)
{
    uint8_t usual[USUAL_FIELD_BYTES];
    struct slice attributes = {0};
    struct message message;

    if (!message_peek(s->m->store, record, &message)) {
        return HF_OK;
    }
    const uint32_t capacity = MIN(message.fields_bytes, LIMIT_FRAME_BYTES);
    uint8_t *room = capacity <= sizeof usual ? usual : malloc(capacity);

    if (room == NULL) {
        return HF_E_MEMORY_LOW;
    }
    s->bytes += capacity;
    if (message_field(s->m->store, record, FIELD_ATTRIBUTES, room, capacity,
                      &attributes) != HF_OK) {
        attributes = (struct slice){0};
    }
    const struct slice note = rocketmq_note_find(attributes);

    *has_id |= s->id_text.data != NULL && has_id_text(s, note);
    *is_keyed = s->key.data != NULL && has_key(s, record, note);
    if (room != usual) {
        free(room);
    }
    return HF_OK;
}

/* Whether the message s->id is wanted. */
static enum search_result judge(struct search *s)
{
    struct message message;
    bool is_keyed = false;

    if (s->key.data == NULL && s->id_text.data == NULL) {
        return SEARCH_FOUND;
    }
    if (!message_peek(s->m->store, s->id, &message) ||
        (s->position == SEARCH_TIMERS &&
         (message.sent_ms < s->from_ms || message.sent_ms >= s->to_ms))) {
        return SEARCH_ENDED;
    }
    const uint64_t record = message.original != 0 ? message.original : s->id;
    bool has_id = record - message.since_publish == s->published;

    if ((!s->is_certain || s->key.data != NULL) &&
        match_fields(s, record, &has_id, &is_keyed) != HF_OK) {
        search_take_back(s);
        return SEARCH_PAUSED;
    }
    const bool is_wanted = s->takes_either ? has_id || is_keyed
                                           : (has_id || s->id_text.data == NULL) &&
                                                 (is_keyed || s->key.data == NULL);

    return is_wanted ? SEARCH_FOUND : SEARCH_ENDED;
}

/* ---- the walk ---- */

static uint64_t first_with_key(const struct search *s, const struct queue *q,
                               struct slice key, uint64_t from_id)
{
    uint64_t id = from_id - 1;

    return key.len > 0 && key.len <= LIMIT_KEY && keys_next(s->m, q->number, key, &id)
               ? id
               : UINT64_MAX;
}

/* These two return the id of a timer that may be wanted, or UINT64_MAX. */
static uint64_t first_timer(const struct search *s, const struct queue *q,
                            uint64_t from_id)
{
    const uint64_t keyed = first_with_key(s, q, s->key, from_id);
    const uint64_t named = first_with_key(s, q, s->id_text, from_id);
    const uint64_t marked =
        s->key.data != NULL
            ? first_with_key(s, q, slice_text(ROCKETMQ_MORE_KEYS), from_id)
            : UINT64_MAX;
    const uint64_t published = s->published >= from_id ? s->published : UINT64_MAX;
    const uint64_t by_key = MIN(keyed, marked);
    const uint64_t by_id = MIN(named, published);

    return MIN(by_key, by_id);
}

/* The index of keys is read only forwards. So this takes growing steps back, and then bisects the ids. */
static uint64_t last_timer(const struct search *s, const struct queue *q,
                           uint64_t below)
{
    uint64_t last = first_timer(s, q, 1);

    if (last >= below) {
        return UINT64_MAX;
    }
    for (uint64_t step = 1; last + 1 < below; step *= 2) {
        step = MIN(step, (below - last) / 2);
        const uint64_t middle = below - step;
        const uint64_t id = first_timer(s, q, middle);

        if (id < below) {
            last = id;
        } else {
            below = middle;
        }
    }
    return last;
}

/* These two set s->id, and return false at the end of the part. `is_there` becomes false for an entry
 * whose message has left. */
static bool next_timer(struct search *s, struct queue *q, bool *is_there)
{
    const uint64_t from_id =
        s->has_next ? MAX(bytes_get_u64(s->next + DUE_KEY_BYTES - 8), 1) : 1;
    struct place place = {0};

    s->id = s->newest_first ? last_timer(s, q, end_of(s, SEARCH_TIMERS))
                            : first_timer(s, q, from_id);
    if (s->id == UINT64_MAX) {
        return false;
    }
    *is_there = place_find(s->m, q, s->id, &s->slot, &place);
    s->time_ms = place.due_ms;
    return true;
}

static bool next_entry(struct search *s, const struct search_part *part, bool *is_there)
{
    const struct index index = index_of(part);
    uint8_t room[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!(s->is_on_index ? store_next(s->m->store, index.tree, &key, &value)
                         : store_seek(s->m->store, index.tree,
                                      start_of(s, s->position, room), &key, &value)) ||
        key.len != index.key_len ||
        memcmp(key.data, index.prefix, index.prefix_len) != 0 ||
        !place_slot(s->m, value, &s->slot)) {
        return false;
    }
    s->is_on_index = true;
    memcpy(s->next, key.data, key.len);
    s->id = bytes_get_u64(key.data + key.len - 8);
    s->time_ms = bytes_get_i64(key.data + key.len - 16);
    *is_there = !place_is_purged(part->queue, s->id, &s->slot) &&
                !(s->position == SEARCH_HISTORY && topic_history_is_recalled(&s->slot));
    return s->position != SEARCH_HISTORY || s->time_ms < s->to_ms;
}

/* Only a message that is wanted needs its slot, which find_kept reads. */
static enum search_result next_kept(struct search *s)
{
    s->is_walking = s->is_walking || search_open_walk(s, &s->walk);
    const enum history_step step =
        s->is_walking ? history_walk_next(&s->walk, &s->id) : HISTORY_ENDED;

    if (step == HISTORY_PAUSED) {
        go_on_at(s, s->walk.high);
        return SEARCH_PAUSED;
    }
    return step == HISTORY_MESSAGE ? SEARCH_FOUND : SEARCH_ENDED;
}

/* Returns false if the message has been purged or recalled. */
static bool find_kept(struct search *s, const struct queue *history)
{
    return acked_when(s->m, history, s->id, &s->time_ms) &&
           acked_find(s->m, history, s->id, &s->slot) &&
           !place_is_purged(history, s->id, &s->slot) &&
           !topic_history_is_recalled(&s->slot);
}

/* SEARCH_FOUND means only that there is a message to judge. */
static enum search_result next_message(struct search *s, const struct search_part *part,
                                       bool *is_there)
{
    if (s->position == SEARCH_TIMERS) {
        return next_timer(s, part->queue, is_there) ? SEARCH_FOUND : SEARCH_ENDED;
    }
    if (is_backwards(s, s->position)) {
        *is_there = true;
        return next_kept(s);
    }
    return next_entry(s, part, is_there) ? SEARCH_FOUND : SEARCH_ENDED;
}

static enum search_result search_part(struct search *s, const struct search_part *part)
{
    BLAME(s->m, part->queue->number);
    enum search_result result = SEARCH_ENDED;
    bool is_there = false;

    while (result == SEARCH_ENDED) {
        if (STEP_REACHED(PEEK_SKIPPED, s->visited) ||
            STEP_HIT(RESPONSE_BYTES, s->bytes > STEP(RESPONSE_BYTES))) {
            return SEARCH_PAUSED;
        }
        result = next_message(s, part, &is_there);
        if (result != SEARCH_FOUND) {
            return result;
        }
        s->visited++;
        go_on_at(s, is_backwards(s, s->position) ? s->id : s->id + 1);
        result = is_there ? judge(s) : SEARCH_ENDED;
        if (result == SEARCH_FOUND && s->is_walking && !find_kept(s, part->queue)) {
            result = SEARCH_ENDED;
        }
    }
    /* A publish has only one copy in a history. */
    if (result == SEARCH_FOUND && s->position == SEARCH_HISTORY && s->is_certain) {
        s->to_ms = MIN(s->to_ms, s->time_ms);
        s->is_walking = false;
        s->below = 0;
    }
    return result;
}

enum search_result search_next(struct search *s)
{
    for (; s->position < SEARCH_PARTS; s->position++) {
        const struct search_part *part = &s->parts[s->position];
        const enum search_result result =
            is_empty(part) ? SEARCH_ENDED : search_part(s, part);

        if (result != SEARCH_ENDED) {
            return result;
        }
        s->has_next = false;
        s->is_on_index = false;
    }
    return SEARCH_ENDED;
}
