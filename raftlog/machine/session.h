/* session.h: producer sessions: a resend after a lost answer finds the first result.
 *
 * A session (16 bytes chosen by the client) has an epoch; opening it again raises the
 * epoch, fences the former holder and starts the numbering anew. Each send carries a
 * number; the results of the last LIMIT_SESSION_WINDOW numbers are kept. Numbers may
 * be missing (a request can be refused before it reaches the log) and may arrive in
 * any order within the window.
 *
 * `session`, key: the 16 bytes of the session; value:
 *      0  u64  internal number
 *      8  u32  epoch
 *     12  u32  reserved (0)
 *     16  i64  opened
 *     24  i64  last used
 *     32  i64  filed (time of its chore record)
 *     40  u64  highest sequence
 *   and only if it has an owner (session_share.h, level 7):
 *     48  u64  owner
 *     56  u64  bytes of its results
 *     64  u64  the highest sequence whose result may have been deleted early
 *
 * `sent`, key: internal number u64, sequence u64; value:
 *      0  i64  stamp
 *      8  u16  kind << 12 | count
 *     10       `count` results; of a transaction: see tx.c; of a send or a publish:
 *              0  u8   status (wire number)
 *              1  u8   state and SENT_... bits
 *              2  u64  id
 *             10  i64  due
 *             18  i64  sent, only if SENT_BEFORE says so
 *
 * `due`, queue 0, lane CHORE, time, internal number; value: the 16 bytes of the
 *     session. When it fires, a session that was used since is filed again, one that
 *     was not is forgotten, one that was superseded or closed loses what it remembered. */
#ifndef HF_RAFTLOG_SESSION_H
#define HF_RAFTLOG_SESSION_H

#include "raftlog/machine/admission/session_share.h"

#define SESSION_ID_BYTES 16u
#define SENT_KEY_BYTES 16u
#define SESSION_BYTES 48u
#define SESSION_OWNED_BYTES 72u
/* From level 3 on, results that have left the window are removed only when the highest number
 * reaches a multiple of this. Until then they are stored, and nothing reads them. */
#define SESSION_TRIM_STEP 32u

struct session {
    uint8_t id[SESSION_ID_BYTES];
    uint64_t number;
    uint32_t epoch;
    int64_t opened_ms;
    int64_t used_ms;
    int64_t filed_ms;
    uint64_t highest; /* sequence */
    uint64_t owner;
    uint64_t result_bytes; /* It is exact only if there is an owner. */
    uint64_t forgotten;    /* The results up to this sequence number are no longer kept. */
};

/* Returns false if no session has this id. */
bool session_load(struct machine *m, struct slice id, struct session *session);
struct slice sent_key(uint8_t key[SENT_KEY_BYTES], uint64_t number, uint64_t sequence);

/* What a numbered request carries. */
struct session_number {
    struct slice session; /* data NULL: it is not numbered */
    uint32_t epoch;
    uint64_t sequence;
};

/* Whose results are remembered under a number. Stored. */
enum session_kind { SESSION_SEND = 0, SESSION_TX = 1, SESSION_PUBLISH = 2, SESSION_PREPARE = 3 };

#define SESSION_COUNT_MAX 4095u

/* The form alone; HF_OK or refused. */
int session_check(struct machine *m, const struct session_number *n,
                  struct op_error *error);

/* May this request go on? HF_OK; then `results` are those that are remembered of it,
 * data NULL when there are none. They are of this kind, `count` items, stamped at_ms,
 * and borrowed until the next write. Otherwise the status, with `error` filled. */
struct session_results {
    struct slice items;
    uint32_t count;
    int64_t at_ms;
};

int session_begin(struct machine *m, const struct session_number *n,
                  enum session_kind kind, struct session *session,
                  struct session_results *results, struct op_error *error);

/* Are results remembered under this number? Then whatever has changed since (a queue may
 * be gone), a repeat is answered with them. Under an older epoch: no. */
bool session_knows(struct machine *m, const struct session_number *n);

/* The sends of a merged command have one session, whose record is stored once, when this is turned
 * off. Until then, only session_load sees its changes. */
void session_defer_writes(struct machine *m, bool defers);

/* Used, and nothing to be remembered: a resend tries again. */
void session_touch(struct machine *m, struct session *session);
/* Room for `len` bytes of `count` results, to be filled before the next call; NULL
 * after a failure. */
uint8_t *session_keep(struct machine *m, struct session *session, uint64_t sequence,
                      enum session_kind kind, uint32_t count, uint32_t len);

/* The results of a send or publish, from what is remembered, and into it. Nothing is remembered
 * when every entry was refused. */
void session_read_sent(struct machine *m, const struct session_results *from,
                       struct op_send_reply *reply);
void session_keep_sent(struct machine *m, struct session *session, uint64_t sequence,
                       enum session_kind kind, const struct op_send_reply *reply);

/* The owner in a record of `session`, or 0, and what the session adds to its share. */
uint64_t session_owner_of_record(struct slice value, struct session_share *share);

/* Chores that are due: at most `budget` records. Returns how many. */
uint32_t session_sweep(struct machine *m, uint32_t budget);

#endif
