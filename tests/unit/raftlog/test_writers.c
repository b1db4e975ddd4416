/* test_writers.c: overlapping syncs of the log. The test decides when each write and each sync ends. */
#include "raftlog/log/writers.h"
#include "tests/lib/test.h"

#include <unistd.h>

static struct {
    uv_loop_t loop;
    struct writers *writers;
    struct disk_write writes[DISK_WRITES_MAX];
    uv_sem_t may_write, written, may_sync[DISK_WRITES_MAX], ended;
    int sync_status[DISK_WRITES_MAX];
    int reported_status[DISK_WRITES_MAX];
    unsigned reported;
    bool due;
} rig;

/* The number of the write that each thread has. A write carries it as its offset. */
static uint64_t current[DISK_WRITES_MAX];

static int do_write(void *ctx, unsigned thread, const struct disk_write *w,
                    bool *needs_sync)
{
    (void)ctx;
    current[thread] = w->offset;
    *needs_sync = true;
    uv_sem_wait(&rig.may_write);
    return HF_OK;
}

/* Every sync is long enough to be worth overlapping. */
static int do_sync(void *ctx, unsigned thread)
{
    (void)ctx;
    uv_sem_post(&rig.written);
    usleep(2 * WRITERS_DISTANCE_MIN_NS / 1000);
    uv_sem_wait(&rig.may_sync[current[thread]]);
    return rig.sync_status[current[thread]];
}

static void on_ended(void *ctx, const struct disk_write *w, uint64_t took_ns)
{
    (void)ctx, (void)w, (void)took_ns;
    uv_sem_post(&rig.ended);
}

static void on_done(struct disk_write *w, int status)
{
    assert_int_equal(w->offset, rig.reported);
    rig.reported_status[rig.reported++] = status;
}

static void on_due(struct disk_write *w)
{
    (void)w;
    rig.due = true;
}

static void submit(unsigned number)
{
    rig.writes[number] =
        (struct disk_write){.offset = number, .done = on_done, .overlap_due = on_due};
    writers_submit(rig.writers, &rig.writes[number]);
}

static void finish_write(void)
{
    uv_sem_post(&rig.may_write);
    uv_sem_wait(&rig.written);
}

static void finish_sync(unsigned number, int status)
{
    rig.sync_status[number] = status;
    uv_sem_post(&rig.may_sync[number]);
    uv_sem_wait(&rig.ended);
    writers_report(rig.writers);
}

static void await_due(void)
{
    for (rig.due = false; !rig.due;) {
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    }
}

static void begin_syncs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        while (i > 0 && !writers_may_overlap(rig.writers)) {
            await_due();
        }
        submit(i);
        finish_write();
    }
}

static int setup(void **state)
{
    static const struct writers_callbacks callbacks = {do_write, do_sync, on_ended};

    (void)state;
    memset(&rig, 0, sizeof rig);
    assert_int_equal(uv_loop_init(&rig.loop), 0);
    assert_int_equal(uv_sem_init(&rig.may_write, 0), 0);
    assert_int_equal(uv_sem_init(&rig.written, 0), 0);
    assert_int_equal(uv_sem_init(&rig.ended, 0), 0);
    for (unsigned i = 0; i < DISK_WRITES_MAX; i++) {
        assert_int_equal(uv_sem_init(&rig.may_sync[i], 0), 0);
    }
    rig.writers = writers_open(&rig.loop, &callbacks, NULL);
    /* Nothing overlaps until two syncs have been slow. */
    for (int i = 0; i < 2; i++) {
        begin_syncs(1);
        assert_false(writers_may_overlap(rig.writers));
        finish_sync(0, HF_OK);
        rig.reported = 0;
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    writers_close(rig.writers);
    assert_int_equal(uv_run(&rig.loop, UV_RUN_DEFAULT), 0);
    return uv_loop_close(&rig.loop);
}

static void writes_keep_their_distance_and_are_reported_in_order(void **state)
{
    const uint64_t began_ns = uv_hrtime();

    (void)state;
    begin_syncs(DISK_WRITES_MAX);
    assert_true(uv_hrtime() - began_ns >=
                (uint64_t)(DISK_WRITES_MAX - 1) * WRITERS_DISTANCE_MIN_NS);
    assert_false(writers_may_overlap(rig.writers));
    for (unsigned i = DISK_WRITES_MAX; i-- > 0;) {
        assert_int_equal(rig.reported, 0);
        finish_sync(i, HF_OK);
    }
    assert_int_equal(rig.reported, DISK_WRITES_MAX);
    assert_int_equal(rig.reported_status[DISK_WRITES_MAX - 1], HF_OK);
}

static void a_write_waits_until_the_previous_one_is_written(void **state)
{
    (void)state;
    submit(0);
    usleep(10 * WRITERS_DISTANCE_MIN_NS /
           1000); /* Let the distance pass, so that it is not the reason. */
    assert_false(writers_may_overlap(rig.writers));
    finish_write();
    await_due();
    assert_true(writers_may_overlap(rig.writers));
    finish_sync(0, HF_OK);
}

static void one_failed_sync_fails_all_in_flight(void **state)
{
    (void)state;
    begin_syncs(3);
    finish_sync(1, HF_E_IO);
    assert_false(writers_may_overlap(rig.writers));
    finish_sync(0, HF_OK);
    finish_sync(2, HF_OK);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(rig.reported_status[i], HF_E_IO);
    }
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(writes_keep_their_distance_and_are_reported_in_order),
        T(a_write_waits_until_the_previous_one_is_written),
        T(one_failed_sync_fails_all_in_flight),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
