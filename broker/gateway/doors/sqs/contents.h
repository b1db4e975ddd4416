/* contents.h: the attributes of a message, as SQS has them.
 *
 * An attribute of SQS has a type; here it is text, bytes or a number. Each is stored under
 * its own name, so that native consumers find it there. Types that do not follow from the
 * value, and all else that has to come back, stand in attributes whose names begin with
 * "AWS.", which SQS keeps for itself:
 *
 *     AWS.Types     a line for each such type: NAME, tab, TYPE. For a name that is too long
 *                   here: AWS.Name.N, tab, TYPE, tab, NAME; the value is in AWS.Name.N
 *     AWS.DedupId   the MessageDeduplicationId of a FIFO message
 *     AWS.GroupId   the MessageGroupId on a standard queue, where it makes no order
 *     AWS.Trace     the AWSTraceHeader */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_CONTENTS_H
#define HF_BROKER_GATEWAY_DOORS_SQS_CONTENTS_H

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/sqs/call.h"

#define CONTENTS_DEDUP_ID "AWS.DedupId"
#define CONTENTS_GROUP_ID "AWS.GroupId"
#define CONTENTS_TRACE    "AWS.Trace"

struct contents {
    struct slice attributes;            /* raw msgpack map; no data: none */
    size_t bytes;                       /* names, types and values */
    char digest[MD5_TEXT_BYTES];        /* "" = there are none */
    char system_digest[MD5_TEXT_BYTES]; /* the same of the system attributes */
};

#define CONTENTS_CHARACTERS                                                            \
    "#x9 | #xA | #xD | [#x20-#xD7FF] | [#xE000-#xFFFD] | [#x10000-#x10FFFF]"

/* Read the attributes of an entry of a send. `dedup_id` and `group_id` are kept with them
 * if they have data. */
bool sqs_contents_write(struct sqs_call *c, const json_t *entry, struct slice dedup_id,
                        struct slice group_id, struct contents *out,
                        struct sqs_refusal *refusal);

/* Those that the names ask for, with their digest. NULL: none. */
json_t *sqs_contents_show(const struct op_message *message, const json_t *names,
                          char digest[MD5_TEXT_BYTES]);

#endif
