/* test_admission.c: the rule for overload, against a simulated node. */
#include "proto/client/admission.h"
#include "tests/lib/test.h"

#include <sys/param.h>

#define TIMEOUT_MS 10000
#define RUN_MS     120000
#define SERVICE_MS 20

struct load {
    int64_t every_ms;
    int64_t latency_ms;
    int64_t
        stall_ms; /* In the middle of the run, all responses are held back this long. */
};

struct counts {
    unsigned stored, confirmed, rejected;
};

static struct counts simulate(struct load load)
{
    static struct {
        int64_t written_ms, answered_ms;
        uint32_t open;
    } sends[RUN_MS];
    struct admission a = {0};
    struct counts c = {0};
    int64_t free_ms = 0;
    unsigned ended = 0;

    for (int64_t now = 1; now < RUN_MS + TIMEOUT_MS; now++) {
        const bool stalled = now > RUN_MS / 2 && now < RUN_MS / 2 + load.stall_ms;

        if (ended < c.stored && !stalled &&
            now >=
                MIN(sends[ended].answered_ms, sends[ended].written_ms + TIMEOUT_MS)) {
            const bool confirmed = now >= sends[ended].answered_ms;

            a.open--;
            admission_measure(&a, sends[ended].open, now - sends[ended].written_ms,
                              confirmed);
            c.confirmed += confirmed;
            ended++;
        }
        if (now >= RUN_MS || now % load.every_ms != 0) {
            continue;
        }
        if (admission_check(&a, now, now, now + TIMEOUT_MS) > 0) {
            c.rejected++;
            continue;
        }
        free_ms = MAX(free_ms, now) + SERVICE_MS;
        sends[c.stored].written_ms = now;
        sends[c.stored].answered_ms = free_ms + load.latency_ms;
        sends[c.stored++].open = admission_enter(&a, now);
    }
    return c;
}

static void overload_keeps_the_node_busy_with_sends_that_are_confirmed(void **state)
{
    (void)state;
    for (int64_t times = 2; times <= 4; times++) {
        for (int64_t latency_ms = 0; latency_ms <= 2000; latency_ms += 1000) {
            const struct counts c =
                simulate((struct load){SERVICE_MS / times, latency_ms, 0});

            assert_in_range(c.confirmed, c.stored * 8 / 10, c.stored);
            assert_in_range(c.confirmed, RUN_MS / SERVICE_MS * 8 / 10, c.stored);
        }
    }
}

static void slow_responses_or_one_stall_reject_nothing(void **state)
{
    (void)state;
    assert_int_equal(simulate((struct load){25, 3000, 0}).rejected, 0);
    assert_int_equal(simulate((struct load){25, 5, 8000}).rejected, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(overload_keeps_the_node_busy_with_sends_that_are_confirmed),
        cmocka_unit_test(slow_responses_or_one_stall_reject_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
