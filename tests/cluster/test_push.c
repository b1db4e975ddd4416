/* test_push.c: subscriptions of real nodes, and what followers answer. */
#include "tests/lib/cases.h"

#define BURST 500u

static void subscribe_for(struct wire *w, const char *queue, const char *filter,
                          uint32_t credit, const char *attempt, int64_t lease_ms,
                          uint64_t *id)
{
    struct op_request r = {.op = OP_SUBSCRIBE};
    struct answer a = {0};

    r.subscribe = (struct op_subscribe){
        .queue = slice_text(queue), .credit = credit, .lease = {true, lease_ms}};
    if (filter != NULL) {
        r.subscribe.filter = slice_text(filter);
    }
    if (attempt != NULL) {
        r.subscribe.attempt = slice_of(attempt, 16);
    }
    *id = wire_post(w, &r);
    assert_true(*id != 0);
    assert_status(wire_take(w, *id, OP_SUBSCRIBE, PATIENCE_MS, &a), HF_OK);
    assert_status(a.reply.error.status, HF_OK);
    assert_true(a.reply.subscribe.more);
    assert_int_equal(a.reply.subscribe.count, 0);
    answer_done(&a);
}

static void subscribe_as(struct wire *w, const char *queue, const char *filter,
                         uint32_t credit, const char *attempt, uint64_t *id)
{
    subscribe_for(w, queue, filter, credit, attempt, 60000, id);
}

static void subscribe(struct wire *w, const char *queue, const char *filter,
                      uint32_t credit, uint64_t *id)
{
    subscribe_as(w, queue, filter, credit, NULL, id);
}

/* Messages of the next reply; 0: it was the last one. */
static uint32_t next(struct wire *w, uint64_t id, struct answer *a)
{
    assert_status(wire_take(w, id, OP_SUBSCRIBE, PATIENCE_MS, a), HF_OK);
    return a->reply.error.status == HF_OK && a->reply.subscribe.more
               ? a->reply.subscribe.count
               : 0;
}

static void give_credit(struct wire *w, uint64_t id, uint32_t credit)
{
    struct op_request r = {.op = OP_CREDIT};
    struct answer a = {0};

    r.credit = (struct op_credit){.subscription = id, .credit = credit};
    assert_status(wire_call(w, &r, PATIENCE_MS, &a), HF_OK);
    answer_done(&a);
}

/* Everything comes, in order, never more than the credit, with leases that hold. */
static void pushed_in_order_while_credit_lasts(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "push");
    struct wire *w;
    uint64_t id;
    uint32_t got = 0;
    uint32_t acked = 0;

    assert_status(queue_create(k, "push", ""), HF_OK);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "pushed");
    assert_non_null(w);
    subscribe(w, "push", NULL, 50, &id);
    for (uint32_t i = 0; i < BURST; i++) {
        char body[16];

        snprintf(body, sizeof body, "%u", i);
        assert_status(queue_text(k, "push", body).status, HF_OK);
    }
    while (got < BURST) {
        uint32_t count = next(w, id, &a);

        assert_true(count > 0 && count <= 50);
        for (uint32_t i = 0; i < count; i++) {
            char body[16];
            struct taken t;

            taken_from(&t, &a, i);
            snprintf(body, sizeof body, "%u", got++);
            assert_string_equal(t.body, body);
            assert_int_equal(t.deliveries, 1);
            acked += queue_ack(k, "push", t.receipt).status == HF_OK;
        }
        give_credit(w, id, count);
    }
    assert_int_equal(acked, BURST);
    assert_true(queue_until(k, "push", PATIENCE_MS, queue_empty, 0));
    answer_done(&a);
    wire_close(w);
    cluster_agree(c);
}

/* P-03: a subscriber that is gone costs nothing, and what it held comes back. */
static void p03_a_gone_subscriber_costs_at_most_its_leases(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "p03");
    struct taken t;
    struct wire *w;
    uint64_t id;

    assert_status(queue_create(k, "p03", ""), HF_OK);
    w = wire_open_releasing(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "gone");
    assert_non_null(w);
    subscribe(w, "p03", NULL, 1, &id);
    assert_status(queue_text(k, "p03", "1").status, HF_OK);
    assert_int_equal(next(w, id, &a), 1);
    wire_reset(w);
    t = queue_take(k, "p03", 5000, 60000);
    assert_true(t.any);
    assert_string_equal(t.body, "1");
    assert_status(queue_text(k, "p03", "2").status, HF_OK);
    t = queue_take(k, "p03", 5000, 60000);
    assert_true(t.any);
    assert_string_equal(t.body, "2");
    assert_int_equal(t.deliveries, 1);
    answer_done(&a);
    cluster_agree(c);
}

/* P-11 for subscriptions: whoever was pushed a message lets its lease end, over and
 * over; those with credit go on being pushed to. */
static void p11_pushing_goes_on_after_all_timed_out(void **state)
{
    enum { SUBSCRIBERS = 3, ROUNDS = 20 };
    struct cluster *c = *state;
    struct wire *w[SUBSCRIBERS];
    uint64_t id[SUBSCRIBERS];
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "p11-push");
    struct taken t;

    assert_status(queue_create(k, "p11-push", "max_failures=0 retry_initial=0"),
                  HF_OK);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        w[i] = wire_open(c->node[cluster_leader(c, PATIENCE_MS)].client_port, "p11-push");
        assert_non_null(w[i]);
        subscribe_for(w[i], "p11-push", NULL, 1, NULL, 100, &id[i]);
        assert_status(queue_text(k, "p11-push", "lapses").status, HF_OK);
    }
    for (uint32_t round = 1; round <= ROUNDS; round++) {
        for (int i = 0; i < SUBSCRIBERS; i++) {
            assert_int_equal(next(w[i], id[i], &a), 1);
            if (round < ROUNDS) {
                give_credit(w[i], id[i], 1);
            }
        }
    }
    assert_true(queue_until(k, "p11-push", PATIENCE_MS, queue_ready_is, SUBSCRIBERS));
    assert_int_equal(queue_stats(k, "p11-push", NULL).failed, ROUNDS * SUBSCRIBERS);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        give_credit(w[i], id[i], 1);
        assert_int_equal(next(w[i], id[i], &a), 1);
        taken_from(&t, &a, 0);
        assert_status(queue_ack(k, "p11-push", t.receipt).status, HF_OK);
        wire_close(w[i]);
    }
    answer_done(&a);
    cluster_agree(c);
}

static void a_filter_holds_for_what_is_pushed(void **state)
{
    struct cluster *c = *state;
    struct op_send_entry red = {.tag = slice_text("red")};
    struct op_send_entry blue = {.tag = slice_text("blue")};
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "filter");
    struct taken t;
    struct wire *w;
    uint64_t id;

    assert_status(queue_create(k, "filter", ""), HF_OK);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "filtered");
    assert_non_null(w);
    subscribe(w, "filter", "red || green", 10, &id);
    assert_status(queue_send(k, "filter", "b", 1, &blue).status, HF_OK);
    assert_status(queue_send(k, "filter", "r", 1, &red).status, HF_OK);
    assert_int_equal(next(w, id, &a), 1);
    taken_from(&t, &a, 0);
    assert_string_equal(t.body, "r");
    assert_int_equal(queue_stats(k, "filter", NULL).ready, 1);
    answer_done(&a);
    wire_close(w);
    cluster_agree(c);
}

static bool two_leased(const struct op_queue_info *q, uint64_t n)
{
    (void)n;
    return q->leased == 2;
}

/* Two replies are lost with their connection and their leader. Who subscribes at the
 * next one with the attempt of the first gets both again: the same deliveries, first of
 * all. */
static void what_was_lost_comes_again(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller k;
    struct taken t;
    struct wire *w;
    uint64_t id;
    int leader;

    cluster_caller(c, &k, "again");
    assert_status(queue_create(&k, "again", ""), HF_OK);
    leader = cluster_leader(c, PATIENCE_MS);
    w = wire_open(c->ports[leader - 1], "lost");
    assert_non_null(w);
    subscribe_as(w, "again", NULL, 3, "attempt........\377", &id);
    assert_status(queue_text(&k, "again", "1").status, HF_OK);
    assert_status(queue_text(&k, "again", "2").status, HF_OK);
    assert_true(queue_until(&k, "again", PATIENCE_MS, two_leased, 0));
    wire_reset(w);
    caller_done(&k);
    node_kill(c, leader);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "found");
    assert_non_null(w);
    cluster_caller(c, &k, "again");
    assert_status(queue_text(&k, "again", "3").status, HF_OK);
    subscribe_as(w, "again", NULL, 3, "attempt........\377", &id);
    for (int i = 1; i <= 3; i++) {
        char body[2] = {(char)('0' + i), '\0'};

        assert_int_equal(next(w, id, &a), 1);
        taken_from(&t, &a, 0);
        assert_string_equal(t.body, body);
        assert_int_equal(t.deliveries, 1);
        assert_status(queue_ack(&k, "again", t.receipt).status, HF_OK);
    }
    answer_done(&a);
    wire_close(w);
    node_start(c, leader);
    caller_done(&k);
    cluster_agree(c);
}

/* The leader dies while one consumer has messages. Another one, which asks the next leader,
 * gets nothing before they are settled. */
static void one_consumer_at_a_time_whoever_leads(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller k;
    struct taken held[2];
    struct taken t;
    struct wire *w;
    uint64_t id;
    int leader;

    cluster_caller(c, &k, "single");
    assert_status(queue_create(&k, "single", "single_active_consumer=true"), HF_OK);
    leader = cluster_leader(c, PATIENCE_MS);
    w = wire_open(c->ports[leader - 1], "first");
    assert_non_null(w);
    subscribe_as(w, "single", NULL, 2, "first...........", &id);
    for (int i = 0; i < 3; i++) {
        assert_status(queue_text(&k, "single", i < 2 ? "held" : "next").status, HF_OK);
    }
    for (uint32_t got = 0; got < 2;) {
        uint32_t count = next(w, id, &a);

        assert_true(count > 0);
        for (uint32_t i = 0; i < count; i++) {
            taken_from(&held[got++], &a, i);
        }
    }
    wire_close(w);
    caller_done(&k);
    node_kill(c, leader);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "second");
    assert_non_null(w);
    cluster_caller(c, &k, "single");
    subscribe_as(w, "single", NULL, 10, "second..........", &id);
    assert_false(queue_take(&k, "single", 0, 60000).any);
    /* A claim that had been let through would stand in the log before this ack. */
    assert_status(queue_ack(&k, "single", held[0].receipt).status, HF_OK);
    assert_int_equal(queue_stats(&k, "single", NULL).ready, 1);
    assert_status(queue_ack(&k, "single", held[1].receipt).status, HF_OK);
    assert_int_equal(next(w, id, &a), 1);
    taken_from(&t, &a, 0);
    assert_string_equal(t.body, "next");
    assert_status(queue_ack(&k, "single", t.receipt).status, HF_OK);
    answer_done(&a);
    wire_close(w);
    node_start(c, leader);
    caller_done(&k);
    cluster_agree(c);
}

/* The first consumer stays subscribed, with or without credit, and settles nothing. The one
 * that takes over stays active, although the first has waited longer by then. */
static void a_hung_active_consumer_is_replaced(void **state)
{
    static const uint32_t credits[] = {1, LIMIT_CREDIT};
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller k;

    cluster_caller(c, &k, "hung");
    for (size_t i = 0; i < 2; i++) {
        const char *queue = i == 0 ? "hung-0" : "hung-1";
        struct wire *hung = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "hung");
        struct wire *w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "standby");
        struct taken t;
        uint64_t id;

        assert_true(hung != NULL && w != NULL);
        assert_status(queue_create(&k, queue, "single_active_consumer=true max_failures=0"),
                      HF_OK);
        subscribe_for(hung, queue, NULL, credits[i], i == 0 ? "hung-0.........." : "hung-1..........", 200, &id);
        assert_status(queue_text(&k, queue, "x").status, HF_OK);
        assert_int_equal(next(hung, id, &a), 1);
        if (credits[i] > 1) { /* without a standby it stays active */
            assert_int_equal(next(hung, id, &a), 1);
        }
        subscribe_as(w, queue, NULL, 10, i == 0 ? "other-0........." : "other-1.........", &id);
        for (int n = 0; n < 3; n++) {
            assert_int_equal(next(w, id, &a), 1);
            taken_from(&t, &a, 0);
            assert_true(n == 0 ? t.deliveries > 1 : t.deliveries == 1);
            assert_status(queue_ack(&k, queue, t.receipt).status, HF_OK);
            assert_status(queue_text(&k, queue, "x").status, HF_OK);
        }
        wire_close(hung);
        wire_close(w);
    }
    answer_done(&a);
    caller_done(&k);
}

/* With room for one lease at a time, subscriptions take turns. */
static void subscriptions_share_max_inflight(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller k;
    struct taken t;
    struct wire *w;
    uint64_t ids[3];

    cluster_caller(c, &k, "shared");
    assert_status(queue_create(&k, "shared", "max_inflight=1"), HF_OK);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "pushed");
    assert_non_null(w);
    for (int i = 0; i < 3; i++) {
        subscribe(w, "shared", NULL, 100, &ids[i]);
    }
    for (int i = 0; i < 12; i++) {
        assert_status(queue_text(&k, "shared", "x").status, HF_OK);
    }
    for (int i = 0; i < 12; i++) {
        assert_int_equal(next(w, ids[i % 3], &a), 1);
        taken_from(&t, &a, 0);
        assert_status(queue_ack(&k, "shared", t.receipt).status, HF_OK);
    }
    answer_done(&a);
    wire_close(w);
    caller_done(&k);
}

/* Of an empty queue, too, and for subscriptions with and without credit. */
static void deleting_an_empty_queue_ends_its_subscriptions(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "ended");
    struct taken t;
    struct wire *w;
    uint64_t ids[2];

    assert_status(queue_create(k, "ended", ""), HF_OK);
    w = wire_open(c->ports[cluster_leader(c, PATIENCE_MS) - 1], "pushed");
    assert_non_null(w);
    subscribe(w, "ended", NULL, 1, &ids[0]);
    assert_status(queue_text(k, "ended", "1").status, HF_OK);
    assert_int_equal(next(w, ids[0], &a), 1); /* its credit */
    taken_from(&t, &a, 0);
    assert_status(queue_ack(k, "ended", t.receipt).status, HF_OK);
    subscribe(w, "ended", NULL, 1, &ids[1]);
    assert_status(queue_delete(k, "ended", false), HF_OK);
    for (int i = 0; i < 2; i++) {
        assert_status(wire_take(w, ids[i], OP_SUBSCRIBE, PATIENCE_MS, &a), HF_OK);
        assert_status(a.reply.error.status, HF_E_QUEUE_NOT_FOUND);
    }
    answer_done(&a);
    wire_close(w);
    cluster_agree(c);
}

/* The leader steps down: the last reply says so, with the hint. */
static void stepping_down_ends_it_at_once(void **state)
{
    struct cluster *c = *state;
    struct op_request transfer = {.op = OP_TRANSFER};
    struct answer moved = {0};
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "down");
    struct wire *w;
    struct wire *admin;
    uint64_t id;
    int leader = cluster_leader(c, PATIENCE_MS);

    assert_status(queue_create(k, "down", ""), HF_OK);
    leader = cluster_leader(c, PATIENCE_MS);
    w = wire_open(c->ports[leader - 1], "pushed");
    admin = wire_open(c->ports[leader - 1], "admin");
    assert_non_null(w);
    assert_non_null(admin);
    subscribe(w, "down", NULL, 10, &id);
    transfer.transfer.node = leader == 1 ? 2 : 1;
    assert_status(wire_call(admin, &transfer, PATIENCE_MS, &moved), HF_OK);
    assert_status(wire_take(w, id, OP_SUBSCRIBE, PATIENCE_MS, &a), HF_OK);
    assert_status(a.reply.error.status, HF_E_NOT_LEADER);
    assert_int_equal(a.reply.error.leader_id, transfer.transfer.node);
    answer_done(&a);
    answer_done(&moved);
    wire_close(w);
    wire_close(admin);
    cluster_agree(c);
}

/* A follower answers reads only to who asked for stale ones, and says how far it is. */
static void a_follower_answers_stale_reads_when_asked(void **state)
{
    struct cluster *c = *state;
    struct op_request stats = {.op = OP_STATS};
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "stale");
    struct sent sent;
    struct wire *w;
    int leader;
    int follower;
    int64_t end = probe_deadline();
    int status;

    assert_status(queue_create(k, "stale", ""), HF_OK);
    sent = queue_text(k, "stale", "1");
    assert_status(sent.status, HF_OK);
    leader = cluster_leader(c, PATIENCE_MS);
    follower = leader == 1 ? 2 : 1;
    stats.stats.queue = slice_text("stale");
    stats.stats.limit = 1;

    w = wire_open(c->ports[follower - 1], "fresh");
    assert_non_null(w);
    assert_status(wire_call(w, &stats, PATIENCE_MS, &a), HF_E_NOT_LEADER);
    wire_close(w);

    w = wire_open_stale(c->ports[follower - 1], "stale");
    assert_non_null(w);
    do {
        status = wire_call(w, &stats, PATIENCE_MS, &a);
    } while (probe_mono_ms() < end &&
             (status == HF_E_QUEUE_NOT_FOUND ||
              (status == HF_OK && a.reply.queue_list.queues[0].ready == 0)));
    assert_status(status, HF_OK);
    assert_int_equal(a.reply.queue_list.queues[0].ready, 1);
    assert_true(a.reply.stamp.index > 0);
    wire_close(w);
    answer_done(&a);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(pushed_in_order_while_credit_lasts),
        cluster_unit_test(p03_a_gone_subscriber_costs_at_most_its_leases),
        cluster_unit_test(p11_pushing_goes_on_after_all_timed_out),
        cluster_unit_test(a_filter_holds_for_what_is_pushed),
        cluster_unit_test(what_was_lost_comes_again),
        cluster_unit_test(one_consumer_at_a_time_whoever_leads),
        cluster_unit_test(a_hung_active_consumer_is_replaced),
        cluster_unit_test(subscriptions_share_max_inflight),
        cluster_unit_test(deleting_an_empty_queue_ends_its_subscriptions),
        cluster_unit_test(stepping_down_ends_it_at_once),
        cluster_unit_test(a_follower_answers_stale_reads_when_asked),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
