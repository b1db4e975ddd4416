/* tool_queue.c: queue create, set, show, list, delete, purge; stats. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_frozen.h"
#include "broker/tool/tool_ineffective.h"
#include "broker/tool/tool_selection.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ATTRIBUTES_MAX 64u
#define PAGE           1000u
#define SINGLE         "single_active_consumer"

/* Read k=v from words or --set. Returns TOOL_DONE or TOOL_USAGE. */
/* The n-th k=v: the words behind the queue, then those of --set. */
static const char *next_pair(const struct tool *t, unsigned n)
{
    return n + 1 < t->word_count ? t->words[n + 1]
                                 : tool_flag_at(t, "set", n + 1 - t->word_count);
}

static int read_attributes(struct tool *t, struct hf_attribute *out, size_t *count)
{
    char why[FORMAT_WHY];
    const char *pair;

    *count = 0;
    while ((pair = next_pair(t, (unsigned)*count)) != NULL) {
        if (*count == ATTRIBUTES_MAX) {
            return tool_usage(t, "too many attributes (at most %u)", ATTRIBUTES_MAX);
        }
        if (!format_read_setting(pair, &out[*count], why)) {
            return tool_usage(t, "%s", why);
        }
        (*count)++;
    }
    return TOOL_DONE;
}

static int create(struct tool *t, bool ensures)
{
    struct hf_attribute attributes[ATTRIBUTES_MAX];
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    size_t count;
    int existed = 0;
    int rc = read_attributes(t, attributes, &count);

    if (rc != TOOL_DONE || client == NULL) {
        return TOOL_USAGE;
    }
    rc = ensures ? hf_queue_ensure_with(client, t->words[0], attributes, count,
                                        tool_change_flags(t), &existed, &error)
                 : hf_queue_create(client, t->words[0], attributes, count, &existed, &error);
    if (rc != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    ineffective_warn(stderr, client, t->words[0], attributes, count);
    if (t->json) {
        tool_print(json_pack("{s:s, s:b}", "queue", t->words[0], "existed", existed));
    } else {
        printf("%s %s\n", t->words[0], existed ? "was there already" : "created");
    }
    return TOOL_DONE;
}

int tool_queue_create(struct tool *t)
{
    return create(t, false);
}

int tool_queue_ensure(struct tool *t)
{
    return create(t, true);
}

int tool_queue_set(struct tool *t)
{
    bool dry_run = tool_flag(t, "dry-run") != NULL;
    struct hf_attribute attributes[ATTRIBUTES_MAX];
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    size_t count;
    int rc = read_attributes(t, attributes, &count);

    if (rc != TOOL_DONE || client == NULL) {
        return TOOL_USAGE;
    }
    if (count == 0) {
        return tool_usage(t, "specify at least one NAME=VALUE");
    }
    if (hf_queue_set_with(client, t->words[0], attributes, count, tool_change_flags(t),
                          &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (!dry_run) {
        ineffective_warn(stderr, client, t->words[0], attributes, count);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:o*}", "queue", t->words[0], "dry_run",
                             dry_run ? json_true() : NULL));
    } else {
        printf("%s %s\n", t->words[0], dry_run ? "stays as it is (dry run)" : "changed");
    }
    return TOOL_DONE;
}

static void print_attributes(const struct hf_queue *q)
{
    for (size_t i = 0; i < q->attribute_count; i++) {
        const struct hf_attribute *a = &q->attributes[i];

        format_print(stdout, "  %-20.*s ", (int)a->name.len, (const char *)a->name.data);
        format_setting(stdout, a);
        putchar('\n');
    }
}

static json_t *json_of(const struct hf_queues *queues, size_t i, bool attributes)
{
    const struct op_queue_info *info = tool_queue_info(queues, i);
    json_t *json = format_json_queue(&queues->items[i], attributes, true);

    json_object_set_new(json, "displaced",
                        json_integer((json_int_t)hf_queue_displaced(queues, i)));
    json_object_set_new(json, "dead", json_integer((json_int_t)hf_queue_dead(queues, i)));
    json_object_set_new(json, "retrying", json_integer((json_int_t)hf_queue_retrying(queues, i)));
    json_object_set_new(json, "postponed", json_integer((json_int_t)hf_queue_postponed(queues, i)));
    json_object_set_new(json, "lag", json_integer((json_int_t)tool_queue_info(queues, i)->lag));
    json_object_set_new(json, "rate_limited_until",
                        json_integer((json_int_t)hf_queue_rate_limited_until(queues, i)));
    json_object_set_new(json, "rate_limited_ms",
                        json_integer((json_int_t)hf_queue_rate_limited_ms(queues, i)));
    json_object_set_new(json, "rate_limited_groups",
                        json_integer((json_int_t)hf_queue_rate_limited_groups(queues, i)));
    json_object_set_new(json, "finished", json_integer((json_int_t)info->finished));
    json_object_set_new(json, "history_bytes", json_integer((json_int_t)info->history_bytes));
    json_object_set_new(json, "active_bundles", json_integer((json_int_t)info->active_bundles));
    tool_add_frozen(json, hf_queue_frozen_at(queues, i), hf_queue_frozen_reason(queues, i));
    return json;
}

static void print_rate_limits(const struct hf_queues *queues, size_t i)
{
    if (hf_queue_rate_limited_until(queues, i) != 0) {
        char until[FORMAT_TIME];

        format_time(hf_queue_rate_limited_until(queues, i), until);
        printf("  at its rate limit until %s\n", until);
    }
    if (hf_queue_rate_limited_groups(queues, i) > 0) {
        printf("  groups that are paused or at their rate limit: %" PRIu64 "\n",
               hf_queue_rate_limited_groups(queues, i));
    }
}

static void print_jobs(const struct op_queue_info *info)
{
    if (info->finished > 0 || info->history_bytes > 0) {
        printf("  history: %" PRIu64 " finished job%s, %" PRIu64 " bytes (see 'holdfast job list')\n",
               info->finished, info->finished == 1 ? "" : "s", info->history_bytes);
    }
    if (info->active_bundles > 0) {
        printf("  active bundles: %" PRIu64 " (see 'holdfast bundle list')\n", info->active_bundles);
    }
}

static void print_counters(const struct hf_queues *queues, size_t i)
{
    const struct hf_queue *q = &queues->items[i];
    char age[FORMAT_SPAN] = "";

    if (q->ready > 0) {
        format_span(q->oldest_ready_ms, age);
    }
    printf("  ready %" PRIu64 "%s%s%s, leased %" PRIu64 ", scheduled %" PRIu64
           " (overdue %" PRIu64 "), parked %" PRIu64 ", acked %" PRIu64
           ", bytes %" PRIu64 "\n",
           q->ready, age[0] != '\0' ? " (oldest " : "", age, age[0] != '\0' ? ")" : "",
           q->leased, q->scheduled, q->overdue, q->parked, q->acked, q->bytes);
    printf("  ever: sent %" PRIu64 ", received %" PRIu64 ", acked %" PRIu64
           ", failed %" PRIu64 ", dead-lettered %" PRIu64 ", expired %" PRIu64
           ", purged %" PRIu64 "\n",
           q->sent, q->received, q->acked_total, q->failed, q->dead_lettered, q->expired,
           q->purged);
    if (hf_queue_displaced(queues, i) > 0) {
        printf("  displaced by newer messages: %" PRIu64 "\n", hf_queue_displaced(queues, i));
    }
    if (hf_queue_retrying(queues, i) > 0) {
        printf("  waiting for a retry: %" PRIu64 " (see 'holdfast peek --state retrying')\n",
               hf_queue_retrying(queues, i));
    }
    if (hf_queue_postponed(queues, i) > 0) {
        printf("  postponed by a consumer: %" PRIu64 " (see 'holdfast schedule list')\n",
               hf_queue_postponed(queues, i));
    }
    if (tool_queue_info(queues, i)->lag > 0) {
        printf("  still in the history of its topic: %" PRIu64 "\n", tool_queue_info(queues, i)->lag);
    }
    if (hf_queue_dead(queues, i) > 0) {
        printf("  dead letters: %" PRIu64 " (see 'holdfast failed list')\n", hf_queue_dead(queues, i));
    }
    print_jobs(tool_queue_info(queues, i));
    print_rate_limits(queues, i);
    tool_print_frozen(hf_queue_frozen_at(queues, i), hf_queue_frozen_reason(queues, i));
    if (q->paused != HF_PAUSE_NONE) {
        char until[FORMAT_TIME] = "it is resumed";

        if (q->paused_until != 0) {
            format_time(q->paused_until, until);
        }
        format_print(stdout, "  PAUSED (%s) until %s%s%.*s\n", format_pause(q->paused), until,
               q->pause_reason.len > 0 ? ": " : "", (int)q->pause_reason.len,
               (const char *)q->pause_reason.data);
    }
}

static void print_name(const struct hf_queue *q)
{
    printf("%.*s\n", (int)q->name.len, (const char *)q->name.data);
}

int tool_queue_show(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_queues *queues;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_queue_show(client, t->words[0], &queues, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    for (size_t i = 0; i < queues->count; i++) {
        if (t->json) {
            tool_print(json_of(queues, i, true));
        } else {
            print_name(&queues->items[i]);
            print_attributes(&queues->items[i]);
            print_counters(queues, i);
        }
    }
    hf_queues_free(queues);
    return TOOL_DONE;
}

/* Page through list or stats of all queues, in the order of their names. */
static int each_page(struct tool *t, bool counters)
{
    struct hf_client *client = tool_client(t);
    const char *prefix = !counters && t->word_count > 0 ? t->words[0] : NULL;
    struct tool_cursor after = {0};
    struct hf_queues *queues;
    struct hf_error error;
    bool more = true;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    while (more) {
        int rc = counters ? hf_stats(client, NULL, after.text, PAGE, &queues, &error)
                          : hf_queue_list(client, prefix, after.text, PAGE, &queues,
                                          &error);

        if (rc != HF_OK) {
            return tool_refused(t, prefix, &error);
        }
        for (size_t i = 0; i < queues->count; i++) {
            const struct hf_queue *q = &queues->items[i];

            if (t->json) {
                tool_print(json_of(queues, i, false));
            } else {
                print_name(q);
            }
            if (!t->json && !counters && hf_queue_frozen_at(queues, i) != 0) {
                /* On stderr, because scripts read one name from each line. */
                format_print(stderr, "holdfast: queue %.*s is frozen\n", (int)q->name.len,
                             (const char *)q->name.data);
            }
            if (!t->json && counters) {
                print_counters(queues, i);
            }
        }
        more = queues->more && queues->count > 0 &&
               tool_turn_page(&after, client_slice(queues->items[queues->count - 1].name));
        hf_queues_free(queues);
    }
    return TOOL_DONE;
}

int tool_queue_list(struct tool *t)
{
    return each_page(t, false);
}

/* A message that the active consumer has, of a queue that serves one at a time; NULL: there
 * is none. */
static int find_active(struct hf_client *client, const struct tool *t,
                       const struct hf_queue *q, struct hf_messages **held)
{
    const struct hf_bytes start = {NULL, 0};
    struct hf_error error;
    bool single = false;

    for (size_t i = 0; i < q->attribute_count; i++) {
        const struct hf_attribute *a = &q->attributes[i];

        single = single || (a->integer != 0 && a->name.len == strlen(SINGLE) &&
                            memcmp(a->name.data, SINGLE, a->name.len) == 0);
    }
    /* A user who may not peek gets the counts alone. */
    if (single && q->leased > 0 &&
        hf_peek(client, t->words[0], HF_MESSAGE_LEASED, start, 1, held, &error) != HF_OK &&
        error.status != HF_E_ACCESS_DENIED) {
        return tool_refused(t, t->words[0], &error);
    }
    if (*held != NULL && (*held)->count == 0) {
        hf_messages_free(*held); /* settled meanwhile */
        *held = NULL;
    }
    return TOOL_DONE;
}

static int print_stats(struct hf_client *client, const struct tool *t,
                       const struct hf_queues *queues, size_t i)
{
    const struct hf_queue *q = &queues->items[i];
    struct hf_messages *held = NULL;
    struct hf_bytes active = {"", 0};
    int rc = find_active(client, t, q, &held);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (held != NULL) {
        active = held->items[0].consumer;
    }
    if (t->json) {
        json_t *object = json_of(queues, i, false);

        if (held != NULL) {
            format_json_bytes(object, "active_consumer", active);
        }
        tool_print(object);
    } else {
        print_name(q);
        print_counters(queues, i);
        if (held != NULL) {
            format_print(stdout, "  active consumer: %.*s\n", (int)active.len,
                   (const char *)active.data);
        }
    }
    hf_messages_free(held);
    return TOOL_DONE;
}

int tool_stats(struct tool *t)
{
    struct hf_client *client;
    struct hf_queues *queues;
    struct hf_error error;
    int rc;

    if (t->word_count == 0) {
        return each_page(t, true);
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_stats(client, t->words[0], NULL, 1, &queues, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    rc = queues->count > 0 ? print_stats(client, t, queues, 0) : TOOL_DONE;
    hf_queues_free(queues);
    return rc;
}

static int print_count(struct tool *t, const char *word, uint64_t count)
{
    if (t->json) {
        tool_print(json_pack("{s:s, s:I}", "queue", t->words[0], "messages",
                             (json_int_t)count));
    } else {
        printf("%s %s (%" PRIu64 " messages)\n", t->words[0], word, count);
    }
    return TOOL_DONE;
}

/* What a purge of these states would take now; 0: of all, what is leased included. */
static int count_states(struct tool *t, unsigned states, uint64_t *out,
                        struct hf_error *error)
{
    struct hf_queues *queues;
    const struct hf_queue *q;
    uint64_t count;
    int rc = hf_stats(tool_client(t), t->words[0], NULL, 1, &queues, error);

    if (rc != HF_OK) {
        return rc;
    }
    q = &queues->items[0];
    count = states == 0 ? q->ready + q->leased + q->scheduled + q->parked + q->acked : 0;
    count += (states & 1u << HF_MESSAGE_READY) != 0 ? q->ready : 0;
    count += (states & 1u << HF_MESSAGE_SCHEDULED) != 0 ? q->scheduled : 0;
    count += (states & 1u << HF_MESSAGE_PARKED) != 0 ? q->parked : 0;
    count += (states & 1u << HF_MESSAGE_ACKED) != 0 ? q->acked : 0;
    hf_queues_free(queues);
    *out = count;
    return HF_OK;
}

static int count_purge(struct tool *t, unsigned states)
{
    struct hf_error error;
    uint64_t count = 0;

    if (count_states(t, states, &count, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return print_count(t, "would be purged", count);
}

struct purge_progress {
    struct progress *progress;
    uint64_t total; /* 0 if unknown */
};

static void on_purge_step(void *ctx, uint64_t done, uint64_t total)
{
    const struct purge_progress *p = ctx;

    (void)total; /* the library does not know it */
    progress_report(p->progress, done, p->total);
}

static int purge_in_steps(struct tool *t, const struct hf_purge *purge, uint64_t *count,
                          struct hf_error *error)
{
    struct purge_progress p = {.progress = t->progress};
    int rc;

    progress_start(t->progress, stderr, "purge", PROGRESS_MESSAGES);
    if (progress_is_on(t->progress) && !purge->has_before) {
        (void)count_states(t, purge->states, &p.total, error); /* the total is optional */
    }
    hf_on_progress(t->client, on_purge_step, &p);
    rc = hf_queue_purge_some(t->client, t->words[0], purge, count, error);
    hf_on_progress(t->client, NULL, NULL);
    progress_clear(t->progress);
    return rc;
}

int tool_queue_delete(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    bool force = tool_flag(t, "force") != NULL;
    struct hf_error error;
    uint64_t count = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_queue_delete(client, t->words[0], force, &count, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return print_count(t, "deleted", count);
}

/* "ready" ... as the bit of a purge; 0: no such state. */
static unsigned state_bit(const char *name)
{
    static const int states[] = {HF_MESSAGE_READY, HF_MESSAGE_SCHEDULED,
                                 HF_MESSAGE_PARKED, HF_MESSAGE_ACKED};

    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        if (strcmp(name, format_state(states[i])) == 0) {
            return 1u << states[i];
        }
    }
    return 0;
}

static int purge_history(struct tool *t, const struct hf_purge *purge)
{
    struct hf_error error;
    uint64_t count = 0;

    if (purge->states != 0 || tool_flag(t, "dry-run") != NULL) {
        return tool_usage(t, "--history cannot be used with --state or --dry-run");
    }
    if (hf_queue_purge_history(t->client, t->words[0], purge->has_before ? &purge->before_ms : NULL,
                               &count, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I}", "queue", t->words[0], "jobs", (json_int_t)count));
    } else {
        printf("purged the history of %" PRIu64 " job%s\n", count, count == 1 ? "" : "s");
    }
    return TOOL_DONE;
}

/* The library has no function for this. */
static int purge_tag(struct tool *t, const struct hf_purge *purge)
{
    struct op_request request = {
        .op = OP_QUEUE_PURGE,
        .queue_purge = {.queue = slice_text(t->words[0]),
                        .states = purge->states,
                        .before = {purge->has_before, purge->before_ms}}};
    uint64_t count = 0;
    int rc;

    if (tool_flag(t, "history") != NULL || tool_flag(t, "dry-run") != NULL) {
        return tool_usage(t, "--tag cannot be used with --history or --dry-run; 'holdfast peek "
                             "--tag' lists the messages");
    }
    if (!selection_read_name(t, "tag", LIMIT_TAG, &request.queue_purge.tag)) {
        return TOOL_USAGE;
    }
    rc = tool_purge_in_steps(t, request, &count);
    return rc == TOOL_DONE ? print_count(t, "purged", count) : rc;
}

int tool_queue_purge(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_purge purge = {.states = 0};
    struct hf_error error;
    const char *name;
    uint64_t count = 0;
    bool has_before;
    int rc;

    if (client == NULL || !tool_flag_time(t, "before", &has_before, &purge.before_ms)) {
        return TOOL_USAGE;
    }
    if (tool_flag(t, "group") != NULL) {
        return tool_queue_purge_group(t, tool_flag(t, "group"));
    }
    purge.has_before = has_before;
    for (unsigned n = 0; (name = tool_flag_at(t, "state", n)) != NULL; n++) {
        unsigned bit = state_bit(name);

        if (bit == 0) {
            return tool_usage(t, "--state %s is not ready, scheduled, parked or acked",
                              name);
        }
        purge.states |= bit;
    }
    if (tool_flag(t, "tag") != NULL) {
        return purge_tag(t, &purge);
    }
    if (tool_flag(t, "history") != NULL) {
        return purge_history(t, &purge);
    }
    if (tool_flag(t, "dry-run") != NULL) {
        return has_before ? tool_usage(t, "--dry-run cannot be used with --before")
                          : count_purge(t, purge.states);
    }
    rc = purge.states == 0 && !has_before
             ? hf_queue_purge(client, t->words[0], &count, &error)
             : purge_in_steps(t, &purge, &count, &error);
    if (rc != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return print_count(t, "purged", count);
}

/* Replay all messages that were acked since `from_ms`. With `due_from`, each response has a cursor
 * that leads past the skipped messages. */
static int replay_since(struct tool *t, int64_t from_ms)
{
    struct op_request request = {.op = OP_REPLAY,
                                 .replay = {.queue = slice_text(t->words[0]),
                                            .from = {.set = true, .value = from_ms},
                                            .due_from.set = true}};
    struct client_answer *last = NULL;
    uint64_t count = 0;
    uint64_t skipped = 0;
    int rc;

    do {
        struct client_answer *next = NULL;

        rc = tool_ask(t, &request, NULL, &next);
        client_answer_free(last);
        last = next;
        if (rc != TOOL_DONE) {
            return rc;
        }
        count += last->reply.count.count;
        skipped += last->reply.count.skipped;
        request.replay.cursor = last->reply.count.cursor;
        if (!request.replay.to.set) {
            /* What is acked again meanwhile is not replayed a second time. */
            request.replay.to = client_optional(true, last->reply.stamp.cluster_ms + 1);
        }
    } while (last->reply.count.more);
    client_answer_free(last);
    (void)print_count(t, "replayed", count);
    return tool_report_skipped(t, OP_REPLAY, skipped);
}

int tool_replay(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_replay replay = {.has_id = t->word_count > 1};
    struct hf_error error;
    uint64_t count = 0;
    bool has_from;

    if (client == NULL || !tool_flag_time(t, "from", &has_from, &replay.from_ms)) {
        return TOOL_USAGE;
    }
    if (replay.has_id == has_from) {
        return tool_usage(t, "specify a message ID or --from TIME");
    }
    if (replay.has_id && !format_read_id(t->words[1], &replay.id)) {
        return tool_usage(t, "%s is not a message ID", t->words[1]);
    }
    if (has_from) {
        return replay_since(t, replay.from_ms);
    }
    if (hf_replay(client, t->words[0], &replay, &count, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return print_count(t, "replayed", count);
}

int tool_reclaim(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_reclaim reclaim = {.consumer = tool_flag(t, "consumer")};
    struct hf_error error;
    uint64_t count = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if ((reclaim.consumer != NULL) == (t->word_count > 1)) {
        return tool_usage(t, "specify a message ID or --consumer NAME ('holdfast "
                             "peek %s --state leased' shows both)",
                          t->words[0]);
    }
    if (reclaim.consumer == NULL && hf_id_parse(t->words[1], &reclaim.id) != HF_OK) {
        return tool_usage(t, "%s is not a message ID", t->words[1]);
    }
    if (hf_reclaim(client, t->words[0], &reclaim, &count, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (count == 0 && reclaim.consumer != NULL) {
        fprintf(stderr,
                "holdfast: reclaim: %s holds no messages from %s: 'holdfast peek %s "
                "--state leased' shows the current consumers\n",
                reclaim.consumer, t->words[0], t->words[0]);
    }
    return print_count(t, "reclaimed", count);
}

static int pause_queue(struct tool *t, int mode, const struct hf_pause *pause)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_queue_pause(client, t->words[0], mode, pause, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "queue", t->words[0], "paused",
                             format_pause(mode)));
    } else {
        printf("%s %s\n", t->words[0], mode == HF_PAUSE_NONE ? "resumed" : "paused");
    }
    return TOOL_DONE;
}

int tool_queue_pause(struct tool *t)
{
    const char *name = tool_flag(t, "mode");
    struct hf_pause pause = {.has_until = 0};
    int mode = HF_PAUSE_RECEIVE;
    bool has_until;

    if (!tool_flag_time(t, "until", &has_until, &pause.until_ms)) {
        return TOOL_USAGE;
    }
    while (name != NULL && mode <= HF_PAUSE_BOTH && strcmp(name, format_pause(mode)) != 0) {
        mode++;
    }
    if (mode > HF_PAUSE_BOTH) {
        return tool_usage(t, "--mode %s is not receive, send or both", name);
    }
    pause.has_until = has_until;
    pause.reason = hf_text(tool_flag(t, "reason"));
    return pause_queue(t, mode, &pause);
}

int tool_queue_resume(struct tool *t)
{
    const char *group = tool_flag(t, "group");

    return group != NULL ? tool_queue_resume_group(t, group) : pause_queue(t, HF_PAUSE_NONE, NULL);
}
