/* test_failure.c: the record of a failure, and the SKIP that gets past one. tests/cluster/bugs.py has the
 * same with real nodes. */
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/frozen/skip.h"
#include "raftlog/node/halt/avoid.h"
#include "tests/lib/folder.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static struct failure failure_at(uint64_t index, uint32_t command)
{
    return (struct failure){.kind = FAILURE_DEFECT,
                            .index = index,
                            .in_command = true,
                            .command = command,
                            .operation = "SEND",
                            .feature = "SEND",
                            .subject_kind = FAILURE_OF_QUEUE,
                            .subject = "orders",
                            .source = "raftlog/machine/send.c:7",
                            .cause = "the state is inconsistent"};
}

static void a_source_is_named_from_the_root_of_the_tree(void **state)
{
    struct failure f = {0};

    (void)state;
    assert_true(
        failure_set_source(&f, "/home/proto/build/../raftlog/machine/send.c", 7));
    assert_string_equal(f.source, "raftlog/machine/send.c:7");
    assert_false(failure_set_source(&f, "/usr/include/string.h", 1));
    assert_string_equal(f.source, "raftlog/machine/send.c:7");
}

static void the_file_keeps_the_latest_failures_and_ignores_a_torn_one(void **state)
{
    static struct failure_file file;
    const struct failure last = failure_at(FAILURE_FILE_SLOTS + 2, 0);
    char dir[FOLDER_BYTES];
    int fd;

    (void)state;
    folder_make(dir);
    for (uint64_t index = 1; index <= last.index; index++) {
        const struct failure f = failure_at(index, 0);

        failure_file_open(&file, dir);
        failure_file_write(&file, &f);
        failure_file_write(&file, &f);
        assert_true(file.is_written);
    }
    failure_file_open(&file, dir);
    assert_int_equal(failure_file_latest(&file)->failure.index, last.index);
    assert_int_equal(failure_file_count(&file, &last), 1);

    fd = open(file.path, O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "torn", 4, 512 + 100), 4);
    assert_int_equal(close(fd), 0);
    failure_file_open(&file, dir);
    assert_int_equal(failure_file_latest(&file)->failure.index, last.index - 1);
    folder_remove(dir);
}

static void a_quarantine_ends_and_doubles_with_each_repeat(void **state)
{
    static struct failure_file file;
    static struct avoid avoid;
    struct failure f = failure_at(5, 0);
    char dir[FOLDER_BYTES];

    (void)state;
    folder_make(dir);
    failure_file_open(&file, dir);
    f.in_command = false;
    for (uint32_t repeats = 0; repeats <= AVOID_DOUBLINGS + 1; repeats++) {
        const int64_t end_ms = (int64_t)AVOID_MS
                               << (repeats < AVOID_DOUBLINGS ? repeats
                                                             : AVOID_DOUBLINGS);

        failure_file_write(&file, &f);
        failure_file_open(&file, dir);
        avoid_open(&avoid, &file, 0);
        assert_false(avoid_expire(&avoid, end_ms - 1));
        assert_int_equal(avoid.quarantine.count, 1);
        assert_true(avoid_expire(&avoid, end_ms));
        assert_int_equal(avoid.quarantine.count, 0);
    }
    file.program++;
    avoid_open(&avoid, &file, 0);
    assert_int_equal(avoid.quarantine.count, 0);
    folder_remove(dir);
}

static int64_t read_clock(void *ms)
{
    return *(int64_t *)ms;
}

static void a_restart_does_not_prolong_a_quarantine(void **state)
{
    static struct failure_file file;
    static struct avoid avoid;
    static int64_t wall_ms = 1000;
    static const struct clock_source clock = {.wall_ms = read_clock, .ctx = &wall_ms};
    struct failure f = failure_at(5, 0);
    char dir[FOLDER_BYTES];

    (void)state;
    folder_make(dir);
    f.in_command = false;
    failure_file_open(&file, dir);
    file.clock = &clock;
    failure_file_write(&file, &f);
    failure_file_open(&file, dir);
    file.clock = &clock;

    wall_ms += AVOID_MS - 7;
    avoid_open(&avoid, &file, 0);
    assert_true(avoid_rejects_requests(&avoid));
    assert_false(avoid_expire(&avoid, 6));
    assert_true(avoid_expire(&avoid, 7));

    wall_ms += 7;
    avoid_open(&avoid, &file, 0);
    assert_false(avoid_rejects_requests(&avoid));

    wall_ms = 1; /* The clock has gone back. */
    avoid_open(&avoid, &file, 0);
    assert_false(avoid_expire(&avoid, AVOID_MS - 1));
    assert_true(avoid_expire(&avoid, AVOID_MS));
    folder_remove(dir);
}

static struct slice sealed(struct entry_builder *entry, int64_t stamp_ms)
{
    entry_seal(entry, stamp_ms);
    return slice_of(entry->buffer.data, entry->buffer.len);
}

static void add_send(struct entry_builder *entry, const char *queue)
{
    struct op_send_entry message = {.body = slice_text("x")};
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text(queue), .entries = &message, .count = 1}};
    struct op_buffer fields = {0};

    op_encode_fields(&request, &fields);
    assert_int_equal(
        entry_add(entry, &(struct command){.type = OP_SEND,
                                           .body = slice_of(fields.data, fields.len)}),
        HF_OK);
    op_buffer_done(&fields);
}

static int apply_decision(struct rig *r, const struct skip *skip)
{
    struct entry_builder entry = {0};
    int rc;

    assert_int_equal(skip_add_to_entry(skip, &entry), HF_OK);
    rc = rig_apply_entry(r, sealed(&entry, r->now_ms));
    op_buffer_done(&entry.buffer);
    return rc;
}

static void a_skip_replaces_one_command_and_freezes_its_queue(void **state)
{
    struct rig *r = *state;
    struct entry_builder entry = {0};
    struct skip_list list = {0};
    struct skip_list stored = {0};
    struct failure f;
    struct skip skip;
    struct slice bytes;

    rig_create(r, "orders");
    rig_create(r, "mail");
    f = failure_at(r->index + 1, 1);
    skip = skip_for_failure(&f, false);
    for (int i = 0; i < 4; i++) {
        add_send(&entry, i < 3 ? "orders" : "mail");
    }
    bytes = sealed(&entry, r->now_ms);
    assert_int_equal(skip_list_add(&list, &skip), HF_OK);
    assert_int_equal(skip_list_rewrite(&list, f.index, &bytes), HF_OK);
    assert_int_equal(rig_apply_entry(r, bytes), HF_OK);

    assert_int_equal(machine_level(r->machine), MAX(SKIP_LEVEL, r->levels.first));
    assert_int_equal(frozen_count(r->machine, FROZEN_QUEUE), 1);
    assert_int_equal(rig_stats(r, "orders")->ready, 1);
    assert_int_equal(rig_stats(r, "mail")->ready, 1);

    assert_int_equal(apply_decision(r, &skip), HF_OK);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(skip_last_decision(r->machine), f.index + 1);
    assert_int_equal(skip_list_load(&stored, r->machine, 1, UINT64_MAX), HF_OK);
    assert_true(stored.count == 1 && skip_list_has(&stored, f.index, 1));
    skip_list_done(&stored);
    skip_list_done(&list);
    op_buffer_done(&entry.buffer);
}

static void a_state_that_applied_the_command_fails_at_the_decision(void **state)
{
    struct rig *r = *state;
    struct failure f;
    struct skip skip;

    rig_create(r, "orders");
    rig_send(r, "orders", "x");
    f = failure_at(r->index, 0);
    skip = skip_for_failure(&f, false);
    assert_int_equal(apply_decision(r, &skip), HF_E_CORRUPT);
    assert_string_equal(machine_failure(r->machine)->operation, "SKIP");
    assert_int_equal(machine_failure(r->machine)->index, f.index + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quarantine_ends_and_doubles_with_each_repeat),
        cmocka_unit_test(a_restart_does_not_prolong_a_quarantine),
        cmocka_unit_test(a_source_is_named_from_the_root_of_the_tree),
        cmocka_unit_test(the_file_keeps_the_latest_failures_and_ignores_a_torn_one),
        cmocka_unit_test_setup_teardown(
            a_skip_replaces_one_command_and_freezes_its_queue, rig_setup,
            rig_teardown_sound),
        rig_test_at(LEVEL_LOWEST, a_skip_replaces_one_command_and_freezes_its_queue,
                    rig_setup, rig_teardown_sound),
        cmocka_unit_test_setup_teardown(
            a_state_that_applied_the_command_fails_at_the_decision, rig_setup,
            rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
