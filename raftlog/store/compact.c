/* compact.c: see compact.h. */
#include "raftlog/store/compact.h"

#include "proto/check.h"
#include "raftlog/store/store_inside.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define COMMIT_BYTES (1u << 20)
#define TRIM_CHANGES 256u
/* The files are exchanged when at most this many changes and READY_BYTES are left, which is about
 * the work of one commit. */
#define READY_CHANGES 4096u
#define READY_BYTES   (2u << 20)

struct compaction {
    struct store *store;
    /* The copy. After the exchange, this is the former file. */
    struct store *other;
    uint64_t map_bytes;
    uint64_t least_map_bytes;
    /* The keys that the store has changed since the current round began. */
    struct changed_keys noted;

    /* The following members belong to the round that is under way. */
    struct store_view *view;
    struct changed_keys due;
    const atomic_bool *stop;
    unsigned table;

    char dir[STORE_PATH_BYTES];
};

int compaction_open(struct store *s, const char *dir, uint64_t least_map_bytes,
                    struct compaction **out)
{
    struct compaction *c;

    CHECK(s->changed == NULL);
    if (strlen(dir) >= sizeof c->dir) {
        return HF_E_INVALID_ARGUMENT;
    }
    c = calloc(1, sizeof *c);
    if (c == NULL) {
        return HF_E_MEMORY_LOW;
    }
    c->store = s;
    c->map_bytes = s->map_bytes;
    c->least_map_bytes =
        least_map_bytes < s->map_bytes ? least_map_bytes : s->map_bytes;
    (void)snprintf(c->dir, sizeof c->dir, "%s", dir);
    s->changed = &c->noted;
    *out = c;
    return HF_OK;
}

int compaction_round_begin(struct compaction *c)
{
    int rc = c->noted.keys.failed ? HF_E_MEMORY_LOW : store_commit_filed(c->store);

    CHECK(c->view == NULL);
    if (rc == HF_OK) {
        rc = store_view_open(c->store, &c->view);
    }
    if (rc == HF_OK) {
        c->due = c->noted;
        c->noted = (struct changed_keys){.count = 0};
    }
    return rc;
}

static bool is_stopped(const struct compaction *c)
{
    return c->stop != NULL && *c->stop;
}

static int create_copy(struct compaction *c)
{
    char ignored[8];
    struct store *copy;
    int rc;

    if (mkdir(c->dir, 0700) != 0) {
        return errno == ENOSPC || errno == EDQUOT ? HF_E_NO_SPACE : HF_E_IO;
    }
    rc = store_create(c->dir, c->map_bytes, &copy, ignored, sizeof ignored);
    if (rc != HF_OK) {
        return rc;
    }
    c->other = copy;
    return copy->map_bytes < c->least_map_bytes ? HF_E_MEMORY_LOW : HF_OK;
}

static int append_record(void *ctx, struct slice key, struct slice value)
{
    struct compaction *c = ctx;
    uint8_t *room = filed_put(c->other, c->table, key, value.len, true);

    if (room == NULL) {
        return store_status(c->other);
    }
    memcpy(room, value.data, value.len);
    if (c->other->txn_bytes < COMMIT_BYTES) {
        return HF_OK;
    }
    return is_stopped(c) ? HF_E_CLOSED : filed_commit(c->other);
}

static int copy_all(struct compaction *c)
{
    int rc = create_copy(c);

    for (c->table = 0; c->table < STORE_TABLES && rc == HF_OK; c->table++) {
        rc = filed_view_each(c->view, c->table, append_record, c);
    }
    return rc;
}

/* Tables are copied as they are, so what the store knows of its runs stays true. */
static int copy_record(struct compaction *c, unsigned table, struct slice key)
{
    struct slice found;
    struct slice value;
    int rc = filed_view_get(c->view, table, key, &value);

    if (rc == HF_OK) {
        uint8_t *room = filed_put(c->other, table, key, value.len, false);

        if (room != NULL) {
            memcpy(room, value.data, value.len);
        }
    } else if (rc != HF_E_MESSAGE_NOT_FOUND) {
        return rc;
    } else if (filed_seek(c->other, table, key, &found, &value) &&
               slice_equal(found, key)) {
        /* The record was deleted. The copy lacks it if it was also created since the last round. */
        filed_drop(c->other, table);
    }
    return store_status(c->other);
}

static int copy_changed(struct compaction *c)
{
    const uint8_t *at = c->due.keys.data;
    int rc = HF_OK;

    for (uint64_t done = 1; done <= c->due.count && rc == HF_OK; done++) {
        rc = copy_record(c, bytes_get_u16(at), slice_of(at + 3, at[2]));
        at += 3 + at[2];
        if (rc == HF_OK && done % TRIM_CHANGES == 0) {
            rc = is_stopped(c) ? HF_E_CLOSED : store_trim(c->other);
        }
    }
    return rc;
}

int compaction_round_run(struct compaction *c, const atomic_bool *stop)
{
    int rc;

    c->stop = stop;
    rc = c->other == NULL ? copy_all(c) : copy_changed(c);
    if (rc == HF_OK) {
        rc = store_commit(c->other);
    }
    if (rc != HF_OK) {
        /* A write transaction must end on the thread that began it. */
        store_close(c->other);
        c->other = NULL;
    }
    return rc;
}

void compaction_round_end(struct compaction *c)
{
    store_view_close(c->view);
    c->view = NULL;
    op_buffer_done(&c->due.keys);
}

bool compaction_is_ready(const struct compaction *c)
{
    return c->other != NULL && c->noted.count <= READY_CHANGES &&
           c->noted.value_bytes <= READY_BYTES;
}

int compaction_exchange(struct compaction *c)
{
    int rc;

    CHECK(c->other != NULL);
    rc = compaction_round_begin(c);
    if (rc != HF_OK) {
        return rc;
    }
    rc = compaction_round_run(c, NULL);
    compaction_round_end(c);
    if (rc == HF_OK) {
        rc = filed_exchange(c->store, c->other);
    }
    if (rc == HF_OK) {
        compaction_detach(c);
    }
    return rc;
}

void compaction_detach(struct compaction *c)
{
    CHECK(c->view == NULL);
    if (c->store != NULL) {
        c->store->changed = NULL;
        c->store = NULL;
    }
}

void compaction_close(struct compaction *c)
{
    CHECK(c->store == NULL);
    store_close(c->other);
    op_buffer_done(&c->noted.keys);
    free(c);
}
