/* test_stored.c: what the programs of a release left on a disk is opened, whole, by
 * those of today: a data directory that was closed in order, one whose log holds
 * everything, and a backup.
 *
 *     upgrade_stored FILE.tar.xz
 *
 * make_stored.sh made the file and says what is in it. `shown` has what the tool of that
 * release showed; all of it must be shown today, whatever has been added since. The nodes
 * live in the minute in which the file was made, else all that is in it would have
 * expired by now. */
#include "raftlog/level.h"
#include "tests/lib/cases.h"
#include "tests/upgrade/stored.h"

#include <inttypes.h>
#include <unistd.h>

#define FAKETIME "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
#define LINE_MAX 100000

#if defined(__SANITIZE_ADDRESS__)
#define SANITIZED 1
#else
#define SANITIZED 0
#endif

static const char *archive;

struct stored {
    char *dir;
    char digest[32], token[64];
    int64_t made; /* seconds since 1970 */
};

/* ---- the file ---- */

static const char *path_of(const struct stored *s, const char *name)
{
    static char path[512];

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    return path;
}

static FILE *open_text(const struct stored *s, const char *name)
{
    FILE *f = fopen(path_of(s, name), "r");

    if (f == NULL) {
        fail_msg("%s has no %s", archive, name);
    }
    return f;
}

/* The first word of a file. */
static void word_of(const struct stored *s, const char *name, char *out, size_t size)
{
    FILE *f = open_text(s, name);

    assert_non_null(fgets(out, (int)size, f));
    out[strcspn(out, "\n")] = '\0';
    fclose(f);
}

static int set_up(void **state)
{
    struct stored *s = calloc(1, sizeof *s);
    char made[32];

    assert_non_null(s);
    s->dir = stored_unpack(archive);
    word_of(s, "digest", s->digest, sizeof s->digest);
    word_of(s, "token", s->token, sizeof s->token);
    word_of(s, "time", made, sizeof made);
    s->made = strtoll(made, NULL, 10);
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct stored *s = *state;

    probe_dir_remove(s->dir);
    free(s->dir);
    free(s);
    return 0;
}

/* ---- nodes ---- */

/* The environment of a node whose wall clock shows when the file was made. False: there
 * is no way to do that here. */
static bool back_in_time(const struct stored *s)
{
    char offset[32];

    if (SANITIZED || access(FAKETIME, R_OK) != 0) {
        print_message("skipped: comparing what the tool shows needs libfaketime: "
                      "deploy/packages --tests\n");
        return false;
    }
    snprintf(offset, sizeof offset, "%+" PRId64 "s",
             s->made + 5 - probe_wall_ms() / 1000);
    setenv("LD_PRELOAD", FAKETIME, 1);
    setenv("FAKETIME", offset, 1);
    setenv("FAKETIME_DONT_FAKE_MONOTONIC", "1", 1);
    return true;
}

static void back_to_now(void)
{
    unsetenv("LD_PRELOAD");
    unsetenv("FAKETIME");
    unsetenv("FAKETIME_DONT_FAKE_MONOTONIC");
}

/* A node by itself on one of the stored directories, which it may change. */
static struct cluster *open_node(const struct stored *s, int node, const char *data)
{
    struct cluster_options o = {.nodes = node};
    struct cluster *c;

    o.data[node] = path_of(s, data);
    c = cluster_prepare(&o);
    c->count = c->total = node;
    node_start(c, node);
    return c;
}

/* ---- what the tool shows ---- */

/* Output of the tool of today: of any node (stale), or only of the leader. */
static void ask(struct cluster *c, int node, const char *words, bool stale,
                struct run *r)
{
    char line[1024];

    snprintf(line, sizeof line, "--cluster 127.0.0.1:%u --timeout %dms --json %s%s",
             c->node[node].client_port, PATIENCE_MS, words, stale ? " --stale" : "");
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, r);
}

static void compare_line(const char *command, const char *then_text,
                         const char *now_text)
{
    json_t *then = json_loads(then_text, 0, NULL);
    json_t *now = json_loads(now_text, 0, NULL);

    assert_non_null(then);
    if (now == NULL || !shown_holds(now, then)) {
        fail_msg("holdfast %s shows\n%s\nthe release that wrote it showed\n%s", command,
                 now_text, then_text);
    }
    json_decref(then);
    json_decref(now);
}

/* Ask all that was asked then. */
static void compare_all(const struct stored *s, struct cluster *c, int node, bool stale)
{
    FILE *f = open_text(s, "shown");
    char *line = malloc(LINE_MAX), *now = NULL, *rest = NULL;
    char command[256] = "";
    struct run r = {0};
    int commands = 0;

    assert_non_null(line);
    for (;;) {
        bool more = fgets(line, LINE_MAX, f) != NULL;

        if (more) {
            line[strcspn(line, "\n")] = '\0';
        }
        if (more && line[0] != '$') {
            now = strsep(&rest, "\n");
            compare_line(command, line, now != NULL ? now : "");
            continue;
        }
        if (rest != NULL && rest[0] != '\0') {
            fail_msg("holdfast %s shows more than then: %s", command, rest);
        }
        run_done(&r);
        if (!more) {
            break;
        }
        snprintf(command, sizeof command, "%s", line + 2);
        ask(c, node, command, stale, &r);
        if (r.exit_code != 0) {
            cluster_show_logs(c);
            fail_msg("holdfast %s: exit code %d: %s", command, r.exit_code, r.err);
        }
        rest = r.out;
        commands++;
    }
    assert_true(commands > 50);
    free(line);
    fclose(f);
}

/* The digest of the whole state, as the release had it. */
static void compare_digest(const struct stored *s, struct cluster *c, int node)
{
    struct answer a = {0};
    char digest[32];

    assert_status(node_status(c, node, true, &a), HF_OK);
    snprintf(digest, sizeof digest, "%016" PRIx64, a.reply.node_status.digest);
    assert_string_equal(digest, s->digest);
    answer_done(&a);
}

/* ---- the tests ---- */

static void wait_answers(struct cluster *c, int node)
{
    int64_t end = probe_deadline();
    struct answer a = {0};

    while (node_status(c, node, false, &a) != HF_OK) {
        if (probe_mono_ms() > end || !probe_alive(c->node[node].pid)) {
            cluster_show_logs(c);
            fail_msg("the node does not answer");
        }
        probe_pause(10);
    }
    answer_done(&a);
}

/* One member of three, alone: nobody leads, so the state stays as it is. */
static void a_member_holds_what_it_held(void **state)
{
    const struct stored *s = *state;
    const bool is_then = back_in_time(s);
    struct cluster *c = open_node(s, 2, "ended");

    back_to_now();
    wait_answers(c, 2);
    compare_digest(s, c, 2);
    if (is_then) {
        compare_all(s, c, 2, true);
    }
    assert_int_equal(node_term(c, 2), 0);
    cluster_stop(c);
}

/* holdfastd --rescue or --restore: prints the digest of what it made. */
static void make(const struct stored *s, const char *line)
{
    struct run r;

    run_words(cluster_program("holdfastd"), line, "", 0, PATIENCE_MS, &r);
    if (r.exit_code != 0 || strstr(r.out, s->digest) == NULL) {
        fail_msg("holdfastd %s: exit code %d, and not the digest %s: %s%s", line,
                 r.exit_code, s->digest, r.out, r.err);
    }
    run_done(&r);
}

/* What consumers of then hold is theirs still. */
static void receipts_are_honoured(const struct stored *s, struct cluster *c, int node)
{
    FILE *f = open_text(s, "receipts");
    char line[256], words[512];
    int count = 0;

    while (fgets(line, sizeof line, f) != NULL) {
        struct run r;

        line[strcspn(line, "\n")] = '\0';
        snprintf(words, sizeof words, "ack %s", line);
        ask(c, node, words, false, &r);
        if (r.exit_code != 0) {
            fail_msg("holdfast %s: %s%s", words, r.out, r.err);
        }
        run_done(&r);
        count++;
    }
    fclose(f);
    assert_true(count > 0);
}

/* And so are a dedup id, a token and a password. */
static void names_are_known(const struct stored *s, struct cluster *c, int node)
{
    struct run r;
    char words[512];

    ask(c, node, "send once third --dedup-id one", false, &r);
    assert_non_null(strstr(r.out, "\"duplicate\":true"));
    run_done(&r);
    snprintf(words, sizeof words, "send once fourth --token-file %s",
             path_of(s, "token"));
    ask(c, node, words, false, &r);
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
    snprintf(words, sizeof words, "user list --user ann --password-file %s",
             path_of(s, "password"));
    ask(c, node, words, false, &r);
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
}

/* Release 0.9.0 stored this copy with a length that it could not read itself. */
static void a_resent_message_is_delivered(const struct stored *s, struct cluster *c,
                                          int node)
{
    char *shown = shown_read(path_of(s, "shown"));
    struct run r;

    if (strstr(shown, "$ queue show resent:mail\n") != NULL) {
        ask(c, node, "receive resent:mail --ack", false, &r);
        assert_int_equal(r.exit_code, 0);
        assert_non_null(strstr(r.out, "\"body\":\"once more\""));
        run_done(&r);
    }
    free(shown);
}

static void assert_serves_level(struct cluster *c, int node, uint32_t level)
{
    struct answer a = {0};

    assert_status(node_status(c, node, false, &a), HF_OK);
    assert_int_equal(a.reply.node_status.level, level);
    answer_done(&a);
}

/* A node that leads on a directory made of what was stored. */
static void serve(const struct stored *s, int node, const char *data, uint32_t level)
{
    struct cluster *c;

    if (!back_in_time(s)) {
        return;
    }
    c = open_node(s, node, data);
    back_to_now();
    cluster_leader(c, PATIENCE_MS);
    assert_serves_level(c, node, level);
    compare_all(s, c, node, false);
    a_resent_message_is_delivered(s, c, node);
    receipts_are_honoured(s, c, node);
    names_are_known(s, c, node);
    assert_int_equal(node_term(c, node), 0);
    cluster_stop(c);
}

/* The whole log is applied anew: each command decides as it did then. */
static void a_log_is_applied_as_it_was(void **state)
{
    const struct stored *s = *state;
    char line[1024];

    snprintf(line, sizeof line, "--rescue --confirm --json --data %s",
             path_of(s, "killed"));
    make(s, line);
    serve(s, 3, "killed", LEVEL_SERVED);
}

static void a_backup_is_restored(void **state)
{
    const struct stored *s = *state;
    char line[1024];

    snprintf(line, sizeof line, "--restore %s/backup --json --data %s/restored", s->dir,
             s->dir);
    make(s, line);
    serve(s, 1, "restored", LEVEL_HIGHEST);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_holds_what_it_held),
        cmocka_unit_test(a_log_is_applied_as_it_was),
        cmocka_unit_test(a_backup_is_restored),
    };

    if (argc != 2) {
        fprintf(stderr, "usage: %s FILE.tar.xz\n", argv[0]);
        return 2;
    }
    archive = argv[1];
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
