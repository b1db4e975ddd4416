/* slow_full_disks.c: three nodes with default options fill their disks until DiskLow, and then
 * half of the messages are removed (tests/lib/backlog.h). No node may stop, and sends must work
 * within a minute and get at least half of that room.
 *
 *     cluster_full_disks [MIB [REMOVAL [backup | digest | refill | upgrade | ext4]]]
 *
 * The disks are in memory, where a removal is fastest, unless "ext4" is given.
 * With "upgrade", release 0.4.0 does the removal, which stops its nodes, and this tree takes over. */
#include "tests/lib/backlog.h"
#include "tests/lib/cases.h"
#include "tests/lib/image.h"

#include <glob.h>
#include <inttypes.h>
#include <lmdb.h>
#include <sched.h>
#include <sys/mount.h>

#define NODES 3

static struct {
    uint64_t disk_bytes;
    enum removal removal;
    const char *job;
    struct image images[NODES + 1];
    struct wire *readers[NODES + 1];
    MDB_txn *views[NODES + 1];
    struct cluster *cluster;
    struct backlog backlog;
} scene = {.backlog = {.body_bytes = 1000, .batch = 1, .window_bytes = 1000000}};

static bool job_is(const char *name)
{
    return strcmp(scene.job, name) == 0;
}

static void start(void)
{
    struct cluster_options o = {
        .program = job_is("upgrade") ? "released/0.4.0/holdfastd" : NULL};
    char data[NODES + 1][4200];

    /* The mounts end with this process. */
    if (unshare(CLONE_NEWNS) != 0 ||
        mount("", "/", "", MS_REC | MS_PRIVATE, NULL) != 0) {
        skip();
    }
    for (int i = 1; i <= NODES; i++) {
        struct image *m = &scene.images[i];
        const off_t bytes = (off_t)scene.disk_bytes;

        if (!(job_is("ext4") ? image_make(m, bytes) : image_make_in_memory(m, bytes))) {
            skip();
        }
        (void)snprintf(data[i], sizeof data[i], "%s/data", scene.images[i].mount);
        o.data[i] = data[i];
    }
    scene.cluster = cluster_start(&o);
    cluster_caller(scene.cluster, &scene.backlog.caller, "filler");
    scene.backlog.caller.attempt_ms = (int)PATIENCE_MS;
    assert_status(backlog_create(&scene.backlog), HF_OK);
}

static int teardown(void **state)
{
    (void)state;
    if (scene.cluster != NULL && !scene.cluster->agreed) {
        cluster_show_logs(scene.cluster);
    }
    caller_done(&scene.backlog.caller);
    cluster_stop(scene.cluster);
    for (int i = 1; i <= NODES; i++) {
        wire_close(scene.readers[i]);
        if (scene.images[i].mounted) {
            image_remove(&scene.images[i]);
        }
    }
    return 0;
}

/* A full disk has no room for a backup, so it is larger while the backup begins. */
static void resize(int node, uint64_t bytes)
{
    char options[64];

    (void)snprintf(options, sizeof options, "size=%" PRIu64, bytes);
    assert_int_equal(mount("", scene.images[node].mount, "", MS_REMOUNT, options), 0);
}

static void begin_backup(int node)
{
    struct op_request backup = {.op = OP_BACKUP, .backup.at_least = 1};
    struct answer a = {0};

    resize(node, 2 * scene.disk_bytes);
    assert_status(wire_call(scene.readers[node], &backup, (int)PATIENCE_MS, &a), HF_OK);
    resize(node, scene.disk_bytes + (100U << 20));
    answer_done(&a);
}

/* Like a slow checkpoint, this keeps freed pages from being reused, however slow the removal is. */
static void open_view(int node)
{
    char pattern[4200];
    MDB_env *env;
    glob_t found;

    (void)snprintf(pattern, sizeof pattern, "%s/state-*",
                   scene.cluster->node[node].data);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    assert_int_equal(mdb_env_create(&env), 0);
    assert_int_equal(mdb_env_open(env, found.gl_pathv[0], MDB_RDONLY, 0), 0);
    assert_int_equal(mdb_txn_begin(env, NULL, MDB_RDONLY, &scene.views[node]), 0);
    globfree(&found);
}

static void close_view(int node)
{
    MDB_env *env = mdb_txn_env(scene.views[node]);

    mdb_txn_abort(scene.views[node]);
    mdb_env_close(env);
}

static void begin_job(void)
{
    struct op_request digest = {.op = OP_NODE_STATUS, .node_status.digest = true};
    struct cluster *c = scene.cluster;

    for (int i = 1; i <= NODES; i++) {
        scene.readers[i] = wire_open(c->node[i].client_port, "reader");
        assert_non_null(scene.readers[i]);
        if (job_is("digest")) {
            assert_true(wire_post(scene.readers[i], &digest) != 0);
        } else if (job_is("backup")) {
            begin_backup(i);
        } else if (job_is("upgrade")) {
            open_view(i);
        }
    }
    if (job_is("refill")) {
        const int follower = cluster_follower(c);

        node_kill(c, follower);
        node_wipe(c, follower);
        node_start(c, follower);
        assert_int_equal(cluster_wait_refill(c, (int)PATIENCE_MS), follower);
    }
}

static int running_nodes(void)
{
    int count = 0;

    for (int i = 1; i <= NODES; i++) {
        count += probe_alive(scene.cluster->node[i].pid);
    }
    return count;
}

static void upgrade_stopped_nodes(void)
{
    const int64_t end = probe_deadline();

    while (running_nodes() > 1) {
        assert_true(probe_mono_ms() < end);
        probe_pause(100);
    }
    scene.cluster->program = "holdfastd";
    for (int i = 1; i <= NODES; i++) {
        node_kill(scene.cluster, i);
        close_view(i);
        print_message("0.4.0 has left %" PRIu64 " MiB free\n",
                      image_free(&scene.images[i]) >> 20);
        node_start(scene.cluster, i);
    }
}

/* Dead letters take more room than they leave, so they may have to be purged on the way. */
static void move_and_purge(void)
{
    struct backlog *b = &scene.backlog;
    int rc;

    do {
        rc = backlog_remove(b, scene.removal);
        print_message("%" PRIu64 " dead letters: %s\n", backlog_count(b, "dead"),
                      status_text(rc));
        assert_int_equal(running_nodes(), NODES);
        assert_true(rc == HF_OK || backlog_count(b, "dead") > 0);
        assert_status(queue_purge(&b->caller, "dead"), HF_OK);
        assert_status(backlog_send_more(b, 1, TIMELY_MS(60000)), HF_OK);
    } while (rc != HF_OK);
}

static void removing_half_makes_room(void **state)
{
    struct backlog *b = &scene.backlog;
    uint64_t kept, dropped;
    int64_t removed_ms;

    (void)state;
    start();
    assert_status(backlog_fill(b, scene.disk_bytes / b->body_bytes), HF_E_DISK_LOW);
    do { /* Cutting the log makes room once more. */
        assert_status(backlog_fill(b, scene.disk_bytes / b->body_bytes), HF_E_DISK_LOW);
    } while (backlog_send_more(b, 1, 3000) == HF_OK);
    kept = backlog_count(b, "keep");
    dropped = backlog_count(b, "drop");
    print_message("full with %" PRIu64 " and %" PRIu64 " messages\n", kept, dropped);
    begin_job();
    if (scene.removal >= REMOVAL_reject) {
        move_and_purge();
    } else {
        assert_status(backlog_remove(b, scene.removal), HF_OK);
    }
    if (job_is("upgrade")) {
        upgrade_stopped_nodes();
    }
    removed_ms = probe_mono_ms();
    assert_status(backlog_send_more(b, 1, TIMELY_MS(60000)), HF_OK);
    print_message("a send after %" PRId64 " ms\n", probe_mono_ms() - removed_ms);
    for (uint64_t sent = 0; sent < dropped / 2; sent += 10000) {
        assert_status(backlog_send_more(b, 10000, TIMELY_MS(60000)), HF_OK);
    }
    print_message("half as many sends after %" PRId64 " ms\n",
                  probe_mono_ms() - removed_ms);
    assert_in_range(backlog_count(b, "keep"), kept + dropped / 2, kept + dropped);
    assert_int_equal(running_nodes(), NODES);
    cluster_agree(scene.cluster);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(removing_half_makes_room, teardown)};

    scene.disk_bytes = (argc > 1 ? strtoull(argv[1], NULL, 10) : 700) << 20;
    scene.job = argc > 3 ? argv[3] : "";
    while (argc > 2 && strcmp(argv[2], removal_name(scene.removal)) != 0) {
        if (++scene.removal == REMOVALS) {
            fprintf(stderr, "there is no removal %s\n", argv[2]);
            return 2;
        }
    }
    cluster_use_default_election_timeout();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
