/* policy.c: see policy.h. */
#include "raftlog/machine/policy.h"

#include "proto/bytes.h"
#include "proto/pack.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/refuse.h"

#define HEAD_BYTES 5u

static bool begins_with(struct slice name, struct slice prefix)
{
    return name.len >= prefix.len && memcmp(name.data, prefix.data, prefix.len) == 0;
}

bool policy_is_sound(struct slice value)
{
    return value.len > HEAD_BYTES && value.data[0] == 1;
}

/* The first policy when `p` is zeroed, else the next one. Borrows from the store. */
static bool next_policy(struct machine *m, struct op_policy_info *p)
{
    const uint8_t tag = POLICY_TAG;
    struct slice key;
    struct slice value;
    bool more = p->prefix.data == NULL
                    ? store_seek(m->store, TREE_META, slice_of(&tag, 1), &key, &value)
                    : store_next(m->store, TREE_META, &key, &value);

    if (!more || key.data[0] != tag) {
        return false;
    }
    if (!policy_is_sound(value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    p->prefix = slice_of(key.data + 1, key.len - 1);
    p->queues_max = bytes_get_u32(value.data + 1);
    p->attributes = slice_of(value.data + HEAD_BYTES, value.len - HEAD_BYTES);
    return true;
}

/* ---- new queues ---- */

bool policy_covers(struct machine *m, struct slice name)
{
    for (struct op_policy_info p = {0}; next_policy(m, &p);) {
        if (begins_with(name, p.prefix)) {
            return true;
        }
    }
    return false;
}

/* Reads at most as many names as the limit allows. */
static bool is_full(struct machine *m, const struct op_policy_info *p)
{
    struct slice from =
        p->prefix.len > 0 ? p->prefix : slice_text("\1"); /* the sentinel is 0 */
    struct slice key;
    struct slice value;
    uint32_t count = 0;
    bool more = p->queues_max > 0 && p->queues_max <= m->queues.count &&
                store_seek(m->store, TREE_QNAME, from, &key, &value);

    while (more && begins_with(key, p->prefix)) {
        if (++count == p->queues_max) {
            return true;
        }
        more = store_next(m->store, TREE_QNAME, &key, &value);
    }
    return false;
}

/* A deleted dead-letter queue must not keep itself from being made again, nor programs from
 * making queues: their messages are parked. But expired ones would be deleted. */
static bool goes_without_dead_letters(struct machine *m, struct slice name,
                                      const struct queue_config *config)
{
    struct slice dead = queue_config_text(config, QUEUE_dead_letter);

    return config->value[QUEUE_dead_letter] > 0 &&
           queue_find(&m->queues, dead) == NULL &&
           (config->value[QUEUE_on_expire] != EXPIRE_DEAD_LETTERS ||
            slice_equal(dead, name));
}

int policy_admit(struct machine *m, struct slice name, struct queue_config *config,
                 struct op_error *error)
{
    const struct queue_config unset = *config;

    for (struct op_policy_info p = {0}; next_policy(m, &p);) {
        if (!begins_with(name, p.prefix)) {
            continue;
        }
        if (queue_config_parse(p.attributes, &unset, &m->arena, config, error) !=
            HF_OK) {
            return error->status;
        }
        if (is_full(m, &p)) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                          "the policy for %.*s* allows %u queues: delete some",
                          (int)p.prefix.len, (const char *)name.data, p.queues_max);
        }
    }
    if (goes_without_dead_letters(m, name, config)) {
        (void)queue_config_set_text(config, QUEUE_dead_letter,
                                    slice_text("")); /* it fits */
    }
    return HF_OK;
}

/* ---- set and list ---- */

static bool removes(const struct op_policy_set *op)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, op->attributes);
    return op->queues_max == 0 && pack_read_map(&r, &count) == HF_OK && count == 0;
}

int check_policy_set(struct machine *m, const struct op_policy_set *op,
                     struct op_error *error)
{
    struct queue_config config;
    uint32_t others = 0;

    for (struct op_policy_info p = {0}; next_policy(m, &p);) {
        others += !slice_equal(p.prefix, op->prefix);
    }
    if (others >= LIMIT_POLICIES && !removes(op)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "prefix",
                      "there are %u policies already: remove some", others);
    }
    queue_config_defaults(&config, m->level);
    if (queue_config_parse(op->attributes, &config, &m->arena, &config, error) !=
        HF_OK) {
        return error->status;
    }
    return dead_letter_check(m, slice_text("*"), &config, error);
}

void apply_policy_set(struct machine *m, const struct apply *a)
{
    const struct op_policy_set *op = &a->request->policy_set;
    uint8_t room[1 + LIMIT_QUEUE_NAME] = {POLICY_TAG};
    struct slice key = slice_of(room, 1 + op->prefix.len);
    uint8_t *value;

    if (check_policy_set(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (op->prefix.len > 0) {
        memcpy(room + 1, op->prefix.data, op->prefix.len);
    }
    if (removes(op)) {
        (void)store_delete(m->store, TREE_META, key); /* a repeat finds none */
        return;
    }
    value = arena_get(&m->arena, HEAD_BYTES + op->attributes.len);
    if (value == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return;
    }
    value[0] = 1;
    bytes_put_u32(value + 1, op->queues_max);
    memcpy(value + HEAD_BYTES, op->attributes.data, op->attributes.len);
    store_put(m->store, TREE_META, key,
              slice_of(value, HEAD_BYTES + op->attributes.len));
}

void machine_policy_list(struct machine *m, struct arena *arena, struct op_reply *reply)
{
    struct op_policy_list_reply *list = &reply->policy_list;
    struct op_policy_info p = {0};
    bool fits;

    list->policies = arena_get(arena, LIMIT_POLICIES * sizeof *list->policies);
    fits = list->policies != NULL;
    while (fits && list->count < LIMIT_POLICIES && next_policy(m, &p)) {
        struct op_policy_info *own = &list->policies[list->count++];

        *own = p;
        own->prefix.data = arena_copy(arena, p.prefix.data, p.prefix.len);
        own->attributes.data = arena_copy(arena, p.attributes.data, p.attributes.len);
        fits = own->prefix.data != NULL && own->attributes.data != NULL;
    }
    if (!fits) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
