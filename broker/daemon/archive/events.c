/* events.c: `archive events`: the deletes and purges in the log. It applies nothing, so it also lists a
 * command that the leader accepted and that then failed or removed nothing. */
#include "broker/base/format_time.h"
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/replay.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#define WORDS_BYTES (LIMIT_QUEUE_NAME + 160u)

struct listing {
    const struct archive_job *job;
    uint64_t count;
};

static void name_command(const struct op_request *r, char words[WORDS_BYTES])
{
    static const char *const states[] = {[MESSAGE_READY] = "ready",
                                         [MESSAGE_SCHEDULED] = "scheduled",
                                         [MESSAGE_PARKED] = "parked",
                                         [MESSAGE_ACKED] = "acked"};
    struct slice queue = replay_queue_of(r);
    char time[FORMAT_TIME];
    size_t len = (size_t)snprintf(words, WORDS_BYTES, "queue %s %.*s",
                                  r->op == OP_QUEUE_DELETE ? "delete" : "purge",
                                  (int)queue.len, (const char *)queue.data);

    if (r->op == OP_QUEUE_DELETE) {
        (void)snprintf(words + len, WORDS_BYTES - len, "%s",
                       r->queue_delete.if_use != 0 ? " (unused)" : "");
        return;
    }
    for (unsigned state = 0; state < sizeof states / sizeof states[0]; state++) {
        if (states[state] != NULL && (r->queue_purge.states & 1u << state) != 0) {
            len += (size_t)snprintf(words + len, WORDS_BYTES - len, " --state %s",
                                    states[state]);
        }
    }
    if (r->queue_purge.before.set) {
        format_time(r->queue_purge.before.value, time);
        (void)snprintf(words + len, WORDS_BYTES - len, " --before %s", time);
    }
}

/* A client chooses its own name, so only printable ASCII passes. */
static void name_actor(struct slice actor, char who[LIMIT_ACTOR + 1])
{
    (void)snprintf(who, LIMIT_ACTOR + 1, "-");
    for (uint32_t i = 0; i < actor.len && i < LIMIT_ACTOR; i++) {
        who[i] =
            actor.data[i] >= ' ' && actor.data[i] < 0x7f ? (char)actor.data[i] : '.';
        who[i + 1] = '\0';
    }
}

static void show(void *ctx, const struct replay_command *c)
{
    struct listing *l = ctx;
    struct slice queue = replay_queue_of(&c->request);
    char who[LIMIT_ACTOR + 1];
    char words[WORDS_BYTES];
    char time[FORMAT_TIME];
    json_t *line;

    if (c->time_ms < l->job->since_ms || replay_is_later_step(&c->request) ||
        (l->job->queue != NULL && !slice_equal(queue, slice_text(l->job->queue)))) {
        return;
    }
    l->count++;
    name_actor(c->actor, who);
    name_command(&c->request, words);
    if (!l->job->json) {
        format_time(c->time_ms, time);
        printf("entry %" PRIu64 "  %s  %s  %s\n", c->entry, time, who, words);
        return;
    }
    line = json_pack("{s:I, s:I, s:s, s:s%, s:s}", "entry", (json_int_t)c->entry,
                     "time", (json_int_t)c->time_ms, "by", who, "queue", queue.data,
                     (size_t)queue.len, "command", words);
    (void)json_dumpf(line, stdout, JSON_COMPACT); /* The caller checks the stream. */
    putchar('\n');
    json_decref(line);
}

/* A file can hold entries from after its last mark. But none of them is later than the next mark that
 * has another time. */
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
    struct replay_filter filter = {
        {OP_QUEUE_DELETE, OP_QUEUE_PURGE}, show, &listing, &error};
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
        format_time(c->logs[c->log_count - 1].time_ms, time);
        (void)fflush(stdout);
        fprintf(stderr, "%sthe archive is complete up to %s\n",
                listing.count == 0 ? "no delete or purge in that time; " : "", time);
    }
    return failure;
}
