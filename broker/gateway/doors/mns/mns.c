/* mns.c: see mns.h.
 *
 * A request is a method and a place: /queues, /queues/N, /queues/N/messages, /topics,
 * /topics/T, /topics/T/messages, /topics/T/subscriptions, /topics/T/subscriptions/S. */
#include "broker/gateway/doors/mns/mns.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/mns/changes.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/doors/mns/signature.h"
#include "proto/limits.h"

#include <string.h>
#include <strings.h>

#define MESSAGES      "/messages"
#define SUBSCRIPTIONS "/subscriptions"

enum place {
    PLACE_NONE,
    PLACE_ACCOUNT,
    PLACE_QUEUES,
    PLACE_QUEUE,
    PLACE_QUEUE_MESSAGES,
    PLACE_TOPICS,
    PLACE_TOPIC,
    PLACE_TOPIC_MESSAGES,
    PLACE_SUBSCRIPTIONS,
    PLACE_SUBSCRIPTION
};

/* ---- the account: nothing is to be set in it ---- */

static void show_account(struct mns_call *c)
{
    struct op_buffer body = {0};

    mns_open(&body, "Account");
    xml_text(&body, "LoggingBucket", slice_text(""));
    xml_close(&body, "Account");
    mns_answer(c, 200, &body);
}

static void change_account(struct mns_call *c)
{
    mns_done(c, 204);
}

/* ---- what a request wants ---- */

struct route {
    enum place place;
    const char *method;
    void (*run)(struct mns_call *c);
    void (*override)(struct mns_call *c); /* with metaoverride=true */
};

static const struct route routes[] = {
    {PLACE_ACCOUNT, "GET", show_account, NULL},
    {PLACE_ACCOUNT, "PUT", change_account, NULL},
    {PLACE_QUEUES, "GET", mns_queue_list, NULL},
    {PLACE_QUEUE, "PUT", mns_queue_create, mns_queue_change},
    {PLACE_QUEUE, "GET", mns_queue_show, NULL},
    {PLACE_QUEUE, "DELETE", mns_queue_delete, NULL},
    {PLACE_QUEUE_MESSAGES, "POST", mns_send, NULL},
    {PLACE_QUEUE_MESSAGES, "GET", mns_receive, NULL},
    {PLACE_QUEUE_MESSAGES, "PUT", mns_change_visibility, NULL},
    {PLACE_QUEUE_MESSAGES, "DELETE", mns_delete, NULL},
    {PLACE_TOPICS, "GET", mns_topic_list, NULL},
    {PLACE_TOPIC, "PUT", mns_topic_create, mns_topic_change},
    {PLACE_TOPIC, "GET", mns_topic_show, NULL},
    {PLACE_TOPIC, "DELETE", mns_topic_delete, NULL},
    {PLACE_TOPIC_MESSAGES, "POST", mns_publish, NULL},
    {PLACE_SUBSCRIPTIONS, "GET", mns_subscription_list, NULL},
    {PLACE_SUBSCRIPTION, "PUT", mns_subscribe, mns_subscription_change},
    {PLACE_SUBSCRIPTION, "GET", mns_subscription_show, NULL},
    {PLACE_SUBSCRIPTION, "DELETE", mns_unsubscribe, NULL},
};

/* Names may hold slashes, so the ends of the path are looked at first. */
static bool ends_with(struct slice *path, const char *end)
{
    uint32_t len = (uint32_t)strlen(end);

    if (path->len <= len || memcmp(path->data + path->len - len, end, len) != 0) {
        return false;
    }
    path->len -= len;
    return true;
}

static enum place place_in_topic(struct mns_call *c)
{
    const uint8_t *at =
        memmem(c->name.data, c->name.len, SUBSCRIPTIONS "/", strlen(SUBSCRIPTIONS "/"));

    if (ends_with(&c->name, MESSAGES)) {
        return PLACE_TOPIC_MESSAGES;
    }
    if (ends_with(&c->name, SUBSCRIPTIONS)) {
        return PLACE_SUBSCRIPTIONS;
    }
    if (at == NULL) {
        return PLACE_TOPIC;
    }
    c->subscription =
        slice_of(at + strlen(SUBSCRIPTIONS "/"),
                 (size_t)(c->name.data + c->name.len - at) - strlen(SUBSCRIPTIONS "/"));
    c->name.len = (uint32_t)(at - c->name.data);
    return PLACE_SUBSCRIPTION;
}

/* The endpoint of a program may have a path of its own, which is passed over. NULL: neither
 * /queues nor /topics is a part of the path. */
static const char *below_endpoint(const char *path)
{
    for (path = strchr(path, '/'); path != NULL; path = strchr(path + 1, '/')) {
        if ((strncmp(path, "/queues", 7) == 0 || strncmp(path, "/topics", 7) == 0) &&
            (path[7] == '\0' || path[7] == '/')) {
            break;
        }
    }
    return path;
}

/* A slash that belongs to a name is written as %2F, so this reads the path as it was sent. */
static bool ends_with_slash(const struct http_request *http)
{
    const size_t len = strcspn(http->target, "?");

    return len > 0 && http->target[len - 1] == '/';
}

static enum place place_of(struct mns_call *c)
{
    const char *path = below_endpoint(c->call.http->path);
    bool topic = path != NULL && strncmp(path, "/topics", 7) == 0;

    if (path == NULL) {
        return mns_parameter(c, "accountmeta").data != NULL ? PLACE_ACCOUNT
                                                            : PLACE_NONE;
    }
    if (path[7] == '\0' || path[8] == '\0') {
        return topic ? PLACE_TOPICS : PLACE_QUEUES;
    }
    c->name = slice_text(path + 8);
    c->name.len -= c->name.len > 1 && ends_with_slash(c->call.http);
    if (topic) {
        return place_in_topic(c);
    }
    return ends_with(&c->name, MESSAGES) ? PLACE_QUEUE_MESSAGES : PLACE_QUEUE;
}

static bool check_name(const struct mns_call *c, enum place place,
                       struct mns_refusal *refusal)
{
    bool topic = place >= PLACE_TOPICS;

    if (c->name.data == NULL || op_queue_name_valid(c->name)) {
        return true;
    }
    if (c->name.len > LIMIT_QUEUE_NAME) {
        return mns_fault_set(
            refusal, topic ? MNS_FAULT_TOPIC_NAME_LENGTH : MNS_FAULT_QUEUE_NAME_LENGTH,
            "a name can have at most %u characters", LIMIT_QUEUE_NAME);
    }
    return mns_fault_set(refusal, topic ? MNS_FAULT_TOPIC_NAME : MNS_FAULT_QUEUE_NAME,
                         "a name can contain letters, digits and - _ . : /, and must "
                         "begin with a letter, a digit or _");
}

/* Some programs send the digest itself, others its text; both in base64. */
static bool check_digest(const struct mns_call *c, struct mns_refusal *refusal)
{
    const char *given = http_header(c->call.http, "Content-MD5");
    char text[MD5_TEXT_BYTES];
    char encoded[BASE64_BYTES(MD5_TEXT_BYTES)];
    struct slice bytes;

    if (given == NULL || *given == '\0') {
        return true;
    }
    md5_write(c->call.http->body, text);
    (void)encoding_to_base64(slice_text(text), encoded);
    if (strcmp(given, encoded) == 0) {
        return true;
    }
    if (hex_read(slice_text(text), c->call.arena, &bytes)) {
        (void)encoding_to_base64(bytes, encoded);
    }
    return strcmp(given, encoded) == 0 ||
           mns_fault_set(refusal, MNS_FAULT_DIGEST,
                         "Content-MD5 does not match the request body");
}

struct query_check {
    unsigned seen; /* a bit for each known parameter */
    bool sound;
    struct mns_refusal *refusal;
};

/* A guess could do harm: peekonly=1, read as false, would take the message. Unknown
 * parameters are passed over. */
static void check_parameter(void *ctx, const char *name, const char *text, size_t len)
{
    static const struct {
        const char *name;
        bool is_flag;
    } known[] = {{"peekonly", true},          {"metaoverride", true},
                 {"accountmeta", true},       {"waitseconds", false},
                 {"numOfMessages", false},    {"ReceiptHandle", false},
                 {"VisibilityTimeout", false}};
    struct query_check *q = ctx;

    if (name[0] == '\0' && len > 0) {
        q->sound =
            mns_fault_set(q->refusal, MNS_FAULT_QUERY, "a parameter has no name");
    }
    for (unsigned i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcasecmp(name, known[i].name) != 0) {
            continue;
        }
        if ((q->seen & 1u << i) != 0) {
            q->sound = mns_fault_set(q->refusal, MNS_FAULT_QUERY, "%s is given twice",
                                     known[i].name);
        } else if (known[i].is_flag &&
                   !(len == 4 && strncasecmp(text, "true", 4) == 0) &&
                   !(len == 5 && strncasecmp(text, "false", 5) == 0)) {
            q->sound = mns_fault_set(q->refusal, MNS_FAULT_QUERY,
                                     "%s must be true or false", known[i].name);
        }
        q->seen |= 1u << i;
    }
}

/* The elements whose text an operation reads. Inside the others, clients may add elements
 * that the door does not know. */
static bool is_text_element(const char *name)
{
    static const char *const names[] = {"MessageBody",
                                        "MessageTag",
                                        "MessageGroupId",
                                        "DelaySeconds",
                                        "Priority",
                                        "Name",
                                        "Value",
                                        "Type",
                                        "Endpoint",
                                        "FilterTag",
                                        "NotifyContentFormat",
                                        "NotifyStrategy",
                                        "ReceiptHandle",
                                        "VisibilityTimeout",
                                        "MaximumMessageSize",
                                        "MessageRetentionPeriod",
                                        "PollingWaitSeconds"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Unescaped markup in a value would be lost. The depth is XML_DEPTH at most. */
static bool check_texts(const struct xml *element, struct mns_refusal *refusal)
{
    if (element->has_markup && is_text_element(element->name)) {
        return mns_fault_set(
            refusal, MNS_FAULT_XML,
            "%s must contain only text: write < as &lt; or use a CDATA "
            "section",
            element->name);
    }
    for (const struct xml *inner = element->first; inner != NULL; inner = inner->next) {
        if (!check_texts(inner, refusal)) {
            return false;
        }
    }
    return true;
}

static const struct route *read_request(struct mns_call *c, struct mns_refusal *refusal)
{
    enum place place = place_of(c);
    struct query_check query = {.sound = true, .refusal = refusal};

    http_query(c->call.http, check_parameter, &query);
    if (!query.sound || !check_name(c, place, refusal) || !check_digest(c, refusal)) {
        return NULL;
    }
    if (c->call.http->body.len > 0) {
        c->call.http->keeps_body = true;
        c->input = xml_read(c->call.http->body, c->call.arena);
        if (c->input == NULL) {
            (void)mns_fault_set(refusal, MNS_FAULT_XML,
                                "the body is not well-formed XML");
            return NULL;
        }
        if (!check_texts(c->input, refusal)) {
            return NULL;
        }
    }
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (routes[i].place == place &&
            strcmp(routes[i].method, c->call.http->method) == 0) {
            return &routes[i];
        }
    }
    (void)mns_fault_set(refusal, MNS_FAULT_URL, "%s is not supported at this path",
                        c->call.http->method);
    return NULL;
}

bool mns_claims(const struct http_request *http)
{
    return strncmp(http->path, "/queues", 7) == 0 ||
           strncmp(http->path, "/topics", 7) == 0 ||
           http_header(http, "x-mns-version") != NULL;
}

void mns_reject(struct http_request *http, const struct op_error *error)
{
    struct mns_call *c = call_open_http(http, sizeof *c, mns_refuse_error);

    if (c != NULL) {
        call_refuse(&c->call, error);
    }
}

/* A request that is ready to run. */
struct accepted {
    struct mns_call c;
    void (*run)(struct mns_call *c);
    struct logins *logins;
    const char *token;
    char key[ACCESS_KEY_SECRET_BYTES];
};

/* The cluster client is chosen only now, because an idle one may be closed at any turn. */
static void start(struct mns_call *c)
{
    const struct accepted *a = (const struct accepted *)c;

    if (call_sign_in(&c->call, a->logins, a->key, a->token)) {
        a->run(c);
    }
}

void mns_handle(struct logins *logins, const char *key_secret, const char *token,
                const struct mns_endpoints *endpoints, struct http_request *http)
{
    struct accepted *a = call_open_http(http, sizeof *a, mns_refuse_error);
    struct mns_call *c = (struct mns_call *)a;
    const struct route *route;
    struct mns_refusal refusal;
    struct slice override;

    if (c == NULL) {
        return;
    }
    c->endpoints = *endpoints;
    route = read_request(c, &refusal);
    if (route == NULL || !mns_signature_check(c, key_secret, a->key, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    override = mns_parameter(c, "metaoverride");
    a->run = route->override != NULL && override.len == 4 &&
                     strncasecmp((const char *) override.data, "true", 4) == 0
                 ? route->override
                 : route->run;
    a->logins = logins;
    a->token = token;
    c->start = start;
    if (route->place == PLACE_SUBSCRIPTION && route->run != mns_subscription_show) {
        mns_changes_enter(c);
    } else {
        start(c);
    }
}
