/* match.c: see match.h. */
#include "raftlog/machine/routing/match.h"

#include "proto/tag_filter.h"

/* Compiling and running so much of an expression takes about as long as making a copy. */
#define WHERE_BYTES_PER_RECORD 1024U

void match_init(struct match *match, const struct op_send_entry *entry)
{
    match->entry = entry;
    match->is_read = false;
}

static void read_message(struct match *match)
{
    struct pack_reader r;
    struct pack_scalar value;
    struct slice name;
    uint32_t count = 0;

    match->is_read = true;
    where_message_init(&match->message, match->entry->tag,
                       where_join_keys(match->entry->keys, match->keys));
    pack_reader_init(&r, match->entry->attributes);
    if (match->entry->attributes.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return;
    }
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        where_message_add(&match->message, name, &value);
    }
}

bool match_wants(struct match *match, const struct topic_subscription *sub)
{
    /* An open filter is stored as a star. */
    bool any_tag = sub->filter.len == 1 && sub->filter.data[0] == '*';

    if (!any_tag && !filter_takes(sub->filter, match->entry->tag)) {
        return false;
    }
    if (sub->compiled == NULL) {
        return true;
    }
    if (!match->is_read) {
        read_message(match);
    }
    return where_evaluate(sub->compiled, &match->message) == WHERE_TRUE;
}

uint32_t match_records(const struct topic_subscription *sub)
{
    /* Even a short expression can search LIMIT_WHERE_SEARCHED bytes. */
    return sub->where.data == NULL ? 1 : 2 + sub->where.len / WHERE_BYTES_PER_RECORD;
}
