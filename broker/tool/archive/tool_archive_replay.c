/* tool_archive_replay.c: `archive verify` and `archive events`. holdfastd does their work. */
#include "proto/op.h" /* before holdfast.h, which then takes its statuses */

#include "broker/tool/archive/tool_archive_replay.h"
#include "broker/tool/tool_commands.h"
#include "proto/clock.h"

#include <inttypes.h>

#define SINCE_DEFAULT_MS (24 * 60 * 60000)

static bool is_queue_name(struct tool *t, const char *flag)
{
    const char *name = tool_flag(t, flag);

    if (name == NULL || op_queue_name_valid(slice_text(name))) {
        return true;
    }
    (void)tool_usage(t, "--%s is not a valid queue name", flag);
    return false;
}

bool tool_archive_call(struct tool *t, const char *verb, const char *dir,
                       struct tool_daemon_call *call)
{
    static const char *const passed[] = {"work", "queue", "into"};

    if (!is_queue_name(t, "queue") || !is_queue_name(t, "into")) {
        return false;
    }
    tool_daemon_add(call, "--archive");
    tool_daemon_add(call, "%s", verb);
    tool_daemon_add(call, "%s", dir);
    for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++) {
        if (tool_flag(t, passed[i]) != NULL) {
            tool_daemon_add(call, "%s=%s", passed[i], tool_flag(t, passed[i]));
        }
    }
    if (tool_flag(t, "all") != NULL) {
        tool_daemon_add(call, "all");
    }
    if (t->json) {
        tool_daemon_add(call, "json");
    }
    return true;
}

int tool_archive_verify(struct tool *t)
{
    struct tool_daemon_call call = {0};

    return tool_archive_call(t, "verify", t->words[0], &call)
               ? tool_daemon_exec(t, &call)
               : TOOL_USAGE;
}

int tool_archive_events(struct tool *t)
{
    struct tool_daemon_call call = {0};
    int64_t since_ms;
    bool has;

    if (!tool_flag_duration(t, "since", &has, &since_ms) ||
        !tool_archive_call(t, "events", t->words[0], &call)) {
        return TOOL_USAGE;
    }
    tool_daemon_add(&call, "since=%" PRId64,
                    clock_wall_ms() - (has ? since_ms : SINCE_DEFAULT_MS));
    return tool_daemon_exec(t, &call);
}
