/* keepsakes.c: see keepsakes.h. */
#include "tests/whole/keepsakes.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/truth.h"

#include "proto/check.h"

#define PERIOD_MS   1800000
#define PERIOD_TEXT "1800000"
#define NAME        slice_text("keepsake")

static int64_t stored_ms;

static void finish_job(struct caller *c, const char *queue, const char *attributes)
{
    CHECK(queue_create(c, queue, attributes) == HF_OK);
    CHECK(queue_text(c, queue, "job").status == HF_OK);
    const struct taken job = queue_take(c, queue, 0, NO_LEASE);

    CHECK(job.any && queue_ack(c, queue, job.receipt).status == HF_OK);
}

void keepsakes_store(struct caller *c)
{
    struct op_send_entry entry = {.body = slice_text("event")};
    struct op_request requests[] = {
        {.op = OP_TOPIC_CREATE, .topic_create = {.topic = NAME}},
        {.op = OP_TOPIC_HISTORY,
         .topic_history = {.topic = NAME, .keep_ms = PERIOD_MS}},
        {.op = OP_PUBLISH, .publish = {.topic = NAME, .entries = &entry, .count = 1}},
        {.op = OP_BUNDLE_OPEN,
         .bundle_open = {.queue = slice_text("finished"),
                         .bundle = NAME,
                         .on_dead = ON_DEAD_WAIT,
                         .close_within_ms = PERIOD_MS}}};
    struct answer a = {0};

    stored_ms = clockwork_now();
    finish_job(c, "acked", "retain_acked=" PERIOD_TEXT);
    finish_job(c, "finished", "keep_finished=" PERIOD_TEXT);
    CHECK(queue_create(c, "unused", "delete_unused_after=" PERIOD_TEXT) == HF_OK);
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        CHECK(caller_call(c, &requests[i], true, &a) == HF_OK);
    }
    answer_done(&a);
}

/* Returns NULL if none is lost. */
static const char *find_loss(struct caller *c, struct answer *a)
{
    struct op_request jobs = {
        .op = OP_JOB_LIST, .job_list = {.queue = slice_text("finished"), .limit = 1}};
    struct op_request topic = {.op = OP_TOPIC_SHOW,
                               .topic_show = {.topic = NAME, .limit = 1}};
    struct op_request bundle = {
        .op = OP_BUNDLE_SHOW,
        .bundle_show = {.queue = slice_text("finished"), .bundle = NAME, .limit = 1}};
    int unused;

    if (queue_stats(c, "acked", NULL).acked != 1) {
        return "an acked message";
    }
    if (caller_call(c, &jobs, true, a) != HF_OK || a->reply.job_list.count != 1) {
        return "the status of a job";
    }
    if (caller_call(c, &topic, true, a) != HF_OK ||
        a->reply.topic_list.topics[0].history_messages != 1) {
        return "the history of a topic";
    }
    if (caller_call(c, &bundle, true, a) != HF_OK ||
        a->reply.bundle.bundle_info->state != BUNDLE_OPEN) {
        return "an open bundle";
    }
    (void)queue_stats(c, "unused", &unused);
    return unused != HF_OK ? "an unused queue" : NULL;
}

void keepsakes_check(struct caller *c, struct verdict *v)
{
    struct answer a = {0};
    const char *lost = find_loss(c, &a);

    if (lost != NULL && !truth_has_run_for(stored_ms, PERIOD_MS)) {
        violation(v, "%s is gone before its time", lost);
    }
    answer_done(&a);
}
