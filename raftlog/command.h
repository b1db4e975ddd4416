/* command.h: what the log replicates: an entry of one or more commands, stamped once by the leader.
 *
 * Entry (all integers big-endian):
 *
 *     0  u32  magic "HFE1"
 *     4  u16  version = 1, or 2 if it ends with an offset
 *     6  u16  command count, 1..LIMIT_ENTRY_COMMANDS
 *     8  u32  length of what follows the header
 *    12  i64  stamp: cluster time in ms; never less than that of an earlier entry once applied
 *    20  u32  CRC-32C over bytes 0..19 and everything after the header
 *    24       commands: u32 length, then the command
 *     .  i64  version 2, from level 9 on: the offset of dates (machine/date_offset.h), if it is not 0
 *
 * Command:
 *
 *     0  u8   type: an op number that is logged, or COMMAND_FIRE, COMMAND_GRACE
 *     1  u8   version = 2 (1 decided otherwise which messages a receive with a filter gets)
 *     2  u8   flags (0)
 *     3  u8   length of the actor, 0..LIMIT_ACTOR
 *     4  u64  random, drawn by the leader: jitter, salts
 *    12       actor (consumer or producer name)
 *     .       the field map of the request (proto/op.h), or the body below
 *
 * FIRE body:  u16 count, u16 limit, then per queue u32 number: move what is due in it at the stamp, at most
 *             `limit` messages in all. What is due is decided while applying, from the records, never by the
 *             wheel. Older ones have no limit in them: it is LIMIT_FIRE.
 *             From level 6 on, a number may have the bit FIRE_SAVES_SPACE: no lease of that queue expires, and for
 *             queue 0, no recurring rule fires and no redrive goes on.
 * GRACE body: i64 until: no lease expires before it (a new leader gives holders time to renew).
 *             From level 11 on, an i64 may follow: the length of a gap that ends at the stamp (machine/seen_time.h).
 * LEVEL body: u32: from the next command on the cluster is at this level (level.h). Release 0.1.0 does not know the
 *             type and stops before it.
 * SKIP body:  see machine/frozen/skip.h.
 * EXCUSE body: see machine/frozen/excuse.h.
 *
 * When the layout changes, the version grows and apply keeps reading the old one: logs outlive programs. */
#ifndef HF_RAFTLOG_COMMAND_H
#define HF_RAFTLOG_COMMAND_H

#include "proto/limits.h"
#include "proto/op.h"
#include "raftlog/command.gen.h"

#define COMMAND_FIRE 200u
#define COMMAND_GRACE 201u
#define COMMAND_LEVEL 202u
#define COMMAND_SKIP 203u
#define COMMAND_EXCUSE 204u

#define ENTRY_HEADER_BYTES 24u
#define COMMAND_HEADER_BYTES 12u

struct command {
    uint8_t type;
    uint64_t random;
    struct slice actor;
    struct slice body;
    /* For whoever proposes, not logged: about how many records applying it touches.
     * Entries are kept short by it. 0 counts as 1. */
    uint32_t records;
    /* The requests beyond the first that it stands for (machine/merged.h). Limits and counts of
     * commands include them. */
    uint32_t further_requests;
    /* Not logged either. Receives that share a bit here are logged in the order of their
     * proposal, even if one must wait for the disk. */
    uint64_t order_bits;
    /* Nor are these: the number of the client's connection, or 0, and the queue or topic that it
     * names, which may be absent (node/apply/delayed.h). */
    uint64_t connection;
    struct slice target;
};

/* COMMAND_MAP, generated from proto/spec, lists the logged operations as X(name, member, records, needs_room):
 *   member      of struct op_request; it names two functions of raftlog/machine, too:
 *               check_<member> for the leader, apply_<member> for every node
 *   records     as in struct command
 *   needs_room  it is refused while the disk is low */

/* `records` and `needs_room` of a request that is logged; else 1 and false. A leader weighs a
 * request by machine_records, which adds what depends on the state. */
uint32_t command_records(const struct op_request *request);
bool command_needs_room(const struct op_request *request);
bool command_tx_acks(const struct op_tx *op);
/* Whether the request has `reserve`, or is a transaction that acks (machine/admission/reserve.h). */
bool command_uses_reserve(const struct op_request *request);

/* The name of an operation, or FIRE, GRACE, LEVEL, SKIP or EXCUSE. NULL for an unknown type. */
const char *command_name(uint8_t type);

/* The queue of a send, receive or settle, which the encoder writes first. It is only a hint, so
 * the number of that field is not checked. */
bool command_peek_queue(const struct command *c, struct slice *name);

/* An entry under construction. Zero-initialise; bytes live in `buffer`. */
struct entry_builder {
    struct op_buffer buffer;
    uint32_t count;
    int64_t date_offset_ms; /* entry_seal writes it. */
};

/* What a command adds to the length of an entry. */
static inline size_t command_bytes(const struct command *c)
{
    return 4u + COMMAND_HEADER_BYTES + c->actor.len + c->body.len;
}

/* Does a command of this length and weight fit into an entry whose commands weigh `entry_records`?
 * One that exceeds LIMIT_ENTRY_BYTES or LIMIT_ENTRY_RECORDS gets an entry of its own. */
static inline bool entry_has_room(const struct entry_builder *b, uint32_t entry_records,
                                  size_t bytes, uint32_t records)
{
    return b->count == 0 ||
           (b->count < LIMIT_ENTRY_COMMANDS && b->buffer.len + bytes <= LIMIT_ENTRY_BYTES &&
            entry_records + records <= LIMIT_ENTRY_RECORDS);
}

/* Append one command. HF_E_MEMORY_LOW, and nothing changed. The caller keeps entries within the limits. */
int entry_add(struct entry_builder *b, const struct command *c);

/* Write header and checksum over what was added, once. The bytes are then buffer.data, buffer.len. */
void entry_seal(struct entry_builder *b, int64_t stamp_ms);

/* Empty it for the next entry; keeps the memory. */
void entry_reset(struct entry_builder *b);

struct entry_reader {
    int64_t stamp_ms;
    int64_t date_offset_ms;
    uint32_t count; /* commands not read yet */
    struct slice rest;
};

/* HF_E_CORRUPT: not an entry, or its checksum does not hold. */
int entry_open(struct slice bytes, struct entry_reader *r);
/* The same without the checksum, for a look that decides nothing. */
int entry_peek(struct slice bytes, struct entry_reader *r);
/* The next command; its slices borrow from the entry. HF_E_CORRUPT: its length does not fit. */
int entry_next(struct entry_reader *r, struct command *c);

/* FIRE and GRACE bodies. The packers return the length written. A limit is 1..LIMIT_FIRE. */
#define FIRE_SAVES_SPACE 0x80000000u
#define LEVEL_FIRE_SAVES_SPACE 6u
#define COMMAND_FIRE_BYTES(queues) (4u + 4u * (size_t)(queues))
size_t command_pack_fire(uint32_t limit, const uint32_t *queues, uint32_t count, uint8_t *out, size_t capacity);
int command_unpack_fire(struct slice body, uint32_t *limit, uint32_t *queues, uint32_t capacity, uint32_t *count);
void command_pack_grace(int64_t until_ms, uint8_t out[8]);
void command_pack_grace_with_gap(int64_t until_ms, int64_t gap_ms, uint8_t out[16]);
/* Sets *gap_ms to 0 if the body has no gap. */
int command_unpack_grace(struct slice body, int64_t *until_ms, int64_t *gap_ms);
void command_pack_level(uint32_t level, uint8_t out[4]);
int command_unpack_level(struct slice body, uint32_t *level);

#endif
