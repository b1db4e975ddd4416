/* worker.c: see worker.h. */
#include "broker/gateway/call/worker.h"

#include "broker/gateway/call/logins.h"
#include "broker/gateway/call/threads.h"
#include "proto/check.h"
#include "proto/client/embed.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <utlist.h>
#include <uv.h>

#define WORKERS_MAX      4u
#define STEP_ARENA_BYTES (64u << 10)

/* It belongs to the loop while the thread waits for `answered`. */
struct question {
    const struct op_request *request;
    struct op_buffer *reply;
    char *user;
    struct hf_error *error;
    bool ok;
};

struct worker {
    struct workers *all;
    struct worker *next;
    struct call step; /* a copy of the call, with an arena that holds one request */
    struct arena arena;
    const char *login;
    void (*work)(void *ctx, struct worker *w);
    void (*done)(void *ctx);
    void *ctx;
    pthread_t thread;
    uv_async_t wake;
    uv_sem_t answered;
    struct question question;
    atomic_bool asked, ended, stopped;
};

static void set_error(struct hf_error *out, int status, struct slice message)
{
    *out = (struct hf_error){.status = status};
    (void)snprintf(out->sentence, sizeof out->sentence, "%.*s", (int)message.len,
                   (const char *)message.data);
}

/* ---- on the thread ---- */

bool worker_ask(struct worker *w, const struct op_request *request,
                struct op_buffer *reply, char user[LIMIT_USER + 1],
                struct hf_error *error)
{
    w->question = (struct question){request, reply, user, error, false};
    set_error(error, HF_E_UNAVAILABLE, slice_text("the gateway is stopping"));
    if (!w->stopped) {
        w->asked = true;
        CHECK(uv_async_send(&w->wake) == 0);
        uv_sem_wait(&w->answered);
    }
    return w->question.ok;
}

static void *run(void *ctx)
{
    struct worker *w = ctx;

    w->work(w->ctx, w);
    w->ended = true;
    CHECK(uv_async_send(&w->wake) == 0);
    return NULL;
}

/* ---- on the loop ---- */

static void on_answer(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct worker *w = ctx;
    struct question *q = &w->question;

    (void)snprintf(q->user, LIMIT_USER + 1, "%s", client_user(w->step.cluster));
    q->ok = reply != NULL;
    if (q->ok) {
        (void)op_encode_reply(reply, q->reply); /* after a failure it is empty */
    } else {
        set_error(q->error, error->status, error_message(error));
    }
    uv_sem_post(&w->answered);
}

/* An idle client may be closed at any turn, so each request looks it up again. */
static void send_question(struct worker *w)
{
    struct question *q = &w->question;

    arena_reset(&w->arena);
    w->step.cluster = logins_find(w->all->logins, w->login, q->error);
    if (w->step.cluster != NULL && call_json_is_whole(&w->step)) {
        call_try(&w->step, q->request, on_answer, w);
        return;
    }
    if (w->step.cluster != NULL) {
        set_error(q->error, HF_E_MEMORY_LOW,
                  slice_text("the gateway is out of memory"));
    }
    uv_sem_post(&w->answered);
}

static void on_closed(uv_handle_t *handle)
{
    struct worker *w = handle->data;

    uv_sem_destroy(&w->answered);
    arena_done(&w->arena);
    free(w);
}

static void finish(struct worker *w)
{
    CHECK(pthread_join(w->thread, NULL) == 0);
    CHECK(w->step.pending == 0);
    LL_DELETE(w->all->running, w);
    uv_close((uv_handle_t *)&w->wake, on_closed);
    w->done(w->ctx);
}

static void on_wake(uv_async_t *handle)
{
    struct worker *w = handle->data;

    if (atomic_exchange(&w->asked, false)) {
        send_question(w);
    } else if (w->ended) {
        finish(w);
    }
}

void worker_start(struct workers *all, struct call *call, const char *login,
                  void (*work)(void *ctx, struct worker *w), void (*done)(void *ctx),
                  void *ctx)
{
    struct worker *w;
    unsigned count;

    LL_COUNT(all->running, w, count);
    if (count == WORKERS_MAX) {
        call_refuse(call, &(struct op_error){
                              .status = HF_E_RATE_LIMITED,
                              .message = slice_text("the gateway is busy with other "
                                                    "exports or imports: try again")});
        return;
    }
    w = malloc(sizeof *w);
    if (w == NULL) {
        call_refuse_memory(call);
        return;
    }
    *w = (struct worker){.all = all,
                         .step = *call,
                         .login = login,
                         .work = work,
                         .done = done,
                         .ctx = ctx};
    arena_init(&w->arena, STEP_ARENA_BYTES);
    w->step.arena = &w->arena;
    CHECK(uv_sem_init(&w->answered, 0) == 0);
    CHECK(uv_async_init(all->loop, &w->wake, on_wake) == 0);
    w->wake.data = w;
    if (threads_create(&w->thread, run, w)) {
        LL_PREPEND(all->running, w);
    } else {
        uv_close((uv_handle_t *)&w->wake, on_closed);
        call_refuse_memory(call);
    }
}

void workers_stop(struct workers *all)
{
    while (all->running != NULL) {
        all->running->stopped = true;
        uv_sem_post(&all->running->answered);
        finish(all->running);
    }
}
