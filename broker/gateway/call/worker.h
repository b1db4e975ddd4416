/* worker.h: run the blocking work of a call on a thread of its own.
 *
 * The thread never touches the call or a cluster client. It hands each request to the loop and
 * waits for the reply, so the request has the login, the address in the audit log and the
 * retries of any other request of that call. */
#ifndef HF_BROKER_GATEWAY_CALL_WORKER_H
#define HF_BROKER_GATEWAY_CALL_WORKER_H

#include "broker/gateway/call/call.h"
#include "proto/limits.h"

struct hf_error;
struct uv_loop_s;
struct worker;

/* Zero-initialise, and set `loop` and `logins`. */
struct workers {
    struct uv_loop_s *loop;
    struct logins *logins;
    struct worker *running;
};

/* Run `work` on a new thread, and then `done` on the loop, which must respond. `login` is as
 * for logins_find, and lives as long as the call. If too many workers are running:
 * refuses the call, and runs neither. */
void worker_start(struct workers *all, struct call *call, const char *login,
                  void (*work)(void *ctx, struct worker *w), void (*done)(void *ctx),
                  void *ctx);

/* On the thread: send a request, append its encoded reply to `reply`, and set `user` to the
 * name of the login. False: `error` says why. It also fails once a JSON allocation has. */
bool worker_ask(struct worker *w, const struct op_request *request,
                struct op_buffer *reply, char user[LIMIT_USER + 1],
                struct hf_error *error);

/* After logins_close: make every request fail, wait for the threads, and run their `done`. */
void workers_stop(struct workers *all);

#endif
