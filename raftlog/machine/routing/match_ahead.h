/* match_ahead.h: evaluate the filters of a large publish in steps, before it is applied.
 *
 * One publish can run 16,384 filter expressions, each with 2,000 terms. That is too much for one
 * step, and a publish cannot be split, because a producer session remembers it as a whole. But
 * which subscriptions want a message depends only on the request and the subscriptions. So the
 * entry pauses before such a command (entry.c), and each step evaluates the filters for some of its
 * messages. The command then finds the results here.
 *
 * This changes no stored data and no result, so it holds at every level. After a start, the
 * evaluation begins again. A publish with few or cheap filters evaluates them itself. */
#ifndef HF_RAFTLOG_MATCH_AHEAD_H
#define HF_RAFTLOG_MATCH_AHEAD_H

#include "proto/limits.h"
#include "proto/op.h"

struct machine;
struct match;
struct topic_subscription;

/* The results for one message: a bit for each subscription, in the order of struct audience. */
struct match_row {
    uint64_t wanted[LIMIT_SUBSCRIBERS / 64];
};

struct match_ahead {
    /* Two rows for each message. The second is for the message without the attribute that names
     * its topic (notice_drop_topic). */
    struct match_row *rows;
    /* How many messages of the next command have been evaluated. */
    uint32_t count;
    /* The row of the message that is being routed. If NULL, filters are evaluated when they are
     * needed. */
    const struct match_row *selected;
    /* The effort of all evaluations so far, in the unit of match_wants. */
    uint64_t work;
    /* For the message that is being evaluated (rules/substring.h). */
    struct arena indexes;
};

void match_ahead_init(struct match_ahead *a);
/* Call this before each request is applied. False: it has done one step's work, and the request
 * must wait for the next step. */
bool match_ahead_step(struct machine *m, const struct op_request *request);
/* Discard the results, because the command was applied or abandoned. */
void match_ahead_forget(struct match_ahead *a);
void match_ahead_done(struct match_ahead *a);

/* The command is about to route its message with this number. */
void match_ahead_select(struct match_ahead *a, uint32_t message);
/* The command routes the same message again, without the attribute that names the topic. */
void match_ahead_select_smaller(struct match_ahead *a);
/* match_wants for `subs[number]`, or its result for the selected message. */
bool match_ahead_wants(struct machine *m, struct match *match,
                       const struct topic_subscription *subs, uint32_t number);

#endif
