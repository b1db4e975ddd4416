/* test_space.c: what the data directory takes does not depend on how much has gone
 * through it, only on what is there. */
#include "tests/lib/cases.h"

#include "raftlog/node/statedir.h"
#include "raftlog/store/roots.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#define MIB         (1u << 20)
#define LARGE_BYTES (256u << 10)
#define SMALL_BYTES 100u

static uint64_t counted;

/* Up to four files that new segments of the log take over are there or not, as it
 * happened: they do not count (raftlog/log/spare.h). */
static int count_file(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    const char *name = path + at->base;
    bool spare = strncmp(name, "spare-", 6) == 0 || strcmp(name, "filling") == 0;

    counted += kind == FTW_F && !spare ? (uint64_t)st->st_blocks * 512 : 0;
    return 0;
}

/* What the files below it take on the disk; some may go meanwhile. */
static uint64_t folder_bytes(const struct cluster *c, int node, const char *folder)
{
    char path[4200];

    snprintf(path, sizeof path, "%s/%s", c->node[node].data, folder);
    counted = 0;
    (void)nftw(path, count_file, 8, FTW_PHYS);
    return counted;
}

/* Until each node's directory takes at most so much. */
static void wait_below(struct cluster *c, uint64_t log_bytes, uint64_t all_bytes)
{
    int64_t end = probe_deadline();
    int i;

    for (i = 1; i <= c->count; i++) {
        while (folder_bytes(c, i, "log") > log_bytes ||
               folder_bytes(c, i, "") > all_bytes) {
            if (probe_mono_ms() > end) {
                fail_msg("node %d: %" PRIu64 " MiB of log, more than %" PRIu64
                         ", or %" PRIu64 " in all, "
                         "more than %" PRIu64 "",
                         i, folder_bytes(c, i, "log") / MIB, log_bytes / MIB,
                         folder_bytes(c, i, "") / MIB, all_bytes / MIB);
            }
            probe_pause(100);
        }
        print_message("node %d: %" PRIu64 " MiB of log, %" PRIu64 " MiB in all\n", i,
                      folder_bytes(c, i, "log") / MIB, folder_bytes(c, i, "") / MIB);
    }
}

/* few messages with large bodies, each acked at once. The log is cut by its bytes
 * and not by its entries: an idle node keeps checkpoint-bytes, trailing-bytes and two
 * segments of it, and a store of about what was written between two checkpoints. */
static void x16_large_bodies_still_trim_the_log(void **state)
{
    static const char *const flags[] = {"--checkpoint-bytes", "16MiB",
                                        "--trailing-bytes", "8MiB", NULL};
    struct cluster_options o = {.flags = flags};
    struct cluster *c = cluster_start(&o);
    uint8_t *body = calloc(1, LARGE_BYTES);
    int count = cluster_long() ? 2000 : 250, i;
    uint64_t log_bytes = (16 + 8 + 2 * 16) << 20;
    struct caller k;

    (void)state;
    assert_non_null(body);
    cluster_caller(c, &k, "x16");
    assert_status(queue_create(&k, "x16", ""), HF_OK);
    for (i = 0; i < count; i++) {
        struct taken t;

        assert_status(queue_send(&k, "x16", body, LARGE_BYTES, NULL).status, HF_OK);
        t = queue_take(&k, "x16", 5000, 30000);
        assert_true(t.any);
        assert_status(queue_ack(&k, "x16", t.receipt).status, HF_OK);
    }
    wait_below(c, log_bytes, 2 * log_bytes);
    free(body);
    caller_done(&k);
    cluster_agree(c);
    cluster_stop(c);
}

/* ---- churn ---- */

/* The processor time that a process has used, in ms. */
static int64_t cpu_ms(pid_t pid)
{
    unsigned long user = 0, system = 0;
    char path[64], line[1024] = "";
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    f = fopen(path, "r");
    assert_non_null(f);
    assert_non_null(fgets(line, sizeof line, f));
    fclose(f);
    assert_int_equal(sscanf(strrchr(line, ')') + 1,
                            " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu",
                            &user, &system),
                     2);
    return (int64_t)(user + system) * 1000 / sysconf(_SC_CLK_TCK);
}

/* 100 small messages and one large one. */
static void put_some(struct caller *k, const uint8_t *body)
{
    struct op_send_entry entries[100] = {0};
    struct answer a = {0};
    int i;

    for (i = 0; i < 100; i++) {
        entries[i].body = (struct slice){body, SMALL_BYTES};
    }
    assert_status(queue_send_batch(k, "x14", entries, 100, &a), HF_OK);
    answer_done(&a);
    assert_status(queue_send(k, "x14", body, LARGE_BYTES, NULL).status, HF_OK);
}

static void take_some(struct caller *k)
{
    struct answer a = {0};
    uint32_t left = 101;

    while (left > 0) {
        assert_status(queue_receive(k, "x14", left, 5000, 30000, &a), HF_OK);
        assert_true(a.reply.receive.count > 0);
        assert_status(queue_ack_all(k, "x14", &a), HF_OK);
        left -= a.reply.receive.count;
    }
    answer_done(&a);
}

static uint64_t checkpoint_of(const struct cluster *c, int node)
{
    char dir[STATEDIR_PATH_BYTES];
    uint8_t roots[ROOTS_BYTES];
    uint64_t index, term;

    statedir_path(c->node[node].data, 1, dir);
    return roots_load(dir, roots, &index, &term) == HF_OK ? index : 0;
}

/* Replace the oldest 5 MiB of messages, and wait for the checkpoints that this causes. Otherwise
 * the speed of the disk would decide how many freed pages can be reused. */
static void replace_batch(struct cluster *c, struct caller *k, const uint8_t *body)
{
    struct answer a = {0};
    int64_t end;

    assert_status(node_status(c, cluster_leader(c, PATIENCE_MS), false, &a), HF_OK);
    for (int i = 0; i < 20; i++) {
        put_some(k, body);
        take_some(k);
    }
    end = probe_deadline();
    for (int node = 1; node <= c->count; node++) {
        while (checkpoint_of(c, node) <= a.reply.node_status.applied) {
            assert_true(probe_mono_ms() < end);
            probe_pause(20);
        }
    }
    answer_done(&a);
}

struct churn {
    int64_t cpu_ms;       /* of the leader */
    uint64_t store_bytes; /* The largest on any node after any batch. */
};

static struct churn churn(struct cluster *c, struct caller *k, const uint8_t *body,
                          int batches)
{
    pid_t leader = c->node[cluster_leader(c, PATIENCE_MS)].pid;
    int64_t before = cpu_ms(leader);
    struct churn out = {0};

    while (batches-- > 0) {
        replace_batch(c, k, body);
        for (int node = 1; node <= c->count; node++) {
            uint64_t bytes = folder_bytes(c, node, "state-1");

            out.store_bytes = bytes > out.store_bytes ? bytes : out.store_bytes;
        }
    }
    out.cpu_ms = cpu_ms(leader) - before;
    return out;
}

/* 100 bytes and 256 KiB by turns, over a backlog that stays at 5,000. The pages
 * that large bodies leave are used again, and finding them does not become dearer. */
static void x14_churn_keeps_size_and_cost(void **state)
{
    static const char *const flags[] = {"--checkpoint-bytes", "1MiB",
                                        "--trailing-bytes", "32MiB", NULL};
    struct cluster_options o = {.flags = flags};
    struct cluster *c = cluster_start(&o);
    uint8_t *body = calloc(1, LARGE_BYTES);
    int batches = cluster_long() ? 75 : 3, i;
    struct churn first, last = {0};
    struct caller k;

    (void)state;
    assert_non_null(body);
    cluster_caller(c, &k, "x14");
    assert_status(queue_create(&k, "x14", ""), HF_OK);
    for (i = 0; i < 50; i++) {
        put_some(&k, body);
    }
    (void)churn(c, &k, body, batches); /* checkpoints have let pages go */
    first = churn(c, &k, body, batches);
    for (i = 0; i < 3; i++) {
        last = churn(c, &k, body, batches);
        print_message("x14: %" PRIu64 " MiB, %lld ms of processor; at first %" PRIu64
                      " and %lld\n",
                      last.store_bytes / MIB, (long long)last.cpu_ms,
                      first.store_bytes / MIB, (long long)first.cpu_ms);
    }
    assert_int_equal(queue_stats(&k, "x14", NULL).ready, 50 * 101);
    /* Three times the backlog. Without reuse, the short run would need over 90 MiB. */
    assert_true(last.store_bytes <= 48 * MIB);
    assert_timely(last.cpu_ms <= first.cpu_ms * 2 + 200);
    free(body);
    caller_done(&k);
    cluster_agree(c);
    cluster_stop(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x16_large_bodies_still_trim_the_log),
        cmocka_unit_test(x14_churn_keeps_size_and_cost),
    };

    cluster_use_long_election_timeout();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
