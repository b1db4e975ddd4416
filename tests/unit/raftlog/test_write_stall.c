/* test_write_stall.c: nodes with a small map, whose checkpoints end only while an entry
 * waits for one. */
#include "raftlog/node/node.h"
#include "tests/lib/nodes.h"
#include "tests/lib/test.h"

#include <pthread.h>

#define ROUNDS      8 /* Together, they write more than the smallest map holds. */
#define ROUND_BYTES (24U << 20)

static struct nodes nodes;
static uv_check_t watcher;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static const atomic_bool *blocked; /* Identifies the node whose checkpoints hang. */

int __real_checkpoint_write_out(const struct checkpoint *c, const atomic_bool *hurry);
int __wrap_checkpoint_write_out(const struct checkpoint *c, const atomic_bool *hurry);

int __wrap_checkpoint_write_out(const struct checkpoint *c, const atomic_bool *hurry)
{
    pthread_mutex_lock(&mutex);
    while (blocked == hurry) {
        pthread_cond_wait(&changed, &mutex);
    }
    pthread_mutex_unlock(&mutex);
    return __real_checkpoint_write_out(c, hurry);
}

static void block_checkpoints(const struct raftlog *r)
{
    pthread_mutex_lock(&mutex);
    blocked = r != NULL ? &r->checkpoint_hurry : NULL;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

static void on_turn(uv_check_t *check)
{
    const struct raftlog *r = check->data;

    block_checkpoints(r->apply_stalled ? NULL : r);
}

static void start(uint32_t count)
{
    nodes_init(&nodes, count, count);
    assert_int_equal(uv_check_init(&nodes.loop, &watcher), 0);
    nodes.config.map_bytes = 128U << 20;
    nodes.config.checkpoint_bytes = 1U << 30; /* No refill may replace the state. */
    nodes.config.write_buffer_bytes = 0;
    nodes.config.election_ms = 2000;
    nodes_start_all(&nodes, count);
}

static int teardown(void **state)
{
    (void)state;
    uv_close((uv_handle_t *)&watcher, NULL);
    block_checkpoints(NULL);
    nodes_done(&nodes);
    return 0;
}

static void survive_slow_checkpoints(uint64_t slow)
{
    watcher.data = nodes.node[slow].r;
    assert_int_equal(uv_check_start(&watcher, on_turn), 0);
    for (int round = 0; round < ROUNDS; round++) {
        nodes_fill(&nodes, ROUND_BYTES);
        nodes_purge(&nodes, 30);
    }
    assert_int_not_equal(nodes_agree(&nodes), 0);
    assert_string_equal(nodes.node[slow].fatal, "");
    assert_true(nodes_noted(&nodes, slow, "writes wait for a checkpoint"));
}

static void slow_checkpoints_do_not_overflow_the_map_of_a_leader(void **state)
{
    (void)state;
    start(1);
    survive_slow_checkpoints(nodes_leader(&nodes));
}

static void slow_checkpoints_do_not_overflow_the_map_of_a_follower(void **state)
{
    (void)state;
    start(2);
    survive_slow_checkpoints(nodes_follower(&nodes, nodes_leader(&nodes)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(slow_checkpoints_do_not_overflow_the_map_of_a_leader,
                                  teardown),
        cmocka_unit_test_teardown(
            slow_checkpoints_do_not_overflow_the_map_of_a_follower, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
