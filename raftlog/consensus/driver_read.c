/* driver_read.c: committed entries for a reader outside the cluster. It holds nothing back: the log
 * is cut as if there were no reader. */
#include "proto/check.h"
#include "raftlog/consensus/driver_state.h"

uint64_t driver_committed_here(const struct driver *d)
{
    uint64_t commit = core_commit(d->core);
    uint64_t stored = wal_stored(d->journal.wal);

    return commit < stored ? commit : stored;
}

uint64_t driver_readable(const struct driver *d)
{
    uint64_t last = driver_committed_here(d);

    return last < d->applied ? last : d->applied;
}

uint64_t driver_entry_term(const struct driver *d, uint64_t index)
{
    return wal_term(d->journal.wal, index);
}

bool driver_entry_is_command(const struct driver *d, uint64_t index)
{
    return wal_type(d->journal.wal, index) == RECORD_COMMAND;
}

int driver_read(struct driver *d, uint64_t first, uint64_t last, wal_read_fn done,
                void *ctx)
{
    CHECK(first >= wal_first(d->journal.wal) && first <= last &&
          last <= wal_stored(d->journal.wal));
    return d->failed ? HF_E_IO : wal_read(d->journal.wal, first, last, done, ctx);
}
