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
 * consumer_limit.c ends work that takes too long, and consumer_isolation.c runs suspects
 * alone. Either can make the consumer hold back, as a close does.
 *
 * I1: what was begun ends exactly once: `on_end`, and then it is freed.
 * I2: the consumer lives until its last call has ended (calls).
 * I3: what was begun and is being settled keeps its place for what follows it. */
#include "proto/client/consumer.h"

#include "proto/check.h"
#include "proto/planted.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CONCURRENCY_MAX 256u
#define GIVE_UP_MS      43200000 /* 12 h: no lease lasts longer */
#define AHEAD_MS        2000     /* then others may take what was fetched ahead */
#define RELEASE_MS      1000     /* a close without success waits so long for its releases */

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

void client_consumer_on_lost(struct hf_consumer *c, struct hf_id id, struct hf_bytes receipt,
                             const struct hf_error *why)
{
    bool nested = c->client->in_callback;

    if (!c->closed && c->options.on_lost != NULL) {
        c->client->in_callback = true;
        c->lost = why;
        c->options.on_lost(c->options.ctx, id, receipt);
        c->lost = NULL;
        c->client->in_callback = nested;
    }
}

void client_consumer_on_end(struct hf_consumer *c, struct hf_id id, struct hf_bytes receipt,
                            enum hf_outcome outcome, const struct hf_error *error)
{
    bool nested = c->client->in_callback;

    if (!c->closed && c->options.on_end != NULL) {
        c->client->in_callback = true;
        c->options.on_end(c->options.ctx, id, receipt, outcome, error);
        c->client->in_callback = nested;
    }
}

void client_consumer_on_error(struct hf_consumer *c, const struct hf_error *error)
{
    bool nested = c->client->in_callback;

    if (!c->closing && c->options.on_error != NULL) {
        c->client->in_callback = true;
        c->options.on_error(c->options.ctx, error);
        c->client->in_callback = nested;
    }
}

/* ---- what comes ---- */

/* The listener may have settled it itself. */
static bool is_held(const struct hf_consumer *c, const struct held *wanted)
{
    const struct held *h = c->first;

    while (h != NULL && h != wanted) {
        h = h->next;
    }
    return h != NULL;
}

/* It takes nothing, and releases what it has not begun. A suspect is exempt. */
static bool holds_back(const struct hf_consumer *c)
{
    return c->closing || c->isolation.suspect != NULL || hf_consumer_is_stuck(c);
}

void client_consumer_move(struct held *h, enum held_state state)
{
    h->consumer->count[h->state]--;
    h->state = state;
    h->consumer->count[h->state]++;
}

void client_consumer_promote(struct held *h)
{
    if (!client_isolation_claims(h, client_now_ms())) {
        client_consumer_begin(h);
    }
}

void client_consumer_begin(struct held *h)
{
    struct hf_consumer *c = h->consumer;
    struct answer *answer = h->answer;
    int64_t now_ms = client_now_ms();
    enum hf_outcome outcome;

    if ((h->state == HELD_SUSPECT ? c->closing : holds_back(c)) ||
        !keeper_begin(&c->keeper, &h->lease, now_ms)) {
        client_consumer_release(h);
        return;
    }
    if (client_isolation_defers(h)) {
        return;
    }
    h->answer = NULL;
    client_consumer_move(h, HELD_BEGUN);
    client_limit_start(h, now_ms);
    c->client->allowance = (struct client_allowance){0};
    c->in_probe = h->probe;
    c->in_last_try = h->last_try;
    c->in_message = ((struct client_answer *)answer->messages)->reply.subscribe.messages +
                    (h->message - answer->messages->items);
    outcome = call_on_message(c, h->message);
    if (outcome != HF_OUTCOME_LATER && is_held(c, h)) {
        client_consumer_finish(h, outcome, NULL);
    }
    client_consumer_leave_answer(answer);
}

/* The one that was taken first of those that wait for room; NULL: there is none. */
static struct held *first_waiting(const struct hf_consumer *c)
{
    struct held *first = NULL;

    if (c->count[HELD_WAITING] == 0) {
        return NULL;
    }
    for (struct held *h = c->first; h != NULL; h = h->next) {
        first = h->state == HELD_WAITING ? h : first;
    }
    return first;
}

/* As far as there is room; to be released, when holding back, all of them. */
static void begin_waiting(struct hf_consumer *c)
{
    struct held *h;

    while ((h = first_waiting(c)) != NULL &&
           (holds_back(c) ||
            c->count[HELD_BEGUN] + c->handing_over < c->options.concurrency)) {
        client_consumer_begin(h);
    }
}

/* The first of each run that waits for one that was begun, or for a suspect. What
 * follows one that is being settled is met by its answer. */
static void give_back_following(struct hf_consumer *c)
{
    struct held *h = c->first;

    while (h != NULL) {
        if ((h->state == HELD_BEGUN || h->state == HELD_SUSPECT) &&
            client_consumer_follower(h) != NULL) {
            client_consumer_give_back(client_consumer_follower(h));
            h = c->first; /* what was given back, and more, is not there any more */
        } else {
            h = h->next;
        }
    }
}

/* The stream ends first, or what is released would come straight back. */
static void hold_back(struct hf_consumer *c)
{
    if (c->closing ? !PLANTED(client_stays_subscribed)
                   : c->subscription.credit + c->subscription.offered > 0 ||
                         hf_consumer_is_stuck(c)) {
        client_subscription_end(c->client, &c->subscription);
    }
    begin_waiting(c);
    give_back_following(c);
}

/* Others may have time for it. Nothing more is fetched ahead until the owner says so. */
static void release_waiting(struct hf_consumer *c, int64_t now_ms)
{
    struct held *h;

    while ((h = first_waiting(c)) != NULL && h->taken_ms + AHEAD_MS <= now_ms) {
        c->ahead = 0;
        client_consumer_release(h);
    }
}

/* `before`: of the message before it in the answer. NULL: there is no memory for it, or
 * there was none for one that it follows; its lease runs out. */
static struct held *take(struct hf_consumer *c, struct answer *answer,
                         const struct hf_message *m, struct held *before)
{
    int64_t now_ms = client_now_ms();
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
    client_consumer_keep(h, now_ms);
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
        const struct op_message *sent =
            &((struct client_answer *)messages)->reply.subscribe.messages[i];

        taken = take(c, answer, &messages->items[i], taken);
        if (taken == NULL) {
            continue;
        }
        taken->last_try = sent->last_try;
        client_isolation_note(taken, sent->suspect);
        if (taken->state == HELD_WAITING) {
            (void)client_isolation_claims(taken, taken->taken_ms);
        }
    }
    begin_waiting(c);
    client_consumer_leave_answer(answer);
}

static void on_refused(void *ctx, const struct hf_error *error)
{
    if (!PLANTED(client_hides_errors)) {
        client_consumer_on_error(ctx, error);
    }
}

static unsigned ahead_of(const struct hf_consumer *c)
{
    return c->subscription.may_prefetch ? c->ahead : 0;
}

/* A settle that carries credit keeps its place until the response. */
static uint32_t room_of(const struct hf_consumer *c)
{
    return run_room(c->options.concurrency + ahead_of(c) + PLANTED(client_extra_credit),
                    c->count[HELD_BEGUN] + c->handing_over + c->count[HELD_WAITING] +
                        c->subscription.offered,
                    c->count[HELD_FOLLOWING]);
}

/* A consumer that prefetches gives its credit in bulk instead, before its slots are idle. */
bool client_consumer_may_offer(const struct hf_consumer *c)
{
    return c->subscription.state == SUBSCRIPTION_ON && !holds_back(c) && !c->isolation.probing &&
           ahead_of(c) == 0 && room_of(c) > c->subscription.credit;
}

/* How many messages may come that have not come yet. */
static uint32_t wanted(const struct hf_consumer *c)
{
    const uint32_t room = room_of(c);

    if (holds_back(c) || c->count[HELD_WAITING] > ahead_of(c) / 2) {
        return 0; /* ahead: many at once, when there is room for many */
    }
    return c->isolation.probing && room > 1 ? 1 : room;
}

bool client_consumer_awaits_leader(const struct hf_consumer *c)
{
    if (c->closed || c->subscription.push_version != 0) {
        return false;
    }
    return !c->closing || c->count[HELD_BEGUN] > 0 ||
           client_now_ms() < c->stopped_ms + c->client->timeout_ms;
}

/* One more subscription, without credit, makes the leader release what was on its way to a lost one. */
static bool must_end_stream(const struct hf_consumer *c)
{
    return c->closing && c->subscription.unconfirmed && client_consumer_awaits_leader(c);
}

/* The subscription also reports cancelled jobs, so a consumer without room needs one too. */
static bool listens(const struct hf_consumer *c)
{
    return c->subscription.on_cancelled != NULL && !c->closing && !hf_consumer_is_stuck(c);
}

/* ---- turns ---- */

void client_step_consumers(struct hf_client *client, int64_t now_ms)
{
    struct hf_consumer *c = client->consumers;

    while (c != NULL) {
        struct hf_consumer *next = c->next;

        c->calls++; /* it lives through the step */
        client_limit_step(c, now_ms);
        client_consumer_tell_lost(c, now_ms);
        if (!PLANTED(client_never_renews) && !(c->closing && PLANTED(client_stop_ends_renewals))) {
            client_consumer_renew(c, now_ms);
        }
        if (holds_back(c)) {
            hold_back(c);
            client_isolation_step(c, now_ms);
        }
        begin_waiting(c);
        release_waiting(c, now_ms);
        c->subscription.listens = listens(c) || must_end_stream(c);
        client_subscription_step(client, &c->subscription, wanted(c), now_ms);
        c->calls--;
        client_consumer_let_go(c);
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
        at_ms = c->limits.due_ms < at_ms ? c->limits.due_ms : at_ms;
        due_ms = client_isolation_wake_ms(c);
        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = keeper_lost_ms(&c->keeper);
        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = waiting != NULL ? waiting->taken_ms + AHEAD_MS : INT64_MAX;
        at_ms = due_ms < at_ms ? due_ms : at_ms;
        due_ms = client_subscription_is_needed(&c->subscription, wanted(c))
                     ? client_subscription_wake_ms(client, &c->subscription)
                     : INT64_MAX;
        at_ms = due_ms < at_ms ? due_ms : at_ms;
    }
    return at_ms;
}

/* A stopping consumer has no subscription that would notice a dead connection, and its last releases
 * have only RELEASE_MS. So the leader is watched for as long as there is work. */
void client_consumers_want(const struct hf_client *client, struct finder_want *want)
{
    for (const struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        if (c->closing && c->count[HELD_BEGUN] > 0) {
            want->leader = want->flying = true;
        }
    }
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

static void drop_all(struct hf_consumer *c)
{
    while (c->first != NULL) {
        client_consumer_drop(c->first);
    }
    client_limit_forget(c);
}

void client_disown_consumers(struct hf_client *client)
{
    for (struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        c->closing = c->closing || c->subscription.asked_ms != 0;
        c->subscription.unconfirmed = false; /* The stream is the parent's. */
        c->watched = c->closing ? -1 : c->watched;
        drop_all(c);
    }
}

void client_drop_consumers(struct hf_client *client)
{
    while (client->consumers != NULL) {
        struct hf_consumer *c = client->consumers;

        CHECK(c->calls == 0);
        drop_all(c);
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
    if (o->filter != NULL && strlen(o->filter) > LIMIT_RECEIVE_FILTER) {
        return client_error(error, HF_E_INVALID_ARGUMENT,
                            "the filter is longer than %u bytes", LIMIT_RECEIVE_FILTER);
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
    c->limits.due_ms = INT64_MAX;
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
        .isolate = true,
        .max_run = RUN_LENGTH,
        .on_messages = on_messages,
        .on_refused = on_refused,
        .on_accepted = client_consumer_on_subscribed,
        .on_cancelled = client_consumer_on_cancelled,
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

struct held *client_consumer_find(const struct hf_consumer *c, struct hf_bytes receipt)
{
    struct held *h = c->first;

    while (h != NULL && (h->state != HELD_BEGUN || h->receipt_len != receipt.len ||
                         memcmp(h->receipt, receipt.data, receipt.len) != 0)) {
        h = h->next;
    }
    return h;
}

int hf_consumer_pause_group(struct hf_consumer *c, struct hf_bytes receipt, int64_t delay_ms)
{
    const struct client_settlement how = {
        .outcome = HF_OUTCOME_RELEASE,
        .entry = {.receipt = receipt, .has_delay = 1, .delay_ms = delay_ms},
        .backoff = true, /* The node cuts the delay to the queue's max_delay. */
        .pause_group = true};

    return client_consumer_settle(c, &how);
}

int client_consumer_settle(struct hf_consumer *c, const struct client_settlement *how)
{
    struct hf_bytes receipt = how->entry.receipt;
    struct held *h;

    if (how->outcome < HF_OUTCOME_ACK || how->outcome > HF_OUTCOME_REJECT) {
        return HF_E_INVALID_ARGUMENT;
    }
    h = client_consumer_find(c, receipt);
    if (h == NULL) {
        return client_limit_settle(c, receipt, how->outcome) ? HF_OK : HF_E_MESSAGE_NOT_FOUND;
    }
    h->untouched = how->untouched;
    h->backoff = how->backoff;
    h->pauses_group = how->pause_group;
    client_consumer_finish(h, how->outcome, &how->entry);
    return HF_OK;
}

void hf_consumer_ahead(struct hf_consumer *c, unsigned count)
{
    unsigned most = CONCURRENCY_MAX - c->options.concurrency;

    c->ahead = count < most ? count : most;
    c->subscription.max_run = c->ahead < RUN_LENGTH ? RUN_LENGTH : 1 + c->ahead;
}

void hf_consumer_isolate_suspects(struct hf_consumer *c, int on)
{
    c->subscription.isolate = on != 0;
}

const struct hf_error *hf_consumer_lost(const struct hf_consumer *c)
{
    return c->lost;
}

size_t hf_consumer_held(const struct hf_consumer *c)
{
    return c->count[HELD_BEGUN] + c->limits.working;
}

size_t hf_consumer_waiting(const struct hf_consumer *c)
{
    return c->count[HELD_FOLLOWING] + c->count[HELD_WAITING] + c->count[HELD_SUSPECT];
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
    return c->first != NULL || c->calls > 0 || client_limit_is_busy(c) ||
           c->subscription.state != SUBSCRIPTION_OFF || must_end_stream(c);
}

int hf_consumer_stop(struct hf_consumer *c)
{
    if (c->client->in_callback) {
        return HF_E_INVALID_ARGUMENT;
    }
    client_leave_parent(c->client);
    c->stopped_ms = c->closing ? c->stopped_ms : client_now_ms();
    c->closing = true;
    hold_back(c);
    client_isolation_step(c, client_now_ms());
    return HF_OK;
}

static void poll_while_busy(struct hf_consumer *c, int64_t timeout_ms)
{
    int64_t until_ms = client_now_ms() + timeout_ms;
    int rc = HF_OK;

    while (is_busy(c) && client_now_ms() < until_ms && rc == HF_OK) {
        /* In steps, because no event marks the end of the wait for a leader. */
        const int64_t left_ms = until_ms - client_now_ms();

        rc = hf_poll(c->client, NULL, 0, MAX(MIN(left_ms, FINDER_SLOW_PACE_MS), 0));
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
            client_consumer_release(h);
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
    drop_all(c);
    c->closed = true;
    client_consumer_let_go(c);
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
    c->subscription.isolate = false; /* An endpoint cannot crash the gateway. */
    c->subscription.max_run = 0;
    /* The endpoint has the request already, so an early report of a cancel would save nothing. */
    c->subscription.on_cancelled = NULL;
    c->subscription.on_accepted = NULL;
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

int hf_consumer_is_last_try(const struct hf_consumer *c)
{
    return c->in_last_try;
}

const struct op_message *client_consumer_received(const struct hf_consumer *c)
{
    return c->in_message;
}

bool client_consumer_runs_alone(const struct hf_consumer *c)
{
    return c->isolation.suspect != NULL;
}

bool client_consumer_is_probe(const struct hf_consumer *c)
{
    return c->in_probe;
}
