/* test_read_cost.c: one read looks at a bounded number of records, whatever is stored, and its
 * pages together still show everything. */
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

/* The last item of a page may cost this much beyond the budget. */
#define MOST_RECORDS (MACHINE_READ_RECORDS + 70000U)

static uint64_t records_read;

/* The text is valid until the next call. */
static const char *numbered(const char *start, uint32_t number, const char *end)
{
    static char text[64];

    (void)snprintf(text, sizeof text, "%s%04u%s", start, number, end);
    return text;
}

static void apply(struct rig *r, struct op_request request)
{
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static struct op_reply ask(struct rig *r, struct op_request request)
{
    const uint64_t mark = machine_read_mark(r->machine);
    struct op_reply reply = {.op = request.op};

    machine_read(r->machine, &request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    records_read = machine_read_mark(r->machine) - mark;
    assert_in_range(records_read, 0, MOST_RECORDS);
    return reply;
}

static void send_batches(struct rig *r, const char *queue, uint32_t batches,
                         struct op_send_entry entry)
{
    struct op_send_entry entries[LIMIT_BATCH];

    entry.body = slice_text("x");
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = entry;
    }
    for (uint32_t i = 0; i < batches; i++) {
        apply(r, (struct op_request){.op = OP_SEND,
                                     .send = {.queue = slice_text(queue),
                                              .entries = entries,
                                              .count = LIMIT_BATCH}});
        rig_fresh(r);
    }
}

static struct op_send_entry delayed(int64_t delay_ms)
{
    return (struct op_send_entry){.delay = {true, delay_ms}};
}

static void grant(struct rig *r, const char *scope, uint32_t rights)
{
    apply(r, (struct op_request){.op = OP_GRANT_SET,
                                 .grant_set = {.user = slice_text("ann"),
                                               .scope = slice_text(scope),
                                               .rights = rights}});
}

static void add_ann(struct rig *r)
{
    apply(r,
          (struct op_request){.op = OP_USER_SET, .user_set.user = slice_text("ann")});
}

/* Returns the number of pages. */
static uint32_t list_all(struct rig *r, uint32_t queues, uint64_t overdue)
{
    struct op_request list = {.op = OP_QUEUE_LIST, .queue_list.limit = LIMIT_LIST};
    struct op_queue_list_reply page = {.more = true};
    uint32_t pages = 0;

    for (; page.more; pages++) {
        page = ask(r, list).queue_list;
        assert_in_range(page.count, 1, queues);
        assert_int_equal(page.queues[page.count - 1].overdue, overdue);
        list.queue_list.after = page.queues[page.count - 1].name;
        queues -= page.count;
    }
    assert_int_equal(queues, 0);
    return pages;
}

static void queues_with_many_overdue_messages_come_in_short_pages(void **state)
{
    struct rig *r = *state;
    struct machine_monitored metrics;
    uint64_t mark;

    for (uint32_t i = 0; i < 20; i++) {
        assert_int_equal(rig_create(r, numbered("q", i, "")), HF_OK);
        send_batches(r, numbered("q", i, ""), 64, delayed(1000));
        send_batches(r, numbered("q", i, ""), 1, delayed(100000));
    }
    r->now_ms += 1000;
    assert_int_equal(list_all(r, 20, (uint64_t)64 * LIMIT_BATCH), 2);
    mark = machine_read_mark(r->machine);
    assert_true(machine_monitored(r->machine, r->now_ms, &r->arena, &metrics));
    assert_in_range(machine_read_mark(r->machine) - mark, 0, MOST_RECORDS);
    assert_int_equal(metrics.list.count, 20);
    assert_true(metrics.list.queues[19].overdue > 0);
}

static void what_a_purge_has_left_is_not_walked_to_its_end(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    send_batches(r, "q", 300, delayed(1000));
    apply(r, (struct op_request){.op = OP_QUEUE_PURGE,
                                 .queue_purge.queue = slice_text("q")});
    send_batches(r, "q", 1, delayed(1000));
    r->now_ms += 1000;
    (void)ask(r, (struct op_request){.op = OP_QUEUE_SHOW,
                                     .queue_show.queue = slice_text("q")});
    assert_in_range(records_read, 1, 70000);
}

static void a_page_of_queues_with_large_labels_fits_into_a_frame(void **state)
{
    static char text[30001];
    struct rig *r = *state;

    memset(text, 'x', sizeof text - 1);
    for (uint32_t i = 0; i < 220; i++) {
        apply(r, (struct op_request){
                     .op = OP_QUEUE_CREATE,
                     .queue_create = {.queue = slice_text(numbered("q", i, "")),
                                      .labels = rig_attribute_text(r, "note", text)}});
        rig_fresh(r);
    }
    assert_int_equal(list_all(r, 220, 0), 2);
}

static void permissions_take_few_lookups_among_many_grants(void **state)
{
    struct rig *r = *state;
    struct machine_view view = {.user = slice_text("ann")};
    uint64_t mark;

    add_ann(r);
    for (uint32_t i = 0; i < LIMIT_GRANTS_PER_USER; i++) {
        grant(r, numbered("q", 2 * i, i % 2 == 0 ? "*" : "-0007"), RIGHT_SEND);
    }
    mark = machine_read_mark(r->machine);
    assert_int_equal(
        machine_rights(r->machine, view.user, slice_text("q1996-1"), false),
        RIGHT_SEND);
    assert_in_range(machine_read_mark(r->machine) - mark, 1, 10);
    for (uint32_t i = 0; i < 2000 * 50; i++) {
        char name[64];

        (void)snprintf(name, sizeof name, "q%04u-%04u", i / 50, i % 50);
        assert_int_equal(machine_view_sees(r->machine, &view, slice_text(name)),
                         i / 50 % 4 == 0 || (i / 50 % 4 == 2 && i % 50 == 7));
    }
    assert_in_range(machine_read_mark(r->machine) - mark, 1, 30000);
}

/* Every scope of up to three letters, granted by a fixed pattern, against every such name. */
static void permissions_are_those_of_all_scopes_that_cover_a_name(void **state)
{
    static const char *const names[] = {"a", "aa", "aaa", "aab", "ab", "aba", "abb",
                                        "b", "ba", "baa", "bab", "bb", "bba", "bbb"};
    enum { NAMES = sizeof names / sizeof names[0] };
    struct rig *r = *state;

    add_ann(r);
    for (uint32_t round = 1; round <= 200; round++) {
        const uint32_t chosen = round * 2654435761U & round * 2246822519U;
        struct machine_view view = {.user = slice_text("ann")};
        uint32_t expected[NAMES] = {0};

        for (uint32_t i = 0; i < 2 * NAMES; i++) {
            const uint32_t rights =
                (chosen >> i & 1) * (i % 3 == 0 ? RIGHT_SEND : RIGHT_RECEIVE);
            const char *stem = names[i / 2];
            char scope[8];

            (void)snprintf(scope, sizeof scope, "%s%s", stem, i % 2 == 0 ? "" : "*");
            grant(r, scope, rights);
            for (uint32_t n = 0; n < NAMES; n++) {
                expected[n] |= strncmp(names[n], stem, strlen(stem) + (i % 2 == 0)) == 0
                                   ? rights
                                   : 0;
            }
        }
        for (uint32_t n = 0; n < NAMES; n++) {
            assert_int_equal(
                machine_rights(r->machine, view.user, slice_text(names[n]), false),
                expected[n]);
            assert_int_equal(machine_view_sees(r->machine, &view, slice_text(names[n])),
                             expected[n] != 0);
        }
        rig_fresh(r);
    }
}

static void a_search_for_dependents_goes_on_while_queues_are_deleted(void **state)
{
    const struct op_grant_dependents op = {.user = slice_text("ann"),
                                           .scope = slice_text("lost")};
    struct machine_dependents_search search = {0};
    struct op_reply reply = {.op = OP_GRANT_DEPENDENTS};
    struct rig *r = *state;
    uint32_t steps = 0;

    add_ann(r);
    grant(r, "q*", RIGHT_MANAGE);
    assert_int_equal(rig_create(r, "lost"), HF_OK);
    for (uint32_t i = 0; i < 3000; i++) {
        assert_int_equal(rig_create(r, numbered("q", i, "")), HF_OK);
        if (i % 10 == 9) {
            assert_int_equal(
                rig_set_text(r, numbered("q", i, ""), "dead_letter", "lost"), HF_OK);
        }
        rig_fresh(r);
    }
    while (
        !machine_grant_dependents_step(r->machine, &op, &search, &r->arena, &reply)) {
        apply(r, (struct op_request){.op = OP_QUEUE_DELETE,
                                     .queue_delete.queue =
                                         slice_text(numbered("q", steps++, ""))});
    }
    assert_in_range(steps, 4, 8);
    assert_int_equal(reply.error.status, HF_OK);
    assert_int_equal(reply.grant_dependents.count, 300);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(queues_with_many_overdue_messages_come_in_short_pages),
        TEST(what_a_purge_has_left_is_not_walked_to_its_end),
        TEST(a_page_of_queues_with_large_labels_fits_into_a_frame),
        TEST(permissions_take_few_lookups_among_many_grants),
        TEST(permissions_are_those_of_all_scopes_that_cover_a_name),
        TEST(a_search_for_dependents_goes_on_while_queues_are_deleted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
