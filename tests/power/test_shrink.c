/* test_shrink.c: the data files of a cluster under load shrink by themselves after a backlog is
 * purged, and the power goes in the middle: on each node at another step. Nothing that was
 * confirmed is lost. The backlog has 48 MiB, or more than 1 GB with HOLDFAST_LONG. */
#include "tests/lib/cases.h"
#include "tests/lib/load.h"
#include "tests/power/powered.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#define BODY_BYTES (256u << 10)
#define BATCH      4u
#define WAIT_MS    (PATIENCE_MS + 60000)

/* When the power of a node goes. */
enum step { COPY_BEGUN, COPY_SEALED, COPY_IN_FORCE, STEPS };

static const char *const step_texts[STEPS] = {
    "the copy has been begun", "the copy has its checkpoint", "CURRENT names the copy"};

static int current_state(const struct cluster *c, int node)
{
    char path[4200];
    char text[40] = "";
    FILE *f;

    snprintf(path, sizeof path, "%s/CURRENT", c->node[node].data);
    f = fopen(path, "r");
    assert_non_null(f);
    assert_non_null(fgets(text, sizeof text, f));
    assert_int_equal(fclose(f), 0);
    return (int)strtol(text + strlen("state-"), NULL, 10);
}

/* -1: there is no such file. */
static long long state_file_bytes(const struct cluster *c, int node, int state,
                                  const char *name)
{
    char path[4200];
    struct stat st;

    snprintf(path, sizeof path, "%s/state-%d/%s", c->node[node].data, state, name);
    return stat(path, &st) == 0 ? st.st_size : -1;
}

static bool has_reached(const struct cluster *c, int node, int former, enum step step)
{
    if (step == COPY_IN_FORCE) {
        return current_state(c, node) != former;
    }
    return state_file_bytes(c, node, former + 1,
                            step == COPY_BEGUN ? "data.mdb" : "checkpoint") >= 0;
}

static void make_backlog(struct caller *k, uint64_t count)
{
    static const uint8_t body[BODY_BYTES];
    struct op_send_entry entries[BATCH] = {0};
    struct answer a = {0};

    for (uint32_t i = 0; i < BATCH; i++) {
        entries[i].body = slice_of(body, sizeof body);
    }
    for (uint64_t i = 0; i < count; i += BATCH) {
        assert_status(queue_send_batch(k, "backlog", entries, BATCH, &a), HF_OK);
    }
    answer_done(&a);
}

/* At once: during a slow drain, a file would shrink before the test waits for it. */
static void purge_backlog(struct caller *k)
{
    struct op_request purge = {.op = OP_QUEUE_PURGE};
    struct answer a = {0};

    purge.queue_purge.queue = slice_text("backlog");
    assert_status(caller_call(k, &purge, true, &a), HF_OK);
    answer_done(&a);
}

static void wait_a_moment(struct cluster *c, int64_t end, int ms)
{
    if (probe_mono_ms() > end) {
        cluster_show_logs(c);
        fail_msg("a data file does not reach its size");
    }
    probe_pause(ms);
}

static void cut_each_node(struct powered *p, const int former[4])
{
    int64_t end = probe_mono_ms() + WAIT_MS;
    uint64_t first = probe_random(&p->random) % STEPS;
    bool cut[4] = {false};

    while (!cut[1] || !cut[2] || !cut[3]) {
        for (int i = 1; i <= 3; i++) {
            enum step step = (enum step)((first + (uint64_t)i) % STEPS);

            if (!cut[i] && has_reached(p->c, i, former[i], step)) {
                power_off(p, i);
                print_message("node %d: power off when %s; back in state-%d\n", i,
                              step_texts[step], current_state(p->c, i));
                power_on(p, i);
                cut[i] = true;
            }
        }
        wait_a_moment(p->c, end, 1);
    }
}

static void files_shrink_through_power_cuts(void **state)
{
    const uint64_t count = cluster_long() ? 4000 : 192;
    const long long small_bytes = cluster_long() ? 100000000 : 16 << 20;
    const struct load_options options = {.queue = "load",
                                         .senders = 2,
                                         .consumers = 2,
                                         .batch = 4,
                                         .body_bytes = 500,
                                         .pause_ms = 10};
    long long before[4];
    int former[4];
    struct powered p;
    struct caller k;
    struct load *l;
    int64_t purged;

    (void)state;
    powered_start_with(&p, NULL);
    cluster_caller(p.c, &k, "shrink");
    assert_status(caller_session(&k), HF_OK);
    assert_status(queue_create(&k, "load", "lease=5000"), HF_OK);
    assert_status(queue_create(&k, "backlog", ""), HF_OK);
    assert_status(queue_create(&k, "stays", ""), HF_OK);
    for (int i = 0; i < 100; i++) {
        assert_status(queue_text(&k, "stays", "M").status, HF_OK);
    }
    make_backlog(&k, count);
    for (int i = 1; i <= 3; i++) {
        int64_t end = probe_mono_ms() + WAIT_MS;

        while ((before[i] = state_file_bytes(p.c, i, former[i] = current_state(p.c, i),
                                             "data.mdb")) <
               (long long)count * BODY_BYTES) {
            wait_a_moment(p.c, end, 50); /* the last messages come with a checkpoint */
        }
    }
    l = load_start(p.c, &options);
    purge_backlog(&k);
    purged = probe_mono_ms();

    cut_each_node(&p, former);
    for (int i = 1; i <= 3; i++) {
        long long after;

        while (state_file_bytes(p.c, i, former[i], "data.mdb") >= 0 ||
               (after = state_file_bytes(p.c, i, current_state(p.c, i), "data.mdb")) <
                   0 ||
               after >= small_bytes) {
            wait_a_moment(p.c, purged + WAIT_MS, 50);
        }
        print_message("node %d: from %lld to %lld bytes, %lld ms after the purge\n", i,
                      before[i], after, (long long)(probe_mono_ms() - purged));
    }

    /* The new files survive a cut of all nodes. */
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 50, PATIENCE_MS));
    for (int i = 1; i <= 3; i++) {
        kill(p.c->node[i].pid, SIGKILL);
    }
    for (int i = 1; i <= 3; i++) {
        power_off(&p, i);
        power_on(&p, i);
    }
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 50, PATIENCE_MS));
    load_stop(l);
    load_check(l);
    assert_int_equal(queue_drain(&k, "stays", 100, 30000, NULL, NULL), 100);
    caller_done(&k);
    cluster_agree(p.c);
    cluster_stop(p.c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_shrink_through_power_cuts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
