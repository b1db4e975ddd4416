/* test_write_stall.c: nodes with a small map, in which a slow checkpoint or backup keeps
 * freed pages from being reused. */
#include "raftlog/node/node.h"
#include "raftlog/store/store.h"
#include "tests/lib/nodes.h"
#include "tests/lib/probe.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#define ROUNDS      8 /* Together, they write more than the smallest map holds. */
#define ROUND_BYTES (24U << 20)
#define CACHE_BYTES (4U << 20)

static struct nodes nodes;
static uv_check_t watcher;
static struct store_view *view;
static uv_mutex_t mutex;
static uv_cond_t changed;
static const atomic_bool *blocked; /* Identifies the node whose checkpoints hang. */

int __real_checkpoint_write_out(const struct checkpoint *c,
                                const struct writeout_pace *pace);
int __wrap_checkpoint_write_out(const struct checkpoint *c,
                                const struct writeout_pace *pace);

int __wrap_checkpoint_write_out(const struct checkpoint *c,
                                const struct writeout_pace *pace)
{
    uv_mutex_lock(&mutex);
    while (blocked == &pace->hurry) {
        uv_cond_wait(&changed, &mutex);
    }
    uv_mutex_unlock(&mutex);
    return __real_checkpoint_write_out(c, pace);
}

static void block_checkpoints(const struct raftlog *r)
{
    uv_mutex_lock(&mutex);
    blocked = r != NULL ? &r->checkpoint_pace.hurry : NULL;
    uv_cond_signal(&changed);
    uv_mutex_unlock(&mutex);
}

static void on_turn(uv_check_t *check)
{
    const struct raftlog *r = check->data;

    block_checkpoints(r->apply_stalled ? NULL : r);
}

static void close_view(void)
{
    store_view_close(view);
    view = NULL;
}

static void start(uint32_t count)
{
    nodes_init(&nodes, count, count);
    assert_int_equal(uv_check_init(&nodes.loop, &watcher), 0);
    nodes.config.map_bytes = 128U << 20;
    nodes.config.checkpoint_bytes = 1U << 30; /* No refill may replace the state. */
    nodes.config.write_buffer_bytes = 0;
    nodes.config.cache_bytes = CACHE_BYTES;
    nodes.config.election_ms = 4000;
    nodes_start_all(&nodes, count);
}

static int teardown(void **state)
{
    (void)state;
    uv_close((uv_handle_t *)&watcher, NULL);
    block_checkpoints(NULL);
    close_view();
    nodes_done(&nodes);
    return 0;
}

static void fill_and_purge(void)
{
    nodes_fill(&nodes, ROUND_BYTES);
    nodes_purge(&nodes, 30);
}

static void slow_checkpoints_do_not_overflow_the_map(void **state)
{
    (void)state;
    start(1);
    watcher.data = nodes.node[nodes_leader(&nodes)].r;
    assert_int_equal(uv_check_start(&watcher, on_turn), 0);
    for (int round = 0; round < ROUNDS; round++) {
        fill_and_purge();
    }
    assert_string_equal(nodes.node[1].fatal, "");
    assert_true(nodes_noted(&nodes, 1, "writes wait until freed pages"));
}

static void a_long_checkpoint_hurries_before_it_counts_as_stuck(void **state)
{
    struct raftlog *r;

    (void)state;
    start(1);
    r = nodes.node[nodes_leader(&nodes)].r;
    nodes_wait_ms(&nodes, PATIENCE_MS, r->checkpoint == NULL);
    block_checkpoints(r);
    nodes_fill(&nodes, 1U << 20);
    nodes_wait_ms(&nodes, PATIENCE_MS,
                  r->checkpoint != NULL && r->pace.checkpoint_ms == r->checkpoint_ms);
    assert_false(r->checkpoint_pace.hurry);
    r->pace.facts.checkpoint_age_ms = PACE_STUCK_CHECKPOINT_MS / 2;
    nodes_wait_ms(&nodes, PATIENCE_MS, r->checkpoint_pace.hurry);
    assert_int_not_equal(r->pace.condition, CONDITION_STUCK_CHECKPOINT);
}

static void a_follower_waits_for_a_slow_backup_in_bounded_memory(void **state)
{
    struct raftlog *r;
    uint64_t last;

    (void)state;
    start(2);
    r = nodes.node[nodes_follower(&nodes, nodes_leader(&nodes))].r;
    /* A shrink waits for a real backup, but would replace the file under this view. */
    shrink_has_ended(&r->shrink.rule, INT64_MAX / 2, 0);
    assert_int_equal(store_view_open(machine_store(r->machine), &view), HF_OK);
    for (int round = 0; round < ROUNDS; round++) {
        fill_and_purge();
    }
    last = nodes_applied(&nodes, nodes_leader(&nodes));
    nodes_wait_ms(&nodes, PATIENCE_MS,
                  r->apply_stalled &&
                      machine_durable(r->machine) == machine_applied(r->machine) &&
                      driver_cached_bytes(r->driver) <= 4ULL * CACHE_BYTES);
    assert_true(driver_bytes_above(r->driver, machine_applied(r->machine)) >
                ROUND_BYTES);
    close_view();
    nodes_wait_ms(&nodes, PATIENCE_MS, machine_applied(r->machine) >= last);
    assert_int_not_equal(nodes_agree(&nodes), 0);
}

static void held_pages_are_no_reason_to_remove_acked_messages(void **state)
{
    static uint8_t block[60000];
    struct rig rig;
    struct store *store;

    (void)state;
    rig_open_sized(&rig, LEVEL_HIGHEST, 16U << 20);
    store = machine_store(rig.machine);
    for (int pass = 0; pass < 3; pass++) { /* Each replaces the same 6 MB. */
        for (uint64_t key = 1; key <= 100; key++) {
            store_put(store, TREE_MSG, slice_of(&key, sizeof key),
                      slice_of(block, sizeof block));
        }
        assert_int_equal(store_commit(store), HF_OK);
    }
    assert_true(machine_store_full(rig.machine));
    assert_int_equal(machine_store_excess_bytes(rig.machine), 0);
    rig_done(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(slow_checkpoints_do_not_overflow_the_map, teardown),
        cmocka_unit_test_teardown(a_follower_waits_for_a_slow_backup_in_bounded_memory,
                                  teardown),
        cmocka_unit_test_teardown(a_long_checkpoint_hurries_before_it_counts_as_stuck,
                                  teardown),
        cmocka_unit_test(held_pages_are_no_reason_to_remove_acked_messages),
    };

    if (uv_mutex_init(&mutex) != 0 || uv_cond_init(&changed) != 0) {
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
