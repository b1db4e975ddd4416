/* access.h: which right each operation needs, and of what. */
#ifndef HF_BROKER_DAEMON_REQUEST_ACCESS_H
#define HF_BROKER_DAEMON_REQUEST_ACCESS_H

#include "broker/daemon/request/auth.h"

/* May it? HF_OK, or HF_E_ACCESS_DENIED with `error` filled: its texts are in the
 * arena. `a` is known and holds. */
int access_check(struct auth *a, struct machine *m, const struct op_request *request,
                 struct arena *arena, struct op_error *error);

/* If the request is a list, limit it to the names that the user `viewer` may see. */
void access_narrow(struct slice viewer, struct op_request *request);

/* What an operation is about, for the audit log; may be empty. */
struct slice access_target(const struct op_request *request);
/* The same of what has a number and no name, as a node; 0 = nothing. */
uint64_t access_number(const struct op_request *request);
/* Does the operation have such a name or number at all? */
bool access_has_target(enum op_code op);

/* Whether the request is a QUEUE_CREATE with `ensure` of a queue that exists, and changes
 * none of its attributes. */
bool access_only_ensures(struct machine *m, const struct op_request *r);

#endif
