/* dependent.c: see dependent.h. */
#include "broker/base/dependent.h"

#include <inttypes.h>
#include <stdio.h>

const char *dependent_describe(const struct op_dependent *d,
                               char out[DEPENDENT_TEXT_BYTES])
{
    const int source_len = (int)d->source.len;
    const int target_len = (int)d->target.len;
    const char *source = (const char *)d->source.data;
    const char *target = (const char *)d->target.data;

    switch (d->kind) {
    case DEPENDENT_SUBSCRIPTION:
        (void)snprintf(out, DEPENDENT_TEXT_BYTES,
                       "subscription of queue %.*s to topic %.*s", target_len, target,
                       source_len, source);
        break;
    case DEPENDENT_DEAD_LETTER:
        (void)snprintf(out, DEPENDENT_TEXT_BYTES,
                       "dead-letter target %.*s of queue %.*s", target_len, target,
                       source_len, source);
        break;
    case DEPENDENT_REDRIVE:
        (void)snprintf(out, DEPENDENT_TEXT_BYTES,
                       "redrive %" PRIu64 " from %.*s to %.*s", d->redrive, source_len,
                       source, target_len, target);
        break;
    case DEPENDENT_PUSH_TARGET:
        (void)snprintf(out, DEPENDENT_TEXT_BYTES, "push target %.*s of queue %.*s",
                       target_len, target, source_len, source);
        break;
    default:
        (void)snprintf(out, DEPENDENT_TEXT_BYTES,
                       "default user of the proxy login, if the gateways have one");
        break;
    }
    return out;
}

struct op_grant_dependents dependent_query(const struct op_request *change)
{
    if (change->op == OP_GRANT_SET) {
        return (struct op_grant_dependents){.user = change->grant_set.user,
                                            .scope = change->grant_set.scope,
                                            .has_rights = true,
                                            .rights = change->grant_set.rights};
    }
    return (struct op_grant_dependents){.user = change->op == OP_USER_SET
                                                    ? change->user_set.user
                                                    : change->user_remove.user};
}

void dependent_narrow(const struct op_request *change,
                      struct op_grant_dependents_reply *list)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < list->count; i++) {
        if (change->op != OP_USER_SET ||
            list->dependents[i].kind != DEPENDENT_DEFAULT_USER) {
            list->dependents[kept++] = list->dependents[i];
        }
    }
    list->count = kept;
}
