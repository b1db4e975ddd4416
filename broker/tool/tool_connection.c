/* tool_connection.c: connection list, close. A connection is named NODE.NUMBER. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/base/units.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define PAGE 1000

static bool is(struct hf_bytes bytes, const char *text)
{
    return bytes.len == strlen(text) && memcmp(bytes.data, text, bytes.len) == 0;
}

/* Does it use this queue or topic? NULL: any. */
static bool uses(const struct hf_connection *c, const char *name)
{
    for (size_t i = 0; name != NULL && i < c->use_count; i++) {
        if (is(c->uses[i].queue, name) || is(c->uses[i].topic, name)) {
            return true;
        }
    }
    return name == NULL;
}

static json_t *json_uses(const struct hf_connection *c)
{
    json_t *list = json_array();

    for (size_t i = 0; i < c->use_count; i++) {
        const struct hf_connection_use *u = &c->uses[i];
        json_t *object =
            json_pack("{s:I, s:I, s:I}", "sent", (json_int_t)u->sent, "received",
                      (json_int_t)u->received, "held", (json_int_t)u->held);

        format_json_bytes(object, "queue", u->queue);
        format_json_bytes(object, "topic", u->topic);
        (void)json_array_append_new(list, object);
    }
    return list;
}

static void print_json(uint64_t node, const struct hf_connection *c)
{
    char id[48];
    json_t *object;

    (void)snprintf(id, sizeof id, "%" PRIu64 ".%" PRIu64, node, c->number);
    object = json_pack("{s:s, s:I, s:I, s:o}", "connection", id, "since",
                       (json_int_t)c->since_ms, "used", (json_int_t)c->used_ms, "uses",
                       json_uses(c));
    format_json_bytes(object, "address", c->address);
    format_json_bytes(object, "name", c->name);
    format_json_bytes(object, "user", c->user);
    tool_print(object);
}

static void print_text(uint64_t node, const struct hf_connection *c)
{
    char since[FORMAT_TIME];

    format_time(c->since_ms, since);
    format_print(stdout, "%" PRIu64 ".%" PRIu64 "  %.*s  ", node, c->number,
                 (int)c->address.len, (const char *)c->address.data);
    format_preview(stdout, c->name, 64);
    if (c->user.len > 0) {
        format_print(stdout, "  user %.*s", (int)c->user.len,
                     (const char *)c->user.data);
    }
    printf("  since %s\n", since);
    for (size_t i = 0; i < c->use_count; i++) {
        const struct hf_connection_use *u = &c->uses[i];
        struct hf_bytes name = u->queue.data != NULL ? u->queue : u->topic;

        format_print(stdout,
                     "    %s%.*s: sent %" PRIu64 ", received %" PRIu64
                     ", holds %" PRIu64 "\n",
                     u->queue.data != NULL ? "" : "topic ", (int)name.len,
                     (const char *)name.data, u->sent, u->received, u->held);
    }
}

/* Those of one node. */
static int list_node(struct tool *t, const struct hf_node *node, const char *queue)
{
    uint64_t after = 0;
    bool more = true;

    while (more) {
        struct hf_connections *page;
        struct hf_error error;

        if (hf_connection_list(tool_client(t), node->address, after, PAGE, &page,
                               &error) != HF_OK) {
            return tool_refused(t, node->address, &error);
        }
        for (size_t i = 0; i < page->count; i++) {
            const struct hf_connection *c = &page->items[i];

            after = c->number;
            if (uses(c, queue)) {
                (t->json ? print_json : print_text)(node->node, c);
            }
        }
        more = page->more != 0 && page->count > 0;
        hf_connections_free(page);
    }
    return TOOL_DONE;
}

/* All nodes that answer: free the list. NULL: it was complained about, see *code. */
static struct hf_node *ask_nodes(struct tool *t, size_t *count, int *code)
{
    struct hf_client *client = tool_client(t);
    struct hf_node *nodes;
    struct hf_error error;

    if (client == NULL) {
        *code = TOOL_USAGE;
        return NULL;
    }
    nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    if (nodes == NULL) {
        *code = tool_failed(t, "out of memory", "free some memory and try again");
        return NULL;
    }
    if (hf_cluster_status(client, 0, nodes, HF_MEMBERS_MAX, count, &error) != HF_OK) {
        *code = tool_refused(t, NULL, &error);
        free(nodes);
        return NULL;
    }
    return nodes;
}

/* Who is looked for may be connected to it. */
static int tell_missing(const struct tool *t, const struct hf_node *node)
{
    char why[600];

    (void)snprintf(why, sizeof why, "cannot list the connections of %s: %s: %s",
                   node->address, hf_status_name(node->error.status),
                   node->error.sentence);
    return tool_failed(t, why, "check 'holdfast cluster status' and try again");
}

int tool_connection_list(struct tool *t)
{
    const char *queue = t->word_count > 0 ? t->words[0] : NULL;
    int code = TOOL_DONE;
    size_t count = 0;
    struct hf_node *nodes = ask_nodes(t, &count, &code);

    for (size_t i = 0; nodes != NULL && i < count; i++) {
        int rc = nodes[i].error.status == HF_OK ? list_node(t, &nodes[i], queue)
                                                : tell_missing(t, &nodes[i]);

        code = code == TOOL_DONE ? rc : code;
    }
    free(nodes);
    return code;
}

/* "2.37" */
static bool read_id(const char *word, uint64_t *node, uint64_t *number)
{
    char text[48];
    char *dot;
    int64_t a;
    int64_t b;

    (void)snprintf(text, sizeof text, "%s", word);
    dot = strchr(text, '.');
    if (dot == NULL) {
        return false;
    }
    *dot = '\0';
    if (!unit_read_number(text, 1, INT64_MAX, &a) ||
        !unit_read_number(dot + 1, 1, INT64_MAX, &b)) {
        return false;
    }
    *node = (uint64_t)a;
    *number = (uint64_t)b;
    return true;
}

int tool_connection_close(struct tool *t)
{
    const struct hf_node *node = NULL;
    struct hf_node *nodes;
    struct hf_error error;
    uint64_t id;
    uint64_t number;
    size_t count = 0;
    int code = TOOL_DONE;

    if (!read_id(t->words[0], &id, &number)) {
        return tool_usage(t,
                          "'%s' is not a connection ID such as 2.37 (the first "
                          "column of 'connection list')",
                          t->words[0]);
    }
    nodes = ask_nodes(t, &count, &code);
    if (nodes == NULL) {
        return code;
    }
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].node == id && nodes[i].error.status == HF_OK) {
            node = &nodes[i];
        }
    }
    if (node == NULL) {
        char why[60];

        (void)snprintf(why, sizeof why,
                       "node %" PRIu64 " is unknown or does not "
                       "respond",
                       id);
        code = tool_failed(t, why, "check 'holdfast cluster status'");
    } else if (hf_connection_close(tool_client(t), node->address, number, &error) !=
               HF_OK) {
        code = tool_refused(t, t->words[0], &error);
    } else if (t->json) {
        tool_print(
            json_pack("{s:s, s:s}", "connection", t->words[0], "done", "closed"));
    } else {
        printf("%s closed\n", t->words[0]);
    }
    free(nodes);
    return code;
}
