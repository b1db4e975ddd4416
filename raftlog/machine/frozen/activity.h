/* activity.h: what the machine is working on, so that a failure can say it (raftlog/failure.h).
 *
 * A failure can happen on any line, also as a signal, and nothing can be looked up in the store
 * afterwards. So the machine notes the running command in a few words of memory, and builds the
 * description only when it fails.
 *
 * The description names the queue or topic whose freezing would avoid the failing code. By default
 * that is the one which the request names. Code that turns to a queue by any other way, such as a
 * timer, a subscription or a dead letter, says so with BLAME. */
#ifndef HF_RAFTLOG_ACTIVITY_H
#define HF_RAFTLOG_ACTIVITY_H

#include "proto/op.h"
#include "raftlog/failure.h"

struct cost;
struct cost_meter;
struct machine;

/* Side work is what no request asks for by itself, and what a node can do without. These names are
 * stored in failures. */
#define ACTIVITY_PRELOAD    "preloading"
#define ACTIVITY_STATISTICS "gathering statistics"

struct activity {
    bool in_entry;   /* machine_apply_step is running. */
    bool in_command; /* It is applying the command number `commands_begun - 1`. */
    bool in_skip;    /* That command replaces one that failed. */
    /* The request creates its queue or topic, or deletes one that is already frozen. */
    bool has_nothing_to_freeze;
    uint8_t type; /* Of the command or the request; 0 = none is running. */
    /* NULL until it is decoded. The checks for room also read it (reserve.h). */
    const struct op_request *request;
    uint32_t queue;        /* The number from the innermost BLAME; 0 = none. */
    const char *timer;     /* The name of the running timer (frozen.h), or NULL. */
    const char *side_work; /* Its name, or NULL. */
    /* What the running command has cost, and what it may cost. */
    const struct cost_meter *meter;
    const struct cost *worst;
};

/* Tell a signal handler on this thread which machine is running. Pass the result to the same
 * function afterwards. */
struct machine *activity_watch(struct machine *m);

/* What activity_end restores. A request may be checked while an outcome is reported. */
struct activity_scope {
    struct machine *watched;
    struct activity outer;
};

/* Work that only this node does for a request begins and ends: a check, a read or a response.
 * `request` is borrowed in between. */
struct activity_scope activity_begin(struct machine *m,
                                     const struct op_request *request);
void activity_end(struct machine *m, const struct activity_scope *scope);

/* As activity_begin, for a request that waits for this queue, and is no longer decoded. */
struct activity_scope activity_begin_offer(struct machine *m, enum op_code op,
                                           uint32_t queue);
/* As activity_begin, for side work. `queue` may be 0. */
struct activity_scope activity_begin_side_work(struct machine *m, const char *name,
                                               uint32_t queue);
/* On a worker thread: a preload for this machine begins, or with NULL it ends. */
void activity_watch_preload(struct machine *m);
/* That function calls this one, unless it is NULL. Set it before any preload begins. */
extern void (*activity_preload_observer)(bool begins);

/* The queues or the topic of a request, one for each `position` from 0 on. After the last one it
 * returns FAILURE_OF_NOTHING. `name` is borrowed from the request, and may be invalid. */
enum failure_subject activity_subject_of(const struct op_request *request,
                                         uint32_t position, struct slice *name);
/* Whether `name` is one of those. */
bool activity_request_names(const struct op_request *request, struct slice name);

/* For a signal handler: a number that changes while this thread's command reads or writes records
 * within its worst case (cost.h). It is 0 outside a command, and beyond the worst case. */
uint64_t activity_progress(void);

/* The store's callback for its first failure. */
void activity_on_store_failure(void *machine, int status);

struct blame {
    struct activity *activity;
    uint32_t outer;
};

static inline struct blame blame_begin(struct activity *activity, uint32_t queue)
{
    const struct blame blame = {activity, activity->queue};

    activity->queue = queue;
    /* Only a signal handler may read the number, which the compiler does not know. */
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    return blame;
}

static inline void blame_end(const struct blame *blame)
{
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    blame->activity->queue = blame->outer;
}

/* Until the end of the enclosing block, a failure is blamed on the queue with this number. */
#define BLAME(m, queue_number)                                                         \
    __attribute__((cleanup(blame_end), unused)) const struct blame blame =             \
        blame_begin(&(m)->activity, queue_number)

#endif
