/* checks.c: see checks.h. */
#include "broker/gateway/doors/rocketmq/checks.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/net/deferred.h"
#include "proto/secret.h"

#include <inttypes.h>
#include <stdlib.h>

#define CHECKS_MAX 32u /* of one poll */
/* A poll cannot be cancelled: one that outlasts the last producer may use up a check. */
#define WAIT_MS 250
/* Between the polls of a team without senders: from this to five times as much. */
#define PAUSE_MS     250
#define BYSTANDER_MS 3000
/* After a rejection, such as a missing permission or topic. */
#define REJECTED_MS 30000
#define ARENA_BYTES (64u << 20)

struct poll {
    struct rocketmq_call c; /* first; it has no gRPC call */
    struct arena arena;
    struct team *team;
    struct deferred release;
};

/* Only a heartbeat has added its members, so most likely the topic is not theirs. */
static bool is_bystander(const struct team *team)
{
    return team->key.group != 0 && team->senders == 0;
}

static int64_t random_pause_ms(const struct team *team)
{
    uint8_t byte = 0;

    (void)secret_random(&byte, 1); /* if that fails, the shortest pause will do */
    return (is_bystander(team) ? BYSTANDER_MS : PAUSE_MS) +
           4 * PAUSE_MS * byte / UINT8_MAX;
}

static void poll_free(void *ctx)
{
    struct poll *p = ctx;

    arena_done(&p->arena);
    free(p);
}

static void end(struct poll *p, int64_t pause_ms)
{
    call_close(&p->c.call);
    rocketmq_team_rest(p->team, pause_ms);
    deferred_add(&p->release, poll_free, p);
}

static void on_error(void *ctx, const struct op_error *error)
{
    struct poll *p = ctx;
    bool rejected = error_is_client(error_kind_of(error->status));

    end(p, rejected ? REJECTED_MS : random_pause_ms(p->team));
}

/* Without memory the check is left out, and the cluster offers the message again. */
static void ask(struct poll *p, const struct op_message *m, Rmq__Resource *topic)
{
    struct rocketmq_call *c = &p->c;
    Rmq__Check check = RMQ__CHECK__INIT;

    check.message = rocketmq_message_show(c, m, topic);
    check.transaction = rocketmq_transaction_id(c, m->id);
    if (check.message == NULL ||
        !rocketmq_message_add_property(
            c, check.message, MESSAGE_CHECK_TIMES,
            arena_print(&p->arena, "%" PRIu32, m->deliveries)) ||
        !rocketmq_message_add_property(c, check.message, MESSAGE_TRANSACTION_ID,
                                       check.transaction)) {
        return;
    }
    rocketmq_team_ask(p->team, c, &check, rocketmq_message_sender(c, m),
                      m->id.low + m->deliveries);
}

static void on_checks(void *ctx, const struct op_reply *reply)
{
    struct poll *p = ctx;
    Rmq__Resource topic = RMQ__RESOURCE__INIT;
    char *slash;

    topic.name = rocketmq_text(&p->c, slice_text(p->team->key.topic));
    slash = strchr(topic.name, '/');
    if (slash != NULL) {
        *slash = '\0';
        topic.space = topic.name;
        topic.name = slash + 1;
    }
    for (uint32_t i = 0; i < reply->receive.count; i++) {
        ask(p, &reply->receive.messages[i], &topic);
    }
    end(p, p->team->senders > 0 || reply->receive.count > 0 ? 0
                                                            : random_pause_ms(p->team));
}

static bool has_listener(const struct team *team)
{
    return !*team->stopping && rocketmq_team_listens(team);
}

static void take_checks(struct poll *p)
{
    const struct op_request request = {
        .op = OP_TOPIC_CHECK,
        .topic_check = {.topic = slice_text(p->team->key.topic),
                        .max = CHECKS_MAX,
                        .checker = rocketmq_team_checker(&p->c, &p->team->key),
                        .unassigned = !is_bystander(p->team),
                        .wait_ms = p->team->senders > 0 ? WAIT_MS : 0}};

    call_send(&p->c.call, &request, on_checks);
}

/* Most topics have no transactions, and a first TOPIC_CHECK would make the cluster set them up. */
static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct poll *p = ctx;
    const struct op_topic_info *topic = &reply->topic_list.topics[0];

    if (topic->undecided > topic->parked && has_listener(p->team)) {
        take_checks(p);
    } else {
        end(p, p->team->senders > 0 ? 0 : random_pause_ms(p->team));
    }
}

static void begin(struct rocketmq *door, struct team *team)
{
    static const bool never = false;
    const struct op_request show = {.op = OP_TOPIC_SHOW,
                                    .topic_show.topic = slice_text(team->key.topic)};
    struct poll *p = has_listener(team) ? calloc(1, sizeof *p) : NULL;

    if (p == NULL) {
        rocketmq_team_rest(team, PAUSE_MS);
        return;
    }
    arena_init(&p->arena, ARENA_BYTES);
    p->team = team;
    p->c.door = door;
    p->c.call = (struct call){.refuse = on_error,
                              .arena = &p->arena,
                              .gone = &never,
                              .stopping = team->stopping};
    if (!call_sign_in(&p->c.call, door->config.logins, team->key.token, NULL)) {
        return;
    }
    if (team->senders > 0) {
        take_checks(p);
    } else {
        call_send(&p->c.call, &show, on_topic);
    }
}

void rocketmq_checks_turn(struct rocketmq *door)
{
    rocketmq_teams_poll(door, begin);
}
