/* tool_export.c: `holdfast export`. The same cluster always gives the same bytes: objects
 * are sorted by name, and defaults, counts and times of creation are left out. */
#include "broker/definitions/definitions.h"
#include "broker/tool/tool_commands.h"

#include <stdlib.h>
#include <string.h>

/* d->want receives what is exported. */
static void export_kind(struct definitions *d, enum kind_number k, json_t *root)
{
    const struct kind *kind = kinds[k];
    json_t *sorted = definitions_keep(d, definitions_sorted(d->have[k]));
    const char *id;
    json_t *value;

    json_object_foreach(sorted, id, value)
    {
        json_t *written = kind->write != NULL ? kind->write(d, id, value) : value;
        json_t *holder = kind->parent == NULL
                             ? root
                             : json_object_get(d->want[kind_number(kind->parent)],
                                               object_of(d, k, id).parent);

        if (written == NULL || holder == NULL) {
            continue;
        }
        if (json_object_get(holder, kind->section) == NULL) {
            json_object_set_new(holder, kind->section, json_array());
        }
        json_array_append(json_object_get(holder, kind->section), written);
        json_object_set_nocheck(d->want[k], id, written);
    }
}

/* Every section is written, even if it is empty, so that --prune covers it. */
static json_t *export_all(struct definitions *d)
{
    json_t *root = definitions_keep(
        d, json_pack("{s:i, s:s*}", DEFINITIONS_FORMAT_KEY, DEFINITIONS_FORMAT,
                     "prefix", d->prefix[0] != '\0' ? d->prefix : NULL));

    for (enum kind_number k = 0; k < KINDS; k++) {
        if (kinds[k]->parent == NULL) {
            json_object_set_new(root, kinds[k]->section, json_array());
        }
        export_kind(d, k, root);
    }
    return root;
}

static int print(struct definitions *d, json_t *root)
{
    json_t *problem = json_array_get(json_array_get(d->problems, 0), 1);
    char *text;

    if (problem != NULL || d->arena.failed) {
        return tool_failed(d->tool, "the cluster cannot be exported",
                           problem != NULL ? json_string_value(problem)
                                           : "out of memory");
    }
    text = json_dumps(root, d->tool->json ? JSON_COMPACT : JSON_INDENT(2));
    if (text == NULL) {
        return tool_failed(d->tool, "a label, filter or key is not UTF-8", "change it");
    }
    for (char *line = strtok(text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        format_json_text(stdout, line);
        putchar('\n');
    }
    free(text);
    return TOOL_DONE;
}

int tool_export(struct tool *t)
{
    struct definitions d;
    int rc;

    if (t->word_count > 0 && t->words[0][0] != '\0' &&
        !op_queue_name_valid(slice_text(t->words[0]))) {
        return tool_usage(t, "%s is not a name prefix such as shop/", t->words[0]);
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    definitions_init(&d, t);
    d.prefix = t->word_count > 0 ? t->words[0] : "";
    rc = remote_fetch(&d) ? print(&d, export_all(&d)) : tool_refused(t, NULL, &d.error);
    definitions_done(&d);
    return rc;
}
