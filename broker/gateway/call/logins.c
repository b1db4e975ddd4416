/* logins.c: see logins.h. */
#include "broker/gateway/call/logins.h"

#include "proto/check.h"
#include "proto/client/client.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define TOKEN_BYTES 300u
#define IDLE_MS     60000
#define DOZE_TURNS  32u /* without work for a lane */

struct login_client {
    char token[TOKEN_BYTES]; /* "" = the gateway's own */
    bool lane;               /* only for what waits */
    struct hf_client *client;
    int64_t used_ms;
    /* Between two turns. */
    uint64_t turned_id; /* client->next_id when the last one began */
    int64_t wake_ms;
    size_t first_fd, fds;
    unsigned quiet_turns;
    bool dozes;
    int dozing_fd;
};

struct logins {
    const char *cluster;
    const struct hf_options *options;
    bool auth;
    struct login_client clients[LOGINS_MAX]; /* the first is the gateway's own */
    size_t count;
    bool stopping;
    int epoll_fd;             /* of the lanes that doze; -1: none can */
    const struct pollfd *fds; /* of the last watch; the first is epoll_fd */
};

static struct hf_client *find_lane(void *ctx, struct hf_client *client);

static int add(struct logins *l, const char *token, bool lane, struct hf_client **out,
               struct hf_error *error)
{
    struct login_client *new = &l->clients[l->count];
    struct hf_options options = *l->options;
    const char *line = strchr(token, '\n');
    char *user = NULL;
    int rc;

    CHECK(l->count < LOGINS_MAX);
    *new = (struct login_client){.lane = lane, .used_ms = client_now_ms()};
    if (line != NULL) {
        user = strndup(token, (size_t)(line - token));
        if (user == NULL) {
            return client_out_of_memory(error);
        }
        options.user = user;
        options.password = line + 1;
        options.token = NULL;
    } else if (token[0] != '\0') {
        options.user = NULL;
        options.password = NULL;
        options.token = token;
    }
    rc = hf_client_open(l->cluster, &options, &new->client, error);
    free(user);
    if (rc != HF_OK) {
        return rc;
    }
    memcpy(new->token, token, strlen(token) + 1);
    if (l->auth && token[0] != '\0') {
        client_demand_login(new->client);
    }
    if (!lane) {
        client_set_lanes(new->client, find_lane, l);
    }
    l->count++;
    *out = new->client;
    return HF_OK;
}

int logins_open(const char *cluster, const struct hf_options *options, bool auth,
                struct logins **out, struct hf_error *error)
{
    struct logins *l = calloc(1, sizeof *l);
    struct hf_client *own;
    int rc;

    if (l == NULL) {
        return client_out_of_memory(error);
    }
    l->cluster = cluster;
    l->options = options;
    l->auth = auth;
    rc = add(l, "", false, &own, error);
    if (rc != HF_OK) {
        free(l);
        return rc;
    }
    l->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    *out = l;
    return HF_OK;
}

void logins_close(struct logins *l)
{
    if (l == NULL) {
        return;
    }
    for (size_t i = 0; i < l->count; i++) {
        hf_client_close(l->clients[i].client);
    }
    if (l->epoll_fd >= 0) {
        (void)close(l->epoll_fd); /* nothing was written to it */
    }
    free(l);
}

/* ---- dozing ---- */

/* Only a lane with one socket that has nothing to write. The owner of a subscription changes
 * its lane without asking for it again, so such a lane stays awake. */
static void doze(const struct logins *l, struct login_client *c,
                 const struct pollfd *fds)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c->client};

    if (c->lane && c->client->subscriptions == NULL && c->fds == 1 &&
        fds->events == POLLIN &&
        epoll_ctl(l->epoll_fd, EPOLL_CTL_ADD, fds->fd, &event) == 0) {
        c->dozes = true;
        c->dozing_fd = fds->fd;
        c->fds = 0;
    }
}

/* Before the client is used: it may close its socket. */
static void rouse(const struct logins *l, struct login_client *c)
{
    if (c->dozes) {
        CHECK(epoll_ctl(l->epoll_fd, EPOLL_CTL_DEL, c->dozing_fd, NULL) == 0);
    }
    c->dozes = false;
    c->quiet_turns = 0;
}

static struct login_client *entry_of(struct logins *l, const struct hf_client *client)
{
    struct login_client *c = l->clients;

    while (c->client != client) {
        c++;
    }
    return c;
}

/* The next turn reads them. */
static void rouse_readable(struct logins *l)
{
    struct epoll_event events[LOGINS_MAX];
    int count = epoll_wait(l->epoll_fd, events, LOGINS_MAX, 0);

    for (int i = 0; i < count; i++) {
        rouse(l, entry_of(l, events[i].data.ptr));
    }
}

/* ---- which client ---- */

static void drop(struct logins *l, size_t i)
{
    rouse(l, &l->clients[i]);
    hf_client_close(l->clients[i].client);
    l->clients[i] = l->clients[--l->count];
}

/* Something is under way on it, or on a lane of its login: then it will be needed. */
static bool is_busy(const struct logins *l, const struct login_client *c)
{
    bool busy = client_waits(c->client) > 0;

    for (size_t i = 1; !c->lane && !busy && i < l->count; i++) {
        busy = l->clients[i].lane && strcmp(l->clients[i].token, c->token) == 0 &&
               client_waits(l->clients[i].client) > 0;
    }
    return busy;
}

/* Close what was idle for so long; at least one, if that is possible. But not `needed`. */
static void make_room(struct logins *l, int64_t now_ms, const struct hf_client *needed)
{
    size_t oldest = 0;

    for (size_t i = l->count; i-- > 1;) {
        if (l->clients[i].client == needed || is_busy(l, &l->clients[i])) {
            continue;
        }
        if (now_ms - l->clients[i].used_ms >= IDLE_MS) {
            drop(l, i);
            oldest = 0;
        } else if (oldest == 0 || l->clients[i].used_ms < l->clients[oldest].used_ms) {
            oldest = i;
        }
    }
    if (l->count == LOGINS_MAX && oldest > 0) {
        drop(l, oldest);
    }
}

/* Of the same login, with room for one more. Without memory or room for such a client the
 * other one does it as well as it can. */
static struct hf_client *find_lane(void *ctx, struct hf_client *client)
{
    struct logins *l = ctx;
    const struct login_client *of = entry_of(l, client);
    char token[TOKEN_BYTES];

    for (size_t i = 1; i < l->count; i++) {
        struct login_client *lane = &l->clients[i];

        if (lane->lane && strcmp(lane->token, of->token) == 0 &&
            client_waits(lane->client) < LOGINS_LANE) {
            rouse(l, lane);
            lane->used_ms = client_now_ms();
            lane->turned_id = 0; /* something is about to begin */
            return lane->client;
        }
    }
    memcpy(token, of->token, sizeof token); /* it may move */
    if (l->count == LOGINS_MAX) {
        make_room(l, client_now_ms(), client);
    }
    if (l->count < LOGINS_MAX) {
        (void)add(l, token, true, &client, NULL); /* else it stays as it is */
    }
    return client;
}

struct hf_client *logins_own(const struct logins *l)
{
    return l->clients[0].client;
}

size_t logins_count(const struct logins *l)
{
    return l->count;
}

struct hf_client *logins_find(struct logins *l, const char *token,
                              struct hf_error *error)
{
    int64_t now_ms = client_now_ms();
    struct hf_client *new;

    if (token == NULL && l->auth) {
        (void)client_error(error, HF_E_AUTH_FAILED,
                           "log in: send the header Authorization: Bearer TOKEN");
        return NULL;
    }
    if (token == NULL) {
        return l->clients[0].client;
    }
    for (size_t i = 1; i < l->count; i++) {
        if (!l->clients[i].lane && strcmp(l->clients[i].token, token) == 0) {
            l->clients[i].used_ms = now_ms;
            return l->clients[i].client;
        }
    }
    if (token[0] == '\0' || strlen(token) >= TOKEN_BYTES) {
        (void)client_error(error, HF_E_AUTH_FAILED, "this is no token");
        return NULL;
    }
    make_room(l, now_ms, NULL);
    if (l->count == LOGINS_MAX) {
        (void)client_error(
            error, HF_E_RATE_LIMITED,
            "all %u connections to the cluster are in use: try again in a "
            "moment",
            LOGINS_MAX);
        return NULL;
    }
    return add(l, token, false, &new, error) == HF_OK ? new : NULL;
}

/* ---- turns ---- */

/* A call was begun or an answer was read since it last wrote, or it is time. */
static bool is_due(const struct login_client *c, int64_t now_ms)
{
    return (!c->dozes && c->client->next_id != c->turned_id) || now_ms >= c->wake_ms;
}

static bool has_events(const struct logins *l, const struct login_client *c)
{
    for (size_t i = 0; i < c->fds; i++) {
        if (l->fds[c->first_fd + i].revents != 0) {
            return true;
        }
    }
    return false;
}

void logins_stop_waiting(struct logins *l)
{
    l->stopping = true;
}

void logins_read(struct logins *l)
{
    if (l->fds[0].revents != 0) {
        rouse_readable(l);
    }
    for (size_t i = 0; i < l->count; i++) {
        struct login_client *c = &l->clients[i];

        if (has_events(l, c)) {
            c->turned_id = 0;
            client_read(c->client, l->fds + c->first_fd, c->fds);
        }
    }
}

void logins_write(struct logins *l)
{
    int64_t now_ms = client_now_ms();

    for (size_t i = l->count; l->stopping && i-- > 1;) {
        if (l->clients[i].lane && l->clients[i].client->subscriptions == NULL) {
            drop(l, i);
        }
    }
    for (size_t i = 0; i < l->count; i++) {
        struct login_client *c = &l->clients[i];

        if (is_due(c, now_ms)) {
            rouse(l, c);
            c->turned_id = c->client->next_id;
            client_write(c->client);
        }
    }
}

static void watch(const struct logins *l, struct login_client *c, struct pollfd *fds,
                  int64_t now_ms)
{
    int wake_ms;

    c->fds = client_watch(c->client, fds, &wake_ms);
    if (c->client->next_id != c->turned_id) {
        wake_ms = 0; /* begun by what came of the last turn */
    }
    c->wake_ms = wake_ms < 0 ? INT64_MAX : now_ms + wake_ms;
    if (++c->quiet_turns > DOZE_TURNS) {
        doze(l, c, fds);
    }
}

size_t logins_watch(struct logins *l, struct pollfd fds[LOGINS_POLL_MAX],
                    int *timeout_ms)
{
    int64_t now_ms = client_now_ms();
    int64_t wake_ms = *timeout_ms < 0 ? INT64_MAX : now_ms + *timeout_ms;
    size_t count = 1;

    fds[0] = (struct pollfd){.fd = l->epoll_fd, .events = POLLIN};
    for (size_t i = 0; i < l->count; i++) {
        struct login_client *c = &l->clients[i];

        if (!c->dozes) {
            watch(l, c, fds + count, now_ms);
        }
        c->first_fd = count;
        count += c->fds;
        wake_ms = c->wake_ms < wake_ms ? c->wake_ms : wake_ms;
    }
    if (wake_ms != INT64_MAX) {
        *timeout_ms = wake_ms > now_ms ? (int)(wake_ms - now_ms) : 0;
    }
    l->fds = fds;
    return count;
}
