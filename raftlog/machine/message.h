/* message.h: what a message is (written once) and how it stands (its slot).
 *
 * The message record is written when the message is sent and deleted when it is gone;
 * nothing in between touches it. Its state lives only in the one index entry the
 * message is in (place.h).
 *
 * `msg`, key id u64 (appended: ids only grow):
 *     0  u32 CRC-32C over bytes 8.. of this record and then the parts
 *     4  u32 reserved (1), not under the checksum
 *     8  u8  version = 1    9  u8 flags: 1 = the payload is in parts, 2 = a copy: the
 *        payload is the u64 id of its original, 4 = an original: it stands in no queue, 8 = it has a
 *        group. From level 4 on, version = 2: a copy whose notice (routing/notice.h)
 *        follows that id. Flag 16, from level 4 on: a topic holds it and its sender gave no priority.
 *        A held message never has flag 8
 *    10  u16 from level 6 on, its partition (lease/partition.h); else 0
 *    12  u32 queue it was sent to
 *    16  i64 sent: the stamp of the send    24  i64 position: max(sent, deliver_at)
 *    32  u32 priority    36  u32 bytes of the body    40  u32 bytes of the fields
 *    44  u32 from level 3 on, of the only message of a publish: its id less that of the
 *        publish; else 0
 *    48  payload: fields, then body; only here when it is at most 64 KiB
 * `blob`, key id u64, part u16: 4,072 bytes of a longer payload each (one page per
 * part, so that no run of free pages is ever searched for).
 *
 * `shared`, key id u64 of an original: u32 how many copies have its payload. Apart,
 * because it changes and the payload may be large.
 *
 * Fields: {u8 kind, u32 length, bytes}, in the order of enum message_field; absent
 * ones are left out.
 *
 * Slot: the value of an index entry.
 *     0  u8 form: 1 = never delivered, 2 = full, 3 = full, and it has moved,
 *        4 = as 3, and it was redriven (from level 4 on)
 *        from level 11 on, the form is in bits 0 to 2; bit 3, it has not left a group
 *        (lease/group_select.h); bits 4 and 5 are its slot_cause; bit 6, it has a first position
 *        (lease/requeue.h); bit 7, see slot_awaits_deletion
 *     1  u8 from level 5 on: bits 0 and 1 the suspicion, bit 2 excused (lease/suspect.h);
 *        from level 7 on: bit 3, the slot ends with its side bytes; bits 4 and 5 its part_state;
 *        from level 10 on: bit 6, it runs alone; bit 7, it has crashes (lease/suspect.h)
 *     2  u16 flags (SLOT_...)
 *     4  u32 priority    8  u32 bytes of body and attributes
 *    12  i64 position    [form 1 ends here, at 20]
 *    20  i64 first received    28  i64 leased since    36  i64 expires (0 = never)
 *    44  u32 deliveries    48  u32 failures    52  u32 epoch    56  u32 version
 *    60  u8 length of the consumer, bytes; u16 length of the last error, bytes (at
 *        most LIMIT_REASON below level 4)
 *     .  u64 arrival [forms 3 and 4]    .  i64 redriven [form 4 only]
 *     .  i64 last failure [from level 11 on, with the highest bit of the error's length]
 *     .  i64 first position [with bit 6 of the form]
 *     .  u8 crashes [with bit 7]
 *     .  u16 side bytes [any form, with bit 3]
 *
 * When a layout changes the version or form grows and the old one stays readable. */
#ifndef HF_RAFTLOG_MESSAGE_H
#define HF_RAFTLOG_MESSAGE_H

#include "proto/limits.h"
#include "proto/op.h"
#include "raftlog/store/store.h"

#define MESSAGE_HEADER_BYTES 48u

enum message_field {
    FIELD_ATTRIBUTES = 1,
    FIELD_TAG = 2,
    FIELD_KEYS = 3,
    FIELD_GROUP = 4,
    FIELD_DEDUP_ID = 5,
    FIELD_RETRY = 6,
    FIELD_TTL = 7, /* i64 */
    FIELD_PUBLISHER = 8, /* from level 5 on: routing/publisher.h */
    FIELD_CHECKER = 9,   /* from level 6 on: the same */
    FIELD_PART_OF = 10,   /* from level 7 on: bundle/part.h */
    FIELD_TENANT = 11,    /* from level 7 on: lease/tenant.h */
    FIELDS = 12
};

/* How the bundle of a message counts it: bundle/part.h. */
enum part_state { PART_NONE, PART_PENDING, PART_PARKED, PART_DEAD_LETTER };

/* Why a message is in its place. Only standing.h reads and sets this. */
enum slot_cause {
    CAUSE_UNRECORDED, /* No attempt has ended since its counts began, or none at level 11. */
    CAUSE_FAILURE,
    CAUSE_NO_FAILURE,
    CAUSE_OPERATOR /* Only while it is parked. */
};

#define SLOT_CUT   1u /* the payload is in parts */
#define SLOT_GROUPED 128u /* it has a group: see group.h */
#define SLOT_TAGGED 256u /* it has a tag and stands in the tag index while READY */
#define SLOT_COPY  1024u /* the payload is that of an original: see message_put_copy */
#define SLOT_MOVED 2u /* a `moved` record tells where it is */
#define SLOT_RETRY 4u /* SCHEDULED at the end of an attempt: standing.h */
#define SLOT_LAPSED                                                                    \
    8u /* READY because its lease ended by itself: the holder may still extend */
#define SLOT_OWN_RETRY 16u /* it brought its own retry policy */
#define SLOT_REPEATED                                                                  \
    32u /* LEASED, and the receive was answered again under its attempt id */
#define SLOT_HELD  512u /* it was received under a consumer session: consumer.h */
#define SLOT_KEYED 64u /* it has keys: keys.h leads to it */
#define SLOT_GIVEN_BACK                                                                \
    2048u /* its last receipt ended the attempt, and cannot ack it any more; from level 2 on */
#define SLOT_TENANT 4096u /* it is in a group only while READY: lease/tenant.h; level 7 */
#define SLOT_NO_SUCCESS 8192u /* its last ack was no success: history/ending.h; level 8 */
#define SLOT_INDEPENDENT                                                               \
    16384u /* it has a group, and its last receive was `independent` (group.h); level 4 */
#define SLOT_STRANDED                                                                  \
    0x8000u /* PARKED because its dead-letter queue was missing: stranded.h; from level 4 on */

/* Does a group count a message with these slot flags in this state? */
static inline bool slot_is_in_group(uint16_t flags, enum message_state state)
{
    return (flags & (state == MESSAGE_READY ? SLOT_GROUPED | SLOT_TENANT : SLOT_GROUPED)) != 0;
}

/* What is stored as a priority may be any rank. This is the nearest priority. */
static inline uint32_t rank_priority(uint32_t rank)
{
    return rank == 0 ? 1 : rank < LIMIT_PRIORITY ? rank : LIMIT_PRIORITY;
}

struct slot {
    uint16_t flags;
    uint8_t suspicion; /* enum suspicion */
    bool excused;
    bool alone;
    bool ttl_has_ended; /* Use slot_awaits_deletion. */
    bool keeps_group; /* lease/group_select.h */
    uint8_t crashes;
    uint8_t cause; /* enum slot_cause */
    uint8_t part; /* enum part_state */
    uint16_t side_bytes; /* The charge for its fields and its dead-letter moves: charge.h. */
    uint32_t priority;
    uint32_t bytes;
    int64_t position_ms;
    int64_t first_position_ms; /* 0 unless a retry has changed its position. */
    int64_t failed_ms;         /* 0 = not recorded: use standing_failed_ms. */
    int64_t first_received_ms;
    int64_t since_ms;
    int64_t expires_ms;
    uint32_t deliveries;
    uint32_t failures;
    uint32_t epoch;
    uint32_t version;
    /* 0: it stands in the queue it was sent to. Else drawn from the ids when it moved
     * here: what takes the place of the id when a purge asks how old it is. */
    uint64_t arrival;
    int64_t redriven_ms; /* of its last redrive; 0 = never */
    uint8_t consumer_len;
    uint16_t error_len;
    uint8_t consumer[LIMIT_ACTOR]; /* who holds it, or held it last */
    uint8_t error[LIMIT_ERROR];
};

/* Make an empty slot. An initializer would also clear the 2 KiB of its texts. */
static inline void slot_init(struct slot *slot)
{
    memset(slot, 0, offsetof(struct slot, consumer));
}

/* The time from which its retention counts. */
static inline int64_t slot_first_position_ms(const struct slot *slot)
{
    return slot->first_position_ms != 0 ? slot->first_position_ms : slot->position_ms;
}

/* Its ttl has ended, but only through a gap (seen_time.h). So it is parked and never delivered, and
 * the rest of its time runs from its position to `expires_ms`. It has left its group and its bundle,
 * and does not count towards the limits of its queue. */
static inline bool slot_awaits_deletion(const struct slot *slot)
{
    return slot->ttl_has_ended && slot->expires_ms != 0;
}

#define SLOT_BYTES_MAX (60u + 3u + LIMIT_ACTOR + LIMIT_ERROR + 16u + 16u + 1u + 2u)

/* Whether an encoded slot has the form 1, which is shorter than any other. */
static inline bool slot_value_is_fresh(struct slice value)
{
    return value.len < 63;
}

size_t slot_encode(const struct slot *slot, uint8_t at[SLOT_BYTES_MAX]);
/* HF_E_CORRUPT. */
int slot_decode(struct slice value, struct slot *slot);
void slot_set_consumer(struct slot *slot,
                       struct slice consumer); /* longer ones are cut */
void slot_set_error(struct slot *slot, struct slice error);

/* The longest form of LIMIT_KEYS texts in msgpack. */
#define MESSAGE_KEYS_MAX (5u + LIMIT_KEYS * (5u + LIMIT_KEY))

struct message {
    uint32_t queue;
    int64_t sent_ms;
    int64_t position_ms;
    uint32_t priority;
    uint32_t body_bytes;
    uint32_t fields_bytes;
    uint16_t partition;
    bool cut;
    uint64_t original; /* of a copy; else 0 */
    uint32_t since_publish; /* its id less that of the publish that made it alone; else 0 */
    bool is_original;
    bool grouped;
    bool unranked; /* held, and its copies get the default priority of their queues */
    uint32_t stored_bytes; /* The length of its record, without the header. */
    /* If only the header was read, this may be only the start of the payload, or empty. */
    struct slice payload;
    struct slice field[FIELDS];
    struct slice body;
    struct slice notice; /* of a copy; else absent */
    /* After message_read: its own id or that of its original, if that record is damaged; else 0. */
    uint64_t damaged_id;
    uint32_t checksum_error; /* The stored checksum of that record XOR the computed one. */
};

/* Write the record of a new id, greater than every other. Returns true when the payload
 * was cut. */
bool message_put(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                 int64_t position_ms, uint32_t priority, const struct op_send_entry *e);
/* As message_put, with FIELD_TENANT unless `tenant` is absent. */
bool message_put_for_tenant(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                            int64_t position_ms, uint32_t priority, struct slice tenant,
                            const struct op_send_entry *e);
/* As message_put, for an id whose record was deleted. */
bool message_put_again(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                       int64_t position_ms, uint32_t priority,
                       const struct op_send_entry *e);
/* As message_put, for the only message that the publish of this id makes. */
bool message_put_published(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                           int64_t position_ms, uint32_t priority, uint64_t published,
                           const struct op_send_entry *e);
/* As message_put, for a holding queue (routing/holding.h). */
bool message_put_held(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                      int64_t position_ms, uint32_t priority, const struct op_send_entry *e);
/* As message_put_original, for an id whose record was deleted. With `has_parts`, its parts were
 * not deleted and are those of `e`, so only the record is written. `checksum_error` is that of the
 * record from which `e` was read, so that damaged content does not get a valid checksum. */
void message_put_original_again(struct store *s, uint64_t id, int64_t sent_ms,
                                uint32_t references, const struct op_send_entry *e,
                                bool has_parts, uint32_t checksum_error);
/* `e` has the body of `stored` and some of its fields. Would it be written as the same parts? */
bool message_has_parts_of(const struct message *stored, const struct op_send_entry *e);
/* What several messages share: written once, in no queue. */
void message_put_original(struct store *s, uint64_t id, int64_t sent_ms,
                          uint32_t references, const struct op_send_entry *e);
/* Count one more copy of an original. */
void message_add_reference(struct store *s, uint64_t original);
/* A message whose payload is that of an original. `notice` may be absent. */
void message_put_copy(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                      int64_t position_ms, uint32_t priority, uint64_t original,
                      struct slice notice, const struct op_send_entry *e);
/* Only the header: cheap, unverified. False when there is no such message. */
bool message_peek(struct store *s, uint64_t id, struct message *m);
/* The same from the value of a record. False if it is damaged; the store does not fail. */
bool message_decode_header(struct slice value, struct message *m);
/* All of it, verified; slices are borrowed until the next write, or from the arena
 * when it was cut or is in fragments. HF_E_MESSAGE_NOT_FOUND; HF_E_CORRUPT: the checksum does not
 * hold; HF_E_MEMORY_LOW. */
int message_read(struct store *s, uint64_t id, struct arena *arena, struct message *m);
/* The same, but a wrong checksum shows only in `damaged_id`. For damage.h. */
int message_read_as_is(struct store *s, uint64_t id, struct arena *arena, struct message *m);
/* One field of a message, copied to `copy`; absent when it has none, HF_E_CORRUPT when
 * it is longer than `capacity`, or damaged. Unverified. */
int message_field(struct store *s, uint64_t id, enum message_field kind, uint8_t *copy,
                  uint32_t capacity, struct slice *out);
/* The attribute with this name, if it is a text; borrowed from `attributes`. */
struct slice message_text_attribute(struct slice attributes, const char *name);

/* The steps of which removal.h makes the removal of a message. */

/* The number of its parts; 0 if it is not cut. */
uint32_t message_parts(const struct message *m);
/* False: it was not there. */
bool message_delete_record(struct store *s, uint64_t id);
/* Delete up to `most` parts, from the number `first` on. Returns how many there were. */
uint32_t message_delete_parts(struct store *s, uint64_t id, uint32_t first, uint32_t most);
/* Delete a record that may be damaged, and its original if it was the last copy. Parts stay, and the
 * store does not fail. For discard.h. */
void message_discard(struct store *s, uint64_t id);
/* Delete a copy and its reference. `unused_id` becomes the id of its original if that has no other
 * copy, and otherwise 0. False: the copy was not there, or the store has failed. */
bool message_delete_copy(struct store *s, uint64_t id, uint64_t *unused_id);

#endif
