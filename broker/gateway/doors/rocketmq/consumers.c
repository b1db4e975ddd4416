/* consumers.c: see consumers.h. Names are kept as checksums, in one list for each group. */
#include "broker/gateway/doors/rocketmq/consumers.h"

#include "proto/clock.h"

#include <stdlib.h>

#define ENTRIES_MAX 65536u
#define SILENCE_MS  30000 /* three heartbeats */
#define DENIAL_MS   1000  /* A denial takes less time than this. */

struct consumer {
    struct consumer *next;
    uint32_t client, group, queue, filter;
    char *tags; /* of its filter; NULL: it may want any message */
    int64_t timeout_ms;
    int64_t until_ms;
    int64_t denied_until_ms; /* INT64_MAX: until it asks again */
};

static bool may_receive(const struct consumer *one, int64_t now_ms)
{
    return one->until_ms > now_ms && one->denied_until_ms <= now_ms;
}

/* A client chooses its id, so one login must not reach the entries of another by it. */
static uint32_t client_of(const struct rocketmq_call *c)
{
    return c->login ^
           rocketmq_names_hash(slice_text(c->client != NULL ? c->client : ""));
}

static struct consumer **list_of(const struct rocketmq_call *c, struct slice group)
{
    return &c->door->consumers.lists[rocketmq_names_hash(group) % DOOR_SLOTS];
}

static void drop_silent(struct consumers *known, struct consumer **at, int64_t now_ms)
{
    while (*at != NULL) {
        struct consumer *one = *at;

        if (one->until_ms > now_ms) {
            at = &one->next;
        } else {
            *at = one->next;
            known->count--;
            free(one->tags);
            free(one);
        }
    }
}

struct consumer_key rocketmq_consumers_key(const struct rocketmq_call *c,
                                           const struct names *names)
{
    return (struct consumer_key){.client = client_of(c),
                                 .group = rocketmq_names_hash(names->group),
                                 .queue = rocketmq_names_hash(names->queue)};
}

static struct consumer *find_key(const struct consumers *known, struct consumer_key key)
{
    struct consumer *one = known->lists[key.group % DOOR_SLOTS];

    while (one != NULL && (one->client != key.client || one->queue != key.queue)) {
        one = one->next;
    }
    return one;
}

static struct consumer *find(const struct rocketmq_call *c, const struct names *names)
{
    return find_key(&c->door->consumers, rocketmq_consumers_key(c, names));
}

/* NULL: there is no room. */
static struct consumer *add(const struct rocketmq_call *c, const struct names *names,
                            int64_t now_ms)
{
    struct consumers *known = &c->door->consumers;
    struct consumer **list = list_of(c, names->group);
    struct consumer *one;

    drop_silent(known, list, now_ms);
    drop_silent(known, &known->lists[++known->swept % DOOR_SLOTS], now_ms);
    one = known->count < ENTRIES_MAX ? malloc(sizeof *one) : NULL;
    if (one != NULL) {
        *one = (struct consumer){.next = *list,
                                 .client = client_of(c),
                                 .group = rocketmq_names_hash(names->group),
                                 .queue = rocketmq_names_hash(names->queue)};
        *list = one;
        known->count++;
    }
    return one;
}

static void extend(int64_t *until_ms, int64_t to_ms)
{
    *until_ms = to_ms > *until_ms ? to_ms : *until_ms;
}

void rocketmq_consumers_note(const struct rocketmq_call *c, const struct names *names,
                             const struct rocketmq_filter *filter, int64_t wait_ms,
                             int64_t timeout_ms)
{
    struct consumer *one = find(c, names);
    int64_t now_ms = clock_mono_ms();

    if (one == NULL && (one = add(c, names, now_ms)) == NULL) {
        extend(&c->door->consumers.incomplete_until_ms, now_ms + wait_ms + SILENCE_MS);
        return;
    }
    if (one->filter != filter->digest) {
        free(one->tags);
        one->tags = filter->tags.data != NULL && filter->cluster_takes
                        ? strndup((const char *)filter->tags.data, filter->tags.len)
                        : NULL;
    }
    one->filter = filter->digest;
    one->timeout_ms = timeout_ms > 0 ? timeout_ms : one->timeout_ms;
    extend(&one->until_ms, now_ms + wait_ms + SILENCE_MS);
}

void rocketmq_consumers_note_access(const struct rocketmq_call *c,
                                    const struct names *names,
                                    enum consumer_access access)
{
    struct consumer *one = find(c, names);

    if (one == NULL) {
        return;
    }
    if (access == CONSUMER_DENIED) {
        one->denied_until_ms = INT64_MAX;
    } else if (access == CONSUMER_ALLOWED) {
        one->denied_until_ms = 0;
    } else if (one->denied_until_ms == INT64_MAX) {
        one->denied_until_ms = clock_mono_ms() + DENIAL_MS;
    }
}

bool rocketmq_consumers_is_denied(const struct consumers *known,
                                  struct consumer_key key)
{
    const struct consumer *one = find_key(known, key);

    return one != NULL && one->denied_until_ms > clock_mono_ms();
}

void rocketmq_consumers_heard(const struct rocketmq_call *c, struct slice group)
{
    uint32_t client = client_of(c);
    int64_t now_ms = clock_mono_ms();

    for (struct consumer *one = *list_of(c, group); one != NULL; one = one->next) {
        if (one->client == client && one->until_ms > now_ms) {
            extend(&one->until_ms, now_ms + SILENCE_MS);
        }
    }
}

void rocketmq_consumers_forget(const struct rocketmq_call *c, struct slice group)
{
    uint32_t client = client_of(c), hash = rocketmq_names_hash(group);

    for (struct consumer *one = *list_of(c, group); one != NULL; one = one->next) {
        if (one->client == client && one->group == hash) {
            one->until_ms = 0;
        }
    }
}

void rocketmq_consumers_start(struct consumers *known)
{
    known->started_wall_ms = clock_wall_ms();
    known->awaited_until_ms = clock_mono_ms() + SILENCE_MS;
}

void rocketmq_consumers_done(struct consumers *known)
{
    for (unsigned i = 0; i < DOOR_SLOTS; i++) {
        drop_silent(known, &known->lists[i], INT64_MAX);
    }
}

bool rocketmq_consumers_awaited(const struct rocketmq_call *c, int64_t created_ms)
{
    const struct consumers *known = &c->door->consumers;

    return created_ms < known->started_wall_ms &&
           clock_mono_ms() < known->awaited_until_ms;
}

bool rocketmq_consumers_disagree(const struct rocketmq_call *c,
                                 const struct names *names,
                                 const struct rocketmq_filter *filter)
{
    uint32_t client = client_of(c), queue = rocketmq_names_hash(names->queue);
    int64_t now_ms = clock_mono_ms();

    for (const struct consumer *one = *list_of(c, names->group); one != NULL;
         one = one->next) {
        if (one->queue == queue && one->client != client &&
            one->filter != filter->digest && may_receive(one, now_ms)) {
            return true;
        }
    }
    return c->door->consumers.incomplete_until_ms > now_ms;
}

bool rocketmq_consumers_want(const struct rocketmq_call *c, const struct names *names,
                             struct slice tag)
{
    const uint32_t queue = rocketmq_names_hash(names->queue);
    const int64_t now_ms = clock_mono_ms();

    for (const struct consumer *one = *list_of(c, names->group); one != NULL;
         one = one->next) {
        if (one->queue == queue && may_receive(one, now_ms) &&
            (one->tags == NULL ||
             rocketmq_filter_judge_tag(slice_text(one->tags), tag) == FILTER_TAKES)) {
            return true;
        }
    }
    return c->door->consumers.incomplete_until_ms > now_ms;
}

int64_t rocketmq_consumers_timeout(const struct rocketmq_call *c,
                                   const struct names *names)
{
    const struct consumer *one = find(c, names);

    return one != NULL ? one->timeout_ms : 0;
}
