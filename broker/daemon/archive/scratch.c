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

#define PREFIX ".holdfast-replay-"

/* Remove the directories of runs that were killed. A directory without a state is left alone,
 * because its owner may have just created it and not locked it yet. */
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
        if ((faccessat(fd, "state", F_OK, 0) == 0 ||
             faccessat(fd, "state.new", F_OK, 0) == 0) &&
            flock(fd, LOCK_EX | LOCK_NB) == 0) {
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

int scratch_open(struct scratch *s, const char *parent, const struct archive_catalog *c,
                 const struct archive_file *base, struct archive_error *error)
{
    char file[PATH_MAX + ARCHIVE_NAME_BYTES];
    struct raftlog_backup about;

    remove_leftovers(parent);
    (void)snprintf(s->path, sizeof s->path, "%s/" PREFIX "XXXXXX", parent);
    s->fd = mkdtemp(s->path) != NULL ? open(s->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                                     : -1;
    if (s->fd < 0) {
        return archive_fail(error, HF_E_IO,
                            "cannot create a temporary directory in %s: %s: name "
                            "another place with --work",
                            parent, strerror(errno));
    }
    /* A failure is harmless: on a file system without locks, remove_leftovers removes nothing. */
    (void)flock(s->fd, LOCK_EX);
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
