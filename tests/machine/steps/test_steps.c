/* test_steps.c: random commands against a state machine whose limits are lowered by seed. run.h
 * describes an episode, and runner.h the options.
 *
 * At the end it prints how often each limit was reached. A run of MANY episodes fails if a limit
 * was never reached, or if an operation never succeeded. */
#include "proto/check.h"
#include "raftlog/machine/cost/steps.h"
#include "tests/machine/runner.h"
#include "tests/machine/steps/run.h"

#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>

#define MANY 100U

uint32_t step_values[STEP_COUNT];
uint64_t step_hits[STEP_COUNT];

static const struct limit {
    const char *name;
    uint32_t value;
    int lowest;
    const char *text;
} limits[STEP_COUNT] = {
#define X(name, value, lowest, text) {#name, value, lowest, text},
    STEP_MAP(X)
#undef X
};

/* All processes add to these. */
static struct totals {
    struct {
        _Atomic uint64_t hits;
        _Atomic uint64_t episodes;
    } limits[STEP_COUNT];
    atomic_bool succeeded[OP_NUMBERS];
} * totals;

static uint64_t next_random(uint64_t *state)
{
    return mix(*state += 0x9e3779b97f4a7c15ULL);
}

/* Some limits keep their value in each episode, because a low one can hide the code behind
 * another. */
static uint32_t choose_value(const struct limit *limit, uint32_t lowered_share,
                             uint64_t *random)
{
    const uint64_t spread = next_random(random) % 4 == 0 ? 16 : 3;
    const uint64_t value = (uint64_t)limit->lowest + next_random(random) % spread;

    if (next_random(random) % 100 >= lowered_share || value > limit->value) {
        return limit->value;
    }
    return (uint32_t)value;
}

static struct episode *open_episode(uint64_t seed)
{
    /* With each of these, the largest body is still stored in parts. */
    static const uint32_t divisors[] = {8, 16, 32, 56};
    static const uint32_t shares[] = {20, 50, 90};
    uint64_t random = mix(seed);
    const uint32_t divisor = divisors[next_random(&random) % 4];
    const uint32_t lowered_share = shares[next_random(&random) % 3];

    for (uint32_t i = 0; i < STEP_COUNT; i++) {
        if (limits[i].lowest == STEP_ROOM) {
            step_values[i] = limits[i].value / divisor;
        } else if (limits[i].lowest == STEP_SIZE) {
            /* A limit that is lower still is reached by fewer messages. */
            const uint32_t further =
                next_random(&random) % 300 < lowered_share ? 32 : 1;

            step_values[i] = limits[i].value / divisor / further;
        } else {
            step_values[i] = choose_value(&limits[i], lowered_share, &random);
        }
        step_hits[i] = 0;
    }
    return &run_open(next_random(&random), divisor)->episode;
}

static bool finish_episode(struct episode *e)
{
    const bool ok = run_finish(e);

    for (uint32_t i = 0; i < STEP_COUNT; i++) {
        totals->limits[i].hits += step_hits[i];
        if (step_hits[i] > 0) {
            totals->limits[i].episodes++;
        }
    }
    for (unsigned op = 0; op < OP_NUMBERS; op++) {
        for (unsigned kind = 0; kind < DRAW_KINDS; kind++) {
            if (e->counts.answers[op][kind][0] > 0) {
                totals->succeeded[op] = true;
            }
        }
    }
    return ok;
}

static bool step_episode(struct episode *e, uint64_t seed)
{
    if (e->verbose && e->counts.requests == 0) {
        for (uint32_t i = 0; i < STEP_COUNT; i++) {
            if (step_values[i] != limits[i].value) {
                printf("      %s = %u\n", limits[i].name, step_values[i]);
            }
        }
    }
    return run_step(e, seed);
}

static uint32_t count_missing(bool print)
{
    uint32_t missing = 0;

    for (uint32_t i = 0; i < STEP_COUNT; i++) {
        if (limits[i].lowest != STEP_ROOM && totals->limits[i].hits == 0) {
            missing++;
            if (print) {
                printf("  never reached: %s\n", limits[i].name);
            }
        }
    }
    for (unsigned op = 0; op < OP_NUMBERS; op++) {
        if (op_name(op) != NULL && op_is_logged((enum op_code)op) &&
            !totals->succeeded[op]) {
            missing++;
            if (print) {
                printf("  never succeeded: %s\n", op_name(op));
            }
        }
    }
    return missing;
}

/* Some limits are reached in one episode of fifty, and any change of the draws shuffles them. */
static bool needs_more(uint32_t episodes)
{
    return episodes >= MANY && count_missing(false) > 0;
}

static bool covered(const struct draw_counts *all, uint32_t episodes)
{
    (void)all;
    printf("%-24s %10s %9s\n", "limit", "reached", "episodes");
    for (uint32_t i = 0; i < STEP_COUNT; i++) {
        if (limits[i].lowest != STEP_ROOM) {
            printf("%-24s %10llu %9llu  %s\n", limits[i].name,
                   (unsigned long long)totals->limits[i].hits,
                   (unsigned long long)totals->limits[i].episodes, limits[i].text);
        }
    }
    return episodes < MANY || count_missing(true) == 0;
}

int main(int argc, char **argv)
{
    static const struct episode_kind kind = {.name = "test_steps",
                                             .commands = 1000,
                                             .open = open_episode,
                                             .step = step_episode,
                                             .finish = finish_episode,
                                             .close = run_close,
                                             .needs_more = needs_more,
                                             .covered = covered};

    totals = mmap(NULL, sizeof *totals, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(totals != MAP_FAILED);
    return runner_main(&kind, argc, argv);
}
