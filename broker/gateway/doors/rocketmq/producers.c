/* producers.c: see producers.h. */
#include "broker/gateway/doors/rocketmq/producers.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/names.h"
#include "broker/gateway/doors/rocketmq/signature.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/bytes.h"
#include "proto/clock.h"
#include "proto/secret.h"

#include <inttypes.h>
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
    struct grpc_call *stream; /* NULL: it uses the remoting protocol */
    const struct producer_link *link;
    void *ctx;
    uint64_t group; /* as in struct team_key */
    const bool *stopping;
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

static uint64_t hash_of(const char *group)
{
    uint8_t hash[SECRET_HASH_BYTES] = {0};

    if (group[0] != '\0') {
        secret_hmac(slice_text("producer group"), slice_text(group), hash);
    }
    return bytes_get_u64(hash);
}

struct slice rocketmq_team_checker(struct rocketmq_call *c, const struct team_key *key)
{
    return slice_text(arena_print(c->call.arena, "rocketmq-%" PRIx64, key->group));
}

struct slice rocketmq_checker_of(struct rocketmq_call *c, const char *group)
{
    return rocketmq_team_checker(c, &(struct team_key){.group = hash_of(group)});
}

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
    team->key.group = p->group;
    memcpy(team->key.topic, topic.data, topic.len);
    memcpy(team->key.token, p->token, strlen(p->token));
    team->all = &p->door->producers;
    team->stopping = p->stopping;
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

static bool reads(const struct producer *p)
{
    return p->link->unsent_bytes(p->ctx) < UNREAD_BYTES;
}

bool rocketmq_team_listens(const struct team *team)
{
    const struct team_member *m = team->members;

    while (m != NULL && !reads(m->producer)) {
        m = m->next;
    }
    return m != NULL;
}

static const struct producer *choose(const struct team *team, uint32_t sender,
                                     uint64_t turn)
{
    uint32_t count = 0;

    for (const struct team_member *m = team->members; m != NULL; m = m->next) {
        if (reads(m->producer) && sender != 0 && m->producer->id == sender) {
            return m->producer;
        }
        count += reads(m->producer);
    }
    turn = count > 0 ? turn % count : 0;
    for (const struct team_member *m = team->members; m != NULL; m = m->next) {
        if (reads(m->producer) && turn-- == 0) {
            return m->producer;
        }
    }
    return NULL;
}

void rocketmq_team_ask(const struct team *team, struct rocketmq_call *c,
                       Rmq__Check *check, uint32_t sender, uint64_t turn)
{
    const struct producer *p;
    struct team *own; /* another team, if the message has no `checker` */
    struct team_key key;

    memcpy(&key, &team->key, sizeof key);
    key.group = hash_of(check->message->properties->producer_group);
    HASH_FIND(hh, team->all->teams, &key, sizeof key, own);
    secret_wipe(&key, sizeof key);
    p = own != NULL ? choose(own, sender, turn) : NULL;
    if (p != NULL && !c->call.arena->failed) {
        p->link->ask(p->ctx, c, check);
    }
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
    return c->client != NULL ? rocketmq_names_hash(slice_text(c->client)) : 0;
}

/* The newest stream of this call's client, or NULL. */
static struct producer *find(const struct rocketmq_call *c)
{
    uint32_t id = c->grpc != NULL ? rocketmq_producer_id(c) : 0;
    struct producer *p = id != 0 ? c->door->producers.lists[id % DOOR_SLOTS] : NULL;

    while (p != NULL && (p->id != id || p->stream == NULL ||
                         strcmp(p->stream->headers[GRPC_CLIENT_ID], c->client) != 0)) {
        p = p->next;
    }
    return p;
}

struct producer *rocketmq_producers_open(const struct rocketmq_call *c,
                                         const struct producer_link *link, void *ctx,
                                         const char *token, const char *group)
{
    struct producer *p = calloc(1, sizeof *p);

    if (p != NULL) {
        *p = (struct producer){.door = c->door,
                               .stream = c->grpc,
                               .link = link,
                               .ctx = ctx,
                               .group = hash_of(group),
                               .stopping = c->call.stopping,
                               .id = rocketmq_producer_id(c)};
        memcpy(p->token, token, strlen(token) + 1);
        DL_PREPEND(c->door->producers.lists[p->id % DOOR_SLOTS], p);
    }
    return p;
}

static size_t unsent_in_stream(const void *stream)
{
    return grpc_unsent_bytes(stream);
}

static void ask_in_stream(void *stream, struct rocketmq_call *c, Rmq__Check *check)
{
    Rmq__Command command = RMQ__COMMAND__INIT;
    uint8_t *room;

    command.status = rocketmq_status_of(c, &(struct op_error){.status = HF_OK});
    command.check = check;
    room = grpc_push(stream, protobuf_c_message_get_packed_size(&command.base));
    if (room != NULL) {
        (void)protobuf_c_message_pack(&command.base, room); /* exactly these bytes */
    }
}

void rocketmq_producers_add(struct rocketmq_call *c, const Rmq__Publishing *publishing)
{
    static const struct producer_link link = {unsent_in_stream, ask_in_stream};
    struct producer *p = c->grpc->kept;
    char token[ACCESS_KEY_SECRET_BYTES];

    if (p == NULL) {
        /* The call has passed this check; only its token is needed. */
        (void)rocketmq_signature_check(c, c->door->config.key_secret, token);
        p = rocketmq_producers_open(c, &link, c->grpc, token, "");
        if (p == NULL) {
            c->call.arena->failed = true; /* the client is told to try again */
            return;
        }
        c->grpc->kept = p;
    }
    for (size_t i = 0; i < publishing->n_topics && i <= TOPICS_MAX; i++) {
        struct slice topic = rocketmq_names_topic(c, publishing->topics[i]);

        if (topic.len > 0) {
            (void)join(p, topic); /* it has logged a failure */
        }
    }
}

void rocketmq_producer_join(struct producer *p, struct slice topic, bool transactional)
{
    struct team_member *m = join(p, topic);

    if (m != NULL && transactional) {
        m->team->senders += !m->sender;
        m->sender = true;
        poll_at(m->team, 0); /* also ends the pause after a rejected poll */
    }
}

void rocketmq_producers_sent(const struct rocketmq_call *c, struct slice topic,
                             bool transactional)
{
    struct producer *p = find(c);

    if (p != NULL) {
        rocketmq_producer_join(p, topic, transactional);
    }
}

void rocketmq_producers_forget(const struct rocketmq_call *c)
{
    struct producer *p = find(c);

    if (p != NULL && rocketmq_names_hash(slice_text(p->token)) == c->login) {
        p->stream->kept = NULL;
        rocketmq_producers_closed(p);
    }
}
