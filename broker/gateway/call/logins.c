/* logins.c: see logins.h. */
#include "broker/gateway/call/logins.h"

#include "broker/gateway/call/poller.h"
#include "proto/check.h"
#include "proto/client/client.h"

#include <stdlib.h>
#include <string.h>

#define TOKEN_BYTES      300u
#define IDLE_MS          60000
#define POLLS_PER_CLIENT 200u
/* At a stop, the time for each of the two steps of end_long_polls. */
#define STOP_STEP_MS 3000

struct login_client {
    struct logins *logins;
    char token[TOKEN_BYTES]; /* "" = the gateway's own */
    bool long_poll;
    struct hf_client *client;
    struct poller poller;
    int64_t used_ms;
    int64_t step_until_ms; /* of end_long_polls; 0: not begun */
};

struct logins {
    uv_loop_t *loop;
    const char *cluster;
    const struct hf_options *options;
    bool auth;
    struct login_client *clients[LOGINS_MAX]; /* the first is the gateway's own */
    size_t count;
    const struct login_client *running; /* its callbacks may be on the stack */
    bool stopping;
    bool closing;
};

static struct hf_client *find_long_poll(void *ctx, struct hf_client *client);

static int open_client(const struct logins *l, const char *token,
                       struct hf_client **out, struct hf_error *error)
{
    struct hf_options options = *l->options;
    const char *line = strchr(token, '\n');
    char *user = NULL;
    int rc;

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
    rc = hf_client_open(l->cluster, &options, out, error);
    free(user);
    if (rc == HF_OK && l->auth && token[0] != '\0') {
        client_demand_login(*out);
    }
    return rc;
}

static int add(struct logins *l, const char *token, bool long_poll,
               struct hf_client **out, struct hf_error *error)
{
    struct login_client *c = calloc(1, sizeof *c);
    int rc = c != NULL ? open_client(l, token, &c->client, error) : HF_E_MEMORY_LOW;

    CHECK(l->count < LOGINS_MAX);
    if (rc != HF_OK) {
        rc = c != NULL ? rc : client_out_of_memory(error);
        free(c);
        return rc;
    }
    c->logins = l;
    memcpy(c->token, token, strlen(token) + 1);
    c->long_poll = long_poll;
    c->used_ms = client_now_ms();
    poller_init(&c->poller, l->loop, c->client);
    if (!long_poll) {
        client_set_lanes(c->client, find_long_poll, c);
    }
    l->clients[l->count++] = c;
    *out = c->client;
    return HF_OK;
}

/* Closing ends the client's calls, whose callbacks may look for other clients. */
static void drop(struct logins *l, size_t i)
{
    struct login_client *c = l->clients[i];

    l->clients[i] = l->clients[--l->count];
    poller_done(&c->poller);
    hf_client_close(c->client);
    free(c);
}

int logins_open(uv_loop_t *loop, const char *cluster, const struct hf_options *options,
                bool auth, struct logins **out, struct hf_error *error)
{
    struct logins *l = calloc(1, sizeof *l);
    struct hf_client *own;
    int rc;

    if (l == NULL) {
        return client_out_of_memory(error);
    }
    l->loop = loop;
    l->cluster = cluster;
    l->options = options;
    l->auth = auth;
    rc = add(l, "", false, &own, error);
    if (rc != HF_OK) {
        free(l);
        return rc;
    }
    *out = l;
    return HF_OK;
}

void logins_close(struct logins *l)
{
    if (l == NULL) {
        return;
    }
    l->closing = true;
    /* Long-poll clients first: their callbacks may use the login's main client. */
    for (size_t i = l->count; i-- > 1;) {
        if (l->clients[i]->long_poll) {
            drop(l, i);
        }
    }
    while (l->count > 0) {
        drop(l, l->count - 1);
    }
    free(l);
}

/* ---- finding a client ---- */

static bool is_active(const struct logins *l, const struct login_client *c)
{
    return c == l->running || client_waits(c->client) > 0;
}

/* A main client is also needed while a long-poll client of its login is active. */
static bool is_needed(const struct logins *l, const struct login_client *c)
{
    bool needed = is_active(l, c);

    for (size_t i = 1; !c->long_poll && !needed && i < l->count; i++) {
        needed = l->clients[i]->long_poll &&
                 strcmp(l->clients[i]->token, c->token) == 0 &&
                 is_active(l, l->clients[i]);
    }
    return needed;
}

/* Close the clients that were idle for IDLE_MS. If the table is still full, close the one
 * that was idle longest. Never closes `keep`. */
static void evict(struct logins *l, int64_t now_ms, const struct login_client *keep)
{
    size_t oldest = 0;

    for (size_t i = l->count; i-- > 1;) {
        const struct login_client *c = l->clients[i];

        if (c == keep || is_needed(l, c)) {
            continue;
        }
        if (now_ms - c->used_ms >= IDLE_MS) {
            drop(l, i);
            oldest = 0;
        } else if (oldest == 0 || c->used_ms < l->clients[oldest]->used_ms) {
            oldest = i;
        }
    }
    if (l->count == LOGINS_MAX && oldest > 0) {
        drop(l, oldest);
    }
}

/* A long-poll client of the same login with capacity for one more receive. If none can be
 * added, the main client has to do. */
static struct hf_client *find_long_poll(void *ctx, struct hf_client *client)
{
    const struct login_client *owner = ctx;
    struct logins *l = owner->logins;

    if (l->closing) {
        return client;
    }
    for (size_t i = 1; i < l->count; i++) {
        struct login_client *c = l->clients[i];

        if (c->long_poll && !c->poller.half_closed &&
            strcmp(c->token, owner->token) == 0 &&
            client_waits(c->client) < POLLS_PER_CLIENT) {
            c->used_ms = client_now_ms();
            return c->client;
        }
    }
    if (l->count == LOGINS_MAX) {
        evict(l, client_now_ms(), owner);
    }
    if (l->count < LOGINS_MAX) {
        (void)add(l, owner->token, true, &client, NULL); /* else `client` stays */
    }
    return client;
}

struct hf_client *logins_own(const struct logins *l)
{
    return l->clients[0]->client;
}

size_t logins_count(const struct logins *l)
{
    return l->count;
}

struct hf_client *logins_find(struct logins *l, const char *token,
                              struct hf_error *error)
{
    int64_t now_ms = client_now_ms();
    struct hf_client *new = NULL;

    if (l->closing) {
        (void)client_error(error, HF_E_UNAVAILABLE, "the gateway is stopping");
        return NULL;
    }
    if (token == NULL && l->auth) {
        (void)client_error(error, HF_E_AUTH_FAILED,
                           "log in: send the header Authorization: Bearer TOKEN");
        return NULL;
    }
    if (token == NULL) {
        return logins_own(l);
    }
    for (size_t i = 1; i < l->count; i++) {
        if (!l->clients[i]->long_poll && strcmp(l->clients[i]->token, token) == 0) {
            l->clients[i]->used_ms = now_ms;
            return l->clients[i]->client;
        }
    }
    if (token[0] == '\0' || strlen(token) >= TOKEN_BYTES) {
        (void)client_error(error, HF_E_AUTH_FAILED, "this is no token");
        return NULL;
    }
    evict(l, now_ms, NULL);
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

/* ---- stopping ---- */

void logins_stop(struct logins *l)
{
    l->stopping = true;
}

bool logins_are_busy(const struct logins *l)
{
    for (size_t i = 0; i < l->count; i++) {
        if (client_waits(l->clients[i]->client) > 0) {
            return true;
        }
    }
    return false;
}

/* A release must still be written. A receive that is being repeated must get its reply,
 * because its first attempt may have leased messages on a leader that has failed. */
static bool has_unfinished_work(const struct hf_client *client)
{
    for (const struct client_call *c = client->waiting.first; c != NULL; c = c->next) {
        if (c->doubt || c->request.op != OP_RECEIVE) {
            return true;
        }
    }
    for (const struct client_call *c = client->flying.first; c != NULL; c = c->next) {
        if (c->doubt) {
            return true;
        }
    }
    return false;
}

/* Closing at once would lose a reply that is in transit, and its messages would stay leased
 * to nobody. A node that reads our FIN cancels the waiting receives, releases what they
 * have claimed since, and closes. Every reply that it sent before is then read.
 *
 * WEAK: if the leader fails after the FIN, its last claims stay leased until they expire. */
static void end_long_polls(struct logins *l, int64_t now_ms)
{
    for (size_t i = l->count; i-- > 1;) {
        struct login_client *c = i < l->count ? l->clients[i] : NULL;

        if (c == NULL || !c->long_poll || c->client->subscriptions != NULL) {
            continue;
        }
        if (c->step_until_ms == 0) {
            c->step_until_ms = now_ms + STOP_STEP_MS;
        }
        if (!c->poller.half_closed) {
            if (has_unfinished_work(c->client) && now_ms < c->step_until_ms) {
                continue;
            }
            c->step_until_ms = now_ms + STOP_STEP_MS;
            poller_half_close(&c->poller);
        }
        if (c->poller.sockets == NULL || client_waits(c->client) == 0 ||
            now_ms >= c->step_until_ms) {
            drop(l, i);
        }
    }
}

/* ---- turns ---- */

void logins_read(struct logins *l)
{
    for (size_t i = 0; i < l->count; i++) {
        l->running = l->clients[i];
        poller_read(&l->clients[i]->poller);
    }
    l->running = NULL;
}

void logins_write(struct logins *l)
{
    int64_t now_ms = client_now_ms();

    for (size_t i = 0; i < l->count; i++) {
        l->running = l->clients[i];
        poller_write(&l->clients[i]->poller, now_ms);
    }
    l->running = NULL;
    if (l->stopping) {
        end_long_polls(l, now_ms);
    }
}

int64_t logins_watch(struct logins *l)
{
    int64_t now_ms = client_now_ms();
    int64_t first_ms = INT64_MAX;

    for (size_t i = 0; i < l->count; i++) {
        int64_t wake_ms = poller_watch(&l->clients[i]->poller, now_ms);

        first_ms = wake_ms < first_ms ? wake_ms : first_ms;
    }
    return first_ms;
}
