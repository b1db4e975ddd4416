/* test_gateway_metrics.c: requests are counted by door and outcome, and each metric has its
 * row in the docs. */
#include "broker/gateway/call/door_metrics.h"

#include "tests/lib/page.h"
#include "tests/lib/test.h"

static struct gateway_metrics metrics;

static char *text(void)
{
    const struct gateway_gauges gauges = {.connections = 7};
    struct op_buffer out = {0};

    gateway_metrics_text(&metrics, &gauges, &out);
    op_buffer_append(&out, "", 1);
    assert_false(out.failed);
    return (char *)out.data;
}

static void a_request_counts_once_by_its_outcome(void **state)
{
    static const char *const lines[] = {
        "\nholdfast_gateway_connections 7\n",
        "\nholdfast_gateway_requests_total{door=\"api\",outcome=\"done\"} 2\n",
        "\nholdfast_gateway_requests_total{door=\"api\",outcome=\"refused\"} 1\n",
        "\nholdfast_gateway_requests_total{door=\"api\",outcome=\"failed\"} 1\n",
        "\nholdfast_gateway_requests_total{door=\"api\",outcome=\"gone\"} 1\n",
        "\nholdfast_gateway_request_seconds_count{door=\"api\"} 3\n",
        "\nholdfast_gateway_request_seconds_bucket{door=\"api\",le=\"0.0005\"} 3\n",
        "\nholdfast_gateway_receive_seconds_count{door=\"api\"} 2\n"};
    char *now;

    (void)state;
    gateway_metrics_request(&metrics, DOOR_api, 200, false, false, 300);
    gateway_metrics_request(&metrics, DOOR_api, 404, false, false, 300);
    gateway_metrics_request(&metrics, DOOR_api, 503, false, false, 300);
    gateway_metrics_request(&metrics, DOOR_api, 200, true, false, 20000000);
    gateway_metrics_request(&metrics, DOOR_api, 200, true, true, 20000000);
    now = text();
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        if (strstr(now, lines[i]) == NULL) {
            fail_msg("there is no line%sin:\n%s", lines[i], now);
        }
    }
    free(now);
}

static void the_page_has_each_metric(void **state)
{
    char *now = text();

    (void)state;
    page_metrics(HOLDFAST_SOURCE, "| metric | what it is |", now,
                 "broker/gateway/call/door_metrics.h");
    free(now);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_counts_once_by_its_outcome),
        cmocka_unit_test(the_page_has_each_metric),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
