/* client_queue.c: the calls of holdfast.h about queues: create, set, show, list,
 * delete, purge, stats. */
#include "proto/client/client.h"

#include "proto/ensure_compare.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Labels are attributes whose names begin so. */
#define LABEL "label."

static bool is_label(const struct hf_attribute *a)
{
    return a->name.len > strlen(LABEL) && memcmp(a->name.data, LABEL, strlen(LABEL)) == 0;
}

/* Pack those that are labels, without the beginning of their names, or the others. */
static struct slice pack(struct op_buffer *out, const struct hf_attribute *attributes,
                         size_t count, bool labels)
{
    struct hf_attribute *some = calloc(count + 1, sizeof *some);
    struct slice packed = {NULL, 0};
    size_t n = 0;

    if (some == NULL) {
        out->failed = true;
        return packed;
    }
    for (size_t i = 0; i < count; i++) {
        if (is_label(&attributes[i]) == labels) {
            some[n] = attributes[i];
            if (labels) {
                some[n].name.data = (const char *)some[n].name.data + strlen(LABEL);
                some[n].name.len -= strlen(LABEL);
            }
            n++;
        }
    }
    if (n > 0 || (!labels && count > 0)) {
        packed = client_pack_attributes(out, some, n);
    }
    free(some);
    return packed;
}

/* What a QUEUE_CREATE does if the queue exists with other attributes. */
enum if_different { DIFFERENT_FAILS, DIFFERENT_STAYS, DIFFERENT_IS_SET };

static int with_attributes(struct hf_client *c, enum op_code op, enum if_different different,
                           const char *queue, const struct hf_attribute *attributes,
                           size_t count, unsigned flags, int *existed, struct hf_error *error)
{
    struct op_reply reply;
    struct client_call *call;
    struct slice packed;
    struct slice labels;
    int rc = client_call_about(op, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    /* Slices into the buffer must not move. */
    (void)op_buffer_reserve(&call->bytes,
                            2 * client_attributes_size(attributes, count) + 16);
    packed = pack(&call->bytes, attributes, count, false);
    labels = pack(&call->bytes, attributes, count, true);
    if (call->bytes.failed) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    if (op == OP_QUEUE_CREATE) {
        call->request.queue_create.queue = slice_text(queue);
        call->request.queue_create.attributes = packed;
        call->request.queue_create.labels = labels;
        call->request.queue_create.ensure = different != DIFFERENT_FAILS;
        call->request.queue_create.update = different == DIFFERENT_IS_SET;
        call->request.queue_create.force = (flags & HF_FORCE) != 0;
        /* Workers call it when they start, which they must be able to do in a full cluster. */
        call->request.queue_create.reserve = different != DIFFERENT_FAILS;
    } else {
        call->request.queue_set.queue = slice_text(queue);
        call->request.queue_set.attributes = packed;
        call->request.queue_set.labels = labels;
        call->request.queue_set.force = (flags & HF_FORCE) != 0;
        call->request.queue_set.dry_run = (flags & HF_DRY_RUN) != 0;
    }
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && existed != NULL) {
        *existed = reply.queue_create.existed;
    }
    return rc;
}

int hf_queue_create(struct hf_client *c, const char *queue,
                    const struct hf_attribute *attributes, size_t count, int *existed,
                    struct hf_error *error)
{
    return with_attributes(c, OP_QUEUE_CREATE, DIFFERENT_FAILS, queue, attributes, count, 0,
                           existed, error);
}

/* Fail unless the queue has these attributes. */
static int compare_attributes(struct hf_client *c, const char *queue,
                              const struct hf_attribute *attributes, size_t count,
                              struct hf_error *error)
{
    struct client_answer *shown;
    struct client_call *call;
    struct op_buffer named = {0};
    int rc = client_call_about(OP_QUEUE_SHOW, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.queue_show.queue = slice_text(queue);
    rc = client_ask(c, call, NULL, &shown, error);
    if (rc != HF_OK) {
        return rc;
    }
    const struct op_queue_list_reply *list = &shown->reply.queue_list;
    const struct slice packed = pack(&named, attributes, count, false);
    const struct slice name = ensure_first_difference(
        packed, list->count > 0 ? list->queues->attributes : (struct slice){0});

    if (named.failed) {
        rc = client_out_of_memory(error);
    } else if (name.data != NULL) {
        rc = client_error(error, HF_E_QUEUE_EXISTS, ENSURE_DIFFERS_FORMAT, (int)name.len,
                          (const char *)name.data);
        if (error != NULL) {
            (void)snprintf(error->element, sizeof error->element, "%.*s", (int)name.len,
                           (const char *)name.data);
        }
    }
    op_buffer_done(&named);
    client_answer_free(shown);
    return rc;
}

int hf_queue_ensure(struct hf_client *c, const char *queue,
                    const struct hf_attribute *attributes, size_t count, int *existed,
                    struct hf_error *error)
{
    return hf_queue_ensure_with(c, queue, attributes, count, 0, existed, error);
}

int hf_queue_ensure_with(struct hf_client *c, const char *queue,
                         const struct hf_attribute *attributes, size_t count, unsigned flags,
                         int *existed, struct hf_error *error)
{
    if ((flags & HF_DRY_RUN) != 0) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "ensure has no dry run");
    }
    int was_there = 0;
    int rc = with_attributes(c, OP_QUEUE_CREATE, DIFFERENT_IS_SET, queue, attributes, count,
                             flags, &was_there, error);

    if (rc == HF_E_UNSUPPORTED) { /* The cluster is at level 10. */
        rc = with_attributes(c, OP_QUEUE_CREATE, DIFFERENT_STAYS, queue, attributes, count,
                             flags, &was_there, error);
        if (rc == HF_OK && was_there && count > 0) {
            rc = compare_attributes(c, queue, attributes, count, error);
        }
    }
    if (rc == HF_OK && existed != NULL) {
        *existed = was_there;
    }
    return rc;
}

int hf_queue_set(struct hf_client *c, const char *queue,
                 const struct hf_attribute *attributes, size_t count,
                 struct hf_error *error)
{
    return hf_queue_set_with(c, queue, attributes, count, 0, error);
}

int hf_queue_set_with(struct hf_client *c, const char *queue,
                      const struct hf_attribute *attributes, size_t count, unsigned flags,
                      struct hf_error *error)
{
    return with_attributes(c, OP_QUEUE_SET, DIFFERENT_IS_SET, queue, attributes, count, flags,
                           NULL, error);
}

static int counting(struct hf_client *c, struct client_call *call, uint64_t *count,
                    struct hf_error *error)
{
    struct op_reply reply;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && count != NULL) {
        *count = reply.count.count;
    }
    return rc;
}

int hf_queue_purge(struct hf_client *c, const char *queue, uint64_t *count,
                   struct hf_error *error)
{
    struct client_call *call;
    int rc = client_check_name(queue, error);

    if (rc != HF_OK) {
        return rc;
    }
    call = client_call_new(OP_QUEUE_PURGE);
    if (call != NULL) {
        call->request.queue_purge.queue = slice_text(queue);
    }
    return counting(c, call, count, error);
}

/* One step of something that is done in steps. *last: the answer to the step before, NULL
 * for the first; takes it, and gives the next. */
static int step(struct hf_client *c, struct client_call *call,
                struct client_answer **last, uint64_t *total, struct hf_error *error)
{
    struct client_answer *next = NULL;
    int rc = call != NULL ? client_ask(c, call, NULL, &next, error)
                          : client_out_of_memory(error);

    client_answer_free(*last);
    *last = next;
    if (rc == HF_OK && total != NULL) {
        *total += next->reply.count.count;
    }
    return rc;
}

static bool has_more(const struct client_answer *last)
{
    return last == NULL || last->reply.count.more;
}

/* In steps: each goes on where the one before ended, and takes nothing that has come
 * since the first. */
static int purge_in_steps(struct hf_client *c, const char *queue, struct op_queue_purge purge,
                          uint64_t *count, struct hf_error *error)
{
    struct client_answer *last = NULL;
    uint64_t purged = 0;
    int rc = client_check_name(queue, error);

    while (rc == HF_OK && has_more(last)) {
        struct client_call *call = client_call_new(OP_QUEUE_PURGE);

        if (call != NULL) {
            call->request.queue_purge = purge;
            call->request.queue_purge.queue = slice_text(queue);
            if (last != NULL) {
                call->request.queue_purge.cursor = last->reply.count.cursor;
            }
        }
        rc = step(c, call, &last, &purged, error);
        client_progress(c, purged, 0);
    }
    if (count != NULL) {
        *count = purged;
    }
    client_answer_free(last);
    return rc;
}

int hf_queue_purge_some(struct hf_client *c, const char *queue,
                        const struct hf_purge *purge, uint64_t *count,
                        struct hf_error *error)
{
    const struct op_queue_purge some = {
        .states = purge->states != 0 ? purge->states : PURGE_STATES,
        .before = client_optional(purge->has_before, purge->before_ms)};

    return purge_in_steps(c, queue, some, count, error);
}

int hf_queue_purge_history(struct hf_client *c, const char *queue, const int64_t *before_ms,
                           uint64_t *count, struct hf_error *error)
{
    const struct op_queue_purge history = {
        .history = true,
        .before = client_optional(before_ms != NULL, before_ms != NULL ? *before_ms : 0)};

    return purge_in_steps(c, queue, history, count, error);
}

static int replay_steps(struct hf_client *c, const char *queue,
                        const struct hf_replay *replay, bool by_due, uint64_t *count,
                        struct hf_error *error)
{
    struct client_answer *last = NULL;
    struct optional_ms to = {.set = false};
    int rc = client_check_name(queue, error);

    if (count != NULL) {
        *count = 0;
    }
    while (rc == HF_OK && has_more(last)) {
        struct client_call *call = client_call_new(OP_REPLAY);

        if (call != NULL) {
            call->request.replay.queue = slice_text(queue);
            call->request.replay.has_id = replay->has_id != 0;
            call->request.replay.id =
                (struct message_id){replay->id.high, replay->id.low};
            call->request.replay.from =
                client_optional(!replay->has_id, replay->from_ms);
            call->request.replay.to = to;
            call->request.replay.due_from = client_optional(by_due, replay->from_ms);
            if (last != NULL) {
                call->request.replay.cursor = last->reply.count.cursor;
            }
        }
        rc = step(c, call, &last, count, error);
        if (rc == HF_OK && !to.set) {
            /* What is consumed again meanwhile is not brought back a second time. */
            to = (struct optional_ms){.set = true,
                                      .value = last->reply.stamp.cluster_ms + 1};
        }
    }
    client_answer_free(last);
    return rc;
}

int hf_replay(struct hf_client *c, const char *queue, const struct hf_replay *replay,
              uint64_t *count, struct hf_error *error)
{
    return replay_steps(c, queue, replay, false, count, error);
}

int hf_replay_due(struct hf_client *c, const char *queue, int64_t from_ms, uint64_t *count,
                  struct hf_error *error)
{
    return replay_steps(c, queue, &(struct hf_replay){.from_ms = from_ms}, true, count,
                        error);
}

int hf_reclaim(struct hf_client *c, const char *queue, const struct hf_reclaim *reclaim,
               uint64_t *count, struct hf_error *error)
{
    struct client_answer *last = NULL;
    int rc = client_check_name(queue, error);

    if (count != NULL) {
        *count = 0;
    }
    while (rc == HF_OK && has_more(last)) {
        struct client_call *call = client_call_new(OP_RECLAIM);

        if (call != NULL) {
            struct op_reclaim *op = &call->request.reclaim;

            op->queue = slice_text(queue);
            op->has_id = reclaim->consumer == NULL;
            if (op->has_id) {
                op->id = (struct message_id){reclaim->id.high, reclaim->id.low};
            } else {
                op->consumer = slice_text(reclaim->consumer);
            }
            if (last != NULL) {
                op->cursor = last->reply.count.cursor;
            }
        }
        rc = step(c, call, &last, count, error);
    }
    client_answer_free(last);
    return rc;
}

int hf_queue_pause(struct hf_client *c, const char *queue, int mode,
                   const struct hf_pause *pause, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_call_about(OP_PAUSE, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.pause.queue = slice_text(queue);
    call->request.pause.mode = (enum pause_mode)mode;
    if (pause != NULL) {
        call->request.pause.until = client_optional(pause->has_until, pause->until_ms);
        if (pause->reason.data != NULL) {
            call->request.pause.reason = client_slice(pause->reason);
        }
    }
    return client_ask_numbers(c, call, NULL, error);
}

/* ---- lists ---- */

void hf_queues_free(struct hf_queues *queues)
{
    client_answer_free((struct client_answer *)queues);
}

/* Labels are shown behind the attributes, by names that can be set. */
static int add_labels(struct slice labels, struct arena *arena, struct hf_queue *to)
{
    const struct hf_attribute *list;
    struct hf_attribute *all;
    size_t count;
    int rc = client_read_attributes(labels, arena, &list, &count);

    if (rc != HF_OK || count == 0) {
        return rc;
    }
    all = arena_get(arena, (to->attribute_count + count) * sizeof *all);
    if (all == NULL) {
        return HF_E_MEMORY_LOW;
    }
    memcpy(all, to->attributes, to->attribute_count * sizeof *all);
    for (size_t i = 0; i < count; i++) {
        struct hf_attribute *label = &all[to->attribute_count + i];
        size_t len = strlen(LABEL) + list[i].name.len;
        char *name = arena_get(arena, len);

        if (name == NULL) {
            return HF_E_MEMORY_LOW;
        }
        memcpy(name, LABEL, strlen(LABEL));
        memcpy(name + strlen(LABEL), list[i].name.data, list[i].name.len);
        *label = list[i];
        label->name = (struct hf_bytes){name, len};
    }
    to->attributes = all;
    to->attribute_count += count;
    return HF_OK;
}

static int convert_one(const struct op_queue_info *from, struct arena *arena,
                       struct hf_queue *to)
{
    int rc;

    to->name = client_bytes(from->name);
    to->ready = from->ready;
    to->leased = from->leased;
    to->scheduled = from->scheduled;
    to->parked = from->parked;
    to->acked = from->acked;
    to->bytes = from->bytes;
    to->oldest_ready_ms = from->oldest_ready_ms;
    to->overdue = from->overdue;
    to->sent = from->sent;
    to->received = from->received;
    to->acked_total = from->acked_total;
    to->failed = from->failed;
    to->dead_lettered = from->dead_lettered;
    to->expired = from->expired;
    to->purged = from->purged;
    to->acked_bytes = from->acked_bytes;
    to->paused = (int)from->paused;
    to->paused_until = from->paused_until;
    to->pause_reason = client_bytes(from->pause_reason);
    rc = client_read_attributes(from->attributes, arena, &to->attributes,
                                &to->attribute_count);
    return rc == HF_OK ? add_labels(from->labels, arena, to) : rc;
}

static int convert(struct client_answer *kept)
{
    const struct op_queue_list_reply *reply = &kept->reply.queue_list;
    struct hf_queue *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);

    if (items == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < reply->count; i++) {
        int rc = convert_one(&reply->queues[i], &kept->arena, &items[i]);

        if (rc != HF_OK) {
            return rc;
        }
    }
    kept->queues.items = items;
    kept->queues.count = reply->count;
    kept->queues.more = reply->more;
    return HF_OK;
}

static int listing(struct hf_client *c, struct client_call *call,
                   struct hf_queues **out, struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->queues;
    }
    return rc;
}

static struct slice optional_text(const char *text)
{
    struct slice absent = {NULL, 0};

    return text != NULL && text[0] != '\0' ? slice_text(text) : absent;
}

int hf_queue_show(struct hf_client *c, const char *queue, struct hf_queues **out,
                  struct hf_error *error)
{
    struct client_call *call;
    int rc = client_call_about(OP_QUEUE_SHOW, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.queue_show.queue = slice_text(queue);
    return listing(c, call, out, error);
}

int hf_queue_list(struct hf_client *c, const char *prefix, const char *after,
                  unsigned limit, struct hf_queues **out, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_QUEUE_LIST);

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->request.queue_list.prefix = optional_text(prefix);
    call->request.queue_list.after = optional_text(after);
    call->request.queue_list.limit = limit;
    return listing(c, call, out, error);
}

int hf_stats(struct hf_client *c, const char *queue, const char *after, unsigned limit,
             struct hf_queues **out, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_STATS);

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->request.stats.queue = optional_text(queue);
    call->request.stats.after = optional_text(after);
    call->request.stats.limit = limit;
    return listing(c, call, out, error);
}

/* All zero if there is no such item. */
static const struct op_queue_info *info_of(const struct hf_queues *queues, size_t which)
{
    static const struct op_queue_info none;
    const struct client_answer *kept = (const struct client_answer *)queues;

    return which < queues->count ? &kept->reply.queue_list.queues[which] : &none;
}

uint64_t hf_queue_displaced(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->displaced;
}

uint64_t hf_queue_dead(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->dead;
}

uint64_t hf_queue_retrying(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->retrying;
}

uint64_t hf_queue_postponed(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->postponed;
}

int64_t hf_queue_rate_limited_until(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->rate_limited_until;
}

uint64_t hf_queue_rate_limited_ms(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->rate_limited_ms;
}

uint64_t hf_queue_rate_limited_groups(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->rate_limited_groups;
}

int64_t hf_queue_frozen_at(const struct hf_queues *queues, size_t which)
{
    return info_of(queues, which)->frozen_at;
}

struct hf_bytes hf_queue_frozen_reason(const struct hf_queues *queues, size_t which)
{
    return client_bytes(info_of(queues, which)->frozen_reason);
}
