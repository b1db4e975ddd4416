/* witness.c: see witness.h. */
#include "raftlog/node/members/witness.h"

#include "proto/crc32c.h"
#include "proto/planted.h"
#include "proto/bytes.h"

#define WITNESS_MAGIC 0x48465731u

const struct witness_disk *witness_find(const struct witness *w, uint64_t raft_id)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (w->disks[i].raft_id == raft_id) {
            return &w->disks[i];
        }
    }
    return NULL;
}

/* Its place, a free one, or the one that was silent longest. */
static struct witness_disk *place_of(struct witness *w, uint64_t raft_id)
{
    struct witness_disk *best = &w->disks[0];

    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct witness_disk *d = &w->disks[i];

        if (d->raft_id == raft_id) {
            return d;
        }
        if (best->raft_id != 0 && (d->raft_id == 0 || d->heard_ms < best->heard_ms)) {
            best = d;
        }
    }
    *best = (struct witness_disk){.raft_id = raft_id};
    return best;
}

static void remember(struct witness *w, struct witness_disk *d, uint64_t term,
                     uint64_t held)
{
    if (term > d->term) {
        d->term = term;
        w->changed = true;
    }
    if (held > d->held) {
        d->held = held;
        w->changed = true;
    }
}

void witness_acknowledged(struct witness *w, uint64_t raft_id, uint64_t held)
{
    remember(w, place_of(w, raft_id), 0, held);
}

static void refuse(struct witness_disk *d, uint64_t run, enum witness_verdict verdict,
                   int64_t now_ms)
{
    d->refused_run = run;
    d->refused = verdict;
    d->refused_ms = now_ms;
}

/* The run before the present one speaks. These may be its last words; but if it was
 * alive when the present one was, that has a copy of its disk. */
static void hear_former(struct witness_disk *d, int64_t seen_ms, int64_t now_ms)
{
    if (seen_ms > d->run_ms) {
        refuse(d, d->run, WITNESS_TWICE, now_ms);
        d->run = d->former_run;
        d->former_run = 0;
    }
}

enum witness_verdict witness_hear(struct witness *w, uint64_t raft_id,
                                  const struct standing *s, int64_t seen_ms,
                                  int64_t now_ms)
{
    struct witness_disk *d = place_of(w, raft_id);

    d->heard_ms = now_ms;
    if (s->run == d->refused_run) {
        return d->refused;
    }
    if (s->run == d->former_run) {
        hear_former(d, seen_ms, now_ms);
        return WITNESS_SOUND;
    }
    if (s->run != d->run) {
        if ((s->start_term < d->term || s->start_last < d->held) &&
            !PLANTED(disk_believed)) {
            refuse(d, s->run, WITNESS_FORGOT, now_ms);
            return WITNESS_FORGOT;
        }
        d->former_run = d->run;
        d->run = s->run;
        d->run_ms = now_ms;
        w->changed = true;
    }
    remember(w, d, s->term, s->held);
    return WITNESS_SOUND;
}

size_t witness_encode(struct witness *w, uint64_t log_id,
                      uint8_t out[WITNESS_BYTES_MAX])
{
    struct bytes_writer b = {.data = out, .capacity = WITNESS_BYTES_MAX, .len = 32};
    uint64_t count = 0;

    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct witness_disk *d = &w->disks[i];

        if (d->raft_id != 0) {
            bytes_write_u64(&b, d->raft_id);
            bytes_write_u64(&b, d->run);
            bytes_write_u64(&b, d->term);
            bytes_write_u64(&b, d->held);
            count++;
        }
    }
    w->generation++;
    w->changed = false;
    bytes_put_u32(out, WITNESS_MAGIC);
    bytes_put_u64(out + 8, log_id);
    bytes_put_u64(out + 16, w->generation);
    bytes_put_u64(out + 24, count);
    bytes_put_u32(out + 4, crc32c(0, out + 8, b.len - 8));
    return b.len;
}

int witness_write(struct disk disk, const uint8_t *data, size_t len)
{
    return disk.ops->slot_write(disk.ctx, DISK_SLOT_WITNESS,
                                (int)(bytes_get_u64(data + 16) & 1), data, len);
}

enum slot_version witness_version(const uint8_t *data, size_t len)
{
    return slot_version(data, len, WITNESS_MAGIC);
}

/* Takes over what is whole and newer. */
static void decode(struct witness *w, const uint8_t *data, size_t len, uint64_t log_id)
{
    uint64_t count;

    if (len < 32 || bytes_get_u32(data) != WITNESS_MAGIC ||
        bytes_get_u32(data + 4) != crc32c(0, data + 8, len - 8) ||
        bytes_get_u64(data + 8) != log_id ||
        bytes_get_u64(data + 16) <= w->generation) {
        return;
    }
    count = bytes_get_u64(data + 24);
    if (count > MEMBERS_MAX || len != 32 + 32 * count) {
        return;
    }
    *w = (struct witness){.generation = bytes_get_u64(data + 16)};
    for (uint64_t i = 0; i < count; i++) {
        const uint8_t *p = data + 32 + 32 * i;

        w->disks[i] = (struct witness_disk){
            .raft_id = bytes_get_u64(p),
            .run = bytes_get_u64(p + 8),
            .term = bytes_get_u64(p + 16),
            .held = bytes_get_u64(p + 24),
        };
    }
}

int witness_load(struct witness *w, struct disk disk, uint64_t log_id)
{
    *w = (struct witness){.generation = 0};
    for (int copy = 0; copy < 2; copy++) {
        uint8_t data[WITNESS_BYTES_MAX];
        size_t len = sizeof data;
        int rc = disk.ops->slot_read(disk.ctx, DISK_SLOT_WITNESS, copy, data, &len);

        if (rc == HF_OK) {
            decode(w, data, len, log_id);
        } else if (rc != HF_E_MESSAGE_NOT_FOUND && rc != HF_E_TOO_LARGE) {
            return rc;
        }
    }
    return HF_OK;
}
