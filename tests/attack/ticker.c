/* ticker.c: who sets recurring messages, one rule after the other, and who takes what
 * they send: see actor.h. Each rule is to fire so many times and then end by itself, so
 * that what must have come is known. */
#include "tests/attack/actor.h"

#include "proto/check.h"
#include "tests/lib/probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EVERY_MS  1000 /* the least */
#define TIMES_MAX 6
#define LEASE_MS  1000

struct ticking {
    uint32_t label; /* of the present rule */
    uint32_t times; /* 0 = there is none */
    int64_t first_ms;
    int64_t set_ms, look_ms; /* on this machine's clock */
};

void ticker_open(struct actor *a)
{
    library_open(a);
    a->own = calloc(1, sizeof(struct ticking));
    CHECK(a->own != NULL);
}

static void rule_key(const struct ticking *t, char key[16])
{
    snprintf(key, 16, "tick-%04u", t->label);
}

static void set_rule(struct actor *a, struct ticking *t)
{
    struct hf_recur rule = {.every_ms = EVERY_MS, .catch_up = HF_CATCH_UP_ALL};
    struct hf_error error;
    int existed = 0;
    char key[16];

    t->label++;
    rule_key(t, key);
    t->times = 1 + (uint32_t)draw_below(a, TIMES_MAX);
    rule.key = key;
    rule.count = t->times;
    rule.message.body = hf_text(key);
    t->set_ms = probe_mono_ms();
    busy(a, EVENT_RULE, 8000);
    (void)hf_recur_set(a->client, a->w->queues[QUEUE_TICKS], &rule, &existed,
                       &t->first_ms, &error);
    idle(a);
    if (error.status != HF_OK || existed) {
        t->times = 0; /* when it began to fire is not known: the next one */
    }
}

/* It has ended when it has no next time. */
static void look_at_rule(struct actor *a, struct ticking *t)
{
    struct hf_recurs *rules = NULL;
    struct event e = {.kind = EVENT_RULE,
                      .actor = a->number,
                      .sender = EVENT_NO_SENDER,
                      .queue = QUEUE_TICKS,
                      .label = t->label,
                      .deliveries = t->times,
                      .asked_value = EVERY_MS,
                      .told_ms = t->first_ms,
                      .asked_ms = t->set_ms};
    struct hf_error error;
    char key[16], after[16];

    /* The first key after all that are less. */
    rule_key(t, key);
    snprintf(after, sizeof after, "%s", key);
    after[strlen(after) - 1]--;
    busy(a, EVENT_RULE, 8000);
    (void)hf_recur_list(a->client, a->w->queues[QUEUE_TICKS], after, 1, &rules, &error);
    idle(a);
    if (error.status != HF_OK) {
        return;
    }
    if (rules->count != 1 || rules->items[0].key.len != strlen(key) ||
        memcmp(rules->items[0].key.data, key, strlen(key)) != 0) {
        violation(a->w->v, "rule %s was set, and is not listed", key);
        t->times = 0;
    } else if (rules->items[0].next_ms == 0) {
        if (rules->items[0].fired != t->times || rules->items[0].skipped != 0) {
            violation(a->w->v,
                      "rule %s was to fire %u times, and ended after %llu and %llu "
                      "left out",
                      key, t->times, (unsigned long long)rules->items[0].fired,
                      (unsigned long long)rules->items[0].skipped);
        }
        e.got_ms = probe_mono_ms();
        history_add(a->w->h, &e);
        t->times = 0;
    }
    hf_recurs_free(rules);
}

void library_take_ticks(struct actor *a)
{
    const char *queue = a->w->queues[QUEUE_TICKS];
    struct hf_receive r = {.queues = &queue,
                           .queue_count = 1,
                           .max = 10,
                           .wait_ms = ending(a) ? 50 : 1000,
                           .has_lease = 1,
                           .lease_ms = LEASE_MS};
    struct hf_messages *messages = NULL;
    struct hf_error error;

    hf_client_set_timeout(a->client, 8000);
    busy(a, EVENT_FIRING, 8000 + r.wait_ms);
    (void)hf_receive(a->client, &r, &messages, &error);
    idle(a);
    if (error.status != HF_OK) {
        return; /* what it took comes again */
    }
    for (size_t i = 0; i < messages->count; i++) {
        const struct hf_message *m = &messages->items[i];
        char body[16] = "";
        struct event e = {.kind = EVENT_FIRING,
                          .actor = a->number,
                          .sender = EVENT_NO_SENDER,
                          .queue = QUEUE_TICKS,
                          .id = m->id.low,
                          .sent_ms = m->sent_at,
                          .got_ms = probe_mono_ms()};

        memcpy(body, m->body.data, m->body.len < 15 ? m->body.len : 15);
        if (sscanf(body, "tick-%u", &e.label) != 1) {
            violation(a->w->v, "a rule sent '%s'", body);
        }
        e.asked_ms = e.got_ms;
        history_add(a->w->h, &e);
        busy(a, EVENT_ACK, 8000);
        (void)hf_ack(a->client, queue, m->receipt, NULL, &error); /* else again */
        idle(a);
    }
    hf_messages_free(messages);
}

void library_tick(struct actor *a)
{
    struct ticking *t = a->own;

    hf_client_set_timeout(a->client, 8000);
    if (t->times == 0) {
        set_rule(a, t);
    } else if (probe_mono_ms() > t->look_ms) {
        look_at_rule(a, t);
        t->look_ms = probe_mono_ms() + 500;
    }
    probe_pause(100);
}

/* A rule that has not ended proves nothing. Every rule is removed: one that was given up
 * after a lost answer would go on firing into the drained queue. */
void ticker_close(struct actor *a)
{
    struct ticking *t = a->own;
    struct hf_error error;
    char key[16];

    for (; t->label > 0; t->label--) {
        rule_key(t, key);
        busy(a, EVENT_RULE, 8000);
        (void)hf_recur_remove(a->client, a->w->queues[QUEUE_TICKS], key, &error);
        idle(a);
    }
    library_close(a);
    free(t);
    a->own = NULL;
}
