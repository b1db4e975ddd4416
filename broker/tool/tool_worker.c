/* tool_worker.c: run a command for each message of a queue, or of several.
 *
 * One thread, one client, one consumer of the client library for each queue: that takes
 * messages, keeps their leases and settles them, and calls on_message when a command is to be
 * started.
 * This file runs the commands, and makes of their ends what becomes of the messages.
 *
 * A message whose command exits with 75 is given back with a delay that doubles each
 * time it comes back like that, whoever gave it back: its counts tell how often. So a
 * command that never can is not run as fast as the machine goes.
 *
 * While commands are short, a few messages are fetched ahead, so that a command never
 * waits for the network.
 *
 *     running --signal--> stopping --grace, or a second SIGINT--> SIGTERM to the commands
 *                            |                                     --KILL_MS--> SIGKILL
 *                            `--> ends when every command has ended and is settled
 *
 * The library fails a message at the time limit. Its command then gets SIGTERM, and
 * SIGKILL if it is still there after OVERDUE_KILL_MS. So does the command of a cancelled job.
 *
 * With --until-empty it stops when nothing runs and an ordinary receive finds nothing. The
 * consumers stand in line before that receive, so it gets a message only when more came at
 * once than they may take; then it gives the message back, to them.
 *
 * A stop is nobody's failure. A supervisor may send its signal to the commands, too, and
 * they may end before this process has its own. So a message whose command was stopped by
 * such a signal waits for DOUBT_MS until it is known what that was. */
#include "proto/client/embed.h" /* It must precede holdfast.h. */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_spawn.h"
#include "broker/tool/tool_terminal.h"
#include "proto/error_text.h"
#include "proto/client/backoff.h"
#include "proto/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define CONCURRENCY_MAX 256
#define SHORT_MS        50 /* commands that take less on average are fetched ahead for */
#define RELEASE_MIN_MS                                                                 \
    100 /* the delay of a message's first release, and of its later */
#define RELEASE_MAX_MS 10000
#define DOUBT_MS       1000 /* a signal to many processes has reached them all by then */
#define AGAIN_MS       1000 /* a SIGINT so long after the first is a second one */
#define KILL_MS        5000 /* a command that is told to end has so long */
#define OVERDUE_KILL_MS 3000 /* Less than the 5 s after which work is abandoned. */
#define GIVE_UP_MS     43200000

#define QUEUES_MAX     8   /* as many as one receive may name */
#define IDLE_MS        100 /* nothing has come for so long: is there anything? */

struct source {
    struct worker *worker;
    const char *queue;
    struct hf_consumer *consumer;
};

/* A message whose command runs, or has ended and is being settled. */
struct work {
    struct work *next;
    struct source *source;
    struct hf_id id;
    int64_t started_ms;
    int64_t release_ms; /* the delay if it is given back */
    int64_t doubt_ms;   /* until then its command may have been stopped with us; 0 = no */
    int64_t signal_ms;  /* When the command gets its next signal for the time limit. */
    bool overdue;       /* It has had the first one. */
    bool failed;        /* The library has settled the message for the time limit. */
    bool is_excused;    /* Its command has met an outage or a lack of room. */
    bool lost;          /* its lease was over before its command was */
    bool cancelled;     /* Its job was cancelled, so the end of its command means nothing. */
    struct spawn command;
    enum hf_settle_kind kind;
    struct hf_settle_entry entry;
    char receipt[]; /* entry.receipt */
};

struct worker {
    struct tool *t;
    struct hf_client *client;
    struct source sources[QUEUES_MAX];
    const char *queues[QUEUES_MAX];
    unsigned queue_count;
    char *path;  /* of the command */
    char **argv; /* of the command */
    unsigned concurrency;
    int64_t lease_ms;   /* 0 = the queue's */
    int64_t give_up_ms;
    struct work *first;
    struct backoff backoff;
    bool until_empty;
    bool looking;    /* whether there is anything */
    int64_t idle_ms; /* since when nothing runs */
    bool stopping;
    int64_t stopped_ms;
    int64_t grace_ms; /* of the commands; -1 = as long as they take */
    int64_t end_ms;   /* when they are told to end, or killed; INT64_MAX = never */
    bool told;        /* they were told to */
    int code;
    int epoll;
    int signals;
    int64_t average_ms; /* of recent commands */
    int64_t told_ms;    /* when trouble with the cluster was last told */
    uint64_t done[HF_PARK + 1];
    uint64_t lost;
    uint64_t cancelled;
    uint64_t by_command;
    const char *failed_queue; /* of the last command that failed */
    char failed_reason[ERROR_TEXT_SUMMARY + 1];
};

static void warn(struct hf_id id, const char *format, const char *detail)
{
    char text[HF_ID_TEXT];

    hf_id_format(id, text);
    fprintf(stderr, "holdfast: worker: message %s: ", text);
    format_print(stderr, "%s: %s\n", format, detail);
}

/* Trouble that may last: told at most every ten seconds. */
static void tell_trouble(struct worker *w, const char *queue,
                         const struct hf_error *error)
{
    int64_t now_ms = clock_mono_ms();

    if (w->told_ms != 0 && now_ms - w->told_ms < 10000) {
        return;
    }
    w->told_ms = now_ms;
    (void)tool_refused(w->t, queue, error);
}

static bool may_pass(const struct hf_error *error)
{
    return error->unreachable || error->status == HF_E_RATE_LIMITED ||
           error->status == HF_E_MEMORY_LOW || error->status == HF_E_TIMEOUT;
}

static void stop(struct worker *w)
{
    if (w->stopping) {
        return;
    }
    w->stopping = true;
    spawn_announce_stop();
    w->stopped_ms = clock_mono_ms();
    w->end_ms = w->grace_ms < 0 ? INT64_MAX : w->stopped_ms + w->grace_ms;
}

/* ---- settling ---- */

/* The command has settled its message itself, with HOLDFAST_RECEIPT: the message is back,
 * or gone, although its lease was kept. */
static bool by_command(const struct work *work, const struct hf_error *error)
{
    return !work->lost &&
           ((error->status == HF_E_STALE_RECEIPT &&
             error->message_state != HF_MESSAGE_LEASED) ||
            (error->status == HF_E_MESSAGE_NOT_FOUND &&
             (error->gone == HF_GONE_ACKED || error->gone == HF_GONE_DEAD_LETTERED)));
}

static const enum hf_settle_kind kinds[] = {[HF_OUTCOME_ACK] = HF_ACK,
                                            [HF_OUTCOME_FAIL] = HF_FAIL,
                                            [HF_OUTCOME_RELEASE] = HF_RELEASE,
                                            [HF_OUTCOME_REJECT] = HF_REJECT};

static void forget(struct worker *w, struct work *work)
{
    struct work **at = &w->first;

    while (*at != work) {
        at = &(*at)->next;
    }
    *at = work->next;
    free(work);
    w->idle_ms = clock_mono_ms();
}

static void on_settled(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count);

/* work: NULL: its command was never started. */
static void end_work(struct source *source, struct work *work, enum hf_settle_kind kind,
                     const struct hf_error *error)
{
    struct worker *w = source->worker;

    if ((work != NULL && work->cancelled) || error->gone == HF_GONE_CANCELLED) {
        w->cancelled++;
    } else if (work != NULL && work->failed) {
        w->done[work->is_excused ? HF_RELEASE : HF_FAIL]++;
    } else if (error->status == HF_OK) {
        w->done[kind]++;
    } else if (work != NULL && by_command(work, error)) {
        w->by_command++;
    } else if (error->status == HF_E_STALE_RECEIPT ||
               error->status == HF_E_MESSAGE_NOT_FOUND ||
               (error->status == HF_E_UNKNOWN_OUTCOME && !error->unreachable)) {
        if (work != NULL) { /* else it had gone back by itself */
            w->lost++;
            warn(work->id,
                 "its lease expired before it was settled, so it may be processed "
                 "again",
                 error->sentence);
        }
    } else {
        tell_trouble(w, source->queue, error);
        if (work != NULL && may_pass(error) && !w->stopping &&
            hf_settle_begin(w->client, source->queue, kind, &work->entry, 1, on_settled,
                            work, NULL) == HF_OK) {
            return; /* the same receipt, again */
        }
        w->lost++;
        w->code = error->unreachable ? TOOL_UNREACHABLE : TOOL_REFUSED;
    }
    if (work != NULL) {
        forget(w, work);
    }
}

static void on_settled(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct work *work = ctx;

    end_work(work->source, work, work->kind, count == 1 ? &results[0].error : error);
}

/* A message may be there twice, with two receipts. */
static struct work *find_work(const struct worker *w, struct hf_bytes receipt)
{
    struct work *work = w->first;

    while (work != NULL &&
           (work->entry.receipt.len != receipt.len ||
            memcmp(work->entry.receipt.data, receipt.data, receipt.len) != 0)) {
        work = work->next;
    }
    return work;
}

static void on_end(void *ctx, struct hf_id id, struct hf_bytes receipt,
                   enum hf_outcome outcome, const struct hf_error *error)
{
    struct source *source = ctx;

    (void)id;
    end_work(source, find_work(source->worker, receipt), kinds[outcome], error);
}

static void settle(struct work *work, enum hf_settle_kind kind)
{
    enum hf_outcome outcome = HF_OUTCOME_ACK;

    while (kinds[outcome] != kind) {
        outcome++;
    }
    work->kind = kind;
    if ((kind == HF_FAIL || kind == HF_REJECT) && !work->failed) {
        struct worker *w = work->source->worker;
        struct slice summary =
            error_text_summary(slice_of(work->command.reason, work->command.reason_len));

        work->entry.reason = hf_data(work->command.reason, work->command.reason_len);
        w->failed_queue = work->source->queue;
        snprintf(w->failed_reason, sizeof w->failed_reason, "%.*s",
                 (int)summary.len, (const char *)summary.data);
    }
    work->entry.has_delay = kind == HF_RELEASE;
    work->entry.delay_ms = kind == HF_RELEASE ? work->release_ms : 0;
    /* It is held. */
    (void)client_consumer_settle(work->source->consumer,
                                 &(struct client_settlement){.outcome = outcome,
                                                             .entry = work->entry,
                                                             .backoff = work->is_excused});
}

/* From half of the bound to all of it; the bound doubles with each time that the message
 * was given back without being counted as a failure. */
static int64_t release_delay_ms(struct worker *w, const struct hf_message *m)
{
    unsigned times = m->deliveries > m->failures ? m->deliveries - m->failures - 1 : 0;
    int64_t bound_ms = RELEASE_MIN_MS;

    while (times-- > 0 && bound_ms < RELEASE_MAX_MS) {
        bound_ms *= 2;
    }
    bound_ms = bound_ms < RELEASE_MAX_MS ? bound_ms : RELEASE_MAX_MS;
    return bound_ms - backoff_draw(&w->backoff, bound_ms / 2);
}

/* ---- commands ---- */

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *m)
{
    struct source *source = ctx;
    struct worker *w = source->worker;
    struct work *work = calloc(1, sizeof *work + m->receipt.len);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = work};

    if (work == NULL) {
        return HF_OUTCOME_RELEASE;
    }
    if (client_consumer_runs_alone(consumer)) {
        warn(m->id, "it runs alone, because its last lease expired", "other jobs wait");
    }
    work->source = source;
    work->id = m->id;
    work->release_ms = release_delay_ms(w, m);
    memcpy(work->receipt, m->receipt.data, m->receipt.len);
    work->entry.receipt = hf_data(work->receipt, m->receipt.len);
    work->next = w->first;
    w->first = work;
    if (spawn_start(&work->command, w->path, w->argv, m, consumer) != 0) {
        warn(m->id, "cannot be processed", work->command.reason);
        settle(work, HF_FAIL);
        return HF_OUTCOME_LATER;
    }
    /* Should this fail: its stderr is read when it ends. */
    (void)epoll_ctl(w->epoll, EPOLL_CTL_ADD, work->command.errors, &event);
    work->started_ms = clock_mono_ms();
    work->signal_ms = work->started_ms + w->give_up_ms;
    return HF_OUTCOME_LATER;
}

/* Closing a descriptor takes it out of epoll only when no other process has a copy. A
 * child just started has: the system lets its parent go on before it closes what the
 * program is not to inherit. */
static void leave_errors(struct worker *w, struct work *work)
{
    /* ENOENT: it has been left at its end. */
    (void)epoll_ctl(w->epoll, EPOLL_CTL_DEL, work->command.errors, NULL);
}

/* A stop is no failure: somebody else may do it at once. */
static void release_stopped(struct work *work)
{
    work->release_ms = 0;
    settle(work, HF_RELEASE);
}

static void end_command(struct worker *w, struct work *work, int status)
{
    int64_t took_ms = clock_mono_ms() - work->started_ms;
    enum hf_settle_kind kind;

    w->average_ms = w->average_ms < 0 ? took_ms : (w->average_ms * 7 + took_ms) / 8;
    hf_consumer_ahead(work->source->consumer,
                      w->average_ms < SHORT_MS ? 2 * w->concurrency : 0);
    leave_errors(w, work);
    kind = spawn_end(&work->command, status);
    work->command.pid = 0;
    /* A command that was told to end may exit with 0 although its work is half done. */
    if (work->cancelled || ((w->told || (w->stopping && kind == HF_RELEASE)) && !work->overdue)) {
        release_stopped(work);
    } else if (kind == HF_FAIL && !work->overdue && spawn_is_excused(&work->command)) {
        work->is_excused = true;
        work->release_ms = CLIENT_EXCUSED_DELAY_MS;
        settle(work, HF_RELEASE);
    } else if (kind != HF_FAIL || work->overdue || !spawn_was_stopped(status)) {
        settle(work, kind);
    } else if (w->stopping) {
        release_stopped(work);
    } else {
        work->doubt_ms = clock_mono_ms() + DOUBT_MS;
    }
}

/* First they may end in order. */
static void end_all(struct worker *w, int64_t now_ms)
{
    for (struct work *work = w->first; work != NULL; work = work->next) {
        if (work->command.pid != 0) {
            spawn_signal(&work->command, w->told ? SIGKILL : SIGTERM);
        }
    }
    w->end_ms = w->told ? INT64_MAX : now_ms + KILL_MS;
    w->told = true;
}

static void on_given_back(void *ctx, const struct hf_error *error,
                          const struct hf_settle_result *results, size_t count)
{
    (void)ctx;
    (void)error; /* if it did not happen, the lease runs out */
    (void)results;
    (void)count;
}

/* One of ours, as a string. */
static const char *name_of(const struct worker *w, struct hf_bytes queue)
{
    unsigned i = 0;

    while (i + 1 < w->queue_count && (strlen(w->queues[i]) != queue.len ||
                                      memcmp(w->queues[i], queue.data, queue.len) != 0)) {
        i++;
    }
    return w->queues[i];
}

static bool is_idle(const struct worker *w)
{
    for (unsigned i = 0; i < w->queue_count; i++) {
        if (hf_consumer_waiting(w->sources[i].consumer) > 0) {
            return false;
        }
    }
    return w->first == NULL;
}

static void on_looked(void *ctx, const struct hf_error *error,
                      struct hf_messages *messages)
{
    struct worker *w = ctx;

    w->looking = false;
    w->idle_ms = clock_mono_ms();
    if (messages != NULL && messages->count == 0 && !w->stopping && is_idle(w)) {
        stop(w);
    }
    for (size_t i = 0; messages != NULL && i < messages->count; i++) {
        const struct hf_message *m = &messages->items[i];
        struct hf_settle_entry entry = {.receipt = m->receipt};

        (void)hf_settle_begin(w->client, name_of(w, m->queue), HF_RELEASE, &entry, 1,
                              on_given_back, w, NULL);
    }
    if (messages == NULL && !w->stopping) {
        tell_trouble(w, w->queues[0], error);
    }
    hf_messages_free(messages);
}

/* Whether there is anything to take. Gives when to look, INT64_MAX: not now. */
static int64_t look(struct worker *w, int64_t now_ms)
{
    const struct hf_receive receive = {.queues = w->queues, .queue_count = w->queue_count};

    if (!w->until_empty || w->looking || w->stopping || w->first != NULL) {
        return INT64_MAX;
    }
    if (!is_idle(w)) {
        w->idle_ms = now_ms;
    }
    if (now_ms - w->idle_ms < IDLE_MS) {
        return w->idle_ms + IDLE_MS;
    }
    w->idle_ms = now_ms;
    w->looking =
        hf_receive_begin(w->client, &receive, on_looked, w, NULL) == HF_OK;
    return w->looking ? INT64_MAX : now_ms + IDLE_MS; /* out of memory */
}

/* Returns when the command needs its next signal. */
static int64_t enforce_limit(struct work *work, int64_t now_ms)
{
    if (work->command.pid == 0) {
        return INT64_MAX;
    }
    if (work->signal_ms <= now_ms) {
        spawn_signal(&work->command, work->overdue ? SIGKILL : SIGTERM);
        work->signal_ms = work->overdue ? INT64_MAX : now_ms + OVERDUE_KILL_MS;
        work->overdue = true;
    }
    return work->signal_ms;
}

/* Do what is due. Gives the ms until there is more to do; -1: nothing is known of. */
static int64_t keep_time(struct worker *w)
{
    int64_t now_ms = clock_mono_ms();
    int64_t next_ms = look(w, now_ms);
    struct work *next;

    if (w->stopping && w->end_ms <= now_ms) {
        end_all(w, now_ms);
    }
    if (w->stopping) {
        next_ms = w->end_ms;
    }
    for (struct work *work = w->first; work != NULL; work = next) {
        int64_t signal_ms = enforce_limit(work, now_ms);

        next = work->next;
        next_ms = signal_ms < next_ms ? signal_ms : next_ms;
        if (work->doubt_ms == 0) {
            continue;
        }
        if (w->stopping) {
            work->doubt_ms = 0;
            release_stopped(work);
        } else if (work->doubt_ms <= now_ms) {
            work->doubt_ms = 0;
            settle(work, HF_FAIL);
        } else if (work->doubt_ms < next_ms) {
            next_ms = work->doubt_ms;
        }
    }
    return next_ms == INT64_MAX ? -1 : next_ms - now_ms;
}

static void reap(struct worker *w)
{
    struct work *work;
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        for (work = w->first; work != NULL && work->command.pid != pid;
             work = work->next) {
        }
        if (work != NULL) {
            end_command(w, work, status);
        }
    }
}

static void on_lost(void *ctx, struct hf_id id, struct hf_bytes receipt)
{
    struct source *source = ctx;
    const struct hf_error *why = hf_consumer_lost(source->consumer);
    struct work *work = find_work(source->worker, receipt);

    if (work == NULL || (why != NULL && by_command(work, why))) {
        return; /* it may go on, with something else */
    }
    work->lost = true;
    if (why != NULL && why->gone == HF_GONE_CANCELLED) {
        work->cancelled = true;
        work->signal_ms = work->overdue ? work->signal_ms : 0;
        warn(id, "its command is stopped", "the job was cancelled");
    } else if (why != NULL && why->status == HF_E_TIMEOUT && why->retry_after_ms > 0) {
        work->failed = work->is_excused = true;
        warn(id, "it waited for the cluster, so it will run again, and its command is stopped",
             why->sentence);
    } else if (why != NULL && why->status == HF_E_TIMEOUT) {
        struct worker *w = source->worker;

        work->failed = true;
        w->failed_queue = source->queue;
        snprintf(w->failed_reason, sizeof w->failed_reason, "%.*s", ERROR_TEXT_SUMMARY,
                 why->sentence);
        warn(id, "it has failed, and its command is stopped (see --give-up)",
             why->sentence);
    } else if (why != NULL) {
        warn(id, "its lease was lost while the command was running", why->sentence);
    } else {
        warn(id, "its lease expired while the command was running",
             "other consumers may receive it now; see max_lease_total");
    }
}

/* ---- the loop ---- */

static void on_error(void *ctx, const struct hf_error *error)
{
    struct source *source = ctx;
    struct worker *w = source->worker;

    tell_trouble(w, source->queue, error);
    if (hf_consumer_is_stuck(source->consumer) ||
        (!may_pass(error) && error->status != HF_E_TOO_MANY_WAITERS &&
         error->status != HF_E_PAUSED && error->status != HF_E_FROZEN)) {
        stop(w);
        w->code = TOOL_REFUSED;
    }
}

static void on_signal(struct worker *w)
{
    struct signalfd_siginfo info;

    while (read(w->signals, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo == SIGCHLD) {
            continue;
        }
        if (info.ssi_signo == SIGINT && w->stopping &&
            clock_mono_ms() - w->stopped_ms >= AGAIN_MS) {
            w->end_ms = 0; /* somebody at a terminal does not want to wait */
        }
        stop(w);
    }
    reap(w); /* last: what ended together with our own stop was stopped, too */
}

static void read_errors(struct worker *w, struct work *work)
{
    if (!spawn_read(&work->command)) {
        leave_errors(w, work);
    }
    if (work->command.pause_ms > 0) {
        client_consumer_note_pause(work->source->consumer, work->entry.receipt,
                                   work->command.pause_ms);
    }
}

static void on_events(struct worker *w)
{
    struct epoll_event events[64];
    bool signalled = false;
    int n = epoll_wait(w->epoll, events, 64, 0);

    for (int i = 0; i < n; i++) {
        struct work *work = events[i].data.ptr;

        if (work == NULL) {
            signalled = true;
        } else {
            read_errors(w, work);
        }
    }
    /* Last: it may free the work that these events were for. */
    if (signalled) {
        on_signal(w);
    }
}

static int open_sources(struct worker *w)
{
    struct hf_consumer_options options = {.concurrency = w->concurrency,
                                          .visibility_ms = w->lease_ms,
                                          .give_up_after_ms = w->give_up_ms,
                                          .on_message = on_message,
                                          .on_lost = on_lost,
                                          .on_end = on_end,
                                          .on_error = on_error};
    struct hf_error error;

    for (unsigned i = 0; i < w->queue_count; i++) {
        struct source *s = &w->sources[i];

        *s = (struct source){.worker = w, .queue = w->queues[i]};
        options.ctx = s;
        if (hf_consumer_open(w->client, s->queue, &options, &s->consumer, &error) !=
            HF_OK) {
            return tool_refused(w->t, s->queue, &error);
        }
        hf_consumer_isolate_suspects(s->consumer,
                                     tool_flag(w->t, "no-isolate-suspects") == NULL);
    }
    return TOOL_DONE;
}

/* Until it is told to stop and every command has ended and is settled. */
static int work_off(struct worker *w)
{
    struct pollfd fd = {.fd = w->epoll, .events = POLLIN};
    int rc = open_sources(w);

    if (rc != TOOL_DONE) {
        return rc;
    }
    w->idle_ms = clock_mono_ms();
    while (!w->stopping || w->first != NULL) {
        for (unsigned i = 0; w->stopping && i < w->queue_count; i++) {
            (void)hf_consumer_stop(w->sources[i].consumer); /* again is without effect */
        }
        if (hf_poll(w->client, &fd, 1, keep_time(w)) != HF_OK) {
            return tool_failed(w->t, "polling for events failed", "report this as a bug");
        }
        if (fd.revents != 0) {
            on_events(w);
        }
    }
    /* What was not begun is given back. That ends by itself: each call has a limit. */
    for (unsigned i = 0; i < w->queue_count; i++) {
        (void)hf_consumer_close(w->sources[i].consumer, 3 * w->t->timeout_ms);
    }
    return TOOL_DONE;
}

/* ---- start and end ---- */

static bool open_events(struct worker *w)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    struct sigaction hangup;
    struct sigaction broken;
    sigset_t mask;

    sigemptyset(&mask);
    sigaddset(&mask, SIGCHLD);
    sigaddset(&mask, SIGTERM);
    sigaddset(&mask, SIGINT);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) {
        sigaddset(&mask, SIGHUP); /* not under nohup */
    }
    if (sigaction(SIGPIPE, NULL, &broken) == 0 && broken.sa_handler != SIG_IGN) {
        sigaddset(&mask, SIGPIPE); /* the reader of stderr is gone: settle, then end */
    }
    if (sigprocmask(SIG_BLOCK, &mask, NULL) != 0) {
        return false;
    }
    w->signals = signalfd(-1, &mask, SFD_CLOEXEC | SFD_NONBLOCK);
    w->epoll = epoll_create1(EPOLL_CLOEXEC);
    return w->signals >= 0 && w->epoll >= 0 &&
           epoll_ctl(w->epoll, EPOLL_CTL_ADD, w->signals, &event) == 0;
}

static void print_summary(const struct worker *w)
{
    if (w->t->json) {
        tool_print(json_pack(
            "{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "acked", (json_int_t)w->done[HF_ACK],
            "failed", (json_int_t)w->done[HF_FAIL], "rejected",
            (json_int_t)w->done[HF_REJECT], "released", (json_int_t)w->done[HF_RELEASE],
            "lost", (json_int_t)w->lost, "by_command", (json_int_t)w->by_command,
            "cancelled", (json_int_t)w->cancelled));
        return;
    }
    printf("%" PRIu64 " acked, %" PRIu64 " failed, %" PRIu64 " rejected, %" PRIu64
           " released, %" PRIu64 " lost",
           w->done[HF_ACK], w->done[HF_FAIL], w->done[HF_REJECT], w->done[HF_RELEASE],
           w->lost);
    if (w->cancelled > 0) {
        printf(", %" PRIu64 " cancelled", w->cancelled);
    }
    if (w->by_command > 0) {
        printf(", %" PRIu64 " settled by their commands", w->by_command);
    }
    printf("\n");
}

/* An empty queue does not mean that its work is done. */
static void tell_failures(struct worker *w)
{
    uint64_t count = w->done[HF_FAIL] + w->done[HF_REJECT];
    bool check = tool_flag(w->t, "check") != NULL;

    if (count == 0 || w->failed_queue == NULL || !(w->until_empty || check)) {
        return;
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    format_print(stderr,
            "holdfast: worker: %s command succeeded: %" PRIu64 " failed, the last with "
            "\"%s\": see 'holdfast stats %s' for messages that are waiting for a "
            "retry, parked or dead-lettered\n",
            w->done[HF_ACK] + w->by_command == 0 ? "no" : "not every", count,
            w->failed_reason, w->failed_queue);
    if (check && w->code == TOOL_DONE) {
        w->code = TOOL_REFUSED;
    }
}

static int read_queues(struct tool *t, struct worker *w)
{
    const char *also;

    w->queues[w->queue_count++] = t->words[0];
    while ((also = tool_flag_at(t, "also", w->queue_count - 1)) != NULL) {
        if (w->queue_count == QUEUES_MAX) {
            return tool_usage(t, "a worker can process at most %d queues", QUEUES_MAX);
        }
        for (unsigned i = 0; i < w->queue_count; i++) {
            if (strcmp(also, w->queues[i]) == 0) {
                return tool_usage(t, "queue %s is given more than once", also);
            }
        }
        w->queues[w->queue_count++] = also;
    }
    return TOOL_DONE;
}

static int read_flags(struct tool *t, struct worker *w)
{
    int64_t concurrency = 1;
    bool has_lease;
    bool has_give_up;
    bool has_grace;
    bool has;

    if (!tool_flag_number(t, "concurrency", 1, CONCURRENCY_MAX, &has, &concurrency) ||
        !tool_flag_duration(t, "lease", &has_lease, &w->lease_ms) ||
        !tool_flag_duration(t, "give-up", &has_give_up, &w->give_up_ms) ||
        !tool_flag_duration(t, "grace", &has_grace, &w->grace_ms)) {
        return TOOL_USAGE;
    }
    w->grace_ms = has_grace ? w->grace_ms : -1;
    w->give_up_ms = has_give_up ? w->give_up_ms : GIVE_UP_MS;
    if ((has_lease && w->lease_ms < 100) || (has_give_up && w->give_up_ms < 1)) {
        return tool_usage(t, "--lease must be at least 100ms, and --give-up at least "
                             "1ms");
    }
    w->concurrency = (unsigned)concurrency;
    w->until_empty = tool_flag(t, "until-empty") != NULL;
    return read_queues(t, w);
}

int tool_worker(struct tool *t)
{
    struct worker w = {.t = t, .argv = t->words + 1};
    struct hf_error error;
    int rc = read_flags(t, &w);

    if (rc != TOOL_DONE) {
        return rc;
    }
    backoff_init(&w.backoff, (uint64_t)clock_mono_ms() ^ ((uint64_t)getpid() << 32));
    w.average_ms = -1;
    w.epoll = -1;
    w.signals = -1;
    w.path = spawn_find_program(w.argv[0]);
    if (w.path == NULL && access(w.argv[0], F_OK) == 0 &&
        access(w.argv[0], X_OK) != 0) {
        return tool_usage(t, "the file '%s' is not executable: run chmod +x on it", w.argv[0]);
    }
    if (w.path == NULL) {
        return tool_usage(t, "program '%s' not found", w.argv[0]);
    }
    w.client = tool_client(t);
    if (w.client == NULL) {
        rc = TOOL_USAGE;
    } else if (hf_ping(w.client, &error) != HF_OK) {
        rc = tool_refused(t, w.queues[0], &error); /* later ones are waited out */
    } else if (!open_events(&w)) {
        rc = tool_failed(t, strerror(errno), "raise the open file limit (ulimit -n)");
    } else {
        struct terminal_relay *relay = terminal_relay_open();

        rc = work_off(&w);
        terminal_relay_close(relay);
        hf_client_close(w.client);
        t->client = NULL;
        print_summary(&w);
        tell_failures(&w);
    }
    if (w.epoll >= 0) {
        close(w.epoll);
    }
    if (w.signals >= 0) {
        close(w.signals);
    }
    free(w.path);
    return rc != TOOL_DONE ? rc : w.code;
}
