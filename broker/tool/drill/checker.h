/* checker.h: judges the history of a drill against the guarantees of the README.
 *
 * It sees only what a client sees, one event at a time, and has no clock and no socket.
 * It relies on two habits of the workload: one receive is open at a time, so deliveries
 * arrive in the order in which they happened, and a group has one open send at a time,
 * so the order of its numbers is the order of its confirmed sends.
 *
 * It remembers every unfinished message, and the last CHECKER_REMEMBERED finished ones. */
#ifndef HF_BROKER_TOOL_DRILL_CHECKER_H
#define HF_BROKER_TOOL_DRILL_CHECKER_H

#include "proto/holdfast.h"

#include <jansson.h>
#include <stdbool.h>

#define CHECKER_REMEMBERED   8192u
#define CHECKER_GROUPS       8u
#define CHECKER_MAX_FAILURES 3
#define CHECKER_RULES        7u

enum checker_kind { KIND_PLAIN, KIND_DELAYED, KIND_GROUPED, KIND_FAILING };

enum checker_what {
    EVENT_SEND,
    EVENT_CONFIRMED,
    EVENT_UNKNOWN,
    EVENT_REJECTED,
    EVENT_DELIVERED,
    EVENT_ACK,
    EVENT_ACKED,
    EVENT_ACK_UNKNOWN,
    EVENT_ACK_REJECTED,
    EVENT_FAIL,
    EVENT_FAILED,
    EVENT_FAIL_UNCONFIRMED
};

struct checker_event {
    enum checker_what what;
    uint64_t number; /* Sends count from 1. 0 is a body without a readable number. */
    int64_t at_ms;   /* Since the drill began. It is only shown. */
    struct hf_id id; /* Zero until a send is confirmed. */
    int status;      /* The cause of a rejection. */

    /* EVENT_SEND */
    enum checker_kind kind;
    unsigned group;
    int64_t delay_ms;

    /* EVENT_DELIVERED. Times are cluster time. */
    bool changed; /* The body is not the one that was sent. */
    bool follows; /* As in hf_message. */
    bool dead;    /* It came from the dead-letter queue. */
    size_t moves; /* How often it was dead-lettered. */
    int64_t moved_at;
    int64_t sent_at;
    int64_t leased_at;
    int64_t lease_until;
};

/* X(counter, the rule that it breaks) */
#define CHECKER_VIOLATIONS(X)                                                          \
    X(lost, 1)                                                                         \
    X(delivered_after_rejection, 1)                                                    \
    X(stored_twice, 2)                                                                 \
    X(changed, 2)                                                                      \
    X(delivered_after_ack, 3)                                                          \
    X(delivered_during_lease, 3)                                                       \
    X(early, 4)                                                                        \
    X(out_of_order, 5)                                                                 \
    X(wrongly_dead_lettered, 6)                                                        \
    X(left_in_queues, 7)                                                               \
    X(different_digests, 7)

enum checker_violation {
#define X(name, rule) VIOLATION_##name,
    CHECKER_VIOLATIONS(X)
#undef X
        VIOLATION_KINDS
};

struct checker_message;

/* Zero-initialize. */
struct checker {
    uint64_t sent;
    uint64_t confirmed;
    uint64_t unknown;
    uint64_t rejected;
    uint64_t redelivered; /* After an expired lease, which is allowed. */
    uint64_t violations[VIOLATION_KINDS];
    /* The first violation, or NULL: rule, kind, text, and for a message also message, id
     * and history. */
    json_t *first;
    bool out_of_memory; /* A message was not tracked, and nothing is judged since. */

    struct checker_message *messages;
    size_t unfinished;
    struct checker_message *finished[CHECKER_REMEMBERED];
    size_t finished_next;
    struct {
        uint64_t highest; /* The highest number that was delivered. */
        uint64_t last;    /* The last delivery whose place in the group is certain. */
    } groups[CHECKER_GROUPS];
};

void checker_done(struct checker *c);

void checker_add(struct checker *c, const struct checker_event *e);

/* No request is open, and the queues hold `left` messages. Only if that is 0 is it known
 * which messages are lost. */
void checker_end(struct checker *c, uint64_t left);

/* The queues did not have the attributes that the rules assume. */
void checker_forget_violations(struct checker *c);

/* Compare the digests of these nodes. False: they are not all of the same log index. */
bool checker_digests(struct checker *c, const struct hf_node *nodes, size_t count);

/* `rule` is from 1 to CHECKER_RULES. */
const char *checker_rule_text(unsigned rule);
uint64_t checker_rule_violations(const struct checker *c, unsigned rule);
const char *checker_violation_name(enum checker_violation violation);

/* Gives the event as a line of --history. */
json_t *checker_event_json(const struct checker_event *e);

#endif
