/* dispatch.h: request -> check -> command -> reply.
 *
 * Every request gets exactly one answer, through the callback of its session: at once
 * (refusals, reads, what any node may answer), when its command is applied, or when the
 * wait that it asked for is over. Answers come in any order; each carries the request's
 * id and a stamp.
 *
 * Knows no sockets: a session is whoever sends requests and takes answers. Anything
 * that changes state becomes a command whose body is the field map of the request as it
 * came, so nothing is encoded twice.
 *
 * A read that comes while a leader is not sure that it still leads waits until a majority
 * of nodes has confirmed it, mostly for the time of one heartbeat. When the leader steps
 * down instead it is refused.
 *
 * I1: a request is in its session's list from its first wait until its answer.
 *
 * I2: when a session is closed, its requests lose it; what a receive then brings is
 * given back uncounted. */
#ifndef HF_BROKER_DAEMON_REQUEST_DISPATCH_H
#define HF_BROKER_DAEMON_REQUEST_DISPATCH_H

#include "broker/daemon/request/auth.h"
#include "broker/daemon/request/held.h"
#include "broker/daemon/leader/leader.h"
#include "broker/base/metrics.h"
#include "broker/daemon/request/quota.h"
#include "broker/daemon/request/share.h"
#include "broker/base/turn.h"
#include "broker/base/usage.h"
#include "raftlog/raftlog.h"

struct backup;
struct dispatch;
struct push_reporter;
struct request;

struct dispatch_config {
    uint64_t node;
    const char *cluster; /* borrowed for the life of the dispatch */
    const char *version; /* "0.1.0" */
    int64_t retry_ms;    /* advice while there is no leader: the election timeout */
    struct auth_config auth;
};

/* What may change while it runs. 0 = no bound. */
struct dispatch_limits {
    uint32_t connections_per_address;
    uint32_t connections_per_user;
    uint32_t requests_per_second; /* of one user; of one address, without a login */
};

/* Who has logged in. An administrator has the permission `cluster`. */
enum dispatch_rank { RANK_USER, RANK_ADMINISTRATOR, RANK_ROOT };
/* Why a login gets no place. */
#define DISPATCH_NODE_IS_FULL                                                          \
    "the node has reached max-connections: an administrator can find their user with " \
    "`holdfast connection list`"

/* One client. Initialise with dispatch_session_open; embedded in its connection. */
struct dispatch_session {
    /* Borrowed for the call: the reply and all it points to. */
    void (*reply)(void *ctx, const struct op_reply *reply);
    /* May be NULL. True: so much waits to be taken already that the messages of a
     * receive are better given back. */
    bool (*full)(void *ctx);
    /* Set by the owner; may be NULL. Somebody wants this connection closed: what is
     * answered is still sent. Must not close the session before it returns. */
    void (*end)(void *ctx);
    /* Set by the owner; may be NULL. True: the leader answers this hello and all that follows. */
    bool (*relay)(void *ctx, struct slice hello);
    /* Set by the owner; may be NULL. False: the node has no place for this login. */
    bool (*has_place)(void *ctx, enum dispatch_rank rank);
    void *ctx;
    char actor[LIMIT_ACTOR];
    uint32_t actor_len;
    bool greeted; /* a hello was accepted */
    bool guest;   /* by a node that knows no users yet: it may ask for the node's status */
    bool release_on_close;
    bool stale_reads; /* content with what a node that does not lead has applied */
    bool queue_wait;  /* counts on the wait that a queue gives to receives */
    uint32_t in_flight; /* requests without an answer yet */
    uint32_t waiting;   /* of these, receives that stand in line */
    uint32_t job_waits; /* Its JOB_WAIT requests that wait. */
    uint32_t creating;  /* and creations of queues */
    uint32_t in_doubt;  /* and reads that wait until it is sure who leads; their owner
                           takes no more requests from it meanwhile: what they bring may
                           be large */
    int64_t paused_ms; /* the millisecond of dispatch_session_pauses; 0 = none */
    /* From then on, it logs the next idle step of a deletion (selection.c); 0 = not set. */
    uint64_t deletion_log_due_ns;
    struct request *requests;
    struct share_account account;
    struct auth auth;     /* who it is */
    uint64_t rights_seen; /* auth.checked when its waiting requests were looked at */
    bool private; /* nobody can listen: loopback or TLS. Set by the owner */
    struct quota_entry *of_address; /* what it counts to; NULL = nothing */
    struct quota_entry *of_user;
    char peer[64]; /* where it comes from, for people; set by the owner, may be empty */
    struct backup *backup; /* that it takes; NULL = none */
    struct push_reporter *push_reporter; /* its reports as a gateway; NULL = none */
    struct held held; /* leases to release on close; unused without release_on_close */
    /* Of a connection: what CONNECTION_LIST shows of it. */
    struct dispatch_session *listed_prev; /* the next younger */
    struct dispatch_session *listed_next;
    uint64_t number; /* 0 = not listed */
    uint64_t since_ns;
    uint64_t used_ns; /* the last request */
    struct usage usage;
    uint64_t bytes_in, bytes_out;         /* counted by the owner */
    const char *tls_version, *tls_cipher; /* constants, set by the owner; NULL = plain text */
};

/* `leader` comes first, because it needs the callbacks of the dispatch: see
 * dispatch_leader_callbacks. HF_E_MEMORY_LOW, HF_E_IO. */
int dispatch_open(const struct dispatch_config *config, struct metrics *metrics,
                  struct dispatch **out);
/* All sessions are closed and the log is stopped. Accepts NULL. */
void dispatch_close(struct dispatch *d);

/* Note some more queues in the history. Returns the ms until it wants to be called again,
 * never 0. */
#define DISPATCH_SAMPLE_RETRY_MS 1000u
uint64_t dispatch_sample(struct dispatch *d);
/* Whom a sample asks for the memory that the buffers of connections take. */
void dispatch_watch_buffers(struct dispatch *d, size_t (*bytes)(void *ctx), void *ctx);

/* Append the counters of rejected messages and logins. */
void dispatch_rejection_metrics(const struct dispatch *d, struct op_buffer *out);
/* Append the metrics of push targets. Only the leader has values. */
void dispatch_push_metrics(struct dispatch *d, struct op_buffer *out);
/* The same for the consumers and the leases of these queues. */
void dispatch_consumer_metrics(struct dispatch *d, const struct op_queue_list_reply *queues,
                               struct op_buffer *out);

/* To be given to leader_open, with the dispatch as its ctx. */
extern const struct leader_callbacks dispatch_leader_callbacks;
/* Before the first request. */
void dispatch_attach(struct dispatch *d, struct raftlog *log, struct leader *leader);
void dispatch_set_limits(struct dispatch *d, const struct dispatch_limits *limits);
/* The addresses whose `origin` the audit log believes (networks.h). The list is borrowed. */
void dispatch_trust_gateways(struct dispatch *d, const char *networks);
/* From now on every request is answered Unavailable. */
void dispatch_stop(struct dispatch *d);

void dispatch_session_open(struct dispatch_session *s,
                           void (*reply)(void *ctx, const struct op_reply *reply),
                           bool (*full)(void *ctx), void *ctx);
/* It is a connection, from this address (without the port). False: there are as many as may
 * be. */
bool dispatch_session_from(struct dispatch *d, struct dispatch_session *s,
                           const char *address);
/* Nothing is answered any more. Waiting receives leave their lines, leases are released
 * if it asked for that. */
void dispatch_session_close(struct dispatch *d, struct dispatch_session *s);

bool dispatch_requires_login(const struct dispatch *d);
/* It has said hello, and who it is if that is wanted. */
bool dispatch_session_is_in(const struct dispatch *d, const struct dispatch_session *s);
/* False: the user is not who it was, or lost the right to what it waits for: end the
 * connection. To be asked now and then; cheap while nothing changes. */
bool dispatch_session_may_stay(struct dispatch *d, struct dispatch_session *s);

/* Of the log and of memory; the owner of the sessions gives them their turns. */
struct share *dispatch_share(struct dispatch *d);
/* Ask before dispatch_request, when the frame of `frame_bytes` has begun to arrive. False: the
 * session waits, and share_next tells when to ask again. */
bool dispatch_admits(struct dispatch *d, struct dispatch_session *s, uint32_t frame_bytes,
                     struct slice arrived);
/* Whether this request stores far more than its own size, as a publish to many subscribers does. */
bool dispatch_multiplies(struct dispatch *d, const struct dispatch_session *s,
                         struct slice message);

/* The time that the event loop has for clients. */
struct turn *dispatch_turn(struct dispatch *d);
/* The lane in which a request takes its turn. */
enum turn_lane dispatch_lane(enum op_code op);
/* What a request of this size counts for in turn_count. */
size_t dispatch_step_bytes(enum op_code op, size_t bytes);

/* One whole message, read at start_ns (uv_hrtime). HF_OK, or HF_E_PROTOCOL,
 * HF_E_VERSION_UNSUPPORTED, HF_E_AUTH_FAILED: answered as well as could be, and the
 * connection cannot go on. */
int dispatch_request(struct dispatch *d, struct dispatch_session *s,
                     struct slice message, uint64_t start_ns);

/* Between these two calls, adjacent single requests share their commands (merge.h). Both belong to
 * one callback of the event loop. */
void dispatch_begin_round(struct dispatch *d);
void dispatch_end_round(struct dispatch *d);
/* False while a merged command is partly applied. If the rest failed, the whole command would be
 * skipped, so its responses must stay in their buffers. */
bool dispatch_may_send(const struct dispatch *d);

/* Begin a turn of the loop: serve those who wait for one (turn.h), among them the reads that
 * waited for the disk or for a majority, and take a step of counting dead letters. True: there
 * is more to do, the loop must not sleep. */
bool dispatch_go_on(struct dispatch *d);

/* What came is not the protocol: one answer that says so, under request id 0. */
void dispatch_refuse_bytes(struct dispatch *d, struct dispatch_session *s,
                           const char *why);

/* Requests that wait for the log, on all sessions. */
uint64_t dispatch_in_flight(const struct dispatch *d);
/* The time up to which an archive has reported to be complete; 0 if none has. */
int64_t dispatch_archived_ms(const struct dispatch *d);
/* When a client last told this node that it has stored a backup; 0 = never. */
int64_t dispatch_backed_up_ms(const struct dispatch *d);
/* What must be subtracted from the times of a response to get dates. */
int64_t dispatch_date_offset_ms(const struct dispatch *d);

/* The members of this node's status; addresses are borrowed until the next turn of the
 * loop. */
void dispatch_node_status(struct dispatch *d, struct raftlog_status *status,
                          struct op_node_status_reply *reply);

/* True: keep its answers back; the loop turns again within a millisecond. Stamps are whole
 * milliseconds, so a delay or lease that began late in a millisecond ends late in one. A
 * message leaves when the millisecond of its release is over, and is never early. */
bool dispatch_session_pauses(const struct dispatch *d, struct dispatch_session *s);

#endif
