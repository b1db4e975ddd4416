/* leases.c: scenarios for the commands that begin, extend and end leases. */
#include "tests/bench/cost/scene.h"

#define ID_BYTES 16U /* Of a consumer session and of an attempt. */
#define LONG_RUN 51200U
/* This many expired messages stand for the 262,144 that 256 receives can meet. */
#define EXPIRED_MESSAGES 32768U

static void add_receives(struct slice *queues, uint32_t count,
                         struct op_receive receive)
{
    struct op_request request = {.op = OP_RECEIVE, .receive = receive};

    request.receive.queues = queues;
    request.receive.queue_count = count;
    while (scene_has_room()) {
        request.receive.attempt = scene_long_name(scene.serial++, ID_BYTES);
        scene_add(&request);
    }
}

static void receive_dead_letters(void)
{
    struct slice dead = slice_text("dead");

    scene_dead_letters(slice_text("q"), LIMIT_ENTRY_RECORDS);
    add_receives(&dead, 1,
                 (struct op_receive){.max = LIMIT_BATCH,
                                     .session = scene_long_name(0, ID_BYTES)});
}

static void receive_large(void)
{
    struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, SCENE_LARGE_MESSAGES,
                     (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES});
    add_receives(&queue, 1, (struct op_receive){.max = 1});
}

static void receive_behind_expired(void)
{
    struct slice queue;

    (void)scene_queue(slice_text("dead"), "");
    queue = scene_queue(slice_text("q"), "dead_letter=dead on_expire=dead_letter");
    (void)scene_send(queue, EXPIRED_MESSAGES, (struct shape){.indexed = true});
    scene.rig.now_ms += SCENE_TTL_MS;
    add_receives(&queue, 1, (struct op_receive){.max = 1});
}

/* Each tag has a message of each priority, and ageing makes a receive compare all of them. */
static void receive_with_filter(void)
{
    struct slice queue = scene_queue(slice_text("q"), "priority_aging=1000");
    struct op_send_entry *entries = scene_messages(LIMIT_PRIORITY, (struct shape){0});
    uint32_t tags;
    const struct slice filter = scene_longest_filter(&tags);

    for (uint32_t t = 0; t < 2 * tags; t++) {
        for (uint32_t i = 0; i < LIMIT_PRIORITY; i++) {
            entries[i].tag = scene_tag(t % tags);
            entries[i].priority = i + 1;
            entries[i].group =
                t < tags ? (struct slice){0} : scene_name("g", scene.serial++);
        }
        (void)scene_apply(REQUEST(SEND, send, .queue = queue, .entries = entries,
                                  .count = LIMIT_PRIORITY));
    }
    add_receives(&queue, 1, (struct op_receive){.max = 1, .filter = filter});
}

static void receive_partitioned(void)
{
    struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, LIMIT_ENTRY_COMMANDS * LIMIT_BATCH, (struct shape){0});
    add_receives(&queue, 1, (struct op_receive){.max = 1, .partitioned = true});
}

/* A repeat with a lower `max` gives the other messages back. 64 attempts stand for 256. */
static void repeat_receives(void)
{
    struct slice queue = scene_queue(slice_text("q"), "");

    for (uint32_t i = 0; i < 64 && scene_has_room(); i++) {
        const struct slice attempt = scene_long_name(i, ID_BYTES);

        (void)scene_send(queue, LIMIT_BATCH, (struct shape){.indexed = true});
        (void)scene_lease(queue, LIMIT_BATCH, (struct op_receive){.attempt = attempt});
        scene_add(REQUEST(RECEIVE, receive, .queues = &queue, .queue_count = 1,
                          .max = 1, .attempt = attempt, .partial = true));
    }
}

static void cancel_receives(void)
{
    const struct slice dead = slice_text("dead");

    scene_dead_letters(slice_text("q"), LIMIT_ENTRY_RECORDS);
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct slice attempt = scene_long_name(i, ID_BYTES);

        (void)scene_lease(dead, LIMIT_BATCH, (struct op_receive){.attempt = attempt});
        scene_add(
            REQUEST(RECEIVE_CANCEL, receive_cancel, .queue = dead, .attempt = attempt));
    }
}

static void reject_dead_letters(void)
{
    scene_add_settles(slice_text("dead"), SETTLE_REJECT, scene_lease_dead_letters(),
                      LIMIT_ENTRY_RECORDS, LIMIT_BATCH, false);
}

static void settle_large(enum settle_kind kind)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(
        queue, SCENE_LARGE_MESSAGES,
        (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES, .own_retry = true});
    scene_add_settles(queue, kind,
                      scene_lease(queue, SCENE_LARGE_MESSAGES, (struct op_receive){0}),
                      SCENE_LARGE_MESSAGES, SCENE_LARGE_MESSAGES, false);
}

static void ack_large(void)
{
    settle_large(SETTLE_ACK);
}

static void fail_large(void)
{
    settle_large(SETTLE_FAIL);
}

static void fail_long_run(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, LONG_RUN, (struct shape){0});
    scene_add_settles(
        queue, SETTLE_FAIL,
        scene_lease(queue, LONG_RUN, (struct op_receive){.partitioned = true}), 1, 1,
        false);
}

/* The first message of each of 256 runs of 256 messages. */
static void fail_many_runs(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");
    struct op_send_entry *entries = scene_messages(LIMIT_BATCH, (struct shape){0});
    struct op_settle_entry *firsts = scene_array(LIMIT_BATCH, sizeof *firsts);

    for (uint32_t g = 0; g < LIMIT_BATCH; g++) {
        const struct slice group = scene_name("g", g);

        for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
            entries[i].group = group;
        }
        (void)scene_apply(REQUEST(SEND, send, .queue = queue, .entries = entries,
                                  .count = LIMIT_BATCH));
        firsts[g] = scene_lease(queue, LIMIT_BATCH, (struct op_receive){0})[0];
    }
    scene_add_settles(queue, SETTLE_FAIL, firsts, LIMIT_BATCH, LIMIT_BATCH, false);
}

static void heartbeat_dead_letters(void)
{
    const struct slice dead = slice_text("dead");
    const struct slice session = scene_long_name(0, ID_BYTES);

    scene_dead_letters(slice_text("q"), LIMIT_HEARTBEAT);
    (void)scene_lease(dead, LIMIT_HEARTBEAT, (struct op_receive){.session = session});
    for (int64_t lease_ms = 60000; scene_has_room(); lease_ms += 1000) {
        scene_add(REQUEST(HEARTBEAT, heartbeat, .session = session,
                          .lease = {true, lease_ms}));
    }
}

static void reclaim_dead_letters(void)
{
    const struct slice dead = slice_text("dead");

    scene_dead_letters(slice_text("q"), LIMIT_FIRE);
    (void)scene_lease(dead, LIMIT_FIRE, (struct op_receive){0});
    scene_add(REQUEST(RECLAIM, reclaim, .queue = dead,
                      .consumer = slice_text(scene.rig.actor)));
}

const struct scenario lease_scenarios[] = {
    {OP_RECEIVE, "dead letters", receive_dead_letters},
    {OP_RECEIVE, "large messages", receive_large},
    {OP_RECEIVE, "behind expired messages", receive_behind_expired},
    {OP_RECEIVE, "256 tags, 16 priorities with ageing", receive_with_filter},
    {OP_RECEIVE, "assigns partitions", receive_partitioned},
    {OP_RECEIVE, "repeats that give messages back", repeat_receives},
    {OP_RECEIVE_CANCEL, "dead letters", cancel_receives},
    {OP_SETTLE, "rejects dead letters", reject_dead_letters},
    {OP_SETTLE, "acks large messages", ack_large},
    {OP_SETTLE, "fails large messages with a retry policy", fail_large},
    {OP_SETTLE, "fails the first of 51,200 leases", fail_long_run},
    {OP_SETTLE, "fails the first of each of 256 runs", fail_many_runs},
    {OP_HEARTBEAT, "1,000 dead letters", heartbeat_dead_letters},
    {OP_RECLAIM, "dead letters", reclaim_dead_letters},
    {0},
};
