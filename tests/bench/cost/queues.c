/* queues.c: scenarios for the commands that manage queues, policies and push targets. */
#include "proto/pack.h"
#include "raftlog/rules/attribute.h"
#include "proto/check.h"
#include "raftlog/machine/frozen/frozen.h"
#include "tests/bench/cost/scene.h"

#define ROOM_FOR_QUEUES 512U /* What a scenario leaves of LIMIT_QUEUES. */

/* It resets every attribute but `fair`, which the scenarios change. */
static struct slice slowest_policy_attributes(void)
{
    struct op_buffer map = {0};

    pack_map(&map, QUEUE_ATTRIBUTES - 1);
    for (unsigned a = 0; a < QUEUE_ATTRIBUTES; a++) {
        if (a != QUEUE_fair) {
            pack_text(&map,
                      slice_text(queue_attribute_info((enum queue_attribute)a)->name));
            pack_nil(&map);
        }
    }
    return scene_keep(&map);
}

/* It matches every name, but only after a part that almost matches a long name at each byte. */
static struct slice slowest_pattern(uint32_t number)
{
    return slice_text(arena_print(&scene.arena, "*%.*sz,*%.*sz,x%u,*", 88,
                                  (const char *)scene_filler(88).data, 88,
                                  (const char *)scene_filler(88).data, number));
}

static void set_all_policies(uint32_t count, uint32_t queues_max)
{
    const struct slice attributes = slowest_policy_attributes();

    for (uint32_t i = 0; i < count; i++) {
        (void)scene_apply(REQUEST(POLICY_SET, policy_set, .pattern = slowest_pattern(i),
                                  .attributes = attributes, .queues_max = queues_max,
                                  .override = true, .after = slice_text("zzz")));
    }
}

static void create_under_policies(void)
{
    for (uint32_t i = 0; i < LIMIT_QUEUES - ROOM_FOR_QUEUES; i++) {
        (void)scene_queue(scene_name("q", i), "");
    }
    /* One queue fits no pattern, so that the limit is below the number of all queues. */
    (void)scene_apply(REQUEST(TOPIC_CREATE, topic_create, .topic = slice_text("t")));
    (void)scene_apply(REQUEST(TOPIC_SET, topic_set, .topic = slice_text("t"),
                              .has_max_held = true, .max_held = 1));
    set_all_policies(LIMIT_POLICIES, LIMIT_QUEUES - ROOM_FOR_QUEUES + 2);
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(QUEUE_CREATE, queue_create,
                          .queue = scene_long_name(i, LIMIT_QUEUE_NAME)));
    }
}

static void create_dead_letter_queue(void)
{
    const struct slice dead = scene_queue(slice_text("dead"), "");

    for (uint32_t i = 0; i < LIMIT_QUEUES - ROOM_FOR_QUEUES; i++) {
        (void)scene_send(scene_queue(scene_name("q", i), "dead_letter=dead"), 1,
                         (struct shape){.parked = true});
    }
    (void)scene_apply(
        REQUEST(QUEUE_DELETE, queue_delete, .queue = dead, .force = true));
    while (scene_has_room()) {
        scene_add(REQUEST(QUEUE_CREATE, queue_create, .queue = dead));
        scene_add(REQUEST(QUEUE_DELETE, queue_delete, .queue = dead, .force = true));
    }
}

static void set_with_groups(void)
{
    set_all_policies(LIMIT_POLICIES, 0);
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct slice queue =
            scene_queue(scene_long_name(i, LIMIT_QUEUE_NAME), "");

        (void)scene_send(queue, LIMIT_FIRE, (struct shape){.indexed = true});
        scene_add(REQUEST(QUEUE_SET, queue_set, .queue = queue,
                          .attributes = scene_settings("fair=group"),
                          .labels = scene_labels(LIMIT_LABELS_BYTES)));
    }
}

static void delete_subscribers(void)
{
    const struct slice labels = scene_labels(LIMIT_TOPIC_LABELS_BYTES);

    for (uint32_t t = 0; t < LIMIT_SUBSCRIPTIONS; t++) {
        const struct slice topic =
            scene_topic(scene_name("t", t), 0, (struct op_topic_subscribe){0});

        (void)scene_apply(
            REQUEST(TOPIC_LABEL, topic_label, .topic = topic, .labels = labels));
    }
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct slice queue = scene_queue(scene_name("q", i), "");

        for (uint32_t t = 0; t < LIMIT_SUBSCRIPTIONS; t++) {
            (void)scene_apply(REQUEST(TOPIC_SUBSCRIBE, topic_subscribe, .queue = queue,
                                      .topic = scene_name("t", t), .labels = labels));
        }
        scene_add(REQUEST(QUEUE_DELETE, queue_delete, .queue = queue, .force = true));
    }
}

static void purge_dead_letters(void)
{
    scene_dead_letters(slice_text("q"), LIMIT_FIRE);
    scene_scatter_both(slice_text("q"));
    scene_add(REQUEST(QUEUE_PURGE, queue_purge, .queue = slice_text("dead"),
                      .states = 1U << MESSAGE_READY));
}

static void purge_group(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "group_order=none");

    for (uint32_t sent = 0; sent < LIMIT_FIRE; sent += LIMIT_BATCH) {
        struct op_send_entry *entries =
            scene_messages(LIMIT_BATCH, (struct shape){.indexed = true});

        for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
            entries[i].group = slice_text("g");
        }
        (void)scene_apply(REQUEST(SEND, send, .queue = queue, .entries = entries,
                                  .count = LIMIT_BATCH));
    }
    scene_scatter_keys(queue);
    scene_add(REQUEST(QUEUE_PURGE_GROUP, queue_purge_group, .queue = queue,
                      .group = slice_text("g")));
}

static void purge_large_acked(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "retain_acked=3600000");

    (void)scene_send(queue, SCENE_LARGE_MESSAGES,
                     (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES});
    scene_settle(queue, SETTLE_ACK,
                 scene_lease(queue, SCENE_LARGE_MESSAGES, (struct op_receive){0}),
                 SCENE_LARGE_MESSAGES);
    scene_add(REQUEST(QUEUE_PURGE, queue_purge, .queue = queue,
                      .states = 1U << MESSAGE_ACKED));
}

static void pause_queues(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(PAUSE, pause, .queue = scene_queue(scene_name("q", i), ""),
                          .mode = PAUSE_BOTH, .reason = scene_filler(LIMIT_REASON)));
    }
}

/* Each group opens, and has a message with every index. */
static void resume_groups(void)
{
    const struct slice queue =
        scene_queue(slice_text("q"), "group_order=none fair=group");

    for (uint32_t i = 0; scene_has_room(); i++) {
        struct op_send_entry *entry =
            scene_messages(1, (struct shape){.indexed = true});
        struct op_settle_entry pause = {.delay = {true, 3600000}, .pause_group = true};
        struct slice name = queue;

        entry->group = scene_name("g", i);
        (void)scene_apply(
            REQUEST(SEND, send, .queue = queue, .entries = entry, .count = 1));
        pause.receipt = scene_apply(REQUEST(RECEIVE, receive, .queues = &name,
                                            .queue_count = 1, .max = 1))
                            ->receive.messages->receipt;
        (void)scene_apply(REQUEST(SETTLE, settle, .queue = queue,
                                  .kind = SETTLE_RELEASE, .entries = &pause,
                                  .count = 1));
        scene_add(REQUEST(QUEUE_RESUME_GROUP, queue_resume_group, .queue = queue,
                          .group = entry->group));
    }
}

static void create_many_queues(const char *settings)
{
    for (uint32_t i = 0; i + 1 < LIMIT_QUEUES; i++) {
        (void)scene_queue(scene_name("q", i), settings);
    }
}

/* These two features visit every queue. */
static void freeze_features(void)
{
    create_many_queues("");
    scene_add(REQUEST(FREEZE, freeze, .feature = slice_text("timers"),
                      .reason = scene_filler(FROZEN_REASON_BYTES)));
    scene_add(REQUEST(FREEZE, freeze, .feature = slice_text("sweep")));
}

/* Each queue whose dead letters go to the thawed one is visited. */
static void thaw_dead_letter_queue(void)
{
    const struct slice dead = scene_queue(slice_text("dead"), "");

    create_many_queues("dead_letter=dead");
    (void)scene_apply(REQUEST(FREEZE, freeze, .queue = dead));
    scene_add(REQUEST(THAW, thaw, .queue = dead));
}

/* The first FIRE after the deletion drops index entries. */
static void discard_frozen_queue(void)
{
    const struct slice queue = scene_queue(scene_name("q", 0), "");
    struct machine_queue found;

    (void)scene_send(queue, 4 * LIMIT_FIRE, (struct shape){.indexed = true});
    CHECK(machine_find_queue(scene.rig.machine, queue, &found) == HF_OK);
    (void)scene_apply(REQUEST(FREEZE, freeze, .queue = queue));
    (void)scene_apply(
        REQUEST(QUEUE_DELETE, queue_delete, .queue = queue, .force = true));
    scene_add_fire_numbers(&found.number, 1);
}

static void add_policies(const char *settings, uint32_t queues_max)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(POLICY_SET, policy_set, .existing = true,
                          .pattern = slowest_pattern(LIMIT_POLICIES + i),
                          .attributes = scene_settings(settings),
                          .queues_max = queues_max));
    }
}

static void policy_with_limit(void)
{
    for (uint32_t i = 0; i < LIMIT_QUEUES; i++) {
        (void)scene_queue(scene_long_name(i, LIMIT_QUEUE_NAME), "");
    }
    add_policies("lease=5000", LIMIT_QUEUES);
}

static void policy_among_policies(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        (void)scene_apply(REQUEST(QUEUE_CREATE, queue_create,
                                  .queue = scene_long_name(i, LIMIT_QUEUE_NAME),
                                  .labels = scene_labels(LIMIT_LABELS_BYTES)));
    }
    set_all_policies(LIMIT_POLICIES - 1, 0);
    add_policies("lease=5000", 0);
}

static void policy_on_labels(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        (void)scene_apply(REQUEST(QUEUE_CREATE, queue_create,
                                  .queue = scene_name("q", i),
                                  .labels = scene_labels(LIMIT_LABELS_BYTES)));
    }
    add_policies("lease=5000", 0);
}

/* A step ends after the queue that uses it up, so the third queue is the last. */
static void policy_on_groups(void)
{
    for (uint32_t i = 0; i < 4; i++) {
        (void)scene_send(scene_queue(scene_name("q", i), ""), i < 2 ? 1015 : LIMIT_FIRE,
                         (struct shape){.indexed = true});
    }
    add_policies("fair=group", 0);
}

static struct op_request push_target(uint32_t number)
{
    const char *url = arena_print(&scene.arena, "url=http://example.invalid/%.200s",
                                  (const char *)scene_filler(200).data);

    return *REQUEST(PUSH_SET, push_set,
                    .queue = scene_queue(scene_name("q", number), ""),
                    .attributes = scene_settings(url));
}

static void set_push_targets(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request set = push_target(i);

        scene_add(&set);
    }
}

static void remove_push_targets(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request set = push_target(i);

        (void)scene_apply(&set);
        scene_add(REQUEST(PUSH_REMOVE, push_remove, .queue = set.push_set.queue));
    }
}

static void hold_push_targets(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request set = push_target(i);
        const uint64_t version = scene_apply(&set)->push_set.version;

        scene_add(REQUEST(PUSH_CONTROL, push_control, .queue = set.push_set.queue,
                          .kind = PUSH_CONTROL_HOLD, .version = version, .count = 1,
                          .reason = scene_filler(LIMIT_REASON)));
    }
}

const struct scenario queue_scenarios[] = {
    {OP_QUEUE_CREATE, "100,000 queues, 256 policies with limits",
     create_under_policies},
    {OP_QUEUE_CREATE, "dead-letter queue of 100,000 queues", create_dead_letter_queue},
    {OP_QUEUE_SET, "1,024 groups, 256 policies", set_with_groups},
    {OP_QUEUE_DELETE, "256 subscriptions", delete_subscribers},
    {OP_QUEUE_PURGE, "dead letters", purge_dead_letters},
    {OP_QUEUE_PURGE, "large acked messages", purge_large_acked},
    {OP_QUEUE_PURGE_GROUP, "indexed messages", purge_group},
    {OP_PAUSE, "many queues", pause_queues},
    {OP_QUEUE_RESUME_GROUP, "many groups", resume_groups},
    {OP_FREEZE, "features, 100,000 queues", freeze_features},
    {OP_THAW, "the dead-letter queue of 100,000 queues", thaw_dead_letter_queue},
    {COMMAND_FIRE, "a deleted frozen queue", discard_frozen_queue},
    {OP_POLICY_SET, "a limit for 100,000 queues", policy_with_limit},
    {OP_POLICY_SET, "256 queues, 256 policies", policy_among_policies},
    {OP_POLICY_SET, "256 queues with labels", policy_on_labels},
    {OP_POLICY_SET, "queues with 1,024 groups", policy_on_groups},
    {OP_PUSH_SET, "many queues", set_push_targets},
    {OP_PUSH_REMOVE, "many queues", remove_push_targets},
    {OP_PUSH_CONTROL, "many queues", hold_push_targets},
    {0},
};
