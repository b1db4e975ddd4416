/* import.c: read a stream (stream.h) into a new state directory, or only check it.
 *
 * The state is built in `dir`.new, and renamed when it is complete and synced. A first run only
 * appends. A run after an interrupted one merges: it walks the stream and the store together, and
 * deletes each record that the stream neither sends nor keeps. Either way, the store ends up with
 * exactly the records of the last stream's state. */
#include "raftlog/image/stream.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/later_version.h"
#include "raftlog/image/delta.h"
#include "raftlog/image/digest.h"
#include "raftlog/image/shape.h"
#include "raftlog/level.h"
#include "raftlog/machine/state.h"
#include "raftlog/raftlog.h"
#include "raftlog/store/key_order.h"
#include "raftlog/store/page_cache.h"
#include "raftlog/store/roots.h"
#include "raftlog/machine/frozen/owner.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define DELETES_PER_TRIM 512u

struct import {
    char dir[4096];
    char staging[4096];
    bool path_too_long;
    struct store *store; /* NULL: the stream is only checked */
    uint64_t kept_bytes;
    bool may_have_fragments;
    bool summarized; /* the store has not changed since its summary */
    const struct raftlog_progress *progress; /* may be NULL */

    /* Of one run. */
    int fd;
    bool merging;
    bool too_old;
    bool truncated;
    uint64_t index;
    uint64_t term;
    uint32_t level;
    uint32_t trees; /* in the stream */
    uint32_t crc;
    uint64_t counts[STORE_TREES];
    uint64_t cached_bytes;
    uint8_t *chunk;
    /* The position in the stream: everything up to this key is final. */
    uint32_t tree;
    uint32_t last_len; /* 0: at the start of the tree */
    uint8_t last_key[STORE_KEY_MAX + 1];
    /* Without a store. */
    struct body_check *check;
    uint64_t digest;
    bool has_frozen; /* the stream has a frozen queue */
    uint32_t summed; /* trees that are in the digest */
};

static int read_all(struct import *i, uint8_t *data, size_t len)
{
    while (len > 0) {
        ssize_t n = read(i->fd, data, len);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return HF_E_IO;
        }
        if (n == 0) {
            i->truncated = true;
            return HF_E_CORRUPT;
        }
        data += n;
        len -= (size_t)n;
    }
    return HF_OK;
}

static int import_header(struct import *i)
{
    uint8_t at[STREAM_HEADER_BYTES];
    uint32_t level;
    uint32_t state_version;
    int rc = read_all(i, at, sizeof at);

    if (rc != HF_OK) {
        return rc;
    }
    if (bytes_get_u32(at) != STREAM_MAGIC ||
        bytes_get_u32(at + 36) != crc32c(0, at, 36)) {
        return HF_E_CORRUPT;
    }
    level = bytes_get_u32(at + 4);
    i->trees = bytes_get_u16(at + 26);
    state_version = bytes_get_u32(at + 28);
    if (level > LEVEL_HIGHEST || i->trees > STORE_TREES ||
        state_version > STATE_VERSION) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (level < LEVEL_LOWEST || state_version < STATE_VERSION_FIRST) {
        i->too_old = true;
        return HF_E_UNSUPPORTED;
    }
    i->level = level;
    i->index = bytes_get_u64(at + 8);
    i->term = bytes_get_u64(at + 16);
    return HF_OK;
}

/* ---- records ---- */

static bool is_next(const struct import *i, uint32_t tree, struct slice key)
{
    return key.len > 0 && key.len <= STORE_KEY_MAX && tree < i->trees &&
           (tree == i->tree ? key_order(key, slice_of(i->last_key, i->last_len)) > 0
                            : tree > i->tree);
}

static void move_to(struct import *i, uint32_t tree, struct slice key)
{
    CHECK(key.len <= STORE_KEY_MAX);
    i->tree = tree;
    i->last_len = key.len;
    memcpy(i->last_key, key.data, key.len);
}

/* Delete the records after the position in its tree, up to but without `before`. An empty key
 * stands for the end of the tree. */
static int delete_in_tree(struct import *i, struct slice before)
{
    enum store_tree tree = (enum store_tree)i->tree;
    struct slice from = slice_of(i->last_key, i->last_len + 1);
    struct slice key;
    struct slice value;

    i->last_key[i->last_len] = 0; /* the next possible key */
    for (uint32_t n = 1; store_seek(i->store, tree, from, &key, &value) &&
                         (before.len == 0 || key_order(key, before) < 0);
         n++) {
        store_drop(i->store, tree);
        if (n % DELETES_PER_TRIM == 0) {
            (void)store_trim(i->store); /* a failure sticks */
        }
    }
    return store_status(i->store);
}

/* Delete what an earlier run left between the position and this key. */
static int delete_before(struct import *i, uint32_t tree, struct slice key)
{
    int rc = HF_OK;

    while (i->tree < tree && rc == HF_OK) {
        rc = delete_in_tree(i, slice_text(""));
        move_to(i, i->tree + 1, slice_text(""));
    }
    return rc == HF_OK && tree < STORE_TREES ? delete_in_tree(i, key) : rc;
}

static int keep_records(struct import *i, uint32_t tree, struct slice first,
                        struct slice last)
{
    int rc;

    if (!i->summarized || !is_next(i, tree, first) || last.len > STORE_KEY_MAX ||
        key_order(first, last) > 0) {
        return HF_E_CORRUPT;
    }
    rc = delete_before(i, tree, first);
    move_to(i, tree, last);
    return rc;
}

static int store_record(struct import *i, const struct stream_record *r)
{
    uint8_t *space;

    if (bytes_are_zero(r->key.data, r->key.len)) {
        return HF_E_CORRUPT; /* the key of a sentinel */
    }
    if (i->merging) {
        (void)delete_before(i, r->tree, r->key); /* a failure sticks */
    }
    space = store_put_space(i->store, (enum store_tree)r->tree, r->key, r->value.len,
                            !i->merging);
    if (space == NULL) {
        return store_status(i->store);
    }
    memcpy(space, r->value.data, r->value.len);
    return HF_OK;
}

/* The digest, as sum_trees of digest.c computes it. */
static int sum_record(struct import *i, const struct stream_record *r)
{
    for (; i->summed <= r->tree; i->summed++) {
        if (i->summed == r->tree || i->summed < STORE_TREES_FIRST) {
            i->digest = digest_tree(i->digest, (enum store_tree)i->summed);
        }
    }
    body_check_record(i->check, (enum store_tree)r->tree, r->key, r->value);
    i->digest = digest_record(i->digest, r->key, r->value);
    return HF_OK;
}

/* A stream has the queues before their indexes. Without a store, it is only known whether any of them
 * is frozen. */
static bool is_of_frozen_queue(struct import *i, enum store_tree tree, struct slice key)
{
    uint8_t number[4];
    struct slice hot;

    if (i->store == NULL) {
        return i->has_frozen;
    }
    bytes_put_u32(number, owner_of_index_key(tree, key));
    return store_get(i->store, TREE_QUEUE, slice_of(number, sizeof number), &hot) &&
           queue_record_is_frozen(hot);
}

static bool is_sound(struct import *i, const struct stream_record *r)
{
    const enum store_tree tree = (enum store_tree)r->tree;

    i->has_frozen |= tree == TREE_QUEUE && queue_record_is_frozen(r->value);
    return shape_is_sound(tree, r->key, r->value) ||
           (shape_is_sound_if_frozen(tree, r->key) &&
            is_of_frozen_queue(i, tree, r->key));
}

static int import_record(struct import *i, const struct stream_record *r)
{
    int rc;

    if ((r->tree & STREAM_KEEP) != 0) {
        return keep_records(i, r->tree & ~STREAM_KEEP, r->key, r->value);
    }
    if (!is_next(i, r->tree, r->key) || !is_sound(i, r)) {
        return HF_E_CORRUPT;
    }
    rc = i->store != NULL ? store_record(i, r) : sum_record(i, r);
    move_to(i, r->tree, r->key);
    i->counts[r->tree]++;
    return rc;
}

static int import_records(struct import *i, uint32_t len)
{
    struct bytes_reader in = {.data = i->chunk, .len = len};
    int rc = HF_OK;

    while (rc == HF_OK && in.at < in.len) {
        struct stream_record r;

        rc = stream_record_read(&in, &r) ? import_record(i, &r) : HF_E_CORRUPT;
    }
    return rc == HF_OK && i->store != NULL ? store_trim(i->store) : rc;
}

/* ---- the stream ---- */

/* Delete the rest of what an earlier run left, and count what the store holds then. */
static int finish_merge(struct import *i)
{
    struct store_view *view = NULL;
    int rc = delete_before(i, STORE_TREES, slice_text(""));

    if (rc == HF_OK) {
        rc = store_commit(i->store);
    }
    if (rc == HF_OK) {
        rc = store_view_open(i->store, &view);
    }
    for (uint32_t tree = 0; tree < STORE_TREES && rc == HF_OK; tree++) {
        rc = store_view_count(view, (enum store_tree)tree, &i->counts[tree]);
    }
    store_view_close(view);
    return rc;
}

static int import_trailer(struct import *i)
{
    uint8_t at[8 * STREAM_TREES_MAX + 4];
    size_t len = 8 * (size_t)i->trees;
    int rc = read_all(i, at, len + 4);

    if (rc != HF_OK) {
        return rc;
    }
    if (bytes_get_u32(at + len) != crc32c(i->crc, at, len)) {
        return HF_E_CORRUPT;
    }
    rc = i->merging ? finish_merge(i) : HF_OK;
    for (uint32_t tree = 0; tree < i->trees && rc == HF_OK; tree++) {
        if (bytes_get_u64(at + 8 * (size_t)tree) != i->counts[tree]) {
            rc = HF_E_CORRUPT;
        }
    }
    return rc;
}

static void report_position(const struct import *i, bool at_end)
{
    struct stat file;

    if (i->progress != NULL && fstat(i->fd, &file) == 0) {
        off_t position = at_end ? file.st_size : lseek(i->fd, 0, SEEK_CUR);

        i->progress->report(i->progress->ctx, (uint64_t)position,
                            (uint64_t)file.st_size);
    }
}

/* The stream is read once, and the new state is not read before it is complete. */
static int drop_cached(struct import *i)
{
    off_t position = lseek(i->fd, 0, SEEK_CUR);

    if (position > 0) { /* a pipe has none */
        page_cache_drop_read(i->fd, (uint64_t)position);
    }
    return i->store != NULL ? store_evict(i->store) : HF_OK;
}

static int import_chunks(struct import *i)
{
    for (;;) {
        uint8_t head[8];
        uint32_t len;
        int rc = read_all(i, head, 4);

        if (rc != HF_OK) {
            return rc;
        }
        len = bytes_get_u32(head);
        report_position(i, len == 0);
        if (len == 0) {
            return import_trailer(i);
        }
        if (len > STREAM_CHUNK_MAX) {
            return HF_E_CORRUPT;
        }
        rc = read_all(i, head + 4, 4);
        if (rc == HF_OK) {
            rc = read_all(i, i->chunk, len);
        }
        if (rc != HF_OK) {
            return rc;
        }
        i->crc = crc32c(i->crc, i->chunk, len);
        if (bytes_get_u32(head + 4) != i->crc) {
            return HF_E_CORRUPT;
        }
        rc = import_records(i, len);
        if (rc == HF_OK && page_cache_is_due(&i->cached_bytes, len)) {
            rc = drop_cached(i);
        }
        if (rc != HF_OK) {
            return rc;
        }
    }
}

/* The checkpoint makes the staged state durable, and the rename gives it its name. */
static int import_seal(struct import *i)
{
    struct store_pin *pin = NULL;
    int rc = store_commit(i->store);

    if (rc == HF_OK) {
        rc = store_pin(i->store, &pin);
    }
    if (rc == HF_OK) {
        rc = store_checkpoint(pin, i->index, i->term);
    }
    store_pin_drop(pin);
    if (rc == HF_OK && rename(i->staging, i->dir) != 0) {
        rc = HF_E_IO;
    }
    return rc == HF_OK ? roots_sync_parent(i->dir) : rc;
}

/* An older release may open a state of a lower level, so that cannot be merged into fragments. After
 * the failure, the next run begins with an empty store. */
static int choose_layout(struct import *i)
{
    if (i->level < STORE_FRAGMENTS_LEVEL) {
        return i->may_have_fragments ? HF_E_CONFLICT : HF_OK;
    }
    i->may_have_fragments = true;
    store_allow_fragments(i->store);
    return HF_OK;
}

static int import_stream(struct import *i, char *why, size_t size)
{
    int rc;

    i->merging = i->store != NULL;
    i->truncated = false;
    i->crc = i->tree = i->last_len = 0;
    memset(i->counts, 0, sizeof i->counts);
    i->chunk = malloc(STREAM_CHUNK_MAX);
    rc = i->chunk != NULL ? import_header(i) : HF_E_MEMORY_LOW;
    if (rc == HF_OK && !i->merging) {
        rc = store_create(i->staging, 0, &i->store, why, size);
    }
    if (rc == HF_OK) {
        rc = choose_layout(i);
    }
    if (rc == HF_OK) {
        rc = import_chunks(i);
    }
    free(i->chunk);
    i->chunk = NULL;
    i->summarized = false;
    return rc == HF_OK ? import_seal(i) : rc;
}

/* ---- the directory ---- */

static int make_staging(const struct import *i, char *why, size_t size)
{
    int rc;

    if (i->path_too_long) {
        (void)snprintf(why, size, "state directory: the path is too long");
        return HF_E_INVALID_ARGUMENT;
    }
    if (access(i->dir, F_OK) == 0) {
        (void)snprintf(why, size, "state in %s: it already exists: remove it first",
                       i->dir);
        return HF_E_CONFLICT;
    }
    rc = roots_remove(i->staging); /* of a process that was interrupted */
    if (rc == HF_OK && mkdir(i->staging, 0700) != 0) {
        rc = errno == ENOSPC ? HF_E_NO_SPACE : HF_E_IO;
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size,
                       "state in %s: cannot be created: check owner and permissions",
                       i->staging);
    }
    return rc;
}

static void close_staging(struct import *i)
{
    store_close(i->store);
    i->store = NULL;
    i->kept_bytes = 0;
    i->may_have_fragments = false;
    (void)roots_remove(i->staging); /* a later import would remove it too */
}

struct import *import_new(const char *dir)
{
    struct import *i = calloc(1, sizeof *i);

    if (i != NULL) {
        int n = snprintf(i->staging, sizeof i->staging, "%s.new", dir);

        i->path_too_long = n < 0 || (size_t)n >= sizeof i->staging;
        (void)snprintf(i->dir, sizeof i->dir, "%s", dir);
    }
    return i;
}

int import_run(struct import *i, int fd, uint64_t *index, uint64_t *term, char *why,
               size_t size)
{
    int rc = i->store == NULL ? make_staging(i, why, size) : HF_OK;

    if (rc != HF_OK) {
        return rc;
    }
    i->fd = fd;
    rc = import_stream(i, why, size);
    if (rc == HF_OK) {
        *index = i->index;
        *term = i->term;
    } else {
        (void)snprintf(why, size, "state stream into %s: %s", i->dir,
                       rc == HF_E_CORRUPT
                           ? "it is damaged or truncated: transfer it again"
                       : rc == HF_E_VERSION_UNSUPPORTED ? LATER_VERSION
                       : i->too_old                     ? EARLIER_VERSION
                                                        : status_text(rc));
    }
    /* A write transaction must end on the thread that began it. */
    if (i->truncated && i->store != NULL && store_commit(i->store) == HF_OK) {
        i->kept_bytes = store_used_bytes(i->store);
    } else {
        close_staging(i);
    }
    return i->truncated ? HF_E_CLOSED : rc;
}

uint64_t import_kept_bytes(const struct import *i)
{
    return i->kept_bytes;
}

int import_summarize(struct import *i, const atomic_bool *stop, struct op_buffer *out)
{
    struct store_view *view = NULL;
    int rc;

    CHECK(i->store != NULL);
    rc = store_view_open(i->store, &view);
    if (rc == HF_OK) {
        rc = delta_summarize(view, i->kept_bytes, stop, out);
    }
    store_view_close(view);
    i->summarized = rc == HF_OK;
    return rc;
}

void import_free(struct import *i)
{
    if (i != NULL && i->store != NULL) {
        close_staging(i);
    }
    free(i);
}

/* ---- from a file ---- */

int machine_import(int fd, const char *dir, uint64_t *index, uint64_t *term, char *why,
                   size_t size)
{
    return machine_import_reporting(fd, dir, NULL, index, term, why, size);
}

int machine_import_reporting(int fd, const char *dir,
                             const struct raftlog_progress *progress, uint64_t *index,
                             uint64_t *term, char *why, size_t size)
{
    struct import *i = import_new(dir);
    int rc;

    if (i == NULL) {
        (void)snprintf(why, size, "state stream into %s: out of memory", dir);
        return HF_E_MEMORY_LOW;
    }
    i->progress = progress;
    rc = import_run(i, fd, index, term, why, size);
    import_free(i);
    return rc == HF_E_CLOSED ? HF_E_CORRUPT : rc;
}

int import_check(int fd, const struct raftlog_progress *progress,
                 struct body_check *check, uint64_t *index, uint64_t *term,
                 uint64_t *digest)
{
    struct import i = {.fd = fd, .progress = progress, .check = check};
    int rc;

    i.chunk = malloc(STREAM_CHUNK_MAX);
    rc = i.chunk != NULL ? import_header(&i) : HF_E_MEMORY_LOW;
    if (rc == HF_OK) {
        rc = import_chunks(&i);
    }
    free(i.chunk);
    for (; rc == HF_OK && i.summed < STORE_TREES_FIRST; i.summed++) {
        i.digest = digest_tree(i.digest, (enum store_tree)i.summed);
    }
    *index = i.index;
    *term = i.term;
    *digest = i.digest;
    return rc == HF_OK ? body_check_finish(check) : rc;
}
