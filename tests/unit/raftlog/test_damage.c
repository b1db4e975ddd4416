/* test_damage.c: an index lacks an entry that its queue counts, as after a flipped bit.
 * The command that looks for it fails, instead of finding nothing for ever. */
#include "raftlog/machine/place.h"
#include "raftlog/machine/schedule/due.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Remove the first entry of queue 1 from an index. The messages stay counted. */
static void lose_first(struct rig *r, enum store_tree tree, enum lane lane)
{
    uint8_t from[DUE_KEY_BYTES] = {0, 0, 0, 1, (uint8_t)lane};
    struct slice key;
    struct slice value;

    assert_true(store_seek(r->machine->store, tree, slice_of(from, lane != 0 ? 5 : 4),
                           &key, &value));
    assert_memory_equal(key.data, from, lane != 0 ? 5 : 4);
    store_drop(r->machine->store, tree);
}

static int apply(struct rig *r, uint8_t type, struct slice body)
{
    struct entry_builder b = {0};
    struct command c = {.type = type, .actor = slice_text("tester"), .body = body};
    int rc;

    assert_int_equal(entry_add(&b, &c), HF_OK);
    entry_seal(&b, r->now_ms);
    rc = rig_apply_entry(r, slice_of(b.buffer.data, b.buffer.len));
    op_buffer_done(&b.buffer);
    return rc;
}

static int apply_request(struct rig *r, const struct op_request *request)
{
    struct op_buffer fields = {0};
    int rc;

    assert_int_equal(op_encode_fields(request, &fields), HF_OK);
    rc = apply(r, (uint8_t)request->op, slice_of(fields.data, fields.len));
    op_buffer_done(&fields);
    return rc;
}

static int receive(struct rig *r)
{
    struct slice name = slice_text("q");
    struct op_request q = {.op = OP_RECEIVE};

    q.receive = (struct op_receive){.queues = &name, .queue_count = 1, .max = 10};
    return apply_request(r, &q);
}

static int fire(struct rig *r)
{
    const uint32_t queue = 1;
    uint8_t body[COMMAND_FIRE_BYTES(1)];

    return apply(
        r, COMMAND_FIRE,
        slice_of(body, command_pack_fire(LIMIT_FIRE, &queue, 1, body, sizeof body)));
}

static void send_three(struct rig *r)
{
    for (int i = 0; i < 3; i++) {
        (void)rig_send(r, "q", "x");
    }
}

static void a_receive_misses_a_ready_message(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    send_three(r);
    lose_first(r, TREE_READY, 0);
    assert_int_equal(receive(r), HF_E_CORRUPT);
}

static void so_does_one_that_takes_them_in_turns(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create_with(r, "q", "priority_aging", 1000ll, NULL), HF_OK);
    send_three(r);
    lose_first(r, TREE_READY, 0);
    assert_int_equal(receive(r), HF_E_CORRUPT);
}

static void a_receive_misses_a_group(void **state)
{
    struct rig *r = *state;
    struct op_send_entry e = {.body = slice_text("x"), .group = slice_text("g")};
    struct op_request send = {.op = OP_SEND};

    assert_int_equal(rig_create(r, "q"), HF_OK);
    send.send = (struct op_send){.queue = slice_text("q"), .entries = &e, .count = 1};
    assert_int_equal(rig_apply(r, &send)->error.status, HF_OK);
    lose_first(r, TREE_HEAD, 0);
    assert_int_equal(receive(r), HF_E_CORRUPT);
}

static void a_fire_misses_a_lease(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    send_three(r);
    (void)rig_receive_for(r, "q", 1, 1000);
    lose_first(r, TREE_DUE, LANE_LEASE);
    r->now_ms += 1000;
    assert_int_equal(fire(r), HF_E_CORRUPT);
}

static void a_fire_misses_a_scheduled_message(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    (void)rig_send_delayed(r, "q", "x", 1000);
    lose_first(r, TREE_DUE, LANE_SCHEDULED);
    r->now_ms += 1000;
    assert_int_equal(fire(r), HF_E_CORRUPT);
}

/* When its retention is over. */
static void a_fire_misses_a_parked_message(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create_with(r, "q", "retention", 60000ll, NULL), HF_OK);
    (void)rig_send(r, "q", "x");
    (void)rig_settle(r, "q", SETTLE_PARK, rig_receive(r, "q", 1)->messages[0].receipt,
                     -1);
    assert_int_equal(rig_stats(r, "q")->parked, 1);
    lose_first(r, TREE_PARKED, 0);
    r->now_ms += 60000;
    assert_int_equal(fire(r), HF_E_CORRUPT);
}

static void a_kick_misses_a_parked_message(void **state)
{
    struct rig *r = *state;
    struct op_request kick = {.op = OP_KICK};

    assert_int_equal(rig_create(r, "q"), HF_OK);
    (void)rig_send(r, "q", "x");
    (void)rig_settle(r, "q", SETTLE_PARK, rig_receive(r, "q", 1)->messages[0].receipt,
                     -1);
    lose_first(r, TREE_PARKED, 0);
    kick.kick = (struct op_kick){.queue = slice_text("q"), .count = 10};
    assert_int_equal(apply_request(r, &kick), HF_E_CORRUPT);
}

static void a_fire_misses_an_acked_message(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create_with(r, "q", "retain_acked", 5000ll, NULL), HF_OK);
    (void)rig_send(r, "q", "x");
    (void)rig_settle(r, "q", SETTLE_ACK, rig_receive(r, "q", 1)->messages[0].receipt,
                     -1);
    lose_first(r, TREE_ACKED, 0);
    r->now_ms += 5001;
    assert_int_equal(fire(r), HF_E_CORRUPT);
}

/* Who only looks meets it, too, and long before the queue is empty. */
static void a_peek_misses_one_of_three(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    send_three(r);
    (void)rig_peek(r, "q", MESSAGE_READY, 2);
    (void)rig_peek(r, "q", MESSAGE_READY, 3);
    assert_int_equal(store_status(r->machine->store), HF_OK);
    lose_first(r, TREE_READY, 0);
    (void)rig_peek(r, "q", MESSAGE_READY, 3);
    assert_int_equal(store_status(r->machine->store), HF_E_CORRUPT);
}

#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_receive_misses_a_ready_message),  T(so_does_one_that_takes_them_in_turns),
        T(a_receive_misses_a_group),          T(a_fire_misses_a_lease),
        T(a_fire_misses_a_scheduled_message), T(a_fire_misses_a_parked_message),
        T(a_kick_misses_a_parked_message),    T(a_fire_misses_an_acked_message),
        T(a_peek_misses_one_of_three),
    };

    return cmocka_run_group_tests_name("damage", tests, NULL, NULL);
}
