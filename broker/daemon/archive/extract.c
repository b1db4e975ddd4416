/* extract.c: the first half of `archive recover`: write a plan (archive/plan.h) to stdout.
 *
 * The state before the entry is built in a temporary directory. Then the entry is applied as the cluster
 * applied it, and the machine reports each message that the chosen commands remove. So the selection is
 * exact, also for a send that shares the entry. A purge with a filter works in steps: its cursor leads
 * from each to the next, until the last one or until its client gave up. A client that lost an answer
 * repeats the step, which then removes further messages and gives another cursor. */
#include "broker/archive/plan.h"
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/replay.h"
#include "broker/daemon/archive/scratch.h"
#include "broker/daemon/archive/removed.h"
#include "broker/daemon/archive/surroundings.h"

#include <inttypes.h>
#include <stdlib.h>

#define STEP_PATIENCE_MS                                                               \
    (10 * 60 * 1000)        /* A purge without a step for this long has ended. */
#define STEP_RECENT_MS 5000 /* With a step so close to the end, it may still run. */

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
    char other[LIMIT_QUEUE_NAME +
               1]; /* A second queue that the entry purges or deletes. */
    const char *into;
    bool deletes;
    bool chosen[LIMIT_ENTRY_COMMANDS + 1]; /* The commands of the entry at hand. */
    bool any_chosen;
    struct cursor next;     /* Empty: no step is to come. */
    struct cursor repeated; /* Of the latest step. */
    int64_t step_ms;
};

/* ---- the command ---- */

static void identify(void *ctx, const struct replay_command *c)
{
    struct extraction *x = ctx;
    struct slice queue = replay_queue_of(&c->request);
    char *name = x->queue[0] == '\0' || slice_equal(queue, slice_text(x->queue))
                     ? x->queue
                     : x->other;

    if (!replay_is_later_step(&c->request) &&
        (x->job->queue == NULL || slice_equal(queue, slice_text(x->job->queue)))) {
        (void)snprintf(name, LIMIT_QUEUE_NAME + 1, "%.*s", (int)queue.len,
                       (const char *)queue.data);
        x->deletes |= c->request.op == OP_QUEUE_DELETE;
    }
}

static int visit_first(void *ctx, const struct archive_record *record)
{
    struct extraction *x = ctx;
    struct replay_filter filter = {
        {OP_QUEUE_DELETE, OP_QUEUE_PURGE}, identify, x, &x->job->error};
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

/* ---- what it removes ---- */

static void cursor_keep(struct cursor *kept, struct slice cursor)
{
    kept->len = cursor.len;
    if (cursor.len > 0) {
        memcpy(kept->bytes, cursor.data, cursor.len);
    }
}

static bool cursor_is(const struct cursor *kept, struct slice cursor)
{
    return kept->len > 0 && slice_equal(cursor, slice_of(kept->bytes, kept->len));
}

static void choose(void *ctx, const struct replay_command *c)
{
    struct extraction *x = ctx;
    bool is_later = replay_is_later_step(&c->request);
    struct slice cursor = is_later ? c->request.queue_purge.cursor : slice_of(NULL, 0);
    bool wanted = is_later
                      ? cursor_is(&x->next, cursor) || cursor_is(&x->repeated, cursor)
                      : c->entry == x->job->entry;

    if (wanted && c->number < LIMIT_ENTRY_COMMANDS &&
        slice_equal(replay_queue_of(&c->request), slice_text(x->queue))) {
        x->chosen[c->number] = x->any_chosen = true;
        x->step_ms = c->time_ms;
        cursor_keep(&x->repeated, cursor);
    }
}

static void observe(struct extraction *x, uint32_t command)
{
    machine_observe_purges(
        x->machine,
        command < LIMIT_ENTRY_COMMANDS && x->chosen[command] ? removed_add : NULL,
        &x->removed);
}

static void on_outcome(void *ctx, uint32_t command, const struct op_reply *reply)
{
    struct extraction *x = ctx;

    if (command < LIMIT_ENTRY_COMMANDS && x->chosen[command]) {
        bool more = reply->error.status == HF_OK && reply->count.more;

        cursor_keep(&x->next, more ? reply->count.cursor : slice_of(NULL, 0));
    }
    observe(x, command + 1);
}

static int visit_step(void *ctx, const struct archive_record *record)
{
    struct extraction *x = ctx;
    struct replay_filter filter = {
        {OP_QUEUE_DELETE, OP_QUEUE_PURGE}, choose, x, &x->job->error};
    int rc;

    if (record->type != ARCHIVE_ENTRY) {
        return HF_OK;
    }
    memset(x->chosen, 0, sizeof x->chosen);
    x->any_chosen = false;
    rc = replay_filter_visit(&filter, record);
    observe(x, 0);
    rc = rc == HF_OK
             ? replay_entry(x->machine, record, x->any_chosen ? on_outcome : NULL, x,
                            &x->job->error)
             : rc;
    return rc == HF_OK &&
                   (x->next.len == 0 ||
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
    if (rc == HF_OK && x->next.len != 0 && route->log_end == job->catalog.log_count &&
        route->to_ms - x->step_ms < STEP_RECENT_MS) {
        return archive_fail(&job->error, HF_E_UNAVAILABLE,
                            "the purge may still be running at the end of the archive: "
                            "check that the archiver "
                            "runs, and try again in a few seconds");
    }
    return rc;
}

/* ---- the plan ---- */

static bool write_summary(const struct extraction *x, json_t *summary, uint64_t rules)
{
    char *text;
    bool ok;

    json_object_update_new(
        summary, json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:b}", "queue", x->queue,
                           "into", x->into, "messages", (json_int_t)x->removed.messages,
                           "scheduled", (json_int_t)x->removed.scheduled, "parked",
                           (json_int_t)x->removed.parked, "rules", (json_int_t)rules,
                           "unfinished", x->next.len != 0));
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
    struct slice queue = slice_text(x->queue);
    struct part create = {0};
    struct part rules = {0};
    json_t *summary = json_object();
    uint64_t rule_count = 0;
    int rc = HF_OK;
    bool ok;

    create.file = open_memstream(&create.bytes, &create.len);
    rules.file = open_memstream(&rules.bytes, &rules.len);
    ok = create.file != NULL && rules.file != NULL &&
         surroundings_write_queue(x->machine, queue, x->removed.queue, create.file) &&
         (!x->deletes || surroundings_write_rules(x->machine, queue, x->removed.queue,
                                                  rules.file, &rule_count));
    if (ok && x->deletes) {
        surroundings_add_definitions(x->machine, x->queue, x->into, summary);
    }
    rc = ok ? follow_steps(x) : rc;
    if (rc == HF_OK &&
        !(ok && write_summary(x, summary, rule_count) && part_write(&create) &&
          removed_write_plan(&x->removed, stdout) && part_write(&rules))) {
        rc = archive_fail_io(&x->job->error, "write", x->job->work, NULL);
    }
    json_decref(summary);
    part_close(&create);
    part_close(&rules);
    return rc;
}

static int extract(void *ctx, struct machine *m, char *why, size_t size)
{
    struct extraction *x = ctx;
    int rc = replay_prepare(&x->replay, m, why, size);

    x->machine = m;
    rc = rc == HF_OK ? write_plan(x) : rc;
    return rc == HF_OK ? ARCHIVE_STOP : rc; /* The state is not worth a checkpoint. */
}

int archive_extract(struct archive_job *job)
{
    struct extraction x = {
        .job = job,
        .replay = {.catalog = &job->catalog,
                   .target = {.entry = job->entry - 1},
                   .error = &job->error},
    };
    struct scratch scratch;
    int rc = find_command(&x);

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
