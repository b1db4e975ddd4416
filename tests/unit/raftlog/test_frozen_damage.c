/* test_frozen_damage.c: a frozen queue whose records are damaged harms nothing else. It can be copied,
 * exported and deleted. The model covers frozen queues that are sound. */
#include "proto/bytes.h"
#include "raftlog/image/stream.h"
#include "raftlog/machine/frozen/owner.h"
#include "tests/unit/raftlog/frozen_rig.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define MESSAGES 12U /* that fill_queue leaves in "q" */

static uint8_t large_body[200000];

/* The queue gets records in most trees, and shares the body of a publish with "p". */
static void fill_queue(struct rig *r)
{
    static const uint8_t session[16] = {1};
    const struct slice text = slice_text("text");
    struct op_send_entry published = {.body = slice_of(large_body, sizeof large_body)};
    struct slice queue = slice_text("q");

    rig_set(r, "q", "retain_acked", 3600000);
    rig_create(r, "source");
    rig_set_text(r, "source", "dead_letter", "q");
    rig_send(r, "source", "dead");
    rig_settle(r, "source", SETTLE_REJECT, take_next(r, "source"), -1);
    rig_send(r, "q", "acked");
    MUST(r, RECEIVE, receive, .queues = &queue, .queue_count = 1, .max = 1,
         .session = slice_of(session, sizeof session));
    rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1);
    for (uint32_t i = 0; i < 2; i++) {
        send_one(r, "q",
                 (struct op_send_entry){.body = text, .group = text, .tag = text});
        send_one(r, "q",
                 (struct op_send_entry){.body = published.body, .ttl = {true, 5000}});
        send_one(r, "q", (struct op_send_entry){.body = text, .delay = {true, 1000}});
    }
    send_one(r, "q", (struct op_send_entry){.body = text, .dedup_id = text});
    send_one(r, "q",
             (struct op_send_entry){.body = text, .keys = slice_text("\x91\xa1k")});
    MUST(r, TOPIC_CREATE, topic_create, .topic = slice_text("t"));
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = slice_text("t"), .queue = queue);
    MUST(r, PUBLISH, publish, .topic = slice_text("t"), .entries = &published,
         .count = 1);
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = slice_text("t"),
         .queue = slice_text("p"));
    MUST(r, PUBLISH, publish, .topic = slice_text("t"), .entries = &published,
         .count = 1);
}

/* Every value in the indexes of "q" becomes garbage, and its counters become wrong. */
static void damage_indexes(struct rig *r)
{
    struct queue *q = queue_find(&r->machine->queues, slice_text("q"));
    struct store *s = machine_store(r->machine);

    assert_int_equal(machine_commit(r->machine), HF_OK);
    for (int i = 0; i < STORE_TREES; i++) {
        const enum store_tree tree = (enum store_tree)i;
        uint8_t from[STORE_KEY_MAX + 1] = {0, 0, 0, 1};
        uint32_t len = 4;
        struct slice key;
        struct slice value;

        while (owner_key_of(tree) == OWNER_BY_QUEUE && tree != TREE_PLAN &&
               store_seek(s, tree, slice_of(from, len), &key, &value)) {
            len = key.len;
            memcpy(from, key.data, len);
            if (owner_of_index_key(tree, slice_of(from, len)) == q->number) {
                store_put(s, tree, slice_of(from, len), slice_text("\xff\xff\xff"));
            }
            from[len++] = 0;
        }
    }
    q->ready = q->leased = q->bytes = 0;
    q->parked = 77;
    queue_changed(&r->machine->queues, q);
    r->machine->dirty = true;
}

static int setup_damaged(void **state)
{
    if (setup_q_and_p(state) != 0) {
        return -1;
    }
    fill_queue(*state);
    damage_indexes(*state);
    return 0;
}

struct exported {
    uint64_t messages;
    uint64_t skipped;
    uint64_t first_id;
};

static struct exported export_queue(struct rig *r)
{
    struct op_request *request =
        REQUEST(FROZEN_EXPORT, frozen_export, .queue = slice_text("q"), .limit = 5);
    struct exported sum = {0};

    do {
        const struct op_reply *reply = read_reply(r, request);

        assert_int_equal(reply->error.status, HF_OK);
        if (sum.messages == 0 && reply->frozen_export.count > 0) {
            sum.first_id = reply->frozen_export.messages[0].id.low;
        }
        sum.messages += reply->frozen_export.count;
        sum.skipped += reply->frozen_export.skipped;
        request->frozen_export.cursor = reply->frozen_export.cursor;
    } while (request->frozen_export.cursor.data != NULL);
    return sum;
}

/* Returns the status of the import. After a success the rig has the new state. */
static int transfer(struct rig *r)
{
    char path[300];
    char why[300];
    struct body_check check = {0};
    struct export *stream;
    uint64_t index;
    uint64_t term;
    uint64_t digest;
    int fd;
    int rc;

    (void)snprintf(path, sizeof path, "%s/stream", r->dir);
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_int_equal(machine_export_begin(r->machine, &stream), HF_OK);
    assert_int_equal(export_run(stream, fd, NULL), HF_OK);
    machine_export_end(r->machine, stream);
    assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
    rc = import_check(fd, NULL, &check, &index, &term, &digest);
    body_check_done(&check);
    assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
    (void)snprintf(path, sizeof path, "%s/copy", r->dir);
    assert_int_equal(machine_import(fd, path, &index, &term, why, sizeof why), rc);
    assert_int_equal(close(fd), 0);
    if (rc == HF_OK) {
        rig_close(r);
        (void)snprintf(r->state, sizeof r->state, "%s/copy", r->dir);
        rig_reopen(r);
    }
    return rc;
}

static uint64_t count_records(struct rig *r, enum store_tree tree)
{
    struct store_view *view;
    uint64_t count;

    assert_int_equal(machine_commit(r->machine), HF_OK);
    assert_int_equal(store_view_open(machine_store(r->machine), &view), HF_OK);
    assert_int_equal(store_view_count(view, tree, &count), HF_OK);
    store_view_close(view);
    return count;
}

static void the_damage_is_accepted_only_while_the_queue_is_frozen(void **state)
{
    struct rig *r = *state;
    uint64_t digest;
    char why[200];

    assert_int_equal(machine_verify(r->machine, why, sizeof why), HF_E_CORRUPT);
    assert_int_equal(transfer(r), HF_E_CORRUPT);
    FREEZE(r, queue, "q");
    rig_verify(r);
    digest = rig_digest(r);
    assert_int_equal(transfer(r), HF_OK);
    assert_int_equal(rig_digest(r), digest);
    assert_int_equal(export_queue(r).messages, MESSAGES);
}

static void the_other_queues_and_all_timers_go_on(void **state)
{
    struct rig *r = *state;
    struct machine_outlook outlook;

    FREEZE(r, queue, "q");
    rig_send(r, "source", "parked");
    rig_settle(r, "source", SETTLE_REJECT, take_next(r, "source"), -1);
    expect_state(r, "source", 0, 0, 0, 1);
    assert_int_equal(only_message(rig_receive(r, "p", 1))->body.len, sizeof large_body);
    r->now_ms += 3 * (int64_t)LIMIT_CONSUMER_IDLE_MS;
    rig_fire_due(r);
    assert_int_not_equal(rig_stats(r, "q")->frozen_at, 0);
    assert_int_equal(machine_outlook(r->machine, r->now_ms, &outlook), HF_OK);
    assert_int_equal(export_queue(r).messages, MESSAGES);
}

static void an_export_skips_and_counts_a_damaged_message(void **state)
{
    struct rig *r = *state;
    struct store *s = machine_store(r->machine);
    struct exported sum;
    uint8_t record[100];
    uint8_t key[8];
    struct slice value;

    FREEZE(r, queue, "q");
    bytes_put_u64(key, export_queue(r).first_id);
    assert_true(store_get(s, TREE_MSG, slice_of(key, sizeof key), &value));
    memcpy(record, value.data, value.len);
    record[value.len - 1] ^= 1;
    store_put(s, TREE_MSG, slice_of(key, sizeof key), slice_of(record, value.len));
    sum = export_queue(r);
    assert_int_equal(sum.messages, MESSAGES - 1);
    assert_int_equal(sum.skipped, 1);
}

static void a_deletion_frees_the_name_and_every_record(void **state)
{
    struct rig *r = *state;

    FREEZE(r, queue, "q");
    assert_int_equal(STATUS_OF(r, QUEUE_DELETE, queue_delete, .queue = slice_text("q")),
                     HF_E_FROZEN);
    MUST(r, QUEUE_DELETE, queue_delete, .queue = slice_text("q"), .force = true);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    rig_send(r, "q", "new");
    rig_fire_due(r);
    assert_false(owner_any_frozen(r->machine));
    rig_verify(r);
    rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1);
    rig_settle(r, "p", SETTLE_ACK, take_next(r, "p"), -1);
    for (int i = 0; i < STORE_TREES; i++) {
        if (owner_key_of((enum store_tree)i) != OWNER_NONE && i != TREE_DUE) {
            assert_int_equal(count_records(r, (enum store_tree)i), 0);
        }
    }
    assert_int_equal(count_records(r, TREE_SHARED), 0);
}

/* Each of these has moved, so only its index entry tells whether it came before the purge. */
static void send_dead_letters(struct rig *r)
{
    const struct slice text = slice_text("text");
    const struct op_send_entry entries[] = {
        {.body = text}, {.body = slice_text("")}, {.body = text, .group = text}};

    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        send_one(r, "source", entries[i]);
    }
}

static void reject_three_and_ack_one(struct rig *r)
{
    for (int i = 0; i < 3; i++) {
        rig_settle(r, "source", SETTLE_REJECT, take_next(r, "source"), -1);
    }
    rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1);
}

static void check_export_after_purge(struct rig *r, bool arrive_later)
{
    rig_set(r, "q", "retain_acked", 3600000);
    rig_create(r, "source");
    rig_set_text(r, "source", "dead_letter", "q");
    send_dead_letters(r);
    if (!arrive_later) {
        reject_three_and_ack_one(r);
    }
    MUST(r, QUEUE_PURGE, queue_purge, .queue = slice_text("q"));
    if (arrive_later) {
        reject_three_and_ack_one(r);
    }
    FREEZE(r, queue, "q");
    assert_int_equal(count_records(r, TREE_MSG), 3);
    assert_int_equal(export_queue(r).messages, arrive_later ? 3 : 0);
}

static void an_export_has_no_purged_dead_letter(void **state)
{
    check_export_after_purge(*state, false);
}

static void an_export_has_old_messages_that_arrived_after_a_purge(void **state)
{
    check_export_after_purge(*state, true);
}

#define CASE(name)                                                                     \
    cmocka_unit_test_setup_teardown(name, setup_damaged, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_damage_is_accepted_only_while_the_queue_is_frozen),
        CASE(the_other_queues_and_all_timers_go_on),
        CASE(an_export_skips_and_counts_a_damaged_message),
        CASE(a_deletion_frees_the_name_and_every_record),
        cmocka_unit_test_setup_teardown(an_export_has_no_purged_dead_letter,
                                        setup_q_and_p, rig_teardown_sound),
        cmocka_unit_test_setup_teardown(
            an_export_has_old_messages_that_arrived_after_a_purge, setup_q_and_p,
            rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
