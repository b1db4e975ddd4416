/* lease_watch.c: see lease_watch.h. */
#include "broker/daemon/request/lease_watch.h"

#include "proto/check.h"
#include "proto/limits.h"
#include "proto/receipt.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

_Static_assert(LIMIT_WATCH_BYTES == LIMIT_CREDIT * RECEIPT_BYTES,
               "a subscription can pass on the receipts of its whole credit");

struct watched_lease {
    struct lease_watch *watch;
    uint64_t message; /* The message's id, or 0 until the first lookup. */
    /* Another watch has taken this lease over, so it is reported as ended without a lookup. */
    bool taken_over;
    uint8_t receipt[RECEIPT_BYTES];
    struct watched_lease *prev, *next; /* in `held` or `suspects` of its watch */
    UT_hash_handle hh;                 /* Used while the lease is in the hash table. */
};

static void add_suspect(struct watched_lease *l)
{
    struct lease_watch *w = l->watch;

    DL_APPEND(w->suspects, l);
    if (w->prev == NULL) {
        DL_APPEND(w->all->to_check, w);
    }
}

static void suspect(struct lease_watches *all, struct watched_lease *l)
{
    CHECK(all->held != NULL);
    HASH_DEL(all->held, l);
    DL_DELETE(l->watch->held, l);
    add_suspect(l);
}

static struct watched_lease *find_held(const struct lease_watches *all,
                                       uint64_t message)
{
    struct watched_lease *l;

    HASH_FIND(hh, all->held, &message, sizeof message, l);
    return l;
}

static void suspect_queue(struct lease_watches *all, uint32_t queue)
{
    struct watched_lease *next;

    for (struct watched_lease *l = all->held; l != NULL; l = next) {
        next = l->hh.next;
        if (l->watch->queue == queue) {
            suspect(all, l);
        }
    }
}

static void on_lease(void *ctx, uint32_t queue, uint64_t message)
{
    struct watched_lease *l = find_held(ctx, message);

    if (message == 0) {
        suspect_queue(ctx, queue);
    } else if (l != NULL) {
        suspect(ctx, l);
    }
}

void lease_watch_open(struct lease_watch *w, struct lease_watches *all,
                      struct machine *m, uint32_t queue,
                      void (*ended)(void *ctx, struct slice receipts), void *ctx)
{
    *w = (struct lease_watch){.all = all, .queue = queue, .ended = ended, .ctx = ctx};
    /* Register every time, because a refill may have replaced the machine. */
    machine_observe_leases(m, on_lease, all);
}

static void leave_to_check(struct lease_watch *w)
{
    DL_DELETE(w->all->to_check, w);
    w->prev = NULL;
}

void lease_watch_close(struct lease_watch *w)
{
    while (w->held != NULL) {
        suspect(w->all, w->held);
    }
    while (w->suspects != NULL) {
        struct watched_lease *l = w->suspects;

        w->suspects = l->next;
        free(l);
    }
    if (w->prev != NULL) {
        leave_to_check(w);
    }
    w->all = NULL;
}

int lease_watch_add(struct lease_watch *w, struct slice receipts)
{
    CHECK(w->all != NULL);
    CHECK(receipts.len % RECEIPT_BYTES == 0);
    for (uint32_t at = 0; at < receipts.len; at += RECEIPT_BYTES) {
        struct watched_lease *l = calloc(1, sizeof *l);

        if (l == NULL) {
            return HF_E_MEMORY_LOW;
        }
        l->watch = w;
        memcpy(l->receipt, receipts.data + at, RECEIPT_BYTES);
        add_suspect(l);
    }
    return HF_OK;
}

/* False: the lease is over. A lease has one watch, the latest: the earlier one belongs to a
 * connection that its client has given up.
 *
 * Without memory for the table, a lease counts as over. Its client then gets one message
 * too many, which is better than a subscription that stalls. */
static bool keep_if_leased(struct watched_lease *l, struct machine *m)
{
    struct lease_watch *w = l->watch;
    struct watched_lease *earlier;

    l->message =
        machine_leased_message(m, w->queue, slice_of(l->receipt, RECEIPT_BYTES));
    if (l->message == 0) {
        return false;
    }
    earlier = find_held(w->all, l->message);
    if (earlier != NULL) {
        earlier->taken_over = true;
        suspect(w->all, earlier);
    }
    HASH_ADD(hh, w->all->held, message, sizeof l->message, l);
    if (l->hh.tbl == NULL) {
        return false;
    }
    DL_APPEND(w->held, l);
    return true;
}

size_t lease_watches_check(struct lease_watches *all, struct machine *m)
{
    struct lease_watch *w = all->to_check;
    uint8_t ended[LIMIT_BATCH * RECEIPT_BYTES];
    size_t checked = 0;
    uint32_t len = 0;

    for (; w->suspects != NULL && checked < sizeof ended; checked += RECEIPT_BYTES) {
        struct watched_lease *l = w->suspects;

        DL_DELETE(w->suspects, l);
        if (l->taken_over || !keep_if_leased(l, m)) {
            memcpy(ended + len, l->receipt, RECEIPT_BYTES);
            len += RECEIPT_BYTES;
            free(l);
        }
    }
    if (w->suspects == NULL) {
        leave_to_check(w);
    }
    if (len > 0) {
        w->ended(w->ctx, slice_of(ended, len));
    }
    return checked;
}
