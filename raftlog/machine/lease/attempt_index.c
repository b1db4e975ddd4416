/* attempt_index.c: see attempt_index.h.
 *
 * Open addressing with linear probing. A slot is 0, or a serial number with some more bits of the
 * hash above it, so that a search rarely names a wrong record. Nothing is ever removed. */
#include "raftlog/machine/lease/attempt_index.h"

#include "proto/bytes.h"
#include "raftlog/machine/state.h"

#include <stdlib.h>

#define SLOTS       (1U << 19)
#define SERIAL_MASK (SLOTS - 1)

_Static_assert(ATTEMPT_SERIAL_MAX < SLOTS / 3 * 2,
               "a full bucket leaves the probes short");

void attempt_index_reset(struct attempt_index *index, uint32_t bucket, uint64_t seed)
{
    free(index->slots);
    *index = (struct attempt_index){.bucket = bucket, .seed = seed};
}

void attempt_index_done(struct attempt_index *index)
{
    attempt_index_reset(index, 0, 0);
}

struct attempt_probe attempt_index_probe(const struct attempt_index *index,
                                         uint32_t queue, const uint8_t *attempt)
{
    uint64_t hash = machine_mix(index->seed, bytes_get_u64(attempt));
    struct attempt_probe probe;

    hash = machine_mix(machine_mix(hash, queue), bytes_get_u64(attempt + 8));
    hash = machine_mix(hash, index->seed);
    probe.slot = (uint32_t)(hash >> 32) % SLOTS;
    probe.fingerprint = (uint32_t)hash & ~SERIAL_MASK;
    if (index->slots != NULL) {
        __builtin_prefetch(&index->slots[probe.slot]);
    }
    return probe;
}

uint32_t attempt_index_next(const struct attempt_index *index,
                            struct attempt_probe *probe)
{
    while (index->slots != NULL && index->slots[probe->slot] != 0) {
        uint32_t slot = index->slots[probe->slot];

        probe->slot = (probe->slot + 1) % SLOTS;
        if ((slot & ~SERIAL_MASK) == probe->fingerprint) {
            return slot & SERIAL_MASK;
        }
    }
    return 0;
}

int attempt_index_add(struct attempt_index *index, uint32_t queue,
                      const uint8_t *attempt, uint32_t serial)
{
    struct attempt_probe probe = attempt_index_probe(index, queue, attempt);

    if (serial == 0 || serial > ATTEMPT_SERIAL_MAX ||
        index->count == ATTEMPT_SERIAL_MAX) {
        return HF_E_CORRUPT;
    }
    if (index->slots == NULL) {
        index->slots = calloc(SLOTS, sizeof *index->slots);
    }
    if (index->slots == NULL) {
        return HF_E_MEMORY_LOW;
    }
    while (index->slots[probe.slot] != 0) {
        probe.slot = (probe.slot + 1) % SLOTS;
    }
    index->slots[probe.slot] = probe.fingerprint | serial;
    index->count++;
    return HF_OK;
}
