/* tool_search.c: `topic search`, and the search that other commands share. See tool_search.h. */
#include "broker/tool/tool_search.h"

#include "broker/base/progress.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "raftlog/rules/rocketmq_note.h"

#define LIST_DEFAULT 10
#define LIST_MAX     1000000000
#define PREVIEW      60U

static int convert_page(struct client_answer *answer)
{
    const struct op_topic_search_reply *page = &answer->reply.topic_search;

    return client_read_messages(answer, page->messages, page->count);
}

int tool_search(struct tool *t, struct op_topic_search op, tool_found_fn found,
                void *ctx, struct tool_search_end *end)
{
    struct op_request request = {.op = OP_TOPIC_SEARCH, .topic_search = op};
    const bool is_whole = !op.from.set && !op.to.set;
    struct client_answer *page = NULL;
    uint64_t searched = 0;
    bool goes_on = true;

    progress_start(t->progress, stderr, "search", PROGRESS_MESSAGES);
    while (goes_on) {
        struct client_answer *next = NULL;
        const int rc = tool_ask(t, &request, convert_page, &next);

        client_answer_free(page); /* The cursor was borrowed from it. */
        if (rc != TOOL_DONE) {
            return rc;
        }
        page = next;
        const struct op_topic_search_reply *reply = &page->reply.topic_search;

        for (size_t i = 0; i < reply->count && goes_on; i++) {
            progress_clear(t->progress);
            goes_on = found(ctx, page, i);
        }
        (void)fflush(
            stdout); /* What was found must be seen if the search is interrupted. */
        *end =
            (struct tool_search_end){goes_on && reply->cursor.len == 0, reply->since};
        goes_on = goes_on && !end->is_complete;
        request.topic_search.cursor = reply->cursor;
        searched += reply->searched;
        progress_report(t->progress, searched,
                        is_whole && searched <= reply->history_messages
                            ? reply->history_messages
                            : 0);
    }
    progress_clear(t->progress);
    client_answer_free(page);
    return TOOL_DONE;
}

bool tool_search_read_terms(struct tool *t, const char *word, char room[LIMIT_KEY + 1],
                            struct op_topic_search *op)
{
    const char *key = tool_flag(t, "key");
    char pasted[FORMAT_PASTED];

    if (key != NULL) {
        op->key = slice_text(key);
    }
    if (word == NULL) {
        return true;
    }
    const int len = snprintf(room, LIMIT_KEY + 1, "%s", format_pasted(word, pasted));

    if (len < 1 || len > (int)LIMIT_KEY) {
        (void)tool_usage(t, "an ID has 1 to %u characters", LIMIT_KEY);
        return false;
    }
    op->producer_id = slice_text(room);
    return true;
}

void tool_search_report_none(const struct tool *t, const struct tool_search_end *end)
{
    char since[FORMAT_TIME];

    format_time(end->since_ms, since);
    format_print(
        stderr, "holdfast: %s: no such message in the history of %s, which %s%s\n",
        t->command->name, t->words[0], end->since_ms != 0 ? "begins at " : "is empty",
        end->since_ms != 0 ? since : "");
}

/* ---- topic search ---- */

struct listing {
    const struct tool *t;
    int64_t left;
    bool shows_bodies; /* Otherwise a line has only the start of its body. */
    bool has_found;
};

static void print_text(const char *before, struct slice text)
{
    if (text.len > 0) {
        (void)fputs(before, stdout);
        format_text(stdout, client_bytes(text));
    }
}

static void print_found(const struct listing *l, const struct hf_message *m,
                        const struct op_message *wire, struct slice producer_id)
{
    const bool is_timer = wire->state == MESSAGE_SCHEDULED;
    char time[FORMAT_TIME];
    char id[HF_ID_TEXT];

    hf_id_format(m->id, id);
    format_time(is_timer ? wire->next_visible_at : wire->acked_at, time);
    printf("%s  %s %s", id, is_timer ? "scheduled for" : "routed at", time);
    print_text(", producer's id ", producer_id);
    print_text(", tag ", wire->tag);
    print_text(", group ", wire->group);
    for (size_t i = 0; i < m->key_count; i++) {
        print_text(", key ", slice_of(m->keys[i].data, m->keys[i].len));
    }
    if (l->shows_bodies) {
        putchar('\n');
        format_body(stdout, m->body);
        putchar('\n');
    } else {
        (void)fputs("  \"", stdout);
        format_preview(stdout, m->body, PREVIEW);
        (void)fputs("\"\n", stdout);
    }
}

static bool list_one(void *ctx, const struct client_answer *page, size_t which)
{
    struct listing *l = ctx;
    const struct hf_message *m = &page->messages.items[which];
    const struct op_message *wire = &page->wire_messages[which];
    const struct slice producer_id =
        rocketmq_note_id(rocketmq_note_find(wire->attributes));

    if (l->left-- == 0) {
        return false;
    }
    l->has_found = true;
    if (l->t->json) {
        json_t *object =
            format_json_message(m, hf_message_part_of(&page->messages, which));

        format_json_bytes(object, "producer_id", client_bytes(producer_id));
        tool_print(object);
    } else {
        print_found(l, m, wire, producer_id);
    }
    return true;
}

static bool read_time(struct tool *t, const char *name, struct optional_ms *out)
{
    return tool_flag_time(t, name, &out->set, &out->value);
}

int tool_topic_search(struct tool *t)
{
    const char *group = tool_flag(t, "group");
    struct op_topic_search op = {.topic = slice_text(t->words[0])};
    struct listing l = {.t = t, .left = LIST_DEFAULT};
    struct tool_search_end end = {0};
    char queue[2 * LIMIT_QUEUE_NAME];
    char id[LIMIT_KEY + 1];
    bool has_limit = false;

    if (!tool_search_read_terms(t, t->word_count > 1 ? t->words[1] : NULL, id, &op) ||
        !read_time(t, "from", &op.from) || !read_time(t, "to", &op.to) ||
        !tool_flag_number(t, "limit", 1, LIST_MAX, &has_limit, &l.left)) {
        return TOOL_USAGE;
    }
    if (op.from.set && op.to.set && op.to.value <= op.from.value) {
        return tool_usage(t, "--to must be later than --from");
    }
    if (group != NULL) {
        (void)snprintf(queue, sizeof queue, "%s:%s", t->words[0], group);
        op.queue = slice_text(queue);
    }
    l.shows_bodies = op.key.data != NULL || op.producer_id.data != NULL;
    op.newest_first = l.shows_bodies || !op.from.set;
    op.limit = l.left < LIMIT_LIST ? (uint32_t)l.left + 1 : LIMIT_LIST;
    const int rc = tool_search(t, op, list_one, &l, &end);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (!l.has_found) {
        tool_search_report_none(t, &end);
        return l.shows_bodies ? TOOL_REFUSED : TOOL_DONE;
    }
    if (!end.is_complete) {
        (void)fputs(
            "holdfast: topic search: there are more; raise --limit to see them\n",
            stderr);
    }
    return TOOL_DONE;
}
