/* ineffective.c: see ineffective.h. */
#include "broker/base/ineffective.h"

#define BACKOFF "retry=exponential or retry=linear or retry=fixed"

static const struct rule {
    const char *needs;
    enum queue_attribute one, other; /* either will do */
    unsigned choices;                /* a bit for each value that will; 0: any but 0 */
} rules[QUEUE_ATTRIBUTES] = {
    [QUEUE_retry_steps] = {"retry=steps", QUEUE_retry, QUEUE_retry, 1u << RETRY_STEPS},
    [QUEUE_retry_multiplier] = {"retry=exponential", QUEUE_retry, QUEUE_retry,
                                1u << RETRY_EXPONENTIAL},
    [QUEUE_retry_initial] = {BACKOFF, QUEUE_retry, QUEUE_retry, ~(1u << RETRY_STEPS)},
    [QUEUE_retry_max] = {BACKOFF, QUEUE_retry, QUEUE_retry, ~(1u << RETRY_STEPS)},
    [QUEUE_rate_burst] = {"rate or group_rate", QUEUE_rate, QUEUE_group_rate},
    [QUEUE_rate_period] = {"rate or group_rate", QUEUE_rate, QUEUE_group_rate},
    [QUEUE_max_failures_by] = {"max_failures", QUEUE_max_failures, QUEUE_max_failures},
    [QUEUE_on_full] = {"max_messages or max_bytes", QUEUE_max_messages,
                       QUEUE_max_bytes},
    [QUEUE_retain_acked_bytes] = {"retain_acked", QUEUE_retain_acked,
                                  QUEUE_retain_acked},
    [QUEUE_retain_acked_low_disk] = {"retain_acked", QUEUE_retain_acked,
                                     QUEUE_retain_acked},
    [QUEUE_dedup_window] = {"dedup_mode=window", QUEUE_dedup_mode, QUEUE_dedup_mode,
                            1u << DEDUP_WINDOW},
    [QUEUE_max_push_back] = {"dedup_mode=replace", QUEUE_dedup_mode, QUEUE_dedup_mode,
                             1u << DEDUP_REPLACE},
    [QUEUE_delete_unused] = {"delete_unused_after", QUEUE_delete_unused_after,
                             QUEUE_delete_unused_after},
};

const char *ineffective_needs(enum queue_attribute a)
{
    return rules[a].needs;
}

bool ineffective_in(const struct queue_config *config, enum queue_attribute a)
{
    const struct rule *r = &rules[a];
    const int64_t *value = config->value;

    if (r->needs == NULL || value[a] == queue_attribute_info(a)->fallback) {
        return false;
    }
    return r->choices != 0 ? (r->choices & 1u << value[r->one]) == 0
                           : value[r->one] == 0 && value[r->other] == 0;
}
