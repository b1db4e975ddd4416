/* consumer_isolation.c: runs a consumer's suspects alone. docs/clients/README.md,
 * "Suspects", gives the rules and their reasons.
 *
 *   none -> DRAINING -> BEGINNING -> ALONE -> none, probing
 *              |                       `----> ENDING -> none   The allowance ran out.
 *              `--------------------------------------> none   The allowance ran out.
 *
 * While there is a suspect, the consumer takes and begins nothing else. While it is
 * probing, it takes one message at a time, because more suspects are likely to follow. */
#include "proto/client/consumer.h"

#define ALLOWANCE_MS 10000
/* The allowance is whole again after this long without a suspect. */
#define CALM_MS 60000
/* How long a suspect waits for the work on ordinary messages. */
#define PATIENCE_MS 10000

bool client_isolation_claims(struct held *h, int64_t now_ms)
{
    struct consumer_isolation *i = &h->consumer->isolation;

    if (h->suspicion != SUSPECT_NONE) {
        if (i->suspect == NULL && now_ms - i->arrival_ms >= CALM_MS) {
            i->spent_ms = 0;
        }
        i->arrival_ms = now_ms;
        if (i->suspect == NULL &&
            (h->suspicion != SUSPECT_FIRST || i->spent_ms < ALLOWANCE_MS)) {
            i->suspect = h;
            i->step = ISOLATION_STEP_DRAINING;
            i->since_ms = now_ms;
            client_consumer_move(h, HELD_SUSPECT);
            return true;
        }
    }
    i->probing = false;
    return false;
}

static void finish(struct consumer_isolation *i, bool probing)
{
    if (i->suspect->suspicion == SUSPECT_FIRST) {
        i->spent_ms += client_now_ms() - i->since_ms;
    }
    i->suspect = NULL;
    i->turn = 0;
    i->probing = probing;
}

void client_isolation_ended(const struct held *h)
{
    if (h->consumer->isolation.suspect == h) {
        finish(&h->consumer->isolation, true);
    }
}

static int64_t allowance_end_ms(const struct consumer_isolation *i)
{
    return i->suspect->suspicion == SUSPECT_FIRST
               ? i->since_ms + ALLOWANCE_MS - i->spent_ms
               : INT64_MAX;
}

static bool is_drained(const struct hf_consumer *c, int64_t now_ms)
{
    bool patient = now_ms - c->isolation.since_ms < PATIENCE_MS;

    for (const struct held *h = c->first; h != NULL; h = h->next) {
        if (h != c->isolation.suspect &&
            (patient || h->state != HELD_BEGUN || h->suspicion != SUSPECT_NONE)) {
            return false;
        }
    }
    return c->settling == 0 && c->count[HELD_BEGUN] < c->options.concurrency &&
           c->subscription.credit == 0 && c->subscription.state != SUBSCRIPTION_ENDING;
}

/* The consumers of one client run their suspects in the order of their turns. */
static bool is_first_in_line(const struct hf_consumer *c)
{
    for (const struct hf_consumer *o = c->client->consumers; o != NULL; o = o->next) {
        if (o->isolation.turn != 0 && o->isolation.turn < c->isolation.turn) {
            return false;
        }
    }
    return c->isolation.turn != 0;
}

static void drain(struct hf_consumer *c, int64_t now_ms)
{
    struct consumer_isolation *i = &c->isolation;
    struct held *h = i->suspect;

    if (now_ms >= allowance_end_ms(i)) {
        finish(i, false);
        client_consumer_move(h, HELD_WAITING);
        h->taken_ms = now_ms;
    } else if (is_drained(c, now_ms)) {
        i->turn = i->turn != 0 ? i->turn : ++c->client->isolation_turns;
        if (is_first_in_line(c) && c->renewal == NULL) {
            i->step = ISOLATION_STEP_BEGINNING;
            client_consumer_mark(h, ISOLATION_BEGIN);
        }
    }
}

void client_isolation_step(struct hf_consumer *c, int64_t now_ms)
{
    struct consumer_isolation *i = &c->isolation;
    struct held *h = i->suspect;

    if (h == NULL || h->outcome != HF_OUTCOME_LATER) {
        return;
    }
    if (h->state == HELD_SUSPECT &&
        (!h->lease.kept || c->closing || hf_consumer_is_stuck(c))) {
        client_consumer_release(h);
    } else if (i->step == ISOLATION_STEP_DRAINING) {
        drain(c, now_ms);
    } else if (i->step == ISOLATION_STEP_ALONE && now_ms >= allowance_end_ms(i) &&
               c->renewal == NULL) {
        i->step = ISOLATION_STEP_ENDING;
        client_consumer_mark(h, ISOLATION_END);
    }
}

void client_isolation_marked(struct hf_consumer *c)
{
    struct consumer_isolation *i = &c->isolation;

    if (i->suspect == NULL || i->suspect->outcome != HF_OUTCOME_LATER) {
        return;
    }
    if (i->step == ISOLATION_STEP_BEGINNING) {
        i->step = ISOLATION_STEP_ALONE;
        client_consumer_begin(i->suspect);
    } else if (i->step == ISOLATION_STEP_ENDING) {
        finish(i, false);
    }
}

int64_t client_isolation_wake_ms(const struct hf_consumer *c)
{
    const struct consumer_isolation *i = &c->isolation;
    int64_t patience_end_ms = i->since_ms + PATIENCE_MS;
    int64_t now_ms;

    if (i->suspect == NULL || i->suspect->outcome != HF_OUTCOME_LATER ||
        c->renewal != NULL) {
        return INT64_MAX; /* An answer comes first. */
    }
    if (i->step != ISOLATION_STEP_DRAINING) {
        return allowance_end_ms(i);
    }
    now_ms = client_now_ms();
    if (is_drained(c, now_ms) && (i->turn == 0 || is_first_in_line(c))) {
        return now_ms;
    }
    return now_ms < patience_end_ms && patience_end_ms < allowance_end_ms(i)
               ? patience_end_ms
               : allowance_end_ms(i);
}
