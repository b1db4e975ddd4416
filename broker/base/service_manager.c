/* service_manager.c: see service_manager.h. */
#include "broker/base/service_manager.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

void service_manager_tell(const char *lines)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t len = path != NULL ? strlen(path) : 0;
    int fd;

    if (len == 0 || len >= sizeof to.sun_path) {
        return;
    }
    memcpy(to.sun_path, path, len);
    if (path[0] == '@') {
        to.sun_path[0] = '\0'; /* a name that is no file */
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    /* Nothing could be done about a failure: systemd ends the service when it waits in vain. */
    (void)sendto(fd, lines, strlen(lines), MSG_NOSIGNAL | MSG_DONTWAIT,
                 (struct sockaddr *)&to,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    (void)close(fd);
}

/* Child processes inherit both variables. SYSTEMD_EXEC_PID exists from systemd 248 on. */
bool service_manager_is_parent(void)
{
    const char *pid = getenv("SYSTEMD_EXEC_PID");

    if (pid != NULL) {
        return strtol(pid, NULL, 10) == getpid();
    }
    return getenv("INVOCATION_ID") != NULL && getppid() == 1;
}
