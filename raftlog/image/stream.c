/* stream.c: export the state as a stream of records; see stream.h. */
#include "raftlog/image/stream.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/planted.h"
#include "raftlog/image/delta.h"
#include "raftlog/image/digest.h"
#include "raftlog/machine/state.h"
#include "raftlog/store/page_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

struct export
{
    struct store_view *view;
    uint64_t index;
    uint64_t term;
    uint32_t level;
    uint16_t shard;
    uint32_t trees; /* in the stream */
    struct body_check *check; /* `own_check`, unless the caller has lent one. */
    struct body_check own_check;

    /* While running. */
    const struct export_target *target;
    struct delta *delta; /* NULL without a summary */
    struct bytes_writer chunk;
    size_t chunk_bytes; /* at which it is full */
    bool digests;
    uint32_t crc;
    uint8_t tree;
    uint64_t digest;
    uint64_t counts[STORE_TREES];
};

int machine_export_begin(struct machine *m, struct export **out)
{
    struct export *e;
    int rc = machine_is_in_entry(m) ? HF_E_CONFLICT : machine_commit(m);

    if (rc != HF_OK) {
        return rc;
    }
    e = calloc(1, sizeof *e);
    if (e == NULL) {
        return HF_E_MEMORY_LOW;
    }
    rc = store_view_open(m->store, &e->view);
    if (rc != HF_OK) {
        free(e);
        return rc;
    }
    e->check = &e->own_check;
    e->index = m->applied;
    e->term = m->term;
    e->level = m->level;
    e->shard = m->shard;
    e->trees = STORE_TREES;
    while (!store_view_has(e->view, (enum store_tree)(e->trees - 1))) {
        e->trees--;
    }
    *out = e;
    return HF_OK;
}

void export_use_check(struct export *e, struct body_check *check)
{
    e->check = check;
}

uint64_t export_index(const struct export *e)
{
    return e->index;
}

uint64_t export_term(const struct export *e)
{
    return e->term;
}

uint32_t export_level(const struct export *e)
{
    return e->level;
}

uint32_t export_trees(const struct export *e)
{
    return e->trees;
}

uint64_t export_digest(const struct export *e)
{
    return e->digest;
}

void machine_export_end(struct machine *m, struct export *e)
{
    (void)m; /* the view belongs to its store */
    store_view_close(e->view);
    free(e);
}

static int emit(const struct export *e, const uint8_t *data, size_t len)
{
    return e->target->write(e->target->ctx, data, len);
}

static int chunk_flush(struct export *e)
{
    uint8_t head[8];
    int rc;

    if (e->chunk.len == 0) {
        return HF_OK;
    }
    e->crc = crc32c(e->crc, e->chunk.data, e->chunk.len);
    bytes_put_u32(head, (uint32_t)e->chunk.len);
    bytes_put_u32(head + 4, e->crc);
    rc = emit(e, head, sizeof head);
    if (rc == HF_OK) {
        rc = emit(e, e->chunk.data, e->chunk.len);
    }
    e->chunk.len = 0;
    return rc;
}

static int chunk_add(void *ctx, const struct stream_record *record)
{
    struct export *e = ctx;
    int rc = e->chunk.len + stream_record_bytes(record) > STREAM_CHUNK_MAX ? chunk_flush(e)
                                                                           : HF_OK;

    if (rc != HF_OK) {
        return rc;
    }
    stream_record_write(&e->chunk, record);
    CHECK(!e->chunk.failed);
    return e->chunk.len < e->chunk_bytes ? HF_OK : chunk_flush(e);
}

static int export_record(void *ctx, struct slice key, struct slice value)
{
    struct export *e = ctx;
    struct stream_record record = {e->tree, key, value};

    if (key.len > STORE_KEY_MAX || stream_record_bytes(&record) > STREAM_RECORD_MAX) {
        return HF_E_CORRUPT; /* no record is that long */
    }
    if (e->target->stop != NULL && *e->target->stop) {
        return HF_E_CLOSED;
    }
    body_check_record(e->check, (enum store_tree)e->tree, key, value);
    if (id_set_count(&e->check->damaged) > 0) {
        return HF_OK;
    }
    e->counts[e->tree]++;
    if (e->digests) {
        e->digest = digest_record(e->digest, key, value);
    }
    return e->delta != NULL ? delta_add(e->delta, &record) : chunk_add(e, &record);
}

static int export_header(const struct export *e)
{
    uint8_t at[STREAM_HEADER_BYTES] = {0};

    bytes_put_u32(at, STREAM_MAGIC);
    bytes_put_u32(at + 4, e->level);
    bytes_put_u64(at + 8, e->index);
    bytes_put_u64(at + 16, e->term);
    bytes_put_u16(at + 24, e->shard);
    bytes_put_u16(at + 26, (uint16_t)e->trees);
    bytes_put_u32(at + 28, STATE_VERSION);
    bytes_put_u32(at + 36, crc32c(0, at, 36));
    return emit(e, at, sizeof at);
}

static int export_trailer(const struct export *e)
{
    uint8_t at[4 + 8 * STORE_TREES + 4] = {0};
    size_t len = 8 * (size_t)e->trees;

    for (uint32_t i = 0; i < e->trees; i++) {
        bytes_put_u64(at + 4 + 8 * (size_t)i, e->counts[i]);
    }
    bytes_put_u32(at + 4 + len, crc32c(e->crc, at + 4, len));
    return emit(e, at, 4 + len + 4);
}

static int export_all(struct export *e)
{
    int rc = export_header(e);

    for (uint32_t tree = 0; tree < e->trees && rc == HF_OK; tree++) {
        if (PLANTED(stream_short) && tree == TREE_SENT) {
            continue;
        }
        e->tree = (uint8_t)tree;
        if (store_view_has(e->view, (enum store_tree)tree)) {
            e->digest = digest_tree(e->digest, (enum store_tree)tree);
        }
        rc = store_view_each(e->view, (enum store_tree)tree, export_record, e);
        if (rc == HF_OK && tree == TREE_BLOB) {
            rc = body_check_finish(e->check);
            rc = id_set_count(&e->check->damaged) > 0 ? HF_E_CORRUPT : rc;
        }
    }
    if (rc == HF_OK && e->delta != NULL) {
        rc = delta_finish(e->delta);
    }
    if (rc == HF_OK) {
        rc = chunk_flush(e);
    }
    return rc == HF_OK ? export_trailer(e) : rc;
}

static int export_to(struct export *e, const struct export_target *target, bool digests)
{
    bool skips = target->summary.len > 0;
    int rc;

    e->target = target;
    e->digests = digests;
    e->chunk_bytes = target->chunk_bytes > 0 && target->chunk_bytes < STREAM_CHUNK_BYTES
                         ? target->chunk_bytes
                         : STREAM_CHUNK_BYTES;
    e->crc = 0;
    e->digest = 0;
    memset(e->counts, 0, sizeof e->counts);
    e->chunk = (struct bytes_writer){.data = malloc(STREAM_CHUNK_MAX),
                                     .capacity = STREAM_CHUNK_MAX};
    e->delta =
        skips ? delta_new(target->summary, target->skipped_bytes, chunk_add, e) : NULL;
    rc = e->chunk.data == NULL || (skips && e->delta == NULL) ? HF_E_MEMORY_LOW
                                                              : export_all(e);
    body_check_done(&e->own_check);
    delta_free(e->delta);
    free(e->chunk.data);
    e->target = NULL;
    return rc;
}

int export_send(struct export *e, const struct export_target *target)
{
    return export_to(e, target, false);
}

int stream_file_write(void *file, const uint8_t *data, size_t len)
{
    struct stream_file *f = file;
    int error = page_cache_write(f->fd, data, len, &f->cached_bytes);

    return error == 0                           ? HF_OK
           : error == ENOSPC || error == EDQUOT ? HF_E_NO_SPACE
                                                : HF_E_IO;
}

int export_run(struct export *e, int fd, const atomic_bool *stop)
{
    struct stream_file file = {.fd = fd};
    struct export_target target = {.write = stream_file_write, .ctx = &file, .stop = stop};

    return export_to(e, &target, true);
}
