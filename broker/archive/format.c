/* format.c: see format.h. */
#include "broker/archive/format.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/limits.h"
#include "proto/status.h"

#define ARCHIVE_MAGIC 0x48464131u /* "HFA1" */
#define STABLE_BYTES  12u /* Magic, checksum, version and length keep their places. */
#define FIXED_BYTES   52u

void archive_header_encode(struct archive_header *h,
                           const struct archive_origin *origin, struct op_buffer *out)
{
    size_t name = strlen(origin->name);
    size_t addresses = strlen(origin->addresses);
    uint8_t at[ARCHIVE_HEADER_MAX];

    CHECK(h->first > h->previous.index);
    h->bytes = (uint32_t)(FIXED_BYTES + name + addresses);
    bytes_put_u32(at, ARCHIVE_MAGIC);
    bytes_put_u16(at + 8, ARCHIVE_VERSION);
    bytes_put_u16(at + 10, (uint16_t)h->bytes);
    bytes_put_u64(at + 12, h->cluster_id);
    bytes_put_u64(at + 20, h->first);
    bytes_put_u64(at + 28, h->previous.index);
    bytes_put_u64(at + 36, h->previous.term);
    bytes_put_u32(at + 44, h->previous.sum);
    bytes_put_u16(at + 48, (uint16_t)name);
    bytes_put_u16(at + 50, (uint16_t)addresses);
    memcpy(at + FIXED_BYTES, origin->name, name);
    memcpy(at + FIXED_BYTES + name, origin->addresses, addresses);
    h->sum = crc32c(0, at + 8, h->bytes - 8);
    bytes_put_u32(at + 4, h->sum);
    op_buffer_append(out, at, h->bytes);
}

/* The texts are printed, so control characters do not pass. */
static void take_text(char *out, const uint8_t *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        out[i] = text[i] < ' ' || text[i] == 0x7f ? '.' : (char)text[i];
    }
    out[len] = '\0';
}

int archive_header_decode(struct slice bytes, struct archive_header *h,
                          struct archive_origin *origin)
{
    const uint8_t *at = bytes.data;
    uint32_t len = bytes.len >= STABLE_BYTES ? bytes_get_u16(at + 10) : 0;
    size_t name;
    size_t addresses;

    if (len < STABLE_BYTES || len > bytes.len || bytes_get_u32(at) != ARCHIVE_MAGIC ||
        bytes_get_u32(at + 4) != crc32c(0, at + 8, len - 8)) {
        return HF_E_CORRUPT;
    }
    if (bytes_get_u16(at + 8) > ARCHIVE_VERSION) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (bytes_get_u16(at + 8) == 0 || len < FIXED_BYTES) {
        return HF_E_CORRUPT;
    }
    *h = (struct archive_header){
        .cluster_id = bytes_get_u64(at + 12),
        .first = bytes_get_u64(at + 20),
        .previous = {bytes_get_u64(at + 28), bytes_get_u64(at + 36),
                     bytes_get_u32(at + 44)},
        .sum = bytes_get_u32(at + 4),
        .bytes = len,
    };
    name = bytes_get_u16(at + 48);
    addresses = bytes_get_u16(at + 50);
    if (FIXED_BYTES + name + addresses != len || name >= sizeof origin->name ||
        addresses >= sizeof origin->addresses || h->first <= h->previous.index ||
        h->first > INT64_MAX) {
        return HF_E_CORRUPT;
    }
    take_text(origin->name, at + FIXED_BYTES, name);
    take_text(origin->addresses, at + FIXED_BYTES + name, addresses);
    return HF_OK;
}

static uint32_t record_sum(const struct archive_header *h, uint64_t offset,
                           const uint8_t *record, size_t len)
{
    uint8_t place[12];

    bytes_put_u32(place, h->sum);
    bytes_put_u64(place + 4, offset);
    return crc32c(crc32c(0, place, sizeof place), record + 4, len - 4);
}

void archive_record_encode(const struct archive_header *h, uint64_t offset,
                           struct archive_record *r, struct op_buffer *out)
{
    size_t len = ARCHIVE_RECORD_BYTES + (size_t)r->payload.len;
    uint8_t *at = op_buffer_reserve(out, len);

    CHECK(r->payload.len <= ARCHIVE_PAYLOAD_MAX);
    if (at == NULL) {
        return; /* out->failed says so */
    }
    bytes_put_u32(at + 4, r->previous_sum);
    bytes_put_u32(at + 8, r->type);
    bytes_put_u32(at + 12, r->payload.len);
    bytes_put_u64(at + 16, r->index);
    bytes_put_u64(at + 24, r->value);
    if (r->payload.len > 0) {
        memcpy(at + ARCHIVE_RECORD_BYTES, r->payload.data, r->payload.len);
    }
    r->sum = record_sum(h, offset, at, len);
    bytes_put_u32(at, r->sum);
    out->len += len;
}

uint32_t archive_record_length(const uint8_t head[ARCHIVE_RECORD_BYTES])
{
    uint32_t type = bytes_get_u32(head + 8);
    uint32_t len = bytes_get_u32(head + 12);
    bool fits = type == ARCHIVE_ENTRY ? len <= ARCHIVE_PAYLOAD_MAX
                : type == ARCHIVE_END
                    ? len == ARCHIVE_END_BYTES - ARCHIVE_RECORD_BYTES
                    : (type == ARCHIVE_MARK || type == ARCHIVE_BASE) && len == 0;

    return fits ? ARCHIVE_RECORD_BYTES + len : 0;
}

bool archive_record_decode(const struct archive_header *h, uint64_t offset,
                           struct slice bytes, struct archive_record *r)
{
    const uint8_t *at = bytes.data;

    if (bytes.len < ARCHIVE_RECORD_BYTES || archive_record_length(at) != bytes.len ||
        bytes_get_u32(at) != record_sum(h, offset, at, bytes.len)) {
        return false;
    }
    *r = (struct archive_record){
        .type = (enum archive_record_type)bytes_get_u32(at + 8),
        .index = bytes_get_u64(at + 16),
        .value = bytes_get_u64(at + 24),
        .payload =
            slice_of(at + ARCHIVE_RECORD_BYTES, bytes.len - ARCHIVE_RECORD_BYTES),
        .previous_sum = bytes_get_u32(at + 4),
        .sum = bytes_get_u32(at),
    };
    return r->type == ARCHIVE_ENTRY || r->value <= (uint64_t)LIMIT_TIME_MAX_MS;
}
