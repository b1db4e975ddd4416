/* aged.h: jobs with random ids, as they accumulate in a cluster that has been used for long. The unit
 * test and the benchmark share them. */
#ifndef HF_TESTS_LIB_AGED_H
#define HF_TESTS_LIB_AGED_H

#include "proto/op.h"

#define AGED_ID_BYTES   36U
#define AGED_TIMEOUT_MS (72 * 3600000LL)

/* What a job uses its id for, as bits. */
enum aged_use {
    AGED_DEDUP = 1,
    AGED_KEY = 2,
    AGED_GROUP = 4,
    AGED_TAG = 8,
    AGED_TIMEOUT = 16
};

/* A msgpack array with one text. */
struct aged_id {
    char packed[3 + AGED_ID_BYTES + 1];
};

/* The UUID of the job with this number. Both results borrow from `room`. */
struct slice aged_id(struct aged_id *room, uint64_t number);
/* That job, with a body of 200 bytes. */
struct op_send_entry aged_job(struct aged_id *room, uint64_t number, unsigned uses);
/* The numbers below `count` in a scattered order. `turn` counts from 0. */
uint64_t aged_pick(uint64_t turn, uint64_t count);

#endif
