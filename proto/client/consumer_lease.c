/* consumer_lease.c: renews the leases of a consumer, and reports those that are lost.
 *
 * A renewal also carries the progress of its job, and is sent early for that. The subscription
 * reports a cancelled job at once. A cancel that happens while there is no subscription shows in the
 * next renewal, so all leases are renewed when a subscription begins. */
#include "proto/client/consumer.h"

#include "proto/planted.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define PROGRESS_INTERVAL_MS 1000

static struct held *held_of(struct keeper_lease *lease)
{
    return (struct held *)(void *)((char *)lease - offsetof(struct held, lease));
}

/* A cluster time on the clock of client_now_ms. */
static int64_t local_ms(const struct hf_client *client, int64_t cluster_ms)
{
    return cluster_ms - client->clock_offset_ms;
}

/* One that was not begun is released, in its turn, without its listener having seen it.
 * why: NULL: its time is over. */
static void lost(const struct held *h, const struct hf_error *why)
{
    if (h->state == HELD_BEGUN && !PLANTED(client_hides_lost_lease)) {
        client_consumer_on_lost(h->consumer, h->id, hf_data(h->receipt, h->receipt_len),
                                why);
    }
}

static int64_t extra_lease_ms(const struct held *h)
{
    return MIN(h->extra_lease_ms,
               LIMIT_LEASE_MAX_MS - h->consumer->keeper.options.visibility_ms);
}

static void on_renewed(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct renewal *r = ctx;
    struct hf_consumer *c = r->consumer;
    int64_t now_ms = client_now_ms();

    for (size_t i = 0; i < r->count; i++) {
        struct keeper_lease *lease = r->leases[i];

        if (lease == NULL || !lease->kept) {
            continue;
        }
        if (r->marks && error->status == HF_E_QUEUE_NOT_FOUND) {
            keeper_remove(&c->keeper, lease);
            lost(held_of(lease), error);
        } else if (results == NULL || i >= count) {
            held_of(lease)->progress_unsent = held_of(lease)->progress != NULL;
            keeper_retry(&c->keeper, lease, now_ms);
        } else if (results[i].error.status == HF_E_LEASE_CAP_REACHED &&
                   (held_of(lease)->state == HELD_BEGUN || r->marks)) {
            keeper_end(&c->keeper, lease);
        } else if (results[i].error.status != HF_OK &&
                   results[i].error.status != HF_E_LEASE_CAP_REACHED) {
            keeper_remove(&c->keeper, lease);
            lost(held_of(lease), &results[i].error);
        } else if ((results[i].capped || results[i].error.status != HF_OK) &&
                   held_of(lease)->state != HELD_BEGUN && !r->marks) {
            client_consumer_give_back(
                held_of(lease)); /* there may be no time left for it */
        } else {
            const int64_t extra_ms =
                results[i].capped ? 0 : extra_lease_ms(held_of(lease));

            keeper_renewed(&c->keeper, lease,
                           local_ms(c->client, results[i].next_visible_at) - extra_ms,
                           now_ms);
        }
    }
    c->renewal = NULL;
    if (r->marks &&
        error->status != HF_E_CLOSED) { /* Not in a close or after a fork. */
        client_isolation_marked(c);
    }
    c->calls--;
    free(r);
    client_consumer_let_go(c);
}

/* Those that are renewed no more, and are over. */
void client_consumer_tell_lost(struct hf_consumer *c, int64_t now_ms)
{
    struct keeper_lease *lease;

    while ((lease = keeper_take_lost(&c->keeper, now_ms)) != NULL) {
        lost(held_of(lease), NULL);
    }
}

void client_consumer_on_cancelled(void *ctx, struct hf_id id)
{
    struct hf_consumer *c = ctx;
    struct held *h = c->first;
    struct hf_error why;

    while (h != NULL &&
           !(h->lease.kept && h->id.high == id.high && h->id.low == id.low)) {
        h = h->next;
    }
    if (h == NULL) {
        return; /* Another consumer of the same name holds it, or it is being settled. */
    }
    (void)client_error(&why, HF_E_MESSAGE_NOT_FOUND, "the job was cancelled");
    why.gone = HF_GONE_CANCELLED;
    keeper_remove(&c->keeper, &h->lease);
    lost(h, &why);
}

void client_consumer_on_subscribed(void *ctx)
{
    for (struct held *h = ((struct hf_consumer *)ctx)->first; h != NULL; h = h->next) {
        keeper_hurry(&h->lease, 0);
    }
}

int hf_consumer_set_progress(struct hf_consumer *c, struct hf_bytes receipt,
                             const char *text)
{
    struct held *h = client_consumer_find(c, receipt);
    char *copy;

    if (h == NULL || text == NULL) {
        return h == NULL ? HF_E_MESSAGE_NOT_FOUND : HF_E_INVALID_ARGUMENT;
    }
    /* A longer text keeps one more character, so that the node cuts between two. */
    copy = strndup(text, LIMIT_PROGRESS + 4);
    if (copy == NULL) {
        return HF_E_MEMORY_LOW;
    }
    free(h->progress);
    h->progress = copy;
    h->progress_unsent = true;
    keeper_hurry(&h->lease, h->next_progress_ms);
    return HF_OK;
}

static struct hf_settle_entry renewal_entry(const struct held *h)
{
    return (struct hf_settle_entry){
        .receipt = hf_data(h->receipt, h->receipt_len),
        .has_delay = 1,
        .delay_ms = h->consumer->keeper.options.visibility_ms + extra_lease_ms(h)};
}

int64_t client_consumer_lease_ms(const struct hf_consumer *c)
{
    return c->keeper.options.visibility_ms;
}

struct hf_bytes hf_consumer_checkpoint(const struct hf_consumer *c)
{
    return client_bytes(client_consumer_received(c)->checkpoint);
}

/* A checkpoint on its way. The delivery may end meanwhile, so it is found again by its receipt. */
struct saving {
    struct hf_consumer *consumer;
    void (*done)(void *ctx, const struct hf_error *error);
    void *ctx;
    uint8_t receipt_len;
    uint8_t receipt[LIMIT_RECEIPT];
};

static void on_saved(void *ctx, const struct hf_error *error,
                     const struct hf_settle_result *results, size_t count)
{
    struct saving *s = ctx;
    struct hf_consumer *c = s->consumer;
    struct held *h = client_consumer_find(c, hf_data(s->receipt, s->receipt_len));

    if (h != NULL) {
        h->is_saving = false;
    }
    s->done(s->ctx, results != NULL && count == 1 ? &results[0].error : error);
    c->calls--;
    free(s);
    client_consumer_let_go(c);
}

/* It is a request of its own, because its rejection need not mean that the lease is lost. */
int hf_consumer_save_checkpoint(struct hf_consumer *c, struct hf_bytes receipt,
                                struct hf_bytes checkpoint,
                                void (*done)(void *ctx, const struct hf_error *error),
                                void *ctx)
{
    struct held *h = client_consumer_find(c, receipt);
    const struct client_settle_flags flags = {
        .checkpoint = checkpoint.len > 0 ? checkpoint : hf_text("")};
    struct saving *s;
    int rc;

    if (done == NULL || checkpoint.len > LIMIT_CHECKPOINT) {
        return done == NULL ? HF_E_INVALID_ARGUMENT : HF_E_TOO_LARGE;
    }
    if (h == NULL || h->is_saving) {
        return h == NULL ? HF_E_MESSAGE_NOT_FOUND : HF_E_IN_USE;
    }
    s = malloc(sizeof *s);
    if (s == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *s = (struct saving){
        .consumer = c, .done = done, .ctx = ctx, .receipt_len = h->receipt_len};
    memcpy(s->receipt, h->receipt, h->receipt_len);
    const struct hf_settle_entry entry = renewal_entry(h);

    rc = client_settle_begin(c->client, c->queue, HF_EXTEND, &entry, 1, flags, on_saved,
                             s, NULL);
    if (rc != HF_OK) {
        free(s);
        return rc;
    }
    h->is_saving = true;
    c->calls++;
    return HF_OK;
}

/* Absent if there is nothing new. */
static struct hf_bytes take_progress(struct held *h, int64_t now_ms)
{
    if (!h->progress_unsent) {
        return hf_text(NULL);
    }
    h->progress_unsent = false;
    h->next_progress_ms = now_ms + PROGRESS_INTERVAL_MS;
    return hf_text(h->progress);
}

static void on_flushed(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    (void)ctx;
    (void)error; /* The settle that follows meets the same trouble, and reports it. */
    (void)results;
    (void)count;
}

void client_consumer_flush_progress(struct held *h)
{
    const struct hf_settle_entry entry = renewal_entry(h);
    struct hf_bytes progress;

    if (h->progress_unsent && h->lease.kept) {
        progress = take_progress(h, client_now_ms());
        (void)client_settle_begin(
            h->consumer->client, h->consumer->queue, HF_EXTEND, &entry, 1,
            (struct client_settle_flags){.outputs = &progress}, on_flushed, NULL, NULL);
    }
}

void client_consumer_renew(struct hf_consumer *c, int64_t now_ms)
{
    struct hf_settle_entry entries[HF_BATCH_MAX];
    struct hf_bytes progress[HF_BATCH_MAX];
    const struct client_settle_flags flags = {.outputs = progress};
    struct hf_error error;
    struct renewal *r;

    if (!c->keeper_ready || c->renewal != NULL || keeper_due_ms(&c->keeper) > now_ms) {
        return;
    }
    r = calloc(1, sizeof *r);
    if (r == NULL) {
        return; /* tried again at the next turn */
    }
    r->consumer = c;
    r->count = keeper_take(&c->keeper, now_ms, r->leases, HF_BATCH_MAX);
    if (r->count == 0) {
        free(r); /* no lease is left to renew */
        return;
    }
    for (size_t i = 0; i < r->count; i++) {
        entries[i] = renewal_entry(held_of(r->leases[i]));
        progress[i] = take_progress(held_of(r->leases[i]), now_ms);
    }
    c->renewal = r;
    c->calls++;
    if (client_settle_begin(c->client, c->queue, HF_EXTEND, entries, r->count, flags,
                            on_renewed, r, &error) != HF_OK) {
        on_renewed(r, &error, NULL, 0);
    }
}

void client_consumer_mark(struct held *h, enum isolation isolation)
{
    struct hf_consumer *c = h->consumer;
    const struct hf_settle_entry entry = renewal_entry(h);
    const struct client_settle_flags flags = {.isolation = isolation};
    struct renewal *r = calloc(1, sizeof *r);
    struct hf_error error;

    if (r == NULL) {
        client_isolation_marked(c);
        return;
    }
    r->consumer = c;
    r->marks = true;
    r->leases[r->count++] = &h->lease;
    c->renewal = r;
    c->calls++;
    if (client_settle_begin(c->client, c->queue, HF_EXTEND, &entry, 1, flags,
                            on_renewed, r, &error) != HF_OK) {
        on_renewed(r, &error, NULL, 0);
    }
}

/* Without variables of its own a consumer keeps what the queue gives: the longest life
 * seen, because a delivery that is repeated shows only what is left of it. */
static bool ready_keeper(struct hf_consumer *c, int64_t lease_ms)
{
    struct keeper_options o;

    if (c->options.visibility_ms != 0 ||
        (c->keeper_ready && lease_ms <= c->keeper.options.visibility_ms)) {
        return c->keeper_ready;
    }
    keeper_options_for(&o, lease_ms > 6 ? lease_ms : 6, c->options.give_up_after_ms);
    if (c->keeper_ready) {
        c->keeper.options = o;
    } else {
        c->keeper_ready = keeper_init(&c->keeper, &o);
    }
    return c->keeper_ready;
}

/* The queue's max_lease_total may grant less than min_life. Every message would then be
 * released unstarted, for ever. */
static void fit_min_life(struct hf_consumer *c, const struct hf_message *m)
{
    struct keeper_options *o = &c->keeper.options;
    int64_t granted_ms = m->next_visible_at - m->leased_since;

    if (granted_ms < c->options.visibility_ms && granted_ms / 2 < o->min_life_ms) {
        o->min_life_ms = granted_ms / 2;
    }
}

void client_consumer_keep(struct held *h, int64_t now_ms)
{
    struct hf_consumer *c = h->consumer;
    const struct hf_message *m = h->message;
    int64_t lease_ms = m->next_visible_at - c->client->stamp.cluster_ms;

    fit_min_life(c, m);
    /* One that is not kept is released when its turn comes. */
    if (ready_keeper(c, lease_ms) &&
        keeper_add(&c->keeper, &h->lease, local_ms(c->client, m->next_visible_at),
                   now_ms)) {
        keeper_wait(&c->keeper, &h->lease, now_ms);
    }
}
