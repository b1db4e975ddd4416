/* publisher.h: who published a message that a topic holds, and what only that user may do (level 5).
 *
 * The leader adds the caller's `user` to a request. A timer or prepared message stores it as
 * FIELD_PUBLISHER, and so does any publish to a topic with `access = publisher`. Such a topic
 * limits each check, decision and cancellation that has a `user` to the messages of that user.
 * The leader omits `user` from those requests if the caller manages the topic.
 *
 * An index finds a user's due checks, so that other users' messages cannot delay them:
 *
 *   `checks`   key: queue u32, length u8, user, priority u32, position i64, id u64; value: one zero
 *
 * From level 8 on, a message that becomes READY is also listed under its checker: in place of the
 * user stand a zero byte and the u32 CRC-32C of the checker, or 0 if it has none. A search turns to
 * these entries when it has skipped too many, so the checks of absent checkers block no others.
 *
 * I28: a prepared message is in `checks` only while it is READY, and then under its publisher if it
 *      has one. */
#ifndef HF_RAFTLOG_PUBLISHER_H
#define HF_RAFTLOG_PUBLISHER_H

#include "raftlog/machine/line.h"

#define LEVEL_CHECKER_INDEX 8U

/* `user` if the topic limits requests to the caller's messages; otherwise absent. */
struct slice publisher_limit(const struct machine *m, struct slice topic,
                             struct slice user);
/* Whether a request with this limit may act on the message. */
bool publisher_admits(struct machine *m, struct slice limit, uint64_t id);
/* Fill `error` for a message that publisher_admits has rejected, and return HF_E_ACCESS_DENIED. */
int publisher_refuse(struct machine *m, struct op_error *error);

/* Call these when a message of q becomes READY, and when it ceases to be. They maintain `checks`,
 * and ignore all but prepared messages. */
void publisher_file(struct machine *m, const struct queue *q, uint64_t id,
                    const struct slot *slot);
void publisher_unfile(struct machine *m, const struct queue *q, uint64_t id,
                      const struct slot *slot);

/* For machine_verify. `name` is the part of a key of `checks` that names a user or a checker. */
bool publisher_is_checker_key(struct slice name);
bool publisher_is_filed_under(struct machine *m, struct slice name, uint64_t id);

/* A search among the due checks. */
struct publisher_search {
    struct slice user; /* The result of publisher_limit. */
    const struct op_topic_check *check;
    struct spot spot;
    /* Checks that did not match. The search ends at CHECKS_SKIPPED. */
    uint32_t skipped;
    /* The same for the entries of the request's checker, and for those without a checker. */
    struct spot indexed[2];
    uint32_t indexed_skipped;
};

/* Advance to the next check that passes the request's `filter` and `checker`. */
bool publisher_find_check(struct machine *m, const struct queue *q,
                          struct publisher_search *search);

#endif
