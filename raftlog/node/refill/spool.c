/* spool.c: see spool.h. */
#include "raftlog/node/refill/spool.h"

#include "proto/check.h"
#include "raftlog/image/stream.h"
#include "raftlog/node/statedir.h"
#include "raftlog/store/page_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <sys/param.h>

#define NOT_SPILLED UINT64_MAX

struct spool {
    struct stream_file file;
    uint64_t read_cached_bytes;
    _Atomic uint64_t written;
    _Atomic uint64_t released;
    _Atomic uint64_t file_from; /* the offset in the stream at which the file begins */
    atomic_bool spills;
    atomic_bool stopped;
    uv_sem_t wake; /* posted after each change that the writer may be waiting for */
    uint8_t ring[];
};

int spool_open(const char *dir, struct spool **out)
{
    char path[STATEDIR_PATH_BYTES];
    struct spool *s;
    int fd;

    (void)snprintf(path, sizeof path, "%s/transfer-out", dir);
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno == ENOSPC || errno == EDQUOT ? HF_E_NO_SPACE : HF_E_IO;
    }
    (void)unlink(path); /* the file lives as long as it is open */
    s = calloc(1, sizeof *s + SPOOL_RING_BYTES);
    if (s == NULL) {
        (void)close(fd); /* Nothing was written, so an error is harmless. */
        return HF_E_MEMORY_LOW;
    }
    s->file.fd = fd;
    s->file_from = NOT_SPILLED;
    CHECK(uv_sem_init(&s->wake, 0) == 0);
    *out = s;
    return HF_OK;
}

void spool_close(struct spool *s)
{
    /* The contents are no longer needed, so an error is harmless. */
    (void)close(s->file.fd);
    uv_sem_destroy(&s->wake);
    free(s);
}

int spool_write(void *spool, const uint8_t *data, size_t len)
{
    struct spool *s = spool;
    int rc;

    while (len > 0 && !s->stopped && !s->spills) {
        size_t at = s->written % SPOOL_RING_BYTES;
        size_t room = SPOOL_RING_BYTES - (size_t)(s->written - s->released);
        size_t n = MIN(len, MIN(room, SPOOL_RING_BYTES - at));

        if (n == 0) {
            uv_sem_wait(&s->wake);
            continue;
        }
        memcpy(s->ring + at, data, n);
        s->written += n;
        data += n;
        len -= n;
    }
    if (s->stopped || len == 0) {
        return s->stopped ? HF_E_CLOSED : HF_OK;
    }
    if (s->file_from == NOT_SPILLED) {
        s->file_from = s->written;
    }
    rc = stream_file_write(&s->file, data, len);
    if (rc == HF_OK) {
        s->written += len;
    }
    return rc;
}

static int read_file(struct spool *s, uint64_t offset, uint8_t *out, size_t len)
{
    for (size_t at = 0; at < len;) {
        ssize_t n = pread(s->file.fd, out + at, len - at, (off_t)(offset + at));

        if (n > 0) {
            at += (size_t)n;
        } else if (n == 0 || errno != EINTR) {
            return HF_E_IO;
        }
    }
    if (page_cache_is_due(&s->read_cached_bytes, len)) {
        page_cache_drop_read(s->file.fd, offset);
    }
    return HF_OK;
}

int spool_read(struct spool *s, uint64_t offset, uint8_t *out, size_t len)
{
    uint64_t file_from = s->file_from;

    CHECK(offset >= s->released);
    CHECK(offset + len <= s->written);
    while (len > 0 && offset < file_from) {
        size_t at = offset % SPOOL_RING_BYTES;
        size_t n = MIN(len, MIN(file_from - offset, SPOOL_RING_BYTES - at));

        memcpy(out, s->ring + at, n);
        offset += n;
        out += n;
        len -= n;
    }
    return len == 0 ? HF_OK : read_file(s, offset - file_from, out, len);
}

uint64_t spool_written_bytes(const struct spool *s)
{
    return s->written;
}

void spool_release(struct spool *s, uint64_t offset)
{
    CHECK(offset >= s->released);
    CHECK(offset <= s->written);
    s->released = offset;
    uv_sem_post(&s->wake);
}

void spool_spill(struct spool *s)
{
    if (!atomic_exchange(&s->spills, true)) {
        uv_sem_post(&s->wake);
    }
}

void spool_stop(struct spool *s)
{
    s->stopped = true;
    uv_sem_post(&s->wake);
}
