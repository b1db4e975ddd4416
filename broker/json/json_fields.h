/* json_fields.h: requests and replies of the protocol as JSON, by the field table.
 *
 * Nothing here knows an operation: names, types and bounds are those of proto/field.c, so
 * what is added there is in the HTTP API too. A member has the printed name of its field:
 *
 *   number, boolean, text      as they are; a number whose values have names by its name,
 *                              too, a sum of such by an array of names
 *   a time or duration         a number of milliseconds; in requests also a text as
 *                              "2031-01-01T00:00:00Z", "3d". See unit_is_required
 *   `body`, `data`, `payload`, text; bytes that are no text: "body_base64" and so on
 *   `tag`, `group`
 *   a message's `attributes`   see broker/message/view_json.h; responses may add "encoded".
 *   and `keys`                 In requests, {"base64": "..."} is a binary attribute
 *   other bytes, ids           hexadecimal text, as the tool prints them
 *   a map                      an object of texts, numbers, booleans
 *   a digest or cluster id     hexadecimal text: it needs all 64 bits */
#ifndef HF_BROKER_JSON_JSON_FIELDS_H
#define HF_BROKER_JSON_JSON_FIELDS_H

#include "proto/field.h"

#include <jansson.h>

/* The field of a JSON key, or NULL. *base64: the key is the field's name with "_base64". */
const struct field *api_field_of(const struct record *record, const char *key,
                                 bool *base64);
/* The number that one of a field's `words` stands for. -1: it has no such word. */
int64_t api_value_of_word(const struct field *f, const char *word);
/* Does the field hold a user's bytes, as a string or else in base64? */
bool api_is_content(const struct field *f);
/* The attributes of a message, as opposed to the settings of a queue. */
bool api_is_message_attributes(const struct field *f);
/* Is it a hexadecimal string, because it needs 64 bits and some JSON readers have 53? */
bool api_is_wide(const struct field *f);
/* Is the field 16 bytes that the client chooses, such as `session`? */
bool api_takes_uuid(const struct field *f);

/* An object becomes a request, checked as one from a socket. HF_E_INVALID_ARGUMENT,
 * HF_E_TOO_LARGE, HF_E_MEMORY_LOW: `error` names the member. Slices and texts live in the
 * arena. */
int api_read_request(const json_t *object, enum op_code op, struct arena *arena,
                     struct op_request *out, struct op_error *error);

/* The answer of an operation, without its envelope. NULL: out of memory. */
json_t *api_json_of_reply(const struct op_reply *reply);

/* One message, as in the answer of a receive. NULL: out of memory. */
json_t *api_json_of_message(const struct op_message *message);

/* What a refusal says: status, message, element, bounds ... NULL: out of memory. */
json_t *api_json_of_error(const struct op_error *error);

#endif
