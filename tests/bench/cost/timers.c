/* timers.c: scenarios for each thing that a FIRE does, for recurring rules, GRACE and LEVEL. */
#include "raftlog/level.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/frozen/excuse.h"
#include "tests/bench/cost/scene.h"

#define HOUR_MS  3600000
#define LONG_RUN 51200U

static const struct shape indexed = {.indexed = true};
static const struct shape large = {.body_bytes = LIMIT_MESSAGE_BYTES};

/* Lets time pass, and fires the queue "q0". */
static void fire_after(int64_t ms)
{
    scene.rig.now_ms += ms;
    scene_add_fire("q", 1);
}

static struct slice first_queue(const char *settings)
{
    (void)scene_queue(slice_text("dead"), "");
    return scene_queue(scene_name("q", 0), settings);
}

/* Fills the first queue with a step of indexed messages, and returns it. */
static struct slice scattered_queue(const char *settings)
{
    const struct slice queue = first_queue(settings);

    (void)scene_send(queue, LIMIT_FIRE, indexed);
    scene_scatter_both(queue);
    return queue;
}

static void expire_leases(void)
{
    const struct slice queue = scene_name("q", 0);

    scene_dead_letters(queue, LIMIT_FIRE);
    while (rig_stats(&scene.rig, "dead")->ready > 0) {
        (void)scene_apply(
            REQUEST(FAILED_RETRY, failed_retry, .queue = queue, .all = true));
    }
    (void)scene_apply(REQUEST(QUEUE_SET, queue_set, .queue = queue,
                              .attributes = scene_settings("max_failures=1")));
    (void)scene_lease(queue, LIMIT_FIRE, (struct op_receive){0});
    scene_scatter_both(queue);
    fire_after(HOUR_MS);
}

static void expire_large_leases(void)
{
    const struct slice queue = first_queue("lease_backoff=true");

    (void)scene_send(
        queue, SCENE_LARGE_MESSAGES,
        (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES, .own_retry = true});
    (void)scene_lease(queue, SCENE_LARGE_MESSAGES, (struct op_receive){0});
    fire_after(HOUR_MS);
}

static void expire_long_run(void)
{
    const struct slice queue = first_queue("");

    (void)scene_send(queue, LONG_RUN, (struct shape){0});
    (void)scene_lease(queue, LONG_RUN, (struct op_receive){.partitioned = true});
    fire_after(HOUR_MS);
}

static void release_scheduled(void)
{
    (void)scene_send(first_queue(""), LIMIT_FIRE,
                     (struct shape){.indexed = true, .delay_ms = 1000});
    fire_after(1000);
}

static void expire_by_ttl(void)
{
    (void)scattered_queue("dead_letter=dead on_expire=dead_letter");
    fire_after(SCENE_TTL_MS);
}

static void expire_by_retention(void)
{
    (void)scattered_queue("dead_letter=dead on_expire=dead_letter retention=60000");
    fire_after(HOUR_MS);
}

static void expire_large(void)
{
    (void)scene_send(first_queue("retention=60000"), SCENE_LARGE_MESSAGES, large);
    fire_after(HOUR_MS);
}

static void forget_large_acked(void)
{
    const struct slice queue = first_queue("retain_acked=60000");

    (void)scene_send(queue, SCENE_LARGE_MESSAGES, large);
    scene_settle(queue, SETTLE_ACK,
                 scene_lease(queue, SCENE_LARGE_MESSAGES, (struct op_receive){0}),
                 SCENE_LARGE_MESSAGES);
    fire_after(HOUR_MS);
}

static void sweep_purged(void)
{
    const struct slice queue = scattered_queue("");

    (void)scene_apply(REQUEST(QUEUE_PURGE, queue_purge, .queue = queue));
    fire_after(0);
}

static void forget_dedup_ids(void)
{
    (void)scene_send(first_queue("dedup_mode=until_done"), LIMIT_FIRE,
                     (struct shape){.indexed = true, .dedup = true});
    fire_after(HOUR_MS);
}

static void move_stranded(void)
{
    const struct slice dead = slice_text("dead");
    const struct slice queue = first_queue("dead_letter=dead on_group_dead=continue");

    (void)scene_apply(
        REQUEST(QUEUE_DELETE, queue_delete, .queue = dead, .force = true));
    (void)scene_send(queue, LIMIT_FIRE, indexed);
    scene_settle(queue, SETTLE_REJECT,
                 scene_lease(queue, LIMIT_FIRE, (struct op_receive){0}), LIMIT_FIRE);
    (void)scene_queue(dead, "");
    scene_scatter_both(queue);
    fire_after(0);
}

static void open_limited_groups(void)
{
    const struct slice queue = first_queue("group_rate=1 max_inflight_per_group=2");
    struct op_send_entry *entries = scene_messages(2, indexed);

    for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
        entries[0].group = entries[1].group = scene_long_name(i, LIMIT_GROUP);
        (void)scene_apply(
            REQUEST(SEND, send, .queue = queue, .entries = entries, .count = 2));
    }
    (void)scene_lease(queue, LIMIT_FIRE, (struct op_receive){0});
    fire_after(2000);
}

/* No message is a first delivery, so each review reads as many as it may. The third hold is the
 * first that lasts until a review. */
static void review_push_targets(void)
{
    uint64_t versions[8];

    for (uint32_t i = 0; i < 8; i++) {
        const struct slice queue = scene_queue(scene_name("q", i), "");
        const struct slice url = scene_settings("url=http://example.invalid/");

        (void)scene_send(queue, PROBE_SCAN, indexed);
        scene_settle(queue, SETTLE_RELEASE,
                     scene_lease(queue, PROBE_SCAN, (struct op_receive){0}),
                     PROBE_SCAN);
        versions[i] =
            scene_apply(REQUEST(PUSH_SET, push_set, .queue = queue, .attributes = url))
                ->push_set.version;
    }
    for (uint32_t hold = 0; hold < 3; hold++) {
        for (uint32_t i = 0; i < 8; i++) {
            (void)scene_apply(REQUEST(PUSH_CONTROL, push_control,
                                      .queue = scene_name("q", i),
                                      .kind = PUSH_CONTROL_HOLD, .version = versions[i],
                                      .count = 1, .has_id = hold > 0, .id.low = hold));
        }
        scene.rig.now_ms += 3000;
    }
    scene_add_fire("q", 8);
}

/* In each queue one message is due, and the retention looks at every priority. */
static void fire_many_queues(void)
{
    struct op_send_entry *entries =
        scene_messages(LIMIT_PRIORITY + 1, (struct shape){0});
    const int64_t begin_ms = scene.rig.now_ms;

    for (uint32_t i = 0; i < LIMIT_PRIORITY; i++) {
        entries[i].priority = i + 1;
    }
    for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
        (void)scene_send(scene_queue(scene_name("q", i), "retention=60000"), 1,
                         indexed);
    }
    scene.rig.now_ms += 1000;
    for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
        (void)scene_apply(REQUEST(SEND, send, .queue = scene_name("q", i),
                                  .entries = entries, .count = LIMIT_PRIORITY));
    }
    scene.rig.now_ms = begin_ms + 60000;
    scene_add_fire("q", LIMIT_FIRE);
}

/* ---- the timers of topics ---- */

static void collect_timers(void *ctx, const struct machine_queue *q)
{
    uint32_t *numbers = ctx;

    if (q->routes) {
        numbers[++numbers[0]] = q->number;
    }
}

static void route_timers(uint32_t topics, uint32_t subscribers,
                         struct op_topic_subscribe subscription, uint32_t each,
                         struct op_send_entry *message)
{
    uint32_t numbers[1 + LIMIT_FIRE] = {0}; /* Their count comes first. */

    message->delay = (struct optional_ms){true, 1000};
    for (uint32_t t = 0; t < topics; t++) {
        const struct slice topic =
            scene_topic(scene_name("t", t), subscribers, subscription);

        for (uint32_t i = 0; i < each; i++) {
            (void)scene_apply(REQUEST(PUBLISH, publish, .topic = topic,
                                      .entries = message, .count = 1,
                                      .route_when_due = true));
        }
    }
    scene.rig.now_ms += 1000;
    machine_each_queue(scene.rig.machine, collect_timers, numbers);
    scene_add_fire_numbers(numbers + 1, numbers[0]);
}

static void route_indexed(void)
{
    route_timers(1, LIMIT_SUBSCRIPTIONS, (struct op_topic_subscribe){0}, 8,
                 scene_messages(1, indexed));
}

static void route_large(void)
{
    route_timers(1, 1, (struct op_topic_subscribe){0}, SCENE_LARGE_MESSAGES,
                 scene_messages(1, large));
}

static void route_searched(uint32_t topics, uint32_t each)
{
    struct op_send_entry *message = scene_messages(1, (struct shape){0});

    message->attributes = scene_slowest_attributes(1);
    route_timers(
        topics, LIMIT_SUBSCRIPTIONS,
        (struct op_topic_subscribe){.where = scene_slowest_where(), .force = true},
        each, message);
}

static void route_searched_of_one_topic(void)
{
    route_searched(1, 32);
}

static void route_searched_of_many_topics(void)
{
    route_searched(12, 1);
}

/* ---- the timers that belong to no queue ---- */

static struct op_request rule(uint32_t number, const char *cron, uint32_t body_bytes)
{
    static const char zone[] = "\1\32\0\0\0\0\0\0CET-1CEST,M3.5.0,M10.5.0/3";
    struct op_send_entry *template = scene_messages(
        1, (struct shape){.body_bytes = body_bytes, .indexed = true, .key = "k"});

    template->keys = (struct slice){0};
    return *REQUEST(RECUR_SET, recur_set, .queue = scene_name("q", 0),
                    .key = scene_long_name(number, LIMIT_KEY), .template = template,
                    .cron = slice_text(cron), .zone = slice_text("Europe/Berlin"),
                    .zone_data = slice_of(zone, sizeof zone - 1),
                    .catch_up = CATCH_UP_ALL, .overlap = OVERLAP_ALLOW);
}

/* The 29th of February, every hour: the search goes through years, and begins again at each
 * change of the clock. */
#define RARE_CALENDAR "59 59 * 29 2 *"

static void set_rules(void)
{
    (void)first_queue("");
    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request old = rule(i, RARE_CALENDAR, LIMIT_TEMPLATE_BYTES);
        const struct op_request new = rule(i, RARE_CALENDAR, 0);

        scene.rig.now_ms = 1709251200000; /* 1 March 2024 */
        (void)scene_apply(&old);
        scene_add(&new);
    }
}

static void remove_rules(void)
{
    const struct slice queue = first_queue("");

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request set = rule(i, "@hourly", LIMIT_TEMPLATE_BYTES);

        (void)scene_apply(&set);
        scene_add(REQUEST(RECUR_REMOVE, recur_remove, .queue = queue,
                          .key = set.recur_set.key));
    }
}

static void run_rules(void)
{
    const struct slice queue = first_queue("");

    for (uint32_t i = 0; scene_has_room(); i++) {
        const struct op_request set = rule(i, "@hourly", LIMIT_TEMPLATE_BYTES);

        (void)scene_apply(&set);
        scene_add(
            REQUEST(RECUR_RUN, recur_run, .queue = queue, .key = set.recur_set.key));
    }
}

static void store_rules(uint32_t count, const char *cron, uint32_t body_bytes,
                        enum recur_catch_up catch_up)
{
    (void)first_queue("");
    for (uint32_t i = 0; i < count; i++) {
        struct op_request set = rule(i, cron, body_bytes);

        set.recur_set.catch_up = catch_up;
        (void)scene_apply(&set);
    }
}

static void make_up_firings(void)
{
    store_rules(2, "* * * * * *", LIMIT_TEMPLATE_BYTES, CATCH_UP_ALL);
    scene.rig.now_ms += HOUR_MS;
    scene_add_chores();
}

static void skip_firings(void)
{
    store_rules(LIMIT_FIRE, "* * * * * *", 0, CATCH_UP_ONE);
    scene.rig.now_ms += HOUR_MS;
    scene_add_chores();
}

static void fire_rare_rules(void)
{
    scene.rig.now_ms =
        1709247590000; /* Ten seconds before March 2024 began in Berlin. */
    store_rules(LIMIT_FIRE, RARE_CALENDAR, 0, CATCH_UP_ALL);
    scene.rig.now_ms += 10000;
    scene_add_chores();
}

static void redrive_dead_letters(void)
{
    scene_dead_letters(slice_text("q"), LIMIT_FIRE);
    scene_scatter_both(slice_text("q"));
    (void)scene_apply(
        REQUEST(REDRIVE_START, redrive_start, .queue = slice_text("dead")));
    scene_add_chores();
}

static void redrive_rules(void)
{
    store_rules(LIMIT_BATCH, "@yearly", LIMIT_TEMPLATE_BYTES, CATCH_UP_ALL);
    (void)scene_apply(REQUEST(REDRIVE_START, redrive_start, .queue = scene_name("q", 0),
                              .target = scene_queue(slice_text("to"), ""),
                              .whole = true));
    scene_add_chores();
}

static void forget_producer_sessions(void)
{
    for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
        (void)scene_apply(REQUEST(SESSION_OPEN, session_open,
                                  .session = scene_long_name(i, SESSION_ID_BYTES)));
    }
    scene.rig.now_ms += LIMIT_SESSION_IDLE_MS;
    scene_add_chores();
}

/* Each receive leaves a consumer session, an attempt and a tombstone. */
static void forget_receives(void)
{
    const struct slice queue = first_queue("");

    (void)scene_send(queue, LIMIT_FIRE / 2, (struct shape){0});
    for (uint32_t i = 0; i < LIMIT_FIRE / 2; i++) {
        const struct slice id = scene_long_name(i, SESSION_ID_BYTES);

        scene_settle(
            queue, SETTLE_ACK,
            scene_lease(queue, 1, (struct op_receive){.session = id, .attempt = id}),
            1);
    }
    scene.rig.now_ms += LIMIT_CONSUMER_IDLE_MS;
    scene_add_chores();
}

/* A run returns, a queue displaces and bodies are deleted, each with the FIRE's whole limit. */
static void continue_deferred_work(void)
{
    const struct slice run = scene_queue(slice_text("run"), "");
    const struct slice bodies = scene_queue(slice_text("bodies"), "");
    const struct slice full = scene_queue(
        slice_text("full"), "max_messages=8192 max_bytes=1 on_full=delete_oldest");
    const struct shape last = {.body_bytes = 1};

    (void)scene_send(run, 4 * ALLOWANCE_UNITS,
                     (struct shape){.indexed = true, .ungrouped = true});
    scene_settle(
        run, SETTLE_FAIL,
        scene_lease(run, 4 * ALLOWANCE_UNITS, (struct op_receive){.partitioned = true}),
        1);
    (void)scene_send(bodies, SCENE_LARGE_MESSAGES / 2, large);
    scene_settle(bodies, SETTLE_ACK,
                 scene_lease(bodies, SCENE_LARGE_MESSAGES / 2, (struct op_receive){0}),
                 SCENE_LARGE_MESSAGES / 2);
    (void)scene_send(full, 8191, indexed);
    (void)scene_send(full, 2, last);
    scene_add_chores();
}

/* ---- the other commands of the leader ---- */

static void begin_grace(void)
{
    uint8_t body[8];

    command_pack_grace(scene.rig.now_ms + LIMIT_GRACE_MS, body);
    scene_add_command(COMMAND_GRACE, slice_of(body, sizeof body), 1);
}

static void excuse_leases(void)
{
    uint8_t body[EXCUSE_BODY_BYTES];

    rig_level(&scene.rig, LEVEL_HIGHEST);
    bytes_put_i64(body, scene.rig.now_ms);
    scene_add_command(COMMAND_EXCUSE, slice_of(body, sizeof body), 1);
}

/* The queues are from before the index by age, so each of them gets a timer. */
static void raise_level(void)
{
    const uint32_t level = machine_level(scene.rig.machine);
    uint8_t body[4];

    rig_done(&scene.rig);
    scene_open(LEVEL_LOWEST);
    for (uint32_t i = 0; i < LIMIT_QUEUES; i++) {
        (void)scene_send(scene_queue(scene_name("q", i), ""), 1, (struct shape){0});
    }
    command_pack_level(level, body);
    scene_add_command(COMMAND_LEVEL, slice_of(body, sizeof body), 1);
}

const struct scenario timer_scenarios[] = {
    {COMMAND_FIRE, "leases of dead letters", expire_leases},
    {COMMAND_FIRE, "leases of large messages with a retry policy", expire_large_leases},
    {COMMAND_FIRE, "leases of a run of 51,200", expire_long_run},
    {COMMAND_FIRE, "scheduled messages", release_scheduled},
    {COMMAND_FIRE, "ttl", expire_by_ttl},
    {COMMAND_FIRE, "retention", expire_by_retention},
    {COMMAND_FIRE, "retention of large messages", expire_large},
    {COMMAND_FIRE, "retention of large acked messages", forget_large_acked},
    {COMMAND_FIRE, "purged messages", sweep_purged},
    {COMMAND_FIRE, "dedup ids", forget_dedup_ids},
    {COMMAND_FIRE, "stranded dead letters", move_stranded},
    {COMMAND_FIRE, "group rates", open_limited_groups},
    {COMMAND_FIRE, "circuit breakers", review_push_targets},
    {COMMAND_FIRE, "1,024 queues", fire_many_queues},
    {COMMAND_FIRE, "timers with keys and groups", route_indexed},
    {COMMAND_FIRE, "large timers", route_large},
    {COMMAND_FIRE, "timers, slow filter expressions", route_searched_of_one_topic,
     HF_OK, SCENE_FILTERS_LIMIT},
    {COMMAND_FIRE, "timers of many topics, slow filter expressions",
     route_searched_of_many_topics, HF_OK, SCENE_FILTERS_LIMIT},
    {COMMAND_FIRE, "rules: missed firings of 32 KiB", make_up_firings},
    {COMMAND_FIRE, "rules: skipped firings", skip_firings},
    {COMMAND_FIRE, "rules: rare dates", fire_rare_rules},
    {COMMAND_FIRE, "redrive of dead letters", redrive_dead_letters},
    {COMMAND_FIRE, "redrive of rules", redrive_rules},
    {COMMAND_FIRE, "producer sessions", forget_producer_sessions},
    {COMMAND_FIRE, "consumer sessions, attempts and tombstones", forget_receives},
    {COMMAND_FIRE, "deferred work of each kind", continue_deferred_work},
    {OP_RECUR_SET, "rare dates", set_rules},
    {OP_RECUR_REMOVE, "large templates", remove_rules},
    {OP_RECUR_RUN, "large templates", run_rules},
    {COMMAND_GRACE, "one", begin_grace},
    {COMMAND_EXCUSE, "one", excuse_leases},
    {COMMAND_LEVEL, "100,000 queues", raise_level},
    {0},
};
