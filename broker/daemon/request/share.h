/* share.h: a fair share of the log, and of the memory for requests, for each connection.
 *
 * The log is first in, first out, so a request waits for all that was proposed before it.
 * The share keeps that short. Further requests stay in their sockets, where TCP slows the
 * client down, and the connections take turns.
 *
 *     header of a large frame --for_memory--> whole frame --for_log--> proposed --> applied
 *
 * WEIGHT. A command weighs the records that it touches or its bytes, whichever fills an
 * entry sooner. The load is the weight that is proposed and not yet applied.
 *
 * THE LOG. A connection with a small load is light and does not wait. The others are heavy:
 * they wait while their load together fills the window, and then propose SHARE_TURN each,
 * in round robin. The check precedes the request, so no request is too large for the
 * window; the excess is paid by skipping turns. Light load has a window of its own, so
 * neither kind starves the other. The leader's own commands are not counted and never wait.
 *
 * THE WINDOW. One command at a time is timed. The window grows or shrinks until that time
 * is a small multiple of the floor, the time of a command in an empty log, so slow disks
 * and links get a larger window. To see the floor under steady load, heavy requests go one
 * at a time for two rounds in each period.
 *
 * A small window costs throughput, because the log syncs more often. So it is tight only
 * while that helps somebody: while a modest connection, one whose load has stayed small
 * and far below that of others, proposes beside heavy load.
 *
 * MEMORY. A large frame is read only while large frames take less than SHARE_FRAMES_BYTES.
 * A relayed connection gets the credit for such a frame at the same moment (tunnel.h).
 * A reservation lapses after a short time, so that slow senders cannot block the others.
 *
 * PATIENCE. A client's ping waits behind its requests, and clients give up a leader that is
 * silent for two seconds. So a connection that waits and gets no answer becomes overdue, and
 * is read without limits until it gets one.
 * WEAK: after a stall of the log, the backlog of overdue connections delays everybody once.
 *
 * Knows neither sockets nor the log. */
#ifndef HF_BROKER_DAEMON_REQUEST_SHARE_H
#define HF_BROKER_DAEMON_REQUEST_SHARE_H

#include "proto/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SHARE_TURN       512
#define SHARE_WINDOW_MIN LIMIT_ENTRY_RECORDS
#define SHARE_WINDOW_LOOSE                                                             \
    (8u * LIMIT_ENTRY_RECORDS) /* the least while it is not tight */
#define SHARE_WINDOW_MAX   (2u * LIMIT_ENTRIES_IN_FLIGHT * LIMIT_ENTRY_RECORDS)
#define SHARE_SMALL_BYTES  (16u << 10) /* a longer frame is large */
#define SHARE_FRAMES_BYTES (8u << 20)
#define SHARE_STEP_US      50000 /* a reservation lasts one to two steps */
#define SHARE_PATIENCE_US  1400000

struct share_account;

struct share_line {
    struct share_account *first;
    struct share_account *last;
    uint64_t large_bytes; /* of the next frames of its accounts */
};

/* One connection. Zero-initialise. */
struct share_account {
    struct share_line *line; /* NULL: it does not wait */
    struct share_account *prev;
    struct share_account *next;
    uint64_t load;
    int64_t credit;         /* the weight left of its turn; below 0 it skips turns */
    uint32_t last_weight;   /* of its last command: the guess for the next one */
    uint32_t message_bytes; /* the mean body of its last delivery */
    uint32_t large_bytes;   /* its part of line->large_bytes */
    uint32_t reserved;      /* bytes of the frame that it may read; 0 = none */
    uint64_t reserved_step;
    uint64_t modest_period; /* in which it was counted as modest; 0 = none */
    uint64_t busy_period;   /* the last in which its load was not small; 0 = none */
    int64_t silent_us; /* since when it waits without an answer; 0 = it has had one */
    bool overdue;
};

/* One command, from its proposal to its outcome. */
struct share_ticket {
    uint32_t weight;
    bool light;
    bool timed;
};

struct share {
    int64_t (*now_us)(void); /* monotonic, above 0 */
    uint32_t window_max;     /* SHARE_WINDOW_MAX; tests lower it */
    uint32_t window;
    uint64_t heavy_load;
    uint64_t light_load;
    uint32_t loaded; /* accounts with a load */
    struct share_line for_log;
    struct share_line for_memory;
    struct share_line overdue;
    uint32_t waiting;              /* accounts in the three lines */
    struct share_account *serving; /* whose turn it is; may be NULL */
    uint64_t step;                 /* the time in SHARE_STEP_US */
    uint64_t reserved[2];          /* bytes, in this step and the one before */
    uint64_t checked_step;         /* of the last search for overdue accounts */
    int64_t timed_us;      /* when the timed command was proposed; 0 = there is none */
    bool limiting;         /* an account has waited for the log in this round */
    uint32_t probe_rounds; /* left in which heavy requests go one at a time */
    uint64_t period;       /* its number */
    uint32_t modest[2];    /* accounts, in this period and the one before */
    uint64_t peak[2];      /* the largest load of an account, likewise */
    int64_t period_us;     /* when the present period began */
    int64_t floor_us[2];   /* the shortest time in this period and the one before */
};

void share_init(struct share *s, int64_t (*now_us)(void));
/* The connection ends. Its tickets are still to be settled, without the account. */
void share_leave(struct share *s, struct share_account *a);

/* ---- commands ---- */

uint32_t share_weight(uint32_t records, size_t bytes);
/* Of a claim for `count` messages, which are likely as large as the last ones. */
uint32_t share_claim_weight(const struct share_account *a, uint32_t count);
/* A command was proposed. `a` is NULL when its connection has ended. */
struct share_ticket share_charge(struct share *s, struct share_account *a,
                                 uint32_t weight);
/* It has its outcome. `applied` is false when it was lost or refused. */
void share_settle(struct share *s, struct share_account *a, struct share_ticket ticket,
                  bool applied);

/* ---- frames ---- */

/* The next frame has this length and is not whole yet. False: the account waits. */
bool share_may_read(struct share *s, struct share_account *a, uint32_t frame_bytes);
/* May the next frame, which is whole, be proposed now? */
bool share_admits(const struct share *s, const struct share_account *a,
                  uint32_t frame_bytes);
/* It may not: the account waits for its turn. */
void share_wait(struct share *s, struct share_account *a, uint32_t frame_bytes);
/* The frame was handled, which ends its reservation. */
void share_frame_done(struct share *s, struct share_account *a);
/* True: reject this large request. It is overdue, and more waits than the log would queue. */
bool share_sheds(const struct share *s, const struct share_account *a, size_t bytes);

/* The next account that may go on; its turn lasts until the next call. Call this until it
 * returns NULL, in each turn of the loop and at least once in SHARE_STEP_US. */
struct share_account *share_next(struct share *s);

static inline bool share_waits(const struct share_account *a)
{
    return a->line != NULL;
}

static inline void share_answered(struct share_account *a)
{
    a->silent_us = 0;
    a->overdue = false;
}

#endif
