/* test_slow_disk.c: whole nodes, of which one has a disk that takes its time to sync
 * the log. This program's fdatasync stands before the C library's. */
#include "tests/lib/nodes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

/* Every sync of a log segment below this folder takes so long. */
static char slow_dir[FOLDER_BYTES + 32];
static atomic_int slow_ms;

int fdatasync(int fd)
{
    char link[64];
    char path[4096];
    ssize_t n;

    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    path[n > 0 ? n : 0] = '\0';
    for (int waited = 0;
         waited < atomic_load(&slow_ms) && /* first: slow_dir is written while it is 0 */
         strstr(path, slow_dir) == path && strstr(path, "/log/") != NULL;
         waited++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    return 0;
}

static void slow_down(const struct node *x, int ms)
{
    (void)snprintf(slow_dir, sizeof slow_dir, "%s/", x->dir);
    atomic_store(&slow_ms, ms);
}

static int setup(void **state)
{
    struct nodes *n = calloc(1, sizeof *n);

    nodes_init(n, 3, 3);
    *state = n;
    return 0;
}

static int teardown(void **state)
{
    atomic_store(&slow_ms, 0);
    nodes_done(*state);
    free(*state);
    return 0;
}

/* There is always something more to write; it stops all the same. */
static void a_follower_with_a_slow_disk_stops_under_load(void **state)
{
    struct nodes *n = *state;
    uint64_t leader;
    struct node *slow;
    uint64_t begun;

    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    slow = &n->node[nodes_follower(n, leader)];
    nodes_propose_all(n, 100, 100);
    slow_down(slow, 50);
    nodes_propose_all(n, 100, 100);
    raftlog_stop(slow->r);
    begun = uv_hrtime();
    while (!slow->stopped && uv_hrtime() - begun < 5000000000u) {
        nodes_propose_all(n, 1, 100);
    }
    print_message("stopped after %llu ms\n",
                  (unsigned long long)((uv_hrtime() - begun) / 1000000));
    assert_true(slow->stopped);
    raftlog_close(slow->r);
    slow->r = NULL;
}

/* The leader's disk hangs while its heartbeats go on: one of the others leads, with all
 * that was confirmed. What was under way is answered when the disk goes on. */
static void a_leader_whose_disk_hangs_gives_way(void **state)
{
    struct nodes *n = *state;
    uint64_t leader;
    uint64_t begun;
    int applied;

    nodes_start_all(n, 3);
    nodes_propose_all(n, 100, 100);
    leader = nodes_leader(n);
    applied = n->applied;
    slow_down(&n->node[leader], 60000);
    begun = uv_hrtime();
    assert_int_equal(nodes_propose(n, leader, 100), HF_OK);
    nodes_wait(n, nodes_leader(n) != leader);
    assert_int_equal(nodes_propose(n, nodes_leader(n), 100), HF_OK);
    nodes_wait(n, n->applied == applied + 1);
    print_message("served again after %llu ms\n",
                  (unsigned long long)((uv_hrtime() - begun) / 1000000));
    atomic_store(&slow_ms, 0);
    nodes_wait(n, n->applied == applied + 2);
    assert_true(nodes_agree(n) != 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_follower_with_a_slow_disk_stops_under_load,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_leader_whose_disk_hangs_gives_way, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
