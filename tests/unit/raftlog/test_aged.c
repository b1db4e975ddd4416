/* test_aged.c: what a job costs among many earlier ones with random ids, in bytes written, pages read
 * and major faults. It has the shapes of tests/bench/aged at a hundredth of their size. */
#include "raftlog/machine/preload/plan.h"
#include "tests/lib/aged.h"
#include "tests/lib/cold.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define JOBS            50000U
#define BATCH           50U
#define JOBS_PER_COMMIT 1000U
#define RUN_RECORDS     1024U
#define SAMPLES         100U
#define PERIOD_MS       86400000LL
#define QUEUE           slice_text("q")

static struct preload_plan plan;
static uint64_t sent;
static unsigned uses;
static bool has_worker;
static bool has_random_delays;

static void preload(struct rig *r, struct slice entry)
{
    (void)rig_preload(r, &plan, entry, cold_run_preload);
}

static struct store *store_of(struct rig *r)
{
    return machine_store(r->machine);
}

static void begin(struct rig *r, unsigned id_uses, bool with_worker)
{
    plan = (struct preload_plan){.reads_disk = true};
    sent = 0;
    has_random_delays = false;
    uses = id_uses;
    has_worker = with_worker;
    r->config.run_records = RUN_RECORDS;
    rig_reopen(r);
    assert_int_equal(
        rig_create_with(r, "q", "dedup_window", PERIOD_MS, "keep_finished",
                        with_worker && (uses & AGED_KEY) != 0 ? PERIOD_MS : 0LL, NULL),
        HF_OK);
}

static int teardown(void **state)
{
    requests_done(&plan.requests);
    return rig_teardown_sound(state);
}

static struct op_reply *apply(struct rig *r, struct op_request request)
{
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    return reply;
}

static const struct op_send_result *send_jobs(struct rig *r, uint64_t first,
                                              uint32_t count)
{
    struct op_send_entry entries[BATCH];
    struct aged_id ids[BATCH];

    for (uint32_t i = 0; i < count; i++) {
        entries[i] = aged_job(&ids[i], first + i, uses);
        entries[i].delay.value +=
            has_random_delays ? (int64_t)aged_pick(first + i, PERIOD_MS) : 0;
    }
    return apply(r,
                 (struct op_request){
                     .op = OP_SEND,
                     .send = {.queue = QUEUE, .entries = entries, .count = count}})
        ->send.results;
}

static void finish_batch(struct rig *r)
{
    const struct op_receive_reply *got = rig_receive(r, "q", BATCH);
    struct op_settle_entry entries[BATCH] = {0};

    assert_int_equal(got->count, BATCH);
    for (uint32_t i = 0; i < BATCH; i++) {
        entries[i].receipt = got->messages[i].receipt;
    }
    apply(r, (struct op_request){.op = OP_SETTLE,
                                 .settle = {.queue = QUEUE,
                                            .kind = SETTLE_ACK,
                                            .entries = entries,
                                            .count = BATCH}});
}

/* JOBS jobs take half a period. */
static void run_jobs(struct rig *r, uint64_t count)
{
    for (const uint64_t end = sent + count; sent < end;) {
        assert_int_equal(send_jobs(r, sent, BATCH)->error.status, HF_OK);
        if (has_worker) {
            finish_batch(r);
        }
        sent += BATCH;
        r->now_ms += PERIOD_MS / 2 * BATCH / JOBS;
        (void)rig_fire_due(r);
        rig_fresh(r);
        if (sent % JOBS_PER_COMMIT == 0) {
            assert_int_equal(machine_commit(r->machine), HF_OK);
        }
    }
}

/* ---- counts ---- */

struct counts {
    uint64_t bytes;
    uint64_t pages;
    uint64_t faults;
};

static uint64_t bytes_written(void)
{
    FILE *file = fopen("/proc/thread-self/io", "r");
    char text[256] = "";

    assert_non_null(file);
    assert_true(fread(text, 1, sizeof text - 1, file) > 0);
    assert_int_equal(fclose(file), 0);
    return strtoull(strstr(text, "wchar:") + strlen("wchar:"), NULL, 10);
}

static struct counts count_now(void)
{
    return (struct counts){bytes_written(), (uint64_t)cold_pages_read(),
                           (uint64_t)cold_faults()};
}

/* The bytes are those of one job, and the others are totals. */
static struct counts count_since(struct counts before, uint64_t jobs, const char *what)
{
    const struct counts now = count_now();
    const struct counts spent = {(now.bytes - before.bytes) / jobs,
                                 now.pages - before.pages, now.faults - before.faults};

    print_message("%u %s: %u bytes written each, %u pages read, %u faults\n",
                  (unsigned)jobs, what, (unsigned)spent.bytes, (unsigned)spent.pages,
                  (unsigned)spent.faults);
    return spent;
}

static struct counts measure_jobs(struct rig *r, uint64_t jobs)
{
    const struct counts before = count_now();

    run_jobs(r, jobs);
    return count_since(before, jobs, "new jobs");
}

/* A few entries first let the newest run get its filters. A start may read a tenth of the state. */
static void restart_cold(struct rig *r)
{
    for (int i = 0; i < 100; i++) {
        apply(r, (struct op_request){.op = OP_NOOP});
    }
    cold_reopen(r);
    assert_in_range(cold_cached_pages(r), 0,
                    store_used_bytes(store_of(r)) / STORE_PAGE / 10);
    requests_done(&plan.requests);
    plan = (struct preload_plan){.reads_disk = true};
    r->before_apply = preload;
}

/* The first samples are not counted, because they read the branch pages. */
static void expect_lookups(struct rig *r,
                           void (*look_up)(struct rig *r, uint64_t number),
                           uint64_t most_pages)
{
    struct counts counts = {0};

    restart_cold(r);
    for (uint32_t turn = 0; turn < SAMPLES / 2 + SAMPLES; turn++) {
        counts = turn == SAMPLES / 2 ? count_now() : counts;
        look_up(r, aged_pick(turn, JOBS));
        rig_fresh(r);
    }
    counts = count_since(counts, SAMPLES, "lookups");
    assert_in_range(counts.pages, 0, most_pages);
    assert_in_range(counts.faults, 0, 3);
}

static void expect_cheap_jobs(struct rig *r)
{
    struct counts counts;

    restart_cold(r);
    run_jobs(r, JOBS_PER_COMMIT);
    counts = measure_jobs(r, JOBS / 5);
    assert_in_range(counts.bytes, 0, 1500);
    assert_in_range(counts.faults, 0, JOBS / 5 / 100);
}

static void expect_cheap_expiry(struct rig *r)
{
    struct counts counts;
    uint64_t used_bytes;

    restart_cold(r);
    used_bytes = store_used_bytes(store_of(r));
    counts = count_now();
    r->now_ms += 2 * PERIOD_MS;
    r->commit_every = 1;
    (void)rig_fire_due(r);
    counts = count_since(counts, sent, "expiries");
    assert_in_range(counts.bytes, 0, 1000);
    assert_in_range(counts.faults, 0, sent / 100);
    /* The hidden records go first, and then the filters of the emptied runs. */
    for (int i = 0; i < 100000 && store_used_bytes(store_of(r)) > used_bytes / 10;
         i++) {
        apply(r, (struct op_request){.op = OP_NOOP});
        rig_fresh(r);
    }
    assert_in_range(store_used_bytes(store_of(r)), 0, used_bytes / 10);
}

/* ---- lookups ---- */

static void send_again(struct rig *r, uint64_t number)
{
    assert_true(send_jobs(r, number, 1)->duplicate);
}

static enum job_state read_state(struct rig *r, uint64_t number)
{
    struct aged_id id;
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = QUEUE, .key = aged_id(&id, number)}};

    return cold_read(r, &plan, &request).job.job->state;
}

static void find_finished(struct rig *r, uint64_t number)
{
    assert_int_equal(read_state(r, number), JOB_DONE);
}

static void find_unknown(struct rig *r, uint64_t number)
{
    assert_int_equal(read_state(r, sent + number), JOB_UNKNOWN);
}

static void cancel(struct rig *r, uint64_t number)
{
    struct aged_id id;

    assert_int_equal(
        apply(r, (struct op_request){.op = OP_MODIFY,
                                     .modify = {.queue = QUEUE,
                                                .kind = MODIFY_CANCEL,
                                                .key = aged_id(&id, number)}})
            ->modify.count,
        1);
}

/* ---- the shapes ---- */

static void dedup_ids_are_cheap_to_add_find_and_forget(void **state)
{
    begin(*state, AGED_DEDUP, true);
    run_jobs(*state, JOBS);
    expect_cheap_jobs(*state);
    expect_lookups(*state, send_again, SAMPLES * 3 / 2);
    expect_cheap_expiry(*state);
}

/* A status reads the index of keys, and the job. */
static void finished_jobs_are_cheap_to_add_find_and_forget(void **state)
{
    begin(*state, AGED_KEY, true);
    run_jobs(*state, JOBS);
    expect_cheap_jobs(*state);
    expect_lookups(*state, find_finished, SAMPLES * 5 / 2);
    expect_lookups(*state, find_unknown, SAMPLES / 10);
    expect_cheap_expiry(*state);
}

static void random_groups_are_cheap_to_add(void **state)
{
    begin(*state, AGED_GROUP, false);
    run_jobs(*state, JOBS);
    expect_cheap_jobs(*state);
}

static void random_tags_are_cheap_to_add(void **state)
{
    begin(*state, AGED_TAG, false);
    run_jobs(*state, JOBS);
    expect_cheap_jobs(*state);
}

static void a_cancel_reads_its_key_its_message_and_its_due_time(void **state)
{
    begin(*state, AGED_KEY | AGED_TIMEOUT, false);
    run_jobs(*state, JOBS);
    expect_lookups(*state, cancel, SAMPLES * 7 / 2);
}

/* It also reads the parts of the count of its minute. */
static void a_cancel_reads_only_the_run_that_has_its_due_time(void **state)
{
    begin(*state, AGED_KEY | AGED_TIMEOUT, false);
    has_random_delays = true;
    run_jobs(*state, JOBS);
    assert_true(store_run_count(store_of(*state), TREE_DUE) > 1);
    expect_lookups(*state, cancel, SAMPLES * 4);
}

static void a_backlog_with_random_keys_is_cheap_to_drain(void **state)
{
    struct rig *r = *state;
    struct counts counts;

    begin(r, AGED_KEY, false);
    run_jobs(r, JOBS);
    restart_cold(r);
    counts = count_now();
    for (uint32_t done = BATCH; done <= JOBS / 2; done += BATCH) {
        finish_batch(r);
        rig_fresh(r);
        if (done % JOBS_PER_COMMIT == 0) {
            assert_int_equal(machine_commit(r->machine), HF_OK);
        }
    }
    counts = count_since(counts, JOBS / 2, "acks");
    assert_in_range(counts.bytes, 0, 1000);
    assert_in_range(counts.faults, 0, JOBS / 2 / 100);
}

static void a_key_that_is_used_again_gathers_few_tombstones(void **state)
{
    struct rig *r = *state;

    begin(r, AGED_KEY | AGED_TIMEOUT, false);
    run_jobs(r, JOBS / 5);
    for (int i = 0; i < 50; i++) {
        cancel(r, 0);
        (void)send_jobs(r, 0, 1);
        assert_int_equal(machine_commit(r->machine), HF_OK);
    }
    assert_in_range(store_tombstone_count(store_of(r)), 1, 4);
}

/* Leave the results of a producer's sends, and of as many receives and cancels. */
static void leave_results(struct rig *r, uint32_t jobs)
{
    struct slice queue = QUEUE;
    struct aged_id name;
    const struct slice session = slice_of(aged_id(&name, sent).data, 16);
    const uint32_t epoch =
        apply(r, (struct op_request){.op = OP_SESSION_OPEN,
                                     .session_open.session = session})
            ->session_open.epoch;

    for (uint32_t sequence = 1; sequence <= jobs; sequence++) {
        struct aged_id id;
        struct op_send_entry entry = aged_job(&id, sent, AGED_KEY);
        const struct slice key = aged_id(&id, sent++);
        const struct slice attempt = slice_of(key.data, 16);

        apply(r, (struct op_request){.op = OP_SEND,
                                     .send = {.queue = QUEUE,
                                              .entries = &entry,
                                              .count = 1,
                                              .session = session,
                                              .epoch = epoch,
                                              .sequence = sequence}});
        apply(r, (struct op_request){.op = OP_RECEIVE,
                                     .receive = {.queues = &queue,
                                                 .queue_count = 1,
                                                 .max = 1,
                                                 .attempt = attempt}});
        apply(r, (struct op_request){.op = OP_MODIFY,
                                     .modify = {.queue = QUEUE,
                                                .kind = MODIFY_CANCEL,
                                                .key = key,
                                                .revoke = true,
                                                .attempt = attempt}});
        rig_fresh(r);
    }
}

/* Each of the three trees has more than 100 leaves. */
static void remembered_results_are_loaded_and_forgotten_without_faults(void **state)
{
    struct rig *r = *state;
    struct counts counts;

    begin(r, AGED_KEY, false);
    while (sent < JOBS / 5) {
        leave_results(r, 1000);
    }
    rig_checkpoint(r);
    counts = count_now();
    cold_go_back(r);
    assert_in_range(count_since(counts, 1, "start").faults, 0, 60);

    /* After this time, a start no longer reads the results of receives. */
    r->now_ms += PERIOD_MS;
    restart_cold(r);
    counts = count_now();
    (void)rig_fire_due(r);
    counts = count_since(counts, sent, "forgotten results");
    assert_true(counts.pages > 500);
    assert_in_range(counts.faults, 0, 30);
}

static void an_older_state_gets_the_gains_while_it_serves(void **state)
{
    struct rig *r = *state;

    begin(r, AGED_DEDUP | AGED_KEY, true);
    run_jobs(r, JOBS - JOBS / 10);
    assert_true(measure_jobs(r, JOBS / 10).bytes > 5000);
    assert_int_equal(store_filter_bytes(store_of(r)), 0);
    rig_level(r, LEVEL_HIGHEST);
    assert_in_range(measure_jobs(r, JOBS / 10).bytes, 0, 1500);
    expect_lookups(r, find_unknown, SAMPLES / 10);
    r->before_apply = NULL;
    for (uint64_t first = 0; first < sent; first += BATCH) {
        const struct op_send_result *results = send_jobs(r, first, BATCH);

        for (uint32_t i = 0; i < BATCH; i++) {
            assert_true(results[i].duplicate);
        }
        find_finished(r, first);
        rig_fresh(r);
    }
}

/* ---- the steady shape ---- */

#define STEADY_JOBS (JOBS / 4) /* in one period */
#define STEADY_MS   (PERIOD_MS / 8)

static void begin_steady(struct rig *r)
{
    begin(r, AGED_DEDUP | AGED_KEY, true);
    assert_int_equal(rig_set(r, "q", "dedup_window", STEADY_MS), HF_OK);
    assert_int_equal(rig_set(r, "q", "keep_finished", STEADY_MS), HF_OK);
}

/* The searches and writes are those of 100 jobs. */
struct steady_cost {
    uint64_t id_lookups;
    uint64_t filter_tests;
    uint64_t seeks;
    uint64_t writes;
    uint64_t bytes;
    uint64_t peak_bytes;
};

/* The state swings between two large merges. Its peak is the same phase of every such cycle, and
 * three periods contain a whole one. */
static struct steady_cost measure_steady(struct rig *r)
{
    const uint64_t jobs = 3 * STEADY_JOBS;
    const struct store *s = store_of(r);
    const struct counts counts = count_now();
    struct steady_cost c = {store_id_lookups_total(s),
                            store_filter_tests_total(s),
                            store_filed_seeks_total(s),
                            store_filed_writes_total(s),
                            0,
                            0};

    for (uint64_t done = 0; done < jobs; done += JOBS_PER_COMMIT / 2) {
        run_jobs(r, JOBS_PER_COMMIT / 2);
        c.peak_bytes = MAX(c.peak_bytes, store_used_bytes(s));
    }
    c.id_lookups = (store_id_lookups_total(s) - c.id_lookups) * 100 / jobs;
    c.filter_tests = (store_filter_tests_total(s) - c.filter_tests) * 100 / jobs;
    c.seeks = (store_filed_seeks_total(s) - c.seeks) * 100 / jobs;
    c.writes = (store_filed_writes_total(s) - c.writes) * 100 / jobs;
    c.bytes = count_since(counts, jobs, "steady jobs").bytes;
    print_message("100 of them: %u id lookups, %u filters tested, %u seeks, %u writes; "
                  "at most %u bytes in use\n",
                  (unsigned)c.id_lookups, (unsigned)c.filter_tests, (unsigned)c.seeks,
                  (unsigned)c.writes, (unsigned)c.peak_bytes);
    return c;
}

static void expect_cheap_steady_jobs(struct steady_cost c)
{
    assert_in_range(c.id_lookups, 0, 210);
    assert_in_range(c.filter_tests, 0, 3500);
    assert_in_range(c.seeks, 0, 100);
    assert_in_range(c.writes, 0, 1800);
    assert_in_range(c.bytes, 0, 1500);
}

static void the_cost_of_a_steady_load_stops_growing(void **state)
{
    struct rig *r = *state;
    struct steady_cost early;
    struct steady_cost late;

    begin_steady(r);
    run_jobs(r, 2 * STEADY_JOBS);
    early = measure_steady(r);
    late = measure_steady(r);
    expect_cheap_steady_jobs(late);
    assert_in_range(late.bytes, 0, early.bytes * 5 / 4);
    assert_in_range(late.peak_bytes, 0, early.peak_bytes * 11 / 10);
}

static void a_state_with_tombstones_becomes_as_cheap(void **state)
{
    struct rig *r = *state;

    begin_steady(r);
    run_jobs(r, 2 * STEADY_JOBS);
    assert_true(store_tombstone_count(store_of(r)) > 0);
    rig_checkpoint(r);
    rig_reopen(r);
    rig_level(r, LEVEL_HIGHEST);
    for (uint64_t number = sent - STEADY_JOBS + BATCH; number < sent; number += 7) {
        send_again(r, number);
        find_finished(r, number);
        rig_fresh(r);
    }
    run_jobs(r, 2 * STEADY_JOBS);
    assert_int_equal(store_tombstone_count(store_of(r)), 0);
    expect_cheap_steady_jobs(measure_steady(r));
}

/* Each id returns when its old records have just been hidden. A replica without runs has no floors. */
static void an_id_is_new_just_after_its_window(void **state)
{
    struct rig *r = *state;
    struct op_buffer log = {0};
    struct rig replica;

    r->log = &log;
    begin_steady(r);
    for (int period = 0; period < 3; period++) {
        for (sent = 0; sent < STEADY_JOBS + BATCH;) {
            assert_int_equal(read_state(r, sent), JOB_UNKNOWN);
            run_jobs(r, BATCH); /* It could not receive a duplicate. */
            send_again(r, sent - 1);
            find_finished(r, sent - 1);
        }
        rig_checkpoint(r);
        rig_reopen(r);
    }
    assert_true(store_run_count(store_of(r), TREE_ONCE) > 0);
    rig_open(&replica);
    replica.config.run_records = UINT32_MAX;
    rig_reopen(&replica);
    rig_replay(&replica, &log);
    assert_int_equal(rig_digest(&replica), rig_digest(r));
    rig_done(&replica);
    r->log = NULL;
    op_buffer_done(&log);
}

#define CASE(name)         cmocka_unit_test_setup_teardown(name, rig_setup, teardown)
#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, teardown)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        CASE(dedup_ids_are_cheap_to_add_find_and_forget),
        CASE(finished_jobs_are_cheap_to_add_find_and_forget),
        CASE(random_groups_are_cheap_to_add),
        CASE(random_tags_are_cheap_to_add),
        CASE(a_cancel_reads_its_key_its_message_and_its_due_time),
        CASE(a_cancel_reads_only_the_run_that_has_its_due_time),
        CASE(a_backlog_with_random_keys_is_cheap_to_drain),
        CASE(a_key_that_is_used_again_gathers_few_tombstones),
        CASE(remembered_results_are_loaded_and_forgotten_without_faults),
        AT_LEVEL(LEVEL_ID_LAYOUT - 1, an_older_state_gets_the_gains_while_it_serves),
        CASE(the_cost_of_a_steady_load_stops_growing),
        AT_LEVEL(LEVEL_FLOORS - 1, a_state_with_tombstones_becomes_as_cheap),
        CASE(an_id_is_new_just_after_its_window),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
