/* match.c: see match.h. */
#include "raftlog/machine/routing/match.h"

#include "proto/tag_filter.h"

/* Compiling this much of an expression takes about as long as the change of one message. */
#define WHERE_BYTES_PER_RECORD 256U
/* A tag filter is cheap, but a publish reads it again for each message. */
#define FILTER_BYTES_PER_RECORD 512U
#define FILTER_BYTES_PER_WORK   4U

void match_init(struct match *match, const struct op_send_entry *entry)
{
    match->entry = entry;
    match->is_read = false;
    match->indexes = NULL;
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
    if (match->indexes != NULL) {
        arena_reset(match->indexes);
        match->message.indexes = match->indexes;
    }
    pack_reader_init(&r, match->entry->attributes);
    if (match->entry->attributes.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return;
    }
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        where_message_add(&match->message, name, &value);
    }
}

bool match_wants(struct match *match, const struct topic_subscription *sub,
                 uint64_t *work)
{
    /* A filter that accepts every tag is stored as "*". */
    bool any_tag = sub->filter.len == 1 && sub->filter.data[0] == '*';
    enum where_result result;

    *work += sub->filter.len / FILTER_BYTES_PER_WORK;
    if (!any_tag && !filter_takes(sub->filter, match->entry->tag)) {
        return false;
    }
    if (sub->compiled == NULL) {
        return true;
    }
    if (!match->is_read) {
        read_message(match);
    }
    match->message.work = 0;
    result = where_evaluate(sub->compiled, &match->message);
    *work += match->message.work;
    return result == WHERE_TRUE;
}

uint32_t match_compile_records(const struct topic_subscription *sub)
{
    return sub->where.len / WHERE_BYTES_PER_RECORD;
}

uint32_t match_records(const struct topic_subscription *sub)
{
    /* Even a short expression can search LIMIT_WHERE_SEARCHED bytes. */
    return 1 + sub->filter.len / FILTER_BYTES_PER_RECORD +
           (sub->where.data != NULL ? 1 + match_compile_records(sub) : 0);
}
