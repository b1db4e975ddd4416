/* test_gateway_tls.c: the gateway's HTTP port with a certificate, and with logins. */
#include "tests/lib/cases.h"

#include "tests/lib/certificates.h"
#include "tests/lib/gateway.h"

#include <signal.h>
#include <sys/stat.h>

#define CURL_NOT_TRUSTED 60

struct fixture {
    char *dir;
    struct authority *authority;
    struct authority *next;
    struct certificate_files files;
    struct cluster *cluster;
    struct gateway gateway;
};

static const char root_token[] = "0123456789abcdef";

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");

    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(path, 0600), 0);
}

static int group_setup(void **state)
{
    static struct fixture x;
    static char token_file[512];
    static const char *const flags[] = {"--auth", "yes", "--root-token-file",
                                        token_file, NULL};
    const struct cluster_options o = {.nodes = 1, .flags = flags};

    x.dir = probe_dir("gateway_tls");
    (void)snprintf(token_file, sizeof token_file, "%s/root", x.dir);
    write_file(token_file, root_token);
    wire_set_token(root_token);
    x.authority = authority_make(x.dir, "first");
    x.next = authority_make(x.dir, "second");
    x.files = authority_issue(x.authority, "port", NULL);
    x.cluster = cluster_start(&o);
    *state = &x;
    return 0;
}

static int group_teardown(void **state)
{
    struct fixture *x = *state;

    gateway_kill(&x->gateway);
    cluster_stop(x->cluster);
    authority_free(x->authority);
    authority_free(x->next);
    probe_dir_remove(x->dir);
    free(x->dir);
    return 0;
}

static void start(struct fixture *x)
{
    const char *const flags[] = {"--tls-cert", x->files.cert, "--tls-key",
                                 x->files.key, "--auth",      NULL};

    gateway_kill(&x->gateway);
    gateway_start(&x->gateway, x->cluster, flags);
}

/* Exit code of curl, which trusts this authority alone; *out may be NULL. For the console,
 * `token` is the code of the session. */
static int post(const struct fixture *x, const struct authority *trusted,
                const char *path, const char *token, const char *body, char **out)
{
    char url[128];
    char header[128];
    char cookies[512];
    struct run r;
    const char *const argv[] = {"/usr/bin/curl",
                                "-sS",
                                "-b",
                                cookies,
                                "-c",
                                cookies,
                                "--noproxy",
                                "*",
                                "--cacert",
                                authority_file(trusted),
                                "-H",
                                header,
                                "-d",
                                body,
                                "-H",
                                "Content-Type: application/json",
                                url,
                                NULL};

    (void)snprintf(cookies, sizeof cookies, "%s/cookies", x->dir);
    (void)snprintf(url, sizeof url, "https://127.0.0.1:%u%s", x->gateway.port, path);
    (void)snprintf(header, sizeof header, "%s%s",
                   token == NULL                       ? "X-Nobody: "
                   : strstr(path, "/console/") != NULL ? "X-Holdfast-Code: "
                                                       : "Authorization: Bearer ",
                   token != NULL ? token : "1");
    run_program(argv, "", 0, PATIENCE_MS, &r);
    if (out != NULL) {
        *out = r.out;
        r.out = NULL;
    }
    free(r.out);
    free(r.err);
    return r.exit_code;
}

static int curl(const struct fixture *x, const struct authority *trusted,
                const char *path, const char *token, char **out)
{
    return post(x, trusted, path, token, "{}", out);
}

static void expect(const struct fixture *x, const char *token, const char *text)
{
    char *out;

    assert_int_equal(curl(x, x->authority, "/v1/stats", token, &out), 0);
    if (strstr(out, text) == NULL) {
        fail_msg("the answer is not '%s' but %s", text, out);
    }
    free(out);
}

/* With --auth each request brings its own login, and gets that one's rights. */
static void over_tls_only_who_logs_in_is_served(void **state)
{
    struct fixture *x = *state;
    char body[256];

    start(x);
    expect(x, root_token, "{}");
    expect(x, NULL, "AuthFailed");
    expect(x, "fedcba9876543210", "AuthFailed");
    assert_int_equal(probe_http(x->gateway.port, "/healthz", body, sizeof body), 0);
    assert_int_equal(gateway_term(&x->gateway), 0);
}

static void the_console_names_the_tls_of_a_client(void **state)
{
    struct fixture *x = *state;
    char login[64];
    char code[100];
    char *out;

    start(x);
    post(x, x->authority, "/v1/queue-create", root_token, "{\"queue\":\"q\"}", NULL);
    post(x, x->authority, "/v1/receive", root_token, "{\"queues\":[\"q\"]}", NULL);
    post(x, x->authority, "/v1/queue-delete", root_token, "{\"queue\":\"q\"}", NULL);
    (void)snprintf(login, sizeof login, "{\"token\":\"%s\"}", root_token);
    post(x, x->authority, "/console/session", NULL, login, &out);
    assert_non_null(strstr(out, "\"code\""));
    assert_int_equal(sscanf(strstr(out, "\"code\""), "\"code\": \"%99[^\"]", code), 1);
    free(out);
    assert_int_equal(curl(x, x->authority, "/console/clients", code, &out), 0);
    assert_non_null(strstr(out, "\"TLS1.3 "));
    free(out);
    assert_int_equal(
        curl(x, x->authority, "/console/clients?close=1", "fedcba9876543210", &out), 0);
    assert_non_null(strstr(out, "AuthFailed"));
    free(out);
    assert_int_equal(gateway_term(&x->gateway), 0);
}

/* After SIGHUP whoever connects sees what is in the files now, unless it is of no use. */
static void a_new_certificate_needs_no_restart(void **state)
{
    struct fixture *x = *state;

    start(x);
    assert_int_equal(curl(x, x->next, "/healthz", NULL, NULL), CURL_NOT_TRUSTED);
    write_file(x->files.cert, "nothing\n");
    assert_int_equal(kill(x->gateway.pid, SIGHUP), 0);
    gateway_wait_log(&x->gateway, "keeping the current certificate");
    assert_int_equal(curl(x, x->authority, "/healthz", NULL, NULL), 0);

    x->files = authority_issue(x->next, "port", NULL);
    assert_int_equal(kill(x->gateway.pid, SIGHUP), 0);
    gateway_wait_log(&x->gateway, "certificate reloaded");
    assert_int_equal(curl(x, x->next, "/healthz", NULL, NULL), 0);
    assert_int_equal(curl(x, x->authority, "/healthz", NULL, NULL), CURL_NOT_TRUSTED);
    assert_int_equal(gateway_term(&x->gateway), 0);
    x->files = authority_issue(x->authority, "port", NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(over_tls_only_who_logs_in_is_served),
        cmocka_unit_test(the_console_names_the_tls_of_a_client),
        cmocka_unit_test(a_new_certificate_needs_no_restart),
    };

    return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
