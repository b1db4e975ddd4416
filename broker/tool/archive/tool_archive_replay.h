/* tool_archive_replay.h: the call of `holdfastd --archive`. */
#ifndef HF_BROKER_TOOL_ARCHIVE_REPLAY_H
#define HF_BROKER_TOOL_ARCHIVE_REPLAY_H

#include "broker/tool/tool_daemon.h"

/* Begin it, with those flags of the command that pass unchanged. False: a queue name is not valid, which
 * was reported; nothing was added. */
bool tool_archive_call(struct tool *t, const char *verb, const char *dir,
                       struct tool_daemon_call *call);

#endif
