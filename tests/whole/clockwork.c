/* clockwork.c: see clockwork.h. */
#include "tests/whole/clockwork.h"

#include "proto/check.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#endif

#define STACK_BYTES (1u << 20)

struct event {
    int64_t at_us;
    uint64_t order;
    void (*run)(void *ctx);
    void *ctx;
};

struct task {
    ucontext_t context;
    void *stack;
    size_t bytes;
    void *fake; /* the sanitizer's, while it does not run */
    void (*run)(void *ctx);
    void *ctx;
    bool waiting;
    bool woken; /* an event will let it go on */
    bool ended;
    uint64_t waits; /* so that an old time-out does not end a newer wait */
};

struct block {
    struct block *next;
    max_align_t data[];
};

static struct {
    struct block *blocks;
    int64_t now_us;
    struct event *heap;
    size_t count;
    size_t capacity;
    uint64_t order;
    uint64_t handled;
    bool stopped;
    struct task *current;
    struct task outside; /* the stack of clockwork_run */
} clockwork;

/* ---- events ---- */

void clockwork_init(void)
{
    clockwork.now_us = CLOCKWORK_BEGIN_MS * 1000;
}

int64_t clockwork_us(void)
{
    return clockwork.now_us;
}

int64_t clockwork_now(void)
{
    return clockwork.now_us / 1000;
}

uint64_t clockwork_events(void)
{
    return clockwork.handled;
}

void clockwork_stop(void)
{
    clockwork.stopped = true;
}

static bool earlier(const struct event *a, const struct event *b)
{
    return a->at_us < b->at_us || (a->at_us == b->at_us && a->order < b->order);
}

void clockwork_after_us(int64_t delay_us, void (*run)(void *ctx), void *ctx)
{
    struct event e = {.at_us = clockwork.now_us + (delay_us > 0 ? delay_us : 0),
                      .order = clockwork.order++,
                      .run = run,
                      .ctx = ctx};
    size_t i = clockwork.count++;

    if (i == clockwork.capacity) {
        clockwork.capacity = i > 0 ? 2 * i : 1024;
        clockwork.heap =
            realloc(clockwork.heap, clockwork.capacity * sizeof *clockwork.heap);
        CHECK(clockwork.heap != NULL);
    }
    while (i > 0 && earlier(&e, &clockwork.heap[(i - 1) / 2])) {
        clockwork.heap[i] = clockwork.heap[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    clockwork.heap[i] = e;
}

void clockwork_after(int64_t delay_ms, void (*run)(void *ctx), void *ctx)
{
    clockwork_after_us(delay_ms * 1000, run, ctx);
}

static struct event pop(void)
{
    struct event first = clockwork.heap[0];
    struct event last = clockwork.heap[--clockwork.count];
    size_t i = 0;

    for (;;) {
        size_t child = 2 * i + 1;

        if (child >= clockwork.count) {
            break;
        }
        if (child + 1 < clockwork.count &&
            earlier(&clockwork.heap[child + 1], &clockwork.heap[child])) {
            child++;
        }
        if (!earlier(&clockwork.heap[child], &last)) {
            break;
        }
        clockwork.heap[i] = clockwork.heap[child];
        i = child;
    }
    if (clockwork.count > 0) {
        clockwork.heap[i] = last;
    }
    return first;
}

bool clockwork_step(void)
{
    struct event e;

    if (clockwork.count == 0) {
        return false;
    }
    e = pop();
    clockwork.now_us = e.at_us;
    clockwork.handled++;
    e.run(e.ctx);
    return true;
}

void clockwork_run(void)
{
    while (!clockwork.stopped && clockwork_step()) {
    }
}

void *clockwork_alloc(size_t bytes)
{
    struct block *b = calloc(1, sizeof *b + bytes);

    CHECK(b != NULL);
    b->next = clockwork.blocks;
    clockwork.blocks = b;
    return b->data;
}

/* ---- chance ---- */

struct chance chance_of(uint64_t seed, uint64_t who)
{
    struct chance c = {(seed + 1) * 0x9e3779b97f4a7c15ull ^
                       (who + 1) * 0xbf58476d1ce4e5b9ull};

    c.state += c.state == 0;
    for (int i = 0; i < 8; i++) {
        (void)chance_draw(&c);
    }
    return c;
}

uint64_t chance_draw(struct chance *c)
{
    c->state ^= c->state << 13;
    c->state ^= c->state >> 7;
    c->state ^= c->state << 17;
    return c->state * 0x2545f4914f6cdd1dull;
}

int64_t chance_below(struct chance *c, int64_t bound)
{
    return bound > 0 ? (int64_t)((chance_draw(c) >> 11) % (uint64_t)bound) : 0;
}

bool chance_is(struct chance *c, unsigned permille)
{
    return chance_below(c, 1000) < (int64_t)permille;
}

/* ---- tasks ---- */

/* The address sanitizer has to know on which stack it is. */
static void leave_for(struct task *from, const struct task *to)
{
#ifdef __SANITIZE_ADDRESS__
    __sanitizer_start_switch_fiber(from->ended ? NULL : &from->fake, to->stack,
                                   to->bytes);
#else
    (void)from;
    (void)to;
#endif
}

static void arrived_in(struct task *to)
{
#ifdef __SANITIZE_ADDRESS__
    const void *stack;
    size_t bytes;

    __sanitizer_finish_switch_fiber(to->fake, &stack, &bytes);
    if (to != &clockwork.outside) {
        clockwork.outside.stack = (void *)(uintptr_t)stack;
        clockwork.outside.bytes = bytes;
    }
#else
    (void)to;
#endif
}

static void exchange(struct task *from, struct task *to)
{
    leave_for(from, to);
    CHECK(swapcontext(&from->context, &to->context) == 0);
    arrived_in(from);
}

static void task_main(void)
{
    struct task *t = clockwork.current;

    arrived_in(t);
    t->run(t->ctx);
    t->ctx = NULL;
    t->ended = true;
    exchange(t, &clockwork.outside);
    CHECK(!"an ended task goes on");
}

static void task_go_on(void *ctx)
{
    struct task *t = ctx;

    if (t->ended) {
        return; /* task_finish came first */
    }
    t->woken = false;
    t->waiting = false;
    CHECK(clockwork.current == NULL);
    clockwork.current = t;
    exchange(&clockwork.outside, t);
    clockwork.current = NULL;
}

struct task *task_start(void (*run)(void *ctx), void *ctx)
{
    struct task *t = clockwork_alloc(sizeof *t);

    t->run = run;
    t->ctx = ctx;
    t->bytes = STACK_BYTES;
    t->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    CHECK(t->stack != MAP_FAILED);
    CHECK(getcontext(&t->context) == 0);
    t->context.uc_stack.ss_sp = t->stack;
    t->context.uc_stack.ss_size = STACK_BYTES;
    makecontext(&t->context, task_main, 0);
    t->woken = true;
    clockwork_after(0, task_go_on, t);
    return t;
}

struct task *task_current(void)
{
    return clockwork.current;
}

bool task_ended(const struct task *t)
{
    return t->ended;
}

void task_finish(struct task *t)
{
    while (!t->ended) {
        task_go_on(t);
    }
}

void task_wake(struct task *t)
{
    if (t->waiting && !t->woken) {
        t->woken = true;
        clockwork_after(0, task_go_on, t);
    }
}

struct time_out {
    struct task *task;
    uint64_t wait;
};

static void on_time_out(void *ctx)
{
    struct time_out *o = ctx;

    if (o->task->waits == o->wait) {
        task_wake(o->task);
    }
    free(o);
}

void task_wait(int64_t until_us)
{
    struct task *t = clockwork.current;

    CHECK(t != NULL);
    t->waits++;
    t->waiting = true;
    if (until_us != INT64_MAX) {
        struct time_out *o = malloc(sizeof *o);

        CHECK(o != NULL);
        *o = (struct time_out){t, t->waits};
        clockwork_after_us(until_us - clockwork.now_us, on_time_out, o);
    }
    exchange(t, &clockwork.outside);
}
