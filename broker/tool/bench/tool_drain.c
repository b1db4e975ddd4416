/* tool_drain.c: the scenario backlog with --drain: fill queues, then empty them.
 *
 * During the drain, one more connection sends to a queue of its own at a low, even rate. Its
 * latency shows what the drain costs other users of the cluster. */
#include "broker/tool/bench/tool_bench.h"
#include "broker/tool/bench/tool_queue_set.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#define OTHER_RATE     200
#define OTHER_INFLIGHT 256U
#define LOOK_US        5000
#define STALL_US       30000000 /* The run ends after this long without progress. */

struct drain {
    struct bench *bench;
    const sigset_t *signals;
    int caught;
    struct load other;
};

/* Until `counter` reaches `goal`, an error occurs or a signal arrives. */
static void await_count(struct drain *d, const atomic_uint_fast64_t *counter,
                        uint64_t goal)
{
    uint64_t seen = 0;
    int64_t seen_us = load_now_us();

    while (d->caught == 0 && seen < goal && atomic_load(&d->bench->load.errors) == 0 &&
           load_now_us() - seen_us < STALL_US) {
        d->caught = bench_wait_until(load_now_us() + LOOK_US, d->signals);
        if (atomic_load(counter) != seen) {
            seen = atomic_load(counter);
            seen_us = load_now_us();
        }
    }
}

/* With several queues each request has one message, so that no queue's messages lie together. */
static void fill(struct drain *d)
{
    struct bench *b = d->bench;
    struct load *load = &b->load;
    const int64_t began_us = load_now_us();

    load->limit = (uint64_t)b->count;
    if (b->queues > 1) {
        load->inflight = load->inflight * load->batch < LOAD_INFLIGHT_MAX
                             ? load->inflight * load->batch
                             : LOAD_INFLIGHT_MAX;
        load->batch = 1;
    }
    if (load_start_producers(load, (unsigned)b->producers)) {
        await_count(d, &load->sent, load->limit);
    }
    atomic_store(&load->stop_sending, true);
    load_join(load);
    load->batch = (unsigned)b->batch;
    load->inflight = (unsigned)b->inflight;
    b->fill_us = load_now_us() - began_us;
    b->backlog = atomic_load(&load->sent);
}

static void pause_for_input(struct drain *d)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

    fputs("holdfast: bench: the backlog is complete; press Enter to drain it\n",
          stderr);
    while (d->caught == 0 && poll(&input, 1, 0) == 0) {
        d->caught = bench_wait_until(load_now_us() + LOOK_US, d->signals);
    }
}

static uint64_t current_term(const struct bench *b)
{
    struct hf_stamp stamp = {0, 0, 0};

    if (hf_noop(tool_client(b->t), NULL, 0, NULL) == HF_OK) {
        hf_last_stamp(tool_client(b->t), &stamp);
    }
    return stamp.term;
}

static int measure(struct drain *d)
{
    struct bench *b = d->bench;
    struct load *load = &b->load;
    const uint64_t term = current_term(b);
    const int64_t began_us = load_now_us();
    int64_t took_us;
    json_t *result;

    if (load_start_producers(&d->other, 1) &&
        load_start_consumers(load, (unsigned)b->consumers)) {
        await_count(d, &load->acked, b->backlog);
    }
    took_us = load_now_us() - began_us;
    atomic_store(&load->stop_receiving, true);
    atomic_store(&d->other.stop_sending, true);
    load_join(load);
    load_join(&d->other);
    result = bench_begin_result(b, took_us);
    json_object_update_new(
        result, json_pack("{s:I, s:I, s:b, s:b, s:o, s:o, s:o, s:I}", "queues",
                          (json_int_t)b->queues, "backlog", (json_int_t)b->backlog,
                          "drained", atomic_load(&load->acked) == (uint64_t)b->count,
                          "leader_changed", current_term(b) != term, "receive_us",
                          tool_histogram_json(&load->receive_us), "ack_us",
                          tool_histogram_json(&load->ack_us), "other_queue_during_us",
                          tool_histogram_json(&d->other.send_us), "other_queue_errors",
                          (json_int_t)atomic_load(&d->other.errors)));
    bench_put_rate(result, "rate", atomic_load(&load->acked), took_us);
    bench_put_rate(result, "byte_rate", atomic_load(&load->acked) * load->size,
                   took_us);
    bench_put_rate(result, "fill_rate", b->backlog, b->fill_us);
    bench_put_counts(result, b);
    bench_print_result(b, result);
    return atomic_load(&load->acked) == (uint64_t)b->count &&
                   atomic_load(&load->errors) == 0 && atomic_load(&d->other.errors) == 0
               ? TOOL_DONE
               : TOOL_REFUSED;
}

int drain_measure(struct bench *b, const sigset_t *signals, int *caught)
{
    struct drain *d = calloc(1, sizeof *d);
    unsigned tried = 0;
    int code;

    if (d == NULL) {
        return tool_failed(b->t, "out of memory", "free some memory and try again");
    }
    d->bench = b;
    d->signals = signals;
    d->other.t = b->t;
    d->other.queues = d->other.batch = 1;
    d->other.size = LOAD_STAMP_BYTES;
    d->other.inflight = OTHER_INFLIGHT;
    d->other.rate = OTHER_RATE;
    pthread_mutex_init(&d->other.lock, NULL);
    bench_name_queue(d->other.queue, sizeof d->other.queue, "-other");
    code = queue_set_create(b->t, d->other.queue, 1, d->other.size, &tried);
    if (code == TOOL_DONE) {
        fill(d);
        if (tool_flag(b->t, "pause") != NULL && d->caught == 0) {
            pause_for_input(d);
        }
        code = measure(d);
    }
    (void)queue_set_delete(b->t, d->other.queue, tried); /* it prints its error */
    *caught = d->caught;
    pthread_mutex_destroy(&d->other.lock);
    free(d);
    return code;
}
