/* test_founding.c: a cluster is founded once: nodes that have been in one found no other,
 * also when all their disks are missing. */
#include "raftlog/node/members/member_mark.h"
#include "tests/lib/nodes.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static int make(void **state, uint32_t count, uint32_t founders)
{
    struct nodes *n = calloc(1, sizeof *n);

    assert_non_null(n);
    nodes_init(n, count, founders);
    *state = n;
    return 0;
}

static int setup_3(void **state)
{
    return make(state, 3, 3);
}

static int setup_4(void **state)
{
    return make(state, 4, 2);
}

static int teardown(void **state)
{
    nodes_done(*state);
    free(*state);
    return 0;
}

static void stop_all(struct nodes *n, uint64_t first, uint64_t last)
{
    for (uint64_t i = first; i <= last; i++) {
        nodes_stop(n, i);
    }
}

/* Take the data directory of a stopped node away, or bring it back. */
static void move_disk(struct nodes *n, uint64_t number, bool away)
{
    char aside[FOLDER_BYTES + 32];

    (void)snprintf(aside, sizeof aside, "%s.aside", n->node[number].dir);
    if (!away) {
        nodes_wipe(n, number);
    }
    assert_int_equal(
        rename(away ? n->node[number].dir : aside, away ? aside : n->node[number].dir),
        0);
}

static bool is_blank(struct nodes *n, uint64_t number)
{
    struct raftlog_status s;

    raftlog_status(n->node[number].r, &s);
    return strcmp(s.state, "blank") == 0;
}

/* Three data disks are not mounted: the nodes say so and found no second, empty cluster.
 * With the disks everything is there again. */
static void missing_disks_found_no_second_cluster(void **state)
{
    struct nodes *n = *state;
    uint64_t applied;

    nodes_start_all(n, 3);
    nodes_propose_all(n, 50, 100);
    applied = nodes_applied(n, nodes_leader(n));
    stop_all(n, 1, 3);
    for (uint64_t i = 1; i <= 3; i++) {
        move_disk(n, i, true);
    }
    nodes_start_all(n, 3);
    for (uint64_t i = 1; i <= 3; i++) {
        nodes_wait(n, nodes_noted(n, i, "this node will not bootstrap a cluster"));
        assert_true(is_blank(n, i));
    }
    stop_all(n, 1, 3);
    for (uint64_t i = 1; i <= 3; i++) {
        move_disk(n, i, false);
    }
    nodes_start_all(n, 3);
    assert_true(nodes_applied(n, nodes_leader(n)) >= applied);
}

/* Nodes that were removed and emptied, as their own log tells to, found none beside the
 * cluster that goes on with others; they can be added again. */
static void removed_nodes_found_none_beside_the_living(void **state)
{
    struct nodes *n = *state;
    struct nodes_change c;

    nodes_start_all(n, 4);
    for (uint64_t i = 3; i <= 4; i++) {
        nodes_wait(n, nodes_change(n, nodes_leader(n), i, &c, raftlog_member_add) ==
                          HF_OK);
        nodes_wait(n, nodes_role(n, nodes_leader(n), i) == NODE_VOTER);
    }
    for (uint64_t i = 1; i <= 2; i++) {
        /* An attempt that met a change of leader may have removed it all the same. */
        nodes_wait(n, nodes_change(n, nodes_leader(n), i, &c, raftlog_member_remove) ==
                              HF_OK ||
                          nodes_role(n, nodes_leader(n), i) < 0);
    }
    stop_all(n, 1, 2);
    nodes_wipe(n, 1);
    nodes_wipe(n, 2);
    assert_int_equal(nodes_start(n, 1), HF_OK);
    assert_int_equal(nodes_start(n, 2), HF_OK);
    nodes_wait(n, nodes_noted(n, 1, "this node will not bootstrap a cluster"));
    nodes_wait(n, nodes_noted(n, 2, "this node will not bootstrap a cluster"));
    assert_true(is_blank(n, 1));
    assert_true(is_blank(n, 2));
}

/* One that has been in a cluster keeps new nodes from founding one with it. */
static void one_former_member_keeps_all_from_founding(void **state)
{
    struct nodes *n = *state;
    struct identity id = {.node = 3, .cluster = "former"};

    assert_int_equal(member_mark_write(n->node[3].member_file, &id), HF_OK);
    nodes_start_all(n, 3);
    nodes_wait(n, nodes_noted(n, 1, "or has been in a cluster before"));
    assert_true(is_blank(n, 1));
}

/* Removing the files is the act that founds anew. */
static void without_the_files_a_new_cluster_is_founded(void **state)
{
    struct nodes *n = *state;

    nodes_start_all(n, 3);
    (void)nodes_leader(n);
    stop_all(n, 1, 3);
    for (uint64_t i = 1; i <= 3; i++) {
        nodes_wipe(n, i);
        assert_int_equal(unlink(n->node[i].member_file), 0);
    }
    nodes_start_all(n, 3);
    (void)nodes_leader(n);
}

/* A member that has no such file, as one of release 0.1.0, gets it at its next start. */
static void a_member_of_before_gets_its_file(void **state)
{
    struct nodes *n = *state;

    nodes_start_all(n, 3);
    (void)nodes_leader(n);
    for (uint64_t i = 1; i <= 3; i++) {
        nodes_wait(n, member_mark_exists(n->node[i].member_file));
    }
    nodes_stop(n, 1);
    assert_int_equal(unlink(n->node[1].member_file), 0);
    assert_int_equal(nodes_start(n, 1), HF_OK);
    assert_true(member_mark_exists(n->node[1].member_file));
}

/* A node that may write to its data directory alone founds its cluster as ever, and says
 * what is missing. */
static void a_file_that_cannot_be_written_is_told(void **state)
{
    struct nodes *n = *state;

    for (uint64_t i = 1; i <= 3; i++) {
        (void)snprintf(n->node[i].member_file, sizeof n->node[i].member_file,
                       "%s/none/m", n->dir);
    }
    nodes_start_all(n, 3);
    (void)nodes_leader(n);
    nodes_wait(n, nodes_noted(n, 1, "set member-file to a writable path"));
}

/* The table of file systems tells of a disk that is not mounted. */
static void a_disk_of_fstab_is_missed(void **state)
{
    struct nodes *n = *state;
    char fstab[FOLDER_BYTES + 16];
    char disk[FOLDER_BYTES + 16];
    char found[FOLDER_BYTES + 16] = "";
    FILE *f;

    (void)snprintf(fstab, sizeof fstab, "%s/fstab", n->dir);
    (void)snprintf(disk, sizeof disk, "%s/disk", n->dir);
    assert_int_equal(mkdir(disk, 0700), 0);
    f = fopen(fstab, "we");
    assert_non_null(f);
    assert_true(fprintf(f,
                        "# a comment\n/dev/sda1 / ext4 defaults 0 1\n"
                        "/dev/sdb1 %sette ext4 defaults 0 2\n/srv %s none bind 0 0\n"
                        "none /proc proc defaults 0 0\n",
                        disk, n->dir) > 0);
    assert_int_equal(fflush(f), 0);
    assert_false(member_mark_disk_missing(fstab, disk, found, sizeof found));
    assert_false(member_mark_disk_missing(fstab, "/proc/sys", found, sizeof found));
    assert_true(fprintf(f, "/dev/sdb2 %s/ ext4 noauto 0 2\n", disk) > 0);
    assert_int_equal(fclose(f), 0);
    assert_true(member_mark_disk_missing(fstab, disk, found, sizeof found));
    assert_memory_equal(found, disk, strlen(disk));
    assert_false(member_mark_disk_missing("/nonexistent", disk, found, sizeof found));
}

int main(void)
{
#define TEST(test, setup) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(missing_disks_found_no_second_cluster, setup_3),
        TEST(removed_nodes_found_none_beside_the_living, setup_4),
        TEST(one_former_member_keeps_all_from_founding, setup_3),
        TEST(without_the_files_a_new_cluster_is_founded, setup_3),
        TEST(a_member_of_before_gets_its_file, setup_3),
        TEST(a_file_that_cannot_be_written_is_told, setup_3),
        TEST(a_disk_of_fstab_is_missed, setup_3),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
