/* test_clients.c: programs of an earlier release on nodes of today, and the other way
 * round.
 *
 *     upgrade_clients FOLDER
 *
 * clients.sh has compiled the examples of the release into FOLDER, once with the header
 * and library of today (source/), once with those of the release (binary/). */
#include "tests/lib/cases.h"
#include "tests/upgrade/release.h"
#include "tests/upgrade/stored.h"

#include <inttypes.h>
#include <unistd.h>

#define RELEASED    release_daemon()
#define RUNS_MAX    32
#define SCENARIO_MS (5 * PATIENCE_MS) /* hundreds of commands */

static const char *folder;

/* ---- the examples ---- */

static const char *const examples[] = {"idempotent_consumer", "long_job",
                                       "order_timeout", "pipeline", "pull_topic"};

struct runs {
    struct cluster *c;
    int count;
    pid_t pid[RUNS_MAX];
    char name[RUNS_MAX][600];
};

/* Start each example of a folder, on a queue of its own. */
static void start_all(struct runs *r, const char *from, const char *name)
{
    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++) {
        char queue[64];
        const char *argv[4] = {r->name[r->count], cluster_addresses(r->c), queue, NULL};

        assert_true(r->count < RUNS_MAX);
        snprintf(r->name[r->count], sizeof r->name[0], "%s/%s", from, examples[i]);
        snprintf(queue, sizeof queue, "%s-%s", name, examples[i]);
        r->pid[r->count] = probe_spawn(argv, -1, STDERR_FILENO, STDERR_FILENO);
        r->count++;
    }
}

/* Each example judges itself. */
static void wait_all(struct runs *r)
{
    for (int i = 0; i < r->count; i++) {
        int status = probe_wait(r->pid[i], PATIENCE_MS);

        if (status != 0) {
            cluster_show_logs(r->c);
            fail_msg("%s ended with wait status %d", r->name[i], status);
        }
    }
    cluster_agree(r->c);
}

/* As they were built then; compiled anew without a change; and compiled then, but run
 * with the shared library of today. */
static void released_programs_run_on_nodes_of_today(void **state)
{
    struct runs r = {.c = cluster_start(NULL)};
    char from[512];

    (void)state;
    snprintf(from, sizeof from, "%s", cluster_program(release_file("examples")));
    start_all(&r, from, "then");
    snprintf(from, sizeof from, "%s/source", folder);
    start_all(&r, from, "source");
    snprintf(from, sizeof from, "%s", cluster_program("."));
    setenv("LD_LIBRARY_PATH", from, 1);
    snprintf(from, sizeof from, "%s/binary", folder);
    start_all(&r, from, "binary");
    unsetenv("LD_LIBRARY_PATH");
    wait_all(&r);
    cluster_stop(r.c);
}

static void programs_of_today_run_on_released_nodes(void **state)
{
    struct cluster_options o = {.program = RELEASED};
    struct runs r = {.c = cluster_start(&o)};
    char from[512];

    (void)state;
    snprintf(from, sizeof from, "%s", cluster_program("examples"));
    start_all(&r, from, "now");
    wait_all(&r);
    cluster_stop(r.c);
}

/* ---- the tool ---- */

/* Run scenario.sh with a daemon and a tool of the build folder. Gives what the tool
 * showed in the end. */
static char *scenario(const char *name, const char *daemon, const char *tool)
{
    char line[4096], path[512], programs[2][512];
    struct run r;

    snprintf(programs[0], sizeof programs[0], "%s", cluster_program(daemon));
    snprintf(programs[1], sizeof programs[1], "%s", cluster_program(tool));
    snprintf(path, sizeof path, "%s/%s", folder, name);
    snprintf(line, sizeof line, "%s %s %s %s", programs[0], programs[1],
             cluster_program(release_file("source")), path);
    run_words(HOLDFAST_SOURCE "/tests/upgrade/scenario.sh", line, "", 0, SCENARIO_MS,
              &r);
    if (r.exit_code != 0) {
        fail_msg("scenario.sh %s: exit code %d\n%s%s", line, r.exit_code, r.out, r.err);
    }
    run_done(&r);
    snprintf(path, sizeof path, "%s/%s/shown", folder, name);
    return shown_read(path);
}

/* Leave out what differs from run to run: times, the first half of an id, and the process
 * that received a message. */
static json_t *without_times(json_t *value)
{
    const char *key, *text = json_string_value(value);
    json_t *part;
    size_t i;

    if (json_is_integer(value) && json_integer_value(value) > 1000000000000) {
        json_integer_set(value, 1);
    } else if (text != NULL && strlen(text) == 32) {
        json_string_set(value, text + 16);
    }
    json_array_foreach(value, i, part)
    {
        without_times(part);
    }
    json_object_del(value, "consumer");
    json_object_del(value,
                    "history_bytes"); /* It counts the digits of that process's id. */
    json_object_foreach(value, key, part)
    {
        without_times(part);
    }
    return value;
}

/* Where today's nodes show a default that the changelog announces, put that of the release. */
static void restore_default(json_t *line, const json_t *released, const char *name,
                            const char *today, const char *then)
{
    json_t *const now_value = json_loads(today, JSON_DECODE_ANY, NULL);
    json_t *const then_value = json_loads(then, JSON_DECODE_ANY, NULL);

    if (json_equal(json_object_get(line, name), now_value) &&
        json_equal(json_object_get(released, name), then_value)) {
        json_object_set(line, name, then_value);
    }
    json_decref(now_value);
    json_decref(then_value);
}

/* Nodes of today show attributes that a queue of the release cannot have: leave out what
 * its nodes do not show. (upgrade_stored notices an attribute that is lost.) */
static json_t *of_the_release(json_t *line, const json_t *released)
{
    const json_t *known = json_object_get(released, "attributes");
    json_t *attributes = json_object_get(line, "attributes"), *value;
    const char *name;
    void *next;

    if (json_object_get(line, "id") == NULL) { /* a queue, not a message */
        json_object_foreach_safe(attributes, next, name, value)
        {
            if (json_object_get(known, name) == NULL) {
                json_object_del(attributes, name);
            }
        }
    }
    restore_default(attributes, known, "retry_max", "3600000", "60000");
    restore_default(line, released, "catch_up", "\"one\"", "\"skip\"");
    return without_times(line);
}

/* All that can be done with the tool can be done with the other version, on the nodes of
 * the other version, and it shows the same. */
static void tools_and_nodes_of_two_versions_go_together(void **state)
{
    char *then = scenario("then", "holdfastd", release_file("holdfast"));
    char *now = scenario("now", RELEASED, "holdfast");
    char *then_rest = then, *now_rest = now, *then_line, *now_line;
    int lines = 0;

    (void)state;
    while ((then_line = strsep(&then_rest, "\n")) != NULL && then_line[0] != '\0') {
        json_t *old = json_loads(then_line, 0, NULL), *new;

        now_line = strsep(&now_rest, "\n");
        assert_non_null(now_line);
        new = json_loads(now_line, 0, NULL);
        if (old != NULL ? new == NULL ||
                              !shown_holds(without_times(new), of_the_release(old, new))
                        : strcmp(then_line, now_line) != 0) {
            fail_msg("the tool of today shows\n%s\nand the released one\n%s", now_line,
                     then_line);
        }
        json_decref(old);
        json_decref(new);
        lines++;
    }
    assert_true(lines > 100);
    free(then);
    free(now);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_programs_run_on_nodes_of_today),
        cmocka_unit_test(programs_of_today_run_on_released_nodes),
        cmocka_unit_test(tools_and_nodes_of_two_versions_go_together),
    };

    if (argc != 2) {
        fprintf(stderr, "usage: %s FOLDER\n", argv[0]);
        return 2;
    }
    folder = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
