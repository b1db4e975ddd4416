/* test_health.c: how many voting nodes may fail, and what is said of it. */
#include "proto/health.h"
#include "tests/lib/test.h"

static void what_may_fail_is_said(void **state)
{
    static const struct {
        struct health health;
        uint32_t may_fail;
        const char *begins;
    } cases[] = {
        {{3, 3, 0}, 1, ""},
        {{4, 4, 0}, 1, ""},
        {{5, 5, 0}, 2, ""},
        {{1, 1, 0}, 0, "DEGRADED: only 1 node votes: "},
        {{2, 2, 0}, 0, "DEGRADED: only 2 nodes vote: "},
        {{3, 2, 0},
         0,
         "DEGRADED: 2 of 3 voting nodes are healthy: one more failure stops service"},
        {{4, 3, 0},
         0,
         "DEGRADED: 3 of 4 voting nodes are healthy: one more failure stops service"},
        {{5, 4, 0}, 1, "DEGRADED: 4 of 5 voting nodes are healthy: 1 more may fail"},
        {{5, 3, 0},
         0,
         "DEGRADED: 3 of 5 voting nodes are healthy: one more failure stops service"},
        {{2, 1, 0}, 0, "NO SERVICE: 1 of 2 voting nodes are healthy, 2 are needed: "},
        {{3, 1, 0}, 0, "NO SERVICE: 1 of 3 voting nodes are healthy, 2 are needed: "},
        {{3, 0, 0}, 0, "NO SERVICE: 0 of 3 voting nodes are healthy, 2 are needed: "},
        {{3, 0, 3},
         0,
         "NO SERVICE: 0 of 3 voting nodes are healthy, 2 are needed: the others are "
         "stuck"},
        {{5, 2, 0}, 0, "NO SERVICE: 2 of 5 voting nodes are healthy, 3 are needed: "},
    };
    char sentence[HEALTH_SENTENCE];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        size_t len = strlen(cases[i].begins);

        assert_int_equal(health_may_fail(&cases[i].health), cases[i].may_fail);
        assert_int_equal(health_serves(&cases[i].health),
                         strncmp(cases[i].begins, "NO SERVICE", 10) != 0);
        health_sentence(&cases[i].health, sentence, sizeof sentence);
        assert_true(strlen(sentence) + 1 < sizeof sentence); /* it was not cut */
        assert_int_equal(sentence[0] == '\0', len == 0);
        assert_memory_equal(sentence, cases[i].begins, len);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_may_fail_is_said)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
