/* leader_inside.h: what the files of the leader share. */
#ifndef HF_BROKER_DAEMON_LEADER_LEADER_INSIDE_H
#define HF_BROKER_DAEMON_LEADER_LEADER_INSIDE_H

#include "broker/daemon/leader/leader.h"

#define LEADER_FIRES   4u
#define LEADER_BUSY_MS 10  /* the log takes nothing at the moment: fire again after */
#define LEADER_IDLE_MS 100 /* no queue was used for so long: nothing gives way */

#define LEADER_NO_SPACE_MS 200   /* between two looks at what waits for space */
#define LEADER_WARN_MS     60000 /* between two warnings about it */

#define OWNER(item, type, member)                                                      \
    ((type *)(void *)((char *)(item)-offsetof(type, member)))

struct leader_queue {
    struct leader *leader;
    uint32_t number;
    bool deleted;
    bool frozen;
    bool only_sweeps; /* deleted, or purged and still empty */
    bool firing;      /* in a FIRE that is not applied yet */
    bool pending;     /* in the list of queues to look at after the next apply */
    bool routes;      /* see machine_queue */
    bool single;      /* single, held, stalled and active: see machine_queue */
    bool held;
    bool stalled;
    bool yields; /* the active consumer is stalled, and another one waits */
    bool kept;   /* the active consumer is here: in line, or aside */
    uint64_t active;
    uint64_t ready; /* ready, rate and bucket: see machine_queue */
    struct bucket_rule rate;
    struct bucket bucket;
    struct wheel_item rate_wake;
    struct {                      /* FULL DISKS in leader_wake_receives.c */
        uint64_t received, acked; /* see machine_queue */
        uint64_t deliveries;      /* that are allowed now */
        int64_t probe_ms;         /* when one is allowed without an ack */
    } allowance;
    uint64_t claimed;
    int64_t next_due_ms;
    int64_t fired_ms; /* when it was put into a FIRE last */
    struct waiter_line line;
    struct waiter_line aside; /* they want nothing now */
    struct turn_waiter turn;  /* PASSES in leader_wake_receives.c */
    uint32_t pass_left; /* offers that a pass may still make; 0 = none was cut short */
    bool changed;       /* during that pass: line.version rises after it */
    struct wheel_item due;
    bool asked;              /* for messages, since leader_unused.c looked last */
    uint64_t use_mark;       /* machine_use, at that look */
    int64_t unused_since_ms; /* by the node's own clock */
    struct wheel_item look;
    struct leader_queue *hash_next;
    struct leader_queue *pending_next;
};

struct leader_fire {
    struct leader *leader;
    uint64_t generation;
    bool in_flight;
    uint32_t limit; /* of the messages it moves */
    uint32_t count;
    uint32_t records;
    uint32_t queues[LIMIT_FIRE];
    int64_t due_ms[LIMIT_FIRE];
};

struct leader {
    uv_timer_t timer;
    struct raftlog *log; /* NULL between terms */
    struct metrics *metrics;
    struct turn *turn;
    struct turn_waiter timeouts_turn;
    const struct leader_callbacks *callbacks;
    void *ctx;
    struct random random;
    uint64_t generation; /* of terms: what an older one proposed is ignored */
    uint64_t tickets;
    struct leader_queue **table;
    size_t table_size; /* a power of two */
    size_t queue_count;
    struct leader_queue *pending;
    struct waiter_line last_look;  /* their time is over: see leader_wake_receives.c */
    bool incomplete;               /* a record could not be made */
    const struct waiter *newcomer; /* whom leader_wait is about; NULL once it has been
                                      offered something */
    int64_t timer_ms;              /* cluster time for which the timer is set */
    int64_t timer_wake_ms;         /* when it runs, by the monotonic clock */
    int64_t timers_warn_ms;        /* the next warning that timers wait for space */
    int64_t leases_warn_ms;        /* the same for deliveries */
    int64_t released_ms; /* the stamp of the last FIRE that was applied; 0 = long ago */
    int64_t wake_ms;     /* cluster time at which paused answers may leave */
    int64_t used_ms;     /* when a queue that does not only sweep was touched last */
    int64_t shared_ms;   /* the same, if another queue had been touched before it */
    uint32_t used_queue; /* the number of the last one */
    struct {
        int64_t look_ms; /* not before then, by the node's own clock */
        int64_t logged_ms;
        int64_t history_logged_ms;
        uint64_t left_bytes; /* to remove after the purge that is in flight */
        bool purging;
    } space;
    struct wheel due;
    struct wheel timeouts;
    struct wheel rate_wakes; /* queues whose waiters wait for the rate limit */
    struct wheel looks;      /* at queues that are deleted when unused */
    struct leader_fire fires[LEADER_FIRES];
};

/* ---- leader.c ---- */

/* NULL: the queue has no record. */
struct leader_queue *leader_find(const struct leader *l, uint32_t number);
/* Makes the record if there is none. NULL: no memory. */
struct leader_queue *leader_get(struct leader *l, uint32_t number);
/* Arm and serve the queue after the next apply. */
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
/* Something may have become ready that those in its line have not looked at. */
void leader_note_change(struct leader_queue *q);
/* Offer the ready messages of the queue to its line, or dismiss the line if it is deleted or frozen. What
 * finds no time in this turn of the loop follows in later ones. */
void leader_serve(struct leader *l, struct leader_queue *q);
bool leader_time_over(struct leader *l, struct waiter *w);
void leader_end_last_looks(struct leader *l);
/* End the first wait for the queue with this status. False: there is none. */
bool leader_dismiss(struct leader *l, struct leader_queue *q, int status);

/* ---- leader_fire.c ---- */

/* NULL: all FIREs are in flight. */
struct leader_fire *leader_idle_fire(struct leader *l);
void leader_fire_due(struct leader *l, int64_t now_ms);

/* ---- leader_unused.c ---- */

/* Look at the queues of `looks` that are due. */
void leader_delete_unused(struct leader *l, int64_t now_ms);

#endif
