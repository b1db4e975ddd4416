/* settings.c: see settings.h. */
#include "broker/gateway/doors/sqs/settings.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/redrive.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Attributes take some bytes more here than SQS counts. At the largest size the door counts
 * by itself, and the queue leaves it this room. */
#define ROOM_BYTES 4096
#define NO_LEASE   "VisibilityTimeout"
/* A RedrivePolicy that names its own queue moves nothing. This label keeps its count. */
#define SELF_REDRIVE SETTINGS_LABEL "RedrivePolicy"
/* The ARN of a RedrivePolicy as it was given, with the user's partition, region and account.
 * Tools such as Terraform wait until they read it back. */
#define TARGET_ARN SETTINGS_LABEL "DeadLetterTargetArn"

enum setting_kind {
    SETTING_SECONDS, /* an attribute in ms */
    SETTING_BYTES,
    SETTING_SCOPE,
    SETTING_REDRIVE,
    SETTING_FIFO, /* the name says it */
    /* Labels. */
    SETTING_FLAG,
    SETTING_NUMBER,
    SETTING_TEXT,
    SETTING_JSON,
    SETTING_ALLOW,
    SETTING_THROUGHPUT,
    SETTING_READ_ONLY
};

struct setting {
    const char *name;
    enum setting_kind kind;
    bool fifo_only;
    int64_t low, high;
    const char *native;
};

static const struct setting settings[] = {
    {"VisibilityTimeout", SETTING_SECONDS, false, 0, 43200, "lease"},
    {"DelaySeconds", SETTING_SECONDS, false, 0, 900, "delay"},
    {"ReceiveMessageWaitTimeSeconds", SETTING_SECONDS, false, 0, 20, "wait"},
    {"MessageRetentionPeriod", SETTING_SECONDS, false, 60, 1209600, "retention"},
    {"MaximumMessageSize", SETTING_BYTES, false, SETTINGS_SIZE_MIN, SETTINGS_SIZE_MAX,
     "max_message_bytes"},
    {"RedrivePolicy", SETTING_REDRIVE, false, 0, 0, NULL},
    {"RedriveAllowPolicy", SETTING_ALLOW, false, 0, 0, NULL},
    {"Policy", SETTING_JSON, false, 0, 0, NULL},
    {"KmsMasterKeyId", SETTING_TEXT, false, 0, 0, NULL},
    {"KmsDataKeyReusePeriodSeconds", SETTING_NUMBER, false, 60, 86400, NULL},
    {"SqsManagedSseEnabled", SETTING_FLAG, false, 0, 0, NULL},
    {"FifoQueue", SETTING_FIFO, true, 0, 0, NULL},
    {"ContentBasedDeduplication", SETTING_FLAG, true, 0, 0, NULL},
    {"DeduplicationScope", SETTING_SCOPE, true, 0, 0, "dedup_scope"},
    {"FifoThroughputLimit", SETTING_THROUGHPUT, true, 0, 0, NULL},
    {"ApproximateNumberOfMessages", SETTING_READ_ONLY, false, 0, 0, NULL},
    {"ApproximateNumberOfMessagesNotVisible", SETTING_READ_ONLY, false, 0, 0, NULL},
    {"ApproximateNumberOfMessagesDelayed", SETTING_READ_ONLY, false, 0, 0, NULL},
    {"CreatedTimestamp", SETTING_READ_ONLY, false, 0, 0, NULL},
    {"LastModifiedTimestamp", SETTING_READ_ONLY, false, 0, 0, NULL},
    {"QueueArn", SETTING_READ_ONLY, false, 0, 0, NULL},
};

#define SETTINGS (sizeof settings / sizeof settings[0])

static const struct setting *setting_named(const char *name)
{
    for (size_t i = 0; i < SETTINGS; i++) {
        if (strcmp(settings[i].name, name) == 0) {
            return &settings[i];
        }
    }
    return NULL;
}

bool sqs_settings_known(const char *name)
{
    return setting_named(name) != NULL;
}

bool sqs_settings_has_no_lease(const struct op_queue_info *queue)
{
    struct pack_scalar label;

    return pairs_find_number(queue->attributes, "lease") == SETTINGS_NO_LEASE_MS &&
           pairs_find(queue->labels, SETTINGS_LABEL NO_LEASE, &label);
}

/* ---- from SQS ---- */

/* A label that SQS shows as an attribute. */
static void label_name(const struct setting *s, char out[SETTINGS_LABEL_MAX])
{
    (void)snprintf(out, SETTINGS_LABEL_MAX, SETTINGS_LABEL "%s", s->name);
}

static bool wrong_value(struct sqs_refusal *refusal, const char *name)
{
    return sqs_fault_set(refusal, FAULT_ATTRIBUTE_VALUE,
                         "Invalid value for the parameter %s.", name);
}

static bool unknown(struct sqs_refusal *refusal, const char *name)
{
    return sqs_fault_set(refusal, FAULT_ATTRIBUTE_NAME, "Unknown Attribute %.64s.",
                         name);
}

static const char *flag_of(const json_t *value)
{
    const char *text = json_is_boolean(value) ? (json_is_true(value) ? "true" : "false")
                                              : json_string_value(value);

    if (text != NULL && strcasecmp(text, "true") == 0) {
        return "true";
    }
    return text != NULL && strcasecmp(text, "false") == 0 ? "false" : NULL;
}

static bool write_redrive(const struct sqs_call *c, const json_t *value,
                          struct pairs *attributes, struct pairs *labels,
                          struct sqs_refusal *refusal)
{
    struct redrive policy;
    char count[24];

    if (json_string_length(value) == 0) {
        pairs_nil(attributes, "dead_letter");
        pairs_nil(attributes, "max_failures");
        if (c->operation->of_queue) {
            pairs_nil(labels, SELF_REDRIVE);
            pairs_nil(labels, TARGET_ARN);
        }
        return true;
    }
    if (!sqs_redrive_read(value, &policy, refusal)) {
        return false;
    }
    if (sqs_is_fifo(slice_text(policy.queue)) != c->fifo) {
        return sqs_fault_value(
            refusal, sqs_slice(value), "RedrivePolicy",
            "Dead-letter queue must be same type of queue as the source.");
    }
    pairs_text(labels, TARGET_ARN, slice_text(policy.arn));
    if (c->operation->of_queue && slice_equal(slice_text(policy.queue), c->queue)) {
        pairs_nil(attributes, "dead_letter");
        pairs_nil(attributes, "max_failures");
        (void)snprintf(count, sizeof count, "%" PRId64, policy.count);
        pairs_text(labels, SELF_REDRIVE, slice_text(count));
        return true;
    }
    pairs_text(attributes, "dead_letter", slice_text(policy.queue));
    pairs_number(attributes, "max_failures", policy.count);
    pairs_text(attributes, "max_failures_by", slice_text("deliveries"));
    return true;
}

static int64_t stored_size(const struct sqs_call *c, int64_t size)
{
    return size + (size == SETTINGS_SIZE_MAX ? ROOM_BYTES
                   : c->fifo                 ? SETTINGS_FIFO_BYTES
                                             : 0);
}

static bool write_number(const struct sqs_call *c, const struct setting *s,
                         const json_t *value, struct pairs *attributes,
                         struct pairs *labels, struct sqs_refusal *refusal)
{
    char label[SETTINGS_LABEL_MAX];
    char text[24];
    int64_t number;

    label_name(s, label);
    if (!sqs_whole(value, &number) || number < s->low || number > s->high) {
        return wrong_value(refusal, s->name);
    }
    if (number == 0 && strcmp(s->name, NO_LEASE) == 0) {
        pairs_number(attributes, s->native, SETTINGS_NO_LEASE_MS);
        pairs_text(labels, label, slice_text("0"));
    } else if (number == 1 && strcmp(s->name, NO_LEASE) == 0 &&
               c->operation->of_queue) {
        pairs_number(attributes, s->native, SETTINGS_NO_LEASE_MS);
        pairs_nil(labels, label); /* An earlier 0 may have left it. */
    } else if (s->kind == SETTING_SECONDS) {
        pairs_number(attributes, s->native, number * 1000);
    } else if (s->kind == SETTING_BYTES) {
        pairs_number(attributes, s->native, stored_size(c, number));
    } else {
        (void)snprintf(text, sizeof text, "%" PRId64, number);
        pairs_text(labels, label, slice_text(text));
    }
    return true;
}

static bool is_denial(const json_t *statement)
{
    const char *effect = json_string_value(json_object_get(statement, "Effect"));

    return effect != NULL && strcasecmp(effect, "Deny") == 0;
}

/* A policy is stored but not enforced, so it must not promise to keep anybody out. */
static bool check_policy(const struct setting *s, const char *text,
                         struct sqs_refusal *refusal)
{
    json_t *policy = json_read(slice_text(text), 0, NULL);
    const json_t *statements = json_object_get(policy, "Statement");
    const bool is_object = json_is_object(policy);
    bool denies = is_denial(statements);

    for (size_t i = 0; i < json_array_size(statements); i++) {
        denies = denies || is_denial(json_array_get(statements, i));
    }
    json_decref(policy);
    if (denies) {
        return sqs_fault_set(
            refusal, FAULT_ATTRIBUTE_VALUE,
            "Invalid value for the parameter Policy. Reason: Holdfast does not "
            "enforce a Deny statement. Remove it, and use Holdfast's permissions.");
    }
    return is_object || wrong_value(refusal, s->name);
}

static bool write_label(const struct setting *s, const json_t *value,
                        struct pairs *labels, struct sqs_refusal *refusal)
{
    char label[SETTINGS_LABEL_MAX];
    const char *text = json_string_value(value);

    label_name(s, label);
    if (s->kind == SETTING_FLAG) {
        text = flag_of(value);
        if (text == NULL) {
            return wrong_value(refusal, s->name);
        }
    }
    if (text == NULL) {
        return wrong_value(refusal, s->name);
    }
    if (s->kind == SETTING_THROUGHPUT && strcmp(text, "perQueue") != 0 &&
        strcmp(text, "perMessageGroupId") != 0) {
        return wrong_value(refusal, s->name);
    }
    if (*text == '\0') {
        pairs_nil(labels, label);
        return true;
    }
    if (s->kind == SETTING_ALLOW && !sqs_redrive_check_allow(value, refusal)) {
        return false;
    }
    if (s->kind == SETTING_JSON && !check_policy(s, text, refusal)) {
        return false;
    }
    pairs_text(labels, label, slice_text(text));
    return true;
}

static bool write_scope(const struct setting *s, const json_t *value,
                        struct pairs *attributes, struct sqs_refusal *refusal)
{
    const char *text = json_string_value(value);
    bool group = text != NULL && strcmp(text, "messageGroup") == 0;

    if (!group && (text == NULL || strcmp(text, "queue") != 0)) {
        return wrong_value(refusal, s->name);
    }
    pairs_text(attributes, s->native, slice_text(group ? "group" : "queue"));
    return true;
}

static bool write_setting(const struct sqs_call *c, const struct setting *s,
                          const json_t *value, struct pairs *attributes,
                          struct pairs *labels, struct sqs_refusal *refusal)
{
    const char *flag;

    switch (s->kind) {
    case SETTING_SECONDS:
    case SETTING_BYTES:
    case SETTING_NUMBER:
        return write_number(c, s, value, attributes, labels, refusal);
    case SETTING_SCOPE:
        return write_scope(s, value, attributes, refusal);
    case SETTING_REDRIVE:
        return write_redrive(c, value, attributes, labels, refusal);
    case SETTING_FIFO:
        flag = flag_of(value);
        return (flag != NULL && strcmp(flag, "true") == 0) ||
               sqs_fault_set(refusal, FAULT_ATTRIBUTE_VALUE,
                             "Invalid value for the parameter FifoQueue. Reason: "
                             "Modifying queue type is not supported.");
    case SETTING_FLAG:
    case SETTING_TEXT:
    case SETTING_JSON:
    case SETTING_ALLOW:
    case SETTING_THROUGHPUT:
        return write_label(s, value, labels, refusal);
    case SETTING_READ_ONLY:
        break;
    }
    return unknown(refusal, s->name);
}

/* A queue is encrypted with one kind of key: what is switched on ends the other. */
static bool write_encryption(const struct sqs_call *c, const json_t *given,
                             struct pairs *labels, struct sqs_refusal *refusal)
{
    static const char key[] = "KmsMasterKeyId", managed[] = "SqsManagedSseEnabled";
    const char *flag = flag_of(json_object_get(given, managed));
    bool by_service = flag != NULL && strcmp(flag, "true") == 0;
    bool by_key = sqs_text(given, key).len > 0;

    if (by_service && by_key) {
        return sqs_fault_set(
            refusal, FAULT_ATTRIBUTE_NAME,
            "You can use one type of server-side encryption (SSE) at one "
            "time. You can either enable KMS SSE or SQS SSE.");
    }
    if ((by_service || by_key) && !c->encrypted_disks) {
        return sqs_fault_set(
            refusal, FAULT_ATTRIBUTE_VALUE,
            "Invalid value for the parameter %s. Reason: Holdfast does not "
            "encrypt messages. Remove it, or encrypt the nodes' disks and start "
            "the gateway with --encrypted-disks.",
            by_key ? key : managed);
    }
    if (by_service && json_object_get(given, key) == NULL) {
        pairs_nil(labels, SETTINGS_LABEL "KmsMasterKeyId");
    }
    if (by_key && flag == NULL) {
        pairs_text(labels, SETTINGS_LABEL "SqsManagedSseEnabled", slice_text("false"));
    }
    return true;
}

bool sqs_settings_write(const struct sqs_call *c, const json_t *given,
                        struct pairs *attributes, struct pairs *labels,
                        struct sqs_refusal *refusal)
{
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)given, name, value)
    {
        const struct setting *s = setting_named(name);

        if (s != NULL && !c->fifo &&
            (s->kind == SETTING_SCOPE || s->kind == SETTING_THROUGHPUT)) {
            return sqs_fault_set(
                refusal, FAULT_ATTRIBUTE_NAME,
                "You can specify the %s only when FifoQueue is set to true.", name);
        }
        if (s == NULL || (s->fifo_only && !c->fifo)) {
            return unknown(refusal, name);
        }
        if (!write_setting(c, s, value, attributes, labels, refusal)) {
            return false;
        }
    }
    return write_encryption(c, given, labels, refusal);
}

void sqs_settings_write_defaults(const struct sqs_call *c, const json_t *given,
                                 struct pairs *attributes)
{
    if (json_object_get(given, "MaximumMessageSize") == NULL) {
        pairs_number(attributes, "max_message_bytes",
                     stored_size(c, SETTINGS_SIZE_MAX));
    }
    if (json_object_get(given, "MessageRetentionPeriod") == NULL) {
        pairs_number(attributes, "retention", 345600000);
    }
    if (c->fifo) {
        pairs_flag(attributes, "strict_receipts", true);
    } else {
        pairs_text(attributes, "fair", slice_text("group"));
    }
}

/* ---- to SQS ---- */

static void show_number(json_t *shown, const char *name, int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRId64, number);
    (void)json_object_set_new(shown, name,
                              json_string(text)); /* left out without memory */
}

/* The ARN that was given, unless an operator has named another queue since. */
static json_t *target_arn(const struct sqs_call *c, const struct op_queue_info *queue,
                          struct slice target)
{
    struct pack_scalar given;

    return pairs_find(queue->labels, TARGET_ARN, &given) &&
                   slice_equal(sqs_queue_of_arn(given.bytes), target)
               ? json_stringn((const char *)given.bytes.data, given.bytes.len)
               : sqs_arn(c, target);
}

static void show_redrive(const struct sqs_call *c, const struct op_queue_info *queue,
                         json_t *shown)
{
    struct pack_scalar name, label;
    int64_t count = pairs_find_number(queue->attributes, "max_failures");
    json_t *policy;
    char *text;

    if (!pairs_find(queue->attributes, "dead_letter", &name) || name.bytes.len == 0 ||
        count == 0) {
        if (!pairs_find(queue->labels, SELF_REDRIVE, &label) ||
            !signed_read(label.bytes, &count)) {
            return;
        }
        name.bytes = queue->name;
    }
    policy =
        json_pack("{s:o, s:I}", "deadLetterTargetArn", target_arn(c, queue, name.bytes),
                  "maxReceiveCount", (json_int_t)count);
    text = policy != NULL ? json_dumps(policy, JSON_COMPACT) : NULL;
    if (text != NULL) {
        (void)json_object_set_new(shown, "RedrivePolicy", json_string(text));
    }
    free(text);
    json_decref(policy);
}

static void show_label(const struct setting *s, struct slice labels, json_t *shown)
{
    char label[SETTINGS_LABEL_MAX];
    struct pack_scalar value;
    const char *fallback = NULL;
    bool by_key = json_object_get(shown, "KmsMasterKeyId") != NULL;

    if (s->kind == SETTING_NUMBER && !by_key) {
        return; /* it says how long that key is kept */
    }
    label_name(s, label);
    if (pairs_find(labels, label, &value)) {
        (void)json_object_set_new(
            shown, s->name,
            json_stringn((const char *)value.bytes.data, value.bytes.len));
        return;
    }
    if (s->kind == SETTING_THROUGHPUT) {
        fallback = "perQueue";
    } else if (s->kind == SETTING_NUMBER) {
        fallback = "300";
    } else if (s->kind == SETTING_FLAG) {
        /* Of the two flags one is for FIFO queues, and off. */
        fallback = s->fifo_only || by_key ? "false" : "true";
    }
    if (fallback != NULL) {
        (void)json_object_set_new(shown, s->name, json_string(fallback));
    }
}

static void show_setting(const struct sqs_call *c, const struct setting *s,
                         const struct op_queue_info *queue, json_t *shown)
{
    struct pack_scalar value;
    int64_t number;

    switch (s->kind) {
    case SETTING_SECONDS:
        number = pairs_find_number(queue->attributes, s->native) / 1000;
        if (strcmp(s->name, NO_LEASE) == 0 && sqs_settings_has_no_lease(queue)) {
            number = 0;
        }
        /* Without a retention messages stay: that is the longest there is to say. */
        show_number(shown, s->name, number < s->low ? s->high : number);
        break;
    case SETTING_BYTES:
        number = pairs_find_number(queue->attributes, s->native);
        number -= c->fifo && number < stored_size(c, SETTINGS_SIZE_MAX)
                      ? SETTINGS_FIFO_BYTES
                      : 0;
        number = number < SETTINGS_SIZE_MAX ? number : SETTINGS_SIZE_MAX;
        show_number(shown, s->name, number < 0 ? 0 : number);
        break;
    case SETTING_SCOPE:
        (void)json_object_set_new(
            shown, s->name,
            json_string(pairs_find(queue->attributes, s->native, &value) &&
                                slice_equal(value.bytes, slice_text("group"))
                            ? "messageGroup"
                            : "queue"));
        break;
    case SETTING_REDRIVE:
        show_redrive(c, queue, shown);
        break;
    case SETTING_FIFO:
        (void)json_object_set_new(shown, s->name, json_string("true"));
        break;
    case SETTING_FLAG:
    case SETTING_NUMBER:
    case SETTING_TEXT:
    case SETTING_JSON:
    case SETTING_ALLOW:
    case SETTING_THROUGHPUT:
        show_label(s, queue->labels, shown);
        break;
    case SETTING_READ_ONLY: /* each is shown by name */
        break;
    }
}

json_t *sqs_settings_show(const struct sqs_call *c, const struct op_queue_info *queue)
{
    json_t *shown = json_object();

    if (shown == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < SETTINGS; i++) {
        if (!settings[i].fifo_only || c->fifo) {
            show_setting(c, &settings[i], queue, shown);
        }
    }
    if (!c->encrypted_disks) { /* The labels may date from a gateway that had the option. */
        (void)json_object_del(shown, "KmsMasterKeyId");
        (void)json_object_del(shown, "KmsDataKeyReusePeriodSeconds");
        (void)json_object_set_new(shown, "SqsManagedSseEnabled", json_string("false"));
    }
    show_number(shown, "ApproximateNumberOfMessages", (int64_t)queue->ready);
    /* SQS has no count for parked messages, and no receive gets them. */
    show_number(shown, "ApproximateNumberOfMessagesNotVisible",
                (int64_t)(queue->leased + queue->parked));
    show_number(shown, "ApproximateNumberOfMessagesDelayed", (int64_t)queue->scheduled);
    if (queue->created_at > 0) {
        show_number(shown, "CreatedTimestamp", queue->created_at / 1000);
        show_number(shown, "LastModifiedTimestamp",
                    (queue->changed_at > 0 ? queue->changed_at : queue->created_at) /
                        1000);
    }
    (void)json_object_set_new(shown, "QueueArn", sqs_arn(c, queue->name));
    return shown;
}

/* Is the value that is given the one that is shown? */
static bool is_same(const struct setting *s, const json_t *shown, const json_t *given)
{
    const char *text = json_string_value(shown);
    json_t *left, *right;
    struct redrive policy[2];
    struct sqs_refusal refusal;
    int64_t number[2];
    bool same;

    switch (s->kind) {
    case SETTING_SECONDS:
    case SETTING_BYTES:
    case SETTING_NUMBER: /* which is not shown without the key that it is about */
        return (s->kind == SETTING_NUMBER && shown == NULL) ||
               (sqs_whole(shown, &number[0]) && sqs_whole(given, &number[1]) &&
                number[0] == number[1]);
    case SETTING_FLAG:
    case SETTING_FIFO:
        return text != NULL && flag_of(given) != NULL &&
               strcmp(text, flag_of(given)) == 0;
    default:
        break;
    }
    if (text == NULL || json_string_length(given) == 0) {
        return text == NULL && json_string_length(given) == 0;
    }
    if (s->kind == SETTING_REDRIVE) {
        return sqs_redrive_read(shown, &policy[0], &refusal) &&
               sqs_redrive_read(given, &policy[1], &refusal) &&
               policy[0].count == policy[1].count &&
               strcmp(policy[0].queue, policy[1].queue) == 0;
    }
    if (s->kind != SETTING_JSON && s->kind != SETTING_ALLOW) {
        return strcmp(text, json_string_value(given)) == 0;
    }
    left = json_read(slice_text(text), 0, NULL);
    right = json_read(slice_text(json_string_value(given)), 0, NULL);
    same = json_equal(left, right) == 1;
    json_decref(left);
    json_decref(right);
    return same;
}

json_t *sqs_settings_differences(const json_t *shown, const json_t *given)
{
    json_t *different = json_object();
    const char *name;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)given, name, value)
    {
        const struct setting *s = setting_named(name);

        if (s == NULL || !is_same(s, json_object_get(shown, name), value)) {
            different = sqs_with(different, name, json_incref(value));
        }
    }
    return different;
}

bool sqs_settings_is_native(const char *name)
{
    const struct setting *s = setting_named(name);

    return s != NULL && (s->native != NULL || s->kind == SETTING_REDRIVE);
}

const char *sqs_settings_name_of(struct slice native, struct slice among)
{
    struct pack_scalar value;

    for (size_t i = 0; i < SETTINGS; i++) {
        if (settings[i].native != NULL &&
            slice_equal(slice_text(settings[i].native), native) &&
            pairs_find(among, settings[i].native, &value)) {
            return settings[i].name;
        }
    }
    return NULL;
}
