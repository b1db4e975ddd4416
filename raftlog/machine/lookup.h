/* lookup.h: a message by its id alone, as whoever sent it names it. */
#ifndef HF_RAFTLOG_LOOKUP_H
#define HF_RAFTLOG_LOOKUP_H

#include "raftlog/machine/place.h"
#include "raftlog/machine/cost/steps.h"

struct lookup {
    struct slot slot;
    struct place place;
    /* False: it is LEASED under a deadline that only its receipt knows; then the slot
     * holds its priority alone. Never so for a message with keys, or whose lease was
     * extended. */
    bool exact;
};

/* Find it in this queue, the cursor of its place's tree on it when exact. An id without
 * its high half is the alias. HF_E_MESSAGE_NOT_FOUND: error->gone has the reason, as
 * far as it is remembered; the sentence lives in the arena. */
int lookup_message(struct machine *m, struct queue *q, struct message_id id,
                   struct arena *arena, struct lookup *out, struct op_error *error);

/* Reject a request to `q` for a message that has moved to the queue with the number `moved_to`.
 * Returns that queue, or NULL if it is gone or the caller may not learn its name. */
const struct queue *lookup_refuse_dead(struct machine *m, const struct queue *q, uint64_t id,
                                       uint32_t moved_to, const char *field,
                                       struct arena *arena, struct op_error *error);

/* A transaction can revoke 256 messages by their ids. From level 7 on, the search for one of them
 * also notes the deadlines of the others in its queue. It looks one lease further for each item,
 * because each revoke moves the later leases forward. */
struct lookup_revokes {
    const struct op_tx *tx;
    int64_t deadline_ms[LIMIT_BATCH]; /* Of each item; 0 = not found so far. */
};

/* Borrows both until lookup_end_tx. */
void lookup_begin_tx(struct machine *m, const struct op_tx *tx, struct lookup_revokes *revokes);
void lookup_end_tx(struct machine *m);

/* Look through the LOOKUP_LEASES that end first for one that is not exact. It stays so
 * when it is not among them. */
void lookup_lease(struct machine *m, const struct queue *q, uint64_t id,
                  struct lookup *out);

#endif
