/* options.c: see options.h. A flag that would have no effect is an error. */
#include "broker/tool/drill/options.h"

#include "proto/clock.h"
#include "proto/secret.h"

#include <string.h>

#define SEED_MAX        9007199254740991 /* The largest that every JSON reader keeps. */
#define DURATION_MAX_MS (365 * 86400000ll)

#define IN(mode) (1u << (mode))
#define IN_LOCAL (IN(MODE_LOCAL) | IN(MODE_WORKER))

const char *const drill_mode_names[] = {"transfer", "break", "watch", "local",
                                        "worker"};
const char *const drill_fault_names[FAULTS] = {"crash", "freeze",    "isolate",
                                               "wipe",  "crash-all", "slow"};

static const struct {
    const char *flag;
    unsigned modes;
    const char *problem;
} uses[] = {
    {"local", IN_LOCAL, "cannot be used with --watch"},
    {"break", IN(MODE_BREAK), "cannot be used with --watch or --local"},
    {"repair", IN(MODE_BREAK), "requires --break"},
    {"hold", IN(MODE_BREAK) | IN(MODE_TRANSFER) | IN_LOCAL,
     "cannot be used with --watch"},
    {"cluster", ~IN_LOCAL, "cannot be used with --local, which starts its own cluster"},
    {"fault", IN_LOCAL, "requires --local"},
    {"queue", IN(MODE_WORKER), "requires --local and a worker's command after --"},
    {"lines", IN(MODE_WORKER), "requires --local and a worker's command after --"},
    {"set", IN(MODE_WORKER), "requires --local and a worker's command after --"},
    {"grace", IN(MODE_WORKER), "requires --local and a worker's command after --"},
};

static enum drill_mode mode_of(const struct tool *t)
{
    if (tool_flag(t, "watch") != NULL) {
        return MODE_WATCH;
    }
    if (tool_flag(t, "local") != NULL) {
        return t->word_count > 0 ? MODE_WORKER : MODE_LOCAL;
    }
    return tool_flag(t, "break") != NULL ? MODE_BREAK : MODE_TRANSFER;
}

static int check_uses(struct tool *t, enum drill_mode mode)
{
    for (size_t i = 0; i < sizeof uses / sizeof *uses; i++) {
        if (tool_flag(t, uses[i].flag) != NULL && (uses[i].modes & IN(mode)) == 0) {
            return tool_usage(t, "--%s %s", uses[i].flag, uses[i].problem);
        }
    }
    for (const struct tool_given *g = t->given; g < t->given + t->given_count; g++) {
        if (g->flag->value != NULL && g->value[strspn(g->value, " \t\n")] == '\0') {
            return tool_usage(t, "--%s requires a value (%s)", g->flag->name,
                              g->flag->value);
        }
    }
    if (t->word_count > 0 && mode != MODE_WORKER) {
        return tool_usage(t, "a worker's command ('%s') requires --local", t->words[0]);
    }
    if (mode == MODE_WORKER &&
        (tool_flag(t, "queue") == NULL || tool_flag(t, "lines") == NULL)) {
        return tool_usage(t, "a worker's command requires --queue and --lines");
    }
    return TOOL_DONE;
}

static int read_faults(struct tool *t, struct drill_options *o)
{
    const char *name;

    for (unsigned n = 0; (name = tool_flag_at(t, "fault", n)) != NULL; n++) {
        int fault = 0;

        while (fault < FAULTS && strcmp(name, drill_fault_names[fault]) != 0) {
            fault++;
        }
        if (fault == FAULTS) {
            return tool_usage(
                t, "--fault %s is not crash, freeze, isolate, wipe, crash-all or slow",
                name);
        }
        o->faults[fault] = true;
    }
    /* Slow is relative to the other nodes, so that fault needs a quiet machine. */
    for (int fault = 0; fault < FAULT_SLOW && tool_flag(t, "fault") == NULL; fault++) {
        o->faults[fault] =
            o->mode == MODE_LOCAL || (o->mode == MODE_WORKER && fault <= FAULT_FREEZE);
    }
    return TOOL_DONE;
}

static bool read_duration(struct tool *t, const char *name, int64_t least_ms,
                          int64_t *ms)
{
    bool has;

    if (!tool_flag_duration(t, name, &has, ms)) {
        return false;
    }
    if (has && (*ms < least_ms || *ms > DURATION_MAX_MS)) {
        (void)tool_usage(t, "--%s must be from %dms to 365d", name, (int)least_ms);
        return false;
    }
    return true;
}

int drill_read_options(struct tool *t, struct drill_options *o)
{
    enum drill_mode mode = mode_of(t);
    uint32_t random = (uint32_t)clock_wall_ms();
    bool has;

    (void)secret_random((uint8_t *)&random, sizeof random); /* Any seed will do. */
    *o = (struct drill_options){.mode = mode,
                                .local = (IN(mode) & IN_LOCAL) != 0,
                                .yes = tool_flag(t, "yes") != NULL,
                                .seed = random,
                                .duration_ms = mode == MODE_WATCH ? 60000 : 0,
                                .hold_ms = mode == MODE_BREAK ? 10000 : 1000,
                                .recover_ms = 120000,
                                .grace_ms = 30000,
                                .max_pause_ms = -1,
                                .breaks = tool_flag(t, "break"),
                                .repair = tool_flag(t, "repair"),
                                .check = tool_flag(t, "check"),
                                .queue = tool_flag(t, "queue"),
                                .lines = tool_flag(t, "lines"),
                                .history = tool_flag(t, "history"),
                                .report = tool_flag(t, "report")};
    o->digest = o->local || tool_flag(t, "digest") != NULL;
    if (check_uses(t, mode) != TOOL_DONE ||
        !tool_flag_number(t, "seed", 0, SEED_MAX, &has, &o->seed) ||
        !read_duration(t, "duration", 1, &o->duration_ms) ||
        !read_duration(t, "hold", 0, &o->hold_ms) ||
        !read_duration(t, "recover-within", 1, &o->recover_ms) ||
        !read_duration(t, "grace", 1, &o->grace_ms) ||
        !read_duration(t, "max-pause", 0, &o->max_pause_ms)) {
        return TOOL_USAGE;
    }
    return read_faults(t, o);
}
