/* namesake.h: find the users whose names differ from a given one only in ASCII case.
 *
 * Users' names are case-sensitive, but an identity provider may spell one person's address in
 * several ways. */
#ifndef HF_RAFTLOG_NAMESAKE_H
#define HF_RAFTLOG_NAMESAKE_H

#include "raftlog/machine/machine.h"

/* It borrows `name`, and must not change the store. */
typedef void (*namesake_fn)(void *ctx, struct slice name, bool disabled);

/* Visit each such user, including the one with exactly this name. */
void namesake_each(struct machine *m, struct slice name, namesake_fn visit, void *ctx);

#endif
