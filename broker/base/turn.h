/* turn.h: the one rule that bounds the work that clients cause in a turn of the event loop.
 *
 * Each step of that work is bounded, but clients decide how many steps there are. A turn that
 * takes longer than the election timeout sends no heartbeat, and so deposes the leader.
 *
 * THE RULE. Work belongs to a lane, and each lane has TURN_LANE_NS in a turn. A step may begin
 * while its lane has time left and nobody waits in it. Otherwise its owner joins the lane's line,
 * which is served in order at the start of the following turns. A step is never interrupted, so a
 * lane exceeds its time by one costly step or a few cheap ones at most.
 *
 *     previous = turn_switch(t, lane);
 *     while (there is work && turn_take(t, lane, &waiter)) {
 *         do one step;
 *         turn_count(t, bytes or TURN_COSTLY);
 *     }
 *     turn_switch(t, previous);
 *
 * FAIRNESS. Those who wait share the lane's time equally, and each takes at least one step. The
 * lanes are independent, so a send never waits in line behind other connections' reads.
 *
 * REST. The log is applied in small steps, one or two in a turn. Long turns would make it fall
 * behind. While the node has such a backlog, reads rest for as long as they last ran.
 *
 * The cost is measured and not estimated, because the stored data decides it. The clock is read
 * when the lane changes, after a costly step, and after every few cheap ones. Time in which the
 * process did not run counts too, which only postpones work to the next turn. */
#ifndef HF_BROKER_BASE_TURN_H
#define HF_BROKER_BASE_TURN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

/* All lanes together stay below the default heartbeat interval of 30 ms. */
#define TURN_LANE_NS 4000000U
#define TURN_ENDLESS (UINT64_MAX / 2)

/* The clock is read when steps have handled TURN_COSTLY bytes. Each counts for TURN_STEP_BYTES
 * more than it has. */
#define TURN_COSTLY     (16U << 10)
#define TURN_STEP_BYTES (2U << 10)

enum turn_lane {
    TURN_NO_LANE, /* The node's own work, which is not limited here. */
    TURN_CONNECTIONS, /* Accepting, TLS handshakes, and the periodic check of connections. */
    TURN_REQUESTS,  /* Reading sockets, and every request that is not a read. */
    TURN_READS,     /* Requests that only read, also over HTTP. */
    TURN_WAKEUPS,   /* Serving and ending the receives and subscriptions that wait. */
    TURN_RESPONSES, /* Writing to sockets. */
    TURN_LANES
};

/* Somebody who may have to wait. Zero-initialise it, and set go_on. */
struct turn_waiter {
    /* Called when it has left the line. It may free the waiter. */
    void (*go_on)(struct turn_waiter *w);
    enum turn_lane lane; /* TURN_NO_LANE: it does not wait. */
    TAILQ_ENTRY(turn_waiter) in_line;
};

#define TURN_OWNER(waiter, type, member)                                               \
    ((type *)(void *)((char *)(waiter)-offsetof(type, member)))

struct turn {
    uint64_t (*clock_ns)(void);
    uint64_t lane_ns;   /* TURN_ENDLESS until the owner of the loop sets a limit. */
    uint64_t postponed; /* How often work had to wait. */
    uint32_t waiting;   /* In all lines. */
    struct {
        uint64_t used_ns;
        uint32_t waiting;
        TAILQ_HEAD(, turn_waiter) line;
    } lanes[TURN_LANES];
    enum turn_lane current; /* The lane that pays for the time that passes. */
    uint64_t now_ns;        /* The last reading of the clock. */
    size_t unmeasured;      /* Bytes of the steps since then. */
    enum turn_lane serving; /* The lane of the waiter whose go_on runs. */
    uint64_t
        slice_end_ns;     /* That waiter may go on until its lane has used this much. */
    uint64_t rest_end_ns; /* 0 unless reads rest in this turn. */
};

void turn_init(struct turn *t, uint64_t (*clock_ns)(void));

/* Start a turn: every lane gets its time anew. `backlog` lets the reads rest; it only matters if
 * they have used up their time. */
void turn_begin(struct turn *t, bool backlog);
/* Then let those go on who wait, as far as the time reaches. */
void turn_serve(struct turn *t);

/* From now on `lane` pays. Returns the lane that paid before. Switch back to it afterwards, so
 * that no lane pays while the loop sleeps. */
enum turn_lane turn_switch(struct turn *t, enum turn_lane lane);
/* A step was taken that handled this many bytes. Pass TURN_COSTLY unless it is always cheap. */
void turn_count(struct turn *t, size_t bytes);
/* Pay in advance for work that cannot be refused when it comes. */
void turn_prepay(struct turn *t, uint64_t ns);

/* May a step begin? If not, `w` waits in line, where it may be already. */
bool turn_take(struct turn *t, enum turn_lane lane, struct turn_waiter *w);
/* Join the line without asking. `w` must not be waiting. */
void turn_wait(struct turn *t, enum turn_lane lane, struct turn_waiter *w);
/* Move `w`, which waits, to the front: it has waited once already for the same work. */
void turn_put_first(struct turn *t, struct turn_waiter *w);
/* Leave the line. Accepts a waiter that is in none. */
void turn_cancel(struct turn *t, struct turn_waiter *w);

/* For work that keeps its own order, and so needs no place in line. */
static inline bool turn_has_time(const struct turn *t, enum turn_lane lane)
{
    return t->lanes[lane].used_ns < t->lane_ns;
}

static inline bool turn_waits(const struct turn_waiter *w)
{
    return w->lane != TURN_NO_LANE;
}

#endif
