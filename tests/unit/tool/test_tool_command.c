/* test_tool_command.c: the command line: usage errors, help, and that docs/cli.md is
 * what the table says. No cluster is needed: nothing here gets as far as one. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_example.h"
#include "broker/tool/tool_near.h"
#include "tests/lib/page.h"
#include "tests/lib/test.h"

#include <unistd.h>

/* Run with stdout and stderr in one text; the caller frees it. */
static int run(const char *line, char **text)
{
    char copy[512];
    char *argv[32] = {"holdfast"};
    int argc = 1;
    char *save = NULL;
    FILE *file = tmpfile();
    int out = dup(STDOUT_FILENO);
    int err = dup(STDERR_FILENO);
    long size;
    int code;

    assert_non_null(file);
    snprintf(copy, sizeof copy, "%s", line);
    for (char *word = strtok_r(copy, " ", &save); word != NULL;
         word = strtok_r(NULL, " ", &save)) {
        argv[argc++] = word;
    }
    fflush(stdout);
    dup2(fileno(file), STDOUT_FILENO);
    dup2(fileno(file), STDERR_FILENO);
    code = tool_main(argc, argv);
    fflush(stdout);
    fflush(stderr);
    dup2(out, STDOUT_FILENO);
    dup2(err, STDERR_FILENO);
    close(out);
    close(err);
    fseek(file, 0, SEEK_END);
    size = ftell(file);
    rewind(file);
    *text = calloc(1, (size_t)size + 1);
    assert_non_null(*text);
    assert_int_equal(fread(*text, 1, (size_t)size, file), size);
    fclose(file);
    return code;
}

static void expect(const char *line, int code, const char *part)
{
    char *text;
    int got = run(line, &text);

    if (got != code || strstr(text, part) == NULL) {
        fail_msg("holdfast %s: exit %d, printed: %s", line, got, text);
    }
    free(text);
}

/* Wrong usage that is told once, not by every function it passes. */
static void expect_once(const char *line, const char *part)
{
    char *text;
    int got = run(line, &text);
    const char *first = strstr(text, part);

    if (got != TOOL_USAGE || first == NULL || strstr(first + 1, part) != NULL) {
        fail_msg("holdfast %s: exit %d, printed: %s", line, got, text);
    }
    free(text);
}

/* Wrong usage ends with 2, says what is wrong and where help is. */
static void wrong_usage_is_told(void **state)
{
    (void)state;
    expect("", TOOL_USAGE, "usage: holdfast");
    expect("frob", TOOL_USAGE, "holdfast: frob: unknown command: see 'holdfast --help'");
    expect("queue frob", TOOL_USAGE, "holdfast: queue frob: unknown command");
    expect(
        "queue", TOOL_USAGE,
        "queue: a subcommand is required: see 'holdfast queue --help'");
    expect("send", TOOL_USAGE,
           "holdfast: send: expected QUEUE [BODY]: see 'holdfast send --help'");
    expect("send q a b", TOOL_USAGE, "expected QUEUE [BODY]");
    expect("send q", TOOL_USAGE, "exactly one of BODY, --file and --lines");
    expect("send q body --lines", TOOL_USAGE, "exactly one of BODY, --file and --lines");
    expect("send q body --delay 10", TOOL_USAGE, "--delay 10 is not a duration");
    expect("send q body --delay 1s --at 0", TOOL_USAGE, "--delay and --at cannot be used together");
    expect("send q body --at never", TOOL_USAGE, "--at never is not a time");
    expect("send q body --priority 17", TOOL_USAGE, "not a number from 1 to 16");
    expect("send q body --delay", TOOL_USAGE, "--delay requires a value (DURATION)");
    expect("send q body --attr novalue", TOOL_USAGE, "is not NAME=VALUE");
    expect("send q body --force", TOOL_USAGE, "has no flag --force");
    expect("send q body --dely 5s", TOOL_USAGE,
           "unknown flag --dely (did you mean --delay?): see 'holdfast send --help'");
    expect("send q body --at 1797577200", TOOL_USAGE,
           "looks like Unix seconds: write 1797577200000");
    expect("queue create q --set retention=345600", TOOL_USAGE,
           "has no unit: write 345600s, 4d or 345600ms");
    expect("queue set q delay=10", TOOL_USAGE, "has no unit: write 10s");
    expect("queue create q lease=30", TOOL_USAGE, "has no unit: write 30s");
    expect("redrive start q --filter a&&b", TOOL_USAGE, "write 'a || b'");
    expect("receive q --tag a|b", TOOL_USAGE, "write 'a || b'");
    expect("send q -body", TOOL_USAGE, "put -- before arguments that start with -");
    expect("send q body --tag a --tag b", TOOL_USAGE, "--tag is given more than once");
    expect("queue delete q --force=yes", TOOL_USAGE, "--force does not take a value");
    expect("receive q --max 257", TOOL_USAGE, "not a number from 1 to 256");
    expect("ack q", TOOL_USAGE, "expected QUEUE RECEIPT...");
    expect("ack q xyz", TOOL_USAGE, "'xyz' is not a receipt of 62 hex digits");
    expect("extend q 00 10", TOOL_USAGE, "10 is not a duration");
    expect("kick q", TOOL_USAGE, "specify either a message ID or --count");
    expect("kick q 5 --count 2", TOOL_USAGE, "specify either a message ID or --count");
    expect("peek q --state gone", TOOL_USAGE, "--state gone is not ready");
    expect("worker q", TOOL_USAGE, "expected QUEUE -- COMMAND ARG...");
    expect("worker q -- /no/such/program", TOOL_USAGE, "program '/no/such/program' not found");
    expect("worker q -- /dev/null", TOOL_USAGE, "'/dev/null' is not executable");
    expect("cluster add x", TOOL_USAGE, "'x' is not a node ID");
    expect("bench --scenario frob", TOOL_USAGE, "unknown scenario 'frob'");
    expect("bench --scenario send --queues 2", TOOL_USAGE,
           "need the scenario roundtrip");
    expect("bench --scenario send --groups 2", TOOL_USAGE, "lifecycle or roundtrip");
    expect("bench --queues 2 --producers 2", TOOL_USAGE, "uses --connections instead");
    expect("bench --queues 2 --rate 5", TOOL_USAGE, "does not accept --rate");
    expect("bench --queues 2 --window 6", TOOL_USAGE, "must be a multiple of 4");
    expect("bench --queues 2 --window 2052", TOOL_USAGE, "at most 2048");
    expect("bench --queues 2 --window 8 --inflight 2", TOOL_USAGE,
           "either --window or");
    expect("bench --window 8 --batch 9", TOOL_USAGE, "at least --batch");
    expect("bench --batch 1 --receive 17", TOOL_USAGE, "at most --batch times");
    expect("bench --queues 2 --receive 8", TOOL_USAGE, "needs the scenario lifecycle");
    expect("bench --window 8 --rate 9", TOOL_USAGE, "cannot be combined with --rate");
    expect("bench --size 65536 --batch 17", TOOL_USAGE, "batch limit of 1 MiB");
    expect("stats --timeout 0", TOOL_USAGE, "--timeout must be");
    expect("stats --cluster host:port", TOOL_USAGE, "'host:port' is not HOST:PORT");
    expect("stats --cluster host:0", TOOL_USAGE, "'host:0' is not HOST:PORT");
    expect("stats --cluster host:99999", TOOL_USAGE, "'host:99999' is not HOST:PORT");
    expect("bench --duration 0", TOOL_USAGE, "--duration must be from 1ms to 24h");
    expect_once("stats --cluster ,,", "no node address was given");
    expect("send q --file /no/such/file", TOOL_REFUSED,
           "holdfast: send: --file /no/such/file: No such file or directory: check the path and its permissions");
    expect("queue set q novalue", TOOL_USAGE, "'novalue' is not NAME=VALUE");
}

/* Every command explains itself, whatever else is on the line, without a cluster. */
static void every_command_has_help(void **state)
{
    (void)state;
    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        char line[100];
        char usage[100];

        snprintf(line, sizeof line, "%s --help", c->name);
        snprintf(usage, sizeof usage, "usage: holdfast %s", c->name);
        expect(line, TOOL_DONE, usage);
    }
    expect("queue create --help", TOOL_DONE, "lease=30s  ");
    expect("queue set --help", TOOL_DONE, "VisibilityTimeout");
    expect("--help", TOOL_DONE, "queue create");
    expect("-h", TOOL_DONE, "queue create");
    expect("help", TOOL_DONE, "queue create");
    expect("help send", TOOL_DONE, "usage: holdfast send");
    expect("help queue create", TOOL_DONE, "usage: holdfast queue create");
    expect("help queue", TOOL_DONE, "holdfast queue purge QUEUE");
    expect("help frob", TOOL_USAGE, "frob: unknown command");
    expect("--version", TOOL_DONE, "holdfast " HOLDFAST_VERSION);
    expect("completion tcsh", TOOL_USAGE, "unknown shell 'tcsh'");
    expect("queue --help", TOOL_DONE, "holdfast queue purge QUEUE");
}

static void mistakes_get_a_suggestion(void **state)
{
    static const char *const cases[][2] = {
        {"recieve q", "(did you mean 'receive'?)"},
        {"queue ls", "(did you mean 'queue list'?)"},
        {"queues", "(did you mean 'queue list'?)"},
        {"topic subscibe t q", "(did you mean 'topic subscribe'?)"},
        {"push rm q", "(did you mean 'push remove'?)"},
        {"create queue q", "(did you mean 'queue create'?)"},
        {"list topics", "(did you mean 'topic list'?)"},
        {"queue send q", "(did you mean 'send'?)"},
        {"cancel q", "(did you mean 'job cancel', 'bundle cancel', 'schedule cancel' or 'redrive cancel'?)"},
        {"send q x --dealy=5s", "(did you mean --delay?)"},
        {"--clutser x stats", "(did you mean --cluster?)"},
        {"send q x --line", "(did you mean --lines?)"},
        {"ack q 00000000000000010000000000000002", "is a message ID, not a receipt"},
        {"schedule cancel q order-17", "for a key, use --key"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect(cases[i][0], TOOL_USAGE, cases[i][1]);
    }
}

/* N is the only placeholder of one letter. */
static void expect_spelled_out(const struct tool_command *c, const char *text)
{
    while (text != NULL && *text != '\0') {
        size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");

        if (len == 1 && text[0] != 'N') {
            fail_msg("%s: spell out the placeholder %c", c->name, text[0]);
        }
        text += len > 0 ? len : 1;
    }
}

static void the_first_help_fits_one_screen(void **state)
{
    char *help;
    int lines = 0;

    (void)state;
    assert_int_equal(run("--help", &help), TOOL_DONE);
    for (const char *line = help; *line != '\0'; line += strcspn(line, "\n") + 1, lines++) {
        assert_true(strcspn(line, "\n") <= 80);
    }
    assert_in_range(lines, 15, 23);
    assert_non_null(strstr(help, "failed retry"));
    assert_non_null(strstr(help, "holdfast help all"));
    free(help);
}

static void every_command_has_a_heading_placeholders_and_an_example(void **state)
{
    const char *others;
    char *help;

    (void)state;
    assert_int_equal(run("help all", &help), TOOL_DONE);
    others = strstr(help, "Other commands:");
    assert_non_null(others);
    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        char line[100];

        snprintf(line, sizeof line, "\n  %s ", c->name);
        if (strstr(others, line) != NULL && strcmp(c->name, "bench") != 0 &&
            strcmp(c->name, "completion") != 0) {
            fail_msg("%s: give it a heading in tool_help.c", c->name);
        }
        if (tool_example(c, 0) == NULL) {
            fail_msg("%s: add an example to tool_example.c", c->name);
        }
        expect_spelled_out(c, c->words);
        for (const struct tool_flag *f = c->flags; f != NULL && f->name != NULL; f++) {
            expect_spelled_out(c, f->value);
        }
    }
    free(help);
}

/* The table is sound: names are unique, and a flag takes a value in one command as in
 * another. Only `drill` differs, so its --lines and --check must follow its name. */
static void table_is_sound(void **state)
{
    (void)state;
    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        assert_non_null(c->run);
        assert_true(c->words_min <= c->words_max);
        assert_true(c->summary[strlen(c->summary) - 1] != '.');
        for (const struct tool_command *d = tool_commands; d < c; d++) {
            assert_string_not_equal(c->name, d->name);
        }
        for (const struct tool_flag *f = c->flags; f != NULL && f->name != NULL; f++) {
            for (const struct tool_command *d = tool_commands; d->name != NULL; d++) {
                for (const struct tool_flag *g = d->flags; g != NULL && g->name != NULL;
                     g++) {
                    if (strcmp(f->name, g->name) == 0 && strcmp(c->name, "drill") != 0 &&
                        strcmp(d->name, "drill") != 0) {
                        assert_int_equal(f->value == NULL, g->value == NULL);
                    }
                }
            }
        }
    }
}

/* Run tool_refused with stderr in a text. */
static void expect_refused(const struct hf_error *error, const char *whole)
{
    const struct tool t = {.command = &tool_commands[0]};
    FILE *file = tmpfile();
    int err = dup(STDERR_FILENO);
    char text[600] = "";
    size_t len;

    assert_non_null(file);
    fflush(stderr);
    dup2(fileno(file), STDERR_FILENO);
    assert_int_equal(tool_refused(&t, "q", error), TOOL_REFUSED);
    fflush(stderr);
    dup2(err, STDERR_FILENO);
    close(err);
    rewind(file);
    len = fread(text, 1, sizeof text - 1, file);
    text[len] = '\0';
    fclose(file);
    assert_string_equal(text, whole);
}

/* Bounds are told once, and a moment as a date. */
static void bounds_are_told_once(void **state)
{
    struct hf_error error = {
        .status = HF_E_INVALID_ARGUMENT, .has_bounds = 1, .low = 0, .high = 10};

    (void)state;
    snprintf(error.element, sizeof error.element, "delay");
    snprintf(error.sentence, sizeof error.sentence, "delay must be from 0 to 10");
    expect_refused(&error, "holdfast: queue create q: InvalidArgument, delay must be "
                           "from 0 to 10: see 'holdfast queue create "
                           "--help'\n");
    snprintf(error.sentence, sizeof error.sentence, "delay is too long");
    expect_refused(&error, "holdfast: queue create q: InvalidArgument, delay is too "
                           "long (delay: 0 to 10): see 'holdfast queue "
                           "create --help'\n");
    error.high = 1827634373065;
    snprintf(error.element, sizeof error.element, "deliver_at");
    snprintf(error.sentence, sizeof error.sentence, "deliver_at is too late");
    expect_refused(&error,
                   "holdfast: queue create q: InvalidArgument, deliver_at is too late "
                   "(the queue's max_delay allows no later than 2027-12-01T04:12:53.065Z): see 'holdfast queue create --help'\n");
    error = (struct hf_error){.status = HF_E_IN_USE};
    snprintf(error.sentence, sizeof error.sentence,
             "2 queues subscribe: unsubscribe them, or delete it with force");
    expect_refused(&error, "holdfast: queue create q: InUse, 2 queues subscribe: "
                           "unsubscribe them, or delete it with --force\n");
}

/* Nobody listens: exit code 3, within the time limit, and the addresses are named. */
static void no_leader_ends_with_three(void **state)
{
    (void)state;
    expect("stats --timeout 200ms --cluster 127.0.0.1:1", TOOL_UNREACHABLE,
           "holdfast: stats: NoLeader, no leader could be reached (127.0.0.1:1: "
           "Connection "
           "refused): check --cluster");
    expect("cluster status --timeout 200ms --cluster 127.0.0.1:1,127.0.0.1:2",
           TOOL_UNREACHABLE,
           "holdfast: cluster status: NoLeader, no node responded (127.0.0.1:1: "
           "Connection refused, 127.0.0.1:2: Connection refused): check --cluster");
}

/* docs/cli.md is what the program says. */
static void page_is_what_the_table_says(void **state)
{
    char *written = NULL;
    size_t written_len = 0;
    struct page page;
    FILE *out = open_memstream(&written, &written_len);

    (void)state;
    assert_non_null(out);
    tool_write_markdown(out);
    fclose(out);
    page_open(&page, HOLDFAST_SOURCE, "docs/cli.md");
    page_whole(&page, written);
    page_close(&page);
    free(written);
}

/* What is offered to somebody who misspelled the name of a queue. */
static void exchanged_letters_are_one_mistake(void **state)
{
    (void)state;
    assert_int_equal(near_distance("mial", "mail", 1), 1);
    assert_int_equal(near_distance("order", "orders", 1), 1);
    assert_int_equal(near_distance("oders", "orders", 1), 1);
    assert_int_equal(near_distance("ordars", "orders", 1), 1);
    assert_int_equal(near_distance("mail", "mail", 1), 0);
    assert_int_equal(near_distance("mial-dae", "mail-dead", 3), 3);
    assert_int_equal(near_distance("mail", "orders", 2), 3);
    assert_int_equal(near_distance("", "q", 2), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wrong_usage_is_told),
        cmocka_unit_test(every_command_has_help),
        cmocka_unit_test(mistakes_get_a_suggestion),
        cmocka_unit_test(the_first_help_fits_one_screen),
        cmocka_unit_test(every_command_has_a_heading_placeholders_and_an_example),
        cmocka_unit_test(table_is_sound),
        cmocka_unit_test(bounds_are_told_once),
        cmocka_unit_test(no_leader_ends_with_three),
        cmocka_unit_test(exchanged_letters_are_one_mistake),
        cmocka_unit_test(page_is_what_the_table_says),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
