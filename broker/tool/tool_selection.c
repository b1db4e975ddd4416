/* tool_selection.c: see tool_selection.h. */
#include "broker/tool/tool_selection.h"

#include "broker/tool/tool_ask.h"
#include "proto/clock.h"
#include "proto/encoding.h"

#include <inttypes.h>

bool selection_read_name(struct tool *t, const char *flag, size_t longest,
                         struct slice *out)
{
    const char *value = tool_flag(t, flag);

    if (value != NULL && (value[0] == '\0' || strlen(value) > longest)) {
        (void)tool_usage(t, "--%s must have 1 to %zu bytes", flag, longest);
        return false;
    }
    *out = value != NULL ? slice_text(value) : (struct slice){0};
    return true;
}

/* A duration counts back from now, so that all requests of the command get the same time. */
static bool read_since(struct tool *t, struct optional_ms *since)
{
    const char *text = tool_flag(t, "since");
    int64_t ago_ms;

    if (text == NULL || strpbrk(text, "-:") != NULL ||
        text[strspn(text, "0123456789")] == '\0') {
        return tool_flag_time(t, "since", &since->set, &since->value);
    }
    if (!tool_flag_duration(t, "since", &since->set, &ago_ms)) {
        return false;
    }
    since->value = clock_wall_ms() - ago_ms;
    return true;
}

int selection_read(struct tool *t, struct selection *s)
{
    const char *error = tool_flag(t, "error");

    *s = (struct selection){
        .t = t,
        .retrying = tool_flag(t, "retrying") != NULL,
        .all = tool_flag(t, "all") != NULL,
    };
    if (error != NULL && strlen(error) == SELECTION_ID_TEXT - 1 &&
        encoding_from_hex(slice_text(error), s->id_bytes)) {
        s->error_id = slice_of(s->id_bytes, sizeof s->id_bytes);
    } else if (error != NULL) {
        s->error = slice_text(error);
        s->partial = true;
    }
    return selection_read_name(t, "tag", LIMIT_TAG, &s->tag) &&
                   selection_read_name(t, "key", LIMIT_KEY, &s->key) &&
                   selection_read_name(t, "group", LIMIT_GROUP, &s->group) &&
                   selection_read_name(t, "task", LIMIT_TASK, &s->task) &&
                   read_since(t, &s->since)
               ? TOOL_DONE
               : TOOL_USAGE;
}

bool selection_is_narrowed(const struct selection *s)
{
    return s->tag.len + s->key.len + s->group.len > 0;
}

const char *selection_noun(const struct selection *s)
{
    return s->retrying ? "waiting retries" : "dead letters";
}

void selection_print_none(FILE *out, const struct selection *s)
{
    static const char *const flags[] = {"error", "tag", "key", "group"};
    const char *joint = "with";

    fprintf(out, "no %s%s", selection_noun(s), s->task.len > 0 ? " of this task" : "");
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        if (tool_flag(s->t, flags[i]) != NULL) {
            fprintf(out, " %s this %s", joint, flags[i]);
            joint = "and";
        }
    }
    if (s->since.set) {
        char time[FORMAT_TIME];

        format_time(s->since.value, time);
        fprintf(out, " that failed since %s", time);
    }
}

struct op_request selection_list_request(const struct selection *s,
                                         enum selection_page page, int64_t limit)
{
#define FIELDS                                                                         \
    .queue = slice_text(s->t->words[0]), .by_error = page == SELECTION_ERRORS,         \
    .only_ids = page == SELECTION_IDS, .error_id = s->error_id,                        \
    .last_error = s->error, .partial = s->partial, .tag = s->tag, .key = s->key,       \
    .group = s->group, .task = s->task, .cursor = s->cursor.position,                  \
    .since = s->since, .limit = limit < LIMIT_LIST ? (uint32_t)limit : LIMIT_LIST
    return s->retrying
               ? (struct op_request){.op = OP_RETRYING_LIST,
                                     .retrying_list = {FIELDS, .include_ready = true}}
               : (struct op_request){.op = OP_FAILED_LIST, .failed_list = {FIELDS}};
#undef FIELDS
}

int selection_convert_page(struct client_answer *answer)
{
    const struct op_failed_list_reply *page = &answer->reply.failed_list;

    return client_read_messages(answer, page->messages, page->count);
}

/* "No dead letters" would mislead people who ask this of the dead-letter queue, or whose failed
 * jobs still wait for a retry. */
static void hint_beyond_dead_letters(const struct tool *t,
                                     const struct op_queue_info *queue)
{
    if (queue->dead_held > 0) {
        format_print(stderr,
                     "holdfast: %s: %s holds dead letters of other queues (%" PRIu64
                     "): name the queue in which they failed\n",
                     t->command->name, t->words[0], queue->dead_held);
    }
    if (queue->retrying > 0) {
        format_print(stderr,
                     "holdfast: %s: %s has messages that wait for a retry (%" PRIu64
                     "): add --retrying to select those\n",
                     t->command->name, t->words[0], queue->retrying);
    }
}

/* During a pause, all retries become due, and no counter of the queue shows them. */
static int hint_at_due_retries(struct tool *t)
{
    const struct selection retries = {.t = t, .retrying = true};
    const struct op_request request =
        selection_list_request(&retries, SELECTION_ERRORS, 1);
    struct client_answer *answer = NULL;
    const int rc = tool_ask(t, &request, NULL, &answer);

    if (rc == TOOL_DONE && answer->reply.failed_list.error_count > 0) {
        format_print(stderr,
                     "holdfast: %s: %s has messages whose retry is due: add --retrying "
                     "to select those\n",
                     t->command->name, t->words[0]);
    }
    client_answer_free(answer);
    return rc;
}

int selection_hint_at_others(struct selection *s)
{
    const struct op_request request = {.op = OP_QUEUE_SHOW,
                                       .queue_show.queue = slice_text(s->t->words[0])};
    struct client_answer *answer = NULL;
    int rc = s->retrying ? TOOL_DONE : tool_ask(s->t, &request, NULL, &answer);

    if (s->retrying || rc != TOOL_DONE) {
        return rc;
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    for (uint32_t i = 0; i < answer->reply.queue_list.count; i++) {
        const struct op_queue_info *queue = &answer->reply.queue_list.queues[i];

        hint_beyond_dead_letters(s->t, queue);
        if (queue->retrying == 0 && queue->ready > 0) {
            rc = hint_at_due_retries(s->t);
        }
    }
    client_answer_free(answer);
    return rc;
}
