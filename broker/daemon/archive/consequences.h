/* consequences.h: the last step of a restore or rescue: pause the state if that was asked for, and tell
 * the operator what will happen when a node starts on it.
 *
 * An old state is not harmless: its scheduled messages are due at once, others expire, gateways
 * call its push targets, and tokens that were revoked later are valid again. So the state is
 * examined before any node runs on it, and the result is printed as text or JSON. If the state
 * cannot be read, the restore or rescue fails. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_CONSEQUENCES_H
#define HF_BROKER_DAEMON_ARCHIVE_CONSEQUENCES_H

#include "broker/archive/catalog.h"
#include "raftlog/raftlog.h"

#include <jansson.h>

#define CONSEQUENCES_PAUSE_REASON "restored with --paused"

struct consequences {
    bool paused; /* The caller sets this to pause deliveries in every queue. */
    bool known;
    struct machine_outlook outlook;
    bool has_users;
    /* From an archive: the users and tokens that a later entry removed. NULL without an archive. */
    json_t *revived;
    /* `revived` may be incomplete, because the later log has a gap or a damaged file. */
    bool revived_in_part;
};

/* `archive` may be NULL. */
int consequences_find(struct consequences *c, struct machine *m,
                      const struct archive_catalog *archive, char *why, size_t size);
void consequences_print(const struct consequences *c);
void consequences_add_json(const struct consequences *c, json_t *object);
void consequences_done(struct consequences *c);

#endif
