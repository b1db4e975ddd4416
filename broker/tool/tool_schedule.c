/* tool_schedule.c: schedule list, count, get, cancel, reschedule, fire, priority. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"

#include <inttypes.h>
#include <string.h>

#define PAGE         100
#define LIMIT_UNLESS 100 /* --limit */

static bool read_due(struct tool *t, struct hf_due *due)
{
    bool has_from;
    bool has_to;

    if (!tool_flag_time(t, "from", &has_from, &due->from_ms) ||
        !tool_flag_time(t, "to", &has_to, &due->to_ms)) {
        return false;
    }
    due->has_from = has_from;
    due->has_to = has_to;
    return true;
}

/* The first word names a topic, and the messages are its timers. */
static bool of_topic(const struct tool *t)
{
    return tool_flag(t, "topic") != NULL;
}

/* A page of the messages that `which` selects, in the queue or topic. */
static int look(struct tool *t, const struct hf_topic_peek *which, struct hf_messages **out,
                struct hf_error *error)
{
    struct hf_client *client = tool_client(t);
    const char *name = t->words[0];

    if (of_topic(t)) {
        return hf_topic_peek(client, name, which, out, error);
    }
    if (which->key != NULL) {
        return hf_get_keyed(client, name, which->key, which->cursor, which->limit, out, error);
    }
    return which->id != NULL ? hf_get(client, name, *which->id, out, error)
                             : hf_schedule_list(client, name, &which->due, which->cursor,
                                                which->limit, out, error);
}

static bool is_due(const struct hf_message *m, const struct hf_due *due)
{
    return m->state == HF_MESSAGE_SCHEDULED &&
           (!due->has_from || m->next_visible_at >= due->from_ms) &&
           (!due->has_to || m->next_visible_at < due->to_ms);
}

/* The scheduled messages of a key, in the order of their sending: shown, at most
 * `limit`, or only counted. */
static int walk_key(struct tool *t, const char *key, const struct hf_due *due,
                    bool show, int64_t limit, uint64_t *count)
{
    struct tool_cursor cursor = {0};
    struct hf_messages *messages;
    struct hf_error error;

    *count = 0;
    do {
        const struct hf_topic_peek which = {
            .key = key, .cursor = client_bytes(cursor.position), .limit = PAGE};
        int rc = look(t, &which, &messages, &error);

        if (rc == HF_E_MESSAGE_NOT_FOUND) {
            return TOOL_DONE; /* none is an answer, as without a key */
        }
        if (rc != HF_OK) {
            return tool_refused(t, key, &error);
        }
        for (size_t i = 0; i < messages->count && limit > 0; i++) {
            if (is_due(&messages->items[i], due)) {
                if (show) {
                    tool_show_message(t, messages, i);
                }
                ++*count;
                limit--;
            }
        }
        (void)tool_turn_page(&cursor, client_slice(messages->cursor));
        hf_messages_free(messages);
    } while (limit > 0 && cursor.position.len > 0);
    return TOOL_DONE;
}

/* Show the first `limit` messages that `which` selects. An error names `subject`. */
static int show_pages(struct tool *t, struct hf_topic_peek which, int64_t limit,
                      const char *subject)
{
    struct tool_cursor cursor = {0};

    for (bool more = true; more && limit > 0;) {
        struct hf_messages *messages;
        struct hf_error error;

        which.cursor = client_bytes(cursor.position);
        which.limit = limit < PAGE ? (unsigned)limit : PAGE;
        if (look(t, &which, &messages, &error) != HF_OK) {
            return tool_refused(t, subject, &error);
        }
        tool_show_peeked(t, messages);
        limit -= (int64_t)messages->count;
        more = tool_turn_page(&cursor, client_slice(messages->cursor));
        hf_messages_free(messages);
    }
    return TOOL_DONE;
}

int tool_schedule_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_due due = {.has_from = 0};
    const char *key = tool_flag(t, "key");
    int64_t limit = LIMIT_UNLESS;
    uint64_t count;
    bool has;

    if (client == NULL || !read_due(t, &due) ||
        !tool_flag_number(t, "limit", 1, 1000000000, &has, &limit)) {
        return TOOL_USAGE;
    }
    if (key != NULL) {
        return walk_key(t, key, &due, true, limit, &count);
    }
    return show_pages(t, (struct hf_topic_peek){.due = due}, limit, t->words[0]);
}

static void print_bucket(const struct tool *t, int64_t start_ms, int64_t width_ms,
                         uint64_t count)
{
    char text[FORMAT_TIME];

    if (t->json) {
        tool_print(json_pack("{s:I, s:I, s:I}", "start", (json_int_t)start_ms, "end",
                             (json_int_t)(start_ms + width_ms), "messages",
                             (json_int_t)count));
        return;
    }
    format_time(start_ms, text);
    printf("%s  %" PRIu64 "\n", text, count);
}

/* All buckets, page by page; *total is the sum of all that was counted. */
static int count_buckets(struct tool *t, struct hf_due *due, int64_t width_ms,
                         uint64_t *total)
{
    struct hf_schedule *schedule;
    struct hf_error error;
    bool more;

    do {
        if (hf_schedule_count(tool_client(t), t->words[0], due, width_ms, &schedule,
                              &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        for (size_t i = 0; i < schedule->bucket_count; i++) {
            print_bucket(t, schedule->buckets[i].start_ms, schedule->bucket_ms,
                         schedule->buckets[i].count);
            due->has_from = 1;
            due->from_ms = schedule->buckets[i].start_ms + schedule->bucket_ms;
        }
        *total += schedule->total;
        more = schedule->more && schedule->bucket_count > 0 &&
               (!due->has_to || due->from_ms < due->to_ms);
        hf_schedule_free(schedule);
    } while (more);
    return TOOL_DONE;
}

int tool_schedule_count(struct tool *t)
{
    struct hf_due due = {.has_from = 0};
    const char *key = tool_flag(t, "key");
    int64_t width_ms = 0;
    uint64_t total = 0;
    bool has_width;
    int code;

    if (tool_client(t) == NULL || !read_due(t, &due) ||
        !tool_flag_duration(t, "bucket", &has_width, &width_ms)) {
        return TOOL_USAGE;
    }
    if (has_width && width_ms == 0) {
        return tool_usage(t, "--bucket must be at least 1ms");
    }
    if (has_width && key != NULL) {
        return tool_usage(t, "--bucket and --key cannot be used together");
    }
    code = key != NULL ? walk_key(t, key, &due, false, INT64_MAX, &total)
                       : count_buckets(t, &due, width_ms, &total);
    if (code != TOOL_DONE) {
        return code;
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I}", "queue", t->words[0], "messages",
                             (json_int_t)total));
    } else {
        printf("%" PRIu64 " scheduled\n", total);
    }
    return TOOL_DONE;
}

/* ---- one message, or all of a key ---- */

int tool_read_target(struct tool *t, struct hf_id *id, const char **key)
{
    *key = tool_flag(t, "key");
    if ((*key != NULL) == (t->word_count == 2)) {
        return tool_usage(t, *key != NULL
                                 ? "specify a message ID or --key, not both"
                                 : "specify a message ID or --key KEY");
    }
    if (*key == NULL && !format_read_id(t->words[1], id)) {
        return tool_usage(t, "'%s' is not a message ID; for a key, use --key", t->words[1]);
    }
    return TOOL_DONE;
}

int tool_schedule_get(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_id id = {0, 0};
    const char *key;

    if (client == NULL || tool_read_target(t, &id, &key) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    return show_pages(t, (struct hf_topic_peek){.id = key == NULL ? &id : NULL, .key = key},
                      INT64_MAX, key != NULL ? key : t->words[1]);
}

static void print_changed(const struct hf_change *change,
                          const struct hf_changed *changed, const struct hf_change_report *report)
{
    static const char *const done[] = {
        [HF_CHANGE_CANCEL] = "cancelled",
        [HF_CHANGE_RESCHEDULE] = "rescheduled",
        [HF_CHANGE_FIRE_NOW] = "fired",
        [HF_CHANGE_PRIORITY] = "has its new priority",
    };
    const char *before = changed->state_before != HF_MESSAGE_DELETED
                             ? format_state(changed->state_before)
                             : NULL;
    char due[FORMAT_TIME];
    char id[HF_ID_TEXT];

    if (change->key != NULL) {
        format_print(stdout, "%" PRIu64 " message%s of key %s: %s", changed->count,
               changed->count == 1 ? "" : "s", change->key, done[change->kind]);
        if (change->kind == HF_CHANGE_RESCHEDULE && changed->due_ms != 0) {
            format_time(changed->due_ms, due);
            printf(", due %s", due);
        }
        if (report->left > 0) {
            printf(", %s%" PRIu64 " left", report->is_lower_bound ? "at least " : "", report->left);
        }
        printf("\n");
        return;
    }
    hf_id_format(change->id, id);
    printf("%s %s", id, done[change->kind]);
    if (before != NULL) { /* else by the try whose answer was lost */
        printf(", was %s", before);
    }
    if (changed->state == HF_MESSAGE_SCHEDULED && change->kind != HF_CHANGE_FIRE_NOW) {
        format_time(changed->due_ms, due);
        printf(", due %s", due);
    } else if (change->kind == HF_CHANGE_RESCHEDULE) {
        printf(", now %s", format_state(changed->state));
    }
    printf("\n");
}

/* A message that a cancel has left will still run, so that is a failure. The other changes are
 * meant only for the messages of a key that still wait. */
static int report_left(const struct tool *t, const struct hf_change *change,
                       const struct hf_change_report *report)
{
    if (report->left == 0) {
        return TOOL_DONE;
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    format_print(stderr, "holdfast: %s: not all messages of the key were %s%s%s\n",
                 t->command->name, change->kind == HF_CHANGE_CANCEL ? "cancelled" : "changed",
                 report->explanation[0] != '\0' ? ": " : "", report->explanation);
    return change->kind == HF_CHANGE_CANCEL ? TOOL_REFUSED : TOOL_DONE;
}

static int change(struct tool *t, struct hf_change *change)
{
    struct hf_client *client = tool_client(t);
    struct hf_change_report report = {0};
    struct hf_changed changed;
    struct hf_error error;
    bool has;
    int64_t version = 0;
    json_t *line;

    if (client == NULL || tool_read_target(t, &change->id, &change->key) != TOOL_DONE ||
        !tool_flag_number(t, "if-version", 1, INT64_MAX, &has, &version)) {
        return TOOL_USAGE;
    }
    change->if_version = (uint64_t)version;
    if (client_change(client, of_topic(t) ? OP_TOPIC_MODIFY : OP_MODIFY, t->words[0], change,
                      &changed, &report, &error) != HF_OK) {
        return tool_refused(t, change->key != NULL ? change->key : t->words[1], &error);
    }
    if (!t->json) {
        print_changed(change, &changed, &report);
        return report_left(t, change, &report);
    }
    line = json_pack("{s:s, s:s, s:I, s:s, s:s}", of_topic(t) ? "topic" : "queue", t->words[0],
                     change->key != NULL ? "key" : "id",
                     change->key != NULL ? change->key : t->words[1], "messages",
                     (json_int_t)changed.count, "state_before",
                     format_state(changed.state_before), "state",
                     format_state(changed.state));
    if (changed.state != HF_MESSAGE_DELETED) {
        (void)json_object_set_new(line, "due_at",
                                  json_integer((json_int_t)changed.due_ms));
        (void)json_object_set_new(line, "version",
                                  json_integer((json_int_t)changed.version));
    }
    if (change->key != NULL) {
        (void)json_object_set_new(line, "skipped", json_integer((json_int_t)report.left));
    }
    tool_print(line);
    return report_left(t, change, &report);
}

int tool_schedule_cancel(struct tool *t)
{
    struct hf_change what = {
        .kind = HF_CHANGE_CANCEL,
        .include_ready = tool_flag(t, "include-ready") != NULL,
        .revoke = tool_flag(t, "revoke") != NULL,
    };

    if (of_topic(t) && (what.include_ready || what.revoke)) {
        return tool_usage(t, "--include-ready and --revoke are for queues: a timer that "
                             "was routed has left its topic");
    }
    return change(t, &what);
}

int tool_job_cancel(struct tool *t)
{
    struct hf_change what = {.kind = HF_CHANGE_CANCEL, .include_ready = 1, .revoke = 1};

    return change(t, &what);
}

int tool_schedule_reschedule(struct tool *t)
{
    struct hf_change what = {.kind = HF_CHANGE_RESCHEDULE};
    bool has_at;
    bool has_delay;

    if (!tool_flag_time(t, "at", &has_at, &what.deliver_at_ms) ||
        !tool_flag_duration(t, "delay", &has_delay, &what.delay_ms)) {
        return TOOL_USAGE;
    }
    if (has_at == has_delay) {
        return tool_usage(t, has_at ? "--at and --delay cannot be used together"
                                    : "specify --at TIME or --delay DURATION");
    }
    what.has_deliver_at = has_at;
    what.has_delay = has_delay;
    return change(t, &what);
}

int tool_schedule_fire(struct tool *t)
{
    struct hf_change what = {.kind = HF_CHANGE_FIRE_NOW};

    return change(t, &what);
}

int tool_schedule_priority(struct tool *t)
{
    struct hf_change what = {.kind = HF_CHANGE_PRIORITY};
    int64_t priority = 0;
    bool has;

    if (!tool_flag_number(t, "priority", 1, 16, &has, &priority)) {
        return TOOL_USAGE;
    }
    if (!has) {
        return tool_usage(t, "specify --priority N, from 1 (highest) to 16 (lowest)");
    }
    what.priority = (unsigned)priority;
    return change(t, &what);
}
