/* posix.c: see posix.h. */
#include "tests/whole/posix.h"
#include "tests/whole/net.h"

#include "proto/check.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define FIRST_FD (1 << 20)
#define FDS_MAX  4096

struct fd {
    bool used;
    bool blocks;
    struct end *end; /* NULL before connect */
    struct task *waiter;
};

static struct {
    struct chance chance;
    uint64_t without;
    unsigned threads;
    struct fd fds[FDS_MAX];
    int next;
} posix;

void posix_init(uint64_t seed, uint64_t without)
{
    posix.chance = chance_of(seed, 'r');
    posix.without = without;
}

/* ---- time and chance ---- */

int __real_clock_gettime(clockid_t clock, struct timespec *out);
int __wrap_clock_gettime(clockid_t clock, struct timespec *out);
ssize_t __wrap_getrandom(void *data, size_t len, unsigned flags);

int __wrap_clock_gettime(clockid_t clock, struct timespec *out)
{
    int64_t us = clockwork_us();

    if (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC) {
        return __real_clock_gettime(clock, out);
    }
    us += clock == CLOCK_REALTIME ? POSIX_WALL_MS * 1000 : 0;
    *out = (struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
    return 0;
}

ssize_t __wrap_getrandom(void *data, size_t len, unsigned flags)
{
    uint8_t *to = data;

    (void)flags;
    for (size_t i = 0; i < len; i++) {
        to[i] = (uint8_t)(chance_draw(&posix.chance) >> 32);
    }
    return (ssize_t)len;
}

/* ---- threads ---- */

struct thread {
    void *(*run)(void *arg);
    void *arg;
    struct task *task;
    struct task *joiner;
};

int __wrap_pthread_create(pthread_t *out, const pthread_attr_t *attributes,
                          void *(*run)(void *arg), void *arg);
int __wrap_pthread_timedjoin_np(pthread_t thread, void **result,
                                const struct timespec *until);

static void thread_main(void *ctx)
{
    struct thread *t = ctx;

    (void)t->run(t->arg);
    if (t->joiner != NULL) {
        task_wake(t->joiner);
    }
}

static void no_thread(void *ctx)
{
    (void)ctx;
}

int __wrap_pthread_create(pthread_t *out, const pthread_attr_t *attributes,
                          void *(*run)(void *arg), void *arg)
{
    struct thread *t = calloc(1, sizeof *t);
    bool left_out = (posix.without >> posix.threads++ & 1) != 0;

    (void)attributes;
    CHECK(t != NULL);
    t->run = run;
    t->arg = arg;
    t->task = task_start(left_out ? no_thread : thread_main, t);
    *out = (pthread_t)(uintptr_t)t;
    return 0;
}

int __wrap_pthread_timedjoin_np(pthread_t thread, void **result,
                                const struct timespec *until)
{
    struct thread *t = (struct thread *)(uintptr_t)thread;
    int64_t until_us =
        ((int64_t)until->tv_sec * 1000 - POSIX_WALL_MS) * 1000 + until->tv_nsec / 1000;

    (void)result;
    while (!task_ended(t->task)) {
        if (clockwork_us() >= until_us) {
            t->joiner = NULL;
            return ETIMEDOUT;
        }
        t->joiner = task_current();
        task_wait(until_us);
    }
    return 0;
}

/* ---- sockets ---- */

int __real_close(int fd);
int __real_connect(int fd, const struct sockaddr *address, socklen_t len);
int __real_setsockopt(int fd, int level, int name, const void *value, socklen_t len);
int __real_getsockopt(int fd, int level, int name, void *value, socklen_t *len);
int __real_getpeername(int fd, struct sockaddr *address, socklen_t *len);
ssize_t __real_send(int fd, const void *data, size_t len, int flags);
ssize_t __real_recv(int fd, void *data, size_t len, int flags);
int __real_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

int __wrap_socket(int domain, int type, int protocol);
int __wrap_close(int fd);
int __wrap_connect(int fd, const struct sockaddr *address, socklen_t len);
int __wrap_setsockopt(int fd, int level, int name, const void *value, socklen_t len);
int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *len);
int __wrap_getpeername(int fd, struct sockaddr *address, socklen_t *len);
ssize_t __wrap_send(int fd, const void *data, size_t len, int flags);
ssize_t __wrap_recv(int fd, void *data, size_t len, int flags);
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

static struct fd *fd_of(int fd)
{
    return fd >= FIRST_FD ? &posix.fds[fd - FIRST_FD] : NULL;
}

static void on_notify(void *ctx)
{
    struct fd *f = ctx;

    if (f->waiter != NULL) {
        task_wake(f->waiter);
    }
}

int __wrap_socket(int domain, int type, int protocol)
{
    (void)domain;
    (void)protocol;
    for (int tries = 0; tries < FDS_MAX; tries++) {
        int i = posix.next++ % FDS_MAX;

        if (!posix.fds[i].used) {
            posix.fds[i] =
                (struct fd){.used = true, .blocks = (type & SOCK_NONBLOCK) == 0};
            return FIRST_FD + i;
        }
    }
    errno = EMFILE;
    return -1;
}

int __wrap_close(int fd)
{
    struct fd *f = fd_of(fd);

    if (f == NULL) {
        return __real_close(fd);
    }
    CHECK(f->used);
    if (f->end != NULL) {
        net_close(f->end);
    }
    *f = (struct fd){0};
    return 0;
}

/* Until it is ready for one of these events. */
static short ready(const struct fd *f, short events)
{
    short now = 0;

    if (f->end == NULL || net_connecting(f->end)) {
        return 0;
    }
    now |= net_readable(f->end) ? POLLIN : 0;
    now |= net_writable(f->end) ? POLLOUT : 0;
    return (short)((now & events) | (net_error(f->end) != 0 ? POLLERR : 0));
}

static void wait_for(struct fd *f, short events)
{
    while (ready(f, events) == 0) {
        f->waiter = task_current();
        task_wait(INT64_MAX);
    }
    f->waiter = NULL;
}

int __wrap_connect(int fd, const struct sockaddr *address, socklen_t len)
{
    struct fd *f = fd_of(fd);

    if (f == NULL) {
        return __real_connect(fd, address, len);
    }
    f->end = net_connect(
        NET_CLIENTS,
        ntohs(((const struct sockaddr_in *)(const void *)address)->sin_port), on_notify,
        f);
    if (!f->blocks) {
        errno = EINPROGRESS;
        return -1;
    }
    wait_for(f, POLLOUT);
    errno = net_error(f->end);
    return errno != 0 ? -1 : 0;
}

int __wrap_setsockopt(int fd, int level, int name, const void *value, socklen_t len)
{
    return fd_of(fd) != NULL ? 0 : __real_setsockopt(fd, level, name, value, len);
}

int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *len)
{
    const struct fd *f = fd_of(fd);

    if (f == NULL) {
        return __real_getsockopt(fd, level, name, value, len);
    }
    CHECK(level == SOL_SOCKET && name == SO_ERROR);
    *(int *)value = net_error(f->end);
    return 0;
}

int __wrap_getpeername(int fd, struct sockaddr *address, socklen_t *len)
{
    struct sockaddr_in in = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    if (fd_of(fd) == NULL) {
        return __real_getpeername(fd, address, len);
    }
    memcpy(address, &in, sizeof in);
    *len = sizeof in;
    return 0;
}

ssize_t __wrap_send(int fd, const void *data, size_t len, int flags)
{
    struct fd *f = fd_of(fd);
    ssize_t n;

    if (f == NULL) {
        return __real_send(fd, data, len, flags);
    }
    while ((n = net_send(f->end, data, len)) == 0 && f->blocks) {
        wait_for(f, POLLOUT);
    }
    if (n <= 0) {
        errno = n < 0 ? (int)-n : EAGAIN;
        return -1;
    }
    return n;
}

ssize_t __wrap_recv(int fd, void *data, size_t len, int flags)
{
    struct fd *f = fd_of(fd);
    ssize_t n;

    if (f == NULL) {
        return __real_recv(fd, data, len, flags);
    }
    while ((n = net_receive(f->end, data, len)) == -EAGAIN && f->blocks &&
           (flags & MSG_DONTWAIT) == 0) {
        wait_for(f, POLLIN);
    }
    if (n < 0) {
        errno = (int)-n;
        return -1;
    }
    return n;
}

static int poll_once(struct pollfd *fds, nfds_t count)
{
    int n = 0;

    for (nfds_t i = 0; i < count; i++) {
        fds[i].revents = 0;
        if (fds[i].fd >= 0) {
            fds[i].revents = ready(fd_of(fds[i].fd), fds[i].events);
        }
        n += fds[i].revents != 0;
    }
    return n;
}

static void poll_waiter(const struct pollfd *fds, nfds_t count, struct task *t)
{
    for (nfds_t i = 0; i < count; i++) {
        if (fds[i].fd >= 0) {
            fd_of(fds[i].fd)->waiter = t;
        }
    }
}

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    int64_t until_us =
        timeout_ms < 0 ? INT64_MAX : clockwork_us() + (int64_t)timeout_ms * 1000;
    int n;

    if (task_current() == NULL && (count == 0 || fd_of(fds[0].fd) == NULL)) {
        return __real_poll(fds, count, timeout_ms);
    }
    while ((n = poll_once(fds, count)) == 0 && clockwork_us() < until_us) {
        poll_waiter(fds, count, task_current());
        task_wait(until_us);
        poll_waiter(fds, count, NULL);
    }
    return n;
}
