/* kind_rule.c: recurring rules in a file of definitions. An entry has the fields of
 * RECUR_SET. A rule that is unchanged is never set again, so it keeps its times and counts. */
#include "broker/base/format_time.h"
#include "broker/base/invisible.h"
#include "broker/base/zoneinfo.h"
#include "broker/message/view_json.h"
#include "broker/definitions/settings.h"
#include "proto/clock.h"
#include "proto/encoding.h"
#include "proto/pack.h"
#include "raftlog/rules/retry.h"
#include "raftlog/rules/calendar.h"

#include <string.h>

/* ---- the canonical form ---- */

static json_t *text_or_nothing(struct slice text)
{
    return text.len > 0 ? json_stringn_nocheck((const char *)text.data, text.len)
                        : NULL;
}

static json_t *time_of(int64_t ms)
{
    char text[FORMAT_TIME];

    format_time(ms, text);
    return json_string(text);
}

static json_t *binary_of(struct definitions *d, struct slice bytes)
{
    char *text = arena_get(&d->arena, BASE64_BYTES(bytes.len));

    return text != NULL
               ? json_pack("{s:s%}", "base64", text, encoding_to_base64(bytes, text))
               : NULL;
}

/* JSON has the waits of a retry policy as a string. */
static json_t *waits_of(struct definitions *d, struct pack_reader *r)
{
    const char *text = "";
    uint32_t count = 0;
    int64_t ms;

    (void)pack_read_array(r, &count); /* the decoder has checked it */
    for (uint32_t i = 0; i < count && pack_read_i64(r, &ms) == HF_OK; i++) {
        text =
            arena_print(&d->arena, "%s%s%lldms", text, i > 0 ? " " : "", (long long)ms);
    }
    pack_leave(r);
    return json_string(text);
}

static json_t *value_of(struct definitions *d, struct pack_reader *r)
{
    struct pack_scalar s;
    json_t *text;

    if (pack_read_scalar(r, &s) != HF_OK) {
        return waits_of(d, r);
    }
    switch (s.type) {
    case PACK_BOOL:
        return json_boolean(s.boolean);
    case PACK_INT:
        return s.number.negative || s.number.value <= INT64_MAX
                   ? json_integer((json_int_t)s.number.value)
                   : json_pack(
                         "{s:o}", "unsigned",
                         json_sprintf("%llu", (unsigned long long)s.number.value));
    case PACK_DOUBLE:
        return json_real(s.real);
    case PACK_TEXT:
        text = json_stringn(s.bytes.len > 0 ? (const char *)s.bytes.data : "",
                            s.bytes.len);
        return text != NULL ? text : binary_of(d, s.bytes);
    case PACK_BYTES:
        return binary_of(d, s.bytes);
    default:
        return json_null();
    }
}

/* Gives a map in the form that requests take. That of responses would not keep its types. */
static json_t *map_of(struct definitions *d, struct slice map)
{
    json_t *object = definitions_keep(d, json_object());
    struct pack_reader r;
    struct slice name;
    uint32_t count = 0;

    pack_reader_init(&r, map);
    (void)pack_read_map(&r, &count); /* an absent map has none */
    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK) {
        json_object_setn_new_nocheck(object, (const char *)name.data, name.len,
                                     value_of(d, &r));
    }
    return definitions_sorted(object);
}

static json_t *keys_of(struct slice keys)
{
    struct pack_reader r;
    struct slice key;
    uint32_t count = 0;
    json_t *list;

    pack_reader_init(&r, keys);
    (void)pack_read_array(&r, &count); /* an absent array has none */
    list = count > 0 ? json_array() : NULL;
    while (count-- > 0 && pack_read_bytes(&r, &key) == HF_OK) {
        json_array_append_new(list, text_or_nothing(key));
    }
    return list;
}

static json_t *template_of(struct definitions *d, const struct op_send_entry *e)
{
    json_t *t = json_object();

    (void)view_json_add_bytes(t, "body", e->body); /* allocations do not fail */
    if (e->tag.len > 0) {
        (void)view_json_add_bytes(t, "tag", e->tag);
    }
    if (e->group.len > 0) {
        (void)view_json_add_bytes(t, "group", e->group);
    }
    json_object_set_new(t, "attributes", map_of(d, e->attributes));
    json_object_set_new(t, "keys", keys_of(e->keys));
    json_object_set_new(t, "priority",
                        e->priority != 0 ? json_integer(e->priority) : NULL);
    json_object_set_new(t, "rank",
                        e->has_rank ? json_integer((json_int_t)e->rank) : NULL);
    json_object_set_new(t, "ttl",
                        e->ttl.set ? definitions_duration(e->ttl.value) : NULL);
    json_object_set_new(t, "deliver_at",
                        e->deliver_at.set ? time_of(e->deliver_at.value) : NULL);
    json_object_set_new(t, "retry_policy", map_of(d, e->retry));
    return t;
}

static json_t *canonical(struct definitions *d, const char *queue,
                         const struct op_recur_info *r)
{
    json_t *rule =
        json_pack("{s:s, s:o}", "queue", queue, "key", text_or_nothing(r->key));

    json_object_set_new(rule, "every",
                        r->every_ms != 0 ? definitions_duration(r->every_ms) : NULL);
    json_object_set_new(rule, "cron", text_or_nothing(r->cron));
    if (!slice_equal(r->zone, slice_text("UTC"))) {
        json_object_set_new(rule, "zone", text_or_nothing(r->zone));
    }
    if (r->catch_up == CATCH_UP_SKIP || r->catch_up == CATCH_UP_ALL) {
        json_object_set_new(rule, "catch_up",
                            json_string(r->catch_up == CATCH_UP_SKIP ? "skip" : "all"));
    }
    if (r->overlap == OVERLAP_SKIP) {
        json_object_set_new(rule, "overlap", json_string("skip"));
    }
    json_object_set_new(rule, "until", r->until_ms != 0 ? time_of(r->until_ms) : NULL);
    json_object_set_new(rule, "count",
                        r->count != 0 ? json_integer((json_int_t)r->count) : NULL);
    json_object_set_new(rule, "template", template_of(d, r->template));
    return rule;
}

/* ---- the cluster ---- */

static bool fetch_of_queue(struct definitions *d, const char *queue)
{
    struct op_reply reply;
    const struct op_recur_list_reply *page = &reply.recur_list;
    json_t *after = NULL;
    struct arena arena;
    bool ok = true;

    arena_init(&arena, REMOTE_ARENA_BYTES);
    for (bool more = true; more; arena_reset(&arena)) {
        ok = remote_ask(d, OP_RECUR_LIST,
                        json_pack("{s:s, s:O*}", "queue", queue, "after", after),
                        &arena, &reply);
        for (uint32_t i = 0; ok && i < page->count; i++) {
            json_t *rule = canonical(d, queue, &page->recurs[i]);

            after = definitions_keep(d, json_incref(json_object_get(rule, "key")));
            definitions_have(d, KIND_RULE, NULL, rule);
        }
        more = ok && page->more && page->count > 0;
    }
    arena_done(&arena);
    return ok || d->error.status == HF_E_QUEUE_NOT_FOUND; /* deleted meanwhile */
}

/* Below level 11, the leader may be a node that does not report the number. */
static bool may_have_rules(const struct definitions *d, const char *queue)
{
    const json_t *counts = json_object_get(d->counts, queue);

    return d->level < 11 ||
           json_integer_value(json_object_get(counts, "recurring")) > 0;
}

/* This takes a call for each queue, so it skips the queues whose rules do not matter. */
static bool fetch_rules(struct definitions *d)
{
    const bool covered = definitions_covers_section(d, &kind_rule);
    json_t *named = definitions_keep(d, json_object());
    const char *name;
    json_t *value;

    json_object_foreach(d->entries[KIND_RULE], name, value)
    {
        json_object_set(named, definitions_text(value, "queue"), json_true());
    }
    json_object_foreach(d->have[KIND_QUEUE], name, value)
    {
        if (((covered && definitions_in_prefix(d, name)) ||
             json_object_get(named, name) != NULL) &&
            may_have_rules(d, name) && !fetch_of_queue(d, name)) {
            return false;
        }
    }
    return true;
}

static bool covers_rule(struct definitions *d, const char *id, json_t *value)
{
    (void)id;
    return definitions_in_prefix(d, definitions_text(value, "queue")) &&
           !creator_is_held_queue(definitions_text(value, "queue"));
}

static json_t *write_rule(struct definitions *d, const char *id, json_t *value)
{
    return covers_rule(d, id, value) ? value : NULL;
}

/* ---- the file ---- */

/* Like `recur set`, take what a web page has in the place of spaces. */
static struct slice cron_of(struct definitions *d, struct slice cron)
{
    char *text = arena_get(&d->arena, cron.len + 1);

    if (text == NULL || cron.len == 0 || encoding_utf8_count(cron) == cron.len) {
        return cron;
    }
    memcpy(text, cron.data, cron.len);
    return slice_text(invisible_to_spaces(text));
}

static json_t *read_rule(struct definitions *d, const struct object *o)
{
    const char *queue = definitions_text(o->entry, "queue");
    size_t problems = json_array_size(d->problems);
    struct op_request request;
    const struct op_recur_set *set = &request.recur_set;

    definitions_check_fields(
        d, json_object_get(o->entry, "template"), "template",
        "body, attributes, tag, keys, group, priority, rank, ttl, deliver_at, "
        "retry_policy, body_base64, tag_base64, group_base64");
    if (json_array_size(d->problems) > problems ||
        !object_check(d, o, OP_RECUR_SET, json_incref(o->entry), &request) ||
        !queue_check_reference(d, o, "queue", queue)) {
        return NULL;
    }
    if (set->until.set && set->until.value == 0) {
        return object_problem(d, o, "until",
                              "leave out \"until\" for a rule without an end");
    }
    return definitions_keep(
        d, canonical(d, queue,
                     &(struct op_recur_info){.key = set->key,
                                             .template = set->template,
                                             .every_ms = set->every_ms,
                                             .cron = cron_of(d, set->cron),
                                             .zone = set->zone,
                                             .catch_up = set->catch_up,
                                             .overlap = set->overlap,
                                             .until_ms =
                                                 set->until.set ? set->until.value : 0,
                                             .count = set->count}));
}

static void check_zone(struct definitions *d, const struct object *o, struct slice zone)
{
    uint8_t compiled[ZONE_BYTES_MAX];
    char why[256];
    size_t len;

    if (zoneinfo_read(zone, compiled, &len, why, sizeof why) == HF_OK) {
        return;
    }
    if (zoneinfo_read(slice_text("Europe/Berlin"), compiled, &len, why, sizeof why) !=
        HF_OK) {
        definitions_warn(d,
                         "time zones are not checked in advance: install tzdata here");
        return;
    }
    object_problem(d, o, "zone",
                   "there is no time zone %.*s: use a name like Europe/Berlin",
                   (int)zone.len, (const char *)zone.data);
}

static void check_times(struct definitions *d, const struct object *o,
                        const struct op_recur_set *set)
{
    int64_t now_ms = clock_system()->wall_ms(clock_system()->ctx);
    const struct optional_ms first = set->template->deliver_at;
    struct calendar calendar;
    char why[CALENDAR_WHY];
    struct zone utc;

    if (first.set && first.value > now_ms + LIMIT_DELAY_HARD_MS) {
        object_problem(d, o, "deliver_at", "deliver_at is more than 10 years ahead");
    }
    if (set->cron.len == 0) {
        return;
    }
    zone_utc(&utc);
    if (!calendar_parse(set->cron, CALENDAR_CRONTAB | CALENDAR_NEW, &calendar, why)) {
        object_problem(d, o, "cron", "%s", why);
    } else if (calendar_next(&calendar, &utc, now_ms) == 0) {
        object_problem(d, o, "cron",
                       "the schedule matches no date in the next nine "
                       "years");
    }
    if (set->zone.len > 0) {
        check_zone(d, o, set->zone);
    }
}

static void check_message(struct definitions *d, const struct change *c,
                          const struct op_send_entry *message)
{
    json_t *keys = json_object_get(json_object_get(c->after, "template"), "keys");
    int64_t bytes_max = LIMIT_TEMPLATE_BYTES;
    struct op_error error = {0};
    struct queue_config config;
    size_t others = 0;

    if (!queue_planned(d, definitions_text(c->after, "queue"), &config)) {
        return;
    }
    if (config.value[QUEUE_max_message_bytes] < bytes_max) {
        bytes_max = config.value[QUEUE_max_message_bytes];
    }
    if (config.value[QUEUE_max_bytes] != 0 &&
        config.value[QUEUE_max_bytes] < bytes_max) {
        bytes_max = config.value[QUEUE_max_bytes];
    }
    if ((int64_t)message->body.len + message->attributes.len > bytes_max) {
        object_problem(d, &c->object, "body",
                       "body and attributes can have at most %lld bytes in this queue",
                       (long long)bytes_max);
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        others +=
            !json_equal(json_array_get(keys, i), json_object_get(c->after, "key"));
    }
    if (others >= LIMIT_KEYS) {
        object_problem(d, &c->object, "keys",
                       "at most %u keys are allowed in addition to the rule's key",
                       LIMIT_KEYS - 1);
    }
    if (message->retry.data != NULL &&
        retry_parse(message->retry, &d->arena, &config, &error) != HF_OK) {
        error.element = slice_text("retry_policy");
        object_rejected(d, &c->object, &error);
    }
}

/* Gives the fields of RECUR_SET, which keeps a zone that it omits. */
static json_t *replacing_fields(const struct change *c)
{
    json_t *fields = json_copy(c->after);

    if (json_object_get(c->before, "zone") != NULL &&
        json_object_get(fields, "cron") != NULL &&
        json_object_get(fields, "zone") == NULL) {
        json_object_set_new(fields, "zone", json_string("UTC"));
    }
    /* A file omits this value, which is not the cluster's default below level 11. */
    if (json_object_get(fields, "catch_up") == NULL) {
        json_object_set_new(fields, "catch_up", json_string("one"));
    }
    return fields;
}

static void plan_rule(struct definitions *d, struct change *c)
{
    struct op_request request;

    if (c->after == NULL) {
        c->step = STEP_DETACH;
        change_add(d, c, OP_RECUR_REMOVE,
                   json_pack("{s:s, s:O}", "queue",
                             definitions_text(c->before, "queue"), "key",
                             json_object_get(c->before, "key")));
        return;
    }
    c->step = STEP_RULE;
    object_needs(d, &c->object, RIGHT_MANAGE, definitions_text(c->after, "queue"));
    if (object_check(d, &c->object, OP_RECUR_SET, json_incref(c->after), &request)) {
        check_times(d, &c->object, &request.recur_set);
        check_message(d, c, request.recur_set.template);
        change_add(d, c, OP_RECUR_SET, replacing_fields(c));
    }
}

const struct kind kind_rule = {
    .name = "rule",
    .section = "recurring",
    .keys = {"queue", "key"},
    .fields =
        "queue, key, every, cron, zone, catch_up, overlap, until, count, template",
    .fetch = fetch_rules,
    .read = read_rule,
    .plan = plan_rule,
    .write = write_rule,
    .covers = covers_rule,
};
