/* client_consumer.c: the consumer of holdfast.h: subscribes, keeps leases, settles.
 *
 * subscription --message--> begun --listener: an outcome--> settling --answer--> ended
 *                 |          ^ |                            ^
 *                 |          | `--listener: later--> hf_consumer_settle
 *                 `-follows--'  once the message before it is gone (run.h)
 *
 * Until a message is being settled, the keeper (keeper.h) renews its lease.
 *
 * Its credit is how many messages may still be worked on. What comes when it is
 * closing, or with less than min_life left, is released, and such a release counts as no
 * delivery. With hf_consumer_ahead more may
 * come than there is room for. These wait, and their leases are kept, until they can begin
 * or have waited for AHEAD_MS. A message whose lease was lost stays held until it is
 * settled, and may be handed out again meanwhile: what is held is told apart by receipt.
 *
 * I1: what was begun ends exactly once: `on_end`, and then it is freed.
 * I2: the consumer lives until its last call has ended (calls).
 * I3: what was begun and is being settled keeps its place for what follows it. */
#include "proto/client/client.h"
#include "proto/client/client_push.h"
#include "proto/client/keeper.h"
#include "proto/client/run.h"

#include "proto/check.h"
#include "proto/planted.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define CONCURRENCY_MAX 256u
#define GIVE_UP_MS      43200000 /* 12 h: no lease lasts longer */
#define AHEAD_MS        2000     /* then others may take what was fetched ahead */
#define RELEASE_MS      1000     /* a close without success waits so long for its releases */

/* Messages that came together, kept while one of them waits for those before it. */
struct answer {
    struct hf_messages *messages;
    size_t users;
};

enum held_state {
    HELD_FOLLOWING, /* it waits for those before it in its run */
    HELD_WAITING,   /* for room */
    HELD_BEGUN,
    HELD_STATES
};

struct held {
    struct held *prev, *next;
    struct hf_consumer *consumer;
    struct keeper_lease lease;
    struct run_link run;
    struct answer *answer;            /* until it is begun, or will not be */
    const struct hf_message *message; /* in the answer */
    enum held_state state;
    int64_t taken_ms;
    bool hands_over; /* it is being settled, and its place is for what follows it */
    bool plainly;    /* it was not begun, and is released as if it had been */
    bool probe;      /* client_push.h */
    bool last_try;
    bool untouched; /* it was begun, and is released as if it had not been */
    bool backoff;
    enum hf_outcome outcome;
    struct hf_id id;
    uint8_t receipt_len;
    uint8_t receipt[LIMIT_RECEIPT];
};

/* Leases that are being renewed together. */
struct renewal {
    struct hf_consumer *consumer;
    size_t count;
    struct keeper_lease *leases[HF_BATCH_MAX]; /* NULL: it has ended meanwhile */
};

struct hf_consumer {
    struct hf_client *client;
    struct hf_consumer *next; /* of the client */
    struct hf_consumer_options options;
    struct keeper keeper;
    bool keeper_ready; /* the length of a lease is known */
    char queue[LIMIT_QUEUE_NAME + 1];
    char filter[LIMIT_FILTER + 1];
    struct held *first; /* that are not being settled; the latest first */
    size_t count[HELD_STATES];
    size_t handing_over;
    unsigned ahead;              /* so many more may come than may be worked on */
    const struct hf_error *lost; /* for on_lost: what refused the renewal, or NULL */
    size_t calls; /* that will call back */
    struct renewal *renewal;
    struct client_subscription subscription;
    int watched; /* a descriptor of its owner, or -1 */
    void (*on_ready)(void *ctx, struct hf_consumer *consumer);
    bool in_probe; /* on_message is called for one */
    bool in_last_try;
    const struct op_message *in_message; /* only with a push target */
    bool closing;
    bool closed; /* by its owner: to be freed */
};

static struct held *held_of(struct keeper_lease *lease)
{
    return (struct held *)(void *)((char *)lease - offsetof(struct held, lease));
}

/* What follows it; NULL: nothing. */
static struct held *after(const struct held *h)
{
    return h->run.after == NULL ? NULL
                                : (struct held *)(void *)((char *)h->run.after -
                                                          offsetof(struct held, run));
}

/* ---- its owner's functions: none of them may block ---- */

static enum hf_outcome call_on_message(struct hf_consumer *c,
                                       const struct hf_message *m)
{
    bool nested = c->client->in_callback;
    enum hf_outcome outcome;

    c->client->in_callback = true;
    outcome = c->options.on_message(c->options.ctx, c, m);
    c->client->in_callback = nested;
    return outcome;
}

static void call_on_lost(struct hf_consumer *c, const struct held *h)
{
    bool nested = c->client->in_callback;

    if (!c->closed && c->options.on_lost != NULL) {
        c->client->in_callback = true;
        c->options.on_lost(c->options.ctx, h->id, hf_data(h->receipt, h->receipt_len));
        c->client->in_callback = nested;
    }
}

static void call_on_error(struct hf_consumer *c, const struct hf_error *error)
{
    bool nested = c->client->in_callback;

    if (!c->closing && c->options.on_error != NULL) {
        c->client->in_callback = true;
        c->options.on_error(c->options.ctx, error);
        c->client->in_callback = nested;
    }
}

/* ---- its life ---- */

static void let_go(struct hf_consumer *c)
{
    struct hf_consumer **at = &c->client->consumers;

    if (!c->closed || c->calls > 0) {
        return;
    }
    while (*at != NULL && *at != c) {
        at = &(*at)->next;
    }
    if (*at != NULL) {
        *at = c->next;
    }
    free(c);
}

static void leave_answer(struct answer *answer)
{
    if (answer != NULL && --answer->users == 0) {
        hf_messages_free(answer->messages);
        free(answer);
    }
}

/* It is not held any more. */
static void unlink_held(struct held *h)
{
    struct hf_consumer *c = h->consumer;

    keeper_remove(&c->keeper, &h->lease);
    if (c->renewal != NULL) {
        for (size_t i = 0; i < c->renewal->count; i++) {
            if (c->renewal->leases[i] == &h->lease) {
                c->renewal->leases[i] = NULL;
            }
        }
    }
    if (h->prev != NULL) {
        h->prev->next = h->next;
    } else {
        c->first = h->next;
    }
    if (h->next != NULL) {
        h->next->prev = h->prev;
    }
    c->count[h->state]--;
    leave_answer(h->answer);
    h->answer = NULL;
}

/* Its lease is over, or runs out. */
static void drop(struct held *h)
{
    unlink_held(h);
    run_leave(&h->run);
    free(h);
}

/* ---- settling ---- */

static void call_on_end(struct hf_consumer *c, const struct held *h,
                        const struct hf_error *error)
{
    bool nested = c->client->in_callback;

    if (!c->closed && c->options.on_end != NULL) {
        c->client->in_callback = true;
        c->options.on_end(c->options.ctx, h->id, hf_data(h->receipt, h->receipt_len),
                          h->outcome, error);
        c->client->in_callback = nested;
    }
}

static void begin(struct held *h);
static void settle(struct held *h, enum hf_outcome outcome,
                   const struct hf_settle_entry *how);

static void release(struct held *h)
{
    settle(h, HF_OUTCOME_RELEASE, NULL);
}

/* What becomes of the messages that follow one whose settling has ended. result: NULL
 * when there was no answer. */
static void pass_on(struct held *ended, const struct hf_error *error,
                    const struct hf_settle_result *result)
{
    enum run_turn turn = RUN_GIVE_BACK;
    struct held *next = after(ended);

    if (result != NULL) {
        turn = run_turn(result);
    } else if (error->status == HF_E_CLOSED || ended->state != HELD_BEGUN) {
        turn = RUN_WENT_BACK; /* nobody takes them: their leases run out */
    }
    if (next == NULL) {
        return;
    }
    if (turn == RUN_WENT_BACK) {
        while (after(ended) != NULL) {
            drop(after(ended));
        }
        return;
    }
    run_cut(&next->run);
    if (turn == RUN_NEXT) {
        begin(next);
    } else {
        release(next);
    }
}

static int begin_settling(struct held *h, const struct hf_settle_entry *entry,
                          struct hf_error *error);

/* The receive was asked again under its attempt, after a lost connection: then the leader
 * takes back no delivery, and the message has to be released like any other. */
static bool release_plainly(struct held *h, const struct hf_settle_result *result)
{
    const struct hf_settle_entry entry = {.receipt = hf_data(h->receipt, h->receipt_len)};

    if ((h->state == HELD_BEGUN && !h->untouched) || h->plainly || result == NULL ||
        result->error.status != HF_E_STALE_RECEIPT ||
        result->error.message_state != HF_MESSAGE_LEASED) {
        return false;
    }
    h->plainly = true;
    return begin_settling(h, &entry, NULL) == HF_OK;
}

static void on_settled(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct held *h = ctx;
    struct hf_consumer *c = h->consumer;
    const struct hf_settle_result *result =
        results != NULL && count == 1 ? &results[0] : NULL;

    if (release_plainly(h, result)) {
        return;
    }
    call_on_end(c, h, result != NULL ? &result->error : error);
    c->handing_over -= h->hands_over;
    pass_on(h, error, result);
    c->calls--;
    free(h);
    let_go(c);
}

static int begin_settling(struct held *h, const struct hf_settle_entry *entry,
                          struct hf_error *error)
{
    static const enum hf_settle_kind kinds[] = {
        [HF_OUTCOME_ACK] = HF_ACK,
        [HF_OUTCOME_FAIL] = HF_FAIL,
        [HF_OUTCOME_RELEASE] = HF_RELEASE,
        [HF_OUTCOME_REJECT] = HF_REJECT,
    };
    struct hf_consumer *c = h->consumer;
    const struct client_settle_flags flags = {
        .untouched = (h->state != HELD_BEGUN || h->untouched) && !h->plainly &&
                     !PLANTED(client_counts_unstarted),
        .backoff = h->backoff};

    return client_settle_one(c->client, c->queue, kinds[h->outcome], entry, flags,
                             on_settled, h, error);
}

/* how: reason and delay; NULL: neither. */
static void settle(struct held *h, enum hf_outcome outcome,
                   const struct hf_settle_entry *how)
{
    struct hf_consumer *c = h->consumer;
    struct hf_settle_entry entry = {.has_delay = 0};
    struct hf_error error;

    if (how != NULL && !PLANTED(client_drops_reason)) {
        entry = *how;
    }
    unlink_held(h);
    h->outcome = outcome;
    h->hands_over = after(h) != NULL;
    c->handing_over += h->hands_over;
    entry.receipt = hf_data(h->receipt, h->receipt_len);
    c->calls++;
    if (begin_settling(h, &entry, &error) != HF_OK) {
        on_settled(h, &error, NULL, 0);
    }
}

/* ---- keeping leases ---- */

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
        h->consumer->lost = why;
        call_on_lost(h->consumer, h);
        h->consumer->lost = NULL;
    }
}

/* Release what waits for those before it. What follows it goes back with it. */
static void give_back(struct held *h)
{
    run_cut(&h->run);
    release(h);
}

static void on_renewed(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct renewal *r = ctx;
    struct hf_consumer *c = r->consumer;
    int64_t now_ms = client_now_ms();

    (void)error; /* no answer: tried again */
    for (size_t i = 0; i < r->count; i++) {
        struct keeper_lease *lease = r->leases[i];

        if (lease == NULL || !lease->kept) {
            continue;
        }
        if (results == NULL || i >= count) {
            keeper_retry(&c->keeper, lease, now_ms);
        } else if (results[i].error.status == HF_E_LEASE_CAP_REACHED &&
                   held_of(lease)->state == HELD_BEGUN) {
            keeper_end(&c->keeper, lease);
        } else if (results[i].error.status != HF_OK &&
                   results[i].error.status != HF_E_LEASE_CAP_REACHED) {
            keeper_remove(&c->keeper, lease);
            lost(held_of(lease), &results[i].error);
        } else if ((results[i].capped || results[i].error.status != HF_OK) &&
                   held_of(lease)->state != HELD_BEGUN) {
            give_back(held_of(lease)); /* there may be no time left for it */
        } else {
            keeper_renewed(&c->keeper, lease,
                           local_ms(c->client, results[i].next_visible_at),
                           now_ms);
        }
    }
    c->renewal = NULL;
    c->calls--;
    free(r);
    let_go(c);
}

/* Those that are renewed no more, and are over. */
static void tell_lost(struct hf_consumer *c, int64_t now_ms)
{
    struct keeper_lease *lease;

    while ((lease = keeper_take_lost(&c->keeper, now_ms)) != NULL) {
        lost(held_of(lease), NULL);
    }
}

static void renew(struct hf_consumer *c, int64_t now_ms)
{
    struct hf_settle_entry entries[HF_BATCH_MAX];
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
        free(r); /* their time is given up */
        return;
    }
    memset(entries, 0, sizeof entries);
    for (size_t i = 0; i < r->count; i++) {
        const struct held *h = held_of(r->leases[i]);

        entries[i].receipt = hf_data(h->receipt, h->receipt_len);
        entries[i].has_delay = 1;
        entries[i].delay_ms = c->keeper.options.visibility_ms;
    }
    c->renewal = r;
    c->calls++;
    if (hf_settle_begin(c->client, c->queue, HF_EXTEND, entries, r->count, on_renewed,
                        r, &error) != HF_OK) {
        on_renewed(r, &error, NULL, 0);
    }
}

/* ---- what comes ---- */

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

/* The listener may have settled it itself. */
static bool is_held(const struct hf_consumer *c, const struct held *wanted)
{
    const struct held *h = c->first;

    while (h != NULL && h != wanted) {
        h = h->next;
    }
    return h != NULL;
}

static void begin(struct held *h)
{
    struct hf_consumer *c = h->consumer;
    struct answer *answer = h->answer;
    enum hf_outcome outcome;

    if (c->closing || !keeper_begin(&c->keeper, &h->lease, client_now_ms())) {
        release(h);
        return;
    }
    h->answer = NULL;
    c->count[h->state]--;
    h->state = HELD_BEGUN;
    c->count[h->state]++;
    c->in_probe = h->probe;
    c->in_last_try = h->last_try;
    if (c->subscription.push_version != 0) {
        c->in_message = ((struct client_answer *)answer->messages)->reply.subscribe.messages +
                        (h->message - answer->messages->items);
    }
    outcome = call_on_message(c, h->message);
    if (outcome != HF_OUTCOME_LATER && is_held(c, h)) {
        settle(h, outcome, NULL);
    }
    leave_answer(answer);
}

/* The one that was taken first of those that wait for room; NULL: there is none. */
static struct held *first_waiting(const struct hf_consumer *c)
{
    struct held *first = NULL;

    for (struct held *h = c->first; h != NULL; h = h->next) {
        first = h->state == HELD_WAITING ? h : first;
    }
    return first;
}

/* As far as there is room; to be released, when closing, all of them. */
static void begin_waiting(struct hf_consumer *c)
{
    struct held *h;

    while ((h = first_waiting(c)) != NULL &&
           (c->closing ||
            c->count[HELD_BEGUN] + c->handing_over < c->options.concurrency)) {
        begin(h);
    }
}

/* Others may have time for it. Nothing more is fetched ahead until the owner says so. */
static void release_waiting(struct hf_consumer *c, int64_t now_ms)
{
    struct held *h;

    while ((h = first_waiting(c)) != NULL && h->taken_ms + AHEAD_MS <= now_ms) {
        c->ahead = 0;
        release(h);
    }
}

/* `before`: of the message before it in the answer. NULL: there is no memory for it, or
 * there was none for one that it follows; its lease runs out. */
static struct held *take(struct hf_consumer *c, struct answer *answer,
                         const struct hf_message *m, struct held *before)
{
    int64_t now_ms = client_now_ms();
    int64_t lease_ms = m->next_visible_at - c->client->stamp.cluster_ms;
    struct held *h = calloc(1, sizeof *h);

    if (h == NULL || m->receipt.len > sizeof h->receipt ||
        (m->follows && before == NULL)) {
        free(h);
        return NULL;
    }
    h->consumer = c;
    h->answer = answer;
    answer->users++;
    h->message = m;
    h->id = m->id;
    h->probe = c->subscription.probe;
    h->receipt_len = (uint8_t)m->receipt.len;
    memcpy(h->receipt, m->receipt.data, m->receipt.len);
    h->taken_ms = now_ms;
    h->next = c->first;
    if (c->first != NULL) {
        c->first->prev = h;
    }
    c->first = h;
    h->state = m->follows && !PLANTED(client_ignores_follows) ? HELD_FOLLOWING : HELD_WAITING;
    c->count[h->state]++;
    if (m->follows) {
        run_follow(&h->run, &before->run);
    }
    fit_min_life(c, m);
    /* One that is not kept is released when its turn comes. */
    if (ready_keeper(c, lease_ms) &&
        keeper_add(&c->keeper, &h->lease, local_ms(c->client, m->next_visible_at), now_ms)) {
        keeper_wait(&c->keeper, &h->lease, now_ms);
    }
    return h;
}

/* First all are taken, then begun: a listener may settle at once, and what follows must
 * be known by then. */
static void on_messages(void *ctx, struct hf_messages *messages)
{
    struct hf_consumer *c = ctx;
    struct held *taken = NULL;
    struct answer *answer = calloc(1, sizeof *answer);

    if (answer == NULL) {
        hf_messages_free(messages); /* their leases run out */
        return;
    }
    *answer = (struct answer){messages, 1};
    for (size_t i = 0; i < messages->count; i++) {
        taken = take(c, answer, &messages->items[i], taken);
        if (taken != NULL && c->subscription.push_version != 0) {
            taken->last_try =
                ((struct client_answer *)messages)->reply.subscribe.messages[i].last_try;
        }
    }
    begin_waiting(c);
    leave_answer(answer);
}

static void on_refused(void *ctx, const struct hf_error *error)
{
    if (!PLANTED(client_hides_errors)) {
        call_on_error(ctx, error);
    }
}

/* How many messages may come that have not come yet. */
static uint32_t wanted(const struct hf_consumer *c)
{
    if (c->closing || c->count[HELD_WAITING] > c->ahead / 2) {
        return 0; /* ahead: many at once, when there is room for many */
    }
    return run_room(c->options.concurrency + c->ahead + PLANTED(client_extra_credit),
                    c->count[HELD_BEGUN] + c->handing_over + c->count[HELD_WAITING],
                    c->count[HELD_FOLLOWING]);
}

/* ---- turns ---- */

void client_step_consumers(struct hf_client *client, int64_t now_ms)
{
    struct hf_consumer *c = client->consumers;

    while (c != NULL) {
        struct hf_consumer *next = c->next;

        c->calls++; /* it lives through the step */
        tell_lost(c, now_ms);
        if (!PLANTED(client_never_renews) && !(c->closing && PLANTED(client_stop_ends_renewals))) {
            renew(c, now_ms);
        }
        begin_waiting(c);
        release_waiting(c, now_ms);
        client_subscription_step(client, &c->subscription, wanted(c), now_ms);
        c->calls--;
        let_go(c);
        c = next;
    }
}

int64_t client_consumers_wake_ms(const struct hf_client *client)
{
    int64_t at_ms = INT64_MAX;

    for (const struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        int64_t due_ms = c->keeper_ready && c->renewal == NULL
                             ? keeper_due_ms(&c->keeper)
                             : INT64_MAX;
        const struct held *waiting = first_waiting(c);

        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = keeper_lost_ms(&c->keeper);
        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = waiting != NULL ? waiting->taken_ms + AHEAD_MS : INT64_MAX;
        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = wanted(c) > 0 ? client_subscription_wake_ms(client, &c->subscription)
                               : INT64_MAX;
        at_ms = due_ms < at_ms ? due_ms : at_ms;
    }
    return at_ms;
}

size_t client_consumers_watch(const struct hf_client *client, struct pollfd *fds)
{
    size_t count = 0;

    for (const struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        if (c->watched >= 0 && count < CLIENT_WATCHED_MAX) {
            fds[count++] = (struct pollfd){.fd = c->watched, .events = POLLIN};
        }
    }
    return count;
}

static bool is_ready(int fd, const struct pollfd *fds, size_t count)
{
    while (count > 0 && (fds->fd != fd || fds->revents == 0)) {
        fds++;
        count--;
    }
    return count > 0;
}

/* A callback may open a consumer, which goes before all others, and closes none. */
void client_consumers_ready(struct hf_client *client, const struct pollfd *fds,
                            size_t count)
{
    bool nested = client->in_callback;

    for (struct hf_consumer *c = client->consumers; c != NULL && count > 0; c = c->next) {
        if (c->watched >= 0 && is_ready(c->watched, fds, count)) {
            client->in_callback = true;
            c->on_ready(c->options.ctx, c);
            client->in_callback = nested;
        }
    }
}

void client_disown_consumers(struct hf_client *client)
{
    for (struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        c->closing = c->closing || c->subscription.asked_ms != 0;
        c->watched = c->closing ? -1 : c->watched;
        while (c->first != NULL) {
            drop(c->first);
        }
    }
}

void client_drop_consumers(struct hf_client *client)
{
    while (client->consumers != NULL) {
        struct hf_consumer *c = client->consumers;

        CHECK(c->calls == 0);
        while (c->first != NULL) {
            drop(c->first);
        }
        client_subscription_close(client, &c->subscription);
        client->consumers = c->next;
        free(c);
    }
}

/* ---- the interface ---- */

static int check_options(const struct hf_consumer_options *o, struct hf_error *error)
{
    if (o == NULL || o->on_message == NULL) {
        return client_error(error, HF_E_INVALID_ARGUMENT,
                            "a consumer requires on_message");
    }
    if (o->concurrency > CONCURRENCY_MAX) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "concurrency must be 1..%u",
                            CONCURRENCY_MAX);
    }
    if (o->filter != NULL && strlen(o->filter) > LIMIT_FILTER) {
        return client_error(error, HF_E_INVALID_ARGUMENT,
                            "the filter is longer than %u bytes", LIMIT_FILTER);
    }
    return HF_OK;
}

/* Without visibility_ms as soon as the length of a lease is known. */
static int open_keeper(struct hf_consumer *c, struct hf_error *error)
{
    struct hf_consumer_options *o = &c->options;
    struct keeper_options keep;

    if (o->give_up_after_ms == 0 || PLANTED(client_never_gives_up)) {
        o->give_up_after_ms = GIVE_UP_MS;
    }
    keeper_options_for(&keep, o->visibility_ms, o->give_up_after_ms);
    if (o->min_life_ms != 0 || o->interval_ms != 0) {
        keep.min_life_ms = o->min_life_ms;
        keep.interval_ms = o->interval_ms;
    } else if (o->visibility_ms == 0 && o->give_up_after_ms > 0) {
        return HF_OK;
    }
    c->keeper_ready = keeper_init(&c->keeper, &keep);
    return c->keeper_ready
               ? HF_OK
               : client_error(error, HF_E_INVALID_ARGUMENT,
                              "invalid lease renewal settings: no time may be "
                              "negative, min_life_ms and interval_ms must be set "
                              "together, and visibility_ms must be greater than both");
}

int hf_consumer_open(struct hf_client *client, const char *queue,
                     const struct hf_consumer_options *options,
                     struct hf_consumer **out, struct hf_error *error)
{
    struct hf_consumer *c;
    int rc = client_check_name(queue, error);

    if (rc == HF_OK && strlen(queue) > LIMIT_QUEUE_NAME) {
        rc = client_error(error, HF_E_INVALID_ARGUMENT,
                          "the name is longer than %u bytes", LIMIT_QUEUE_NAME);
    }
    if (rc == HF_OK) {
        rc = check_options(options, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    c = calloc(1, sizeof *c);
    if (c == NULL) {
        return client_out_of_memory(error);
    }
    c->client = client;
    c->watched = -1;
    c->options = *options;
    if (c->options.concurrency == 0) {
        c->options.concurrency = 1;
    }
    memcpy(c->queue, queue, strlen(queue) + 1);
    if (options->filter != NULL) {
        memcpy(c->filter, options->filter, strlen(options->filter) + 1);
    }
    rc = open_keeper(c, error);
    if (rc != HF_OK) {
        free(c);
        return rc;
    }
    c->subscription = (struct client_subscription){
        .queue = c->queue,
        .filter = c->filter,
        .lease = {c->options.visibility_ms != 0, c->options.visibility_ms},
        .on_messages = on_messages,
        .on_refused = on_refused,
        .ctx = c};
    client_subscription_open(client, &c->subscription);
    c->next = client->consumers;
    client->consumers = c;
    *out = c;
    return client_error(error, HF_OK, "%s", "");
}

int hf_consumer_settle(struct hf_consumer *c, struct hf_bytes receipt,
                       enum hf_outcome outcome, const char *reason)
{
    const struct hf_settle_entry entry = {.receipt = receipt,
                                          .reason = hf_text(reason)};

    return hf_consumer_settle_entry(c, outcome, &entry);
}

int hf_consumer_settle_entry(struct hf_consumer *c, enum hf_outcome outcome,
                             const struct hf_settle_entry *entry)
{
    const struct client_settlement how = {.outcome = outcome, .entry = *entry};

    return client_consumer_settle(c, &how);
}

int client_consumer_settle(struct hf_consumer *c, const struct client_settlement *how)
{
    struct hf_bytes receipt = how->entry.receipt;
    struct held *h = c->first;

    if (how->outcome < HF_OUTCOME_ACK || how->outcome > HF_OUTCOME_REJECT) {
        return HF_E_INVALID_ARGUMENT;
    }
    while (h != NULL && (h->state != HELD_BEGUN || h->receipt_len != receipt.len ||
                         memcmp(h->receipt, receipt.data, receipt.len) != 0)) {
        h = h->next;
    }
    if (h == NULL) {
        return HF_E_MESSAGE_NOT_FOUND;
    }
    h->untouched = how->untouched;
    h->backoff = how->backoff;
    settle(h, how->outcome, &how->entry);
    return HF_OK;
}

void hf_consumer_ahead(struct hf_consumer *c, unsigned count)
{
    unsigned most = CONCURRENCY_MAX - c->options.concurrency;

    c->ahead = count < most ? count : most;
}

const struct hf_error *hf_consumer_lost(const struct hf_consumer *c)
{
    return c->lost;
}

size_t hf_consumer_held(const struct hf_consumer *c)
{
    return c->count[HELD_BEGUN];
}

int hf_consumer_watch(struct hf_consumer *c, int fd,
                      void (*on_ready)(void *ctx, struct hf_consumer *consumer))
{
    struct pollfd watched[CLIENT_WATCHED_MAX];

    if (fd >= 0 &&
        (on_ready == NULL || (c->watched < 0 && client_consumers_watch(c->client, watched) ==
                                                    CLIENT_WATCHED_MAX))) {
        return HF_E_INVALID_ARGUMENT;
    }
    c->watched = fd;
    c->on_ready = on_ready;
    return HF_OK;
}

static bool is_busy(const struct hf_consumer *c)
{
    return c->first != NULL || c->calls > 0 ||
           c->subscription.state != SUBSCRIPTION_OFF;
}

/* The first of each run that waits for one that was begun. What follows one that is
 * being settled is met by its answer. */
static void give_back_following(struct hf_consumer *c)
{
    struct held *h = c->first;

    while (h != NULL) {
        if (h->state == HELD_BEGUN && after(h) != NULL) {
            give_back(after(h));
            h = c->first; /* what was given back, and more, is not there any more */
        } else {
            h = h->next;
        }
    }
}

int hf_consumer_stop(struct hf_consumer *c)
{
    if (c->client->in_callback) {
        return HF_E_INVALID_ARGUMENT;
    }
    client_leave_parent(c->client);
    c->closing = true;
    begin_waiting(c);
    give_back_following(c);
    if (!PLANTED(client_stays_subscribed)) {
        client_subscription_end(c->client, &c->subscription);
    }
    return HF_OK;
}

static void poll_while_busy(struct hf_consumer *c, int64_t timeout_ms)
{
    int64_t until_ms = client_now_ms() + timeout_ms;
    int rc = HF_OK;

    while (is_busy(c) && client_now_ms() < until_ms && rc == HF_OK) {
        rc = hf_poll(c->client, NULL, 0, until_ms - client_now_ms());
    }
}

/* Nobody will settle what is still being worked on. */
static void release_begun(struct hf_consumer *c)
{
    struct held *h = c->first;

    if (c->count[HELD_BEGUN] == 0) {
        return;
    }
    while (h != NULL) {
        if (h->state == HELD_BEGUN) {
            release(h);
            h = c->first;
        } else {
            h = h->next;
        }
    }
    poll_while_busy(c, RELEASE_MS);
}

int hf_consumer_close(struct hf_consumer *c, int64_t timeout_ms)
{
    int rc = hf_consumer_stop(c);

    if (rc != HF_OK) {
        return rc;
    }
    poll_while_busy(c, timeout_ms);
    rc = is_busy(c) ? HF_E_TIMEOUT : HF_OK;
    c->watched = -1;
    release_begun(c);
    client_subscription_close(c->client, &c->subscription);
    while (c->first != NULL) {
        drop(c->first);
    }
    c->closed = true;
    let_go(c);
    return rc;
}

static void note_change(struct hf_client *client)
{
    client->consumers_changed = true;
    if (client->on_begin != NULL) {
        client->on_begin(client->begin_ctx);
    }
}

void client_consumer_push(struct hf_consumer *c, uint64_t version)
{
    c->subscription.push_version = version;
    note_change(c->client);
}

void client_consumer_widen(struct hf_consumer *c, unsigned concurrency)
{
    CHECK(concurrency >= c->options.concurrency);
    CHECK(concurrency + c->ahead <= CONCURRENCY_MAX);
    c->options.concurrency = concurrency;
    note_change(c->client);
}

void client_consumer_retire(struct hf_consumer *c)
{
    CHECK(hf_consumer_stop(c) == HF_OK);
    note_change(c->client);
}

bool client_consumer_is_busy(const struct hf_consumer *c)
{
    return is_busy(c);
}

bool client_consumer_is_last_try(const struct hf_consumer *c)
{
    return c->in_last_try;
}

const struct op_message *client_consumer_received(const struct hf_consumer *c)
{
    return c->in_message;
}

bool client_consumer_is_probe(const struct hf_consumer *c)
{
    return c->in_probe;
}
