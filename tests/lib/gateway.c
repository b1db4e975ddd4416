/* gateway.c: see gateway.h. */
#include "tests/lib/gateway.h"

#include "proto/limits.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANSWER_MS (LIMIT_WAIT_MS + PATIENCE_MS)
#define FLAGS_MAX 32

static char *read_log(const struct gateway *g)
{
    struct run r;
    const char *const argv[] = {"/bin/cat", g->log, NULL};

    run_program(argv, "", 0, PATIENCE_MS, &r);
    free(r.err);
    return r.out;
}

void gateway_wait_log(const struct gateway *g, const char *text)
{
    int64_t end = probe_deadline();

    for (;;) {
        char *log = read_log(g);
        bool found = strstr(log, text) != NULL;

        if (!found && (probe_mono_ms() > end || !probe_alive(g->pid))) {
            fail_msg("the gateway did not log '%s' but:\n%s", text, log);
        }
        free(log);
        if (found) {
            return;
        }
        probe_pause(20);
    }
}

void gateway_start(struct gateway *g, struct cluster *c, const char *const flags[])
{
    const char *argv[FLAGS_MAX] = {cluster_program("holdfast-gateway"),
                                   "--cluster",
                                   cluster_addresses(c),
                                   "--grpc-listen",
                                   "off",
                                   "--http-listen"};
    char listen[32];
    size_t argc = 6;
    int out;

    if (g->port == 0) {
        g->port = probe_port();
    }
    (void)snprintf(listen, sizeof listen, "127.0.0.1:%u", g->port);
    argv[argc++] = listen;
    for (size_t i = 0; flags != NULL && flags[i] != NULL; i++) {
        assert_true(argc < FLAGS_MAX - 1);
        argv[argc++] = flags[i];
    }
    (void)snprintf(g->log, sizeof g->log, "%s/gateway-%u.log", c->dir, g->port);
    out = open(g->log, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_true(out >= 0);
    g->pid = probe_spawn(argv, -1, out, out);
    (void)close(out); /* the gateway has its own */
    gateway_wait_log(g, "gateway: ready");
}

void gateway_kill(struct gateway *g)
{
    if (g->pid > 0) {
        (void)kill(g->pid, SIGKILL); /* it may have ended */
        (void)probe_wait(g->pid, PATIENCE_MS);
        g->pid = 0;
    }
}

int gateway_term(struct gateway *g)
{
    int status;

    assert_int_equal(kill(g->pid, SIGTERM), 0);
    status = probe_wait(g->pid, PATIENCE_MS);
    if (status == -1) {
        fail_msg("the gateway did not end:\n%s", read_log(g));
    }
    g->pid = 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* ---- requests ---- */

int gateway_begin(const struct gateway *g, const char *operation, const char *json)
{
    int fd = probe_connect(g->port);
    char head[512];

    if (fd < 0) {
        return -1;
    }
    (void)snprintf(head, sizeof head,
                   "POST /v1/%s HTTP/1.0\r\nHost: localhost\r\n"
                   "%s%s%sContent-Length: %zu\r\n\r\n",
                   operation, g->token != NULL ? "Authorization: Bearer " : "",
                   g->token != NULL ? g->token : "", g->token != NULL ? "\r\n" : "",
                   strlen(json));
    if (!probe_write(fd, head, strlen(head)) || !probe_write(fd, json, strlen(json))) {
        (void)close(fd); /* nothing is owed to it */
        return -1;
    }
    return fd;
}

char *gateway_end(int fd, int timeout_ms, int *code)
{
    int64_t end = probe_mono_ms() + timeout_ms;
    char *answer = NULL;
    char *body = NULL;
    size_t len = 0;
    ssize_t n = 1;
    int status = 0;

    while (fd >= 0 && n > 0) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        int64_t left = end - probe_mono_ms();

        if (left <= 0 || poll(&p, 1, (int)left) == 0) {
            fail_msg("the gateway did not answer within %d ms", timeout_ms);
        }
        answer = realloc(answer, len + 65537);
        assert_non_null(answer);
        n = recv(fd, answer + len, 65536, 0);
        len += n > 0 ? (size_t)n : 0;
        answer[len] = '\0';
    }
    if (fd >= 0) {
        (void)close(fd); /* read to its end */
    }
    if (answer != NULL && sscanf(answer, "HTTP/%*s %d", &status) == 1 &&
        strstr(answer, "\r\n\r\n") != NULL) {
        body = strdup(strstr(answer, "\r\n\r\n") + 4);
    }
    free(answer);
    if (code != NULL) {
        *code = status;
    }
    return body;
}

bool gateway_line(int fd, char *line, size_t size, int timeout_ms)
{
    int64_t end = probe_mono_ms() + timeout_ms;
    size_t len = 0;

    while (len < size - 1) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        int64_t left = end - probe_mono_ms();

        if (left <= 0 || poll(&p, 1, (int)left) == 0) {
            fail_msg("no line came within %d ms", timeout_ms);
        }
        if (recv(fd, line + len, 1, 0) != 1) {
            return false;
        }
        if (line[len] == '\n') {
            break;
        }
        len += line[len] != '\r';
    }
    line[len] = '\0';
    return true;
}

char *gateway_ask(const struct gateway *g, const char *operation, const char *json,
                  int *code)
{
    return gateway_end(gateway_begin(g, operation, json), ANSWER_MS, code);
}

void gateway_expect(const struct gateway *g, const char *operation, const char *json,
                    int code, const char *text)
{
    int status;
    char *body = gateway_ask(g, operation, json, &status);

    if (body == NULL || status != code || strstr(body, text) == NULL) {
        char *log = read_log(g);

        fail_msg("%s %s: not %d with '%s' but %d: %s\n%s", operation, json, code, text,
                 status, body != NULL ? body : "nothing", log);
    }
    free(body);
}
