/* burst.c: see burst.h. */
#include "tests/bench/cost/burst.h"

#include "proto/check.h"
#include "raftlog/level.h"
#include "raftlog/machine/merged.h"
#include "raftlog/node/recovery/seed.h"
#include "raftlog/node/statedir.h"
#include "tests/lib/cluster.h"
#include "tests/lib/image.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/resource.h>

#define NODES        3
#define CONNECTIONS  32
#define MIB          (UINT64_C(1) << 20)
#define DISK_BYTES   (4096 * MIB)
#define FREE_BYTES   (300 * MIB)
#define MEMORY_BYTES (512 * MIB)
/* The state's time is this far ahead of the clocks, so that the cluster continues from it. */
#define AHEAD_MS 3600000

static struct {
    struct image images[NODES + 1];
    struct cluster *cluster;
    struct caller caller;
    struct op_request requests[LIMIT_ENTRY_RECORDS];
    uint32_t count;
    int expected_status;
    pthread_barrier_t start;
    atomic_uint expected, retriable, unanswered;
    atomic_int other_status;
} burst;

bool burst_prepare(void)
{
    if (probe_timing()) {
        cluster_use_default_election_timeout();
    }
    /* The mounts end with this process. */
    return unshare(CLONE_NEWNS) == 0 &&
           mount("", "/", "", MS_REC | MS_PRIVATE, NULL) == 0;
}

static void call(struct op_request *request)
{
    struct answer a = {0};

    CHECK(caller_call(&burst.caller, request, true, &a) == HF_OK);
    answer_done(&a);
}

/* A client sends the requests of a merged command one by one. */
static void add_requests(struct op_request request)
{
    const uint32_t count = merged_count(&request);

    CHECK(burst.count + count <= LIMIT_ENTRY_RECORDS);
    merged_first(&request);
    burst.requests[burst.count++] = request;
    for (uint32_t i = 1; i < count; i++) {
        merged_next(&request);
        burst.requests[burst.count++] = request;
    }
}

/* The entry's other commands are those that the leader proposes by itself. */
static void decode_requests(void)
{
    struct entry_reader reader;

    entry_seal(&scene.entry, scene.rig.now_ms);
    CHECK(entry_open(slice_of(scene.entry.buffer.data, scene.entry.buffer.len),
                     &reader) == HF_OK);
    while (reader.count > 0) {
        struct op_request request;
        struct op_error error = {0};
        struct command command;

        CHECK(entry_next(&reader, &command) == HF_OK);
        if (op_name(command.type) != NULL) {
            CHECK(op_decode_fields(command.body, command.type, &scene.arena, &request,
                                   &error) == HF_OK);
            request.op = command.type;
            /* Only the leader may shorten a history, and does so on these disks. */
            if (request.op != OP_TOPIC_HISTORY || !request.topic_history.before.set) {
                add_requests(request);
            }
        }
    }
}

static void move_state_to(const char *dir)
{
    const struct seed seed = {
        .kind = SEED_RESTORED, .index = scene.rig.index, .term = scene.rig.term};
    char path[STATEDIR_PATH_BYTES];
    struct run moved;

    rig_checkpoint(&scene.rig);
    rig_close(&scene.rig);
    statedir_path(dir, 1, path);
    run_program((const char *[]){"/bin/mv", scene.rig.state, path, NULL}, "", 0,
                PATIENCE_MS, &moved);
    CHECK(moved.exit_code == 0 && seed_write(dir, &seed) == HF_OK &&
          statedir_switch(dir, 1) == HF_OK);
    run_done(&moved);
    rig_remove_dir(scene.rig.dir);
}

static void add_voter(int node)
{
    const int64_t end_ms = probe_deadline();
    struct answer a = {0};

    /* The leader rejects this until the node has contacted it. */
    while (caller_call(&burst.caller,
                       REQUEST(MEMBER_ADD, member_add, .node = (uint64_t)node), false,
                       &a) != HF_OK) {
        CHECK(probe_mono_ms() < end_ms);
        probe_pause(50);
    }
    node_wait_applied(burst.cluster, node, a.reply.stamp.index, PATIENCE_MS);
    call(REQUEST(MEMBER_PROMOTE, member_promote, .node = (uint64_t)node));
    answer_done(&a);
}

static void start_cluster(void)
{
    struct cluster_options options = {.nodes = 1, .spares = NODES - 1};

    for (int i = 1; i <= NODES; i++) {
        CHECK(image_make_in_memory(&burst.images[i], DISK_BYTES));
        options.data[i] = burst.images[i].mount;
    }
    move_state_to(options.data[1]);
    burst.cluster = cluster_start(&options);
    cluster_caller(burst.cluster, &burst.caller, "test");
    burst.caller.attempt_ms = PATIENCE_MS;
    for (int i = 2; i <= NODES; i++) {
        node_start(burst.cluster, i);
        add_voter(i);
    }
}

static void limit_resources(int node)
{
    const struct image *image = &burst.images[node];
    const struct rlimit limit = {MEMORY_BYTES, MEMORY_BYTES};
    char size[64];

    (void)snprintf(size, sizeof size, "size=%" PRIu64,
                   DISK_BYTES - image_free(image) + FREE_BYTES);
    CHECK(mount("", image->mount, "", MS_REMOUNT, size) == 0);
    CHECK(prlimit(burst.cluster->node[node].pid, RLIMIT_DATA, &limit, NULL) == 0);
}

static void *send_all(void *connection)
{
    const uint32_t count = burst.count;
    uint64_t ids[LIMIT_ENTRY_RECORDS];
    struct answer a = {0};

    (void)pthread_barrier_wait(&burst.start);
    for (uint32_t i = 0; i < count; i++) {
        struct op_request request = burst.requests[i];

        ids[i] = wire_post(connection, &request);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (wire_take(connection, ids[i], burst.requests[i].op, PATIENCE_MS, &a) !=
            HF_OK) {
            burst.unanswered++;
        } else if (a.reply.error.status == burst.expected_status) {
            burst.expected++;
        } else if (a.reply.error.status == HF_E_RATE_LIMITED ||
                   a.reply.error.status == HF_E_DISK_LOW) {
            burst.retriable++;
        } else {
            burst.other_status = a.reply.error.status;
        }
    }
    answer_done(&a);
    wire_close(connection);
    return NULL;
}

static void send_together(struct op_request *first)
{
    const int leader = cluster_leader(burst.cluster, PATIENCE_MS);
    pthread_t threads[CONNECTIONS];

    CHECK(pthread_barrier_init(&burst.start, NULL, CONNECTIONS + 1) == 0);
    for (int i = 0; i < CONNECTIONS; i++) {
        struct wire *w =
            wire_open(burst.cluster->node[leader].client_port, scene.rig.actor);

        CHECK(w != NULL && pthread_create(&threads[i], NULL, send_all, w) == 0);
    }
    (void)pthread_barrier_wait(&burst.start);
    call(first);
    for (int i = 0; i < CONNECTIONS; i++) {
        CHECK(pthread_join(threads[i], NULL) == 0);
    }
}

/* Until every node has applied the requests, and the first timers behind them. */
static void await_all_nodes(void)
{
    struct answer a = {0};

    for (int i = 1; i <= NODES; i++) {
        CHECK(node_status(burst.cluster, cluster_leader(burst.cluster, PATIENCE_MS),
                          false, &a) == HF_OK);
        node_wait_applied(burst.cluster, i, a.reply.node_status.last_index,
                          PATIENCE_MS);
    }
    answer_done(&a);
}

static bool is_sound(uint64_t term)
{
    for (int i = 1; i <= NODES; i++) {
        if (!probe_alive(burst.cluster->node[i].pid)) {
            printf("  FAIL: node %d has exited\n", i);
            return false;
        }
    }
    await_all_nodes();
    if (cluster_term(burst.cluster) != term) {
        printf("  FAIL: there was an election\n");
        return false;
    }
    return true;
}

bool burst_run(const struct scenario *s)
{
    const struct slice timers = slice_text("timers");
    const bool raises = s->type == COMMAND_LEVEL;
    int64_t begin_ms;
    uint64_t term;
    bool passed;

    scene_open(LEVEL_HIGHEST);
    scene.rig.now_ms = probe_wall_ms() + AHEAD_MS;
    s->build();
    burst.expected_status = s->status;
    decode_requests();
    if (!raises) {
        (void)scene_apply(REQUEST(FREEZE, freeze, .feature = timers));
    }
    start_cluster();
    await_all_nodes();
    for (int i = 1; i <= NODES; i++) {
        limit_resources(i);
    }
    term = cluster_term(burst.cluster);
    begin_ms = probe_mono_ms();
    send_together(raises ? &(struct op_request){.op = OP_CLUSTER_UPGRADE}
                         : REQUEST(THAW, thaw, .feature = timers));
    passed = is_sound(term) && burst.unanswered == 0 &&
             (burst.expected > 0 || burst.count == 0);
    printf(
        "%-17s %-46s %6" PRId64
        " ms; of %u requests, %u as expected, %u to retry, %u unanswered; others: %s\n",
        command_name(s->type), s->name, probe_mono_ms() - begin_ms,
        burst.count * CONNECTIONS, burst.expected, burst.retriable, burst.unanswered,
        burst.other_status != HF_OK ? status_name(burst.other_status) : "none");
    if (!passed) {
        cluster_show_logs(burst.cluster);
    }
    caller_done(&burst.caller);
    cluster_stop(burst.cluster);
    for (int i = 1; i <= NODES; i++) {
        image_remove(&burst.images[i]);
    }
    return passed;
}
