/* tool_archive_run.c: `archive run`: the loop of the archiver.
 *
 * Trouble with the cluster is logged once and waited out. Trouble with the archive's own files ends the
 * run. If the cluster is replaced by a restore or rescue, the new one gets a folder of its own. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/archive/retention.h"
#include "broker/base/log.h"
#include "broker/tool/tool_commands.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define MINUTE_MS ((int64_t)60 * 1000)
#define DAY_MS    (24 * 60 * MINUTE_MS)
#define BASE_LOG_BYTES                                                                 \
    ((uint64_t)1 << 30) /* A shorter log does not call for a new base. */

static volatile sig_atomic_t stop_asked;
static int lock_fd = -1;

static void ask_to_stop(int number)
{
    (void)number;
    stop_asked = 1;
}

/* ---- children ---- */

static void child_start(struct archiver *a, struct archiver_child *child,
                        bool (*work)(struct archiver *a))
{
    pid_t parent = getpid();

    (void)fflush(NULL);
    child->pid = fork();
    if (child->pid < 0) {
        log_line(LOG_ERROR, "archive", "cannot start a process: %s", strerror(errno));
        *child = (struct archiver_child){.next_ms = clock_mono_ms() + MINUTE_MS};
    } else if (child->pid == 0) {
        (void)close(lock_fd);
        (void)setpgid(0, 0);
        (void)signal(SIGTERM, SIG_DFL);
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        _exit(getppid() == parent && work(a) ? 0 : 1);
    } else {
        (void)setpgid(child->pid, child->pid);
    }
}

static bool child_may_start(const struct archiver_child *child)
{
    return child->pid == 0 && clock_mono_ms() >= child->next_ms;
}

/* True: it has just ended. After a failure the pause doubles, up to a minute. */
static bool child_has_ended(struct archiver_child *child)
{
    int status = 0;

    if (child->pid == 0 || waitpid(child->pid, &status, WNOHANG) == 0) {
        return false;
    }
    child->pid = 0;
    child->pause_ms = status == 0            ? 0
                      : child->pause_ms == 0 ? 1000
                                             : 2 * child->pause_ms;
    child->pause_ms = child->pause_ms < MINUTE_MS ? child->pause_ms : MINUTE_MS;
    child->next_ms = clock_mono_ms() + child->pause_ms;
    return true;
}

static void child_stop(struct archiver_child *child)
{
    if (child->pid != 0) {
        (void)kill(-child->pid, SIGKILL);
        (void)waitpid(child->pid, NULL, 0);
    }
    *child = (struct archiver_child){0};
}

/* ---- the folder ---- */

static void take_newest_base(struct archiver *a, const struct archive_catalog *c)
{
    a->base = (struct archive_file){0};
    a->bytes_since_base = 0;
    for (size_t i = 0; i < c->base_count; i++) {
        a->base = c->bases[i].fault == ARCHIVE_SOUND ? c->bases[i] : a->base;
    }
    for (size_t i = 0; i < c->log_count; i++) {
        a->bytes_since_base += c->logs[i].first > a->base.first ? c->logs[i].bytes : 0;
    }
}

static void leave_folder(struct archiver *a)
{
    child_stop(&a->base_child);
    child_stop(&a->upkeep_child);
    if (a->writer.folder_fd >= 0) {
        (void)unlinkat(a->writer.folder_fd, ARCHIVER_PARTIAL_BASE, 0);
    }
    archive_writer_done(&a->writer);
}

static bool make_folder(const char *path)
{
    return mkdir(path, 0700) == 0 ? archive_sync_parent(path) : errno == EEXIST;
}

/* Room is made first, because a full disk may be why the last run ended. */
static int make_room(struct archiver *a, struct archive_catalog *c)
{
    uint64_t copied[COPIED_NUMBERS];
    char path[PATH_MAX];
    int rc;

    (void)unlinkat(c->folder_fd, ARCHIVER_PARTIAL_BASE, 0);
    (void)archive_note_read(c->folder_fd, ARCHIVE_COPIED, copied, COPIED_NUMBERS);
    rc = archive_retire(c, a->view.position.cluster_ms - a->keep_ms,
                        a->on_close != NULL ? copied : NULL, &a->error);
    memcpy(path, c->path, sizeof path);
    archive_catalog_done(c);
    return rc == HF_OK ? archive_catalog_load(c, path, &a->error) : rc;
}

static int enter_folder(struct archiver *a)
{
    struct archive_catalog c;
    char path[PATH_MAX];
    int rc;

    leave_folder(a);
    (void)snprintf(path, sizeof path, "%s/%016" PRIx64, a->dir, a->view.cluster_id);
    if (!make_folder(path)) {
        return archive_fail_io(&a->error, "create", path, NULL);
    }
    a->writer.origin = a->view.origin;
    rc = archive_catalog_load(&c, path, &a->error);
    rc = rc == HF_OK ? make_room(a, &c) : rc;
    rc = rc == HF_OK ? archive_writer_open(&a->writer, &c, &a->error) : rc;
    take_newest_base(a, &c);
    archive_catalog_done(&c);
    if (rc == HF_OK && a->writer.fd < 0) {
        rc = archive_writer_begin(&a->writer, a->view.position.index + 1, &a->error);
    }
    if (rc == HF_OK) {
        log_line(LOG_INFO, "archive", "following cluster=%s folder=%s entry=%" PRIu64,
                 a->view.origin.name, path, a->writer.end.index + 1);
    }
    a->awaited.index = 0;
    a->earlier_index = 0;
    a->filling_ms = 0;
    a->upkeep_due = true;
    return rc;
}

/* ---- a round ---- */

static int close_when_due(struct archiver *a)
{
    if (!archive_writer_has_entries(&a->writer)) {
        return HF_OK;
    }
    a->filling_ms = a->filling_ms != 0 ? a->filling_ms : clock_mono_ms();
    if (a->writer.bytes < ARCHIVER_FILE_BYTES &&
        clock_mono_ms() - a->filling_ms < a->close_after_ms) {
        return HF_OK;
    }
    a->filling_ms = 0;
    a->upkeep_due = true;
    a->source = 0; /* A follower may be of use again. */
    return archive_writer_begin(&a->writer, a->writer.end.index + 1, &a->error);
}

static bool base_is_due(const struct archiver *a)
{
    return !archiver_has_base(a) ||
           a->view.position.cluster_ms - a->base.time_ms >= a->base_every_ms ||
           (a->bytes_since_base > BASE_LOG_BYTES &&
            a->bytes_since_base > 2 * a->base.bytes);
}

static int note_new_base(struct archiver *a)
{
    struct archive_catalog c;
    int rc = archive_catalog_load(&c, a->writer.path, &a->error);

    take_newest_base(a, &c);
    archive_catalog_done(&c);
    if (a->base.first != 0) {
        archive_writer_note_base(&a->writer, a->base.first, a->base.time_ms);
    }
    a->upkeep_due = true;
    return rc;
}

static int tend_children(struct archiver *a, bool fresh)
{
    int rc = child_has_ended(&a->base_child) && a->base_child.pause_ms == 0
                 ? note_new_base(a)
                 : HF_OK;

    if (fresh && child_may_start(&a->base_child) && base_is_due(a)) {
        child_start(a, &a->base_child, archiver_take_base);
    }
    a->upkeep_due |= child_has_ended(&a->upkeep_child) && a->upkeep_child.pause_ms != 0;
    if (child_may_start(&a->upkeep_child) &&
        (a->upkeep_due || clock_mono_ms() - a->upkeep_child.next_ms > MINUTE_MS)) {
        a->upkeep_due = false;
        child_start(a, &a->upkeep_child, archiver_upkeep);
    }
    return rc;
}

static void note_trouble(struct archiver *a, const struct hf_error *trouble)
{
    if (trouble->status != a->trouble && trouble->status != HF_OK) {
        log_line(LOG_WARN, "archive",
                 "cannot follow the cluster, and will keep trying: %s%s",
                 trouble->sentence,
                 trouble->status == HF_E_UNSUPPORTED
                     ? " (an archive needs nodes of release 0.4.0)"
                     : "");
    } else if (trouble->status != a->trouble) {
        log_line(LOG_INFO, "archive", "following again");
    }
    a->trouble = trouble->status;
}

static int run_round(struct archiver *a, struct hf_error *trouble)
{
    bool fresh = archiver_ask_leader(a, trouble) == HF_OK;
    int rc =
        fresh && a->view.cluster_id != a->writer.cluster_id ? enter_folder(a) : HF_OK;

    if (rc != HF_OK || a->writer.cluster_id == 0) {
        return rc;
    }
    a->writer.origin = a->view.origin;
    rc = archiver_follow(a, fresh, trouble);
    rc = rc == HF_OK ? close_when_due(a) : rc;
    return rc == HF_OK ? tend_children(a, fresh && trouble->status == HF_OK) : rc;
}

/* A login that fails from the start is a mistake. Later it may be a cluster that is being restored, and a
 * new client forgets the rejection. */
static int run(struct archiver *a)
{
    struct tool *t = a->tool;

    for (bool has_worked = false; !stop_asked;) {
        int64_t until_ms = clock_mono_ms() + ARCHIVER_ROUND_MS;
        struct hf_error trouble = {0};

        if (run_round(a, &trouble) != HF_OK) {
            fprintf(stderr, "holdfast: archive run: %s\n", a->error.text);
            return TOOL_REFUSED;
        }
        if (!has_worked && (trouble.status == HF_E_AUTH_FAILED ||
                            trouble.status == HF_E_ACCESS_DENIED)) {
            return tool_refused(t, NULL, &trouble);
        }
        has_worked |= trouble.status == HF_OK;
        note_trouble(a, &trouble);
        if (trouble.status == HF_E_AUTH_FAILED) {
            hf_client_close(t->client);
            t->client = NULL;
            a->view.nodes[0] = -1;
            a->view.node_count = 1;
            if (tool_client(t) == NULL) {
                return TOOL_USAGE;
            }
        }
        if ((trouble.status != HF_OK ||
             a->writer.end.index >= a->view.position.index) &&
            !stop_asked) {
            int64_t left_ms = until_ms - clock_mono_ms();

            (void)poll(NULL, 0, left_ms > 0 ? (int)left_ms : 0);
        }
    }
    return TOOL_DONE;
}

/* ---- the command ---- */

static bool read_duration(struct tool *t, const char *name, int64_t fallback_ms,
                          int64_t *ms)
{
    bool has;

    if (!tool_flag_duration(t, name, &has, ms)) {
        return false;
    }
    *ms = has ? *ms : fallback_ms;
    if (*ms < 1000) {
        (void)tool_usage(t, "--%s must be at least 1s", name);
    }
    return *ms >= 1000;
}

static int take_lock(struct archiver *a)
{
    char path[PATH_MAX];

    if (strlen(a->dir) + 3 * ARCHIVE_NAME_BYTES >= sizeof path) {
        return archive_fail(&a->error, HF_E_INVALID_ARGUMENT,
                            "the path is too long: use a shorter one");
    }
    (void)snprintf(path, sizeof path, "%s/lock", a->dir);
    if (!make_folder(a->dir) ||
        (lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600)) < 0) {
        return archive_fail_io(&a->error, "write to", a->dir, NULL);
    }
    if (flock(lock_fd, LOCK_EX | LOCK_NB) == 0) {
        return HF_OK;
    }
    return errno == EWOULDBLOCK ? archive_fail(&a->error, HF_E_CONFLICT,
                                               "another archiver is writing to %s: "
                                               "stop it, or use another directory",
                                               a->dir)
                                : archive_fail_io(&a->error, "lock", path, NULL);
}

int tool_archive_run(struct tool *t)
{
    const struct sigaction stop = {.sa_handler = ask_to_stop};
    struct archiver a = {
        .tool = t,
        .dir = t->words[0],
        .on_close = tool_flag(t, "on-close"),
        .writer = {.folder_fd = -1, .fd = -1},
    };
    int code;

    if (!read_duration(t, "keep", 3 * DAY_MS, &a.keep_ms) ||
        !read_duration(t, "base-every", DAY_MS, &a.base_every_ms) ||
        !read_duration(t, "close-after", MINUTE_MS, &a.close_after_ms) ||
        tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (a.on_close != NULL && a.on_close[strspn(a.on_close, " \t")] == '\0') {
        a.on_close = NULL; /* A service passes its setting even if that is empty. */
    }
    if (take_lock(&a) != HF_OK) {
        fprintf(stderr, "holdfast: archive run: %s\n", a.error.text);
        return TOOL_REFUSED;
    }
    (void)sigaction(SIGTERM, &stop, NULL);
    (void)sigaction(SIGINT, &stop, NULL);
    (void)signal(SIGXFSZ, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
    code = run(&a);
    leave_folder(&a);
    return code;
}
