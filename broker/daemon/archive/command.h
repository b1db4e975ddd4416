/* command.h: `holdfastd --archive VERB DIR [NAME=VALUE]...`, which the CLI runs. The CLI has checked the
 * values. Results go to stdout, and an error to stderr. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_COMMAND_H
#define HF_BROKER_DAEMON_ARCHIVE_COMMAND_H

#include "broker/archive/folders.h"

struct archive_job {
    struct archive_catalog catalog;
    const char *work; /* Where temporary states go. */
    bool json;
    /* For verify, replay from the oldest base. For events, also list cancels by key. */
    bool all;
    int64_t since_ms; /* For events: the earliest time to list. */
    uint64_t entry;   /* For recover: the log entry whose effect is undone. */
    /* For recover without an entry: the time at which the queue's messages are taken. */
    int64_t until_ms;
    /* For events and recover: consider only this queue. May be NULL. */
    const char *queue;
    /* For recover: the queue that gets the messages, or NULL for the original one. */
    const char *into;
    struct archive_error error;
};

/* `argv` begins with the verb. Returns the exit code. */
int archive_command(int argc, char **argv);

int archive_verify(struct archive_job *job);
int archive_events(struct archive_job *job);
int archive_extract(struct archive_job *job);

#endif
