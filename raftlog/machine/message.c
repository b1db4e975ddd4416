/* message.c: message records and slots. */
#include "raftlog/machine/message.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/planted.h"
#include "proto/bytes.h"
#include "proto/pack.h"
#include "proto/error_text.h"
#include "raftlog/machine/message_checksum.h"
#include "raftlog/machine/removal.h"

#define HEADER_BYTES MESSAGE_HEADER_BYTES
#define CUT_ABOVE    65536u
#define PART_BYTES   4072u
#define MESSAGE_CUT      1u
#define MESSAGE_COPY     2u
#define MESSAGE_ORIGINAL 4u
#define MESSAGE_GROUPED  8u
#define MESSAGE_UNRANKED 16u
#define ORIGINAL_BYTES   8u /* payload of a copy */

/* ---- slots ---- */

#define FORM_MASK        7U
#define FORM_KEEPS_GROUP 8U
#define FORM_CAUSE_SHIFT 4U
#define FORM_CAUSE_MASK  3U
#define FORM_REQUEUED    0x40U
#define FORM_TTL_ENDED   0x80U

#define LENGTH_FAILED 0x8000U /* In the length of the error. */

#define MARK_SUSPICION 3u
#define MARK_EXCUSED   4u
#define MARK_CHARGED   8u
#define MARK_PART_SHIFT 4u
#define MARK_ALONE     64u
#define MARK_CRASHES   128u

static bool slot_is_fresh(const struct slot *slot)
{
    return slot->epoch == 0 && slot->deliveries == 0 && slot->failures == 0 &&
           slot->first_received_ms == 0 && slot->since_ms == 0 &&
           slot->expires_ms == 0 && slot->version == 0 && slot->consumer_len == 0 &&
           slot->error_len == 0 && slot->arrival == 0 && slot->failed_ms == 0;
}

static size_t encode_form(const struct slot *slot, uint8_t at[SLOT_BYTES_MAX])
{
    bool fresh = slot_is_fresh(slot);
    uint8_t *p;

    at[0] = fresh ? 1 : slot->arrival == 0 ? 2 : slot->redriven_ms == 0 ? 3 : 4;
    at[1] = (uint8_t)(slot->suspicion | (slot->excused ? MARK_EXCUSED : 0) |
                      (slot->alone ? MARK_ALONE : 0) |
                      (unsigned)slot->part << MARK_PART_SHIFT);
    bytes_put_u16(at + 2, slot->flags);
    bytes_put_u32(at + 4, slot->priority);
    bytes_put_u32(at + 8, slot->bytes);
    bytes_put_i64(at + 12, slot->position_ms);
    if (fresh) {
        return 20;
    }
    bytes_put_i64(at + 20, slot->first_received_ms);
    bytes_put_i64(at + 28, slot->since_ms);
    bytes_put_i64(at + 36, slot->expires_ms);
    bytes_put_u32(at + 44, slot->deliveries);
    bytes_put_u32(at + 48, slot->failures);
    bytes_put_u32(at + 52, slot->epoch);
    bytes_put_u32(at + 56, slot->version);
    p = at + 60;
    *p++ = slot->consumer_len;
    memcpy(p, slot->consumer, slot->consumer_len);
    p += slot->consumer_len;
    bytes_put_u16(p, slot->error_len | (slot->failed_ms != 0 ? LENGTH_FAILED : 0));
    p += 2;
    memcpy(p, slot->error, slot->error_len);
    p += slot->error_len;
    if (slot->arrival != 0) {
        bytes_put_u64(p, slot->arrival);
        p += 8;
    }
    if (at[0] == 4) {
        bytes_put_i64(p, slot->redriven_ms);
        p += 8;
    }
    if (slot->failed_ms != 0) {
        bytes_put_i64(p, slot->failed_ms);
        p += 8;
    }
    return (size_t)(p - at);
}

size_t slot_encode(const struct slot *slot, uint8_t at[SLOT_BYTES_MAX])
{
    size_t len = encode_form(slot, at);

    at[0] |= (uint8_t)(slot->cause << FORM_CAUSE_SHIFT);
    at[0] |= slot_awaits_deletion(slot) ? FORM_TTL_ENDED : 0;
    at[0] |= slot->keeps_group ? FORM_KEEPS_GROUP : 0;
    if (slot->first_position_ms != 0) {
        at[0] |= FORM_REQUEUED;
        bytes_put_i64(at + len, slot->first_position_ms);
        len += 8;
    }
    if (slot->crashes != 0) {
        at[1] |= MARK_CRASHES;
        at[len++] = slot->crashes;
    }
    if (slot->side_bytes == 0) {
        return len;
    }
    at[1] |= MARK_CHARGED;
    bytes_put_u16(at + len, slot->side_bytes);
    return len + 2;
}

int slot_decode(struct slice value, struct slot *slot)
{
    const uint8_t *at = value.data;
    uint32_t consumer_end;
    uint32_t error_end;
    uint8_t form;

    if (value.len < 20) {
        return HF_E_CORRUPT;
    }
    form = at[0] & FORM_MASK;
    slot->cause = (at[0] >> FORM_CAUSE_SHIFT) & FORM_CAUSE_MASK;
    slot->ttl_has_ended = (at[0] & FORM_TTL_ENDED) != 0;
    slot->side_bytes = 0;
    if ((at[1] & MARK_CHARGED) != 0) {
        value.len -= 2;
        slot->side_bytes = bytes_get_u16(at + value.len);
    }
    slot->crashes = (at[1] & MARK_CRASHES) != 0 ? at[--value.len] : 0;
    slot->first_position_ms = 0;
    if ((at[0] & FORM_REQUEUED) != 0) {
        value.len -= 8;
        slot->first_position_ms = bytes_get_i64(at + value.len);
        if (slot->first_position_ms <= 0) {
            return HF_E_CORRUPT;
        }
    }
    slot->keeps_group = (at[0] & FORM_KEEPS_GROUP) != 0;
    slot->alone = (at[1] & MARK_ALONE) != 0;
    slot->suspicion = at[1] & MARK_SUSPICION;
    slot->excused = (at[1] & MARK_EXCUSED) != 0;
    slot->part = (at[1] >> MARK_PART_SHIFT) & PART_DEAD_LETTER;
    slot->flags = bytes_get_u16(at + 2);
    slot->priority = bytes_get_u32(at + 4);
    slot->bytes = bytes_get_u32(at + 8);
    slot->position_ms = bytes_get_i64(at + 12);
    if (slot->position_ms < 0) { /* It goes into keys, whose times are never negative. */
        return HF_E_CORRUPT;
    }
    slot->consumer_len = 0;
    slot->error_len = 0;
    slot->redriven_ms = 0;
    slot->failed_ms = 0;
    if (form == 1) {
        slot->first_received_ms = 0;
        slot->since_ms = 0;
        slot->expires_ms = 0;
        slot->deliveries = 0;
        slot->failures = 0;
        slot->epoch = 0;
        slot->version = 0;
        slot->arrival = 0;
        return value.len == 20 ? HF_OK : HF_E_CORRUPT;
    }
    if (form < 2 || form > 4 || value.len < 63) {
        return HF_E_CORRUPT;
    }
    slot->first_received_ms = bytes_get_i64(at + 20);
    slot->since_ms = bytes_get_i64(at + 28);
    slot->expires_ms = bytes_get_i64(at + 36);
    if (slot->expires_ms < 0) {
        return HF_E_CORRUPT;
    }
    slot->deliveries = bytes_get_u32(at + 44);
    slot->failures = bytes_get_u32(at + 48);
    slot->epoch = bytes_get_u32(at + 52);
    slot->version = bytes_get_u32(at + 56);
    slot->consumer_len = at[60];
    consumer_end = 61u + slot->consumer_len;
    if (slot->consumer_len > LIMIT_ACTOR || value.len < consumer_end + 2) {
        return HF_E_CORRUPT;
    }
    memcpy(slot->consumer, at + 61, slot->consumer_len);
    slot->error_len = bytes_get_u16(at + consumer_end);
    if ((slot->error_len & LENGTH_FAILED) != 0) {
        slot->error_len &= (uint16_t)~LENGTH_FAILED;
        value.len -= 8;
        slot->failed_ms = bytes_get_i64(at + value.len);
    }
    error_end = consumer_end + 2 + slot->error_len;
    if (slot->error_len > LIMIT_ERROR ||
        value.len != error_end + 8u * (form - 2u)) {
        return HF_E_CORRUPT;
    }
    memcpy(slot->error, at + consumer_end + 2, slot->error_len);
    slot->arrival = form >= 3 ? bytes_get_u64(at + error_end) : 0;
    slot->redriven_ms = form == 4 ? bytes_get_i64(at + error_end + 8) : 0;
    return HF_OK;
}

void slot_set_consumer(struct slot *slot, struct slice consumer)
{
    uint32_t len = consumer.len < LIMIT_ACTOR ? consumer.len : LIMIT_ACTOR;

    if (len > 0) {
        memcpy(slot->consumer, consumer.data, len);
    }
    slot->consumer_len = (uint8_t)len;
}

void slot_set_error(struct slot *slot, struct slice error)
{
    uint32_t len = error_text_head(error, LIMIT_ERROR).len;

    if (len > 0) {
        memcpy(slot->error, error.data, len);
    }
    slot->error_len = (uint16_t)len;
}

/* ---- message records ---- */

static struct slice id_key(uint8_t key[8], uint64_t id)
{
    bytes_put_u64(key, id);
    return slice_of(key, 8);
}

static struct slice part_key(uint8_t key[10], uint64_t id, uint32_t part)
{
    bytes_put_u64(key, id);
    bytes_put_u16(key + 8, (uint16_t)part);
    return slice_of(key, 10);
}

static void entry_fields(const struct op_send_entry *e, uint8_t ttl[8],
                         struct slice out[FIELDS])
{
    out[0] = (struct slice){NULL, 0};
    out[FIELD_ATTRIBUTES] = e->attributes;
    out[FIELD_TAG] = e->tag;
    out[FIELD_KEYS] = e->keys;
    out[FIELD_GROUP] = e->group;
    out[FIELD_DEDUP_ID] = e->dedup_id;
    out[FIELD_RETRY] = e->retry;
    out[FIELD_PUBLISHER] = e->publisher;
    out[FIELD_CHECKER] = e->checker;
    out[FIELD_PART_OF] = e->part_of;
    out[FIELD_TENANT] = (struct slice){NULL, 0};
    out[FIELD_TTL] = (struct slice){NULL, 0};
    if (e->ttl.set) {
        bytes_put_i64(ttl, e->ttl.value);
        out[FIELD_TTL] = slice_of(ttl, 8);
    }
}

static uint32_t fields_bytes(const struct slice field[FIELDS])
{
    uint32_t sum = 0;

    for (int i = 1; i < FIELDS; i++) {
        sum += field[i].data != NULL ? 5 + field[i].len : 0;
    }
    return sum;
}

static uint32_t message_fields_bytes(const struct op_send_entry *e)
{
    struct slice field[FIELDS];
    uint8_t ttl[8];

    entry_fields(e, ttl, field);
    return fields_bytes(field);
}

static uint8_t *fields_write(uint8_t *p, const struct slice field[FIELDS])
{
    for (int i = 1; i < FIELDS; i++) {
        if (field[i].data == NULL) {
            continue;
        }
        p[0] = (uint8_t)i;
        bytes_put_u32(p + 1, field[i].len);
        memcpy(p + 5, field[i].data, field[i].len);
        p += 5 + field[i].len;
    }
    return p;
}

/* A run of bytes that becomes parts of PART_BYTES: pieces of the payload are copied
 * straight into pages. */
struct cutter {
    struct store *store;
    uint64_t id;
    bool fresh;
    bool is_stored; /* The parts are there already, and only their checksum is needed. */
    uint32_t part;
    uint8_t *at;   /* in the current part */
    uint32_t room; /* left in it */
    uint32_t left; /* of the whole payload, beyond the current part */
    uint32_t crc;
};

static void cutter_write(struct cutter *c, const uint8_t *data, uint32_t len)
{
    c->crc = crc32c(c->crc, data, len);
    while (!c->is_stored && len > 0 && store_status(c->store) == HF_OK) {
        uint32_t n;

        if (c->room == 0) {
            uint8_t key[10];

            c->room = c->left < PART_BYTES ? c->left : PART_BYTES;
            CHECK(c->room > 0);
            c->left -= c->room;
            c->at = store_put_space(c->store, TREE_BLOB,
                                    part_key(key, c->id, c->part++), c->room,
                                    c->fresh);
            if (c->at == NULL) {
                return;
            }
        }
        n = len < c->room ? len : c->room;
        memcpy(c->at, data, n);
        c->at += n;
        c->room -= n;
        data += n;
        len -= n;
    }
}

#define NO_TENANT ((struct slice){NULL, 0})

enum put { PUT_NEW, PUT_AGAIN, PUT_AGAIN_OVER_PARTS, PUT_HELD };

static bool is_fresh(enum put how)
{
    return how == PUT_NEW || how == PUT_HELD;
}

/* The parts go first, so that the checksum is known when the header is written. */
static uint32_t put_parts(struct store *s, uint64_t id, enum put how,
                          const struct slice field[FIELDS],
                          const struct op_send_entry *e, uint32_t total, uint32_t crc)
{
    struct cutter c = {.store = s,
                       .id = id,
                       .fresh = is_fresh(how),
                       .is_stored = how == PUT_AGAIN_OVER_PARTS,
                       .left = total,
                       .crc = crc};

    for (int i = 1; i < FIELDS; i++) {
        uint8_t head[5];

        if (field[i].data == NULL) {
            continue;
        }
        head[0] = (uint8_t)i;
        bytes_put_u32(head + 1, field[i].len);
        cutter_write(&c, head, 5);
        cutter_write(&c, field[i].data, field[i].len);
    }
    cutter_write(&c, e->body.data, e->body.len);
    return c.crc;
}

static uint8_t flags_of(enum put how, const struct op_send_entry *e)
{
    if (how == PUT_HELD) {
        return !e->has_rank && e->priority == 0 ? MESSAGE_UNRANKED : 0;
    }
    return e->group.data != NULL ? MESSAGE_GROUPED : 0;
}

static bool put_record(struct store *s, uint64_t id, enum put how, uint32_t queue,
                       int64_t sent_ms, int64_t position_ms, uint32_t priority,
                       uint64_t published, struct slice tenant,
                       const struct op_send_entry *e, uint32_t checksum_error)
{
    const bool fresh = is_fresh(how);
    struct slice field[FIELDS];
    uint8_t header[HEADER_BYTES] = {0};
    uint8_t ttl[8];
    uint8_t key[8];
    uint8_t *at;
    uint32_t fields_len;
    uint32_t payload;
    uint32_t crc;
    bool cut;

    entry_fields(e, ttl, field);
    field[FIELD_TENANT] = tenant;
    fields_len = fields_bytes(field);
    payload = fields_len + e->body.len;
    cut = payload > CUT_ABOVE;

    bytes_put_u32(header + 4, 1);
    header[8] = 1;
    header[9] = (uint8_t)((cut ? MESSAGE_CUT : 0) | (queue == 0 ? MESSAGE_ORIGINAL : 0) |
                          flags_of(how, e));
    bytes_put_u16(header + 10, (uint16_t)e->partition);
    bytes_put_u32(header + 12, queue);
    bytes_put_i64(header + 16, sent_ms);
    bytes_put_i64(header + 24, position_ms);
    bytes_put_u32(header + 32, priority);
    bytes_put_u32(header + 36, e->body.len);
    bytes_put_u32(header + 40, fields_len);
    bytes_put_u32(header + 44, published != 0 ? (uint32_t)(id - published) : 0);
    crc = message_checksum_begin(slice_of(header, HEADER_BYTES));
    if (cut) {
        crc = put_parts(s, id, how, field, e, payload, crc);
    }

    at = store_put_space(s, TREE_MSG, id_key(key, id),
                         HEADER_BYTES + (cut ? 0 : payload), fresh);
    if (at == NULL) {
        return cut;
    }
    if (!cut) {
        uint8_t *body = fields_write(at + HEADER_BYTES, field);

        memcpy(body, e->body.data, e->body.len);
        crc = crc32c(crc, at + HEADER_BYTES, payload);
    }
    bytes_put_u32(header, crc ^ checksum_error);
    memcpy(at, header, HEADER_BYTES);
    return cut;
}

bool message_put(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                 int64_t position_ms, uint32_t priority, const struct op_send_entry *e)
{
    return put_record(s, id, PUT_NEW, queue, sent_ms, position_ms, priority, 0, NO_TENANT, e, 0);
}

bool message_put_for_tenant(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                            int64_t position_ms, uint32_t priority, struct slice tenant,
                            const struct op_send_entry *e)
{
    return put_record(s, id, PUT_NEW, queue, sent_ms, position_ms, priority, 0, tenant, e, 0);
}

bool message_put_again(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                       int64_t position_ms, uint32_t priority,
                       const struct op_send_entry *e)
{
    return put_record(s, id, PUT_AGAIN, queue, sent_ms, position_ms, priority, 0, NO_TENANT, e, 0);
}

bool message_put_published(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                           int64_t position_ms, uint32_t priority, uint64_t published,
                           const struct op_send_entry *e)
{
    return put_record(s, id, PUT_NEW, queue, sent_ms, position_ms, priority, published,
                      NO_TENANT, e, 0);
}

bool message_put_held(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                      int64_t position_ms, uint32_t priority, const struct op_send_entry *e)
{
    return put_record(s, id, PUT_HELD, queue, sent_ms, position_ms, priority, 0, NO_TENANT, e, 0);
}

static void put_original(struct store *s, uint64_t id, enum put how, int64_t sent_ms,
                         uint32_t references, const struct op_send_entry *e,
                         uint32_t checksum_error)
{
    uint8_t key[8];
    uint8_t value[4];

    (void)put_record(s, id, how, 0, sent_ms, sent_ms, 0, 0, NO_TENANT, e, checksum_error);
    bytes_put_u32(value, references);
    store_put(s, TREE_SHARED, id_key(key, id), slice_of(value, sizeof value));
}

void message_put_original(struct store *s, uint64_t id, int64_t sent_ms,
                          uint32_t references, const struct op_send_entry *e)
{
    put_original(s, id, PUT_NEW, sent_ms, references, e, 0);
}

void message_put_original_again(struct store *s, uint64_t id, int64_t sent_ms,
                                uint32_t references, const struct op_send_entry *e,
                                bool has_parts, uint32_t checksum_error)
{
    put_original(s, id, has_parts ? PUT_AGAIN_OVER_PARTS : PUT_AGAIN, sent_ms, references,
                 e, checksum_error);
}

void message_add_reference(struct store *s, uint64_t original)
{
    struct slice value;
    uint8_t key[8];
    uint8_t count[4];

    if (!store_get(s, TREE_SHARED, id_key(key, original), &value) || value.len != sizeof count) {
        store_fail(s, HF_E_CORRUPT);
        return;
    }
    bytes_put_u32(count, bytes_get_u32(value.data) + 1);
    store_put(s, TREE_SHARED, id_key(key, original), slice_of(count, sizeof count));
}

bool message_has_parts_of(const struct message *stored, const struct op_send_entry *e)
{
    return stored->cut && stored->fields_bytes == message_fields_bytes(e);
}

void message_put_copy(struct store *s, uint64_t id, uint32_t queue, int64_t sent_ms,
                      int64_t position_ms, uint32_t priority, uint64_t original,
                      struct slice notice, const struct op_send_entry *e)
{
    uint8_t key[8];
    uint8_t *at = store_put_space(s, TREE_MSG, id_key(key, id),
                                  HEADER_BYTES + ORIGINAL_BYTES + notice.len, true);

    if (at == NULL) {
        return;
    }
    memset(at, 0, HEADER_BYTES);
    bytes_put_u32(at + 4, 1);
    at[8] = notice.len > 0 ? 2 : 1;
    at[9] = MESSAGE_COPY | (e->group.data != NULL ? MESSAGE_GROUPED : 0);
    bytes_put_u16(at + 10, (uint16_t)e->partition);
    bytes_put_u32(at + 12, queue);
    bytes_put_i64(at + 16, sent_ms);
    bytes_put_i64(at + 24, position_ms);
    bytes_put_u32(at + 32, priority);
    bytes_put_u32(at + 36, e->body.len);
    bytes_put_u32(at + 40, message_fields_bytes(e));
    bytes_put_u64(at + HEADER_BYTES, original);
    if (notice.len > 0) {
        memcpy(at + HEADER_BYTES + ORIGINAL_BYTES, notice.data, notice.len);
    }
    bytes_put_u32(at, crc32c(message_checksum_begin(slice_of(at, HEADER_BYTES)),
                             at + HEADER_BYTES, ORIGINAL_BYTES + notice.len));
}

_Static_assert(HEADER_BYTES + ORIGINAL_BYTES < STORE_START_BYTES, "a peek reads only the start");

/* `value` is the start of a record of `len` bytes. */
static bool decode_start(struct slice value, uint32_t len, struct message *m)
{
    const uint8_t *at = value.data;

    if (value.len < HEADER_BYTES ||
        (at[8] != 1 && (at[8] != 2 || (at[9] & MESSAGE_COPY) == 0))) {
        return false;
    }
    m->cut = (at[9] & MESSAGE_CUT) != 0;
    m->grouped = (at[9] & MESSAGE_GROUPED) != 0;
    m->unranked = (at[9] & MESSAGE_UNRANKED) != 0;
    m->is_original = (at[9] & MESSAGE_ORIGINAL) != 0;
    m->original = 0;
    m->partition = bytes_get_u16(at + 10);
    m->queue = bytes_get_u32(at + 12);
    m->sent_ms = bytes_get_i64(at + 16);
    m->position_ms = bytes_get_i64(at + 24);
    m->priority = bytes_get_u32(at + 32);
    m->body_bytes = bytes_get_u32(at + 36);
    m->fields_bytes = bytes_get_u32(at + 40);
    m->since_publish = bytes_get_u32(at + 44);
    m->stored_bytes = len - HEADER_BYTES;
    m->payload = slice_of(at + HEADER_BYTES, value.len - HEADER_BYTES);
    memset(m->field, 0, sizeof m->field);
    m->body = (struct slice){NULL, 0};
    m->notice = (struct slice){NULL, 0};
    if ((at[9] & MESSAGE_COPY) != 0) {
        if (m->payload.len < ORIGINAL_BYTES ||
            (m->payload.len > ORIGINAL_BYTES) != (at[8] == 2)) {
            return false;
        }
        if (at[8] == 2) {
            m->notice = slice_of(m->payload.data + ORIGINAL_BYTES,
                                 m->payload.len - ORIGINAL_BYTES);
        }
        m->original = bytes_get_u64(m->payload.data);
        return m->original != 0;
    }
    return m->cut ? m->stored_bytes == 0
                  : m->stored_bytes == (uint64_t)m->body_bytes + m->fields_bytes;
}

bool message_decode_header(struct slice value, struct message *m)
{
    return decode_start(value, value.len, m);
}

static bool get_record(struct store *s, uint64_t id, struct slice *value)
{
    uint8_t key[8];

    return !removal_hides(s, id) && store_get(s, TREE_MSG, id_key(key, id), value);
}

static bool get_start(struct store *s, uint64_t id, struct slice *start, uint32_t *len)
{
    uint8_t key[8];

    return !removal_hides(s, id) && store_get_start(s, TREE_MSG, id_key(key, id), start, len);
}

/* Get a record that stays valid while others are read: one in fragments is joined in the arena. */
static int read_record(struct store *s, uint64_t id, struct arena *arena, struct slice *value)
{
    uint8_t key[8];
    uint8_t *joined;
    uint32_t len;

    if (!get_start(s, id, value, &len)) {
        return store_status(s) != HF_OK ? store_status(s) : HF_E_MESSAGE_NOT_FOUND;
    }
    if (value->len == len) {
        return HF_OK;
    }
    joined = arena_reserve(arena, len);
    if (joined == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *value = slice_of(joined, len);
    return store_copy(s, TREE_MSG, id_key(key, id), 0, len, joined) ? HF_OK : HF_E_CORRUPT;
}

bool message_peek(struct store *s, uint64_t id, struct message *m)
{
    struct slice start;
    uint32_t len;

    if (!get_start(s, id, &start, &len)) {
        return false;
    }
    if (!decode_start(start, len, m)) {
        store_fail(s, HF_E_CORRUPT);
        return false;
    }
    return true;
}

/* Put a cut payload together again. */
static int gather_parts(struct store *s, uint64_t id, struct arena *arena,
                        struct message *m)
{
    uint64_t total = (uint64_t)m->body_bytes + m->fields_bytes;
    uint64_t at = 0;
    uint8_t *bytes;

    if (total > LIMIT_FRAME_BYTES) {
        return HF_E_CORRUPT;
    }
    bytes = arena_reserve(arena, total);
    if (bytes == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t part = 0; at < total; part++) {
        struct slice value;
        uint8_t key[10];

        if (!store_get(s, TREE_BLOB, part_key(key, id, part), &value) ||
            value.len == 0 || value.len > total - at) {
            return HF_E_CORRUPT;
        }
        memcpy(bytes + at, value.data, value.len);
        at += value.len;
    }
    m->payload = slice_of(bytes, total);
    return HF_OK;
}

static int fields_decode(struct message *m)
{
    const uint8_t *p = m->payload.data;
    const uint8_t *end = p + m->fields_bytes;

    while (p != end) {
        uint32_t len;

        if (end - p < 5) {
            return HF_E_CORRUPT;
        }
        len = bytes_get_u32(p + 1);
        if ((uint64_t)(end - p - 5) < len) {
            return HF_E_CORRUPT;
        }
        if (p[0] < FIELDS) {
            m->field[p[0]] = slice_of(p + 5, len);
        }
        p += 5 + len;
    }
    m->body = slice_of(end, m->body_bytes);
    return HF_OK;
}

/* `record` is set as soon as it is found, even if it cannot be decoded. */
static int read_unverified(struct store *s, uint64_t id, struct arena *arena,
                           struct slice *record, struct message *m)
{
    const int rc = read_record(s, id, arena, record);

    if (rc != HF_OK) {
        return rc;
    }
    if (!message_decode_header(*record, m)) {
        return HF_E_CORRUPT;
    }
    return m->cut ? gather_parts(s, id, arena, m) : HF_OK;
}

/* A record that cannot be decoded is damaged too, and returns HF_E_CORRUPT. */
static int read_verified(struct store *s, uint64_t id, struct arena *arena,
                         struct message *m)
{
    struct slice value;
    const int rc = read_unverified(s, id, arena, &value, m);

    m->checksum_error = 0;
    if (rc == HF_OK) {
        store_count_read(s, m->payload.len);
        m->checksum_error = message_checksum_error(slice_of(value.data, HEADER_BYTES), m->payload);
    }
    m->damaged_id = rc == HF_E_CORRUPT || m->checksum_error != 0 ? id : 0;
    return rc;
}

int message_read_as_is(struct store *s, uint64_t id, struct arena *arena, struct message *m)
{
    struct message original;
    int rc = read_verified(s, id, arena, m);

    if (rc == HF_OK && m->original != 0) {
        if (m->damaged_id != 0) {
            return HF_E_CORRUPT; /* It may name any record as its original. */
        }
        rc = read_verified(s, m->original, arena, &original);
        m->damaged_id = original.damaged_id;
        m->checksum_error = original.checksum_error;
        if (rc != HF_OK) {
            return rc == HF_E_MESSAGE_NOT_FOUND ? HF_E_CORRUPT : rc;
        }
        if (!original.is_original || original.body_bytes != m->body_bytes ||
            (PLANTED(resent_copy_unreadable) && original.fields_bytes != m->fields_bytes)) {
            return HF_E_CORRUPT;
        }
        /* Only the original knows the layout of its payload. The header of a copy counts the
         * fields that apply to it, and a message that is delivered again has no ttl. */
        m->payload = original.payload;
        m->fields_bytes = original.fields_bytes;
    }
    return rc == HF_OK ? fields_decode(m) : rc;
}

int message_read(struct store *s, uint64_t id, struct arena *arena, struct message *m)
{
    const int rc = message_read_as_is(s, id, arena, m);

    return rc == HF_OK && m->damaged_id != 0 ? HF_E_CORRUPT : rc;
}

/* Bytes of the payload at `offset`, of a message in parts or not. */
static bool payload_copy(struct store *s, uint64_t id, const struct message *m,
                         uint64_t offset, uint32_t len, uint8_t *out)
{
    if (offset + len > (uint64_t)m->fields_bytes) {
        return false;
    }
    if (!m->cut && offset + len <= m->payload.len) {
        memcpy(out, m->payload.data + offset, len);
        return true;
    }
    if (!m->cut) {
        uint8_t key[8];

        return store_copy(s, TREE_MSG, id_key(key, id), HEADER_BYTES + (uint32_t)offset, len,
                          out);
    }
    while (len > 0) {
        uint32_t at = (uint32_t)(offset % PART_BYTES);
        struct slice value;
        uint8_t key[10];
        uint32_t n;

        if (!store_get(s, TREE_BLOB, part_key(key, id, (uint32_t)(offset / PART_BYTES)),
                       &value) ||
            value.len <= at) {
            return false;
        }
        n = value.len - at < len ? value.len - at : len;
        memcpy(out, value.data + at, n);
        out += n;
        offset += n;
        len -= n;
    }
    return true;
}

struct slice message_text_attribute(struct slice attributes, const char *name)
{
    struct pack_reader r;
    struct pack_scalar value;
    struct slice key;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    if (attributes.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return (struct slice){0};
    }
    while (count-- > 0 && pack_read_bytes(&r, &key) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        if (value.type == PACK_TEXT && slice_equal(key, slice_text(name))) {
            return value.bytes;
        }
    }
    return (struct slice){0};
}

int message_field(struct store *s, uint64_t id, enum message_field kind, uint8_t *copy,
                  uint32_t capacity, struct slice *out)
{
    struct message m;
    uint64_t at = 0;

    *out = (struct slice){NULL, 0};
    if (!message_peek(s, id, &m)) {
        return HF_E_CORRUPT;
    }
    if (m.original != 0) {
        id = m.original;
        if (!message_peek(s, id, &m)) {
            return HF_E_CORRUPT;
        }
    }
    while (at < m.fields_bytes) {
        uint8_t head[5];
        uint32_t len;

        if (!payload_copy(s, id, &m, at, 5, head)) {
            return HF_E_CORRUPT;
        }
        len = bytes_get_u32(head + 1);
        if (head[0] == kind) {
            if (len > capacity || !payload_copy(s, id, &m, at + 5, len, copy)) {
                return HF_E_CORRUPT;
            }
            *out = slice_of(copy, len);
            return HF_OK;
        }
        at += 5 + (uint64_t)len;
    }
    return HF_OK;
}

uint32_t message_parts(const struct message *m)
{
    const uint64_t bytes = (uint64_t)m->fields_bytes + m->body_bytes;

    return m->cut ? (uint32_t)((bytes + PART_BYTES - 1) / PART_BYTES) : 0;
}

bool message_delete_record(struct store *s, uint64_t id)
{
    uint8_t key[8];

    return store_delete(s, TREE_MSG, id_key(key, id));
}

uint32_t message_delete_parts(struct store *s, uint64_t id, uint32_t first, uint32_t most)
{
    uint8_t from[10];
    uint32_t deleted = 0;
    struct slice key;
    struct slice value;
    bool more = store_seek(s, TREE_BLOB, part_key(from, id, first), &key, &value);

    while (more && deleted < most && key.len == 10 && bytes_get_u64(key.data) == id) {
        store_drop(s, TREE_BLOB);
        deleted++;
        more = store_next(s, TREE_BLOB, &key, &value);
    }
    return deleted;
}

void message_discard(struct store *s, uint64_t id)
{
    struct message copy;
    struct slice value;
    uint8_t key[8];
    uint64_t unused_id = 0;

    if (get_record(s, id, &value) && message_decode_header(value, &copy) && copy.original != 0 &&
        message_checksum_holds(slice_of(value.data, HEADER_BYTES), copy.payload) &&
        store_get(s, TREE_SHARED, id_key(key, copy.original), &value) && value.len == 4 &&
        bytes_get_u32(value.data) != 0) {
        (void)message_delete_copy(s, id, &unused_id);
    } else {
        (void)message_delete_record(s, id);
    }
    if (unused_id != 0) {
        (void)message_delete_record(s, unused_id);
    }
}

bool message_delete_copy(struct store *s, uint64_t id, uint64_t *unused_id)
{
    struct message copy;
    struct slice value;
    uint8_t key[8];
    uint8_t count[4];
    uint32_t references;

    if (!message_peek(s, id, &copy)) {
        return false;
    }
    if (copy.original == 0 ||
        !store_get(s, TREE_SHARED, id_key(key, copy.original), &value) ||
        value.len != 4 || bytes_get_u32(value.data) == 0) {
        store_fail(s, HF_E_CORRUPT);
        return false;
    }
    references = bytes_get_u32(value.data) - 1;
    if (references != 0) {
        bytes_put_u32(count, references);
        store_put(s, TREE_SHARED, id_key(key, copy.original), slice_of(count, 4));
    } else {
        store_delete(s, TREE_SHARED, id_key(key, copy.original));
    }
    *unused_id = references == 0 ? copy.original : 0;
    return message_delete_record(s, id);
}

/* ---- repair ---- */

#define REPAIR_ARENA_BYTES (2 * (size_t)LIMIT_FRAME_BYTES)

enum message_health message_examine(struct store *s, uint64_t id, struct op_buffer *copy)
{
    struct arena arena;
    struct message m;
    struct slice record;
    int rc;

    arena_init(&arena, REPAIR_ARENA_BYTES);
    rc = read_unverified(s, id, &arena, &record, &m);
    if (rc == HF_OK && !message_checksum_holds(slice_of(record.data, HEADER_BYTES), m.payload)) {
        rc = HF_E_CORRUPT;
    }
    if (rc == HF_OK && copy != NULL) {
        op_buffer_append(copy, record.data, HEADER_BYTES);
        op_buffer_append(copy, m.payload.data, m.payload.len);
    }
    arena_done(&arena);
    return rc == HF_OK                    ? MESSAGE_SOUND
           : rc == HF_E_CORRUPT           ? MESSAGE_DAMAGED
           : rc == HF_E_MESSAGE_NOT_FOUND ? MESSAGE_ABSENT
                                          : MESSAGE_UNREADABLE;
}

static bool had_checksum(struct store *s, uint64_t id, uint32_t checksum)
{
    struct slice record = {NULL, 0};
    struct arena arena;
    struct message m;
    bool had;
    int rc;

    arena_init(&arena, REPAIR_ARENA_BYTES);
    rc = read_unverified(s, id, &arena, &record, &m);
    had =
        (record.len >= HEADER_BYTES && bytes_get_u32(record.data) == checksum) ||
        (rc == HF_OK && crc32c(message_checksum_begin(slice_of(record.data, HEADER_BYTES)),
                               m.payload.data, m.payload.len) == checksum);
    arena_done(&arena);
    return had;
}

bool message_repair(struct store *s, uint64_t id, struct slice copy, bool is_of_same_index)
{
    const struct slice header = slice_of(copy.data, HEADER_BYTES);
    struct slice payload;
    uint8_t key[8];

    if (copy.len < HEADER_BYTES) {
        return false;
    }
    payload = slice_of(copy.data + HEADER_BYTES, copy.len - HEADER_BYTES);
    if (!message_checksum_holds(header, payload) ||
        !(is_of_same_index || had_checksum(s, id, bytes_get_u32(header.data)))) {
        return false;
    }
    if ((header.data[9] & MESSAGE_CUT) != 0) {
        cutter_write(&(struct cutter){.store = s, .id = id, .left = payload.len}, payload.data,
                     payload.len);
        copy = header;
    }
    store_put(s, TREE_MSG, id_key(key, id), copy);
    return true;
}
