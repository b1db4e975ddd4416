/* tubes.c: which tubes a connection uses and watches, which there are, and their pauses. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/tube.h"
#include "proto/clock.h"

#include <stdlib.h>
#include <string.h>

#define PAGE 1000

void beanstalk_use(struct connection *c)
{
    if (!beanstalk_wanted_add(beanstalk_wanted_of(c), c->words.tube)) {
        call_refuse_memory(&c->call);
        return;
    }
    beanstalk_wanted_remove(beanstalk_wanted_of(c), c->used);
    memcpy(c->used, c->words.tube, sizeof c->used);
    beanstalk_answer(c, "USING %s", c->used);
}

static unsigned watched_at(const struct connection *c, const char *tube)
{
    unsigned i = 0;

    while (i < c->watched_count && strcmp(c->watched[i], tube) != 0) {
        i++;
    }
    return i;
}

void beanstalk_watch(struct connection *c)
{
    void *grown;

    if (watched_at(c, c->words.tube) == c->watched_count) {
        grown = c->watched_count < WATCHED_MAX
                    ? realloc(c->watched, (c->watched_count + 1) * sizeof *c->watched)
                    : NULL;
        c->watched = grown != NULL ? grown : c->watched;
        if (grown == NULL ||
            !beanstalk_wanted_add(beanstalk_wanted_of(c), c->words.tube)) {
            call_refuse_memory(&c->call);
            return;
        }
        memcpy(c->watched[c->watched_count++], c->words.tube, sizeof c->words.tube);
    }
    beanstalk_answer(c, "WATCHING %u", c->watched_count);
}

void beanstalk_ignore(struct connection *c)
{
    unsigned at = watched_at(c, c->words.tube);

    if (at < c->watched_count && c->watched_count == 1) {
        beanstalk_answer(c, "NOT_IGNORED");
        return;
    }
    if (at < c->watched_count) {
        beanstalk_wanted_remove(beanstalk_wanted_of(c), c->watched[at]);
        /* The last tube takes its place, as in beanstalkd's list-tubes-watched. */
        memmove(c->watched[at], c->watched[--c->watched_count], sizeof *c->watched);
    }
    beanstalk_answer(c, "WATCHING %u", c->watched_count);
}

void beanstalk_list_tube_used(struct connection *c)
{
    beanstalk_answer(c, "USING %s", c->used);
}

/* ---- lists ---- */

static void add_tube(struct op_buffer *list, const char *tube)
{
    op_buffer_append(list, "- ", 2);
    op_buffer_append(list, tube, strlen(tube));
    op_buffer_append(list, "\n", 1);
}

/* Takes the list. By value: an answer begins the next command, which takes over the arena. */
static void answer_list(struct connection *c, struct op_buffer list)
{
    if (list.failed) {
        call_refuse_memory(&c->call);
    } else {
        beanstalk_answer_data(c, slice_of(list.data, list.len), "OK %zu", list.len);
    }
    op_buffer_done(&list);
}

void beanstalk_list_tubes_watched(struct connection *c)
{
    struct op_buffer list = {0};

    op_buffer_append(&list, "---\n", 4);
    for (unsigned i = 0; i < c->watched_count; i++) {
        add_tube(&list, c->watched[i]);
    }
    answer_list(c, list);
}

/* A tube exists while it has jobs, or somebody uses or watches it. The list has the oldest
 * tube first, as beanstalkd's has. */
struct listed {
    int64_t since_ms;
    size_t number; /* orders tubes of the same millisecond */
    char tube[TUBE_MAX + 1];
};

struct listing {
    struct op_buffer found; /* of struct listed; a tube may be there twice */
    struct slice after;
};

static void add_found(void *ctx, const char *tube, int64_t since_ms)
{
    struct op_buffer *found = ctx;
    struct listed one = {.since_ms = since_ms, .number = found->len};

    memcpy(one.tube, tube, strlen(tube) + 1);
    op_buffer_append(found, &one, sizeof one);
}

static int by_age(const void *one, const void *other)
{
    const struct listed *a = one, *b = other;

    if (a->since_ms != b->since_ms) {
        return a->since_ms < b->since_ms ? -1 : 1;
    }
    return (a->number > b->number) - (a->number < b->number);
}

static int by_name(const void *one, const void *other)
{
    const struct listed *a = one, *b = other;
    int order = strcmp(a->tube, b->tube);

    return order != 0 ? order : by_age(a, b);
}

/* Takes `found`. */
static void answer_found(struct connection *c, struct op_buffer found)
{
    struct op_buffer list = {0};
    struct listed *tubes;
    size_t count = 0;

    add_found(&found, DEFAULT_TUBE, INT64_MIN);
    beanstalk_wanted_each(beanstalk_wanted_of(c), add_found, &found);
    if (found.failed) {
        op_buffer_done(&found);
        call_refuse_memory(&c->call);
        return;
    }
    tubes = (struct listed *)(void *)found.data;
    qsort(tubes, found.len / sizeof *tubes, sizeof *tubes, by_name);
    for (size_t i = 0; i < found.len / sizeof *tubes; i++) {
        if (count == 0 || strcmp(tubes[count - 1].tube, tubes[i].tube) != 0) {
            tubes[count++] = tubes[i];
        }
    }
    qsort(tubes, count, sizeof *tubes, by_age);
    op_buffer_append(&list, "---\n", 4);
    for (size_t i = 0; i < count; i++) {
        add_tube(&list, tubes[i].tube);
    }
    op_buffer_done(&found);
    answer_list(c, list);
}

static void list_on(struct connection *c);

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct listing *l = c->state;
    struct op_buffer found;

    if (error != NULL) {
        op_buffer_done(&l->found);
        call_refuse(&c->call, error);
        return;
    }
    for (uint32_t i = 0; i < reply->queue_list.count; i++) {
        const struct op_queue_info *queue = &reply->queue_list.queues[i];
        char tube[LIMIT_QUEUE_NAME + 1];

        if (beanstalk_tube_has_jobs(queue) &&
            beanstalk_tube_of_queue(queue->name, tube)) {
            /* Added in any case: the tube may cease to be wanted before the last page. */
            bool older = beanstalk_wanted_predates_queue(beanstalk_wanted_of(c), tube);

            add_found(&l->found, tube, older ? INT64_MAX : queue->created_at);
        }
        l->after = queue->name;
    }
    found = l->found; /* a refusal frees `l` */
    if (!reply->queue_list.more) {
        answer_found(c, found);
    } else if (call_keep(&c->call, &l->after)) {
        list_on(c);
    } else {
        op_buffer_done(&found);
    }
}

static void list_on(struct connection *c)
{
    const struct listing *l = c->state;
    struct op_request request = {.op = OP_QUEUE_LIST,
                                 .queue_list = {.after = l->after, .limit = PAGE}};

    call_try(&c->call, &request, on_listed, c);
}

void beanstalk_list_tubes(struct connection *c)
{
    struct listing *l = call_alloc(&c->call, sizeof *l);

    if (l != NULL) {
        c->state = l;
        list_on(c);
    }
}

/* ---- pause ---- */

static void on_paused(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct connection *c = ctx;

    (void)reply;
    if (error != NULL && error->status == HF_E_INVALID_ARGUMENT &&
        slice_equal(error->element, slice_text("until"))) {
        beanstalk_answer(
            c, "PAUSED"); /* The pause has run out while the request waited. */
    } else if (error != NULL && error->status != HF_E_QUEUE_NOT_FOUND) {
        call_refuse(&c->call, error);
    } else {
        beanstalk_answer(c, error == NULL ? "PAUSED" : "NOT_FOUND");
    }
}

void beanstalk_pause_tube(struct connection *c)
{
    int64_t ms = (int64_t)c->words.numbers[0] * 1000;
    bool wanted = beanstalk_tube_is_wanted(c, c->words.tube);
    struct op_request request = {.op = OP_PAUSE,
                                 .pause = {.mode = ms > 0 ? PAUSE_RECEIVE : PAUSE_NONE,
                                           .until = {ms > 0, clock_wall_ms() + ms}}};

    if (!beanstalk_tube_queue(c, c->words.tube, &request.pause.queue)) {
        return;
    }
    if (request.pause.queue.len > LIMIT_QUEUE_NAME) { /* it can hold no job */
        beanstalk_answer(c, wanted ? "PAUSED" : "NOT_FOUND");
    } else if (wanted) {
        beanstalk_tube_try(c, &request, request.pause.queue, on_paused);
    } else {
        call_try(&c->call, &request, on_paused, c);
    }
}
