/* topics.c: routes, and the requests with which programs and mqadmin find brokers and create topics.
 *
 * Every gateway serves every topic. The queues of a route store nothing: a producer's queue id
 * is a partition, and a consumer's names a lane. */
#include "broker/gateway/doors/rocketmq/remoting/port.h"
#include "broker/base/consumer_group.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "proto/crc32c.h"
#include "proto/host_port.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <strings.h>

/* Never change this: producers choose a queue by a key modulo the number of queues. */
#define QUEUES         8
#define READ_AND_WRITE 6

#define CLUSTER "DefaultCluster"
/* Clients use its queues for a topic that has no route. */
#define AUTO_CREATE_TOPIC "TBW102"

/* The first address of a list; *list moves behind it. Empty: there is none. */
static struct slice next_address(const char **list)
{
    struct slice address;

    *list += strspn(*list, ",; ");
    address = slice_of(*list, strcspn(*list, ",; "));
    *list += address.len;
    return address;
}

static bool split_address(struct slice address, char host[LIMIT_ADDRESS + 1],
                          uint16_t *port)
{
    char text[LIMIT_ADDRESS + 1];

    if (address.len > LIMIT_ADDRESS) {
        return false;
    }
    memcpy(text, address.data, address.len);
    text[address.len] = '\0';
    return host_port_split(text, 0, host, LIMIT_ADDRESS + 1, port);
}

static bool has_address(const char *list, const char *host, uint16_t port)
{
    char other_host[LIMIT_ADDRESS + 1];
    uint16_t other_port;

    while (split_address(next_address(&list), other_host, &other_port)) {
        if (other_port == port && strcasecmp(other_host, host) == 0) {
            return true;
        }
    }
    return false;
}

/* Two brokers at one address would share a client's connection, and thus its lanes. The commit
 * of one queue would then ack the messages of another. */
const char *remoting_advertise_error(const char *list)
{
    struct slice address = next_address(&list);
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    do {
        if (!split_address(address, host, &port)) {
            return "it is not a list of addresses";
        }
        if (has_address(list, host, port)) {
            return "it has the same address twice";
        }
    } while ((address = next_address(&list)).len > 0);
    return NULL;
}

/* Clients send a queue's requests to the latest address of its broker's name. If two gateways
 * named themselves alike, one could get a failure and the other the commit that passes it. */
static const char *broker_name(struct remoting_request *r, unsigned number)
{
    const char *local = r->connection->local.text;

    if (r->connection->server->config.advertise == NULL) {
        return arena_print(&r->arena, "holdfast-%08" PRIx32,
                           crc32c(0, local, strlen(local)));
    }
    return arena_print(&r->arena, "holdfast-%u", number);
}

/* Gives an array. remoting_respond_json notices a failed allocation, here and below. */
static json_t *list_brokers(struct remoting_request *r)
{
    const char *list = r->connection->server->config.advertise;
    json_t *brokers = json_array();
    struct slice address;

    list = list != NULL ? list : r->connection->local.text;
    for (unsigned i = 1; (address = next_address(&list)).len > 0; i++) {
        (void)json_array_append_new(
            brokers,
            json_pack("{s:s,s:s,s:{s:s#}}", "brokerName", broker_name(r, i), "cluster",
                      CLUSTER, "brokerAddrs", "0", address.data, (int)address.len));
    }
    return brokers;
}

/* Other names are not resolved: the client would open a second connection, which a load balancer
 * could give to a gateway that does not have the message. */
void remoting_broker_address(struct remoting_request *r, const char *broker,
                             struct net_address *out)
{
    const char *list = r->connection->server->config.advertise;
    char host[LIMIT_ADDRESS + 1];
    struct net_address found = {0};

    for (unsigned i = 1;
         list != NULL && split_address(next_address(&list), host, &found.port); i++) {
        const char *ip = strcmp(host, "localhost") == 0 ? "127.0.0.1" : host;

        found.ip_len = inet_pton(AF_INET, ip, found.ip) == 1    ? 4
                       : inet_pton(AF_INET6, ip, found.ip) == 1 ? 16
                                                                : 0;
        if (found.ip_len != 0 &&
            ((i == 1 && list[0] == '\0') || strcmp(broker, broker_name(r, i)) == 0)) {
            *out = found;
        }
    }
}

struct net_address remoting_own_address(struct remoting_request *r, const char *broker)
{
    struct net_address address = r->connection->local;

    remoting_broker_address(r, broker, &address);
    return address;
}

static void answer_route(struct remoting_request *r, int count)
{
    json_t *brokers = list_brokers(r), *queues = json_array();

    for (unsigned i = 1; i <= json_array_size(brokers); i++) {
        (void)json_array_append_new(
            queues, json_pack("{s:s,s:i,s:i,s:i,s:i}", "brokerName", broker_name(r, i),
                              "perm", READ_AND_WRITE, "readQueueNums", count,
                              "writeQueueNums", count, "topicSysFlag", 0));
    }
    remoting_respond_json(r, json_pack("{s:o,s:o,s:{}}", "brokerDatas", brokers,
                                       "queueDatas", queues, "filterServerTable"));
}

static void on_route(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    answer_route(ctx, QUEUES);
}

void remoting_route(struct remoting_request *r)
{
    const char *topic = frame_text(&r->frame, "topic");

    if (strcmp(topic, AUTO_CREATE_TOPIC) == 0) {
        /* A producer that has sent nothing learns here where to send heartbeats. There are no
         * queues, because clients would use only four, and keys would later change their queue. */
        answer_route(r, 0);
    } else if (remoting_is_retry_topic(topic) || strcmp(topic, CLUSTER) == 0) {
        /* An orderly consumer sends its dead letters to the first. createTopic finds the
         * brokers by the second. */
        answer_route(r, 1);
    } else if (remoting_read_names(r, topic, NULL)) {
        rocketmq_find_topic(&r->c, &r->topic, on_route);
    }
}

void remoting_cluster(struct remoting_request *r)
{
    json_t *brokers = list_brokers(r), *table = json_object(), *names = json_array();

    for (unsigned i = 1; i <= json_array_size(brokers); i++) {
        (void)json_object_set(table, broker_name(r, i), json_array_get(brokers, i - 1));
        (void)json_array_append_new(names, json_string(broker_name(r, i)));
    }
    json_decref(brokers);
    remoting_respond_json(r, json_pack("{s:o,s:{s:o}}", "brokerAddrTable", table,
                                       "clusterAddrTable", CLUSTER, names));
}

/* The gateway keeps no rates, but mqadmin 4 fails without these two. */
void remoting_broker_statistics(struct remoting_request *r)
{
    remoting_respond_json(r, json_pack("{s:{s:s,s:s,s:s,s:s}}", "table",
                                       "brokerVersionDesc", "Holdfast", "brokerActive",
                                       "true", "putTps", "0", "getTransferedTps", "0"));
}

/* `updateTopic -o true` fixes the number of queues in this way. Here it never changes. */
void remoting_put_setting(struct remoting_request *r)
{
    if (strcmp(frame_text(&r->frame, "namespace"), "ORDER_TOPIC_CONFIG") == 0) {
        remoting_ok(r);
    } else {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "the name server stores no settings");
    }
}

/* ---- creating a topic ---- */

static void on_labelled(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    remoting_ok(ctx);
}

static void on_created(struct rocketmq_call *c)
{
    struct remoting_request *r = (struct remoting_request *)c;
    struct op_request request = {.op = OP_TOPIC_LABEL,
                                 .topic_label.topic = r->names.topic};
    struct pairs labels = {0};

    if (strcmp(frame_text(&r->frame, "order"), "true") != 0) {
        remoting_ok(r);
        return;
    }
    pairs_text(&labels, TOPIC_LABEL_ORDERED, slice_text("yes"));
    if (call_keep_pairs(&r->c.call, &labels, &request.topic_label.labels)) {
        call_send(&r->c.call, &request, on_labelled);
    }
}

static void on_existing(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    on_created(ctx);
}

/* False: the request was rejected. */
static bool read_own_topic(struct remoting_request *r)
{
    if (!remoting_read_names(r, frame_text(&r->frame, "topic"), NULL)) {
        return false;
    }
    if (r->names.topic.data == NULL) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "this request is not supported for a dead-letter topic");
        return false;
    }
    return true;
}

/* Programs create their topics at each start, which must not make a topic new again. One that was
 * never used may be left from an attempt that failed. */
static void create_if_unused(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_topic_info *topic = reply != NULL ? reply->topic_list.topics : NULL;

    if (topic == NULL || (topic->published == 0 && topic->subscription_count == 0)) {
        rocketmq_topic_create(&r->c, &r->names, on_created);
    } else { /* This checks the caller's permission. */
        call_send(&r->c.call,
                  &(struct op_request){.op = OP_TOPIC_CREATE,
                                       .topic_create.topic = r->names.topic},
                  on_existing);
    }
}

void remoting_create_topic(struct remoting_request *r)
{
    if ((frame_number(&r->frame, "perm", READ_AND_WRITE) & READ_AND_WRITE) !=
        READ_AND_WRITE) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "a topic is always readable and writable: use 'holdfast queue "
                        "pause --mode both' on the queues of its groups");
    } else if (read_own_topic(r)) {
        call_expect(&r->c.call,
                    &(struct op_request){.op = OP_TOPIC_SHOW,
                                         .topic_show.topic = r->names.topic},
                    HF_E_NOT_FOUND, create_if_unused);
    }
}

/* ---- describing topics ---- */

/* All messages count as those of one queue. The key is an object, as the Java client expects,
 * so this is not JSON. The topic's name needs no escapes. */
static void on_statistics(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const char *text = arena_print(&r->arena,
                                   "{\"offsetTable\":{{\"brokerName\":\"%s\","
                                   "\"queueId\":0,\"topic\":\"%s\"}:"
                                   "{\"minOffset\":0,\"maxOffset\":%" PRIu64 "}}}",
                                   broker_name(r, 1), frame_text(&r->frame, "topic"),
                                   reply->topic_list.topics[0].published);

    remoting_respond(r, &(struct frame){.body = slice_text(text)});
}

void remoting_topic_statistics(struct remoting_request *r)
{
    if (read_own_topic(r)) {
        call_send(&r->c.call,
                  &(struct op_request){.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = r->names.topic},
                  on_statistics);
    }
}

static void on_configuration(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const bool ordered =
        pairs_has_text(reply->topic_list.topics[0].labels, TOPIC_LABEL_ORDERED, "yes");

    remoting_respond_json(r, json_pack("{s:s,s:i,s:i,s:i,s:b}", "topicName",
                                       frame_text(&r->frame, "topic"), "readQueueNums",
                                       QUEUES, "writeQueueNums", QUEUES, "perm",
                                       READ_AND_WRITE, "order", ordered));
}

void remoting_topic_configuration(struct remoting_request *r)
{
    if (read_own_topic(r)) {
        call_send(&r->c.call,
                  &(struct op_request){.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = r->names.topic},
                  on_configuration);
    }
}

/* The names of one page as JSON strings, each followed by a comma. They need no escapes. */
struct topic_page {
    struct topic_page *next;
    size_t len;
    char text[];
};

/* Topics whose names RocketMQ's clients cannot use are left out. */
static void add_topic(struct topic_page *page, struct slice name)
{
    const uint8_t *slash = memchr(name.data, '/', name.len);
    const size_t skip = slash != NULL ? (size_t)(slash - name.data) + 1 : 0;
    char *at = page->text + page->len;

    if (!group_name_is_valid(slice_of(name.data + skip, name.len - skip)) ||
        (skip > 0 && !group_name_is_valid(slice_of(name.data, skip - 1)))) {
        return;
    }
    at[0] = '"';
    memcpy(at + 1, name.data, name.len);
    if (skip > 0) {
        at[skip] = '%';
    }
    at[name.len + 1] = '"';
    at[name.len + 2] = ',';
    page->len += name.len + 3;
}

static void answer_topics(struct remoting_request *r)
{
    static const char start[] = "{\"topicList\":[";
    struct op_buffer body = {0};
    bool any = false;

    op_buffer_append(&body, start, strlen(start));
    for (const struct topic_page *page = r->state; page != NULL; page = page->next) {
        if (page->len > 0) {
            op_buffer_append(&body, ",", any ? 1 : 0);
            op_buffer_append(&body, page->text, page->len - 1);
            any = true;
        }
    }
    op_buffer_append(&body, "]}", 2);
    r->arena.failed |= body.failed;
    remoting_respond(r, &(struct frame){.body = slice_of(body.data, body.len)});
    op_buffer_done(&body);
}

static void on_topics(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_topic_list_reply *list = &reply->topic_list;
    struct op_request request = {.op = OP_TOPIC_LIST, .topic_list.limit = LIMIT_LIST};
    struct topic_page *page;
    size_t bytes = sizeof *page;

    for (uint32_t i = 0; i < list->count; i++) {
        bytes += list->topics[i].name.len + 3;
    }
    page = call_alloc(&r->c.call, bytes);
    if (page == NULL) {
        return;
    }
    page->next = r->state;
    r->state = page;
    for (uint32_t i = 0; i < list->count; i++) {
        add_topic(page, list->topics[i].name);
        request.topic_list.after = list->topics[i].name;
    }
    if (!list->more || list->count == 0) {
        answer_topics(r);
    } else if (call_keep(&r->c.call, &request.topic_list.after)) {
        call_send(&r->c.call, &request, on_topics);
    }
}

void remoting_list_topics(struct remoting_request *r)
{
    call_send(&r->c.call,
              &(struct op_request){.op = OP_TOPIC_LIST, .topic_list.limit = LIMIT_LIST},
              on_topics);
}
