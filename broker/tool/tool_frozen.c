/* tool_frozen.c: freeze, thaw and export queues and topics; freeze and thaw features; list what is
 * frozen. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_frozen.h"
#include "proto/encoding.h"
#include "proto/slice_ops.h"

#include <inttypes.h>
#include <stdlib.h>

/* A status must not wait long for a leader that has just gone. */
#define MENTION_TIMEOUT_MS 1000

/* The command's first word says which of these its argument is. The others are absent. */
struct subject {
    const char *kind;
    struct slice queue;
    struct slice topic;
    struct slice feature;
};

static struct subject subject_of(const struct tool *t)
{
    const struct slice command = slice_text(t->command->name);
    const struct slice name = slice_text(t->words[0]);

    if (slice_starts_with(command, slice_text("queue "))) {
        return (struct subject){.kind = "queue", .queue = name};
    }
    if (slice_starts_with(command, slice_text("topic "))) {
        return (struct subject){.kind = "topic", .topic = name};
    }
    return (struct subject){.kind = "feature", .feature = name};
}

/* ---- freeze and thaw ---- */

/* `if_frozen` and `otherwise` are the words for the state that the request found. */
static int change(struct tool *t, const struct op_request *request,
                  const char *if_frozen, const char *otherwise)
{
    struct client_answer *answer = NULL;
    const int rc = tool_ask(t, request, NULL, &answer);
    bool was_frozen;

    if (rc != TOOL_DONE) {
        return rc;
    }
    was_frozen = answer->reply.existed.existed;
    client_answer_free(answer);
    if (t->json) {
        tool_print(json_pack("{s:s, s:b, s:b}", subject_of(t).kind, t->words[0],
                             "frozen", request->op == OP_FREEZE, "was_frozen",
                             was_frozen));
    } else {
        printf("%s %s\n", t->words[0], was_frozen ? if_frozen : otherwise);
    }
    return TOOL_DONE;
}

int tool_freeze(struct tool *t)
{
    const struct subject s = subject_of(t);
    const char *reason = tool_flag(t, "reason");
    const struct op_request request = {
        .op = OP_FREEZE,
        .freeze = {.queue = s.queue,
                   .topic = s.topic,
                   .feature = s.feature,
                   .reason = reason != NULL ? slice_text(reason) : (struct slice){0}}};

    return change(t, &request, "is frozen already", "frozen");
}

int tool_thaw(struct tool *t)
{
    const struct subject s = subject_of(t);
    const struct op_request request = {
        .op = OP_THAW,
        .thaw = {.queue = s.queue, .topic = s.topic, .feature = s.feature}};

    return change(t, &request, "thawed", "is not frozen");
}

/* ---- showing ---- */

void tool_print_frozen(int64_t since_ms, struct hf_bytes reason)
{
    char since[FORMAT_TIME];

    if (since_ms != 0) {
        format_time(since_ms, since);
        format_print(stdout, "  FROZEN since %s%s%.*s\n", since,
                     reason.len > 0 ? ": " : "", (int)reason.len,
                     reason.len > 0 ? (const char *)reason.data : "");
    }
}

void tool_add_frozen(json_t *json, int64_t since_ms, struct hf_bytes reason)
{
    if (since_ms != 0) {
        (void)json_object_set_new(json, "frozen_at", json_integer(since_ms));
        format_json_bytes(json, "frozen_reason", reason.len > 0 ? reason : hf_text(""));
    }
}

static void show_frozen(const struct tool *t, const struct op_frozen_info *info)
{
    const bool is_queue = info->queue.data != NULL;
    const bool is_topic = info->topic.data != NULL;
    const char *kind = is_queue ? "queue" : is_topic ? "topic" : "feature";
    const struct slice name = is_queue   ? info->queue
                              : is_topic ? info->topic
                                         : info->feature;
    json_t *json;

    if (!t->json) {
        format_print(stdout, "%s %.*s\n", kind, (int)name.len, (const char *)name.data);
        tool_print_frozen(info->frozen_at, client_bytes(info->frozen_reason));
        if (info->explanation.len > 0) {
            format_print(stdout, "  %.*s\n", (int)info->explanation.len,
                         (const char *)info->explanation.data);
        }
        return;
    }
    json = json_object();
    format_json_bytes(json, kind, client_bytes(name));
    tool_add_frozen(json, info->frozen_at, client_bytes(info->frozen_reason));
    if (info->explanation.len > 0) {
        format_json_bytes(json, "explanation", client_bytes(info->explanation));
    }
    tool_print(json);
}

int tool_cluster_frozen(struct tool *t)
{
    struct tool_cursor cursor = {0};
    uint64_t count = 0;

    for (bool more = true; more;) {
        const struct op_request request = {
            .op = OP_FROZEN_LIST,
            .frozen_list = {.cursor = cursor.position, .limit = LIMIT_LIST}};
        struct client_answer *answer = NULL;
        const int rc = tool_ask(t, &request, NULL, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        for (uint32_t i = 0; i < answer->reply.frozen_list.count; i++, count++) {
            show_frozen(t, &answer->reply.frozen_list.frozen[i]);
        }
        more = tool_turn_page(&cursor, answer->reply.frozen_list.cursor);
        client_answer_free(answer);
    }
    if (count == 0 && !t->json) {
        printf("nothing is frozen\n");
    }
    return TOOL_DONE;
}

void tool_mention_frozen(struct tool *t)
{
    struct client_call *call = client_call_new(OP_FROZEN_LIST);
    struct client_answer *answer = NULL;
    struct hf_error ignored;

    if (call == NULL) {
        return;
    }
    call->request.frozen_list.limit = 1;
    call->read = true;
    hf_client_set_timeout(tool_client(t), MENTION_TIMEOUT_MS);
    if (client_ask(tool_client(t), call, NULL, &answer, &ignored) == HF_OK) {
        if (answer->reply.frozen_list.count > 0) {
            printf("some queues, topics or features are frozen: see 'holdfast cluster "
                   "frozen'\n");
        }
        client_answer_free(answer);
    }
    hf_client_set_timeout(tool_client(t), t->timeout_ms);
}

/* ---- export ---- */

static int convert_page(struct client_answer *answer)
{
    const struct op_frozen_export_reply *page = &answer->reply.frozen_export;

    return client_read_messages(answer, page->messages, page->count);
}

static bool add_stored(json_t *json, const char *name, struct slice stored)
{
    char *text;
    bool is_added;

    if (stored.len == 0) {
        return true;
    }
    text = malloc((size_t)stored.len / 3 * 4 + 5);
    if (text == NULL) {
        return false;
    }
    (void)encoding_to_base64(stored, text);
    is_added = json_object_set_new(json, name, json_string(text)) == 0;
    free(text);
    return is_added;
}

/* JSON cannot show every attribute and key exactly, so an import gets them as they are stored.
 * Returns false if memory is short. */
static bool print_exported(const struct client_answer *answer)
{
    const struct hf_messages *messages = &answer->messages;

    for (size_t i = 0; i < messages->count; i++) {
        const struct op_message *stored = &answer->reply.frozen_export.messages[i];
        json_t *json =
            format_json_message(&messages->items[i], hf_message_part_of(messages, i));

        if (messages->items[i].state == HF_MESSAGE_DELETED) {
            (void)json_object_set_new(json, "state", json_string("unknown"));
        }
        if (stored->has_rank) {
            (void)json_object_set_new(json, "rank", json_integer(stored->rank));
        }
        if (!add_stored(json, EXPORT_ATTRIBUTES, stored->attributes) ||
            !add_stored(json, EXPORT_KEYS, stored->keys)) {
            json_decref(json);
            return false;
        }
        tool_print(json);
    }
    return true;
}

int tool_export_frozen(struct tool *t)
{
    const struct subject s = subject_of(t);
    struct tool_cursor cursor = {0};
    uint64_t exported = 0;
    uint64_t skipped = 0;

    for (bool more = true; more;) {
        const struct op_request request = {.op = OP_FROZEN_EXPORT,
                                           .frozen_export = {.queue = s.queue,
                                                             .topic = s.topic,
                                                             .cursor = cursor.position,
                                                             .limit = LIMIT_LIST}};
        struct client_answer *answer = NULL;
        const int rc = tool_ask(t, &request, convert_page, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        if (!print_exported(answer)) {
            client_answer_free(answer);
            return tool_failed(t, "out of memory", "free some memory and try again");
        }
        exported += answer->messages.count;
        skipped += answer->reply.frozen_export.skipped;
        more = tool_turn_page(&cursor, answer->reply.frozen_export.cursor);
        client_answer_free(answer);
    }
    (void)fflush(stdout); /* A failed write shows in ferror at the end. */
    format_print(stderr,
                 "holdfast: %s: %" PRIu64 " exported, %" PRIu64 " skipped as damaged\n",
                 t->command->name, exported, skipped);
    return skipped == 0 ? TOOL_DONE : TOOL_REFUSED;
}
