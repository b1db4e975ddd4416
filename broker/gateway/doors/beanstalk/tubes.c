/* tubes.c: which tubes a connection uses and watches, which there are, and their pauses. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/tube.h"
#include "proto/clock.h"

#include <stdlib.h>
#include <string.h>

#define PAGE 1000

void beanstalk_use(struct connection *c)
{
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
        if (grown == NULL) {
            call_refuse_memory(&c->call);
            return;
        }
        c->watched = grown;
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
        c->watched_count--;
        memmove(c->watched[at], c->watched[at + 1],
                (c->watched_count - at) * sizeof *c->watched);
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

/* A tube is there while it has jobs, or somebody uses or watches it. */
struct listing {
    struct op_buffer list;
    struct slice after;
    bool more;
};

/* Those that somebody wants and that have no queue yet are named first. */
struct naming {
    struct op_buffer *list;
    char (*named)[TUBE_MAX + 1];
    size_t count;
};

static void name_once(struct naming *n, const char *tube)
{
    void *grown;

    for (size_t i = 0; i < n->count; i++) {
        if (strcmp(n->named[i], tube) == 0) {
            return;
        }
    }
    grown = realloc(n->named, (n->count + 1) * sizeof *n->named);
    if (grown == NULL) {
        n->list->failed = true;
        return;
    }
    n->named = grown;
    memcpy(n->named[n->count++], tube, strlen(tube) + 1);
    add_tube(n->list, tube);
}

static void name_wanted(void *ctx, const struct connection *other)
{
    name_once(ctx, other->used);
    for (unsigned i = 0; i < other->watched_count; i++) {
        name_once(ctx, other->watched[i]);
    }
}

static void list_on(struct connection *c);

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct listing *l = c->state;
    struct op_buffer list;

    if (error != NULL) {
        op_buffer_done(&l->list);
        call_refuse(&c->call, error);
        return;
    }
    for (uint32_t i = 0; i < reply->queue_list.count; i++) {
        const struct op_queue_info *queue = &reply->queue_list.queues[i];
        char tube[LIMIT_QUEUE_NAME + 1];

        beanstalk_tube_of_queue(queue->name, tube);
        if (queue->ready + queue->leased + queue->scheduled + queue->parked > 0 &&
            !beanstalk_tube_is_wanted(c, tube)) {
            add_tube(&l->list, tube);
        }
        l->after = queue->name;
    }
    list = l->list; /* a refusal frees `l` */
    if (!reply->queue_list.more) {
        answer_list(c, list);
    } else if (call_keep(&c->call, &l->after)) {
        list_on(c);
    } else {
        op_buffer_done(&list);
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
    struct naming naming = {0};

    if (l == NULL) {
        return;
    }
    op_buffer_append(&l->list, "---\n", 4);
    naming.list = &l->list;
    name_once(&naming, "default");
    beanstalk_each_connection(c, name_wanted, &naming);
    free(naming.named);
    c->state = l;
    list_on(c);
}

/* ---- pause ---- */

static void on_paused(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct connection *c = ctx;

    (void)reply;
    if (error != NULL && error->status != HF_E_QUEUE_NOT_FOUND) {
        call_refuse(&c->call, error);
    } else {
        beanstalk_answer(c, error == NULL ? "PAUSED" : "NOT_FOUND");
    }
}

void beanstalk_pause_tube(struct connection *c)
{
    uint64_t seconds = c->words.numbers[0];
    struct op_request request = {
        .op = OP_PAUSE,
        .pause = {.queue = beanstalk_tube_queue(c, c->words.tube),
                  .mode = seconds > 0 ? PAUSE_RECEIVE : PAUSE_NONE,
                  .until = {seconds > 0,
                            clock_wall_ms() + (int64_t)(uint32_t)seconds * 1000}}};

    if (seconds > UINT32_MAX) {
        beanstalk_answer(c, "BAD_FORMAT");
    } else if (beanstalk_tube_is_wanted(c, c->words.tube)) {
        beanstalk_tube_try(c, &request, request.pause.queue, on_paused);
    } else {
        call_try(&c->call, &request, on_paused, c);
    }
}
