/* test_gateway_visitors.c: the programs behind a gateway are told apart, in bounded memory. */
#include "broker/gateway/visitors.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static void the_longest_silent_visitor_makes_room(void **state)
{
    const struct op_request send = {.op = OP_SEND,
                                    .send = {.queue = slice_text("q"), .count = 2}};
    const struct visitor_figures *v;
    struct op_connection_use uses[USAGE_PLACES];
    struct visitors all = {0};
    struct visitor one;
    unsigned count = 0;
    char user[16];

    (void)state;
    visitor_init(&one, &all, "sqs", "host", "a\xff\nb");
    for (unsigned i = 0; i < 3000; i++) {
        (void)snprintf(user, sizeof user, "u%u", i);
        visitor_note(&one, "steady", &send, NULL);
        visitor_note(&one, user, &send, NULL);
    }
    v = visitors_next(&all, NULL);
    assert_string_equal(v->user, "steady");
    assert_string_equal(v->who.program, "a??b");
    assert_int_equal(usage_list(&v->usage, uses), 1);
    assert_int_equal(uses[0].sent, 6000);
    for (; v != NULL; v = visitors_next(&all, v)) {
        count++;
    }
    assert_int_equal(count, VISITORS_MAX);
    visitors_done(&all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_longest_silent_visitor_makes_room)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
