/* policy_order.c: see policy_order.h. */
#include "raftlog/rules/policy_order.h"

#include "proto/pack.h"
#include "raftlog/rules/pattern.h"

static uint32_t strength(const struct op_policy_info *p)
{
    return (uint32_t)p->override << 24 | p->priority << 16 | p->pattern.len;
}

int policy_by_strength(const void *left, const void *right)
{
    const struct op_policy_info *a = left;
    const struct op_policy_info *b = right;

    return strength(a) != strength(b)
               ? (int)strength(a) - (int)strength(b)
               : memcmp(a->pattern.data, b->pattern.data, a->pattern.len);
}

bool policy_spares(struct slice attributes, struct slice name)
{
    struct pack_scalar value;
    struct pack_reader r;
    struct slice attribute;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    /* The attributes were validated when the policy was set. */
    (void)pack_read_map(&r, &count);
    while (count-- > 0 && pack_read_bytes(&r, &attribute) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        if (slice_equal(attribute, slice_text("dead_letter")) &&
            value.type != PACK_NIL && slice_equal(value.bytes, name)) {
            return true;
        }
    }
    return false;
}

bool policy_is_for(struct slice pattern, struct slice attributes, struct slice name)
{
    return pattern_fits(pattern, name) && !policy_spares(attributes, name);
}
