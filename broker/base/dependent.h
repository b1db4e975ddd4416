/* dependent.h: the words for a way in which a user keeps access without a permission. */
#ifndef HF_BROKER_BASE_DEPENDENT_H
#define HF_BROKER_BASE_DEPENDENT_H

#include "proto/limits.h"
#include "proto/op.h"

/* The cluster level from which a leader refuses to leave dependents behind. Below it, a request
 * cannot say what becomes of them. */
#define LEVEL_DEPENDENTS 11U

#define DEPENDENT_TEXT_BYTES (2 * LIMIT_QUEUE_NAME + 64)

/* Such as "subscription of queue mail to topic news". Returns `out`. */
const char *dependent_describe(const struct op_dependent *d,
                               char out[DEPENDENT_TEXT_BYTES]);

/* The GRANT_DEPENDENTS that lists the dependents of a USER_SET, USER_REMOVE or GRANT_SET. It
 * borrows the names. */
struct op_grant_dependents dependent_query(const struct op_request *change);

/* Remove the entries from that query's reply that do not concern the change. A disabled user's person
 * gets no default user. */
void dependent_narrow(const struct op_request *change,
                      struct op_grant_dependents_reply *list);

#endif
