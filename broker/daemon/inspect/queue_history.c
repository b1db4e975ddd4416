/* queue_history.c: see queue_history.h.
 *
 * A track holds the latest figures of a queue and the changes that led to them, oldest
 * first. A round in which nothing changed takes no room, so quiet queues are cheap.
 *
 *     change:  round (low 16 bits) | mask of figures (16 bits) | a difference per bit
 *
 * A difference is a zigzag varint. Sums wrap around, so every difference can be undone.
 * Tracks are a list in the order of their names, which a round walks once. */
#include "broker/daemon/inspect/queue_history.h"

#include "proto/check.h"
#include "proto/limits.h"
#include "proto/slice_ops.h"

#include <stdlib.h>
#include <string.h>

enum figure {
    READY,
    LEASED,
    SCHEDULED,
    PARKED,
    OVERDUE,
    /* Since when the oldest message is ready, or 0. An age would change in every round, and so
     * take room. */
    WAITS_SINCE,
    SENT, /* This and the following figures only grow. */
    RECEIVED,
    ACKED,
    FAILED,
    DEAD_LETTERED,
    REDELIVERED,
    DISPLACED,
    EMPTY_RECEIVES,
    RUNS,
    RUN_MS,
    FIGURES
};

_Static_assert(FIGURES <= 16, "a change has a mask of 16 bits");

struct change_head {
    uint16_t round;
    uint16_t mask;
};

#define CHANGE_BYTES_MAX (sizeof(struct change_head) + (size_t)FIGURES * 10)
#define GROWTH_BYTES     128u

struct track {
    struct track *next;
    uint64_t figures[FIGURES];
    uint64_t bytes;
    int64_t created_at;
    /* The first and last round for which this queue has samples. */
    uint32_t first_round, last_round;
    uint8_t *changes;
    uint32_t len, capacity;
    /* The length of the change in last_round, or 0 if nothing changed then. */
    uint32_t last_len;
    struct slice name; /* Its bytes follow this struct in memory. */
};

struct queue_history {
    struct track *tracks;
    /* The link at which the current round continues, or NULL between rounds. */
    struct track **place;
    struct track all;
    /* The totals of all queues in this round. Counters continue from the previous round. */
    uint64_t sums[FIGURES];
    uint64_t queues;
    uint32_t round; /* The current round, counted from 1. */
    int64_t round_ms[HISTORY_ROUNDS];
    size_t bytes, bytes_max;
};

/* ---- changes ---- */

/* Encode the differences between two sets of figures. Returns the length, or 0 if they
 * are equal. */
static uint32_t change_write(uint32_t round, const uint64_t *from, const uint64_t *to,
                             uint8_t out[CHANGE_BYTES_MAX])
{
    struct change_head head = {.round = (uint16_t)round};
    uint32_t len = sizeof head;

    for (unsigned i = 0; i < FIGURES; i++) {
        uint64_t difference = to[i] - from[i];
        uint64_t rest = difference << 1 ^ (0 - (difference >> 63));

        for (; rest != 0; rest >>= 7) {
            head.mask |= (uint16_t)(1u << i);
            out[len++] = (uint8_t)(rest > 127 ? rest | 128 : rest);
        }
    }
    memcpy(out, &head, sizeof head);
    return head.mask != 0 ? len : 0;
}

/* Add the change at this offset to `figures`. Returns the offset of the next one. */
static uint32_t change_add(const struct track *t, uint32_t at, uint64_t *figures)
{
    struct change_head head;

    memcpy(&head, t->changes + at, sizeof head);
    at += (uint32_t)sizeof head;
    for (unsigned i = 0; i < FIGURES; i++) {
        bool more = (head.mask & 1u << i) != 0;
        uint64_t zigzag = 0;

        for (unsigned shift = 0; more; shift += 7) {
            uint64_t byte = t->changes[at++];

            zigzag |= (byte & 127) << shift;
            more = byte > 127;
        }
        figures[i] += zigzag >> 1 ^ (0 - (zigzag & 1));
    }
    return at;
}

static uint32_t change_round(const struct track *t, uint32_t at)
{
    struct change_head head;

    CHECK(t->changes != NULL);
    memcpy(&head, t->changes + at, sizeof head);
    return t->last_round - (uint16_t)(t->last_round - head.round);
}

/* ---- tracks ---- */

static uint32_t oldest_round(const struct queue_history *h)
{
    return h->round > HISTORY_ROUNDS ? h->round - HISTORY_ROUNDS + 1 : 1;
}

static void forget_oldest(struct track *t)
{
    uint64_t unused[FIGURES] = {0};
    uint32_t len = change_add(t, 0, unused);

    t->first_round = change_round(t, 0);
    t->len -= len;
    memmove(t->changes, t->changes + len, t->len);
}

/* Resize a track's buffer. The capacity stays as it is if memory is short or bytes_max would be
 * exceeded. */
static void resize(struct queue_history *h, struct track *t, uint32_t capacity)
{
    size_t bytes = h->bytes - t->capacity + capacity;
    uint8_t *changes = NULL;

    if (capacity == 0) {
        free(t->changes);
    } else {
        changes = bytes <= h->bytes_max ? realloc(t->changes, capacity) : NULL;
        if (changes == NULL) {
            return;
        }
    }
    t->changes = changes;
    t->capacity = capacity;
    h->bytes = bytes;
}

/* Near bytes_max, a track that has more than its share must drop old changes, so that newer
 * queues get room. */
static bool must_yield(const struct queue_history *h, const struct track *t)
{
    return h->bytes > h->bytes_max - h->bytes_max / 8 && t != &h->all &&
           t->len > h->bytes_max / 2 / (h->queues + 1);
}

static void record(struct queue_history *h, struct track *t, const uint64_t *figures)
{
    uint8_t change[CHANGE_BYTES_MAX];
    uint32_t len = change_write(h->round, t->figures, figures, change);
    uint32_t needed;

    if (t->first_round == 0) {
        t->first_round = h->round;
        len = 0;
    }
    while (t->len > 0 && (change_round(t, 0) <= oldest_round(h) || must_yield(h, t))) {
        forget_oldest(t);
    }
    needed = (t->len + len + GROWTH_BYTES - 1) / GROWTH_BYTES * GROWTH_BYTES;
    if (needed != t->capacity) {
        resize(h, t, needed);
    }
    while (t->len > 0 && t->len + len > t->capacity) {
        forget_oldest(t);
    }
    if (len > t->capacity) {
        t->first_round = h->round;
        len = 0;
    }
    if (len > 0) {
        CHECK(t->changes != NULL);
        memcpy(t->changes + t->len, change, len);
    }
    t->len += len;
    t->last_len = len;
    t->last_round = h->round;
    memcpy(t->figures, figures, sizeof t->figures);
}

/* Whether the track belongs to this queue, and not to a deleted queue of the same name. */
static bool is_of(const struct track *t, const struct op_queue_info *queue)
{
    return slice_equal(t->name, queue->name) && t->created_at == queue->created_at &&
           t->figures[SENT] <= queue->sent;
}

static void drop(struct queue_history *h, struct track **place)
{
    struct track *t = *place;

    *place = t->next;
    resize(h, t, 0);
    free(t);
    h->queues--;
}

/* Move the round to this queue's track, creating it if necessary, and drop the tracks of deleted
 * queues on the way. Returns NULL if memory is short. */
static struct track *advance(struct queue_history *h, const struct op_queue_info *queue)
{
    struct track *t;

    while (*h->place != NULL && !is_of(*h->place, queue) &&
           slice_compare((*h->place)->name, queue->name) <= 0) {
        drop(h, h->place);
    }
    t = *h->place;
    if (t == NULL || !is_of(t, queue)) {
        t = calloc(1, sizeof *t + queue->name.len);
        if (t == NULL) {
            return NULL;
        }
        memcpy(t + 1, queue->name.data, queue->name.len);
        t->name = slice_of(t + 1, queue->name.len);
        t->created_at = queue->created_at;
        t->next = *h->place;
        *h->place = t;
        h->queues++;
    }
    h->place = &t->next;
    return t;
}

/* ---- rounds ---- */

struct queue_history *queue_history_open(size_t bytes_max)
{
    struct queue_history *h = calloc(1, sizeof *h);

    if (h != NULL) {
        h->bytes_max = bytes_max;
    }
    return h;
}

void queue_history_close(struct queue_history *h)
{
    if (h == NULL) {
        return;
    }
    while (h->tracks != NULL) {
        drop(h, &h->tracks);
    }
    free(h->all.changes);
    free(h);
}

size_t queue_history_bytes(const struct queue_history *h)
{
    return h->bytes;
}

void queue_history_begin(struct queue_history *h, int64_t now_ms)
{
    CHECK(h->place == NULL);
    h->round++;
    h->round_ms[h->round % HISTORY_ROUNDS] = now_ms;
    h->place = &h->tracks;
    memset(h->sums, 0, SENT * sizeof h->sums[0]);
}

void queue_history_note(struct queue_history *h, const struct op_queue_info *queue,
                        int64_t now_ms)
{
    uint64_t since =
        queue->oldest_ready_ms > 0 ? (uint64_t)(now_ms - queue->oldest_ready_ms) : 0;
    const uint64_t figures[FIGURES] = {
        [READY] = queue->ready,
        [LEASED] = queue->leased,
        [SCHEDULED] = queue->scheduled,
        [PARKED] = queue->parked,
        [OVERDUE] = queue->overdue,
        [WAITS_SINCE] = since,
        [SENT] = queue->sent,
        [RECEIVED] = queue->received,
        [ACKED] = queue->acked_total,
        [FAILED] = queue->failed,
        [DEAD_LETTERED] = queue->dead_lettered,
        [REDELIVERED] = queue->redelivered,
        [DISPLACED] = queue->displaced,
        [EMPTY_RECEIVES] = queue->empty_receives,
        [RUNS] = queue->runs,
        [RUN_MS] = queue->run_ms,
    };
    /* The age of dead letters would hide the waits of all other queues. */
    const bool is_backlog = since != 0 && queue->dead_held == 0;
    struct track *t = advance(h, queue);

    if (t == NULL) {
        return;
    }
    for (unsigned i = 0; i < FIGURES; i++) {
        if (i != WAITS_SINCE) {
            h->sums[i] += i < SENT ? figures[i] : figures[i] - t->figures[i];
        } else if (is_backlog && (h->sums[i] == 0 || since < h->sums[i])) {
            h->sums[i] = since;
        }
    }
    t->bytes = queue->bytes;
    record(h, t, figures);
}

void queue_history_end(struct queue_history *h)
{
    while (*h->place != NULL) {
        drop(h, h->place);
    }
    h->place = NULL;
    record(h, &h->all, h->sums);
}

/* ---- reading ---- */

static struct op_sample sample_of(const uint64_t *figures, int64_t at_ms)
{
    int64_t since = (int64_t)figures[WAITS_SINCE];

    return (struct op_sample){
        .cluster_ms = at_ms,
        .ready = figures[READY],
        .leased = figures[LEASED],
        .scheduled = figures[SCHEDULED],
        .parked = figures[PARKED],
        .overdue = figures[OVERDUE],
        .oldest_ready_ms = since != 0 && since < at_ms ? at_ms - since : 0,
        .sent = figures[SENT],
        .received = figures[RECEIVED],
        .acked_total = figures[ACKED],
        .failed = figures[FAILED],
        .dead_lettered = figures[DEAD_LETTERED],
        .redelivered = figures[REDELIVERED],
        .displaced = figures[DISPLACED],
        .empty_receives = figures[EMPTY_RECEIVES],
        .runs = figures[RUNS],
        .run_ms = figures[RUN_MS],
    };
}

int queue_history_read(const struct queue_history *h, const struct op_queue_info *queue,
                       struct arena *arena, struct op_queue_history_reply *out)
{
    const struct track *t = queue != NULL ? h->tracks : &h->all;
    uint64_t figures[FIGURES] = {0};
    uint32_t round = oldest_round(h);

    while (queue != NULL && t != NULL && !is_of(t, queue)) {
        t = t->next;
    }
    *out = (struct op_queue_history_reply){.queues = queue != NULL ? 1 : h->queues};
    if (t == NULL) {
        return HF_OK;
    }
    out->samples = arena_get(arena, HISTORY_ROUNDS * sizeof *out->samples);
    if (out->samples == NULL) {
        return HF_E_MEMORY_LOW;
    }
    /* The oldest sample is the latest one minus all stored changes. */
    for (uint32_t at = 0; at < t->len;) {
        at = change_add(t, at, figures);
    }
    for (unsigned i = 0; i < FIGURES; i++) {
        figures[i] = t->figures[i] - figures[i];
    }
    round = round > t->first_round ? round : t->first_round;
    for (uint32_t at = 0; round <= t->last_round; round++) {
        while (at < t->len && change_round(t, at) <= round) {
            at = change_add(t, at, figures);
        }
        out->samples[out->count++] =
            sample_of(figures, h->round_ms[round % HISTORY_ROUNDS]);
    }
    return HF_OK;
}

static uint64_t last_growth(const struct track *t, enum figure counter)
{
    uint64_t growth[FIGURES] = {0};

    if (t->last_len > 0) {
        /* This is the last change, so the next offset is not needed. */
        (void)change_add(t, t->len - t->last_len, growth);
    }
    return growth[counter];
}

static uint64_t score_of(const struct track *t, enum queue_order order)
{
    switch (order) {
    case QUEUE_ORDER_NAME:
        break;
    case QUEUE_ORDER_READY:
        return t->figures[READY];
    case QUEUE_ORDER_LEASED:
        return t->figures[LEASED];
    case QUEUE_ORDER_SCHEDULED:
        return t->figures[SCHEDULED];
    case QUEUE_ORDER_PARKED:
        return t->figures[PARKED];
    case QUEUE_ORDER_BYTES:
        return t->bytes;
    case QUEUE_ORDER_OLDEST_READY:
        return t->figures[WAITS_SINCE] != 0
                   ? LIMIT_TIME_MAX_MS - t->figures[WAITS_SINCE]
                   : 0;
    case QUEUE_ORDER_SENT:
        return last_growth(t, SENT);
    case QUEUE_ORDER_ACKED:
        return last_growth(t, ACKED);
    case QUEUE_ORDER_FAILED:
        return last_growth(t, FAILED);
    }
    return 0;
}

static bool matches(struct slice name, const struct op_queue_search *search)
{
    struct slice part = search->contains;

    return name.len >= search->prefix.len &&
           slice_compare(slice_of(name.data, search->prefix.len), search->prefix) ==
               0 &&
           (part.len == 0 || memmem(name.data, name.len, part.data, part.len) != NULL);
}

static int rank(const void *left, const void *right)
{
    const struct queue_history_hit *a = left;
    const struct queue_history_hit *b = right;

    return a->score != b->score ? (a->score < b->score) - (a->score > b->score)
                                : slice_compare(a->name, b->name);
}

/* Whenever `hits` is full, it is sorted and its better half is kept. So the search is fast in
 * whatever order the scores come. */
uint32_t queue_history_search(const struct queue_history *h,
                              const struct op_queue_search *search,
                              const struct queue_history_filter *filter,
                              struct queue_history_hit *hits, uint32_t wanted)
{
    const struct queue_history_hit cursor = {search->after, search->score};
    uint32_t count = 0;
    bool halved = false;

    CHECK(wanted > 0);
    for (const struct track *t = h->tracks; t != NULL; t = t->next) {
        const struct queue_history_hit hit = {t->name, score_of(t, search->order)};

        if ((halved && hit.score <= hits[wanted - 1].score) ||
            (cursor.name.len > 0 && rank(&hit, &cursor) <= 0) ||
            !matches(t->name, search) ||
            (filter != NULL && !filter->shows(filter->ctx, t->name))) {
            continue;
        }
        hits[count++] = hit;
        if (count == wanted && search->order == QUEUE_ORDER_NAME) {
            return count;
        }
        if (count == 2 * wanted) {
            qsort(hits, count, sizeof *hits, rank);
            count = wanted;
            halved = true;
        }
    }
    qsort(hits, count, sizeof *hits, rank);
    return count < wanted ? count : wanted;
}
