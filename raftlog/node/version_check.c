/* version_check.c: see version_check.h. */
#include "raftlog/node/version_check.h"

#include "proto/later_version.h"
#include "raftlog/log/identity.h"
#include "raftlog/log/scan.h"
#include "raftlog/log/snapmark.h"
#include "raftlog/log/vote.h"
#include "raftlog/node/recovery/seed.h"
#include "raftlog/node/statedir.h"
#include "raftlog/node/members/witness.h"
#include "raftlog/store/roots.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static int refuse(const char *file, char *why, size_t size)
{
    (void)snprintf(why, size, "the file %s was " LATER_VERSION, file);
    return HF_E_VERSION_UNSUPPORTED;
}

/* ---- slots ---- */

struct slot {
    const char *name;
    enum slot_version (*version)(const uint8_t *data, size_t len);
};

static enum slot_version version_of_file(const struct slot *slot, const char *path)
{
    uint8_t data[SLOT_FILE_BYTES_MAX];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len;

    if (fd < 0) {
        return SLOT_NOT_LATER;
    }
    len = read(fd, data, sizeof data);
    (void)close(fd); /* Nothing was written, so an error is harmless. */
    return len > 0 ? slot->version(data, (size_t)len) : SLOT_NOT_LATER;
}

static int check_slot(const struct slot *slot, const char *dir, char *why, size_t size)
{
    char path[STATEDIR_PATH_BYTES];
    int perhaps = 0;

    for (int copy = 0; copy < 2; copy++) {
        enum slot_version version;

        (void)snprintf(path, sizeof path, "%s/%s.%d", dir, slot->name, copy);
        version = version_of_file(slot, path);
        perhaps += version == SLOT_PERHAPS_LATER;
        if (version == SLOT_LATER || perhaps == 2) {
            return refuse(path, why, size);
        }
    }
    return HF_OK;
}

static int check_slots(const char *dir, char *why, size_t size)
{
    static const struct slot slots[] = {{"identity", identity_version},
                                        {"vote", vote_version},
                                        {"snapshot", snapmark_version},
                                        {"witness", witness_version}};
    int rc = HF_OK;

    for (size_t i = 0; rc == HF_OK && i < sizeof slots / sizeof slots[0]; i++) {
        rc = check_slot(&slots[i], dir, why, size);
    }
    return rc;
}

/* ---- the rest ---- */

static int check_seed(const char *dir, char *why, size_t size)
{
    char path[STATEDIR_PATH_BYTES];
    struct seed ignored;

    (void)snprintf(path, sizeof path, "%s/seed", dir);
    return seed_read(dir, &ignored) == HF_E_VERSION_UNSUPPORTED
               ? refuse(path, why, size)
               : HF_OK;
}

static int check_log(struct disk disk, char *why, size_t size)
{
    struct identity id;

    /* The checksums of log records include the disk id, so the log can be checked only if the
     * identity is readable. */
    return identity_load(&disk, &id) == HF_OK ? scan_look(disk, id.disk_id, why, size)
                                              : HF_OK;
}

static int check_checkpoint(const char *dir, char *why, size_t size)
{
    char path[STATEDIR_PATH_BYTES];
    char file[STATEDIR_PATH_BYTES + sizeof "/checkpoint"];
    uint8_t roots[ROOTS_BYTES];
    uint64_t number;
    uint64_t index;
    uint64_t term;

    if (statedir_look(dir, &number) != HF_OK || number == 0) {
        return HF_OK;
    }
    statedir_path(dir, number, path);
    (void)snprintf(file, sizeof file, "%s/checkpoint", path);
    return roots_load(path, roots, &index, &term) == HF_E_VERSION_UNSUPPORTED
               ? refuse(file, why, size)
               : HF_OK;
}

int version_check(const char *dir, struct disk disk, char *why, size_t size)
{
    int rc = check_slots(dir, why, size);

    if (rc == HF_OK) {
        rc = check_seed(dir, why, size);
    }
    if (rc == HF_OK) {
        rc = check_checkpoint(dir, why, size);
    }
    return rc == HF_OK ? check_log(disk, why, size) : rc;
}
