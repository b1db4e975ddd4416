/* test_audit.c: what the log says an administrator has changed. */
#include "broker/daemon/request/audit.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static void expect(const struct op_request *request, const char *wanted)
{
    char change[AUDIT_CHANGE];

    audit_change(request, change);
    assert_string_equal(change, wanted);
}

/* The name of the operation alone does not say whether a user was switched off. */
static void a_change_is_told(void **state)
{
    struct rig *r = *state;

    expect(&(struct op_request){.op = OP_USER_SET, .user_set = {.disabled = true}},
           "disabled");
    expect(&(struct op_request){.op = OP_USER_SET,
                                .user_set = {.stored_key = slice_text("k")}},
           "enabled,password");
    expect(&(struct op_request){.op = OP_PAUSE, .pause = {.mode = PAUSE_SEND}}, "send");
    expect(&(struct op_request){.op = OP_GRANT_SET,
                                .grant_set = {.scope = slice_text("orders*"),
                                              .rights = RIGHT_SEND | RIGHT_MANAGE}},
           "orders*:send,manage");
    expect(&(struct op_request){.op = OP_GRANT_SET,
                                .grant_set = {.scope = slice_text("orders*")}},
           "orders*:none");
    expect(&(struct op_request){.op = OP_QUEUE_SET,
                                .queue_set = {.attributes = rig_attribute_text(
                                                  r, "dead_letter", "a b")}},
           "dead_letter=a?b");
    expect(&(struct op_request){.op = OP_MEMBER_REMOVE}, "");
}

/* What is longer than the line may be is cut. */
static void a_long_change_is_cut(void **state)
{
    struct rig *r = *state;
    char name[2 * AUDIT_CHANGE];
    char change[AUDIT_CHANGE];

    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    audit_change(&(struct op_request){.op = OP_QUEUE_SET,
                                      .queue_set = {.attributes = rig_attribute_text(
                                                        r, "dead_letter", name)}},
                 change);
    assert_int_equal(strlen(change), AUDIT_CHANGE - 1);
}

/* Any request may have a cursor, so a later step needs its line too. */
static void further_steps_are_marked(void **state)
{
    (void)state;
    expect(&(struct op_request){.op = OP_QUEUE_PURGE}, "");
    expect(&(struct op_request){.op = OP_QUEUE_PURGE,
                                .queue_purge = {.cursor = slice_text("c")}},
           "continued");
}

static void a_users_text_adds_no_part_to_a_change(void **state)
{
    (void)state;
    expect(&(struct op_request){.op = OP_MODIFY,
                                .modify = {.kind = MODIFY_CANCEL,
                                           .key = slice_text("k,result=OK")}},
           "cancel,key=k?result?OK");
}

#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_change_is_told),
        T(a_long_change_is_cut),
        T(further_steps_are_marked),
        T(a_users_text_adds_no_part_to_a_change),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
