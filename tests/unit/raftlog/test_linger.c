/* test_linger.c: loads on a clock of their own, and what lingering makes of them. */
#include "raftlog/node/propose/linger.h"
#include "tests/lib/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define STEP_US  50
#define ROUND_US 300
#define RUN_US   60000000

struct leader {
    struct linger_choice linger;
    struct linger_count count;
    uint64_t open; /* commands in the open entry */
    int64_t open_us;
    int64_t answer_us; /* when the entry in flight is answered */
};

/* One turn of the loop, in which `commands` come. */
static void turn(struct leader *l, uint64_t commands)
{
    int64_t now_us = l->count.at_us += STEP_US;

    l->open_us = l->open == 0 ? now_us : l->open_us;
    l->open += commands;
    if (l->open > 0 && !linger_holds(&l->linger, l->count) && now_us >= l->answer_us) {
        assert_true(now_us - l->open_us <= LINGER_US);
        l->count.entries++;
        l->count.commands += l->open;
        l->open = 0;
        l->answer_us = now_us + ROUND_US;
    }
}

/* 5,000 commands a second at random moments, whatever the answers do. Returns the entries. */
static uint64_t steady_load(struct leader *l)
{
    uint64_t before = l->count.entries;
    uint64_t random = 1;

    for (int i = 0; i < RUN_US / STEP_US; i++) {
        turn(l, probe_random(&random) % 4 == 0);
    }
    return l->count.entries - before;
}

/* Clients that ask again when they have their answer. Returns the rounds that they lost. */
static uint64_t waiting_clients(struct leader *l, uint64_t clients)
{
    uint64_t before = l->count.entries;

    for (int i = 0; i < RUN_US / STEP_US; i++) {
        turn(l, l->open == 0 && l->count.at_us + STEP_US >= l->answer_us ? clients : 0);
    }
    return RUN_US / ROUND_US - (l->count.entries - before);
}

/* Without lingering this load makes some 3,000 entries a second. */
static void a_steady_load_makes_fewer_entries(void **state)
{
    struct leader l = {0};

    (void)state;
    assert_in_range(steady_load(&l), 1, RUN_US / LINGER_US);
}

static void one_client_never_waits(void **state)
{
    struct leader l = {0};

    (void)state;
    assert_int_equal(waiting_clients(&l, 1), 0);
}

static void clients_that_wait_lose_less_than_a_hundredth(void **state)
{
    struct leader l = {0};

    (void)state;
    assert_in_range(waiting_clients(&l, 8), 0, RUN_US / ROUND_US / 100);
}

/* Each kind of load is recognised after the other. */
static void a_change_of_the_load_is_followed(void **state)
{
    struct leader l = {0};

    (void)state;
    (void)steady_load(&l);
    assert_in_range(waiting_clients(&l, 2), 0, RUN_US / ROUND_US / 100);
    assert_in_range(steady_load(&l), 1, RUN_US / LINGER_US * 3 / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_steady_load_makes_fewer_entries),
        cmocka_unit_test(one_client_never_waits),
        cmocka_unit_test(clients_that_wait_lose_less_than_a_hundredth),
        cmocka_unit_test(a_change_of_the_load_is_followed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
