/* scratch.c: see scratch.h. */
#include "broker/daemon/archive/scratch.h"

#include "broker/base/directory.h"
#include "raftlog/raftlog.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#define PREFIX         ".holdfast-replay-"
#define CREATE_RETRIES 8

/* Remove the directories of runs that were killed. */
static void remove_leftovers(const char *parent)
{
    DIR *d = opendir(parent);
    struct dirent *e;

    while (d != NULL && (e = readdir(d)) != NULL) {
        char path[PATH_MAX + NAME_MAX + 2];
        int fd = strncmp(e->d_name, PREFIX, strlen(PREFIX)) == 0
                     ? openat(dirfd(d), e->d_name,
                              O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
                     : -1;

        if (fd < 0) {
            continue;
        }
        if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
            (void)snprintf(path, sizeof path, "%s/%s", parent, e->d_name);
            /* If this fails, the next run removes the directory. */
            (void)directory_remove(path);
        }
        (void)close(fd);
    }
    if (d != NULL) {
        (void)closedir(d);
    }
}

/* Returns the locked directory, or -1 with errno. Another run can take it for a leftover until it
 * is locked, which gives ENOENT. */
static int create_locked(struct scratch *s, const char *parent)
{
    int fd;

    (void)snprintf(s->path, sizeof s->path, "%s/" PREFIX "XXXXXX", parent);
    fd = mkdtemp(s->path) != NULL ? open(s->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                                  : -1;
    /* On a file system without locks, remove_leftovers removes nothing. */
    if (fd >= 0 && flock(fd, LOCK_EX) == 0 && access(s->path, F_OK) != 0) {
        (void)close(fd);
        errno = ENOENT;
        return -1;
    }
    return fd;
}

int scratch_open(struct scratch *s, const char *parent, const struct archive_catalog *c,
                 const struct archive_file *base, struct archive_error *error)
{
    char file[PATH_MAX + ARCHIVE_NAME_BYTES];
    struct raftlog_backup about;

    remove_leftovers(parent);
    s->fd = create_locked(s, parent);
    for (int i = 0; s->fd < 0 && errno == ENOENT && i < CREATE_RETRIES; i++) {
        s->fd = create_locked(s, parent);
    }
    if (s->fd < 0) {
        return archive_fail(error, HF_E_IO,
                            "cannot create a temporary directory in %s: %s: name "
                            "another place with --work",
                            parent, strerror(errno));
    }
    (void)snprintf(s->state, sizeof s->state, "%s/state", s->path);
    (void)snprintf(file, sizeof file, "%s/%s", c->path, base->name);
    return raftlog_import(file, s->state, &about, error->text, sizeof error->text);
}

void scratch_close(struct scratch *s)
{
    if (s->fd >= 0) {
        /* If this fails, the next run removes the directory. */
        (void)directory_remove(s->path);
        (void)close(s->fd);
    }
}
