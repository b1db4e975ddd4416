/* test_model.c: random commands against the state machine and the model, compared
 * after every one. episode.h describes an episode, and runner.h the options.
 *
 * A run of MANY commands also fails when something that the log can hold was never drawn. */
#include "tests/machine/runner.h"

#define MANY 500000u

static struct episode *open_episode(uint64_t seed)
{
    (void)seed;
    return episode_open();
}

static bool covered(const struct draw_counts *all, uint32_t episodes)
{
    (void)episodes;
    return all->requests < MANY || draw_counts_missing(all) == 0;
}

int main(int argc, char **argv)
{
    static const struct episode_kind kind = {.name = "test_model",
                                             .commands = 3000,
                                             .open = open_episode,
                                             .step = episode_step,
                                             .finish = episode_finish,
                                             .close = episode_close,
                                             .covered = covered};

    return runner_main(&kind, argc, argv);
}
