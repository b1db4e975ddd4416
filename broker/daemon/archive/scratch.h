/* scratch.h: a temporary directory in which a backup from an archive is imported and replayed.
 *
 * Such a state can be large, and a process that is killed cannot remove it. So the owner holds a
 * lock on the directory, and the next run removes every such directory that nobody has locked. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_SCRATCH_H
#define HF_BROKER_DAEMON_ARCHIVE_SCRATCH_H

#include "broker/archive/catalog.h"

struct scratch {
    char path[PATH_MAX];
    char state[PATH_MAX + 8];
    int fd; /* -1: there is no directory. */
};

/* Create the directory in `parent`, and import the backup `base`. Call scratch_close even if this
 * fails. */
int scratch_open(struct scratch *s, const char *parent, const struct archive_catalog *c,
                 const struct archive_file *base, struct archive_error *error);
void scratch_close(struct scratch *s);

#endif
