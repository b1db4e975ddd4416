/* poller.c: see poller.h. */
#include "broker/gateway/call/poller.h"

#include "proto/check.h"
#include "proto/client/embed.h"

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

void poller_touch(struct poller *p)
{
    if (!p->due) {
        p->due = true;
        DL_APPEND2(p->set->due, p, due_prev, due_next);
    }
}

static void untouch(struct poller *p)
{
    if (p->due) {
        p->due = false;
        DL_DELETE2(p->set->due, p, due_prev, due_next);
    }
}

static void on_begin(void *ctx)
{
    poller_touch(ctx);
}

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
    poller_touch(s->poller);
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

    if (s == NULL || uv_poll_init(p->set->loop, &s->handle, fd) != 0) {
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

void poller_init(struct poller *p, struct pollers *set, struct hf_client *client)
{
    *p = (struct poller){.set = set, .client = client, .active_ms = client_now_ms()};
    DL_APPEND(set->all, p);
    poller_touch(p);
    client_on_begin(client, on_begin, p);
    client_on_socket_close(client, socket_forget, p);
}

void poller_done(struct poller *p)
{
    while (p->sockets != NULL) {
        socket_forget(p, p->sockets->watched.fd);
    }
    client_on_begin(p->client, NULL, NULL);
    untouch(p);
    DL_DELETE(p->set->all, p);
}

static void read_one(struct poller *p)
{
    struct pollfd fds[CLIENT_NODES_MAX];
    size_t count = 0;

    if (!p->ready) {
        return;
    }
    for (struct poller_socket *s = p->sockets; s != NULL; s = s->next) {
        CHECK(count < CLIENT_NODES_MAX);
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
    return p->was_read || client_has_news(p->client, p->written_id);
}

static void write_one(struct poller *p, int64_t now_ms)
{
    if (!p->half_closed && (has_news(p) || now_ms >= p->wake_ms)) {
        p->active_ms = has_news(p) ? now_ms : p->active_ms;
        p->written_id = client_next_id(p->client);
        p->was_read = false;
        p->changed = true;
        client_write(p->client);
    }
}

static void watch_sockets(struct poller *p, int64_t now_ms)
{
    struct pollfd fds[CLIENT_NODES_MAX];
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

void pollers_read(struct pollers *set)
{
    for (struct poller *p = set->due; p != NULL; p = p->due_next) {
        read_one(p);
    }
}

static void expect_timeout(const struct poller *p)
{
    if (!p->half_closed && p->wake_ms < p->set->scan_ms) {
        p->set->scan_ms = p->wake_ms;
    }
}

void pollers_write(struct pollers *set, int64_t now_ms)
{
    if (now_ms >= set->scan_ms) {
        set->scan_ms = INT64_MAX;
        for (struct poller *p = set->all; p != NULL; p = p->next) {
            if (now_ms >= p->wake_ms) {
                poller_touch(p);
            } else {
                expect_timeout(p);
            }
        }
    }
    for (struct poller *p = set->due; p != NULL; p = p->due_next) {
        write_one(p, now_ms);
    }
}

int64_t pollers_watch(struct pollers *set, int64_t now_ms)
{
    struct poller *p;
    struct poller *next;
    bool news = false;

    DL_FOREACH_SAFE2(set->due, p, next, due_next)
    {
        /* A door can change the timers of a subscription without sending a request. A
         * consumer tells its client. */
        bool subscribed =
            client_has_subscriptions(p->client) && !client_has_consumers(p->client);

        if (p->changed || subscribed) {
            watch_sockets(p, now_ms);
        }
        expect_timeout(p);
        if (has_news(p)) {
            news = news || !p->half_closed;
        } else if (!subscribed) {
            untouch(p);
        }
    }
    return news ? now_ms : set->scan_ms;
}

void poller_half_close(struct poller *p)
{
    p->half_closed = true;
    for (const struct poller_socket *s = p->sockets; s != NULL; s = s->next) {
        (void)shutdown(s->watched.fd, SHUT_WR); /* an error shows at the next poll */
    }
}

void poller_reopen(struct poller *p, int64_t now_ms)
{
    poller_touch(p);
    client_disconnect(p->client, now_ms, "the gateway is stopping");
    p->half_closed = false;
    p->was_read = true;
}
