/* field.c: the records: which fields each message has, with their bounds. */
#include "proto/field.h"
#include "proto/limits.h"
#include "proto/pack.h"

/* Each row ends in what the field means, for docs/protocol.md. */
#define NUMBER(k, f, s, m, lo, hi, fl, what)                                           \
    {                                                                                  \
        .number = FIELD_##f, .kind = k, .flags = fl, .offset = offsetof(struct s, m),  \
        .low = lo, .high = hi, .meaning = what                                         \
    }
#define U32(f, s, m, lo, hi, fl, what)   NUMBER(KIND_U32, f, s, m, lo, hi, fl, what)
#define U64(f, s, m, lo, hi, fl, what)   NUMBER(KIND_U64, f, s, m, lo, hi, fl, what)
#define I64(f, s, m, lo, hi, fl, what)   NUMBER(KIND_I64, f, s, m, lo, hi, fl, what)
#define ANY(f, s, m, what)               U64(f, s, m, 0, 0, FIELD_ANY, what)
#define ANY32(f, s, m, what)             U32(f, s, m, 0, UINT32_MAX, 0, what)
#define TIME(f, s, m, what)              I64(f, s, m, INT64_MIN, INT64_MAX, 0, what)
#define BOOL(f, s, m, fl, what)          NUMBER(KIND_BOOL, f, s, m, 0, 1, fl, what)
#define TEXT(f, s, m, lo, hi, fl, what)  NUMBER(KIND_TEXT, f, s, m, lo, hi, fl, what)
#define ANY_TEXT(f, s, m, what)          TEXT(f, s, m, 0, LIMIT_FRAME_BYTES, 0, what)
#define BYTES(f, s, m, lo, hi, fl, what) NUMBER(KIND_BYTES, f, s, m, lo, hi, fl, what)
#define ID(f, s, m, what)                NUMBER(KIND_ID, f, s, m, 0, 0, 0, what)
#define MS(f, s, m, lo, hi, what)        NUMBER(KIND_OPTIONAL_MS, f, s, m, lo, hi, 0, what)
#define DEFAULTED(f, s, m, lo, hi, otherwise, what)                                    \
    {                                                                                  \
        .number = FIELD_##f, .kind = KIND_U32, .offset = offsetof(struct s, m),        \
        .low = lo, .high = hi, .absent = otherwise, .meaning = what                    \
    }
/* A number whose values have names. */
#define CHOICE(f, s, m, lo, hi, otherwise, fl, names, what)                            \
    {                                                                                  \
        .number = FIELD_##f, .kind = KIND_U32, .flags = fl,                            \
        .offset = offsetof(struct s, m), .low = lo, .high = hi, .absent = otherwise,   \
        .meaning = what, .words = names                                                \
    }
#define MORE(k, f, s, m, more, what)                                                   \
    {                                                                                  \
        .number = FIELD_##f, .kind = k, .offset = offsetof(struct s, m),               \
        .offset_more = offsetof(struct s, more), .low = INT64_MIN, .high = INT64_MAX,  \
        .meaning = what                                                                \
    }
#define RANK(s, fl, what)                                                              \
    {                                                                                  \
        .number = FIELD_RANK, .kind = KIND_BOUND, .flags = fl,                         \
        .offset = offsetof(struct s, rank),                                            \
        .offset_more = offsetof(struct s, has_rank), .high = UINT32_MAX,               \
        .meaning = what                                                                \
    }
#define MAP(f, s, m, pairs, allowed, fl, what)                                         \
    {                                                                                  \
        .number = FIELD_##f, .kind = KIND_MAP, .flags = fl,                            \
        .offset = offsetof(struct s, m), .high = pairs, .types = allowed,              \
        .meaning = what                                                                \
    }
#define TEXTS_RAW(f, s, m, items, bytes_max, what)                                     \
    {                                                                                  \
        .number = FIELD_##f, .kind = KIND_TEXTS_RAW, .offset = offsetof(struct s, m),  \
        .high = items, .item_bytes_max = bytes_max, .meaning = what                    \
    }
#define LIST(k, f, s, m, n, lo, hi, fl, rec, what)                                     \
    {                                                                                  \
        .number = FIELD_##f, .kind = k, .flags = fl, .offset = offsetof(struct s, m),  \
        .offset_more = offsetof(struct s, n), .low = lo, .high = hi, .record = rec,    \
        .meaning = what                                                                \
    }
#define INNER(f, s, m, fl, rec, what)                                                  \
    {                                                                                  \
        .number = FIELD_##f, .kind = KIND_RECORD, .flags = fl,                         \
        .offset = offsetof(struct s, m), .record = rec, .meaning = what                \
    }
#define QUEUE_FOR(s, m, fl, what)                                                      \
    TEXT(QUEUE, s, m, 1, LIMIT_QUEUE_NAME, FIELD_QUEUE_NAME | (fl), what)
#define QUEUE(s, m, fl) QUEUE_FOR(s, m, fl, "name of the queue")
#define TOPIC(s)                                                                       \
    TEXT(TOPIC, s, topic, 1, LIMIT_QUEUE_NAME, FIELD_QUEUE_NAME | FIELD_REQUIRED,      \
         "name of the topic")
#define USER(s)                                                                        \
    TEXT(USER, s, user, 1, LIMIT_USER, FIELD_QUEUE_NAME | FIELD_REQUIRED,              \
         "name of the user: letters, digits and signs as in a queue name")

#define RECORD(s, list)                                                                \
    {                                                                                  \
        .name = #s, .fields = list, .count = sizeof list / sizeof list[0],             \
        .bytes = sizeof(struct s)                                                      \
    }

/* Values of message attributes, of queue attributes, and of a retry policy. */
#define SCALARS                                                                        \
    (1u << PACK_NIL | 1u << PACK_BOOL | 1u << PACK_INT | 1u << PACK_DOUBLE |           \
     1u << PACK_TEXT | 1u << PACK_BYTES)
#define LABEL    (1u << PACK_NIL | 1u << PACK_TEXT | 1u << PACK_BYTES)
#define SETTINGS (1u << PACK_NIL | 1u << PACK_BOOL | 1u << PACK_INT | 1u << PACK_TEXT)
#define POLICY   (1u << PACK_BOOL | 1u << PACK_INT | 1u << PACK_TEXT | 1u << PACK_ARRAY)

/* ---- requests ---- */

static const struct field hello[] = {
    U32(VERSION_LOW, op_hello, version_low, 1, UINT32_MAX, FIELD_REQUIRED,
        "lowest protocol version the client speaks"),
    U32(VERSION_HIGH, op_hello, version_high, 1, UINT32_MAX, FIELD_REQUIRED,
        "highest; not below version_low"),
    TEXT(ACTOR, op_hello, actor, 0, LIMIT_ACTOR, 0,
         "name of the consumer or producer, shown by PEEK and in logs"),
    BOOL(RELEASE_ON_CLOSE, op_hello, release_on_close, 0,
         "when the connection ends, give back at once what it had received and not "
         "settled; otherwise leases run until their deadline"),
    BOOL(STALE_READS, op_hello, stale_reads, 0,
         "a node that does not lead answers QUEUE_SHOW, QUEUE_LIST, STATS, PEEK, GET, "
         "SCHEDULE_COUNT, TOPIC_SHOW, TOPIC_LIST, RECUR_LIST, REDRIVE_LIST, USER_LIST, "
         "TOKEN_LIST and GRANT_LIST all the same, from what it has applied: the stamp "
         "says up to which index"),
    BOOL(QUEUE_WAIT, op_hello, queue_wait, 0,
         "a receive without `wait` waits as long as the queue's attribute `wait` says; "
         "else it does not wait"),
};

static const struct field node_status[] = {
    BOOL(WANT_DIGEST, op_node_status, digest, 0,
         "wait for a digest of the present state; the node reads all of it, so it may "
         "take seconds"),
    U64(AFTER_TERM, op_node_status, after_term, 0, INT64_MAX, 0,
        "above 0: the leader of this term was lost. The answer comes when the node leads, or "
        "knows who leads in a later term; after a second in any case"),
    BOOL(WANT_PROCESS, op_node_status, process, 0,
         "also tell `started_at`, `memory` and `count`; not in an answer that waits"),
    CHOICE(RANGE, op_node_status, range, HISTORY_HOUR, HISTORY_DAY, 0, 0, "hour|day",
           "with `want_process`: also tell `files`, `limit`, and the `samples` of the last "
           "1 hour, 2 day. Needs the right to `cluster`"),
};

static const struct field auth_start[] = {
    TEXT(MECHANISM, op_auth_start, mechanism, 1, LIMIT_MECHANISM, 0,
         "absent = `SCRAM-SHA-256`"),
    BYTES(PAYLOAD, op_auth_start, payload, 1, LIMIT_AUTH_PAYLOAD, FIELD_REQUIRED,
          "the first message of the client"),
};

static const struct field auth_continue[] = {
    BYTES(PAYLOAD, op_auth_continue, payload, 1, LIMIT_AUTH_PAYLOAD, FIELD_REQUIRED,
          "the next message of the client"),
};

static const struct field auth_token[] = {
    BYTES(TOKEN, op_auth_token, token, LIMIT_TOKEN_MIN, LIMIT_TOKEN, FIELD_REQUIRED,
          "the token itself"),
};

static const struct field connection_list[] = {
    U64(CONNECTION, op_connection_list, after, 0, INT64_MAX, 0,
        "only those with a greater number: the last one of the page before"),
    DEFAULTED(LIMIT, op_connection_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field connection_close[] = {
    U64(CONNECTION, op_connection_close, connection, 1, INT64_MAX, FIELD_REQUIRED,
        "number of the connection on this node"),
};

static const struct field queue_create[] = {
    QUEUE(op_queue_create, queue, FIELD_REQUIRED),
    MAP(ATTRIBUTES, op_queue_create, attributes, LIMIT_ATTRIBUTES, SETTINGS, 0,
        "[queue attributes](#queue-attributes); those not named have their defaults"),
    MAP(LABELS, op_queue_create, labels, LIMIT_LABELS, LABEL, FIELD_FROM_LEVEL(2),
        "texts to keep with the queue; they mean nothing to the broker, and are no reason "
        "to refuse a queue that exists"),
};

static const struct field queue_set[] = {
    QUEUE(op_queue_set, queue, FIELD_REQUIRED),
    MAP(ATTRIBUTES, op_queue_set, attributes, LIMIT_ATTRIBUTES, SETTINGS,
        FIELD_REQUIRED, "the [queue attributes](#queue-attributes) to change"),
    MAP(LABELS, op_queue_set, labels, LIMIT_LABELS, LABEL, FIELD_FROM_LEVEL(2),
        "labels to set; nil removes one"),
};

static const struct field queue_show[] = {
    QUEUE(op_queue_show, queue, FIELD_REQUIRED),
};

static const struct field queue_list[] = {
    TEXT(PREFIX, op_queue_list, prefix, 0, LIMIT_QUEUE_NAME, 0,
         "only names that begin with it"),
    TEXT(AFTER, op_queue_list, after, 0, LIMIT_QUEUE_NAME, 0,
         "only names greater than it: the last name of the page before"),
    DEFAULTED(LIMIT, op_queue_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field queue_history[] = {
    QUEUE_FOR(op_queue_history, queue, 0, "this one; absent = all queues together"),
    CHOICE(RANGE, op_queue_history, range, HISTORY_HOUR, HISTORY_DAY, 0, 0, "hour|day",
           "1 or absent: the last hour. 2: the last day"),
};

static const struct field queue_search[] = {
    TEXT(PREFIX, op_queue_search, prefix, 0, LIMIT_QUEUE_NAME, 0,
         "only names that begin with it"),
    TEXT(CONTAINS, op_queue_search, contains, 0, LIMIT_QUEUE_NAME, 0,
         "only names that contain it"),
    TEXT(AFTER, op_queue_search, after, 0, LIMIT_QUEUE_NAME, 0,
         "only queues that come after it: the last name of the page before"),
    CHOICE(ORDER, op_queue_search, order, QUEUE_ORDER_NAME, QUEUE_ORDER_FAILED, 0, 0,
           "name|ready|leased|scheduled|parked|bytes|oldest_ready|sent|acked|failed",
           "0 or absent: by name. Else the greatest first: 1 ready, 2 leased, 3 scheduled, "
           "4 parked, 5 bytes, 6 oldest_ready; the rate of 7 sends, 8 acks, 9 failures"),
    DEFAULTED(LIMIT, op_queue_search, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
    U64(SCORE, op_queue_search, score, 0, INT64_MAX, 0,
        "with `after`: the score of that queue"),
    BOOL(NAMES_ONLY, op_queue_search, names_only, 0, "tell only `name` and `score`"),
};

static const struct field queue_contents[] = {
    QUEUE(op_queue_contents, queue, FIELD_REQUIRED),
    CHOICE(STATE, op_queue_contents, state, MESSAGE_READY, MESSAGE_PARKED, MESSAGE_READY, 0,
           "ready|leased|scheduled|parked", "1 READY, 2 LEASED, 3 SCHEDULED, 4 PARKED"),
    BYTES(CURSOR, op_queue_contents, cursor, 1, LIMIT_CURSOR, 0,
          "from the answer to the step before"),
};

static const struct field queue_delete[] = {
    QUEUE(op_queue_delete, queue, FIELD_REQUIRED),
    BOOL(FORCE, op_queue_delete, force, 0, "also when it holds messages"),
    U64(IF_VERSION, op_queue_delete, if_use, 0, INT64_MAX,
        FIELD_LOG_ONLY | FIELD_FROM_LEVEL(2),
        "only in the log: the leader found the queue unused; refused if it was used since"),
};

static const struct field queue_purge[] = {
    QUEUE(op_queue_purge, queue, FIELD_REQUIRED),
    CHOICE(STATES, op_queue_purge, states, 1u << MESSAGE_READY, PURGE_STATES, 0, FIELD_SUM,
           "ready|leased|scheduled|parked|acked",
           "which messages: the sum of 2 (READY), 8 (SCHEDULED), 16 (PARKED) and 32 "
        "(ACKED), as wanted; absent = all"),
    MS(BEFORE, op_queue_purge, before, 0, LIMIT_TIME_MAX_MS,
       "Unix ms: only what was first ready, is due, or was acked before it"),
    BYTES(CURSOR, op_queue_purge, cursor, 0, LIMIT_CURSOR, 0,
          "from the answer before: goes on there, and leaves what has come to the "
          "queue since the first step; absent = begins"),
};

static const struct field pause_queue[] = {
    QUEUE(op_pause, queue, FIELD_REQUIRED),
    CHOICE(MODE, op_pause, mode, PAUSE_NONE, PAUSE_BOTH, 0, FIELD_REQUIRED | FIELD_ALWAYS,
           "none|receive|send|both",
           "0 go on, 1 hand out none, 2 take in none, 3 both"),
    MS(UNTIL, op_pause, until, 0, LIMIT_TIME_MAX_MS,
       "Unix ms when it goes on by itself; absent = when it is told to. Refused with "
       "mode 0"),
    TEXT(REASON, op_pause, reason, 0, LIMIT_REASON, FIELD_CUT,
         "shown with the queue; longer text is cut"),
};

static const struct field session_open[] = {
    BYTES(SESSION, op_session_open, session, 16, 16, FIELD_REQUIRED,
          "a random number chosen by the client; it names the session"),
};

static const struct field send_entry[] = {
    BYTES(BODY, op_send_entry, body, 0, LIMIT_MESSAGE_BYTES,
          FIELD_REQUIRED | FIELD_TOO_LARGE, "any bytes; may be empty"),
    MAP(ATTRIBUTES, op_send_entry, attributes, LIMIT_ATTRIBUTES, SCALARS, 0,
        "text (1 to 128 bytes) to nil, boolean, integer, float, text or bytes; no name "
        "twice"),
    TEXT(TAG, op_send_entry, tag, 0, LIMIT_TAG, 0, "what receivers filter by"),
    TEXTS_RAW(KEYS, op_send_entry, keys, LIMIT_KEYS, LIMIT_KEY,
              "for search and schedule control"),
    TEXT(GROUP, op_send_entry, group, 1, LIMIT_GROUP, 0,
         "messages of one group are handed out in order"),
    TEXT(DEDUP_ID, op_send_entry, dedup_id, 1, LIMIT_DEDUP_ID, 0,
         "a repeat is not stored again, or replaces the message: see the attribute "
         "`dedup_mode`"),
    MAP(RETRY_POLICY, op_send_entry, retry, LIMIT_RETRY_SETTINGS, POLICY, 0,
        "its own policy instead of the queue's: text to boolean, integer, text, or an "
        "array of up to 16 delays in ms. Known names: `policy` (`exponential`, "
        "`fixed`, `linear`, `steps`), `initial`, `multiplier`, `max`, `jitter`, as the "
        "attributes `retry` and `retry_...` of a queue, and `steps`, the delays of "
        "that policy, also as a text like `retry_steps`: the last one is kept to"),
    U32(PRIORITY, op_send_entry, priority, 1, LIMIT_PRIORITY, 0,
        "1 comes first; absent = 8"),
    MS(DELAY, op_send_entry, delay, 0, LIMIT_DELAY_HARD_MS,
       "ms from now until it is READY; absent = the delay of the queue; 0 = at once"),
    MS(DELIVER_AT, op_send_entry, deliver_at, 0, LIMIT_TIME_MAX_MS,
       "Unix ms when it is READY; the past = at once. Not together with `delay`"),
    MS(TTL, op_send_entry, ttl, 1, LIMIT_DELAY_HARD_MS,
       "ms from first READY until it expires"),
    RANK(op_send_entry, FIELD_FROM_LEVEL(2),
         "a priority of 32 bits, which counts instead of `priority`; 0 comes first"),
};

static const struct record send_entry_record = RECORD(op_send_entry, send_entry);

static const struct field send[] = {
    QUEUE(op_send, queue, FIELD_REQUIRED),
    LIST(KIND_RECORDS, ENTRIES, op_send, entries, count, 1, LIMIT_BATCH,
         FIELD_REQUIRED | FIELD_ALWAYS, &send_entry_record, "the messages"),
    BYTES(SESSION, op_send, session, 16, 16, 0,
          "of an idempotent send; absent: an unnumbered one"),
    U32(EPOCH, op_send, epoch, 1, UINT32_MAX, 0,
        "with `session`: as SESSION_OPEN answered"),
    U64(SEQUENCE, op_send, sequence, 1, INT64_MAX, 0,
        "with `session`: number of this request, from 1, without gaps"),
};

static const struct field receive[] = {
    LIST(KIND_TEXTS, QUEUES, op_receive, queues, queue_count, 1, LIMIT_RECEIVE_QUEUES,
         FIELD_REQUIRED | FIELD_ALWAYS | FIELD_QUEUE_NAME, NULL,
         "names, in order of preference, no name twice"),
    DEFAULTED(MAX, op_receive, max, 1, LIMIT_BATCH, 1, "at most so many messages"),
    {.number = FIELD_WAIT,
     .kind = KIND_I64,
     .offset = offsetof(struct op_receive, wait_ms),
     .high = LIMIT_WAIT_MS,
     .absent = OP_WAIT_QUEUE,
     .meaning = "ms to wait when there is nothing; absent (-1 is never sent) = the queue's "
                "`wait`, for clients that said `queue_wait` in HELLO, else 0"},
    MS(LEASE, op_receive, lease, 0, LIMIT_LEASE_MAX_MS,
       "ms that the messages are ours; absent = the lease of the queue; 0 = they are "
       "free again at once"),
    BYTES(ATTEMPT, op_receive, attempt, 16, 16, 0,
          "a random number: a repeat with the same one, while nothing changed, returns "
          "the same messages and receipts"),
    TEXT(FILTER, op_receive, filter, 0, LIMIT_FILTER, 0,
         "[tag filter](#tag-filters); absent = every message"),
    BYTES(SESSION, op_receive, session, 16, 16, 0,
          "a random number chosen by the client: the leases belong to this consumer "
          "session, and HEARTBEAT extends them together"),
    BOOL(WHOLE, op_receive, whole, FIELD_FROM_LEVEL(3),
         "groups come whole: `filter` applies only to messages without a group"),
};

static const struct field settle_entry[] = {
    BYTES(RECEIPT, op_settle_entry, receipt, 0, LIMIT_RECEIPT, FIELD_REQUIRED,
          "as received; one that is malformed makes this entry fail with "
          "ReceiptMalformed, not the others"),
    NUMBER(KIND_OPTIONAL_MS, DELAY, op_settle_entry, delay, 0, LIMIT_DELAY_HARD_MS,
           FIELD_BY_KIND,
           "extend: the new lease in ms counted from now (needed, at most 43200000). "
           "release, fail: ms until it is READY again; absent: release 0, fail the retry "
           "policy. Refused with the other kinds"),
    TEXT(REASON, op_settle_entry, reason, 0, LIMIT_REASON, FIELD_CUT,
         "fail, reject, park: kept with the message; longer text is cut. Refused with "
         "the other kinds"),
    RANK(op_settle_entry, FIELD_FROM_LEVEL(2),
         "release, park: the message's new rank or priority. Refused with the other kinds"),
};

static const struct record settle_entry_record = RECORD(op_settle_entry, settle_entry);

static const struct field settle[] = {
    QUEUE(op_settle, queue, FIELD_REQUIRED),
    LIST(KIND_RECORDS, ENTRIES, op_settle, entries, count, 1, LIMIT_BATCH,
         FIELD_REQUIRED | FIELD_ALWAYS, &settle_entry_record, "the deliveries"),
    CHOICE(KIND, op_settle, kind, SETTLE_ACK, SETTLE_PARK, 0, FIELD_REQUIRED,
           "ack|extend|release|fail|reject|park",
           "what to do with them, a [kind](#kinds-of-settling)"),
    BOOL(UNDELIVERED, op_settle, undelivered, FIELD_LOG_ONLY,
         "for the servers among themselves; refused in a request"),
    BOOL(CLOSED, op_settle, closed, FIELD_LOG_ONLY,
         "for the servers among themselves; refused in a request"),
    BOOL(UNTOUCHED, op_settle, untouched, 0,
         "release: nobody began to work on them: the deliveries are not counted. Refused "
         "with the other kinds"),
};

static const struct field kick[] = {
    QUEUE(op_kick, queue, FIELD_REQUIRED),
    MORE(KIND_OPTIONAL_ID, ID, op_kick, id, has_id, "this one message"),
    U32(COUNT, op_kick, count, 1, LIMIT_FIRE, 0,
        "the oldest so many; absent and no id = 1; not together with `id`"),
};

static const struct field peek[] = {
    QUEUE(op_peek, queue, FIELD_REQUIRED),
    CHOICE(STATE, op_peek, state, MESSAGE_READY, MESSAGE_ACKED, MESSAGE_READY, 0,
           "ready|leased|scheduled|parked|acked",
           "which messages, a [state](#states) other than DELETED; absent = READY"),
    BYTES(CURSOR, op_peek, cursor, 0, LIMIT_CURSOR, 0,
          "from the answer before; absent = from the start"),
    DEFAULTED(LIMIT, op_peek, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
    MS(FROM, op_peek, from, 0, LIMIT_TIME_MAX_MS,
       "SCHEDULED only: due at this Unix ms or later"),
    MS(TO, op_peek, to, 0, LIMIT_TIME_MAX_MS,
       "SCHEDULED only: due before this Unix ms; later than `from`"),
};

static const struct field stats[] = {
    QUEUE_FOR(op_stats, queue, 0, "this one; absent = all, in pages"),
    TEXT(AFTER, op_stats, after, 0, LIMIT_QUEUE_NAME, 0, "only names greater than it"),
    DEFAULTED(LIMIT, op_stats, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field modify[] = {
    QUEUE(op_modify, queue, FIELD_REQUIRED),
    CHOICE(KIND, op_modify, kind, MODIFY_CANCEL, MODIFY_TAKE, 0, FIELD_REQUIRED,
           "cancel|reschedule|fire|priority|take",
           "1 cancel, 2 reschedule, 3 fire now, 4 set priority, 5 take"),
    MORE(KIND_OPTIONAL_ID, ID, op_modify, id, has_id, "the message; this or `key`"),
    TEXT(KEY, op_modify, key, 1, LIMIT_KEY, 0,
         "all messages that were sent with this key; this or `id`"),
    MS(DELIVER_AT, op_modify, deliver_at, 0, LIMIT_TIME_MAX_MS,
       "reschedule: Unix ms when it is READY; the past = at once. Refused with the "
       "other kinds"),
    MS(DELAY, op_modify, delay, 0, LIMIT_DELAY_HARD_MS,
       "reschedule: ms from now until it is READY, instead of `deliver_at`. Refused "
       "with the other kinds"),
    U32(PRIORITY, op_modify, priority, 1, LIMIT_PRIORITY, 0,
        "set priority: the new one (needed). Refused with the other kinds"),
    BOOL(INCLUDE_READY, op_modify, include_ready, 0,
         "cancel: also what is READY and was never handed out"),
    BOOL(REVOKE, op_modify, revoke, 0,
         "cancel: also what a consumer holds; its receipt is worthless then"),
    U64(IF_VERSION, op_modify, if_version, 1, INT64_MAX, 0,
        "only when the message has this version; else VersionMismatch"),
    BYTES(CURSOR, op_modify, cursor, 0, LIMIT_CURSOR, 0,
          "with `key`: from the answer before; absent = from the start"),
    NUMBER(KIND_OPTIONAL_MS, LEASE, op_modify, lease, 0, LIMIT_LEASE_MAX_MS,
           FIELD_FROM_LEVEL(2),
           "take: ms that the message is ours (needed). Refused with the other kinds"),
};

static const struct field get[] = {
    QUEUE(op_get, queue, FIELD_REQUIRED),
    MORE(KIND_OPTIONAL_ID, ID, op_get, id, has_id, "the message; this or `key`"),
    TEXT(KEY, op_get, key, 1, LIMIT_KEY, 0,
         "all messages that were sent with this key; this or `id`"),
    BYTES(CURSOR, op_get, cursor, 0, LIMIT_CURSOR, 0,
          "with `key`: from the answer before; absent = from the start"),
    DEFAULTED(LIMIT, op_get, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field schedule_count[] = {
    QUEUE(op_schedule_count, queue, FIELD_REQUIRED),
    I64(BUCKET, op_schedule_count, bucket_ms, 1, LIMIT_DELAY_HARD_MS, 0,
        "width of an interval in ms; absent = only the total"),
    MS(FROM, op_schedule_count, from, 0, LIMIT_TIME_MAX_MS,
       "due at this Unix ms or later; absent = the first"),
    MS(TO, op_schedule_count, to, 0, LIMIT_TIME_MAX_MS,
       "due before this Unix ms; later than `from`; absent = all"),
};

static const struct field cancel[] = {
    MORE(KIND_OPTIONAL_ID, ID, op_cancel, id, has_id, "the message; this or `key`"),
    TEXT(KEY, op_cancel, key, 1, LIMIT_KEY, 0,
         "all messages that were sent with this key; this or `id`"),
    BOOL(INCLUDE_READY, op_cancel, include_ready, 0,
         "also what is READY and was never handed out"),
    BOOL(REVOKE, op_cancel, revoke, 0,
         "also what a consumer holds; its receipt is worthless then"),
    U64(IF_VERSION, op_cancel, if_version, 1, INT64_MAX, 0,
        "only when the message has this version; else VersionMismatch"),
};

static const struct record cancel_record = RECORD(op_cancel, cancel);

static const struct field tx_item[] = {
    QUEUE(op_tx_item, queue, FIELD_REQUIRED),
    CHOICE(KIND, op_tx_item, kind, TX_ACK, TX_CANCEL, 0, FIELD_REQUIRED,
           "ack|extend|release|fail|reject|park|send|cancel",
           "1 to 6: settle, a [kind](#kinds-of-settling); 7 send; 8 cancel"),
    INNER(SETTLE, op_tx_item, settle, 0, &settle_entry_record,
          "kinds 1 to 6: the delivery"),
    INNER(SEND, op_tx_item, send, 0, &send_entry_record, "kind 7: the message"),
    INNER(CANCEL, op_tx_item, cancel, 0, &cancel_record, "kind 8: what to cancel"),
};

static const struct record tx_item_record = RECORD(op_tx_item, tx_item);

static const struct field tx[] = {
    LIST(KIND_RECORDS, ITEMS, op_tx, items, count, 1, LIMIT_BATCH,
         FIELD_REQUIRED | FIELD_ALWAYS, &tx_item_record, "the steps"),
    BYTES(SESSION, op_tx, session, 16, 16, 0,
          "of a numbered transaction; absent: an unnumbered one"),
    U32(EPOCH, op_tx, epoch, 1, UINT32_MAX, 0,
        "with `session`: as SESSION_OPEN answered"),
    U64(SEQUENCE, op_tx, sequence, 1, INT64_MAX, 0,
        "with `session`: number of this request, from 1, without gaps"),
};

static const struct field publish[] = {
    TOPIC(op_publish),
    LIST(KIND_RECORDS, ENTRIES, op_publish, entries, count, 1, LIMIT_BATCH,
         FIELD_REQUIRED | FIELD_ALWAYS, &send_entry_record, "the messages"),
    BYTES(SESSION, op_publish, session, 16, 16, 0,
          "of a numbered publish; absent: an unnumbered one"),
    U32(EPOCH, op_publish, epoch, 1, UINT32_MAX, 0,
        "with `session`: as SESSION_OPEN answered"),
    U64(SEQUENCE, op_publish, sequence, 1, INT64_MAX, 0,
        "with `session`: number of this request, from 1, without gaps"),
};

static const struct field heartbeat[] = {
    BYTES(SESSION, op_heartbeat, session, 16, 16, FIELD_REQUIRED,
          "the number under which the leases were taken"),
    LIST(KIND_TEXTS, QUEUES, op_heartbeat, queues, queue_count, 0, LIMIT_RECEIVE_QUEUES,
         FIELD_QUEUE_NAME, NULL,
         "only leases of these queues, no name twice; absent or empty = of all"),
    MS(LEASE, op_heartbeat, lease, 0, LIMIT_LEASE_MAX_MS,
       "ms from now; absent = the lease of each queue; 0 = they end at once, as "
       "failures"),
    BYTES(ATTEMPT, op_heartbeat, attempt, 16, 16, 0,
          "a random number, not all zero: a repeat with the same one tells the same "
          "losses again; absent: each loss is told once, and is not known any more "
          "when the answer gets lost"),
};

static const struct field subscribe[] = {
    QUEUE(op_subscribe, queue, FIELD_REQUIRED),
    U32(CREDIT, op_subscribe, credit, 1, LIMIT_CREDIT, FIELD_REQUIRED,
        "messages to send before more is given"),
    MS(LEASE, op_subscribe, lease, 0, LIMIT_LEASE_MAX_MS,
       "ms that each message is ours; absent = the lease of the queue; 0 = they are "
       "free again at once"),
    TEXT(FILTER, op_subscribe, filter, 0, LIMIT_FILTER, 0,
         "[tag filter](#tag-filters); absent = every message"),
    BYTES(SESSION, op_subscribe, session, 16, 16, 0,
          "a random number chosen by the client: the leases belong to this consumer "
          "session, and HEARTBEAT extends them together"),
    BYTES(ATTEMPT, op_subscribe, attempt, 16, 16, 0,
          "a random number: the attempt of the first reply with messages. Each further "
          "one has the attempt before it plus 1, the last 8 bytes counted as a "
          "big-endian number"),
};

static const struct field credit[] = {
    U64(SUBSCRIPTION, op_credit, subscription, 0, 0,
        FIELD_REQUIRED | FIELD_ALWAYS | FIELD_ANY, "request id of the SUBSCRIBE"),
    U32(CREDIT, op_credit, credit, 1, LIMIT_CREDIT, FIELD_REQUIRED,
        "so many messages more"),
};

static const struct field unsubscribe[] = {
    U64(SUBSCRIPTION, op_unsubscribe, subscription, 0, 0,
        FIELD_REQUIRED | FIELD_ALWAYS | FIELD_ANY, "request id of the SUBSCRIBE"),
};

static const struct field replay[] = {
    QUEUE(op_replay, queue, FIELD_REQUIRED),
    MS(FROM, op_replay, from, 0, LIMIT_TIME_MAX_MS,
       "all acked at this Unix ms or later; this or `id`"),
    MS(TO, op_replay, to, 0, LIMIT_TIME_MAX_MS,
       "and before this Unix ms; not with `id`"),
    MORE(KIND_OPTIONAL_ID, ID, op_replay, id, has_id, "the message; this or `from`"),
};

static const struct field reclaim[] = {
    QUEUE(op_reclaim, queue, FIELD_REQUIRED | FIELD_FROM_LEVEL(2)),
    MORE(KIND_OPTIONAL_ID, ID, op_reclaim, id, has_id, "the message; this or `consumer`"),
    TEXT(CONSUMER, op_reclaim, consumer, 1, LIMIT_ACTOR, 0,
         "every message that this consumer holds: its name, as PEEK shows it; this or "
         "`id`"),
    BYTES(CURSOR, op_reclaim, cursor, 0, LIMIT_CURSOR, 0,
          "with `consumer`: from the answer before; absent = from the start"),
};

static const struct field member_add[] = {
    U64(NODE, op_member_add, node, 1, INT64_MAX, FIELD_REQUIRED, "number of the node"),
};

static const struct field member_remove[] = {
    U64(NODE, op_member_remove, node, 1, INT64_MAX, FIELD_REQUIRED,
        "number of the node"),
};

static const struct field member_promote[] = {
    U64(NODE, op_member_promote, node, 1, INT64_MAX, FIELD_REQUIRED,
        "number of the node"),
};

static const struct field transfer[] = {
    U64(NODE, op_transfer, node, 0, INT64_MAX, 0,
        "who shall lead; 0 or absent = whoever holds most of the log"),
};

static const struct field backup[] = {
    U64(AT_LEAST, op_backup, at_least, 0, INT64_MAX, 0,
        "log index that it must have reached; 0 or absent: a leader's"),
};

static const struct field backup_read[] = {
    U64(BACKUP, op_backup_read, backup, 0, 0, FIELD_REQUIRED | FIELD_ALWAYS | FIELD_ANY,
        "as BACKUP answered"),
    U64(OFFSET, op_backup_read, offset, 0, INT64_MAX, 0, "where in the file"),
    DEFAULTED(MAX, op_backup_read, max, 1, LIMIT_BACKUP_PIECE, LIMIT_BACKUP_PIECE,
              "bytes at most"),
};

static const struct field noop[] = {
    BYTES(BODY, op_noop, body, 0, LIMIT_MESSAGE_BYTES, FIELD_TOO_LARGE, "any bytes"),
};

static const struct field topic_create[] = {
    TOPIC(op_topic_create),
};

static const struct field topic_delete[] = {
    TOPIC(op_topic_delete),
    BOOL(FORCE, op_topic_delete, force, 0, "also when queues subscribe to it"),
};

static const struct field topic_show[] = {
    TOPIC(op_topic_show),
};

static const struct field topic_list[] = {
    TEXT(PREFIX, op_topic_list, prefix, 0, LIMIT_QUEUE_NAME, 0,
         "only names that begin with it"),
    TEXT(AFTER, op_topic_list, after, 0, LIMIT_QUEUE_NAME, 0,
         "only names greater than it: the last name of the page before"),
    DEFAULTED(LIMIT, op_topic_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field topic_subscribe[] = {
    TOPIC(op_topic_subscribe),
    QUEUE_FOR(op_topic_subscribe, queue, FIELD_REQUIRED,
              "name of the queue; it must exist"),
    TEXT(FILTER, op_topic_subscribe, filter, 0, LIMIT_FILTER, 0,
         "[tag filter](#tag-filters); absent = every message"),
    BOOL(FALLBACK, op_topic_subscribe, fallback, FIELD_FROM_LEVEL(2),
         "only messages that no ordinary subscription takes"),
};

static const struct field topic_unsubscribe[] = {
    TOPIC(op_topic_unsubscribe),
    QUEUE(op_topic_unsubscribe, queue, FIELD_REQUIRED),
};

static const struct field topic_label[] = {
    TOPIC(op_topic_label),
    QUEUE_FOR(op_topic_label, queue, 0,
              "the queue whose subscription gets them; absent = the topic itself"),
    MAP(LABELS, op_topic_label, labels, LIMIT_LABELS, LABEL,
        FIELD_REQUIRED | FIELD_FROM_LEVEL(2), "labels to set; nil removes one"),
};

static const struct field redrive_start[] = {
    QUEUE_FOR(op_redrive_start, queue, FIELD_REQUIRED, "the queue to take from"),
    TEXT(TARGET, op_redrive_start, target, 1, LIMIT_QUEUE_NAME, FIELD_QUEUE_NAME,
         "the queue to bring them to; absent = where each came from"),
    TEXT(FILTER, op_redrive_start, filter, 0, LIMIT_FILTER, 0,
         "[tag filter](#tag-filters): which to move; absent = all"),
    U32(RATE, op_redrive_start, rate, 1, LIMIT_RATE, 0,
        "at most so many a second; absent = no limit"),
    U64(LIMIT, op_redrive_start, limit, 1, INT64_MAX, 0,
        "end after so many; absent = no limit"),
    BOOL(DRY_RUN, op_redrive_start, dry_run, 0,
         "move nothing, count what would be moved"),
    BOOL(WHOLE, op_redrive_start, whole, FIELD_FROM_LEVEL(2),
         "with `target`: also what is SCHEDULED and, without a filter, the recurring "
         "messages; each goes on there as it was, with its time, order, counts and ttl"),
};

static const struct field redrive_control[] = {
    U64(REDRIVE, op_redrive_control, redrive, 1, INT64_MAX, FIELD_REQUIRED,
        "number of the redrive"),
    CHOICE(KIND, op_redrive_control, kind, REDRIVE_PAUSE, REDRIVE_CANCEL, 0,
           FIELD_REQUIRED, "pause|resume|cancel",
           "1 pause, 2 resume, 3 cancel"),
};

static const struct field redrive_list[] = {
    U64(REDRIVE, op_redrive_list, redrive, 1, INT64_MAX, 0,
        "only the one of this number; absent = all"),
    QUEUE_FOR(op_redrive_list, queue, 0, "only those that take from this queue"),
};

static const struct field recur_set[] = {
    QUEUE(op_recur_set, queue, FIELD_REQUIRED),
    TEXT(KEY, op_recur_set, key, 1, LIMIT_KEY, FIELD_REQUIRED,
         "names the rule within the queue"),
    INNER(TEMPLATE, op_recur_set, template, FIELD_REQUIRED, &send_entry_record,
          "the message; its `deliver_at` is when the first one comes at the earliest, and what "
          "`every` is counted from (from level 2 of the cluster on)"),
    I64(EVERY, op_recur_set, every_ms, LIMIT_EVERY_MIN_MS, LIMIT_DELAY_HARD_MS, 0,
        "ms from one firing to the next; this or `cron`"),
    TEXT(CRON, op_recur_set, cron, 1, LIMIT_CRON, 0,
         "the calendar, see above; this or `every`"),
    TEXT(ZONE, op_recur_set, zone, 1, LIMIT_ZONE, 0,
         "with `cron`: time zone, as `Europe/Berlin`; absent = UTC"),
    BYTES(ZONE_DATA, op_recur_set, zone_data, 0, LIMIT_ZONE_DATA, 0,
          "with `zone`: the zone as the node knows it; the node fills it in"),
    CHOICE(CATCH_UP, op_recur_set, catch_up, CATCH_UP_SKIP, CATCH_UP_ALL, CATCH_UP_SKIP,
           0, "skip|one|all", "1 skip, 2 one, 3 all"),
    CHOICE(OVERLAP, op_recur_set, overlap, OVERLAP_ALLOW, OVERLAP_SKIP, OVERLAP_ALLOW, 0,
           "allow|skip", "1 allow, 2 skip"),
    MS(UNTIL, op_recur_set, until, 0, LIMIT_TIME_MAX_MS,
       "Unix ms of the last firing possible; absent = no end"),
    U64(COUNT, op_recur_set, count, 1, INT64_MAX, 0,
        "at most so many firings; absent = no limit"),
};

static const struct field recur_remove[] = {
    QUEUE(op_recur_remove, queue, FIELD_REQUIRED),
    TEXT(KEY, op_recur_remove, key, 1, LIMIT_KEY, FIELD_REQUIRED, "the rule"),
};

static const struct field recur_list[] = {
    QUEUE(op_recur_list, queue, FIELD_REQUIRED),
    TEXT(AFTER, op_recur_list, after, 0, LIMIT_KEY, 0,
         "only keys greater than it: the last key of the page before"),
    DEFAULTED(LIMIT, op_recur_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field user_set[] = {
    USER(op_user_set),
    BYTES(SALT, op_user_set, salt, LIMIT_SALT_MIN, LIMIT_SALT, 0, "of the verifier"),
    U32(ITERATIONS, op_user_set, iterations, LIMIT_ITERATIONS_MIN, LIMIT_ITERATIONS, 0,
        "of the verifier"),
    BYTES(STORED_KEY, op_user_set, stored_key, 32, 32, 0, "of the verifier"),
    BYTES(SERVER_KEY, op_user_set, server_key, 32, 32, 0, "of the verifier"),
    BOOL(DISABLED, op_user_set, disabled, 0,
         "it can no longer say who it is, and its connections end"),
};

static const struct field user_remove[] = {
    USER(op_user_remove),
};

static const struct field user_list[] = {
    TEXT(AFTER, op_user_list, after, 0, LIMIT_USER, 0,
         "only names greater than it: the last name of the page before"),
    DEFAULTED(LIMIT, op_user_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field token_create[] = {
    USER(op_token_create),
    TEXT(NAME, op_token_create, name, 1, LIMIT_USER, FIELD_QUEUE_NAME | FIELD_REQUIRED,
         "of this token among those of the user; letters, digits and signs as in a "
         "queue name"),
    BYTES(HASH, op_token_create, hash, 32, 32, FIELD_REQUIRED, "SHA-256 of the token"),
    MS(EXPIRES_AT, op_token_create, expires_at, 0, LIMIT_TIME_MAX_MS,
       "Unix ms from which on it is worthless; absent = never"),
};

static const struct field token_revoke[] = {
    USER(op_token_revoke),
    TEXT(NAME, op_token_revoke, name, 1, LIMIT_USER, FIELD_QUEUE_NAME | FIELD_REQUIRED,
         "the token"),
};

static const struct field token_list[] = {
    USER(op_token_list),
    TEXT(AFTER, op_token_list, after, 0, LIMIT_USER, 0,
         "only names greater than it: the last name of the page before"),
    DEFAULTED(LIMIT, op_token_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field grant_set[] = {
    USER(op_grant_set),
    TEXT(SCOPE, op_grant_set, scope, 1, LIMIT_SCOPE, FIELD_REQUIRED,
         "a name, or the beginning of names and `*`, or `*` for all"),
    CHOICE(RIGHTS, op_grant_set, rights, 0, RIGHTS_ALL, 0,
           FIELD_REQUIRED | FIELD_ALWAYS | FIELD_SUM, "send|receive|manage|cluster",
           "sum of the rights above; 0 takes the grant back"),
};

static const struct field grant_list[] = {
    USER(op_grant_list),
    TEXT(AFTER, op_grant_list, after, 0, LIMIT_SCOPE, 0,
         "only scopes greater than it: the last of the page before"),
    DEFAULTED(LIMIT, op_grant_list, limit, 1, LIMIT_LIST, LIMIT_LIST_DEFAULT,
              "at most so many"),
};

static const struct field user_limit[] = {
    USER(op_user_limit),
    U32(LIMIT, op_user_limit, connections, 0, LIMIT_USER_CONNECTIONS,
        FIELD_REQUIRED | FIELD_ALWAYS | FIELD_FROM_LEVEL(2),
        "connections to each node; 0 = as max-connections-per-user says"),
};

static const struct field policy_set[] = {
    TEXT(PATTERN, op_policy_set, pattern, 1, LIMIT_PATTERN, FIELD_REQUIRED,
         "for queues whose names fit it, as `mail/*`"),
    MAP(ATTRIBUTES, op_policy_set, attributes, LIMIT_ATTRIBUTES, SETTINGS,
        FIELD_REQUIRED | FIELD_FROM_LEVEL(2),
        "the [queue attributes](#queue-attributes) that they begin with"),
    U32(LIMIT, op_policy_set, queues_max, 0, LIMIT_QUEUES, 0,
        "at most so many such queues; 0 = no limit"),
    U32(PRIORITY, op_policy_set, priority, 0, 255, 0, "the higher one wins"),
    BOOL(OVERRIDE, op_policy_set, override, 0,
         "it wins over QUEUE_CREATE and QUEUE_SET; implies `existing`"),
    BOOL(EXISTING, op_policy_set, existing, 0, "also change the queues that exist"),
    TEXT(AFTER, op_policy_set, after, 1, LIMIT_QUEUE_NAME, FIELD_QUEUE_NAME,
         "`after` of the answer before"),
};

static const struct field policy_list[] = {
    QUEUE_FOR(op_policy_list, queue, 0, "only the policies that fit this name"),
};

/* ---- replies ---- */

/* The members of a struct op_error, by themselves or inside another struct. */
#define ERROR_FIELDS(s, at)                                                            \
    ANY_TEXT(MESSAGE, s, at message, "one sentence: what is wrong, why, what to do"),  \
        ANY_TEXT(ELEMENT, s, at element,                                               \
                 "the argument or attribute at fault, as `entries[3].delay`"),         \
        MORE(KIND_BOUND, LOW, s, at low, at has_bounds, "smallest value allowed"),     \
        MORE(KIND_BOUND, HIGH, s, at high, at has_bounds, "largest value allowed"),    \
        TIME(RETRY_AFTER, s, at retry_after_ms,                                        \
             "ms to wait before trying again; 0 or absent: no advice"),                \
        ANY_TEXT(LEADER, s, at leader, "client address of the leader, `HOST:PORT`"),   \
        ANY(LEADER_ID, s, at leader_id, "node number of the leader"),                  \
        ANY32(MESSAGE_STATE, s, at state,                                              \
              "StaleReceipt, InFlight: where the message is now, a [state](#states)"), \
        ANY32(GONE, s, at gone,                                                        \
              "MessageNotFound: why it is gone, a [reason](#why-a-message-is-gone)"),  \
        ANY_TEXT(                                                                      \
            MOVED_TO, s, at moved_to,                                                  \
            "MessageNotFound because it was dead-lettered: the queue it is in now"),   \
        MORE(KIND_BOUND, ITEM, s, at item, at has_item,                                \
             "TX: which item it is about, from 0")

static const struct field error[] = {ERROR_FIELDS(op_error, )};

static const struct record error_record = RECORD(op_error, error);

static const struct field hello_reply[] = {
    ANY32(VERSION, op_hello_reply, version,
          "the version chosen: the highest that both speak"),
    ANY_TEXT(SERVER, op_hello_reply, server, "program and version"),
    ANY(NODE, op_hello_reply, node, "number of this node"),
    ANY_TEXT(LEADER, op_hello_reply, leader,
             "client address of the leader, `HOST:PORT`"),
    ANY(LEADER_ID, op_hello_reply, leader_id,
        "number of the leader; 0 or absent: unknown"),
    ANY(TERM, op_hello_reply, term, "term of the log as this node knows it"),
    ANY32(FRAME_BYTES_MAX, op_hello_reply, frame_bytes_max,
          "longest message the server accepts"),
    ANY_TEXT(AUTH, op_hello_reply, auth,
             "the mechanisms that this node takes, with spaces between, as "
             "`SCRAM-SHA-256 TOKEN`; absent: nobody is asked"),
};

static const struct field auth_reply[] = {
    BYTES(PAYLOAD, op_auth_reply, payload, 0, LIMIT_AUTH_PAYLOAD, 0,
          "the message of the server"),
    BOOL(DONE, op_auth_reply, done, 0, "from now on the connection speaks for `user`"),
    ANY_TEXT(USER, op_auth_reply, user, "name of the user, with `done`"),
};

static const struct field member[] = {
    ANY(NODE, op_member, node, "number of the member"),
    ANY32(ROLE, op_member, role, "0 blank, 1 spare, 2 standby, 3 voter"),
    ANY_TEXT(PEER_ADDRESS, op_member, peer_address, "where other nodes reach it"),
    ANY_TEXT(CLIENT_ADDRESS, op_member, client_address, "where clients reach it"),
    ANY(MATCH, op_member, match,
        "from the leader only: last log index it is known to hold"),
    BOOL(REACHABLE, op_member, reachable, 0,
         "it works, as this node knows; release 0.1.0: from the leader only"),
};

static const struct record member_record = RECORD(op_member, member);

static const struct field node_sample[] = {
    TIME(CLUSTER_MS, op_node_sample, cluster_ms, "Unix ms when it was taken"),
    ANY(MEMORY, op_node_sample, memory_bytes, "resident bytes, without mapped files"),
    ANY(DISK_FREE, op_node_sample, disk_free, "free bytes where its data is"),
    ANY(COUNT, op_node_sample, connections, "open connections of clients"),
    ANY(TOTAL, op_node_sample, opened, "connections opened since the node started"),
    ANY(BYTES_IN, op_node_sample, bytes_in, "bytes read from clients since then"),
    ANY(BYTES_OUT, op_node_sample, bytes_out, "bytes written to clients since then"),
    ANY(DISK_READ, op_node_sample, disk_read, "bytes read from disks since then"),
    ANY(DISK_WRITTEN, op_node_sample, disk_written, "bytes written to disks since then"),
    ANY(SYNCS, op_node_sample, syncs, "synced writes of the log since then"),
    ANY(CPU_MS, op_node_sample, cpu_ms, "processor time since then"),
    ANY(QUEUES_MADE, op_node_sample, queues_made, "queues ever made in the cluster"),
    ANY(QUEUES_DELETED, op_node_sample, queues_deleted, "of these, deleted and swept"),
    ANY(SYNC_US, op_node_sample, sync_us,
        "microseconds that the `syncs` took together"),
    ANY(PEER_IN, op_node_sample, peer_in,
        "bytes read from other nodes since the node started"),
    ANY(PEER_OUT, op_node_sample, peer_out,
        "bytes written to other nodes since then"),
    ANY(UNROUTED, op_node_sample, unrouted,
        "messages published through this node that no queue took"),
    ANY(MEMORY_LOG, op_node_sample, memory_log,
        "of `memory`: cached entries of the log"),
    ANY(MEMORY_QUEUES, op_node_sample, memory_queues,
        "of `memory`: the table of queues, and their samples"),
    ANY(MEMORY_BUFFERS, op_node_sample, memory_buffers,
        "of `memory`: buffers of client connections"),
    ANY(MEMORY_MAPPED, op_node_sample, memory_mapped,
        "resident bytes of mapped files: the store and the program"),
};

static const struct record node_sample_record = RECORD(op_node_sample, node_sample);

static const struct field node_status_reply[] = {
    ANY(NODE, op_node_status_reply, node, "number of this node"),
    ANY_TEXT(LEADER, op_node_status_reply, leader,
             "client address of the leader, `HOST:PORT`"),
    ANY(LEADER_ID, op_node_status_reply, leader_id, "node number of the leader"),
    ANY(TERM, op_node_status_reply, term, "its term"),
    ANY_TEXT(CLUSTER, op_node_status_reply, cluster, "name of the cluster"),
    ANY_TEXT(PROGRAM, op_node_status_reply, version, "version of the program"),
    ANY_TEXT(NODE_STATE, op_node_status_reply, state,
             "`blank`, `joining`, `follower`, `candidate`, `leader` or `stopping`"),
    ANY(APPLIED, op_node_status_reply, applied,
        "index of the last log entry in the state"),
    ANY(COMMIT, op_node_status_reply, commit, "index known to be on a majority"),
    ANY(LAST_INDEX, op_node_status_reply, last_index, "last entry in the log"),
    ANY(FIRST_INDEX, op_node_status_reply, first_index, "first entry still in the log"),
    ANY(DIGEST_INDEX, op_node_status_reply, digest_index,
        "applied index of the digest; 0 = there is none yet"),
    ANY(DIGEST, op_node_status_reply, digest,
        "a hash of the state at that index: equal on every node"),
    TIME(CLUSTER_MS, op_node_status_reply, cluster_ms, "cluster time"),
    LIST(KIND_RECORDS, MEMBERS, op_node_status_reply, members, member_count, 0,
         LIMIT_LIST, 0, &member_record, "every member known"),
    ANY(CLUSTER_ID, op_node_status_reply, cluster_id,
        "tells clusters of one name apart: a restored or rescued one has another; 0 = "
        "it belongs to none, or does not know"),
    ANY(DISK_FREE, op_node_status_reply, disk_free, "free bytes where its data is"),
    ANY_TEXT(DISK_LOW, op_node_status_reply, disk_low,
             "why it refuses sends for lack of space; empty = it does not"),
    ANY32(LEVEL, op_node_status_reply, level,
          "level of the cluster, as this node has applied it"),
    ANY32(LEVEL_HIGHEST, op_node_status_reply, level_highest,
          "the highest level that the node's program knows"),
    TIME(STARTED_AT, op_node_status_reply, started_at,
         "with `want_process`: Unix ms when the node started"),
    ANY(MEMORY, op_node_status_reply, memory_bytes,
        "with `want_process`: resident bytes, without mapped files"),
    ANY(COUNT, op_node_status_reply, connections,
        "with `want_process`: connections of clients"),
    ANY(FILES, op_node_status_reply, files, "with `range`: open files and sockets"),
    ANY(LIMIT, op_node_status_reply, files_max, "with `range`: how many it may open"),
    LIST(KIND_RECORDS, SAMPLES, op_node_status_reply, samples, sample_count, 0, LIMIT_LIST,
         0, &node_sample_record, "with `range`: oldest first, as often as QUEUE_HISTORY's"),
};

static const struct field backup_reply[] = {
    ANY(BACKUP, op_backup_reply, backup, "its number on this connection"),
    ANY(NODE, op_backup_reply, node, "number of this node"),
    ANY(CLUSTER_ID, op_backup_reply, cluster_id, "as in NODE_STATUS"),
    ANY(APPLIED, op_backup_reply, index, "log index of the state"),
    ANY(TERM, op_backup_reply, term, "term of the entry there"),
    TIME(CLUSTER_MS, op_backup_reply, cluster_ms, "cluster time"),
};

static const struct field backup_read_reply[] = {
    BOOL(DONE, op_backup_read_reply, done, 0, "the file is complete"),
    ANY(BYTES, op_backup_read_reply, bytes,
        "of the file; until it is complete, what there is of it"),
    ANY(DIGEST, op_backup_read_reply, digest,
        "of the state in it, once it is complete"),
    BYTES(DATA, op_backup_read_reply, data, 0, LIMIT_BACKUP_PIECE, 0, "the piece"),
};

static const struct field queue_create_reply[] = {
    BOOL(EXISTED, op_queue_create_reply, existed, 0,
         "the queue was there, with equal attributes"),
};

static const struct field queue_info[] = {
    MAP(ATTRIBUTES, op_queue_info, attributes, LIMIT_ATTRIBUTES, SETTINGS, 0,
        "every [queue attribute](#queue-attributes)"),
    ANY_TEXT(NAME, op_queue_info, name, "name of the queue"),
    ANY(READY, op_queue_info, ready, "messages that can be received now"),
    ANY(LEASED, op_queue_info, leased, "messages that a consumer holds"),
    ANY(SCHEDULED, op_queue_info, scheduled, "messages that wait for their time"),
    ANY(PARKED, op_queue_info, parked, "messages put aside after too many failures"),
    ANY(ACKED, op_queue_info, acked, "messages kept after their ack"),
    ANY(BYTES, op_queue_info, bytes, "bodies and attributes of all messages"),
    TIME(OLDEST_READY, op_queue_info, oldest_ready_ms,
         "age in ms of the oldest READY message; 0 = there is none"),
    ANY(OVERDUE, op_queue_info, overdue, "SCHEDULED messages whose time has come"),
    ANY(SENT, op_queue_info, sent, "messages sent since the queue was created"),
    ANY(RECEIVED, op_queue_info, received, "deliveries since then"),
    ANY(ACKED_TOTAL, op_queue_info, acked_total, "acks since then"),
    ANY(FAILED, op_queue_info, failed, "failed deliveries since then"),
    ANY(DEAD_LETTERED, op_queue_info, dead_lettered,
        "messages that moved to the dead-letter queue, or were parked, since then"),
    ANY32(PAUSED, op_queue_info, paused,
          "what the queue does not do: 0 nothing, 1 hand out, 2 take in, 3 both; see "
          "PAUSE"),
    TIME(PAUSED_UNTIL, op_queue_info, paused_until,
         "Unix ms when it goes on by itself; 0 = when it is resumed"),
    ANY_TEXT(PAUSE_REASON, op_queue_info, pause_reason, "as given to PAUSE"),
    ANY(EXPIRED, op_queue_info, expired,
        "messages that were over their time, since the queue was created"),
    ANY(PURGED, op_queue_info, purged, "messages that were purged, since then"),
    ANY(ACKED_BYTES, op_queue_info, acked_bytes,
        "bodies and attributes of the acked messages that are kept; not in `bytes`"),
    MAP(LABELS, op_queue_info, labels, LIMIT_LABELS, LABEL, 0,
        "texts that users keep with the queue"),
    TIME(CREATED_AT, op_queue_info, created_at,
         "Unix ms; 0 = before level 2 of the cluster"),
    TIME(CHANGED_AT, op_queue_info, changed_at,
         "Unix ms when it was created, or last changed; 0 = not known"),
    TIME(FIRST_DELETION, op_queue_info, first_deletion_ms,
         "Unix ms when `retention` deletes the first message; 0 = there is none that it "
         "would delete"),
    ANY(SCORE, op_queue_info, score, "QUEUE_SEARCH: what it was ordered by, for the next page"),
    ANY(DISPLACED, op_queue_info, displaced,
        "messages that made room for newer ones (`on_full`), since the queue was created"),
};

static const struct record queue_info_record = RECORD(op_queue_info, queue_info);

static const struct field queue_list_reply[] = {
    LIST(KIND_RECORDS, QUEUE_INFOS, op_queue_list_reply, queues, count, 0, LIMIT_LIST,
         0, &queue_info_record, "in order of their names"),
    BOOL(MORE, op_queue_list_reply, more, 0,
         "there are further queues: ask again with `after`"),
};

static const struct field session_open_reply[] = {
    ANY32(EPOCH, op_session_open_reply, epoch,
          "goes into every send of the session; a later opening takes the session over "
          "and fences this one"),
    ANY(NEXT_SEQUENCE, op_session_open_reply, next_sequence,
        "number of the next send: 1"),
};

static const struct field send_result[] = {
    ID(ID, op_send_result, id, "[id](#message-ids) of the message"),
    ANY32(STATE, op_send_result, state, "READY (1) or SCHEDULED (3)"),
    TIME(DUE, op_send_result, due_ms, "Unix ms when it becomes or became READY"),
    BOOL(DUPLICATE, op_send_result, duplicate, 0,
         "it had been stored by an earlier request; id and state are those of then"),
    BOOL(REPLACED, op_send_result, replaced, 0,
         "with `duplicate`: the message of this dedup id is still waiting and has the "
         "content of this entry now"),
    NUMBER(KIND_STATUS, STATUS, op_send_result, error.status, 0, UINT32_MAX, 0,
           "how this entry ended; absent = 0 = OK"),
    ERROR_FIELDS(op_send_result, error.),
};

static const struct record send_result_record = RECORD(op_send_result, send_result);

static const struct field send_reply[] = {
    LIST(KIND_RECORDS, RESULTS, op_send_reply, results, count, 0, LIMIT_BATCH, 0,
         &send_result_record, "one for each entry, in the order of the request"),
};

static const struct field dead_letter[] = {
    ANY_TEXT(QUEUE, op_dead_letter, queue, "where it came from"),
    ANY_TEXT(REASON, op_dead_letter, reason,
             "why: `max_failures`, `rejected`, `expired`, `displaced`"),
    ANY32(DELIVERIES, op_dead_letter, deliveries,
          "how often it had been handed out there"),
    ANY32(FAILURES, op_dead_letter, failures, "how often it had failed there"),
    ANY_TEXT(CONSUMER, op_dead_letter, consumer, "who held it last"),
    ANY_TEXT(LAST_ERROR, op_dead_letter, last_error, "reason of the last failure"),
    TIME(DEAD_LETTERED_AT, op_dead_letter, dead_lettered_at, "Unix ms of the move"),
};

static const struct record dead_letter_record = RECORD(op_dead_letter, dead_letter);

static const struct field message[] = {
    ANY_TEXT(QUEUE, op_message, queue, "name of the queue"),
    BYTES(BODY, op_message, body, 0, LIMIT_FRAME_BYTES, 0, "as sent"),
    MAP(ATTRIBUTES, op_message, attributes, LIMIT_ATTRIBUTES, SCALARS, 0, "as sent"),
    ANY_TEXT(TAG, op_message, tag, "as sent"),
    TEXTS_RAW(KEYS, op_message, keys, LIMIT_KEYS, LIMIT_KEY, "as sent"),
    ANY_TEXT(GROUP, op_message, group, "as sent"),
    ANY32(PRIORITY, op_message, priority, "1 to 16"),
    BYTES(RECEIPT, op_message, receipt, 0, LIMIT_RECEIPT, 0,
          "RECEIVE only: for SETTLE"),
    ID(ID, op_message, id,
       "[id](#message-ids); stable over redelivery and dead letter"),
    ANY32(STATE, op_message, state, "a [state](#states)"),
    ANY32(DELIVERIES, op_message, deliveries,
          "how often it was handed out, this time included"),
    ANY32(FAILURES, op_message, failures, "how often that failed"),
    BOOL(RETRY, op_message, retry, 0, "SCHEDULED because it waits for a retry"),
    TIME(SENT_AT, op_message, sent_at, "Unix ms when it was stored"),
    TIME(FIRST_RECEIVED_AT, op_message, first_received_at,
         "Unix ms when it was first handed out; 0 = never"),
    TIME(NEXT_VISIBLE_AT, op_message, next_visible_at,
         "Unix ms when it may be handed out again: end of the lease, or its due time; "
         "0 when READY"),
    TIME(LEASED_SINCE, op_message, leased_since,
         "Unix ms when the lease began; 0 unless LEASED"),
    ANY_TEXT(CONSUMER, op_message, consumer,
             "actor of the connection that holds it, or held it last"),
    ANY_TEXT(LAST_ERROR, op_message, last_error, "reason of the last failure"),
    ANY(VERSION, op_message, version,
        "grows with each change of the message; for `if_version`"),
    ID(TOPIC_MESSAGE_ID, op_message, topic_message_id,
       "of a message that came through a topic: shared by all copies of one publish"),
    TIME(EXPIRES_AT, op_message, expires_at,
         "Unix ms when it expires; 0 = never, or not known before it is READY"),
    TIME(ACKED_AT, op_message, acked_at, "Unix ms of its ack; 0 unless ACKED"),
    BOOL(FOLLOWS, op_message, follows, 0,
         "RECEIVE, SUBSCRIBE: it belongs to a run of the message before it in this "
         "answer; see below"),
    LIST(KIND_RECORDS, DEAD_LETTERS, op_message, dead_letters, dead_letter_count, 0,
         LIMIT_DEAD_LETTERS, 0, &dead_letter_record,
         "its moves to dead-letter queues, oldest first"),
    RANK(op_message, 0, "absent = the same as `priority`"),
};

static const struct record message_record = RECORD(op_message, message);

static const struct field receive_reply[] = {
    LIST(KIND_RECORDS, MESSAGES, op_receive_reply, messages, count, 0, LIMIT_LIST, 0,
         &message_record,
         "absent or empty: nothing became ready within the wait, or there is nothing "
         "to see"),
    BYTES(CURSOR, op_receive_reply, cursor, 0, LIMIT_CURSOR, 0,
          "PEEK and GET only: go on from here; absent at the end"),
};

static const struct field settle_result[] = {
    ANY32(STATE, op_settle_result, state,
          "where the message is now, a [state](#states); 0 or absent: deleted"),
    TIME(NEXT_VISIBLE_AT, op_settle_result, next_visible_at,
         "Unix ms: new end of the lease, or when it is READY again"),
    BOOL(LATE, op_settle_result, late, 0,
         "after the deadline, but nobody had taken it"),
    BOOL(ALREADY, op_settle_result, already, 0,
         "it had been acked before with this same receipt"),
    BOOL(CAPPED, op_settle_result, capped, 0,
         "extend: cut to the longest total lease of the queue"),
    NUMBER(KIND_STATUS, STATUS, op_settle_result, error.status, 0, UINT32_MAX, 0,
           "how this entry ended; absent = 0 = OK"),
    ERROR_FIELDS(op_settle_result, error.),
};

static const struct record settle_result_record =
    RECORD(op_settle_result, settle_result);

static const struct field settle_reply[] = {
    LIST(KIND_RECORDS, RESULTS, op_settle_reply, results, count, 0, LIMIT_BATCH, 0,
         &settle_result_record, "one for each entry, in the order of the request"),
};

static const struct field count_reply[] = {
    ANY(COUNT, op_count_reply, count, "how many messages it concerned"),
    BOOL(MORE, op_count_reply, more, 0,
         "QUEUE_PURGE, REPLAY, RECLAIM: this was one step, there may be others: ask "
         "again"),
    BYTES(CURSOR, op_count_reply, cursor, 0, LIMIT_CURSOR, 0,
          "QUEUE_PURGE, RECLAIM with `more`: for the next step"),
};

static const struct field modify_reply[] = {
    ANY32(STATE_BEFORE, op_modify_reply, state_before,
          "a [state](#states): where the message was; of several: where the first was"),
    ANY32(STATE, op_modify_reply, state, "where it is now; 0 or absent: deleted"),
    TIME(DUE, op_modify_reply, due_ms, "Unix ms when it becomes or became READY"),
    ANY(VERSION, op_modify_reply, version, "of the message now"),
    ID(ID, op_modify_reply, id,
       "[id](#message-ids) of the message; of several: of the first"),
    ANY(COUNT, op_modify_reply, count, "how many messages were changed"),
    BOOL(MORE, op_modify_reply, more, 0,
         "the key names more messages than one command looks at (256): ask again with "
         "`cursor`"),
    BYTES(CURSOR, op_modify_reply, cursor, 0, LIMIT_CURSOR, 0,
          "with `more`: where to go on"),
    BYTES(RECEIPT, op_modify_reply, receipt, 0, LIMIT_RECEIPT, 0, "take: for SETTLE"),
};

static const struct field bucket[] = {
    TIME(START, op_bucket, start_ms,
         "Unix ms where it begins; it ends before `start` + `bucket`"),
    ANY(COUNT, op_bucket, count, "messages due in it"),
};

static const struct record bucket_record = RECORD(op_bucket, bucket);

static const struct field schedule_count_reply[] = {
    ANY(TOTAL, op_schedule_count_reply, total,
        "messages SCHEDULED and due between `from` and `to`; with `more`: in the "
        "intervals given"),
    TIME(BUCKET, op_schedule_count_reply, bucket_ms,
         "width of the intervals, as asked for"),
    LIST(KIND_RECORDS, BUCKETS, op_schedule_count_reply, buckets, bucket_count, 0,
         LIMIT_BUCKETS, 0, &bucket_record, "the intervals that hold any, in order"),
    BOOL(MORE, op_schedule_count_reply, more, 0,
         "there are further intervals: ask again from the end of the last"),
};

static const struct field tx_result[] = {
    ID(ID, op_tx_result, id,
       "send: [id](#message-ids) of the message; cancel: of the first one"),
    ANY32(STATE_BEFORE, op_tx_result, state_before,
          "cancel: a [state](#states), where the message was"),
    ANY32(STATE, op_tx_result, state,
          "a [state](#states), where the message is now; 0 or absent: deleted"),
    TIME(DUE, op_tx_result, due_ms, "send: Unix ms when it becomes or became READY"),
    TIME(NEXT_VISIBLE_AT, op_tx_result, next_visible_at,
         "settle: Unix ms, new end of the lease, or when it is READY again"),
    BOOL(DUPLICATE, op_tx_result, duplicate, 0,
         "send: it had been stored by an earlier request"),
    BOOL(REPLACED, op_tx_result, replaced, 0,
         "send, with `duplicate`: the waiting message has this content now"),
    BOOL(LATE, op_tx_result, late, 0,
         "settle: after the deadline, but nobody had taken it"),
    BOOL(ALREADY, op_tx_result, already, 0,
         "ack: it had been acked before with this same receipt"),
    BOOL(CAPPED, op_tx_result, capped, 0,
         "extend: cut to the longest total lease of the queue"),
    ANY(COUNT, op_tx_result, count, "cancel: how many messages were removed"),
};

static const struct record tx_result_record = RECORD(op_tx_result, tx_result);

static const struct field tx_reply[] = {
    LIST(KIND_RECORDS, RESULTS, op_tx_reply, results, count, 0, LIMIT_BATCH, 0,
         &tx_result_record, "one for each item, in the order of the request"),
};

static const struct field publish_result[] = {
    ID(TOPIC_MESSAGE_ID, op_publish_result, topic_message_id,
       "the id that all copies share"),
    ANY32(COUNT, op_publish_result, queues, "how many queues took it"),
    BOOL(DUPLICATE, op_publish_result, duplicate, 0,
         "it had been published by an earlier request; the rest is as of then"),
    NUMBER(KIND_STATUS, STATUS, op_publish_result, error.status, 0, UINT32_MAX, 0,
           "how this entry ended; absent = 0 = OK"),
    ERROR_FIELDS(op_publish_result, error.),
};

static const struct record publish_result_record =
    RECORD(op_publish_result, publish_result);

static const struct field publish_reply[] = {
    LIST(KIND_RECORDS, RESULTS, op_publish_reply, results, count, 0, LIMIT_BATCH, 0,
         &publish_result_record, "one for each entry, in the order of the request"),
};

static const struct field lost[] = {
    ANY_TEXT(QUEUE, op_lost, queue, "name of the queue; absent: it is deleted"),
    BYTES(RECEIPT, op_lost, receipt, 0, LIMIT_RECEIPT, 0,
          "the receipt that is worthless now; absent: its queue is deleted"),
    ID(ID, op_lost, id, "[id](#message-ids) of the message"),
};

static const struct record lost_record = RECORD(op_lost, lost);

static const struct field heartbeat_reply[] = {
    ANY(EXTENDED, op_heartbeat_reply, extended, "how many leases end later now"),
    TIME(NEXT_VISIBLE_AT, op_heartbeat_reply, next_visible_at,
         "Unix ms of the earliest end among them; 0 = there is none"),
    LIST(KIND_RECORDS, LOST, op_heartbeat_reply, lost, lost_count, 0, LIMIT_LIST, 0,
         &lost_record, "leases lost since the heartbeat before, the oldest first"),
    BOOL(MORE, op_heartbeat_reply, more, 0,
         "the session has further leases: the next heartbeat goes on with them"),
};

static const struct field subscribe_reply[] = {
    LIST(KIND_RECORDS, MESSAGES, op_subscribe_reply, messages, count, 0, LIMIT_BATCH, 0,
         &message_record, "what was taken now"),
    BOOL(MORE, op_subscribe_reply, more, 0,
         "further replies follow; without it this is the last"),
};

static const struct field existed_reply[] = {
    BOOL(EXISTED, op_existed_reply, existed, 0, "it was there before"),
};

static const struct field subscription[] = {
    ANY_TEXT(QUEUE, op_subscription, queue, "name of the queue"),
    ANY_TEXT(FILTER, op_subscription, filter, "absent = every message"),
    MAP(LABELS, op_subscription, labels, LIMIT_LABELS, LABEL, 0, "texts kept with it"),
    BOOL(FALLBACK, op_subscription, fallback, 0, "as given to TOPIC_SUBSCRIBE"),
};

static const struct record subscription_record = RECORD(op_subscription, subscription);

static const struct field topic_info[] = {
    ANY_TEXT(NAME, op_topic_info, name, "name of the topic"),
    TIME(CREATED_AT, op_topic_info, created_at, "Unix ms when it was created"),
    ANY(PUBLISHED, op_topic_info, published, "messages published since then"),
    ANY(SUBSCRIBERS, op_topic_info, subscribers, "how many queues subscribe to it"),
    LIST(KIND_RECORDS, SUBSCRIPTIONS, op_topic_info, subscriptions, subscription_count,
         0, LIMIT_SUBSCRIPTIONS, 0, &subscription_record,
         "TOPIC_SHOW only: in order of their queues"),
    MAP(LABELS, op_topic_info, labels, LIMIT_LABELS, LABEL, 0,
        "TOPIC_SHOW only: texts kept with the topic"),
    ANY(UNROUTED, op_topic_info, unrouted, "of `published`, those that no queue took"),
};

static const struct record topic_info_record = RECORD(op_topic_info, topic_info);

static const struct field topic_list_reply[] = {
    LIST(KIND_RECORDS, TOPICS, op_topic_list_reply, topics, count, 0, LIMIT_LIST, 0,
         &topic_info_record, "in order of their names"),
    BOOL(MORE, op_topic_list_reply, more, 0,
         "there are further topics: ask again with `after`"),
};

static const struct field redrive_info[] = {
    ANY(REDRIVE, op_redrive_info, redrive, "its number"),
    ANY_TEXT(SOURCE, op_redrive_info, source, "the queue it takes from"),
    ANY_TEXT(TARGET, op_redrive_info, target,
             "the queue it brings them to; absent = where each came from"),
    ANY_TEXT(FILTER, op_redrive_info, filter, "as started"),
    ANY32(STATE, op_redrive_info, state,
          "1 goes on, 2 paused, 3 done, 4 cancelled, 5 failed"),
    BOOL(DRY_RUN, op_redrive_info, dry_run, 0, "it moves nothing"),
    BOOL(WHOLE, op_redrive_info, whole, 0,
         "it moves a whole queue: rules count like messages"),
    ANY(MATCHED, op_redrive_info, matched, "messages that passed the filter so far"),
    ANY(MOVED, op_redrive_info, moved, "messages moved"),
    ANY(FAILED, op_redrive_info, failed, "messages that their target did not take"),
    ANY32(RATE, op_redrive_info, rate, "as started; 0 = no limit"),
    ANY(LIMIT, op_redrive_info, limit, "as started; 0 = no limit"),
    TIME(STARTED_AT, op_redrive_info, started_at, "Unix ms"),
    TIME(ENDED_AT, op_redrive_info, ended_at, "Unix ms; 0 while it goes on"),
    ANY_TEXT(LAST_ERROR, op_redrive_info, last_error,
             "why the last message stayed, or why it failed"),
};

static const struct record redrive_info_record = RECORD(op_redrive_info, redrive_info);

static const struct field redrive_list_reply[] = {
    LIST(KIND_RECORDS, REDRIVES, op_redrive_list_reply, redrives, count, 0,
         LIMIT_REDRIVES, 0, &redrive_info_record, "in order of their numbers"),
};

static const struct field recur_set_reply[] = {
    BOOL(EXISTED, op_recur_set_reply, existed, 0,
         "there was a rule of this key, and it is replaced"),
    TIME(DUE, op_recur_set_reply, due_ms,
         "Unix ms of the first firing; 0 = there is none within `until`"),
};

static const struct field recur_info[] = {
    ANY_TEXT(KEY, op_recur_info, key, "names the rule"),
    INNER(TEMPLATE, op_recur_info, template, 0, &send_entry_record,
          "the message, an entry of [SEND](#send-21)"),
    TIME(EVERY, op_recur_info, every_ms,
         "ms from one firing to the next; 0 = by `cron`"),
    ANY_TEXT(CRON, op_recur_info, cron, "the calendar"),
    ANY_TEXT(ZONE, op_recur_info, zone, "its time zone; absent = UTC"),
    ANY32(CATCH_UP, op_recur_info, catch_up, "1 skip, 2 one, 3 all"),
    ANY32(OVERLAP, op_recur_info, overlap, "1 allow, 2 skip"),
    TIME(UNTIL, op_recur_info, until_ms, "Unix ms; 0 = no end"),
    ANY(COUNT, op_recur_info, count, "at most so many firings; 0 = no limit"),
    ANY(FIRED, op_recur_info, fired, "firings so far"),
    ANY(SKIPPED, op_recur_info, skipped, "firings left out"),
    TIME(LAST_FIRED_AT, op_recur_info, last_fired_at, "Unix ms; 0 = never"),
    TIME(DUE, op_recur_info, due_ms,
         "Unix ms of the next firing; 0 = there is none any more"),
};

static const struct record recur_info_record = RECORD(op_recur_info, recur_info);

static const struct field recur_list_reply[] = {
    LIST(KIND_RECORDS, RECURS, op_recur_list_reply, recurs, count, 0, LIMIT_LIST, 0,
         &recur_info_record, "in order of their keys"),
    BOOL(MORE, op_recur_list_reply, more, 0,
         "there are further rules: ask again with `after`"),
};

static const struct field sample[] = {
    TIME(CLUSTER_MS, op_sample, cluster_ms, "Unix ms when it was taken"),
    ANY(READY, op_sample, ready, "messages that could be received"),
    ANY(LEASED, op_sample, leased, "messages that a consumer held"),
    ANY(SCHEDULED, op_sample, scheduled, "messages that waited for their time"),
    ANY(PARKED, op_sample, parked, "messages that were put aside"),
    ANY(OVERDUE, op_sample, overdue, "SCHEDULED messages whose time had come"),
    TIME(OLDEST_READY, op_sample, oldest_ready_ms, "age in ms of the oldest READY message"),
    ANY(SENT, op_sample, sent, "messages sent until then"),
    ANY(RECEIVED, op_sample, received, "deliveries until then"),
    ANY(ACKED_TOTAL, op_sample, acked_total, "acks until then"),
    ANY(FAILED, op_sample, failed, "failed deliveries until then"),
    ANY(DEAD_LETTERED, op_sample, dead_lettered, "messages given up until then"),
    ANY(REDELIVERED, op_sample, redelivered,
        "deliveries that were not a message's first, since this node loaded its state"),
    ANY(DISPLACED, op_sample, displaced, "messages that made room until then"),
    ANY(EMPTY_RECEIVES, op_sample, empty_receives,
        "receives that this node answered with nothing, since it loaded its state"),
};

static const struct record sample_record = RECORD(op_sample, sample);

static const struct field queue_history_reply[] = {
    LIST(KIND_RECORDS, SAMPLES, op_queue_history_reply, samples, count, 0, LIMIT_LIST, 0,
         &sample_record, "oldest first"),
    ANY(TOTAL, op_queue_history_reply, queues, "how many queues they are about"),
};

static const struct field priority_count[] = {
    ANY32(PRIORITY, op_priority_count, priority, "1 comes first"),
    ANY(COUNT, op_priority_count, count, "messages of this priority"),
    ANY(BYTES, op_priority_count, bytes, "their bodies and attributes"),
    ANY(RECEIVED, op_priority_count, received, "how many of them were handed out before"),
};

static const struct record priority_count_record =
    RECORD(op_priority_count, priority_count);

static const struct field queue_contents_reply[] = {
    LIST(KIND_RECORDS, PRIORITIES, op_queue_contents_reply, priorities, count, 0,
         LIMIT_PRIORITY, 0, &priority_count_record, "those that this step met, in order"),
    BYTES(CURSOR, op_queue_contents_reply, cursor, 0, LIMIT_CURSOR, 0,
          "ask again with it, and add up; absent at the end"),
};

static const struct field connection_use[] = {
    ANY_TEXT(QUEUE, op_connection_use, queue, "name of the queue; or:"),
    ANY_TEXT(TOPIC, op_connection_use, topic, "name of the topic"),
    ANY(SENT, op_connection_use, sent, "messages it has sent there, refused ones included"),
    ANY(RECEIVED, op_connection_use, received, "messages it was handed"),
    ANY(HELD, op_connection_use, held,
        "of these, those it has not settled; their leases may have ended since. Absent "
        "for a gateway, whose clients hold them"),
    ANY(CREDIT, op_connection_use, credit,
        "messages that its subscriptions and waiting receives would take now"),
    BOOL(ACTIVE, op_connection_use, active, 0,
         "the queue has `single_active_consumer`, and this one was let in last"),
};

static const struct record connection_use_record =
    RECORD(op_connection_use, connection_use);

static const struct field connection_info[] = {
    ANY(CONNECTION, op_connection_info, connection, "its number on this node"),
    ANY_TEXT(ACTOR, op_connection_info, actor,
             "the name that it gave in HELLO: the consumer that PEEK shows"),
    ANY_TEXT(USER, op_connection_info, user, "who logged in; absent = nobody"),
    ANY_TEXT(CLIENT_ADDRESS, op_connection_info, address, "where it comes from"),
    TIME(CREATED_AT, op_connection_info, created_at, "Unix ms when it began"),
    TIME(USED_AT, op_connection_info, used_at, "Unix ms of its last request"),
    LIST(KIND_RECORDS, USES, op_connection_info, uses, use_count, 0, LIMIT_LIST, 0,
         &connection_use_record, "the queues and topics that it used last, 16 at most"),
    ANY_TEXT(TLS, op_connection_info, tls, "version and cipher; absent = plain text"),
    ANY_TEXT(MECHANISM, op_connection_info, mechanism, "how it logged in"),
    ANY(BYTES_IN, op_connection_info, bytes_in, "bytes read from it"),
    ANY(BYTES_OUT, op_connection_info, bytes_out, "bytes written to it"),
};

static const struct record connection_info_record =
    RECORD(op_connection_info, connection_info);

static const struct field connection_list_reply[] = {
    LIST(KIND_RECORDS, CONNECTIONS, op_connection_list_reply, connections, count, 0,
         LIMIT_LIST, 0, &connection_info_record, "in order of their numbers"),
    BOOL(MORE, op_connection_list_reply, more, 0,
         "there are further ones: ask again with `connection`"),
};

static const struct field user_info[] = {
    ANY_TEXT(USER, op_user_info, user, "name of the user"),
    BOOL(PASSWORD, op_user_info, password, 0, "it has a password"),
    BOOL(DISABLED, op_user_info, disabled, 0, "it cannot say who it is"),
    TIME(CREATED_AT, op_user_info, created_at, "Unix ms when it was created"),
    ANY32(LIMIT, op_user_info, connections_max, "as given to USER_LIMIT"),
};

static const struct record user_info_record = RECORD(op_user_info, user_info);

static const struct field user_list_reply[] = {
    LIST(KIND_RECORDS, USERS, op_user_list_reply, users, count, 0, LIMIT_LIST, 0,
         &user_info_record, "in order of their names"),
    BOOL(MORE, op_user_list_reply, more, 0,
         "there are further ones: ask again with `after`"),
};

static const struct field token_info[] = {
    ANY_TEXT(NAME, op_token_info, name, "name of the token"),
    TIME(CREATED_AT, op_token_info, created_at, "Unix ms when it was created"),
    TIME(EXPIRES_AT, op_token_info, expires_at,
         "Unix ms from which on it is worthless; 0 = never"),
};

static const struct record token_info_record = RECORD(op_token_info, token_info);

static const struct field token_list_reply[] = {
    LIST(KIND_RECORDS, TOKENS, op_token_list_reply, tokens, count, 0, LIMIT_LIST, 0,
         &token_info_record, "in order of their names"),
    BOOL(MORE, op_token_list_reply, more, 0,
         "there are further ones: ask again with `after`"),
};

static const struct field grant_info[] = {
    ANY_TEXT(SCOPE, op_grant_info, scope, "as granted"),
    ANY32(RIGHTS, op_grant_info, rights, "sum of the rights"),
};

static const struct record grant_info_record = RECORD(op_grant_info, grant_info);

static const struct field grant_list_reply[] = {
    LIST(KIND_RECORDS, GRANTS, op_grant_list_reply, grants, count, 0, LIMIT_LIST, 0,
         &grant_info_record, "in order of their scopes"),
    BOOL(MORE, op_grant_list_reply, more, 0,
         "there are further ones: ask again with `after`"),
};

static const struct field policy_set_reply[] = {
    ANY32(COUNT, op_policy_set_reply, changed, "queues that this step changed"),
    ANY32(SKIPPED, op_policy_set_reply, skipped,
          "queues left as they are, because their attributes would not be valid"),
    ANY_TEXT(AFTER, op_policy_set_reply, after,
             "more queues are to be looked at: repeat the request with it"),
};

static const struct field policy_info[] = {
    ANY_TEXT(PATTERN, op_policy_info, pattern, "as set"),
    MAP(ATTRIBUTES, op_policy_info, attributes, LIMIT_ATTRIBUTES, SETTINGS, 0, "as set"),
    ANY32(LIMIT, op_policy_info, queues_max, "of queues; 0 = none"),
    ANY32(PRIORITY, op_policy_info, priority, "as set"),
    BOOL(OVERRIDE, op_policy_info, override, 0, "as set"),
};

static const struct record policy_info_record = RECORD(op_policy_info, policy_info);

static const struct field policy_list_reply[] = {
    LIST(KIND_RECORDS, POLICIES, op_policy_list_reply, policies, count, 0, LIMIT_POLICIES, 0,
         &policy_info_record, "the weakest first"),
};

/* ---- which record belongs to which operation ---- */

static const struct record requests[OP_NUMBERS] = {
    [OP_HELLO] = RECORD(op_hello, hello),
    [OP_PING] = {.name = "ping"},
    [OP_CLUSTER_UPGRADE] = {.name = "cluster_upgrade"},
    [OP_NODE_STATUS] = RECORD(op_node_status, node_status),
    [OP_AUTH_START] = RECORD(op_auth_start, auth_start),
    [OP_AUTH_CONTINUE] = RECORD(op_auth_continue, auth_continue),
    [OP_AUTH_TOKEN] = RECORD(op_auth_token, auth_token),
    [OP_QUEUE_HISTORY] = RECORD(op_queue_history, queue_history),
    [OP_QUEUE_SEARCH] = RECORD(op_queue_search, queue_search),
    [OP_QUEUE_CONTENTS] = RECORD(op_queue_contents, queue_contents),
    [OP_CONNECTION_LIST] = RECORD(op_connection_list, connection_list),
    [OP_CONNECTION_CLOSE] = RECORD(op_connection_close, connection_close),
    [OP_QUEUE_CREATE] = RECORD(op_queue_create, queue_create),
    [OP_QUEUE_SET] = RECORD(op_queue_set, queue_set),
    [OP_QUEUE_SHOW] = RECORD(op_queue_show, queue_show),
    [OP_QUEUE_LIST] = RECORD(op_queue_list, queue_list),
    [OP_QUEUE_DELETE] = RECORD(op_queue_delete, queue_delete),
    [OP_QUEUE_PURGE] = RECORD(op_queue_purge, queue_purge),
    [OP_PAUSE] = RECORD(op_pause, pause_queue),
    [OP_SESSION_OPEN] = RECORD(op_session_open, session_open),
    [OP_SEND] = RECORD(op_send, send),
    [OP_RECEIVE] = RECORD(op_receive, receive),
    [OP_SETTLE] = RECORD(op_settle, settle),
    [OP_KICK] = RECORD(op_kick, kick),
    [OP_PEEK] = RECORD(op_peek, peek),
    [OP_STATS] = RECORD(op_stats, stats),
    [OP_MODIFY] = RECORD(op_modify, modify),
    [OP_GET] = RECORD(op_get, get),
    [OP_SCHEDULE_COUNT] = RECORD(op_schedule_count, schedule_count),
    [OP_TX] = RECORD(op_tx, tx),
    [OP_REPLAY] = RECORD(op_replay, replay),
    [OP_PUBLISH] = RECORD(op_publish, publish),
    [OP_HEARTBEAT] = RECORD(op_heartbeat, heartbeat),
    [OP_SUBSCRIBE] = RECORD(op_subscribe, subscribe),
    [OP_CREDIT] = RECORD(op_credit, credit),
    [OP_UNSUBSCRIBE] = RECORD(op_unsubscribe, unsubscribe),
    [OP_RECLAIM] = RECORD(op_reclaim, reclaim),
    [OP_MEMBER_ADD] = RECORD(op_member_add, member_add),
    [OP_MEMBER_REMOVE] = RECORD(op_member_remove, member_remove),
    [OP_MEMBER_PROMOTE] = RECORD(op_member_promote, member_promote),
    [OP_TRANSFER] = RECORD(op_transfer, transfer),
    [OP_NOOP] = RECORD(op_noop, noop),
    [OP_BACKUP] = RECORD(op_backup, backup),
    [OP_BACKUP_READ] = RECORD(op_backup_read, backup_read),
    [OP_TOPIC_CREATE] = RECORD(op_topic_create, topic_create),
    [OP_TOPIC_DELETE] = RECORD(op_topic_delete, topic_delete),
    [OP_TOPIC_SHOW] = RECORD(op_topic_show, topic_show),
    [OP_TOPIC_LIST] = RECORD(op_topic_list, topic_list),
    [OP_TOPIC_SUBSCRIBE] = RECORD(op_topic_subscribe, topic_subscribe),
    [OP_TOPIC_UNSUBSCRIBE] = RECORD(op_topic_unsubscribe, topic_unsubscribe),
    [OP_TOPIC_LABEL] = RECORD(op_topic_label, topic_label),
    [OP_REDRIVE_START] = RECORD(op_redrive_start, redrive_start),
    [OP_REDRIVE_CONTROL] = RECORD(op_redrive_control, redrive_control),
    [OP_REDRIVE_LIST] = RECORD(op_redrive_list, redrive_list),
    [OP_RECUR_SET] = RECORD(op_recur_set, recur_set),
    [OP_RECUR_REMOVE] = RECORD(op_recur_remove, recur_remove),
    [OP_RECUR_LIST] = RECORD(op_recur_list, recur_list),
    [OP_USER_SET] = RECORD(op_user_set, user_set),
    [OP_USER_REMOVE] = RECORD(op_user_remove, user_remove),
    [OP_USER_LIST] = RECORD(op_user_list, user_list),
    [OP_TOKEN_CREATE] = RECORD(op_token_create, token_create),
    [OP_TOKEN_REVOKE] = RECORD(op_token_revoke, token_revoke),
    [OP_TOKEN_LIST] = RECORD(op_token_list, token_list),
    [OP_GRANT_SET] = RECORD(op_grant_set, grant_set),
    [OP_GRANT_LIST] = RECORD(op_grant_list, grant_list),
    [OP_USER_LIMIT] = RECORD(op_user_limit, user_limit),
    [OP_POLICY_SET] = RECORD(op_policy_set, policy_set),
    [OP_POLICY_LIST] = RECORD(op_policy_list, policy_list),
};

static const struct record replies[OP_NUMBERS] = {
    [OP_HELLO] = RECORD(op_hello_reply, hello_reply),
    [OP_PING] = {.name = "nothing"},
    [OP_CLUSTER_UPGRADE] = {.name = "nothing"},
    [OP_NODE_STATUS] = RECORD(op_node_status_reply, node_status_reply),
    [OP_AUTH_START] = RECORD(op_auth_reply, auth_reply),
    [OP_AUTH_CONTINUE] = RECORD(op_auth_reply, auth_reply),
    [OP_AUTH_TOKEN] = RECORD(op_auth_reply, auth_reply),
    [OP_QUEUE_HISTORY] = RECORD(op_queue_history_reply, queue_history_reply),
    [OP_QUEUE_SEARCH] = RECORD(op_queue_list_reply, queue_list_reply),
    [OP_QUEUE_CONTENTS] = RECORD(op_queue_contents_reply, queue_contents_reply),
    [OP_CONNECTION_LIST] = RECORD(op_connection_list_reply, connection_list_reply),
    [OP_CONNECTION_CLOSE] = {.name = "nothing"},
    [OP_QUEUE_CREATE] = RECORD(op_queue_create_reply, queue_create_reply),
    [OP_QUEUE_SET] = {.name = "nothing"},
    [OP_QUEUE_SHOW] = RECORD(op_queue_list_reply, queue_list_reply),
    [OP_QUEUE_LIST] = RECORD(op_queue_list_reply, queue_list_reply),
    [OP_QUEUE_DELETE] = RECORD(op_count_reply, count_reply),
    [OP_QUEUE_PURGE] = RECORD(op_count_reply, count_reply),
    [OP_PAUSE] = {.name = "nothing"},
    [OP_SESSION_OPEN] = RECORD(op_session_open_reply, session_open_reply),
    [OP_SEND] = RECORD(op_send_reply, send_reply),
    [OP_RECEIVE] = RECORD(op_receive_reply, receive_reply),
    [OP_SETTLE] = RECORD(op_settle_reply, settle_reply),
    [OP_KICK] = RECORD(op_count_reply, count_reply),
    [OP_PEEK] = RECORD(op_receive_reply, receive_reply),
    [OP_STATS] = RECORD(op_queue_list_reply, queue_list_reply),
    [OP_MODIFY] = RECORD(op_modify_reply, modify_reply),
    [OP_GET] = RECORD(op_receive_reply, receive_reply),
    [OP_SCHEDULE_COUNT] = RECORD(op_schedule_count_reply, schedule_count_reply),
    [OP_TX] = RECORD(op_tx_reply, tx_reply),
    [OP_REPLAY] = RECORD(op_count_reply, count_reply),
    [OP_PUBLISH] = RECORD(op_publish_reply, publish_reply),
    [OP_HEARTBEAT] = RECORD(op_heartbeat_reply, heartbeat_reply),
    [OP_SUBSCRIBE] = RECORD(op_subscribe_reply, subscribe_reply),
    [OP_CREDIT] = {.name = "nothing"},
    [OP_UNSUBSCRIBE] = {.name = "nothing"},
    [OP_RECLAIM] = RECORD(op_count_reply, count_reply),
    [OP_MEMBER_ADD] = {.name = "nothing"},
    [OP_MEMBER_REMOVE] = {.name = "nothing"},
    [OP_MEMBER_PROMOTE] = {.name = "nothing"},
    [OP_TRANSFER] = {.name = "nothing"},
    [OP_NOOP] = {.name = "nothing"},
    [OP_BACKUP] = RECORD(op_backup_reply, backup_reply),
    [OP_BACKUP_READ] = RECORD(op_backup_read_reply, backup_read_reply),
    [OP_TOPIC_CREATE] = RECORD(op_existed_reply, existed_reply),
    [OP_TOPIC_DELETE] = {.name = "nothing"},
    [OP_TOPIC_SHOW] = RECORD(op_topic_list_reply, topic_list_reply),
    [OP_TOPIC_LIST] = RECORD(op_topic_list_reply, topic_list_reply),
    [OP_TOPIC_SUBSCRIBE] = RECORD(op_existed_reply, existed_reply),
    [OP_TOPIC_UNSUBSCRIBE] = {.name = "nothing"},
    [OP_TOPIC_LABEL] = {.name = "nothing"},
    [OP_REDRIVE_START] = RECORD(op_redrive_list_reply, redrive_list_reply),
    [OP_REDRIVE_CONTROL] = RECORD(op_redrive_list_reply, redrive_list_reply),
    [OP_REDRIVE_LIST] = RECORD(op_redrive_list_reply, redrive_list_reply),
    [OP_RECUR_SET] = RECORD(op_recur_set_reply, recur_set_reply),
    [OP_RECUR_REMOVE] = {.name = "nothing"},
    [OP_RECUR_LIST] = RECORD(op_recur_list_reply, recur_list_reply),
    [OP_USER_SET] = RECORD(op_existed_reply, existed_reply),
    [OP_USER_REMOVE] = {.name = "nothing"},
    [OP_USER_LIST] = RECORD(op_user_list_reply, user_list_reply),
    [OP_TOKEN_CREATE] = {.name = "nothing"},
    [OP_TOKEN_REVOKE] = {.name = "nothing"},
    [OP_TOKEN_LIST] = RECORD(op_token_list_reply, token_list_reply),
    [OP_GRANT_SET] = {.name = "nothing"},
    [OP_GRANT_LIST] = RECORD(op_grant_list_reply, grant_list_reply),
    [OP_USER_LIMIT] = {.name = "nothing"},
    [OP_POLICY_SET] = RECORD(op_policy_set_reply, policy_set_reply),
    [OP_POLICY_LIST] = RECORD(op_policy_list_reply, policy_list_reply),
};

const struct record *record_of_request(unsigned op)
{
    return op < OP_NUMBERS && requests[op].name != NULL ? &requests[op] : NULL;
}

const struct record *record_of_reply(unsigned op)
{
    return op < OP_NUMBERS && replies[op].name != NULL ? &replies[op] : NULL;
}

const struct record *record_of_error(void)
{
    return &error_record;
}

const char *field_name(unsigned number)
{
    switch (number) {
#define X(name, value, printed, type)                                                  \
    case value:                                                                        \
        return printed;
        FIELD_MAP(X)
#undef X
    default:
        return NULL;
    }
}

const char *field_type(unsigned number)
{
    switch (number) {
#define X(name, value, printed, type)                                                  \
    case value:                                                                        \
        return type;
        FIELD_MAP(X)
#undef X
    default:
        return NULL;
    }
}

/* Only times may be as large as this: the last millisecond of the year 9999. */
bool field_is_time(const struct field *f)
{
    return f->kind == KIND_OPTIONAL_MS && f->high == LIMIT_TIME_MAX_MS;
}

bool field_is_duration(const struct field *f)
{
    return (f->kind == KIND_OPTIONAL_MS || f->kind == KIND_I64) && !field_is_time(f);
}
