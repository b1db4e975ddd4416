/* tool_redrive.c: redrive start, status, list, pause, resume, cancel; queue move, which is
 * such a task, too. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define LOOK_MS 50
#define FIRST_MESSAGES 100

static const char *const states[] = {"unknown", "running",   "paused",
                                     "done",    "cancelled", "failed"};

static const char *state_name(int state)
{
    return state >= HF_REDRIVE_RUNNING && state <= HF_REDRIVE_FAILED ? states[state]
                                                                     : states[0];
}

static void put_text(json_t *object, const char *name, struct hf_bytes text)
{
    if (text.data != NULL) {
        json_object_set_new(object, name, json_stringn(text.data, text.len));
    } else {
        json_object_set_new(object, name, json_null());
    }
}

static void print_json(const struct hf_redrive *r)
{
    json_t *object = json_pack("{s:I, s:s, s:b}", "redrive", (json_int_t)r->number,
                               "state", state_name(r->state), "dry_run", r->dry_run);

    put_text(object, "source", r->source);
    put_text(object, "target", r->target);
    put_text(object, "filter", r->filter);
    json_object_set_new(object, "matched", json_integer((json_int_t)r->matched));
    json_object_set_new(object, "moved", json_integer((json_int_t)r->moved));
    json_object_set_new(object, "failed", json_integer((json_int_t)r->failed));
    json_object_set_new(object, "rate", json_integer((json_int_t)r->rate));
    json_object_set_new(object, "limit", json_integer((json_int_t)r->limit));
    json_object_set_new(object, "started_at", json_integer((json_int_t)r->started_ms));
    json_object_set_new(object, "ended_at", json_integer((json_int_t)r->ended_ms));
    put_text(object, "last_error", r->last_error);
    tool_print(object);
}

static void print_redrive(const struct tool *t, const struct hf_redrive *r)
{
    if (t->json) {
        print_json(r);
        return;
    }
    if (r->number != 0) {
        printf("%" PRIu64 "  ", r->number);
    }
    printf("%s  %.*s -> ", state_name(r->state), (int)r->source.len,
           (const char *)r->source.data);
    if (r->target.data != NULL) {
        printf("%.*s", (int)r->target.len, (const char *)r->target.data);
    } else {
        printf("where each came from");
    }
    printf("%s  matched %" PRIu64 ", moved %" PRIu64 ", failed %" PRIu64,
           r->dry_run ? "  (dry run)" : "", r->matched, r->moved, r->failed);
    if (r->last_error.data != NULL && r->last_error.len != 0) {
        printf("  last error: ");
        format_preview(stdout, r->last_error, 256);
    }
    putchar('\n');
}

static int print_all(const struct tool *t, struct hf_redrives *redrives)
{
    for (size_t i = 0; i < redrives->count; i++) {
        print_redrive(t, &redrives->items[i]);
    }
    hf_redrives_free(redrives);
    return TOOL_DONE;
}

/* A task begins with counts of zero. A dry run is asked for its count, and a person wants
 * to see what was moved; a script, or a task that is slow on purpose, is not held up. */
static int64_t usual_wait_ms(const struct tool *t, const struct hf_redrive_start *start)
{
    bool watched = !t->json && start->rate == 0 && isatty(STDOUT_FILENO);

    return start->dry_run || watched ? t->timeout_ms : 0;
}

/* How many messages the task will handle, for the progress line; 0 if unknown. */
static uint64_t expected_count(struct tool *t, const struct hf_redrive_start *start,
                               bool with_scheduled)
{
    struct hf_queues *queues;
    uint64_t count;

    if (start->filter != NULL ||
        hf_stats(tool_client(t), start->queue, NULL, 1, &queues, NULL) != HF_OK) {
        return 0;
    }
    count = queues->items[0].ready + (with_scheduled ? queues->items[0].scheduled : 0);
    hf_queues_free(queues);
    return start->limit != 0 && start->limit < count ? start->limit : count;
}

/* Look until the task has ended or the time is over, and print it. Takes `redrives`. */
static int follow(struct tool *t, struct hf_client *client, struct hf_redrives *redrives,
                  int64_t wait_ms, uint64_t total)
{
    int64_t began_ms = clock_mono_ms();
    bool dry_run = redrives->items[0].dry_run;
    uint64_t number = redrives->items[0].number;
    struct hf_error error;
    bool running = redrives->items[0].state == HF_REDRIVE_RUNNING;

    while (running && clock_mono_ms() - began_ms < wait_ms) {
        const struct hf_redrive *r = &redrives->items[0];
        struct hf_redrives *newer;

        progress_report(t->progress, dry_run ? r->matched : r->moved + r->failed, total);
        (void)poll(NULL, 0, LOOK_MS); /* a pause; cut short by a signal is fine */
        if (hf_redrive_list(client, number, t->words[0], &newer, &error) != HF_OK) {
            if (!dry_run) { /* it was started, and the exit code says so */
                (void)tool_refused(t, t->words[0], &error);
                break;
            }
            hf_redrives_free(redrives);
            return tool_refused(t, t->words[0], &error);
        }
        hf_redrives_free(redrives);
        redrives = newer;
        running = redrives->items[0].state == HF_REDRIVE_RUNNING;
    }
    progress_clear(t->progress);
    (void)print_all(t, redrives);
    if (running && !t->json && dry_run) {
        printf("still counting: see 'holdfast redrive status %" PRIu64 "'\n", number);
    } else if (running && !t->json) {
        (void)fflush(stdout); /* a failed write shows in ferror at the end */
        fprintf(stderr,
                "holdfast: these counts are not final; the move continues in the "
                "background: see 'holdfast redrive status %" PRIu64 "'\n",
                number);
    }
    return TOOL_DONE;
}

static struct slice optional_text(const char *text)
{
    return text != NULL ? slice_text(text) : (struct slice){0};
}

/* A dry run, in steps that are not logged. If the cluster starts a task instead, follow that. */
static int count_in_steps(struct tool *t, const struct hf_redrive_start *start, bool whole,
                          int64_t wait_ms, uint64_t total)
{
    struct op_request request = {.op = OP_REDRIVE_START,
                                 .redrive_start = {.queue = slice_text(start->queue),
                                                   .target = optional_text(start->target),
                                                   .filter = optional_text(start->filter),
                                                   .rate = start->rate,
                                                   .limit = start->limit,
                                                   .whole = whole,
                                                   .dry_run = true,
                                                   .in_steps = true}};
    uint8_t cursor[LIMIT_CURSOR];
    uint8_t why[LIMIT_REASON];
    size_t why_len = 0;

    for (;;) {
        struct client_answer *answer;
        const int rc = tool_ask(t, &request, client_convert_redrives, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        const struct slice next = answer->reply.redrive_list.cursor;
        struct hf_redrive *r = (struct hf_redrive *)&answer->redrives.items[0];

        if (r->last_error.len > 0) { /* Each step knows only its own. */
            why_len = MIN(r->last_error.len, sizeof why);
            memcpy(why, r->last_error.data, why_len);
        } else if (why_len > 0) {
            r->last_error = hf_data(why, why_len);
        }
        if (next.len == 0) {
            return follow(t, tool_client(t), &answer->redrives, wait_ms, total);
        }
        request.redrive_start.cursor = slice_of(memcpy(cursor, next.data, next.len), next.len);
        progress_report(t->progress, r->matched, total);
        client_answer_free(answer);
    }
}

typedef int (*start_fn)(struct hf_client *client, const struct hf_redrive_start *start,
                        struct hf_redrives **out, struct hf_error *error);

/* `first` may be NULL. It gets the first messages of the source, if they can be read. */
static int begin(struct tool *t, start_fn call, const char *target, struct hf_messages **first)
{
    struct hf_client *client = tool_client(t);
    struct hf_redrive_start start = {.queue = t->words[0], .target = target};
    struct hf_redrives *redrives;
    struct hf_error error;
    int64_t rate = 0;
    int64_t limit = 0;
    int64_t wait_ms = 0;
    uint64_t total = 0;
    bool has_wait;
    bool has;

    if (client == NULL || !tool_flag_number(t, "rate", 1, 1000000, &has, &rate) ||
        !tool_flag_number(t, "limit", 1, INT64_MAX, &has, &limit) ||
        !tool_flag_duration(t, "wait", &has_wait, &wait_ms) ||
        !tool_flag_filter(t, "filter", &start.filter)) {
        return TOOL_USAGE;
    }
    start.rate = (unsigned)rate;
    start.limit = (uint64_t)limit;
    start.dry_run = tool_flag(t, "dry-run") != NULL;
    wait_ms = has_wait ? wait_ms : usual_wait_ms(t, &start);
    progress_start(t->progress, stderr, call == hf_queue_move ? "move" : "redrive",
                   PROGRESS_MESSAGES);
    if (wait_ms > 0 && progress_is_on(t->progress)) {
        total = expected_count(t, &start, call == hf_queue_move);
    }
    if (first != NULL &&
        hf_peek(client, start.queue, HF_MESSAGE_READY, (struct hf_bytes){0}, FIRST_MESSAGES, first,
                &error) != HF_OK) {
        *first = NULL;
        if (error.unreachable) {
            return tool_refused(t, t->words[0], &error);
        }
    }
    if (start.dry_run) {
        return count_in_steps(t, &start, call == hf_queue_move, wait_ms, total);
    }
    if (call(client, &start, &redrives, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return follow(t, client, redrives, wait_ms, total);
}

static void hint_at_parked(struct tool *t, const char *queue)
{
    const char *rate = tool_flag(t, "rate");
    struct hf_queues *queues;

    if (hf_stats(tool_client(t), queue, NULL, 1, &queues, NULL) != HF_OK) {
        return; /* The redrive has started all the same. */
    }
    if (queues->count > 0 && queues->items[0].parked > 0) {
        (void)fflush(stdout); /* a failed write shows in ferror at the end */
        format_print(stderr,
                     "holdfast: redrive start: a redrive leaves the parked messages of %s (%" PRIu64
                     ") where they are: to retry them, run 'holdfast failed retry %s --all%s%s'\n",
                     queue, queues->items[0].parked, queue, rate != NULL ? " --rate " : "",
                     rate != NULL ? rate : "");
    }
    hf_queues_free(queues);
}

/* The queues in which these messages have failed, as the keys of an object. */
static json_t *origins_of(const struct hf_messages *messages)
{
    json_t *origins = json_object();

    for (size_t i = 0; i < messages->count; i++) {
        const struct hf_message *m = &messages->items[i];

        if (m->dead_letter_count > 0) {
            const struct hf_bytes name = m->dead_letters[m->dead_letter_count - 1].queue;

            (void)json_object_setn_new(origins, name.data, name.len, json_null());
        }
    }
    return origins;
}

/* Failed messages may also be parked: in this queue, or in those whose dead letters it holds. The
 * first messages show which queues those are. */
int tool_redrive_start(struct tool *t)
{
    struct hf_messages *first = NULL;
    const int rc = begin(t, hf_redrive_start, tool_flag(t, "to"), &first);
    json_t *origins = first != NULL ? origins_of(first) : NULL;

    if (rc == TOOL_DONE) {
        hint_at_parked(t, t->words[0]);
        (void)json_object_del(origins, t->words[0]);
        for (void *at = json_object_iter(origins); at != NULL;
             at = json_object_iter_next(origins, at)) {
            hint_at_parked(t, json_object_iter_key(at));
        }
    }
    json_decref(origins);
    hf_messages_free(first);
    return rc;
}

int tool_queue_move(struct tool *t)
{
    return begin(t, hf_queue_move, t->words[1], NULL);
}

/* The number in the first word; 0: it is none, and that was said. */
static uint64_t read_number(const struct tool *t)
{
    const char *word = t->words[0];
    char *end;
    unsigned long long number = strtoull(word, &end, 10);

    if (word[0] < '0' || word[0] > '9' || *end != '\0' || number == 0 ||
        number > INT64_MAX) {
        (void)tool_usage(t, "%s is not a redrive ID (the first column of 'redrive "
                            "list')",
                         word);
        return 0;
    }
    return number;
}

typedef int (*control_fn)(struct hf_client *client, uint64_t number,
                          struct hf_redrives **out, struct hf_error *error);

static int status(struct hf_client *client, uint64_t number, struct hf_redrives **out,
                  struct hf_error *error)
{
    return hf_redrive_list(client, number, NULL, out, error);
}

static int control(struct tool *t, control_fn call)
{
    struct hf_client *client = tool_client(t);
    uint64_t number = client != NULL ? read_number(t) : 0;
    struct hf_redrives *redrives;
    struct hf_error error;

    if (number == 0) {
        return TOOL_USAGE;
    }
    if (call(client, number, &redrives, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return print_all(t, redrives);
}

int tool_redrive_status(struct tool *t)
{
    return control(t, status);
}

int tool_redrive_pause(struct tool *t)
{
    return control(t, hf_redrive_pause);
}

int tool_redrive_resume(struct tool *t)
{
    return control(t, hf_redrive_resume);
}

int tool_redrive_cancel(struct tool *t)
{
    return control(t, hf_redrive_cancel);
}

int tool_redrive_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_redrives *redrives;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_redrive_list(client, 0, t->word_count > 0 ? t->words[0] : NULL, &redrives,
                        &error) != HF_OK) {
        return tool_refused(t, t->word_count > 0 ? t->words[0] : NULL, &error);
    }
    return print_all(t, redrives);
}
