/* test_failed_store.c: a command during which LMDB fails, at each of its calls in turn:
 * it is not answered and the machine says so, or all is as if nothing had failed.
 * test_faults does this to a long script; here are commands that are rare in it. */
#include "tests/lib/lmdb_calls.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const uint8_t session_id[16] = "producer session";
static uint32_t left; /* calls that still succeed */
static bool fired;

static int fail_one(enum lmdb_call call)
{
    if (fired || left-- > 0) {
        return 0;
    }
    fired = true;
    return lmdb_call_error(call, 0);
}

static int apply(struct rig *r, const struct op_request *request)
{
    struct op_buffer fields = {0};
    struct entry_builder entry = {.count = 0};
    struct command c = {.type = (uint8_t)request->op, .actor = slice_text("tester")};
    int rc;

    assert_int_equal(op_encode_fields(request, &fields), HF_OK);
    c.body = slice_of(fields.data, (uint32_t)fields.len);
    assert_int_equal(entry_add(&entry, &c), HF_OK);
    entry_seal(&entry, r->now_ms);
    rc = rig_apply_entry(r, slice_of(entry.buffer.data, (uint32_t)entry.buffer.len));
    op_buffer_done(&fields);
    op_buffer_done(&entry.buffer);
    return rc;
}

/* Returns how many calls were failed. */
static uint32_t fail_each_call(struct rig *r, const struct op_request *request)
{
    uint64_t digest;
    uint32_t n = 0;

    rig_checkpoint(r);
    assert_int_equal(apply(r, request), HF_OK);
    digest = rig_digest(r);
    do {
        int rc;

        rig_reopen(r);
        left = n++;
        fired = false;
        lmdb_calls_fail = fail_one;
        rc = apply(r, request);
        lmdb_calls_fail = NULL;
        if (rc == HF_OK) {
            assert_int_equal(rig_digest(r), digest);
        }
    } while (fired);
    return n - 1;
}

/* The queue is gone; the first result would be the answer, and cannot be read. */
static void a_repeated_send_to_a_deleted_queue(void **state)
{
    struct rig *r = *state;
    struct op_request open = {.op = OP_SESSION_OPEN};
    struct op_request remove = {.op = OP_QUEUE_DELETE};
    struct op_request send = {.op = OP_SEND};
    struct op_send_entry entry = {.body = slice_text("x")};

    open.session_open.session = slice_of(session_id, 16);
    send.send = (struct op_send){.queue = slice_text("q"),
                                 .session = slice_of(session_id, 16),
                                 .epoch = 1,
                                 .sequence = 1,
                                 .entries = &entry,
                                 .count = 1};
    remove.queue_delete.queue = slice_text("q");
    remove.queue_delete.force = true;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_apply(r, &open)->error.status, HF_OK);
    assert_int_equal(rig_apply(r, &send)->send.results[0].error.status, HF_OK);
    assert_int_equal(rig_apply(r, &remove)->error.status, HF_OK);
    assert_true(rig_apply(r, &send)->send.results[0].duplicate);
    assert_true(fail_each_call(r, &send) >= 4);
}

/* What it did is taken back by notes; one of them cannot be made. */
static void a_transaction_that_is_refused(void **state)
{
    struct rig *r = *state;
    struct op_request tx = {.op = OP_TX};
    struct op_settle_entry settle[3];
    struct op_tx_item items[3];
    struct op_receive_reply *got;

    memset(settle, 0, sizeof settle);
    memset(items, 0, sizeof items);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    for (int i = 0; i < 3; i++) {
        (void)rig_send(r, "q", "x");
    }
    got = rig_receive(r, "q", 3);
    assert_int_equal(got->count, 3);
    for (int i = 0; i < 3; i++) {
        settle[i].receipt = got->messages[i].receipt;
        items[i] = (struct op_tx_item){
            .kind = TX_ACK, .queue = slice_text("q"), .settle = &settle[i]};
    }
    /* The last one is of no use any more. */
    (void)rig_settle(r, "q", SETTLE_RELEASE, got->messages[2].receipt, 0);
    (void)rig_receive(r, "q", 1);
    tx.tx = (struct op_tx){.items = items, .count = 3};
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_E_STALE_RECEIPT);
    assert_true(fail_each_call(r, &tx) > 10);
    rig_verify(r);
}

#define t(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        t(a_repeated_send_to_a_deleted_queue),
        t(a_transaction_that_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
