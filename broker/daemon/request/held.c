/* held.c: see held.h. */
#include "broker/daemon/request/held.h"
#include "proto/bytes.h"
#include "proto/check.h"

#include <stdlib.h>

#define HASH_NONFATAL_OOM 1
/* The check code at the end of a receipt is as good as random. */
#define HASH_FUNCTION(key, len, hash)                                                  \
    ((hash) = bytes_get_u32((const uint8_t *)(key) + (len) - sizeof(uint32_t)))
#include <uthash.h>

_Static_assert(LIMIT_QUEUE_NAME < 256, "queue_len has 8 bits");

struct held_entry {
    UT_hash_handle hh;
    struct held_lease lease;
};

static void held_drop(struct held *h, struct held_entry *entry)
{
    HASH_DEL(h->table, entry);
    free(entry);
    h->count--;
}

void held_done(struct held *h)
{
    while (h->table != NULL) {
        held_drop(h, h->table);
    }
}

static struct held_entry *held_find(const struct held *h, const uint8_t *receipt)
{
    struct held_entry *entry;

    HASH_FIND(hh, h->table, receipt, RECEIPT_BYTES, entry);
    return entry;
}

void held_add(struct held *h, struct slice queue, struct slice receipt)
{
    struct held_entry *entry;

    if (receipt.len != RECEIPT_BYTES || queue.len == 0 ||
        queue.len > LIMIT_QUEUE_NAME || h->count >= HELD_MAX ||
        held_find(h, receipt.data) != NULL || (entry = malloc(sizeof *entry)) == NULL) {
        return;
    }
    entry->lease.queue_len = (uint8_t)queue.len;
    memcpy(entry->lease.receipt, receipt.data, RECEIPT_BYTES);
    memcpy(entry->lease.queue, queue.data, queue.len);
    HASH_ADD(hh, h->table, lease.receipt, RECEIPT_BYTES, entry);
    if (entry->hh.tbl == NULL) {
        free(entry);
        return;
    }
    h->count++;
}

void held_remove(struct held *h, struct slice receipt)
{
    struct held_entry *entry =
        receipt.len == RECEIPT_BYTES ? held_find(h, receipt.data) : NULL;

    if (entry != NULL) {
        held_drop(h, entry);
    }
}

static bool held_same_queue(const struct held_lease *a, const struct held_lease *b)
{
    return a->queue_len == b->queue_len && memcmp(a->queue, b->queue, a->queue_len) == 0;
}

uint32_t held_take(struct held *h, struct held_lease *leases, uint32_t capacity)
{
    struct held_entry *next;
    uint32_t count = 0;

    CHECK(capacity > 0);
    for (struct held_entry *entry = h->table; entry != NULL && count < capacity;
         entry = next) {
        next = entry->hh.next;
        if (count == 0 || held_same_queue(&entry->lease, leases)) {
            leases[count++] = entry->lease;
            held_drop(h, entry);
        }
    }
    return count;
}
