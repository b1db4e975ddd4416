/* publisher.c: see publisher.h. */
#include "raftlog/machine/routing/publisher.h"

#include "raftlog/machine/cost/steps.h"
#include "proto/slice_ops.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/routing/tags.h"
#include "proto/bytes.h"
#include "proto/crc32c.h"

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

#define CHECKER_KEY_BYTES 5U

static struct slice checker_key(struct slice checker, uint8_t key[CHECKER_KEY_BYTES])
{
    const uint32_t hash = checker.len > 0 ? crc32c(0, checker.data, checker.len) : 0;

    key[0] = 0;
    bytes_put_u32(key + 1, hash);
    return slice_of(key, CHECKER_KEY_BYTES);
}

/* What the message is listed under. It is absent if the message has no such entry. */
static struct slice name_of(struct machine *m, uint64_t id, bool by_checker,
                            uint8_t copy[LIMIT_TAG])
{
    if (!by_checker) {
        return field_of(m, id, FIELD_PUBLISHER, copy);
    }
    return m->level >= LEVEL_CHECKER_INDEX
               ? checker_key(field_of(m, id, FIELD_CHECKER, copy), copy)
               : (struct slice){0};
}

bool publisher_is_checker_key(struct slice name)
{
    return name.len == CHECKER_KEY_BYTES && name.data[0] == 0;
}

bool publisher_is_filed_under(struct machine *m, struct slice name, uint64_t id)
{
    uint8_t copy[LIMIT_TAG];

    return slice_equal(name, name_of(m, id, publisher_is_checker_key(name), copy));
}

static void change_entries(struct machine *m, const struct queue *q, uint64_t id,
                           const struct slot *slot, bool adds)
{
    static const uint8_t nothing[1];
    uint8_t room[TAGS_KEY_MAX];
    uint8_t copy[LIMIT_TAG];

    for (int by_checker = 0; by_checker < 2; by_checker++) {
        const struct slice name = name_of(m, id, by_checker, copy);

        if (name.data == NULL) {
            continue;
        }
        const struct slice key =
            tags_key(room, q->number, name, slot->priority, slot->position_ms, id);

        if (adds) {
            store_put(m->store, TREE_CHECKS, key, slice_of(nothing, sizeof nothing));
        } else {
            (void)store_delete(m->store, TREE_CHECKS,
                               key); /* absent if it was not READY */
        }
    }
}

void publisher_file(struct machine *m, const struct queue *q, uint64_t id,
                    const struct slot *slot)
{
    change_entries(m, q, id, slot, true);
}

void publisher_unfile(struct machine *m, const struct queue *q, uint64_t id,
                      const struct slot *slot)
{
    change_entries(m, q, id, slot, false);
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

/* Nearly all of these entries match, so a small limit is enough. */
static bool find_by_checker(struct machine *m, const struct queue *q,
                            struct publisher_search *search, const struct tag_set *set)
{
    const struct slice checkers[] = {search->check->checker, {0}};
    uint8_t key[CHECKER_KEY_BYTES];

    for (int i = 0; i < (search->check->unassigned ? 2 : 1); i++) {
        for (; search->indexed_skipped < LIMIT_BATCH; search->indexed_skipped++) {
            search->spot =
                tags_seek(m, TREE_CHECKS, q->number, checker_key(checkers[i], key),
                          &search->indexed[i]);
            if (!search->spot.found) {
                break;
            }
            search->indexed[i] = search->spot;
            search->indexed[i].id++;
            if (publisher_admits(m, search->user, search->spot.id) &&
                is_wanted(m, search->check, set, search->spot.id)) {
                return true;
            }
        }
    }
    return false;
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
    return search->check->checker.data != NULL && find_by_checker(m, q, search, &set);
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
