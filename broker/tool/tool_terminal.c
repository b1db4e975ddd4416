/* tool_terminal.c: see tool_terminal.h.
 *
 * A thread copies, not the worker's loop: a terminal that is held by Ctrl-S must stop the
 * commands that print, not the renewal of their leases. */
#include "broker/tool/tool_terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

/* More than a pseudo-terminal holds. A child of a command may print without end. */
#define LAST_READS_MAX 256

struct terminal_relay {
    int real;
    int master;
    int ending; /* an eventfd */
    pthread_t thread;
};

/* False: there was nothing to read. Bytes that a closed terminal refuses are dropped. */
static bool copy_some(const struct terminal_relay *r)
{
    struct pollfd room = {.fd = r->real, .events = POLLOUT};
    char bytes[4096];
    ssize_t len = read(r->master, bytes, sizeof bytes);

    for (ssize_t done = 0; done < len;) {
        ssize_t n = write(r->real, bytes + done, (size_t)(len - done));

        if (n > 0) {
            done += n;
        } else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
            (void)poll(&room, 1, -1); /* the next write tells */
        } else {
            break;
        }
    }
    return len > 0;
}

static void *copy_all(void *ctx)
{
    const struct terminal_relay *r = ctx;
    struct pollfd fds[] = {{.fd = r->master, .events = POLLIN},
                           {.fd = r->ending, .events = POLLIN}};

    while (poll(fds, 2, -1) < 0 || fds[1].revents == 0) {
        (void)copy_some(r); /* poll waits for more */
    }
    for (unsigned i = 0; i < LAST_READS_MAX && copy_some(r); i++) {
    }
    return NULL;
}

/* The end that commands write to: as large as the real terminal, and it changes no byte. */
static int open_slave(const struct terminal_relay *r)
{
    struct termios modes;
    struct winsize size;
    char name[64];
    int slave;

    if (unlockpt(r->master) != 0 || ptsname_r(r->master, name, sizeof name) != 0) {
        return -1;
    }
    slave = open(name, O_RDWR | O_NOCTTY | O_CLOEXEC);
    if (slave >= 0 && tcgetattr(slave, &modes) == 0) {
        cfmakeraw(&modes);
        (void)tcsetattr(slave, TCSANOW, &modes); /* only the looks depend on it */
    }
    if (slave >= 0 && ioctl(r->real, TIOCGWINSZ, &size) == 0) {
        (void)ioctl(slave, TIOCSWINSZ, &size); /* the same */
    }
    return slave;
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

static void release(struct terminal_relay *r)
{
    close_if_open(r->real);
    close_if_open(r->master);
    close_if_open(r->ending);
    free(r);
}

struct terminal_relay *terminal_relay_open(void)
{
    struct terminal_relay *r = isatty(STDOUT_FILENO) ? calloc(1, sizeof *r) : NULL;
    int slave;

    if (r == NULL) {
        return NULL;
    }
    r->real = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    r->master = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);
    r->ending = eventfd(0, EFD_CLOEXEC);
    slave = r->real >= 0 && r->master >= 0 && r->ending >= 0 ? open_slave(r) : -1;
    if (slave < 0 || pthread_create(&r->thread, NULL, copy_all, r) != 0) {
        close_if_open(slave);
        release(r);
        return NULL;
    }
    (void)dup2(slave, STDOUT_FILENO); /* both are open */
    close(slave);
    return r;
}

void terminal_relay_close(struct terminal_relay *relay)
{
    int nowhere;

    if (relay == NULL) {
        return;
    }
    (void)eventfd_write(relay->ending, 1); /* the first write cannot fail */
    (void)pthread_join(relay->thread, NULL);
    nowhere = isatty(relay->real) ? -1 : open("/dev/null", O_WRONLY | O_CLOEXEC);
    (void)dup2(nowhere >= 0 ? nowhere : relay->real, STDOUT_FILENO);
    close_if_open(nowhere);
    release(relay);
}
