/* tool_bench.h: what the scenarios of `holdfast bench` share. */
#ifndef HF_BROKER_TOOL_BENCH_H
#define HF_BROKER_TOOL_BENCH_H

#include "broker/tool/bench/tool_load.h"
#include "broker/tool/bench/tool_scrape.h"

#include <signal.h>

#define NODES_MAX 16u

struct bench {
    struct tool *t;
    const char *scenario;
    int64_t producers, consumers, size, batch, inflight, duration_ms, count;
    int64_t connections, queues; /* 0 unless the scenario has several */
    int64_t groups, window;      /* 0 = none */
    int64_t receive;             /* 0 = batch */
    int64_t slots;
    int64_t spread_ms; /* of the delays of schedule */
    uint64_t backlog;  /* messages sent before the measurement */
    int64_t fill_us;   /* how long that took */
    struct load load;
    struct scrape nodes[NODES_MAX]; /* those of --http, before the load */
};

/* Writes a queue name that no other run uses. */
void bench_name_queue(char *name, size_t size, const char *suffix);

/* Reads the metrics of the nodes of --http. False: the error has been printed. */
bool bench_look_at_nodes(struct bench *b, struct scrape *looks);

/* Waits until the log is idle after a deletion, for about `limit_ms` at most. */
void bench_await_sweep(struct hf_client *client, uint64_t limit_ms);

/* Stops the load that has run since `began_us`, waits for the messages in flight and
 * prints the result. Returns the exit code. */
int bench_finish_lifecycle(struct bench *b, int64_t began_us);

/* A result begins with the settings, and ends with the counts of the load. */
json_t *bench_begin_result(const struct bench *b, int64_t took_us);
void bench_put_rate(json_t *object, const char *name, uint64_t count, int64_t took_us);
void bench_put_counts(json_t *object, struct bench *b);
/* Takes the result. */
void bench_print_result(const struct bench *b, json_t *result);

/* Returns an exit code. *caught is the one of `signals` that shortened the run, or 0. */
typedef int (*bench_measure_fn)(struct bench *b, const sigset_t *signals, int *caught);

/* Creates b->queues queues, measures, and deletes them. Returns an exit code. */
int bench_on_queues(struct bench *b, bench_measure_fn measure);
/* Returns the signal that ended the wait early, or 0. */
int bench_wait_until(int64_t end_us, const sigset_t *signals);

/* Returns an exit code. */
int roundtrip_read_flags(struct bench *b);
int roundtrip_measure(struct bench *b, const sigset_t *signals, int *caught);
int schedule_read_flags(struct bench *b);
int schedule_measure(struct bench *b, const sigset_t *signals, int *caught);
int drain_measure(struct bench *b, const sigset_t *signals, int *caught);

#endif
