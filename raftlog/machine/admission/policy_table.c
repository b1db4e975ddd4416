/* policy_table.c: see policy_table.h. */
#include "raftlog/machine/admission/policy_table.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/slice_ops.h"
#include "raftlog/rules/policy_order.h"

#include <stdlib.h>

#define HEAD_BYTES    6U
#define BUDGET_BYTES  8U /* They follow the head in version 2. */
#define KEY_BYTES_MAX (2U + LIMIT_PATTERN)

_Static_assert(KEY_BYTES_MAX <= STORE_KEY_MAX, "a pattern is part of a key");

static uint32_t attributes_at(uint8_t version)
{
    return HEAD_BYTES + (version == 2 ? BUDGET_BYTES : 0);
}

bool policy_is_sound(struct slice key, struct slice value)
{
    return value.len > HEAD_BYTES && (value.data[0] == 1 || value.data[0] == 2) &&
           value.len > attributes_at(value.data[0]) && key.len > 2 &&
           key.len <= KEY_BYTES_MAX && key.data[1] <= 1 &&
           pattern_is_valid(slice_of(key.data + 2, key.len - 2));
}

static struct slice key_of(uint8_t key[KEY_BYTES_MAX], struct slice pattern,
                           bool override)
{
    key[0] = POLICY_TAG;
    key[1] = override;
    memcpy(key + 2, pattern.data, pattern.len);
    return slice_of(key, 2 + pattern.len);
}

static uint32_t count_queues(struct store *s, const struct policy *p)
{
    const struct slice stem = pattern_stem(p->info.pattern);
    /* Without a stem, the search begins just after the tree's sentinel, whose key is 0. */
    const struct slice first = stem.len > 0 ? stem : slice_text("\1");
    uint32_t count = 0;
    struct slice name;
    struct slice value;

    for (bool more = store_seek(s, TREE_QNAME, first, &name, &value);
         more && slice_starts_with(name, stem);
         more = store_next(s, TREE_QNAME, &name, &value)) {
        count += pattern_run(&p->automaton, name);
    }
    return count;
}

/* Copies `info`. Returns NULL if there is no memory. The caller counts its queues. */
static struct policy *add(struct policy_table *t, const struct op_policy_info *info)
{
    struct policy *p;
    uint32_t at = t->count;

    CHECK(t->count < LIMIT_POLICIES);
    if (t->items == NULL) {
        t->items = calloc(LIMIT_POLICIES, sizeof(struct policy *));
    }
    p = t->items != NULL
            ? calloc(1, sizeof *p + info->pattern.len + info->attributes.len)
            : NULL;
    if (p == NULL) {
        return NULL;
    }
    p->info = *info;
    p->info.pattern.data = memcpy(p->bytes, info->pattern.data, info->pattern.len);
    p->info.attributes.data = memcpy(p->bytes + info->pattern.len,
                                     info->attributes.data, info->attributes.len);
    pattern_compile(info->pattern, &p->automaton);
    for (; at > 0 && policy_by_strength(&t->items[at - 1]->info, info) > 0; at--) {
        t->items[at] = t->items[at - 1];
    }
    t->items[at] = p;
    t->count++;
    return p;
}

/* Frees `p`. */
static void drop(struct policy_table *t, struct policy *p)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < t->count; i++) {
        if (t->items[i] != p) {
            t->items[kept++] = t->items[i];
        }
    }
    t->count = kept;
    free(p);
}

int policy_table_load(struct policy_table *t, struct store *s)
{
    const uint8_t tag = POLICY_TAG;
    struct slice key;
    struct slice value;

    for (bool more = store_seek(s, TREE_META, slice_of(&tag, 1), &key, &value);
         more && key.data[0] == tag; more = store_next(s, TREE_META, &key, &value)) {
        struct op_policy_info info = {0};
        struct policy *p;

        if (!policy_is_sound(key, value) || t->count == LIMIT_POLICIES) {
            return HF_E_CORRUPT;
        }
        info.override = key.data[1] != 0;
        info.pattern = slice_of(key.data + 2, key.len - 2);
        info.queues_max = bytes_get_u32(value.data + 1);
        info.priority = value.data[5];
        info.max_total_bytes =
            value.data[0] == 2 ? bytes_get_u64(value.data + HEAD_BYTES) : 0;
        info.attributes = slice_of(value.data + attributes_at(value.data[0]),
                                   value.len - attributes_at(value.data[0]));
        p = add(t, &info);
        if (p == NULL) {
            return HF_E_MEMORY_LOW;
        }
        p->queues = info.queues_max > 0 ? count_queues(s, p) : 0;
    }
    return store_status(s);
}

void policy_table_done(struct policy_table *t)
{
    for (uint32_t i = 0; i < t->count; i++) {
        free(t->items[i]);
    }
    free(t->items);
    *t = (struct policy_table){0};
}

struct policy *policy_table_find(const struct policy_table *t, struct slice pattern,
                                 bool override)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->items[i]->info.override == override &&
            slice_equal(t->items[i]->info.pattern, pattern)) {
            return t->items[i];
        }
    }
    return NULL;
}

void policy_table_put(struct policy_table *t, struct store *s,
                      const struct op_policy_info *info)
{
    struct policy *old = policy_table_find(t, info->pattern, info->override);
    const bool is_counted = old != NULL && old->info.queues_max > 0;
    const uint8_t version = info->max_total_bytes > 0 ? 2 : 1;
    const uint32_t queues = is_counted ? old->queues : 0;
    uint8_t key[KEY_BYTES_MAX];
    struct policy *p;
    uint8_t *value;

    drop(t, old);
    p = add(t, info);
    if (p == NULL) {
        store_fail(s, HF_E_MEMORY_LOW);
        return;
    }
    if (info->queues_max > 0) {
        p->queues = is_counted ? queues : count_queues(s, p);
    }
    value = store_put_space(s, TREE_META, key_of(key, info->pattern, info->override),
                            attributes_at(version) + info->attributes.len, false);
    if (value != NULL) {
        value[0] = version;
        bytes_put_u32(value + 1, info->queues_max);
        value[5] = (uint8_t)info->priority;
        if (version == 2) {
            bytes_put_u64(value + HEAD_BYTES, info->max_total_bytes);
        }
        memcpy(value + attributes_at(version), info->attributes.data,
               info->attributes.len);
    }
}

void policy_table_remove(struct policy_table *t, struct store *s, struct slice pattern,
                         bool override)
{
    uint8_t key[KEY_BYTES_MAX];

    drop(t, policy_table_find(t, pattern, override));
    (void)store_delete(s, TREE_META, key_of(key, pattern, override));
}

void policy_table_count_queue(struct policy_table *t, struct slice name, int change)
{
    for (uint32_t i = 0; i < t->count; i++) {
        struct policy *p = t->items[i];

        if (p->info.queues_max > 0 && pattern_run(&p->automaton, name)) {
            p->queues += (uint32_t)change;
        }
    }
}

bool policy_table_counts_hold(const struct policy_table *t, struct store *s)
{
    for (uint32_t i = 0; i < t->count; i++) {
        const struct policy *p = t->items[i];

        if (p->info.queues_max > 0 && p->queues != count_queues(s, p)) {
            return false;
        }
    }
    return true;
}
