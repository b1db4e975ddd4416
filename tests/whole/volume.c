/* volume.c: see volume.h. */
#include "tests/whole/volume.h"
#include "tests/whole/disk.h"
#include "tests/whole/host.h"

#include "proto/check.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

struct nameless {
    int fd;
    ino_t inode; /* 0: there is none. */
};

struct volume {
    uint64_t size_bytes; /* Without what another program has taken. */
    struct nameless backup;
    struct nameless spool;
    bool overflowed;
};

static struct volume volumes[HOSTS_MAX + 1];
static struct verdict *verdict;
static uint64_t walked_bytes;

void volume_init(uint64_t size_bytes, struct verdict *v)
{
    verdict = v;
    for (unsigned host = 1; host <= HOSTS_MAX; host++) {
        volumes[host].size_bytes = size_bytes;
    }
}

int __real_unlink(const char *path);
int __wrap_unlink(const char *path);

/* A node unlinks these files as soon as it has opened them. */
int __wrap_unlink(const char *path)
{
    const char *name = strstr(path, "/transfer-");
    struct stat file;
    struct stat open;

    if (name != NULL && stat(path, &file) == 0) {
        struct volume *v = &volumes[name[-1] - '0'];
        int fd = 0;

        while (fstat(fd, &open) != 0 || open.st_ino != file.st_ino ||
               open.st_dev != file.st_dev) {
            fd++;
            CHECK(fd < 65536);
        }
        *(strcmp(name, "/transfer-out") == 0 ? &v->spool : &v->backup) =
            (struct nameless){fd, file.st_ino};
    }
    return __real_unlink(path);
}

static uint64_t nameless_bytes(struct nameless *file)
{
    struct stat st;

    if (file->inode == 0 || fstat(file->fd, &st) != 0 || st.st_ino != file->inode) {
        file->inode = 0;
        return 0;
    }
    return (uint64_t)st.st_size;
}

void volume_process_ended(unsigned host)
{
    struct simdisk *disk = disk_of_host(host);
    uint64_t unused_segments;

    volumes[host].backup.inode = volumes[host].spool.inode = 0;
    unused_segments = volume_free_bytes(host) / DISK_SEGMENT_BYTES;
    for (uint32_t i = disk->file_count; i-- > 0;) {
        if (disk->files[i].dropped && unused_segments > 0) {
            unused_segments--;
        } else if (disk->files[i].dropped) {
            simdisk_remove(disk, i);
        }
    }
}

static int add_file(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)path;
    (void)ftw;
    walked_bytes += type == FTW_F ? (uint64_t)st->st_blocks * 512 : 0;
    return 0;
}

uint64_t volume_log_bytes(unsigned host)
{
    const struct simdisk *disk = disk_of_host(host);
    uint64_t segments = 1; /* One is kept for reuse. */

    for (uint32_t i = 0; i < disk->file_count; i++) {
        segments += disk->files[i].exists && !disk->files[i].dropped;
    }
    return segments * DISK_SEGMENT_BYTES;
}

uint64_t volume_free_bytes(unsigned host)
{
    struct volume *v = &volumes[host];
    char dir[256];

    walked_bytes =
        volume_log_bytes(host) + nameless_bytes(&v->backup) + nameless_bytes(&v->spool);
    CHECK(nftw(host_dir(host, dir), add_file, 4, FTW_PHYS) == 0);
    if (walked_bytes > v->size_bytes && !v->overflowed) {
        v->overflowed = true;
        violation(verdict,
                  "node %u has written %" PRIu64 " KiB more than its disk holds", host,
                  (walked_bytes - v->size_bytes) >> 10);
    }
    return walked_bytes < v->size_bytes ? v->size_bytes - walked_bytes : 0;
}

void volume_squeeze(unsigned host, uint64_t left_bytes)
{
    const uint64_t free_bytes = volume_free_bytes(host);

    volumes[host].size_bytes -= free_bytes > left_bytes ? free_bytes - left_bytes : 0;
}

void volume_enlarge(unsigned host, uint64_t by_bytes)
{
    volumes[host].size_bytes += by_bytes;
}
