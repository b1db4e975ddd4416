/* command.h: `holdfastd --archive VERB DIR [NAME=VALUE]...`, which the CLI runs. The CLI has checked the
 * values. Results go to stdout, and an error to stderr. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_COMMAND_H
#define HF_BROKER_DAEMON_ARCHIVE_COMMAND_H

#include "broker/archive/folders.h"

struct archive_job {
    struct archive_catalog catalog;
    const char *work; /* Where temporary states go. */
    bool json;
    bool all;          /* verify: replay from the oldest base. events: also cancels. */
    int64_t since_ms;  /* events */
    uint64_t entry;    /* recover */
    int64_t until_ms;  /* recover, without an entry */
    const char *queue; /* events, recover: only this queue; may be NULL. */
    const char *into;  /* recover; may be NULL. */
    struct archive_error error;
};

/* `argv` begins with the verb. Returns the exit code. */
int archive_command(int argc, char **argv);

int archive_verify(struct archive_job *job);
int archive_events(struct archive_job *job);
int archive_extract(struct archive_job *job);

#endif
