/* runner.c: see runner.h. */
#include "tests/machine/runner.h"

#include "proto/check.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define JOBS_MAX 64u
#define NONE     UINT32_MAX

struct list {
    uint32_t *index;
    uint32_t count;
};

/* What the processes share. */
static struct shared {
    _Atomic uint32_t next;   /* episode */
    _Atomic uint32_t done;   /* episodes */
    _Atomic uint32_t failed; /* the first one; NONE */
    struct trial {
        uint32_t at; /* the command that is run */
        bool done;
        uint32_t failed;
        char why[600];
    } trial;
    uint32_t running[JOBS_MAX]; /* the episode of each process; NONE */
    struct draw_counts counts[JOBS_MAX];
} * shared;

static const struct episode_kind *kind;

struct options {
    uint64_t seed;
    uint32_t episodes;
    uint32_t commands;
    uint32_t jobs;
    time_t end;      /* No episode begins after this time; 0: there is no limit. */
    time_t shrink_s; /* The time for shrinking a failure. */
    long episode;    /* only this one; -1 = all */
    const char *keep;
    bool verbose;
};

/* Run the listed commands of an episode. Gives the position that failed, or `count`
 * when none did. */
static uint32_t run_list(uint64_t seed, uint32_t number, const struct list *list,
                         bool verbose, struct trial *t, struct draw_counts *counts)
{
    struct episode *e = kind->open(seed + number);
    uint32_t i;
    bool ok = true;

    if (verbose) {
        episode_talk(e);
    }
    for (i = 0; i < list->count && ok; i++) {
        t->at = i;
        if (verbose) {
            printf("    %u:\n", list->index[i]);
            fflush(stdout);
        }
        ok = kind->step(e, (seed + number) * 0x9e3779b97f4a7c15ull + list->index[i]);
    }
    i -= !ok;
    if (ok && !kind->finish(e)) {
        i = list->count - 1;
    }
    (void)snprintf(t->why, sizeof t->why, "%s", episode_why(e));
    if (counts != NULL) {
        draw_counts_add(counts, episode_counts(e));
    }
    kind->close(e);
    return i;
}

/* The same in a process of its own, which may die of it. */
static uint32_t try_list(uint64_t seed, uint32_t number, const struct list *list,
                         bool verbose)
{
    struct trial *t = &shared->trial;
    int status = 0;
    pid_t child;

    memset(t, 0, sizeof *t);
    fflush(stdout);
    child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        t->failed = run_list(seed, number, list, verbose, t, NULL);
        t->done = true;
        fflush(stdout);
        _exit(0);
    }
    CHECK(waitpid(child, &status, 0) == child);
    if (!t->done) {
        t->failed = t->at;
        (void)snprintf(t->why, sizeof t->why, "the process died (signal %d)",
                       WIFSIGNALED(status) ? WTERMSIG(status) : 0);
    }
    return t->failed;
}

/* Leave out parts as long as it still fails, until the time is over. */
static void shrink(uint64_t seed, uint32_t number, struct list *list, time_t end)
{
    uint32_t part = list->count / 2;
    uint32_t *trial = malloc(list->count * sizeof *trial);

    CHECK(trial != NULL);
    while (part > 0) {
        bool shorter = false;

        for (uint32_t from = 0; from < list->count && time(NULL) < end;) {
            uint32_t to = from + part < list->count ? from + part : list->count;
            struct list rest = {.index = trial, .count = 0};
            uint32_t failed;

            for (uint32_t i = 0; i < list->count; i++) {
                if (i < from || i >= to) {
                    trial[rest.count++] = list->index[i];
                }
            }
            failed = try_list(seed, number, &rest, false);
            if (rest.count > 0 && failed < rest.count) {
                memcpy(list->index, trial, (failed + 1) * sizeof *trial);
                list->count = failed + 1;
                shorter = true;
            } else {
                from = to;
            }
        }
        part = shorter && part < list->count && time(NULL) < end ? part : part / 2;
    }
    free(trial);
}

static void report(const struct options *o, uint32_t number, struct list *list)
{
    const uint64_t seed = o->seed;

    printf("episode %u fails after %u commands: %s\n  shrinking ...\n", number,
           list->count, shared->trial.why);
    shrink(seed, number, list, time(NULL) + o->shrink_s);
    printf("  %u commands are enough:\n", list->count);
    (void)try_list(seed, number, list, true);
    printf("  %s\n  replay: %s --seed %llu --episode %u --verbose --keep ",
           shared->trial.why, kind->name, (unsigned long long)seed, number);
    for (uint32_t i = 0; i < list->count; i++) {
        printf("%s%u", i == 0 ? "" : ",", list->index[i]);
    }
    printf("\n");
}

static void read_options(struct options *o, int argc, char **argv)
{
    const char *seed = getenv("HOLDFAST_SEED");
    long cores = sysconf(_SC_NPROCESSORS_ONLN);

    *o = (struct options){.seed = seed != NULL ? strtoull(seed, NULL, 0) : 20240601,
                          .episodes = 420,
                          .commands = kind->commands,
                          .shrink_s = 60,
                          .jobs = cores > 0 ? (uint32_t)cores : 1,
                          .episode = -1};
    for (int i = 1; i < argc; i++) {
        const char *value = i + 1 < argc ? argv[i + 1] : "0";

        if (strcmp(argv[i], "--seed") == 0) {
            o->seed = strtoull(value, NULL, 0);
        } else if (strcmp(argv[i], "--episodes") == 0) {
            o->episodes = (uint32_t)strtoul(value, NULL, 0);
        } else if (strcmp(argv[i], "--for") == 0) {
            o->end = time(NULL) + strtol(value, NULL, 0);
            o->episodes = NONE - JOBS_MAX;
        } else if (strcmp(argv[i], "--shrink") == 0) {
            o->shrink_s = strtol(value, NULL, 0);
        } else if (strcmp(argv[i], "--commands") == 0) {
            o->commands = (uint32_t)strtoul(value, NULL, 0);
        } else if (strcmp(argv[i], "--jobs") == 0) {
            o->jobs = (uint32_t)strtoul(value, NULL, 0);
        } else if (strcmp(argv[i], "--episode") == 0) {
            o->episode = strtol(value, NULL, 0);
        } else if (strcmp(argv[i], "--keep") == 0) {
            o->keep = value;
        } else if (strcmp(argv[i], "--verbose") == 0) {
            o->verbose = true;
        }
    }
    o->jobs = o->jobs == 0 ? 1 : o->jobs > JOBS_MAX ? JOBS_MAX : o->jobs;
}

static void fill_list(struct list *list, const struct options *o)
{
    const char *at = o->keep;

    list->count = 0;
    if (at == NULL) {
        for (uint32_t i = 0; i < o->commands; i++) {
            list->index[list->count++] = i;
        }
        return;
    }
    while (*at != '\0' && list->count < o->commands) {
        char *end;

        list->index[list->count++] = (uint32_t)strtoul(at, &end, 10);
        at = *end == ',' ? end + 1 : end;
    }
}

static void note_failure(uint32_t number)
{
    uint32_t first = shared->failed;

    while (number < first &&
           !atomic_compare_exchange_weak(&shared->failed, &first, number)) {
    }
}

static bool is_wanted(const struct options *o, uint32_t number)
{
    return number < o->episodes ||
           (kind->needs_more != NULL && number / 10 < o->episodes &&
            kind->needs_more(o->episodes));
}

/* One episode after the other until there is none left, or one has failed. */
static void work(const struct options *o, const struct list *list, uint32_t job)
{
    struct trial t;

    while (shared->failed == NONE && (o->end == 0 || time(NULL) < o->end)) {
        uint32_t number = atomic_fetch_add(&shared->next, 1);

        if (!is_wanted(o, number)) {
            return;
        }
        shared->running[job] = number;
        if (run_list(o->seed, number, list, false, &t, &shared->counts[job]) <
            list->count) {
            note_failure(number);
        }
        shared->running[job] = NONE;
        shared->done++;
    }
}

/* Gives the first episode that fails, or NONE. */
static uint32_t run_all(const struct options *o, const struct list *list)
{
    pid_t children[JOBS_MAX];

    fflush(stdout);
    for (uint32_t job = 0; job < o->jobs; job++) {
        shared->running[job] = NONE;
        children[job] = fork();
        CHECK(children[job] >= 0);
        if (children[job] == 0) {
            work(o, list, job);
            _exit(0);
        }
    }
    for (uint32_t job = 0; job < o->jobs; job++) {
        CHECK(waitpid(children[job], NULL, 0) == children[job]);
        if (shared->running[job] != NONE) {
            note_failure(shared->running[job]);
        }
    }
    return shared->failed;
}

/* Memory is quicker than a disk, and all that is left behind by a process that died is
 * in one place. */
static void make_room(char *dir, size_t size)
{
    if (access("/dev/shm", W_OK) == 0) {
        (void)setenv("TMPDIR", "/dev/shm", 0);
    }
    rig_make_dir(dir, size);
    CHECK(setenv("TMPDIR", dir, 1) == 0);
}

static bool sum_up(const struct options *o)
{
    struct draw_counts *all = &shared->counts[0];
    struct rusage used;

    for (uint32_t job = 1; job < o->jobs; job++) {
        draw_counts_add(all, &shared->counts[job]);
    }
    draw_counts_print(all);
    CHECK(getrusage(RUSAGE_CHILDREN, &used) == 0);
    printf("%u episodes, %llu requests, %llu entries of the log, %.1f s of CPU time\n",
           shared->done, (unsigned long long)all->requests,
           (unsigned long long)all->entries,
           (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
               (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6);
    return kind->covered(all, shared->done);
}

int runner_main(const struct episode_kind *chosen, int argc, char **argv)
{
    struct options o;
    struct list list;
    uint32_t failed;
    char dir[300];
    bool ok = true;

    kind = chosen;
    read_options(&o, argc, argv);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(shared != MAP_FAILED);
    shared->failed = NONE;
    list.index = malloc((o.commands + 1) * sizeof *list.index);
    CHECK(list.index != NULL);
    fill_list(&list, &o);
    make_room(dir, sizeof dir);
    printf("%s --seed %llu --commands %u\n", kind->name, (unsigned long long)o.seed,
           o.commands);
    if (o.episode >= 0) {
        failed = (uint32_t)o.episode;
    } else {
        failed = run_all(&o, &list);
        ok = sum_up(&o) && failed == NONE;
    }
    if (failed != NONE) {
        uint32_t at = try_list(o.seed, failed, &list, o.verbose);

        if (at < list.count) {
            list.count = at + 1;
            ok = false;
            report(&o, failed, &list);
        }
    }
    rig_remove_dir(dir);
    free(list.index);
    printf("%s\n", ok ? "ok" : "FAILED");
    return ok ? 0 : 1;
}
