/* history_read.c: see history_read.h. */
#include "raftlog/machine/routing/history_read.h"

#include "raftlog/machine/damage.h"
#include "raftlog/machine/read.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/search.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/rules/refuse.h"

static int check(struct machine *m, const struct op_topic_search *op,
                 struct arena *arena, struct op_error *error)
{
    const int len = (int)op->topic.len;
    const char *name = (const char *)op->topic.data;
    struct topic topic;

    /* This comes first, because the caller may have no permission on the topic itself. */
    if (op->queue.data != NULL) {
        const struct queue *q = queue_find(&m->queues, op->queue);

        if (q == NULL) {
            return refuse_queue(arena, error, op->queue);
        }
        if (!slice_equal(backfill_whole_topic(m, q), op->topic)) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "queue",
                          "the queue must be a consumer group of the topic, and its "
                          "subscription must have no filter");
        }
    }
    if (!topic_find(m, op->topic, &topic)) {
        return refuse(arena, error, HF_E_NOT_FOUND, "topic", "there is no topic %.*s",
                      len, name);
    }
    if (topic_history_find(m, op->topic) == NULL) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "the topic keeps no history: begin one with 'holdfast topic "
                      "keep-history %.*s'",
                      len, name);
    }
    return HF_OK;
}

static int show_found(const struct search *s, struct arena *arena,
                      struct op_message *out)
{
    const struct search_part *part = &s->parts[s->position];
    const bool is_timer = s->position == SEARCH_TIMERS;
    const struct place place = {.state = part->state,
                                .due_ms = is_timer ? s->time_ms : 0};
    struct message copy;

    *out = (struct op_message){.acked_at = is_timer ? 0 : s->time_ms};
    const int rc = read_message(s->m, part->queue, s->id, &s->slot, place, arena, out);

    /* A timer's own id is that of its publish, but the history has copies. */
    if (rc == HF_OK && !is_timer && message_peek(s->m->store, s->id, &copy)) {
        out->topic_message_id = machine_message_id(s->m, copy.sent_ms, copy.original);
    }
    /* The history stores the priority 0 if the sender gave none. */
    if (!is_timer && !topic_history_has_priority(&s->slot)) {
        out->priority = 0;
        out->has_rank = false;
    }
    return rc;
}

/* Returns whether the search must go on in another request. */
static bool fill_page(struct search *s, uint32_t limit, struct op_receive_reply *page,
                      struct arena *arena, struct op_error *error)
{
    enum search_result result = SEARCH_ENDED;
    uint64_t bytes = 0;

    while ((result = search_next(s)) == SEARCH_FOUND) {
        if (read_page_is_full(page, limit, bytes)) {
            search_take_back(s);
            return true;
        }
        const int rc = show_found(s, arena, &page->messages[page->count]);

        if (rc != HF_OK && rc != DAMAGE_BEYOND_REPAIR) {
            damage_refuse_read(s->m, s->id, rc, arena, error);
            return false;
        }
        if (rc == HF_OK && !read_page_takes(page, &bytes)) {
            search_take_back(s);
            return true;
        }
    }
    return result == SEARCH_PAUSED;
}

void history_read(struct machine *m, const struct op_topic_search *op,
                  struct arena *arena, struct op_reply *reply)
{
    struct op_receive_reply page = {0};
    struct search s;

    if (check(m, op, arena, &reply->error) != HF_OK) {
        return;
    }
    if (!search_open_topic(&s, m, op)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    page.messages = arena_get(arena, op->limit * sizeof *page.messages);
    if (page.messages == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    search_resolve(&s);
    const bool has_more = fill_page(&s, op->limit, &page, arena, &reply->error);

    reply->topic_search = (struct op_topic_search_reply){
        .messages = page.messages,
        .count = page.count,
        .cursor = has_more ? search_cursor(&s, arena) : (struct slice){0},
        .searched = s.visited,
        .history_messages = topic_history_find(m, op->topic)->acked,
        .since = search_history_since_ms(&s)};
    if (has_more && reply->topic_search.cursor.data == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
