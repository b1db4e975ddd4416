/* test_metrics.c: buckets, the text for Prometheus, and the list in the docs. */
#include "broker/base/metrics.h"
#include "proto/run_buckets.h"
#include "broker/base/rejections.h"
#include "tests/lib/page.h"
#include "tests/lib/test.h"

static struct metrics metrics;

static int setup(void **state)
{
    (void)state;
    memset(&metrics, 0, sizeof metrics);
    return 0;
}

static char *text_of(const struct op_queue_list_reply *queues)
{
    struct metrics_gauges gauges = {.term = 7, .quorum_age_ms = -1};
    struct op_kind_info kind = {.tag = slice_text("gr\xc3\xbc\"%\xff"), .runs = 2, .run_ms = 1500};
    struct op_buffer out = {0};

    metrics_text(&metrics, &gauges, 3, queues, &out);
    for (enum metrics_leader figure = 0; figure < METRICS_LEADER_FIGURES; figure++) {
        metrics_leader_head(&out, figure);
        metrics_leader_value(&out, figure, slice_text("q"), 1);
    }
    metrics_members(&(struct op_member){.node = 1, .reachable = true}, 1, &out);
    metrics_topics(&(struct op_topic_info){.name = slice_text("t")}, queues != NULL, &out);
    metrics_budgets(&(struct op_policy_info){.pattern = slice_text("*"), .max_total_bytes = 1},
                    queues != NULL, &out);
    metrics_token(slice_text("u"), slice_text("t"), 1, true, &out);
    metrics_retention(slice_text("q"), 1000, true, &out);
    metrics_kinds(&(struct op_queue_list_reply){.queues = &(struct op_queue_info){.name = slice_text("q")},
                                                .count = queues != NULL},
                  &(struct op_queue_kinds_reply){.kinds = &kind, .count = 1}, &out);
    rejections_text(&(struct rejections){0}, &out);
    op_buffer_append(&out, "", 1);
    assert_false(out.failed);
    return (char *)out.data;
}

static void value_on_a_bound_counts_below_it(void **state)
{
    (void)state;
    histogram_add(&metrics.commit, 10);
    assert_int_equal(metrics.commit.buckets[0], 1);
    histogram_add(&metrics.commit, 11);
    assert_int_equal(metrics.commit.buckets[1], 1);
    histogram_add(&metrics.commit, 0);
    assert_int_equal(metrics.commit.buckets[0], 2);
    histogram_add(&metrics.commit, UINT64_MAX / 2);
    assert_int_equal(metrics.commit.buckets[METRICS_BUCKETS], 1);
}

static void quantile_is_the_bound_of_its_bucket(void **state)
{
    (void)state;
    assert_int_equal(histogram_quantile(&metrics.commit, 0.5), 0);
    for (int i = 0; i < 99; i++) {
        histogram_add(&metrics.commit, 150);
    }
    histogram_add(&metrics.commit, 40000);
    assert_int_equal(histogram_quantile(&metrics.commit, 0.5), 200);
    assert_int_equal(histogram_quantile(&metrics.commit, 0.99), 200);
    assert_int_equal(histogram_quantile(&metrics.commit, 1.0), 50000);
}

static void text_holds_counters_gauges_and_histograms(void **state)
{
    char *text;

    (void)state;
    metrics.messages_sent = 12;
    metrics_request(&metrics, OP_SEND, HF_E_QUEUE_FULL, 300);
    text = text_of(NULL);
    assert_non_null(strstr(text, "\nholdfast_messages_sent_total 12\n"));
    assert_non_null(strstr(text, "\nholdfast_term 7\n"));
    assert_non_null(strstr(text, "\nholdfast_node_info{node=\"3\"} 1\n"));
    assert_non_null(
        strstr(text, "holdfast_request_seconds_bucket{op=\"SEND\",le=\"0.0005\"} 1\n"));
    assert_non_null(strstr(text, "holdfast_request_seconds_count{op=\"SEND\"} 1\n"));
    assert_non_null(strstr(text, "holdfast_refusals_total{status=\"QueueFull\"} 1\n"));
    assert_non_null(strstr(text, "holdfast_commit_seconds_bucket{le=\"+Inf\"} 0\n"));
    free(text);
}

/* A queue's name cannot break out of its label. */
static void queue_names_are_cleaned(void **state)
{
    struct op_queue_info info = {.name = slice_text("a\"b\\c\nd"), .ready = 5};
    struct op_queue_list_reply queues = {&info, 1, false};
    char *text;

    (void)state;
    text = text_of(&queues);
    assert_non_null(
        strstr(text, "holdfast_queue_messages{queue=\"a_b_c_d\",state=\"ready\"} 5\n"));
    free(text);
}

static void time_at_the_rate_limit_is_in_seconds(void **state)
{
    const uint64_t runs[RUN_BUCKETS] = {[1] = 2, [4] = 1};
    struct op_queue_info info = {.name = slice_text("q"), .rate_limited_ms = 1500,
                                 .runs = 3, .run_ms = 4040, .run_buckets = runs};
    struct op_queue_list_reply queues = {&info, 1, false};
    char *text = text_of(&queues);

    (void)state;
    assert_non_null(strstr(text, "holdfast_queue_rate_limited_seconds_total{queue=\"q\"} 1.500\n"));
    assert_non_null(strstr(text, "queue_run_seconds_bucket{queue=\"q\",le=\"1\"} 2\n"));
    assert_non_null(strstr(text, "queue_run_seconds_bucket{queue=\"q\",le=\"5\"} 3\n"));
    assert_non_null(strstr(text, "queue_run_seconds_sum{queue=\"q\"} 4.040\n"));
    free(text);
}

/* The page has a row for each metric, and no other rows. */
static void docs_list_exactly_these_metrics(void **state)
{
    struct op_queue_info info = {.name = slice_text("q")};
    struct op_queue_list_reply queues = {&info, 1, false};
    char *text = text_of(&queues);

    (void)state;
    page_metrics(HOLDFAST_SOURCE, "| Metric | Meaning |", text, "broker/base/metrics.h");
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(value_on_a_bound_counts_below_it, setup),
        cmocka_unit_test_setup(quantile_is_the_bound_of_its_bucket, setup),
        cmocka_unit_test_setup(text_holds_counters_gauges_and_histograms, setup),
        cmocka_unit_test_setup(queue_names_are_cleaned, setup),
        cmocka_unit_test_setup(time_at_the_rate_limit_is_in_seconds, setup),
        cmocka_unit_test_setup(docs_list_exactly_these_metrics, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
