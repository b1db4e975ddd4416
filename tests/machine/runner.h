/* runner.h: runs the episodes of a random test of the state machine, and shrinks one that fails.
 *
 *     TEST [--seed N] [--episodes N | --for SECONDS] [--commands N] [--jobs N]
 *          [--shrink SECONDS] [--episode N] [--keep I,J,...] [--verbose]
 *
 * An episode is a fresh machine and a list of commands. Command i is drawn from the seed, the
 * episode, i and the present state, so it means something in any list. Episodes run in as many
 * processes as there are cores, or jobs. When one fails, parts of its list are left out as long as
 * it still fails. What remains is printed with the command that replays it. A process that dies is
 * a failure like any other.
 *
 * At the end, the runner prints how often each operation was drawn and how it was answered. */
#ifndef HF_TESTS_MACHINE_RUNNER_H
#define HF_TESTS_MACHINE_RUNNER_H

#include "tests/machine/episode.h"

struct episode_kind {
    const char *name;  /* The name of the program. */
    uint32_t commands; /* The default length of an episode. */
    struct episode *(*open)(uint64_t seed);
    /* These three are as in episode.h. */
    bool (*step)(struct episode *e, uint64_t seed);
    bool (*finish)(struct episode *e);
    void (*close)(struct episode *e);
    /* May be NULL. While it returns true, a run goes on for up to ten times its episodes. */
    bool (*needs_more)(uint32_t episodes);
    /* After all episodes: false if the run has missed something that it must reach. */
    bool (*covered)(const struct draw_counts *all, uint32_t episodes);
};

/* Returns the exit status of the program. */
int runner_main(const struct episode_kind *chosen, int argc, char **argv);

#endif
