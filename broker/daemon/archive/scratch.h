/* scratch.h: a temporary directory with the state of a base. Its owner holds a lock on it, so the next
 * run can tell the leftovers of a killed one, and removes them. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_SCRATCH_H
#define HF_BROKER_DAEMON_ARCHIVE_SCRATCH_H

#include "broker/archive/catalog.h"

struct scratch {
    char path[PATH_MAX];
    char state[PATH_MAX + 8];
    int fd; /* -1: there is no directory. */
};

/* Create it in `parent`, and import the base. Call scratch_close in either case. */
int scratch_open(struct scratch *s, const char *parent, const struct archive_catalog *c,
                 const struct archive_file *base, struct archive_error *error);
void scratch_close(struct scratch *s);

#endif
