/* publisher.c: who sends to a topic, whose three queues want all of it or a part: see
 * actor.h. Which tag a message has comes from its number.
 *
 * From level 4 on the library publisher also prepares and decides messages, and the wire publisher
 * sets timers. Both are written down as publishes: one that was not committed as a rejected one. */
#include "tests/attack/actor.h"
#include "tests/attack/body.h"

#include "tests/lib/probe.h"


#define ENTRIES_MAX 4u

static const char *tag_of(uint32_t number)
{
    static const char *const tags[] = {NULL, "red", "blue", "grey"};

    return tags[number % 4];
}

static bool is_wanted(uint32_t number, uint8_t queue)
{
    return queue == QUEUE_NEWS || number % 4 == 1 ||
           (queue == QUEUE_WARM && number % 4 == 2);
}

/* How one entry ended, in whichever dress. */
struct published {
    int status;
    uint64_t common_id;
    uint32_t queues;
    bool duplicate;
    int64_t due_ms; /* of a timer */
};

struct issue {
    uint32_t numbers[ENTRIES_MAX];
    struct published results[ENTRIES_MAX];
    uint32_t count;
    int64_t asked_ms;
};

static uint32_t wanted_by(uint32_t number)
{
    return 1u + is_wanted(number, QUEUE_RED) + is_wanted(number, QUEUE_WARM);
}

static void issue_draw(struct actor *a, struct issue *x)
{
    *x = (struct issue){.count = 1 + (uint32_t)draw_below(a, ENTRIES_MAX)};
    for (uint32_t i = 0; i < x->count; i++) {
        x->numbers[i] = atomic_fetch_add(&a->sent, 1);
    }
    a->batch++;
}

/* At the rate of its share. */
static void wait_turn(struct actor *a)
{
    int64_t gap = 250000ll / a->role->share / a->w->o.rate;

    wait_until(a, a->next_ms);
    a->next_ms = probe_mono_ms() + gap / 2 + draw_below(a, gap + 1);
}

/* One record for each queue. */
static void issue_done(struct actor *a, const struct issue *x,
                       const struct event *stamp)
{
    for (uint32_t i = 0; i < x->count; i++) {
        const struct published *r = &x->results[i];

        for (uint8_t q = QUEUE_NEWS; q < QUEUE_NEWS + WORKLOAD_COPIES; q++) {
            struct event e = *stamp;

            e.kind = EVENT_SEND;
            e.actor = a->number;
            e.sender = a->number;
            e.number = copy_number(a, x->numbers[i], q);
            e.batch = a->batch;
            e.label = x->numbers[i] + 1;
            e.queue = q;
            e.asked_ms = x->asked_ms;
            e.got_ms = probe_mono_ms();
            e.status = (int16_t)r->status;
            e.common_id = r->common_id;
            e.deliveries = r->queues;
            e.told_ms = r->due_ms;
            e.flags |=
                (uint16_t)(EVENT_PUBLISHED | (r->duplicate ? EVENT_DUPLICATE : 0) |
                           (is_wanted(x->numbers[i], q) ? 0 : EVENT_UNWANTED));
            /* No queue counts a timer yet. */
            if (is_wanted(x->numbers[i], q) && r->due_ms == 0) {
                count_send(a->w, &e);
            } else {
                history_add(a->w->h, &e);
            }
        }
    }
}

/* Roll back what earlier calls left undecided; `own` is decided by the caller. */
static void answer_checks(struct actor *a, struct hf_id own)
{
    struct hf_messages *checks;

    if (hf_topic_check(a->client, a->w->topic, 1, 0, &checks, NULL) != HF_OK) {
        return;
    }
    if (checks->count == 1 && checks->items->id.low != own.low) {
        /* If this fails, it is checked again. */
        (void)hf_topic_rollback(a->client, a->w->topic, checks->items->id, NULL, NULL);
    }
    hf_messages_free(checks);
}

static int decide(struct actor *a, struct hf_id id, bool commit, struct published *r)
{
    int already = 0;
    int rc = commit ? hf_topic_commit(a->client, a->w->topic, id, &r->queues, &already, NULL)
                    : hf_topic_rollback(a->client, a->w->topic, id, &already, NULL);

    r->duplicate = r->duplicate || already;
    return rc;
}

static void library_transact(struct actor *a)
{
    struct issue x = {.count = 1, .numbers = {atomic_fetch_add(&a->sent, 1)}};
    const uint32_t number = x.numbers[0];
    struct hf_send_entry entry = {
        .body = hf_data(body_of(a, 0, number), body_len(a->number, number))};
    struct published *r = x.results;
    int timeout_ms = chance(a, 20) ? 100 : 4000;
    bool commit = chance(a, 70);
    struct event stamp = {0};
    struct hf_id id = {0, 0};
    int duplicate = 0;
    int rc;

    a->batch++;
    entry.tag = tag_of(number) != NULL ? hf_text(tag_of(number)) : entry.tag;
    x.asked_ms = probe_mono_ms();
    hf_client_set_timeout(a->client, timeout_ms);
    busy(a, EVENT_SEND, 5 * timeout_ms);
    rc = hf_topic_prepare(a->client, a->w->topic, &entry, 0, &id, &duplicate, NULL);
    stamp_library(&stamp, a);
    /* Without its id nobody commits it. */
    *r = (struct published){.status = rc == HF_OK || rc == HF_E_UNKNOWN_OUTCOME
                                          ? HF_E_ALREADY_DECIDED
                                          : rc,
                            .duplicate = duplicate};
    if (chance(a, 50)) {
        answer_checks(a, id);
    }
    if (rc == HF_OK) {
        rc = decide(a, id, commit, r);
        if (commit) {
            r->status = rc == HF_OK ? HF_OK : HF_E_UNKNOWN_OUTCOME;
            r->common_id = id.low;
            r->queues = r->duplicate ? wanted_by(number) : r->queues;
        }
        if (rc == HF_E_MESSAGE_NOT_FOUND || rc == HF_E_ALREADY_DECIDED) {
            violation(a->w->v, "topic: the first decision of %llx ended with %s",
                      (unsigned long long)id.low, status_name(rc));
        }
        if (rc == HF_OK && chance(a, 20) &&
            decide(a, id, !commit, &(struct published){0}) == HF_OK) {
            violation(a->w->v, "topic: %llx was both committed and rolled back",
                      (unsigned long long)id.low);
        }
    }
    idle(a);
    issue_done(a, &x, &stamp);
}

void library_publish(struct actor *a)
{
    struct hf_send_entry entries[ENTRIES_MAX] = {0};
    struct hf_publish_result results[ENTRIES_MAX];
    struct event stamp = {0};
    struct hf_error error;
    struct issue x;
    int timeout_ms = chance(a, 20) ? 100 : 8000;

    wait_turn(a);
    if (a->w->level >= 4 && chance(a, 50)) {
        library_transact(a);
        return;
    }
    issue_draw(a, &x);
    for (uint32_t i = 0; i < x.count; i++) {
        entries[i].body =
            hf_data(body_of(a, i, x.numbers[i]), body_len(a->number, x.numbers[i]));
        if (tag_of(x.numbers[i]) != NULL) {
            entries[i].tag = hf_text(tag_of(x.numbers[i]));
        }
    }
    x.asked_ms = probe_mono_ms();
    hf_client_set_timeout(a->client, timeout_ms);
    busy(a, EVENT_SEND, timeout_ms);
    (void)hf_publish_batch(a->client, a->w->topic, entries, x.count, results,
                           &error); /* its end stands in error */
    idle(a);
    for (uint32_t i = 0; i < x.count; i++) {
        x.results[i] = (struct published){.status = results[i].error.status,
                                          .common_id = results[i].topic_id.low,
                                          .queues = results[i].queues,
                                          .duplicate = results[i].duplicate};
    }
    stamp_library(&stamp, a);
    issue_done(a, &x, &stamp);
}

void wire_publish(struct actor *a)
{
    struct op_send_entry entries[ENTRIES_MAX] = {0};
    struct op_request r = {.op = OP_PUBLISH};
    struct event stamp = {0};
    bool numbered = chance(a, 80);
    bool timers = a->w->level >= 4 && chance(a, 40);
    struct issue x;
    int rc;

    wait_turn(a);
    if (numbered && !wire_session(a)) {
        return;
    }
    issue_draw(a, &x);
    for (uint32_t i = 0; i < x.count; i++) {
        entries[i].body =
            slice_of(body_of(a, i, x.numbers[i]), body_len(a->number, x.numbers[i]));
        if (tag_of(x.numbers[i]) != NULL) {
            entries[i].tag = slice_text(tag_of(x.numbers[i]));
        }
        entries[i].delay = (struct optional_ms){timers, timers ? draw_below(a, 1000) : 0};
    }
    r.publish = (struct op_publish){
        .topic = slice_text(a->w->topic), .entries = entries, .count = x.count, .route_when_due = timers};
    if (numbered) {
        r.publish.session = slice_of(a->caller.session, 16);
        r.publish.epoch = a->caller.epoch;
        r.publish.sequence = ++a->caller.sequence;
    }
    x.asked_ms = probe_mono_ms();
    busy(a, EVENT_SEND, a->caller.timeout_ms);
    rc = wire_status(caller_call(&a->caller, &r, numbered, &a->answer));
    idle(a);
    for (uint32_t i = 0; i < x.count; i++) {
        x.results[i] = (struct published){.status = rc};
        if (rc == HF_OK) {
            const struct op_publish_result *q = &a->answer.reply.publish.results[i];

            x.results[i] = (struct published){.status = q->error.status,
                                              .common_id = q->topic_message_id.low,
                                              .queues = timers ? wanted_by(x.numbers[i]) : q->queues,
 .due_ms = q->due_ms,
                                              .duplicate = q->duplicate};
        }
    }
    stamp_wire(&stamp, a, &a->answer);
    issue_done(a, &x, &stamp);
    if (numbered && rc != HF_OK) {
        a->caller.epoch = 0; /* a new epoch starts clean */
    }
}

/* The queues are drained next, so the timers must have reached them. */
void wire_publisher_close(struct actor *a)
{
    struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = slice_text(a->w->topic)};
    int64_t end_ms = probe_mono_ms() + HANG_MS;

    while (a->w->level >= 4 && probe_mono_ms() < end_ms &&
           (caller_call(&a->caller, &show, true, &a->answer) != HF_OK ||
            a->answer.reply.topic_list.topics->scheduled > 0)) {
        probe_pause(20);
    }
    wire_actor_close(a);
}
