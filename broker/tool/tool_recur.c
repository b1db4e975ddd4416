/* tool_recur.c: recur set, run, remove, list. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/base/installed.h"
#include "broker/base/invisible.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_template.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define PAGE     100
#define CRON_MAX 512u

static const char *const catch_ups[] = {"", "skip", "one", "all"};
static const char *const overlaps[] = {"", "allow", "skip"};

/* One of the words of a list; 0: the flag was not given. False: it was complained
 * about. */
static bool read_choice(const struct tool *t, const char *flag,
                        const char *const *choices, int count, int *out)
{
    const char *value = tool_flag(t, flag);

    *out = 0;
    if (value == NULL) {
        return true;
    }
    for (int i = 1; i < count; i++) {
        if (strcmp(value, choices[i]) == 0) {
            *out = i;
            return true;
        }
    }
    (void)tool_usage(t, "--%s must be %s%s%s%s%s", flag, choices[1],
                     count > 3 ? ", " : " or ", choices[2], count > 3 ? " or " : "",
                     count > 3 ? choices[3] : "");
    return false;
}

static bool is_ascii(const char *text)
{
    while (*text > 0 && *text < 0x7f) {
        text++;
    }
    return *text == '\0';
}

/* The fields may be parted by what a web page has in the place of spaces. Plain text stays as it
 * is: the same rule, set again, is equal to the one that is there. */
static const char *read_cron(struct tool *t, char cron[CRON_MAX])
{
    const char *text = tool_flag(t, "cron");

    if (text == NULL || strlen(text) >= CRON_MAX || is_ascii(text)) {
        return text; /* the node refuses what is too long */
    }
    memcpy(cron, text, strlen(text) + 1);
    return invisible_to_spaces(cron);
}

static int read_rule(struct tool *t, struct hf_recur *rule, char cron[CRON_MAX])
{
    int64_t count = 0;
    bool every;
    bool until;
    bool has;

    if (!tool_flag_duration(t, "every", &every, &rule->every_ms) ||
        !tool_flag_time(t, "until", &until, &rule->until_ms) ||
        !tool_flag_number(t, "count", 1, INT64_MAX, &has, &count) ||
        !read_choice(t, "catch-up", catch_ups, 4, &rule->catch_up) ||
        !read_choice(t, "overlap", overlaps, 3, &rule->overlap)) {
        return TOOL_USAGE;
    }
    rule->cron = read_cron(t, cron);
    rule->zone = tool_flag(t, "zone");
    rule->has_until = until;
    rule->count = (uint64_t)count;
    if (every == (rule->cron != NULL)) {
        return tool_usage(t, every ? "--every and --cron cannot be used together"
                                   : "specify --every DURATION or --cron '[second] "
                                     "minute hour day month weekday'");
    }
    if (every && rule->every_ms < 1000) {
        return tool_usage(t, "--every must be at least 1s");
    }
    if (rule->zone != NULL && rule->cron == NULL) {
        return tool_usage(t, "--zone requires --cron");
    }
    return TOOL_DONE;
}

/* " (2031-01-01 08:30:00 in Europe/Berlin)", where this machine knows the zone. */
static void print_in_zone(int64_t ms, struct hf_bytes zone)
{
    time_t seconds = (time_t)(ms / 1000);
    char path[PATH_MAX];
    char text[40];
    struct tm tm;

    if (zone.data == NULL || memmem(zone.data, zone.len, "..", 2) != NULL) {
        return;
    }
    snprintf(path, sizeof path, "%s/%.*s", installed_time_zones(), (int)zone.len,
             (const char *)zone.data);
    if (access(path, R_OK) != 0 || setenv("TZ", path, 1) != 0) {
        return;
    }
    tzset();
    if (localtime_r(&seconds, &tm) != NULL &&
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &tm) > 0) {
        format_print(stdout, " (%s in %.*s)", text, (int)zone.len, (const char *)zone.data);
    }
}

static void print_set(const struct tool *t, bool existed, int64_t next_ms)
{
    char next[FORMAT_TIME];

    if (t->json) {
        json_t *line = json_pack("{s:s}", "queue", t->words[0]);

        format_json_bytes(line, "key", hf_text(t->words[1]));
        (void)json_object_set_new(line, "existed", json_boolean(existed));
        (void)json_object_set_new(line, "next_at",
                                  next_ms != 0 ? json_integer((json_int_t)next_ms)
                                               : json_null());
        tool_print(line);
        return;
    }
    if (next_ms == 0) {
        format_print(stdout, "%s is set, and will not fire: --until is before the first time\n",
               t->words[1]);
        return;
    }
    format_time(next_ms, next);
    format_print(stdout, "%s %s, next at %s", t->words[1],
           existed ? "was there, and is as given now" : "is set", next);
    print_in_zone(next_ms, hf_text(tool_flag(t, "zone")));
    printf("\n");
}

int tool_recur_set(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    const char *file = tool_flag(t, "file");
    struct hf_recur rule = {.key = NULL};
    struct template m;
    struct hf_error error;
    char cron[CRON_MAX];
    char *body = NULL;
    size_t len = 0;
    int64_t next_ms;
    int existed;
    int rc;

    if (client == NULL || read_rule(t, &rule, cron) != TOOL_DONE ||
        template_read(t, &m) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    if ((file != NULL) == (t->word_count > 2)) {
        return tool_usage(t, "specify either BODY or --file");
    }
    if (file != NULL) {
        rc = template_read_file(t, file, &body, &len);
        if (rc != TOOL_DONE) {
            return rc;
        }
    }
    rule.key = t->words[1];
    rule.message = m.entry;
    rule.message.body = file != NULL ? hf_data(body, len) : hf_text(t->words[2]);
    rc = hf_recur_set(client, t->words[0], &rule, &existed, &next_ms, &error);
    free(body);
    if (rc != HF_OK) {
        return tool_refused(t, t->words[1], &error);
    }
    print_set(t, existed != 0, next_ms);
    return TOOL_DONE;
}

int tool_recur_run(struct tool *t)
{
    const struct op_request request = {
        .op = OP_RECUR_RUN,
        .recur_run = {.queue = slice_text(t->words[0]), .key = slice_text(t->words[1])}};
    struct client_answer *answer = NULL;
    char id[HF_ID_TEXT];
    const int rc = tool_ask(t, &request, NULL, &answer);

    if (rc != TOOL_DONE) {
        return rc;
    }
    hf_id_format((struct hf_id){answer->reply.recur_run.id.high, answer->reply.recur_run.id.low},
                 id);
    client_answer_free(answer);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "queue", t->words[0], "id", id));
    } else {
        printf("%s sent\n", id);
    }
    return TOOL_DONE;
}

int tool_recur_remove(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_recur_remove(client, t->words[0], t->words[1], &error) != HF_OK) {
        return tool_refused(t, t->words[1], &error);
    }
    if (t->json) {
        json_t *line = json_pack("{s:s}", "queue", t->words[0]);

        format_json_bytes(line, "key", hf_text(t->words[1]));
        (void)json_object_set_new(line, "removed", json_true());
        tool_print(line);
    } else {
        format_print(stdout, "%s is removed\n", t->words[1]);
    }
    return TOOL_DONE;
}

static const char *name_of(const char *const *names, int count, int number)
{
    return number > 0 && number < count ? names[number] : "unknown";
}

static void set_time(json_t *line, const char *name, int64_t ms)
{
    (void)json_object_set_new(line, name,
                              ms != 0 ? json_integer((json_int_t)ms) : json_null());
}

static void print_json(const struct tool *t, const struct hf_recur_info *r)
{
    json_t *line = json_pack("{s:s, s:s, s:s, s:I, s:I}", "queue", t->words[0],
                             "catch_up", name_of(catch_ups, 4, r->catch_up), "overlap",
                             name_of(overlaps, 3, r->overlap), "fired",
                             (json_int_t)r->fired, "skipped", (json_int_t)r->skipped);

    format_json_bytes(line, "key", r->key);
    format_json_bytes(line, "body", r->body);
    if (r->every_ms != 0) {
        (void)json_object_set_new(line, "every", json_integer((json_int_t)r->every_ms));
    } else {
        format_json_bytes(line, "cron", r->cron);
        format_json_bytes(line, "zone",
                          r->zone.data != NULL ? r->zone : hf_text("UTC"));
    }
    if (r->count != 0) {
        (void)json_object_set_new(line, "count", json_integer((json_int_t)r->count));
    }
    set_time(line, "until", r->until_ms);
    set_time(line, "last_fired_at", r->last_fired_at);
    set_time(line, "next_at", r->next_ms);
    tool_print(line);
}

static void print_text(const struct hf_recur_info *r)
{
    char text[FORMAT_TIME];

    format_preview(stdout, r->key, 128);
    printf("  ");
    if (r->every_ms != 0) {
        format_span(r->every_ms, text);
        printf("every %s", text);
    } else {
        format_print(stdout, "%.*s %.*s", (int)r->cron.len, (const char *)r->cron.data,
               r->zone.data != NULL ? (int)r->zone.len : 3,
               r->zone.data != NULL ? (const char *)r->zone.data : "UTC");
    }
    if (r->next_ms != 0) {
        format_time(r->next_ms, text);
        printf("  next %s", text);
        print_in_zone(r->next_ms, r->zone);
    } else {
        printf("  ended");
    }
    printf("  fired %" PRIu64 " skipped %" PRIu64 "  ", r->fired, r->skipped);
    format_preview(stdout, r->body, 40);
    printf("\n");
}

static void print_page(const struct tool *t, const struct hf_recurs *recurs)
{
    for (size_t i = 0; i < recurs->count; i++) {
        if (t->json) {
            print_json(t, &recurs->items[i]);
        } else {
            print_text(&recurs->items[i]);
        }
    }
}

int tool_recur_list(struct tool *t)
{
    struct op_request request = {.op = OP_RECUR_LIST,
                                 .recur_list = {.queue = slice_text(t->words[0]), .limit = PAGE}};
    struct op_recur_list *op = &request.recur_list;
    struct client_answer *last = NULL;
    size_t printed = 0;
    bool more = true;

    if (t->word_count > 1) {
        op->key = slice_text(t->words[1]);
        if (op->key.len == 0 || op->key.len > LIMIT_KEY) {
            return tool_usage(t, "the key of a rule must have 1 to %u bytes", LIMIT_KEY);
        }
    }
    while (more) {
        struct client_answer *next = NULL;
        const int rc = tool_ask(t, &request, client_convert_recurs, &next);

        client_answer_free(last);
        last = next;
        if (rc != TOOL_DONE) {
            return rc;
        }
        print_page(t, &last->recurs);
        printed += last->recurs.count;
        more = last->recurs.more && last->recurs.count > 0;
        if (more) {
            op->after = client_slice(last->recurs.items[last->recurs.count - 1].key);
        }
    }
    client_answer_free(last);
    if (op->key.len > 0 && printed == 0) {
        return tool_refused(t, t->words[1],
                            &(struct hf_error){.status = HF_E_NOT_FOUND,
                                               .sentence = "the queue has no rule with this key"});
    }
    return TOOL_DONE;
}
