/* clients.c: what a client says about its consumers, and the requests that depend on it.
 *
 * Only a heartbeat has a push consumer's filters and kind, so it gets nothing before its
 * first one. Each consumer is told that it is alone in its group. It then pulls every queue,
 * and leases share the work: nothing is rebalanced, and gateways share no state. */
#include "broker/base/log.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/remoting/resume.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "proto/bytes.h"
#include "proto/secret.h"

#include <strings.h>

#define SUBSCRIPTIONS_MAX 1024u /* of one connection */
#define BODY_BYTES        (1u << 20)

enum { REQUEST_CONSUMERS_CHANGED = 40 };

/* Some versions of the Go client begin names with a capital. */
static json_t *member(json_t *object, const char *name)
{
    const char *key;
    json_t *value;

    json_object_foreach(object, key, value)
    {
        if (strcasecmp(key, name) == 0) {
            return value;
        }
    }
    return NULL;
}

/* A copy in the arena; "" if it is absent. */
static char *text_of(struct arena *arena, json_t *object, const char *name)
{
    const char *text = json_string_value(member(object, name));
    char *copy = text != NULL ? arena_copy(arena, text, strlen(text) + 1) : NULL;

    return copy != NULL ? copy : "";
}

/* Gives the object. NULL: the request was rejected. */
static json_t *read_body(struct remoting_request *r)
{
    json_t *json = r->frame.body.len > 0 && r->frame.body.len <= BODY_BYTES
                       ? json_read(r->frame.body, 0, NULL)
                       : NULL;

    if (!json_is_object(json)) {
        json_decref(json);
        r->arena.failed |= !call_json_is_whole(&r->c.call);
        rocketmq_refuse(&r->c, CODE_BAD_REQUEST,
                        "the body must be a JSON object of at most 1 MiB");
        return NULL;
    }
    return json;
}

static Rmq__Filter read_filter(struct arena *arena, json_t *subscription)
{
    const char *type = json_string_value(member(subscription, "expressionType"));
    Rmq__Filter filter = RMQ__FILTER__INIT;

    filter.type =
        type != NULL && strcmp(type, "SQL92") == 0 ? FILTER_BY_SQL : FILTER_BY_TAG;
    filter.expression = text_of(arena, subscription, "subString");
    return filter;
}

/* ---- subscriptions ---- */

static const struct remoting_subscription *find(const struct remoting_subscription *all,
                                                uint32_t count, const char *group,
                                                const char *topic)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(all[i].group, group) == 0 &&
            (topic == NULL || strcmp(all[i].topic, topic) == 0)) {
            return &all[i];
        }
    }
    return NULL;
}

/* A pull consumer need not list the topics that it was assigned. */
const struct remoting_subscription *
remoting_subscription(const struct remoting_connection *c, const char *group,
                      const char *topic)
{
    const struct remoting_subscription *s =
        find(c->subscriptions, c->subscription_count, group, topic);
    const struct remoting_subscription *any =
        s != NULL ? s : find(c->subscriptions, c->subscription_count, group, NULL);

    return any != NULL && any->pulls ? any : s;
}

void remoting_reject_unsubscribed(struct remoting_request *r)
{
    rocketmq_refuse(&r->c, CODE_SERVER_ERROR,
                    "no heartbeat on this connection has named the subscription yet");
}

bool remoting_read_consumer(struct remoting_request *r,
                            const struct remoting_subscription *s, const char *topic,
                            const char *group)
{
    if (!remoting_read_names(r, topic, group)) {
        return false;
    }
    r->names.from_first = s != NULL && s->from_first && !s->broadcasts;
    r->names.since_ms = s != NULL && s->broadcasts ? s->since_ms : 0;
    return s == NULL || !s->broadcasts ||
           rocketmq_names_broadcast(&r->c, &r->names, s->instance);
}

static bool is_instance_taken(const struct remoting *server, const char *group,
                              uint64_t instance)
{
    for (const struct remoting_connection *c = server->connections; c != NULL;
         c = c->next) {
        const struct remoting_subscription *s = remoting_subscription(c, group, NULL);

        if (c->stream != NULL && s != NULL && s->instance == instance) {
            return true;
        }
    }
    return false;
}

/* The same on every gateway and after a restart. Containers and the processes of one host can
 * have the same client id, and must not share a queue. */
static uint64_t instance_of(struct remoting_request *r, const char *id,
                            const char *group)
{
    const struct remoting_subscription *known =
        remoting_subscription(r->connection, group, NULL);
    uint8_t hash[SECRET_HASH_BYTES];
    uint64_t instance;

    if (known != NULL && known->broadcasts) {
        return known->instance;
    }
    secret_hmac(
        slice_text(arena_print(&r->arena, "%s %.255s", r->c.visitor.host, group)),
        slice_text(id), hash);
    instance = bytes_get_u64(hash);
    while (is_instance_taken(r->connection->server, group, instance)) {
        instance++;
    }
    return instance;
}

/* A broadcasting consumer asks where to begin. Its queue decides that. */
void remoting_broadcast_offset(struct remoting_request *r)
{
    const struct remoting_connection *c = r->connection;
    struct frame_field offset = remoting_number(r, "offset", LANE_RANGE_BROADCAST);

    for (uint32_t i = 0; i < c->subscription_count; i++) {
        if (c->subscriptions[i].broadcasts) {
            remoting_respond(r, &(struct frame){.fields = &offset, .field_count = 1});
            return;
        }
    }
    /* Before its first heartbeat, it may be such a consumer, which then asks again. */
    rocketmq_refuse(&r->c,
                    c->client_id != NULL ? CODE_NOT_IMPLEMENTED : CODE_SERVER_ERROR,
                    REMOTING_NO_SEEK);
}

/* A value of one of Java's enums. The C++ client writes its ordinal, and the others its name. */
struct choice {
    const char *member;
    const char *name;
    json_int_t ordinal;
};

static const struct choice broadcasting = {"messageModel", "BROADCASTING", 0};
static const struct choice pulling = {"consumeType", "CONSUME_ACTIVELY", 0};
static const struct choice from_first = {"consumeFromWhere",
                                         "CONSUME_FROM_FIRST_OFFSET", 4};
static const struct choice from_time = {"consumeFromWhere", "CONSUME_FROM_TIMESTAMP",
                                        5};

static bool has_chosen(json_t *consumer, const struct choice *choice)
{
    json_t *value = member(consumer, choice->member);

    return json_is_string(value)
               ? strcasecmp(json_string_value(value), choice->name) == 0
               : json_is_integer(value) && json_integer_value(value) == choice->ordinal;
}

/* If a client's first request times out, its heartbeat comes up to 30 s after its start. But in
 * Java, the version of a subscription is the Unix time in ms at which it was made, or last
 * rebalanced. The first rebalance can precede that heartbeat, hence the margin. */
#define FIRST_REBALANCE_MS 60000

static int64_t read_since_ms(json_t *consumer, json_t *subscription)
{
    const int64_t version = json_integer_value(member(subscription, "subVersion"));

    if (has_chosen(consumer, &from_first)) {
        return 0;
    }
    return version > 0 ? version - FIRST_REBALANCE_MS : INT64_MAX;
}

struct heartbeat {
    struct remoting_subscription *subscriptions;
    uint32_t count;
    uint32_t next; /* whose group is looked at */
};

/* False: there are too many. A consumer without topics counts as one subscription. */
static bool read_subscriptions(struct arena *arena, json_t *body, struct heartbeat *out)
{
    json_t *consumers = member(body, "consumerDataSet");
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(consumers); i++) {
        size_t n = json_array_size(
            member(json_array_get(consumers, i), "subscriptionDataSet"));

        count += n > 0 ? n : 1;
    }
    if (count > SUBSCRIPTIONS_MAX) {
        return false;
    }
    out->subscriptions = arena_get(arena, (count + 1) * sizeof *out->subscriptions);
    for (size_t i = 0; out->subscriptions != NULL && i < json_array_size(consumers);
         i++) {
        json_t *consumer = json_array_get(consumers, i);
        json_t *topics = member(consumer, "subscriptionDataSet");
        struct remoting_subscription s = {
            .group = text_of(arena, consumer, "groupName"),
            /* A heartbeat does not have the timestamp, and too much is better than too little. */
            .from_first =
                has_chosen(consumer, &from_first) || has_chosen(consumer, &from_time),
            .pulls = has_chosen(consumer, &pulling),
            .broadcasts = has_chosen(consumer, &broadcasting)};

        for (size_t k = 0; k == 0 || k < json_array_size(topics); k++) {
            s.topic = text_of(arena, json_array_get(topics, k), "topic");
            s.filter = read_filter(arena, json_array_get(topics, k));
            s.since_ms = read_since_ms(consumer, json_array_get(topics, k));
            out->subscriptions[out->count++] = s;
        }
    }
    return true;
}

/* It would wait up to 20 s otherwise. Clients rebalance all their groups, whichever is named. */
void remoting_ask_for_rebalance(struct remoting_connection *c)
{
    if (c->subscription_count > 0) {
        struct frame_field field =
            remoting_field("consumerGroup", c->subscriptions[0].group);

        remoting_write(c, &(struct frame){.code = REQUEST_CONSUMERS_CHANGED,
                                          .flags = FRAME_ONE_WAY,
                                          .fields = &field,
                                          .field_count = 1});
    }
}

/* Close the lanes that have no subscription any more; with a `group`, only its own. */
static void close_lanes(struct remoting_connection *c, const char *group)
{
    struct lane *next;

    for (struct lane *lane = c->lanes; lane != NULL; lane = next) {
        next = lane->next;
        if ((group == NULL || strcmp(lane->group, group) == 0) &&
            remoting_subscription(c, lane->group, lane->topic) == NULL) {
            lane_close(lane, true);
        }
    }
}

/* Replace the connection's subscriptions. Without memory, the request's arena has failed. */
static void keep_heartbeat(struct remoting_request *r, json_t *body)
{
    struct remoting_connection *c = r->connection;
    struct heartbeat h = {0};
    struct arena arena;
    const char *id;
    bool changed = c->client_id == NULL;

    arena_init(&arena, 4 * (size_t)BODY_BYTES);
    id = text_of(&arena, body, "clientID");
    if (!read_subscriptions(&arena, body, &h) || arena.failed) {
        r->arena.failed = true;
        arena_done(&arena);
        return;
    }
    resume_by_client_id(r, id);
    for (struct remoting_subscription *s = h.subscriptions;
         s < h.subscriptions + h.count; s++) {
        s->instance = s->broadcasts ? instance_of(r, id, s->group) : 0;
        changed |= remoting_subscription(c, s->group, s->topic) == NULL;
    }
    arena_done(&c->heartbeat);
    c->heartbeat = arena;
    c->client_id = id;
    c->subscriptions = h.subscriptions;
    c->subscription_count = h.count;
    if (c->stream != NULL) {
        visitor_init(&c->visitor, c->visitor.all, c->visitor.door, c->visitor.socket,
                     id);
    }
    close_lanes(c, NULL);
    if (changed) {
        remoting_ask_for_rebalance(c);
    }
}

/* ---- heartbeat: create the groups, so that they exist when start() returns ---- */

static void look_at_next(struct remoting_request *r);

static void on_group(struct rocketmq_call *c, const struct group *group)
{
    (void)group;
    look_at_next((struct remoting_request *)c);
}

/* It was logged. One topic must not keep the client from its others. */
static void on_group_rejected(struct remoting_request *r, const Rmq__Status *status)
{
    (void)status;
    look_at_next(r);
}

static void look_at_next(struct remoting_request *r)
{
    struct heartbeat *h = r->state;

    while (h->next < h->count && !r->arena.failed && !r->gone && !*r->c.call.stopping) {
        const struct remoting_subscription *s = &h->subscriptions[h->next++];
        const struct remoting_subscription *kept =
            remoting_subscription(r->connection, s->group, s->topic);

        if (kept != NULL && s->topic[0] != '\0' && !remoting_is_retry_topic(s->topic)) {
            if (remoting_read_consumer(r, kept, s->topic, s->group)) {
                rocketmq_group_recall(&r->c, &r->names, 0, on_group);
            }
            return;
        }
    }
    remoting_find_undecided(r);
}

static void read_producers(struct remoting_request *r, json_t *producers)
{
    for (size_t i = 0; i < json_array_size(producers) && i < SUBSCRIPTIONS_MAX; i++) {
        const char *group =
            text_of(&r->arena, json_array_get(producers, i), "groupName");

        if (group[0] != '\0' && strlen(group) < REMOTING_NAME_BYTES &&
            strcmp(group, "CLIENT_INNER_PRODUCER") != 0) {
            remoting_note_producer(r, group, (struct slice){0});
        }
    }
}

void remoting_heartbeat(struct remoting_request *r)
{
    struct heartbeat *h = call_alloc(&r->c.call, sizeof *h);
    json_t *body = h != NULL ? read_body(r) : NULL;
    bool fits;

    if (body == NULL) {
        return;
    }
    fits = read_subscriptions(&r->arena, body, h);
    if (fits) {
        keep_heartbeat(r, body);
        read_producers(r, member(body, "producerDataSet"));
    }
    json_decref(body);
    if (!fits) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "a client can have at most %u subscriptions",
                        SUBSCRIPTIONS_MAX);
        return;
    }
    r->state = h;
    r->rejected = on_group_rejected;
    look_at_next(r);
}

/* The client has stopped its listeners and sent its last commit. */
void remoting_unregister(struct remoting_request *r)
{
    struct remoting_connection *c = r->connection;
    const char *group = frame_text(&r->frame, "consumerGroup");
    const char *name = strchr(group, '%');
    uint32_t kept = 0;

    for (uint32_t i = 0; i < c->subscription_count; i++) {
        if (strcmp(c->subscriptions[i].group, group) != 0) {
            c->subscriptions[kept++] = c->subscriptions[i];
        }
    }
    c->subscription_count = kept;
    close_lanes(c, group);
    rocketmq_consumers_forget(&r->c, slice_text(name != NULL ? name + 1 : group));
    remoting_forget_producers(c, frame_text(&r->frame, "producerGroup"));
    remoting_ok(r);
}

void remoting_list_consumers(struct remoting_request *r)
{
    const char *group = frame_text(&r->frame, "consumerGroup");

    if (remoting_subscription(r->connection, group, NULL) != NULL) {
        remoting_respond_json(
            r, json_pack("{s:[s]}", "consumerIdList", r->connection->client_id));
        return;
    }
    /* The Go client drops its queues after an error, but keeps them after a timeout. */
    if (resume_is_awaited(r->connection->server, group)) {
        r->frame.flags |= FRAME_ONE_WAY;
        remoting_ok(r);
    } else {
        remoting_reject_unsubscribed(r);
    }
}

/* The request names no topic, so the group's queues are still created by its first consumers. */
void remoting_update_group(struct remoting_request *r)
{
    json_t *body = read_body(r), *retries = member(body, "retryMaxTimes");
    const bool usual =
        !json_is_false(member(body, "consumeEnable")) &&
        (retries == NULL || json_integer_value(retries) == GROUP_ATTEMPTS - 1);

    if (body != NULL && usual && !r->c.door->config.reject_unknown_groups) {
        remoting_ok(r);
    } else if (body != NULL) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "a group's settings belong to a topic: use 'holdfast group "
                        "create TOPIC GROUP'");
    }
    json_decref(body);
}

void remoting_check_filter(struct remoting_request *r)
{
    json_t *body = read_body(r);
    struct rocketmq_filter parsed;
    Rmq__Filter filter;

    if (body == NULL) {
        return;
    }
    filter = read_filter(&r->arena, member(body, "subscriptionData"));
    json_decref(body);
    if (rocketmq_filter_read(&r->c, &filter, &parsed)) {
        remoting_ok(r);
    }
}

/* ---- locks ----
 *
 * Every consumer gets every lock, because the cluster keeps the order: by partitions, or by
 * the message groups of an ordered topic. Without either, the group's queue
 * must deliver to one receive at a time. If that cannot be arranged, the lock is refused. */

struct lock {
    const char *topic, *broker;
    int64_t queue_id;
    bool granted;
};

struct locking {
    const char *group;
    uint32_t count;
    uint32_t done; /* the lock in progress is the one before */
    struct lock locks[];
};

static void lock_next(struct remoting_request *r);

static void grant(struct remoting_request *r)
{
    struct locking *l = r->state;
    struct lock *lock = &l->locks[l->done - 1];
    struct lane *lane =
        lane_open(r, l->group, lock->topic, lock->queue_id, LANE_ORDERLY);

    if (lane != NULL) {
        lane->kind = LANE_ORDERLY;
        remoting_broker_address(r, lock->broker, &lane->address);
        lock->granted = true;
        lock_next(r);
    }
}

static void on_made_single(void *ctx, const struct op_error *error,
                           const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct slice why = reply == NULL ? error_message(error) : (struct slice){0};

    if (reply == NULL) {
        rocketmq_refuse(&r->c, rocketmq_code_of(error),
                        "an orderly consumer needs the topic label " TOPIC_LABEL_ORDERED
                        "=yes, or " GROUP_SINGLE " on its group's queue: %.*s",
                        (int)why.len, (const char *)why.data);
        return;
    }
    log_line(LOG_INFO, "rocketmq",
             "set " GROUP_SINGLE
             " for an orderly consumer, because its topic lacks the "
             "label " TOPIC_LABEL_ORDERED "=yes: queue=%.*s",
             (int)r->names.queue.len, (const char *)r->names.queue.data);
    rocketmq_group_forget(&r->c, &r->names);
    grant(r);
}

static void on_topic_to_lock(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_request request = {.op = OP_QUEUE_SET, .queue_set.queue = r->names.queue};
    struct pairs attributes = {0};

    if (reply != NULL && reply->op == OP_TOPIC_SHOW &&
        pairs_has_text(reply->topic_list.topics[0].labels, TOPIC_LABEL_ORDERED,
                       "yes")) {
        grant(r);
        return;
    }
    pairs_flag(&attributes, GROUP_SINGLE, true);
    if (call_keep_pairs(&r->c.call, &attributes, &request.queue_set.attributes)) {
        call_try(&r->c.call, &request, on_made_single, r);
    }
}

static void on_group_to_lock(struct rocketmq_call *c, const struct group *group)
{
    struct remoting_request *r = (struct remoting_request *)c;

    if (group->single || !group->keeps) {
        grant(r);
    } else {
        rocketmq_find_topic(c, &r->topic, on_topic_to_lock);
    }
}

static void on_lock_rejected(struct remoting_request *r, const Rmq__Status *status)
{
    (void)status; /* it was logged */
    lock_next(r);
}

static void answer_locks(struct remoting_request *r)
{
    const struct locking *l = r->state;
    json_t *granted = json_array();

    for (const struct lock *lock = l->locks; lock < l->locks + l->count; lock++) {
        if (lock->granted) { /* remoting_respond_json notices a failed allocation */
            (void)json_array_append_new(granted,
                                        json_pack("{s:s,s:s,s:I}", "topic", lock->topic,
                                                  "brokerName", lock->broker, "queueId",
                                                  (json_int_t)lock->queue_id));
        }
    }
    remoting_respond_json(r, json_pack("{s:o}", "lockOKMQSet", granted));
}

static void lock_next(struct remoting_request *r)
{
    struct locking *l = r->state;
    const struct lock *lock = &l->locks[l->done];
    const struct lane *lane;

    if (l->done == l->count || r->arena.failed || *r->c.call.stopping) {
        answer_locks(r);
        return;
    }
    l->done++;
    lane = lane_find(r->connection, l->group, lock->topic, lock->queue_id);
    if (remoting_is_retry_topic(lock->topic) ||
        (lane != NULL && lane->kind == LANE_ORDERLY)) {
        grant(r); /* a renewal must not fail while the cluster has no leader */
    } else if (remoting_read_names(r, lock->topic, l->group)) {
        rocketmq_group_recall(&r->c, &r->names, 0, on_group_to_lock);
    }
}

/* NULL: the request was rejected. */
static struct locking *read_locks(struct remoting_request *r)
{
    json_t *body = read_body(r);
    json_t *queues = member(body, "mqSet");
    const size_t count = json_array_size(queues) < SUBSCRIPTIONS_MAX
                             ? json_array_size(queues)
                             : SUBSCRIPTIONS_MAX;
    struct locking *l =
        body != NULL ? call_alloc(&r->c.call, sizeof *l + count * sizeof l->locks[0])
                     : NULL;

    for (size_t i = 0; l != NULL && i < count; i++) {
        json_t *queue = json_array_get(queues, i);

        l->locks[l->count++] =
            (struct lock){.topic = text_of(&r->arena, queue, "topic"),
                          .broker = text_of(&r->arena, queue, "brokerName"),
                          .queue_id = json_integer_value(member(queue, "queueId"))};
    }
    if (l != NULL) {
        l->group = text_of(&r->arena, body, "consumerGroup");
        resume_by_client_id(r, text_of(&r->arena, body, "clientId"));
    }
    json_decref(body);
    return l;
}

void remoting_lock(struct remoting_request *r)
{
    struct locking *l = read_locks(r);
    const struct remoting_subscription *s =
        l != NULL ? remoting_subscription(r->connection, l->group, NULL) : NULL;

    if (l != NULL && s == NULL) {
        remoting_reject_unsubscribed(r);
    } else if (l != NULL) {
        r->state = l;
        r->rejected = on_lock_rejected;
        while (s->broadcasts && l->done < l->count) { /* it has its queue to itself */
            l->locks[l->done++].granted = true;
        }
        lock_next(r);
    }
}

/* The last commit follows, so the messages are released a little later. */
void remoting_unlock(struct remoting_request *r)
{
    const struct locking *l = read_locks(r);

    for (uint32_t i = 0; l != NULL && i < l->count; i++) {
        struct lane *lane =
            lane_find(r->connection, l->group, l->locks[i].topic, l->locks[i].queue_id);

        if (lane != NULL) {
            lane->unlocked = true;
        }
    }
    if (l != NULL) {
        remoting_ok(r);
    }
}
