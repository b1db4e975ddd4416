/* test_policy.c: what policies do to the making of queues. The model draws more cases. */
#include "proto/limits.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define NOTHING slice_text("\x80")

static int set(struct rig *r, const char *prefix, struct slice attributes, uint32_t max)
{
    const struct op_request request = {
        .op = OP_POLICY_SET, .policy_set = {slice_text(prefix), attributes, max}};

    return rig_apply(r, &request)->error.status;
}

/* `pair` is a map of one attribute. */
static bool has(struct rig *r, const char *queue, struct slice pair)
{
    struct slice all = rig_stats(r, queue)->attributes;

    return memmem(all.data, all.len, pair.data + 1, pair.len - 1) != NULL;
}

static void the_maker_wins_and_then_the_longer_prefix(void **state)
{
    struct rig *r = *state;

    rig_level(r, 2);
    set(r, "mail", rig_attribute(r, "lease", 2000), 0);
    set(r, "mail/", rig_attribute(r, "max_failures", 4), 0);
    set(r, "mail/slow", rig_attribute(r, "lease", 3000), 0);
    rig_checkpoint(r);
    rig_reopen(r);
    rig_create(r, "mai");
    rig_create(r, "mail/slow");
    rig_create_with(r, "mail/own", "lease", 5000, NULL);
    assert_true(has(r, "mai", rig_attribute(r, "lease", 30000)));
    assert_true(has(r, "mail/slow", rig_attribute(r, "lease", 3000)));
    assert_true(has(r, "mail/slow", rig_attribute(r, "max_failures", 4)));
    assert_true(has(r, "mail/own", rig_attribute(r, "lease", 5000)));
}

static void a_queue_can_be_made_again_whatever_became_of_its_policy(void **state)
{
    struct rig *r = *state;

    rig_create(r, "q-old");
    rig_level(r, 2);
    set(r, "q", rig_attribute(r, "lease", 2000), 2);
    assert_int_equal(rig_create(r, "q-new"), HF_OK);
    assert_int_equal(rig_create(r, "q-third"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "q-old"), HF_OK);
    set(r, "q", NOTHING, 0);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_create(r, "q-new"), HF_OK);
    assert_int_equal(rig_create_with(r, "q-new", "lease", 5000, NULL),
                     HF_E_QUEUE_EXISTS);
}

static void a_deleted_dead_letter_queue_can_be_made_again(void **state)
{
    struct rig *r = *state;
    struct slice dead = rig_attribute_text(r, "dead_letter", "q-dead");

    rig_level(r, 2);
    assert_int_equal(set(r, "q", dead, 0), HF_E_INVALID_ARGUMENT);
    rig_create(r, "q-dead");
    assert_int_equal(set(r, "q", dead, 0), HF_OK);
    rig_apply(r, &(struct op_request){.op = OP_QUEUE_DELETE,
                                      .queue_delete.queue = slice_text("q-dead")});
    assert_int_equal(rig_create(r, "q-parks"), HF_OK);
    assert_int_equal(set(r, "q-", rig_attribute_text(r, "on_expire", "dead_letter"), 0),
                     HF_OK);
    assert_int_equal(rig_create(r, "q-would-lose"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "q-dead"), HF_OK);
    rig_create(r, "q");
    assert_false(has(r, "q-dead", dead));
    assert_true(has(r, "q", dead));
}

static void the_number_of_policies_is_bounded(void **state)
{
    struct rig *r = *state;
    const char *last = "";

    rig_level(r, 2);
    for (unsigned i = 0; i < LIMIT_POLICIES; i++) {
        last = arena_print(&r->arena, "%0128u", i);
        assert_int_equal(set(r, last, NOTHING, 1), HF_OK);
    }
    assert_int_equal(set(r, "more", NOTHING, 1), HF_E_INVALID_ARGUMENT);
    assert_int_equal(set(r, last, NOTHING, 2), HF_OK);
    assert_int_equal(set(r, last, NOTHING, 0), HF_OK);
    assert_int_equal(set(r, "more", NOTHING, 1), HF_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_maker_wins_and_then_the_longer_prefix),
        TEST(a_queue_can_be_made_again_whatever_became_of_its_policy),
        TEST(a_deleted_dead_letter_queue_can_be_made_again),
        TEST(the_number_of_policies_is_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
