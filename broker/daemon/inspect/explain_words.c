/* explain_words.c: see explain_words.h. The first sentence says what is the case, and the
 * second what to do, where that is clear. */
#include "broker/daemon/inspect/explain_words.h"

#include "broker/base/invisible.h"
#include "broker/base/units.h"
#include "proto/error_text.h"
#include "proto/push_settings.h"
#include "proto/receipt.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <time.h>

struct words {
    FILE *out;
    const struct op_explain *op;
    const struct explanation *e;
    const struct explain_consumers *consumers;
    int64_t now_ms;
    int64_t date_offset_ms;
};

/* ---- parts ---- */

static void say(struct words *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void say(struct words *w, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vfprintf(w->out, format, args); /* explain_words checks the stream */
    va_end(args);
}

/* Write a text that a user chose. It is shortened, and invisible characters are escaped. */
static void say_text(struct words *w, const char *before, struct slice text,
                     const char *after)
{
    char copy[ERROR_TEXT_SUMMARY + 1];
    struct slice head = error_text_head(text, ERROR_TEXT_SUMMARY);

    for (uint32_t i = 0; i < head.len; i++) {
        copy[i] = head.data[i] != 0 ? (char)head.data[i] : ' ';
    }
    copy[head.len] = '\0';
    say(w, "%s", before);
    invisible_print(w->out, copy);
    say(w, "%s%s", head.len < text.len ? "..." : "", after);
}

static const char *plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

static void say_span(struct words *w, int64_t ms)
{
    int64_t seconds = (ms + 500) / 1000;

    if (ms < 1000) {
        say(w, "%" PRId64 " ms", ms);
    } else if (seconds < 120) {
        say(w, "%" PRId64 " s", seconds);
    } else if (seconds < 7200) {
        say(w, "%" PRId64 " min", (seconds + 30) / 60);
    } else if (seconds < 172800) {
        say(w, "%" PRId64 " h", (seconds + 1800) / 3600);
    } else {
        say(w, "%" PRId64 " days", (seconds + 43200) / 86400);
    }
}

static void say_date(struct words *w, const char *before, int64_t ms, bool seconds)
{
    time_t at = (time_t)((ms - w->date_offset_ms) / 1000);
    struct tm t = {0};

    (void)gmtime_r(&at, &t); /* times are bounded by the year 9999 */
    say(w, "%s%04d-%02d-%02d %02d:%02d", before, t.tm_year + 1900, t.tm_mon + 1,
        t.tm_mday, t.tm_hour, t.tm_min);
    if (seconds) {
        say(w, ":%02d", t.tm_sec);
    }
    say(w, " UTC");
}

/* Write a date and its distance from now. Nothing is written if the time is 0, which means
 * unknown. */
static void say_time(struct words *w, const char *before, int64_t ms)
{
    if (ms == 0) {
        return;
    }
    say_date(w, before, ms, true);
    say(w, ms > w->now_ms ? " (in " : " (");
    say_span(w, llabs(ms - w->now_ms));
    say(w, ms > w->now_ms ? ")" : " ago)");
}

static void say_id(struct words *w, const char *before, struct message_id id)
{
    char text[MESSAGE_ID_TEXT];

    message_id_format(id, text);
    say(w, "%s%s", before, text);
}

static void say_error(struct words *w, const char *before, struct slice error)
{
    if (slice_equal(error, slice_text("lease_expired"))) {
        say(w, "%s\"lease_expired\" (the consumer died, or did not settle it in time)",
            before);
    } else if (error.len > 0) {
        say(w, "%s", before);
        say_text(w, "\"", error_text_summary(error), "\"");
    }
}

/* 'holdfast VERB QUEUE', with the id if there is one. */
static void say_command(struct words *w, const char *before, const char *verb,
                        struct message_id id)
{
    say(w, "%s'holdfast %s", before, verb);
    say_text(w, " ", w->op->queue, "");
    if (id.low != 0) {
        say_id(w, " ", id);
    }
    say(w, "'.");
}

static void say_holder(struct words *w, const struct explain_message *held)
{
    if (held->consumer.len == 0) {
        say(w, "a consumer");
    } else {
        say_text(w, "consumer \"", held->consumer, "\"");
    }
    if (w->consumers->user.len > 0) {
        say_text(w, " (user ", w->consumers->user,
                 w->consumers->address.len > 0 ? "" : ")");
    }
    if (w->consumers->address.len > 0) {
        say_text(w, w->consumers->user.len > 0 ? ", at " : " (at ",
                 w->consumers->address, ")");
    }
}

static bool is_of_queue(const struct words *w)
{
    return !w->op->has_id && w->op->key.data == NULL;
}

static void say_subject(struct words *w)
{
    static const char *const states[] = {[MESSAGE_READY] = "ready",
                                         [MESSAGE_LEASED] = "leased",
                                         [MESSAGE_SCHEDULED] = "scheduled",
                                         [MESSAGE_PARKED] = "parked"};
    const struct explanation *e = w->e;

    if (!is_of_queue(w)) {
        if (e->peers > 1) {
            say(w, "The first of %" PRIu64 " messages with this key", e->peers);
        } else {
            say(w, "The message");
        }
        return;
    }
    say(w, e->message.state == MESSAGE_READY ? "The" : "No message is ready; the");
    if (e->peers > 1) {
        say(w, " first of %" PRIu64 " %s messages", e->peers, states[e->message.state]);
    } else {
        say(w, " only %s message", states[e->message.state]);
    }
}

/* The start of a sentence about a ready message, which ", but" can follow. */
static void say_is_ready(struct words *w)
{
    if (is_of_queue(w)) {
        say(w, "%" PRIu64 " message%s ready", w->e->peers,
            w->e->peers == 1 ? " is" : "s are");
    } else {
        say_subject(w);
        say(w, " is ready");
    }
}

static void say_ahead(struct words *w)
{
    const struct explanation *e = w->e;

    if (is_of_queue(w)) {
        return;
    }
    if (e->ahead == 0) {
        say(w, " and next in line");
        return;
    }
    say(w, ", with %s%" PRIu64 " message%s ahead of it",
        e->ahead_is_capped  ? "at least "
        : e->ahead_is_rough ? "about "
                            : "",
        e->ahead, plural(e->ahead));
}

/* Write the message's state, as the part of a sentence that follows "is". */
static void say_state(struct words *w, const struct explain_message *message)
{
    switch (message->state) {
    case MESSAGE_LEASED:
        say(w, "held by ");
        say_holder(w, message);
        say_time(w, " until ", message->due_ms);
        break;
    case MESSAGE_SCHEDULED:
        say(w, message->retry ? "waiting for a retry" : "scheduled");
        say_time(w, message->retry ? " at " : " for ", message->due_ms);
        break;
    case MESSAGE_PARKED:
        say(w, "parked");
        break;
    default:
        say(w, "ready");
        return;
    }
    if (message->state == MESSAGE_PARKED || message->retry) {
        if (message->failures > 0) {
            say(w, " after %" PRIu32 " failure%s", message->failures,
                plural(message->failures));
        }
        say_error(w, "; its last error was ", message->error);
    }
}

/* End the sentence that say_state continued, and name the command that unblocks the message. */
static void say_remedy(struct words *w, const struct explain_message *message)
{
    say(w, ".");
    if (message->id.low == 0) {
        return;
    }
    if (message->state == MESSAGE_LEASED) {
        say_command(w, " If that consumer hangs, run ", "reclaim", message->id);
    } else if (message->state == MESSAGE_SCHEDULED) {
        say_command(
            w, message->retry ? " To retry it now, run " : " To deliver it now, run ",
            "schedule fire", message->id);
    } else if (message->awaits_deletion) {
        say(w,
            " Its ttl ended during an outage or a jump of the clocks, so it cannot be "
            "retried. If its work is still needed, send a new message.");
    } else if (message->state == MESSAGE_PARKED) {
        say_command(w, " To retry it, run ", "failed retry", message->id);
    }
}

static void say_filter_mismatch(struct words *w, const struct explain_message *message)
{
    if (message->tag.len > 0) {
        say_text(w, "no worker takes its kind: the tag \"", message->tag,
                 "\" matches no consumer's filter");
    } else {
        say(w, "every consumer filters by tag, and %s has none",
            is_of_queue(w) ? "the first" : "it");
    }
    say_text(w, w->consumers->count > 1 ? " (one has \"" : " (\"", w->consumers->filter,
             "\")");
}

/* ---- one function for each kind of reason ---- */

static void say_active_push(struct words *w, const struct op_push_target *push)
{
    say(w, ". A gateway delivers this queue to its push target");
    if (!push_error_is_recent(push->last_error_at, push->changed_at, w->now_ms)) {
        say(w, ".");
        return;
    }
    say_time(w, ", but an attempt failed at ", push->last_error_at);
    say_error(w, " with ", push->last_error);
    say(w, ". Check the endpoint; the gateway tries again within a minute.");
}

/* A consumer of the dead-letter queue would not do the job's work, so none is recommended. */
static void say_dead_letter(struct words *w)
{
    say_subject(w);
    say_text(w, " is a dead letter of ", w->e->died_in, "");
    say_error(w, "; its last error was ", w->e->message.error);
    say_text(w, ". To run it again, use 'holdfast job retry ", w->e->died_in, "");
    say_id(w, " ", w->e->message.id);
    say(w, "'.");
}

static void say_ready(struct words *w)
{
    const struct explain_consumers *c = w->consumers;

    if (w->e->reason == EXPLAIN_NO_CONSUMER && w->e->died_in.len > 0) {
        say_dead_letter(w);
        return;
    }
    say_is_ready(w);
    say_ahead(w);
    if (w->e->reason == EXPLAIN_NO_CONSUMER) {
        say(w, ", but no consumer is connected");
        if (c->idle_ms >= 0) {
            say(w, "; the last receive through a gateway was ");
            say_span(w, c->idle_ms);
            say(w, " ago");
        }
        say(w, ". Start a consumer of this queue.");
    } else if (w->e->reason == EXPLAIN_FILTER_MISMATCH) {
        say(w, ", but ");
        say_filter_mismatch(w, &w->e->message);
        say(w, w->e->message.tag.len > 0
                   ? ". Start a worker that knows this kind, or change a filter."
                   : ". Change a filter, or start a consumer without one.");
    } else if (c->push != NULL) {
        say_active_push(w, c->push);
    } else if (c->waiting > 0) {
        say(w, ". A consumer is waiting, so delivery is under way.");
    } else if (w->e->suspect.low != 0) {
        say_id(w, ". A worker holds the message ", w->e->suspect);
        say(w, ", whose lease has expired before. It may have crashed a worker, so it "
               "runs alone, usually for 10 s at most. "
               "Wait for it, cancel it, or start another worker.");
    } else if (w->e->budget_is_nearly_used) {
        say(w,
            ". The consumers are busy, and the queue's budget has little or no room "
            "left. Jobs that send messages or store results may be waiting for room");
        say_command(w, ": see ", "policy list", (struct message_id){0});
    } else if (c->room.cluster_why != NULL) {
        say(w, ". The consumers are busy, and their jobs may be waiting for room.");
    } else {
        say(w, ". The consumers are busy; add more if this takes too long.");
    }
}

static void say_no_gateway(struct words *w, const struct op_push_target *push)
{
    if (push->state == PUSH_UNREACHABLE) {
        say(w, ", but the queue's push target is unreachable");
        say_error(w, "; its last error was ", push->last_error);
        say(w, ". Check the endpoint; each gateway tries again within a minute.");
        return;
    }
    say(w, ", but no gateway delivers to the queue's push target");
    if (push->gateway_count == 0) {
        say(w, ". Start a gateway whose --push-allow file permits its URL.");
        return;
    }
    if (push->gateways[0].reason.len > 0) {
        say_text(w, "; gateway ", push->gateways[0].name, "");
        say_text(w, " says \"", push->gateways[0].reason, "\"");
    }
    say_command(w, ". For details, run ", "push show", (struct message_id){0});
}

static void say_push(struct words *w)
{
    const struct op_push_target *push = w->consumers->push;
    const struct message_id none = {0};

    say_is_ready(w);
    if (w->e->reason == EXPLAIN_PUSH_NO_GATEWAY) {
        say_no_gateway(w, push);
        return;
    }
    say(w, ", but the queue's push target is %s",
        push->state == PUSH_STOPPED ? "stopped"
        : push->state == PUSH_HELD  ? "on hold"
                                    : "being tested with one message after a hold");
    say_time(w, " until ", w->e->until_ms);
    say_error(w, "; its last error was ", push->last_error);
    if (push->state == PUSH_TRYING) {
        say(w, ".");
    } else {
        say_command(w, ". When the endpoint works, run ", "push resume", none);
    }
}

static void say_behind_group(struct words *w)
{
    const struct explain_message *other = &w->e->other;

    say_subject(w);
    if (other->id.low != 0) {
        say_id(w, " waits behind message ", other->id);
    } else {
        say(w, " waits behind an earlier message");
    }
    say_text(w, " of its group \"", w->e->group, "\", which is ");
    say_state(w, other);
    say_remedy(w, other);
    if (other->state != MESSAGE_READY || w->consumers->push != NULL) {
        return;
    }
    if (w->consumers->count == 0) {
        say(w, " No consumer is connected: start one.");
    } else if (w->consumers->matching == 0) {
        say(w, " That message is not delivered because ");
        say_filter_mismatch(w, other);
        say(w, ".");
    }
}

static void say_paused(struct words *w)
{
    if (is_of_queue(w)) {
        say(w, "The queue is paused");
    } else {
        say_is_ready(w);
        say(w, ", but the queue is paused");
    }
    say_time(w, " until ", w->e->until_ms);
    if (w->e->pause_reason.len > 0) {
        say_text(w, ": \"", w->e->pause_reason, "\"");
    }
    say_command(w, ". To resume it, run ", "queue resume", (struct message_id){0});
}

/* The start of a sentence about a limit of the queue, or of the message's group. */
static void say_ready_but(struct words *w, bool of_group)
{
    say_is_ready(w);
    if (of_group) {
        say_text(w, ", but the group \"", w->e->group, "\"");
    } else {
        say_ahead(w);
        say(w, ", but the queue");
    }
}

static void say_limit(struct words *w)
{
    const struct explanation *e = w->e;
    bool of_group = e->reason == EXPLAIN_GROUP_INFLIGHT_LIMIT;
    const char *name = of_group ? "max_inflight_per_group" : "max_inflight";

    say_ready_but(w, of_group);
    say(w,
        " is at its in-flight limit, with %" PRIu64 " leased (%s=%" PRId64
        "). Delivery continues when a lease ends, or if you raise the limit.",
        e->leased, name, e->limit);
}

static void say_rate(struct words *w)
{
    const struct explanation *e = w->e;
    const struct unit *unit = unit_for(e->period_ms, unit_durations);
    bool of_group = e->reason == EXPLAIN_GROUP_RATE_LIMIT;

    say_ready_but(w, of_group);
    say(w, " is at its rate limit (%s=%" PRId64 " per %" PRId64 "%s).",
        of_group ? "group_rate" : "rate", e->limit, e->period_ms / unit->factor,
        unit->name);
    say_time(w, " The next delivery is allowed at ", e->until_ms);
    say(w, ".");
}

static void say_group_paused(struct words *w)
{
    say_ready_but(w, true);
    say_time(w, " is paused until ", w->e->until_ms);
    say_text(w,
             ", because one of its jobs asked for that. To end the pause, run "
             "'holdfast queue resume ",
             w->op->queue, "");
    say_text(w, " --group ", w->e->group, "'.");
}

static void say_single(struct words *w)
{
    say_is_ready(w);
    say(w, ", but the queue has a single active consumer, and ");
    say_holder(w, &w->e->other);
    say(w,
        " holds %" PRIu64
        " message%s. Other consumers get nothing until it has settled them "
        "or its leases end.",
        w->e->leased, plural(w->e->leased));
}

static void say_when(struct words *w)
{
    if (w->e->gone_is_exact) {
        say_time(w, " at ", w->e->gone_ms);
    } else if (w->e->gone_ms != 0) {
        say_date(w, " at ", w->e->gone_ms, false);
    }
}

static void say_dead_lettered(struct words *w)
{
    const struct explanation *e = w->e;
    uint32_t count = e->message.failures;

    say_text(w, "The message was dead-lettered to ",
             e->moved_to.len > 0 ? e->moved_to : slice_text("another queue"), "");
    say_when(w);
    if (strcmp(e->dead_reason, "max_crashes") == 0) {
        say(w, " because it kept crashing its worker (max_crashes)");
    } else if (!e->gone_is_exact && strncmp(e->dead_reason, "max_", 4) == 0) {
        say(w, " because it had failed too often");
    } else if (strcmp(e->dead_reason, "max_failures") == 0) {
        say(w, " after %" PRIu32 " failure%s", count, plural(count));
    } else if (strcmp(e->dead_reason, "max_deliveries") == 0) {
        say(w, " after %" PRIu32 " deliver%s", count, count == 1 ? "y" : "ies");
    } else if (strcmp(e->dead_reason, "rejected") == 0) {
        say(w, " because a consumer rejected it");
    } else if (strcmp(e->dead_reason, "expired") == 0) {
        say(w, " because it expired");
    } else {
        say(w, " because the queue was full");
    }
    say_error(w, "; its last error was ", e->message.error);
    if (e->is_retriable) {
        say_command(w, ". To retry it, run ", "failed retry", e->message.id);
    } else {
        say(w, ".");
    }
}

static void say_gone(struct words *w)
{
    say(w, "The message %s", w->e->ending);
    say_when(w);
    if (w->e->reason == EXPLAIN_FAILED) {
        say_error(w, "; its last error was ", w->e->message.error);
    }
    say(w, ".");
}

static void say_in_topic(struct words *w)
{
    const struct explanation *e = w->e;

    if (e->search.older != OLDER_NONE) {
        say(w, e->search.older == OLDER_FOUND ? "Several messages match"
                                              : "Several messages may match");
        say_text(w, ", and this is the newest. 'holdfast topic search ",
                 e->search.topic, "' finds the others. ");
    }
    say_text(w, "The topic ", e->search.topic, "");
    if (e->reason == EXPLAIN_TOPIC_TIMER) {
        say_time(w, " holds the message as a timer, and routes it to its groups at ",
                 e->until_ms);
        say_text(w, ". To deliver it now, run 'holdfast schedule fire --topic ",
                 e->search.topic, "");
        say_id(w, " ", e->message.id);
        say(w, "'.");
    } else if (e->reason == EXPLAIN_UNDECIDED) {
        say_text(w,
                 " holds the message until its transaction is committed: see 'holdfast "
                 "topic undecided ",
                 e->search.topic, "'.");
    } else if (e->reason == EXPLAIN_GROUP_BEHIND) {
        say_time(w, " got the message at ", e->search.routed_ms);
        say(w,
            ". It waits in the topic's history, because the group is behind. The group "
            "gets it when a consumer has worked through the earlier messages.");
    } else {
        say_time(w, " got the message at ", e->search.routed_ms);
        say(w, ", and keeps it in its history. The queue does not have it: it was "
               "consumed, "
               "skipped or removed, or the group began after it");
        say_command(w, ". To deliver it again, run ", "replay", e->message.id);
    }
}

static void say_searched_topic(struct words *w)
{
    const struct explain_search *search = &w->e->search;

    say_text(w, " The topic ", search->topic,
             " does not hold it as a timer or a transaction");
    if (!search->has_history) {
        say(w, ", and has no history that could be searched.");
    } else if (search->history_since_ms == 0) {
        say(w, ", and its history is empty.");
    } else {
        say_time(w, ", and it is not in the topic's history, which begins at ",
                 search->history_since_ms);
        say(w, ".");
    }
    say(w, " An earlier message, or one that was recalled, would not be found.");
}

/* No record proves that a message was never sent, so this says only where it is not. */
static void say_unknown(struct words *w)
{
    const struct explanation *e = w->e;

    if (is_of_queue(w)) {
        say(w, "The queue is still removing purged messages. Ask again in a moment.");
        return;
    }
    if (e->search.cursor.data != NULL) {
        say(w,
            "No index of the queue has this %s, and the search is not complete. Repeat "
            "the request with its cursor, as 'holdfast explain' does.",
            w->op->has_id ? "id" : "key");
        return;
    }
    if (w->op->has_id) {
        say(w, "There is no message with this id");
    } else {
        say_text(w, "No message with the key \"", w->op->key, "\" is");
    }
    say(w, " in the queue or among its dead letters%s.",
        e->keeps_history ? ", or among the finished jobs that it keeps" : "");
    if (e->search.topic.data != NULL) {
        say_searched_topic(w);
    } else if (e->keeps_history) {
        say(w, " It may belong to another queue, or have ended before those jobs%s.",
            w->op->has_id
                ? ", which are not known by the id of a publish or of a RocketMQ "
                  "producer"
                : "");
    } else if (w->op->has_id) {
        say(w,
            " It may belong to another queue, or have been acked or removed. The queue "
            "remembers that for %d minutes, and only by the message's own id.",
            LIMIT_ACK_MEMORY_MS / 60000);
    } else {
        say(w,
            " It may have been acked or removed, which only a queue with keep_finished "
            "remembers.");
    }
}

static void say_parts(struct words *w)
{
    const struct op_bundle_info *b = &w->e->bundle;
    const struct op_bundle_part *part = &w->e->part;

    say(w,
        " It has %" PRIu64 " part%s: %" PRIu64 " succeeded, %" PRIu64
        " pending, %" PRIu64 " dead and %" PRIu64 " removed.",
        b->total, plural(b->total), b->succeeded, b->pending, b->dead, b->removed);
    if (b->duplicates > 0) {
        say(w,
            " Of the removed parts, %" PRIu64
            " had the dedup id of a message outside the bundle.",
            b->duplicates);
    }
    if (b->state < BUNDLE_FINISHED && b->require_success && b->removed > 0) {
        say(w, " It requires every part to succeed, so use 'holdfast bundle release' "
               "or 'holdfast bundle cancel'.");
    }
    if (b->state >= BUNDLE_FINISHED || part->queue.len == 0) {
        return;
    }
    say_id(w,
           part->is_dead ? " The first dead part is " : " The first pending part is ",
           part->id);
    say_text(w, " in ", part->queue, ".");
    if (part->is_dead && b->on_dead == ON_DEAD_WAIT) {
        say(w, " A dead part holds the final job back until it is retried%s.",
            b->require_success ? "" : " or deleted");
    }
}

static void say_bundle(struct words *w)
{
    const struct op_bundle_info *b = &w->e->bundle;

    say_text(w, "The bundle \"", b->bundle, "\" ");
    switch (b->state) {
    case BUNDLE_OPEN:
        say_time(w,
                 "has no final job yet, because it is still open. It is abandoned at ",
                 b->expires_at);
        say(w, " unless it is closed.");
        break;
    case BUNDLE_CLOSED:
        say(w, "is closed, and its final job waits for its parts.");
        break;
    case BUNDLE_FINISHED:
        say(w, "has finished. It was closed without a final job.");
        break;
    case BUNDLE_CANCELLED:
        say(w, "was cancelled, so its final job is never sent.");
        break;
    case BUNDLE_ABANDONED:
        say(w, "was abandoned, because it was not closed in time.");
        break;
    }
    say_parts(w);
}

static void say_empty(struct words *w)
{
    say(w, "The queue is empty.");
    if (w->e->bundles > 0) {
        say(w, " Final jobs are still to come from %" PRIu64 " bundle%s", w->e->bundles,
            plural(w->e->bundles));
        say_command(w, ": see ", "bundle list", (struct message_id){0});
    }
    if (w->e->dead > 0) {
        say(w, " It has %" PRIu64 " dead letter%s", w->e->dead, plural(w->e->dead));
        say_command(w, ": see ", "failed list", (struct message_id){0});
    }
}

/* Run times differ by fractions of a second, so they get a decimal. */
static void say_run_time(struct words *w, const char *before, double ms)
{
    say(w, "%s", before);
    if (ms < 1) {
        say(w, "under 1 ms");
    } else if (ms >= 1000 && ms < 10000) {
        say(w, "%.1f s", ms / 1000);
    } else {
        say_span(w, (int64_t)ms);
    }
}

static void say_pace(struct words *w)
{
    const struct run_pace *pace = &w->consumers->pace;

    if (!pace->known) {
        return;
    }
    say_run_time(w, " A job takes ", pace->run_ms);
    say(w, " on average");
    if (pace->earlier_at_ms != 0 && (pace->run_ms > 1.5 * pace->earlier_run_ms + 1 ||
                                     pace->earlier_run_ms > 1.5 * pace->run_ms + 1)) {
        say_run_time(w, ", but took ", pace->earlier_run_ms);
        say(w, " about ");
        say_span(w, w->now_ms - pace->earlier_at_ms);
        say(w, " ago");
    }
    say(w, ".");
    if (w->consumers->backlog_ms >= 1000) {
        say(w, " With %" PRIu64 " running at once, %s %s ", w->e->leased,
            is_of_queue(w) ? "the backlog needs" : "the messages ahead need",
            w->e->ahead_is_capped && !is_of_queue(w) ? "at least" : "about");
        say_span(w, w->consumers->backlog_ms);
        say(w, ".");
    }
}

static void say_crasher(struct words *w)
{
    const struct explanation *e = w->e;

    if (e->crashes == 0) {
        return;
    }
    say_id(w, " The message ", e->crasher);
    say(w, " has crashed its worker %" PRIu32 " time%s while it ran alone.", e->crashes,
        plural(e->crashes));
}

static void say_unserved(struct words *w)
{
    const struct explain_consumers *c = w->consumers;

    if (c->unserved_count == 0 ||
        (c->unserved_count == 1 && w->e->reason == EXPLAIN_FILTER_MISMATCH &&
         slice_equal(c->unserved[0].tag, w->e->message.tag))) {
        return;
    }
    say(w, " No worker takes the kind%s", plural(c->unserved_count));
    for (uint32_t i = 0; i < c->unserved_count; i++) {
        say_text(w, i == 0 ? " \"" : ", \"", c->unserved[i].tag, "\"");
    }
    say(w, ", so those jobs wait until one does.");
}

static void say_all(struct words *w)
{
    switch (w->e->reason) {
    case EXPLAIN_UNKNOWN:
        say_unknown(w);
        break;
    case EXPLAIN_EMPTY:
        say_empty(w);
        break;
    case EXPLAIN_READY:
    case EXPLAIN_NO_CONSUMER:
    case EXPLAIN_FILTER_MISMATCH:
        say_ready(w);
        break;
    case EXPLAIN_SCHEDULED:
    case EXPLAIN_RETRYING:
    case EXPLAIN_LEASED:
    case EXPLAIN_PARKED:
        say_subject(w);
        say(w, " is ");
        say_state(w, &w->e->message);
        if (is_of_queue(w) && w->e->message.retry && !w->e->message.is_postponed &&
            w->e->peers > 1) {
            say_command(w, ". To see the errors of all retries, run ",
                        "failed list --retrying", (struct message_id){0});
        } else {
            say_remedy(w, &w->e->message);
        }
        break;
    case EXPLAIN_PUSH_HELD:
    case EXPLAIN_PUSH_STOPPED:
    case EXPLAIN_PUSH_NO_GATEWAY:
        say_push(w);
        break;
    case EXPLAIN_PAUSED:
        say_paused(w);
        break;
    case EXPLAIN_BEHIND_GROUP:
        say_behind_group(w);
        break;
    case EXPLAIN_INFLIGHT_LIMIT:
    case EXPLAIN_GROUP_INFLIGHT_LIMIT:
        say_limit(w);
        break;
    case EXPLAIN_RATE_LIMIT:
    case EXPLAIN_GROUP_RATE_LIMIT:
        say_rate(w);
        break;
    case EXPLAIN_GROUP_PAUSED:
        say_group_paused(w);
        break;
    case EXPLAIN_SINGLE_ACTIVE_CONSUMER:
        say_single(w);
        break;
    case EXPLAIN_BUNDLE:
        say_bundle(w);
        break;
    case EXPLAIN_DEAD_LETTERED:
        say_dead_lettered(w);
        break;
    case EXPLAIN_TOPIC_TIMER:
    case EXPLAIN_UNDECIDED:
    case EXPLAIN_GROUP_BEHIND:
    case EXPLAIN_IN_HISTORY:
        say_in_topic(w);
        break;
    case EXPLAIN_MOVED:
        say_text(w, "The message was moved to ",
                 w->e->moved_to.len > 0 ? w->e->moved_to : slice_text("another queue"),
                 " by a redrive.");
        break;
    case EXPLAIN_ACKED:
    case EXPLAIN_CANCELLED:
    case EXPLAIN_EXPIRED:
    case EXPLAIN_PURGED:
    case EXPLAIN_FAILED:
    case EXPLAIN_CONTINUED:
    case EXPLAIN_UNREPORTED:
        say_gone(w);
        break;
    }
}

struct slice explain_words(const struct op_explain *op, const struct explanation *e,
                           const struct explain_consumers *consumers, int64_t now_ms,
                           int64_t date_offset_ms, struct arena *arena)
{
    char *text = NULL;
    size_t len = 0;
    struct words w = {
        open_memstream(&text, &len), op, e, consumers, now_ms, date_offset_ms};
    const void *copy = NULL;
    bool failed;

    if (w.out == NULL) {
        return (struct slice){0};
    }
    say_all(&w);
    say_unserved(&w);
    say_crasher(&w);
    say_pace(&w);
    explain_room_say(w.out, &consumers->room);
    failed = ferror(w.out) != 0;
    if (fclose(w.out) == 0 && !failed) {
        copy = arena_copy(arena, text, len);
    }
    free(text);
    return copy != NULL ? slice_of(copy, len) : (struct slice){0};
}
