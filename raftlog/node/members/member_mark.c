/* member_mark.c: see member_mark.h. */
#include "raftlog/node/members/member_mark.h"

#include "proto/status.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool member_mark_exists(const char *path)
{
    return access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

/* Sync the file's directory, so that the new name survives a loss of power. */
static int sync_folder_of(const char *path)
{
    char folder[PATH_MAX];
    char *slash;
    int fd;
    int rc;

    (void)snprintf(folder, sizeof folder, "%s", path);
    slash = strrchr(folder, '/');
    if (slash == NULL) {
        (void)snprintf(folder, sizeof folder, ".");
    } else {
        slash[slash == folder ? 1 : 0] = '\0';
    }
    fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return HF_E_IO;
    }
    rc = fsync(fd) == 0 ? HF_OK : HF_E_IO;
    (void)close(fd); /* Nothing was written, so an error is harmless. */
    return rc;
}

int member_mark_write(const char *path, const struct identity *id)
{
    char text[512];
    int len =
        snprintf(text, sizeof text,
                 "Node %" PRIu64 " of the Holdfast cluster \"%s\" (%016" PRIx64 ").\n"
                 "While this file exists, this node does not bootstrap another "
                 "cluster, even if its\n"
                 "data directory is empty because its disk is not mounted.\n",
                 id->node, id->cluster, id->cluster_id);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    bool ok;

    if (fd < 0) {
        if (errno == EEXIST) {
            return HF_OK;
        }
        return errno == ENOSPC || errno == EDQUOT ? HF_E_NO_SPACE : HF_E_IO;
    }
    ok = write(fd, text, (size_t)len) == (ssize_t)len && fsync(fd) == 0;
    ok = close(fd) == 0 && ok;
    return ok ? sync_folder_of(path) : HF_E_IO;
}

static bool is_at_or_above(const char *folder, const char *path)
{
    size_t len = strlen(folder);

    while (len > 1 && folder[len - 1] == '/') {
        len--;
    }
    return len > 1 && strncmp(folder, path, len) == 0 &&
           (path[len] == '/' || path[len] == '\0');
}

/* A directory counts as mounted only if it is on another device than its parent. The mount table
 * would mislead, because a service's sandbox bind-mounts directories of the system disk onto
 * themselves. */
static bool is_mounted(const char *folder)
{
    char above[PATH_MAX + 3];
    struct stat own;
    struct stat other;

    (void)snprintf(above, sizeof above, "%s/..", folder);
    return stat(folder, &own) != 0 || stat(above, &other) != 0 ||
           own.st_dev != other.st_dev;
}

bool member_mark_disk_missing(const char *fstab, const char *dir, char *mount_point,
                              size_t size)
{
    char whole[PATH_MAX];
    char line[4096];
    struct mntent entry;
    bool missing = false;
    FILE *table = realpath(dir, whole) != NULL ? setmntent(fstab, "re") : NULL;

    while (table != NULL && !missing &&
           getmntent_r(table, &entry, line, sizeof line) != NULL) {
        missing = is_at_or_above(entry.mnt_dir, whole) &&
                  hasmntopt(&entry, "bind") == NULL &&
                  hasmntopt(&entry, "rbind") == NULL && !is_mounted(entry.mnt_dir);
        if (missing) {
            (void)snprintf(mount_point, size, "%s", entry.mnt_dir);
        }
    }
    if (table != NULL) {
        (void)endmntent(table);
    }
    return missing;
}
