/* test_monitored.c: which queues get metrics. */
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#include <stdio.h>

static const char *name_of(unsigned queue)
{
    static char name[16];

    (void)snprintf(name, sizeof name, "q%03u", queue);
    return name;
}

static unsigned times_listed(const struct machine_monitored *got, unsigned queue)
{
    unsigned times = 0;

    for (uint32_t i = 0; i < got->list.count; i++) {
        times += slice_equal(got->list.queues[i].name, slice_text(name_of(queue)));
    }
    return times;
}

static void queues_that_need_attention_come_first_and_the_rest_is_counted(void **state)
{
    struct rig *r = *state;
    struct machine_monitored got;

    rig_level(r, 6);
    for (unsigned q = 0; q < 600; q++) {
        assert_int_equal(rig_create(r, name_of(q)), HF_OK);
    }
    (void)rig_send(r, "q599", "x");
    assert_true(machine_monitored(r->machine, r->now_ms, &r->arena, &got));
    assert_int_equal(got.list.count, 500);
    assert_int_equal(times_listed(&got, 599), 1);
    assert_int_equal(got.omitted, 100);
    assert_int_equal(got.omitted_waiting, 0);

    for (unsigned q = 250; q < 599; q++) {
        (void)rig_send(r, name_of(q), "x");
    }
    assert_int_equal(rig_set(r, "q598", "retention", 3600000), HF_OK);
    assert_true(machine_monitored(r->machine, r->now_ms, &r->arena, &got));
    assert_int_equal(times_listed(&got, 598), 1);
    assert_int_equal(times_listed(&got, 199), 1);
    assert_int_equal(times_listed(&got, 200), 0);
    assert_int_equal(got.omitted_waiting, 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            queues_that_need_attention_come_first_and_the_rest_is_counted, rig_setup,
            rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
