/* topics.c: scenarios for the commands of topics. */
#include "tests/bench/cost/scene.h"

#define PUBLISH_MAX                                                                    \
    (LIMIT_COPIES / LIMIT_SUBSCRIPTIONS) /* Messages, to a full topic. */
#define LARGE_COMMITS  128U
#define SMALL_AUDIENCE 16U
/* The most copies of one command may cost this many ordinary entries. */
#define COPIES_LIMIT 6U
/* So may 16,384 evaluations of the slowest filter, by their counted work. A publish may evaluate
 * each filter twice, and a RECOVER has four times the messages. */
#define EVALUATIONS_LIMIT 70U

static const struct op_topic_subscribe plain = {0};

static struct op_topic_subscribe slowest_subscription(void)
{
    return (struct op_topic_subscribe){.where = scene_slowest_where(),
                                       .force = true,
                                       .labels =
                                           scene_labels(LIMIT_TOPIC_LABELS_BYTES)};
}

static struct op_send_entry *searched_messages(uint32_t count)
{
    struct op_send_entry *entries = scene_messages(count, (struct shape){0});

    for (uint32_t i = 0; i < count; i++) {
        entries[i].attributes = scene_slowest_attributes(count);
    }
    return entries;
}

static void add_full_publish(struct op_topic_subscribe subscription,
                             struct op_send_entry *entries)
{
    scene_add(REQUEST(
        PUBLISH, publish, .entries = entries, .count = PUBLISH_MAX,
        .topic = scene_topic(slice_text("t"), LIMIT_SUBSCRIPTIONS, subscription)));
}

static void publish_plain(void)
{
    add_full_publish(plain,
                     scene_messages(PUBLISH_MAX, (struct shape){.body_bytes = 16384}));
}

static void publish_indexed(void)
{
    add_full_publish(
        plain, scene_messages(PUBLISH_MAX,
                              (struct shape){.indexed = true, .own_retry = true}));
}

static void publish_to_most_subscribers(void)
{
    struct op_send_entry *entries =
        scene_messages(PUBLISH_MAX, (struct shape){.indexed = true});

    for (uint32_t i = 0; i < PUBLISH_MAX; i++) {
        entries[i].group = (struct slice){0};
        entries[i].keys = slice_text("\x91\xa3key");
    }
    scene_add(REQUEST(PUBLISH, publish, .entries = entries, .count = PUBLISH_MAX,
                      .topic = scene_topic(slice_text("t"), LIMIT_SUBSCRIBERS, plain)));
}

static void publish_searched(void)
{
    add_full_publish(slowest_subscription(), searched_messages(PUBLISH_MAX));
}

static void publish_to_many_topics(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(PUBLISH, publish, .entries = searched_messages(1), .count = 1,
                          .topic = scene_topic(scene_name("t", i), SMALL_AUDIENCE,
                                               slowest_subscription())));
    }
}

static void create_topics(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_CREATE, topic_create,
                          .topic = scene_long_name(i, LIMIT_QUEUE_NAME)));
    }
}

static void delete_topics(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_DELETE, topic_delete, .force = true,
                          .topic = scene_topic(scene_name("t", i), LIMIT_SUBSCRIPTIONS,
                                               slowest_subscription())));
    }
}

/* The label is the last one, and each subscription is searched for it. */
static void subscribe_with_unique_label(void)
{
    const struct slice topic =
        scene_topic(slice_text("t"), LIMIT_SUBSCRIPTIONS - 1, slowest_subscription());
    const struct slice queue = scene_queue(slice_text("q"), "");

    while (scene_has_room()) {
        scene_add(REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic,
                          .queue = queue, .where = scene_slowest_where(), .force = true,
                          .unique_label = slice_text("label9"),
                          .labels = scene_labels(LIMIT_TOPIC_LABELS_BYTES)));
    }
}

static void subscribe_with_backlog(void)
{
    const struct slice from = scene_queue(slice_text("from"), "");

    (void)scene_send(from, LIMIT_COPIES,
                     (struct shape){.body_bytes = 1024, .indexed = true});
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .copy_from = from,
                          .topic = scene_topic(scene_name("t", i), 0, plain),
                          .queue = scene_queue(scene_name("q", i), "")));
    }
}

static struct slice labelled_topic(uint32_t number)
{
    const struct slice topic = scene_topic(scene_name("t", number), 0, plain);

    (void)scene_apply(REQUEST(TOPIC_LABEL, topic_label, .topic = topic,
                              .labels = scene_labels(LIMIT_TOPIC_LABELS_BYTES)));
    return topic;
}

static void unsubscribe(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    for (uint32_t i = 0; scene_has_room(); i++) {
        struct op_request request = {.op = OP_TOPIC_SUBSCRIBE,
                                     .topic_subscribe = slowest_subscription()};

        request.topic_subscribe.topic = labelled_topic(i);
        request.topic_subscribe.queue = queue;
        (void)scene_apply(&request);
        scene_add(REQUEST(TOPIC_UNSUBSCRIBE, topic_unsubscribe, .queue = queue,
                          .topic = request.topic_subscribe.topic));
    }
}

static void skip_subscribers(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct slice topic = labelled_topic(i);

        (void)scene_apply(
            REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic, .queue = queue));
        scene_add(REQUEST(TOPIC_SKIP, topic_skip, .topic = topic, .queue = queue));
    }
}

static void label_topics(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_LABEL, topic_label, .topic = labelled_topic(i),
                          .labels = scene_settings("label0=new")));
    }
}

static void set_topics(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_SET, topic_set, .topic = labelled_topic(i),
                          .has_max_held = true, .max_held = 1));
    }
}

static struct slice topic_with_history(uint32_t batches, uint32_t count,
                                       struct shape shape)
{
    const struct slice topic = scene_topic(slice_text("t"), 1, plain);

    for (uint32_t i = 0; i < batches; i++) {
        (void)scene_apply(REQUEST(PUBLISH, publish, .topic = topic, .history = true,
                                  .entries = scene_messages(count, shape),
                                  .count = count));
    }
    return topic;
}

static void trim_history(void)
{
    const struct slice topic =
        topic_with_history(32, LIMIT_BATCH, (struct shape){.body_bytes = 2000});

    while (scene_has_room()) {
        scene_add(REQUEST(TOPIC_HISTORY, topic_history, .topic = topic,
                          .before = {true, LIMIT_TIME_MAX_MS}));
    }
}

static void join_history(void)
{
    const struct slice topic =
        topic_with_history(2, LIMIT_BATCH, (struct shape){.indexed = true});

    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic,
                          .history = true,
                          .queue = scene_queue(scene_name("t:g", i), "")));
    }
}

static void fill_gap(void)
{
    const struct slice topic =
        topic_with_history(8, LIMIT_BATCH, (struct shape){.indexed = true});

    (void)scene_apply(REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic,
                              .queue = scene_queue(scene_name("t:g", 0), "")));
    scene.rig.now_ms++; /* A gap is filled from the next millisecond on. */
    scene_add_fire("t:g", 1);
}

static void prepare_searched(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOPIC_PREPARE, topic_prepare, .send = searched_messages(1),
                          .topic = scene_topic(scene_name("t", i), LIMIT_SUBSCRIPTIONS,
                                               slowest_subscription())));
    }
}

/* Prepares a message, and adds its commit to the entry. */
static void add_commit(struct op_topic_prepare prepare)
{
    const struct op_request request = {.op = OP_TOPIC_PREPARE,
                                       .topic_prepare = prepare};
    const struct message_id id = scene_apply(&request)->topic_prepare.id;

    scene_add(REQUEST(TOPIC_DECIDE, topic_decide, .topic = prepare.topic,
                      .has_id = true, .id = id, .kind = DECISION_COMMIT));
}

static void commit_large_messages(bool dedup)
{
    const struct slice topic = scene_topic(slice_text("t"), 1, plain);
    const struct shape shape = {.body_bytes = LIMIT_MESSAGE_BYTES, .dedup = dedup};

    for (uint32_t i = 0; i < LARGE_COMMITS && scene_has_room(); i++) {
        add_commit((struct op_topic_prepare){.topic = topic,
                                             .send = scene_messages(1, shape)});
    }
}

static void commit_large(void)
{
    commit_large_messages(false);
}

static void commit_large_with_dedup_ids(void)
{
    commit_large_messages(true);
}

static void commit_indexed(void)
{
    const struct slice topic = scene_topic(slice_text("t"), LIMIT_SUBSCRIBERS, plain);

    while (scene_has_room()) {
        add_commit((struct op_topic_prepare){
            .topic = topic,
            .send = scene_messages(1, (struct shape){.indexed = true})});
    }
}

static void commit_searched(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        add_commit((struct op_topic_prepare){
            .topic = scene_topic(scene_name("t", i), LIMIT_SUBSCRIPTIONS,
                                 slowest_subscription()),
            .send = searched_messages(1)});
    }
}

/* Every message is due for a check, but none has a tag of the filter. */
static void check_with_filter(void)
{
    const struct slice topic = scene_topic(slice_text("t"), 1, plain);
    const struct slice checker = slice_text("checker");
    uint32_t tags;

    for (uint32_t i = 0; i < LIMIT_CONTENTS; i++) {
        struct op_send_entry *message = scene_messages(1, (struct shape){0});

        message->tag = slice_text("zz");
        (void)scene_apply(REQUEST(TOPIC_PREPARE, topic_prepare, .topic = topic,
                                  .send = message, .checker = checker));
    }
    scene.rig.now_ms += LIMIT_CHECK_AFTER_DEFAULT_MS;
    (void)rig_fire_due(&scene.rig);
    while (scene_has_room()) {
        scene_add(REQUEST(TOPIC_CHECK, topic_check, .topic = topic, .max = 1,
                          .checker = checker, .filter = scene_longest_filter(&tags)));
    }
}

static void fire_timers_now(void)
{
    const struct slice topic = scene_topic(slice_text("t"), LIMIT_SUBSCRIBERS, plain);
    const struct shape shape = {.indexed = true, .key = "k", .delay_ms = 60000};

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        (void)scene_apply(REQUEST(PUBLISH, publish, .topic = topic,
                                  .route_when_due = true,
                                  .entries = scene_messages(1, shape), .count = 1));
    }
    scene_add(REQUEST(TOPIC_MODIFY, topic_modify, .topic = topic,
                      .kind = MODIFY_FIRE_NOW, .key = slice_text("k")));
}

static void recover_timers(void)
{
    scene_add(REQUEST(RECOVER, recover, .hash = scene_filler(32), .epoch = 1,
                      .total = LIMIT_BATCH,
                      .queue = scene_topic(slice_text("t"), LIMIT_SUBSCRIPTIONS,
                                           slowest_subscription()),
                      .entries = searched_messages(LIMIT_BATCH), .count = LIMIT_BATCH,
                      .route_when_due = true));
}

const struct scenario topic_scenarios[] = {
    {OP_PUBLISH, "16,384 copies", publish_plain},
    {OP_PUBLISH, "16,384 copies with keys and groups", publish_indexed, HF_OK,
     COPIES_LIMIT},
    {OP_PUBLISH, "65,536 copies with one key", publish_to_most_subscribers, HF_OK,
     COPIES_LIMIT},
    {OP_PUBLISH, "16,384 slow filter expressions", publish_searched, HF_OK,
     2 * EVALUATIONS_LIMIT},
    {OP_PUBLISH, "many topics with slow filter expressions", publish_to_many_topics},
    {OP_TOPIC_CREATE, "many topics", create_topics},
    {OP_TOPIC_DELETE, "256 subscriptions", delete_topics},
    {OP_TOPIC_SUBSCRIBE, "unique_label among 255 subscriptions",
     subscribe_with_unique_label},
    {OP_TOPIC_SUBSCRIBE, "copy_from with keys and groups", subscribe_with_backlog,
     HF_OK, COPIES_LIMIT},
    {OP_TOPIC_UNSUBSCRIBE, "topics with labels", unsubscribe},
    {OP_TOPIC_SKIP, "topics with labels", skip_subscribers},
    {OP_TOPIC_LABEL, "topics with labels", label_topics},
    {OP_TOPIC_SET, "many topics", set_topics},
    {OP_TOPIC_HISTORY, "a history gives way", trim_history},
    {OP_TOPIC_SUBSCRIBE, "new groups begin with a history", join_history},
    {COMMAND_FIRE, "a group copies a history with keys", fill_gap},
    {OP_TOPIC_PREPARE, "256 slow filter expressions", prepare_searched, HF_OK,
     SCENE_FILTERS_LIMIT},
    {OP_TOPIC_DECIDE, "128 commits of 4 MiB", commit_large},
    {OP_TOPIC_DECIDE, "128 commits of 4 MiB with dedup ids",
     commit_large_with_dedup_ids},
    {OP_TOPIC_DECIDE, "1,024 copies with keys and groups", commit_indexed},
    {OP_TOPIC_DECIDE, "256 slow filter expressions", commit_searched, HF_OK,
     SCENE_FILTERS_LIMIT},
    {OP_TOPIC_CHECK, "skips 16,384 messages", check_with_filter},
    {OP_TOPIC_MODIFY, "fires timers with keys and groups", fire_timers_now},
    {OP_RECOVER, "timers, 256 slow filter expressions", recover_timers, HF_OK,
     4 * EVALUATIONS_LIMIT},
    {0},
};
