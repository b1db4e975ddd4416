/* client_subscribe.c: subscriptions: messages that the leader sends as they become
 * ready, for as long as there is credit.
 *
 *   OFF --leader, credit--> ASKED --first reply--> ON --ended by its owner--> ENDING
 *    ^                        |                     |                            |
 *    +--- last reply, link lost, another leader ----+----------------------------+
 *
 * Under the next leader it goes on by itself. What was on its way to a lost link comes
 * again, because each reply with messages is an attempt: the next SUBSCRIBE names the
 * first one that was not seen. A refusal that the owner should know of is told, and
 * tried again after a pause.
 *
 * Credit goes to the node in a CREDIT request, or as an offer in a settle. An offer counts only
 * when the settle's response reports it, which happens before any message uses it.
 *
 * S1: credit = what the node may still send; it was given that much and has not sent
 * it. */
#include "proto/client/client.h"

#include "proto/check.h"
#include "proto/planted.h"

void client_subscription_open(struct hf_client *client, struct client_subscription *s)
{
    client_random(s->attempt);
    s->state = SUBSCRIPTION_OFF;
    s->wanted_ms = -1;
    s->next = client->subscriptions;
    client->subscriptions = s;
}

void client_subscription_close(struct hf_client *client, struct client_subscription *s)
{
    struct client_subscription **at = &client->subscriptions;

    while (*at != NULL && *at != s) {
        at = &(*at)->next;
    }
    if (*at != NULL) {
        *at = s->next;
    }
}

/* The node has forgotten it, or will not be heard any more. If it was to end it may be gone
 * on return. */
static void switch_off(struct client_subscription *s)
{
    bool ended = s->state == SUBSCRIPTION_ENDING;

    s->state = SUBSCRIPTION_OFF;
    s->id = 0;
    s->credit = 0;
    if (ended && s->on_ended != NULL) {
        s->on_ended(s->ctx);
    }
}

/* ---- asking ---- */

#define LEVEL_PAUSE_MS 5 /* Between attempts while the leader is asked for its level. */

static int write_request(struct hf_client *c, unsigned node, struct op_request *request)
{
    struct link *link = finder_link(&c->finder, node);

    request->id = c->next_id++;
    return link != NULL ? link_request(link, request) : HF_E_CLOSED;
}

/* Each try costs a pause, which grows, before the next. */
static void pause_after(struct hf_client *c, struct client_subscription *s,
                        int64_t at_least_ms, int64_t now_ms)
{
    int64_t pause_ms = backoff_delay_ms(&c->backoff, s->tries++);

    s->retry_ms = now_ms + (pause_ms > at_least_ms ? pause_ms : at_least_ms);
    s->wanted_ms = -1;
}

/* The SUBSCRIBE with this id needs more than the level of the leader's link. */
static void wait_for_level(struct hf_client *c, struct client_subscription *s, uint64_t id,
                           int64_t now_ms)
{
    struct hf_error error;

    s->unsupported_id = s->unsupported_id != 0 ? s->unsupported_id : id;
    if (client_level_is_too_low(c, (unsigned)c->finder.leader, s->unsupported_id, &error)) {
        s->unsupported_id = 0;
        pause_after(c, s, 0, now_ms);
        s->on_refused(s->ctx, &error);
    } else {
        s->retry_ms = now_ms + LEVEL_PAUSE_MS;
        s->wanted_ms = -1;
    }
}

static void subscribe(struct hf_client *c, struct client_subscription *s,
                      uint32_t credit, int64_t now_ms)
{
    struct op_request request = {.op = OP_SUBSCRIBE};
    unsigned leader = (unsigned)c->finder.leader;
    struct op_buffer held = {0};
    int rc;

    if (PLANTED(client_new_attempt)) {
        client_random(s->attempt);
    }
    request.subscribe =
        (struct op_subscribe){.queue = slice_text(s->queue),
                              .credit = credit,
                              .lease = s->lease,
                              .attempt = slice_of(s->attempt, sizeof s->attempt)};
    request.subscribe.session = s->session;
    if (s->filter[0] != '\0') {
        request.subscribe.filter = slice_text(s->filter);
    }
    request.subscribe.consumer = s->consumer;
    request.subscribe.push_version = s->push_version;
    request.subscribe.isolate = s->isolate;
    request.subscribe.max_run = s->max_run;
    request.subscribe.report_cancels = s->on_cancelled != NULL;
    if (s->list_held != NULL) {
        s->list_held(s->ctx, &held);
        request.subscribe.credit += (uint32_t)(held.len / RECEIPT_BYTES);
        request.subscribe.watch =
            held.len > 0 ? slice_of(held.data, held.len) : slice_text("");
    }
    rc = held.failed ? HF_E_MEMORY_LOW : write_request(c, leader, &request);
    op_buffer_done(&held);
    if (rc == HF_E_UNSUPPORTED) {
        wait_for_level(c, s, request.id, now_ms);
        return;
    }
    s->unsupported_id = 0;
    if (rc != HF_OK) {
        pause_after(c, s, 0, now_ms); /* out of memory */
        return;
    }
    finder_owed(&c->finder, now_ms);
    s->state = SUBSCRIPTION_ASKED;
    s->asked_ms = now_ms;
    s->unconfirmed = true;
    s->id = request.id;
    s->node = leader;
    s->credit = credit;
    s->wanted_ms = -1;
}

static void seek_leader(struct hf_client *c, struct client_subscription *s,
                        int64_t now_ms)
{
    struct hf_error error;

    if (s->wanted_ms < 0) {
        s->wanted_ms = now_ms;
    }
    if (now_ms - s->wanted_ms >= c->timeout_ms) {
        s->wanted_ms = now_ms;
        (void)client_no_leader(c, &error);
        s->on_refused(s->ctx, &error);
    }
}

bool client_subscription_is_needed(const struct client_subscription *s, uint32_t wanted)
{
    if (s->offered > 0) {
        return false; /* A lost delivery may need the places of the open offers. */
    }
    return wanted > 0 || s->held > 0 || s->listens;
}

void client_subscription_step(struct hf_client *c, struct client_subscription *s,
                              uint32_t wanted, int64_t now_ms)
{
    struct op_request request = {.op = OP_CREDIT};

    s->wanted = s->state == SUBSCRIPTION_OFF && client_subscription_is_needed(s, wanted) &&
                now_ms >= s->retry_ms;
    if (s->wanted && finder_leader_link(&c->finder) != NULL) {
        subscribe(c, s, wanted, now_ms);
    } else if (s->wanted) {
        seek_leader(c, s, now_ms);
    } else if ((s->state == SUBSCRIPTION_ASKED || s->state == SUBSCRIPTION_ON) &&
               wanted > s->credit) {
        request.credit =
            (struct op_credit){.subscription = s->id, .credit = wanted - s->credit};
        if (write_request(c, s->node, &request) == HF_OK) {
            s->credit = wanted;
        }
    }
}

void client_subscription_end(struct hf_client *c, struct client_subscription *s)
{
    struct op_request request = {.op = OP_UNSUBSCRIBE};

    s->wanted = false;
    if (s->state == SUBSCRIPTION_ENDING) {
        return;
    }
    if (s->state == SUBSCRIPTION_OFF) {
        s->state = SUBSCRIPTION_ENDING;
        switch_off(s);
        return;
    }
    request.unsubscribe.subscription = s->id;
    s->state = SUBSCRIPTION_ENDING;
    if (write_request(c, s->node, &request) == HF_OK) {
        finder_owed(&c->finder, client_now_ms());
    } else {
        switch_off(s);
    }
}

/* ---- offers ---- */

void client_subscription_offer(struct client_subscription *s, struct client_call *settle)
{
    settle->offered_to = s;
    settle->request.settle.stream = slice_of(s->attempt, 8);
    settle->request.settle.credit = settle->request.settle.count;
    s->offered += settle->request.settle.credit;
}

void client_subscription_close_offer(const struct client_call *settle, const struct op_reply *reply)
{
    struct client_subscription *s = settle->offered_to;

    CHECK(s->offered >= settle->request.settle.credit);
    s->offered -= settle->request.settle.credit;
    if (reply != NULL && s->state != SUBSCRIPTION_OFF) {
        s->credit += reply->settle.credit;
    }
}

void client_subscription_offer_timed_out(struct hf_client *c, const struct client_call *settle)
{
    struct client_subscription *s = settle->offered_to;

    if (s->state != SUBSCRIPTION_OFF) {
        s->credit += settle->request.settle.credit; /* Messages may use it until the end. */
        client_subscription_end(c, s);
    }
}

/* ---- what the node says ---- */

static void next_attempt(struct client_subscription *s)
{
    size_t i = sizeof s->attempt;

    while (i > 8 && ++s->attempt[i - 1] == 0) {
        i--;
    }
}

/* HF_E_PROTOCOL: more than it had credit for. */
static int on_pushed(struct client_subscription *s, struct client_answer *kept)
{
    const struct op_subscribe_reply *reply = &kept->reply.subscribe;
    uint32_t count = kept->reply.subscribe.count;
    struct slice ended = kept->reply.subscribe.ended;
    int rc = count <= s->credit && ended.len % RECEIPT_BYTES == 0
                 ? client_read_messages(kept, kept->reply.subscribe.messages, count)
                 : HF_E_PROTOCOL;

    if (rc != HF_OK) {
        client_answer_free(kept);
        return rc;
    }
    s->tries = 0;
    s->may_prefetch = !kept->reply.subscribe.rate_limited;
    if (s->state == SUBSCRIPTION_ASKED) {
        s->state = SUBSCRIPTION_ON;
        if (s->on_accepted != NULL) {
            s->on_accepted(s->ctx);
        }
    }
    if (ended.len > 0 && s->on_leases_ended != NULL) {
        s->on_leases_ended(s->ctx, ended);
    }
    for (uint32_t i = 0; s->on_cancelled != NULL && i < reply->cancelled_count; i++) {
        const struct message_id id = reply->cancelled[i].id;

        s->on_cancelled(s->ctx, (struct hf_id){id.high, id.low});
    }
    if (count == 0) {
        client_answer_free(kept);
        return HF_OK;
    }
    s->credit -= count;
    next_attempt(s);
    s->probe = kept->reply.subscribe.probe;
    s->on_messages(s->ctx, &kept->messages);
    return HF_OK;
}

static void on_over(struct hf_client *c, struct client_subscription *s,
                    const struct op_error *error, int64_t now_ms)
{
    unsigned node = s->node;
    bool ending = s->state == SUBSCRIPTION_ENDING;
    struct hf_error converted;

    s->unconfirmed = error->status != HF_OK && status_class(error->status) != STATUS_CLASS_CLIENT;
    switch_off(s);
    switch (login_judge_status(&c->login, error->status)) {
    case HF_OK:
        return;
    case HF_E_NOT_LEADER:
    case HF_E_NO_LEADER:
    case HF_E_UNAVAILABLE:
    case HF_E_UNKNOWN_OUTCOME: /* a claim was out when its term ended */
        finder_refused(&c->finder, node, now_ms);
        finder_hint(&c->finder, error->leader, now_ms);
        return;
    default:
        break;
    }
    if (!ending) {
        pause_after(c, s, error->retry_after_ms, now_ms);
        client_error_from_op(&converted, error);
        s->on_refused(s->ctx, &converted);
    }
}

int client_subscriptions_on_message(struct hf_client *c, unsigned node, uint64_t id,
                                    struct slice message, int64_t now_ms)
{
    struct client_subscription *s = c->subscriptions;
    struct client_answer *kept;
    int rc;

    while (s != NULL && (s->id != id || s->node != node)) {
        s = s->next;
    }
    if (s == NULL) {
        return HF_OK;
    }
    rc = client_decode_kept(message, OP_SUBSCRIBE, &kept);
    if (rc != HF_OK) {
        return rc;
    }
    client_note_stamp(c, node, &kept->reply, s->state == SUBSCRIPTION_ASKED ? s->asked_ms : 0);
    if (kept->reply.error.status == HF_OK && kept->reply.subscribe.more) {
        return on_pushed(s, kept);
    }
    on_over(c, s, &kept->reply.error, now_ms);
    client_answer_free(kept);
    return HF_OK;
}

/* ---- what the finder says, and is told ---- */

void client_subscriptions_denied(struct hf_client *c, unsigned node)
{
    const struct finder_node *n = &c->finder.nodes[node];
    struct client_subscription *next;
    struct hf_error error;

    for (struct client_subscription *s = c->subscriptions; s != NULL; s = next) {
        next = s->next;
        if (s->wanted) {
            s->wanted = false;
            pause_after(c, s, 0, client_now_ms());
            (void)client_error(&error, n->refusal, "%s: %s", n->address, n->why);
            s->on_refused(s->ctx, &error);
        }
    }
}

void client_subscriptions_lost(struct hf_client *c, unsigned node)
{
    struct client_subscription *next;

    for (struct client_subscription *s = c->subscriptions; s != NULL; s = next) {
        next = s->next;
        if (s->state != SUBSCRIPTION_OFF && s->node == node) {
            switch_off(s);
        }
    }
}

void client_subscriptions_move(struct hf_client *c, unsigned leader)
{
    struct client_subscription *next;

    for (struct client_subscription *s = c->subscriptions; s != NULL; s = next) {
        next = s->next;
        if (s->node != leader) {
            switch_off(s);
        }
    }
}

void client_subscriptions_want(const struct hf_client *c, struct finder_want *want)
{
    for (const struct client_subscription *s = c->subscriptions; s != NULL;
         s = s->next) {
        want->leader = want->leader || s->wanted || s->state != SUBSCRIPTION_OFF;
        want->flying = want->flying || s->state != SUBSCRIPTION_OFF;
        want->only_waiting = want->only_waiting && s->state != SUBSCRIPTION_ASKED &&
                             s->state != SUBSCRIPTION_ENDING;
    }
}

int64_t client_subscription_wake_ms(const struct hf_client *c,
                                    const struct client_subscription *s)
{
    if (s->state != SUBSCRIPTION_OFF) {
        return INT64_MAX;
    }
    return s->wanted_ms >= 0 ? s->wanted_ms + c->timeout_ms : s->retry_ms;
}

void client_subscriptions_step(struct hf_client *c, int64_t now_ms)
{
    struct client_subscription *next;

    for (struct client_subscription *s = c->subscriptions; s != NULL; s = next) {
        next = s->next;
        if (s->kept) {
            client_subscription_step(c, s, s->keep, now_ms);
        }
    }
}

int64_t client_subscriptions_wake_ms(const struct hf_client *c)
{
    int64_t at_ms = INT64_MAX;

    for (const struct client_subscription *s = c->subscriptions; s != NULL; s = s->next) {
        if (s->kept && client_subscription_is_needed(s, s->keep) &&
            client_subscription_wake_ms(c, s) < at_ms) {
            at_ms = client_subscription_wake_ms(c, s);
        }
    }
    return at_ms;
}

void client_drop_subscriptions(struct hf_client *c)
{
    struct client_subscription *next;

    for (struct client_subscription *s = c->subscriptions; s != NULL; s = next) {
        next = s->next;
        if (s->on_ended != NULL) {
            s->state = SUBSCRIPTION_ENDING;
            switch_off(s);
        }
    }
}
