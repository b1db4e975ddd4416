/* activity.c: see activity.h. Everything here may run in a signal handler, on a state that is half
 * changed, so it reads only the request and the table of queues. */
#include "raftlog/machine/frozen/activity.h"

#include "proto/slice_ops.h"
#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/state.h"

#include <stdio.h>

static _Thread_local struct machine *watched;
static _Thread_local struct machine *preloaded;

void (*activity_preload_observer)(bool begins);

struct machine *activity_watch(struct machine *m)
{
    struct machine *before = watched;

    watched = m;
    return before;
}

static struct activity_scope begin(struct machine *m, struct activity activity)
{
    const struct activity_scope scope = {activity_watch(m), m->activity};

    activity.in_entry = scope.outer.in_entry;
    m->activity = activity;
    /* Only a signal handler may read it, which the compiler does not know. */
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    return scope;
}

struct activity_scope activity_begin(struct machine *m,
                                     const struct op_request *request)
{
    return begin(m,
                 (struct activity){.type = (uint8_t)request->op, .request = request});
}

void activity_end(struct machine *m, const struct activity_scope *scope)
{
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    m->activity = scope->outer;
    (void)activity_watch(scope->watched);
}

struct activity_scope activity_begin_offer(struct machine *m, enum op_code op,
                                           uint32_t queue)
{
    return begin(m, (struct activity){.type = (uint8_t)op, .queue = queue});
}

struct activity_scope activity_begin_side_work(struct machine *m, const char *name,
                                               uint32_t queue)
{
    return begin(m, (struct activity){.side_work = name, .queue = queue});
}

void activity_watch_preload(struct machine *m)
{
    preloaded = m;
    if (activity_preload_observer != NULL) {
        activity_preload_observer(m != NULL);
    }
}

uint64_t activity_progress(void)
{
    const struct activity *a = watched != NULL ? &watched->activity : NULL;
    struct store_work work;

    if (a == NULL || a->meter == NULL || a->worst == NULL) {
        return 0;
    }
    work = store_work(watched->store);
    if (work.reads - a->meter->before.reads > a->worst->reads ||
        work.writes - a->meter->before.writes > a->worst->writes) {
        return 0;
    }
    return work.reads + work.writes;
}

enum failure_subject activity_subject_of(const struct op_request *request,
                                         uint32_t position, struct slice *name)
{
    if (request->op == OP_RECEIVE && position < request->receive.queue_count) {
        *name = request->receive.queues[position];
    } else if (request->op == OP_HEARTBEAT &&
               position < request->heartbeat.queue_count) {
        *name = request->heartbeat.queues[position];
    } else if (request->op == OP_TX && position < request->tx.count) {
        *name = request->tx.items[position].queue;
    } else {
        return position == 0 ? failure_subject_of(request, name) : FAILURE_OF_NOTHING;
    }
    return FAILURE_OF_QUEUE;
}

bool activity_request_names(const struct op_request *request, struct slice name)
{
    struct slice named;

    for (uint32_t i = 0; activity_subject_of(request, i, &named) != FAILURE_OF_NOTHING;
         i++) {
        if (slice_equal(named, name)) {
            return true;
        }
    }
    return false;
}

static void set_subject(struct failure *f, enum failure_subject kind, struct slice name)
{
    if (queue_name_valid(name)) {
        f->subject_kind = kind;
        slice_copy_text(f->subject, sizeof f->subject, name);
    }
}

static void set_queue(struct failure *f, const struct queue *q)
{
    set_subject(f, queue_is_holding(q) ? FAILURE_OF_TOPIC : FAILURE_OF_QUEUE,
                slice_of(q->name, q->name_len));
}

static void set_feature(struct failure *f, const char *name)
{
    (void)snprintf(f->feature, sizeof f->feature, "%s", name);
}

/* Freezing a queue helps only if it exists and is not frozen yet. A delete may have just freed the name. */
static bool can_freeze_queue(struct machine *m, const struct op_request *request,
                             struct slice name)
{
    const struct queue *q = queue_find(&m->queues, name);

    return q != NULL ? !queue_is_frozen(q) : request->op == OP_QUEUE_DELETE;
}

static void blame_request(struct machine *m, const struct op_request *request,
                          struct failure *f)
{
    struct slice name = {0};
    const enum failure_subject kind = failure_subject_of(request, &name);

    if (kind == FAILURE_OF_TOPIC ||
        (kind == FAILURE_OF_QUEUE && can_freeze_queue(m, request, name))) {
        set_subject(f, kind, name);
    }
    for (uint32_t i = 0;
         request->op == OP_RECEIVE && i < request->receive.queue_count &&
         f->subject_kind == FAILURE_OF_NOTHING;
         i++) {
        if (can_freeze_queue(m, request, request->receive.queues[i])) {
            set_subject(f, FAILURE_OF_QUEUE, request->receive.queues[i]);
        }
    }
}

static void blame_subject(struct machine *m, struct failure *f)
{
    const struct activity *a = &m->activity;
    const struct queue *q =
        a->queue != 0 ? queue_find_number(&m->queues, a->queue) : NULL;

    /* A failure on behalf of a queue that is frozen already needs its feature frozen. */
    if (a->has_nothing_to_freeze || (q != NULL && queue_is_frozen(q))) {
        return;
    }
    if (q != NULL && (q->flags & QUEUE_DELETED) == 0) {
        set_queue(f, q);
    } else if (a->request != NULL) {
        blame_request(m, a->request, f);
    }
}

/* A quarantine must recognize the next such request, so the subject is one that the request names. */
static void describe_own_work(struct machine *m, struct failure *f)
{
    const struct activity *a = &m->activity;
    const struct queue *q =
        a->queue != 0 ? queue_find_number(&m->queues, a->queue) : NULL;
    const char *operation = a->side_work != NULL ? a->side_work : op_name(a->type);

    if (operation == NULL) {
        return;
    }
    (void)snprintf(f->operation, sizeof f->operation, "%s", operation);
    f->leased_ms = a->in_entry && a->type == OP_RECEIVE ? m->now_ms : 0;
    if (q != NULL &&
        (a->request == NULL ||
         activity_request_names(a->request, slice_of(q->name, q->name_len)))) {
        set_queue(f, q);
    } else if (a->request != NULL) {
        struct slice name = {0};
        const enum failure_subject kind = activity_subject_of(a->request, 0, &name);

        set_subject(f, kind, name);
    }
}

/* Fill in everything except the kind, the source and the cause. */
static void describe(struct machine *m, struct failure *f)
{
    const struct activity *a = &m->activity;

    f->index = a->in_entry ? m->applied : machine_applied(m) + 1;
    f->in_command = a->in_command;
    f->in_skip = a->in_skip;
    f->command = a->in_command ? m->commands_begun - 1 : 0;
    if (!a->in_command) {
        describe_own_work(m, f);
        return;
    }
    if (command_name(a->type) == NULL) {
        return;
    }
    (void)snprintf(f->operation, sizeof f->operation, "%s", command_name(a->type));
    if (a->type == OP_FREEZE) {
        return; /* A recovery that froze something would run the failing code again. */
    }
    if (a->type == COMMAND_FIRE) {
        set_feature(f,
                    a->timer != NULL ? a->timer : frozen_timer_name(FROZEN_TIMER_ALL));
    } else if (op_name(a->type) != NULL && op_is_logged((enum op_code)a->type)) {
        set_feature(f, f->operation);
    }
    blame_subject(m, f);
}

static enum failure_kind kind_of_status(int status)
{
    switch (status) {
    case HF_E_CORRUPT:
        return FAILURE_DEFECT;
    case HF_E_MEMORY_LOW:
        return FAILURE_DOUBTFUL;
    default:
        return FAILURE_LOCAL;
    }
}

void activity_on_store_failure(void *machine, int status)
{
    struct machine *m = machine;
    struct failure *f = &m->failure;
    int line;
    const char *file = store_failure_source(m->store, &line);

    f->kind = kind_of_status(status);
    (void)failure_set_source(f, file, line);
    (void)snprintf(f->cause, sizeof f->cause, "%s",
                   status == HF_E_CORRUPT ? "the state is inconsistent"
                                          : status_text(status));
    describe(m, f);
    if (m->record_failure != NULL) {
        m->record_failure(m->owner, f);
    }
    if (m->failed != NULL) {
        m->failed(m->owner, status);
    }
}

const struct failure *machine_failure(const struct machine *m)
{
    return &m->failure;
}

bool machine_crashed(struct failure *f)
{
    struct machine *m = watched != NULL ? watched : preloaded;

    if (m == NULL) {
        return false;
    }
    if (m == watched) {
        describe(m, f);
    } else {
        /* The activity belongs to the event loop, which is still running. */
        f->index = machine_applied(m) + 1;
        (void)snprintf(f->operation, sizeof f->operation, ACTIVITY_PRELOAD);
    }
    /* Such a crash has changed nothing that a restart would find. */
    if (!f->in_command && !failure_is_avoidable(f)) {
        f->kind = FAILURE_LOCAL;
    }
    if (m->record_failure != NULL) {
        m->record_failure(m->owner, f);
    }
    return true;
}
