/* test_push_targets.c: push targets on real nodes. The test plays the gateway, so nothing
 * connects to the targets' URLs. */
#include "tests/lib/cases.h"

#include "proto/client/embed.h"
#include "proto/holdfast.h"

#include <jansson.h>

static struct hf_client *client_with_queue(struct cluster *c, const char *queue)
{
    struct hf_client *client;

    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    assert_status(hf_queue_create(client, queue, NULL, 0, NULL, NULL), HF_OK);
    return client;
}

/* Runs the CLI. Its stdout and stderr are valid until the next call. */
static const char *tool(struct cluster *c, int code, const char *line)
{
    static char output[4096];
    char whole[1024];
    struct run r;

    (void)snprintf(whole, sizeof whole, "--cluster %s %s", cluster_addresses(c), line);
    run_words(cluster_program("holdfast"), whole, "key secret\n", 11, PATIENCE_MS, &r);
    (void)snprintf(output, sizeof output, "%s%s", r.out, r.err);
    if (r.exit_code != code) {
        fail_msg("holdfast %s: exit code %d: %s", line, r.exit_code, output);
    }
    run_done(&r);
    return output;
}

static void assert_has(const char *text, const char *part)
{
    if (strstr(text, part) == NULL) {
        fail_msg("'%s' is not in: %s", part, text);
    }
}

static struct hf_push_target show(struct hf_client *client, const char *queue)
{
    struct hf_push_targets *shown;
    struct hf_push_target numbers;

    assert_status(hf_push_show(client, queue, &shown, NULL), HF_OK);
    numbers = shown->items[0];
    hf_push_targets_free(shown);
    return numbers;
}

static double leader_metric(struct cluster *c, const char *name, const char *label)
{
    static char text[1 << 17];

    assert_int_equal(probe_http(c->node[cluster_leader(c, PATIENCE_MS)].http_port,
                                "/metrics", text, sizeof text),
                     200);
    return probe_metric(text, name, label);
}

/* ---- the consumer of a gateway ---- */

struct seen {
    int messages, probes, stale;
    struct hf_id last;
    int64_t leased_ms;
};

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *m)
{
    struct seen *s = ctx;

    s->messages++;
    s->probes += client_consumer_is_probe(consumer);
    s->last = m->id;
    s->leased_ms = m->leased_since;
    return HF_OUTCOME_LATER;
}

static void on_error(void *ctx, const struct hf_error *error)
{
    ((struct seen *)ctx)->stale += error->status == HF_E_PUSH_TARGET_CHANGED;
}

static struct hf_consumer *consume(struct hf_client *client, const char *queue,
                                   struct seen *s)
{
    const struct hf_consumer_options options = {
        .concurrency = 16, .on_message = on_message, .on_error = on_error, .ctx = s};
    const uint64_t version = show(client, queue).version;
    struct hf_consumer *consumer;

    assert_status(hf_consumer_open(client, queue, &options, &consumer, NULL), HF_OK);
    client_consumer_push(consumer, version);
    return consumer;
}

static void poll_until(struct hf_client *client, const int *count, int wanted)
{
    const int64_t end_ms = probe_deadline();

    while (*count < wanted && probe_mono_ms() < end_ms) {
        (void)hf_poll(client, NULL, 0, 100);
    }
    assert_int_equal(*count, wanted);
}

/* Returns the end of the hold. */
static int64_t control(struct caller *k, struct op_push_control op)
{
    struct op_request request = {.op = OP_PUSH_CONTROL, .push_control = op};
    struct answer a = {0};
    int64_t until_ms;

    request.push_control.count = 1;
    assert_status(caller_call(k, &request, true, &a), HF_OK);
    until_ms = a.reply.push_control.until;
    answer_done(&a);
    return until_ms;
}

static void a_held_subscription_is_woken_by_the_next_leader(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_with_queue(c, "held");
    struct op_push_control op = {.queue = slice_text("held"),
                                 .kind = PUSH_CONTROL_HOLD};
    struct seen seen = {0};
    struct caller k;
    int64_t until_ms;

    cluster_caller(c, &k, "gateway");
    tool(c, 0, "push set held http://endpoint.test/ --wait 0");
    op.retry_after_ms = 3000;
    until_ms = control(&k, op);
    for (int i = 0; i < 3; i++) {
        assert_status(queue_text(&k, "held", "work").status, HF_OK);
    }
    (void)consume(client, "held", &seen);
    cluster_transfer(c, cluster_follower(c));
    poll_until(client, &seen.messages, 1);
    assert_int_equal(seen.probes, 1);
    assert_true(seen.leased_ms >= until_ms);
    assert_int_equal(leader_metric(c, "holdfast_push_target_state", "held"),
                     PUSH_TRYING);

    op = (struct op_push_control){.queue = op.queue, .kind = PUSH_CONTROL_RECOVER};
    op.has_id = true;
    op.id = (struct message_id){seen.last.high, seen.last.low};
    (void)control(&k, op);
    assert_int_equal(show(client, "held").window, 1);
    assert_int_equal(seen.messages, 1);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

static void a_subscription_follows_stop_resume_and_change(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_with_queue(c, "moved");
    struct seen seen = {0};
    struct caller k;
    double claims;

    cluster_caller(c, &k, "sender");
    tool(c, 0, "push set moved http://old.test/ --wait 0");
    tool(c, 0, "push stop moved");
    claims = leader_metric(c, "holdfast_claims_empty_total", "");
    assert_true(claims >= 0);
    (void)consume(client, "moved", &seen);
    for (int i = 0; i < 5; i++) {
        assert_int_equal(show(client, "moved").state, HF_PUSH_STOPPED);
        assert_status(queue_text(&k, "moved", "work").status, HF_OK);
    }
    assert_int_equal(leader_metric(c, "holdfast_claims_empty_total", ""), claims);
    assert_int_equal(seen.messages, 0);
    tool(c, 0, "push resume moved");
    poll_until(client, &seen.messages, 1);
    tool(c, 0, "push set moved http://new.test/ --wait 0");
    poll_until(client, &seen.stale, 1);
    assert_int_equal(seen.messages, 1);
    assert_int_equal(seen.probes, 0);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

/* ---- reports, and the CLI ---- */

/* `entry` may be NULL. Returns `existed`. */
static bool report(struct wire *w, const char *name, struct op_push_report_entry *entry)
{
    struct op_request request = {.op = OP_PUSH_REPORT,
                                 .push_report = {.gateway = slice_text(name),
                                                 .reports = entry,
                                                 .count = entry != NULL}};
    struct answer a = {0};
    bool existed;

    assert_status(wire_call(w, &request, PATIENCE_MS, &a), HF_OK);
    existed = a.reply.existed.existed;
    answer_done(&a);
    return existed;
}

static void push_set_tells_what_the_gateways_report(void **state)
{
    static const char set[] =
        "push set mail http://app.test/jobs?token=hidden --wait 0";
    struct cluster *c = *state;
    struct hf_client *client = client_with_queue(c, "mail");
    const int leader = cluster_leader(c, PATIENCE_MS);
    struct wire *one = wire_open(c->node[leader].client_port, "one");
    struct wire *two = wire_open(c->node[leader].client_port, "two");
    struct op_push_report_entry entry = {.queue = slice_text("mail")};
    const char *said = tool(c, 0, set);

    assert_has(said, "in FILE: mail http://app.test/jobs\n");
    assert_null(strstr(said, "hidden"));
    entry.version = show(client, "mail").version;
    entry.secret = slice_text("whsec_reported");
    assert_false(report(one, "one", &entry));
    entry.reason = slice_text("add: mail http://app.test/\033");
    assert_false(report(two, "two", &entry));
    assert_true(report(two, "two", NULL));
    said = tool(c, 0, set);
    assert_has(said, "(unchanged)\nsecret: whsec_reported\n");
    assert_has(said, "gateway one delivers it\n");
    assert_has(said, "gateway two does not deliver it: add: mail http://app.test/.\n");
    assert_string_equal(tool(c, 0, "push secret mail"), "whsec_reported\n");
    assert_has(tool(c, 0, "push list ma"),
               "mail   active              1  http://app.test/jobs?...\n");
    assert_int_equal(leader_metric(c, "holdfast_push_target_gateways", "mail"), 1);

    assert_has(tool(c, 0, "push rotate mail --wait 100ms"),
               "gateway one has not seen it yet");
    assert_int_equal(leader_metric(c, "holdfast_push_target_gateways", "mail"), 0);
    entry = (struct op_push_report_entry){.queue = entry.queue,
                                          .version = show(client, "mail").version};
    assert_true(report(one, "one", &entry));
    assert_int_equal(show(client, "mail").served_by, 1);
    wire_close(one);
    for (int64_t end_ms = probe_mono_ms() + TIMELY_MS(10000);
         show(client, "mail").served_by > 0;) {
        assert_true(probe_mono_ms() < end_ms); /* sooner than silence would end it */
    }
    cluster_transfer(c, cluster_follower(c));
    cluster_transfer(c, leader);
    assert_false(report(two, "two", NULL));
    assert_false(node_log_contains(c, leader, "hidden"));
    wire_close(two);
    hf_client_close(client);
    cluster_agree(c);
}

static void assert_settings(struct cluster *c, const char *expected)
{
    json_t *shown = json_loads(tool(c, 0, "push show jobs --json"), 0, NULL);
    char *text = json_dumps(json_object_get(shown, "attributes"), JSON_COMPACT);

    assert_has(text, expected);
    free(text);
    json_decref(shown);
}

static void the_cli_reads_settings_and_names_mistakes(void **state)
{
    static const char *const mistakes[][2] = {
        {"push set jobs app.test/jobs", "http:// or https://"},
        {"push set jobs http://ann:pw@app.test/", "user name"},
        {"push set jobs http://app.test/ timeout=30", "30s"},
        {"push set jobs http://app.test/ rate=5", "queue set"},
        {"push set jobs http://app.test/ breaker=maybe", "true or false"},
        {"push secret jobs --key-secret-file /nonexistent", "No such file"}};
    struct cluster *c = *state;
    struct hf_client *client = client_with_queue(c, "jobs");
    struct hf_push_targets *shown;
    char secret[HF_PUSH_SECRET_BYTES];

    for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++) {
        assert_has(tool(c, 2, mistakes[i][0]), mistakes[i][1]);
    }
    assert_has(tool(c, 1, "push set jobs timeout=1m"), "needs a url");
    assert_has(tool(c, 1, "push rotate jobs"), "has no push target");
    assert_has(tool(c, 1, "push show jobs"), "has no push target");
    tool(c, 0,
         "push set jobs 'http://app.test/?a=b' timeout=1m reject_on=422 breaker=off "
         "--wait 0");
    tool(c, 0, "push set jobs format=cloudevents timeout= --wait 0");
    assert_settings(c, "{\"url\":\"http://app.test/?a=b\",\"timeout\":30000,\"format\":"
                       "\"cloudevents\",\"content_type\":\"\",\"reject_on\":\"422\","
                       "\"breaker\":false,\"unsigned\":false}");
    assert_status(hf_push_show(client, "jobs", &shown, NULL), HF_OK);
    hf_push_secret(shown->items, "key secret", secret);
    hf_push_targets_free(shown);
    assert_has(tool(c, 0, "push secret jobs --key-secret-file -"), secret);
    assert_null(
        strstr(tool(c, 0, "push rotate jobs --key-secret-file - --wait 0"), secret));
    assert_has(tool(c, 0, "push show jobs"), "the previous secret stays in use until");
    tool(c, 0, "push set jobs unsigned --wait 0");
    assert_has(tool(c, 1, "push secret jobs --key-secret-file -"), "unsigned");
    assert_has(tool(c, 0, "push remove jobs"), "removed");
    assert_has(tool(c, 0, "push remove jobs"), "has no push target");
    hf_client_close(client);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_held_subscription_is_woken_by_the_next_leader),
        cluster_unit_test(a_subscription_follows_stop_resume_and_change),
        cluster_unit_test(push_set_tells_what_the_gateways_report),
        cluster_unit_test(the_cli_reads_settings_and_names_mistakes),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
