/* delta.c: see delta.h. */
#include "raftlog/image/delta.h"

#include "proto/check.h"
#include "proto/planted.h"
#include "proto/secret.h"
#include "raftlog/store/key_order.h"

#include <stdlib.h>

#define HASH_BYTES 16u
/* A range ends with the record that fills it. One changed record costs its whole range. */
#define RANGE_BYTES_MIN (4u << 10)
#define RANGE_BYTES_MAX (4u << 20)
#define RANGE_CAPACITY  (RANGE_BYTES_MAX + STREAM_RECORD_MAX)
/* This many ranges fit into a summary, even with the longest keys that messages have. */
#define RANGES_WANTED 180000u

struct key {
    uint32_t len;
    uint8_t data[STORE_KEY_MAX];
};

static void key_set(struct key *to, struct slice from)
{
    CHECK(from.data != NULL);
    CHECK(from.len <= sizeof to->data);
    memcpy(to->data, from.data, from.len);
    to->len = from.len;
}

static void hash_records(const struct bytes_writer *records,
                         uint8_t out[SECRET_HASH_BYTES])
{
    CHECK(!records->failed);
    secret_hash(slice_of(records->data, records->len), out);
}

/* ---- the receiver ---- */

struct summarizer {
    const atomic_bool *stop;
    struct op_buffer *out;
    size_t range_bytes;
    uint8_t tree;
    /* The encoded records of the range that is being filled. */
    struct bytes_writer records;
    struct key last;
};

/* HF_E_TOO_LARGE: the summary is full. */
static int summarize_range(struct summarizer *s)
{
    uint8_t entry[6 + STORE_KEY_MAX + HASH_BYTES];
    struct bytes_writer w = {.data = entry, .capacity = sizeof entry};
    uint8_t hash[SECRET_HASH_BYTES];

    if (s->records.len == 0) {
        return HF_OK;
    }
    hash_records(&s->records, hash);
    bytes_write_u8(&w, s->tree);
    bytes_write_u32(&w, (uint32_t)s->records.len);
    bytes_write_u8(&w, (uint8_t)s->last.len);
    bytes_write(&w, s->last.data, s->last.len);
    bytes_write(&w, hash, HASH_BYTES);
    s->records.len = 0;
    if (s->out->len + w.len > DELTA_SUMMARY_MAX) {
        return HF_E_TOO_LARGE;
    }
    op_buffer_append(s->out, entry, w.len);
    return s->out->failed ? HF_E_MEMORY_LOW : HF_OK;
}

static int summarize_record(void *ctx, struct slice key, struct slice value)
{
    struct summarizer *s = ctx;
    struct stream_record record = {s->tree, key, value};

    if (key.len > STORE_KEY_MAX || stream_record_bytes(&record) > STREAM_RECORD_MAX) {
        return HF_E_CORRUPT;
    }
    if (s->stop != NULL && *s->stop) {
        return HF_E_CLOSED;
    }
    stream_record_write(&s->records, &record);
    key_set(&s->last, key);
    return s->records.len < s->range_bytes ? HF_OK : summarize_range(s);
}

int delta_summarize(struct store_view *view, uint64_t state_bytes,
                    const atomic_bool *stop, struct op_buffer *out)
{
    uint64_t range_bytes = state_bytes / RANGES_WANTED;
    struct summarizer s = {
        .stop = stop,
        .out = out,
        .range_bytes = range_bytes < RANGE_BYTES_MIN   ? RANGE_BYTES_MIN
                       : range_bytes > RANGE_BYTES_MAX ? RANGE_BYTES_MAX
                                                       : range_bytes,
        .records = {.data = malloc(RANGE_CAPACITY), .capacity = RANGE_CAPACITY},
    };
    int rc = s.records.data == NULL ? HF_E_MEMORY_LOW : HF_OK;

    CHECK(out->len == 0);
    for (; s.tree < STORE_TREES && rc == HF_OK; s.tree++) {
        rc = store_view_each(view, (enum store_tree)s.tree, summarize_record, &s);
        if (rc == HF_OK) {
            rc = summarize_range(&s);
        }
    }
    free(s.records.data);
    return rc == HF_E_TOO_LARGE ? HF_OK : rc;
}

/* ---- the sender ---- */

struct range {
    bool valid; /* false after the end of the summary */
    uint8_t tree;
    uint32_t bytes;
    struct slice last;
    const uint8_t *hash;
};

struct delta {
    struct bytes_reader summary;
    _Atomic uint64_t *skipped_bytes;
    delta_emit_fn emit;
    void *ctx;

    /* The sender's records in this range wait until it is known whether they differ. */
    struct range range;
    struct bytes_writer records;
    bool differs;

    /* Consecutive equal ranges become one STREAM_KEEP record. None is pending while keep_first is
     * empty. */
    uint8_t keep_tree;
    struct key keep_first;
    struct slice keep_last;
};

static void next_range(struct delta *d)
{
    struct range *r = &d->range;

    CHECK(d->records.len == 0);
    r->tree = bytes_read_u8(&d->summary);
    r->bytes = bytes_read_u32(&d->summary);
    r->last.len = bytes_read_u8(&d->summary);
    r->last.data = bytes_take(&d->summary, r->last.len);
    r->hash = bytes_take(&d->summary, HASH_BYTES);
    r->valid = !d->summary.failed && r->bytes > 0 && r->bytes <= RANGE_CAPACITY;
    d->differs = false;
}

static int emit_keep(struct delta *d)
{
    struct stream_record keep = {
        .tree = d->keep_tree | STREAM_KEEP,
        .key = slice_of(d->keep_first.data, d->keep_first.len),
        .value = d->keep_last,
    };

    d->keep_first.len = 0;
    return keep.key.len == 0 ? HF_OK : d->emit(d->ctx, &keep);
}

/* Emit the pending STREAM_KEEP record, and then the buffered records. */
static int emit_waiting(struct delta *d)
{
    struct bytes_reader in = {.data = d->records.data, .len = d->records.len};
    struct stream_record record;
    int rc = emit_keep(d);

    d->records.len = 0;
    while (rc == HF_OK && stream_record_read(&in, &record)) {
        rc = d->emit(d->ctx, &record);
    }
    return rc;
}

static bool range_is_equal(const struct delta *d)
{
    uint8_t hash[SECRET_HASH_BYTES];

    if (d->differs || d->records.len != d->range.bytes) {
        return false;
    }
    hash_records(&d->records, hash);
    return memcmp(hash, d->range.hash, HASH_BYTES) == 0 ||
           PLANTED(resume_trusts_length);
}

static int keep_range(struct delta *d)
{
    struct bytes_reader in = {.data = d->records.data, .len = d->records.len};
    struct stream_record first;
    int rc = d->keep_tree == d->range.tree ? HF_OK : emit_keep(d);

    CHECK(stream_record_read(&in, &first));
    if (d->keep_first.len == 0) {
        d->keep_tree = d->range.tree;
        key_set(&d->keep_first, first.key);
    }
    d->keep_last = d->range.last;
    *d->skipped_bytes += d->records.len;
    d->records.len = 0;
    return rc;
}

static bool is_after_range(const struct range *range, const struct stream_record *r)
{
    return range->valid && (r->tree == range->tree ? key_order(r->key, range->last) > 0
                                                   : r->tree > range->tree);
}

static int close_range(struct delta *d)
{
    int rc = range_is_equal(d) ? keep_range(d) : emit_waiting(d);

    next_range(d);
    return rc;
}

struct delta *delta_new(struct slice summary, _Atomic uint64_t *skipped_bytes,
                        delta_emit_fn emit, void *ctx)
{
    struct delta *d = malloc(sizeof *d + RANGE_CAPACITY);

    if (d == NULL) {
        return NULL;
    }
    *d = (struct delta){
        .summary = {.data = summary.data, .len = summary.len},
        .skipped_bytes = skipped_bytes,
        .emit = emit,
        .ctx = ctx,
        .records = {.data = (uint8_t *)(d + 1), .capacity = RANGE_CAPACITY},
    };
    next_range(d);
    return d;
}

int delta_add(struct delta *d, const struct stream_record *record)
{
    int rc = HF_OK;

    while (rc == HF_OK && is_after_range(&d->range, record)) {
        rc = close_range(d);
    }
    if (rc != HF_OK) {
        return rc;
    }
    if (d->range.valid && record->tree == d->range.tree && !d->differs) {
        if (d->records.len + stream_record_bytes(record) <= d->range.bytes) {
            stream_record_write(&d->records, record);
            return HF_OK;
        }
        d->differs = true;
    }
    rc = emit_waiting(d);
    return rc == HF_OK ? d->emit(d->ctx, record) : rc;
}

int delta_finish(struct delta *d)
{
    int rc = d->range.valid ? close_range(d) : HF_OK;

    return rc == HF_OK ? emit_keep(d) : rc;
}

void delta_free(struct delta *d)
{
    free(d);
}
