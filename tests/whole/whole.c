/* whole.c: run seeds of whole nodes and their clients on virtual time; stop at the
 * first that violates something, make it smaller, and say how to run it again.
 *
 *     whole [--seeds N] [--from K] [--nodes N] [--jobs N] [--seconds N]
 *           [--trouble MS] [--faults N] [--without KIND]... [--without-clients HEX]
 *           [--speed fast|usual|slow] [--clocks] [--rates] [--as-it-is] [--expect-found]
 *           [--space] [--disasters] [--guards] [--sequences EVENTS] [--all-mechanisms]
 *           [--no-operator] [--verbose]
 *
 * --trouble: how long faults may begin; --faults: at most so many; --without: none of
 * this kind (KILL, POWER, ... of trouble.h); --without-clients: bits of those of the
 * workload that are left out. --speed: of all machines (speed.h), else by seed.
 * --seconds: of real time, as many seeds as fit. --clocks: instead of clients and faults
 * by chance the wrong clocks of clocks.h, on three to five nodes by seed.
 * --slow: instead of those, the slow and hung machines of slow.h.
 * --rates: instead of those, the rate limits of rates.h.
 * --space: instead of those, the full disks of space.h.
 * --disasters: instead of those, the faults of disaster.h, on one, three or five nodes by seed.
 * --guards: instead of those, the ambushes of guards.h, on three nodes.
 * --no-operator: with these two, the cluster must always become whole by itself.
 * --sequences: instead of those, all sequences of sequence.h with up to this many events. With
 * --seeds, only that many of them.
 * --all-mechanisms: fail if no seed ran one of mechanism.h; the default without arguments.
 * --as-it-is: a failing seed is not made smaller. --expect-found: success is a
 * violation. Exit code 1: one was found. */
#include "tests/whole/sequence.h"
#include "tests/whole/shrink.h"

#include "proto/check.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define JOBS_MAX  64u
#define LINES_MAX 60u

static const char *const kinds[TROUBLES] = {
#define X(name, weight, text) #name,
    TROUBLE_MAP(X)
#undef X
};

static struct arguments {
    uint64_t seeds, from;
    int64_t seconds; /* 0 = no bound */
    unsigned jobs;
    unsigned nodes; /* 0 = three, or by seed */
    unsigned events; /* of --sequences */
    struct run_options options;
    bool as_it_is;
    bool expect_found;
    bool all_mechanisms;
} arguments = {
    .from = 1,
    .options = {.speed = SPEED_BY_SEED, .trouble_ms = 6000, .faults = UINT64_MAX}};

static _Noreturn void usage(void)
{
    fprintf(stderr,
            "usage: whole [--seeds N] [--from K] [--nodes N] [--jobs N] [--seconds N]\n"
            "             [--trouble MS] [--faults N] [--without KIND]...\n"
            "             [--without-clients HEX] [--speed fast|usual|slow] [--slow]\n"
            "             [--clocks] [--rates] [--as-it-is] [--expect-found] [--verbose]\n"
            "             [--space] [--disasters] [--guards] [--sequences EVENTS]\n"
            "             [--all-mechanisms] [--no-operator]\n"
            "kinds of faults:");
    for (int i = 1; i < TROUBLES; i++) {
        fprintf(stderr, " %s", kinds[i]);
    }
    fprintf(stderr, "\n");
    exit(2);
}

static void leave_out(const char *name)
{
    for (int i = 1; i < TROUBLES; i++) {
        if (strcmp(kinds[i], name) == 0) {
            arguments.options.without_faults |= 1u << i;
            return;
        }
    }
    usage();
}

static enum speed_name speed_named(const char *text)
{
    for (int i = 0; i < SPEEDS; i++) {
        if (strcmp(speeds[i].text, text) == 0) {
            return (enum speed_name)i;
        }
    }
    usage();
}

/* True: it was one that takes a value. */
static bool set_value(const char *name, const char *value)
{
    struct run_options *o = &arguments.options;

    if (strcmp(name, "--seeds") == 0) {
        arguments.seeds = strtoull(value, NULL, 10);
    } else if (strcmp(name, "--from") == 0) {
        arguments.from = strtoull(value, NULL, 10);
    } else if (strcmp(name, "--nodes") == 0) {
        arguments.nodes = (unsigned)atoi(value);
        if (arguments.nodes < 1 || arguments.nodes > 5) {
            usage();
        }
    } else if (strcmp(name, "--sequences") == 0) {
        arguments.events = (unsigned)atoi(value);
        if (arguments.events < 1 || arguments.events > SEQUENCE_EVENTS_MAX) {
            usage();
        }
        o->sequences = arguments.as_it_is = true;
        o->speed = SPEED_USUAL;
    } else if (strcmp(name, "--jobs") == 0) {
        arguments.jobs = (unsigned)atoi(value);
    } else if (strcmp(name, "--seconds") == 0) {
        arguments.seconds = atoi(value);
    } else if (strcmp(name, "--trouble") == 0) {
        o->trouble_ms = atoi(value);
    } else if (strcmp(name, "--faults") == 0) {
        o->faults = strtoull(value, NULL, 10);
    } else if (strcmp(name, "--without") == 0) {
        leave_out(value);
    } else if (strcmp(name, "--speed") == 0) {
        o->speed = speed_named(value);
    } else if (strcmp(name, "--without-clients") == 0) {
        o->without_clients = strtoull(value, NULL, 16);
    } else {
        return false;
    }
    return true;
}

static void parse(int argc, char **argv)
{
    arguments.all_mechanisms = argc == 1;
    for (int i = 1; i < argc; i++) {
        if (i + 1 < argc && set_value(argv[i], argv[i + 1])) {
            i++;
        } else if (strcmp(argv[i], "--clocks") == 0) {
            arguments.options.clocks = true;
            arguments.as_it_is = true; /* nothing can be left out */
        } else if (strcmp(argv[i], "--slow") == 0) {
            arguments.options.slow = arguments.as_it_is = true;
            arguments.options.speed = SPEED_USUAL;
        } else if (strcmp(argv[i], "--disasters") == 0 ||
                   strcmp(argv[i], "--guards") == 0) {
            arguments.options.guards = strcmp(argv[i], "--guards") == 0;
            arguments.options.disasters = arguments.as_it_is = true;
            arguments.options.speed = SPEED_USUAL;
        } else if (strcmp(argv[i], "--no-operator") == 0) {
            arguments.options.no_operator = true;
        } else if (strcmp(argv[i], "--rates") == 0) {
            arguments.options.rates = true;
            arguments.as_it_is = true;
        } else if (strcmp(argv[i], "--space") == 0) {
            arguments.options.space = true;
            arguments.options.speed = SPEED_USUAL;
            arguments.as_it_is = true;
        } else if (strcmp(argv[i], "--all-mechanisms") == 0) {
            arguments.all_mechanisms = true;
        } else if (strcmp(argv[i], "--as-it-is") == 0) {
            arguments.as_it_is = true;
        } else if (strcmp(argv[i], "--expect-found") == 0) {
            arguments.expect_found = true;
        } else if (strcmp(argv[i], "--verbose") == 0) {
            arguments.options.verbose = true;
        } else {
            usage();
        }
    }
    if (arguments.jobs == 0) {
        arguments.jobs = (unsigned)sysconf(_SC_NPROCESSORS_ONLN);
    }
    if (getenv("HOLDFAST_PLANTED") != NULL) {
        arguments.as_it_is = true; /* it is known what is wrong */
    }
    if (arguments.jobs > JOBS_MAX) {
        usage();
    }
}

static void print_again(const struct run_options *o)
{
    printf("again: whole --from %" PRIu64 " --seeds 1 --nodes %u --trouble %" PRId64,
           o->seed, o->nodes, o->trouble_ms);
    if (o->faults != UINT64_MAX) {
        printf(" --faults %" PRIu64, o->faults);
    }
    for (int i = 1; i < TROUBLES; i++) {
        if ((o->without_faults >> i & 1) != 0) {
            printf(" --without %s", kinds[i]);
        }
    }
    if (o->space) {
        printf(" --space");
    }
    if (o->speed != SPEED_BY_SEED) {
        printf(" --speed %s", speeds[o->speed].text);
    }
    if (o->slow) {
        printf(" --slow");
    }
    if (o->disasters) {
        printf(o->guards ? " --guards" : " --disasters");
        printf("%s", o->no_operator ? " --no-operator" : "");
    }
    if (o->sequences) {
        printf(" --sequences %u", arguments.events);
    }
    if (o->without_clients != 0) {
        printf(" --without-clients %" PRIx64, o->without_clients);
    }
    printf("%s%s --as-it-is\n", o->clocks ? " --clocks" : "", o->rates ? " --rates" : "");
}

static void report(const struct trial *failed)
{
    struct run_options small;
    struct trial t = {0};

    printf("seed %" PRIu64 ":\n", failed->options.seed);
    trial_print(failed, LINES_MAX);
    print_again(&failed->options);
    fflush(stdout);
    if (arguments.as_it_is || arguments.expect_found) {
        return;
    }
    small = shrink(failed);
    printf("\nthe smallest that fails like this:\n");
    trial_begin(&t, &small);
    trial_wait(&t);
    trial_print(&t, LINES_MAX);
    trial_done(&t);
    print_again(&small);
}

static void add(struct run_figures *total, const struct run_figures *one)
{
    const uint64_t *from = (const uint64_t *)one;
    uint64_t *to = (uint64_t *)total;

    for (size_t i = 0; i < sizeof *one / sizeof *from; i++) {
        to[i] += from[i];
    }
}

static void print_figures(const struct run_figures *f, uint64_t seeds)
{
    printf("%" PRIu64 " seeds:", seeds);
#define X(name) printf(" " #name "=%" PRIu64, f->name);
    RUN_FIGURES_MAP(X)
#undef X
    printf("\nfaults:");
    for (int i = 1; i < TROUBLES; i++) {
        if (f->faults[i] > 0) {
            printf(" %s %" PRIu64 ";", trouble_texts[i], f->faults[i]);
        }
    }
    printf("\n");
}

static struct trial trials[JOBS_MAX];

static unsigned nodes_of(uint64_t seed)
{
    static const unsigned of_disasters[] = {3, 3, 5, 3, 3, 3, 5, 1};

    if (arguments.options.guards) {
        return 3;
    }
    if (arguments.nodes != 0) {
        return arguments.nodes;
    }
    if (arguments.options.disasters) {
        return of_disasters[seed % (sizeof of_disasters / sizeof *of_disasters)];
    }
    return 3 + (arguments.options.clocks ? (unsigned)(seed % 3) : 0);
}

static uint64_t seeds_wanted(void)
{
    if (arguments.seeds != 0) {
        return arguments.seeds;
    }
    return arguments.options.sequences
               ? sequence_count(nodes_of(1), arguments.events) + 1 - arguments.from
               : 20;
}

static unsigned begin_some(uint64_t *next, uint64_t end)
{
    unsigned running = 0;

    for (unsigned i = 0; i < arguments.jobs; i++) {
        if (trials[i].pid == 0 && *next < end) {
            arguments.options.seed = (*next)++;
            arguments.options.nodes = nodes_of(arguments.options.seed);
            trial_begin(&trials[i], &arguments.options);
        }
        running += trials[i].pid != 0;
    }
    return running;
}

static struct trial *wait_for_one(void)
{
    int status;
    pid_t pid;

    while ((pid = wait(&status)) < 0) {
        CHECK(errno == EINTR);
        for (unsigned i = 0; i < arguments.jobs; i++) {
            if (trials[i].pid != 0) {
                (void)kill(trials[i].pid, SIGKILL);
            }
        }
    }
    for (unsigned i = 0; i < arguments.jobs; i++) {
        if (trials[i].pid == pid) {
            trial_end(&trials[i], status);
            return &trials[i];
        }
    }
    CHECK(!"a child that nobody began");
    return NULL;
}

/* A container may have only 64 MiB of it. */
static bool shared_memory_has_room(void)
{
    const uint64_t job_bytes = arguments.options.space ? 512u << 20 : 0;
    struct statvfs fs;

    return access("/dev/shm", W_OK) == 0 && statvfs("/dev/shm", &fs) == 0 &&
           fs.f_bavail * fs.f_frsize >= arguments.jobs * job_bytes;
}

int main(int argc, char **argv)
{
    struct run_figures total = {0};
    uint64_t seeds = 0;
    uint64_t next;
    uint64_t end;
    time_t began = time(NULL);
    bool found = false;

    parse(argc, argv);
    next = arguments.from;
    end = arguments.seconds > 0 ? UINT64_MAX : arguments.from + seeds_wanted();
    if (shared_memory_has_room()) {
        (void)setenv("TMPDIR", "/dev/shm", 0); /* without: slower, nothing else */
    }
    trial_catch_signals();
    while (begin_some(&next, end) > 0) {
        struct trial *t = wait_for_one();

        seeds++;
        add(&total, t->figures);
        if (trial_interrupted()) {
            end = 0;
        } else if (t->failed && !found) {
            found = true;
            end = 0;
            report(t);
        }
        trial_done(t);
        if (arguments.seconds > 0 && time(NULL) - began >= arguments.seconds) {
            end = 0;
        }
    }
    print_figures(&total, seeds);
    if (!mechanism_report(total.mechanisms, found || !arguments.all_mechanisms ? 0
                                            : arguments.options.space          ? IN_SPACE
                                                                               : IN_TROUBLE)) {
        return 1;
    }
    return trial_interrupted() || found != arguments.expect_found;
}
