/* mechanism.c: see mechanism.h. */
#include "tests/whole/mechanism.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"

#include "raftlog/node/node.h"
#include "raftlog/store/store_lmdb.h"

#include <inttypes.h>
#include <stdlib.h>

#define LOOK_MS 100

static const struct {
    const char *name;
    unsigned runs;
    const char *text;
} mechanisms[MECHANISMS] = {
#define X(name, runs, text) {#name, runs, text},
    MECHANISM_MAP(X)
#undef X
};

static struct {
    uint64_t *ran;
    unsigned nodes;
    struct verdict *verdict;
} watch;

void mechanism_ran(enum mechanism which)
{
    watch.ran[which] = 1;
}

bool mechanism_has_run(enum mechanism which)
{
    return watch.ran[which] != 0;
}

void mechanism_note(const char *text)
{
    for (int i = 0; i < MECHANISMS; i++) {
        watch.ran[i] |= mechanisms[i].text != NULL && strstr(text, mechanisms[i].text);
    }
}

/* A line of LMDB's table of readers ends with the transaction, or with a dash. */
static int note_reader(const char *line, void *ctx)
{
    const char *last = strrchr(line, ' ');
    const uint64_t id = last != NULL ? strtoull(last, NULL, 10) : 0;
    uint64_t *oldest = ctx;

    *oldest = id != 0 && id < *oldest ? id : *oldest;
    return 0;
}

static bool counts_are_right(struct store *store)
{
    const struct store_sizes sizes = store_sizes(store);
    uint64_t oldest = UINT64_MAX, free_bytes = 0, held_bytes = 0;
    MDB_cursor *cursor;
    MDB_val key, list;
    MDB_txn *txn;

    CHECK(mdb_txn_begin(store->env, NULL, MDB_RDONLY, &txn) == 0);
    CHECK(mdb_reader_list(store->env, note_reader, &oldest) == 0);
    CHECK(mdb_cursor_open(txn, FREE_DBI, &cursor) == 0);
    while (mdb_cursor_get(cursor, &key, &list, MDB_NEXT) == 0) {
        free_bytes += word_of(&list, 0) * STORE_PAGE;
        held_bytes += word_of(&key, 0) >= oldest ? word_of(&list, 0) * STORE_PAGE : 0;
    }
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    return held_bytes == sizes.held_bytes &&
           free_bytes + sizes.live_bytes == store_file_bytes(store);
}

static void look_at(struct raftlog *r)
{
    struct store *store = machine_store(r->machine);

    if (verdict_count(watch.verdict) == 0 && !counts_are_right(store)) {
        violation(watch.verdict, "node %" PRIu64 " miscounts its free pages",
                  r->config.node);
    }
    watch.ran[MECHANISM_entry_in_steps] |= machine_is_in_entry(r->machine);
    watch.ran[MECHANISM_checkpoint_in_entry] |=
        machine_is_in_entry(r->machine) && r->apply_stalled && r->checkpoint != NULL;
    watch.ran[MECHANISM_repack] |= r->space.repacks > 0;
    watch.ran[MECHANISM_hole] |= r->space.punches > 0;
    watch.ran[MECHANISM_periodic_digest] |=
        r->compare.index != 0 && r->compare.done == NULL;
    watch.ran[MECHANISM_sorted_run] |= store_run_count(store, TREE_DUE) > 0;
    watch.ran[MECHANISM_filter] |= store_filter_bytes(store) > 0;
    watch.ran[MECHANISM_fragment] |= store->fragments.surplus != 0;
    watch.ran[MECHANISM_preload] |= r->preloader.plan.requests.loaded > 0;
    watch.ran[MECHANISM_large_buffer] |=
        store_buffered_bytes(store) > 2 * STORE_YOUNG_BYTES;
}

static void on_look(void *ctx)
{
    for (unsigned host = 1; host <= watch.nodes; host++) {
        if (host_log(host) != NULL && host_log(host)->machine != NULL) {
            look_at(host_log(host));
        }
    }
    clockwork_after(LOOK_MS, on_look, ctx);
}

void mechanism_watch(uint64_t ran[MECHANISMS], unsigned nodes, struct verdict *v)
{
    watch.ran = ran;
    watch.nodes = nodes;
    watch.verdict = v;
    clockwork_after(LOOK_MS, on_look, NULL);
}

bool mechanism_report(const uint64_t seeds[MECHANISMS], unsigned runs)
{
    bool all = true;

    printf("seeds with each mechanism:");
    for (int i = 0; i < MECHANISMS; i++) {
        printf(" %s=%" PRIu64, mechanisms[i].name, seeds[i]);
    }
    printf("\n");
    for (int i = 0; i < MECHANISMS; i++) {
        if (seeds[i] == 0 && (mechanisms[i].runs & runs) != 0) {
            printf("VIOLATION: no seed ran the mechanism %s\n", mechanisms[i].name);
            all = false;
        }
    }
    return all;
}
