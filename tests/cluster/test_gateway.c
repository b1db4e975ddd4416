/* test_gateway.c: holdfast-gateway in front of three nodes: what it says of itself, and
 * what its clients can rely on. */
#include "tests/lib/cases.h"

#include "tests/lib/gateway.h"

#include <jansson.h>
#include <unistd.h>

static struct gateway gateway;

static int group_setup(void **state)
{
    int rc = cluster_group_setup(state);

    gateway_start(&gateway, *state, NULL);
    return rc;
}

static int group_teardown(void **state)
{
    gateway_kill(&gateway);
    return cluster_group_teardown(state);
}

/* ---- what it says of itself ---- */

static double metric(const char *name, const char *label)
{
    static char body[65536];

    assert_int_equal(probe_http(gateway.port, "/metrics", body, sizeof body), 200);
    return probe_metric(body, name, label);
}

static void it_counts_what_it_did(void **state)
{
    double done = metric("holdfast_gateway_requests_total", "outcome=\"done\"");
    double refused = metric("holdfast_gateway_requests_total", "outcome=\"refused\"");

    gateway_expect(&gateway, "queue-create", "{\"queue\": \"counted\"}", 200, "{}");
    gateway_expect(&gateway, "queue-show", "{\"queue\": \"none\"}", 404,
                   "QueueNotFound");
    assert_true(metric("holdfast_gateway_requests_total", "outcome=\"done\"") ==
                done + 1);
    assert_true(metric("holdfast_gateway_requests_total", "outcome=\"refused\"") ==
                refused + 1);
    cluster_agree(*state);
}

/* Ready means that a leader answers: not while a majority is away, and again after it. */
static void it_is_ready_while_there_is_a_leader(void **state)
{
    struct cluster *c = *state;
    char body[512];
    int64_t end = probe_deadline();

    assert_int_equal(probe_http(gateway.port, "/readyz", body, sizeof body), 200);
    node_pause(c, 1);
    node_pause(c, 2);
    while (probe_http(gateway.port, "/readyz", body, sizeof body) != 503) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
    assert_int_equal(probe_http(gateway.port, "/healthz", body, sizeof body), 200);
    node_resume(c, 1);
    node_resume(c, 2);
    while (probe_http(gateway.port, "/readyz", body, sizeof body) != 200) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
    cluster_agree(c);
}

/* With --auth a token must prove something. */
static void a_cluster_without_logins_is_refused(void **state)
{
    static const char *const flags[] = {"--auth", NULL};
    struct gateway strict = {0};
    char body[1024];

    gateway_start(&strict, *state, flags);
    gateway_expect(&strict, "stats", "{}", 401, "authentication required");
    assert_int_equal(probe_http(strict.port, "/queues", body, sizeof body), 400);
    assert_non_null(strstr(body, "MissingAuthorizationHeader"));
    strict.token = "0123456789abcdef";
    gateway_expect(&strict, "stats", "{}", 401,
                   "the node does not require authentication");
    gateway_kill(&strict);
    cluster_agree(*state);
}

/* By how much its memory has grown. */
static int64_t grown(struct memory before)
{
    return (int64_t)probe_memory(gateway.pid).anonymous_bytes -
           (int64_t)before.anonymous_bytes;
}

/* ---- receives that wait ---- */

/* More than one connection to the cluster takes, and others are served meanwhile. */
static void many_wait_at_once(void **state)
{
    int waiting = cluster_long() ? 10000 : 300;
    int *fds = calloc((size_t)waiting, sizeof *fds);
    struct memory before = probe_memory(gateway.pid);
    int64_t end = probe_deadline();

    assert_non_null(fds);
    gateway_expect(&gateway, "queue-create", "{\"queue\": \"crowd\"}", 200, "");
    for (int i = 0; i < waiting; i++) {
        fds[i] = gateway_begin(&gateway, "receive",
                               "{\"queues\": [\"crowd\"], \"wait\": \"1m\"}");
        assert_true(fds[i] >= 0);
    }
    while (metric("holdfast_gateway_receives_waiting", "") < waiting) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
    print_message("%d waiting receives: %.1f KiB each\n", waiting,
                  (double)grown(before) / 1024 / waiting);
    assert_true(grown(before) < waiting * (32ll << 10) + (4ll << 20));
    gateway_expect(&gateway, "queue-show", "{\"queue\": \"crowd\"}", 200, "crowd");
    for (int sent = 0; sent < waiting; sent += 100) {
        char json[8192] = "{\"queue\": \"crowd\", \"entries\": [";

        for (int i = sent; i < sent + 100; i++) {
            size_t len = strlen(json);

            (void)snprintf(json + len, sizeof json - len, "%s{\"body\": \"m%d.\"}",
                           i > sent ? ", " : "", i);
        }
        (void)strncat(json, "]}", sizeof json - strlen(json) - 1);
        gateway_expect(&gateway, "send", json, 200, "results");
    }
    for (int i = 0; i < waiting; i++) {
        int code;
        char *answer = gateway_end(fds[i], PATIENCE_MS, &code);

        assert_int_equal(code, 200);
        if (answer == NULL || strstr(answer, "\"body\":\"m") == NULL) {
            fail_msg("receive %d got no message but %s", i, answer);
        }
        free(answer);
    }
    free(fds);
    gateway_expect(&gateway, "queue-delete", "{\"queue\": \"crowd\", \"force\": true}",
                   200, "");
    cluster_agree(*state);
}

/* A stop does not wait for receives that do, and takes no message from anybody. */
static void a_stop_ends_what_waits(void **state)
{
    int fds[20];

    gateway_expect(&gateway, "queue-create",
                   "{\"queue\": \"ends\", \"attributes\": {\"lease\": \"1h\"}}", 200,
                   "");
    for (int i = 0; i < 20; i++) {
        fds[i] = gateway_begin(&gateway, "receive",
                               "{\"queues\": [\"ends\"], \"wait\": \"1m\"}");
    }
    while (metric("holdfast_gateway_receives_waiting", "") < 20) {
        probe_pause(5);
    }
    assert_int_equal(gateway_term(&gateway), 0);
    for (int i = 0; i < 20; i++) {
        int code;
        char *answer = gateway_end(fds[i], PATIENCE_MS, &code);

        assert_int_equal(code, 200);
        assert_string_equal(answer, "{}\n");
        free(answer);
    }
    gateway_start(&gateway, *state, NULL);
    gateway_expect(&gateway, "send",
                   "{\"queue\": \"ends\", \"entries\": [{\"body\": \"x\"}]}", 200,
                   "id");
    gateway_expect(&gateway, "receive", "{\"queues\": [\"ends\"], \"wait\": \"20s\"}",
                   200, "\"body\":\"x\"");
    cluster_agree(*state);
}

/* One publish gives the receive a message of each queue. */
static void a_client_that_left_holds_nothing_of_two_queues(void **state)
{
    static const char *const queues[] = {"left-a", "left-b"};
    char text[128];
    int fd;

    gateway_expect(&gateway, "topic-create", "{\"topic\": \"both\"}", 200, "");
    for (int i = 0; i < 2; i++) {
        snprintf(text, sizeof text,
                 "{\"queue\": \"%s\", \"attributes\": {\"lease\": \"1h\"}}", queues[i]);
        gateway_expect(&gateway, "queue-create", text, 200, "");
        snprintf(text, sizeof text, "{\"topic\": \"both\", \"queue\": \"%s\"}",
                 queues[i]);
        gateway_expect(&gateway, "topic-subscribe", text, 200, "");
    }
    fd = gateway_begin(
        &gateway, "receive",
        "{\"queues\": [\"left-a\", \"left-b\"], \"max\": 2, \"wait\": \"1m\"}");
    while (metric("holdfast_gateway_receives_waiting", "") < 1) {
        probe_pause(5);
    }
    (void)close(fd);
    gateway_expect(&gateway, "publish",
                   "{\"topic\": \"both\", \"entries\": [{\"body\": \"x\"}]}", 200, "");
    while (metric("holdfast_gateway_receives_waiting", "") > 0) {
        probe_pause(5);
    }
    for (int i = 0; i < 2; i++) {
        snprintf(text, sizeof text, "{\"queues\": [\"%s\"]}", queues[i]);
        gateway_expect(&gateway, "receive", text, 200, "\"body\":\"x\"");
    }
    cluster_agree(*state);
}

/* Whoever leaves while he waits takes nothing: the next one has it long before its lease
 * would be over. */
static void who_left_takes_no_message(void **state)
{
    gateway_expect(&gateway, "queue-create",
                   "{\"queue\": \"left\", \"attributes\": {\"lease\": \"1h\"}}", 200,
                   "");
    for (int i = 0; i < 20; i++) {
        int fd = gateway_begin(&gateway, "receive",
                               "{\"queues\": [\"left\"], \"wait\": \"1m\"}");

        while (metric("holdfast_gateway_receives_waiting", "") < 1) {
            probe_pause(5);
        }
        (void)close(fd);
        gateway_expect(&gateway, "send",
                       "{\"queue\": \"left\", \"entries\": [{\"body\": \"x\"}]}", 200,
                       "id");
        gateway_expect(&gateway, "receive",
                       "{\"queues\": [\"left\"], \"wait\": \"20s\"}", 200,
                       "\"body\":\"x\"");
        while (metric("holdfast_gateway_receives_waiting", "") > 0) {
            probe_pause(5);
        }
    }
    gateway_expect(&gateway, "queue-delete", "{\"queue\": \"left\", \"force\": true}",
                   200, "\"count\":20");
    cluster_agree(*state);
}

/* Answers that nobody reads take 256 MiB. Then others are told to come later, until those
 * clients have left. */
static void unread_answers_are_bounded(void **state)
{
    enum { READERS = 100, BODY = 4000000 };
    struct memory before = probe_memory(gateway.pid);
    char *json = malloc(BODY + 100);
    int fds[READERS];
    int readers = 0;
    int code = 0;

    if (!cluster_long()) { /* it takes memory, too */
        free(json);
        cluster_agree(*state);
        return;
    }
    assert_non_null(json);
    gateway_expect(
        &gateway, "queue-create",
        "{\"queue\": \"unread\", \"attributes\": {\"max_message_bytes\": \"4MiB\"}}",
        200, "");
    (void)snprintf(json, BODY + 100,
                   "{\"queue\": \"unread\", \"entries\": [{\"body\": \"%0*d\"}]}", BODY,
                   0);
    gateway_expect(&gateway, "send", json, 200, "id");
    free(json);
    while (code != 429) {
        assert_true(readers < READERS);
        fds[readers++] = gateway_begin(&gateway, "peek", "{\"queue\": \"unread\"}");
        while (metric("holdfast_gateway_requests_pending", "") > 0) {
            probe_pause(5);
        }
        free(gateway_ask(&gateway, "stats", "{}", &code));
    }
    assert_true(grown(before) < 512ll << 20);
    for (int i = 0; i < readers; i++) {
        (void)close(fds[i]); /* without having read */
    }
    while (code != 200) { /* their ends have to be noticed */
        free(gateway_ask(&gateway, "stats", "{}", &code));
    }
    cluster_agree(*state);
}

/* ---- subscriptions ---- */

static int subscribe(const char *json)
{
    int fd = gateway_begin(&gateway, "subscribe", json);
    char line[1024];

    assert_true(gateway_line(fd, line, sizeof line, PATIENCE_MS));
    assert_non_null(strstr(line, " 200 "));
    while (line[0] != '\0') {
        assert_true(gateway_line(fd, line, sizeof line, PATIENCE_MS));
    }
    return fd;
}

static void expect_line(int fd, const char *text)
{
    char line[4096];

    assert_true(gateway_line(fd, line, sizeof line, PATIENCE_MS));
    if (strstr(line, text) == NULL) {
        fail_msg("not '%s' but %s", text, line);
    }
}

/* Messages come without being asked for, under the next leader too; what was not settled is
 * there again when the client has left, long before its lease would be over. */
static void a_subscription_goes_on_until_its_client_leaves(void **state)
{
    struct cluster *c = *state;
    int leader = cluster_leader(c, PATIENCE_MS);
    int fd;

    gateway_expect(&gateway, "queue-create",
                   "{\"queue\": \"stream\", \"attributes\": {\"lease\": \"1h\"}}", 200,
                   "");
    fd = subscribe("{\"queue\": \"stream\"}");
    gateway_expect(&gateway, "send",
                   "{\"queue\": \"stream\", \"entries\": [{\"body\": \"one\"}]}", 200,
                   "id");
    expect_line(fd, "\"body\":\"one\"");
    node_kill(c, leader);
    gateway_expect(&gateway, "send",
                   "{\"queue\": \"stream\", \"entries\": [{\"body\": \"two\"}]}", 200,
                   "id");
    expect_line(fd, "\"body\":\"two\"");
    (void)close(fd);
    for (int i = 0; i < 2; i++) {
        gateway_expect(&gateway, "receive",
                       "{\"queues\": [\"stream\"], \"wait\": \"20s\"}", 200,
                       "\"body\":\"");
    }
    gateway_expect(&gateway, "queue-delete", "{\"queue\": \"stream\", \"force\": true}",
                   200, "\"count\":2");
    cluster_agree_running(c, PATIENCE_MS);
    node_start(c, leader);
    cluster_agree(c);
}

static int64_t leased(const char *queue)
{
    char json[128];
    char *answer;
    json_t *whole;
    int64_t count;

    (void)snprintf(json, sizeof json, "{\"queue\": \"%s\"}", queue);
    answer = gateway_ask(&gateway, "stats", json, NULL);
    whole = json_loads(answer, 0, NULL);
    assert_non_null(whole);
    count = json_integer_value(json_object_get(
        json_array_get(json_object_get(whole, "queue_infos"), 0), "leased"));
    json_decref(whole);
    free(answer);
    return count;
}

/* Who does not read is sent no more than lies in between; and when its queue is deleted, the
 * last line says so. */
static void a_subscription_waits_for_its_reader(void **state)
{
    enum { BATCHES = 40, EACH = 100 };
    static char json[1 << 20];
    static char body[1001];
    char line[4096];
    int fd;

    memset(body, 'x', sizeof body - 1);
    gateway_expect(&gateway, "queue-create", "{\"queue\": \"slow\"}", 200, "");
    fd = subscribe("{\"queue\": \"slow\", \"credit\": 10000}");
    for (int b = 0; b < BATCHES; b++) {
        size_t len =
            (size_t)snprintf(json, sizeof json, "{\"queue\": \"slow\", \"entries\": [");

        for (int i = 0; i < EACH; i++) {
            len += (size_t)snprintf(json + len, sizeof json - len,
                                    "%s{\"body\": \"%s\"}", i > 0 ? "," : "", body);
        }
        (void)snprintf(json + len, sizeof json - len, "]}");
        gateway_expect(&gateway, "send", json, 200, "id");
    }
    assert_true(leased("slow") < BATCHES * EACH / 2);
    for (int i = 0; i < BATCHES * EACH * 3 / 4; i++) {
        expect_line(fd, "\"body\":\"xxx");
    }
    gateway_expect(&gateway, "queue-delete", "{\"queue\": \"slow\", \"force\": true}",
                   200, "count");
    while (gateway_line(fd, line, sizeof line, PATIENCE_MS) &&
           strstr(line, "\"body\":\"xxx") != NULL) {
    }
    assert_non_null(strstr(line, "QueueNotFound"));
    assert_false(gateway_line(fd, line, sizeof line, PATIENCE_MS));
    (void)close(fd); /* it has ended */
    cluster_agree(*state);
}

/* Its client goes on with what it has; another gateway takes over. */
static void a_stopped_gateway_ends_subscriptions_in_order(void **state)
{
    char line[1024];
    int fd;

    gateway_expect(&gateway, "queue-create", "{\"queue\": \"stop\"}", 200, "");
    fd = subscribe("{\"queue\": \"stop\"}");
    gateway_expect(&gateway, "send",
                   "{\"queue\": \"stop\", \"entries\": [{\"body\": \"one\"}]}", 200,
                   "id");
    expect_line(fd, "\"body\":\"one\"");
    assert_int_equal(gateway_term(&gateway), 0);
    assert_false(gateway_line(fd, line, sizeof line, PATIENCE_MS));
    (void)close(fd); /* it has ended */
    gateway_start(&gateway, *state, NULL);
    assert_int_equal(leased("stop"), 1);
    cluster_agree(*state);
}

static void a_refused_subscription_is_an_ordinary_answer(void **state)
{
    gateway_expect(&gateway, "subscribe", "{\"queue\": \"nowhere\"}", 404,
                   "QueueNotFound");
    gateway_expect(&gateway, "subscribe", "{\"queue\": \"x\", \"credit\": 0}", 400,
                   "credit");
    cluster_agree(*state);
}

/* ---- bad company ---- */

/* Heads, bodies and handshakes that never end, and one that is too long: all others are
 * served, and memory is bounded. */
static void half_requests_disturb_nobody(void **state)
{
    enum { EACH = 100 };
    static const char *const halves[] = {
        "", "POST /v1/se", "POST /v1/send HTTP/1.1\r\nX-Long: ",
        "POST /v1/send HTTP/1.1\r\nHost: x\r\nContent-Length: "
        "8000000\r\n\r\n{\"queue\""};
    const size_t kinds = sizeof halves / sizeof halves[0];
    struct memory before = probe_memory(gateway.pid);
    int fds[4 * EACH];
    char *long_body = malloc(12u << 20);

    for (size_t i = 0; i < kinds * EACH; i++) {
        fds[i] = probe_connect(gateway.port);
        assert_true(fds[i] >= 0);
        assert_true(probe_write(fds[i], halves[i % kinds], strlen(halves[i % kinds])));
    }
    for (int i = 0; i < 20; i++) {
        gateway_expect(&gateway, "stats", "{}", 200, "{");
    }
    assert_non_null(long_body);
    memset(long_body, ' ', (12u << 20) - 1);
    long_body[(12u << 20) - 1] = '\0';
    gateway_expect(&gateway, "send", long_body, 413, "TooLarge");
    free(long_body);
    assert_true(grown(before) < 64ll << 20);
    for (size_t i = 0; i < kinds * EACH; i++) {
        (void)close(fds[i]); /* in the middle */
    }
    gateway_expect(&gateway, "stats", "{}", 200, "{");
    cluster_agree(*state);
}

/* ---- kills ---- */

enum { ROUNDS = 15, SENDS = 12, MESSAGES = ROUNDS * SENDS };

/* What clients were told of each message. */
struct told {
    bool sent[MESSAGES];
    bool acked[MESSAGES];
    bool ack_asked[MESSAGES]; /* and not answered: it may have been acked */
};

static void restart(struct cluster *c)
{
    gateway_kill(&gateway);
    gateway_start(&gateway, c, NULL);
}

/* Some sends at once, and the gateway dies after so many answers were read. */
static void send_and_kill(struct told *told, int first, uint64_t answers)
{
    int fds[SENDS];

    for (int i = 0; i < SENDS; i++) {
        char json[128];

        (void)snprintf(json, sizeof json,
                       "{\"queue\": \"kills\", \"entries\": [{\"body\": \"%d\"}]}",
                       first + i);
        fds[i] = gateway_begin(&gateway, "send", json);
    }
    for (int i = 0; i < SENDS; i++) {
        int code;

        if ((uint64_t)i == answers) {
            gateway_kill(&gateway);
        }
        free(gateway_end(fds[i], PATIENCE_MS, &code));
        told->sent[first + i] = code == 200;
    }
}

/* Ack one message, and if it is wanted let the gateway die meanwhile. */
static void ack_and_kill(struct told *told, const json_t *message, bool kill_it)
{
    int n = atoi(json_string_value(json_object_get(message, "body")));
    char json[256];
    int code;
    int fd;

    assert_false(told->acked[n]);
    (void)snprintf(
        json, sizeof json,
        "{\"queue\": \"kills\", \"kind\": \"ack\", \"entries\": [{\"receipt\": "
        "\"%s\"}]}",
        json_string_value(json_object_get(message, "receipt")));
    fd = gateway_begin(&gateway, "settle", json);
    if (kill_it) {
        gateway_kill(&gateway);
    }
    free(gateway_end(fd, PATIENCE_MS, &code));
    told->ack_asked[n] = true;
    told->acked[n] = code == 200;
}

/* Sends and acks are under way when the gateway dies. What it had confirmed holds: such a
 * message is there, and one that was acked never comes again. */
static void a_killed_gateway_loses_nothing_confirmed(void **state)
{
    static struct told told;
    uint64_t seed = probe_seed();
    int code = 0;

    gateway_expect(&gateway, "queue-create",
                   "{\"queue\": \"kills\", \"attributes\": {\"lease\": \"1s\"}}", 200,
                   "");
    for (int round = 0; round < ROUNDS; round++) {
        send_and_kill(&told, round * SENDS, probe_random(&seed) % (SENDS + 1));
        restart(*state);
    }
    while (code != 200) { /* until the queue is empty */
        char *answer = gateway_ask(
            &gateway, "receive",
            "{\"queues\": [\"kills\"], \"max\": 5, \"wait\": \"1s\"}", NULL);
        json_t *whole = json_loads(answer, 0, NULL);
        json_t *messages = json_object_get(whole, "messages");
        uint64_t last = probe_random(&seed) % 20;
        json_t *message;
        size_t i;

        json_array_foreach(messages, i, message)
        {
            if (i <= last) {
                ack_and_kill(&told, message, i == last);
            }
        }
        if (gateway.pid == 0) {
            restart(*state);
        }
        json_decref(whole);
        free(answer);
        free(gateway_ask(&gateway, "queue-delete", "{\"queue\": \"kills\"}", &code));
    }
    for (int i = 0; i < MESSAGES; i++) {
        if (told.sent[i] && !told.ack_asked[i]) {
            fail_msg("message %d was confirmed and never came", i);
        }
    }
    cluster_agree(*state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(it_counts_what_it_did),
        cluster_unit_test(it_is_ready_while_there_is_a_leader),
        cluster_unit_test(a_cluster_without_logins_is_refused),
        cluster_unit_test(many_wait_at_once),
        cluster_unit_test(a_stop_ends_what_waits),
        cluster_unit_test(who_left_takes_no_message),
        cluster_unit_test(a_client_that_left_holds_nothing_of_two_queues),
        cluster_unit_test(a_subscription_goes_on_until_its_client_leaves),
        cluster_unit_test(a_subscription_waits_for_its_reader),
        cluster_unit_test(a_stopped_gateway_ends_subscriptions_in_order),
        cluster_unit_test(a_refused_subscription_is_an_ordinary_answer),
        cluster_unit_test(half_requests_disturb_nobody),
        cluster_unit_test(unread_answers_are_bounded),
        cluster_unit_test(a_killed_gateway_loses_nothing_confirmed),
    };

    return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
