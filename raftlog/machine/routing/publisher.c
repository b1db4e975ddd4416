/* publisher.c: see publisher.h. */
#include "raftlog/machine/routing/publisher.h"

#include "raftlog/machine/cost/steps.h"
#include "proto/slice_ops.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/routing/tags.h"

#include <stdlib.h>

_Static_assert(LIMIT_USER <= LIMIT_TAG,
               "a user's name takes the place of a tag in the key");

static struct slice field_of(struct machine *m, uint64_t id, enum message_field field,
                             uint8_t copy[LIMIT_TAG])
{
    struct slice value = {0};

    if (message_field(m->store, id, field, copy, LIMIT_TAG, &value) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
    }
    return value;
}

struct slice publisher_limit(const struct machine *m, struct slice topic,
                             struct slice user)
{
    const struct queue *q = queue_find_holding(&m->queues, topic, QUEUE_PREPARED);

    return q != NULL && (q->flags & QUEUE_PUBLISHER_ONLY) != 0 ? user
                                                               : (struct slice){0};
}

bool machine_topic_is_restricted(struct machine *m, struct slice topic)
{
    return publisher_limit(m, topic, topic).data != NULL;
}

bool publisher_admits(struct machine *m, struct slice limit, uint64_t id)
{
    uint8_t copy[LIMIT_TAG];

    return limit.data == NULL ||
           slice_equal(limit, field_of(m, id, FIELD_PUBLISHER, copy));
}

int publisher_refuse(struct machine *m, struct op_error *error)
{
    return refuse(
        &m->arena, error, HF_E_ACCESS_DENIED, "topic",
        "another user published this message, and the topic has access=publisher: "
        "act as that user, or with the permission to manage the topic");
}

/* Absent if the message does not belong in the index. */
static struct slice key_of(struct machine *m, const struct queue *q, uint64_t id,
                           const struct slot *slot, uint8_t key[TAGS_KEY_MAX])
{
    uint8_t copy[LIMIT_TAG];
    struct slice user = field_of(m, id, FIELD_PUBLISHER, copy);

    return user.data != NULL
               ? tags_key(key, q->number, user, slot->priority, slot->position_ms, id)
               : user;
}

void publisher_file(struct machine *m, const struct queue *q, uint64_t id,
                    const struct slot *slot)
{
    static const uint8_t nothing[1];
    uint8_t room[TAGS_KEY_MAX];
    struct slice key = key_of(m, q, id, slot, room);

    if (key.data != NULL) {
        store_put(m->store, TREE_CHECKS, key, slice_of(nothing, sizeof nothing));
    }
}

void publisher_unfile(struct machine *m, const struct queue *q, uint64_t id,
                      const struct slot *slot)
{
    uint8_t room[TAGS_KEY_MAX];
    struct slice key = key_of(m, q, id, slot, room);

    if (key.data != NULL) {
        (void)store_delete(m->store, TREE_CHECKS, key); /* absent if it was not READY */
    }
}

/* The tags of a filter in order, so that a long filter is not parsed again for each message. */
struct tag_set {
    uint32_t count;
    struct slice tags[LIMIT_FILTER / 3 + 1];
};

static int by_bytes(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* The filter was checked. An open one gives no tags. */
static void read_tags(struct slice filter, struct tag_set *set)
{
    const uint32_t capacity = sizeof set->tags / sizeof set->tags[0];
    const bool is_open = filter_is_open(filter);

    set->count = 0;
    while (!is_open && set->count < capacity &&
           filter_next(&filter, &set->tags[set->count])) {
        set->count++;
    }
    qsort(set->tags, set->count, sizeof set->tags[0], by_bytes);
}

static bool is_wanted(struct machine *m, const struct op_topic_check *check,
                      const struct tag_set *set, uint64_t id)
{
    uint8_t copy[LIMIT_TAG];
    struct slice tag;

    if (check->checker.data != NULL) {
        const struct slice checker = field_of(m, id, FIELD_CHECKER, copy);

        if (checker.data != NULL ? !slice_equal(checker, check->checker)
                                 : !check->unassigned) {
            return false;
        }
    }
    if (set->count == 0) {
        return true;
    }
    tag = field_of(m, id, FIELD_TAG, copy);
    return tag.data != NULL &&
           bsearch(&tag, set->tags, set->count, sizeof tag, by_bytes) != NULL;
}

bool publisher_find_check(struct machine *m, const struct queue *q,
                          struct publisher_search *search)
{
    struct spot *spot = &search->spot;
    struct tag_set set;

    read_tags(search->check->filter, &set);
    for (; !STEP_REACHED(CHECKS_SKIPPED, search->skipped); search->skipped++) {
        struct spot last = *spot;

        if (search->user.data != NULL) {
            last.id += last.found;
            *spot = tags_seek(m, TREE_CHECKS, q->number, search->user, &last);
        } else {
            spot->found = line_after(m, q, last.found ? &last : NULL, spot);
        }
        if (!spot->found || is_wanted(m, search->check, &set, spot->id)) {
            return spot->found;
        }
    }
    return false;
}

bool machine_may_check(struct machine *m, uint32_t queue,
                       const struct op_topic_check *check)
{
    struct publisher_search search = {.check = check};
    const struct queue *q = queue_reach_number(&m->queues, queue);

    if (q != NULL && (q->flags & QUEUE_PUBLISHER_ONLY) != 0) {
        search.user = check->user;
    }
    return q == NULL || (search.user.data == NULL && check->checker.data == NULL) ||
           publisher_find_check(m, q, &search);
}
