/* warning.c: see warning.h. */
#include "broker/gateway/doors/rocketmq/warning.h"

#include "broker/base/log.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "proto/crc32c.h"

#define QUIET_MS   60000
#define NAME_BYTES 256u

/* A client chooses the name, so it must not be able to add words to the line. */
static const char *as_word(struct slice name, char out[NAME_BYTES + 1])
{
    uint32_t len = name.len < NAME_BYTES ? name.len : NAME_BYTES;

    for (uint32_t i = 0; i < len; i++) {
        out[i] = name.data[i] > ' ' && name.data[i] < 0x7f ? (char)name.data[i] : '?';
    }
    out[len] = '\0';
    return out;
}

void rocketmq_warn(struct rocketmq *door, const char *what, const char *why,
                   struct slice topic, struct slice group)
{
    char topic_word[NAME_BYTES + 1], group_word[NAME_BYTES + 1];
    const char *parts[] = {what, as_word(topic, topic_word),
                           as_word(group, group_word)};
    int64_t now_ms = clock_mono_ms();
    uint32_t hash = 0;
    struct logged_warning *logged;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        hash = crc32c(hash, parts[i], strlen(parts[i]) + 1);
    }
    logged = &door->warnings[hash % DOOR_WARNINGS];
    if (logged->hash == hash && logged->until_ms > now_ms) {
        return;
    }
    logged->hash = hash;
    logged->until_ms = now_ms + QUIET_MS;
    log_line(LOG_WARN, "rocketmq", "%s: %s topic=%s%s%s", what, why, topic_word,
             group.data != NULL ? " group=" : "", group_word);
}
