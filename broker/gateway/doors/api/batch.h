/* batch.h: the overall outcome of an operation whose entries succeed or fail one by one.
 *
 * The native protocol reports such a request as successful and gives each entry a status.
 * HTTP clients look at the status code, so the API needs one outcome for the batch. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_BATCH_H
#define HF_BROKER_GATEWAY_DOORS_API_BATCH_H

#include "proto/op.h"

struct batch_outcome {
    uint32_t failed; /* number of entries that failed */
    bool is_partial; /* some entries failed, and others succeeded */
    /* NULL if the batch counts as a success. Otherwise the error of the first failed entry
     * that may have taken effect, or else of the first failed entry. Borrowed from the reply. */
    const struct op_error *error;
};

/* True if the reply of this operation has a status for each entry. */
bool api_batch_has_statuses(enum op_code op);
/* True if one failed entry makes the request an error, because a message would be lost. */
bool api_batch_needs_all(enum op_code op);

/* All zero for the reply of any other operation. */
struct batch_outcome api_batch_outcome_of(const struct op_reply *reply);

#endif
