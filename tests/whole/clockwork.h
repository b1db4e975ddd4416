/* clockwork.h: virtual time: one queue of events, one stream of chance, and tasks that
 * may wait.
 *
 * Nothing here knows the real time. The clock stands still while something runs and
 * jumps to the next event when nothing does, so a minute costs what is done in it. One
 * seed decides all: what is drawn, and with it the order of everything. A process holds
 * one clockwork, because what is linked to it asks for the time without saying whom.
 *
 * A task is a function with a stack of its own: while it waits the others run. Only one
 * runs at a time, and it is exchanged only where it waits. */
#ifndef HF_TESTS_WHOLE_CLOCKWORK_H
#define HF_TESTS_WHOLE_CLOCKWORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* ---- time and events ---- */

void clockwork_init(void);
/* Microseconds since the beginning, at which it is CLOCKWORK_BEGIN_MS; and the whole
 * milliseconds of that, which is what the programs see. */
int64_t clockwork_us(void);
int64_t clockwork_now(void);
#define CLOCKWORK_BEGIN_MS 1000000

/* Call run(ctx) in so many milliseconds, or microseconds; events of one moment in the
 * order in which they were asked for. They cannot be taken back: ctx must know whether
 * it still matters, and live. */
void clockwork_after(int64_t delay_ms, void (*run)(void *ctx), void *ctx);
void clockwork_after_us(int64_t delay_us, void (*run)(void *ctx), void *ctx);
/* Handle the next event. False if there is none. */
bool clockwork_step(void);
/* Handle events until there are none, or clockwork_stop. */
void clockwork_run(void);
void clockwork_stop(void);
uint64_t clockwork_events(void); /* handled so far */
/* Zeroed memory that lasts as long as the process, because events may still refer to it. */
void *clockwork_alloc(size_t bytes);

/* ---- chance ---- */

/* A stream of its own for whoever should not change what the others draw. */
struct chance {
    uint64_t state;
};
struct chance chance_of(uint64_t seed, uint64_t who);
uint64_t chance_draw(struct chance *c);
/* 0 to bound - 1; 0 when bound is 0. */
int64_t chance_below(struct chance *c, int64_t bound);
bool chance_is(struct chance *c, unsigned permille);

/* ---- tasks ---- */

struct task;

/* Begins at this moment, after what runs now. Never freed: a run is a process. */
struct task *task_start(void (*run)(void *ctx), void *ctx);
/* The one that runs; NULL: none does. */
struct task *task_current(void);
bool task_ended(const struct task *t);
/* Only from a task. Wait until task_wake, or the time is over (INT64_MAX: never). It
 * may return early: look again at what was waited for. */
void task_wait(int64_t until_us);
/* Not from a task. Run it to its end now: each of its waits returns at once. */
void task_finish(struct task *t);
/* It goes on after what runs now. Without effect when it does not wait. */
void task_wake(struct task *t);

#endif
