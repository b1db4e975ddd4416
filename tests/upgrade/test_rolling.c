/* test_rolling.c: a cluster of the previous release is upgraded while it runs, node by node,
 * and taken back. Whoever leads whom, no client notices, and all nodes hold the same
 * after each step. */
#include "raftlog/level.h"
#include "tests/lib/cases.h"
#include "tests/lib/load.h"
#include "tests/lib/raise.h"
#include "tests/upgrade/release.h"
#include "tests/upgrade/stored.h"

#define RELEASED release_daemon()
#define TODAY    "holdfastd"
#define STORED   HOLDFAST_SOURCE "/tests/upgrade/stored/%s.tar.xz"

#define BACKUP_BYTES_MAX (64u << 20)

static struct cluster *released_cluster(void)
{
    struct cluster_options o = {.program = RELEASED};

    return cluster_start(&o);
}

static void start_ready(struct cluster *c, int node, const char *program)
{
    int64_t end = probe_deadline();

    c->node_program[node] = program;
    node_start(c, node);
    while (!node_ready(c, node)) {
        if (probe_mono_ms() > end || !probe_alive(c->node[node].pid)) {
            cluster_show_logs(c);
            fail_msg("node %d does not become ready as %s", node, program);
        }
        probe_pause(10);
    }
}

/* Start a node again as another program: one that ended in order, or one that died. */
static void change(struct cluster *c, int node, const char *program, bool dies)
{
    if (dies) {
        node_kill(c, node);
    } else {
        assert_int_equal(node_term(c, node), 0);
    }
    start_ready(c, node, program);
}

static void more_sends(struct load *l)
{
    if (!load_wait_confirmed(l, load_confirmed(l) + 50, PATIENCE_MS)) {
        fail_msg("nothing is confirmed any more");
    }
}

/* Clients work while a node gets another program; then each node leads once, that one
 * last, and it is killed as the leader. */
static void change_under_load(struct cluster *c, int node, const char *program)
{
    static int times;
    struct load_options o = {.senders = 2, .consumers = 2, .pause_ms = 1};
    struct caller k;
    struct load *l;
    char queue[16];

    times++;
    print_message("node %d becomes %s\n", node, program);
    snprintf(queue, sizeof queue, "load-%d", times);
    o.queue = queue;
    cluster_caller(c, &k, "rolling");
    assert_status(queue_create(&k, queue, "lease=2000"), HF_OK);
    caller_done(&k);
    l = load_start(c, &o);
    more_sends(l);
    change(c, node, program, times % 2 == 0);
    for (int i = 0; i < 3; i++) {
        cluster_transfer(c, (node + i) % 3 + 1);
        more_sends(l);
    }
    node_kill(c, node);
    more_sends(l);
    node_start(c, node);
    load_stop(l);

    load_check(l);
    cluster_agree(c);
}

/* Followers first, the leader last, as the manual says; then all the way back, which is
 * possible as long as the cluster's level is that of the release. */
static void nodes_are_upgraded_and_taken_back(void **state)
{
    struct cluster *c = released_cluster();

    (void)state;
    for (int i = 0; i < 3; i++) {
        int node = cluster_follower(c);

        while (c->node_program[node] != NULL) {
            node = node % 3 + 1;
        }
        change_under_load(c, node, TODAY);
    }
    for (int node = 1; node <= 3; node++) {
        change_under_load(c, node, RELEASED);
    }
    cluster_stop(c);
}

/* Three messages in a queue that takes three, through a delay and to their ack. */
static void fill_and_empty(struct caller *k, const char *queue)
{
    struct answer a = {0};

    for (int i = 0; i < 3; i++) {
        assert_status(queue_later(k, queue, "acked", 300).status, HF_OK);
    }
    for (uint32_t taken = 0; taken < 3; taken += a.reply.receive.count) {
        assert_status(queue_receive(k, queue, 3, 60000, NO_LEASE, &a), HF_OK);
        assert_status(queue_ack_all(k, queue, &a), HF_OK);
    }
    answer_done(&a);
}

/* An upgraded follower is elected, moves due messages, and dies: the others, which are
 * the release, did the same as it. What was acked stays away, and there was room for what
 * came after it. */
static void due_messages_are_moved_alike(void **state)
{
    struct cluster *c = released_cluster();
    struct answer a = {0};
    struct caller k;

    (void)state;
    change(c, 3, TODAY, false);
    cluster_transfer(c, 3);
    cluster_caller(c, &k, "small");
    assert_status(queue_create(&k, "small", "max_messages=3"), HF_OK);
    fill_and_empty(&k, "small");
    for (int i = 0; i < 3; i++) {
        assert_status(queue_text(&k, "small", "confirmed").status, HF_OK);
    }
    caller_done(&k);
    node_kill(c, 3);
    (void)cluster_leader(c, PATIENCE_MS);
    cluster_caller(c, &k, "small");
    assert_status(queue_receive(&k, "small", 10, 60000, NO_LEASE, &a), HF_OK);
    assert_int_equal(a.reply.receive.count, 3);
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(
            slice_equal(a.reply.receive.messages[i].body, slice_text("confirmed")));
    }
    answer_done(&a);
    caller_done(&k);
    node_start(c, 3);
    cluster_agree(c);
    cluster_stop(c);
}

/* ---- the level ---- */

/* Run the tool of today with these words. It must end with `code` and print this text;
 * NULL, or what was wrong. */
static const char *tool(struct cluster *c, int code, const char *text,
                        const char *words)
{
    static char wrong[2048];
    char line[512];
    struct run r;
    bool ok;

    snprintf(line, sizeof line, "--cluster %s %s", cluster_addresses(c), words);
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
    ok = r.exit_code == code &&
         (strstr(r.out, text) != NULL || strstr(r.err, text) != NULL);
    snprintf(wrong, sizeof wrong, "holdfast %s: exit code %d, not %d and '%s': %s%s",
             words, r.exit_code, code, text, r.out, r.err);
    run_done(&r);
    return ok ? NULL : wrong;
}

static void expect(struct cluster *c, int code, const char *text, const char *words)
{
    const char *wrong = tool(c, code, text, words);

    if (wrong != NULL) {
        cluster_show_logs(c);
        fail_msg("%s", wrong);
    }
}

/* A released program on a disk of the next level, or with a log that raises it: it ends
 * with a sentence, and has changed nothing for the program of today. */
static void released_program_refuses(struct cluster *c, int node)
{
    static const char sentence[] = "written by a later version of holdfastd";

    c->node_program[node] = RELEASED;
    node_start(c, node);
    assert_int_equal(node_reap(c, node, PATIENCE_MS), 1);
    if (!node_log_contains(c, node, sentence)) {
        cluster_show_logs(c);
        fail_msg("node %d did not say: %s", node, sentence);
    }
    start_ready(c, node, TODAY);
}

/* Nor does it restore a backup of the next level, whether by its header or by that of the
 * stream in it. */
static void released_program_restores_nothing(struct cluster *c)
{
    char file[600], words[1300];
    uint8_t *data;
    struct run r;
    size_t len;
    FILE *f;

    snprintf(file, sizeof file, "%s/backup", c->dir);
    snprintf(words, sizeof words, "cluster backup %s", file);
    expect(c, 0, "", words);
    snprintf(words, sizeof words, "--restore %s --data %s/restored", file, c->dir);
    for (int i = 0; i < 2; i++) {
        run_words(cluster_program(RELEASED), words, "", 0, PATIENCE_MS, &r);
        if (r.exit_code != 1 || strstr(r.err, "a later version of holdfastd") == NULL) {
            fail_msg("%s %s: exit code %d: %s", RELEASED, words, r.exit_code, r.err);
        }
        run_done(&r);
        /* Now the header is that of the release. */
        f = fopen(file, "r+");
        assert_non_null(f);
        data = malloc(BACKUP_BYTES_MAX);
        assert_non_null(data);
        len = fread(data, 1, BACKUP_BYTES_MAX, f);
        assert_in_range(len, 1000, BACKUP_BYTES_MAX - 1);
        data[7] = (uint8_t)release_level();
        raise_seal_backup(data, len);
        rewind(f);
        assert_int_equal(fwrite(data, 1, len, f), len);
        assert_int_equal(fclose(f), 0);
        free(data);
    }
}

/* The node has applied what the leader has by now. */
static void caught_up(struct cluster *c, int node)
{
    struct answer a = {0};

    assert_status(node_status(c, cluster_leader(c, PATIENCE_MS), false, &a), HF_OK);
    node_wait_applied(c, node, a.reply.node_status.applied, PATIENCE_MS);
    answer_done(&a);
}

/* As long as one node is of the release nothing new can be used, and nobody raises the
 * level. When it is raised, clients go on, also when the leader dies in that moment;
 * from then on the released program refuses, on a disk that has seen it and on one that
 * has not. */
static void a_raised_level_is_for_good(void **state)
{
    struct load_options o = {
        .queue = "load", .senders = 2, .consumers = 2, .pause_ms = 1};
    struct cluster *c = released_cluster();
    struct load *l;
    char text[64];
    int leader;

    (void)state;
    expect(c, 0, "", "queue create load --set lease=2s");
    change(c, 1, TODAY, false);
    change(c, 2, TODAY, true);
    cluster_transfer(c, 1);
    expect(c, 1, "node 3 runs a version that supports no higher level",
           "cluster upgrade --timeout 1s");
    snprintf(text, sizeof text, "node 3 runs version %s: upgrade it",
             release_version());
    expect(c, 0, text, "cluster status");
    change(c, 3, TODAY, false);
    snprintf(text, sizeof text, "every node supports level %u", LEVEL_HIGHEST);
    expect(c, 0, text, "cluster status");
    l = load_start(c, &o);
    more_sends(l);
    node_kill(c, 3); /* its disk will not know of it */
    more_sends(l);
    expect(c, 0, "", "cluster upgrade");
    leader = cluster_leader(c, PATIENCE_MS);
    released_program_refuses(c, 3);
    node_kill(c, leader);
    more_sends(l);
    start_ready(c, leader, TODAY);
    caught_up(c, leader);
    assert_int_equal(node_term(c, leader), 0); /* its state knows of it */
    released_program_refuses(c, leader);
    load_stop(l);
    load_check(l);
    snprintf(text, sizeof text, "level %u of the cluster", LEVEL_HIGHEST);
    expect(c, 0, text, "cluster status");
    released_program_restores_nothing(c);
    expect(c, 0, "", "queue create late --set wait=5s");
    cluster_agree(c);
    cluster_stop(c);
}

/* ---- the whole state, from one to the other ---- */

/* Take a node in as soon as it has knocked; returns when it votes. */
static void add(struct cluster *c, int node)
{
    int64_t end = probe_deadline();
    char words[64];

    node_start(c, node);
    snprintf(words, sizeof words, "cluster add %d", node);
    while (tool(c, 0, "", words) != NULL) {
        assert_true(probe_mono_ms() < end);
    }
    snprintf(words, sizeof words, "cluster promote %d", node);
    expect(c, 0, "", words);
}

/* One node of the release on its stored backup, and two spares. */
static struct cluster *restored_cluster(void)
{
    const struct cluster_options o = {.nodes = 1, .spares = 2, .program = RELEASED};
    struct cluster *c = cluster_prepare(&o);
    char *stored;
    char line[1024];
    struct run r;

    snprintf(line, sizeof line, STORED, release_version());
    stored = stored_unpack(line);
    snprintf(line, sizeof line, "--restore %s/backup --data %s", stored,
             c->node[1].data);
    run_words(cluster_program(RELEASED), line, "", 0, PATIENCE_MS, &r);
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
    probe_dir_remove(stored);
    free(stored);
    node_start(c, 1);
    (void)cluster_leader(c, PATIENCE_MS);
    return c;
}

/* A node with an empty disk is sent the whole state, here one with something of
 * everything in it: by a leader of the release, and then by one of today. */
static void an_empty_disk_is_filled_by_either(void **state)
{
    struct cluster *c = restored_cluster();

    (void)state;
    c->node_program[2] = TODAY;
    add(c, 2);
    add(c, 3);
    cluster_agree(c);
    cluster_transfer(c, 2);
    node_kill(c, 3);
    node_wipe(c, 3);
    node_start(c, 3);
    assert_int_equal(cluster_leader(c, PATIENCE_MS), 2);
    cluster_agree(c);
    cluster_stop(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(due_messages_are_moved_alike),
        cmocka_unit_test(an_empty_disk_is_filled_by_either),
        cmocka_unit_test(nodes_are_upgraded_and_taken_back),
    };
    const struct CMUnitTest with_a_new_level[] = {
        cmocka_unit_test(a_raised_level_is_for_good),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    if (release_lacks_a_level()) {
        failed += cmocka_run_group_tests(with_a_new_level, NULL, NULL);
    }
    return failed;
}
