/* line.c: the line of a queue.
 *
 * It is read as parts that are in order by themselves: the messages without a group and
 * the heads, with a filter one such pair for each of its tags. Beside each part of heads
 * may be one of candidates, and a message can be in both. Of each part the first
 * is known, of each priority if they are told apart; it is read again only after it
 * left. */
#include "raftlog/machine/line.h"

#include "raftlog/machine/apply.h"
#include "proto/bytes.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/routing/tags.h"

enum part_kind { PART_PLAIN, PART_HEADS, PART_CANDIDATES };

struct line_part {
    struct slice tag; /* data NULL: whatever they have */
    enum part_kind kind;
    bool stale;
    struct spot *first; /* one for each row */
};

/* ---- order ---- */

static bool is_fair(const struct queue *q)
{
    return q->config.value[QUEUE_fair] != FAIR_NONE;
}

/* Where it stands among those of its priority. */
static bool has_turn_before(const struct queue *q, const struct spot *a,
                            const struct spot *b)
{
    if (is_fair(q) && (a->is_head || b->is_head)) {
        int64_t x = a->is_head ? a->at : (int64_t)q->plain_turn;
        int64_t y = b->is_head ? b->at : (int64_t)q->plain_turn;

        if (x != y || (a->group == 0 && b->group == 0)) {
            return x < y;
        }
        /* The candidates of one group share its turn. Its head has the position 0 here. */
        return a->position_ms != b->position_ms ? a->position_ms < b->position_ms : a->id < b->id;
    }
    return a->at != b->at ? a->at < b->at : a->id < b->id;
}

bool line_group(struct machine *m, const struct queue *q, const struct spot *head,
                uint8_t copy[LIMIT_GROUP], struct slice *name)
{
    uint8_t at[READY_KEY_BYTES];
    struct slice value;

    if (!store_get(m->store, TREE_HEAD,
                   ready_key(at, q->number, head->priority, head->at, head->id),
                   &value) ||
        value.len <= 8 || value.len > 8 + LIMIT_GROUP) {
        return false;
    }
    memcpy(copy, value.data + 8, value.len - 8);
    *name = slice_of(copy, value.len - 8);
    return true;
}

/* What a message counts as when waiting makes it rise. */
static int64_t risen(struct machine *m, const struct queue *q, const struct spot *one)
{
    int64_t step = q->config.value[QUEUE_priority_aging];
    int64_t position_ms = one->at;
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if (step == 0) {
        return one->priority;
    }
    if (one->group != 0) {
        position_ms = one->position_ms;
    } else if (is_fair(q) && one->is_head && line_group(m, q, one, copy, &name)) {
        position_ms = group_head_position(m, q, name, one->id);
    }
    return (int64_t)rank_priority(one->priority) -
           (position_ms >= m->now_ms ? 0 : (m->now_ms - position_ms) / step);
}

/* Of two that are the first of their priorities. */
static bool goes_before(struct machine *m, const struct queue *q, const struct spot *a,
                        const struct spot *b)
{
    int64_t x;
    int64_t y;

    if (!a->found || !b->found) {
        return a->found;
    }
    x = risen(m, q, a);
    y = risen(m, q, b);
    return x != y ? x < y : has_turn_before(q, a, b);
}

/* ---- parts ---- */

static bool add_part(struct line *l, struct slice tag, enum part_kind kind)
{
    struct line_part *part = &l->parts[l->count++];

    *part = (struct line_part){.tag = tag, .kind = kind, .stale = true};
    part->first = apply_array(l->m, l->rows, sizeof *part->first);
    return part->first != NULL;
}

static bool add_groups(struct line *l, struct slice tag)
{
    return add_part(l, tag, PART_HEADS) &&
           (!l->has_candidates || add_part(l, tag, PART_CANDIDATES));
}

static bool add_tag(struct line *l, struct slice tag, bool with_heads)
{
    for (uint32_t i = 0; i < l->count; i++) {
        if (tag.data != NULL && slice_equal(l->parts[i].tag, tag)) {
            return true; /* named twice */
        }
    }
    return add_part(l, tag, PART_PLAIN) && (!with_heads || add_groups(l, tag));
}

bool line_open(struct line *l, struct machine *m, const struct queue *q,
               struct slice filter, bool whole)
{
    bool open = filter_is_open(filter);
    struct slice rest = filter;
    struct slice tag = {NULL, 0};
    uint32_t tags = 0;

    *l = (struct line){
        .m = m,
        .q = q,
        .has_candidates = candidate_is_in_use(q),
        .rows = q->config.value[QUEUE_priority_aging] != 0 ? LIMIT_PRIORITY : 1};
    while (!open && filter_next(&rest, &tag)) {
        tags++;
    }
    l->parts = apply_array(m, (l->has_candidates ? 3 : 2) * (open ? 1 : tags), sizeof *l->parts);
    if (l->parts == NULL) {
        return false;
    }
    if (open) {
        return add_tag(l, (struct slice){NULL, 0}, true);
    }
    rest = filter;
    while (filter_next(&rest, &tag)) {
        if (!add_tag(l, tag, !whole)) {
            return false;
        }
    }
    return !whole || add_groups(l, (struct slice){NULL, 0});
}

/* The first of a part, from a priority on. */
static struct spot first_from(struct line *l, const struct line_part *part,
                              uint32_t priority)
{
    struct spot one = {.is_head = part->kind != PART_PLAIN};
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (one.is_head && l->q->heads == 0) {
        return one;
    }
    if (part->kind == PART_CANDIDATES) {
        return candidate_first(l, part->tag, priority);
    }
    if (part->tag.data != NULL) {
        return tags_first(l->m, l->q->number, part->tag, one.is_head, priority);
    }
    if (store_seek_within(l->m->store, one.is_head ? TREE_HEAD : TREE_READY,
                          ready_key(from, l->q->number, priority, 0, 0), &key, &value)) {
        one.found = true;
        one.priority = bytes_get_u32(key.data + 4);
        one.at = bytes_get_i64(key.data + 8);
        one.id = bytes_get_u64(key.data + 16);
    }
    return one;
}

static void look_again(struct line *l, struct line_part *part)
{
    uint32_t priority = 0;

    memset(part->first, 0, l->rows * sizeof *part->first);
    part->stale = false;
    do {
        struct spot one = first_from(l, part, priority);

        if (!one.found) {
            return;
        }
        if (l->m->level < 2 && /* alike at level 1, unless the state is damaged */
            one.priority != rank_priority(one.priority)) {
            store_fail(l->m->store, HF_E_CORRUPT);
            return;
        }
        priority = rank_priority(one.priority);
        part->first[l->rows > 1 ? priority - 1 : 0] = one;
    } while (++priority <= l->rows);
}

/* ---- whose turn it is ---- */

/* Of one row: the part whose first has its turn before the others. */
static struct line_part *first_of_row(const struct line *l, uint32_t row)
{
    struct line_part *best = NULL;

    for (uint32_t i = 0; i < l->count; i++) {
        const struct spot *one = &l->parts[i].first[row];

        if (one->found && (best == NULL || one->priority < best->first[row].priority ||
                           (one->priority == best->first[row].priority &&
                            has_turn_before(l->q, one, &best->first[row])))) {
            best = &l->parts[i];
        }
    }
    return best;
}

bool line_next(struct line *l, struct spot *out)
{
    struct spot best = {.found = false};

    if (l->last != NULL) {
        l->last->stale = true;
        l->last = NULL;
    } else if (l->has_candidates) { /* This is the first call. No group opens during a receive. */
        candidate_wake(l);
    }
    for (uint32_t i = 0; i < l->count; i++) {
        if (l->parts[i].stale) {
            look_again(l, &l->parts[i]);
        }
    }
    for (uint32_t row = 0; row < l->rows; row++) {
        struct line_part *part = first_of_row(l, row);

        if (part != NULL && goes_before(l->m, l->q, &part->first[row], &best)) {
            best = part->first[row];
            l->last = part;
        }
    }
    best.is_single = l->has_candidates;
    l->last_id = best.id;
    *out = best;
    return best.found && !l->cut_short && store_status(l->m->store) == HF_OK;
}

/* The greatest key of the queue in `tree` that is less than `bound`. The store has no cursor
 * that goes back, so this finds the key bit by bit. */
static bool key_before(struct store *s, enum store_tree tree,
                       const uint8_t bound[READY_KEY_BYTES], uint8_t found[READY_KEY_BYTES])
{
    uint8_t from[READY_KEY_BYTES] = {0};
    struct slice key;
    struct slice value;
    bool any = false;

    memcpy(from, bound, 4);
    for (unsigned bit = 4 * 8; bit < READY_KEY_BYTES * 8; bit++) {
        const uint8_t mask = (uint8_t)(0x80u >> bit % 8);

        from[bit / 8] |= mask;
        if (store_seek(s, tree, slice_of(from, sizeof from), &key, &value) &&
            key.len == READY_KEY_BYTES && memcmp(key.data, bound, READY_KEY_BYTES) < 0) {
            any = true;
        } else {
            from[bit / 8] &= (uint8_t)~mask;
        }
    }
    memcpy(found, from, sizeof from);
    return any;
}

bool line_before(struct line *l, const struct spot *bound, struct spot *out)
{
    const struct spot end = {.priority = UINT32_MAX, .at = INT64_MAX, .id = UINT64_MAX};
    uint8_t limit[READY_KEY_BYTES];
    uint8_t plain[READY_KEY_BYTES];
    uint8_t head[READY_KEY_BYTES];
    const uint8_t *key;

    bound = bound != NULL ? bound : &end;
    (void)ready_key(limit, l->q->number, bound->priority, bound->at, bound->id);
    *out = (struct spot){.found = key_before(l->m->store, TREE_READY, limit, plain)};
    out->is_head = key_before(l->m->store, TREE_HEAD, limit, head) &&
                   (!out->found || memcmp(head, plain, sizeof head) > 0);
    out->found = out->found || out->is_head;
    key = out->is_head ? head : plain;
    out->priority = bytes_get_u32(key + 4);
    out->at = bytes_get_i64(key + 8);
    out->id = bytes_get_u64(key + 16);
    l->last = l->parts; /* for line_drop: no part has a tag */
    return out->found && store_status(l->m->store) == HF_OK;
}

bool line_after(struct machine *m, const struct queue *q, const struct spot *bound,
                struct spot *out)
{
    const struct spot start = {0};
    uint8_t from[READY_KEY_BYTES];
    uint8_t first[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    bound = bound != NULL ? bound : &start;
    *out = start;
    for (int heads = 0; heads < 2; heads++) {
        if (store_seek_within(
                m->store, heads ? TREE_HEAD : TREE_READY,
                ready_key(from, q->number, bound->priority, bound->at, bound->id + 1),
                &key, &value) &&
            key.len == sizeof first &&
            (!out->found || memcmp(key.data, first, sizeof first) < 0)) {
            memcpy(first, key.data, sizeof first);
            *out = (struct spot){.found = true,
                                 .is_head = heads,
                                 .priority = bytes_get_u32(first + 4),
                                 .at = bytes_get_i64(first + 8),
                                 .id = bytes_get_u64(first + 16)};
        }
    }
    return out->found && store_status(m->store) == HF_OK;
}

static bool is_outdated(const struct line *l, const struct group *g, const struct spot *one)
{
    return g->known && (one->group == 0 ? one->id == g->head_id
                                        : one->group == g->number &&
                                              !candidate_is_current(l->q, g, one));
}

/* The message that was given last may be in a second part. The head and the other candidates of its
 * group are outdated if that has closed or got a new turn. The head of an independent group has moved
 * back, and has become a candidate to keep its place. */
static void review_candidates(struct line *l, const struct group *g)
{
    for (struct line_part *part = l->parts; part < l->parts + l->count; part++) {
        part->stale |= part->kind == PART_CANDIDATES && g->known && g->independent;
        for (const struct spot *one = part->first; one < part->first + l->rows; one++) {
            part->stale |= one->found && (one->id == l->last_id || is_outdated(l, g, one));
        }
    }
}

void line_moved(struct line *l, struct slice group)
{
    uint8_t copy[LIMIT_TAG];
    struct slice tag = {NULL, 0};
    struct group g;

    group_load(l->m, l->q, group, &g);
    if (l->has_candidates) {
        review_candidates(l, &g);
    }
    if (g.open && g.head_tagged &&
        message_field(l->m->store, g.head_id, FIELD_TAG, copy, sizeof copy, &tag) !=
            HF_OK) {
        store_fail(l->m->store, HF_E_CORRUPT);
    }
    for (uint32_t i = 0; g.open && i < l->count; i++) {
        struct line_part *part = &l->parts[i];

        if (part->kind == PART_HEADS &&
            (part->tag.data == NULL || (tag.data != NULL && slice_equal(part->tag, tag)))) {
            part->stale = true;
        }
    }
}

void line_drop(struct line *l, const struct spot *head)
{
    uint8_t at[READY_KEY_BYTES];

    if (l->last != NULL && l->last->tag.data != NULL) {
        tags_drop_head(l->m, l->q, l->last->tag, head);
    } else {
        (void)store_delete(
            l->m->store, TREE_HEAD,
            ready_key(at, l->q->number, head->priority, head->at, head->id));
    }
}
