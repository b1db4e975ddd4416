/* sqs.c: see sqs.h.
 *
 * A request is read into the members of the JSON protocol, its operation is looked up, and
 * runs. */
#include "broker/gateway/doors/sqs/sqs.h"

#include "broker/base/log.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/shape.h"
#include "broker/gateway/doors/sqs/signature.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define TARGET      "AmazonSQS."
#define SNS_VERSION "2010-03-31"

static const struct sqs_operation operations[] = {
    {"SendMessage", sqs_send_message, true, true},
    {"SendMessageBatch", sqs_send_message_batch, true, true},
    {"ReceiveMessage", sqs_receive_message, true, true},
    {"DeleteMessage", sqs_delete_message, true, false},
    {"DeleteMessageBatch", sqs_delete_message_batch, true, true},
    {"ChangeMessageVisibility", sqs_change_message_visibility, true, false},
    {"ChangeMessageVisibilityBatch", sqs_change_message_visibility_batch, true, true},
    {"CreateQueue", sqs_create_queue, false, true},
    {"GetQueueUrl", sqs_get_queue_url, false, true},
    {"ListQueues", sqs_list_queues, false, true},
    {"ListDeadLetterSourceQueues", sqs_list_dead_letter_source_queues, true, true},
    {"DeleteQueue", sqs_delete_queue, true, false},
    {"PurgeQueue", sqs_purge_queue, true, false},
    {"GetQueueAttributes", sqs_get_queue_attributes, true, true},
    {"SetQueueAttributes", sqs_set_queue_attributes, true, false},
    {"TagQueue", sqs_tag_queue, true, false},
    {"UntagQueue", sqs_untag_queue, true, false},
    {"ListQueueTags", sqs_list_queue_tags, true, true},
    {"AddPermission", sqs_add_permission, true, false},
    {"RemovePermission", sqs_remove_permission, true, false},
    {"StartMessageMoveTask", sqs_start_message_move_task, false, true},
    {"ListMessageMoveTasks", sqs_list_message_move_tasks, false, true},
    {"CancelMessageMoveTask", sqs_cancel_message_move_task, false, true},
    {"GetCallerIdentity", sqs_get_caller_identity, false, true},
};

static const struct sqs_operation *operation_named(const char *name)
{
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        if (strcmp(operations[i].name, name) == 0) {
            return &operations[i];
        }
    }
    return NULL;
}

/* "/000000000000/mail"; emulators, whose URLs programs keep, also have "/queue/mail". */
static bool is_queue_path(const char *path)
{
    static const char emulated[] = "/queue/";
    size_t digits = strspn(path + 1, "0123456789");

    if (strncmp(path, emulated, strlen(emulated)) == 0) {
        return path[strlen(emulated)] != '\0';
    }
    return digits == strlen(SQS_ACCOUNT) && path[digits + 1] == '/' &&
           path[digits + 2] != '\0';
}

static const char *target_of(const struct http_request *http)
{
    const char *target = http_header(http, "X-Amz-Target");

    return target != NULL && strncmp(target, TARGET, strlen(TARGET)) == 0
               ? target + strlen(TARGET)
               : NULL;
}

bool sqs_claims(const struct http_request *http)
{
    return target_of(http) != NULL || is_queue_path(http->path) ||
           (strcmp(http->path, "/") == 0 && (strcmp(http->method, "POST") == 0 ||
                                             http_parameter(http, "Action") != NULL));
}

/* The AWS service that the request must be signed for. */
static const char *service_of(const struct sqs_call *c)
{
    return c->operation->run == sqs_get_caller_identity ? "sts" : "sqs";
}

/* "AWS4-HMAC-SHA256 Credential=ID/20260101/eu-west-1/sqs/aws4_request, ...": ARNs name the
 * region that the program believes in. */
static void read_region(struct sqs_call *c)
{
    const char *header = http_header(c->call.http, "Authorization");
    const char *at = header != NULL ? strstr(header, "Credential=") : NULL;
    size_t len = 0;

    for (int i = 0; i < 2 && at != NULL; i++) {
        at = strchr(at, '/');
        at = at != NULL ? at + 1 : NULL;
    }
    while (at != NULL && (isalnum((unsigned char)at[len]) || at[len] == '-')) {
        len++;
    }
    if (len == 0 || len >= sizeof c->region) {
        at = "us-east-1";
        len = strlen(at);
    }
    memcpy(c->region, at, len);
}

/* The members of the request, and its operation's name. */
static bool read_input(struct sqs_call *c, const char **name,
                       struct sqs_refusal *refusal)
{
    const char *mismatch;
    json_error_t where;

    *name = target_of(c->call.http);
    if (*name != NULL) {
        c->input = c->call.http->body.len == 0
                       ? json_object()
                       : json_read(c->call.http->body, JSON_ALLOW_NUL, &where);
        if (!json_is_object(c->input)) {
            return sqs_fault_set(
                refusal, FAULT_UNREADABLE, "the body is not a JSON object%s%s",
                c->input == NULL ? ": " : "", c->input == NULL ? where.text : "");
        }
        mismatch = sqs_shape_find_mismatch(c->input);
        return mismatch == NULL || sqs_fault_set(refusal, FAULT_UNREADABLE,
                                                 "%s has the wrong type", mismatch);
    }
    c->form = true;
    c->input = sqs_shape_read(c->call.http);
    if (c->input == NULL) {
        return sqs_fault_set(
            refusal, FAULT_UNREADABLE,
            "the parameters cannot be read: they must be UTF-8, with no NUL in a name, "
            "and at most %u",
            SHAPE_PARAMETERS);
    }
    *name = json_string_value(json_object_get(c->input, "Action"));
    return *name != NULL ||
           sqs_fault_set(refusal, FAULT_ACTION_MISSING,
                         "The request must contain the parameter Action.");
}

static bool find_queue(struct sqs_call *c, struct sqs_refusal *refusal)
{
    struct slice url = sqs_text(c->input, "QueueUrl");
    bool by_path = is_queue_path(c->call.http->path);

    if (!c->operation->of_queue) {
        return !by_path ||
               (c->operation->run != sqs_create_queue &&
                c->operation->run != sqs_list_queues) ||
               sqs_fault_set(refusal, FAULT_ACTION,
                             "The action %s is not valid for this endpoint.",
                             c->operation->name);
    }
    if (url.len == 0 && !by_path) {
        return sqs_fault_missing(refusal, "QueueUrl");
    }
    c->queue = sqs_queue_of_url(url.len > 0 ? url : slice_text(c->call.http->path));
    c->fifo = sqs_is_fifo(c->queue);
    return op_queue_name_valid(c->queue) ||
           sqs_fault_set(refusal, FAULT_QUEUE_MISSING, SQS_NO_QUEUE);
}

/* SNS clients post the same kind of form, and some actions have the same names. */
static bool reject_sns(struct sqs_call *c, const char *action)
{
    if (!c->form ||
        !slice_equal(sqs_text(c->input, "Version"), slice_text(SNS_VERSION))) {
        return false;
    }
    log_line(LOG_WARN, "sqs",
             "rejected a call of Amazon SNS, which is not supported: "
             "action=%.64s",
             action);
    sqs_refuse_with(c, FAULT_ACTION,
                    "The action %.64s belongs to Amazon SNS, which Holdfast does not "
                    "support. This endpoint serves Amazon SQS.",
                    action);
    return true;
}

static void answer_unknown(struct http_request *http)
{
    static const char text[] = "<UnknownOperationException/>\n";
    struct op_buffer body = {0};

    op_buffer_append(&body, text, sizeof text - 1);
    http_answer(http, 404, "text/xml", &body);
}

void sqs_reject(struct http_request *http, const struct op_error *error)
{
    struct sqs_call *c = call_open_http(http, sizeof *c, sqs_refuse_error);
    const char *target = target_of(http);
    struct sqs_refusal refusal;

    if (c == NULL) {
        return;
    }
    c->form = target == NULL;
    (void)sqs_fault_from(&refusal, error);
    if (error->status == HF_E_TOO_LARGE && target != NULL &&
        strcmp(target, "SendMessageBatch") == 0) {
        refusal.fault = FAULT_BATCH_BYTES;
    }
    sqs_refuse(c, &refusal);
}

void sqs_handle(const struct sqs_config *config, const char *token,
                struct http_request *http)
{
    char key[ACCESS_KEY_SECRET_BYTES] = "";
    struct sqs_refusal refusal;
    struct sqs_call *c;
    const char *name;

    if (strcmp(http->method, "GET") == 0 && http_parameter(http, "Action") == NULL) {
        answer_unknown(http);
        return;
    }
    c = call_open_http(http, sizeof *c, sqs_refuse_error);
    if (c == NULL) {
        return;
    }
    c->encrypted_disks = config->encrypted_disks;
    read_region(c);
    http->keeps_body = true;
    if (!read_input(c, &name, &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    if (reject_sns(c, name)) {
        return;
    }
    c->operation = operation_named(name);
    if (c->operation == NULL) {
        sqs_refuse_with(c, FAULT_ACTION,
                        "The action %.64s is not valid for this endpoint.", name);
    } else if (!find_queue(c, &refusal) ||
               !sqs_signature_check(&c->call, service_of(c), config->key_secret, key,
                                    &refusal)) {
        sqs_refuse(c, &refusal);
    } else if (call_sign_in(&c->call, config->logins, key, token)) {
        c->operation->run(c);
    }
}
