/* restore.c: turn a backup file into a data directory, on which a node bootstraps a new cluster.
 *
 * The restore checks the file's header and end, writes the seed, imports the state, and compares
 * the state's digest with the one in the header. If anything fails, it removes what it has
 * written. */
#include "raftlog/image/backup.h"
#include "raftlog/image/digest.h"
#include "raftlog/image/stream.h"
#include "raftlog/log/disk_files.h"
#include "raftlog/store/roots.h"
#include "raftlog/node/recovery/seed.h"
#include "raftlog/node/statedir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The write buffer for a replay, which is as large as a node's default. */
#define REPLAY_BUFFER_BYTES (80u << 20)

static int refuse_backup(const char *file, int rc, const char *text, char *why,
                         size_t size)
{
    (void)snprintf(why, size, "the backup %s: %s", file, text);
    return rc;
}

/* Turn the result `rc` of reading a backup into an error text. If the read succeeded, compare the
 * index, term and digest with the header, which proves that the state is complete. */
static int compare(const char *file, int rc, const struct raftlog_backup *b,
                   uint64_t index, uint64_t term, uint64_t digest, char *why,
                   size_t size)
{
    if (rc == HF_E_VERSION_UNSUPPORTED) {
        return refuse_backup(file, rc, BACKUP_LATER, why, size);
    }
    if (rc != HF_OK) {
        return refuse_backup(file, rc,
                             rc == HF_E_CORRUPT ? "it is damaged: use another copy"
                                                : status_text(rc),
                             why, size);
    }
    if (index != b->index || term != b->term || digest != b->digest) {
        return refuse_backup(file, HF_E_CORRUPT,
                             "its state does not match its header: use another copy",
                             why, size);
    }
    return HF_OK;
}

/* Check that the directory is missing or empty. lost+found is allowed, because the directory may
 * be the root of a file system. */
static int check_empty(const char *dir, bool *made, char *why, size_t size)
{
    struct dirent *e;
    DIR *d = opendir(dir);

    *made = d == NULL && errno == ENOENT;
    if (*made) {
        return HF_OK;
    }
    if (d == NULL) {
        (void)snprintf(why, size,
                       "the data directory %s cannot be opened: %s: specify another "
                       "one",
                       dir, strerror(errno));
        return HF_E_IO;
    }
    while ((e = readdir(d)) != NULL) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0) {
            (void)snprintf(why, size,
                           "the data directory %s is not empty (it holds %.80s): "
                           "specify an empty or new directory",
                           dir, e->d_name);
            /* Nothing was written, so an error is harmless. */
            (void)closedir(d);
            return HF_E_CONFLICT;
        }
    }
    (void)closedir(d); /* Nothing was written, so an error is harmless. */
    return HF_OK;
}

static int import(const char *file, int fd, const char *state,
                  const struct raftlog_progress *progress, struct raftlog_backup *b,
                  char *why, size_t size)
{
    struct body_check check = {0};
    uint64_t index;
    uint64_t term;
    uint64_t digest;
    int rc;

    if (lseek(fd, BACKUP_HEADER_BYTES, SEEK_SET) < 0) {
        return refuse_backup(file, HF_E_IO, "it cannot be read: check the disk", why,
                             size);
    }
    rc = machine_import_reporting(fd, state, progress, &index, &term, why, size);
    if (rc == HF_E_VERSION_UNSUPPORTED || rc == HF_E_CORRUPT) {
        return compare(file, rc, b, 0, 0, 0, why, size);
    }
    if (rc == HF_OK) {
        rc = digest_of_dir(state, b->trees, &check, &digest, why, size);
        b->damaged_messages = id_set_count(&check.damaged);
        body_check_done(&check);
    }
    return rc == HF_OK ? compare(file, rc, b, index, term, digest, why, size) : rc;
}

int raftlog_state_digest(const char *state, const struct raftlog_backup *like,
                         uint64_t *digest, char *why, size_t size)
{
    return digest_of_dir(state, like->trees, NULL, digest, why, size);
}

/* Run the caller's preparation on the state, and write a checkpoint. The resulting index and term
 * go to `seed`. */
static int prepare(const char *state, const struct raftlog_preparation *preparation,
                   struct seed *seed, char *why, size_t size)
{
    struct machine *m;
    int rc = machine_open(&(struct machine_config){.dir = state}, &m, why, size);

    if (rc != HF_OK) {
        return rc;
    }
    store_set_buffer(machine_store(m), REPLAY_BUFFER_BYTES);
    rc = preparation->run(preparation->ctx, m, why, size);
    if (rc == HF_OK && (rc = machine_checkpoint_now(m)) != HF_OK) {
        (void)snprintf(why, size, "the state in %s cannot be written: %s", state,
                       status_text(rc));
    }
    seed->index = machine_applied(m);
    seed->term = machine_applied_term(m);
    machine_close(m);
    return rc;
}

int raftlog_prepare(const char *state, const struct raftlog_preparation *preparation,
                    char *why, size_t size)
{
    struct seed unused;

    return prepare(state, preparation, &unused, why, size);
}

static int refuse_dir(const char *dir, int rc, char *why, size_t size)
{
    if (rc != HF_OK) {
        (void)snprintf(why, size, "the data directory %s cannot be written: %s", dir,
                       status_text(rc));
    }
    return rc;
}

/* The seed is written first. A node that is started on an unfinished restore then finds a seed
 * without a state, and refuses to run. */
static int restore_into(const char *file, int fd, const char *dir,
                        const struct raftlog_progress *progress,
                        const struct raftlog_preparation *preparation,
                        struct raftlog_backup *b, char *why, size_t size)
{
    struct seed seed = {.kind = SEED_RESTORED,
                        .index = b->index,
                        .term = b->term,
                        .origin = b->cluster_id};
    char path[STATEDIR_PATH_BYTES];
    int rc = refuse_dir(dir, seed_write(dir, &seed), why, size);

    statedir_path(dir, 1, path);
    if (rc == HF_OK) {
        rc = import(file, fd, path, progress, b, why, size);
    }
    if (rc == HF_OK && preparation != NULL) {
        rc = prepare(path, preparation, &seed, why, size);
        rc = rc == HF_OK ? refuse_dir(dir, seed_write(dir, &seed), why, size) : rc;
    }
    return rc == HF_OK ? refuse_dir(dir, statedir_switch(dir, 1), why, size) : rc;
}

/* Remove the files of a failed restore. */
static void clean_up(const char *dir, bool made)
{
    static const char *const names[] = {"log", "lock"};
    char path[STATEDIR_PATH_BYTES];
    int dir_fd;

    statedir_path(dir, 1, path);
    /* If anything remains, the next restore reports that the directory is not empty. */
    (void)roots_remove(path);
    (void)seed_remove(dir);
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd >= 0) {
        (void)unlinkat(dir_fd, names[0], AT_REMOVEDIR);
        (void)unlinkat(dir_fd, names[1], 0);
        (void)close(dir_fd); /* Nothing was written, so an error is harmless. */
    }
    if (made) {
        (void)rmdir(dir);
    }
}

/* Open a backup, and check its header and its end. */
static int open_backup(const char *file, int *fd, struct raftlog_backup *about,
                       char *why, size_t size)
{
    int rc;

    *fd = open(file, O_RDONLY | O_CLOEXEC);
    if (*fd < 0) {
        (void)snprintf(why, size, "the backup %s cannot be opened: %s: check its name",
                       file, strerror(errno));
        return HF_E_IO;
    }
    rc = backup_look(file, *fd, about, why, size);
    if (rc != HF_OK) {
        (void)close(*fd); /* Nothing was written, so an error is harmless. */
    }
    return rc;
}

int raftlog_check_backup(const char *file, const struct raftlog_progress *progress,
                         struct raftlog_backup *about, char *why, size_t size)
{
    struct body_check check = {0};
    uint64_t index = 0;
    uint64_t term = 0;
    uint64_t digest = 0;
    int fd;
    int rc = open_backup(file, &fd, about, why, size);

    if (rc != HF_OK) {
        return rc;
    }
    rc = lseek(fd, BACKUP_HEADER_BYTES, SEEK_SET) < 0
             ? HF_E_IO
             : import_check(fd, progress, &check, &index, &term, &digest);
    (void)close(fd); /* Nothing was written, so an error is harmless. */
    about->damaged_messages = id_set_count(&check.damaged);
    body_check_done(&check);
    rc = compare(file, rc, about, index, term, digest, why, size);
    if (rc == HF_OK && about->damaged_messages > 0) {
        (void)snprintf(why, size,
                       "the backup %s: it holds %" PRIu64
                       " damaged message%s from node %" PRIu64
                       ": take a backup from another node; this one still restores the "
                       "other messages",
                       file, about->damaged_messages,
                       about->damaged_messages == 1 ? "" : "s", about->node);
        return HF_E_CORRUPT;
    }
    return rc;
}

int raftlog_import(const char *file, const char *state, struct raftlog_backup *about,
                   char *why, size_t size)
{
    int fd;
    int rc = open_backup(file, &fd, about, why, size);

    if (rc == HF_OK) {
        rc = import(file, fd, state, NULL, about, why, size);
        (void)close(fd); /* Nothing was written, so an error is harmless. */
    }
    return rc;
}

int raftlog_restore(const char *file, const char *dir,
                    const struct raftlog_progress *progress,
                    const struct raftlog_preparation *preparation,
                    struct raftlog_backup *about, char *why, size_t size)
{
    struct disk_files files;
    bool made;
    int fd;
    int rc = open_backup(file, &fd, about, why, size);

    if (rc != HF_OK) {
        return rc;
    }
    rc = check_empty(dir, &made, why, size);
    if (rc == HF_OK) {
        rc = disk_files_open(&files, dir, why, size);
        if (rc == HF_OK) {
            rc = restore_into(file, fd, dir, progress, preparation, about, why, size);
        }
        disk_files_close(&files);
        if (rc != HF_OK && rc != HF_E_CONFLICT) {
            clean_up(dir, made);
        }
    }
    (void)close(fd); /* Nothing was written, so an error is harmless. */
    return rc;
}
