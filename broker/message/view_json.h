/* view_json.h: the view of a message in the HTTP API and in the CLI's --json. */
#ifndef HF_BROKER_MESSAGE_VIEW_JSON_H
#define HF_BROKER_MESSAGE_VIEW_JSON_H

#include "proto/slice.h"

#include <jansson.h>

/* The member that holds the marker (view.h). */
#define VIEW_JSON_MARKER "encoded"

/* Gives a string, or NULL. The text is not checked: json_write replaces what is not UTF-8. */
json_t *view_json_text(struct slice text);

/* Set the members "attributes" and "keys" from their stored forms, each only if its slice
 * has data, and the marker if there is one. False: out of memory. */
bool view_json_add(json_t *message, struct slice attributes, struct slice keys);

/* Set a member to a string, or NAME_base64 if the bytes are not UTF-8. False: out of
 * memory. */
bool view_json_add_bytes(json_t *object, const char *name, struct slice bytes);

#endif
