/* tool_archive_recover.c: `archive recover`: holdfastd writes a plan of what a delete or purge removed
 * (broker/archive/plan.h), and this sends it to the running cluster. Whatever exists there stays as it is:
 * the queue keeps its attributes, and a rule is not replaced. Rules come last, so that none fires into
 * the middle of a group. */
#include "broker/tool/archive/tool_archive_resend.h"

#include "broker/archive/folders.h"
#include "broker/archive/plan.h"
#include "broker/definitions/definitions.h"
#include "broker/tool/archive/tool_archive_replay.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_commands.h"
#include "proto/bytes.h"
#include "proto/crc32c.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#define ITEM_ARENA_BYTES (64u << 20)

struct recovery {
    struct tool *tool;
    char folder[PATH_MAX];
    const char *work;
    int64_t entry; /* 0: the queue as it was at until_ms. */
    int64_t until_ms;
    uint64_t cluster_id; /* Of the archive. */
    uint64_t foreign_id; /* Of the cluster, if it is another. */
    int64_t cluster_ms;
    bool differs; /* The queue exists with other attributes or labels. */
    bool paused;
    bool pause_left_out;
    bool previewed; /* A dry run has read the progress of earlier runs. */
    FILE *plan;
    struct arena arena; /* Of one item. */
    json_t *summary;
    json_t *existing_rules; /* By key; NULL until it is needed. */
    uint64_t rules_kept;
    struct resend resend;
};

static const char *text_of(const struct recovery *r, const char *key)
{
    const char *text = json_string_value(json_object_get(r->summary, key));

    return text != NULL ? text : "";
}

static uint64_t number_of(const struct recovery *r, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(r->summary, key));
}

static int fail_plan(const struct recovery *r)
{
    return tool_failed(
        r->tool, "the plan that holdfastd wrote cannot be read",
        "check the disk, and use holdfast and holdfastd of the same version");
}

/* ---- the plan ---- */

static int open_plan_file(struct recovery *r)
{
    char path[PATH_MAX + 128];
    int fd;

    (void)snprintf(path, sizeof path, "%s/.holdfast-plan-XXXXXX", r->work);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        (void)unlink(path);
        r->plan = fdopen(fd, "r");
    }
    if (r->plan == NULL) {
        (void)snprintf(path, sizeof path, "cannot write to %.4000s: %.60s", r->work,
                       strerror(errno));
        return tool_failed(
            r->tool, path,
            "run this as the owner of the archive, or name another place with --work");
    }
    return TOOL_DONE;
}

static int make_plan(struct recovery *r)
{
    struct tool_daemon_call call = {0};
    struct slice bytes;
    uint32_t kind;
    int code = open_plan_file(r);

    if (code != TOOL_DONE) {
        return code;
    }
    if (!tool_archive_call(r->tool, "recover", r->folder, &call)) {
        return TOOL_USAGE;
    }
    tool_daemon_add(&call, "%s=%" PRId64, r->entry != 0 ? "entry" : "until",
                    r->entry != 0 ? r->entry : r->until_ms);
    code = tool_daemon_run(r->tool, &call, fileno(r->plan));
    if (code != TOOL_DONE) {
        return code;
    }
    if (fseek(r->plan, 0, SEEK_SET) == 0 &&
        plan_read(r->plan, &r->arena, &kind, &bytes) && kind == PLAN_SUMMARY) {
        r->summary =
            json_loadb((const char *)bytes.data, bytes.len, JSON_ALLOW_NUL, NULL);
    }
    return r->summary != NULL ? TOOL_DONE : fail_plan(r);
}

/* ---- carrying it out ---- */

static int create_queue(struct recovery *r, const struct op_request *create)
{
    struct client_answer *answer;
    struct hf_error error;
    int rc = resend_show(r->tool, false, r->resend.queue, &answer, &error);

    if (rc == HF_OK) {
        const struct op_queue_list_reply *found = &answer->reply.queue_list;

        r->differs =
            found->count != 1 ||
            !slice_equal(found->queues->attributes, create->queue_create.attributes) ||
            !slice_equal(found->queues->labels, create->queue_create.labels);
        client_answer_free(answer);
    }
    rc = rc == HF_E_QUEUE_NOT_FOUND ? resend_ask(r->tool, create, NULL, &error) : rc;
    if (rc == HF_OK || rc == HF_E_QUEUE_EXISTS) {
        r->differs |= rc != HF_OK;
        return TOOL_DONE;
    }
    rc = tool_refused(r->tool, text_of(r, "into"), &error);
    if (!error.unreachable && error.status != HF_E_ACCESS_DENIED &&
        error.status != HF_E_AUTH_FAILED) {
        fputs("holdfast: archive recover: the queue cannot be created as it was: "
              "create it yourself, and run the "
              "same command again\n",
              stderr);
    }
    return rc;
}

/* A queue that has got other messages is in use again, and is not stopped. */
static int pause_queue(struct recovery *r, const struct op_request *request,
                       struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    if (request->pause.until.set && request->pause.until.value <= r->cluster_ms) {
        return HF_OK;
    }
    rc = resend_show(r->tool, false, r->resend.queue, &answer, error);
    if (rc != HF_OK) {
        return rc;
    }
    for (uint32_t i = 0; i < answer->reply.queue_list.count; i++) {
        const struct op_queue_info *q = &answer->reply.queue_list.queues[i];

        rc = q->sent == r->resend.seen ? resend_ask(r->tool, request, NULL, error)
                                       : HF_OK;
        r->paused = q->sent == r->resend.seen || q->paused != PAUSE_NONE;
        r->pause_left_out = !r->paused;
        if (rc == HF_E_INVALID_ARGUMENT && request->pause.until.set) {
            rc = HF_OK; /* The pause has run out since the recovery began. */
            r->paused = q->paused != PAUSE_NONE;
        }
    }
    client_answer_free(answer);
    return rc;
}

static int subscribe(struct recovery *r, const struct op_request *request,
                     struct hf_error *error)
{
    struct client_answer *answer;
    int rc = resend_show(r->tool, true, r->resend.queue, &answer, error);
    bool exists = false;

    if (rc != HF_OK) {
        return rc;
    }
    for (uint32_t i = 0; answer->reply.topic_list.count == 1 &&
                         i < answer->reply.topic_list.topics->subscription_count;
         i++) {
        exists |= slice_equal(answer->reply.topic_list.topics->subscriptions[i].queue,
                              request->topic_subscribe.queue);
    }
    client_answer_free(answer);
    return exists ? HF_OK : resend_ask(r->tool, request, NULL, error);
}

static int list_rules(struct recovery *r, struct slice queue, struct hf_error *error)
{
    struct op_request list = {.op = OP_RECUR_LIST,
                              .recur_list = {.queue = queue, .limit = LIMIT_LIST}};
    struct tool_cursor after = {0};
    bool more = true;

    r->existing_rules = json_object();
    while (more) {
        struct client_answer *answer;
        int rc = resend_ask(r->tool, &list, &answer, error);

        if (rc != HF_OK) {
            return rc;
        }
        for (uint32_t i = 0; i < answer->reply.recur_list.count; i++) {
            struct slice key = answer->reply.recur_list.recurs[i].key;

            (void)tool_turn_page(&after, key);
            list.recur_list.after = after.position;
            json_object_setn_new_nocheck(r->existing_rules, (const char *)key.data,
                                         key.len, json_true());
        }
        more = answer->reply.recur_list.more;
        client_answer_free(answer);
    }
    return HF_OK;
}

static int set_rule(struct recovery *r, const struct op_request *request,
                    struct hf_error *error)
{
    const struct op_recur_set *rule = &request->recur_set;
    int rc = r->existing_rules == NULL ? list_rules(r, rule->queue, error) : HF_OK;

    if (rc == HF_OK && json_object_getn(r->existing_rules, (const char *)rule->key.data,
                                        rule->key.len) != NULL) {
        r->rules_kept++;
    } else if (rc == HF_OK) {
        rc = resend_ask(r->tool, request, NULL, error);
    }
    return rc;
}

static int take_request(struct recovery *r, const struct op_request *request)
{
    struct hf_error error;
    int rc;

    switch (request->op) {
    case OP_QUEUE_CREATE:
        return create_queue(r, request);
    case OP_PAUSE:
        rc = pause_queue(r, request, &error);
        break;
    case OP_RECUR_SET:
        rc = set_rule(r, request, &error);
        break;
    case OP_TOPIC_CREATE:
        rc = resend_ask(r->tool, request, NULL, &error);
        break;
    case OP_TOPIC_SUBSCRIBE:
        rc = subscribe(r, request, &error);
        break;
    default:
        return fail_plan(r);
    }
    return rc == HF_OK ? TOOL_DONE : tool_refused(r->tool, NULL, &error);
}

static int take_item(struct recovery *r, uint32_t kind, struct slice bytes)
{
    struct op_request request;
    struct op_error ignored;
    int code;

    if (kind == OP_SEND) {
        return resend_add(&r->resend, bytes);
    }
    code = resend_flush(&r->resend);
    if (code != TOOL_DONE || kind == 0) {
        return code;
    }
    if (op_name(kind) == NULL || op_decode_fields(bytes, (enum op_code)kind, &r->arena,
                                                  &request, &ignored) != HF_OK) {
        return fail_plan(r);
    }
    request.op = (enum op_code)kind;
    return take_request(r, &request);
}

static bool has_file(const char *folder, const char *name)
{
    char path[PATH_MAX + 2 * ARCHIVE_NAME_BYTES];

    (void)snprintf(path, sizeof path, "%.4000s/%s", folder, name);
    return access(path, F_OK) == 0;
}

/* One recovery is one entry, from one queue into one queue. The entry's time tells histories apart. */
static void name_recovery(struct recovery *r)
{
    struct resend *s = &r->resend;
    const char *queue = text_of(r, "queue");
    const char *into = text_of(r, "into");
    const uint32_t sum = crc32c(0, queue, strlen(queue) + 1);
    char name[2 * ARCHIVE_NAME_BYTES];

    s->to_topic = json_is_true(json_object_get(r->summary, "topic"));
    bytes_put_u64(s->hash, number_of(r, "entry"));
    bytes_put_u64(s->hash + 8, number_of(r, "time"));
    bytes_put_u64(s->hash + 16, r->cluster_id);
    bytes_put_u32(s->hash + 24, sum);
    s->hash[28] = (uint8_t)number_of(r, "kind");
    s->hash[29] = s->to_topic;
    /* Releases up to 0.9.0 wrote this file if the cluster could not record the progress. With a
     * precision of 0, the number 0 prints nothing. */
    (void)snprintf(name, sizeof name,
                   "recover-%" PRId64 "-%08" PRIx32 "%.0" PRIx64 ".progress", r->entry,
                   crc32c(sum, into, strlen(into)), r->foreign_id);
    s->has_progress_file = has_file(r->work, name) || has_file(r->folder, name);
}

static int open_progress(struct recovery *r)
{
    name_recovery(r);
    (void)snprintf(r->resend.queue, sizeof r->resend.queue, "%s", text_of(r, "into"));
    r->resend.total = number_of(r, "messages");
    return resend_open(&r->resend, tool_flag(r->tool, "again") != NULL);
}

static int carry_out(struct recovery *r)
{
    struct resend *resend = &r->resend;
    struct slice bytes = {0};
    uint32_t kind = PLAN_SUMMARY;
    int code = open_progress(r);

    progress_start(r->tool->progress, stderr, "recover", PROGRESS_MESSAGES);
    while (code == TOOL_DONE && kind != 0) {
        arena_reset(&r->arena);
        code = plan_read(r->plan, &r->arena, &kind, &bytes) ? take_item(r, kind, bytes)
                                                            : fail_plan(r);
    }
    progress_clear(r->tool->progress);
    if (code == TOOL_DONE) {
        code = resend->seen == resend->total ? resend_finish(resend) : fail_plan(r);
    }
    resend_close(resend);
    return code;
}

/* ---- the result ---- */

/* Replace each topic's counter with what it has published since. */
static void count_missed(struct recovery *r, bool dry_run)
{
    json_t *topic;
    size_t i;

    json_array_foreach(json_object_get(r->summary, "subscribed"), i, topic)
    {
        struct client_answer *answer;
        struct hf_error error;

        if (!dry_run && resend_show(r->tool, true, definitions_text(topic, "topic"),
                                    &answer, &error) == HF_OK) {
            const struct op_topic_list_reply *now = &answer->reply.topic_list;
            json_int_t before = json_integer_value(json_object_get(topic, "published"));

            if (now->count == 1 &&
                now->topics->created_at ==
                    json_integer_value(json_object_get(topic, "created")) &&
                (json_int_t)now->topics->published >= before) {
                json_object_set_new(
                    topic, "published_since",
                    json_integer((json_int_t)now->topics->published - before));
            }
            client_answer_free(answer);
        }
        json_object_del(topic, "published");
        json_object_del(topic, "created");
    }
}

static void drop_needless_definitions(struct recovery *r)
{
    json_t *all = json_object_get(r->summary, "definitions");

    if (!r->differs) {
        json_object_del(all, kind_queue.section);
    }
    if (!r->differs &&
        json_array_size(json_object_get(all, kind_topic.section)) +
                json_array_size(json_object_get(all, kind_push.section)) ==
            0) {
        json_object_del(r->summary, "definitions");
    }
}

static void print_losses(const struct recovery *r)
{
    static const char *const counts[][2] = {
        {"acked", "acked messages that the queue had retained"},
        {"undecided", "prepared messages that were not decided"},
        {"rules_left_out", "recurring rules, because of --into"},
    };
    json_t *topic;
    size_t i;

    for (i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        if (number_of(r, counts[i][0]) > 0) {
            printf("Not recovered: %s: %" PRIu64 "\n", counts[i][1],
                   number_of(r, counts[i][0]));
        }
    }
    json_array_foreach(json_object_get(r->summary, "subscribed"), i, topic)
    {
        json_t *count = json_object_get(topic, "published_since");

        format_print(stdout,
                     "Not recovered: messages published to %s while the queue is not "
                     "subscribed: ",
                     definitions_text(topic, "topic"));
        printf(count != NULL ? "up to %lld so far\n" : "not counted\n",
               json_integer_value(count));
    }
    if (r->paused || r->pause_left_out) {
        puts(r->paused
                 ? "The queue is paused, as it was: 'holdfast queue resume' ends that."
                 : "Not recovered: the pause of the queue, because it is in use again");
    }
}

static void print_definitions(const struct recovery *r)
{
    char *text = json_dumps(json_object_get(r->summary, "definitions"), JSON_COMPACT);

    if (text != NULL) {
        puts("To bring back its settings, subscriptions and push target, save the next "
             "line to a file and run 'holdfast apply FILE':");
        format_json_text(stdout, text);
        putchar('\n');
    }
    free(text);
    if (json_object_get(r->summary, "definitions_problem") != NULL) {
        format_print(
            stdout,
            "Its subscriptions and push target, if it had any, cannot be shown: %s\n",
            text_of(r, "definitions_problem"));
    }
}

static void print_result(struct recovery *r, bool dry_run)
{
    uint64_t messages = number_of(r, "messages");
    uint64_t rules = number_of(r, "rules") - r->rules_kept;
    uint64_t remaining = r->previewed ? resend_remaining(&r->resend) : messages;

    count_missed(r, dry_run);
    drop_needless_definitions(r);
    json_object_del(r->summary, "kind");
    if (dry_run) {
        json_object_update_new(
            r->summary,
            json_pack("{s:o, s:s?}", "remaining",
                      r->previewed ? json_integer((json_int_t)remaining) : json_null(),
                      "rejected", r->resend.obstacle));
    }
    if (r->tool->json) {
        json_object_update_new(
            r->summary,
            json_pack("{s:b, s:b, s:I, s:I, s:b}", "paused", r->paused,
                      "pause_left_out", r->pause_left_out, "rules", (json_int_t)rules,
                      "rules_kept", (json_int_t)r->rules_kept, "dry_run", dry_run));
        tool_print(json_incref(r->summary));
        return;
    }
    if (r->resend.obstacle != NULL) {
        printf("would recover nothing: %s: " RESEND_AGAIN_ADVICE "\n",
               r->resend.obstacle);
        return;
    }
    fputs(dry_run ? "would recover " : "recovered ", stdout);
    if (remaining < messages) {
        printf("the remaining %" PRIu64 " of ", remaining);
    }
    format_print(stdout,
                 "%" PRIu64 " message%s (%" PRIu64 " scheduled, %" PRIu64
                 " parked) and %" PRIu64 " recurring rule%s into %s\n",
                 messages, messages == 1 ? "" : "s", number_of(r, "scheduled"),
                 number_of(r, "parked"), rules, rules == 1 ? "" : "s",
                 text_of(r, "into"));
    if (r->rules_kept > 0) {
        printf("Recurring rules that exist again and were left as they are: %" PRIu64
               "\n",
               r->rules_kept);
    }
    if (json_is_true(json_object_get(r->summary, "unfinished"))) {
        puts("The archive does not have the end of this purge: it was interrupted, or "
             "its rest is in a gap.");
    } else if (r->entry != 0 &&
               messages + number_of(r, "acked") + number_of(r, "undecided") == 0) {
        printf("Entry %" PRId64
               " removed no messages: its command failed or found none.\n",
               r->entry);
    }
    print_losses(r);
    print_definitions(r);
}

static int find_folder(struct recovery *r)
{
    struct archive_catalog catalog;
    struct archive_error error;
    const struct archive_target target = {
        .has_time = r->entry == 0,
        .time_ms = r->until_ms,
        .entry = r->entry != 0 ? (uint64_t)r->entry - 1 : 0};
    int rc = archive_folders_choose(
        &catalog, r->tool->words[0],
        (struct archive_choice){.target = &target, .tell = true}, &error);

    r->cluster_id = catalog.cluster_id;
    memcpy(r->folder, catalog.path, sizeof r->folder);
    archive_catalog_done(&catalog);
    r->work =
        tool_flag(r->tool, "work") != NULL ? tool_flag(r->tool, "work") : r->folder;
    if (rc != HF_OK) {
        fprintf(stderr, "holdfast: archive recover: %s\n", error.text);
    }
    return rc == HF_OK ? TOOL_DONE : TOOL_REFUSED;
}

/* A restored cluster has another id, so this may be intended. */
static int check_foreign(const struct recovery *r)
{
    char why[160];

    if (tool_flag(r->tool, "force") != NULL) {
        return TOOL_DONE;
    }
    (void)snprintf(why, sizeof why,
                   "the archive is of cluster %016" PRIx64
                   ", but the messages would go to another cluster, %016" PRIx64,
                   r->cluster_id, r->foreign_id);
    if (r->resend.dry_run) {
        fprintf(stderr, "holdfast: archive recover: %s, which needs --force\n", why);
        return TOOL_DONE;
    }
    return tool_failed(
        r->tool, why,
        "name the right cluster with --cluster, or add --force if you have "
        "restored it since");
}

/* The replay may take long, so a wrong address or login is found before it. */
static int check_cluster(struct recovery *r)
{
    struct client_answer *answer;
    struct op_stamp position;
    struct hf_error error;

    if (tool_client(r->tool) == NULL) {
        return TOOL_USAGE;
    }
    if (client_leader_position(r->tool->client, &position, &error) != HF_OK ||
        resend_ask(r->tool, &(struct op_request){.op = OP_NODE_STATUS}, &answer,
                   &error) != HF_OK) {
        return tool_refused(r->tool, NULL, &error);
    }
    r->cluster_ms = position.cluster_ms;
    r->foreign_id = answer->reply.node_status.cluster_id != r->cluster_id
                        ? answer->reply.node_status.cluster_id
                        : 0;
    client_answer_free(answer);
    return r->foreign_id != 0 ? check_foreign(r) : TOOL_DONE;
}

/* A dry run succeeds without a cluster or a login. */
static void preview(struct recovery *r)
{
    r->resend.dry_run = true;
    if (check_cluster(r) == TOOL_DONE) {
        r->previewed = open_progress(r) == TOOL_DONE;
        resend_close(&r->resend);
    }
    if (!r->previewed) {
        fputs("holdfast: archive recover: warning: earlier runs cannot be checked, so "
              "the count includes any messages that they have recovered\n",
              stderr);
    }
}

int tool_archive_recover(struct tool *t)
{
    struct recovery r = {.tool = t, .resend = {.tool = t}};
    bool dry_run = tool_flag(t, "dry-run") != NULL;
    bool has_entry;
    bool has_until;
    int code;

    if (!tool_flag_number(t, "entry", 1, INT64_MAX, &has_entry, &r.entry) ||
        !tool_flag_time(t, "until", &has_until, &r.until_ms)) {
        return TOOL_USAGE;
    }
    if (has_until && (has_entry || tool_flag(t, "queue") == NULL)) {
        return tool_usage(t, "--until needs --queue, and takes the place of --entry");
    }
    if (!has_entry && !has_until) {
        return tool_usage(
            t, "--entry N is required: 'holdfast archive events' lists the entries");
    }
    arena_init(&r.arena, ITEM_ARENA_BYTES);
    code = find_folder(&r);
    code = code == TOOL_DONE && !dry_run ? check_cluster(&r) : code;
    code = code == TOOL_DONE ? make_plan(&r) : code;
    code = code == TOOL_DONE && !dry_run ? carry_out(&r) : code;
    if (code == TOOL_DONE && dry_run) {
        preview(&r);
    }
    if (code == TOOL_DONE) {
        print_result(&r, dry_run);
    }
    if (r.plan != NULL) {
        (void)fclose(r.plan);
    }
    json_decref(r.summary);
    json_decref(r.existing_rules);
    arena_done(&r.arena);
    return code;
}
