/* test_gateway_dev.c: `holdfastd --dev`: one command for a node and its gateway. */
#include "tests/lib/cases.h"

#include "tests/lib/gateway.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

struct dev {
    pid_t pid;
    struct gateway gateway; /* its port */
    char *dir;
    char hints[512];
};

static void start(struct dev *d)
{
    char addresses[4][32];
    char data[512];
    const char *const argv[] = {cluster_program("holdfastd"),
                                "--dev",
                                "--data",
                                data,
                                "--listen",
                                addresses[0],
                                "--peer-listen",
                                addresses[1],
                                "--http-listen",
                                addresses[2],
                                "--gateway-listen",
                                addresses[3],
                                NULL};
    int64_t end = probe_deadline();
    char body[256];
    int out;

    for (int i = 0; i < 4; i++) {
        d->gateway.port = probe_port();
        (void)snprintf(addresses[i], sizeof addresses[i], "127.0.0.1:%u",
                       d->gateway.port);
    }
    d->dir = probe_dir("dev");
    (void)snprintf(data, sizeof data, "%s/data", d->dir);
    (void)snprintf(d->hints, sizeof d->hints, "%s/hints", d->dir);
    out = open(d->hints, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(out >= 0);
    d->pid = probe_spawn(argv, -1, out, -1);
    (void)close(out); /* the programs have it */
    while (probe_http(d->gateway.port, "/readyz", body, sizeof body) != 200) {
        assert_true(probe_mono_ms() < end && probe_alive(d->pid));
        probe_pause(5);
    }
}

static void end(struct dev *d)
{
    int64_t until = probe_deadline();
    int fd;

    while ((fd = probe_connect(d->gateway.port)) >= 0) {
        (void)close(fd); /* it was only to see whether somebody listens */
        assert_true(probe_mono_ms() < until);
        probe_pause(5);
    }
    probe_dir_remove(d->dir);
    free(d->dir);
}

/* What it prints can be copied into a shell, and works. */
static void every_printed_line_works(void **state)
{
    struct dev d;
    struct run r;
    const char *script =
        "out=$(sh -e \"$0\"); echo \"$out\"\n"
        "receipt=$(echo \"$out\" | jq -r '.receipt // empty')\n"
        "sed -n \"s/^# then ack it: \\(.*\\)RECEIPT/\\1$receipt/p\" \"$0\" |\n"
        "    sed 's/curl/& --fail/' | sh -e && grep -q RECEIPT \"$0\"";
    const char *argv[] = {"/bin/sh", "-ec", script, d.hints, NULL};

    (void)state;
    start(&d);
    run_program(argv, "", 0, PATIENCE_MS, &r);
    if (r.exit_code != 0 || strstr(r.out, "\"body\":\"hello\"") == NULL) {
        fail_msg("%s%s", r.out, r.err);
    }
    run_done(&r);
    assert_int_equal(kill(d.pid, SIGINT), 0);
    assert_int_equal(probe_wait(d.pid, PATIENCE_MS), 0);
    end(&d);
}

static void the_gateway_ends_with_a_node_that_is_killed(void **state)
{
    struct dev d;

    (void)state;
    start(&d);
    assert_int_equal(kill(d.pid, SIGKILL), 0);
    assert_int_equal(WTERMSIG(probe_wait(d.pid, PATIENCE_MS)), SIGKILL);
    end(&d);
}

static uint16_t reported_port(const char *report, const char *name)
{
    char key[64];
    const char *at;

    (void)snprintf(key, sizeof key, "\"%s\":\"127.0.0.1:", name);
    at = strstr(report, key);
    assert_non_null(at);
    return (uint16_t)strtoul(at + strlen(key), NULL, 10);
}

/* The second start finds data with the addresses of the first. */
static void port_0_is_reported_when_ready(void **state)
{
    static const char *const names[] = {"listen",           "peer_listen",
                                        "gateway_listen",   "grpc_listen",
                                        "beanstalk_listen", "remoting_listen"};
    char *dir = probe_dir("dev");
    const char *argv[] = {cluster_program("holdfastd"),
                          "--data",
                          dir,
                          "--node-id=1",
                          "--listen=127.0.0.1:0",
                          "--peer-listen=127.0.0.1:0",
                          "--http-listen=127.0.0.1:0",
                          "--gateway-listen=127.0.0.1:0",
                          "--dev",
                          NULL};
    char report[512];
    char body[256];
    struct run r;

    (void)state;
    for (int round = 0; round < 2; round++) {
        int ends[2];
        FILE *out;
        pid_t pid;

        assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
        pid = probe_spawn(argv, -1, ends[1], -1);
        (void)close(ends[1]);
        out = fdopen(ends[0], "r");
        assert_non_null(fgets(report, sizeof report, out));
        assert_int_equal(probe_http(reported_port(report, "http_listen"), "/readyz",
                                    body, sizeof body),
                         200);
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            assert_int_equal(close(probe_connect(reported_port(report, names[i]))), 0);
        }
        assert_int_equal(kill(pid, SIGTERM), 0);
        assert_int_equal(probe_wait(pid, PATIENCE_MS), 0);
        assert_null(fgets(report, sizeof report, out));
        (void)fclose(out);
    }
    argv[8] = NULL;
    run_program(argv, "", 0, PATIENCE_MS, &r);
    assert_int_equal(r.exit_code, 2);
    assert_non_null(strstr(r.err, "only with --dev"));
    run_done(&r);
    probe_dir_remove(dir);
    free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_printed_line_works),
        cmocka_unit_test(port_0_is_reported_when_ready),
        cmocka_unit_test(the_gateway_ends_with_a_node_that_is_killed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
