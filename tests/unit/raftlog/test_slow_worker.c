/* test_slow_worker.c: settling with `any_delivery`, after the message has moved on. */
#include "raftlog/machine/lookup.h"
#include "tests/unit/raftlog/queue_rig.h"

#define LEASE_MS 1000

/* The receipt of a delivery whose lease has run out. */
static struct slice overrun(struct rig *r, const char *queue)
{
    struct slice receipt = take_for(r, queue, LEASE_MS);

    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    return receipt;
}

/* lease_ms < 0: an ack. */
static int settle_any(struct rig *r, struct slice receipt, int64_t lease_ms)
{
    struct op_settle_entry entry = {.receipt = receipt};
    struct op_request request = {
        .op = OP_SETTLE,
        .settle = {.queue = slice_text("q"),
                   .kind = lease_ms < 0 ? SETTLE_ACK : SETTLE_EXTEND,
                   .entries = &entry,
                   .count = 1,
                   .any_delivery = true}};
    const struct op_reply *reply;

    entry.delay = (struct optional_ms){lease_ms >= 0, lease_ms < 0 ? 0 : lease_ms};
    reply = rig_apply(r, &request);
    return reply->error.status != HF_OK ? reply->error.status
                                        : reply->settle.results[0].error.status;
}

static uint64_t held(struct rig *r, const char *queue)
{
    const struct op_queue_info *info = rig_stats(r, queue);

    return info->ready + info->leased + info->scheduled + info->parked;
}

/* One message in `q`, which gives it up to `d` after two failures. */
static int setup(void **state)
{
    int rc = rig_setup(state);
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "d"), HF_OK);
    assert_int_equal(rig_create_with(r, "q", "max_failures", 2ll, NULL), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "d"), HF_OK);
    (void)rig_send(r, "q", "job");
    return rc;
}

/* The second lease is from before the upgrade, so no record tells its deadline. */
static void an_earlier_receipt_acks_from_level_4_on(void **state)
{
    struct rig *r = *state;
    struct slice first, second;

    first = overrun(r, "q");
    second = take_for(r, "q", LEASE_MS);
    assert_int_equal(settle_any(r, first, -1), HF_E_UNSUPPORTED);
    rig_cross(r, 4);
    assert_int_equal(rig_settle(r, "q", SETTLE_ACK, first, -1)->error.status,
                     HF_E_STALE_RECEIPT);
    assert_int_equal(settle_any(r, first, -1), HF_OK);
    assert_int_equal(held(r, "q"), 0);
    assert_true(rig_settle(r, "q", SETTLE_ACK, second, -1)->already);
}

static void it_is_found_behind_any_number_of_leases(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entries[LIMIT_BATCH] = {0};
    struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = LIMIT_BATCH}};
    struct slice first;

    first = overrun(r, "q");
    assert_int_equal(rig_receive_for(r, "q", 1, 2 * LEASE_MS)->count, 1);
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].body = slice_text("other");
    }
    for (uint32_t leases = 0; leases <= LOOKUP_LEASES; leases += LIMIT_BATCH) {
        (void)rig_apply(r, &send);
        assert_int_equal(rig_receive_for(r, "q", LIMIT_BATCH, LEASE_MS)->count,
                         LIMIT_BATCH);
    }
    assert_int_equal(settle_any(r, first, -1), HF_OK);
}

static void any_of_very_many_leases_is_revoked_by_its_id(void **state)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    struct rig *r = *state;
    struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = LIMIT_BATCH}};
    struct op_request revoke = {.op = OP_MODIFY,
                                .modify = {.queue = slice_text("q"),
                                           .kind = MODIFY_CANCEL,
                                           .has_id = true,
                                           .revoke = true}};
    uint64_t first;

    first = rig_send(r, "q", "it is leased first, and ends last");
    assert_int_equal(rig_receive_for(r, "q", 2, 2 * LEASE_MS)->count, 2);
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].body = slice_text("other");
    }
    for (uint32_t leases = 0; leases <= LOOKUP_LEASES; leases += LIMIT_BATCH) {
        revoke.modify.id = rig_apply(r, &send)->send.results[LIMIT_BATCH - 1].id;
        assert_int_equal(rig_receive_for(r, "q", LIMIT_BATCH, LEASE_MS)->count,
                         LIMIT_BATCH);
    }
    assert_int_equal(rig_apply(r, &revoke)->error.status, HF_OK);
    revoke.modify.id = (struct message_id){.low = first};
    assert_int_equal(rig_apply(r, &revoke)->error.status, HF_OK);
    rig_verify(r);
}

static void a_dead_letter_is_acked_until_somebody_receives_it(void **state)
{
    struct rig *r = *state;
    struct slice first;

    first = overrun(r, "q");
    (void)overrun(r, "q");
    assert_int_equal(held(r, "d"), 1);
    assert_int_equal(settle_any(r, first, -1), HF_OK);
    assert_int_equal(held(r, "d") + held(r, "q"), 0);

    (void)rig_send(r, "q", "seen in d");
    first = overrun(r, "q");
    (void)overrun(r, "q");
    (void)overrun(r, "d");
    assert_int_equal(settle_any(r, first, -1), HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(held(r, "d"), 1);
}

static void an_extend_takes_a_dead_letter_back(void **state)
{
    struct rig *r = *state;
    const struct op_message *m;

    (void)overrun(r, "q");
    assert_int_equal(settle_any(r, overrun(r, "q"), LEASE_MS), HF_OK);
    assert_int_equal(held(r, "d"), 0);
    assert_int_equal(rig_stats(r, "q")->leased, 1);
    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    m = &rig_peek(r, "d", MESSAGE_READY, 1)->messages[0];
    assert_int_equal(m->dead_letter_count, 1);
    assert_int_equal(m->dead_letters[0].deliveries, 2);
}

static void a_redriven_message_is_a_new_job(void **state)
{
    struct rig *r = *state;
    struct op_request redrive = {.op = OP_REDRIVE_START,
                                 .redrive_start.queue = slice_text("d")};
    struct slice last;

    (void)overrun(r, "q");
    last = overrun(r, "q");
    r->now_ms += 5;
    (void)rig_apply(r, &redrive);
    (void)rig_fire_due(r);
    assert_int_equal(settle_any(r, last, -1), HF_E_STALE_RECEIPT);
    assert_int_equal(rig_receive(r, "q", 1)->messages[0].redriven_at, r->now_ms);
    assert_int_equal(settle_any(r, last, -1), HF_E_STALE_RECEIPT);
}

static void a_strict_queue_stays_strict(void **state)
{
    struct rig *r = *state;
    struct op_request strict = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = slice_text("q"),
                      .attributes = rig_attribute_bool(r, "strict_receipts", true)}};
    struct slice first;

    assert_int_equal(rig_apply(r, &strict)->error.status, HF_OK);
    first = overrun(r, "q");
    (void)take_for(r, "q", LEASE_MS);
    assert_int_equal(settle_any(r, first, -1), HF_E_STALE_RECEIPT);
}

static void replace(struct rig *r, const char *body)
{
    (void)send_one(
        r, "q",
        (struct op_send_entry){.body = slice_text(body), .dedup_id = slice_text("id")});
}

/* The holder of the old receipt has never seen the new content. */
static void a_replaced_message_is_a_new_job(void **state)
{
    struct rig *r = *state;
    struct slice old, current;

    assert_int_equal(settle_any(r, take_for(r, "q", LEASE_MS), -1), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_failures", 3), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    replace(r, "old");
    (void)overrun(r, "q");
    old = overrun(r, "q");
    replace(r, "new");
    assert_int_equal(settle_any(r, old, -1), HF_E_STALE_RECEIPT);
    assert_int_equal(settle_any(r, old, LEASE_MS), HF_E_STALE_RECEIPT);
    current = overrun(r, "q");
    assert_int_equal(settle_any(r, old, -1), HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(held(r, "d"), 1);
    assert_int_equal(settle_any(r, current, -1), HF_OK);

    /* A replacement before the first delivery leaves no receipt behind. */
    replace(r, "old");
    replace(r, "new");
    old = overrun(r, "q");
    (void)take_for(r, "q", LEASE_MS);
    assert_int_equal(settle_any(r, old, -1), HF_OK);
}

#define T(f)                 cmocka_unit_test_setup_teardown(f, setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FROM_LEVEL(3, an_earlier_receipt_acks_from_level_4_on),
        T(it_is_found_behind_any_number_of_leases),
        T(any_of_very_many_leases_is_revoked_by_its_id),
        T(a_dead_letter_is_acked_until_somebody_receives_it),
        T(an_extend_takes_a_dead_letter_back),
        T(a_redriven_message_is_a_new_job),
        T(a_replaced_message_is_a_new_job),
        T(a_strict_queue_stays_strict),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
