/* preload_read.c: let a read wait for the preloader's workers, instead of for the disk on the loop. */
#include "raftlog/node/node.h"

bool raftlog_read_waits(struct raftlog *r, enum op_code op, struct slice fields,
                        struct raftlog_read_wait *wait)
{
    struct preload_plan *plan = &r->preloader.plan;
    const struct command read = {.type = (uint8_t)op, .body = fields};
    const struct command nothing = {.type = COMMAND_FIRE, .body = slice_text("")};

    if (r->phase != NODE_RUNNING || r->failed || !raftlog_may_show(r)) {
        return false;
    }
    if (wait->ticket <= plan->requests.loaded && wait->rounds++ < PLAN_ROUNDS_MAX) {
        wait->ticket = preload_plan_command(plan, r->machine, &read, 0);
        /* A FIRE is never delayed, so this only starts the workers. */
        (void)preloader_delays(r, &nothing, NULL, NULL);
    }
    return wait->ticket > plan->requests.loaded;
}
