/* disk.c: see disk.h. */
#include "tests/whole/disk.h"
#include "tests/whole/loop.h"
#include "tests/whole/net.h"
#include "tests/whole/volume.h"

#include "proto/check.h"
#include "raftlog/log/disk_posix.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define BLOCK_MS_MAX 1000 /* Of waits that cannot be cut short when the fault ends. */
#define SLOW_MS    800

static struct {
    struct chance chance;
    struct disk_weather weather;
    struct simdisk disks[NET_HOSTS];
    int64_t sync_ms[NET_HOSTS], read_ms[NET_HOSTS];
    bool fails[NET_HOSTS];  /* the next write */
    bool failed[NET_HOSTS]; /* one did */
} disks;

struct disk_posix {
    uv_loop_t *loop;
    unsigned host;
    struct simdisk *disk;
    void (*closed)(void *ctx);
    void *closed_ctx;
    int64_t write_ms, last_write_ms; /* When one began, and how long the last one took. */
};

void disk_init(uint64_t seed)
{
    disks.chance = chance_of(seed, 'd');
    for (unsigned i = 0; i < NET_HOSTS; i++) {
        simdisk_init(&disks.disks[i], seed + i);
        disks.disks[i].recycles = true;
        disks.disks[i].overlaps = i % 3;
    }
}

void disk_weather(const struct disk_weather *w)
{
    disks.weather = *w;
}

struct simdisk *disk_of_host(unsigned host)
{
    return &disks.disks[host];
}

void disk_fail_next(unsigned host)
{
    disks.fails[host] = true;
}

void disk_delay(unsigned host, int64_t sync_ms, int64_t read_ms)
{
    disks.sync_ms[host] = sync_ms;
    disks.read_ms[host] = read_ms;
    /* Simulated writes take their time one after another, so overlaps would multiply the delay. */
    disks.disks[host].overlaps = sync_ms > 0 ? 0 : host % 3;
    loop_delay_disk(host, sync_ms, read_ms);
}

void disk_heal(unsigned host)
{
    disk_delay(host, 0, 0);
    disks.fails[host] = false;
    disks.disks[host].die_in = 0;
}

bool disk_failed(unsigned host)
{
    return disks.failed[host] || disks.disks[host].died;
}

void disk_crash(unsigned host)
{
    struct simdisk *s = &disks.disks[host];

    simdisk_crash(s);
    s->write = NULL; /* whose they were is gone */
    s->later_count = s->read_count = 0;
    disks.fails[host] = disks.failed[host] = false;
}

/* ---- requests ---- */

static void write_done(void *ctx)
{
    struct disk_posix *d = ctx;

    if (d->disk->write == NULL) {
        return;
    }
    if (disks.fails[d->host]) {
        disks.fails[d->host] = false;
        disks.failed[d->host] = true;
        simdisk_finish_write(d->disk, HF_E_IO);
    } else {
        simdisk_finish_write(d->disk, HF_OK);
    }
}

static void read_done(void *ctx)
{
    struct disk_posix *d = ctx;

    if (d->disk->read_count > 0) {
        simdisk_finish_read(d->disk, HF_OK);
    }
}

static void tell_write(void *ctx)
{
    struct disk_posix *d = ctx;

    if (clockwork_now() - d->write_ms < disks.sync_ms[d->host]) {
        clockwork_after(LOOP_DELAY_STEP_MS, tell_write, d);
        return;
    }
    d->last_write_ms = clockwork_now() - d->write_ms;
    loop_post(d->loop, write_done, d);
}

static void tell_read(void *ctx)
{
    struct disk_posix *d = ctx;

    loop_post(d->loop, read_done, d);
}

static void on_write(void *ctx)
{
    struct disk_posix *d = ctx;
    int64_t us = chance_below(&disks.chance, disks.weather.write_us);

    if (chance_is(&disks.chance, disks.weather.slow)) {
        us += chance_below(&disks.chance, SLOW_MS * 1000);
    }
    d->write_ms = clockwork_now();
    clockwork_after_us(us, tell_write, ctx);
}

static void on_sync(void *ctx)
{
    const struct disk_posix *d = ctx;

    loop_block(chance_below(&disks.chance, disks.weather.write_us) +
               MIN(disks.sync_ms[d->host], BLOCK_MS_MAX) * 1000);
}

static void on_read(void *ctx)
{
    const struct disk_posix *d = ctx;

    clockwork_after_us(chance_below(&disks.chance, disks.weather.write_us) +
                           MIN(disks.read_ms[d->host], BLOCK_MS_MAX) * 1000,
                       tell_read, ctx);
}

/* ---- disk_posix.h ---- */

int disk_posix_open(uv_loop_t *loop, const char *dir, struct disk_posix **out,
                    char *why, size_t size)
{
    struct disk_posix *d = calloc(1, sizeof *d);

    (void)dir;
    (void)why;
    (void)size;
    CHECK(d != NULL);
    d->loop = loop;
    d->host = loop_host(loop);
    d->disk = &disks.disks[d->host];
    d->disk->on_write = on_write;
    d->disk->on_read = on_read;
    d->disk->on_sync = on_sync;
    d->disk->ctx = d;
    *out = d;
    return HF_OK;
}

static void on_closed(void *ctx)
{
    struct disk_posix *d = ctx;

    if (d->closed != NULL) {
        d->closed(d->closed_ctx);
    }
    free(d);
}

void disk_posix_close(struct disk_posix *d, void (*closed)(void *ctx), void *ctx)
{
    d->disk->write = NULL;
    d->disk->later_count = d->disk->read_count = 0;
    d->disk->on_sync = NULL;
    d->closed = closed;
    d->closed_ctx = ctx;
    loop_post(d->loop, on_closed, d);
}

struct disk disk_posix_disk(struct disk_posix *d)
{
    return simdisk_disk(d->disk);
}

int disk_posix_is_empty(struct disk_posix *d, bool *empty)
{
    *empty = simdisk_newest(d->disk) == 0;
    for (int i = 0; i < 2; i++) {
        *empty = *empty && !d->disk->slots[DISK_SLOT_VOTE][i].exists &&
                 !d->disk->slots[DISK_SLOT_SNAPSHOT][i].exists;
    }
    return HF_OK;
}

int disk_posix_clear(struct disk_posix *d)
{
    for (uint32_t i = 0; i < d->disk->file_count; i++) {
        simdisk_remove(d->disk, i);
    }
    d->disk->spare.len = 0;
    memset(d->disk->slots[DISK_SLOT_VOTE], 0, sizeof d->disk->slots[DISK_SLOT_VOTE]);
    memset(d->disk->slots[DISK_SLOT_SNAPSHOT], 0,
           sizeof d->disk->slots[DISK_SLOT_SNAPSHOT]);
    return HF_OK;
}

/* Only people read it. */
uint64_t disk_posix_sync_us(const struct disk_posix *d)
{
    (void)d;
    return 0;
}

int64_t disk_posix_last_write_ms(const struct disk_posix *d)
{
    return d->last_write_ms;
}

uint64_t disk_posix_syncs(const struct disk_posix *d)
{
    return d->disk->writes;
}

int disk_posix_free_bytes(struct disk_posix *d, uint64_t *out)
{
    *out = volume_free_bytes(d->host);
    return HF_OK;
}
