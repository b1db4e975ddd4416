/* field.h: the tables that encoding and decoding follow: every field of every message,
 * with its number, type and bounds, and its place in the struct. The tables themselves
 * (field.gen.h, records.gen.c) are generated from proto/spec. */
#ifndef HF_PROTO_FIELD_H
#define HF_PROTO_FIELD_H

#include "proto/field.gen.h"
#include "proto/op.h"

/* FIELD_MAP lists X(name, number, printed name, type on the wire). */
enum op_field {
#define X(name, number, printed, type) FIELD_##name = number,
    FIELD_MAP(X)
#undef X
};

/* How a value lies in its struct. */
enum field_kind {
    KIND_U32, /* With offset_more, the bool there tells a 0 from an absent field. */
    KIND_U64, /* the same */
    KIND_I64,
    KIND_BOOL,
    KIND_STATUS,      /* int code <= 0; the positive number on the wire */
    KIND_OPTIONAL_MS, /* struct optional_ms */
    KIND_BOUND,       /* int64_t, there when the bool at offset_more is set */
    KIND_TEXT,        /* struct slice */
    KIND_BYTES,       /* struct slice */
    KIND_ID,          /* struct message_id, absent when both halves are 0 */
    KIND_OPTIONAL_ID, /* struct message_id, there when the bool at offset_more is set */
    KIND_MAP, /* struct slice: a raw map from text to values of the types in `types` */
    KIND_TEXTS_RAW, /* struct slice: a raw array of texts, each 1..`item_bytes_max`
                       bytes long */
    KIND_TEXTS,     /* pointer to struct slice, uint32_t count at offset_more */
    KIND_RECORDS,   /* pointer to structs, uint32_t count at offset_more */
    KIND_RECORD     /* pointer to a struct, NULL when absent */
};

#define FIELD_REQUIRED   1u  /* refused when absent */
#define FIELD_ALWAYS     2u  /* written even when it equals what its absence means */
#define FIELD_QUEUE_NAME 4u  /* only the bytes of a queue name */
#define FIELD_CUT        8u  /* longer text is cut at a character, not refused */
#define FIELD_TOO_LARGE  16u /* out of bounds is TooLarge, not InvalidArgument */
#define FIELD_LOG_ONLY   32u /* refused in a request from a client */
#define FIELD_ANY        64u /* an unsigned number of the full range: no bounds */
#define FIELD_SUM        128u /* `words` name powers of two, from `low` or 1 on */
#define FIELD_BY_KIND    256u /* its bounds depend on the kind of the request: see op.c */
#define FIELD_IN_JSON    512u /* in every response of the HTTP API; a number even if 0 */
#define FIELD_NOT_JSON   1024u /* not part of the HTTP API */
#define FIELD_TIME       2048u /* milliseconds since 1970; 0 stands for no time */
#define FIELD_HARMLESS_BELOW 4096u /* a request may have it below its level */
#define FIELD_CUT_MIDDLE 8192u /* with FIELD_CUT: it keeps both its ends */
/* Of a logged request: known from this level of the cluster on (raftlog/level.h). In the
 * log of a lower one it is skipped, as the nodes skipped it that wrote that log. */
#define FIELD_FROM_LEVEL(n) ((n) << 16)
#define FIELD_LEVEL(f)      ((f)->flags >> 16)

/* An enum of proto/spec. */
struct enumeration {
    const char *name;
    const char *names; /* of its values from 0 on: "deleted|ready|..."; "" for a gap */
};

struct field {
    uint16_t number; /* enum op_field */
    uint8_t kind;    /* enum field_kind */
    uint32_t flags;
    uint16_t offset;
    uint16_t offset_more;
    int64_t low; /* of the number, the length, or the count */
    int64_t high;
    int64_t absent; /* what a number is when the field is absent */
    uint32_t types; /* KIND_MAP: bits 1 << enum pack_type */
    uint32_t item_bytes_max;
    const struct record *record; /* KIND_RECORDS, KIND_RECORD */
    const char *meaning;         /* for docs/protocol.md */
    /* Names of a number's values from `low` on, "ack|extend|...": for people and for other
     * protocols; the wire has the number. NULL = none. */
    const char *words;
    const struct enumeration *enumeration; /* NULL = none */
};

/* Is this field, one of a request, milliseconds since 1970, or a duration in them? */
bool field_is_time(const struct field *f);
bool field_is_duration(const struct field *f);

struct record {
    const char *name; /* of the struct, for docs and tests */
    const struct field *fields;
    uint32_t count; /* at most 64 */
    uint32_t bytes; /* sizeof the struct */
    /* Bit i is set if fields[i] is required or has a default, so that its absence needs handling. */
    uint64_t required_or_default;
    /* Bit i of the result is set if fields[i] of this struct must be written. NULL if `count` is 0. */
    uint64_t (*present)(const void *base);
};

/* The record of the request or of the reply's answer; NULL when `op` is no operation.
 */
const struct record *record_of_request(unsigned op);
const struct record *record_of_reply(unsigned op);
/* struct op_error: the field map of a reply whose status is not OK. */
const struct record *record_of_error(void);

const char *field_name(unsigned number); /* NULL: no such field */
const char *field_type(unsigned number);

#endif
