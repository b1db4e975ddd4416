/* group_rig.h: queue "q" of a rig, and messages of groups in it by one character each: what
 * test_group.c and test_fair.c begin with. To be included by one source file. */
#ifndef HF_TESTS_UNIT_RAFTLOG_GROUP_RIG_H
#define HF_TESTS_UNIT_RAFTLOG_GROUP_RIG_H

#include "tests/unit/raftlog/queue_rig.h"

static uint64_t send_with(struct rig *r, const char *group, const char *body,
                          uint32_t priority, int64_t delay_ms)
{
    struct op_send_entry entry = {.body = slice_text(body),
                                  .group = optional_text(group),
                                  .priority = priority,
                                  .delay = {delay_ms > 0, delay_ms > 0 ? delay_ms : 0}};

    return send_one(r, "q", entry);
}

static uint64_t put(struct rig *r, const char *group, const char *body)
{
    return send_with(r, group, body, 0, 0);
}

/* The bodies of a receive, one character each. */
static const char *take(struct rig *r, uint32_t max, struct op_receive_reply **got)
{
    struct op_receive_reply *reply = rig_receive(r, "q", max);

    if (got != NULL) {
        *got = reply;
    }
    return initials(r, reply);
}

static void settle(struct rig *r, enum settle_kind kind, const struct op_message *m,
                   int64_t delay_ms)
{
    assert_int_equal(rig_settle(r, "q", kind, m->receipt, delay_ms)->error.status,
                     HF_OK);
    rig_verify(r);
}

#endif
