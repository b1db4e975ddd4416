/* consumer.h: the inside of struct hf_consumer. client_consumer.c explains the design. */
#ifndef HF_PROTO_CLIENT_CONSUMER_H
#define HF_PROTO_CLIENT_CONSUMER_H

#include "proto/client/client.h"
#include "proto/client/keeper.h"
#include "proto/client/run.h"

/* Messages that came together, kept while one of them waits for those before it. */
struct answer {
    struct hf_messages *messages;
    size_t users;
};

enum held_state {
    HELD_FOLLOWING, /* it waits for those before it in its run */
    HELD_WAITING,   /* for room */
    HELD_SUSPECT,   /* It waits until it can run alone. */
    HELD_BEGUN,
    HELD_STATES
};

struct held {
    struct held *prev, *next;
    struct hf_consumer *consumer;
    struct keeper_lease lease;
    struct run_link run;
    struct answer *answer;            /* until it is begun, or will not be */
    const struct hf_message *message; /* in the answer */
    enum held_state state;
    enum suspicion suspicion;
    /* It has been excused twice. Unless it is charged from now on, a job that kills its worker late
     * would never fail. */
    bool is_persistent;
    bool is_excused_suspect; /* It counts in the client's `excused_suspects`. */
    /* Added to each renewal of a suspect that has outlasted its isolation. After a crash, the others
     * return first. */
    int64_t extra_lease_ms;
    /* Until then, a rejected send of the client waits for its retry, so the time limit charges no
     * failure. */
    int64_t waits_until_ms;
    int64_t taken_ms;
    int64_t give_up_ms; /* Set when it is begun. */
    bool overdue;       /* It fails for its time limit, and on_end comes later. */
    bool hands_over;    /* it is being settled, and its place is for what follows it */
    bool plainly;       /* it was not begun, and is released as if it had been */
    bool probe;         /* embed.h */
    bool last_try;
    bool untouched; /* it was begun, and is released as if it had not been */
    bool backoff;
    bool pauses_group;
    bool is_saving; /* A checkpoint is on its way. */
    bool
        is_excused; /* A send that may be its own has met an outage or found no room. */
    struct hf_settle_entry entry; /* How it is being settled. */
    char *reason;                 /* The copy to which `entry` points, or NULL. */
    enum hf_outcome outcome;      /* HF_OUTCOME_LATER until it is being settled. */
    uint8_t *result;              /* A copy; NULL until the owner gives one. */
    size_t result_len;
    char *progress; /* A copy; NULL until the owner reports any. */
    bool progress_unsent;
    int64_t
        next_progress_ms; /* A renewal is not sent early for progress before this. */
    struct hf_id id;
    uint8_t receipt_len;
    uint8_t receipt[LIMIT_RECEIPT];
};

/* Leases that are being renewed together. */
struct renewal {
    struct hf_consumer *consumer;
    bool marks; /* It begins or ends the isolation of its one lease. */
    size_t count;
    struct keeper_lease *leases[HF_BATCH_MAX]; /* NULL: it has ended meanwhile */
};

struct consumer_limits {
    int64_t due_ms;        /* Nothing is to be done before this. */
    struct overdue *first; /* The work that has exceeded give_up_after. */
    size_t working;        /* How many of those the owner has not settled. */
    size_t abandoned;      /* How many of the unsettled ones are 5 s past the limit. */
};

enum isolation_step {
    ISOLATION_STEP_DRAINING,
    ISOLATION_STEP_BEGINNING,
    ISOLATION_STEP_ALONE,
    ISOLATION_STEP_ENDING
};

struct consumer_isolation {
    struct held *suspect; /* NULL if none is being isolated. */
    enum isolation_step step;
    int64_t since_ms;   /* When `suspect` arrived. */
    int64_t arrival_ms; /* When the latest suspect of any kind arrived. */
    int64_t spent_ms;   /* How much of the allowance earlier suspects have used. */
    bool probing;
};

struct hf_consumer {
    struct hf_client *client;
    struct hf_consumer *next; /* of the client */
    struct hf_consumer_options options;
    struct keeper keeper;
    bool keeper_ready; /* the length of a lease is known */
    char queue[LIMIT_QUEUE_NAME + 1];
    char filter[LIMIT_RECEIVE_FILTER + 1];
    struct held *first; /* that are not being settled; the latest first */
    size_t count[HELD_STATES];
    size_t handing_over;
    size_t settling;
    struct consumer_limits limits;
    struct consumer_isolation isolation;
    unsigned ahead;              /* messages to prefetch beyond the concurrency */
    const struct hf_error *lost; /* for on_lost: what refused the renewal, or NULL */
    size_t calls;                /* that will call back */
    struct renewal *renewal;
    struct client_subscription subscription;
    int watched; /* a descriptor of its owner, or -1 */
    void (*on_ready)(void *ctx, struct hf_consumer *consumer);
    bool in_probe; /* on_message is called for one */
    bool in_last_try;
    const struct op_message *in_message;
    bool reported_dropped_result;
    bool closing;
    int64_t stopped_ms; /* When `closing` was set. */
    bool closed;        /* by its owner: to be freed */
};

/* ---- client_consumer.c ---- */

/* Call the listener, or release the message if it may not begin. */
void client_consumer_begin(struct held *h);
/* The message before it in its run is gone, and has left it a place. */
void client_consumer_promote(struct held *h);
/* The delivery that was begun with this receipt and is not being settled, or NULL. */
struct held *client_consumer_find(const struct hf_consumer *c, struct hf_bytes receipt);
void client_consumer_move(struct held *h, enum held_state state);
/* Whether it goes on trying to reach a leader. After a stop, it does so for one timeout, or for as
 * long as it has work. */
bool client_consumer_awaits_leader(const struct hf_consumer *c);
/* Whether a settle that has just freed a place should carry the credit for it. */
bool client_consumer_may_offer(const struct hf_consumer *c);
/* These call the owner's functions of the same names. */
void client_consumer_on_lost(struct hf_consumer *c, struct hf_id id,
                             struct hf_bytes receipt, const struct hf_error *why);
void client_consumer_on_end(struct hf_consumer *c, struct hf_id id,
                            struct hf_bytes receipt, enum hf_outcome outcome,
                            const struct hf_error *error);
void client_consumer_on_error(struct hf_consumer *c, const struct hf_error *error);

/* ---- consumer_settle.c ---- */

/* The next message of its run, or NULL. */
struct held *client_consumer_follower(const struct held *h);
/* Settle it. `how` has the reason and the delay, and may be NULL. */
void client_consumer_finish(struct held *h, enum hf_outcome outcome,
                            const struct hf_settle_entry *how);
void client_consumer_release(struct held *h);
/* Release a message that waits in a run. Those that follow it go back with it. */
void client_consumer_give_back(struct held *h);
/* Free it without settling it. Its lease is over, or runs out. */
void client_consumer_drop(struct held *h);
void client_consumer_leave_answer(struct answer *answer);
/* Free the consumer if it is closed and has no call left. */
void client_consumer_let_go(struct hf_consumer *c);

/* ---- consumer_lease.c ---- */

/* Start to keep the lease of a message that has just arrived. */
void client_consumer_keep(struct held *h, int64_t now_ms);
void client_consumer_renew(struct hf_consumer *c, int64_t now_ms);
void client_consumer_tell_lost(struct hf_consumer *c, int64_t now_ms);
/* The subscription calls these two, with the consumer as ctx. */
void client_consumer_on_cancelled(void *ctx, struct hf_id id);
void client_consumer_on_subscribed(void *ctx);
/* Send its last progress, ahead of a settle that leaves the message in the queue. */
void client_consumer_flush_progress(struct held *h);
/* Renew the lease with `isolation`, then call client_isolation_marked. No other renewal
 * may be under way. */
void client_consumer_mark(struct held *h, enum isolation isolation);

/* ---- consumer_limit.c ---- */

void client_limit_start(struct held *h, int64_t now_ms);
/* A send was rejected, and is repeated after this time. */
void client_limit_note_pause(struct held *h, int64_t pause_ms);
void client_limit_step(struct hf_consumer *c, int64_t now_ms);
/* Take the owner's late outcome. False if no overdue work has this receipt. */
bool client_limit_settle(struct hf_consumer *c, struct hf_bytes receipt,
                         enum hf_outcome outcome);
/* Whether there is overdue work that is not abandoned. */
bool client_limit_is_busy(const struct hf_consumer *c);
void client_limit_forget(struct hf_consumer *c);

/* ---- consumer_isolation.c ---- */

/* Sees each message that arrives. */
void client_isolation_note(struct held *h, enum suspicion suspicion);
/* Sees each message that could begin next. True if it is now HELD_SUSPECT. */
bool client_isolation_claims(struct held *h, int64_t now_ms);
/* Sees each message that is about to begin. True if it may not run beside the client's other
 * suspects, and has been released. */
bool client_isolation_defers(struct held *h);
void client_isolation_step(struct hf_consumer *c, int64_t now_ms);
void client_isolation_marked(struct hf_consumer *c);
/* Call it before any struct held is freed. */
void client_isolation_ended(const struct held *h);
int64_t client_isolation_wake_ms(const struct hf_consumer *c);

#endif
