/* tool_large_schedule.c: the scenario `schedule`: what a message costs as a schedule grows.
 *
 * One connection sends messages with random delays, a million in each step. After a step, it
 * reschedules and cancels some of all messages so far, and lists and counts random spans. */
#include "broker/tool/bench/tool_bench.h"
#include "broker/tool/bench/tool_queue_set.h"
#include "proto/client/backoff.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define STEP_MESSAGES 1000000U
#define SAMPLES       4096U /* messages that are remembered for the probes */
#define PROBES        100U  /* of each kind, after each step */
#define LIST_LIMIT    100U
#define KEY_BYTES     16U
#define HOUR_MS       3600000LL
#define DAY_MS        (24 * HOUR_MS)

enum probe { RESCHEDULE, CANCEL, LIST, COUNT, COUNT_BY_HOUR, PROBE_KINDS };

static const char *const probe_names[PROBE_KINDS] = {
    "reschedule_us", "cancel_us", "list_us", "count_us", "count_by_hour_us"};

struct sample {
    struct hf_id id;
    unsigned queue;
};

/* A send that awaits its answer. */
struct request {
    struct schedule *schedule; /* NULL: free */
    unsigned queue;
};

struct schedule {
    struct bench *b;
    struct hf_client *client;
    struct backoff random;
    bool topic; /* it holds the messages, and has the name of the first queue */
    bool keyed;
    uint64_t begun;        /* messages */
    uint64_t answered;     /* requests */
    unsigned waiting;      /* requests */
    struct hf_error error; /* the first one */
    struct request requests[LOAD_INFLIGHT_MAX];
    struct sample samples[SAMPLES];
    unsigned sample_count;
    struct hf_send_entry entries[HF_BATCH_MAX];
    struct hf_bytes keys[HF_BATCH_MAX];
    char key_texts[HF_BATCH_MAX][KEY_BYTES + 1];
    struct tool_histogram step_us[PROBE_KINDS];
    struct tool_histogram all_us[PROBE_KINDS];
    uint8_t bodies[]; /* of one request */
};

int schedule_read_flags(struct bench *b)
{
    struct tool *t = b->t;
    bool has;

    b->spread_ms = 29 * DAY_MS;
    if (!tool_flag_duration(t, "spread", &has, &b->spread_ms)) {
        return TOOL_USAGE;
    }
    if (b->spread_ms > 364 * DAY_MS) {
        return tool_usage(t, "--spread must be at most 364d");
    }
    if (tool_flag(t, "topic") != NULL && b->queues > 1) {
        return tool_usage(t, "schedule accepts either --topic or --queues");
    }
    if (tool_flag(t, "producers") != NULL || tool_flag(t, "consumers") != NULL) {
        return tool_usage(t, "schedule has one producer and no consumer");
    }
    return TOOL_DONE;
}

static int64_t draw_delay_ms(struct schedule *s)
{
    return DAY_MS + backoff_draw(&s->random, s->b->spread_ms);
}

static void note_error(struct schedule *s, const struct hf_error *error)
{
    if (s->error.status == HF_OK) {
        s->error = *error;
    }
}

/* ---- sending ---- */

/* Every request has the same chance to be among the samples. */
static void request_done(struct request *r, struct hf_id first)
{
    struct schedule *s = r->schedule;
    const uint64_t at = s->sample_count < SAMPLES
                            ? s->sample_count++
                            : (uint64_t)backoff_draw(&s->random, (int64_t)s->answered);

    if (at < SAMPLES) {
        s->samples[at] = (struct sample){first, r->queue};
    }
    s->answered++;
    s->waiting--;
    r->schedule = NULL;
}

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct request *r = ctx;

    note_error(r->schedule, error);
    for (size_t i = 0; results != NULL && i < count; i++) {
        note_error(r->schedule, &results[i].error);
    }
    request_done(r, results != NULL ? results->id : (struct hf_id){0});
}

static void on_published(void *ctx, const struct hf_error *error,
                         const struct hf_publish_result *results, size_t count)
{
    struct request *r = ctx;

    note_error(r->schedule, error);
    for (size_t i = 0; results != NULL && i < count; i++) {
        note_error(r->schedule, &results[i].error);
    }
    request_done(r, results != NULL ? results->topic_id : (struct hf_id){0});
}

static void draw_entries(struct schedule *s, size_t count)
{
    const size_t size = (size_t)s->b->size;

    for (size_t i = 0; i < count; i++) {
        if (s->keyed) {
            (void)snprintf(s->key_texts[i], KEY_BYTES + 1, "%016" PRIx64,
                           (uint64_t)backoff_draw(&s->random, INT64_MAX - 1));
            s->keys[i] = hf_data(s->key_texts[i], KEY_BYTES);
        }
        s->entries[i] =
            (struct hf_send_entry){.body = hf_data(s->bodies + i * size, size),
                                   .keys = &s->keys[i],
                                   .key_count = s->keyed,
                                   .has_delay = 1,
                                   .delay_ms = draw_delay_ms(s)};
    }
}

static void begin_request(struct schedule *s, size_t count)
{
    struct request *r = s->requests;
    char name[QUEUE_SET_NAME_BYTES];
    struct hf_error error;

    while (r->schedule != NULL) {
        r++;
    }
    r->queue = (unsigned)backoff_draw(&s->random, s->b->queues - 1);
    queue_set_name(s->b->load.queue, r->queue, name);
    draw_entries(s, count);
    if ((s->topic ? hf_publish_when_due_begin(s->client, name, s->entries, count,
                                              on_published, r, &error)
                  : hf_send_begin(s->client, name, s->entries, count, on_sent, r,
                                  &error)) != HF_OK) {
        note_error(s, &error);
        return;
    }
    r->schedule = s;
    s->waiting++;
    s->begun += count;
}

static void send_up_to(struct schedule *s, uint64_t total)
{
    const uint64_t batch = (uint64_t)s->b->batch;

    for (;;) {
        const uint64_t left = s->error.status == HF_OK ? total - s->begun : 0;

        if (left > 0 && s->waiting < s->b->inflight) {
            begin_request(s, left < batch ? left : batch);
        } else if (s->waiting > 0) {
            (void)hf_poll(s->client, NULL, 0, 1000); /* errors reach the callbacks */
        } else {
            return;
        }
    }
}

/* ---- probes ---- */

static int probe_change(struct schedule *s, const char *name, struct hf_id id, int kind,
                        struct hf_error *error)
{
    const struct hf_change change = {.kind = kind,
                                     .id = id,
                                     .has_delay = kind == HF_CHANGE_RESCHEDULE,
                                     .delay_ms = draw_delay_ms(s)};

    return (s->topic ? hf_topic_change : hf_change)(s->client, name, &change, NULL,
                                                    error);
}

static int probe_list(struct schedule *s, const char *name, struct hf_due due,
                      struct hf_error *error)
{
    const struct hf_topic_peek peek = {.due = due, .limit = LIST_LIMIT};
    struct hf_messages *messages = NULL;
    int rc = s->topic ? hf_topic_peek(s->client, name, &peek, &messages, error)
                      : hf_schedule_list(s->client, name, &due, hf_data(NULL, 0),
                                         LIST_LIMIT, &messages, error);

    hf_messages_free(messages);
    return rc;
}

static int probe_count(struct schedule *s, const char *name, struct hf_due due,
                       int64_t bucket_ms, struct hf_error *error)
{
    struct hf_schedule *counts = NULL;
    int rc = hf_schedule_count(s->client, name, &due, bucket_ms, &counts, error);

    hf_schedule_free(counts);
    return rc;
}

/* A random span of the schedule. Its ends are not whole minutes. */
static struct hf_due draw_span(struct schedule *s)
{
    const int64_t a = draw_delay_ms(s);
    const int64_t b = draw_delay_ms(s);
    struct hf_stamp stamp;

    hf_last_stamp(s->client, &stamp);
    return (struct hf_due){.has_from = 1,
                           .from_ms = stamp.cluster_ms + (a < b ? a : b),
                           .has_to = 1,
                           .to_ms = stamp.cluster_ms + (a < b ? b : a) + 1};
}

static void probe(struct schedule *s, enum probe kind, struct sample sample)
{
    const struct hf_due due = draw_span(s);
    const int64_t began_us = load_now_us();
    char name[QUEUE_SET_NAME_BYTES];
    struct hf_error error;
    int rc;

    queue_set_name(s->b->load.queue, sample.queue, name);
    if (kind == RESCHEDULE || kind == CANCEL) {
        rc = probe_change(s, name, sample.id,
                          kind == CANCEL ? HF_CHANGE_CANCEL : HF_CHANGE_RESCHEDULE,
                          &error);
    } else if (kind == LIST) {
        rc = probe_list(s, name, due, &error);
    } else {
        rc = probe_count(s, name, due, kind == COUNT ? 0 : HOUR_MS, &error);
    }
    tool_histogram_add(&s->step_us[kind], load_now_us() - began_us);
    if (rc != HF_OK) {
        note_error(s, &error);
    }
}

static struct sample take_sample(struct schedule *s)
{
    struct sample *drawn = &s->samples[backoff_draw(&s->random, s->sample_count - 1)];
    const struct sample sample = *drawn;

    *drawn = s->samples[--s->sample_count];
    return sample;
}

/* A topic cannot count its timers by time. */
static void probe_all(struct schedule *s)
{
    memset(s->step_us, 0, sizeof s->step_us);
    for (unsigned n = 0; n < PROBES && s->sample_count > 1 && s->error.status == HF_OK;
         n++) {
        const struct sample cancelled = take_sample(s);
        const struct sample other = take_sample(s);

        for (enum probe kind = 0; kind < (s->topic ? COUNT : PROBE_KINDS); kind++) {
            probe(s, kind, kind == CANCEL ? cancelled : other);
        }
    }
}

/* ---- steps ---- */

static void put_latencies(json_t *object, const struct tool_histogram *histograms)
{
    for (enum probe kind = 0; kind < PROBE_KINDS; kind++) {
        if (histograms[kind].count > 0) {
            json_object_set_new(object, probe_names[kind],
                                tool_histogram_json(&histograms[kind]));
        }
    }
}

/* What the step cost each node of --http. False: the error has been printed. */
static bool put_nodes(json_t *step, struct bench *b, const struct scrape *before)
{
    struct scrape after[NODES_MAX];
    const char *address;
    json_t *nodes;

    if (!bench_look_at_nodes(b, after)) {
        return false;
    }
    nodes = json_array();
    for (unsigned n = 0; (address = tool_flag_at(b->t, "http", n)) != NULL; n++) {
        if (after[n].cpu_us >= before[n].cpu_us) {
            json_array_append_new(
                nodes,
                json_pack(
                    "{s:s, s:I, s:I, s:o}", "http", address, "written_bytes",
                    (json_int_t)(after[n].written_bytes - before[n].written_bytes),
                    "cpu_us", (json_int_t)(after[n].cpu_us - before[n].cpu_us),
                    "loop_turn_cpu",
                    scrape_between(&before[n].turn_cpu, &after[n].turn_cpu)));
        }
    }
    json_object_set_new(step, "nodes", nodes);
    return true;
}

/* Appends the step to `steps`. Returns an exit code. */
static int run_step(struct schedule *s, json_t *steps)
{
    struct bench *b = s->b;
    const uint64_t before = s->begun;
    const uint64_t left = (uint64_t)b->count - before;
    struct scrape nodes[NODES_MAX];
    int64_t began_us;
    json_t *step;

    if (!bench_look_at_nodes(b, nodes)) {
        return TOOL_REFUSED;
    }
    began_us = load_now_us();
    send_up_to(s, before + (left < STEP_MESSAGES ? left : STEP_MESSAGES));
    step = json_pack("{s:I}", "scheduled", (json_int_t)s->begun);
    json_array_append_new(steps, step);
    bench_put_rate(step, "send_rate", s->begun - before, load_now_us() - began_us);
    if (s->error.status == HF_OK && !put_nodes(step, b, nodes)) {
        return TOOL_REFUSED;
    }
    probe_all(s);
    put_latencies(step, s->step_us);
    for (enum probe kind = 0; kind < PROBE_KINDS; kind++) {
        tool_histogram_merge(&s->all_us[kind], &s->step_us[kind]);
    }
    if (s->error.status != HF_OK) {
        return tool_refused(b->t, NULL, &s->error);
    }
    fprintf(stderr, "holdfast: bench: %" PRIu64 " messages are scheduled\n", s->begun);
    return TOOL_DONE;
}

/* A signal takes effect after the step. */
static int run_steps(struct schedule *s, const sigset_t *signals, int *caught)
{
    struct bench *b = s->b;
    const int64_t began_us = load_now_us();
    json_t *steps = json_array();
    json_t *result;
    int code = TOOL_DONE;

    while (code == TOOL_DONE && s->begun < (uint64_t)b->count && *caught == 0) {
        code = run_step(s, steps);
        *caught = bench_wait_until(load_now_us() + 1000, signals);
    }
    if (code != TOOL_DONE) {
        json_decref(steps);
        return code;
    }
    result = bench_begin_result(b, load_now_us() - began_us);
    json_object_set_new(result, "queues", json_integer(b->queues));
    json_object_set_new(result, "sent", json_integer((json_int_t)s->begun));
    put_latencies(result, s->all_us);
    json_object_set_new(result, "steps", steps);
    bench_print_result(b, result);
    return TOOL_DONE;
}

int schedule_measure(struct bench *b, const sigset_t *signals, int *caught)
{
    const size_t body_bytes = (size_t)(b->batch * b->size);
    struct schedule *s = calloc(1, sizeof *s + body_bytes);
    char topic[QUEUE_SET_NAME_BYTES];
    struct hf_error error;
    int code;

    if (s == NULL) {
        return tool_failed(b->t, "out of memory", "free some memory and try again");
    }
    s->b = b;
    s->client = tool_client(b->t);
    s->topic = tool_flag(b->t, "topic") != NULL;
    s->keyed = tool_flag(b->t, "keys") != NULL;
    backoff_init(&s->random, (uint64_t)load_now_us());
    for (size_t i = 0; i < body_bytes; i++) {
        s->bodies[i] = (uint8_t)backoff_draw(&s->random, UINT8_MAX);
    }
    queue_set_name(b->load.queue, 0, topic);
    code = s->topic && hf_topic_create(s->client, topic, NULL, &error) != HF_OK
               ? tool_refused(b->t, topic, &error)
               : run_steps(s, signals, caught);
    if (s->topic && hf_topic_delete(s->client, topic, 1, &error) != HF_OK &&
        code == TOOL_DONE) {
        code = tool_refused(b->t, topic, &error);
    }
    free(s);
    return code;
}
