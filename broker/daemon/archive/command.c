/* command.c: see command.h. */
#include "broker/daemon/archive/command.h"

#include "broker/base/units.h"
#include "proto/status.h"

#include <stdio.h>
#include <string.h>

static const struct {
    const char *verb;
    int (*run)(struct archive_job *job);
} verbs[] = {{"verify", archive_verify},
             {"events", archive_events},
             {"recover", archive_extract}};

static const char *value_of(const char *argument, const char *name)
{
    size_t len = strlen(name);

    return strncmp(argument, name, len) == 0 && argument[len] == '='
               ? argument + len + 1
               : NULL;
}

static bool take(struct archive_job *job, const char *argument)
{
    const char *value;
    int64_t entry;

    if (strcmp(argument, "json") == 0) {
        job->json = true;
    } else if (strcmp(argument, "all") == 0) {
        job->all = true;
    } else if ((value = value_of(argument, "work")) != NULL) {
        job->work = value;
    } else if ((value = value_of(argument, "queue")) != NULL) {
        job->queue = value;
    } else if ((value = value_of(argument, "into")) != NULL) {
        job->into = value;
    } else if ((value = value_of(argument, "since")) != NULL) {
        return unit_read_number(value, INT64_MIN, INT64_MAX, &job->since_ms);
    } else if ((value = value_of(argument, "until")) != NULL) {
        return unit_read_number(value, INT64_MIN, INT64_MAX, &job->until_ms);
    } else if ((value = value_of(argument, "entry")) != NULL &&
               unit_read_number(value, 1, INT64_MAX, &entry)) {
        job->entry = (uint64_t)entry;
    } else {
        return false;
    }
    return true;
}

static int run(struct archive_job *job, const char *dir,
               int (*verb)(struct archive_job *job))
{
    int rc = archive_folders_choose(
        &job->catalog, dir,
        (struct archive_choice){.target = &(struct archive_target){0}, .tell = true},
        &job->error);

    job->work = job->work != NULL ? job->work : job->catalog.path;
    rc = rc == HF_OK ? archive_catalog_hold(&job->catalog, &job->error) : rc;
    rc = rc == HF_OK ? verb(job) : rc;
    if (rc == HF_OK && fflush(stdout) != 0) {
        rc = archive_fail_io(&job->error, "write", "the output", NULL);
    }
    archive_catalog_done(&job->catalog);
    return rc;
}

int archive_command(int argc, char **argv)
{
    struct archive_job job = {0};
    bool understood = argc >= 2;

    for (int i = 2; i < argc && understood; i++) {
        understood = take(&job, argv[i]);
    }
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0] && understood; i++) {
        if (strcmp(argv[0], verbs[i].verb) != 0) {
            continue;
        }
        if (run(&job, argv[1], verbs[i].run) == HF_OK) {
            return 0;
        }
        (void)fflush(stdout);
        fprintf(stderr, "holdfast: archive %s: %s\n", argv[0], job.error.text);
        return 1;
    }
    fputs("holdfast: holdfastd --archive: unknown arguments: use 'holdfast archive' of "
          "the same version\n",
          stderr);
    return 2;
}
