/* test_gateway_rates.c: rate limits and `lease_backoff` on real nodes, judged by cluster time.
 * tests/whole/rates.c decides whether a rate is reached; this program only prints it. */
#include "tests/lib/cases.h"
#include "tests/lib/gateway.h"
#include "tests/lib/rate_promise.h"

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>

#define HOUR_MS  3600000
#define MESSAGES 1000u
#define STAMPS   40000u
#define RATE     200
#define BURST    5

static void kill_leader(struct cluster *c)
{
    int leader = cluster_leader(c, PATIENCE_MS);

    node_kill(c, leader);
    (void)cluster_leader_but(c, leader, PATIENCE_MS);
    node_start(c, leader);
}

static struct taken next(struct caller *k, const char *queue)
{
    int64_t end_ms = probe_deadline();
    struct taken t;

    do {
        t = queue_take(k, queue, 10000, NO_LEASE);
    } while (!t.any && probe_mono_ms() < end_ms);
    assert_true(t.any);
    return t;
}

static bool is_scheduled(const struct op_queue_info *q, uint64_t n)
{
    return q->scheduled == n;
}

/* The leader dies under the second lease, and again during the third wait. */
static void an_unacked_message_returns_after_2_4_8_seconds(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "backoff");
    struct taken t;

    assert_status(
        queue_create(k, "backoff",
                     "lease=1000 retry_initial=2000 retry_jitter=0 lease_backoff=true"),
        HF_OK);
    assert_status(queue_text(k, "backoff", "M").status, HF_OK);
    t = next(k, "backoff");
    for (int64_t wait_ms = 2000; wait_ms <= 8000; wait_ms *= 2) {
        int64_t due_ms = t.next_visible_at + wait_ms;
        uint32_t failures = t.failures;

        if (wait_ms == 8000) {
            assert_true(queue_until(k, "backoff", PATIENCE_MS, is_scheduled, 1));
        }
        if (wait_ms > 2000) {
            kill_leader(c);
        }
        assert_status(queue_peek(k, "backoff", MESSAGE_SCHEDULED, 1, &a), HF_OK);
        if (a.reply.receive.count ==
            1) { /* else it is still leased, or ready already */
            assert_int_equal(a.reply.receive.messages[0].next_visible_at, due_ms);
        }
        t = next(k, "backoff");
        print_message("%lld ms after a wait of %lld ms\n",
                      (long long)(t.cluster_ms - due_ms), (long long)wait_ms);
        assert_true(t.cluster_ms >= due_ms);
        assert_int_equal(t.failures, failures + 1);
    }
    assert_status(queue_delete(k, "backoff", true), HF_OK);
    answer_done(&a);
    cluster_agree(c);
}

struct consumer {
    struct cluster *cluster;
    struct gateway gateway;
    atomic_bool *stop;
    atomic_uint count;
    int64_t stamps_ms[2 * STAMPS];
};

static void *consume_natively(void *arg)
{
    struct consumer *w = arg;
    struct answer a = {0};
    struct caller k;

    cluster_caller(w->cluster, &k, "worker");
    while (!*w->stop) {
        bool got = queue_receive(&k, "paced", 10, 1000, NO_LEASE, &a) == HF_OK;

        for (uint32_t i = 0; got && i < a.reply.receive.count && w->count < STAMPS;
             i++) {
            w->stamps_ms[w->count++] =
                a.reply.receive.messages[i].next_visible_at - HOUR_MS;
        }
    }
    answer_done(&a);
    caller_done(&k);
    return NULL;
}

/* NULL: the gateway could not answer, as during the failover. */
static json_t *sqs_receive(const struct gateway *g)
{
    static const char body[] = "{\"QueueUrl\":\"http://localhost/000000000000/paced\","
                               "\"MaxNumberOfMessages\":10,\"WaitTimeSeconds\":1,"
                               "\"AttributeNames\":[\"All\"]}";
    int fd = probe_connect(g->port);
    char request[512];
    json_t *answer;
    char *text;
    int len = snprintf(request, sizeof request,
                       "POST / HTTP/1.0\r\nHost: localhost\r\n"
                       "X-Amz-Target: AmazonSQS.ReceiveMessage\r\n"
                       "Content-Type: application/x-amz-json-1.0\r\n"
                       "Content-Length: %zu\r\n\r\n%s",
                       strlen(body), body);

    (void)probe_write(fd, request, (size_t)len); /* then there is no answer */
    text = gateway_end(fd, PATIENCE_MS, NULL);
    answer = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    return answer;
}

static void *consume_by_sqs(void *arg)
{
    struct consumer *w = arg;

    while (!*w->stop) {
        json_t *answer = sqs_receive(&w->gateway);
        json_t *messages = json_object_get(answer, "Messages");
        const char *stamp;

        for (size_t i = 0; i < json_array_size(messages) && w->count < STAMPS; i++) {
            if (json_unpack(json_array_get(messages, i), "{s:{s:s}}", "Attributes",
                            "ApproximateFirstReceiveTimestamp", &stamp) == 0) {
                w->stamps_ms[w->count++] = strtoll(stamp, NULL, 10);
            }
        }
        json_decref(answer);
    }
    return NULL;
}

static void fill(struct caller *k, const char *queue, uint32_t count)
{
    struct op_send_entry entries[100];
    struct answer a = {0};

    for (size_t i = 0; i < 100; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("M")};
    }
    for (; count > 0; count -= 100) {
        assert_status(queue_send_batch(k, queue, entries, 100, &a), HF_OK);
    }
    answer_done(&a);
}

static bool is_half_done(const struct op_queue_info *q, uint64_t n)
{
    return q->ready <= n / 2;
}

/* Wait until both consumers have got more messages. */
static bool both_consume(struct caller *k, const struct consumer *native,
                         const struct consumer *sqs)
{
    int64_t end_ms = probe_deadline();
    unsigned native_before = native->count;
    unsigned sqs_before = sqs->count;

    while (probe_mono_ms() < end_ms) {
        if (native->count > native_before + 20 && sqs->count > sqs_before + 20) {
            return true;
        }
        if (queue_stats(k, "paced", NULL).ready == 0) {
            fill(k, "paced", 100); /* one of them was slow to return */
        }
        probe_pause(50);
    }
    return false;
}

static void the_rate_holds_for_two_protocols_across_a_failover(void **state)
{
    static struct consumer native, sqs;
    static atomic_bool stop;
    struct cluster *c = *state;
    pthread_t threads[2];
    struct caller *k = cluster_test_caller(c, "paced");
    size_t count;
    size_t calm;
    bool served;

    assert_status(queue_create(k, "paced", "lease=3600000 rate=200 rate_burst=5"),
                  HF_OK);
    native.cluster = c;
    native.stop = sqs.stop = &stop;
    gateway_start(&sqs.gateway, c, NULL);
    fill(k, "paced", MESSAGES);
    assert_int_equal(pthread_create(&threads[0], NULL, consume_natively, &native), 0);
    assert_int_equal(pthread_create(&threads[1], NULL, consume_by_sqs, &sqs), 0);
    served = queue_until(k, "paced", PATIENCE_MS, is_half_done, MESSAGES) &&
             both_consume(k, &native, &sqs);
    calm = native.count + sqs.count;
    kill_leader(c);
    served = served && both_consume(k, &native, &sqs);
    stop = true;
    assert_int_equal(pthread_join(threads[0], NULL), 0);
    assert_int_equal(pthread_join(threads[1], NULL), 0);
    gateway_kill(&sqs.gateway);
    assert_true(served);

    count = native.count + sqs.count;
    memcpy(native.stamps_ms + native.count, sqs.stamps_ms, sqs.count * sizeof(int64_t));
    qsort(native.stamps_ms, count, sizeof(int64_t), probe_compare_i64);
    print_message(
        "%u native and %u SQS deliveries; before the failover %.1f %% of the rate\n",
        native.count, sqs.count,
        100.0 * (double)(calm - BURST) * 1000 / RATE /
            (double)(native.stamps_ms[calm - 1] - native.stamps_ms[0] + 20));
    assert_int_equal(rate_promise_excess(native.stamps_ms, count, RATE, 1000, BURST),
                     0);
    assert_status(queue_delete(k, "paced", true), HF_OK);
    cluster_agree(c);
}

static struct op_stamp log_end(struct caller *k, const char *queue)
{
    struct op_request request = {.op = OP_STATS,
                                 .stats = {.queue = slice_text(queue), .limit = 1}};
    struct answer a = {0};
    struct op_stamp stamp;

    assert_status(caller_call(k, &request, true, &a), HF_OK);
    stamp = a.reply.stamp;
    answer_done(&a);
    return stamp;
}

/* It runs first: the chores of other tests would write to the log. */
static void a_waiting_queue_writes_nothing_and_says_so(void **state)
{
    struct cluster *c = *state;
    struct gateway g = {0};
    struct caller *k = cluster_test_caller(c, "daily");
    struct taken t;
    struct run r;
    char text[256];
    struct op_stamp before, now;

    gateway_start(&g, c, NULL);
    assert_status(queue_create(k, "daily", "lease=3600000 rate=1 rate_period=86400000"),
                  HF_OK);
    fill(k, "daily", 100);
    t = next(k, "daily");
    do { /* an election writes entries of its own */
        before = log_end(k, "daily");
        for (int i = 0; i < 20; i++) {
            assert_false(queue_take(k, "daily", i % 2 * 50, NO_LEASE).any);
        }
        now = log_end(k, "daily");
    } while (now.term != before.term);
    assert_true(before.index > 0);
    assert_int_equal(now.index, before.index);

    (void)snprintf(text, sizeof text, "\"rate_limited_until\":%lld",
                   (long long)t.cluster_ms + 86400000 - 20);
    gateway_expect(&g, "queue-show", "{\"queue\":\"daily\"}", 200, text);
    gateway_kill(&g);
    (void)snprintf(text, sizeof text, "--cluster %s queue show daily",
                   cluster_addresses(c));
    run_words(cluster_program("holdfast"), text, "", 0, PATIENCE_MS, &r);
    assert_non_null(strstr(r.out, "at its rate limit until"));
    run_done(&r);

    assert_status(queue_set(k, "daily", "rate_period=100"), HF_OK);
    (void)next(k, "daily");
    assert_status(queue_delete(k, "daily", true), HF_OK);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_waiting_queue_writes_nothing_and_says_so),
        cluster_unit_test(the_rate_holds_for_two_protocols_across_a_failover),
        cluster_unit_test(an_unacked_message_returns_after_2_4_8_seconds),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
