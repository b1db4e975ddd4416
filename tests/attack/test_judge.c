/* test_judge.c: histories with one thing wrong in them, each of which the judge must
 * find, beside the same history without it, which it must let pass. */
#include "tests/attack/judge.h"
#include "tests/attack/status.h"

#include "proto/op.h"
#include "tests/lib/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define WALL 1700000000000ll /* cluster time when this machine's clock says 0 */

enum {
    KICKED = 2,
    AGAIN = 3,
    ONCE = 6,
    UNTIL = 7,
    GROUPS = 8,
    PAIRS = 9,
    GRAVE = 10,
    NEWS = 11,
    PLANS = 12
};

struct court {
    char *dir;
    struct history *h;
    struct judge_options o;
    struct judge_counts counts[JUDGE_QUEUES];
    uint32_t sent; /* messages of the one sender */
};

static int court_open(void **state)
{
    struct court *c = calloc(1, sizeof *c);

    assert_non_null(c);
    c->dir = probe_dir("judge");
    c->h = history_open(c->dir, 1000);
    c->o = (struct judge_options){
        .rules = {[1] = RULE_STRICT,
                  [2] = RULE_KICK,
                  [4] = RULE_WAKE,
                  [AGAIN] = RULE_AGAIN | RULE_KICK,
                  [5] = RULE_LOOSE,
                  [ONCE] = RULE_ONCE,
                  [UNTIL] = RULE_UNTIL,
                  [PAIRS] = RULE_LETTERS,
                  [GRAVE] = RULE_GRAVE,
                  [PLANS] = RULE_LOOSE},
        .group_leases = {[KICKED] = 1, [GROUPS] = 1, [PAIRS] = 2, [GRAVE] = 1},
        .window_ms = 1000};
    *state = c;
    return 0;
}

static int court_close(void **state)
{
    struct court *c = *state;

    history_close(c->h);
    probe_dir_remove(c->dir);
    free(c->dir);
    free(c);
    return 0;
}

/* What the judge finds wrong. */
static uint64_t found(struct court *c)
{
    FILE *sink = fopen("/dev/null", "w");
    struct verdict *v;
    uint64_t count;

    assert_non_null(sink);
    v = verdict_open(sink);
    judge(c->h, &c->o, &c->sent, 1, v, c->counts);
    count = verdict_count(v);
    verdict_close(v);
    fclose(sink);
    history_clear(c->h);
    c->sent = 0;
    return count;
}

#define assert_passes(c)    assert_int_equal(found(c), 0)
#define assert_convicted(c) assert_true(found(c) > 0)

/* ---- events; times in ms from 0 on both clocks ---- */

static struct event event_of(enum event_kind kind, uint32_t number, int64_t ms)
{
    return (struct event){.kind = (uint8_t)kind,
                          .number = number,
                          .asked_ms = ms,
                          .got_ms = ms + 2,
                          .cluster_ms = WALL + ms + 1};
}

static void add(struct court *c, struct event e)
{
    if (e.kind == EVENT_RECEIVE || e.kind == EVENT_FAULT || e.kind == EVENT_PURGE ||
        e.kind == EVENT_HEARTBEAT || e.kind >= EVENT_CREDIT) {
        e.sender = EVENT_NO_SENDER;
    } else if (e.number >= c->sent) {
        c->sent = e.number + 1;
    }
    history_add(c->h, &e);
}

static struct event a_send(uint32_t number, int64_t ms, int status)
{
    struct event e = event_of(EVENT_SEND, number, ms);

    e.status = (int16_t)status;
    e.batch = number + 1;
    if (status == HF_OK) {
        e.id = 100 + number;
        e.state = MESSAGE_READY;
        e.told_ms = WALL + ms + 1;
    }
    return e;
}

static struct event a_delivery(uint32_t number, int64_t ms, uint32_t epoch,
                               uint32_t deliveries, int64_t lease_ms)
{
    struct event e = event_of(EVENT_DELIVERY, number, ms);

    e.id = 100 + number;
    e.epoch = epoch;
    e.deliveries = deliveries;
    e.asked_value = lease_ms;
    e.told_ms = WALL + ms + 1 + lease_ms;
    return e;
}

static struct event a_settle(enum event_kind kind, uint32_t number, int64_t ms,
                             uint32_t epoch, int status)
{
    struct event e = event_of(kind, number, ms);

    e.epoch = epoch;
    e.status = (int16_t)status;
    e.state = kind == EVENT_EXTEND                          ? MESSAGE_LEASED
              : kind == EVENT_RELEASE || kind == EVENT_FAIL ? MESSAGE_READY
                                                            : MESSAGE_DELETED;
    return e;
}

static void ack(struct court *c, uint32_t number, int64_t ms, uint32_t epoch)
{
    add(c, a_settle(EVENT_ACK, number, ms, epoch, HF_OK));
}

static void lost_receive_of(struct court *c, int64_t ms, uint32_t max, uint8_t queue)
{
    struct event e = event_of(EVENT_RECEIVE, 0, ms);

    e.status = HF_E_UNKNOWN_OUTCOME;
    e.asked_value = max;
    e.queue = queue;
    add(c, e);
}

static void lost_receive(struct court *c, int64_t ms, uint32_t max)
{
    lost_receive_of(c, ms, max, 0);
}

/* ---- what is right ---- */

static void whole_life_passes(void **state)
{
    struct court *c = *state;
    struct event e;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    e = a_settle(EVENT_EXTEND, 0, 500, 1, HF_OK);
    e.asked_value = 2000;
    e.told_ms = WALL + 2501;
    add(c, e);
    add(c, a_delivery(0, 2501, 2, 2, 1000));
    add(c, a_settle(EVENT_RELEASE, 0, 2600, 2, HF_OK));
    add(c, a_delivery(0, 2650, 3, 3, 1000));
    e = a_settle(EVENT_FAIL, 0, 2700, 3, HF_OK);
    e.state = MESSAGE_SCHEDULED;
    e.told_ms = WALL + 3700;
    add(c, e);
    e = a_delivery(0, 3710, 4, 4, 1000);
    e.failures = 1;
    add(c, e);
    ack(c, 0, 3750, 4);
    e = a_settle(EVENT_ACK, 0, 3760, 4, HF_OK);
    e.flags = EVENT_ALREADY;
    add(c, e);
    assert_passes(c);
    assert_int_equal(c->counts[0].stored, 1);
    assert_int_equal(c->counts[0].received, 4);
}

/* The later answer counts, whatever the clock says. */
static void extended_twice_within_a_millisecond(void **state)
{
    struct court *c = *state;

    for (int64_t last = 200; last <= 2000; last += 1800) {
        struct event e = a_settle(EVENT_EXTEND, 0, 500, 1, HF_OK);

        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        e.asked_value = 2200 - last;
        e.told_ms = WALL + 501 + e.asked_value;
        add(c, e);
        e.asked_value = last;
        e.told_ms = WALL + 501 + e.asked_value;
        add(c, e);
        add(c, a_delivery(0, 1000, 2, 2, 1000));
        ack(c, 0, 1100, 2);
        if (last == 200) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- I1 ---- */

static void confirmed_and_never_seen(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    assert_convicted(c);
    add(c, a_send(0, 10, HF_E_UNKNOWN_OUTCOME));
    assert_passes(c);
}

static void delivered_and_gone_without_an_ack(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_settle(EVENT_ACK, 0, 30, 1, HF_E_TIMEOUT)); /* did not happen */
    assert_convicted(c);
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_settle(EVENT_ACK, 0, 30, 1, HF_E_UNKNOWN_OUTCOME));
    assert_passes(c);
}

/* ---- I2 ---- */

static void delivered_after_its_ack(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    ack(c, 0, 30, 1);
    add(c, a_delivery(0, 1500, 2, 2, 1000));
    assert_convicted(c);
}

static void acked_under_two_epochs(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_delivery(0, 1500, 2, 2, 1000));
    ack(c, 0, 1600, 2);
    ack(c, 0, 1700, 1);
    assert_convicted(c);
}

static void strict_queue_takes_a_late_ack(void **state)
{
    struct court *c = *state;
    struct event e = a_settle(EVENT_ACK, 0, 2000, 1, HF_OK);
    struct event d = a_delivery(0, 20, 1, 1, 1000);

    e.flags = EVENT_LATE;
    add(c, a_send(0, 10, HF_OK));
    add(c, d);
    add(c, e);
    assert_passes(c);
    e.queue = d.queue = 1;
    add(c, a_send(0, 10, HF_OK));
    add(c, d);
    add(c, e);
    assert_convicted(c);
}

/* ---- I3 ---- */

static void second_lease_within_the_first(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_delivery(0, 1019, 2, 2, 1000)); /* a millisecond early */
    ack(c, 0, 1100, 2);
    assert_convicted(c);
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_delivery(0, 1020, 2, 2, 1000));
    ack(c, 0, 1100, 2);
    assert_passes(c);
}

static void second_lease_within_an_extension(void **state)
{
    struct court *c = *state;
    struct event e = a_settle(EVENT_EXTEND, 0, 500, 1, HF_OK);

    e.told_ms = WALL + 2501;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, e);
    add(c, a_delivery(0, 2000, 2, 2, 1000));
    ack(c, 0, 2100, 2);
    assert_convicted(c);
}

/* Cluster time that runs away is found by this machine's own clock. */
static void second_lease_too_soon_by_the_wall(void **state)
{
    struct court *c = *state;
    struct event d = a_delivery(0, 200, 2, 2, 1000);

    d.told_ms += 5000;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, d);
    ack(c, 0, 300, 2);
    assert_convicted(c);
    c->o.skewed = true;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, d);
    ack(c, 0, 300, 2);
    assert_passes(c);
}

static void one_receipt_for_two(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_delivery(0, 40, 1, 1, 1000));
    ack(c, 0, 100, 1);
    assert_convicted(c);
}

static void settled_after_the_next_delivery(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_delivery(0, 1500, 2, 2, 1000));
    add(c, a_settle(EVENT_RELEASE, 0, 1510, 1, HF_OK));
    ack(c, 0, 1600, 2);
    assert_convicted(c);
}

static void given_back_with_the_connection(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, a_settle(EVENT_CLOSE, 0, 30, 1, HF_OK));
    add(c, a_delivery(0, 50, 2, 2, 1000));
    ack(c, 0, 60, 2);
    assert_passes(c);
}

/* ---- I4 ---- */

static void first_delivery_before_it_is_due(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 10, HF_OK);

    s.flags = EVENT_DELAYED;
    s.asked_value = 1000;
    s.told_ms = WALL + 1011;
    s.state = MESSAGE_SCHEDULED;
    add(c, s);
    add(c, a_delivery(0, 1009, 1, 1, 1000));
    ack(c, 0, 1100, 1);
    assert_convicted(c);
    add(c, s);
    add(c, a_delivery(0, 1010, 1, 1, 1000));
    ack(c, 0, 1100, 1);
    assert_passes(c);
}

/* An unknown send at a time is bound by that time as well. */
static void unknown_send_before_its_time(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 10, HF_E_UNKNOWN_OUTCOME);

    s.flags = EVENT_AT;
    s.asked_value = WALL + 1000;
    add(c, s);
    add(c, a_delivery(0, 900, 1, 1, 1000));
    ack(c, 0, 1100, 1);
    assert_convicted(c);
}

static void retry_before_its_delay_is_over(void **state)
{
    struct court *c = *state;
    struct event e = a_settle(EVENT_FAIL, 0, 30, 1, HF_OK);

    e.state = MESSAGE_SCHEDULED;
    e.told_ms = WALL + 530;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, e);
    add(c, a_delivery(0, 500, 2, 2, 1000));
    ack(c, 0, 600, 2);
    assert_convicted(c);
}

/* ---- I5 ---- */

static void counts_that_jump_or_stand(void **state)
{
    struct court *c = *state;

    for (uint32_t second = 1; second <= 3; second++) {
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        add(c, a_delivery(0, 1500, 2 + second, second, 1000));
        ack(c, 0, 1600, 2 + second);
        if (second == 2) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void first_count_above_one(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 2000, 2, 2, 1000));
    ack(c, 0, 2100, 2);
    assert_convicted(c);
}

/* One lost receive of one message explains one delivery that nobody saw, not two. */
static void lost_receives_explain_no_more_than_they_could_take(void **state)
{
    struct court *c = *state;

    for (uint32_t count = 2; count <= 3; count++) {
        lost_receive(c, 15, 1);
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 3000, count, count, 1000));
        ack(c, 0, 3100, count);
        if (count == 2) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* A leader may lose its office although nothing is wrong, only slow: then the library
 * asks the next one, and nobody saw what the first had given. */
static void receive_that_was_asked_of_two_leaders(void **state)
{
    struct court *c = *state;

    for (int64_t asked = 100; asked <= 700; asked += 600) {
        struct event r = event_of(EVENT_RECEIVE, 0, asked);
        struct event s = a_send(1, 500, HF_OK);

        r.flags = EVENT_LIBRARY;
        r.got_ms = 900;
        r.asked_value = 1;
        r.term = s.term = 2; /* the first that is known of it is from 502 */
        add(c, a_send(0, 10, HF_OK));
        add(c, r);
        add(c, s);
        add(c, a_delivery(1, 600, 1, 1, 1000));
        ack(c, 1, 650, 1);
        add(c, a_delivery(0, 3000, 2, 2, 1000));
        ack(c, 0, 3100, 2);
        if (asked < 500) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- I8 ---- */

static void one_body_under_two_ids(void **state)
{
    struct court *c = *state;
    struct event d = a_delivery(0, 20, 1, 1, 1000);

    d.id = 999;
    add(c, a_send(0, 10, HF_OK));
    add(c, d);
    ack(c, 0, 30, 1);
    assert_convicted(c);
}

static void refused_and_delivered(void **state)
{
    struct court *c = *state;

    add(c, a_send(0, 10, HF_E_TIMEOUT));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    ack(c, 0, 30, 1);
    assert_convicted(c);
}

static void half_a_batch(void **state)
{
    struct court *c = *state;
    uint32_t seen, i;

    for (seen = 0; seen <= 3; seen++) {
        for (i = 0; i < 3; i++) {
            struct event s = a_send(i, 10, HF_E_UNKNOWN_OUTCOME);

            s.batch = 7;
            add(c, s);
            if (i < seen) {
                add(c, a_delivery(i, 20, 1, 1, 1000));
                ack(c, i, 30, 1);
            }
        }
        if (seen == 0 || seen == 3) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- transactions ---- */

/* Message 0 acked and message 1 sent in one transaction that ended so. */
static void a_tx(struct court *c, int status)
{
    struct event s = a_send(1, 30, status), e = a_settle(EVENT_ACK, 0, 30, 1, status);

    s.flags = e.flags = EVENT_IN_TX;
    s.batch = e.batch = 9;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, e);
    add(c, s);
}

static void half_a_transaction(void **state)
{
    struct court *c = *state;

    for (unsigned sent = 0; sent <= 1; sent++) {
        for (unsigned acked = 0; acked <= 1; acked++) {
            a_tx(c, HF_E_UNKNOWN_OUTCOME);
            if (sent) {
                add(c, a_delivery(1, 40, 1, 1, 1000));
                ack(c, 1, 50, 1);
            }
            if (!acked) {
                add(c, a_delivery(0, 1500, 2, 2, 1000));
                ack(c, 0, 1510, 2);
            }
            if (sent == acked) {
                assert_passes(c);
            } else {
                assert_convicted(c);
            }
        }
    }
}

/* Whether it was this ack or the other one is not known. */
static void acked_in_a_transaction_or_otherwise(void **state)
{
    struct court *c = *state;

    a_tx(c, HF_E_UNKNOWN_OUTCOME);
    add(c, a_settle(EVENT_ACK, 0, 60, 1, HF_E_UNKNOWN_OUTCOME));
    assert_passes(c);
}

static void refused_transaction_that_sent(void **state)
{
    struct court *c = *state;

    for (unsigned sent = 0; sent <= 1; sent++) {
        a_tx(c, HF_E_STALE_RECEIPT);
        add(c, a_delivery(0, 1500, 2, 2, 1000));
        ack(c, 0, 1510, 2);
        if (sent) {
            add(c, a_delivery(1, 40, 1, 1, 1000));
            ack(c, 1, 50, 1);
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

static void refused_transaction_that_acked(void **state)
{
    struct court *c = *state;

    a_tx(c, HF_E_STALE_RECEIPT);
    assert_convicted(c);
}

/* Nor did it end the lease. */
static void refused_transaction_that_released(void **state)
{
    struct court *c = *state;
    struct event e = a_settle(EVENT_RELEASE, 0, 30, 1, HF_E_STALE_RECEIPT);

    for (unsigned in_tx = 0; in_tx <= 1; in_tx++) {
        e.flags = in_tx ? EVENT_IN_TX : 0;
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        add(c, e);
        add(c, a_delivery(0, 60, 2, 2, 1000));
        ack(c, 0, 70, 2);
        c->o.skewed = true; /* only the broker's times count */
        if (in_tx) {
            assert_convicted(c);
        } else {
            assert_passes(c); /* the first try may have released it */
        }
    }
}

/* ---- dedup ids ---- */

static struct event a_labelled(uint32_t number, int64_t ms, uint8_t queue)
{
    struct event s = a_send(number, ms, HF_OK);

    s.queue = queue;
    s.label = 5;
    return s;
}

/* Sent at, handed out at, acked at. */
static void a_life(struct court *c, uint32_t number, int64_t sent_ms, int64_t ms,
                   uint8_t queue)
{
    struct event d = a_delivery(number, ms, 1, 1, 5000);
    struct event e = a_settle(EVENT_ACK, number, ms + 100, 1, HF_OK);

    d.queue = e.queue = queue;
    d.sent_ms = WALL + sent_ms + 1;
    add(c, a_labelled(number, sent_ms, queue));
    add(c, d);
    add(c, e);
}

static void stored_twice_within_the_window(void **state)
{
    struct court *c = *state;

    for (int64_t second = 1009; second <= 1010; second++) {
        a_life(c, 0, 10, 20, ONCE);
        a_life(c, 1, second, 3000, ONCE);
        if (second < 1010) {
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

/* Also when nobody was told of it. */
static void unknown_send_stored_within_the_window(void **state)
{
    struct court *c = *state;

    for (unsigned unknown = 0; unknown <= 1; unknown++) {
        struct event s = a_labelled(1, 500, ONCE);
        struct event d = a_delivery(1, 600, 1, 1, 1000);

        s.status = HF_E_UNKNOWN_OUTCOME;
        s.id = 0;
        d.queue = ONCE;
        d.sent_ms = WALL + 501;
        a_life(c, 0, 10, 20, ONCE);
        add(c, s);
        if (unknown) {
            assert_passes(c);
        } else {
            add(c, d);
            ack(c, 1, 700, 1);
            assert_convicted(c);
        }
    }
}

static void stored_while_the_first_is_there(void **state)
{
    struct court *c = *state;

    a_life(c, 0, 10, 200, UNTIL);
    a_life(c, 1, 400, 500, UNTIL);
    assert_passes(c);
    a_life(c, 0, 10, 200, UNTIL);
    a_life(c, 1, 100, 500, UNTIL); /* before the first was handed out */
    assert_convicted(c);
    a_life(c, 0, 10, 200, UNTIL);
    a_life(c, 1, 250, 500, UNTIL); /* before its ack was asked for */
    assert_convicted(c);
}

/* Nobody waited for the answer any more. */
static void given_up_and_stored_when_the_first_was_done(void **state)
{
    struct court *c = *state;

    for (int64_t stored = 250; stored <= 350; stored += 100) {
        struct event s = a_labelled(1, 150, UNTIL);
        struct event d = a_delivery(1, stored + 20, 1, 1, 1000);
        struct event e = a_settle(EVENT_ACK, 1, 450, 1, HF_OK);

        s.status = HF_E_UNKNOWN_OUTCOME;
        s.id = 0;
        d.queue = e.queue = UNTIL;
        d.sent_ms = WALL + stored;
        a_life(c, 0, 10, 200, UNTIL); /* acked at 300 */
        add(c, s);
        add(c, d);
        add(c, e);
        if (stored < 300) {
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

/* On a fast machine a whole life takes less than a millisecond. */
static void stored_anew_within_the_same_millisecond(void **state)
{
    struct court *c = *state;

    for (uint32_t number = 2; number-- > 0;) { /* the second one comes first */
        struct event s = a_labelled(number, 10, UNTIL);
        struct event d = a_delivery(number, 10, 1, 1, 5000);
        struct event e = a_settle(EVENT_ACK, number, 10, 1, HF_OK);

        d.queue = e.queue = UNTIL;
        s.id = d.id = 200 - number;
        s.got_ms = d.got_ms = e.asked_ms = e.got_ms = number == 1 ? 10 : 11;
        d.told_ms = WALL + d.got_ms + d.asked_value;
        d.sent_ms = s.told_ms = WALL + 10;
        add(c, s);
        add(c, d);
        add(c, e);
    }
    assert_passes(c);
}

static void duplicate_of(struct court *c, uint32_t number, int64_t ms, uint8_t queue,
                         uint64_t id)
{
    struct event s = a_labelled(number, ms, queue);

    s.flags = EVENT_DUPLICATE;
    s.id = id;
    add(c, s);
}

static void duplicate_of_what_nobody_has_seen(void **state)
{
    struct court *c = *state;

    for (uint64_t id = 100; id <= 101; id++) {
        a_life(c, 0, 10, 20, ONCE);
        duplicate_of(c, 1, 500, ONCE, id);
        if (id == 100) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void duplicate_that_was_stored(void **state)
{
    struct court *c = *state;
    struct event d = a_delivery(1, 2000, 1, 1, 1000);

    d.queue = ONCE;
    d.sent_ms = WALL + 501;
    a_life(c, 0, 10, 20, ONCE);
    duplicate_of(c, 1, 500, ONCE, 100);
    add(c, d);
    ack(c, 1, 2010, 1);
    assert_convicted(c);
}

static void duplicate_for_too_long(void **state)
{
    struct court *c = *state;

    for (int64_t ms = 1012; ms <= 1040; ms += 28) {
        a_life(c, 0, 10, 20, ONCE);
        duplicate_of(c, 1, ms, ONCE, 100);
        if (ms == 1012) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
    for (int64_t ms = 302; ms <= 303; ms++) { /* acked by 302 */
        a_life(c, 0, 10, 200, UNTIL);
        duplicate_of(c, 1, ms, UNTIL, 100);
        if (ms == 302) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- the loose queue ---- */

static void add_loose(struct court *c, struct event e)
{
    e.queue = 5;
    add(c, e);
}

static void gone_by_its_time_or_a_purge_only(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 100, HF_OK), p = event_of(EVENT_PURGE, 0, 200);

    add_loose(c, s);
    assert_convicted(c);
    add_loose(c, s);
    add_loose(c, p);
    assert_passes(c);
    p.asked_ms = p.got_ms = 50;
    add_loose(c, s);
    add_loose(c, p);
    assert_convicted(c);
    s.ttl_ms = 1000;
    add_loose(c, s);
    assert_passes(c);
    add(c, s);
    assert_convicted(c); /* elsewhere nothing expires */
}

static void handed_out_after_its_time(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 100, HF_OK);

    s.ttl_ms = 1000;
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1099, 1, 1, 1000));
    assert_passes(c);
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1100, 1, 1, 1000));
    assert_convicted(c);
}

static void gone_from_under_a_lease(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 100, HF_OK);
    struct event in_time = a_settle(EVENT_ACK, 0, 1200, 1, HF_E_MESSAGE_NOT_FOUND);
    struct event late = a_settle(EVENT_ACK, 0, 2200, 1, HF_E_MESSAGE_NOT_FOUND);
    struct event extend = a_settle(EVENT_EXTEND, 0, 1500, 1, HF_OK);

    s.ttl_ms = 1000;
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1000, 1, 1, 1000));
    add_loose(c, late);
    assert_passes(c);
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1000, 1, 1, 1000));
    add_loose(c, in_time);
    assert_convicted(c);
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1000, 1, 1, 1000));
    add_loose(c, event_of(EVENT_PURGE, 0, 1100));
    add_loose(c, in_time);
    assert_passes(c);
    /* Extended: what was late is in time. */
    extend.told_ms = WALL + 3000;
    add_loose(c, s);
    add_loose(c, a_delivery(0, 1000, 1, 1, 1000));
    add_loose(c, extend);
    add_loose(c, late);
    assert_convicted(c);
}

static void handed_out_after_a_purge(void **state)
{
    struct court *c = *state;

    add_loose(c, a_send(0, 100, HF_OK));
    add_loose(c, event_of(EVENT_PURGE, 0, 200));
    add_loose(c, a_delivery(0, 300, 1, 1, 1000));
    ack(c, 0, 310, 1);
    assert_convicted(c);
}

/* ---- failures ---- */

/* Sent, and handed out twice: under a lease that ended as `end` says (0 = by itself).
 */
static void a_retry(struct court *c, enum event_kind end, uint8_t failures)
{
    struct event d = a_delivery(0, 1500, 2, 2, 1000);

    d.failures = failures;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    if (end != 0) {
        add(c, a_settle(end, 0, 30, 1, HF_OK));
        d.told_ms -= 1000;
        d.asked_ms -= 1000;
        d.got_ms -= 1000;
    }
    add(c, d);
    ack(c, 0, 1510, 2);
}

static void failures_that_were_none(void **state)
{
    struct court *c = *state;

    a_retry(c, EVENT_RELEASE, 0);
    assert_passes(c);
    a_retry(c, EVENT_RELEASE, 1);
    assert_convicted(c);
    a_retry(c, 0, 1);
    assert_passes(c);
    a_retry(c, 0, 2);
    assert_convicted(c);
}

static void failure_that_is_not_counted(void **state)
{
    struct court *c = *state;

    a_retry(c, EVENT_FAIL, 1);
    assert_passes(c);
    a_retry(c, EVENT_FAIL, 0);
    assert_convicted(c);
}

/* ---- groups ---- */

static void add_in(struct court *c, struct event e, uint8_t queue)
{
    e.queue = queue;
    add(c, e);
}

static void grouped(struct court *c, uint32_t number, int64_t ms, uint8_t queue)
{
    struct event s = a_send(number, ms, HF_OK);

    s.label = 3;
    add_in(c, s, queue);
}

/* By a call of its own, unless `batch` is another's. */
static void taken(struct court *c, uint32_t number, int64_t ms, uint32_t epoch,
                  uint32_t batch, uint8_t queue)
{
    struct event d = a_delivery(number, ms, epoch, epoch, 1000);

    d.batch = batch;
    add_in(c, d, queue);
}

static void second_of_a_group_while_the_first_is_held(void **state)
{
    struct court *c = *state;

    for (uint32_t second = 1; second <= 3; second++) { /* call of the second message */
        grouped(c, 0, 10, GROUPS);
        grouped(c, 1, 11, GROUPS);
        taken(c, 0, 20, 1, 1, GROUPS);
        if (second == 3) {
            ack(c, 0, 25, 1);
        }
        taken(c, 1, second == 1 ? 20 : 40, 1, second, GROUPS);
        if (second != 3) {
            ack(c, 0, 60, 1);
        }
        ack(c, 1, 70, 1);
        if (second == 2) {
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

/* On a fast machine the first one is acked in the millisecond in which it was taken.
 * Only when one log entry took both was the second one early. */
static void second_of_a_group_within_the_same_millisecond(void **state)
{
    struct court *c = *state;

    for (uint64_t index = 5; index <= 7; index += 2) {
        struct event first = a_delivery(0, 20, 1, 1, 1000);
        struct event second = a_delivery(1, 20, 1, 1, 1000);

        first.batch = 1;
        second.batch = 2;
        first.index = 5;
        second.index = index;
        grouped(c, 0, 10, GROUPS);
        grouped(c, 1, 11, GROUPS);
        add_in(c, first, GROUPS);
        add_in(c, second, GROUPS);
        ack(c, 0, first.got_ms, 1);
        ack(c, 1, 70, 1);
        if (index == 5) {
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

static void more_of_a_group_than_may_be_held(void **state)
{
    struct court *c = *state;

    for (uint32_t count = 2; count <= 3; count++) {
        for (uint32_t n = 0; n < count; n++) {
            grouped(c, n, 10 + n, PAIRS);
            taken(c, n, 20 + 10 * n, 1, 1 + n, PAIRS);
        }
        for (uint32_t n = 0; n < count; n++) {
            ack(c, n, 100, 1);
        }
        if (count == 2) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* The first one fails and waits; meanwhile the second one is handed out. */
static void group_that_is_overtaken(void **state)
{
    struct court *c = *state;

    for (uint8_t queue = GROUPS; queue <= PAIRS; queue++) {
        for (int64_t ms = 40; ms <= 700; ms += 660) {
            struct event e = a_settle(EVENT_FAIL, 0, 30, 1, HF_OK);
            struct event d = a_delivery(0, 600, 2, 2, 1000);

            e.state = MESSAGE_SCHEDULED;
            e.told_ms = WALL + 530;
            d.failures = 1;
            d.batch = 9;
            grouped(c, 0, 10, queue);
            grouped(c, 1, 11, queue);
            taken(c, 0, 20, 1, 1, queue);
            add_in(c, e, queue);
            taken(c, 1, ms, 1, 2, queue);
            add_in(c, d, queue);
            ack(c, 0, 650, 2);
            ack(c, 1, 750, 1);
            if (ms == 40) {
                assert_convicted(c);
            } else {
                assert_passes(c);
            }
        }
    }
}

/* Somebody else had the first one, and was gone before it arrived. */
static void group_with_a_delivery_that_nobody_saw(void **state)
{
    struct court *c = *state;

    for (uint32_t epoch = 1; epoch <= 2; epoch++) {
        struct event d = a_delivery(0, 60, epoch, 1, 1000);

        d.batch = 3;
        grouped(c, 0, 10, PAIRS);
        grouped(c, 1, 11, PAIRS);
        taken(c, 1, 40, 1, 2, PAIRS);
        add_in(c, d, PAIRS);
        ack(c, 0, 70, epoch);
        ack(c, 1, 70, 1);
        if (epoch == 2) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* A run comes back when its first message fails, and only that one is counted. */
static void run_that_comes_back(void **state)
{
    struct court *c = *state;

    for (uint8_t failures = 0; failures <= 1; failures++) {
        struct event first = a_delivery(0, 40, 2, 2, 1000);
        struct event second = a_delivery(1, 40, 2, 1, 1000);

        first.failures = 1;
        second.failures = failures;
        first.batch = second.batch = 2;
        grouped(c, 0, 10, GROUPS);
        grouped(c, 1, 11, GROUPS);
        taken(c, 0, 20, 1, 1, GROUPS);
        taken(c, 1, 20, 1, 1, GROUPS);
        add_in(c, a_settle(EVENT_FAIL, 0, 30, 1, HF_OK), GROUPS);
        add_in(c, first, GROUPS);
        add_in(c, second, GROUPS);
        ack(c, 0, 50, 2);
        ack(c, 1, 50, 2);
        if (failures == 0) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* Given up after that, parked, and kicked: counts begin anew. */
static void run_that_was_kicked(void **state)
{
    struct court *c = *state;

    for (uint8_t queue = KICKED; queue <= GROUPS; queue += GROUPS - KICKED) {
        struct event d = a_delivery(1, 60, 2, 1, 1000);

        d.batch = 2;
        grouped(c, 0, 10, queue);
        grouped(c, 1, 11, queue);
        taken(c, 0, 20, 1, 1, queue);
        taken(c, 1, 20, 1, 1, queue);
        ack(c, 0, 30, 1);
        add_in(c, a_settle(EVENT_FAIL, 1, 40, 1, HF_OK), queue);
        add_in(c, d, queue);
        ack(c, 1, 70, 2);
        if (queue == KICKED) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void dead_letter_begins_anew(void **state)
{
    struct court *c = *state;

    for (uint32_t deliveries = 1; deliveries <= 2; deliveries++) {
        struct event d = a_delivery(0, 40, 2, deliveries, 1000);
        struct event e = a_settle(EVENT_FAIL, 0, 30, 1, HF_OK);

        e.state = MESSAGE_DELETED;
        grouped(c, 0, 10, PAIRS);
        taken(c, 0, 20, 1, 1, PAIRS);
        add_in(c, e, PAIRS);
        add_in(c, d, GRAVE);
        add_in(c, a_settle(EVENT_ACK, 0, 50, 2, HF_OK), GRAVE);
        if (deliveries == 1) {
            assert_passes(c);
            assert_int_equal(c->counts[PAIRS].stored, 1);
            assert_int_equal(c->counts[PAIRS].left, 1);
            assert_int_equal(c->counts[GRAVE].came, 1);
        } else {
            assert_convicted(c);
        }
    }
}

static void message_that_comes_back_from_the_grave(void **state)
{
    struct court *c = *state;

    for (uint8_t first = PAIRS; first <= GRAVE; first++) {
        struct event e = a_settle(EVENT_FAIL, 0, 30, 1, HF_OK);
        uint8_t second = first == PAIRS ? GRAVE : PAIRS;

        add_in(c, a_send(0, 10, HF_OK), PAIRS);
        taken(c, 0, 20, 1, 1, first);
        add_in(c, e, first);
        add_in(c, a_delivery(0, 40, 2, 1, 1000), second);
        add_in(c, a_settle(EVENT_ACK, 0, 50, 2, HF_OK), second);
        if (first == PAIRS) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- topics ---- */

/* Two messages, two copies of each; the last one is not wanted. */
static void publish(struct court *c, int status, uint32_t told)
{
    for (uint32_t n = 0; n < 4; n++) {
        struct event s = a_send(n, 10, status);

        s.id = 0;
        s.batch = 7;
        s.label = 1 + n / 2;
        s.deliveries = n < 2 ? 2 : told;
        s.common_id = status == HF_OK ? 50 + n / 2 : 0;
        s.flags = (uint16_t)(EVENT_PUBLISHED | (n == 3 ? EVENT_UNWANTED : 0));
        add_in(c, s, (uint8_t)(NEWS + n % 2 * 4));
    }
}

static void copy_comes(struct court *c, uint32_t n, uint64_t common_id)
{
    struct event d = a_delivery(n, 20, 1, 1, 1000);

    d.common_id = common_id;
    add_in(c, d, (uint8_t)(NEWS + n % 2 * 4));
    ack(c, n, 30, 1);
}

static void publish_that_misses_a_queue(void **state)
{
    struct court *c = *state;

    for (uint32_t copies = 0; copies <= 4; copies++) {
        publish(c, HF_OK, 1);
        for (uint32_t n = 0; n < copies; n++) {
            copy_comes(c, n, 50 + n / 2);
        }
        if (copies == 3) { /* the fourth is not wanted */
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void half_a_publish(void **state)
{
    struct court *c = *state;

    for (uint32_t copies = 0; copies <= 3; copies++) {
        publish(c, HF_E_UNKNOWN_OUTCOME, 0);
        for (uint32_t n = 0; n < copies; n++) {
            copy_comes(c, n, 50 + n / 2);
        }
        if (copies == 0 || copies == 3) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* The second message wants the queue that is paused: it alone may have been refused. */
static void publish_to_a_paused_queue(void **state)
{
    struct court *c = *state;

    for (int mode = PAUSE_RECEIVE; mode <= PAUSE_SEND; mode++) {
        struct event pause = event_of(EVENT_PAUSE, 0, 5);

        pause.asked_value = mode;
        publish(c, HF_E_UNKNOWN_OUTCOME, 0);
        copy_comes(c, 0, 50);
        copy_comes(c, 1, 50);
        add_in(c, pause, NEWS);
        if (mode == PAUSE_SEND) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void copies_with_nothing_in_common(void **state)
{
    struct court *c = *state;

    publish(c, HF_E_UNKNOWN_OUTCOME, 0);
    copy_comes(c, 0, 50);
    copy_comes(c, 1, 51);
    copy_comes(c, 2, 52);
    assert_convicted(c);
    publish(c, HF_OK, 2); /* told to be in two queues, wanted by one */
    copy_comes(c, 0, 50);
    copy_comes(c, 1, 50);
    copy_comes(c, 2, 51);
    assert_convicted(c);
}

/* ---- schedule control ---- */

static void planned(struct court *c)
{
    struct event s = a_send(0, 10, HF_OK);

    s.state = MESSAGE_SCHEDULED;
    s.told_ms = WALL + 1000;
    add_in(c, s, PLANS);
}

static struct event a_change(enum event_kind kind, int64_t ms, int status,
                             unsigned state)
{
    struct event e = event_of(kind, 0, ms);

    e.queue = PLANS;
    e.status = (int16_t)status;
    e.state = (uint8_t)state;
    return e;
}

static void cancelled_and_handed_out(void **state)
{
    struct court *c = *state;

    planned(c);
    add(c, a_change(EVENT_CANCEL, 999, HF_OK, MESSAGE_SCHEDULED));
    assert_passes(c);
    planned(c);
    add(c, a_change(EVENT_CANCEL, 999, HF_OK, MESSAGE_SCHEDULED));
    add_in(c, a_delivery(0, 1000, 1, 1, 1000), PLANS);
    assert_convicted(c);
    planned(c); /* it failed, and waited for its retry */
    add_in(c, a_delivery(0, 1000, 1, 1, 1000), PLANS);
    add_in(c, a_settle(EVENT_FAIL, 0, 1100, 1, HF_OK), PLANS);
    add(c, a_change(EVENT_CANCEL, 1200, HF_OK, MESSAGE_SCHEDULED));
    assert_passes(c);
    for (int i = 0; i < 4; i++) { /* Only include_ready takes it, and only after its lease. */
        const bool has_expired = i % 2 != 0, includes_ready = i >= 2;
        struct event e = a_change(EVENT_CANCEL, has_expired ? 2500 : 1500, HF_OK, MESSAGE_READY);

        e.flags = includes_ready ? EVENT_READY_TOO : 0;
        planned(c);
        add_in(c, a_delivery(0, 1000, 1, 1, 1000), PLANS);
        add(c, e);
        assert_int_equal(found(c), has_expired && includes_ready ? 0 : 1);
    }
}

static void cancelled_twice_or_acked(void **state)
{
    struct court *c = *state;

    planned(c);
    add(c, a_change(EVENT_CANCEL, 500, HF_OK, MESSAGE_SCHEDULED));
    add(c, a_change(EVENT_CANCEL, 600, HF_OK, MESSAGE_SCHEDULED));
    assert_convicted(c);
    for (int status = HF_OK; status >= HF_E_MESSAGE_NOT_FOUND;
         status += HF_E_MESSAGE_NOT_FOUND) {
        struct event e = a_change(EVENT_CANCEL, 1100, HF_OK, MESSAGE_LEASED);

        e.flags = EVENT_REVOKE;
        planned(c);
        add_in(c, a_delivery(0, 1000, 1, 1, 1000), PLANS);
        add(c, e);
        add_in(c, a_settle(EVENT_ACK, 0, 1200, 1, status), PLANS);
        if (status == HF_OK) {
            assert_convicted(c);
        } else {
            assert_passes(c);
        }
    }
}

static void put_off_and_handed_out_before(void **state)
{
    struct court *c = *state;

    for (int64_t ms = 1000; ms <= 2000; ms += 1000) {
        struct event e = a_change(EVENT_RESCHEDULE, 500, HF_OK, MESSAGE_SCHEDULED);

        e.version = 2;
        e.told_ms = WALL + 2000;
        planned(c);
        add(c, e);
        add_in(c, a_delivery(0, ms, 1, 1, 1000), PLANS);
        ack(c, 0, ms + 10, 1);
        if (ms == 2000) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void two_changes_of_one_version(void **state)
{
    struct court *c = *state;

    for (uint32_t version = 2; version <= 3; version++) {
        struct event e = a_change(EVENT_PRIORITY, 500, HF_OK, MESSAGE_SCHEDULED);

        e.version = 2;
        e.label = 1;
        planned(c);
        add(c, e);
        e.version = version;
        e.label = version - 1;
        add(c, e);
        add_in(c, a_delivery(0, 1000, 1, 1, 1000), PLANS);
        ack(c, 0, 1010, 1);
        if (version == 3) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* What the refusal says is not so. */
static void refused_for_no_reason(void **state)
{
    static const struct {
        int status;
        unsigned state, gone;
        int64_t ms;
        bool truth;
    } cases[] = {
        {HF_E_IN_FLIGHT, MESSAGE_LEASED, 0, 1100, true},
        {HF_E_IN_FLIGHT, MESSAGE_LEASED, 0, 900, false},
        {HF_E_INVALID_ARGUMENT, MESSAGE_READY, 0, 1000, true},
        {HF_E_INVALID_ARGUMENT, MESSAGE_READY, 0, 900, false},
        {HF_E_INVALID_ARGUMENT, MESSAGE_SCHEDULED, 0, 1000, false},
        {HF_E_MESSAGE_NOT_FOUND, 0, GONE_ACKED, 1300, true},
        {HF_E_MESSAGE_NOT_FOUND, 0, GONE_ACKED, 900, false},
        {HF_E_MESSAGE_NOT_FOUND, 0, GONE_CANCELLED, 1300, false},
        {HF_E_VERSION_MISMATCH, 0, 0, 900, false},
    };
    struct court *c = *state;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct event e =
            a_change(EVENT_CANCEL, cases[i].ms, cases[i].status, cases[i].state);

        e.gone = (uint8_t)cases[i].gone;
        e.label = 1;
        planned(c);
        add(c, e);
        add_in(c, a_delivery(0, 1005, 1, 1, 1000), PLANS);
        ack(c, 0, 1200, 1);
        assert_int_equal(found(c), cases[i].truth ? 0 : 1);
    }
}

/* ---- heartbeats ---- */

/* One that extends a lease of 1000 from 20 to 1500. */
static void heartbeat(struct court *c, uint32_t extended)
{
    struct event call = event_of(EVENT_HEARTBEAT, 0, 500);
    struct event e = a_settle(EVENT_EXTEND, 0, 500, 1, HF_OK);

    call.batch = e.batch = 5;
    call.deliveries = extended;
    e.flags = EVENT_KEPT;
    e.told_ms = WALL + 1500;
    add(c, call);
    add(c, e);
}

static void lease_that_a_heartbeat_extended(void **state)
{
    struct court *c = *state;

    for (int64_t ms = 1498; ms <= 1499; ms++) {
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        heartbeat(c, 1);
        add(c, a_delivery(0, ms, 2, 2, 1000));
        ack(c, 0, 1600, 2);
        if (ms == 1499) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void heartbeat_that_extends_too_few(void **state)
{
    struct court *c = *state;

    for (uint32_t extended = 0; extended <= 1; extended++) {
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        heartbeat(c, extended);
        ack(c, 0, 1400, 1);
        if (extended == 1) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void told_to_be_lost(void **state)
{
    struct court *c = *state;

    for (int64_t ms = 900; ms <= 1100; ms += 200) {
        struct event e = event_of(EVENT_LOST, 0, ms);

        e.epoch = 1;
        add(c, a_send(0, 10, HF_OK));
        add(c, a_delivery(0, 20, 1, 1, 1000));
        add(c, e);
        add(c, a_delivery(0, 1050, 2, 2, 1000));
        ack(c, 0, 1200, 2);
        if (ms == 1100) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

static void lost_and_then_honoured(void **state)
{
    struct court *c = *state;
    struct event e = event_of(EVENT_LOST, 0, 1100);

    e.epoch = 1;
    add(c, a_send(0, 10, HF_OK));
    add(c, a_delivery(0, 20, 1, 1, 1000));
    add(c, e);
    ack(c, 0, 1200, 1);
    assert_convicted(c);
}

/* ---- subscriptions ---- */

static void more_than_the_credit(void **state)
{
    struct court *c = *state;

    for (uint32_t count = 3; count <= 4; count++) {
        struct event credit = event_of(EVENT_CREDIT, 0, 10);

        credit.batch = 4;
        credit.asked_value = 2;
        add(c, credit);
        credit.asked_value = 1;
        add(c, credit);
        for (uint32_t n = 0; n < count; n++) {
            struct event d = a_delivery(n, 20, 1, 1, 1000);

            d.batch = 4;
            add(c, a_send(n, 10, HF_OK));
            add(c, d);
            ack(c, n, 30, 1);
        }
        if (count == 3) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- replays ---- */

static void acked_and_replayed(void **state)
{
    struct court *c = *state;

    for (unsigned what = 0; what <= 3; what++) {
        struct event e = event_of(EVENT_REPLAY, 0, 100);
        struct event d = a_delivery(0, 200, 2, 1, 1000);

        e.told_ms = WALL + 10;
        add_in(c, a_send(0, 10, HF_OK), AGAIN);
        add_in(c, a_delivery(0, 20, 1, 1, 1000), AGAIN);
        add_in(c, a_settle(EVENT_ACK, 0, 50, 1, HF_OK), AGAIN);
        if ((what & 1) != 0) { /* asked for again */
            add_in(c, e, AGAIN);
        }
        if ((what & 2) != 0) { /* came again */
            add_in(c, d, AGAIN);
            add_in(c, a_settle(EVENT_ACK, 0, 250, 2, HF_OK), AGAIN);
        }
        if (what == 0 || what == 3) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- limits ---- */

/* Two messages, of one group or of two, and a limit of one a second. */
static void delivered_faster_than_the_rate(void **state)
{
    struct court *c = *state;

    for (unsigned way = 0; way < 8; way++) {
        bool early = way & 1, by_group = way & 2, same_group = way & 4;

        c->o.limits[GROUPS] = (struct judge_limits){!by_group, by_group, 1, 0};
        for (uint32_t n = 0; n < 2; n++) {
            struct event send = a_send(n, 0, HF_OK);
            int64_t ms = 100 + n * (early ? 979 : 980);

            send.label = same_group ? 1 : 1 + n;
            add_in(c, send, GROUPS);
            add_in(c, a_delivery(n, ms, 1, 1, 500), GROUPS);
            add_in(c, a_settle(EVENT_ACK, n, ms + 10, 1, HF_OK), GROUPS);
        }
        assert_int_equal(found(c), early && (same_group || !by_group));
    }
}

static void delivered_again_without_backoff(void **state)
{
    struct court *c = *state;

    c->o.limits[0].backoff_ms = 80;
    for (int64_t ms = 1179; ms <= 1180; ms++) {
        struct event again = a_delivery(0, ms, 2, 2, 1000);

        again.failures = 1;
        add(c, a_send(0, 0, HF_OK));
        add(c, a_delivery(0, 100, 1, 1, 1000));
        add(c, again);
        ack(c, 0, 1200, 2);
        assert_int_equal(found(c), ms == 1179);
    }
}

/* ---- pauses ---- */

static void handed_out_or_stored_while_paused(void **state)
{
    struct court *c = *state;

    for (int mode = PAUSE_RECEIVE; mode <= PAUSE_SEND; mode++) {
        for (int64_t end = 200; end <= 600; end += 200) { /* of the pause */
            struct event pause = event_of(EVENT_PAUSE, 0, 100);
            struct event d = a_delivery(0, 500, 1, 1, 1000);

            pause.asked_value = mode;
            pause.told_ms = end == 400 ? WALL + 400 : 0;
            d.sent_ms = WALL + 451;
            add(c, a_send(0, 450, HF_OK));
            add(c, pause);
            if (end != 400) {
                add(c, event_of(EVENT_PAUSE, 0, end));
            }
            add(c, d);
            ack(c, 0, 510, 1);
            if (end == 600) {
                assert_convicted(c);
            } else {
                assert_passes(c);
            }
        }
    }
}

/* Given up before the end of the pause, stored after it. */
static void stored_late_after_a_pause(void **state)
{
    struct court *c = *state;
    struct event pause = event_of(EVENT_PAUSE, 0, 100);
    struct event d = a_delivery(0, 500, 1, 1, 1000);

    pause.asked_value = PAUSE_SEND;
    d.sent_ms = WALL + 475;
    add(c, a_send(0, 450, HF_E_UNKNOWN_OUTCOME));
    add(c, pause);
    add(c, event_of(EVENT_PAUSE, 0, 470));
    add(c, d);
    ack(c, 0, 510, 1);
    assert_passes(c);
}

/* ---- recurring messages ---- */

static void firing(struct court *c, uint64_t id, int64_t ms)
{
    struct event e = event_of(EVENT_FIRING, 0, ms);

    e.label = 1;
    e.id = id;
    e.sent_ms = WALL + ms;
    add(c, e);
}

static void rule_that_fires_wrongly(void **state)
{
    struct court *c = *state;

    for (int wrong = 0; wrong <= 3; wrong++) {
        struct event rule = event_of(EVENT_RULE, 0, 5000);

        rule.label = 1;
        rule.deliveries = 2;
        rule.told_ms = WALL + 1000;
        rule.asked_value = 1000;
        firing(c, 7, 1000);
        firing(c, 7, 1000); /* handed out again */
        if (wrong != 1) {
            firing(c, 8, wrong == 2 ? 1999 : 2000);
        }
        if (wrong == 3) {
            firing(c, 9, 3000);
        }
        add(c, rule);
        if (wrong == 0) {
            assert_passes(c);
        } else {
            assert_convicted(c);
        }
    }
}

/* ---- waiting ---- */

static void waiter_that_is_not_woken(void **state)
{
    struct court *c = *state;
    struct event s = a_send(0, 1000, HF_OK), d = a_delivery(0, 6000, 1, 1, 1000), e;

    s.queue = d.queue = 4;
    add(c, s);
    add(c, d);
    ack(c, 0, 6100, 1);
    assert_passes(c);
    c->o.calm_from_ms = 500;
    add(c, s);
    add(c, d);
    ack(c, 0, 6100, 1);
    assert_convicted(c);
    add(c, s);
    add(c, d);
    e = a_settle(EVENT_ACK, 0, 6100, 1, HF_OK);
    e.queue = 4;
    e.got_ms = 6800; /* everything takes long here */
    add(c, e);
    assert_passes(c);
    add(c, s);
    d.term = 2; /* the leader was another one */
    add(c, d);
    ack(c, 0, 6100, 1);
    assert_passes(c);
    lost_receive_of(c, 1001, 1, 4); /* it was woken, and not heard */
    d.term = 0;
    d.epoch = d.deliveries = 2;
    add(c, s);
    add(c, d);
    ack(c, 0, 6100, 2);
    assert_passes(c);
}

/* The first attempt's ack has an unknown outcome. That of the second is confirmed, or rejected. */
static uint64_t found_in_status(struct court *c, int second_ack, struct status_job job)
{
    struct status_list list = {.jobs = &job, .count = 1, .rules = RULE_LOOSE};
    FILE *sink = fopen("/dev/null", "w");
    struct verdict *v = verdict_open(sink);
    uint64_t count;

    add(c, a_send(0, 0, HF_OK));
    for (uint32_t epoch = 1; epoch <= 2; epoch++) {
        struct event ack = a_settle(EVENT_ACK, 0, epoch * 100 + 10, epoch,
                                    epoch == 1 ? HF_E_UNKNOWN_OUTCOME : second_ack);

        ack.flags |= EVENT_RESULT;
        add(c, a_delivery(0, epoch * 100, epoch, epoch, 50));
        add(c, ack);
    }
    status_judge(c->h, &c->sent, 1, &list, v);
    count = verdict_count(v);
    verdict_close(v);
    fclose(sink);
    history_clear(c->h);
    return count;
}

static void status_that_contradicts_the_clients(void **state)
{
    const int stale = HF_E_STALE_RECEIPT;
    struct court *c = *state;

    assert_int_equal(found_in_status(c, HF_OK, (struct status_job){100, JOB_DONE, 2}), 0);
    assert_int_equal(found_in_status(c, HF_OK, (struct status_job){100, JOB_DONE, 1}), 1);
    assert_int_equal(found_in_status(c, HF_OK, (struct status_job){100, JOB_DONE, 0}), 1);
    assert_int_equal(found_in_status(c, HF_OK, (struct status_job){101, JOB_DONE, 2}), 1);
    assert_int_equal(found_in_status(c, HF_OK, (struct status_job){100, JOB_EXPIRED, 0}), 1);
    assert_int_equal(found_in_status(c, stale, (struct status_job){100, JOB_EXPIRED, 0}), 0);
    assert_int_equal(found_in_status(c, stale, (struct status_job){100, JOB_DONE, 2}), 1);
    assert_int_equal(found_in_status(c, stale, (struct status_job){100, JOB_CANCELLED, 0}), 1);
    assert_int_equal(found_in_status(c, stale, (struct status_job){100, JOB_DEAD, 0}), 1);
}

#define judge_test(f) cmocka_unit_test_setup_teardown(f, court_open, court_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        judge_test(whole_life_passes),
        judge_test(extended_twice_within_a_millisecond),
        judge_test(confirmed_and_never_seen),
        judge_test(delivered_and_gone_without_an_ack),
        judge_test(delivered_after_its_ack),
        judge_test(acked_under_two_epochs),
        judge_test(strict_queue_takes_a_late_ack),
        judge_test(second_lease_within_the_first),
        judge_test(second_lease_within_an_extension),
        judge_test(second_lease_too_soon_by_the_wall),
        judge_test(one_receipt_for_two),
        judge_test(settled_after_the_next_delivery),
        judge_test(given_back_with_the_connection),
        judge_test(first_delivery_before_it_is_due),
        judge_test(unknown_send_before_its_time),
        judge_test(retry_before_its_delay_is_over),
        judge_test(counts_that_jump_or_stand),
        judge_test(first_count_above_one),
        judge_test(lost_receives_explain_no_more_than_they_could_take),
        judge_test(receive_that_was_asked_of_two_leaders),
        judge_test(one_body_under_two_ids),
        judge_test(refused_and_delivered),
        judge_test(half_a_batch),
        judge_test(half_a_transaction),
        judge_test(acked_in_a_transaction_or_otherwise),
        judge_test(refused_transaction_that_sent),
        judge_test(refused_transaction_that_acked),
        judge_test(refused_transaction_that_released),
        judge_test(stored_twice_within_the_window),
        judge_test(unknown_send_stored_within_the_window),
        judge_test(stored_while_the_first_is_there),
        judge_test(given_up_and_stored_when_the_first_was_done),
        judge_test(stored_anew_within_the_same_millisecond),
        judge_test(duplicate_of_what_nobody_has_seen),
        judge_test(duplicate_that_was_stored),
        judge_test(duplicate_for_too_long),
        judge_test(gone_by_its_time_or_a_purge_only),
        judge_test(handed_out_after_its_time),
        judge_test(gone_from_under_a_lease),
        judge_test(handed_out_after_a_purge),
        judge_test(failures_that_were_none),
        judge_test(failure_that_is_not_counted),
        judge_test(second_of_a_group_while_the_first_is_held),
        judge_test(second_of_a_group_within_the_same_millisecond),
        judge_test(more_of_a_group_than_may_be_held),
        judge_test(group_that_is_overtaken),
        judge_test(group_with_a_delivery_that_nobody_saw),
        judge_test(run_that_comes_back),
        judge_test(run_that_was_kicked),
        judge_test(dead_letter_begins_anew),
        judge_test(message_that_comes_back_from_the_grave),
        judge_test(publish_that_misses_a_queue),
        judge_test(half_a_publish),
        judge_test(publish_to_a_paused_queue),
        judge_test(copies_with_nothing_in_common),
        judge_test(cancelled_and_handed_out),
        judge_test(cancelled_twice_or_acked),
        judge_test(put_off_and_handed_out_before),
        judge_test(two_changes_of_one_version),
        judge_test(refused_for_no_reason),
        judge_test(lease_that_a_heartbeat_extended),
        judge_test(heartbeat_that_extends_too_few),
        judge_test(told_to_be_lost),
        judge_test(lost_and_then_honoured),
        judge_test(more_than_the_credit),
        judge_test(acked_and_replayed),
        judge_test(delivered_faster_than_the_rate),
        judge_test(delivered_again_without_backoff),
        judge_test(handed_out_or_stored_while_paused),
        judge_test(stored_late_after_a_pause),
        judge_test(rule_that_fires_wrongly),
        judge_test(waiter_that_is_not_woken),
        judge_test(status_that_contradicts_the_clients),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
