/* episode_merged.c: merged commands (raftlog/machine/merged.h).
 *
 * The model knows only single requests, and judges each outcome of a merged command as one. Sometimes
 * the follower also gets the single commands instead, and must arrive at the same outcomes and the
 * same state. */
#include "proto/check.h"
#include "tests/machine/episode_inside.h"

#include <stdio.h>

#define RECEIVES_MAX 6U
#define ATTEMPT_IDS                                                                    \
    5U /* as in draw_receive, so that merged and single receives repeat each other */

/* The merged command that is being applied. */
static struct {
    struct episode *episode;
    struct op_request command;
    uint32_t count;
    uint32_t outcomes;
    uint32_t answers[LIMIT_BATCH];
    bool is_right;
} merged;

bool draw_merged(struct episode *e, struct op_request *q)
{
    if (e->model.level < 11 || !one_in(e, 8)) {
        return false;
    }
    if (q->op == OP_SEND && q->send.count > 1) {
        q->send.merged = true;
    } else if (q->op == OP_SETTLE && q->settle.count > 1) {
        q->settle.merged = true;
    } else if (q->op == OP_RECEIVE) {
        const size_t count = 2 + below(e, RECEIVES_MAX - 1);
        uint8_t *ids = arena_get(&e->rig.arena, 16 * count);

        for (size_t i = 0; i < count; i++) {
            model_attempt_id((uint8_t)below(e, ATTEMPT_IDS), ids + 16 * i);
        }
        q->receive.attempt = (struct slice){0};
        q->receive.merged_attempts = slice_of(ids, 16 * count);
        q->receive.max = one_in(e, 4) ? q->receive.max : 1;
    } else {
        return false;
    }
    return true;
}

static struct op_request single_of(uint32_t position)
{
    struct op_request q = merged.command;

    if (q.op == OP_SEND) {
        q.send.merged = false;
        q.send.entries += position;
        q.send.count = 1;
        q.send.sequence += q.send.sequence != 0 ? position : 0;
    } else if (q.op == OP_SETTLE) {
        q.settle.merged = false;
        q.settle.entries += position;
        q.settle.count = 1;
    } else {
        q.receive.attempt =
            slice_of(q.receive.merged_attempts.data + (size_t)16 * position, 16);
        q.receive.merged_attempts = (struct slice){0};
    }
    return q;
}

static void judge_outcome(struct rig *r, uint32_t command, const struct op_reply *reply)
{
    struct episode *e = merged.episode;
    const uint32_t position = merged.outcomes++;
    struct op_request q;

    CHECK(command == 0 && position < merged.count);
    q = single_of(position);
    merged.answers[position] = rig_answer(reply);
    if (merged.is_right) {
        model_reach_begin(&e->model, q.op);
        model_time(&e->model, r->now_ms);
        draw_count(&e->counts, &q, reply);
        e->counts.served++;
        merged.is_right =
            episode_judge(e, &q, NULL, reply, true) && episode_catch_up(e);
    }
}

static void compare_outcome(struct rig *r, uint32_t command,
                            const struct op_reply *reply)
{
    (void)r;
    merged.outcomes++;
    merged.is_right = merged.is_right && merged.answers[command] == rig_answer(reply);
}

/* Give the follower an entry with the single commands, in place of the last one of the log. */
static bool singles_do_the_same(struct episode *e, uint64_t random)
{
    struct entry_builder entry = {.date_offset_ms = e->rig.entry.date_offset_ms};
    struct op_buffer fields = {0};

    for (uint32_t i = 0; i < merged.count; i++) {
        const struct op_request q = single_of(i);
        struct command c = {
            .type = (uint8_t)q.op, .random = random, .actor = slice_text(e->rig.actor)};

        fields.len = 0;
        CHECK(op_encode_fields(&q, &fields) == HF_OK);
        c.body = slice_of(fields.data, fields.len);
        CHECK(entry_add(&entry, &c) == HF_OK);
    }
    entry_seal(&entry, e->rig.now_ms);
    merged.outcomes = 0;
    e->follower.follower = false;
    e->follower.on_reply = compare_outcome;
    CHECK(rig_apply_entry(&e->follower,
                          slice_of(entry.buffer.data, entry.buffer.len)) == HF_OK);
    e->follower.on_reply = NULL;
    e->follower.follower = true;
    rig_fresh(&e->follower);
    op_buffer_done(&entry.buffer);
    op_buffer_done(&fields);
    if (!merged.is_right || merged.outcomes != merged.count) {
        (void)snprintf(e->model.why, sizeof e->model.why, "the outcomes differ");
        return episode_fail(e, "single commands instead of a merged one");
    }
    return episode_follow(e);
}

bool episode_do_merged(struct episode *e, const struct op_request *q)
{
    const bool compares = one_in(e, 8);
    const uint64_t random = e->rig.random;
    const uint64_t index = e->rig.index;
    const struct op_reply *last;

    if (compares && !episode_follow(e)) {
        return false;
    }
    merged.episode = e;
    merged.command = *q;
    merged.count = q->op == OP_SEND     ? q->send.count
                   : q->op == OP_SETTLE ? q->settle.count
                                        : q->receive.merged_attempts.len / 16;
    merged.outcomes = 0;
    merged.is_right = true;
    e->rig.on_reply = judge_outcome;
    last = rig_apply(&e->rig, q);
    e->rig.on_reply = NULL;
    if (e->rig.index ==
        index) { /* One of the requests is malformed, so none was logged. */
        return episode_judge(e, q, NULL, last, false);
    }
    draw_count_fields(&e->counts, q);
    if (merged.is_right && merged.outcomes != merged.count) {
        (void)snprintf(e->model.why, sizeof e->model.why, "%u outcomes for %u requests",
                       merged.outcomes, merged.count);
        return episode_fail(e, "a merged command");
    }
    return merged.is_right && (!compares || singles_do_the_same(e, random));
}
