/* tool_backup.c: cluster backup, cluster check-backup, cluster restore.
 *
 * A backup is written under another name, synced and renamed: FILE is the former one or
 * the whole new one. A restore needs no cluster: holdfastd does it, which knows what a
 * data directory is. */
#include "broker/archive/old_cluster.h"

#include "broker/archive/folders.h"
#include "broker/tool/tool_backup.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_daemon.h"
#include "proto/client/client.h"
#include "proto/client/embed.h"
#include "raftlog/rules/backup_label.h"
#include "raftlog/store/page_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATH_BYTES 4096u

/* The file that is being written. */
struct out {
    char aside[PATH_BYTES]; /* its name until it is whole */
    struct tool_backup_file file;
};

int tool_backup_write(void *file, const void *data, size_t len)
{
    struct tool_backup_file *f = file;

    f->error_number = page_cache_write(f->fd, data, len, &f->cached_bytes);
    return f->error_number;
}

static int failed_file(struct tool *t, const char *file, int error)
{
    char why[PATH_BYTES + 256];

    (void)snprintf(why, sizeof why, "cannot write %s: %s", file, strerror(error));
    return tool_failed(t, why,
                       error == ENOENT   ? "create its directory first"
                       : error == EACCES ? "choose a directory that you can write to"
                                         : "choose a file on a disk with enough free "
                                           "space");
}

static void show_backup(const struct tool *t, const char *file,
                        const struct hf_backup *b, bool replaced)
{
    char id[17];
    char digest[17];

    (void)snprintf(id, sizeof id, "%016" PRIx64, b->cluster_id);
    (void)snprintf(digest, sizeof digest, "%016" PRIx64, b->digest);
    if (t->json) {
        json_t *line = json_object();

        format_json_bytes(line, "file", hf_text(file));
        (void)json_object_update_new(
            line, json_pack("{s:I, s:I, s:I, s:I, s:s, s:I, s:s}", "node",
                            (json_int_t)b->node, "index", (json_int_t)b->index, "term",
                            (json_int_t)b->term, "bytes", (json_int_t)b->bytes, "digest",
                            digest, "time", (json_int_t)b->cluster_ms, "cluster_id", id));
        tool_print(line);
    } else {
        format_print(stdout, "%s: the state at index %" PRIu64 ", term %" PRIu64
               ", from node %" PRIu64 ": %" PRIu64 " bytes, digest %s%s\n",
               file, b->index, b->term, b->node, b->bytes, digest,
               replaced ? "; the former file is replaced" : "");
    }
}

/* The cluster whose backup this file is, or 0. */
static uint64_t cluster_of(const char *file)
{
    uint8_t header[BACKUP_HEADER_BYTES];
    struct backup_label label;
    int fd = open(file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool known = fd >= 0 && archive_read_at(fd, header, sizeof header, 0) && backup_label_read(header, &label);

    if (fd >= 0) {
        (void)close(fd); /* read only */
    }
    return known ? label.cluster_id : 0;
}

/* A backup of another cluster may be all that is left of it. Failing instead would end a nightly backup
 * after every restore. */
static bool keep_foreign(const char *file, uint64_t cluster_id)
{
    uint64_t former = cluster_of(file);
    char kept[PATH_BYTES + 17];

    if (former == 0 || former == cluster_id) {
        return true;
    }
    (void)snprintf(kept, sizeof kept, "%s.%016" PRIx64, file, former);
    if (rename(file, kept) != 0) {
        return false;
    }
    format_print(stderr, "holdfast: cluster backup: warning: %s was of another cluster, and is kept as %s\n",
                 file, kept);
    return true;
}

/* Tell the leader, for the alert on missing backups. A node cannot see whether what it sent was stored,
 * or tell a backup from an archive's base. The backup is good even if this fails. */
static void report_stored(struct tool *t)
{
    struct client_call *call = client_call_new(OP_LOG_READ);
    struct client_answer *answer;
    struct hf_error ignored;

    if (call == NULL) {
        return;
    }
    call->read = true;
    call->request.log_read = (struct op_log_read){.log_index = INT64_MAX, .max = 1, .backed_up = true};
    if (client_ask(t->client, call, NULL, &answer, &ignored) == HF_OK) {
        client_answer_free(answer);
    }
}

/* Everything was given: make it last, and then give it its name. */
static int finish(struct tool *t, struct out *o, const char *file,
                  const struct hf_backup *b)
{
    bool ok = fsync(o->file.fd) == 0 && keep_foreign(file, b->cluster_id);
    bool replaced = ok && access(file, F_OK) == 0;

    if (close(o->file.fd) != 0 || !ok || rename(o->aside, file) != 0 || !archive_sync_parent(file)) {
        int error = errno;

        (void)unlink(o->aside);
        return failed_file(t, file, error);
    }
    report_stored(t);
    show_backup(t, file, b, replaced);
    return TOOL_DONE;
}

int tool_cluster_backup(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    const char *file = t->words[0];
    struct out o = {.file.fd = -1};
    struct hf_backup about;
    struct hf_error error;
    int64_t node = 0;
    bool has;

    if (client == NULL || !tool_flag_number(t, "node", 1, 65535, &has, &node)) {
        return TOOL_USAGE;
    }
    if ((size_t)snprintf(o.aside, sizeof o.aside, "%s.partial", file) >=
        sizeof o.aside) {
        return tool_usage(t, "the file name is too long");
    }
    o.file.fd = open(o.aside, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (o.file.fd < 0) {
        return failed_file(t, file, errno);
    }
    progress_start(t->progress, stderr, "backup", PROGRESS_BYTES);
    hf_on_progress(client, progress_report, t->progress);
    if (hf_backup(client, (uint64_t)node, tool_backup_write, &o.file, &about, &error) == HF_OK) {
        progress_clear(t->progress);
        return finish(t, &o, file, &about);
    }
    (void)close(o.file.fd);
    (void)unlink(o.aside);
    return o.file.error_number != 0 ? failed_file(t, file, o.file.error_number) : tool_refused(t, file, &error);
}

/* ---- restore ---- */

/* Where the cluster of a backup or an archive may still be found. */
struct former {
    uint64_t cluster_id; /* 0: the source cannot be read, which the restore itself reports. */
    bool of_archive;
    struct archive_origin origin;
};

static void find_former(const char *source, struct former *f)
{
    struct archive_catalog catalog;
    struct archive_error ignored;

    f->cluster_id = cluster_of(source);
    if (f->cluster_id == 0) {
        if (archive_folders_choose(&catalog, source, (struct archive_choice){.one_cluster = true}, &ignored) == HF_OK) {
            *f = (struct former){catalog.cluster_id, true, catalog.origin};
        }
        archive_catalog_done(&catalog);
    }
}

/* An archive has the addresses of its cluster. For a backup, those that the user has set are asked. */
static int check_former(const struct tool *t)
{
    const char *set = getenv("HOLDFAST_CLUSTER");
    bool has_addresses = tool_flag(t, "cluster") != NULL || (set != NULL && set[0] != '\0');
    struct former former = {0};
    struct tool asking = *t;
    struct archive_error error;
    struct hf_options options;
    struct hf_client *client;
    bool refuses;
    int rc;

    find_former(t->words[0], &former);
    if (former.cluster_id == 0 || (!former.of_archive && !has_addresses)) {
        return TOOL_DONE;
    }
    asking.cluster = former.origin.addresses[0] != '\0' ? former.origin.addresses : t->cluster;
    asking.timeout_ms = tool_flag(t, "timeout") != NULL ? t->timeout_ms : OLD_CLUSTER_WAIT_MS;
    hf_options_init(&options);
    if (tool_open_client(&asking, &options, &client, NULL) != HF_OK) {
        fputs("holdfast: cluster restore: the old cluster cannot be asked with these TLS and login settings: "
              "make sure that none of its nodes can come back\n", stderr);
        return TOOL_DONE;
    }
    rc = old_cluster_check(client, former.cluster_id, former.of_archive, &error);
    hf_client_close(client);
    refuses = rc == HF_E_CONFLICT;
    if (refuses || (rc != HF_OK && former.of_archive)) {
        format_print(stderr, "holdfast: cluster restore: %s%s\n", refuses ? "" : "warning: ", error.text);
    }
    return refuses ? TOOL_REFUSED : TOOL_DONE;
}

int tool_cluster_restore(struct tool *t)
{
    const char *data = tool_flag(t, "data");
    struct tool_daemon_call call = {0};
    bool has_until;
    bool has_entry;
    int64_t until_ms;
    int64_t entry;

    if (data == NULL) {
        return tool_usage(t, "--data DIR is required: it names the data directory to "
                             "create");
    }
    if (!tool_flag_time(t, "until", &has_until, &until_ms) ||
        !tool_flag_number(t, "entry", 1, INT64_MAX, &has_entry, &entry)) {
        return TOOL_USAGE;
    }
    if (tool_flag(t, "force") == NULL && check_former(t) != TOOL_DONE) {
        return TOOL_REFUSED;
    }
    tool_daemon_add(&call, "--restore");
    tool_daemon_add(&call, "%s", t->words[0]);
    tool_daemon_add(&call, "--data");
    tool_daemon_add(&call, "%s", data);
    if (has_until) {
        tool_daemon_add(&call, "--until=%" PRId64, until_ms);
    }
    if (has_entry) {
        tool_daemon_add(&call, "--entry=%" PRId64, entry);
    }
    if (tool_flag(t, "paused") != NULL) {
        tool_daemon_add(&call, "--paused");
    }
    if (t->json) {
        tool_daemon_add(&call, "--json");
    }
    return tool_daemon_exec(t, &call);
}

int tool_cluster_check_backup(struct tool *t)
{
    struct tool_daemon_call call = {0};

    tool_daemon_add(&call, "--check-backup");
    tool_daemon_add(&call, "%s", t->words[0]);
    if (t->json) {
        tool_daemon_add(&call, "--json");
    }
    return tool_daemon_exec(t, &call);
}
