/* run.h: an episode of test_steps: random commands against a machine whose limits are low.
 *
 * The model of test_model cannot follow work that is cut short, so its episodes stay below every
 * limit of raftlog/machine/cost/steps.h, except the allowance of a receive. These episodes do
 * without a model. They lower the limits, send one small FIRE at a time, and make requests large
 * and alike, so that requests and reads meet work that is half done.
 *
 * The requests are those of the model's episodes (draw.c), so a new command gets here by itself.
 * Those draws choose their targets from `episode.model`. Here that struct holds only notes from
 * recent replies, which may be out of date.
 *
 * An episode fails if the store or a CHECK fails, machine_verify objects, an entry breaks the cost
 * rule (the rig checks it), a replay, an import or a follower has another digest, or work does not
 * end although it is continued.
 *
 *   test_steps.c  the limits of an episode, and the report of how often each was reached
 *   run.c         the steps of an episode: entries, FIREs, levels and checks
 *   requests.c    draws requests, and enlarges them as the episode's habits say
 *   reads.c       everything that the leader asks without a command
 *   notes.c       remembers messages, receipts and cursors from replies
 *   counters.c    moves counters close to their end */
#ifndef HF_TESTS_MACHINE_STEPS_RUN_H
#define HF_TESTS_MACHINE_STEPS_RUN_H

#include "tests/machine/episode_inside.h"

#define FAVORITES 6U
#define JUMPS_MAX 64U

/* What an episode does more often than others. An even mix would never pile up a backlog of one
 * kind. Shares are in percent. */
struct habits {
    uint32_t largest_bytes; /* The largest body, scaled like the limits. */
    uint32_t large_share;   /* Of messages: the body is close to the largest. */
    uint32_t group_share;
    uint32_t groups;
    uint32_t key_share;
    uint32_t retry_share;
    uint32_t rank_share;
    uint32_t delay_share;
    uint32_t plain_share; /* Of messages: no delay, ttl or dedup id. */
    uint32_t focus_share; /* Of requests: they name the first queue or topic. */
    uint32_t order_share; /* Of receives: by partition. */
    uint32_t fire_share;  /* Of steps. */
    uint32_t pace_ms;     /* The usual longest time between two steps. */
    uint32_t word_share;  /* Of the words in names of attributes: these are ever set. */
    uint64_t attributes;  /* The seed that selects them. */
    enum op_code favorites[FAVORITES];
    bool rare
        [OP_NUMBERS]; /* Left out, mostly, because each can undo what others pile up. */
    uint32_t set_share; /* Of requests: they change attributes. */
    bool jumps;         /* Counters are moved close to their end. */
};

/* Before the entry at `index`, every machine that applies it moves a counter. */
struct jump {
    uint64_t index;
    uint64_t seed;
    struct slice queue;
    uint64_t message;
};

struct run {
    struct episode episode;
    struct habits habits;
    /* The entry that is being built, and the request of each of its commands. */
    struct entry_builder entry;
    struct op_request requests[LIMIT_ENTRY_COMMANDS];
    bool rejected; /* The last reply was an error. */
    bool gathers;  /* Further commands join the entry. */
    /* The fields of a request that continues at the cursor of a reply; empty if there is none. */
    struct op_buffer unfinished;
    enum op_code unfinished_op;
    uint8_t
        sources[OP_NUMBERS]; /* The draw that last produced each operation, plus 1. */
    struct op_buffer
        earlier_attributes; /* Of the first queue, before its last change. */
    uint32_t next_held;
    struct jump jumps[JUMPS_MAX];
    uint32_t jump_count;
};

static inline bool in_percent(struct episode *e, uint32_t share)
{
    return below(e, 100) < share;
}

/* One of the numbers, at random. */
#define ONE_OF(e, ...)                                                                 \
    ((const uint32_t[]){__VA_ARGS__})[below(                                           \
        e, sizeof((const uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))]

/* ---- run.c ---- */

/* The limits must be set before. `size_divisor` is that of their sizes. */
struct run *run_open(uint64_t seed, uint32_t size_divisor);
bool run_step(struct episode *e, uint64_t seed);
bool run_finish(struct episode *e);
void run_close(struct episode *e);
/* Log a request, or answer it if it is a read. One that no leader would accept is dropped. */
void run_submit(struct run *run, const struct op_request *request);
/* Record the first failure of the episode. */
void run_fail(struct run *run, const char *what, int status);

/* ---- requests.c ---- */

void requests_choose_habits(struct run *run, uint32_t size_divisor);
/* Create the queues and the topic that most requests name. */
void requests_prepare(struct run *run);
/* Submit one request, or a series of similar ones. */
void requests_submit(struct run *run);

/* ---- reads.c ---- */

void reads_submit(struct run *run);
void reads_answer(struct run *run, const struct op_request *request);

/* ---- notes.c ---- */

void notes_open(struct run *run);
void notes_take(struct run *run, const struct op_request *request,
                const struct op_reply *reply);
/* Note what the machine says of itself after an entry. */
void notes_refresh(struct run *run);
/* The member of a request that holds this field; NULL if the operation has none. */
void *request_field(struct op_request *request, unsigned number);

/* ---- counters.c ---- */

/* Plan a jump before the next entry. */
void counters_plan(struct run *run);
/* Do the jumps that precede the rig's next entry. */
void counters_jump(const struct run *run, struct rig *rig);

#endif
