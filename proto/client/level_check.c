/* level_check.c: see level_check.h. The bytes are the client's own, but a gateway passes on maps
 * that it has not read. The walk stops at anything malformed, which the node then rejects. */
#include "proto/client/level_check.h"

#include "proto/pack.h"
#include "proto/status.h"

static const struct level_rule *find_in(struct slice value,
                                        const struct level_rule *table, uint32_t level);

static const struct level_rule *rule_for(const struct level_rule *table,
                                         const struct pack_scalar *key)
{
    for (const struct level_rule *rule = table; rule->name != NULL; rule++) {
        if (rule->key != 0 ? key->type == PACK_INT && key->number.value == rule->key
                           : key->type != PACK_INT &&
                                 slice_equal(key->bytes, slice_text(rule->name))) {
            return rule;
        }
    }
    return NULL;
}

/* Reads a key and its value. The encoder has left out the fields that are absent or false. */
static const struct level_rule *
find_in_pair(struct pack_reader *reader, const struct level_rule *table, uint32_t level)
{
    struct pack_scalar key = {0};
    const struct level_rule *rule =
        pack_read_scalar(reader, &key) == HF_OK ? rule_for(table, &key) : NULL;
    struct slice value;

    if (rule != NULL && rule->level > level) {
        return rule;
    }
    if (table == level_tables[0] && (rule == NULL || rule->highest <= level)) {
        return NULL; /* Nothing follows the fields of a request, so they need not be skipped. */
    }
    if (pack_read_raw(reader, &value) != HF_OK || rule == NULL ||
        rule->highest <= level) {
        return NULL;
    }
    return find_in(value, level_tables[rule->table], level);
}

/* `value` is a map, or an array of maps. The recursion follows the tables, never the input. */
static const struct level_rule *find_in(struct slice value,
                                        const struct level_rule *table, uint32_t level)
{
    const struct level_rule *found = NULL;
    struct pack_reader reader;
    enum pack_type type;
    uint32_t maps = 1;
    uint32_t pairs;

    pack_reader_init(&reader, value);
    if (pack_peek(&reader, &type) != HF_OK ||
        (type == PACK_ARRAY && pack_read_array(&reader, &maps) != HF_OK)) {
        return NULL;
    }
    for (; found == NULL && maps > 0 && pack_read_map(&reader, &pairs) == HF_OK;
         maps--) {
        for (; found == NULL && pairs > 0; pairs--) {
            found = find_in_pair(&reader, table, level);
        }
        pack_leave(&reader);
    }
    return found;
}

const struct level_rule *level_find_excess(struct slice request, uint32_t level)
{
    struct pack_reader reader;
    uint32_t parts;

    if (level >= level_needed) {
        return NULL;
    }
    /* Behind the request's id, the operation and its fields are a key and a value. */
    pack_reader_init(&reader, request);
    if (pack_read_array(&reader, &parts) != HF_OK || pack_skip(&reader) != HF_OK) {
        return NULL;
    }
    return find_in_pair(&reader, level_tables[0], level);
}
