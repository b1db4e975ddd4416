/* date_offset.c: see date_offset.h. */
#include "raftlog/machine/date_offset.h"

#include "proto/bytes.h"
#include "raftlog/machine/state.h"

static void store_offset(struct machine *m, uint8_t key, int64_t offset_ms)
{
    uint8_t value[DATE_OFFSET_BYTES];

    if (offset_ms == 0) {
        (void)store_delete(m->store, TREE_META, slice_of(&key, 1));
    } else {
        bytes_put_i64(value, offset_ms);
        store_put(m->store, TREE_META, slice_of(&key, 1),
                  slice_of(value, sizeof value));
    }
}

static int64_t load_offset(struct machine *m, uint8_t key)
{
    struct slice value;
    const bool is_stored = store_get(m->store, TREE_META, slice_of(&key, 1), &value) &&
                           value.len == DATE_OFFSET_BYTES;

    return is_stored ? bytes_get_i64(value.data) : 0;
}

int64_t date_offset_ms(const struct machine *m)
{
    return m->date_offset_ms;
}

void date_offset_apply(struct machine *m, int64_t offset_ms)
{
    if (offset_ms == m->date_offset_ms || m->level < LEVEL_DATE_OFFSET) {
        return;
    }
    m->date_offset_ms = offset_ms;
    m->chain = machine_mix(m->chain, (uint64_t)offset_ms);
    m->users_changed =
        machine_position(m); /* Connections remember when their token expires. */
    store_offset(m, DATE_OFFSET_TAG, offset_ms);
}

void date_offset_on_level(struct machine *m, uint32_t level)
{
    if (m->level < LEVEL_DATE_PINNED && level >= LEVEL_DATE_PINNED &&
        m->date_offset_ms != 0) {
        m->date_origin_ms = m->date_offset_ms;
        store_offset(m, DATE_ORIGIN_TAG, m->date_origin_ms);
    }
}

static int64_t shift(const struct machine *m, int64_t time_ms, int64_t by_ms)
{
    int64_t shifted_ms;

    if (time_ms == 0 || m->level < LEVEL_DATE_PINNED ||
        __builtin_add_overflow(time_ms, by_ms, &shifted_ms)) {
        return time_ms;
    }
    return shifted_ms > 0 ? shifted_ms : 1;
}

int64_t date_offset_pin(const struct machine *m, int64_t cluster_ms)
{
    return shift(m, cluster_ms, m->date_origin_ms - m->date_offset_ms);
}

int64_t date_offset_unpin(const struct machine *m, int64_t pinned_ms)
{
    return shift(m, pinned_ms, m->date_offset_ms - m->date_origin_ms);
}

int date_offset_load(struct machine *m)
{
    m->date_offset_ms = load_offset(m, DATE_OFFSET_TAG);
    m->date_origin_ms = load_offset(m, DATE_ORIGIN_TAG);
    return store_status(m->store);
}
