/* judge_change.c: what was changed about a message that was planned, by cancelling,
 * rescheduling, firing it now: one of all who wanted something of it at that moment had
 * it, and the others were told the truth; see judge.h. */
#include "tests/attack/bench.h"

#include "proto/op.h"

static bool is_change(const struct event *e)
{
    return e->kind >= EVENT_CANCEL && e->kind <= EVENT_PRIORITY;
}

static bool may_have_happened(const struct event *e)
{
    return e->status == HF_OK || e->status == HF_E_UNKNOWN_OUTCOME;
}

/* Another event of this kind that may have happened before `e` was answered. */
static bool other_before(const struct message *m, const struct event *e,
                         enum event_kind kind)
{
    for (size_t i = 0; i < m->count; i++) {
        const struct event *x = m->events[i];

        if (x != e && x->kind == kind && may_have_happened(x) &&
            x->asked_ms <= e->got_ms) {
            return true;
        }
    }
    return false;
}

static bool may_have_been_held(const struct message *m, const struct event *e)
{
    return other_before(m, e, EVENT_DELIVERY) ||
           could_have_taken(m->b, e->queue, e->got_ms);
}

/* ---- cancelled ---- */

/* Only fail and release let a message be scheduled again. */
static bool was_given_back(const struct message *m, const struct event *d)
{
    for (size_t i = 0; i < m->count; i++) {
        const struct event *e = m->events[i];

        if (is_settle(e) && e->kind != EVENT_ACK && e->epoch == d->epoch &&
            (e->kind == EVENT_CLOSE || e->status == HF_OK || perhaps_done(e))) {
            return true;
        }
    }
    return false;
}

/* Whether the lease may have reached its deadline by then; 0 is an unknown time. An extend can also
 * shorten it. */
static bool may_have_expired(const struct message *m, const struct event *d, int64_t cluster_ms)
{
    int64_t deadline_ms = d->told_ms;
    uint64_t index = d->index;

    for (size_t i = 0; i < m->count; i++) {
        const struct event *e = m->events[i];

        /* The event of a heartbeat has no exact deadline. */
        if (e->kind != EVENT_EXTEND || e->epoch != d->epoch || (e->flags & EVENT_KEPT) != 0) {
            continue;
        }
        if (e->status == HF_E_UNKNOWN_OUTCOME) {
            return true;
        }
        if (e->status == HF_OK && e->index >= index) {
            deadline_ms = e->index > index || e->told_ms < deadline_ms ? e->told_ms : deadline_ms;
            index = e->index;
        }
    }
    return cluster_ms == 0 || deadline_ms <= cluster_ms;
}

/* `include_ready` covers a message that is ready again, but never one that is leased. */
static bool may_cancel_delivered(const struct message *m, const struct event *d,
                                 const struct event *cancel)
{
    return (cancel->flags & EVENT_REVOKE) != 0 || was_given_back(m, d) ||
           ((cancel->flags & EVENT_READY_TOO) != 0 && may_have_expired(m, d, cancel->cluster_ms));
}

static void judge_cancelled(const struct message *m, const struct event *cancel)
{
    const struct event *last =
        m->delivery_count > 0 ? m->deliveries[m->delivery_count - 1] : NULL;

    for (size_t i = 0; i < m->count; i++) {
        const struct event *e = m->events[i];

        if (e->kind == EVENT_ACK && e->status == HF_OK &&
            (e->flags & EVENT_ALREADY) == 0) {
            accuse(m, "cancelled, and acked under epoch %u", e->epoch);
            return;
        }
        if (e != cancel && e->kind == EVENT_CANCEL && e->status == HF_OK &&
            e->state != MESSAGE_DELETED) {
            accuse(m, "cancelled twice");
            return;
        }
    }
    if (last != NULL && last->asked_ms > cancel->got_ms) {
        accuse(m, "epoch %u was asked for after it had been cancelled", last->epoch);
    } else if (last != NULL && !may_cancel_delivered(m, last, cancel)) {
        accuse(m, "cancelled although epoch %u had been handed out", last->epoch);
    }
}

/* ---- rescheduled ---- */

static bool was_changed_again(const struct message *m, const struct event *r,
                              int64_t by_ms)
{
    for (size_t i = 0; i < m->count; i++) {
        const struct event *e = m->events[i];

        if (e != r && e->kind == EVENT_RESCHEDULE && may_have_happened(e) &&
            e->got_ms >= r->asked_ms && e->asked_ms <= by_ms) {
            return true;
        }
    }
    return false;
}

static void judge_rescheduled(const struct message *m, const struct event *r)
{
    for (size_t i = 0; i < m->delivery_count; i++) {
        const struct event *d = m->deliveries[i];

        if (claimed_ms(d) > r->cluster_ms && claimed_ms(d) < r->told_ms &&
            !was_changed_again(m, r, d->got_ms)) {
            accuse(m, "handed out at %lld, %lld ms before the time it was put off to",
                   (long long)claimed_ms(d), (long long)(r->told_ms - claimed_ms(d)));
            return;
        }
    }
}

/* One change of each version. */
static void judge_version(const struct message *m, const struct event *change)
{
    if (change->label != 0 && change->version != change->label + 1) {
        accuse(m, "a change of version %u made it version %u", change->label,
               change->version);
        return;
    }
    for (size_t i = 0; i < m->count; i++) {
        const struct event *e = m->events[i];

        if (e != change && is_change(e) && e->kind != EVENT_CANCEL &&
            e->status == HF_OK && e->version == change->version) {
            accuse(m, "two changes made it version %u", change->version);
            return;
        }
    }
}

/* ---- refused ---- */

static bool time_had_come(const struct message *m, const struct event *e)
{
    return e->cluster_ms >= m->send->told_ms || other_before(m, e, EVENT_RESCHEDULE) ||
           may_have_been_held(m, e);
}

/* What is gone cannot be found by its key: then nobody knows why it is. */
static bool is_gone_so(const struct message *m, const struct event *e)
{
    bool acked = other_before(m, e, EVENT_ACK);
    bool cancelled = other_before(m, e, EVENT_CANCEL);

    switch (e->gone) {
    case GONE_ACKED:
        return acked;
    case GONE_CANCELLED:
        return cancelled;
    default:
        return (e->flags & EVENT_BY_KEY) != 0 && (acked || cancelled);
    }
}

static void judge_refusal(const struct message *m, const struct event *e)
{
    bool library =
        (e->flags & EVENT_LIBRARY) != 0; /* it may have been its own repeat */
    bool truth = true;

    switch (e->status) {
    case HF_E_IN_FLIGHT:
        truth = e->state == MESSAGE_LEASED && may_have_been_held(m, e);
        break;
    case HF_E_INVALID_ARGUMENT:
        truth = e->state == MESSAGE_READY && time_had_come(m, e);
        break;
    case HF_E_MESSAGE_NOT_FOUND:
        truth = is_gone_so(m, e);
        break;
    case HF_E_VERSION_MISMATCH:
        truth = e->label != 0 && (library || other_before(m, e, EVENT_RESCHEDULE) ||
                                  other_before(m, e, EVENT_PRIORITY));
        break;
    default:
        break;
    }
    if (!truth) {
        accuse(m, "a %s was refused for a reason that was none: %s, state %u, gone %u",
               event_kind_name((enum event_kind)e->kind), status_name(e->status),
               e->state, e->gone);
    }
}

static void judge_change(const struct message *m, const struct event *e)
{
    if (e->status == HF_E_UNKNOWN_OUTCOME) {
        return;
    }
    if (e->status != HF_OK) {
        judge_refusal(m, e);
    } else if (e->kind == EVENT_CANCEL) {
        if (e->state != MESSAGE_DELETED) { /* else it was so already */
            judge_cancelled(m, e);
        }
    } else {
        judge_version(m, e);
        if (e->kind == EVENT_RESCHEDULE) {
            judge_rescheduled(m, e);
        }
    }
}

void judge_changes(const struct bench *b)
{
    for (size_t i = 0; i < b->message_count; i++) {
        const struct message *m = &b->messages[i];

        for (size_t k = 0; k < m->count; k++) {
            if (is_change(m->events[k]) && m->send != NULL &&
                m->send->status == HF_OK) {
                judge_change(m, m->events[k]);
            }
        }
    }
}
