/* config_environment.c: options from variables: HOLDFASTD_NODE_ID=2 is node-id = 2.
 *
 * The prefix is not the tool's HOLDFAST_: HOLDFAST_CLUSTER holds addresses, and the option
 * `cluster` is a name. An empty variable counts as not set. A variable that names no option
 * gets a note, not a refusal: Kubernetes sets HOLDFASTD_PORT and others for a service that
 * is called holdfastd. */
#include "broker/daemon/config_inside.h"
#include "proto/status.h"

#include <ctype.h>
#include <string.h>
#include <unistd.h>

#define PREFIX "HOLDFASTD_"

/* Whether `variable`, which is NAME=VALUE without the prefix, sets this option. */
static bool names_option(const char *variable, const char *option)
{
    for (; *option != '\0'; option++, variable++) {
        if (*variable != (*option == '-' ? '_' : toupper((unsigned char)*option))) {
            return false;
        }
    }
    return *variable == '=';
}

static int take_variable(struct config *c, const char *pair, struct config_error *error)
{
    const char *equals = strchr(pair, '=');
    size_t count;
    const struct option_row *options = config_options(&count);
    char origin[96];

    if (equals == NULL || equals[1] == '\0') {
        return HF_OK;
    }
    (void)snprintf(origin, sizeof origin, "the variable %.*s", (int)(equals - pair),
                   pair);
    for (size_t i = 0; i < count; i++) {
        if (names_option(pair + strlen(PREFIX), options[i].name)) {
            return config_set(c, options[i].name, equals + 1, origin, error);
        }
    }
    config_note(c, "ignoring %s, which is not an option: see --help", origin);
    return HF_OK;
}

int config_environment(struct config *c, struct config_error *error)
{
    int rc = HF_OK;

    for (char **pair = environ; rc == HF_OK && *pair != NULL; pair++) {
        if (strncmp(*pair, PREFIX, strlen(PREFIX)) == 0) {
            rc = take_variable(c, *pair, error);
        }
    }
    return rc;
}
