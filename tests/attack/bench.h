/* bench.h: what the parts of the judge share: the history, sorted by message.
 *
 * judge.c sorts; judge_message.c looks at each message alone; what spans several has a
 * file for itself. */
#ifndef HF_TESTS_ATTACK_BENCH_H
#define HF_TESTS_ATTACK_BENCH_H

#include "tests/attack/judge.h"

struct window {
    int64_t from_ms, to_ms;
};

struct bench {
    const struct history *h;
    const struct judge_options *o;
    struct verdict *v;
    struct judge_counts *out;
    /* Receives that may have taken messages nobody saw: lost ones, and the library's
     * that were repeated across a fault or a change of leaders. */
    const struct event **lost;
    size_t lost_count;
    struct reign *reigns; /* of leaders, by term */
    size_t reign_count;
    struct window *windows; /* in which something was wrong */
    size_t window_count;
    const struct event **purges;
    size_t purge_count;
    const struct event **pauses;
    size_t pause_count;
    const struct event **replays;
    size_t replay_count;
    /* Deliveries that came behind others of their group in one answer: they may be put
     * back because of those. By address. */
    const struct event **followers;
    size_t follower_count;
    struct message *messages; /* by sender and number */
    size_t message_count;
};

struct message {
    struct bench *b;
    uint32_t sender, number;
    const struct event **events;
    size_t count;
    const struct event *send;        /* NULL = it never returned */
    const struct event **deliveries; /* by epoch */
    size_t delivery_count;
};

/* A violation, with the history of this message and the faults around it. */
void accuse(const struct message *m, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* One of them. */
bool has_rule(const struct bench *b, uint8_t queue, unsigned rules);
/* It is one of the followers. */
bool follows(const struct bench *b, const struct event *delivery);
void find_followers(struct bench *b);
/* Something was said about its receipt. */
bool is_settle(const struct event *e);
/* Its send was answered with the message that was there already, by its dedup id. */
bool is_duplicate(const struct message *m);
/* It may be what ended the lease: also when its repeat was told that the receipt holds
 * nothing any more. */
bool perhaps_done(const struct event *e);
/* A receive that was lost may have taken what this queue had by then. */
bool could_have_taken(const struct bench *b, uint8_t queue, int64_t by_ms);
/* Its due time may have been changed between these two moments. */
bool was_rescheduled(const struct message *m, int64_t from_ms, int64_t to_ms);
/* The moment in cluster time at which it was handed out. */
int64_t claimed_ms(const struct event *delivery);
/* By then, on this machine's clock, it was surely stored. A send without an answer may
 * be stored later than it was given up. */
int64_t stored_by(const struct message *m, const struct event *delivery);

void judge_message(const struct message *m);
/* Instead of I2, where acked messages may be asked for again. */
void judge_replayed(const struct message *m);
void judge_txs(const struct bench *b);
void judge_dedup(const struct bench *b);
void judge_groups(const struct bench *b);
void judge_topics(const struct bench *b);
void judge_changes(const struct bench *b);
void judge_sessions(const struct bench *b);
void judge_credit(const struct bench *b);
void judge_rules(const struct bench *b);
void judge_pauses(const struct bench *b);
void judge_limits(const struct bench *b);
/* What was asked then may have been refused because this queue took nothing in. */
bool may_have_refused(const struct bench *b, uint8_t queue, int64_t asked_ms);

#endif
