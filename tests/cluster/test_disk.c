/* test_disk.c: X-04, the disk of one node or of all fills up. Its data stands on a small ext4
 * image, mounted through a loop device, so that this needs root and a kernel that
 * allows it; where it is not possible the tests say so and are skipped. */
#include "tests/lib/cases.h"
#include "tests/lib/image.h"
#include "tests/lib/load.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

/* The node refuses sends below 256 MiB free and stops below 64: the image has to be
 * larger than that. */
#define IMAGE_BYTES ((off_t)900 << 20)

struct fixture {
    struct image image;
    struct cluster *cluster;
};

static struct fixture *fixture_start(void)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct cluster_options o = {0};
    char data[4200];

    assert_non_null(f);
    if (!image_make(&f->image, IMAGE_BYTES)) {
        free(f);
        return NULL;
    }
    snprintf(data, sizeof data, "%s/n1", f->image.mount);
    o.data[1] = data;
    f->cluster = cluster_start(&o);
    return f;
}

static void fixture_stop(struct fixture *f)
{
    cluster_stop(f->cluster);
    image_remove(&f->image);
    free(f);
}

/* The leader's disk runs low: within 10 s sends succeed again (another node leads),
 * the full node does not crash, acks work, nothing confirmed is lost; with space
 * again all nodes agree. */
static void x04_leader_disk_runs_low(void **state)
{
    struct fixture *f = fixture_start();
    struct cluster *c;
    struct caller k;
    struct load *l;
    struct load_options o = {.queue = "x04",
                             .senders = 2,
                             .consumers = 1,
                             .batch = 4,
                             .pause_ms = 2,
                             .body_bytes = 1000};
    int64_t start;

    (void)state;
    if (f == NULL) {
        skip();
    }
    c = f->cluster;
    cluster_caller(c, &k, "x04");
    assert_status(queue_create(&k, "x04", ""), HF_OK);
    cluster_transfer(c, 1);
    l = load_start(c, &o);
    assert_true(load_wait_confirmed(l, 500, PATIENCE_MS));
    image_fill(&f->image, 160u << 20);
    start = probe_mono_ms();
    cluster_leader_but(c, 1, TIMELY_MS(10000));
    print_message("x04: another node leads %lld ms after the leader's disk ran low\n",
                  (long long)(probe_mono_ms() - start));
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 500, PATIENCE_MS));
    assert_true(probe_alive(c->node[1].pid));

    assert_int_equal(unlink(f->image.ballast), 0);
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 200, PATIENCE_MS));
    load_stop(l);
    load_check(l);
    caller_done(&k);
    cluster_agree(c);
    fixture_stop(f);
}

/* The disk is filled to the last block under the node's feet: it ends with a
 * sentence (or goes on, when it kept enough in hand); the others serve, nothing is
 * lost; with space again it starts and is level. */
static void disk_full_to_the_last_block(void **state)
{
    struct fixture *f = fixture_start();
    struct cluster *c;
    struct caller k;
    struct load *l;
    struct load_options o = {.queue = "full",
                             .senders = 2,
                             .consumers = 1,
                             .batch = 4,
                             .pause_ms = 2,
                             .body_bytes = 4000};
    int64_t end;

    (void)state;
    if (f == NULL) {
        skip();
    }
    c = f->cluster;
    cluster_caller(c, &k, "full");
    assert_status(queue_create(&k, "full", ""), HF_OK);
    cluster_transfer(c, 1);
    l = load_start(c, &o);
    assert_true(load_wait_confirmed(l, 300, PATIENCE_MS));
    image_fill(&f->image, 0);
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 500, PATIENCE_MS));
    end = probe_mono_ms() + 8000;
    while (probe_alive(c->node[1].pid) && probe_mono_ms() < end) {
        probe_pause(20);
    }
    if (!probe_alive(c->node[1].pid)) {
        int code = node_reap(c, 1, PATIENCE_MS);

        print_message("full: the node ended with code %d\n", code);
        assert_int_equal(code, 1); /* its own decision, no signal */
    }
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 200, PATIENCE_MS));
    assert_int_equal(unlink(f->image.ballast), 0);
    if (c->node[1].pid == 0) {
        node_start(c, 1);
    }
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 200, PATIENCE_MS));
    load_stop(l);
    load_check(l);
    caller_done(&k);
    cluster_agree(c);
    fixture_stop(f);
}

/* ---- Holdfast itself fills the disks ---- */

#define BODY_BYTES  200000u

struct disks {
    struct image image[4];
    struct cluster *cluster;
    struct caller caller;
};

/* Also after a failure: a mount must not outlive the test. */
static int disks_teardown(void **state)
{
    struct disks *d = *state;

    if (d->cluster != NULL) {
        caller_done(&d->caller);
        cluster_stop(d->cluster);
    }
    for (int i = 1; i <= 3; i++) {
        if (d->image[i].mounted) {
            image_remove(&d->image[i]);
        }
    }
    free(d);
    return 0;
}

/* Nodes from `first_small` on get a disk with `room_mib` above disk-refuse-bytes; the whole image
 * in the long run. */
static struct disks *disks_start(void **state, int nodes, int first_small,
                                 uint64_t room_mib)
{
    struct disks *d = calloc(1, sizeof *d);
    struct cluster_options o = {.nodes = nodes};
    char data[4][4200];

    assert_non_null(d);
    *state = d;
    for (int i = first_small; i <= nodes; i++) {
        if (!image_make(&d->image[i], IMAGE_BYTES)) {
            skip();
        }
        if (!cluster_long()) {
            image_fill(&d->image[i], (256 + room_mib) << 20);
        }
        snprintf(data[i], sizeof data[i], "%s/data", d->image[i].mount);
        o.data[i] = data[i];
    }
    d->cluster = cluster_start(&o);
    cluster_caller(d->cluster, &d->caller, "filler");
    assert_status(queue_create(&d->caller, "q", "lease=600000"), HF_OK);
    return d;
}

static int send_large(struct disks *d)
{
    static const uint8_t body[BODY_BYTES];

    return queue_send(&d->caller, "q", body, sizeof body, NULL).status;
}

/* Until sends are rejected; the number that were stored. */
static uint64_t fill_disks(struct disks *d)
{
    uint64_t sent = 0;
    int status;

    while ((status = send_large(d)) == HF_OK) {
        sent++;
    }
    assert_status(status, HF_E_DISK_LOW);
    print_message("full after %llu MiB\n", (unsigned long long)(sent * BODY_BYTES >> 20));
    return sent;
}

static void drain(struct disks *d, uint64_t count)
{
    struct answer a = {0};

    while (count > 0) {
        assert_status(queue_receive(&d->caller, "q", count < 5 ? (uint32_t)count : 5, 0,
                                    NO_LEASE, &a),
                      HF_OK);
        assert_true(a.reply.receive.count > 0);
        count -= a.reply.receive.count;
        assert_status(queue_ack_all(&d->caller, "q", &a), HF_OK);
    }
    answer_done(&a);
}

static bool backup_works(struct disks *d)
{
    char line[4500];
    struct run r;
    bool works;

    snprintf(line, sizeof line, "--cluster %s cluster backup %s/backup",
             cluster_addresses(d->cluster), d->cluster->dir);
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
    works = r.exit_code == 0;
    run_done(&r);
    return works;
}

static bool all_shrunk(struct disks *d)
{
    for (int i = 1; i <= d->cluster->count; i++) {
        if (!node_log_contains(d->cluster, i, "the data file was shrunk")) {
            return false;
        }
    }
    return true;
}

static void recovers(void **state, int nodes, bool restart)
{
    struct disks *d = disks_start(state, nodes, 1, 100);
    int64_t begun;

    drain(d, fill_disks(d));
    for (int i = 1; restart && i <= nodes; i++) {
        node_kill(d->cluster, i);
        node_start(d->cluster, i);
    }
    begun = probe_mono_ms();
    while (!all_shrunk(d) || queue_text(&d->caller, "q", "x").status != HF_OK ||
           !backup_works(d)) {
        if (probe_mono_ms() - begun > PATIENCE_MS) {
            cluster_show_logs(d->cluster);
            fail_msg("the space has not come back");
        }
        probe_pause(200);
    }
    print_message("%d nodes: sends and backups work %lld ms after the drain\n", nodes,
                  (long long)(probe_mono_ms() - begun));
    for (int i = 0; i < 100; i++) {
        assert_status(send_large(d), HF_OK);
    }
    cluster_agree(d->cluster);
}

static void three_full_disks_recover_after_a_drain(void **state)
{
    recovers(state, 3, false);
}

static void one_full_disk_recovers_after_a_drain_and_a_crash(void **state)
{
    recovers(state, 1, true);
}

/* Another program has left 230 MiB, and more than half of the file is still in use, so it is not
 * shrunk. Its free pages take new messages; when they are used up, the node still runs. */
static void free_pages_count_as_room(void **state)
{
    struct disks *d = disks_start(state, 1, 1, 600);

    for (int i = 0; i < 1000; i++) {
        assert_status(send_large(d), HF_OK);
    }
    drain(d, 450);
    cluster_agree(d->cluster);
    image_fill(&d->image[1], 230u << 20);
    assert_true(fill_disks(d) * BODY_BYTES > 20u << 20);
    assert_true(image_free(&d->image[1]) > 64u << 20);
    drain(d, 10);
    cluster_agree(d->cluster);
}

/* The leader has room, but its followers would stop, and receives with them. */
static void a_leader_does_not_fill_the_majority(void **state)
{
    struct disks *d = disks_start(state, 3, 2, 60);

    cluster_transfer(d->cluster, 1);
    (void)fill_disks(d);
    assert_true(node_log_contains(d->cluster, 1, "the nodes with room are not a majority"));
    drain(d, 10);
    cluster_agree(d->cluster);
}

/* ---- file systems that are not disks ---- */

static void starts_with_a_warning(void **state, const char *type, const char *warning)
{
    struct disks *d = calloc(1, sizeof *d);
    struct image *m = &d->image[1];
    struct cluster_options o = {.nodes = 1};
    char options[13000] = "mode=700";
    char data[4200];

    *state = d;
    m->dir = probe_dir("disk");
    snprintf(m->mount, sizeof m->mount, "%s/mount", m->dir);
    assert_int_equal(mkdir(m->mount, 0700), 0);
    if (strcmp(type, "overlay") == 0) {
        for (const char *layer = "luw"; *layer != '\0'; layer++) {
            snprintf(data, sizeof data, "%s/%c", m->dir, *layer);
            assert_int_equal(mkdir(data, 0700), 0);
        }
        snprintf(options, sizeof options, "lowerdir=%s/l,upperdir=%s/u,workdir=%s/w", m->dir,
                 m->dir, m->dir);
    }
    if (!image_mount(m, type, options)) {
        print_message("skipped: %s cannot be mounted here\n", type);
        probe_dir_remove(m->dir);
        free(m->dir);
        skip();
    }
    snprintf(data, sizeof data, "%s/data", m->mount);
    o.data[1] = data;
    d->cluster = cluster_start(&o);
    cluster_caller(d->cluster, &d->caller, "warned");
    assert_status(queue_create(&d->caller, "q", ""), HF_OK);
    assert_status(queue_text(&d->caller, "q", "x").status, HF_OK);
    assert_true(backup_works(d));
    assert_true(node_log_contains(d->cluster, 1, warning));
    cluster_agree(d->cluster);
}

static void tmpfs_gets_a_warning(void **state)
{
    starts_with_a_warning(state, "tmpfs", "is on tmpfs");
}

static void an_overlay_gets_a_warning(void **state)
{
    starts_with_a_warning(state, "overlay", "is on an overlay file system");
}

static void a_file_system_without_a_size_is_not_full(void **state)
{
    starts_with_a_warning(state, "ramfs", "reports no size");
}

#define disks_test(f) cmocka_unit_test_teardown(f, disks_teardown)

/* With an argument, the tests in which Holdfast fills the disks: those that match it. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x04_leader_disk_runs_low),
        cmocka_unit_test(disk_full_to_the_last_block),
        disks_test(tmpfs_gets_a_warning),
        disks_test(an_overlay_gets_a_warning),
        disks_test(a_file_system_without_a_size_is_not_full),
    };
    const struct CMUnitTest filled[] = {
        disks_test(three_full_disks_recover_after_a_drain),
        disks_test(one_full_disk_recovers_after_a_drain_and_a_crash),
        disks_test(free_pages_count_as_room),
        disks_test(a_leader_does_not_fill_the_majority),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
        return cmocka_run_group_tests(filled, NULL, NULL);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
