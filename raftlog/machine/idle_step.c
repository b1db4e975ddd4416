/* idle_step.c: the steps of logged commands that change nothing, and can be answered as reads. */
#include "raftlog/machine/frozen/activity.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/reclaim.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/machine/purge.h"

#include <sys/param.h>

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
                         int64_t now_ms, struct arena *arena, struct op_reply *reply)
{
    const int64_t applied_ms = m->now_ms;

    if (machine_check(m, request, &(struct op_error){0}) != HF_OK) {
        return false;
    }
    const struct activity_scope scope = activity_begin(m, request);

    /* The step shares its code with the command, which takes the time from here. On an idle cluster,
     * the last entry can be a minute old. */
    m->now_ms = MAX(now_ms, applied_ms);
    const bool is_answered = answer(m, request, arena, reply);

    m->now_ms = applied_ms;
    activity_end(m, &scope);
    return is_answered;
}

struct slice machine_cursor_origin(enum op_code op, struct slice cursor)
{
    const uint32_t bytes =
        op == OP_QUEUE_PURGE || op == OP_QUEUE_PURGE_GROUP   ? PURGE_ORIGIN_BYTES
        : op == OP_FAILED_DELETE || op == OP_RETRYING_CHANGE ? FAILED_ORIGIN_BYTES
                                                             : 0;

    return bytes > 0 && cursor.len > bytes ? slice_of(cursor.data + 1, bytes)
                                           : (struct slice){0};
}
