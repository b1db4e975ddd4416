/* poller.c: see poller.h. */
#include "broker/gateway/call/poller.h"

#include "proto/check.h"
#include "proto/client/client.h"

#include <poll.h>
#include <stdlib.h>
#include <utlist.h>

#define RETRY_MS 100 /* after a socket could not be watched for lack of memory */

struct poller_socket {
    uv_poll_t handle;
    struct poller *poller;
    struct poller_socket *next;
    struct pollfd watched;
};

static void on_poll(uv_poll_t *handle, int status, int events)
{
    struct poller_socket *s = handle->data;

    if (status < 0) {
        s->watched.events = 0; /* libuv has stopped the handle */
        s->watched.revents = POLLERR | POLLIN;
    } else {
        s->watched.revents = (short)(((events & UV_READABLE) != 0 ? POLLIN : 0) |
                                     ((events & UV_WRITABLE) != 0 ? POLLOUT : 0));
    }
    s->poller->ready = true;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static struct poller_socket *socket_find(const struct poller *p, int fd)
{
    struct poller_socket *s;

    LL_SEARCH_SCALAR(p->sockets, s, watched.fd, fd);
    return s;
}

/* NULL: out of memory. */
static struct poller_socket *socket_add(struct poller *p, int fd)
{
    struct poller_socket *s = calloc(1, sizeof *s);

    if (s == NULL || uv_poll_init(p->loop, &s->handle, fd) != 0) {
        free(s);
        return NULL;
    }
    s->handle.data = s;
    s->poller = p;
    s->watched.fd = fd;
    LL_PREPEND(p->sockets, s);
    return s;
}

/* libuv must forget a descriptor before it is closed. */
static void socket_forget(void *ctx, int fd)
{
    struct poller *p = ctx;
    struct poller_socket *s = socket_find(p, fd);

    p->changed = true;
    if (s != NULL) {
        LL_DELETE(p->sockets, s);
        uv_close((uv_handle_t *)&s->handle, on_closed);
    }
}

void poller_init(struct poller *p, uv_loop_t *loop, struct hf_client *client)
{
    *p = (struct poller){.loop = loop, .client = client};
    client_on_socket_close(client, socket_forget, p);
}

void poller_done(struct poller *p)
{
    while (p->sockets != NULL) {
        socket_forget(p, p->sockets->watched.fd);
    }
}

void poller_read(struct poller *p)
{
    struct pollfd fds[FINDER_NODES_MAX];
    size_t count = 0;

    if (!p->ready) {
        return;
    }
    for (struct poller_socket *s = p->sockets; s != NULL; s = s->next) {
        CHECK(count < FINDER_NODES_MAX);
        fds[count++] = s->watched;
        s->watched.revents = 0;
    }
    p->ready = false;
    p->was_read = true;
    p->changed = true;
    client_read(p->client, fds, count);
}

static bool has_news(const struct poller *p)
{
    return p->was_read || p->client->next_id != p->written_id;
}

void poller_write(struct poller *p, int64_t now_ms)
{
    if (!p->half_closed && (has_news(p) || now_ms >= p->wake_ms)) {
        p->written_id = p->client->next_id;
        p->was_read = false;
        p->changed = true;
        client_write(p->client);
    }
}

static void watch_sockets(struct poller *p, int64_t now_ms)
{
    struct pollfd fds[FINDER_NODES_MAX];
    int timeout_ms;
    size_t count = client_watch(p->client, fds, &timeout_ms);

    p->changed = false;
    p->wake_ms = timeout_ms < 0 ? INT64_MAX : now_ms + timeout_ms;
    for (size_t i = 0; i < count; i++) {
        struct poller_socket *s = socket_find(p, fds[i].fd);
        int events = ((fds[i].events & POLLIN) != 0 ? UV_READABLE : 0) |
                     ((fds[i].events & POLLOUT) != 0 ? UV_WRITABLE : 0);

        s = s != NULL ? s : socket_add(p, fds[i].fd);
        if (s == NULL) {
            p->wake_ms = now_ms + RETRY_MS;
        } else if (s->watched.events != fds[i].events) {
            s->watched.events = fds[i].events;
            CHECK(uv_poll_start(&s->handle, events, on_poll) == 0);
        }
    }
}

int64_t poller_watch(struct poller *p, int64_t now_ms)
{
    /* A door can change the timers of a subscription without sending a request. */
    if (p->changed || p->client->subscriptions != NULL) {
        watch_sockets(p, now_ms);
    }
    return p->half_closed ? INT64_MAX : has_news(p) ? now_ms : p->wake_ms;
}

void poller_half_close(struct poller *p)
{
    p->half_closed = true;
    for (const struct poller_socket *s = p->sockets; s != NULL; s = s->next) {
        (void)shutdown(s->watched.fd, SHUT_WR); /* an error shows at the next poll */
    }
}
