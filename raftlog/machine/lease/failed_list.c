/* failed_list.c: FAILED_LIST and RETRYING_LIST: a page of failed messages, or their errors. */
#include "proto/bytes.h"
#include "proto/error_text.h"
#include "raftlog/machine/damage.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/read.h"
#include "raftlog/machine/task_name.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>
#include <sys/param.h>

/* A hash table of the errors of one page, at most half full. */
#define BUCKETS 2048u
_Static_assert(BUCKETS >= 2 * LIMIT_LIST, "the table needs free buckets");

/* Reading the record of a message costs as much as visiting this many slots. */
#define RECORD_COST 4U

/* As failed_walk_next, but only for the tasks of the filter. If memory is short, it sets *status. */
static bool next_listed(struct failed_walk *w, struct failed *f, int *status)
{
    for (; failed_walk_next(w, f); failed_walk_pass(w)) {
        const struct task_name_match task =
            task_name_match(w->m, f->id, w->filter.task);

        w->budget -= MIN(task.extra_visits, w->budget);
        *status = task.status;
        if (task.is_selected || task.status != HF_OK) {
            return task.is_selected;
        }
    }
    return false;
}

static int list_ids(struct failed_walk *w, uint32_t limit, struct arena *arena,
                    struct op_failed_list_reply *out)
{
    struct message message;
    struct failed f;
    int status = HF_OK;

    out->entries = arena_get(arena, limit * sizeof *out->entries);
    if (out->entries == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (; next_listed(w, &f, &status) && out->entry_count < limit;
         failed_walk_pass(w)) {
        if (message_peek(w->m->store, f.id, &message)) {
            out->entries[out->entry_count++] = (struct op_failed_entry){
                true, machine_message_id(w->m, message.sent_ms, f.id)};
        }
    }
    return status;
}

static int list_messages(struct failed_walk *w, uint32_t limit, struct arena *arena,
                         struct op_failed_list_reply *out, struct op_error *error)
{
    struct op_receive_reply page = {
        .messages = arena_get(arena, limit * sizeof *page.messages)};
    uint64_t bytes = 0;
    struct failed f;
    int status = HF_OK;

    if (page.messages == NULL) {
        return HF_E_MEMORY_LOW;
    }
    while (next_listed(w, &f, &status) && !read_page_is_full(&page, limit, bytes)) {
        int rc = read_message(w->m, f.holder, f.id, &f.slot, f.place, arena,
                              &page.messages[page.count]);

        if (rc != HF_OK && rc != DAMAGE_BEYOND_REPAIR) {
            damage_refuse_read(w->m, f.id, rc, arena, error);
            return error->status;
        }
        if (rc == HF_OK && !read_page_takes(&page, &bytes)) {
            break;
        }
        failed_walk_pass(w);
    }
    out->messages = page.messages;
    out->count = page.count;
    return status;
}

static struct slice summary_of(const struct machine *m, const struct failed *f,
                               bool masked, uint8_t room[ERROR_NAME_BYTES])
{
    return error_text_head(failed_error_name(m, f, masked, room), ERROR_TEXT_SUMMARY);
}

static bool keep(struct arena *arena, struct slice text, struct slice *out)
{
    *out = text.len > 0 ? slice_of(arena_copy(arena, text.data, text.len), text.len)
                        : slice_text("");
    return out->data != NULL;
}

/* The errors of one page that have the same id. */
struct error_bucket {
    struct op_error_count
        *group;         /* Its summary is masked, until the page is complete. */
    struct slice exact; /* The unmasked summary, as long as all have the same. */
};

static bool open_bucket(const struct machine *m, const struct failed *f, uint64_t id,
                        struct arena *arena, struct error_bucket *bucket)
{
    struct op_error_count *group = bucket->group;
    uint8_t room[ERROR_NAME_BYTES];

    bytes_put_u64(room, id);
    group->first_failed_at = f->first_ms;
    return keep(arena, slice_of(room, ERROR_TEXT_ID_BYTES), &group->error_id) &&
           keep(arena, f->error, &group->last_error) &&
           keep(arena, summary_of(m, f, true, room), &group->summary) &&
           keep(arena, summary_of(m, f, false, room), &bucket->exact);
}

static void add_to_bucket(const struct machine *m, const struct failed *f,
                          struct error_bucket *bucket)
{
    struct op_error_count *group = bucket->group;
    uint8_t room[ERROR_NAME_BYTES];

    if (bucket->exact.data != NULL &&
        !slice_equal(bucket->exact, summary_of(m, f, false, room))) {
        bucket->exact = (struct slice){0};
    }
    group->count++;
    group->failed_at = MAX(group->failed_at, failed_shown_ms(f));
    group->first_failed_at = MIN(group->first_failed_at, f->first_ms);
}

static int by_count(const void *left, const void *right)
{
    const struct op_error_count *a = left;
    const struct op_error_count *b = right;

    if (a->count != b->count) {
        return a->count > b->count ? -1 : 1;
    }
    return memcmp(a->error_id.data, b->error_id.data, ERROR_TEXT_ID_BYTES);
}

static int count_errors(struct failed_walk *w, const struct op_failed_list *op,
                        struct arena *arena, struct op_failed_list_reply *out)
{
    struct error_bucket buckets[BUCKETS] = {0};
    uint8_t room[ERROR_NAME_BYTES];
    uint64_t bytes = 0;
    struct failed f;
    int status = HF_OK;

    out->errors = arena_get(arena, op->limit * sizeof *out->errors);
    if (out->errors == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (; next_listed(w, &f, &status); failed_walk_pass(w)) {
        uint64_t id = error_text_hash(failed_error_name(w->m, &f, true, room));
        uint32_t at = (uint32_t)(machine_mix(0, id) % BUCKETS);

        while (buckets[at].group != NULL &&
               bytes_get_u64(buckets[at].group->error_id.data) != id) {
            at = (at + 1) % BUCKETS;
        }
        if (buckets[at].group == NULL) {
            bytes += f.error.len;
            if (out->error_count == op->limit ||
                STEP_HIT(RESPONSE_BYTES, bytes > STEP(RESPONSE_BYTES))) {
                break;
            }
            buckets[at].group = &out->errors[out->error_count++];
            if (!open_bucket(w->m, &f, id, arena, &buckets[at])) {
                return HF_E_MEMORY_LOW;
            }
        }
        add_to_bucket(w->m, &f, &buckets[at]);
    }
    /* On another page, the errors of a group may differ from those on this one. */
    for (uint32_t at = 0;
         at < BUCKETS && op->cursor.len == 0 && failed_walk_has_ended(w); at++) {
        if (buckets[at].exact.data != NULL) {
            buckets[at].group->summary = buckets[at].exact;
        }
    }
    qsort(out->errors, out->error_count, sizeof *out->errors, by_count);
    return status;
}

uint32_t failed_list_visits(struct failed_filter filter)
{
    return failed_filter_reads_records(filter)
               ? 1 + (STEP(FAILED_LISTED) - 1) / RECORD_COST
               : STEP(FAILED_LISTED);
}

static void list(struct machine *m, const struct op_failed_list *op,
                 enum failed_set set, struct arena *arena, struct op_reply *reply)
{
    struct op_failed_list_reply *out = &reply->failed_list;
    struct queue *q = queue_find(&m->queues, op->queue);
    struct failed_walk w;
    int rc;

    if (q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (op->limit == 0 || op->limit > LIMIT_LIST) {
        (void)refuse_bounds(arena, &reply->error, HF_E_INVALID_ARGUMENT, "limit", 1,
                            LIMIT_LIST);
        return;
    }
    if (failed_walk_open(&w, m, q, set, FAILED_LIST_FILTER_OF(op), op->cursor, arena,
                         &reply->error) != HF_OK) {
        return;
    }
    w.budget = failed_list_visits(w.filter);
    rc = op->by_error   ? count_errors(&w, op, arena, out)
         : op->only_ids ? list_ids(&w, op->limit, arena, out)
                        : list_messages(&w, op->limit, arena, out, &reply->error);
    (void)STEP_HIT(FAILED_LISTED, w.budget == 0);
    if (rc == HF_OK && !failed_walk_cursor(&w, arena, &out->cursor)) {
        rc = HF_E_MEMORY_LOW;
    }
    reply->error.status = rc;
}

void machine_failed_list(struct machine *m, const struct op_failed_list *op,
                         struct arena *arena, struct op_reply *reply)
{
    list(m, op, FAILED_DEAD, arena, reply);
}

void machine_retrying_list(struct machine *m, const struct op_retrying_list *op,
                           struct arena *arena, struct op_reply *reply)
{
    const struct op_failed_list same = {.queue = op->queue,
                                        .by_error = op->by_error,
                                        .error_id = op->error_id,
                                        .last_error = op->last_error,
                                        .cursor = op->cursor,
                                        .limit = op->limit,
                                        .partial = op->partial,
                                        .tag = op->tag,
                                        .key = op->key,
                                        .group = op->group,
                                        .since = op->since,
                                        .task = op->task,
                                        .only_ids = op->only_ids};

    list(m, &same, failed_retrying_set(m, op->include_ready), arena, reply);
}

struct slice machine_dead_letter_queue(struct machine *m, struct slice name)
{
    const struct queue *q = queue_find(&m->queues, name);
    /* A frozen one counts, because it may be thawed before the request is applied. */
    const struct queue *to =
        q != NULL
            ? queue_find(&m->queues, queue_config_text(&q->config, QUEUE_dead_letter))
            : NULL;

    return to != NULL ? slice_of(to->name, to->name_len) : (struct slice){0};
}
