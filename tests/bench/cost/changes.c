/* changes.c: scenarios for the commands that change or remove stored messages without a lease,
 * and for transactions. */
#include "tests/bench/cost/scene.h"

#define KEYED_CANCELS (LIMIT_FIRE / LIMIT_BATCH) /* That one transaction may have. */

static void kick_behind_purged(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, 8 * LIMIT_FIRE,
                     (struct shape){.indexed = true, .parked = true});
    (void)scene_apply(REQUEST(QUEUE_PURGE, queue_purge, .queue = queue));
    while (scene_has_room()) {
        scene_add(REQUEST(KICK, kick, .queue = queue, .count = 1));
    }
}

static void kick_indexed(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "on_group_dead=continue");

    (void)scene_send(queue, LIMIT_FIRE,
                     (struct shape){.indexed = true, .parked = true});
    scene_add(REQUEST(KICK, kick, .queue = queue, .count = LIMIT_FIRE));
}

static struct slice large_with_key(uint32_t count)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, count,
                     (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES,
                                    .key = "k",
                                    .delay_ms = 60000});
    return queue;
}

static void cancel_large(void)
{
    scene_add(REQUEST(MODIFY, modify, .queue = large_with_key(SCENE_LARGE_MESSAGES),
                      .kind = MODIFY_CANCEL, .key = slice_text("k")));
}

static void cancel_indexed(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");

    (void)scene_send(queue, LIMIT_ENTRY_RECORDS,
                     (struct shape){.indexed = true, .key = "k"});
    scene_scatter_keys(queue);
    while (scene_has_room()) {
        scene_add(REQUEST(MODIFY, modify, .queue = queue, .kind = MODIFY_CANCEL,
                          .key = slice_text("k"), .include_ready = true));
    }
}

static struct op_tx_item cancel_item(struct slice queue, struct op_cancel cancel)
{
    struct op_cancel *kept = scene_array(1, sizeof *kept);

    *kept = cancel;
    return (struct op_tx_item){.queue = queue, .kind = TX_CANCEL, .cancel = kept};
}

static void tx_too_large(void)
{
    struct op_tx_item item = cancel_item(large_with_key(LIMIT_BATCH),
                                         (struct op_cancel){.key = slice_text("k")});

    /* More would only repeat it, and take minutes at level 6. */
    for (uint32_t i = 0; i < KEYED_CANCELS; i++) {
        scene_add(REQUEST(TX, tx, .items = &item, .count = 1));
    }
}

/* The last item is refused, so the others are done and taken back. */
static void add_refused_tx(struct op_tx_item *items, uint32_t count)
{
    items[count] = cancel_item(
        items[0].queue, (struct op_cancel){.has_id = true, .id.low = UINT32_MAX});
    while (scene_has_room()) {
        scene_add(REQUEST(TX, tx, .items = items, .count = count + 1));
    }
}

static void tx_refused_large(void)
{
    const uint32_t count = LIMIT_TX_BYTES / LIMIT_MESSAGE_BYTES - 1;
    const struct slice queue = scene_queue(slice_text("q"), "");
    const struct message_id *ids = scene_send(
        queue, count,
        (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES, .delay_ms = 60000});
    struct op_tx_item *items = scene_array(count + 1, sizeof *items);

    for (uint32_t i = 0; i < count; i++) {
        items[i] = cancel_item(queue, (struct op_cancel){.has_id = true, .id = ids[i]});
    }
    add_refused_tx(items, count);
}

/* Bodies of this size are part of their message's record. */
static void tx_refused_keyed(uint32_t body_bytes, uint32_t each)
{
    struct op_tx_item items[KEYED_CANCELS + 1];

    for (uint32_t i = 0; i < KEYED_CANCELS; i++) {
        const struct slice queue = scene_queue(scene_name("q", i), "");

        (void)scene_send(
            queue, each,
            (struct shape){.body_bytes = body_bytes, .indexed = true, .key = "k"});
        items[i] = cancel_item(
            queue, (struct op_cancel){.key = slice_text("k"), .include_ready = true});
    }
    add_refused_tx(items, KEYED_CANCELS);
}

static void tx_refused_indexed(void)
{
    tx_refused_keyed(0, LIMIT_BATCH);
}

static void tx_refused_uncut(void)
{
    tx_refused_keyed(60000, 120);
}

/* Each item revokes the last lease that a search finds. */
static void tx_revokes(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");
    const struct message_id *ids = scene_send(queue, LOOKUP_LEASES, (struct shape){0});
    struct op_tx_item *items = scene_array(LIMIT_BATCH, sizeof *items);

    (void)scene_lease(queue, LOOKUP_LEASES, (struct op_receive){0});
    for (uint32_t i = 0; i < LIMIT_BATCH - 1; i++) {
        items[i] =
            cancel_item(queue, (struct op_cancel){.has_id = true,
                                                  .id = ids[LOOKUP_LEASES - 1 - i],
                                                  .revoke = true});
    }
    add_refused_tx(items, LIMIT_BATCH - 1);
}

static void replay_indexed(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "retain_acked=3600000");

    (void)scene_send(queue, LIMIT_FIRE, (struct shape){.indexed = true});
    scene_settle(queue, SETTLE_ACK,
                 scene_lease(queue, LIMIT_FIRE, (struct op_receive){0}), LIMIT_FIRE);
    scene_scatter_keys(queue);
    scene_add(REQUEST(REPLAY, replay, .queue = queue, .from = {true, 0}));
}

static void retry_dead_letters(void)
{
    scene_dead_letters(slice_text("q"), LIMIT_FIRE);
    scene_scatter_both(slice_text("q"));
    scene_add(
        REQUEST(FAILED_RETRY, failed_retry, .queue = slice_text("q"), .all = true));
}

/* Each takes its dedup id again. */
static void retry_unique_jobs(void)
{
    const struct slice queue = slice_text("q");

    (void)scene_queue(slice_text("dead"), "");
    (void)scene_queue(queue,
                      "dead_letter=dead on_group_dead=continue dedup_mode=until_done "
                      "dedup_scope=group");
    (void)scene_send(
        queue, LIMIT_FIRE,
        (struct shape){.indexed = true, .dedup = true, .body_bytes = 70000});
    scene_settle(queue, SETTLE_REJECT,
                 scene_lease(queue, LIMIT_FIRE, (struct op_receive){0}), LIMIT_FIRE);
    scene.rig.now_ms += 600000;
    (void)rig_fire_due(&scene.rig); /* The queue forgets the ids. */
    scene_scatter_both(queue);
    scene_add(REQUEST(FAILED_RETRY, failed_retry, .queue = queue, .all = true));
}

/* The errors are just short enough for a step to visit all messages, and are masked to be compared. */
static void change_retries(enum retrying_action kind, bool are_due)
{
    const struct slice queue = scene_queue(slice_text("q"), "");
    struct op_settle_entry *entries;

    (void)scene_send(queue, LIMIT_FIRE, (struct shape){.indexed = true});
    entries = scene_lease(queue, LIMIT_FIRE, (struct op_receive){0});
    for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
        entries[i].delay = (struct optional_ms){true, are_due ? 0 : 3600000};
        entries[i].reason = scene_filler(400);
    }
    scene_settle(queue, SETTLE_FAIL, entries, LIMIT_FIRE);
    scene_scatter_keys(queue);
    scene_add(REQUEST(RETRYING_CHANGE, retrying_change, .queue = queue, .kind = kind,
                      .include_ready = are_due, .last_error = scene_filler(400)));
}

static void retry_now(void)
{
    change_retries(RETRYING_RETRY, false);
}

static void delete_retries(void)
{
    change_retries(RETRYING_DELETE, false);
}

static void park_due_retries(void)
{
    change_retries(RETRYING_PARK, true);
}

static void delete_dead_letters(void)
{
    scene_dead_letters(slice_text("q"), LIMIT_FIRE);
    scene_scatter_both(slice_text("q"));
    scene_add(
        REQUEST(FAILED_DELETE, failed_delete, .queue = slice_text("q"), .all = true));
}

static void delete_large_by_id(void)
{
    const struct slice queue = scene_queue(slice_text("q"), "");
    const struct message_id *ids =
        scene_send(queue, SCENE_LARGE_MESSAGES,
                   (struct shape){.body_bytes = LIMIT_MESSAGE_BYTES, .parked = true});
    struct op_failed_entry entries[SCENE_LARGE_MESSAGES];

    for (uint32_t i = 0; i < SCENE_LARGE_MESSAGES; i++) {
        entries[i] = (struct op_failed_entry){.has_id = true, .id = ids[i]};
    }
    scene_add(REQUEST(FAILED_DELETE, failed_delete, .queue = queue, .entries = entries,
                      .count = SCENE_LARGE_MESSAGES));
}

/* As many cancelled redrives as the cluster remembers, each with the longest filter. */
static struct op_request remember_redrives(void)
{
    uint32_t tags;
    const struct op_request start = *REQUEST(
        REDRIVE_START, redrive_start, .queue = scene_queue(slice_text("q"), ""),
        .target = scene_queue(slice_text("to"), ""),
        .filter = scene_longest_filter(&tags));

    for (uint64_t number = 1; number <= LIMIT_REDRIVES; number++) {
        (void)scene_apply(&start);
        (void)scene_apply(REQUEST(REDRIVE_CONTROL, redrive_control, .redrive = number,
                                  .kind = REDRIVE_CANCEL));
    }
    return start;
}

static void start_redrives(void)
{
    const struct op_request start = remember_redrives();

    while (scene_has_room()) {
        scene_add(&start);
    }
}

static void pause_redrives(void)
{
    const struct op_request start = remember_redrives();

    while (scene_has_room()) {
        const uint64_t number = scene_apply(&start)->redrive_list.redrives[0].redrive;

        scene_add(REQUEST(REDRIVE_CONTROL, redrive_control, .redrive = number,
                          .kind = REDRIVE_PAUSE));
    }
}

const struct scenario change_scenarios[] = {
    {OP_KICK, "behind purged messages", kick_behind_purged},
    {OP_KICK, "keys and groups", kick_indexed},
    {OP_MODIFY, "cancels large messages", cancel_large},
    {OP_MODIFY, "cancels keys and groups", cancel_indexed},
    {OP_TX, "too large: 256 messages of 4 MiB", tx_too_large, HF_E_TOO_LARGE},
    {OP_TX, "refused after 7 messages of 4 MiB", tx_refused_large,
     HF_E_MESSAGE_NOT_FOUND},
    {OP_TX, "refused after 480 messages of 60 KB", tx_refused_uncut,
     HF_E_MESSAGE_NOT_FOUND},
    {OP_TX, "refused after 1,024 messages with keys", tx_refused_indexed,
     HF_E_MESSAGE_NOT_FOUND},
    {OP_TX, "refused after 255 revokes by id", tx_revokes, HF_E_MESSAGE_NOT_FOUND},
    {OP_REPLAY, "keys and groups", replay_indexed},
    {OP_FAILED_RETRY, "dead letters", retry_dead_letters},
    {OP_FAILED_RETRY, "unique jobs", retry_unique_jobs},
    {OP_RETRYING_CHANGE, "retry by error", retry_now},
    {OP_RETRYING_CHANGE, "delete by error", delete_retries},
    {OP_RETRYING_CHANGE, "park ready ones by error", park_due_retries},
    {OP_FAILED_DELETE, "dead letters", delete_dead_letters},
    {OP_FAILED_DELETE, "large messages by id", delete_large_by_id},
    {OP_REDRIVE_START, "256 earlier redrives", start_redrives},
    {OP_REDRIVE_CONTROL, "many redrives", pause_redrives},
    {0},
};
