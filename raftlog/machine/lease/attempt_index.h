/* attempt_index.h: find the records of one bucket of attempts by their queue and attempt id.
 *
 * From level 4 on, the key of such a record has a serial number (attempt.h), which a repeated
 * receive does not know. This hash table, in memory only, gives the numbers to try. It has a fixed
 * size of 2 MiB, because a bucket is bounded. A zeroed struct is an empty index of bucket 0. */
#ifndef HF_RAFTLOG_ATTEMPT_INDEX_H
#define HF_RAFTLOG_ATTEMPT_INDEX_H

#include <stdbool.h>
#include <stdint.h>

/* Serial numbers run from 1 to this value. */
#define ATTEMPT_SERIAL_MAX 300000U

struct attempt_index {
    uint32_t bucket;
    bool has_unnumbered; /* the bucket has records from before level 4 */
    uint32_t count;
    uint64_t seed;
    uint32_t *slots; /* The hash table, or NULL while the index is empty. */
};

/* A search in an index. */
struct attempt_probe {
    uint32_t slot;
    uint32_t fingerprint;
};

/* Empty the index for another bucket. Clients choose their ids, so they should not know `seed`. */
void attempt_index_reset(struct attempt_index *index, uint32_t bucket, uint64_t seed);
void attempt_index_done(struct attempt_index *index);

/* Begin a search for a 16-byte attempt id. */
struct attempt_probe attempt_index_probe(const struct attempt_index *index,
                                         uint32_t queue, const uint8_t *attempt);
/* The next serial number that the record may have; 0: there is none. */
uint32_t attempt_index_next(const struct attempt_index *index,
                            struct attempt_probe *probe);

/* Add a record's serial number. Returns HF_E_MEMORY_LOW, or HF_E_CORRUPT if the number or the
 * count of records is beyond what a bucket can have. */
int attempt_index_add(struct attempt_index *index, uint32_t queue,
                      const uint8_t *attempt, uint32_t serial);

#endif
