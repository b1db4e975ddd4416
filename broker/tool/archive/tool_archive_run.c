/* tool_archive_run.c: `archive run`: the loop of the archiver.
 *
 * Trouble with the cluster is logged once and waited out. Trouble with the archive's own files ends the
 * run. If the cluster is replaced by a restore or rescue, or is rolled back, it gets a new folder. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/archive/retention.h"
#include "broker/base/log.h"
#include "broker/tool/tool_commands.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define MINUTE_MS ((int64_t)60 * 1000)
#define DAY_MS    (24 * 60 * MINUTE_MS)
#define BASE_LOG_BYTES                                                                 \
    ((uint64_t)1 << 30)        /* A shorter log does not call for a new base. */
#define SHORT_WAIT_MS     1000 /* For a node, if the cluster may be gone. */
#define STOP_FOLLOW_MS    5000
#define STOP_COPY_MS      20000
#define COPY_TIMEOUTS_MAX 6u

static volatile sig_atomic_t stop_asked;
static int lock_fd = -1;

static void ask_to_stop(int number)
{
    (void)number;
    stop_asked = 1;
}

/* ---- children ---- */

/* A copy command must not outlive the archiver. */
static void end_group(int number)
{
    (void)number;
    (void)kill(-getpid(), SIGKILL);
}

static void child_start(struct archiver *a, struct archiver_child *child,
                        bool (*work)(struct archiver *a))
{
    pid_t parent = getpid();

    (void)fflush(NULL);
    child->started_ms = clock_mono_ms();
    child->pid = fork();
    if (child->pid < 0) {
        log_line(LOG_ERROR, "archive", "cannot start a process: %s", strerror(errno));
        *child = (struct archiver_child){.next_ms = clock_mono_ms() + MINUTE_MS};
    } else if (child->pid == 0) {
        (void)close(lock_fd);
        (void)setpgid(0, 0);
        (void)signal(SIGTERM, end_group);
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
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
    child->killed = WIFSIGNALED(status);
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

static int close_log(struct archiver *a)
{
    a->filling_ms = 0;
    a->upkeep_due = true;
    return archive_writer_has_entries(&a->writer)
               ? archive_writer_begin(&a->writer, a->writer.end.index + 1, &a->error)
               : HF_OK;
}

static int save_state(struct archiver *a)
{
    return archive_note_write(a->writer.folder_fd, ARCHIVE_STATE, a->state,
                              STATE_NUMBERS)
               ? HF_OK
               : archive_fail_io(&a->error, "write", a->writer.path, ARCHIVE_STATE);
}

static void leave_folder(struct archiver *a)
{
    child_stop(&a->base_child);
    a->base_downloaded = false;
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
    rc = archive_retire(c, archiver_horizon(a), a->on_close != NULL ? copied : NULL,
                        &a->error);
    memcpy(path, c->path, sizeof path);
    archive_catalog_done(c);
    return rc == HF_OK ? archive_catalog_load(c, path, &a->error) : rc;
}

/* The newest folder of the cluster, or a new one. */
static int choose_folder(struct archiver *a, char path[PATH_MAX])
{
    const struct archive_folder *newest = NULL;
    char name[ARCHIVE_NAME_BYTES];
    struct archive_folders all;
    int rc = archive_folders_list(a->dir, &all, &a->error);

    for (size_t i = all.count; i-- > 0;) {
        newest = all.items[i].cluster_id == a->view.cluster_id ? &all.items[i] : newest;
    }
    archive_folder_name(a->view.cluster_id, newest != NULL ? archiver_new_tag() : 0,
                        name);
    (void)snprintf(path, PATH_MAX, "%s/%s", a->dir, name);
    if (newest != NULL && newest->ending == ARCHIVE_CONTINUES &&
        a->state[STATE_ENDING] == ARCHIVE_CONTINUES) {
        memcpy(path, newest->path, PATH_MAX);
    }
    free(all.items);
    return rc != HF_OK || make_folder(path)
               ? rc
               : archive_fail_io(&a->error, "create", path, NULL);
}

/* A folder without the note may hold two histories, which release 0.4.0 could join. A base that is ahead
 * of the log has no entry by which it could be compared. */
static int load_state(struct archiver *a)
{
    a->base_wanted =
        !archive_note_read(a->writer.folder_fd, ARCHIVE_STATE, a->state, STATE_NUMBERS);
    if (a->base_wanted) {
        a->state[STATE_BEGAN_MS] = (uint64_t)a->view.position.cluster_ms;
    }
    a->state[STATE_BASE_EVERY_MS] = (uint64_t)a->base_every_ms;
    a->state[STATE_ENDING] =
        a->base.first > a->writer.end.index ? ARCHIVE_UNPROVED : ARCHIVE_CONTINUES;
    return save_state(a);
}

/* From the first file on, the status must know that a copy is expected. */
static int begin_folder(struct archiver *a)
{
    const uint64_t nothing[COPIED_NUMBERS] = {0};

    return a->on_close == NULL ||
                   archive_note_write(a->writer.folder_fd, ARCHIVE_COPIED, nothing,
                                      COPIED_NUMBERS)
               ? archiver_begin_chain(a)
               : archive_fail_io(&a->error, "write", a->writer.path, ARCHIVE_COPIED);
}

static int enter_folder(struct archiver *a)
{
    struct archive_catalog c;
    char path[PATH_MAX];
    int rc = close_log(a);

    if (rc == HF_OK && a->state[STATE_ENDING] != ARCHIVE_CONTINUES) {
        log_line(LOG_WARN, "archive", "%s ends at entry %" PRIu64 "%s", a->writer.path,
                 a->writer.end.index,
                 archive_ending_text((enum archive_ending)a->state[STATE_ENDING]));
        rc = save_state(a);
    }
    leave_folder(a);
    rc = rc == HF_OK ? choose_folder(a, path) : rc;
    if (rc != HF_OK) {
        return rc;
    }
    a->writer.origin = a->view.origin;
    rc = archive_catalog_load(&c, path, &a->error);
    rc = rc == HF_OK ? make_room(a, &c) : rc;
    rc = rc == HF_OK ? archive_writer_open(&a->writer, &c, &a->error) : rc;
    take_newest_base(a, &c);
    archive_catalog_done(&c);
    rc = rc == HF_OK ? load_state(a) : rc;
    if (rc == HF_OK && a->state[STATE_ENDING] == ARCHIVE_CONTINUES) {
        rc = a->writer.fd < 0 ? begin_folder(a) : HF_OK;
        log_line(LOG_INFO, "archive", "following cluster=%s folder=%s entry=%" PRIu64,
                 a->view.origin.name, path, a->writer.end.index + 1);
    }
    memset(a->proved_ms, 0, sizeof a->proved_ms);
    a->awaited.index = 0;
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
    a->source = 0; /* A follower may be of use again. */
    return close_log(a);
}

static bool base_is_due(const struct archiver *a)
{
    return a->base_wanted || a->state[STATE_BASES_FAIL] > 0 || !archiver_has_base(a) ||
           a->view.position.cluster_ms - a->base.time_ms >= a->base_every_ms ||
           (a->bytes_since_base > BASE_LOG_BYTES &&
            a->bytes_since_base > 2 * a->base.bytes);
}

static int reap_base(struct archiver *a)
{
    if (!child_has_ended(&a->base_child)) {
        return HF_OK;
    }
    a->base_downloaded = a->base_child.pause_ms == 0;
    a->state[STATE_BASES_FAIL] =
        a->base_downloaded ? 0 : a->state[STATE_BASES_FAIL] + 1;
    return save_state(a);
}

static int tend_base(struct archiver *a)
{
    int rc = a->base_downloaded ? archiver_adopt_base(a) : HF_OK;

    if (rc == HF_OK && !a->base_downloaded && child_may_start(&a->base_child) &&
        base_is_due(a)) {
        a->base_limit = UINT64_MAX;
        child_start(a, &a->base_child, archiver_take_base);
    }
    return rc;
}

static void tend_upkeep(struct archiver *a)
{
    struct archiver_child *child = &a->upkeep_child;

    if (child_has_ended(child)) {
        a->upkeep_due |= child->pause_ms != 0;
        if (child->killed) {
            a->copy_timeouts += a->copy_timeouts < COPY_TIMEOUTS_MAX;
        } else if (clock_mono_ms() - child->started_ms < ARCHIVER_COPY_MS) {
            a->copy_timeouts = 0;
        }
    }
    if (child_may_start(child) &&
        (a->upkeep_due || clock_mono_ms() - child->next_ms > MINUTE_MS)) {
        a->upkeep_due = false;
        child_start(a, child, archiver_upkeep);
    }
}

static void note_trouble(struct archiver *a, const struct hf_error *trouble)
{
    if (trouble->status != a->trouble && trouble->status != HF_OK) {
        log_line(LOG_WARN, "archive",
                 "cannot follow the cluster, and will keep trying: %s",
                 trouble->sentence);
    } else if (trouble->status != a->trouble) {
        log_line(LOG_INFO, "archive", "following again");
    }
    a->trouble = trouble->status;
}

static int find_folder(struct archiver *a)
{
    int rc = HF_OK;

    while (rc == HF_OK && (a->view.cluster_id != a->writer.cluster_id ||
                           a->state[STATE_ENDING] != ARCHIVE_CONTINUES)) {
        rc = enter_folder(a);
    }
    return rc;
}

/* A base is adopted only in a round that began after its download had ended. */
static int run_round(struct archiver *a, int64_t timeout_ms, struct hf_error *trouble)
{
    int rc = reap_base(a);
    bool fresh;

    hf_client_set_timeout(a->tool->client, timeout_ms);
    fresh = archiver_ask_leader(a, trouble) == HF_OK;
    rc = rc == HF_OK && fresh ? find_folder(a) : rc;
    if (rc != HF_OK || a->writer.cluster_id == 0) {
        return rc;
    }
    hf_client_set_timeout(a->tool->client, fresh ? timeout_ms : SHORT_WAIT_MS);
    a->writer.origin = a->view.origin;
    rc = archiver_follow(a, fresh, trouble);
    rc = rc == HF_OK ? find_folder(a) : rc;
    rc = rc == HF_OK && a->proved ? tend_base(a) : rc;
    return rc == HF_OK ? close_when_due(a) : rc;
}

static int fail_run(const struct archiver *a)
{
    fprintf(stderr, "holdfast: archive run: %s\n", a->error.text);
    return TOOL_REFUSED;
}

/* Take what the cluster has confirmed so far, unless it is out of reach. */
static int follow_to_end(struct archiver *a)
{
    const int64_t until_ms = clock_mono_ms() + STOP_FOLLOW_MS;
    struct hf_error trouble = {.status = a->trouble};
    int rc = HF_OK;

    while (rc == HF_OK && trouble.status == HF_OK && clock_mono_ms() < until_ms) {
        rc = run_round(a, STOP_FOLLOW_MS, &trouble);
        if (a->proved && a->writer.end.index >= a->view.position.index &&
            archiver_has_base(a)) {
            break;
        }
        (void)poll(NULL, 0, 50);
    }
    return rc;
}

static int copy_to_end(struct archiver *a)
{
    const int64_t until_ms = clock_mono_ms() + STOP_COPY_MS;
    struct archiver_child *child = &a->upkeep_child;
    int rc = close_log(a);

    while (rc == HF_OK && (child->pid != 0 || a->upkeep_due) &&
           clock_mono_ms() < until_ms) {
        if (child->pid == 0) {
            a->upkeep_due = false;
            child_start(a, child, archiver_upkeep);
        }
        (void)poll(NULL, 0, 20);
        if (child_has_ended(child) && child->pause_ms == 0 && !a->upkeep_due) {
            return HF_OK;
        }
    }
    return rc != HF_OK
               ? rc
               : archive_fail(
                     &a->error, HF_E_IO,
                     "stopped before --on-close had copied every file: start the "
                     "archiver again, which copies them even without a cluster");
}

/* A login that fails from the start is a mistake. Later it may be a cluster that is being restored, and a
 * new client forgets the rejection. */
static int run(struct archiver *a)
{
    struct tool *t = a->tool;
    const int64_t timeout_ms = t->client->timeout_ms;

    archiver_prepare_copies(a);
    tend_upkeep(a);
    for (bool has_worked = false; !stop_asked;) {
        int64_t until_ms = clock_mono_ms() + ARCHIVER_ROUND_MS;
        uint64_t before = a->writer.end.index;
        struct hf_error trouble = {0};

        if (run_round(a, timeout_ms, &trouble) != HF_OK) {
            return fail_run(a);
        }
        tend_upkeep(a);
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
        if ((trouble.status != HF_OK || a->writer.end.index == before ||
             a->writer.end.index >= a->view.position.index) &&
            !stop_asked) {
            int64_t left_ms = until_ms - clock_mono_ms();

            (void)poll(NULL, 0, left_ms > 0 ? (int)left_ms : 0);
        }
    }
    return follow_to_end(a) == HF_OK && (a->on_close == NULL || copy_to_end(a) == HF_OK)
               ? TOOL_DONE
               : fail_run(a);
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
        .upkeep_due = true,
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
        return fail_run(&a);
    }
    (void)sigaction(SIGTERM, &stop, NULL);
    (void)sigaction(SIGINT, &stop, NULL);
    (void)signal(SIGXFSZ, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
    code = run(&a);
    child_stop(&a.upkeep_child);
    leave_folder(&a);
    return code;
}
