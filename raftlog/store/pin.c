/* pin.c: checkpoints. store.h explains why they survive a loss of power. */
#include "raftlog/store/store_lmdb.h"

#include "proto/planted.h"
#include "raftlog/store/writeout.h"

#include <stdio.h>
#include <stdlib.h>

int store_pin(struct store *s, struct store_pin **out)
{
    struct store_pin *p;
    mdb_filehandle_t fd;
    int rc;

    CHECK(s->txn == NULL);
    CHECK(s->young_bytes == 0);
    p = calloc(1, sizeof *p);
    if (p == NULL) {
        return HF_E_MEMORY_LOW;
    }
    p->store = s;
    rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &p->txn);
    if (rc != 0) {
        free(p);
        return lmdb_status(rc);
    }
    rc = mdb_env_get_fd(s->env, &fd);
    if (rc != 0) {
        store_pin_drop(p);
        return lmdb_status(rc);
    }
    rc = roots_read(fd, p->roots, &p->file_bytes);
    if (rc != HF_OK) {
        store_pin_drop(p);
        return rc;
    }
    *out = s->newest_pin = p;
    return HF_OK;
}

int store_write_out(const struct store_pin *p, const struct writeout_pace *pace)
{
    char path[STORE_PATH_BYTES + sizeof "/data.mdb"];

    (void)snprintf(path, sizeof path, "%s/data.mdb", p->store->dir);
    return lmdb_status(writeout(path, pace));
}

int store_checkpoint(struct store_pin *p, uint64_t index, uint64_t term)
{
    int rc = PLANTED(state_not_synced) ? 0 : mdb_env_sync(p->store->env, 1);

    if (rc != 0) {
        return lmdb_status(rc);
    }
    return roots_save(p->store->dir, p->roots, p->file_bytes, index, term);
}

void store_pin_keep(struct store *s, struct store_pin *p)
{
    int dead;

    CHECK(p->store == s);
    store_pin_drop(s->pin);
    s->pin = p;
    /* Forget the deleted values that were to leave the page cache, because their pages may now be
     * reused. */
    s->freed.len = 0;
    /* Clear the readers of dead processes. An LMDB tool that was killed while it read would
     * otherwise keep every page that is freed later from being reused. */
    (void)mdb_reader_check(s->env, &dead);
    /* Count now, because the former pin's pages have become reusable and no commit may follow
     * soon. */
    sizes_recount(s);
}

void store_pin_drop(struct store_pin *p)
{
    if (p != NULL) {
        if (p->store->newest_pin == p) {
            p->store->newest_pin = NULL;
        }
        mdb_txn_abort(p->txn);
        free(p);
    }
}
