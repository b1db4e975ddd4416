/* test_active.c: queues that serve one consumer at a time: who is given messages while
 * somebody holds some, and who may take over. */
#include "tests/lib/rig.h"

#include "proto/bytes.h"
#include "tests/lib/test.h"

#define LEASE_MS 10000

static int setup(void **state)
{
    struct rig *r;

    assert_int_equal(rig_setup(state), 0);
    r = *state;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_set(r, "q", "lease", LEASE_MS), HF_OK);
    return 0;
}

static int set_single(struct rig *r, bool on)
{
    struct op_request set = {.op = OP_QUEUE_SET,
                             .queue_set = {.queue = slice_text("q"),
                                           .attributes = rig_attribute_bool(
                                               r, "single_active_consumer", on)}};

    return rig_apply(r, &set)->error.status;
}

static void send(struct rig *r, int count)
{
    for (int i = 0; i < count; i++) {
        (void)rig_send(r, "q", "work");
    }
}

/* Who asks: 's' and a number: a consumer session; 'a': receives of a subscription, whose
 * attempts count on; '-': neither. */
static struct op_receive_reply *take(struct rig *r, const char *who, uint32_t max)
{
    static uint64_t attempts;
    struct slice queue = slice_text("q");
    struct op_request request = {
        .op = OP_RECEIVE, .receive = {.queues = &queue, .queue_count = 1, .max = max}};
    uint8_t id[16] = {(uint8_t)who[1]};

    bytes_put_u64(id + 8, who[0] == 's' ? 1 : ++attempts);
    if (who[0] == 's') {
        request.receive.session = slice_of(id, sizeof id);
    } else if (who[0] == 'a') {
        request.receive.attempt = slice_of(id, sizeof id);
    }
    return &rig_apply(r, &request)->receive;
}

/* Gives the receipt of the message that is received. */
static struct slice take_one(struct rig *r, const char *who)
{
    const struct op_receive_reply *got = take(r, who, 1);

    assert_int_equal(got->count, 1);
    return got->messages[0].receipt;
}

static int settle(struct rig *r, enum settle_kind kind, struct slice receipt)
{
    return rig_settle(r, "q", kind, receipt, kind == SETTLE_EXTEND ? LEASE_MS : -1)
        ->error.status;
}

/* Whichever way a consumer says who it is. */
static void others_wait_until_all_is_settled(void **state)
{
    static const char *const pairs[][2] = {{"s1", "s2"}, {"a1", "a2"}, {"s1", "a1"}};
    struct rig *r = *state;

    assert_int_equal(set_single(r, true), HF_OK);
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        struct slice first;
        struct slice second;

        send(r, 3);
        first = take_one(r, pairs[i][0]);
        assert_int_equal(take(r, pairs[i][1], 1)->count, 0);
        second = take_one(r, pairs[i][0]);
        assert_int_equal(settle(r, SETTLE_ACK, first), HF_OK);
        assert_int_equal(take(r, pairs[i][1], 1)->count, 0);
        assert_int_equal(take(r, "-", 1)->count, 0);
        assert_int_equal(settle(r, SETTLE_ACK, second), HF_OK);
        assert_int_equal(settle(r, SETTLE_ACK, take_one(r, pairs[i][1])), HF_OK);
    }
}

/* Who does not say who it is has what one receive brought, and no more. */
static void a_plain_receive_is_a_consumer_of_its_own(void **state)
{
    struct rig *r = *state;
    const struct op_receive_reply *got;

    assert_int_equal(set_single(r, true), HF_OK);
    send(r, 3);
    got = take(r, "-", 2);
    assert_int_equal(got->count, 2);
    assert_int_equal(take(r, "-", 1)->count, 0);
    assert_int_equal(settle(r, SETTLE_ACK, got->messages[0].receipt), HF_OK);
    assert_int_equal(take(r, "-", 1)->count, 0);
    assert_int_equal(settle(r, SETTLE_ACK, got->messages[1].receipt), HF_OK);
    assert_int_equal(take(r, "-", 1)->count, 1);
}

static void a_lease_that_ran_out_is_extended_until_another_takes_over(void **state)
{
    struct rig *r = *state;
    struct slice first;

    assert_int_equal(set_single(r, true), HF_OK);
    send(r, 2);
    first = take_one(r, "s1");
    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    assert_int_equal(settle(r, SETTLE_EXTEND, first), HF_OK);
    assert_int_equal(take(r, "s2", 1)->count, 0);
    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    assert_int_equal(take(r, "s2", 2)->count, 2);
    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    assert_int_equal(settle(r, SETTLE_EXTEND, first), HF_E_STALE_RECEIPT);
    /* Neither does the one who has taken over hold anything now: it may go on. */
    assert_int_equal(take(r, "s1", 1)->count, 1);
}

/* It took over, and left the message that stood behind: that is still not the first one's. */
static void what_another_did_not_take_is_not_extended_either(void **state)
{
    struct rig *r = *state;
    const struct op_receive_reply *got;
    struct slice last;

    assert_int_equal(set_single(r, true), HF_OK);
    send(r, 2);
    got = take(r, "s1", 2);
    assert_int_equal(got->count, 2);
    last = got->messages[1].receipt;
    r->now_ms += LEASE_MS;
    (void)rig_fire_due(r);
    (void)take_one(r, "s2");
    assert_int_equal(settle(r, SETTLE_EXTEND, last), HF_E_STALE_RECEIPT);
    assert_int_equal(settle(r, SETTLE_ACK, last),
                     HF_OK); /* the work is done all the same */
}

/* Leases of before go on, and the first consumer begins when they are over. */
static void setting_it_takes_nothing_away(void **state)
{
    struct rig *r = *state;
    struct slice first;
    struct slice second;

    for (int again = 0; again < 2; again++) {
        send(r, 3);
        first = take_one(r, "s1");
        second = take_one(r, "s2");
        assert_int_equal(set_single(r, true), HF_OK);
        assert_int_equal(take(r, "s1", 1)->count, 0);
        assert_int_equal(settle(r, SETTLE_ACK, second), HF_OK);
        assert_int_equal(take(r, "s1", 1)->count, 0);
        assert_int_equal(settle(r, SETTLE_EXTEND, first), HF_OK);
        assert_int_equal(settle(r, SETTLE_ACK, first), HF_OK);
        assert_int_equal(settle(r, SETTLE_ACK, take_one(r, "s1")), HF_OK);
        assert_int_equal(set_single(r, false), HF_OK);
    }
}

/* A purge takes the messages from their consumer, so the next may begin. */
static void a_purge_lets_the_next_one_in(void **state)
{
    struct op_request purge = {.op = OP_QUEUE_PURGE,
                               .queue_purge = {.queue = slice_text("q")}};
    struct rig *r = *state;

    assert_int_equal(set_single(r, true), HF_OK);
    send(r, 1);
    (void)take_one(r, "s1");
    r->now_ms++;
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    send(r, 1);
    assert_int_equal(take(r, "s2", 1)->count, 1);
}

/* ---- any order of events ---- */

#define CONSUMERS 4
#define HELD      64

static uint32_t below(struct rig *r, uint32_t n)
{
    r->random = r->random * 6364136223846793005ull + 1442695040888963407ull;
    return (uint32_t)(r->random >> 33) % n;
}

struct held {
    int consumer;
    uint8_t receipt[RECEIPT_BYTES];
};

static uint64_t leased_now(struct rig *r)
{
    return rig_stats(r, "q")->leased;
}

/* Consumers take, settle, extend in time and late, and die; leases run out, and nodes start
 * again from what they have on disk, as a new leader does. Whatever is leased at any moment
 * is one consumer's: who was given the last message. */
static void two_never_hold_messages_at_once(void **state)
{
    static const char *const names[CONSUMERS] = {"s1", "s2", "a1", "a2"};
    struct rig *r = *state;
    struct held held[HELD];
    uint32_t count = 0;
    uint32_t changes = 0;
    int active = -1;

    r->random = 20261224;
    assert_int_equal(set_single(r, true), HF_OK);
    for (int step = 0; step < 4000; step++) {
        int who = (int)below(r, CONSUMERS);
        uint64_t before = leased_now(r);
        uint32_t at = count > 0 ? below(r, count) : 0;

        switch (below(r, 8)) {
        case 0:
            send(r, 2);
            break;
        case 1:
        case 2:
        case 3: {
            const struct op_receive_reply *got = take(r, names[who], 1 + below(r, 3));

            if (got->count == 0) {
                break;
            }
            assert_true(before == 0 || who == active);
            changes += who != active;
            active = who;
            for (uint32_t i = 0; i < got->count && count < HELD; i++, count++) {
                held[count].consumer = who;
                memcpy(held[count].receipt, got->messages[i].receipt.data,
                       RECEIPT_BYTES);
            }
            break;
        }
        case 4:
        case 5:
            if (count > 0) {
                (void)settle(r, below(r, 4) == 0 ? SETTLE_RELEASE : SETTLE_ACK,
                             slice_of(held[at].receipt, RECEIPT_BYTES));
                held[at] = held[--count];
            }
            break;
        case 6:
            if (count > 0 &&
                settle(r, SETTLE_EXTEND, slice_of(held[at].receipt, RECEIPT_BYTES)) ==
                    HF_OK) {
                assert_int_equal(held[at].consumer, active);
            }
            break;
        default:
            r->now_ms += below(r, LEASE_MS);
            (void)rig_fire_due(r);
            if (below(r, 8) == 0) {
                rig_checkpoint(r);
                rig_reopen(r);
            }
            break;
        }
        rig_fresh(r);
    }
    assert_true(changes > 100);
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(others_wait_until_all_is_settled),
        T(a_plain_receive_is_a_consumer_of_its_own),
        T(a_lease_that_ran_out_is_extended_until_another_takes_over),
        T(what_another_did_not_take_is_not_extended_either),
        T(setting_it_takes_nothing_away),
        T(a_purge_lets_the_next_one_in),
        T(two_never_hold_messages_at_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
