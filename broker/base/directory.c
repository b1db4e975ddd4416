/* directory.c: see directory.h. */
#include "broker/base/directory.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <unistd.h>

static int remove_entry(const char *path, const struct stat *st, int type,
                        struct FTW *where)
{
    (void)st;
    (void)type;
    (void)where;
    return remove(path);
}

/* Without FTW_MOUNT: on overlayfs, a file reports another device than its directory. */
bool directory_remove(const char *path)
{
    return nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0 ||
           (access(path, F_OK) != 0 && errno == ENOENT);
}
