/* test_holding.c: messages that a topic holds: timers and prepared messages. */
#include "raftlog/machine/state.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#define TOPIC slice_text("t")
#define KEY_K slice_text("\x91\xa1k")

static int apply(struct rig *r, struct op_request request)
{
    return rig_apply(r, &request)->error.status;
}

static void create_topic(struct rig *r, const char *name)
{
    assert_int_equal(
        apply(r, (struct op_request){.op = OP_TOPIC_CREATE,
                                     .topic_create.topic = slice_text(name)}),
        HF_OK);
}

static int delete_topic(struct rig *r, bool force)
{
    return apply(r,
                 (struct op_request){.op = OP_TOPIC_DELETE,
                                     .topic_delete = {.topic = TOPIC, .force = force}});
}

static void subscribe(struct rig *r, const char *queue, bool fallback)
{
    assert_int_equal(rig_create(r, queue), HF_OK);
    assert_int_equal(
        apply(r, (struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                     .topic_subscribe = {.topic = TOPIC,
                                                         .queue = slice_text(queue),
                                                         .fallback = fallback}}),
        HF_OK);
}

static int setup(void **state)
{
    int rc = rig_setup(state);

    create_topic(*state, "t");
    return rc;
}

static struct op_publish_result timer_of(struct rig *r, struct op_send_entry entry)
{
    struct op_reply *reply =
        rig_apply(r, &(struct op_request){.op = OP_PUBLISH,
                                          .publish = {.topic = TOPIC,
                                                      .entries = &entry,
                                                      .count = 1,
                                                      .route_when_due = true}});

    assert_int_equal(reply->error.status, HF_OK);
    return reply->publish.results[0];
}

static struct op_publish_result timer(struct rig *r, const char *body, int64_t delay_ms)
{
    return timer_of(r, (struct op_send_entry){.body = slice_text(body),
                                              .keys = KEY_K,
                                              .delay = {true, delay_ms}});
}

static struct op_reply *prepare_of(struct rig *r, struct op_send_entry entry)
{
    return rig_apply(
        r, &(struct op_request){.op = OP_TOPIC_PREPARE,
                                .topic_prepare = {.topic = TOPIC, .send = &entry}});
}

static struct message_id prepare(struct rig *r)
{
    struct op_reply *reply =
        prepare_of(r, (struct op_send_entry){.body = slice_text("p")});

    assert_int_equal(reply->error.status, HF_OK);
    return reply->topic_prepare.id;
}

static struct op_reply *decide(struct rig *r, const char *topic, struct message_id id,
                               enum decision kind)
{
    return rig_apply(r,
                     &(struct op_request){.op = OP_TOPIC_DECIDE,
                                          .topic_decide = {.topic = slice_text(topic),
                                                           .has_id = true,
                                                           .id = id,
                                                           .kind = kind}});
}

static struct op_receive_reply *check(struct rig *r)
{
    return &rig_apply(r,
                      &(struct op_request){.op = OP_TOPIC_CHECK,
                                           .topic_check = {.topic = TOPIC, .max = 10}})
                ->receive;
}

static struct op_reply *look(struct rig *r, struct op_request request)
{
    struct op_reply *reply = arena_get(&r->arena, sizeof *reply);

    machine_read(r->machine, &request, r->now_ms, &r->arena, reply);
    return reply;
}

static struct op_topic_info *show(struct rig *r)
{
    return look(r, (struct op_request){.op = OP_TOPIC_SHOW, .topic_show.topic = TOPIC})
        ->topic_list.topics;
}

static void pass(struct rig *r, int64_t ms)
{
    r->now_ms += ms;
    (void)rig_fire_due(r);
}

static void a_timer_goes_to_the_subscribers_of_its_due_time(void **state)
{
    struct rig *r = *state;
    struct op_publish_result held;
    struct op_receive_reply *got;

    subscribe(r, "fallback", true);
    held = timer(r, "late", 1000);
    (void)timer(r, "early", 10);
    pass(r, 999);
    assert_int_equal(rig_stats(r, "fallback")->ready, 1);
    subscribe(r, "new", false);
    assert_int_equal(rig_set(r, "new", "delay", 5000), HF_OK);
    pass(r, 0);
    assert_int_equal(rig_stats(r, "new")->sent, 0);
    pass(r, 1);
    got = rig_receive(r, "new", 10);
    assert_int_equal(got->count, 1);
    assert_memory_equal(&got->messages->topic_message_id, &held.topic_message_id,
                        sizeof held.topic_message_id);
    assert_int_equal(rig_stats(r, "fallback")->ready, 1);
    assert_int_equal(show(r)->published, 2);
}

/* Also of a message that is stored in parts. Its ttl does not run while it is held. */
static void a_copy_has_everything_that_was_published(void **state)
{
    struct rig *r = *state;
    uint8_t *body = arena_get(&r->arena, 100000);
    struct op_send_entry e = {.body = slice_of(memset(body, 'b', 100000), 100000),
                              .attributes = rig_attribute(r, "n", 7),
                              .tag = slice_text("tag"),
                              .keys = KEY_K,
                              .group = slice_text("g"),
                              .priority = 3,
                              .ttl = {true, 1000}};
    struct message_id id = prepare_of(r, e)->topic_prepare.id;
    struct op_message *got;

    subscribe(r, "q", false);
    pass(r, 60000);
    assert_int_equal(decide(r, "t", id, DECISION_COMMIT)->topic_decide.queues, 1);
    pass(r, 999);
    got = rig_peek(r, "q", MESSAGE_READY, 1)->messages;
    assert_true(slice_equal(got->body, e.body) &&
                slice_equal(got->attributes, e.attributes));
    assert_true(slice_equal(got->tag, e.tag) && slice_equal(got->group, e.group));
    assert_true(slice_equal(got->keys, e.keys));
    assert_int_equal(got->priority, 3);
    pass(r, 1);
    assert_int_equal(rig_stats(r, "q")->expired, 1);
}

static void limits_of_a_subscriber_reject_new_messages_but_not_held_ones(void **state)
{
    static const struct {
        const char *attribute; /* NULL: it is paused */
        int status;
    } limits[] = {{"max_messages", HF_E_QUEUE_FULL},
                  {"max_message_bytes", HF_E_TOO_LARGE},
                  {NULL, HF_E_PAUSED}};
    struct rig *r = *state;

    subscribe(r, "other", false);
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        const struct op_send_entry e = {.body = slice_text("long")};
        struct message_id id;

        subscribe(r, "q", false);
        (void)rig_send(r, "q", "x");
        (void)timer(r, "one", 10);
        (void)timer(r, "two", 10);
        id = prepare_of(r, e)->topic_prepare.id;
        assert_int_equal(
            limits[i].attribute != NULL
                ? rig_set(r, "q", limits[i].attribute, 1)
                : apply(r, (struct op_request){.op = OP_PAUSE,
                                               .pause = {.queue = slice_text("q"),
                                                         .mode = PAUSE_BOTH}}),
            HF_OK);
        assert_int_equal(timer(r, "three", 10).error.status, limits[i].status);
        assert_int_equal(prepare_of(r, e)->error.status, limits[i].status);
        pass(r, 10);
        assert_int_equal(decide(r, "t", id, DECISION_COMMIT)->topic_decide.queues, 2);
        assert_int_equal(rig_stats(r, "q")->ready, 4);
        assert_int_equal(rig_stats(r, "other")->ready, 3 * (i + 1));
        assert_int_equal(
            apply(r, (struct op_request){.op = OP_QUEUE_DELETE,
                                         .queue_delete = {.queue = slice_text("q"),
                                                          .force = true}}),
            HF_OK);
    }
}

static void max_held_bounds_what_a_topic_holds(void **state)
{
    struct rig *r = *state;

    assert_int_equal(apply(r, (struct op_request){.op = OP_TOPIC_SET,
                                                  .topic_set = {.topic = TOPIC,
                                                                .has_max_held = true,
                                                                .max_held = 1}}),
                     HF_OK);
    assert_int_equal(timer(r, "one", 10).error.status, HF_OK);
    assert_int_equal(timer(r, "two", 10).error.status, HF_E_QUEUE_FULL);
    (void)prepare(r);
    assert_int_equal(prepare_of(r, (struct op_send_entry){.body = TOPIC})->error.status,
                     HF_E_QUEUE_FULL);
}

static void the_first_decision_counts(void **state)
{
    struct rig *r = *state;
    struct message_id committed = prepare(r);
    struct message_id dropped = prepare(r);
    struct message_id held = timer(r, "timer", 600000).topic_message_id;
    struct op_reply *reply;

    subscribe(r, "q", false);
    assert_false(decide(r, "t", committed, DECISION_COMMIT)->topic_decide.already);
    assert_false(decide(r, "t", dropped, DECISION_ROLLBACK)->topic_decide.already);
    pass(r, LIMIT_ACK_MEMORY_MS);
    assert_true(decide(r, "t", committed, DECISION_COMMIT)->topic_decide.already);
    assert_true(decide(r, "t", dropped, DECISION_ROLLBACK)->topic_decide.already);
    reply = decide(r, "t", committed, DECISION_ROLLBACK);
    assert_int_equal(reply->error.status, HF_E_ALREADY_DECIDED);
    assert_int_equal(reply->error.gone, GONE_ROUTED);
    reply = decide(r, "t", dropped, DECISION_COMMIT);
    assert_int_equal(reply->error.status, HF_E_ALREADY_DECIDED);
    assert_int_equal(reply->error.gone, GONE_ROLLED_BACK);
    assert_int_equal(rig_stats(r, "q")->sent, 1);

    /* Neither a timer, nor an id of another topic, nor an invented one passes. */
    create_topic(r, "u");
    assert_int_equal(apply(r, (struct op_request){.op = OP_TOPIC_SET,
                                                  .topic_set.topic = slice_text("u")}),
                     HF_OK);
    assert_int_equal(decide(r, "t", held, DECISION_COMMIT)->error.status,
                     HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(decide(r, "u", committed, DECISION_COMMIT)->error.status,
                     HF_E_MESSAGE_NOT_FOUND);
    committed.high += 1 << 16;
    assert_int_equal(decide(r, "t", committed, DECISION_COMMIT)->error.status,
                     HF_E_MESSAGE_NOT_FOUND);
}

static void a_repeated_prepare_stores_one_message(void **state)
{
    struct rig *r = *state;
    const struct op_send_entry e = {.body = TOPIC, .dedup_id = slice_text("d")};
    struct message_id id = prepare_of(r, e)->topic_prepare.id;
    struct op_reply *again;

    subscribe(r, "q", false);
    assert_int_equal(rig_set(r, "q", "max_messages", 1), HF_OK);
    assert_int_equal(decide(r, "t", id, DECISION_COMMIT)->error.status, HF_OK);
    again = prepare_of(r, e); /* although the subscriber is full by now */
    assert_true(again->topic_prepare.duplicate);
    assert_int_equal(again->topic_prepare.id.low, id.low);
    assert_int_equal(show(r)->undecided, 0);
}

static void checks_count_only_when_somebody_asks_and_never_drop(void **state)
{
    struct rig *r = *state;
    struct message_id id = prepare(r);

    subscribe(r, "q", false);
    pass(r, 5999);
    assert_int_equal(check(r)->count, 0);
    pass(r, 1);
    for (uint32_t n = 1; n <= 15; n++) {
        struct op_receive_reply *got = check(r);

        assert_int_equal(got->count, 1);
        assert_int_equal(got->messages->deliveries, n);
        pass(r, 29999);
        assert_int_equal(check(r)->count, 0);
        pass(r, n == 3 ? LIMIT_RETENTION_MAX_MS : 1);
    }
    assert_int_equal(check(r)->count, 0);
    pass(r, 2 * LIMIT_RETENTION_MAX_MS);
    assert_int_equal(show(r)->parked, 1);
    assert_int_equal(rig_stats(r, "q")->sent, 0);
    assert_int_equal(decide(r, "t", id, DECISION_COMMIT)->topic_decide.queues, 1);
}

/* The queue has the topic's name, and a policy for all queues would expire everything. */
static void no_request_for_queues_reaches_held_messages(void **state)
{
    struct rig *r = *state;
    struct message_id id = timer(r, "timer", 600000).topic_message_id;
    const struct op_request by_id = {
        .op = OP_QUEUE_LIST, .queue_list = {.limit = 9, .has_id = true, .id = id}};

    (void)prepare(r);
    assert_int_equal(
        look(r, (struct op_request){.op = OP_QUEUE_LIST, .queue_list.limit = 9})
            ->queue_list.count,
        0);
    assert_int_equal(rig_create(r, "t"), HF_OK);
    assert_int_equal(look(r, by_id)->queue_list.count, 0);
    assert_int_equal(
        apply(r, (struct op_request){.op = OP_POLICY_SET,
                                     .policy_set = {.pattern = slice_text("*"),
                                                    .attributes = rig_attribute(
                                                        r, "retention", 60000),
                                                    .override = true}}),
        HF_OK);
    pass(r, 120000);
    assert_int_equal(rig_receive(r, "t", 10)->count, 0);
    assert_int_equal(apply(r, (struct op_request){.op = OP_MODIFY,
                                                  .modify = {.queue = TOPIC,
                                                             .kind = MODIFY_CANCEL,
                                                             .has_id = true,
                                                             .id = id}}),
                     HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(apply(r, (struct op_request){.op = OP_QUEUE_DELETE,
                                                  .queue_delete.queue = TOPIC}),
                     HF_OK);
    assert_int_equal(show(r)->scheduled, 1);
    assert_int_equal(show(r)->undecided, 1);
}

static void held_messages_go_with_their_topic(void **state)
{
    struct rig *r = *state;
    struct message_id id = prepare(r);

    assert_int_equal(rig_create(r, "t"), HF_OK);
    (void)timer(r, "timer", 10);
    assert_int_equal(delete_topic(r, false), HF_E_IN_USE);
    assert_int_equal(delete_topic(r, true), HF_OK);
    create_topic(r, "t");
    subscribe(r, "t", false);
    assert_int_equal(decide(r, "t", id, DECISION_COMMIT)->error.status,
                     HF_E_MESSAGE_NOT_FOUND);
    rig_checkpoint(r);
    rig_reopen(r);
    pass(r, 10);
    assert_int_equal(rig_stats(r, "t")->sent, 0);
    assert_int_equal(show(r)->scheduled + show(r)->undecided, 0);
}

static void level_3_rejects_held_messages(void **state)
{
    struct rig *r = *state;
    struct op_send_entry e = {.body = TOPIC};
    const struct op_request requests[] = {
        {.op = OP_PUBLISH,
         .publish =
             {.topic = TOPIC, .entries = &e, .count = 1, .route_when_due = true}},
        {.op = OP_TOPIC_PREPARE, .topic_prepare = {.topic = TOPIC, .send = &e}},
        {.op = OP_TOPIC_CHECK, .topic_check = {.topic = TOPIC, .max = 1}},
        {.op = OP_TOPIC_SET, .topic_set.topic = TOPIC}};

    create_topic(r, "t");
    for (uint32_t level = 3; level <= 4; level++) {
        if (level == 4) {
            rig_cross(r, level);
        }
        for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
            struct op_buffer fields = {0};
            struct op_request decoded;
            struct op_error error;

            assert_int_equal(op_encode_fields(&requests[i], &fields), HF_OK);
            assert_int_equal(op_decode_fields(slice_of(fields.data, fields.len),
                                              requests[i].op, &r->arena, &decoded,
                                              &error),
                             HF_OK);
            assert_int_equal(machine_check(r->machine, &decoded, &error),
                             level == 4 ? HF_OK : HF_E_UNSUPPORTED);
            op_buffer_done(&fields);
        }
    }
}

/* ---- many timers ---- */

#define SUBSCRIBERS 10u
#define BODY_BYTES  100u

struct census {
    uint64_t records, bytes;
};

static int count_record(void *ctx, struct slice key, struct slice value)
{
    struct census *c = ctx;

    (void)key;
    c->records++;
    c->bytes += value.len;
    return HF_OK;
}

static struct census census_of_messages(struct rig *r)
{
    struct census c = {0};
    struct store_view *view;

    assert_int_equal(machine_commit(r->machine), HF_OK);
    assert_int_equal(store_view_open(machine_store(r->machine), &view), HF_OK);
    assert_int_equal(store_view_each(view, TREE_MSG, count_record, &c), HF_OK);
    store_view_close(view);
    return c;
}

/* Half of them are due one millisecond after the others. */
static void many_timers_are_stored_once_and_routed_in_bounded_steps(void **state)
{
    const uint64_t timers = getenv("HOLDFAST_LONG") != NULL ? 100000 : 10000;
    const uint32_t holding_queue = SUBSCRIBERS + 1;
    static const uint8_t body[BODY_BYTES];
    struct rig *r = *state;
    struct op_send_entry entries[250];
    struct census held;

    for (uint32_t i = 0; i < SUBSCRIBERS; i++) {
        subscribe(r, (const char[]){'q', (char)('0' + i), 0}, false);
    }
    for (uint32_t i = 0; i < 250; i++) {
        entries[i] =
            (struct op_send_entry){.body = slice_of(body, sizeof body),
                                   .deliver_at = {true, r->now_ms + 1000 + i % 2}};
    }
    for (uint64_t n = 0; n < timers; n += 250) {
        rig_fresh(r);
        assert_int_equal(
            apply(r, (struct op_request){.op = OP_PUBLISH,
                                         .publish = {.topic = TOPIC,
                                                     .entries = entries,
                                                     .count = 250,
                                                     .route_when_due = true}}),
            HF_OK);
    }
    held = census_of_messages(r);
    assert_int_equal(held.records, timers);
    r->now_ms += 999;
    for (uint64_t halves = 0; halves <= 2; halves++, r->now_ms++) {
        uint64_t before;

        do {
            rig_fresh(r);
            before = rig_stats(r, "q0")->ready;
            (void)rig_fire(r, holding_queue);
            assert_true((rig_stats(r, "q0")->ready - before) * SUBSCRIBERS <=
                        LIMIT_FIRE);
        } while (rig_stats(r, "q0")->ready != before);
        assert_int_equal(rig_stats(r, "q9")->ready, halves * timers / 2);
    }
    /* A copy is a header and the id of its original. */
    assert_int_equal(census_of_messages(r).bytes,
                     held.bytes + timers * SUBSCRIBERS * (48 + 8));
}

static void restrict_topic(struct rig *r)
{
    const struct op_request set = {
        .op = OP_TOPIC_SET,
        .topic_set = {.topic = TOPIC, .access = TOPIC_ACCESS_PUBLISHER}};

    assert_int_equal(apply(r, set), HF_OK);
}

static void a_filtered_check_passes_each_message_of_its_publisher_once(void **state)
{
    enum { OTHERS = 500, WANTED = 100 };
    struct rig *r = *state;
    const struct slice user = slice_text("ann");
    struct op_send_entry entry = {.body = slice_text("p"), .group = slice_text("g")};
    const struct op_request prepare_one = {
        .op = OP_TOPIC_PREPARE,
        .topic_prepare = {.topic = TOPIC, .send = &entry, .user = user}};
    const struct op_request check_wanted = {
        .op = OP_TOPIC_CHECK,
        .topic_check = {
            .topic = TOPIC, .max = WANTED, .filter = slice_text("b"), .user = user}};
    uint64_t seeks;

    restrict_topic(r);
    for (int i = 0; i < OTHERS + WANTED; i++) {
        entry.tag = slice_text(i < OTHERS ? "a" : "b");
        assert_int_equal(apply(r, prepare_one), HF_OK);
        (void)prepare(r); /* With two messages between them, each read is a seek. */
        (void)prepare(r);
    }
    r->now_ms += LIMIT_CHECK_AFTER_DEFAULT_MS + 1;
    rig_fire_due(r);
    rig_checkpoint(r);
    rig_reopen(r);
    seeks = store_filed_seeks_total(r->machine->store);
    assert_int_equal(rig_apply(r, &check_wanted)->receive.count, WANTED);
    assert_in_range(store_filed_seeks_total(r->machine->store) - seeks, OTHERS,
                    10 * (OTHERS + WANTED));
}

/* How many copies with the key "k" a recall would cancel. */
static uint32_t recallable(struct rig *r, struct slice user)
{
    const struct op_topic_recall recall = {.topic = TOPIC, .key = slice_text("k")};
    struct op_error error = {0};
    struct op_tx tx;

    assert_int_equal(
        machine_recall_cancels(r->machine, &recall, user, &r->arena, &tx, &error),
        HF_OK);
    return tx.count;
}

static void a_committed_message_keeps_its_publisher(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("p"), .keys = KEY_K};
    const struct op_request prepare_one = {
        .op = OP_TOPIC_PREPARE,
        .topic_prepare = {.topic = TOPIC, .send = &entry, .user = slice_text("ann")}};

    restrict_topic(r);
    subscribe(r, "q", false);
    assert_int_equal(rig_set(r, "q", "delay", 60000), HF_OK);
    (void)decide(r, "t", rig_apply(r, &prepare_one)->topic_prepare.id, DECISION_COMMIT);
    assert_int_equal(recallable(r, slice_text("bob")), 0);
    assert_int_equal(recallable(r, slice_text("ann")), 1);
}

/* The leader serves nobody while it searches, so it must not read 256 large bodies. */
static void a_recall_reads_no_body(void **state)
{
    enum { COPIES = 40 };
    static const uint8_t body[100000];
    struct rig *r = *state;
    struct op_send_entry entries[] = {
        {.body = slice_of(body, sizeof body), .delay = {true, 60000}, .keys = KEY_K},
        {.body = slice_of(
             body, sizeof body)}}; /* With this between them, each read is a seek. */
    const struct op_request publish = {
        .op = OP_PUBLISH, .publish = {.topic = TOPIC, .entries = entries, .count = 2}};
    uint64_t seeks;

    subscribe(r, "q", false);
    for (int i = 0; i < COPIES; i++) {
        assert_int_equal(apply(r, publish), HF_OK);
    }
    rig_checkpoint(r);
    rig_reopen(r);
    seeks = store_filed_seeks_total(r->machine->store);
    assert_int_equal(recallable(r, (struct slice){0}), COPIES);
    assert_in_range(store_filed_seeks_total(r->machine->store) - seeks, 1,
                    COPIES * 3 / 2);
}

/* Only the copy in "q" proves that those in the shared queues are of this topic. */
static void a_recall_in_several_requests_leaves_no_copy(void **state)
{
    enum { SHARED = 300 };
    struct rig *r = *state;
    struct op_send_entry entry = {
        .body = slice_text("p"), .delay = {true, 60000}, .keys = KEY_K};
    const struct op_topic_recall recall = {.topic = TOPIC, .key = slice_text("k")};
    struct op_request cancels = {.op = OP_TX};
    struct op_error error = {0};
    struct arena arena;

    create_topic(r, "other");
    subscribe(r, "q", false);
    for (int i = 0; i < SHARED; i++) {
        char name[32];

        (void)snprintf(name, sizeof name, "shared-%d", i);
        subscribe(r, name, false);
        assert_int_equal(
            apply(r,
                  (struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                      .topic_subscribe = {.topic = slice_text("other"),
                                                          .queue = slice_text(name)}}),
            HF_OK);
    }
    assert_int_equal(apply(r, (struct op_request){.op = OP_PUBLISH,
                                                  .publish = {.topic = TOPIC,
                                                              .entries = &entry,
                                                              .count = 1}}),
                     HF_OK);
    arena_init(&arena, 8U << 20);
    assert_int_equal(machine_recall_cancels(r->machine, &recall, (struct slice){0},
                                            &arena, &cancels.tx, &error),
                     HF_OK);
    assert_int_equal(cancels.tx.count, LIMIT_BATCH);
    assert_int_equal(apply(r, cancels), HF_OK);
    arena_done(&arena);
    assert_int_equal(recallable(r, (struct slice){0}), SHARED + 1 - LIMIT_BATCH);
}

static void a_recall_examines_a_bounded_number_of_messages(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("p"), .keys = KEY_K};
    const struct op_request publish = {
        .op = OP_PUBLISH, .publish = {.topic = TOPIC, .entries = &entry, .count = 1}};
    const struct op_topic_recall recall = {.topic = TOPIC, .key = slice_text("k")};
    struct op_error error = {0};
    struct op_tx tx;

    for (int i = 0; i < 1024; i++) {
        char name[32];

        (void)snprintf(name, sizeof name, "q-%d", i);
        subscribe(r, name, false);
    }
    for (int i = 0; i < 64; i++) {
        assert_int_equal(apply(r, publish), HF_OK);
    }
    assert_int_equal(recallable(r, (struct slice){0}), 0);
    assert_int_equal(apply(r, publish), HF_OK);
    assert_int_equal(machine_recall_cancels(r->machine, &recall, (struct slice){0},
                                            &r->arena, &tx, &error),
                     HF_E_INVALID_ARGUMENT);
}

static void a_recall_finds_a_copy_behind_many_ready_ones(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("p"), .keys = KEY_K};
    const struct op_request publish = {
        .op = OP_PUBLISH, .publish = {.topic = TOPIC, .entries = &entry, .count = 1}};

    subscribe(r, "q", false);
    for (int i = 0; i < 300; i++) {
        assert_int_equal(apply(r, publish), HF_OK);
    }
    entry.delay = (struct optional_ms){true, 60000};
    assert_int_equal(apply(r, publish), HF_OK);
    assert_int_equal(recallable(r, (struct slice){0}), 1);
}

static int publish_now(struct rig *r)
{
    struct op_send_entry entry = {.body = slice_text("now")};
    const struct op_request publish = {
        .op = OP_PUBLISH, .publish = {.topic = TOPIC, .entries = &entry, .count = 1}};

    return rig_apply(r, &publish)->publish.results[0].error.status;
}

static void a_topic_without_a_subscriber_loses_nothing(void **state)
{
    struct rig *r = *state;
    struct message_id undecided;

    assert_int_equal(publish_now(r), HF_OK);
    (void)timer(r, "dropped at level 10", 10);
    pass(r, 11);
    rig_cross(r, 11);
    assert_int_equal(publish_now(r), HF_E_NO_SUBSCRIBER);
    undecided = prepare(r);
    assert_int_equal(decide(r, "t", undecided, DECISION_COMMIT)->error.status,
                     HF_E_NO_SUBSCRIBER);
    assert_int_equal(timer(r, "kept", 10).error.status, HF_OK);
    pass(r, 11);
    assert_int_equal(rig_fire_due(r), 0); /* The leader does not keep trying. */

    subscribe(r, "q", false);
    pass(r, 1);
    assert_int_equal(rig_stats(r, "q")->ready, 1);
    assert_int_equal(decide(r, "t", undecided, DECISION_COMMIT)->topic_decide.queues,
                     1);
    assert_int_equal(publish_now(r), HF_OK);
    assert_int_equal(rig_stats(r, "q")->ready, 3);
}

static void a_history_takes_the_timers_that_have_waited(void **state)
{
    struct rig *r = *state;
    const struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = TOPIC};

    assert_int_equal(timer(r, "kept", 10).error.status, HF_OK);
    pass(r, 11);
    assert_int_equal(look(r, show)->topic_list.topics[0].scheduled, 1);
    assert_int_equal(apply(r, (struct op_request){.op = OP_TOPIC_HISTORY,
                                                  .topic_history.topic = TOPIC}),
                     HF_OK);
    pass(r, 1);
    assert_int_equal(look(r, show)->topic_list.topics[0].history_messages, 1);
    assert_int_equal(publish_now(r), HF_OK);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_timer_goes_to_the_subscribers_of_its_due_time),
        T(a_copy_has_everything_that_was_published),
        T(limits_of_a_subscriber_reject_new_messages_but_not_held_ones),
        T(max_held_bounds_what_a_topic_holds),
        T(the_first_decision_counts),
        rig_test_from(10, a_topic_without_a_subscriber_loses_nothing, setup,
                      rig_teardown_sound),
        T(a_history_takes_the_timers_that_have_waited),
        T(a_repeated_prepare_stores_one_message),
        T(checks_count_only_when_somebody_asks_and_never_drop),
        T(no_request_for_queues_reaches_held_messages),
        T(held_messages_go_with_their_topic),
        rig_test_from(3, level_3_rejects_held_messages, rig_setup, rig_teardown_sound),
        T(many_timers_are_stored_once_and_routed_in_bounded_steps),
        T(a_filtered_check_passes_each_message_of_its_publisher_once),
        T(a_committed_message_keeps_its_publisher),
        T(a_recall_reads_no_body),
        T(a_recall_finds_a_copy_behind_many_ready_ones),
        T(a_recall_examines_a_bounded_number_of_messages),
        T(a_recall_in_several_requests_leaves_no_copy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
