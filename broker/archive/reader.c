/* reader.c: see reader.h. */
#include "broker/archive/reader.h"

#include "broker/archive/files.h"
#include "proto/bytes.h"
#include "proto/status.h"

#define WINDOW_BYTES (1u << 20)

/* The part of the file that is in memory. */
struct window {
    struct op_buffer bytes;
    uint64_t offset;
};

/* HF_E_CORRUPT: the file ends before these bytes do. */
static int window_get(struct window *w, const struct archive_reading *r,
                      uint64_t offset, uint32_t len, struct slice *out)
{
    if (offset > r->bytes || len > r->bytes - offset) {
        return HF_E_CORRUPT;
    }
    if (offset < w->offset || offset + len > w->offset + w->bytes.len) {
        uint64_t wanted = len > WINDOW_BYTES ? len : WINDOW_BYTES;

        wanted = wanted < r->bytes - offset ? wanted : r->bytes - offset;
        w->bytes.len = 0;
        if (op_buffer_reserve(&w->bytes, wanted) == NULL) {
            return HF_E_MEMORY_LOW;
        }
        if (!archive_read_at(r->fd, w->bytes.data, wanted, offset)) {
            return HF_E_IO;
        }
        w->bytes.len = wanted;
        w->offset = offset;
    }
    *out = slice_of(w->bytes.data + (offset - w->offset), len);
    return HF_OK;
}

static int record_at(struct window *w, const struct archive_reading *r, uint64_t offset,
                     struct archive_record *record)
{
    struct slice bytes;
    int rc = window_get(w, r, offset, ARCHIVE_RECORD_BYTES, &bytes);

    if (rc == HF_OK) {
        rc = window_get(w, r, offset, archive_record_length(bytes.data), &bytes);
    }
    return rc != HF_OK || archive_record_decode(&r->header, offset, bytes, record)
               ? rc
               : HF_E_CORRUPT;
}

static bool follows(const struct archive_reading *r,
                    const struct archive_record *record)
{
    return record->previous_sum == r->end.sum &&
           (record->type == ARCHIVE_BASE ||
            record->index == r->end.index + (record->type == ARCHIVE_ENTRY));
}

static void take(struct archive_reading *r, const struct archive_record *record)
{
    r->offset += ARCHIVE_RECORD_BYTES + (uint64_t)record->payload.len;
    r->end.sum = record->sum;
    if (record->type == ARCHIVE_ENTRY) {
        r->end.index = record->index;
        r->end.term = record->value;
    } else if (record->type != ARCHIVE_BASE) {
        r->complete_ms = (int64_t)record->value;
    }
    if (record->type == ARCHIVE_MARK) {
        r->marked_offset = r->offset;
        r->marked = r->end;
    }
}

/* The bytes at r->offset are bad. HF_OK: no mark follows them, so they are a torn write. */
static int judge_tail(struct window *w, const struct archive_reading *r)
{
    for (uint64_t offset = r->offset; offset + ARCHIVE_RECORD_BYTES <= r->bytes;
         offset++) {
        struct archive_record record;
        struct slice bytes;
        int rc = window_get(w, r, offset, ARCHIVE_RECORD_BYTES, &bytes);

        if (rc != HF_OK) {
            return rc;
        }
        if (archive_record_decode(&r->header, offset, bytes, &record) &&
            record.type == ARCHIVE_MARK) {
            return HF_E_CORRUPT;
        }
    }
    return HF_OK;
}

static int read_all(struct window *w, struct archive_reading *r)
{
    for (;;) {
        struct archive_record record;
        int rc = record_at(w, r, r->offset, &record);

        if (rc != HF_OK) {
            return rc == HF_E_CORRUPT && r->open ? judge_tail(w, r) : rc;
        }
        if (!follows(r, &record)) {
            return HF_E_CORRUPT;
        }
        take(r, &record);
        rc = r->visit != NULL ? r->visit(r->ctx, &record) : HF_OK;
        if (rc != HF_OK) {
            r->visitor_ended = true;
            return rc;
        }
        if (record.type == ARCHIVE_END) {
            return r->offset == r->bytes ? HF_OK : HF_E_CORRUPT;
        }
    }
}

int archive_read_records(struct archive_reading *r)
{
    const struct archive_header *h = &r->header;
    struct window w = {0};
    int rc;

    r->offset = r->marked_offset = h->bytes;
    r->end = r->marked = (struct archive_position){
        .index = h->first - 1,
        .term = h->previous.index + 1 == h->first ? h->previous.term : 0,
        .sum = h->sum,
    };
    r->complete_ms = 0;
    r->visitor_ended = false;
    rc = read_all(&w, r);
    op_buffer_done(&w.bytes);
    return rc;
}
