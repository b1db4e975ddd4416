/* readers.c: the one list of the jobs that read the state; see space.h. Preloads are not in it,
 * because they are brief, and the store itself waits for them. */
#include "raftlog/node/node.h"

static const struct reader {
    bool (*busy)(const struct raftlog *r);
    /* Asks the job to give way. It is called repeatedly, also while the job does not run. NULL if
     * the job is always brief. */
    void (*yield)(struct raftlog *r, enum yield_reason why);
    /* From this fullness on, the job is asked to give up its file (YIELD_DISK). */
    enum fullness gives_up_file;
} readers[] = {
    {applier_busy, applier_yield, SPACE_CRITICAL}, /* A checkpoint hurries. */
    {compare_busy, compare_yield, SPACE_NONE},     /* A digest ends. */
    {copy_busy, copy_yield, SPACE_FULL},           /* A backup ends. */
    /* A refill spills to a file, or ends. */
    {replica_sends, replica_out_yield, SPACE_FULL},
    {shrink_busy, shrink_yield, SPACE_EXHAUSTED}, /* A shrink ends. */
    {repacker_busy, NULL, SPACE_NONE},
};

#define READERS (sizeof readers / sizeof readers[0])

bool readers_busy(const struct raftlog *r)
{
    for (size_t i = 0; i < READERS; i++) {
        if (readers[i].busy(r)) {
            return true;
        }
    }
    return false;
}

void readers_yield(struct raftlog *r, enum yield_reason why)
{
    for (size_t i = 0; i < READERS; i++) {
        if (readers[i].yield != NULL &&
            (why != YIELD_DISK ||
             r->space.verdict.fullness >= readers[i].gives_up_file)) {
            readers[i].yield(r, why);
        }
    }
}
