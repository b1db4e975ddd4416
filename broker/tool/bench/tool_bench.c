/* tool_bench.c: the scenarios of bench.
 *
 * Each makes a queue of its own, runs the threads of tool_load over it, prints the
 * result, and deletes the queue. Latencies are in microseconds; lateness in
 * milliseconds of the cluster's clock: the cluster time of the answer that brought the
 * message, less the due time the cluster gave it, so that no clock of this machine
 * matters.
 */
#include "broker/base/heap.h"
#include "broker/tool/bench/tool_bench.h"

#include "broker/tool/tool_commands.h"
#include "broker/tool/bench/tool_queue_set.h"
#include "broker/tool/bench/tool_summary.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define THREADS_MAX     32
#define QUEUES_MAX      100000
#define DRAIN_MS        30000 /* for what is left in the queue when the time is over */
#define DELAY_MAX_MS    5000
#define SAMEDUE_SPARE   3000 /* between the last send and the due time */
#define SAMEDUE_RATE    10   /* messages a millisecond that a drain is waited for */
#define RELEASE_LOOK_MS 10
#define SWEEP_LOOK_MS   50
#define SWEEP_RATE      100 /* messages a millisecond that a sweep is waited for */

static void sleep_ms(int64_t ms)
{
    struct timespec pause = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    nanosleep(&pause, NULL);
}

void bench_name_queue(char *name, size_t size, const char *suffix)
{
    snprintf(name, size, "bench-%ld-%" PRId64 "%s", (long)getpid(), load_now_us(),
             suffix);
}

static bool make_queue(struct bench *b, char *name, size_t size, const char *suffix)
{
    struct hf_client *client = tool_client(b->t);
    struct hf_error error;

    bench_name_queue(name, size, suffix);
    if (client == NULL) {
        return false;
    }
    if (queue_set_create_one(client, name, (size_t)b->size, &error) != HF_OK) {
        (void)tool_refused(b->t, name, &error);
        return false;
    }
    return true;
}

/* The cluster removes the messages of a deleted queue in the background, and the next run
 * would pay for that. Wait until the log rests; where others work it never does. */
void bench_await_sweep(struct hf_client *client, uint64_t limit_ms)
{
    struct hf_stamp before = {0, 0, 0};
    struct hf_stamp now;

    for (uint64_t ms = 0; ms < limit_ms; ms += SWEEP_LOOK_MS) {
        if (hf_ping(client, NULL) != HF_OK) {
            return;
        }
        hf_last_stamp(client, &now);
        if (now.index == before.index) {
            return;
        }
        before = now;
        sleep_ms(SWEEP_LOOK_MS);
    }
}

static void drop_queue(struct bench *b, const char *name)
{
    struct hf_error error;
    uint64_t messages;

    if (hf_queue_delete(tool_client(b->t), name, 1, &messages, &error) != HF_OK) {
        (void)tool_refused(b->t, name, &error);
        return;
    }
    bench_await_sweep(tool_client(b->t), messages / SWEEP_RATE);
}

/* Until everything sent is acked, or the time for that is over. */
static bool drained(struct load *load)
{
    int64_t end_us = load_now_us() + DRAIN_MS * 1000ll;

    while (load_now_us() < end_us) {
        /* Read `sending` first: once it is 0, `sent` is final. */
        if (atomic_load(&load->sending) == 0 &&
            atomic_load(&load->acked) >= atomic_load(&load->sent)) {
            return true;
        }
        sleep_ms(5);
    }
    return false;
}

/* The nodes' own view, if --http says where. */
bool bench_look_at_nodes(struct bench *b, struct scrape *looks)
{
    const char *address;
    char why[400];

    for (unsigned n = 0; (address = tool_flag_at(b->t, "http", n)) != NULL; n++) {
        if (n == NODES_MAX || !scrape_read(address, b->t->token, &looks[n], why, sizeof why)) {
            (void)tool_failed(b->t, n == NODES_MAX ? "too many --http flags" : why,
                              "pass each node's http-listen address to --http");
            return false;
        }
    }
    return true;
}

/* ---- printing ---- */

void bench_print_result(const struct bench *b, json_t *result)
{
    if (b->t->json || !isatty(STDOUT_FILENO)) {
        tool_print(result);
        return;
    }
    summary_print(stdout, result);
    json_decref(result);
}

void bench_put_rate(json_t *object, const char *name, uint64_t count, int64_t took_us)
{
    double rate = took_us > 0 ? (double)count * 1e6 / (double)took_us : 0;

    json_object_set_new(object, name, json_real(round(rate)));
}

json_t *bench_begin_result(const struct bench *b, int64_t took_us)
{
    return json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I}", "scenario", b->scenario,
                     "producers", (json_int_t)b->producers, "consumers",
                     (json_int_t)b->consumers, "size", (json_int_t)b->size, "batch",
                     (json_int_t)b->batch, "inflight", (json_int_t)b->inflight, "ms",
                     (json_int_t)(took_us / 1000));
}

static void put_shape(json_t *object, const struct bench *b)
{
    const char *const names[] = {"connections", "queues", "groups", "window", "receive", "slots"};
    const int64_t values[] = {b->connections, b->queues, b->groups, b->window,
                              b->receive, b->slots};

    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        if (values[i] > 0) {
            json_object_set_new(object, names[i], json_integer(values[i]));
        }
    }
}

/* What a message cost the nodes of --http together. */
static void put_costs(json_t *object, struct bench *b)
{
    double sent = (double)atomic_load(&b->load.sent);
    struct scrape after[NODES_MAX];
    double cpu_us = 0;
    double bytes = 0;
    double syncs = 0;

    if (tool_flag(b->t, "http") == NULL || sent == 0 ||
        !bench_look_at_nodes(b, after)) {
        return;
    }
    for (unsigned n = 0; tool_flag_at(b->t, "http", n) != NULL; n++) {
        if (after[n].cpu_us < b->nodes[n].cpu_us) {
            return; /* The node was started again. */
        }
        cpu_us += (double)(after[n].cpu_us - b->nodes[n].cpu_us);
        bytes += (double)(after[n].written_bytes - b->nodes[n].written_bytes);
        syncs += (double)(after[n].log_writes - b->nodes[n].log_writes);
    }
    json_object_set_new(object, "per_message",
                        json_pack("{s:f, s:f, s:f}", "cpu_us", cpu_us / sent,
                                  "disk_bytes", round(bytes / sent), "log_syncs",
                                  syncs / sent));
}

void bench_put_counts(json_t *object, struct bench *b)
{
    struct load *load = &b->load;

    put_costs(object, b);
    json_object_set_new(object, "sent",
                        json_integer((json_int_t)atomic_load(&load->sent)));
    json_object_set_new(object, "received",
                        json_integer((json_int_t)atomic_load(&load->received)));
    json_object_set_new(object, "acked",
                        json_integer((json_int_t)atomic_load(&load->acked)));
    json_object_set_new(object, "duplicates",
                        json_integer((json_int_t)atomic_load(&load->duplicates)));
    json_object_set_new(object, "errors",
                        json_integer((json_int_t)atomic_load(&load->errors)));
    if (load->first_error[0] != '\0') {
        json_object_set_new(object, "first_error", json_string(load->first_error));
    }
}

static int exit_code(struct load *load)
{
    return atomic_load(&load->errors) == 0 ? TOOL_DONE : TOOL_REFUSED;
}

/* ---- latency, send, ceiling ---- */

static int run_send(struct bench *b)
{
    struct load *load = &b->load;
    int64_t began_us = load_now_us();
    int64_t took_us;
    json_t *result;

    if (load_start_producers(load, (unsigned)b->producers)) {
        sleep_ms(b->duration_ms);
    }
    atomic_store(&load->stop_sending, true);
    load_join(load);
    took_us = load_now_us() - began_us;
    result = bench_begin_result(b, took_us);
    bench_put_rate(result, "send_rate", atomic_load(&load->sent), took_us);
    json_object_set_new(result, "latency_us", tool_histogram_json(&load->send_us));
    bench_put_counts(result, b);
    bench_print_result(b, result);
    return exit_code(load);
}

/* ---- lifecycle, backlog ---- */

static int64_t fill_backlog(struct bench *b)
{
    struct load *load = &b->load;
    int64_t began_us = load_now_us();

    load->limit = (uint64_t)b->count;
    load->ahead = 0;
    (void)load_start_producers(load, (unsigned)b->producers); /* errors are counted */
    load_join(load);
    load->limit = 0;
    memset(&load->send_us, 0, sizeof load->send_us);
    return load_now_us() - began_us;
}

int bench_finish_lifecycle(struct bench *b, int64_t began_us)
{
    struct load *load = &b->load;
    bool backlog = strcmp(b->scenario, "backlog") == 0;
    int64_t took_us = load_now_us() - began_us;
    uint64_t acked = atomic_load(&load->acked);
    uint64_t sent = atomic_load(&load->sent) - b->backlog;
    int64_t drain_us;
    bool empty = true;
    json_t *result;

    atomic_store(&load->stop_sending, true);
    if (!backlog) {
        empty = drained(load);
    }
    drain_us = load_now_us() - began_us - took_us;
    atomic_store(&load->stop_receiving, true);
    load_join(load);
    result = bench_begin_result(b, took_us);
    put_shape(result, b);
    bench_put_rate(result, "rate", acked, took_us);
    bench_put_rate(result, "byte_rate", acked * load->size, took_us);
    bench_put_rate(result, "send_rate", sent, took_us);
    if (backlog) {
        json_object_set_new(result, "backlog", json_integer((json_int_t)b->backlog));
        bench_put_rate(result, "fill_rate", b->backlog, b->fill_us);
    } else {
        json_object_set_new(result, "drained", json_boolean(empty));
        json_object_set_new(result, "drain_ms", json_integer(drain_us / 1000));
        json_object_set_new(result, "end_to_end_us",
                            tool_histogram_json(&load->whole_us));
    }
    if (b->connections > 0) {
        json_object_set_new(result, "round_trip_us",
                            tool_histogram_json(&load->round_trip_us));
    }
    json_object_set_new(result, "send_us", tool_histogram_json(&load->send_us));
    json_object_set_new(result, "receive_us", tool_histogram_json(&load->receive_us));
    json_object_set_new(result, "ack_us", tool_histogram_json(&load->ack_us));
    bench_put_counts(result, b);
    bench_print_result(b, result);
    return empty ? exit_code(load) : TOOL_REFUSED;
}

static int run_lifecycle(struct bench *b, bool backlog)
{
    struct load *load = &b->load;
    int64_t began_us;

    if (backlog) {
        b->fill_us = fill_backlog(b);
        b->backlog = atomic_load(&load->sent);
    }
    /* The rate is to be the cluster's, not that of a queue growing without end. */
    if (b->window > 0) {
        load->window = (uint64_t)b->window;
    } else {
        load->ahead =
            b->backlog + 4 * (uint64_t)(b->producers * b->batch * b->inflight);
    }
    began_us = load_now_us();
    if (load_start_consumers(load, (unsigned)b->consumers) &&
        load_start_producers(load, (unsigned)b->producers)) {
        sleep_ms(b->duration_ms);
    }
    return bench_finish_lifecycle(b, began_us);
}

/* ---- delayed ---- */

struct lateness {
    struct tool_histogram late_ms;
    uint64_t early;
    uint64_t early_here; /* by this machine's clock, which may run at another pace */
    uint64_t missing;
};

static void judge(const struct load *load, struct lateness *out)
{
    memset(out, 0, sizeof *out);
    for (uint64_t i = 0; i < load->limit; i++) {
        const struct load_sight *s = &load->sights[i];

        out->early_here += s->seen_us != 0 && s->seen_us < s->due_us;
        if (s->seen_ms == 0 || s->due_ms == 0) {
            out->missing++;
        } else if (s->seen_ms < s->due_ms) {
            out->early++;
        } else {
            tool_histogram_add(&out->late_ms, s->seen_ms - s->due_ms);
        }
    }
}

static int run_delayed(struct bench *b)
{
    struct load *load = &b->load;
    struct lateness *late = calloc(1, sizeof *late);
    int64_t began_us = load_now_us();
    json_t *result;
    int code;

    load->limit = (uint64_t)b->count;
    load->delay_max_ms = DELAY_MAX_MS;
    load->sights = calloc(load->limit, sizeof *load->sights);
    if (late == NULL || load->sights == NULL) {
        free(late);
        free(load->sights);
        return tool_failed(b->t, "out of memory", "use a smaller --count");
    }
    if (load_start_consumers(load, (unsigned)b->consumers) &&
        load_start_producers(load, (unsigned)b->producers)) {
        int64_t end_us = load_now_us() + (DELAY_MAX_MS + DRAIN_MS) * 1000ll;

        while (atomic_load(&load->acked) + atomic_load(&load->errors) < load->limit &&
               load_now_us() < end_us) {
            sleep_ms(10);
        }
    }
    atomic_store(&load->stop_sending, true);
    atomic_store(&load->stop_receiving, true);
    load_join(load);
    judge(load, late);
    result = bench_begin_result(b, load_now_us() - began_us);
    json_object_set_new(result, "early", json_integer((json_int_t)late->early));
    json_object_set_new(result, "early_by_own_clock",
                        json_integer((json_int_t)late->early_here));
    json_object_set_new(result, "missing", json_integer((json_int_t)late->missing));
    json_object_set_new(result, "late_ms", tool_histogram_json(&late->late_ms));
    bench_put_counts(result, b);
    bench_print_result(b, result);
    code = late->early == 0 && late->missing == 0 ? exit_code(load) : TOOL_REFUSED;
    free(load->sights);
    free(late);
    return code;
}

/* ---- samedue ---- */

/* One message's whole life after another in a queue of its own, to see what the rest
 * does to others. */
struct probe {
    struct bench *b;
    char queue[64];
    atomic_bool stop;
    atomic_bool due;               /* the big release has begun */
    struct tool_histogram calm_us; /* send + receive + ack of one message */
    struct tool_histogram busy_us;
    uint64_t errors;
    struct hf_client *client;
};

static bool one_life(struct probe *p)
{
    const char *queues[1] = {p->queue};
    struct hf_receive receive = {
        .queues = queues, .queue_count = 1, .max = 1, .wait_ms = 5000};
    struct hf_messages *messages;
    bool ok;

    if (hf_send(p->client, p->queue, "probe", 5, NULL, NULL) != HF_OK ||
        hf_receive(p->client, &receive, &messages, NULL) != HF_OK) {
        return false;
    }
    ok = messages->count == 1 &&
         hf_ack(p->client, p->queue, messages->items[0].receipt, NULL, NULL) == HF_OK;
    hf_messages_free(messages);
    return ok;
}

static void *run_probe(void *arg)
{
    struct probe *p = arg;

    while (!atomic_load(&p->stop)) {
        int64_t began_us = load_now_us();
        bool busy = atomic_load(&p->due);

        if (!one_life(p)) {
            p->errors++;
        }
        tool_histogram_add(busy ? &p->busy_us : &p->calm_us, load_now_us() - began_us);
    }
    return NULL;
}

/* The cluster's time now: that of an answer it just gave. */
static int64_t cluster_now(struct bench *b)
{
    struct hf_client *client = tool_client(b->t);
    struct hf_stamp stamp = {0, 0, 0};

    if (hf_noop(client, NULL, 0, NULL) == HF_OK) {
        hf_last_stamp(client, &stamp);
    }
    return stamp.cluster_ms;
}

/* Until none of them is scheduled any more. */
static bool released(struct bench *b)
{
    struct hf_queues *queues;
    bool all;

    if (hf_stats(tool_client(b->t), b->load.queue, NULL, 1, &queues, NULL) != HF_OK) {
        return false;
    }
    all = queues->count == 1 && queues->items[0].scheduled == 0;
    hf_queues_free(queues);
    return all;
}

/* What the release of the many showed. */
struct samedue {
    int64_t sent_us;     /* how long sending took */
    int64_t released_us; /* from the due time until none was scheduled */
    int64_t took_us;     /* until the last was acked */
    bool looked;
    struct scrape before[NODES_MAX];
    struct scrape after[NODES_MAX];
};

static void release(struct bench *b, struct probe *p, struct samedue *d)
{
    struct load *load = &b->load;
    int64_t due_us;
    int64_t end_us;

    while (cluster_now(b) < load->deliver_at_ms &&
           !atomic_load(&load->stop_receiving)) {
        sleep_ms(1);
    }
    due_us = load_now_us();
    end_us = due_us + (DRAIN_MS + b->count / SAMEDUE_RATE) * 1000;
    atomic_store(&p->due, true);
    while (!released(b) && load_now_us() < end_us) {
        sleep_ms(RELEASE_LOOK_MS);
    }
    d->released_us = load_now_us() - due_us;
    while (!drained(load) && load_now_us() < end_us) {
    } /* what is missing shows in the counts */
    d->took_us = load_now_us() - due_us;
}

static void fire(struct bench *b, struct probe *p, struct samedue *d)
{
    struct load *load = &b->load;
    int64_t began_us = load_now_us();

    /* 20,000 a second is slow; when it is slower still, the rest is due when it is
     * sent, and "sent_in_time" says so. */
    load->deliver_at_ms = cluster_now(b) + b->count / 20 + SAMEDUE_SPARE;
    (void)load_start_producers(load, (unsigned)b->producers); /* errors are counted */
    load_join(load);
    d->sent_us = load_now_us() - began_us;
    if (!load_start_consumers(load, (unsigned)b->consumers)) {
        atomic_store(&load->stop_receiving, true);
    }
    d->looked = bench_look_at_nodes(b, d->before);
    release(b, p, d);
    d->looked = d->looked && bench_look_at_nodes(b, d->after);
    atomic_store(&p->stop, true);
    atomic_store(&load->stop_receiving, true);
    load_join(load);
}

static json_t *nodes_json(struct bench *b, const struct samedue *d)
{
    json_t *list = json_array();
    const char *address;

    for (unsigned n = 0; (address = tool_flag_at(b->t, "http", n)) != NULL; n++) {
        const struct scrape *before = &d->before[n];
        const struct scrape *after = &d->after[n];

        json_array_append_new(
            list, json_pack("{s:s, s:I, s:o, s:o}", "http", address, "terms_served",
                            (json_int_t)(after->terms_served - before->terms_served),
                            "loop_turn", scrape_between(&before->turn, &after->turn),
                            "loop_turn_cpu",
                            scrape_between(&before->turn_cpu, &after->turn_cpu)));
    }
    return list;
}

static int print_samedue(struct bench *b, struct probe *p, const struct samedue *d)
{
    struct load *load = &b->load;
    struct lateness *late = calloc(1, sizeof *late);
    json_t *result = bench_begin_result(b, d->sent_us + d->took_us);
    bool whole;

    if (late == NULL) {
        json_decref(result);
        return tool_failed(b->t, "out of memory", "use a smaller --count");
    }
    judge(load, late);
    bench_put_rate(result, "send_rate", atomic_load(&load->sent), d->sent_us);
    json_object_set_new(
        result, "sent_in_time",
        json_boolean(d->sent_us / 1000 < b->count / 20 + SAMEDUE_SPARE));
    json_object_set_new(result, "released_ms",
                        json_integer((json_int_t)(d->released_us / 1000)));
    bench_put_rate(result, "release_rate", atomic_load(&load->sent), d->released_us);
    bench_put_rate(result, "ack_rate", atomic_load(&load->acked), d->took_us);
    json_object_set_new(result, "early", json_integer((json_int_t)late->early));
    json_object_set_new(result, "missing", json_integer((json_int_t)late->missing));
    if (b->consumers == 1) {
        json_object_set_new(result, "out_of_order",
                            json_integer((json_int_t)atomic_load(&load->out_of_order)));
    }
    json_object_set_new(result, "late_ms", tool_histogram_json(&late->late_ms));
    json_object_set_new(result, "other_queue_calm_us",
                        tool_histogram_json(&p->calm_us));
    json_object_set_new(result, "other_queue_during_us",
                        tool_histogram_json(&p->busy_us));
    json_object_set_new(result, "other_queue_errors",
                        json_integer((json_int_t)p->errors));
    if (d->looked && tool_flag(b->t, "http") != NULL) {
        json_object_set_new(result, "nodes", nodes_json(b, d));
    }
    bench_put_counts(result, b);
    bench_print_result(b, result);
    whole = late->early == 0 && late->missing == 0 && p->errors == 0 && d->looked &&
            (b->consumers != 1 || atomic_load(&load->out_of_order) == 0);
    free(late);
    return whole ? exit_code(load) : TOOL_REFUSED;
}

static int run_samedue(struct bench *b)
{
    struct load *load = &b->load;
    struct probe *p = calloc(1, sizeof *p);
    struct samedue *d = calloc(1, sizeof *d);
    struct hf_options options;
    struct hf_error error;
    pthread_t thread;
    int code = TOOL_REFUSED;

    load->limit = (uint64_t)b->count;
    load->sights = calloc(load->limit, sizeof *load->sights);
    if (p == NULL || d == NULL || load->sights == NULL) {
        code = tool_failed(b->t, "out of memory", "use a smaller --count");
        goto done;
    }
    p->b = b;
    hf_options_init(&options);
    if (tool_open_client(b->t, &options, &p->client, &error) != HF_OK ||
        !make_queue(b, p->queue, sizeof p->queue, "-probe")) {
        goto done;
    }
    if (pthread_create(&thread, NULL, run_probe, p) == 0) {
        fire(b, p, d);
        (void)pthread_join(thread, NULL); /* it is ours and joinable */
        code = print_samedue(b, p, d);
    }
    drop_queue(b, p->queue);
done:
    if (p != NULL) {
        hf_client_close(p->client);
    }
    free(load->sights);
    free(p);
    free(d);
    return code;
}

/* ---- timers ---- */

#define TIMER_SUBSCRIBERS 10u

/* What the routing of many timers showed. The topic has the name of the load's queue. */
struct timers {
    uint64_t held;   /* just before they were due */
    uint64_t early;  /* routed by then */
    uint64_t routed; /* in the end */
    int64_t routed_us;
};

static int publish_timers(struct bench *b, int64_t due_ms, struct hf_error *error)
{
    struct hf_send_entry *entries = calloc((size_t)b->batch, sizeof *entries);
    struct hf_publish_result *results = calloc((size_t)b->batch, sizeof *results);
    void *body = calloc(1, (size_t)b->size);
    int rc = entries != NULL && results != NULL && body != NULL ? HF_OK : HF_E_MEMORY_LOW;

    *error = (struct hf_error){.status = rc};
    for (int64_t i = 0; rc == HF_OK && i < b->batch; i++) {
        entries[i] = (struct hf_send_entry){.body = hf_data(body, (size_t)b->size),
                                            .has_deliver_at = 1,
                                            .deliver_at_ms = due_ms};
    }
    for (int64_t left = b->count; rc == HF_OK && left > 0; left -= b->batch) {
        rc = hf_publish_when_due(tool_client(b->t), b->load.queue, entries,
                                 (size_t)(left < b->batch ? left : b->batch), results, error);
    }
    free(entries);
    free(results);
    free(body);
    return rc;
}

static int watch_timers(struct bench *b, struct probe *p, int64_t due_ms, struct timers *out,
                        struct hf_error *error)
{
    struct hf_topic_held held = {.scheduled = 1};
    int64_t due_us = load_now_us();

    while (held.scheduled > 0 &&
           load_now_us() < due_us + (DRAIN_MS + b->count) * 1000) {
        struct hf_topics *shown;
        struct hf_stamp stamp;
        int rc = hf_topic_show(tool_client(b->t), b->load.queue, &shown, error);

        if (rc != HF_OK) {
            return rc;
        }
        hf_topic_held(shown, 0, &held);
        out->routed = shown->items->published;
        hf_topics_free(shown);
        hf_last_stamp(tool_client(b->t), &stamp);
        if (stamp.cluster_ms < due_ms) {
            out->held = held.scheduled;
            out->early = out->routed;
            due_us = load_now_us();
        }
        atomic_store(&p->due, stamp.cluster_ms >= due_ms - RELEASE_LOOK_MS);
        sleep_ms(RELEASE_LOOK_MS);
    }
    out->routed_us = load_now_us() - due_us;
    return HF_OK;
}

static int measure_timers(struct bench *b, struct probe *p)
{
    int64_t due_ms = cluster_now(b) + b->count / 20 + SAMEDUE_SPARE;
    struct timers seen = {0};
    struct hf_error error;
    pthread_t thread;
    json_t *result;
    int rc = publish_timers(b, due_ms, &error);

    if (rc != HF_OK) {
        return tool_refused(b->t, b->load.queue, &error);
    }
    if (pthread_create(&thread, NULL, run_probe, p) != 0) {
        return tool_failed(b->t, "cannot start a thread", "try again");
    }
    rc = watch_timers(b, p, due_ms, &seen, &error);
    atomic_store(&p->stop, true);
    (void)pthread_join(thread, NULL); /* it is ours and joinable */
    if (rc != HF_OK) {
        return tool_refused(b->t, b->load.queue, &error);
    }
    result = json_pack("{s:s, s:i, s:I, s:I, s:I, s:I, s:o, s:o, s:I}", "scenario", b->scenario,
                       "subscribers", TIMER_SUBSCRIBERS, "held", (json_int_t)seen.held, "early",
                       (json_int_t)seen.early, "routed", (json_int_t)seen.routed, "routed_ms",
                       (json_int_t)(seen.routed_us / 1000), "other_queue_calm_us",
                       tool_histogram_json(&p->calm_us), "other_queue_during_us",
                       tool_histogram_json(&p->busy_us), "errors", (json_int_t)p->errors);
    bench_print_result(b, result);
    return seen.early == 0 && seen.routed == (uint64_t)b->count && p->errors == 0
               ? TOOL_DONE
               : TOOL_REFUSED;
}

/* The load's own queue is the one that the probe uses. */
static int run_timers(struct bench *b)
{
    struct hf_client *client = tool_client(b->t);
    const char *topic = b->load.queue;
    struct probe *p = calloc(1, sizeof *p);
    char queues[TIMER_SUBSCRIBERS][64];
    struct hf_options options;
    struct hf_error error;
    unsigned made = 0;
    int code = TOOL_REFUSED;
    int rc;

    if (p == NULL) {
        return tool_failed(b->t, "out of memory", "free some memory and try again");
    }
    memcpy(p->queue, b->load.queue, sizeof p->queue);
    hf_options_init(&options);
    rc = tool_open_client(b->t, &options, &p->client, &error);
    rc = rc == HF_OK ? hf_topic_create(client, topic, NULL, &error) : rc;
    while (rc == HF_OK && made < TIMER_SUBSCRIBERS &&
           make_queue(b, queues[made], sizeof queues[made], "-subscriber")) {
        rc = hf_topic_subscribe(client, topic, queues[made++], NULL, NULL, &error);
    }
    if (rc != HF_OK) {
        code = tool_refused(b->t, topic, &error);
    } else if (made == TIMER_SUBSCRIBERS) {
        code = measure_timers(b, p);
    }
    (void)hf_topic_delete(client, topic, 1, NULL); /* it may not have been created */
    while (made > 0) {
        drop_queue(b, queues[--made]);
    }
    hf_client_close(p->client);
    free(p);
    return code;
}

/* ---- choosing ---- */

struct scenario {
    const char *name;
    int64_t producers, consumers, batch, inflight, count;
};

static const struct scenario scenarios[] = {
    {"latency", 1, 0, 1, 1, 0},        {"send", 2, 0, 32, 16, 0},
    {"lifecycle", 2, 2, 32, 16, 0},    {"delayed", 1, 2, 32, 8, 10000},
    {"ceiling", 2, 0, 32, 16, 0},      {"backlog", 2, 2, 32, 16, 200000},
    {"samedue", 1, 1, 256, 4, 100000}, {"timers", 1, 0, 256, 1, 100000},
    {"roundtrip", 0, 0, 1, 64, 0},     {"schedule", 1, 0, 256, 4, 1000000},
    {NULL, 0, 0, 0, 0, 0},
};

/* --queues, --connections, --groups, --window and --receive. */
static int read_shape_flags(struct tool *t, struct bench *b)
{
    bool lifecycle = strcmp(b->scenario, "lifecycle") == 0;
    bool roundtrip = strcmp(b->scenario, "roundtrip") == 0;
    bool schedule = strcmp(b->scenario, "schedule") == 0;
    bool drain = tool_flag(t, "drain") != NULL;
    bool has;

    if ((drain && strcmp(b->scenario, "backlog") != 0) ||
        (!drain && tool_flag(t, "pause") != NULL)) {
        return tool_usage(t, "--drain needs the scenario backlog, and --pause needs --drain");
    }
    if (!schedule && (tool_flag(t, "spread") != NULL || tool_flag(t, "keys") != NULL ||
                      tool_flag(t, "topic") != NULL)) {
        return tool_usage(t, "--spread, --keys and --topic need the scenario schedule");
    }
    b->queues = roundtrip || schedule || drain ? 1 : 0;
    if (!tool_flag_number(t, "queues", 1, QUEUES_MAX, &has, &b->queues) ||
        !tool_flag_number(t, "groups", 1, 1000000, &has, &b->groups) ||
        !tool_flag_number(t, "window", 1, 10000000, &has, &b->window)) {
        return TOOL_USAGE;
    }
    if (b->window > 0 && b->window < b->batch && tool_flag(t, "batch") == NULL) {
        b->batch = b->window;
    }
    if (!lifecycle && tool_flag(t, "receive") != NULL) {
        return tool_usage(t, "--receive needs the scenario lifecycle");
    }
    if (tool_flag(t, "slots") != NULL && (!lifecycle || tool_flag(t, "receive") != NULL)) {
        return tool_usage(t, "--slots needs the scenario lifecycle, without --receive");
    }
    if (!tool_flag_number(t, "slots", 1, HF_BATCH_MAX, &has, &b->slots) ||
        !tool_flag_number(t, "receive", b->batch, HF_BATCH_MAX, &has, &b->receive)) {
        return TOOL_USAGE;
    }
    if (b->receive > b->batch * b->inflight) {
        return tool_usage(t, "--receive must be at most --batch times --inflight");
    }
    if (roundtrip) {
        return roundtrip_read_flags(b);
    }
    if ((b->queues > 0 && !drain && !schedule) || tool_flag(t, "connections") != NULL) {
        return tool_usage(t, "--queues and --connections need the scenario roundtrip; "
                             "schedule and --drain accept --queues");
    }
    if (!lifecycle && ((b->groups > 0 && !drain) || b->window > 0)) {
        return tool_usage(
            t, "--groups and --window need the scenario lifecycle or roundtrip");
    }
    if (b->window > 0 && b->load.rate > 0) {
        return tool_usage(t, "--window cannot be combined with --rate");
    }
    if (b->window > 0 && b->window < b->batch) {
        return tool_usage(t, "--window must be at least --batch");
    }
    return schedule ? schedule_read_flags(b) : TOOL_DONE;
}

static int read_flags(struct tool *t, struct bench *b)
{
    const struct scenario *s = scenarios;
    const char *name = tool_flag(t, "scenario");
    bool has;

    if (name == NULL) {
        name = tool_flag(t, "drain") != NULL ? "backlog"
               : tool_flag(t, "queues") != NULL || tool_flag(t, "connections") != NULL
                   ? "roundtrip"
                   : "lifecycle";
    }
    while (s->name != NULL && strcmp(s->name, name) != 0) {
        s++;
    }
    if (s->name == NULL) {
        return tool_usage(t, "unknown scenario '%s'", name);
    }
    b->scenario = s->name;
    b->producers = s->producers;
    b->consumers = s->consumers;
    b->batch = s->batch;
    b->inflight = s->inflight;
    b->count = s->count;
    b->size = 100;
    b->duration_ms = 10000;
    if (!tool_flag_number(t, "producers", 1, THREADS_MAX, &has, &b->producers) ||
        !tool_flag_number(t, "consumers", 1, THREADS_MAX, &has, &b->consumers) ||
        !tool_flag_bytes(t, "size", LIMIT_MESSAGE_BYTES, &b->size) ||
        !tool_flag_number(t, "batch", 1, HF_BATCH_MAX, &has, &b->batch) ||
        !tool_flag_number(t, "inflight", 1, LOAD_INFLIGHT_MAX, &has, &b->inflight) ||
        !tool_flag_number(t, "count", 1,
                          strcmp(name, "schedule") == 0 ? 1000000000 : 10000000, &has,
                          &b->count) ||
        !tool_flag_number(t, "rate", 1, 10000000, &has, &b->load.rate) ||
        !tool_flag_duration(t, "duration", &has, &b->duration_ms)) {
        return TOOL_USAGE;
    }
    if (b->load.rate > 0 && s->count > 0) {
        return tool_usage(t, "%s does not accept --rate: it sends all --count "
                             "messages at once", s->name);
    }
    if (b->duration_ms < 1 || b->duration_ms > 86400000) {
        return tool_usage(t, "--duration must be from 1ms to 24h");
    }
    if (tool_flag(t, "batch") == NULL && b->batch * b->size > LIMIT_BATCH_BYTES) {
        b->batch = b->size < LIMIT_BATCH_BYTES ? LIMIT_BATCH_BYTES / b->size : 1;
    }
    if (b->batch > 1 && b->batch * b->size > LIMIT_BATCH_BYTES) {
        return tool_usage(t, "--batch times --size exceeds the batch limit of 1 MiB");
    }
    if (b->size < (int64_t)LOAD_STAMP_BYTES && s->count > 0) {
        return tool_usage(t, "--size must be at least %u for %s", LOAD_STAMP_BYTES,
                          s->name);
    }
    return read_shape_flags(t, b);
}

static int run_scenario(struct bench *b)
{
    if (strcmp(b->scenario, "lifecycle") == 0) {
        return run_lifecycle(b, false);
    }
    if (strcmp(b->scenario, "backlog") == 0) {
        return run_lifecycle(b, true);
    }
    if (strcmp(b->scenario, "delayed") == 0) {
        return run_delayed(b);
    }
    if (strcmp(b->scenario, "samedue") == 0) {
        return run_samedue(b);
    }
    if (strcmp(b->scenario, "timers") == 0) {
        return run_timers(b);
    }
    b->load.noop = strcmp(b->scenario, "ceiling") == 0;
    return run_send(b);
}

int tool_bench(struct tool *t)
{
    struct bench *b = calloc(1, sizeof *b);
    int rc;

    if (b == NULL) {
        return tool_failed(t, "out of memory", "free some memory and try again");
    }
    heap_configure(); /* the load may share its processors with the nodes */
    b->t = t;
    rc = read_flags(t, b);
    if (rc == TOOL_DONE && !bench_look_at_nodes(b, b->nodes)) {
        rc = TOOL_REFUSED;
    }
    if (rc == TOOL_DONE && b->queues == 0) {
        rc = make_queue(b, b->load.queue, sizeof b->load.queue, "") ? TOOL_DONE
                                                                    : TOOL_UNREACHABLE;
    }
    if (rc == TOOL_DONE) {
        b->load.t = t;
        b->load.size = (unsigned)b->size;
        b->load.batch = (unsigned)b->batch;
        b->load.inflight = (unsigned)b->inflight;
        b->load.receive_max = (unsigned)b->receive;
        b->load.slots = (unsigned)b->slots;
        b->load.groups = (unsigned)b->groups;
        b->load.gather = tool_flag(t, "gather") != NULL;
        pthread_mutex_init(&b->load.lock, NULL);
        sem_init(&b->load.connected, 0, 0);
        sem_init(&b->load.begin, 0, 0);
        if (strcmp(b->scenario, "schedule") == 0) {
            rc = bench_on_queues(b, schedule_measure);
        } else if (b->queues > 0) {
            rc = bench_on_queues(b, b->connections > 0 ? roundtrip_measure : drain_measure);
        } else {
            rc = run_scenario(b);
            drop_queue(b, b->load.queue);
        }
        sem_destroy(&b->load.begin);
        sem_destroy(&b->load.connected);
        pthread_mutex_destroy(&b->load.lock);
    }
    free(b);
    return rc;
}
