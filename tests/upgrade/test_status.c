/* test_status.c: `holdfast cluster status --check` is right also while nodes of two releases
 * run side by side, and while the cluster's level is still that of the older one. */
#include "raftlog/level.h"
#include "tests/lib/cases.h"
#include "tests/lib/situation.h"
#include "tests/upgrade/release.h"

#define RELEASED release_daemon()
#define TODAY    "holdfastd"

static void become_today(struct cluster *c, int node)
{
    int64_t end = probe_deadline();

    assert_int_equal(node_term(c, node), 0);
    c->node_program[node] = TODAY;
    node_start(c, node);
    while (!node_ready(c, node)) {
        assert_true(probe_mono_ms() < end);
        probe_pause(20);
    }
}

/* An empty cluster would use the new level as soon as all nodes know it. */
static void queue_is_made(struct cluster *c)
{
    struct caller k;

    cluster_caller(c, &k, "status");
    assert_status(queue_create(&k, "kept", ""), HF_OK);
    caller_done(&k);
}

static void third_is_upgraded(struct cluster *c)
{
    become_today(c, 3);
    cluster_transfer(c, 3);
}

static void second_dies(struct cluster *c)
{
    node_kill(c, 2);
}

static void second_is_back(struct cluster *c)
{
    node_start(c, 2);
}

static void old_one_leads_and_third_dies(struct cluster *c)
{
    cluster_transfer(c, 1);
    node_kill(c, 3);
}

static void third_is_back(struct cluster *c)
{
    node_start(c, 3);
    cluster_transfer(c, 3);
}

/* By a machine with an empty disk and another address, which the third node fills. */
static void second_is_replaced(struct cluster *c)
{
    struct cluster_node *n = &c->node[2];

    node_kill(c, 2);
    node_wipe(c, 2);
    n->peer_port = probe_port();
    n->client_port = probe_port();
    c->ports[1] = n->client_port;
    c->node_program[2] = TODAY;
    node_start(c, 2);
}

static void last_is_upgraded(struct cluster *c)
{
    become_today(c, 1);
}

static void new_level_is_used(struct cluster *c)
{
    char line[512];
    struct run r;

    (void)snprintf(line, sizeof line, "--cluster %s cluster upgrade",
                   cluster_addresses(c));
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
}

/* A new machine got the old package. */
static void first_is_replaced_by_the_release(struct cluster *c)
{
    cluster_transfer(c, 3);
    node_kill(c, 1);
    node_wipe(c, 1);
    c->node_program[1] = RELEASED;
    node_start(c, 1);
}

static void two_releases(void **state)
{
    const bool behind = release_lacks_a_level();
    char old_level[32], can_be_raised[64], new_level[32], too_old[96];
    const struct situation mixed[] = {
        {"three nodes of the release", queue_is_made, .says = old_level, .may_fail = 1},
        {"the third was upgraded and leads", third_is_upgraded,
         .says = behind ? "upgrade it" : release_version(), .may_fail = 1},
        {"one of the release died", second_dies, 1, "DEGRADED: 2 of 3", .silent = 1},
        {"it is back", second_is_back, .may_fail = 1},
        {"the upgraded one died, the release leads", old_one_leads_and_third_dies, 1,
         "DEGRADED: 2 of 3", .silent = 1},
        {"it is back and leads", third_is_back, .may_fail = 1},
        {"a machine was replaced by one at another address", second_is_replaced,
         .may_fail = 1},
        {"all were upgraded", last_is_upgraded,
         .says = behind ? can_be_raised : new_level, .may_fail = 1},
    };
    const struct situation raised[] = {
        {"the new level is used", new_level_is_used, .says = new_level, .may_fail = 1},
        {"a machine was replaced by one with the release",
         first_is_replaced_by_the_release, 1, too_old, .tool_only = true},
        {"it was upgraded", last_is_upgraded, .may_fail = 1},
    };
    const struct cluster_options o = {.program = RELEASED};
    struct cluster *c = cluster_start(&o);

    (void)state;
    (void)snprintf(old_level, sizeof old_level, "level %u", release_level());
    (void)snprintf(can_be_raised, sizeof can_be_raised,
                   "level %u of the cluster: every node", release_level());
    (void)snprintf(new_level, sizeof new_level, "level %u of the cluster",
                   LEVEL_HIGHEST);
    (void)snprintf(too_old, sizeof too_old,
                   "node 1 runs version %s, which does not support level %u",
                   release_version(), LEVEL_HIGHEST);
    situations_hold(c, "", mixed, sizeof mixed / sizeof mixed[0]);
    if (behind) {
        situations_hold(c, "", raised, sizeof raised / sizeof raised[0]);
    }
    cluster_agree(c);
    cluster_stop(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(two_releases)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
