/* loop.h: libuv on virtual time.
 *
 * uv.c and uv_stream.c have every function of libuv that a node uses, under its own
 * name, and the program is linked without the library: so the code of the nodes runs as
 * it is. A loop turns when something happens to it, in libuv's order: timers, idle,
 * prepare, what came, check, closed handles. Work on threads is done by tasks, one step
 * at a time. */
#ifndef HF_TESTS_WHOLE_LOOP_H
#define HF_TESTS_WHOLE_LOOP_H

#include "tests/whole/clockwork.h"

#include <uv.h>

/* On this machine (net.h). `work_us`: jobs on threads take up to so long, and as long
 * again until the loop hears of it. */
uv_loop_t *loop_new(unsigned host, uint64_t seed, int64_t work_us);
unsigned loop_host(const uv_loop_t *loop);
uint64_t loop_turns(const uv_loop_t *loop);
/* True while a handle is not closed or a job has not ended. */
bool loop_pending(const uv_loop_t *loop);
/* Around what is not called by the loop itself: the start of a node. */
void loop_enter(uv_loop_t *loop);
void loop_leave(uv_loop_t *loop);
/* The process is gone: nothing of it is called any more. */
void loop_kill(uv_loop_t *loop);
bool loop_killed(const uv_loop_t *loop);
/* As after SIGSTOP: for so long nothing runs, and then everything that waited. 0: it
 * goes on now. */
void loop_freeze(uv_loop_t *loop, int64_t ms);
/* The loop that is running, if any, waits this long in a system call. */
void loop_block(int64_t us);
/* How often that has happened, on all loops together. */
unsigned loop_blocking_calls(void);
/* On this machine, preloads take at least `read_ms`, and other jobs `sync_ms`. Jobs under way
 * notice a change within LOOP_DELAY_STEP_MS. */
void loop_delay_disk(unsigned host, int64_t sync_ms, int64_t read_ms);
#define LOOP_DELAY_STEP_MS 10
/* From outside: run(ctx) in the next turn, as if a descriptor were ready. */
void loop_post(uv_loop_t *loop, void (*run)(void *ctx), void *ctx);
/* Each look at uv_hrtime costs so much: a slow machine gets less done in a turn. */
void loop_pace(uv_loop_t *loop, uint64_t look_ns);
/* Jobs that are queued from now on, except preloads, begin this much later. */
void loop_delay_jobs(uv_loop_t *loop, int64_t ms);

#endif
