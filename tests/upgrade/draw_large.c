/* draw_large.c: write a log in which transactions and commits meet large bodies, for replay.sh.
 *
 *     draw_large SEED LEVEL FILE
 *
 * The model's messages are small. This tree removes and routes large ones in other ways than earlier
 * releases did, and must still reach the same state. The level must be 4 or higher. */
#include "proto/check.h"
#include "tests/lib/probe.h"
#include "tests/lib/rig.h"

#include <stdio.h>
#include <stdlib.h>

#define COMMANDS  600U
#define ITEMS_MAX 4U
#define KEPT      8U /* The receipts and prepared messages that later commands can name. */

static struct {
    struct rig rig;
    uint64_t random;
    uint32_t level;
    struct slice receipts[KEPT];
    struct message_id prepared[KEPT];
    uint8_t body[LIMIT_MESSAGE_BYTES];
} draw;

static uint32_t below(uint32_t bound)
{
    return (uint32_t)(probe_random(&draw.random) % bound);
}

static struct op_reply *apply(struct op_request request)
{
    return rig_apply(&draw.rig, &request);
}

static struct slice any_queue(void)
{
    return slice_text(below(2) == 0 ? "replacing" : "short");
}

static struct op_send_entry any_message(void)
{
    static const uint32_t sizes[] = {10, 600, 60000, 65400, 70000, 300000};
    static const char *const keys[] = {"\x91\xa1x", "\x91\xa1y"};
    struct op_send_entry e = {.keys = slice_text(keys[below(2)])};

    e.body = slice_of(draw.body + below(1000), sizes[below(6)] + below(200));
    if (below(2) == 0) {
        e.dedup_id = slice_of(&"abc"[below(3)], 1);
    }
    if (below(3) == 0) {
        e.retry = slice_text("\x81\xa7initial\x07");
    }
    e.ttl = (struct optional_ms){below(4) == 0, 5000};
    return e;
}

static void transact(void)
{
    struct op_send_entry messages[ITEMS_MAX];
    struct op_settle_entry settles[ITEMS_MAX];
    struct op_cancel cancels[ITEMS_MAX];
    struct op_tx_item items[ITEMS_MAX];
    const uint32_t count = 1 + below(ITEMS_MAX);

    for (uint32_t i = 0; i < count; i++) {
        const uint32_t kind = below(4);

        messages[i] = any_message();
        settles[i] = (struct op_settle_entry){.receipt = draw.receipts[below(KEPT)]};
        cancels[i] = (struct op_cancel){.key = slice_of(&"xyz"[below(3)], 1),
                                        .include_ready = true};
        items[i] = (struct op_tx_item){.queue = any_queue()};
        if (kind == 0) {
            items[i].kind = TX_CANCEL;
            items[i].cancel = &cancels[i];
        } else if (kind == 1 && settles[i].receipt.data != NULL) {
            items[i].queue = slice_text("replacing");
            items[i].kind = below(2) == 0 ? TX_ACK : TX_FAIL;
            items[i].settle = &settles[i];
        } else {
            items[i].kind = TX_SEND;
            items[i].send = &messages[i];
        }
    }
    (void)apply(
        (struct op_request){.op = OP_TX, .tx = {.items = items, .count = count}});
}

static void prepare_or_commit(void)
{
    struct message_id *id = &draw.prepared[below(KEPT)];
    struct op_send_entry e = any_message();
    struct op_request request = {
        .op = OP_TOPIC_PREPARE,
        .topic_prepare = {.topic = slice_text("t"), .send = &e}};

    if (id->low != 0) {
        (void)apply((struct op_request){.op = OP_TOPIC_DECIDE,
                                        .topic_decide = {.topic = slice_text("t"),
                                                         .has_id = true,
                                                         .id = *id,
                                                         .kind = DECISION_COMMIT}});
    }
    if (draw.level >= 6 && below(3) == 0) {
        request.topic_prepare.checker = slice_text("checker");
    }
    *id = apply(request)->topic_prepare.id;
}

static void random_command(void)
{
    const uint32_t kind = below(10);

    draw.rig.now_ms += below(200);
    if (kind < 6) {
        transact();
    } else if (kind < 8) {
        prepare_or_commit();
    } else if (kind == 8) {
        const struct op_receive_reply *got = rig_receive(&draw.rig, "replacing", 1);

        if (got->count == 1) {
            draw.receipts[below(KEPT)] = got->messages[0].receipt;
        }
    } else {
        (void)rig_fire_due(&draw.rig);
    }
}

/* Search for the size of the last message at which a cancel becomes too large. The second item is
 * always refused, so the refusal shows whether the first was within the limit, to the byte. */
static void search_for_the_limit(void)
{
    struct op_cancel all = {.key = slice_text("k"), .include_ready = true};
    struct op_cancel none = {.key = slice_text("none")};
    struct op_send_entry e = {.keys = slice_text("\x91\xa1k")};
    const struct slice queue = slice_text("replacing");
    struct op_tx_item items[] = {{.queue = queue, .kind = TX_CANCEL, .cancel = &all},
                                 {.queue = queue, .kind = TX_CANCEL, .cancel = &none}};
    const struct op_request send = {
        .op = OP_SEND, .send = {.queue = queue, .entries = &e, .count = 1}};
    uint32_t fits = 0;
    uint32_t too_large = 400000;

    for (uint32_t i = 0; i < 10; i++) {
        e.body = slice_of(draw.body, i < 8 ? LIMIT_MESSAGE_BYTES - 40000 : 60000);
        (void)apply(send);
    }
    e.dedup_id = slice_text("last");
    while (fits + 1 < too_large) {
        const uint32_t size = (fits + too_large) / 2;

        e.body = slice_of(draw.body, size);
        (void)apply(send);
        if (apply((struct op_request){.op = OP_TX, .tx = {.items = items, .count = 2}})
                ->error.item == 0) {
            too_large = size;
        } else {
            fits = size;
        }
    }
    CHECK(fits > 0 && too_large < 400000);
}

static void create_queues(void)
{
    static const char *const names[] = {"replacing", "short"};
    struct rig *r = &draw.rig;

    (void)apply((struct op_request){.op = OP_TOPIC_CREATE,
                                    .topic_create.topic = slice_text("t")});
    for (size_t i = 0; i < 2; i++) {
        CHECK(rig_create_with(r, names[i], "max_message_bytes",
                              (long long)LIMIT_MESSAGE_BYTES, NULL) == HF_OK);
        (void)apply(
            (struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                .topic_subscribe = {.topic = slice_text("t"),
                                                    .queue = slice_text(names[i])}});
    }
    CHECK(rig_set_text(r, "replacing", "dedup_mode", "replace") == HF_OK);
    CHECK(rig_set(r, "short", "max_bytes", 700000) == HF_OK);
    CHECK(rig_set_text(r, "short", "on_full", "delete_oldest") == HF_OK);
}

int main(int argc, char **argv)
{
    struct op_buffer log = {0};
    FILE *file;

    if (argc != 4) {
        fprintf(stderr, "usage: draw_large SEED LEVEL FILE\n");
        return 2;
    }
    draw.random = strtoull(argv[1], NULL, 10);
    draw.level = (uint32_t)strtoul(argv[2], NULL, 10);
    for (size_t i = 0; i < sizeof draw.body; i += 97) {
        draw.body[i] = (uint8_t)below(256);
    }
    rig_open_at(&draw.rig, LEVEL_LOWEST);
    draw.rig.log = &log;
    rig_level(&draw.rig, draw.level);
    create_queues();
    search_for_the_limit();
    for (uint32_t i = 0; i < COMMANDS; i++) {
        random_command();
    }
    rig_verify(&draw.rig);
    file = fopen(argv[3], "w");
    CHECK(file != NULL);
    CHECK(fwrite(log.data, 1, log.len, file) == log.len);
    CHECK(fclose(file) == 0);
    rig_done(&draw.rig);
    op_buffer_done(&log);
    return 0;
}
