/* test_preload.c: how often commands and walks wait for the disk when the state is not cached.
 *
 * Each case fills a state, drops its file from the page cache and counts major page faults. Those
 * of the preloads themselves do not count, because a node runs them on other threads. */
#include "proto/pack.h"
#include "raftlog/machine/preload/plan.h"
#include "raftlog/machine/session.h"
#include "raftlog/store/page_tree.h"
#include "tests/lib/cold.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define MESSAGES 2000U
#define BATCH    50U

struct shape {
    unsigned queues;
    unsigned body_bytes;
    unsigned groups;
    bool published;
    bool delayed;
    bool labelled; /* With the tag "a" or "b", the key "all" and a key of its own. */
};

static struct preload_plan plan;
static unsigned preload_rounds;

static void preload(struct rig *r, struct slice entry)
{
    preload_rounds += rig_preload(r, &plan, entry, cold_run_preload);
}

static const char *name_of(unsigned queue)
{
    static char name[16];

    (void)snprintf(name, sizeof name, "q%u", queue);
    return name;
}

static void send_one(struct rig *r, const struct shape *s, unsigned n)
{
    static const uint8_t body[100000];
    char group[16];
    struct op_send_entry entry = {
        .body = slice_of(body, s->body_bytes),
        .delay = {.set = s->delayed, .value = s->delayed ? 1000 + n * 7919 % 5000 : 0}};
    struct op_request request = {.op = s->published ? OP_PUBLISH : OP_SEND};
    struct op_buffer keys = {0};

    if (s->labelled) {
        (void)snprintf(group, sizeof group, "%u", n * 7919 % 10007);
        pack_array(&keys, 2);
        pack_text(&keys, slice_text("all"));
        pack_text(&keys, slice_text(group));
        entry.keys = slice_of(keys.data, keys.len);
        entry.tag = slice_text(n % 4 == 0 ? "a" : "b");
    }
    if (s->groups > 0) {
        (void)snprintf(group, sizeof group, "g%u", n % s->groups);
        entry.group = slice_text(group);
    }
    if (s->published) {
        request.publish = (struct op_publish){
            .topic = slice_text("t"), .entries = &entry, .count = 1};
    } else {
        request.send = (struct op_send){
            .queue = slice_text(name_of(n % s->queues)), .entries = &entry, .count = 1};
    }
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    op_buffer_done(&keys);
    rig_fresh(r);
}

static void fill(struct rig *r, const struct shape *s, unsigned messages)
{
    const struct op_request topic = {.op = OP_TOPIC_CREATE,
                                     .topic_create.topic = slice_text("t")};

    assert_int_equal(rig_apply(r, &topic)->error.status, HF_OK);
    for (unsigned q = 0; q < s->queues; q++) {
        const struct op_request subscribe = {
            .op = OP_TOPIC_SUBSCRIBE,
            .topic_subscribe = {.topic = slice_text("t"),
                                .queue = slice_text(name_of(q))}};

        assert_int_equal(rig_create(r, name_of(q)), HF_OK);
        assert_int_equal(rig_apply(r, &subscribe)->error.status, HF_OK);
    }
    for (unsigned n = 0; n < (s->published ? messages / s->queues : messages); n++) {
        send_one(r, s, n);
    }
    cold_reopen(r);
}

static unsigned settle_all(struct rig *r, const char *queue,
                           const struct op_receive_reply *got, enum settle_kind kind)
{
    struct op_settle_entry entries[BATCH] = {0};
    struct op_request ack = {.op = OP_SETTLE,
                             .settle = {.queue = slice_text(queue),
                                        .kind = kind,
                                        .entries = entries,
                                        .count = got->count}};

    for (unsigned i = 0; i < got->count; i++) {
        entries[i].receipt = got->messages[i].receipt;
    }
    assert_true(got->count == 0 || rig_apply(r, &ack)->error.status == HF_OK);
    rig_fresh(r);
    return ack.settle.count;
}

static unsigned receive_and_ack(struct rig *r, const char *queue)
{
    return settle_all(r, queue, rig_receive(r, queue, BATCH), SETTLE_ACK);
}

/* Returns the faults of the drain. */
static long drain(struct rig *r, const struct shape *s, unsigned messages)
{
    const long before = cold_faults();
    unsigned left = messages;

    for (unsigned turn = 0; left > 0 && turn < messages; turn++) {
        left -= receive_and_ack(r, name_of(turn % s->queues));
    }
    assert_int_equal(left, 0);
    return cold_faults() - before;
}

static int setup(void **state)
{
    int rc = rig_setup(state);

    plan = (struct preload_plan){.reads_disk = true};
    preload_rounds = 0;
    return rc;
}

static int teardown(void **state)
{
    requests_done(&plan.requests);
    return rig_teardown_sound(state);
}

static void expect_quiet_drain(struct rig *r, struct shape s, unsigned messages)
{
    fill(r, &s, messages);
    r->before_apply = preload;
    assert_in_range(drain(r, &s, messages), 0, 20);
}

static void without_preloads_each_message_waits_for_the_disk(void **state)
{
    const struct shape s = {.queues = 40, .body_bytes = 10000};

    fill(*state, &s, MESSAGES / 5);
    assert_true(drain(*state, &s, MESSAGES / 5) >= MESSAGES / 5 / 2);
}

static void one_queue_is_read_ahead_of_its_receives(void **state)
{
    expect_quiet_drain(*state, (struct shape){.queues = 1, .body_bytes = 10000},
                       MESSAGES);
    assert_in_range(cold_cached_pages(*state), 0,
                    3 * MESSAGES / 2);     /* it has dropped the others */
    assert_in_range(preload_rounds, 2, 4); /* only the first receives wait */
}

static void many_queues_drain_without_faults(void **state)
{
    const long before = cold_pages_read();

    expect_quiet_drain(*state, (struct shape){.queues = 40, .body_bytes = 10000},
                       MESSAGES);
    assert_in_range(cold_pages_read() - before, 0,
                    3 * MESSAGES); /* Each has 2.5 pages. */
}

static void messages_that_span_leaves_drain_without_faults(void **state)
{
    expect_quiet_drain(*state, (struct shape){.queues = 40, .body_bytes = 2100},
                       MESSAGES);
}

static void messages_without_fragments_drain_without_faults(void **state)
{
    expect_quiet_drain(*state, (struct shape){.queues = 40, .body_bytes = 2100},
                       MESSAGES);
}

static void small_messages_drain_without_faults(void **state)
{
    expect_quiet_drain(*state, (struct shape){.queues = 40, .body_bytes = 200},
                       4 * MESSAGES);
}

static void messages_in_parts_drain_without_faults(void **state)
{
    expect_quiet_drain(*state, (struct shape){.queues = 5, .body_bytes = 100000}, 100);
}

static void groups_drain_without_faults(void **state)
{
    expect_quiet_drain(*state,
                       (struct shape){.queues = 1, .body_bytes = 5000, .groups = 300},
                       MESSAGES);
}

static void copies_of_a_topic_drain_without_faults(void **state)
{
    expect_quiet_drain(
        *state, (struct shape){.queues = 4, .body_bytes = 10000, .published = true},
        MESSAGES);
}

static void a_follower_reads_only_what_an_ack_needs(void **state)
{
    const struct shape s = {.queues = 10, .body_bytes = 30000};
    struct op_buffer log = {0};
    struct rig *leader = *state;
    struct rig follower;
    long pages;
    long before;

    rig_open(&follower);
    leader->log = &log;
    fill(leader, &s, 400);
    rig_replay(&follower, &log);
    (void)drain(leader, &s, 400);
    leader->log = NULL;
    cold_reopen(&follower);
    follower.follower = true;
    follower.before_apply = preload;
    before = cold_faults();
    pages = cold_pages_read();
    rig_replay(&follower, &log);
    assert_in_range(cold_faults() - before, 0, 20);
    assert_in_range(cold_pages_read() - pages, 400,
                    2 * 400); /* of 8 for each message */
    assert_int_equal(rig_digest(&follower), rig_digest(leader));
    rig_done(&follower);
    op_buffer_done(&log);
}

static void scheduled_messages_fall_due_and_drain_without_faults(void **state)
{
    const struct shape s = {.queues = 1, .body_bytes = 3000, .delayed = true};
    struct rig *r = *state;
    long before;

    fill(r, &s, 2 * MESSAGES);
    r->before_apply = preload;
    r->now_ms += 10000;
    before = cold_faults();
    assert_true(rig_fire_due(r) >= 2 * MESSAGES);
    assert_in_range(cold_faults() - before + drain(r, &s, 2 * MESSAGES), 0, 40);
}

static void a_purge_is_swept_without_faults(void **state)
{
    const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                     .queue_purge.queue = slice_text("q1")};
    struct rig *r = *state;
    long before;

    fill(r, &(struct shape){.queues = 2, .body_bytes = 3000}, 3 * MESSAGES);
    r->before_apply = preload;
    before = cold_faults();
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    assert_true(rig_fire_due(r) >= 3 * MESSAGES / 2);
    assert_in_range(cold_faults() - before, 0, 30);
}

/* ---- bulk operations: at most one fault for 100 messages ---- */

#define BULK 4000U
#define Q0   slice_text("q0")

static long faults_before;

/* A cold queue q0, beside an empty q1. Its messages have been settled, unless `settled` is 0. */
static struct rig *bulk(void **state, struct shape s, enum settle_kind settled)
{
    struct rig *r = *state;

    s.queues = 1;
    s.body_bytes = 1000;
    s.labelled = true;
    fill(r, &s, BULK);
    assert_int_equal(rig_create(r, "q1"), HF_OK);
    if (settled != 0) {
        assert_int_equal(rig_set_text(r, "q0", "dead_letter", "q1"), HF_OK);
        assert_int_equal(rig_set(r, "q0", "retain_acked", 3600000), HF_OK);
        while (settle_all(r, "q0", rig_receive(r, "q0", BATCH), settled) > 0) {
        }
        cold_reopen(r);
    }
    r->before_apply = preload;
    faults_before = cold_faults();
    return r;
}

static void expect_few_faults(uint64_t done, uint64_t messages)
{

    assert_in_range(cold_faults() - faults_before, 0, messages / 100);
    assert_int_equal(done, messages);
}

static const struct op_reply *run(struct rig *r, const struct op_request *request)
{
    static struct op_reply reply;

    if (!op_is_read(request->op)) {
        return rig_apply(r, request);
    }
    reply = cold_read(r, &plan, request);
    return &reply;
}

/* Repeat a request until it has covered all messages. `cursor` is its member. */
static void expect_quiet_pages(struct rig *r, const struct op_request *q,
                               struct slice *cursor)
{
    uint64_t done = 0;

    for (unsigned page = 0; page < 100 && done < BULK; page++) {
        const struct op_reply *a = run(r, q);

        if (a->error.status != HF_OK) {
            fail_msg("%.*s", (int)a->error.message.len, a->error.message.data);
        }
        if (q->op == OP_GET || q->op == OP_PEEK) {
            done += a->receive.count;
            *cursor = a->receive.cursor;
        } else if (q->op == OP_MODIFY) {
            done += a->modify.count;
            *cursor = a->modify.cursor;
        } else if (q->op == OP_FAILED_LIST) {
            done += a->failed_list.count;
            *cursor = a->failed_list.cursor;
        } else if (q->op == OP_FAILED_RETRY || q->op == OP_FAILED_DELETE) {
            done += a->failed.count;
            *cursor = a->failed.cursor;
        } else {
            done += a->count.count;
            *cursor = a->count.cursor;
        }
    }
    expect_few_faults(done, BULK);
}

static void expect_quiet_redrive(struct rig *r, struct op_redrive_start op,
                                 const char *to)
{
    (void)rig_apply(r,
                    &(struct op_request){.op = OP_REDRIVE_START, .redrive_start = op});
    (void)rig_fire_due(r);
    expect_few_faults(rig_stats(r, to)->ready + rig_stats(r, to)->scheduled, BULK);
}

static void expect_quiet_filter(struct rig *r)
{
    const struct op_request q = {.op = OP_RECEIVE,
                                 .receive = {.queues = (struct slice[]){Q0},
                                             .queue_count = 1,
                                             .max = BATCH,
                                             .filter = slice_text("b")}};
    unsigned done = 0;

    for (unsigned got = 1; got > 0; done += got) {
        got = settle_all(r, "q0", &rig_apply(r, &q)->receive, SETTLE_ACK);
    }
    expect_few_faults(done, BULK - BULK / 4);
}

static void a_redrive_of_dead_letters_is_preloaded(void **state)
{
    expect_quiet_redrive(bulk(state, (struct shape){0}, SETTLE_REJECT),
                         (struct op_redrive_start){.queue = slice_text("q1")}, "q0");
}

static void a_redrive_of_groups_is_preloaded(void **state)
{
    expect_quiet_redrive(
        bulk(state, (struct shape){.groups = 300}, 0),
        (struct op_redrive_start){.queue = Q0, .target = slice_text("q1")}, "q1");
}

static void a_move_of_scheduled_messages_is_preloaded(void **state)
{
    expect_quiet_redrive(bulk(state, (struct shape){.delayed = true}, 0),
                         (struct op_redrive_start){
                             .queue = Q0, .target = slice_text("q1"), .whole = true},
                         "q1");
}

static void a_filtered_receive_is_preloaded(void **state)
{
    expect_quiet_filter(bulk(state, (struct shape){0}, 0));
}

static void a_filtered_receive_of_groups_is_preloaded(void **state)
{
    expect_quiet_filter(bulk(state, (struct shape){.groups = 300}, 0));
}

static void a_lookup_by_key_is_preloaded(void **state)
{
    struct op_request q = {
        .op = OP_GET, .get = {.queue = Q0, .key = slice_text("all"), .limit = 100}};

    expect_quiet_pages(bulk(state, (struct shape){0}, 0), &q, &q.get.cursor);
}

static void a_peek_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_PEEK,
                           .peek = {.queue = Q0, .state = MESSAGE_READY, .limit = 100}};

    expect_quiet_pages(bulk(state, (struct shape){0}, 0), &q, &q.peek.cursor);
}

static void a_cancel_by_key_is_preloaded(void **state)
{
    struct op_request q = {
        .op = OP_MODIFY,
        .modify = {.queue = Q0, .kind = MODIFY_CANCEL, .key = slice_text("all")}};

    expect_quiet_pages(bulk(state, (struct shape){.delayed = true}, 0), &q,
                       &q.modify.cursor);
}

static void a_partial_purge_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_QUEUE_PURGE,
                           .queue_purge = {.queue = Q0, .states = 1U << MESSAGE_READY}};

    expect_quiet_pages(bulk(state, (struct shape){0}, 0), &q, &q.queue_purge.cursor);
}

static void a_replay_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_REPLAY, .replay = {.queue = Q0, .from.set = true}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_ACK), &q,
                       &q.replay.cursor);
}

static void a_list_of_dead_letters_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_FAILED_LIST,
                           .failed_list = {.queue = Q0, .limit = 100}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_REJECT), &q,
                       &q.failed_list.cursor);
}

static void a_retry_of_dead_letters_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_FAILED_RETRY,
                           .failed_retry = {.queue = Q0, .all = true}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_REJECT), &q,
                       &q.failed_retry.cursor);
}

static void a_list_of_dead_letters_by_tag_is_preloaded(void **state)
{
    struct op_request q = {
        .op = OP_FAILED_LIST,
        .failed_list = {.queue = Q0, .limit = 100, .tag = slice_text("a")}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_REJECT), &q,
                       &q.failed_list.cursor);
}

static void a_retry_of_dead_letters_by_tag_is_preloaded(void **state)
{
    struct rig *r = bulk(state, (struct shape){0}, SETTLE_REJECT);
    struct op_request q = {.op = OP_FAILED_RETRY,
                           .failed_retry = {.queue = Q0, .tag = slice_text("a")}};

    do {
        q.failed_retry.cursor = run(r, &q)->failed.cursor;
    } while (q.failed_retry.cursor.len > 0);
    /* About 45 remain, in the runs of the indexes that the retried messages enter. */
    assert_in_range(cold_faults() - faults_before, 0, BULK / 50);
    assert_int_equal(rig_stats(r, "q0")->ready, BULK / 4);
}

static void a_redrive_with_a_filter_is_preloaded(void **state)
{
    expect_quiet_redrive(bulk(state, (struct shape){0}, SETTLE_REJECT),
                         (struct op_redrive_start){.queue = slice_text("q1"),
                                                   .filter = slice_text("a || b")},
                         "q0");
}

static void a_retry_of_dead_letters_by_key_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_FAILED_RETRY,
                           .failed_retry = {.queue = Q0, .key = slice_text("all")}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_REJECT), &q,
                       &q.failed_retry.cursor);
}

static void a_deletion_of_parked_messages_is_preloaded(void **state)
{
    struct op_request q = {.op = OP_FAILED_DELETE,
                           .failed_delete = {.queue = Q0, .all = true}};

    expect_quiet_pages(bulk(state, (struct shape){0}, SETTLE_PARK), &q,
                       &q.failed_delete.cursor);
}

static void the_expiry_of_acked_messages_is_preloaded(void **state)
{
    struct rig *r = bulk(state, (struct shape){0}, SETTLE_ACK);

    r->now_ms += 3600001;
    (void)rig_fire_due(r);
    expect_few_faults(BULK - rig_stats(r, "q0")->acked, BULK);
}

static void a_cached_queue_is_examined_only_now_and_then(void **state)
{
    const struct shape s = {.queues = 1, .body_bytes = 20000};
    struct rig *r = *state;

    fill(r, &s, MESSAGES); /* not a small state */
    plan.reads_disk = false;
    r->before_apply = preload;
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(receive_and_ack(r, "q0"), BATCH);
    }
    assert_int_equal(plan.requests.taken, 2); /* the index, and the first messages */
    requests_tick(&plan.requests, 1000);
    requests_tick(&plan.requests, 2000);
    assert_int_equal(receive_and_ack(r, "q0"), BATCH);
    assert_int_equal(plan.requests.taken, 4);
}

/* Returns how often the next `count` sends of the session have waited for a preload. */
static unsigned waits_of_sends(struct rig *r, struct op_request *send, unsigned count)
{
    const unsigned before = preload_rounds;

    for (unsigned i = 0; i < count; i++) {
        send->send.sequence++;
        assert_int_equal(rig_apply(r, send)->error.status, HF_OK);
        rig_fresh(r);
    }
    return preload_rounds - before;
}

/* The preloads are slower than the producer: one finishes only when a command waits for it. */
static void preload_only_for_waits(struct rig *r, struct slice entry)
{
    if (preload_plan_entry(&plan, r->machine, entry, true) != 0) {
        preload(r, entry);
    }
}

static void
a_fast_producer_does_not_wait_for_the_results_that_it_has_just_written(void **state)
{
    const struct slice session = slice_text("producer session");
    const struct op_request open = {.op = OP_SESSION_OPEN,
                                    .session_open.session = session};
    struct rig *r = *state;
    struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q0"),
                 .session = session,
                 .epoch = rig_apply(r, &open)->session_open.epoch,
                 .entries = &(struct op_send_entry){.body = slice_text("x")},
                 .count = 1}};

    fill(r, &(struct shape){.queues = 1, .body_bytes = 20000}, MESSAGES);
    (void)waits_of_sends(r, &send, LIMIT_SESSION_WINDOW);
    cold_reopen(r);
    r->before_apply = preload_only_for_waits;
    assert_int_not_equal(
        waits_of_sends(r, &send, LIMIT_SESSION_WINDOW + 2 * SESSION_TRIM_STEP), 0);
    assert_int_equal(waits_of_sends(r, &send, LIMIT_SESSION_WINDOW), 0);
}

static void statistics_read_no_index_after_sends_and_receives(void **state)
{
    struct rig *r = *state;
    uint64_t seeks;

    fill(r, &(struct shape){.queues = 1, .body_bytes = 10}, 10);
    r->now_ms += 500;
    assert_int_equal(rig_stats(r, "q0")->oldest_ready_ms, 500);
    (void)rig_send(r, "q0", "later");
    assert_int_equal(rig_receive(r, "q0", 10)->count, 10);
    rig_checkpoint(r);
    r->now_ms += 200;
    seeks = store_filed_seeks_total(machine_store(r->machine));
    assert_int_equal(rig_stats(r, "q0")->oldest_ready_ms, 200);
    /* The one that remains is in the index of ranks, which is empty. */
    assert_int_equal(store_filed_seeks_total(machine_store(r->machine)), seeks + 1);
}

static void a_walk_reads_in_large_pieces_and_leaves_the_cache_as_it_was(void **state)
{
    const unsigned mib = 24;
    struct rig *r = *state;
    size_t cached;
    long before;

    fill(r, &(struct shape){.queues = 3, .body_bytes = 10000}, MESSAGES);
    assert_int_equal(rig_peek(r, "q0", MESSAGE_READY, 50)->count, 50);
    cached = cold_cached_pages(r);
    before = cold_faults();
    (void)rig_digest(r);
    assert_in_range(cold_faults() - before, 0, 4 * mib);
    assert_in_range(cold_cached_pages(r), cached, cached + 100);
}

static void a_preload_outlives_its_store(void **state)
{
    struct rig *r = *state;
    struct preload *p = preload_new(machine_store(r->machine));
    const struct preload_range range = {
        .tree = TREE_MSG, .from = slice_text("key"), .records = 9};

    assert_true(preload_add(p, &range));
    rig_close(r);
    preload_run(p);
    preload_free(p);
    rig_reopen(r);
}

/* Page 1 of a file holds the record of a tree with one level, and claims to be page `number`. */
static bool opens_with_page_number(uint64_t number)
{
    _Alignas(STORE_PAGE) static uint8_t map[3][STORE_PAGE];
    const uint16_t depth = 1;
    FILE *file = tmpfile();
    struct page_tree tree;
    bool opens;

    memcpy(map[1], &number, sizeof number);
    memcpy(map[1] + 106, &depth, sizeof depth);
    assert_int_equal(write(fileno(file), map, sizeof map), sizeof map);
    opens = page_tree_open(&tree, fileno(file), slice_of(map[1] + 100, 48));
    assert_int_equal(fclose(file), 0);
    return opens;
}

static void a_damaged_page_number_does_not_shift_the_map(void **state)
{
    (void)state;
    assert_true(opens_with_page_number(1));
    assert_false(opens_with_page_number(0));
    assert_false(opens_with_page_number(2));
}

#define T(f)               cmocka_unit_test_setup_teardown(f, setup, teardown)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(without_preloads_each_message_waits_for_the_disk),
        T(one_queue_is_read_ahead_of_its_receives),
        T(many_queues_drain_without_faults),
        T(messages_that_span_leaves_drain_without_faults),
        AT_LEVEL(6, messages_without_fragments_drain_without_faults),
        T(small_messages_drain_without_faults),
        T(messages_in_parts_drain_without_faults),
        T(groups_drain_without_faults),
        T(copies_of_a_topic_drain_without_faults),
        T(a_follower_reads_only_what_an_ack_needs),
        T(scheduled_messages_fall_due_and_drain_without_faults),
        T(a_purge_is_swept_without_faults),
        T(a_redrive_of_dead_letters_is_preloaded),
        T(a_redrive_of_groups_is_preloaded),
        T(a_move_of_scheduled_messages_is_preloaded),
        T(a_filtered_receive_is_preloaded),
        T(a_filtered_receive_of_groups_is_preloaded),
        T(a_lookup_by_key_is_preloaded),
        T(a_peek_is_preloaded),
        T(a_cancel_by_key_is_preloaded),
        T(a_partial_purge_is_preloaded),
        T(a_replay_is_preloaded),
        T(a_list_of_dead_letters_is_preloaded),
        T(a_retry_of_dead_letters_is_preloaded),
        T(a_list_of_dead_letters_by_tag_is_preloaded),
        T(a_retry_of_dead_letters_by_tag_is_preloaded),
        T(a_redrive_with_a_filter_is_preloaded),
        T(a_retry_of_dead_letters_by_key_is_preloaded),
        T(a_deletion_of_parked_messages_is_preloaded),
        T(the_expiry_of_acked_messages_is_preloaded),
        T(a_cached_queue_is_examined_only_now_and_then),
        T(a_fast_producer_does_not_wait_for_the_results_that_it_has_just_written),
        T(statistics_read_no_index_after_sends_and_receives),
        T(a_walk_reads_in_large_pieces_and_leaves_the_cache_as_it_was),
        T(a_preload_outlives_its_store),
        T(a_damaged_page_number_does_not_shift_the_map),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
