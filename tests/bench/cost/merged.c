/* merged.c: scenarios for single requests that share a command (raftlog/machine/merged.h).
 *
 * An entry can have four times as many sends and settles as commands, and no step ends between the
 * requests of one command. */
#include "raftlog/machine/merged.h"

#include "proto/check.h"
#include "raftlog/machine/session.h"
#include "tests/bench/cost/scene.h"

#define EXPIRED_MESSAGES 32768U

/* ---- sends ---- */

static void add_sends(struct slice queue, struct shape shape)
{
    const struct slice session = scene_long_name(0, SESSION_ID_BYTES);
    const uint32_t epoch =
        scene_apply(REQUEST(SESSION_OPEN, session_open, .session = session))
            ->session_open.epoch;

    for (uint64_t sequence = 1; scene_has_room(); sequence += MERGED_REQUESTS_MAX) {
        scene_add(REQUEST(SEND, send, .queue = queue, .merged = true,
                          .session = session, .epoch = epoch, .sequence = sequence,
                          .count = MERGED_REQUESTS_MAX,
                          .entries = scene_messages(MERGED_REQUESTS_MAX, shape)));
    }
}

/* The leader merges only messages of up to about 1 KiB, so these exceed what it would log. */
static void send_indexed(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    scene_scatter_keys(queue);
    add_sends(queue, (struct shape){.indexed = true, .dedup = true, .own_retry = true});
}

/* The last message is scheduled, so each search for room fails at its end. */
static void fail_to_displace(void)
{
    const struct slice queue = scene_queue(
        slice_text("q"),
        arena_print(&scene.arena, "max_messages=%u max_bytes=1 on_full=delete_oldest",
                    SHORT_QUEUE));

    (void)scene_send(queue, SHORT_QUEUE - 1, (struct shape){0});
    (void)scene_send(queue, 1, (struct shape){.body_bytes = 1, .delay_ms = 60000});
    add_sends(queue, (struct shape){.body_bytes = 1});
}

/* ---- receives ---- */

static void add_receive(struct slice queue, struct op_receive receive)
{
    struct op_request request = {.op = OP_RECEIVE, .receive = receive};
    struct op_buffer attempts = {0};

    request.receive.queues = &queue;
    request.receive.queue_count = 1;
    request.receive.max = 1;
    /* The leader merges no heavier ones. */
    CHECK(machine_records(scene.rig.machine, &request) == 1);
    for (uint32_t i = 0; i < MERGED_RECEIVES_MAX; i++) {
        op_buffer_append(&attempts,
                         scene_long_name(scene.serial++, MERGED_ATTEMPT_BYTES).data,
                         MERGED_ATTEMPT_BYTES);
    }
    request.receive.merged_attempts = scene_keep(&attempts);
    scene_add(&request);
}

static void add_receives(struct slice queue, struct op_receive receive)
{
    while (scene_has_room()) {
        add_receive(queue, receive);
    }
}

static void receive_dead_letters(void)
{
    scene_dead_letters(slice_text("q"), LIMIT_ENTRY_RECORDS);
    add_receives(slice_text("dead"),
                 (struct op_receive){.session = scene_long_name(0, SESSION_ID_BYTES)});
}

/* The small messages hide the large ones from the weight, which knows only the average size. */
static void receive_large(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, MERGED_RECEIVES_MAX,
                     (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES});
    (void)scene_send(queue, 4 * LIMIT_FIRE, (struct shape){0});
    add_receives(queue, (struct op_receive){0});
}

static void receive_behind_expired(void)
{
    (void)scene_queue(slice_text("dead"), "");
    const struct slice queue =
        scene_queue(slice_text("q"), "dead_letter=dead on_expire=dead_letter");

    (void)scene_send(queue, EXPIRED_MESSAGES, (struct shape){.indexed = true});
    scene.rig.now_ms += SCENE_TTL_MS;
    add_receives(queue, (struct op_receive){0});
}

static void receive_partitioned(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, LIMIT_ENTRY_COMMANDS * LIMIT_BATCH, (struct shape){0});
    add_receives(queue, (struct op_receive){.partitioned = true});
}

/* ---- settles ---- */

static void reject_dead_letters(void)
{
    scene_add_settles(slice_text("dead"), SETTLE_REJECT, scene_lease_dead_letters(),
                      LIMIT_ENTRY_RECORDS, MERGED_REQUESTS_MAX, true);
}

static void ack_large(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, SCENE_LARGE_MESSAGES,
                     (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES});
    scene_add_settles(queue, SETTLE_ACK,
                      scene_lease(queue, SCENE_LARGE_MESSAGES, (struct op_receive){0}),
                      SCENE_LARGE_MESSAGES, MERGED_REQUESTS_MAX, true);
}

const struct scenario merged_scenarios[] = {
    {OP_SEND, "merged: keys, groups and dedup ids", send_indexed},
    {OP_SEND, "merged: find too little to displace", fail_to_displace},
    {OP_RECEIVE, "merged: dead letters", receive_dead_letters},
    {OP_RECEIVE, "merged: large messages before small ones", receive_large},
    {OP_RECEIVE, "merged: behind expired messages", receive_behind_expired},
    {OP_RECEIVE, "merged: assign partitions", receive_partitioned},
    {OP_SETTLE, "merged: reject dead letters", reject_dead_letters},
    {OP_SETTLE, "merged: ack large messages", ack_large},
    {0},
};
