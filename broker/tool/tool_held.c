/* tool_held.c: publish --prepare; topic commit, rollback, check, undecided. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/limits.h"

#include <string.h>

int tool_check_holding(struct tool *t)
{
    static const char *const others[] = {"route-when-due", "delay", "at", "lines"};

    if (tool_flag(t, "prepare") == NULL) {
        if (tool_flag(t, "check-after") != NULL) {
            return tool_usage(t, "--check-after needs --prepare");
        }
        return TOOL_DONE;
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (tool_flag(t, others[i]) != NULL) {
            return tool_usage(
                t, "--prepare holds one message until its commit: leave out --%s",
                others[i]);
        }
    }
    return TOOL_DONE;
}

int tool_prepare(struct tool *t, const struct hf_send_entry *entry)
{
    int64_t after_ms = -1;
    struct hf_error error;
    char text[HF_ID_TEXT];
    struct hf_id id;
    int duplicate;
    bool has;

    if (!tool_flag_duration(t, "check-after", &has, &after_ms)) {
        return TOOL_USAGE;
    }
    if (hf_topic_prepare(tool_client(t), t->words[0], entry, has ? after_ms : -1, &id,
                         &duplicate, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    hf_id_format(id, text);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:b}", "id", text, "topic_message_id", text,
                             "duplicate", duplicate));
    } else {
        printf("%s %s\n", text, duplicate ? "was prepared before" : "prepared");
    }
    return TOOL_DONE;
}

static int decide(struct tool *t, bool commit)
{
    const char *done = commit ? "committed" : "rolled back";
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    unsigned queues = 0;
    struct hf_id id;
    int already;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (!format_read_id(t->words[1], &id)) {
        return tool_usage(t, "'%s' is not a message ID", t->words[1]);
    }
    if ((commit
             ? hf_topic_commit(client, t->words[0], id, &queues, &already, &error)
             : hf_topic_rollback(client, t->words[0], id, &already, &error)) != HF_OK) {
        return tool_refused(t, t->words[1], &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:s, s:i, s:b}", "topic", t->words[0], "id",
                             t->words[1], "done", done, "queues", (int)queues,
                             "already", already));
    } else if (already) {
        printf("%s was %s before\n", t->words[1], done);
    } else if (commit) {
        printf("%s committed to %u queue%s\n", t->words[1], queues,
               queues == 1 ? "" : "s");
    } else {
        printf("%s %s\n", t->words[1], done);
    }
    return TOOL_DONE;
}

int tool_topic_commit(struct tool *t)
{
    return decide(t, true);
}

int tool_topic_rollback(struct tool *t)
{
    return decide(t, false);
}

int tool_topic_check(struct tool *t)
{
    struct hf_messages *messages;
    struct hf_error error;
    const char *filter = NULL;
    int64_t wait_ms = 0;
    int64_t max = 1;
    bool has;

    if (!tool_flag_number(t, "max", 1, LIMIT_BATCH, &has, &max) ||
        !tool_flag_duration(t, "wait", &has, &wait_ms) ||
        !tool_flag_filter(t, "filter", &filter) || tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_check_filter(tool_client(t), t->words[0], filter, (unsigned)max,
                              wait_ms, &messages, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    tool_show_peeked(t, messages);
    hf_messages_free(messages);
    return TOOL_DONE;
}

int tool_topic_undecided(struct tool *t)
{
    struct hf_topic_peek peek = {.prepared = 1, .key = tool_flag(t, "key")};
    struct hf_messages *page = NULL;
    int64_t limit = LIMIT_LIST_DEFAULT;
    struct hf_error error;
    bool has;
    int rc;

    if (!tool_flag_number(t, "limit", 1, 1000000000, &has, &limit) ||
        tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    do {
        struct hf_messages *next = NULL;

        peek.limit = limit < LIMIT_LIST ? (unsigned)limit : LIMIT_LIST;
        rc = hf_topic_peek(tool_client(t), t->words[0], &peek, &next, &error);
        hf_messages_free(page); /* the cursor was borrowed from it */
        page = next;
        if (rc == HF_OK) {
            tool_show_peeked(t, page);
            limit -= (int64_t)page->count;
            peek.cursor = page->cursor;
        }
    } while (rc == HF_OK && limit > 0 && peek.cursor.data != NULL);
    hf_messages_free(page);
    return rc == HF_OK || rc == HF_E_MESSAGE_NOT_FOUND
               ? TOOL_DONE
               : tool_refused(t, t->words[0], &error);
}
