/* config_inside.h: what config.c and config_file.c share. */
#ifndef HF_BROKER_DAEMON_CONFIG_INSIDE_H
#define HF_BROKER_DAEMON_CONFIG_INSIDE_H

#include "broker/daemon/config.h"

/* Identifies the flags that are not options. Those that choose an action use their enum
 * config_action instead. */
enum config_command {
    CONFIG_COMMAND_FILE = 100,
    CONFIG_COMMAND_DEV,
    CONFIG_COMMAND_CONFIRM,
    CONFIG_COMMAND_WITHOUT_LOG,
    CONFIG_COMMAND_UNTIL,
    CONFIG_COMMAND_ENTRY,
    CONFIG_COMMAND_PAUSED,
    CONFIG_COMMAND_FORCE,
    CONFIG_COMMAND_JSON
};

extern const struct option_table config_table;

/* Add a line to c->notes. The line is dropped if there is no room. */
void config_note(struct config *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Set the options that environment variables name. Returns HF_E_INVALID_ARGUMENT with `error`
 * filled. */
int config_environment(struct config *c, struct config_error *error);

#endif
