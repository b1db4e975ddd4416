/* scene.c: see scene.h. */
#include "tests/bench/cost/scene.h"

#include "proto/check.h"
#include "proto/pack.h"
#include "raftlog/machine/merged.h"

#include <stdio.h>
#include <stdlib.h>

#define OTHER_ATTRIBUTE_BYTES 384U /* Room for the rest of a searched message. */
#define SUFFIX_BYTES          16U /* What scene_topic may add to a filter expression. */

struct scene scene;

static void must_succeed(const struct op_error *error, enum op_code op)
{
    if (error->status != HF_OK) {
        (void)fprintf(stderr, "%s: %s: %.*s\n", op_name(op), status_name(error->status),
                      (int)error->message.len, (const char *)error->message.data);
        rig_remove_dir(scene.rig.dir);
        exit(EXIT_FAILURE);
    }
}

/* ---- the entry ---- */

void scene_open(uint32_t level)
{
    arena_init(&scene.arena, 1U << 30);
    rig_open_at(&scene.rig, LEVEL_LOWEST);
    scene.rig.config.run_records = 0; /* As on a node. */
    rig_reopen(&scene.rig);
    rig_level(&scene.rig, level);
}

bool scene_has_room(void)
{
    return scene.entry.count == 0 ||
           (!scene.is_full && entry_has_room(&scene.entry, scene.records,
                                             scene.last_bytes, scene.last_records));
}

void scene_add_command(uint8_t type, struct slice body, uint32_t records)
{
    const struct command command = {.type = type,
                                    .random = scene.entry.count,
                                    .actor = scene_filler(LIMIT_ACTOR),
                                    .body = body};

    scene.last_records = records > 0 ? records : 1;
    scene.last_bytes = command_bytes(&command);
    scene.is_full = !scene_has_room();
    if (!scene.is_full) {
        CHECK(entry_add(&scene.entry, &command) == HF_OK);
        scene.records += scene.last_records;
    }
}

void scene_add(const struct op_request *request)
{
    struct op_buffer fields = {0};
    struct op_request decoded;
    struct op_error error = {0};

    CHECK(op_encode_fields(request, &fields) == HF_OK);
    (void)op_decode_fields(slice_of(fields.data, fields.len), request->op, &scene.arena,
                           &decoded, &error);
    must_succeed(&error, request->op);
    decoded.op = request->op;
    const uint32_t requests = merged_count(&decoded);
    const uint32_t factor =
        requests > 1 && decoded.op == OP_RECEIVE ? MERGED_RECEIVE_RECORDS : 1;

    merged_first(&decoded);
    if (scene.entry.count == 0) {
        scene.worst = worst_case_of_request(&decoded);
    }
    scene_add_command((uint8_t)request->op, slice_of(fields.data, fields.len),
                      requests * factor * machine_records(scene.rig.machine, &decoded));
    op_buffer_done(&fields);
}

/* The leader cannot know how much is due in a queue, so its first FIRE weighs 1. */
void scene_add_settles(struct slice queue, enum settle_kind kind,
                       struct op_settle_entry *entries, uint32_t count, uint32_t each,
                       bool is_merged)
{
    for (uint32_t i = 0; i < count; i++) {
        entries[i].reason = (struct slice){0};
    }
    for (uint32_t i = 0; i < count && scene_has_room(); i += each) {
        scene_add(REQUEST(SETTLE, settle, .queue = queue, .kind = kind,
                          .merged = is_merged, .entries = entries + i, .count = each));
    }
}

void scene_add_fire_numbers(const uint32_t *numbers, uint32_t count)
{
    uint8_t body[COMMAND_FIRE_BYTES(LIMIT_FIRE)];
    const size_t len = command_pack_fire(LIMIT_FIRE, numbers, count, body, sizeof body);

    scene.worst = worst_case_of_fire(LIMIT_FIRE, count);
    scene_add_command(COMMAND_FIRE, slice_of(body, len), count);
}

void scene_add_fire(const char *prefix, uint32_t count)
{
    uint32_t numbers[LIMIT_FIRE];

    CHECK(count <= LIMIT_FIRE);
    for (uint32_t i = 0; i < count; i++) {
        struct machine_queue q;

        CHECK(machine_find_queue(scene.rig.machine, scene_name(prefix, i), &q) ==
              HF_OK);
        numbers[i] = q.number;
    }
    scene_add_fire_numbers(numbers, count);
}

void scene_add_chores(void)
{
    scene_add_fire_numbers(&(uint32_t){0}, 1);
}

/* ---- values ---- */

void *scene_array(size_t count, size_t size)
{
    void *array = arena_get(&scene.arena, count * size);

    CHECK(array != NULL);
    return array;
}

struct slice scene_keep(struct op_buffer *buffer)
{
    const struct slice kept = slice_of(
        memcpy(scene_array(buffer->len, 1), buffer->data, buffer->len), buffer->len);

    op_buffer_done(buffer);
    return kept;
}

struct slice scene_name(const char *prefix, uint32_t number)
{
    return slice_text(arena_print(&scene.arena, "%s%u", prefix, number));
}

struct slice scene_long_name(uint32_t number, uint32_t bytes)
{
    return slice_text(arena_print(&scene.arena, "%.*s%08x", (int)bytes - 8,
                                  (const char *)scene_filler(bytes).data, number));
}

struct slice scene_filler(uint32_t bytes)
{
    static uint8_t letters[LIMIT_MESSAGE_BYTES];

    CHECK(bytes <= sizeof letters);
    if (letters[0] == 0) {
        memset(letters, 'a', sizeof letters);
    }
    return slice_of(letters, bytes);
}

struct slice scene_settings(const char *text)
{
    struct op_buffer map = {0};
    uint32_t count = 0;
    char name[64];
    char value[256];
    int used;

    for (const char *at = text; *at != '\0'; at++) {
        count += *at == '=';
    }
    pack_map(&map, count);
    for (; sscanf(text, " %63[^=]=%255s%n", name, value, &used) == 2; text += used) {
        char *end;
        const long long number = strtoll(value, &end, 10);

        pack_text(&map, slice_text(name));
        if (*end == '\0') {
            pack_int(&map, number);
        } else if (strcmp(value, "true") == 0 || strcmp(value, "false") == 0) {
            pack_bool(&map, value[0] == 't');
        } else {
            pack_text(&map, slice_text(value));
        }
    }
    return scene_keep(&map);
}

struct slice scene_labels(uint32_t bytes)
{
    struct op_buffer map = {0};

    pack_map(&map, LIMIT_LABELS);
    for (uint32_t i = 0; i < LIMIT_LABELS; i++) {
        pack_text(&map, scene_name("label", i));
        pack_text(&map, scene_long_name(scene.serial++, bytes / LIMIT_LABELS - 12));
    }
    return scene_keep(&map);
}

struct slice scene_tag(uint32_t number)
{
    return slice_text(
        arena_print(&scene.arena, "%c%c", 'a' + number / 26, 'a' + number % 26));
}

struct slice scene_longest_filter(uint32_t *tags)
{
    struct op_buffer text = {0};

    for (*tags = 0; text.len + 4 <= LIMIT_FILTER; ++*tags) {
        op_buffer_append(&text, "||", *tags > 0 ? 2 : 0);
        op_buffer_append(&text, scene_tag(*tags).data, 2);
    }
    return scene_keep(&text);
}

static struct slice keys_of(struct shape shape)
{
    const uint32_t count = shape.indexed ? LIMIT_KEYS : shape.key != NULL;
    struct op_buffer keys = {0};

    if (count == 0) {
        return (struct slice){0};
    }
    pack_array(&keys, count);
    for (uint32_t i = 0; i < count; i++) {
        /* The product scatters the keys over their index. */
        pack_text(&keys,
                  i == 0 && shape.key != NULL
                      ? slice_text(shape.key)
                      : scene_long_name(scene.serial++ * 2654435761U, LIMIT_KEY));
    }
    return scene_keep(&keys);
}

struct op_send_entry *scene_messages(uint32_t count, struct shape shape)
{
    struct op_send_entry *entries = scene_array(count, sizeof *entries);

    for (struct op_send_entry *e = entries; e < entries + count; e++) {
        e->body = scene_filler(shape.body_bytes);
        e->keys = keys_of(shape);
        e->delay = (struct optional_ms){shape.delay_ms != 0, shape.delay_ms};
        if (shape.indexed) {
            e->tag = scene_long_name(scene.serial++, LIMIT_TAG);
            e->ttl = (struct optional_ms){true, SCENE_TTL_MS};
        }
        if (shape.indexed && !shape.ungrouped) {
            e->group = scene_long_name(scene.serial++, LIMIT_GROUP);
        }
        if (shape.dedup) {
            e->dedup_id = scene_long_name(scene.serial++, LIMIT_DEDUP_ID);
        }
        if (shape.own_retry) {
            e->retry = scene_settings("initial=5000");
        }
    }
    return entries;
}

/* ---- stored data ---- */

struct op_reply *scene_apply(const struct op_request *request)
{
    struct op_reply *reply;

    rig_fresh(&scene.rig);
    reply = rig_apply(&scene.rig, request);
    must_succeed(&reply->error, request->op);
    return reply;
}

struct slice scene_queue(struct slice name, const char *settings)
{
    const char *all = arena_print(&scene.arena, "max_message_bytes=%u %s",
                                  LIMIT_MESSAGE_BYTES, settings);

    (void)scene_apply(REQUEST(QUEUE_CREATE, queue_create, .queue = name,
                              .attributes = scene_settings(all)));
    return name;
}

static uint32_t smaller(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

struct message_id *scene_send(struct slice queue, uint32_t count, struct shape shape)
{
    const uint32_t fitting = LIMIT_BATCH_BYTES / (shape.body_bytes + 1);
    const uint32_t batch = fitting > 0 ? smaller(fitting, LIMIT_BATCH) : 1;
    struct message_id *ids = scene_array(count, sizeof *ids);

    for (uint32_t sent = 0; sent < count;) {
        const uint32_t n = smaller(batch, count - sent);
        const struct op_reply *reply = scene_apply(
            REQUEST(SEND, send, .queue = queue, .count = n,
                    .entries = scene_messages(n, shape), .park = shape.parked));

        for (uint32_t i = 0; i < n; i++) {
            must_succeed(&reply->send.results[i].error, OP_SEND);
            ids[sent++] = reply->send.results[i].id;
        }
    }
    return ids;
}

void scene_scatter_keys(struct slice queue)
{
    (void)scene_send(queue, 16 * LIMIT_FIRE, (struct shape){.indexed = true});
}

struct op_settle_entry *scene_lease(struct slice queue, uint32_t count,
                                    struct op_receive receive)
{
    struct op_settle_entry *entries = scene_array(count, sizeof *entries);
    struct op_request request = {.op = OP_RECEIVE, .receive = receive};

    request.receive.queues = &queue;
    request.receive.queue_count = 1;
    for (uint32_t leased = 0; leased < count;) {
        const struct op_receive_reply *reply;

        request.receive.max = smaller(LIMIT_BATCH, count - leased);
        reply = &scene_apply(&request)->receive;
        CHECK(reply->count > 0);
        for (uint32_t i = 0; i < reply->count; i++) {
            const struct slice receipt = reply->messages[i].receipt;

            entries[leased].receipt = slice_of(
                arena_copy(&scene.arena, receipt.data, receipt.len), receipt.len);
            entries[leased++].reason = scene_filler(LIMIT_ERROR);
        }
        if (receive.partitioned) {
            request.receive.receipt = entries[leased - 1].receipt;
        }
    }
    return entries;
}

void scene_settle(struct slice queue, enum settle_kind kind,
                  struct op_settle_entry *entries, uint32_t count)
{
    for (uint32_t i = 0; kind == SETTLE_ACK && i < count; i++) {
        entries[i].reason = (struct slice){0};
    }
    for (uint32_t done = 0; done < count; done += LIMIT_BATCH) {
        const struct op_reply *reply = scene_apply(REQUEST(
            SETTLE, settle, .queue = queue, .kind = kind, .entries = entries + done,
            .count = smaller(LIMIT_BATCH, count - done)));

        must_succeed(&reply->settle.results[0].error, OP_SETTLE);
    }
}

void scene_dead_letters(struct slice queue, uint32_t count)
{
    (void)scene_queue(slice_text("dead"), "");
    (void)scene_queue(queue, "dead_letter=dead on_group_dead=continue");
    (void)scene_send(queue, count, (struct shape){.indexed = true});
    for (uint32_t round = 0; round < LIMIT_DEAD_LETTERS; round++) {
        while (round > 0 && rig_stats(&scene.rig, "dead")->ready > 0) {
            (void)scene_apply(
                REQUEST(FAILED_RETRY, failed_retry, .queue = queue, .all = true));
        }
        scene_settle(queue, SETTLE_REJECT,
                     scene_lease(queue, count, (struct op_receive){0}), count);
    }
}

struct op_settle_entry *scene_lease_dead_letters(void)
{
    const struct slice dead = slice_text("dead");

    scene_dead_letters(slice_text("q"), LIMIT_ENTRY_RECORDS);
    scene_scatter_keys(dead);
    scene_scatter_keys(scene_queue(slice_text("last"), ""));
    (void)scene_apply(REQUEST(
        QUEUE_SET, queue_set, .queue = dead,
        .attributes = scene_settings("dead_letter=last on_group_dead=continue")));
    return scene_lease(dead, LIMIT_ENTRY_RECORDS, (struct op_receive){0});
}

void scene_scatter_both(struct slice queue)
{
    scene_scatter_keys(queue);
    scene_scatter_keys(slice_text("dead"));
}

struct slice scene_topic(struct slice name, uint32_t count,
                         struct op_topic_subscribe subscription)
{
    struct op_request request = {.op = OP_TOPIC_SUBSCRIBE,
                                 .topic_subscribe = subscription};

    (void)scene_apply(REQUEST(TOPIC_CREATE, topic_create, .topic = name));
    request.topic_subscribe.topic = name;
    for (uint32_t i = 0; i < count; i++) {
        request.topic_subscribe.queue =
            scene_queue(scene_name("subscriber", scene.serial++), "");
        if (subscription.where.data != NULL) {
            request.topic_subscribe.where = slice_text(
                arena_print(&scene.arena, "%.*s OR n=%u", (int)subscription.where.len,
                            (const char *)subscription.where.data, scene.serial));
        }
        (void)scene_apply(&request);
    }
    return name;
}

/* One search, and then as many lookups of a name as fit. Together they stay just within
 * LIMIT_WHERE_SEARCHED. More searches would be cheaper, because they share the value's index. */
struct slice scene_slowest_where(void)
{
    const struct slice start = slice_text("a CONTAINS 'abcab' OR n<n");
    const struct slice end = slice_text(" AND FALSE");
    struct op_buffer text = {0};

    op_buffer_append(&text, start.data, start.len);
    while (text.len + 2 + end.len + SUFFIX_BYTES < LIMIT_WHERE) {
        op_buffer_append(&text, "=n", 2);
    }
    op_buffer_append(&text, end.data, end.len);
    return scene_keep(&text);
}

/* Two letters in random order are slow to scan, and slow to index. */
static struct slice slowest_value(uint32_t bytes)
{
    uint8_t *value = scene_array(bytes, 1);
    uint64_t random = scene.serial++;

    for (uint32_t i = 0; i < bytes; i++) {
        random = random * 6364136223846793005U + 1442695040888963407U;
        value[i] = (uint8_t)('a' + (random >> 63));
    }
    return slice_of(value, bytes);
}

struct slice scene_slowest_attributes(uint32_t messages)
{
    const uint32_t room = LIMIT_BATCH_BYTES / messages - OTHER_ATTRIBUTE_BYTES;
    const uint32_t searchable = LIMIT_WHERE_SEARCHED - SUFFIX_BYTES;
    struct op_buffer map = {0};

    pack_map(&map, LIMIT_ATTRIBUTES);
    pack_text(&map, slice_text("a"));
    pack_text(&map, slowest_value(room < searchable ? room : searchable));
    pack_text(&map, slice_text("n"));
    pack_int(&map, 0);
    /* A publish may have to route the message again without this attribute. */
    pack_text(&map, slice_text("MNS.Topic"));
    pack_text(&map, slice_text("t"));
    for (uint32_t i = 3; i < LIMIT_ATTRIBUTES; i++) {
        pack_text(&map, scene_name("x", i));
        pack_int(&map, 0);
    }
    return scene_keep(&map);
}
