/* tool_push_view.c: see tool_push_view.h. */
#include "proto/push_url.h"

#include "broker/base/units.h"
#include "broker/tool/tool_push_view.h"

#include <string.h>

static bool is_named(const struct hf_attribute *a, const char *name)
{
    return slice_equal(slice_of(a->name.data, a->name.len), slice_text(name));
}

const struct hf_attribute *push_view_setting(const struct hf_push_target *target,
                                             const char *name)
{
    for (size_t i = 0; i < target->setting_count; i++) {
        if (is_named(&target->settings[i], name)) {
            return &target->settings[i];
        }
    }
    return NULL;
}

static struct hf_bytes url_of(const struct hf_push_target *target)
{
    const struct hf_attribute *url = push_view_setting(target, "url");

    return url != NULL ? url->bytes : hf_text("");
}

static struct hf_bytes without_query(struct hf_bytes url)
{
    return hf_data(url.data, push_url_public_len(slice_of(url.data, url.len)));
}

static const char *state_name(int state)
{
    static const char *const names[] = {"active", "held", "trying", "stopped",
                                        "unreachable"};

    return state >= HF_PUSH_ACTIVE && state <= HF_PUSH_UNREACHABLE
               ? names[state - HF_PUSH_ACTIVE]
               : "unknown";
}

/* ---- JSON ---- */

static void set_unless_zero(json_t *object, const char *name, int64_t value)
{
    if (value != 0) {
        (void)json_object_set_new(object, name, json_integer(value));
    }
}

static json_t *json_of_gateways(const struct hf_push_target *target)
{
    json_t *list = json_array();

    for (size_t i = 0; i < target->gateway_count; i++) {
        json_t *one = json_object();

        format_json_bytes(one, "name", target->gateways[i].name);
        (void)json_object_set_new(one, "active",
                                  json_boolean(target->gateways[i].active));
        format_json_bytes(one, "reason", target->gateways[i].reason);
        (void)json_array_append_new(list, one);
    }
    return list;
}

json_t *push_view_json(const struct hf_push_target *target)
{
    json_t *object = json_object();

    format_json_bytes(object, "queue", target->queue);
    format_json_bytes(object, "url", without_query(url_of(target)));
    (void)json_object_update_new(
        object,
        json_pack(
            "{s:s, s:I, s:o, s:I, s:I, s:I, s:I}", "state", state_name(target->state),
            "version", (json_int_t)target->version, "attributes",
            format_json_attributes(target->settings, target->setting_count),
            "max_inflight", (json_int_t)target->max_inflight, "served_by",
            (json_int_t)target->served_by, "created_at", (json_int_t)target->created_ms,
            "changed_at", (json_int_t)target->changed_ms));
    set_unless_zero(object, "since", target->since_ms);
    set_unless_zero(object, "until", target->until_ms);
    set_unless_zero(object, "holds", target->holds);
    set_unless_zero(object, "window", (int64_t)target->window);
    set_unless_zero(object, "previous_until", target->previous_until_ms);
    set_unless_zero(object, "last_error_at", target->last_error_ms);
    format_json_bytes(object, "last_error", target->last_error);
    format_json_bytes(object, "gateway", target->last_error_gateway);
    if (target->gateway_count > 0) {
        (void)json_object_set_new(object, "gateways", json_of_gateways(target));
    }
    return object;
}

/* ---- text ---- */

void push_view_url(const struct hf_push_target *target)
{
    const struct hf_bytes url = url_of(target);

    format_text(stdout, without_query(url));
    if (without_query(url).len < url.len) {
        (void)fputs("?...", stdout);
    }
}

static bool suggests_line(struct hf_bytes reason)
{
    return reason.len > 0 && memmem(reason.data, reason.len, "://", 3) != NULL;
}

void push_view_gateways(const struct hf_push_target *target)
{
    bool advised = false;

    for (size_t i = 0; i < target->gateway_count; i++) {
        const struct hf_push_gateway *g = &target->gateways[i];

        (void)fputs("gateway ", stdout);
        format_text(stdout, g->name);
        (void)fputs(g->active           ? " delivers it"
                    : g->reason.len > 0 ? " does not deliver it: "
                                        : " has not seen it yet",
                    stdout);
        format_text(stdout, g->reason);
        putchar('\n');
        advised = advised || suggests_line(g->reason);
    }
    if (target->served_by > 0) {
        return;
    }
    puts("no gateway delivers it, so messages wait in the queue");
    if (!advised && target->state != HF_PUSH_UNREACHABLE) {
        (void)fputs(
            "run holdfast-gateway with --push-allow FILE, and this line in FILE: ",
            stdout);
        format_text(stdout, target->queue);
        putchar(' ');
        format_text(stdout, without_query(url_of(target)));
        puts("\n(a private or loopback address also needs addresses=RANGE in that "
             "line)");
    }
}

void push_view_row(const struct hf_push_target *target, int queue_width)
{
    if (target == NULL) {
        printf("%-*s  %-11s  %8s  %s\n", queue_width, "QUEUE", "STATE", "GATEWAYS",
               "URL");
        return;
    }
    format_print(stdout, "%-*.*s  %-11s  %8u  ", queue_width, (int)target->queue.len,
                 (const char *)target->queue.data, state_name(target->state),
                 target->served_by);
    push_view_url(target);
    putchar('\n');
}

static void print_time(const char *words, int64_t ms)
{
    char text[FORMAT_TIME];

    if (ms != 0) {
        format_time(ms, text);
        printf("%s %s", words, text);
    }
}

static void print_state(const struct hf_push_target *target)
{
    printf("state: %s", state_name(target->state));
    print_time(" until", target->until_ms);
    print_time(target->state == HF_PUSH_STOPPED ? " since" : ", failing since",
               target->since_ms);
    if (target->window != 0) {
        printf(", temporarily limited to %" PRIu64 " open requests", target->window);
    }
    puts(target->state == HF_PUSH_STOPPED ? "; continue with 'holdfast push resume'"
                                          : "");
    if (target->last_error.len > 0) {
        (void)fputs("last error: ", stdout);
        format_text(stdout, target->last_error);
        print_time(" (at", target->last_error_ms);
        (void)fputs(target->last_error_gateway.len > 0 ? ", gateway " : "", stdout);
        format_text(stdout, target->last_error_gateway);
        puts(")");
    }
}

static void print_setting(const struct hf_attribute *a)
{
    format_text(stdout, a->name);
    (void)fputs(": ", stdout);
    if (is_named(a, "timeout")) {
        const struct unit *unit = unit_for(a->integer, unit_durations);

        printf("%" PRId64 "%s", a->integer / unit->factor, unit->name);
    } else {
        format_value(stdout, a);
    }
    putchar('\n');
}

void push_view_details(const struct hf_push_target *target)
{
    (void)fputs("url: ", stdout);
    push_view_url(target);
    putchar('\n');
    print_state(target);
    for (size_t i = 0; i < target->setting_count; i++) {
        const struct hf_attribute *a = &target->settings[i];

        if (!is_named(a, "url") && (a->type != HF_TEXT || a->bytes.len > 0)) {
            print_setting(a);
        }
    }
    printf("max_inflight of the queue: %" PRIu64 "\n", target->max_inflight);
    if (target->previous_until_ms != 0) {
        print_time("the previous secret stays in use until", target->previous_until_ms);
        putchar('\n');
    }
    push_view_gateways(target);
}
