/* dispatch_inside.h: requests on their way, as the files of this folder and of inspect/ see
 * them. Nobody else includes this. */
#ifndef HF_BROKER_DAEMON_REQUEST_DISPATCH_INSIDE_H
#define HF_BROKER_DAEMON_REQUEST_DISPATCH_INSIDE_H

#include "broker/base/throttle.h"
#include "broker/daemon/inspect/inspect.h"
#include "broker/daemon/request/attempts.h"
#include "broker/daemon/request/audit.h"
#include "broker/daemon/request/dispatch.h"
#include "broker/daemon/request/job_watch.h"
#include "broker/daemon/request/lease_watch.h"
#include "broker/daemon/request/merge.h"
#include "broker/daemon/request/rejected.h"

/* What one request may decode to: LIMIT_BATCH entries of a send are the largest. */
#define DISPATCH_ARENA_BYTES (8u << 20)

/* Advice with a retriable refusal. */
#define RETRY_BUSY_MS 100
#define RETRY_FULL_MS 1000

struct request {
    struct dispatch *dispatch;
    struct dispatch_session *session; /* NULL once it is closed */
    struct request *prev;
    struct request *next;
    uint64_t id;
    uint64_t start_ns;
    struct request *next_in_doubt; /* the next read that waits for a majority */
    int64_t doubt_ms; /* since when, by raftlog_clock_ms */
    uint64_t after_term; /* of a NODE_STATUS */
    bool in_doubt; /* it waits for a majority, or for the next leader (handover.c) */
    struct turn_waiter turn; /* of a read that has waited, and is now to be answered */
    enum op_code op;
    struct share_ticket ticket; /* while its command is in the log */
    uint8_t (*settled)[RECEIPT_BYTES]; /* receipts to forget when it succeeds; NULL = none */
    uint32_t settled_count;
    /* OP_SETTLE: the credit that it has added to a subscription, and that subscription's id. */
    uint32_t credit;
    uint64_t credited_id;
    char *audit; /* what is written when it is answered; NULL = nothing */
    struct destinations *destinations; /* of its messages; may be NULL */
};

/* A request that stands in line. */
struct waiting {
    struct request request;
    struct waiter waiter;
};

/* A receive keeps its field map for later claims. */
struct receive {
    struct request request; /* begins as struct waiting does */
    struct waiter waiter;
    struct attempts_entry attempt; /* It is listed while the receive is parked. */
    uint64_t parked_ns; /* 0 = it never had to wait */
    bool claiming;      /* its command is on its way */
    bool parked;        /* stands in line; counted in session.waiting */
    bool checks_attempt; /* once more, when its wait is over */
    bool repeat;        /* its attempt is known: to be claimed whatever is ready */
    bool whole;         /* as in op_receive */
    bool continues;     /* a run, so it never stands in line */
    uint64_t push_version;
    struct slice filter; /* behind the fields; absent: every message */
    struct op_topic_check check; /* of a TOPIC_CHECK; its texts are behind the fields */
    struct slice consumer; /* behind the fields; empty: the actor of the session */
    uint32_t fields_len;
    uint8_t fields[];
};

struct dispatch {
    struct dispatch_config config;
    struct metrics *metrics;
    struct rejections rejections;
    struct raftlog *log;
    struct leader *leader;
    struct random random;
    struct arena arena;       /* of the request at hand */
    struct op_buffer scratch; /* fields encoded anew */
    struct auth_rules rules;
    struct throttle guesses; /* of passwords */
    struct quota addresses;
    struct quota users;
    const char *trusted_gateways; /* may be NULL */
    char *audit; /* of the request at hand, until somebody answers or keeps it */
    bool stopping;
    struct share share;
    struct turn turn;
    uint64_t in_flight;
    uint64_t backups; /* begun; the number of the last one */
    int64_t archived_ms; /* An archive has reported that it is complete up to this time. */
    int64_t backed_up_ms; /* When a client last reported that it has stored a backup. */
    struct request *in_doubt; /* reads until a majority has confirmed this leader, in order */
    struct request **in_doubt_end;
    struct request *cold_reads; /* reads that wait for the disk; they count as in doubt */
    struct request **cold_reads_end;
    uint32_t cold_read_count;
    struct request *moving; /* refusals that wait for the next leader; handover.c */
    struct request *seeking; /* questions who it is; handover.c */
    struct lockout *lockouts; /* requests that end a user's access; lockout.c */
    struct merge merge;
    struct attempts attempts;
    struct lease_watches watches;
    struct turn_waiter watches_turn;
    struct job_watches job_watches;
    struct inspect inspect;
};

#define WAITING_OF(w)                                                                  \
    ((struct waiting *)(void *)((char *)(w)-offsetof(struct waiting, waiter)))

/* ---- request.c ---- */

/* An answer under construction: everything but its content. */
struct op_reply reply_begin(struct dispatch *d, uint64_t id, enum op_code op);
/* Turn it into a refusal. */
void reply_refuse(struct dispatch *d, struct op_reply *reply, int status);
/* The same for a status that raftlog_propose returned, or passed to its callback. */
void reply_refuse_proposal(struct dispatch *d, struct op_reply *reply, int status);
/* Say in the error which of the queues that `w` waits for is frozen, since when and why. */
void reply_explain_frozen(struct dispatch *d, const struct waiter *w, struct op_reply *reply);
#define LOG_FULL_TEXT "requests arrive faster than the cluster can write them to its log: try again later"
/* Send it. Returns the microseconds since the request was read. */
uint64_t session_send(struct dispatch *d, struct dispatch_session *s,
                      const struct op_reply *reply, uint64_t start_ns);
/* Refuse a request at once. `error` (may be NULL) holds the details. */
void session_refuse(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, int status,
                    const struct op_error *error, uint64_t start_ns);

void request_begin(struct dispatch *d, struct dispatch_session *s, struct request *r,
                   uint64_t id, enum op_code op, uint64_t start_ns);
/* The same for a request without more to it. Answers MemoryLow and gives NULL when there
 * is no memory. */
struct request *request_new(struct dispatch *d, struct dispatch_session *s,
                            const struct op_request *request, uint64_t start_ns);
/* Out of its session's list, without an answer. */
void request_unlink(struct request *r);
/* Answer, if anybody is still there, and free. Returns like session_send. */
uint64_t request_answer(struct request *r, const struct op_reply *reply);
void request_refuse(struct request *r, int status);
/* Its command was proposed: count it in the share of its connection. */
void request_charge(struct request *r, uint32_t weight);
/* The same for a claim, which weighs the messages that were reserved for it. */
void request_charge_claim(struct request *r, const struct waiter *w);
/* Take that back. */
void request_refund(struct request *r);
/* That command has ended with this status. */
void request_settle(struct request *r, int status);
/* The outcome of the machine as the answer to this request. */
void outcome_reply(struct request *r, const struct op_reply *outcome, struct op_reply *reply);

/* ---- propose.c ---- */

enum share_growth propose_growth(const struct op_request *request, uint32_t records);
/* Whether it is a dry run of a change of settings. The state machine would make the change, so such a
 * request must never be logged. */
bool propose_only_checks(const struct op_request *request);
void propose_request(struct dispatch *d, struct dispatch_session *s,
                     const struct op_request *request, struct slice fields, uint64_t start_ns);
struct command command_of(struct dispatch *d, const struct dispatch_session *s,
                          enum op_code op, struct slice fields);
/* The same for a command that leases messages to `consumer`, unless that is empty. The name
 * becomes the command's actor, so `fields` need not have it. */
struct command command_for_consumer(struct dispatch *d, const struct dispatch_session *s,
                                    enum op_code op, struct slice fields,
                                    struct slice consumer);

/* ---- session.c ---- */

/* So much waits to be taken that messages are better given back. */
bool session_is_full(const struct dispatch_session *s);
#define SESSION_FULL_TEXT "too many responses are unread on this connection: read them before receiving more"
/* It was handed these: what is to be released when it is closed, and what it uses. */
void session_hold(struct dispatch_session *s, uint64_t consumer,
                  const struct op_receive_reply *receive);
/* A callback that ignores the outcome: leases that were not released expire. */
void release_on_done(void *ctx, int status, const struct op_reply *outcome);
/* The receiver was gone before it had its messages: as if they had never been handed
 * out. */
void release_undelivered(struct dispatch *d, const struct op_receive_reply *receive);
/* The same for messages of one queue. HF_OK: `done` is called when that has happened, or
 * cannot happen any more. */
int release_pushed(struct dispatch *d, const struct op_receive_reply *receive,
                   raftlog_done_fn done, void *ctx);

/* ---- no_effect.c ---- */

/* On the leader: HF_E_INVALID_ARGUMENT for a request that could not do what it asks for. */
int no_effect_check(const struct dispatch *d, const struct op_request *request,
                    struct op_error *error);

/* ---- rewrite.c ---- */

/* Encode the fields of a request. They are valid until the next call. HF_E_MEMORY_LOW. */
int dispatch_encode(struct dispatch *d, const struct op_request *request, struct slice *fields);
/* Drop the fields that this program does not know. A later version would obey them when it
 * applies the log again, and decide differently. Also turn the dates of any request into cluster
 * time (raftlog/machine/date_offset.h). */
int rewrite_on_arrival(struct dispatch *d, struct op_request *request, struct slice *fields,
                       struct op_error *error);
/* On the leader: change the request and its `fields` to what is logged. */
int rewrite_for_log(struct dispatch *d, struct dispatch_session *s, struct op_request *request,
                    struct slice *fields, struct op_error *error);

/* ---- backup.c ---- */

void backup_begin(struct dispatch *d, struct dispatch_session *s,
                  const struct op_request *request, uint64_t start_ns);
void backup_read(struct dispatch *d, struct dispatch_session *s,
                 const struct op_request *request, uint64_t start_ns);
/* The session ends, or begins another one. Nothing is answered. */
void backup_close(struct dispatch_session *s);

/* ---- log_read.c ---- */

void log_read(struct dispatch *d, struct dispatch_session *s, const struct op_request *request,
              uint64_t start_ns);

/* ---- read.c ---- */

/* Fill in what the applied state says, or a rejection. The caller has made sure that it may. */
void read_state(struct dispatch *d, struct dispatch_session *s,
                const struct op_request *request, struct op_reply *reply);
/* selection.c: whether this is a step that may change nothing. read_answer then calls
 * selection_step, which responds or proposes it. */
bool selection_may_be_idle(const struct op_request *request);
void selection_step(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct slice fields, uint64_t start_ns);
/* At once, or when this node is sure that it leads. */
void read_answer(struct dispatch *d, struct dispatch_session *s,
                 const struct op_request *request, struct slice fields, uint64_t start_ns);
/* Answer this one (a receive: with nothing) when this node is sure that it leads. */
void read_hold(struct request *r);
/* Once in each turn of the loop: put the reads in line whose wait is over. True: some were not
 * looked at. */
bool read_go_on(struct dispatch *d);
/* No session is open any more. */
void read_forget(struct dispatch *d);

/* ---- handover.c ---- */

/* The request is about to be refused with NotLeader. True: it is held, and refused when the
 * next leader is known. */
bool handover_hold(struct request *r);
/* Answer this NODE_STATUS when a leader of a later term is known. */
void handover_seek(struct request *r, uint64_t after_term);
/* In each turn of the loop: end the requests that were held, if it is time. */
void handover_go_on(struct dispatch *d);
/* No session is open any more. */
void handover_forget(struct dispatch *d);

/* ---- lockout.c ---- */

static inline bool lockout_has_choice(enum op_code op)
{
    return op == OP_USER_SET || op == OP_USER_REMOVE || op == OP_GRANT_SET;
}

/* Remove `on_dependents` from such a request, and return it. It is never logged. */
enum on_dependents lockout_take_choice(struct op_request *request);
/* Take over such a request, which has passed the leader's checks. False: it ends no access. */
bool lockout_begin(struct dispatch *d, struct dispatch_session *s,
                   const struct op_request *request, struct slice fields,
                   enum on_dependents choice, uint64_t start_ns);
/* HF_E_CONFLICT if it is a change of settings by a user whose access is being ended. */
int lockout_check_caller(const struct dispatch *d, const struct dispatch_session *s,
                         const struct op_request *request, struct op_error *error);
/* No session is open any more, and the log is stopped. */
void lockout_forget(struct dispatch *d);

/* ---- recall.c ---- */

void recall_begin(struct dispatch *d, struct dispatch_session *s,
                  const struct op_request *request, uint64_t start_ns);

/* ---- receive.c ---- */

/* May one more receive or subscription wait? Else HF_E_TOO_MANY_WAITERS, and the limit. */
int check_waiters(struct dispatch *d, const struct dispatch_session *s,
                  struct op_error *error);
void receive_begin_check(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, struct slice fields,
                         uint64_t start_ns);
void receive_begin(struct dispatch *d, struct dispatch_session *s,
                   const struct op_request *request, struct slice fields,
                   uint64_t start_ns);
/* RECEIVE_WITHDRAW. */
void receive_withdraw(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns);
void receive_on_offer(void *ctx, struct waiter *w, uint32_t max);
/* A send has just been proposed: let waiting receives claim its messages in the same entry. */
void receive_behind_send(struct dispatch *d, const struct op_send *send);
void receive_on_timeout(void *ctx, struct waiter *w);
void receive_on_gone(void *ctx, struct waiter *w, int status);
void receive_answer_empty(struct request *r);

/* ---- subscription.c ---- */

void subscription_begin(struct dispatch *d, struct dispatch_session *s,
                        const struct op_request *request, uint64_t start_ns);
void subscription_credit(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, uint64_t start_ns);
/* The SETTLE `r` has just been proposed. Add its credit to the subscription that it names, so that
 * the next messages are leased in the same log entry. */
void subscription_credit_behind(struct request *r, const struct op_settle *op);
/* That SETTLE has its outcome. Returns the credit to report. If the request has failed as a whole,
 * its credit is taken back. */
uint32_t subscription_confirm_credit(struct request *r, bool succeeded);
void subscription_end(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns);
void subscription_on_offer(struct dispatch *d, struct waiter *w, uint32_t max);
void subscription_on_timeout(struct dispatch *d, struct waiter *w);
void subscription_on_gone(struct dispatch *d, struct waiter *w, int status);
/* What it is of. */
struct slice subscription_queue(const struct request *r);
struct slice subscription_filter(const struct request *r);
/* How many messages it would take now. */
uint32_t subscription_credit_left(const struct request *r);
/* Its session is closed. */
void subscription_close(struct dispatch *d, struct request *r);


/* ---- who answers ---- */

/* Does this node serve as leader? */
bool dispatch_leads(const struct dispatch *d);
/* Must a leader answer this session's request, or may any node? */
bool dispatch_is_for_leader(const struct dispatch *d, const struct dispatch_session *s,
                            enum op_code op);

/* ---- gate.c ---- */

/* This node has an empty disk. */
bool gate_knows_no_users(const struct dispatch *d);
/* Logins, and whether this session may ask this. *answered: it was, and that is all.
 * HF_E_AUTH_FAILED: the connection must end. */
int gate_pass(struct dispatch *d, struct dispatch_session *s,
              const struct op_request *request, uint64_t start_ns, bool *answered);
/* The user to whose names the session's lists are limited, and whom a topic records as a message's
 * publisher. Absent for the root token and without authentication. */
struct slice gate_viewer(const struct dispatch *d, const struct dispatch_session *s);
/* The same, but also absent if the user manages the topic and so may act on all its messages. */
struct slice gate_producer(const struct dispatch *d, struct dispatch_session *s, struct slice topic);
/* The user whose share a new session takes; absent for root. It is also absent if
 * `consumer_session` is given and exists already, so that most receives are logged as they came. */
struct slice gate_session_owner(const struct dispatch *d, const struct dispatch_session *s,
                                struct slice consumer_session);
/* May this waiting receive or subscription still get messages? Its connection is checked only
 * periodically, which would be too late. */
bool gate_may_deliver(struct dispatch *d, const struct request *r);
/* Prepare the audit lines of the request at hand, if it has any; its answer writes them. */
void gate_audit(struct dispatch *d, const struct dispatch_session *s,
                const struct op_request *request);

/* ---- halted.c ---- */

/* If the node is halted and the session may know why, add that to a status. Its texts are kept in
 * `failure`. `s` is NULL if the connection has closed. */
void halted_add_status(struct dispatch *d, struct dispatch_session *s,
                       struct raftlog_failure *failure, struct op_node_status_reply *reply);
void halted_recover(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, uint64_t start_ns);

#endif
