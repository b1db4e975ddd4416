/* tool_tx.c: a transaction, given as one item per line (tool_item.h), or as the JSON document
 * that POST /v1/tx takes: {"items": [...]}.
 *
 * The JSON stays in memory until it is done: the items point into it. */
#include "broker/base/text_input.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_item.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define INPUT_MAX (16u << 20)

struct tx {
    struct tool *t;
    struct arena arena;
    struct item_reader reader;
    json_t *objects[HF_BATCH_MAX];
    struct hf_tx_item items[HF_BATCH_MAX];
    struct hf_part_of part_of[HF_BATCH_MAX];
    struct hf_tx_result results[HF_BATCH_MAX];
    size_t count;
};

/* ---- the input ---- */

/* Takes `value`; NULL: it could not be parsed, as `why` says. */
static int add_item(struct tx *x, const char *unit, size_t number, json_t *value,
                    const char *why)
{
    const size_t at = x->count;

    if (!json_is_object(value)) {
        why = value != NULL ? "found another JSON type" : why;
        json_decref(value);
        return tool_usage(x->t, "%s %zu is not a JSON object: %s", unit, number, why);
    }
    if (x->count == HF_BATCH_MAX) {
        json_decref(value);
        return tool_usage(x->t, "too many items (at most %d)", HF_BATCH_MAX);
    }
    (void)snprintf(x->reader.place, sizeof x->reader.place, "%s %zu", unit, number);
    x->count++;
    x->objects[at] = value;
    return tool_item_read(&x->reader, value, &x->items[at], &x->part_of[at]) ? TOOL_DONE
                                                                             : TOOL_USAGE;
}

static int read_document(struct tx *x, json_t *document)
{
    const json_t *items = json_object_get(document, "items");
    int rc = TOOL_DONE;
    const char *name;
    json_t *value;

    json_object_foreach(document, name, value)
    {
        if (strcmp(name, "items") != 0 && !json_is_null(value)) {
            return tool_usage(x->t, "\"%.200s\" is not a known field: the document "
                                    "may contain only \"items\"", name);
        }
    }
    if (!json_is_array(items)) {
        return tool_usage(x->t, "\"items\" is not a list");
    }
    for (size_t i = 0; rc == TOOL_DONE && i < json_array_size(items); i++) {
        rc = add_item(x, "item", i + 1, json_incref(json_array_get(items, i)), "");
    }
    return rc;
}

/* `text` has a line feed after each line. */
static int read_lines(struct tx *x, const char *text, size_t len)
{
    const char *end = text + len;
    int rc = TOOL_DONE;

    for (size_t number = 1; rc == TOOL_DONE && text < end; number++) {
        const char *next = (const char *)memchr(text, '\n', (size_t)(end - text)) + 1;
        json_error_t why;

        if (text + strspn(text, " \t\r") + 1 < next) {
            json_t *value = json_loadb(text, (size_t)(next - text), JSON_ALLOW_NUL, &why);

            rc = add_item(x, "line", number, value, why.text);
        }
        text = next;
    }
    return rc;
}

/* Does it begin as a document does, or as an object that spans lines? */
static bool is_meant_as_document(const char *text)
{
    text += strspn(text, " \t\r\n");
    if (*text++ != '{') {
        return false;
    }
    text += strspn(text, " \t\r");
    return *text == '\n' || strncmp(text, "\"items\"", strlen("\"items\"")) == 0;
}

static int read_text(struct tx *x, const char *text, size_t len)
{
    json_error_t why;
    json_t *whole = json_loadb(text, len, JSON_ALLOW_NUL, &why);
    int rc;

    if (json_object_get(whole, "items") != NULL) {
        rc = read_document(x, whole);
    } else if (!is_meant_as_document(text)) {
        rc = read_lines(x, text, len);
    } else if (whole != NULL) {
        rc = add_item(x, "item", 1, json_incref(whole), "");
    } else {
        rc = tool_usage(x->t,
                        "line %d is not JSON: %s: use {\"items\": [...]}, or one "
                        "item per line",
                        why.line, why.text);
    }
    json_decref(whole);
    return rc;
}

/* The lines are joined again, so that either form has plain line ends and no marks. */
static int read_input(struct tx *x, FILE *in)
{
    struct text_file file = {.data = NULL};
    char *text = NULL;
    size_t used = 0;
    const char *line;
    size_t len;
    int rc;

    if (text_file_read(&file, in, INPUT_MAX)) {
        text = calloc(1, file.len + 2);
    }
    while (text != NULL && (line = text_file_line(&file, &len)) != NULL) {
        memcpy(text + used, line, len);
        used += len;
        text[used++] = '\n';
    }
    if (file.input.why != NULL) {
        rc = tool_usage(x->t, "%s: %s", file.input.why, file.input.remedy);
    } else if (text == NULL) {
        rc = tool_failed(x->t, "out of memory", "free some memory and try again");
    } else {
        rc = read_text(x, text, used);
    }
    text_file_done(&file);
    free(text);
    return rc;
}

/* ---- the outcome ---- */

static void print_json(const struct hf_tx_item *item, const struct hf_tx_result *r)
{
    json_t *object = json_pack("{s:s, s:s, s:s}", "do", tool_item_kind(item->kind), "queue",
                               item->queue, "state", format_state(r->state));
    char id[HF_ID_TEXT];

    if (item->kind == HF_TX_SEND || item->kind == HF_TX_CANCEL) {
        hf_id_format(r->id, id);
        json_object_set_new(object, "id", json_string(id));
    }
    if (item->kind == HF_TX_SEND) {
        json_object_set_new(object, "due_at", json_integer(r->due_ms));
        json_object_set_new(object, "duplicate", json_boolean(r->duplicate));
        json_object_set_new(object, "replaced", json_boolean(r->replaced));
    } else if (item->kind == HF_TX_CANCEL) {
        json_object_set_new(object, "state_before",
                            json_string(format_state(r->state_before)));
        json_object_set_new(object, "messages", json_integer((json_int_t)r->count));
        if (item->key.data != NULL) {
            json_object_set_new(object, "skipped", json_integer(r->left));
        }
    } else {
        json_object_set_new(object, "late", json_boolean(r->late));
        json_object_set_new(object, "already", json_boolean(r->already));
        json_object_set_new(object, "next_visible_at",
                            json_integer(r->next_visible_at));
    }
    tool_print(object);
}

static void print_result(const struct hf_tx_item *item, const struct hf_tx_result *r)
{
    char id[HF_ID_TEXT];

    hf_id_format(r->id, id);
    if (item->kind == HF_TX_SEND) {
        printf("send %s: %s %s%s\n", item->queue, id, format_state(r->state),
               r->replaced    ? " (replaces what was sent before)"
               : r->duplicate ? " (was sent before)"
                              : "");
    } else if (item->kind == HF_TX_CANCEL) {
        printf("cancel %s: %" PRIu64 " removed", item->queue, r->count);
        if (r->left > 0) {
            printf(", %u left", r->left);
        }
        printf("\n");
    } else {
        printf("%s %s: %s%s\n", tool_item_kind(item->kind), item->queue, format_state(r->state),
               r->already ? ", had been already"
               : r->late  ? ", after the deadline"
                          : "");
    }
}

static int run(struct tx *x)
{
    struct tool *t = x->t;
    struct hf_client *client;
    struct hf_error error;
    char subject[300];

    if (x->count == 0) {
        return tool_usage(t, "the input has no items");
    }
    tool_name_session(t);
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_tx_parts(client, x->items, x->part_of, x->count, x->results, &error) != HF_OK) {
        if (!error.has_item || error.item >= x->count) {
            return tool_refused(t, NULL, &error);
        }
        (void)snprintf(subject, sizeof subject, "item %zu (%s %s), nothing was "
                                                "applied",
                       error.item + 1, tool_item_kind(x->items[error.item].kind),
                       x->items[error.item].queue);
        return tool_refused(t, subject, &error);
    }
    for (size_t i = 0; i < x->count; i++) {
        if (t->json) {
            print_json(&x->items[i], &x->results[i]);
        } else {
            print_result(&x->items[i], &x->results[i]);
        }
    }
    return TOOL_DONE;
}

int tool_tx(struct tool *t)
{
    const char *path = t->word_count > 0 ? t->words[0] : "-";
    FILE *in = strcmp(path, "-") == 0 ? stdin : fopen(path, "r");
    struct tx *x = calloc(1, sizeof *x);
    int rc;

    if (in == NULL) {
        char why[1024];

        (void)snprintf(why, sizeof why, "%.900s: %s", path, strerror(errno));
        rc = tool_failed(t, why, "check the path and its permissions");
    } else if (x == NULL) {
        rc = tool_failed(t, "out of memory", "free some memory and try again");
    } else {
        x->t = t;
        x->reader = (struct item_reader){.tool = t, .arena = &x->arena};
        arena_init(&x->arena, 4 * INPUT_MAX);
        rc = read_input(x, in);
        if (rc == TOOL_DONE) {
            rc = run(x);
        }
        arena_done(&x->arena);
    }
    for (size_t i = 0; x != NULL && i < x->count; i++) {
        json_decref(x->objects[i]);
    }
    free(x);
    if (in != NULL && in != stdin) {
        fclose(in);
    }
    return rc;
}
