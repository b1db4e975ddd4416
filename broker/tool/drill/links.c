/* links.c: see links.h. */
#include "broker/tool/drill/links.h"

#include "broker/base/address.h"
#include "proto/bytes.h"
#include "proto/status.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define LINKS_MAX    128u
#define BUFFER_BYTES 16384u
/* A relay learns who has dialed from the first message of the dialer, which has its node
 * number at this offset (PROOF in raftlog/peer/handshake.h). */
#define DIALER_OFFSET 12u
#define HEAD_BYTES    (DIALER_OFFSET + 2)

/* One socket, and what was read from it but not yet written to the other. */
struct side {
    int fd;
    size_t from;
    size_t to;
    uint8_t bytes[BUFFER_BYTES];
};

struct link {
    struct side sides[2]; /* The dialer, and the node that it wants. */
    unsigned target;
    uint8_t head[HEAD_BYTES];
    size_t head_len;
};

struct links {
    pthread_t thread;
    pthread_mutex_t lock; /* The thread releases it only while it waits. */
    int wake;
    bool stopping;
    unsigned isolated;
    int listeners[LINKS_NODES];
    uint16_t ports[LINKS_NODES];
    struct link *links[LINKS_MAX];
};

static bool is_cut(const struct links *l, const struct link *link)
{
    return l->isolated != 0 &&
           (link->target == l->isolated ||
            (link->head_len == HEAD_BYTES &&
             bytes_get_u16(link->head + DIALER_OFFSET) == l->isolated));
}

static void drop(struct link **slot)
{
    (void)close((*slot)->sides[0].fd);
    (void)close((*slot)->sides[1].fd);
    free(*slot);
    *slot = NULL;
}

static void accept_link(struct links *l, unsigned index)
{
    struct sockaddr_in target = {.sin_family = AF_INET,
                                 .sin_port = htons(l->ports[index]),
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = accept4(l->listeners[index], NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    struct link **slot = l->links;
    struct link *link;
    int one = 1;

    while (slot < l->links + LINKS_MAX && *slot != NULL) {
        slot++;
    }
    link = fd >= 0 && slot < l->links + LINKS_MAX ? calloc(1, sizeof *link) : NULL;
    if (link == NULL) {
        if (fd >= 0) {
            (void)close(fd); /* The node dials again. */
        }
        return;
    }
    *slot = link;
    link->target = index + 1;
    link->sides[0].fd = fd;
    link->sides[1].fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    for (int i = 0; i < 2; i++) {
        (void)setsockopt(link->sides[i].fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    }
    if (connect(link->sides[1].fd, (struct sockaddr *)&target, sizeof target) != 0 &&
        errno != EINPROGRESS) {
        drop(slot);
    }
}

static bool must_wait(ssize_t result)
{
    return result < 0 && (errno == EAGAIN || errno == EINTR);
}

/* Move bytes from side `i` to the other. False: the connection has ended. */
static bool relay(const struct links *l, struct link *link, int i)
{
    struct side *s = &link->sides[i];
    ssize_t n;

    if (s->from == s->to) {
        n = recv(s->fd, s->bytes, sizeof s->bytes, 0);
        if (n <= 0) {
            return must_wait(n);
        }
        s->from = 0;
        s->to = (size_t)n;
        for (size_t k = 0; i == 0 && k < s->to && link->head_len < HEAD_BYTES; k++) {
            link->head[link->head_len++] = s->bytes[k];
        }
    }
    if (is_cut(l, link)) {
        return true;
    }
    n = send(link->sides[1 - i].fd, s->bytes + s->from, s->to - s->from, MSG_NOSIGNAL);
    s->from += n > 0 ? (size_t)n : 0;
    return n >= 0 || must_wait(n);
}

static struct pollfd wanted(const struct links *l, const struct link *link, int i)
{
    struct pollfd fd = {.fd = -1};

    if (link != NULL && !is_cut(l, link)) {
        const struct side *own = &link->sides[i];
        const struct side *other = &link->sides[1 - i];

        fd.events = (short)((own->from == own->to ? POLLIN : 0) |
                            (other->from < other->to ? POLLOUT : 0));
        fd.fd = fd.events != 0 ? own->fd : -1;
    }
    return fd;
}

static void *run(void *ctx)
{
    struct links *l = ctx;
    struct pollfd fds[1 + LINKS_NODES + 2 * LINKS_MAX];
    struct pollfd *sides = fds + 1 + LINKS_NODES;
    eventfd_t count;

    pthread_mutex_lock(&l->lock);
    while (!l->stopping) {
        size_t used = 0;

        fds[0] = (struct pollfd){.fd = l->wake, .events = POLLIN};
        for (unsigned i = 0; i < LINKS_NODES; i++) {
            fds[1 + i] = (struct pollfd){.fd = l->listeners[i], .events = POLLIN};
        }
        for (size_t i = 0; i < LINKS_MAX; i++) {
            sides[2 * i] = wanted(l, l->links[i], 0);
            sides[2 * i + 1] = wanted(l, l->links[i], 1);
            used = l->links[i] != NULL ? i + 1 : used;
        }
        pthread_mutex_unlock(&l->lock);
        (void)poll(fds, 1 + LINKS_NODES + 2 * used, -1);
        pthread_mutex_lock(&l->lock);
        if (fds[0].revents != 0) {
            (void)eventfd_read(l->wake, &count);
        }
        for (size_t i = 0; i < used; i++) {
            if ((sides[2 * i].revents | sides[2 * i + 1].revents) != 0 &&
                !is_cut(l, l->links[i]) &&
                (!relay(l, l->links[i], 0) || !relay(l, l->links[i], 1))) {
                drop(&l->links[i]);
            }
        }
        for (unsigned i = 0; i < LINKS_NODES; i++) {
            if (fds[1 + i].revents != 0 && l->listeners[i] >= 0) {
                accept_link(l, i);
            }
        }
    }
    pthread_mutex_unlock(&l->lock);
    return NULL;
}

/* Release the lock, and let the thread see what has changed. */
static void publish(struct links *l)
{
    pthread_mutex_unlock(&l->lock);
    (void)eventfd_write(l->wake, 1);
}

struct links *links_start(void)
{
    struct links *l = calloc(1, sizeof *l);

    if (l == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < LINKS_NODES; i++) {
        l->listeners[i] = -1;
    }
    pthread_mutex_init(&l->lock, NULL);
    l->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (l->wake < 0 || pthread_create(&l->thread, NULL, run, l) != 0) {
        (void)close(l->wake);
        free(l);
        return NULL;
    }
    return l;
}

bool links_open(struct links *l, unsigned node, const char *address, const char *target)
{
    char why[128];
    struct sockets bound;
    int fd;

    if (address_bind(address, &bound, why, sizeof why) != HF_OK) {
        return false;
    }
    fd = bound.fd[0]; /* The address is numeric, so there is one. */
    if (listen(fd, SOMAXCONN) != 0) {
        (void)close(fd);
        return false;
    }
    pthread_mutex_lock(&l->lock);
    l->listeners[node - 1] = fd;
    l->ports[node - 1] = (uint16_t)strtoul(strrchr(target, ':') + 1, NULL, 10);
    publish(l);
    return true;
}

void links_close(struct links *l, unsigned node)
{
    pthread_mutex_lock(&l->lock);
    if (l->listeners[node - 1] >= 0) {
        /* Closing alone would leave it listening while the thread is in poll. */
        (void)shutdown(l->listeners[node - 1], SHUT_RDWR);
        (void)close(l->listeners[node - 1]);
    }
    l->listeners[node - 1] = -1;
    publish(l);
}

void links_isolate(struct links *l, unsigned node)
{
    pthread_mutex_lock(&l->lock);
    l->isolated = node;
    publish(l);
}

void links_stop(struct links *l)
{
    if (l == NULL) {
        return;
    }
    pthread_mutex_lock(&l->lock);
    l->stopping = true;
    publish(l);
    pthread_join(l->thread, NULL);
    for (unsigned node = 1; node <= LINKS_NODES; node++) {
        links_close(l, node);
    }
    for (unsigned i = 0; i < LINKS_MAX; i++) {
        if (l->links[i] != NULL) {
            drop(&l->links[i]);
        }
    }
    (void)close(l->wake);
    pthread_mutex_destroy(&l->lock);
    free(l);
}
