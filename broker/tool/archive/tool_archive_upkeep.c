/* tool_archive_upkeep.c: run the command of --on-close for the files that it has not had, in the order
 * of the log, and then remove what is too old. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/archive/retention.h"
#include "broker/base/log.h"

#include <errno.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static int run_hook(struct archiver *a, const struct archive_catalog *c,
                    const struct archive_file *f)
{
    char *argv[] = {(char *)"sh", (char *)"-c", (char *)(uintptr_t)a->on_close, NULL};
    char path[PATH_MAX + ARCHIVE_NAME_BYTES];
    int status;
    pid_t pid;

    (void)snprintf(path, sizeof path, "%s/%s", c->path, f->name);
    if (setenv("ARCHIVE_FILE", path, 1) != 0 ||
        setenv("ARCHIVE_NAME", path + (strrchr(c->path, '/') + 1 - c->path), 1) != 0 ||
        (errno = posix_spawn(&pid, "/bin/sh", NULL, NULL, argv, environ)) != 0 ||
        waitpid(pid, &status, 0) < 0) {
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

static int copy_all(struct archiver *a, const struct archive_catalog *c,
                    uint64_t copied[COPIED_NUMBERS])
{
    for (;;) {
        const struct archive_file *base =
            first_uncopied(c->bases, c->base_count, copied);
        const struct archive_file *log = first_uncopied(c->logs, c->log_count, copied);
        const struct archive_file *f =
            base != NULL && (log == NULL || base->first < log->first) ? base : log;
        int rc = f != NULL ? run_hook(a, c, f) : HF_OK;

        if (f == NULL || rc != HF_OK) {
            return rc;
        }
        copied[f == base ? COPIED_BASE_INDEX : COPIED_LOG_FIRST] = f->first;
        copied[f == base ? COPIED_BASE_MS : COPIED_LOG_MS] = (uint64_t)f->time_ms;
        if (!archive_note_write(c->folder_fd, ARCHIVE_COPIED, copied, COPIED_NUMBERS)) {
            return archive_fail_io(&a->error, "write", c->path, ARCHIVE_COPIED);
        }
    }
}

static bool succeeded(const struct archiver *a, int rc)
{
    if (rc != HF_OK) {
        log_line(LOG_ERROR, "archive", "%s", a->error.text);
    }
    return rc == HF_OK;
}

/* The note exists exactly while there is a command, so that `archive status` knows whether to expect copies. */
bool archiver_upkeep(struct archiver *a)
{
    uint64_t copied[COPIED_NUMBERS];
    struct archive_catalog c;
    bool ok = succeeded(a, archive_catalog_load(&c, a->writer.path, &a->error));

    if (ok) {
        if (a->on_close == NULL) {
            (void)unlinkat(c.folder_fd, ARCHIVE_COPIED, 0);
        } else if (!archive_note_read(c.folder_fd, ARCHIVE_COPIED, copied,
                                      COPIED_NUMBERS)) {
            (void)archive_note_write(c.folder_fd, ARCHIVE_COPIED, copied,
                                     COPIED_NUMBERS);
        }
        ok = a->on_close == NULL || succeeded(a, copy_all(a, &c, copied));
        ok &= succeeded(a,
                        archive_retire(&c, a->view.position.cluster_ms - a->keep_ms,
                                       a->on_close != NULL ? copied : NULL, &a->error));
    }
    archive_catalog_done(&c);
    return ok;
}
