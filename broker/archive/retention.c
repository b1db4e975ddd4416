/* retention.c: see retention.h. Bases go before logs, so that no base is left without its log. */
#include "broker/archive/retention.h"

#include "proto/planted.h"
#include "proto/status.h"

#include <errno.h>
#include <sys/file.h>
#include <unistd.h>

bool archive_is_copied(const struct archive_file *f,
                       const uint64_t copied[COPIED_NUMBERS])
{
    if (f->kind != ARCHIVE_FILE_BASE) {
        return f->first <= copied[COPIED_LOG_FIRST];
    }
    return f->first != copied[COPIED_BASE_INDEX]
               ? f->first < copied[COPIED_BASE_INDEX]
               : (uint64_t)f->time_ms <= copied[COPIED_BASE_MS];
}

static int remove_file(const struct archive_catalog *c, const struct archive_file *f,
                       struct archive_error *error)
{
    return unlinkat(c->folder_fd, f->name, 0) == 0
               ? HF_OK
               : archive_fail_io(error, "remove", c->path, f->name);
}

static int remove_before(const struct archive_catalog *c,
                         const struct archive_file *kept, const uint64_t *copied,
                         struct archive_error *error)
{
    int rc = HF_OK;

    for (const struct archive_file *f = c->bases; f < kept && rc == HF_OK; f++) {
        rc = remove_file(c, f, error);
    }
    if (rc == HF_OK && kept > c->bases && fsync(c->folder_fd) != 0) {
        rc = archive_fail_io(error, "write", c->path, NULL);
    }
    /* The newest log file stays, because the next one continues it. */
    for (size_t i = 0;
         i + 1 < c->log_count && rc == HF_OK &&
         (PLANTED(archive_loses_needed_log) ? c->logs[i].first : c->logs[i].end.index) <
             kept->first &&
         (copied == NULL || archive_is_copied(&c->logs[i], copied));
         i++) {
        rc = remove_file(c, &c->logs[i], error);
    }
    return rc;
}

static bool verification_failed(const struct archive_catalog *c)
{
    uint64_t note[VERIFIED_NUMBERS];

    return archive_note_read(c->folder_fd, ARCHIVE_VERIFIED, note, VERIFIED_NUMBERS) &&
           note[VERIFIED_FAILED] != 0;
}

int archive_retire(const struct archive_catalog *c, struct archive_horizon horizon,
                   const uint64_t *copied, struct archive_error *error)
{
    const struct archive_file *kept = NULL;
    const struct archive_file *previous = NULL;
    int rc;

    for (size_t i = 0; i < c->base_count; i++) {
        const struct archive_file *f = &c->bases[i];

        if (f->fault == ARCHIVE_SOUND && f->time_ms <= horizon.date_ms &&
            (f->seen_ms <= horizon.seen_ms || PLANTED(gap_prunes_archive)) &&
            (copied == NULL || archive_is_copied(f, copied))) {
            previous = kept;
            kept = f;
        }
    }
    if (verification_failed(c)) {
        kept = previous;
    }
    if (kept == NULL ||
        (flock(c->folder_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)) {
        return HF_OK;
    }
    rc = remove_before(c, kept, copied, error);
    (void)flock(c->folder_fd, LOCK_UN);
    return rc;
}
