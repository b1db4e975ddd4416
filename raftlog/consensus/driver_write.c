/* driver_write.c: what the disk writes next, and the messages that wait for it.
 *
 * All writes run off the loop, so a node whose disk is slow or hangs keeps reporting its health and
 * redirecting its clients. Term and vote go first, so that no entry is newer than they are (J1).
 * Then come the snapshot mark and the entries. Only writes of entries overlap each other, and none
 * begins while a vote or a mark waits for the disk.
 *
 * No message leaves while term and vote are not durable. The newest of each type for each peer is
 * kept, and the others count as lost. */
#include "raftlog/consensus/driver_state.h"

#include "proto/check.h"

bool driver_vote_pending(const struct driver *d)
{
    return d->writer.term != d->journal.vote.term ||
           d->writer.voted_for != d->journal.vote.voted_for;
}

static void postpone(struct driver_writer *w, uint64_t to, const struct rpc *m)
{
    uint32_t i = 0;

    while (i < w->unsent_count &&
           (w->unsent[i].to != to || w->unsent[i].message.type != m->type)) {
        i++;
    }
    if (i < DRIVER_UNSENT_MAX) {
        w->unsent[i] = (struct driver_unsent){to, *m};
        w->unsent_count += i == w->unsent_count;
    }
}

void driver_send(struct driver *d, uint64_t to, const struct rpc *m)
{
    uint8_t *frame;
    size_t len;

    if (driver_vote_pending(d)) {
        postpone(&d->writer, to, m);
        return;
    }
    frame = rpc_encode(m, &len);
    /* Without memory the message is dropped, and Raft treats it like one that the network lost. */
    if (frame != NULL) {
        d->config.callbacks->send(d->config.ctx, to, frame, len);
    }
}

static void send_postponed(struct driver *d)
{
    struct driver_writer *w = &d->writer;

    if (driver_vote_pending(d)) {
        return;
    }
    for (uint32_t i = 0; i < w->unsent_count; i++) {
        driver_send(d, w->unsent[i].to, &w->unsent[i].message);
    }
    w->unsent_count = 0;
}

static void fail(struct driver *d, int status)
{
    const struct disk_write *write = &d->writer.write;

    driver_fail_write(d,
                      write->kind == DISK_WRITE_PROBE ? "the log cannot be written"
                      : write->slot == DISK_SLOT_VOTE
                          ? "term and vote cannot be written"
                          : "the snapshot mark cannot be written",
                      status);
}

static void on_written(struct disk_write *write, int status);

static void submit(struct driver *d, struct disk_write write)
{
    struct driver_writer *w = &d->writer;
    int rc;

    CHECK(!driver_disk_busy(d));
    w->write = write;
    w->write.done = on_written;
    w->write.ctx = d;
    rc = d->config.disk.ops->write(d->config.disk.ctx, &w->write);
    w->busy = rc == HF_OK;
    if (rc != HF_OK) {
        fail(d, rc);
    }
}

static void submit_slot(struct driver *d, enum disk_slot slot, int copy,
                        const uint8_t *data, size_t len)
{
    submit(d, (struct disk_write){.kind = DISK_WRITE_SLOT,
                                  .slot = slot,
                                  .copy = copy,
                                  .data = data,
                                  .len = len});
}

static void slot_written(struct driver *d)
{
    struct driver_writer *w = &d->writer;

    if (w->write.slot == DISK_SLOT_SNAPSHOT) {
        d->journal.mark = w->mark;
        driver_cut(d);
    } else if (w->write.copy == d->journal.vote.write_first) {
        submit_slot(d, DISK_SLOT_VOTE, 1 - w->write.copy, w->vote_data, VOTE_BYTES);
    } else {
        d->journal.vote = w->vote;
        send_postponed(d);
    }
}

static void on_written(struct disk_write *write, int status)
{
    struct driver *d = write->ctx;

    d->writer.busy = false;
    if (status != HF_OK) {
        fail(d, status);
    }
    if (!d->failed && write->kind == DISK_WRITE_SLOT) {
        slot_written(d);
    }
    driver_on_stored(d);
}

static bool vote_is_due(const struct driver *d)
{
    return driver_vote_pending(d) ||
           (d->writer.log_begun && !d->journal.vote.log_begun);
}

static bool entries_are_next(const struct driver *d)
{
    return !d->failed && !d->writer.busy && !vote_is_due(d) && d->writer.mark_len == 0;
}

void driver_flush(struct driver *d)
{
    struct driver_writer *w = &d->writer;
    const struct vote *vote = &d->journal.vote;

    if (entries_are_next(d)) {
        wal_flush(d->journal.wal);
        return;
    }
    if (d->failed || driver_disk_busy(d)) {
        return;
    }
    if (vote_is_due(d)) {
        w->vote = vote_prepare(vote, w->term, w->voted_for,
                               w->log_begun || vote->log_begun, w->vote_data);
        submit_slot(d, DISK_SLOT_VOTE, vote->write_first, w->vote_data, VOTE_BYTES);
    } else {
        submit_slot(d, DISK_SLOT_SNAPSHOT, w->mark.copy, w->mark_data, w->mark_len);
    }
}

bool driver_may_write(struct driver *d)
{
    return entries_are_next(d) && wal_may_write(d->journal.wal);
}

void driver_probe_disk(struct driver *d)
{
    if (!d->failed && !driver_disk_busy(d)) {
        submit(d, (struct disk_write){.kind = DISK_WRITE_PROBE});
    }
}

bool driver_disk_busy(const struct driver *d)
{
    return d->writer.busy || wal_writing(d->journal.wal);
}
