/* test_delta.c: an import that was interrupted continues with the stream of a later state. */
#include "raftlog/image/digest.h"
#include "raftlog/image/stream.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

struct copy {
    struct rig rig;
    char dir[300];
    struct import *import;
    struct op_buffer summary;
    struct op_buffer stream;
};

static int setup(void **state)
{
    static struct copy c;

    c = (struct copy){0};
    rig_open(&c.rig);
    assert_int_equal(rig_create(&c.rig, "a"), HF_OK);
    assert_int_equal(rig_create(&c.rig, "b"), HF_OK);
    (void)snprintf(c.dir, sizeof c.dir, "%s/copy", c.rig.dir);
    c.import = import_new(c.dir);
    *state = &c;
    return 0;
}

static int teardown(void **state)
{
    struct copy *c = *state;

    import_free(c->import);
    op_buffer_done(&c->summary);
    op_buffer_done(&c->stream);
    rig_done(&c->rig);
    return 0;
}

static void send_many(struct rig *r, const char *queue, long count, size_t bytes)
{
    char *body = calloc(1, bytes + 1);

    assert_non_null(body);
    for (long i = 0; i < count; i++) {
        memset(body, 'a' + (int)(r->index % 26), bytes);
        (void)rig_send(r, queue, body);
        rig_fresh(r);
    }
    free(body);
}

static void settle_many(struct rig *r, const char *queue, long count,
                        enum settle_kind kind)
{
    for (long i = 0; i < count; i++) {
        const struct op_receive_reply *got = rig_receive(r, queue, 1);

        if (got->count > 0) {
            (void)rig_settle(r, queue, kind, got->messages[0].receipt, -1);
        }
        rig_fresh(r);
    }
}

static int append(void *stream, const uint8_t *data, size_t len)
{
    op_buffer_append(stream, data, len);
    return HF_OK;
}

/* The stream of the present state, for the last summary. */
static void export_state(struct copy *c)
{
    _Atomic uint64_t skipped_bytes = 0;
    struct export_target target = {
        .write = append,
        .ctx = &c->stream,
        .chunk_bytes = 2000,
        .summary = slice_of(c->summary.data, c->summary.len),
        .skipped_bytes = &skipped_bytes,
    };
    struct export *e;

    op_buffer_done(&c->stream);
    assert_int_equal(machine_export_begin(c->rig.machine, &e), HF_OK);
    assert_int_equal(export_send(e, &target), HF_OK);
    machine_export_end(c->rig.machine, e);
}

static int import_part(struct copy *c, size_t len)
{
    int fd = memfd_create("stream", 0);
    char why[256];
    uint64_t index;
    uint64_t term;
    int rc;

    assert_int_equal(pwrite(fd, c->stream.data, len, 0), len);
    rc = import_run(c->import, fd, &index, &term, why, sizeof why);
    (void)close(fd);
    return rc;
}

static void interrupt_at(struct copy *c, size_t len)
{
    assert_int_equal(import_part(c, len), HF_E_CLOSED);
    op_buffer_done(&c->summary);
    if (import_kept_bytes(c->import) > 0) {
        assert_int_equal(import_summarize(c->import, NULL, &c->summary), HF_OK);
    }
}

static void finish(struct copy *c)
{
    char why[256];
    uint64_t digest;

    export_state(c);
    assert_int_equal(import_part(c, c->stream.len), HF_OK);
    assert_int_equal(digest_of_dir(c->dir, STORE_TREES, NULL, &digest, why, sizeof why),
                     HF_OK);
    assert_int_equal(digest, rig_digest(&c->rig));
}

/* Queues that share the file are drained at different speeds meanwhile. */
static void only_what_changed_is_sent_again(void **state)
{
    struct copy *c = *state;
    size_t whole;

    for (int i = 0; i < 20; i++) {
        send_many(&c->rig, "a", 9, 10000);
        send_many(&c->rig, "b", 1, 10000);
    }
    export_state(c);
    whole = c->stream.len;
    interrupt_at(c, whole / 10 * 9);
    settle_many(&c->rig, "b", 20, SETTLE_ACK);
    settle_many(&c->rig, "a", 5, SETTLE_ACK);
    finish(c);
    assert_in_range(c->stream.len, whole / 20, whole / 8);
}

static void change_at_random(struct rig *r)
{
    static const size_t sizes[] = {1, 100, 3000, 70000};

    for (long steps = random() % 6; steps > 0; steps--) {
        const char *queue = random() % 2 == 0 ? "a" : "b";
        size_t bytes = sizes[random() % 4];

        switch (random() % 4) {
        case 0:
            settle_many(r, queue, random() % 60, SETTLE_ACK);
            break;
        case 1:
            settle_many(r, queue, random() % 5, SETTLE_PARK);
            break;
        default:
            send_many(r, queue, random() % (bytes > 3000 ? 2 : 30), bytes);
        }
    }
}

static void any_interruptions_end_in_the_last_state(void **state)
{
    struct copy *c = *state;

    srandom(43);
    for (int round = 0; round < 15; round++) {
        for (long cuts = 1 + random() % 3; cuts > 0; cuts--) {
            change_at_random(&c->rig);
            export_state(c);
            /* The small trees come last. */
            interrupt_at(c, random() % 2 == 0 ? c->stream.len - 1
                                              : (size_t)random() % c->stream.len);
        }
        change_at_random(&c->rig);
        if (round % 5 == 0) {
            op_buffer_done(&c->summary); /* release 0.3.0 sends everything */
        }
        finish(c);
        import_free(c->import);
        rig_remove_dir(c->dir);
        op_buffer_done(&c->summary);
        c->import = import_new(c->dir);
    }
}

/* A value changes in place, so that only the hash tells. */
static void a_changed_record_of_the_same_length_is_sent(void **state)
{
    struct copy *c = *state;

    assert_int_equal(rig_set(&c->rig, "a", "lease", 40000), HF_OK);
    export_state(c);
    interrupt_at(c, c->stream.len - 1);
    assert_int_equal(rig_set(&c->rig, "a", "lease", 41000), HF_OK);
    finish(c);
}

static void a_damaged_summary_only_costs_bytes(void **state)
{
    struct copy *c = *state;

    send_many(&c->rig, "a", 40, 3000);
    export_state(c);
    interrupt_at(c, c->stream.len / 2);
    c->summary.data[c->summary.len / 2] ^= 0xff;
    c->summary.len -= 3;
    finish(c);
}

static void a_stream_for_another_import_is_rejected(void **state)
{
    struct copy *c = *state;

    send_many(&c->rig, "a", 40, 3000);
    export_state(c);
    interrupt_at(c, c->stream.len / 2);
    export_state(c);
    import_free(c->import);
    c->import = import_new(c->dir);
    assert_int_equal(import_part(c, c->stream.len), HF_E_CORRUPT);
    assert_int_not_equal(access(c->dir, F_OK), 0);
}

#define t(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        t(only_what_changed_is_sent_again),
        t(any_interruptions_end_in_the_last_state),
        t(a_changed_record_of_the_same_length_is_sent),
        t(a_damaged_summary_only_costs_bytes),
        t(a_stream_for_another_import_is_rejected),
    };

    return cmocka_run_group_tests_name("delta", tests, NULL, NULL);
}
