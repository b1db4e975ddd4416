/* test_consumer.c: the consumer of the C client against real nodes. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"

#include <pthread.h>
#include <unistd.h>

#define MESSAGES 400

struct seen {
    int begun[MESSAGES];
    int ended[MESSAGES];
    int acked;
    int total_ended;
    int lost;
    int errors;
    unsigned char last[HF_RECEIPT_BYTES]; /* receipt */
    enum hf_outcome answer;
    int highest_held;
};

static struct hf_client *client_of(struct cluster *c)
{
    struct hf_client *client;
    struct hf_error error;

    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, &error), HF_OK);
    return client;
}

static int number_of(struct hf_bytes body)
{
    char text[16] = "";

    memcpy(text, body.data, body.len < 15 ? body.len : 15);
    return atoi(text);
}

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *m)
{
    struct seen *s = ctx;
    int n = number_of(m->body);

    if (n >= 0 && n < MESSAGES) {
        s->begun[n]++;
    }
    if ((int)hf_consumer_held(consumer) > s->highest_held) {
        s->highest_held = (int)hf_consumer_held(consumer);
    }
    assert_int_equal(m->receipt.len, HF_RECEIPT_BYTES);
    memcpy(s->last, m->receipt.data, HF_RECEIPT_BYTES);
    return s->answer;
}

static struct hf_bytes last_of(const struct seen *s)
{
    return hf_data(s->last, sizeof s->last);
}

static void on_end(void *ctx, struct hf_id id, struct hf_bytes receipt,
                   enum hf_outcome outcome, const struct hf_error *error)
{
    struct seen *s = ctx;

    (void)id;
    (void)receipt;
    s->total_ended++;
    s->acked += error->status == HF_OK && outcome == HF_OUTCOME_ACK;
}

static void on_lost(void *ctx, struct hf_id id, struct hf_bytes receipt)
{
    struct seen *s = ctx;

    (void)id;
    (void)receipt;
    s->lost++;
}

static void on_error(void *ctx, const struct hf_error *error)
{
    struct seen *s = ctx;

    (void)error;
    s->errors++;
}

static struct hf_consumer_options options_of(struct seen *s, unsigned concurrency)
{
    return (struct hf_consumer_options){.concurrency = concurrency,
                                        .on_message = on_message,
                                        .on_lost = on_lost,
                                        .on_end = on_end,
                                        .on_error = on_error,
                                        .ctx = s};
}

static void send_all(struct hf_client *client, const char *queue, int count)
{
    struct hf_error error;

    for (int i = 0; i < count; i++) {
        char body[16];
        int n = snprintf(body, sizeof body, "%d", i);

        assert_status(hf_send(client, queue, body, (size_t)n, NULL, &error), HF_OK);
    }
}

/* Poll until `what` holds. */
#define POLL_UNTIL(client, what)                                                       \
    do {                                                                               \
        int64_t end_ = probe_deadline();                                               \
        while (!(what) && probe_mono_ms() < end_) {                                    \
            assert_status(hf_poll((client), NULL, 0, 100), HF_OK);                     \
        }                                                                              \
        assert_true(what);                                                             \
    } while (0)

static bool all_begun(const struct seen *s)
{
    for (int i = 0; i < MESSAGES; i++) {
        if (s->begun[i] == 0) {
            return false;
        }
    }
    return true;
}

/* Two leaders die on the way: every message is worked on and acked, once, because what
 * was on its way from a dead leader comes again under its old receipt; each settling ends
 * exactly once, never more than the concurrency at a time. */
static void a_consumer_outlives_its_leaders(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_ACK};
    struct hf_consumer_options options = options_of(&s, 16);
    struct hf_consumer *consumer;
    struct hf_queues *queues;
    struct hf_error error;
    int kills = 0;

    assert_status(hf_queue_create(client, "outlive", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "outlive", MESSAGES);
    assert_status(hf_consumer_open(client, "outlive", &options, &consumer, &error),
                  HF_OK);
    while (kills < 2) {
        int leader;

        POLL_UNTIL(client, s.total_ended > 50 + 100 * kills);
        leader = cluster_leader(c, PATIENCE_MS);
        node_kill(c, leader);
        kills++;
        POLL_UNTIL(client, s.total_ended > 50 + 100 * kills);
        node_start(c, leader);
    }
    POLL_UNTIL(client, all_begun(&s) && hf_consumer_held(consumer) == 0);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    for (int i = 0; i < MESSAGES; i++) {
        assert_int_equal(s.begun[i], 1);
    }
    assert_true(s.highest_held <= 16);
    assert_status(hf_stats(client, "outlive", NULL, 1, &queues, &error), HF_OK);
    assert_int_equal(queues->items[0].ready + queues->items[0].leased, 0);
    assert_int_equal(queues->items[0].acked_total, MESSAGES);
    assert_int_equal(queues->items[0].received, MESSAGES);
    hf_queues_free(queues);
    hf_client_close(client);
    cluster_agree(c);
}

/* The keeper holds a lease far beyond its length, then it is settled. */
static void a_lease_is_kept_while_the_work_lasts(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_LATER};
    struct hf_consumer_options options = options_of(&s, 1);
    struct hf_consumer *consumer;
    struct hf_queues *queues;
    struct hf_error error;
    int64_t end;

    options.min_life_ms = 800;
    options.interval_ms = 600;
    options.visibility_ms = 4000;
    options.give_up_after_ms = 60000;
    assert_status(hf_queue_create(client, "kept", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "kept", 1);
    assert_status(hf_consumer_open(client, "kept", &options, &consumer, &error), HF_OK);
    POLL_UNTIL(client, s.begun[0] == 1);
    end = probe_mono_ms() + 2 * options.visibility_ms + 1000;
    while (probe_mono_ms() < end) {
        assert_status(hf_poll(client, NULL, 0, end - probe_mono_ms()), HF_OK);
    }
    assert_int_equal(s.begun[0], 1);
    assert_int_equal(s.lost, 0);
    assert_int_equal(hf_consumer_held(consumer), 1);
    assert_status(hf_consumer_settle(consumer, last_of(&s), HF_OUTCOME_ACK, NULL), HF_OK);
    assert_status(hf_consumer_settle(consumer, last_of(&s), HF_OUTCOME_ACK, NULL),
                  HF_E_MESSAGE_NOT_FOUND);
    POLL_UNTIL(client, s.acked == 1);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    assert_status(hf_stats(client, "kept", NULL, 1, &queues, &error), HF_OK);
    assert_int_equal(queues->items[0].received, 1);
    hf_queues_free(queues);
    hf_client_close(client);
    cluster_agree(c);
}

/* A message that is taken away is told at the next renewal, long before the end. */
static void a_lost_lease_is_told(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_LATER};
    struct hf_consumer_options options = options_of(&s, 1);
    struct hf_consumer *consumer;
    struct hf_error error;
    uint64_t count;

    options.min_life_ms = 800;
    options.interval_ms = 600;
    options.visibility_ms = 4000;
    options.give_up_after_ms = 60000;
    assert_status(hf_queue_create(client, "lost", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "lost", 1);
    assert_status(hf_consumer_open(client, "lost", &options, &consumer, &error), HF_OK);
    POLL_UNTIL(client, s.begun[0] == 1);
    assert_status(hf_queue_purge(client, "lost", &count, &error), HF_OK);
    POLL_UNTIL(client, s.lost == 1);
    assert_status(hf_consumer_settle(consumer, last_of(&s), HF_OUTCOME_ACK, NULL), HF_OK);
    POLL_UNTIL(client, s.total_ended == 1);
    assert_int_equal(s.acked, 0);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    hf_client_close(client);
    cluster_agree(c);
}

static enum hf_outcome settle_inside(void *ctx, struct hf_consumer *consumer,
                                     const struct hf_message *m)
{
    struct seen *s = ctx;

    s->begun[0]++;
    assert_status(hf_consumer_settle(consumer, m->receipt, HF_OUTCOME_ACK, NULL), HF_OK);
    return HF_OUTCOME_FAIL; /* too late: it has ended */
}

/* A listener that settles its message itself: once, whatever it returns. */
static void a_listener_may_settle_by_itself(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_ACK};
    struct hf_consumer_options options = options_of(&s, 4);
    struct hf_consumer *consumer;
    struct hf_error error;

    options.on_message = settle_inside;
    assert_status(hf_queue_create(client, "inside", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "inside", 10);
    assert_status(hf_consumer_open(client, "inside", &options, &consumer, &error), HF_OK);
    POLL_UNTIL(client, s.total_ended == 10);
    assert_int_equal(s.acked, 10);
    assert_int_equal(s.begun[0], 10);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    hf_client_close(client);
    cluster_agree(c);
}

/* Give up: the lease is left to end, and the message comes back. */
static void after_give_up_a_message_comes_back(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_LATER};
    struct hf_consumer_options options = options_of(&s, 2);
    struct hf_consumer *consumer;
    struct hf_error error;

    options.min_life_ms = 100;
    options.interval_ms = 200;
    options.visibility_ms = 600;
    options.give_up_after_ms = 1000;
    assert_status(hf_queue_create(client, "give-up", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "give-up", 1);
    assert_status(hf_consumer_open(client, "give-up", &options, &consumer, &error),
                  HF_OK);
    POLL_UNTIL(client, s.begun[0] == 2);
    assert_status(hf_consumer_close(consumer, 100), HF_E_TIMEOUT);
    hf_client_close(client);
    cluster_agree(c);
}

static struct hf_queue stats_of(struct hf_client *client, const char *queue)
{
    struct hf_queues *queues;
    struct hf_queue stats;
    struct hf_error error;

    assert_status(hf_stats(client, queue, NULL, 1, &queues, &error), HF_OK);
    stats = queues->items[0];
    hf_queues_free(queues);
    return stats; /* numbers only: its texts are gone */
}

/* No more is leased to a consumer than it may work on; each that it settles makes room
 * for one. */
static void credit_bounds_what_is_leased(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_LATER};
    struct hf_consumer_options options = options_of(&s, 3);
    struct hf_consumer *consumer;
    struct hf_error error;

    assert_status(hf_queue_create(client, "credit", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "credit", 10);
    assert_status(hf_consumer_open(client, "credit", &options, &consumer, &error), HF_OK);
    for (int begun = 3; begun <= 10; begun++) {
        struct hf_queue stats;

        POLL_UNTIL(client, s.total_ended == begun - 3 && s.begun[begun - 1] == 1);
        assert_status(hf_noop(client, NULL, 0, &error), HF_OK);
        stats = stats_of(client, "credit");
        assert_int_equal(stats.leased, 3);
        assert_int_equal(stats.ready, 10 - begun);
        assert_int_equal(hf_consumer_held(consumer), 3);
        assert_status(hf_consumer_settle(consumer, last_of(&s), HF_OUTCOME_ACK, NULL),
                      HF_OK);
    }
    assert_status(hf_consumer_close(consumer, 100), HF_E_TIMEOUT);
    assert_int_equal(s.highest_held, 3);
    hf_client_close(client);
    cluster_agree(c);
}

static bool four_leased(const struct op_queue_info *q, uint64_t n)
{
    (void)n;
    return q->leased == 4;
}

/* What was sent to it and not begun when it is closed goes back, not as a failure. */
static void closing_gives_back_what_was_not_begun(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_ACK};
    struct hf_consumer_options options = options_of(&s, 5);
    struct hf_consumer *consumer;
    struct hf_queue stats;
    struct hf_error error;
    struct caller k;

    cluster_caller(c, &k, "closing");
    assert_status(queue_create(&k, "closing", ""), HF_OK);
    assert_status(queue_text(&k, "closing", "0").status, HF_OK);
    assert_status(hf_consumer_open(client, "closing", &options, &consumer, &error),
                  HF_OK);
    POLL_UNTIL(client, s.total_ended == 1 && hf_pending(client) == 0);
    assert_status(hf_poll(client, NULL, 0, 0), HF_OK); /* gives the credit back */
    for (int i = 1; i <= 4; i++) {
        assert_status(queue_text(&k, "closing", "1").status, HF_OK);
    }
    assert_true(queue_until(&k, "closing", PATIENCE_MS, four_leased, 0));
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    assert_int_equal(s.begun[1], 0);
    stats = stats_of(client, "closing");
    assert_int_equal(stats.ready, 4);
    assert_int_equal(stats.leased, 0);
    assert_int_equal(stats.failed, 0);
    assert_int_equal(stats.received, 1);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

/* Work that is done elsewhere: each job ends by writing its number into a pipe. */
struct jobs {
    struct seen seen; /* first: it is the ctx of the callbacks above */
    unsigned char receipts[MESSAGES][HF_RECEIPT_BYTES];
    unsigned char begun;
    int ends[2];
};

static enum hf_outcome begin_job(void *ctx, struct hf_consumer *consumer,
                                 const struct hf_message *m)
{
    struct jobs *j = ctx;

    (void)consumer;
    memcpy(j->receipts[j->begun++], m->receipt.data, HF_RECEIPT_BYTES);
    return HF_OUTCOME_LATER;
}

static void end_jobs(void *ctx, struct hf_consumer *consumer)
{
    struct jobs *j = ctx;
    unsigned char done[16];
    ssize_t n = read(j->ends[0], done, sizeof done);

    for (ssize_t i = 0; i < n; i++) {
        assert_status(hf_consumer_settle(consumer,
                                         hf_data(j->receipts[done[i]], HF_RECEIPT_BYTES),
                                         HF_OUTCOME_ACK, NULL),
                      HF_OK);
    }
}

static void *work_on_jobs(void *arg)
{
    struct jobs *j = arg;

    for (unsigned char i = 0; i < j->begun; i++) {
        probe_pause(20);
        assert_int_equal(write(j->ends[1], &i, 1), 1);
    }
    return NULL;
}

static struct hf_consumer *open_jobs(struct hf_client *client, struct jobs *j,
                                     const char *queue)
{
    struct hf_consumer_options options = options_of(&j->seen, 10);
    struct hf_consumer *consumer;
    struct hf_error error;

    options.on_message = begin_job;
    assert_int_equal(pipe(j->ends), 0);
    assert_status(hf_consumer_open(client, queue, &options, &consumer, &error), HF_OK);
    assert_status(hf_consumer_watch(consumer, j->ends[0], end_jobs), HF_OK);
    POLL_UNTIL(client, j->begun == 10);
    return consumer;
}

/* Closed with ten jobs under way: they end and are acked. The other messages stay as they
 * were: nobody worked on them, and no delivery of them is counted. */
static void closing_waits_for_the_work(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct jobs *jobs = calloc(1, sizeof *jobs);
    struct hf_consumer *consumer;
    struct hf_queue stats;
    struct caller k;
    pthread_t thread;

    assert_non_null(jobs);
    cluster_caller(c, &k, "in-order");
    assert_status(queue_create(&k, "in-order", "max_failures=1 max_failures_by=deliveries"),
                  HF_OK);
    send_all(client, "in-order", 40);
    consumer = open_jobs(client, jobs, "in-order");
    assert_int_equal(pthread_create(&thread, NULL, work_on_jobs, jobs), 0);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    pthread_join(thread, NULL);
    assert_int_equal(jobs->seen.acked, 10);
    assert_int_equal(jobs->begun, 10);
    stats = stats_of(client, "in-order");
    assert_int_equal(stats.ready, 30);
    assert_int_equal(stats.leased + stats.parked, 0);
    assert_int_equal(stats.received, 10);
    close(jobs->ends[0]);
    close(jobs->ends[1]);
    free(jobs);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

/* The jobs do not end in time: their messages go back at once, not as failures. */
static void closing_releases_what_is_not_done_in_time(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct jobs *jobs = calloc(1, sizeof *jobs);
    struct hf_consumer *consumer;
    struct hf_queue stats;
    struct hf_error error;

    assert_non_null(jobs);
    assert_status(hf_queue_create(client, "in-time", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "in-time", 12);
    consumer = open_jobs(client, jobs, "in-time");
    assert_status(hf_consumer_close(consumer, 50), HF_E_TIMEOUT);
    stats = stats_of(client, "in-time");
    assert_int_equal(stats.ready, 12);
    assert_int_equal(stats.leased, 0);
    assert_int_equal(stats.failed, 0);
    close(jobs->ends[0]);
    close(jobs->ends[1]);
    free(jobs);
    hf_client_close(client);
    cluster_agree(c);
}

/* Its empty queue is deleted while it waits: it is told, and goes on when there is a queue
 * of that name again. */
static void a_consumer_is_told_that_its_queue_is_deleted(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_ACK};
    struct hf_consumer_options options = options_of(&s, 1);
    struct hf_consumer *consumer;
    struct hf_error error;

    assert_status(hf_queue_create(client, "reborn", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "reborn", 1);
    assert_status(hf_consumer_open(client, "reborn", &options, &consumer, &error), HF_OK);
    POLL_UNTIL(client, s.acked == 1);
    assert_status(hf_queue_delete(client, "reborn", 0, NULL, &error), HF_OK);
    POLL_UNTIL(client, s.errors == 1);
    assert_status(hf_queue_create(client, "reborn", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "reborn", 1);
    POLL_UNTIL(client, s.acked == 2);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    hf_client_close(client);
    cluster_agree(c);
}

#define GROUPS     4
#define GROUP_SIZE 6

/* A consumer that notes the order in which the messages of its groups begin and end. */
struct ordered {
    char story[GROUPS][256];
    struct {
        unsigned char receipt[HF_RECEIPT_BYTES];
        bool held;
        bool fails;
    } work[GROUPS];
    int together; /* groups that were worked on at once, at most */
    int acked;
};

static void note(struct ordered *o, int group, char number, char what)
{
    char text[3] = {number, what, '\0'};

    strncat(o->story[group], text,
            sizeof o->story[group] - 1 - strlen(o->story[group]));
}

static int groups_held(const struct ordered *o)
{
    int count = 0;

    for (int i = 0; i < GROUPS; i++) {
        count += o->work[i].held;
    }
    return count;
}

static enum hf_outcome begin_ordered(void *ctx, struct hf_consumer *consumer,
                                     const struct hf_message *m)
{
    struct ordered *o = ctx;
    char number = *(const char *)m->body.data;
    int group = *(const char *)m->group.data - 'a';

    (void)consumer;
    note(o, group, number, o->work[group].held ? '?' : '<');
    o->work[group].held = true;
    o->work[group].fails = number == '3' && m->failures == 0;
    memcpy(o->work[group].receipt, m->receipt.data, HF_RECEIPT_BYTES);
    if (groups_held(o) > o->together) {
        o->together = groups_held(o);
    }
    return HF_OUTCOME_LATER;
}

static void end_ordered(void *ctx, struct hf_id id, struct hf_bytes receipt,
                        enum hf_outcome outcome, const struct hf_error *error)
{
    struct ordered *o = ctx;

    (void)id;
    (void)receipt;
    o->acked += outcome == HF_OUTCOME_ACK && error->status == HF_OK;
}

/* One after the other within a group, also when one in its middle fails, and groups
 * beside each other, as many as may be worked on at once. */
static void groups_keep_their_order(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct ordered o = {.acked = 0};
    struct hf_consumer_options options = {.concurrency = GROUPS,
                                          .on_message = begin_ordered,
                                          .on_end = end_ordered,
                                          .ctx = &o};
    struct hf_consumer *consumer;
    struct hf_error error;
    struct caller k;

    cluster_caller(c, &k, "order");
    assert_status(queue_create(&k, "order", "retry=fixed retry_initial=100"), HF_OK);
    for (int i = 0; i < GROUPS * GROUP_SIZE; i++) {
        char group = (char)('a' + i / GROUP_SIZE);
        char body = (char)('1' + i % GROUP_SIZE);
        struct op_send_entry entry = {.group = slice_of(&group, 1)};

        assert_status(queue_send(&k, "order", &body, 1, &entry).status, HF_OK);
    }
    assert_status(hf_consumer_open(client, "order", &options, &consumer, &error),
                  HF_OK);
    POLL_UNTIL(client, o.together == GROUPS);
    while (o.acked < GROUPS * GROUP_SIZE) {
        for (int g = 0; g < GROUPS; g++) {
            if (o.work[g].held) {
                bool fails = o.work[g].fails;

                o.work[g].held = false;
                note(&o, g, fails ? '!' : '>', ' ');
                assert_status(
                    hf_consumer_settle(consumer,
                                       hf_data(o.work[g].receipt, HF_RECEIPT_BYTES),
                                       fails ? HF_OUTCOME_FAIL : HF_OUTCOME_ACK, NULL),
                    HF_OK);
            }
        }
        POLL_UNTIL(client, groups_held(&o) > 0 || o.acked == GROUPS * GROUP_SIZE);
    }
    for (int g = 0; g < GROUPS; g++) {
        assert_string_equal(o.story[g], "1<> 2<> 3<! 3<> 4<> 5<> 6<> ");
    }
    assert_int_equal(stats_of(client, "order").failed, GROUPS);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

static void bad_variables_are_refused(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct seen s = {.answer = HF_OUTCOME_ACK};
    struct hf_consumer_options options = options_of(&s, 1);
    struct hf_consumer *consumer;
    struct hf_error error;

    options.min_life_ms = 500;
    options.interval_ms = 500;
    options.visibility_ms = 1000;
    options.give_up_after_ms = 60000;
    assert_status(hf_consumer_open(client, "q", &options, &consumer, &error),
                  HF_E_INVALID_ARGUMENT);
    assert_non_null(strstr(error.sentence, "visibility_ms"));
    options = options_of(&s, 257);
    assert_status(hf_consumer_open(client, "q", &options, &consumer, &error),
                  HF_E_INVALID_ARGUMENT);
    options = options_of(&s, 1);
    options.on_message = NULL;
    assert_status(hf_consumer_open(client, "q", &options, &consumer, &error),
                  HF_E_INVALID_ARGUMENT);
    /* A queue that is not there is told, and asked for again. */
    options = options_of(&s, 1);
    assert_status(hf_consumer_open(client, "nowhere", &options, &consumer, &error),
                  HF_OK);
    POLL_UNTIL(client, s.errors == 2);
    hf_client_close(client); /* ends the consumer too */
    cluster_agree(c);
}

/* ---- without a consumer: each receipt by its own call ---- */

static struct hf_messages *receive_all(struct hf_client *client, const char *queue,
                                       unsigned count, const unsigned char *session)
{
    struct hf_receive receive = {.queues = &queue,
                                 .queue_count = 1,
                                 .max = count,
                                 .wait_ms = 10000,
                                 .session = session};
    struct hf_messages *messages;
    struct hf_error error;

    assert_status(hf_receive(client, &receive, &messages, &error), HF_OK);
    assert_int_equal(messages->count, count);
    return messages;
}

/* Where the message is, and the reason that was given for it. */
static void expect_message(struct hf_client *client, const char *queue, struct hf_id id,
                           int state, const char *reason)
{
    struct hf_messages *messages;
    struct hf_error error;

    assert_status(hf_get(client, queue, id, &messages, &error), HF_OK);
    assert_int_equal(messages->items[0].state, state);
    assert_int_equal(messages->items[0].last_error.len, strlen(reason));
    assert_memory_equal(messages->items[0].last_error.data, reason, strlen(reason));
    hf_messages_free(messages);
}

static void a_receipt_ends_its_delivery_in_each_way(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct hf_settle_result result;
    struct hf_messages *messages;
    const struct hf_message *m;
    struct hf_error error;
    struct caller k;

    cluster_caller(c, &k, "ends");
    assert_status(
        queue_create(&k, "ends", "lease=30000 retry=fixed retry_initial=60000"), HF_OK);
    send_all(client, "ends", 4);
    messages = receive_all(client, "ends", 4, NULL);
    m = messages->items;
    assert_status(hf_extend(client, "ends", m[0].receipt, 90000, &result, &error),
                  HF_OK);
    assert_int_equal(result.state, HF_MESSAGE_LEASED);
    assert_true(result.next_visible_at >= m[0].next_visible_at + 60000);
    assert_status(hf_release(client, "ends", m[0].receipt, 60000, &result, &error),
                  HF_OK);
    assert_int_equal(result.state, HF_MESSAGE_SCHEDULED);
    expect_message(client, "ends", m[0].id, HF_MESSAGE_SCHEDULED, "");
    assert_status(hf_fail(client, "ends", m[1].receipt, "no paper", &result, &error),
                  HF_OK);
    expect_message(client, "ends", m[1].id, HF_MESSAGE_SCHEDULED, "no paper");
    assert_status(hf_reject(client, "ends", m[2].receipt, "no address", NULL, &error),
                  HF_OK);
    expect_message(client, "ends", m[2].id, HF_MESSAGE_PARKED, "no address");
    assert_status(hf_park(client, "ends", m[3].receipt, "ask ann", NULL, &error),
                  HF_OK);
    expect_message(client, "ends", m[3].id, HF_MESSAGE_PARKED, "ask ann");
    /* Each has had its end. */
    for (int i = 0; i < 4; i++) {
        assert_status(hf_extend(client, "ends", m[i].receipt, 90000, NULL, &error),
                      HF_E_STALE_RECEIPT);
    }
    assert_int_equal(stats_of(client, "ends").failed, 1);
    hf_messages_free(messages);
    caller_done(&k);
    hf_client_close(client);
    cluster_agree(c);
}

struct called {
    int times;
    int status;
    size_t count;
    uint64_t extended;
};

static void on_tx(void *ctx, const struct hf_error *error,
                  const struct hf_tx_result *results, size_t count)
{
    struct called *called = ctx;

    called->times++;
    called->status = error->status;
    called->count = results != NULL ? count : 0;
}

/* The work and its result as one step, while the program goes on. */
static void a_transaction_calls_back(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct hf_tx_item items[2] = {
        {.queue = "raw", .kind = HF_ACK},
        {.queue = "cooked", .kind = HF_TX_SEND, .send.body = hf_text("soup")}};
    struct called called = {.times = 0};
    struct hf_messages *messages;
    struct hf_error error;

    assert_status(hf_queue_create(client, "raw", NULL, 0, NULL, &error), HF_OK);
    assert_status(hf_queue_create(client, "cooked", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "raw", 1);
    messages = receive_all(client, "raw", 1, NULL);
    items[0].settle.receipt = messages->items[0].receipt;
    assert_status(hf_tx_begin(client, items, 2, on_tx, &called, &error), HF_OK);
    assert_int_equal(called.times, 0);
    hf_messages_free(messages); /* it was copied */
    POLL_UNTIL(client, called.times == 1);
    assert_status(called.status, HF_OK);
    assert_int_equal(called.count, 2);
    assert_int_equal(stats_of(client, "raw").acked_total, 1);
    assert_int_equal(stats_of(client, "cooked").ready, 1);
    hf_client_close(client);
    cluster_agree(c);
}

static void on_heartbeat(void *ctx, const struct hf_error *error,
                         struct hf_heartbeat *heartbeat)
{
    struct called *called = ctx;

    called->times++;
    called->status = error->status;
    called->extended = heartbeat != NULL ? heartbeat->extended : 0;
    called->count = heartbeat != NULL ? heartbeat->lost_count : 0;
    hf_heartbeat_free(heartbeat);
}

/* One heartbeat extends what its session holds, and nothing else. */
static void a_heartbeat_calls_back(void **state)
{
    static const unsigned char session[HF_SESSION_BYTES] = "a session of it";
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct called called = {.times = 0};
    struct hf_messages *held;
    struct hf_error error;

    assert_status(hf_queue_create(client, "beat", NULL, 0, NULL, &error), HF_OK);
    send_all(client, "beat", 4);
    hf_messages_free(receive_all(client, "beat", 1, NULL));
    held = receive_all(client, "beat", 3, session);
    assert_status(hf_heartbeat_begin(client, session, NULL, 0, 1, 600000, on_heartbeat,
                                     &called, &error),
                  HF_OK);
    POLL_UNTIL(client, called.times == 1);
    assert_status(called.status, HF_OK);
    assert_int_equal(called.extended, 3);
    assert_int_equal(called.count, 0);
    hf_messages_free(held);
    hf_client_close(client);
    cluster_agree(c);
}

/* The node at an address itself answers, whoever leads. */
static void a_node_tells_of_itself(void **state)
{
    struct cluster *c = *state;
    struct hf_client *client = client_of(c);
    struct hf_node *node = malloc(sizeof *node);
    struct hf_error error;
    char address[32];

    assert_non_null(node);
    for (int i = 1; i <= c->count; i++) {
        snprintf(address, sizeof address, "127.0.0.1:%u", c->node[i].client_port);
        assert_status(hf_node_status(client, address, 0, node, &error), HF_OK);
        assert_int_equal(node->node, i);
        assert_string_equal(node->address, address);
        assert_int_equal(node->member_count, c->count);
        assert_string_equal(node->state,
                            i == cluster_leader(c, PATIENCE_MS) ? "leader" : "follower");
    }
    assert_status(hf_node_status(client, "nowhere:", 0, node, &error),
                  HF_E_INVALID_ARGUMENT);
    node_kill(c, c->count);
    assert_status(hf_node_status(client, address, 0, node, &error), HF_E_UNAVAILABLE);
    assert_true(error.unreachable);
    node_start(c, c->count);
    free(node);
    hf_client_close(client);
    cluster_agree(c);
}

/* A part is added in the background, takes its limit of failures from a policy, and is cancelled
 * while a session holds it. */
static void a_part_is_told_of_its_last_try_and_its_cancel(void **state)
{
    static const unsigned char session[HF_SESSION_BYTES] = "a session";
    struct hf_client *client = client_of(*state);
    const char *queue = "strict-parts";
    const struct hf_attribute once = {.name = hf_text("max_failures"), .type = HF_INT, .integer = 1};
    const struct hf_policy policy = {.pattern = "strict-*", .attributes = &once, .attribute_count = 1};
    const struct hf_tx_item item = {.queue = queue, .kind = HF_TX_SEND, .send.body = hf_text("row")};
    const struct hf_part_of part_of = {.bundle = hf_text("import")};
    const struct hf_receive receive = {.queues = &queue, .queue_count = 1, .session = session};
    struct hf_change cancel = {.kind = HF_CHANGE_CANCEL, .revoke = 1};
    struct called called = {.times = 0};
    struct hf_heartbeat *heartbeat;
    struct hf_messages *messages;
    struct hf_policies *policies;
    struct hf_error error;

    assert_status(hf_policy_set_budget(client, &policy, 1 << 30, 0, NULL, NULL, &error), HF_OK);
    assert_status(hf_policy_set(client, &policy, 0, NULL, NULL, &error), HF_OK);
    assert_status(hf_policy_list(client, queue, &policies, &error), HF_OK);
    assert_int_equal(hf_policy_max_total_bytes(policies, 0), 1 << 30);
    hf_policies_free(policies);
    assert_status(hf_queue_create(client, queue, NULL, 0, NULL, &error), HF_OK);
    assert_status(hf_bundle_open(client, queue, "import", NULL, NULL, &error), HF_OK);
    assert_status(hf_tx_parts_begin(client, &item, &part_of, 1, on_tx, &called, &error), HF_OK);
    POLL_UNTIL(client, called.times == 1);
    assert_status(called.status, HF_OK);

    assert_status(hf_receive(client, &receive, &messages, &error), HF_OK);
    assert_int_equal(messages->count, 1);
    assert_int_equal(hf_message_part_of(messages, 0).bundle.len, part_of.bundle.len);
    assert_true(hf_message_is_last_try(messages, 0));
    cancel.id = messages->items[0].id;
    hf_messages_free(messages);

    assert_status(hf_change(client, queue, &cancel, NULL, &error), HF_OK);
    assert_status(hf_heartbeat(client, session, NULL, 0, 0, 0, &heartbeat, &error), HF_OK);
    assert_int_equal(heartbeat->lost_count, 1);
    assert_int_equal(hf_heartbeat_gone(heartbeat, 0), HF_GONE_CANCELLED);
    hf_heartbeat_free(heartbeat);
    hf_client_close(client);
}

struct import {
    struct seen seen; /* It comes first, because the callbacks of options_of get this struct. */
    char resumed_at[16];
    int saved;
};

static enum hf_outcome on_import(void *ctx, struct hf_consumer *consumer, const struct hf_message *m)
{
    struct import *import = ctx;
    const struct hf_bytes checkpoint = hf_consumer_checkpoint(consumer);

    snprintf(import->resumed_at, sizeof import->resumed_at, "%.*s", (int)checkpoint.len,
             checkpoint.data != NULL ? (const char *)checkpoint.data : "");
    return on_message(ctx, consumer, m);
}

static void on_saved(void *ctx, const struct hf_error *error)
{
    assert_status(error->status, HF_OK);
    ((struct import *)ctx)->saved++;
}

static void a_job_resumes_at_its_checkpoint_after_the_pause_of_its_group(void **state)
{
    struct hf_client *client = client_of(*state);
    struct import import = {.seen.answer = HF_OUTCOME_LATER};
    struct hf_consumer_options options = options_of(&import.seen, 1);
    const struct hf_send_entry entry = {.body = hf_text("0"), .group = hf_text("customer")};
    const struct hf_receive receive = {.queues = (const char *[]){"resumed"}, .queue_count = 1};
    const struct hf_bytes receipt = last_of(&import.seen);
    struct hf_send_result sent;
    struct hf_consumer *consumer;
    struct hf_messages *messages;
    struct hf_error error;

    options.on_message = on_import;
    assert_status(hf_queue_create(client, "resumed", NULL, 0, NULL, &error), HF_OK);
    assert_status(hf_send_batch(client, "resumed", &entry, 1, &sent, &error), HF_OK);
    assert_status(hf_consumer_open(client, "resumed", &options, &consumer, &error), HF_OK);
    POLL_UNTIL(client, import.seen.begun[0] == 1);
    assert_status(hf_consumer_save_checkpoint(consumer, receipt, hf_text("row 7"), on_saved, &import),
                  HF_OK);
    assert_status(hf_consumer_save_checkpoint(consumer, receipt, hf_text("row 8"), on_saved, &import),
                  HF_E_IN_USE);
    POLL_UNTIL(client, import.saved == 1);
    assert_status(hf_consumer_pause_group(consumer, receipt, 3600000), HF_OK);
    POLL_UNTIL(client, import.seen.total_ended == 1);
    assert_status(hf_queue_resume_group(client, "resumed", "customer", &error), HF_OK);
    POLL_UNTIL(client, import.seen.begun[0] == 2);
    assert_string_equal(import.resumed_at, "row 7");
    assert_status(hf_consumer_stop(consumer), HF_OK);
    assert_status(hf_consumer_settle(consumer, receipt, HF_OUTCOME_RELEASE, NULL), HF_OK);
    assert_status(hf_consumer_close(consumer, PATIENCE_MS), HF_OK);
    assert_status(hf_receive(client, &receive, &messages, &error), HF_OK);
    assert_int_equal(messages->count, 1);
    assert_int_equal(hf_message_checkpoint(messages, 0).len, strlen("row 7"));
    hf_messages_free(messages);
    hf_client_close(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_consumer_outlives_its_leaders),
        cluster_unit_test(a_lease_is_kept_while_the_work_lasts),
        cluster_unit_test(a_lost_lease_is_told),
        cluster_unit_test(a_listener_may_settle_by_itself),
        cluster_unit_test(after_give_up_a_message_comes_back),
        cluster_unit_test(credit_bounds_what_is_leased),
        cluster_unit_test(closing_gives_back_what_was_not_begun),
        cluster_unit_test(closing_waits_for_the_work),
        cluster_unit_test(closing_releases_what_is_not_done_in_time),
        cluster_unit_test(a_consumer_is_told_that_its_queue_is_deleted),
        cluster_unit_test(groups_keep_their_order),
        cluster_unit_test(bad_variables_are_refused),
        cluster_unit_test(a_receipt_ends_its_delivery_in_each_way),
        cluster_unit_test(a_transaction_calls_back),
        cluster_unit_test(a_heartbeat_calls_back),
        cluster_unit_test(a_part_is_told_of_its_last_try_and_its_cancel),
        cluster_unit_test(a_job_resumes_at_its_checkpoint_after_the_pause_of_its_group),
        cluster_unit_test(a_node_tells_of_itself),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
