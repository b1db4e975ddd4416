/* jobs.c: scenarios for the history of jobs, and for bundles. */
#include "tests/bench/cost/scene.h"

#define HOUR_MS 3600000

static const struct shape indexed = {.indexed = true};

static struct slice queue_with_history(void)
{
    return scene_queue(scene_name("q", 0), "keep_finished=3600000");
}

static struct op_settle_entry *lease_for_acks(struct slice queue, uint32_t count,
                                              uint32_t result_bytes)
{
    struct op_settle_entry *entries = scene_lease(queue, count, (struct op_receive){0});

    for (uint32_t i = 0; i < count; i++) {
        entries[i].reason = (struct slice){0};
        entries[i].result =
            result_bytes > 0 ? scene_filler(result_bytes) : (struct slice){0};
    }
    return entries;
}

static void add_acks(struct slice queue, struct op_settle_entry *entries,
                     uint32_t count, uint32_t each)
{
    for (uint32_t i = 0; i < count && scene_has_room(); i += each) {
        scene_add(REQUEST(SETTLE, settle, .queue = queue, .kind = SETTLE_ACK,
                          .entries = entries + i, .count = each));
    }
}

/* Each key of a job is also written to the index of the history. */
static void ack_into_history(void)
{
    const struct slice queue = queue_with_history();

    (void)scene_send(queue, LIMIT_ENTRY_RECORDS, indexed);
    scene_scatter_keys(queue);
    add_acks(queue, lease_for_acks(queue, LIMIT_ENTRY_RECORDS, 0), LIMIT_ENTRY_RECORDS,
             LIMIT_BATCH);
}

static void forget_jobs_with_results(void)
{
    const struct slice queue = queue_with_history();
    struct op_settle_entry *entries;

    (void)scene_send(queue, LIMIT_FIRE, indexed);
    entries = lease_for_acks(queue, LIMIT_FIRE, LIMIT_RESULT);
    for (uint32_t i = 0; i < LIMIT_FIRE; i += 16) {
        scene_settle(queue, SETTLE_ACK, entries + i, 16);
    }
    scene.rig.now_ms += 2 * (int64_t)HOUR_MS;
    scene_add_fire("q", 1);
}

static struct op_request opening(struct slice queue, uint32_t number)
{
    return *REQUEST(BUNDLE_OPEN, bundle_open, .queue = queue,
                    .bundle = scene_long_name(number, LIMIT_KEY),
                    .on_dead = ON_DEAD_WAIT, .close_within_ms = HOUR_MS);
}

static struct slice open_bundle(struct slice queue, uint32_t number)
{
    const struct op_request request = opening(queue, number);

    (void)scene_apply(&request);
    return request.bundle_open.bundle;
}

static struct op_request closing(struct slice queue, struct slice bundle)
{
    struct op_send_entry *job =
        scene_messages(1, (struct shape){.body_bytes = LIMIT_TEMPLATE_BYTES - 1024});

    job->group = scene_long_name(scene.serial++, LIMIT_KEY);
    return *REQUEST(BUNDLE_CLOSE, bundle_close, .queue = queue, .bundle = bundle,
                    .final_job = job);
}

static void send_parts(struct slice queue, struct slice bundle, uint32_t count)
{
    struct op_send_entry *entries = scene_messages(count, indexed);

    for (uint32_t i = 0; i < count; i++) {
        entries[i].bundle = bundle;
    }
    (void)scene_apply(
        REQUEST(SEND, send, .queue = queue, .entries = entries, .count = count));
}

static void open_bundles(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request request = opening(queue, i);

        scene_add(&request);
    }
}

static void close_empty_bundles(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request request = closing(queue, open_bundle(queue, i));

        scene_add(&request);
    }
}

static void cancel_bundles(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(BUNDLE_CANCEL, bundle_cancel, .queue = queue,
                          .bundle = open_bundle(queue, i)));
    }
}

/* Every ack ends another bundle, whose final job is as large as it can be. */
static void ack_last_parts(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t i = 0; i < LIMIT_ENTRY_RECORDS; i++) {
        const struct op_request request = closing(queue, open_bundle(queue, i));

        send_parts(queue, request.bundle_close.bundle, 1);
        (void)scene_apply(&request);
    }
    add_acks(queue, lease_for_acks(queue, LIMIT_ENTRY_RECORDS, 0), LIMIT_ENTRY_RECORDS,
             LIMIT_BATCH);
}

static void release_bundles(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request request = closing(queue, open_bundle(queue, i));
        struct op_send_entry part = {.body = slice_text("dead"),
                                     .bundle = request.bundle_close.bundle};

        (void)scene_apply(REQUEST(SEND, send, .queue = queue, .entries = &part,
                                  .count = 1, .park = true));
        (void)scene_apply(&request);
        scene_add(REQUEST(BUNDLE_RELEASE, bundle_release, .queue = queue,
                          .bundle = part.bundle));
    }
}

/* Every part is remembered by another bundle. */
static void send_parts_with_ids(void)
{
    const struct slice queue = queue_with_history();

    for (uint32_t n = 0; scene_has_room();) {
        struct op_send_entry *entries = scene_messages(LIMIT_BATCH, indexed);

        for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
            entries[i].bundle = open_bundle(queue, n++);
            entries[i].dedup_id = scene_long_name(scene.serial++, LIMIT_DEDUP_ID);
        }
        scene_add(REQUEST(SEND, send, .queue = queue, .entries = entries,
                          .count = LIMIT_BATCH));
    }
}

static void cancel_parts(void)
{
    const struct slice queue = queue_with_history();
    const struct slice bundle = open_bundle(queue, 0);

    for (uint32_t sent = 0; sent < 2 * LIMIT_FIRE; sent += LIMIT_BATCH) {
        send_parts(queue, bundle, LIMIT_BATCH);
    }
    scene_scatter_keys(queue);
    (void)scene_apply(
        REQUEST(BUNDLE_CANCEL, bundle_cancel, .queue = queue, .bundle = bundle));
    scene.rig.now_ms += 1000;
    scene_add_fire("q", 1);
}

const struct scenario job_scenarios[] = {
    {OP_SETTLE, "acks into a history", ack_into_history},
    {COMMAND_FIRE, "forget jobs with results", forget_jobs_with_results},
    {OP_BUNDLE_OPEN, "long names", open_bundles},
    {OP_BUNDLE_CLOSE, "large final jobs", close_empty_bundles},
    {OP_BUNDLE_CANCEL, "empty bundles", cancel_bundles},
    {OP_BUNDLE_RELEASE, "large final jobs", release_bundles},
    {OP_SEND, "parts with dedup ids", send_parts_with_ids},
    {OP_SETTLE, "the last parts of many bundles", ack_last_parts},
    {COMMAND_FIRE, "cancel the parts of a bundle", cancel_parts},
    {0},
};
