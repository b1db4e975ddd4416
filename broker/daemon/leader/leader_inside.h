/* leader_inside.h: what the files of the leader share. */
#ifndef HF_BROKER_DAEMON_LEADER_LEADER_INSIDE_H
#define HF_BROKER_DAEMON_LEADER_LEADER_INSIDE_H

#include "broker/daemon/leader/leader.h"

/* The most FIRE commands that are in flight together. */
#define LEADER_FIRES 4u
/* If the log rejects a FIRE, the leader tries again after this time. */
#define LEADER_BUSY_MS 10
/* If no queue was used for this long, sweeps and timers no longer slow down for other queues. */
#define LEADER_IDLE_MS 100
/* Deliveries and timers that wait for disk space are tried again at this interval. */
#define LEADER_NO_SPACE_MS 200
/* The shortest time between two warnings that they wait. */
#define LEADER_WARN_MS 60000

#define OWNER(item, type, member)                                                      \
    ((type *)(void *)((char *)(item)-offsetof(type, member)))

/* What the leader knows about one queue during its term. A member that also exists in struct
 * machine_queue is a copy of that one, as of the last change that the leader has seen. */
struct leader_queue {
    struct leader *leader;
    uint32_t number;
    bool deleted;
    bool frozen;
    /* The queue is deleted, or purged and still empty, so its FIREs only remove old records. */
    bool only_sweeps;
    /* A FIRE that is not applied yet names this queue. */
    bool firing;
    /* The queue is in the leader's list `pending`. */
    bool pending;
    bool routes;
    bool backfills;
    bool single;
    bool held;
    bool stalled;
    /* The active consumer is stalled and another one waits, so the active one gets no messages. */
    bool yields;
    /* The active consumer is in `line` or `aside`, so no other may take over. */
    bool kept;
    uint64_t active;
    uint64_t ready;
    struct bucket_rule rate;
    struct bucket bucket;
    struct wheel_item rate_wake;
    int64_t next_ttl_ms;
    bool
        awaits_step; /* It delivers nothing until its rate_wake: see leader_awaits_step. */
    /* This limits deliveries while disks are nearly full: see FULL DISKS in leader_wake_receives.c. */
    struct {
        uint64_t received, acked;
        /* How many deliveries are allowed now. */
        uint64_t deliveries;
        /* The cluster time from which one delivery is allowed without an ack. */
        int64_t probe_ms;
    } allowance;
    /* How many messages are reserved for receives that have been proposed but not applied. */
    uint64_t claimed;
    int64_t next_due_ms;
    uint64_t deadlines;
    /* When a FIRE last named this queue, and its `deadlines` at that time. */
    int64_t fired_ms;
    uint64_t fired_deadlines;
    /* The receives and subscriptions that wait for messages. */
    struct waiter_line line;
    /* The subscriptions without credit, which must still be told when the queue or the term ends. */
    struct waiter_line aside;
    /* A pass through a long line takes several turns of the loop: see PASSES in leader_wake_receives.c. */
    struct turn_waiter turn;
    /* How many offers an interrupted pass may still make, or 0 if there is no such pass. */
    uint32_t pass_left;
    /* The queue has changed during that pass, so line.version rises when it ends. */
    bool changed;
    struct wheel_item due;
    /* A consumer has asked for messages since leader_unused.c last checked the queue. */
    bool asked;
    /* The mark of struct machine_use at that check. A different mark means that the queue was used. */
    uint64_t use_mark;
    /* Since when the queue has been unused, by this node's monotonic clock. */
    int64_t unused_since_ms;
    bool was_looked_at;   /* This leader has taken over the recorded unused time. */
    bool has_unused_time; /* Some is recorded, so a use must be recorded at once. */
    struct wheel_item look;
    struct leader_queue *hash_next;
    struct leader_queue *pending_next;
};

/* One FIRE command, with the `count` queues that it names and their deadlines. */
struct leader_fire {
    struct leader *leader;
    uint64_t generation;
    bool in_flight;
    /* The most messages that the command may move. */
    uint32_t limit;
    uint32_t count;
    uint32_t records;
    uint32_t queues[LIMIT_FIRE];
    int64_t due_ms[LIMIT_FIRE];
};

struct leader {
    uv_timer_t timer;
    /* This is NULL while the node is not the leader. */
    struct raftlog *log;
    struct metrics *metrics;
    struct turn *turn;
    struct turn_waiter timeouts_turn;
    const struct leader_callbacks *callbacks;
    void *ctx;
    struct random random;
    /* This differs for each term, so that outcomes from an earlier term can be ignored. */
    uint64_t generation;
    uint64_t tickets;
    /* A hash table of the queues by number. Its size is a power of two. */
    struct leader_queue **table;
    size_t table_size;
    size_t queue_count;
    /* The queues whose timers and waiting receives are checked after the next apply. */
    struct leader_queue *pending;
    /* Receives whose wait is over, but which may still get a message that another has reserved: see
     * LAST LOOK in leader_wake_receives.c. */
    struct waiter_line last_look;
    /* There was no memory for a queue's record, so the timer loads all queues again. */
    bool incomplete;
    /* The waiter for which leader_wait is running, or NULL once it has been offered messages. */
    const struct waiter *newcomer;
    /* When `timer` fires, in cluster time and by the monotonic clock. */
    int64_t timer_ms;
    int64_t timer_wake_ms;
    /* The earliest times of the next warnings that timers, and deliveries, wait for disk space. */
    int64_t timers_warn_ms;
    int64_t leases_warn_ms;
    /* The timestamp of the last FIRE that was applied, or 0 if that was long ago. */
    int64_t released_ms;
    /* The cluster time at which responses may leave that were held back (leader_just_fired). */
    int64_t wake_ms;
    /* When a queue last changed, not counting those with `only_sweeps`. */
    int64_t used_ms;
    /* When such a change last followed that of another queue, which shows that several are in use. */
    int64_t shared_ms;
    /* The number of the queue that changed at used_ms. */
    uint32_t used_queue;
    /* The state of leader_space.c, which removes expendable data when space is short. */
    struct {
        /* The earliest time of the next check, by this node's monotonic clock. */
        int64_t look_ms;
        /* When a warning was last logged, by a hash of the queue and the kind of data. */
        int64_t logged_ms[1024];
        /* The next budget to check and when, and until when each has nothing that is old enough. */
        uint32_t budget;
        int64_t budget_look_ms;
        int64_t budget_idle_ms[LIMIT_POLICIES];
        bool purging_budget;
        /* How much must still be removed after the purge that is in flight. */
        uint64_t left_bytes;
        bool purging;
    } space;
    struct wheel due;
    struct wheel timeouts;
    /* The queues whose receives wait for the rate limit, for disk space or for a step of time. */
    struct wheel rate_wakes;
    /* The next checks of the queues that are deleted when unused. */
    struct wheel looks;
    struct leader_fire fires[LEADER_FIRES];
};

/* ---- leader.c ---- */

/* Returns NULL if the leader has no record of the queue. */
struct leader_queue *leader_find(const struct leader *l, uint32_t number);
/* Creates the record if it is missing. Returns NULL if memory is short. */
struct leader_queue *leader_get(struct leader *l, uint32_t number);
/* After the next apply, set the queue's timer and offer its messages to waiting receives. */
void leader_look_later(struct leader *l, struct leader_queue *q);
void leader_set_timer(struct leader *l);
/* Does the queue only sweep, and give way to others? See SWEEPS in leader.c. */
bool leader_paces_sweep(const struct leader *l, const struct leader_queue *q);
/* Log a request of the leader's own. `done` runs only if this returns HF_OK. */
int leader_propose_request(struct leader *l, const struct op_request *request,
                           void (*done)(void *ctx, int status,
                                        const struct op_reply *reply),
                           void *ctx);

/* ---- leader_wake_receives.c ---- */

void leader_update_allowance(struct leader_queue *q, const struct machine_queue *seen);
/* New messages may be ready, so receives that have found nothing get another offer. */
void leader_note_change(struct leader_queue *q);
/* Offer the ready messages of the queue to its line, or dismiss the line if it is deleted or frozen. What
 * finds no time in this turn of the loop follows in later ones. */
void leader_serve(struct leader *l, struct leader_queue *q);
bool leader_time_over(struct leader *l, struct waiter *w);
void leader_end_last_looks(struct leader *l);
/* End the first wait for the queue with this status. False: there is none. */
bool leader_dismiss(struct leader *l, struct leader_queue *q, int status);

/* ---- leader_fire.c ---- */

/* Returns an unused element of `fires`, or NULL if all are in flight. */
struct leader_fire *leader_idle_fire(struct leader *l);
void leader_fire_due(struct leader *l, int64_t now_ms);

/* ---- leader_unused.c ---- */

/* Check the queues that are due in `looks`, and delete those that have been unused for long enough. */
void leader_delete_unused(struct leader *l, int64_t now_ms);

#endif
