/* catalog.c: see catalog.h. */
#include "broker/archive/catalog.h"

#include "proto/status.h"
#include "raftlog/rules/backup_label.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOAD_TRIES 3 /* The archiver renames and removes files meanwhile. */
#define USE_A_COPY "replace it with a good copy"

/* ---- one file ---- */

static enum archive_fault unreadable(struct archive_file *f)
{
    f->error_number = errno;
    return ARCHIVE_UNREADABLE;
}

static bool is_of_cluster(struct archive_catalog *c, uint64_t cluster_id)
{
    c->cluster_id = c->cluster_id != 0 ? c->cluster_id : cluster_id;
    return c->cluster_id == cluster_id;
}

static enum archive_fault look_base(struct archive_catalog *c, struct archive_file *f,
                                    int fd)
{
    uint8_t header[BACKUP_HEADER_BYTES];
    struct backup_label label;

    if (f->bytes < BACKUP_HEADER_BYTES + BACKUP_END_BYTES) {
        return ARCHIVE_TRUNCATED;
    }
    if (!archive_read_at(fd, header, sizeof header, 0)) {
        return unreadable(f);
    }
    if (!backup_label_read(header, &label)) {
        return ARCHIVE_DAMAGED;
    }
    if (!is_of_cluster(c, label.cluster_id) || label.index != f->first ||
        label.cluster_ms != f->time_ms) {
        return ARCHIVE_FOREIGN;
    }
    f->seen_ms = label.seen_ms;
    return label.stream_bytes == f->bytes - BACKUP_HEADER_BYTES - BACKUP_END_BYTES
               ? ARCHIVE_SOUND
               : ARCHIVE_TRUNCATED;
}

static enum archive_fault look_end(struct archive_file *f, int fd)
{
    uint8_t bytes[ARCHIVE_END_BYTES];
    uint64_t offset = f->bytes - sizeof bytes;
    struct archive_record end;

    if (f->bytes < f->header.bytes + sizeof bytes) {
        return ARCHIVE_TRUNCATED;
    }
    if (!archive_read_at(fd, bytes, sizeof bytes, offset)) {
        return unreadable(f);
    }
    if (!archive_record_decode(&f->header, offset, slice_of(bytes, sizeof bytes),
                               &end) ||
        end.type != ARCHIVE_END) {
        return ARCHIVE_TRUNCATED;
    }
    if (end.index != f->end.index) {
        return ARCHIVE_FOREIGN;
    }
    f->end.term = bytes_get_u64(end.payload.data);
    f->end.sum = end.sum;
    f->time_ms = (int64_t)end.value;
    return ARCHIVE_SOUND;
}

/* Only its records tell how far the open file reaches. */
static enum archive_fault look_open(struct archive_file *f, int fd)
{
    struct archive_reading r = {
        .fd = fd, .bytes = f->bytes, .open = true, .header = f->header};
    int rc = archive_read_records(&r);

    f->end = r.end;
    f->time_ms = r.complete_ms;
    return rc == HF_OK          ? ARCHIVE_SOUND
           : rc == HF_E_CORRUPT ? ARCHIVE_DAMAGED
                                : unreadable(f);
}

static enum archive_fault look_log(struct archive_catalog *c, struct archive_file *f,
                                   int fd)
{
    uint8_t bytes[ARCHIVE_HEADER_MAX];
    size_t len = f->bytes < sizeof bytes ? f->bytes : sizeof bytes;
    struct archive_origin origin;
    int rc;

    if (!archive_read_at(fd, bytes, len, 0)) {
        return unreadable(f);
    }
    rc = archive_header_decode(slice_of(bytes, len), &f->header, &origin);
    if (rc != HF_OK) {
        return rc == HF_E_VERSION_UNSUPPORTED ? ARCHIVE_LATER : ARCHIVE_DAMAGED;
    }
    if (!is_of_cluster(c, f->header.cluster_id) || f->header.first != f->first) {
        return ARCHIVE_FOREIGN;
    }
    f->has_header = true;
    c->origin = origin;
    return f->kind == ARCHIVE_FILE_OPEN ? look_open(f, fd) : look_end(f, fd);
}

static void look(struct archive_catalog *c, struct archive_file *f)
{
    int fd = openat(c->folder_fd, f->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    struct stat st;

    if (fd < 0 || fstat(fd, &st) != 0) {
        f->fault = unreadable(f);
    } else {
        f->bytes = (uint64_t)st.st_size;
        c->bytes += f->bytes;
        f->fault =
            f->kind == ARCHIVE_FILE_BASE ? look_base(c, f, fd) : look_log(c, f, fd);
    }
    if (f->kind == ARCHIVE_FILE_OPEN && f == &c->logs[c->log_count - 1]) {
        c->open_fd = fd;
    } else if (fd >= 0) {
        (void)close(fd);
    }
}

/* ---- the folder ---- */

static int by_bytes(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static void list_name(struct archive_catalog *c, const char *name)
{
    uint64_t first;
    uint64_t second;
    enum archive_kind kind = archive_name_read(name, &first, &second);
    struct archive_file *f;

    if (kind == ARCHIVE_FILE_MISNAMED) {
        (void)snprintf(c->misnamed, sizeof c->misnamed, "%s", name);
    }
    if (kind == ARCHIVE_FILE_MISNAMED || kind == ARCHIVE_FILE_OTHER) {
        return;
    }
    f = kind == ARCHIVE_FILE_BASE ? &c->bases[c->base_count++]
                                  : &c->logs[c->log_count++];
    *f = (struct archive_file){.kind = kind, .first = first};
    archive_name(kind, first, second, f->name);
    f->time_ms = kind == ARCHIVE_FILE_BASE ? (int64_t)second : 0;
    f->end.index = kind == ARCHIVE_FILE_CLOSED ? second : first - 1;
}

/* A copy of a running archive can hold an open file beside the closed file that it became. */
static void drop_superseded(struct archive_catalog *c)
{
    size_t kept = 0;

    for (size_t i = 0; i < c->log_count; i++) {
        if (kept == 0 || c->logs[i].kind != ARCHIVE_FILE_OPEN ||
            c->logs[kept - 1].first != c->logs[i].first) {
            c->logs[kept++] = c->logs[i];
        }
    }
    c->log_count = kept;
}

static void forget_files(struct archive_catalog *c)
{
    const char *slash = strrchr(c->path, '/');

    free(c->bases);
    free(c->logs);
    if (c->open_fd >= 0) {
        (void)close(c->open_fd);
    }
    c->bases = c->logs = NULL;
    c->base_count = c->log_count = 0;
    c->open_fd = -1;
    c->bytes = 0;
    c->misnamed[0] = '\0';
    c->cluster_id = archive_folder_id(slash != NULL ? slash + 1 : c->path);
}

static int load_once(struct archive_catalog *c, struct archive_error *error)
{
    struct dirent **names;
    int count = scandirat(c->folder_fd, ".", &names, NULL, by_bytes);

    forget_files(c);
    if (count < 0) {
        return archive_fail_io(error, "read", c->path, NULL);
    }
    c->bases = calloc((size_t)count + 1, sizeof *c->bases);
    c->logs = calloc((size_t)count + 1, sizeof *c->logs);
    for (int i = 0; i < count; i++) {
        if (c->bases != NULL && c->logs != NULL) {
            list_name(c, names[i]->d_name);
        }
        free(names[i]);
    }
    free(names);
    if (c->bases == NULL || c->logs == NULL) {
        return archive_fail(error, HF_E_MEMORY_LOW, "out of memory: free some memory");
    }
    drop_superseded(c);
    for (size_t i = 0; i < c->log_count; i++) {
        look(c, &c->logs[i]);
    }
    for (size_t i = 0; i < c->base_count; i++) {
        look(c, &c->bases[i]);
    }
    return HF_OK;
}

static int load(struct archive_catalog *c, struct archive_error *error)
{
    int rc = load_once(c, error);

    for (int i = 1;
         i < LOAD_TRIES && rc == HF_OK && archive_check_catalog(c, error) != HF_OK;
         i++) {
        rc = load_once(c, error);
    }
    return rc;
}

int archive_catalog_load(struct archive_catalog *c, const char *path,
                         struct archive_error *error)
{
    size_t len = strlen(path);

    *c = (struct archive_catalog){.folder_fd = -1, .open_fd = -1};
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    if (len + 2 * ARCHIVE_NAME_BYTES >= sizeof c->path) {
        return archive_fail(error, HF_E_INVALID_ARGUMENT,
                            "the path is too long: use a shorter one");
    }
    memcpy(c->path, path, len);
    c->folder_fd = open(c->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return c->folder_fd < 0 ? archive_fail_io(error, "read", c->path, NULL)
                            : load(c, error);
}

int archive_catalog_hold(struct archive_catalog *c, struct archive_error *error)
{
    (void)flock(c->folder_fd,
                LOCK_SH); /* Without locks, a removed file is reported as unreadable. */
    return load(c, error);
}

void archive_catalog_done(struct archive_catalog *c)
{
    forget_files(c);
    if (c->folder_fd >= 0) {
        (void)close(c->folder_fd);
    }
    c->folder_fd = -1;
}

int64_t archive_newest_ms(const struct archive_catalog *c)
{
    int64_t ms = c->base_count > 0 ? c->bases[c->base_count - 1].time_ms : 0;

    for (size_t i = 0; i < c->log_count; i++) {
        ms = c->logs[i].time_ms > ms ? c->logs[i].time_ms : ms;
    }
    return ms;
}

/* ---- faults ---- */

int archive_check_file(const struct archive_catalog *c, const struct archive_file *f,
                       struct archive_error *error)
{
    static const char *const texts[] = {
        [ARCHIVE_DAMAGED] = "is damaged, or is no file of an archive: " USE_A_COPY,
        [ARCHIVE_TRUNCATED] = "is truncated, or its end is damaged: " USE_A_COPY,
        [ARCHIVE_FOREIGN] = "belongs to another cluster, or was renamed: " USE_A_COPY,
        [ARCHIVE_LATER] = "was written by a later version of Holdfast: use that "
                          "version; it is not damaged",
    };

    if (f->fault == ARCHIVE_SOUND) {
        return HF_OK;
    }
    if (f->fault == ARCHIVE_UNREADABLE) {
        errno = f->error_number;
        return archive_fail_io(error, "read", c->path, f->name);
    }
    return archive_fail(
        error, f->fault == ARCHIVE_LATER ? HF_E_VERSION_UNSUPPORTED : HF_E_CORRUPT,
        "%s/%s %s", c->path, f->name, texts[f->fault]);
}

int archive_fail_missing(const struct archive_catalog *c, const struct archive_file *f,
                         uint64_t from, uint64_t to, struct archive_error *error)
{
    return archive_fail(error, HF_E_CORRUPT,
                        "the log with the entries %" PRIu64 " to %" PRIu64
                        " is missing before %s/%s: "
                        "fetch it from a copy of the archive",
                        from, to, c->path, f->name);
}

int archive_check_link(const struct archive_catalog *c, size_t i,
                       struct archive_error *error)
{
    const struct archive_file *f = &c->logs[i];
    const struct archive_file *before = i > 0 ? f - 1 : NULL;

    if (before == NULL || !f->has_header || before->fault != ARCHIVE_SOUND) {
        return HF_OK; /* A fault is reported for the file that has it. */
    }
    if (f->header.previous.index > before->end.index) {
        return archive_fail_missing(c, f, before->end.index + 1,
                                    f->header.previous.index, error);
    }
    if (f->header.previous.index != before->end.index ||
        f->header.previous.sum != before->end.sum) {
        return archive_fail(error, HF_E_CORRUPT,
                            "%s/%s does not continue %s: one of them is from another "
                            "archive: " USE_A_COPY,
                            c->path, f->name, before->name);
    }
    return HF_OK;
}

int archive_check_catalog(const struct archive_catalog *c, struct archive_error *error)
{
    int rc = HF_OK;

    if (c->misnamed[0] != '\0') {
        return archive_fail(error, HF_E_CORRUPT,
                            "%s/%s is not named like a file of an archive: rename it "
                            "back, or move it away",
                            c->path, c->misnamed);
    }
    for (size_t i = 0; i < c->base_count && rc == HF_OK; i++) {
        rc = archive_check_file(c, &c->bases[i], error);
    }
    for (size_t i = 0; i < c->log_count && rc == HF_OK; i++) {
        rc = archive_check_file(c, &c->logs[i], error);
        rc = rc == HF_OK ? archive_check_link(c, i, error) : rc;
    }
    return rc;
}

int archive_read_log(const struct archive_catalog *c, const struct archive_file *f,
                     struct archive_reading *r, struct archive_error *error)
{
    bool kept_open = f->kind == ARCHIVE_FILE_OPEN && f == &c->logs[c->log_count - 1];
    int rc;

    /* The records before the damage can be used. */
    if (!f->has_header || f->fault == ARCHIVE_FOREIGN) {
        return archive_check_file(c, f, error);
    }
    r->fd =
        kept_open ? c->open_fd : openat(c->folder_fd, f->name, O_RDONLY | O_CLOEXEC);
    r->bytes = f->bytes;
    r->open = f->kind == ARCHIVE_FILE_OPEN;
    r->header = f->header;
    r->visitor_ended = false;
    rc = r->fd >= 0 ? archive_read_records(r) : HF_E_IO;
    if (!r->visitor_ended && (rc == HF_E_IO || rc == HF_E_MEMORY_LOW)) {
        rc = archive_fail_io(error, "read", c->path, f->name);
    } else if (!r->visitor_ended && rc != HF_OK) {
        rc = archive_fail(
            error, rc,
            "%s/%s is %s at byte %" PRIu64 ", after entry %" PRIu64 ": " USE_A_COPY,
            c->path, f->name,
            f->fault == ARCHIVE_TRUNCATED ? "truncated or damaged" : "damaged",
            r->offset, r->end.index);
    }
    if (!kept_open && r->fd >= 0) {
        (void)close(r->fd);
    }
    return rc;
}
