/* job_watch.h: tell callers and workers that a job has ended, without their polling.
 *
 * The state machine names each message that leaves its queue or is parked. Two kinds of clients want
 * to know: a JOB_WAIT for that message (job_wait.c), and the subscriptions of the worker that held
 * it, if it was cancelled (cancel_report.c).
 *
 * The machine names the message in the middle of a command, and a transaction may still be taken
 * back. So both only make a note then. In a later step of the loop they read the job's status, and
 * respond with what that says.
 *
 * All of this is memory of the leader. When it steps down, waits are rejected and subscriptions end,
 * and their clients ask the next leader. */
#ifndef HF_BROKER_DAEMON_REQUEST_JOB_WATCH_H
#define HF_BROKER_DAEMON_REQUEST_JOB_WATCH_H

#include "broker/base/turn.h"
#include "broker/daemon/leader/wheel.h"
#include "raftlog/raftlog.h"

struct dispatch;
struct dispatch_session;
struct request;

/* The waits and listeners of a node. Zero-initialise. */
struct job_watches {
    struct awaited_job *jobs; /* A hash table by message id. */
    struct wheel timeouts;    /* It is initialised when the first wait begins. */
    struct cancel_audience *audiences; /* A hash table by queue and consumer name. */
};

/* ---- job_wait.c ---- */

/* Have the machine report to this node's waits and listeners. */
void job_watch_observe(struct dispatch *d);

/* `reply` answers a JOB_WAIT with the job's present status. If the job has not ended, this takes the
 * request over and returns true. Otherwise the caller sends the reply, which may now be a rejection. */
bool job_wait_begin(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct op_reply *reply,
                    uint64_t start_ns);
/* Its session is closed. The request is freed without a response. */
void job_wait_close(struct request *r);
/* In each turn of the loop: end the waits whose time is up, and all if this node does not lead. */
void job_wait_go_on(struct dispatch *d);

/* ---- cancel_report.c ---- */

/* A subscription that wants to hear of cancels. Zero-initialise. */
struct cancel_listener {
    struct cancel_audience *audience; /* NULL while it does not listen. */
    struct request *request;
    struct cancel_listener *prev, *next;
};

/* HF_E_MEMORY_LOW. */
int cancel_report_listen(struct cancel_listener *l, struct request *subscription,
                         uint32_t queue, struct slice consumer);
/* Accepts a listener that does not listen. */
void cancel_report_close(struct cancel_listener *l);
/* The machine has cancelled a message that this consumer held. */
void cancel_report_note(struct dispatch *d, uint32_t queue, struct message_id id,
                        struct slice consumer);

#endif
