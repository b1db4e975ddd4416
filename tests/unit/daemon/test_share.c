/* test_share.c: turns, window and reservations, on a simulated clock and log. */
#include "broker/daemon/request/share.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define CLIENTS  8
#define COMMANDS 16384u
#define STEP_US  100
#define RATE     40 /* weight that the log applies in a step */

/* It always has more to propose, up to `depth` commands in the log. */
struct client {
    struct share_account account;
    uint32_t weight;
    uint32_t depth;
    uint32_t flying;
    uint64_t applied;
    int64_t asked_us;
    int64_t slowest_us; /* of a client with a depth of 1 */
};

struct proposed {
    struct client *client;
    struct share_ticket ticket;
    int64_t done_us;
};

static struct {
    struct share share;
    struct client clients[CLIENTS];
    struct proposed log[COMMANDS];
    uint32_t head, tail;
    int64_t now_us, free_us, latency_us;
} w;

static int64_t now_us(void)
{
    return w.now_us;
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    w.now_us = 1000000000;
    w.latency_us = 500;
    share_init(&w.share, now_us);
    return 0;
}

static bool is_admitted(const struct client *c)
{
    return share_has_turn(&w.share, &c->account) || c->account.overdue ||
           share_is_light(&w.share, &c->account, c->weight);
}

static void propose(struct client *c)
{
    while (c->flying < c->depth && !share_waits(&c->account)) {
        c->asked_us = c->asked_us != 0 ? c->asked_us : w.now_us;
        if (!is_admitted(c)) {
            share_wait(&w.share, &c->account, 100);
            return;
        }
        w.free_us =
            (w.free_us > w.now_us ? w.free_us : w.now_us) + c->weight * STEP_US / RATE;
        w.log[w.tail++ % COMMANDS] =
            (struct proposed){c, share_charge(&w.share, &c->account, c->weight),
                              w.free_us + w.latency_us};
        c->flying++;
    }
}

static void apply(void)
{
    while (w.head < w.tail && w.log[w.head % COMMANDS].done_us <= w.now_us) {
        struct proposed *p = &w.log[w.head++ % COMMANDS];
        struct client *c = p->client;

        share_settle(&w.share, &c->account, p->ticket, true);
        share_answered(&c->account);
        c->flying--;
        c->applied += c->weight;
        if (w.now_us - c->asked_us > c->slowest_us) {
            c->slowest_us = w.now_us - c->asked_us;
        }
        c->asked_us = 0;
    }
}

/* Two seconds to settle, then ten that count. Returns the use of the log in percent. */
static uint64_t run(void)
{
    const int64_t counted_steps = 10000000 / STEP_US;
    struct share_account *a;
    uint64_t applied = 0;

    for (int64_t step = -2000000 / STEP_US; step < counted_steps; step++) {
        w.now_us += STEP_US;
        apply();
        while ((a = share_next(&w.share)) != NULL) {
            propose((struct client *)(void *)a);
        }
        for (struct client *c = w.clients; c < w.clients + CLIENTS; c++) {
            propose(c);
            if (step == 0) {
                c->applied = 0;
                c->slowest_us = 0;
            }
        }
    }
    for (int i = 0; i < CLIENTS; i++) {
        applied += w.clients[i].applied;
    }
    return applied * 100 / RATE / (uint64_t)counted_steps;
}

static void add(int i, uint32_t weight, uint32_t depth)
{
    w.clients[i].weight = weight;
    w.clients[i].depth = depth;
}

static void a_modest_client_waits_for_a_small_window_only(void **state)
{
    (void)state;
    for (int i = 1; i < CLIENTS; i++) {
        add(i, 256, 64);
    }
    add(0, 4, 1);
    assert_in_range(run(), 95, 101);
    assert_in_range((uint64_t)w.clients[0].slowest_us, 1, 10000);
}

static void slow_links_get_a_larger_window(void **state)
{
    for (int64_t latency_us = 2000; latency_us <= 50000; latency_us *= 5) {
        for (uint32_t neighbour = 0; neighbour < 2; neighbour++) {
            setup(state);
            w.latency_us = latency_us;
            add(0, 256, 1024);
            add(1, 4, neighbour);
            assert_in_range(run(), 95, 101);
        }
    }
}

static void equal_clients_keep_the_window_loose(void **state)
{
    (void)state;
    for (int i = 0; i < CLIENTS; i++) {
        add(i, 256, 64);
    }
    (void)run();
    assert_true(w.share.window >= SHARE_WINDOW_LOOSE);
}

/* Among them are requests that are larger than the window. */
static void shares_are_equal_whatever_the_size_of_requests(void **state)
{
    (void)state;
    add(0, 4, 1);
    add(1, 100, 1024);
    add(2, 4096, 1024);
    (void)run();
    assert_in_range(w.clients[1].applied * 100 / w.clients[2].applied, 80, 140);
}

static void a_reservation_of_a_slow_sender_lapses(void **state)
{
    struct share_account a[3] = {0};

    (void)state;
    assert_true(share_may_read(&w.share, &a[0], SHARE_FRAMES_BYTES / 2));
    assert_true(share_may_read(&w.share, &a[1], SHARE_FRAMES_BYTES / 2));
    assert_true(share_may_read(&w.share, &a[2], SHARE_SMALL_BYTES));
    assert_false(share_may_read(&w.share, &a[2], SHARE_SMALL_BYTES + 1));
    assert_null(share_next(&w.share));
    w.now_us += 2 * (int64_t)SHARE_STEP_US;
    assert_ptr_equal(share_next(&w.share), &a[2]);
    assert_true(share_may_read(&w.share, &a[0], SHARE_FRAMES_BYTES / 2));
    for (int i = 0; i < 3; i++) {
        share_leave(&w.share, &a[i]);
    }
    assert_int_equal(w.share.reserved[0] + w.share.reserved[1], 0);
}

static void a_stalled_log_does_not_silence_a_connection(void **state)
{
    struct client *c = &w.clients[0];

    (void)state;
    add(0, 256, 1024);
    propose(c);
    w.now_us += SHARE_PATIENCE_US - SHARE_STEP_US;
    assert_null(share_next(&w.share));
    w.now_us += SHARE_STEP_US;
    assert_ptr_equal(share_next(&w.share), &c->account);
    assert_true(is_admitted(c));
    assert_false(
        share_sheds(&w.share, &c->account, LIMIT_MESSAGE_BYTES, SHARE_ADDS_DATA));
    assert_true(share_sheds(&w.share, &c->account, 100, SHARE_MULTIPLIES_DATA));
    share_set_space(&w.share, 1U << 20);
    assert_true(share_sheds(&w.share, &c->account, 100, SHARE_ADDS_DATA));
    assert_false(share_sheds(&w.share, &c->account, 100, SHARE_ADDS_NOTHING));
    share_answered(&c->account);
    assert_false(is_admitted(c));
}

static void only_large_overdue_requests_are_shed_in_an_overload(void **state)
{
    static struct share_account a[32];

    (void)state;
    for (int i = 0; i < 32; i++) {
        (void)share_may_read(&w.share, &a[i], LIMIT_MESSAGE_BYTES);
    }
    assert_false(share_sheds(&w.share, &a[2], LIMIT_MESSAGE_BYTES, SHARE_ADDS_DATA));
    w.now_us += SHARE_PATIENCE_US;
    assert_ptr_equal(share_next(&w.share), &a[2]);
    assert_true(share_sheds(&w.share, &a[2], LIMIT_MESSAGE_BYTES, SHARE_ADDS_DATA));
    assert_false(share_sheds(&w.share, &a[2], SHARE_SMALL_BYTES, SHARE_ADDS_DATA));
}

static void the_load_fits_into_the_space_that_is_left(void **state)
{
    const uint64_t left_bytes = 32U << 20;

    (void)state;
    share_set_space(&w.share, left_bytes);
    add(0, 256, 1024);
    propose(&w.clients[0]);
    assert_in_range((w.share.heavy_load + w.share.light_load) * 4096, 1,
                    left_bytes / 2);
    assert_null(share_next(&w.share));
    share_set_space(&w.share, 100 * left_bytes);
    assert_ptr_equal(share_next(&w.share), &w.clients[0].account);
}

#define TEST(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_load_fits_into_the_space_that_is_left),
        TEST(a_modest_client_waits_for_a_small_window_only),
        TEST(slow_links_get_a_larger_window),
        TEST(equal_clients_keep_the_window_loose),
        TEST(shares_are_equal_whatever_the_size_of_requests),
        TEST(a_reservation_of_a_slow_sender_lapses),
        TEST(a_stalled_log_does_not_silence_a_connection),
        TEST(only_large_overdue_requests_are_shed_in_an_overload),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
