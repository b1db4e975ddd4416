/* share.h: a fair share of the log, and of the memory for requests, for each connection.
 *
 * The log is first in, first out, so a request waits for all that was proposed before it.
 * The share keeps that short. Further requests stay in their sockets, where TCP slows the
 * client down, and the connections take turns.
 *
 *     header of a large frame --for_memory--> whole frame --for_log--> proposed --> applied
 *
 * WEIGHT. A command weighs the records that it touches or its bytes, whichever fills an
 * entry sooner. The load is the weight that is proposed and not yet applied. A small frame
 * can be heavy, as a publish to many subscribers is, so a request is decoded and weighed before
 * it passes as light.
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
 * SPACE. The disk is measured only after a command is applied, so the load counts as space that is
 * taken. On a nearly full disk both windows are smaller, and what is in flight always fits.
 *
 * MEMORY. A large frame is read only while large frames take less than SHARE_FRAMES_BYTES.
 * A relayed connection gets the credit for such a frame at the same moment (tunnel.h).
 * A reservation lapses after a short time, so that slow senders cannot block the others.
 *
 * PATIENCE. A client's ping waits behind its requests, and clients give up a leader that is
 * silent for two seconds. So a connection that waits and gets no answer becomes overdue, and
 * is read without limits until it gets one. What could fill the disk then gets RateLimited.
 * After a stall of the log, the backlog of overdue connections delays everybody once.
 *
 * A request that multiplies data must not pass in that way, and a rejection would cost it its
 * place. So the pings behind it are answered, and it keeps waiting for up to SHARE_WAIT_MAX_US.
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
/* The smallest window while no modest connection needs a tight one. */
#define SHARE_WINDOW_LOOSE (8u * LIMIT_ENTRY_RECORDS)
#define SHARE_WINDOW_MAX   (2u * LIMIT_ENTRIES_IN_FLIGHT * LIMIT_ENTRY_RECORDS)
/* A frame above this size counts as large. */
#define SHARE_SMALL_BYTES  (16u << 10)
#define SHARE_FRAMES_BYTES (8u << 20)
/* A reservation of memory lapses after one to two steps of this length. */
#define SHARE_STEP_US     50000
#define SHARE_PATIENCE_US 1400000
/* A client sends a ping when a response is this late. */
#define SHARE_PING_US 150000
/* Clients give a call 10 s by default, and should learn before then that it had no effect. */
#define SHARE_WAIT_MAX_US 8000000

struct share_account;

struct share_line {
    struct share_account *first;
    struct share_account *last;
    /* The total size of the large frames that the accounts in this line wait with. */
    uint64_t large_bytes;
};

/* One connection. Zero-initialise. */
struct share_account {
    /* The line in which this account waits, or NULL. */
    struct share_line *line;
    struct share_account *prev;
    struct share_account *next;
    uint64_t load;
    /* The weight that the account may still propose in its turn. While this is negative, it skips
     * turns. */
    int64_t credit;
    /* The weight of its last command, which is the estimate for the next one. */
    uint32_t last_weight;
    /* The mean size of the bodies in its last delivery. */
    uint32_t message_bytes;
    uint32_t large_bytes; /* its part of line->large_bytes */
    /* The size of the large frame for which it has reserved memory, or 0. */
    uint32_t reserved;
    uint64_t reserved_step;
    /* The period in which the account was last counted as modest, or 0. */
    uint64_t modest_period;
    /* The last period in which its load was not small, or 0. */
    uint64_t busy_period;
    /* Since when the account has been waiting without any response, or 0. */
    int64_t silent_us;
    /* When it last began to wait in a line. */
    int64_t waits_since_us;
    /* It has waited for the log for SHARE_PING_US, and on_late was called. */
    bool late;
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
    /* Called once in a wait for the log, when the client will send a ping. It may be NULL. */
    void (*on_late)(struct share_account *a);
    /* This is SHARE_WINDOW_MAX, unless a test lowers it. */
    uint32_t window_max;
    uint32_t window;
    /* The load of each kind for which the disk has space. */
    uint64_t load_max;
    uint64_t heavy_load;
    uint64_t light_load;
    uint32_t loaded; /* accounts with a load */
    struct share_line for_log;
    struct share_line for_memory;
    struct share_line overdue;
    uint32_t waiting;              /* accounts in the three lines */
    struct share_account *serving; /* The account whose turn it is, or NULL. */
    uint64_t step;                 /* The current time, in units of SHARE_STEP_US. */
    /* The bytes that were reserved in this step and in the previous one. */
    uint64_t reserved[2];
    /* The step in which overdue accounts were last searched for. */
    uint64_t checked_step;
    int64_t timed_us; /* when the timed command was proposed; 0 = there is none */
    bool limiting;    /* an account has waited for the log in this round */
    /* For this many more rounds, heavy requests go one at a time to measure the floor. */
    uint32_t probe_rounds;
    uint64_t period; /* The number of the current period. */
    /* The number of modest accounts in this period and in the previous one. */
    uint32_t modest[2];
    /* The largest load of any account in the same two periods. */
    uint64_t peak[2];
    int64_t period_us; /* when the present period began */
    /* The shortest time that a command took in this period and in the previous one. */
    int64_t floor_us[2];
};

void share_init(struct share *s, int64_t (*now_us)(void));
/* Call this when the connection ends. Its open tickets must still be passed to share_settle, with
 * a NULL account. */
void share_leave(struct share *s, struct share_account *a);

/* The state can grow by this much before the node must stop. */
void share_set_space(struct share *s, uint64_t left_bytes);

/* ---- commands ---- */

uint32_t share_weight(uint32_t records, size_t bytes);
/* The weight of a receive of `count` messages, assuming that they are as large as the account's
 * previous ones. */
uint32_t share_claim_weight(const struct share_account *a, uint32_t count);
/* A command was proposed. `a` is NULL when its connection has ended. */
struct share_ticket share_charge(struct share *s, struct share_account *a,
                                 uint32_t weight);
/* The ticket's command has ended. `applied` is false if the command was lost or never logged. */
void share_settle(struct share *s, struct share_account *a, struct share_ticket ticket,
                  bool applied);

/* ---- frames ---- */

/* Whether the rest of an incomplete frame of this length may be read. If not, the account joins
 * the line for memory. */
bool share_may_read(struct share *s, struct share_account *a, uint32_t frame_bytes);
/* Whether the account may now propose a command of any weight. */
bool share_has_turn(const struct share *s, const struct share_account *a);
/* Whether it may propose one of this weight without its turn. */
bool share_is_light(const struct share *s, const struct share_account *a,
                    uint32_t weight);
/* Call this if neither is so, and the account is not overdue. It joins the line for the log. */
void share_wait(struct share *s, struct share_account *a, uint32_t frame_bytes);
/* The frame was handled, which ends its reservation. */
void share_frame_done(struct share *s, struct share_account *a);

/* What a request adds to the stored data. */
enum share_growth {
    SHARE_ADDS_NOTHING,
    SHARE_ADDS_DATA,
    SHARE_MULTIPLIES_DATA /* Far more than its frame, so the bound on waiting bytes does not bound it. */
};

/* Whether to reject this request of an overdue account: one that adds data while the load takes all
 * the space, one that multiplies data while the window is full, or a large one while more bytes are
 * waiting than the log would queue. */
bool share_sheds(const struct share *s, const struct share_account *a, size_t bytes,
                 enum share_growth growth);

/* How long a request that was shed should pause. It grows with the time that it has waited. */
uint32_t share_retry_ms(const struct share *s, const struct share_account *a);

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
