/* tool_archive_base.c: download a base. It gets its name only when it is whole, synced and known to be
 * of the history that the log has. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/base/log.h"
#include "broker/tool/tool_backup.h"
#include "raftlog/rules/backup_label.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

static int download(struct archiver *a, struct tool_backup_file *d)
{
    const struct archive_writer *w = &a->writer;
    struct hf_backup about;
    struct hf_error error;

    if (hf_backup(a->tool->client, 0, tool_backup_write, d, &about, &error) != HF_OK) {
        errno = d->error_number;
        return errno != 0
                   ? archive_fail_io(&a->error, "write", w->path, ARCHIVER_PARTIAL_BASE)
                   : archive_fail(&a->error, error.status, "%s", error.sentence);
    }
    if (about.cluster_id != w->cluster_id) {
        return archive_fail(&a->error, HF_E_CONFLICT,
                            "the cluster was replaced meanwhile");
    }
    return fsync(d->fd) == 0
               ? HF_OK
               : archive_fail_io(&a->error, "write", w->path, ARCHIVER_PARTIAL_BASE);
}

/* If a connection was replaced before the log had the base's entry, a rollback may lie between them. */
int archiver_adopt_base(struct archiver *a)
{
    struct archive_writer *w = &a->writer;
    int fd = openat(w->folder_fd, ARCHIVER_PARTIAL_BASE, O_RDONLY | O_CLOEXEC);
    uint8_t header[BACKUP_HEADER_BYTES];
    char name[ARCHIVE_NAME_BYTES];
    struct backup_label label;
    bool usable = fd >= 0 && archive_read_at(fd, header, sizeof header, 0) &&
                  backup_label_read(header, &label) && label.index <= a->base_limit;

    if (fd >= 0) {
        (void)close(fd);
    }
    a->base_downloaded = usable && label.index > w->end.index;
    if (!usable || a->base_downloaded) {
        return HF_OK;
    }
    archive_name(ARCHIVE_FILE_BASE, label.index, (uint64_t)label.cluster_ms, name);
    if (renameat(w->folder_fd, ARCHIVER_PARTIAL_BASE, w->folder_fd, name) != 0 ||
        fsync(w->folder_fd) != 0) {
        return archive_fail_io(&a->error, "write", w->path, name);
    }
    a->base = (struct archive_file){.first = label.index,
                                    .time_ms = label.cluster_ms,
                                    .bytes = BACKUP_HEADER_BYTES + label.stream_bytes +
                                             BACKUP_END_BYTES};
    a->bytes_since_base = 0;
    a->base_wanted = false;
    a->upkeep_due = true;
    archive_writer_note_base(w, label.index, label.cluster_ms);
    log_line(LOG_INFO, "archive", "stored a base entry=%" PRIu64 " bytes=%" PRIu64,
             label.index, a->base.bytes);
    return HF_OK;
}

bool archiver_take_base(struct archiver *a)
{
    int folder_fd = a->writer.folder_fd;
    struct tool_backup_file d;
    int rc;

    (void)unlinkat(folder_fd, ARCHIVER_PARTIAL_BASE, 0);
    d = (struct tool_backup_file){.fd = openat(folder_fd, ARCHIVER_PARTIAL_BASE,
                                               O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                                               0600)};
    rc = d.fd >= 0 ? download(a, &d)
                   : archive_fail_io(&a->error, "write", a->writer.path,
                                     ARCHIVER_PARTIAL_BASE);
    if (rc != HF_OK) {
        (void)unlinkat(folder_fd, ARCHIVER_PARTIAL_BASE, 0);
        log_line(LOG_ERROR, "archive", "cannot take a base, and will try again: %s",
                 a->error.text);
    }
    return rc == HF_OK;
}
