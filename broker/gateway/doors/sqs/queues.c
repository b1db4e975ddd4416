/* queues.c: make, find, list, change and delete queues. */
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/redrive.h"
#include "broker/gateway/doors/sqs/settings.h"
#include "broker/gateway/doors/sqs/tags.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define NAME_CHARACTERS                                                                \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define NAME_BYTES 80u
#define LIST_MAX   1000
#define TOKEN      "after:"

static void answer_url(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    (void)reply;
    sqs_answer(c, json_pack("{s:o}", "QueueUrl", sqs_url(c, c->queue)));
}

static void show_queue(struct sqs_call *c, call_reply_fn done)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};

    call_send(&c->call, &show, done);
}

/* ---- dead letters ----
 *
 * A queue that is to take dead letters must be there, and allow it. */

/* Create or change the queue. */
static void send_change(struct sqs_call *c);

static void on_target(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const json_t *given = json_object_get(c->input, "Attributes");
    struct sqs_refusal refusal;
    struct pack_scalar policy;

    if (reply != NULL && (!pairs_find(reply->queue_list.queues[0].labels,
                                      SETTINGS_LABEL "RedriveAllowPolicy", &policy) ||
                          sqs_redrive_allows(policy.bytes, c->queue))) {
        send_change(c);
        return;
    }
    (void)sqs_fault_value(&refusal, sqs_text(given, "RedrivePolicy"), "RedrivePolicy",
                          reply == NULL ? "Dead letter target does not exist."
                                        : "The RedriveAllowPolicy of the dead letter "
                                          "target does not allow this queue.");
    sqs_refuse(c, &refusal);
}

/* Takes both maps. Checks the dead-letter target, if there is one, before the change. */
static void change_queue(struct sqs_call *c, enum op_code op, struct pairs *attributes,
                         struct pairs *labels)
{
    struct op_request show = {.op = OP_QUEUE_SHOW};
    struct op_request *change = call_alloc(&c->call, sizeof *change);
    struct slice attribute_map, label_map;
    struct pack_scalar target;

    if (change == NULL || !call_keep_pairs(&c->call, attributes, &attribute_map) ||
        !call_keep_pairs(&c->call, labels, &label_map)) {
        pairs_drop(attributes);
        pairs_drop(labels);
        return;
    }
    c->state = change;
    change->op = op;
    if (op == OP_QUEUE_CREATE) {
        change->queue_create = (struct op_queue_create){
            .queue = c->queue, .attributes = attribute_map, .labels = label_map};
    } else {
        change->queue_set = (struct op_queue_set){
            .queue = c->queue,
            .force =
                true, /* In SQS, a shorter retention deletes messages without asking. */
            .attributes = attribute_map.len > 0 ? attribute_map : PAIRS_NONE,
            .labels = label_map};
    }
    if (pairs_find(attribute_map, "dead_letter", &target) && target.type == PACK_TEXT) {
        show.queue_show.queue = target.bytes;
        call_expect(&c->call, &show, HF_E_QUEUE_NOT_FOUND, on_target);
    } else {
        send_change(c);
    }
}

/* ---- create ----
 *
 *     show --not there--> create --somebody else was faster--> show
 *      `-- there: equal in what was asked for? --no--> does a policy override the rest? */

static void create_show(struct sqs_call *c);

static void on_changed(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct op_request *change = c->state;

    if (error == NULL && c->operation->returns) {
        answer_url(c, reply);
    } else if (error == NULL) {
        sqs_answer_empty(c, reply);
    } else if (error->status == HF_E_QUEUE_EXISTS && change->op == OP_QUEUE_CREATE) {
        create_show(c);
    } else {
        call_refuse(&c->call, error);
    }
}

static void send_change(struct sqs_call *c)
{
    call_try(&c->call, c->state, on_changed, c);
}

static void create(struct sqs_call *c, enum op_code op)
{
    const json_t *given = sqs_member(c->input, "Attributes");
    const json_t *tags = sqs_member(c->input, "tags");
    struct pairs attributes = {0}, labels = {0};
    struct sqs_refusal refusal;

    sqs_settings_write_defaults(c, given, &attributes);
    if (!sqs_settings_write(c, given, &attributes, &labels, &refusal) ||
        !sqs_tags_write(tags != NULL ? tags : sqs_member(c->input, "Tags"), &labels,
                        &refusal)) {
        pairs_drop(&attributes);
        pairs_drop(&labels);
        sqs_refuse(c, &refusal);
        return;
    }
    change_queue(c, op, &attributes, &labels);
}

static void refuse_different(struct sqs_call *c, const char *attribute)
{
    sqs_refuse_with(c, FAULT_QUEUE_EXISTS,
                    "A queue already exists with the same name and a different value "
                    "for attribute %.64s",
                    attribute);
}

/* A caller without the `manage` permission is still told where the queue is. */
static void on_made_permanent(void *ctx, const struct op_error *error,
                              const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    if (error == NULL || error->status == HF_E_ACCESS_DENIED) {
        answer_url(c, reply);
    } else if (error->status == HF_E_QUEUE_NOT_FOUND) {
        create_show(c);
    } else {
        call_refuse(&c->call, error);
    }
}

/* A program that has created a queue counts on it, so a temporary one must stay. */
static void answer_existing(struct sqs_call *c, bool temporary)
{
    struct op_request set = {.op = OP_QUEUE_SET, .queue_set.queue = c->queue};
    struct pairs attributes = {0};

    if (!temporary) {
        answer_url(c, NULL);
        return;
    }
    pairs_flag(&attributes, "temporary", false);
    if (call_keep_pairs(&c->call, &attributes, &set.queue_set.attributes)) {
        call_try(&c->call, &set, on_made_permanent, c);
    }
}

/* The attributes that differ. `name` is the first of them. */
struct difference {
    char name[SETTINGS_LABEL_MAX];
    struct op_request create;
    bool temporary; /* the existing queue is */
};

static void on_compared(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct difference *d = c->state;

    if (error == NULL && reply->queue_create.existed) {
        answer_existing(c, d->temporary);
    } else if (error == NULL) { /* it was deleted meanwhile: set the other attributes */
        create(c, OP_QUEUE_SET);
    } else if (error_is_client(error_kind_of(error->status))) {
        /* Without a policy the cluster also compares what the request did not name. */
        const char *name =
            sqs_settings_name_of(error->element, d->create.queue_create.attributes);

        refuse_different(c, name != NULL ? name : d->name);
    } else {
        call_refuse(&c->call, error);
    }
}

/* A value that a policy overrides is no difference: the same call has created the queue. Only
 * the cluster knows the policies, and its own create compares in this way. */
static void compare_in_cluster(struct sqs_call *c, struct difference *d,
                               json_t *different)
{
    struct pairs attributes = {0}, labels = {0};
    struct sqs_refusal refusal;

    (void)sqs_settings_write(c, different, &attributes, &labels,
                             &refusal); /* checked */
    pairs_drop(&labels);
    d->create =
        (struct op_request){.op = OP_QUEUE_CREATE, .queue_create.queue = c->queue};
    c->state = d;
    if (call_keep_pairs(&c->call, &attributes, &d->create.queue_create.attributes)) {
        call_try(&c->call, &d->create, on_compared, c);
    }
}

static void on_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct difference *d;
    const char *name, *label = NULL;
    json_t *shown, *different, *value;
    struct pack_scalar flag;

    d = call_alloc(&c->call, sizeof *d);
    if (d == NULL) {
        return;
    }
    d->temporary =
        pairs_find(reply->queue_list.queues[0].attributes, "temporary", &flag) &&
        flag.type == PACK_BOOL && flag.boolean;
    shown = sqs_settings_show(c, &reply->queue_list.queues[0]);
    different = sqs_settings_differences(shown, sqs_member(c->input, "Attributes"));
    json_object_foreach(different, name, value)
    {
        if (d->name[0] == '\0') {
            (void)snprintf(d->name, sizeof d->name, "%s", name);
        }
        label = label == NULL && !sqs_settings_is_native(name) ? name : label;
    }
    if (shown == NULL || different == NULL) {
        call_refuse_memory(&c->call);
    } else if (json_object_size(different) == 0) {
        answer_existing(c, d->temporary);
    } else if (label != NULL) {
        refuse_different(c, label);
    } else {
        compare_in_cluster(c, d, different);
    }
    json_decref(different);
    json_decref(shown);
}

/* A user who may not see the queue may not create it either. The create is sent all the
 * same, so that the error names the permission that this action needs. */
static void on_create_shown(void *ctx, const struct op_error *error,
                            const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    if (error == NULL) {
        on_shown(c, reply);
    } else if (error->status == HF_E_QUEUE_NOT_FOUND ||
               error->status == HF_E_ACCESS_DENIED) {
        create(c, OP_QUEUE_CREATE);
    } else {
        call_refuse(&c->call, error);
    }
}

static void create_show(struct sqs_call *c)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};

    call_try(&c->call, &show, on_create_shown, c);
}

static bool refuse_name(bool fifo, struct sqs_refusal *refusal)
{
    return sqs_fault_set(
        refusal, FAULT_VALUE,
        fifo ? "The name of a FIFO queue can only include alphanumeric "
               "characters, hyphens, or underscores, must end with .fifo "
               "suffix and be 1 to %u in length"
             : "Can only include alphanumeric characters, hyphens, or "
               "underscores. 1 to %u in length",
        NAME_BYTES);
}

static bool check_name(const struct sqs_call *c, struct sqs_refusal *refusal)
{
    struct slice name = c->queue;
    size_t plain = name.len - (c->fifo ? strlen(SQS_FIFO) : 0);

    if (name.len > NAME_BYTES ||
        strspn((const char *)name.data, NAME_CHARACTERS) != plain) {
        return refuse_name(c->fifo, refusal);
    }
    return true;
}

/* Attributes are checked before anything is asked, also those of a queue that is there. */
static bool check_attributes(const struct sqs_call *c, struct sqs_refusal *refusal)
{
    const json_t *given = sqs_member(c->input, "Attributes");
    const char *fifo = json_string_value(json_object_get(given, "FifoQueue"));
    struct pairs attributes = {0}, labels = {0};
    bool sound;

    if (c->fifo != (fifo != NULL && strcasecmp(fifo, "true") == 0)) {
        return refuse_name(!c->fifo, refusal);
    }
    sound = sqs_settings_write(c, given, &attributes, &labels, refusal);
    pairs_drop(&attributes);
    pairs_drop(&labels);
    return sound;
}

void sqs_create_queue(struct sqs_call *c)
{
    struct sqs_refusal refusal;

    c->queue = sqs_text(c->input, "QueueName");
    if (c->queue.len == 0) {
        sqs_refuse_missing(c, "QueueName");
        return;
    }
    c->fifo = sqs_is_fifo(c->queue);
    if (!check_name(c, &refusal) || !check_attributes(c, &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    create_show(c);
}

/* ---- find and list ---- */

void sqs_get_queue_url(struct sqs_call *c)
{
    c->queue = sqs_text(c->input, "QueueName");
    if (c->queue.len == 0) {
        sqs_refuse_missing(c, "QueueName");
    } else if (!op_queue_name_valid(c->queue)) {
        sqs_refuse_with(c, FAULT_QUEUE_MISSING, SQS_NO_QUEUE);
    } else {
        show_queue(c, answer_url);
    }
}

struct listing {
    json_t *urls;
    const char *member;   /* of the answer */
    struct slice after;   /* the name of the last queue that was looked at */
    struct slice prefix;  /* of names */
    struct slice sources; /* only queues whose dead letters go there; no data: all */
    size_t max;
    bool paged; /* the program asked for pages */
};

static void list_on(struct sqs_call *c);

/* Base64 of "after:" and the last queue of the page. */
static json_t *token_of(struct slice after)
{
    char text[LIMIT_QUEUE_NAME + sizeof TOKEN], base64[BASE64_BYTES(sizeof text)];

    (void)snprintf(text, sizeof text, TOKEN "%.*s", (int)after.len,
                   (const char *)after.data);
    return json_stringn(base64, encoding_to_base64(slice_text(text), base64));
}

static bool read_token(struct sqs_call *c, struct slice *after,
                       struct sqs_refusal *refusal)
{
    struct slice token = sqs_text(c->input, "NextToken");
    struct slice text = {0};
    size_t begin = strlen(TOKEN);

    if (token.len == 0) {
        return true;
    }
    if (!base64_read(token, c->call.arena, &text) || text.len <= begin ||
        memcmp(text.data, TOKEN, begin) != 0) {
        return sqs_fault_set(refusal, FAULT_VALUE, "Invalid or expired next token.");
    }
    *after = slice_of(text.data + begin, text.len - begin);
    return true;
}

static void list_end(struct sqs_call *c, struct listing *l, bool more)
{
    json_t *output = json_object();

    if (json_array_size(l->urls) > 0 || l->sources.data != NULL) {
        (void)json_object_set(output, l->member, l->urls); /* without memory: no urls */
    }
    if (more && l->paged) {
        (void)json_object_set_new(output, "NextToken", token_of(l->after));
    }
    json_decref(l->urls);
    sqs_answer(c, output);
}

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct listing *l = c->state;
    json_t *urls = l->urls; /* a refusal frees `l` */

    if (reply == NULL) {
        json_decref(urls);
        call_refuse(&c->call, error);
        return;
    }
    for (uint32_t i = 0; i < reply->queue_list.count; i++) {
        const struct op_queue_info *queue = &reply->queue_list.queues[i];
        struct pack_scalar target;
        bool listed = l->sources.data == NULL ||
                      (pairs_find(queue->attributes, "dead_letter", &target) &&
                       slice_equal(target.bytes, l->sources));

        if (listed && json_array_size(l->urls) == l->max) {
            list_end(c, l, true);
            return;
        }
        if (listed) {
            (void)json_array_append_new(l->urls, sqs_url(c, queue->name));
        }
        l->after = queue->name;
    }
    if (!call_keep(&c->call, &l->after)) {
        json_decref(urls);
        return;
    }
    /* A full page may be the last one of the sources: that is seen at the next of them. */
    if (reply->queue_list.more &&
        (json_array_size(l->urls) < l->max || l->sources.data != NULL)) {
        list_on(c);
    } else {
        list_end(c, l, reply->queue_list.more);
    }
}

static void list_on(struct sqs_call *c)
{
    const struct listing *l = c->state;
    struct op_request list = {
        .op = OP_QUEUE_LIST,
        .queue_list = {.prefix = l->prefix, .after = l->after, .limit = LIST_MAX}};

    if (l->sources.data == NULL) {
        list.queue_list.limit = (uint32_t)(l->max - json_array_size(l->urls));
    }
    call_try(&c->call, &list, on_listed, c);
}

static void list_begin(struct sqs_call *c, const char *member, struct slice sources)
{
    struct listing *l = call_alloc(&c->call, sizeof *l);
    struct sqs_refusal refusal;
    struct slice after = {0};
    int64_t max = LIST_MAX;

    if (l == NULL) {
        return;
    }
    if (!sqs_number(c->input, "MaxResults", 1, LIST_MAX, &max, &refusal) ||
        !read_token(c, &after, &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    *l = (struct listing){.urls = json_array(),
                          .member = member,
                          .after = after,
                          .prefix = sqs_text(c->input, "QueueNamePrefix"),
                          .sources = sources,
                          .max = (size_t)max,
                          .paged = sqs_member(c->input, "MaxResults") != NULL};
    c->state = l;
    list_on(c);
}

void sqs_list_queues(struct sqs_call *c)
{
    list_begin(c, "QueueUrls", (struct slice){0});
}

static void sources_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    (void)reply; /* it is there */
    list_begin(c, "queueUrls", c->queue);
}

void sqs_list_dead_letter_source_queues(struct sqs_call *c)
{
    show_queue(c, sources_shown);
}

void sqs_delete_queue(struct sqs_call *c)
{
    struct op_request delete = {.op = OP_QUEUE_DELETE,
                                .queue_delete = {.queue = c->queue, .force = true}};

    call_send(&c->call, &delete, sqs_answer_empty);
}

/* ---- attributes ---- */

static void attributes_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const json_t *names = sqs_member(c->input, "AttributeNames");
    json_t *shown = sqs_settings_show(c, &reply->queue_list.queues[0]);
    json_t *asked = json_object();
    const json_t *name;
    size_t i;

    json_array_foreach(names, i, name)
    {
        const char *text = json_string_value(name);

        if (strcmp(text, "All") == 0) {
            (void)json_object_update(asked, shown);
        } else if (json_object_get(shown, text) != NULL) {
            (void)json_object_set(asked, text, json_object_get(shown, text));
        }
    }
    json_decref(shown);
    if (json_object_size(asked) == 0) {
        sqs_answer(c, asked);
    } else {
        sqs_answer(c, json_pack("{s:o}", "Attributes", asked));
    }
}

void sqs_get_queue_attributes(struct sqs_call *c)
{
    const json_t *names = sqs_member(c->input, "AttributeNames");
    const json_t *name;
    size_t i;

    json_array_foreach(names, i, name)
    {
        const char *text = json_string_value(name);

        if (text == NULL || (strcmp(text, "All") != 0 && !sqs_settings_known(text))) {
            sqs_refuse_with(c, FAULT_ATTRIBUTE_NAME, "Unknown Attribute %.64s.",
                            text != NULL ? text : "");
            return;
        }
    }
    show_queue(c, attributes_shown);
}

void sqs_set_queue_attributes(struct sqs_call *c)
{
    const json_t *given = sqs_member(c->input, "Attributes");
    struct pairs attributes = {0}, labels = {0};
    struct sqs_refusal refusal;

    if (given == NULL) {
        sqs_refuse_missing(c, "Attributes");
        return;
    }
    if (!sqs_settings_write(c, given, &attributes, &labels, &refusal)) {
        pairs_drop(&attributes);
        pairs_drop(&labels);
        sqs_refuse(c, &refusal);
    } else if (attributes.count == 0 && labels.count == 0) {
        show_queue(c, sqs_answer_empty); /* nothing changes, but the queue must exist */
    } else {
        change_queue(c, OP_QUEUE_SET, &attributes, &labels);
    }
}
