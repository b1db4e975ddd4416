/* extract.c: the first half of `archive recover`: write a plan (archive/plan.h) to stdout.
 *
 * The state before the entry is built in a temporary directory. Then the entry is applied as the cluster
 * applied it, and the machine reports each message that the chosen commands remove. So the selection is
 * exact, also for a send that shares the entry. A purge with a filter works in steps: its cursor leads
 * from each to the next, until the last one or until its client gave up. A client that lost an answer
 * repeats the step, which then removes further messages and gives another cursor.
 *
 * Most steps that remove nothing are not in the log (request/selection.c), so the cursors have gaps.
 * A step therefore also belongs to the purge if it has the same fields, and its cursor has the same
 * origin. If a later purge begins with both of these, all further steps count as its own.
 *
 * Without an entry, the plan has all that a queue held at a time. */
#include "broker/archive/plan.h"
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/events.h"
#include "broker/daemon/archive/scratch.h"
#include "broker/daemon/archive/removed.h"
#include "broker/daemon/archive/surroundings.h"
#include "proto/crc32c.h"

#include <inttypes.h>
#include <stdlib.h>

/* A purge without a step for this long has ended. */
#define STEP_PATIENCE_MS (10 * 60 * 1000)
/* A purge whose last step is this close to the end of the archive may still be running. */
#define STEP_RECENT_MS 5000

struct cursor {
    uint8_t bytes[LIMIT_CURSOR];
    uint32_t len;
};

struct extraction {
    struct archive_job *job;
    struct replay replay;
    struct machine *machine;
    struct removed removed;
    char queue[LIMIT_QUEUE_NAME + 1];
    /* A second queue that the entry purges or deletes. */
    char other[LIMIT_QUEUE_NAME + 1];
    const char *into;
    enum event_kind kind;
    bool deletes;
    int64_t time_ms;                     /* The date of the entry that is undone. */
    const struct archive_record *record; /* The entry that is being replayed. */
    /* The position, in that entry, of the command that is applied next. */
    uint32_t command;
    /* How many removed messages were collected before that command. */
    uint64_t confirmed;
    int status;
    /* Marks the commands of that entry whose removals are collected. */
    bool chosen[LIMIT_ENTRY_COMMANDS + 1];
    /* Marks those that begin another purge with the same fields. */
    bool twins[LIMIT_ENTRY_COMMANDS];
    /* The result of hash_fields for each chosen command. */
    uint32_t hashes[LIMIT_ENTRY_COMMANDS];
    bool any_marked;
    enum op_code op;
    uint32_t hash;    /* Of the step that has returned `next`. */
    bool is_replaced; /* A twin with the same origin has begun. */
    /* The cursor that the purge's next step will carry. Empty if the purge is complete. */
    struct cursor next;
    /* The cursor that the latest step carried, by which a repeat of that step is recognized. */
    struct cursor repeated;
    int64_t step_ms;
};

/* ---- the command ---- */

/* Find the queue and the kind of event that the entry concerns. A cancel is chosen only if the
 * entry has no delete or purge. */
static void identify(void *ctx, const struct replay_command *c)
{
    struct extraction *x = ctx;
    const struct event e = event_of(&c->request);

    if (e.kind == EVENT_NONE || e.cursor.data != NULL ||
        (e.kind >= EVENT_CANCEL && x->kind < EVENT_CANCEL) ||
        (x->job->queue != NULL && !slice_equal(e.name, slice_text(x->job->queue)))) {
        return;
    }
    if (e.kind < EVENT_CANCEL && x->kind >= EVENT_CANCEL) {
        x->queue[0] = x->other[0] = '\0';
    }
    (void)snprintf(
        x->queue[0] == '\0' || slice_equal(e.name, slice_text(x->queue)) ? x->queue
                                                                         : x->other,
        LIMIT_QUEUE_NAME + 1, "%.*s", (int)e.name.len, (const char *)e.name.data);
    x->kind = e.kind < x->kind ? e.kind : x->kind;
    x->deletes |= c->request.op == OP_QUEUE_DELETE || e.kind == EVENT_TOPIC;
    x->time_ms = c->time_ms - c->date_offset_ms;
}

static int visit_first(void *ctx, const struct archive_record *record)
{
    struct extraction *x = ctx;
    struct replay_filter filter = {{EVENT_OPS}, identify, x, &x->job->error};
    int rc = replay_filter_visit(&filter, record);

    return rc == HF_OK && record->type == ARCHIVE_ENTRY ? ARCHIVE_STOP : rc;
}

static int find_command(struct extraction *x)
{
    struct archive_job *job = x->job;
    struct archive_route *route = &x->replay.route;
    int rc =
        archive_route_to(&job->catalog, (struct archive_target){.entry = job->entry},
                         route, &job->error);

    if (rc == HF_OK && job->entry > 1) {
        rc = archive_route_to(&job->catalog, x->replay.target, route, &job->error);
    }
    if (rc == HF_OK) {
        rc = archive_route_read(&job->catalog, route, job->entry - 1, visit_first, x,
                                &job->error);
    }
    if (rc == HF_OK && (x->queue[0] == '\0' || job->entry == 1)) {
        return archive_fail(
            &job->error, HF_E_NOT_FOUND,
            "entry %" PRIu64
            " is not a delete or purge of %s: look it up with 'holdfast "
            "archive events'",
            job->entry, job->queue != NULL ? job->queue : "a queue");
    }
    if (rc == HF_OK && x->other[0] != '\0') {
        return archive_fail(
            &job->error, HF_E_CONFLICT,
            "entry %" PRIu64
            " affects several queues, such as %s and %s: choose one with --queue",
            job->entry, x->queue, x->other);
    }
    return rc;
}

/* ---- collecting the messages that the chosen commands remove ---- */

static void cursor_keep(struct cursor *kept, struct slice cursor)
{
    kept->len = cursor.len;
    if (cursor.data != NULL) {
        memcpy(kept->bytes, cursor.data, cursor.len);
    }
}

static bool cursor_is(const struct cursor *kept, struct slice cursor)
{
    return kept->len > 0 && slice_equal(cursor, slice_of(kept->bytes, kept->len));
}

/* A hash of the operation and of all fields but the cursor. */
static uint32_t hash_fields(struct extraction *x, struct op_request request)
{
    struct op_buffer fields = {0};
    uint32_t hash;

    if (request.op == OP_QUEUE_PURGE) {
        request.queue_purge.cursor = (struct slice){0};
    } else if (request.op == OP_QUEUE_PURGE_GROUP) {
        request.queue_purge_group.cursor = (struct slice){0};
    } else if (request.op == OP_FAILED_DELETE) {
        request.failed_delete.cursor = (struct slice){0};
    } else if (request.op == OP_RETRYING_CHANGE) {
        request.retrying_change.cursor = (struct slice){0};
    }
    if (op_encode_fields(&request, &fields) != HF_OK) {
        x->status =
            archive_fail(&x->job->error, HF_E_MEMORY_LOW,
                         "there is not enough memory: free some, and try again");
    }
    hash = crc32c(request.op, fields.data, fields.len);
    op_buffer_done(&fields);
    return hash;
}

static bool has_same_origin(const struct extraction *x, struct slice cursor)
{
    const struct slice origin = machine_cursor_origin(x->op, cursor);

    return origin.len > 0 &&
           slice_equal(origin, machine_cursor_origin(
                                   x->op, slice_of(x->next.bytes, x->next.len)));
}

static bool is_further_step(const struct extraction *x, struct slice cursor,
                            uint32_t hash)
{
    return cursor_is(&x->next, cursor) || cursor_is(&x->repeated, cursor) ||
           (hash == x->hash && has_same_origin(x, cursor));
}

static void choose(void *ctx, const struct replay_command *c)
{
    struct extraction *x = ctx;
    const struct event e = event_of(&c->request);

    if (e.kind != x->kind || c->number >= LIMIT_ENTRY_COMMANDS ||
        !slice_equal(e.name, slice_text(x->queue))) {
        return;
    }
    const uint32_t hash = hash_fields(x, c->request);

    if (e.cursor.data != NULL ? is_further_step(x, e.cursor, hash)
                              : c->entry == x->job->entry) {
        x->chosen[c->number] = x->any_marked = true;
        x->hashes[c->number] = hash;
        x->step_ms = c->time_ms;
        cursor_keep(&x->repeated, e.cursor);
    } else if (e.cursor.data == NULL && hash == x->hash) {
        x->twins[c->number] = x->any_marked = true;
    }
}

static void report_removable(void *ctx, const struct replay_command *c)
{
    struct extraction *x = ctx;

    if (c->number == x->command) {
        machine_report_removable(x->machine, &c->request, removed_add, &x->removed);
    }
}

static void observe(struct extraction *x, uint32_t command)
{
    struct replay_filter filter = {{EVENT_OPS}, report_removable, x, &x->job->error};
    bool chosen = command < LIMIT_ENTRY_COMMANDS && x->chosen[command];

    x->command = command;
    x->confirmed = x->removed.messages;
    machine_observe_purges(
        x->machine, chosen && x->kind == EVENT_QUEUE ? removed_add : NULL, &x->removed);
    if (chosen && x->kind != EVENT_QUEUE && x->status == HF_OK) {
        x->status = replay_filter_visit(&filter, x->record);
    }
}

static struct slice cursor_of(const struct extraction *x, const struct op_reply *reply)
{
    if (reply->error.status != HF_OK || x->kind == EVENT_TOPIC ||
        (x->kind == EVENT_QUEUE && !reply->count.more)) {
        return slice_of(NULL, 0);
    }
    return x->kind == EVENT_QUEUE    ? reply->count.cursor
           : x->kind == EVENT_FAILED ? reply->failed.cursor
                                     : reply->modify.cursor;
}

static void on_outcome(void *ctx, uint32_t command, const struct op_reply *reply)
{
    struct extraction *x = ctx;

    if (reply->has_next) {
        return; /* The command has not ended yet. */
    }
    if (command < LIMIT_ENTRY_COMMANDS && x->chosen[command]) {
        if (x->record->index != x->job->entry || x->next.len == 0) {
            cursor_keep(&x->next, cursor_of(x, reply));
            x->op = reply->op;
            x->hash = x->hashes[command];
        }
        if (x->kind >= EVENT_FAILED || reply->error.status != HF_OK) {
            removed_confirm(&x->removed, x->confirmed,
                            reply->error.status == HF_OK ? x->machine : NULL);
        }
    } else if (command < LIMIT_ENTRY_COMMANDS && x->twins[command]) {
        x->is_replaced |= has_same_origin(x, cursor_of(x, reply));
    }
    observe(x, command + 1);
}

static int visit_step(void *ctx, const struct archive_record *record)
{
    struct extraction *x = ctx;
    struct replay_filter filter = {{EVENT_OPS}, choose, x, &x->job->error};
    int rc;

    if (record->type != ARCHIVE_ENTRY) {
        return HF_OK;
    }
    memset(x->chosen, 0, sizeof x->chosen);
    memset(x->twins, 0, sizeof x->twins);
    x->any_marked = false;
    x->record = record;
    rc = replay_filter_visit(&filter, record);
    observe(x, 0);
    rc = rc == HF_OK
             ? replay_entry(x->machine, record, x->any_marked ? on_outcome : NULL, x,
                            &x->job->error)
             : rc;
    rc = rc == HF_OK ? x->status : rc;
    return rc == HF_OK &&
                   (x->next.len == 0 || x->is_replaced ||
                    machine_cluster_ms(x->machine) - x->step_ms > STEP_PATIENCE_MS)
               ? ARCHIVE_STOP
               : rc;
}

static int follow_steps(struct extraction *x)
{
    struct archive_job *job = x->job;
    const struct archive_route *route = &x->replay.route;
    int rc = archive_route_read(&job->catalog, route, job->entry - 1, visit_step, x,
                                &job->error);

    machine_observe_purges(x->machine, NULL, NULL);
    if (rc == HF_OK && x->next.len != 0 && !x->is_replaced &&
        route->log_end == job->catalog.log_count &&
        route->to_ms + date_offset_ms(x->machine) - x->step_ms < STEP_RECENT_MS) {
        return archive_fail(&job->error, HF_E_UNAVAILABLE,
                            "the purge may still be running at the end of the archive: "
                            "check that the archiver "
                            "runs, and try again in a few seconds");
    }
    return rc;
}

static int take_whole_queue(struct extraction *x)
{
    const struct op_request request = {.op = OP_QUEUE_DELETE,
                                       .queue_delete = {.queue = slice_text(x->queue)}};
    struct machine_queue unused;

    if (machine_find_queue(x->machine, request.queue_delete.queue, &unused) != HF_OK) {
        return archive_fail(
            &x->job->error, HF_E_NOT_FOUND,
            "the queue %s did not exist at that time: name an earlier one", x->queue);
    }
    events_warn_of_last(&x->replay, x->machine);
    machine_report_removable(x->machine, &request, removed_add, &x->removed);
    x->job->entry = machine_applied(x->machine);
    x->time_ms = machine_cluster_ms(x->machine) - date_offset_ms(x->machine);
    return machine_commit(x->machine) == HF_OK
               ? HF_OK
               : archive_fail(&x->job->error, HF_E_IO,
                              "the state cannot be read: check the disk");
}

/* ---- the plan ---- */

static bool is_of_topic(const struct extraction *x)
{
    return x->kind == EVENT_TOPIC || x->kind == EVENT_TOPIC_CANCEL;
}

static bool write_summary(const struct extraction *x, json_t *summary, uint64_t acked)
{
    char *text;
    bool ok;

    json_object_update_new(
        summary, json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:b}", "queue", x->queue,
                           "into", x->into, "messages", (json_int_t)x->removed.messages,
                           "scheduled", (json_int_t)x->removed.scheduled, "parked",
                           (json_int_t)x->removed.parked, "acked", (json_int_t)acked,
                           "unfinished", x->next.len != 0));
    json_object_update_new(
        summary, json_pack("{s:I, s:I, s:i, s:b}", "entry", (json_int_t)x->job->entry,
                           "time", (json_int_t)x->time_ms, "kind", (int)x->kind,
                           "topic", is_of_topic(x) && x->job->into == NULL));
    text = json_dumps(summary, JSON_COMPACT);
    ok = text != NULL && plan_write(stdout, PLAN_SUMMARY, slice_text(text));
    free(text);
    return ok;
}

/* A part of the plan that must be read before the entry is applied, and written later. */
struct part {
    FILE *file;
    char *bytes;
    size_t len;
};

static bool part_write(struct part *p)
{
    return fflush(p->file) == 0 && fwrite(p->bytes, 1, p->len, stdout) == p->len;
}

static void part_close(struct part *p)
{
    if (p->file != NULL) {
        (void)fclose(p->file);
    }
    free(p->bytes);
}

static int write_plan(struct extraction *x)
{
    struct part before = {0};
    struct part after = {0};
    const struct surroundings s = {
        .machine = x->machine,
        .name = x->queue,
        .into = is_of_topic(x) ? x->job->into : x->into,
        .deleted = x->deletes,
        .before = before.file = open_memstream(&before.bytes, &before.len),
        .after = after.file = open_memstream(&after.bytes, &after.len),
        .summary = json_object(),
    };
    uint64_t acked = x->kind == EVENT_QUEUE ? surroundings_acked(&s) : 0;
    bool ok =
        s.before != NULL && s.after != NULL &&
        (is_of_topic(x) ? surroundings_write_topic(&s) : surroundings_write_queue(&s));
    int rc = !ok                     ? HF_OK
             : x->kind == EVENT_NONE ? take_whole_queue(x)
                                     : follow_steps(x);
    uint64_t left = ok ? surroundings_acked(&s) : 0;

    if (rc == HF_OK &&
        !(ok && write_summary(x, s.summary, acked > left ? acked - left : 0) &&
          part_write(&before) && removed_write_plan(&x->removed, stdout) &&
          part_write(&after))) {
        rc = archive_fail_io(&x->job->error, "write", x->job->work, NULL);
    }
    json_decref(s.summary);
    part_close(&before);
    part_close(&after);
    return rc;
}

static int find_time(struct extraction *x)
{
    (void)snprintf(x->queue, sizeof x->queue, "%s",
                   x->job->queue != NULL ? x->job->queue : "");
    x->deletes = true;
    x->replay.target =
        (struct archive_target){.has_time = true, .time_ms = x->job->until_ms};
    return archive_route_to(&x->job->catalog, x->replay.target, &x->replay.route,
                            &x->job->error);
}

static int extract(void *ctx, struct machine *m, char *why, size_t size)
{
    struct extraction *x = ctx;
    int rc = replay_prepare(&x->replay, m, why, size);

    x->machine = m;
    x->removed.date_offset_ms = date_offset_ms(m);
    rc = rc == HF_OK ? write_plan(x) : rc;
    /* ARCHIVE_STOP skips the checkpoint, because this temporary state is about to be deleted. */
    return rc == HF_OK ? ARCHIVE_STOP : rc;
}

int archive_extract(struct archive_job *job)
{
    struct extraction x = {
        .job = job,
        .kind = EVENT_NONE,
        .replay = {.catalog = &job->catalog,
                   .target = {.entry = job->entry - 1},
                   .error = &job->error},
    };
    struct scratch scratch;
    int rc = job->entry != 0 ? find_command(&x) : find_time(&x);

    if (rc != HF_OK) {
        return rc;
    }
    x.into = job->into != NULL ? job->into : x.queue;
    x.removed.queue = slice_text(x.into);
    rc = scratch_open(&scratch, job->work, &job->catalog, x.replay.route.base,
                      &job->error);
    if (rc == HF_OK && !removed_open(&x.removed, scratch.path)) {
        rc = archive_fail_io(&job->error, "write", scratch.path, NULL);
    }
    if (rc == HF_OK) {
        rc = raftlog_prepare(scratch.state, &(struct raftlog_preparation){extract, &x},
                             job->error.text, sizeof job->error.text);
    }
    removed_close(&x.removed);
    scratch_close(&scratch);
    return rc == ARCHIVE_STOP ? HF_OK : rc;
}
