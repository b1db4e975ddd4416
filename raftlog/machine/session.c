/* session.c: producer sessions. */
#include "raftlog/machine/session.h"

#include "proto/check.h"
#include "proto/planted.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/apply.h"
#include "proto/bytes.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

#define SENT_HEAD_BYTES  10u
#define SENT_ENTRY_BYTES 18u
#define SENT_STATE       0x0fu
#define SENT_REPLACED    0x40u
#define SENT_BEFORE      0x80u /* a duplicate: it was sent at another time */

static int64_t units_of(uint64_t result_bytes)
{
    return (int64_t)(result_bytes / SESSION_SHARE_UNIT_BYTES);
}

uint64_t session_owner_of_record(struct slice value, struct session_share *share)
{
    if (value.len != SESSION_OWNED_BYTES) {
        return 0;
    }
    share->producers = 1;
    share->result_units = units_of(bytes_get_u64(value.data + 56));
    return bytes_get_u64(value.data + 48);
}

static void set_result_bytes(struct machine *m, struct session *session, uint64_t bytes)
{
    const int64_t units = units_of(bytes) - units_of(session->result_bytes);

    session_share_add(m, session->owner, (struct session_share){.result_units = units});
    session->result_bytes = bytes;
}

/* Its results may remain until a chore deletes them. */
static void session_delete(struct machine *m, struct session *session)
{
    set_result_bytes(m, session, 0);
    session_share_add(m, session->owner, (struct session_share){.producers = -1});
    (void)store_delete(m->store, TREE_SESSION, slice_of(session->id, SESSION_ID_BYTES));
    m->sessions--;
}

bool session_load(struct machine *m, struct slice id, struct session *session)
{
    const struct deferred_session *deferred = &m->deferred_session;
    struct slice value = slice_of(deferred->value, deferred->len);

    if ((value.len == 0 || !slice_equal(id, slice_of(deferred->id, SESSION_ID_BYTES))) &&
        !store_get(m->store, TREE_SESSION, id, &value)) {
        return false;
    }
    if (value.len != SESSION_BYTES && value.len != SESSION_OWNED_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    memcpy(session->id, id.data, SESSION_ID_BYTES);
    session->number = bytes_get_u64(value.data);
    session->epoch = bytes_get_u32(value.data + 8);
    session->opened_ms = bytes_get_i64(value.data + 16);
    session->used_ms = bytes_get_i64(value.data + 24);
    session->filed_ms = bytes_get_i64(value.data + 32);
    session->highest = bytes_get_u64(value.data + 40);
    session->owner = session->result_bytes = session->forgotten = 0;
    if (value.len == SESSION_OWNED_BYTES) {
        session->owner = bytes_get_u64(value.data + 48);
        session->result_bytes = bytes_get_u64(value.data + 56);
        session->forgotten = bytes_get_u64(value.data + 64);
    }
    return true;
}

static void write_deferred(struct machine *m)
{
    struct deferred_session *deferred = &m->deferred_session;

    if (deferred->len != 0) {
        store_put(m->store, TREE_SESSION, slice_of(deferred->id, SESSION_ID_BYTES),
                  slice_of(deferred->value, deferred->len));
        deferred->len = 0;
    }
}

void session_defer_writes(struct machine *m, bool defers)
{
    m->deferred_session.is_active = defers;
    write_deferred(m);
}

static void session_store(struct machine *m, const struct session *session)
{
    struct deferred_session *deferred = &m->deferred_session;
    uint8_t *value = deferred->value;

    _Static_assert(sizeof deferred->value == SESSION_OWNED_BYTES, "it holds any record");
    CHECK(deferred->len == 0 || memcmp(deferred->id, session->id, SESSION_ID_BYTES) == 0);
    memcpy(deferred->id, session->id, SESSION_ID_BYTES);
    deferred->len = session->owner != 0 ? SESSION_OWNED_BYTES : SESSION_BYTES;
    bytes_put_u64(value, session->number);
    bytes_put_u32(value + 8, session->epoch);
    bytes_put_u32(value + 12, 0);
    bytes_put_i64(value + 16, session->opened_ms);
    bytes_put_i64(value + 24, session->used_ms);
    bytes_put_i64(value + 32, session->filed_ms);
    bytes_put_u64(value + 40, session->highest);
    bytes_put_u64(value + 48, session->owner);
    bytes_put_u64(value + 56, session->result_bytes);
    bytes_put_u64(value + 64, session->forgotten);
    if (!deferred->is_active) {
        write_deferred(m);
    }
}

static void session_file(struct machine *m, struct session *session, int64_t due_ms)
{
    uint8_t key[DUE_KEY_BYTES];

    session->filed_ms = due_ms;
    store_put(m->store, TREE_DUE, due_key(key, 0, LANE_CHORE, due_ms, session->number),
              slice_of(session->id, SESSION_ID_BYTES));
    machine_expect_chore(m, &m->session_due_ms, due_ms);
}

static void session_unfile(struct machine *m, const struct session *session)
{
    struct slice value;

    if (due_find(m, 0, LANE_CHORE, session->filed_ms, session->number, &value)) {
        store_drop(m->store, TREE_DUE);
    }
}

int check_session_open(struct machine *m, const struct op_session_open *op,
                       struct op_error *error)
{
    struct slice value;

    if (op->session.data == NULL || op->session.len != SESSION_ID_BYTES) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "session",
                      "a session id must be 16 bytes");
    }
    if (bytes_are_zero(op->session.data, SESSION_ID_BYTES)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "session",
                      "a session id must not be all zero: use 16 random bytes");
    }
    if (STEP_REACHED(MOST_SESSIONS, m->sessions) &&
        !store_get(m->store, TREE_SESSION, op->session, &value)) {
        return refuse(&m->arena, error, HF_E_RATE_LIMITED, "session",
                      "the limit of %u producer sessions is reached: close idle "
                      "producers",
                      m->sessions);
    }
    return op->user.data == NULL || store_get(m->store, TREE_SESSION, op->session, &value)
               ? HF_OK
               : session_share_check_producer(m, op->user, error);
}

/* From level 4 on, a new session counts on from its internal number, which no earlier epoch
 * exceeds. So an id that is opened again after a close never gets an epoch that it had before,
 * and nothing needs to be stored about closed sessions. Epochs wrap from UINT32_MAX to 1. */
static uint32_t next_epoch(const struct machine *m, const struct session *session)
{
    if (m->level < 4) {
        return session->epoch + 1;
    }
    return (uint32_t)((session->epoch != 0 ? session->epoch : session->number - 1) %
                      UINT32_MAX) +
           1;
}

void apply_session_open(struct machine *m, const struct apply *a)
{
    const struct op_session_open *op = &a->request->session_open;
    struct op_reply *reply = a->reply;
    struct session session = {0};

    if (check_session_open(m, op, &reply->error) != HF_OK) {
        return;
    }
    if (session_load(m, op->session, &session)) {
        /* What the former holder was remembered for is swept under its number, from
         * now on. */
        session_unfile(m, &session);
        session_file(m, &session, m->now_ms);
        set_result_bytes(m, &session, 0);
        session.forgotten = 0;
    } else {
        memcpy(session.id, op->session.data, SESSION_ID_BYTES);
        m->sessions++;
        session.owner = session_share_owner(m, op->user);
        session_share_add(m, session.owner, (struct session_share){.producers = 1});
    }
    session.number = m->next_session++;
    session.epoch = next_epoch(m, &session);
    session.opened_ms = m->now_ms;
    session.used_ms = m->now_ms;
    session.highest = 0;
    session_file(m, &session, m->now_ms + LIMIT_SESSION_IDLE_MS);
    session_store(m, &session);

    reply->session_open.epoch = session.epoch;
    reply->session_open.next_sequence = 1;
    m->chain = machine_mix(m->chain, ((uint64_t)session.epoch << 32) ^ session.number);
}

struct slice sent_key(uint8_t key[16], uint64_t number, uint64_t sequence)
{
    bytes_put_u64(key, number);
    bytes_put_u64(key + 8, sequence);
    return slice_of(key, 16);
}

int session_check(struct machine *m, const struct session_number *n,
                  struct op_error *error)
{
    if (n->session.data != NULL && (n->session.len != SESSION_ID_BYTES ||
                                    n->sequence == 0 || n->sequence > INT64_MAX)) {
        return refuse(
            &m->arena, error, HF_E_INVALID_ARGUMENT, "sequence",
            "an idempotent request needs a 16-byte session id and a sequence number "
            "of at least 1");
    }
    return HF_OK;
}

static int read_results(struct machine *m, struct slice value, enum session_kind kind,
                        struct session_results *results, struct op_error *error)
{
    unsigned word;

    if (value.len < SENT_HEAD_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return HF_E_CORRUPT;
    }
    word = bytes_get_u16(value.data + 8);
    if (word >> 12 != (unsigned)kind) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "sequence",
                      "this sequence number was used for another kind of request: "
                      "give each request its own number");
    }
    results->at_ms = bytes_get_i64(value.data);
    results->count = word & SESSION_COUNT_MAX;
    results->items =
        slice_of(value.data + SENT_HEAD_BYTES, value.len - SENT_HEAD_BYTES);
    return HF_OK;
}

int session_begin(struct machine *m, const struct session_number *n,
                  enum session_kind kind, struct session *session,
                  struct session_results *results, struct op_error *error)
{
    struct slice value;
    uint8_t key[16];

    memset(results, 0, sizeof *results);
    if (!session_load(m, n->session, session)) {
        return refuse(
            &m->arena, error, HF_E_SEQUENCE_TOO_OLD, "session",
            "the producer session is unknown, closed, or expired after %d minutes without "
            "use: open it again",
            LIMIT_SESSION_IDLE_MS / 60000);
    }
    if (n->epoch != session->epoch) {
        return refuse(
            &m->arena, error, HF_E_INVALID_ARGUMENT, "epoch",
            n->epoch < session->epoch
                ? "a newer epoch holds this session: another producer opened it"
                : "this epoch of the session was never opened");
    }
    if (STEP_HIT(SESSION_WINDOW, n->sequence + STEP(SESSION_WINDOW) <= session->highest)) {
        return refuse(&m->arena, error, HF_E_SEQUENCE_TOO_OLD, "sequence",
                      "results are kept only for the last %u sequence numbers of a "
                      "session",
                      STEP(SESSION_WINDOW));
    }
    if (n->sequence <= session->forgotten) {
        return refuse(&m->arena, error, HF_E_SEQUENCE_TOO_OLD, "sequence",
                      "this result was forgotten early, because the producer sessions "
                      "of this user remember more than %u MiB: use fewer producers",
                      SESSION_SHARE_RESULT_BYTES >> 20);
    }
    if (n->sequence > session->highest ||
        !store_get(m->store, TREE_SENT, sent_key(key, session->number, n->sequence),
                   &value) ||
        (PLANTED(session_dropped) && bytes_get_i64(value.data) < m->grace_ms)) {
        return store_status(m->store); /* not read is not the same as not there */
    }
    return read_results(m, value, kind, results, error);
}

/* Returns the bytes of the results that it has deleted. */
static uint64_t window_move(struct machine *m, struct session *session, uint64_t sequence)
{
    const uint32_t window = session_share_window(m, session->owner);
    const uint64_t low = sequence >= window ? sequence - window : 0;
    struct slice key;
    struct slice value;
    uint8_t from[16];
    bool later = m->level >= 3 &&
                 sequence / SESSION_TRIM_STEP == session->highest / SESSION_TRIM_STEP;
    uint64_t bytes = 0;
    bool more;

    session->highest = sequence;
    if (window < STEP(SESSION_WINDOW)) {
        session->forgotten = low > session->forgotten ? low : session->forgotten;
        later = false;
    }
    if (low == 0 || later) {
        return 0;
    }
    more = store_seek(m->store, TREE_SENT, sent_key(from, session->number, 0), &key,
                      &value);
    /* A sender that skips numbers can leave a whole window behind. No lookup reaches those
     * results, so a later send or the end of the session may delete them. */
    for (uint32_t deleted = 0;
         more && bytes_get_u64(key.data) == session->number &&
         bytes_get_u64(key.data + 8) <= low &&
         (deleted < SESSION_TRIM_STEP || allowance_take(m, 1));
         deleted++) {
        bytes += key.len + value.len;
        store_drop(m->store, TREE_SENT);
        more = store_next(m->store, TREE_SENT, &key, &value);
    }
    return bytes;
}

bool session_knows(struct machine *m, const struct session_number *n)
{
    struct session session;
    struct slice value;
    uint8_t key[16];

    return n->session.len == SESSION_ID_BYTES && session_load(m, n->session, &session) &&
           session.epoch == n->epoch && n->sequence <= session.highest &&
           n->sequence + STEP(SESSION_WINDOW) > session.highest &&
           n->sequence > session.forgotten &&
           store_get(m->store, TREE_SENT, sent_key(key, session.number, n->sequence),
                     &value);
}

void session_touch(struct machine *m, struct session *session)
{
    session->used_ms = m->now_ms;
    session_store(m, session);
}

uint8_t *session_keep(struct machine *m, struct session *session, uint64_t sequence,
                      enum session_kind kind, uint32_t count, uint32_t len)
{
    uint64_t bytes = session->result_bytes + SENT_KEY_BYTES + SENT_HEAD_BYTES + len;
    uint8_t key[16];
    uint8_t *at;

    CHECK(count > 0 && count <= SESSION_COUNT_MAX);
    if (sequence > session->highest) {
        bytes -= window_move(m, session, sequence);
    }
    if (session->owner != 0) {
        set_result_bytes(m, session, bytes);
    }
    session_touch(m, session);
    at = store_put_space(m->store, TREE_SENT, sent_key(key, session->number, sequence),
                         SENT_HEAD_BYTES + len, false);
    if (at == NULL) {
        return NULL;
    }
    bytes_put_i64(at, m->now_ms);
    bytes_put_u16(at + 8, (uint16_t)((unsigned)kind << 12 | count));
    return at + SENT_HEAD_BYTES;
}

/* ---- results of sends ---- */

void session_read_sent(struct machine *m, const struct session_results *from,
                       struct op_send_reply *reply)
{
    const uint8_t *at = from->items.data;
    const uint8_t *end = at + from->items.len;

    reply->results = apply_array(m, from->count, sizeof *reply->results);
    if (reply->results == NULL) {
        return;
    }
    reply->count = from->count;
    for (uint32_t i = 0; i < from->count; i++) {
        struct op_send_result *r = &reply->results[i];
        uint32_t len = SENT_ENTRY_BYTES;
        int64_t sent_ms = from->at_ms;

        if (end - at >= (ptrdiff_t)len && (at[1] & SENT_BEFORE) != 0) {
            len += 8;
        }
        if (end - at < (ptrdiff_t)len) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        if (len > SENT_ENTRY_BYTES) {
            sent_ms = bytes_get_i64(at + SENT_ENTRY_BYTES);
        }
        r->error.status = status_from_wire(at[0]);
        if (r->error.status == HF_OK) {
            r->state = (enum message_state)(at[1] & SENT_STATE);
            r->id = machine_message_id(m, sent_ms, bytes_get_u64(at + 2));
            r->due_ms = bytes_get_i64(at + 10);
            r->duplicate = true;
            r->replaced = (at[1] & SENT_REPLACED) != 0;
        }
        at += len;
    }
}

void session_keep_sent(struct machine *m, struct session *session, uint64_t sequence,
                       enum session_kind kind, const struct op_send_reply *reply)
{
    uint32_t len = reply->count * SENT_ENTRY_BYTES;
    uint32_t accepted = 0;
    uint8_t *at;

    for (uint32_t i = 0; i < reply->count; i++) {
        accepted += reply->results[i].error.status == HF_OK;
        len += reply->results[i].duplicate ? 8 : 0;
    }
    if (accepted == 0) {
        session_touch(m, session);
        return;
    }
    at = session_keep(m, session, sequence, kind, reply->count, len);
    for (uint32_t i = 0; at != NULL && i < reply->count; i++) {
        const struct op_send_result *r = &reply->results[i];

        at[0] = (uint8_t)-r->error.status;
        at[1] = (uint8_t)((unsigned)r->state | (r->replaced ? SENT_REPLACED : 0) |
                          (r->duplicate ? SENT_BEFORE : 0));
        bytes_put_u64(at + 2, r->id.low);
        bytes_put_i64(at + 10, r->due_ms);
        at += SENT_ENTRY_BYTES;
        if (r->duplicate) {
            bytes_put_i64(at, (int64_t)(r->id.high >> 16));
            at += 8;
        }
    }
}

/* ---- forgetting ---- */

/* Delete what is remembered under a number; false when the budget ended first. */
static bool forget_results(struct machine *m, uint64_t number, uint32_t *budget)
{
    struct slice key;
    struct slice value;
    uint8_t from[16];
    bool more =
        store_seek(m->store, TREE_SENT, sent_key(from, number, 0), &key, &value);

    while (more && bytes_get_u64(key.data) == number) {
        if (*budget == 0) {
            return false;
        }
        --*budget;
        store_drop(m->store, TREE_SENT);
        more = store_next(m->store, TREE_SENT, &key, &value);
    }
    return true;
}

int check_session_close(struct machine *m, const struct op_session_close *op,
                        struct op_error *error)
{
    if (op->session.len != SESSION_ID_BYTES ||
        bytes_are_zero(op->session.data, SESSION_ID_BYTES)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "session",
                      "a session id must be 16 bytes, not all zero");
    }
    return HF_OK;
}

void apply_session_close(struct machine *m, const struct apply *a)
{
    const struct op_session_close *op = &a->request->session_close;
    uint32_t budget = STEP(CLOSE_RESULTS);
    struct session session;

    if (check_session_close(m, op, &a->reply->error) != HF_OK ||
        !session_load(m, op->session, &session) || session.epoch != op->epoch) {
        return;
    }
    session_unfile(m, &session);
    if (STEP_HIT(CLOSE_RESULTS, !forget_results(m, session.number, &budget))) {
        session_file(m, &session, m->now_ms);
    }
    session_delete(m, &session);
    m->chain = machine_mix(m->chain, session.number);
}

static void chore_one(struct machine *m, int64_t due_ms, uint64_t number,
                      struct slice id, uint32_t *budget)
{
    struct session session;
    uint8_t copy[SESSION_ID_BYTES];
    struct slice value;
    bool current;
    bool finished;

    CHECK(id.len == SESSION_ID_BYTES);
    memcpy(copy, id.data, sizeof copy);
    current = session_load(m, slice_of(copy, sizeof copy), &session) &&
              session.number == number;
    const int64_t end_ms = current ? seen_time_end_of(MACHINE_GAPS(m, gap_ends_session),
                                                      session.used_ms, LIMIT_SESSION_IDLE_MS)
                                   : m->now_ms;

    if (end_ms > m->now_ms && !PLANTED(session_forgotten_early)) {
        session_unfile(m, &session);
        session_file(m, &session, end_ms);
        session_store(m, &session);
        --*budget;
        return;
    }
    finished = forget_results(m, number, budget) && *budget > 0;
    /* A session that outlives some of its results would store a repeated send again. */
    if (current && (finished || m->level >= 6)) {
        session_delete(m, &session);
    }
    if (!finished) {
        return;
    }
    --*budget;
    if (due_find(m, 0, LANE_CHORE, due_ms, number, &value)) {
        store_drop(m->store, TREE_DUE);
    }
}

uint32_t session_sweep(struct machine *m, uint32_t budget)
{
    uint32_t left = budget;
    int64_t due_ms;
    uint64_t number;
    struct slice id;

    if (m->session_due_ms > m->now_ms) {
        return 0;
    }
    m->session_due_ms = INT64_MAX;
    while (due_first(m, 0, LANE_CHORE, 0, 0, &due_ms, &number, &id)) {
        if (due_ms > m->now_ms || left == 0) {
            machine_expect_chore(m, &m->session_due_ms, due_ms);
            break;
        }
        chore_one(m, due_ms, number, id, &left);
    }
    return budget - left;
}
