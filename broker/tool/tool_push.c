/* tool_push.c: `holdfast push ...`. */
#include "proto/push_settings.h" /* first: its statuses replace those of holdfast.h */

#include "broker/base/invisible.h"
#include "broker/base/units.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_login.h"
#include "broker/tool/tool_push_view.h"
#include "proto/client/client.h"
#include "proto/push_url.h"

#include <poll.h>
#include <string.h>

#define WAIT_MS 3000
#define POLL_MS 50

/* ---- settings on the command line ---- */

/* Cut the spaces and a pair of quotes around pasted text, in place. */
static char *unwrap(char *text)
{
    size_t len;

    text = invisible_trim(text);
    len = strlen(text);
    if (len >= 2 && (text[0] == '"' || text[0] == '\'') && text[len - 1] == text[0]) {
        text[len - 1] = '\0';
        text++;
    }
    return text;
}

static int read_value(struct tool *t, enum push_setting setting, const char *value,
                      struct hf_attribute *out)
{
    const struct push_setting_info *info = push_setting_info(setting);
    const char *problem =
        setting == PUSH_SETTING_url ? push_url_problem(slice_text(value)) : NULL;

    *out = (struct hf_attribute){.name = hf_text(info->name), .type = HF_NIL};
    if (problem != NULL) {
        return tool_usage(t, "%s", problem);
    }
    if (value[0] == '\0') {
        return TOOL_DONE;
    }
    switch (info->type) {
    case PUSH_DURATION:
        out->type = HF_INT;
        return unit_read_duration(value, &out->integer)
                   ? TOOL_DONE
                   : tool_usage(t, "%s=%.40s %s", info->name, value,
                                unit_duration_problem(value));
    case PUSH_BOOL:
        out->type = HF_BOOL;
        out->integer = strcmp(value, "true") == 0 || strcmp(value, "on") == 0;
        return out->integer || strcmp(value, "false") == 0 || strcmp(value, "off") == 0
                   ? TOOL_DONE
                   : tool_usage(t, "%s must be true or false", info->name);
    default:
        out->type = HF_TEXT;
        out->bytes = hf_text(value);
        return TOOL_DONE;
    }
}

/* A word is NAME=VALUE, the bare name of a boolean, or the URL, which may have a '=' too. */
static int read_word(struct tool *t, unsigned i, struct hf_attribute *out)
{
    char *word = unwrap(t->words[i]);
    const size_t name_len = strcspn(word, "=:/?. ");
    const enum push_setting setting = push_setting_find(slice_of(word, name_len));
    char *rest = word + name_len + strspn(word + name_len, " ");

    if (setting < PUSH_SETTINGS && rest[0] == '=') {
        return read_value(t, setting, unwrap(rest + 1), out);
    }
    if (setting < PUSH_SETTINGS && rest[0] == '\0' &&
        push_setting_info(setting)->type == PUSH_BOOL) {
        return read_value(t, setting, "true", out);
    }
    if (rest[0] == '=') {
        return tool_usage(t,
                          "a push target has no setting %.*s; limits and retries are "
                          "attributes of the queue, for 'holdfast queue set'",
                          (int)name_len, word);
    }
    return i == 1 ? read_value(t, PUSH_SETTING_url, word, out)
                  : tool_usage(t, "settings after the URL must be NAME=VALUE");
}

/* ---- the secret, and waiting for the gateways ---- */

struct outcome {
    char key_secret[TOOL_SECRET]; /* "" = none was given */
    int64_t wait_ms;
    struct hf_push_targets *shown;
    char secret[LIMIT_TOKEN + 1]; /* "" = it is not known */
};

static int read_flags(struct tool *t, struct outcome *o)
{
    const char *path = tool_flag(t, "key-secret-file");
    bool has_wait;

    *o = (struct outcome){0};
    if (!tool_flag_duration(t, "wait", &has_wait, &o->wait_ms) ||
        (path != NULL &&
         tool_read_secret(t, "key-secret-file", path, o->key_secret) != TOOL_DONE)) {
        return TOOL_USAGE;
    }
    o->wait_ms = has_wait ? o->wait_ms : WAIT_MS;
    return tool_client(t) != NULL ? TOOL_DONE : TOOL_USAGE;
}

static bool all_have_decided(const struct hf_push_target *target)
{
    for (size_t i = 0; i < target->gateway_count; i++) {
        if (!target->gateways[i].active && target->gateways[i].reason.len == 0) {
            return false;
        }
    }
    return target->gateway_count > 0;
}

static bool is_signed(const struct hf_push_target *target)
{
    const struct hf_attribute *a = push_view_setting(target, "unsigned");

    return a == NULL || !a->integer;
}

static void find_secret(struct outcome *o)
{
    const struct hf_push_target *target = o->shown->items;

    if (!is_signed(target)) {
        return;
    }
    if (o->key_secret[0] != '\0') {
        hf_push_secret(target, o->key_secret, o->secret);
    }
    for (size_t i = 0; i < target->gateway_count && o->secret[0] == '\0'; i++) {
        const struct hf_bytes reported = target->gateways[i].secret;

        if (reported.len > 0) {
            (void)snprintf(o->secret, sizeof o->secret, "%.*s", (int)reported.len,
                           (const char *)reported.data);
        }
    }
}

/* On TOOL_DONE, free o->shown. */
static int await_gateways(struct tool *t, struct outcome *o)
{
    const int64_t end_ms = client_now_ms() + o->wait_ms;
    struct hf_error error;

    for (;;) {
        if (hf_push_show(tool_client(t), t->words[0], &o->shown, &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        if (all_have_decided(o->shown->items) || client_now_ms() >= end_ms) {
            find_secret(o);
            return TOOL_DONE;
        }
        hf_push_targets_free(o->shown);
        (void)poll(NULL, 0, POLL_MS);
    }
}

static void print_outcome(const struct tool *t, const struct outcome *o, bool changed)
{
    const struct hf_push_target *target = o->shown->items;

    format_print(stdout, "%s pushes to ", t->words[0]);
    push_view_url(target);
    puts(changed ? "" : " (unchanged)");
    if (o->secret[0] != '\0') {
        format_print(stdout, "secret: %s\n", o->secret);
    } else if (is_signed(target)) {
        format_print(stdout,
                     "for its signing secret, run: holdfast push secret %s "
                     "--key-secret-file FILE\n",
                     t->words[0]);
    }
    if (target->previous_until_ms != 0) {
        char until[FORMAT_TIME];

        format_time(target->previous_until_ms, until);
        printf("the previous secret stays in use until %s\n", until);
    }
    if (target->state == HF_PUSH_STOPPED) {
        puts("the target is stopped: continue with 'holdfast push resume'");
    }
    push_view_gateways(target);
}

/* The change is stored even if no gateway takes it, so that is not an error. */
static int report_change(struct tool *t, struct outcome *o, bool changed)
{
    int rc = await_gateways(t, o);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (t->json) {
        json_t *object = push_view_json(o->shown->items);

        (void)json_object_set_new(object, "changed", json_boolean(changed));
        if (o->secret[0] != '\0') {
            format_json_bytes(object, "secret", hf_text(o->secret));
        }
        tool_print(object);
    } else {
        print_outcome(t, o, changed);
    }
    hf_push_targets_free(o->shown);
    return TOOL_DONE;
}

/* ---- commands ---- */

int tool_push_set(struct tool *t)
{
    struct hf_attribute settings[PUSH_SETTINGS];
    struct hf_error error;
    struct outcome o;
    int changed;
    int rc = t->word_count - 1 <= PUSH_SETTINGS
                 ? TOOL_DONE
                 : tool_usage(t, "there are too many settings");

    for (unsigned i = 1; rc == TOOL_DONE && i < t->word_count; i++) {
        rc = read_word(t, i, &settings[i - 1]);
    }
    if (rc != TOOL_DONE || read_flags(t, &o) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    if (hf_push_set(tool_client(t), t->words[0], settings, t->word_count - 1, &changed,
                    &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return report_change(t, &o, changed);
}

int tool_push_rotate(struct tool *t)
{
    struct hf_error error;
    struct outcome o;

    if (read_flags(t, &o) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    if (hf_push_rotate(tool_client(t), t->words[0], &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return report_change(t, &o, true);
}

int tool_push_secret(struct tool *t)
{
    struct outcome o;
    int rc = read_flags(t, &o);

    o.wait_ms = o.key_secret[0] != '\0' ? 0 : o.wait_ms;
    rc = rc == TOOL_DONE ? await_gateways(t, &o) : rc;
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (!is_signed(o.shown->items)) {
        rc = tool_failed(t, "the target is unsigned, so it has no secret",
                         "set unsigned=false with 'holdfast push set'");
    } else if (o.secret[0] == '\0') {
        rc = tool_usage(t,
                        "--key-secret-file is needed: the file that the gateways have");
    } else if (t->json) {
        json_t *object = json_pack("{s:s}", "queue", t->words[0]);

        format_json_bytes(object, "secret", hf_text(o.secret));
        tool_print(object);
    } else {
        format_print(stdout, "%s\n", o.secret);
    }
    hf_push_targets_free(o.shown);
    return rc;
}

int tool_push_show(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_push_targets *shown;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_push_show(client, t->words[0], &shown, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        tool_print(push_view_json(shown->items));
    } else {
        push_view_details(shown->items);
    }
    hf_push_targets_free(shown);
    return TOOL_DONE;
}

/* The state does not give the cause, and stays active while only some gateways or messages fail. */
static bool warn_of_error(const struct tool *t, const struct hf_push_target *target)
{
    struct hf_stamp stamp;
    char at[FORMAT_TIME];

    hf_last_stamp(t->client, &stamp);
    if (target->state == HF_PUSH_STOPPED ||
        !push_error_is_recent(target->last_error_ms, target->changed_ms,
                              stamp.cluster_ms)) {
        return false;
    }
    format_time(target->last_error_ms, at);
    (void)fflush(stdout);
    format_print(stderr, "warning: %.*s: an attempt failed at %s: %.*s\n",
                 (int)target->queue.len, (const char *)target->queue.data, at,
                 (int)target->last_error.len, (const char *)target->last_error.data);
    return true;
}

static void print_page(const struct tool *t, const struct hf_push_targets *page,
                       bool first, int *width)
{
    for (size_t i = 0; i < page->count; i++) {
        *width = (int)page->items[i].queue.len > *width ? (int)page->items[i].queue.len
                                                        : *width;
    }
    if (first && page->count > 0 && !t->json) {
        push_view_row(NULL, *width);
    }
    for (size_t i = 0; i < page->count; i++) {
        if (t->json) {
            tool_print(push_view_json(&page->items[i]));
        } else {
            push_view_row(&page->items[i], *width);
            (void)warn_of_error(t, &page->items[i]);
        }
    }
}

int tool_push_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct tool_cursor after = {0};
    int width = (int)strlen("QUEUE");
    bool more = true;

    while (client != NULL && more) {
        struct hf_push_targets *page;
        struct hf_error error;

        if (hf_push_list(client, t->word_count > 0 ? t->words[0] : NULL, after.text,
                         &page, &error) != HF_OK) {
            return tool_refused(t, NULL, &error);
        }
        print_page(t, page, after.position.len == 0, &width);
        more = page->more && page->count > 0 &&
               tool_turn_page(&after, client_slice(page->items[page->count - 1].queue));
        hf_push_targets_free(page);
    }
    return client != NULL ? TOOL_DONE : TOOL_USAGE;
}

static int print_done(const struct tool *t, const char *done, const char *sentence)
{
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "queue", t->words[0], "done", done));
    } else {
        format_print(stdout, "%s: %s\n", t->words[0], sentence);
    }
    return TOOL_DONE;
}

int tool_push_remove(struct tool *t)
{
    struct hf_error error;
    int existed;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_push_remove(tool_client(t), t->words[0], &existed, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return existed ? print_done(t, "removed", "push target removed")
                   : print_done(t, "unchanged", "it has no push target");
}

int tool_push_stop(struct tool *t)
{
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    return hf_push_stop(tool_client(t), t->words[0], &error) == HF_OK
               ? print_done(t, "stopped", "push stopped; messages wait in the queue")
               : tool_refused(t, t->words[0], &error);
}

/* The wait after a failed connection is each gateway's own, and the cluster cannot end it. */
static void tell_gateway_wait(const struct tool *t)
{
    struct hf_push_targets *shown;
    struct hf_error ignored;

    if (hf_push_show(t->client, t->words[0], &shown, &ignored) != HF_OK) {
        return;
    }
    if (warn_of_error(t, shown->items) && shown->items->state == HF_PUSH_UNREACHABLE) {
        (void)fputs("a gateway that could not connect tries again within a minute\n",
                    stderr);
    }
    hf_push_targets_free(shown);
}

int tool_push_resume(struct tool *t)
{
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_push_resume(tool_client(t), t->words[0], &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    tell_gateway_wait(t);
    return print_done(t, "resumed", "push resumed");
}
