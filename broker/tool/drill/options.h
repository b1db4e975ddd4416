/* options.h: the command line of `holdfast drill`. */
#ifndef HF_BROKER_TOOL_DRILL_OPTIONS_H
#define HF_BROKER_TOOL_DRILL_OPTIONS_H

#include "broker/tool/tool_command.h"

enum drill_mode { MODE_TRANSFER, MODE_BREAK, MODE_WATCH, MODE_LOCAL, MODE_WORKER };

enum drill_fault {
    FAULT_CRASH,
    FAULT_FREEZE,
    FAULT_ISOLATE,
    FAULT_WIPE,
    FAULT_CRASH_ALL,
    FAULT_SLOW,
    FAULTS
};

extern const char *const drill_mode_names[];
extern const char *const drill_fault_names[FAULTS];

/* Texts are borrowed from the command line, and NULL if their flag is absent. */
struct drill_options {
    enum drill_mode mode;
    bool local; /* MODE_LOCAL or MODE_WORKER. */
    bool yes;
    bool digest;
    bool faults[FAULTS];
    int64_t seed;
    int64_t duration_ms;
    int64_t hold_ms;
    int64_t recover_ms;
    int64_t grace_ms;
    int64_t max_pause_ms; /* -1 = no limit. */
    const char *breaks;
    const char *repair;
    const char *check;
    const char *queue;
    const char *lines;
    const char *history;
    const char *report;
};

/* TOOL_DONE, or TOOL_USAGE after a complaint. */
int drill_read_options(struct tool *t, struct drill_options *o);

#endif
