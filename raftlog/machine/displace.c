/* displace.c: see displace.h.
 *
 * Ready messages stand by age in several lines: one for each priority, one for all higher
 * ranks (age.h), and one for all that have a group (group.h). The oldest ones are found by merging these lines. */
#include "raftlog/machine/displace.h"

#include "proto/bytes.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/steps.h"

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
};

/* The next entry without a group, of this rank or a later one. */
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
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static uint64_t bytes_to_free(const struct queue *q, uint64_t bytes)
{
    uint64_t most = (uint64_t)q->config.value[QUEUE_max_bytes];

    if (most == 0 || q->bytes + bytes <= most) {
        return 0;
    }
    return q->bytes >= most ? bytes : q->bytes + bytes - most;
}

static uint32_t most_displaced(const struct machine *m, const struct queue *q)
{
    const int64_t length = q->config.value[QUEUE_max_messages];
    const bool is_short = length > 0 && length <= STEP(SHORT_QUEUE);

    return m->level >= 6 && is_short && q->config.value[QUEUE_on_full] == FULL_DELETES
               ? STEP(SHORT_QUEUE)
               : STEP(DISPLACED_MESSAGES);
}

/* False: they are not enough. Entries that a purge has left count against the bound; the
 * sweep removes them within moments. */
static bool choose(struct machine *m, struct queue *q, uint64_t bytes, struct choice *c)
{
    struct head heads[LINES];
    uint32_t lines = find_heads(m, q, heads);

    c->count = 0;
    c->bytes = 0;
    for (uint32_t seen = 0; seen < most_displaced(m, q); seen++) {
        uint32_t oldest = 0;
        struct place place;
        struct slot slot;

        for (uint32_t line = 1; line < lines; line++) {
            oldest = is_older(&heads[line], &heads[oldest]) ? line : oldest;
        }
        if (heads[oldest].id == 0) {
            return false;
        }
        if (place_find(m, q, heads[oldest].id, &slot, &place)) {
            c->ids[c->count++] = heads[oldest].id;
            c->bytes += slot.bytes;
            if (c->bytes >= bytes_to_free(q, bytes)) {
                return true;
            }
        }
        /* A message in RANKED may also head a later line. */
        for (uint32_t line = lines; line-- > oldest;) {
            if (heads[line].id == heads[oldest].id) {
                heads[line] = next_in_line(m, q, line, heads[line]);
            }
        }
    }
    (void)STEP_HIT(SHORT_QUEUE, most_displaced(m, q) == STEP(SHORT_QUEUE));
    (void)STEP_HIT(DISPLACED_MESSAGES,
                   most_displaced(m, q) == STEP(DISPLACED_MESSAGES));
    return false;
}

static bool takes(const struct queue *to, const struct choice *c)
{
    uint64_t most = (uint64_t)to->config.value[QUEUE_max_messages];

    return !queue_is_full(to, c->bytes) &&
           (most == 0 || queue_messages(to) + c->count <= most);
}

bool displace_is_possible(struct machine *m, struct queue *q, uint64_t bytes)
{
    const struct queue *to;
    struct choice c;

    if (q->config.value[QUEUE_on_full] == FULL_REFUSES || !choose(m, q, bytes, &c)) {
        return false;
    }
    to = dead_letter_queue(m, q);
    return q->config.value[QUEUE_on_full] == FULL_DELETES ||
           (to != NULL && takes(to, &c));
}

void displace_oldest(struct machine *m, struct queue *q, uint64_t bytes)
{
    bool deletes = q->config.value[QUEUE_on_full] == FULL_DELETES;
    struct queue *to = dead_letter_queue(m, q);
    struct place place;
    struct slot slot;
    struct choice c;

    /* Dead letters of the same publish may have filled a queue after its check. */
    if ((!deletes && to == NULL) || !choose(m, q, bytes, &c)) {
        return;
    }
    for (uint32_t i = 0; i < c.count; i++) {
        if (!place_find(m, q, c.ids[i], &slot, &place) ||
            place.state != MESSAGE_READY) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        place_drop(m, q, MESSAGE_READY);
        q->displaced++;
        if (deletes) {
            gone_put(m, c.ids[i], GONE_PURGED);
            (void)place_forget(m, q, c.ids[i], &slot); /* the send bounds the cost */
        } else {
            q->dead_lettered++;
            dead_letter_put(m, q, to, c.ids[i], &slot, DEAD_DISPLACED);
        }
        m->chain = machine_mix(m->chain, c.ids[i]);
    }
}
