/* redrive.h: tasks that bring messages out of a queue, mostly a dead-letter queue, to
 * the queues they came from, or all to one.
 *
 *   RUNNING <-> PAUSED        RUNNING -> DONE | FAILED        both -> CANCELLED
 *
 * A task walks the READY messages of its source once, in the order they stand in, then
 * those with groups in the order of their positions, and takes those that were there
 * when it was started. It takes its steps in FIRE of queue 0: how many messages it may take by now is reckoned from the stamps, where it is and
 * what came of it is stored, so that another leader goes on where the last one was. A
 * message that cannot be brought (its target is deleted, or full) stays where it is and
 * is counted as failed.
 *
 * `redrive`, key number u64:
 *     0  u8  version = 1    1  u8 state (enum redrive_state)    2  u8 flags: 1 = dry
 *        run, 2 = has a target, 4 = a whole queue, 8 = waits for the lag of its source,
 *        16 = a part of that lag was not copied    3  u8 what it walks through: 0
 *        messages, 1 those with groups, 2 rules, 3 what is scheduled
 *     4  u32 number of the source    8  u32 number of the target, 0 = each origin
 *    12  u32 rate (0 = no limit)    16  u64 limit (0 = none)
 *    24  u64 before: what came later (id or arrival) is not taken
 *    32  u64 matched   40  u64 moved   48  u64 failed
 *    56  i64 started   64  i64 ended (0 = not yet)
 *    72  i64 due: when it takes its next step (RUNNING)
 *    80  i64 paced: when the credit was reckoned    88  u64 credit, in thousandths of a
 *        message (rate only)
 *    96  u64 priority (0 with groups), i64 position (due time), u64 id: where in the
 *        source it goes on
 *   120  u8 length of the source's name, u8 of the target's, u16 of the filter, u16 of
 *        the last error; then these four, and behind them, to the end, the key of the
 *        last rule that was looked at (4 = a whole queue)
 * `meta`, key 'R': u64 number of the next one.
 *
 * A whole queue moves as it is (from level 2 on): its rules, then what is scheduled, then
 * what is READY, each with its time, counts and ttl.
 *
 * At most LIMIT_REDRIVES are kept; a new one takes the place of the oldest that ended.
 *
 * I16: machine.redrive_due_ms is not later than any step that is due. */
#ifndef HF_RAFTLOG_REDRIVE_H
#define HF_RAFTLOG_REDRIVE_H

#include "raftlog/machine/apply.h"
#include "raftlog/machine/line.h"
#include "raftlog/machine/place.h"

/* From this level on, a filter finds the ready messages without a group through the index of tags. */
#define LEVEL_REDRIVE_BY_TAG 11U

/* A task with a rate takes a step at most so often. */
#define REDRIVE_STEP_MS 100

/* What a filter adds to the cost of each message that it finds by its tags. Each tag takes a seek,
 * and 24 bytes hold at most eight tags. */
static inline uint32_t redrive_filter_cost(uint32_t filter_len)
{
    return filter_len / 24;
}

/* At a start: when the first task is due. */
void redrive_load(struct machine *m);

/* Let every task that is due take a step: look at no more than `budget` messages in
 * all. Returns what was spent. */
uint32_t redrive_fire(struct machine *m, uint32_t budget);

/* Answer a step of a dry run with `in_steps` as a read. The request must have passed its check.
 * False: it needs a task, because the source is a consumer group that must first copy its lag. */
bool redrive_count(struct machine *m, const struct op_redrive_start *op, struct arena *arena,
                   struct op_reply *reply);

/* What a task will look at in its next step. */
struct redrive_step {
    uint64_t number;
    uint32_t target; /* 0 = each origin */
    uint32_t messages; /* at most */
    bool dry_run;
    uint32_t filter_len;
    uint8_t filter[LIMIT_FILTER];
    struct place_ranges ranges;
    /* If set, the step also follows the tags of its filter in this queue, from `tagged_from` on. */
    const struct queue *tagged_queue;
    struct spot tagged_from;
};

/* Of the first task after step->number that is due. False: there is none. */
bool redrive_next_step(struct machine *m, int64_t now_ms, struct redrive_step *step);
/* The same for redrive_count. False: this request is not one for it. */
bool redrive_count_step(struct machine *m, const struct op_redrive_start *op,
                        struct redrive_step *step);

/* I16, by a scan. HF_E_CORRUPT with what is wrong in `why`. */
int redrive_verify(struct machine *m, char *why, size_t size);

#endif
