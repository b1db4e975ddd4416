/* planted_bug.c: goes into holdfastd_buggy, a node whose state machine fails where a test wants it to.
 *
 *     HOLDFAST_BUG="HOW WHEN FUNCTION COMMAND QUEUE"
 *
 * HOW is error, assertion or crash. The failure comes before or after (WHEN) a call of FUNCTION, one of
 * those that the linker wraps below, while a command of the type COMMAND works on QUEUE. Both may be *.
 * The bug is active while a queue named "armed" exists. So it depends only on the log, as a real one
 * does, and all nodes that have it fail at the same command. */
#include "proto/check.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct {
    char how[16];
    char when[16];
    char function[32];
    char command[32];
    char queue[64];
} bug;

__attribute__((constructor)) static void read_bug(void)
{
    const char *text = getenv("HOLDFAST_BUG");

    CHECK(text == NULL || sscanf(text, "%15s %15s %31s %31s %63s", bug.how, bug.when,
                                 bug.function, bug.command, bug.queue) == 5);
}

static bool fits(const char *wanted, struct slice name)
{
    return strcmp(wanted, "*") == 0 || slice_equal(slice_text(wanted), name);
}

/* `m` may be NULL, and `q` is NULL if the function has no queue. */
static void maybe_fail(struct machine *m, const struct queue *q, const char *function,
                       const char *when)
{
    static int *volatile nowhere;

    if (strcmp(bug.function, function) != 0 || strcmp(bug.when, when) != 0 ||
        m == NULL || !m->activity.in_command || m->activity.type == COMMAND_SKIP ||
        !fits(bug.command, slice_text(command_name(m->activity.type))) ||
        !fits(bug.queue, q != NULL ? slice_of(q->name, q->name_len) : slice_text("")) ||
        queue_find(&m->queues, slice_text("armed")) == NULL) {
        return;
    }
    if (strcmp(bug.how, "error") == 0) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    CHECK(strcmp(bug.how, "assertion") != 0);
    *nowhere = 1;
}

static struct machine *running_machine(void)
{
    struct machine *m = activity_watch(NULL);

    (void)activity_watch(m);
    return m;
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker prescribes these names. */
#define WRAP(function, m, q, parameters, arguments)                                    \
    void __real_##function parameters;                                                 \
    void __wrap_##function parameters;                                                 \
    void __wrap_##function parameters                                                  \
    {                                                                                  \
        maybe_fail(m, q, #function, "before");                                         \
        __real_##function arguments;                                                   \
        maybe_fail(m, q, #function, "after");                                          \
    }

WRAP(place_put, m, q,
     (struct machine * m, struct queue *q, uint64_t id, struct slot *slot,
      struct place place),
     (m, q, id, slot, place))
WRAP(place_drop, m, q, (struct machine * m, struct queue *q, enum message_state state),
     (m, q, state))
WRAP(store_put, running_machine(), NULL,
     (struct store * s, enum store_tree tree, struct slice key, struct slice value),
     (s, tree, key, value))
/* NOLINTEND(bugprone-reserved-identifier) */
