/* cases.h: what every cluster test includes: cmocka with what it needs, the harness,
 * and a few assertions. */
#ifndef HF_TESTS_LIB_CASES_H
#define HF_TESTS_LIB_CASES_H

#include "proto/limits.h"
#include "tests/lib/cluster.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

/* How late an effect may show. Wrong rules are off by a second or more. An effect may never be
 * early, not even by 1 ms. */
#define LATE_MS TIMELY_MS(900)

/* A status, printed by name when it is another one. */
#define assert_status(actual, expected)                                                \
    do {                                                                               \
        int status_actual_ = (actual);                                                 \
        if (status_actual_ != (expected)) {                                            \
            print_error("%s is %s, not %s\n", #actual, status_name(status_actual_),    \
                        status_name(expected));                                        \
            assert_int_equal(status_actual_, (expected));                              \
        }                                                                              \
    } while (0)

/* low <= value <= low + LATE_MS. */
#define assert_from(value, low)                                                        \
    assert_in_range((uint64_t)(value), (uint64_t)(low), (uint64_t)(low) + (uint64_t)LATE_MS)

/* The deadline in a response is `ms` after its stamp, however slow the machine is. */
#define assert_deadline(response, ms)                                                  \
    assert_in_range((uint64_t)((response).next_visible_at - (response).cluster_ms),    \
                    (uint64_t)(ms) - 50, (uint64_t)(ms) + 50)

/* A test of the shared cluster, whose teardown makes the cluster whole again. */
#define cluster_unit_test(f) cmocka_unit_test_teardown(f, cluster_test_teardown)

#endif
