/* digest.h: the sum that machine_digest_begin, exports and restored states share.
 *
 * Begins at 0; digest_tree before the records of each tree that the state has
 * (store_view_has), in the order of the trees; digest_record for each record, in key
 * order. What is hashed is neither pages nor
 * commits, so states that hold the same records have the same sum. */
#ifndef HF_RAFTLOG_DIGEST_H
#define HF_RAFTLOG_DIGEST_H

#include "proto/slice.h"
#include "raftlog/image/bodies.h"
#include "raftlog/store/store.h"

uint64_t digest_tree(uint64_t sum, enum store_tree tree);
uint64_t digest_record(uint64_t sum, struct slice key, struct slice value);

/* Let digest_run verify the messages too. It borrows `check`, and does not fail for damage. */
struct digest;
void digest_use_check(struct digest *d, struct body_check *check);

/* Any thread: the sum over the first `trees` trees of the state in `dir`, which nobody
 * has open; the others must be empty (a program that knew fewer of them made it).
 * HF_E_CORRUPT, HF_E_IO ... with `why`. `check` may be NULL. */
int digest_of_dir(const char *dir, uint32_t trees, struct body_check *check, uint64_t *sum,
                  char *why, size_t size);

#endif
