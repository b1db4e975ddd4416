/* edit_distance.c: see edit_distance.h. */
#include "raftlog/rules/edit_distance.h"

#include "proto/limits.h"

#include <sys/param.h>

/* The table has a row for each byte of `a`, and a column for each byte of `b`. Only the last three
 * rows are kept. */
unsigned edit_distance(struct slice a, struct slice b, enum edit_swap swap,
                       unsigned most)
{
    unsigned rows[3][LIMIT_QUEUE_NAME + 1];

    if (b.len > LIMIT_QUEUE_NAME || a.len > b.len + most || b.len > a.len + most) {
        return most + 1;
    }
    for (unsigned k = 0; k <= b.len; k++) {
        rows[0][k] = k;
    }
    for (unsigned i = 1; i <= a.len; i++) {
        unsigned *row = rows[i % 3];
        const unsigned *above = rows[(i + 2) % 3];
        const unsigned *two_above = rows[(i + 1) % 3];

        row[0] = i;
        for (unsigned k = 1; k <= b.len; k++) {
            const unsigned inserted_or_removed = MIN(above[k], row[k - 1]) + 1;
            const unsigned replaced = above[k - 1] + (a.data[i - 1] != b.data[k - 1]);

            row[k] = MIN(inserted_or_removed, replaced);
            if (i > 1 && k > 1 && a.data[i - 1] == b.data[k - 2] &&
                a.data[i - 2] == b.data[k - 1]) {
                row[k] = MIN(row[k], two_above[k - 2] + swap);
            }
        }
    }
    return MIN(rows[a.len % 3][b.len], most + 1);
}
