/* events.c: `archive events`: the deletes and purges in the log. It applies nothing, so it also lists a
 * command that the leader accepted and that then failed or removed nothing. */
#include "broker/base/format_time.h"
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/events.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#define WORDS_BYTES (LIMIT_QUEUE_NAME + LIMIT_KEY + 160u)
/* More entries than a leader can write in one millisecond. */
#define ENTRIES_PER_MS 1024u

struct listing {
    const struct archive_job *job;
    uint64_t count;
    /* Counts the cancels by key that were left out of the list. */
    uint64_t cancels;
};

static struct event cancel_of(enum event_kind kind, struct op_modify op)
{
    return (struct event){op.kind == MODIFY_CANCEL && !op.has_id ? kind : EVENT_NONE,
                          op.queue, op.cursor};
}

struct event event_of(const struct op_request *r)
{
    switch (r->op) {
    case OP_QUEUE_DELETE:
        return (struct event){.kind = EVENT_QUEUE, .name = r->queue_delete.queue};
    case OP_QUEUE_PURGE:
        return (struct event){r->queue_purge.history ? EVENT_NONE : EVENT_QUEUE,
                              r->queue_purge.queue, r->queue_purge.cursor};
    case OP_QUEUE_PURGE_GROUP:
        return (struct event){EVENT_QUEUE, r->queue_purge_group.queue,
                              r->queue_purge_group.cursor};
    case OP_TOPIC_DELETE:
        return (struct event){.kind = EVENT_TOPIC, .name = r->topic_delete.topic};
    case OP_FAILED_DELETE:
        return (struct event){EVENT_FAILED, r->failed_delete.queue,
                              r->failed_delete.cursor};
    case OP_RETRYING_CHANGE:
        return (struct event){r->retrying_change.kind == RETRYING_DELETE ? EVENT_FAILED
                                                                         : EVENT_NONE,
                              r->retrying_change.queue, r->retrying_change.cursor};
    case OP_MODIFY:
        return cancel_of(EVENT_CANCEL, r->modify);
    case OP_TOPIC_MODIFY:
        return cancel_of(EVENT_TOPIC_CANCEL, op_as_modify(&r->topic_modify));
    default:
        return (struct event){.kind = EVENT_NONE};
    }
}

/* A client chooses its name and its keys, so only printable ASCII passes. */
static void name_text(struct slice text, char *out, size_t size)
{
    (void)snprintf(out, size, "-");
    for (uint32_t i = 0; i < text.len && i + 1 < size; i++) {
        out[i] = text.data[i] >= ' ' && text.data[i] < 0x7f ? (char)text.data[i] : '.';
        out[i + 1] = '\0';
    }
}

static void name_command(const struct op_request *r, int64_t date_offset_ms,
                         char words[WORDS_BYTES])
{
    static const char *const states[] = {[MESSAGE_READY] = "ready",
                                         [MESSAGE_SCHEDULED] = "scheduled",
                                         [MESSAGE_PARKED] = "parked",
                                         [MESSAGE_ACKED] = "acked"};
    static const char *const verbs[] = {[EVENT_QUEUE] = "queue delete",
                                        [EVENT_TOPIC] = "topic delete",
                                        [EVENT_FAILED] = "failed delete",
                                        [EVENT_CANCEL] = "schedule cancel",
                                        [EVENT_TOPIC_CANCEL] =
                                            "schedule cancel --topic"};
    const struct event e = event_of(r);
    const bool is_purge = r->op == OP_QUEUE_PURGE || r->op == OP_QUEUE_PURGE_GROUP;
    const char *detail = e.kind >= EVENT_CANCEL ? " --key "
                         : r->op == OP_FAILED_DELETE && r->failed_delete.all &&
                                 !r->failed_delete.since.set
                             ? " --all"
                         : r->op == OP_RETRYING_CHANGE   ? " --retrying"
                         : r->op == OP_QUEUE_PURGE_GROUP ? " --group "
                         : r->op == OP_QUEUE_DELETE && r->queue_delete.if_use != 0
                             ? " (unused)"
                             : "";
    char time[FORMAT_TIME];
    size_t len = (size_t)snprintf(words, WORDS_BYTES, "%s %.*s%s",
                                  is_purge ? "queue purge" : verbs[e.kind],
                                  (int)e.name.len, (const char *)e.name.data, detail);

    if (e.kind >= EVENT_CANCEL) {
        name_text(e.kind == EVENT_CANCEL ? r->modify.key : r->topic_modify.key,
                  words + len, WORDS_BYTES - len);
    }
    if (r->op == OP_QUEUE_PURGE_GROUP) {
        name_text(r->queue_purge_group.group, words + len, WORDS_BYTES - len);
    }
    if (r->op != OP_QUEUE_PURGE) {
        return;
    }
    for (unsigned state = 0; state < sizeof states / sizeof states[0]; state++) {
        if (states[state] != NULL && (r->queue_purge.states & 1u << state) != 0) {
            len += (size_t)snprintf(words + len, WORDS_BYTES - len, " --state %s",
                                    states[state]);
        }
    }
    if (r->queue_purge.before.set) {
        format_time(r->queue_purge.before.value - date_offset_ms, time);
        len += (size_t)snprintf(words + len, WORDS_BYTES - len, " --before %s", time);
    }
    if (r->queue_purge.tag.len > 0) {
        len += (size_t)snprintf(words + len, WORDS_BYTES - len, " --tag ");
        name_text(r->queue_purge.tag, words + len, WORDS_BYTES - len);
    }
}

static void show(void *ctx, const struct replay_command *c)
{
    struct listing *l = ctx;
    const struct event e = event_of(&c->request);
    const struct slice queue = e.name;
    const int64_t date_ms = c->time_ms - c->date_offset_ms;
    char who[LIMIT_ACTOR + 1];
    char words[WORDS_BYTES];
    char time[FORMAT_TIME];
    json_t *line;

    if (date_ms < l->job->since_ms || e.kind == EVENT_NONE || e.cursor.data != NULL ||
        (l->job->queue != NULL && !slice_equal(queue, slice_text(l->job->queue)))) {
        return;
    }
    if (e.kind >= EVENT_CANCEL && !l->job->all) {
        l->cancels++;
        return;
    }
    l->count++;
    name_text(c->actor, who, sizeof who);
    name_command(&c->request, c->date_offset_ms, words);
    if (!l->job->json) {
        format_time(date_ms, time);
        printf("entry %" PRIu64 "  %s  %s  %s\n", c->entry, time, who, words);
        return;
    }
    line = json_pack("{s:I, s:I, s:s, s:s%, s:s}", "entry", (json_int_t)c->entry,
                     "time", (json_int_t)date_ms, "by", who, "queue", queue.data,
                     (size_t)queue.len, "command", words);
    (void)json_dumpf(line, stdout, JSON_COMPACT); /* The caller checks the stream. */
    putchar('\n');
    json_decref(line);
}

/* Returns the first log file that may have entries from `since_ms` on. A file can hold entries
 * that are later than its last time mark, so the search stops at the last file whose mark is
 * earlier. */
static size_t first_log_since(const struct archive_catalog *c, int64_t since_ms)
{
    int64_t marked_ms = 0;
    size_t first = 0;

    for (size_t i = 0; i < c->log_count && c->logs[i].time_ms < since_ms; i++) {
        if (c->logs[i].time_ms > marked_ms) {
            marked_ms = c->logs[i].time_ms;
            first = i;
        }
    }
    return first;
}

static void tell_of_gap(const struct archive_catalog *c, size_t i)
{
    const struct archive_file *f = &c->logs[i];

    if (i > 0 && f->has_header && f->header.previous.index + 1 != f->first) {
        (void)fflush(stdout);
        fprintf(stderr,
                "(the entries %" PRIu64 " to %" PRIu64
                " are in a gap of the archive)\n",
                f->header.previous.index + 1, f->first - 1);
    }
}

/* A bad file must not hide the later events, so its error comes at the end. */
int archive_events(struct archive_job *job)
{
    const struct archive_catalog *c = &job->catalog;
    struct listing listing = {.job = job};
    struct archive_error error;
    struct replay_filter filter = {{EVENT_OPS}, show, &listing, &error};
    char time[FORMAT_TIME];
    int failure = HF_OK;

    for (size_t i = first_log_since(c, job->since_ms); i < c->log_count; i++) {
        int rc;

        tell_of_gap(c, i);
        rc = archive_read_log(
            c, &c->logs[i],
            &(struct archive_reading){.visit = replay_filter_visit, .ctx = &filter},
            &error);
        rc = rc == HF_OK ? archive_check_link(c, i, &error) : rc;
        if (rc != HF_OK && failure == HF_OK) {
            failure = rc;
            job->error = error;
        }
    }
    /* If the archive is behind, the last line may be an earlier purge than the one that is sought. */
    if (failure == HF_OK && !job->json && c->log_count > 0) {
        format_time(archive_newest_ms(c), time);
        (void)fflush(stdout);
        if (job->all && listing.count > 0) {
            fputs("(commands that failed or removed nothing are listed too: check one "
                  "with 'holdfast archive recover --dry-run')\n",
                  stderr);
        }
        if (listing.cancels > 0) {
            fprintf(stderr, "(add --all to list the cancels by key: %" PRIu64 ")\n",
                    listing.cancels);
        }
        fprintf(stderr, "%sthe archive is complete up to %s\n",
                listing.count == 0 ? "no delete or purge in that time; " : "", time);
    }
    return failure;
}

static void warn(void *machine, const struct replay_command *c)
{
    const struct event e = event_of(&c->request);
    char words[WORDS_BYTES];

    if (e.kind < EVENT_CANCEL && e.cursor.data == NULL &&
        c->time_ms == machine_cluster_ms(machine)) {
        name_command(&c->request, c->date_offset_ms, words);
        fprintf(stderr,
                "holdfast: warning: --until includes its time, so the state is that "
                "after '%s' (entry %" PRIu64
                "). For the state before it, use an earlier time, or restore with "
                "--entry %" PRIu64 "\n",
                words, c->entry, c->entry - 1);
    }
}

static int visit_applied(void *filter, const struct archive_record *record)
{
    return record->type == ARCHIVE_ENTRY &&
                   record->index >
                       machine_applied(((struct replay_filter *)filter)->ctx)
               ? ARCHIVE_STOP
               : replay_filter_visit(filter, record);
}

void events_warn_of_last(const struct replay *r, struct machine *m)
{
    const uint64_t replayed = machine_applied(m) - r->route.base->first;
    struct archive_error ignored;
    struct replay_filter filter = {{EVENT_OPS}, warn, m, &ignored};

    (void)archive_route_read(
        r->catalog, &r->route,
        machine_applied(m) - (replayed < ENTRIES_PER_MS ? replayed : ENTRIES_PER_MS),
        visit_applied, &filter, &ignored);
}
