/* config_inside.h: what config.c and config_file.c share. */
#ifndef HF_BROKER_DAEMON_CONFIG_INSIDE_H
#define HF_BROKER_DAEMON_CONFIG_INSIDE_H

#include "broker/daemon/config.h"

/* The flags that are not settings. Those that choose an action have its number. */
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

/* Add a line to c->notes; when they are full it is left out. */
void config_note(struct config *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Set the options that variables name. HF_E_INVALID_ARGUMENT: error is filled. */
int config_environment(struct config *c, struct config_error *error);

/* Where the doubt about the option cluster or secret is kept. */
struct config_error *config_doubt(struct config *c, const char *name);

#endif
