/* load.c: the load of `holdfast bench --batch 1`, for another broker.
 *
 * usage: bench_BROKER PORT SECONDS PRODUCERS CONSUMERS INFLIGHT RATE SIZE QUEUES WINDOW [BACKLOG]
 *
 * With a BACKLOG it sends this many messages, waits for a line of input, and then consumes them,
 * or purges them if it has no consumers.
 * With 0 consumers it only sends; a rate of 0 is full speed; a window of 0 is no --window.
 * Each message goes to a random queue, and the consumers divide the queues among them.
 * Threads, bounds and the names in the line of JSON are those of broker/tool/bench. A line on
 * stderr marks the end of the setup. The queues are deleted when standard input ends, so
 * that the caller can first read what the load cost. */
#include "tests/bench/peer/load.h"

#include "broker/tool/bench/tool_histogram.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define THREADS_MAX 512
#define RING_BYTES  (128u << 10) /* a producer repeats its bodies after this much */
#define PAUSE_US    2000 /* between looks at a counter that holds a thread back */
#define SECOND_US   INT64_C(1000000)

struct load {
    unsigned seconds, producers, consumers, inflight, rate, size, queues, window,
        backlog;
    int64_t began_us;
    _Atomic uint64_t entered, sent, acked;
    atomic_bool stop_sending, stop_receiving;
};

struct runner {
    struct load *load;
    struct link *link;
    pthread_t thread;
    unsigned number;
    uint64_t begun, written, confirmed;
    int64_t began_us[LOAD_WINDOW_MAX]; /* a ring: one queue confirms in order */
    char *bodies;                      /* a ring of random ones */
    unsigned body_count;
    unsigned short random[3];
    struct tool_histogram took_us; /* until the confirmation, or until the receipt */
};

static char queue_names[LOAD_QUEUES_MAX][LOAD_NAME_BYTES];

const char *load_queue_name(unsigned number)
{
    return queue_names[number];
}

void load_fail(const char *what, const char *why)
{
    fprintf(stderr, "%s: %s\n", what, why);
    _exit(1);
}

void *load_allocate(size_t bytes)
{
    void *memory = calloc(1, bytes);

    if (memory == NULL) {
        load_fail("allocate", "out of memory");
    }
    return memory;
}

static int64_t now_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * SECOND_US + now.tv_nsec / 1000;
}

static void sleep_us(int64_t us)
{
    struct timespec pause = {.tv_sec = us / SECOND_US,
                             .tv_nsec = us % SECOND_US * 1000};

    nanosleep(&pause, NULL);
}

static bool held_back(const struct load *load)
{
    uint64_t ahead = UINT64_C(4) * load->producers * load->inflight;

    return load->consumers > 0 && load->window == 0 && load->backlog == 0 &&
           load->sent > load->acked + ahead;
}

/* Reserves room for one message in the window. */
static bool enter_window(struct load *load)
{
    uint64_t entered = load->entered;

    while (load->window > 0) {
        if (entered >= load->acked + load->window) {
            return false;
        }
        if (atomic_compare_exchange_weak(&load->entered, &entered, entered + 1)) {
            break;
        }
    }
    return true;
}

struct message load_next_message(struct runner *runner)
{
    const struct load *load = runner->load;
    uint64_t number = runner->written++;
    char *body = runner->bodies + number % runner->body_count * load->size;

    memcpy(body, &runner->began_us[number % LOAD_WINDOW_MAX], sizeof(int64_t));
    return (struct message){queue_names[nrand48(runner->random) % load->queues], body,
                            load->size};
}

/* When the producer's next send is due. At a given rate the producers take turns. */
static int64_t next_due_us(const struct runner *r, int64_t at_us)
{
    const struct load *load = r->load;
    int64_t number = (int64_t)(r->begun * load->producers + r->number);

    return load->rate == 0 ? at_us : load->began_us + number * SECOND_US / load->rate;
}

/* Send all that is due and fits the window. Returns how long the producer may wait. */
static int64_t send_due(struct runner *r)
{
    uint64_t room = r->load->inflight - (r->begun - r->confirmed);
    int64_t at_us = now_us();
    unsigned count = 0;

    while (count < room && next_due_us(r, at_us) <= at_us && enter_window(r->load)) {
        int64_t due_us = next_due_us(r, at_us);

        r->began_us[r->begun++ % LOAD_WINDOW_MAX] = due_us;
        count++;
    }
    if (count > 0) {
        peer_send(r->link, r, count);
    }
    if (count == room) {
        return LOAD_WAIT_MS * INT64_C(1000);
    }
    if (r->load->rate == 0) {
        return PAUSE_US; /* the window is full */
    }
    int64_t wait_us = next_due_us(r, at_us) - now_us();
    return wait_us > 0 ? wait_us : 0;
}

static void collect(struct runner *r, int64_t wait_us)
{
    unsigned count = peer_confirmed(r->link, wait_us);
    int64_t at_us = now_us();

    for (unsigned i = 0; i < count; i++) {
        tool_histogram_add(&r->took_us,
                           at_us - r->began_us[r->confirmed++ % LOAD_WINDOW_MAX]);
    }
    r->load->sent += count;
}

static void *produce(void *arg)
{
    struct runner *r = arg;
    struct load *load = r->load;

    while (!load->stop_sending || r->confirmed < r->begun) {
        int64_t wait_us =
            load->stop_sending || held_back(load) ? PAUSE_US : send_due(r);

        if (r->confirmed < r->begun) {
            collect(r, wait_us);
        } else {
            sleep_us(wait_us);
        }
    }
    return NULL;
}

void load_received(struct runner *runner, const void *body, size_t len)
{
    int64_t due_us;

    if (len != runner->load->size) {
        load_fail("receive", "the body is not one that was sent");
    }
    memcpy(&due_us, body, sizeof due_us);
    tool_histogram_add(&runner->took_us, now_us() - due_us);
}

static void *consume(void *arg)
{
    struct runner *r = arg;

    while (!r->load->stop_receiving) {
        r->load->acked += peer_consume(r->link, r);
    }
    return NULL;
}

static void fill_bodies(struct runner *r)
{
    size_t size = r->load->size;

    r->random[2] = (unsigned short)(r->number + 1);
    r->body_count = (unsigned)((RING_BYTES + size - 1) / size);
    r->bodies = load_allocate(r->body_count * size);
    for (size_t i = 0; i < r->body_count * size; i++) {
        r->bodies[i] = (char)(nrand48(r->random) >> 16);
    }
}

/* With fewer queues than consumers, the consumers share them. */
static struct share share_of(const struct load *load, unsigned consumer)
{
    unsigned first = consumer * load->queues / load->consumers;
    unsigned end = (consumer + 1) * load->queues / load->consumers;

    return (struct share){first, end > first ? end - first : 1};
}

/* The runners are numbered with the producers first. */
static void connect_runners(struct load *load, const struct link *admin,
                            struct runner *runners, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        runners[i].load = load;
        runners[i].number = i;
        if (i < load->producers) {
            fill_bodies(&runners[i]);
            runners[i].link = peer_open_producer(admin);
        } else {
            runners[i].link = peer_open_consumer(
                admin, share_of(load, i - load->producers), load->inflight);
        }
    }
}

static void start_runners(struct load *load, struct runner *runners, unsigned first,
                          unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        int rc = pthread_create(&runners[i].thread, NULL,
                                i < load->producers ? produce : consume, &runners[i]);

        if (rc != 0) {
            load_fail("start a thread", strerror(rc));
        }
    }
}

/* Wait for the end of the runners. Gives their latencies. */
static json_t *join(struct runner *runners, unsigned count)
{
    struct tool_histogram all = {0};

    for (unsigned i = 0; i < count; i++) {
        (void)pthread_join(runners[i].thread, NULL); /* it is ours and joinable */
        tool_histogram_merge(&all, &runners[i].took_us);
        free(runners[i].bodies);
    }
    return tool_histogram_json(&all);
}

static double per_second(const struct load *load, uint64_t count)
{
    return (double)count * 1e6 / (double)(now_us() - load->began_us);
}

static json_t *run(struct load *load, const struct link *admin)
{
    const unsigned count = load->producers + load->consumers;
    struct runner *runners = load_allocate(count * sizeof *runners);

    connect_runners(load, admin, runners, 0, count);
    fputs("setup is complete\n", stderr);
    load->began_us = now_us();
    start_runners(load, runners, 0, count);
    sleep_us(load->seconds * SECOND_US);
    double rate = per_second(load, load->acked);
    int64_t stopped_us = now_us();

    load->stop_sending = true;
    json_t *send_us = join(runners, load->producers);
    double send_rate = per_second(load, load->sent);

    while (load->consumers > 0 && load->acked < load->sent) {
        sleep_us(PAUSE_US);
    }
    json_int_t drain_ms = (now_us() - stopped_us) / 1000;

    load->stop_receiving = true;
    json_t *whole_us = join(runners + load->producers, load->consumers);

    free(runners);
    return json_pack(
        "{s:f, s:f, s:o, s:o, s:I, s:I, s:I, s:I}", "rate", rate, "send_rate",
        send_rate, "latency_us", send_us, "end_to_end_us", whole_us, "sent",
        (json_int_t)load->sent, "acked", (json_int_t)load->acked, "ms",
        (json_int_t)(stopped_us - load->began_us) / 1000, "drain_ms", drain_ms);
}

/* A consumer gets messages as soon as it connects, so connecting is part of the drain. */
static json_t *run_backlog(struct load *load, const struct link *admin)
{
    const unsigned count = load->producers + load->consumers;
    struct runner *runners = load_allocate(count * sizeof *runners);

    connect_runners(load, admin, runners, 0, load->producers);
    load->began_us = now_us();
    start_runners(load, runners, 0, load->producers);
    while (load->sent < load->backlog) {
        sleep_us(PAUSE_US);
    }
    load->stop_sending = true;
    json_decref(join(runners, load->producers));
    double fill_rate = per_second(load, load->sent);

    fputs("the backlog is complete\n", stderr);
    (void)getchar();
    if (load->consumers == 0) {
        free(runners);
        return NULL;
    }
    load->began_us = now_us();
    connect_runners(load, admin, runners, load->producers, count);
    start_runners(load, runners, load->producers, count);
    while (load->acked < load->sent) {
        sleep_us(PAUSE_US);
    }
    double rate = per_second(load, load->acked);

    load->stop_receiving = true;
    json_decref(join(runners + load->producers, load->consumers));
    free(runners);
    return json_pack("{s:f, s:f, s:I, s:I}", "rate", rate, "fill_rate", fill_rate,
                     "sent", (json_int_t)load->sent, "acked", (json_int_t)load->acked);
}

static unsigned number_in(const char *text, unsigned min, unsigned max)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);

    if (end == text || *end != '\0' || value < min || value > max) {
        load_fail(text, "not a number, or out of range");
    }
    return (unsigned)value;
}

int main(int argc, char **argv)
{
    if (argc != 10 && argc != 11) {
        load_fail("usage", "PORT SECONDS PRODUCERS CONSUMERS INFLIGHT RATE SIZE QUEUES "
                           "WINDOW [BACKLOG]");
    }
    struct load load = {
        .seconds = number_in(argv[2], 1, 86400),
        .producers = number_in(argv[3], 1, THREADS_MAX),
        .consumers = number_in(argv[4], 0, THREADS_MAX),
        .inflight = number_in(argv[5], 1, LOAD_WINDOW_MAX),
        .rate = number_in(argv[6], 0, 1000000),
        .size = number_in(argv[7], sizeof(int64_t), 1u << 20),
        .queues = number_in(argv[8], 1, LOAD_QUEUES_MAX),
        .window = number_in(argv[9], 0, 1000000),
        .backlog = argc == 11 ? number_in(argv[10], 1, 100000000) : 0,
    };

    bool purges = load.backlog > 0 && load.consumers == 0;

    for (unsigned i = 0; i < load.queues; i++) {
        snprintf(queue_names[i], LOAD_NAME_BYTES, purges ? "purged%u" : LOAD_QUEUE, i);
    }
    bool light = load.inflight == 1 || load.rate > 0;
    struct link *admin =
        peer_create_queues((int)number_in(argv[1], 1, UINT16_MAX), load.queues, light);
    json_t *result = (load.backlog > 0 ? run_backlog : run)(&load, admin);

    if (purges) {
        peer_purge(admin, queue_names[0]);
        return 0;
    }
    json_dumpf(result, stdout, 0);
    json_decref(result);
    putchar('\n');
    fflush(stdout);
    while (getchar() != EOF) {
    }
    peer_delete_queues(admin, load.queues);
    return 0;
}
