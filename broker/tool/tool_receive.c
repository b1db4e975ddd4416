/* tool_receive.c: receive and peek. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_selection.h"
#include "broker/tool/tool_task.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PREVIEW 60u

static void print_field(const char *before, struct hf_bytes text, const char *after)
{
    fputs(before, stdout);
    format_text(stdout, text);
    fputs(after, stdout);
}

static void print_bundle(const char *before, struct hf_part_of part_of, const char *after)
{
    if (part_of.bundle.len > 0) {
        print_field(before, part_of.bundle, " of ");
        print_field("", part_of.bundle_queue, after);
    }
}

static void print_extras(const struct hf_message *m)
{
    char text[FORMAT_TIME];

    format_time(m->sent_at, text);
    printf("  sent %s, priority %u, deliveries %u, failures %u\n", text, m->priority,
           m->deliveries, m->failures);
    if (m->tag.data != NULL) {
        print_field("  tag ", m->tag, "\n");
    }
    if (m->group.data != NULL) {
        print_field("  group ", m->group,
                    m->follows
                        ? ", follows the message above: not before that one is acked\n"
                        : "\n");
    }
    for (size_t i = 0; i < m->key_count; i++) {
        print_field("  key ", m->keys[i], "\n");
    }
    for (size_t i = 0; i < m->attribute_count; i++) {
        print_field("  attribute ", m->attributes[i].name, " = ");
        format_value(stdout, &m->attributes[i]);
        putchar('\n');
    }
    if (m->last_error.data != NULL && m->last_error.len > 0) {
        printf("  last error:");
        format_error(stdout, m->last_error);
    }
}

static void print_received(const struct hf_message *m, struct hf_part_of part_of)
{
    char id[HF_ID_TEXT];
    char receipt[HF_RECEIPT_TEXT];

    hf_id_format(m->id, id);
    printf("id %s\n", id);
    if (hf_receipt_format(m->receipt, receipt) == HF_OK) {
        printf("  receipt %s\n", receipt);
    }
    print_extras(m);
    print_bundle("  bundle ", part_of, "\n");
    if (m->next_visible_at != 0) {
        char text[FORMAT_TIME];

        format_time(m->next_visible_at, text);
        printf("  yours until %s\n", text);
    }
    putchar('\n');
    format_body(stdout, m->body);
    putchar('\n');
}

static int ack_all(struct tool *t, struct hf_client *client,
                   const struct hf_messages *messages)
{
    struct hf_settle_entry entries[HF_BATCH_MAX];
    struct hf_settle_result *results;
    struct hf_error error;
    int rc = TOOL_DONE;

    if (messages->count == 0) {
        return TOOL_DONE;
    }
    if (fflush(stdout) != 0) {
        return TOOL_REFUSED; /* told at the end; what nobody saw is not acked */
    }
    results = calloc(messages->count, sizeof *results);
    if (results == NULL) {
        return tool_failed(t, "out of memory", "nothing was acked; use a smaller "
                                               "--max");
    }
    memset(entries, 0, sizeof entries);
    for (size_t i = 0; i < messages->count; i++) {
        entries[i].receipt = messages->items[i].receipt;
    }
    if (hf_settle(client, t->words[0], HF_ACK, entries, messages->count, results,
                  &error) != HF_OK) {
        rc = tool_refused(t, t->words[0], &error);
    }
    for (size_t i = 0; rc == TOOL_DONE && i < messages->count; i++) {
        if (results[i].error.status != HF_OK) {
            rc = tool_refused(t, t->words[0], &results[i].error);
        }
    }
    free(results);
    return rc;
}

static int read_receive(struct tool *t, struct hf_receive *receive)
{
    bool has;
    bool has_lease;
    bool has_wait;
    int64_t max = 1;

    if (!tool_flag_number(t, "max", 1, HF_BATCH_MAX, &has, &max) ||
        !tool_flag_duration(t, "wait", &has_wait, &receive->wait_ms) ||
        !tool_flag_duration(t, "lease", &has_lease, &receive->lease_ms) ||
        !tool_flag_filter(t, "tag", &receive->filter)) {
        return TOOL_USAGE;
    }
    receive->max = (unsigned)max;
    receive->has_lease = has_lease;
    receive->wait_ms = has_wait ? receive->wait_ms : HF_WAIT_QUEUE;
    return TOOL_DONE;
}

int tool_receive(struct tool *t)
{
    const char *queues[1] = {t->words[0]};
    struct hf_receive receive = {.queues = queues, .queue_count = 1};
    struct hf_messages *messages;
    struct hf_client *client;
    struct hf_error error;
    int rc = read_receive(t, &receive);

    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_receive(client, &receive, &messages, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    for (size_t i = 0; i < messages->count; i++) {
        const struct hf_part_of part_of = hf_message_part_of(messages, i);

        if (t->json) {
            tool_print(format_json_message(&messages->items[i], part_of));
        } else {
            print_received(&messages->items[i], part_of);
        }
    }
    if (messages->count == 0 && isatty(STDERR_FILENO)) {
        format_print(stderr, "no message is available: use --wait to wait for one, or see "
                             "'holdfast explain %s'\n", t->words[0]);
    }
    if (tool_flag(t, "ack") != NULL) {
        rc = ack_all(t, client, messages);
    }
    hf_messages_free(messages);
    return rc;
}

/* What it can be found by. */
static void print_names(const struct hf_message *m)
{
    if (m->tag.data != NULL) {
        print_field(", tag ", m->tag, "");
    }
    if (m->group.data != NULL) {
        print_field(", group ", m->group, "");
    }
    for (size_t i = 0; i < m->key_count; i++) {
        print_field(", key ", m->keys[i], "");
    }
}

static void print_peeked(const struct hf_message *m, struct hf_part_of part_of, bool prepared)
{
    bool awaits_check = prepared && m->state == HF_MESSAGE_SCHEDULED;
    char id[HF_ID_TEXT];

    hf_id_format(m->id, id);
    printf("%s  %s%s", id, awaits_check ? "prepared" : format_state(m->state),
           m->retry && !prepared ? " (comes back)" : "");
    if (m->next_visible_at != 0) {
        char text[FORMAT_TIME];

        format_time(m->next_visible_at, text);
        printf("%s %s", awaits_check ? ", next check" : " until", text);
    }
    if (m->consumer.data != NULL && m->state == HF_MESSAGE_LEASED) {
        print_field(" by ", m->consumer, "");
    }
    if (m->leased_since != 0 && m->state == HF_MESSAGE_LEASED) {
        char text[FORMAT_TIME];

        format_time(m->leased_since, text);
        printf(" since %s", text);
    }
    printf("  deliveries %u, failures %u", m->deliveries, m->failures);
    print_names(m);
    print_bundle(", bundle ", part_of, "");
    printf("  ");
    if (!tool_task_print(stdout, m)) {
        putchar('"');
        format_preview(stdout, m->body, PREVIEW);
        putchar('"');
    }
    if (m->last_error.data != NULL && m->last_error.len > 0) {
        printf("  last error:");
        format_error(stdout, m->last_error);
    } else {
        putchar('\n');
    }
    for (size_t i = 0; i < m->dead_letter_count; i++) {
        const struct hf_dead_letter *l = &m->dead_letters[i];
        char at[FORMAT_TIME];

        format_time(l->at_ms, at);
        format_print(stdout, "  dead-lettered at %s from %.*s: %.*s, after %u deliveries and %u "
               "failures\n",
               at, (int)l->queue.len, (const char *)l->queue.data, (int)l->reason.len,
               (const char *)l->reason.data, l->deliveries, l->failures);
        if (l->consumer.len > 0) {
            print_field("    last held by ", l->consumer, "\n");
        }
    }
}

void tool_show_message(const struct tool *t, const struct hf_messages *messages, size_t which)
{
    bool prepared = t->command->run == tool_topic_undecided || t->command->run == tool_topic_check;
    const struct hf_part_of part_of = hf_message_part_of(messages, which);

    if (t->json) {
        tool_print(format_json_message(&messages->items[which], part_of));
    } else {
        print_peeked(&messages->items[which], part_of, prepared);
    }
}

void tool_show_peeked(const struct tool *t, const struct hf_messages *messages)
{
    for (size_t i = 0; i < messages->count; i++) {
        tool_show_message(t, messages, i);
    }
}

/* The library has no function for a peek of one group, tag or task. */
static int peek_page(struct tool *t, const struct op_peek *op, struct hf_messages **out,
                     struct hf_error *error)
{
    struct client_call *call;
    const int rc = client_call_about(OP_PEEK, t->words[0], &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.peek = *op;
    call->read = true;
    return client_ask_messages(t->client, call, out, error);
}

int tool_peek(struct tool *t)
{
    const char *state_name = tool_flag(t, "state");
    const char *group = tool_flag(t, "group");
    bool retrying = state_name != NULL && strcmp(state_name, "retrying") == 0;
    int state = state_name != NULL && !retrying ? format_read_state(state_name) : HF_MESSAGE_READY;
    struct hf_client *client = tool_client(t);
    struct tool_cursor cursor = {0};
    struct hf_messages *messages;
    struct hf_error error;
    int64_t limit = 10;
    struct slice tag;
    struct slice task;
    bool has;

    if (client == NULL || !tool_flag_number(t, "limit", 1, 1000000000, &has, &limit) ||
        !selection_read_name(t, "tag", LIMIT_TAG, &tag) ||
        !selection_read_name(t, "task", LIMIT_TASK, &task) ||
        (group != NULL && tool_check_group(t, group) != TOOL_DONE)) {
        return TOOL_USAGE;
    }
    if (state < 0) {
        return tool_usage(t,
                          "--state %s is not ready, scheduled, retrying, leased, parked or acked",
                          state_name);
    }
    do {
        unsigned page = limit < LIMIT_LIST ? (unsigned)limit : LIMIT_LIST;
        const struct op_peek op = {
            .queue = slice_text(t->words[0]),
            .state = retrying ? MESSAGE_SCHEDULED : (enum message_state)state,
            .retry = retrying,
            .group = group != NULL ? slice_text(group) : (struct slice){0},
            .tag = tag,
            .task = task,
            .cursor = cursor.position,
            .limit = page};

        if (peek_page(t, &op, &messages, &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        if (messages->count == 0 && cursor.position.len == 0 && state_name == NULL &&
            tag.len + task.len == 0 && isatty(STDOUT_FILENO)) {
            fprintf(stderr, "no ready messages; use --state to see the others\n");
        }
        tool_show_peeked(t, messages);
        limit -= (int64_t)messages->count;
        (void)tool_turn_page(&cursor, client_slice(messages->cursor));
        hf_messages_free(messages);
    } while (limit > 0 && cursor.position.len > 0);
    return TOOL_DONE;
}
