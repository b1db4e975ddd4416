/* batch.c: see batch.h. */
#include "broker/gateway/doors/api/batch.h"

bool api_batch_has_statuses(enum op_code op)
{
    return op == OP_SEND || op == OP_PUBLISH || op == OP_SETTLE || op == OP_RECOVER;
}

bool api_batch_needs_all(enum op_code op)
{
    return op == OP_SEND || op == OP_PUBLISH;
}

/* The status of entry i, or NULL after the last entry. */
static const struct op_error *entry_error(const struct op_reply *reply, uint32_t i)
{
    switch (reply->op) {
    case OP_SEND:
        return i < reply->send.count ? &reply->send.results[i].error : NULL;
    case OP_PUBLISH:
        return i < reply->publish.count ? &reply->publish.results[i].error : NULL;
    case OP_SETTLE:
        return i < reply->settle.count ? &reply->settle.results[i].error : NULL;
    case OP_RECOVER:
        return i < reply->recover.count ? &reply->recover.results[i].error : NULL;
    default:
        return NULL;
    }
}

static bool is_in_doubt(const struct op_error *error)
{
    return status_class(error->status) == STATUS_CLASS_UNKNOWN;
}

struct batch_outcome api_batch_outcome_of(const struct op_reply *reply)
{
    const struct op_error *chosen = NULL;
    const struct op_error *error;
    uint32_t failed = 0;
    uint32_t count = 0;

    for (; (error = entry_error(reply, count)) != NULL; count++) {
        if (error->status == HF_OK) {
            continue;
        }
        failed++;
        /* Any other status would tell the client that nothing was stored. */
        if (chosen == NULL || (is_in_doubt(error) && !is_in_doubt(chosen))) {
            chosen = error;
        }
    }
    return (struct batch_outcome){
        .failed = failed,
        .is_partial = failed > 0 && failed < count,
        .error = failed == count || api_batch_needs_all(reply->op) ? chosen : NULL};
}
