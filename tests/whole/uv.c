/* uv.c: loops, timers and jobs of the simulated libuv; see loop.h. */
#include "tests/whole/net.h"
#include "tests/whole/uv_inside.h"

#include "proto/check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

struct post {
    struct post *next;
    void (*run)(void *ctx);
    void *ctx;
};

struct loop {
    uv_loop_t uv;
    unsigned host;
    struct chance chance;
    int64_t work_us;
    int64_t job_delay_us;
    struct handle *handles;
    struct handle *closing;
    struct post *posts;
    struct post **posts_end;
    int64_t wake_us;   /* when the next turn is; INT64_MAX = none is planned */
    int64_t frozen_us; /* until then */
    int64_t now_ms;
    uint64_t started;
    uint64_t look_ns;
    uint64_t spent_ns; /* uv_hrtime, when it was asked last */
    uint64_t turns;
    uint64_t pending; /* handles and jobs */
    bool killed;
};

/* Whose code runs: uv_hrtime does not say whom it asks. */
static struct loop *running;

static struct loop *loop_of(const uv_loop_t *uv)
{
    return uv->internal_fields;
}

struct handle *handle_of(const void *uv)
{
    return ((const uv_handle_t *)uv)->u.reserved[0];
}

/* ---- when a loop turns ---- */

static void on_wake(void *ctx);

static void wake_at(struct loop *l, int64_t at_us)
{
    if (at_us < l->frozen_us) {
        at_us = l->frozen_us;
    }
    if (!l->killed && at_us < l->wake_us) {
        l->wake_us = at_us;
        clockwork_after_us(at_us - clockwork_us(), on_wake, l);
    }
}

static void wake_now(struct loop *l)
{
    wake_at(l, clockwork_us());
}

static void wake_for(struct loop *l, const struct handle *timer)
{
    int64_t due_us = timer->due_ms * 1000;

    wake_at(l, due_us > clockwork_us() ? due_us : clockwork_us());
}

void loop_post(uv_loop_t *uv, void (*run)(void *ctx), void *ctx)
{
    struct loop *l = loop_of(uv);
    struct post *p = malloc(sizeof *p);

    CHECK(p != NULL);
    *p = (struct post){NULL, run, ctx};
    *l->posts_end = p;
    l->posts_end = &p->next;
    wake_now(l);
}

static void run_posts(struct loop *l)
{
    struct post *p = l->posts;

    l->posts = NULL;
    l->posts_end = &l->posts;
    while (p != NULL) {
        struct post *next = p->next;

        if (!l->killed) {
            p->run(p->ctx);
        }
        free(p);
        p = next;
    }
}

/* prepare, check, idle: the one started last runs first. */
static void run_handles(struct loop *l, uv_handle_type type)
{
    uint64_t before = UINT64_MAX;

    while (!l->killed) {
        struct handle *last = NULL;

        for (struct handle *h = l->handles; h != NULL; h = h->next) {
            if (h->active && h->uv->type == type && h->started < before &&
                (last == NULL || h->started > last->started)) {
                last = h;
            }
        }
        if (last == NULL) {
            return;
        }
        before = last->started;
        last->on_turn(last->uv);
    }
}

static struct handle *next_timer(const struct loop *l)
{
    struct handle *first = NULL;

    for (struct handle *h = l->handles; h != NULL; h = h->next) {
        if (h->active && h->uv->type == UV_TIMER &&
            (first == NULL || h->due_ms < first->due_ms ||
             (h->due_ms == first->due_ms && h->started < first->started))) {
            first = h;
        }
    }
    return first;
}

static void run_timers(struct loop *l)
{
    struct handle *h;

    while (!l->killed && (h = next_timer(l)) != NULL && h->due_ms <= l->now_ms) {
        uv_timer_t *timer = (uv_timer_t *)h->uv;

        h->active = false;
        if (h->repeat_ms > 0) {
            CHECK(uv_timer_start(timer, h->on_timer, (uint64_t)h->repeat_ms,
                                 (uint64_t)h->repeat_ms) == 0);
        }
        h->on_timer(timer);
    }
}

static void unlink_handle(struct loop *l, const struct handle *h)
{
    struct handle **at = &l->handles;

    while (*at != NULL && *at != h) {
        at = &(*at)->next;
    }
    if (*at != NULL) {
        *at = h->next;
    }
}

static void run_closing(struct loop *l)
{
    struct handle *h = l->closing;

    l->closing = NULL;
    while (h != NULL && !l->killed) {
        struct handle *next = h->next;
        uv_close_cb done = h->uv->close_cb;

        if (done != NULL) {
            done(h->uv);
        }
        h->uv = NULL; /* or the record would hide a leak of its owner */
        l->pending--;
        h = next;
    }
}

static bool is_idle(const struct loop *l)
{
    for (const struct handle *h = l->handles; h != NULL; h = h->next) {
        if (h->active && h->uv->type == UV_IDLE) {
            return false;
        }
    }
    return l->closing == NULL && l->posts == NULL;
}

/* What a loop does before it sleeps, and when it will have slept enough. */
static void before_sleep(struct loop *l)
{
    const struct handle *timer;

    run_timers(l);
    run_handles(l, UV_IDLE);
    run_handles(l, UV_PREPARE);
    timer = next_timer(l);
    if (!is_idle(l)) {
        wake_now(l);
    } else if (timer != NULL) {
        wake_for(l, timer);
    }
}

void loop_enter(uv_loop_t *uv)
{
    CHECK(running == NULL);
    running = loop_of(uv);
    running->now_ms = clockwork_now();
}

void loop_leave(uv_loop_t *uv)
{
    struct loop *l = loop_of(uv);

    if (!l->killed) {
        before_sleep(l);
    }
    running = NULL;
    /* Who took long is late for what comes next. */
    if ((int64_t)(l->spent_ns / 1000u) > clockwork_us()) {
        l->frozen_us = (int64_t)(l->spent_ns / 1000u);
    }
}

static void on_wake(void *ctx)
{
    struct loop *l = ctx;

    if (l->killed || l->wake_us != clockwork_us()) {
        return; /* it was woken earlier */
    }
    l->wake_us = INT64_MAX;
    if (clockwork_us() < l->frozen_us) {
        wake_at(l, l->frozen_us);
        return;
    }
    l->turns++;
    loop_enter(&l->uv);
    run_posts(l);
    run_handles(l, UV_CHECK);
    run_closing(l);
    loop_leave(&l->uv);
}

uv_loop_t *loop_new(unsigned host, uint64_t seed, int64_t work_us)
{
    struct loop *l = clockwork_alloc(sizeof *l);

    l->uv.internal_fields = l;
    l->host = host;
    l->chance = chance_of(seed, host);
    l->work_us = work_us;
    l->posts_end = &l->posts;
    l->wake_us = INT64_MAX;
    l->now_ms = clockwork_now();
    l->look_ns = 1000;
    return &l->uv;
}

unsigned loop_host(const uv_loop_t *loop)
{
    return loop_of(loop)->host;
}

uint64_t loop_turns(const uv_loop_t *loop)
{
    return loop_of(loop)->turns;
}

bool loop_pending(const uv_loop_t *loop)
{
    return loop_of(loop)->pending > 0;
}

void loop_kill(uv_loop_t *loop)
{
    loop_of(loop)->killed = true;
}

bool loop_killed(const uv_loop_t *loop)
{
    return loop_of(loop)->killed;
}

void loop_freeze(uv_loop_t *loop, int64_t ms)
{
    struct loop *l = loop_of(loop);

    l->frozen_us = clockwork_us() + ms * 1000;
    wake_now(l); /* as soon as it can */
}

void loop_pace(uv_loop_t *loop, uint64_t look_ns)
{
    loop_of(loop)->look_ns = look_ns;
}

void loop_delay_jobs(uv_loop_t *loop, int64_t ms)
{
    loop_of(loop)->job_delay_us = ms * 1000;
}

uint64_t uv_now(const uv_loop_t *loop)
{
    return (uint64_t)loop_of(loop)->now_ms;
}

uint64_t uv_hrtime(void)
{
    uint64_t now_ns = (uint64_t)clockwork_us() * 1000u;

    if (running == NULL) {
        return now_ns; /* a thread asks */
    }
    running->spent_ns = running->spent_ns > now_ns ? running->spent_ns : now_ns;
    running->spent_ns += running->look_ns;
    return running->spent_ns;
}

static unsigned blocking_calls;

void loop_block(int64_t us)
{
    if (running != NULL) {
        running->spent_ns = uv_hrtime() + (uint64_t)us * 1000u;
        blocking_calls++;
    }
}

unsigned loop_blocking_calls(void)
{
    return blocking_calls;
}

/* ---- handles ---- */

struct handle *handle_begin(uv_loop_t *loop, void *uv, uv_handle_type type)
{
    struct handle *h = clockwork_alloc(sizeof *h);
    uv_handle_t *handle = uv;

    loop_of(loop)->pending++;
    h->uv = handle;
    h->pipe = -1;
    h->writes_end = &h->writes;
    if (type != UV_TCP && type != UV_NAMED_PIPE) {
        h->next = loop_of(loop)->handles;
        loop_of(loop)->handles = h;
    }
    handle->loop = loop;
    handle->type = type;
    handle->close_cb = NULL;
    handle->u.reserved[0] = h;
    return h;
}

int uv_timer_init(uv_loop_t *loop, uv_timer_t *timer)
{
    (void)handle_begin(loop, timer, UV_TIMER);
    return 0;
}

int uv_timer_start(uv_timer_t *timer, uv_timer_cb run, uint64_t after_ms,
                   uint64_t repeat_ms)
{
    struct handle *h = handle_of(timer);
    struct loop *l = loop_of(timer->loop);

    if (h->closing) {
        return UV_EINVAL;
    }
    h->on_timer = run;
    h->due_ms = l->now_ms + (int64_t)after_ms;
    h->repeat_ms = (int64_t)repeat_ms;
    h->started = l->started++;
    h->active = true;
    if (running != l) {
        wake_for(l, h);
    }
    return 0;
}

int uv_timer_stop(uv_timer_t *timer)
{
    handle_of(timer)->active = false;
    return 0;
}

static int start_turn(void *uv, void (*run)(void *uv))
{
    struct handle *h = handle_of(uv);

    if (!h->active && !h->closing) {
        h->started = loop_of(h->uv->loop)->started++;
        h->on_turn = run;
        h->active = true;
    }
    return 0;
}

#define TURN_HANDLE(name, TYPE)                                                        \
    int uv_##name##_init(uv_loop_t *loop, uv_##name##_t *uv)                           \
    {                                                                                  \
        (void)handle_begin(loop, uv, UV_##TYPE);                                       \
        return 0;                                                                      \
    }                                                                                  \
    static void run_##name(void *uv)                                                   \
    {                                                                                  \
        uv_##name##_t *handle = uv;                                                    \
                                                                                       \
        handle->name##_cb(handle);                                                     \
    }                                                                                  \
    int uv_##name##_start(uv_##name##_t *uv, uv_##name##_cb run)                       \
    {                                                                                  \
        uv->name##_cb = run;                                                           \
        return start_turn(uv, run_##name);                                             \
    }

TURN_HANDLE(prepare, PREPARE)
TURN_HANDLE(check, CHECK)
TURN_HANDLE(idle, IDLE)

int uv_idle_stop(uv_idle_t *idle)
{
    handle_of(idle)->active = false;
    return 0;
}

int uv_is_active(const uv_handle_t *uv)
{
    return handle_of(uv)->active;
}

static void on_closed(void *ctx)
{
    struct handle *h = ctx;
    struct loop *l = loop_of(h->uv->loop);

    stream_cancel(h);
    unlink_handle(l, h);
    h->next = l->closing;
    l->closing = h;
}

void uv_close(uv_handle_t *uv, uv_close_cb done)
{
    struct handle *h = handle_of(uv);

    CHECK(!h->closing);
    h->closing = true;
    h->active = false;
    uv->close_cb = done;
    stream_close(h);
    loop_post(uv->loop, on_closed, h);
}

/* ---- jobs on threads ---- */

#define PRELOAD_US 2000

static struct {
    int64_t sync_ms, read_ms;
} delays[NET_HOSTS];

void loop_delay_disk(unsigned host, int64_t sync_ms, int64_t read_ms)
{
    delays[host].sync_ms = sync_ms;
    delays[host].read_ms = read_ms;
}

struct job {
    int64_t queued_ms;
    const int64_t *least_ms;
    int64_t most_us;
    uv_work_t *work;
    uv_work_cb run;
    uv_after_work_cb after;
    uv_loop_t *loop;
};

static void on_job_told(void *ctx)
{
    struct job *j = ctx;

    loop_of(j->loop)->pending--;
    j->after(j->work, 0);
    free(j);
}

static void on_job_done(void *ctx)
{
    struct job *j = ctx;

    if (clockwork_now() - j->queued_ms < *j->least_ms) {
        clockwork_after(LOOP_DELAY_STEP_MS, on_job_done, j);
        return;
    }
    loop_post(j->loop, on_job_told, j);
}

/* A preload runs on a disk with slow reads. It takes the time of one read, so it reads one page. */
static bool reads_page;

static void job_main(void *ctx)
{
    struct job *j = ctx;
    struct loop *l = loop_of(j->loop);

    if (l->killed) {
        return;
    }
    reads_page = j->least_ms == &delays[l->host].read_ms && *j->least_ms > 0;
    j->run(j->work);
    reads_page = false;
    if (!l->killed) {
        clockwork_after_us(chance_below(&l->chance, j->most_us), on_job_done, j);
    }
}

/* The next job is a preload, which takes as long as a read from disk and not as a checkpoint. */
static bool preloads;

struct preload *__real_requests_take(void *requests);
struct preload *__wrap_requests_take(void *requests);

struct preload *__wrap_requests_take(void *requests)
{
    preloads = true;
    return __real_requests_take(requests);
}

static void on_job_begins(void *ctx)
{
    (void)task_start(job_main, ctx);
}

int uv_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb run,
                  uv_after_work_cb after)
{
    struct loop *l = loop_of(loop);
    struct job *j = malloc(sizeof *j);
    const int64_t delay_us = preloads ? 0 : l->job_delay_us;

    CHECK(j != NULL);
    *j = (struct job){.work = work, .run = run, .after = after, .loop = loop};
    j->most_us = preloads && l->work_us > PRELOAD_US ? PRELOAD_US : l->work_us;
    j->queued_ms = clockwork_now();
    j->least_ms = preloads ? &delays[l->host].read_ms : &delays[l->host].sync_ms;
    preloads = false;
    l->pending++;
    work->loop = loop;
    clockwork_after_us(delay_us + chance_below(&l->chance, j->most_us), on_job_begins, j);
    return 0;
}

int uv_cancel(uv_req_t *request)
{
    (void)request;
    return UV_EBUSY;
}

int __wrap_getrusage(int who, struct rusage *usage);

/* Every other node claims to read from disk all the time, so it preloads what it applies. */
int __wrap_getrusage(int who, struct rusage *usage)
{
    static long blocks;

    (void)who;
    blocks += reads_page ? 8 : 0;
    *usage = (struct rusage){
        .ru_inblock = blocks,
        .ru_majflt = running != NULL && (running->host % 2 == 0 || delays[running->host].read_ms > 0)
                         ? (long)running->now_ms
                         : 0};
    return 0;
}

/* ---- semaphores: one job waits, and its loop posts ---- */

struct semaphore {
    uint64_t count;
    struct task *waiter;
};

_Static_assert(sizeof(struct semaphore) <= sizeof(uv_sem_t), "it lives in a uv_sem_t");

static struct semaphore *semaphore_of(uv_sem_t *sem)
{
    return (struct semaphore *)(void *)sem;
}

int uv_sem_init(uv_sem_t *sem, unsigned value)
{
    *semaphore_of(sem) = (struct semaphore){.count = value};
    return 0;
}

void uv_sem_destroy(uv_sem_t *sem)
{
    CHECK(semaphore_of(sem)->waiter == NULL);
}

void uv_sem_post(uv_sem_t *sem)
{
    struct semaphore *s = semaphore_of(sem);

    s->count++;
    if (s->waiter != NULL) {
        task_wake(s->waiter);
    }
}

void uv_sem_wait(uv_sem_t *sem)
{
    struct semaphore *s = semaphore_of(sem);

    while (s->count == 0) {
        s->waiter = task_current();
        task_wait(INT64_MAX);
    }
    s->waiter = NULL;
    s->count--;
}

/* ---- small things, as libuv has them ---- */

uv_buf_t uv_buf_init(char *base, unsigned len)
{
    return (uv_buf_t){.base = base, .len = len};
}

const char *uv_strerror(int error)
{
    return strerror(-error);
}
