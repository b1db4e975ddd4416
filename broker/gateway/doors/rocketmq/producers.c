/* producers.c: see producers.h. */
#include "broker/gateway/doors/rocketmq/producers.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/names.h"
#include "broker/gateway/doors/rocketmq/signature.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/clock.h"
#include "proto/secret.h"

#include <stdlib.h>
#include <utlist.h>

#define TOPICS_MAX  1024u  /* of one producer */
#define MEMBERS_MAX 65536u /* of all teams */
/* A producer that has this much to read is not asked. */
#define UNREAD_BYTES (1u << 20)
/* Pauses end at multiples of this, so that one pass over the teams serves many. */
#define STEP_MS 20

struct producer {
    struct producer *prev, *next;
    struct rocketmq *door;
    struct grpc_call *stream;
    uint32_t id;
    uint32_t topics;
    struct team_member *memberships;
    char token[ACCESS_KEY_SECRET_BYTES];
};

struct team_member {
    struct team_member *prev, *next; /* in its team */
    struct team_member *next_topic;  /* of its producer */
    struct team *team;
    struct producer *producer;
    bool sender;
};

/* ---- teams ---- */

static void poll_at(struct team *team, int64_t at_ms)
{
    if (team->polling) {
        return; /* its end sets the time */
    }
    team->poll_at_ms = at_ms;
    team->all->wake_ms = at_ms < team->all->wake_ms ? at_ms : team->all->wake_ms;
}

static void team_free(struct team *team)
{
    secret_wipe(team, sizeof *team);
    free(team);
}

/* NULL: out of memory. */
static struct team *team_of(const struct producer *p, struct slice topic)
{
    struct team *team = calloc(1, sizeof *team);
    struct team *found;

    if (team == NULL) {
        return NULL;
    }
    memcpy(team->key.topic, topic.data, topic.len);
    memcpy(team->key.token, p->token, strlen(p->token));
    team->all = &p->door->producers;
    team->stopping = p->stream->stopping;
    HASH_FIND(hh, team->all->teams, &team->key, sizeof team->key, found);
    if (found == NULL) {
        HASH_ADD(hh, team->all->teams, key, sizeof team->key, team);
    }
    if (found != NULL || team->hh.tbl == NULL) {
        team_free(team);
        return found;
    }
    return team;
}

static void drop_if_unused(struct team *team)
{
    if (team->members == NULL && !team->polling) {
        HASH_DEL(team->all->teams, team);
        team_free(team);
    }
}

static bool reads(const struct team_member *m)
{
    return grpc_unsent_bytes(m->producer->stream) < UNREAD_BYTES;
}

struct grpc_call *rocketmq_team_choose(const struct team *team, uint32_t sender,
                                       uint64_t turn)
{
    uint32_t count = 0;

    for (const struct team_member *m = team->members; m != NULL; m = m->next) {
        if (reads(m) && sender != 0 && m->producer->id == sender) {
            return m->producer->stream;
        }
        count += reads(m);
    }
    turn = count > 0 ? turn % count : 0;
    for (const struct team_member *m = team->members; m != NULL; m = m->next) {
        if (reads(m) && turn-- == 0) {
            return m->producer->stream;
        }
    }
    return NULL;
}

void rocketmq_teams_poll(struct rocketmq *door,
                         void (*start)(struct rocketmq *door, struct team *team))
{
    struct producers *all = &door->producers;
    struct team *next;
    int64_t now_ms;

    if (all->wake_ms == INT64_MAX || (now_ms = clock_mono_ms()) < all->wake_ms) {
        return;
    }
    all->wake_ms = INT64_MAX;
    for (struct team *team = all->teams; team != NULL; team = next) {
        next = team->hh.next; /* a poll that fails at once frees no other team */
        if (!team->polling && team->poll_at_ms > now_ms) {
            poll_at(team, team->poll_at_ms);
        } else if (!team->polling) {
            team->polling = true;
            start(door, team);
        }
    }
}

void rocketmq_team_rest(struct team *team, int64_t pause_ms)
{
    int64_t at_ms = clock_mono_ms() + pause_ms;

    team->polling = false;
    poll_at(team, at_ms - at_ms % STEP_MS);
    drop_if_unused(team);
}

/* ---- producers ---- */

/* NULL: there is no room. */
static struct team_member *join(struct producer *p, struct slice topic)
{
    struct producers *all = &p->door->producers;
    struct team_member *m = p->memberships;

    while (m != NULL && !slice_equal(slice_text(m->team->key.topic), topic)) {
        m = m->next_topic;
    }
    if (m != NULL) {
        return m;
    }
    m = p->topics < TOPICS_MAX && all->members < MEMBERS_MAX ? calloc(1, sizeof *m)
                                                             : NULL;
    if (m == NULL || (m->team = team_of(p, topic)) == NULL) {
        rocketmq_warn(p->door, "a producer gets no transaction checks",
                      "it has too many topics, or the gateway too many producers",
                      topic, (struct slice){0});
        free(m);
        return NULL;
    }
    m->producer = p;
    DL_PREPEND(m->team->members, m);
    LL_PREPEND2(p->memberships, m, next_topic);
    p->topics++;
    all->members++;
    poll_at(m->team, 0);
    return m;
}

void rocketmq_producers_closed(void *producer)
{
    struct producer *p = producer;
    struct producers *all = &p->door->producers;

    while (p->memberships != NULL) {
        struct team_member *m = p->memberships;

        p->memberships = m->next_topic;
        m->team->senders -= m->sender;
        DL_DELETE(m->team->members, m);
        drop_if_unused(m->team);
        all->members--;
        free(m);
    }
    DL_DELETE(all->lists[p->id % DOOR_SLOTS], p);
    secret_wipe(p, sizeof *p);
    free(p);
}

uint32_t rocketmq_producer_id(const struct rocketmq_call *c)
{
    const char *id = c->grpc->headers[GRPC_CLIENT_ID];

    return id != NULL ? rocketmq_names_hash(slice_text(id)) : 0;
}

/* The newest stream of this call's client, or NULL. */
static struct producer *find(const struct rocketmq_call *c)
{
    uint32_t id = rocketmq_producer_id(c);
    struct producer *p = id != 0 ? c->door->producers.lists[id % DOOR_SLOTS] : NULL;

    while (p != NULL &&
           (p->id != id || strcmp(p->stream->headers[GRPC_CLIENT_ID],
                                  c->grpc->headers[GRPC_CLIENT_ID]) != 0)) {
        p = p->next;
    }
    return p;
}

void rocketmq_producers_add(struct rocketmq_call *c, const Rmq__Publishing *publishing)
{
    struct producer *p = c->grpc->kept;

    if (p == NULL) {
        p = calloc(1, sizeof *p);
        if (p == NULL) {
            c->call.arena->failed = true; /* the client is told to try again */
            return;
        }
        p->door = c->door;
        p->stream = c->grpc;
        p->id = rocketmq_producer_id(c);
        /* The call has passed this check; only its token is needed. */
        (void)rocketmq_signature_check(c, c->door->config.key_secret, p->token);
        DL_PREPEND(c->door->producers.lists[p->id % DOOR_SLOTS], p);
        c->grpc->kept = p;
    }
    for (size_t i = 0; i < publishing->n_topics && i <= TOPICS_MAX; i++) {
        struct slice topic = rocketmq_names_topic(c, publishing->topics[i]);

        if (topic.len > 0) {
            (void)join(p, topic); /* it has logged a failure */
        }
    }
}

void rocketmq_producers_sent(const struct rocketmq_call *c, struct slice topic,
                             bool transactional)
{
    struct producer *p = find(c);
    struct team_member *m = p != NULL ? join(p, topic) : NULL;

    if (m != NULL && transactional) {
        m->team->senders += !m->sender;
        m->sender = true;
        poll_at(m->team, 0); /* also ends the pause after a rejected poll */
    }
}

void rocketmq_producers_forget(const struct rocketmq_call *c)
{
    struct producer *p = find(c);

    if (p != NULL) {
        p->stream->kept = NULL;
        rocketmq_producers_closed(p);
    }
}
