/* tool_group.c: group create, reset, resend and absent, for the consumer groups of RocketMQ. */
#include "broker/base/consumer_group.h"
#include "broker/base/creator.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_ineffective.h"
#include "proto/limits.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_search.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <strings.h>
#include <unistd.h>

#define GIVEN_MAX    48u
#define SETTINGS_MAX 64u
#define MOVE_POLL_US 50000
#define ABSENT_MS    86400000
#define CHOICES_MAX  10u

struct group {
    struct hf_client *client;
    const char *topic;
    char queue[LIMIT_QUEUE_NAME + 1], dead[LIMIT_QUEUE_NAME + 1];
    char held[LIMIT_QUEUE_NAME + sizeof GROUP_HELD_SUFFIX];
    struct hf_attribute given[GIVEN_MAX];
    size_t given_count;
    unsigned change_flags;
    bool was_expiring, could_rest;
    struct hf_error error;
};

/* False: the words are wrong or there is no client, and that was reported. */
static bool read_names(struct tool *t, struct group *g)
{
    const char *topic = t->words[0], *group = t->words[1];
    const char *slash = strchr(topic, '/');
    int space = slash != NULL ? (int)(slash - topic) + 1 : 0; /* with the slash */

    if (!group_name_is_valid(slice_text(topic + space)) ||
        !group_name_is_valid(slice_text(group)) ||
        (space > 0 && !group_name_is_valid(slice_of(topic, (size_t)space - 1)))) {
        (void)tool_usage(t,
                         "give TOPIC or NAMESPACE/TOPIC, and GROUP: each name has only "
                         "letters, digits, - and _, and is not " GROUP_DEAD_LETTERS);
        return false;
    }
    if (snprintf(g->queue, sizeof g->queue, "%s:%s", topic, group) >
            (int)LIMIT_QUEUE_NAME ||
        snprintf(g->dead, sizeof g->dead, "%.*s" GROUP_DEAD_LETTERS ":%s", space, topic,
                 group) > (int)LIMIT_QUEUE_NAME) {
        (void)tool_usage(t, "the topic and the group can have %u characters together",
                         LIMIT_QUEUE_NAME - 1);
        return false;
    }
    (void)snprintf(g->held, sizeof g->held, "%.*s" GROUP_HELD_SUFFIX,
                   (int)LIMIT_QUEUE_NAME, topic);
    g->topic = topic;
    g->client = tool_client(t);
    return g->client != NULL;
}

/* ---- create ---- */

static struct hf_attribute attribute_of(const char *name, const char *text,
                                        int64_t number)
{
    return (struct hf_attribute){.name = hf_text(name),
                                 .type = text != NULL ? HF_TEXT : HF_INT,
                                 .bytes = hf_text(text != NULL ? text : ""),
                                 .integer = number};
}

static bool read_given(struct tool *t, struct group *g)
{
    char why[FORMAT_WHY];

    if (t->word_count - 2 >= GIVEN_MAX) {
        (void)tool_usage(t, "give fewer than %u attributes", GIVEN_MAX);
        return false;
    }
    for (size_t i = 2; i < t->word_count; i++) {
        if (!format_read_setting(t->words[i], &g->given[g->given_count++], why)) {
            (void)tool_usage(t, "%s", why);
            return false;
        }
    }
    if (tool_flag(t, "fifo") != NULL) {
        g->given[g->given_count++] = attribute_of("label." GROUP_LABEL_FIFO, "yes", 0);
    }
    return true;
}

static bool has_text(struct hf_bytes bytes, const char *text)
{
    return slice_equal(slice_of(bytes.data, bytes.len), slice_text(text));
}

static void add_default(struct hf_attribute *all, size_t *count, const char *name,
                        const char *text, int64_t number)
{
    for (size_t i = 0; i < *count; i++) {
        if (has_text(all[i].name, name)) {
            return;
        }
    }
    all[(*count)++] = attribute_of(name, text, number);
}

/* A queue that exists stays as it is. */
static int create_queue(struct group *g, enum group_part part, int *existed)
{
    struct hf_attribute all[SETTINGS_MAX];
    bool own = part != GROUP_ANY_QUEUE;
    const char *name = own ? g->queue : g->dead;
    size_t count = own ? g->given_count : 0;
    int rc;

    memcpy(all, g->given, count * sizeof all[0]);
    for (const struct group_setting *s = group_settings; s->name != NULL; s++) {
        if (s->part <= part) {
            add_default(all, &count, s->name, s->text, s->number);
        }
    }
    if (own) {
        add_default(all, &count, "dead_letter", g->dead, 0);
    }
    add_default(all, &count, "label." CREATOR_LABEL, CREATOR_ROCKETMQ, 0);
    rc = hf_queue_create(g->client, name, all, count, existed, &g->error);
    *existed = *existed || rc == HF_E_QUEUE_EXISTS;
    return rc == HF_E_QUEUE_EXISTS ? HF_OK : rc;
}

static bool has_setting(const struct hf_queue *q, const char *name, const char *text)
{
    for (size_t i = 0; i < q->attribute_count; i++) {
        if (has_text(q->attributes[i].name, name)) {
            return has_text(q->attributes[i].bytes, text);
        }
    }
    return false;
}

/* An operator's group never expires, even if a gateway has created it first. */
static int end_expiry(struct group *g)
{
    const struct hf_attribute defaults[] = {
        {.name = hf_text("delete_unused_after"), .type = HF_NIL},
        {.name = hf_text("delete_unused"), .type = HF_NIL},
        {.name = hf_text("label." GROUP_LABEL_EXPIRES), .type = HF_NIL}};
    struct hf_queues *shown;
    int rc = hf_queue_show(g->client, g->queue, &shown, &g->error);

    if (rc != HF_OK) {
        return rc;
    }
    g->was_expiring = has_setting(shown->items, "label." GROUP_LABEL_EXPIRES, "yes");
    g->could_rest = tool_queue_info(shown, 0)->may_rest;
    hf_queues_free(shown);
    if (!g->was_expiring) {
        return HF_OK;
    }
    return hf_queue_set(g->client, g->queue, defaults,
                        sizeof defaults / sizeof defaults[0], &g->error);
}

static int create_queues(struct group *g, int *existed)
{
    int dead_existed = 0;
    int rc = create_queue(g, GROUP_ANY_QUEUE, &dead_existed);

    if (rc != HF_OK) {
        return rc;
    }
    rc = create_queue(g, GROUP_RETRYING, existed);
    if (rc == HF_OK && *existed) {
        rc = end_expiry(g);
    }
    if (rc == HF_OK && *existed && g->given_count > 0) {
        rc = hf_queue_set_with(g->client, g->queue, g->given, g->given_count,
                               g->change_flags, &g->error);
    }
    if (rc == HF_OK) {
        ineffective_warn(stderr, g->client, g->queue, g->given, g->given_count);
    }
    return rc;
}

static bool subscribes(const struct hf_topic *topic, const char *queue)
{
    for (size_t i = 0; i < topic->subscription_count; i++) {
        if (has_text(topic->subscriptions[i].queue, queue)) {
            return true;
        }
    }
    return false;
}

/* Give the group what was sent before it existed. Waits for the end of the move, so that a
 * consumer that starts afterwards gets the messages in order. */
static int take_held(struct group *g)
{
    const struct hf_redrive_start start = {.queue = g->held, .target = g->queue};
    struct hf_redrives *move = NULL;
    int rc = hf_topic_unsubscribe(g->client, g->topic, g->held, &g->error);

    if (rc == HF_OK) {
        rc = hf_queue_move(g->client, &start, &move, &g->error);
    }
    while (rc == HF_OK && move->count == 1 &&
           move->items[0].state == HF_REDRIVE_RUNNING) {
        uint64_t number = move->items[0].number;

        hf_redrives_free(move);
        (void)usleep(MOVE_POLL_US);
        rc = hf_redrive_list(g->client, number, g->held, &move, &g->error);
    }
    if (rc == HF_OK) {
        hf_redrives_free(move);
    }
    return rc;
}

int tool_group_create(struct tool *t)
{
    struct group g = {.change_flags = tool_change_flags(t)};
    struct hf_topics *shown;
    int existed = 0;
    int rc;

    if (!read_given(t, &g) || !read_names(t, &g)) {
        return TOOL_USAGE;
    }
    if (hf_topic_show(g.client, g.topic, &shown, &g.error) != HF_OK) {
        return tool_refused(t, g.topic, &g.error);
    }
    rc = hf_topic_keep_history(g.client, g.topic, 0, NULL, &g.error);
    rc = rc == HF_OK ? create_queues(&g, &existed) : rc;
    /* A group that an operator has subscribed never rests. */
    if (rc == HF_OK && (g.could_rest || !subscribes(shown->items, g.queue))) {
        rc = hf_topic_subscribe(g.client, g.topic, g.queue, NULL, NULL, &g.error);
    }
    if (rc == HF_OK && subscribes(shown->items, g.held)) {
        rc = take_held(&g);
    }
    hf_topics_free(shown);
    if (rc != HF_OK) {
        return tool_refused(t, g.queue, &g.error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:b}", "queue", g.queue, "existed", existed));
    } else {
        printf("%s %s\n", g.queue,
               !existed ? "created"
               : g.given_count > 0 || g.was_expiring || g.could_rest
                   ? "changed"
                   : "already exists");
    }
    return TOOL_DONE;
}

/* ---- reset ---- */

/* Delete the messages of this page that were first delivered before that time, and add them to
 * *count. The time of the send would not do, because a delayed message may have been due later. */
static int delete_retries(struct tool *t, const struct group *g,
                          const struct op_failed_list_reply *page, int64_t before_ms,
                          uint64_t *count)
{
    struct op_failed_entry entries[LIMIT_BATCH];
    struct op_request request = {.op = OP_RETRYING_CHANGE,
                                 .retrying_change = {.queue = slice_text(g->queue),
                                                     .kind = RETRYING_DELETE,
                                                     .entries = entries}};
    struct client_answer *answer = NULL;
    uint32_t *chosen = &request.retrying_change.count;

    for (uint32_t i = 0; i < page->count && *chosen < LIMIT_BATCH; i++) {
        if (page->messages[i].first_received_at < before_ms) {
            entries[(*chosen)++] = (struct op_failed_entry){true, page->messages[i].id};
        }
    }
    const int rc = *chosen > 0 ? tool_ask(t, &request, NULL, &answer) : TOOL_DONE;

    *count += answer != NULL ? answer->reply.failed.count : 0;
    client_answer_free(answer);
    return rc;
}

/* A purge would select these by the time of their retry. Returns an exit code. */
static int skip_older_retries(struct tool *t, const struct group *g, int64_t before_ms,
                              uint64_t *count)
{
    struct op_request request = {
        .op = OP_RETRYING_LIST,
        .retrying_list = {.queue = slice_text(g->queue), .limit = LIMIT_BATCH}};
    struct client_answer *page = NULL;
    int rc = TOOL_DONE;

    do {
        struct client_answer *next = NULL;

        rc = tool_ask(t, &request, NULL, &next);
        client_answer_free(page); /* The cursor was borrowed from it. */
        page = next;
        if (rc == TOOL_DONE) {
            request.retrying_list.cursor = page->reply.failed_list.cursor;
            rc = delete_retries(t, g, &page->reply.failed_list, before_ms, count);
        }
    } while (rc == TOOL_DONE && request.retrying_list.cursor.len > 0);
    client_answer_free(page);
    return rc;
}

/* A message that has become ready in the meantime stays. Returns an exit code. */
static int cancel_postponed(struct tool *t, struct group *g, struct message_id id,
                            uint64_t *count)
{
    const int status = hf_cancel(g->client, g->queue, (struct hf_id){id.high, id.low},
                                 NULL, NULL, &g->error);

    *count += status == HF_OK;
    return status == HF_OK || status == HF_E_INVALID_ARGUMENT ||
                   status == HF_E_IN_FLIGHT || status == HF_E_MESSAGE_NOT_FOUND
               ? TOOL_DONE
               : tool_refused(t, g->queue, &g->error);
}

/* Postponed messages have no index, so this looks at all scheduled ones. Returns an exit code. */
static int skip_older_postponed(struct tool *t, struct group *g, int64_t before_ms,
                                uint64_t *count)
{
    struct op_request request = {.op = OP_PEEK,
                                 .peek = {.queue = slice_text(g->queue),
                                          .state = MESSAGE_SCHEDULED,
                                          .limit = LIMIT_BATCH}};
    struct tool_cursor cursor = {0};
    bool has_more = true;
    int rc = TOOL_DONE;

    while (rc == TOOL_DONE && has_more) {
        struct client_answer *page = NULL;

        request.peek.cursor = cursor.position;
        rc = tool_ask(t, &request, NULL, &page);
        for (uint32_t i = 0; rc == TOOL_DONE && i < page->reply.receive.count; i++) {
            const struct op_message *m = &page->reply.receive.messages[i];

            if (m->first_received_at != 0 && m->first_received_at < before_ms) {
                rc = cancel_postponed(t, g, m->id, count);
            }
        }
        has_more =
            rc == TOOL_DONE && tool_turn_page(&cursor, page->reply.receive.cursor);
        client_answer_free(page);
    }
    return rc;
}

/* Delete the scheduled messages that were first delivered before that time. Returns an exit code. */
static int skip_older_attempts(struct tool *t, struct group *g, int64_t before_ms,
                               uint64_t *count)
{
    struct hf_queues *shown = NULL;
    const int rc = skip_older_retries(t, g, before_ms, count);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (hf_queue_show(g->client, g->queue, &shown, &g->error) != HF_OK) {
        return tool_refused(t, g->queue, &g->error);
    }
    /* A message that was postponed below level 11 counts as retrying, but is not listed as such. */
    const bool may_have_postponed =
        hf_queue_postponed(shown, 0) > 0 || hf_queue_retrying(shown, 0) > 0;

    hf_queues_free(shown);
    return may_have_postponed ? skip_older_postponed(t, g, before_ms, count)
                              : TOOL_DONE;
}

/* Returns 0 if the history is empty, or the cluster cannot tell. */
static int64_t history_since_ms(const struct group *g)
{
    struct client_call *call = client_call_new(OP_TOPIC_SEARCH);
    struct client_answer *answer = NULL;
    struct hf_error error;

    if (call == NULL) {
        return 0;
    }
    call->read = true;
    call->request.topic_search = (struct op_topic_search){.topic = slice_text(g->topic),
                                                          .queue = slice_text(g->queue),
                                                          .to = {true, 0},
                                                          .limit = 1};
    if (client_ask(g->client, call, NULL, &answer, &error) != HF_OK) {
        return 0;
    }
    const int64_t since_ms = answer->reply.topic_search.since;

    client_answer_free(answer);
    return since_ms;
}

static void report_reach(const struct group *g, int64_t from_ms)
{
    const int64_t since_ms = history_since_ms(g);
    char since[FORMAT_TIME];

    if (since_ms > from_ms) {
        format_time(since_ms, since);
        format_print(stderr, "note: the history of %s begins at %s\n", g->topic, since);
    }
}

int tool_group_reset(struct tool *t)
{
    struct hf_purge older = {.states = 1u << HF_MESSAGE_READY, .has_before = 1};
    uint64_t replayed = 0, skipped = 0;
    struct group g = {0};
    const char *to = tool_flag(t, "to");
    const bool skips = tool_flag(t, "skip-older") != NULL;
    bool has_time = true;

    if (to != NULL && strcasecmp(to, "now") == 0) {
        older.before_ms = clock_wall_ms();
    } else if (!tool_flag_time(t, "to", &has_time, &older.before_ms)) {
        return TOOL_USAGE;
    }
    if (!has_time) {
        return tool_usage(t, "give the point in time with --to");
    }
    if (!read_names(t, &g)) {
        return TOOL_USAGE;
    }
    /* With 0, it would be a plain replay, which does not reach into the topic's history. */
    const int64_t from_ms = older.before_ms != 0 ? older.before_ms : 1;

    /* The purge comes second, so that nothing is deleted if the group cannot be reset. */
    if (hf_replay_due(g.client, g.queue, from_ms, &replayed, &g.error) != HF_OK ||
        (skips &&
         hf_queue_purge_some(g.client, g.queue, &older, &skipped, &g.error) != HF_OK)) {
        return tool_refused(t, g.queue, &g.error);
    }
    const int rc =
        skips ? skip_older_attempts(t, &g, older.before_ms, &skipped) : TOOL_DONE;

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I}", "queue", g.queue, "replayed",
                             (json_int_t)replayed, "skipped", (json_int_t)skipped));
    } else {
        report_reach(&g, from_ms);
        printf("%s: %" PRIu64 " replayed, %" PRIu64 " skipped\n", g.queue, replayed,
               skipped);
    }
    return TOOL_DONE;
}

/* ---- resend ---- */

struct choices {
    struct op_message found[CHOICES_MAX]; /* Only their ids and times are valid. */
    uint32_t count;
    int64_t due_ms; /* This is set if a timer has matched. */
};

static bool add_choice(void *ctx, const struct client_answer *page, size_t which)
{
    struct choices *c = ctx;
    const struct op_message *m = &page->wire_messages[which];

    if (m->state == MESSAGE_SCHEDULED) {
        c->due_ms = m->next_visible_at;
    } else {
        c->found[c->count++] =
            (struct op_message){.id = m->id, .acked_at = m->acked_at};
    }
    return c->count < CHOICES_MAX;
}

static int refuse_choices(const struct tool *t, const struct choices *c,
                          const struct tool_search_end *end)
{
    char time[FORMAT_TIME];
    char id[HF_ID_TEXT];

    if (c->count == 0 && c->due_ms == 0) {
        tool_search_report_none(t, end);
        return TOOL_REFUSED;
    }
    if (c->count == 0) {
        format_time(c->due_ms, time);
        format_print(
            stderr,
            "holdfast: group resend: the message is scheduled for %s, and every "
            "group gets it then\n",
            time);
        return TOOL_REFUSED;
    }
    format_print(stderr,
                 "holdfast: group resend: %s%u messages match: give the ID of one\n",
                 end->is_complete ? "" : "at least ", c->count);
    for (uint32_t i = 0; i < c->count; i++) {
        hf_id_format((struct hf_id){c->found[i].id.high, c->found[i].id.low}, id);
        format_time(c->found[i].acked_at, time);
        format_print(stderr, "%s  routed at %s\n", id, time);
    }
    return TOOL_REFUSED;
}

int tool_group_resend(struct tool *t)
{
    struct op_topic_search op = {
        .topic = slice_text(t->words[0]), .limit = CHOICES_MAX, .newest_first = true};
    struct tool_search_end end = {0};
    struct choices choices = {0};
    struct group g = {0};
    char room[LIMIT_KEY + 1];
    uint64_t count = 0;

    if ((t->word_count == 3) == (tool_flag(t, "key") != NULL)) {
        return tool_usage(t, "give a message ID or --key");
    }
    if (!tool_search_read_terms(t, t->word_count == 3 ? t->words[2] : NULL, room,
                                &op) ||
        !read_names(t, &g)) {
        return TOOL_USAGE;
    }
    op.queue = slice_text(g.queue);
    const int rc = tool_search(t, op, add_choice, &choices, &end);

    if (rc != TOOL_DONE || choices.count != 1) {
        return rc != TOOL_DONE ? rc : refuse_choices(t, &choices, &end);
    }
    const struct message_id id = choices.found[0].id;
    const struct hf_replay replay = {.has_id = 1, .id = {id.high, id.low}};

    if (hf_replay(g.client, g.queue, &replay, &count, &g.error) != HF_OK) {
        return tool_refused(t, g.queue, &g.error);
    }
    hf_id_format(replay.id, room);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "queue", g.queue, "id", room));
    } else {
        printf("%s: queued %s again; a consumer's filter still applies to it\n",
               g.queue, room);
    }
    return TOOL_DONE;
}

/* ---- absent ----
 *
 * The cluster does not report when a queue last had a receive, so absence is only inferred from
 * its backlog. That is why this command deletes nothing. */

/* Could its ready messages wait although a consumer asks for them? A parked message, or one that
 * waits for its next attempt, holds up the rest of its message group. */
static bool may_be_held_up(const struct hf_queues *page, size_t i)
{
    const struct hf_queue *q = &page->items[i];

    return q->paused != 0 || hf_queue_frozen_at(page, i) != 0 || q->parked > 0 ||
           hf_queue_retrying(page, i) > 0 || hf_queue_postponed(page, i) > 0 ||
           hf_queue_rate_limited_until(page, i) != 0 ||
           hf_queue_rate_limited_groups(page, i) > 0 ||
           has_setting(q, "label." GROUP_LABEL_UNMATCHED, "keep");
}

static bool is_absent(const struct hf_queues *page, size_t i, size_t prefix_len,
                      int64_t absent_ms)
{
    const struct hf_queue *q = &page->items[i];

    return group_name_is_valid(slice_of((const char *)q->name.data + prefix_len,
                                        q->name.len - prefix_len)) &&
           q->ready > 0 && q->oldest_ready_ms >= absent_ms && q->leased == 0 &&
           !may_be_held_up(page, i);
}

static void report_absent(const struct tool *t, const struct group *g,
                          const struct hf_queue *q)
{
    const char *name = g->queue + strlen(g->topic) + 1;

    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:I, s:I}", "group", name, "queue", g->queue,
                             "ready", (json_int_t)q->ready, "oldest_ready_ms",
                             (json_int_t)q->oldest_ready_ms));
    } else {
        printf("%s: %" PRIu64 " ready, the oldest for %" PRId64 " s\n", name, q->ready,
               q->oldest_ready_ms / 1000);
    }
}

int tool_group_absent(struct tool *t)
{
    struct group g = {.topic = t->words[0]};
    char prefix[LIMIT_QUEUE_NAME + 2];
    struct hf_topics *shown;
    int64_t absent_ms = 0;
    bool has_time;
    bool more = true;
    int rc;

    if (!tool_flag_duration(t, "for", &has_time, &absent_ms) ||
        (g.client = tool_client(t)) == NULL) {
        return TOOL_USAGE;
    }
    rc = hf_topic_show(g.client, g.topic, &shown, &g.error);
    if (rc != HF_OK) {
        return tool_refused(t, g.topic, &g.error);
    }
    (void)snprintf(prefix, sizeof prefix, "%.*s:", (int)LIMIT_QUEUE_NAME, g.topic);
    while (rc == HF_OK && more) {
        struct hf_queues *page;

        rc = hf_queue_list(g.client, prefix, g.queue[0] != '\0' ? g.queue : NULL,
                           LIMIT_LIST, &page, &g.error);
        if (rc != HF_OK) {
            break;
        }
        for (size_t i = 0; i < page->count; i++) {
            const struct hf_queue *q = &page->items[i];

            (void)snprintf(g.queue, sizeof g.queue, "%.*s", (int)q->name.len,
                           (const char *)q->name.data);
            if (is_absent(page, i, strlen(prefix), has_time ? absent_ms : ABSENT_MS) &&
                (tool_queue_info(page, i)->may_rest ||
                 subscribes(shown->items, g.queue))) {
                report_absent(t, &g, q);
            }
        }
        more = page->more && page->count > 0;
        hf_queues_free(page);
    }
    hf_topics_free(shown);
    return rc == HF_OK ? TOOL_DONE : tool_refused(t, g.topic, &g.error);
}
