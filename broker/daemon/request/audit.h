/* audit.h: what an action of an administrator changes, in a few words for its line in the
 * log. */
#ifndef HF_BROKER_DAEMON_REQUEST_AUDIT_H
#define HF_BROKER_DAEMON_REQUEST_AUDIT_H

#include "proto/op.h"

#define AUDIT_CHANGE 256u

/* "lease=30000,dead_letter=late", "disabled", "orders*:send,receive"; empty when the name of
 * the operation says it all. No blanks, and nothing that cannot be printed. */
void audit_change(const struct op_request *request, char out[AUDIT_CHANGE]);

/* A further step of something that a line tells of already. */
bool audit_goes_on(const struct op_request *request);

#endif
