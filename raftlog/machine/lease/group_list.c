/* group_list.c: QUEUE_GROUPS: the counts of one group, or of those with the largest backlogs.
 *
 * No index orders the groups by size, because every message would pay for it. A request reads at
 * most GROUPS_LISTED records, in the order of their names, and returns the largest of those. The
 * cursor is the name of the next group. */
#include "proto/bytes.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/tenant.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>
#include <sys/param.h>

struct listing {
    struct machine *m;
    const struct queue *q;
    int64_t now_ms;
    struct arena *arena;
    struct op_queue_groups_reply *out;
};

static struct slice keep(const struct listing *l, struct slice text)
{
    return slice_of(arena_copy(l->arena, text.data, text.len), text.len);
}

static void add_figures(const struct listing *l, const struct group *g,
                        struct op_group_info *info)
{
    const int64_t until_ms = group_rate_waits_until(l->m, l->q, group_name(g));
    const int64_t paused_ms = group_rate_paused_until(l->m, l->q, group_name(g));
    struct slot first;

    info->ready += g->ready;
    info->leased += g->leased;
    info->retrying += g->waiting;
    info->parked += g->parked;
    info->rate_limited_until =
        MAX(info->rate_limited_until, paused_ms == 0 ? until_ms : 0);
    info->paused_until = MAX(info->paused_until, paused_ms);
    if (group_select_first_ready(l->m, l->q, g, &first)) {
        info->oldest_ready_ms =
            MAX(info->oldest_ready_ms, l->now_ms - first.position_ms);
    }
}

static void list_one(const struct listing *l, struct slice name)
{
    struct group_selection selection;

    group_select(l->m, l->q, name, &selection);
    for (uint32_t i = 0; i < selection.count; i++) {
        add_figures(l, &selection.groups[i], l->out->groups);
    }
    l->out->groups->group = keep(l, name);
    l->out->groups->paused_until = group_rate_paused_until(l->m, l->q, name);
    l->out->count = selection.count > 0 || l->out->groups->paused_until != 0;
}

/* ---- the largest ---- */

/* The largest backlog comes first, and then the order is that of the names. */
static int compare(const void *left, const void *right)
{
    const struct group *a = left;
    const struct group *b = right;
    const uint64_t backlog_a = (uint64_t)a->ready + a->waiting;
    const uint64_t backlog_b = (uint64_t)b->ready + b->waiting;

    if (backlog_a != backlog_b) {
        return backlog_a > backlog_b ? -1 : 1;
    }
    return slice_compare(group_name(a), group_name(b));
}

/* Sort the groups, and return how many of them stay. */
static uint32_t keep_largest(struct group *groups, uint32_t count, uint32_t limit)
{
    qsort(groups, count, sizeof *groups, compare);
    return MIN(count, limit);
}

/* `found` has room for twice the limit, so that it must be sorted only now and then. */
static uint32_t find_largest(const struct listing *l, const struct op_queue_groups *op,
                             struct group *found)
{
    uint8_t from[GROUP_KEY_MAX];
    uint32_t count = 0;
    struct slice key;
    struct slice value;
    bool more;

    bytes_put_u32(from, l->q->number);
    if (op->cursor.len > 0) {
        memcpy(from + 4, op->cursor.data, op->cursor.len);
    }
    more = store_seek(l->m->store, TREE_GROUP, slice_of(from, 4 + op->cursor.len), &key,
                      &value);
    for (uint32_t seen = 0; more && bytes_get_u32(key.data) == l->q->number; seen++) {
        if (STEP_REACHED(GROUPS_LISTED, seen)) {
            l->out->cursor = keep(l, slice_of(key.data + 4, key.len - 4));
            break;
        }
        if (count == 2 * op->limit) {
            count = keep_largest(found, count, op->limit);
        }
        if (key.len <= GROUP_KEY_MAX && group_decode(l->q, value, &found[count])) {
            memcpy(found[count].key, key.data, key.len);
            found[count++].key_len = key.len;
        }
        more = store_next(l->m->store, TREE_GROUP, &key, &value);
    }
    return keep_largest(found, count, op->limit);
}

static void list_largest(const struct listing *l, const struct op_queue_groups *op)
{
    struct group *found = arena_get(l->arena, 2 * (size_t)op->limit * sizeof *found);

    l->out->count = found != NULL ? find_largest(l, op, found) : 0;
    for (uint32_t i = 0; i < l->out->count; i++) {
        const struct slice name = group_name(&found[i]);
        const bool is_tenant = group_select_is_tenant(l->m, l->q, &found[i]);
        uint8_t room[LIMIT_GROUP];

        l->out->groups[i].group =
            keep(l, is_tenant ? tenant_convert_name(name, room) : name);
        add_figures(l, &found[i], &l->out->groups[i]);
    }
}

void machine_queue_groups(struct machine *m, const struct op_queue_groups *op,
                          int64_t now_ms, struct arena *arena, struct op_reply *reply)
{
    const struct listing l = {m, queue_find(&m->queues, op->queue), now_ms, arena,
                              &reply->queue_groups};

    if (l.q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (op->cursor.len > LIMIT_GROUP) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not from a list of groups");
        return;
    }
    l.out->total = l.q->groups;
    l.out->groups = arena_get(arena, op->limit * sizeof *l.out->groups);
    if (l.out->groups != NULL && op->group.len > 0) {
        list_one(&l, op->group);
    } else if (l.out->groups != NULL) {
        list_largest(&l, op);
    }
    if (arena->failed) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
