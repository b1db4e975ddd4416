/* run.c: messages of one group that were received together: what may begin now. */
#include "proto/client/run.h"

#include "proto/check.h"

void run_follow(struct run_link *l, struct run_link *before)
{
    CHECK(l->before == NULL);
    CHECK(before->after == NULL);
    l->before = before;
    before->after = l;
}

void run_leave(struct run_link *l)
{
    if (l->before != NULL) {
        l->before->after = l->after;
    }
    if (l->after != NULL) {
        l->after->before = l->before;
    }
    l->before = NULL;
    l->after = NULL;
}

void run_cut(struct run_link *l)
{
    if (l->before != NULL) {
        l->before->after = NULL;
        l->before = NULL;
    }
}

enum run_turn run_turn(const struct hf_settle_result *result)
{
    if (result->error.status == HF_E_STALE_RECEIPT) {
        return RUN_WENT_BACK;
    }
    if (result->error.status != HF_OK || result->late) {
        return RUN_GIVE_BACK; /* removed by somebody, or back for a while */
    }
    switch (result->state) {
    case HF_MESSAGE_DELETED: /* acked, or a dead letter */
        return RUN_NEXT;
    case HF_MESSAGE_READY:
    case HF_MESSAGE_SCHEDULED:
        return RUN_WENT_BACK;
    default: /* parked: its group may have to wait for it */
        return RUN_GIVE_BACK;
    }
}

uint32_t run_room(size_t capacity, size_t active, size_t following)
{
    size_t most = RUN_HELD_PER_PLACE * capacity;
    size_t held = active + following;

    if (active >= capacity || held >= most) {
        return 0;
    }
    return (uint32_t)(capacity - active < most - held ? capacity - active : most - held);
}
