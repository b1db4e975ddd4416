/* excuse.c: see excuse.h. */
#include "raftlog/machine/frozen/excuse.h"

#include "proto/bytes.h"
#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/state.h"

static const uint8_t record_key = EXCUSE_TAG;

bool excuse_is_needed(const struct machine *m, int64_t failed_ms)
{
    for (uint32_t i = 0; m->level >= LEVEL_EXCUSES && i < EXCUSE_TIMES; i++) {
        if (m->excuses_ms[i] <= failed_ms) {
            return m->excuses_ms[i] < failed_ms;
        }
    }
    return false;
}

bool excuse_covers(const struct machine *m, int64_t leased_ms)
{
    for (uint32_t i = 0; i < EXCUSE_TIMES && m->excuses_ms[i] > 0; i++) {
        if (m->excuses_ms[i] - EXCUSE_MARGIN_MS <= leased_ms) {
            return leased_ms - EXCUSE_MARGIN_MS <= m->excuses_ms[i];
        }
    }
    return false;
}

static void add(struct machine *m, int64_t failed_ms)
{
    uint8_t value[EXCUSE_RECORD_BYTES];
    uint32_t at = EXCUSE_TIMES - 1;

    for (; at > 0 && m->excuses_ms[at - 1] < failed_ms; at--) {
        m->excuses_ms[at] = m->excuses_ms[at - 1];
    }
    m->excuses_ms[at] = failed_ms;
    for (size_t i = 0; i < EXCUSE_TIMES; i++) {
        bytes_put_i64(value + i * sizeof(int64_t), m->excuses_ms[i]);
    }
    store_put(m->store, TREE_META, slice_of(&record_key, 1),
              slice_of(value, sizeof value));
}

bool excuse_apply(struct machine *m, struct slice body, struct cost *worst)
{
    if (body.len != EXCUSE_BODY_BYTES || m->level < LEVEL_EXCUSES) {
        return false;
    }
    *worst = (struct cost){.writes = 1, .written_bytes = 1 + EXCUSE_RECORD_BYTES};
    if (excuse_is_needed(m, bytes_get_i64(body.data))) {
        add(m, bytes_get_i64(body.data));
    }
    return true;
}

int excuse_load(struct machine *m)
{
    struct slice value;
    const bool is_stored =
        store_get(m->store, TREE_META, slice_of(&record_key, 1), &value) &&
        value.len == EXCUSE_RECORD_BYTES;

    for (size_t i = 0; i < EXCUSE_TIMES; i++) {
        m->excuses_ms[i] =
            is_stored ? bytes_get_i64(value.data + i * sizeof(int64_t)) : 0;
    }
    return store_status(m->store);
}
