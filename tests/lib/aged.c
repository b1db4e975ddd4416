/* aged.c: see aged.h. */
#include "tests/lib/aged.h"

#include "tests/lib/probe.h"

#include <stdio.h>

struct slice aged_id(struct aged_id *room, uint64_t number)
{
    uint64_t seed = (number + 1) * 0xd6e8feb86659fd93ULL;
    const uint64_t high = probe_random(&seed);
    const uint64_t low = probe_random(&seed);

    (void)snprintf(room->packed, sizeof room->packed,
                   "\x91\xd9\x24%08x-%04x-%04x-%04x-%04x%08x", (uint32_t)(high >> 32),
                   (uint16_t)(high >> 16), (uint16_t)high, (uint16_t)(low >> 48),
                   (uint16_t)(low >> 32), (uint32_t)low);
    return slice_of(room->packed + 3, AGED_ID_BYTES);
}

struct op_send_entry aged_job(struct aged_id *room, uint64_t number, unsigned uses)
{
    static const char body[200] = "a job";
    const struct slice id = aged_id(room, number);
    const struct slice none = {NULL, 0};

    return (struct op_send_entry){
        .body = slice_of(body, sizeof body),
        .dedup_id = (uses & AGED_DEDUP) != 0 ? id : none,
        .keys =
            (uses & AGED_KEY) != 0 ? slice_of(room->packed, 3 + AGED_ID_BYTES) : none,
        .group = (uses & AGED_GROUP) != 0 ? id : none,
        .tag = (uses & AGED_TAG) != 0 ? id : none,
        .delay = {(uses & AGED_TIMEOUT) != 0,
                  (uses & AGED_TIMEOUT) != 0 ? AGED_TIMEOUT_MS : 0}};
}

/* The factor is a prime that is larger than any count. */
uint64_t aged_pick(uint64_t turn, uint64_t count)
{
    return turn % count * 2654435761ULL % count;
}
