/* gateways.c: see gateways.h. */
#include "tests/attack/gateways.h"

#include "proto/check.h"
#include "tests/lib/gateway.h"
#include "tests/lib/probe.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#define GATEWAYS 2
#define DRAIN_MS 300000
#define HOLD_MS  1500u

enum gateway_fault {
    GATEWAY_NONE,
    GATEWAY_KILL,
    GATEWAY_TERM,
    GATEWAY_FREEZE,
    GATEWAY_FAULTS
};

struct target {
    struct gateway gateway;
    uint16_t grpc_port;
    uint16_t beanstalk_port;
};

static void start_gateway(struct target *t, struct cluster *c)
{
    char grpc[32];
    char beanstalk[32];
    const char *const flags[] = {"--grpc-listen", grpc, "--beanstalk-listen", beanstalk,
                                 NULL};

    (void)snprintf(grpc, sizeof grpc, "127.0.0.1:%u", t->grpc_port);
    (void)snprintf(beanstalk, sizeof beanstalk, "127.0.0.1:%u", t->beanstalk_port);
    gateway_start(&t->gateway, c, flags);
}

/* Returns when its queues exist. Closing *control tells it to drain them. */
static pid_t start_workload(const struct target *targets, uint64_t seed, int *control)
{
    char seed_text[24];
    char ports[GATEWAYS][24];
    const char *script = HOLDFAST_SOURCE "/tests/attack/protocols/workload.py";
    const char *const argv[] = {"/usr/bin/env", "python3", "-B",     script,
                                seed_text,      ports[0],  ports[1], NULL};
    char line[16];
    int in[2];
    int out[2];
    pid_t pid;

    (void)snprintf(seed_text, sizeof seed_text, "%" PRIu64, seed);
    for (int i = 0; i < GATEWAYS; i++) {
        (void)snprintf(ports[i], sizeof ports[i], "%u,%u,%u", targets[i].gateway.port,
                       targets[i].grpc_port, targets[i].beanstalk_port);
    }
    CHECK(pipe2(in, O_CLOEXEC) == 0);
    CHECK(pipe2(out, O_CLOEXEC) == 0);
    pid = probe_spawn(argv, in[0], out[1], STDERR_FILENO);
    (void)close(in[0]);
    (void)close(out[1]);
    while (read(out[0], line, 1) == 1 && line[0] != '\n') {
        /* A workload that fails instead is reported by its exit code. */
    }
    (void)close(out[0]);
    *control = in[1];
    return pid;
}

/* The gateway must have ended in this way; then start it again. */
static void restart_gateway(struct nemesis *n, struct target *t,
                            enum gateway_fault fault)
{
    int status = probe_wait(t->gateway.pid, PATIENCE_MS);
    bool expected = fault == GATEWAY_TERM ? status == 0 : status == SIGKILL;

    if (!expected) {
        violation(n->v, "a gateway ended with wait status %d; see %s", status,
                  t->gateway.log);
        return;
    }
    start_gateway(t, n->c);
}

/* One fault of a gateway, of the nodes, or of both at once. */
static bool step(struct nemesis *n, struct target *targets, unsigned *counts)
{
    static const int signals[GATEWAY_FAULTS] = {
        [GATEWAY_KILL] = SIGKILL, [GATEWAY_TERM] = SIGTERM, [GATEWAY_FREEZE] = SIGSTOP};
    struct target *t = &targets[probe_random(&n->random) % GATEWAYS];
    enum gateway_fault fault =
        (enum gateway_fault)(probe_random(&n->random) % GATEWAY_FAULTS);
    bool nodes_too = fault == GATEWAY_NONE || probe_random(&n->random) % 2 == 0;

    counts[fault]++;
    CHECK(kill(t->gateway.pid, signals[fault]) == 0);
    if (!nodes_too) {
        probe_pause((int)(probe_random(&n->random) % HOLD_MS));
    } else if (!nemesis_step(n) || !nemesis_wait_well(n)) {
        return false;
    }
    if (fault == GATEWAY_FREEZE) {
        CHECK(kill(t->gateway.pid, SIGCONT) == 0);
    } else if (fault != GATEWAY_NONE) {
        restart_gateway(n, t, fault);
    }
    return verdict_count(n->v) == 0;
}

bool gateways_run(struct nemesis *n, uint64_t seed, int64_t end_ms)
{
    struct target targets[GATEWAYS] = {0};
    unsigned counts[GATEWAY_FAULTS] = {0};
    bool healthy = true;
    int control;
    pid_t workload;

    for (int i = 0; i < GATEWAYS; i++) {
        targets[i].grpc_port = probe_port();
        targets[i].beanstalk_port = probe_port();
        start_gateway(&targets[i], n->c);
    }
    workload = start_workload(targets, seed, &control);
    while (healthy && probe_mono_ms() < end_ms) {
        probe_pause((int)(probe_random(&n->random) % HOLD_MS));
        healthy = step(n, targets, counts);
    }
    printf("gateway faults: kill -9 %u; SIGTERM %u; SIGSTOP %u\n", counts[GATEWAY_KILL],
           counts[GATEWAY_TERM], counts[GATEWAY_FREEZE]);
    (void)fflush(stdout);
    (void)close(control);
    if (!healthy) {
        return false;
    }
    if (probe_wait(workload, DRAIN_MS) != 0) {
        violation(n->v, "the clients of the gateways found what is printed above");
    }
    for (int i = 0; i < GATEWAYS; i++) {
        if (gateway_term(&targets[i].gateway) != 0) {
            violation(n->v, "a gateway failed; see %s", targets[i].gateway.log);
        }
    }
    return verdict_count(n->v) == 0;
}
