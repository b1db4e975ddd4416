/* op.h: one struct per request and per reply, with encode and decode. The operations
 * and their structs (op.gen.h) are generated from proto/spec.
 *
 * Both are a msgpack array on the wire:
 *
 *     request  [request id, op number, {field: value, ...}]
 *     reply    [request id, status, [term, index, cluster ms], {field: value, ...}]
 *
 * Fields are small integers (field.h); a field that a reader does not know is skipped,
 * so that both sides may grow. docs/protocol.md describes every byte.
 *
 * The log stores client commands in the same encoding: a command body is the field map
 * of its request. One decoder serves the socket and the log, and what is stored can be
 * read by whoever can read the wire.
 *
 * Decoding borrows: every slice points into the bytes given, every array and every
 * struct behind a pointer into the arena. It allocates nothing else, checks every bound
 * of limits.h, and never trusts a length. */
#ifndef HF_PROTO_OP_H
#define HF_PROTO_OP_H

#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/op.gen.h"
#include "proto/receipt.h"
#include "proto/slice.h"
#include "proto/status.h"

#include <stddef.h>

#define PROTOCOL_VERSION 1u

/* OP_MAP lists X(name, number, kind). LOGGED operations become commands, READ ones are
 * answered from the state that a node has applied, and OTHER ones by the broker itself. */
#define OP_NUMBERS 128u /* all are less */

enum op_code {
#define X(name, number, kind) OP_##name = number,
    OP_MAP(X)
#undef X
};

#define PURGE_STATES                                                                   \
    (1u << MESSAGE_READY | 1u << MESSAGE_SCHEDULED | 1u << MESSAGE_PARKED |            \
     1u << MESSAGE_ACKED)
#define OP_WAIT_QUEUE (-1) /* op_receive.wait_ms: use the queue's attribute */
#define RIGHTS_ALL    127u

#define LOG_READ_HEAD_BYTES 12u /* term and length, before each entry in the reply to LOG_READ */

struct op_request {
    uint64_t id; /* chosen by the client; replies carry it; unique among its requests in
                    flight */
    enum op_code op;
    /* Set by op_decode_request, for what is logged. */
    uint32_t level; /* nodes of a cluster of a lower level do not know all its fields */
    bool skipped;   /* it held fields that this program does not know, or numbers in other forms */
    bool has_times; /* at least one of its fields is a time */
    /* The address of the client for which a gateway asks, for the audit log. Any request may
     * have this field; it is never part of a command. */
    struct slice origin;
    union {
        OP_REQUEST_MEMBERS
    };
};

/* What every reply carries, so that clients and checkers can order what they saw. */
struct op_stamp {
    uint64_t term;
    uint64_t index; /* applied index the answer reflects */
    int64_t cluster_ms;
};

struct op_reply {
    uint64_t id;
    enum op_code op; /* not on the wire: the asker knows what it asked */
    /* Not on the wire: the outcome of a further request of the same merged command follows. */
    bool has_next;
    struct op_stamp stamp;
    struct op_error error; /* error.status == HF_OK: the member of the union that
                              belongs to op is valid */
    union {
        OP_REPLY_MEMBERS
    };
};

/* ---- encode and decode ---- */

/* "SEND" for 21, NULL for a number that is no operation. */
const char *op_name(unsigned op);
bool op_is_logged(enum op_code op);
bool op_is_read(enum op_code op);
/* Whether this request of a logged operation changes nothing, and is answered as a read. */
bool op_is_dry_run(const struct op_request *request);

/* 1 to LIMIT_QUEUE_NAME letters, digits and . _ - : / beginning with a letter, a digit
 * or _. */
bool op_queue_name_valid(struct slice name);

/* A name, or the beginning of one and a star, or a star alone. */
bool op_scope_valid(struct slice scope);

/* Append the msgpack of a request or reply to `out` (without the frame's length word).
 * A member that equals what its absence means (NULL slice, unset time, 0, or the
 * default in the comment) is not written; nothing else is checked, so that a client
 * learns the server's own words. A long reason is shortened. HF_E_MEMORY_LOW:
 * out->failed is set. HF_E_TOO_LARGE: it would exceed LIMIT_FRAME_BYTES. In both cases
 * out->len is what it was. */
int op_encode_request(const struct op_request *request, struct op_buffer *out);
/* error.status decides: HF_OK writes the member of the union that belongs to reply->op,
 * everything else the error; then reply->op may be 0 (the request could not be read).
 */
int op_encode_reply(const struct op_reply *reply, struct op_buffer *out);

/* Append only the field map of a request: the body of a command in the log. */
int op_encode_fields(const struct op_request *request, struct op_buffer *out);

/* The same two, with `by_ms` added to the stamp and to every field whose unit in proto/spec is
 * `time`. A time of 0 stays 0, and others stay between 1 and LIMIT_TIME_MAX_MS. This converts
 * between dates and cluster time (raftlog/machine/date_offset.h). */
int op_encode_reply_shifted(const struct op_reply *reply, int64_t by_ms, struct op_buffer *out);
int op_encode_fields_shifted(const struct op_request *request, int64_t by_ms,
                             struct op_buffer *out);

/* Decode one whole message. On a refusal `error` (required) has the status returned,
 * and says what is wrong with which element and its bounds; request->id is set whenever
 * it could be read (else 0), so that the refusal can be answered; the rest of *request
 * is then undefined. Texts of `error` live in the arena or for ever. HF_E_PROTOCOL: not
 * msgpack of this shape; the connection cannot go on. HF_E_UNSUPPORTED: unknown
 * operation number. HF_E_INVALID_ARGUMENT, HF_E_TOO_LARGE: a bound is hit, a field has
 * another type, or is missing. HF_E_MEMORY_LOW: the arena is full. After these the
 * connection goes on: the frame was whole. Absent fields have their defaults: receive
 * max 1, limit LIMIT_LIST_DEFAULT, peek state READY, kick count 1 unless it has an id,
 * recur overlap ALLOW.
 * A field whose value is nil is absent. In a send of several entries one bad entry
 * refuses the request: what depends on the queue (its max_message_bytes, its max_delay)
 * is not known here and is answered per entry by the state machine. `fields`, if not
 * NULL, receives the raw field map: what a command in the log carries. Fields that only
 * the leader may write (undelivered, closed) are refused here, so the map is safe to
 * log as it is. */
int op_decode_request(struct slice message, struct arena *arena,
                      struct op_request *request, struct slice *fields,
                      struct op_error *error);

/* HF_E_PROTOCOL: the server does not speak this protocol, or breaks its bounds.
 * HF_E_MEMORY_LOW: the arena is full. Otherwise HF_OK, and reply->error.status is how
 * the request ended; HF_E_INTERNAL stands for a status that this version does not know
 * (its message is kept). */
int op_decode_reply(struct slice message, enum op_code op, struct arena *arena,
                    struct op_reply *reply);
/* The operation of a request, without decoding the rest; 0 if it has none that is known. */
enum op_code op_of_request(struct slice message);
/* The id of a reply, for finding the request it answers before decoding it. */
int op_decode_reply_id(struct slice message, uint64_t *id);

/* Decode the field map of a command from the log; the same checks and refusals as
 * op_decode_request, except that leader's fields are allowed. */
int op_decode_fields(struct slice fields, enum op_code op, struct arena *arena,
                     struct op_request *request, struct op_error *error);
/* The same for a log that was written at this level of the cluster: fields that came with
 * a higher one are skipped. */
int op_decode_logged(struct slice fields, enum op_code op, uint32_t level,
                     struct arena *arena, struct op_request *request,
                     struct op_error *error);

/* The same change as a MODIFY; its `queue` is the name of the topic. */
struct op_modify op_as_modify(const struct op_topic_modify *op);

/* The `attempt` of a MODIFY or TOPIC_MODIFY; NULL for other operations. */
static inline struct slice *op_modify_attempt(struct op_request *request)
{
    return request->op == OP_MODIFY         ? &request->modify.attempt
           : request->op == OP_TOPIC_MODIFY ? &request->topic_modify.attempt
                                            : NULL;
}

/* The operation leases messages, and may wait for them. */
static inline bool op_polls(enum op_code op)
{
    return op == OP_RECEIVE || op == OP_TOPIC_CHECK;
}

/* How long the request asks to wait for messages or for a job; may be OP_WAIT_QUEUE. */
static inline int64_t op_wait_ms(const struct op_request *request)
{
    switch (request->op) {
    case OP_RECEIVE:
        return request->receive.wait_ms;
    case OP_TOPIC_CHECK:
        return request->topic_check.wait_ms;
    case OP_JOB_WAIT:
        return request->job_wait.wait_ms;
    default:
        return 0;
    }
}

#endif
