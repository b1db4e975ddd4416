/* idle_step.c: the steps of logged commands that change nothing, and can be answered as reads. */
#include "raftlog/machine/frozen/activity.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/reclaim.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/machine/purge.h"

static bool answer(struct machine *m, const struct op_request *request,
                   struct arena *arena, struct op_reply *reply)
{
    switch (request->op) {
    case OP_FAILED_RETRY:
    case OP_FAILED_DELETE:
    case OP_RETRYING_CHANGE:
        return failed_step_is_idle(m, request, arena, &reply->failed);
    case OP_QUEUE_PURGE:
        return purge_step_is_idle(m, &request->queue_purge, arena, &reply->count);
    case OP_QUEUE_PURGE_GROUP:
        return purge_group_step_is_idle(m, &request->queue_purge_group, arena,
                                        &reply->count);
    case OP_RECLAIM:
        return reclaim_step_is_idle(m, &request->reclaim, arena, &reply->count);
    case OP_REDRIVE_START:
        return request->redrive_start.in_steps &&
               redrive_count(m, &request->redrive_start, arena, reply);
    default:
        return false;
    }
}

bool machine_answer_step(struct machine *m, const struct op_request *request,
                         struct arena *arena, struct op_reply *reply)
{
    if (machine_check(m, request, &(struct op_error){0}) != HF_OK) {
        return false;
    }
    const struct activity_scope scope = activity_begin(m, request);
    const bool is_answered = answer(m, request, arena, reply);

    activity_end(m, &scope);
    return is_answered;
}
