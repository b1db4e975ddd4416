/* sends.c: scenarios for the commands that store messages in a queue, and for producer
 * sessions. */
#include "raftlog/machine/session.h"
#include "tests/bench/cost/scene.h"

static void add_sends(struct slice queue, uint32_t count, struct shape shape)
{
    while (scene_has_room()) {
        scene_add(REQUEST(SEND, send, .queue = queue, .count = count,
                          .entries = scene_messages(count, shape)));
    }
}

static void send_indexed(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");
    const struct shape shape = {.indexed = true, .dedup = true, .own_retry = true};

    (void)scene_send(queue, 8 * LIMIT_FIRE, shape);
    add_sends(queue, LIMIT_BATCH, shape);
}

static void send_large(void)
{
    add_sends(scene_queue(slice_text("q"), ""), 1,
              (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES});
}

static void replace_large(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "dedup_mode=replace");
    struct op_send_entry *entries = scene_messages(
        SCENE_LARGE_MESSAGES,
        (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES, .dedup = true});

    for (uint32_t i = 0; i < SCENE_LARGE_MESSAGES; i++) {
        (void)scene_apply(
            REQUEST(SEND, send, .queue = queue, .entries = &entries[i], .count = 1));
        entries[i].body.len = 1;
    }
    scene_add(REQUEST(SEND, send, .queue = queue, .entries = entries,
                      .count = SCENE_LARGE_MESSAGES));
}

/* Each message is due later than the sends, which therefore search all of them. */
static void send_in_order(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "delay=60000");
    struct op_send_entry *entries = scene_messages(LIMIT_BATCH, (struct shape){0});

    (void)scene_send(queue, LIMIT_ORDER_SEARCHED, (struct shape){.indexed = true});
    (void)scene_apply(REQUEST(QUEUE_SET, queue_set, .queue = queue,
                              .attributes = scene_settings("delay=0")));
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].group = scene_name("g", i);
    }
    while (scene_has_room()) {
        scene_add(REQUEST(SEND, send, .queue = queue, .entries = entries,
                          .count = LIMIT_BATCH, .in_order = true));
    }
}

/* A queue that is full of empty messages, behind which stands one with all its bytes. */
static struct slice full_queue(struct slice name, struct shape shape)
{
    const char *settings = arena_print(
        &scene.arena, "max_messages=%u max_bytes=1 on_full=delete_oldest", SHORT_QUEUE);

    (void)scene_send(scene_queue(name, settings), SHORT_QUEUE - 1, shape);
    return name;
}

static void displace_one_queue(void)
{
    const struct slice queue =
        full_queue(slice_text("q"), (struct shape){.indexed = true});

    (void)scene_send(queue, 1, (struct shape){.body_bytes = 1});
    add_sends(queue, 1, (struct shape){.body_bytes = 1});
}

/* 32 queues stand for 256, to keep the scenario short. */
static void displace_many_queues(void)
{
    for (uint32_t i = 0; i < 32 && scene_has_room(); i++) {
        const struct slice queue = full_queue(scene_name("q", i), (struct shape){0});
        const struct shape last = {.body_bytes = 1};

        (void)scene_send(queue, 1, last);
        scene_add(REQUEST(SEND, send, .queue = queue, .count = 1,
                          .entries = scene_messages(1, last)));
    }
}

/* The last message is scheduled, so the search for room fails at its end. */
static void fail_to_displace(void)
{
    const struct slice queue = full_queue(slice_text("q"), (struct shape){0});

    (void)scene_send(queue, 1, (struct shape){.body_bytes = 1, .delay_ms = 60000});
    add_sends(queue, LIMIT_BATCH, (struct shape){.body_bytes = 1});
}

/* A session that remembers as many results as it can. Returns its next send. */
static struct op_request full_session(uint32_t number, uint32_t results)
{
    const struct slice session = scene_long_name(number, SESSION_ID_BYTES);
    const uint32_t epoch =
        scene_apply(REQUEST(SESSION_OPEN, session_open, .session = session))
            ->session_open.epoch;
    struct op_request send =
        *REQUEST(SEND, send, .queue = scene_queue(scene_name("q", number), ""),
                 .session = session, .epoch = epoch,
                 .entries = scene_messages(1, (struct shape){0}), .count = 1);

    for (send.send.sequence = 1; send.send.sequence <= results; send.send.sequence++) {
        (void)scene_apply(&send);
    }
    return send;
}

static void skip_sequence_numbers(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        struct op_request send =
            full_session(i, LIMIT_SESSION_WINDOW + SESSION_TRIM_STEP - 1);

        send.send.sequence += LIMIT_SESSION_WINDOW;
        scene_add(&send);
    }
}

static void open_sessions_again(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(SESSION_OPEN, session_open,
                          .session = full_session(i, 1).send.session));
    }
}

static void close_sessions(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_send send = full_session(i, 2 * SESSION_TRIM_STEP).send;

        scene_add(REQUEST(SESSION_CLOSE, session_close, .session = send.session,
                          .epoch = send.epoch));
    }
}

static struct op_request recovery(uint32_t number)
{
    return *REQUEST(RECOVER, recover, .queue = scene_long_name(0, LIMIT_QUEUE_NAME),
                    .hash = scene_long_name(number, 32), .epoch = 1,
                    .total = LIMIT_BATCH);
}

static void begin_recoveries(void)
{
    for (uint32_t i = 0; i < RECOVERIES_MAX || scene_has_room(); i++) {
        const struct op_request begin = recovery(i);

        if (i < RECOVERIES_MAX) {
            (void)scene_apply(&begin);
        } else {
            scene_add(&begin);
        }
    }
}

static void recover_indexed(void)
{
    struct op_request request = recovery(0);

    (void)scene_queue(request.recover.queue, "");
    request.recover.count = LIMIT_BATCH;
    request.recover.entries =
        scene_messages(LIMIT_BATCH, (struct shape){.indexed = true, .dedup = true});
    scene_add(&request);
}

static void log_only(void)
{
    scene_add(REQUEST(NOOP, noop, .body = scene_filler(LIMIT_BATCH_BYTES)));
}

const struct scenario send_scenarios[] = {
    {OP_SEND, "keys, groups and dedup ids", send_indexed},
    {OP_SEND, "4 MiB", send_large},
    {OP_SEND, "replaces large messages", replace_large},
    {OP_SEND, "in_order behind delayed messages", send_in_order},
    {OP_SEND, "displaces 16,384 messages with keys", displace_one_queue},
    {OP_SEND, "displaces 16,384 messages in many queues", displace_many_queues},
    {OP_SEND, "finds too little to displace", fail_to_displace},
    {OP_SEND, "skips a window of sequence numbers", skip_sequence_numbers},
    {OP_SESSION_OPEN, "existing sessions", open_sessions_again},
    {OP_SESSION_CLOSE, "sessions with results", close_sessions},
    {OP_RECOVER, "4,096 earlier undos", begin_recoveries},
    {OP_RECOVER, "keys, groups and dedup ids", recover_indexed},
    {OP_NOOP, "1 MiB", log_only},
    {0},
};
