/* tool_archive_upkeep.c: run the command of --on-close for the files that it has not had, in the order
 * of the log, and remove what is too old. It needs no cluster.
 *
 * The archiver cannot read the copy, so it must be the only one who ever wrote to its folder there. That
 * folder has a random tag in its name. Whenever the note `copied` may no longer describe it, a new folder
 * begins with a base: if the command has changed, or if the note may be from a clone or a snapshot. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/archive/retention.h"
#include "broker/base/log.h"
#include "proto/crc32c.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define COPY_BYTES_PER_MS 1024u
#define COPY_EXTRA_MS     60000

/* The note `seal`: when `copied` was written, by its inode, and by which run of the archiver. */
#define SEAL "seal"
enum { SEAL_CHANGED_NS, SEAL_RUN, SEAL_NUMBERS };

struct copy {
    struct archive_catalog catalog;
    uint64_t copied[COPIED_NUMBERS];
    char alias
        [PATH_MAX]; /* A link, so that ARCHIVE_NAME is also a path within the archive. */
};

/* ---- the command ---- */

/* At the time limit it ends this process and all that the command has started. */
static pid_t await_hook(const struct archiver *a, pid_t pid,
                        const struct archive_file *f, int *status)
{
    const int64_t limit_ms =
        (ARCHIVER_COPY_MS +
         (a->close_after_ms < COPY_EXTRA_MS ? a->close_after_ms : COPY_EXTRA_MS) +
         (int64_t)(f->bytes / COPY_BYTES_PER_MS))
        << a->copy_timeouts;
    const int64_t began_ms = clock_mono_ms();
    bool warned = false;
    pid_t ended;

    while ((ended = waitpid(pid, status, WNOHANG)) == 0) {
        int64_t ms = clock_mono_ms() - began_ms;

        if (!warned && ms > limit_ms / 2) {
            log_line(LOG_WARN, "archive",
                     "--on-close is still running for %s after %" PRId64 " s", f->name,
                     ms / 1000);
            warned = true;
        } else if (ms > limit_ms) {
            log_line(
                LOG_ERROR, "archive",
                "--on-close timed out for %s, and will be run again with more time",
                f->name);
            (void)kill(-getpid(), SIGKILL);
        }
        (void)poll(NULL, 0, ms < 1000 ? 10 : 200);
    }
    return ended;
}

static int run_hook(struct archiver *a, const struct copy *c,
                    const struct archive_file *f)
{
    char *argv[] = {(char *)"sh", (char *)"-c", (char *)(uintptr_t)a->on_close, NULL};
    char path[PATH_MAX + ARCHIVE_NAME_BYTES];
    char name[2 * ARCHIVE_NAME_BYTES];
    int status;
    pid_t pid;

    (void)snprintf(path, sizeof path, "%s/%s", c->catalog.path, f->name);
    (void)snprintf(name, sizeof name, "%s/%s", strrchr(c->alias, '/') + 1, f->name);
    if (setenv("ARCHIVE_FILE", path, 1) != 0 || setenv("ARCHIVE_NAME", name, 1) != 0 ||
        (errno = posix_spawn(&pid, "/bin/sh", NULL, NULL, argv, environ)) != 0 ||
        await_hook(a, pid, f, &status) < 0) {
        return archive_fail(&a->error, HF_E_IO, "cannot run --on-close: %s",
                            strerror(errno));
    }
    if (status != 0) {
        return archive_fail(&a->error, HF_E_IO,
                            "--on-close ended with %s %d for %s, and will be run again",
                            WIFEXITED(status) ? "exit code" : "signal",
                            WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
                            path);
    }
    return HF_OK;
}

/* Its target can also depend on the working directory, and on the variables that it names. */
static uint32_t sum_command(const char *command)
{
    char text[PATH_MAX];
    uint32_t sum = crc32c(0, command, strlen(command) + 1);

    for (const char *at = command; (at = strchr(at, '$')) != NULL;) {
        const char *value;

        at += at[1] == '{' ? 2 : 1;
        value = sscanf(at, "%255[A-Za-z0-9_]", text) == 1 ? getenv(text) : NULL;
        sum = value != NULL ? crc32c(sum, value, strlen(value) + 1) : sum;
    }
    return (getcwd(text, sizeof text) != NULL ? crc32c(sum, text, strlen(text)) : sum) |
           1u;
}

/* ---- the note ---- */

static const struct archive_file *first_uncopied(const struct archive_file *files,
                                                 size_t count, const uint64_t *copied)
{
    for (size_t i = 0; i < count; i++) {
        if (files[i].kind != ARCHIVE_FILE_OPEN &&
            !archive_is_copied(&files[i], copied)) {
            return &files[i];
        }
    }
    return NULL;
}

static const struct archive_file *next_file(const struct copy *c)
{
    const struct archive_file *base =
        first_uncopied(c->catalog.bases, c->catalog.base_count, c->copied);
    const struct archive_file *log =
        first_uncopied(c->catalog.logs, c->catalog.log_count, c->copied);

    return base != NULL && (log == NULL || base->first <= log->end.index) ? base : log;
}

static uint64_t note_changed_ns(const struct copy *c)
{
    struct stat st;

    return fstatat(c->catalog.folder_fd, ARCHIVE_COPIED, &st, 0) == 0
               ? (uint64_t)st.st_ctim.tv_sec * 1000000000u +
                     (uint64_t)st.st_ctim.tv_nsec
               : 0;
}

static int save_note(struct archiver *a, const struct copy *c)
{
    return archive_note_write(c->catalog.folder_fd, ARCHIVE_COPIED, c->copied,
                              COPIED_NUMBERS) &&
                   archive_note_write(c->catalog.folder_fd, SEAL,
                                      (uint64_t[]){note_changed_ns(c), a->run_id},
                                      SEAL_NUMBERS)
               ? HF_OK
               : archive_fail_io(&a->error, "write", c->catalog.path, ARCHIVE_COPIED);
}

/* Copying a file changes its inode's time. A disk snapshot keeps that, but comes with a boot. */
static bool is_own_note(const struct archiver *a, const struct copy *c)
{
    uint64_t seal[SEAL_NUMBERS];
    struct timespec up;

    (void)archive_note_read(c->catalog.folder_fd, SEAL, seal, SEAL_NUMBERS);
    return seal[SEAL_RUN] == a->run_id ||
           (seal[SEAL_CHANGED_NS] == note_changed_ns(c) &&
            clock_gettime(CLOCK_BOOTTIME, &up) == 0 &&
            (int64_t)(seal[SEAL_CHANGED_NS] / 1000000) >
                clock_wall_ms() - up.tv_sec * 1000);
}

/* Begin with the newest base before which everything was copied, so that no file is left out of both. */
static int begin_copy(struct archiver *a, struct copy *c)
{
    const struct archive_catalog *all = &c->catalog;
    uint64_t fresh[COPIED_NUMBERS] = {
        [COPIED_COMMAND] = a->command_sum, [COPIED_TAG] = archiver_new_tag()};

    for (const struct archive_file *f = all->bases;
         f < all->bases + all->base_count && archive_is_copied(f, c->copied); f++) {
        size_t log = archive_route_of(all, f).log_begin;

        if (f->fault == ARCHIVE_SOUND &&
            (log == 0 || archive_is_copied(&all->logs[log - 1], c->copied))) {
            fresh[COPIED_LOG_FIRST] = log > 0 ? all->logs[log - 1].first : 0;
            fresh[COPIED_BASE_INDEX] = f->first;
            fresh[COPIED_BASE_MS] = (uint64_t)f->time_ms - 1;
            fresh[COPIED_SINCE_MS] = (uint64_t)f->time_ms;
        }
    }
    memcpy(c->copied, fresh, sizeof fresh);
    return save_note(a, c);
}

static void name_alias(const struct archiver *a, struct copy *c)
{
    char name[ARCHIVE_NAME_BYTES];

    archive_folder_name(c->catalog.cluster_id, c->copied[COPIED_TAG], name);
    (void)snprintf(c->alias, sizeof c->alias, "%s/%s", a->dir, name);
}

/* A folder that gets no more files keeps its copy, from any archiver. */
static int open_copy(struct archiver *a, struct copy *c)
{
    const char *writing = strrchr(a->writer.path, '/');
    bool grows = writing != NULL && strcmp(writing, strrchr(c->catalog.path, '/')) == 0;
    int rc = HF_OK;

    (void)archive_note_read(c->catalog.folder_fd, ARCHIVE_COPIED, c->copied,
                            COPIED_NUMBERS);
    name_alias(a, c);
    if (c->copied[COPIED_TAG] != 0) {
        (void)unlink(c->alias); /* Left by a run that was killed. */
    }
    if (c->copied[COPIED_COMMAND] != a->command_sum ||
        ((grows || next_file(c) != NULL) && !is_own_note(a, c))) {
        rc = begin_copy(a, c);
        name_alias(a, c);
        log_line(LOG_INFO, "archive", "beginning a copy folder=%s name=%s",
                 c->catalog.path, strrchr(c->alias, '/') + 1);
    }
    return rc;
}

/* ---- the folders ---- */

/* Repairing the archive later does not repair the copy, which counts again only from its next base. */
static void note_break(struct copy *c, const struct archive_file *log)
{
    const size_t i = (size_t)(log - c->catalog.logs);
    const uint64_t base = c->copied[COPIED_BASE_INDEX];
    struct archive_error ignored;

    if (log->fault != ARCHIVE_SOUND
            ? log->end.index >= base
            : log->header.previous.index > base &&
                  (i == 0 || archive_check_link(&c->catalog, i, &ignored) != HF_OK)) {
        c->copied[COPIED_SINCE_MS] = c->copied[COPIED_BASE_MS] + 1;
        log_line(
            LOG_ERROR, "archive",
            "the copy is broken until its next base, because %s is damaged or the "
            "file before it is missing: repair that, and delete %s/" ARCHIVE_COPIED,
            log->name, c->catalog.path);
    }
}

static int copy_folder(struct archiver *a, struct copy *c)
{
    int rc = open_copy(a, c);
    bool linked = next_file(c) != NULL &&
                  symlink(strrchr(c->catalog.path, '/') + 1, c->alias) == 0;
    const struct archive_file *f;

    while (rc == HF_OK && (f = next_file(c)) != NULL &&
           (rc = run_hook(a, c, f)) == HF_OK) {
        bool is_base = f->kind == ARCHIVE_FILE_BASE;

        if (!is_base) {
            note_break(c, f);
        }
        c->copied[is_base ? COPIED_BASE_INDEX : COPIED_LOG_FIRST] = f->first;
        c->copied[is_base ? COPIED_BASE_MS : COPIED_LOG_MS] = (uint64_t)f->time_ms;
        rc = save_note(a, c);
    }
    if (linked) {
        (void)unlink(c->alias);
    }
    return rc;
}

/* The note exists exactly while there is a command, so that `archive status` knows whether to expect copies. */
static int prepare_folder(struct archiver *a, struct copy *c)
{
    const struct archive_catalog *all = &c->catalog;
    struct archive_writer w = {.origin = all->origin, .folder_fd = -1, .fd = -1};
    int rc;

    if (a->on_close == NULL) {
        (void)unlinkat(all->folder_fd, ARCHIVE_COPIED, 0);
        return HF_OK;
    }
    rc = open_copy(a, c);
    if (rc == HF_OK && all->open_fd >= 0) {
        rc = archive_writer_open(&w, all, &a->error);
    }
    if (rc == HF_OK && archive_writer_has_entries(&w)) {
        rc = archive_writer_begin(&w, w.end.index + 1, &a->error);
    }
    archive_writer_done(&w);
    return rc;
}

static int retire_folder(struct archiver *a, struct copy *c)
{
    (void)archive_note_read(c->catalog.folder_fd, ARCHIVE_COPIED, c->copied,
                            COPIED_NUMBERS);
    return archive_retire(&c->catalog, archiver_horizon(a),
                          a->on_close != NULL ? c->copied : NULL, &a->error);
}

static bool succeeded(const struct archiver *a, int rc)
{
    if (rc != HF_OK) {
        log_line(LOG_ERROR, "archive", "%s", a->error.text);
    }
    return rc == HF_OK;
}

typedef int folder_fn(struct archiver *a, struct copy *c);

static bool in_folder(struct archiver *a, const char *path, folder_fn *work)
{
    struct copy c;
    int rc = archive_catalog_load(&c.catalog, path, &a->error);

    rc = rc == HF_OK && c.catalog.base_count + c.catalog.log_count > 0 ? work(a, &c)
                                                                       : rc;
    archive_catalog_done(&c.catalog);
    return succeeded(a, rc);
}

static bool in_all_folders(struct archiver *a, folder_fn *work)
{
    struct archive_folders all;
    bool ok = succeeded(a, archive_folders_list(a->dir, &all, &a->error));

    for (size_t i = 0; i < all.count; i++) {
        ok &= in_folder(a, all.items[i].path, work);
    }
    free(all.items);
    return ok;
}

void archiver_prepare_copies(struct archiver *a)
{
    a->run_id = archiver_new_tag();
    a->command_sum = a->on_close != NULL ? sum_command(a->on_close) : 0;
    (void)in_all_folders(
        a, prepare_folder); /* The run goes on: retention may cure a full disk. */
}

/* Retention comes first, so that a copy that hangs does not hold it up. */
bool archiver_upkeep(struct archiver *a)
{
    bool retired =
        a->writer.cluster_id == 0 || in_folder(a, a->writer.path, retire_folder);

    return (a->on_close == NULL || in_all_folders(a, copy_folder)) && retired;
}
