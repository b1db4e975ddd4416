/* verify.c: `archive verify`: check every byte of every file, then replay from a base to the next and
 * compare the result with that one's digest. The outcome is noted for `archive status`. */
#include "broker/daemon/archive/command.h"
#include "broker/daemon/archive/replay.h"
#include "broker/daemon/archive/scratch.h"

#include <inttypes.h>
#include <stdio.h>

struct verification {
    struct archive_job *job;
    uint64_t entries; /* Counts the replayed entries. */
    uint64_t compared;
};

static int check_base(struct archive_job *job, const struct archive_file *base,
                      struct raftlog_backup *about)
{
    char file[PATH_MAX + ARCHIVE_NAME_BYTES];

    (void)snprintf(file, sizeof file, "%s/%s", job->catalog.path, base->name);
    return raftlog_check_backup(file, NULL, about, job->error.text,
                                sizeof job->error.text);
}

/* Fail if the log mentions a base whose file is missing. Bases before the oldest existing one
 * were deleted on purpose. */
static int check_base_is_there(void *ctx, const struct archive_record *record)
{
    struct archive_job *job = ctx;
    const struct archive_catalog *c = &job->catalog;
    char name[ARCHIVE_NAME_BYTES];

    if (record->type != ARCHIVE_BASE) {
        return HF_OK;
    }
    archive_name(ARCHIVE_FILE_BASE, record->index, record->value, name);
    if (c->base_count > 0 && strcmp(name, c->bases[0].name) < 0) {
        return HF_OK;
    }
    for (size_t i = 0; i < c->base_count; i++) {
        if (strcmp(name, c->bases[i].name) == 0) {
            return HF_OK;
        }
    }
    return archive_fail(&job->error, HF_E_CORRUPT,
                        "%s/%s is missing: fetch it from a copy of the archive",
                        c->path, name);
}

static int check_files(struct archive_job *job)
{
    const struct archive_catalog *c = &job->catalog;
    struct archive_route route;
    struct raftlog_backup about;
    int rc = archive_check_catalog(c, &job->error);

    for (size_t i = 0; i < c->log_count && rc == HF_OK; i++) {
        rc = archive_read_log(
            c, &c->logs[i],
            &(struct archive_reading){.visit = check_base_is_there, .ctx = job},
            &job->error);
    }
    for (size_t i = 0; i < c->base_count && rc == HF_OK; i++) {
        route = archive_route_of(c, &c->bases[i]);
        rc = route.faulty
                 ? archive_fail_missing(c, &c->logs[route.log_begin],
                                        route.base->first + 1,
                                        c->logs[route.log_begin].first - 1, &job->error)
                 : check_base(job, route.base, &about);
    }
    return rc == HF_OK
               ? archive_route_to(c, (struct archive_target){0}, &route, &job->error)
               : rc;
}

static int compare(struct verification *v, const char *state,
                   const struct archive_file *from, const struct archive_file *base)
{
    struct archive_error *error = &v->job->error;
    struct raftlog_backup about;
    uint64_t digest;
    int rc = check_base(v->job, base, &about);

    rc = rc == HF_OK ? raftlog_state_digest(state, &about, &digest, error->text,
                                            sizeof error->text)
                     : rc;
    if (rc == HF_OK && digest != about.digest) {
        return archive_fail(error, HF_E_CORRUPT,
                            "replaying the log from %s does not give the state in "
                            "%s/%s: do not rely on "
                            "the times between them, and compare the nodes with "
                            "'holdfast cluster status'",
                            from->name, v->job->catalog.path, base->name);
    }
    v->compared++;
    return rc;
}

/* Replay from the base *next through the later ones that its log reaches, and on to the end of that
 * log. Leaves *next at the first base that was not reached. */
static int replay_route(struct verification *v, size_t *next)
{
    struct archive_job *job = v->job;
    const struct archive_catalog *c = &job->catalog;
    struct replay replay = {.catalog = c,
                            .route = archive_route_of(c, &c->bases[*next]),
                            .error = &job->error};
    const struct raftlog_preparation preparation = {replay_prepare, &replay};
    struct scratch scratch;
    int rc = scratch_open(&scratch, job->work, c, replay.route.base, &job->error);

    for (bool more = true; rc == HF_OK && more;) {
        const struct archive_file *base = &c->bases[++*next];

        more = *next < c->base_count && base->first <= replay.route.last;
        replay.target.entry = more ? base->first : replay.route.last;
        rc = raftlog_prepare(scratch.state, &preparation, job->error.text,
                             sizeof job->error.text);
        if (rc == HF_OK && more) {
            rc = compare(v, scratch.state, base - 1, base);
        }
    }
    v->entries += replay.route.last - replay.route.base->first;
    scratch_close(&scratch);
    return rc;
}

int archive_verify(struct archive_job *job)
{
    const struct archive_catalog *c = &job->catalog;
    struct verification v = {.job = job};
    size_t next = job->all || c->base_count < 2 ? 0 : c->base_count - 2;
    uint64_t note[VERIFIED_NUMBERS];
    int rc = check_files(job);

    while (rc == HF_OK && next < c->base_count) {
        rc = replay_route(&v, &next);
    }
    note[VERIFIED_WALL_MS] = (uint64_t)clock_wall_ms();
    note[VERIFIED_FAILED] = rc != HF_OK;
    /* A failure is ignored, because the archive may be read-only. */
    (void)archive_note_write(c->folder_fd, ARCHIVE_VERIFIED, note, VERIFIED_NUMBERS);
    if (rc == HF_OK && job->json) {
        printf("{\"bases\":%zu,\"logs\":%zu,\"replayed\":%" PRIu64
               ",\"compared\":%" PRIu64 "}\n",
               c->base_count, c->log_count, v.entries, v.compared);
    } else if (rc == HF_OK) {
        printf("%s is intact\nbases: %zu, log files: %zu, entries replayed: %" PRIu64
               ", digests compared: %" PRIu64 "\n",
               c->path, c->base_count, c->log_count, v.entries, v.compared);
    }
    return rc;
}
