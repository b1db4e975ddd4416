/* tool_topic.c: topic create, delete, label, list, show, subscribe, unsubscribe. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_frozen.h"
#include "proto/limits.h"
#include "raftlog/rules/filter.h"
#include "raftlog/rules/filter_doubt.h"

#include <inttypes.h>
#include <string.h>

#define PAGE       1000
#define LABELS     64
int tool_topic_create(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int existed = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_create(client, t->words[0], &existed, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:b}", "topic", t->words[0], "existed", existed));
    } else {
        printf("%s %s\n", t->words[0], existed ? "exists" : "created");
    }
    return TOOL_DONE;
}

static int done(const struct tool *t, const char *what)
{
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "topic", t->words[0], "done", what));
    } else {
        printf("%s %s\n", t->words[0], what);
    }
    return TOOL_DONE;
}

int tool_topic_delete(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_delete(client, t->words[0], tool_flag(t, "force") != NULL, &error) !=
        HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return done(t, "deleted");
}

/* At level 10, the cluster accepts filters that would match nothing. */
static void warn_of_filters(const char *filter, const char *where)
{
    const char *doubt = filter != NULL ? filter_doubt(filter) : NULL;
    struct op_error error = {0};
    struct arena arena;

    if (doubt != NULL) {
        format_print(stderr, "warning: --filter '%s': %s\n", filter, doubt);
    }
    arena_init(&arena, LIMIT_FRAME_BYTES);
    if (where != NULL && filter_check_bare_words(&arena, slice_text(where), &error) != HF_OK) {
        format_print(stderr, "warning: --where: %.*s\n", (int)error.message.len,
                     (const char *)error.message.data);
    }
    arena_done(&arena);
}

int tool_topic_subscribe(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int existed = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_subscribe_with(client, t->words[0], t->words[1], tool_flag(t, "filter"),
                                tool_flag(t, "where"), tool_flag(t, "fallback") != NULL,
                                tool_change_flags(t), &existed, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (tool_known_level(client) == 10) {
        warn_of_filters(tool_flag(t, "filter"), tool_flag(t, "where"));
        return done(t, existed ? "subscribed, its filters are replaced" : "subscribed");
    }
    return done(t, existed ? "subscribed, the filters that you named are replaced" : "subscribed");
}

int tool_topic_label(struct tool *t)
{
    struct hf_attribute labels[LABELS];
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    size_t count = t->word_count - 1;

    for (size_t i = 0; i < count; i++) {
        const char *word = t->words[1 + i];
        const char *equals = strchr(word, '=');

        if (equals == NULL || equals == word) {
            return tool_usage(t, "%s is not NAME=TEXT", word);
        }
        /* An empty text removes the label. */
        labels[i] = (struct hf_attribute){
            .name = {word, (size_t)(equals - word)},
            .type = equals[1] != '\0' ? HF_TEXT : HF_NIL,
            .bytes = {equals + 1, strlen(equals + 1)}};
    }
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_label(client, t->words[0], tool_flag(t, "queue"), labels, count,
                       &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return done(t, "changed");
}

/* Of the topic (0), or of one of its subscriptions. */
static json_t *labels_of(struct hf_topics *shown, size_t which)
{
    size_t count;
    const struct hf_attribute *labels = hf_topic_labels(shown, which, &count);

    return format_json_attributes(labels, count);
}

static json_t *subscriptions(struct hf_topics *shown)
{
    const struct hf_topic *topic = &shown->items[0];
    json_t *list = json_array();

    for (size_t i = 0; i < topic->subscription_count; i++) {
        const struct hf_subscription *s = &topic->subscriptions[i];
        json_t *one = json_pack("{s:s%}", "queue", s->queue.data, s->queue.len);

        format_json_bytes(one, "filter", s->filter);
        if (hf_topic_where(shown, i).len > 0) {
            format_json_bytes(one, "where", hf_topic_where(shown, i));
        }
        json_object_set_new(one, "labels", labels_of(shown, i + 1));
        json_object_set_new(one, "fallback", json_boolean(hf_topic_is_fallback(shown, i)));
        if (hf_topic_is_skippable(shown, i)) {
            json_object_set_new(one, "skippable", json_true());
            json_object_set_new(one, "skipped",
                                json_integer((json_int_t)hf_topic_skipped(shown, i)));
        }
        json_array_append_new(list, one);
    }
    return list;
}

static void print_labels(struct hf_topics *shown, size_t which)
{
    size_t count;
    const struct hf_attribute *labels = hf_topic_labels(shown, which, &count);

    for (size_t i = 0; i < count; i++) {
        format_print(stdout, "%*slabel.%.*s=%.*s\n", which == 0 ? 2 : 4, "", (int)labels[i].name.len,
               (const char *)labels[i].name.data, (int)labels[i].bytes.len,
               (const char *)labels[i].bytes.data);
    }
}

static void add_history(json_t *json, const struct hf_topics *shown)
{
    struct hf_topic_history h;

    hf_topic_history(shown, 0, &h);
    if (h.keep_ms != 0) {
        (void)json_object_update_new(
            json, json_pack("{s:I, s:I, s:I, s:I}", "history_messages", (json_int_t)h.messages,
                            "history_bytes", (json_int_t)h.bytes, "keep", (json_int_t)h.keep_ms,
                            "absent_after", (json_int_t)h.absent_after_ms));
    }
}

static void print_history(const struct hf_topics *shown)
{
    struct hf_topic_history h;
    char keep[FORMAT_SPAN];
    char absent[FORMAT_SPAN];

    hf_topic_history(shown, 0, &h);
    if (h.keep_ms != 0) {
        format_span(h.keep_ms, keep);
        format_span(h.absent_after_ms, absent);
        printf("  history of %" PRIu64 " messages, %" PRIu64 " bytes, keep=%s absent_after=%s\n",
               h.messages, h.bytes, keep, absent);
    }
}

static void add_held(json_t *json, const struct hf_topics *shown)
{
    struct hf_topic_held h;

    hf_topic_held(shown, 0, &h);
    (void)json_object_update_new(
        json, json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "scheduled",
                        (json_int_t)h.scheduled, "undecided", (json_int_t)h.undecided,
                        "parked", (json_int_t)h.parked, "bytes", (json_int_t)h.bytes,
                        "check_after", (json_int_t)h.check_after_ms, "check_interval",
                        (json_int_t)h.check_interval_ms, "check_max",
                        (json_int_t)h.check_max, "max_held", (json_int_t)h.max_held));
    json_object_set_new(json, "access",
                        json_string(hf_topic_is_restricted(shown, 0) ? "publisher" : "shared"));
    json_object_set_new(json, "dedup_window", json_integer(hf_topic_dedup_window(shown, 0)));
    add_history(json, shown);
}

static void print_held(const struct hf_topics *shown)
{
    struct hf_topic_held h;
    char after[FORMAT_SPAN];
    char interval[FORMAT_SPAN];

    hf_topic_held(shown, 0, &h);
    if (h.scheduled + h.undecided > 0) {
        printf("  holds %" PRIu64 " scheduled, %" PRIu64 " undecided (%" PRIu64
               " past their last check), %" PRIu64 " bytes\n",
               h.scheduled, h.undecided, h.parked, h.bytes);
    }
    if (h.undecided > 0 || h.max_held != 0 || h.check_after_ms != LIMIT_CHECK_AFTER_DEFAULT_MS ||
        h.check_interval_ms != LIMIT_CHECK_INTERVAL_DEFAULT_MS || h.check_max != LIMIT_CHECKS_DEFAULT) {
        format_span(h.check_after_ms, after);
        format_span(h.check_interval_ms, interval);
        printf("  check_after=%s check_interval=%s check_max=%u max_held=%" PRIu64 "\n",
               after, interval, h.check_max, h.max_held);
    }
    if (hf_topic_is_restricted(shown, 0)) {
        printf("  access=publisher\n");
    }
    if (hf_topic_dedup_window(shown, 0) != LIMIT_DEDUP_WINDOW_DEFAULT_MS) {
        char window[FORMAT_SPAN];

        format_span(hf_topic_dedup_window(shown, 0), window);
        printf("  dedup_window=%s\n", window);
    }
    print_history(shown);
}

/* `whole`: it is the answer to a show, and not one of a list. */
static void print_topic(const struct tool *t, struct hf_topics *shown, size_t which, bool whole)
{
    const struct hf_topic *topic = &shown->items[which];
    const int64_t frozen_at = hf_topic_frozen_at(shown, which);
    char text[FORMAT_TIME];
    json_t *json;

    if (t->json) {
        json = json_pack("{s:s%, s:I, s:I, s:I}", "topic", topic->name.data,
                         topic->name.len, "created_at", (json_int_t)topic->created_ms,
                         "published", (json_int_t)topic->published, "subscribers",
                         (json_int_t)topic->subscribers);
        if (whole) {
            json_object_set_new(json, "labels", labels_of(shown, 0));
            json_object_set_new(json, "subscriptions", subscriptions(shown));
            json_object_set_new(json, "unrouted",
                                json_integer((json_int_t)hf_topic_unrouted(shown, 0)));
            add_held(json, shown);
        }
        tool_add_frozen(json, frozen_at, hf_topic_frozen_reason(shown, which));
        tool_print(json);
        return;
    }
    if (!whole) {
        printf("%.*s\n", (int)topic->name.len, (const char *)topic->name.data);
        if (frozen_at != 0) { /* On stderr, because scripts read one name from each line. */
            format_print(stderr, "holdfast: topic %.*s is frozen\n", (int)topic->name.len,
                         (const char *)topic->name.data);
        }
        return;
    }
    format_time(topic->created_ms, text);
    printf("%.*s  created %s  %" PRIu64 " published  %" PRIu64 " subscriber%s\n",
           (int)topic->name.len, (const char *)topic->name.data, text,
           topic->published, topic->subscribers, topic->subscribers == 1 ? "" : "s");
    if (hf_topic_unrouted(shown, 0) > 0) {
        printf("  %" PRIu64 " taken by no queue\n", hf_topic_unrouted(shown, 0));
    }
    tool_print_frozen(frozen_at, hf_topic_frozen_reason(shown, which));
    print_held(shown);
    print_labels(shown, 0);
    for (size_t i = 0; i < topic->subscription_count; i++) {
        const struct hf_subscription *s = &topic->subscriptions[i];
        struct hf_bytes where = hf_topic_where(shown, i);

        format_print(stdout, "  %.*s  %.*s%s\n", (int)s->queue.len, (const char *)s->queue.data,
               (int)s->filter.len, (const char *)s->filter.data,
               hf_topic_is_fallback(shown, i) ? "  (fallback)" : "");
        if (where.len > 0) {
            format_print(stdout, "    where %.*s\n", (int)where.len, (const char *)where.data);
        }
        if (hf_topic_is_skippable(shown, i)) {
            printf("    skipped when it cannot take a message; missed so far: %" PRIu64 "\n",
                   hf_topic_skipped(shown, i));
        }
        print_labels(shown, i + 1);
    }
}

int tool_topic_show(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_topics *topics;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_topic_show(client, t->words[0], &topics, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    print_topic(t, topics, 0, true);
    hf_topics_free(topics);
    return TOOL_DONE;
}

int tool_topic_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct tool_cursor after = {0};
    struct hf_topics *topics;
    struct hf_error error;
    bool more;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    do {
        if (hf_topic_list(client, t->word_count > 0 ? t->words[0] : NULL, after.text,
                          PAGE, &topics, &error) != HF_OK) {
            return tool_refused(t, NULL, &error);
        }
        for (size_t i = 0; i < topics->count; i++) {
            print_topic(t, topics, i, false);
        }
        more = topics->more && topics->count > 0 &&
               tool_turn_page(&after, client_slice(topics->items[topics->count - 1].name));
        hf_topics_free(topics);
    } while (more);
    return TOOL_DONE;
}
