/* checker.c: see checker.h. */
#include "broker/tool/drill/checker.h"

#include "broker/base/format_time.h"
#include "proto/check.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

/* A longer history keeps its first and its last steps. */
#define STEPS       12u
#define FIRST_STEPS 4u

struct step {
    int64_t at_ms;
    int64_t leased_at;
    int32_t lease_ms;
    int16_t status;
    uint8_t what;
    bool dead;
};

struct checker_message {
    UT_hash_handle hh;
    uint64_t number;
    struct hf_id id;
    enum checker_kind kind;
    enum checker_what outcome; /* EVENT_SEND while the send is open. */
    unsigned group;
    unsigned failures; /* Only those that were confirmed. */
    int64_t delay_ms;
    int64_t lease_until; /* 0 after the consumer has tried to give the message back. */
    int64_t moved_at;
    bool delivered;
    bool dead;
    bool ack_tried;
    bool ack_unknown;
    bool acked;
    bool finished;
    unsigned step_count; /* Includes the steps that were dropped. */
    struct step steps[STEPS];
};

static const struct {
    const char *name;
    unsigned rule;
} violations[] = {
#define X(name, rule) {#name, rule},
    CHECKER_VIOLATIONS(X)
#undef X
};

static const struct {
    const char *name;
    const char *text;
} events[] = {
    [EVENT_SEND] = {"send", "sent"},
    [EVENT_CONFIRMED] = {"confirmed", "the send was confirmed"},
    [EVENT_UNKNOWN] = {"unknown", "the send had an unknown outcome"},
    [EVENT_REJECTED] = {"rejected", "the send was rejected"},
    [EVENT_DELIVERED] = {"delivered", "delivered"},
    [EVENT_ACK] = {"ack", "ack sent"},
    [EVENT_ACKED] = {"acked", "the ack was confirmed"},
    [EVENT_ACK_UNKNOWN] = {"ack_unknown", "the ack had an unknown outcome"},
    [EVENT_ACK_REJECTED] = {"ack_rejected", "the ack was rejected"},
    [EVENT_FAIL] = {"fail", "failure sent"},
    [EVENT_FAILED] = {"failed", "the failure was confirmed"},
    [EVENT_FAIL_UNCONFIRMED] = {"fail_unconfirmed", "the failure was not confirmed"},
};

static const char *const kinds[] = {"plain", "delayed", "grouped", "failing"};

const char *checker_rule_text(unsigned rule)
{
    static const char *const texts[CHECKER_RULES] = {
        "Every confirmed send is delivered, and no rejected one",
        "No send is stored twice, and no body changes",
        "Nothing is delivered after a confirmed ack, or during a valid lease",
        "No delayed message is early",
        "Groups keep their order",
        "A message that always fails reaches the dead-letter queue once",
        "The drill's queues end empty, and the nodes' digests agree",
    };

    CHECK(rule >= 1 && rule <= CHECKER_RULES);
    return texts[rule - 1];
}

const char *checker_violation_name(enum checker_violation violation)
{
    return violations[violation].name;
}

uint64_t checker_rule_violations(const struct checker *c, unsigned rule)
{
    uint64_t count = 0;

    for (unsigned i = 0; i < VIOLATION_KINDS; i++) {
        count += violations[i].rule == rule ? c->violations[i] : 0;
    }
    return count;
}

static bool has_id(struct hf_id id)
{
    return id.high != 0 || id.low != 0;
}

static json_t *id_json(struct hf_id id)
{
    char text[HF_ID_TEXT];

    hf_id_format(id, text);
    return has_id(id) ? json_string(text) : NULL;
}

json_t *checker_event_json(const struct checker_event *e)
{
    json_t *line = json_pack(
        "{s:I, s:s, s:I, s:o*, s:s*}", "at_ms", (json_int_t)e->at_ms, "event",
        events[e->what].name, "message", (json_int_t)e->number, "id", id_json(e->id),
        "error", e->status != HF_OK ? hf_status_name(e->status) : NULL);

    if (e->what == EVENT_SEND) {
        json_object_update_new(
            line, json_pack("{s:s, s:I, s:o*}", "kind", kinds[e->kind], "delay_ms",
                            (json_int_t)e->delay_ms, "group",
                            e->kind == KIND_GROUPED ? json_integer(e->group) : NULL));
    } else if (e->what == EVENT_DELIVERED) {
        json_object_update_new(
            line,
            json_pack("{s:I, s:I, s:I, s:b, s:b, s:b}", "sent_at",
                      (json_int_t)e->sent_at, "leased_at", (json_int_t)e->leased_at,
                      "lease_until", (json_int_t)e->lease_until, "follows", e->follows,
                      "dead_letter", e->dead, "changed", e->changed));
    }
    return line;
}

/* ---- the history of a message ---- */

static void add_step(struct checker_message *m, const struct checker_event *e)
{
    if (m->step_count >= STEPS) {
        memmove(&m->steps[FIRST_STEPS], &m->steps[FIRST_STEPS + 1],
                (STEPS - FIRST_STEPS - 1) * sizeof *m->steps);
    }
    m->steps[m->step_count < STEPS ? m->step_count : STEPS - 1] =
        (struct step){.at_ms = e->at_ms,
                      .leased_at = e->leased_at,
                      .lease_ms = (int32_t)(e->lease_until - e->leased_at),
                      .status = (int16_t)e->status,
                      .what = (uint8_t)e->what,
                      .dead = e->dead};
    m->step_count++;
}

static json_t *step_text(const struct checker_message *m, const struct step *s)
{
    char time[FORMAT_TIME];

    if (s->what == EVENT_DELIVERED) {
        format_time(s->leased_at, time);
        return json_sprintf("delivered%s at cluster time %s, with a lease of %d ms",
                            s->dead ? " from the dead-letter queue" : "", time,
                            (int)s->lease_ms);
    }
    if (s->what == EVENT_SEND && m->kind == KIND_DELAYED) {
        return json_sprintf("sent with a delay of %" PRId64 " ms", m->delay_ms);
    }
    if (s->what == EVENT_SEND && m->kind == KIND_GROUPED) {
        return json_sprintf("sent in group %u", m->group);
    }
    return json_sprintf("%s%s%s", events[s->what].text, s->status != HF_OK ? ": " : "",
                        s->status != HF_OK ? hf_status_name(s->status) : "");
}

static json_t *history_json(const struct checker_message *m)
{
    json_t *history = json_array();

    for (unsigned i = 0; i < m->step_count && i < STEPS; i++) {
        json_int_t at_ms = m->steps[i].at_ms;

        if (i == FIRST_STEPS && m->step_count > STEPS) {
            json_array_append_new(
                history,
                json_pack("{s:I, s:o}", "at_ms", at_ms, "text",
                          json_sprintf("(%u events omitted)", m->step_count - STEPS)));
        }
        json_array_append_new(history, json_pack("{s:I, s:o}", "at_ms", at_ms, "text",
                                                 step_text(m, &m->steps[i])));
    }
    return history;
}

/* `m` may be NULL. */
__attribute__((format(printf, 4, 5))) static void
violate(struct checker *c, enum checker_violation violation,
        const struct checker_message *m, const char *format, ...)
{
    char text[200];
    int len = 0;
    va_list args;

    c->violations[violation]++;
    if (c->first != NULL) {
        return;
    }
    if (m != NULL) {
        len = snprintf(text, sizeof text, "message %" PRIu64 " ", m->number);
    }
    va_start(args, format);
    (void)vsnprintf(text + len, sizeof text - (size_t)len, format, args);
    va_end(args);
    c->first = json_pack("{s:i, s:s, s:s}", "rule", (int)violations[violation].rule,
                         "kind", violations[violation].name, "text", text);
    if (m != NULL) {
        json_object_update_new(
            c->first, json_pack("{s:I, s:o*, s:o}", "message", (json_int_t)m->number,
                                "id", id_json(m->id), "history", history_json(m)));
    }
    c->out_of_memory |= c->first == NULL;
}

/* ---- the table ---- */

static struct checker_message *find(const struct checker *c, uint64_t number)
{
    struct checker_message *m;

    HASH_FIND(hh, c->messages, &number, sizeof number, m);
    return m;
}

static void add_send(struct checker *c, const struct checker_event *e)
{
    struct checker_message *m = calloc(1, sizeof *m);

    CHECK(e->number == c->sent + 1 && e->group < CHECKER_GROUPS);
    c->sent++;
    if (m != NULL) {
        m->number = e->number;
        m->kind = e->kind;
        m->outcome = EVENT_SEND;
        m->group = e->group;
        m->delay_ms = e->delay_ms;
        add_step(m, e);
        HASH_ADD(hh, c->messages, number, sizeof m->number, m);
    }
    if (m == NULL || m->hh.tbl == NULL) {
        c->out_of_memory = true;
        free(m);
        return;
    }
    c->unfinished++;
}

/* The message takes the place of the oldest finished one. */
static void finish(struct checker *c, struct checker_message *m)
{
    struct checker_message **slot = &c->finished[c->finished_next];

    if (*slot != NULL) {
        HASH_DEL(c->messages, *slot);
        free(*slot);
    }
    *slot = m;
    c->finished_next = (c->finished_next + 1) % CHECKER_REMEMBERED;
    m->finished = true;
    c->unfinished--;
}

void checker_done(struct checker *c)
{
    struct checker_message *m = c->messages;

    HASH_CLEAR(hh, c->messages);
    while (m != NULL) {
        struct checker_message *next = m->hh.next;

        free(m);
        m = next;
    }
    json_decref(c->first);
}

/* ---- the rules ---- */

static void check_lease(struct checker *c, struct checker_message *m,
                        const struct checker_event *e)
{
    if (m->acked) {
        violate(c, VIOLATION_delivered_after_ack, m,
                "was delivered after its ack was confirmed");
    } else if (e->leased_at < m->lease_until) {
        violate(c, VIOLATION_delivered_during_lease, m,
                "was delivered %" PRId64 " ms before its earlier lease ended",
                m->lease_until - e->leased_at);
    } else if (m->lease_until != 0) {
        c->redelivered++;
    }
}

static void check_order(struct checker *c, const struct checker_message *m,
                        const struct checker_event *e)
{
    uint64_t *highest = &c->groups[m->group].highest;
    const struct checker_message *last = find(c, c->groups[m->group].last);

    /* A send with an unknown outcome may have been stored after later ones. */
    if (!m->delivered && m->outcome == EVENT_CONFIRMED && *highest > m->number) {
        violate(c, VIOLATION_out_of_order, m,
                "was delivered after message %" PRIu64
                ", which follows it in its group",
                *highest);
    } else if (!e->follows && last != NULL && last->number < m->number &&
               !last->ack_tried) {
        violate(c, VIOLATION_out_of_order, m,
                "was delivered before the ack of message %" PRIu64
                ", which precedes it in its group",
                last->number);
    }
    *highest = m->number > *highest ? m->number : *highest;
    if (m->outcome != EVENT_UNKNOWN) {
        c->groups[m->group].last = m->number;
    }
}

/* NULL if the delivery fits the rules of dead letters. */
static const char *dead_letter_problem(const struct checker_message *m,
                                       const struct checker_event *e)
{
    if (e->dead && m->kind != KIND_FAILING) {
        return "reached the dead-letter queue from a queue without max_failures";
    }
    if (e->dead && (e->moves > 1 || (m->dead && e->moved_at != m->moved_at))) {
        return "reached the dead-letter queue twice";
    }
    if (!e->dead && m->dead) {
        return "was delivered from its queue after it had reached the dead-letter "
               "queue";
    }
    if (!e->dead && m->failures >= CHECKER_MAX_FAILURES) {
        return "was delivered again after max_failures, instead of being dead-lettered";
    }
    return NULL;
}

static void add_delivery(struct checker *c, struct checker_message *m,
                         const struct checker_event *e)
{
    const char *problem = dead_letter_problem(m, e);

    if (m->outcome == EVENT_REJECTED) {
        violate(c, VIOLATION_delivered_after_rejection, m,
                "was delivered although its send was rejected");
    }
    if (e->changed) {
        violate(c, VIOLATION_changed, m, "was delivered with a different body");
    }
    if (problem != NULL) {
        violate(c, VIOLATION_wrongly_dead_lettered, m, "%s", problem);
    } else {
        check_lease(c, m, e);
    }
    if (m->kind == KIND_DELAYED && e->leased_at < e->sent_at + m->delay_ms) {
        violate(c, VIOLATION_early, m, "was delivered %" PRId64 " ms early",
                e->sent_at + m->delay_ms - e->leased_at);
    }
    if (m->kind == KIND_GROUPED) {
        check_order(c, m, e);
    }
    m->delivered = true;
    m->lease_until = e->lease_until;
    if (e->dead) {
        m->dead = true;
        m->moved_at = e->moved_at;
    }
}

static void add_stranger(struct checker *c, const struct checker_event *e)
{
    char id[HF_ID_TEXT];

    hf_id_format(e->id, id);
    if (e->changed || e->number == 0 || e->number > c->sent) {
        violate(c, VIOLATION_changed, NULL,
                "the message with id %s has a body that the drill did not send", id);
    } else {
        violate(c, VIOLATION_delivered_after_ack, NULL,
                "message %" PRIu64 " (id %s) was delivered long after it was acked or "
                "rejected; only --history has its events",
                e->number, id);
    }
}

/* False: the event is about a second copy of the message. */
static bool check_id(struct checker *c, struct checker_message *m,
                     const struct checker_event *e)
{
    char id[HF_ID_TEXT];

    if (!has_id(m->id)) {
        m->id = e->id;
    }
    if (!has_id(e->id) || (e->id.high == m->id.high && e->id.low == m->id.low)) {
        return true;
    }
    if (e->what == EVENT_CONFIRMED || e->what == EVENT_DELIVERED) {
        hf_id_format(e->id, id);
        violate(c, VIOLATION_stored_twice, m, "was stored a second time, with id %s",
                id);
    }
    return e->what == EVENT_CONFIRMED;
}

static void add_outcome(struct checker *c, struct checker_message *m,
                        const struct checker_event *e)
{
    m->outcome = e->what;
    c->confirmed += e->what == EVENT_CONFIRMED;
    c->unknown += e->what == EVENT_UNKNOWN;
    c->rejected += e->what == EVENT_REJECTED;
    if (e->what == EVENT_REJECTED && m->delivered) {
        violate(c, VIOLATION_delivered_after_rejection, m,
                "was delivered although its send was rejected");
    }
}

void checker_add(struct checker *c, const struct checker_event *e)
{
    struct checker_message *m;

    if (e->what == EVENT_SEND) {
        add_send(c, e);
        return;
    }
    if (c->out_of_memory) {
        return;
    }
    m = find(c, e->number);
    if (m == NULL) {
        if (e->what == EVENT_DELIVERED) {
            add_stranger(c, e);
        }
        return;
    }
    add_step(m, e);
    if (!check_id(c, m, e)) {
        return;
    }
    if (e->what == EVENT_CONFIRMED || e->what == EVENT_UNKNOWN ||
        e->what == EVENT_REJECTED) {
        add_outcome(c, m, e);
    } else if (e->what == EVENT_DELIVERED) {
        add_delivery(c, m, e);
    } else if (e->what == EVENT_FAIL) {
        m->lease_until = 0;
    }
    m->failures += e->what == EVENT_FAILED;
    m->ack_tried |= e->what == EVENT_ACK;
    m->ack_unknown |= e->what == EVENT_ACK_UNKNOWN;
    m->acked |= e->what == EVENT_ACKED;
    if (!m->finished &&
        (m->outcome == EVENT_REJECTED || (m->acked && m->outcome != EVENT_SEND))) {
        finish(c, m);
    }
}

void checker_end(struct checker *c, uint64_t left)
{
    if (left > 0) {
        violate(c, VIOLATION_left_in_queues, NULL,
                "%" PRIu64
                " messages stay in the drill's queues, and are not delivered",
                left);
        c->violations[VIOLATION_left_in_queues] += left - 1;
        return;
    }
    for (const struct checker_message *m = c->messages; m != NULL && !c->out_of_memory;
         m = m->hh.next) {
        if (m->finished || m->acked || m->ack_unknown) {
            continue;
        }
        if (m->delivered && m->kind == KIND_FAILING && !m->dead) {
            violate(c, VIOLATION_wrongly_dead_lettered, m,
                    "left its queue, but never reached the dead-letter queue");
        } else if (m->delivered) {
            violate(c, VIOLATION_lost, m, "is lost: it left its queue without an ack");
        } else if (m->outcome == EVENT_CONFIRMED) {
            violate(c, VIOLATION_lost, m,
                    "is lost: it was confirmed, but never delivered");
        }
    }
}

void checker_forget_violations(struct checker *c)
{
    memset(c->violations, 0, sizeof c->violations);
    json_decref(c->first);
    c->first = NULL;
}

bool checker_digests(struct checker *c, const struct hf_node *nodes, size_t count)
{
    bool comparable = count > 0;

    for (size_t i = 0; i < count; i++) {
        const struct hf_node *n = &nodes[i];

        if (n->error.status != HF_OK || n->digest_index == 0) {
            comparable = false;
            continue;
        }
        comparable = comparable && n->digest_index == nodes[0].digest_index;
        for (const struct hf_node *other = nodes; other < n; other++) {
            if (other->error.status == HF_OK &&
                other->digest_index == n->digest_index && other->digest != n->digest) {
                violate(c, VIOLATION_different_digests, NULL,
                        "nodes %" PRIu64 " and %" PRIu64
                        " have different states at log index %" PRIu64,
                        other->node, n->node, n->digest_index);
                return true;
            }
        }
    }
    return comparable;
}
