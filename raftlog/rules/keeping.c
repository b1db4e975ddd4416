/* keeping.c: see keeping.h. */
#include "raftlog/rules/keeping.h"

/* For a limit whose 0 means none. */
static bool is_tighter(int64_t before, int64_t after)
{
    return after != 0 && (before == 0 || after < before);
}

int64_t keeping_unused_ms(const struct queue_config *config)
{
    const int64_t *value = config->value;

    if (value[QUEUE_delete_unused_after] != 0) {
        return value[QUEUE_delete_unused_after];
    }
    return value[QUEUE_temporary] != 0 ? LIMIT_TEMPORARY_MS : 0;
}

bool keeping_is_reduced(const struct queue_config *before,
                        const struct queue_config *after, enum queue_attribute a)
{
    const int64_t old = before->value[a];
    const int64_t new = after->value[a];

    if (old == new) {
        return false;
    }
    switch (a) {
    case QUEUE_retention:
        return is_tighter(old, new) && after->value[QUEUE_on_expire] == EXPIRE_DELETES;
    case QUEUE_on_expire:
        return new == EXPIRE_DELETES;
    case QUEUE_max_messages:
    case QUEUE_max_bytes:
        return is_tighter(old, new) && after->value[QUEUE_on_full] == FULL_DELETES;
    case QUEUE_on_full:
        return new == FULL_DELETES;
    case QUEUE_retain_acked:
    case QUEUE_keep_finished:
        return new < old;
    case QUEUE_retain_acked_bytes:
        return is_tighter(old, new);
    case QUEUE_retain_acked_low_disk:
        return new != 0;
    case QUEUE_delete_unused_after:
        return after->value[QUEUE_delete_unused] == UNUSED_WITH_MESSAGES
                   ? is_tighter(old, new)
                   : is_tighter(keeping_unused_ms(before), keeping_unused_ms(after));
    case QUEUE_temporary:
        return is_tighter(keeping_unused_ms(before), keeping_unused_ms(after));
    case QUEUE_delete_unused:
        return new == UNUSED_WITH_MESSAGES &&
               after->value[QUEUE_delete_unused_after] != 0;
    case QUEUE_dedup_window:
        return new < old && after->value[QUEUE_dedup_mode] == DEDUP_WINDOW;
    case QUEUE_dedup_mode: /* The other two modes hold the same ids. */
        return old == DEDUP_WINDOW || new == DEDUP_WINDOW;
    case QUEUE_dedup_scope:
        return true;
    default:
        return false;
    }
}

enum queue_attribute keeping_first_reduced(const struct queue_config *before,
                                           const struct queue_config *after)
{
    enum queue_attribute a = 0;

    while (a < QUEUE_ATTRIBUTES && !keeping_is_reduced(before, after, a)) {
        a++;
    }
    return a;
}
