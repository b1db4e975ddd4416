/* installed.c: see installed.h. */
#include "broker/base/installed.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

static bool find_beside(const char *program, const char *name, char path[PATH_MAX])
{
    char *file;
    size_t room;

    /* A name without a slash was found on the PATH, not in the working directory. */
    if (strchr(program, '/') == NULL || realpath(program, path) == NULL) {
        return false;
    }
    file = strrchr(path, '/') + 1;
    room = PATH_MAX - (size_t)(file - path);
    return (size_t)snprintf(file, room, "%s", name) < room && access(path, X_OK) == 0;
}

bool installed_program(const char *name, char path[PATH_MAX])
{
    /* In the portable archive /proc/self/exe is the dynamic loader, and the launcher
     * passes its own path as argv[0]. The files beside the loader have the programs'
     * names, but are loaders too. A chroot may have no /proc at all. */
    bool exe_is_loader = getauxval(AT_BASE) == 0;

    return (!exe_is_loader && find_beside("/proc/self/exe", name, path)) ||
           find_beside(program_invocation_name, name, path);
}

const char *installed_time_zones(void)
{
    const char *folder = getenv("TZDIR");

    return folder != NULL && folder[0] != '\0' ? folder : "/usr/share/zoneinfo";
}
