/* tool_spawn.h: a command that is started for a message: its input, its environment,
 * what it says on stderr, and what its end means. */
#ifndef HF_BROKER_TOOL_SPAWN_H
#define HF_BROKER_TOOL_SPAWN_H

#include "proto/holdfast.h"
#include "proto/limits.h"

#include <stdbool.h>
#include <sys/types.h>

#define SPAWN_EXIT_RELEASE 75 /* EX_TEMPFAIL */
#define SPAWN_EXIT_REJECT  65 /* EX_DATAERR */

/* The CLI adds this line to the error of an outage or a lack of room, if a worker runs it. Unlike an
 * exit code, it reaches the worker through any script. */
#define SPAWN_EXCUSE_LINE "holdfast: the job is not at fault, so it will run again if it fails"

struct spawn {
    pid_t pid;                       /* and the number of its process group */
    int errors;                      /* the read end of its stderr, or -1 */
    /* Its stderr so far: the first and the last LIMIT_ERROR bytes, more than a node keeps. */
    char reason[2 * LIMIT_ERROR];
    size_t reason_len;
    int64_t pause_ms; /* What spawn_report_pause has written during the last spawn_read, or 0. */
};

/* As execvp would find it, once for all messages. Gives a string: free. NULL: there is
 * no such program. */
char *spawn_find_program(const char *name);

/* Start argv (found at path) with the message's body on stdin, whole and seekable, and
 * what is known of it in HOLDFAST_* variables. It has a session of its own: what a terminal
 * or a supervisor sends to our process group does not reach it. 0, or an errno; then `reason`
 * says so. Call it inside the consumer's on_message. */
int spawn_start(struct spawn *s, const char *path, char *const *argv,
                const struct hf_message *message, const struct hf_consumer *consumer);

/* Read what is on its stderr now, pass it on to ours, remember both its ends. False:
 * nothing more will come. */
bool spawn_read(struct spawn *s);

/* It has ended with this wait status. Reads the rest, closes `errors` (take it out of
 * epoll before: another child may hold a copy for a moment, and closing would not), and
 * says what is to become of the message: HF_ACK, HF_RELEASE, HF_REJECT or HF_FAIL; for
 * the last two `reason` is the reason. */
enum hf_settle_kind spawn_end(struct spawn *s, int status);

/* After spawn_end: whether it has reported SPAWN_EXCUSE_LINE. */
bool spawn_is_excused(const struct spawn *s);
/* In a process that a worker has started: the queue of its job. Otherwise NULL. */
const char *spawn_job_queue(void);
/* In such a process: the length of its worker's leases, or 0 if that is unknown. */
int64_t spawn_job_lease_ms(void);
/* In such a process: whether its worker has called spawn_announce_stop. */
bool spawn_worker_is_stopping(void);
/* In the worker: let all its commands see that it is stopping. */
void spawn_announce_stop(void);
/* In such a process: tell the worker, through stderr, that a rejected send waits for its retry. */
void spawn_report_pause(const struct hf_error *rejection, int64_t pause_ms);

/* It ended by a signal that asks programs to stop, or with the exit code that a shell makes
 * of one. */
bool spawn_was_stopped(int status);
/* Send a signal to it and to what it has started. */
void spawn_signal(const struct spawn *s, int number);

#endif
