/* streams.c: see streams.h. */
#include "broker/base/streams.h"

#include <fcntl.h>
#include <unistd.h>

void streams_occupy(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) == -1) {
            /* The lowest free number is this one. It is open the wrong way. */
            (void)open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
    }
}
