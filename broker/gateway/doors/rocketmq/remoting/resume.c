/* resume.c: see resume.h. */
#include "broker/gateway/doors/rocketmq/remoting/resume.h"

#include "proto/clock.h"

#include <utlist.h>

#define MESSAGES_KEPT_MS 10000 /* clients name their offsets every 5 s */
#define LANES_KEPT_MS    40000 /* their leases, which are not renewed, last 45 s or more */
#define LONGEST_PULL_MS  25000

static void take_subscriptions(struct remoting_connection *c,
                               struct remoting_connection *old)
{
    arena_done(&c->heartbeat);
    c->heartbeat = old->heartbeat;
    c->client_id = old->client_id;
    c->subscriptions = old->subscriptions;
    c->subscription_count = old->subscription_count;
    old->heartbeat = (struct arena){0};
    old->client_id = NULL;
    old->subscription_count = 0;
}

static void take_over(struct remoting_request *r, struct remoting_connection *old)
{
    struct remoting_connection *c = r->connection;
    struct lane *next;

    for (struct lane *lane = old->lanes; lane != NULL && c->lane_count < LANES_MAX;
         lane = next) {
        struct lane *newer = lane_find(c, lane->group, lane->topic, lane->queue_id);

        next = lane->next;
        if (!lane_has_login(lane, r) || (newer != NULL && lane_count(newer) > 0)) {
            continue;
        }
        if (newer != NULL) {
            lane_close(newer, false);
        }
        if (old->client_id != NULL &&
            (c->client_id == NULL || lane->kind == LANE_BROADCAST)) {
            take_subscriptions(c, old);
        }
        lane_end_pull(lane);
        DL_DELETE(old->lanes, lane);
        old->lane_count--;
        DL_APPEND(c->lanes, lane);
        c->lane_count++;
        lane->connection = c;
        lane->reconnected = true;
        c->resumed_ms = clock_mono_ms();
    }
}

/* The old connection may be half open. But broadcasting consumers on one host can share their
 * file of offsets, so there an offset does not prove that it is dead. */
static bool may_resume(const struct lane *lane)
{
    return lane->kind != LANE_BROADCAST || lane->connection->stream == NULL ||
           clock_mono_ms() - lane->heard_ms > LONGEST_PULL_MS;
}

struct lane *resume_by_offset(struct remoting_request *r, int64_t offset)
{
    const char *group = frame_text(&r->frame, "consumerGroup");
    const char *topic = frame_text(&r->frame, "topic");
    const int64_t queue_id = frame_number(&r->frame, "queueId", 0);
    struct lane *own = lane_find(r->connection, group, topic, queue_id);

    if (lane_owns(own, offset) || offset < LANE_RANGE_ORDERLY || r->gone) {
        return own;
    }
    for (struct remoting_connection *old = r->connection->server->connections;
         old != NULL; old = old->next) {
        const struct lane *lane = lane_find(old, group, topic, queue_id);

        if (lane != NULL && lane_owns(lane, offset) && may_resume(lane)) {
            take_over(r, old);
            return lane_find(r->connection, group, topic, queue_id);
        }
    }
    return own;
}

/* Containers can have the same id, so only a broken connection gives up its lanes. */
void resume_by_client_id(struct remoting_request *r, const char *id)
{
    for (struct remoting_connection *old = r->connection->server->connections;
         old != NULL && r->connection->client_id == NULL && !r->gone; old = old->next) {
        if (old->stream == NULL && old->client_id != NULL &&
            strcmp(old->client_id, id) == 0 &&
            strcmp(old->visitor.host, r->connection->visitor.host) == 0) {
            take_over(r, old);
        }
    }
}

bool resume_is_awaited(const struct remoting *server, const char *group)
{
    const struct remoting_connection *c = server->connections;

    while (c != NULL &&
           (c->stream != NULL || remoting_subscription(c, group, NULL) == NULL)) {
        c = c->next;
    }
    return c != NULL;
}

/* As in RocketMQ, the messages of a consumer that may have crashed go to the others at once.
 * One that has just reconnected itself is a sign that nobody has crashed. */
static bool has_successor(const struct lane *lane)
{
    const struct remoting_connection *c = lane->connection->server->connections;

    while (
        c != NULL &&
        (c->stream == NULL || c->resumed_ms >= lane->connection->broken_ms ||
         remoting_subscription(c, lane->group, lane->topic) == NULL ||
         !lane_may_receive(lane_find(c, lane->group, lane->topic, lane->queue_id)))) {
        c = c->next;
    }
    return c != NULL && lane->kind != LANE_BROADCAST;
}

void resume_expire(struct remoting_connection *c, int64_t now_ms)
{
    struct lane *next;

    for (struct lane *lane = c->lanes; lane != NULL; lane = next) {
        /* An orderly client may still work on them, and trusts its lock for 30 s. */
        const bool releases = lane->kind != LANE_ORDERLY || lane->unlocked;

        next = lane->next;
        if (lane->unlocked || now_ms - c->broken_ms >= LANES_KEPT_MS) {
            lane_close(lane, releases);
        } else if (releases && lane_count(lane) > 0 &&
                   (now_ms - c->broken_ms >= MESSAGES_KEPT_MS ||
                    (now_ms > c->broken_ms && has_successor(lane)))) {
            lane_release(lane);
        }
    }
}
