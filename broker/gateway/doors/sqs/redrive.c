/* redrive.c: see redrive.h. */
#include "broker/gateway/doors/sqs/redrive.h"

#include "broker/gateway/codec/json_read.h"

#include <stdio.h>
#include <string.h>

#define COUNT_MAX   1000
#define SOURCES_MAX 10u

/* ---- RedrivePolicy ----
 *
 * {"deadLetterTargetArn": ARN, "maxReceiveCount": 1 to 1000, as number or text} */

bool sqs_redrive_read(const json_t *value, struct redrive *out,
                      struct sqs_refusal *refusal)
{
    struct slice text = sqs_slice(value);
    json_t *policy = json_read(text, 0, NULL);
    const json_t *count = json_object_get(policy, "maxReceiveCount");
    struct slice arn = sqs_text(policy, "deadLetterTargetArn");
    struct slice queue = sqs_queue_of_arn(arn);
    const char *reason = NULL;

    if (!json_is_object(policy)) {
        reason = "Redrive policy is not a valid JSON map.";
    } else if (count == NULL) {
        reason =
            "Redrive policy does not contain mandatory attribute: maxReceiveCount.";
    } else if (arn.len == 0) {
        reason = "Redrive policy does not contain mandatory attribute: "
                 "deadLetterTargetArn.";
    } else if (!sqs_whole(count, &out->count) || out->count < 1 ||
               out->count > COUNT_MAX) {
        reason =
            "Invalid value for maxReceiveCount, valid values are from 1 to 1000 both "
            "inclusive.";
    } else if (queue.len == 0 || queue.len > LIMIT_QUEUE_NAME) {
        reason = "Dead letter target does not exist.";
    } else {
        (void)snprintf(out->queue, sizeof out->queue, "%.*s", (int)queue.len,
                       (const char *)queue.data);
        (void)snprintf(out->arn, sizeof out->arn, "%.*s", (int)arn.len,
                       (const char *)arn.data);
    }
    json_decref(policy);
    return reason == NULL || sqs_fault_value(refusal, text, "RedrivePolicy", reason);
}

/* ---- RedriveAllowPolicy ----
 *
 * {"redrivePermission": "allowAll" or "denyAll"}, or
 * {"redrivePermission": "byQueue", "sourceQueueArns": [ARN, ...]} */

bool sqs_redrive_check_allow(const json_t *value, struct sqs_refusal *refusal)
{
    struct slice text = sqs_slice(value);
    json_t *policy = json_read(text, 0, NULL);
    struct slice permission = sqs_text(policy, "redrivePermission");
    const json_t *sources = sqs_member(policy, "sourceQueueArns");
    bool sound = sources == NULL && (slice_equal(permission, slice_text("allowAll")) ||
                                     slice_equal(permission, slice_text("denyAll")));

    if (slice_equal(permission, slice_text("byQueue"))) {
        const json_t *source;
        size_t i;

        sound = json_is_array(sources) && json_array_size(sources) <= SOURCES_MAX;
        json_array_foreach(sources, i, source)
        {
            sound = sound && sqs_queue_of_arn(sqs_slice(source)).len > 0;
        }
    }
    json_decref(policy);
    return sound ||
           sqs_fault_value(refusal, text, "RedriveAllowPolicy",
                           "Amazon SQS can't create the redrive allow policy, as it's "
                           "in an unsupported format.");
}

bool sqs_redrive_allows(struct slice text, struct slice source)
{
    json_t *policy = json_read(text, 0, NULL);
    struct slice permission = sqs_text(policy, "redrivePermission");
    bool allows = !slice_equal(permission, slice_text("denyAll"));

    if (slice_equal(permission, slice_text("byQueue"))) {
        const json_t *arn;
        size_t i;

        allows = false;
        json_array_foreach(json_object_get(policy, "sourceQueueArns"), i, arn)
        {
            allows = allows || slice_equal(sqs_queue_of_arn(sqs_slice(arn)), source);
        }
    }
    json_decref(policy);
    return allows;
}
