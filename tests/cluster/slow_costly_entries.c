/* slow_costly_entries.c: small requests meet 512 MiB of large messages, on three nodes that have
 * 300 MiB of free disk space and 512 MiB of memory each. No node may stop, and the leader must stay.
 *
 *     cluster_costly_entries [CASE [upgrade]]
 *
 * With "upgrade", the requests stop the nodes of the release HOLDFAST_RELEASE, and this tree must
 * start on the same disks with nothing lost, or say how much more space it needs. */
#include "tests/lib/cases.h"
#include "tests/lib/cluster.h"
#include "tests/lib/image.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/resource.h>

#define NODES        3
#define MIB          (UINT64_C(1) << 20)
#define STORED_BYTES (512 * MIB)
#define DISK_BYTES   (1600 * MIB)
#define FREE_BYTES   (300 * MIB)
#define STOP_BYTES   (64 * MIB) /* the default of disk-stop-bytes */
#define MEMORY_BYTES (512 * MIB)

static struct {
    bool upgrades;
    struct image images[NODES + 1];
    struct cluster *cluster;
    struct caller caller;
    uint64_t term;
    struct op_request requests[LIMIT_BATCH];
    uint8_t body[LIMIT_MESSAGE_BYTES];
} scene;

static int call(struct op_request request, struct answer *a)
{
    return caller_call(&scene.caller, &request, false, a);
}

static int setup(void **state)
{
    static char program[64];
    struct cluster_options o = {.program = scene.upgrades ? program : NULL};
    static char data[NODES + 1][4200];

    (void)state;
    if (scene.upgrades) {
        assert_non_null(getenv("HOLDFAST_RELEASE"));
        (void)snprintf(program, sizeof program, "released/%s/holdfastd",
                       getenv("HOLDFAST_RELEASE"));
    }
    for (int i = 1; i <= NODES; i++) {
        assert_true(image_make_in_memory(&scene.images[i], DISK_BYTES));
        (void)snprintf(data[i], sizeof data[i], "%s/data", scene.images[i].mount);
        o.data[i] = data[i];
    }
    scene.cluster = cluster_start(&o);
    cluster_caller(scene.cluster, &scene.caller, "test");
    scene.caller.attempt_ms = PATIENCE_MS;
    return queue_create(&scene.caller, "q", "max_message_bytes=4194304");
}

static int teardown(void **state)
{
    (void)state;
    if (!scene.cluster->agreed) {
        cluster_show_logs(scene.cluster);
    }
    caller_done(&scene.caller);
    cluster_stop(scene.cluster);
    for (int i = 1; i <= NODES; i++) {
        image_remove(&scene.images[i]);
    }
    return 0;
}

static void start_with_little_memory(void)
{
    const struct rlimit limit = {MEMORY_BYTES, MEMORY_BYTES};

    for (int i = 1; i <= NODES; i++) {
        node_start(scene.cluster, i);
        if (strstr(scene.cluster->program, "released") == NULL) {
            assert_int_equal(
                prlimit(scene.cluster->node[i].pid, RLIMIT_DATA, &limit, NULL), 0);
        }
    }
    (void)cluster_leader(scene.cluster, PATIENCE_MS);
}

/* A restart puts all messages into the checkpoint, whose pages cannot be written over. */
static void make_space_scarce(void)
{
    cluster_agree_running(scene.cluster, PATIENCE_MS);
    scene.cluster->agreed = false; /* The teardown shows the logs of a later failure. */
    for (int i = 1; i <= NODES; i++) {
        assert_int_equal(node_term(scene.cluster, i), 0);
    }
    for (int i = 1; i <= NODES; i++) {
        image_fill(&scene.images[i], FREE_BYTES);
    }
    start_with_little_memory();
    scene.term = cluster_term(scene.cluster);
}

static int running_nodes(void)
{
    int count = 0;

    for (int i = 1; i <= NODES; i++) {
        count += probe_alive(scene.cluster->node[i].pid);
    }
    return count;
}

static void await_stopped_nodes(void)
{
    const int64_t end = probe_deadline();

    while (running_nodes() > 1) {
        assert_true(probe_mono_ms() < end);
        probe_pause(100);
    }
    scene.cluster->program = "holdfastd";
    for (int i = 1; i <= NODES; i++) {
        node_kill(scene.cluster, i);
        print_message("the release has left %" PRIu64 " MiB free\n",
                      image_free(&scene.images[i]) / MIB);
    }
}

/* The leader is paused while they are written, so that it reads them in one turn. */
static void post_together(uint32_t count, int expected)
{
    const int leader = cluster_leader(scene.cluster, PATIENCE_MS);
    struct wire *w = wire_open(scene.cluster->node[leader].client_port, "test");
    uint64_t ids[LIMIT_BATCH];
    struct answer a = {0};

    assert_non_null(w);
    node_pause(scene.cluster, leader);
    for (uint32_t i = 0; i < count; i++) {
        ids[i] = wire_post(w, &scene.requests[i]);
    }
    node_resume(scene.cluster, leader);
    if (scene.upgrades) {
        await_stopped_nodes();
        start_with_little_memory();
    }
    for (uint32_t i = 0; i < count && !scene.upgrades; i++) {
        assert_status(wire_take(w, ids[i], scene.requests[i].op, PATIENCE_MS, &a),
                      HF_OK);
        assert_status(a.reply.error.status, expected);
    }
    answer_done(&a);
    wire_close(w);
}

static void expect_sound_cluster(void)
{
    assert_int_equal(running_nodes(), NODES);
    if (!scene.upgrades) {
        assert_int_equal(cluster_term(scene.cluster), scene.term);
    }
    cluster_agree(scene.cluster);
}

/* ---- cancels ---- */

/* Each of the `keys` keys is one letter, and gets an equal share of the messages. */
static uint32_t schedule(uint32_t bytes, uint32_t keys)
{
    const uint32_t count = (uint32_t)(STORED_BYTES / bytes);

    for (uint32_t i = 0; i < count; i++) {
        const uint8_t list[] = {0x91, 0xa1, (uint8_t)('a' + i % keys)};
        const struct op_send_entry fields = {.keys = slice_of(list, sizeof list),
                                             .delay = {true, 3600000}};

        assert_status(queue_send(&scene.caller, "q", scene.body, bytes, &fields).status,
                      HF_OK);
    }
    make_space_scarce();
    return count;
}

static struct slice key_number(uint32_t number)
{
    return slice_of("abcdefghijklmnopqrstuvwxyzABCDEF" + number, 1);
}

static void refuse_transactions(uint32_t bytes, uint32_t keys, uint32_t transactions)
{
    static struct op_cancel cancels[LIMIT_BATCH];
    static struct op_tx_item items[LIMIT_BATCH];
    const uint32_t count = schedule(bytes, keys);

    for (uint32_t i = 0; i < transactions; i++) {
        cancels[i] = (struct op_cancel){.key = key_number(i % keys)};
        items[i] = (struct op_tx_item){
            .queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancels[i]};
        scene.requests[i] =
            (struct op_request){.op = OP_TX, .tx = {.items = &items[i], .count = 1}};
    }
    post_together(transactions, HF_E_TOO_LARGE);
    assert_int_equal(queue_stats(&scene.caller, "q", NULL).scheduled, count);
    expect_sound_cluster();
}

static void one_transaction(void **state)
{
    (void)state;
    refuse_transactions(2 * MIB, 1, 1);
}

static void many_transactions(void **state)
{
    (void)state;
    refuse_transactions(4 * MIB, 8, LIMIT_BATCH);
}

static void cancels(void **state)
{
    const uint32_t keys = 4;

    (void)state;
    (void)schedule(4 * MIB, keys);
    for (uint32_t i = 0; i < keys; i++) {
        scene.requests[i] = (struct op_request){.op = OP_MODIFY,
                                                .modify = {.queue = slice_text("q"),
                                                           .kind = MODIFY_CANCEL,
                                                           .key = key_number(i)}};
    }
    post_together(keys, HF_OK);
    assert_int_equal(queue_stats(&scene.caller, "q", NULL).scheduled, 0);
    expect_sound_cluster();
}

/* ---- commits ---- */

static void commit_all(bool with_dedup_ids)
{
    const struct slice topic = slice_text("t");
    const uint32_t count = STORED_BYTES / LIMIT_MESSAGE_BYTES;
    struct answer a = {0};

    assert_status(
        call((struct op_request){.op = OP_TOPIC_CREATE, .topic_create.topic = topic},
             &a),
        HF_OK);
    assert_status(
        call((struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                 .topic_subscribe = {.topic = topic,
                                                     .queue = slice_text("q")}},
             &a),
        HF_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct op_send_entry message = {.body =
                                            slice_of(scene.body, sizeof scene.body)};
        char id[16];

        (void)snprintf(id, sizeof id, "%u", i);
        message.dedup_id = with_dedup_ids ? slice_text(id) : (struct slice){0};
        assert_status(call((struct op_request){.op = OP_TOPIC_PREPARE,
                                               .topic_prepare = {.topic = topic,
                                                                 .send = &message}},
                           &a),
                      HF_OK);
        scene.requests[i] =
            (struct op_request){.op = OP_TOPIC_DECIDE,
                                .topic_decide = {.topic = topic,
                                                 .has_id = true,
                                                 .id = a.reply.topic_prepare.id,
                                                 .kind = DECISION_COMMIT}};
    }
    answer_done(&a);
    make_space_scarce();
    post_together(count, HF_OK);
    assert_true(queue_until(&scene.caller, "q", PATIENCE_MS, queue_ready_is, count));
    assert_int_equal(queue_drain(&scene.caller, "q", count, LIMIT_WAIT_MS, NULL, NULL),
                     count);
    expect_sound_cluster();
}

static void commits(void **state)
{
    (void)state;
    commit_all(false);
}

/* A committed message loses its dedup id, so its body is written again. */
static void commits_with_dedup_ids(void **state)
{
    (void)state;
    commit_all(true);
}

/* ---- publishes ---- */

#define PUBLISHERS 24

/* The space that the last advice in a node's log asks for. */
static uint64_t advised_bytes(int node)
{
    static const char advice[] = "free disk space for at least ";
    FILE *log = fopen(scene.cluster->node[node].log, "r");
    uint64_t mib = 0;
    char line[2048];

    assert_non_null(log);
    while (fgets(line, sizeof line, log) != NULL) {
        const char *at = strstr(line, advice);

        mib = at != NULL ? strtoull(at + strlen(advice), NULL, 10) : mib;
    }
    (void)fclose(log);
    print_message("node %d asks for %" PRIu64 " MiB\n", node, mib);
    return mib * MIB;
}

/* A node can be ready before it has applied the log, and again before it notices that its disk is
 * full. It stays up only if it still has room when all nodes have the same state. */
static bool stays_up(int node)
{
    char digests[2048];

    return node_ready(scene.cluster, node) &&
           cluster_digests(scene.cluster, digests, sizeof digests) &&
           image_free(&scene.images[node]) >= STOP_BYTES;
}

/* Each node may stop once more, and then gets exactly the space that it asks for. */
static void start_and_follow_advice(void)
{
    const int64_t end = probe_deadline();
    bool enlarged[NODES + 1] = {false};
    int ready = 0;

    for (int i = 1; i <= NODES; i++) {
        node_start(scene.cluster, i);
    }
    for (int i = 1; ready < NODES; i = i % NODES + 1) {
        char size[64];

        assert_true(probe_mono_ms() < end);
        if (!probe_alive(scene.cluster->node[i].pid)) {
            assert_false(enlarged[i]);
            enlarged[i] = true;
            node_kill(scene.cluster, i);
            (void)snprintf(size, sizeof size, "size=%" PRIu64,
                           DISK_BYTES + advised_bytes(i));
            assert_int_equal(mount("", scene.images[i].mount, "", MS_REMOUNT, size), 0);
            node_start(scene.cluster, i);
        }
        ready = stays_up(i) ? ready + 1 : 0;
        probe_pause(100);
    }
}

static void subscribe_all(struct slice topic)
{
    struct answer a = {0};

    assert_status(
        call((struct op_request){.op = OP_TOPIC_CREATE, .topic_create.topic = topic},
             &a),
        HF_OK);
    for (unsigned i = 0; i < LIMIT_SUBSCRIBERS; i++) {
        struct op_request request = {.op = OP_TOPIC_SUBSCRIBE,
                                     .topic_subscribe.topic = topic};
        char name[16];

        (void)snprintf(name, sizeof name, "s%u", i);
        assert_status(queue_create(&scene.caller, name, ""), HF_OK);
        request.topic_subscribe.queue = slice_text(name);
        assert_status(call(request, &a), HF_OK);
    }
    answer_done(&a);
}

/* The requests have 220 KB in all, and their copies would take more than the free space. */
static void publishes(void **state)
{
    struct op_send_entry entries[LIMIT_SMALL_PUBLISH];
    struct op_request request = {.op = OP_PUBLISH,
                                 .publish = {.topic = slice_text("t"),
                                             .entries = entries,
                                             .count = LIMIT_SMALL_PUBLISH}};
    struct wire *wires[PUBLISHERS];
    uint64_t ids[PUBLISHERS];
    uint64_t confirmed = 0;
    struct answer a = {0};
    int leader;

    (void)state;
    for (unsigned i = 0; i < LIMIT_SMALL_PUBLISH; i++) {
        entries[i] = (struct op_send_entry){
            .body = slice_of(scene.body, 100),
            .keys = slice_text("\x91\xbfthe key of each of the messages")};
    }
    subscribe_all(request.publish.topic);
    make_space_scarce();
    leader = cluster_leader(scene.cluster, PATIENCE_MS);
    for (int i = 0; i < PUBLISHERS; i++) {
        wires[i] = wire_open(scene.cluster->node[leader].client_port, "test");
        assert_non_null(wires[i]);
    }
    node_pause(scene.cluster, leader);
    for (int i = 0; i < PUBLISHERS; i++) {
        ids[i] = wire_post(wires[i], &request);
    }
    node_resume(scene.cluster, leader);
    for (int i = 0; i < PUBLISHERS; i++) {
        const int rc = wire_take(wires[i], ids[i], OP_PUBLISH, PATIENCE_MS, &a);
        const int status = rc == HF_OK ? a.reply.error.status : rc;

        assert_true(scene.upgrades || status == HF_OK || status == HF_E_DISK_LOW ||
                    status == HF_E_RATE_LIMITED);
        confirmed += status == HF_OK ? LIMIT_SMALL_PUBLISH : 0;
        wire_close(wires[i]);
    }
    answer_done(&a);
    if (scene.upgrades) {
        await_stopped_nodes();
        start_and_follow_advice();
    }
    assert_in_range(confirmed, 1, queue_stats(&scene.caller, "s0", NULL).ready);
    expect_sound_cluster();
    print_message("%" PRIu64 " MiB are left\n", image_free(&scene.images[1]) / MIB);
}

int main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(one_transaction), TEST(many_transactions),      TEST(cancels),
        TEST(commits),         TEST(commits_with_dedup_ids), TEST(publishes),
    };

    /* The mounts end with this process. */
    if (unshare(CLONE_NEWNS) != 0 ||
        mount("", "/", "", MS_REC | MS_PRIVATE, NULL) != 0) {
        printf("skipped: mounting a file system needs root\n");
        return 77;
    }
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    scene.upgrades = argc > 2 && strcmp(argv[2], "upgrade") == 0;
    if (probe_timing() && !scene.upgrades) {
        cluster_use_default_election_timeout();
    } else {
        cluster_use_long_election_timeout();
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
