/* client_session.c: the producer session and the numbers of sends.
 *
 * NONE --a send wants a number--> OPENING --answer--> OPEN --forgotten--> NONE
 *                                   `--none left--> REFUSED --after a pause--> NONE
 *
 * While it is REFUSED, sends go out without a number.
 *
 * A send takes its number when it is first written and keeps it (I2), unless the
 * cluster has forgotten the session before it can have been stored.
 *
 * New sends wait while an unanswered number is about to leave the cluster's window. They do
 * not wait for a send that was rejected and is backing off, because one full queue would
 * then stop the sends to all others. */
#include "proto/client/client.h"
#include "proto/clock.h"
#include "proto/planted.h"

#include <string.h>

#define SESSION_RETRY_MS 1000
/* In a forgotten session, a send whose connection breaks would have an unknown outcome. */
#define SESSION_IDLE_MS (LIMIT_SESSION_IDLE_MS / 2)

static void set_number(struct client_call *call, uint32_t epoch, uint64_t sequence);
static void on_session(struct client_call *call, const struct hf_error *error,
                       const struct op_reply *reply, struct client_answer *kept);

static void open_session(struct hf_client *c)
{
    struct client_call *call = client_call_new(OP_SESSION_OPEN);

    if (call == NULL) {
        c->scan_ms = client_now_ms() + FINDER_PACE_MS; /* then it is tried again */
        return;
    }
    c->session_generation++;
    c->session_state = SESSION_OPENING;
    call->request.session_open.session = slice_of(call->session, sizeof call->session);
    call->read = true; /* nobody waits for its outcome but the sends behind it */
    call->done = on_session;
    call->ctx = c;
    client_begin(c, call);
}

void client_name_session(struct hf_client *c, struct client_call *call)
{
    if (call->done != on_session) {
        return;
    }
    if (!c->session_given) {
        client_random(c->session);
    }
    memcpy(call->session, c->session, sizeof call->session);
}

/* A limit on the request rate says when it passes, and gets one retry. */
bool client_is_out_of_sessions(const struct client_call *call, const struct op_error *error)
{
    return call->done == on_session && error->status == HF_E_RATE_LIMITED &&
           (slice_equal(error->element, slice_text("session")) || error->retry_after_ms == 0 ||
            call->tries > 0);
}

static void send_unnumbered(struct client_call *call)
{
    call->numbered = call->gathers = false;
    set_number(call, 0, 0);
}

static void on_session(struct client_call *call, const struct hf_error *error,
                       const struct op_reply *reply, struct client_answer *kept)
{
    struct hf_client *c = call->ctx;
    struct client_call *send;

    (void)kept; /* it is not that kind of call */
    if (error->status == HF_OK) {
        c->session_state = SESSION_OPEN;
        c->epoch = reply->session_open.epoch;
        c->next_sequence = reply->session_open.next_sequence;
        c->oldest_sequence = c->next_sequence;
        return;
    }
    c->session_state = SESSION_NONE;
    if (error->status == HF_E_CLOSED || error->unreachable) {
        return; /* the sends have time limits of their own */
    }
    if (error->status == HF_E_RATE_LIMITED && !PLANTED(client_needs_session)) {
        c->session_state = SESSION_REFUSED;
        c->session_retry_ms =
            PLANTED(client_stays_unnumbered) ? INT64_MAX : client_now_ms() + SESSION_RETRY_MS;
    }
    for (send = c->waiting.first; send != NULL; send = send->next) {
        if (!send->numbered || send->generation != 0) {
            continue;
        }
        if (c->session_state == SESSION_REFUSED) {
            send_unnumbered(send);
        } else { /* it ends at the next scan. Not here: a caller may be walking the list */
            send->refusal = *error;
            send->deadline_ms = 0;
            c->scan_ms = 0;
        }
    }
}

bool client_close_request(const struct hf_client *c, struct op_request *request)
{
    *request = (struct op_request){
        .op = OP_SESSION_CLOSE,
        .session_close = {.session = slice_of(c->session, sizeof c->session),
                          .epoch = c->epoch}};
    return c->session_state == SESSION_OPEN && !c->session_given &&
           !PLANTED(client_keeps_session);
}

/* Sends, publishes and transactions share the numbers of a session. */
static void set_number(struct client_call *call, uint32_t epoch, uint64_t sequence)
{
    struct slice session =
        call->numbered ? slice_of(call->session, sizeof call->session) : (struct slice){0};

    if (call->request.op == OP_PUBLISH) {
        call->request.publish.session = session;
        call->request.publish.epoch = epoch;
        call->request.publish.sequence = sequence;
    } else if (call->request.op == OP_TOPIC_PREPARE) {
        call->request.topic_prepare.session = session;
        call->request.topic_prepare.epoch = epoch;
        call->request.topic_prepare.sequence = sequence;
    } else if (call->request.op == OP_TX) {
        call->request.tx.session = session;
        call->request.tx.epoch = epoch;
        call->request.tx.sequence = sequence;
    } else {
        call->request.send.session = session;
        call->request.send.epoch = epoch;
        call->request.send.sequence = sequence;
    }
}

/* The oldest number of this session that has no answer yet. */
static uint64_t oldest_in(const struct hf_client *c, const struct client_list *list,
                          uint64_t oldest)
{
    const struct client_call *call;

    for (call = list->first; call != NULL; call = call->next) {
        if (call->numbered && !call->unstored &&
            call->generation == c->session_generation &&
            call->sequence < oldest) {
            oldest = call->sequence;
        }
    }
    return oldest;
}

/* A rejected send is due again. It keeps its number if that is still in the window, and
 * otherwise gives it up. False: it cannot, and ends with its rejection at the next scan. */
static bool resume_unstored(struct hf_client *c, struct client_call *call)
{
    bool current = call->generation == c->session_generation;

    if (current && c->next_sequence - call->sequence > CLIENT_SEQUENCE_LAG) {
        if (call->doubt) { /* I2: its first attempt might yet have arrived */
            call->deadline_ms = c->scan_ms = 0;
            return false;
        }
        call->generation = 0;
    } else if (current && call->sequence < c->oldest_sequence) {
        c->oldest_sequence = call->sequence;
    }
    call->unstored = false;
    return true;
}

/* A session that the caller has named is kept, because opening it again would fence another producer. */
static void drop_idle_session(struct hf_client *c)
{
    const int64_t now_ms = clock_wall_ms();

    if (c->session_state == SESSION_OPEN && !c->session_given &&
        now_ms - c->session_used_ms > SESSION_IDLE_MS) {
        c->session_state = SESSION_NONE;
    }
    c->session_used_ms = now_ms;
}

/* Give a send its number. False: it has to wait for the session, or for older sends. */
bool client_number_send(struct hf_client *c, struct client_call *call)
{
    if (call->unstored && !resume_unstored(c, call)) {
        return false;
    }
    if (call->generation != 0 && !PLANTED(client_new_number)) {
        return true;
    }
    if (c->session_state == SESSION_REFUSED && client_now_ms() < c->session_retry_ms) {
        send_unnumbered(call);
        return true;
    }
    drop_idle_session(c);
    if (c->session_state == SESSION_NONE || c->session_state == SESSION_REFUSED) {
        open_session(c);
    }
    if (c->session_state != SESSION_OPEN) {
        return false;
    }
    if (c->next_sequence - c->oldest_sequence >= CLIENT_SEQUENCE_LAG &&
        !PLANTED(client_outruns_window)) {
        uint64_t oldest = oldest_in(c, &c->waiting, c->next_sequence);

        c->oldest_sequence = oldest_in(c, &c->flying, oldest);
        if (c->next_sequence - c->oldest_sequence >= CLIENT_SEQUENCE_LAG) {
            return false;
        }
    }
    memcpy(call->session, c->session, sizeof call->session);
    call->generation = c->session_generation;
    call->sequence = c->next_sequence++;
    set_number(call, c->epoch, call->sequence);
    return true;
}

/* The session is no longer known. A send that certainly was not stored takes a number
 * of a new one; false for one that may have been. */
bool client_renumber_send(struct hf_client *c, struct client_call *call)
{
    if ((call->doubt && !PLANTED(client_renumbers_in_doubt)) || call->renumbered >= CLIENT_RENUMBER_MAX) {
        return false;
    }
    if (call->generation == c->session_generation && c->session_state == SESSION_OPEN) {
        c->session_state = SESSION_NONE;
    }
    call->generation = 0;
    call->renumbered++;
    return true;
}
