/* holes.c: give reusable pages back to the file system, by punching holes into the file.
 *
 * Unlike a compaction, this needs no free space. It touches only pages that LMDB could overwrite
 * at this moment, so no checkpoint or reader refers to them. LMDB reuses the oldest records of its
 * free list first, so a pass goes from the newest to the oldest. */
#include "raftlog/store/store_lmdb.h"

#include "proto/planted.h"

#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>

#define STEP_CALLS 128U
#define STEP_PAGES SCALED(2048U)

struct step {
    int fd;
    uint32_t calls;
    uint64_t pages;
    bool failed;
};

static bool goes_on(const struct step *step)
{
    return !step->failed && step->calls < STEP_CALLS && step->pages < STEP_PAGES;
}

static void punch(struct step *step, uint64_t first, uint64_t pages)
{
    step->calls++;
    step->failed =
        fallocate(step->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  (off_t)(first * STORE_PAGE), (off_t)(pages * STORE_PAGE)) != 0;
}

/* Punch holes for one record of LMDB's free list, which is a count and then page numbers in
 * descending order. The first `done` pages are skipped. Returns how many are done now. */
static size_t punch_record(struct step *step, const MDB_val *list, size_t done)
{
    const size_t count = MIN(word_of(list, 0), list->mv_size / sizeof(size_t) - 1);

    while (done < count && goes_on(step)) {
        const size_t last = word_of(list, done + 1);
        size_t pages = 1;

        while (done + pages < count && pages < STEP_PAGES &&
               word_of(list, done + pages + 1) == last - pages) {
            pages++;
        }
        punch(step, last + 1 - pages, pages);
        step->pages += pages;
        done += pages;
    }
    return done;
}

/* Continue the pass for one step. Returns false if the pass has ended. */
static bool punch_records(struct hole_pass *pass, struct step *step, MDB_cursor *cursor)
{
    size_t below_id = pass->below_id;
    MDB_val key = {sizeof below_id, &below_id};
    MDB_val list;
    int rc = mdb_cursor_get(cursor, &key, &list, MDB_SET_RANGE);

    for (rc = mdb_cursor_get(cursor, &key, &list, rc == 0 ? MDB_PREV : MDB_LAST);
         rc == 0 && word_of(&key, 0) < below_id;
         rc = mdb_cursor_get(cursor, &key, &list, MDB_PREV)) {
        pass->done = punch_record(step, &list, pass->done);
        if (!goes_on(step)) {
            return !step->failed;
        }
        *pass = (struct hole_pass){.below_id = word_of(&key, 0)};
    }
    return false;
}

/* A process that crashed may have written beyond the last page of its checkpoint. */
static void begin_pass(struct store *s, struct step *step)
{
    struct stat st;

    s->holes.below_id = PLANTED(held_pages_punched)
                            ? s->pages.last_id
                            : preloads_oldest(s, s->pages.oldest_id);
    if (fstat(step->fd, &st) == 0 &&
        (uint64_t)st.st_size / STORE_PAGE > s->pages.file) {
        punch(step, s->pages.file, (uint64_t)st.st_size / STORE_PAGE - s->pages.file);
    }
}

bool store_punch_holes(struct store *s)
{
    struct step step = {0};
    MDB_cursor *cursor;
    MDB_txn *txn;
    bool more = false;

    if (s->pin == NULL || store_commit_filed(s) != HF_OK ||
        mdb_env_get_fd(s->env, &step.fd) != 0 ||
        mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) != 0) {
        return false;
    }
    CHECK(mdb_txn_id(txn) == s->pages.last_id);
    if (s->holes.below_id == 0) {
        begin_pass(s, &step);
    }
    if (mdb_cursor_open(txn, FREE_DBI, &cursor) == 0) {
        more = punch_records(&s->holes, &step, cursor);
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn);
    if (!more) {
        s->holes = (struct hole_pass){0};
    }
    return more;
}
