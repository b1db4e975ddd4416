/* test_model.c: random commands against the state machine and the model, compared
 * after every one. episode.h describes an episode, and runner.h the options.
 *
 * Every run fails if model_reach.c lacks a logged command. A run of MANY requests also fails when
 * something that the log can hold was never drawn, or a combination of model_reach.h never reached. */
#include "tests/machine/runner.h"

#include <stdio.h>

#define MANY 500000u

static bool covered(const struct draw_counts *all, uint32_t episodes)
{
    uint32_t missing = reach_print_unknown_commands();

    (void)episodes;
    if (all->requests >= MANY) {
        printf("%llu requests were at the levels that nodes serve\n",
               (unsigned long long)all->served);
        missing += draw_counts_missing(all) + reach_print_missing(&all->reach);
    }
    return missing == 0;
}

int main(int argc, char **argv)
{
    static const struct episode_kind kind = {.name = "test_model",
                                             .commands = 3000,
                                             .open = episode_open_search,
                                             .step = episode_step,
                                             .finish = episode_finish,
                                             .close = episode_close,
                                             .covered = covered};

    return runner_main(&kind, argc, argv);
}
