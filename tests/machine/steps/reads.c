/* reads.c: what clients and the leader ask without a command. Nothing checks the answers, but no
 * read may fail the store or change the digest, whatever work is half done. */
#include "tests/machine/steps/run.h"

#include "proto/check.h"
#include "proto/field.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/undo/removable.h"
#include "raftlog/store/store.h"
#include "tests/lib/op_random.h"

#include <stdio.h>

static void check_store(struct run *run, const char *what)
{
    const int status = store_status(machine_store(run->episode.rig.machine));

    if (status != HF_OK) {
        run_fail(run, what, status);
    }
}

void reads_answer(struct run *run, const struct op_request *request)
{
    struct rig *rig = &run->episode.rig;
    struct op_reply reply = {.op = request->op};

    if (run->episode.verbose) {
        printf("      %s\n", op_name(request->op));
        (void)fflush(stdout);
    }
    if (request->op == OP_EXPLAIN) {
        struct explanation explanation;

        (void)machine_explain(rig->machine, &request->explain, rig->now_ms, &rig->arena,
                              &explanation, &reply.error);
    } else {
        machine_read(rig->machine, request, rig->now_ms, &rig->arena, &reply);
        (void)rig_answer(&reply); /* The reply must be one that can be encoded. */
        notes_take(run, request, &reply);
    }
    check_store(run, op_name(request->op));
}

static struct slice draw_queue(struct run *run)
{
    struct episode *e = &run->episode;

    return in_percent(e, run->habits.focus_share) ? slice_text("q0")
                                                  : draw_queue_name(e);
}

/* Make a field of a random request name something that exists. */
static void aim(struct run *run, const struct field *field, uint8_t *base)
{
    struct episode *e = &run->episode;
    void *member = base + field->offset;
    struct slice *text = member;

    if (field->kind == KIND_OPTIONAL_MS) {
        struct optional_ms *time = member;

        time->value = e->rig.now_ms + (int64_t)below(e, 200000) *
                                          (field->number == FIELD_FROM ? -1 : 1);
    } else if (field->kind == KIND_OPTIONAL_ID && base[field->offset_more] != 0 &&
               e->model.count > 0) {
        *(struct message_id *)member =
            (struct message_id){0, e->model.messages[below(e, e->model.count)].id};
    } else if ((field->kind != KIND_TEXT && field->kind != KIND_BYTES) ||
               text->data == NULL) {
        return;
    } else if (field->number == FIELD_QUEUE) {
        *text = draw_queue(run);
    } else if (field->number == FIELD_TOPIC) {
        *text = slice_text("t0");
    } else if (field->number == FIELD_USER) {
        *text = slice_text("u0");
    } else if (field->number == FIELD_KEY) {
        *text = one_in(e, 2) ? slice_text("k0") : draw_key(e);
    } else if ((field->flags & FIELD_REQUIRED) == 0 && !one_in(e, 10)) {
        *text = (struct slice){0};
    }
}

static void read_as_client(struct run *run)
{
    struct episode *e = &run->episode;
    struct dice dice = {draw(e) | 1};
    const struct record *record;
    struct op_request q;
    unsigned op;

    do {
        op = op_all[below(e, op_all_count)];
    } while (!op_is_read((enum op_code)op));
    /* These have the most cases. */
    if (one_in(e, 2)) {
        op = ONE_OF(e, OP_EXPLAIN, OP_EXPLAIN, OP_PEEK, OP_GET, OP_SCHEDULE_COUNT,
                    OP_JOB_STATUS, OP_JOB_LIST);
    }
    op_random_request(&dice, op, OP_FILL_RANDOM, &e->rig.arena, &q);
    record = record_of_request(op);
    for (uint32_t i = 0; i < record->count; i++) {
        aim(run, &record->fields[i], (uint8_t *)&q.hello);
    }
    if (op == OP_EXPLAIN && e->model.count > 0 && one_in(e, 2)) {
        const struct model_message *message =
            &e->model.messages[below(e, e->model.count)];

        q.explain = (struct op_explain){
            .queue = slice_text(e->model.queues[message->queue].name),
            .has_id = true,
            .id.low = message->id};
    }
    if (op == OP_SCHEDULE_COUNT) {
        q.schedule_count.bucket_ms = ONE_OF(e, 0, 1000, 60000);
    }
    run_submit(run, &q);
}

static bool allow_any(const void *ctx, struct slice queue)
{
    (void)ctx;
    (void)queue;
    return true;
}

static void ignore_message(void *ctx, const struct machine_purged *message)
{
    (void)ctx;
    (void)message;
}

static void recall(struct run *run)
{
    struct rig *rig = &run->episode.rig;
    const struct op_topic_recall op = {slice_text("t0"), slice_text("k0")};
    struct op_request q = {.op = OP_TX};
    struct op_error error = {0};

    if (machine_recall_cancels(rig->machine, &op, (struct slice){0}, &rig->arena, &q.tx,
                               &error) == HF_OK &&
        q.tx.count > 0) {
        run_submit(run, &q);
    }
}

static void read_as_leader(struct run *run)
{
    struct episode *e = &run->episode;
    struct machine *machine = e->rig.machine;
    const struct slice queue = draw_queue(run);
    struct op_request removal = {.op = OP_QUEUE_DELETE, .queue_delete.queue = queue};
    struct expendable expendable;
    struct machine_monitored monitored;
    struct machine_deletion deletion;
    struct machine_outlook outlook;
    struct machine_queue found;

    if (e->verbose) {
        printf("      the leader's reads\n");
        (void)fflush(stdout);
    }
    (void)room_find_expendable(machine, &(struct shortage){.bytes = UINT32_MAX},
                               INT64_MAX / 2, &expendable);
    (void)machine_deletes_soon(machine, e->rig.now_ms, &deletion);
    (void)machine_redrive_origins(machine, queue, (struct slice){0}, allow_any, NULL);
    CHECK(machine_monitored(machine, e->rig.now_ms, &e->rig.arena, &monitored));
    if (machine_find_queue(machine, queue, &found) == HF_OK) {
        (void)machine_may_receive(machine, found.number,
                                  slice_text(model_filters[1].text), one_in(e, 2));
    }
    if (one_in(e, 8)) {
        (void)machine_outlook(machine, e->rig.now_ms, &outlook);
        machine_report_removable(machine, &removal, ignore_message, NULL);
        recall(run);
    }
    check_store(run, "the leader's reads");
}

void reads_submit(struct run *run)
{
    if (one_in(&run->episode, 8)) {
        read_as_leader(run);
    } else {
        read_as_client(run);
    }
}
