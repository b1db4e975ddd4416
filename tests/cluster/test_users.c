/* test_users.c: a cluster that wants logins: who gets in, who may do what, and what
 * those are told who may not. */
#include "tests/lib/cases.h"

#include "proto/client/finder.h"
#include "proto/holdfast.h"
#include "proto/secret.h"

#include <unistd.h>

static const char root_token[] = "0123456789abcdef0123456789abcdef";
static char root_file[64] = "/tmp/holdfast-root-XXXXXX";
static char password_file[64] = "/tmp/holdfast-password-XXXXXX";

static void write_file(char *path, const char *text)
{
    int fd = strstr(path, "XXXXXX") != NULL ? mkstemp(path) : -1;
    FILE *f = fd >= 0 ? fdopen(fd, "w") : fopen(path, "w");

    assert_non_null(f);
    fputs(text, f);
    assert_int_equal(fclose(f), 0);
}

static int group_setup(void **state)
{
    static const char *flags[] = {
        "--auth", "yes", "--root-token-file", root_file, "--secret", "peers", NULL};
    const struct cluster_options options = {.flags = flags};

    write_file(root_file, root_token);
    write_file(password_file, "secret phrase\n");
    wire_set_token(root_token);
    *state = cluster_start(&options);
    return 0;
}

static int group_teardown(void **state)
{
    cluster_stop(*state);
    unlink(root_file);
    unlink(password_file);
    return 0;
}

/* "holdfast --cluster ... WORDS" with the login that the environment gives. */
static void tool(struct cluster *c, struct run *r, const char *line)
{
    cluster_cli(cluster_addresses(c), line, "", 0, r);
}

static void as_root(void)
{
    setenv("HOLDFAST_TOKEN", root_token, 1);
    unsetenv("HOLDFAST_USER");
    unsetenv("HOLDFAST_PASSWORD");
}

static void as_user(const char *user, const char *password)
{
    unsetenv("HOLDFAST_TOKEN");
    setenv("HOLDFAST_USER", user, 1);
    setenv("HOLDFAST_PASSWORD", password, 1);
}

static void as_nobody(void)
{
    unsetenv("HOLDFAST_TOKEN");
    unsetenv("HOLDFAST_USER");
    unsetenv("HOLDFAST_PASSWORD");
}

/* It ends with this code, and says this (on either stream). */
static void expect(struct cluster *c, int code, const char *says, const char *line)
{
    char whole[512];

    /* Just after a restart, a login can cost a key derivation for each node, several times. */
    snprintf(whole, sizeof whole, "--timeout 50s %s", line);
    cluster_cli_expect(cluster_addresses(c), code, says, whole);
}

static void make_user(struct cluster *c, const char *user)
{
    char line[256];

    as_root();
    snprintf(line, sizeof line, "user create %s --new-password-file %s", user,
             password_file);
    expect(c, 0, "created", line);
}

static void who_does_not_log_in_gets_one_sentence(void **state)
{
    struct cluster *c = *state;

    make_user(c, "eve");
    as_nobody();
    expect(c, 1, "requires a login", "queue create q1");
    as_user("eve", "wrong");
    expect(c, 1, "wrong password", "queue create q1");
    as_user("nobody", "secret phrase");
    expect(c, 1, "wrong password", "queue create q1");
    setenv("HOLDFAST_TOKEN", "this-is-no-token-0", 1);
    unsetenv("HOLDFAST_USER");
    expect(c, 1, "unknown, expired or revoked", "queue create q1");
    as_user("eve", "secret phrase");
    expect(c, 1, "no permission to manage on q1", "queue create q1");
    expect(c, 1, "no permission on any queue or topic", "queue list");
    as_root();
    expect(c, 0, "q1", "queue create q1");
    cluster_agree(c);
}

static void rights_are_taken_and_given_at_once(void **state)
{
    struct cluster *c = *state;

    make_user(c, "ann");
    expect(c, 0, "", "queue create jobs");
    expect(c, 0, "", "queue create jobs/eu");
    as_user("ann", "secret phrase");
    expect(c, 1, "no permission to send on jobs", "send jobs hello");
    as_root();
    expect(c, 0, "may send on jobs", "user grant ann jobs send");
    as_user("ann", "secret phrase");
    expect(c, 0, "", "send jobs hello");
    expect(c, 1, "no permission to receive on jobs", "receive jobs");
    expect(c, 1, "no permission to send on jobs/eu", "send jobs/eu hello");
    expect(c, 1, "no permission to cluster", "user list");
    expect(c, 1, "no permission to cluster", "user grant ann * all");
    as_root();
    expect(c, 0, "may send receive on jobs*", "user grant ann jobs* send receive");
    as_user("ann", "secret phrase");
    expect(c, 0, "hello", "receive jobs --ack");
    expect(c, 0, "jobs/eu", "queue list jobs");
    expect(c, 0, "may send receive on jobs*", "user show ann");
    as_root();
    expect(c, 0, "", "user revoke ann jobs*");
    expect(c, 0, "", "user revoke ann jobs");
    as_user("ann", "secret phrase");
    expect(c, 1, "no permission to send on jobs", "send jobs hello");
    cluster_agree(c);
}

static void tokens_end(void **state)
{
    struct cluster *c = *state;
    struct run r;
    char token[128];

    make_user(c, "ci");
    expect(c, 0, "", "user grant ci * send receive manage");
    tool(c, &r, "user token ci build --expires-in 1h");
    assert_int_equal(r.exit_code, 0);
    snprintf(token, sizeof token, "%.*s", (int)strcspn(r.out, "\n"), r.out);
    run_done(&r);
    as_nobody();
    setenv("HOLDFAST_TOKEN", token, 1);
    expect(c, 0, "", "queue create built");
    as_root();
    expect(c, 0, "token build", "user show ci");
    expect(c, 0, "", "user revoke-token ci build");
    as_nobody();
    setenv("HOLDFAST_TOKEN", token, 1);
    expect(c, 1, "unknown, expired or revoked", "send built x");
    as_root();
    expect(c, 1, "is in the past", "user token ci late --expires 2020-01-01T00:00:00Z");
    expect(c, 1, "is in the past", "queue pause built --until 2020-01-01T00:00:00Z");
    cluster_agree(c);
}

static void one_changes_the_own_password(void **state)
{
    struct cluster *c = *state;
    char line[256];

    make_user(c, "pat");
    expect(c, 0, "", "user grant pat pats send manage");
    write_file(password_file, "another phrase\n");
    as_user("pat", "secret phrase");
    snprintf(line, sizeof line, "user password pat --new-password-file %s",
             password_file);
    expect(c, 0, "new password", line);
    expect(c, 1, "wrong password", "queue create pats");
    as_user("pat", "another phrase");
    expect(c, 0, "", "queue create pats");
    snprintf(line, sizeof line, "user password ann --new-password-file %s",
             password_file);
    expect(c, 1, "no permission to cluster", line);
    write_file(password_file, "secret phrase\n");
    cluster_agree(c);
}

/* A connection that waits does not outlive its right to. */
static void who_waits_is_sent_away(void **state)
{
    struct cluster *c = *state;
    struct op_request login = {.op = OP_AUTH_TOKEN};
    struct op_request receive = {.op = OP_RECEIVE};
    struct slice queue = slice_text("watched");
    struct answer a = {0};
    struct wire *w;
    struct run r;
    char token[128];
    uint64_t id;
    int leader;

    make_user(c, "wally");
    expect(c, 0, "", "queue create watched");
    expect(c, 0, "", "user grant wally watched receive");
    tool(c, &r, "user token wally t");
    snprintf(token, sizeof token, "%.*s", (int)strcspn(r.out, "\n"), r.out);
    run_done(&r);
    leader = cluster_leader(c, PATIENCE_MS);
    wire_set_token(NULL);
    w = wire_open(c->node[leader].client_port, "wally");
    wire_set_token(root_token);
    assert_non_null(w);
    receive.receive.queues = &queue;
    receive.receive.queue_count = 1;
    receive.receive.max = 1;
    receive.receive.wait_ms = 60000;
    assert_status(wire_call(w, &receive, PATIENCE_MS, &a), HF_E_AUTH_FAILED);
    login.auth_token.token = slice_text(token);
    assert_status(wire_call(w, &login, PATIENCE_MS, &a), HF_OK);
    id = wire_post(w, &receive);
    assert_status(wire_take(w, id, OP_RECEIVE, 200, &a), HF_E_TIMEOUT); /* it waits */
    expect(c, 0, "", "user revoke wally watched");
    assert_status(wire_take(w, id, OP_RECEIVE, PATIENCE_MS, &a), HF_E_CLOSED);
    wire_close(w);
    answer_done(&a);
    cluster_agree(c);
}

static void a_user_has_its_own_limit_of_connections(void **state)
{
    struct cluster *c = *state;
    struct op_request login = {.op = OP_AUTH_TOKEN};
    struct answer a = {0};
    struct wire *w[2];
    struct run r;
    int leader = cluster_leader(c, PATIENCE_MS);

    make_user(c, "lim");
    as_user("lim", "secret phrase");
    expect(c, 1, "no permission to cluster", "user limit lim --connections 9");
    as_root();
    expect(c, 0, "limited", "user limit lim --connections 1");
    expect(c, 0, "enabled", "user enable lim");
    expect(c, 0, "lim  (connections: at most 1)", "user list");
    tool(c, &r, "user token lim t");
    login.auth_token.token = slice_of(r.out, strcspn(r.out, "\n"));
    for (int i = 0; i < 2; i++) {
        w[i] = wire_open(c->node[leader].client_port, "lim");
        assert_status(wire_call(w[i], &login, PATIENCE_MS, &a), i == 0 ? HF_OK : HF_E_RATE_LIMITED);
    }
    expect(c, 0, "no limit", "user limit lim --connections 0");
    assert_status(wire_call(w[1], &login, PATIENCE_MS, &a), HF_OK);
    wire_close(w[0]);
    wire_close(w[1]);
    answer_done(&a);
    run_done(&r);
}

static void policies_are_for_administrators(void **state)
{
    struct cluster *c = *state;

    make_user(c, "polly");
    expect(c, 0, "", "user grant polly p/* manage");
    expect(c, 1, "a pattern can contain", "policy set ^p/ lease=7m");
    expect(c, 0, "has its policy", "policy set p/* lease=7m --max-queues 1");
    expect(c, 0, "has its policy", "policy set * --max-queues 900");
    expect(c, 0, "* --max-queues 900\np/* lease=7m --max-queues 1\n", "policy list");
    expect(c, 0, "900", "policy list --json");
    as_user("polly", "secret phrase");
    expect(c, 0, "created", "queue create p/1");
    expect(c, 0, " 7m", "queue show p/1");
    expect(c, 1, "the policy for p/* allows 1", "queue create p/2");
    expect(c, 1, "no permission to cluster", "policy remove p/*");
    expect(c, 1, "name a queue that you manage", "policy list");
    as_root();
    expect(c, 0, "has no ordinary policy", "policy remove p/*");
    expect(c, 0, "created", "queue create p/2");
    expect(c, 0, "changed: 1", "policy set p/?,!*2 lease=9m --override --priority 3");
    expect(c, 0, "lease=9m --priority 3 --override", "policy list p/1");
    expect(c, 1, "a policy overrides lease", "queue set p/1 lease=1m");
    expect(c, 0, "no overriding policy", "policy remove p/?,!*2 --override");
    expect(c, 0, "changed: 2", "policy set p/* lease=1m --existing");
    cluster_agree(c);
}

/* Who is connected is nobody's business but an administrator's. */
static void connections_are_for_administrators(void **state)
{
    struct cluster *c = *state;

    make_user(c, "carl");
    expect(c, 0, "", "user grant carl * send receive manage");
    cluster_agree(c); /* each node judges by itself */
    as_user("carl", "secret phrase");
    expect(c, 1, "no permission to cluster", "connection list");
    expect(c, 1, "no permission to cluster", "connection close 1.1");
    as_root();
    expect(c, 0, "user @root", "connection list");
    cluster_agree(c);
}

/* Users are state: they are there after the death of the leader, and of all nodes. */
static void users_survive(void **state)
{
    struct cluster *c = *state;

    make_user(c, "sam");
    expect(c, 0, "", "user grant sam sams manage send");
    node_kill(c, cluster_leader(c, PATIENCE_MS));
    as_user("sam", "secret phrase");
    expect(c, 0, "", "queue create sams");
    for (int i = 1; i <= 3; i++) {
        if (c->node[i].pid != 0) {
            node_kill(c, i);
        }
    }
    for (int i = 1; i <= 3; i++) {
        node_start(c, i);
    }
    expect(c, 0, "", "send sams x");
    as_root();
    expect(c, 0, "", "user disable sam");
    as_user("sam", "secret phrase");
    expect(c, 1, "wrong password", "send sams x");
    as_root();
    expect(c, 0, "", "user enable sam");
    as_user("sam", "secret phrase");
    expect(c, 0, "", "send sams x");
    cluster_agree(c);
}

/* A slow machine, played by the linker: each key derivation moves this program's clock on. */
static int64_t derivation_ms;
static int64_t skipped_ms;

int64_t __real_clock_mono_ms(void);
int64_t __wrap_clock_mono_ms(void);
__typeof__(secret_stretch) __real_secret_stretch, __wrap_secret_stretch;

int64_t __wrap_clock_mono_ms(void)
{
    return __real_clock_mono_ms() + skipped_ms;
}

bool __wrap_secret_stretch(struct slice password, struct slice salt, uint32_t iterations,
                           uint8_t out[SECRET_HASH_BYTES])
{
    skipped_ms += derivation_ms;
    return __real_secret_stretch(password, salt, iterations, out);
}

static int ping_as(struct cluster *c, const char *user, const char *password)
{
    struct hf_options options;
    struct hf_client *client;
    int rc;

    hf_options_init(&options);
    options.user = user;
    options.password = password;
    options.timeout_ms = 120000;
    assert_int_equal(hf_client_open(cluster_addresses(c), &options, &client, NULL), HF_OK);
    rc = hf_ping(client, NULL);
    hf_client_close(client);
    return rc;
}

static void the_library_revokes_only_with_a_choice(void **state)
{
    struct cluster *c = *state;
    struct hf_options options;
    struct hf_client *client;

    make_user(c, "liv");
    expect(c, 0, "", "topic create lost");
    expect(c, 0, "", "queue create livs");
    hf_options_init(&options);
    options.token = root_token;
    options.timeout_ms = 120000;
    assert_int_equal(hf_client_open(cluster_addresses(c), &options, &client, NULL), HF_OK);
    assert_status(hf_grant_set(client, "liv", "l*", HF_RIGHT_MANAGE, NULL), HF_OK);
    assert_status(hf_grant_set(client, "liv", "livs", HF_RIGHT_RECEIVE, NULL), HF_OK);
    assert_status(hf_topic_subscribe_where(client, "lost", "livs", NULL, "n > 1", 0, NULL, NULL),
                  HF_OK);
    assert_status(hf_grant_set(client, "liv", "l*", 0, NULL), HF_E_HAS_DEPENDENTS);
    assert_status(hf_grant_set_with(client, "liv", "l*", 0, HF_REMOVE_DEPENDENTS, NULL), HF_OK);
    assert_status(hf_topic_unsubscribe(client, "lost", "livs", NULL), HF_E_NOT_FOUND);
    hf_client_close(client);
    cluster_agree(c);
}

static void a_slow_client_learns_why_its_login_fails(void **state)
{
    struct cluster *c = *state;

    make_user(c, "slow");
    derivation_ms = FINDER_HELLO_MS + 1;
    assert_int_equal(ping_as(c, "slow", "secret phrase"), HF_OK);
    assert_int_equal(ping_as(c, "slow", "wrong"), HF_E_AUTH_FAILED);
    /* Each node invents its own salt for an unknown user, so each causes a derivation. */
    assert_int_equal(ping_as(c, "unknown", "secret phrase"), HF_E_AUTH_FAILED);
    derivation_ms = 0;
}

static void administrators_leave_a_trace(void **state)
{
    struct cluster *c = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE};
    struct answer a = {0};
    struct wire *w;
    int leader = cluster_leader(c, PATIENCE_MS);

    as_root();
    expect(c, 0, "", "queue create traced");
    assert_true(node_log_contains(
        c, leader, "op=QUEUE_CREATE target=traced result=OK"));
    assert_true(node_log_contains(c, leader, "user=@root"));
    expect(c, 0, "", "queue set traced lease=1m priority_default=3");
    assert_true(node_log_contains(
        c, leader,
        "op=QUEUE_SET target=traced change=lease=60000,priority_default=3 result=OK"));
    expect(c, 0, "", "queue pause traced --mode send");
    assert_true(
        node_log_contains(c, leader, "op=PAUSE target=traced change=send result=OK"));
    expect(c, 0, "", "user disable ann");
    expect(c, 0, "", "user enable ann");
    assert_true(
        node_log_contains(c, leader, "op=USER_SET target=ann change=disabled result=OK"));
    expect(c, 1, "", "cluster remove 77");
    assert_true(node_log_contains(c, leader, "op=MEMBER_REMOVE target=77 result="));
    as_user("ann", "secret phrase");
    expect(c, 1, "no permission to manage", "queue delete traced");
    assert_true(node_log_contains(
        c, leader, "op=QUEUE_DELETE target=traced result=AccessDenied"));
    /* Who does not say who it is has a line of its own, too, with its own outcome. */
    wire_set_token(NULL);
    w = wire_open(c->node[leader].client_port, "stranger");
    wire_set_token(root_token);
    assert_non_null(w);
    purge.queue_purge.queue = slice_text("traced");
    assert_status(wire_call(w, &purge, PATIENCE_MS, &a), HF_E_AUTH_FAILED);
    assert_true(node_log_contains(
        c, leader, "op=QUEUE_PURGE target=traced result=AuthFailed"));
    wire_close(w);
    answer_done(&a);
    as_root();
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(who_does_not_log_in_gets_one_sentence),
        cluster_unit_test(rights_are_taken_and_given_at_once),
        cluster_unit_test(tokens_end),
        cluster_unit_test(one_changes_the_own_password),
        cluster_unit_test(who_waits_is_sent_away),
        cluster_unit_test(connections_are_for_administrators),
        cluster_unit_test(a_user_has_its_own_limit_of_connections),
        cluster_unit_test(policies_are_for_administrators),
        cluster_unit_test(users_survive),
        cluster_unit_test(the_library_revokes_only_with_a_choice),
        cluster_unit_test(a_slow_client_learns_why_its_login_fails),
        cluster_unit_test(administrators_leave_a_trace),
    };

    return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
