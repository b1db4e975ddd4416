/* tool_roundtrip.c: the scenario for many queues and many connections.
 *
 * A fixed number of messages is in flight. Each is sent to a random queue, received from
 * that queue and acked, and then the next one is sent. Creating the queues and connecting
 * are not measured. */
#include "broker/tool/bench/tool_bench.h"

#include <inttypes.h>

#define CONNECTIONS_DEFAULT 4

int roundtrip_read_flags(struct bench *b)
{
    struct tool *t = b->t;
    int64_t step;
    bool has;

    b->connections = CONNECTIONS_DEFAULT;
    if (!tool_flag_number(t, "connections", 1, LOAD_THREADS_MAX, &has,
                          &b->connections)) {
        return TOOL_USAGE;
    }
    if (tool_flag(t, "producers") != NULL || tool_flag(t, "consumers") != NULL) {
        return tool_usage(
            t, "roundtrip uses --connections instead of --producers and --consumers");
    }
    if (b->load.rate > 0) {
        return tool_usage(
            t, "roundtrip does not accept --rate: each ack starts the next send");
    }
    if (b->window > 0 && tool_flag(t, "inflight") != NULL) {
        return tool_usage(t, "roundtrip accepts either --window or --inflight");
    }
    step = b->connections * b->batch;
    if (b->window % step != 0 || b->window > step * LOAD_INFLIGHT_MAX) {
        return tool_usage(t,
                          "--window must be a multiple of %" PRId64
                          " (--connections times --batch), at most %" PRId64,
                          step, step * LOAD_INFLIGHT_MAX);
    }
    b->inflight = b->window > 0 ? b->window / step : b->inflight;
    b->window = step * b->inflight;
    return TOOL_DONE;
}

int roundtrip_measure(struct bench *b, const sigset_t *signals, int *caught)
{
    struct load *load = &b->load;
    char span[FORMAT_SPAN];
    int64_t began_us;

    /* Read the nodes' counters again, so that the setup is not charged to the messages. */
    if (!load_connect_round_trips(load, (unsigned)b->connections) ||
        !bench_look_at_nodes(b, b->nodes)) {
        atomic_store(&load->stop_sending, true);
        load_begin_round_trips(load);
        load_join(load);
        return TOOL_REFUSED;
    }
    format_span(b->duration_ms, span);
    fprintf(stderr, "holdfast: bench: setup is complete, measuring for %s\n", span);
    began_us = load_now_us();
    load_begin_round_trips(load);
    *caught = bench_wait_until(began_us + b->duration_ms * 1000, signals);
    return bench_finish_lifecycle(b, began_us);
}
