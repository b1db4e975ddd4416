/* consequences.h: the last step of a restore or rescue: pause the state if that was asked for, and tell
 * the operator what will happen when a node starts on it. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_CONSEQUENCES_H
#define HF_BROKER_DAEMON_ARCHIVE_CONSEQUENCES_H

#include "broker/archive/catalog.h"
#include "raftlog/raftlog.h"

#include <jansson.h>

#define CONSEQUENCES_PAUSE_REASON "restored with --paused"

struct consequences {
    bool paused; /* Set by the caller. */
    bool known;
    struct machine_outlook outlook;
    bool has_users;
    /* From an archive: the users and tokens that a later entry removed. NULL without an archive. */
    json_t *revived;
    bool revived_in_part; /* The later log has a gap or a bad file. */
};

/* `archive` may be NULL. */
int consequences_find(struct consequences *c, struct machine *m,
                      const struct archive_catalog *archive, char *why, size_t size);
void consequences_print(const struct consequences *c);
void consequences_add_json(const struct consequences *c, json_t *object);
void consequences_done(struct consequences *c);

#endif
