/* consumer_group.c: see consumer_group.h. */
#include "broker/base/consumer_group.h"

#include "proto/limits.h"

#include <ctype.h>

const struct group_setting group_settings[] = {
    {GROUP_ANY_QUEUE, "max_message_bytes", NULL, LIMIT_MESSAGE_BYTES},
    {GROUP_ANY_QUEUE, "on_delay_overflow", "deliver_now", 0},
    {GROUP_RETRYING, "retention", NULL, GROUP_RETENTION_MS},
    {GROUP_RETRYING, "max_failures", NULL, GROUP_ATTEMPTS},
    {GROUP_RETRYING, "retry", "steps", 0},
    {GROUP_RETRYING, "retry_steps", GROUP_RETRIES, 0},
    {GROUP_RETRYING, "retry_jitter", NULL, 0},
    /* Its own limit rejects no publish. It is deleted soon, because many clients get a new id at
     * each start, and the subscribers of a topic are limited. */
    {GROUP_BROADCAST, "max_messages", NULL, 100000},
    {GROUP_BROADCAST, "max_bytes", NULL, 0},
    {GROUP_BROADCAST, "on_full", "delete_oldest", 0},
    {GROUP_BROADCAST, "delete_unused_after", NULL, 900000},
    {GROUP_BROADCAST, "delete_unused", "with_messages", 0},
    {GROUP_ANY_QUEUE, NULL, NULL, 0},
};

/* RocketMQ's characters, except % and |. The queues of a topic named GROUP_DEAD_LETTERS would
 * have names of another meaning. */
bool group_name_is_valid(struct slice name)
{
    for (uint32_t i = 0; i < name.len; i++) {
        if (!isalnum(name.data[i]) && name.data[i] != '-' && name.data[i] != '_') {
            return false;
        }
    }
    return name.len > 0 && name.data[0] != '-' &&
           !slice_equal(name, slice_text(GROUP_DEAD_LETTERS));
}
