/* frozen_rig.h: the steps that the tests of frozen queues share. */
#ifndef HF_TESTS_UNIT_RAFTLOG_FROZEN_RIG_H
#define HF_TESTS_UNIT_RAFTLOG_FROZEN_RIG_H

#include "raftlog/machine/frozen/frozen.h"
#include "tests/unit/raftlog/queue_rig.h"

#define REQUEST(code, member, ...)                                                     \
    (&(struct op_request){.op = OP_##code, .member = {__VA_ARGS__}})
#define STATUS_OF(r, ...) (rig_apply(r, REQUEST(__VA_ARGS__))->error.status)
#define MUST(r, ...)      assert_int_equal(STATUS_OF(r, __VA_ARGS__), HF_OK)

#define FREEZE(r, kind, name)                                                          \
    MUST(r, FREEZE, freeze, .kind = slice_text(name), .reason = slice_text("a bug"))
#define THAW(r, kind, name) MUST(r, THAW, thaw, .kind = slice_text(name))

static inline struct op_reply *read_reply(struct rig *r,
                                          const struct op_request *request)
{
    struct op_reply *reply = arena_get(&r->arena, sizeof *reply);

    machine_read(r->machine, request, r->now_ms, &r->arena, reply);
    return reply;
}

static inline struct machine_queue queue_of(struct rig *r, const char *name)
{
    struct machine_queue q;

    assert_int_equal(machine_find_queue(r->machine, slice_text(name), &q), HF_OK);
    return q;
}

#endif
