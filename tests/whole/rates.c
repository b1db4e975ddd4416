/* rates.c: see rates.h. */
#include "tests/whole/rates.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"

#include "proto/check.h"
#include "proto/limits.h"
#include "proto/status.h"
#include "tests/lib/probe.h"
#include "tests/lib/rate_promise.h"

#include <inttypes.h>
#include <stdio.h>

#define RECEIVERS    3
#define MESSAGES_MAX 6000u
#define HOUR_MS      3600000

struct plan {
    const char *queue;
    const char *more; /* attributes */
    const char *limit;
    int64_t rate, burst;
    uint32_t messages;
    bool grouped;
    bool acks; /* the next delivery waits for that */
};

static const struct plan plans[] = {
    {"slow", "", "rate", 3, 1, 20, false, false},
    {"bursts", "", "rate", 70, 10, 200, false, false},
    {"fast", "", "rate", 1000, 1, 2000, false, false},
    {"faster", "", "rate", 5000, 1, MESSAGES_MAX, false, false},
    {"single", "single_active_consumer=true", "rate", 20, 1, 60, false, true},
    {"group", "fair=group", "group_rate", 20, 1, 60, true, true},
};

static struct scene {
    struct cluster *cluster;
    struct verdict *verdict;
    struct caller caller;
    const struct plan *plan;
    int64_t stamps_ms[MESSAGES_MAX];
    size_t count;
} scene;

static void expect(bool holds, const char *queue, const char *what, int64_t figure)
{
    if (!holds) {
        violation(scene.verdict, "queue %s: %s (%" PRId64 ")", queue, what, figure);
    }
}

static uint64_t log_index(void)
{
    return machine_applied(raftlog_machine(host_log(host_leader())));
}

static void fill(const char *queue, const char *attributes, uint32_t count,
                 bool grouped)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    struct answer a = {0};

    CHECK(queue_create(&scene.caller, queue, attributes) == HF_OK);
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("m")};
        entries[i].group = grouped ? slice_text("g") : entries[i].group;
    }
    while (count > 0) {
        uint32_t now = count < LIMIT_BATCH ? count : LIMIT_BATCH;

        CHECK(queue_send_batch(&scene.caller, queue, entries, now, &a) == HF_OK);
        count -= now;
    }
    answer_done(&a);
}

static void receive_all(void *ctx)
{
    bool acks = scene.plan->acks;
    struct answer a = {0};
    struct caller k;

    (void)ctx;
    cluster_caller(scene.cluster, &k, "rates");
    while (queue_receive(&k, scene.plan->queue, LIMIT_BATCH, 5000, HOUR_MS, &a) ==
               HF_OK &&
           a.reply.receive.count > 0) {
        for (uint32_t i = 0; i < a.reply.receive.count; i++) {
            CHECK(scene.count < MESSAGES_MAX);
            scene.stamps_ms[scene.count++] = a.reply.stamp.cluster_ms;
        }
        CHECK(!acks || queue_ack_all(&k, scene.plan->queue, &a) == HF_OK);
    }
    answer_done(&a);
    caller_done(&k);
}

static void rate_is_reached(const struct plan *p)
{
    struct task *tasks[RECEIVERS];
    char attributes[128];
    int64_t excess;
    int64_t span_ms;

    (void)snprintf(attributes, sizeof attributes,
                   "%s=%" PRId64 " rate_burst=%" PRId64 " %s", p->limit, p->rate,
                   p->burst, p->more);
    fill(p->queue, attributes, p->messages, p->grouped);
    scene.plan = p;
    scene.count = 0;
    for (int i = 0; i < RECEIVERS; i++) {
        tasks[i] = task_start(receive_all, NULL);
    }
    for (int i = 0; i < RECEIVERS; i++) {
        while (!task_ended(tasks[i])) {
            probe_pause(100);
        }
    }
    if (scene.count != p->messages) {
        expect(false, p->queue, "not all messages were delivered",
               (int64_t)scene.count);
        return;
    }
    span_ms = probe_percentile(scene.stamps_ms, scene.count, 100) - scene.stamps_ms[0];
    excess = rate_promise_excess(scene.stamps_ms, scene.count, p->rate, 1000, p->burst);
    expect(excess == 0, p->queue, "a span has too many deliveries", excess);
    expect(span_ms * p->rate * 95 <= (p->messages - p->burst) * 1000 * 100, p->queue,
           "less than 95 % of the rate, in ms", span_ms);
}

/* The events of the whole simulation while a receive waits in vain. */
static uint64_t events_of_a_wait(const char *queue)
{
    uint64_t before = clockwork_events();

    expect(!queue_take(&scene.caller, queue, 10000, HOUR_MS).any, queue,
           "it came early", 0);
    return clockwork_events() - before;
}

/* One a minute, across a change of leader. */
static void waiting_is_free(const char *queue, const char *attributes, int64_t late_ms)
{
    unsigned leader = host_leader();
    struct taken first;
    struct taken t;
    uint64_t index;
    uint64_t idle;

    fill(queue, attributes, 0, false);
    idle = events_of_a_wait(queue);
    fill(queue, attributes, 2, true);
    first = queue_take(&scene.caller, queue, 0, HOUR_MS);
    CHECK(first.any && queue_ack(&scene.caller, queue, first.receipt).status == HF_OK);
    index = log_index();
    expect(events_of_a_wait(queue) < idle + idle / 4 + 100, queue, "the leader spins",
           (int64_t)idle);
    expect(!queue_take(&scene.caller, queue, 0, HOUR_MS).any, queue, "it came early",
           0);
    expect(log_index() == index, queue, "the log grew", (int64_t)(log_index() - index));
    host_kill(leader, false);
    probe_pause(2000);
    host_start(leader);
    for (int i = 0; i < 5; i++) {
        t = queue_take(&scene.caller, queue, 20000, HOUR_MS);
        if (t.any) {
            break;
        }
    }
    t.cluster_ms -= first.cluster_ms + 60000 - 20;
    expect(t.any && t.cluster_ms >= 0 && t.cluster_ms <= late_ms, queue,
           "the next delivery was not on time", t.cluster_ms);
}

void rates_conduct(struct cluster *c, struct verdict *v, int64_t late_ms)
{
    scene.cluster = c;
    scene.verdict = v;
    cluster_caller(c, &scene.caller, "rates");
    waiting_is_free("minute", "rate=1 rate_period=60000", late_ms);
    probe_pause(600000); /* the chores of that queue are done */
    waiting_is_free("group-minute", "group_rate=1 rate_period=60000", late_ms);
    for (size_t i = 0; i < sizeof plans / sizeof plans[0]; i++) {
        rate_is_reached(&plans[i]);
    }
    caller_done(&scene.caller);
}
