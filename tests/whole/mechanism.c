/* mechanism.c: see mechanism.h. */
#include "tests/whole/mechanism.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"

#include "raftlog/node/node.h"
#include "raftlog/store/store_lmdb.h"

#include <inttypes.h>
#include <stdlib.h>

#define LOOK_MS 50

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

void mechanism_note(const char *text)
{
    for (int i = 0; i < MECHANISMS; i++) {
        watch.ran[i] |= mechanisms[i].text != NULL && strstr(text, mechanisms[i].text);
    }
}

static void look_at(struct raftlog *r)
{
    struct store *store = machine_store(r->machine);

    watch.ran[MECHANISM_periodic_digest] |=
        r->compare.index != 0 && r->compare.done == NULL;
    watch.ran[MECHANISM_sorted_run] |= store_run_count(store, TREE_DUE) > 0;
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
