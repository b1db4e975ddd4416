/* test_worker.c: `holdfast worker`: what exit codes do, that leases are kept, how it
 * stops, and that it works through the death of the leader. */
#include "tests/lib/cases.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static void write_script(char *path, size_t size, const struct cluster *c,
                         const char *name, const char *body)
{
    FILE *f;

    snprintf(path, size, "%s/%s", c->dir, name);
    f = fopen(path, "w");
    assert_non_null(f);
    fprintf(f, "#!/bin/sh\n%s\n", body);
    fclose(f);
    assert_int_equal(chmod(path, 0755), 0);
}

/* holdfast worker QUEUE FLAG... -- SCRIPT DIR. `flags` are pairs of a name and a value, which
 * are left out if the value is NULL. */
static pid_t spawn_worker(struct cluster *c, bool setsid, const char *queue,
                          const char *const flags[4], const char *script)
{
    const char *argv[14] = {"/usr/bin/setsid", cluster_program("holdfast"), "--cluster",
                            cluster_addresses(c), "worker", queue};
    size_t argc = 6;

    for (size_t i = 0; i < 4; i += 2) {
        if (flags[i + 1] != NULL) {
            argv[argc++] = flags[i];
            argv[argc++] = flags[i + 1];
        }
    }
    argv[argc++] = "--";
    argv[argc++] = script;
    argv[argc++] = c->dir;
    return probe_spawn(setsid ? argv : argv + 1, -1, -1, -1);
}

static pid_t start_worker(struct cluster *c, const char *queue, const char *concurrency,
                          const char *lease, const char *script)
{
    const char *const flags[4] = {"--concurrency", concurrency, "--lease", lease};

    return spawn_worker(c, false, queue, flags, script);
}

/* It leads a process group, as a program does that was started in a terminal. */
static pid_t start_leader(struct cluster *c, const char *queue, const char *grace,
                          const char *script)
{
    return spawn_worker(c, true, queue, (const char *[4]){"--grace", grace}, script);
}

static void wait_for_worker(pid_t pid)
{
    int status = probe_wait(pid, PATIENCE_MS);

    assert_true(status != -1 && WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

static void stop_worker(pid_t pid)
{
    assert_int_equal(kill(pid, SIGTERM), 0);
    wait_for_worker(pid);
}

static void put(struct caller *k, const char *queue, const char *body)
{
    assert_status(queue_send(k, queue, body, (uint32_t)strlen(body), NULL).status,
                  HF_OK);
}

static void until(struct caller *k, const char *queue, uint64_t acked, uint64_t parked)
{
    int64_t end = probe_deadline();

    for (;;) {
        struct op_queue_info q = queue_stats(k, queue, NULL);

        if (q.acked_total == acked && q.parked == parked) {
            return;
        }
        if (probe_mono_ms() > end) {
            fail_msg("%s: %llu acked, %llu parked, wanted %llu and %llu", queue,
                     (unsigned long long)q.acked_total, (unsigned long long)q.parked,
                     (unsigned long long)acked, (unsigned long long)parked);
        }
        probe_pause(20);
    }
}

static bool all_scheduled(const struct op_queue_info *q, uint64_t n)
{
    return q->scheduled == n;
}

static bool file_exists(const struct cluster *c, const char *name)
{
    char path[4096];

    snprintf(path, sizeof path, "%s/%s", c->dir, name);
    return access(path, F_OK) == 0;
}

static void until_file(const struct cluster *c, const char *name)
{
    int64_t end = probe_deadline();

    while (!file_exists(c, name)) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
}

static char *read_file(const struct cluster *c, const char *name)
{
    char path[4096];
    char *content = calloc(1, 65536);
    FILE *f;

    assert_non_null(content);
    snprintf(path, sizeof path, "%s/%s", c->dir, name);
    f = fopen(path, "r");
    assert_non_null(f);
    (void)!fread(content, 1, 65535, f);
    fclose(f);
    return content;
}

/* 0 acks, 75 releases uncounted, 65 rejects, anything else and a signal fail, with
 * stderr as the reason. */
static void exit_codes_decide(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "codes");
    struct answer a = {0};
    char script[4096];
    pid_t worker;
    unsigned seen = 0;

    write_script(script, sizeof script, c, "codes",
                 "read -r body\n"
                 "case $body in\n"
                 "good) exit 0 ;;\n"
                 "later) [ $HOLDFAST_DELIVERIES = 2 ] && [ $HOLDFAST_FAILURES = 0 ]; "
                 "[ $? = 0 ] || exit 75 ;;\n"
                 "never) exit 65 ;;\n"
                 "bad) echo first >&2; echo 'the reason' >&2; exit 1 ;;\n"
                 "quiet) exit 9 ;;\n"
                 "dead) echo busy >&2; kill -9 $$ ;;\n"
                 "esac");
    assert_status(queue_create(k, "codes", "max_failures=1"), HF_OK);
    put(k, "codes", "good\n");
    put(k, "codes", "later\n");
    put(k, "codes", "never\n");
    put(k, "codes", "bad\n");
    put(k, "codes", "quiet\n");
    put(k, "codes", "dead\n");
    worker = start_worker(c, "codes", "2", NULL, script);
    until(k, "codes", 2, 4);
    stop_worker(worker);
    assert_status(queue_peek(k, "codes", MESSAGE_PARKED, 100, &a), HF_OK);
    assert_int_equal(a.reply.receive.count, 4);
    for (uint32_t i = 0; i < 4; i++) {
        const struct op_message *m = &a.reply.receive.messages[i];
        static const char *const bodies[] = {"never\n", "bad\n", "quiet\n", "dead\n"};
        static const char *const reasons[] = {
            "the command rejected the message (exit code 65)", "first\nthe reason",
            "the command failed with exit code 9",
            "busy\nthe command was killed by signal 9 (SIGKILL)"};

        for (unsigned b = 0; b < 4; b++) {
            if (slice_equal(m->body, slice_text(bodies[b]))) {
                assert_true(slice_equal(m->last_error, slice_text(reasons[b])));
                seen |= 1u << b;
            }
        }
    }
    assert_int_equal(seen, 15);
    answer_done(&a);
    cluster_agree(c);
}

/* The body comes on stdin, whole; what is known of the message in the environment. */
static void message_reaches_the_command(void **state)
{
    struct cluster *c = *state;
    struct op_send_entry entry = {.tag = slice_text("blue"), .priority = 2};
    struct caller *k = cluster_test_caller(c, "told");
    char script[4096];
    size_t size = 200000;
    char *body = malloc(size);
    char *said;
    pid_t worker;

    assert_non_null(body);
    memset(body, 'y', size);
    write_script(
        script, sizeof script, c, "told",
        "wc -c >$1/told.new\n"
        "echo $HOLDFAST_QUEUE $HOLDFAST_TAG $HOLDFAST_PRIORITY "
        "$HOLDFAST_DELIVERIES $HOLDFAST_LAST_TRY ${#HOLDFAST_ID} ${#HOLDFAST_RECEIPT} >>$1/told.new\n"
        "mv $1/told.new $1/told.out");
    assert_status(queue_create(k, "told", "lease=30000 max_failures=1"), HF_OK);
    assert_status(queue_send(k, "told", body, (uint32_t)size, &entry).status, HF_OK);
    worker = start_worker(c, "told", "1", NULL, script);
    until(k, "told", 1, 0);
    stop_worker(worker);
    said = read_file(c, "told.out");
    assert_string_equal(said, "200000\ntold blue 2 1 1 32 62\n");
    free(said);
    free(body);
    cluster_agree(c);
}

/* A command may run for several leases: nobody else gets its message. */
static void lease_is_kept_while_the_command_runs(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "long");
    struct answer a = {0};
    char script[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "long", "touch $1/long.began; sleep 10");
    assert_status(queue_create(k, "long", "lease=30000"), HF_OK);
    put(k, "long", "x");
    worker = start_worker(c, "long", "1", "4s", script);
    until_file(c, "long.began");
    assert_status(queue_receive(k, "long", 1, 9000, NO_LEASE, &a), HF_OK);
    assert_int_equal(a.reply.receive.count, 0);
    until(k, "long", 1, 0);
    assert_int_equal(queue_stats(k, "long", NULL).received, 1);
    stop_worker(worker);
    answer_done(&a);
    cluster_agree(c);
}

/* SIGTERM: what runs is finished and acked; what does not run yet is given back, not as
 * a failure, and nothing new is taken. */
static void sigterm_finishes_what_runs(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "stop");
    struct op_queue_info q;
    char script[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "stop",
                 "touch $1/stop.began; while [ ! -e $1/stop.go ]; do sleep 0.05; done");
    assert_status(queue_create(k, "stop", "lease=30000"), HF_OK);
    put(k, "stop", "1");
    put(k, "stop", "2");
    put(k, "stop", "3");
    worker = start_worker(c, "stop", "1", NULL, script);
    until_file(c, "stop.began");
    assert_int_equal(kill(worker, SIGTERM), 0);
    put(k, "stop", "4");
    {
        char path[4096];
        int fd;

        snprintf(path, sizeof path, "%s/stop.go", c->dir);
        fd = open(path, O_CREAT | O_WRONLY, 0600);
        assert_true(fd >= 0);
        close(fd);
    }
    {
        int status = probe_wait(worker, PATIENCE_MS);

        assert_true(status != -1 && WIFEXITED(status));
        assert_int_equal(WEXITSTATUS(status), 0);
    }
    q = queue_stats(k, "stop", NULL);
    assert_int_equal(q.acked_total, 1);
    assert_int_equal(q.ready, 3);
    assert_int_equal(q.leased, 0);
    assert_int_equal(q.failed, 0);
    cluster_agree(c);
}

/* Ctrl-C in a terminal: the signal goes to the whole process group, and the command does
 * not notice. */
static void a_signal_to_the_group_spares_the_commands(void **state)
{
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "group");
    char script[4096];
    char go[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "group",
                 "touch $1/group.began; until [ -e $1/group.go ]; do sleep 0.05; done");
    assert_status(queue_create(k, "group", "max_failures=1"), HF_OK);
    put(k, "group", "x");
    worker = start_leader(c, "group", NULL, script);
    until_file(c, "group.began");
    assert_int_equal(kill(-worker, SIGINT), 0);
    write_script(go, sizeof go, c, "group.go", "");
    wait_for_worker(worker);
    q = queue_stats(k, "group", NULL);
    assert_int_equal(q.acked_total, 1);
    assert_int_equal(q.failed, 0);
    cluster_agree(c);
}

/* The number of the process that a script has written, and forget it. */
static pid_t take_pid(struct cluster *c, const char *name)
{
    char path[4096];
    char *text;
    pid_t pid;

    until_file(c, name);
    text = read_file(c, name);
    pid = (pid_t)atoi(text);
    free(text);
    snprintf(path, sizeof path, "%s/%s", c->dir, name);
    assert_int_equal(unlink(path), 0);
    assert_true(pid > 1);
    return pid;
}

/* A supervisor that signals every process of a service, at each deploy: the job is given
 * back each time and counts no failure. The same when the worker ends it, after its grace.
 * Then a worker may finish it. */
static void deploys_cost_a_job_no_try(void **state)
{
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "deploy");
    char script[4096];
    pid_t worker;
    pid_t job;

    write_script(script, sizeof script, c, "deploy",
                 "[ $HOLDFAST_DELIVERIES = 5 ] && exit 0\n"
                 "echo $$ >$1/deploy.new; mv $1/deploy.new $1/deploy.pid\n"
                 "exec sleep 600");
    assert_status(queue_create(k, "deploy", "max_failures=1"), HF_OK);
    put(k, "deploy", "x");
    for (int i = 0; i < 4; i++) {
        worker = start_leader(c, "deploy", i < 2 ? NULL : "0", script);
        job = take_pid(c, "deploy.pid");
        if (i < 2) {
            /* Stopped, it learns of both at once. */
            assert_int_equal(kill(worker, SIGSTOP), 0);
            assert_int_equal(kill(job, SIGTERM), 0);
        }
        assert_int_equal(kill(worker, SIGTERM), 0);
        assert_int_equal(kill(worker, SIGCONT), 0);
        wait_for_worker(worker);
        assert_int_equal(kill(job, 0), -1);
        q = queue_stats(k, "deploy", NULL);
        assert_int_equal(q.ready, 1);
        assert_int_equal(q.failed, 0);
    }
    worker = start_leader(c, "deploy", NULL, script);
    until(k, "deploy", 1, 0);
    stop_worker(worker);
    cluster_agree(c);
}

/* Only the command was stopped: that is its failure, with the signal as the reason. */
static void a_command_that_is_stopped_alone_has_failed(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller *k = cluster_test_caller(c, "alone");
    char script[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "alone",
                 "echo $$ >$1/alone.new; mv $1/alone.new $1/alone.pid; exec sleep 600");
    assert_status(queue_create(k, "alone", "max_failures=1"), HF_OK);
    put(k, "alone", "x");
    worker = start_leader(c, "alone", NULL, script);
    assert_int_equal(kill(take_pid(c, "alone.pid"), SIGTERM), 0);
    until(k, "alone", 0, 1);
    assert_status(queue_peek(k, "alone", MESSAGE_PARKED, 1, &a), HF_OK);
    assert_true(slice_equal(a.reply.receive.messages[0].last_error,
                            slice_text("the command was killed by signal 15 (SIGTERM)")));
    stop_worker(worker);
    answer_done(&a);
    cluster_agree(c);
}

/* A command that gives its message back for later has said what is to become of it: its
 * exit code changes nothing, and the message is not lost. */
static void a_command_may_settle_its_message_itself(void **state)
{
    static const char *const lines[] = {"fail 0", "release 0", "release 1", "release 75"};
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "itself");
    char script[4096];
    char body[8192];
    pid_t worker;

    snprintf(body, sizeof body,
             "read -r how code\n"
             "%s --cluster %s $how $HOLDFAST_QUEUE $HOLDFAST_RECEIPT --delay 1h || exit 65\n"
             "exit $code",
             cluster_program("holdfast"), cluster_addresses(c));
    write_script(script, sizeof script, c, "itself", body);
    assert_status(queue_create(k, "itself", "max_failures=2"), HF_OK);
    for (int i = 0; i < 4; i++) {
        put(k, "itself", lines[i]);
    }
    worker = start_leader(c, "itself", NULL, script);
    assert_true(queue_until(k, "itself", PATIENCE_MS, all_scheduled, 4));
    stop_worker(worker);
    q = queue_stats(k, "itself", NULL);
    assert_int_equal(q.scheduled, 4);
    assert_int_equal(q.acked_total, 0);
    assert_int_equal(q.failed, 1);
    cluster_agree(c);
}

/* For a job that a timer starts: it works off two queues, also what is sent meanwhile, and
 * ends. What is scheduled for later is not waited for. */
static void a_worker_may_end_when_its_queues_are_empty(void **state)
{
    struct cluster *c = *state;
    struct op_send_entry later = {.delay = {true, 3600000}};
    char program[4096];
    char addresses[256];
    char script[4096];
    char body[8192];
    const char *const argv[] = {program, "--cluster",     addresses, "worker",
                                "first", "--until-empty", "--also",  "second",
                                "--",    script,          NULL};
    struct caller *k = cluster_test_caller(c, "until");

    snprintf(program, sizeof program, "%s", cluster_program("holdfast"));
    snprintf(addresses, sizeof addresses, "%s", cluster_addresses(c));
    snprintf(body, sizeof body,
             "read -r n; [ \"$n\" != more ] || exec %s --cluster %s send second x", program,
             addresses);
    write_script(script, sizeof script, c, "until", body);
    assert_status(queue_create(k, "first", ""), HF_OK);
    assert_status(queue_create(k, "second", ""), HF_OK);
    wait_for_worker(probe_spawn(argv, -1, -1, -1));
    for (int i = 0; i < 20; i++) {
        put(k, "first", i == 19 ? "more" : "x");
    }
    put(k, "second", "x");
    assert_status(queue_send(k, "second", "x", 1, &later).status, HF_OK);
    wait_for_worker(probe_spawn(argv, -1, -1, -1));
    assert_int_equal(queue_stats(k, "first", NULL).acked_total, 20);
    assert_int_equal(queue_stats(k, "second", NULL).acked_total, 2);
    assert_int_equal(queue_stats(k, "second", NULL).scheduled, 1);
    cluster_agree(c);
}

/* The second command shows that the place is free. The worker ends only when both are
 * dead, although they ignore SIGTERM. */
static void a_hung_command_fails_and_is_killed(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    char program[4096];
    char addresses[256];
    char script[4096];
    const char *const argv[] = {program,     "--cluster", addresses, "worker", "hung",
                                "--give-up", "500ms",     "--",      script,   NULL};
    struct caller *k = cluster_test_caller(c, "hung");
    pid_t worker;

    snprintf(program, sizeof program, "%s", cluster_program("holdfast"));
    snprintf(addresses, sizeof addresses, "%s", cluster_addresses(c));
    write_script(script, sizeof script, c, "hung", "trap '' TERM; sleep 600");
    assert_status(queue_create(k, "hung", "max_failures=1"), HF_OK);
    put(k, "hung", "first");
    put(k, "hung", "second");
    worker = probe_spawn(argv, -1, -1, -1);
    until(k, "hung", 0, 2);
    stop_worker(worker);
    assert_status(queue_peek(k, "hung", MESSAGE_PARKED, 1, &a), HF_OK);
    assert_true(slice_equal(a.reply.receive.messages[0].last_error,
                            slice_text("the handler exceeded give_up_after (500ms)")));
    answer_done(&a);
    cluster_agree(c);
}

/* The lease is so long that no renewal can tell the worker. The second message needs the slot. */
static void a_cancel_stops_the_command(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "revoked");
    char script[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "revoked",
                 "[ $(cat) = short ] || { touch $1/revoked.began; sleep 3600; }");
    assert_status(queue_create(k, "revoked", "lease=3600000"), HF_OK);
    cluster_cli_expect(cluster_addresses(c), 0, "", "send revoked long --key long");
    put(k, "revoked", "short");
    worker = start_worker(c, "revoked", "1", NULL, script);
    until_file(c, "revoked.began");
    cluster_cli_expect(cluster_addresses(c), 0, "", "schedule cancel revoked --key long --revoke");
    until(k, "revoked", 1, 0);
    stop_worker(worker);
    assert_int_equal(queue_stats(k, "revoked", NULL).failed, 0);
    cluster_agree(c);
}

/* The leader dies while commands run: each message is acked with the receipt it had,
 * and none is worked on twice. */
static void work_survives_the_leader(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "survive");
    char script[4096];
    pid_t worker;
    char *done;
    int leader;
    int lines = 0;

    write_script(script, sizeof script, c, "survive",
                 "touch $1/survive.began; sleep 0.3; echo x >>$1/survive.out");
    assert_status(queue_create(k, "survive", "lease=30000"), HF_OK);
    for (int i = 0; i < 40; i++) {
        put(k, "survive", "x");
    }
    worker = start_worker(c, "survive", "4", NULL, script);
    until_file(c, "survive.began");
    leader = cluster_leader(c, PATIENCE_MS);
    node_kill(c, leader);
    until(k, "survive", 40, 0);
    stop_worker(worker);
    node_start(c, leader);
    assert_int_equal(queue_stats(k, "survive", NULL).received, 40);
    done = read_file(c, "survive.out");
    for (const char *at = done; *at != '\0'; at++) {
        lines += *at == '\n';
    }
    assert_int_equal(lines, 40);
    free(done);
    cluster_agree(c);
}

/* Nobody leads when a command ends, for longer than a call may take: its message is acked
 * once there is a leader, and not worked on again. */
static void an_end_waits_for_a_leader(void **state)
{
    struct cluster *c = *state;
    char program[4096];
    char addresses[256];
    char script[4096];
    char path[4096];
    const char *const argv[] = {program, "--cluster", addresses, "--timeout",
                                "5s",    "worker",    "wait",    "--",
                                script,  c->dir,      NULL};
    struct caller *k = cluster_test_caller(c, "wait");
    struct stat said;
    int64_t end = probe_deadline();
    pid_t worker;
    int err;

    snprintf(program, sizeof program, "%s", cluster_program("holdfast"));
    snprintf(addresses, sizeof addresses, "%s", cluster_addresses(c));
    write_script(script, sizeof script, c, "wait",
                 "touch $1/wait.began; until [ -e $1/wait.go ]; do sleep 0.05; done");
    assert_status(queue_create(k, "wait", "lease=60000"), HF_OK);
    put(k, "wait", "x");
    snprintf(path, sizeof path, "%s/wait.err", c->dir);
    err = open(path, O_CREAT | O_RDWR | O_CLOEXEC, 0600);
    assert_true(err >= 0);
    worker = probe_spawn(argv, -1, -1, err);
    until_file(c, "wait.began");
    for (int node = 1; node <= c->count; node++) {
        node_kill(c, node);
    }
    write_script(path, sizeof path, c, "wait.go", "");
    do { /* it has tried, and complains */
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
        assert_int_equal(fstat(err, &said), 0);
    } while (said.st_size == 0);
    close(err);
    for (int node = 1; node <= c->count; node++) {
        node_start(c, node);
    }
    until(k, "wait", 1, 0);
    assert_int_equal(queue_stats(k, "wait", NULL).received, 1);
    stop_worker(worker);
    cluster_agree(c);
}

/* A queue that is not there ends the worker with a refusal, not with waiting for ever.
 */
static void missing_queue_ends_the_worker(void **state)
{
    struct cluster *c = *state;
    pid_t worker = start_worker(c, "no-such-queue", "1", NULL, "/bin/true");
    int status = probe_wait(worker, PATIENCE_MS);

    assert_true(status != -1 && WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 1);
    cluster_agree(c);
}

/* The same when it is deleted while the worker waits for its next message. */
static void a_deleted_queue_ends_the_worker(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "ended");
    pid_t worker;
    int status;

    assert_status(queue_create(k, "ended", ""), HF_OK);
    put(k, "ended", "x");
    worker = start_worker(c, "ended", "1", NULL, "/bin/true");
    until(k, "ended", 1, 0);
    assert_status(queue_delete(k, "ended", true), HF_OK);
    status = probe_wait(worker, PATIENCE_MS);
    assert_true(status != -1 && WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 1);
    cluster_agree(c);
}

/* a command that always says 75 is not run in a hot loop: each time the message
 * stays away longer, whichever worker gave it back. Nothing of it counts as a failure. */
static void x02_a_command_that_never_can_is_run_ever_more_seldom(void **state)
{
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "never");
    char script[4096];
    char *said;
    char *line;
    pid_t workers[2];
    double began[6];
    int failures;

    write_script(script, sizeof script, c, "never",
                 "echo $(date +%s.%N) $HOLDFAST_FAILURES >>$1/never.out\n"
                 "[ $HOLDFAST_DELIVERIES = 6 ] && touch $1/never.six\n"
                 "exit 75");
    assert_status(queue_create(k, "never", "lease=30000 max_failures=1"), HF_OK);
    put(k, "never", "x");
    for (int i = 0; i < 2; i++) {
        workers[i] = start_worker(c, "never", "2", NULL, script);
    }
    until_file(c, "never.six");
    for (int i = 0; i < 2; i++) {
        stop_worker(workers[i]);
    }
    said = read_file(c, "never.out");
    line = said;
    for (int i = 0; i < 6; i++) {
        assert_int_equal(sscanf(line, "%lf %d", &began[i], &failures), 2);
        assert_int_equal(failures, 0);
        line = strchr(line, '\n') + 1;
        /* Half of the bound at least, and a broker that is never early. */
        assert_true(i == 0 || began[i] - began[i - 1] >= 0.05 * (1 << (i - 1)));
    }
    free(said);
    q = queue_stats(k, "never", NULL);
    assert_int_equal(q.scheduled + q.ready, 1);
    assert_int_equal(q.failed, 0);
    cluster_agree(c);
}

/* What happened to one group, in its order: "1<1>2<2!..." from lines as "a 1<". */
static void story(const char *lines, const char *group, char out[256])
{
    size_t len = 0;

    for (const char *at = lines; *at != '\0'; at = strchr(at, '\n') + 1) {
        if (*at == *group) {
            assert_true(len < 254);
            out[len++] = at[2];
            out[len++] = at[3];
        }
    }
    out[len] = '\0';
}

/* One after the other within a group, whatever becomes of one in its middle, and the
 * groups beside each other: the first of each waits for the first of the others. */
static void groups_keep_their_order(void **state)
{
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "order");
    char script[4096];
    char seen[256];
    char *said;
    pid_t worker;

    write_script(
        script, sizeof script, c, "order",
        "read -r n; g=$HOLDFAST_GROUP; out=$1/order.out\n"
        "echo \"$g $n<\" >>$out; touch $1/order.$g\n"
        "until [ -e $1/order.a ] && [ -e $1/order.b ] && [ -e $1/order.c ] &&\n"
        "    [ -e $1/order.d ]; do sleep 0.02; done\n"
        "case $g$n$HOLDFAST_DELIVERIES in\n"
        "a31) echo \"$g $n!\" >>$out; exit 1 ;;\n"
        "b11) echo \"$g $n!\" >>$out; exit 75 ;;\n"
        "c21) echo \"$g $n!\" >>$out; exit 65 ;;\n"
        "esac\n"
        "echo \"$g $n>\" >>$out");
    assert_status(queue_create(k, "order", "retry=fixed retry_initial=100"), HF_OK);
    for (const char *group = "abcd"; *group != '\0'; group++) {
        for (int i = 1; i <= 5; i++) {
            struct op_send_entry entry = {.group = slice_of(group, 1)};
            char body[2] = {(char)('0' + i), '\n'};

            assert_status(queue_send(k, "order", body, 2, &entry).status, HF_OK);
        }
    }
    worker = start_worker(c, "order", "4", NULL, script);
    until(k, "order", 19, 1);
    stop_worker(worker);
    said = read_file(c, "order.out");
    story(said, "a", seen);
    assert_string_equal(seen, "1<1>2<2>3<3!3<3>4<4>5<5>");
    story(said, "b", seen);
    assert_string_equal(seen, "1<1!1<1>2<2>3<3>4<4>5<5>");
    story(said, "c", seen);
    assert_string_equal(seen, "1<1>2<2!3<3>4<4>5<5>");
    story(said, "d", seen);
    assert_string_equal(seen, "1<1>2<2>3<3>4<4>5<5>");
    free(said);
    q = queue_stats(k, "order", NULL);
    assert_int_equal(q.failed, 1);
    cluster_agree(c);
}

static bool one_leased(const struct op_queue_info *q, uint64_t n)
{
    (void)n;
    return q->leased == 1;
}

/* SIGTERM in the middle of a run: what waited behind the one that runs is given back,
 * not as a failure. */
static void sigterm_gives_back_the_rest_of_a_run(void **state)
{
    struct cluster *c = *state;
    struct op_queue_info q;
    struct caller *k = cluster_test_caller(c, "rest");
    char script[4096];
    pid_t worker;

    write_script(script, sizeof script, c, "rest",
                 "touch $1/rest.began; until [ -e $1/rest.go ]; do sleep 0.05; done");
    assert_status(queue_create(k, "rest", "lease=30000"), HF_OK);
    for (int i = 0; i < 4; i++) {
        struct op_send_entry entry = {.group = slice_text("g")};

        assert_status(queue_send(k, "rest", "x", 1, &entry).status, HF_OK);
    }
    worker = start_worker(c, "rest", "4", NULL, script);
    until_file(c, "rest.began");
    assert_int_equal(queue_stats(k, "rest", NULL).leased, 4);
    assert_int_equal(kill(worker, SIGTERM), 0);
    assert_true(queue_until(k, "rest", PATIENCE_MS, one_leased, 0));
    write_script(script, sizeof script, c, "rest.go", "");
    assert_int_equal(probe_wait(worker, PATIENCE_MS), 0);
    q = queue_stats(k, "rest", NULL);
    assert_int_equal(q.acked_total, 1);
    assert_int_equal(q.ready, 3);
    assert_int_equal(q.failed, 0);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(exit_codes_decide),
        cluster_unit_test(message_reaches_the_command),
        cluster_unit_test(lease_is_kept_while_the_command_runs),
        cluster_unit_test(sigterm_finishes_what_runs),
        cluster_unit_test(a_signal_to_the_group_spares_the_commands),
        cluster_unit_test(deploys_cost_a_job_no_try),
        cluster_unit_test(a_command_that_is_stopped_alone_has_failed),
        cluster_unit_test(a_command_may_settle_its_message_itself),
        cluster_unit_test(a_worker_may_end_when_its_queues_are_empty),
        cluster_unit_test(a_hung_command_fails_and_is_killed),
        cluster_unit_test(a_cancel_stops_the_command),
        cluster_unit_test(work_survives_the_leader),
        cluster_unit_test(x02_a_command_that_never_can_is_run_ever_more_seldom),
        cluster_unit_test(groups_keep_their_order),
        cluster_unit_test(sigterm_gives_back_the_rest_of_a_run),
        cluster_unit_test(an_end_waits_for_a_leader),
        cluster_unit_test(missing_queue_ends_the_worker),
        cluster_unit_test(a_deleted_queue_ends_the_worker),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
