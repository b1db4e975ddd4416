/* consumer_settle.c: the end of a message that a consumer holds, and what then becomes
 * of the rest of its run. */
#include "proto/client/consumer.h"

#include "proto/planted.h"

#include <stdlib.h>
#include <string.h>

struct held *client_consumer_follower(const struct held *h)
{
    return h->run.after == NULL ? NULL
                                : (struct held *)(void *)((char *)h->run.after -
                                                          offsetof(struct held, run));
}

void client_consumer_let_go(struct hf_consumer *c)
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

void client_consumer_leave_answer(struct answer *answer)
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
    client_consumer_leave_answer(h->answer);
    h->answer = NULL;
}

static void free_held(struct held *h)
{
    free(h->result);
    free(h->progress);
    free(h->reason);
    free(h);
}

int hf_consumer_set_result(struct hf_consumer *c, struct hf_bytes receipt,
                           struct hf_bytes result)
{
    struct held *h = client_consumer_find(c, receipt);
    uint8_t *copy = NULL;

    if (result.len > LIMIT_RESULT) {
        return HF_E_TOO_LARGE;
    }
    if (h == NULL) {
        return HF_E_MESSAGE_NOT_FOUND;
    }
    if (result.data != NULL) {
        copy = malloc(result.len + 1);
        if (copy == NULL) {
            return HF_E_MEMORY_LOW;
        }
        memcpy(copy, result.data, result.len);
    }
    free(h->result);
    h->result = copy;
    h->result_len = copy != NULL ? result.len : 0;
    return HF_OK;
}

struct hf_bytes client_consumers_result(const struct hf_client *client,
                                        struct hf_bytes receipt)
{
    for (const struct hf_consumer *c = client->consumers; c != NULL; c = c->next) {
        const struct held *h = client_consumer_find(c, receipt);

        if (h != NULL) {
            return hf_data(h->result, h->result_len);
        }
    }
    return hf_data(NULL, 0);
}

void client_consumer_drop(struct held *h)
{
    unlink_held(h);
    run_leave(&h->run);
    client_isolation_ended(h);
    free_held(h);
}

void client_consumer_release(struct held *h)
{
    client_consumer_finish(h, HF_OUTCOME_RELEASE, NULL);
}

/* What becomes of the messages that follow one whose settling has ended. result: NULL
 * when there was no answer. */
static void pass_on(struct held *ended, const struct hf_error *error,
                    const struct hf_settle_result *result)
{
    enum run_turn turn = RUN_GIVE_BACK;
    struct held *next = client_consumer_follower(ended);

    if (result != NULL) {
        turn = run_turn(result);
    } else if (error->status == HF_E_CLOSED || ended->state != HELD_BEGUN) {
        turn = RUN_WENT_BACK; /* nobody takes them: their leases run out */
    }
    if (next == NULL) {
        return;
    }
    if (turn == RUN_WENT_BACK) {
        while (client_consumer_follower(ended) != NULL) {
            client_consumer_drop(client_consumer_follower(ended));
        }
        return;
    }
    run_cut(&next->run);
    if (turn == RUN_NEXT) {
        client_consumer_promote(next);
    } else {
        client_consumer_release(next);
    }
}

static int begin_settling(struct held *h, struct hf_error *error);

/* The receive was asked again under its attempt, after a lost connection: then the leader
 * takes back no delivery, and the message has to be released like any other. If the release was
 * itself a retry, that rejection arrives as an unknown outcome. */
static bool release_plainly(struct held *h, const struct hf_settle_result *result)
{
    if ((h->state == HELD_BEGUN && !h->untouched) || h->plainly || result == NULL ||
        (result->error.status != HF_E_STALE_RECEIPT &&
         result->error.status != HF_E_UNKNOWN_OUTCOME) ||
        result->error.message_state != HF_MESSAGE_LEASED) {
        return false;
    }
    h->plainly = true;
    if (!h->backoff) { /* The delay of a deferred suspect still applies. */
        h->entry = (struct hf_settle_entry){.receipt = h->entry.receipt};
    }
    return begin_settling(h, NULL) == HF_OK;
}

/* A lease outlasts an outage of any length, so the outcome is still worth sending. */
static bool settle_again(struct held *h, const struct hf_error *error)
{
    return error->unreachable && client_consumer_awaits_leader(h->consumer) &&
           begin_settling(h, NULL) == HF_OK;
}

static void report_dropped_result(struct hf_consumer *c,
                                  const struct hf_settle_result *result)
{
    struct hf_error error = result->error;

    c->reported_dropped_result = true;
    error.status = HF_E_INVALID_ARGUMENT;
    client_consumer_on_error(c, &error);
}

static void on_settled(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct held *h = ctx;
    struct hf_consumer *c = h->consumer;
    const struct hf_settle_result *result =
        results != NULL && count == 1 ? &results[0] : NULL;

    if (release_plainly(h, result) || settle_again(h, error)) {
        return;
    }
    if (result != NULL && client_result_was_dropped(result) &&
        !c->reported_dropped_result) {
        report_dropped_result(c, result);
    }
    if (!h->overdue) {
        client_consumer_on_end(c, h->id, hf_data(h->receipt, h->receipt_len),
                               h->outcome, result != NULL ? &result->error : error);
    }
    c->settling--;
    client_isolation_ended(h);
    c->handing_over -= h->hands_over;
    pass_on(h, error, result);
    c->calls--;
    free_held(h);
    client_consumer_let_go(c);
}

static int begin_settling(struct held *h, struct hf_error *error)
{
    static const enum hf_settle_kind kinds[] = {
        [HF_OUTCOME_ACK] = HF_ACK,
        [HF_OUTCOME_FAIL] = HF_FAIL,
        [HF_OUTCOME_RELEASE] = HF_RELEASE,
        [HF_OUTCOME_REJECT] = HF_REJECT,
    };
    struct hf_consumer *c = h->consumer;
    const struct hf_bytes result = hf_data(h->result, h->result_len);
    /* An untouched release may need a second request, and a full disk can reject a failure for a long
     * time. */
    const bool frees_place =
        h->state == HELD_BEGUN && !h->untouched && !h->hands_over &&
        (h->outcome == HF_OUTCOME_ACK || h->outcome == HF_OUTCOME_RELEASE);
    const bool offers = frees_place && client_consumer_may_offer(c);
    const struct client_settle_flags flags = {
        .outputs = h->outcome == HF_OUTCOME_ACK ? &result : NULL,
        .untouched = (h->state != HELD_BEGUN || h->untouched) && !h->plainly &&
                     !PLANTED(client_counts_unstarted),
        .offer_to = offers ? &c->subscription : NULL,
        .backoff = h->backoff,
        .pause_group = h->pauses_group};

    return client_settle_begin(c->client, c->queue, kinds[h->outcome], &h->entry, 1,
                               flags, on_settled, h, error);
}

/* Keep the outcome for as long as it may be sent again. Without memory, it loses its reason. */
static void keep_outcome(struct held *h, enum hf_outcome outcome,
                         const struct hf_settle_entry *how)
{
    h->outcome = outcome;
    if (outcome == HF_OUTCOME_FAIL && h->is_excused) {
        h->outcome = HF_OUTCOME_RELEASE;
        h->entry = (struct hf_settle_entry){.has_delay = 1,
                                            .delay_ms = CLIENT_EXCUSED_DELAY_MS};
        h->backoff = true; /* The node cuts the delay to the queue's max_delay. */
    } else if (how != NULL && !PLANTED(client_drops_reason)) {
        h->entry = *how;
        h->entry.reason = hf_text(NULL);
        h->reason = how->reason.data != NULL ? malloc(how->reason.len + 1) : NULL;
        if (h->reason != NULL) {
            memcpy(h->reason, how->reason.data, how->reason.len);
            h->entry.reason = hf_data(h->reason, how->reason.len);
        }
    }
    h->entry.receipt = hf_data(h->receipt, h->receipt_len);
}

void client_consumer_finish(struct held *h, enum hf_outcome outcome,
                            const struct hf_settle_entry *how)
{
    struct hf_consumer *c = h->consumer;
    struct hf_error error;

    keep_outcome(h, outcome, how);
    if (outcome != HF_OUTCOME_ACK) {
        client_consumer_flush_progress(h);
    }
    unlink_held(h);
    h->hands_over = client_consumer_follower(h) != NULL;
    c->handing_over += h->hands_over;
    c->settling++;
    c->calls++;
    if (begin_settling(h, &error) != HF_OK) {
        on_settled(h, &error, NULL, 0);
    }
}

void client_consumer_give_back(struct held *h)
{
    run_cut(&h->run);
    client_consumer_release(h);
}
