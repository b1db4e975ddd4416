/* client.h: the inside of struct hf_client: calls on their way to the leader and back.
 *
 * A call is one request of the caller. It waits, flies (is written to a link), and ends
 * exactly once:
 *
 *   WAITING --written--> FLYING --answer--> ended
 *      ^                    |
 *      |  refused, may pass |  redirected, leader lost, link lost
 *      +--------------------+
 *   WAITING or FLYING --time limit--> ended
 *
 * What makes a second writing safe (client_may_repeat): reads; numbered sends; settlements,
 * because a receipt ends one delivery once; receives, because the attempt id makes the
 * answer the same. A call that is not safe ends as HF_E_UNKNOWN_OUTCOME when its link
 * is lost while it flies.
 *
 * `doubt` says that an earlier writing may have taken effect; from then on the call can
 * no longer end as "it did not happen".
 *
 * Beside the calls there are subscriptions (client_subscribe.c), which have many answers
 * and no end of their own.
 *
 * I1: a call is in exactly one of the two lists, both in order of id, and in the table
 *     by id; or it is a member of a batch that is (client_gather.c).
 * I2: a numbered send keeps its session and sequence for every writing in doubt. */
#ifndef HF_PROTO_CLIENT_H
#define HF_PROTO_CLIENT_H

#include "proto/client/admission.h"
#include "proto/client/backoff.h"
#include "proto/client/embed.h"
#include "proto/client/finder.h"

#define CLIENT_BUCKETS      1024u
#define CLIENT_INFLIGHT_MAX 512u
/* Unsent bytes on a link above which no more is written. */
#define CLIENT_BACKLOG_BYTES (1u << 20)
/* A send goes out only while the oldest unanswered number is less than this behind. */
#define CLIENT_SEQUENCE_LAG (LIMIT_SESSION_WINDOW - 24)
#define CLIENT_RENUMBER_MAX 3u

/* An answer that outlives its call: its public form first, everything in one arena. */
struct client_answer {
    union {
        struct hf_recurs recurs;
        struct hf_messages messages;
        struct hf_queues queues;
        struct hf_schedule schedule;
        struct hf_heartbeat heartbeat;
        struct hf_jobs jobs;
        struct hf_bundles bundles;
        struct hf_topics topics;
        struct hf_redrives redrives;
        struct hf_users users;
        struct hf_tokens tokens;
        struct hf_grants grants;
        struct hf_policies policies;
        struct hf_push_targets push_targets;
        struct hf_connections connections;
    };
    struct op_reply reply; /* as it came */
    const struct op_message *wire_messages; /* What `messages` was made of, in any kind of reply. */
    struct arena arena;
};

struct client_list {
    struct client_call *first, *last;
};

enum session_state { SESSION_NONE, SESSION_OPENING, SESSION_OPEN, SESSION_REFUSED };

/* What the sends have taken from the reserve: see client_reserve.c. */
struct client_allowance {
    uint64_t messages, bytes;
};

struct hf_client {
    struct finder finder;
    struct finder_shared shared; /* of the clients that join this one */
    struct login login;
    char name[LIMIT_ACTOR + 1];
    char server_name[LIMIT_ADDRESS + 1]; /* of every node's certificate, "" = its host */
    int64_t timeout_ms;
    bool unnumbered;
    bool stale_reads;
    hf_progress_fn on_progress; /* may be NULL */
    void *progress_ctx;
    unsigned inflight_max;
    uint64_t next_id;
    struct client_list waiting, flying;
    struct client_call *buckets[CLIENT_BUCKETS];
    size_t pending;      /* calls in both lists */
    size_t gathered;     /* members of batches, but for the first of each */
    size_t background;   /* of `pending` */
    bool gathers;
    size_t flying_count; /* on the leader's link */
    size_t polls_flying; /* of these, receives that wait */
    uint64_t ended;      /* calls that have ended, ever */
    int64_t scan_ms;     /* no deadline and no retry is due before this */
    bool in_callback;
    enum session_state session_state;
    bool session_given; /* by the caller, in session: opened again, not replaced */
    uint8_t session[CLIENT_SESSION_BYTES];
    int64_t session_retry_ms; /* SESSION_REFUSED: sends are unnumbered until then */
    int64_t session_used_ms; /* By the wall clock, which also runs while the machine is suspended. */
    uint32_t session_generation;
    uint32_t epoch;
    uint64_t next_sequence;
    uint64_t oldest_sequence; /* a lower bound of the oldest unanswered number of this
                                 session */
    struct backoff backoff;
    struct admission admission;
    uint64_t attempt_number; /* of the last receive; 0 = none yet */
    uint8_t random[256];     /* for attempt ids: one system call serves many */
    size_t random_left;
    struct arena arena;
    struct hf_stamp stamp;
    int64_t polled_ms; /* when the sockets were last looked at */
    int64_t late_ms;   /* what arrived now may have been there for so long */
    bool knows_clock;
    int64_t clock_offset_ms; /* cluster time minus client_now_ms */
    unsigned forks;          /* see client_fork.c */
    uint64_t first_own_id;   /* calls below it are a parent's; 0 = there are none */
    struct client_subscription *subscriptions;
    struct hf_consumer *consumers;
    struct client_allowance allowance;
    char job_queue[LIMIT_QUEUE_NAME + 1]; /* See client_work_for. */
    client_pause_fn on_job_pause;
    uint64_t blocking_id; /* Of the latest call for which client_run has waited. */
    /* Its consumers run either one suspect that a crash is charged to, or excused ones. */
    const struct held *charged_suspect;
    size_t excused_suspects;
    bool consumers_changed; /* client_write has work, though no call may have begun */
    client_lane_fn lane; /* NULL: this one (client_forward.c) */
    void *lane_ctx;
    void (*on_begin)(void *ctx); /* see client_on_begin */
    void *begin_ctx;
};

/* link_request has just refused a request to this node with HF_E_UNSUPPORTED. True: that stands, and
 * *error explains it. False: write the request again when the node has confirmed its level.
 * `since_id` is an id from when the request began. */
bool client_level_is_too_low(struct hf_client *c, unsigned node, uint64_t since_id,
                             struct hf_error *error);

/* ---- calls (client_call.c) ---- */

/* 16 random bytes. */
void client_random(uint8_t bytes[CLIENT_SESSION_BYTES]);
/* A new attempt id for a receive: a counter from a random start, then 8 random bytes. Nodes
 * keep attempts in the order of their ids, and neighbours share a page on disk. */
void client_attempt(struct hf_client *c, uint8_t bytes[CLIENT_SESSION_BYTES]);

/* `call`, which has the id of `first`, takes the place of `count` waiting calls from `first`
 * on. These stay linked to each other, and are the caller's. */
void client_replace(struct hf_client *c, struct client_call *first, uint32_t count,
                    struct client_call *call);

/* NULL: it has ended. */
struct client_call *client_find(struct hf_client *c, uint64_t id);
/* A send, publish, prepare or transaction. */
bool client_is_send(const struct client_call *call);
/* A receive that waits, or a wait for a job: silence is natural. */
bool client_is_poll(const struct client_call *call);

/* WAITING -> FLYING on the link of this node; and back. */
void client_take_off(struct hf_client *c, struct client_call *call, unsigned link);
void client_land(struct hf_client *c, struct client_call *call);

/* Run its `done` and free it. reply and kept as client_done_fn says. */
void client_end(struct hf_client *c, struct client_call *call,
                const struct hf_error *error, const struct op_reply *reply,
                struct client_answer *kept);
/* This node, or every one, does not let this client in. */
void client_end_denied(struct hf_client *c, struct client_call *call, unsigned node);
/* Its time is over: say what is known of it. */
void client_end_late(struct hf_client *c, struct client_call *call);

/* The client is closed, or was inherited by fork: `why` says which. */
void client_end_closed(struct hf_client *c, struct client_call *call, const char *why);

void client_progress(const struct hf_client *c, uint64_t done, uint64_t total);

void client_answer_free(struct client_answer *answer);

/* HF_E_NO_LEADER, with what each node said. */
int client_no_leader(const struct hf_client *c, struct hf_error *error);

/* ---- sends (client_send.c) ---- */

/* A send or publish, checked and packed, numbered as the client wants it; its `done`
 * is the caller's to set. */
int client_make_send(struct hf_client *c, enum op_code op, const char *queue,
                     const struct hf_part_of *part_of,
                     const struct hf_send_entry *entries, size_t count, bool copy,
                     struct client_call **out, struct hf_error *error);

/* A waiting call that gathers is about to be written. Returns the call that stands in its
 * place then: a batch of it and those behind it, or itself (client_gather.c). */
struct client_call *client_gather(struct hf_client *c, struct client_call *first);

/* ---- the reserve for workers (client_reserve.c) ---- */

/* While the client works on a job, let a request that has no allowance ask for all room that it can. */
void client_reserve_for_job(const struct hf_client *client, struct op_request *request);
/* A call was rejected for now. `is_last`: it has no time left to wait. True: its request now asks for
 * more room, and should be repeated at once. */
bool client_reserve_on_rejection(struct hf_client *c, struct client_call *call,
                                 const struct op_error *error, bool is_last);
/* A rejected call is repeated after this time. */
void client_reserve_on_pause(const struct hf_client *client, const struct client_call *call,
                             int64_t pause_ms);
/* If the owner is blocked in a send that is being rejected, end that with its rejection. */
void client_reserve_end_wait(struct hf_client *c);
/* A call got AccessDenied. True: that may be due to `overfill`, which is now removed. */
bool client_reserve_on_denial(struct client_call *call);
/* A call ends with this status. If that excuses a job, the jobs that may have made it do not fail. */
void client_excuse_jobs(const struct hf_client *client, const struct client_call *call,
                        int status);

/* ---- results of batches (client_batch.c) ---- */

/* An answer refuses a part of a batch for now: what it says of the others is kept, and the
 * request is about the rest, to be sent again. False: nothing has changed. */
bool client_batch_split(struct client_call *call, const struct op_reply *reply);
/* The call has ended: with a reply, or with *error. Then each message has its result in
 * call->results, unless there are none at all, and *error is that of the first failure. */
void client_batch_end(struct client_call *call, const struct op_reply *reply,
                      struct hf_error *error);

/* ---- settling (client_settle.c) ---- */

/* Fields of SETTLE that holdfast.h does not offer. */
struct client_settle_flags {
    bool untouched;
    bool backoff;
    bool pause_group;
    enum isolation isolation; /* 0 = absent */
    struct hf_bytes checkpoint; /* Only for a single entry. */
    /* For each entry, the result of an ack or the progress of an extend. May be NULL. */
    const struct hf_bytes *outputs;
    /* Offer this subscription one credit for each entry. It must outlive the call. May be NULL. */
    struct client_subscription *offer_to;
};

/* As hf_settle_begin, with these fields. */
int client_settle_begin(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
                        const struct hf_settle_entry *entries, size_t count,
                        struct client_settle_flags flags, hf_settle_fn done, void *ctx,
                        struct hf_error *error);
/* The ack has succeeded, but its result was not stored. struct hf_settle_result cannot grow, so the
 * element and the sentence of its error say that, although the status is HF_OK. */
bool client_result_was_dropped(const struct hf_settle_result *result);

/* ---- numbers (client_session.c) ---- */

/* Give a send or a transaction its number. False: it has to wait, for the session or for older sends. */
bool client_number_send(struct hf_client *c, struct client_call *call);
/* The session is no longer known: the send takes a number of a new one when it is
 * written again. False: it may have been stored under the old one, or this happens too
 * often. */
bool client_renumber_send(struct hf_client *c, struct client_call *call);

/* Before each attempt of the client's own SESSION_OPEN: choose a new id, unless the caller
 * gave one. An earlier attempt that arrives late would otherwise invalidate the epoch. */
void client_name_session(struct hf_client *c, struct client_call *call);
/* Does this rejection of a call mean that the cluster has no session left? */
bool client_is_out_of_sessions(const struct client_call *call, const struct op_error *error);
/* The request that closes the session. False: there is none to close. */
bool client_close_request(const struct hf_client *c, struct op_request *request);

/* ---- fork (client_fork.c) ---- */

/* Before a call or an attempt id is made: in a new child, remember what is inherited. */
void client_notice_fork(struct hf_client *c);
/* Before any I/O, and never from a callback: in a new child, drop what is inherited. */
void client_leave_parent(struct hf_client *c);

/* ---- entries of a send (client_send.c) ---- */

/* HF_E_INVALID_ARGUMENT, HF_E_TOO_LARGE: they fit in no request. */
int client_check_entries(const struct hf_send_entry *entries, size_t count,
                         struct hf_error *error);
/* What client_fill_entry appends to the call's bytes, at most; the room must be
 * reserved.
 */
size_t client_entry_size(const struct hf_send_entry *e, bool copy);
void client_fill_entry(struct client_call *call, const struct hf_send_entry *from,
                       bool copy, struct op_send_entry *to);
/* The same two for the bundle that entries join. `from` may be NULL. */
size_t client_part_of_size(const struct hf_part_of *from, bool copy);
void client_fill_part_of(struct client_call *call, const struct hf_part_of *from, bool copy,
                         struct op_send_entry *to, size_t count);

/* ---- retries after a lost answer (client_repeat.c) ---- */

/* Give a cancel an attempt id, unless it has one. */
void client_name_cancel(struct hf_client *c, struct client_call *call);
/* Rewrite the rejections in `reply` that show the work of an earlier attempt as successes,
 * and the entries of a settle that leave the question open as HF_E_UNKNOWN_OUTCOME. */
void client_judge_repeat(struct client_call *call, struct op_reply *reply);
/* Return whether this rejection proves that no attempt of the call took effect. */
bool client_rejection_is_certain(const struct client_call *call,
                                 const struct op_error *error);

/* ---- answers (client_answer.c) ---- */

/* A message of a node that the finder does not know what to do with. HF_E_PROTOCOL,
 * HF_E_MEMORY_LOW: it cannot be read; the link is to be lost. */
int client_on_message(struct hf_client *c, unsigned node, struct slice message,
                      int64_t now_ms);
/* Gives a reply with its bytes: client_answer_free. HF_E_PROTOCOL, HF_E_MEMORY_LOW. */
int client_decode_kept(struct slice message, enum op_code op,
                       struct client_answer **out);
/* written_ms: when the request was written; 0 for a reply that was pushed. */
void client_note_stamp(struct hf_client *c, unsigned node, const struct op_reply *reply,
                       int64_t written_ms);

/* ---- redrives (client_redrive.c) ---- */

/* Into kept->redrives. HF_E_MEMORY_LOW. */
int client_convert_redrives(struct client_answer *kept);

/* ---- messages (client_receive.c) ---- */

/* Into kept->messages. HF_E_PROTOCOL, HF_E_MEMORY_LOW. */
int client_read_messages(struct client_answer *kept, const struct op_message *messages,
                         uint32_t count);

/* A call has failed. If it is a receive that may have leased messages to a consumer session,
 * begin to cancel it. */
void client_cancel_receive(struct hf_client *c, const struct client_call *call, int status);

/* ---- subscriptions (client_subscribe.c) ---- */

/* Whether it should be on, if this many messages are wanted. */
bool client_subscription_is_needed(const struct client_subscription *s, uint32_t wanted);
/* When client_subscription_step should be called, if it is needed. */
int64_t client_subscription_wake_ms(const struct hf_client *c,
                                    const struct client_subscription *s);
/* Add one credit for each entry to a settle that has not been written. */
void client_subscription_offer(struct client_subscription *s, struct client_call *settle);
/* That settle has ended. `reply` is NULL if it has failed. */
void client_subscription_close_offer(const struct client_call *settle, const struct op_reply *reply);
/* That settle has no response on a live link, so the credit is unknown. Ends the subscription. */
void client_subscription_offer_timed_out(struct hf_client *c, const struct client_call *settle);
/* The client is closed: they have ended. */
void client_drop_subscriptions(struct hf_client *c);
/* Both, for those that are `kept`. */
void client_subscriptions_step(struct hf_client *c, int64_t now_ms);
int64_t client_subscriptions_wake_ms(const struct hf_client *c);
/* A message that answers no call: HF_OK also when it is nobody's. HF_E_PROTOCOL,
 * HF_E_MEMORY_LOW: the link is to be lost. */
int client_subscriptions_on_message(struct hf_client *c, unsigned node, uint64_t id,
                                    struct slice message, int64_t now_ms);
/* The link to this node is lost; this node leads now. */
void client_subscriptions_lost(struct hf_client *c, unsigned node);
void client_subscriptions_move(struct hf_client *c, unsigned leader);
/* This node does not let the client in, and there is no other to ask. */
void client_subscriptions_denied(struct hf_client *c, unsigned node);
/* Add what they want of the finder. */
void client_subscriptions_want(const struct hf_client *c, struct finder_want *want);

/* ---- consumers (client_consumer.c) ---- */

#define CLIENT_WATCHED_MAX 64u

/* The descriptors that their owners watch, at most CLIENT_WATCHED_MAX; and, when these were
 * polled, a call to each owner whose descriptor is ready. */
size_t client_consumers_watch(const struct hf_client *c, struct pollfd *fds);
void client_consumers_ready(struct hf_client *c, const struct pollfd *fds, size_t count);
/* Renew what is due and give credit; when to do so next; forget them all, their calls
 * have ended. */
void client_step_consumers(struct hf_client *c, int64_t now_ms);
int64_t client_consumers_wake_ms(const struct hf_client *c);
void client_drop_consumers(struct hf_client *c);
/* Add what they want of the finder. */
void client_consumers_want(const struct hf_client *c, struct finder_want *want);
/* The result that the running job with this receipt was given. Its data is NULL if there is none. */
struct hf_bytes client_consumers_result(const struct hf_client *client, struct hf_bytes receipt);
/* After a fork: those that were running stay with the parent, and are stopped here. */
void client_disown_consumers(struct hf_client *c);

/* ---- turns (client.c) ---- */

/* Begin, and work until it has ended; then done has run. HF_E_INVALID_ARGUMENT from
 * inside a callback: the call is freed and done has not run. */
int client_run(struct hf_client *c, struct client_call *call, struct hf_error *error);
/* Begin a call for a caller that does not wait. HF_E_INVALID_ARGUMENT: without a callback;
 * the call is freed. */
int client_begin_for(struct hf_client *c, struct client_call *call,
                     void (*callback)(void), void *ctx, struct hf_error *error);

/* ---- blocking calls and their answers (client_ending.c) ---- */

/* Return whether a request that has been written may be written again after its reply was
 * lost. The rules are the `repeatable` keys of proto/spec. */
bool client_may_repeat(const struct op_request *r);
/* Whether this rejection of a retry shows that the first attempt succeeded, or that it
 * failed too. The rules are `repeat_succeeded` and `repeat_certain` of proto/spec. */
bool client_repeat_succeeded(const struct op_request *r, int status, int gone);
bool client_repeat_is_certain(const struct op_request *r, int status);

/* Make the public form of an answer from its `reply`. HF_E_MEMORY_LOW, HF_E_PROTOCOL. */
typedef int (*client_convert_fn)(struct client_answer *answer);
/* The one for RECUR_LIST, which fills in `recurs`. */
int client_convert_recurs(struct client_answer *kept);

/* Run a call to its end and give its answer, converted unless `convert` is NULL:
 * client_answer_free. Sets the call's done, ctx and keep. */
int client_ask(struct hf_client *c, struct client_call *call, client_convert_fn convert,
               struct client_answer **out, struct hf_error *error);
/* The same without anything to free: *reply (may be NULL) has numbers only, its texts are
 * gone. */
int client_ask_numbers(struct hf_client *c, struct client_call *call,
                       struct op_reply *reply, struct hf_error *error);
/* The same for a batch, whose `done` makes results of its own and, as callback is NULL,
 * gives them to client_give_results. */
int client_ask_results(struct hf_client *c, struct client_call *call, void *results,
                       struct hf_error *error);
/* The same for a batch of messages, which can fail and still have results. */
int client_ask_batch(struct hf_client *c, struct client_call *call, void *results,
                     bool *has_results, struct hf_error *error);
/* results: NULL: there are none. */
void client_give_results(struct client_call *call, const struct hf_error *error,
                         const void *results, size_t bytes);
/* Convert an answer. NULL: there was none, or it could not be converted and is freed;
 * then *error says why. */
struct client_answer *client_convert(struct client_answer *answer,
                                     client_convert_fn convert, struct hf_error *error);

/* ---- errors and values (client_value.c) ---- */

void client_error_from_op(struct hf_error *error, const struct op_error *from);
/* A queue has a name; the node checks the rest of it. HF_E_INVALID_ARGUMENT. */
int client_check_name(const char *queue, struct hf_error *error);
/* Check the name of a queue, topic or user, and give a new call about it. */
int client_call_about(enum op_code op, const char *name, struct client_call **out,
                      struct hf_error *error);
int client_check_batch(const char *queue, size_t count, struct hf_error *error);

struct hf_bytes client_bytes(struct slice s);
struct optional_ms client_optional(int has, int64_t value);

struct slice client_keep_bytes(struct client_call *call, struct hf_bytes from,
                               bool copy);

/* At most this many bytes are appended for these. */
size_t client_attributes_size(const struct hf_attribute *attributes, size_t count);
size_t client_texts_size(const struct hf_bytes *texts, size_t count);
/* Append a msgpack map, or an array of texts. */
struct slice client_pack_attributes(struct op_buffer *b,
                                    const struct hf_attribute *attributes,
                                    size_t count);
struct slice client_pack_texts(struct op_buffer *b, const struct hf_bytes *texts,
                               size_t count);
/* Read them back into the arena. HF_E_PROTOCOL, HF_E_MEMORY_LOW. */
int client_read_attributes(struct slice raw, struct arena *arena,
                           const struct hf_attribute **out, size_t *count);
int client_read_texts(struct slice raw, struct arena *arena,
                      const struct hf_bytes **out, size_t *count);

/* client_backup.c: everything that was confirmed before position->cluster_ms is at or below
 * position->index. */
int client_leader_position(struct hf_client *c, struct op_stamp *position, struct hf_error *error);

/* client_receive.c: as client_ask, for a call whose answer is messages. */
int client_ask_messages(struct hf_client *c, struct client_call *call,
                        struct hf_messages **out, struct hf_error *error);

/* ---- client_embed.c: see client_on_report ---- */

void client_report_leader(struct hf_client *c, int64_t now_ms);
/* Returns the status that calls get for this failed handshake. */
int client_report_tls(struct hf_client *c, unsigned node, int status, const char *why);

/* ---- client_schedule.c ---- */

/* hf_change_with_report with OP_MODIFY, or the same for a topic with OP_TOPIC_MODIFY. `report` may
 * be NULL. */
int client_change(struct hf_client *c, enum op_code code, const char *queue,
                  const struct hf_change *change, struct hf_changed *out,
                  struct hf_change_report *report, struct hf_error *error);

#endif
