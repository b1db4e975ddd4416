/* creator.c: see creator.h. */
#include "broker/base/creator.h"

#include "broker/base/consumer_group.h"
#include "broker/base/mns_queue.h"

#include <stdio.h>
#include <string.h>

bool creator_is_held_queue(const char *name)
{
    const char *last = strrchr(name, ':');

    return last != NULL && strcmp(last, GROUP_HELD_SUFFIX) == 0;
}

/* The length of the namespace, with its slash. */
static int namespace_length(const char *name)
{
    const char *slash = strchr(name, '/');

    return slash != NULL ? (int)(slash - name) + 1 : 0;
}

static bool is_group_dead_letters(const char *name)
{
    return strncmp(name + namespace_length(name), GROUP_DEAD_LETTERS ":",
                   strlen(GROUP_DEAD_LETTERS ":")) == 0;
}

const char *creator_guess(const char *name, const struct queue_config *config,
                          bool (*exists)(void *ctx, const char *name), void *ctx)
{
    const struct slice dead_letter = queue_config_text(config, QUEUE_dead_letter);
    const char *group = strrchr(name, ':');
    char target[LIMIT_QUEUE_NAME + 1];
    char usual[2 * LIMIT_QUEUE_NAME];
    struct queue_config tube;

    if (group != NULL) {
        if (mns_queue_prefix_len(slice_text(name)) > 0) {
            return CREATOR_MNS;
        }
        (void)snprintf(target, sizeof target, "%.*s", (int)dead_letter.len,
                       (const char *)dead_letter.data);
        /* A group's `dead_letter` may have been changed, but the usual queue was created. */
        (void)snprintf(usual, sizeof usual, "%.*s" GROUP_DEAD_LETTERS "%s",
                       namespace_length(name), name, group);
        if (creator_is_held_queue(name) || is_group_dead_letters(name) ||
            is_group_dead_letters(target) || exists(ctx, usual)) {
            return CREATOR_ROCKETMQ;
        }
    }
    queue_config_defaults(&tube, config->level);
    tube.value[QUEUE_max_message_bytes] = TUBE_MESSAGE_BYTES;
    return queue_config_differs(config, &tube) == QUEUE_ATTRIBUTES ? CREATOR_BEANSTALK
                                                                   : NULL;
}
