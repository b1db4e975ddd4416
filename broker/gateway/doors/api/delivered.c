/* delivered.c: see delivered.h. */
#include "broker/gateway/doors/api/delivered.h"

#include "broker/gateway/call/release.h"
#include "proto/check.h"

#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct delivered_message {
    uint64_t line_end;
    bool unread;
    bool ended; /* its lease; it is kept only until it is read */
    uint8_t receipt[RECEIPT_BYTES];
    UT_hash_handle hh;
};

static struct delivered_message *find(const struct delivered *d, const uint8_t *receipt)
{
    struct delivered_message *m;

    HASH_FIND(hh, d->table, receipt, RECEIPT_BYTES, m);
    return m;
}

static void forget(struct delivered *d, struct delivered_message *m)
{
    CHECK(d->table != NULL);
    if (m == d->first_unread) {
        d->first_unread = m->hh.next;
    }
    d->unread -= m->unread;
    d->held -= !m->ended;
    HASH_DEL(d->table, m);
    free(m);
}

void api_delivered_done(struct delivered *d)
{
    struct delivered_message *next;
    struct delivered_message *m = d->table;

    HASH_CLEAR(hh, d->table);
    for (; m != NULL; m = next) {
        next = m->hh.next;
        free(m);
    }
}

bool api_delivered_add(struct delivered *d, const struct op_message *m,
                       uint64_t line_end)
{
    struct delivered_message *kept =
        m->receipt.len == RECEIPT_BYTES ? calloc(1, sizeof *kept) : NULL;

    if (kept == NULL) {
        return false;
    }
    *kept = (struct delivered_message){.line_end = line_end, .unread = true};
    memcpy(kept->receipt, m->receipt.data, RECEIPT_BYTES);
    HASH_ADD(hh, d->table, receipt, RECEIPT_BYTES, kept);
    if (kept->hh.tbl == NULL) {
        free(kept);
        return false;
    }
    d->first_unread = d->first_unread != NULL ? d->first_unread : kept;
    d->unread++;
    d->held++;
    return true;
}

void api_delivered_read(struct delivered *d, uint64_t taken)
{
    struct delivered_message *next;

    for (struct delivered_message *m = d->first_unread;
         m != NULL && m->line_end <= taken; m = next) {
        next = m->hh.next;
        d->first_unread = next;
        d->unread--;
        m->unread = false;
        if (m->ended) {
            forget(d, m);
        }
    }
}

void api_delivered_end(struct delivered *d, struct slice receipts)
{
    for (uint32_t at = 0; at + RECEIPT_BYTES <= receipts.len; at += RECEIPT_BYTES) {
        struct delivered_message *m = find(d, receipts.data + at);

        if (m != NULL && m->unread) {
            d->held -= !m->ended;
            m->ended = true;
        } else if (m != NULL) {
            forget(d, m);
        }
    }
}

void api_delivered_list(const struct delivered *d, struct op_buffer *receipts)
{
    for (const struct delivered_message *m = d->table; m != NULL; m = m->hh.next) {
        if (!m->ended) {
            op_buffer_append(receipts, m->receipt, RECEIPT_BYTES);
        }
    }
}

/* From the last to the first, so that each message of a group is released by its own receipt:
 * the first one would take those behind it along. */
void api_delivered_release(struct delivered *d, struct hf_client *cluster,
                           struct slice queue, bool all)
{
    struct release *r = release_open(cluster);
    struct delivered_message *m =
        d->table != NULL ? ELMT_FROM_HH(d->table->hh.tbl, d->table->hh.tbl->tail)
                         : NULL;
    struct delivered_message *previous;

    for (; m != NULL && (all || m->unread); m = previous) {
        previous = m->hh.prev;
        if (!m->ended) {
            release_add(r, queue, slice_of(m->receipt, RECEIPT_BYTES),
                        m->unread ? RELEASE_UNSEEN : RELEASE_SEEN);
        }
        forget(d, m);
    }
    release_close(r, NULL, NULL);
}
