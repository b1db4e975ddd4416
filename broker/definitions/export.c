/* export.c: write a file of definitions. The same cluster always gives the same bytes:
 * objects are sorted by name, and defaults, counts and times of creation are left out. */
#include "broker/definitions/definitions.h"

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

char *definitions_export(struct definitions *d, size_t flags)
{
    json_t *root;
    char *text;

    if (!remote_fetch(d)) {
        return NULL;
    }
    root = export_all(d);
    if (d->arena.failed) {
        definitions_problem(d, NULL, NULL, "out of memory");
    }
    if (json_array_size(d->problems) > 0) {
        return NULL;
    }
    text = json_dumps(root, flags);
    if (text == NULL) {
        definitions_problem(d, NULL, NULL,
                            "a label, filter or key is not UTF-8: change it");
    }
    return text;
}
