/* command.c: entries and commands: see command.h for the layout. */
#include "raftlog/command.h"

#include "proto/reserve.gen.h"
#include "proto/buffer.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/pack.h"
#include "proto/bytes.h"
#include "raftlog/level.h"

_Static_assert(COMMAND_LEVEL_NEEDED <= LEVEL_HIGHEST,
               "proto/spec uses a new level: raise LEVEL_HIGHEST in raftlog/level.h");

#define ENTRY_MAGIC     0x48464531u /* "HFE1" */
#define ENTRY_VERSION   2u
#define COMMAND_VERSION 2u
/* An entry without an offset keeps the form that earlier releases read. */
#define ENTRY_VERSION_PLAIN 1u
#define OFFSET_BYTES        8u

static uint32_t entry_crc(const uint8_t *entry, size_t len)
{
    uint32_t crc = crc32c(0, entry, 20);

    return crc32c(crc, entry + ENTRY_HEADER_BYTES, len - ENTRY_HEADER_BYTES);
}

/* Without a default, so that the compiler names an operation that has no row. */
uint32_t command_records(const struct op_request *request)
{
    switch (request->op) {
#define X(name, member, records, ...)                                                  \
    case OP_##name:                                                                    \
        return records;
        COMMAND_MAP(X)
#undef X
#define CASE_LOGGED(name)
#define CASE_READ(name)       case OP_##name:
#define CASE_OTHER(name)      case OP_##name:
#define X(name, number, kind) CASE_##kind(name)
        OP_MAP(X)
#undef X
        break;
    }
    return 1;
}

static bool tx_sends(const struct op_tx *op)
{
    for (uint32_t i = 0; i < op->count; i++) {
        if (op->items[i].send != NULL) {
            return true;
        }
    }
    return false;
}

static bool copies_messages(const struct op_topic_subscribe *op)
{
    return op->copy_from.data != NULL;
}

static bool may_create(const struct op_queue_create *op)
{
    return !op->existed;
}

/* A full disk must not keep an operator from ending somebody's access. */
static bool is_no_lockout(const struct op_user_set *op)
{
    return !op->disabled || op->salt.data != NULL;
}

static bool is_no_revoke(const struct op_grant_set *op)
{
    return op->rights != 0;
}

bool command_needs_room(const struct op_request *request)
{
    switch (request->op) {
#define X(name, member, records, needs_room)                                           \
    case OP_##name:                                                                    \
        return needs_room;
        COMMAND_MAP(X)
#undef X
    default:
        return false;
    }
}

bool command_tx_acks(const struct op_tx *op)
{
    for (uint32_t i = 0; i < op->count; i++) {
        if (op->items[i].kind == TX_ACK) {
            return true;
        }
    }
    return false;
}

bool command_uses_reserve(const struct op_request *request)
{
    return request->op == OP_TX ? command_tx_acks(&request->tx) : reserve_is_asked_for(request);
}

const char *command_name(uint8_t type)
{
    switch (type) {
    case COMMAND_FIRE:
        return "FIRE";
    case COMMAND_GRACE:
        return "GRACE";
    case COMMAND_LEVEL:
        return "LEVEL";
    case COMMAND_SKIP:
        return "SKIP";
    case COMMAND_EXCUSE:
        return "EXCUSE";
    default:
        return op_name(type);
    }
}

int entry_add(struct entry_builder *b, const struct command *c)
{
    size_t len = COMMAND_HEADER_BYTES + (size_t)c->actor.len + c->body.len;
    size_t before = b->buffer.len;
    uint8_t head[4 + COMMAND_HEADER_BYTES] = {0};
    static const uint8_t header_space[ENTRY_HEADER_BYTES];

    CHECK(c->actor.len <= LIMIT_ACTOR);
    CHECK(b->count < LIMIT_ENTRY_COMMANDS);
    if (before == 0) {
        op_buffer_append(&b->buffer, header_space, sizeof header_space);
    }
    bytes_put_u32(head, (uint32_t)len);
    head[4] = c->type;
    head[5] = COMMAND_VERSION;
    head[7] = (uint8_t)c->actor.len;
    bytes_put_u64(head + 8, c->random);
    op_buffer_append(&b->buffer, head, sizeof head);
    op_buffer_append(&b->buffer, c->actor.data, c->actor.len);
    op_buffer_append(&b->buffer, c->body.data, c->body.len);
    (void)op_buffer_reserve(&b->buffer, OFFSET_BYTES); /* so that entry_seal cannot fail */
    if (b->buffer.failed) {
        b->buffer.len = before;
        b->buffer.failed = false;
        return HF_E_MEMORY_LOW;
    }
    b->count++;
    return HF_OK;
}

void entry_seal(struct entry_builder *b, int64_t stamp_ms)
{
    uint8_t *at = b->buffer.data;

    CHECK(b->count > 0);
    if (b->date_offset_ms != 0) {
        bytes_put_i64(at + b->buffer.len, b->date_offset_ms);
        b->buffer.len += OFFSET_BYTES;
    }
    bytes_put_u32(at, ENTRY_MAGIC);
    bytes_put_u16(at + 4, b->date_offset_ms != 0 ? ENTRY_VERSION : ENTRY_VERSION_PLAIN);
    bytes_put_u16(at + 6, (uint16_t)b->count);
    bytes_put_u32(at + 8, (uint32_t)(b->buffer.len - ENTRY_HEADER_BYTES));
    bytes_put_i64(at + 12, stamp_ms);
    bytes_put_u32(at + 20, entry_crc(at, b->buffer.len));
}

void entry_reset(struct entry_builder *b)
{
    b->buffer.len = 0;
    b->count = 0;
}

bool command_peek_queue(const struct command *c, struct slice *name)
{
    struct pack_reader r;
    uint64_t field;
    uint32_t count;

    if (c->type != OP_SEND && c->type != OP_RECEIVE && c->type != OP_SETTLE) {
        return false;
    }
    pack_reader_init(&r, c->body);
    return pack_read_map(&r, &count) == HF_OK && pack_read_u64(&r, &field) == HF_OK &&
           (c->type != OP_RECEIVE || pack_read_array(&r, &count) == HF_OK) &&
           pack_read_bytes(&r, name) == HF_OK && name->len <= LIMIT_QUEUE_NAME;
}

static int read_offset(struct entry_reader *r)
{
    if (r->rest.len < OFFSET_BYTES) {
        return HF_E_CORRUPT;
    }
    r->rest.len -= OFFSET_BYTES;
    r->date_offset_ms = bytes_get_i64(r->rest.data + r->rest.len);
    return r->date_offset_ms > 0 && r->date_offset_ms <= r->stamp_ms ? HF_OK : HF_E_CORRUPT;
}

static int read_header(struct slice bytes, struct entry_reader *r, bool verify)
{
    const uint8_t *at = bytes.data;

    if (bytes.len < ENTRY_HEADER_BYTES || bytes_get_u32(at) != ENTRY_MAGIC ||
        bytes_get_u32(at + 8) != bytes.len - ENTRY_HEADER_BYTES ||
        (verify && bytes_get_u32(at + 20) != entry_crc(at, bytes.len))) {
        return HF_E_CORRUPT;
    }
    if (bytes_get_u16(at + 4) != ENTRY_VERSION_PLAIN && bytes_get_u16(at + 4) != ENTRY_VERSION) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (bytes_get_u16(at + 6) == 0 || bytes_get_u16(at + 6) > LIMIT_ENTRY_COMMANDS) {
        return HF_E_CORRUPT;
    }
    r->stamp_ms = bytes_get_i64(at + 12);
    r->count = bytes_get_u16(at + 6);
    r->rest = slice_of(at + ENTRY_HEADER_BYTES, bytes.len - ENTRY_HEADER_BYTES);
    r->date_offset_ms = 0;
    return bytes_get_u16(at + 4) == ENTRY_VERSION ? read_offset(r) : HF_OK;
}

int entry_open(struct slice bytes, struct entry_reader *r)
{
    return read_header(bytes, r, true);
}

int entry_peek(struct slice bytes, struct entry_reader *r)
{
    return read_header(bytes, r, false);
}

int entry_next(struct entry_reader *r, struct command *c)
{
    const uint8_t *at = r->rest.data;
    uint32_t len;
    uint8_t actor_len;

    CHECK(r->count > 0);
    if (r->rest.len < 4) {
        return HF_E_CORRUPT;
    }
    len = bytes_get_u32(at);
    if (len > r->rest.len - 4 || len < COMMAND_HEADER_BYTES) {
        return HF_E_CORRUPT;
    }
    at += 4;
    if (at[1] != COMMAND_VERSION) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    actor_len = at[3];
    if (actor_len > LIMIT_ACTOR || actor_len > len - COMMAND_HEADER_BYTES) {
        return HF_E_CORRUPT;
    }
    c->type = at[0];
    c->records = 0;
    c->random = bytes_get_u64(at + 4);
    c->actor = slice_of(at + COMMAND_HEADER_BYTES, actor_len);
    c->body = slice_of(at + COMMAND_HEADER_BYTES + actor_len,
                       len - COMMAND_HEADER_BYTES - actor_len);
    r->rest = slice_of(at + len, r->rest.len - 4 - len);
    r->count--;
    if (r->count == 0 && r->rest.len != 0) {
        return HF_E_CORRUPT;
    }
    return HF_OK;
}

size_t command_pack_fire(uint32_t limit, const uint32_t *queues, uint32_t count,
                         uint8_t *out, size_t capacity)
{
    CHECK(limit > 0 && limit <= LIMIT_FIRE);
    CHECK(count <= UINT16_MAX);
    CHECK(capacity >= COMMAND_FIRE_BYTES(count));
    bytes_put_u16(out, (uint16_t)count);
    bytes_put_u16(out + 2, (uint16_t)limit);
    for (uint32_t i = 0; i < count; i++) {
        bytes_put_u32(out + COMMAND_FIRE_BYTES(i), queues[i]);
    }
    return COMMAND_FIRE_BYTES(count);
}

int command_unpack_fire(struct slice body, uint32_t *limit, uint32_t *queues,
                        uint32_t capacity, uint32_t *count)
{
    uint32_t n = body.len >= 2 ? bytes_get_u16(body.data) : 0;
    bool has_limit = body.len == COMMAND_FIRE_BYTES(n);
    size_t at = has_limit ? 4 : 2;

    if (body.len < 2 || n > capacity || body.len != at + 4 * (size_t)n) {
        return HF_E_CORRUPT;
    }
    *limit = has_limit ? bytes_get_u16(body.data + 2) : LIMIT_FIRE;
    if (*limit == 0 || *limit > LIMIT_FIRE) {
        return HF_E_CORRUPT;
    }
    for (uint32_t i = 0; i < n; i++) {
        queues[i] = bytes_get_u32(body.data + at + 4 * (size_t)i);
    }
    *count = n;
    return HF_OK;
}

void command_pack_grace(int64_t until_ms, uint8_t out[8])
{
    bytes_put_i64(out, until_ms);
}

void command_pack_grace_with_gap(int64_t until_ms, int64_t gap_ms, uint8_t out[16])
{
    command_pack_grace(until_ms, out);
    bytes_put_i64(out + 8, gap_ms);
}

int command_unpack_grace(struct slice body, int64_t *until_ms, int64_t *gap_ms)
{
    if (body.len != 8 && body.len != 16) {
        return HF_E_CORRUPT;
    }
    *until_ms = bytes_get_i64(body.data);
    *gap_ms = body.len == 16 ? bytes_get_i64(body.data + 8) : 0;
    return HF_OK;
}

void command_pack_level(uint32_t level, uint8_t out[4])
{
    bytes_put_u32(out, level);
}

int command_unpack_level(struct slice body, uint32_t *level)
{
    if (body.len != 4 || bytes_get_u32(body.data) == 0) {
        return HF_E_CORRUPT;
    }
    *level = bytes_get_u32(body.data);
    return HF_OK;
}
