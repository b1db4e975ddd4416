/* tool_archive_recover.c: `archive recover`: holdfastd writes a plan of what a delete or purge removed
 * (broker/archive/plan.h), and this sends it to the running cluster. Whatever exists there stays as it is:
 * the queue keeps its attributes, and a rule is not replaced. Rules come last, so that none fires into
 * the middle of a group. */
#include "broker/tool/archive/tool_archive_resend.h"

#include "broker/archive/catalog.h"
#include "broker/archive/plan.h"
#include "broker/tool/archive/tool_archive_replay.h"
#include "broker/tool/tool_commands.h"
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
    int64_t entry;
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
    tool_daemon_add(&call, "entry=%" PRId64, r->entry);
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
    struct hf_error error;
    int rc =
        resend_ask(r->tool,
                   &(struct op_request){.op = OP_QUEUE_SHOW,
                                        .queue_show = {create->queue_create.queue}},
                   NULL, &error);

    if (rc == HF_E_QUEUE_NOT_FOUND && r->resend.progress.next > 0) {
        return tool_failed(
            r->tool,
            "the queue was deleted after an earlier run had sent some of the messages",
            "add --again to start over");
    }
    rc = rc == HF_E_QUEUE_NOT_FOUND ? resend_ask(r->tool, create, NULL, &error) : rc;
    if (rc == HF_OK || rc == HF_E_QUEUE_EXISTS) {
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

static int list_rules(struct recovery *r, struct slice queue, struct hf_error *error)
{
    struct op_request list = {.op = OP_RECUR_LIST,
                              .recur_list = {.queue = queue, .limit = LIMIT_LIST}};
    uint8_t after[LIMIT_KEY];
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

            list.recur_list.after =
                slice_of(after, key.len < sizeof after ? key.len : sizeof after);
            memcpy(after, key.data, list.recur_list.after.len);
            json_object_setn_new_nocheck(r->existing_rules, (const char *)key.data,
                                         key.len, json_true());
        }
        more = answer->reply.recur_list.more;
        client_answer_free(answer);
    }
    return HF_OK;
}

static int set_rule(struct recovery *r, const struct op_request *request)
{
    const struct op_recur_set *rule = &request->recur_set;
    struct hf_error error;
    int rc = r->existing_rules == NULL ? list_rules(r, rule->queue, &error) : HF_OK;

    if (rc == HF_OK && json_object_getn(r->existing_rules, (const char *)rule->key.data,
                                        rule->key.len) != NULL) {
        r->rules_kept++;
    } else if (rc == HF_OK) {
        rc = resend_ask(r->tool, request, NULL, &error);
    }
    return rc == HF_OK ? TOOL_DONE : tool_refused(r->tool, text_of(r, "into"), &error);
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
    if ((kind != OP_QUEUE_CREATE && kind != OP_RECUR_SET) ||
        op_decode_fields(bytes, (enum op_code)kind, &r->arena, &request, &ignored) !=
            HF_OK) {
        return fail_plan(r);
    }
    request.op = (enum op_code)kind;
    return kind == OP_QUEUE_CREATE ? create_queue(r, &request) : set_rule(r, &request);
}

/* One recovery is one entry, from one queue into one queue. */
static void name_progress_file(struct recovery *r)
{
    const char *queue = text_of(r, "queue");
    const char *into = text_of(r, "into");

    (void)snprintf(r->resend.path, sizeof r->resend.path,
                   "%s/recover-%" PRId64 "-%08" PRIx32 ".progress", r->work, r->entry,
                   crc32c(crc32c(0, queue, strlen(queue) + 1), into, strlen(into)));
}

/* A leader of an older release would skip `park`, and deliver the parked messages. */
static int check_level(struct recovery *r)
{
    struct hf_error error;

    return number_of(r, "parked") == 0 ||
                   client_require_level(r->tool->client, 5, &error) == HF_OK
               ? TOOL_DONE
               : tool_refused(r->tool, NULL, &error);
}

static int carry_out(struct recovery *r)
{
    struct resend *resend = &r->resend;
    struct slice bytes = {0};
    uint32_t kind = PLAN_SUMMARY;
    int code;

    name_progress_file(r);
    (void)snprintf(resend->queue, sizeof resend->queue, "%s", text_of(r, "into"));
    resend->total = number_of(r, "messages");
    code = resend_open(resend, tool_flag(r->tool, "again") != NULL);
    if (code == TOOL_DONE && resend->progress.finished) {
        code = tool_failed(r->tool, "this entry was already recovered into that queue",
                           "to send its messages a second time, add --again");
    }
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

static void print_definitions(const struct recovery *r)
{
    char *text = json_dumps(json_object_get(r->summary, "definitions"), JSON_COMPACT);

    if (text != NULL) {
        puts("The queue had subscriptions or a push target. To bring them back, save "
             "the next line to a file and "
             "run 'holdfast apply FILE':");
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

    if (r->tool->json) {
        json_object_update_new(
            r->summary,
            json_pack("{s:I, s:I, s:I, s:I, s:b}", "entry", (json_int_t)r->entry,
                      "rules", (json_int_t)rules, "rules_kept",
                      (json_int_t)r->rules_kept, "may_repeat",
                      (json_int_t)r->resend.may_repeat, "dry_run", dry_run));
        tool_print(json_incref(r->summary));
        return;
    }
    format_print(stdout,
                 "%s %" PRIu64 " message%s (%" PRIu64 " scheduled, %" PRIu64
                 " parked) and %" PRIu64 " recurring rule%s into %s\n",
                 dry_run ? "would recover" : "recovered", messages,
                 messages == 1 ? "" : "s", number_of(r, "scheduled"),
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
    }
    print_definitions(r);
}

static int find_folder(struct recovery *r)
{
    struct archive_catalog catalog;
    struct archive_error error;
    int rc = archive_catalog_find(&catalog, r->tool->words[0], true, &error);

    memcpy(r->folder, catalog.path, sizeof r->folder);
    archive_catalog_done(&catalog);
    r->work =
        tool_flag(r->tool, "work") != NULL ? tool_flag(r->tool, "work") : r->folder;
    if (rc != HF_OK) {
        fprintf(stderr, "holdfast: archive recover: %s\n", error.text);
    }
    return rc == HF_OK ? TOOL_DONE : TOOL_REFUSED;
}

/* The replay may take long, so a wrong address or login is found before it. */
static int check_cluster(struct tool *t)
{
    struct op_stamp position;
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    return client_leader_position(t->client, &position, &error) == HF_OK
               ? TOOL_DONE
               : tool_refused(t, NULL, &error);
}

int tool_archive_recover(struct tool *t)
{
    struct recovery r = {.tool = t, .resend = {.tool = t}};
    bool dry_run = tool_flag(t, "dry-run") != NULL;
    bool has_entry;
    int code;

    if (!tool_flag_number(t, "entry", 1, INT64_MAX, &has_entry, &r.entry)) {
        return TOOL_USAGE;
    }
    if (!has_entry) {
        return tool_usage(
            t, "--entry N is required: 'holdfast archive events' lists the entries");
    }
    arena_init(&r.arena, ITEM_ARENA_BYTES);
    code = find_folder(&r);
    code = code == TOOL_DONE && !dry_run ? check_cluster(t) : code;
    code = code == TOOL_DONE ? make_plan(&r) : code;
    code = code == TOOL_DONE && !dry_run ? check_level(&r) : code;
    code = code == TOOL_DONE && !dry_run ? carry_out(&r) : code;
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
