/* quarantine.c: see quarantine.h. */
#include "raftlog/machine/frozen/quarantine.h"

#include "proto/check.h"
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/state.h"
#include "raftlog/rules/refuse.h"

bool quarantine_add(struct quarantine *q, const struct failure *f)
{
    for (uint32_t i = 0; i < q->count; i++) {
        if (strcmp(q->failures[i].operation, f->operation) == 0 &&
            strcmp(q->failures[i].subject, f->subject) == 0) {
            return false;
        }
    }
    CHECK(q->count < QUARANTINE_FAILURES);
    q->failures[q->count++] = *f;
    return true;
}

bool quarantine_is_general(const struct quarantine *q, const char *operation)
{
    uint32_t subjects = 0;

    for (uint32_t i = 0; i < q->count; i++) {
        subjects += strcmp(q->failures[i].operation, operation) == 0;
    }
    return subjects >= QUARANTINE_SUBJECTS;
}

/* A subscription gets its messages by receives that the leader logs for it. */
static bool needs_operation(const struct op_request *request, const char *operation)
{
    return strcmp(operation, op_name(request->op)) == 0 ||
           (request->op == OP_SUBSCRIBE && strcmp(operation, op_name(OP_RECEIVE)) == 0);
}

static bool is_like(const struct op_request *request, const struct failure *f)
{
    struct slice name;

    if (f->subject_kind == FAILURE_OF_NOTHING) {
        return activity_subject_of(request, 0, &name) == FAILURE_OF_NOTHING ||
               !queue_name_valid(name);
    }
    return activity_request_names(request, slice_text(f->subject));
}

static int reject(struct machine *m, const struct op_request *request,
                  struct arena *arena, struct op_error *error)
{
    /* A producer takes any other rejection as proof that nothing was stored. */
    const int status =
        frozen_is_remembered(m, request) ? HF_E_UNKNOWN_OUTCOME : HF_E_FROZEN;

    (void)refuse(arena, error, status, "operation",
                 "such a %s has made this node fail, so it is rejected for a while: "
                 "an administrator finds the details in 'holdfast cluster status'",
                 op_name(request->op));
    error->retry_after_ms = FROZEN_RETRY_AFTER_MS;
    return status;
}

/* Every request passes quarantine_check, which stays small enough to be inlined. */
__attribute__((cold, noinline)) static int
check_failures(struct machine *m, const struct op_request *request, struct arena *arena,
               struct op_error *error)
{
    const struct quarantine *q = m->quarantine;

    for (uint32_t i = 0; i < q->count; i++) {
        const struct failure *f = &q->failures[i];

        if (needs_operation(request, f->operation) &&
            (is_like(request, f) || quarantine_is_general(q, f->operation))) {
            return reject(m, request, arena, error);
        }
    }
    return HF_OK;
}

int quarantine_check(struct machine *m, const struct op_request *request,
                     struct arena *arena, struct op_error *error)
{
    return m->quarantine != NULL && m->quarantine->count > 0
               ? check_failures(m, request, arena, error)
               : HF_OK;
}

bool quarantine_stops(const struct machine *m, const char *side_work,
                      const struct queue *queue)
{
    const struct quarantine *q = m->quarantine;

    for (uint32_t i = 0; q != NULL && i < q->count; i++) {
        const struct failure *f = &q->failures[i];

        if (strcmp(f->operation, side_work) == 0 &&
            (queue == NULL || quarantine_is_general(q, side_work) ||
             slice_equal(slice_text(f->subject),
                         slice_of(queue->name, queue->name_len)))) {
            return true;
        }
    }
    return false;
}
