/* shape.h: the form-encoded protocol of SQS, as the JSON one.
 *
 * Both carry the same operations. In the older one a request is a flat list of names and
 * values, lists are numbered from 1, and the answer is XML:
 *
 *     Attribute.1.Name=DelaySeconds&Attribute.1.Value=5    {"Attributes":{"DelaySeconds":"5"}}
 *     <QueueUrl>..</QueueUrl><QueueUrl>..</QueueUrl>       {"QueueUrls":["..", ".."]}
 *
 * So requests become JSON when they come, and answers XML when they go; the operations
 * know JSON alone. One table has the names of both. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_SHAPE_H
#define HF_BROKER_GATEWAY_DOORS_SQS_SHAPE_H

#include "broker/gateway/net/http.h"

#include <jansson.h>

#define SHAPE_PARAMETERS                                                               \
    4096u /* of one request; 10 entries with all they can have: 500 */

/* Read the parameters of a request, of its URL and its body. Gives the object, or NULL:
 * more than SHAPE_PARAMETERS, text that is not UTF-8, or no memory. */
json_t *sqs_shape_read(const struct http_request *request);

/* The first member of a JSON request, or of one of its entries, that should be a list or a map
 * and is something else. Operations would take it for empty. NULL: there is none. */
const char *sqs_shape_find_mismatch(const json_t *input);

/* Write the members of an answer of this operation, without an element around them. */
void sqs_shape_write(struct op_buffer *out, const json_t *object,
                     const char *operation);
/* The same members for a form-encoded request that asks for JSON. Gives the object, or NULL. */
json_t *sqs_shape_json(const json_t *object);

#endif
