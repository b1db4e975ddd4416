/* draw_count.h: what was asked, and how it ended: each operation with its kinds, each
 * field of each request, each status. So that "over all operations" is seen, not said:
 * test_model fails when something that the log can hold was never drawn. */
#ifndef HF_TESTS_MACHINE_DRAW_COUNT_H
#define HF_TESTS_MACHINE_DRAW_COUNT_H

#include "proto/op.h"
#include "tests/machine/model_reach.h"

#define DRAW_OPS      OP_NUMBERS /* their numbers */
#define DRAW_KINDS    9u  /* [0]: it has none */
#define DRAW_STATUSES 64u
#define DRAW_FIELDS   48u /* of a request, those of its entries included */

struct draw_counts {
    uint64_t requests; /* that became commands */
    uint64_t served;   /* those at LEVEL_SERVED or above */
    uint64_t internal[UINT8_MAX + 1]; /* commands that are no requests, by their type */
    struct reach_counts reach;
    uint64_t entries;  /* of the log: with FIRE and GRACE */
    uint64_t answers[DRAW_OPS][DRAW_KINDS][DRAW_STATUSES];
    uint64_t fields[DRAW_OPS][DRAW_FIELDS];
};

void draw_count(struct draw_counts *c, const struct op_request *q,
                const struct op_reply *reply);
/* Only the fields, for a merged command, whose requests are counted singly. */
void draw_count_fields(struct draw_counts *c, const struct op_request *q);
void draw_counts_add(struct draw_counts *to, const struct draw_counts *from);
/* One line for each operation and kind. */
void draw_counts_print(const struct draw_counts *c);
/* How many operations, kinds and fields that can stand in the log were never drawn;
 * each is named. */
uint32_t draw_counts_missing(const struct draw_counts *c);

#endif
