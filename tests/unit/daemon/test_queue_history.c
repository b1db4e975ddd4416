/* test_queue_history.c: the last hour of every queue: what was noted is read, in bounded memory. */
#include "broker/daemon/inspect/node_history.h"
#include "broker/daemon/inspect/run_pace.h"
#include "tests/lib/test.h"

static struct queue_history *history;
static struct arena arena;
static int64_t now_ms;

static int set_up(void **state)
{
    (void)state;
    history = queue_history_open(HISTORY_BYTES);
    arena_init(&arena, 1u << 20);
    now_ms = 1800000000000;
    return history == NULL;
}

static int tear_down(void **state)
{
    (void)state;
    queue_history_close(history);
    arena_done(&arena);
    return 0;
}

static void round_of(const struct op_queue_info *queues, size_t count)
{
    now_ms += HISTORY_STEP_MS;
    queue_history_begin(history, now_ms);
    for (size_t i = 0; i < count; i++) {
        queue_history_note(history, &queues[i], now_ms);
    }
    queue_history_end(history);
}

static struct op_queue_history_reply samples_of(const struct op_queue_info *queue)
{
    struct op_queue_history_reply reply;

    arena_reset(&arena);
    assert_int_equal(queue_history_read(history, queue, &arena, &reply), HF_OK);
    return reply;
}

/* Of every size, up and down, and the same for three rounds. */
static uint64_t depth_at(int64_t at_ms)
{
    uint64_t step = (uint64_t)(at_ms / HISTORY_STEP_MS / 3);

    return step * 0x9e3779b97f4a7c15u >> step % 64;
}

static uint32_t count_true_samples(const struct op_queue_info *queue)
{
    struct op_queue_history_reply got = samples_of(queue);
    int64_t at_ms = now_ms;

    for (uint32_t i = got.count; i-- > 0; at_ms -= HISTORY_STEP_MS) {
        assert_int_equal(got.samples[i].cluster_ms, at_ms);
        assert_int_equal(got.samples[i].ready, depth_at(at_ms));
    }
    return got.count;
}

/* Over more rounds than the 16 bits of a change can count. */
static void the_last_hour_is_read_as_it_was_noted(void **state)
{
    struct op_queue_info queue = {.name = slice_text("a")};

    (void)state;
    assert_int_equal(samples_of(NULL).count, 0);
    for (uint32_t round = 1; round < 66000; round++) {
        queue.ready = depth_at(now_ms + HISTORY_STEP_MS);
        round_of(&queue, 1);
        if (round < 400 || round > 65500) {
            assert_int_equal(count_true_samples(&queue),
                             round < HISTORY_ROUNDS ? round : HISTORY_ROUNDS);
        }
    }
    queue_history_begin(history,
                        now_ms + HISTORY_STEP_MS); /* a reader within a round */
    assert_int_equal(count_true_samples(&queue), HISTORY_ROUNDS - 1);
}

static void a_message_that_only_ages_takes_no_room(void **state)
{
    struct op_queue_info queue = {.name = slice_text("a")};

    (void)state;
    round_of(&queue, 1);
    queue.ready = 1;
    for (uint32_t i = 0; i < HISTORY_ROUNDS; i++) {
        queue.oldest_ready_ms += HISTORY_STEP_MS;
        round_of(&queue, 1);
    }
    assert_int_equal(queue_history_bytes(history), 0);
    assert_int_equal(samples_of(&queue).samples[2].oldest_ready_ms, 30000);
}

static void at_the_bound_histories_are_shorter_and_true(void **state)
{
    struct op_queue_info queues[26] = {0};
    const char *names = "abcdefghijklmnopqrstuvwxyz";

    (void)state;
    for (size_t bound = 0; bound <= 16384; bound += 2048) {
        queue_history_close(history);
        history = queue_history_open(bound);
        for (uint32_t round = 0; round < 500; round++) {
            for (size_t i = 0; i < 26; i++) {
                queues[i].name = slice_of(names + i, 1);
                queues[i].ready = depth_at(now_ms + HISTORY_STEP_MS);
            }
            round_of(queues, round < 400 ? 20 : 26); /* late ones get their share */
            assert_true(queue_history_bytes(history) <= bound);
        }
        for (size_t i = 0; i < 26; i++) {
            assert_true(count_true_samples(&queues[i]) >= (bound == 16384 ? 50 : 1));
        }
    }
}

static void a_queue_that_is_made_again_has_no_past(void **state)
{
    struct op_queue_info queue = {.name = slice_text("a"), .created_at = 1};

    (void)state;
    round_of(&queue, 1);
    queue.created_at = 2;
    assert_int_equal(samples_of(&queue).count, 0);
    round_of(&queue, 1);
    assert_int_equal(samples_of(&queue).count, 1);
    assert_int_equal(samples_of(NULL).queues, 1);
}

static void summed_counters_do_not_fall_when_a_queue_goes(void **state)
{
    struct op_queue_info queues[] = {
        {.name = slice_text("a"), .ready = 5, .sent = 100, .oldest_ready_ms = 70},
        {.name = slice_text("b"), .ready = 2, .sent = 10, .oldest_ready_ms = 30},
    };
    struct op_queue_history_reply all;

    (void)state;
    round_of(queues, 2);
    queues[1].sent++;
    round_of(queues + 1, 1);
    all = samples_of(NULL);
    assert_int_equal(all.samples[0].ready, 7);
    assert_int_equal(all.samples[0].oldest_ready_ms, 70);
    assert_int_equal(all.samples[1].ready, 2);
    assert_int_equal(all.samples[1].sent, 111);
    assert_int_equal(samples_of(&queues[0]).count, 0);
}

static void finds(struct op_queue_search search, const char *expected)
{
    struct queue_history_hit hits[4];
    uint32_t count = queue_history_search(history, &search, NULL, hits, 2);
    const char *names = "";

    for (uint32_t i = 0; i < count; i++) {
        names = arena_print(&arena, "%s%.*s ", names, (int)hits[i].name.len,
                            (const char *)hits[i].name.data);
    }
    assert_string_equal(names, expected);
}

static void a_search_filters_and_orders(void **state)
{
    struct op_queue_info queues[] = {
        {.name = slice_text("a"), .sent = 900},
        {.name = slice_text("ab"), .ready = 3, .oldest_ready_ms = 50},
        {.name = slice_text("cb"), .ready = 8, .oldest_ready_ms = 20},
    };

    (void)state;
    round_of(queues, 3);
    queues[2].sent = 4;
    round_of(queues, 3);
    finds((struct op_queue_search){.contains = slice_text("b")}, "ab cb ");
    finds((struct op_queue_search){.prefix = slice_text("ab")}, "ab ");
    finds((struct op_queue_search){.after = slice_text("ab")}, "cb ");
    finds((struct op_queue_search){.order = QUEUE_ORDER_READY}, "cb ab ");
    finds((struct op_queue_search){.order = QUEUE_ORDER_OLDEST_READY}, "ab cb ");
    finds((struct op_queue_search){.order = QUEUE_ORDER_SENT}, "cb a ");
}

static void ranked_pages_bring_each_queue_once(void **state)
{
    struct op_queue_search search = {.order = QUEUE_ORDER_READY, .score = INT64_MAX};
    struct op_queue_info queues[100] = {0};
    struct queue_history_hit hits[14];
    uint32_t total = 0;
    uint32_t count;

    (void)state;
    for (unsigned i = 0; i < 100; i++) {
        queues[i].name = slice_text(arena_print(&arena, "%02u", i));
        queues[i].ready = i * 7 % 11;
    }
    round_of(queues, 100);
    while ((count = queue_history_search(history, &search, NULL, hits, 7)) > 0) {
        for (uint32_t i = 0; i < count; i++, total++) {
            assert_true(hits[i].score <= search.score);
            assert_true(total == 0 || hits[i].score < search.score ||
                        memcmp(hits[i].name.data, search.after.data, 2) > 0);
            search.after = hits[i].name;
            search.score = hits[i].score;
        }
    }
    assert_int_equal(total, 100);
}

static void a_node_keeps_its_last_hour_and_day(void **state)
{
    static struct node_history node;
    static struct op_node_sample got[HISTORY_ROUNDS];
    const int64_t hour_ms = 3600000;

    (void)state;
    assert_int_equal(node_history_read(&node, HISTORY_DAY, got), 0);
    for (int64_t at = 0; at <= 30 * hour_ms; at += HISTORY_STEP_MS) {
        node_history_note(&node, &(struct op_node_sample){.cluster_ms = at});
    }
    assert_int_equal(node_history_read(&node, HISTORY_HOUR, got), HISTORY_ROUNDS);
    assert_int_equal(got[0].cluster_ms, 29 * hour_ms);
    assert_int_equal(node_history_read(&node, HISTORY_DAY, got), HISTORY_ROUNDS);
    assert_int_equal(got[0].cluster_ms, 6 * hour_ms);
    assert_int_equal(got[HISTORY_ROUNDS - 1].cluster_ms, 30 * hour_ms);
}

/* Rounds in each of which `runs` jobs of `ms` end. Returns the pace after the last one. */
static struct run_pace run_for(struct op_queue_info *queue, unsigned rounds,
                               uint64_t runs, uint64_t ms)
{
    struct op_queue_history_reply samples;

    for (unsigned i = 0; i < rounds; i++) {
        queue->runs += runs;
        queue->run_ms += runs * ms;
        round_of(queue, 1);
    }
    samples = samples_of(queue);
    return run_pace_of(queue, &samples, samples.count < HISTORY_ROUNDS, now_ms);
}

static void the_pace_follows_the_latest_runs(void **state)
{
    struct op_queue_info queue = {.name = slice_text("q")};
    struct run_pace pace;

    (void)state;
    assert_false(run_for(&queue, 2, 0, 0).known);
    (void)run_for(&queue, 10, 1000, 20);
    pace = run_for(&queue, 3, 2, 4000);
    assert_int_equal((int)pace.run_ms, 4000);
    assert_int_equal((int)pace.earlier_run_ms, 20);
    assert_int_equal(run_pace_backlog_ms(&pace, 180, 4), 180000);
    assert_int_equal(run_pace_backlog_ms(&pace, 180, 0), 0);
    assert_false(run_for(&queue, HISTORY_ROUNDS, 0, 0).known);
    (void)run_for(&queue, 2, 10, 20);
    queue.runs = queue.run_ms = 0; /* The node has loaded its state again. */
    pace = run_for(&queue, 1, 1, 70);
    assert_int_equal((int)pace.run_ms, 70);
    assert_int_equal(pace.earlier_at_ms, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void dead_letters_do_not_hide_the_wait_of_other_queues(void **state)
{
    const struct op_queue_info queues[] = {
        {.name = slice_text("dead"),
         .ready = 1,
         .dead_held = 1,
         .oldest_ready_ms = 900000},
        {.name = slice_text("mail"), .ready = 1, .oldest_ready_ms = 40}};

    (void)state;
    round_of(queues, 2);
    assert_int_equal(samples_of(NULL).samples->oldest_ready_ms, 40);
    assert_int_equal(samples_of(&queues[0]).samples->oldest_ready_ms, 900000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_last_hour_is_read_as_it_was_noted),
        TEST(a_message_that_only_ages_takes_no_room),
        TEST(at_the_bound_histories_are_shorter_and_true),
        TEST(a_queue_that_is_made_again_has_no_past),
        TEST(summed_counters_do_not_fall_when_a_queue_goes),
        TEST(dead_letters_do_not_hide_the_wait_of_other_queues),
        TEST(a_search_filters_and_orders),
        TEST(ranked_pages_bring_each_queue_once),
        TEST(a_node_keeps_its_last_hour_and_day),
        TEST(the_pace_follows_the_latest_runs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
