/* test_monitored.c: which queues get metrics. */
#include "proto/slice_ops.h"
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

static void create_queues(struct rig *r, const char *prefix, unsigned count,
                          bool with_message)
{
    char name[32];

    for (unsigned q = 0; q < count; q++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, q);
        assert_int_equal(rig_create(r, name), HF_OK);
        if (with_message) {
            (void)rig_send(r, name, "x");
        }
    }
}

static unsigned listed_with_prefix(struct rig *r, const char *prefix)
{
    struct machine_monitored got;
    unsigned count = 0;

    rig_fresh(r);
    assert_true(machine_monitored(r->machine, r->now_ms, &r->arena, &got));
    assert_int_equal(got.list.count, 500);
    for (uint32_t i = 0; i < got.list.count; i++) {
        count += slice_starts_with(got.list.queues[i].name, slice_text(prefix));
    }
    return count;
}

static void the_queues_of_one_team_do_not_take_the_places_of_another(void **state)
{
    struct rig *r = *state;

    create_queues(r, "team-a/", 600, true);
    create_queues(r, "team-b/busy", 50, true);
    create_queues(r, "team-b/idle", 50, false);
    create_queues(r, "topic:group", 10, false);
    assert_int_equal(listed_with_prefix(r, "team-b/busy"), 50);
    assert_int_equal(listed_with_prefix(r, "team-b/idle"), 50);
    assert_int_equal(listed_with_prefix(r, "topic:"), 10);
}

static void idle_queues_of_many_teams_do_not_hide_backlogs(void **state)
{
    struct rig *r = *state;
    char prefix[16];

    for (unsigned team = 0; team < 600; team++) {
        (void)snprintf(prefix, sizeof prefix, "t%u/", team);
        create_queues(r, prefix, 1, false);
    }
    create_queues(r, "z/", 100, true);
    assert_int_equal(listed_with_prefix(r, "z/"), 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            queues_that_need_attention_come_first_and_the_rest_is_counted, rig_setup,
            rig_teardown),
        cmocka_unit_test_setup_teardown(
            the_queues_of_one_team_do_not_take_the_places_of_another, rig_setup,
            rig_teardown),
        cmocka_unit_test_setup_teardown(idle_queues_of_many_teams_do_not_hide_backlogs,
                                        rig_setup, rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
