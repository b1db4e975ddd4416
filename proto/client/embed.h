/* embed.h: the client for a program that runs it on its own event loop and sends requests of the
 * protocol as they are. The gateway includes no other header of this folder, so struct hf_client
 * is private to the library. client.h describes the life of a call. */
#ifndef HF_PROTO_CLIENT_EMBED_H
#define HF_PROTO_CLIENT_EMBED_H

#include "proto/op.h" /* before holdfast.h, which then leaves out its copy of the statuses */
#include "proto/holdfast.h"
#include "proto/scram.h"

#define CLIENT_SESSION_BYTES 16u
#define CLIENT_NODES_MAX     32u

struct client_answer;
struct client_call;
struct pollfd;

/* ---- calls ---- */

/* How a call ended. reply is NULL unless error->status is HF_OK; it is borrowed for the
 * call. When call->keep was set it is that of `kept`, which is given
 * (client_answer_free); else, and without a reply, `kept` is NULL. */
typedef void (*client_done_fn)(struct client_call *call, const struct hf_error *error,
                               const struct op_reply *reply,
                               struct client_answer *kept);

struct client_call {
    struct client_call *prev, *next; /* in its list */
    struct client_call *chain;       /* in its bucket */
    struct op_request request;
    struct op_buffer
        bytes;        /* what the request's slices point into, if copied or packed */
    void *array;      /* the request's entries */
    void *results;    /* of a batch: for each message of the caller; NULL = none yet */
    uint32_t total;   /* of them */
    uint32_t *places; /* among them, of the request's entries; NULL = one for one */
    int node;         /* index of the node to be asked, or -1: the leader */
    int link;         /* index of the node whose link it flies on, or -1 */
    bool read;        /* changes nothing: an unanswered one has no unknown outcome */
    bool keep;
    bool
        whole; /* of a batch: its answer is for the caller, also when it refuses a part */
    bool heap;                   /* free it when it has ended */
    bool has_room;               /* `array` and `bytes` are part of its allocation */
    bool is_given_up;            /* It is not repeated after a rejection. */
    bool gathers;                /* it may still become a member of a batch */
    struct client_call *members; /* of such a batch, linked by `next` */
    /* The subscription to which this settle offers credit, or NULL. */
    struct client_subscription *offered_to;
    bool forwarded;      /* begun by client_forward */
    bool background;     /* of the library itself: hf_pending does not count it */
    bool has_overfilled; /* client_reserve.c has tried `overfill` for this send. */
    bool doubt;
    int retry_status; /* the rejection of a retry, if the call ends as unknown for it */
    bool unstored;    /* rejected for now: newer sends do not wait for its number */
    bool numbered;    /* a send that takes a number when it is first written */
    uint32_t generation; /* of the session its number belongs to, 0 = it has none yet */
    uint8_t session[CLIENT_SESSION_BYTES]; /* or the attempt of a receive or cancel */
    uint64_t sequence;
    uint32_t renumbered;
    int64_t began_ms;
    int64_t deadline_ms;
    int64_t retry_ms; /* write no sooner */
    int64_t written_ms;
    uint32_t open_sends;   /* of a send: admission.open when it was written */
    unsigned tries;        /* refusals that may pass */
    int64_t wait_until_ms; /* of a long poll; otherwise 0 */
    int64_t
        queue_until_ms; /* the same, as the queue says: the longest that it may take */
    int64_t first_rejected_ms; /* Set with the first of `tries`. */
    struct hf_error refusal;   /* the last one, status HF_OK = none */
    struct slice moved_to; /* of the refusal that ends it; borrowed while `done` runs */
    client_done_fn done;
    void (*callback)(void); /* the user's, cast back by `done` */
    void *ctx;
};

int64_t client_now_ms(void);

/* Like client_call_new, with a zeroed `array` and an empty `bytes` of these sizes in the same allocation.
 * Neither can grow. */
struct client_call *client_call_with_room(enum op_code op, size_t array_bytes,
                                          size_t bytes);
/* Zeroed, on the heap; NULL when out of memory. client_begin takes it. */
struct client_call *client_call_new(enum op_code op);
/* For one that was never begun. */
void client_call_free(struct client_call *call);

/* Take the call and put it in the list. Its deadline is the client's time limit from
 * now (plus the wait of a receive). Never fails. */
void client_begin(struct hf_client *c, struct client_call *call);

/* With an error; which may be the call's own. */
void client_end_failed(struct hf_client *c, struct client_call *call,
                       const struct hf_error *error);

/* Fill error (may be NULL) and return status. */
int client_error(struct hf_error *error, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int client_out_of_memory(struct hf_error *error);
struct slice client_slice(struct hf_bytes b);
/* Blocking calls borrow the caller's bytes (copy is false); the others copy them behind
 * what is packed already. The room was reserved, so that slices into the buffer stay
 * where they are. */
struct slice client_keep(struct client_call *call, struct slice from, bool copy);

/* A send was rejected, and is repeated after this time. */
typedef void (*client_pause_fn)(const struct hf_error *rejection, int64_t pause_ms);
/* This process runs for a job of that queue, so its sends are a worker's: see client_reserve.c. */
void client_work_for(struct hf_client *c, const char *queue, client_pause_fn on_pause);

/* ---- requests of others (client_forward.c) ---- */

/* Which client takes over something that waits for messages; may return `c` itself. */
typedef struct hf_client *(*client_lane_fn)(void *ctx, struct hf_client *c);

/* Names a forwarded call, on whichever client has taken it. */
struct client_ticket {
    struct hf_client *client;
    uint64_t id;
};

/* Begin a call with this request, whose slices must live until `done` has run: exactly
 * once, as for every call. HF_E_MEMORY_LOW: it never runs. `ticket` may be NULL. */
int client_forward(struct hf_client *c, const struct op_request *request,
                   client_done_fn done, void *ctx, struct client_ticket *ticket);
/* End the wait of a forwarded receive or check whose `done` has not run. It then ends in the
 * usual way, perhaps with messages. */
void client_withdraw(struct client_ticket ticket);
/* One connection carries so much that waits, and everything else stands behind it. So what
 * client_forward is to begin goes to the client that `lane` names if it can wait. */
void client_set_lanes(struct hf_client *c, client_lane_fn lane, void *ctx);
struct hf_client *client_lane(struct hf_client *c);
/* Calls that have not ended, and subscriptions. */
size_t client_waits(const struct hf_client *c);
/* From now on ask only nodes that want to know who asks: for a program that answers
 * strangers, by their logins. */
void client_demand_login(struct hf_client *c);
/* Never log in. Such a client can only ask whether the cluster is ready. */
void client_skip_login(struct hf_client *c);

/* ---- subscriptions ---- */

enum subscription_state {
    SUBSCRIPTION_OFF,
    SUBSCRIPTION_ASKED,
    SUBSCRIPTION_ON,
    SUBSCRIPTION_ENDING
};

/* Embedded in its owner, who sets what is above the line. */
struct client_subscription {
    const char *queue;
    const char *filter; /* "" = every message */
    struct optional_ms lease;
    /* messages is given: hf_messages_free. */
    void (*on_messages)(void *ctx, struct hf_messages *messages);
    /* It is off, and tried again after a pause. */
    void (*on_refused)(void *ctx, const struct hf_error *error);
    /* A node has taken it on; may be NULL. */
    void (*on_accepted)(void *ctx);
    /* It is off because client_subscription_end was called; it may be freed. May be NULL. */
    void (*on_ended)(void *ctx);
    /* If set, the leader reports cancelled jobs (`report_cancels` of SUBSCRIBE). */
    void (*on_cancelled)(void *ctx, struct hf_id id);
    bool listens; /* It subscribes for those reports even if no message is wanted. */
    /* With these two, the leader reports the end of leases (`watch` of SUBSCRIBE). list_held
     * appends the receipts of the `held` leases that were not reported yet. */
    void (*list_held)(void *ctx, struct op_buffer *receipts);
    void (*on_leases_ended)(void *ctx, struct slice receipts);
    uint32_t held;
    void *ctx;
    struct slice session;  /* consumer session of its leases; absent = none */
    struct slice consumer; /* who holds its leases; absent = the name of the client */
    uint64_t push_version; /* as in SUBSCRIBE */
    bool isolate;          /* as in SUBSCRIBE */
    uint32_t max_run;      /* as in SUBSCRIBE; 0 = absent */
    bool kept;     /* client_subscription_step is called by the client itself, ... */
    uint32_t keep; /* ... with this */
    /* ---- */
    struct client_subscription *next; /* of the client */
    enum subscription_state state;
    bool wanted; /* it is off and should not be */
    bool
        unconfirmed; /* The leader has not confirmed its last end, so a delivery may be lost. */
    bool may_prefetch; /* The latest reply has shown that there is no rate limit. */
    bool probe;        /* of the reply that on_messages gets */
    uint64_t id;       /* of its request, 0 while it is off */
    uint64_t
        unsupported_id; /* The first of its requests that waits for a higher level, or 0. */
    unsigned node;
    uint32_t credit;
    /* Credit in settles that have no response yet. */
    uint32_t offered;
    uint8_t attempt[CLIENT_SESSION_BYTES]; /* of the next reply with messages */
    unsigned tries;                        /* refused since it was last on */
    int64_t retry_ms;                      /* ask no sooner */
    int64_t asked_ms;                      /* 0 = never */
    int64_t wanted_ms; /* since when there is no leader to ask, -1 = there is one */
};

/* The reply that brought the messages of on_messages. It lives as long as they do. */
const struct op_reply *client_reply_of(const struct hf_messages *messages);
/* Zeroed, but for what its owner set. Nothing is asked yet. */
void client_subscription_open(struct hf_client *c, struct client_subscription *s);
/* Forget it, whatever its state. */
void client_subscription_close(struct hf_client *c, struct client_subscription *s);
/* `wanted` messages may come that have not come yet: subscribe, or give more credit.
 * To be told at each turn. */
void client_subscription_step(struct hf_client *c, struct client_subscription *s,
                              uint32_t wanted, int64_t now_ms);
/* Unsubscribe. It is off when everything that was sent before has come. */
void client_subscription_end(struct hf_client *c, struct client_subscription *s);

/* ---- consumers that deliver to a push target ---- */

/* Receive for this version of the queue's target. Call it before the next poll after
 * hf_consumer_open. Once the version is stale, on_error gets HF_E_PUSH_TARGET_CHANGED. */
void client_consumer_push(struct hf_consumer *consumer, uint64_t version);

/* Inside on_message: is the message a probe of the circuit breaker? */
bool client_consumer_is_probe(const struct hf_consumer *consumer);

/* Inside on_message: does the message run alone, as a suspect? */
bool client_consumer_runs_alone(const struct hf_consumer *consumer);

/* Inside on_message: the message as the cluster sent it, with the fields that hf_message lacks. */
const struct op_message *client_consumer_received(const struct hf_consumer *consumer);

/* An outage, overload, a pause or a lack of room. A job whose send ends with such a status is not
 * at fault. */
bool client_status_excuses_job(int status);
/* It returns after this time. */
#define CLIENT_EXCUSED_DELAY_MS 1000
/* Another process sends for the job with this receipt, and has reported such a pause. */
void client_consumer_note_pause(struct hf_consumer *consumer, struct hf_bytes receipt,
                                int64_t pause_ms);

/* hf_consumer_settle_entry with more fields of SETTLE. */
struct client_settlement {
    enum hf_outcome outcome;
    struct hf_settle_entry entry;
    bool untouched; /* only with HF_OUTCOME_RELEASE */
    bool backoff;
    bool pause_group; /* only with HF_OUTCOME_RELEASE and a delay */
};
int client_consumer_settle(struct hf_consumer *consumer,
                           const struct client_settlement *how);

/* The length of the consumer's leases, once it has begun a message. */
int64_t client_consumer_lease_ms(const struct hf_consumer *consumer);

/* Raise the concurrency. */
void client_consumer_widen(struct hf_consumer *consumer, unsigned concurrency);
/* hf_consumer_stop for a program that does not call hf_poll. Not inside a callback. */
void client_consumer_retire(struct hf_consumer *consumer);
/* Once a stopped consumer is not busy, hf_consumer_close does not wait. */
bool client_consumer_is_busy(const struct hf_consumer *consumer);

/* ---- the event loop ---- */

/* For a program that waits for several clients at once: up to CLIENT_NODES_MAX
 * descriptors, and in how many ms hf_poll must be called all the same (-1: not). To be
 * asked after hf_poll. */
size_t client_watch(const struct hf_client *c, struct pollfd *fds, int *timeout_ms);
/* The two halves of hf_poll for such a program, without a poll(2) of their own, and so
 * without hf_consumer_watch. The first takes the descriptors of client_watch after poll(2), and
 * ends the calls whose answers came. The second must follow: it writes what waits. */
void client_read(struct hf_client *c, const struct pollfd *fds, size_t count);
void client_write(struct hf_client *c);
/* Call `closes` just before the client closes a descriptor of client_watch, except in
 * hf_client_close. An event loop must forget a descriptor before its number is reused. */
void client_on_socket_close(struct hf_client *c, void (*closes)(void *ctx, int fd),
                            void *ctx);

/* Call `begun` whenever a call begins or a consumer changes, so that a loop need not look at
 * idle clients. */
void client_on_begin(struct hf_client *c, void (*begun)(void *ctx), void *ctx);
/* The id of the next call. */
uint64_t client_next_id(const struct hf_client *c);
/* Does client_write have work from a consumer, or from a call with this id or a later one? */
bool client_has_news(const struct hf_client *c, uint64_t since_id);
bool client_has_subscriptions(const struct hf_client *c);
bool client_has_consumers(const struct hf_client *c);

/* ---- stopping ---- */

/* Is there a call that waits for messages? */
bool client_has_polls(const struct hf_client *c);
/* Is there a call that must get its reply? That is every other call, and a poll that is being
 * repeated, because its first attempt may have leased messages on a leader that has failed. */
bool client_has_unfinished_work(const struct hf_client *c);
/* End the polls with this error, except those that their callbacks begin. */
void client_end_polls(struct hf_client *c, const struct hf_error *error);
/* Close every connection as if it had failed. */
void client_disconnect(struct hf_client *c, int64_t now_ms, const char *why);

/* ---- logins ---- */

/* Before the first call of `c`: use the TLS context of `first`, and share what is known about the
 * leader with it. `first` joins itself, runs on the same thread, and is closed last. */
void client_join(struct hf_client *c, struct hf_client *first);
/* For a server, whose clients have joined `first`. `report` gets a log line when they lose or find
 * the leader, or TLS to a node fails. Calls then end with HF_E_UNAVAILABLE: the certificates are
 * the server's, so the caller's login is not at fault. */
void client_on_report(struct hf_client *first,
                      void (*report)(bool good, const char *text));
/* TLS to a node has failed, and no new connection has reached the leader since. */
bool client_tls_failed(const struct hf_client *first);
/* Deriving the keys of a password would block the loop. `derive` starts that elsewhere, and
 * client_give_keys follows later. If it returns false, the login times out and is tried again. */
typedef bool (*client_derive_fn)(void *ctx, const char *password,
                                 const struct scram_verifier *wanted);
void client_on_derive(struct hf_client *c, client_derive_fn derive, void *ctx);
/* client_write must follow. */
void client_give_keys(struct hf_client *c, const struct scram_keys *keys);
/* Before the first call of `c`: take the keys of a client with the same password. */
void client_copy_keys(struct hf_client *c, const struct hf_client *from);
/* "" without a login, and until a node has named the user of a token. The text lives as long as
 * the client, and is filled in at login. */
const char *client_user(const struct hf_client *c);
bool client_has_token(const struct hf_client *c);
/* The hash under which the cluster stores the token or password. False: no node has asked for
 * the login. */
bool client_credential_hash(const struct hf_client *c, uint8_t hash[SECRET_HASH_BYTES]);
/* No leader is known, and a node has rejected the login. */
bool client_was_rejected(const struct hf_client *c);

/* ---- what is known of the cluster ---- */

/* hf_node_status without waiting. out->error.status is HF_E_CLOSED until the call has ended,
 * and `out` must live that long. */
void client_node_status_begin(struct hf_client *c, const char *address,
                              int64_t timeout_ms, struct hf_node *out);
/* connections->items[which] as the node sent it, with the fields that hf_connection lacks. */
const struct op_connection_info *
client_connection_info(const struct hf_connections *connections, size_t which);
/* The current time by the cluster's clock. */
int64_t client_cluster_ms(const struct hf_client *c);
/* Nodes have indexes below CLIENT_NODES_MAX. NULL: no node has this one. */
const char *client_node_address(const struct hf_client *c, unsigned node);
/* Did the node reject the login when it was last asked? */
bool client_node_rejects(const struct hf_client *c, unsigned node);
/* Returns the node's index, or -1 if the address is invalid or there are too many nodes. */
int client_add_node(struct hf_client *c, struct slice address);

#endif
