/* probe.c: see probe.h. */
#include "raftlog/machine/push/probe.h"

#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/cost/steps.h"

struct scan {
    struct probe candidates[PROBE_SCAN];
    uint32_t count;
    uint32_t steps; /* entries of the line that were read */
    /* The last deliverable message of the line, if its `spot.found` is set. */
    struct probe last;
};

/* The READY record of a message of the line. False: it is the head of a purged group. */
static bool find_ready(struct machine *m, const struct queue *q,
                       const struct spot *spot, struct slice *value)
{
    uint8_t plain[READY_KEY_BYTES];
    uint8_t grouped[GROUPED_KEY_BYTES];
    uint8_t copy[LIMIT_GROUP];
    struct group g = {.known = false};
    struct slice name;
    struct slice key;

    if (!spot->is_head) {
        return store_get(
            m->store, TREE_READY,
            ready_key(plain, q->number, spot->priority, spot->at, spot->id), value);
    }
    if (line_group(m, q, spot, copy, &name)) {
        group_load(m, q, name, &g);
    }
    return g.known && g.open && g.head_id == spot->id &&
           store_seek_within(m->store, TREE_READY,
                             grouped_key(grouped, q->number, g.number, 0, 0), &key,
                             value);
}

/* False: the message cannot be delivered. */
static bool read_candidate(struct machine *m, const struct queue *q,
                           const struct spot *spot, struct probe *out)
{
    struct slice value;
    struct slot slot;

    if (!find_ready(m, q, spot, &value) || !place_slot(m, value, &slot) ||
        place_is_purged(q, spot->id, &slot) || place_is_expired(m, q, &slot)) {
        return false;
    }
    *out = (struct probe){.spot = *spot, .deliveries = slot.deliveries};
    return true;
}

static bool is_after(const struct spot *a, const struct spot *b)
{
    return a->priority != b->priority ? a->priority > b->priority
           : a->at != b->at           ? a->at > b->at
                                      : a->id > b->id;
}

/* Add the candidates after `from` and up to `to`. NULL stands for that end of the line. */
static void scan_part(struct machine *m, const struct queue *q, const struct spot *from,
                      const struct spot *to, struct scan *s)
{
    struct spot spot;
    bool more = line_after(m, q, from, &spot);

    while (more && s->steps < STEP(PROBE_SCAN) &&
           (to == NULL || !is_after(&spot, to))) {
        const struct spot here = spot;

        s->steps++;
        if (read_candidate(m, q, &here, &s->candidates[s->count])) {
            if (!s->last.spot.found || is_after(&here, &s->last.spot)) {
                s->last = s->candidates[s->count];
            }
            s->count++;
        }
        more = line_after(m, q, &here, &spot);
    }
}

static void scan_line(struct machine *m, const struct queue *q, const struct target *t,
                      struct scan *s)
{
    struct line line;
    struct spot end;

    scan_part(m, q, &t->probe, NULL, s);
    scan_part(m, q, NULL, &t->probe, s);
    if (STEP_REACHED(PROBE_SCAN, s->steps) &&
        line_open(&line, m, q, (struct slice){0}, false) &&
        line_before(&line, NULL, &end)) {
        /* If the last message cannot be delivered, s->last remains the last one that
         * was scanned. */
        (void)read_candidate(m, q, &end, &s->last);
    }
}

bool probe_choose(struct machine *m, const struct queue *q, const struct target *t,
                  struct probe *out)
{
    struct scan s = {.count = 0};

    scan_line(m, q, t, &s);
    *out = s.last;
    for (uint32_t i = 0; i < s.count; i++) {
        const struct probe *one = &s.candidates[(s.count * 3 / 8 + i) % s.count];

        if (i == 0 || one->deliveries < out->deliveries) {
            *out = *one;
        }
    }
    if (s.last.deliveries == 0 && (t->probes % 2 == 0 || out->deliveries > 0)) {
        *out = s.last;
    }
    out->scanned = s.steps;
    return out->spot.found;
}
