/* names.c: see names.h. */
#include "broker/gateway/doors/rocketmq/names.h"

#include "broker/base/consumer_group.h"
#include "proto/crc32c.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <string.h>

static bool is_name(const char *text)
{
    return group_name_is_valid(slice_text(text));
}

static struct slice join(struct rocketmq_call *c, const char *space, const char *a,
                         const char *b, const char *d)
{
    const char *parts[] = {space, space[0] != '\0' ? "/" : "", a, b, d};
    char text[LIMIT_QUEUE_NAME];
    size_t len = 0;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        for (const char *at = parts[i]; *at != '\0'; at++) {
            if (len == sizeof text) {
                return (struct slice){0};
            }
            text[len++] = *at;
        }
    }
    return slice_text(rocketmq_text(c, slice_of(text, len)));
}

/* The client for Node names it in some calls only by the header. */
static const char *space_of(const struct rocketmq_call *c, const Rmq__Resource *topic)
{
    if (topic != NULL && topic->space[0] != '\0') {
        return topic->space;
    }
    return c->space != NULL ? c->space : "";
}

struct slice rocketmq_names_topic(struct rocketmq_call *c, const Rmq__Resource *topic)
{
    const char *space = space_of(c, topic);

    return is_name(topic->name) && (space[0] == '\0' || is_name(space))
               ? join(c, space, topic->name, "", "")
               : (struct slice){0};
}

bool rocketmq_names_read(struct rocketmq_call *c, const Rmq__Resource *topic,
                         const Rmq__Resource *group, struct names *out)
{
    const char *name = topic != NULL ? topic->name : "";
    const char *space = space_of(c, topic);
    bool dead =
        topic != NULL && strncmp(name, NAMES_DEAD_TOPIC, strlen(NAMES_DEAD_TOPIC)) == 0;

    *out = (struct names){0};
    if (dead) {
        name += strlen(NAMES_DEAD_TOPIC);
    }
    if (!is_name(name) || (space[0] != '\0' && !is_name(space))) {
        rocketmq_refuse(c, CODE_ILLEGAL_TOPIC,
                        "a topic's name can contain letters, digits, - and _, and "
                        "must not be '" GROUP_DEAD_LETTERS "'");
        return false;
    }
    if (dead) {
        out->queue = join(c, space, GROUP_DEAD_LETTERS, ":", name);
    } else {
        out->topic = join(c, space, name, "", "");
        out->held = join(c, space, name, GROUP_HELD_SUFFIX, "");
    }
    if (dead ? out->queue.data == NULL : out->held.data == NULL) {
        rocketmq_refuse(
            c, CODE_ILLEGAL_TOPIC,
            "a topic's name and its namespace can have at most %zu characters",
            LIMIT_QUEUE_NAME - strlen(GROUP_HELD_SUFFIX));
        return false;
    }
    if (group != NULL) {
        out->group = slice_text(group->name);
    }
    if (dead && group != NULL && (out->group.len == 0 || out->group.len > 255)) {
        rocketmq_refuse(c, CODE_ILLEGAL_GROUP,
                        "a consumer group's name must have 1 to 255 characters");
        return false;
    }
    if (dead || group == NULL) {
        return true;
    }
    if (is_name(group->name)) {
        out->queue = join(c, space, name, ":", group->name);
        out->dead = join(c, space, GROUP_DEAD_LETTERS, ":", group->name);
    }
    if (out->queue.data == NULL || out->dead.data == NULL) {
        rocketmq_refuse(c, CODE_ILLEGAL_GROUP,
                        "a consumer group's name can contain letters, digits, - and _, "
                        "and together "
                        "with the topic's name and the namespace at most %u characters",
                        LIMIT_QUEUE_NAME - 1);
        return false;
    }
    return true;
}

struct slice rocketmq_names_new(struct rocketmq_call *c, const struct names *names)
{
    return join(c, "", rocketmq_text(c, names->topic), GROUP_NEW_SUFFIX, "");
}

bool rocketmq_names_broadcast(struct rocketmq_call *c, struct names *names,
                              uint64_t instance)
{
    names->broadcasts = true;
    names->queue = join(c, "", rocketmq_text(c, names->topic), GROUP_BROADCAST_INFIX,
                        arena_print(c->call.arena, "%016" PRIx64, instance));
    if (names->topic.data == NULL || names->queue.data == NULL) {
        rocketmq_refuse(c, CODE_NOT_IMPLEMENTED,
                        "broadcasting is not supported for dead letters, or for a "
                        "topic whose name has more than 108 characters");
        return false;
    }
    return true;
}

bool rocketmq_names_is_new(const struct names *names, struct slice queue)
{
    const uint32_t len = names->topic.len;

    return queue.len > len && memcmp(queue.data, names->topic.data, len) == 0 &&
           slice_equal(slice_of(queue.data + len, queue.len - len),
                       slice_text(GROUP_NEW_SUFFIX));
}

uint32_t rocketmq_names_hash(struct slice name)
{
    return name.len > 0 ? crc32c(0, name.data, name.len) : 0;
}
