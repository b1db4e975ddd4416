/* test_drill.c: each check of the drill fails on a history that breaks it, and holds on
 * the histories that only look wrong. Also its measure of pauses, and its report. */
#include "broker/tool/drill/drill.h"
#include "broker/tool/drill/fields.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

#define LEASE_MS 4000

static struct checker *checker;

static int setup(void **state)
{
    (void)state;
    checker = calloc(1, sizeof *checker);
    return checker == NULL;
}

static int teardown(void **state)
{
    (void)state;
    checker_done(checker);
    free(checker);
    return 0;
}

static struct hf_id id_of(uint64_t number)
{
    return (struct hf_id){1, number};
}

static void event(enum checker_what what, uint64_t number)
{
    struct checker_event e = {.what = what, .number = number};

    if (what != EVENT_UNKNOWN && what != EVENT_REJECTED) {
        e.id = id_of(number);
    }
    checker_add(checker, &e);
}

/* Every message is stored at cluster time 0, and a delayed one is due at 500. */
static uint64_t sent(enum checker_kind kind, enum checker_what outcome)
{
    uint64_t number = checker->sent + 1;

    checker_add(checker,
                &(struct checker_event){.what = EVENT_SEND,
                                        .number = number,
                                        .kind = kind,
                                        .delay_ms = kind == KIND_DELAYED ? 500 : 0});
    if (outcome != EVENT_SEND) {
        event(outcome, number);
    }
    return number;
}

static void deliver_as(uint64_t number, int64_t at, struct checker_event e)
{
    e.what = EVENT_DELIVERED;
    e.number = number;
    e.id = e.id.high != 0 ? e.id : id_of(number);
    e.leased_at = at;
    e.lease_until = at + LEASE_MS;
    checker_add(checker, &e);
}

static void deliver(uint64_t number, int64_t at)
{
    deliver_as(number, at, (struct checker_event){0});
}

static void deliver_dead(uint64_t number, int64_t at, int64_t moved_at)
{
    deliver_as(number, at,
               (struct checker_event){.dead = true, .moves = 1, .moved_at = moved_at});
}

static void ack(uint64_t number)
{
    event(EVENT_ACK, number);
    event(EVENT_ACKED, number);
}

static void fail_times(uint64_t number, int times)
{
    for (int i = 0; i < times; i++) {
        deliver(number, 100 + i);
        event(EVENT_FAIL, number);
        event(EVENT_FAILED, number);
    }
}

/* `message` is 0 if the violation is about none. */
static void expect(unsigned rule, const char *kind, uint64_t message)
{
    assert_non_null(checker->first);
    assert_string_equal(field_text(checker->first, "kind"), kind);
    assert_int_equal(field_number(checker->first, "rule"), rule);
    assert_int_equal(field_number(checker->first, "message"), message);
    for (unsigned other = 1; other <= CHECKER_RULES; other++) {
        assert_int_equal(checker_rule_violations(checker, other) > 0, other == rule);
    }
}

static void expect_nothing_wrong(void)
{
    checker_end(checker, 0);
    assert_string_equal(field_text(checker->first, "text"), "");
}

static void check_1_a_confirmed_send_is_never_delivered(void **state)
{
    (void)state;
    sent(KIND_PLAIN, EVENT_UNKNOWN);
    sent(KIND_PLAIN, EVENT_CONFIRMED);
    sent(KIND_PLAIN, EVENT_CONFIRMED);
    checker_end(checker, 0);
    expect(1, "lost", 2);
    assert_int_equal(checker->violations[VIOLATION_lost], 2);
}

static void check_1_a_leased_message_vanishes(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
    event(EVENT_ACK, 1);
    event(EVENT_ACK_REJECTED, 1);
    checker_end(checker, 0);
    expect(1, "lost", 1);
}

static void check_1_a_rejected_send_is_delivered(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_REJECTED), 100);
    expect(1, "delivered_after_rejection", 1);
}

static void check_1_a_delivered_send_is_rejected(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_SEND), 100);
    event(EVENT_REJECTED, 1);
    expect(1, "delivered_after_rejection", 1);
}

static void check_2_a_send_is_stored_twice(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
    ack(1);
    deliver_as(1, 200, (struct checker_event){.id = id_of(99)});
    expect(2, "stored_twice", 1);
}

static void check_2_a_body_changes(void **state)
{
    (void)state;
    deliver_as(sent(KIND_PLAIN, EVENT_CONFIRMED), 100,
               (struct checker_event){.changed = true});
    expect(2, "changed", 1);
}

static void check_2_a_body_was_never_sent(void **state)
{
    (void)state;
    deliver_as(0, 100, (struct checker_event){.changed = true});
    expect(2, "changed", 0);
}

static void check_3_a_delivery_follows_a_confirmed_ack(void **state)
{
    const json_t *history;

    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
    ack(1);
    deliver(1, 9000);
    expect(3, "delivered_after_ack", 1);
    history = json_object_get(checker->first, "history");
    assert_int_equal(json_array_size(history), 6);
    assert_string_equal(field_text(json_array_get(history, 4), "text"),
                        "the ack was confirmed");
}

static void check_3_a_delivery_falls_into_a_valid_lease(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
    deliver(1, 100 + LEASE_MS - 1);
    expect(3, "delivered_during_lease", 1);
}

static void check_3_holds_for_forgotten_messages_in_bounded_memory(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 3 * CHECKER_REMEMBERED; i++) {
        deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
        ack(checker->sent);
    }
    assert_int_equal(checker->unfinished, 0);
    expect_nothing_wrong();
    deliver(1, 9000);
    expect(3, "delivered_after_ack",
           0); /* Without a history, because it was forgotten. */
}

static void check_4_a_delayed_message_is_early(void **state)
{
    (void)state;
    deliver(sent(KIND_DELAYED, EVENT_CONFIRMED), 500);
    deliver(sent(KIND_DELAYED, EVENT_CONFIRMED), 499);
    expect(4, "early", 2);
}

static void check_5_a_group_is_reordered(void **state)
{
    (void)state;
    sent(KIND_GROUPED, EVENT_CONFIRMED);
    deliver(sent(KIND_GROUPED, EVENT_CONFIRMED), 100);
    ack(2);
    deliver(1, 200);
    expect(5, "out_of_order", 1);
}

static void check_5_a_group_continues_before_the_ack(void **state)
{
    (void)state;
    deliver(sent(KIND_GROUPED, EVENT_CONFIRMED), 100);
    deliver(sent(KIND_GROUPED, EVENT_CONFIRMED), 200);
    expect(5, "out_of_order", 2);
}

static void check_6_a_failing_message_is_dropped(void **state)
{
    (void)state;
    fail_times(sent(KIND_FAILING, EVENT_CONFIRMED), CHECKER_MAX_FAILURES);
    checker_end(checker, 0);
    expect(6, "wrongly_dead_lettered", 1);
}

static void check_6_a_failing_message_is_retried_forever(void **state)
{
    (void)state;
    fail_times(sent(KIND_FAILING, EVENT_CONFIRMED), CHECKER_MAX_FAILURES + 1);
    expect(6, "wrongly_dead_lettered", 1);
}

static void check_6_a_failing_message_is_dead_lettered_twice(void **state)
{
    (void)state;
    fail_times(sent(KIND_FAILING, EVENT_CONFIRMED), CHECKER_MAX_FAILURES);
    deliver_dead(1, 200, 150);
    ack(1);
    deliver_dead(1, 300, 250);
    expect(6, "wrongly_dead_lettered", 1);
    assert_string_equal(
        field_text(json_array_get(json_object_get(checker->first, "history"), 4),
                   "text"),
        "(3 events omitted)");
}

static void check_6_a_dead_letter_stays_in_its_queue(void **state)
{
    (void)state;
    fail_times(sent(KIND_FAILING, EVENT_CONFIRMED), 1);
    deliver_dead(1, 200, 150);
    deliver(1, 9000);
    expect(6, "wrongly_dead_lettered", 1);
}

static void check_7_a_queue_does_not_become_empty(void **state)
{
    (void)state;
    sent(KIND_PLAIN, EVENT_CONFIRMED);
    checker_end(checker, 1);
    expect(7, "left_in_queues", 0);
}

static void check_7_digests_differ(void **state)
{
    struct hf_node *nodes = calloc(2, sizeof *nodes);

    (void)state;
    assert_non_null(nodes);
    nodes[0].digest_index = 10;
    nodes[1].digest_index = 11;
    nodes[1].digest = 1;
    assert_false(checker_digests(checker, nodes, 2));
    assert_null(checker->first);
    nodes[1].digest_index = 10;
    assert_true(checker_digests(checker, nodes, 2));
    expect(7, "different_digests", 0);
    free(nodes);
}

static void a_redelivery_after_an_expired_lease_is_counted_apart(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
    event(EVENT_ACK, 1);
    deliver(1, 101 + LEASE_MS);
    event(EVENT_ACK_REJECTED, 1);
    ack(1);
    expect_nothing_wrong();
    assert_int_equal(checker->redelivered, 1);
}

static void unknown_outcomes_may_go_either_way(void **state)
{
    (void)state;
    sent(KIND_PLAIN, EVENT_UNKNOWN);
    deliver(sent(KIND_PLAIN, EVENT_UNKNOWN), 100);
    ack(2);
    for (uint64_t number = 3; number <= 4; number++) {
        deliver(sent(KIND_PLAIN, EVENT_CONFIRMED), 100);
        event(EVENT_ACK, number);
        event(EVENT_ACK_UNKNOWN, number);
    }
    deliver(4, 9000);
    ack(4);
    expect_nothing_wrong();
}

static void a_message_may_be_acked_before_its_confirmation_arrives(void **state)
{
    (void)state;
    deliver(sent(KIND_PLAIN, EVENT_SEND), 100);
    ack(1);
    event(EVENT_CONFIRMED, 1);
    expect_nothing_wrong();
    assert_int_equal(checker->confirmed, 1);
    assert_int_equal(checker->unfinished, 0);
}

static void a_run_may_return_and_an_unknown_send_may_be_late(void **state)
{
    (void)state;
    sent(KIND_GROUPED, EVENT_UNKNOWN);
    sent(KIND_GROUPED, EVENT_CONFIRMED);
    sent(KIND_GROUPED, EVENT_CONFIRMED);
    for (int64_t at = 100; at < 10000; at += 9000) {
        deliver(2, at);
        deliver_as(3, at, (struct checker_event){.follows = true});
        deliver_as(1, at, (struct checker_event){.follows = true});
    }
    ack(2);
    ack(3);
    ack(1);
    expect_nothing_wrong();
}

static void expired_leases_may_dead_letter_a_message_sooner(void **state)
{
    (void)state;
    deliver(sent(KIND_FAILING, EVENT_CONFIRMED), 100);
    deliver_dead(1, 9000, 8000);
    deliver_dead(1, 19000, 8000);
    ack(1);
    expect_nothing_wrong();
}

static void an_outage_counts_in_full_although_its_sends_time_out(void **state)
{
    struct pauses *p = calloc(1, sizeof *p);

    (void)state;
    assert_non_null(p);
    pauses_confirmed(p, 100, 105, 105);
    pauses_missed(p, 120);
    pauses_missed(p, 110);
    pauses_confirmed(p, 3590000, 3600110, 3600110);
    assert_int_equal(p->longest_ms, 3600000);
    assert_int_equal(p->points[0], 5 + 1);
    assert_int_equal(p->points[3600110 / pauses_interval_ms(p)], 3600000 + 1);
    p->window_ms = 0;
    pauses_missed(p, 130);
    pauses_confirmed(p, 3600200, 3600207, 3600207);
    assert_int_equal(p->window_ms, 7);
    free(p);
}

static void the_stopwatch_stands_still_between_late_beats(void **state)
{
    struct stopwatch s = {.lock = PTHREAD_MUTEX_INITIALIZER};

    (void)state;
    assert_int_equal(stopwatch_stalled_ms(&s, 1000), 0);
    stopwatch_beat(&s, 1000, true);
    stopwatch_beat(&s, 1010, true);
    assert_int_equal(stopwatch_stalled_ms(&s, 4010), 3000 - STOPWATCH_GAP_MS);
    stopwatch_beat(&s, 4010, false);
    assert_int_equal(stopwatch_stalled_ms(&s, 9000), 3000 - STOPWATCH_GAP_MS);
}

static void names_and_errors_stay_text_in_the_report(void **state)
{
    json_t *text = journal_text("%s", "<img src=x>\"&\n\x1b\xff");
    json_t *result =
        json_pack("{s:s, s:O, s:[O], s:[O], s:[{s:O}], s:{s:[{s:O, s:O}]}, s:{s:i, "
                  "s:[{s:O, s:O, s:O}]}}",
                  "verdict", "FAIL", "cluster", text, "reasons", text, "warnings", text,
                  "timeline", "text", text, "versions", "nodes", "address", text,
                  "version", text, "other_clients", "consumers", 1, "missing", "name",
                  text, "host", text, "queue", text);
    char *page = NULL;
    size_t len;
    FILE *out = open_memstream(&page, &len);
    int count = 0;

    (void)state;
    assert_non_null(result);
    json_object_set_new(result, "summary", drill_summary(result));
    drill_write_report(out, result);
    fclose(out);
    assert_null(strstr(page, "<img"));
    for (char *at = page; (at = strstr(at, "&#60;img src=x&#62;&#34;&#38;...")) != NULL;
         at++) {
        count++;
    }
    assert_int_equal(count, 9);
    free(page);
    json_decref(result);
    json_decref(text);
}

static void a_long_output_is_cut_down_to_its_end(void **state)
{
    const char *command = "head -c 4000000 /dev/zero; echo last words";
    struct process p = {0};
    struct stat st;
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    siginfo_t info;

    (void)state;
    assert_int_equal(process_start_shell(&p, command, (struct process_setup){0}), 0);
    assert_int_equal(waitid(P_PID, (id_t)p.pid, &info, WEXITED | WNOWAIT), 0);
    assert_false(process_runs(&p));
    assert_int_equal(fstat(p.output, &st), 0);
    assert_in_range(st.st_size, 1, PROCESS_OUTPUT_MAX);
    process_print_output(&p, out, "it");
    process_kill(&p);
    fclose(out);
    assert_non_null(strstr(text, "end of the output of it"));
    assert_non_null(strstr(text, "last words"));
    free(text);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* The node answers at `at_ms` of a stopwatch that is paused. */
static void report_status(struct monitor *m, int64_t at_ms, uint64_t id,
                          uint64_t leader, uint64_t term)
{
    struct monitor_node *n = &m->nodes[id - 1];

    m->stopwatch->stalled_ms = STOPWATCH_GAP_MS - at_ms;
    n->asking = true;
    n->reply = (struct hf_node){
        .node = id, .leader_id = leader, .term = term, .member_count = 3};
    (void)snprintf(n->reply.state, sizeof n->reply.state, "%s",
                   id == leader ? "leader" : "follower");
    for (size_t i = 0; i < 3; i++) {
        m->nodes[i].id = i + 1;
        m->nodes[i].member = true;
        m->nodes[i].asked_ms = at_ms; /* No request is due. */
        n->reply.members[i] =
            (struct hf_member){.node = i + 1, .role = HF_ROLE_VOTER, .reachable = 1};
    }
    monitor_step(m);
}

static void a_slow_election_is_no_failure_of_the_voters(void **state)
{
    static struct stopwatch stopwatch = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                         .beating = true};
    static struct monitor m = {.stopwatch = &stopwatch, .count = 3};

    (void)state;
    for (uint64_t id = 1; id <= 3; id++) {
        report_status(&m, 1000, id, 1, 1);
    }
    report_status(&m, 1300, 2, 0, 1); /* Node 1 is frozen. */
    report_status(&m, 2500, 2, 0, 2);
    report_status(&m, 2600, 3, 3, 2);
    assert_int_equal(m.leader, 3);
    assert_false(m.nodes[1].down);
    report_status(&m, 3700, 3, 3, 2); /* Node 2 still does not follow. */
    assert_true(m.nodes[1].down);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(check_1_a_confirmed_send_is_never_delivered),
        TEST(check_1_a_leased_message_vanishes),
        TEST(check_1_a_rejected_send_is_delivered),
        TEST(check_1_a_delivered_send_is_rejected),
        TEST(check_2_a_send_is_stored_twice),
        TEST(check_2_a_body_changes),
        TEST(check_2_a_body_was_never_sent),
        TEST(check_3_a_delivery_follows_a_confirmed_ack),
        TEST(check_3_a_delivery_falls_into_a_valid_lease),
        TEST(check_3_holds_for_forgotten_messages_in_bounded_memory),
        TEST(check_4_a_delayed_message_is_early),
        TEST(check_5_a_group_is_reordered),
        TEST(check_5_a_group_continues_before_the_ack),
        TEST(check_6_a_failing_message_is_dropped),
        TEST(check_6_a_failing_message_is_retried_forever),
        TEST(check_6_a_failing_message_is_dead_lettered_twice),
        TEST(check_6_a_dead_letter_stays_in_its_queue),
        TEST(check_7_a_queue_does_not_become_empty),
        TEST(check_7_digests_differ),
        TEST(a_redelivery_after_an_expired_lease_is_counted_apart),
        TEST(unknown_outcomes_may_go_either_way),
        TEST(a_message_may_be_acked_before_its_confirmation_arrives),
        TEST(a_run_may_return_and_an_unknown_send_may_be_late),
        TEST(expired_leases_may_dead_letter_a_message_sooner),
        TEST(an_outage_counts_in_full_although_its_sends_time_out),
        TEST(the_stopwatch_stands_still_between_late_beats),
        TEST(a_slow_election_is_no_failure_of_the_voters),
        TEST(names_and_errors_stay_text_in_the_report),
        TEST(a_long_output_is_cut_down_to_its_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
