/* space_rule.c: see space_rule.h. */
#include "raftlog/node/space/space_rule.h"

#include "proto/planted.h"

#include <sys/param.h>

/* On any disk, a checkpoint begins when the held pages exceed the state by this much. */
#define HELD_EXTRA_BYTES SCALED(64ULL << 20)
/* Held and reusable pages may always take a quarter of the free space. Held pages become reusable
 * at each checkpoint, so the file stops growing at that size, and the rest is left for the log. */
#define WORKING_PART 4U

uint64_t space_floor_bytes(const struct space_facts *f, unsigned quarters)
{
    return f->stop_bytes + bytes_above(f->refuse_bytes, f->stop_bytes) / 4 * quarters;
}

static enum fullness fullness_of(const struct space_facts *f, uint64_t room)
{
    if (MAX(room + f->old_log_bytes, f->free_bytes) < f->stop_bytes) {
        return SPACE_NONE;
    }
    if (room < space_floor_bytes(f, 1) || f->free_bytes < f->stop_bytes) {
        return SPACE_EXHAUSTED;
    }
    if (room < space_floor_bytes(f, 2) || f->free_bytes < space_floor_bytes(f, 1)) {
        return SPACE_CRITICAL;
    }
    if (room < f->refuse_bytes || f->free_bytes < space_floor_bytes(f, 2)) {
        return SPACE_FULL;
    }
    return room < 2 * f->refuse_bytes ? SPACE_SHORT : SPACE_AMPLE;
}

/* Entries are stalled only if something can end the stall without a further entry: a checkpoint,
 * the end of a reader, or punching holes. */
static enum pressure pressure_of(const struct space_facts *f,
                                 const struct space_verdict *v)
{
    const struct store_sizes *s = &f->store;
    const uint64_t used = s->live_bytes + s->coming_bytes;

    /* LMDB may write into holes, or extend the file for a large value, although it has pages. */
    if (v->punch && f->free_bytes < space_floor_bytes(f, 1)) {
        return PRESSURE_STALL;
    }
    if (s->held_bytes > v->writable_bytes && (f->may_checkpoint || s->view_is_oldest) &&
        !PLANTED(writes_never_stall)) {
        return PRESSURE_STALL;
    }
    if (s->held_bytes > v->writable_bytes / 4 * 3) {
        return PRESSURE_READERS;
    }
    if (PLANTED(checkpoint_never_early)) {
        return PRESSURE_NONE;
    }
    return s->held_bytes > v->writable_bytes / 2 ||
                   used + 2 * s->held_bytes > s->map_bytes ||
                   (s->held_bytes > used + HELD_EXTRA_BYTES && !s->view_is_oldest)
               ? PRESSURE_CHECKPOINT
               : PRESSURE_NONE;
}

struct space_verdict space_rule(const struct space_facts *f)
{
    const struct store_sizes *s = &f->store;
    const uint64_t unused = bytes_above(f->file_disk_bytes, s->live_bytes);
    const uint64_t reusable = bytes_above(unused, s->held_bytes);
    const uint64_t room = bytes_above(f->free_bytes + unused, s->coming_bytes);
    const uint64_t working = f->free_bytes / WORKING_PART;
    const uint64_t on_disk =
        reusable + MAX(working, bytes_above(f->free_bytes, f->refuse_bytes));
    const uint64_t in_map = bytes_above(s->limit_bytes, s->live_bytes + s->held_bytes);
    struct space_verdict v = {
        .fullness = fullness_of(f, room),
        .punch = f->may_punch && f->free_bytes < f->refuse_bytes &&
                 reusable > working && !PLANTED(holes_never_punched),
        .map_is_limit = in_map < on_disk || PLANTED(disk_not_budgeted),
        .left_bytes = MIN(bytes_above(room, f->stop_bytes),
                          bytes_above(s->limit_bytes, s->live_bytes + s->coming_bytes)),
        .lacking_bytes = bytes_above(2 * f->refuse_bytes, room),
    };

    v.writable_bytes = bytes_above(v.map_is_limit ? in_map : on_disk, s->coming_bytes);
    v.pressure = pressure_of(f, &v);
    return v;
}
